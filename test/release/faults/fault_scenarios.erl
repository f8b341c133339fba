%% What an application does with the daemon while fault_sweep injects faults. A scenario crashes or waits if it gets a wrong result.
-module(fault_scenarios).
-export([all/0, services/0, options/0, start_application/0, start_tracker/0, play/3]).

-define(PUBSUB, 'Elixir.App.PubSub').
-define(TRACKER, 'Elixir.AppWeb.Presence').
-define(SHARD, 'Elixir.AppWeb.Presence_shard0').

%% fault_sweep itself plays `start' and `stop'.
all() -> [start, connect, reconnect, disconnect] ++ services() ++ [funs, large, restart, stop].

services() -> [chat, pubsub, phoenix, pg, global, presence, rpc, signals, users, browser, metrics].

channels_port() -> target:epmd_port() + 1.
metrics_port() -> target:epmd_port() + 2.

options() ->
    ["--metrics", integer_to_list(metrics_port()),
     "--channels", integer_to_list(channels_port()), "--channel", "room:*={rooms, app@localhost}",
     "--phoenix-presence", "AppWeb.Presence,broadcast_period=30,max_silent_periods=3,down_period=60000"].

start_application() ->
    {ok, _} = pg:start(pg),
    coordinator:phoenix(?PUBSUB, 1),
    Rooms = spawn(fun serve_rooms/0),
    register(rooms, Rooms),
    yes = global:register_name(rooms, Rooms),
    ok = pg:join(rooms, Rooms).

serve_rooms() ->
    receive
        {'$gen_call', From, {join, _, _, _}} -> gen_server:reply(From, ok);
        {'$gen_call', From, {handle_in, _, Payload, _}} -> gen_server:reply(From, {reply, {ok, Payload}})
    end,
    serve_rooms().

