%% @private
%% Decides when a pool's `dependents' stop and start, and what waits for them meanwhile.
%% The process of hermod_dependents stops and starts them.
%%
%%   running    they run, or are starting
%%   stopping   they stop for a planned replacement, which waits for them
%%   lost       they stop after a loss. The next worker does not wait, because their supervisor
%%              may be in a child's init/1, which waits for that worker
%%   stopped    until the next worker serves
-module(hermod_pool_dependents).
-export([new/1, pid/1, has_deferred/1, defer/4, handle/3, close/1]).
-export_type([dependents/0, event/0]).

-type workers() :: hermod_pool_workers:workers().
-type deferred() :: {hermod_slot:effect(), Slot :: pos_integer()}.
-type event() ::
    {lost | hung | last_call | drain_is_over | retiring | exited, hermod_roster:id()}
  | {restart, Replaced :: hermod_roster:id()}
  | served
  | no_successor
  | resume
  | {asked | stopped, hermod_dependents:request()}
  | {gate, hermod_gate:event()}
  | process_exited.

-record(dependents, {
    pid :: pid() | undefined,
    status = none :: none | running | stopping | lost | stopped,
    request :: hermod_dependents:request() | undefined,
    has_worker = false :: boolean(), % whether a worker has taken over from the last one that left
    gate = hermod_gate:new() :: hermod_gate:gate(),
    deferred = [] :: [deferred()]    % the newest first
}).
-opaque dependents() :: #dependents{}.

