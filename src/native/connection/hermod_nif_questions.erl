%% @private
%% Answers the requests ("questions") that hermod-nif sends to the VM. c_src/nif/README.md lists them.
%%
%% The connection process keeps this state, and owns the library's monitors. No answer blocks or creates atoms.
-module(hermod_nif_questions).
-export([new/1, receivers/1, answer/3, went_down/2]).
-export_type([questions/0]).

-record(questions, {
    max_monitors :: pos_integer(),
    max_inflated :: pos_integer(),
    env :: hermod_secret:secret([{string(), string() | false}]) | all, % what the library may see of the VM's environment
    monitors = #{} :: #{non_neg_integer() => reference()}
}).
-opaque questions() :: #questions{}.

-define(MONITORS_PER_PROCESS, 10). % as for other workers (hermod_signals)
-define(MIN_MONITORS, 1000).
-define(MAX_INFLATED, (256 bsl 20)).
-define(MAX_PRINTED, (1 bsl 20)).  % the largest term that is printed, in bytes; its text takes many times as much
-define(IS_MONITOR(N), is_integer(N), N >= 0, N < 1 bsl 64).

-spec new(hermod_options:options()) -> questions().
new(#{max_processes := MaxProcesses, max_result := MaxResult, sandbox := Sandbox, env := Env}) ->
    #questions{env = if Sandbox =:= false -> all; true -> Env end,
               max_monitors = max(?MIN_MONITORS, ?MONITORS_PER_PROCESS * MaxProcesses),
               max_inflated = if is_integer(MaxResult) -> MaxResult; true -> ?MAX_INFLATED end}.

%% Returns the processes whose mailboxes may get the question's payload.
-spec receivers(hermod_guard:payload()) -> [pid()].
receivers({ok, {send, {Pid, _}}}) when is_pid(Pid), node(Pid) =:= node() -> [Pid];
receivers(_) -> [].

%% Answers a question. Bytes is its size.
-spec answer(term(), Bytes :: non_neg_integer(), questions()) -> {term(), questions()}.
answer({monitor, {Pid, Number}}, _, Questions = #questions{monitors = Monitors, max_monitors = Max})
        when is_pid(Pid), node(Pid) =:= node(), ?IS_MONITOR(Number), not is_map_key(Number, Monitors), map_size(Monitors) < Max ->
    case is_process_alive(Pid) of
        true -> {true, Questions#questions{monitors = Monitors#{Number => erlang:monitor(process, Pid, [{tag, {?MODULE, Number}}])}}};
        false -> {false, Questions}
    end;
answer({monitor, _}, _, Questions = #questions{monitors = Monitors, max_monitors = Max}) when map_size(Monitors) >= Max ->
    {system_limit, Questions};
answer({demonitor, Number}, _, Questions = #questions{monitors = Monitors}) when is_map_key(Number, Monitors) ->
    erlang:demonitor(map_get(Number, Monitors)),
    {true, Questions#questions{monitors = maps:remove(Number, Monitors)}};
answer({print, _}, Bytes, Questions) when Bytes > ?MAX_PRINTED ->
    {<<"(a term that is too large to print)">>, Questions};
answer({inflate, {Size, _}}, _, Questions = #questions{max_inflated = Max}) when Size > Max ->
    {false, Questions};
answer({getenv, <<"TMPDIR">>}, _, Questions = #questions{env = Env}) when Env =/= all ->
    {own, Questions}; % the watchdog has set it
answer({getenv, Name}, _, Questions = #questions{env = Env}) when Env =/= all ->
    Given = [Value || {Key, Value} <- hermod_secret:reveal(Env), hermod_system:file_bytes(Key) =:= Name],
    case Given of
        [false | _] -> {false, Questions};
        [Value | _] -> {hermod_system:file_bytes(Value), Questions};
        [] -> {is_regional(Name) andalso try ask(getenv, Name) catch error:_ -> false end, Questions}
    end;
answer({What, Argument}, _, Questions) ->
    {try ask(What, Argument) catch error:_ -> false end, Questions};
answer(_, _, Questions) ->
    {false, Questions}.

%% Every sandbox keeps these variables (c_src/watchdog/options.c).
is_regional(<<"LC_", _/binary>>) -> true;
is_regional(Name) -> lists:member(Name, [<<"TZ">>, <<"TZDIR">>, <<"LANG">>]).

%% Handles a message {{hermod_nif_questions, Number}, _, process, _, _}. Returns whether the library still has that monitor.
-spec went_down(Number :: non_neg_integer(), questions()) -> {boolean(), questions()}.
went_down(Number, Questions = #questions{monitors = Monitors}) ->
    {is_map_key(Number, Monitors), Questions#questions{monitors = maps:remove(Number, Monitors)}}.

ask(send, {Pid, Message}) when Pid =/= self() -> is_process_alive(Pid) andalso erlang:send(Pid, Message, []) =:= ok;
ask(alive, Pid) when is_pid(Pid) -> is_process_alive(Pid);
ask(alive, Port) when is_port(Port) -> erlang:port_info(Port, id) =/= undefined;
ask(whereis, Name) -> whereis(Name);
ask(port_command, {Port, Data}) when is_port(Port) -> port_command(Port, Data, [nosuspend]);
ask(existing_atom, Text) -> is_atom(binary_to_existing_atom(Text));
ask(make_ref, _) -> make_ref();
ask(node, _) -> {_, Node, Creation} = hermod_home:current(), {Node, Creation};
ask(now, _) -> unique_timestamp();
ask(unique_integer, Flags) -> erlang:unique_integer([positive || Flags band 1 =/= 0] ++ [monotonic || Flags band 2 =/= 0]);
ask(phash2, Term) -> erlang:phash2(Term);
ask(term_to_binary, Term) -> term_to_binary(Term);
ask(print, Term) -> unicode:characters_to_binary(io_lib:format("~0p", [Term]));
ask(inflate, {Size, Bytes}) when is_binary(Bytes) -> inflate(Size, Bytes);
ask(echo, Term) -> Term;
ask(getenv, Name) -> case os:getenv(hermod_system:os_text(Name)) of false -> false; Value -> hermod_system:file_bytes(Value) end;
ask(_, _) -> false.

%% enif_now_time corresponds to the deprecated erlang:now/0.
unique_timestamp() -> apply(erlang, binary_to_existing_atom(<<"now">>), []).

%% ---- compressed terms

%% Also returns how many input bytes were used. zlib does not report that, but the input ends after the checksum.
inflate(Size, Bytes) ->
    Stream = zlib:open(),
    try
        ok = zlib:inflateInit(Stream, 15, cut),
        <<Inflated:Size/binary>> = iolist_to_binary(inflate_at_most(Size, zlib:safeInflate(Stream, Bytes), Stream)),
        {At, Length} = binary:match(Bytes, <<(erlang:adler32(Inflated)):32>>),
        {Inflated, At + Length}
    after
        zlib:close(Stream)
    end.

inflate_at_most(_, {finished, Output}, _) ->
    Output;
inflate_at_most(Left, {continue, Output}, Stream) when Left >= 0 ->
    [Output | inflate_at_most(Left - iolist_size(Output), zlib:safeInflate(Stream, []), Stream)].
