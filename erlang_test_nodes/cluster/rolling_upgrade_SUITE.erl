%% A cluster during a rolling upgrade: an old daemon, a new daemon and a BEAM, with default limits.
%% $PREVIOUS_RELEASE names the application hermod of the old release. Without it, both daemons are new.
-module(rolling_upgrade_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(PHOENIX, 'Elixir.My.PubSub').
-define(PRESENCE, 'Elixir.MyWeb.Presence').
-define(ROOM, <<"room">>).
-define(MIB, (1 bsl 20)).
-define(USERS, 1000). % of each daemon

%% Only the first of these bursts stays below --output-high.
-define(SMALL, #{subscribers => 4, count => 1000, size => 100}).
-define(CROWD, #{subscribers => 500, count => 40, size => 1000}).
-define(LARGE, #{subscribers => 1, count => 24, size => ?MIB}).

-type config() :: [{atom(), term()}].
-type release() :: old | new.
-type burst() :: #{subscribers | count | size := pos_integer()}.

all() -> [{group, pubsub}, {group, phoenix}, presences_converge].

groups() ->
    Cases = [small_to_new, small_to_old, crowd_on_new, crowd_on_old, large_to_new, large_to_old],
    [{pubsub, [], Cases}, {phoenix, [], Cases}].

init_per_suite(C) ->
    case target:kind() of
        hermod -> start_cluster() ++ C;
        beam -> {skip, "the services are Hermod's own"}
    end.
end_per_suite(C) -> given:no_nodes(C).

init_per_group(pubsub, C) -> [{service, pubsub}, {verb, publish} | C];
init_per_group(phoenix, C) -> [{service, ?PHOENIX}, {verb, broadcast} | C].
end_per_group(_, _) -> ok.

init_per_testcase(_, C) -> C.
end_per_testcase(_, C) ->
    recorder:stop_all(?config(app, C)),
    Lines = target:lines(?config(old, C)) ++ target:lines(?config(new, C)),
    case [Line || Line <- Lines, string:find(Line, "peer.down") =/= nomatch] of
        [] -> ok;
        Lost -> {fail, {connection_lost, Lost}}
    end.

%% ---- publications

small_to_new(C) -> assert_whole(?SMALL, burst(C, old, new, ?SMALL)).

small_to_old(C) -> assert_whole(?SMALL, burst(C, new, old, ?SMALL)).

crowd_on_new(C) -> assert_whole(?CROWD, burst(C, old, new, ?CROWD)).

crowd_on_old(C) -> assert_whole(?CROWD, burst(C, new, old, ?CROWD)).

large_to_new(C) -> assert_whole(?LARGE, burst(C, old, new, ?LARGE)).

large_to_old(C) -> assert_whole(?LARGE, burst(C, new, old, ?LARGE)).

%% ---- presences

presences_converge(C) ->
    App = ?config(app, C),
    Trackers = [{?PRESENCE, node_of(C, Release)} || Release <- [old, new]],
    Places = [Tracker || _ <- lists:seq(1, ?USERS), Tracker <- Trackers],
    Keys = [integer_to_binary(Number) || Number <- lists:seq(1, 2 * ?USERS)],
    Users = lists:zip3(Keys, recorder:start(App, 2 * ?USERS), Places),
    ?ON(App, [gen_server:cast(Tracker, {track, Pid, ?ROOM, Key, #{}}) || {Key, Pid, Tracker} <- Users]),
    await_presences(App, Trackers, Users),
    {Staying, Leaving} = lists:split(10, Users),
    {Exiting, Untracked} = lists:split(?USERS, Leaving),
    ?ON(App, [exit(Pid, kill) || {_, Pid, _} <- Exiting]),
    ?ON(App, [gen_server:cast(Tracker, {untrack, Pid}) || {_, Pid, Tracker} <- Untracked]),
    await_presences(App, Trackers, Staying).

-spec await_presences(map(), [{atom(), node()}], [{binary(), pid(), term()}]) -> true.
await_presences(App, Trackers, Users) ->
    Keys = lists:sort([Key || {Key, _, _} <- Users]),
    ?ON(App, target:wait(fun() ->
        [Old, New] = [lists:sort(given:call(Tracker, {list, ?ROOM})) || Tracker <- Trackers],
        (Old =:= New andalso [Key || {Key, _} <- New] =:= Keys) orelse {length(Old), length(New)}
    end, 3 * ?PATIENCE)).

%% ---- helpers

-spec start_cluster() -> config().
start_cluster() ->
    Previous = case os:getenv("PREVIOUS_RELEASE") of
        false -> target:hermod();
        Application -> filename:join(Application, "priv/hermod")
    end,
    Options = #{subject => false, args => ["--phoenix-presence", "MyWeb.Presence"]},
    #{node := AppNode} = App = target:start_peer(),
    #{node := OldNode} = Old = target:start(Options#{program => Previous, connect => [AppNode]}),
    New = target:start(Options#{connect => [AppNode, OldNode]}),
    ?ON(App, target:wait(fun() -> length(nodes()) =:= 2 end)),
    [{app, App}, {old, Old}, {new, New}].

-spec node_of(config(), release()) -> node().
node_of(C, Release) -> maps:get(node, ?config(Release, C)).

%% Publishes through one daemon to subscribers of the other. Returns each subscriber's events.
%% The publishing service is suspended meanwhile, because a burst that takes seconds counts as overload.
-spec burst(config(), release(), release(), burst()) -> [[recorder:event()]].
burst(C, From, To, #{subscribers := Subscribers, count := Count, size := Size}) ->
    App = ?config(app, C),
    Verb = ?config(verb, C),
    [Source, Sink] = [{?config(service, C), node_of(C, Release)} || Release <- [From, To]],
    Topic = list_to_binary(target:unique("burst")),
    Pids = recorder:start(App, Subscribers),
    ?ON(App, begin
        [gen_server:cast(Sink, {subscribe, Topic, Pid}) || Pid <- Pids],
        await_delivery(Source, Verb, Sink),
        ok = sys:suspend(Source, ?PATIENCE),
        Messages = burst_cluster:messages(Topic, lists:seq(1, Count), Size),
        [gen_server:cast(Source, {Verb, Topic, Message}) || Message <- Messages],
        ok = sys:resume(Source, ?PATIENCE),
        await_delivery(Source, Verb, Sink)
    end),
    recorder:await(App, Pids, fun(Events) -> total(Events) >= Count orelse {total, total(Events)} end).

%% Publishes markers until one arrives. It follows all earlier subscriptions and publications.
-spec await_delivery({atom(), node()}, atom(), {atom(), node()}) -> true.
await_delivery(Source, Verb, Sink) ->
    Marker = list_to_binary(target:unique("marker")),
    gen_server:cast(Sink, {subscribe, Marker, self()}),
    target:wait(fun() ->
        gen_server:cast(Source, {Verb, Marker, Marker}),
        receive Marker -> true after 20 -> false end
    end, 3 * ?PATIENCE).

-spec total([recorder:event()]) -> non_neg_integer().
total(Events) -> lists:sum(maps:values(recorder:totals(Events))).

-spec assert_whole(burst(), [[recorder:event()]]) -> ok.
assert_whole(#{count := Count}, All) ->
    ?assertEqual([Count], lists:usort(lists:map(fun total/1, All))),
    ?assertEqual([lists:seq(1, Count)], lists:usort(lists:map(fun recorder:delivered/1, All))).
