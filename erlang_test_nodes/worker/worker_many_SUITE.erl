%% Calls among many. The pool's periodic check would hide a lost wake-up, so it is off in each case.
-module(worker_many_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(BURSTS, 300).
-define(BURSTS_MS, 1500). % a slow machine runs fewer

all() ->
    case target:kind() of
        hermod -> [one_caller_more_than_workers, one_caller_more_than_schedulers,
                   classes_share_a_socket, killed_callers_lose_no_socket,
                   nobody_overtakes_a_waiting_call, a_first_resource_adds_sockets,
                   an_exit_in_a_callback_frees_both_workers, the_cost_does_not_grow,
                   exqlite_runs_ten_calls, the_pool_finds_an_unreported_socket];
        beam -> []
    end.

init_per_suite(Config) ->
    unruly:load_application(),
    Config.
end_per_suite(_) -> ok.

end_per_testcase(_, _) ->
    [gen_server:stop(Pool) || Pool <- [hermod_children:where(probe_nif)], is_pid(Pool)],
    unruly:stop().

one_caller_more_than_workers(_) ->
    stop_checks(unruly:start([{size, 2}])),
    bursts(fun() -> together(lists:duplicate(3, fun() -> echo(), echo() end)) end).

one_caller_more_than_schedulers(_) ->
    load([]),
    Callers = erlang:system_info(schedulers_online) + 1,
    Twice = fun() -> 1 = probe_nif:echo(probe_nif:echo(1)) end,
    bursts(fun() -> together(lists:duplicate(Callers, Twice)) end).

classes_share_a_socket(_) ->
    load([{size, 1}]),
    Calls = [fun probe_nif:os_pid/0, fun probe_nif:calls_of_thread/0,
             fun() -> probe_nif:sleep(0) end],
    bursts(fun() -> together(Calls) end).

killed_callers_lose_no_socket(_) ->
    load([]),
    Loop = fun Loop() -> probe_nif:os_pid(), Loop() end,
    Sockets = erlang:system_info(schedulers_online),
    bursts(fun() ->
        Victims = [spawn(Loop) || _ <- lists:seq(0, Sockets)],
        together([fun probe_nif:os_pid/0]),
        [exit(Victim, kill) || Victim <- Victims]
    end),
    eventually(fun() -> rows(hermod_claims) + rows(hermod_inside) + rows(hermod_callers) =:= 0 end),
    eventually(fun() -> rows(hermod_free) =:= rows(hermod_offers) - 1 end). % the row `any'

%% The socket is free, and its last caller still knows it. But the pool has yet to pass it on.
nobody_overtakes_a_waiting_call(_) ->
    Pool = start_callbacks(1),
    Test = self(),
    First = {Holder, _} = spawn_monitor(fun() ->
        in_callback(fun() -> Test ! inside, receive go -> ok end end),
        in_callback(fun() -> Test ! newer end)
    end),
    ?assertEqual(inside, next()),
    Second = spawn_monitor(fun() -> in_callback(fun() -> Test ! older end) end),
    eventually(fun() -> map_get(waiting, hermod:info(unruly)) =:= 1 end),
    ok = sys:suspend(Pool),
    Holder ! go,
    eventually(fun() -> element(2, process_info(Pool, message_queue_len)) >= 2 end),
    ok = sys:resume(Pool),
    lists:foreach(fun await/1, [First, Second]),
    ?assertEqual([older, newer], [next(), next()]).

%% The socket becomes free before the queue has its mark, so its caller reports nothing.
the_pool_finds_an_unreported_socket(_) ->
    Pool = start_callbacks(1),
    Test = self(),
    Pause = fun() -> Test ! paused, receive go -> ok end end,
    First = {Holder, _} = spawn_monitor(fun() -> in_callback(Pause), Pause() end),
    ?assertEqual(paused, next()),
    ok = sys:suspend(Pool),
    Second = spawn_monitor(fun() -> in_callback(fun() -> ok end) end),
    eventually(fun() -> element(2, process_info(Pool, message_queue_len)) >= 2 end),
    Holder ! go,
    ?assertEqual(paused, next()),
    ok = sys:resume(Pool),
    await(Second),
    Holder ! go,
    await(First).

a_first_resource_adds_sockets(_) ->
    load([{size, 1}]),
    _ = probe_nif:box(1),
    Blocked = spawn_monitor(probe_nif, wait_at_gate, [self()]),
    ?assertEqual(inside, next()),
    together([fun probe_nif:open_gate/0]),
    await(Blocked).

an_exit_in_a_callback_frees_both_workers(_) ->
    start_callbacks(2),
    Nested = fun(Fun) -> in_callback(fun() -> in_callback(Fun) end) end,
    together([fun() -> Nested(fun() -> exit(self(), normal) end) end]),
    together([fun() -> Nested(fun() -> ok end) end]).

the_cost_does_not_grow(_) ->
    stop_checks(unruly:start([{size, 12}, {busy_wait, false}])),
    [_, Lone, Free, Waiting] = lists:map(fun reductions/1, [12, 1, 10, 13]),
    ?assertMatch(Ratio when Ratio < 1.6, Free / Lone),
    ?assertMatch(Ratio when Ratio < 3.5, Waiting / Lone).

%% The probe poses as exqlite. Its dirty CPU calls would otherwise be limited by the schedulers.
exqlite_runs_ten_calls(_) ->
    {ok, Options} = hermod_options:read_nif([{start_timeout, ?PATIENCE}], undefined),
    Posing = Options#{name := unruly, module := 'Elixir.Exqlite.Sqlite3NIF',
                      load := [library("probe_nif.so")], nif := #{info => 42}},
    {ok, Pool} = hermod_pool:start(unruly, Posing),
    stop_checks(Pool),
    Test = self(),
    Wait = fun() -> {ok, 10} = unruly:call(wait_on_cpu, [Test]) end,
    Callers = [spawn_monitor(Wait) || _ <- lists:seq(1, 10)],
    [?assertEqual(inside, next()) || _ <- Callers],
    {ok, ok} = unruly:call(open_gate, []),
    lists:foreach(fun await/1, Callers),
    bursts(fun() -> together(lists:duplicate(11, fun echo/0)) end).

%% ---- pools

library(Name) -> target:fixture(Name).

load(Options) ->
    worker_nif_options_SUITE:load(Options),
    stop_checks(hermod_children:where(probe_nif)).

start_callbacks(Size) ->
    stop_checks(worker_callback_SUITE:start([{size, Size}])).

%% Waits until no check is due, and then lets the pool believe that one is.
stop_checks(Pool) ->
    Test = self(),
    eventually(fun() ->
        sys:replace_state(Pool, fun(State) -> set_checking(State, Test) end),
        receive {was_checking, WasChecking} -> not WasChecking after 0 -> error(no_lending) end
    end),
    Pool.

%% `is_checking' is the last field of #lending{}.
set_checking(Lending, Test) when element(1, Lending) =:= lending ->
    Test ! {was_checking, element(tuple_size(Lending), Lending)},
    setelement(tuple_size(Lending), Lending, true);
set_checking(Tuple, Test) when is_tuple(Tuple) ->
    list_to_tuple([set_checking(Element, Test) || Element <- tuple_to_list(Tuple)]);
set_checking(Other, _) ->
    Other.

rows(Name) ->
    [Table] = [Table || Table <- ets:all(), ets:info(Table, name) =:= Name],
    ets:info(Table, size).

%% ---- callers

echo() -> {ok, 1} = unruly:call(echo, [1]).

in_callback(Fun) -> {ok, _} = worker_callback_SUITE:inside(Fun).

%% Counts the callers and the pool.
reductions(Callers) ->
    Own = fun(Pid) -> element(2, process_info(Pid, reductions)) end,
    {Sum, Each} = {counters:new(1, []), 300 div Callers},
    Call = fun() -> [echo() || _ <- lists:seq(1, Each)], counters:add(Sum, 1, Own(self())) end,
    Before = Own(whereis(unruly)),
    together(lists:duplicate(Callers, Call)),
    (counters:get(Sum, 1) + Own(whereis(unruly)) - Before) / (Callers * Each).

bursts(Burst) ->
    Deadline = hermod_deadline:new(?BURSTS_MS),
    [Burst() || N <- lists:seq(1, ?BURSTS), N =< 10 orelse hermod_deadline:time_left(Deadline) > 0].

%% No caller exits before all are done, because an exit also makes the pool look at a socket.
together([Fun]) ->
    await(spawn_monitor(Fun));
together(Funs) ->
    Test = self(),
    Callers = [spawn_monitor(fun() -> Fun(), Test ! done, receive exit -> ok end end)
               || Fun <- Funs],
    [?assertEqual(done, next()) || _ <- Callers],
    [Pid ! exit || {Pid, _} <- Callers],
    lists:foreach(fun await/1, Callers).

await({_, Monitor}) ->
    receive
        {'DOWN', Monitor, _, _, Reason} -> ?assertEqual(normal, Reason)
    after ?PATIENCE ->
        error(no_answer)
    end.

next() -> receive Message when is_atom(Message) -> Message after ?PATIENCE -> timeout end.

eventually(Holds) -> worker_nif_options_SUITE:eventually(Holds).