start_tracker() -> tracker_replica:start(?PUBSUB, ?SHARD, #{period => 30, silent => 3, down => 60000, permdown => 120000}).

call(Node, Name, Request) -> gen_server:call({Name, Node}, Request, infinity).

expect(Message) -> receive Message -> ok; {pubsub_dropped, _, _} -> error(dropped) end.

idle() -> spawn_link(fun() -> receive stop -> ok end end).

%% Hermod evaluates only the functions of a shell.
shell_fun(Text) ->
    {ok, Tokens, _} = erl_scan:string(Text),
    {ok, [Form]} = erl_parse:parse_exprs(Tokens),
    {value, Fun, _} = erl_eval:expr(Form, []),
    Fun.

%% Id is a binary that no earlier play has used.
play(connect, Node, _) ->
    true = target:wait(fun() -> net_adm:ping(Node) =:= pong end),
    true = target:wait(fun() -> erpc:call(Node, global, whereis_name, [rooms]) =:= whereis(rooms) end),
    true = target:wait(fun() -> erpc:call(Node, pg, get_members, [rooms]) =:= [whereis(rooms)] end),
    true = target:wait(fun() -> lists:member(Node, [node(P) || P <- pg:get_members('Elixir.Phoenix.PubSub', 'Elixir.App.PubSub.Adapter')]) end),
    ok = global:sync();
play(disconnect, Node, Id) ->
    ok = call(Node, pubsub, {subscribe, Id}),
    {ok, _} = call(Node, message_server, {connect, Id}),
    {ok, _} = call(Node, ?TRACKER, {track, self(), Id, Id, #{}}),
    disconnect_node(Node),
    ok = play(connect, Node, Id),
    true = target:wait(fun() -> {[], []} =:= {call(Node, pubsub, {subscribers, Id}), call(Node, ?TRACKER, {list, Id})} end),
    user_not_found = call(Node, message_server, {disconnect, Id});
play(reconnect, Node, Id) ->
    spawn(Node, erlang, apply, [shell_fun("fun(P) -> erlang:disconnect_node(node(P)), timer:sleep(30), P ! back end."), [self()]]),
    ok = expect(back),
    ok = play(connect, Node, Id);
play(chat, Node, Id) ->
    register(message_handler, self()),
    [{ok, _} = call(Node, message_server, {connect, <<C, Id/binary>>}) || C <- "ab"],
    gen_server:cast({message_server, Node}, {say, <<"a", Id/binary>>, Id}),
    ok = expect({'$gen_cast', {message, <<"a", Id/binary>>, Id}}),
    gen_server:cast({message_handler, Node}, {message, Id, Id}),
    [ok, ok] = [call(Node, message_server, {disconnect, <<C, Id/binary>>}) || C <- "ab"];
play(pubsub, Node, Id) ->
    Topic = <<Id/binary, ".a">>,
    Other = idle(),
    ok = call(Node, pubsub, {subscribe, <<Id/binary, ".*">>, [{tagged, true}]}),
    ok = call(Node, pubsub, {subscribe, Topic, Other}),
    2 = call(Node, pubsub, {publish, Topic, #{id => Id}}),
    ok = expect({Topic, #{id => Id}}),
    Other ! stop,
    ok = call(Node, pubsub, {unsubscribe, <<Id/binary, ".*">>}),
    true = target:wait(fun() -> [] =:= [T || T <- call(Node, pubsub, topics), string:prefix(T, "room") =:= nomatch] end);
play(phoenix, Node, Id) ->
    ok = call(Node, ?PUBSUB, {subscribe, Id, [{tagged, true}]}),
    coordinator:publish(phoenix, {?PUBSUB, 1, 'Elixir.Phoenix.PubSub'}, Id, there),
    ok = expect({Id, there}),
    coordinator:subscribe(Id),
    ok = call(Node, ?PUBSUB, {broadcast, Id, back}),
    ok = expect(back);
play(pg, Node, Id) ->
    Remote = erpc:call(Node, erlang, whereis, [message_server]),
    ok = pg:join(Id, self()),
    ok = erpc:call(Node, pg, join, [Id, Remote]),
    true = target:wait(fun() -> {2, 2} =:= {length(pg:get_members(Id)), length(erpc:call(Node, pg, get_members, [Id]))} end),
    ok = pg:leave(Id, self()),
    ok = erpc:call(Node, pg, leave, [Id, Remote]),
    true = target:wait(fun() -> lists:sort(pg:which_groups()) =:= lists:sort(erpc:call(Node, pg, which_groups, [])) end);
play(global, Node, Id) ->
    Remote = spawn_link(Node, timer, sleep, [60000]),
    yes = global:register_name(Id, self()),
    true = self() =:= erpc:call(Node, global, whereis_name, [Id]),
    yes = erpc:call(Node, global, register_name, [{Id}, Remote]),
    Remote = global:whereis_name({Id}),
    ok = global:trans({lock, self()}, fun() -> ok end),
    global:unregister_name(Id),
    unlink(Remote),
    exit(Remote, kill),
    true = target:wait(fun() -> lists:sort(global:registered_names()) =:= lists:sort(erpc:call(Node, global, registered_names, [])) end);
play(presence, Node, Id) ->
    [OnHermod, OnBeam] = [idle(), idle()],
    Counts = fun() -> {length(tracker_replica:list(?SHARD, <<"t">>)), length(call(Node, ?TRACKER, {list, <<"t">>}))} end,
    {ok, _} = call(Node, ?TRACKER, {watch, <<"t">>}),
    {ok, _} = call(Node, ?TRACKER, {track, OnHermod, <<"t">>, Id, #{}}),
    {ok, _} = call(Node, ?TRACKER, {update, OnHermod, <<"t">>, Id, #{n => 2}}),
    ok = tracker_replica:track(?SHARD, OnBeam, <<"t">>, <<"b">>, #{phx_ref => Id}),
    true = target:wait(fun() -> Counts() =:= {2, 2} end),
    OnHermod ! OnBeam ! stop,
    true = target:wait(fun() -> Counts() =:= {0, 0} end);
play(rpc, Node, _) ->
    Node = erpc:call(Node, erlang, node, []),
    [_ | _] = call(Node, rex, {call, erlang, registered, [], group_leader()}),
    [_ | _] = supervisor:which_children({hermod_sup, Node}),
    {status, _, _, _} = sys:get_status({message_server, Node}, infinity);
play(signals, Node, _) ->
    process_flag(trap_exit, true),
    Remote = spawn(Node, timer, sleep, [60000]),
    Ref = monitor(process, Remote),
    link(Remote),
    exit(Remote, bye),
    Why = receive {'EXIT', Remote, Reason} -> Reason end,
    {bye, bye} = receive {'DOWN', Ref, _, _, Same} -> {Why, Same} end;
play(funs, Node, Id) ->
    Fun = shell_fun("fun(X) -> P = self(), spawn(fun() -> P ! #{X => lists:sort([3, 1 bsl 70 * 3])} end), receive #{X := L} -> "
                "iolist_to_binary(io_lib:format(\"~p\", [[Y rem 7 || Y <- L]])) end end."),
    true = Fun(Id) =:= erpc:call(Node, erlang, apply, [Fun, [Id]]);
play(users, Node, Id) ->
    gen_server:cast({user_list, Node}, {add_user, #{id => Id}}),
    true = lists:member(#{id => Id}, call(Node, user_list, get_users)),
    gen_server:cast({user_list, Node}, {remove_user, Id}),
    false = lists:member(#{id => Id}, call(Node, user_list, get_users));
play(large, Node, Id) ->
    Large = {binary:copy(<<"0123456789">>, 150000), [#{name => I} || I <- lists:seq(1, 100)]},
    ok = call(Node, pubsub, {subscribe, Id}),
    1 = call(Node, pubsub, {publish, Id, Large}),
    ok = expect(Large);
play(browser, Node, Id) ->
    Topic = <<"room:", Id/binary>>,
    {ok, Browser} = browser:connect(channels_port(), #{params => #{"a" => "b"}}),
    {ok, _} = browser:join(Browser, Topic),
    {ok, #{Id := [1]}} = browser:push(Browser, Topic, <<"echo">>, #{Id => [1]}),
    1 = call(Node, pubsub, {publish, Topic, {<<"news">>, #{}}}),
    {Topic, <<"news">>, _} = browser:next(Browser),
    {ok, _} = browser:leave(Browser, Topic),
    ok = browser:close(Browser);
play(metrics, _, _) ->
    {ok, Socket} = gen_tcp:connect({127, 0, 0, 1}, metrics_port(), [binary, {active, false}]),
    ok = gen_tcp:send(Socket, "GET /metrics HTTP/1.0\r\n\r\n"),
    {ok, <<_:9/binary, "200">>} = gen_tcp:recv(Socket, 12);
play(restart, Node, Id) ->
    true = target:wait(fun() -> is_pid(erpc:call(Node, erlang, whereis, [pubsub])) end),
    Old = erpc:call(Node, erlang, whereis, [pubsub]),
    exit(Old, kill),
    true = target:wait(fun() -> not lists:member(erpc:call(Node, erlang, whereis, [pubsub]), [Old, undefined]) end),
    ok = call(Node, pubsub, {subscribe, Id}).
