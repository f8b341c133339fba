%% A full node as the child of a supervisor, on many kinds of VM: a sidecar, and a child with a fixed name.
%% Each case runs in a VM of its own (support/supervised.erl). Only ALL_ROWS=1 or TEST_CASE runs the groups `table' and `slow'.
-module(sidecar_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).
-behaviour(supervisor).
-import(supervised, [vm/2, vm/3, start/1, stop/0, call/1, send/1, child/0, crash/0, life/0, life/2, listens/1, listens/2, has/2,
                     refused/2, is_connected/0, start_fixed/1, fixed_warnings/1]).

-define(LOOPBACK, ["-kernel", "inet_dist_use_interface", "{127,0,0,1}"]).

all() ->
    case {target:kind(), os:getenv("ALL_ROWS", "") ++ os:getenv("TEST_CASE", "")} of
        {beam, _} -> [];
        {hermod, ""} -> [{group, usual}];
        {hermod, _} -> [{group, usual}, {group, table}, {group, slow}]
    end.

groups() ->
    [{usual, [], [wrong_options, short_name, no_epmd, named_late_without_a_listener, a_longer_tick_time, a_process_group,
                  a_fixed_name_keeps_its_habits, sigterm_is_ignored, a_name_that_leads_elsewhere, broadcasts,
                  an_exit_costs_one_restart, recompile, tools, the_socket_is_tuned, crashes_outside_of_handlers, secrets]},
     {table, [], [long_name, tls_demands_a_certificate, a_fixed_name_is_as_strict, tls_limits_close_the_node, a_lost_connection,
                  loopback_by_listen_options, tls_by_flags, tls_with_an_address, tls_without_verification,
                  tls_with_two_certificates, tls_with_a_shared_certificate, ipv6, ipv6_loopback_without_epmd, ipv6_with_tls,
                  epmd_port_by_variable, epmd_port_by_flag, an_epmd_module, a_hidden_vm, a_dynamic_name, a_renamed_vm,
                  a_shorter_tick_time, a_lost_connection_without_epmd, a_killed_child_without_epmd,
                  the_file_wins, another_carrier_is_an_error,
                  no_epmd_and_no_listener_is_an_error, connect_in_a_file, a_refusal_is_no_exit,
                  a_device_closes_the_node, tls_versions_by_flags_close_the_node, arguments_arrive_unchanged, discover_with_a_space,
                  a_pipe_at_each_start, a_fixed_name_is_quiet, a_tick_time_above_a_day, a_file_in_utf16, max_lines,
                  an_own_preload, a_sanitizer_reports, a_plain_library_under_sanitizers, a_stop_reports_dropped_work,
                  a_shorter_shutdown_leaves_time_for_terminate, a_long_name_without_a_dot, names_of_containers, a_repeated_carrier,
                  tls_on_the_socket_backend, certificates_for_another_host, broadcasts_with_tls, broadcasts_without_epmd,
                  broadcasts_with_tls_without_epmd, broadcasts_of_strict_vms, the_first_broadcast_arrives, each_exit_costs_one_restart,
                  restart, a_failed_sibling_stops_the_node, telemetry, a_shared_library_throws, a_reload_heals, ends_of_the_child,
                  a_busy_dynamic_supervisor, a_lost_vm_breaks_a_link, a_lost_global_name_is_no_failure, a_daemon_outlives_a_server,
                  a_linked_child_delays_no_restart, holding_delays_no_broadcast, a_failed_start_sends_its_broadcasts,
                  a_failure_during_a_restart, a_failing_sibling_delays_no_restart, a_restart_forgets_no_waiting_child,
                  a_listening_vm_needs_no_client_certificate]},
     {slow, [parallel], [an_idle_connection_stays, restarts_under_traffic, restarts_under_traffic_without_epmd, two_vms,
                         two_vms_with_visible_sidecars, two_vms_without_epmd, a_hanging_node_is_replaced, a_long_handler,
                         a_pause_of_both, a_slow_load, the_same_name_twice_is_an_error,
                         a_fixed_name_outlasts_its_connection, crashes_during_the_start, an_unreachable_sidecar_is_logged,
                         a_killed_terminate_is_logged, a_boot_after_a_killed_vm, restarts_with_tls, a_longer_shutdown,
                         a_failure_does_not_wait_for_a_long_shutdown, a_job_holds_no_failed_start, a_job_holds_no_stopped_start,
                         a_slow_terminate_keeps_the_starts_error, no_late_attempt, a_frozen_vm_holds_no_start, a_vm_without_a_name]}].

init_per_suite(Config) ->
    unruly:load_application(),
    Authority = certificates:authority(target:log_dir(), "ca"),
    ok = certificates:issue(Authority, file("node.pem"), ["127.0.0.1", "127.0.0.2", "127.0.0.3", {127, 0, 0, 2}, {127, 0, 0, 3}
                                                         | certificates:own_names()]),
    ok = certificates:issue(Authority, file("client.pem"), ["client"]),
    ok = certificates:issue(Authority, file("shared.pem"), ["shop.internal"]),
    Config.

end_per_suite(_) -> ok.

%% ---- flags and files

file(Name) -> filename:join(target:log_dir(), Name).

write(Text) ->
    File = file(target:unique("file")),
    ok = file:write_file(File, Text),
    File.

named() -> ["-sname", target:unique("app") ++ "@localhost"].
named(Address) -> ["-name", target:unique("app") ++ "@" ++ Address].
ticks(Seconds) -> ["-kernel", "net_ticktime", integer_to_list(Seconds)].
fixed_port() -> ["-start_epmd", "false", "-erl_epmd_port", integer_to_list(target:free_port())].

files(Pem) -> [{certfile, file(Pem)}, {keyfile, file(Pem)}, {cacertfile, file("ca.pem")}, {verify, verify_peer}].
optfile(Server, Client) -> write(io_lib:format("~p.", [[{server, Server}, {client, Client}]])).

