%% @private
%% Handles: terms that stand for objects in a worker. c_src/otp/typed/handles.h is the other end.
%%
%% A handle is the reference of an atomics array that holds the numbers of its child, its worker and its object. So the VM's garbage collector tracks a
%% handle like a NIF's resource. On the wire, a handle is a reference of the node handle@hermod with the object's number.
%%
%% A worker's connection has a table of the worker's handles. The table keeps only the id bytes of each reference, as a
%% weak reference. Decoding them gives a working handle while any process holds it, and a dead one afterwards. A sweep
%% finds the dead handles, and the connection reports them to the worker.
%%
%% Young handles are swept soon, and old ones rarely. When a caller exits, the handles that it got last are swept at once. Before a call
%% of a NIF library, the connection also sweeps the latest handles. No timer runs while there are no handles.
-module(hermod_handles).
-export([child_number/1, child_of/1, to_wire/2]).
-export([new/2, count/1, made/1, from_wire/2, watch/2, holder_exited/2, sweep_soon/2, sweep/2, sweep_latest/1]).
-export_type([table/0, sweep/0]).

-include("hermod_dist.hrl").

-record(table, {
    child :: pos_integer(),
    worker :: pos_integer(),
    entries :: ets:table() | undefined,   % {Number, weak(), Exports}; created with the first handle
    made = 0 :: non_neg_integer(),
    newest = [] :: [pos_integer()],       % the handles for which no sweep has been started yet
    last = [] :: [pos_integer()],         % the handles in the last term that from_wire/2 converted
    holders = #{} :: #{pid() => [pos_integer()]},
    orphans = [] :: [pos_integer()],      % the handles of holders that have exited, for the next sweep
    is_sweeping_all = false :: boolean(),
    full_gc_at = erlang:monotonic_time() :: integer() % the earliest time for the next full garbage collection
}).
-opaque table() :: #table{}.

-type weak() :: binary().
%% The owner of a table receives {hermod_handles, sweep()}, and passes it to sweep/2.
-opaque sweep() :: newest | orphans | {young, DelaysMs :: [pos_integer()], [pos_integer()]} | {all, After :: integer()}.

