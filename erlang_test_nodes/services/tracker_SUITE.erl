%% Hermod in the presence of a Phoenix application: two Hermod nodes and two BEAM peers with replicas of the same tracker, of two shards.
-module(tracker_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(PUBSUB, 'Elixir.MyApp.PubSub').
-define(TRACKER, 'Elixir.MyAppWeb.Presence').
-define(PERIODS, "broadcast_period=50,max_silent_periods=4,down_period=1500,permdown_period=10000").
-define(OPTS, #{period => 50, silent => 4, down => 1500, permdown => 10000}).

all() -> [joins, updates, leaves, process_ends, from_anywhere, refusals, diffs, pubsub_subscribers, ten_thousand, partition, forgotten, goodbye, tracker_killed,
          node_killed, peer_restarted, pubsub_restarted, strange_messages, strange_topic, fewer_shards, fewer_shards_later, shell, refused_at_start, hidden,
          text_keys, keys_of_a_bare_tracker, odd_keys_of_browsers, moved_after_a_crash, moved_during_a_split, tracked_twice].

init_per_suite(C) ->
    case target:kind() of
        hermod -> C;
        beam -> {skip, "on a BEAM this is somebody's application"}
    end.
end_per_suite(_) -> ok.

init_per_testcase(Case, C) when Case =:= refused_at_start; Case =:= hidden; Case =:= keys_of_a_bare_tracker; Case =:= odd_keys_of_browsers;
                                Case =:= moved_during_a_split; Case =:= tracked_twice -> C;
init_per_testcase(_, C) ->
    A = start_hermod([]),
    B = start_hermod([node_of(A)]),
    P1 = target:start_peer(),
    P2 = target:start_peer(),
    Nodes = [node_of(X) || X <- [A, B, P1, P2]],
    [start_replica(P, Nodes) || P <- [P1, P2]],
    [eventually(P, fun() -> 3 =:= length([1 || {_, up} <- tracker_replica:replicas(shard(I))]) end) || P <- [P1, P2], I <- [0, 1]],
    [eventually(P1, fun() -> 6 =:= length([1 || {_, _, up} <- call(N, replicas)]) end) || N <- [node_of(A), node_of(B)]],
    [{target, A}, {other, B}, {peer1, P1}, {peer2, P2} | C].
end_per_testcase(_, C) -> given:no_nodes(C).

start_hermod(Connect) ->
    target:start(#{subject => false, connect => Connect, args => ["--phoenix-presence", "MyAppWeb.Presence,shards=2," ?PERIODS]}).

start_replica(P, Nodes) ->
    ?ON(P, begin
        [true = net_kernel:connect_node(N) || N <- Nodes],
        Us = self(),
        spawn(fun() ->
            coordinator:phoenix(?PUBSUB, 1),
            [tracker_replica:start(?PUBSUB, shard(I), ?OPTS) || I <- [0, 1]],
            Us ! started,
            receive stop -> ok end
        end),
        ?EXPECT(started)
    end).

node_of(T) -> maps:get(node, T).
other(C) -> node_of(proplists:get_value(other, C)).
hermods(C) -> [given:target(C), other(C)].
peers(C) -> [given:peer(1, C), given:peer(2, C)].
shard(I) -> list_to_atom(atom_to_list(?TRACKER) ++ "_shard" ++ integer_to_list(I)).
shard_of(Topic) -> shard(erlang:phash2(Topic, 2)).
call(Node, Request) -> gen_server:call({?TRACKER, Node}, Request, 30000).
topic() -> list_to_binary(target:unique("room")).
eventually(P, Fun) -> ?ON(P, target:wait(Fun)).
plain(L) -> lists:sort([{K, maps:without([phx_ref, phx_ref_prev], M)} || {K, M} <- L]).
meta(M) -> M#{phx_ref => list_to_binary(target:unique("ref"))}.

%% Waits until every replica has the expected presences for this topic.
agree(C, Topic, Expected) ->
    [eventually(P, fun() -> lists:sort(Expected) =:= plain(tracker_replica:list(shard_of(Topic), Topic)) end) || P <- peers(C)],
    [eventually(given:peer(C), fun() -> lists:sort(Expected) =:= plain(call(N, {list, Topic})) end) || N <- hermods(C)].

%% A peer's process tracks a presence, with a BEAM replica or with a Hermod node.
on_beam(P, Topic, Key, Meta) -> ?ON(P, begin Pid = given:idle(), ok = tracker_replica:track(shard_of(Topic), Pid, Topic, Key, meta(Meta)), Pid end).
on_hermod(P, Node, Topic, Key, Meta) ->
    ?ON(P, begin Pid = given:idle(), {ok, Ref} = call(Node, {track, Pid, Topic, Key, Meta}), 16 = byte_size(Ref), Pid end).

%% Topics of both shards.
joins(C) ->
    [P1, P2] = peers(C),
    [begin
         T = <<"room:", (integer_to_binary(I))/binary>>,
         on_beam(P1, T, <<"one">>, #{n => I}),
         on_beam(P2, T, <<"two">>, #{}),
         [A, B] = hermods(C),
         on_hermod(P1, A, T, <<"three">>, #{<<"any">> => [thing, 1.5, {I}]}),
         on_hermod(P2, B, T, four, #{}),
         agree(C, T, [{<<"one">>, #{n => I}}, {<<"two">>, #{}}, {<<"three">>, #{<<"any">> => [thing, 1.5, {I}]}}, {<<"four">>, #{}}])
     end || I <- [1, 2, 3, 4]].

%% The application starts its replicas after the connection.
-spec hidden([tuple()]) -> ok.
hidden(_) ->
    A = #{node := N} = target:start(#{subject => false, hidden => true, args => ["--phoenix-presence", "MyAppWeb.Presence,shards=2," ?PERIODS]}),
    P = target:start_peer(),
    start_replica(P, [N]),
    T = topic(),
    on_beam(P, T, <<"one">>, #{}),
    on_hermod(P, N, T, <<"two">>, #{}),
    Both = [{<<"one">>, #{}}, {<<"two">>, #{}}],
    eventually(P, fun() -> Both =:= plain(tracker_replica:list(shard_of(T), T)) andalso Both =:= plain(call(N, {list, T})) end),
    ?assertEqual([], ?ON(P, nodes())),
    [target:stop(X) || X <- [A, P]],
    ok.

updates(C) ->
    [P1, _] = peers(C),
    [A, B] = hermods(C),
    T = topic(),
    One = on_beam(P1, T, <<"one">>, #{n => 1}),
    Two = on_hermod(P1, A, T, <<"two">>, #{n => 1}),
    agree(C, T, [{<<"one">>, #{n => 1}}, {<<"two">>, #{n => 1}}]),
    ?ON(P1, begin
        ok = tracker_replica:update(shard_of(T), One, T, <<"one">>, meta(#{n => 2})),
        [{Two, #{phx_ref := Before}}] = call(B, {get_by_key, T, <<"two">>}),
        {ok, Ref} = call(A, {update, Two, T, <<"two">>, #{n => 2, phx_ref => ignored}}),
        [{Two, #{phx_ref := Ref, phx_ref_prev := Before, n := 2}}] = call(A, {get_by_key, T, <<"two">>}),
        {error, nopresence} = call(B, {update, Two, T, <<"two">>, #{}})
    end),
    agree(C, T, [{<<"one">>, #{n => 2}}, {<<"two">>, #{n => 2}}]).

leaves(C) ->
    [P1, _] = peers(C),
    [A, B] = hermods(C),
    T = topic(),
    One = on_beam(P1, T, <<"one">>, #{}),
    Two = on_hermod(P1, A, T, <<"two">>, #{}),
    Three = on_hermod(P1, B, T, <<"three">>, #{}),
    agree(C, T, [{K, #{}} || K <- [<<"one">>, <<"two">>, <<"three">>]]),
    ?ON(P1, begin
        ok = tracker_replica:untrack(shard_of(T), One, T, <<"one">>),
        ok = call(A, {untrack, Two, T, <<"two">>}),
        ok = call(A, {untrack, Two, T, <<"two">>}),
        ok = call(A, {untrack, Three}),
        true = is_process_alive(Two)
    end),
    agree(C, T, [{<<"three">>, #{}}]),
    ?ON(P1, ok = call(B, {untrack, Three})),
    agree(C, T, []).

process_ends(C) ->
    [P1, P2] = peers(C),
    [A, _] = hermods(C),
    {T, T2} = {topic(), topic()},
    One = on_beam(P1, T, <<"one">>, #{}),
    Two = on_hermod(P2, A, T, <<"two">>, #{}),
    ?ON(P2, {ok, _} = call(A, {track, Two, T2, <<"two">>, #{}})),
    agree(C, T, [{<<"one">>, #{}}, {<<"two">>, #{}}]),
    agree(C, T2, [{<<"two">>, #{}}]),
    ?ON(P2, given:ended(Two)),
    agree(C, T, [{<<"one">>, #{}}]),
    agree(C, T2, []),
    ?ON(P1, given:ended(One)),
    agree(C, T, []),
    Dead = ?ON(P1, begin Pid = given:idle(), given:ended(Pid), Pid end),
    ?ON(P1, {ok, _} = call(A, {track, Dead, T, <<"dead">>, #{}})),
    agree(C, T, []).

%% A Hermod node tracks a process of another node. The presence also leaves when that node goes down.
from_anywhere(C) ->
    T = topic(),
    [A, B] = hermods(C),
    P3 = target:start_peer(),
    ?ON(P3, true = net_kernel:connect_node(A)),
    on_hermod(P3, A, T, <<"far">>, #{}),
    ?ON(given:peer(C), ok = gen_server:cast({?TRACKER, B}, {track, self(), T, <<"cast">>, #{}})),
    eventually(given:peer(C), fun() -> {<<"far">>, #{}} =:= hd(plain(call(B, {list, T})) ++ [none]) end),
    target:kill(P3),
    agree(C, T, []).

refusals(C) ->
    [A, B] = hermods(C),
    T = topic(),
    Pid = on_beam(given:peer(C), T, <<"k">>, #{}),
    agree(C, T, [{<<"k">>, #{}}]),
    ?ON(given:peer(C), begin
        [{error, {already_tracked, Pid, T, <<"k">>}} = call(N, {track, Pid, T, <<"k">>, #{}}) || N <- [A, B]],
        {error, topic_not_a_binary} = call(A, {track, self(), an_atom, k, #{}}),
        {error, topic_not_a_binary} = call(A, {watch, an_atom}),
        {error, topic_too_large} = call(A, {track, self(), binary:copy(<<"x">>, 5000), k, #{}}),
        {error, meta_not_a_map} = call(A, {track, self(), T, k, []}),
        {error, meta_not_a_map} = call(A, {update, Pid, T, <<"k">>, fun(M) -> M end}),
        {error, reserved_topic} = call(A, {track, self(), <<"phx_presence:", (atom_to_binary(shard(0)))/binary>>, k, #{}}),
        {error, not_a_pid} = call(A, {track, me, T, k, #{}}),
        {error, too_large} = call(A, {track, self(), T, k, #{a => binary:copy(<<"x">>, 2000000)}}),
        {error, too_large} = call(A, {track, self(), T, k, #{a => lists:foldl(fun(_, Inner) -> [Inner] end, [], lists:seq(1, 1020))}}),
        {error, nopresence} = call(A, {update, self(), T, k, #{}}),
        {error, unknown_call} = call(A, nonsense),
        [] = call(A, {list, an_atom}),
        [] = call(A, {get_by_key, an_atom, k})
    end),
    agree(C, T, [{<<"k">>, #{}}]).

%% Phoenix.Presence stores to_string(Key), and crashes on a replicated key that has no text.
text_keys(C) ->
    [A, B] = hermods(C),
    {P, T} = {given:peer(C), topic()},
    Keys = [{8, <<"8">>}, {-1 bsl 70, <<"-1180591620717411303424">>}, {'zoë', <<"zoë"/utf8>>}, {nil, <<>>}],
    Tracked = [{on_hermod(P, A, T, Key, #{}), Key, Text} || {Key, Text} <- Keys],
    agree(C, T, [{Text, #{}} || {_, Text} <- Keys]),
    ?ON(P, [begin
        [[{Pid, _}] = call(B, {get_by_key, T, Either}) || Either <- [Key, Text]],
        {error, {already_tracked, Pid, T, Text}} = call(A, {track, Pid, T, Text, #{}}),
        {ok, _} = call(A, {update, Pid, T, Key, #{n => 2}}),
        ok = call(A, {untrack, Pid, T, Key})
    end || {Pid, Key, Text} <- Tracked]),
    ?ON(P, [{error, key_not_text} = call(A, Request)
            || Key <- [#{<<"first">> => <<"ann">>}, [], [#{}], "ann", {user, 1}, self(), 1.5, <<1:3>>, 1 bsl 70000],
               Request <- [{track, self(), T, Key, #{}}, {update, self(), T, Key, #{}}, {untrack, self(), T, Key}, {get_by_key, T, Key}]]),
    ?ON(P, gen_server:cast({?TRACKER, A}, {track, self(), T, #{}, #{}})),
    target:await_line(proplists:get_value(target, C), "presence.refused .*key_not_text"),
    agree(C, T, []),
    %% Before 1.8.17, Phoenix.Presence replicates an integer as it is.
    Old = on_beam(P, T, 7, #{}),
    eventually(P, fun() -> [{<<"7">>, #{}}] =:= plain(call(A, {list, T})) end),
    ?ON(P, [[{Old, _}] = call(A, {get_by_key, T, Either}) || Either <- [7, <<"7">>]]).

keys_of_a_bare_tracker(_) ->
    with_node(["--phoenix-presence", "MyApp.DeviceTracker"], fun(Node) ->
        Call = fun(Request) -> gen_server:call({'Elixir.MyApp.DeviceTracker', Node}, Request) end,
        Keys = [8, <<"8">>, {sensor, 3}, #{id => 1}],
        [{ok, _} = Call({track, self(), <<"devices">>, Key, #{}}) || Key <- Keys],
        ?assertEqual(Keys, [Key || {Key, _} <- Call({list, <<"devices">>})]),
        [[_] = Call({get_by_key, <<"devices">>, Key}) || Key <- Keys]
    end).

%% A tracker with keys=any may still be a Phoenix.Presence, and a server may track a browser under the name that the browser has sent.
odd_keys_of_browsers(_) ->
    with_node(["--channels", "0", "--channel", "room:*=rooms", "--phoenix-presence", "MyAppWeb.Presence,keys=any"], fun(Node) ->
        Track = fun(Key) -> call(Node, {track, self(), <<"room:1">>, Key, #{}}) end,
        [{error, key_not_text} = Track(Key) || Key <- [#{<<"first">> => <<"bob">>}, #{}, [], [1.5], [#{}], [nil], "ann"]],
        {ok, _} = Track(8),
        [{8, _}] = call(Node, {list, <<"room:1">>})
    end).

with_node(Args, Fun) ->
    Hermod = #{node := Node} = target:start(#{subject => false, args => Args}),
    P = target:start_peer(),
    ?ON(P, Fun(Node)),
    [target:stop(X) || X <- [Hermod, P]],
    ok.

%% A subscriber gets the list and the changes after it, without a gap.
diffs(C) ->
    [P1, P2] = peers(C),
    [A, B] = hermods(C),
    T = topic(),
    on_beam(P2, T, <<"first">>, #{}),
    agree(C, T, [{<<"first">>, #{}}]),
    ?ON(P1, begin
        {ok, [{<<"first">>, #{}}]} = call(A, {watch, T}),
        Pid = given:idle(),
        {ok, R1} = call(B, {track, Pid, T, 7, #{n => 1}}),
        #{joins := #{<<"7">> := #{metas := [#{n := 1, phx_ref := R1}]}}, leaves := None} = diff(T),
        0 = map_size(None),
        {ok, R2} = call(B, {update, Pid, T, 7, #{n => 2}}),
        #{joins := #{<<"7">> := #{metas := [#{n := 2, phx_ref := R2, phx_ref_prev := R1}]}}, leaves := #{<<"7">> := #{metas := [#{n := 1}]}}} = diff(T),
        given:ended(Pid),
        #{joins := None, leaves := #{<<"7">> := #{metas := [#{n := 2}]}}} = diff(T),
        ok = call(A, {unwatch, T}),
        {ok, _} = call(A, {track, self(), T, k, #{}}),
        ok = call(A, {untrack, self()}),
        receive M -> error(M) after 0 -> ok end
    end).

diff(T) ->
    ?EXPECT(#{'__struct__' := 'Elixir.Phoenix.Socket.Broadcast', topic := T, event := <<"presence_diff">>, payload := Payload}, Payload).

%% As with Phoenix.Presence, a subscriber of the topic receives each diff once, and only from the node whose pubsub it uses.
pubsub_subscribers(C) ->
    [A, B] = hermods(C),
    T = topic(),
    ?ON(given:peer(C), begin
        ok = coordinator:subscribe(T),
        ok = gen_server:call({?PUBSUB, A}, {subscribe, T}),
        {ok, _} = call(B, {track, self(), T, <<"k">>, #{}}),
        #{joins := #{<<"k">> := _}} = diff(T),
        ok = call(B, {untrack, self()}),
        #{leaves := #{<<"k">> := _}} = diff(T),
        receive M -> error(M) after 0 -> ok end
    end).

ten_thousand(C) ->
    [P1, P2] = peers(C),
    [A, B] = hermods(C),
    Topics = [<<"big:", (integer_to_binary(I))/binary>> || I <- lists:seq(1, 20)],
    Count = fun(N) -> lists:sum([length(call(N, {list, T})) || T <- Topics]) end,
    Here = fun() -> lists:sum([tracker_replica:tracked(shard(I)) || I <- [0, 1]]) end,
    {Far, Near} = ?ON(P1, begin
        [F, N] = [given:idle(), given:idle()],
        [begin
             ok = tracker_replica:track(shard_of(T), N, T, I, meta(#{n => I})),
             {ok, _} = call(A, {track, F, T, -I, #{n => I}})
         end || T <- Topics, I <- lists:seq(1, 250)],
        {F, N}
    end),
    [eventually(P1, fun() -> Count(N) =:= 10000 end) || N <- [A, B]],
    [eventually(P, fun() -> Here() =:= 10000 end) || P <- [P1, P2]],
    %% A node that joins later requests the whole state.
    D = start_hermod(hermods(C)),
    ?ON(P1, net_kernel:connect_node(node_of(D))),
    ?ON(P2, net_kernel:connect_node(node_of(D))),
    eventually(P1, fun() -> Count(node_of(D)) =:= 10000 end),
    target:stop(D),
    ?ON(P1, [given:ended(P) || P <- [Far, Near]]),
    [eventually(P1, fun() -> Count(N) =:= 0 end) || N <- [A, B]],
    [eventually(P, fun() -> Here() =:= 0 end) || P <- [P1, P2]].

%% The second peer is cut off. It is down for the others, and they are down for it. Changes made meanwhile are known after it reconnects.
partition(C) ->
    [P1, P2] = peers(C),
    [A, _] = hermods(C),
    T = topic(),
    Two = on_beam(P2, T, <<"two">>, #{}),
    Mine = on_hermod(P1, A, T, <<"hermod">>, #{}),
    agree(C, T, [{<<"two">>, #{}}, {<<"hermod">>, #{}}]),
    ?ON(P2, [tracker_replica:hush(shard(I), true) || I <- [0, 1]]),
    [eventually(P1, fun() -> [{<<"hermod">>, #{}}] =:= plain(call(N, {list, T})) end) || N <- hermods(C)],
    eventually(P2, fun() -> [{<<"two">>, #{}}] =:= plain(tracker_replica:list(shard_of(T), T)) end),
    ?ON(P2, begin
        ok = tracker_replica:untrack(shard_of(T), Two, T, <<"two">>),
        ok = tracker_replica:track(shard_of(T), Two, T, <<"two again">>, meta(#{}))
    end),
    ?ON(P1, begin {ok, _} = call(A, {update, Mine, T, <<"hermod">>, #{n => 2}}), {ok, _} = call(A, {track, Mine, T, <<"more">>, #{}}) end),
    ?ON(P2, [tracker_replica:hush(shard(I), false) || I <- [0, 1]]),
    agree(C, T, [{<<"two again">>, #{}}, {<<"hermod">>, #{n => 2}}, {<<"more">>, #{}}]).

%% A replica that is down for longer than permdown_period is forgotten, and is learnt again later.
forgotten(C) ->
    [P1, P2] = peers(C),
    T = topic(),
    on_beam(P2, T, <<"two">>, #{}),
    agree(C, T, [{<<"two">>, #{}}]),
    ?ON(P2, [tracker_replica:hush(shard(I), true) || I <- [0, 1]]),
    [eventually(P1, fun() -> 4 =:= length(call(N, replicas)) end) || N <- hermods(C)],
    ?ON(P2, [tracker_replica:hush(shard(I), false) || I <- [0, 1]]),
    agree(C, T, [{<<"two">>, #{}}]).

%% In both directions, a replica that stops gracefully is removed at once, not after a timeout.
goodbye(C) ->
    [P1, P2] = peers(C),
    B = other(C),
    T = topic(),
    on_beam(P2, T, <<"two">>, #{}),
    on_hermod(P1, B, T, <<"hermod">>, #{}),
    agree(C, T, [{<<"two">>, #{}}, {<<"hermod">>, #{}}]),
    ?ON(P2, [ok = tracker_replica:stop(shard(I)) || I <- [0, 1]]),
    eventually(P1, fun() -> [{<<"hermod">>, #{}}] =:= plain(call(B, {list, T})) end),
    2 = length([1 || {_, N, _} <- ?ON(P1, call(B, replicas)), N =:= given:target(C)]),
    0 = length([1 || {_, N, _} <- ?ON(P1, call(B, replicas)), N =:= node_of(P2)]),
    0 = target:shutdown(proplists:get_value(other, C)),
    eventually(P1, fun() -> [] =:= tracker_replica:list(shard_of(T), T) end),
    ?ON(P1, false = lists:keymember(B, 1, tracker_replica:replicas(shard_of(T)))).

%% The tracker's supervisor restarts it, with a new version and without presences.
tracker_killed(C) ->
    [P1, _] = peers(C),
    [A, _] = hermods(C),
    T = topic(),
    on_beam(P1, T, <<"one">>, #{}),
    Pid = on_hermod(P1, A, T, <<"hermod">>, #{}),
    agree(C, T, [{<<"one">>, #{}}, {<<"hermod">>, #{}}]),
    ?ON(P1, exit(erpc:call(A, erlang, whereis, [?TRACKER]), kill)),
    agree(C, T, [{<<"one">>, #{}}]),
    ?ON(P1, {ok, _} = call(A, {track, Pid, T, <<"hermod">>, #{n => 2}})),
    agree(C, T, [{<<"one">>, #{}}, {<<"hermod">>, #{n => 2}}]).

node_killed(C) ->
    [P1, _] = peers(C),
    [A, B] = hermods(C),
    T = topic(),
    on_hermod(P1, A, T, <<"a">>, #{}),
    on_hermod(P1, B, T, <<"b">>, #{}),
    agree(C, T, [{<<"a">>, #{}}, {<<"b">>, #{}}]),
    target:kill(proplists:get_value(other, C)),
    [eventually(P, fun() -> [{<<"a">>, #{}}] =:= plain(tracker_replica:list(shard_of(T), T)) end) || P <- peers(C)],
    eventually(P1, fun() -> [{<<"a">>, #{}}] =:= plain(call(A, {list, T})) end).

moved_after_a_crash(C) ->
    [A, B] = hermods(C),
    {P, T} = {given:peer(C), topic()},
    Pid = on_hermod(P, B, T, <<"ann">>, #{n => 1}),
    agree(C, T, [{<<"ann">>, #{n => 1}}]),
    [{_, #{phx_ref := Before}}] = ?ON(P, call(A, {list, T})),
    target:kill(proplists:get_value(other, C)),
    eventually(P, fun() -> not lists:member(B, erpc:call(A, erlang, nodes, [])) end),
    {ok, Ref} = ?ON(P, call(A, {track, Pid, T, <<"ann">>, #{n => 2}})),
    Moved = [{<<"ann">>, #{n => 2, phx_ref => Ref, phx_ref_prev => Before}}],
    ?assertEqual(Moved, ?ON(P, call(A, {list, T}))),
    [eventually(Peer, fun() -> Moved =:= tracker_replica:list(shard_of(T), T) end) || Peer <- peers(C)],
    eventually(P, fun() -> not lists:member({erlang:phash2(T, 2), B, up}, call(A, replicas)) end),
    ?assertEqual(Moved, ?ON(P, call(A, {list, T}))).

%% Only the link between the two Hermod nodes is down. The presence of a process on the first node does not move.
moved_during_a_split(_) ->
    with_unlinked_nodes(fun(One, Two, T) ->
        Track = fun(Node, Pid) -> call(Node, {track, Pid, T, <<"ann">>, #{}}) end,
        Counts = fun() -> [length(call(Node, {list, T})) || Node <- [One, Two]] end,
        Local = erpc:call(One, erlang, whereis, [presence]),
        link_nodes(One, Two),
        [{ok, _} = Track(One, Pid) || Pid <- [self(), Local]],
        target:wait(fun() -> Counts() =:= [2, 2] end),
        true = erpc:call(Two, erlang, disconnect_node, [One]),
        {error, {already_tracked, _, _, _}} = Track(Two, Local),
        {ok, _} = Track(Two, self()),
        [{ok, _} = call(Node, {update, self(), T, <<"ann">>, #{on => Node}}) || Node <- [One, Two]],
        ok = call(One, {untrack, Local}),
        link_nodes(One, Two),
        target:wait(fun() -> lists:all(fun(Node) -> plain(call(Node, {list, T})) =:= [{<<"ann">>, #{on => Two}}] end, [One, Two]) end),
        #{tracked := 0} = sys:get_state({?TRACKER, One}),
        ok = call(Two, {untrack, self(), T, <<"ann">>}),
        target:wait(fun() -> Counts() =:= [0, 0] end)
    end).

%% Neither node knows of the other's presence when it accepts the same one.
tracked_twice(_) ->
    with_unlinked_nodes(fun(One, Two, T) ->
        Counts = fun() -> [length(call(Node, {list, T})) || Node <- [One, Two]] end,
        [{ok, _} = call(Node, {track, self(), T, <<"ann">>, #{}}) || Node <- [One, Two]],
        link_nodes(One, Two),
        target:wait(fun() -> Counts() =:= [2, 2] end),
        [{ok, _} = call(Node, {update, self(), T, <<"ann">>, #{step => Step}}) || Node <- [One, Two], Step <- [1, 2]],
        [ok = call(Node, {untrack, self(), T, <<"ann">>}) || Node <- [One, Two]],
        target:wait(fun() -> Counts() =:= [0, 0] end)
    end).

link_nodes(One, Two) -> pong = erpc:call(Two, net_adm, ping, [One]).

%% The peer is hidden, so it introduces the nodes to nobody.
with_unlinked_nodes(Fun) ->
    [#{node := One}, #{node := Two}] = Hermods = [start_hermod([]), start_hermod([])],
    {P, T} = {target:start_peer(#{hidden => true}), topic()},
    ?ON(P, Fun(One, Two, T)),
    [target:stop(X) || X <- [P | Hermods]],
    ok.

%% A replica returns with the same name and a new version, before the old one has timed out.
peer_restarted(C) ->
    [P1, P2] = peers(C),
    T = topic(),
    on_beam(P2, T, <<"before">>, #{}),
    agree(C, T, [{<<"before">>, #{}}]),
    ?ON(P2, begin
        [begin
             Ref = monitor(process, shard(I)),
             exit(whereis(shard(I)), kill),
             receive {'DOWN', Ref, _, _, _} -> ok end
         end || I <- [0, 1]],
        Us = self(),
        spawn(fun() -> [tracker_replica:start(?PUBSUB, shard(I), ?OPTS) || I <- [0, 1]], Us ! started, receive stop -> ok end end),
        ?EXPECT(started)
    end),
    on_beam(P2, T, <<"after">>, #{}),
    agree(C, T, [{<<"after">>, #{}}]),
    on_beam(P1, T, <<"one">>, #{}),
    agree(C, T, [{<<"after">>, #{}}, {<<"one">>, #{}}]).

%% The pubsub under the tracker exits. The tracker subscribes again.
pubsub_restarted(C) ->
    [P1, _] = peers(C),
    [A, _] = hermods(C),
    T = topic(),
    ?ON(P1, exit(erpc:call(A, erlang, whereis, [?PUBSUB]), kill)),
    on_beam(P1, T, <<"one">>, #{}),
    agree(C, T, [{<<"one">>, #{}}]).

%% Messages that no tracker would send are logged and ignored. The peers' original replicas are still running.
strange_messages(C) ->
    [P1, _] = peers(C),
    [A, _] = hermods(C),
    T = topic(),
    ?ON(P1, begin
        Before = [whereis(shard(I)) || I <- [0, 1]],
        Topic = <<"phx_presence:", (atom_to_binary(shard(0)))/binary>>,
        Ref = {node(), 1},
        State = #{'__struct__' => 'Elixir.Phoenix.Tracker.State', mode => delta, context => #{}, clouds => #{}, values => #{}},
        Values = fun(V) -> {pub, heartbeat, Ref, State#{values => V}, {Ref, #{}}} end,
        [{list_to_atom(atom_to_list(?PUBSUB) ++ ".Adapter"), A} ! {forward_to_local, Topic, M, 'Elixir.Phoenix.PubSub'} || M <- [
            junk, {pub}, {pub, heartbeat}, {pub, heartbeat, Ref, empty, Ref}, {pub, heartbeat, Ref, #{}, {Ref, #{}}}, {pub, heartbeat, {1, 2}, empty, {Ref, #{}}},
            {pub, heartbeat, Ref, empty, {Ref, #{Ref => 1 bsl 80}}}, Values(#{{Ref, 0} => {self(), T, k, #{}}}), Values(#{{Ref, 1} => {me, T, k, #{}}}),
            Values(#{{Ref, 1} => {self(), T, k, []}}), {pub, transfer_req, r, {'nobody@nowhere', 1}, {Ref, #{}}}, {pub, transfer_ack, r, Ref, {State, #{}}},
            {pub, graceful_permdown, {'nobody@nowhere', 1}}, {pub, transfer_ack, r, {'nobody@nowhere', 1}, State#{values => #{{{'nobody@nowhere', 1}, 1} => {self(), T, k, #{}}}}}]],
        {?TRACKER, A} ! {<<"phx_presence:">>, x},
        {?TRACKER, A} ! [a | b],
        false = lists:member('nobody@nowhere', nodes()),
        [] = call(A, {list, T}),
        ?assertEqual(Before, [whereis(shard(I)) || I <- [0, 1]])
    end),
    {true, _} = {true, target:await_line(proplists:get_value(target, C), "presence.malformed")},
    on_beam(P1, T, <<"fine">>, #{}),
    agree(C, T, [{<<"fine">>, #{}}]).

%% An application may track a topic that is not a binary. The node's other presences are still learnt.
strange_topic(C) ->
    [P1, _] = peers(C),
    T = topic(),
    ?ON(P1, begin
        Pid = given:idle(),
        ok = tracker_replica:track(shard_of(T), Pid, {a, topic}, k, meta(#{})),
        ok = tracker_replica:track(shard_of(T), Pid, T, <<"k">>, meta(#{}))
    end),
    agree(C, T, [{<<"k">>, #{}}]).

%% ---- the command line

hermod(Args) -> target:run(target:hermod(), Args, #{env => [{"HERMOD_COOKIE", target:cookie()}]}).

%% The configuration lacks the application's pool_size. Most topics then look empty, so the node must log why.
fewer_shards(C) ->
    T = target:start(#{subject => false, connect => [node_of(proplists:get_value(target, C))],
                       args => ["--phoenix-presence", "MyAppWeb.Presence," ?PERIODS]}),
    target:await_line(T, "warn +presence.shards .*MyAppWeb.Presence has at least 2 shards elsewhere and 1 here"),
    target:stop(T).

%% The other node announced its shards long ago, and would not announce them again for hours.
fewer_shards_later(_) ->
    More = target:start(#{subject => false, args => ["--phoenix-presence", "Pool.Presence,pubsub=Pool.PubSub,shards=2,broadcast_period=20,"
                                                     "max_silent_periods=10000,down_period=900000"]}),
    T = target:start(#{subject => false, connect => [node_of(More)], args => ["--phoenix-presence", "Pool.Presence,pubsub=Pool.PubSub,broadcast_period=20"]}),
    target:await_line(T, "warn +presence.shards .*Pool.Presence has at least 2 shards elsewhere and 1 here"),
    [target:stop(N) || N <- [T, More]].

shell(C) ->
    T = topic(),
    [A, _] = hermods(C),
    [P1, _] = peers(C),
    Text = binary_to_list(T),
    on_beam(P1, T, <<"ann">>, #{n => 1}),
    agree(C, T, [{<<"ann">>, #{n => 1}}]),
    {0, Out, <<>>} = hermod(["presence", atom_to_list(A), Text]),
    {match, _} = re:run(Out, "^\"ann\" %\\{.*n: 1.*\\}\n$"),
    {_, Ref} = spawn_monitor(fun() -> exit({ended, hermod(["presence", "--watch", "--json", "--count", "3", atom_to_list(A), Text])}) end),
    eventually(P1, fun() -> 1 =:= maps:get(watchers, sys:get_state({?TRACKER, A})) end),
    Pid = on_hermod(P1, A, T, <<"bob">>, #{}),
    ?ON(P1, given:ended(Pid)),
    Lines = receive {'DOWN', Ref, process, _, {ended, {0, Watched, <<>>}}} -> string:lexemes(Watched, "\n") after 30000 -> error(no_end) end,
    [{match, _} = re:run(Line, Says) || {Line, Says} <- lists:zip(Lines, ["\"event\":\"join\".*\"key\":\"ann\"", "\"event\":\"join\".*\"key\":\"bob\"",
                                                                        "\"event\":\"leave\".*\"key\":\"bob\""])],
    {5, <<>>, _} = hermod(["presence", "--tracker", "Another", atom_to_list(A), Text]),
    {5, <<>>, _} = hermod(["presence", atom_to_list(node_of(P1)), Text]).

refused_at_start(_C) ->
    [begin
         {Status, _, Out} = target:run(target:hermod(), ["start", "--sname", target:unique("no"), "--cookie", "c" | Args]),
         ?assertEqual(2, Status),
         ?assertMatch({match, _}, re:run(Out, Says))
     end || {Args, Says} <- [{["--phoenix-presence", ",shards=2"], "does not name a tracker"},
                             {["--phoenix-presence", "A.Presence,shards=0"], "shards=0"},
                             {["--phoenix-presence", "A.Presence,colour=red"], "colour=red"},
                             {["--phoenix-presence", "A.Presence,down_period=2000"], "down_period must be"},
                             {["--phoenix-presence", "A.Presence", "--without", "phoenix"], "needs the service phoenix"}]].
