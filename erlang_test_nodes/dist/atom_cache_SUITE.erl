%% Terms arrive intact over connections with the atom cache. A mistake there would deliver wrong atoms without an error.
%% $TEST_SEED fixes the terms, but not how they interleave. $TEST_ROUNDS is the number of connections in generated_terms.
%% atom_cache_offer_SUITE tests which peers get the cache.
-module(atom_cache_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).
-import(atom_terms, [atoms/2, closure/1, filler/1, longest_atom/1, message/1, struct/1]).

-define(MAX_MESSAGE, (16 bsl 20)).
-define(FRAGMENT, 65536).
-define(SUBSCRIBERS, 6).

all() ->
    case target:kind() of
        hermod -> [generated_terms, waiting_bulk_data, fragment_boundaries, shared_broadcasts,
                   dropped_messages, limits_are_unchanged, forwarded_message_counts_once, option_turns_it_off,
                   names_survive_full_tables, small_messages_are_as_small_as_a_beams];
        beam -> []
    end.

%% The target is hidden, so that global takes no part in the reconnects.
init_per_suite(C) -> given:nodes(C, limited_to(?MAX_MESSAGE, ["--pg-scope", ?MODULE_STRING])).
end_per_suite(C) -> given:no_nodes(C).

limited_to(Bytes, Args) -> #{hidden => true, args => ["--max-message", integer_to_list(Bytes) | Args]}.

%% ---- many processes at once

%% The peers share the node's table of atoms. Each reconnects while the other is at work.
generated_terms(C) ->
    Node = given:target(C),
    Seed = list_to_integer(os:getenv("TEST_SEED", "1")),
    Rounds = list_to_integer(os:getenv("TEST_ROUNDS", "2")),
    io:format("TEST_SEED=~b~n", [Seed]),
    Play = fun(Number) ->
        [?ON(given:peer(Number, C), play_round(Node, {Seed, Number, Round})) || Round <- lists:seq(1, Rounds)]
    end,
    given:parallel([fun() -> Play(Number) end || Number <- [1, 2]]).

play_round(Node, Seed) ->
    disconnect_in_mid_message(Node),
    Jobs = [fun echoes/1, fun echoes/1, fun echoes/1, fun echoes/1, fun publications/1,
            fun remote_calls/1, fun exit_reasons/1, fun oversized/1],
    with_cache(Node, fun() ->
        given:parallel([fun() -> rand:seed(exsss, erlang:phash2({Seed, Number})), Job(Node), ok end
                        || {Number, Job} <- lists:enumerate(Jobs)])
    end),
    ?assert(peer_metric(Node, hermod_peer_received_fragments_total) > 0),
    ?assert(peer_metric(Node, hermod_peer_sent_fragments_total) > 0).

%% Leaves the node with a used cache, and usually with an unfinished message.
disconnect_in_mid_message(Node) ->
    echo(Node, struct(probe)),
    ok = erlang:send({nobody, Node}, {struct(unfinished), filler(4 bsl 20)}, [noconnect]),
    true = erlang:disconnect_node(Node),
    target:wait(fun() -> net_adm:ping(Node) =:= pong end).

%% Each job has a server of its own, because only messages of different senders overtake each other.
echoes(Node) ->
    Server = given:child(Node),
    Requests = [{Term, gen_server:send_request(Server, {echo, Term})}
                || Number <- lists:seq(1, 50), Term <- [{message(Number), Server}]],
    [assert_same({reply, Term}, gen_server:receive_response(Request, ?PATIENCE)) || {Term, Request} <- Requests].

publications(Node) -> publish(Node, [message(Number) || Number <- lists:seq(16, 35)]).

remote_calls(Node) ->
    [assert_same([Term], erpc:call(Node, erlang, tl, [[first, Term]], ?PATIENCE))
     || Number <- lists:seq(11, 30), Term <- [message(Number)]].

exit_reasons(Node) ->
    [begin
        Reason = {shutdown, message(Number)},
        Server = given:child(Node),
        Monitor = monitor(process, Server),
        exit(Server, Reason),
        assert_same(Reason, ?EXPECT({'DOWN', Monitor, _, _, Got}, Got))
     end || Number <- lists:seq(21, 30)].

%% This message fits into one frame. In fragments, it would use up the limit of the other jobs' messages.
oversized(Node) ->
    Number = rand:uniform(1000000),
    assert_dropped(Node, Number, lists:duplicate(20000, longest_atom(Number))).

