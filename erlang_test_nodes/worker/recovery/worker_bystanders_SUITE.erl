%% What the restart of a dependent does to its callers and its siblings.
-module(worker_bystanders_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).
-import(worker_dependents_SUITE, [supervise/1, keeper/1, keeper/2, start_keepers/1, expect_started/1, crash/0]).

-define(LOST, {hermod, worker_lost}).
-define(DYNAMIC, 'Elixir.DynamicSupervisor').

all() -> [Case || target:kind() =:= hermod, Case <- cases()].

cases() ->
    [a_dynamic_supervisor_survives, other_callers_see_the_loss, a_dependent_reports_its_timeout,
     an_unhandled_timeout_costs_no_restart, failing_workers_free_the_supervisor,
     queued_requests_see_the_loss, a_sibling_waits_with_its_dependent,
     callers_restart_under_a_busy_supervisor, callers_restart_after_a_crash_in_a_start,
     a_timeout_is_reported_under_a_busy_supervisor].

init_per_suite(Config) ->
    ok = code:add_pathsz(string:lexemes(os:getenv("TEST_PATHS"), ":")), % for Elixir
    worker_dependents_SUITE:init_per_suite(Config).
end_per_suite(_) -> ok.

end_per_testcase(Case, Config) -> worker_dependents_SUITE:end_per_testcase(Case, Config).

%% ---- transient callers

start_store() ->
    process_flag(trap_exit, true),
    ok = stateful:start(typed, [{dependents, [store]}]),
    supervise([server(store, tree_server, false)]).

