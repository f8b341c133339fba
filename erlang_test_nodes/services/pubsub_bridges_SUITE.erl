%% Hermod as a member of other publish/subscribe systems: Hermes, a custom design, and Phoenix.PubSub.
%% Two Hermod nodes and two BEAM peers are all connected to each other.
-module(pubsub_bridges_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(MINE, "name=my.coordinator,scope=my.scope,group=[mine],message={'$message', about, '$topic'}").
-define(PUBSUB, 'Elixir.My.PubSub').

all() -> [{group, hermes}, {group, own_design}, {group, phoenix}, one_worker_for_each_publisher, refused_at_start, hidden, hidden_with_a_part].
groups() ->
    [{hermes, [], [in_the_group, beam_to_all, hermod_to_all, another_hermod_to_all, order, coordinator_ends, nothing_else, strange_terms, shell_pub, shell_sub]},
     {own_design, [], [own_in, own_out]},
     {phoenix, [], [members_and_names, broadcast_in, broadcast_out, larger_pool_elsewhere, direct, from_a_process, local_only, channels,
                    workers_never_crash, worker_restarted, scope_restarted, shell_phoenix_pub, shell_phoenix_sub,
                    stalled_reader, stalled_reader_of_both, slow_reader]}].

init_per_suite(C) ->
    case target:kind() of
        hermod ->
            Args = ["--bus", "hermes", "--bus", ?MINE, "--phoenix-pubsub", "My.PubSub"],
            A = target:start(#{args => Args}),
            B = target:start(#{args => Args, connect => [maps:get(node, A)]}),
            P1 = target:start_peer(),
            P2 = target:start_peer(),
            Nodes = [maps:get(node, X) || X <- [A, B, P1, P2]],
            [target:on(P, fun() ->
                [true = net_kernel:connect_node(N) || N <- Nodes],
                target:wait(fun() -> length(nodes()) =:= 3 end)
            end) || P <- [P1, P2]],
            [{target, A}, {other, B}, {peer1, P1}, {peer2, P2} | C];
        beam ->
            {skip, "on a BEAM these are somebody's applications"}
    end.
end_per_suite(C) -> given:no_nodes(C).

%% Each BEAM peer runs a coordinator, and both know all four members.
init_per_group(hermes, C) ->
    [target:on(given:peer(I, C), fun() -> register(the_coordinator, keep(fun coordinator:hermes/0)) end) || I <- [1, 2]],
    [target:on(given:peer(I, C), fun() -> target:wait(fun() -> 4 =:= length(pg:get_members({hermes, 'Elixir.Hermes.PubSub'})) end) end) || I <- [1, 2]],
    C;
init_per_group(phoenix, C) ->
    [target:on(given:peer(I, C), fun() -> register(the_coordinator, keep(fun() -> hd(coordinator:phoenix(?PUBSUB, 1)) end)) end) || I <- [1, 2]],
    [target:on(given:peer(I, C), fun() -> members(1, 4) end) || I <- [1, 2]],
    C;
init_per_group(_, C) -> C.

end_per_group(own_design, _) -> ok;
end_per_group(_, C) ->
    [target:on(given:peer(I, C), fun() ->
        coordinator:stop(erpc:call(node(), fun() -> the_coordinator ! {give, self()}, receive {coordinator, P} -> P end end)),
        exit(whereis(the_coordinator), kill)
    end) || I <- [1, 2]],
    ok.

%% the_coordinator names a process that holds the coordinator's pid. The coordinator itself has the name that its protocol requires.
keep(Start) ->
    Us = self(),
    Keeper = spawn(fun() -> Pid = Start(), Us ! started, (fun Loop() -> receive {give, Who} -> Who ! {coordinator, Pid}, Loop() end end)() end),
    receive started -> Keeper after 30000 -> error(not_started) end.
the_coordinator() -> the_coordinator ! {give, self()}, ?EXPECT({coordinator, Pid}, Pid).

members(Index, Count) ->
    Group = list_to_atom(atom_to_list(?PUBSUB) ++ ".Adapter" ++ case Index of 1 -> ""; I -> "_" ++ integer_to_list(I) end),
    target:wait(fun() -> Count =:= length(pg:get_members('Elixir.Phoenix.PubSub', Group)) end).

here(C) -> {pubsub, given:target(C)}.
there(C) -> {pubsub, maps:get(node, proplists:get_value(other, C))}.
topic() -> list_to_binary(target:unique("topic")).
call(Service, Request) -> gen_server:call(Service, Request, 30000).

hearer(Name, Subscribe) ->
    Us = self(),
    Pid = spawn_link(fun() ->
        ok = Subscribe(),
        Us ! {ready, self()},
        (fun Hear() -> receive M -> Us ! {Name, M}, Hear() end end)()
    end),
    receive {ready, Pid} -> Pid after 30000 -> error(not_ready) end.

%% Starts subscribers on this BEAM and on both Hermod nodes.
hearers(Topic, S, Other) ->
    hearer(beam, fun() -> coordinator:subscribe(Topic) end),
    [hearer(Name, fun() -> call(X, {subscribe, Topic}) end) || {Name, X} <- [{here, S}, {there, Other}]],
    %% Waits until both nodes know both subscriptions, so that no message is missed.
    case S of
        {pubsub, _} -> target:wait(fun() -> 2 =:= call(S, {subscriber_count, Topic}) andalso 2 =:= call(Other, {subscriber_count, Topic}) end);
        _ -> ok
    end.

%% Each subscriber receives exactly these messages, and then the final message, which is sent after them on every path.
exactly(Names, Messages) ->
    [[?EXPECT({Name, M}) || M <- Messages] || Name <- Names],
    receive M -> error({unexpected, M}) after 0 -> ok end.

-spec hidden([tuple()]) -> ok.
hidden(_) ->
    A = #{node := N} = target:start(#{hidden => true, args => ["--bus", "hermes", "--phoenix-pubsub", "My.PubSub"]}),
    P = target:start_peer(),
    ?ON(P, begin
        pong = net_adm:ping(N),
        keep(fun coordinator:hermes/0),
        keep(fun() -> hd(coordinator:phoenix(?PUBSUB, 1)) end),
        members(1, 2),
        [target:wait(fun() -> [node()] =:= [node(M) || M <- erpc:call(N, pg, get_members, Group), node(M) =/= N] end)
         || Group <- [[{hermes, 'Elixir.Hermes.PubSub'}], ['Elixir.Phoenix.PubSub', 'Elixir.My.PubSub.Adapter']]],
        target:wait(fun() -> 2 =:= length(pg:get_members({hermes, 'Elixir.Hermes.PubSub'})) end),
        [begin
             T = topic(),
             hearer(beam, fun() -> coordinator:subscribe(T) end),
             hearer(hermod, fun() -> call(S, {subscribe, T}) end),
             FromBeam(T, inward),
             call(S, {Request, T, outward}),
             [?EXPECT({Name, M}) || Name <- [beam, hermod], M <- [inward, outward]]
         end || {S, Request, FromBeam} <- [{{pubsub, N}, publish, fun(T, M) -> coordinator:publish(hermes, T, M) end},
                                           {{?PUBSUB, N}, broadcast, fun broadcast/2}]],
        ?assertEqual([], nodes())
    end),
    [target:stop(X) || X <- [A, P]],
    ok.

%% The hidden node is connected to only one of two nodes.
hidden_with_a_part(_) ->
    Peers = [#{node := N1} = P1, #{node := N2}] = [target:start_peer() || _ <- [1, 2]],
    true = ?ON(P1, net_kernel:connect_node(N2)),
    A = target:start(#{hidden => true, connect => [N1], args => ["--phoenix-pubsub", "My.PubSub"]}),
    target:await_line(A, "peer.unconnected .*node=" ++ atom_to_list(N2) ++ " "),
    [target:stop(X) || X <- [A | Peers]],
    ok.

%% ---- Hermes

in_the_group(C) ->
    ?ON(given:peer(C), begin
        Nodes = lists:sort([node(P) || P <- pg:get_members({hermes, 'Elixir.Hermes.PubSub'})]),
        ?assertEqual(lists:sort([node() | nodes()]), Nodes),
        ?assert(is_pid(erpc:call(element(2, here(C)), erlang, whereis, ['Elixir.Hermes.PGServer'])))
    end).

%% The second round would reveal duplicates, because a publisher's messages keep their order on every path.
beam_to_all(C) ->
    {S, Other} = {here(C), there(C)},
    ?ON(given:peer(C), begin
        T = topic(),
        hearers(T, S, Other),
        [begin
             coordinator:publish(hermes, T, {from_beam, I}),
             [?EXPECT({Name, {from_beam, I}}) || Name <- [beam, here, there]]
         end || I <- [1, 2, 3]],
        exactly([], [])
    end).

hermod_to_all(C) -> out(C, fun here/1).
another_hermod_to_all(C) -> out(C, fun there/1).

out(C, Where) ->
    {S, Other, X} = {here(C), there(C), Where(C)},
    ?ON(given:peer(C), begin
        T = topic(),
        hearers(T, S, Other),
        [begin
             2 = call(X, {publish, T, #{name => I}}),
             [?EXPECT({Name, #{name := I}}) || Name <- [beam, here, there]]
         end || I <- [1, 2, 3]],
        exactly([], [])
    end).

order(C) ->
    {S, Other} = {here(C), there(C)},
    ?ON(given:peer(C), begin
        T = topic(),
        hearers(T, S, Other),
        [coordinator:publish(hermes, T, {a, I}) || I <- lists:seq(1, 500)],
        [ok = gen_server:cast(S, {publish, T, {b, I}}) || I <- lists:seq(1, 500)],
        [[receive {Name, {Who, N}} -> ?assertEqual(I, N) after 30000 -> error({Name, Who, I}) end || I <- lists:seq(1, 500)]
         || Name <- [beam, here, there], Who <- [a, b]]
    end).

%% The coordinator on the second peer exits while messages are on their way to it.
coordinator_ends(C) ->
    {S, Other, Node2} = {here(C), there(C), maps:get(node, given:peer(2, C))},
    ?ON(given:peer(C), begin
        T = topic(),
        Group = {hermes, 'Elixir.Hermes.PubSub'},
        hearers(T, S, Other),
        [Theirs] = [P || P <- pg:get_members(Group), node(P) =:= Node2],
        [ok = gen_server:cast(S, {publish, T, I}) || I <- lists:seq(1, 200)],
        exit(Theirs, kill),
        [ok = gen_server:cast(S, {publish, T, I}) || I <- lists:seq(201, 400)],
        [[receive {Name, N} -> ?assertEqual(I, N) after 30000 -> error({Name, I}) end || I <- lists:seq(1, 400)] || Name <- [beam, here, there]],
        target:wait(fun() -> not lists:member(Theirs, pg:get_members(Group)) end),
        _ = erpc:call(Node2, coordinator, hermes, []),
        target:wait(fun() -> 4 =:= length(pg:get_members(Group)) end)
    end).

%% The original coordinators are still running, so they were sent no unknown message.
nothing_else(C) ->
    S = here(C),
    ?ON(given:peer(C), begin
        Before = the_coordinator(),
        ok = call(S, {subscribe, <<"x">>}),
        ok = call(S, {unsubscribe, <<"x">>}),
        0 = call(S, {publish, <<"x">>, {any, [thing]}}),
        {error, unknown_call} = call(S, nonsense),
        T = topic(),
        hearer(beam, fun() -> coordinator:subscribe(T) end),
        0 = call(S, {publish, T, last}),
        ?EXPECT({beam, last}),
        ?assert(is_process_alive(Before)),
        ?assertEqual(Before, whereis('Elixir.Hermes.PGServer'))
    end).

strange_terms(C) ->
    {S, Node} = {here(C), given:target(C)},
    ?ON(given:peer(C), begin
        [{'Elixir.Hermes.PGServer', Node} ! M || M <- [junk, {}, {broadcast_to_local}, {broadcast_to_local, a}, {broadcast_to_local, a, b, c}, [1 | 2]]],
        T = {topic, [1.5 | self()]},
        ok = call(S, {subscribe, T}),
        coordinator:publish(hermes, T, #{}),
        ?EXPECT(#{})
    end).

%% ---- hermod pub and sub as members, without a daemon of their own

hermod(Args) -> target:run(target:hermod(), Args, #{env => [{"HERMOD_COOKIE", target:cookie()}]}).

shell_pub(C) -> from_the_shell(C, ["--hermes"], 4).
shell_phoenix_pub(C) -> from_the_shell(C, ["--phoenix", "My.PubSub"], 4).

from_the_shell(C, Option, Members) ->
    Peer = given:peer(C),
    T = topic(),
    ?ON(Peer, begin
        Us = self(),
        register(shell_hearer, spawn(fun() -> ok = coordinator:subscribe(T), Us ! ready, receive M -> receive {give, Who} -> Who ! {got, M} end end end)),
        ?EXPECT(ready)
    end),
    {0, Out, <<>>} = hermod(["pub"] ++ Option ++ [atom_to_list(maps:get(node, Peer)), binary_to_list(T), "{hello, 1}"]),
    ?assertEqual(Members, binary_to_integer(string:trim(Out))),
    ?ON(Peer, begin shell_hearer ! {give, self()}, ?EXPECT({got, {hello, 1}}) end).

shell_sub(C) -> to_the_shell(C, ["--hermes"], fun(T, M) -> coordinator:publish(hermes, T, M) end).
shell_phoenix_sub(C) -> to_the_shell(C, ["--phoenix", "My.PubSub"], fun broadcast/2).

%% The tool prints each message of both BEAMs once. Their pg scopes survive the tool's exit.
to_the_shell(C, Option, Publish) ->
    T = topic(),
    Peers = [given:peer(I, C) || I <- [1, 2]],
    Nodes = [maps:get(node, P) || P <- Peers],
    {_, Ref} = spawn_monitor(fun() -> exit({ended, hermod(["sub", "--count", "2"] ++ Option ++ [atom_to_list(hd(Nodes)), binary_to_list(T)])}) end),
    Scope = case Option of ["--hermes"] -> pg; _ -> 'Elixir.Phoenix.PubSub' end,
    Members = fun() -> [P || G <- pg:which_groups(Scope), P <- pg:get_members(Scope, G), lists:prefix("remsh-hermod-sub", atom_to_list(node(P)))] end,
    Before = [target:on(P, fun() -> target:wait(fun() -> Members() =/= [] end), whereis(Scope) end) || P <- Peers],
    [target:on(P, fun() -> Publish(<<"another">>, no), Publish(T, node()) end) || P <- Peers],
    {0, Out, <<>>} = receive {'DOWN', Ref, process, _, {ended, Result}} -> Result end,
    ?assertEqual(lists:sort(Nodes), lists:sort([binary_to_atom(L) || L <- string:lexemes(Out, "'\n")])),
    ?assertEqual(Before, [target:on(P, fun() -> target:wait(fun() -> Members() =:= [] end), whereis(Scope) end) || P <- Peers]).

stalled_reader(C) -> dropped_and_counted(unread(C, 100, "")).
stalled_reader_of_both(C) -> dropped_and_counted(unread(C, 100, "2>&1")).
slow_reader(C) -> ?assertEqual({0, lists:seq(1, 10), []}, unread(C, 10, "")).

dropped_and_counted({Status, Numbers, Said}) ->
    ?assertEqual(1, Status),
    ?assertEqual(lists:seq(1, length(Numbers)), Numbers),
    ?assert(length(Numbers) >= 64),
    ?assertMatch([<<"standard output is not read fast enough", _/binary>>, _], Said),
    ?assertEqual(iolist_to_binary(io_lib:format("dropped ~b lines of output", [100 - length(Numbers)])), lists:last(Said)).

%% Sends Count broadcasts of 1 MB to a `hermod sub' whose output is read only after the command has left the cluster. It also gets a Ctrl-Z.
%% Returns its exit status, the numbers of the messages that it printed, and its other output.
unread(C, Count, Redirect) ->
    #{node := Node} = Peer = given:peer(C),
    {T, Name} = {topic(), target:unique("unread")},
    Base = filename:join(target:log_dir(), Name),
    Script = "{ sh -c 'echo $$ >\"$BASE.pid\"; exec \"$0\" \"$@\"' \"$0\" \"$@\" " ++ Redirect ++ "; echo $? >\"$BASE.status\"; }"
             ++ " | { until [ -e \"$BASE.go\" ] || ! kill -0 $PPID; do sleep 0.05; done; cut -c 1-100; }",
    Args = ["sub", "--sname", Name, "--json", "--count", integer_to_list(Count), "--phoenix", "My.PubSub", atom_to_list(Node), binary_to_list(T)],
    Sub = target:start(hermod, #{name => Name, expect => exit, env => [{"HERMOD_COOKIE", target:cookie()}, {"BASE", Base}],
                                 command => {"/bin/sh", ["-c", Script, target:hermod() | Args]}}),
    IsOurs = fun(N) -> lists:prefix(Name, atom_to_list(N)) end,
    try
        ?ON(Peer, target:wait(fun() -> lists:any(IsOurs, [node(P) || P <- pg:get_members('Elixir.Phoenix.PubSub', 'Elixir.My.PubSub.Adapter')]) end)),
        os:cmd("kill -TSTP $(cat '" ++ Base ++ ".pid')"),
        ?ON(Peer, begin
            [Member] = [P || P <- pg:get_members('Elixir.Phoenix.PubSub', 'Elixir.My.PubSub.Adapter'), IsOurs(node(P))],
            Text = binary:copy(<<"a">>, 1000000),
            [Member ! {forward_to_local, T, {I, Text}, 'Elixir.Phoenix.PubSub'} || I <- lists:seq(1, Count)],
            target:wait(fun() -> not lists:any(IsOurs, nodes(connected)) end)
        end)
    after
        file:write_file(Base ++ ".go", "")
    end,
    0 = target:await_exit(Sub),
    Lines = target:lines(Sub),
    {[_], Said} = lists:partition(fun(L) -> string:prefix(L, "not stopping") =/= nomatch end, [L || <<"hermod: ", L/binary>> <- Lines]),
    {ok, Status} = file:read_file(Base ++ ".status"),
    {binary_to_integer(string:trim(Status)), [element(1, string:to_integer(L)) || <<"[", L/binary>> <- Lines], Said}.

%% ---- a custom design

own_in(C) ->
    {S, Node} = {here(C), given:target(C)},
    ?ON(given:peer(C), begin
        T = topic(),
        ok = call(S, {subscribe, T}),
        {'my.coordinator', Node} ! {hello, about, T},
        ?EXPECT(hello),
        {'my.coordinator', Node} ! {hello, with, T},
        {'my.coordinator', Node} ! {again, about, T},
        ?EXPECT(again),
        receive M -> error(M) after 0 -> ok end
    end).

own_out(C) ->
    S = here(C),
    ?ON(given:peer(C), begin
        {ok, _} = pg:start('my.scope'),
        ok = pg:join('my.scope', [mine], self()),
        target:wait(fun() -> 3 =:= length(pg:get_members('my.scope', [mine])) end),
        T = topic(),
        target:wait(fun() -> _ = call(S, {publish, T, {a, b}}), receive {{a, b}, about, T} -> true after 0 -> false end end),
        pg:leave('my.scope', [mine], self())
    end).

%% ---- Phoenix.PubSub

pool(C) -> {?PUBSUB, given:target(C)}.
pool_there(C) -> {?PUBSUB, maps:get(node, proplists:get_value(other, C))}.
broadcast(Topic, Message) -> coordinator:publish(phoenix, {?PUBSUB, 1, 'Elixir.Phoenix.PubSub'}, Topic, Message).

members_and_names(C) ->
    ?ON(given:peer(C), begin
        Group = 'Elixir.My.PubSub.Adapter',
        ?assertEqual(lists:sort([node() | nodes()]), lists:sort([node(P) || P <- pg:get_members('Elixir.Phoenix.PubSub', Group)])),
        [?assertEqual(P, erpc:call(node(P), erlang, whereis, [Group])) || P <- pg:get_members('Elixir.Phoenix.PubSub', Group)]
    end).

broadcast_in(C) ->
    {S, Other} = {pool(C), pool_there(C)},
    ?ON(given:peer(C), begin
        T = topic(),
        hearers(T, S, Other),
        [begin broadcast(T, {m, I}), [?EXPECT({Name, {m, I}}) || Name <- [beam, here, there]] end || I <- [1, 2, 3]],
        exactly([], [])
    end).

broadcast_out(C) ->
    {S, Other} = {pool(C), pool_there(C)},
    ?ON(given:peer(C), begin
        T = topic(),
        hearers(T, S, Other),
        [begin ok = call(X, {broadcast, T, {m, I}}), [?EXPECT({Name, {m, I}}) || Name <- [beam, here, there]] end || I <- [1, 2, 3], X <- [S, Other]],
        ok = gen_server:cast(S, {broadcast, T, cast}),
        [?EXPECT({Name, cast}) || Name <- [beam, here, there]],
        exactly([], [])
    end).

%% One application has three workers. The others have one, so broadcasts keep using the first group.
larger_pool_elsewhere(C) ->
    {S, Other} = {pool(C), pool_there(C)},
    New = target:start_peer(),
    Nodes = [given:target(C), element(2, Other), maps:get(node, given:peer(C)), maps:get(node, given:peer(2, C))],
    ?ON(New, begin
        [true = net_kernel:connect_node(N) || N <- Nodes],
        Us = self(),
        spawn(fun() -> coordinator:phoenix(?PUBSUB, 3), Us ! started, receive stop -> ok end end),
        ?EXPECT(started),
        members(1, 5),
        [members(I, 3) || I <- [2, 3]],
        T = topic(),
        hearers(T, S, Other),
        [begin
             Groups = list_to_atom("Elixir.My.PubSub.Adapter" ++ G),
             [P ! {forward_to_local, T, {G, I}, 'Elixir.Phoenix.PubSub'} || P <- pg:get_members('Elixir.Phoenix.PubSub', Groups), node(P) =/= node()],
             [?EXPECT({Name, {G, I}}) || Name <- [here, there]]
         end || I <- [1, 2], G <- ["", "_2", "_3"]],
        ok = call(S, {broadcast, T, back}),
        [?EXPECT({Name, back}) || Name <- [beam, here, there]],
        exactly([], [])
    end),
    target:kill(New).

%% Only one worker of a pool keeps a publisher's order. But with one worker for all publishers, each burst would delay them all.
one_worker_for_each_publisher(_) ->
    Daemon = #{node := Node} = target:start(#{args => ["--phoenix-pubsub", "My.PubSub"]}),
    Peer = target:start_peer(),
    ?ON(Peer, begin
        {Us, Server, Scope} = {self(), {?PUBSUB, Node}, 'Elixir.Phoenix.PubSub'},
        {ok, _} = pg:start(Scope),
        Work = fun Work() -> receive {forward_to_local, _, Publisher, _} -> Us ! {Publisher, self()} end, Work() end,
        [ok = pg:join(Scope, Group, spawn(Work)) || Group <- coordinator:groups(?PUBSUB, 4)],
        true = net_kernel:connect_node(Node),
        members(4, 2),
        Publish = fun() ->
            gen_server:cast(Server, {broadcast, <<"a">>, self()}),
            ok = call(Server, {broadcast, <<"b">>, self()}),
            gen_server:cast(Server, {broadcast_from, Us, <<"c">>, self()})
        end,
        Workers = [lists:usort([?EXPECT({Publisher, Worker}, Worker) || _ <- [cast, call, from]])
                   || Publisher <- [spawn(Publish) || _ <- lists:seq(1, 32)]],
        ?assertEqual([], [Several || Several = [_, _ | _] <- Workers]),
        ?assertMatch([_, _ | _], lists:usort(Workers))
    end),
    target:kill(Peer),
    target:stop(Daemon).

direct(C) ->
    {S, Other} = {pool(C), pool_there(C)},
    ?ON(given:peer(C), begin
        T = topic(),
        hearers(T, S, Other),
        {'Elixir.My.PubSub.Adapter', element(2, S)} ! {forward_to_local, T, one, 'Elixir.Phoenix.PubSub'},
        ?EXPECT({here, one}),
        ok = call(S, {direct_broadcast, node(), T, two}),
        ?EXPECT({beam, two}),
        ok = call(S, {direct_broadcast, element(2, Other), T, three}),
        ?EXPECT({there, three}),
        ok = call(S, {direct_broadcast, element(2, S), T, four}),
        ?EXPECT({here, four}),
        {error, not_a_node} = call(S, {direct_broadcast, <<"x">>, T, five}),
        exactly([], [])
    end).

from_a_process(C) ->
    {S, Other} = {pool(C), pool_there(C)},
    ?ON(given:peer(C), begin
        T = topic(),
        hearers(T, S, Other),
        ok = call(S, {subscribe, T}),
        ok = call(S, {broadcast_from, self(), T, m}),
        [?EXPECT({Name, m}) || Name <- [beam, here, there]],
        ok = call(S, {broadcast, T, n}),
        ?EXPECT(n),
        [?EXPECT({Name, n}) || Name <- [beam, here, there]],
        ok = call(S, {unsubscribe, T}),
        ok = call(S, {unsubscribe, T}),
        exactly([], [])
    end).

local_only(C) ->
    {S, Other} = {pool(C), pool_there(C)},
    ?ON(given:peer(C), begin
        T = topic(),
        hearers(T, S, Other),
        ok = call(S, {local_broadcast, T, m}),
        ?EXPECT({here, m}),
        ok = call(S, {broadcast, T, n}),
        [?EXPECT({Name, n}) || Name <- [beam, here, there]],
        exactly([], [])
    end).

channels(C) ->
    {S, Other} = {pool(C), pool_there(C)},
    ?ON(given:peer(C), begin
        T = topic(),
        hearers(T, S, Other),
        Broadcast = #{'__struct__' => 'Elixir.Phoenix.Socket.Broadcast', topic => T, event => <<"new_msg">>, payload => #{<<"body">> => <<"hi">>}},
        coordinator:publish(phoenix, {?PUBSUB, 1, 'Elixir.Phoenix.Channel.Server'}, T, Broadcast),
        [?EXPECT({Name, Broadcast}) || Name <- [beam, here, there]],
        ok = call(S, {broadcast, T, Broadcast, 'Elixir.Phoenix.Channel.Server'}),
        [?EXPECT({Name, Broadcast}) || Name <- [beam, here, there]],
        exactly([], [])
    end).

%% A request that would crash Phoenix's workers gets an error and is not sent. Hermod's workers ignore messages that they cannot handle.
workers_never_crash(C) ->
    {S, Node} = {pool(C), given:target(C)},
    ?ON(given:peer(C), begin
        Before = the_coordinator(),
        T = topic(),
        Broadcast = #{'__struct__' => 'Elixir.Phoenix.Socket.Broadcast', topic => T, event => <<"e">>, payload => #{}},
        {error, topic_not_a_binary} = call(S, {broadcast, an_atom, m}),
        {error, unknown_dispatcher} = call(S, {broadcast, T, m, 'Elixir.Some.Dispatcher'}),
        {error, not_a_broadcast} = call(S, {broadcast, T, m, 'Elixir.Phoenix.Channel.Server'}),
        {error, not_a_broadcast} = call(S, {broadcast, T, Broadcast#{payload => [1]}, 'Elixir.Phoenix.Channel.Server'}),
        [{error, not_json} = call(S, {broadcast, T, Broadcast#{payload => #{a => X}}, 'Elixir.Phoenix.Channel.Server'})
         || X <- [{b, c}, self(), <<255>>, [1 | 2], #{'__struct__' => 'Elixir.My.Struct'}]],
        {error, not_a_pid} = call(S, {broadcast_from, me, T, m}),
        {error, topic_not_a_binary} = call(S, {subscribe, an_atom}),
        {error, not_a_pid} = call(S, {subscribe, T, me}),
        {error, invalid_option} = call(S, {subscribe, T, #{a => 1}}),
        {error, unknown_call} = call(S, {broadcast, T}),
        [{Name, Node} ! M || Name <- ['Elixir.My.PubSub.Adapter', ?PUBSUB],
                             M <- [junk, {forward_to_local, T}, {forward_to_local, an_atom, b, c}, {forward_to_local, 1, 2, 3, 4}, {'$phoenix', x}, [a | b]]],
        hearers(T, S, S),
        broadcast(T, m),
        [?EXPECT({Name, m}) || Name <- [beam, here, there]],
        ?assert(is_process_alive(Before))
    end).

worker_restarted(C) ->
    {S, Node} = {pool(C), given:target(C)},
    Group = 'Elixir.My.PubSub.Adapter',
    ?ON(given:peer(C), begin
        T = topic(),
        hearer(here, fun() -> call(S, {subscribe, T}) end),
        Old = erpc:call(Node, erlang, whereis, [Group]),
        exit(Old, kill),
        target:wait(fun() -> [P || P <- pg:get_members('Elixir.Phoenix.PubSub', Group), node(P) =:= Node, P =/= Old] =/= [] end),
        broadcast(T, m),
        ?EXPECT({here, m})
    end).

scope_restarted(C) ->
    {S, Node} = {pool(C), given:target(C)},
    ?ON(given:peer(C), begin
        T = topic(),
        hearer(here, fun() -> call(S, {subscribe, T}) end),
        Old = erpc:call(Node, erlang, whereis, ['Elixir.Phoenix.PubSub']),
        exit(Old, kill),
        target:wait(fun() -> case erpc:call(Node, erlang, whereis, ['Elixir.Phoenix.PubSub']) of undefined -> false; P -> P =/= Old end end),
        sys:get_state('Elixir.Phoenix.PubSub'), % by now, our scope has dropped the old one's members
        members(1, 4),
        broadcast(T, m),
        ?EXPECT({here, m}),
        hearer(beam, fun() -> coordinator:subscribe(T) end),
        target:wait(fun() -> ok = call(S, {broadcast, T, final}), receive {beam, final} -> true after 50 -> false end end)
    end).

%% ---- the command line

refused_at_start(_C) ->
    [begin
         {Status, _, Out} = target:run(target:hermod(), ["start", "--sname", target:unique("no"), "--cookie", "c" | Args]),
         ?assertEqual(2, Status),
         ?assertMatch({match, _}, re:run(Out, Says))
     end || {Args, Says} <- [{["--bus", "mercury"], "there is no bus mercury"},
                             {["--bus", "name=a,group={b,message={'$topic','$message'}"], "the group of a bus"},
                             {["--phoenix-pubsub", "My.PubSub:0"], "pool size"},
                             {["--bus", "hermes", "--without", "pubsub"], "--bus needs the service pubsub"},
                             {["--bus", "hermes", "--without", "bus"], "--bus needs the service bus"},
                             {["--phoenix-pubsub", "My.PubSub", "--without", "phoenix"], "--phoenix-pubsub needs the service phoenix"},
                             {["--phoenix-presence", "My.Presence", "--without", "phoenix_tracker"], "needs the service phoenix_tracker"}]].
