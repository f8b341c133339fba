%% The benchmark `handles': how the cost of a typed call on a daemon grows with its handles, its data and its child's nodes.
%% The VM's work is counted in reductions, and the node's in instructions. The C code is module/bench_functions.c.
-module(bench_handles).
-export([run/0]).
-import(bench_functions, [typed/3, repeat/2]).

-define(IN_PROPORTION, [{limit, at_most, 15}, {target, at_most, 11}]).
-define(FLAT, [{limit, at_most, 2}, {target, at_most, 1.3}]). % a caller's garbage collections count too
-define(CALLS, 500).
-define(NODES, 10).

%% Prepares the work for a scale. Only the returned fun is measured.
-type work() :: fun((Scale :: 1 | 10) -> fun(() -> term())).
%% Whose reductions count. Those of the whole VM include the search for dropped handles, which also runs without calls.
-type scope() :: caller | vm.
-type row() :: {string(), scope(), [bench_goals:goal()], work()}.

-spec run() -> [bench_goals:miss()].
run() ->
    Counted = {Node, _, OsPid} = bench_functions:start_daemon(fun bench_instructions:command/1),
    Others = [bench_functions:start_daemon(fun(Command) -> Command end) || _ <- lists:seq(1, ?NODES)],
    Names = [Name || {Name, _, _} <- Others],
    Children = [start_child(Name, Nodes) || {Name, Nodes} <- [{counted, [Node]}, {two, lists:sublist(Names, 2)}, {ten, Names}]],
    io:format("~nTyped functions on a daemon: multiple of the work, for ten times the~n"),
    Misses = lists:flatmap(fun(Row) -> judge(Row, OsPid) end, rows()) ++ several_nodes(),
    lists:foreach(fun gen_server:stop/1, Children),
    _ = [bench_load:stop_node(Name, Port, Pid) || {Name, Port, Pid} <- [Counted | Others]],
    Misses.

-spec start_child(atom(), [node()]) -> pid().
start_child(Name, Nodes) ->
    Child = bench_functions:start_child(Name, {node, Nodes}),
    _ = [3 = hermod_generated:call(Name, none, add, [1, 2], [{node, Node}]) || Node <- Nodes],
    Child.

-spec rows() -> [row()].
rows() ->
    [{"numbers beside a handle, both ways", caller, ?IN_PROPORTION, fun(Scale) ->
         Arguments = [typed(counted, make, []), lists:seq(1, Scale * 10000)],
         fun() -> typed(counted, echo_numbers, Arguments) end
     end},
     {"handles in a result", vm, ?IN_PROPORTION, fun(Scale) -> fun() -> make(Scale * 1000) end end},
     {"handles in an argument", caller, ?IN_PROPORTION, fun(Scale) ->
         Handles = make(Scale * 1000),
         fun() -> typed(counted, count_objects, [Handles]) end
     end},
     {"handles that are made and dropped", vm, ?IN_PROPORTION, fun(Scale) -> fun() -> make(Scale * 10000), await_destructors() end end},
     {"live handles, for a call with one", caller, ?FLAT, fun(Scale) ->
         put(live, make(Scale * 10000)),
         [Handle | _] = get(live),
         fun() -> repeat(?CALLS, fun() -> typed(counted, count_objects, [[Handle]]) end) end
     end}].

-spec make(pos_integer()) -> [hermod:handle()].
make(Count) -> typed(counted, make_many, [Count]).

-spec await_destructors() -> ok.
await_destructors() ->
    garbage_collect(),
    case typed(counted, alive, []) of
        0 -> ok;
        _ -> timer:sleep(200), await_destructors()
    end.

-spec judge(row(), OsPid :: string()) -> [bench_goals:miss()].
judge({Name, Scope, Goals, Work}, OsPid) ->
    [{VmSmall, NodeSmall}, {VmLarge, NodeLarge}] = [count(Scope, Work, Scale, OsPid) || Scale <- [1, 10]],
    bench_goals:row([Name, ": ", atom_to_list(Scope)], VmLarge / VmSmall, Goals)
        ++ bench_goals:row([Name, ": node"], NodeLarge / NodeSmall, Goals).

%% Runs in a new process, whose handles end with it.
-spec count(scope(), work(), Scale :: 1 | 10, OsPid :: string()) -> {Reductions :: pos_integer(), Instructions :: pos_integer()}.
count(Scope, Work, Scale, OsPid) ->
    {_, Monitor} = spawn_monitor(fun() ->
        Run = Work(Scale),
        Instructions = bench_instructions:count(OsPid, fun() -> put(reductions, reductions(Scope, Run)) end),
        exit({counted, get(reductions), Instructions})
    end),
    {counted, Reductions, Instructions} = receive {'DOWN', Monitor, _, _, Reason} -> Reason end,
    await_destructors(),
    {Reductions, Instructions}.

-spec several_nodes() -> [bench_goals:miss()].
several_nodes() ->
    [Two, Ten] = [reductions(caller, fun() -> repeat(?CALLS, fun() -> typed(Child, add, [1, 2]) end) end) || Child <- [two, ten]],
    bench_goals:row("a call with ten nodes / with two: caller", Ten / Two, [{limit, at_most, 2.5}, {target, at_most, 2}]).

-spec reductions(scope(), fun(() -> term())) -> non_neg_integer().
reductions(Scope, Fun) ->
    Before = reductions(Scope),
    _ = Fun(),
    reductions(Scope) - Before.

-spec reductions(scope()) -> non_neg_integer().
reductions(caller) -> element(2, process_info(self(), reductions));
reductions(vm) -> element(1, statistics(exact_reductions)).