%% ---- sending

%% Messages wait behind a large one, while another sender overtakes them with more atoms than the cache holds.
waiting_bulk_data(C) ->
    Node = given:target(C),
    Frozen = given:peer(2, C),
    Waiting = [filler(12 bsl 20), struct(small), lists:duplicate(1000, struct(large)), struct(last)],
    Overtaking = [atoms(Number, 200) || Number <- lists:seq(1, 30)],
    [Other, Single | Members] = ?ON(Frozen, begin
        assert_cached(Node),
        {ok, _} = pg:start(?MODULE),
        Pids = [collector() || _ <- lists:seq(1, ?SUBSCRIBERS)],
        ok = pg:join(?MODULE, group, Pids),
        [collector(), collector() | Pids]
    end),
    ?ON(Frozen, await_members(Node, ?SUBSCRIBERS)),
    target:sigstop(Frozen),
    try
        ?ON(given:peer(C), begin
            Sender = given:child(Node),
            [ok = given:call(Sender, {send, Single, Term}) || Term <- Waiting],
            [given:call(Sender, {pg, ?MODULE, {send, group, Term}}) || Term <- tl(Waiting)],
            [ok = given:call(Node, {send, Other, Term}) || Term <- Overtaking]
        end)
    after
        target:sigcont(Frozen)
    end,
    ?ON(Frozen, begin
        assert_collected(Other, Overtaking),
        assert_collected(Single, Waiting),
        [assert_collected(Member, tl(Waiting)) || Member <- Members],
        assert_cached(Node)
    end).

await_members(Node, Count) ->
    target:wait(fun() -> length(given:call(Node, {pg, ?MODULE, {members, group}})) =:= Count end).

%% A broadcast is packed once for peers that know different atoms. Their subscribers alternate.
shared_broadcasts(C) ->
    Node = given:target(C),
    Peers = [given:peer(1, C), given:peer(2, C)],
    Terms = [atoms(Number, 200) || Number <- lists:seq(1, 30)],
    Subscribers = [{Peer, ?ON(Peer, subscriber(Node, <<"shared">>))} || _ <- [1, 2, 3], Peer <- Peers],
    ?ON(given:peer(C), with_cache(Node, fun() ->
        [begin
            echo(Node, lists:sublist(Term, 50, 100)),
            given:call({pubsub, Node}, {publish, <<"shared">>, Term})
         end || Term <- Terms]
    end)),
    [?ON(Peer, assert_collected(Pid, Terms)) || {Peer, Pid} <- Subscribers].

%% ---- node names

