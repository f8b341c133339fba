%% The cases of sidecar_SUITE with two VMs, whose sidecars are members of Phoenix.PubSub. A process stands in for Phoenix's adapter.
-module(supervised_cluster).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(SCOPE, 'Elixir.Phoenix.PubSub').
-define(PUBSUB, 'Elixir.Shop.PubSub').
-define(ADAPTER, 'Elixir.Shop.PubSub.Adapter').
-define(LEDGERS, 'Elixir.App.PubSub.Adapter').

%% Runs Fun(Vms) in the first of two connected VMs. Both have a sidecar.
with_vms(Flags, OtherFlags = [_, OtherName | _], Fun) ->
    Other = list_to_atom(OtherName),
    {_, Monitor} = spawn_monitor(fun() -> supervised:vm(OtherFlags, fun() -> start(), register(waiting, self()), ?EXPECT(done) end) end),
    supervised:vm(Flags, fun() ->
        start(),
        target:wait(fun() -> is_pid(rpc:call(Other, erlang, whereis, [waiting])) end),
        try Fun([node(), Other]) after catch erpc:call(Other, erlang, send, [waiting, done]) end
    end),
    ?assertEqual(normal, ?EXPECT({'DOWN', Monitor, _, _, Reason}, Reason)).

start() ->
    {ok, _} = pg:start(?SCOPE),
    ets:new(heard, [named_table, public, duplicate_bag]),
    register(?ADAPTER, spawn(fun() -> listen(vm) end)),
    register(subscriber, spawn(fun() -> listen(sidecar) end)),
    ok = pg:join(?SCOPE, ?ADAPTER, whereis(?ADAPTER)),
    supervised:start([{phoenix_pubsub, ?PUBSUB}]).

listen(Kind) ->
    receive
        {forward_to_local, _, Message, _} -> ets:insert(heard, {Kind, Message});
        {subscribe, From} -> [gen_server:call(pubsub(), {Verb, <<"t">>}) || Verb <- [unsubscribe, subscribe]], From ! subscribed;
        Message -> ets:insert(heard, {Kind, Message})
    end,
    listen(Kind).

pubsub() -> {?PUBSUB, hermod:sidecar(native)}.

subscribe() ->
    subscriber ! {subscribe, self()},
    ?EXPECT(subscribed).

broadcast(vm, Message) -> [Pid ! {forward_to_local, <<"t">>, Message, ?SCOPE} || Pid <- pg:get_members(?SCOPE, ?ADAPTER)];
broadcast(sidecar, Message) -> gen_server:cast(pubsub(), {broadcast, <<"t">>, Message}).

heard(Round) -> [{From, {Kind, node()}} || {Kind, {Then, From}} <- ets:tab2list(heard), Then =:= Round].

%% Broadcasts until all paths work, and then checks that one more round arrives once everywhere.
check_broadcasts(Vms, HearEachOther) ->
    Places = [{Kind, Vm} || Kind <- [vm, sidecar], Vm <- Vms],
    Wanted = lists:sort([{From, To} || From = {A, _} <- Places, To = {B, _} <- Places, HearEachOther orelse From =:= To orelse vm =:= A orelse vm =:= B]),
    [erpc:call(Vm, ?MODULE, subscribe, []) || Vm <- Vms],
    Send = fun(Round) -> [erpc:call(Vm, ?MODULE, broadcast, [Kind, {Round, From}]) || From = {Kind, Vm} <- Places] end,
    Heard = fun(Round) -> lists:sort(lists:append([erpc:call(Vm, ?MODULE, heard, [Round]) || Vm <- Vms])) end,
    AwaitAll = fun(Round) -> target:wait(fun() -> Send(Round), Wanted -- Heard(Round) =:= [] end) end,
    [Before, Once, After] = [make_ref() || _ <- [1, 2, 3]],
    AwaitAll(Before),
    Send(Once),
    AwaitAll(After),
    ?assertEqual(Wanted, Heard(Once)).

