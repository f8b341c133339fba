%% @private
%% Finds the handles of a worker that no process holds any more. The connection keeps this state, and reports them
%% to the worker with their counts of exports. So a release and a new export of the same object may cross.
%%
%% Young handles are swept soon, and old ones rarely. When a caller exits, the handles that it has got are swept
%% at once. No timer runs while there are no handles.
%%
%% In a NIF worker, a slow destructor delays the others by up to a second, and then runs beside
%% them. If no other call runs, a call waits up to a second for the destructor of one of the eight
%% newest resources, provided that its last holder has exited or run a full garbage collection.
-module(hermod_sweeps).
-export([new/1, add/2, sweep_next/2, sweep_soon/2, keep_sweeping/1, sweep/2, sweep_latest/1, sweep_now/2]).
-export_type([sweeps/0, sweep/0]).

-record(sweeps, {
    handles :: hermod_handles:table(),
    exports :: ets:table(),               % {Number, Exports}
    newest = [] :: [non_neg_integer()],   % the handles for which no sweep has been started yet
    orphans = [] :: [non_neg_integer()],  % the handles of holders that have exited, for the next sweep
    is_sweeping_all = false :: boolean(),
    full_gc_at = erlang:monotonic_time() :: integer() % the earliest time for the next full garbage collection
}).
-opaque sweeps() :: #sweeps{}.

%% The owner receives {hermod_sweeps, sweep()}, and passes it to sweep/2.
-opaque sweep() :: newest | orphans | {young, DelaysMs :: [pos_integer()], [non_neg_integer()]} | {all, After :: integer()}.

-define(FIRST_MS, 2).
-define(YOUNG_MS, [5, 20, 100, 300]).
-define(OLD_MS, 1000).
-define(OLD_PER_MS, 20).  % full sweeps pause at least 1 ms for this many handles, so they take at most a few percent of a core
-define(CHUNK, 500).      % how many handles a sweep checks before the owner does other work
-define(LATEST, 8).       % how many handles sweep_latest/1 checks
-define(FULL_GC_PAUSE, 30). % the pause after a full garbage collection, as a multiple of its duration
-define(BEFORE_FIRST, -1). % where a sweep of all handles starts: below every handle's number

-spec new(hermod_handles:table()) -> sweeps().
new(Handles) -> #sweeps{handles = Handles, exports = ets:new(?MODULE, [ordered_set, private])}.

