%% @private
%% What a program prints, and why it ended, as events of the application's own log.
%%
%% All of them have the metadata hermod (the child's name) and os_pid, and the domain [hermod].
-module(hermod_log).
-export([new/2, line/2, last_lines/1, ended/3, event/4, label/1]).
-export_type([log/0]).

-define(LAST_LINES, 20).
-define(FRAMES, 8).

-record(log, {
    name :: atom(),
    os_pid :: non_neg_integer(),
    part = [] :: iodata(),       % the beginning of a line that is longer than the port's buffer
    last = [] :: [binary()],     % the newest first
    frames = [] :: [{binary(), binary(), binary()}] % of a backtrace: file, symbol, offset; the outermost first
}).
-opaque log() :: #log{}.

-spec new(atom(), non_neg_integer()) -> log().
new(Name, OsPid) ->
    #log{name = Name, os_pid = OsPid}.

%% How people know this child: MyApp.Text.
-spec label(atom()) -> binary().
label(Name) ->
    case atom_to_binary(Name) of
        <<"Elixir.", Rest/binary>> -> Rest;
        Whole -> Whole
    end.

%% A line as the port gives it.
-spec line({eol | noeol, binary()}, log()) -> log().
line({noeol, Part}, Log = #log{part = Before}) ->
    Log#log{part = [Before, Part]};
line({eol, Part}, Log = #log{part = Before, last = Last, frames = Frames}) ->
    Line = printable(iolist_to_binary([Before, Part])),
    case frame(Line) of
        {_, _, _} = Frame ->
            Log#log{part = [], frames = [Frame | Frames]};
        none ->
            write(Line, Log),
            Log#log{part = [], last = lists:sublist([Line | Last], ?LAST_LINES)}
    end.

%% For the reason of a start that failed: the oldest first.
-spec last_lines(log()) -> [binary()].
last_lines(#log{last = Last}) ->
    lists:reverse(Last).

%% A line of the node's own log keeps its level; what it tells about itself is of no interest to an application. Everything else was printed by
%% somebody's code.
write(Line, Log = #log{name = Name}) ->
    case re:run(Line, "^\\S+T\\S+ (error|warn|info|debug) +(\\S+) +(.*)", [{capture, all_but_first, binary}]) of
        {match, [Level, Id, Text]} ->
            event(level(Level), "~ts: ~ts (~ts)", [label(Name), Text, Id], Log);
        nomatch ->
            event(notice, "~ts: ~ts", [label(Name), Line], Log)
    end.

level(<<"error">>) -> error;
level(<<"warn">>) -> warning;
level(_) -> debug.

%% An event about this program.
-spec event(logger:level(), io:format(), [term()], log()) -> ok.
event(Level, Format, Arguments, #log{name = Name, os_pid = OsPid}) ->
    logger:log(Level, Format, Arguments, #{domain => [hermod], hermod => Name, os_pid => OsPid}).

%% Text in UTF-8 without control characters: the log may be read on a terminal.
printable(Line) ->
    Text = case unicode:characters_to_binary(Line) of
        Good when is_binary(Good) -> Good;
        _ -> unicode:characters_to_binary(Line, latin1)
    end,
    case re:run(Text, "[\\x00-\\x08\\x0a-\\x1f\\x7f]", [{capture, none}]) of
        nomatch -> Text;
        match -> << <<(escape(C))/binary>> || <<C/utf8>> <= Text >>
    end.

escape(C) when C < 16#20, C =/= $\t; C =:= 16#7f -> iolist_to_binary(io_lib:format("\\x~2.16.0B", [C]));
escape(C) -> <<C/utf8>>.

%% ---- the end of a program

%% Logs why it ended, and where when it fell. Looking that up takes a while (addr2line reads the debug information), so a process of its own does it.
-spec ended(term(), [file:filename()], log()) -> ok.
ended(Why, Loaded, Log = #log{frames = Frames}) ->
    spawn(fun() -> tell_end(Why, lists:reverse(Frames), [list_to_binary(File) || File <- Loaded], Log) end),
    ok.

tell_end(Why, [], _, Log = #log{name = Name, os_pid = OsPid}) ->
    event(error, "~ts: the program (~b) ended: ~ts", [label(Name), OsPid, cause(Why)], Log);
tell_end(Why, Frames, Loaded, Log = #log{name = Name, os_pid = OsPid}) ->
    Own = [Frame || Frame = {File, _, _} <- Frames, lists:member(File, Loaded)],
    Places = [place(Frame) || Frame <- lists:sublist(Own, ?FRAMES)],
    Where = case Places of
        [] -> [" in ", hd(place(hd(Frames)))];
        [[First | Inlined] | Callers] -> [" in ", First, [["\n    called from ", Caller] || Caller <- Inlined ++ lists:append(Callers)]]
    end,
    event(error, "~ts: the program (~b) ended: ~ts~ts", [label(Name), OsPid, cause(Why), Where], Log).

cause({signal, Signal}) when is_atom(Signal) -> string:uppercase(atom_to_binary(Signal));
cause({signal, Number}) -> io_lib:format("signal ~b", [Number]);
cause({exit_status, Status}) -> io_lib:format("exit status ~b", [Status]);
cause(Why) -> io_lib:format("~tp", [Why]).

%% A line of glibc's backtrace_symbols_fd: FILE(SYMBOL+OFFSET)[ADDRESS].
frame(Line) ->
    case re:run(Line, "^(/.*)\\((\\S*)\\+(0x[0-9a-f]+)\\) ?\\[0x[0-9a-f]+\\]$", [{capture, all_but_first, binary}]) of
        {match, [File, Symbol, Offset]} -> {File, Symbol, Offset};
        nomatch -> none
    end.

%% ["crash at native.c:14"] where binutils are installed, with those behind it into which the compiler has put it; else as much as the program knew. With a
%% symbol the offset counts from that, which addr2line understands since binutils 2.35.
place({File, Symbol, Offset}) ->
    Known = case Symbol of
        <<>> -> [filename:basename(File), "+", Offset];
        _ -> Symbol
    end,
    Address = case Symbol of <<>> -> Offset; _ -> <<Symbol/binary, "+", Offset/binary>> end,
    case os:find_executable("addr2line") of
        false -> [Known];
        Program ->
            case run(Program, ["-fpsie", File, Address]) of
                [] -> [Known];
                Lines ->
                    %% Of a stripped library it names whatever is exported before that place
                    case binary:match(hd(Lines), <<"??">>) of
                        nomatch -> [string:replace(Line, " (inlined by) ", "") || Line <- Lines];
                        _ -> [Known]
                    end
            end
    end.

%% The lines that a program prints; none when it fails.
run(Program, Arguments) ->
    Port = open_port({spawn_executable, Program}, [binary, exit_status, stderr_to_stdout, {line, 1000}, {args, Arguments}]),
    lines(Port, []).

lines(Port, Lines) ->
    receive
        {Port, {data, {_, Line}}} -> lines(Port, [Line | Lines]);
        {Port, {exit_status, 0}} -> lists:reverse(Lines);
        {Port, {exit_status, _}} -> []
    end.
