%% Browsers on Hermod (docs/howto/channels.md): what they may join, what they receive, and the server on a BEAM that answers them.
%% Some browsers are hostile, slow, silent or numerous. On a BEAM, a Phoenix application does this job.
-module(channels_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(PUBSUB, 'Elixir.MyApp.PubSub').
-define(PRESENCE, 'Elixir.MyAppWeb.Presence').
-define(OTHER_PRESENCE, 'Elixir.MyAppWeb.Other').
-define(PERIODS, ",broadcast_period=50,max_silent_periods=4,down_period=1500,permdown_period=10000").
-define(REPLICA, #{period => 50, silent => 4, down => 1500, permdown => 10000}).

all() ->
    [who_is_let_in_joins, a_server_may_greet, a_server_may_refuse, other_topics_do_not_match, the_first_pattern_counts, a_topic_without_a_star_is_one_topic,
     a_topic_without_a_server_is_only_heard, a_server_is_named_as_in_a_call, nobody_joins_where_nobody_is, who_leaves_is_told_that_it_is_closed,
     who_joins_again_closes_the_first, what_was_meant_for_the_first_is_ignored, a_heartbeat_is_answered,
     events_behind_a_join_wait_for_it, events_behind_a_refused_join_are_refused, a_leave_waits_behind_early_events, long_requests_are_served,
     only_paths_of_phoenix_js_have_topics,
     %% requests
     each_answer_has_its_reply, events_arrive_in_order, json_is_the_documented_terms, terms_are_json, binaries_pass_both_ways, the_socket_says_who_it_is,
     a_token_is_no_parameter,
     %% the process of a channel
     a_channel_ends_when_the_browser_leaves, a_channel_ends_with_its_browser, a_channel_ends_with_its_node, a_refused_channel_ends, a_push_is_for_one_browser,
     what_is_no_push_harms_nobody, the_reason_of_its_end_is_what_the_browser_sees,
     %% the server
     a_killed_server_is_an_error_until_it_is_back, a_node_that_goes_is_an_error_until_it_is_back, a_crash_is_an_error_for_its_own_browsers,
     a_slow_server_keeps_nobody_else_waiting, uploads_wait_for_a_paused_application, a_stop_reports_a_waiting_browser,
     a_closed_tab_is_read_to_its_end,
     an_answer_that_is_none_is_an_error, a_browser_may_go_while_it_is_answered,
     %% broadcasts and presence
     all_who_joined_hear_in_order_and_once, a_phoenix_application_is_heard, what_was_broadcast_before_the_end_is_heard, one_can_be_left_out,
     what_is_no_json_is_not_sent, who_comes_and_goes_is_heard, what_is_no_json_hides_nobody_else, many_come_at_once, who_waits_for_the_list_is_spared_changes,
     who_comes_while_one_joins_is_known, pubsub_may_be_killed, phoenix_pubsub_may_be_killed,
     a_listed_channel_joins_again_after_its_tracker, a_tracked_channel_joins_again_after_its_tracker, other_channels_outlive_a_tracker,
     a_channel_that_its_server_tracks_again_stays,
     a_channel_waits_for_its_tracker, a_join_during_a_trackers_restart_is_repeated, a_new_list_follows_a_restarted_pubsub,
     a_topic_is_no_pattern, a_wildcard_changes_nothing_for_others, borrowed_memory_returns, two_hundred_browsers_hear_the_same,
     %% limits, and untrusted clients
     only_known_pages_connect, too_many_connections_are_refused, too_large_a_message_ends_its_connection, who_is_silent_is_closed, who_does_not_read_is_closed,
     frames_that_no_browser_sends, messages_that_phoenix_js_does_not_send, requests_for_something_else, other_versions_are_refused, with_a_certificate,
     who_is_there_when_the_node_stops_comes_back, dead_connections_make_room, dead_connections_give_up_their_descriptors,
     a_burst_arrives_whole, a_given_output_limit_is_exact, a_stop_sends_the_last_output, a_stop_leaves_a_stuck_browser,
     a_large_diff_follows_a_small_one, a_greeting_may_come_through_another_node, a_frozen_node_delays_one_join, uploaders_take_turns,
     tls_ends_with_its_alert].

%% The case that needs the node `away' starts it.
init_per_suite(C) ->
    case target:kind() of
        hermod ->
            P = target:start_peer(),
            Away = target:unique("away"),
            Here = at(P),
            T = target:start(#{args => ["--channels", "0", "--phoenix-pubsub", "MyApp.PubSub", "--phoenix-presence", "MyAppWeb.Presence" ?PERIODS,
                                        "--channel", "room:quiet:*", "--channel", "room:*=" ++ Here, "--channel", "lobby=" ++ Here, "--channel", "news:*",
                                        "--channel", "hall:*={global, rooms}", "--channel", "iex:*={:rooms, :\"" ++ atom_to_list(maps:get(node, P)) ++ "\"}",
                                        "--channel", "nobody:*=Rooms", "--channel", "away:*=" ++ at(#{node => Away ++ "@" ++ target:host()})]}),
            N = maps:get(node, T),
            ?ON(P, begin
                [ok = rooms:start({Where, rooms}) || Where <- [local, global]],
                true = net_kernel:connect_node(N),
                coordinator:phoenix(?PUBSUB, 1),
                member(),
                target:wait(fun() -> is_pid(given:call(N, {global_whereis, rooms})) end)
            end),
            [{target, T}, {peer1, P}, {port, listens(T, "ws")}, {away, Away} | C];
        beam -> {skip, "on a BEAM this is somebody's application"}
    end.
end_per_suite(C) -> given:no_nodes(C).

%% Restarts the server if a case failed while the server was down.
init_per_testcase(_, C) ->
    ?ON(given:peer(C), whereis(rooms) =/= undefined orelse rooms:start({local, rooms})),
    C.
end_per_testcase(_, _) -> ok.

%% Returns the server `rooms' of that node, in the option's syntax.
at(#{node := Node}) -> lists:flatten(io_lib:format("{rooms, '~s'}", [Node])).

listens(T, Scheme) ->
    {match, [Port]} = re:run(target:await_line(T, "channels.listen " ++ Scheme ++ "://127"), "127\\.0\\.0\\.1:(\\d+)/", [{capture, all_but_first, list}]),
    list_to_integer(Port).
port(C) -> proplists:get_value(port, C).

%% Runs on a peer. Waits until the Hermod node is a member of the peer's PubSub.
member() -> target:wait(fun() -> 2 =:= length(pg:get_members('Elixir.Phoenix.PubSub', 'Elixir.MyApp.PubSub.Adapter')) end).

%% Starts another Hermod node that uses the peer's rooms, and calls Fun(Node, Port).
node_with(C, Args, Fun) ->
    T = target:start(#{subject => false, args => ["--channels", "0", "--channel", "room:*=" ++ at(given:peer(C)) | Args]}),
    try Fun(T, listens(T, "wss?")) after target:stop(T) end.

%% ---- helpers

browser(C) -> browser(port(C), #{}).
browser(Port, Options) -> {ok, B} = browser:connect(Port, Options), B.

%% Returns a new topic. Fun answers the browsers' requests in it (rooms.erl).
room() -> <<"room:", (list_to_binary(target:unique("r")))/binary>>.
room(C, Fun) ->
    T = room(),
    ?ON(given:peer(C), ok = rooms:serve(rooms, T, Fun)),
    T.

%% Returns a browser that has joined, and its proxy process.
joined(C, T) -> joined(C, port(C), T).
joined(C, Port, T) ->
    B = browser(Port, #{}),
    {ok, #{}} = browser:join(B, T),
    {B, channel(C, T)}.
channel(C, T) -> ?ON(given:peer(C), rooms:channel(rooms, T)).

%% Returns the channel's exit reason, as seen by the server that monitors it.
fate(C, Pid) -> ?ON(given:peer(C), target:wait(fun() -> case rooms:fate(rooms, Pid) of {gone, Why} -> {true, Why}; here -> false end end)).

publish(C, T, Event, Payload) -> publish_on(given:target(C), C, T, {Event, Payload}).
publish_on(N, C, T, Message) -> ?ON(given:peer(C), gen_server:call({pubsub, N}, {publish, T, Message})).

%% Broadcasts as MyAppWeb.Endpoint.broadcast does.
endpoint(C, T, Event, Payload) ->
    Broadcast = #{'__struct__' => 'Elixir.Phoenix.Socket.Broadcast', topic => T, event => Event, payload => Payload},
    ?ON(given:peer(C), coordinator:publish(phoenix, {?PUBSUB, 1, 'Elixir.Phoenix.Channel.Server'}, T, Broadcast)).

%% Asserts what this browser receives next.
-define(HEARS(B, Expected), ?assertMatch(Expected, browser:next(B))).

%% Asserts that nothing else has arrived. The last request is answered last.
silent(B, T) ->
    {ok, #{<<"last">> := true}} = browser:push(B, T, <<"echo">>, #{last => true}),
    receive {browser, B, _, _} = M -> error({unexpected, M}); {browser, B, _, _, _} = M -> error({unexpected, M}) after 0 -> ok end.

%% ---- joining

who_is_let_in_joins(C) ->
    T = room(C, fun({join, _, #{<<"name">> := <<"ann">>}, _}) -> ok end),
    {ok, None} = browser:join(browser(C), T, #{name => ann}),
    ?assertEqual(#{}, None).

a_server_may_greet(C) ->
    T = room(C, fun({join, _, #{<<"name">> := Name}, _}) -> {ok, #{hello => Name}} end),
    {ok, #{<<"hello">> := <<"ann">>}} = browser:join(browser(C), T, #{name => ann}).

a_server_may_refuse(C) ->
    T = room(C, fun({join, _, P, _}) when map_size(P) =:= 0 -> {error, #{reason => <<"who are you?">>}}; ({join, _, _, _}) -> ok end),
    B = browser(C),
    {error, #{<<"reason">> := <<"who are you?">>}} = browser:join(B, T),
    publish(C, T, <<"m">>, #{}),
    {ok, _} = browser:join(B, T, #{name => ann}),
    publish(C, T, <<"n">>, #{}),
    ?HEARS(B, {T, <<"n">>, _}).

%% Returns a browser that has sent a join and these events. The node has read them all, and the server has not answered the join.
behind_a_join(C, Events) ->
    T = room(C, fun({join, _, _, _}) -> later; ({handle_in, _, Payload, _}) -> {reply, {ok, Payload}} end),
    B = browser(C),
    [browser:cast(B, T, Event, Payload) || {Event, Payload} <- [{<<"phx_join">>, #{}} | Events]],
    {ok, _} = browser:heartbeat(B),
    ?ON(given:peer(C), target:wait(fun() -> rooms:asked(rooms, T) =/= [] end)),
    ?assertMatch([{join, _, _, _}], ?ON(given:peer(C), rooms:asked(rooms, T))),
    {B, T}.

next_reply(B) ->
    {stray, [_, Ref, _, <<"phx_reply">>, #{<<"status">> := Status, <<"response">> := Response}]} = browser:next(B),
    {Ref, Status, Response}.

events_behind_a_join_wait_for_it(C) ->
    {B, T} = behind_a_join(C, [{<<"a">>, #{n => 1}}, {<<"b">>, {binary, <<2>>}}]),
    ?ON(given:peer(C), rooms:answer(rooms, T, ok)),
    ?assertEqual([{<<"1">>, <<"ok">>, #{}}, {<<"2">>, <<"ok">>, #{<<"n">> => 1}}, {<<"3">>, <<"ok">>, {binary, <<2>>}}], [next_reply(B) || _ <- [1, 2, 3]]).

events_behind_a_refused_join_are_refused(C) ->
    {B, T} = behind_a_join(C, [{<<"a">>, #{}}]),
    ?ON(given:peer(C), rooms:answer(rooms, T, {error, #{}})),
    ?assertEqual([{<<"1">>, <<"error">>, #{}}, {<<"2">>, <<"error">>, #{<<"reason">> => <<"unmatched topic">>}}], [next_reply(B) || _ <- [1, 2]]),
    ?assertMatch([{join, _, _, _}], ?ON(given:peer(C), rooms:asked(rooms, T))).

a_leave_waits_behind_early_events(C) ->
    {_, T} = behind_a_join(C, [{<<"before">>, #{}}, {<<"phx_leave">>, #{}}, {<<"after">>, #{}}]),
    ?ON(given:peer(C), rooms:answer(rooms, T, ok)),
    ?assertEqual({shutdown, left}, fate(C, channel(C, T))),
    ?assertMatch([{join, _, _, _}, {handle_in, <<"before">>, _, _}], ?ON(given:peer(C), rooms:asked(rooms, T))).

long_requests_are_served(C) ->
    Long = binary:copy(<<"x">>, 9900),
    {ok, _} = browser:join(browser(port(C), #{cookie => ["a=", Long], params => #{<<"a">> => Long}, auth_token => binary:part(Long, 0, 7400)}), room()),
    {error, {431, _}} = browser:connect(port(C), #{cookie => [Long, Long, Long, Long]}).

only_paths_of_phoenix_js_have_topics(C) ->
    {ok, _} = browser:join(browser(port(C), #{transport => "/websocket/"}), room()),
    {error, {404, _}} = browser:connect(port(C), #{transport => "/ws"}).

other_topics_do_not_match(C) ->
    B = browser(C),
    [{error, #{<<"reason">> := <<"unmatched topic">>}} = browser:join(B, T) || T <- [<<"kitchen:1">>, <<"room">>, <<"Room:1">>, <<>>, <<"phoenix">>]],
    {error, #{<<"reason">> := <<"unmatched topic">>}} = browser:push(B, room(), <<"echo">>, #{}), % a topic that it has not joined
    {ok, _} = browser:leave(B, room()).

%% room:quiet:* has no server, room:* has one.
the_first_pattern_counts(C) ->
    T = <<"room:quiet:1">>,
    {ok, _} = browser:join(browser(C), T),
    ?assertEqual([], ?ON(given:peer(C), rooms:asked(rooms, T))).

a_topic_without_a_star_is_one_topic(C) ->
    B = browser(C),
    {ok, _} = browser:join(B, <<"lobby">>),
    [{error, #{<<"reason">> := <<"unmatched topic">>}} = browser:join(B, T) || T <- [<<"lobby:1">>, <<"lobb">>, <<"lobby*">>]].

a_topic_without_a_server_is_only_heard(C) ->
    B = browser(C),
    {ok, _} = browser:join(B, <<"news:1">>, #{any => thing}),
    {error, _} = browser:push(B, <<"news:1">>, <<"new_msg">>, #{}),
    publish(C, <<"news:1">>, <<"headline">>, #{text => <<"hi">>}),
    ?HEARS(B, {<<"news:1">>, <<"headline">>, #{<<"text">> := <<"hi">>}}).

%% One server has a global name, and one is named in Elixir syntax.
a_server_is_named_as_in_a_call(C) ->
    B = browser(C),
    [begin
         {ok, _} = browser:join(B, T),
         {ok, #{<<"n">> := 1}} = browser:push(B, T, <<"echo">>, #{n => 1}),
         ?ON(given:peer(C), [{join, T, _, _}, {handle_in, _, _, _}] = rooms:asked(Rooms, T))
     end || {T, Rooms} <- [{<<"hall:1">>, {global, rooms}}, {<<"iex:1">>, rooms}]].

%% The server is an unregistered name on this node, or is on a node that does not exist.
nobody_joins_where_nobody_is(C) ->
    B = browser(C),
    [{error, #{<<"reason">> := _}} = browser:join(B, T) || T <- [<<"nobody:1">>, <<"away:nobody">>]],
    target:await_line(proplists:get_value(target, C), "Elixir.Rooms on this node was asked"),
    {ok, _} = browser:join(B, room()).

who_leaves_is_told_that_it_is_closed(C) ->
    T = room(),
    {B, _} = joined(C, T),
    {ok, _} = browser:leave(B, T),
    ?HEARS(B, {T, <<"phx_close">>, _}),
    publish(C, T, <<"too_late">>, #{}),
    {ok, _} = browser:join(B, T),
    publish(C, T, <<"again">>, #{}),
    ?HEARS(B, {T, <<"again">>, _}).

who_joins_again_closes_the_first(C) ->
    T = room(),
    {B, First} = joined(C, T),
    {ok, _} = browser:join(B, T),
    ?HEARS(B, {T, <<"phx_close">>, _}),
    fate(C, First),
    ?assertNotEqual(First, channel(C, T)),
    publish(C, T, <<"once">>, #{}),
    ?HEARS(B, {T, <<"once">>, _}),
    silent(B, T).

%% phoenix.js numbers its messages from 1, and a channel has the number of its join.
what_was_meant_for_the_first_is_ignored(C) ->
    T = room(),
    {B, _} = joined(C, T),
    {ok, _} = browser:join(B, T),
    ?HEARS(B, {T, <<"phx_close">>, _}),
    [browser:message(B, [<<"1">>, <<"99">>, T, Event, #{}]) || Event <- [<<"echo">>, <<"phx_leave">>]],
    silent(B, T),
    ?ON(given:peer(C), [{join, _, _, _}, {join, _, _, _}, {handle_in, _, #{<<"last">> := true}, _}] = rooms:asked(rooms, T)).

a_heartbeat_is_answered(C) ->
    B = browser(C),
    [{ok, #{}} = browser:heartbeat(B) || _ <- [1, 2, 3]],
    ok = browser:frame(B, 9, <<"are you there?">>),
    ?HEARS(B, {pong, <<"are you there?">>}).

%% ---- requests

each_answer_has_its_reply(C) ->
    T = room(C, fun
        ({join, _, _, _}) -> ok;
        ({handle_in, <<"fine">>, _, _}) -> {reply, ok};
        ({handle_in, <<"echo">>, P, _}) -> {reply, {ok, P}};
        ({handle_in, <<"refuse">>, P, _}) -> {reply, {error, P}};
        ({handle_in, <<"tell">>, _, _}) -> noreply;
        ({handle_in, <<"end">>, #{<<"well">> := true}, _}) -> {stop, normal};
        ({handle_in, <<"end">>, _, _}) -> {stop, {out_of, patience}}
    end),
    {B, _} = joined(C, T),
    {ok, None} = browser:push(B, T, <<"fine">>, #{}),
    ?assertEqual(#{}, None),
    {ok, #{<<"n">> := 1}} = browser:push(B, T, <<"echo">>, #{n => 1}),
    {error, #{<<"n">> := 2}} = browser:push(B, T, <<"refuse">>, #{n => 2}),
    ok = browser:cast(B, T, <<"tell">>, #{}),
    silent(B, T),
    [begin
         ok = browser:cast(B, T, <<"end">>, #{well => Well}),
         ?HEARS(B, {T, Event, _}),
         {ok, _} = browser:join(B, T)
     end || {Well, Event} <- [{true, <<"phx_close">>}, {false, <<"phx_error">>}]].

events_arrive_in_order(C) ->
    T = room(C, fun({join, _, _, _}) -> ok; ({handle_in, <<"echo">>, P, _}) -> {reply, {ok, P}}; (_) -> noreply end),
    {B, _} = joined(C, T),
    [ok = browser:cast(B, T, <<"tell">>, #{n => I}) || I <- lists:seq(1, 200)],
    silent(B, T),
    [_ | Asked] = ?ON(given:peer(C), rooms:asked(rooms, T)),
    ?assertEqual(lists:seq(1, 200), [I || {handle_in, <<"tell">>, #{<<"n">> := I}, _} <- Asked]).

json_is_the_documented_terms(C) ->
    T = room(),
    {B, _} = joined(C, T),
    Payload = #{<<"null">> => nil, <<"true">> => true, <<"false">> => false,
                <<"whole">> => [0, -1, 9007199254740993, -9223372036854775808], <<"real">> => [0.5, -1.0e100],
                <<"text">> => [<<>>, <<"\"quoted\"\\\n\t">>, <<"K\x{f6}ln \x{1f600}"/utf8>>],
                <<"list">> => [[], [1, [2]]], <<"map">> => #{<<>> => #{}, <<"a b">> => #{<<"c">> => 1}}},
    {ok, Payload} = browser:push(B, T, <<"echo">>, Payload),
    ?ON(given:peer(C), [_, {handle_in, <<"echo">>, Payload, _}] = rooms:asked(rooms, T)),
    %% JSON may also be written like this.
    ok = browser:frame(B, 1, <<" [ \"1\" , \"77\" , \"", T/binary, "\" , \"other\" , {\"a\" : \"\\u00f6\\ud83d\\ude00\\/\", \"b\":1E2, \"a b\":[ ]} ] ">>),
    ?HEARS(B, {stray, [_, <<"77">>, T, <<"phx_reply">>, #{<<"response">> := #{<<"a">> := <<"\x{f6}\x{1f600}/"/utf8>>, <<"b">> := 100.0, <<"a b">> := []}}]}).

%% An application answers with the same terms as it would with Phoenix.
terms_are_json(C) ->
    T = room(C, fun({join, _, _, _}) -> {ok, #{atom => some, nil => nil, 1 => [true, #{<<"x">> => 1.5}], <<"b">> => <<"text">>}} end),
    B = browser(C),
    ?assertEqual({ok, #{<<"atom">> => <<"some">>, <<"nil">> => nil, <<"1">> => [true, #{<<"x">> => 1.5}], <<"b">> => <<"text">>}}, browser:join(B, T)).

binaries_pass_both_ways(C) ->
    T = room(),
    {B, Pid} = joined(C, T),
    [begin
         {ok, {binary, Data}} = browser:push(B, T, <<"echo">>, {binary, Data}),
         ?ON(given:peer(C), {handle_in, <<"echo">>, {binary, Data}, _} = lists:last(rooms:asked(rooms, T))),
         ?ON(given:peer(C), Pid ! {push, <<"picture">>, {binary, Data}}),
         ?HEARS(B, {T, <<"picture">>, {binary, Data}}),
         publish(C, T, <<"film">>, {binary, Data}),
         ?HEARS(B, {T, <<"film">>, {binary, Data}})
     end || Data <- [<<>>, <<0, 255, "{}">>, binary:copy(<<1, 2, 3>>, 20000)]].

the_socket_says_who_it_is(C) ->
    T = room(),
    B = browser(port(C), #{params => #{"token" => "a b&c=%", "name" => "K\x{f6}ln", "o[k]" => "v"}}),
    {ok, _} = browser:join(B, T),
    {ok, _} = browser:push(B, T, <<"echo">>, #{}),
    [{join, T, _, Socket}, {handle_in, _, _, Socket}] = ?ON(given:peer(C), rooms:asked(rooms, T)),
    #{channel_pid := Pid, topic := T, params := Params, auth_token := nil, address := <<"127.0.0.1">>} = Socket,
    ?assertMatch(#{<<"token">> := <<"a b&c=%">>, <<"name">> := <<"K\x{f6}ln"/utf8>>, <<"o">> := #{<<"k">> := <<"v">>}}, Params),
    ?assertEqual(given:target(C), node(Pid)),
    ?assertEqual(5, map_size(Socket)).

a_token_is_no_parameter(C) ->
    T = room(),
    Token = "s3c~~~~o?!", % in base64 it has a +, a / and padding
    {ok, _} = browser:join(browser(port(C), #{auth_token => Token}), T),
    [{join, _, _, #{auth_token := Heard, params := Params}}] = ?ON(given:peer(C), rooms:asked(rooms, T)),
    ?assertEqual(list_to_binary(Token), Heard),
    ?assertEqual([], [V || V <- maps:values(Params), V =:= Heard]),
    [] = [L || L <- target:lines(proplists:get_value(target, C)), string:find(L, "s3c~~~") =/= nomatch].

%% ---- the process of a channel

a_channel_ends_when_the_browser_leaves(C) ->
    T = room(),
    {B, Pid} = joined(C, T),
    ?assertEqual(here, ?ON(given:peer(C), rooms:fate(rooms, Pid))),
    {ok, _} = browser:leave(B, T),
    fate(C, Pid),
    {ok, _} = browser:join(B, T). % the browser is still connected

%% The browser closes gracefully, or disappears without a close frame.
a_channel_ends_with_its_browser(C) ->
    [begin
         T = room(),
         {B, Pid} = joined(C, T),
         End(B),
         fate(C, Pid)
     end || End <- [fun browser:close/1, fun(B) -> browser:close(B, 1001) end, fun(B) -> exit(B, kill) end]].

a_channel_ends_with_its_node(C) ->
    node_with(C, [], fun(T, Port) ->
        {B, Pid} = joined(C, Port, room()),
        target:kill(T),
        ?assertEqual(noconnection, fate(C, Pid)),
        ?HEARS(B, {closed, 1006})
    end).

a_refused_channel_ends(C) ->
    T = room(C, fun(_) -> {error, #{}} end),
    {error, _} = browser:join(browser(C), T),
    fate(C, channel(C, T)).

a_push_is_for_one_browser(C) ->
    T = room(),
    [{A, ForA}, {B, _}] = [joined(C, T) || _ <- [a, b]],
    ?ON(given:peer(C), [ForA ! {push, <<"presence_state">>, #{ann => #{n => I}}} || I <- [1, 2]]),
    [?HEARS(A, {T, <<"presence_state">>, #{<<"ann">> := #{<<"n">> := I}}}) || I <- [1, 2]],
    publish(C, T, <<"for_all">>, #{}),
    [?HEARS(X, {T, <<"for_all">>, _}) || X <- [A, B]].

what_is_no_push_harms_nobody(C) ->
    T = room(),
    {B, Pid} = joined(C, T),
    ?ON(given:peer(C), [Pid ! M || M <- [
        junk, {}, [a | b], {push, <<"e">>}, {push, <<"e">>, #{}, more}, {push, 1, #{}}, {push, <<255>>, #{}}, {push, <<"e">>, self()},
        {push, <<"e">>, #{a => self()}},
        {push, binary:copy(<<"e">>, 300), {binary, <<1>>}}, % a byte says how long the name is
        {push, <<"fine">>, #{}}]]),
    ?HEARS(B, {T, <<"fine">>, _}),
    silent(B, T).

the_reason_of_its_end_is_what_the_browser_sees(C) ->
    T = room(),
    {B, _} = joined(C, T),
    [begin
         Pid = channel(C, T),
         ?ON(given:peer(C), exit(Pid, Reason)),
         ?HEARS(B, {T, Event, _}),
         fate(C, Pid),
         {ok, _} = browser:join(B, T)
     end || {Reason, Event} <- [{shutdown, <<"phx_close">>}, {{shutdown, full}, <<"phx_close">>}, {kill, <<"phx_error">>}, {{some, reason}, <<"phx_error">>}]],
    silent(B, T).

%% ---- the server

%% Browsers in a room of another server are not affected.
a_killed_server_is_an_error_until_it_is_back(C) ->
    {T, Hall} = {room(), <<"hall:killed">>},
    Both = [begin {B, _} = joined(C, T), {ok, _} = browser:join(B, Hall), B end || _ <- [1, 2]],
    ?ON(given:peer(C), begin Pid = whereis(rooms), exit(Pid, kill), given:gone(Pid) end),
    [?HEARS(B, {T, <<"phx_error">>, _}) || B <- Both],
    [{error, #{<<"reason">> := _}} = browser:join(B, T) || B <- Both],
    ?ON(given:peer(C), rooms:start({local, rooms})),
    [begin {ok, _} = browser:join(B, T), silent(B, T), silent(B, Hall) end || B <- Both].

a_node_that_goes_is_an_error_until_it_is_back(C) ->
    Name = proplists:get_value(away, C),
    T = <<"away:1">>,
    Start = fun() -> P = target:start_peer(#{name => Name}), ?ON(P, rooms:start({local, rooms})), P end,
    B = browser(C),
    First = Start(),
    {ok, _} = browser:join(B, T),
    target:kill(First),
    ?HEARS(B, {T, <<"phx_error">>, _}),
    {error, _} = browser:join(B, T),
    target:wait(fun() -> not lists:keymember(Name, 1, target:epmd_names()) end),
    Second = Start(),
    try
        {ok, _} = browser:join(B, T),
        silent(B, T)
    after target:stop(Second) end.

%% The server crashes during a browser's call. That push still gets a reply.
a_crash_is_an_error_for_its_own_browsers(C) ->
    {T, Hall} = {room(C, fun({join, _, _, _}) -> ok end), <<"hall:crash">>},
    {B, _} = joined(C, T),
    {ok, _} = browser:join(B, Hall),
    {error, #{}} = browser:push(B, T, <<"crash">>, #{}),
    ?HEARS(B, {T, <<"phx_error">>, _}),
    ?ON(given:peer(C), target:wait(fun() -> whereis(rooms) =:= undefined end)),
    ?ON(given:peer(C), rooms:start({local, rooms})),
    silent(B, Hall),
    {ok, _} = browser:join(B, T),
    silent(B, T).

%% The request times out, and the server's late answer is dropped.
a_slow_server_keeps_nobody_else_waiting(C) ->
    T = room(C, fun({handle_in, <<"slow">>, _, _}) -> later; ({handle_in, _, P, _}) -> {reply, {ok, P}}; (_) -> ok end),
    [{Slow, _}, {Other, _}] = [joined(C, T) || _ <- [1, 2]],
    Us = self(),
    spawn_link(fun() -> Us ! {answered, browser:push(Slow, T, <<"slow">>, #{})} end),
    ?ON(given:peer(C), target:wait(fun() -> lists:any(fun(R) -> element(2, R) =:= <<"slow">> end, rooms:asked(rooms, T)) end)),
    silent(Other, T),
    {ok, _} = browser:heartbeat(Slow),
    publish(C, T, <<"m">>, #{}),
    [?HEARS(B, {T, <<"m">>, _}) || B <- [Slow, Other]],
    ?EXPECT({answered, {error, #{}}}),
    ?ON(given:peer(C), rooms:answer(rooms, T, {reply, {ok, #{too => late}}})),
    [silent(B, T) || B <- [Slow, Other]].

%% The uploads are twice --output-max. Each uploader has either sent everything, or is blocked, when the application resumes.
uploads_wait_for_a_paused_application(C) ->
    #{ospid := OsPid} = given:peer(C),
    T = room(C, fun({handle_in, _, _, _}) -> {reply, ok}; (_) -> ok end),
    Chunk = {binary, binary:copy(<<0>>, 1000000)},
    node_with(C, ["--output-high", "2M", "--output-max", "32M"], fun(_, Port) ->
        [Bystander | Uploaders] = [element(1, joined(C, Port, T)) || _ <- lists:seq(1, 5)],
        {Joiner, Params} = {browser(Port, #{}), #{text => binary:copy(<<"x">>, 1000000)}},
        os:cmd("kill -STOP " ++ integer_to_list(OsPid)),
        try
            [browser:cast(B, T, <<"chunk">>, Chunk) || B <- Uploaders, _ <- lists:seq(1, 16)],
            [browser:cast(Joiner, T, Event, Payload) || _ <- lists:seq(1, 16), {Event, Payload} <- [{<<"phx_join">>, Params}, {<<"phx_leave">>, #{}}]],
            target:wait(fun() ->
                {ok, _} = browser:heartbeat(Bystander),
                lists:all(fun(B) -> lists:member(element(2, process_info(B, status)), [waiting, suspended]) end, [Joiner | Uploaders])
            end),
            [{ok, _} = browser:heartbeat(Bystander) || _ <- lists:seq(1, 50)]
        after os:cmd("kill -CONT " ++ integer_to_list(OsPid))
        end,
        [?assertMatch({ok, _}, browser:push(B, T, <<"last">>, #{})) || B <- [Bystander | Uploaders]],
        ?assertEqual(64, ?ON(given:peer(C), length([Event || {handle_in, <<"chunk">> = Event, _, _} <- rooms:asked(rooms, T)])))
    end).

a_stop_reports_a_waiting_browser(C) ->
    #{ospid := OsPid} = given:peer(C),
    T = room(C, fun(_) -> ok end),
    Frame = browser:mask({1, 0, 1, <<"[null,null,\"", T/binary, "\",\"chunk\",\"", (binary:copy(<<"x">>, 1000000))/binary, "\"]">>}),
    node_with(C, ["--output-high", "2M"], fun(Node, Port) ->
        #{socket := {gen_tcp, Socket}} = sys:get_state(element(1, joined(C, Port, T))),
        ok = inet:setopts(Socket, [{send_timeout, 500}]),
        os:cmd("kill -STOP " ++ integer_to_list(OsPid)),
        try
            target:wait(fun() -> gen_tcp:send(Socket, Frame) =:= {error, timeout} end),
            target:shutdown(Node)
        after os:cmd("kill -CONT " ++ integer_to_list(OsPid))
        end,
        target:await_line(Node, "channels.unread")
    end).

%% The node's pong draws a reset, while most of the pushes are still unread.
a_closed_tab_is_read_to_its_end(C) ->
    T = room(C, fun(_) -> ok end),
    node_with(C, [], fun(#{ospid := OsPid}, Port) ->
        {B, _} = joined(C, Port, T),
        os:cmd("kill -STOP " ++ integer_to_list(OsPid)),
        try
            [begin browser:frame(B, 9, <<>>), browser:cast(B, T, <<"save">>, {binary, <<0:16000>>}) end || _ <- lists:seq(1, 20)],
            #{socket := {gen_tcp, Socket}} = sys:get_state(B),
            ok = gen_tcp:close(Socket)
        after os:cmd("kill -CONT " ++ integer_to_list(OsPid))
        end,
        target:wait(fun() -> ?ON(given:peer(C), length([Event || {handle_in, <<"save">> = Event, _, _} <- rooms:asked(rooms, T)])) =:= 20 end)
    end).

an_answer_that_is_none_is_an_error(C) ->
    T = room(C, fun
        ({join, _, #{<<"n">> := 1}, _}) -> {no, such, answer};
        ({join, _, #{<<"n">> := 2}, _}) -> {ok, #{pid => self()}};
        ({join, _, #{<<"n">> := 3}, _}) -> {perhaps, #{}};
        ({join, _, _, _}) -> ok;
        ({handle_in, <<"1">>, _, _}) -> whatever;
        ({handle_in, <<"2">>, _, _}) -> {reply, {ok, #{a => {b, c}}}};
        ({handle_in, <<"3">>, _, _}) -> {reply, {perhaps, #{}}};
        ({handle_in, <<"4">>, _, _}) -> {reply, {ok, #{a => <<255>>}}};
        ({handle_in, <<"5">>, _, _}) -> {reply, {ok, #{user => #{'__struct__' => 'Elixir.MyApp.User', password => <<"x">>}}}};
        ({handle_in, <<"echo">>, P, _}) -> {reply, {ok, P}}
    end),
    B = browser(C),
    [{error, #{}} = browser:join(B, T, #{n => I}) || I <- [1, 2, 3]],
    {ok, _} = browser:join(B, T),
    [{error, #{}} = browser:push(B, T, integer_to_binary(I), #{}) || I <- [1, 2, 3, 4, 5]],
    silent(B, T).

%% The browser disconnects during its join, and during a request.
a_browser_may_go_while_it_is_answered(C) ->
    T = room(C, fun(_) -> later end),
    B = browser(C),
    ok = browser:cast(B, T, <<"phx_join">>, #{}),
    ?ON(given:peer(C), target:wait(fun() -> rooms:asked(rooms, T) =/= [] end)),
    Pid = channel(C, T),
    browser:close(B),
    fate(C, Pid),
    ?ON(given:peer(C), rooms:answer(rooms, T, ok)),
    T2 = room(C, fun({join, _, _, _}) -> ok; (_) -> later end),
    {B2, Pid2} = joined(C, T2),
    ok = browser:cast(B2, T2, <<"ask">>, #{}),
    ?ON(given:peer(C), target:wait(fun() -> length(rooms:asked(rooms, T2)) =:= 2 end)),
    browser:close(B2),
    fate(C, Pid2),
    ?ON(given:peer(C), rooms:answer(rooms, T2, {reply, ok})),
    still_serves(C).

still_serves(C) ->
    T = room(),
    {B, _} = joined(C, T),
    silent(B, T),
    browser:close(B).

%% ---- broadcasts and presence

all_who_joined_hear_in_order_and_once(C) ->
    {T, N} = {room(), given:target(C)},
    All = [element(1, joined(C, T)) || _ <- [1, 2, 3]],
    {Other, _} = joined(C, room()),
    ?ON(given:peer(C), [ok = gen_server:cast({pubsub, N}, {publish, T, {<<"m">>, #{n => I}}}) || I <- lists:seq(1, 500)]),
    [?HEARS(B, {T, <<"m">>, #{<<"n">> := I}}) || B <- All, I <- lists:seq(1, 500)],
    publish(C, T, <<"last">>, #{}),
    [?HEARS(B, {T, <<"last">>, _}) || B <- All],
    receive {browser, Other, _, _, _} = M -> error(M) after 0 -> ok end.

a_phoenix_application_is_heard(C) ->
    T = room(),
    All = [element(1, joined(C, T)) || _ <- [1, 2, 3]],
    [endpoint(C, T, <<"new_msg">>, #{n => I, from => nil}) || I <- lists:seq(1, 50)],
    [?HEARS(B, {T, <<"new_msg">>, #{<<"n">> := I, <<"from">> := nil}}) || B <- All, I <- lists:seq(1, 50)],
    endpoint(C, room(), <<"new_msg">>, #{}),
    endpoint(C, T, <<"last">>, #{}),
    [?HEARS(B, {T, <<"last">>, _}) || B <- All].

what_is_no_json_is_not_sent(C) ->
    T = room(),
    {B, Pid} = joined(C, T),
    P = given:peer(C),
    Payloads = ?ON(P, [#{a => self()}, #{a => {b, c}}, #{a => [1 | 2]}, #{a => <<255>>}, #{a => #{'__struct__' => 'Elixir.MyApp.User', password => <<"x">>}}]),
    [begin publish(C, T, <<"m">>, X), endpoint(C, T, <<"m">>, X) end || X <- Payloads],
    [publish_on(given:target(C), C, T, M) || M <- [junk, {}, {<<"m">>}, {<<"m">>, no_map}, {<<"m">>, #{}, 3}, {1, #{}}, {<<255>>, #{}}]],
    publish(C, T, <<"fine">>, #{}),
    ?HEARS(B, {T, <<"fine">>, _}),
    endpoint(C, T, <<"fine">>, #{}),
    ?HEARS(B, {T, <<"fine">>, _}),
    target:await_line(proplists:get_value(target, C), "m in " ++ binary_to_list(T) ++ " is not sent to browsers"),
    ?assertEqual(here, ?ON(P, rooms:fate(rooms, Pid))).

%% Presences are tracked by the application, as MyAppWeb.Presence.track(socket.channel_pid, ...) does, and through the Hermod node.
who_comes_and_goes_is_heard(C) ->
    {T, P, N} = {room(), given:peer(C), given:target(C)},
    Shard = list_to_atom(atom_to_list(?PRESENCE) ++ "_shard0"),
    ?ON(P, begin
        tracker_replica:start(?PUBSUB, Shard, ?REPLICA),
        target:wait(fun() -> [{N, up}] =:= tracker_replica:replicas(Shard) end)
    end),
    {Hears, _} = joined(C, T),
    Changes = fun() ->
        {T, <<"presence_diff">>, #{<<"joins">> := Joins, <<"leaves">> := Leaves}} = browser:next(Hears),
        {Joins, Leaves}
    end,
    [begin
         {B, Pid} = joined(C, T),
         ?ON(P, Track(Pid)),
         {#{<<"ann">> := #{<<"metas">> := [#{<<"phx_ref">> := Ref, <<"device">> := <<"phone">>}]}}, Nobody} = Changes(),
         browser:close(B),
         {Nobody, #{<<"ann">> := #{<<"metas">> := [#{<<"phx_ref">> := Ref}]}}} = Changes(),
         ?assertEqual(#{}, Nobody)
     end || Track <- [fun(Pid) -> ok = tracker_replica:track(Shard, Pid, T, <<"ann">>, #{phx_ref => <<"ref1">>, device => phone}) end,
                      fun(Pid) -> {ok, _} = gen_server:call({?PRESENCE, N}, {track, Pid, T, <<"ann">>, #{device => phone}}) end]],
    silent(Hears, T),
    ?ON(P, tracker_replica:stop(Shard)).

%% Tracking a presence that is not JSON on Hermod returns an error. If another node tracks one, browsers miss only that presence.
what_is_no_json_hides_nobody_else(C) ->
    {T, P, N} = {room(), given:peer(C), given:target(C)},
    Shard = list_to_atom(atom_to_list(?PRESENCE) ++ "_shard0"),
    {B, Pid} = joined(C, T),
    Date = #{'__struct__' => 'Elixir.Date', year => 2024, month => 2, day => 29, calendar => 'Elixir.Calendar.ISO'},
    ?ON(P, begin
        {error, not_json} = gen_server:call({?PRESENCE, N}, {track, Pid, T, <<"ann">>, #{pid => Pid}}),
        {ok, _} = gen_server:call({?PRESENCE, N}, {track, Pid, T, <<"bob">>, #{since => Date}})
    end),
    {T, <<"presence_diff">>, #{<<"joins">> := #{<<"bob">> := #{<<"metas">> := [#{<<"since">> := <<"2024-02-29">>}]}}}} = browser:next(B),
    ?ON(P, begin
        tracker_replica:start(?PUBSUB, Shard, ?REPLICA),
        target:wait(fun() -> [{N, up}] =:= tracker_replica:replicas(Shard) end),
        ok = tracker_replica:track(Shard, given:idle(), T, <<"cy">>, #{phx_ref => <<"r1">>, pid => self()}),
        ok = tracker_replica:track(Shard, given:idle(), T, <<"dan">>, #{phx_ref => <<"r2">>}),
        target:wait(fun() -> 3 =:= length(gen_server:call({?PRESENCE, N}, {list, T})) end),
        Pid ! {push_presence, ?PRESENCE}
    end),
    Seen = fun Seen() ->
        case browser:next(B) of
            {T, <<"presence_state">>, State} -> lists:sort(maps:keys(State));
            {T, <<"presence_diff">>, #{<<"joins">> := Joins}} -> false = is_map_key(<<"cy">>, Joins), Seen()
        end
    end,
    ?assertEqual([<<"bob">>, <<"dan">>], Seen()),
    ?ON(P, tracker_replica:stop(Shard)).

%% Every browser learns every presence, from one shared list and the changes since then. No browser gets one diff per presence.
many_come_at_once(C) ->
    {T, P, N} = {room(), given:peer(C), given:target(C)},
    Names = [integer_to_binary(I) || I <- lists:seq(1, 250)],
    All = [{B, Pid, Name} || Name <- Names, {B, Pid} <- [joined(C, T)]],
    ?ON(P, [begin
        ok = gen_server:cast({?PRESENCE, N}, {track, Pid, T, Name, #{}}),
        Pid ! {push_presence, ?PRESENCE}
    end || {_, Pid, Name} <- All]),
    Heard = [who_is_there(B, T, #{}, length(Names), 0) || {B, _, _} <- All],
    ?assert(lists:max(Heard) < 100),
    [browser:close(B) || {B, _, _} <- All].

%% Applies updates as `new Presence' of phoenix.js does. Returns the number of diffs that it took.
who_is_there(_, _, Known, Count, Diffs) when map_size(Known) =:= Count -> Diffs;
who_is_there(B, T, Known, Count, Diffs) ->
    case browser:next(B) of
        {T, <<"presence_state">>, State} -> who_is_there(B, T, maps:merge(Known, State), Count, Diffs);
        {T, <<"presence_diff">>, #{<<"joins">> := Joins}} -> who_is_there(B, T, maps:merge(Known, Joins), Count, Diffs + 1)
    end.

who_waits_for_the_list_is_spared_changes(C) ->
    {T, P, N} = {room(), given:peer(C), given:target(C)},
    {B, Pid} = joined(C, T),
    ?ON(P, begin
        ok = sys:suspend({?PRESENCE, N}),
        Pid ! {push_presence, ?PRESENCE},
        _ = sys:get_state(Pid)
    end),
    endpoint(C, T, <<"presence_diff">>, #{joins => #{}, leaves => #{}}),
    endpoint(C, T, <<"said">>, #{}),
    ?HEARS(B, {T, <<"said">>, _}),
    ?ON(P, ok = sys:resume({?PRESENCE, N})),
    ?HEARS(B, {T, <<"presence_state">>, _}),
    endpoint(C, T, <<"presence_diff">>, #{joins => #{}, leaves => #{}}),
    ?HEARS(B, {T, <<"presence_diff">>, _}).

%% The presence list is requested before the server answers the join, and a presence is added before that answer.
who_comes_while_one_joins_is_known(C) ->
    {T, P, N} = {room(C, fun(_) -> later end), given:peer(C), given:target(C)},
    Track = fun(Pid, Name) -> {ok, _} = gen_server:call({?PRESENCE, N}, {track, Pid, T, Name, #{}}) end,
    B = browser(C),
    ok = browser:cast(B, T, <<"phx_join">>, #{}),
    ?ON(P, begin
        target:wait(fun() -> [] =/= rooms:asked(rooms, T) end),
        Pid = rooms:channel(rooms, T),
        Track(Pid, <<"ann">>),
        Pid ! {push_presence, ?PRESENCE},
        _ = sys:get_state(Pid),
        Track(whereis(rooms), <<"bob">>),
        rooms:answer(rooms, T, ok)
    end),
    ?HEARS(B, {stray, [_, _, T, <<"phx_reply">>, #{<<"status">> := <<"ok">>}]}), % the reply to the join
    ?HEARS(B, {T, <<"presence_state">>, #{<<"ann">> := #{<<"metas">> := [_]}, <<"bob">> := #{<<"metas">> := [_]}}}).

pubsub_may_be_killed(C) -> may_be_killed(C, pubsub, fun publish/4).
phoenix_pubsub_may_be_killed(C) -> may_be_killed(C, ?PUBSUB, fun endpoint/4).

%% After the service has restarted, a joined browser again receives each message once.
may_be_killed(C, Name, Publish) ->
    {T, N} = {room(), given:target(C)},
    {B, Pid} = joined(C, T),
    kill_service(C, N, Name),
    ?ON(given:peer(C), member()),
    target:wait(fun() -> Publish(C, T, <<"again">>, #{}), receive {browser, B, T, <<"again">>, _} -> true after 50 -> false end end),
    Publish(C, T, <<"last">>, #{}),
    (fun Next() -> case browser:next(B) of {T, <<"again">>, _} -> Next(); Last -> ?assertMatch({T, <<"last">>, _}, Last) end end)(),
    silent(B, T),
    ?assertEqual(here, ?ON(given:peer(C), rooms:fate(rooms, Pid))).

%% ---- a tracker restarts

%% Ann is still connected, so she is present again. Bob's presence has ended with the tracker.
a_listed_channel_joins_again_after_its_tracker(C) ->
    with_trackers(C, fun(N, Port) ->
        T = room(C, fun({join, Topic, _, #{channel_pid := Pid}}) -> track(N, ?PRESENCE, Pid, Topic, <<"ann">>), list_presences(Pid) end),
        ?ON(given:peer(C), track(N, ?PRESENCE, given:idle(), T, <<"bob">>)),
        {B, _} = joined(C, Port, T),
        ?assertEqual([<<"ann">>, <<"bob">>], next_list(B, T)),
        Watched = room(C, fun({join, _, _, #{channel_pid := Pid}}) -> list_presences(Pid) end),
        {Watcher, _} = joined(C, Port, Watched),
        ?assertEqual([], next_list(Watcher, Watched)),
        kill_service(C, N, ?PRESENCE),
        join_again(B, T),
        ?assertEqual([<<"ann">>], next_list(B, T)),
        join_again(Watcher, Watched)
    end).

%% The server does not send push_presence.
a_tracked_channel_joins_again_after_its_tracker(C) ->
    with_trackers(C, fun(N, Port) ->
        T = room(C, fun({join, Topic, _, #{channel_pid := Pid}}) -> track(N, ?PRESENCE, Pid, Topic, <<"ann">>) end),
        {B, _} = joined(C, Port, T),
        ok = ?ON(given:peer(C), gen_server:stop({?PRESENCE, N})),
        join_again(B, T),
        ?assertMatch([{<<"ann">>, _}], ?ON(given:peer(C), given:call({?PRESENCE, N}, {list, T})))
    end).

other_channels_outlive_a_tracker(C) ->
    with_trackers(C, fun(N, Port) ->
        [{Plain, PlainTopic}, {Other, OtherTopic}, {Lost, LostTopic}] = [{browser(Port, #{}), room()} || _ <- [1, 2, 3]],
        [{ok, _} = browser:join(B, T) || {B, T} <- [{Plain, PlainTopic}, {Other, OtherTopic}, {Lost, LostTopic}]],
        [OtherPid, LostPid] = [channel(C, T) || T <- [OtherTopic, LostTopic]],
        ?ON(given:peer(C), begin
            track(N, ?PRESENCE, LostPid, <<"elsewhere">>, <<"ann">>),
            track(N, ?OTHER_PRESENCE, OtherPid, <<"elsewhere">>, <<"bob">>),
            OtherPid ! {push_presence, ?OTHER_PRESENCE}
        end),
        ?assertEqual([], next_list(Other, OtherTopic)),
        kill_service(C, N, ?PRESENCE),
        join_again(Lost, LostTopic),
        silent(Plain, PlainTopic),
        silent(Other, OtherTopic),
        kill_service(C, N, ?PUBSUB),
        silent(Plain, PlainTopic)
    end).

%% The other channel's error shows that Hermod has judged both.
a_channel_that_its_server_tracks_again_stays(C) ->
    with_trackers(C, fun(N, Port) ->
        [T, LostTopic] = [room(), room()],
        [{B, Pid}, {Lost, LostPid}] = [joined(C, Port, Topic) || Topic <- [T, LostTopic]],
        Track = fun() -> track(N, ?PRESENCE, Pid, T, <<"ann">>), list_presences(Pid) end,
        ?ON(given:peer(C), begin track(N, ?PRESENCE, LostPid, <<"elsewhere">>, <<"bob">>), Track() end),
        ?assertEqual([<<"ann">>], next_list(B, T)),
        ?ON(given:peer(C), begin
            ok = supervisor:terminate_child({hermod_sup, N}, ?PRESENCE),
            {ok, _} = supervisor:restart_child({hermod_sup, N}, ?PRESENCE),
            Track()
        end),
        ?assertEqual([<<"ann">>], next_list(B, T)),
        join_again(Lost, LostTopic),
        ?ON(given:peer(C), Pid ! {push, <<"still_here">>, #{}}),
        ?EXPECT({browser, B, T, <<"still_here">>, _})
    end).

%% The server could not track an earlier join.
a_channel_waits_for_its_tracker(C) ->
    with_trackers(C, fun(N, Port) ->
        T = room(),
        {B, Pid} = joined(C, Port, T),
        ?ON(given:peer(C), track(N, ?PRESENCE, Pid, <<"elsewhere">>, <<"ann">>)),
        ok = ?ON(given:peer(C), supervisor:terminate_child({hermod_sup, N}, ?PRESENCE)),
        silent(B, T),
        {ok, _} = ?ON(given:peer(C), supervisor:restart_child({hermod_sup, N}, ?PRESENCE)),
        join_again(B, T)
    end).

a_join_during_a_trackers_restart_is_repeated(C) ->
    with_trackers(C, fun(N, Port) ->
        T = room(C, fun({join, Topic, _, #{channel_pid := Pid}}) -> track(N, ?PRESENCE, Pid, Topic, <<"ann">>), later end),
        B = browser(Port, #{}),
        browser:cast(B, T, <<"phx_join">>, #{}),
        ?ON(given:peer(C), target:wait(fun() -> rooms:asked(rooms, T) =/= [] end)),
        kill_service(C, N, ?PRESENCE),
        ?ON(given:peer(C), begin
            ok = rooms:answer(rooms, T, ok),
            rooms:serve(rooms, T, fun({join, Topic, _, #{channel_pid := Pid}}) -> track(N, ?PRESENCE, Pid, Topic, <<"ann">>) end)
        end),
        join_again(B, T),
        ?assertMatch([{<<"ann">>, _}], ?ON(given:peer(C), given:call({?PRESENCE, N}, {list, T})))
    end).

%% Bob's presence_diff is lost, because Phoenix.PubSub carries it.
a_new_list_follows_a_restarted_pubsub(C) ->
    with_trackers(C, fun(N, Port) ->
        T = room(C, fun({join, _, _, #{channel_pid := Pid}}) -> list_presences(Pid) end),
        {B, _} = joined(C, Port, T),
        ?assertEqual([], next_list(B, T)),
        ?ON(given:peer(C), begin
            ok = supervisor:terminate_child({hermod_sup, N}, ?PUBSUB),
            track(N, ?PRESENCE, given:idle(), T, <<"bob">>),
            {ok, _} = supervisor:restart_child({hermod_sup, N}, ?PUBSUB)
        end),
        ?assertEqual([<<"bob">>], next_list(B, T))
    end).

%% The node is hidden, so that the suite's own node does not join it.
with_trackers(C, Fun) ->
    Args = ["--hidden", "--phoenix-presence", "MyAppWeb.Presence", "--phoenix-presence", "MyAppWeb.Other,pubsub=MyApp.PubSub"],
    node_with(C, Args, fun(#{node := N}, Port) -> Fun(N, Port) end).

track(N, Tracker, Pid, T, Name) ->
    {ok, _} = given:call({Tracker, N}, {track, Pid, T, Name, #{}}),
    ok.

list_presences(Pid) ->
    Pid ! {push_presence, ?PRESENCE},
    ok.

%% Returns when the service is back.
kill_service(C, N, Name) ->
    ?ON(given:peer(C), begin
        Old = erpc:call(N, erlang, whereis, [Name]),
        exit(Old, kill),
        target:wait(fun() -> New = erpc:call(N, erlang, whereis, [Name]), is_pid(New) andalso New =/= Old end)
    end).

next_list(B, T) -> ?EXPECT({browser, B, T, <<"presence_state">>, Presences}, lists:sort(maps:keys(Presences))).

join_again(B, T) ->
    ?EXPECT({browser, B, T, <<"phx_error">>, _}),
    {ok, _} = browser:join(B, T).

%% ---- further broadcasts

%% Phoenix's broadcast_from.
one_can_be_left_out(C) ->
    T = room(),
    {Says, Pid} = joined(C, T),
    {Hears, _} = joined(C, T),
    publish_on(given:target(C), C, T, {<<"typing">>, #{who => ann}, Pid}),
    ?HEARS(Hears, {T, <<"typing">>, #{<<"who">> := <<"ann">>}}),
    [silent(B, T) || B <- [Says, Hears]].

%% The broadcast arrives first, although the answer that closes the channel takes a shorter path.
what_was_broadcast_before_the_end_is_heard(C) ->
    N = given:target(C),
    Endpoint = fun(T, I) ->
        Broadcast = #{'__struct__' => 'Elixir.Phoenix.Socket.Broadcast', topic => T, event => <<"all">>, payload => #{n => I}},
        coordinator:publish(phoenix, {?PUBSUB, 1, 'Elixir.Phoenix.Channel.Server'}, T, Broadcast)
    end,
    Pubsub = fun(T, I) -> gen_server:call({pubsub, N}, {publish, T, {<<"all">>, #{n => I}}}) end,
    [begin
         T = room(C, fun
             ({join, _, _, _}) -> ok;
             ({handle_in, _, _, #{topic := Topic}}) -> [Publish(Topic, I) || I <- [1, 2, 3]], {stop, Reason}
         end),
         {B, Pid} = joined(C, T),
         browser:cast(B, T, <<"stop">>, #{}),
         [?HEARS(B, {T, <<"all">>, #{<<"n">> := I}}) || I <- [1, 2, 3]],
         ?HEARS(B, {T, <<"phx_close">>, _}),
         ?assertEqual(Reason, fate(C, Pid))
     end || _ <- lists:seq(1, 20), Publish <- [Endpoint, Pubsub], Reason <- [normal, {shutdown, over}]].

%% `pubsub' has patterns (docs/reference/servers.md), but browsers have none. A browser that joins such a topic does not even receive what is published to it.
a_topic_is_no_pattern(C) ->
    T = room(),
    [begin
         {B, _} = joined(C, Like),
         [Publish(C, X, <<"secret">>, #{}) || Publish <- [fun publish/4, fun endpoint/4], X <- [T, <<"room:1">>, <<"room:1:a">>]],
         publish(C, Like, <<"secret">>, #{}),
         endpoint(C, Like, <<"own">>, #{}),
         ?HEARS(B, {Like, <<"own">>, _}),
         browser:close(B)
     end || Like <- [<<"room:*">>, <<"room:>">>, <<"room:*:a">>]].

a_wildcard_changes_nothing_for_others(C) ->
    T = room(),
    {Reader, _} = joined(C, T),
    Others = [{element(1, joined(C, Like)), Like} || Like <- [<<"room:*">>, <<"room:>">>, <<"room:>:x">>]],
    [begin endpoint(C, Like, <<"own">>, #{}), ?HEARS(B, {Like, <<"own">>, _}) end || {B, Like} <- Others],
    [endpoint(C, T, Event, #{}) || Event <- [<<"first">>, <<"second">>]],
    ?assertMatch([{T, <<"first">>, _}, {T, <<"second">>, _}], [browser:next(Reader) || _ <- [1, 2]]),
    ?assertEqual(nomatch, re:run(target:lines(?config(target, C)), "no_memory")).

%% The second browser keeps borrowing, and its memory lies above that of the first. With this tick time, the node itself does not trim.
borrowed_memory_returns(C) ->
    [node_with(C, ["--net-ticktime", "600"], fun(#{node := N, ospid := OsPid}, Port) ->
        Stall = fun(Count) ->
            {T, B} = {room(), browser(Port, #{buffer => 16384})},
            {ok, _} = browser:join(B, T),
            ok = sys:suspend(B),
            ?ON(given:peer(C), [gen_server:call({pubsub, N}, {publish, T, {<<"m">>, {binary, <<0:400000>>}}}) || _ <- lists:seq(1, Count)]),
            B
        end,
        ResidentKb = fun() -> list_to_integer(string:trim(os:cmd("ps -o rss= -p " ++ integer_to_list(OsPid)))) end,
        [First, Second] = lists:map(Stall, [1000, 250]),
        Peak = ResidentKb(),
        exit(First, kill),
        target:wait(fun() -> ResidentKb() < Peak - 30000 end),
        exit(Second, kill)
     end) || not target:is_sanitized(), os:getenv("HERMOD_VARIANT") =/= "portable"].

two_hundred_browsers_hear_the_same(C) ->
    T = room(),
    All = [begin B = browser(C), {ok, _} = browser:join(B, T), B end || _ <- lists:seq(1, 200)],
    [publish(C, T, <<"m">>, #{n => I}) || I <- lists:seq(1, 50)],
    [?HEARS(B, {T, <<"m">>, #{<<"n">> := I}}) || B <- All, I <- lists:seq(1, 50)],
    [silent(B, T) || B <- All].

%% ---- limits

%% Allowed: pages of this host, the listed origins, and clients that are not pages.
only_known_pages_connect(C) ->
    From = fun(Port, Page) -> case browser:connect(Port, #{origin => Page}) of {ok, B} -> browser:close(B); {error, {Status, _}} -> Status end end,
    Own = fun(Port) -> "http://127.0.0.1:" ++ integer_to_list(Port) end,
    [ok, 403, 403] = [From(port(C), Page) || Page <- [Own(port(C)), "https://example.com", "null"]],
    node_with(C, ["--channels-origin", "https://example.com", "--channels-origin", "https://*.example.org"], fun(_, Port) ->
        [ok = From(Port, Page) || Page <- [Own(Port), "https://example.com", "https://www.example.org"]],
        [403 = From(Port, Page) || Page <- ["https://example.net", "http://example.com", "https://notexample.com", "https://example.com.example.net",
                                            "https://www.example.org.example.net", "null", ""]],
        browser:close(browser(Port, #{}))
    end),
    node_with(C, ["--channels-origin", "*"], fun(_, Port) -> ok = From(Port, "https://example.net") end).

too_many_connections_are_refused(C) ->
    node_with(C, ["--channels-connections", "3"], fun(_, Port) ->
        T = room(),
        [First | Others] = [element(1, joined(C, Port, T)) || _ <- [1, 2, 3]],
        [{error, {503, _}} = browser:connect(Port) || _ <- lists:seq(1, 10)],
        [silent(B, T) || B <- [First | Others]],
        browser:close(First),
        target:wait(fun() -> case browser:connect(Port) of {ok, _} -> true; {error, {503, _}} -> false end end)
    end).

dead_connections_make_room(C) ->
    node_with(C, ["--channels-connections", "6"], fun(_, Port) -> break_link(Port, 5, fun() -> ok end) end).

dead_connections_give_up_their_descriptors(C) ->
    node_with(C, [], fun(#{ospid := OsPid}, Port) ->
        break_link(Port, 40, fun() ->
            {ok, Open} = file:list_dir(io_lib:format("/proc/~b/fd", [OsPid])),
            "" = os:cmd(io_lib:format("prlimit --pid ~b --nofile=~b", [OsPid, length(Open)]))
        end)
    end).

%% Count browsers disappear without closing, and reconnect. One browser stays, and is not mistaken for dead.
break_link(Port, Count, Meanwhile) ->
    Stays = browser(Port, #{}),
    Dead = [begin
        {ok, Socket} = gen_tcp:connect({127, 0, 0, 1}, Port, [binary, {active, false}]),
        ok = gen_tcp:send(Socket, "GET /socket/websocket?vsn=2.0.0 HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
                                  "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"),
        {ok, <<"HTTP/1.1 101">>} = gen_tcp:recv(Socket, 12),
        Socket
    end || _ <- lists:seq(1, Count)],
    Meanwhile(),
    First = browser(Port, #{}),
    [closed = read_to_end(Socket) || Socket <- Dead], % all at once, not one per new connection
    Others = [browser(Port, #{}) || _ <- tl(Dead)],
    [{ok, _} = browser:heartbeat(B) || B <- [Stays, First | Others]].

read_to_end(Socket) ->
    case gen_tcp:recv(Socket, 0, 20000) of
        {ok, _} -> read_to_end(Socket);
        {error, Why} -> gen_tcp:close(Socket), Why
    end.

%% The message is one frame, several frames, or only a header that announces its size.
too_large_a_message_ends_its_connection(C) ->
    node_with(C, ["--channels-max-message", "20000"], fun(_, Port) ->
        T = room(),
        {Other, _} = joined(C, Port, T),
        Text = fun(N) -> binary:copy(<<"x">>, N) end,
        {ok, _} = browser:push(Other, T, <<"echo">>, #{text => Text(19000)}),
        [begin
             {B, Pid} = joined(C, Port, T),
             browser:bytes(B, Bytes),
             ?HEARS(B, {closed, 1009}),
             fate(C, Pid)
         end || Bytes <- [browser:mask({1, 0, 1, Text(20001)}), [browser:mask({0, 0, 1, Text(15000)}), browser:mask({1, 0, 0, Text(15000)})],
                          <<1:1, 0:3, 1:4, 1:1, 127:7, (1 bsl 62):64, 0:32, "x">>]],
        silent(Other, T)
    end).

%% phoenix.js reconnects after every close code except 1000.
who_is_silent_is_closed(C) ->
    node_with(C, ["--channels-timeout", "4"], fun(_, Port) ->
        T = room(),
        [{Silent, Pid}, {Talks, _}] = [joined(C, Port, T) || _ <- [1, 2]],
        Half = dial(Port),
        ok = gen_tcp:send(Half, "GET /socket/websocket?vsn=2.0.0 HTTP/1.1\r\nHost: loc"),
        Code = (fun Talk() ->
            {ok, _} = browser:heartbeat(Talks),
            receive {browser, Silent, closed, Code} -> Code after 50 -> Talk() end
        end)(),
        ?assertNotEqual(1000, Code),
        fate(C, Pid),
        silent(Talks, T),
        _ = rest(Half)
    end).

%% The browser's output queue is bounded, and the browser delays nobody else.
who_does_not_read_is_closed(C) ->
    node_with(C, ["--channels-output", "1000000"], fun(#{node := N}, Port) ->
        T = room(),
        {Reads, _} = joined(C, Port, T),
        Slow = browser(Port, #{buffer => 4096}),
        {ok, _} = browser:join(Slow, T),
        Pid = channel(C, T),
        browser:pause(Slow),
        Text = binary:copy(<<"x">>, 100000),
        (fun Tell(I) ->
            publish_on(N, C, T, {<<"m">>, #{n => I, text => Text}}),
            ?HEARS(Reads, {T, <<"m">>, #{<<"n">> := I}}),
            case ?ON(given:peer(C), rooms:fate(rooms, Pid)) of
                here when I < 1000 -> Tell(I + 1);
                Fate -> ?assertMatch({gone, _}, Fate)
            end
        end)(1),
        silent(Reads, T)
    end).

%% ---- untrusted clients

dial(Port) ->
    {ok, S} = gen_tcp:connect({127, 0, 0, 1}, Port, [binary, {active, false}, {nodelay, true}], ?PATIENCE),
    S.
%% Reads until the server closes.
rest(S) -> rest(S, <<>>).
rest(S, Acc) ->
    case gen_tcp:recv(S, 0, ?PATIENCE) of
        {ok, Bytes} -> rest(S, <<Acc/binary, Bytes/binary>>);
        {error, Why} when Why =/= timeout -> gen_tcp:close(S), Acc
    end.

%% Each frame closes its own connection, with the code from RFC 6455 (1005: none). The code may be lost if the test was still sending.
frames_that_no_browser_sends(C) ->
    T = room(),
    {Other, _} = joined(C, T),
    [begin
         {B, Pid} = joined(C, T),
         browser:bytes(B, Bytes),
         {closed, Code} = browser:next(B),
         ?assert(lists:member(Code, [Expected, 1006]), {What, Code}),
         fate(C, Pid),
         silent(Other, T)
     end || {What, Expected, Bytes} <- [
         {unmasked, 1002, <<1:1, 0:3, 1:4, 0:1, 2:7, "[]">>},
         {reserved_bit, 1002, browser:mask({1, 4, 1, <<"[]">>})},
         {reserved_opcode, 1002, browser:mask({1, 0, 3, <<"[]">>})},
         {reserved_control, 1002, browser:mask({1, 0, 11, <<>>})},
         {ping_in_parts, 1002, browser:mask({0, 0, 9, <<>>})},
         {large_ping, 1002, browser:mask({1, 0, 9, binary:copy(<<0>>, 126)})},
         {rest_of_nothing, 1002, browser:mask({1, 0, 0, <<"[]">>})},
         {message_in_a_message, 1002, [browser:mask({0, 0, 1, <<"[">>}), browser:mask({1, 0, 1, <<"]">>})]},
         {no_text, 1007, browser:mask({1, 0, 1, <<"[\"", 255, "\"]">>})},
         {half_a_code, 1002, browser:mask({1, 0, 8, <<3>>})},
         {no_code, 1002, browser:mask({1, 0, 8, <<999:16>>})}]].

%% The sender's connection may be closed. Nobody else is affected.
messages_that_phoenix_js_does_not_send(C) ->
    T = room(),
    {Other, _} = joined(C, T),
    To = fun(Rest) -> <<"[\"1\",\"2\",\"", T/binary, "\",", Rest/binary>> end,
    Texts = [<<>>, <<"hello">>, <<"[]">>, <<"{}">>, <<"null">>, <<"[1,2,3,4,5]">>, <<"[null,null,null,null,null]">>, binary:copy(<<"[">>, 100000),
             binary:copy(<<"{\"a\":">>, 10000), <<"[", (binary:copy(<<"0,">>, 200000))/binary, "0]">>
             | [To(Rest) || Rest <- [<<"\"echo\"]">>, <<"\"echo\",{},{}]">>, <<"\"echo\",{}] []">>, <<"\"echo\",5]">>, <<"\"echo\",{\"a\":1e999}]">>,
                                     <<"\"echo\",{\"\\u0000\":\"\\ud800\"}]">>, <<"\"phx_join\",[]]">>, <<"\"phx_reply\",{}]">>, <<"\"phx_close\",{}]">>]]],
    Binaries = [<<>>, <<0>>, <<0, 1, 1, 1, 1>>, <<0, 255, 255, 255, 255, "x">>, <<0, 1, 1, 1, 1, 255, 255, 255, 255>>, <<1, 0, 0, 0, 0>>, <<7>>],
    [begin
         {B, _} = joined(C, T),
         _ = browser:frame(B, Opcode, Data),
         silent(Other, T),
         browser:close(B)
     end || {Opcode, Data} <- [{1, Text} || Text <- Texts] ++ [{2, Data} || Data <- Binaries]].

requests_for_something_else(C) ->
    T = room(),
    {Other, _} = joined(C, T),
    Get = "GET /socket/websocket?vsn=2.0.0",
    Upgrade = " HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n",
    Key = "Sec-WebSocket-Key: MDEyMzQ1Njc4OWFiY2RlZg==\r\n",
    Version = "Sec-WebSocket-Version: 13\r\n",
    Long = binary:copy(<<"x">>, 100000),
    [begin
         S = dial(port(C)),
         _ = gen_tcp:send(S, Bytes),
         _ = gen_tcp:shutdown(S, write),
         case rest(S) of
             <<>> -> ok;
             <<"HTTP/1.1 ", Class, _/binary>> -> ?assert(lists:member(Class, "45"), Bytes)
         end,
         silent(Other, T)
     end || Bytes <- [<<>>, <<"GET ">>, [Get, " HTTP/1.1\r\nHost: loc"], <<"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n">>, <<"\r\n\r\n">>, <<0:800>>, Long,
                      <<22, 3, 1, 2, 0, 1, 0, 1, 252, 3, 3>>, <<"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n">>,
                      [Get, Upgrade, Version, "\r\n"], [Get, Upgrade, Key, "\r\n"], [Get, Upgrade, Key, "Sec-WebSocket-Version: 12\r\n\r\n"],
                      ["POST /socket/websocket?vsn=2.0.0", Upgrade, Key, Version, "Content-Length: 0\r\n\r\n"],
                      [Get, Upgrade, Key, Version, "X: ", Long, "\r\n\r\n"], [Get, "&a=", Long, Upgrade, Key, Version, "\r\n"]]].

other_versions_are_refused(C) ->
    [{error, {403, <<"This is not a client of Phoenix 1.4", _/binary>>}} = browser:connect(port(C), #{vsn => Version})
     || Version <- ["1.0.0", "3.0.0", "two", ""]].

with_a_certificate(C) ->
    Dir = filename:join(target:log_dir(), target:unique("wss")),
    ok = filelib:ensure_dir(filename:join(Dir, "x")),
    {Pem, Ca} = {filename:join(Dir, "node.pem"), filename:join(Dir, "ca.pem")},
    ok = certificates:issue(certificates:authority(Dir, "ca"), Pem, ["localhost"]),
    _ = certificates:authority(Dir, "other"),
    node_with(C, ["--channels-cert", Pem, "--channels-key", Pem], fun(#{node := N}, Port) ->
        #{hermod_tls_certificate_expiry_timestamp_seconds := Samples} = ?ON(given:peer(C), rpc:call(N, hermod, metrics, [])),
        [Expiry] = [Value || #{option := <<"channels-cert">>, value := Value} <- Samples],
        ?assert(Expiry > os:system_time(second)),
        T = room(),
        Url = "wss://localhost:" ++ integer_to_list(Port) ++ "/socket",
        {ok, B} = browser:connect(Url, #{cacertfile => Ca, origin => "https://localhost"}),
        {ok, _} = browser:join(B, T),
        Large = binary:copy(<<"x">>, 50000), % larger than a TLS record
        {ok, #{<<"text">> := Large}} = browser:push(B, T, <<"echo">>, #{text => Large}),
        publish_on(N, C, T, {<<"m">>, #{text => Large}}),
        ?HEARS(B, {T, <<"m">>, #{<<"text">> := Large}}),
        {error, _} = browser:connect(Port),
        {error, _} = browser:connect(Url, #{cacertfile => filename:join(Dir, "other.pem")}),
        silent(B, T)
    end).

tls_ends_with_its_alert(C) ->
    Dir = filename:join(target:log_dir(), target:unique("wss")),
    Pem = filename:join(Dir, "node.pem"),
    ok = filelib:ensure_dir(Pem),
    ok = certificates:issue(certificates:authority(Dir, "ca"), Pem, ["localhost"]),
    Upgrade = fun(S) ->
        ok = ssl:send(S, "GET /socket/websocket?vsn=2.0.0 HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
                         "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n"),
        {ok, <<"HTTP/1.1 101", _/binary>>} = ssl:recv(S, 0, ?PATIENCE)
    end,
    node_with(C, ["--channels-cert", Pem, "--channels-key", Pem], fun(Node, Port) ->
        ?assert(tls_end:is_clean(Port, fun(S) -> ssl:send(S, "GET /health HTTP/1.0\r\n\r\n") end)),
        ?assert(tls_end:is_clean(Port, fun(S) -> Upgrade(S), ssl:send(S, browser:mask({1, 0, 8, <<1000:16>>})) end)),
        ?assert(tls_end:is_clean(Port, fun(S) -> Upgrade(S), target:term(Node) end))
    end).

%% Calls Fun(Other, Web, Port) when the browsers' node and another Hermod node share their topics.
beside_another_node(C, Fun) ->
    Other = #{node := OtherName} = target:start(#{subject => false}),
    try
        node_with(C, ["--connect", atom_to_list(OtherName)], fun(#{node := Web}, Port) ->
            Count = fun(N) -> ?ON(given:peer(C), length(erpc:call(N, pg, get_members, [{hermod, pubsub}]))) end,
            target:wait(fun() -> lists:min([Count(N) || N <- [Web, OtherName]]) =:= 3 end),
            Fun(Other, Web, Port)
        end)
    after target:stop(Other)
    end.

%% The held reply stands for one that the greeting overtakes. A broadcast that takes the reply's own way is known to be earlier.
a_greeting_may_come_through_another_node(C) ->
    beside_another_node(C, fun(#{node := Other}, Web, Port) ->
        B = browser(Port, #{}),
        [begin
             {ok, _} = browser:join(B, Topic),
             ?assertEqual(1, publish_on(Other, C, Topic, {<<"hello">>, #{}})),
             ?HEARS(B, {Topic, <<"hello">>, _})
         end || _ <- lists:seq(1, 20), Topic <- [room()]],
        T = room(C, fun({join, _, #{<<"late">> := _}, _}) -> later; (_) -> ok end),
        {ok, _} = browser:join(B, T),
        Newcomer = browser(Port, #{}),
        browser:cast(Newcomer, T, <<"phx_join">>, #{late => true}),
        ?ON(given:peer(C), target:wait(fun() -> length(rooms:asked(rooms, T)) =:= 2 end)),
        [begin publish_on(N, C, T, {Event, #{}}), ?HEARS(B, {T, Event, _}) end || {N, Event} <- [{Other, <<"welcome">>}, {Web, <<"early">>}]],
        ?ON(given:peer(C), rooms:answer(rooms, T, ok)),
        ?assertMatch({_, <<"ok">>, _}, next_reply(Newcomer)),
        publish_on(Web, C, T, {<<"last">>, #{}}),
        [?HEARS(Newcomer, {T, Event, _}) || Event <- [<<"welcome">>, <<"last">>]]
    end).

%% If each join waited its second, they would outlast the patience.
a_frozen_node_delays_one_join(C) ->
    beside_another_node(C, fun(Other, _, Port) ->
        B = browser(Port, #{}),
        target:sigstop(Other),
        try ?assertMatch({Ms, _} when Ms < ?PATIENCE, target:ms(fun() -> [{ok, _} = browser:join(B, room()) || _ <- lists:seq(1, 40)] end))
        after target:sigcont(Other)
        end
    end).

%% The application is behind a slow link. While one push waits, each other browser gets about one answer.
uploaders_take_turns(_) ->
    Link = slow_link:start(65536),
    App = target:start_peer(#{hidden => true, epmd_port => slow_link:epmd_port(Link)}),
    ?ON(App, begin rooms:start({local, rooms}), rooms:serve(rooms, <<"room:up">>, fun({join, _, _, _}) -> ok; (_) -> {reply, ok} end) end),
    slow_link:set_rate(Link, 25000000),
    node_with([{peer1, App}], ["--hidden", "--output-high", "2M"], fun(_, Port) ->
        {Answers, Test, Chunk} = {counters:new(1, []), self(), {binary, <<0:8000000>>}},
        Upload = fun Upload(B, Longest) ->
            Before = counters:get(Answers, 1),
            {ok, _} = browser:push(B, <<"room:up">>, <<"chunk">>, Chunk),
            After = counters:get(Answers, 1),
            counters:add(Answers, 1, 1),
            case After < 80 of true -> Upload(B, max(Longest, After - Before)); false -> Test ! {waited, max(Longest, After - Before)} end
        end,
        Browsers = [begin B = browser(Port, #{}), {ok, _} = browser:join(B, <<"room:up">>), B end || _ <- lists:seq(1, 20)],
        [spawn_link(fun() -> Upload(B, 0) end) || B <- Browsers],
        ?assertMatch(Longest when Longest =< 2 * 20, lists:max([?EXPECT({waited, Others}, Others) || _ <- Browsers]))
    end),
    target:stop(App).

%% Calls Fun(Node, Browser, Topic) without and with TLS. The browser is suspended, and 12 MB have been broadcast to it.
%% ssl reads 100 buffers ahead, so the buffer is small.
behind_a_burst(C, Options, Fun) ->
    Dir = filename:join(target:log_dir(), target:unique("wss")),
    Pem = filename:join(Dir, "node.pem"),
    ok = filelib:ensure_dir(Pem),
    ok = certificates:issue(certificates:authority(Dir, "ca"), Pem, ["localhost"]),
    [node_with(C, Options ++ Args, fun(#{node := N} = Node, Port) ->
        T = room(),
        B = browser(Scheme ++ "://localhost:" ++ integer_to_list(Port) ++ "/socket", #{cacertfile => filename:join(Dir, "ca.pem"), buffer => 16384}),
        {ok, _} = browser:join(B, T),
        ok = sys:suspend(B),
        ?ON(given:peer(C), [gen_server:call({pubsub, N}, {publish, T, {<<"m">>, {binary, <<I, 0:800000>>}}}) || I <- lists:seq(1, 120)]),
        Fun(Node#{channels_port => Port}, B, T)
     end) || {Scheme, Args} <- [{"ws", []}, {"wss", ["--channels-cert", Pem, "--channels-key", Pem]}]].

reads_the_burst(B, T) ->
    ok = sys:resume(B),
    [?HEARS(B, {T, <<"m">>, {binary, <<I, _/binary>>}}) || I <- lists:seq(1, 120)].

a_burst_arrives_whole(C) ->
    behind_a_burst(C, [], fun(_, B, T) -> reads_the_burst(B, T), silent(B, T) end).

%% 4M is also the default.
a_given_output_limit_is_exact(C) ->
    behind_a_burst(C, ["--channels-output", "4M"], fun(Node, _, _) -> target:await_line(Node, "channels.slow") end).

%% The browser reads again when the node has closed its listener.
a_stop_sends_the_last_output(C) ->
    behind_a_burst(C, [], fun(#{channels_port := Port} = Node, B, T) ->
        target:term(Node),
        target:wait(fun() -> element(1, gen_tcp:connect({127, 0, 0, 1}, Port, [{active, false}])) =:= error end),
        timer:sleep(1100), % longer than the wait for a browser without a backlog
        reads_the_burst(B, T),
        ?HEARS(B, {closed, 1001}),
        ?assertEqual(0, target:await_exit(Node))
    end).

%% TCP's fifth retry comes after six seconds. A stop that waited would take its whole five seconds.
a_stop_leaves_a_stuck_browser(C) ->
    node_with(C, [], fun(#{node := N} = Node, Port) ->
        {T, B} = {room(), browser(Port, #{buffer => 16384})},
        {ok, _} = browser:join(B, T),
        ok = sys:suspend(B),
        ?ON(given:peer(C), [gen_server:call({pubsub, N}, {publish, T, {<<"m">>, {binary, <<0:800000>>}}}) || _ <- lists:seq(1, 20)]),
        Sockets = "ss -tni 'sport = :" ++ integer_to_list(Port) ++ "'",
        target:wait(fun() -> timer:sleep(500), re:run(os:cmd(Sockets), "backoff:[5-9]") =/= nomatch end, 2 * ?PATIENCE),
        ?assertMatch({Ms, 0} when Ms < 5000, target:ms(fun() -> target:shutdown(Node) end)),
        target:await_line(Node, "channels.unsent")
    end).

%% From 200 browsers on, a diff that closely follows another one waits for more.
a_large_diff_follows_a_small_one(C) ->
    node_with(C, ["--channels-output", "100K"], fun(#{node := N}, Port) ->
        {T, Diffs} = {room(), [{binary, <<0:Size/unit:8>>} || Size <- [1, 60000]]},
        Browsers = [browser(Port, #{}) || _ <- lists:seq(1, 200)],
        [{ok, _} = browser:join(B, T) || B <- Browsers],
        ?ON(given:peer(C), [gen_server:cast({pubsub, N}, {publish, T, {<<"presence_diff">>, Diff}}) || Diff <- Diffs]),
        [?HEARS(B, {T, <<"presence_diff">>, Diff}) || B <- Browsers, Diff <- Diffs]
    end).

who_is_there_when_the_node_stops_comes_back(C) ->
    node_with(C, [], fun(T, Port) ->
        {Joined, Pid} = joined(C, Port, room()),
        Connected = browser(Port, #{}),
        ok = gen_tcp:send(dial(Port), "GET /socket"),
        ?assertEqual(0, target:shutdown(T)),
        [?HEARS(B, {closed, 1001}) || B <- [Joined, Connected]],
        fate(C, Pid)
    end).