-spec add(hermod_handles:exports(), sweeps()) -> sweeps().
add(Exports, Sweeps = #sweeps{exports = Table}) ->
    New = [Number || {Number, Count} <- Exports, ets:update_counter(Table, Number, Count, {Number, 0}) =:= Count],
    make_young(New, Sweeps).

%% Sweeps the handles of a process that has exited or collected its garbage. All such reports that are already in
%% the owner's mailbox share one sweep.
-spec sweep_next([non_neg_integer()], sweeps()) -> sweeps().
sweep_next([_ | _] = Numbers, Sweeps = #sweeps{orphans = []}) ->
    self() ! {?MODULE, orphans},
    Sweeps#sweeps{orphans = Numbers};
sweep_next(Numbers, Sweeps = #sweeps{orphans = Orphans}) ->
    Sweeps#sweeps{orphans = Numbers ++ Orphans}.

%% Sweeps the handles among these references as if they were new.
-spec sweep_soon([reference()], sweeps()) -> sweeps().
sweep_soon(References, Sweeps = #sweeps{handles = Handles}) -> make_young(hermod_handles:numbers(References, Handles), Sweeps).

make_young([_ | _] = Numbers, Sweeps = #sweeps{newest = []}) ->
    later(?FIRST_MS, newest),
    Sweeps#sweeps{newest = Numbers};
make_young(Numbers, Sweeps = #sweeps{newest = Newest}) ->
    Sweeps#sweeps{newest = Numbers ++ Newest}.

%% Makes sure that a sweep of all handles will follow.
-spec keep_sweeping(sweeps()) -> sweeps().
keep_sweeping(Sweeps = #sweeps{handles = Handles, is_sweeping_all = IsSweeping}) ->
    case hermod_handles:count(Handles) of
        Count when Count > 0, not IsSweeping ->
            later(max(?OLD_MS, Count div ?OLD_PER_MS), {all, ?BEFORE_FIRST}),
            Sweeps#sweeps{is_sweeping_all = true};
        _ ->
            Sweeps
    end.

later(Ms, Sweep) -> erlang:send_after(Ms, self(), {?MODULE, Sweep}).

%% Returns the objects that have lost their handles. Collects the owner's garbage, which would keep handles alive.
-spec sweep(sweep(), sweeps()) -> {hermod_handles:exports(), sweeps()}.
sweep(newest, Sweeps = #sweeps{newest = Newest}) ->
    start_young(?YOUNG_MS, Newest),
    {[], keep_sweeping(collect(Sweeps#sweeps{newest = []}))};
sweep(orphans, Sweeps = #sweeps{orphans = Orphans}) ->
    start_young([1], lists:usort(Orphans)), % the VM frees a heap shortly after it reports the exit, so a second sweep follows
    {[], collect(Sweeps#sweeps{orphans = []})};
sweep({young, Delays, Numbers}, Sweeps) ->
    case {find_dead(Numbers, Sweeps), Delays} of
        {{Dead, [_ | _] = Alive}, [Ms | Later]} -> later(Ms, {young, Later, Alive}), {Dead, Sweeps};
        {{Dead, _}, _} -> {Dead, Sweeps}
    end;
sweep({all, After}, Sweeps = #sweeps{handles = Handles}) ->
    case After of
        ?BEFORE_FIRST -> garbage_collect();
        _ -> true
    end,
    case next_numbers(After, ?CHUNK, Handles, []) of
        [] ->
            {[], keep_sweeping(Sweeps#sweeps{is_sweeping_all = false})};
        [Last | _] = Chunk ->
            self() ! {?MODULE, {all, Last}},
            {element(1, find_dead(Chunk, Sweeps)), Sweeps}
    end.

%% Like sweep/2, for the handles of the newest objects.
-spec sweep_latest(sweeps()) -> hermod_handles:exports().
sweep_latest(Sweeps = #sweeps{exports = Table}) ->
    case ets:select_reverse(Table, [{{'$1', '_'}, [], ['$1']}], ?LATEST) of
        '$end_of_table' -> [];
        {Latest, _} -> sweep_now(Latest, Sweeps)
    end.

-spec sweep_now([non_neg_integer()], sweeps()) -> hermod_handles:exports().
sweep_now(Numbers, Sweeps) ->
    collect_young(),
    element(1, find_dead(Numbers, Sweeps)).

start_young(_, []) ->
    ok;
start_young(Delays, Numbers) ->
    {Chunk, Rest} = try lists:split(?CHUNK, Numbers) catch error:badarg -> {Numbers, []} end,
    self() ! {?MODULE, {young, Delays, Chunk}},
    start_young(Delays, Rest).

%% A full collection takes time in proportion to the owner's callers, so it is limited to a share of the owner's time. A minor one misses only a handle
%% that has reached the old heap. The next sweep of all handles finds that one.
collect(Sweeps = #sweeps{full_gc_at = At}) ->
    case erlang:monotonic_time() of
        Began when Began >= At ->
            garbage_collect(),
            Now = erlang:monotonic_time(),
            Sweeps#sweeps{full_gc_at = Now + ?FULL_GC_PAUSE * (Now - Began)};
        _ ->
            collect_young(),
            Sweeps
    end.

collect_young() -> garbage_collect(self(), [{type, minor}]).

%% Returns the numbers in descending order.
next_numbers(After, Left, Handles, Found) ->
    case Left > 0 andalso hermod_handles:next(After, Handles) of
        Number when is_integer(Number) -> next_numbers(Number, Left - 1, Handles, [Number | Found]);
        _ -> Found
    end.

%% This is a fold, because each exception inside a list comprehension would walk its whole stack.
find_dead(Numbers, #sweeps{handles = Handles, exports = Table}) ->
    Result = lists:foldl(fun(Number, {Dead, Alive}) ->
        case hermod_handles:delete_if_dead(Number, Handles) of
            true -> {ets:take(Table, Number) ++ Dead, Alive};
            false -> {Dead, [Number | Alive]}
        end
    end, {[], []}, Numbers),
    collect_young(), % the decoded references would keep their handles alive
    Result.
