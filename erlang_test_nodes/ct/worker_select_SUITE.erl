%% A process that has waited for a worker must not stall the VM's other connections. Only OTP 28 and later have that fault.
-module(worker_select_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

all() ->
    [Case || target:kind() =:= hermod,
             Case <- [connections_answer_beside_a_busy_caller, a_long_mailbox_costs_nothing, a_later_otp_may_lack_prim_socket]].

connections_answer_beside_a_busy_caller(_) -> in_own_vm(check_connections).

a_long_mailbox_costs_nothing(_) -> in_own_vm(check_mailbox).

a_later_otp_may_lack_prim_socket(_) -> in_own_vm(check_without_private_function).

in_own_vm(Function) -> ?assertMatch({0, _}, unruly:in_own_vm(?MODULE, Function, [])).

check_connections() ->
    unruly:start([]),
    Socket = echo_connection(),
    Steps = [{call, fun() -> {ok, done} = unruly:call(nap, [5, done]) end},
             {large_result, fun() -> {ok, _} = unruly:call(bytes, [2000000]) end},
             {timeout, fun() -> {error, _} = unruly:call(nap, [30, done], 10) end},
             {restart, fun() -> ok = hermod:restart(unruly) end}],
    [?assertEqual({Name, answered}, {Name, ping_beside(Step, Socket)}) || {Name, Step} <- Steps, _ <- [1, 2, 3]],
    unruly:stop().

%% The schedulers themselves poll a socket that has had a dozen reads.
echo_connection() ->
    {ok, Listener} = gen_tcp:listen(0, [{ip, loopback}]),
    {ok, Port} = inet:port(Listener),
    spawn_link(fun() -> {ok, _} = gen_tcp:accept(Listener), echo() end),
    {ok, Socket} = gen_tcp:connect({127, 0, 0, 1}, Port, []),
    answered = ping(Socket, 30),
    Socket.

echo() -> receive {tcp, Socket, Data} -> gen_tcp:send(Socket, Data), echo() end.

ping(_, 0) ->
    answered;
ping(Socket, Count) ->
    timer:sleep(5),
    ok = gen_tcp:send(Socket, "a"),
    receive {tcp, Socket, _} -> ping(Socket, Count - 1) after ?PATIENCE div 3 -> stalled end.

%% The caller computes until the connection has answered.
ping_beside(Step, Socket) ->
    Test = self(),
    Caller = spawn_link(fun() -> Step(), Test ! computing, compute() end),
    ?EXPECT(computing),
    Result = ping(Socket, 10),
    Caller ! stop,
    Result.

compute() -> receive stop -> ok after 0 -> compute() end.

check_mailbox() ->
    unruly:start([{busy_wait, false}]),
    [Empty, Long] = [hd(given:parallel([fun() -> reductions(N) end])) || N <- [0, 50000]],
    ?assertMatch({_, _} when Long < 2 * Empty, {Empty, Long}),
    unruly:stop().

%% Returns the median of some calls, because the first one loads code.
reductions(Waiting) ->
    process_flag(message_queue_data, off_heap),
    [self() ! Number || Number <- lists:seq(1, Waiting)],
    Costs = [begin
        {reductions, Before} = process_info(self(), reductions),
        {ok, done} = unruly:call(nap, [5, done]),
        element(2, process_info(self(), reductions)) - Before
    end || _ <- lists:seq(1, 21)],
    ?assertEqual({message_queue_len, Waiting}, process_info(self(), message_queue_len)),
    lists:nth(11, lists:sort(Costs)).

%% OTP's own modules need the function. So Hermod's module is changed to call one that does not exist.
check_without_private_function() ->
    {ok, {_, [{abstract_code, {_, Forms}}]}} = beam_lib:chunks(code:which(hermod_recv), [abstract_code]),
    ?assertNotEqual(Forms, rename(Forms)),
    {ok, Module, Code} = compile:forms(rename(Forms)),
    {module, _} = code:load_binary(Module, "renamed", Code),
    check_connections(),
    check_mailbox().

rename({remote, Line, {atom, _, prim_socket} = Module, _}) -> {remote, Line, Module, {atom, Line, removed}};
rename(Tuple) when is_tuple(Tuple) -> list_to_tuple(rename(tuple_to_list(Tuple)));
rename(List) when is_list(List) -> lists:map(fun rename/1, List);
rename(Other) -> Other.
