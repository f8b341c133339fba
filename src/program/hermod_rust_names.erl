%% @private
%% Turns Rust's symbols into names, and recognizes the names of its runtime.
-module(hermod_rust_names).
-export([demangle/1, is_runtime/1]).

-define(RUNTIME_CRATE, "^(std|core|alloc|hashbrown|panic_abort|panic_unwind|__rustc|rustler)$").
-define(RUNTIME_FUNCTION, "^(__rust|__r(dl|g)_|rust_(panic|begin_unwind|oom|eh_)|_Unwind_)").
-define(GENERIC_ARGUMENTS, "(?<=[\\w:])(<(?:->|[^<>]|(?1))*+>)").

%% Accepts legacy and v0 symbols. The name has no hash. A worker may have sent any bytes.
-spec demangle(binary()) -> {ok, binary()} | error.
demangle(Symbol) ->
    try
        {ok, iolist_to_binary(name(Symbol))}
    catch
        error:_ -> error
    end.

name(<<"_R", Path/binary>>) -> hermod_rust_v0:name(Path);
name(<<"_ZN", Path/binary>>) -> lists:join("::", segments(Path)).

%% Only the hash tells a legacy symbol from one of C++.
segments(<<"17h", Hash:16/binary, "E", _/binary>>) ->
    <<_:64>> = binary:decode_hex(Hash),
    [];
segments(Path) ->
    {Length, Text} = string:to_integer(Path),
    <<Segment:Length/binary, Rest/binary>> = Text,
    [segment(Segment) | segments(Rest)].

segment(<<"_$", Rest/binary>>) -> unescape(<<"$", Rest/binary>>);
segment(Text) -> unescape(Text).

unescape(<<"$", Text/binary>>) ->
    [Code, Rest] = binary:split(Text, <<"$">>),
    [character(Code) | unescape(Rest)];
unescape(<<"..", Rest/binary>>) -> ["::" | unescape(Rest)];
unescape(<<".$GT$", Rest/binary>>) -> ["->" | unescape(Rest)];
unescape(<<Byte, Rest/binary>>) -> [Byte | unescape(Rest)];
unescape(<<>>) -> [].

character(<<"SP">>) -> $@;
character(<<"BP">>) -> $*;
character(<<"RF">>) -> $&;
character(<<"LT">>) -> $<;
character(<<"GT">>) -> $>;
character(<<"LP">>) -> $(;
character(<<"RP">>) -> $);
character(<<"C">>) -> $,;
character(<<"u", Hex/binary>>) -> <<(binary_to_integer(Hex, 16))/utf8>>.

%% Returns true for a function of the standard library or of Rustler. A method is the user's if
%% its type or its trait is. Generic arguments don't count.
-spec is_runtime(Name :: binary()) -> boolean().
is_runtime(Name) ->
    Plain = re:replace(Name, ?GENERIC_ARGUMENTS, "", [global]),
    case re:run(Plain, "(?:^|[<(\\[& ])([^][<>()&*:, ]+)::", [global, {capture, [1], binary}]) of
        {match, Crates} -> lists:all(fun(Crate) -> matches(Crate, ?RUNTIME_CRATE) end, Crates);
        nomatch -> matches(Name, "^<|" ?RUNTIME_FUNCTION) % such as <str>::repeat
    end.

matches(Text, Pattern) -> re:run(Text, Pattern, [{capture, none}]) =:= match.