-spec new(hermod_pool:context()) -> dependents().
new(#{loss := none}) -> #dependents{};
new(Context) -> #dependents{pid = start_process(Context), status = running}.

start_process(#{options := Options, output := Output}) ->
    hermod_dependents:start_link(Options, Output).

-spec pid(dependents()) -> pid() | undefined.
pid(#dependents{pid = Pid}) -> Pid.

-spec has_deferred(dependents()) -> boolean().
has_deferred(#dependents{deferred = Deferred}) -> Deferred =/= [].

%% Dependents stop while the old worker still serves them, and before the next one does.
-spec defer(hermod_slot:effect(), Slot :: pos_integer(), dependents(), workers()) ->
          {deferred, dependents()} | now.
defer({retire, Id} = Effect, Slot, Dependents = #dependents{status = running}, Workers) ->
    case has_live_handles(Id, Workers) andalso may_have_state(Id, Workers) of
        true ->
            Context = hermod_pool_workers:context(Workers),
            Request = hermod_dependents:stop_in_order(pid(Dependents), Context),
            Stopping = Dependents#dependents{status = stopping, request = Request,
                                             has_worker = false},
            defer(Effect, Slot, Stopping, Workers);
        false ->
            now
    end;
defer({Change, _} = Effect, Slot, Dependents = #dependents{status = stopping}, _)
        when Change =:= retire; Change =:= serve ->
    Deferred = [{Effect, Slot} | Dependents#dependents.deferred],
    {deferred, Dependents#dependents{deferred = Deferred}};
defer(_, _, _, _) ->
    now.

%% A package's own dependents keep nothing but handles.
may_have_state(Id, Workers) ->
    #{dependents := Listed} = hermod_pool_workers:options(Workers),
    #{handles := Handles} = hermod_pool_workers:describe(Id, Workers),
    Listed =/= [] orelse Handles > 0.

%% Returns the effects that are now due, the oldest first.
-spec handle(event(), dependents(), workers()) -> {[deferred()], dependents()}.
handle({stopped, Request}, Dependents = #dependents{request = Request}, Workers) ->
    stopped(Dependents, Workers);
handle(resume, Dependents = #dependents{status = lost}, Workers) ->
    take_deferred(Dependents, Workers);
handle(process_exited, Dependents = #dependents{status = Status}, Workers) ->
    Replaced = Dependents#dependents{pid = start_process(hermod_pool_workers:context(Workers))},
    case Status of
        running -> {[], Replaced};
        _ -> stopped(Replaced, Workers)
    end;
handle(Event, Dependents, Workers) ->
    {[], update(Event, Dependents, Workers)}.

update({lost, Id}, Dependents, Workers) ->
    case has_live_handles(Id, Workers) of
        true -> lose(leave(Id, Dependents, Workers), Workers);
        false -> Dependents
    end;
update({restart, Id}, Dependents, Workers) -> % the current worker is about to leave too
    update({lost, Id}, Dependents#dependents{has_worker = false}, Workers);
update(no_successor, Dependents, Workers) ->
    case serving(Workers) of
        [] -> Dependents;
        _ -> update(served, Dependents, Workers)
    end;
update({hung, Id}, Dependents, Workers) ->
    case is_integer(slot(Id, Workers)) of
        true -> lose(leave(Id, Dependents, Workers), Workers);
        false -> Dependents
    end;
update({last_call, Id}, Dependents, Workers) ->
    case hermod_drain:follows_max_calls(hermod_pool_workers:options(Workers)) of
        true -> Dependents;
        false -> lose(leave(Id, Dependents, Workers), Workers)
    end;
update({drain_is_over, Id}, Dependents, Workers) ->
    lose(leave(Id, Dependents, Workers), Workers);
update({retiring, Id}, Dependents, Workers) ->
    leave(Id, Dependents, Workers);
update({exited, Id}, Dependents, Workers) ->
    open_gate(Id, update({lost, Id}, Dependents, Workers));
update(served, Dependents, _) ->
    start(Dependents#dependents{has_worker = true});
update({asked, Request}, Dependents = #dependents{request = Request}, _) ->
    open_gate(dependents, Dependents);
update({gate, Event}, Dependents = #dependents{gate = Gate}, _) ->
    Dependents#dependents{gate = hermod_gate:handle(Event, Gate)};
update(_, Dependents, _) -> % the event is about an earlier request
    Dependents.

%% The worker's handles become stale.
leave(Id, Dependents = #dependents{has_worker = HasWorker}, Workers) ->
    IsLeft = HasWorker andalso lists:member(slot(Id, Workers), [slot(Other, Workers) || Other <- serving(Workers) -- [Id]]),
    close_gate(Id, Dependents#dependents{has_worker = IsLeft}).

lose(Dependents = #dependents{status = Status}, _) when Status =:= none; Status =:= stopped ->
    Dependents;
lose(Dependents = #dependents{pid = Pid}, Workers) ->
    Context = hermod_pool_workers:context(Workers),
    #{loss := Loss, options := #{dependents := Listed}} = Context,
    Pids = lists:filter(fun is_pid/1, lists:map(fun hermod_dependents_search:where/1, Listed)),
    hermod_loss:add(Pids ++ [{application, Name} || Name <- Listed], Loss),
    Request = hermod_dependents:stop_at_once(Pid, Context),
    self() ! {hermod_dependents, resume}, % by then the pool has forgotten a worker that has exited
    close_gate(dependents, Dependents#dependents{status = lost, request = Request}).

stopped(Dependents, Workers) ->
    #{loss := Loss} = hermod_pool_workers:context(Workers),
    hermod_loss:clear(Loss),
    Stopped = open_gate(dependents, Dependents#dependents{status = stopped}),
    take_deferred(start(Stopped), Workers).

take_deferred(Dependents = #dependents{deferred = Deferred}, Workers) ->
    HasWorker = fun({{_Change, Id}, _Slot}) -> hermod_roster:exists(Id, hermod_pool_workers:roster(Workers)) end,
    {lists:filter(HasWorker, lists:reverse(Deferred)), Dependents#dependents{deferred = []}}.

start(Dependents = #dependents{status = stopped, has_worker = true, pid = Pid}) ->
    hermod_dependents:start_all(Pid),
    Dependents#dependents{status = running};
start(Dependents) ->
    Dependents.

close_gate(Cause, Dependents = #dependents{gate = Gate}) ->
    Dependents#dependents{gate = hermod_gate:close(Cause, Gate)}.

open_gate(Cause, Dependents = #dependents{gate = Gate}) ->
    Dependents#dependents{gate = hermod_gate:open(Cause, Gate)}.

has_live_handles(Id, Workers) ->
    lists:member(map_get(status, hermod_pool_workers:worker(Id, Workers)), [serving, draining]).

serving(Workers) -> hermod_roster:with_status([serving], hermod_pool_workers:roster(Workers)).

slot(Id, Workers) -> map_get(slot, hermod_pool_workers:worker(Id, Workers)).

-spec close(dependents()) -> true.
close(#dependents{pid = undefined}) -> true;
close(#dependents{pid = Pid}) -> exit(Pid, shutdown).
