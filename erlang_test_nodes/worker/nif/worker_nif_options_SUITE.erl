%% The options of a NIF library in a worker, and the events that replace its worker. The library is c_src/probe_nif.c.
-module(worker_nif_options_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).
-import(unruly, [logged/1]).

all() ->
    case target:kind() of
        hermod -> [with_size_a_crash_costs_one_call, with_size_a_caller_takes_its_worker_along,
                   a_timeout_ends_the_worker, busy_wait_is_a_boolean]
                  ++ [Case || os:type() =:= {unix, linux}, Case <- [workers_get_the_initial_environment, a_nif_follows_the_vms_folder]];
        beam -> []
    end.

init_per_suite(Config) ->
    unruly:load_application(),
    Config.
end_per_suite(_) -> ok.

end_per_testcase(a_nif_follows_the_vms_folder, _) ->
    stateful:stop();
end_per_testcase(_, _) ->
    _ = logger:remove_handler(unruly),
    gen_server:stop(hermod_children:process(probe_nif)).

load(Options) ->
    ok = logger:add_handler(unruly, unruly, #{config => self()}),
    {probe_nif, Original, File} = code:get_object_code(probe_nif),
    {ok, Beam} = hermod_nif_patch:patch(Original, probe, [{start_timeout, ?PATIENCE} | Options]),
    _ = code:purge(probe_nif),
    {module, probe_nif} = code:load_binary(probe_nif, File, Beam),
    ok = probe_nif:load(target:fixture("probe_nif"), 42).

outcome(Function) ->
    try {ok, Function()} catch error:{hermod, Reason} -> Reason; error:#{reason := Reason} -> Reason end.

%% Returns a process that is inside a call. Its exit reason is the outcome.
blocked_caller() ->
    Test = self(),
    {Caller, _} = spawn_monitor(fun() -> exit(outcome(fun() -> probe_nif:wait_at_gate(Test) end)) end),
    receive inside -> Caller after ?PATIENCE -> error(not_inside) end.

outcome_of(Caller) ->
    receive {'DOWN', _, _, Caller, Outcome} -> Outcome after ?PATIENCE -> error(no_outcome) end.

busy_workers() -> [OsPid || #{os_pid := OsPid, busy := true} <- maps:get(programs, hermod:info(probe_nif))].

with_size_a_crash_costs_one_call(_) ->
    load([{size, 2}]),
    Caller = blocked_caller(),
    [Blocked] = busy_workers(),
    ?assertNotMatch({ok, _}, outcome(fun probe_nif:overflow/0)),
    ?assertNotEqual(Blocked, probe_nif:os_pid()),
    ?assert(is_process_alive(Caller) andalso unruly:runs(Blocked)).

with_size_a_caller_takes_its_worker_along(_) ->
    load([{size, 1}]),
    OsPid = probe_nif:os_pid(),
    exit(blocked_caller(), kill),
    ?assertNotEqual(OsPid, probe_nif:os_pid()),
    logged("the caller of its call had exited.*wait_at_gate").

a_timeout_ends_the_worker(_) ->
    load([{timeout, 3000}]),
    {Box, Caller} = {probe_nif:box(1), blocked_caller()},
    ?assertEqual(timeout, outcome_of(Caller)),
    logged("took longer than its timeout.*wait_at_gate"),
    ?assertEqual(stale_handle, outcome(fun() -> probe_nif:number(Box) end)).

eventually(Holds) -> eventually(Holds, ?PATIENCE div 10).

eventually(Holds, Tries) ->
    Holds() orelse begin ?assert(Tries > 0), timer:sleep(10), eventually(Holds, Tries - 1) end.

busy_wait_is_a_boolean(_) ->
    load([{busy_wait, false}]),
    ?assertMatch({ok, #{busy_wait := true}}, hermod_options:read_nif([], undefined)),
    {error, Problem} = hermod_options:read_nif([{busy_wait, 1}], undefined),
    ?assertEqual(<<"busy_wait cannot be 1: it must be true or false">>,
                 iolist_to_binary(hermod_options:explain(Problem))).

workers_get_the_initial_environment(_) ->
    load([]),
    Flags = lists:append([["-env", "PROBE_" ++ Name, "a=b"] || Name <- ["CHANGED", "DELETED", "GIVEN", "HIDDEN"]]),
    {Status, Output} = unruly:in_own_vm(?MODULE, change_the_environment, Flags),
    ?assertEqual(0, Status, Output).

change_the_environment() ->
    [os:putenv("PROBE_" ++ Name, "later") || Name <- ["ADDED", "CHANGED", "GIVEN", "HIDDEN"]],
    load([{env, [{"PROBE_GIVEN", "given"}, {"PROBE_HIDDEN", false}]}]),
    Expected = [<<"CHANGED=a=b">>, <<"DELETED=a=b">>, <<"GIVEN=given">>],
    First = probe_nif:os_pid(),
    ?assertEqual(Expected, probe_variables(First)),
    os:unsetenv("PROBE_DELETED"),
    os:putenv("PROBE_NIF", "now"),
    ok = hermod:restart(probe_nif),
    eventually(fun() -> probe_nif:os_pid() =/= First end),
    ?assertEqual(Expected, probe_variables(probe_nif:os_pid())),
    ?assertMatch(#{getenv := "now"}, probe_nif:facts(a, 8.0)).

probe_variables(OsPid) ->
    {ok, Bytes} = file:read_file(["/proc/", integer_to_list(OsPid), "/environ"]),
    lists:sort([Rest || <<"PROBE_", Rest/binary>> <- binary:split(Bytes, <<0>>, [global])]).

%% Each folder has a file of the same name.
a_nif_follows_the_vms_folder(_) ->
    {ok, Home} = file:get_cwd(),
    Folders = [{Digit, stateful:new_path()} || Digit <- [1, 2]],
    [begin ok = file:make_dir(Folder), ok = file:write_file(filename:join(Folder, "setting"), [$0 + Digit]) end
     || {Digit, Folder} <- Folders],
    [try
         ok = stateful:start(nif, Options),
         [begin ok = file:set_cwd(Folder), ok = stateful:value(read_setting, [<<"setting">>, error]) end || {_, Folder} <- Folders],
         ?assertEqual([1, 2], stateful:settings())
     after
         file:set_cwd(Home)
     end || Options <- [[], [{fork, true}]]].
