%% A new worker has the state of the old one, and no recorded call keeps a library down.
-module(worker_replay_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).
-import(stateful, [call/2, value/2, settings/0]).
-import(unruly, [logged/1]).

all() -> [{group, Kind} || target:kind() =:= hermod, Kind <- [nif, typed]].

groups() ->
    Both = [new_workers_have_the_same_state, forks_have_the_same_state,
            a_running_block_keeps_its_settings, a_call_that_raises_is_forgotten,
            a_call_that_crashes_is_forgotten, blocks_get_past_a_call_that_crashes,
            each_subscriber_gets_each_message_once, a_pid_among_the_arguments_gets_messages,
            an_exited_caller_seems_alive, a_result_like_a_failure_is_not_retried],
    [{nif, Both ++ [a_new_pool_has_the_same_state, a_call_that_hangs_is_forgotten,
                    a_repeated_call_sees_its_caller, a_fork_sees_the_caller,
                    a_setter_that_monitors_outlives_its_caller,
                    a_setter_that_raises_outlives_its_caller,
                    a_setter_that_returns_an_error_outlives_its_caller]},
     {typed, Both ++ [the_oldest_repeats_are_dropped, one_kill_costs_no_setting,
                      handlers_confirm_once,
                      a_call_is_tried_again_without_the_old_worker, a_restart_forgets_a_call]}].

init_per_suite(Config) ->
    unruly:load_application(),
    Config.
end_per_suite(_) -> ok.

init_per_group(Kind, Config) -> [{kind, Kind} | Config].
end_per_group(_, _) -> ok.

end_per_testcase(_, _) ->
    _ = logger:remove_handler(unruly),
    ok = application:unset_env(probe, stateful_nif),
    stateful:stop().

