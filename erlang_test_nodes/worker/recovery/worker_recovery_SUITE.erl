%% What docs/howto/recover.md promises when a worker is replaced or stopped. The library is worker/c_src/stateful. Most
%% cases run twice: with a NIF library, and with typed functions.
-module(worker_recovery_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).
-import(stateful, [call/2, value/2, os_pid/0, os_pid/1, settings/0]).
-import(unruly, [logged/1]).

-define(MAX_CALLS, 30).
-define(LONG_DRAIN, {drain, 10 * ?PATIENCE}).

all() -> [{group, Kind} || target:kind() =:= hermod, Kind <- [nif, typed]].

groups() ->
    Both = [settings_are_repeated_in_order, settings_reach_every_worker, a_failed_call_is_not_recorded,
            a_handle_cannot_be_recorded,
            after_start_runs_before_replay_and_calls, after_start_runs_in_every_worker,
            a_failed_after_start_is_a_failed_start, a_hung_after_start_is_a_failed_start,
            a_telemetry_handler_may_crash_the_worker,
            a_dependent_process_restarts, a_dependent_application_restarts, only_stopping_dependents_are_refused,
            with_dependents_the_old_worker_stops_first,
            an_old_worker_serves_its_handles, a_long_call_does_not_stall_a_replacement, drain_has_an_end,
            a_loop_moves_to_the_successor, draining_workers_are_bounded, the_old_worker_yields_its_lock,
            a_restart_lets_running_calls_finish, a_restart_makes_handles_stale,
            one_call_per_worker_does_not_drain,
            a_stop_finishes_running_calls, a_stop_ends_within_shutdown, a_stop_destroys_and_flushes,
            ignore_stale_names_functions, wrong_values_name_their_option, a_wrong_name_disturbs_no_process],
    OnlyNifs = [a_holder_stays_with_the_old_worker, hung_calls_cost_the_worker,
                an_abandoned_call_keeps_the_worker, a_retired_worker_ends_with_its_callers,
                with_size_a_holder_stays, with_size_children_follow, with_size_a_binding_ends,
                with_size_a_user_of_a_resource_stays, with_size_a_parent_inherits,
                with_size_two_workers_do_not_mix, with_size_a_resource_makes_calls_concurrent],
    OnlyTyped = [a_waiting_call_stays_with_its_handles, after_start_can_close_a_handle],
    [{nif, Both ++ OnlyNifs}, {typed, Both ++ OnlyTyped}].

init_per_suite(Config) ->
    unruly:load_application(),
    Config.
end_per_suite(_) -> ok.

init_per_group(Kind, Config) -> [{kind, Kind} | Config].
end_per_group(_, _) -> ok.

end_per_testcase(_, _) ->
    _ = logger:remove_handler(unruly),
    stateful_owner:stop(),
    stateful:stop().