init({Strategy, Children}) -> {ok, {#{strategy => Strategy, intensity => 3, period => 3600}, Children}}.

session(Restart) ->
    #{id => make_ref(), start => {gen_server, start_link, [worker_trees_SUITE, waits, []]}, restart => Restart}.

%% Returns a supervisor that allows three restarts, and its children.
sessions(?DYNAMIC, Restarts) ->
    {ok, Pid} = ?DYNAMIC:start_link([{strategy, one_for_one}, {max_seconds, 3600}]),
    {Pid, [element(2, ?DYNAMIC:start_child(Pid, session(Restart))) || Restart <- Restarts]};
sessions(simple_one_for_one, Restarts) ->
    {ok, Pid} = supervisor:start_link(?MODULE, {simple_one_for_one, [session(hd(Restarts))]}),
    {Pid, [element(2, supervisor:start_child(Pid, [])) || _ <- Restarts]};
sessions(one_for_one, Restarts) ->
    {ok, Pid} = supervisor:start_link(?MODULE, {one_for_one, lists:map(fun session/1, Restarts)}),
    {Pid, children(Pid)}.

children(Supervisor) -> [Pid || {_, Pid, _, _} <- supervisor:which_children(Supervisor)].

%% Crashes the worker while the sessions wait for the store. Returns the store's exit reason.
crash_under(Sessions) ->
    Monitor = monitor(process, store),
    [gen_server:cast(Pid, {wait_for, store, self()}) || Pid <- Sessions],
    [?EXPECT(is_kept) || _ <- Sessions],
    crash(),
    Reason = ?EXPECT({'DOWN', Monitor, _, _, Why}, Why),
    target:wait(fun() -> worker_trees_SUITE:answers(store, os_pid) end),
    worker_dependents_SUITE:await_recovery(),
    Reason.

expect_children(Count, Gone, Supervisor) ->
    target:wait(fun() -> Gone -- children(Supervisor) =:= Gone end),
    ?assertEqual(Count, length(children(Supervisor))).

a_dynamic_supervisor_survives(_) ->
    start_store(),
    [begin
         {Supervisor, _} = sessions(Kind, lists:duplicate(10, transient)),
         [begin
              Busy = lists:sublist(children(Supervisor), Count),
              ?assertEqual(Reason, crash_under(Busy)),
              expect_children(Left, Busy, Supervisor)
          end || {Count, Reason, Left} <- [{4, shutdown, 6}, {3, ?LOST, 6}, {1, shutdown, 5}]]
     end || Kind <- [?DYNAMIC, simple_one_for_one]],
    {Mixed, Sessions} = sessions(?DYNAMIC, [transient, permanent, permanent, permanent]),
    ?assertEqual(shutdown, crash_under(Sessions)),
    expect_children(3, Sessions, Mixed).

other_callers_see_the_loss(_) ->
    start_store(),
    Four = fun(Restart) -> lists:duplicate(4, Restart) end,
    [?assertEqual(?LOST, crash_under(element(2, sessions(Kind, Restarts))))
     || {Kind, Restarts} <- [{one_for_one, Four(transient)}, {simple_one_for_one, Four(temporary)},
                             {?DYNAMIC, [transient | Four(temporary)]},
                             {?DYNAMIC, [transient | Four(permanent)]}]],
    {Silent, Sessions} = sessions(?DYNAMIC, Four(transient)),
    true = erlang:suspend_process(Silent),
    ?assertEqual(?LOST, crash_under(Sessions)).

%% Keeps the supervisor busy until Hermod has asked it to stop a child.
occupy(Supervisor) ->
    Test = self(),
    Start = fun() -> Test ! busy, await_stop_request(self()), ignore end,
    Slow = #{id => slow, start => {erlang, apply, [Start, []]}, restart => temporary},
    spawn_link(supervisor, start_child, [Supervisor, Slow]),
    ?EXPECT(busy).

await_stop_request(Supervisor) ->
    target:wait(fun() ->
        {messages, Messages} = process_info(Supervisor, messages),
        [Id || {'$gen_call', _, {terminate_child, Id}} <- Messages] =/= []
    end).

server(Name, Module, Argument) ->
    #{id => Name, start => {gen_server, start_link, [{local, Name}, Module, Argument, []]}}.

%% The sibling calls the store in its init/1. The first crash makes the store known.
callers_restart_under_a_busy_supervisor(_) ->
    process_flag(trap_exit, true),
    ok = stateful:start(typed, [{dependents, [store]}]),
    Sibling = (server(sibling, worker_trees_SUITE, {calls, store}))#{restart => transient},
    Children = [server(store, tree_server, false), Sibling],
    {ok, Supervisor} = supervisor:start_link(?MODULE, {one_for_one, Children}),
    put({supervisor, Supervisor}, true),
    ?assertEqual(?LOST, crash_under([])),
    Old = whereis(sibling),
    occupy(Supervisor),
    ?assertEqual(?LOST, crash_under([Old])),
    expect_children(2, [Old], Supervisor),
    ?assertEqual(pong, gen_server:call(sibling, ping)).

%% The worker crashes again while keeper_a starts. By then the store has a caller.
callers_restart_after_a_crash_in_a_start(_) ->
    process_flag(trap_exit, true),
    ok = stateful:start(typed, [{dependents, [store, keeper_a]}]),
    Test = self(),
    Crash = worker_dependents_SUITE:at_calls([2], fun() ->
        Test ! {starting, self()},
        ?EXPECT(go),
        {error, _} = stateful:call(quit, [3])
    end),
    Open = fun() -> Crash(), stateful:value(open, []) end,
    supervise([server(store, tree_server, false), keeper(keeper_a, Open)]),
    expect_started([keeper_a]),
    {Supervisor, [Session]} = sessions(one_for_one, [transient]),
    crash(),
    Starting = ?EXPECT({starting, Pid}, Pid),
    gen_server:cast(Session, {wait_for, store, self()}),
    ?EXPECT(is_kept),
    Starting ! go,
    expect_children(1, [Session], Supervisor),
    ?assertEqual(pong, gen_server:call(hd(children(Supervisor)), ping)),
    expect_started([keeper_a]),
    worker_dependents_SUITE:await_recovery().

%% ---- timeouts

time_out() -> hermod:call(stateful, wait, [stateful:new_path()], 500).

a_dependent_reports_its_timeout(_) ->
    ok = stateful:start(typed, [{grace, 0}, {dependents, [keeper_a, inner]}]),
    Inner = [{local, inner}, worker_dependents_SUITE, {supervisor, [keeper(keeper_b)]}],
    supervise([keeper(keeper_a), #{id => inner, start => {supervisor, start_link, Inner}, type => supervisor}]),
    expect_started([keeper_a, keeper_b]),
    Test = self(),
    [begin
         Monitor = monitor(process, keeper_a),
         gen_server:cast(Name, fun(_) -> Result = time_out(), timer:sleep(20), Test ! Result end),
         ?EXPECT({error, timeout}),
         ?EXPECT({'DOWN', Monitor, _, _, ?LOST}),
         expect_started([keeper_a, keeper_b])
     end || Name <- [keeper_a, keeper_b]].

a_timeout_is_reported_under_a_busy_supervisor(_) ->
    ok = stateful:start(typed, [{grace, 0}, {dependents, [keeper_a]}]),
    Supervisor = start_keepers([keeper_a]),
    crash(),
    expect_started([keeper_a]),
    worker_dependents_SUITE:await_recovery(),
    occupy(Supervisor),
    Test = self(),
    gen_server:cast(keeper_a, fun(_) -> Test ! time_out() end),
    ?EXPECT({error, timeout}),
    worker_dependents_SUITE:expect_started_once([keeper_a]).

queued_requests_see_the_loss(_) ->
    ok = stateful:start(typed, [{grace, 0}, {dependents, [keeper_a]}]),
    start_keepers([keeper_a]),
    Test = self(),
    [begin
         Monitor = monitor(process, keeper_a),
         gen_server:cast(keeper_a, fun(_) -> Test ! time_out() end),
         gen_server:cast(keeper_a, Queued),
         ?EXPECT({error, timeout}),
         ?assertEqual(?LOST, ?EXPECT({'DOWN', Monitor, _, _, Reason}, Reason)),
         expect_started([keeper_a])
     end || Queued <- [fun stateful:os_pid/1, fun(_) -> stateful:value(open, []) end]].

an_unhandled_timeout_costs_no_restart(_) ->
    ok = stateful:start(typed, [{grace, 0}, {dependents, [keeper_a]}]),
    start_keepers([keeper_a]),
    [begin
         gen_server:cast(keeper_a, fun(_) -> Handle(time_out()) end),
         expect_started([keeper_a])
     end || Handle <- [fun erlang:exit/1, fun(_) -> timer:sleep(infinity) end]].

%% ---- early starts

%% Workers fail to start while the link Library is missing.
start_removable(Dependents) ->
    Library = <<(stateful:new_path())/binary, ".so">>,
    Built = filename:absname(target:fixture("stateful.so")),
    ok = file:make_symlink(Built, Library),
    persistent_term:put(stateful, typed),
    {ok, _} = hermod:start_link([{name, stateful}, {load, Library}, {timeout, infinity}, {start_timeout, ?PATIENCE},
                                 {dependents, Dependents}]),
    {Built, Library}.

%% The dependents wait in init/1, in an init/1 that traps exits, and in their supervisor.
failing_workers_free_the_supervisor(_) ->
    {Built, Library} = start_removable([{module, worker_dependents_SUITE}]),
    Open = fun() -> stateful:value(open, []) end,
    #{start := {Module, Function, Arguments}} = keeper(keeper_c),
    StartLink = fun() -> Open(), apply(Module, Function, Arguments) end,
    Supervisor = supervise([keeper(keeper_a), keeper(keeper_b, fun() -> process_flag(trap_exit, true), Open() end),
                            #{id => keeper_c, start => {erlang, apply, [StartLink, []]}}]),
    {ok, Sibling} = supervisor:start_child(Supervisor, session(permanent)),
    expect_started([keeper_a, keeper_b, keeper_c]),
    ok = file:delete(Library),
    crash(),
    Test = self(),
    spawn_link(fun() -> Test ! {waited, stateful:call(open, [])} end),
    spawn_link(fun() -> Test ! {children, children(Supervisor)} end),
    ?EXPECT({children, [Sibling, undefined, undefined, undefined]}),
    ok = file:make_symlink(Built, Library),
    ?EXPECT({waited, {ok, _}}),
    expect_started([keeper_a, keeper_b, keeper_c]).

%% The sibling calls the store in its init/1.
a_sibling_waits_with_its_dependent(_) ->
    process_flag(trap_exit, true),
    {_, Library} = start_removable([store]),
    Children = [server(store, tree_server, false), server(sibling, worker_trees_SUITE, {calls, store})],
    {ok, Supervisor} = supervisor:start_link(?MODULE, {one_for_one, Children}),
    gen_server:cast(sibling, {wait_for, store, self()}),
    ?EXPECT(is_kept),
    ok = file:delete(Library),
    crash(),
    #{loss := Loss} = hermod_children:find(stateful),
    target:wait(fun() -> hermod_loss:is_overdue(Loss) end),
    receive {'EXIT', Supervisor, Reason} -> ct:fail({supervisor_ended, Reason}) after 500 -> ok end,
    exit(Supervisor, shutdown),
    ?EXPECT({'EXIT', Supervisor, shutdown}).
