%% @private
%% Lends call sockets to the callers that can't claim one themselves, and takes sockets back from callers that
%% have exited or timed out. The pool keeps this state, and passes each {hermod_lending, message()} to handle/2.
%%
%% A worker's status says which calls it gets:
%%
%%   starting   those of its set-up
%%   serving    all
%%   isolated   those of its block, and those with its handles
%%   draining   those with its handles, and those of processes that are bound to it
%%   retired    the next steps of NIFs that have yielded; it is stopped when it is idle
%%
%% The pool receives {hermod_lending, Worker, event()}.
-module(hermod_lending).
-export([new/1, add/3, set_updating/3, serve/2, isolate/2, drain/2, retire/2, ended/3, refuse/2, finish/1, cancel_all/1, close/1]).
-export([status/2, workers/1, describe/2, waiting/1, handle/2]).
-export_type([lending/0, capacity/0, message/0, event/0]).

-include("../hermod_call.hrl").
-include("hermod_sockets.hrl").

%% How many calls of each class a worker runs at a time.
-type capacity() :: #{hermod_claims:class() => pos_integer()}.

-type status() :: starting | serving | isolated | draining | retired | stopping | {ended, hermod:reason()}.
-type event() :: opened | last_call | idle | cancelled | stuck | recovered | hung | {drain_is_over, Handles :: pos_integer()}.

