%% The benchmark `functions' compares typed functions on a node with a server on the same node.
%% CPU time is that of this VM and the node together. The C code is module/bench_functions.c.
-module(bench_functions).
-export([run/0]).

-define(PATIENCE, 120000).
-define(CALLS, 2560).
-define(SPIN_US, 50000).
-define(TURNS_IN_ROUND, 3).

%% Returns a time in microseconds.
-type turn() :: fun(() -> number()).
-type place() :: #{name := atom(), node := node(), os_pid := string()}.

-spec run() -> [bench_goals:miss()].
run() ->
    Library = filename:join(os:getenv("HOME"), "bench_functions.so"),
    Command = os:getenv("BENCH_START_HERMOD") ++ " --load \"$HOME/bench_functions.so:sums\"",
    {_, Node, Port, OsPid} = bench_load:start_command(Command),
    Children = [start(Library, far, {node, Node}), start(Library, near, {sidecar, functions})],
    #{programs := [#{os_pid := SidecarPid}]} = hermod:info(near),
    Daemon = #{name => far, node => Node, os_pid => OsPid},
    Sidecar = #{name => near, node => hermod:sidecar(functions), os_pid => integer_to_list(SidecarPid)},
    io:format("~nTyped functions on a node: CPU time for a call, as a multiple of a GenServer call's~n"),
    Calls = [calls(Title, Place, Function, Callers, Bounds)
             || {Title, Place, Function, Bounds} <- [{"on a daemon", Daemon, add, {0.85, 0.5}},
                                                     {"in a sidecar", Sidecar, add, {1.25, 1}},
                                                     {"HM_PARALLEL in a sidecar", Sidecar, parallel_add, {2, 1.25}}],
                Callers <- [1, 64]],
    Busy = compare("wall time of two busy calls, parallel / unmarked", spins(parallel_spin), spins(spin), {0.65, 0.52}),
    lists:foreach(fun gen_server:stop/1, Children),
    bench_load:stop_node(Node, Port, OsPid),
    lists:append(Calls) ++ Busy.

-spec start(file:filename(), atom(), hermod:option()) -> pid().
start(Library, Name, Place) ->
    {ok, Child} = hermod:start_link([{name, Name}, {module, sums}, {load, Library}, {timeout, ?PATIENCE}, Place]),
    Child.

%% Calls as a generated function does.
-spec typed(Child :: atom(), atom(), [term()]) -> term().
typed(Name, Function, Arguments) -> hermod_generated:call(Name, none, Function, Arguments, []).

-spec calls(string(), place(), atom(), pos_integer(), {number(), number()}) -> [bench_goals:miss()].
calls(Title, #{name := Name, node := Node, os_pid := OsPid}, Function, Callers, Bounds) ->
    Turn = fun(Call) ->
        Work = fun() -> concurrently(Callers, ?CALLS div Callers, Call) end,
        fun() -> map_get(cpu_us, bench_load:measure([OsPid, os:getpid()], ?CALLS, Work)) end
    end,
    compare(io_lib:format("~ts, callers: ~b", [Title, Callers]), Turn(fun() -> 3 = typed(Name, Function, [1, 2]) end),
            Turn(fun() -> 3 = gen_server:call({adder, Node}, {add, 1, 2}, ?PATIENCE) end), Bounds).

-spec spins(atom()) -> turn().
spins(Function) ->
    fun() -> element(1, timer:tc(fun() -> concurrently(2, 1, fun() -> ok = typed(near, Function, [?SPIN_US]) end) end)) end.

%% Judges the median of the ratios. The first pair is a warm-up.
-spec compare(unicode:chardata(), turn(), turn(), {Limit :: number(), Target :: number()}) -> [bench_goals:miss()].
compare(Title, Ours, Theirs, {Limit, Target}) ->
    Turns = ?TURNS_IN_ROUND * list_to_integer(os:getenv("BENCH_ROUNDS")),
    [_ | Ratios] = [Ours() / Theirs() || _ <- lists:seq(0, Turns)],
    bench_goals:row(Title, lists:nth(Turns div 2 + 1, lists:sort(Ratios)), [{limit, at_most, Limit}, {target, at_most, Target}]).

-spec concurrently(Callers :: pos_integer(), Each :: pos_integer(), fun(() -> term())) -> #{}.
concurrently(Callers, Each, Call) ->
    Started = [spawn_monitor(fun() -> repeat(Each, Call) end) || _ <- lists:seq(1, Callers)],
    _ = [receive {'DOWN', Monitor, _, _, Reason} -> normal = Reason end || {_, Monitor} <- Started],
    #{}.

-spec repeat(non_neg_integer(), fun(() -> term())) -> ok.
repeat(0, _) -> ok;
repeat(Count, Fun) -> Fun(), repeat(Count - 1, Fun).
