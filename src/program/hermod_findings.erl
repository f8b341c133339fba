%% @private
%% Picks the findings of sanitizers and Rust's panics out of a worker's output. Both are followed by so much
%% text that the last lines don't have them.
-module(hermod_findings).
-export([new/0, add/2, kept/1, panic/1]).
-export_type([findings/0]).

-record(findings, {
    reading = nothing :: nothing | fatal | warning | panic,
    lines = [] :: [binary()], % newest first; a fatal finding is kept for the crash report
    panic = [] :: [binary()]
}).
-opaque findings() :: #findings{}.

-define(MAX_LINES, 80).
-define(LINE_BYTES, 1024).
-define(OWN_FRAME, "^ +#\\d+ .*[/(]hermod(-nif)?\\+0x").

-spec new() -> findings().
new() -> #findings{}.

%% Returns the lines of a finding that this line completes, if the worker keeps running after it.
-spec add(binary(), findings()) -> {[binary()], findings()}.
add(Line, Findings = #findings{reading = nothing}) ->
    case kind(Line) of
        none -> {[], Findings};
        single -> {[text(Line)], Findings};
        allocation -> {[], Findings#findings{panic = [text(Line)]}};
        panic -> {[], Findings#findings{reading = panic, panic = [text(Line)]}};
        Kind -> {[], Findings#findings{reading = Kind, lines = [text(Line)]}}
    end;
add(Message, Findings = #findings{reading = panic, panic = [Place]}) ->
    {[], Findings#findings{reading = nothing, panic = [Place, text(Message)]}};
add(<<"SUMMARY: ", _/binary>> = Line, Findings = #findings{reading = fatal, lines = Lines}) ->
    {[], Findings#findings{reading = nothing, lines = [text(Line) | Lines]}};
add(<<"SUMMARY: ", _/binary>> = Line, Findings = #findings{lines = Lines}) ->
    {lists:reverse([text(Line) | Lines]), Findings#findings{reading = nothing, lines = []}};
add(Line, Findings = #findings{lines = Lines}) ->
    case Line =:= <<>> orelse length(Lines) >= ?MAX_LINES orelse re:run(Line, ?OWN_FRAME) =/= nomatch of
        true -> {[], Findings};
        false -> {[], Findings#findings{lines = [text(Line) | Lines]}}
    end.

%% Returns the lines that add/2 has not returned.
-spec kept(findings()) -> [binary()].
kept(#findings{lines = Lines}) -> lists:reverse(Lines).

%% Returns the place and the message of the last panic, or Rust's line about a failed allocation.
-spec panic(findings()) -> [binary()].
panic(#findings{panic = Lines}) -> Lines.

%% A panic that reaches C causes a second one, in Rust's own panicking.rs.
kind(<<"thread '", _/binary>> = Line) -> if_matches(text(Line), " panicked at (?!.*/panicking\\.rs:)", panic);
kind(<<"memory allocation of ", _/binary>> = Line) -> if_matches(Line, " failed$", allocation);
kind(<<"WARNING: ThreadSanitizer: ", _/binary>>) -> warning;
kind(<<"==", _/binary>> = Line) ->
    case if_matches(Line, "^==\\d+== ?ERROR: LeakSanitizer", warning) of
        none -> if_matches(Line, "^==\\d+== ?ERROR: \\w+Sanitizer", fatal);
        Kind -> Kind
    end;
kind(Line) -> if_matches(Line, "\\d:\\d{1,5}: runtime error: ", single).

if_matches(Line, Pattern, Kind) ->
    case re:run(Line, Pattern, [{capture, none}]) of
        match -> Kind;
        nomatch -> none
    end.

text(Line) -> hermod_text:printable(binary:part(Line, 0, min(byte_size(Line), ?LINE_BYTES))).
