%% What the remote shells of both languages share: running an input on Hermod, and printing Hermod's pids.
%% The terminal's node compiles and runs the modules of this folder. ../library/remote_shell.erl sends them there.
-module(hermod_shell_session).
-export([open/1, run/1, as_on/2, read_pid/1, advice/2]).
-export_type([outcome/0]).

-type outcome() :: {ok, term()}
                 | {refused, unicode:chardata()}
                 | {undef, module(), atom(), arity()}
                 | {error | exit | throw, term(), erlang:stacktrace()}.

-record(evaluator, {pid :: pid(), monitor :: reference(), tag :: reference()}).

%% Makes the calling process a shell on that node. The session is in the process dictionary, so it survives an exception.
-spec open(node()) -> ok.
open(Hermod) ->
    process_flag(trap_exit, true),
    put({?MODULE, node}, Hermod),
    io:format("Your input runs on ~ts, a Hermod node with a part of the standard library. "
              "Press Ctrl+C twice to leave.~n", [Hermod]).

%% A terminal without a name of its own does not reconnect by itself. It then gets a new name, which the input may contain.
-spec run(Compile :: fun(() -> fun(() -> term()))) -> outcome().
run(Compile) ->
    _ = net_kernel:connect_node(get({?MODULE, node})),
    Input = Compile(),
    case evaluator(erase(?MODULE)) of
        #evaluator{pid = Pid, tag = Tag} = Evaluator ->
            Pid ! {Tag, input, Input},
            Pid ! {Tag, sent},
            await(Evaluator, {refused, "Hermod cannot send the result or a variable, because it is too deep or too large. "
                                       "Your other variables are kept."});
        Refusal ->
            Refusal
    end.

