%% permessage-deflate (RFC 7692) for a socket with `compress: true'. The cases speak on bare sockets, to see the bytes.
-module(socket_compress_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(SOCKET, 'Elixir.Conformance.Socket').
-define(ENDPOINT, 'Elixir.Conformance.Endpoint').
-define(OFFER, "permessage-deflate; client_max_window_bits").
-define(ACCEPTED, "permessage-deflate; server_no_context_takeover; client_no_context_takeover").
-define(MAX_MESSAGE, 1048576).
-define(RSV1, 4).

all() -> [Case || Case <- [offers, a_room_mixes_browsers, forms_of_a_message, the_limit_counts_inflated_bytes, bad_payloads,
                           inflated_input_waits_for_the_application, an_overload_leaves_pictures_uncompressed,
                           an_overload_keeps_a_slow_reader, an_overload_compresses_a_broadcast_to_many,
                           an_overload_keeps_the_order_for_a_browser_that_is_behind, viewers_share_a_limited_link,
                           a_stop_delivers_the_pushes_that_wait_in_the_application, a_stop_does_not_wait_for_a_frozen_application,
                           a_stopping_application_sends_its_backlog, a_drainer_sends_its_backlog, a_drainer_gives_up_a_long_backlog,
                           a_drainer_gives_up_a_frozen_node, a_stopping_application_hurries_the_node, a_drainer_hurries_the_node,
                           a_stopping_application_waits_for_a_large_buffer, a_drainer_waits_for_a_large_buffer,
                           a_stop_warns_of_an_unread_large_buffer, a_stop_warns_of_a_large_buffer_that_it_fills, a_large_buffer_delays_no_batch,
                           a_stop_delays_no_new_browser, a_stop_waits_until_the_node_has_read, a_stop_warns_of_a_frozen_node,
                           a_short_wait_reports_older_output],
                  target:kind() =:= hermod].

init_per_suite(C) -> start_nodes(#{}, "127.0.0.1") ++ C.
end_per_suite(C) -> given:no_nodes(C).

start_nodes(Place, Address) -> start_nodes(Place, Place, Address).

start_nodes(ApplicationPlace, Place, Address) ->
    #{node := Node} = Peer = target:start_peer(ApplicationPlace),
    ?ON(Peer, begin
        unruly:load_application(),
        {ok, _} = application:ensure_all_started(elixir),
        spawn(fun() ->
            {ok, _} = ?ENDPOINT:start_link(),
            {ok, Server} = hermod_socket:start_link([{socket, ?SOCKET}, {endpoint, ?ENDPOINT}]),
            unlink(Server),
            timer:sleep(infinity)
        end),
        target:wait(fun() -> is_pid(whereis(?SOCKET)) end)
    end),
    Args = ["--output-max", "64M", "--channels", Address ++ ":0", "--channels-socket", lists:flatten(io_lib:write({?SOCKET, Node}))],
    T = target:start(Place#{connect => [Node], args => Args}),
    {match, [Port]} = re:run(target:await_line(T, "channels.listen ws://"), ":(\\d+)/", [{capture, all_but_first, list}]),
    target:await_line(T, "peer.up"),
    [{target, T}, {peer1, Peer}, {address, Address}, {port, list_to_integer(Port)}].

offers(C) ->
    Accepted = [["permessage-deflate"], [?OFFER], ["permessage-deflate ;client_max_window_bits = \"9\";server_no_context_takeover"],
                ["permessage-deflate; server_max_window_bits=10, permessage-deflate"], ["x-other", ?OFFER, "x-last"]],
    Declined = [[], ["x-other; a=\", permessage-deflate, \""]
                | [["permessage-deflate; " ++ Parameters]
                   || Parameters <- ["server_max_window_bits=10", "server_max_window_bits", "client_max_window_bits=16", "client_max_window_bits=",
                                     "unknown", "client_no_context_takeover=1", "client_max_window_bits; client_max_window_bits"]]],
    [?assertMatch({_, {_, [?ACCEPTED]}}, {Offers, open(C, "/compressed", Offers)}) || Offers <- Accepted],
    [?assertMatch({_, {_, []}}, {Offers, open(C, "/compressed", Offers)}) || Offers <- Declined],
    ?assertMatch({_, [?ACCEPTED "; server_max_window_bits=15"]}, open(C, "/compressed", ["permessage-deflate; server_max_window_bits=15"])),
    ?assertMatch({_, []}, open(C, "/socket", [?OFFER])).

%% Tiny and huge messages go plainly.
a_room_mixes_browsers(C) ->
    [Plain | Compressing] = [joined(C, Offers, "mixed") || Offers <- [[], [?OFFER], [?OFFER]]],
    [begin
         ?ON(given:peer(C), ?ENDPOINT:broadcast(<<"mixed">>, <<"rows">>, #{text => binary:copy(<<"a row, ">>, Rows)})),
         {plain, Text, _} = next(Plain),
         [?assertMatch({Form, Text, Bytes} when Form =:= plain orelse Bytes < byte_size(Text) div 10, next(Socket)) || Socket <- Compressing]
     end || {Rows, Form} <- [{1, plain}, {1000, compressed}, {1000, compressed}, {20000, compressed}, {150000, plain}]].

forms_of_a_message(C) ->
    Socket = joined(C, [?OFFER], "t"),
    <<Front:9/binary, Back/binary>> = Text = echo(1000),
    <<Start:5/binary, Rest/binary>> = Payload = deflate(Text, default),
    Forms = [[{1, ?RSV1, 1, Payload}], [{1, 0, 1, Text}], [{0, ?RSV1, 1, Start}, {1, 0, 10, <<>>}, {1, 0, 0, Rest}],
             [{1, ?RSV1, 1, zlib:zip(Text)}], [{1, ?RSV1, 1, iolist_to_binary([zlib:zip(Front), zlib:zip(Back), 0])}]],
    [assert_echoed(Socket, Frames) || Frames <- Forms].

%% Without compression, a payload is larger than its message.
the_limit_counts_inflated_bytes(C) ->
    Socket = joined(C, [?OFFER], "t"),
    [assert_echoed(Socket, [{1, ?RSV1, 1, deflate(echo(?MAX_MESSAGE), Level)}]) || Level <- [default, none]],
    ?assertEqual({closed, 1009}, answer(C, [?OFFER], {1, ?RSV1, 1, deflate(echo(?MAX_MESSAGE + 1), default)})),
    ?assertEqual({closed, 1009}, answer(C, [?OFFER], {1, 0, 1, echo(?MAX_MESSAGE + 1)})).

bad_payloads(C) ->
    Cut = binary:part(deflate(echo(100), none), 0, 50),
    [?assertEqual({closed, 1007}, answer(C, [?OFFER], {1, ?RSV1, Opcode, Payload}))
     || {Opcode, Payload} <- [{2, <<255, 255>>}, {2, Cut}, {1, deflate(<<"no UTF-8: ", 255>>, default)}]],
    ?assertEqual({closed, 1002}, answer(C, [?OFFER], {1, ?RSV1, 9, <<>>})),
    ?assertEqual({closed, 1002}, answer(C, [], {1, ?RSV1, 1, deflate(echo(100), default)})).

%% A few hundred kilobytes inflate to more than --output-max. The node answers the heartbeats, so each is a round of its loop.
inflated_input_waits_for_the_application(C) ->
    #{ospid := OsPid} = given:peer(C),
    [Bystander | Senders] = [joined(C, Offers, "t") || Offers <- [[] | lists:duplicate(4, [?OFFER])]],
    Frame = browser:mask({1, ?RSV1, 1, deflate(echo(?MAX_MESSAGE), default)}),
    Heartbeat = browser:mask({1, 0, 1, <<"[null,\"1\",\"phoenix\",\"heartbeat\",{}]">>}),
    os:cmd("kill -STOP " ++ integer_to_list(OsPid)),
    try
        [ok = gen_tcp:send(Socket, lists:duplicate(25, Frame)) || Socket <- Senders],
        [{ok, {plain, _, _}} = begin Sent = gen_tcp:send(Bystander, Heartbeat), {Sent, next(Bystander)} end || _ <- lists:seq(1, 10)]
    after os:cmd("kill -CONT " ++ integer_to_list(OsPid))
    end,
    [assert_echoed(Socket, []) || Socket <- Senders, _ <- lists:seq(1, 25)].

%% No machine compresses these 30 MB within the burst that the node allows.
an_overload_leaves_pictures_uncompressed(C) ->
    Socket = joined(C, [?OFFER], "pictures"),
    Before = uncompressed_total(C),
    Picture = picture(),
    while_frozen(C, fun() -> broadcast(C, <<"pictures">>, lists:duplicate(300, Picture)) end),
    Forms = [next_form(Socket, Picture) || _ <- lists:seq(1, 300)],
    Plain = length([Form || Form <- Forms, Form =:= plain]),
    ?assert(Plain > 0),
    ?assertEqual(Before + Plain, uncompressed_total(C)),
    await_calm(C).

%% The browser reads nothing until 100 MB have been sent. Only their compressed form fits into its limit of 68M.
an_overload_keeps_a_slow_reader(C) ->
    case target:is_sanitized() of
        true -> {skip, "with the sanitizers, the silent browser can time out before all is compressed"};
        false -> overload_beside_a_slow_reader(C)
    end.

overload_beside_a_slow_reader(C) ->
    [Slow, Busy] = [joined(C, [?OFFER], Topic) || Topic <- ["slow", "busy"]],
    Last = joined(C, [], "last"),
    {Picture, Page} = {picture(), page()},
    Before = uncompressed_total(C),
    [begin
         broadcast(C, <<"busy">>, lists:duplicate(30, Picture)),
         broadcast(C, <<"slow">>, lists:duplicate(100, Page))
     end || _ <- lists:seq(1, 10)],
    broadcast(C, <<"last">>, [<<"done">>]),
    {plain, _, _} = next(Last),
    [next_form(Slow, Page) || _ <- lists:seq(1, 1000)],
    [next_form(Busy, Picture) || _ <- lists:seq(1, 300)],
    ?assert(uncompressed_total(C) > Before),
    await_calm(C).

%% Each round's pictures overload the node. Under load, the application may send a broadcast in several copies, so some have few recipients.
an_overload_compresses_a_broadcast_to_many(C) ->
    Room = [joined(C, [?OFFER], "room") || _ <- lists:seq(1, 40)],
    Busy = joined(C, [?OFFER], "load"),
    {Picture, Page} = {picture(), page()},
    Before = uncompressed_total(C),
    while_frozen(C, fun() ->
        [begin
             broadcast(C, <<"load">>, lists:duplicate(30, Picture)),
             broadcast(C, <<"room">>, [Page])
         end || _ <- lists:seq(1, 10)]
    end),
    [next_form(Busy, Picture) || _ <- lists:seq(1, 300)],
    Forms = [next_form(Socket, Page) || Socket <- Room, _ <- lists:seq(1, 10)],
    ?assert(uncompressed_total(C) > Before),
    ?assert(length([Form || Form <- Forms, Form =:= compressed]) > length(Forms) div 2),
    await_calm(C).

%% The pictures overload the node, and put the browser behind.
an_overload_keeps_the_order_for_a_browser_that_is_behind(C) ->
    Socket = joined(C, [?OFFER], "behind"),
    Last = joined(C, [], "sent"),
    Page = page(),
    Texts = lists:duplicate(100, picture()) ++ [<<Page/binary, (integer_to_binary(Number))/binary>> || Number <- lists:seq(1, 150)],
    while_frozen(C, fun() ->
        broadcast(C, <<"behind">>, Texts),
        broadcast(C, <<"sent">>, [<<"done">>])
    end),
    {plain, _, _} = next(Last),
    [next_form(Socket, Text) || Text <- Texts],
    await_calm(C).

viewers_share_a_limited_link(_) ->
    case netns:check_lines() of
        ok ->
            Net = netns:start_lines([#{}, #{delay_ms => 5, kbits => 20000}]),
            C = [{peer2, target:start_peer(netns:place(Net, 2))} | start_nodes(netns:place(Net, 1), "10.0.0.1")],
            try push_to_viewers(C) after given:no_nodes(C), netns:stop(Net) end;
        Skip ->
            Skip
    end.

%% Each viewer gets a page of its own. The pictures for a local browser make the burst longer than 100 ms on any machine.
push_to_viewers(C) ->
    Page = page(),
    Topics = [integer_to_binary(Number) || Number <- lists:seq(1, 100)],
    join_on(given:peer(1, C), C, ["pictures"]),
    Viewers = join_on(given:peer(2, C), C, Topics),
    while_frozen(C, fun() ->
        broadcast(C, <<"pictures">>, lists:duplicate(150, picture())),
        [broadcast(C, Topic, [Page]) || Topic <- Topics]
    end),
    Forms = ?ON(given:peer(2, C), [next_form(Socket, Page) || Socket <- Viewers]),
    ?assert(uncompressed_total(C) > 0),
    ?assertMatch(Count when Count < 50, length([Form || Form <- Forms, Form =:= plain])).

join_on(Peer, C, Topics) -> join_on(Peer, C, Topics, [?OFFER]).

join_on(Peer, C, Topics, Offers) ->
    ?ON(Peer, begin
        Owner = spawn(timer, sleep, [infinity]),
        Sockets = [joined(C, Offers, Topic) || Topic <- Topics],
        [ok = gen_tcp:controlling_process(Socket, Owner) || Socket <- Sockets],
        Sockets
    end).

%% These 40 MB are more than the connection holds, and more than a stop reads from other peers.
a_stop_delivers_the_pushes_that_wait_in_the_application(_) ->
    with_own_nodes(fun(C, Socket) ->
        Page = binary:copy(<<"a">>, 200000),
        while_frozen(C, fun() ->
            push_to_link(C, lists:duplicate(200, Page)),
            target:term(?config(target, C))
        end),
        [next_form(Socket, Page) || _ <- lists:seq(1, 200)],
        assert_clean_stop(C, Socket)
    end).

a_stop_does_not_wait_for_a_frozen_application(_) ->
    with_own_nodes(fun(C, Socket) ->
        #{ospid := OsPid} = given:peer(C),
        os:cmd("kill -STOP " ++ integer_to_list(OsPid)),
        target:term(?config(target, C)),
        try assert_clean_stop(C, Socket) after os:cmd("kill -CONT " ++ integer_to_list(OsPid)) end
    end).

with_own_nodes(Test) ->
    C = start_nodes(#{}, "127.0.0.1"),
    try Test(C, joined(C, [?OFFER], "t")) after target:await_exit(?config(target, C)), given:no_nodes(C) end.

%% A wait that runs out of time logs node.unfinished.
assert_clean_stop(C, Socket) ->
    ?assertEqual({closed, 1001}, next(Socket)),
    target:await_exit(?config(target, C)),
    ?assertEqual(nomatch, re:run(target:lines(?config(target, C)), "node.unfinished")).

%% These pages take four seconds, and an application without a backlog waits for two.
a_stopping_application_sends_its_backlog(_) ->
    with_backlog(45, [], fun(C, Socket, Page) ->
        stop_application(C, false),
        assert_pages_and_close(C, Socket, lists:duplicate(45, Page))
    end).

%% The session handles its pages only after the drain has begun, so the backlog follows the last batch.
a_drainer_sends_its_backlog(_) ->
    with_backlog(0, fun(C, Socket, Page) ->
        Pages = lists:duplicate(45, Page),
        ?ON(given:peer(C), hold_until_drain(processes_of(hermod_socket_session))),
        broadcast(C, <<"t">>, Pages),
        stop_application(C, []),
        assert_pages_and_close(C, Socket, Pages)
    end).

hold_until_drain([Session]) ->
    IsDraining = fun() -> lists:member({hermod_socket_session, drain}, element(2, process_info(Session, messages))) end,
    spawn(fun() -> erlang:suspend_process(Session), target:wait(IsDraining) end),
    target:wait(fun() -> process_info(Session, status) =:= {status, suspended} end).

assert_pages_and_close(C, Socket, Pages) ->
    ?ON(given:peer(C), [next_form(Socket, Page) || Page <- Pages]),
    ?assertEqual({closed, 1012}, ?ON(given:peer(C), next(Socket))).

%% These pages take 20 seconds. `docker stop' would kill the VM after ten, before the rest of the application has stopped.
a_drainer_gives_up_a_long_backlog(_) ->
    with_backlog(200, fun(C, _, _) ->
        assert_warning(C, "after waiting 7000 ms. Some browsers may miss", fun() -> stop_application(C, []) end)
    end).