-type message() ::
    {new_caller, pid()}
  | {{wait, #call{}}, ReplyTo :: reference()}
  | {{yield, hermod_claims:key(), #call{}}, ReplyTo :: reference()} % give a socket back, and wait for the next
  | {{lost, hermod_claims:key()}, ReplyTo :: reference()}           % the answer says why the worker has ended
  | {withdraw, #call{}}                                             % the caller has timed out while it waited
  | {abandon, hermod_claims:key(), timeout | caller}
  | {released, #claim{}}
  | {free, hermod_claims:key()}
  | {caller_exited, pid(), Reason :: term()}
  | {opened, Owner :: pid(), #loan{}}
  | {owner_exited, pid(), Reason :: term()}
  | {stuck, hermod_claims:key()}
  | check.

-record(worker, {
    route :: #route{},
    listener :: hermod_call_socket:listener(),
    status = starting :: status(),
    is_updating = false :: boolean(),     % if true, it gets only the calls of its set-up for now
    is_concurrent :: boolean(),
    calls_left :: non_neg_integer() | infinity,
    why_stop = replaced :: replaced | finished,
    drain :: hermod_drain:drain() | undefined
}).

-record(lending, {
    options :: hermod_options:options(),
    capacity :: capacity(),               % of a concurrent worker
    claims :: hermod_claims:claims(),
    bindings :: hermod_bindings:bindings(),
    waiting :: hermod_waiting:waiting(),
    sockets :: hermod_sockets:sockets(),
    workers = #{} :: #{pos_integer() => #worker{}},
    refusal = keep :: hermod:reason() | keep,
    is_finishing = false :: boolean(),
    is_checking = false :: boolean()
}).
-opaque lending() :: #lending{}.

-define(STUCK_MS, 50).   % how long a cancelled call may take to return before its worker counts as stuck
-define(HUNG_MS, 5000).  % how long the NIF of an exited caller may run before it counts as hung
-define(CHECK_MS, 100).
-define(MAX_DRAINING, 4). % for each slot

-spec new(hermod_pool:context()) -> lending().
new(#{options := Options = #{size := Size, nif := Nif, is_concurrent := IsConcurrent}, claims := Claims, bindings := Bindings}) ->
    Capacity = case Nif of
        undefined -> #{0 => 1};
        _ -> maps:from_list(lists:zip([0, 1, 2], hermod_nif_protocol:schedulers()))
    end,
    Waiting = hermod_waiting:new(Size, if IsConcurrent -> Capacity; true -> maps:from_keys(maps:keys(Capacity), 1) end),
    #lending{options = Options, capacity = Capacity, claims = Claims, bindings = Bindings, waiting = Waiting,
             sockets = hermod_sockets:new(Options, Claims)}.

%% ---- workers

%% Opens the first sockets of a new worker. The event `opened' follows.
-spec add(#route{}, hermod_call_socket:listener(), lending()) -> lending().
add(Route, Listener, Lending = #lending{options = #{max_calls := MaxCalls, is_concurrent := IsConcurrent}}) ->
    settle(store(#worker{route = Route, listener = Listener, calls_left = MaxCalls, is_concurrent = IsConcurrent}, Lending)).

-spec set_updating(pos_integer(), boolean(), lending()) -> lending().
set_updating(Number, IsUpdating, Lending) -> settle(store((worker(Number, Lending))#worker{is_updating = IsUpdating}, Lending)).

-spec serve(pos_integer(), lending()) -> lending().
serve(Number, Lending) -> change(Number, [starting], serving, Lending).

-spec isolate(pos_integer(), lending()) -> lending().
isolate(Number, Lending) ->
    change(Number, [starting], isolated, store((worker(Number, Lending))#worker{calls_left = infinity, why_stop = finished}, Lending)).

-spec drain(pos_integer(), lending()) -> lending().
drain(Number, Lending) -> change(Number, [serving], draining, Lending).

-spec retire(pos_integer(), lending()) -> lending().
retire(Number, Lending) -> change(Number, [starting, serving, isolated, draining], retired, Lending).

change(Number, From, To, Lending) ->
    case lists:member(status(Number, Lending), From) of
        true -> settle(set_status(Number, To, Lending));
        false -> Lending
    end.

%% The shutdown wakes each caller, even if a descendant of the worker has inherited the other end of its socket.
-spec ended(pos_integer(), hermod:reason(), lending()) -> lending().
ended(Number, Reason, Lending) ->
    _ = [socket:shutdown(Socket, read_write) || #socket{loan = #loan{socket = Socket}} <- sockets(Number, Lending)],
    change(Number, [starting, serving, isolated, draining, retired, stopping], {ended, Reason}, Lending).

%% Fails the calls that wait for any worker, now and from now on. `keep' ends that.
-spec refuse(hermod:reason() | keep, lending()) -> lending().
refuse(Reason, Lending) ->
    settle(lists:foldl(fun review_queue/2, Lending#lending{refusal = Reason}, [any | workers(Lending)])).

%% The child is stopping. Each worker stops as soon as no caller waits for it.
-spec finish(lending()) -> lending().
finish(Lending) ->
    lists:foldl(fun retire/2, refuse(busy, Lending#lending{is_finishing = true}), workers(Lending)).

%% Fails the running calls, and then asks their functions to return.
-spec cancel_all(lending()) -> lending().
cancel_all(Lending = #lending{workers = Workers, claims = Claims}) ->
    Running = [{route(Number, Lending), Id} || #claim{worker = Number, call = #call{id = Id}} <- hermod_claims:all(Claims),
                                               is_map_key(Number, Workers)],
    Ended = lists:foldl(fun(Number, L) -> ended(Number, stopped, L) end, Lending, workers(Lending)),
    lists:foreach(fun({#route{worker = Pid}, Id}) -> hermod_worker:interrupt(Pid, Id) end, Running),
    Ended.

-spec close(lending()) -> ok.
close(#lending{sockets = Sockets}) -> hermod_sockets:close_all(Sockets).

-spec status(pos_integer(), lending()) -> status().
status(Number, #lending{workers = Workers}) ->
    case Workers of
        #{Number := #worker{status = Status}} -> Status;
        #{} -> {ended, stale_handle}
    end.

%% A worker that has ended is among these until its callers have given their sockets back.
-spec workers(lending()) -> [pos_integer()].
workers(#lending{workers = Workers}) -> maps:keys(Workers).

%% `calls' does not count the running call of a worker with one socket.
-spec describe(pos_integer() | undefined, lending()) ->
          #{calls := non_neg_integer(), handles := non_neg_integer(), ready := boolean(), busy := boolean()}.
describe(Number, Lending = #lending{workers = Workers}) ->
    case Workers of
        #{Number := #worker{route = #route{shared = Shared}, status = Status, is_concurrent = IsConcurrent}} when Status =/= starting ->
            IsBusy = claimed(Number, Lending) =/= [],
            Running = if IsBusy, not IsConcurrent -> 1; true -> 0 end,
            #{calls => max(0, atomics:get(Shared, ?CALLS) - Running), busy => IsBusy, handles => handles(Number, Lending),
              ready => lists:member(Status, [serving, isolated, draining, retired])};
        #{} ->
            #{calls => 0, handles => 0, ready => false, busy => false}
    end.

-spec waiting(lending()) -> non_neg_integer().
waiting(#lending{waiting = Waiting}) -> hermod_waiting:count(Waiting).

worker(Number, #lending{workers = Workers}) -> map_get(Number, Workers).
route(Number, Lending) -> (worker(Number, Lending))#worker.route.
sockets(Number, #lending{sockets = Sockets}) -> hermod_sockets:of_worker(Number, Sockets).
claimed(Number, #lending{sockets = Sockets}) -> hermod_sockets:claimed(Number, Sockets).
socket(Key, #lending{sockets = Sockets}) -> hermod_sockets:find(Key, Sockets).
handles(Number, Lending) -> hermod_handles:count((route(Number, Lending))#route.handles).
now_ms() -> erlang:monotonic_time(millisecond).

store(Worker = #worker{route = #route{number = Number}}, Lending = #lending{workers = Workers}) ->
    Lending#lending{workers = Workers#{Number => Worker}}.

set_socket(Socket, Status, Lending = #lending{sockets = Sockets}) ->
    Lending#lending{sockets = hermod_sockets:set_status(Socket, Status, Sockets)}.

set_status(Number, Status, Lending = #lending{options = Options, bindings = Bindings}) ->
    Worker = #worker{route = Route} = worker(Number, Lending),
    hermod_bindings:set_worker(Number, maps:get(Status, #{serving => serving, isolated => isolated, draining => {draining, Route}}, gone), Bindings),
    Drain = case Status of draining -> hermod_drain:new(Options, now_ms()); _ -> undefined end,
    review_queue(Number, store(Worker#worker{status = Status, drain = Drain}, Lending)).

review_queue(Target, Lending = #lending{waiting = Waiting}) ->
    Lending#lending{waiting = hermod_waiting:refuse(Target, fun(Call) -> refusal(Call, Lending) end, Waiting)}.

%% Returns why a call can't wait for its worker.
refusal(#call{worker = any}, #lending{refusal = Refusal}) ->
    Refusal;
refusal(#call{worker = Number, kind = resumed}, Lending) ->
    case status(Number, Lending) of {ended, Reason} -> Reason; _ -> keep end;
refusal(_, #lending{is_finishing = true}) ->
    busy;
refusal(#call{worker = Number}, Lending) ->
    case lists:member(status(Number, Lending), [starting, serving, isolated, draining]) of true -> keep; false -> stale_handle end.

notify(Event, Number) ->
    self() ! {?MODULE, Number, Event},
    ok.

%% ---- messages

-spec handle(message(), lending()) -> lending().
handle({{wait, Call = #call{worker = Number, class = Class}}, Alias}, Lending = #lending{waiting = Waiting}) ->
    case {refusal(Call, Lending), Call#call.is_setup orelse hermod_waiting:count({Number, Class}, Waiting) =:= 0} of
        {keep, _} when Call#call.is_nested -> end_deadlock(settle(Lending#lending{waiting = hermod_waiting:add(Call, Alias, Waiting)}));
        {keep, true} -> settle(Lending#lending{waiting = hermod_waiting:add(Call, Alias, Waiting)});
        {keep, false} -> Lending#lending{waiting = hermod_waiting:add(Call, Alias, Waiting)};
        {Reason, _} -> Alias ! {Alias, {error, Reason}}, Lending
    end;
handle({released, Claim = #claim{key = Key}}, Lending) ->
    handle({free, Key}, note_duration(Claim, Lending));
handle({free, Key}, Lending) ->
    case socket(Key, Lending) of
        Socket = #socket{worker = Number, class = Class} ->
            Lent = lend(Socket, Lending),
            Worker = #worker{calls_left = Left} = worker(Number, Lent),
            case next_call(Number, Class, Lent) =:= none orelse Left =:= 0 orelse has_become_concurrent(Worker, Lent) of
                true -> settle(Lent);
                false -> Lent
            end;
        undefined ->
            Lending
    end;
handle({{yield, Key, Call}, Alias}, Lending = #lending{claims = Claims}) ->
    Queued = handle({{wait, Call}, Alias}, Lending),
    _ = hermod_claims:take(Key, Claims),
    handle({free, Key}, Queued);
handle({new_caller, Pid}, Lending) ->
    erlang:monitor(process, Pid, [{tag, caller_exited}]),
    Lending;
handle({caller_exited, Pid, Reason}, Lending = #lending{claims = Claims, bindings = Bindings}) ->
    hermod_claims:forget_caller(Pid, Claims),
    hermod_bindings:forget(Pid, Bindings),
    Left = leave_queue(Pid, Lending),
    Held = [Claim || Claim = #claim{call = #call{caller = Caller}} <- hermod_claims:all(Claims), Caller =:= Pid],
    Why = case Reason of {hermod_stream, timeout} -> timeout; _ -> caller end,
    lists:foldl(fun(Claim, L) -> abandon(Claim, Why, L) end, Left, Held);
handle({withdraw, Call = #call{caller = Pid}}, Lending = #lending{claims = Claims}) ->
    case [socket(Key, Lending) || #claim{key = Key, call = C} <- hermod_claims:all(Claims), C =:= Call] of
        [#socket{status = open, loan = #loan{key = Key}}] -> % the socket came too late, and is unused
            _ = hermod_claims:take(Key, Claims),
            drop_steps(Call, Lending),
            settle(Lending);
        _ ->
            leave_queue(Pid, Lending)
    end;
handle({abandon, Key, Why}, Lending = #lending{claims = Claims}) ->
    case lists:keyfind(Key, #claim.key, hermod_claims:all(Claims)) of
        false -> Lending;
        Claim -> abandon(Claim, Why, Lending)
    end;
handle({{lost, Key}, Alias}, Lending) ->
    case socket(Key, Lending) of
        Socket = #socket{status = open, loan = #loan{route = #route{worker = Pid, shared = Shared}}} ->
            atomics:put(Shared, ?IS_UNUSABLE, 1),
            hermod_worker:disconnected(Pid),
            settle(set_socket(Socket, {lost, Alias}, Lending));
        _ -> % the socket was taken from its caller
            Alias ! {Alias, {error, disconnected}},
            Lending
    end;
handle({opened, Owner, Loan}, Lending = #lending{sockets = Sockets}) ->
    case hermod_sockets:take(Owner, Sockets) of
        {Socket, Ended, Rest} ->
            Opened = set_socket(Socket#socket{loan = Loan}, open, Lending#lending{sockets = Rest}),
            note_opened(Socket, Opened),
            settle(lists:foldl(fun note_duration/2, Opened, Ended));
        error ->
            Lending
    end;
handle({owner_exited, Owner, Reason}, Lending = #lending{sockets = Sockets}) ->
    case hermod_sockets:take(Owner, Sockets) of
        {_, _, Rest} when Reason =:= normal ->
            settle(Lending#lending{sockets = Rest});
        {#socket{worker = Number}, _, Rest} -> % nobody knows what the socket's thread is doing
            hermod_worker:kill((route(Number, Lending))#route.worker, disconnected),
            settle(Lending#lending{sockets = Rest});
        error ->
            Lending
    end;
handle({stuck, Key}, Lending) ->
    case socket(Key, Lending) of
        Socket = #socket{worker = Number, loan = #loan{route = #route{shared = Shared}}} ->
            case atomics:get(Shared, ?HAS_PROXIES) + handles(Number, Lending) of
                0 -> settle(set_socket(Socket, stuck, Lending));
                _ -> Lending % a worker with state is never replaced early
            end;
        undefined ->
            Lending
    end;
handle(check, Lending = #lending{claims = Claims}) ->
    Checked = lists:foldl(fun check_claim/2, Lending#lending{is_checking = false}, hermod_claims:all(Claims)),
    end_deadlock(settle(lists:foldl(fun check_hung_calls/2, Checked, workers(Checked)))).

note_duration(#claim{worker = Number, call = Call, since_us = Since}, Lending = #lending{workers = Workers, waiting = Waiting})
        when is_map_key(Number, Workers) ->
    Lending#lending{waiting = hermod_waiting:note_duration(Call, erlang:monotonic_time(microsecond) - Since, Waiting)};
note_duration(_, Lending) ->
    Lending.

note_opened(#socket{status = opening, worker = Number}, Lending) ->
    case {status(Number, Lending), lists:keymember(opening, #socket.status, sockets(Number, Lending))} of
        {starting, false} -> notify(opened, Number);
        _ -> ok
    end;
note_opened(#socket{worker = Number}, Lending) ->
    hermod_worker:recovered((route(Number, Lending))#route.worker),
    notify(recovered, Number).

leave_queue(Pid, Lending = #lending{waiting = Waiting}) ->
    case hermod_waiting:remove(Pid, Waiting) of
        {none, _} ->
            Lending;
        {Call = #call{worker = Number, class = Class}, Left} ->
            drop_steps(Call, Lending),
            case hermod_waiting:count({Number, Class}, Left) of
                0 -> settle(Lending#lending{waiting = Left});
                _ -> Lending#lending{waiting = Left}
            end
    end.

drop_steps(#call{kind = resumed, id = Id, worker = Number}, Lending) ->
    hermod_connection:tell(route(Number, Lending), {dropped, Id});
drop_steps(_, _) ->
    ok.

%% ---- abandoned calls

%% The claim stays until the call has ended in the worker.
abandon(Claim = #claim{key = Key, call = #call{id = Id}}, Why, Lending = #lending{options = Options}) ->
    case socket(Key, Lending) of
        Socket = #socket{status = open, owner = Owner, worker = Number} ->
            cancel(Claim, Why, worker(Number, update_concurrency(Number, Lending)), Options),
            hermod_call_socket:replace(Owner, Id),
            settle(set_socket(Socket, {abandoned, now_ms()}, Lending));
        #socket{} ->
            Lending;
        undefined ->
            _ = hermod_claims:take(Key, Lending#lending.claims),
            Lending
    end.

%% As in the VM, a NIF continues if its caller exits. A call that has spent part of its timeout in the queue gets
%% that much extra time, up to a quarter of `grace', before its worker counts as stuck.
cancel(_, caller, #worker{is_concurrent = true}, _) ->
    ok;
cancel(#claim{key = Key, worker = Number, call = Call, since_us = Since}, Why, #worker{route = Route}, #{grace := Grace}) ->
    WaitedMs = case Call of
        #call{timeout = infinity} -> 0;
        #call{timeout = Timeout, deadline = Deadline} -> max(0, Since div 1000 - (Deadline - Timeout))
    end,
    hermod_worker:cancel(Route#route.worker, Call#call.id, Call#call.function, Why),
    erlang:send_after(?STUCK_MS + min(WaitedMs, Grace div 4), self(), {?MODULE, {stuck, Key}}),
    notify(cancelled, Number).

%% A suspended caller keeps neither its timeout nor its worker's replacement from happening. Nor does a
%% callback keep its worker beyond the timeout.
check_claim(Claim = #claim{key = Key, worker = Number, call = Call}, Lending = #lending{claims = Claims}) ->
    #call{caller = Caller, kind = Kind, deadline = Deadline} = Call,
    IsLate = Kind =/= stream andalso Deadline < now_ms() - ?CHECK_MS,
    IsInTheWay = (IsLate orelse status(Number, Lending) =:= retired) andalso not hermod_claims:is_offered(Key, Claims),
    IsInLateCallback = IsLate andalso is_in_callback(Claim, Lending),
    case IsInTheWay andalso process_info(Caller, status) of
        _ when IsInLateCallback -> abandon(Claim, timeout, Lending);
        {status, suspended} -> abandon(Claim, caller, Lending);
        _ -> Lending
    end.

%% Only a concurrent worker needs this. Any other is killed when a cancelled call has had its grace period.
check_hung_calls(Number, Lending = #lending{capacity = Capacity}) ->
    #worker{status = Status, is_concurrent = IsConcurrent, route = #route{worker = Pid}} = worker(Number, Lending),
    Claimed = claimed(Number, Lending),
    Hung = [Class || IsConcurrent, #socket{status = {abandoned, Since}, class = Class} <- Claimed, now_ms() - Since > ?HUNG_MS],
    IsBlocked = fun(Class) ->
        length([C || C <- Hung, C =:= Class]) >= map_get(Class, Capacity) andalso next_call(Number, Class, Lending) =/= none
    end,
    case {Status, lists:any(IsBlocked, Hung)} of
        {retired, _} when Hung =/= [], length(Hung) =:= length(Claimed) -> hermod_worker:kill(Pid, abandoned), Lending;
        {_, true} when Status =/= retired -> notify(hung, Number), set_status(Number, retired, Lending);
        _ -> Lending
    end.

%% ---- callbacks

is_in_callback(#claim{key = Key, call = #call{id = Id}}, Lending) ->
    case socket(Key, Lending) of
        #socket{status = open, loan = #loan{route = #route{shared = Shared}}} -> atomics:get(Shared, ?IN_CALLBACK) =:= Id;
        _ -> false
    end.

end_deadlock(Lending = #lending{workers = Workers, waiting = Waiting, options = #{size := Size}}) ->
    Running = [Claim || Claim <- hermod_claims:all(Lending#lending.claims), #socket{status = open} <- [socket(Claim#claim.key, Lending)]],
    InCallback = [Claim#claim.worker || Claim <- Running, is_in_callback(Claim, Lending)],
    Roles = #{starting => open, serving => open, isolated => isolated, draining => replaced, retired => replaced},
    Described = maps:from_list([{Number, {Role, lists:member(Number, InCallback)}}
                                || {Number, #worker{status = Status}} <- maps:to_list(Workers), #{Status := Role} <- [Roles]]),
    case InCallback =/= [] andalso hermod_deadlock:find(hermod_waiting:calls(Waiting), Running, Described, Size) of
        Call = #call{worker = Target} ->
            Judge = fun(Other) when Other =:= Call -> reentrant; (_) -> keep end,
            settle(Lending#lending{waiting = hermod_waiting:refuse(Target, Judge, Waiting)});
        _ ->
            Lending
    end.

%% ---- lending

%% Brings offers, loans, sockets and workers up to date. It runs after each change, except while calls just pass
%% through a queue that is not empty.
settle(Unsettled) ->
    Lending = lists:foldl(fun(Number, L) -> check_drain(Number, update_concurrency(Number, L)) end, Unsettled, workers(Unsettled)),
    Lent = case awaited(Lending) of
        [] -> Lending;
        Before -> lists:foldl(fun lend/2, update_offers(Before, Lending), by_preference(Before, Lending))
    end,
    Awaited = awaited(Lent),
    Settle = fun(Number, L) -> settle_worker(worker(Number, L), [Class || {N, Class} <- Awaited, N =:= Number], L) end,
    keep_checking(lists:foldl(Settle, update_offers(Awaited, Lent), workers(Lent))).

%% With `size', the worker of a NIF library runs one call at a time until it has sent a resource.
has_become_concurrent(#worker{is_concurrent = IsConcurrent, route = #route{shared = Shared}}, #lending{options = #{nif := Nif}}) ->
    not IsConcurrent andalso Nif =/= undefined andalso atomics:get(Shared, ?HAD_HANDLES) =:= 1.

update_concurrency(Number, Lending) ->
    Worker = worker(Number, Lending),
    case has_become_concurrent(Worker, Lending) of
        true -> store(Worker#worker{is_concurrent = true}, Lending);
        false -> Lending
    end.

capacity(#worker{is_concurrent = true}, #lending{capacity = Capacity}) -> Capacity;
capacity(_, _) -> #{0 => 1}.

%% Returns the workers and classes for whose sockets a call waits.
awaited(Lending = #lending{workers = Workers}) ->
    [{Number, Class} || waiting(Lending) > 0, {Number, Worker} <- maps:to_list(Workers),
                        Class <- maps:keys(capacity(Worker, Lending)), next_call(Number, Class, Lending) =/= none].

next_call(Number, Class, Lending = #lending{waiting = Waiting, capacity = Capacity}) ->
    Worker = worker(Number, Lending),
    Classes = if Worker#worker.is_concurrent -> [Class]; true -> maps:keys(Capacity) end,
    Own = [{Number, C} || C <- Classes],
    case takes(Worker) of
        all -> hermod_waiting:oldest([{any, C} || C <- Classes] ++ Own, Waiting);
        nothing -> none;
        setup -> case hermod_waiting:oldest(Own, Waiting) of Call = #call{is_setup = true} -> Call; _ -> none end;
        _ -> hermod_waiting:oldest(Own, Waiting)
    end.

takes(#worker{status = Status, is_updating = IsUpdating, route = #route{shared = Shared}}) ->
    case atomics:get(Shared, ?IS_UNUSABLE) of
        _ when Status =:= retired -> resumed;
        1 -> nothing;
        0 when IsUpdating -> setup;
        0 when Status =:= serving -> all;
        0 when Status =:= draining; Status =:= isolated -> own;
        0 -> nothing
    end.

%% A stream blocks the calls with its worker's handles, so it gets the worker with the fewest handles.
by_preference(Awaited, Lending = #lending{claims = Claims, waiting = Waiting}) ->
    Open = lists:sort([{Number, Key} || #socket{worker = Number, class = Class, loan = #loan{key = Key}} <- sockets(all, Lending),
                                        lists:member({Number, Class}, Awaited)]),
    Ordered = case hermod_waiting:oldest([{any, 0}], Waiting) of
        #call{kind = stream} -> lists:sort([{handles(Number, Lending), Key} || {Number, Key} <- Open]);
        _ -> hermod_claims:in_turn(Open, Claims)
    end,
    [socket(Key, Lending) || {_, Key} <- Ordered].

%% The pool counts the calls for max_calls, so it offers no socket then.
update_offers(Awaited, Lending = #lending{workers = Workers, capacity = Capacity, sockets = Sockets}) ->
    Offering = [{Number, {Takes =:= all, if Worker#worker.is_concurrent -> own; true -> maps:keys(Capacity) end}}
                || {Number, Worker = #worker{calls_left = infinity}} <- maps:to_list(Workers),
                   Takes <- [takes(Worker)], Takes =:= all orelse Takes =:= own],
    Lending#lending{sockets = hermod_sockets:offer(maps:from_list(Offering), Awaited, Sockets)}.

lend(Socket = #socket{worker = Number, class = Class, loan = Loan = #loan{key = Key}}, Lending = #lending{claims = Claims}) ->
    Call = next_call(Number, Class, Lending),
    IsClaimed = Socket#socket.status =:= open andalso Call =/= none andalso hermod_claims:insert({Number, Key}, Call, Claims),
    case IsClaimed andalso hermod_waiting:take(Call, Lending#lending.waiting) of
        false ->
            Lending;
        {{ok, Alias}, Left} ->
            Counted = count_call(Call, worker(Number, Lending), Lending#lending{waiting = Left}),
            Alias ! {Alias, {ok, Loan}},
            Counted;
        {too_late, Left} ->
            _ = hermod_claims:take(Key, Claims),
            drop_steps(Call, Lending),
            lend(Socket, Lending#lending{waiting = Left})
    end.

count_call(#call{is_setup = IsSetup, kind = Kind}, #worker{calls_left = Left}, Lending)
        when IsSetup; Kind =:= resumed; Left =:= infinity; Left =:= 0 ->
    Lending;
count_call(_, Worker = #worker{calls_left = 1, route = #route{number = Number}}, Lending = #lending{options = Options}) ->
    notify(last_call, Number),
    Status = case hermod_drain:follows_max_calls(Options) of true -> draining; false -> retired end,
    set_status(Number, Status, store(Worker#worker{calls_left = 0}, Lending));
count_call(_, Worker = #worker{calls_left = Left}, Lending) ->
    store(Worker#worker{calls_left = Left - 1}, Lending).

settle_worker(#worker{status = {ended, Reason}, route = #route{number = Number}}, _, Lending = #lending{sockets = Sockets}) ->
    Closed = Lending#lending{sockets = hermod_sockets:close(Number, Reason, Sockets)},
    case sockets(Number, Closed) of
        [] -> Closed#lending{workers = maps:remove(Number, Closed#lending.workers),
                             waiting = hermod_waiting:forget_worker(Number, Closed#lending.waiting)};
        _ -> Closed
    end;
settle_worker(Worker = #worker{status = Status, route = Route = #route{number = Number}}, Awaited, Lending) ->
    Capacity = capacity(Worker, Lending),
    Open = fun({Class, Max}, Sockets) -> hermod_sockets:open(Route, Worker#worker.listener, Class, Max, Sockets) end,
    First = [{Class, 1} || Status =:= starting, Class <- maps:keys(Capacity)], % later the worker may have run out of threads
    case Status =:= retired andalso Awaited =:= [] andalso is_idle(Number, Lending) of
        true ->
            hermod_worker:stop(Route#route.worker, if Lending#lending.is_finishing -> stopped; true -> Worker#worker.why_stop end),
            notify(idle, Number),
            set_status(Number, stopping, Lending);
        false ->
            Wanted = First ++ maps:to_list(maps:with(Awaited, Capacity)),
            report_stuck(Number, Lending#lending{sockets = lists:foldl(Open, Lending#lending.sockets, Wanted)})
    end.

is_idle(Number, Lending = #lending{is_finishing = true}) -> not lists:keymember(open, #socket.status, claimed(Number, Lending));
is_idle(Number, Lending) -> claimed(Number, Lending) =:= [].

report_stuck(Number, Lending = #lending{waiting = Waiting}) ->
    case hermod_waiting:count({any, 0}, Waiting) > 0 andalso lists:keyfind(stuck, #socket.status, sockets(Number, Lending)) of
        false -> Lending;
        Socket -> notify(stuck, Number), set_socket(Socket, {abandoned, now_ms()}, Lending)
    end.

%% The claims are read before the handles, because a running call may still return one.
check_drain(Number, Lending = #lending{options = #{size := Size}}) ->
    case worker(Number, Lending) of
        Worker = #worker{status = draining, route = Route, drain = Drain} ->
            IsBusy = claimed(Number, Lending) =/= [],
            Newer = [N || N <- workers(Lending), N > Number, status(N, Lending) =:= draining, handles(N, Lending) > 0],
            case {hermod_drain:check(Route, IsBusy, length(Newer) >= ?MAX_DRAINING * Size, now_ms(), Drain), handles(Number, Lending)} of
                {over, 0} -> set_status(Number, retired, Lending);
                {over, Handles} -> notify({drain_is_over, Handles}, Number), set_status(Number, retired, Lending);
                {Next, Handles} -> store(end_last_call(Worker#worker{drain = Next}, Handles > 0 orelse not IsBusy), Lending)
            end;
        _ ->
            Lending
    end.

%% The successor of a worker with handles does not wait for the end of its calls.
end_last_call(Worker = #worker{calls_left = 0, route = #route{number = Number}}, true) ->
    notify(idle, Number),
    Worker#worker{calls_left = infinity};
end_last_call(Worker, _) ->
    Worker.

%% A caller may be killed or suspended before it has reported a free socket. So a timer runs while the pool waits for one.
keep_checking(Lending = #lending{is_checking = false, workers = Workers}) ->
    case waiting(Lending) > 0 orelse lists:any(fun(#worker{status = Status}) -> Status =/= serving end, maps:values(Workers)) of
        true -> erlang:send_after(?CHECK_MS, self(), {?MODULE, check}), Lending#lending{is_checking = true};
        false -> Lending
    end;
keep_checking(Lending) ->
    Lending.
