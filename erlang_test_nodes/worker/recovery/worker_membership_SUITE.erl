%% Which processes belong to a block, as docs/reference/worker-rules.md says. The tasks here have the
%% process dictionaries and parents of Elixir's.
-module(worker_membership_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).
-import(stateful, [call/2, os_pid/0]).

-define(REFUSED, {error, stale_handle}).

all() -> [{group, Name} || target:kind() =:= hermod, {Name, _} <- groups()].

groups() ->
    Both = [a_crash_fails_closed, a_killed_block_fails_closed],
    [{nif, Both},
     {typed, Both ++ [older_processes_stay_outside, members_do_not_join_the_next_block,
                      mixed_chains_belong, the_outer_block_applies_after_a_nested_one,
                      a_pool_restart_fails_closed, a_call_timeout_fails_closed,
                      a_server_can_name_its_caller, a_parents_later_block_takes_nothing,
                      a_task_belongs_to_its_caller, the_dictionary_stays_usable]}].

init_per_suite(Config) ->
    unruly:load_application(),
    Config.
end_per_suite(_) -> ok.

init_per_group(Kind, Config) -> [{kind, Kind} | Config].
end_per_group(_, _) -> ok.

init_per_testcase(_, Config) ->
    ok = stateful:start(?config(kind, Config), [{max_isolated, 4}]),
    Config.

end_per_testcase(_, _) ->
    stateful:stop(),
    worker_isolate_SUITE:end_markers(),
    [exit(Pid, kill) || Pid <- processes(),
                        {_, {?MODULE, serve, 0}} <- [process_info(Pid, current_function)]],
    ok.

isolate(Fun) -> hermod:isolate(stateful:name(), Fun).

serve() ->
    receive {run, From, Fun} -> From ! {self(), Fun()} end,
    serve().

inside(Pid, Fun) ->
    Pid ! {run, self(), Fun},
    ?EXPECT({Pid, Result}, Result).

worker_of(Pid) ->
    case inside(Pid, fun() -> call(state, [[]]) end) of
        {ok, [OsPid | _]} -> OsPid;
        Error -> Error
    end.

bare() -> spawn(fun serve/0).

server() -> proc_lib:spawn(fun serve/0).

with(Key, Value, Pid) ->
    _ = inside(Pid, fun() -> put(Key, Value) end),
    Pid.

supervisor(Module) -> with('$initial_call', {supervisor, Module, 1}, server()).

tasks() -> supervisor('Elixir.Task.Supervisor').

task(Supervisor) ->
    Callers = [self() | proplists:get_value('$callers', get(), [])],
    with('$callers', Callers, inside(Supervisor, fun server/0)).

kill(Pid) ->
    Monitor = monitor(process, Pid),
    exit(Pid, kill),
    ?EXPECT({'DOWN', Monitor, _, _, _}).

assert_worker(Expected, Pids) ->
    ?assertEqual([Expected || _ <- Pids], lists:map(fun worker_of/1, Pids)).

%% ---- healthy blocks

older_processes_stay_outside(_) ->
    Shared = os_pid(),
    Older = [task(tasks()), server()],
    isolate(fun() ->
        assert_worker(Shared, Older ++ [inside(Pid, fun bare/0) || Pid <- Older])
    end).

members_do_not_join_the_next_block(_) ->
    {Shared, Tasks} = {os_pid(), tasks()},
    Members = isolate(fun() ->
        Used = [task(Tasks), server(), bare()],
        assert_worker(os_pid(), Used),
        [task(Tasks), server() | Used]
    end),
    isolate(fun() -> assert_worker(Shared, Members) end).

mixed_chains_belong(_) ->
    Tasks = tasks(),
    Starts = [fun bare/0, fun server/0, fun() -> task(Tasks) end],
    isolate(fun() ->
        Chains = [inside(inside(A(), B), C) || A <- Starts, B <- Starts, C <- Starts],
        Parent = server(),
        Orphan = inside(Parent, fun server/0),
        kill(Parent),
        assert_worker(os_pid(), [Orphan | Chains])
    end).

