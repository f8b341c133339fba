%% The benchmark `presence': how CPU time grows with the number of presences that leave at once.
%% The origin tracks the presences, and a second Hermod node is its replica. A random half of them leaves.
-module(bench_presence).
-export([run/0]).

-define(TRACKER, 'Elixir.Bench.Presence').
-define(FEW, 10000).
-define(LINEAR, [{limit, at_most, 15}]).
-define(PERIOD_MS, 500).
-define(POLL_MS, 100).
-define(PATIENCE, 60000).

-type way() :: untrack | exit | partition | shutdown.
-type hermod() :: {node(), port(), OsPid :: string()}.
-type presence() :: {pid(), Topic :: binary(), Key :: pos_integer()}.

-spec run() -> [bench_goals:miss()].
run() ->
    io:format("~ndepartures of presences; Hermod runs with~s~n", [options()]),
    lists:flatmap(fun report/1, [untrack, exit, partition, shutdown]).

-spec options() -> string().
options() ->
    " --connect-all false --phoenix-presence Bench.Presence,max_silent_periods=0,down_period=60000,"
    "broadcast_period=" ++ integer_to_list(?PERIOD_MS).

%% Takes the minimum of the rounds, since other load only adds time.
-spec report(way()) -> [bench_goals:miss()].
report(Way) ->
    Rounds = lists:seq(1, list_to_integer(os:getenv("BENCH_ROUNDS"))),
    {Few, Many} = lists:unzip([{cpu_ms(Way, ?FEW), cpu_ms(Way, 10 * ?FEW)} || _ <- Rounds]),
    Name = atom_to_list(Way),
    bench_goals:row([Name, ": ms CPU for 100 000 departures"], lists:min(Many), []) ++
    bench_goals:row([Name, ": multiple of the CPU for 10 000"], lists:min(Many) / lists:min(Few), ?LINEAR).

-spec cpu_ms(way(), pos_integer()) -> float().
cpu_ms(Way, Count) ->
    [Origin, Replica] = [start(), start()],
    {Staying, Survivors} = case Way of shutdown -> {0, [Replica]}; _ -> {Count, [Origin, Replica]} end,
    Leaving = track(Origin, Count, Staying),
    connect(Origin, Replica),
    await(Replica, Count + Staying),
    timer:sleep(?PERIOD_MS), % the last delta of the arrivals is not measured
    Before = cpu_ns(Survivors),
    leave(Way, Leaving, Origin, Replica),
    await(Replica, Staying),
    timer:sleep(2 * ?PERIOD_MS), % the replica's next delta repeats the departures
    Ns = cpu_ns(Survivors) - Before,
    lists:foreach(fun stop/1, Survivors),
    stop_owners(Leaving),
    Ns / 1.0e6.

%% Returns the presences that will leave, in random order. Each of them has its own process.
-spec track(hermod(), pos_integer(), non_neg_integer()) -> [presence()].
track({Node, _, _} = Origin, Leaving, Staying) ->
    Owners = [spawn(fun() -> receive stop -> ok end end) || _ <- lists:seq(1, Leaving)] ++ lists:duplicate(Staying, self()),
    Presences = [{Pid, integer_to_binary(Key div 10), Key} || {Key, Pid} <- lists:enumerate(shuffle(Owners))],
    lists:foreach(fun({Pid, Topic, Key}) -> gen_server:cast({?TRACKER, Node}, {track, Pid, Topic, Key, #{}}) end, Presences),
    await(Origin, Leaving + Staying),
    shuffle([Presence || {Pid, _, _} = Presence <- Presences, Pid =/= self()]).

-spec leave(way(), [presence()], hermod(), hermod()) -> ok.
leave(untrack, Presences, {Node, _, _}, _) ->
    lists:foreach(fun({Pid, Topic, Key}) -> gen_server:cast({?TRACKER, Node}, {untrack, Pid, Topic, Key}) end, Presences);
leave(exit, Presences, _, _) ->
    stop_owners(Presences);
leave(partition, Presences, {Node, _, _} = Origin, {Other, _, _} = Replica) ->
    All = count(Origin),
    true = rpc:call(Node, erlang, disconnect_node, [Other]),
    leave(untrack, Presences, Origin, Replica),
    await(Origin, All - length(Presences)),
    timer:sleep(2 * ?PERIOD_MS), % the delta is lost
    All = count(Replica),
    connect(Origin, Replica);
leave(shutdown, _, Origin, _) ->
    stop(Origin).

-spec stop_owners([presence()]) -> ok.
stop_owners(Presences) -> lists:foreach(fun({Pid, _, _}) -> Pid ! stop end, Presences).

-spec shuffle([Element]) -> [Element].
shuffle(List) -> [Element || {_, Element} <- lists:keysort(1, [{rand:uniform(), Element} || Element <- List])].

%% ---- nodes ----

-spec start() -> hermod().
start() ->
    {_, Node, Port, OsPid} = bench_load:start_command(os:getenv("BENCH_START_HERMOD") ++ options()),
    {Node, Port, OsPid}.

-spec stop(hermod()) -> ok.
stop({Node, Port, OsPid}) ->
    bench_load:stop_node(Node, Port, OsPid),
    ok.

-spec connect(hermod(), hermod()) -> ok.
connect({Node, _, _}, {Other, _, _}) ->
    true = rpc:call(Node, net_kernel, connect_node, [Other]),
    ok.

-spec cpu_ns([hermod()]) -> non_neg_integer().
cpu_ns(Nodes) -> lists:sum([bench_load:cpu_ns(OsPid) || {_, _, OsPid} <- Nodes]).

-spec count(hermod()) -> non_neg_integer().
count({Node, _, _}) -> element(1, gen_server:call({?TRACKER, Node}, {glance, 0}, ?PATIENCE)).

-spec await(hermod(), non_neg_integer()) -> ok.
await(Hermod, Wanted) -> await(Hermod, Wanted, ?PATIENCE).

-spec await(hermod(), non_neg_integer(), integer()) -> ok.
await(Hermod, Wanted, LeftMs) ->
    case count(Hermod) of
        Wanted -> ok;
        Count when LeftMs =< 0 -> exit({presences, Count, expected, Wanted});
        _ -> timer:sleep(?POLL_MS), await(Hermod, Wanted, LeftMs - ?POLL_MS)
    end.
