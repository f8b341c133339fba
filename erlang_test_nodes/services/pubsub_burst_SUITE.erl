%% A burst arrives whole, and what is dropped under overload is reported.
%% Each case has its own Hermod node, with the default limits.
-module(pubsub_burst_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).
-import(burst_cluster, [calls/3, casts/3, call_for/4, publish/4, freeze/1, thaw/1, metric/2, slow_metric/2]).

-define(PHOENIX, 'Elixir.My.PubSub').
-define(PRESENCE, 'Elixir.MyWeb.Presence').
-define(TOPIC, <<"news">>).
-define(MIB, (1 bsl 20)).
-define(OUTPUT_HIGH_MIB, 8).
-define(KEPT_MEMORY_MIB, 256).
%% The copies of one such message exceed --output-high.
-define(CROWD, 200).
-define(SIZE, 65536).
-define(BURST, 5).
-define(FEW, 10).
-define(ROOMS, 3000).

all() ->
    [by_casts, small_messages, by_calls, by_calls_from_the_subscribers_node, from_c, phoenix_broadcast,
     from_a_phoenix_node, from_a_bus, presence, through_two_nodes, large_messages_between_nodes,
     frozen_node_beside_a_healthy_one, overload_adds_up_and_ends, losses_in_many_topics,
     no_kept_message_follows_unsubscribe, reply_takes_its_callers_messages_along,
     reply_drops_the_rest_for_its_caller, reply_drops_the_rest_for_the_named_pid, crowd_of_callers,
     feed_during_a_pause, unsubscribe_keeps_other_topics, presence_list_keeps_other_topics,
     quiet_subscriber_overtakes_a_burst, publisher_is_slowed_beside_another_node,
     first_subscriber_is_announced_before_the_reply,
     queue_is_shown, stop_sends_the_queue, stop_logs_what_is_left, nodedown_counts_the_queue,
     restart_counts_the_subscribers].

init_per_suite(C) ->
    case target:kind() of
        hermod -> burst_cluster:start_peers() ++ C;
        beam -> {skip, "the topic service is Hermod's own"}
    end.
end_per_suite(C) -> given:no_nodes(C).

init_per_testcase(Case, C) -> [{cluster, burst_cluster:start(C, services(Case))} | C].
end_per_testcase(_, C) ->
    try burst_cluster:stop(cluster(C)) catch error:Why -> {fail, Why} end.

services(phoenix_broadcast) -> ["--phoenix-pubsub", "My.PubSub"];
services(from_a_phoenix_node) -> ["--phoenix-pubsub", "My.PubSub"];
services(from_a_bus) -> ["--bus", "hermes"];
services(presence) -> ["--phoenix-presence", "MyWeb.Presence"];
services(presence_list_keeps_other_topics) -> services(presence);
services(restart_counts_the_subscribers) -> services(presence) ++ services(phoenix_broadcast);
services(_) -> [].

%% ---- bursts to a node that reads

by_casts(C) ->
    Cluster = cluster(C),
    Crowd = subscribers(Cluster, healthy, ?CROWD, ?TOPIC),
    casts(Cluster, pubsub, [{publish, ?TOPIC, M} || M <- burst()]),
    assert_whole(Crowd, ?BURST).

small_messages(C) ->
    Cluster = cluster(C),
    Crowd = subscribers(Cluster, healthy, 500, ?TOPIC),
    publish(Cluster, ?TOPIC, lists:seq(1, 100), 900),
    assert_whole(Crowd, 100).

by_calls(C) ->
    Cluster = cluster(C),
    Crowd = subscribers(Cluster, healthy, ?CROWD, ?TOPIC),
    Replies = calls(Cluster, pubsub, [{publish, ?TOPIC, M} || M <- burst()]),
    ?assertEqual(lists:duplicate(?BURST, ?CROWD), Replies),
    assert_whole(Crowd, ?BURST).

