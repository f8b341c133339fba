%% A new worker has the state of the old one, or it does not serve. worker_histories_SUITE checks that with generated programs.
-module(worker_replay_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).
-import(stateful, [call/2, value/2, settings/0]).
-import(unruly, [logged/1]).

all() -> [{group, Kind} || target:kind() =:= hermod, Kind <- [nif, typed]].

groups() ->
    Both = [new_workers_have_the_same_state, forks_have_the_same_state,
            a_running_block_keeps_its_settings,
            a_block_names_the_call,
            each_subscriber_gets_each_message_once, a_pid_among_the_arguments_gets_messages,
            an_exited_caller_seems_alive, only_successes_are_recorded],
    [{nif, Both ++ [a_new_pool_has_the_same_state, a_call_without_a_timeout_learns_of_an_outage,
                    a_repeated_call_sees_its_caller, a_fork_sees_the_caller, renewed_certificates_keep_no_worker_down,
                    a_setter_that_monitors_outlives_its_caller, a_new_pool_follows_the_owners, any_owner_ends_a_call,
                    an_outage_names_while_alive, an_untried_call_hides_nothing_for_ever,
                    two_settings_can_be_replaced_in_one_outage, an_earlier_step_refutes_no_new_setting]},
     {typed, Both ++ [no_call_of_all_is_dropped, visitors_leave_no_calls, no_worker_serves_without_a_setting,
                      handlers_confirm_once, a_slow_setting_gets_its_time, other_arguments_end_an_outage,
                      a_call_is_tried_again_without_the_old_worker, an_owner_may_exit_before_a_worker_repeats_its_call,
                      a_new_worker_gets_a_late_call_only_with_the_first, a_busy_worker_keeps_no_endless_backlog,
                      a_busy_worker_gets_the_last_calls_of_an_owner, a_rebuilt_library_needs_forget, an_entry_with_an_arity_wins,
                      false_replaces_only_false, a_refused_call_stays_without_effect, a_refused_call_ends_no_drain,
                      the_last_good_call_replaces_a_refused_one,
                      a_previous_value_is_no_failure, concurrent_calls_take_turns, concurrent_calls_count_once,
                      recorded_and_other_calls_keep_their_order, a_recorded_call_delays_no_stop,
                      no_call_overtakes_a_slow_one, a_hung_call_holds_up_others_until_its_timeout, a_callback_gives_up_its_turn,
                      a_timed_out_setting_replaces_its_worker, an_exited_caller_leaves_the_queue, a_hung_call_of_an_exited_caller_loses_its_turn]}].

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
    Always = [{replay, [{set, all}]}, {after_start, {stateful, value, [set, [9]]}}],
    ok = stateful:start(?config(kind, Config), Always ++ Options),
    set([1, 2, 1]).

set(Values) -> [ok = value(set, [Value]) || Value <- Values].

crash() -> ?assertEqual({error, {exit_status, 3}}, call(quit, [3])).

isolate(Fun) -> hermod:isolate(stateful:name(), Fun).

pool() -> hermod_children:where(stateful:name()).

a_repeated_call_sees_its_caller(_) -> check_caller([]).

a_fork_sees_the_caller(_) -> check_caller([{fork, true}]).

check_caller(Options) ->
    ok = stateful:start(nif, [{replay, [{listen, last}]} | Options]),
    ok = value(listen, []),
    crash(),
    ?assertEqual(pid_to_list(self()), value(listener, [])),
    Test = self(),
    Latest = spawn_link(fun() -> Test ! {listens, value(listen, [])}, receive stop -> ok end end),
    ?EXPECT({listens, ok}),
    NewPool = fun() ->
        ok = application:set_env(probe, stateful_nif, [{max_lines, 777}]),
        ok = hermod_nif_libraries:activate_all()
    end,
    [begin
         End(),
         ?assertEqual(pid_to_list(Latest), value(listener, [])),
         InBlock = isolate(fun() -> value(listener, []) end),
         ?assertNot(lists:member(InBlock, ["", pid_to_list(Latest), pid_to_list(self())]))
     end || End <- [fun crash/0, fun() -> stateful:restart(), crash() end, NewPool]],
    Latest ! stop,
    given:gone(Latest),
    crash(),
    ?assertNot(lists:member(value(listener, []), ["", pid_to_list(Latest), pid_to_list(self())])).