%% The indexes of a handle's array
-define(MARK, 1).
-define(CHILD, 2).
-define(WORKER, 3).
-define(NUMBER, 4).
-define(IS_HANDLE, 16#6865726d6f6448). % distinguishes handles from other arrays

-define(FIRST_MS, 2).
-define(YOUNG_MS, [5, 20, 100, 300]).
-define(OLD_MS, 1000).
-define(OLD_PER_MS, 20).  % full sweeps pause at least 1 ms for this many handles, so they take at most a few percent of a core
-define(CHUNK, 500).      % how many handles a sweep checks before the owner does other work
-define(PER_HOLDER, 32).
-define(LATEST, 8).       % how many handles sweep_latest/1 checks; each adds some tenths of a microsecond to every call
-define(FULL_GC_PAUSE, 30). % the pause after a full garbage collection, as a multiple of its duration
-define(WEAK_BYTES, 12).
-define(BEFORE_FIRST, -1). % where a sweep of all handles starts: below every handle's number

%% ---- used by callers

%% Returns the number of the child with this name. The number outlives the child, so a restarted child recognizes old handles as stale.
-spec child_number(hermod:name()) -> pos_integer().
child_number(Name) ->
    case persistent_term:get({?MODULE, number, Name}, undefined) of
        undefined ->
            Number = erlang:unique_integer([positive]),
            persistent_term:put({?MODULE, name, Number}, Name),
            persistent_term:put({?MODULE, number, Name}, Number),
            Number;
        Number ->
            Number
    end.

%% Returns the name of the child that created this handle.
-spec child_of(term()) -> {ok, hermod:name()} | error.
child_of(Term) ->
    case is_handle(Term) of
        true -> {ok, persistent_term:get({?MODULE, name, atomics:get(Term, ?CHILD)})};
        false -> error
    end.

is_handle(Term) ->
    try atomics:get(Term, ?MARK) =:= ?IS_HANDLE catch error:badarg -> false end.

%% Replaces this child's handles in a term by their wire form. Returns the workers that they belong to.
-spec to_wire(term(), Child :: pos_integer()) -> {term(), Workers :: [pos_integer()]}.
to_wire(Term, Child) ->
    hermod_terms:mapfold_references(fun(Reference, Workers) ->
        case is_handle(Reference) andalso atomics:get(Reference, ?CHILD) =:= Child of
            true ->
                Wire = binary_to_term(<<?VERSION, ?HANDLE_REF(0, (atomics:get(Reference, ?NUMBER)))>>),
                {Wire, ordsets:add_element(atomics:get(Reference, ?WORKER), Workers)};
            false ->
                {Reference, Workers}
        end
    end, [], Term).

%% ---- used by a worker's connection

-spec new(Child :: pos_integer(), Worker :: pos_integer()) -> table().
new(Child, Worker) ->
    #table{child = Child, worker = Worker}.

-spec count(table()) -> non_neg_integer().
count(#table{entries = undefined}) -> 0;
count(#table{entries = Entries}) -> ets:info(Entries, size).

%% Returns how many handles have been created for this worker so far.
-spec made(table()) -> non_neg_integer().
made(#table{made = Made}) -> Made.

%% Replaces the wire forms in a term from the worker by handles. An object that still has a handle gets the same one.
-spec from_wire(term(), table()) -> {term(), table()}.
from_wire(Term, Table = #table{entries = undefined}) ->
    from_wire(Term, Table#table{entries = ets:new(?MODULE, [ordered_set, private])});
from_wire(Term, Table) ->
    hermod_terms:mapfold_references(fun
        (Reference, T) when node(Reference) =:= ?HANDLE_NODE ->
            <<Exports:32, Number:64>> = weak(Reference), % the worker does not count a handle that it only echoes
            import(Number, min(1, Exports), T#table{last = [Number | T#table.last]});
        (Reference, T) ->
            {Reference, T}
    end, Table#table{last = []}, Term).

%% Notes that this process gets the last term from from_wire/2. When it exits, the table's owner receives
%% {hermod_handles, _, process, Pid, _}, and has to call holder_exited/2.
-spec watch(pid(), table()) -> table().
watch(Pid, Table = #table{last = Last, holders = Holders}) ->
    _ = is_map_key(Pid, Holders) orelse erlang:monitor(process, Pid, [{tag, ?MODULE}]),
    Table#table{last = [], holders = Holders#{Pid => lists:sublist(Last ++ maps:get(Pid, Holders, []), ?PER_HOLDER)}}.

%% Starts a sweep of the handles of an exited process. All exits that are already in the owner's mailbox share that sweep.
-spec holder_exited(pid(), table()) -> table().
holder_exited(Pid, Table = #table{holders = Holders, orphans = Orphans}) ->
    _ = Orphans =:= [] andalso (self() ! {?MODULE, orphans}),
    Table#table{holders = maps:remove(Pid, Holders), orphans = maps:get(Pid, Holders, []) ++ Orphans}.

import(Number, Exports, Table = #table{entries = Entries}) ->
    {Known, Before} = case ets:lookup(Entries, Number) of
        [{_, Weak, Count}] -> {strong(Weak), Count};
        [] -> {dead, 0}
    end,
    {Handle, Table1} = case Known of
        dead -> {make(Number, Table), note_newest(Number, Table)};
        _ -> {Known, Table}
    end,
    ets:insert(Entries, {Number, binary:copy(weak(Handle)), Before + Exports}),
    {Handle, Table1}.

make(Number, #table{child = Child, worker = Worker}) ->
    Handle = atomics:new(?NUMBER, [{signed, false}]),
    atomics:put(Handle, ?MARK, ?IS_HANDLE),
    atomics:put(Handle, ?CHILD, Child),
    atomics:put(Handle, ?WORKER, Worker),
    atomics:put(Handle, ?NUMBER, Number),
    Handle.

note_newest(Number, Table = #table{made = Made}) ->
    make_young(Number, Table#table{made = Made + 1}).

make_young(Number, Table = #table{newest = Newest}) ->
    _ = Newest =:= [] andalso later(?FIRST_MS, newest),
    Table#table{newest = [Number | Newest]}.

%% Sweeps the handles among these references as if they were new. The table's owner calls this for handles that it has itself held for a while.
-spec sweep_soon([reference()], table()) -> table().
sweep_soon(References, Table = #table{worker = Worker, child = Child}) ->
    Own = [Handle || Handle <- References, is_handle(Handle), atomics:get(Handle, ?CHILD) =:= Child, atomics:get(Handle, ?WORKER) =:= Worker],
    Numbers = [atomics:get(Handle, ?NUMBER) || Handle <- Own],
    lists:foldl(fun make_young/2, Table, ordsets:subtract(lists:usort(Numbers), lists:usort(Table#table.newest))).

%% ---- weak references

%% The weak form omits the node, which changes with Node.start/2.
-spec weak(reference()) -> weak().
weak(Reference) ->
    Bytes = term_to_binary(Reference),
    binary_part(Bytes, byte_size(Bytes), -?WEAK_BYTES).

strong(Weak) ->
    {Node, Creation} = Identity = identity(),
    Name = atom_to_binary(Node),
    Reference = binary_to_term(<<?VERSION, ?NEWER_REFERENCE_EXT, 3:16, ?ATOM_UTF8_EXT, (byte_size(Name)):16, Name/binary, Creation:32, Weak/binary>>),
    case is_handle(Reference) of
        true -> Reference;
        false -> case identity() of Identity -> dead; _ -> strong(Weak) end
    end.

identity() -> {node(), erlang:system_info(creation)}.

%% ---- sweeps

later(Ms, Sweep) -> erlang:send_after(Ms, self(), {?MODULE, Sweep}).

%% Returns the objects that have lost their handles, each with its count of exports. Collects the owner's garbage, which would keep handles alive.
-spec sweep(sweep(), table()) -> {[{Number :: pos_integer(), Exports :: non_neg_integer()}], table()}.
sweep(newest, Table = #table{newest = Newest}) ->
    start_young(?YOUNG_MS, Newest),
    {[], keep_sweeping_all(collect(Table#table{newest = []}))};
sweep(orphans, Table = #table{orphans = Orphans}) ->
    start_young([1], lists:usort(Orphans)), % the VM frees a heap shortly after it reports the exit, so a second sweep follows
    {[], collect(Table#table{orphans = []})};
sweep({young, Delays, Numbers}, Table = #table{entries = Entries}) ->
    {Dead, Alive} = find_dead([Entry || Number <- Numbers, Entry <- ets:lookup(Entries, Number)], Entries),
    _ = [later(hd(Delays), {young, tl(Delays), Alive}) || Alive =/= [], Delays =/= []],
    {Dead, Table};
sweep({all, After}, Table = #table{entries = Entries}) ->
    _ = After =:= ?BEFORE_FIRST andalso garbage_collect(),
    case next_entries(After, ?CHUNK, Entries, []) of
        [] ->
            {[], keep_sweeping_all(Table#table{is_sweeping_all = false})};
        [{Last, _, _} | _] = Chunk ->
            self() ! {?MODULE, {all, Last}},
            {element(1, find_dead(Chunk, Entries)), Table}
    end.

%% Like sweep/2, for the handles of the newest objects. It is quick enough to run before each call.
-spec sweep_latest(table()) -> [{Number :: pos_integer(), Exports :: non_neg_integer()}].
sweep_latest(#table{entries = undefined}) ->
    [];
sweep_latest(#table{entries = Entries}) ->
    case ets:select_reverse(Entries, [{'_', [], ['$_']}], ?LATEST) of
        '$end_of_table' ->
            [];
        {Latest, _} ->
            collect_young(),
            element(1, find_dead(Latest, Entries))
    end.

start_young(_, []) ->
    ok;
start_young(Delays, Numbers) ->
    {Chunk, Rest} = try lists:split(?CHUNK, Numbers) catch error:badarg -> {Numbers, []} end,
    self() ! {?MODULE, {young, Delays, Chunk}},
    start_young(Delays, Rest).

%% A full collection takes time in proportion to the owner's callers, so it is limited to a share of the owner's time. A minor one misses only a handle
%% that has reached the old heap. The next sweep of all handles finds that one.
collect(Table = #table{full_gc_at = At}) ->
    case erlang:monotonic_time() of
        Began when Began >= At ->
            garbage_collect(),
            Now = erlang:monotonic_time(),
            Table#table{full_gc_at = Now + ?FULL_GC_PAUSE * (Now - Began)};
        _ ->
            collect_young(),
            Table
    end.

collect_young() -> garbage_collect(self(), [{type, minor}]).

keep_sweeping_all(Table = #table{is_sweeping_all = IsSweeping}) ->
    case count(Table) of
        Count when Count > 0, not IsSweeping ->
            later(max(?OLD_MS, Count div ?OLD_PER_MS), {all, ?BEFORE_FIRST}),
            Table#table{is_sweeping_all = true};
        _ ->
            Table
    end.

%% Returns the entries in descending order.
next_entries(After, Left, Entries, Found) ->
    case Left > 0 andalso ets:next(Entries, After) of
        Number when is_integer(Number) -> next_entries(Number, Left - 1, Entries, ets:lookup(Entries, Number) ++ Found);
        _ -> Found
    end.

%% Deletes the dead entries. This is a fold, because each exception inside a list comprehension would walk its whole stack.
find_dead(Chunk, Entries) ->
    Result = lists:foldl(fun({Number, Weak, Exports}, {Dead, Alive}) ->
        case strong(Weak) of
            dead -> ets:delete(Entries, Number), {[{Number, Exports} | Dead], Alive};
            _ -> {Dead, [Number | Alive]}
        end
    end, {[], []}, Chunk),
    collect_young(), % the decoded references would keep their handles alive
    Result.