%% The publisher subscribes too, and has each message before the reply.
by_calls_from_the_subscribers_node(C) ->
    #{healthy := Healthy, node := Node} = Cluster = cluster(C),
    Crowd = subscribers(Cluster, healthy, ?CROWD, ?TOPIC),
    ?ON(Healthy, begin
        ok = given:call({pubsub, Node}, {subscribe, ?TOPIC}),
        [begin
             ?assertEqual(?CROWD + 1, given:call({pubsub, Node}, {publish, ?TOPIC, M})),
             receive M -> ok after 0 -> error({reply_came_before, Number}) end
         end || {_, Number, _} = M <- burst()]
    end),
    assert_whole(Crowd, ?BURST).

from_c(C) ->
    Cluster = cluster(C),
    Crowd = subscribers(Cluster, healthy, ?CROWD, ?TOPIC),
    calls(Cluster, subject, [{pubsub_publish, ?TOPIC, M} || M <- burst()]),
    assert_whole(Crowd, ?BURST).

phoenix_broadcast(C) ->
    Cluster = cluster(C),
    Crowd = recorders(Cluster, healthy, ?CROWD, ?PHOENIX, fun(Pid) -> {subscribe, ?TOPIC, Pid} end),
    calls(Cluster, ?PHOENIX, [{broadcast, ?TOPIC, M} || M <- burst()]),
    assert_whole(Crowd, ?BURST).

from_a_phoenix_node(C) ->
    Cluster = cluster(C),
    Crowd = recorders(Cluster, healthy, ?CROWD, ?PHOENIX, fun(Pid) -> {subscribe, ?TOPIC, Pid} end),
    Messages = [{forward_to_local, ?TOPIC, M, 'Elixir.Phoenix.PubSub'} || M <- burst()],
    send_to_member(Cluster, 'Elixir.Phoenix.PubSub', 'Elixir.My.PubSub.Adapter', Messages),
    assert_whole(Crowd, ?BURST).

from_a_bus(C) ->
    Cluster = cluster(C),
    Crowd = subscribers(Cluster, healthy, ?CROWD, ?TOPIC),
    Messages = [{broadcast_to_local, ?TOPIC, M} || M <- burst()],
    send_to_member(Cluster, pg, {hermes, 'Elixir.Hermes.PubSub'}, Messages),
    assert_whole(Crowd, ?BURST).

