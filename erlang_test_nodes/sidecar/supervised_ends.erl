%% The cases of sidecar_SUITE about how a supervised node ends, and what is reported. Each runs in a VM of supervised.erl.
-module(supervised_ends).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).
-import(supervised, [call/1, has_logged/1]).
-import(supervised_tree, [sidecar/1]).

-define(DYNAMIC, 'Elixir.DynamicSupervisor').

probe(Argument) -> [{load, target:fixture("probe.so:" ++ Argument)}].

%% ---- reports

%% No process of Hermod's crashes beside a failed start.
crashes_outside_of_handlers() ->
    Test = self(),
    Spy = fun(Event = #{meta := Metadata}, _) -> [Test ! crashed || #{error_logger := #{emulator := true}} <- [Metadata]], Event end,
    ok = logger:add_primary_filter(crashes, {Spy, []}),
    [?assertMatch({error, _}, supervisor:start_link(supervised_tree, {#{}, [sidecar(probe(How))]})) || How <- ["broken", "crash"]],
    target:is_sanitized() orelse has_logged("hermod_load at probe.c"),
    supervised:start([]),
    call(doom),
    ok = gen_server:stop(top),
    target:is_sanitized() orelse has_logged("probe_terminate at probe.c"),
    ?assertNot(lists:member(crashed, given:mailbox())).

%% A monitor and a parent that is no supervisor get the node's status.
ends_of_the_child() ->
    supervised:start([]),
    Monitor = monitor(process, supervised:child()),
    supervised:crash(),
    ?EXPECT({'DOWN', Monitor, _, _, {shutdown, {signal, sigabrt}}}),
    supervised:stop(),
    {ok, Child} = hermod:start_link([{sidecar, native} | probe("0")]),
    ?assertExit(_, call(typo)),
    ?EXPECT({'EXIT', Child, {shutdown, {exit_status, 1}}}).

%% ---- failures, and ends that are none

%% In the supervisor's mailbox, the request to stop the child is ahead of that child's failure.
a_busy_dynamic_supervisor() ->
    {ok, Top} = ?DYNAMIC:start_link([{strategy, one_for_one}]),
    {ok, Child} = ?DYNAMIC:start_child(Top, sidecar([])),
    Queued = fun() -> element(2, process_info(Top, messages)) end,
    Barrier = hermod_supervisor:barrier(),
    Hold = #{id => hold, start => {hermod_supervisor, hold, [Barrier]}},
    spawn(fun() -> ?DYNAMIC:start_child(Top, Hold) end),
    target:wait(fun() -> process_info(Top, current_function) =:= {current_function, {hermod_supervisor, hold, 1}} end),
    Request = gen_server:send_request(Top, {terminate_child, Child}),
    ?assertExit(_, call(typo)),
    target:wait(fun() -> lists:keymember('EXIT', 1, Queued()) end),
    exit(Barrier, kill),
    ?assertEqual({reply, ok}, gen_server:wait_response(Request, ?PATIENCE)).

a_lost_vm_breaks_a_link() ->
    supervised:start([]),
    {Old, Node} = {supervised:child(), hermod:sidecar(native)},
    Other = target:start_peer(#{host => "localhost"}),
    ?ON(Other, begin
        Probe = erpc:call(Node, erlang, whereis, [probe]),
        proc_lib:start(erlang, apply, [fun() -> link(Probe), proc_lib:init_ack(gen_server:call(Probe, pid)), timer:sleep(infinity) end, []])
    end),
    target:kill(Other),
    supervised:await_restart(Old).

%% The node with the greater name loses. Its stop would remove the server `probe' too.
a_lost_global_name_is_no_failure() ->
    yes = global:register_name(leader, self()),
    {_, Node} = supervised:start_fixed(probe("leader")),
    target:wait(fun() -> erpc:call(Node, erlang, whereis, [leader]) =:= undefined end),
    ?assertMatch([_], lists:usort([gen_server:call({probe, Node}, pid) || _ <- lists:seq(1, 50)])),
    ?assertEqual([], [Text || Text <- supervised:warnings(), string:find(Text, "server.exit") =/= nomatch]).

%% A restart would fail, and end the supervisor.
a_vm_without_a_name() ->
    {ok, _} = net_kernel:start([list_to_atom(target:unique("app") ++ "@localhost"), shortnames]),
    supervised_tree:start(#{intensity => 0}, [(sidecar([]))#{restart => transient}]),
    ok = net_kernel:stop(),
    target:wait(fun() -> supervised:child() =:= undefined end, 2 * ?PATIENCE).

%% The supervisor never gives up on this sibling, as with a slow start beside a database that is down.
a_failing_sibling_delays_no_restart() ->
    Test = self(),
    Db = fun() -> case put(has_started, true) of true -> timer:sleep(10), {error, timeout}; _ -> pg:start_link(db) end end,
    [begin
         {ok, Top} = Start(),
         {ok, _} = Module:start_child(Top, sidecar([])),
         {ok, Sibling} = Module:start_child(Top, #{id => db, start => {erlang, apply, [Db, []]}}),
         Old = call(pid),
         exit(Sibling, kill),
         spawn(fun() -> Test ! {restarted, hermod:restart(native)} end),
         ?EXPECT({restarted, ok}),
         ?assertNotEqual(Old, call(pid)),
         ok = gen_server:stop(Top)
     end || {Module, Start} <- [{supervisor, fun() -> supervisor:start_link(supervised_tree, {#{intensity => 10000}, []}) end},
                                {?DYNAMIC, fun() -> ?DYNAMIC:start_link([{max_restarts, 10000}]) end}]].

%% The last child has no process while the supervisor repeats the start of the one before it.
a_restart_forgets_no_waiting_child() ->
    Db = fun() -> case persistent_term:get(is_down, false) of true -> timer:sleep(10), {error, timeout}; false -> pg:start_link(db) end end,
    Later = [#{id => db, start => {erlang, apply, [Db, []]}}, #{id => web, start => {pg, start_link, [web]}}],
    supervised_tree:start(#{intensity => 10000}, [sidecar([]) | Later]),
    persistent_term:put(is_down, true),
    exit(whereis(db), kill),
    target:wait(fun() -> whereis(web) =:= undefined end),
    ?assertEqual({error, load_failed}, hermod:restart(native)),
    persistent_term:put(is_down, false),
    ?assertEqual(ok, hermod:restart(native)),
    ?assert(is_pid(whereis(web))).

%% ---- `shutdown'

start_with_shutdown(Kind, Spec, Shutdown) ->
    Top = start_top(Kind, Spec#{shutdown := Shutdown}),
    [{_, Child, _, _}] = supervisor:which_children(Top),
    supervised:await_shutdown(Child, Shutdown),
    Top.

start_top(rest_for_one, Spec) ->
    supervised_tree:start([Spec]);
start_top(dynamic, Spec) ->
    {ok, Top} = ?DYNAMIC:start_link([{strategy, one_for_one}]),
    {ok, _} = ?DYNAMIC:start_child(Top, Spec),
    Top;
start_top(Strategy, Spec) ->
    {ok, Top} = supervisor:start_link(supervised_tree, {#{strategy => Strategy}, [Spec]}),
    _ = [{ok, _} = supervisor:start_child(Top, []) || Strategy =:= simple_one_for_one],
    Top.

%% Each server's job outlasts the default `shutdown', and its terminate still runs.
a_longer_shutdown() ->
    Load = {load, target:fixture("finisher.so")},
    Fixed = target:unique("fixed") ++ "@localhost",
    Nodes = [{one_for_one, {sidecar, a}, hermod:sidecar(a), 30000}, {one_for_one, {sidecar, b}, hermod:sidecar(b), infinity},
             {dynamic, {sidecar, c}, hermod:sidecar(c), infinity}, {simple_one_for_one, {sidecar, d}, hermod:sidecar(d), infinity},
             {one_for_one, {sname, Fixed}, list_to_atom(Fixed), infinity}],
    Workers = hermod:child_spec([{name, native}, Load, {servers, [finisher]}, {shutdown, infinity}, {start_timeout, ?PATIENCE}]),
    ?assertMatch(#{shutdown := infinity}, Workers),
    Trees = [{start_top(one_for_one, Workers), finisher}
             | [{start_with_shutdown(Kind, hermod:child_spec([Name, Load]), Shutdown), {finisher, Node}}
                || {Kind, Name, Node, Shutdown} <- Nodes]],
    Stops = [spawn_monitor(fun() -> stop_beside_a_job(Top, Server) end) || {Top, Server} <- Trees],
    [?assertEqual(normal, ?EXPECT({'DOWN', Monitor, _, _, Reason}, Reason)) || {_, Monitor} <- Stops].

a_failure_does_not_wait_for_a_long_shutdown() ->
    start_with_shutdown(rest_for_one, sidecar([{load, target:fixture("probe.so")}, {load, target:fixture("finisher.so")}]), infinity),
    {Server, Old} = {{finisher, hermod:sidecar(native)}, call(pid)},
    gen_server:cast(Server, {jobs, 1, 600000}),
    ok = gen_server:call(Server, ping),
    ?assertExit(_, call(typo)),
    target:wait(fun() -> case catch call(pid) of New when is_integer(New) -> New =/= Old; _ -> false end end),
    supervised:stop().

a_job_holds_no_failed_start() -> ?assertEqual({signal, sigabrt}, end_during_the_start({jobs, 1, 600000}, typo)).
a_job_holds_no_stopped_start() -> ?assertEqual({signal, sigabrt}, end_during_the_start({jobs, 1, 600000}, quit)).
a_slow_terminate_keeps_the_starts_error() -> ?assertEqual({exit_status, 1}, end_during_the_start({terminate, 6000}, typo)).

%% The start waits for the suspended scope, so the request arrives before the start has returned.
end_during_the_start(Work, Request) ->
    Test = self(),
    {ok, Scope} = pg:start_link(),
    erlang:suspend_process(Scope),
    Options = [{sidecar, native}, {pg_scope, pg}, {load, target:fixture("probe.so")}, {load, target:fixture("finisher.so")}],
    spawn(fun() -> process_flag(trap_exit, true), Test ! {started, hermod:start_link(Options)} end),
    target:wait(fun supervised:is_connected/0),
    Server = {finisher, hermod:sidecar(native)},
    gen_server:cast(Server, Work),
    ok = gen_server:call(Server, ping),
    _ = gen_server:receive_response(supervised:send(Request), ?PATIENCE),
    timer:sleep(200), % the node has announced its stop by then
    erlang:resume_process(Scope),
    ?EXPECT({started, {error, {program, Status, _}}}, Status).

stop_beside_a_job(Top, Server) ->
    Journal = filename:join(target:log_dir(), target:unique("journal")),
    gen_server:cast(Server, {jobs, 1, 12500}),
    ok = gen_server:call(Server, {journal, Journal}),
    ok = gen_server:stop(Top),
    ?assertEqual({Server, {ok, <<"job\nterminate\n">>}}, {Server, file:read_file(Journal)}).
