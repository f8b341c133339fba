%% @private
%% A process is pinned to a worker while it sets that worker up, or belongs to that worker's block.
%% The processes that a set-up starts share its pin. hermod_markers finds the members of a block.
-module(hermod_pins).
-export([new/1, scope/1, find/1, blocks/1, pin/3, unpin/2, run_block/3]).
-export_type([pins/0, pin/0]).

-record(pins, {
    scope :: hermod_marker:scope(),
    setups :: ets:table(), % {pid(), pin()}
    owners :: ets:table()  % {pid(), Worker}, in case a block erases its process dictionary
}).
-opaque pins() :: #pins{}.

-type pin() :: {setup | block, Worker :: pos_integer()}.

%% Called by the pool.
-spec new(hermod:name() | undefined) -> pins().
new(Name) ->
    #pins{scope = hermod_marker:scope(Name),
          setups = ets:new(hermod_setup_pins, [public]),
          owners = ets:new(hermod_block_pins, [public, bag])}.

-spec scope(pins()) -> hermod_marker:scope().
scope(#pins{scope = Scope}) -> Scope.

%% Returns the pin of the calling process. The newest worker wins: blocks nest, a set-up may run a
%% block, and a block may start the pool.
-spec find(pins()) -> pin() | none.
find(Pins) ->
    case {setups(Pins), blocks(Pins)} of
        {[], []} ->
            none;
        {Setups, Blocks} ->
            Found = Setups ++ [{block, Worker} || Worker <- Blocks],
            lists:last(lists:keysort(2, Found))
    end.

setups(#pins{setups = Setups}) ->
    case ets:info(Setups, size) of
        0 -> [];
        _ -> hermod_lineage:first(fun(Pid) -> lookup(Setups, Pid) end)
    end.

%% Returns the workers of all blocks to which the calling process belongs.
-spec blocks(pins()) -> [pos_integer()].
blocks(#pins{scope = Scope, owners = Owners}) ->
    case hermod_marker:any_alive(Scope) of
        true -> lookup(Owners, self()) ++ hermod_markers:workers(Scope);
        false -> []
    end.

lookup(Table, Pid) ->
    try ets:lookup(Table, Pid) of
        Rows -> [Value || {_, Value} <- Rows]
    catch
        error:badarg -> [] % the pool has exited
    end.

%% Called by the pool for the process of a set-up.
-spec pin(pid(), pin(), pins()) -> true.
pin(Pid, Pin, #pins{setups = Setups}) -> ets:insert(Setups, {Pid, Pin}).

%% Called by the pool when the process of a set-up or a block has exited.
-spec unpin(pid(), pins()) -> true.
unpin(Pid, #pins{setups = Setups, owners = Owners}) ->
    ets:delete(Setups, Pid),
    ets:delete(Owners, Pid).

-spec run_block(hermod_marker:block(), fun(() -> Value), pins()) -> Value.
run_block(Block = {_, Worker, _}, Fun, #pins{owners = Owners}) ->
    Row = {self(), Worker},
    try ets:insert(Owners, Row) catch error:badarg -> true end,
    try
        hermod_markers:run(Block, Fun)
    after
        try ets:delete_object(Owners, Row) catch error:badarg -> true end
    end.
