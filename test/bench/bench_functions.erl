%% The benchmark `functions' times a small call in each way, in turns: typed functions and a server on a daemon and in a sidecar,
%% and a server on a BEAM and on ei. The C code is module/bench_functions.c and ei/ei_server.c.
-module(bench_functions).
-export([run/1, start_daemon/1, start_child/2, typed/3, concurrently/3, repeat/2]).

-define(PATIENCE, 120000).
-define(CALLS, 2560).
-define(SPIN_US, 50000).
-define(TURNS_IN_ROUND, 3).

-type way() :: {typed | parallel | server, daemon | delay_send | sidecar | beam | ei}.
-type target() :: {node(), OsPid :: string()}.
%% `cpu_us' is the time of this VM and the node together.
-type turn() :: #{way() => #{us | cpu_us => float()}}.

-spec run(Beam :: target()) -> [bench_goals:miss()].
run(Beam) ->
    {Node, Port, OsPid} = start_daemon(fun(Command) -> Command end),
    Children = [start_child(daemon, {node, Node}), start_child(sidecar, {sidecar, functions})],
    #{programs := [#{os_pid := SidecarPid}]} = hermod:info(sidecar),
    Ei = start_ei(),
    Targets = #{daemon => {Node, OsPid}, delay_send => {Node, OsPid}, beam => Beam, ei => Ei,
                sidecar => {hermod:sidecar(functions), integer_to_list(SidecarPid)}},
    Results = [{Callers, turns(fun() -> turn(Targets, Callers) end)} || Callers <- [1, 4, 64]],
    table("A small call: total time divided by the calls, us", us, Results),
    table("A small call: CPU time of this VM and the node, us", cpu_us, Results),
    io:format("~nTyped functions on a node~n"),
    Misses = [judge(Goal, Callers, Turns) || {Callers, Turns} <- Results, Goal <- goals(Callers)],
    Busy = bench_goals:row("wall time of two busy calls, parallel / unmarked",
                           median(turns(fun() -> spins(parallel_spin) / spins(spin) end)), bounds(0.65, 0.52)),
    lists:foreach(fun gen_server:stop/1, Children),
    true = erlang:disconnect_node(element(1, Ei)), % its program ends with the connection
    bench_load:stop_node(Node, Port, OsPid),
    lists:append(Misses) ++ Busy.

-spec ways() -> [way()].
ways() ->
    [{Kind, Place} || Place <- [daemon, delay_send, sidecar], Kind <- [server, typed]]
        ++ [{parallel, sidecar}, {server, beam}, {server, ei}].

-type goal() :: {string(), us | cpu_us, Ours :: way(), Theirs :: way(), [bench_goals:goal()]}.

-spec goals(Callers :: pos_integer()) -> [goal()].
goals(Callers) ->
    Daemon = [{"daemon: time / a GenServer's", us, {typed, daemon}, {server, daemon}, [{limit, at_most, 1}]},
              {"daemon: time / ei's", us, {typed, daemon}, {server, ei}, [{target, at_most, 1}]}],
    Sidecar = [{"sidecar: CPU / a GenServer's", cpu_us, {typed, sidecar}, {server, sidecar}, bounds(1.25, 1)},
               {"HM_PARALLEL: CPU / a GenServer's", cpu_us, {parallel, sidecar}, {server, sidecar}, [{limit, at_most, 2}]}],
    Delay = {"GenServer: time with delay_send / without", us, {server, delay_send}, {server, daemon}, bounds(1, 0.75)},
    case Callers of
        1 -> Daemon ++ Sidecar;
        4 -> Daemon;
        64 -> Daemon ++ Sidecar ++ [Delay]
    end.

-spec bounds(Limit :: number(), Target :: number()) -> [bench_goals:goal()].
bounds(Limit, Target) -> [{limit, at_most, Limit}, {target, at_most, Target}].

%% ---- the nodes

%% Wrap may put another program in front of the command.
-spec start_daemon(Wrap :: fun((string()) -> string())) -> {node(), port(), OsPid :: string()}.
start_daemon(Wrap) ->
    Command = os:getenv("BENCH_START_HERMOD") ++ " --load \"$HOME/bench_functions.so:sums\"",
    {_, Node, Port, OsPid} = bench_load:start_command(Wrap(Command)),
    {Node, Port, OsPid}.

-spec start_child(atom(), Place :: hermod:option()) -> pid().
start_child(Name, Place) ->
    Library = filename:join(os:getenv("HOME"), "bench_functions.so"),
    {ok, Child} = hermod:start_link([{name, Name}, {module, sums}, {load, Library}, {timeout, ?PATIENCE}, Place]),
    Child.