tls() -> tls([{fail_if_no_peer_cert, true} | files("node.pem")], files("node.pem")).
tls(Server, Client) -> certificates:erl_args(optfile(Server, Client)).
shared_client() -> [{server_name_indication, "shop.internal"} | files("shared.pem")].

with_ipv6(Fun) ->
    case gen_tcp:listen(0, [inet6, {ip, {0, 0, 0, 0, 0, 0, 0, 1}}]) of
        {ok, Socket} -> gen_tcp:close(Socket), Fun();
        {error, _} -> {skip, "this machine has no IPv6"}
    end.

with_epmd(Fun) ->
    Epmd = #{epmd_port := Port} = target:start_epmd(),
    try Fun(integer_to_list(Port)) after target:stop_epmd(Epmd) end.

%% ---- options

wrong_options(_) ->
    Fixed = [{{start_timeout, 0}, "or infinity"}, {{start_timeout, "9"}, "or infinity"}, {{finish_timeout, infinity}, "milliseconds"},
             {{finish_timeout, -1}, "milliseconds"}, {{finish_timeout, 1 bsl 32}, "milliseconds"}, {{max_lines, infinity}, "at least 1"},
             {{size, 2}, "option of workers"}, {{env, [a]}, "{name, value}"}, {{otp_app, shop}, "its library in load"},
             {{finish_timout, 1}, "did you mean finish_timeout"}, {{listen, {127, 0, 0, 1}}, "a string as on the command line"},
             {{setup_time, 1.5}, "a string as on the command line"}, {hidden, "not a list of options"},
             {{cookie, {ok, "sesame"}}, "cookie must be a string"}]
        ++ [{{cookie, Unset}, "left out"} || Unset <- ["", <<>>, nil, false, undefined, [<<>>], [nil]]],
    Others = [{[{sidecar, true}], "such as native"}, {[{sidecar, a@b}], "such as native"}, {[{sidecar, "a"}], "an atom"},
              {[{sidecar, a}, {sname, "a"}], "remove sname"}, {[{sidecar, a}, {tls_cert, nil}], "left out"},
              {[{side_car, a}], "did you mean sidecar"},
              {[{name, 'a@127.0.0.1'}, {load, "a.so"}, {hidden, true}], "write name as a string"}],
    [try hermod:Function(Options) of
         Result -> error({accepted, Options, Result})
     catch
         error:badarg:Stack -> has(erl_error:format_exception(error, badarg, Stack), Words)
     end || Function <- [child_spec, start_link], {Options, Words} <- [{[{sname, "a"}, Option], Text} || {Option, Text} <- Fixed] ++ Others],
    Shutdown = fun(Options) -> map_get(shutdown, hermod:child_spec(Options)) end,
    ?assertEqual([12000, 8000, 12000, 7000],
                 lists:map(Shutdown, [[{sname, "a"}], [{sname, "a"}, {finish_timeout, 1000}], [{sidecar, a}], [{sidecar, a}, {finish_timeout, 0}]])).

max_lines(_) ->
    vm(named(), fun() ->
        start([{max_lines, 5000}]),
        call(print),
        [supervised:await_log("trace " ++ integer_to_list(Line)) || Line <- lists:seq(0, 599)],
        stop()
    end).

a_slow_load(_) ->
    vm(named(), fun() ->
        Start = fun(Ms) -> hermod:start_link([{sidecar, native}, {load, target:fixture("probe.so:17")}, {start_timeout, Ms}]) end,
        {ok, Child} = Start(60000),
        ?assert(is_integer(call(pid))),
        ok = gen_server:stop(Child),
        ?assertMatch({error, {program, start_timeout, _}}, Start(100))
    end).

%% ---- names and addresses

short_name(_) ->
    ?assertEqual(shop_native@vm, hermod:sidecar(native, shop@vm)),
    vm(named(), fun() -> life([], fun() -> ?assertEqual({[], [hermod:sidecar(native)]}, {nodes(), nodes(hidden)}) end) end).

long_name(_) -> vm(named("127.0.0.1"), fun() -> listens("0.0.0.0") end).
a_hidden_vm(_) -> vm(["-hidden" | named()], fun supervised:life/0).

loopback_by_listen_options(_) ->
    vm(named() ++ ["-kernel", "inet_dist_listen_options", "[{ip,{127,0,0,1}}]"], fun() -> listens("127.0.0.1") end).

ipv6(_) -> with_ipv6(fun() -> vm(named("::1") ++ ["-proto_dist", "inet6_tcp"], fun supervised:life/0) end).

ipv6_loopback_without_epmd(_) ->
    Flags = ["-proto_dist", "inet6_tcp", "-kernel", "inet_dist_use_interface", "{0,0,0,0,0,0,0,1}"],
    with_ipv6(fun() -> vm(named("::1") ++ Flags ++ fixed_port(), fun() -> listens("[::1]") end) end).