start(Config, Options) ->
    ok = logger:add_handler(unruly, unruly, #{config => self()}),
    ok = stateful:start(?config(kind, Config), Options).

crash() -> ?assertEqual({error, {exit_status, 3}}, call(quit, [3])).

os_pids(Key) -> [OsPid || #{os_pid := OsPid} <- maps:get(Key, stateful:info())].

await_exit(OsPid) -> target:wait(fun() -> not unruly:runs(OsPid) end).

await_waiting(Count) -> target:wait(fun() -> maps:get(waiting, stateful:info()) =:= Count end).

%% Runs Fun in a process whose parent has exited, so that it follows nobody to a worker.
async(Fun) ->
    Test = self(),
    Run = fun() -> receive go -> Test ! {result, self(), catch Fun()} end end,
    {_, Ref} = spawn_monitor(fun() -> exit(spawn(Run)) end),
    ?EXPECT({'DOWN', Ref, _, _, Pid}, begin Pid ! go, Pid end).

await(Pid) -> ?EXPECT({result, Pid, Result}, Result).

elsewhere(Fun) -> await(async(Fun)).

%% Starts a call that runs until finish/1.
block() -> block(fun(Gate) -> call(wait, [Gate]) end).

block(Fun) ->
    Gate = stateful:new_path(),
    Caller = async(fun() -> Fun(Gate) end),
    target:wait(fun() -> filelib:is_file(Gate) end),
    {Caller, Gate}.

finish({Caller, Gate}) ->
    ok = file:delete(Gate),
    await(Caller).

abandon({Caller, _}) ->
    Ref = monitor(process, Caller),
    exit(Caller, kill),
    ?EXPECT({'DOWN', Ref, _, _, _}).

%% Returns the settings of both workers of a child with size 2.
settings_of_both() ->
    First = block(),
    [OsPid | Settings] = value(state, [[]]),
    Second = block(),
    {ok, ok} = finish(First),
    [OtherPid | OtherSettings] = value(state, [[]]),
    {ok, ok} = finish(Second),
    ?assertNotEqual(OsPid, OtherPid),
    [Settings, OtherSettings].

%% Makes calls until another worker answers. None of them may fail.
wear_out(OsPid) ->
    Ask = fun() -> {ok, [Answered | _]} = elsewhere(fun() -> call(state, [[]]) end), Answered end,
    target:wait(fun() -> lists:any(fun(_) -> Ask() =/= OsPid end, lists:seq(1, ?MAX_CALLS)) end).

%% ---- replay

settings_are_repeated_in_order(Config) ->
    start(Config, [{replay, [{set, all}]}]),
    [ok = value(set, [Value]) || Value <- [1, 2, 3, 1]],
    ?assertEqual([1, 2, 3, 1], settings()),
    crash(),
    ?assertEqual([1, 2, 3, 1], settings()),
    Old = os_pid(),
    stateful:restart(),
    await_exit(Old),
    ?assertEqual([1, 2, 3, 1], settings()).

settings_reach_every_worker(Config) ->
    start(Config, [{replay, [{{set, 1}, all}]}, {size, 2}]),
    ok = value(set, [7]),
    ?assertEqual([[7], [7]], settings_of_both()).

a_failed_call_is_not_recorded(Config) ->
    start(Config, [{replay, [{set, all}, {quit, all}]}]),
    ?assertError(badarg, call(set, [no_number])),
    ok = value(set, [1]),
    crash(),
    ?assertEqual([1], settings()).

a_handle_cannot_be_recorded(Config) ->
    start(Config, [{replay, [{touch, all}, {set, all}]}]),
    ?assertError(badarg, value(touch, [value(open, [])])),
    ok = value(set, [1]),
    crash(),
    ?assertEqual([1], settings()).

%% ---- after_start

%% Returns the option. Its nth run calls the nth function, and further runs call the last.
after_start(Funs) ->
    persistent_term:put(?MODULE, {atomics:new(1, []), Funs}),
    {after_start, {?MODULE, set_up, []}}.

set_up() ->
    {Runs, Funs} = persistent_term:get(?MODULE),
    (lists:nth(min(atomics:add_get(Runs, 1, 1), length(Funs)), Funs))().

setter(Value) -> fun() -> value(set, [Value]) end.

after_start_runs_before_replay_and_calls(Config) ->
    Test = self(),
    Paused = fun() -> Test ! {setting_up, self(), settings()}, receive go -> value(set, [9]) end end,
    start(Config, [{replay, [{set, all}]}, after_start([setter(8), Paused])]),
    ?assertEqual([8], settings()),
    ok = value(set, [1]),
    crash(),
    SetUp = ?EXPECT({setting_up, Pid, []}, Pid),
    Caller = async(fun stateful:settings/0),
    await_waiting(1),
    SetUp ! go,
    ?assertEqual([9, 1], await(Caller)).

after_start_runs_in_every_worker(Config) ->
    start(Config, [{size, 2}, after_start([setter(1), setter(2)])]),
    ?assertEqual([[1], [2]], lists:sort(settings_of_both())).

after_start_can_close_a_handle(Config) ->
    Test = self(),
    WarmUp = fun() ->
        Document = value(open, []),
        ok = hermod:close(Document, infinity),
        Test ! {touched, call(touch, [Document])}
    end,
    start(Config, [after_start([WarmUp])]),
    ?assertEqual({error, closed}, ?EXPECT({touched, Result}, Result)).

a_failed_after_start_is_a_failed_start(Config) ->
    Raises = fun() -> value(set, [2]), error(no_model) end,
    Failures = [Raises, fun() -> {error, no_file} end, fun() -> value(quit, [4]) end],
    start(Config, [after_start([setter(1)] ++ Failures ++ [setter(3)])]),
    crash(),
    logged("after_start.*no_model .*worker_recovery_SUITE.erl:\\d+"),
    ?assertEqual([3], first_settings()).

a_hung_after_start_is_a_failed_start(Config) ->
    Test = self(),
    Hangs = fun() -> Test ! {hanging, self(), os_pid()}, timer:sleep(infinity) end,
    start(Config, [{start_timeout, 3000}, after_start([setter(1), Hangs, setter(2)])]),
    crash(),
    {SetUp, Hung} = ?EXPECT({hanging, Pid, OsPid}, {monitor(process, Pid), OsPid}),
    ?assertMatch(#{programs := [#{ready := false}]}, stateful:info()),
    ?EXPECT({'DOWN', SetUp, _, _, _}),
    await_exit(Hung),
    ?assertEqual([2], first_settings()).

%% Before after_start existed, the handler of a worker's start was the place to restore settings.
a_telemetry_handler_may_crash_the_worker(Config) ->
    Test = self(),
    start(Config, []),
    _ = after_start([fun() -> Test ! {handled, call(quit, [4])} end, fun() -> ok end]),
    Source = filename:join(?config(priv_dir, Config), "telemetry.erl"),
    ok = file:write_file(Source, [
        "-module(telemetry). -export([execute/3]). ",
        "execute([hermod, program, start], _, _) -> worker_recovery_SUITE:set_up();",
        "execute(_, _, _) -> ok.\n"]),
    {ok, telemetry, Beam} = compile:file(Source, [binary]),
    {module, _} = code:load_binary(telemetry, Source, Beam),
    try
        crash(),
        ?assertEqual({error, {exit_status, 4}}, ?EXPECT({handled, Result}, Result)),
        ?assertEqual([], settings())
    after
        code:delete(telemetry),
        code:purge(telemetry)
    end.

%% A failed start of a NIF library fails the waiting calls.
first_settings() ->
    target:wait(fun() -> [true] =:= [Ready || #{ready := Ready} <- maps:get(programs, stateful:info())] end),
    settings().

%% ---- dependents

start_with_owner(Config, Options) ->
    start(Config, Options),
    stateful_owner:supervise(self()),
    ?EXPECT({owner, started}).

expect_new_owner() ->
    ?assertEqual([stopped, started], [?EXPECT({owner, Event}, Event) || _ <- [1, 2]]),
    {ok, Document} = stateful_owner:document(),
    value(state, [[Document]]).

a_dependent_process_restarts(Config) ->
    start_with_owner(Config, [{dependents, [stateful_owner]}, after_start([setter(1)])]),
    Supervisor = whereis(stateful_supervisor),
    [begin Replace(), ?assertMatch([_, 1], expect_new_owner()) end
     || Replace <- [fun crash/0, fun crash/0, fun stateful:restart/0, fun crash/0]],
    ?assertEqual(Supervisor, whereis(stateful_supervisor)).

a_dependent_application_restarts(Config) ->
    start_with_owner(Config, [{dependents, [stateful_app]}]),
    Supervisor = whereis(stateful_supervisor),
    crash(),
    expect_new_owner(),
    ?assertNotEqual(Supervisor, whereis(stateful_supervisor)).

only_stopping_dependents_are_refused(Config) ->
    start_with_owner(Config, [{dependents, [stateful_owner]}]),
    Test = self(),
    Late = fun() -> receive go -> Test ! {late, call(state, [[]])} after ?PATIENCE -> ok end end,
    gen_server:cast(stateful_owner, Late),
    crash(),
    Result = call(state, [[]]),
    stateful_owner ! go,
    ?assertMatch({ok, _}, Result),
    ?assertEqual({error, restarting}, ?EXPECT({late, Refused}, Refused)),
    expect_new_owner().

with_dependents_the_old_worker_stops_first(Config) ->
    Test = self(),
    Report = fun() -> Test ! {setting_up, self()}, receive go -> ok end end,
    start_with_owner(Config, [{dependents, [stateful_owner]}, max_memory(), after_start([setter(1), Report])]),
    Old = os_pid(),
    leak(),
    SetUp = ?EXPECT({setting_up, Pid}, Pid),
    ?assertNot(unruly:runs(Old)),
    SetUp ! go,
    expect_new_owner().

%% ---- planned replacements

max_memory() -> {max_memory, stateful:megabytes_of_limit() bsl 20}.

leak() -> ok = value(leak, [stateful:megabytes_of_limit()]).

%% Keeps a new document in the process dictionary, and returns its worker.
hold(Key) ->
    put(Key, value(open, [])),
    os_pid(get(Key)).

drop(Key) ->
    erase(Key),
    garbage_collect().

an_old_worker_serves_its_handles(Config) ->
    start(Config, [{max_calls, ?MAX_CALLS}, ?LONG_DRAIN, {replay, [{set, all}]}]),
    Old = hold(document),
    wear_out(Old),
    ?assertEqual([Old], os_pids(draining)),
    ok = elsewhere(setter(5)),
    ?assertEqual([Old, 5], value(state, [[get(document)]])),
    drop(document),
    await_exit(Old),
    target:wait(fun() -> os_pids(draining) =:= [] end).

a_holder_stays_with_the_old_worker(Config) ->
    start(Config, [max_memory(), ?LONG_DRAIN]),
    Old = hold(document),
    leak(),
    wear_out(Old),
    ?assertEqual([Old], value(state, [[get(document), value(open, [])]])).

a_long_call_does_not_stall_a_replacement(Config) ->
    start(Config, [max_memory()]),
    Old = os_pid(),
    Call = block(fun(Gate) -> call(leak_and_wait, [stateful:megabytes_of_limit(), Gate]) end),
    logged(["the worker \\(", integer_to_list(Old), "\\) has \\d+ bytes of memory, more than max_memory"]),
    wear_out(Old),
    ?assertEqual({ok, ok}, finish(Call)),
    await_exit(Old).

%% The holder's second call is in the queue when the successor takes over.
a_waiting_call_stays_with_its_handles(Config) ->
    Test = self(),
    Paused = fun() -> Test ! {setting_up, self()}, receive go -> ok end end,
    start(Config, [max_memory(), ?LONG_DRAIN, after_start([setter(1), Paused])]),
    Holder = async(fun() ->
        Test ! {holding, hold(document)},
        receive open -> call(state, [[value(open, []), get(document)]]) end
    end),
    Old = ?EXPECT({holding, OsPid}, OsPid),
    Call = block(fun(Gate) -> call(leak_and_wait, [stateful:megabytes_of_limit(), Gate]) end),
    Holder ! open,
    await_waiting(1),
    ?EXPECT({setting_up, SetUp}, SetUp ! go),
    wear_out(Old),
    finish(Call),
    ?assertEqual({ok, [Old, 1]}, await(Holder)).

a_restart_lets_running_calls_finish(Config) ->
    start(Config, []),
    Old = os_pid(),
    Call = block(),
    stateful:restart(),
    wear_out(Old),
    ?assertEqual({ok, ok}, finish(Call)),
    await_exit(Old).

drain_has_an_end(Config) ->
    start(Config, [{max_calls, ?MAX_CALLS}, {drain, 50}]),
    Old = hold(document),
    wear_out(Old),
    await_exit(Old),
    ?assertEqual({error, stale_handle}, call(touch, [get(document)])),
    ?assertNotEqual(Old, os_pid()).

%% The heap is so large that the process never collects its garbage by itself.
a_loop_moves_to_the_successor(Config) ->
    start(Config, [{max_calls, ?MAX_CALLS}, ?LONG_DRAIN]),
    process_flag(min_heap_size, 4000000),
    garbage_collect(),
    Old = os_pid(),
    target:wait(fun() -> os_pid(value(open, [])) =/= Old end),
    await_exit(Old).

draining_workers_are_bounded(Config) ->
    start(Config, [{max_calls, ?MAX_CALLS}, ?LONG_DRAIN]),
    Replace = fun() ->
        Document = elsewhere(fun() -> value(open, []) end),
        OsPid = elsewhere(fun() -> os_pid(Document) end),
        wear_out(OsPid),
        {OsPid, Document}
    end,
    [{Oldest, Stale} | Newer] = [Replace() || _ <- lists:seq(1, 5)],
    await_exit(Oldest),
    ?assertEqual({error, stale_handle}, call(touch, [Stale])),
    [?assertEqual(OsPid, os_pid(Document)) || {OsPid, Document} <- Newer].

the_old_worker_yields_its_lock(Config) ->
    Owner = atomics:new(1, []),
    Lock = fun() -> false = unruly:runs(atomics:get(Owner, 1)), atomics:put(Owner, 1, os_pid()) end,
    start(Config, [max_memory(), ?LONG_DRAIN, after_start([Lock])]),
    Old = hold(document),
    leak(),
    await_exit(Old),
    ?assertEqual([], first_settings()).

a_restart_makes_handles_stale(Config) ->
    start(Config, [?LONG_DRAIN]),
    Old = hold(document),
    stateful:restart(),
    await_exit(Old),
    ?assertEqual({error, stale_handle}, call(touch, [get(document)])).

one_call_per_worker_does_not_drain(Config) ->
    start(Config, [{max_calls, 1}, after_start([setter(1)])]),
    States = [[_, 1] = value(state, [[]]) || _ <- [1, 2, 3]],
    ?assertEqual(3, length(lists:usort(States))),
    ?assertEqual({error, stale_handle}, call(touch, [value(open, [])])).

%% ---- hung calls

hung_calls_cost_the_worker(Config) ->
    start(Config, [{timeout, infinity}]),
    Old = os_pid(),
    lists:foreach(fun abandon/1, [block() || _ <- lists:seq(1, erlang:system_info(dirty_io_schedulers))]),
    ?assertEqual({ok, ok}, finish(block())),
    logged("exited"),
    await_exit(Old).

an_abandoned_call_keeps_the_worker(Config) ->
    start(Config, []),
    Old = hold(document),
    Calls = [block() || _ <- lists:seq(1, erlang:system_info(dirty_io_schedulers))],
    lists:foreach(fun abandon/1, Calls),
    Next = async(fun() -> call(journal, [stateful:new_path()]) end),
    await_waiting(1),
    [ok = file:delete(Gate) || {_, Gate} <- Calls],
    ?assertEqual({ok, ok}, await(Next)),
    ?assertEqual(Old, os_pid(get(document))).

a_retired_worker_ends_with_its_callers(Config) ->
    start(Config, [{timeout, infinity}]),
    Old = os_pid(),
    Call = block(),
    stateful:restart(),
    wear_out(Old),
    ?assertEqual([Old], os_pids(draining)),
    abandon(Call),
    await_exit(Old).

%% ---- stopping

a_stop_finishes_running_calls(Config) ->
    start(Config, [{size, 1}, {shutdown, ?PATIENCE}]),
    OsPid = os_pid(),
    Running = block(),
    Waiting = async(fun() -> call(state, [[]]) end),
    await_waiting(1),
    Stopper = async(fun stateful:stop/0),
    ?assertEqual({error, busy}, await(Waiting)),
    ?assertEqual({ok, ok}, finish(Running)),
    ?assertEqual(ok, await(Stopper)),
    ?assertNot(unruly:runs(OsPid)).

a_stop_ends_within_shutdown(Config) ->
    start(Config, [{timeout, infinity}, {shutdown, 100}]),
    OsPid = os_pid(),
    {Caller, _} = block(),
    ?assertEqual(ok, elsewhere(fun stateful:stop/0)),
    ?assertEqual({error, stopped}, await(Caller)),
    await_exit(OsPid).

%% One document is in a draining worker, and one in its successor.
a_stop_destroys_and_flushes(Config) ->
    start(Config, [{max_calls, ?MAX_CALLS}, ?LONG_DRAIN, {replay, [{journal, all}]}, {shutdown, ?PATIENCE}]),
    Journal = stateful:new_path(),
    ok = value(journal, [Journal]),
    wear_out(hold(old)),
    put(new, elsewhere(fun() -> value(open, []) end)),
    stateful:stop(),
    ?assertEqual({ok, <<"closed\nclosed\n">>}, file:read_file(Journal)).

%% ---- options

ignore_stale_names_functions(Config) ->
    start(Config, [{ignore_stale, [touch]}]),
    Document = value(open, []),
    crash(),
    ?assertEqual({ok, ok}, call(touch, [Document])),
    ?assertEqual({error, stale_handle}, call(state, [[Document]])).

wrong_values_name_their_option(Config) ->
    Wrong = [{replay, [set, ["set"], [{{set, -1}, all}], [{set, all} | set], [{set, {last, 0}}], [{set, first}]]},
             {after_start, [set_up, {?MODULE, set_up}, {?MODULE, set_up, 0}]},
             {dependents, [stateful_owner, ["Repo"]]},
             {drain, [-1, 1.5, 1 bsl 64]},
             {memory_limit, [0, "1G", cgroup]},
             {shutdown, [-1, brutal_kill]},
             {ignore_stale, [true, [1]]}],
    [?assertNotEqual(nomatch, string:find(refusal(Config, [{Key, Value}]), [atom_to_list(Key), " cannot be"]),
                     {Key, Value})
     || {Key, Values} <- Wrong, Value <- Values].

a_wrong_name_disturbs_no_process(Config) ->
    start(Config, []),
    Other = spawn_link(fun() -> receive stop -> ok end end),
    register(no_child, Other),
    [begin
         ?assertExit({noproc, _}, hermod:info(Name)),
         ?assertEqual({error, not_started}, hermod:restart(Name))
     end || Name <- [no_child, Other, nobody, {global, nobody}]],
    ?assertEqual({messages, []}, process_info(Other, messages)),
    unregister(no_child),
    Other ! stop.

refusal(Config, Options) ->
    try stateful:start(?config(kind, Config), Options) of
        {error, {load_failed, Text}} -> Text;
        ok -> error({accepted, Options})
    catch
        error:badarg:Stack -> maps:get(1, hermod:format_error(badarg, Stack))
    end.

%% ---- several workers with resources

%% The pool lets the last waiting call start before it offers the other worker's socket again.
await_offers() -> await_waiting(0).

%% Returns a document of each of two workers. The calling process has made the second.
two_documents() ->
    Call = block(),
    Other = elsewhere(fun() -> value(open, []) end),
    Busy = block(),
    await_offers(),
    {ok, ok} = finish(Call),
    Own = value(open, []),
    {ok, ok} = finish(Busy),
    {Other, Own}.

%% Starts a long call in the worker of a new document. Returns that call and the worker.
hold_in_busy_worker() ->
    First = block(),
    OsPid = hold(document),
    Second = block(),
    await_offers(),
    {ok, ok} = finish(First),
    ?assertNotEqual(OsPid, elsewhere(fun stateful:os_pid/0)),
    {Second, OsPid}.

with_size_a_holder_stays(Config) ->
    start(Config, [{size, 2}]),
    {Call, OsPid} = hold_in_busy_worker(),
    Document = get(document),
    ?assertEqual([OsPid], value(state, [[Document, value(open, []), value(open, [])]])),
    ?assertEqual(OsPid, elsewhere(fun() -> os_pid(Document) end)),
    finish(Call).

with_size_children_follow(Config) ->
    start(Config, [{size, 2}]),
    {Call, OsPid} = hold_in_busy_worker(),
    Test = self(),
    ?assertEqual(OsPid, await(spawn_link(fun() -> Test ! {result, self(), os_pid()} end))),
    ?assertEqual(OsPid, elsewhere(fun() -> put('$callers', [Test]), os_pid() end)),
    finish(Call).

with_size_a_user_of_a_resource_stays(Config) ->
    start(Config, [{size, 2}]),
    {Call, OsPid} = hold_in_busy_worker(),
    {InBusy, InFree} = {get(document), elsewhere(fun() -> value(open, []) end)},
    ?assertNotEqual(OsPid, os_pid(InFree)),
    Documents = [InBusy, InFree, InBusy],
    Followed = elsewhere(fun() -> [begin value(touch, [Document]), os_pid() end || Document <- Documents] end),
    ?assertEqual([os_pid(Document) || Document <- Documents], Followed),
    finish(Call).

with_size_a_parent_inherits(Config) ->
    start(Config, [{size, 2}]),
    {Call, OsPid} = hold_in_busy_worker(),
    {_, Ref} = spawn_monitor(fun() -> exit(value(open, [])) end),
    Inherited = ?EXPECT({'DOWN', Ref, _, _, Document}, Document),
    drop(document),
    target:wait(fun() -> value(documents, []) =:= 1 end),
    ?assertEqual(OsPid, os_pid()),
    ?assertEqual(OsPid, os_pid(Inherited)),
    finish(Call).

with_size_a_binding_ends(Config) ->
    start(Config, [{size, 2}]),
    {Call, OsPid} = hold_in_busy_worker(),
    Test = self(),
    drop(document),
    target:wait(fun() -> await(spawn_link(fun() -> Test ! {result, self(), os_pid()} end)) =/= OsPid end),
    finish(Call).

with_size_two_workers_do_not_mix(Config) ->
    start(Config, [{size, 2}]),
    {Other, Own} = two_documents(),
    ?assertEqual({error, different_workers}, call(state, [[Other, Own]])),
    crash(),
    ?assertEqual({error, stale_handle}, call(touch, [Own])),
    ?assertEqual({ok, ok}, call(touch, [Other])).

with_size_a_resource_makes_calls_concurrent(Config) ->
    start(Config, [{size, 1}]),
    First = block(),
    Waiting = async(fun stateful:os_pid/0),
    await_waiting(1),
    finish(First),
    OsPid = await(Waiting),
    ?assertEqual(OsPid, hold(document)),
    [Abandoned = {_, Gate}, Running] = [block(), block()],
    abandon(Abandoned),
    ?assertEqual(OsPid, os_pid(get(document))),
    ?assertEqual({ok, ok}, finish(Running)),
    ok = file:delete(Gate).