each_subscriber_gets_each_message_once(Config) ->
    ok = stateful:start(?config(kind, Config), [{replay, [{subscribe, while_alive}]}]),
    Subscribers = [start_subscriber() || _ <- [1, 2, 3]],
    crash(),
    ok = value(publish, []),
    [?assertEqual([confirmed, event], stop_subscriber(Pid)) || Pid <- Subscribers].

a_pid_among_the_arguments_gets_messages(Config) ->
    ok = stateful:start(?config(kind, Config), [{replay, [{subscribe, while_alive}]}]),
    ok = value(subscribe, [#{to => self()}]),
    ?EXPECT(confirmed),
    crash(),
    ?EXPECT(confirmed).

handlers_confirm_once(_) ->
    ok = stateful:start(typed, [{replay, [{subscribe, while_alive}, {announce, all}, {{post_back, 1}, all}]}]),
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

only_successes_are_recorded(Config) ->
    [begin
         ok = stateful:start(?config(kind, Config), [{replay, [{set_and_return, Lifetime}]}]),
         [value(set_and_return, Arguments) || Arguments <- [[1, ok], [2, false], [3, error], [4, {error, unset}]]],
         crash(),
         ?assertEqual(Settings, settings()),
         stateful:stop()
     end || {Lifetime, Settings} <- [{all, [1, 2]}, {last, [1, 2]}, {{last, 1}, [1, 2]}, {while_alive, [1]}]].

an_entry_with_an_arity_wins(_) ->
    ok = stateful:start(typed, [{replay, [{set, all}, {{set, 1}, last}, {set_and_return, {last, 2}}]}]),
    set([1, 2]),
    [value(set_and_return, Arguments) || Arguments <- [[3, a], [4, a], [3, b], [3, a]]],
    crash(),
    ?assertEqual([2, 4, 3, 3], settings()).

a_setter_that_monitors_outlives_its_caller(Config) ->
    Calls = [[1, false], [2, error], [3, {error, noproc}], [4, raise]],
    check_settings_of_task(Config, set_and_monitor, Calls).

check_settings_of_task(Config, Function, Calls) ->
    ok = stateful:start(?config(kind, Config), [{replay, [{Function, all}]}]),
    {_, Monitor} = spawn_monitor(fun() -> [value(Function, Arguments) || Arguments <- Calls] end),
    ?EXPECT({'DOWN', Monitor, _, _, normal}),
    crash(),
    ?assertEqual([Value || [Value | _] <- Calls], settings()).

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
    Old = pool(),
    ok = application:set_env(probe, stateful_nif, [{max_lines, 777}]),
    ok = hermod_nif_libraries:activate_all(),
    ?assertNotEqual(Old, pool()),
    ?assertEqual([9, 1, 2, 1], settings()).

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

%% ---- calls that count while a process is alive

with_replayed_nif(Entries, Test) ->
    ok = stateful:start_nif(replayed_nif, "replayed_nif", [{replay, Entries}, {start_timeout, ?PATIENCE}]),
    _ = replayed_nif:state(), % later calls don't count as those of on_load
    try Test() after application:unset_env(probe, replayed_nif), hermod_nif_libraries:stop_all() end.

recorded(Child) -> hermod_children:recorded(hermod_children:where(Child)).

idle_process() -> spawn(fun() -> receive stop -> ok end end).

stop_process(Pid) -> Pid ! stop, given:gone(Pid).

a_new_pool_follows_the_owners(_) ->
    with_replayed_nif([{claim, while_alive}], fun() ->
        Owner = idle_process(),
        ok = replayed_nif:claim(Owner),
        Old = hermod_children:where(replayed_nif),
        ok = application:set_env(probe, replayed_nif, [{max_lines, 777}]),
        ok = hermod_nif_libraries:activate_all(),
        ?assertNotEqual(Old, hermod_children:where(replayed_nif)),
        ?assertMatch({_, [{owner, Owner}]}, replayed_nif:state()),
        stop_process(Owner),
        target:wait(fun() -> recorded(replayed_nif) =:= [] end)
    end).

%% The caller is no owner here, and a pid counts at any depth.
any_owner_ends_a_call(_) ->
    with_replayed_nif([{import, while_alive}], fun() ->
        [First, Second] = [idle_process(), idle_process()],
        given:gone(spawn(fun() -> [ok = replayed_nif:import("/", Pids) || Pids <- [[First, #{to => Second}], First]] end)),
        ok = hermod:restart(replayed_nif),
        ?assertEqual(2, replayed_nif:imports()),
        stop_process(Second),
        ok = hermod:restart(replayed_nif),
        ?assertEqual(1, replayed_nif:imports()),
        stop_process(First),
        target:wait(fun() -> recorded(replayed_nif) =:= [] end)
    end).

an_outage_names_while_alive(_) ->
    ok = logger:add_handler(unruly, unruly, #{config => self()}),
    with_replayed_nif([{claim, last}], fun() ->
        Owner = idle_process(),
        ok = replayed_nif:claim(Owner),
        stop_process(Owner),
        ?assertEqual({error, load_failed}, hermod:restart(replayed_nif)),
        logged("replay of claim/1 fails.* list it as claim: :while_alive")
    end).

%% The pool's size shows that no index keeps a visitor either.
visitors_leave_no_calls(_) ->
    ok = stateful:start(typed, [{replay, [{watch, while_alive}]}]),
    Size = fun() -> erlang:external_size(gen_server:call(pool(), history)) end,
    ok = value(watch, [self(), <<"/">>]),
    Before = Size(),
    [given:gone(spawn(fun() -> ok = value(watch, [self(), <<"/">>]) end)) || _ <- lists:seq(1, 200)],
    target:wait(fun() -> Size() < Before + 100 end),
    ?assertEqual([{watch, [self(), <<"/">>]}], recorded(stateful)).

%% A worker is reading the old model, a FIFO, when the new one is named. The new call is made only once.
an_earlier_step_refutes_no_new_setting(_) ->
    [Old, New] = [binary_to_list(new_file(Digit)) || Digit <- [1, 2]],
    ok = stateful:start_nif(replayed_nif, "replayed_nif", [{replay, [{load_model, last}]}, {start_timeout, ?PATIENCE}]),
    try
        0 = replayed_nif:imports(),
        _ = replayed_nif:load_model(Old),
        ok = file:delete(Old),
        kill_replayed_nif("load_model/1"),
        {0, _, _} = target:run(os:find_executable("mkfifo"), [Old]),
        {ok, Fifo} = file:open(Old, [write, raw]),
        ok = file:delete(Old),
        _ = hermod:call(replayed_nif, load_model, [New], 1),
        ok = file:write(Fifo, "0"), % no model
        ok = file:close(Fifo),
        target:wait(fun() -> (catch replayed_nif:imports()) =:= 0 end),
        ?assertMatch({{_, 2, _, _, _}, _}, replayed_nif:state())
    after
        hermod_nif_libraries:stop_all()
    end.

%% Each worker fails in the first call that no new one has replaced.
two_settings_can_be_replaced_in_one_outage(_) ->
    [Old, New] = [stateful:new_path() || _ <- [old, new]],
    ok = file:write_file(Old, ""),
    ok = stateful:start_nif(replayed_nif, "replayed_nif", [{replay, [{import, last}, {import_more, last}]}, {start_timeout, ?PATIENCE}]),
    try
        0 = replayed_nif:imports(),
        [ok = replayed_nif:Function(Old, none) || Function <- [import, import_more]],
        ok = file:rename(Old, New),
        kill_replayed_nif(),
        target:wait(fun() -> [catch replayed_nif:Function(New, none) || Function <- [import, import_more]] =:= [ok, ok] end)
    after
        hermod_nif_libraries:stop_all()
    end.

kill_replayed_nif() -> kill_replayed_nif("import/2").

kill_replayed_nif(Failing) ->
    #{programs := [#{os_pid := OsPid}]} = hermod:info(replayed_nif),
    _ = os:cmd("kill -KILL " ++ integer_to_list(OsPid)),
    target:wait(fun() -> string:find(io_lib:format("~p", [hermod:call(replayed_nif, imports, [], 20)]), "replay of " ++ Failing) =/= nomatch end).

%% The fallback hides the first model, so the setting that needs a model fails before it.
an_untried_call_hides_nothing_for_ever(_) ->
    File = stateful:new_path(),
    ok = file:write_file(File, ""),
    ok = stateful:start_nif(replayed_nif, "replayed_nif", [{replay, [{import, last}, {check_import, all}]}, {start_timeout, ?PATIENCE}]),
    try
        0 = replayed_nif:imports(),
        ok = replayed_nif:import(File, none),
        ok = replayed_nif:check_import(),
        ok = file:delete(File),
        kill_replayed_nif(),
        ?assertNotEqual(ok, catch replayed_nif:import(stateful:new_path(), none)),
        ok = file:write_file(File, ""),
        target:wait(fun() -> (catch replayed_nif:imports()) =:= 1 end)
    after
        hermod_nif_libraries:stop_all()
    end.

%% ---- a recorded call that fails in a new worker

start_logged(Config, Options) ->
    _ = logger:add_handler(unruly, unruly, #{config => self()}),
    ok = stateful:start(?config(kind, Config), [{replay, [{read_setting, all}]} | Options]).

new_file(Digit) ->
    Path = stateful:new_path(),
    ok = file:write_file(Path, [$0 + Digit]),
    Path.

%% Returns the file that the recorded calls lack.
begin_outage(Config, Failure, Options) ->
    start_logged(Config, Options),
    Path = new_file(1),
    ok = value(read_setting, [Path, Failure]),
    #{programs := Workers} = stateful:info(),
    ok = file:delete(Path),
    [os:cmd("kill -9 " ++ integer_to_list(OsPid)) || #{os_pid := OsPid} <- Workers],
    put(is_last, lists:member({replay, [{read_setting, last}]}, Options)),
    assert_names_the_ways_out(logged("no new worker starts")),
    target:wait(fun() -> [yes || {error, {replay, _}} <- [hermod:call(stateful:name(), state, [[]], 20)]] =/= [] end),
    assert_outage(),
    Path.

assert_outage() ->
    {error, {replay, Text}} = hermod:call(stateful:name(), state, [[]], 100),
    assert_names_the_ways_out(Text).

assert_names_the_ways_out(Text) ->
    ?assertMatch({match, _}, re:run(Text, "replay of read_setting/2 [^.]*. Restore .* forget: .:read_setting")),
    ?assertEqual(get(is_last), re:run(Text, "a new call of read_setting") =/= nomatch).

settings_after_outage() ->
    target:wait(fun() -> element(1, call(state, [[]])) =:= ok end),
    settings().

no_worker_serves_without_a_setting(Config) ->
    [begin
         Path = begin_outage(Config, Failure, Options),
         ok = file:rename(new_file(1), Path),
         ?assertEqual([1], settings_after_outage()),
         stateful:stop()
     end || {Failure, Options} <- [{error, [{size, 2}]}, {crash, [{fork, true}]}]].

a_call_without_a_timeout_learns_of_an_outage(Config) ->
    begin_outage(Config, raise, [{timeout, infinity}]),
    {error, {replay, Text}} = call(state, [[]]),
    assert_names_the_ways_out(Text).

other_arguments_end_an_outage(Config) ->
    begin_outage(Config, crash, [{replay, [{read_setting, last}]}]),
    Next = new_file(2),
    target:wait(fun() -> call(read_setting, [Next, crash]) =:= {ok, ok} end),
    ?assertEqual({[2], [2]}, {lists:usort(settings()), isolate(fun stateful:settings/0)}).

a_previous_value_is_no_failure(Config) ->
    start_logged(Config, [{replay, [{swap, all}]}]),
    ?assertEqual([false, true, false], [value(swap, [IsOn]) || IsOn <- [true, false, true]]),
    crash(),
    ?assertEqual(true, value(swap, [true])).

false_replaces_only_false(Config) ->
    start_logged(Config, [{replay, [{set_and_return, last}]}, {size, 2}]),
    [value(set_and_return, Arguments) || Arguments <- [[1, false], [2, true], [3, false], [4, false]]],
    ?assertEqual([4, 4], lists:map(fun lists:last/1, worker_recovery_SUITE:settings_of_both())),
    ok = stateful:restart(),
    ?assertEqual([2, 4], settings()),
    true = value(set_and_return, [5, true]),
    ?assertEqual([{set_and_return, [5, true]}], recorded(stateful)).

%% The missing files appear later. There are more of them than a slot allows bad starts.
a_refused_call_stays_without_effect(Config) ->
    [begin
         start_logged(Config, [{replay, [{try_setting, {last, 1}}]}]),
         true = value(try_setting, [new_file(1)]),
         Missing = [stateful:new_path() || _ <- lists:seq(1, 20)],
         [false = value(try_setting, [Path]) || Path <- Missing],
         [ok = file:write_file(Path, "2") || Path <- Missing],
         ok = Replace(),
         ?assertEqual([1], settings()),
         logged("replay of try_setting/1 has returned false at first"),
         stateful:stop()
     end || Replace <- [fun crash/0, fun() -> hermod:restart(stateful) end]].

a_refused_call_ends_no_drain(Config) ->
    start_logged(Config, [{replay, [{try_setting, last}]}, {max_calls, 5}]),
    Path = stateful:new_path(),
    false = value(try_setting, [Path]),
    ok = file:write_file(Path, "2"),
    Document = value(open, []),
    Old = stateful:os_pid(Document),
    target:wait(fun() -> stateful:os_pid() =/= Old end),
    logged("replay of try_setting/1 has returned false at first"),
    ?assertEqual({ok, ok}, call(touch, [Document])).

the_last_good_call_replaces_a_refused_one(Config) ->
    start_logged(Config, [{replay, [{try_setting, last}]}]),
    [Good, Bad] = [new_file(1), stateful:new_path()],
    [true, false] = [value(try_setting, [Path]) || Path <- [Good, Bad]],
    ok = file:make_dir(Bad),
    crash(),
    logged("no new worker starts"),
    _ = call(try_setting, [Good]),
    ?assertEqual([1], lists:usort(settings_after_outage())),
    ok = file:del_dir(Bad).

a_block_names_the_call(Config) ->
    start_logged(Config, []),
    Path = new_file(1),
    ok = value(read_setting, [Path, raise]),
    ok = file:delete(Path),
    ?assertError({hermod, {replay, <<"replay of read_setting/2 fails in the block", _/binary>>}}, isolate(fun stateful:settings/0)),
    ?assertEqual([1], settings()).

%% The call takes longer than start_timeout, each time.
a_slow_setting_gets_its_time(Config) ->
    start_logged(Config, [{start_timeout, 3000}]),
    Path = new_file(1),
    Delay = fun() ->
        ok = file:write_file(<<Path/binary, ".slow">>, ""),
        {ok, _} = timer:apply_after(3300, file, delete, [<<Path/binary, ".slow">>])
    end,
    Delay(),
    ok = value(read_setting, [Path, raise]),
    Delay(),
    ?assertEqual(ok, stateful:restart()),
    ?assertEqual([1], settings()).

%% The old worker holds a lock that the first call needs. The second call does not replace its setting.
a_call_is_tried_again_without_the_old_worker(Config) ->
    start_logged(Config, [{replay, [{attach, all}]}, {max_calls, 5}]),
    [ok = value(attach, Arguments) || Arguments <- [[1, stateful:new_path()], [2, <<>>]]],
    Document = value(open, []), % so the old worker would drain
    Old = stateful:os_pid(Document),
    target:wait(fun() -> stateful:os_pid() =/= Old end),
    logged("replay of attach/2 has raised .*locked"),
    ?assertEqual([1, 2], settings()),
    ?assertEqual({error, stale_handle}, call(touch, [Document])).

%% If each of two workers answered `true', no later worker could repeat that.
concurrent_calls_take_turns(Config) ->
    start_logged(Config, [{replay, [{forget, all}]}, {size, 2}]),
    Gate = stateful:new_path(),
    Test = self(),
    Forget = fun() -> Test ! {forgotten, self(), value(forget, [1, Gate])} end,
    First = spawn_link(Forget),
    target:wait(fun() -> filelib:is_file(Gate) end),
    Second = spawn_link(Forget),
    target:wait(fun() -> process_info(Second, current_function) =:= {current_function, {hermod_replay, run, 4}} end),
    ok = file:delete(Gate),
    ?EXPECT({forgotten, First, true}),
    target:wait(fun() -> file:delete(Gate) =:= ok end), % the other worker repeats the first call
    ?assertEqual(false, ?EXPECT({forgotten, Second, Result}, Result)).

concurrent_calls_count_once(Config) ->
    start_logged(Config, [{replay, [{set, all}, {set_and_return, {last, 1}}]}]),
    Callers = [spawn(fun() -> set([Value]), value(set_and_return, [10 + Value, ok]) end) || Value <- lists:seq(1, 8)],
    lists:foreach(fun given:gone/1, Callers),
    Settings = settings(),
    ?assertEqual(lists:seq(1, 8) ++ lists:seq(11, 18), lists:sort(Settings)),
    crash(),
    ?assertEqual(Settings, settings()).

%% The call ends within its grace period. No other worker gets its setting.
a_timed_out_setting_replaces_its_worker(Config) ->
    start_logged(Config, [{replay, [{forget, all}]}, {grace, ?PATIENCE}]),
    Gate = stateful:new_path(),
    ?assertEqual({error, timeout}, hermod:call(stateful, forget, [1, Gate], 1000)),
    logged("not finished a call"),
    target:wait(fun() -> file:delete(Gate) =:= ok end),
    ?assertEqual(true, value(forget, [1, <<>>])).

an_exited_caller_leaves_the_queue(Config) ->
    start_logged(Config, [{replay, [{wait, all}, {set, all}]}]),
    Gate = stateful:new_path(),
    spawn_link(fun() -> ok = value(wait, [Gate]) end),
    target:wait(fun() -> filelib:is_file(Gate) end),
    {Caller, Monitor} = spawn_monitor(fun() -> set([2]) end),
    target:wait(fun() -> process_info(Caller, current_function) =:= {current_function, {hermod_replay, run, 4}} end),
    exit(Caller, kill),
    ?EXPECT({'DOWN', Monitor, _, _, killed}),
    ok = file:delete(Gate),
    set([3]),
    ?assertEqual([3], lists:usort(settings())).

%% The other worker is free. The exit of a call that has given up must not pass for the turn of the next.
no_call_overtakes_a_slow_one(Config) ->
    start_logged(Config, [{replay, [{read_setting, all}, {set, all}]}, {size, 2}]),
    Path = new_file(1),
    Slow = <<Path/binary, ".slow">>,
    ok = file:write_file(Slow, ""),
    OsPids = fun() -> lists:sort([OsPid || #{os_pid := OsPid} <- map_get(programs, stateful:info())]) end,
    Before = OsPids(),
    spawn_link(fun() -> ok = value(read_setting, [Path, raise]) end),
    target:wait(fun() -> filelib:file_size(Slow) =:= 1 end),
    Impatient = queue_call(fun() -> {error, busy} = hermod:call(stateful, set, [2], 300) end),
    Patient = queue_call(fun() -> set([3]) end),
    given:gone(Impatient),
    ?assertEqual({error, busy}, hermod:call(stateful, set, [4], 100)),
    ok = file:delete(Slow),
    given:gone(Patient),
    ?assertEqual([[1, 3], [1, 3]], worker_recovery_SUITE:settings_of_both()),
    ?assertEqual(Before, OsPids()).

%% Only the calls of set/1 and wait/1 are recorded.
recorded_and_other_calls_keep_their_order(Config) ->
    start_logged(Config, [{replay, [{wait, all}, {set, all}]}]),
    Gate = hold_turn(),
    Ordinary = fun(Value, Waiting) ->
        Pid = spawn_link(fun() -> ok = value(set_and_return, [Value, ok]) end),
        target:wait(fun() -> map_get(waiting, stateful:info()) =:= Waiting end),
        Pid
    end,
    Callers = [follow(1), follow(2), follow(3), Ordinary(4, 1), follow(5), follow(6), Ordinary(7, 2)],
    ok = file:delete(Gate),
    lists:foreach(fun given:gone/1, Callers),
    ?assertEqual(lists:seq(1, 7), settings()).

a_recorded_call_delays_no_stop(Config) ->
    start_logged(Config, [{replay, [{wait, all}, {set, all}]}, {shutdown, 10 * ?PATIENCE}]),
    Gate = hold_turn(),
    unlink(follow(1)),
    Pool = pool(),
    spawn_link(fun() -> gen_server:stop(Pool) end),
    target:wait(fun() -> hermod_children:find(Pool) =:= undefined end),
    ok = file:delete(Gate),
    given:gone(Pool).

hold_turn() ->
    Gate = stateful:new_path(),
    spawn_link(fun() -> ok = value(wait, [Gate]) end),
    target:wait(fun() -> filelib:is_file(Gate) end),
    Gate.

%% Returns when a call of set/1 waits for its turn.
follow(Value) ->
    Caller = queue_call(fun() -> call(set, [Value]) end),
    target:wait(fun() ->
        {monitors, Monitors} = process_info(Caller, monitors),
        lists:member({current_function, {hermod_replay, await_turn, 4}}, [process_info(Pid, current_function) || {process, Pid} <- Monitors, is_pid(Pid)])
    end),
    Caller.

queue_call(Fun) ->
    Pid = spawn_link(Fun),
    target:wait(fun() -> lists:member(process_info(Pid, current_function), [{current_function, {hermod_replay, run, 4}}, undefined]) end),
    Pid.

a_hung_call_holds_up_others_until_its_timeout(Config) ->
    start_logged(Config, [{replay, [{wait, all}, {set, all}]}, {size, 2}, {grace, 0}]),
    Gate = stateful:new_path(),
    spawn_link(fun() -> {error, timeout} = hermod:call(stateful, wait, [Gate], 1000) end),
    target:wait(fun() -> filelib:is_file(Gate) end),
    set([1]),
    ?assertEqual([1], settings()).

a_hung_call_of_an_exited_caller_loses_its_turn(Config) ->
    start_logged(Config, [{replay, [{wait, all}, {set, all}]}, {size, 2}, {start_timeout, 5000}]),
    Gate = stateful:new_path(),
    Caller = spawn(fun() -> hermod:call(stateful, wait, [Gate], infinity) end),
    target:wait(fun() -> filelib:is_file(Gate) end),
    exit(Caller, kill),
    ?assertEqual({ok, ok}, hermod:call(stateful, set, [1], ?PATIENCE)),
    logged("not finished a call"),
    ?assertMatch([{set, [1]}], recorded(stateful)).

%% The call that has the turn waits for the only worker, which waits for the callback.
a_callback_gives_up_its_turn(Config) ->
    start_logged(Config, [{replay, [{set, all}]}]),
    Callback = fun() ->
        put(first, spawn_link(fun() -> {ok, ok} = hermod:call(stateful, set, [1], infinity) end)),
        target:wait(fun() -> map_get(waiting, stateful:info()) =:= 1 end),
        ?assertEqual({error, busy}, hermod:call(stateful, set, [2], 400))
    end,
    ok = value(call_back, [hermod:callback(Callback)]),
    given:gone(get(first)),
    ?assertEqual([1], settings()).

%% The next build's set/1 has another parameter, and forget/2 is gone.
a_rebuilt_library_needs_forget(Config) ->
    Library = <<(stateful:new_path())/binary, ".so">>,
    Install = fun(Name) ->
        New = stateful:new_path(),
        {ok, _} = file:copy(target:fixture(Name), New),
        ok = file:rename(New, Library)
    end,
    Install("stateful.so"),
    _ = logger:add_handler(unruly, unruly, #{config => self()}),
    persistent_term:put(stateful, ?config(kind, Config)),
    {ok, Pool} = hermod:start_link([{name, stateful}, {load, Library}, {replay, [{set, last}, {forget, all}, {read_setting, all}]},
                                    {start_timeout, ?PATIENCE}]),
    unlink(Pool),
    set([1]),
    true = value(forget, [1, <<>>]),
    ok = value(read_setting, [new_file(2), raise]),
    Install("stateful_next.so"),
    [?assertError(badarg, hermod:restart(stateful, [{forget, Wrong}])) || Wrong <- [[{set, 1}], [set, sett]]],
    ?assertEqual({error, load_failed}, hermod:restart(stateful)),
    logged("replay of set/1 fails.* forget: .:set"),
    ?assertEqual({error, load_failed}, hermod:restart(stateful, [{forget, [set]}])),
    logged("replay of forget/2 has failed, because the library no longer has the function"),
    logged("replay of forget/2 fails"),
    [?assertEqual(ok, hermod:restart(stateful, [{forget, [forget]}])) || _ <- [recorded, only_listed]],
    ?assertEqual([2], settings()).

%% The busy worker gets the call when its process has exited. The missing file would make it fail there.
an_owner_may_exit_before_a_worker_repeats_its_call(Config) ->
    start_logged(Config, [{replay, [{watch, while_alive}, {set, all}]}, {size, 2}]),
    Busy = worker_recovery_SUITE:block(),
    Path = new_file(1),
    {_, Monitor} = spawn_monitor(fun() -> ok = value(watch, [self(), Path]) end),
    ?EXPECT({'DOWN', Monitor, _, _, normal}),
    ok = file:delete(Path),
    set([2]),
    {ok, ok} = worker_recovery_SUITE:finish(Busy),
    ?assertEqual([[2], [2]], worker_recovery_SUITE:settings_of_both()).

%% The last call might be the `release' of the first one's `claim'.
a_busy_worker_gets_the_last_calls_of_an_owner(Config) ->
    start_logged(Config, [{replay, [{set, while_alive}]}, {size, 2}]),
    Busy = worker_recovery_SUITE:block(),
    given:gone(spawn(fun() -> set([1, 2, 3]) end)),
    target:wait(fun() -> recorded(stateful) =:= [] end),
    set([4]),
    {ok, ok} = worker_recovery_SUITE:finish(Busy),
    ?assertEqual([[1, 2, 3, 4], [1, 2, 3, 4]], worker_recovery_SUITE:settings_of_both()).

%% The call with 2 is a janitor's `release', after the owner's exit. The new worker is in the call with 9 meanwhile.
a_new_worker_gets_a_late_call_only_with_the_first(Config) ->
    [begin
         start_logged(Config, [{replay, [{read_setting, all}, {set_and_return, while_alive}]}, {size, 2}]),
         {Owner, Path} = {idle_process(), new_file(9)},
         Calls = #{1 => {set_and_return, [1, Owner]}, 9 => {read_setting, [Path, raise]}},
         [value(Function, Arguments) || Digit <- Order, {Function, Arguments} <- [map_get(Digit, Calls)]],
         [Order, Order] = worker_recovery_SUITE:settings_of_both(),
         Slow = <<Path/binary, ".slow">>,
         ok = file:write_file(Slow, ""),
         crash(),
         target:wait(fun() -> filelib:file_size(Slow) =:= 1 end),
         AwaitExit = fun() -> target:wait(fun() -> length(recorded(stateful)) =:= 1 end) end,
         stop_process(Owner),
         AwaitExit(),
         value(set_and_return, [2, Owner]),
         AwaitExit(),
         ok = file:delete(Slow),
         ?assertEqual([InNew, Order ++ [2]], lists:sort(worker_recovery_SUITE:settings_of_both())),
         stateful:stop()
     end || {Order, InNew} <- [{[9, 1], [9]}, {[1, 9], [1, 9, 2]}]].

a_busy_worker_keeps_no_endless_backlog(Config) ->
    start_logged(Config, [{replay, [{watch, while_alive}, {set, all}]}, {size, 2}]),
    Busy = worker_recovery_SUITE:block(),
    Root = binary:copy(<<"/">>, 100000),
    Visit = fun() -> [ok = value(watch, [self(), Root]) || _ <- lists:seq(1, 10)] end,
    [given:gone(spawn_link(Visit)) || _ <- lists:seq(1, 70)],
    set([1]),
    target:wait(fun() -> erlang:external_size(sys:get_state(pool())) < 1000000 end),
    {ok, ok} = worker_recovery_SUITE:finish(Busy),
    logged("too far behind"),
    ?assertEqual([[1], [1]], worker_recovery_SUITE:settings_of_both()).

%% The last addition replaces the one that the deletion needs.
renewed_certificates_keep_no_worker_down(_) ->
    ok = stateful:start_nif(fast_tls, "certificates_nif", []),
    ok = fast_tls:add_certfile_nif(1),
    true = fast_tls:delete_certfile_nif(1),
    [ok = fast_tls:add_certfile_nif(1) || _ <- [1, 2]],
    ?assertEqual([{delete_certfile_nif, [1]}, {add_certfile_nif, [1]}], recorded(fast_tls)),
    ?assertEqual(ok, hermod:restart(fast_tls)),
    ?assert(fast_tls:delete_certfile_nif(1)),
    hermod_nif_libraries:stop_all().

%% A full function refuses a further call, also among concurrent ones, and leaves room for the others.
no_call_of_all_is_dropped(Config) ->
    start_logged(Config, [{replay, [{swap, all}, {set, last}]}]),
    [value(swap, [Count rem 2 =:= 0]) || Count <- lists:seq(1, 9990)],
    [given:gone(Pid) || Pid <- [spawn(fun() -> catch value(swap, [true]) end) || _ <- lists:seq(1, 50)]],
    {'EXIT', {system_limit, [{_, _, _, [{error_info, #{cause := #{general := Text}}}]} | _]}} = catch value(swap, [false]),
    ?assertMatch({match, _}, re:run(Text, ":last.*release.*:while_alive")),
    set([1]),
    ?assertEqual(10001, length(recorded(stateful))),
    ok = hermod:restart(stateful, [{forget, [swap]}]),
    ?assertEqual(false, value(swap, [true])).