-spec start_ei() -> target().
start_ei() ->
    Options = [{node_type, hidden}],
    ok = net_kernel:monitor_nodes(true, Options),
    Port = open_port({spawn_executable, filename:join(os:getenv("HOME"), "ei_server")},
                     [{args, [peer:random_name(ei), atom_to_list(node())]}]),
    Node = receive {nodeup, Name, _} -> Name after ?PATIENCE -> exit(no_ei) end,
    ok = net_kernel:monitor_nodes(false, Options),
    {os_pid, OsPid} = erlang:port_info(Port, os_pid),
    {Node, integer_to_list(OsPid)}.

%% ---- measuring

%% Calls as a generated function does.
-spec typed(Child :: atom(), atom(), [term()]) -> term().
typed(Name, Function, Arguments) -> hermod_generated:call(Name, none, Function, Arguments, []).

-spec call(way(), node()) -> term().
call({typed, delay_send}, Node) -> call({typed, daemon}, Node);
call({typed, Child}, _) -> 3 = typed(Child, add, [1, 2]);
call({parallel, Child}, _) -> 3 = typed(Child, parallel_add, [1, 2]);
call({server, beam}, Node) -> pong = gen_server:call({bench, Node}, ping, ?PATIENCE);
call({server, ei}, Node) -> ok = gen_server:call({bench, Node}, {ignore, []}, ?PATIENCE);
call({server, _}, Node) -> 3 = gen_server:call({adder, Node}, {add, 1, 2}, ?PATIENCE).

%% The first turn is a warm-up.
-spec turns(fun(() -> Result)) -> [Result].
turns(Turn) -> tl([Turn() || _ <- lists:seq(0, ?TURNS_IN_ROUND * list_to_integer(os:getenv("BENCH_ROUNDS")))]).

-spec turn(#{atom() => target()}, Callers :: pos_integer()) -> turn().
turn(Targets, Callers) ->
    maps:from_list([{Way, measure(Way, map_get(Place, Targets), Callers)} || Way = {_, Place} <- ways()]).

-spec measure(way(), target(), Callers :: pos_integer()) -> #{us | cpu_us => float()}.
measure(Way = {_, Place}, {Node, OsPid}, Callers) ->
    _ = [ok = net_kernel:setopts(Node, [{delay_send, Place =:= delay_send}]) || lists:member(Place, [daemon, delay_send])],
    Work = fun() -> concurrently(Callers, ?CALLS div Callers, fun() -> call(Way, Node) end) end,
    #{rate := Rate, cpu_us := CpuUs} = bench_load:measure([OsPid, os:getpid()], ?CALLS, Work),
    #{us => 1.0e6 / Rate, cpu_us => CpuUs}.

-spec spins(atom()) -> Us :: integer().
spins(Function) ->
    element(1, timer:tc(fun() -> concurrently(2, 1, fun() -> ok = typed(sidecar, Function, [?SPIN_US]) end) end)).

-spec concurrently(Callers :: pos_integer(), Each :: pos_integer(), fun(() -> term())) -> #{}.
concurrently(Callers, Each, Call) ->
    Started = [spawn_monitor(fun() -> repeat(Each, Call) end) || _ <- lists:seq(1, Callers)],
    _ = [receive {'DOWN', Monitor, _, _, Reason} -> normal = Reason end || {_, Monitor} <- Started],
    #{}.

-spec repeat(non_neg_integer(), fun(() -> term())) -> ok.
repeat(0, _) -> ok;
repeat(Count, Fun) -> Fun(), repeat(Count - 1, Fun).

%% ---- the report

-spec table(string(), us | cpu_us, [{Callers :: pos_integer(), [turn()]}]) -> ok.
table(Title, Key, Results) ->
    io:format("~n~ts~n", [Title]),
    {Kinds, Places} = lists:unzip(ways()),
    print("", lists:map(fun atom_to_list/1, Places)),
    print("callers", lists:map(fun atom_to_list/1, Kinds)),
    lists:foreach(fun({Callers, Turns}) ->
        print(integer_to_list(Callers), [bench_goals:number(median([figure(Way, Key, Turn) || Turn <- Turns])) || Way <- ways()])
    end, Results).

-spec print(string(), [unicode:chardata()]) -> ok.
print(Name, Cells) -> io:format("  ~-8ts~ts~n", [Name, [string:pad(Cell, 12, leading) || Cell <- Cells]]).

%% Judges the median of the turns' ratios.
-spec judge(goal(), Callers :: pos_integer(), [turn()]) -> [bench_goals:miss()].
judge({Title, Key, Ours, Theirs, Bounds}, Callers, Turns) ->
    Ratio = median([figure(Ours, Key, Turn) / figure(Theirs, Key, Turn) || Turn <- Turns]),
    bench_goals:row(io_lib:format("~ts, callers: ~b", [Title, Callers]), Ratio, Bounds).

-spec figure(way(), us | cpu_us, turn()) -> float().
figure(Way, Key, Turn) -> map_get(Key, map_get(Way, Turn)).

-spec median([number(), ...]) -> number().
median(Figures) -> lists:nth(length(Figures) div 2 + 1, lists:sort(Figures)).
