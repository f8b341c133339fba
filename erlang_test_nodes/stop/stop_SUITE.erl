%% A planned stop of the daemon, as its peers see it. test/unit/launch/drain_test.c has the order of
%% the steps, and delivery_oracle_SUITE has slow links.
-module(stop_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

all() ->
    case target:kind() of
        hermod ->
            [unread_casts_are_handled, a_cast_that_has_begun_is_handled,
             a_burst_from_terminate_arrives,
             a_restarted_service_outlives_the_application, a_paused_peer_gets_its_output,
             a_frozen_peer_is_logged, a_blocking_server_is_named, a_second_signal_ends_a_hang];
        beam ->
            []
    end.

init_per_suite(Config) -> [{peer1, target:start_peer()} | Config].
end_per_suite(Config) -> given:no_nodes(Config).

start() ->
    Library = target:fixture("store.so"),
    target:start(hermod, #{hidden => true, args => ["--load", Library]}).

%% Starts a process that runs Prepare, and keeps the numbers that it gets until the node is down.
listen(Peer, #{node := Node}, Prepare) ->
    ?ON(Peer, begin
        Parent = self(),
        Pid = spawn(fun() ->
            Prepare(),
            monitor_node(Node, true),
            Parent ! prepared,
            keep([])
        end),
        ?EXPECT(prepared, Pid)
    end).

keep(Numbers) ->
    receive
        {nodedown, _} -> ?EXPECT({report, To}, To ! {numbers, lists:reverse(Numbers)});
        {stored, Number} -> keep([Number | Numbers]);
        {offline, Number, _} -> keep([Number | Numbers])
    end.

heard(Peer, Listener) ->
    ?ON(Peer, begin
        Listener ! {report, self()},
        ?EXPECT({numbers, Numbers}, Numbers)
    end).

await_last_words(Peer, #{node := Node} = Daemon, Count) ->
    listen(Peer, Daemon, fun() ->
        gen_server:cast({store, Node}, {last_words, Count}),
        ok = gen_server:call({pubsub, Node}, {subscribe, status})
    end).

assert_nothing_left(Daemon) ->
    ?assertEqual(0, target:await_exit(Daemon)),
    ?assertEqual(nomatch, re:run(target:lines(Daemon), "unfinished")).

sent_packets(Node) ->
    {Node, Port} = lists:keyfind(Node, 1, erlang:system_info(dist_ctrl)),
    {ok, [{send_cnt, Count}]} = inet:getstat(Port, [send_cnt]),
    Count.

unread_casts_are_handled(Config) ->
    Peer = given:peer(Config),
    #{node := Node} = Daemon = start(),
    Rows = lists:seq(1, 200),
    ?ON(Peer, gen_server:cast({store, Node}, hold)),
    target:await_line(Daemon, "store.hold"),
    Listener = listen(Peer, Daemon, fun() ->
        Before = sent_packets(Node),
        [gen_server:cast({store, Node}, {row, self(), Row}) || Row <- Rows],
        target:wait(fun() -> sent_packets(Node) >= Before + length(Rows) end)
    end),
    target:term(Daemon),
    ?assertEqual(Rows, heard(Peer, Listener)),
    assert_nothing_left(Daemon).

%% Most of the cast is still in the sender's buffers at the signal.
a_cast_that_has_begun_is_handled(Config) ->
    Peer = given:peer(Config),
    #{node := Node} = Daemon = start(),
    Row = <<0:800000/unit:8>>,
    ?ON(Peer, gen_server:cast({store, Node}, hold)),
    target:await_line(Daemon, "store.hold"),
    Listener = listen(Peer, Daemon, fun() ->
        {Before, Self} = {sent_packets(Node), self()},
        spawn(fun() -> gen_server:cast({store, Node}, {row, Self, Row}) end),
        target:wait(fun() -> sent_packets(Node) > Before + 1 end)
    end),
    target:term(Daemon),
    ?assert([Row] =:= heard(Peer, Listener)),
    ?assertEqual(0, target:await_exit(Daemon)).

%% 20 MB make the peer busy, so most of them wait in the queue of pubsub.
a_burst_from_terminate_arrives(Config) ->
    {Peer, Daemon} = {given:peer(Config), start()},
    Listener = await_last_words(Peer, Daemon, 200),
    target:term(Daemon),
    ?assertEqual(lists:seq(1, 200), heard(Peer, Listener)),
    assert_nothing_left(Daemon).

a_restarted_service_outlives_the_application(Config) ->
    Peer = given:peer(Config),
    #{node := Node} = Daemon = start(),
    ?ON(Peer, exit(erpc:call(Node, erlang, whereis, [pubsub]), kill)),
    target:await_line(Daemon, "supervisor.restart"),
    Listener = await_last_words(Peer, Daemon, 1),
    target:term(Daemon),
    ?assertEqual([1], heard(Peer, Listener)),
    ?assertEqual(0, target:await_exit(Daemon)).

a_paused_peer_gets_its_output(Config) ->
    {Peer, Daemon} = {given:peer(Config), start()},
    Listener = await_last_words(Peer, Daemon, 70),
    target:sigstop(Peer),
    target:term(Daemon),
    timer:sleep(900), % longer than the 500 ms that each peer gets
    target:sigcont(Peer),
    ?assertEqual(lists:seq(1, 70), heard(Peer, Listener)),
    assert_nothing_left(Daemon).

a_frozen_peer_is_logged(_) ->
    {Peer, Daemon} = {target:start_peer(), start()},
    await_last_words(Peer, Daemon, 400),
    target:sigstop(Peer),
    Status = target:shutdown(Daemon),
    target:kill(Peer),
    ?assertEqual(0, Status),
    target:await_line(Daemon, "pubsub.unsent"),
    target:await_line(Daemon, "peer.unsent").

%% The node reads its clock after the first, second and fourth message of a run.
a_blocking_server_is_named(Config) ->
    #{node := Node} = Daemon = start(),
    Casts = [{last_words, 0}, {last_words, 0}, {block, 1100}],
    ?ON(given:peer(Config), [gen_server:cast({store, Node}, Cast) || Cast <- Casts]),
    target:await_line(Daemon, "warn +server.blocked .*store .* has blocked"),
    ?assertEqual(0, target:shutdown(Daemon)),
    ?assertEqual(nomatch, re:run(target:lines(Daemon), "server.slow")).

a_second_signal_ends_a_hang(Config) ->
    #{node := Node} = Daemon = start(),
    ?ON(given:peer(Config), gen_server:cast({store, Node}, {block, 60000})),
    target:await_line(Daemon, "store.block"),
    target:wait(fun() ->
        target:term(Daemon),
        timer:sleep(300), % signals within 200 ms count as one
        re:run(target:lines(Daemon), "server.blocked .*store .* still blocks") =/= nomatch
    end),
    ?assertEqual(128 + 15, target:await_exit(Daemon)).
