%% @private
%% The table of a pool's workers, and which calls each of them takes. hermod_lending keeps it.
%%
%% A worker's status only moves down this list:
%%
%%   starting     it has no connection yet
%%   connected    its call sockets are opening
%%   setting_up   it takes the calls of its set-up
%%   ready        it waits for its slot
%%   serving      it takes all calls
%%   isolated     it takes the calls of its block, and those with its handles
%%   draining     it takes the calls with its handles, and those that may make one for a process
%%                that is bound to it
%%   retired      it takes the next steps of NIFs that have yielded, and is stopped when it is idle
%%   stopping     it was told to stop
%%   ended        it has exited, was killed, or has become the template
%%
%% A worker stays in the table until its process has exited and its call sockets are closed.
-module(hermod_roster).
-export([new/3, add/4, update/3, set_status/3, refuse/2, finish/1, update_concurrency/2,
         count_call/3, check_drain/3]).
-export([worker/2, all/1, find/2, exists/2, with_status/2, status/2, is_before/2]).
-export([numbers/1, has_route/2, route/2, pid/2, handles/2, describe/3,
         is_concurrent/2, is_changing/2, is_finishing/1, why_stop/2]).
-export([capacity/2, takes/2, queues/4, choice/1, offers/1, refusal/2]).
-export_type([roster/0, id/0, slot/0, worker/0, status/0, capacity/0, description/0]).

-type id() :: pos_integer(). % the worker's number
-type slot() :: pos_integer() | block | template.
-type status() :: starting | connected | setting_up | ready | serving | isolated | draining
                | retired | stopping | {ended, hermod:reason()}.

-type worker() :: #{
    number := id(),
    status := status(),
    slot := slot(),
    pid := pid() | exited,                % of its hermod_worker process
    os_pid := pos_integer() | undefined,
    route := hermod_route:route() | none, % from its connection until its call sockets are closed
    listener => hermod_listener:listener(),
    sandbox => hermod:sandbox_kind(),
    servers := #{atom() => Proxy :: pid()},
    progress := hermod_setup:progress(),  % what it has inherited from the template
    is_updating := boolean(),             % if true, it gets only the calls of its set-up for now
    is_concurrent := boolean(),
    calls_left := non_neg_integer() | infinity,
    drain => hermod_drain:drain()
}.

%% How many calls of each class a worker runs at a time.
-type capacity() :: #{hermod_claims:class() => pos_integer()}.

-type takes() :: all | own | setup | resumed | nothing.

%% A worker's entry for hermod:info/1, without its memory.
-type description() :: #{os_pid := pos_integer() | undefined, calls := non_neg_integer(),
                         handles := non_neg_integer(), ready := boolean(), busy := boolean(),
                         sandbox => hermod:sandbox_kind()}.

-record(roster, {
    options :: hermod_options:options(),
    capacity :: capacity(), % of a concurrent worker
    bindings :: hermod_bindings:bindings(),
    workers = #{} :: #{id() => worker()},
    refusal = keep :: hermod:reason() | keep,
    is_finishing = false :: boolean()
}).
-opaque roster() :: #roster{}.

-define(MAX_DRAINING, 4). % for each slot

-spec new(hermod_options:options(), capacity(), hermod_bindings:bindings()) -> roster().
new(Options, Capacity, Bindings) ->
    #roster{options = Options, capacity = Capacity, bindings = Bindings}.

%% ---- changes

%% max_calls does not apply to the worker of a block.
-spec add(id(), pid(), slot(), roster()) -> roster().
add(Number, Pid, Slot, Roster = #roster{options = Options}) ->
    #{max_calls := MaxCalls, is_concurrent := IsConcurrent} = Options,
    store(#{number => Number, status => starting, slot => Slot, pid => Pid, os_pid => undefined,
            route => none, servers => #{}, progress => none, is_updating => false,
            is_concurrent => IsConcurrent,
            calls_left => if Slot =:= block -> infinity; true -> MaxCalls end}, Roster).

-spec update(id(), Changes :: map(), roster()) -> roster().
update(Number, Changes, Roster) -> store(maps:merge(worker(Number, Roster), Changes), Roster).