the_outer_block_applies_after_a_nested_one(_) ->
    isolate(fun() ->
        {Outer, Older} = {os_pid(), server()},
        Inner = isolate(fun() ->
            Members = [server(), bare()],
            assert_worker(Outer, [Older]),
            assert_worker(os_pid(), Members),
            Members
        end),
        assert_worker(Outer, Inner)
    end).

a_server_can_name_its_caller(_) ->
    {Shared, Supervisor} = {os_pid(), supervisor('Elixir.DynamicSupervisor')},
    Server = inside(Supervisor, fun server/0),
    isolate(fun() ->
        assert_worker(Shared, [Server]),
        assert_worker(os_pid(), [with('$callers', [self()], Server)])
    end),
    assert_worker(Shared, [Server]),
    isolate(fun() ->
        assert_worker(os_pid(), [Server]),
        assert_worker(Shared, [with('$callers', [], Server)])
    end).

a_parents_later_block_takes_nothing(_) ->
    Child = spawn(fun() -> isolate(fun serve/0) end),
    Members = [Child, inside(Child, fun server/0), inside(Child, fun bare/0)],
    Own = worker_of(inside(Child, fun server/0)),
    isolate(fun() -> assert_worker(Own, Members) end).

a_task_belongs_to_its_caller(_) ->
    {Shared, Outsider} = {os_pid(), server()},
    isolate(fun() ->
        Tasks = tasks(),
        assert_worker(Shared, [inside(Outsider, fun() -> task(Tasks) end)])
    end).

the_dictionary_stays_usable(_) ->
    Callers = [First, Root] = [server(), server()],
    put('$callers', Callers),
    Ancestors = get('$ancestors'),
    Marked = isolate(fun() -> get('$callers') end),
    ?assertEqual({First, Root}, {hd(Marked), lists:last(Marked)}),
    ?assertEqual({Callers, Ancestors}, {get('$callers'), get('$ancestors')}),
    Erase = fun() -> Own = os_pid(), _ = erase(), {Own, os_pid()} end,
    ?assertMatch({Same, Same}, inside(First, fun() -> isolate(Erase) end)).

%% ---- failed blocks

a_crash_fails_closed(_) ->
    {Shared, Tasks} = {os_pid(), tasks()},
    Members = isolate(fun() ->
        Started = [task(Tasks), server()],
        {error, {exit_status, 3}} = call(quit, [3]),
        Started
    end),
    assert_worker(?REFUSED, Members),
    isolate(fun() -> assert_worker(?REFUSED, Members) end),
    ?assertEqual(Shared, os_pid()),
    assert_worker(Shared, [task(Tasks), server()]),
    worker_isolate_SUITE:end_markers(),
    assert_worker(Shared, Members).

a_killed_block_fails_closed(_) ->
    Block = spawn(fun() -> isolate(fun serve/0) end),
    Member = inside(Block, fun server/0),
    kill(Block),
    target:wait(fun() -> maps:get(isolated, stateful:info()) =:= [] end),
    assert_worker(?REFUSED, [Member]).

a_pool_restart_fails_closed(_) ->
    Member = isolate(fun() ->
        stateful:stop(),
        %% The new pool is a member itself, but its set-up has to reach the new worker.
        ok = stateful:start(typed, [{after_start, {stateful, value, [set, [1]]}}]),
        ?assertEqual(?REFUSED, call(set, [2])),
        server()
    end),
    assert_worker(?REFUSED, [Member]),
    ?assertEqual([1], stateful:settings()).

a_call_timeout_fails_closed(_) ->
    Path = stateful:new_path(),
    Hang = fun() ->
        {error, _} = hermod:call(stateful, wait, [Path], 100),
        filelib:is_file(Path)
    end,
    Member = isolate(fun() -> target:wait(Hang), server() end),
    assert_worker(?REFUSED, [Member]).
