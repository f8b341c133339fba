%% Hermod joins an application whose settings differ from its own. It may lose its membership, but the application's nodes stay together.
-module(joining_SUITE).
-include("conformance.hrl").
-export([all/0, groups/0]).
-export([one_port/1, cannot_dial/1, refuses_certificates/1, unreachable_both_ways/1, two_hermods_apart/1, own_ticks_too_short/1,
         short_ticks/1, short_ticks_with_messages/1, named_nodes_are_tried_often/1, changing_names/1, pattern_mistakes/1]).
-export([keeps_names_of_awaited_member/1, standby_leaves_name_to_awaited_member/1, standby_takes_over_from_awaited_member/1,
         forgets_names_of_abandoned_member/1]).

-type config() :: [term()].
-type handle() :: map().

-spec all() -> [{group, atom()}].
all() -> [{group, hermod_only} || target:kind() =:= hermod].

-spec groups() -> [{atom(), [atom()], [atom() | {group, atom()}]}].
groups() ->
    [{hermod_only, [], [{group, settings}, {group, names}, {group, time}]},
     {settings, [parallel], [one_port, cannot_dial, refuses_certificates, unreachable_both_ways, changing_names, pattern_mistakes]},
     {names, [parallel], [keeps_names_of_awaited_member, standby_leaves_name_to_awaited_member, standby_takes_over_from_awaited_member,
                          forgets_names_of_abandoned_member]},
     {time, [parallel], [two_hermods_apart, own_ticks_too_short, short_ticks, short_ticks_with_messages, named_nodes_are_tried_often]}].

%% ---- connections that fail

