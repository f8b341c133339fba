%% An application survives crashes. This suite runs random settings, calls, tasks, blocks and
%% crashes (recovery_plan.erl) beside a supervisor with Elixir's defaults. It checks that:
%%
%% - each call sees the settings that the same library has in the VM, where nothing crashes
%% - a block has one worker, in which no other call runs
%% - the processes of a failed block reach no worker
%% - the top supervisor lives, and its children work again
%%
%% A seed fixes the options and the steps, but not the timing of the supervised servers. To run
%% more seeds:
%%
%%     TEST_SEED=1000 TEST_ROUNDS=200 ./run hermod worker_property
-module(worker_property_SUITE).
-include("conformance.hrl").
-export([suite/0, all/0, init_per_suite/1, end_per_suite/1, nif_library/1, typed_functions/1]).

-define(STEPS, 100).
%% There is one more owner than the restarts that their supervisor allows.
-define(OWNERS, [property_owner_1, property_owner_2, property_owner_3, property_owner_4]).
%% The setting that `after_start' makes.
-define(INITIAL, 0).

-record(run, {top :: pid(),
              tasks :: pid(),
              oracle :: #{History :: [integer()] => Settings :: [integer()]},
              actors :: #{recovery_plan:actor() => pid()},
              workers = #{} :: #{OsPid :: integer() => recovery_plan:scope()},
              done = [] :: [recovery_plan:step()]}).

-spec suite() -> [tuple()].
suite() -> [{timetrap, {minutes, 2 * rounds()}}].

-spec all() -> [atom()].
all() -> [Case || target:kind() =:= hermod, Case <- [nif_library, typed_functions]].

-spec init_per_suite(Config) -> Config.
init_per_suite(Config) ->
    unruly:load_application(),
    ok = code:add_pathsz(string:lexemes(os:getenv("TEST_PATHS"), ":")),
    Config.

-spec end_per_suite(list()) -> ok.
end_per_suite(_) -> ok.

-spec nif_library(list()) -> ok.
nif_library(_) -> check_seeds(nif).

-spec typed_functions(list()) -> ok.
typed_functions(_) -> check_seeds(typed).

rounds() -> list_to_integer(os:getenv("TEST_ROUNDS", "6")).

check_seeds(Kind) ->
    process_flag(trap_exit, true),
    First = list_to_integer(os:getenv("TEST_SEED", "1")),
    Seeds = lists:seq(First, First + rounds() - 1),
    Failures = [{seed, Seed, Why} || Seed <- Seeds, {failed, Why} <- [check_seed(Kind, Seed)]],
    ?assertEqual([], Failures).

check_seed(Kind, Seed) ->
    Steps = recovery_plan:new(Seed, ?STEPS),
    Oracle = oracle(Steps),
    ok = stateful:start(Kind, options(Seed)),
    {Top, Tasks} = start_tree(),
    Actors = #{0 => recovery_actor:start(task, Tasks)},
    Run = #run{top = Top, tasks = Tasks, oracle = Oracle, actors = Actors},
    try
        lists:foldl(fun check_step/2, Run, Steps)
    catch
        throw:{Why, Done} ->
            ct:pal("~p, seed ~b, ~w~nsteps: ~w~nfailure: ~p",
                   [Kind, Seed, options(Seed), lists:reverse(Done), Why]),
            {failed, hd(Done)}
    after
        exit(Top, shutdown),
        ?EXPECT({'EXIT', Top, _}),
        stateful:stop()
    end.

%% Six seeds in a row have all combinations.
options(Seed) ->
    Dependents = element(1 + Seed rem 2, {[{module, recovery_owner}], ?OWNERS}),
    Workers = element(1 + Seed rem 3, {[], [{size, 2}], [{fork, true}]}),
    [{replay, [{set, all}]}, {after_start, {stateful, value, [set, [?INITIAL]]}},
     {dependents, Dependents}, {max_isolated, 4} | Workers].

start_tree() ->
    Owners = [#{id => Name, start => {recovery_owner, start_link, [Name]}} || Name <- ?OWNERS],
    {ok, Top} = 'Elixir.Supervisor':start_link(Owners, [{strategy, one_for_one}]),
    {ok, Tasks} = 'Elixir.Supervisor':start_child(Top, 'Elixir.Task.Supervisor'),
    {Top, Tasks}.

%% ---- the oracle

oracle(Steps) ->
    OfReads = [History || {_, {Verb, _, History}} <- Steps,
                          lists:member(Verb, [read, read_in_spawn, enter])],
    OfOwners = [History || {_, {Verb, History}} <- Steps,
                           lists:member(Verb, [ask_owners, crash_in_owner])],
    Histories = lists:usort(OfReads ++ OfOwners),
    lists:foldr(fun add_history/2, #{}, Histories).

%% Longer histories come first, and their runs also give the settings for their prefixes.
add_history(History, Oracle) when is_map_key(History, Oracle) ->
    Oracle;
add_history(History, Oracle) ->
    load_in_vm(),
    Prefixes = [lists:sublist(History, Length) || Length <- lists:seq(0, length(History))],
    Settings = [set_in_vm(Value) || Value <- [?INITIAL | History]],
    unload(),
    maps:merge(Oracle, maps:from_list(lists:zip(Prefixes, Settings))).

set_in_vm(Value) ->
    ok = stateful_nif:set(Value),
    [OsPid | Settings] = stateful_nif:state([]),
    ?assertEqual(os:getpid(), integer_to_list(OsPid)),
    Settings.

%% A copy of the file has static variables of its own.
load_in_vm() ->
    unload(),
    Library = target:fixture("stateful_nif.so"),
    Copy = filename:join(target:log_dir(), target:unique("oracle")),
    {ok, _} = file:copy(Library, Copy ++ ".so"),
    ok = stateful_nif:load(Copy).

unload() ->
    _ = code:purge(stateful_nif),
    _ = code:delete(stateful_nif),
    code:purge(stateful_nif).

%% ---- the steps

check_step(Step = {Id, Action}, Run = #run{top = Top, actors = Actors, done = Done}) ->
    try
        Next = act(Action, maps:get(Id, Actors), Run),
        ?assert(is_process_alive(Top)),
        Next#run{done = [Step | Done]}
    catch
        _:Reason:Stack ->
            Why = #{reason => Reason, stack => Stack, is_top_alive => is_process_alive(Top)},
            throw({Why, [Step | Done]})
    end.

act({start, Starter, Id}, Actor, Run = #run{tasks = Tasks, actors = Actors}) ->
    Pid = recovery_actor:run(Actor, fun() -> recovery_actor:start(Starter, Tasks) end),
    Run#run{actors = Actors#{Id => Pid}};
act({set, Value}, Actor, Run) ->
    ?assertEqual({ok, ok}, call(Actor, set, [Value])),
    Run;
act({refused, Function, Arguments}, Actor, Run) ->
    ?assertMatch({error, Reason} when Reason =/= timeout, call(Actor, Function, Arguments)),
    Run;
act({read, Scope, History}, Actor, Run) ->
    {ok, State} = call(Actor, state, [[]]),
    check_state(State, Scope, History, Run);
act({read_in_spawn, Scope, History}, Actor, Run) ->
    {ok, State} = recovery_actor:run(Actor, fun read_in_spawn/0),
    check_state(State, Scope, History, Run);
act({enter, Block, History}, Actor, Run) ->
    ok = recovery_actor:enter(Actor),
    act({read, Block, History}, Actor, Run);
act({leave, How}, Actor, Run) ->
    ok = recovery_actor:leave(Actor, How),
    Run;
act({kill, Blocks}, Actor, Run) ->
    recovery_actor:kill(Actor),
    OsPids = [OsPid || Block <- Blocks, OsPid <- workers_of(Block, Run)],
    target:wait(fun() -> not lists:any(fun unruly:runs/1, OsPids) end),
    Run;
act(crash, Actor, Run) ->
    ?assertEqual({error, {exit_status, 3}}, call(Actor, quit, [3])),
    Run;
act({crash_in_owner, History}, Actor, Run) ->
    Asked = act({ask_owners, History}, Actor, Run),
    Before = shared_workers(),
    ?assertEqual(down, recovery_owner:ask(hd(?OWNERS), crash)),
    target:wait(fun() -> Before -- shared_workers() =/= [] end),
    Asked;
act(restart, _, Run) ->
    Before = shared_workers(),
    ok = stateful:restart(),
    target:wait(fun() -> not lists:any(fun unruly:runs/1, Before) end),
    Run;
act({ask_owners, History}, _, Run = #run{top = Top}) ->
    _ = supervisor:count_children(Top), % waits for the stops that the last crash has requested
    States = [await_owner(Name, Run) || Name <- ?OWNERS],
    lists:foldl(fun(State, Acc) -> check_state(State, shared, History, Acc) end, Run, States).

call(Actor, Function, Arguments) ->
    recovery_actor:run(Actor, fun() -> stateful:call(Function, Arguments) end).

read_in_spawn() ->
    {_, Ref} = spawn_monitor(fun() -> exit(stateful:call(state, [[]])) end),
    ?EXPECT({'DOWN', Ref, _, _, Result}, Result).

await_owner(Name, #run{top = Top}) ->
    target:wait(fun() ->
        ?assert(is_process_alive(Top)),
        State = recovery_owner:ask(Name, state),
        State =/= down andalso {true, State}
    end).

%% A worker that is starting may have no OS pid yet.
shared_workers() ->
    [OsPid || #{os_pid := OsPid} <- maps:get(programs, stateful:info()), is_integer(OsPid)].

workers_of(Scope, #run{workers = Workers}) ->
    [OsPid || {OsPid, Served} <- maps:to_list(Workers), Served =:= Scope].

check_state([OsPid | Settings], Scope, History, Run = #run{oracle = Oracle, workers = Workers}) ->
    ?assertEqual({worker_of, Scope}, {worker_of, maps:get(OsPid, Workers, Scope)}),
    Next = Run#run{workers = Workers#{OsPid => Scope}},
    Scope =:= shared orelse ?assertEqual([OsPid], workers_of(Scope, Next)),
    ?assertEqual(maps:get(History, Oracle), Settings),
    Next.
