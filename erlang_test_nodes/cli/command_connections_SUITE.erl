%% Commands and hidden nodes in a cluster that changes, and commands on a slow link. The cases mostly wait, so they run in parallel.
-module(command_connections_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(PHOENIX, ["--phoenix", "My.PubSub"]).
-define(SLOW_BYTES, 120000). % take longer than the commands' default timeout

all() -> [{group, all}].
groups() ->
    [{all, [parallel], [phoenix_is_followed, hermes_is_followed, pub_waits_for_a_slow_link, one_message_crosses_a_slow_link,
                        a_stalled_link_times_out, a_paused_member_delays_no_other, a_hidden_node_reports_later_nodes,
                        an_unreachable_member_is_a_loss, pub_reaches_sub, a_frozen_sub_blocks_no_rex, each_count_leaves_before_the_next_line]}].

init_per_suite(C) ->
    case target:kind() of
        hermod -> C;
        beam -> {skip, "these are Hermod's commands"}
    end.
end_per_suite(_) -> ok.

environment() -> [{"HERMOD_COOKIE", target:cookie()}].
run(Args) -> target:run(target:hermod(), Args, #{env => environment()}).

%% The script runs the command as "$@".
command(Script, Args) ->
    open_port({spawn_executable, "/bin/sh"},
              [{args, ["-c", Script, "sh", target:hermod() | Args]}, {env, environment()}, {line, 500}, exit_status, stderr_to_stdout]).

printed(Port) -> receive {Port, {data, {eol, Line}}} -> [Line | printed(Port)] after 0 -> [] end.

%% The process `inbox' keeps the topic's messages in its mailbox.
start_inbox(Peer) ->
    ?ON(Peer, begin
        Us = self(),
        register(inbox, spawn(fun() -> Us ! coordinator:subscribe(<<"in">>), timer:sleep(infinity) end)),
        ?EXPECT(ok)
    end).
inbox(Peer) -> ?ON(Peer, element(2, process_info(whereis(inbox), messages))).
inbox_size(Peer) -> ?ON(Peer, element(2, process_info(whereis(inbox), message_queue_len))).

phoenix() -> hd(coordinator:phoenix('Elixir.My.PubSub', 1)).

%% ---- nodes that join and restart

phoenix_is_followed(_) ->
    Broadcast = fun(M) -> coordinator:publish(phoenix, {'Elixir.My.PubSub', 1, 'Elixir.Phoenix.PubSub'}, <<"out">>, M) end,
    is_followed(?PHOENIX, 'Elixir.Phoenix.PubSub', fun phoenix/0, Broadcast).

hermes_is_followed(_) ->
    is_followed(["--hermes"], pg, fun coordinator:hermes/0, fun(M) -> coordinator:publish(hermes, <<"out">>, M) end).

is_followed(Options, Scope, Start, Broadcast) ->
    First = #{node := Node, name := Name} = target:start_peer(),
    start_inbox(First),
    target:on(First, Start),
    Pub = command("sed -u '/^end$/Q' | \"$@\"", ["pub", Name, "in" | Options]),
    Sub = command("exec \"$@\"", ["sub", Name, "out" | Options]),
    Exchange = fun(Peer, Word) ->
        target:wait(fun() -> port_command(Pub, "probe_" ++ Word ++ "\n"), lists:member(list_to_atom("probe_" ++ Word), inbox(Peer)) end),
        target:wait(fun() -> ?ON(Peer, Broadcast(list_to_atom(Word))), lists:member(Word, printed(Sub)) end)
    end,
    Join = fun(Given) ->
        Peer = target:start_peer(Given),
        start_inbox(Peer),
        ?ON(Peer, begin true = net_kernel:connect_node(Node), Start() end),
        Peer
    end,
    Exchange(First, "first"),
    Second = Join(#{}),
    Exchange(Second, "joined"),
    target:kill(Second),
    Report = "hermod: " ++ atom_to_list(maps:get(node, Second)) ++ " is a member and cannot be reached",
    [?EXPECT({Port, {data, {eol, Report}}}) || Port <- [Pub, Sub]],
    Again = Join(maps:with([name], Second)),
    Exchange(Again, "restarted"),
    ?ON(Again, begin
        [coordinator:stop(Pid) || Group <- pg:which_groups(Scope), Pid <- pg:get_local_members(Scope, Group)],
        coordinator:stop(whereis(Scope)),
        Start()
    end),
    Exchange(Again, "new_scope"),
    port_command(Pub, "1\n2\n3\nend\n"),
    ?EXPECT({Pub, {exit_status, 3}}), % the killed node has confirmed nothing
    [target:wait(fun() -> [1, 2, 3] =:= lists:filter(fun is_integer/1, inbox(Peer)) end) || Peer <- [First, Again]],
    [target:stop(Peer) || Peer <- [First, Again]],
    ?EXPECT({Sub, {exit_status, 3}}).

%% The second member lets only the first one in. A `hermod sub' is a member that nobody can dial, and no loss.
an_unreachable_member_is_a_loss(_) ->
    Peers = [Open = #{node := Node}, Closed = #{node := ClosedNode}] = [member(), member()],
    Members = fun() -> ?ON(Open, length(pg:get_members('Elixir.Phoenix.PubSub', 'Elixir.My.PubSub.Adapter'))) end,
    Publish = fun() -> run(["pub", atom_to_list(Node), "in", "hello" | ?PHOENIX]) end,
    Sub = command("exec \"$@\"", ["sub", atom_to_list(Node), "out" | ?PHOENIX]),
    target:wait(fun() -> Members() =:= 2 end),
    ?assertMatch({0, _, <<>>}, Publish()),
    ?ON(Closed, begin true = net_kernel:connect_node(Node), net_kernel:allow([Node]) end),
    target:wait(fun() -> Members() =:= 3 end),
    Report = iolist_to_binary(["hermod: ", atom_to_list(ClosedNode), " is a member and cannot be reached\n"]),
    ?assertMatch({3, _, Report}, Publish()),
    ?assertEqual([hello, hello], inbox(Open)),
    [target:stop(Peer) || Peer <- Peers],
    ?EXPECT({Sub, {exit_status, 3}}).

%% Returns a member, and a `hermod sub' that it lists. The command's first line is its pid.
member_with_sub() ->
    Peer = #{node := Node} = member(),
    Sub = command("echo $$; exec \"$@\"", ["sub", atom_to_list(Node), "in" | ?PHOENIX]),
    target:wait(fun() -> ?ON(Peer, length(pg:get_members('Elixir.Phoenix.PubSub', 'Elixir.My.PubSub.Adapter'))) =:= 2 end),
    {Peer, Sub, ?EXPECT({Sub, {data, {eol, OsPid}}}, OsPid)}.

%% Neither command listens, so the member relays the lines.
pub_reaches_sub(_) ->
    {Peer = #{node := Node}, Sub, _} = member_with_sub(),
    Pub = command("seq 5000 | \"$@\" >/dev/null", ["pub", atom_to_list(Node), "in" | ?PHOENIX]),
    ?assertEqual(lists:seq(1, 5000), [?EXPECT({Sub, {data, {eol, Line}}}, list_to_integer(Line)) || _ <- lists:seq(1, 5000)]),
    ?assertEqual(0, ?EXPECT({Pub, {exit_status, Status}}, Status)),
    target:stop(Peer),
    ?EXPECT({Sub, {exit_status, _}}).

a_frozen_sub_blocks_no_rex(_) ->
    {Peer = #{node := Node}, Sub, OsPid} = member_with_sub(),
    os:cmd("kill -STOP " ++ OsPid),
    Pub = command("seq -f %010000g 3000 | \"$@\" >/dev/null", ["pub", "--text", atom_to_list(Node), "in" | ?PHOENIX]),
    ?assertEqual(3, ?EXPECT({Pub, {exit_status, Status}}, Status)),
    ?assertEqual(["hermod: a `hermod sub' misses messages: it does not read fast enough"], printed(Pub)),
    target:wait(fun() -> inbox_size(Peer) =:= 3000 end),
    ?assertEqual(Node, ?ON(Peer, rpc:block_call(Node, erlang, node, [], ?PATIENCE))),
    os:cmd("kill -KILL " ++ OsPid),
    ?EXPECT({Sub, {exit_status, _}}),
    target:stop(Peer).

%% A program may wait for a count before it writes its next line. A line's end may be split between two reads.
each_count_leaves_before_the_next_line(_) ->
    Daemon = #{node := Node} = target:start(#{hidden => true}),
    Pub = command("dd bs=1 count=11 status=none | \"$@\"", ["pub", "--in-flight", "256", atom_to_list(Node), "in"]),
    [begin port_command(Pub, Text), ?assertEqual("0", ?EXPECT({Pub, {data, {eol, Line}}}, Line)) end || Text <- ["1\n2\r", "\n3", "\r\n", "44\n"]],
    ?assertEqual({0, []}, {?EXPECT({Pub, {exit_status, Status}}, Status), printed(Pub)}),
    target:stop(Daemon).

a_paused_member_delays_no_other(_) ->
    Peers = [Reading = #{node := Node}, Paused] = [member(), member()],
    true = ?ON(Paused, net_kernel:connect_node(Node)),
    Pub = command("{ sed -u '/^go$/Q'; seq -f %010000g 2000; } | \"$@\"", ["pub", "--text", atom_to_list(Node), "in" | ?PHOENIX]),
    target:wait(fun() -> port_command(Pub, "probe\n"), inbox_size(Paused) > 0 end),
    Count = fun() -> length([Line || <<Line:10000/binary>> <- element(2, process_info(whereis(inbox), messages))]) end,
    target:sigstop(Paused),
    port_command(Pub, "go\n"),
    target:wait(fun() -> target:on(Reading, Count) =:= 2000 end),
    target:sigcont(Paused),
    target:wait(fun() -> target:on(Paused, Count) =:= 2000 end),
    [target:stop(Peer) || Peer <- Peers].

a_hidden_node_reports_later_nodes(_) ->
    Peers = [First = #{node := Node}, Early, Late] = [target:start_peer() || _ <- [1, 2, 3]],
    Hidden = #{node := Hermod} = target:start(#{hidden => true, connect => [Node], args => ["--phoenix-pubsub", "My.PubSub"]}),
    [begin
         true = ?ON(Peer, net_kernel:connect_node(Node)),
         target:await_line(Hidden, "peer.unconnected .*node=" ++ atom_to_list(Missing) ++ " ")
     end || Peer = #{node := Missing} <- [Early, Late]],
    #{hermod_losses_total := Losses} = ?ON(First, erpc:call(Hermod, hermod, metrics, [])),
    ?assertEqual([2], [Count || #{id := <<"peer.unconnected">>, value := Count} <- Losses]),
    ?assertEqual([], ?ON(Late, nodes(hidden))),
    [target:stop(Each) || Each <- [Hidden | Peers]].

%% ---- slow links

%% Returns a command's options for one connection through a relay. Pause gets the number of bytes so far, and that of the last read.
link_to(Peer, Pause) ->
    Options = [binary, {active, false}],
    {ok, Listener} = gen_tcp:listen(0, [{ip, loopback}, {recbuf, 4096} | Options]),
    {ok, Port} = inet:port(Listener),
    PeerPort = target:listen_port(Peer),
    spawn_link(fun() ->
        {ok, Near} = gen_tcp:accept(Listener),
        {ok, Far} = gen_tcp:connect({127, 0, 0, 1}, PeerPort, Options),
        spawn_link(fun() -> relay(Far, Near, 0, fun(_, _) -> 0 end) end),
        relay(Near, Far, 0, Pause)
    end),
    ["--dial-port", integer_to_list(Port), atom_to_list(maps:get(node, Peer))].

relay(From, To, Total, Pause) ->
    case gen_tcp:recv(From, 0) of
        {ok, Bytes} ->
            gen_tcp:send(To, Bytes),
            timer:sleep(Pause(Total, byte_size(Bytes))),
            relay(From, To, Total + byte_size(Bytes), Pause);
        {error, _} ->
            gen_tcp:close(To)
    end.

slow(Total, Size) when Total < ?SLOW_BYTES -> Size div 18;
slow(_, _) -> 0.

member() ->
    Peer = target:start_peer(#{host => "localhost"}),
    start_inbox(Peer),
    ?ON(Peer, phoenix()),
    Peer.

large_term() -> "<<\"" ++ lists:duplicate(?SLOW_BYTES, $a) ++ "\">>".

%% The relay stops once, so that the case can see that pub has not read all its input.
pub_waits_for_a_slow_link(_) ->
    {Peer, Us} = {member(), self()},
    Pause = fun(Total, Size) when Total < ?SLOW_BYTES, Total + Size >= ?SLOW_BYTES -> Us ! {held, self()}, receive continue -> 0 end;
               (Total, Size) -> slow(Total, Size)
            end,
    Pub = command("seq -f %010000g 2000 | \"$@\"", ["pub", "--text" | ?PHOENIX] ++ link_to(Peer, Pause) ++ ["in"]),
    Relay = ?EXPECT({held, Pid}, Pid),
    ?assert(length(printed(Pub)) < 2000),
    Relay ! continue,
    ?EXPECT({Pub, {exit_status, 0}}),
    target:wait(fun() -> inbox_size(Peer) =:= 2000 end),
    ?assertEqual(lists:seq(1, 2000), ?ON(Peer, [binary_to_integer(N) || <<_:9996/binary, N/binary>> <- element(2, process_info(whereis(inbox), messages))])),
    target:stop(Peer).

one_message_crosses_a_slow_link(_) ->
    {Peer, Hermod, Us} = {member(), target:start(#{host => "localhost"}), self()},
    Commands = [{["cast"], Peer, "inbox"}, {["send"], Peer, "inbox"}, {["pub" | ?PHOENIX], Peer, "in"}, {["pub"], Hermod, "in"}],
    [spawn_link(fun() -> Us ! {Command, run(Command ++ link_to(To, fun slow/2) ++ [Name, large_term()])} end) || {Command, To, Name} <- Commands],
    [?assertMatch({_, {0, _, <<>>}}, ?EXPECT({Command, _} = Outcome, Outcome)) || {Command, _, _} <- Commands],
    target:wait(fun() -> inbox_size(Peer) =:= 3 end),
    [target:stop(Each) || Each <- [Peer, Hermod]].

a_stalled_link_times_out(_) ->
    Peer = member(),
    Stall = fun(Total, _) when Total > 10000 -> infinity; (_, _) -> 0 end,
    ?assertMatch({6, _, <<"hermod: no confirmation", _/binary>>}, run(["cast" | link_to(Peer, Stall)] ++ ["inbox", large_term()])),
    target:stop(Peer).