%% The tracker merges the joins of a burst into one message, so the connection has to be full already.
presence(C) ->
    Cluster = cluster(C),
    Watch = fun(Pid) -> {watch, ?TOPIC, Pid} end,
    {_, [User]} = Healthy = recorders(Cluster, healthy, 1, ?PRESENCE, Watch),
    Watchers = recorders(Cluster, slow, ?FEW, ?PRESENCE, Watch),
    freeze(Cluster),
    calls(Cluster, ?PRESENCE, [{track, User, ?TOPIC, integer_to_binary(Number), #{message => M}}
                               || {_, Number, _} = M <- burst()]),
    assert_whole(Healthy, ?BURST),
    thaw(Cluster),
    assert_whole(Watchers, ?BURST).

through_two_nodes(C) -> through_another_node(C, ?CROWD, ?BURST, ?SIZE).

large_messages_between_nodes(C) -> through_another_node(C, 1, 30, ?MIB).

through_another_node(C, Subscribers, Count, Size) ->
    #{node := Node} = Cluster = cluster(C),
    Group = subscribers(Cluster, healthy, Subscribers, ?TOPIC),
    Other = burst_cluster:start(C, ["--connect", atom_to_list(Node)]),
    try
        target:wait(fun() -> calls(Other, pubsub, [{subscriber_count, ?TOPIC}]) =:= [Subscribers] end),
        publish(Other, ?TOPIC, lists:seq(1, Count), Size),
        assert_whole(Group, Count)
    after
        burst_cluster:stop(Other)
    end.

%% ---- a node that does not read

%% More is published for the frozen node than all queues may hold.
frozen_node_beside_a_healthy_one(C) ->
    Cluster = cluster(C),
    Healthy = subscribers(Cluster, healthy, 2, ?TOPIC),
    Frozen = subscribers(Cluster, slow, 1, ?TOPIC),
    Flooded = subscribers(Cluster, slow, 1, flood),
    freeze(Cluster),
    [publish(Cluster, flood, lists:seq(First, First + 29), ?MIB) || First <- lists:seq(1, 270, 30)],
    ?assert(metric(Cluster, hermod_pubsub_queued_bytes) =< ?KEPT_MEMORY_MIB * ?MIB),
    publish(Cluster, ?TOPIC, lists:seq(1, 20), ?MIB),
    assert_whole(Healthy, 20),
    thaw(Cluster),
    assert_adds_up(Frozen, #{?TOPIC => 20}),
    assert_adds_up(Flooded, #{flood => 270}).

%% The queue is older than a flood may be, and then grows tenfold.
feed_during_a_pause(C) ->
    Cluster = cluster(C),
    Group = queue_a_burst(Cluster),
    timer:sleep(2100),
    publish(Cluster, ?TOPIC, lists:seq(?BURST + 1, 10 * ?BURST), ?SIZE),
    thaw(Cluster),
    assert_whole(Group, 10 * ?BURST).

%% The queue needs little memory, so only its age and growth can end the flood.
%% The crowd's copies grow by 800 MiB in each round.
overload_adds_up_and_ends(C) ->
    #{hermod := Hermod} = Cluster = cluster(C),
    Group = subscribers(Cluster, slow, 3, <<"room.*">>),
    Crowd = subscribers(Cluster, slow, 4 * ?CROWD, flood),
    freeze(Cluster),
    Rounds = flood_until_dropped(Cluster, 1),
    ?assertEqual(0, metric(Cluster, hermod_pubsub_queued_messages)),
    target:await_line(Hermod, "pubsub\\.slow"),
    thaw(Cluster),
    Events = assert_adds_up(Group, maps:from_keys(rooms(), Rounds)) ++ assert_adds_up(Crowd, #{flood => Rounds}),
    Reported = lists:sum([Count || {dropped, _, Count} <- lists:append(Events)]),
    ?assertEqual(Reported, metric(Cluster, hermod_pubsub_dropped_total)),
    %% Overload ends after a time without losses.
    target:wait(fun() -> timer:sleep(2200), is_burst_whole(Cluster) end).

flood_until_dropped(Cluster, Round) when Round < 100 ->
    publish_to_rooms(Cluster, Round),
    publish(Cluster, flood, [Round], ?MIB),
    timer:sleep(300),
    case metric(Cluster, hermod_pubsub_dropped_total) of
        0 -> flood_until_dropped(Cluster, Round + 1);
        _ -> Round
    end.

is_burst_whole(Cluster) ->
    Topic = erlang:unique_integer(),
    Crowd = subscribers(Cluster, slow, ?CROWD, Topic),
    publish(Cluster, Topic, lists:seq(1, ?BURST), ?SIZE),
    not lists:keymember(dropped, 1, lists:append(assert_adds_up(Crowd, #{Topic => ?BURST}))).

losses_in_many_topics(C) ->
    Cluster = cluster(C),
    Groups = [with_policy(Cluster, <<"room.*">>, Policy) || Policy <- [drop_newest, drop_oldest]],
    freeze(Cluster),
    publish_to_rooms(Cluster, 1),
    thaw(Cluster),
    [[Newest], [Oldest]] = [assert_adds_up(Group, maps:from_keys(rooms(), 1)) || Group <- Groups],
    ?assertEqual([], recorder:delivered(Newest)),
    ?assertEqual(lists:seq(?ROOMS - 999, ?ROOMS), recorder:delivered(Oldest)).

rooms() -> [<<"room.", (integer_to_binary(I))/binary>> || I <- lists:seq(1, ?ROOMS)].

publish_to_rooms(Cluster, Round) ->
    casts(Cluster, pubsub, [{publish, Room, {Room, (Round - 1) * ?ROOMS + I, <<>>}}
                            || {I, Room} <- lists:enumerate(rooms())]),
    calls(Cluster, pubsub, [topics]).

%% ---- replies

no_kept_message_follows_unsubscribe(C) ->
    Cluster = cluster(C),
    {_, [Pid]} = Caller = with_policy(Cluster, ?TOPIC, drop_oldest),
    [ok] = calls(Cluster, pubsub, [{subscribe, other, Pid, #{policy => drop_oldest}}]),
    freeze(Cluster),
    publish(Cluster, ?TOPIC, lists:seq(1, 20), 100),
    call_for(Cluster, [Pid], call, {unsubscribe, ?TOPIC}),
    [0] = calls(Cluster, pubsub, [{subscriber_count, ?TOPIC}]),
    thaw(Cluster),
    assert_whole(Caller, 20),
    assert_reply_is_last(Caller, ok).

reply_takes_its_callers_messages_along(C) ->
    Cluster = cluster(C),
    Others = subscribers(Cluster, slow, 2, ?TOPIC),
    {_, Pids} = Caller = subscribers(Cluster, slow, 1, own),
    freeze(Cluster),
    publish(Cluster, ?TOPIC, lists:seq(1, 30), ?MIB),
    publish(Cluster, own, lists:seq(1, 6), ?MIB),
    Output = fun() -> slow_metric(Cluster, hermod_peer_output_bytes) end,
    Before = Output(),
    call_for(Cluster, Pids, call, {subscriber_count, ?TOPIC}),
    target:wait(fun() -> Output() > Before + ?MIB end),
    ?assert(metric(Cluster, hermod_pubsub_queued_messages) >= 2 * 30),
    thaw(Cluster),
    assert_whole(Caller, own, 6),
    assert_reply_is_last(Caller, 2),
    assert_whole(Others, 30).

reply_drops_the_rest_for_its_caller(C) ->
    Cluster = cluster(C),
    Caller = subscribers(Cluster, slow, 1, ?TOPIC),
    pass_the_queue(Cluster, Caller, {unsubscribe, ?TOPIC}, Caller).

reply_drops_the_rest_for_the_named_pid(C) ->
    #{slow := Slow} = Cluster = cluster(C),
    {_, [Pid]} = Named = subscribers(Cluster, slow, 1, ?TOPIC),
    pass_the_queue(Cluster, {Slow, recorder:start(Slow, 1)}, {unsubscribe, ?TOPIC, Pid}, Named).

pass_the_queue(Cluster, Caller, Request, Subscriber) ->
    Others = subscribers(Cluster, slow, 2, ?TOPIC),
    call_behind_a_burst(Cluster, Caller, Request, 12),
    thaw(Cluster),
    [Events] = assert_adds_up(Subscriber, #{?TOPIC => 12}),
    %% The limit is rounded up to a whole message.
    ?assertEqual(lists:seq(1, ?OUTPUT_HIGH_MIB + 1), recorder:delivered(Events)),
    assert_reply_is_last(Caller, ok),
    assert_whole(Others, 12).

%% The callers' messages do not fit into the connection, so the replies pass them.
crowd_of_callers(C) ->
    Cluster = cluster(C),
    {_, Pids} = Callers = subscribers(Cluster, slow, ?CROWD, ?TOPIC),
    freeze(Cluster),
    publish(Cluster, ?TOPIC, lists:seq(1, ?BURST), ?SIZE),
    call_for(Cluster, Pids, call, {subscribe, other}),
    await_replies_sent(Cluster),
    thaw(Cluster),
    assert_whole(Callers, ?BURST),
    Places = [length(before_reply(Events)) || Events <- await_replies(Callers)],
    ?assertEqual([0, ?BURST], lists:usort(Places)).

unsubscribe_keeps_other_topics(C) ->
    Cluster = cluster(C),
    {_, [Pid]} = Caller = subscribers(Cluster, slow, 1, ?TOPIC),
    [ok] = calls(Cluster, pubsub, [{subscribe, other, Pid}]),
    freeze(Cluster),
    publish(Cluster, other, lists:seq(1, 12), ?MIB),
    publish(Cluster, ?TOPIC, [13], 0),
    call_for(Cluster, [Pid], call, {unsubscribe, ?TOPIC}),
    await_replies_sent(Cluster),
    thaw(Cluster),
    [Events] = assert_adds_up(Caller, #{other => 12, ?TOPIC => 1}),
    ?assertEqual(lists:seq(1, 12), recorder:delivered(Events)),
    ?assert(lists:member({dropped, ?TOPIC, 1}, before_reply(Events))).

%% A request for the replicas ends the merging of diffs.
presence_list_keeps_other_topics(C) ->
    #{publisher := Publisher, healthy := Healthy, node := Node} = Cluster = cluster(C),
    [User] = recorder:start(Healthy, 1),
    {Slow, [Other, Same]} = recorders(Cluster, slow, 2, ?PRESENCE, fun(Pid) -> {watch, ?TOPIC, Pid} end),
    freeze(Cluster),
    [calls(Cluster, ?PRESENCE, [{track, User, ?TOPIC, integer_to_binary(Number), #{message => M}}, replicas])
     || {_, Number, _} = M <- burst_cluster:messages(?TOPIC, lists:seq(1, 12), ?MIB - 1000)],
    ?ON(Publisher, [{?PRESENCE, Node} ! {'$gen_call', {Pid, {reply, call}}, Request}
                    || {Pid, Request} <- [{Other, {watch, <<"other">>}}, {Same, {get_by_key, ?TOPIC, <<>>}}]]),
    target:await_line(maps:get(hermod, Cluster), "pubsub\\.slow.*listed presences"),
    thaw(Cluster),
    assert_whole({Slow, [Other]}, 12),
    assert_adds_up({Slow, [Same]}, #{?TOPIC => 12}),
    assert_reply_is_last({Slow, [Same]}, []).

%% The burst is far more than a connection holds. The quiet subscriber ends the crowd when it has
%% the tick, so the rest of the burst is discarded.
quiet_subscriber_overtakes_a_burst(C) ->
    #{slow := Slow} = Cluster = cluster(C),
    Count = fun Count(Got) -> receive {count, Pid} -> Pid ! Got; _ -> Count(Got + 1) end end,
    [First | _] = Crowd = ?ON(Slow, [spawn(fun() -> Count(0) end) || _ <- lists:seq(1, ?CROWD)]),
    [Result] = recorder:start(Slow, 1),
    Quiet = ?ON(Slow, spawn(fun() ->
        receive {ticks, _, _} -> First ! {count, self()} end,
        receive Got -> Result ! {{reply, tick}, Got} end,
        [exit(Pid, kill) || Pid <- Crowd]
    end)),
    casts(Cluster, pubsub, [{subscribe, ticks, Quiet} | [{subscribe, ?TOPIC, Pid} || Pid <- Crowd]]),
    freeze(Cluster),
    publish(Cluster, ?TOPIC, lists:seq(1, 200), ?SIZE),
    publish(Cluster, ticks, [1], 0),
    thaw(Cluster),
    ?assertMatch([[{reply, tick, Got}]] when Got < 200, await_replies({Slow, [Result]})).

%% The reply takes as much out of the queue as its call has added.
publisher_is_slowed_beside_another_node(C) ->
    #{node := Node, slow := Slow} = Cluster = cluster(C),
    Other = target:start(#{args => ["--connect", atom_to_list(Node)]}),
    try
        #{publisher := Publisher} = Cluster,
        target:wait(fun() -> maps:get(nodes, ?ON(Publisher, sys:get_state({pubsub, Node}))) =:= 1 end),
        Callers = recorder:start(Slow, 1),
        queue_a_burst(Cluster),
        call_for(Cluster, Callers, call, {publish, ?TOPIC, hd(burst())}),
        calls(Cluster, pubsub, [topics]),
        target:wait(fun() -> metric(Cluster, hermod_pubsub_queued_messages) =:= ?FEW * ?BURST end)
    after
        target:stop(Other)
    end.

%% The caller also plays the service of another node, so it sees the order of both messages.
first_subscriber_is_announced_before_the_reply(C) ->
    #{healthy := Healthy, node := Node} = cluster(C),
    ?ON(Healthy, begin
        {pubsub, Node} ! {'$pubsub', self(), all, []},
        [begin
             ok = given:call({pubsub, Node}, {subscribe, Topic}),
             receive {'$pubsub', _, topics, [{Topic, 1}]} -> ok after 0 -> error({unannounced, Topic}) end
         end || Topic <- lists:seq(1, 20)]
    end).

%% A reply waits for at most a second. A publication sends those that are due.
await_replies_sent(Cluster) ->
    calls(Cluster, pubsub, [topics]),
    timer:sleep(1000),
    calls(Cluster, pubsub, [{publish, unused, []}]).

before_reply(Events) -> lists:takewhile(fun(Event) -> element(1, Event) =/= reply end, Events).

%% Returns when a reply has passed the queue. With its frame, a message is just below 1 MiB.
call_behind_a_burst(Cluster, {_, Callers}, Request, Count) ->
    freeze(Cluster),
    publish(Cluster, ?TOPIC, lists:seq(1, Count), ?MIB - 1000),
    call_for(Cluster, Callers, call, Request),
    target:wait(fun() -> metric(Cluster, hermod_pubsub_dropped_total) > 0 end).

%% ---- monitoring and stopping

%% The first gauge counts each copy. The memory holds each message once.
queue_is_shown(C) ->
    #{node := Node} = Cluster = cluster(C),
    Gauges = fun() -> [metric(Cluster, G) || G <- [hermod_pubsub_queued_messages, hermod_pubsub_queued_bytes]] end,
    ?assertEqual([0, 0], Gauges()),
    Group = queue_a_burst(Cluster),
    ?assertMatch([?FEW * ?BURST, Bytes] when Bytes div ?SIZE =:= ?BURST, Gauges()),
    Options = #{env => [{"HERMOD_COOKIE", target:cookie()}]},
    {0, Status, _} = target:run(target:hermod(), ["status", atom_to_list(Node)], Options),
    Line = lists:concat(["^(?=.*queued).*\\b", ?FEW * ?BURST, " "]),
    ?assertMatch({match, _}, re:run(Status, Line, [multiline]), Status),
    thaw(Cluster),
    assert_whole(Group, ?BURST),
    ?assertEqual([0, 0], Gauges()).

stop_sends_the_queue(C) ->
    #{hermod := Hermod} = Cluster = cluster(C),
    Group = queue_a_burst(Cluster),
    target:term(Hermod),
    thaw(Cluster),
    assert_whole(Group, ?BURST),
    ?assertEqual(0, target:await_exit(Hermod)),
    ?assertEqual(nomatch, re:run(target:lines(Hermod), "pubsub\\.unsent")).

stop_logs_what_is_left(C) ->
    #{hermod := Hermod} = Cluster = cluster(C),
    queue_a_burst(Cluster),
    ?assertEqual(0, target:shutdown(Hermod)),
    target:await_line(Hermod, "pubsub\\.unsent").

nodedown_counts_the_queue(C) ->
    #{publisher := Publisher, node := Node, slow := #{node := Slow}} = Cluster = cluster(C),
    queue_a_burst(Cluster),
    true = ?ON(Publisher, erpc:call(Node, erlang, disconnect_node, [Slow])),
    await_losses(Cluster, "pubsub.nodedown", ?FEW * ?BURST).

restart_counts_the_subscribers(C) ->
    #{publisher := Publisher, node := Node} = Cluster = cluster(C),
    [begin
         recorders(Cluster, healthy, ?FEW, Service, fun(Pid) -> {Verb, ?TOPIC, Pid} end),
         ?ON(Publisher, exit(erpc:call(Node, erlang, whereis, [Service]), kill))
     end || {Service, Verb} <- [{pubsub, subscribe}, {?PHOENIX, subscribe}, {?PRESENCE, watch}]],
    await_losses(Cluster, "pubsub.forgotten", 3 * ?FEW).

await_losses(#{publisher := Publisher, node := Node, hermod := Hermod}, Id, Count) ->
    target:await_line(Hermod, Id),
    target:wait(fun() ->
        #{hermod_losses_total := Samples} = ?ON(Publisher, erpc:call(Node, hermod, metrics, [])),
        lists:member(#{id => list_to_binary(Id), value => Count}, Samples) orelse Samples
    end).

queue_a_burst(Cluster) ->
    Group = subscribers(Cluster, slow, ?FEW, ?TOPIC),
    freeze(Cluster),
    publish(Cluster, ?TOPIC, lists:seq(1, ?BURST), ?SIZE),
    Group.

%% ---- helpers

-type group() :: {Peer :: map(), Recorders :: [pid()]}.

-spec cluster([{atom(), term()}]) -> burst_cluster:t().
cluster(C) -> ?config(cluster, C).

-spec burst() -> [tuple()].
burst() -> burst_cluster:messages(?TOPIC, lists:seq(1, ?BURST), ?SIZE).

-spec subscribers(burst_cluster:t(), healthy | slow, pos_integer(), term()) -> group().
subscribers(Cluster, Role, Count, Topic) ->
    recorders(Cluster, Role, Count, pubsub, fun(Pid) -> {subscribe, Topic, Pid} end).

-spec with_policy(burst_cluster:t(), term(), atom()) -> group().
with_policy(Cluster, Topic, Policy) ->
    recorders(Cluster, slow, 1, pubsub, fun(Pid) -> {subscribe, Topic, Pid, #{policy => Policy}} end).

%% The reply to the last request shows that the service has handled all of them.
-spec recorders(burst_cluster:t(), healthy | slow, pos_integer(), atom(), fun((pid()) -> term())) -> group().
recorders(Cluster, Role, Count, Service, Request) ->
    Peer = maps:get(Role, Cluster),
    Pids = recorder:start(Peer, Count),
    casts(Cluster, Service, lists:map(Request, tl(Pids))),
    ?assertNotMatch([{error, _}], calls(Cluster, Service, [Request(hd(Pids))])),
    {Peer, Pids}.

%% Sends to Hermod's member of a process group, as the coordinator of another node does.
-spec send_to_member(burst_cluster:t(), atom(), term(), [term()]) -> ok.
send_to_member(#{publisher := Publisher, node := Node}, Scope, Group, Messages) ->
    ?ON(Publisher, begin
        Members = fun() -> erpc:call(Node, pg, get_local_members, [Scope, Group]) end,
        target:wait(fun() -> Members() =/= [] end),
        [Member] = Members(),
        lists:foreach(fun(Message) -> Member ! Message end, Messages)
    end).

-spec assert_whole(group(), pos_integer()) -> ok.
assert_whole(Group, Count) -> assert_whole(Group, ?TOPIC, Count).

-spec assert_whole(group(), term(), pos_integer()) -> ok.
assert_whole(Group, Topic, Count) ->
    Delivered = lists:map(fun recorder:delivered/1, assert_adds_up(Group, #{Topic => Count})),
    ?assertEqual([lists:seq(1, Count)], lists:usort(Delivered)).

%% Each message is delivered in order, or reported. Returns the events of each recorder.
-spec assert_adds_up(group(), #{term() => pos_integer()}) -> [[recorder:event()]].
assert_adds_up({Peer, Pids}, Published) ->
    IsComplete = fun(Events) ->
        Missing = lists:sum(maps:values(Published)) - lists:sum(maps:values(recorder:totals(Events))),
        Missing =< 0 orelse {missing, Missing}
    end,
    [begin
         ?assertEqual(Published, recorder:totals(Events)),
         Delivered = recorder:delivered(Events),
         ?assertEqual(lists:usort(Delivered), Delivered),
         Events
     end || Events <- recorder:await(Peer, Pids, IsComplete)].

-spec assert_reply_is_last(group(), term()) -> ok.
assert_reply_is_last(Group, Reply) ->
    ?assertEqual([{reply, call, Reply}], lists:usort(lists:map(fun lists:last/1, await_replies(Group)))).

-spec await_replies(group()) -> [[recorder:event()]].
await_replies({Peer, Pids}) -> recorder:await(Peer, Pids, fun(Events) -> lists:keymember(reply, 1, Events) end).
