%% @private
%% Finds the blocks to which a process belongs. A process that runs a block has the block's marker
%% (hermod_marker) in `$callers' and `$ancestors', so tasks and OTP processes inherit it.
%%
%% A supervised task inherits only `$callers', a server only `$ancestors', and a bare spawn
%% nothing. So a process also looks at those that have started it, and remembers the result.
-module(hermod_markers).
-export([run/2, workers/1, is_member/2]).

%% A block that a process runs itself
-record(own, {
    block :: hermod_marker:block(),
    older :: [term()],            % the links and monitors before the block
    before :: #{atom() => term()} % the inherited keys before the block
}).

-record(search, {
    seen = #{} :: #{pid() => true},
    blocks = [] :: [hermod_marker:block()],
    is_final = true :: boolean() % false if a process follows the callers that it has named itself
}).

-define(OWN, '$hermod_blocks').      % [#own{}], the innermost first
-define(FOUND, '$hermod_inherited'). % {Callers, IsFinal, [hermod_marker:block()]}
-define(KEYS, ['$callers', '$ancestors']).

%% ---- the block's process

%% Runs a fun, so that the processes which it starts belong to the block.
-spec run(hermod_marker:block(), fun(() -> Value)) -> Value.
run(Block = {_, _, Marker}, Fun) ->
    [{links, Links}, {monitors, Monitors}] = process_info(self(), [links, monitors]),
    Older = Links ++ [Pid || {process, Pid} <- Monitors],
    Before = hermod_lineage:read(self(), ?KEYS),
    Outer = put(?OWN, [#own{block = Block, older = Older, before = Before} | own()]),
    lists:foreach(fun(Key) -> put(Key, marked(Key, Marker, list(Key, Before))) end, ?KEYS),
    try
        Fun()
    after
        lists:foreach(fun(Key) -> unmark(Key, Marker, Before) end, ?KEYS),
        restore(?OWN, Outer)
    end.

%% Other code takes the first entry for the parent, and the last one for the root.
marked('$callers', Marker, []) -> [Marker, self()];
marked('$ancestors', Marker, []) -> [Marker];
marked(_, Marker, List) -> List ++ [Marker, lists:last(List)].

%% Keeps a value that the block has set.
unmark(Key, Marker, Before) ->
    Marked = marked(Key, Marker, list(Key, Before)),
    case get(Key) of
        Marked -> restore(Key, maps:get(Key, Before, undefined));
        Changed when length(Changed) > 0 -> put(Key, [Pid || Pid <- Changed, Pid =/= Marker]);
        _ -> ok
    end.

restore(Key, undefined) -> erase(Key);
restore(Key, Value) -> put(Key, Value).

own() -> hermod_lineage:list(get(?OWN)).

own_blocks() -> [Block || #own{block = Block} <- own()].

list(Key, Dictionary) -> hermod_lineage:list(maps:get(Key, Dictionary, [])).

%% ---- members

%% Returns the workers of this child's blocks to which the calling process belongs.
-spec workers(hermod_marker:scope()) -> [pos_integer()].
workers(Scope) ->
    Blocks = own_blocks() ++ inherited(),
    [Worker || {Its, Worker, _} <- Blocks, Its =:= Scope].

%% Returns whether a process was started in a block of this child that runs, or has just failed.
-spec is_member(pid(), hermod_marker:scope()) -> boolean().
is_member(Pid, Scope) ->
    hermod_marker:any_alive(Scope) andalso lists:keymember(Scope, 1, blocks_of(Pid)).

blocks_of(Pid) ->
    #search{blocks = Blocks} = search(Pid, #search{}),
    alive(Blocks).

%% A pooled process may get other callers for each job.
inherited() ->
    Callers = case own() of
        [] -> hermod_lineage:list(get('$callers'));
        Own -> list('$callers', (lists:last(Own))#own.before)
    end,
    case get(?FOUND) of
        {Callers, true, Blocks} -> alive(Blocks);
        {Callers, false, Blocks} -> remember(Callers, Blocks);
        _ -> remember(Callers, [])
    end.

remember(Callers, Known) ->
    Own = own_blocks(),
    #search{blocks = Found, is_final = IsFinal} = search(self(), #search{blocks = Own}),
    Blocks = alive(lists:usort(Known ++ Found) -- Own),
    put(?FOUND, {Callers, IsFinal, Blocks}),
    Blocks.

alive(Blocks) -> [Block || Block = {_, _, Marker} <- Blocks, is_process_alive(Marker)].

%% ---- the search

search(Pid, Search = #search{seen = Seen}) ->
    case hermod_lineage:is_local(Pid) andalso not is_map_key(Pid, Seen) of
        true -> visit(Pid, Search#search{seen = Seen#{Pid => true}});
        false -> Search
    end.

visit(Pid, Search) ->
    Dictionary = outside_blocks(Pid),
    Callers = list('$callers', Dictionary),
    Parent = hermod_lineage:parent(Pid),
    Starters = [Parent | Callers ++ list('$ancestors', Dictionary)],
    case kind(Callers, Parent, Dictionary) of
        supervised_task ->
            search_all(Callers, Search);
        inheriting ->
            search_all(Starters, Search);
        bare ->
            search_all(Starters, guess(Pid, [Parent], Search));
        following ->
            Named = Callers ++ [Parent || not is_map_key('$ancestors', Dictionary)],
            search_all(Starters, guess(Pid, Named, Search#search{is_final = false}))
    end.

search_all(Pids, Search) ->
    Blocks = lists:flatmap(fun hermod_marker:read/1, Pids),
    Starters = Pids -- [Marker || {_, _, Marker} <- Blocks],
    lists:foldl(fun search/2, add(Blocks, Search), Starters).

add(Blocks, Search) -> Search#search{blocks = Blocks ++ Search#search.blocks}.

%% The blocks that a process runs now say nothing about the processes that it has started earlier.
outside_blocks(Pid) ->
    case hermod_lineage:read(Pid, [?OWN, '$initial_call' | ?KEYS]) of
        Dictionary = #{?OWN := Own} ->
            #own{before = Before} = lists:last(Own),
            maps:merge(maps:without(?KEYS, Dictionary), Before);
        Dictionary ->
            Dictionary
    end.

%% A task gets its callers at its start. Any other process has named them itself, and follows them.
kind([Caller | _], Parent, Dictionary) when Caller =/= Parent ->
    case {hermod_lineage:read(Parent, ['$initial_call']), Dictionary} of
        {#{'$initial_call' := {supervisor, 'Elixir.Task.Supervisor', _}}, _} -> supervised_task;
        {#{'$initial_call' := {supervisor, _, _}}, _} -> following;
        {_, #{'$initial_call' := {_, init, 1}}} -> following;
        {_, #{'$ancestors' := _}} -> inheriting;
        _ -> following
    end;
kind(_, _, #{'$ancestors' := _}) ->
    inheriting;
kind(_, _, _) ->
    bare.

%% The VM does not tell when a process was started. One that inherits nothing counts as older than
%% a block if the block's process already had a link or a monitor to it. It is also older if the
%% search has reached it from an older block.
guess(Pid, Starters, Search = #search{blocks = Nearer}) ->
    Blocks = [Block || Starter <- lists:usort(Starters) -- [Pid],
                       #own{block = Block = {_, Worker, _}, older = Older} <- own(Starter),
                       not lists:member(Pid, Older),
                       lists:all(fun({_, Other, _}) -> Other > Worker end, Nearer)],
    add(Blocks, Search).

own(Pid) -> list(?OWN, hermod_lineage:read(Pid, [?OWN])).
