%% A shell that cannot connect to Hermod visits the application, or Hermod starts as a standby.
%% The application keeps its nodes and its processes.
-module(visiting_shell_SUITE).
-include("conformance.hrl").
-export([all/0, groups/0]).
-export([visit/1, visit_without_connect/1, visitor_becomes_reachable/1, cannot_dial/1,
         rolling_restart/1, rolling_restart_during_visit/1, standby_waits_during_visit/1,
         name_taken_during_visit/1, standby_joins_first/1, standby_joins_hermod_first/1,
         standby_finds_application_late/1, two_hermods/1]).

-type config() :: [term()].
-type handle() :: map().

-define(STANDBY, ["--register-global", "chat=message_server"]).

-spec all() -> [{group, atom()}].
all() -> [{group, hermod_only} || target:kind() =:= hermod].

-spec groups() -> [{atom(), [atom()], [atom() | {group, atom()}]}].
groups() ->
    [{hermod_only, [], [{group, visits}, {group, restarts}, {group, names}]},
     {visits, [parallel],
      [visit, visit_without_connect, visitor_becomes_reachable, cannot_dial, two_hermods]},
     {restarts, [parallel], [rolling_restart, rolling_restart_during_visit]},
     {names, [parallel],
      [standby_waits_during_visit, name_taken_during_visit, standby_joins_first,
       standby_joins_hermod_first, standby_finds_application_late]}].

%% ---- visits

-spec visit(config()) -> ok.
visit(_) ->
    Apps = application(3),
    Hermod = start_hermod(Apps, []),
    outlasts_visit(Hermod, Apps).

-spec visit_without_connect(config()) -> ok.
visit_without_connect(_) ->
    Apps = application(2),
    Hermod = start_hermod([], []),
    connect(hd(Apps), Hermod),
    outlasts_visit(Hermod, Apps).

%% The application connects again and again, as libcluster does.
-spec cannot_dial(config()) -> ok.
cannot_dial(_) ->
    [App] = application(1),
    WrongPort = integer_to_list(target:free_port()),
    Hermod = start_hermod([], ["--dial-port", WrongPort]),
    ?ON(App, spawn(fun() -> keep_connecting(name(Hermod)) end)),
    outlasts_visit(Hermod, [App]).

-spec outlasts_visit(handle(), [handle()]) -> ok.
outlasts_visit(Hermod, [App | _] = Apps) ->
    Shell = begin_visit(Hermod, Apps),
    Notice = "outside global now: no connection to the member " ++ atom_to_list(name(Shell)),
    ?assertNotEqual(nomatch, string:find(status(Hermod), Notice)),
    [ok = ?ON(Each, global:sync()) || Each <- Apps],
    ok = ?ON(App, rpc:call(name(Hermod), global, sync, [])),
    Holder = register_holder(App),
    timer:sleep(3000), % Hermod must stay
    [?assertEqual([name(Hermod)], losses(Each)) || Each <- Apps],
    stop([Shell]),
    await_member(Hermod, Apps),
    await_holder(App, Hermod, Holder),
    ?assertEqual(nomatch, string:find(status(Hermod), "outside global")),
    stayed_together(Apps),
    stop([Hermod | Apps]).

-spec visitor_becomes_reachable(config()) -> ok.
visitor_becomes_reachable(_) ->
    Apps = application(1),
    Hermod = start_hermod(Apps, []),
    Shell = begin_visit(Hermod, Apps),
    true = ?ON(Shell, erlang:set_cookie(name(Hermod), erlang:get_cookie())),
    await_member(Hermod, [Shell | Apps]),
    stayed_together([Shell | Apps]),
    stop([Hermod, Shell | Apps]).

-spec two_hermods(config()) -> ok.
two_hermods(_) ->
    [App | _] = Apps = application(2),
    [One, Two] = Both = [start_hermod([App], []) || _ <- [one, two]],
    [await_member(Hermod, Apps) || Hermod <- Both],
    Shell = start_unreachable(One),
    true = ?ON(Shell, erlang:set_cookie(name(Two), another)),
    connect(Shell, App),
    [target:await_line(Hermod, "global.leave") || Hermod <- Both],
    [await_connected(Hermod, Apps) || Hermod <- Both],
    await_listed(Two, [App], fun() -> erpc:call(name(One), erlang, nodes, []) end),
    stop([Shell]),
    [await_member(Hermod, Apps) || Hermod <- Both],
    stayed_together(Apps),
    stop(Both ++ Apps).