%% Callers see the new status through the bindings.
-spec set_status(id(), status(), roster()) -> roster().
set_status(Number, draining, Roster = #roster{options = Options, bindings = Bindings}) ->
    Route = route(Number, Roster),
    Drain = hermod_drain:new(Route, Options, now_ms()),
    hermod_bindings:set_worker(Number, {draining, Route}, Bindings),
    update(Number, #{status => draining, drain => Drain}, Roster);
set_status(Number, Status, Roster = #roster{bindings = Bindings}) ->
    Published = if Status =:= serving; Status =:= isolated -> Status; true -> gone end,
    hermod_bindings:set_worker(Number, Published, Bindings),
    update(Number, #{status => Status}, Roster).

%% Sets what refusal/2 returns for the calls that any worker could run.
-spec refuse(hermod:reason() | keep, roster()) -> roster().
refuse(Reason, Roster) -> Roster#roster{refusal = Reason}.

-spec finish(roster()) -> roster().
finish(Roster) -> Roster#roster{is_finishing = true}.

-spec update_concurrency(id(), roster()) -> roster().
update_concurrency(Number, Roster) ->
    Worker = worker(Number, Roster),
    case has_become_concurrent(Worker, Roster) of
        true -> store(Worker#{is_concurrent := true}, Roster);
        false -> Roster
    end.

%% With `size', the worker of a NIF library runs one call at a time until it has sent a resource.
has_become_concurrent(#{is_concurrent := true}, _) -> false;
has_become_concurrent(_, #roster{options = #{nif := undefined}}) -> false;
has_become_concurrent(#{route := Route}, _) -> hermod_route:had_handles(Route).

%% Counts a call towards max_calls. After its last call, the worker drains or is retired.
-spec count_call(hermod_call_info:call(), id(), roster()) -> {ok | last_call, roster()}.
count_call(#{is_setup := IsSetup, kind := Kind}, _, Roster) when IsSetup; Kind =:= resumed ->
    {ok, Roster};
count_call(_, Number, Roster = #roster{options = Options}) ->
    case worker(Number, Roster) of
        #{calls_left := Left} when Left =:= infinity; Left =:= 0 ->
            {ok, Roster};
        Worker = #{calls_left := 1} ->
            Status = case hermod_drain:follows_max_calls(Options) of
                true -> draining;
                false -> retired
            end,
            {last_call, set_status(Number, Status, store(Worker#{calls_left := 0}, Roster))};
        Worker = #{calls_left := Left} ->
            {ok, store(Worker#{calls_left := Left - 1}, Roster)}
    end.

%% Checks a draining worker. `idle' means that its successor may start. If the worker has handles,
%% the successor does not wait for the end of its calls.
-spec check_drain(id(), IsBusy :: boolean(), roster()) ->
          {ok | idle, roster()} | {over, hermod_drain:limit(), Handles :: non_neg_integer()}.
check_drain(Number, IsBusy, Roster = #roster{options = #{size := Size}}) ->
    Worker = #{route := Route, drain := Drain, calls_left := Left} = worker(Number, Roster),
    Newer = [Other || Other <- numbers(Roster), Other > Number,
                      status(Other, Roster) =:= draining, handles(Other, Roster) > 0],
    IsOneTooMany = length(Newer) >= ?MAX_DRAINING * Size,
    Checked = hermod_drain:check(Route, IsBusy, IsOneTooMany, now_ms(), Drain),
    Handles = handles(Number, Roster),
    case Checked of
        {over, Limit} ->
            {over, Limit, Handles};
        Next when Left =:= 0, Handles > 0 orelse not IsBusy ->
            {idle, store(Worker#{drain := Next, calls_left := infinity}, Roster)};
        Next ->
            {ok, store(Worker#{drain := Next}, Roster)}
    end.

%% ---- the workers

-spec worker(id(), roster()) -> worker().
worker(Number, #roster{workers = Workers}) -> map_get(Number, Workers).

%% Returns the workers whose process has not exited.
-spec all(roster()) -> [worker()].
all(#roster{workers = Workers}) ->
    [Worker || Worker = #{pid := Pid} <- maps:values(Workers), Pid =/= exited].

-spec find(pid() | port(), roster()) -> id() | undefined.
find(Pid, Roster) ->
    hd([Number || #{number := Number, pid := Own} <- all(Roster), Own =:= Pid] ++ [undefined]).

-spec exists(id(), roster()) -> boolean().
exists(Number, #roster{workers = Workers}) ->
    is_map_key(Number, Workers) andalso map_get(pid, map_get(Number, Workers)) =/= exited.

%% Returns the shared workers that have one of these statuses.
-spec with_status([status()], roster()) -> [id()].
with_status(Statuses, Roster) ->
    lists:sort([Number || #{number := Number, status := Status, slot := Slot} <- all(Roster),
                          is_integer(Slot), lists:member(Status, Statuses)]).

-spec status(id(), roster()) -> status().
status(Number, #roster{workers = Workers}) ->
    case Workers of
        #{Number := #{status := Status}} -> Status;
        #{} -> {ended, stale_handle}
    end.

-spec is_before(status(), status()) -> boolean().
is_before(Status, Later) -> rank(Status) < rank(Later).

rank({ended, _}) ->
    10;
rank(Status) ->
    map_get(Status, #{starting => 1, connected => 2, setting_up => 3, ready => 4, serving => 5,
                      isolated => 6, draining => 7, retired => 8, stopping => 9}).

%% Returns the workers that have a route.
-spec numbers(roster()) -> [id()].
numbers(#roster{workers = Workers}) ->
    [Number || #{number := Number, route := #{}} <- maps:values(Workers)].

-spec has_route(id(), roster()) -> boolean().
has_route(Number, #roster{workers = Workers}) ->
    is_map_key(Number, Workers) andalso map_get(route, map_get(Number, Workers)) =/= none.

-spec route(id(), roster()) -> hermod_route:route().
route(Number, Roster) -> #{} = map_get(route, worker(Number, Roster)).

%% Returns the hermod_worker process, also after its exit.
-spec pid(id(), roster()) -> pid().
pid(Number, Roster) -> map_get(worker_pid, route(Number, Roster)).

-spec handles(id(), roster()) -> non_neg_integer().
handles(Number, Roster) -> hermod_handles:count(map_get(handles, route(Number, Roster))).

%% `calls' does not count the running call of a worker with one socket.
-spec describe(id() | undefined, IsBusy :: boolean(), roster()) -> description().
describe(Number, IsBusy, Roster = #roster{workers = Workers}) ->
    Worker = maps:get(Number, Workers, #{os_pid => undefined}),
    Known = maps:with([os_pid, sandbox], Worker),
    case has_route(Number, Roster) andalso is_before(ready, map_get(status, Worker)) of
        true ->
            #{route := Route, status := Status, is_concurrent := IsConcurrent} = Worker,
            Running = if IsBusy, not IsConcurrent -> 1; true -> 0 end,
            Known#{calls => max(0, hermod_route:calls(Route) - Running), busy => IsBusy,
                   handles => handles(Number, Roster), ready => is_before(Status, stopping)};
        false ->
            Known#{calls => 0, handles => 0, ready => false, busy => false}
    end.

-spec is_concurrent(id(), roster()) -> boolean().
is_concurrent(Number, Roster) -> map_get(is_concurrent, worker(Number, Roster)).

%% Returns whether the worker has had its last call, or has just become concurrent.
-spec is_changing(id(), roster()) -> boolean().
is_changing(Number, Roster) ->
    Worker = #{calls_left := Left} = worker(Number, Roster),
    Left =:= 0 orelse has_become_concurrent(Worker, Roster).

-spec is_finishing(roster()) -> boolean().
is_finishing(#roster{is_finishing = IsFinishing}) -> IsFinishing.

-spec why_stop(id(), roster()) -> stopped | replaced | finished.
why_stop(_, #roster{is_finishing = true}) -> stopped;
why_stop(Number, Roster) ->
    case worker(Number, Roster) of #{slot := block} -> finished; #{} -> replaced end.

%% ---- the calls that they take

-spec capacity(id(), roster()) -> capacity().
capacity(Number, #roster{workers = Workers, capacity = Capacity}) ->
    case map_get(Number, Workers) of
        #{is_concurrent := true} -> Capacity;
        #{} -> #{0 => 1}
    end.

%% Returns the queues whose calls run on the worker's sockets of this class. The only socket of a
%% worker that is not concurrent serves all classes.
-spec queues(id(), hermod_claims:class(), takes(), roster()) -> [hermod_claims:queue()].
queues(_, _, nothing, _) ->
    [];
queues(Number, Class, Takes, #roster{workers = Workers, capacity = Capacity}) ->
    #{is_concurrent := IsConcurrent} = map_get(Number, Workers),
    case {IsConcurrent orelse map_size(Capacity) =:= 1, Takes} of
        {true, all} -> [{any, Class}, {Number, Class}];
        {true, _} -> [{Number, Class}];
        {false, all} -> [{any, 0}, {any, 1}, {any, 2}, {Number, 0}, {Number, 1}, {Number, 2}];
        {false, _} -> [{Number, 0}, {Number, 1}, {Number, 2}]
    end.

-spec takes(id(), roster()) -> takes().
takes(Number, #roster{workers = Workers}) ->
    #{status := Status, is_updating := IsUpdating, route := Route} = map_get(Number, Workers),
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
                    || {Number, #{calls_left := infinity, route := #{}}} <- maps:to_list(Workers),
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
    case is_before(status(Number, Roster), retired) of
        true -> keep;
        false -> stale_handle
    end.

store(#{number := Number, pid := exited, route := none}, Roster = #roster{workers = Workers}) ->
    Roster#roster{workers = maps:remove(Number, Workers)};
store(Worker = #{number := Number}, Roster = #roster{workers = Workers}) ->
    Roster#roster{workers = Workers#{Number => Worker}}.

now_ms() -> erlang:monotonic_time(millisecond).