%% After the VMs have joined, after a crash, and after a lost connection.
broadcasts_arrive(Vms = [_, Other], HearEachOther) ->
    monitor_node(Other, true),
    check_broadcasts(Vms, HearEachOther),
    supervised:crash(),
    check_broadcasts(Vms, HearEachOther),
    erpc:call(Other, erlang, disconnect_node, [hermod:sidecar(native)]),
    check_broadcasts(Vms, HearEachOther),
    receive {nodedown, Other} -> error(split) after 0 -> ok end.

%% A message stands in for a firewall: it gives this sidecar a port at which nobody listens.
an_unreachable_sidecar_is_logged() ->
    start(),
    Server = {hermod_sidecar, hermod:sidecar(native)},
    [gen_server:cast(Server, {sidecar, Name, target:free_port()}) || Name <- [a_native@localhost, b_native@localhost]],
    supervised:await_log("Give each sidecar a port"),
    supervised:stop(),
    ?assertEqual([], supervised:warnings()).

%% ---- the broadcasts that a starting sidecar holds. The server of ledger.so broadcasts each {book, Id}

join(Groups) ->
    {ok, _} = pg:start(?SCOPE),
    [ok = pg:join(?SCOPE, Group, self()) || Group <- Groups].

ledger() -> [{load, target:fixture("ledger.so")}, {phoenix_pubsub, "App.PubSub"}].

%% Without Phoenix.PubSub in the VM, with a pool of two there, and with a fixed name, which has no keeper.
holding_delays_no_broadcast() ->
    Sidecar = hermod:sidecar(native),
    {ok, Alone} = hermod:start_link([{sidecar, native} | ledger()]),
    ok = gen_server:call({'Elixir.App.PubSub', Sidecar}, {subscribe, <<"ledger">>}),
    gen_server:call({ledger, Sidecar}, {book, 1}),
    ?EXPECT(1),
    ok = gen_server:stop(Alone),
    join([?LEDGERS, 'Elixir.App.PubSub.Adapter_2']),
    {ok, Pooled} = hermod:start_link([{sidecar, native} | ledger()]),
    ?assertMatch([_, _], pg:get_members(?SCOPE, 'Elixir.App.PubSub.Adapter_2')),
    ok = gen_server:stop(Pooled),
    {_, Fixed} = supervised:start_fixed(ledger()),
    target:wait(fun() -> gen_server:call({ledger, Fixed}, {book, 2}), receive {forward_to_local, _, 2, _} -> true after 0 -> false end end).

%% The VM's scope is suspended, so the start waits while a call broadcasts and a server fails.
a_failed_start_sends_its_broadcasts() ->
    join([?LEDGERS]),
    ok = sys:suspend(?SCOPE),
    Call = fun(Request) -> gen_server:call({ledger, hermod:sidecar(native)}, Request) end,
    spawn_link(fun() ->
        target:wait(fun supervised:is_connected/0),
        Call({book, 1}),
        ?assertExit(_, Call({stop, broken})),
        timer:sleep(200), % a node that stops at once is gone by then
        ok = sys:resume(?SCOPE)
    end),
    ?assertMatch({error, {program, {exit_status, 1}, _}}, hermod:start_link([{sidecar, native} | ledger()])),
    ?EXPECT({forward_to_local, _, 1, _}).

a_frozen_vm_holds_no_start() ->
    join([?LEDGERS]),
    Other = target:start_peer(#{host => "localhost"}),
    Own = node(),
    ?ON(Other, begin true = net_kernel:connect_node(Own), spawn(fun() -> join([?LEDGERS]), timer:sleep(infinity) end) end),
    target:wait(fun() -> length(pg:get_members(?SCOPE, ?LEDGERS)) =:= 2 end),
    target:sigstop(Other),
    {Ms, {ok, _}} = try target:ms(fun() -> hermod:start_link([{sidecar, native} | ledger()]) end) after target:kill(Other) end,
    ?assert(Ms < 6500), % an attempt to connect takes seven seconds
    ?EXPECT({forward_to_local, _, _, _}).