-spec one_port(config()) -> ok.
one_port(_) ->
    Port = integer_to_list(target:free_port()),
    A = target:start_peer(#{long => true, host => "127.0.0.2", args => ["-erl_epmd_port", Port, "-kernel", "inet_dist_use_interface", "{127,0,0,2}"]}),
    T = target:start(#{long => true, host => "127.0.0.9", connect => [name(A)], args => ["--no-epmd", "--port", Port, "--listen", "127.0.0.9"]}),
    sees(A, [T]),
    stop([T, A]).

-spec cannot_dial(config()) -> ok.
cannot_dial(_) -> joins_without_dialling(#{}, wrong_port()).

%% The application's certificate does not name its hosts.
-spec refuses_certificates(config()) -> ok.
refuses_certificates(_) ->
    Ca = target:unique("ca"),
    [CaFile, Pem, Conf] = [filename:join(target:log_dir(), Ca ++ End) || End <- [".pem", "-node.pem", ".conf"]],
    ok = certificates:issue(certificates:authority(target:log_dir(), Ca), Pem, ["shop.test"]),
    Own = [{certfile, Pem}, {keyfile, Pem}, {verify, verify_none}],
    ok = file:write_file(Conf, io_lib:format("~p.~n", [[{server, Own}, {client, Own}]])),
    joins_without_dialling(#{args => certificates:erl_args(Conf)}, ["--tls-cert", Pem, "--tls-key", Pem, "--tls-ca", CaFile]).

%% B's net_kernel is suspended until Hermod's own attempts have failed.
-spec joins_without_dialling(map(), [string()]) -> ok.
joins_without_dialling(Options, Args) ->
    [A, B] = application(Options),
    T = target:start(#{args => Args}),
    ok = ?ON(B, sys:suspend(net_kernel)),
    true = ?ON(A, net_kernel:connect_node(name(T))),
    target:await_line(T, "global.unreachable"),
    ok = ?ON(B, sys:resume(net_kernel)),
    sees(B, [A, T]),
    [ok = ?ON(X, global:sync()) || X <- [A, B]],
    yes = ?ON(B, global:register_name(shop, whereis(init))),
    ?assertEqual(name(B), node(?ON(A, rpc:call(name(T), global, whereis_name, [shop])))),
    stayed_together(A, B),
    stop([T, A, B]).

-spec unreachable_both_ways(config()) -> ok.
unreachable_both_ways(_) ->
    [A, B] = application(#{}),
    T = target:start(#{args => ["--setup-time", "3"]}),
    true = ?ON(B, erlang:set_cookie(name(T), another)),
    true = ?ON(A, net_kernel:connect_node(name(T))),
    target:await_line(T, "peer.down"),
    stayed_together(A, B),
    stop([T, A, B]).

%% No BEAM reports this gap in the mesh.
-spec two_hermods_apart(config()) -> ok.
two_hermods_apart(_) ->
    A = target:start_peer(),
    [T, U] = [target:start(#{args => ["--setup-time", Seconds | wrong_port()]}) || Seconds <- ["60", "3"]],
    ok = ?ON(A, begin true = net_kernel:connect_node(name(T)), global:sync() end),
    true = ?ON(A, net_kernel:connect_node(name(U))),
    target:await_line(U, "global.leave"),
    sees(A, [T]),
    stop([T, U, A]).

%% ---- the names of a member that Hermod cannot dial

-spec keeps_names_of_awaited_member(config()) -> ok.
keeps_names_of_awaited_member(_) ->
    {A, B, T, Leader} = await_member(["--setup-time", "60"]),
    let_connect(A, B, T),
    ?assertEqual(Leader, leader(A, T)),
    ?assertEqual(no, register_chat(A, T, leader)),
    ?ON(B, exit(Leader, kill)),
    target:wait(fun() -> leader(A, T) =:= undefined end),
    stop([T, A, B]).

-spec standby_leaves_name_to_awaited_member(config()) -> ok.
standby_leaves_name_to_awaited_member(_) ->
    {A, B, T, Leader} = await_member(["--setup-time", "60", "--register-global", "leader=user_list"]),
    let_connect(A, B, T),
    target:await_line(T, "global.(standby|name) leader"),
    yes = register_chat(A, T, later), % Hermod makes one change at a time
    ?assertEqual([Leader, Leader, Leader], [leader(A, X) || X <- [A, B, T]]),
    stop([T, A, B]).

-spec standby_takes_over_from_awaited_member(config()) -> ok.
standby_takes_over_from_awaited_member(_) ->
    {A, B, T, _} = await_member(["--register-global", "leader=user_list"]),
    target:kill(B),
    Standby = ?ON(A, erpc:call(name(T), erlang, whereis, [user_list])),
    target:wait(fun() -> leader(A, A) =:= Standby end),
    stop([T, A]).

-spec forgets_names_of_abandoned_member(config()) -> ok.
forgets_names_of_abandoned_member(_) ->
    {A, B, T, _} = await_member(["--setup-time", "3"]),
    Observer = target:start_peer(#{long => true, host => "127.0.0.1", hidden => true}),
    target:wait(fun() -> leader(Observer, T) =:= undefined end),
    stop([T, A, B, Observer]).

%% B holds the name `leader'. It does not listen on the address in its name, so Hermod has to wait until B connects.
-spec await_member([string()]) -> {handle(), handle(), handle(), pid()}.
await_member(Args) ->
    Here = #{long => true, host => "127.0.0.1"},
    A = target:start_peer(Here),
    B = target:start_peer(Here#{host := "127.0.0.2", args => ["-kernel", "inet_dist_use_interface", "{127,0,0,1}"]}),
    Leader = ?ON(B, begin
        true = net_kernel:connect_node(name(A)),
        given:settled(name(A)),
        Pid = given:idle(),
        yes = global:register_name(leader, Pid),
        ok = sys:suspend(net_kernel),
        Pid
    end),
    T = target:start(Here#{connect => [name(A)], args => Args}),
    target:await_line(T, "global.unreachable"),
    {A, B, T, Leader}.

-spec let_connect(handle(), handle(), handle()) -> ok.
let_connect(A, B, T) ->
    ok = ?ON(B, sys:resume(net_kernel)),
    sees(B, [A, T]),
    ?ON(B, given:settled(name(T))).

-spec leader(Via :: handle(), handle()) -> pid() | undefined.
leader(Via, X) -> ?ON(Via, erpc:call(name(X), global, whereis_name, [leader])).

-spec register_chat(Via :: handle(), handle(), atom()) -> yes | no.
register_chat(Via, T, Name) ->
    ?ON(Via, begin
        Chat = erpc:call(name(T), erlang, whereis, [message_server]),
        erpc:call(name(T), global, register_name, [Name, Chat])
    end).

%% ---- ticks

%% B keeps its connection busy, so that Hermod drops only A and could tell B so.
-spec own_ticks_too_short(config()) -> ok.
own_ticks_too_short(_) ->
    [A, B] = application(#{}),
    T = target:start(#{ticktime => 3}),
    true = ?ON(A, net_kernel:connect_node(name(T))),
    ?ON(B, spawn(fun() -> keep_sending(name(T)) end)),
    target:await_line(T, "peer.down .*" ++ atom_to_list(name(B))),
    stayed_together(A, B),
    stop([T, A, B]).

-spec short_ticks(config()) -> ok.
short_ticks(_) -> outlasts_tick_time(fun(_) -> ok end).

%% A BEAM that sends messages sends no ticks.
-spec short_ticks_with_messages(config()) -> ok.
short_ticks_with_messages(_) -> outlasts_tick_time(fun keep_sending/1).

-spec outlasts_tick_time(fun((node()) -> ok)) -> ok.
outlasts_tick_time(Traffic) ->
    A = target:start_peer(#{ticktime => 4}),
    #{node := Node} = T = target:start(#{}),
    ?assertEqual(stays, ?ON(A, begin
        monitor_node(Node, true),
        spawn(fun() -> Traffic(Node) end),
        receive {nodedown, Node} -> dropped after 7000 -> stays end
    end)),
    stop([T, A]).

-spec keep_sending(node()) -> no_return().
keep_sending(Node) ->
    _ = erlang:send({nobody, Node}, hello, [noconnect]),
    receive after 100 -> keep_sending(Node) end.

%% ---- deployments

%% Eight attempts take at most 11.5 s. With pauses that kept doubling they would take more than 30 s.
-spec named_nodes_are_tried_often(config()) -> ok.
named_nodes_are_tried_often(_) ->
    [Kept, Listed] = Names = [target:unique(Name) || Name <- ["kept", "listed"]],
    T = target:start(#{hidden => true, args => ["--connect", Kept, "--discover", "static:" ++ Listed, "--log-level", "debug"]}),
    Count = fun(Pattern) -> length([Line || Line <- target:lines(T), re:run(Line, Pattern) =/= nomatch]) end,
    target:wait(fun() -> lists:all(fun(Name) -> Count("dial_failed .*" ++ Name) >= 8 end, Names) end, 25000),
    ?assertEqual(2, Count("info +peer.dial_failed")),
    stop([T]).

-spec changing_names(config()) -> ok.
changing_names(_) ->
    {Dns, Server} = dns_server:start(),
    Dns ! {go, {a, [{127, 0, 0, 1}]}},
    Here = #{long => true, host => "127.0.0.1"},
    [Old, Other] = [target:start_peer(Here#{name => target:unique(Name)}) || Name <- ["shop-", "workshop-"]],
    T = target:start(Here#{hidden => true, args => ["--discover", "dns:shop.test,basename=shop-*,interval=0.2,server=" ++ Server]}),
    target:await_line(T, "peer.up .*" ++ atom_to_list(name(Old))),
    stop([Old]),
    New = target:start_peer(Here#{name => target:unique("shop-")}),
    target:await_line(T, "discovery.lost .*" ++ atom_to_list(name(Old))),
    target:await_line(T, "peer.up .*" ++ atom_to_list(name(New))),
    ?assertEqual([], ?ON(Other, nodes(connected))),
    Dns ! {go, nxdomain},
    target:await_line(T, "discovery.lost .*" ++ atom_to_list(name(New))),
    Dns ! stop,
    stop([T, New, Other]).

-spec pattern_mistakes(config()) -> ok.
pattern_mistakes(_) ->
    Port = integer_to_list(target:free_port()),
    lists:foreach(fun({Strategy, Advice}) ->
        T = target:start(#{expect => exit, args => ["--no-epmd", "--port", Port, "--discover", Strategy ++ ",basename=shop-*,server=127.0.0.1:" ++ Port]}),
        target:await_line(T, Advice),
        ?assertEqual(2, target:await_exit(T))
    end, [{"dns:shop.test", "needs epmd"}, {"kubernetes:selector=app=shop,account=" ++ target:log_dir(), "only with dns"}]).

%% ---- the application

%% Two connected nodes. On each, the mailbox of `witness' collects nodeup and nodedown.
-spec application(map()) -> [handle()].
application(Options) ->
    [A, B] = Both = [target:start_peer(Options) || _ <- [a, b]],
    ok = ?ON(A, begin true = net_kernel:connect_node(name(B)), global:sync() end),
    [?ON(X, register(witness, spawn(fun() -> net_kernel:monitor_nodes(true), timer:sleep(infinity) end))) || X <- Both],
    Both.

%% Each call travels after any request to disconnect that global has made.
-spec stayed_together(handle(), handle()) -> ok.
stayed_together(A, B) ->
    lists:foreach(fun({X, Y}) ->
        Known = ?ON(X, gen_server:call({global_name_server, name(Y)}, get_known)),
        ?assert(lists:member(name(X), Known)),
        {messages, Seen} = ?ON(X, process_info(whereis(witness), messages)),
        ?assertNot(lists:member({nodedown, name(Y)}, Seen))
    end, [{A, B}, {B, A}]).

-spec sees(handle(), [handle()]) -> true.
sees(X, Others) -> target:wait(fun() -> lists:sort(?ON(X, nodes())) =:= lists:sort([name(O) || O <- Others]) end).

-spec wrong_port() -> [string()].
wrong_port() -> ["--dial-port", integer_to_list(target:free_port())].

-spec name(handle()) -> node().
name(#{node := Node}) -> Node.

-spec stop([handle()]) -> ok.
stop(Nodes) -> lists:foreach(fun target:stop/1, Nodes).