start(Config, Options) ->
    ok = logger:add_handler(unruly, unruly, #{config => self()}),
    Always = [{replay, [set]}, {after_start, {stateful, value, [set, [9]]}}],
    ok = stateful:start(?config(kind, Config), Always ++ Options),
    set([1, 2, 1]).

set(Values) -> [ok = value(set, [Value]) || Value <- Values].

crash() -> ?assertEqual({error, {exit_status, 3}}, call(quit, [3])).

isolate(Fun) -> hermod:isolate(stateful:name(), Fun).

pool() -> hermod_children:where(stateful:name()).

a_repeated_call_sees_its_caller(_) -> check_caller([]).

a_fork_sees_the_caller(_) -> check_caller([{fork, true}]).

a_setter_that_raises_outlives_its_caller(_) -> check_exited_caller(raise).

a_setter_that_returns_an_error_outlives_its_caller(_) ->
    lists:foreach(fun check_exited_caller/1, [error, {error, noproc}, false]).

check_exited_caller(Failure) ->
    stateful:stop(),
    ok = stateful:start(nif, [{replay, [set_and_confirm]}]),
    {_, Monitor} = spawn_monitor(fun() -> ok = value(set_and_confirm, [9, Failure]) end),
    ?EXPECT({'DOWN', Monitor, _, _, normal}),
    Settings = stateful:settings(),
    ?assert(lists:member(9, Settings)),
    crash(),
    ?assertEqual(Settings, stateful:settings()).

check_caller(Options) ->
    ok = stateful:start(nif, [{replay, [listen]} | Options]),
    ok = value(listen, []),
    crash(),
    ?assertEqual(pid_to_list(self()), value(listener, [])),
    {Latest, Monitor} = spawn_monitor(fun() -> ok = value(listen, []) end),
    ?EXPECT({'DOWN', Monitor, _, _, normal}),
    NewPool = fun() ->
        ok = application:set_env(probe, stateful_nif, [{max_lines, 777}]),
        ok = hermod_nif_libraries:activate_all()
    end,
    [begin
         End(),
         ?assertEqual(pid_to_list(Latest), value(listener, [])),
         InBlock = isolate(fun() -> value(listener, []) end),
         ?assertNot(lists:member(InBlock, ["", pid_to_list(Latest), pid_to_list(self())]))
     end || End <- [fun crash/0, fun() -> stateful:restart(), crash() end, NewPool]].

each_subscriber_gets_each_message_once(Config) ->
    ok = stateful:start(?config(kind, Config), [{replay, [subscribe]}]),
    Subscribers = [start_subscriber() || _ <- [1, 2, 3]],
    crash(),
    ok = value(publish, []),
    [?assertEqual([confirmed, event], stop_subscriber(Pid)) || Pid <- Subscribers].

a_pid_among_the_arguments_gets_messages(Config) ->
    ok = stateful:start(?config(kind, Config), [{replay, [subscribe]}]),
    ok = value(subscribe, [#{to => self()}]),
    ?EXPECT(confirmed),
    crash(),
    ?EXPECT(confirmed).

handlers_confirm_once(_) ->
    ok = stateful:start(typed, [{replay, [subscribe, announce, {post_back, 1}]}]),
    Other = start_subscriber(),
    ok = value(subscribe, [none]),
    ok = value(announce, [{note, announced}]),
    ok = value(post_back, [{note, posted}]),
    ?EXPECT({note, announced}),
    ?EXPECT({note, posted}),
    crash(),
    ok = value(post_back, [{note, last}]),
    ?assertEqual(last, ?EXPECT({note, Note}, Note)),
    ?assertEqual([confirmed, {note, announced}, {note, announced}], stop_subscriber(Other)).

start_subscriber() ->
    Test = self(),
    Pid = spawn_link(fun() ->
        Large = binary:copy(<<0>>, 100000), % its alignment shares a byte with the flags
        Test ! {subscribed, value(subscribe, [Large])},
        receive stop -> Test ! process_info(self(), messages) end
    end),
    ?EXPECT({subscribed, ok}),
    Pid.

stop_subscriber(Pid) ->
    Pid ! stop,
    ?EXPECT({messages, Messages}, Messages).

an_exited_caller_seems_alive(Config) -> check_settings_of_task(Config, set_later_if_alive, [[1]]).

a_result_like_a_failure_is_not_retried(Config) ->
    check_settings_of_task(Config, set_and_return, [[1, false], [2, error], [3, {error, unset}]]).

a_setter_that_monitors_outlives_its_caller(Config) ->
    Calls = [[1, false], [2, error], [3, {error, noproc}], [4, raise]],
    check_settings_of_task(Config, set_and_monitor, Calls).

check_settings_of_task(Config, Function, Calls) ->
    ok = stateful:start(?config(kind, Config), [{replay, [Function]}]),
    {_, Monitor} = spawn_monitor(fun() -> [value(Function, Arguments) || Arguments <- Calls] end),
    ?EXPECT({'DOWN', Monitor, _, _, normal}),
    crash(),
    ?assertEqual([Value || [Value | _] <- Calls], settings()).

%% Records a call as if it had returned in the current worker, and then the setting 3.
record(Call) ->
    {running, Pool} = sys:get_state(pool()),
    Roster = hermod_pool_workers:roster(lists:keyfind(workers, 1, tuple_to_list(Pool))),
    [Id] = hermod_roster:with_status([serving], Roster),
    Ran = {hermod_roster:pid(Id, Roster), erlang:unique_integer([positive, monotonic])},
    ok = gen_server:call(pool(), {hermod_replay, {record, Call, self(), Ran}}),
    set([3]).

is_recorded(Call) -> lists:member(Call, hermod_children:recorded(pool())).

new_workers_have_the_same_state(Config) -> same_state(Config, []).

forks_have_the_same_state(Config) -> same_state(Config, [{fork, true}]).

same_state(Config, Options) ->
    start(Config, Options),
    State = settings(),
    ?assertEqual([9, 1, 2, 1], State),
    ?assertEqual(State, isolate(fun stateful:settings/0)),
    crash(),
    ?assertEqual(State, settings()),
    stateful:restart(),
    ?assertEqual(State, settings()).

a_new_pool_has_the_same_state(Config) ->
    start(Config, []),
    record({quit, [4]}),
    Old = pool(),
    ok = application:set_env(probe, stateful_nif, [{max_lines, 777}]),
    ok = hermod_nif_libraries:activate_all(),
    ?assertNotEqual(Old, pool()),
    ?assertEqual([9, 1, 2, 1, 3], settings()).

a_running_block_keeps_its_settings(Config) ->
    start(Config, []),
    Test = self(),
    Block = fun() ->
        set([4]),
        Test ! entered,
        receive go -> settings() end
    end,
    Pid = spawn_link(fun() -> Test ! {settings, isolate(Block)} end),
    ?EXPECT(entered),
    set([5]),
    Pid ! go,
    ?assertEqual([9, 1, 2, 1, 4], ?EXPECT({settings, Settings}, Settings)).

a_call_that_raises_is_forgotten(Config) ->
    start(Config, []),
    Call = {set, [no_number]},
    record(Call),
    ?assertEqual(settings(), isolate(fun stateful:settings/0)),
    assert_forgotten(Call, "set/1 has raised").

a_call_that_crashes_is_forgotten(Config) ->
    start(Config, [{fork, true}]),
    record({quit, [4]}),
    assert_forgotten({quit, [4]}, "quit/1 has ended two new workers").

a_call_that_hangs_is_forgotten(Config) ->
    start(Config, [{start_timeout, 3000}]),
    Call = {wait, [stateful:new_path()]},
    record(Call),
    assert_forgotten(Call, "wait/1 took longer").

%% The old worker may hold a lock that the call needs.
a_call_is_tried_again_without_the_old_worker(Config) ->
    Megabytes = stateful:megabytes_of_limit(),
    start(Config, [{max_memory, Megabytes bsl 20}]),
    record({set, [no_number]}),
    ok = value(leak, [Megabytes + 8]),
    logged("replay of set/1: badarg"),
    logged("set/1 has raised.*forgotten"),
    ?assertEqual([9, 1, 2, 1, 3], settings()).

a_restart_forgets_a_call(Config) ->
    start(Config, []),
    record({set, [no_number]}),
    stateful:restart(),
    logged("set/1 has raised.*forgotten"),
    ?assertNot(is_recorded({set, [no_number]})).

assert_forgotten(Call, Why) ->
    ?assert(is_recorded(Call)),
    crash(),
    ?assertEqual([9, 1, 2, 1, 3], settings()),
    logged(Why ++ ".*forgotten"),
    ?assertNot(is_recorded(Call)).

blocks_get_past_a_call_that_crashes(Config) ->
    start(Config, []),
    record({quit, [4]}),
    _ = [catch isolate(fun stateful:settings/0) || _ <- [1, 2]],
    ?assertEqual(settings(), isolate(fun stateful:settings/0)),
    ?assert(is_recorded({quit, [4]})).

one_kill_costs_no_setting(Config) ->
    start(Config, []),
    Gate = stateful:new_path(),
    record({wait, [Gate]}),
    crash(),
    target:wait(fun() -> filelib:is_file(Gate) end),
    #{programs := [#{os_pid := OsPid}]} = stateful:info(),
    _ = os:cmd("kill -9 " ++ integer_to_list(OsPid)),
    target:wait(fun() ->
        _ = file:delete(Gate),
        #{programs := [#{ready := IsReady}]} = stateful:info(),
        IsReady
    end),
    ?assert(is_recorded({wait, [Gate]})).

the_oldest_repeats_are_dropped(Config) ->
    start(Config, []),
    set(lists:duplicate(1000, 7)),
    ?assertMatch([9, 1, 2, 1, 7 | _], isolate(fun stateful:settings/0)),
    set([7]),
    logged("drops the oldest"),
    crash(),
    ?assertMatch([9, 2, 1, 7 | _], settings()).
