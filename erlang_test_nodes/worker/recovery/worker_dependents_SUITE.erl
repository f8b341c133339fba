%% Supervisors survive the loss of a worker. Those of this suite allow no restart, and their
%% children crash on any failed call. This module is also the callback module of both.
-module(worker_dependents_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).
-import(stateful, [call/2, value/2, restarter/0]).

-define(NAMES, [keeper_a, keeper_b, keeper_c, keeper_d]).
-define(BY_MODULE, {dependents, [{module, ?MODULE}]}).

all() -> [Case || target:kind() =:= hermod, Case <- cases()].

cases() ->
    [named_dependents_in_calls, modules_in_replay_calls, modules_in_streams,
     a_stream_or_a_replay_call_makes_a_user,
     a_crash_while_dependents_start, a_crash_while_dependents_stop,
     a_crash_right_after_a_recovery, waiting_losses_cost_one_restart,
     a_restart_right_after_a_recovery, a_restart_during_an_early_start,
     a_restart_during_a_siblings_start, a_restart_by_a_sibling_that_a_dependent_calls, a_sibling_waits_for_its_restart,
     a_crash_while_the_supervisor_is_busy,
     the_specification_may_name_the_module, bystanders_keep_running, a_stopped_child_stays_stopped,
     a_missing_module_is_an_error, failed_starts_do_not_fail_init,
     a_stale_handle_means_that_the_worker_has_exited, a_stale_handle_names_the_option,
     a_lasting_failure_reaches_the_caller, a_late_worker_costs_no_restart,
     dependents_start_after_the_set_up, dependents_start_after_the_servers,
     a_suspended_supervisor_stays_suspended, a_failed_start_holds_back_only_later_entries,
     an_included_application_is_named, a_reload_waits_for_suspended_dependents,
     an_upgrade_that_suspends_first, an_upgrade_that_loads_first, an_upgrade_with_a_slow_search,
     a_reload_under_a_busy_supervisor, an_upgrade_under_a_busy_supervisor,
     an_upgrade_waits_for_an_unknown_supervisor, a_reload_spares_a_child_with_a_reused_id,
     defaults_follow_crashes_and_restarts, defaults_restart_after_the_drain,
     defaults_follow_a_draining_worker, options_change_the_defaults].

init_per_suite(Config) ->
    unruly:load_application(),
    Config.
end_per_suite(_) -> ok.

end_per_testcase(_, _) ->
    _ = logger:remove_handler(unruly),
    [gen_server:stop(Pid) || {{supervisor, Pid}, _} <- get(), is_process_alive(Pid)],
    stateful:stop().

%% ---- the supervision tree

supervise(Children) ->
    {ok, Supervisor} = supervisor:start_link(?MODULE, {supervisor, Children}),
    put({supervisor, Supervisor}, true),
    Supervisor.

%% The start function is not this module's, so only the process shows its module.
keeper(Name) -> keeper(Name, fun() -> value(open, []) end).

keeper(Name, Open) ->
    Arguments = [{local, Name}, ?MODULE, {keeper, Name, Open, self()}, []],
    #{id => Name, start => {gen_server, start_link, Arguments}}.

