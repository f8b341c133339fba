%% The benchmark `typed' compares a typed function with one that decodes its arguments by hand. It also measures the overhead of a sandbox,
%% a callback, and the memory that a million handles leave behind.
-module(bench_typed).
-export([run/0, measure/0]).

-define(TURNS, 200).
-define(CALLS, 100).
-define(STARTS, 21).
-define(HANDLES, 1000000).
-define(WARM_HANDLES, 20000).

%% Runs in a new VM with an application's usual flags.
-spec run() -> [bench_goals:miss()].
run() ->
    {ok, Peer, _} = peer:start_link(#{connection => standard_io, args => ["-pa", os:getenv("HOME"), os:getenv("HOME") ++ "/lib/hermod/ebin"]}),
    try peer:call(Peer, ?MODULE, measure, [], infinity) after peer:stop(Peer) end.

-spec measure() -> [bench_goals:miss()].
measure() ->
    Load = {load, os:getenv("HOME") ++ "/bench_typed.so"},
    %% Each kind of call gets its own child. A worker that ran the previous turn would still be awake, and would answer sooner.
    _ = [{ok, _} = hermod:start_link([{name, Name}, Load | Options])
         || {Name, Options} <- [{bench_by_hand, []}, {bench_typed, []}, {bench_sandboxed, [{sandbox, true}]}, {bench_handles, []}]],
    Turns = ?TURNS * list_to_integer(os:getenv("BENCH_ROUNDS")),
    Times = lists:unzip3([{times(bench_by_hand, by_hand), times(bench_typed, typed), times(bench_sandboxed, typed)} || _ <- lists:seq(1, Turns)]),
    [ByHandUs, TypedUs, SandboxedUs] = [median(lists:append(Each)) || Each <- tuple_to_list(Times)],
    io:format("~ntyped functions~n  a call, us p50: ~.1f typed, ~.1f decoded by hand, ~.1f typed and sandboxed~n", [TypedUs, ByHandUs, SandboxedUs]),
    bench_goals:row("ms that a sandbox adds to a start", start_ms(bench_sandboxed) - start_ms(bench_typed), []) ++
        bench_goals:row("typed to decoded by hand", TypedUs / ByHandUs, [{limit, at_most, 1.25}]) ++
        bench_goals:row("sandboxed to not sandboxed", SandboxedUs / TypedUs, [{limit, at_most, 1.4}]) ++
        callbacks(Turns) ++ handles().

-spec callbacks(pos_integer()) -> [bench_goals:miss()].
callbacks(Turns) ->
    Arguments = [?CALLS, hermod:callback(fun() -> ok end)],
    Callbacks = fun() -> {ok, _} = hermod:call(bench_typed, repeat, Arguments) end,
    Calls = fun() -> [{ok, _} = hermod:call(bench_typed, empty, []) || _ <- lists:seq(1, ?CALLS)] end,
    {OfCallbacks, OfCalls} = lists:unzip([{element(1, timer:tc(Callbacks)), element(1, timer:tc(Calls))}
                                          || _ <- lists:seq(1, Turns)]),
    bench_goals:row("a callback to an empty call", median(OfCallbacks) / median(OfCalls),
                    [{limit, at_most, 2}, {target, at_most, 1.5}]).

-spec times(atom(), atom()) -> [integer()].
times(Child, Function) ->
    [begin
        Before = erlang:monotonic_time(nanosecond),
        {ok, 6} = hermod:call(Child, Function, [1, <<"hello">>]),
        erlang:monotonic_time(nanosecond) - Before
    end || _ <- lists:seq(1, ?CALLS)].

-spec start_ms(atom()) -> float().
start_ms(Child) ->
    median([element(1, timer:tc(hermod, restart, [Child])) || _ <- lists:seq(1, ?STARTS)]).

-spec median([integer()]) -> float().
median(Ns) -> lists:nth(length(Ns) div 2, lists:sort(Ns)) / 1000.

-spec handles() -> [bench_goals:miss()].
handles() ->
    {VmBefore, WorkerBefore} = memory_after(?WARM_HANDLES),
    {Us, {Vm, Worker}} = timer:tc(fun() -> memory_after(?HANDLES) end),
    io:format("  a million handles made and dropped in ~.1f s: KB of the VM ~b before, ~b after; of the worker ~b before, ~b after~n",
              [Us / 1.0e6, VmBefore div 1024, Vm div 1024, WorkerBefore div 1024, Worker div 1024]),
    bench_goals:row("memory of the VM, after to before", Vm / VmBefore, [{limit, at_most, 1.2}]) ++
        bench_goals:row("memory of the worker, after to before", Worker / WorkerBefore, [{limit, at_most, 1.2}]).

%% The memory of the VM and the worker, after the given number of handles were created and freed.
-spec memory_after(non_neg_integer()) -> {pos_integer(), pos_integer()}.
memory_after(0) ->
    garbage_collect(),
    case hermod:call(bench_handles, alive, []) of
        {ok, 0} ->
            _ = [garbage_collect(Pid) || Pid <- processes()],
            #{programs := [#{os_pid := OsPid}]} = hermod:info(bench_handles),
            {erlang:memory(total), hermod_system:resident_bytes(OsPid)};
        {ok, _} ->
            timer:sleep(10),
            memory_after(0)
    end;
memory_after(Count) ->
    {ok, _} = hermod:call(bench_handles, make, []),
    memory_after(Count - 1).