assert_warning(C, Pattern, Stop) ->
    ok = ?ON(given:peer(C), logger:add_primary_filter(keep_warning, {fun keep_warning/2, none})),
    Stop(),
    ?assertMatch({match, _}, re:run(?ON(given:peer(C), persistent_term:get(warning)), Pattern)).

keep_warning(#{level := warning, msg := {Format, Arguments}}, _) when is_list(Format) ->
    persistent_term:put(warning, io_lib:format(Format, Arguments)),
    ignore;
keep_warning(_, _) ->
    ignore.

%% Linux may grow the receive buffer of the node to 32 MiB. The backlog must not fit in it.
a_drainer_gives_up_a_frozen_node(_) ->
    with_backlog(200, fun(C, _, _) ->
        assert_warning(C, "Some browsers may miss", fun() -> while_frozen(C, fun() -> stop_application(C, [{shutdown, infinity}]) end) end)
    end).

a_stopping_application_hurries_the_node(_) -> stop_behind_compression(false).
a_drainer_hurries_the_node(_) -> stop_behind_compression([]).

%% No machine compresses this gigabyte during the stop. Without a hurry, each paused browser would get at most two uncompressed pages.
stop_behind_compression(Drainer) ->
    C = start_nodes(#{}, "127.0.0.1"),
    try
        Sockets = [joined(C, [?OFFER], "t") || _ <- lists:seq(1, 5)],
        Page = << <<($a + Bit)>> || <<Bit:1>> <= rand:bytes(25000) >>,
        ?ON(given:peer(C), begin
            Sessions = processes_of(hermod_socket_session),
            [Session ! {socket_push, text, Page} || _ <- lists:seq(1, 1000), Session <- Sessions],
            ok
        end),
        stop_application(C, Drainer),
        ?assertMatch(Count when Count > 10, uncompressed_total(C)),
        lists:foreach(fun gen_tcp:close/1, Sockets)
    after given:no_nodes(C)
    end.

a_stopping_application_waits_for_a_large_buffer(_) -> stop_behind_large_buffer(false).
a_drainer_waits_for_a_large_buffer(_) -> stop_behind_large_buffer([]).

%% The VM's buffer takes all pages, and the end of the connection drops that buffer. A pause stands for slow compression.
stop_behind_large_buffer(Drainer) ->
    with_large_buffer(fun(C, Socket) ->
        Pages = lists:duplicate(60, binary:copy(<<"a">>, 200000)),
        while_frozen(C, fun() ->
            push_to_link(C, Pages),
            spawn(fun() -> stop_application(C, Drainer), os:cmd("kill -KILL " ++ integer_to_list(map_get(ospid, given:peer(C)))) end),
            timer:sleep(1000)
        end),
        [next_form(Socket, Page) || Page <- Pages],
        target:await_exit(given:peer(C))
    end).

a_stop_warns_of_an_unread_large_buffer(_) ->
    with_large_buffer(fun(C, _) ->
        Stop = fun() -> push_to_link(C, [<<"news">>]), stop_application(C, false) end,
        assert_warning(C, "Some browsers may miss", fun() -> while_frozen(C, Stop) end)
    end).

%% The buffer is empty when the stop begins. The page is still in the session's mailbox.
a_stop_warns_of_a_large_buffer_that_it_fills(_) ->
    with_large_buffer(fun(C, _) ->
        Peer = given:peer(C),
        [Session] = ?ON(Peer, processes_of(hermod_socket_session)),
        Holder = ?ON(Peer, spawn(fun() -> erlang:suspend_process(Session), timer:sleep(infinity) end)),
        ?ON(Peer, target:wait(fun() -> process_info(Session, status) =:= {status, suspended} end)),
        broadcast(C, <<"t">>, [<<"news">>]),
        {_, Stopping} = spawn_monitor(fun() -> assert_warning(C, "Some browsers may miss", fun() -> stop_application(C, false) end) end),
        ?ON(Peer, target:wait(fun() -> lists:keymember({hermod_socket_session, flush}, 3, element(2, process_info(Session, messages))) end)),
        while_frozen(C, fun() ->
            ?ON(Peer, exit(Holder, kill)),
            receive {'DOWN', Stopping, _, _, Reason} -> ?assertEqual(normal, Reason) end
        end)
    end).

%% Otherwise one frozen node would use up the time in which the browsers of all nodes drain.
a_large_buffer_delays_no_batch(_) ->
    with_large_buffer(fun(C, _) ->
        [Session] = ?ON(given:peer(C), processes_of(hermod_socket_session)),
        ?ON(given:peer(C), spawn(fun() ->
            Monitor = monitor(process, Session),
            receive {'DOWN', Monitor, _, _, Reason} -> persistent_term:put(reason, Reason) end
        end)),
        while_frozen(C, fun() -> push_to_link(C, [<<"news">>]), stop_application(C, [{shutdown, 4000}]) end),
        ?assertEqual({shutdown, draining}, ?ON(given:peer(C), persistent_term:get(reason, none)))
    end).

%% The browser can then try another node. The suspended server stands for its wait for a frozen node.
a_stop_delays_no_new_browser(_) ->
    with_usual_buffer(fun(C, _) ->
        ?ON(given:peer(C), begin
            Server = whereis(?SOCKET),
            [Session] = processes_of(hermod_socket_session),
            Caller = self(),
            spawn(fun() ->
                erlang:suspend_process(Session),
                spawn(gen_server, stop, [Server]),
                target:wait(fun() -> lists:keymember({hermod_socket_session, flush}, 3, element(2, process_info(Session, messages))) end),
                Caller ! {held, erlang:suspend_process(Server)},
                timer:sleep(infinity)
            end),
            ?EXPECT({held, true})
        end),
        ?assertMatch({error, {503, _}}, socket_SUITE:at(proplists:get_value(port, C), "/socket/websocket?vsn=2.0.0"))
    end).

%% OTP 29 halts right after the application's stop, and loses what the node has not read. These pages fit into the VM's own buffer.
a_stop_waits_until_the_node_has_read(_) ->
    with_backlog(0, fun(C, _, Page) ->
        #{node := Node} = ?config(target, C),
        Received = fun() -> map_get(hermod_received_bytes_total, ?ON(given:peer(C), erpc:call(Node, hermod, metrics, []))) end,
        Before = Received(),
        ok = ?ON(given:peer(C), logger:add_primary_filter(keep_warning, {fun keep_warning/2, none})),
        {Unsent, Warning} = ?ON(given:peer(C), begin
            [?ENDPOINT:broadcast(<<"t">>, <<"news">>, #{text => Page}) || _ <- [1, 2, 3]],
            ok = gen_server:stop(?SOCKET, shutdown, ?PATIENCE),
            {_, Connection} = lists:keyfind(Node, 1, erlang:system_info(dist_ctrl)),
            {element(2, erlang:port_info(Connection, queue_size)), persistent_term:get(warning, none)}
        end),
        ?assert(Unsent < 1000 orelse Warning =/= none, Unsent),
        ?assert(Received() - Before > 3 * byte_size(Page))
    end).

a_stop_warns_of_a_frozen_node(_) ->
    with_usual_buffer(fun(C, _) ->
        Stop = fun() -> broadcast(C, <<"t">>, [<<"news">>]), stop_application(C, false) end,
        assert_warning(C, "Some browsers may miss", fun() -> while_frozen(C, Stop) end)
    end).

%% A stop's last wait may have little time left. The stop must still warn of output that is older than that time.
a_short_wait_reports_older_output(_) ->
    with_large_buffer(fun(C, _) ->
        #{node := Node} = ?config(target, C),
        Channels = ?ON(given:peer(C), erpc:call(Node, erlang, whereis, [channels])),
        [Link] = ?ON(given:peer(C), processes_of(hermod_socket_link)),
        while_frozen(C, fun() ->
            push_to_link(C, [<<"news">>]),
            ?assertMatch(backlog, ?ON(given:peer(C), begin
                _ = hermod_socket_link:sessions(Link),
                timer:sleep(200),
                hermod_socket_hurry:await_nodes(erlang:monotonic_time(millisecond) + 100, #{Channels => Link})
            end))
        end)
    end).

with_usual_buffer(Test) -> with_flags([], Test).
with_large_buffer(Test) -> with_flags(["+zdbbl", "131072"], Test).

with_flags(Flags, Test) ->
    C = start_nodes(#{args => Flags}, #{}, "127.0.0.1"),
    try Test(C, joined(C, [?OFFER], "t")) after given:no_nodes(C) end.

%% A limited link between the application and the node stands for slow compression, whose pace depends on the machine.
with_backlog(Count, Test) -> with_backlog(Count, [?OFFER], Test).

with_backlog(Count, Offers, Test) ->
    case netns:check_limit() of
        ok ->
            {ok, Net} = netns:start(2),
            netns:limit(Net, 1, "16mbit"),
            SmallBuffer = ["-kernel", "inet_dist_listen_options", "[{sndbuf, 65536}]"],
            C = start_nodes(maps:put(args, SmallBuffer, netns:place(Net, 1)), netns:place(Net, 2), "10.0.0.2"),
            try
                [Socket] = join_on(given:peer(C), C, ["t"], Offers),
                Page = binary:copy(<<"a">>, 200000),
                while_frozen(C, fun() -> push_to_link(C, lists:duplicate(Count, Page)) end),
                Test(C, Socket, Page)
            after given:no_nodes(C), netns:stop(Net)
            end;
        Skip ->
            Skip
    end.

%% An application's master kills the processes that its supervisors have left.
stop_application(C, Drainer) ->
    ?ON(given:peer(C), begin
        persistent_term:put(mount_options, [{drainer, Drainer}]),
        ok = gen_server:stop(?SOCKET, shutdown, ?PATIENCE),
        [exit(Link, kill) || Link <- processes_of(hermod_socket_link)]
    end).

push_to_link(C, Pages) ->
    broadcast(C, <<"t">>, Pages),
    ?ON(given:peer(C), [sys:get_state(Pid) || Pid <- processes_of(hermod_socket_session)]).

processes_of(Module) -> [Pid || Pid <- processes(), element(1, proc_lib:translate_initial_call(Pid)) =:= Module].

%% ---- load

picture() -> base64:encode(rand:bytes(75000)).
page() -> iolist_to_binary([io_lib:format("<tr><td>Product ~5..0b</td></tr>", [Row]) || Row <- lists:seq(1, 3200)]).

broadcast(C, Topic, Texts) ->
    ?ON(given:peer(C), [?ENDPOINT:broadcast(Topic, <<"news">>, #{text => Text}) || Text <- Texts]).

%% The node then finds all the messages at once, however slowly the application has made them.
while_frozen(C, Send) ->
    target:sigstop(?config(target, C)),
    try Send() after target:sigcont(?config(target, C)) end.

next_form(Socket, Text) ->
    {Form, Message, _} = next(Socket),
    ?assertNotEqual(nomatch, binary:match(Message, binary:part(Text, byte_size(Text), -100))),
    Form.

await_calm(C) ->
    Socket = joined(C, [?OFFER], "calm"),
    target:wait(fun() ->
        broadcast(C, <<"calm">>, [binary:copy(<<"a">>, 1000)]),
        element(1, next(Socket)) =:= compressed
    end),
    ok = gen_tcp:close(Socket).

uncompressed_total(C) ->
    #{node := Node} = ?config(target, C),
    #{hermod_channels_uncompressed_total := Count} = ?ON(given:peer(C), erpc:call(Node, hermod, metrics, [])),
    Count.

%% ---- a bare client

open(C, Mount, Offers) ->
    {ok, Socket} = gen_tcp:connect(proplists:get_value(address, C), proplists:get_value(port, C), [binary, {active, false}, {packet, http}]),
    ok = gen_tcp:send(Socket, ["GET ", Mount, "/websocket?vsn=2.0.0 HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n",
                               "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: ", base64:encode(<<0:128>>), "\r\n",
                               [["Sec-WebSocket-Extensions: ", Offer, "\r\n"] || Offer <- Offers], "\r\n"]),
    {http_response, _, 101, _} = read(Socket, 0),
    {Socket, extensions(Socket)}.

extensions(Socket) ->
    case read(Socket, 0) of
        {http_header, _, _, Name, Value} -> [Value || Name =:= "Sec-WebSocket-Extensions"] ++ extensions(Socket);
        http_eoh -> ok = inet:setopts(Socket, [{packet, raw}]), []
    end.

joined(C, Offers, Topic) ->
    {Socket, _} = open(C, "/compressed", Offers),
    ok = gen_tcp:send(Socket, browser:mask({1, 0, 1, iolist_to_binary(["[\"1\",\"1\",\"", Topic, "\",\"phx_join\",{}]"])})),
    {plain, _, _} = next(Socket),
    Socket.

answer(C, Offers, Frame) ->
    Socket = joined(C, Offers, "t"),
    _ = gen_tcp:send(Socket, browser:mask(Frame)),
    next(Socket).

assert_echoed(Socket, Frames) ->
    ok = gen_tcp:send(Socket, lists:map(fun browser:mask/1, Frames)),
    {_, Reply, _} = next(Socket),
    ?assertMatch([_, _, _, _, #{<<"response">> := #{<<"got">> := #{<<"end">> := 1}}}], json_text:read(Reply)).

echo(Bytes) ->
    {Front, Back} = {<<"[\"1\",\"2\",\"t\",\"echo\",{">>, <<"\"end\":1}]">>},
    iolist_to_binary([Front, binary:copy(<<" ">>, Bytes - byte_size(Front) - byte_size(Back)), Back]).

%% Returns the message's form, its text, and its size on the wire.
next(Socket) ->
    <<1:1, Reserved:3, Opcode:4, Length>> = read(Socket, 2),
    Size = case Length of
        126 -> binary:decode_unsigned(read(Socket, 2));
        127 -> binary:decode_unsigned(read(Socket, 8));
        _ -> Length
    end,
    case {Reserved, Opcode, read(Socket, Size)} of
        {0, 8, <<Code:16, _/binary>>} -> {closed, Code};
        {0, 1, Text} -> {plain, Text, Size};
        {?RSV1, 1, Payload} -> {compressed, zlib:unzip([Payload, <<0, 0, 255, 255>>, zlib:zip(<<>>)]), Size}
    end.

read(Socket, Size) ->
    {ok, Data} = gen_tcp:recv(Socket, Size, ?PATIENCE),
    Data.

deflate(Text, Level) ->
    Stream = zlib:open(),
    ok = zlib:deflateInit(Stream, Level, deflated, -15, 8, default),
    Flushed = iolist_to_binary(zlib:deflate(Stream, Text, sync)),
    binary:part(Flushed, 0, byte_size(Flushed) - 4).
