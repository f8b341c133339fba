%% What docs/howto/uploads.md promises about hermod:isolate/3. The library is worker/c_src/stateful. The cases run with a NIF
%% library and with typed functions, in new workers and in forks.
-module(worker_isolate_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).
-import(stateful, [call/2, value/2, os_pid/0, os_pid/1, settings/0]).

-define(CLIENTS, 16).

all() -> [{group, Name} || target:kind() =:= hermod, {Name, _} <- groups()].

groups() ->
    Workers = [a_block_has_a_fresh_worker, a_block_ends_with_its_process, a_crash_ends_only_the_block,
               the_timeout_covers_the_block, paths_are_for_one_block, a_block_is_set_up, a_block_destroys_and_flushes,
               a_restart_spares_blocks, a_stop_ends_blocks, a_fault_costs_one_request, blocks_leave_nothing],
    Callers = [an_exception_ends_the_block, started_processes_follow, a_running_call_ends_with_the_block,
               wrong_options_are_refused, blocks_queue, nested_blocks_do_not_deadlock,
               dependents_keep_running, a_janitor_may_come_late, a_handle_from_outside_is_refused],
    [{nif, [a_destructor_may_create_a_resource | Workers ++ Callers]}, {typed, Workers ++ Callers},
     {nif_fork, Workers}, {typed_fork, Workers}].

init_per_suite(Config) ->
    unruly:load_application(),
    Config.
end_per_suite(_) -> ok.

init_per_group(nif_fork, Config) -> [{kind, nif}, {fork, true} | Config];
init_per_group(typed_fork, Config) -> [{kind, typed}, {fork, true} | Config];
init_per_group(Kind, Config) -> [{kind, Kind}, {fork, false} | Config].
end_per_group(_, _) -> ok.

init_per_testcase(paths_are_for_one_block, Config) ->
    Probe = target:fixture("without"),
    case os:getenv("HERMOD_VARIANT") =/= "portable" andalso filelib:is_regular(Probe)
         andalso worker_sandbox_SUITE:run(Probe, []) of
        {0, _} -> Config;
        _ -> {skip, "this build or kernel has no sandbox"}
    end;
init_per_testcase(_, Config) ->
    Config.

end_per_testcase(_, _) ->
    _ = logger:remove_handler(unruly),
    stateful:stop(),
    stateful_owner:stop().