%% A short, a very long and a dynamic name share the node's table, and each has its own text in the peer's slot.
names_survive_full_tables(_) ->
    #{node := Node} = Target = target:start(#{hidden => true, name => name_of_length(180)}),
    Peers = given:parallel([fun() -> target:start_peer(Options) end || Options <- [#{}, #{name => name_of_length(180)}, #{dynamic => true}]]),
    Play = fun() ->
        target:wait(fun() -> net_kernel:connect_node(Node) end),
        given:parallel([fun() -> Job(Node), ok end || Job <- [fun full_headers/1, fun stored_broadcasts/1, fun exit_reasons/1]]),
        true = erlang:disconnect_node(Node)
    end,
    given:parallel([fun() -> [target:on(Peer, Play) || _ <- [1, 2]] end || Peer <- Peers]),
    lists:foreach(fun target:stop/1, [Target | Peers]).

full_headers(Node) -> [echo(Node, [node(), self(), Node | atoms(Count, Count)]) || Count <- lists:seq(245, 260)].

%% The small publications wait behind the large one.
stored_broadcasts(Node) -> publish(Node, [filler(1 bsl 20) | [Term || N <- lists:seq(1, 20), Term <- [N, atoms(N, 20), filler(N * 50)]]]).

small_messages_are_as_small_as_a_beams(_) ->
    [Peer | Senders] = Nodes =
        given:parallel([fun() -> target:start(Kind, #{hidden => true, name => name_of_length(50)}) end || Kind <- [beam, hermod, beam]]),
    [begin
        Sizes = [?ON(Peer, Measure(Node)) || #{node := Node} <- Senders],
        ?assertMatch([Hermod, Beam] when Hermod =< 1.15 * Beam, Sizes)
     end || Measure <- [fun publication_bytes/1, fun down_bytes/1]],
    lists:foreach(fun target:stop/1, Nodes).

%% A BEAM has no pubsub, so a plain process sends there.
publication_bytes(Node) ->
    Event = {reading, 4711, 21.5},
    Self = self(),
    Publish = case catch given:call({pubsub, Node}, {subscribe, readings}) of
        ok -> fun() -> thousand_times(fun() -> gen_server:cast({pubsub, Node}, {publish, readings, Event}) end) end;
        {'EXIT', {noproc, _}} -> fun() -> spawn(Node, fun() -> thousand_times(fun() -> Self ! Event end) end) end
    end,
    received_bytes(fun() -> Publish(), thousand_times(fun() -> ?EXPECT(Event) end) end).

down_bytes(Node) ->
    Server = given:child(Node),
    thousand_times(fun() -> monitor(process, Server) end),
    received_bytes(fun() -> exit(Server, shutdown), thousand_times(fun() -> ?EXPECT({'DOWN', _, _, Server, shutdown}) end) end).

thousand_times(Work) -> [Work() || _ <- lists:seq(1, 1000)].

%% Only one connection is busy. Counting all ports also works with TLS.
received_bytes(Work) ->
    {{input, Before}, _} = statistics(io),
    Work(),
    {{input, After}, _} = statistics(io),
    After - Before.

name_of_length(Length) -> lists:flatten(string:pad(target:unique("long"), Length, trailing, $_)).

%% ---- receiving

%% The first fragment ends at each byte of the sample.
fragment_boundaries(C) ->
    Node = given:target(C),
    ?ON(given:peer(C), with_cache(Node, fun() ->
        Sample = {atom_terms:leaves(), closure({a, closure([b, self()]), c})},
        Envelope = 200,
        Sizes = lists:seq(?FRAGMENT - Envelope - erlang:external_size(Sample), ?FRAGMENT),
        [echo(Node, {filler(Size), Sample}) || Size <- Sizes]
    end)).

%% Only the binary is too large on the wire. The others become so with their atoms.
dropped_messages(C) ->
    #{node := Node} = Target = target:start(limited_to(200000, [])),
    ?ON(given:peer(C), with_cache(Node, fun() ->
        assert_dropped(Node, 1, filler(300000)),
        assert_dropped(Node, 2, lists:duplicate(20000, longest_atom(2))),
        assert_dropped(Node, 3, lists:duplicate(50000, longest_atom(3))),
        assert_dropped(Node, 4, {filler(100000), lists:duplicate(20000, longest_atom(4))}),
        assert_dropped(Node, 5, closure(lists:duplicate(50000, in_a_fun))),
        assert_dropped(Node, 6, [longest_atom(Number) || Number <- lists:seq(1000, 1300)]),
        assert_dropped(Node, 7, lists:foldl(fun(_, Term) -> closure(Term) end, deep, lists:seq(1, 2000)))
    end)),
    target:stop(Target).

%% The largest message that passes without the cache also passes with it.
limits_are_unchanged(C) ->
    Contents = [none, lists:duplicate(40, struct(limit)), [longest_atom(Number) || Number <- lists:seq(1, 50)]],
    [begin
        [#{node := Cached}, #{node := Plain}] = Targets =
            [target:start(limited_to(Limit, ["--atom-cache", Value])) || Value <- ["true", "false"]],
        %% A BEAM does not fragment the message that opens a connection, so --max-message does not apply to it.
        First = {echo, lists:duplicate(1000, struct(limit))},
        ?ON(given:peer(C), assert_same(given:call(Plain, First), given:call(Cached, First))),
        ?ON(given:peer(C), with_cache(Cached, fun() ->
            [?assertMatch({_, With, Without} when With >= Without, {Limit, largest_filler(Cached, Term), largest_filler(Plain, Term)})
             || Term <- Contents]
        end)),
        lists:foreach(fun target:stop/1, Targets)
     end || Limit <- [?FRAGMENT, 200000]].

largest_filler(Node, Term) -> largest_filler(Node, Term, 0, 1 bsl 18).

largest_filler(_, _, Passes, Fails) when Passes + 1 =:= Fails ->
    Passes;
largest_filler(Node, Term, Passes, Fails) ->
    Size = (Passes + Fails) div 2,
    case given:call(Node, {echo, {Term, filler(Size)}}) of
        {error, system_limit} -> largest_filler(Node, Term, Passes, Size);
        {Term, _} -> largest_filler(Node, Term, Size, Fails)
    end.

%% A packed copy for each receiver would exceed --output-max.
forwarded_message_counts_once(C) ->
    Forwarder = target:fixture("forwarder.so"),
    Args = ["--load", Forwarder, "--output-high", "1M", "--output-low", "512K", "--output-max", "2M"],
    #{node := Node} = Target = target:start(#{hidden => true, args => Args}),
    ?ON(given:peer(C), with_cache(Node, fun() ->
        [begin
            Term = lists:duplicate(Structs, {struct(forwarded), filler(1000)}),
            Pids = [collector() || _ <- lists:seq(1, 12000 div Structs)],
            ok = given:call({forwarder, Node}, {Pids, Term}),
            [assert_collected(Pid, [Term]) || Pid <- Pids]
         end || Structs <- [200, 40]]
    end)),
    target:stop(Target).

option_turns_it_off(C) ->
    #{node := Node} = Target = target:start(#{hidden => true, args => ["--atom-cache", "false"]}),
    ?assertMatch([In, Out] when In >= 1 andalso Out >= 1, ?ON(given:peer(C), wire_ratios(Node))),
    target:stop(Target).

%% ---- on a peer

%% A lost connection would hide a fault, because the next one has an empty cache.
with_cache(Node, Work) ->
    assert_cached(Node),
    Connection = lists:keyfind(Node, 1, erlang:system_info(dist_ctrl)),
    Work(),
    assert_cached(Node),
    ?assertEqual(Connection, lists:keyfind(Node, 1, erlang:system_info(dist_ctrl))).

assert_cached(Node) -> ?assertMatch([In, Out] when In < 0.6 andalso Out < 0.6, wire_ratios(Node)).

%% Returns the bytes of some echoes in each direction, as a fraction of their plain size.
wire_ratios(Node) ->
    Term = lists:duplicate(40, struct(probe)),
    Count = 10,
    Read = fun() -> [peer_metric(Node, Name) || Name <- [hermod_peer_received_bytes_total, hermod_peer_sent_bytes_total]] end,
    Before = Read(),
    [echo(Node, Term) || _ <- lists:seq(1, Count)],
    Plain = Count * byte_size(term_to_binary(Term, [{minor_version, 2}])),
    lists:zipwith(fun(Old, New) -> (New - Old) / Plain end, Before, Read()).

peer_metric(Node, Name) ->
    #{Name := Samples} = erpc:call(Node, hermod, metrics, [], ?PATIENCE),
    [Value] = [V || #{peer := Peer, value := V} <- Samples, Peer =:= atom_to_binary(node())],
    Value.

echo(Server, Term) -> assert_same(Term, given:call(Server, {echo, Term})).

%% The next message refers to atoms that only the dropped one has defined.
assert_dropped(Node, Number, Large) ->
    Atoms = [longest_atom(Number) | atoms(lists:concat([dropped, Number]), 50)],
    assert_same({error, system_limit}, given:call(Node, {echo, {Atoms, Large}})),
    echo(Node, Atoms).

publish(Node, Terms) ->
    Topic = list_to_binary(target:unique("topic")),
    Pids = [subscriber(Node, Topic) || _ <- lists:seq(1, ?SUBSCRIBERS)],
    [gen_server:cast({pubsub, Node}, {publish, Topic, Term}) || Term <- Terms],
    [assert_collected(Pid, Terms) || Pid <- Pids].

subscriber(Node, Topic) ->
    Pid = collector(),
    ok = given:call({pubsub, Node}, {subscribe, Topic, Pid}),
    Pid.

collector() ->
    spawn(fun() ->
        receive {?MODULE, Terms} -> [assert_same(Term, ?EXPECT(Got, Got)) || Term <- Terms] end
    end).

assert_collected(Collector, Terms) ->
    Monitor = monitor(process, Collector),
    Collector ! {?MODULE, Terms},
    receive {'DOWN', Monitor, _, _, Reason} -> ?assertEqual(normal, Reason) end.

%% The whole terms would fill the log.
assert_same(Term, Term) -> ok;
assert_same(Sent, Got) -> error({differs, lists:flatten(io_lib:format("sent ~W, got ~W", [Sent, 12, Got, 12]))}).
