%% The benchmark `many' counts the reductions that all processes spend on a call, with many callers,
%% workers and schedulers. Unlike times, these show on a small machine how a call's cost grows.
%%
%% Nobody polls, because the reductions of polling depend on the machine's speed.
-module(bench_many).
-export([run/0, measure/3]).

-define(CALLS, 4000). % for each figure
-define(TIMEOUT_MS, 60000).

%% A library of the kind `resources' has returned one from each worker, which makes them concurrent.
-type kind() :: typed | nif | resources.
-type size() :: pos_integer() | default.
%% With `once', each call has a process of its own, like a web request.
-type load() :: {loop | once, Callers :: pos_integer()}.

-spec run() -> [bench_goals:miss()].
run() ->
    lists:append([report(Schedulers, Kind, Size)
                  || Schedulers <- [2, 64],
                     {Kind, Size} <- [{typed, 24}, {typed, 96}, {nif, default}, {nif, 96},
                                      {resources, 24}]]).

-spec report(pos_integer(), kind(), size()) -> [bench_goals:miss()].
report(Schedulers, Kind, Size) ->
    Sockets = case Size of default -> Schedulers; _ -> Size end,
    Free = [{Way, Sockets - Sockets div 6} || Way <- [loop, once]],
    Waiting = [{loop, Sockets + 1}, {loop, 4 * Sockets}, {once, 4 * Sockets}],
    Loads = Free ++ Waiting,
    [Loop, Once | Figures] = in_vm(Schedulers, [Kind, Size, [{loop, 1}, {once, 1} | Loads]]),
    Title = io_lib:format("~s, size ~p, ~b schedulers", [Kind, Size, Schedulers]),
    io:format("~nreductions / a lone call, which takes ~b, or ~b in a new process~n", [Loop, Once]),
    Row = fun({Load = {Way, Callers}, Figure}) ->
        {Lone, Who} = case Way of loop -> {Loop, "callers"}; once -> {Once, "new processes"} end,
        Name = io_lib:format("~ts: ~b ~s", [Title, Callers, Who]),
        bench_goals:row(Name, Figure / Lone, goals(lists:member(Load, Free)))
    end,
    lists:flatmap(Row, lists:zip(Loads, Figures)).

-spec goals(FindsFreeSocket :: boolean()) -> [bench_goals:goal()].
goals(true) -> [{limit, at_most, 1.6}, {target, at_most, 1.3}];
goals(false) -> [{limit, at_most, 3.5}, {target, at_most, 3}].

-spec in_vm(pos_integer(), [term()]) -> [integer()].
in_vm(Schedulers, Arguments) ->
    Flags = ["+S", lists:concat([Schedulers, ":", Schedulers]), "+sbwt", "none",
             "+sbwtdcpu", "none", "+sbwtdio", "none", "-pa", os:getenv("HOME")],
    {ok, Peer, _} = peer:start_link(#{connection => standard_io, args => Flags}),
    try
        peer:call(Peer, ?MODULE, measure, Arguments, infinity)
    after
        peer:stop(Peer)
    end.

%% Returns the reductions per call for each load. A first run opens the sockets.
-spec measure(kind(), size(), [load()]) -> [integer()].
measure(Kind, Size, Loads) ->
    Options = [{busy_wait, false}, {start_timeout, ?TIMEOUT_MS}, {timeout, ?TIMEOUT_MS}],
    Call = start(Kind, [{size, Size} || Size =/= default] ++ Options),
    _ = reductions(lists:max(Loads), Call),
    [reductions(Load, Call) || Load <- Loads].

-spec start(kind(), [{atom(), term()}]) -> fun(() -> term()).
start(typed, Options) ->
    Library = os:getenv("HOME") ++ "/bench_typed.so",
    {ok, _} = hermod:start_link([{name, ?MODULE}, {load, Library} | Options]),
    fun() -> {ok, _} = hermod:call(?MODULE, empty, []) end;
start(nif, Options) ->
    {Module, Original, File} = code:get_object_code(bench_nif),
    {ok, Patched} = hermod_nif_patch:patch(Original, bench, Options),
    {module, Module} = code:load_binary(Module, File, Patched),
    fun bench_nif:empty/0;
start(resources, Options) ->
    Call = start(nif, Options),
    Use = fun() -> bench_nif:fill(), bench_nif:get_item() end,
    repeat(proplists:get_value(size, Options), fun() -> await(spawn_monitor(Use)) end),
    Call.

%% erlang:statistics/1 would add a whole time slice (4000) whenever the VM reschedules an exiting
%% process. So the callers report their own reductions, and the other processes are asked.
-spec reductions(load(), fun(() -> term())) -> integer().
reductions({Way, Callers}, Call) ->
    Each = ?CALLS div Callers,
    Exited = counters:new(1, []),
    Spawn = fun(Fun) ->
        spawn_monitor(fun() -> Fun(), counters:add(Exited, 1, spent(self())) end)
    end,
    Step = case Way of loop -> Call; once -> fun() -> await(Spawn(Call)) end end,
    Before = [{Pid, spent(Pid)} || Pid <- processes()],
    Running = [Spawn(fun() -> repeat(Each, Step) end) || _ <- lists:seq(1, Callers)],
    lists:foreach(fun await/1, Running),
    Others = lists:sum([max(0, spent(Pid) - Old) || {Pid, Old} <- Before, Pid =/= self()]),
    (counters:get(Exited, 1) + Others) div (Each * Callers).

-spec spent(pid()) -> non_neg_integer().
spent(Pid) ->
    case process_info(Pid, reductions) of
        {reductions, Count} -> Count;
        undefined -> 0
    end.

-spec repeat(non_neg_integer(), fun(() -> term())) -> ok.
repeat(0, _) -> ok;
repeat(Times, Fun) -> Fun(), repeat(Times - 1, Fun).

-spec await({pid(), reference()}) -> normal.
await({_, Monitor}) -> receive {'DOWN', Monitor, _, _, Why} -> normal = Why end.
