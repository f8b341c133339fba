%% Measures a child with `cluster: true', on one calling node and up to ten serving ones.
%% All nodes share this machine, so the function sleeps instead of computing.
-module(bench_machines).
-export([run/0]).

-define(WORKERS, 2). % of each serving node
-define(SLEEP_MS, 100).
-define(CALLS_PER_WORKER, 40).
-define(EMPTY_CALLS, 500).
-define(SPACED_CALLS, 40).
-define(PAUSE_MS, 10). % long enough for the next call to need an offer
-define(BACKLOG_CALLERS, 8). % for each serving node
-define(BACKLOG_SLEEP_MS, 20).
-define(BACKLOG_MS, 4000).

-spec run() -> [bench_goals:miss()].
run() ->
    io:format("~nmachines: ~b workers on each serving node, calls of ~b ms~n",
              [?WORKERS, ?SLEEP_MS]),
    Caller = start_node(0, ""),
    First = add_nodes(1, Caller),
    Missed = empty_call(Caller, on(hd(First), fun erlang:node/0)),
    One = measure(1, Caller),
    Second = add_nodes(2, Caller),
    Three = measure(3, Caller),
    Third = add_nodes(7, Caller),
    Ten = measure(10, Caller),
    Serving = First ++ Second ++ Third,
    Scaling = compare("3 nodes", Three, One, 2.8) ++ compare("10 nodes", Ten, One, 9),
    OfWaiting = waiting_callers(Caller),
    OfBacklog = backlog([on(Peer, fun erlang:node/0) || Peer <- Serving]),
    lists:foreach(fun peer:stop/1, [Caller | Serving]),
    Missed ++ Scaling ++ OfWaiting ++ OfBacklog.

waiting_callers(Caller) ->
    [Few, Many] = [on(Caller, fun() -> reductions(Count) end) || Count <- [300, 3000]],
    bench_goals:row("reductions of a caller among 3000 / among 300", Many / Few, [{limit, at_most, 2}]).

backlog(Nodes) ->
    Caller = start_node(0, "-epmd_module bench_delay"),
    on(Caller, fun() ->
        [true = net_kernel:connect_node(Node) || Node <- Nodes],
        await_workers(length(Nodes) * ?WORKERS)
    end),
    Named = [{?MODULE, Node} || Node <- Nodes, _ <- lists:seq(1, ?BACKLOG_CALLERS)],
    [_WarmUp, {ByName, _}, {ByGroup, Messages}] =
        [on(Caller, fun() -> keep_busy(Names) end) || Names <- [Named, Named, [?MODULE || _ <- Named]]],
    peer:stop(Caller),
    bench_goals:row("a backlog 50 ms away: calls / those that name a node", ByGroup / ByName,
                    [{limit, at_least, 0.85}, {target, at_least, 0.95}])
        ++ bench_goals:row("a backlog 50 ms away: messages per call", Messages / ByGroup,
                           [{limit, at_most, 8}, {target, at_most, 6}]).

empty_call(Caller, Node) ->
    Erpc = fun() -> {ok, 1} = erpc:call(Node, hermod, call, [bench_plain, echo, [1]]) end,
    Rounds = lists:seq(1, list_to_integer(os:getenv("BENCH_ROUNDS", "5"))),
    Rows = fun(Name, Count, PauseMs, Kind) ->
        Time = fun(Call) -> on(Caller, fun() -> median_us(Call, Count, PauseMs) end) end,
        {Own, Other} = lists:unzip([{Time(fun empty/0), Time(Erpc)} || _ <- Rounds]),
        [] = bench_goals:row([Name, ", us"], median(Own), []),
        bench_goals:row([Name, " / erpc"], median(Own) / median(Other), [{Kind, at_most, 2}])
    end,
    InLoop = Rows("an empty remote call", ?EMPTY_CALLS, 0, limit),
    InLoop ++ Rows("an empty remote call after a pause", ?SPACED_CALLS, ?PAUSE_MS, target).

measure(Nodes, Caller) ->
    Workers = Nodes * ?WORKERS,
    on(Caller, fun() -> await_workers(Workers) end),
    Rate = on(Caller, fun() -> calls_per_second(Workers) end),
    InLoop = on(Caller, fun() -> messages(?EMPTY_CALLS, 0) end),
    Spaced = on(Caller, fun() -> messages(?SPACED_CALLS, ?PAUSE_MS) end),
    Rows = [{"calls/s", Rate}, {"messages per call", InLoop}, {"messages after a pause", Spaced}],
    [bench_goals:row([Name, ", nodes: ", integer_to_list(Nodes)], N, []) || {Name, N} <- Rows],
    {Rate, InLoop + Spaced}.

compare(Name, {Rate, Messages}, {OneRate, OneMessages}, Least) ->
    TooFew = bench_goals:row(["calls, ", Name, " / 1"], Rate / OneRate, [{limit, at_least, Least}]),
    Title = ["messages per call, ", Name, " / 1"],
    TooFew ++ bench_goals:row(Title, Messages / OneMessages, [{limit, at_most, 1.1}]).

%% ---- on the calling node

empty() -> {ok, 1} = hermod:call(?MODULE, echo, [1]).

reductions(Count) ->
    Call = fun() ->
        {ok, _} = hermod:call(?MODULE, nap, [?BACKLOG_SLEEP_MS], infinity),
        element(2, process_info(self(), reductions))
    end,
    lists:sum(in_parallel(lists:duplicate(Count, Call))) / Count.

%% Each name gets one caller. Returns the calls that have ended in time, and the messages.
keep_busy(Names) ->
    Before = packets(),
    EndMs = erlang:monotonic_time(millisecond) + ?BACKLOG_MS,
    Loop = fun Loop(Name) ->
        {ok, _} = hermod:call(Name, nap, [?BACKLOG_SLEEP_MS], 60000),
        case erlang:monotonic_time(millisecond) < EndMs of true -> 1 + Loop(Name); false -> 0 end
    end,
    Calls = lists:sum(in_parallel([fun() -> Loop(Name) end || Name <- Names])),
    {Calls, (packets() - Before) * Calls / (Calls + length(Names))}.

in_parallel(Funs) ->
    Monitors = [element(2, spawn_monitor(fun() -> exit({done, Fun()}) end)) || Fun <- Funs],
    [receive {'DOWN', Monitor, _, _, Why} -> {done, Result} = Why, Result end || Monitor <- Monitors].

median_us(Call, Count, PauseMs) ->
    Time = fun(_) -> timer:sleep(PauseMs), element(1, timer:tc(Call)) end,
    median(lists:map(Time, lists:seq(1, Count))).

median(Values) -> lists:nth(length(Values) div 2 + 1, lists:sort(Values)).

%% Twice as many callers as workers share the calls.
calls_per_second(Workers) ->
    Total = Workers * ?CALLS_PER_WORKER,
    Taken = atomics:new(1, []),
    {Us, _} = timer:tc(fun() ->
        Callers = [spawn_monitor(fun() -> nap(Taken, Total) end) || _ <- lists:seq(1, 2 * Workers)],
        [normal = receive {'DOWN', Monitor, _, _, Why} -> Why end || {_, Monitor} <- Callers]
    end),
    Total * 1.0e6 / Us.

nap(Taken, Total) ->
    case atomics:add_get(Taken, 1, 1) =< Total of
        true ->
            {ok, _} = hermod:call(?MODULE, nap, [?SLEEP_MS]),
            nap(Taken, Total);
        false ->
            ok
    end.

%% Counts all signals between the nodes, in both directions.
messages(Count, PauseMs) ->
    Before = packets(),
    _ = median_us(fun empty/0, Count, PauseMs),
    (packets() - Before) / Count.

packets() ->
    {ok, Nodes} = net_kernel:nodes_info(),
    lists:sum([N || {_, Info} <- Nodes, {Key, N} <- Info, Key =:= in orelse Key =:= out]).

await_workers(Count) ->
    case hermod:info(?MODULE) of
        #{programs := Workers} when length(Workers) =:= Count -> ok;
        _ -> timer:sleep(10), await_workers(Count)
    end.

%% ---- the nodes

add_nodes(Count, Caller) ->
    Node = on(Caller, fun erlang:node/0),
    Peers = [start_node(?WORKERS, "") || _ <- lists:seq(1, Count)],
    [true = on(Peer, fun() -> net_kernel:connect_node(Node) end) || Peer <- Peers],
    Peers.

start_node(Size, OwnFlags) ->
    Home = os:getenv("HOME"),
    Flags = "+sbwt none +sbwtdcpu none +sbwtdio none -connect_all false "
        "-kernel inet_dist_use_interface {127,0,0,1} "
        ++ OwnFlags ++ " " ++ os:getenv("BENCH_CARRIER", ""),
    {ok, Peer, _} = peer:start_link(#{name => peer:random_name(), host => "127.0.0.1",
                                      longnames => true, connection => standard_io,
                                      args => ["-pa", Home | string:lexemes(Flags, " ")]}),
    Start = fun(Options) ->
        {ok, Pool} = hermod:start_link([{load, Home ++ "/bench_native.so"} | Options]),
        unlink(Pool)
    end,
    Children = [[{name, ?MODULE}, {cluster, true}, {size, Size}], [{name, bench_plain}]],
    on(Peer, fun() -> lists:foreach(Start, Children) end),
    Peer.

on(Peer, Fun) -> peer:call(Peer, erlang, apply, [Fun, []], 60000).