%% ---- rolling restarts with new names

%% No new node can connect to Hermod. A report of that would keep them out of the application.
-spec rolling_restart(config()) -> ok.
rolling_restart(_) ->
    Old = application(2),
    Hermod = start_hermod(Old, []),
    await_member(Hermod, Old),
    Join = fun(Apps) ->
        App = start_unreachable(Hermod),
        connect(App, hd(Apps)),
        target:await_line(Hermod, "global.leave"),
        await_connected(Hermod, [hd(Apps)]),
        App
    end,
    New = replace_all(Old, Join),
    stop([Hermod | New]).

-spec rolling_restart_during_visit(config()) -> ok.
rolling_restart_during_visit(_) ->
    Old = application(2),
    Hermod = start_hermod(Old, []),
    Shell = begin_visit(Hermod, Old),
    Join = fun(Apps) ->
        App = start_beam(),
        connect(App, hd(Apps)),
        await_member(App, [Shell]),
        await_connected(Hermod, [App]),
        App
    end,
    New = replace_all(Old, Join),
    stop([Shell]),
    await_member(Hermod, New),
    stayed_together(New),
    stop([Hermod | New]).

-spec replace_all([handle()], fun(([handle()]) -> handle())) -> [handle()].
replace_all(Old, Join) ->
    Replace = fun(Leaving, Apps) ->
        App = Join(Apps),
        await_member(App, Apps),
        stayed_together([App | Apps]),
        stop([Leaving]),
        lists:delete(Leaving, Apps) ++ [App]
    end,
    New = lists:foldl(Replace, Old, Old),
    stayed_together(New),
    New.

%% ---- names

-spec standby_waits_during_visit(config()) -> ok.
standby_waits_during_visit(_) ->
    [App] = application(1),
    Holder = register_holder(App),
    Hermod = start_hermod([App], ?STANDBY),
    target:await_line(Hermod, "global.standby"),
    Shell = begin_visit(Hermod, [App]),
    stop([Shell]),
    await_member(Hermod, [App]),
    never_held_name(Hermod),
    takes_over(Hermod, App, Holder).

-spec name_taken_during_visit(config()) -> ok.
name_taken_during_visit(_) ->
    [App] = application(1),
    Hermod = start_hermod([App], ?STANDBY),
    target:await_line(Hermod, "global.name "),
    Shell = begin_visit(Hermod, [App]),
    Holder = register_holder(App),
    stop([Shell]),
    target:await_line(Hermod, "global.standby"),
    takes_over(Hermod, App, Holder).

%% One node of --connect does not exist, and the other is slow to exchange names.
-spec standby_joins_first(config()) -> ok.
standby_joins_first(_) ->
    [App] = application(1),
    Holder = register_holder(App),
    ok = ?ON(App, sys:suspend(global_name_server)),
    Options = ["--connect", target:unique("absent"), "--setup-time", "60"],
    Hermod = start_hermod([App], Options ++ ?STANDBY),
    target:await_line(Hermod, "peer.up"),
    ok = ?ON(App, sys:resume(global_name_server)),
    target:await_line(Hermod, "global.standby"),
    never_held_name(Hermod),
    takes_over(Hermod, App, Holder).

-spec standby_joins_hermod_first(config()) -> ok.
standby_joins_hermod_first(_) ->
    First = start_hermod([], ?STANDBY),
    target:await_line(First, "global.name "),
    Second = start_hermod([First], ?STANDBY),
    target:await_line(Second, "global.standby"),
    never_held_name(Second),
    stop([Second, First]).

-spec standby_finds_application_late(config()) -> ok.
standby_finds_application_late(_) ->
    [App] = application(1),
    Holder = register_holder(App),
    ok = ?ON(App, net_kernel:allow([name(App)])),
    Hermod = start_hermod([App], ?STANDBY),
    target:await_line(Hermod, "global.name "),
    ok = ?ON(App, net_kernel:allow([name(Hermod)])),
    target:await_line(Hermod, "global.standby"),
    takes_over(Hermod, App, Holder).

-spec takes_over(handle(), handle(), pid()) -> ok.
takes_over(Hermod, App, Holder) ->
    await_holder(App, Hermod, Holder),
    ?assert(?ON(App, is_process_alive(Holder))),
    Service = ?ON(App, rpc:call(name(Hermod), erlang, whereis, [message_server])),
    ?ON(App, exit(Holder, kill)),
    await_holder(App, App, Service),
    stop([Hermod, App]).