init({supervisor, Children}) ->
    {ok, {#{intensity => 0}, Children}};
init({keeper, Name, Open, Test}) ->
    Document = Open(),
    Test ! {started, Name, Document},
    {ok, Document}.

handle_call(Fun, _, Document) -> {reply, Fun(), Document}.

handle_cast(Fun, Document) ->
    Fun(Document),
    {noreply, Document}.

start_keepers(Names) ->
    Supervisor = supervise(lists:map(fun keeper/1, Names)),
    expect_started(Names),
    Supervisor.

expect_started(Names) ->
    [?EXPECT({started, Name, Document}, stateful:os_pid(Document)) || Name <- Names].

keep_calling(Names, Call) ->
    Test = self(),
    Loop = fun Loop(Document) -> Call(Document), Loop(Document) end,
    Start = fun(Document) -> Test ! calling, Loop(Document) end,
    [gen_server:cast(Name, Start) || Name <- Names],
    [?EXPECT(calling) || _ <- Names].

crash() -> ?assertEqual({error, {exit_status, 3}}, call(quit, [3])).

survive(Call, Events) ->
    start_keepers(?NAMES),
    [begin
         keep_calling(?NAMES, Call),
         Event(),
         expect_started(?NAMES)
     end || Event <- Events].

crashes() -> lists:duplicate(4, fun crash/0).

%% Returns a fun that runs Action at its Nth calls.
at_calls(Numbers, Action) ->
    Count = atomics:new(1, []),
    put(Count, kept), % the copy of the fun in a patched module does not keep the array alive
    fun() -> lists:member(atomics:add_get(Count, 1, 1), Numbers) andalso Action() end.

%% ---- who can't wait for a restart

%% The caller is a sibling, a sibling's child, and the supervisor itself.
a_restart_during_a_siblings_start(_) ->
    Restart = fun() -> ok = hermod_pool:restart(stateful:name(), ?PATIENCE) end,
    Sibling = #{id => sibling, start => {proc_lib, start_link, [erlang, apply, [fun() -> idle_after(Restart) end, []]]}},
    Nested = #{id => nested, start => {supervisor, start_link, [?MODULE, {supervisor, [Sibling]}]}},
    Inline = #{id => inline, start => {erlang, apply, [fun() -> Restart(), ignore end, []]}},
    [begin
         ok = stateful:start(typed, [Option]),
         Supervisor = supervise([keeper(keeper_a), Child]),
         ?EXPECT({started, keeper_a, _}),
         expect_started([keeper_a]),
         ok = gen_server:stop(Supervisor),
         stateful:stop()
     end || {Option, Child} <- [{?BY_MODULE, Sibling}, {{dependents, [keeper_a]}, Nested}, {{dependents, [keeper_a]}, Inline}]].

idle_after(Fun) ->
    Fun(),
    proc_lib:init_ack({ok, self()}),
    timer:sleep(infinity).

a_restart_by_a_sibling_that_a_dependent_calls(_) ->
    ok = stateful:start(typed, [{dependents, [keeper_a]}]),
    start_keepers([keeper_a, keeper_b]),
    Reload = fun() -> process_flag(trap_exit, true), gen_server:call(keeper_b, fun stateful:restart/0, infinity) end,
    ?assertEqual(ok, gen_server:call(keeper_a, Reload, ?PATIENCE)),
    expect_started([keeper_a]).

a_sibling_waits_for_its_restart(_) ->
    ok = stateful:start(typed, [{dependents, [keeper_a]}]),
    start_keepers([keeper_a, keeper_b]),
    Old = stateful:os_pid(),
    Reload = fun() -> {stateful:restart(), stateful:os_pid()} end,
    ?assertMatch({ok, New} when New =/= Old, gen_server:call(keeper_b, Reload, ?PATIENCE)),
    expect_started([keeper_a]).

%% ---- crashes

named_dependents_in_calls(_) ->
    ok = stateful:start(nif, [{dependents, ?NAMES}]),
    survive(fun stateful:os_pid/1, crashes()).

modules_in_replay_calls(_) ->
    ok = stateful:start(nif, [?BY_MODULE, {replay, [{quit, all}]}]),
    start_keepers([keeper_a]),
    gen_server:cast(keeper_a, fun(_) -> value(quit, [3]) end),
    expect_started([keeper_a]).

%% The library has no such stream, so a healthy worker makes it raise badarg.
modules_in_streams(_) ->
    ok = stateful:start(typed, [?BY_MODULE]),
    Read = fun(Document) ->
        {ok, Stream} = hermod:stream(stateful, pages, [Document]),
        ?assertError(badarg, hermod:next(Stream))
    end,
    survive(Read, crashes()).

a_stream_or_a_replay_call_makes_a_user(_) ->
    ok = stateful:start(typed, [?BY_MODULE, {replay, [{open, all}]}]),
    Read = fun() ->
        {ok, Stream} = hermod:stream(stateful, pages, []),
        ?assertError(badarg, hermod:next(Stream))
    end,
    supervise([keeper(keeper_a)]),
    supervise([keeper(keeper_b, Read)]),
    [?EXPECT({started, Name, _}) || Name <- [keeper_a, keeper_b]],
    crash(),
    [?EXPECT({started, Name, _}) || Name <- [keeper_a, keeper_b]].

a_crash_while_dependents_start(_) ->
    ok = stateful:start(nif, [?BY_MODULE]),
    Crash = at_calls([2, 3, 4], fun() ->
        keep_calling([keeper_a], fun stateful:os_pid/1),
        value(quit, [3])
    end),
    supervise([keeper(keeper_a), keeper(keeper_b, fun() -> Crash(), value(open, []) end)]),
    expect_started([keeper_a, keeper_b]),
    crash(),
    [?EXPECT({started, keeper_a, _}) || _ <- [2, 3, 4]],
    expect_started_once([keeper_a, keeper_b]).

%% The dependent runs again, but Hermod has not yet checked that its start has succeeded.
a_crash_right_after_a_recovery(_) ->
    Path = stateful:new_path(),
    SetUp = at_calls([2], fun() -> value(wait, [Path]) end),
    start_as_package([{after_start, {erlang, apply, [SetUp, []]}}]),
    start_keepers([keeper_a]),
    crash(),
    Restarter = restarter(),
    ok = sys:suspend(Restarter),
    target:wait(fun() -> file:delete(Path) =:= ok end),
    expect_started([keeper_a]),
    Monitor = monitor(process, keeper_a),
    _ = sys:get_state(keeper_a), % a monitor is asynchronous, and this call follows it
    crash(),
    ok = sys:resume(Restarter),
    ?EXPECT({'DOWN', Monitor, _, _, {hermod, worker_lost}}),
    expect_started_once([keeper_a]).

%% With a restart for each, Hermod would never catch up with a low max_calls.
waiting_losses_cost_one_restart(_) ->
    ok = stateful:start(typed, [{dependents, [keeper_a]}]),
    start_keepers([keeper_a]),
    ok = sys:suspend(restarter()),
    [crash() || _ <- [1, 2]],
    ok = sys:resume(restarter()),
    expect_started_once([keeper_a]).

%% The dependent has a new handle before the pool learns that its predecessor has stopped.
a_restart_right_after_a_recovery(_) ->
    ok = stateful:start(typed, [{dependents, [keeper_a]}]),
    start_keepers([keeper_a]),
    Restarter = crash_and_suspend_restarter(),
    expect_started([keeper_a]),
    stateful:restart(),
    true = erlang:resume_process(Restarter),
    expect_started_once([keeper_a]).

%% The start waits for the next worker, so that worker must not wait for the supervisor.
a_restart_during_an_early_start(_) ->
    ok = stateful:start(typed, [{dependents, [keeper_a]}, {timeout, 2 * ?PATIENCE}]),
    Pause = at_calls([2], fun() -> ?EXPECT(open) end),
    Supervisor = supervise([keeper(keeper_a, fun() -> Pause(), value(open, []) end)]),
    expect_started([keeper_a]),
    Restarter = crash_and_suspend_restarter(),
    Document = value(open, []),
    Path = stateful:new_path(),
    spawn_link(fun() -> value(wait, [Path]) end), % delays the next worker
    target:wait(fun() -> filelib:is_file(Path) end),
    spawn_link(fun stateful:restart/0),
    target:wait(fun() -> hermod:call(stateful, touch, [Document], 20) =:= {error, stale_handle} end),
    target:wait(fun() -> process_info(Supervisor, messages) =:= {messages, []} andalso is_pid(whereis(keeper_a)) end),
    true = erlang:resume_process(Restarter),
    target:wait(fun() -> process_info(Supervisor, messages) =/= {messages, []} end),
    keeper_a ! open,
    ok = file:delete(Path),
    expect_started([keeper_a]),
    expect_started_once([keeper_a]).

%% keeper_a restarts, but the pool does not learn that it has stopped.
crash_and_suspend_restarter() ->
    Test = self(),
    gen_server:cast(keeper_a, fun(_) -> process_flag(trap_exit, true) end),
    keep_calling([keeper_a], fun(_) ->
        receive {'EXIT', _, shutdown} -> Test ! stopping end,
        receive stop -> exit(shutdown) end
    end),
    crash(),
    ?EXPECT(stopping),
    Restarter = restarter(),
    true = erlang:suspend_process(Restarter),
    keeper_a ! stop,
    Restarter.

expect_started_once(Names) ->
    expect_started(Names),
    await_recovery(),
    receive {started, Name, _} -> ct:fail({started_again, Name}) after 0 -> ok end.

a_crash_while_dependents_stop(_) ->
    ok = stateful:start(nif, [{dependents, [keeper_a, keeper_b]}]),
    start_keepers([keeper_a, keeper_b]),
    keep_calling([keeper_a], fun stateful:os_pid/1),
    gen_server:cast(keeper_b, fun(_) -> process_flag(trap_exit, true) end),
    keep_calling([keeper_b], fun(_) -> receive {'EXIT', _, shutdown} -> value(quit, [3]) end end),
    stateful:restart(),
    expect_started([keeper_a, keeper_b]).

%% The supervisor starts another child until the dependent has crashed.
a_crash_while_the_supervisor_is_busy(_) ->
    ok = stateful:start(nif, [?BY_MODULE]),
    Supervisor = start_keepers([keeper_a, keeper_b]),
    crash(),
    expect_started([keeper_a, keeper_b]),
    await_recovery(),
    ok = supervisor:terminate_child(Supervisor, keeper_b),
    keep_calling([keeper_a], fun stateful:os_pid/1),
    Test = self(),
    Start = fun() ->
        Monitor = monitor(process, keeper_a),
        Test ! busy,
        ?EXPECT({'DOWN', Monitor, _, _, _}, ignore)
    end,
    Slow = #{id => slow, start => {erlang, apply, [Start, []]}},
    spawn_link(supervisor, start_child, [Supervisor, Slow]),
    ?EXPECT(busy),
    crash(),
    expect_started([keeper_a]),
    ?assertMatch({ok, _}, supervisor:restart_child(Supervisor, keeper_b)).

%% When the new worker is ready, Hermod repeats the starts, in case one of them has failed.
await_recovery() -> [begin sys:get_state(restarter()), stateful:info() end || _ <- [stops, starts]].

failed_starts_do_not_fail_init(_) ->
    SetUp = at_calls([2, 3], fun() -> {error, not_yet} end),
    ok = stateful:start(nif, [{after_start, {erlang, apply, [SetUp, []]}}]),
    crash(),
    start_keepers([keeper_a]).

%% Until it has exited, the worker holds its locks. The wait for that ends after a second.
a_stale_handle_means_that_the_worker_has_exited(_) ->
    ok = stateful:start(nif, []),
    Document = value(open, []),
    Old = stateful:os_pid(),
    Path = stateful:new_path(),
    spawn_link(fun() -> value(wait, [Path]) end),
    target:wait(fun() -> filelib:is_file(Path) end),
    Limit = hermod_deadline:new(1000),
    stateful:restart(),
    {ok, _} = timer:apply_after(100, file, delete, [Path]),
    ?assertEqual({error, stale_handle}, call(state, [[Document]])),
    ?assert(not unruly:runs(Old) orelse hermod_deadline:time_left(Limit) =:= 0).

a_stale_handle_names_the_option(_) ->
    ok = stateful:start(nif, []),
    Document = value(open, []),
    crash(),
    Text = try
        stateful_nif:state([Document])
    catch
        error:Exception when is_map(Exception) -> 'Elixir.Exception':message(Exception);
        error:Reason:Stack -> erl_error:format_exception(error, Reason, Stack)
    end,
    ?assertNotEqual(nomatch, string:find(Text, "option dependents")).

a_lasting_failure_reaches_the_caller(_) ->
    SetUp = at_calls(lists:seq(2, 1000), fun() -> {error, never} end),
    ok = stateful:start(nif, [{after_start, {erlang, apply, [SetUp, []]}}]),
    crash(),
    ?assertEqual({error, load_failed}, call(open, [])).

%% The dependents start ahead of the next worker, and this one calls it only after its init/1.
a_late_worker_costs_no_restart(_) ->
    Path = stateful:new_path(),
    SetUp = at_calls([2], fun() -> value(wait, [Path]) end),
    start_as_package([{after_start, {erlang, apply, [SetUp, []]}}]),
    Open = fun() -> gen_server:cast(self(), fun(_) -> {ok, _} = hermod:call(stateful, open, [], 500) end) end,
    supervise([keeper(keeper_a, Open)]),
    ?EXPECT({started, keeper_a, _}),
    sys:get_state(keeper_a),
    crash(),
    ?EXPECT({started, keeper_a, _}),
    target:wait(fun() -> whereis(keeper_a) =:= undefined andalso filelib:is_file(Path) end),
    ok = file:delete(Path),
    ?EXPECT({started, keeper_a, _}).

%% This dependent takes its handle from the set-up, so none of its calls waits for the next worker.
dependents_start_after_the_set_up(_) ->
    Models = ets:new(models, [public]),
    SetUp = fun() -> ets:insert(Models, {model, value(open, [])}) end,
    ok = stateful:start(typed, [{dependents, [keeper_a]}, {after_start, {erlang, apply, [SetUp, []]}}]),
    supervise([keeper(keeper_a, fun() -> ets:lookup_element(Models, model, 2) end)]),
    expect_started([keeper_a]),
    [begin End(), expect_started([keeper_a]) end || End <- [fun crash/0, fun stateful:restart/0]].

%% A cast to a C server would be lost while its name is not registered.
dependents_start_after_the_servers(_) ->
    unruly:start([{servers, [unruly_server]}, {dependents, [keeper_a]}]),
    supervise([keeper(keeper_a, fun() -> whereis(unruly_server) end)]),
    ?EXPECT({started, keeper_a, _}),
    #{programs := [#{os_pid := OsPid}]} = hermod:info(unruly),
    os:cmd("kill -9 " ++ integer_to_list(OsPid)),
    ?assertEqual(1, gen_server:call(?EXPECT({started, keeper_a, Server}, Server), count, ?PATIENCE)),
    unruly:stop().

a_suspended_supervisor_stays_suspended(_) ->
    ok = stateful:start(typed, [?BY_MODULE]),
    Supervisor = start_keepers([keeper_a]),
    ok = sys:suspend(Supervisor),
    crash(),
    stateful:os_pid(),
    ?assertMatch({status, _, _, [_, suspended | _]}, sys:get_status(Supervisor)),
    ok = sys:resume(Supervisor),
    expect_started([keeper_a]).

a_failed_start_holds_back_only_later_entries(_) ->
    ok = logger:add_handler(unruly, unruly, #{config => self()}),
    ok = stateful:start(typed, [{dependents, [{module, ?MODULE}, later]}]),
    Path = stateful:new_path(),
    Fragile = fun() -> false = filelib:is_file(Path), value(open, []) end,
    supervise([keeper(keeper_a, Fragile), keeper(keeper_b)]),
    supervise([#{id => later, start => {gen_event, start_link, [{local, later}]}}]),
    expect_started([keeper_a, keeper_b]),
    ok = file:write_file(Path, ""),
    crash(),
    expect_started([keeper_b]),
    unruly:logged("failed to start, next attempt in 200 ms"),
    ?assertEqual(undefined, whereis(later)),
    ok = file:delete(Path),
    expect_started([keeper_a]),
    target:wait(fun() -> is_pid(whereis(later)) end).

an_included_application_is_named(_) ->
    ok = logger:add_handler(unruly, unruly, #{config => self()}),
    ok = application:load({application, inner, []}),
    ok = application:load({application, outer, [{included_applications, [inner]}]}),
    ok = stateful:start(typed, [{dependents, [inner]}]),
    crash(),
    unruly:logged("inner cannot be restarted, because another application includes it").

%% ---- hot upgrades

%% Returns busy servers of a running application, whose supervisor allows no restart.
start_upgradable() ->
    ok = stateful:start(nif, [{dependents, [{module, tree_server}]}]),
    _ = application:load({application, upgradable, [{mod, {?MODULE, []}}]}),
    ok = application:start(upgradable),
    [gen_server:cast(Name, spin) || Name <- ?NAMES],
    lists:map(fun erlang:whereis/1, ?NAMES).

start(normal, []) ->
    Spec = fun(Name) ->
        #{id => Name, start => {gen_server, start_link, [{local, Name}, tree_server, false, []]}, modules => [tree_server]}
    end,
    supervisor:start_link(?MODULE, {supervisor, lists:map(Spec, ?NAMES)}).

stop(_) -> ok.

expect_upgraded(Old) ->
    target:wait(fun() -> not lists:any(fun erlang:is_process_alive/1, Old) end),
    target:wait(fun() -> lists:all(fun(Name) -> is_pid(whereis(Name)) end, ?NAMES) end),
    [?assertEqual(stateful:os_pid(), gen_server:call(Name, os_pid)) || Name <- ?NAMES],
    ok = application:stop(upgradable).

a_reload_waits_for_suspended_dependents(_) ->
    Old = start_upgradable(),
    lists:foreach(fun sys:suspend/1, Old),
    ok = stateful:reload(),
    stateful:os_pid(),
    [ok = sys:change_code(Pid, tree_server, old, []) || Pid <- Old],
    lists:foreach(fun sys:resume/1, Old),
    expect_upgraded(Old).

a_reload_under_a_busy_supervisor(_) -> reload_while_busy(fun(_) -> ok = stateful:reload() end).

an_upgrade_under_a_busy_supervisor(_) -> reload_while_busy(fun reload_suspended/1).

%% The starting child may need a lock of the old worker, so that worker has to exit meanwhile.
reload_while_busy(Reload) ->
    Old = start_upgradable(),
    OsPid = stateful:os_pid(),
    stateful:search_dependents(),
    Barrier = occupy_supervisor(Old),
    Reload(Old),
    target:wait(fun() -> not (unruly:runs(OsPid) orelse lists:any(fun erlang:is_process_alive/1, Old)) end),
    exit(Barrier, shutdown),
    expect_upgraded(Old).

an_upgrade_waits_for_an_unknown_supervisor(_) ->
    Old = start_upgradable(),
    #{loss := Loss} = hermod_children:find(stateful:name()),
    Barrier = occupy_supervisor(Old),
    hermod_loss:set_found([], Loss),
    reload_suspended(Old),
    timer:sleep(1500), % longer than the gate delays errors
    ?assert(lists:all(fun erlang:is_process_alive/1, Old)),
    exit(Barrier, shutdown),
    expect_upgraded(Old).

a_reload_spares_a_child_with_a_reused_id(_) ->
    ok = stateful:start(nif, [{dependents, [keeper_a, keeper_b]}]),
    Supervisor = start_keepers([keeper_a, keeper_b]),
    stateful:search_dependents(),
    ok = supervisor:terminate_child(Supervisor, keeper_a),
    ok = supervisor:delete_child(Supervisor, keeper_a),
    {ok, Other} = supervisor:start_child(Supervisor, #{id => keeper_a, start => {gen_event, start_link, []}}),
    ok = stateful:reload(),
    expect_started([keeper_b]),
    ?assert(is_process_alive(Other)).

%% The supervisor is starting a child until the returned process exits.
occupy_supervisor([Child | _]) -> hermod_supervisor:hold_all(hermod_supervisor:parent(Child)).

reload_suspended(Servers) ->
    lists:foreach(fun sys:suspend/1, Servers),
    ok = stateful:reload(),
    lists:foreach(fun sys:resume/1, Servers).

an_upgrade_that_suspends_first(_) -> upgrade([suspend, reload, pause, change, resume]).

an_upgrade_that_loads_first(_) -> upgrade([reload, pause, suspend, pause, change, resume]).

an_upgrade_with_a_slow_search(_) -> upgrade([suspend, reload, change, delay_search, resume]).

delay_search() ->
    ok = sys:suspend(restarter()),
    {ok, _} = timer:apply_after(200, sys, resume, [restarter()]).

%% OTP's release handler runs these instructions of a relup.
upgrade(Steps) ->
    Old = start_upgradable(),
    Instructions = #{suspend => {suspend, [tree_server]}, reload => {apply, {stateful, reload, []}},
                     pause => {apply, {timer, sleep, [100]}}, resume => {resume, [tree_server]},
                     change => {code_change, up, [{tree_server, []}]},
                     delay_search => {apply, {?MODULE, delay_search, []}}},
    Alive = {apply, {erlang, apply, [fun() -> true = lists:all(fun erlang:is_process_alive/1, Old) end, []]}},
    Script = [point_of_no_return | [map_get(Step, Instructions) || Step <- Steps]] ++ [Alive],
    ?assertMatch({ok, _}, release_handler_1:eval_script(Script, [], [], [], [])),
    expect_upgraded(Old).

%% ---- what is restarted

%% An Agent is such a child.
the_specification_may_name_the_module(_) ->
    ok = stateful:start(typed, [{dependents, [{module, gen_server}]}]),
    survive(fun stateful:os_pid/1, [fun crash/0]).

bystanders_keep_running(_) ->
    ok = stateful:start(typed, [?BY_MODULE]),
    start_keepers([keeper_a]),
    supervise([keeper(keeper_b, fun() -> no_call end)]),
    Test = self(),
    {Block, Monitor} = spawn_monitor(fun() ->
        hermod:isolate(stateful, fun() ->
            Supervisor = start_keepers([keeper_c]),
            Test ! in_block,
            ?EXPECT(leave, gen_server:stop(Supervisor))
        end)
    end),
    ?EXPECT(in_block),
    Bystanders = [whereis(keeper_b), whereis(keeper_c)],
    crash(),
    expect_started([keeper_a]),
    ?assertEqual(Bystanders, [whereis(keeper_b), whereis(keeper_c)]),
    Block ! leave,
    ?EXPECT({'DOWN', Monitor, _, _, normal}).

a_stopped_child_stays_stopped(_) ->
    ok = stateful:start(typed, [{dependents, [keeper_a, keeper_b]}]),
    Supervisor = start_keepers([keeper_a, keeper_b]),
    crash(),
    expect_started([keeper_a, keeper_b]),
    await_recovery(),
    ok = supervisor:terminate_child(Supervisor, keeper_a),
    crash(),
    expect_started([keeper_b]),
    ?assertEqual(undefined, whereis(keeper_a)).

a_missing_module_is_an_error(_) ->
    Options = [{dependents, [{module, misspelt}]}],
    ?assertError(badarg, stateful:start(typed, Options)),
    ok = logger:add_handler(unruly, unruly, #{config => self()}),
    ok = stateful:start(nif, Options),
    crash(),
    unruly:logged("dependents: misspelt is not a module"),
    ?assertMatch({error, {load_failed, _}}, hermod_nif_libraries:activate_all()). % as at boot

%% ---- the defaults of known packages

start_as_package(Given) ->
    {ok, Pool} = stateful:start_link(Given, [?MODULE]),
    unlink(Pool).

defaults_follow_crashes_and_restarts(_) ->
    start_as_package([{max_calls, 1 bsl 30}]),
    survive(fun stateful:os_pid/1, [fun crash/0, fun stateful:restart/0, fun crash/0]).

defaults_restart_after_the_drain(_) ->
    start_as_package([{max_calls, 20}, {drain, 300}]),
    start_keepers([keeper_a]),
    Drained = hermod_deadline:new(300),
    keep_calling([keeper_a], fun stateful:os_pid/1),
    expect_started([keeper_a]),
    ?assertEqual(0, hermod_deadline:time_left(Drained)).

defaults_follow_a_draining_worker(_) ->
    start_as_package([{max_calls, 20}, {drain, 10 * ?PATIENCE}]),
    start_keepers([keeper_a]),
    Kill = fun(OsPid) -> os:cmd("kill -9 " ++ integer_to_list(OsPid)) end,
    [begin
         keep_calling([keeper_a], fun stateful:os_pid/1),
         target:wait(fun() -> map_get(draining, stateful:info()) =/= [] end),
         #{draining := [#{os_pid := OsPid}]} = stateful:info(),
         End(OsPid),
         expect_started([keeper_a])
     end || End <- [Kill, Kill, fun(_) -> stateful:restart() end]].

options_change_the_defaults(_) ->
    Exqlite = fun(Given) ->
        Module = 'Elixir.Exqlite.Sqlite3NIF',
        Options = hermod_nif_config:options({Module, app, Given}),
        hermod_nif_config:package_dependents(Module, Options)
    end,
    [?assertEqual(['Elixir.DBConnection.Connection'], Exqlite(Given))
     || Given <- [[], [{dependents, [poller]}], [{size, 1}], [{max_memory, 1 bsl 30}]]],
    [?assertEqual([], Exqlite(Given)) || Given <- [[{dependents, []}], [{size, 2}]]],
    Listed = fun(Module, Given) ->
        proplists:get_value(dependents, hermod_nif_config:options({Module, app, Given}), [])
    end,
    ?assertEqual([pythonx, poller], Listed('Elixir.Pythonx.NIF', [{dependents, [poller]}])),
    ?assertEqual([], Listed('Elixir.Pythonx.NIF', [{dependents, []}])),
    ?assertEqual([], Listed(mqtree, [])),
    ok = application:load({application, ejabberd, []}),
    ?assertEqual([ejabberd], Listed(mqtree, [])),
    ok = application:unload(ejabberd).