%% Discards what has arrived since the last input, such as a late interrupt.
-spec evaluator(#evaluator{} | undefined) -> #evaluator{} | {refused, unicode:chardata()}.
evaluator(Last) ->
    receive
        {'DOWN', Monitor, process, _, Reason} when Monitor =:= Last#evaluator.monitor ->
            io:format("** ~ts~n", [explain_exit(Reason)]),
            evaluator(undefined);
        {'EXIT', _, Reason} when Reason =/= interrupt, Reason =/= normal ->
            close();
        _ ->
            evaluator(Last)
    after 0 ->
        case Last of
            undefined -> start_evaluator();
            _ -> Last
        end
    end.

%% The evaluator starts as an anonymous function, so that it has the same rules and limits.
-spec start_evaluator() -> #evaluator{} | {refused, unicode:chardata()}.
start_evaluator() ->
    Tag = make_ref(),
    {ok, Tokens, _} = erl_scan:string("fun() -> '$shell':evaluator(Shell, Tag) end."),
    {ok, Forms} = erl_parse:parse_exprs(Tokens),
    {value, Fun, _} = erl_eval:exprs(Forms, #{'Shell' => self(), 'Tag' => Tag}),
    Request = spawn_request(get({?MODULE, node}), Fun, [monitor]),
    receive
        {spawn_reply, Request, ok, Pid} ->
            #evaluator{pid = Pid, monitor = Request, tag = Tag};
        {spawn_reply, Request, error, Reason} ->
            {refused, io_lib:format("Hermod did not start the shell's process: ~tw. The next input tries again.", [Reason])};
        {'EXIT', _, interrupt} ->
            {refused, explain_exit(interrupt)}
    end.

-spec await(#evaluator{}, outcome()) -> outcome().
await(#evaluator{pid = Pid, monitor = Monitor, tag = Tag} = Evaluator, Outcome) ->
    Terminal = group_leader(),
    receive
        {Tag, outcome, Received} ->
            await(Evaluator, classify(Received));
        {Tag, sent} ->
            put(?MODULE, Evaluator),
            Outcome;
        {'DOWN', Monitor, process, _, Reason} ->
            {refused, explain_exit(Reason)};
        {'EXIT', Terminal, interrupt} ->
            exit(Pid, kill),
            {refused, explain_exit(interrupt)};
        {'EXIT', Terminal, _} ->
            close()
    end.

%% The shells would catch an exit/1.
-spec close() -> no_return().
close() ->
    exit(self(), kill),
    receive after infinity -> ok end.

-spec classify(outcome()) -> outcome().
classify({error, undef, [{elixir_module, _, _, _} | _]}) ->
    {refused, "Hermod cannot load modules. Use an anonymous function."};
classify({error, undef, [{Module, Function, Arguments, _} | _]}) when is_list(Arguments) ->
    {undef, Module, Function, length(Arguments)};
classify({error, undef, [{Module, Function, Arity, _} | _]}) when Module =/= erl_eval ->
    {undef, Module, Function, Arity};
classify({error, function_clause, [{erl_eval, expr, [Form], _} | _]}) when tuple_size(Form) > 0 ->
    {refused, io_lib:format("Hermod cannot evaluate an expression of the kind ~tw.", [element(1, Form)])};
classify({Class, Reason, Stack}) ->
    Hermod = get({?MODULE, node}),
    {Class, as_on(Hermod, Reason), as_on(Hermod, [without_local_explanation(Call) || Call <- lists:sublist(Stack, 1)])};
classify(Outcome) ->
    Outcome.

%% To explain a bad pid, OTP would look at the processes of the terminal's node.
-spec without_local_explanation(term()) -> term().
without_local_explanation({Module, Function, [_ | _] = Arguments, _} = Call) ->
    case lists:any(fun erlang:is_pid/1, Arguments) of
        true -> {Module, Function, Arguments, []};
        false -> Call
    end;
without_local_explanation(Call) ->
    Call.

-spec explain_exit(term()) -> unicode:chardata().
explain_exit(Reason) ->
    Cause = case Reason of
                interrupt -> "was interrupted";
                noconnection -> "has lost its connection";
                killed -> "was killed by a signal, by --eval-memory or by --eval-steps";
                _ -> io_lib:format("exited with ~0tP", [as_on(get({?MODULE, node}), Reason), 20])
            end,
    ["The shell's process on Hermod ", Cause, ". Your variables are kept."].

%% Says what to do instead of calling a function that Hermod lacks.
-spec advice(module(), atom()) -> string().
advice(Module, Function) ->
    IsStop = lists:member(Module, [erlang, init, c, 'Elixir.System']) andalso lists:member(Function, [halt, stop, q]),
    if
        IsStop -> "Press Ctrl+C twice to leave the shell. SIGTERM stops the node.";
        Module =:= dbg; Module =:= recon_trace -> "Use `hermod trace`.";
        Module =:= observer -> "Start observer on a BEAM, and select this node there.";
        true -> "See docs/howto/remote-shell.md."
    end.

%% ---- pids

%% Returns a term that is only fit for printing: Hermod's pids begin with 0, and the terminal's do not.
-spec as_on(node(), term()) -> term().
as_on(Hermod, Pid) when is_pid(Pid), node(Pid) =:= Hermod -> move_pid(Pid, node(), erlang:system_info(creation));
as_on(_, Pid) when is_pid(Pid), node(Pid) =:= node() -> as_foreign(Pid);
as_on(Hermod, [Head | Tail]) -> [as_on(Hermod, Head) | as_on(Hermod, Tail)];
as_on(Hermod, Tuple) when is_tuple(Tuple) -> list_to_tuple(as_on(Hermod, tuple_to_list(Tuple)));
as_on(Hermod, Map) when is_map(Map) -> maps:from_list(as_on(Hermod, maps:to_list(Map)));
as_on(_, Other) -> Other.

%% Reads a printed pid whose first number is not 0.
-spec read_pid(string()) -> pid().
read_pid(Text) ->
    [Terminal, _] = string:split(pid_to_list(as_foreign(self())), "."),
    case string:split(Text, ".") of
        [Terminal, Numbers] -> list_to_pid("<0." ++ Numbers);
        _ -> list_to_pid(Text)
    end.

-spec as_foreign(pid()) -> pid().
as_foreign(Pid) -> move_pid(Pid, terminal@nohost, 1).

%% Builds a NEW_PID_EXT with the same numbers. A BEAM refuses some large numbers for its own node.
-spec move_pid(pid(), node(), non_neg_integer()) -> pid().
move_pid(Pid, Node, Creation) ->
    Encoded = term_to_binary(Pid),
    Numbers = binary_part(Encoded, byte_size(Encoded) - 12, 8),
    <<131, Name/binary>> = term_to_binary(Node),
    try binary_to_term(<<131, 88, Name/binary, Numbers/binary, Creation:32>>)
    catch error:badarg -> Pid
    end.
