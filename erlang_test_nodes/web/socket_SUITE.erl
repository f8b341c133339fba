%% Browsers on Hermod whose socket is handled by an application (Hermod.Socket). socket.ex and phoenix.ex restate what it calls,
%% and how Phoenix sends a broadcast. The application then decides who is refused, who gets a broadcast, and what a crash affects.
-module(socket_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(SOCKET, 'Elixir.Conformance.Socket').
-define(FRAMES, 'Elixir.Conformance.Frames').
-define(ENDPOINT, 'Elixir.Conformance.Endpoint').
-define(PHOENIX_ENDPOINT, 'Elixir.Conformance.PhoenixEndpoint').

all() ->
    [who_is_refused_is_refused_at_the_door, one_connect_for_all_topics, any_payload_is_taken, what_nobody_can_read_costs_one_message, a_late_answer_comes,
     a_crash_costs_one_channel, an_intercepted_broadcast_is_seen_by_whom_it_is_for, who_sends_it_may_be_left_out, a_broadcast_crosses_the_network_once,
     what_one_is_sent_keeps_its_order, the_application_may_disconnect, the_socket_hears_of_the_end, fullsweep_after_applies_to_the_session,
     a_yes_that_is_too_late_is_a_no, a_flood_has_to_wait, who_comes_back_finds_the_application_again,
     an_application_that_is_away_is_said_so, other_paths_are_other_sockets, several_nodes_share_them, wrong_options_are_named,
     the_options_of_the_mount_count, a_socket_is_served_where_it_is_mounted, each_path_finds_its_socket, a_socket_that_is_away_is_not_unmounted,
     a_message_over_the_output_limit_arrives, a_transport_returns_what_websock_allows, equal_broadcasts_all_arrive,
     a_silent_node_is_skipped, a_drainer_closes_in_batches, a_drainer_has_a_time_limit, a_drainer_skips_what_is_stuck,
     a_stop_sends_the_last_broadcasts, the_uri_and_the_origin_follow_rewrite_on, linked_processes_exit_with_the_socket,
     linked_processes_exit_after_a_refusal, a_shared_process_exits_with_its_last_socket, linked_processes_fare_as_on_the_adapter].

init_per_suite(C) ->
    case target:kind() of
        hermod ->
            P = target:start_peer(),
            serve(P),
            T = node_for(P, []),
            [{target, T}, {peer1, P}, {port, listens(T)} | C];
        beam -> {skip, "on a BEAM this is Phoenix itself"}
    end.
end_per_suite(C) -> given:no_nodes(C).

node_for(#{node := Node}, More) ->
    Server = lists:flatten(io_lib:format("{~p, '~s'}", [?SOCKET, Node])),
    target:start(#{subject => false, connect => [Node], args => ["--channels", "0", "--channels-socket", Server | More]}).

%% Starts the application on a peer.
serve(P) -> serve(P, ?ENDPOINT).
serve(P, Endpoint) ->
    Application = filename:join([filename:dirname(filename:dirname(code:which(target))), "lib", "hermod", "ebin"]),
    ?ON(P, begin
        true = code:add_patha(Application),
        spawn(fun() ->
            process_flag(trap_exit, true), % the endpoint survives the exit of Hermod.Socket
            {ok, _} = application:ensure_all_started(elixir),
            {ok, _} = ?ENDPOINT:start_link(),
            {ok, _} = hermod_socket:start_link([{socket, ?SOCKET}, {endpoint, Endpoint}]),
            {ok, _} = hermod_socket:start_link([{socket, ?FRAMES}, {endpoint, ?ENDPOINT}]),
            receive stop -> exit(shutdown) end
        end),
        target:wait(fun() -> whereis(?FRAMES) =/= undefined end)
    end).

listens(T) ->
    {match, [Port]} = re:run(target:await_line(T, "channels.listen ws://127"), "127\\.0\\.0\\.1:(\\d+)/", [{capture, all_but_first, list}]),
    list_to_integer(Port).

browser(C, User) -> {ok, B} = connect(C, #{<<"user">> => User}), B.
connect(C, Params) -> browser:connect(?config(port, C), #{params => Params}).
joined(C, User, T) ->
    B = browser(C, User),
    {ok, _} = browser:join(B, T),
    B.
topic() -> list_to_binary(target:unique("room:")).
broadcast(C, T, Event, Payload) -> ?ON(given:peer(C), ?ENDPOINT:broadcast(T, Event, Payload)).

%% ----

who_is_refused_is_refused_at_the_door(C) ->
    {error, {403, _}} = connect(C, #{<<"token">> => <<"bad">>}),
    {error, {503, _}} = connect(C, #{<<"token">> => <<"crash">>}),
    {ok, _} = connect(C, #{<<"user">> => <<"ann">>}),
    %% a query that cannot be parsed does not crash the application
    {error, {403, _}} = browser:connect(?config(port, C), #{vsn => "2.0.0&user=%zz"}).

one_connect_for_all_topics(C) ->
    B = browser(C, <<"ann">>),
    {ok, #{<<"pid">> := Pid}} = browser:join(B, topic()),
    T = topic(),
    {ok, #{<<"pid">> := Pid}} = browser:join(B, T),
    {ok, #{<<"info">> := Info}} = browser:push(B, T, <<"info">>, #{}),
    %% the order of the keys depends on the OTP release
    {match, _} = re:run(Info, "peer_data: %{[^}]*address: {127, 0, 0, 1}"),
    {match, _} = re:run(Info, "peer_data: %{.*port: [1-9]"),
    {ok, _} = browser:heartbeat(B).

the_options_of_the_mount_count(C) ->
    Node = node_for(given:peer(C), ["--channels-origin", "*"]),
    Url = "ws://127.0.0.1:" ++ integer_to_list(listens(Node)) ++ "/team/red/7",
    {ok, B} = browser:connect(Url, #{params => #{<<"team">> => <<"blue">>}, auth_token => "t0k?en>>", origin => "http://app.test"}),
    T = topic(),
    {ok, _} = browser:join(B, T),
    ?assertEqual({ok, #{<<"team">> => <<"red">>, <<"auth_token">> => <<"t0k?en>>">>, <<"protocols">> => <<"phoenix">>, <<"session">> => <<"unchecked">>,
                        <<"max_channels_per_transport">> => 3, <<"max_parse_heap_size">> => 5000}},
                 browser:push(B, T, <<"team">>, #{})),
    {error, {403, _}} = browser:connect(Url, #{origin => "http://other.test"}),
    target:stop(Node).

the_uri_and_the_origin_follow_rewrite_on(C) ->
    Host = "://127.0.0.1:" ++ integer_to_list(?config(port, C)),
    {Http, Https, Forwarded} = {"http" ++ Host, "https" ++ Host, ["X-Forwarded-Proto: https"]},
    Uri = fun(Origin, Headers) ->
        case browser:connect("ws" ++ Host ++ "/live", #{origin => Origin, headers => Headers}) of
            {ok, B} -> uri(B);
            {error, {Status, _}} -> Status
        end
    end,
    Uris = fun(Headers) -> [Uri(Origin, Headers) || Origin <- [Http, Https, "https://127.0.0.1:1"]] end,
    ?assertEqual([Http, 403, 403], Uris(Forwarded)),
    [begin
        ?ON(given:peer(C), persistent_term:put(force_ssl, Setting)),
        ?assertEqual([Http, 403, 403], Uris([])),
        ?assertEqual(Expected, Uris(Forwarded))
     end || {Setting, Expected} <- [{[{rewrite_on, [x_forwarded_proto]}], [403, Https, 403]},
                                    {[{hsts, true}], [Http, 403, 403]},
                                    {nil, [Http, 403, 403]}]].

uri(B) ->
    T = topic(),
    {ok, _} = browser:join(B, T),
    {ok, #{<<"uri">> := Uri}} = browser:push(B, T, <<"team">>, #{}),
    binary_to_list(Uri).

at(Port, Path) -> browser:connect("ws://127.0.0.1:" ++ integer_to_list(Port), #{transport => Path}).
server(C, Name) -> lists:flatten(io_lib:format("{~p, '~s'}", [Name, maps:get(node, ?config(peer1, C))])).

a_socket_is_served_where_it_is_mounted(C) ->
    T = topic(),
    [begin
        {ok, B} = at(?config(port, C), Path),
        {ok, _} = browser:join(B, T),
        ?assertMatch({ok, #{<<"team">> := Team}}, browser:push(B, T, <<"team">>, #{}))
     end || {Path, Team} <- [{"/orgs/org-red/ws", <<"red">>}, {"/bare", nil}, {"/bare/", nil}, {"/files/a/b", [<<"a">>, <<"b">>]}]],
    {ok, _} = at(?config(port, C), "/socket/websocket/"),
    [?assertMatch({Path, {error, {404, _}}}, {Path, at(?config(port, C), Path)})
     || Path <- ["/polling/websocket", "/other/websocket", "/frames/websocket", "/orgs/red/ws", "/bare/websocket", "/socket", "/"]].

%% Servers are asked in turn, so each path is tried with each of them first.
each_path_finds_its_socket(C) ->
    T = target:start(#{subject => false, connect => [maps:get(node, given:peer(C))],
                       args => ["--channels", "0", "--channels-socket", server(C, ?FRAMES), "--channels-socket", "/orgs=" ++ server(C, ?SOCKET)]}),
    Port = listens(T),
    [{ok, _} = at(Port, Path) || Path <- ["/frames/websocket", "/orgs/org-red/ws"], _ <- [1, 2]],
    [{error, {404, _}} = at(Port, Path) || Path <- ["/socket/websocket", "/orgs/websocket"], _ <- [1, 2]],
    target:stop(T).

a_socket_that_is_away_is_not_unmounted(C) ->
    T = node_for(given:peer(C), ["--channels-socket", server(C, nobody)]),
    Port = listens(T),
    [{error, {503, _}} = at(Port, "/frames/websocket") || _ <- [1, 2]],
    target:stop(T).

a_message_over_the_output_limit_arrives(C) ->
    Node = node_for(given:peer(C), ["--channels-output", "4K"]),
    T = topic(),
    B = joined([{port, listens(Node)} | C], <<"ann">>, T),
    Text = binary:copy(<<"x">>, 200000),
    [{ok, #{<<"got">> := Text}} = browser:push(B, T, <<"echo">>, Text) || _ <- [1, 2]],
    target:stop(Node).

a_transport_returns_what_websock_allows(C) ->
    Node = node_for(given:peer(C), ["--channels-socket", server(C, ?FRAMES)]),
    Url = "ws://127.0.0.1:" ++ integer_to_list(listens(Node)) ++ "/frames",
    Hears = fun(Who, Frames) ->
        ?assertEqual(Frames, [case browser:next(Who) of {stray, [_, _, _, Event, _]} -> Event; Other -> Other end || _ <- Frames])
    end,
    {ok, B} = browser:connect(Url),
    Hears(B, [<<"welcome">>]),
    [begin browser:frame(B, Opcode, Data), Hears(B, Expected) end
     || {Opcode, Data, Expected} <- [{1, <<"list">>, [<<"one">>, {pong, <<>>}, <<"two">>]},
                                     {1, <<"ping">>, [<<"pong there">>]},
                                     {9, <<"hi">>, [{pong, <<"hi">>}, <<"ping hi">>]},
                                     {1, <<"stop">>, [<<"bye">>, {closed, 4000}]}]],
    {ok, Stopped} = browser:connect(Url, #{params => #{<<"stop">> => <<"1">>}}),
    Hears(Stopped, [<<"full">>, {closed, 4001}]),
    target:stop(Node).

any_payload_is_taken(C) ->
    T = topic(),
    B = joined(C, <<"ann">>, T),
    Deep = lists:foldl(fun(_, Acc) -> [Acc] end, [], lists:seq(1, 300)),
    [{ok, #{<<"got">> := Payload}} = browser:push(B, T, <<"echo">>, Payload) || Payload <- [#{}, [1, 2], <<"text">>, nil, 7, Deep]].

%% json_text refuses 1e999, as Jason does.
what_nobody_can_read_costs_one_message(C) ->
    T = topic(),
    B = joined(C, <<"ann">>, T),
    ok = browser:frame(B, 1, <<"[\"1\",\"77\",\"", T/binary, "\",\"echo\",{\"a\":nothing}]">>),
    {stray, [_, <<"77">>, T, <<"phx_reply">>, #{<<"status">> := <<"error">>}]} = browser:next(B),
    {ok, _} = browser:push(B, T, <<"echo">>, #{}).

a_late_answer_comes(C) ->
    T = topic(),
    {ok, #{<<"late">> := true}} = browser:push(joined(C, <<"ann">>, T), T, <<"later">>, #{}).

a_crash_costs_one_channel(C) ->
    {T, Other} = {topic(), topic()},
    [Ann, Bob] = [joined(C, User, T) || User <- [<<"ann">>, <<"bob">>]],
    {ok, _} = browser:join(Ann, Other),
    browser:cast(Ann, T, <<"crash">>, #{}),
    {T, <<"phx_error">>, _} = browser:next(Ann),
    [{ok, _} = browser:push(B, Where, <<"echo">>, #{}) || {B, Where} <- [{Ann, Other}, {Bob, T}]],
    {ok, _} = browser:join(Ann, T).

an_intercepted_broadcast_is_seen_by_whom_it_is_for(C) ->
    T = topic(),
    [Ann, Bob] = [joined(C, User, T) || User <- [<<"ann">>, <<"bob">>]],
    broadcast(C, T, <<"secret">>, #{<<"for">> => <<"bob">>}),
    {T, <<"secret">>, _} = browser:next(Bob),
    broadcast(C, T, <<"said">>, #{}),
    [{T, <<"said">>, _} = browser:next(B) || B <- [Ann, Bob]].

who_sends_it_may_be_left_out(C) ->
    T = topic(),
    [Ann | Others] = [joined(C, <<"ann">>, T) || _ <- lists:seq(1, 20)],
    [begin
        {ok, _} = browser:push(Ann, T, <<"others">>, #{n => N}),
        [{T, <<"said">>, #{<<"n">> := N}} = browser:next(B) || B <- Others]
    end || N <- lists:seq(1, 20)],
    broadcast(C, T, <<"all">>, #{}),
    [{T, <<"all">>, _} = browser:next(B) || B <- [Ann | Others]].

%% This holds from the second broadcast on, when the node knows the subscribers.
a_broadcast_crosses_the_network_once(C) ->
    T = topic(),
    Node = given:target(C),
    Browsers = [joined(C, <<"ann">>, T) || _ <- lists:seq(1, 200)],
    Say = fun() ->
        Before = ?ON(given:peer(C), sent_to(Node)),
        broadcast(C, T, <<"said">>, #{text => binary:copy(<<"x">>, 200)}),
        [{T, <<"said">>, _} = browser:next(B) || B <- Browsers],
        ?ON(given:peer(C), sent_to(Node)) - Before
    end,
    Say(),
    target:wait(fun() -> Say() < 600 end).

equal_broadcasts_all_arrive(C) ->
    Burst = [<<"a">>, <<"a">>, <<"b">>, <<"a">>],
    T = topic(),
    Browsers = [joined(C, <<"ann">>, T) || _ <- lists:seq(1, 20)],
    Events = Burst ++ Burst ++ [<<"end">>],
    ?ON(given:peer(C), [?ENDPOINT:broadcast(T, Event, #{}) || Event <- Events]),
    [{T, Event, _} = browser:next(B) || B <- Browsers, Event <- Events].

sent_to(Node) ->
    {Node, Port} = lists:keyfind(Node, 1, erlang:system_info(dist_ctrl)),
    {ok, [{send_oct, Bytes}]} = inet:getstat(Port, [send_oct]),
    Bytes.

what_one_is_sent_keeps_its_order(C) ->
    T = topic(),
    [Ann | Others] = [joined(C, <<"ann">>, T) || _ <- lists:seq(1, 50)],
    Numbers = lists:seq(1, 100),
    [browser:cast(Ann, T, <<"said">>, #{n => N}) || N <- Numbers],
    [{T, <<"said">>, #{<<"n">> := N}} = heard(B, T) || B <- [Ann | Others], N <- Numbers].

%% Returns what the browser received, except for the replies that it did not wait for.
heard(B, T) ->
    case browser:next(B) of
        {stray, [_, _, T, <<"phx_reply">>, _]} -> heard(B, T);
        Heard -> Heard
    end.

the_application_may_disconnect(C) ->
    [Ann, Bob] = [browser(C, User) || User <- [<<"gone">>, <<"bob">>]],
    broadcast(C, <<"users:gone">>, <<"disconnect">>, #{}),
    {closed, 1011} = browser:next(Ann),
    Again = browser(C, <<"gone">>),
    broadcast(C, <<"users:gone">>, <<"disconnect">>, #{code => 1001}),
    {closed, 1001} = browser:next(Again),
    {ok, _} = browser:heartbeat(Bob).

the_socket_hears_of_the_end(C) ->
    B = browser(C, <<"leaver">>),
    normal = why_it_ends(C, <<"leaver">>, fun() -> browser:close(B) end).

%% This process traps exits. It gets terminate's broadcast, one 'EXIT' and the 'DOWN'.
linked_processes_exit_with_the_socket(C) ->
    Other = browser(C, <<"bob">>),
    Leave = fun(B, _) -> browser:close(B), {closed, _} = browser:next(B) end,
    Stop = fun(Reason, Code) -> fun(B, Session) -> Session ! {stop, Reason}, {closed, Code} = browser:next(B) end end,
    [?ON(given:peer(C), begin
        process_flag(trap_exit, true),
        register(trapping, self()),
        Task = start_task(),
        ?ENDPOINT:subscribe(<<"ends">>, nil),
        {ok, B} = connect(C, #{<<"user">> => <<"linker">>, <<"link">> => <<"task trapping">>}),
        unregister(trapping),
        {links, [Session]} = process_info(Task, links),
        monitor(process, Session),
        End(B, Session),
        ?assertEqual(Signal, exit_reason(Task)),
        ?assertEqual(Reason, exit_reason(Session)),
        ?assertEqual([{terminate, Reason}, {exit, Signal}], last_signals(Session))
     end) || {End, Reason, Signal} <- [{Leave, normal, {shutdown, closed}},
                                       {Stop(normal, 1000), normal, {shutdown, closed}},
                                       {Stop({shutdown, own}, 1011), {shutdown, own}, {shutdown, own}}]],
    {ok, _} = browser:heartbeat(Other).

linked_processes_exit_after_a_refusal(C) ->
    Other = browser(C, <<"bob">>),
    ?ON(given:peer(C), begin
        Task = start_task(),
        {error, {403, _}} = connect(C, #{<<"token">> => <<"bad">>, <<"link">> => <<"task">>}),
        ?assertEqual({shutdown, closed}, exit_reason(Task))
    end),
    {ok, _} = browser:heartbeat(Other).

a_shared_process_exits_with_its_last_socket(C) ->
    ?ON(given:peer(C), begin
        Task = start_task(),
        {ok, First} = connect(C, #{<<"user">> => <<"first">>, <<"link">> => <<"task">>}),
        {links, [Session]} = process_info(Task, links),
        {ok, Last} = connect(C, #{<<"user">> => <<"last">>, <<"link">> => <<"task">>}),
        browser:close(First),
        given:gone(Session),
        ?assertMatch({links, [_]}, process_info(Task, links)),
        browser:close(Last),
        ?assertEqual({shutdown, closed}, exit_reason(Task))
    end).

%% Before 1.7.10, Phoenix says `nil' for Cowboy. So does a module that only imitates an endpoint.
linked_processes_fare_as_on_the_adapter(C) ->
    Peer = target:start_peer(),
    serve(Peer, ?PHOENIX_ENDPOINT),
    T = node_for(Peer, []),
    Phoenix = [{peer1, Peer}, {port, listens(T)} | C],
    Closed = {shutdown, closed},
    [?assertEqual({Adapter, Visit, Reason}, {Adapter, Visit, linked_task_ends_with(Application, Adapter, Visit)})
     || {Application, Adapter, Reason} <- [{Phoenix, 'Elixir.Phoenix.Endpoint.Cowboy2Adapter', finished},
                                           {Phoenix, nil, finished},
                                           {Phoenix, 'Elixir.Bandit.PhoenixAdapter', Closed},
                                           {Phoenix, 'Elixir.Other.Adapter', Closed},
                                           {C, nil, Closed}],
        Visit <- [leaves, is_refused, is_stopped]],
    target:stop(T),
    target:kill(Peer).

%% The task is told to finish only after its socket has exited.
linked_task_ends_with(C, Adapter, Visit) ->
    ?ON(given:peer(C), begin
        persistent_term:put(adapter, Adapter),
        {Task, _} = spawn_monitor(fun() -> receive finish -> exit(finished) end end),
        register(task, Task),
        given:gone(visit(C, Visit)),
        Task ! finish,
        persistent_term:erase(adapter),
        exit_reason(Task)
    end).

%% Returns the socket's process. Its connect/3 links the task, and then waits for a decision.
visit(C, Visit) ->
    Parent = self(),
    spawn_link(fun() ->
        target:wait(fun() -> is_pid(whereis(slow_connect)) end),
        Session = whereis(slow_connect),
        Session ! case Visit of is_refused -> refuse; _ -> go_on end,
        Parent ! {session, Session}
    end),
    Result = connect(C, #{<<"token">> => <<"slow">>, <<"link">> => <<"task">>}),
    Session = receive {session, Pid} -> Pid end,
    case {Visit, Result} of
        {leaves, {ok, B}} -> browser:close(B);
        {is_stopped, {ok, _}} -> Session ! {stop, normal};
        {is_refused, {error, {403, _}}} -> ok
    end,
    Session.

start_task() ->
    {Task, _} = spawn_monitor(timer, sleep, [?PATIENCE]),
    register(task, Task),
    Task.

exit_reason(Pid) -> receive {'DOWN', _, process, Pid, Reason} -> Reason end.

last_signals(Session) ->
    receive
        {broadcast, #{payload := {<<"linker">>, Reason}}} -> [{terminate, Reason} | last_signals(Session)];
        {'EXIT', Session, Reason} -> [{exit, Reason} | last_signals(Session)]
    after 200 -> []
    end.

%% Returns the reason that terminate gets, which the socket broadcasts.
why_it_ends(C, User, Fun) ->
    Hears = ?ON(given:peer(C), begin
        Us = self(),
        Pid = spawn(fun() ->
            ?ENDPOINT:subscribe(<<"ends">>, nil),
            Us ! subscribed,
            receive {broadcast, #{payload := {User, Reason}}} -> receive {why, From} -> From ! {ended, Reason} end end
        end),
        receive subscribed -> Pid end
    end),
    Fun(),
    ?ON(given:peer(C), begin Hears ! {why, self()}, receive {ended, Reason} -> Reason end end).

fullsweep_after_applies_to_the_session(C) ->
    {ok, B} = at(?config(port, C), "/files/a"),
    {ok, #{<<"pid">> := Text}} = browser:join(B, topic()),
    Pid = string:trim(binary_to_list(Text), leading, "#PID"),
    {garbage_collection, Info} = ?ON(given:peer(C), process_info(list_to_pid(Pid), garbage_collection)),
    ?assertEqual(7, proplists:get_value(fullsweep_after, Info)).

%% The browser was told to retry. The application would not otherwise learn that the browser has gone.
a_yes_that_is_too_late_is_a_no(C) ->
    T = node_for(given:peer(C), ["--channels-timeout", "1"]),
    Here = [{port, listens(T)} | C],
    normal = why_it_ends(C, <<"late">>, fun() ->
        {error, {503, _}} = connect(Here, #{<<"token">> => <<"slow">>, <<"user">> => <<"late">>}),
        ?ON(given:peer(C), slow_connect ! go_on)
    end),
    target:stop(T).

a_flood_has_to_wait(C) ->
    T = topic(),
    B = joined(C, <<"ann">>, T),
    [browser:cast(B, T, <<"echo">>, #{n => N}) || N <- lists:seq(1, 3000)],
    {ok, #{<<"got">> := #{<<"last">> := true}}} = browser:push(B, T, <<"echo">>, #{last => true}).

who_comes_back_finds_the_application_again(C) ->
    P = target:start_peer(),
    serve(P),
    T = node_for(P, []),
    Here = [{port, listens(T)} | C],
    B = browser(Here, <<"ann">>),
    ?ON(P, exit(whereis(?SOCKET), kill)),
    {closed, 1012} = browser:next(B),
    target:kill(P),
    target:wait(fun() -> case connect(Here, #{}) of {error, {503, _}} -> true; _ -> false end end),
    target:stop(T).

an_application_that_is_away_is_said_so(_) ->
    T = node_for(#{node => list_to_atom("nobody@" ++ target:host())}, []),
    {error, {503, _}} = browser:connect(listens(T)),
    target:await_line(T, "channels.server no application"),
    target:stop(T).

%% The other paths use the --channel topics.
other_paths_are_other_sockets(C) ->
    #{node := Node} = given:peer(C),
    Server = lists:flatten(io_lib:format("/socket={~p, '~s'}", [?SOCKET, Node])),
    T = target:start(#{subject => false, connect => [Node], args => ["--channels", "0", "--channels-socket", Server, "--channel", "news:*"]}),
    Url = "ws://127.0.0.1:" ++ integer_to_list(listens(T)),
    {ok, A} = browser:connect(Url ++ "/socket", #{params => #{<<"user">> => <<"ann">>}}),
    {ok, #{<<"pid">> := _}} = browser:join(A, topic()),
    {ok, B} = browser:connect(Url ++ "/other"),
    {ok, Nothing} = browser:join(B, <<"news:1">>),
    ?assertEqual(#{}, Nothing),
    target:stop(T).

several_nodes_share_them(C) ->
    #{node := First} = given:peer(C),
    Other = target:start_peer(),
    serve(Other),
    T = node_for(Other, ["--channels-socket", lists:flatten(io_lib:format("{~p, '~s'}", [?SOCKET, First]))]),
    Here = [{port, listens(T)} | C],
    Count = fun(P) -> ?ON(P, length('Elixir.Registry':lookup('Elixir.Conformance.PubSub', <<"users:shared">>))) end,
    Browsers = [browser(Here, <<"shared">>) || _ <- lists:seq(1, 10)],
    ?assertEqual({5, 5}, {Count(given:peer(C)), Count(Other)}),
    target:kill(Other),
    %% a heartbeat could still be answered before the node knows that Other is gone
    Ended = [target:wait(fun ended/0) || _ <- lists:seq(1, 5)],
    [{ok, _} = browser:heartbeat(B) || B <- Browsers -- Ended],
    [{ok, _} = browser:heartbeat(browser(Here, <<"shared">>)) || _ <- lists:seq(1, 10)],
    target:stop(T).

%% A browser that waited for the silent node would time out, and get 503.
a_silent_node_is_skipped(C) ->
    Silent = target:start_peer(),
    serve(Silent),
    target:sigstop(Silent),
    T = target:start(#{subject => false, args => ["--hidden", "--channels", "0", "--channels-timeout", "5",
                                                  "--channels-socket", server([{peer1, Silent}], ?SOCKET), "--channels-socket", server(C, ?SOCKET)]}),
    Here = [{port, listens(T)} | C],
    [browser(Here, <<"ann">>) || _ <- lists:seq(1, 6)],
    target:sigcont(Silent),
    target:wait(fun() -> browser(Here, <<"back">>), sessions(Silent, <<"back">>) > 0 end),
    ?assertEqual(0, sessions(Silent, <<"ann">>)),
    target:stop(T),
    target:kill(Silent).

sessions(P, User) -> ?ON(P, length('Elixir.Registry':lookup('Elixir.Conformance.PubSub', <<"users:", User/binary>>))).

%% Starts a supervised Hermod.Socket with five browsers. Test gets the suite's config for its node, the browsers, and a function that stops the child.
with_drainer(C, Drainer, Test) ->
    P = given:peer(C),
    Name = list_to_atom(target:unique("drained")),
    ?ON(P, begin
        persistent_term:put(mount_options, [{drainer, Drainer}]),
        Spec = hermod_socket:child_spec([{socket, ?SOCKET}, {endpoint, ?ENDPOINT}, {name, Name}]),
        {ok, _} = supervisor:start_child(kernel_safe_sup, Spec#{restart => temporary})
    end),
    T = target:start(#{subject => false, args => ["--hidden", "--channels", "0", "--channels-socket", server(C, Name)]}),
    Here = [{port, listens(T)}, {child, ?ON(P, whereis(Name))} | C],
    Browsers = [browser(Here, <<"drained">>) || _ <- lists:seq(1, 5)],
    Test(Here, Browsers, fun() -> ?ON(P, spawn(supervisor, terminate_child, [kernel_safe_sup, {hermod_socket, Name}])) end),
    ?ON(P, persistent_term:erase(mount_options)),
    target:stop(T).

a_drainer_closes_in_batches(C) ->
    with_drainer(C, [{batch_size, 2}, {batch_interval, 600000}, {shutdown, infinity}], fun(Here, Browsers, Stop) ->
        ?assertEqual({shutdown, draining}, why_it_ends(C, <<"drained">>, Stop)),
        Left = Browsers -- [target:wait(fun ended/0) || _ <- [1, 2]],
        {error, {503, _}} = connect(Here, #{}),
        [{ok, _} = browser:join(B, topic()) || B <- Left],
        ?ON(given:peer(C), exit(?config(child, Here), kill)),
        [{closed, 1012} = browser:next(B) || B <- Left]
    end),
    with_drainer(C, [{batch_size, 2}, {batch_interval, 100}, {shutdown, infinity}], fun(Here, Browsers, Stop) ->
        Start = erlang:monotonic_time(millisecond),
        Stop(),
        [{closed, 1012} = browser:next(B) || B <- Browsers],
        ?assert(erlang:monotonic_time(millisecond) - Start >= 200),
        target:wait(fun() -> not ?ON(given:peer(C), is_process_alive(?config(child, Here))) end)
    end).

a_stop_sends_the_last_broadcasts(C) ->
    [with_drainer(C, Drainer, fun(Here, Browsers, _) ->
        {T, Child, Numbers} = {topic(), ?config(child, Here), lists:seq(1, 50)},
        [{ok, _} = browser:join(B, T) || B <- Browsers],
        ?ON(given:peer(C), begin
            process_flag(priority, high),
            [?ENDPOINT:broadcast(T, <<"last">>, #{n => N}) || N <- Numbers],
            gen_server:stop(Child, shutdown, infinity)
        end),
        [?assertEqual({T, <<"last">>, #{<<"n">> => N}}, browser:next(B)) || B <- Browsers, N <- Numbers],
        [{closed, 1012} = browser:next(B) || B <- Browsers]
     end) || Drainer <- [false, []]].

a_drainer_has_a_time_limit(C) ->
    Function = {lists, append, [[{batch_size, 1}, {batch_interval, 600000}], [{shutdown, 200}]]},
    [with_drainer(C, Drainer, fun(_, Browsers, Stop) ->
        Start = erlang:monotonic_time(millisecond),
        Stop(),
        [{closed, 1012} = browser:next(B) || B <- Browsers],
        ?assert(erlang:monotonic_time(millisecond) - Start >= Least)
     end) || {Drainer, Least} <- [{Function, 200}, {false, 0}]].

%% The application's code can block a session, and a frozen node can block a link.
a_drainer_skips_what_is_stuck(C) ->
    [with_drainer(C, [{shutdown, infinity}], fun(Here, Browsers, Stop) ->
        Child = ?config(child, Here),
        ?ON(given:peer(C), begin
            [Link] = element(2, process_info(Child, links)) -- [whereis(kernel_safe_sup)],
            ok = sys:suspend(Choose(Link))
        end),
        Stop(),
        target:wait(fun() -> not ?ON(given:peer(C), is_process_alive(Child)) end),
        [{closed, 1012} = browser:next(B) || B <- Browsers]
     end) || Choose <- [fun(Link) -> hd(hermod_socket_link:sessions(Link)) end, fun(Link) -> Link end]].

ended() -> receive {browser, B, closed, 1012} -> {true, B} after 0 -> false end.

wrong_options_are_named(C) ->
    ?ON(given:peer(C), [
        {badarg, Says} = (catch error_of(fun() -> hermod_socket:child_spec(Options) end))
        || {Options, Says} <- [{[{socket, ?SOCKET}], <<"Hermod.Socket: the option endpoint is missing; give the module of your Phoenix.Endpoint">>},
                               {[{sokcet, ?SOCKET}], <<"Hermod.Socket: unknown option sokcet; the options are socket, endpoint and name">>}]]),
    ok.

error_of(Fun) -> try Fun(), none catch error:Reason -> Reason end.
