%% @private
%% The workers of a pool, and which calls each of them takes. hermod_lending keeps this state.
%%
%% A worker's status says which calls it gets:
%%
%%   starting   those of its set-up
%%   serving    all
%%   isolated   those of its block, and those with its handles
%%   draining   those with its handles, and those that may make one for a process bound to it
%%   retired    the next steps of NIFs that have yielded; it is stopped when it is idle
-module(hermod_roster).
-export([new/3, add/3, remove/2, set_status/3, set_updating/3, reserve_for_block/2, refuse/2,
         finish/1, update_concurrency/2, count_call/3, check_drain/3]).
-export([numbers/1, is_member/2, status/2, route/2, pid/2, listener/2, handles/2, describe/3,
         is_concurrent/2, is_changing/2, is_finishing/1, why_stop/2]).
-export([capacity/2, takes/2, queues/4, choice/1, offers/1, refusal/2]).
-export_type([roster/0, status/0, capacity/0, description/0]).

-type status() :: starting | serving | isolated | draining | retired | stopping
                | {ended, hermod:reason()}.

%% How many calls of each class a worker runs at a time.
-type capacity() :: #{hermod_claims:class() => pos_integer()}.

-type takes() :: all | own | setup | resumed | nothing.

-type description() :: #{calls := non_neg_integer(), handles := non_neg_integer(),
                         ready := boolean(), busy := boolean()}.

-record(worker, {
    route :: hermod_route:route(),
    listener :: hermod_listener:listener(),
    status = starting :: status(),
    is_updating = false :: boolean(), % if true, it gets only the calls of its set-up for now
    is_concurrent :: boolean(),
    calls_left :: non_neg_integer() | infinity,
    why_stop = replaced :: replaced | finished,
    drain :: hermod_drain:drain() | undefined
}).

-record(roster, {
    options :: hermod_options:options(),
    capacity :: capacity(), % of a concurrent worker
    bindings :: hermod_bindings:bindings(),
    workers = #{} :: #{pos_integer() => #worker{}},
    refusal = keep :: hermod:reason() | keep,
    is_finishing = false :: boolean()
}).
-opaque roster() :: #roster{}.

-define(MAX_DRAINING, 4). % for each slot

-spec new(hermod_options:options(), capacity(), hermod_bindings:bindings()) -> roster().
new(Options, Capacity, Bindings) ->
    #roster{options = Options, capacity = Capacity, bindings = Bindings}.

%% ---- changes

-spec add(hermod_route:route(), hermod_listener:listener(), roster()) -> roster().
add(Route, Listener, Roster = #roster{options = Options}) ->
    #{max_calls := MaxCalls, is_concurrent := IsConcurrent} = Options,
    Worker = #worker{route = Route, listener = Listener, calls_left = MaxCalls,
                     is_concurrent = IsConcurrent},
    store(Worker, Roster).

