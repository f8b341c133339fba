%% The cases of sidecar_SUITE with two VMs, whose sidecars are members of Phoenix.PubSub. A process stands in for Phoenix's adapter.
-module(supervised_cluster).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(SCOPE, 'Elixir.Phoenix.PubSub').
-define(PUBSUB, 'Elixir.Shop.PubSub').
-define(ADAPTER, 'Elixir.Shop.PubSub.Adapter').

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
