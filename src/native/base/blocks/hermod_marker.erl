%% @private
%% A marker is a process that stands for one block. The block has members while its marker lives.
%% The marker of a block that has lost its worker lives for another minute, so that the members'
%% calls fail. It does not depend on the pool, whose restart is one way to lose a worker.
-module(hermod_marker).
-export([scope/1, any_alive/1, start/2, finish/2, read/1]).
-export([init/4]).
-export_type([scope/0, block/0, outcome/0]).

%% Identifies a child across restarts, and counts its markers.
-type scope() :: {Child :: pos_integer(), atomics:atomics_ref(), Index :: pos_integer()}.
-type block() :: {scope(), Worker :: pos_integer(), Marker :: pid()}.
-type outcome() :: ended | failed.

-define(FAILED_MS, 60000).
-define(COUNTERS, 1024).

-spec scope(hermod:name() | undefined) -> scope().
scope(Name) ->
    Child = hermod_children:number(Name),
    {Child, counters(), 1 + Child rem ?COUNTERS}.

%% All pools have to get the same array. A registered name is the lock for creating it.
-spec counters() -> atomics:atomics_ref().
counters() ->
    case persistent_term:get(?MODULE, undefined) of
        undefined ->
            {_, Monitor} = spawn_monitor(fun create_counters/0),
            receive {'DOWN', Monitor, _, _, _} -> counters() end;
        Counters ->
            Counters
    end.

-spec create_counters() -> ok.
create_counters() ->
    try register(?MODULE, self()) andalso persistent_term:get(?MODULE, undefined) of
        undefined -> persistent_term:put(?MODULE, atomics:new(?COUNTERS, []));
        _ -> ok
    catch
        error:badarg -> ok
    end.

%% Children may share a counter, so only `false' is certain.
-spec any_alive(scope()) -> boolean().
any_alive({_, Counters, Index}) -> atomics:get(Counters, Index) > 0.

%% Starts the marker of the calling process's block. The marker's parent exits at once. Otherwise
%% code that follows both callers and parents, such as ProcessTree, would go in circles.
-spec start(scope(), Worker :: pos_integer()) -> {ok, pid()} | error.
start(Scope, Worker) ->
    Owner = self(),
    Tag = make_ref(),
    try spawn_monitor(fun() -> Owner ! {Tag, spawn_marker(Owner, Scope, Worker)} end) of
        {_, Monitor} ->
            receive {'DOWN', Monitor, _, _, _} -> ok end,
            receive {Tag, Result} -> Result after 0 -> error end
    catch
        error:system_limit -> error
    end.

spawn_marker(Owner, Scope, Worker) ->
    %% An application that stops kills the processes of its group.
    group_leader(whereis(init), self()),
    try spawn_monitor(?MODULE, init, [self(), Owner, Scope, Worker]) of
        {Marker, Monitor} ->
            receive
                {Marker, ready} -> {ok, Marker};
                {'DOWN', Monitor, _, _, _} -> error
            end
    catch
        error:system_limit -> error
    end.

-spec finish(pid(), outcome()) -> ok.
finish(Marker, ended) ->
    Monitor = monitor(process, Marker),
    Marker ! {?MODULE, ended},
    receive {'DOWN', Monitor, _, _, _} -> ok end;
finish(Marker, failed) ->
    Marker ! {?MODULE, failed},
    ok.

%% Returns the block of a live marker, and nothing for any other term.
-spec read(term()) -> [block()].
read(Pid) ->
    case hermod_lineage:is_local(Pid) andalso process_info(Pid, initial_call) of
        {initial_call, {?MODULE, init, 4}} -> maps:values(hermod_lineage:read(Pid, [?MODULE]));
        _ -> []
    end.

-spec init(Parent :: pid(), Owner :: pid(), scope(), Worker :: pos_integer()) -> ok.
init(Parent, Owner, Scope = {_, Counters, Index}, Worker) ->
    put(?MODULE, {Scope, Worker, self()}),
    atomics:add(Counters, Index, 1),
    Monitor = monitor(process, Owner),
    Parent ! {self(), ready},
    receive
        {?MODULE, ended} -> ok;
        {?MODULE, failed} -> linger(Monitor);
        {'DOWN', Monitor, _, _, _} -> linger(Monitor)
    end,
    atomics:sub(Counters, Index, 1).

linger(Monitor) ->
    demonitor(Monitor, [flush]),
    garbage_collect(), % the owner's exit reason may hold an upload
    receive {?MODULE, ended} -> ok after ?FAILED_MS -> ok end.