-spec remove(pos_integer(), roster()) -> roster().
remove(Number, Roster = #roster{workers = Workers}) ->
    Roster#roster{workers = maps:remove(Number, Workers)}.

%% Callers see the new status through the bindings.
-spec set_status(pos_integer(), status(), roster()) -> roster().
set_status(Number, Status, Roster = #roster{options = Options, bindings = Bindings}) ->
    Worker = #worker{route = Route} = worker(Number, Roster),
    {Published, Drain} = case Status of
        draining -> {{draining, Route}, hermod_drain:new(Route, Options, now_ms())};
        _ when Status =:= serving; Status =:= isolated -> {Status, undefined};
        _ -> {gone, undefined}
    end,
    hermod_bindings:set_worker(Number, Published, Bindings),
    store(Worker#worker{status = Status, drain = Drain}, Roster).

-spec set_updating(pos_integer(), boolean(), roster()) -> roster().
set_updating(Number, IsUpdating, Roster) ->
    Worker = worker(Number, Roster),
    store(Worker#worker{is_updating = IsUpdating}, Roster).

%% max_calls does not apply to the worker of a block.
-spec reserve_for_block(pos_integer(), roster()) -> roster().
reserve_for_block(Number, Roster) ->
    Worker = worker(Number, Roster),
    store(Worker#worker{calls_left = infinity, why_stop = finished}, Roster).

%% Sets what refusal/2 returns for the calls that any worker could run.
-spec refuse(hermod:reason() | keep, roster()) -> roster().
refuse(Reason, Roster) -> Roster#roster{refusal = Reason}.

-spec finish(roster()) -> roster().
finish(Roster) -> Roster#roster{is_finishing = true}.

-spec update_concurrency(pos_integer(), roster()) -> roster().
update_concurrency(Number, Roster) ->
    Worker = worker(Number, Roster),
    case has_become_concurrent(Worker, Roster) of
        true -> store(Worker#worker{is_concurrent = true}, Roster);
        false -> Roster
    end.

%% With `size', the worker of a NIF library runs one call at a time until it has sent a resource.
has_become_concurrent(#worker{is_concurrent = true}, _) -> false;
has_become_concurrent(_, #roster{options = #{nif := undefined}}) -> false;
has_become_concurrent(#worker{route = Route}, _) -> hermod_route:had_handles(Route).

%% Counts a call towards max_calls. After its last call, the worker drains or is retired.
-spec count_call(hermod_call_info:call(), pos_integer(), roster()) -> {ok | last_call, roster()}.
count_call(#{is_setup := IsSetup, kind := Kind}, _, Roster) when IsSetup; Kind =:= resumed ->
    {ok, Roster};
count_call(_, Number, Roster = #roster{options = Options}) ->
    case worker(Number, Roster) of
        #worker{calls_left = Left} when Left =:= infinity; Left =:= 0 ->
            {ok, Roster};
        Worker = #worker{calls_left = 1} ->
            Status = case hermod_drain:follows_max_calls(Options) of
                true -> draining;
                false -> retired
            end,
            {last_call, set_status(Number, Status, store(Worker#worker{calls_left = 0}, Roster))};
        Worker = #worker{calls_left = Left} ->
            {ok, store(Worker#worker{calls_left = Left - 1}, Roster)}
    end.

%% Checks a draining worker. `idle' means that its successor may start. If the worker has handles,
%% the successor does not wait for the end of its calls.
-spec check_drain(pos_integer(), IsBusy :: boolean(), roster()) ->
          {ok | idle, roster()} | {over, hermod_drain:limit(), Handles :: non_neg_integer()}.
check_drain(Number, IsBusy, Roster = #roster{options = #{size := Size}}) ->
    Worker = #worker{route = Route, drain = Drain, calls_left = Left} = worker(Number, Roster),
    Newer = [Other || Other <- numbers(Roster), Other > Number,
                      status(Other, Roster) =:= draining, handles(Other, Roster) > 0],
    IsOneTooMany = length(Newer) >= ?MAX_DRAINING * Size,
    Checked = hermod_drain:check(Route, IsBusy, IsOneTooMany, now_ms(), Drain),
    Handles = handles(Number, Roster),
    case Checked of
        {over, Limit} ->
            {over, Limit, Handles};
        Next when Left =:= 0, Handles > 0 orelse not IsBusy ->
            {idle, store(Worker#worker{drain = Next, calls_left = infinity}, Roster)};
        Next ->
            {ok, store(Worker#worker{drain = Next}, Roster)}
    end.

%% ---- the workers

-spec numbers(roster()) -> [pos_integer()].
numbers(#roster{workers = Workers}) -> maps:keys(Workers).

-spec is_member(pos_integer(), roster()) -> boolean().
is_member(Number, #roster{workers = Workers}) -> is_map_key(Number, Workers).

-spec status(pos_integer(), roster()) -> status().
status(Number, #roster{workers = Workers}) ->
    case Workers of
        #{Number := #worker{status = Status}} -> Status;
        #{} -> {ended, stale_handle}
    end.

-spec route(pos_integer(), roster()) -> hermod_route:route().
route(Number, Roster) -> (worker(Number, Roster))#worker.route.

%% Returns the hermod_worker process.
-spec pid(pos_integer(), roster()) -> pid().
pid(Number, Roster) -> map_get(worker, route(Number, Roster)).

-spec listener(pos_integer(), roster()) -> hermod_listener:listener().
listener(Number, Roster) -> (worker(Number, Roster))#worker.listener.

-spec handles(pos_integer(), roster()) -> non_neg_integer().
handles(Number, Roster) -> hermod_handles:count(map_get(handles, route(Number, Roster))).

%% `calls' does not count the running call of a worker with one socket.
-spec describe(pos_integer() | undefined, IsBusy :: boolean(), roster()) -> description().
describe(Number, IsBusy, Roster = #roster{workers = Workers}) ->
    case Workers of
        #{Number := Worker = #worker{route = Route, status = Status}} when Status =/= starting ->
            Running = if IsBusy, not Worker#worker.is_concurrent -> 1; true -> 0 end,
            #{calls => max(0, hermod_route:calls(Route) - Running),
              handles => handles(Number, Roster),
              ready => lists:member(Status, [serving, isolated, draining, retired]),
              busy => IsBusy};
        #{} ->
            #{calls => 0, handles => 0, ready => false, busy => false}
    end.

-spec is_concurrent(pos_integer(), roster()) -> boolean().
is_concurrent(Number, Roster) -> (worker(Number, Roster))#worker.is_concurrent.

%% Returns whether the worker has had its last call, or has just become concurrent.
-spec is_changing(pos_integer(), roster()) -> boolean().
is_changing(Number, Roster) ->
    Worker = worker(Number, Roster),
    Worker#worker.calls_left =:= 0 orelse has_become_concurrent(Worker, Roster).

-spec is_finishing(roster()) -> boolean().
is_finishing(#roster{is_finishing = IsFinishing}) -> IsFinishing.

-spec why_stop(pos_integer(), roster()) -> stopped | replaced | finished.
why_stop(_, #roster{is_finishing = true}) -> stopped;
why_stop(Number, Roster) -> (worker(Number, Roster))#worker.why_stop.

%% ---- the calls that they take

-spec capacity(pos_integer(), roster()) -> capacity().
capacity(Number, #roster{workers = Workers, capacity = Capacity}) ->
    case map_get(Number, Workers) of
        #worker{is_concurrent = true} -> Capacity;
        #worker{} -> #{0 => 1}
    end.

%% Returns the queues whose calls run on the worker's sockets of this class. The only socket of a
%% worker that is not concurrent serves all classes.
-spec queues(pos_integer(), hermod_claims:class(), takes(), roster()) -> [hermod_claims:queue()].
queues(_, _, nothing, _) ->
    [];
queues(Number, Class, Takes, #roster{workers = Workers, capacity = Capacity}) ->
    #worker{is_concurrent = IsConcurrent} = map_get(Number, Workers),
    case {IsConcurrent orelse map_size(Capacity) =:= 1, Takes} of
        {true, all} -> [{any, Class}, {Number, Class}];
        {true, _} -> [{Number, Class}];
        {false, all} -> [{any, 0}, {any, 1}, {any, 2}, {Number, 0}, {Number, 1}, {Number, 2}];
        {false, _} -> [{Number, 0}, {Number, 1}, {Number, 2}]
    end.

-spec takes(pos_integer(), roster()) -> takes().
takes(Number, #roster{workers = Workers}) ->
    #worker{status = Status, is_updating = IsUpdating, route = Route} = map_get(Number, Workers),
    case hermod_route:is_usable(Route) of
        _ when Status =:= retired -> resumed;
        false -> nothing;
        true when IsUpdating -> setup;
        true when Status =:= serving -> all;
        true when Status =:= draining; Status =:= isolated -> own;
        true -> nothing
    end.

%% Returns the workers that take the calls for any worker.
-spec choice(roster()) -> hermod_claims:choice().
choice(Roster) ->
    Serving = [Number || Number <- numbers(Roster), takes(Number, Roster) =:= all],
    IsConcurrent = fun(Number) -> is_concurrent(Number, Roster) end,
    case length(Serving) < 2 orelse lists:any(IsConcurrent, Serving) of
        true -> lists:sort(Serving);
        false -> idle
    end.

%% Returns the sockets that callers may claim by themselves. The pool counts the calls for
%% max_calls, so it offers no socket then.
-spec offers(roster()) -> hermod_call_sockets:offers().
offers(Roster = #roster{workers = Workers}) ->
    maps:from_list([{{Number, Class}, queues(Number, Class, Takes, Roster)}
                    || {Number, #worker{calls_left = infinity}} <- maps:to_list(Workers),
                       Takes <- [takes(Number, Roster)],
                       Takes =:= all orelse Takes =:= own,
                       Class <- maps:keys(capacity(Number, Roster))]).

%% Returns why a call can't wait for its worker.
-spec refusal(hermod_call_info:call(), roster()) -> hermod:reason() | keep.
refusal(#{worker := any}, #roster{refusal = Refusal}) ->
    Refusal;
refusal(#{worker := Number, kind := resumed}, Roster) ->
    case status(Number, Roster) of {ended, Reason} -> Reason; _ -> keep end;
refusal(_, #roster{is_finishing = true}) ->
    busy;
refusal(#{worker := Number}, Roster) ->
    case lists:member(status(Number, Roster), [starting, serving, isolated, draining]) of
        true -> keep;
        false -> stale_handle
    end.

worker(Number, #roster{workers = Workers}) -> map_get(Number, Workers).

store(Worker = #worker{route = #{number := Number}}, Roster = #roster{workers = Workers}) ->
    Roster#roster{workers = Workers#{Number => Worker}}.

now_ms() -> erlang:monotonic_time(millisecond).