named_late_without_a_listener(_) ->
    vm([], fun() ->
        refused([], "iex --sname"),
        {ok, _} = net_kernel:start(list_to_atom(lists:last(named())), #{name_domain => shortnames, dist_listen => false}),
        listens("127.0.0.1")
    end).

a_dynamic_name(_) ->
    Peer = #{node := Other} = target:start_peer(#{host => "localhost"}),
    vm(["-sname", "undefined@localhost"], fun() ->
        refused([], "no node name"),
        true = net_kernel:connect_node(Other),
        listens("127.0.0.1")
    end),
    target:stop(Peer).

a_renamed_vm(_) ->
    vm([], fun() ->
        Name = fun() -> {ok, _} = net_kernel:start([list_to_atom(lists:last(named())), shortnames]) end,
        Name(),
        start([]),
        Old = child(),
        ok = net_kernel:stop(),
        timer:sleep(500), % a start in this time would fail
        Name(),
        supervised:await_restart(Old),
        stop()
    end).

a_vm_without_a_name(_) -> vm([], fun supervised_ends:a_vm_without_a_name/0).

a_long_name_without_a_dot(_) -> vm(named("localhost"), fun supervised:life/0).

%% The namespace has no name server, and no such address.
names_of_containers(_) ->
    case netns:start(1) of
        {ok, Net} ->
            Options = #{netns => Net, env => [{"ERL_EPMD_PORT", "4369"}]},
            try [vm(named(Host) ++ fixed_port(), Options, fun supervised:life/0) || Host <- ["shop-0.shop.prod", "10.98.0.7"]]
            after netns:stop(Net)
            end;
        Skip ->
            Skip
    end.

a_repeated_carrier(_) -> vm(named() ++ ["-proto_dist", "inet_tcp", "-proto_dist", "inet_tcp"], fun supervised:life/0).

%% ---- TLS

tls_on_the_socket_backend(_) ->
    case list_to_integer(erlang:system_info(otp_release)) of
        Release when Release < 29 -> {skip, "the distribution of this release may not run on that backend"};
        _ -> vm(named() ++ tls() ++ fixed_port() ++ ["-kernel", "inet_backend", "socket"], fun supervised:life/0)
    end.

certificates_for_another_host(_) ->
    Shared = files("shared.pem"),
    Clients = [lists:keystore(verify, 1, Shared, {verify, verify_none}), [{server_name_indication, disable} | Shared]],
    [vm(named() ++ tls(Shared, Client) ++ fixed_port(), fun supervised:life/0) || Client <- Clients].

tls_demands_a_certificate(_) ->
    vm(named() ++ tls(), fun() ->
        life(),
        start([]),
        Ping = ["ping", atom_to_list(hermod:sidecar(native)), "--cookie", target:cookie()],
        Ca = ["--tls-ca", file("ca.pem")],
        Tries = [["--tls-cert", file("node.pem") | Ca], ["--tls-verify", "dialled" | Ca], []],
        ?assertEqual([true, false, false], [element(1, target:run(target:hermod(), Ping ++ Try)) =:= 0 || Try <- Tries]),
        stop()
    end).

tls_by_flags(_) -> vm(named() ++ tls_flags(files("node.pem")), fun supervised:life/0).

tls_flags(Options) ->
    Words = [[lists:concat([Side, "_", Key]), lists:concat([Value])] || Side <- [server, client], {Key, Value} <- Options],
    ["-proto_dist", "inet_tls", "-ssl_dist_opt" | lists:append(Words)].

tls_with_an_address(_) -> vm(named("127.0.0.1") ++ tls() ++ ?LOOPBACK, fun() -> listens("127.0.0.1") end).

tls_without_verification(_) ->
    vm(named() ++ tls([{certfile, file("node.pem")}], [{verify, verify_none}]), fun supervised:life/0).

tls_with_two_certificates(_) -> vm(named() ++ tls(files("node.pem"), files("client.pem")) ++ fixed_port(), fun supervised:life/0).
tls_with_a_shared_certificate(_) -> vm(named() ++ tls(files("shared.pem"), shared_client()) ++ fixed_port(), fun supervised:life/0).

ipv6_with_tls(_) ->
    Flags = ["-proto_dist", "inet6_tls", "-ssl_dist_optfile", optfile(files("shared.pem"), shared_client())],
    with_ipv6(fun() -> vm(named("::1") ++ Flags ++ fixed_port(), fun supervised:life/0) end).

%% ---- epmd

no_epmd(_) ->
    vm(named() ++ fixed_port(), #{env => [{"ERL_EPMD_PORT", integer_to_list(target:free_port())}]}, fun() ->
        life(),
        ?assertMatch({error, _}, erl_epmd:names({127, 0, 0, 1}))
    end).

epmd_port_by_variable(_) -> with_epmd(fun(Port) -> vm(named(), #{env => [{"ERL_EPMD_PORT", Port}]}, fun supervised:life/0) end).

epmd_port_by_flag(_) ->
    with_epmd(fun(Port) ->
        vm(named() ++ ["-epmd_port", Port, "-start_epmd", "false"], #{env => [{"ERL_EPMD_PORT", false}]}, fun supervised:life/0)
    end).

an_epmd_module(_) ->
    Env = [{"OWN_PORT", integer_to_list(target:free_port())}],
    vm(named() ++ ["-start_epmd", "false", "-epmd_module", "own_dist"], #{env => Env}, fun supervised:life/0).

%% ---- the tick time

a_shorter_tick_time(_) -> vm(named() ++ ticks(8), fun() -> has_ticktime(60) end).
a_longer_tick_time(_) -> vm(named() ++ ticks(180), fun() -> has_ticktime(180) end).

has_ticktime(Seconds) ->
    start([]),
    ?assertEqual(Seconds, supervised:ticktime(hermod:sidecar(native))),
    stop().

an_idle_connection_stays(_) -> vm(named() ++ ticks(300), fun() -> life([], fun() -> supervised:stays_connected(80000) end) end).

%% ---- restarts and lost connections

a_process_group(_) ->
    vm(named(), fun() ->
        {ok, _} = pg:start_link(),
        Member = fun() -> target:wait(fun() -> case pg:get_members(g) of [Pid] -> {true, Pid}; _ -> false end end) end,
        Names = [{pg_scope, ['Scope', 'Elixir.My.Scope', "Other.Scope"]}, {task_supervisor, 'Tasks'}, {phoenix_pubsub, 'Bus'}],
        life([{pg_join, "pg/g=probe"} | Names], fun() ->
            Registered = erpc:call(hermod:sidecar(native), erlang, registered, []),
            ?assertEqual([], ['Scope', 'Elixir.My.Scope', 'Elixir.Other.Scope', 'Tasks', 'Bus'] -- Registered),
            [First] = pg:get_members(g),
            crash(),
            target:wait(fun() -> Member() =/= First end),
            ?assertEqual(call(pid), gen_server:call(Member(), pid))
        end)
    end).

the_socket_is_tuned(_) ->
    vm(named(), fun() ->
        Node = hermod:sidecar(native),
        IsSet = fun(Option = {Key, _}) -> target:wait(fun() -> net_kernel:getopts(Node, [Key]) =:= {ok, [Option]} end) end,
        start([]),
        [begin Event(), IsSet({delay_send, true}) end || Event <- [fun() -> ok end, fun supervised:crash/0, fun() -> disconnect_node(Node) end]],
        [call({large, <<0:8000000>>}) || _ <- [1, 2, 3]],
        IsSet({buffer, 9216})
    end).

a_lost_connection(_) -> vm(named(), fun reconnects/0).
a_lost_connection_without_epmd(_) -> vm(named() ++ fixed_port(), fun reconnects/0).

reconnects() -> keeps_its_state([], fun(_) -> true = disconnect_node(hermod:sidecar(native)) end).

keeps_its_state(Options, Mishap) ->
    start(Options),
    Before = {OsPid, _} = {call(pid), child()},
    Mishap(OsPid),
    target:wait(fun supervised:is_connected/0, 60000),
    ?assertEqual(Before, {await_answer(hermod:sidecar(native)), child()}),
    stop().

%% A BEAM counts ticks during a handshake too. So it drops a new connection at once if the handshake has outlasted its tick time.
await_answer(Node) ->
    target:wait(fun() -> try {true, gen_server:call({probe, Node}, pid)} catch exit:Reason -> Reason end end, 60000).

a_long_handler(_) ->
    vm(named() ++ ticks(2), fun() -> keeps_its_state([{start_timeout, infinity}], fun(_) -> ?assertExit(_, call(28)) end) end).

a_pause_of_both(_) ->
    vm(named() ++ ticks(2), fun() ->
        keeps_its_state([], fun(OsPid) ->
            Both = lists:concat([" ", os:getpid(), " ", OsPid]),
            os:cmd(["kill -STOP", Both, "; sleep 20; kill -CONT", Both]),
            timer:sleep(3000) % longer than the tick time
        end)
    end).

a_hanging_node_is_replaced(_) ->
    vm(named() ++ ticks(8), fun() ->
        supervised_ends:start_with_shutdown(rest_for_one, supervised_tree:sidecar([]), infinity),
        {OsPid, Old} = {call(pid), child()},
        send(1000),
        Monitor = monitor(process, Old),
        receive {'DOWN', Monitor, _, _, Reason} -> ?assertEqual({shutdown, noconnection}, Reason) after 90000 -> error(still_there) end,
        Log = lists:join($\n, supervised:warnings()),
        has(Log, "probe_sleep at probe.c"),
        ?assertEqual(nomatch, string:find(Log, "raise")),
        supervised:await_restart(Old),
        ?assertNotEqual(OsPid, call(pid)),
        stop()
    end).

a_killed_child_without_epmd(_) -> vm(named() ++ fixed_port(), fun replaces_a_killed_child/0).

%% The old node is busy, so it stays connected for a while.
replaces_a_killed_child() ->
    start([]),
    {OsPid, Old} = {call(pid), child()},
    send(1),
    exit(Old, kill),
    supervised:await_restart(Old),
    ?assertNotEqual(OsPid, call(pid)),
    stop().

restarts_under_traffic(_) -> vm(named(), fun restarts_beside_callers/0).
restarts_under_traffic_without_epmd(_) -> vm(named() ++ fixed_port(), fun restarts_beside_callers/0).

%% The callers make the VM dial the absent node. Those attempts end after seven seconds, and must not take the connection along.
restarts_beside_callers() ->
    start([]),
    Callers = [spawn(fun Loop() -> catch call(pid), timer:sleep(1), Loop() end) || _ <- [1, 2, 3]],
    [crash() || _ <- lists:seq(1, 8)],
    [exit(Caller, kill) || Caller <- Callers],
    supervised:stays_connected(8000),
    stop().

%% ssl can keep the connection to an exited node for five seconds.
restarts_with_tls(_) ->
    vm(named() ++ tls() ++ fixed_port(), fun() ->
        start([]),
        [spawn(fun Loop() -> catch call(pid), timer:sleep(5), Loop() end) || _ <- [1, 2, 3]],
        [ok = hermod:restart(native) || _ <- lists:seq(1, 40)]
    end).

%% The first VM halts without stopping its node, whose terminate then takes a while.
a_boot_after_a_killed_vm(_) ->
    Flags = named(),
    Boot = fun() ->
        {ok, _} = hermod:start_link([{sidecar, native}, {load, target:fixture("finisher.so")}]),
        gen_server:cast({finisher, hermod:sidecar(native)}, {terminate, 1900}),
        ok = gen_server:call({finisher, hermod:sidecar(native)}, ping)
    end,
    [vm(Flags, Boot) || _ <- [1, 2]].

%% ---- a tree with callers

an_exit_costs_one_restart(_) -> vm(named(), fun() -> [supervised_tree:costs_one_restart(rest_for_one, How) || How <- [crash, typo]] end).

each_exit_costs_one_restart(_) ->
    vm(named(), fun() ->
        [supervised_tree:costs_one_restart(Strategy, How) || Strategy <- [rest_for_one, one_for_all], How <- [crash, exit, kill, typo, quit],
                                                             _ <- [1, 2, 3]]
    end).

crashes_during_the_start(_) -> vm(named(), fun supervised_tree:crashes_during_the_start/0).
a_failed_sibling_stops_the_node(_) -> vm(named(), fun supervised_tree:a_failed_sibling_stops_the_node/0).
a_reload_heals(_) -> vm(named(), fun supervised_tree:a_reload_heals/0).
a_failure_during_a_restart(_) -> vm(named(), fun supervised_tree:a_failure_during_a_restart/0).
a_failing_sibling_delays_no_restart(_) -> vm(named(), fun supervised_ends:a_failing_sibling_delays_no_restart/0).
a_restart_forgets_no_waiting_child(_) -> vm(named(), fun supervised_ends:a_restart_forgets_no_waiting_child/0).
no_late_attempt(_) -> vm(named(), fun supervised_tree:no_late_attempt/0).
a_linked_child_delays_no_restart(_) -> vm(named(), fun supervised_tree:a_linked_child_delays_no_restart/0).

%% ---- ends that restart_oracle_SUITE does not generate

crashes_outside_of_handlers(_) -> vm(named(), fun supervised_ends:crashes_outside_of_handlers/0).
ends_of_the_child(_) -> vm(named(), fun supervised_ends:ends_of_the_child/0).
a_busy_dynamic_supervisor(_) -> vm(named(), fun supervised_ends:a_busy_dynamic_supervisor/0).
a_lost_vm_breaks_a_link(_) -> vm(named(), fun supervised_ends:a_lost_vm_breaks_a_link/0).
a_lost_global_name_is_no_failure(_) -> vm(named(), fun supervised_ends:a_lost_global_name_is_no_failure/0).

a_daemon_outlives_a_server(_) ->
    Daemon = #{node := Node} = target:start(#{subject => false, args => ["--load", target:fixture("ledger.so")]}),
    Peer = target:start_peer(),
    ?ON(Peer, begin
        {Pid, OsPid} = gen_server:call({ledger, Node}, who),
        Monitor = monitor(process, Pid),
        exit(Pid, kill),
        ?EXPECT({'DOWN', Monitor, _, _, killed}),
        [?assertMatch({_, OsPid}, gen_server:call({store, Node}, who)) || _ <- lists:seq(1, 50)]
    end),
    lists:foreach(fun target:stop/1, [Peer, Daemon]).

%% ---- a worker's tools

restart(_) ->
    vm(named(), fun() ->
        lists:foreach(fun supervised_tree:restarts/1, [rest_for_one, one_for_all, one_for_one]),
        supervised_tree:restarts_beside_clients(),
        supervised_tree:stops_during_a_restart()
    end).

recompile(_) -> vm(named(), fun() -> supervised_tree:recompiles(file(target:unique("my code") ++ ".so")) end).

tools(_) ->
    vm(named(), fun() ->
        start([{env, [{"PROBE_SIZE", <<"7">>}]}]),
        ?assertEqual(<<"7">>, call(size)),
        Spec = hermod:child_spec([{sname, "dice"}, {cookie, "PROBE_SIZE"}, {argument, "PROBE_SIZE"}, {discover, "gossip:secret=PROBE_SIZE"}]),
        Printed = io_lib:format("~0p", [{Spec, supervisor:get_childspec(top, {hermod, native}), sys:get_status(child())}]),
        ?assertEqual(nomatch, string:find(lists:flatten(Printed), "PROBE_SIZE")),
        Test = self(),
        ok = logger:add_primary_filter(metadata, {fun(Event = #{meta := Metadata}, _) -> Test ! Metadata, Event end, []}),
        OsPid = call(log),
        ?EXPECT(#{hermod := native, os_pid := OsPid, log_id := <<"probe.job">>}),
        #{programs := [Info]} = hermod:info(native),
        ?assertMatch(#{os_pid := OsPid, memory := Bytes} when Bytes > 0, Info),
        ?assertEqual(#{}, maps:with([busy, calls, handles], Info)),
        [has(?EXPECT({logged, info, Text}, Text), Words) || Words <- ["from a handler", "from a job"]],
        ?assertExit(_, call(fatal)),
        supervised:await_log("last words of a thread")
    end).

telemetry(_) ->
    vm(named(), fun() ->
        register(events, self()),
        Texts = ["-module(telemetry).", "-export([execute/3]).", "execute(Event, _, Data) -> events ! {Event, Data}."],
        {ok, _, Code} = compile:forms([element(2, erl_parse:parse_form(element(2, erl_scan:string(Text)))) || Text <- Texts]),
        {module, _} = code:load_binary(telemetry, "", Code),
        start([]),
        OsPid = call(pid),
        [?EXPECT({[hermod, program, Event], #{name := native, os_pid := OsPid}}) || Event <- [start, memory]],
        crash(),
        ?EXPECT({[hermod, program, stop], #{os_pid := OsPid, reason := {signal, sigabrt}}})
    end).

%% ---- two VMs

broadcasts(_) -> broadcasts([], true).
broadcasts_with_tls(_) -> broadcasts(tls(), true).
broadcasts_without_epmd(_) -> broadcasts(fixed_port(), true).
broadcasts_with_tls_without_epmd(_) -> broadcasts(tls() ++ fixed_port(), true).

broadcasts_of_strict_vms(_) ->
    Newest = [{versions, ['tlsv1.3']} | files("node.pem")],
    broadcasts(tls(Newest, Newest), false).

broadcasts(Flags, HearEachOther) ->
    supervised_cluster:with_vms(at("2") ++ Flags, at("3") ++ Flags, fun(Vms) ->
        HearEachOther orelse supervised:await_log("Give the sidecars the option listen"),
        supervised_cluster:broadcasts_arrive(Vms, HearEachOther)
    end).

at(Last) -> named("127.0.0." ++ Last) ++ ["-kernel", "inet_dist_use_interface", "{127,0,0," ++ Last ++ "}"].

an_unreachable_sidecar_is_logged(_) -> vm(named(), fun supervised_cluster:an_unreachable_sidecar_is_logged/0).

holding_delays_no_broadcast(_) -> vm(named(), fun supervised_cluster:holding_delays_no_broadcast/0).
a_failed_start_sends_its_broadcasts(_) -> vm(named(), fun supervised_cluster:a_failed_start_sends_its_broadcasts/0).
a_frozen_vm_holds_no_start(_) -> vm(named(), fun supervised_cluster:a_frozen_vm_holds_no_start/0).

the_first_broadcast_arrives(_) ->
    vm(named(), fun() ->
        {ok, _} = pg:start_link(),
        [begin
             start([{pg_join, "pg/g=probe"}]),
             ?assertMatch([_], pg:get_members(g)),
             stop(),
             target:wait(fun() -> pg:get_members(g) =:= [] end)
         end || _ <- lists:seq(1, 20)]
    end).

two_vms(_) -> two_vms(named(), named(), []).
two_vms_with_visible_sidecars(_) -> two_vms(named(), named(), [{hidden, false}]).

two_vms_without_epmd(_) ->
    Port = fixed_port(),
    two_vms(at("2") ++ Port, at("3") ++ Port, [{pg_scope, pg}]).

%% The VMs stay connected through their sidecars' crashes, and keep their global names.
two_vms(Flags, OtherFlags = [_, OtherName | _], Options) ->
    Other = list_to_atom(OtherName),
    {_, Monitor} = spawn_monitor(fun() -> vm(OtherFlags, fun() -> register(waiting, self()), receive done -> ok after 120000 -> ok end end) end),
    vm(Flags, fun() ->
        target:wait(fun() -> is_pid(rpc:call(Other, erlang, whereis, [waiting])) end),
        ok = global:sync(),
        yes = global:register_name(kept, self()),
        monitor_node(Other, true),
        Both = fun(Function, Arguments) -> [erpc:call(Node, supervised, Function, Arguments) || Node <- [node(), Other]] end,
        Both(start, [Options]),
        [Both(crash, []) || _ <- [1, 2, 3]],
        ?assert(is_integer(await_answer(hermod:sidecar(native, Other)))),
        receive {nodedown, Other} -> error(split) after 9000 -> ok end,
        ?assertEqual(self(), erpc:call(Other, global, whereis_name, [kept])),
        Both(stop, []),
        catch erpc:call(Other, erlang, send, [waiting, done])
    end),
    ?assertEqual(normal, ?EXPECT({'DOWN', Monitor, _, _, Reason}, Reason)).

%% ---- the user's settings win. sidecar_config_SUITE has the table

on_another_address() -> named("127.0.0.2") ++ ?LOOPBACK.

the_file_wins(_) ->
    File = write("# listen = 127.0.0.9\r\n --listen = 127.0.0.2 # ours\r\nnet-ticktime=400\r\n"),
    vm(on_another_address() ++ ticks(180), #{env => [{"HERMOD_CONFIG", File}]}, fun() -> listens("127.0.0.2"), has_ticktime(400) end).

%% Tools for secrets write such a pipe.
a_pipe_at_each_start(_) ->
    vm(named() ++ ?LOOPBACK, fun() ->
        Pipe = file(target:unique("pipe")),
        "" = os:cmd("mkfifo '" ++ Pipe ++ "'"),
        Starts = [{"127.0.0.2", fun() -> start([{config, Pipe}]) end}, {"127.0.0.3", fun supervised:crash/0},
                  {"127.0.0.4", fun() -> ok = hermod:restart(native) end}],
        [begin
             spawn(fun() -> os:cmd(["echo listen = ", Address, " >'", Pipe, "'"]) end),
             Start(),
             has(os:cmd(lists:concat(["ss -Hltnp | grep pid=", call(pid), ","])), [" ", Address, ":"])
         end || {Address, Start} <- Starts]
    end).

%% ---- secrets

secrets(_) ->
    vm(named(), fun() ->
        start([{argument, "sesame"}, {discover, "hosts:" ++ write_hosts("sesame")}]),
        OsPid = call(pid),
        Lines = os:cmd(lists:concat(["ps -ww -o args= -p ", OsPid, " -p $(ps -o ppid= -p ", OsPid, ")"])),
        has(Lines, "hermod-watchdog"),
        ?assertEqual({nomatch, <<"sesame">>, false}, {string:find(Lines, "sesame"), call(argument), call(inherited)})
    end).

write_hosts(Name) ->
    File = file(target:unique(Name)),
    ok = file:write_file(File, "'localhost'.\n"),
    File.

%% The child's option also wins over the VM's variable.
arguments_arrive_unchanged(_) ->
    Texts = [<<>>, <<"two words">>, <<"\"quoted\"">>, <<"a=b,c!d">>, <<"line\nbreak\n">>, <<"gr", 252/utf8, 16#20ac/utf8>>, <<"--cookie">>],
    Check = fun(Text) -> start([{argument, Text}]), ?assertEqual(Text, call(argument)), stop() end,
    [vm(named(), #{env => [{"HERMOD_ARGUMENT", "of the VM"}, {"LC_ALL", Locale}]}, fun() -> lists:foreach(Check, Texts) end)
     || Locale <- ["C", "C.UTF-8"]].

discover_with_a_space(_) ->
    Daemon = #{node := Listed} = target:start(#{host => "localhost", hidden => true}),
    vm(named(), #{env => [{"HERMOD_DISCOVER", "nonsense"}]}, fun() ->
        start([{discover, "hosts:" ++ write_hosts("our \"hosts\"")}]),
        target:wait(fun() -> lists:member(Listed, erpc:call(hermod:sidecar(native), erlang, nodes, [connected])) end)
    end),
    target:stop(Daemon).

%% ---- what a sidecar cannot take over

another_carrier_is_an_error(_) -> vm(named() ++ ["-proto_dist", "own"], fun() -> refused([], "-proto_dist own") end).
no_epmd_and_no_listener_is_an_error(_) -> vm(named() ++ fixed_port() ++ ["-dist_listen", "false"], fun() -> refused([], "dist_listen") end).
connect_in_a_file(_) -> vm(named() ++ fixed_port(), fun() -> start([{config, write("connect = b@localhost")}]), stop() end).
a_name_that_leads_elsewhere(_) -> vm(on_another_address(), fun() -> start([]), stop() end).

the_same_name_twice_is_an_error(_) ->
    vm(named() ++ fixed_port(), fun() -> start([]), unregister(top), refused([], "running already") end).

%% The sidecar serves its VM without a listener, unless it is given one. A fixed name needs that option.
is_closed(Restriction) ->
    life([], fun() -> ?assertEqual("", os:cmd(lists:concat(["ss -Hltnp | grep pid=", call(pid), ","]))) end),
    listens([{listen, "127.0.0.1"}], "127.0.0.1"),
    {error, {sidecar, Text}} = hermod:start_link([{sname, "fixed@localhost"}]),
    has(Text, Restriction).

tls_limits_close_the_node(_) ->
    Newest = [{versions, ['tlsv1.3']} | files("node.pem")],
    vm(named() ++ tls([{depth, 1} | Newest], Newest), fun() -> is_closed("depth, versions") end).

tls_versions_by_flags_close_the_node(_) ->
    case list_to_integer(erlang:system_info(otp_release)) of
        Release when Release < 29 ->
            {skip, "this release may not read the versions from flags"};
        _ ->
            vm(named() ++ tls_flags([{versions, 'tlsv1.3'} | files("node.pem")]), fun() -> is_closed("versions") end)
    end.

a_listening_vm_needs_no_client_certificate(_) ->
    Client = [{cacertfile, file("ca.pem")}, {verify, verify_peer}],
    vm(named() ++ tls([{fail_if_no_peer_cert, false} | files("node.pem")], Client), fun() -> start([]), stop() end).

a_device_closes_the_node(_) ->
    vm(named() ++ ["-kernel", "inet_dist_listen_options", "[{bind_to_device,<<\"lo\">>}]"], fun() -> is_closed("bind_to_device") end).

%% The node itself refuses, whatever the options of its log are.
a_refusal_is_no_exit(_) ->
    vm(named(), fun() ->
        ok = net_kernel:allow([other@localhost]),
        [?assertMatch({error, {sidecar, <<"the node would accept", _/binary>>}}, hermod:start_link([{sname, "fixed@localhost"} | Options]))
         || Options <- [[], [{max_lines, 1}], [{log_format, json}, {log_level, error}]]],
        target:wait(fun() -> [] =:= [Pid || {links, Links} <- [process_info(self(), links)], Pid <- Links,
                                            hermod_supervisor:module(Pid) =:= hermod_sidecar] end),
        ?assertEqual([], [Exit || Exit = {'EXIT', Pid, _} <- given:mailbox(), is_pid(Pid)])
    end).

%% ---- stops

%% As with systemd's default KillMode. The node has handled the signal when it answers the second call.
sigterm_is_ignored(_) ->
    vm(named(), fun() ->
        start([]),
        {OsPid, Child} = {call(pid), child()},
        "" = os:cmd(lists:concat(["kill -TERM ", OsPid, " $(ps -o ppid= ", OsPid, ")"])),
        [?assertEqual({OsPid, Child}, {call(pid), child()}) || _ <- lists:seq(1, 50)],
        send(hold),
        supervised:await_log("signals are held"),
        "" = os:cmd(lists:concat(["kill -TERM ", OsPid])), % the stop's own signal merges with this one
        ok = gen_server:stop(top),
        ?assertEqual([], supervised:warnings())
    end).

a_killed_terminate_is_logged(_) ->
    vm(named(), fun() ->
        {ok, Child} = hermod:start_link([{sidecar, native}, {load, target:fixture("finisher.so")}, {finish_timeout, 500}]),
        gen_server:cast({finisher, hermod:sidecar(native)}, {terminate, 600000}),
        ok = gen_server:stop(Child),
        Log = lists:join($\n, supervised:warnings()),
        [has(Log, Words) || Words <- ["raise the child's shutdown", "finisher_terminate at finisher.c"]]
    end).

a_failure_does_not_wait_for_a_long_shutdown(_) -> vm(named(), fun supervised_ends:a_failure_does_not_wait_for_a_long_shutdown/0).
a_job_holds_no_failed_start(_) -> vm(named(), fun supervised_ends:a_job_holds_no_failed_start/0).
a_job_holds_no_stopped_start(_) -> vm(named(), fun supervised_ends:a_job_holds_no_stopped_start/0).
a_slow_terminate_keeps_the_starts_error(_) -> vm(named(), fun supervised_ends:a_slow_terminate_keeps_the_starts_error/0).
a_longer_shutdown(_) -> vm(named(), fun supervised_ends:a_longer_shutdown/0).

a_stop_reports_dropped_work(_) ->
    vm(named(), fun() ->
        {Child, Node} = start_fixed([{load, target:fixture("finisher.so")}, {finish_timeout, 1000}]),
        gen_server:cast({finisher, Node}, {calls, self(), 1, ?PATIENCE}),
        ?EXPECT({'$gen_call', _, next}),
        ok = gen_server:stop(Child),
        supervised:await_log("raise the child's finish_timeout")
    end).

%% The server has asked for time, and its job never ends. Yet terminate runs before the supervisor's kill.
a_shorter_shutdown_leaves_time_for_terminate(_) ->
    vm(named(), fun() ->
        Journal = write(""),
        Node = hermod:sidecar(native),
        Spec = hermod:child_spec([{sidecar, native}, {load, target:fixture("finisher.so")}]),
        {ok, Top} = supervisor:start_link(?MODULE, Spec#{shutdown := 2500}),
        [{_, Child, _, _}] = supervisor:which_children(Top),
        supervised:await_shutdown(Child, 2500),
        [gen_server:cast({finisher, Node}, Request) || Request <- [{finish, true}, endless_job]],
        ok = gen_server:call({finisher, Node}, {journal, Journal}),
        ok = gen_server:stop(Top),
        ?assertEqual({ok, <<"terminate\n">>}, file:read_file(Journal))
    end).

init(Spec) -> {ok, {#{}, [Spec]}}.

%% ---- a fixed name

a_fixed_name_is_as_strict(_) ->
    vm(named() ++ tls() ++ ?LOOPBACK, fun() ->
        [begin
             {Child, Node} = start_fixed([{load, target:fixture("probe.so")} | Cookie]),
             OsPid = gen_server:call({probe, Node}, pid),
             has(os:cmd(lists:concat(["ss -Hltnp | grep pid=", OsPid, ","])), " 127.0.0.1:"),
             Watchdog = os:cmd(lists:concat(["ps -ww -o args= -p $(ps -o ppid= -p ", OsPid, ")"])),
             has(Watchdog, "--load="),
             ?assertEqual(nomatch, string:find(Watchdog, "--cookie")),
             ok = gen_server:stop(Child)
         end || Cookie <- [[], [{cookie, erlang:get_cookie()}]]]
    end).

a_fixed_name_is_quiet(_) ->
    Quiet = fun(Options) -> fun() -> ?assertEqual([], fixed_warnings(Options)) end end,
    Env = [{"HERMOD_LISTEN", "127.0.0.1"}, {"HERMOD_TLS_CERT", file("node.pem")}, {"HERMOD_TLS_CA", file("ca.pem")}],
    vm(named(), Quiet([{start_timeout, infinity}, {finish_timeout, 9}, {max_lines, 9}, {max_processes, 5000}])),
    vm(named(), fun() -> start([]), (Quiet([{start_timeout, 1 bsl 40}]))() end),
    vm(tls() ++ ?LOOPBACK, Quiet([])),
    vm(named() ++ tls() ++ ?LOOPBACK, Quiet([{cookie, "other"}])),
    vm(named() ++ tls() ++ ?LOOPBACK, #{env => Env}, Quiet([])).

%% It is visible, does not connect, and does not speak for its VM to systemd.
a_fixed_name_keeps_its_habits(_) ->
    vm(named() ++ ticks(180), fun() ->
        Socket = file(target:unique("notify")),
        {ok, Manager} = gen_udp:open(0, [{ifaddr, {local, Socket}}, {active, false}]),
        os:putenv("NOTIFY_SOCKET", Socket),
        {Child, Node} = start_fixed([]),
        ?assertEqual([], nodes(connected)),
        ?assertEqual({180, [Node]}, {supervised:ticktime(Node), nodes()}),
        ok = gen_server:stop(Child),
        ?assertEqual({error, timeout}, gen_udp:recv(Manager, 0, 0))
    end).

fixed_ticktime(Options) ->
    {Child, Node} = start_fixed(Options),
    try supervised:ticktime(Node) after gen_server:stop(Child) end.

a_tick_time_above_a_day(_) -> vm(named() ++ ticks(999999), fun() -> ?assertEqual(86400, fixed_ticktime([])) end).

a_file_in_utf16(_) ->
    File = write(unicode:characters_to_binary([16#feff | "net-ticktime = 400\n"], unicode, {utf16, little})),
    vm(named() ++ ticks(300), fun() -> ?assertEqual(400, fixed_ticktime([{config, File}])) end).

a_fixed_name_outlasts_its_connection(_) ->
    vm(named() ++ ticks(2), fun() ->
        {Child, Node} = start_fixed([{load, target:fixture("probe.so")}]),
        OsPid = gen_server:call({probe, Node}, pid),
        ?assertExit(_, gen_server:call({probe, Node}, 28, infinity)),
        ?assertEqual(OsPid, await_answer(Node)),
        ok = gen_server:stop(Child)
    end).

%% ---- sanitizers

%% Calls Fun with probe.so, compiled with AddressSanitizer.
with_sanitizers(Fun) ->
    case os:find_executable("gcc") =/= false andalso not target:is_sanitized() of
        true ->
            Root = os:getenv("TEST_ROOT"),
            Arguments = ["-g", "-fPIC", "-shared", "-fsanitize=address", "-I", Root ++ "/include", "-o", file("asan.so"),
                         Root ++ "/erlang_test_nodes/sidecar/c_src/probe.c"],
            ?assertMatch({0, _, _}, target:run(os:find_executable("gcc"), Arguments)),
            Fun(file("asan.so"));
        false ->
            {skip, "needs gcc, and a program without a sanitizer"}
    end.

runtime(Name) -> string:trim(os:cmd("gcc -print-file-name=lib" ++ Name ++ ".so")).

a_sanitizer_reports(_) ->
    with_sanitizers(fun(Library) ->
        vm(named(), #{env => [{"HERMOD_SANITIZE", "address"}, {"HERMOD_PRELOAD", runtime("asan")}]}, fun() ->
            {ok, Leaking} = hermod:start_link([{sidecar, native}, {load, Library}]),
            call(leak),
            ok = gen_server:stop(Leaking),
            supervised:has_logged("in probe_leak"),
            {ok, _} = hermod:start_link([{sidecar, native}, {load, Library}]),
            ?assertExit(_, call(overflow)),
            supervised:await_log("heap-buffer-overflow")
        end)
    end).

%% No build tool has named the runtimes, as with rebar3. The library brings its own C++ runtime, in a folder with a space.
a_shared_library_throws(_) ->
    with_sanitizers(fun(_) ->
        Folder = file("my libraries"),
        ok = filelib:ensure_path(Folder),
        {ok, _} = file:copy(string:trim(os:cmd("g++ -print-file-name=libstdc++.so.6")), Folder ++ "/libstdc++.so.6"),
        Root = os:getenv("TEST_ROOT"),
        Arguments = ["-fPIC", "-shared", "-fsanitize=address", "-Wl,-rpath,$ORIGIN", "-I", Root ++ "/include", "-o", Folder ++ "/thrower.so",
                     Root ++ "/erlang_test_nodes/sidecar/c_src/thrower.cpp"],
        ?assertMatch({0, _, _}, target:run(os:find_executable("g++"), Arguments)),
        vm(named(), #{env => [{"HERMOD_SANITIZE", "address"}]}, fun() ->
            {ok, _} = hermod:start_link([{sidecar, native}, {load, Folder ++ "/thrower.so"}]),
            ?assertEqual({error, <<"bad input">>}, call(parse))
        end)
    end).

an_own_preload(_) ->
    with_sanitizers(fun(Library) ->
        vm(named(), #{env => [{"HERMOD_SANITIZE", "address"}, {"ASAN_OPTIONS", "detect_leaks=0"}]}, fun() ->
            os:putenv("LD_PRELOAD", runtime("asan")),
            ?assertEqual([], fixed_warnings([{load, Library}]))
        end)
    end).

a_plain_library_under_sanitizers(_) ->
    with_sanitizers(fun(_) ->
        [vm(named(), #{env => [{"HERMOD_SANITIZE", Kind}, {"HERMOD_PRELOAD", runtime(Name)}]},
            fun() -> ?assertEqual([], fixed_warnings([{load, target:fixture("probe.so")}])) end)
         || {Kind, Name} <- [{"address", "asan"}, {"undefined", "ubsan"}, {"thread", "tsan"}]]
    end).
