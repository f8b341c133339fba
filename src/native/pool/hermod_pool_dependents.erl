%% @private
%% Decides when a pool's `dependents' stop and start, and what waits for them meanwhile.
%% The process of hermod_dependents stops and starts them.
-module(hermod_pool_dependents).
-export([new/1, pid/1, is_stopping/1, lose/3, defer/4, handle/3, start/1, close/1]).
-export_type([dependents/0, event/0]).

-type workers() :: hermod_pool_workers:workers().
-type deferred() :: {hermod_slot:effect(), Slot :: pos_integer()}.
-type event() :: stopped | process_exited.

-record(dependents, {
    pid :: pid() | undefined,
    status = none :: none | running | stopping | stopped,
    deferred = [] :: [deferred()] % the newest first
}).
-opaque dependents() :: #dependents{}.

-spec new(hermod_pool:context()) -> dependents().
new(Context = #{options := #{dependents := [_ | _]}}) ->
    #dependents{pid = start_process(Context), status = running};
new(_) ->
    #dependents{}.

start_process(#{options := #{dependents := Names}, output := Output}) ->
    hermod_dependents:start_link(Names, Output).

-spec pid(dependents()) -> pid() | undefined.
pid(#dependents{pid = Pid}) -> Pid.

-spec is_stopping(dependents()) -> boolean().
is_stopping(#dependents{status = Status}) -> Status =:= stopping.

%% A worker can serve no longer. Dependents may call the library while they stop. These calls have
%% to fail, or they would wait for the next worker, which waits for the dependents.
-spec lose(hermod_pool_workers:id(), dependents(), workers()) -> {dependents(), workers()}.
lose(Id, Dependents = #dependents{status = Status}, Workers) ->
    case hermod_pool_workers:status(Id, Workers) of
        serving when Status =:= running; Status =:= stopping ->
            Stopping = stop(Dependents),
            {Stopping, hermod_pool_workers:refuse(restarting, Workers)};
        _ ->
            {Dependents, Workers}
    end.

%% Dependents stop while the old worker still serves them, and before the next one does.
-spec defer(hermod_slot:effect(), Slot :: pos_integer(), dependents(), workers()) ->
          {deferred, dependents()} | now.
defer({retire, Id} = Effect, Slot, Dependents = #dependents{status = running}, Workers) ->
    case hermod_pool_workers:status(Id, Workers) of
        serving -> defer(Effect, Slot, stop(Dependents), Workers);
        _ -> now
    end;
defer({Change, _} = Effect, Slot, Dependents = #dependents{status = stopping}, _)
        when Change =:= retire; Change =:= serve ->
    Deferred = [{Effect, Slot} | Dependents#dependents.deferred],
    {deferred, Dependents#dependents{deferred = Deferred}};
defer(_, _, _, _) ->
    now.

%% Returns the effects that are now due, the oldest first.
-spec handle(event(), dependents(), workers()) -> {[deferred()], dependents(), workers()}.
handle(stopped, Dependents = #dependents{status = stopping, deferred = Deferred}, Workers) ->
    HasWorker = fun({{_Change, Id}, _Slot}) -> hermod_pool_workers:exists(Id, Workers) end,
    Due = lists:filter(HasWorker, lists:reverse(Deferred)),
    Stopped = Dependents#dependents{status = stopped, deferred = []},
    {Due, Stopped, hermod_pool_workers:refuse(keep, Workers)};
handle(process_exited, Dependents, Workers) ->
    Pid = start_process(hermod_pool_workers:context(Workers)),
    handle(stopped, Dependents#dependents{pid = Pid}, Workers);
handle(_, Dependents, Workers) ->
    {[], Dependents, Workers}.

stop(Dependents = #dependents{status = running, pid = Pid}) ->
    hermod_dependents:stop_all(Pid),
    Dependents#dependents{status = stopping};
stop(Dependents) ->
    Dependents.

-spec start(dependents()) -> dependents().
start(Dependents = #dependents{status = stopped, pid = Pid}) ->
    hermod_dependents:start_all(Pid),
    Dependents#dependents{status = running};
start(Dependents) ->
    Dependents.

-spec close(dependents()) -> true.
close(#dependents{pid = undefined}) -> true;
close(#dependents{pid = Pid}) -> exit(Pid, shutdown).