-spec never_held_name(handle()) -> ok.
never_held_name(Hermod) ->
    ?assertEqual(nomatch, re:run(target:lines(Hermod), "global.name ", [unicode])).

-spec register_holder(handle()) -> pid().
register_holder(App) ->
    Holder = ?ON(App, spawn(timer, sleep, [infinity])),
    yes = ?ON(App, global:register_name(chat, Holder)),
    Holder.

-spec await_holder(handle(), handle(), pid()) -> true.
await_holder(App, Asked, Holder) ->
    Lookup = fun() -> rpc:call(name(Asked), global, whereis_name, [chat]) end,
    target:wait(fun() -> target:on(App, Lookup) =:= Holder end).

%% ---- nodes

%% Its name sorts before those of the BEAMs, so OTP's rule for a conflict would kill their process.
-spec start_hermod([handle()], [string()]) -> handle().
start_hermod(Peers, Args) ->
    target:start(#{connect => [name(Peer) || Peer <- Peers], args => Args}).

%% The mailbox of `witness' collects nodeup and nodedown.
-spec start_beam() -> handle().
start_beam() ->
    Beam = target:start_peer(),
    ok = ?ON(Beam, proc_lib:start(erlang, apply, [fun witness/0, []])),
    Beam.

-spec witness() -> ok.
witness() ->
    register(witness, self()),
    proc_lib:init_ack(net_kernel:monitor_nodes(true)),
    timer:sleep(infinity).

-spec start_unreachable(handle()) -> handle().
start_unreachable(Hermod) ->
    Beam = start_beam(),
    true = ?ON(Beam, erlang:set_cookie(name(Hermod), another)),
    Beam.

-spec application(pos_integer()) -> [handle()].
application(1) ->
    [start_beam()];
application(Count) ->
    Apps = application(Count - 1),
    App = start_beam(),
    connect(App, hd(Apps)),
    await_member(App, Apps),
    [App | Apps].

-spec begin_visit(handle(), [handle()]) -> handle().
begin_visit(Hermod, Apps) ->
    await_member(Hermod, Apps),
    Shell = start_unreachable(Hermod),
    connect(Shell, hd(Apps)),
    target:await_line(Hermod, "global.leave"),
    [target:wait(fun() -> losses(App) =/= [] end) || App <- Apps],
    await_connected(Hermod, Apps),
    Shell.

-spec connect(handle(), handle()) -> true.
connect(From, To) -> true = ?ON(From, net_kernel:connect_node(name(To))).

-spec keep_connecting(node()) -> no_return().
keep_connecting(Node) ->
    _ = net_kernel:connect_node(Node),
    timer:sleep(1000),
    keep_connecting(Node).

-spec await_connected(handle(), [handle()]) -> ok.
await_connected(Node, Apps) -> await_listed(Node, Apps, fun erlang:nodes/0).

-spec await_member(handle(), [handle()]) -> ok.
await_member(Node, Apps) ->
    await_listed(Node, Apps, fun() -> gen_server:call(global_name_server, get_known) end),
    await_listed(Node, Apps, fun() -> gen_server:call(global_name_server, get_synced) end).

-spec await_listed(handle(), [handle()], fun(() -> [node()])) -> ok.
await_listed(Node, Apps, List) ->
    IsListed = fun(App) -> lists:member(name(Node), target:on(App, List)) end,
    true = target:wait(fun() -> lists:all(IsListed, Apps) end, 60000),
    ok.

-spec losses(handle()) -> [node()].
losses(App) ->
    {messages, Events} = ?ON(App, process_info(whereis(witness), messages)),
    [Node || {nodedown, Node} <- Events].

-spec stayed_together([handle()]) -> ok.
stayed_together(Apps) ->
    [await_member(App, Apps -- [App]) || App <- Apps],
    Names = [name(App) || App <- Apps],
    ?assertEqual([], [Lost || App <- Apps, Lost <- losses(App), lists:member(Lost, Names)]).

-spec status(handle()) -> unicode:chardata().
status(Hermod) ->
    Args = ["status", atom_to_list(name(Hermod))],
    Options = #{env => [{"HERMOD_COOKIE", target:cookie()}]},
    {0, Output, _} = target:run(target:hermod(), Args, Options),
    Output.

-spec name(handle()) -> node().
name(#{node := Node}) -> Node.

-spec stop([handle()]) -> ok.
stop(Nodes) -> lists:foreach(fun target:stop/1, Nodes).
