%% A process that has waited for a worker gets no stray message.
%% Nor does it stall the VM's other connections, which is a fault of OTP 28 and later.
-module(worker_select_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

all() ->
    [Case || target:kind() =:= hermod,
             Case <- [connections_answer_beside_a_busy_caller, a_long_mailbox_costs_nothing, a_later_otp_may_lack_prim_socket,
                      a_timeout_leaves_no_late_message]].

connections_answer_beside_a_busy_caller(_) -> in_own_vm(check_connections).

a_long_mailbox_costs_nothing(_) -> in_own_vm(check_mailbox).

a_later_otp_may_lack_prim_socket(_) -> in_own_vm(check_without_private_function).

a_timeout_leaves_no_late_message(_) -> in_own_vm(check_late_messages).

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

%% OTP's own modules need the function. So Hermod's modules are changed to call one that does not exist.
check_without_private_function() ->
    [replace_cancel(Module, {prim_socket, removed}) || Module <- [hermod_recv, hermod_select]],
    check_connections(),
    check_mailbox().

%% A real poll thread is rarely late. The stopped worker neither answers a call, nor reads a large one.
check_late_messages() ->
    replace_cancel(hermod_select, {?MODULE, cancel_too_late}),
    [begin
         unruly:start([]),
         {ok, done} = unruly:call(nap, [0, done]),
         "" = os:cmd(lists:concat(["kill -STOP ", unruly:os_pid()])),
         Call = fun() ->
             Result = unruly:call(nap, [0, <<0:Bytes/unit:8>>], 1000),
             {Result, get(cancelled), process_info(self(), messages), erlang:read_timer(get(timer))}
         end,
         ?assertEqual([{{error, Reason}, Operation, {messages, []}, false}], given:parallel([Call])),
         unruly:stop()
     end || {Operation, Bytes, Reason} <- [{recv, 1, timeout}, {send, 10000000, busy}]].

cancel_too_late(Handle, Operation, Ref) ->
    ok = prim_socket:cancel(Handle, Operation, Ref),
    put(cancelled, Operation),
    put(timer, erlang:send_after(50, self(), {'$socket', {'$socket', Handle}, select, Ref})),
    select_sent.

replace_cancel(Module, Function) ->
    {ok, {_, [{abstract_code, {_, Forms}}]}} = beam_lib:chunks(code:which(Module), [abstract_code]),
    ?assertNotEqual(Forms, rename(Forms, Function)),
    {ok, Module, Code} = compile:forms(rename(Forms, Function)),
    {module, _} = code:load_binary(Module, "renamed", Code).

rename({remote, Line, {atom, _, prim_socket}, _}, {Module, Name}) -> {remote, Line, {atom, Line, Module}, {atom, Line, Name}};
rename(Tuple, Function) when is_tuple(Tuple) -> list_to_tuple(rename(tuple_to_list(Tuple), Function));
rename(List, Function) when is_list(List) -> [rename(Element, Function) || Element <- List];
rename(Other, _) -> Other.