start(Config, Options) ->
    ok = logger:add_handler(unruly, unruly, #{config => self()}),
    Defaults = [{fork, ?config(fork, Config)}, {max_isolated, ?CLIENTS}],
    ok = stateful:start(?config(kind, Config), Defaults ++ Options).

isolate(Fun) -> hermod:isolate(stateful:name(), Fun).

isolate(Options, Fun) ->
    try
        hermod:isolate(stateful:name(), Options, Fun)
    catch
        error:{hermod, Reason} -> {no_worker, Reason}
    end.

%% Runs a block that is meant to time out. On a loaded machine, the time can be over before the worker is ready.
isolate_briefly(Fun) -> isolate_briefly(300, Fun).

isolate_briefly(Ms, Fun) ->
    case isolate([{timeout, Ms}], Fun) of
        {no_worker, busy} when Ms < ?PATIENCE -> isolate_briefly(2 * Ms, Fun);
        Result -> Result
    end.

async(Fun) -> element(1, spawn_monitor(fun() -> exit({result, Fun()}) end)).

await(Pid) ->
    receive {'DOWN', _, _, Pid, Reason} -> {result, Result} = Reason, Result end.

%% Returns a process that stays in a block, and runs the functions of inside/2 there.
open_block(Options) ->
    Block = async(fun() -> isolate(Options, fun serve/0) end),
    ok = inside(Block, fun() -> ok end),
    Block.

serve() ->
    receive
        {run, From, Fun} -> From ! {self(), Fun()}, serve();
        leave -> left
    end.

inside(Block, Fun) ->
    Block ! {run, self(), Fun},
    ?EXPECT({Block, Result}, Result).

leave(Block) ->
    Block ! leave,
    left = await(Block).

hang() -> call(wait, [stateful:new_path()]).

await_exit(OsPid) -> target:wait(fun() -> not unruly:runs(OsPid) end).

await_waiting(Count) -> target:wait(fun() -> maps:get(waiting, stateful:info()) =:= Count end).

log_lines() -> receive {logged, Text} -> [Text | log_lines()] after 0 -> [] end.

%% ---- one block

a_block_has_a_fresh_worker(Config) ->
    start(Config, []),
    ok = value(set, [1]),
    Other = open_block([]),
    ok = inside(Other, fun() -> value(set, [2]) end),
    Test = self(),
    {OsPid, Document} = isolate(fun() ->
        ?assertEqual({Test, []}, {self(), settings()}),
        ok = value(set, [3]),
        ?assertEqual([3], settings()),
        Opened = value(open, []),
        {os_pid(Opened), Opened}
    end),
    ?assertEqual({error, stale_handle}, call(touch, [Document])),
    await_exit(OsPid),
    ?assertEqual([1], settings()),
    ?assertEqual([2], inside(Other, fun stateful:settings/0)),
    ?assertEqual([], isolate(fun stateful:settings/0)),
    leave(Other).

an_exception_ends_the_block(Config) ->
    start(Config, []),
    Shared = os_pid(),
    [try isolate(fun() -> erlang:Class({mine, os_pid()}) end) of
        Value -> error({returned, Value})
     catch
        Class:{mine, OsPid} -> await_exit(OsPid)
     end || Class <- [error, exit, throw]],
    ?assertEqual(Shared, os_pid()),
    ?assertEqual([], given:mailbox()).

started_processes_follow(Config) ->
    start(Config, []),
    Test = self(),
    {Shared, Older} = {os_pid(), async(fun serve/0)},
    isolate(fun() ->
        OsPid = os_pid(),
        ?assertNotEqual(Shared, OsPid),
        ?assertEqual(Shared, inside(Older, fun stateful:os_pid/0)),
        leave(Older),
        ?assertEqual(OsPid, await(async(fun() -> await(async(fun stateful:os_pid/0)) end))),
        %% This process is not our child, but it names us as its caller.
        Task = fun(Callers) -> put('$callers', Callers), os_pid() end,
        ?assertEqual(OsPid, in_unrelated_process(fun() -> Task([Test]) end)),
        ?assertEqual(Shared, in_unrelated_process(fun() -> Task([]) end))
    end).

in_unrelated_process(Fun) ->
    Test = self(),
    {ok, _} = timer:apply_after(1, erlang, apply, [fun() -> Test ! {unrelated, Fun()} end, []]),
    ?EXPECT({unrelated, Result}, Result).

a_handle_from_outside_is_refused(Config) ->
    start(Config, []),
    Document = value(open, []),
    ?assertEqual({error, different_workers}, isolate(fun() -> call(touch, [Document]) end)),
    ?assertEqual({ok, ok}, call(touch, [Document])).

a_block_destroys_and_flushes(Config) ->
    start(Config, []),
    Path = stateful:new_path(),
    Document = isolate(fun() -> ok = value(journal, [Path]), value(open, []) end),
    ?assertEqual({ok, <<"closed\n">>}, file:read_file(Path)),
    ?assertEqual({error, stale_handle}, call(touch, [Document])).

a_destructor_may_create_a_resource(Config) ->
    start(Config, [{shutdown, 2 * ?PATIENCE}]),
    Test = self(),
    spawn_link(fun() -> Test ! {left, isolate([{timeout, infinity}], fun() -> value(relay, [Test]) end)} end),
    ?EXPECT({left, _}).

a_block_ends_with_its_process(Config) ->
    start(Config, [{max_isolated, 1}]),
    Idle = open_block([{timeout, infinity}]),
    {First, Document} = inside(Idle, fun() -> {os_pid(), value(open, [])} end),
    exit(Idle, kill),
    await_exit(First),
    Calling = open_block([{timeout, infinity}]),
    ?assertEqual({error, stale_handle}, call(touch, [Document])),
    {Second, Path} = {inside(Calling, fun stateful:os_pid/0), stateful:new_path()},
    Calling ! {run, self(), fun() -> call(wait, [Path]) end},
    target:wait(fun() -> filelib:is_file(Path) end),
    exit(Calling, kill),
    await_exit(Second).

a_running_call_ends_with_the_block(Config) ->
    start(Config, [{shutdown, 300}]),
    Path = stateful:new_path(),
    {OsPid, Task} = isolate(fun() ->
        Started = {os_pid(), async(fun() -> call(wait, [Path]) end)},
        target:wait(fun() -> filelib:is_file(Path) end),
        Started
    end),
    await_exit(OsPid),
    ?assertMatch({error, Reason} when Reason =/= timeout, await(Task)).

a_crash_ends_only_the_block(Config) ->
    start(Config, []),
    Document = value(open, []),
    isolate(fun() ->
        ?assertEqual({error, {exit_status, 3}}, call(quit, [3])),
        ?assertEqual({error, {exit_status, 3}}, call(set, [1]))
    end),
    ?assertEqual({ok, []}, {value(touch, [Document]), settings()}).

the_timeout_covers_the_block(Config) ->
    start(Config, []),
    Loop = fun Again() ->
        case call(state, [[]]) of
            {ok, [OsPid]} -> put(os_pid, OsPid), timer:sleep(20), Again();
            Error -> {Error, call(open, [])}
        end
    end,
    ?assertEqual({{error, timeout}, {error, timeout}}, isolate_briefly(Loop)),
    [await_exit(OsPid) || {os_pid, OsPid} <- get()].

%% ---- options

paths_are_for_one_block(Config) ->
    Paths = [Common, Mine, Theirs] = [stateful:new_path() || _ <- [1, 2, 3]],
    [ok = file:write_file(Path, "text") || Path <- Paths],
    start(Config, [{sandbox, [{read, [Common]}]}, {env, [{"ASAN_OPTIONS", "detect_leaks=0"}]}]),
    Access = fun() -> [value(access, [Path]) || Path <- Paths] end,
    Other = open_block([{read, [Theirs]}]),
    ?assertEqual([read, read, none], isolate([{read, [Mine]}], Access)),
    ?assertEqual([read, write, none], isolate([{write, [Mine]}], Access)),
    ?assertEqual([read, none, read], inside(Other, Access)),
    ?assertMatch({no_worker, {sandbox, _}}, isolate([{read, [stateful:new_path()]}], Access)),
    ?assertEqual([read, none, none], isolate(Access)),
    ?assertEqual([read, none, none], Access()),
    leave(Other).

wrong_options_are_refused(Config) ->
    start(Config, []),
    [try hermod:isolate(stateful:name(), [Option], fun() -> ran end) of
        ran -> error({accepted, Option})
     catch
        error:badarg:Stack ->
            Text = unicode:characters_to_binary(erl_error:format_exception(error, badarg, Stack)),
            ?assertMatch({match, _}, re:run(Text, ["argument 2: .*", Named]), Text)
     end || {Option, Named} <- [{{read, [target:log_dir()]}, "sandbox"}, {{write, [target:log_dir()]}, "sandbox"},
                                {{timeout, -1}, "timeout"}, {{memory_limit, much}, "memory_limit"},
                                {{size, 2}, "size"}]].

a_block_is_set_up(Config) ->
    Initial = [1 || ?config(kind, Config) =:= typed],
    start(Config, [{replay, [{set, all}]}, {after_start, {stateful, value, [set, [2]]}}
                   | [{setup, [{setting, Value}]} || Value <- Initial]]),
    ?assertEqual(Initial ++ [2], isolate(fun stateful:settings/0)),
    ok = value(set, [3]),
    ?assertEqual(Initial ++ [2, 3], isolate(fun stateful:settings/0)),
    ?assertEqual(4, isolate(fun() -> ok = value(set, [4]), lists:last(settings()) end)),
    ?assertNot(lists:member(4, settings() ++ isolate(fun stateful:settings/0))).

dependents_keep_running(Config) ->
    start(Config, [{dependents, [stateful_owner]}]),
    stateful_owner:supervise(self()),
    {ok, Document} = stateful_owner:document(),
    ?assertEqual({error, {exit_status, 3}}, isolate(fun() -> call(quit, [3]) end)),
    ?assertEqual([], isolate(fun stateful:settings/0)),
    ?assertEqual({ok, Document}, stateful_owner:document()),
    ?assertEqual(ok, value(touch, [Document])),
    %% The process that restarts dependents outlives its pool, and would log into the next case.
    stateful_owner:stop(),
    stateful:stop(),
    target:wait(fun() -> [] =:= [Pid || Pid <- processes(), {hermod_dependents, _, _} <- [proc_lib:initial_call(Pid)]] end).

a_janitor_may_come_late(Config) ->
    start(Config, [{ignore_stale, [touch]}]),
    Document = isolate(fun() -> value(open, []) end),
    ?assertEqual({ok, ok}, call(touch, [Document])),
    ?assertEqual({error, stale_handle}, call(state, [[Document]])),
    ?assertEqual([], log_lines()).

%% ---- several blocks

blocks_queue(Config) ->
    start(Config, [{max_isolated, 1}]),
    First = open_block([]),
    ?assertEqual({no_worker, busy}, isolate([{timeout, 50}], fun() -> ran end)),
    [Killed, Second] = [async(fun() -> isolate(fun stateful:settings/0) end) || _ <- [1, 2]],
    await_waiting(2),
    exit(Killed, kill),
    await_waiting(1),
    ?assertEqual([], settings()),
    leave(First),
    ?assertEqual([], await(Second)).

nested_blocks_do_not_deadlock(Config) ->
    start(Config, [{max_isolated, 1}]),
    Inner = fun() -> isolate(fun() -> [os_pid(), isolate(fun stateful:os_pid/0)] end) end,
    isolate(fun() ->
        Outer = os_pid(),
        OsPids = Inner() ++ lists:flatmap(fun await/1, [async(Inner), async(Inner)]),
        ?assertEqual(7, length(lists:usort([Outer | OsPids]))),
        ?assertEqual(Outer, os_pid())
    end).

a_restart_spares_blocks(Config) ->
    start(Config, []),
    Block = open_block([]),
    Document = inside(Block, fun() -> value(open, []) end),
    ok = stateful:restart(),
    ?assertEqual({error, {exit_status, 3}}, call(quit, [3])),
    ?assertEqual({ok, ok}, inside(Block, fun() -> call(touch, [Document]) end)),
    ?assertEqual([], isolate(fun stateful:settings/0)),
    leave(Block).

a_stop_ends_blocks(Config) ->
    start(Config, [{max_isolated, 1}, {shutdown, 200}]),
    Block = open_block([{timeout, infinity}]),
    OsPid = inside(Block, fun stateful:os_pid/0),
    Waiting = async(fun() -> isolate([], fun() -> ran end) end),
    await_waiting(1),
    stateful:stop(),
    await_exit(OsPid),
    ?assertEqual({no_worker, busy}, await(Waiting)),
    leave(Block).

%% ---- load

%% Runs Request(1) to Request(Count) in several clients.
run_clients(Count, Request) ->
    Clients = [async(fun() -> lists:foreach(Request, lists:seq(First, Count, ?CLIENTS)) end)
               || First <- lists:seq(1, ?CLIENTS)],
    lists:foreach(fun await/1, Clients).

good_request(N) ->
    ?assertEqual([N], isolate(fun() ->
        Document = value(open, []),
        ok = value(set, [N]),
        tl(value(state, [[Document]]))
    end)).

a_fault_costs_one_request(Config) ->
    start(Config, []),
    Document = value(open, []),
    Megabytes = stateful:megabytes_of_limit(),
    %% It hangs at twice the limit, so a broken limit can't exhaust the machine.
    Allocate = fun() -> call(leak_and_wait, [2 * Megabytes, stateful:new_path()]) end,
    run_clients(6 * ?CLIENTS, fun
        (N) when N rem 30 =:= 10 -> ?assertEqual({error, {signal, sigabrt}}, isolate(fun() -> call(crash, []) end));
        (N) when N rem 30 =:= 20 -> ?assertEqual({error, timeout}, isolate_briefly(fun hang/0));
        (N) when N rem 30 =:= 0 ->
            ?assertEqual({error, out_of_memory}, isolate([{memory_limit, Megabytes bsl 20}], Allocate));
        (N) -> good_request(N)
    end),
    ?assertEqual(ok, value(touch, [Document])).

%% The caller is killed while it waits for a worker, or in its block.
killed_request(N) ->
    Client = self(),
    Stay = fun() -> Client ! {self(), value(open, [])}, timer:sleep(infinity) end,
    Caller = async(fun() -> isolate(Stay) end),
    case N rem 2 of
        0 -> ?EXPECT({Caller, _});
        1 -> timer:sleep(N rem 11)
    end,
    exit(Caller, kill),
    ?EXPECT({'DOWN', _, _, Caller, killed}).

blocks_leave_nothing() -> [{timetrap, {minutes, 10}}].

blocks_leave_nothing(Config) ->
    start(Config, [{max_isolated, ?CLIENTS - 2}]),
    run_clients(?CLIENTS, fun good_request/1),
    end_markers(),
    Before = usage(),
    run_clients(block_count(Config), fun(N) when N rem 7 =:= 0 -> killed_request(N); (N) -> good_request(N) end),
    ?assert(end_markers() =< block_count(Config) div 7),
    Allowed = #{atoms => 1000, vm_bytes => 2000000, pool_bytes => 5000, os_bytes => 1000000},
    await_usage(maps:map(fun(Key, Value) -> Value + maps:get(Key, Allowed, 0) end, Before), ?PATIENCE div 100).

%% Each killed block leaves one process for a minute. Cuts that short, and returns their number.
end_markers() ->
    Blocks = lists:flatmap(fun hermod_marker:read/1, processes()),
    length([hermod_marker:finish(Marker, ended) || {_, _, Marker} <- Blocks]).

%% A leak of a few bytes for each block shows only with LONG=1.
block_count(Config) ->
    case {?config(kind, Config), ?config(fork, Config), os:getenv("LONG")} of
        {nif, true, "1"} -> 10000;
        {_, true, _} -> 200;
        {_, false, _} -> 50
    end.

await_usage(Limits, Tries) ->
    case maps:filter(fun(Key, Value) -> Value > map_get(Key, Limits) end, usage()) of
        Above when map_size(Above) > 0, Tries > 0 -> timer:sleep(100), await_usage(Limits, Tries - 1);
        Above -> ?assertEqual(#{}, Above, Limits)
    end.

usage() ->
    lists:foreach(fun erlang:garbage_collect/1, processes()),
    Pool = whereis(hermod_children:process(stateful:name())),
    OsPids = descendants(os:getpid()),
    #{processes => length(processes()),
      ports => length(erlang:ports()),
      tables => length(ets:all()),
      rows => lists:sum([ets:info(Table, size) || Table <- ets:all(), ets:info(Table, owner) =:= Pool]),
      atoms => erlang:system_info(atom_count),
      os_processes => length(OsPids),
      descriptors => length([Fd || OsPid <- [os:getpid() | OsPids], Fd <- in_proc(OsPid, "fd/*")]),
      pool_bytes => erlang:external_size({sys:get_state(Pool), process_info(Pool, [monitors, links])}),
      vm_bytes => erlang:memory(total) - erlang:memory(code),
      %% AddressSanitizer holds on to freed memory.
      os_bytes => lists:sum([Bytes || not target:is_sanitized(), OsPid <- OsPids,
                                      Bytes <- [hermod_system:resident_bytes(list_to_integer(OsPid))],
                                      is_integer(Bytes)])}.

in_proc(OsPid, Pattern) -> filelib:wildcard(filename:join(["/proc", OsPid, Pattern])).

%% Includes zombies.
descendants(OsPid) ->
    Pairs = [string:lexemes(Line, " ") || Line <- string:lexemes(os:cmd("exec ps -A -o ppid=,pid="), "\n")],
    descendants(OsPid, Pairs).

descendants(OsPid, Pairs) ->
    lists:append([[Child | descendants(Child, Pairs)] || [Parent, Child] <- Pairs, Parent =:= OsPid]).
