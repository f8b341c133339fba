%% @private
%% Lends call sockets to the callers that can't claim one themselves, and takes sockets back from callers that
%% have exited or timed out. The pool keeps this state, and passes each {hermod_lending, message()} to handle/2.
%%
%% The events for hermod_slot go to the pool as {hermod_slot, {Event, Worker}}.
-module(hermod_lending).
-export([new/2, add/3, serve/2, retire/2, ended/3, refuse_waiting/2, stop/1, close/1, describe/2, waiting/1, handle/2]).
-export_type([lending/0, capacity/0, message/0]).

-include("../hermod_call.hrl").

%% How many calls of each class a worker runs at a time.
-type capacity() :: #{hermod_claims:class() => pos_integer()}.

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
    status = starting :: starting | serving | retired | stopping | {ended, hermod:reason()},
    calls_left :: non_neg_integer() | infinity
}).

-record(socket, {
    owner :: pid(),
    worker :: pos_integer(),
    class :: hermod_claims:class(),
    index :: non_neg_integer(),
    status = opening :: opening | open | abandoned | stuck | {lost, ReplyTo :: reference()},
    loan :: #loan{} | undefined
}).

-record(lending, {
    options :: hermod_options:options(),
    capacity :: capacity(),
    claims :: hermod_claims:claims(),
    waiting :: hermod_waiting:waiting(),
    workers = #{} :: #{pos_integer() => #worker{}},
    sockets = #{} :: #{hermod_claims:key() | pid() => #socket{}}, % a socket that is opening is under its owner
    listed = [] :: [{Worker :: pos_integer(), hermod_claims:class(), hermod_claims:key()}],
    offered = [] :: [hermod_claims:key()],
    is_checking = false :: boolean()
}).
-opaque lending() :: #lending{}.

-define(STUCK_MS, 50). % how long a cancelled call may take to return before its worker counts as stuck
-define(CHECK_MS, 100).

-spec new(hermod_options:options(), hermod_claims:claims()) -> lending().
new(Options = #{size := Size, is_concurrent := IsConcurrent}, Claims) ->
    Capacity = case IsConcurrent of
        true -> maps:from_list(lists:zip([0, 1, 2], hermod_nif_protocol:schedulers()));
        false -> #{0 => 1}
    end,
    #lending{options = Options, capacity = Capacity, claims = Claims, waiting = hermod_waiting:new(Size, Capacity)}.

%% ---- workers

%% Opens the first sockets of a new worker. The event `ready' follows.
-spec add(#route{}, hermod_call_socket:listener(), lending()) -> lending().
add(Route, Listener, Lending = #lending{options = #{max_calls := MaxCalls}}) ->
    settle(store(#worker{route = Route, listener = Listener, calls_left = MaxCalls}, Lending)).

-spec serve(pos_integer(), lending()) -> lending().
serve(Number, Lending) -> settle(set_status(Number, serving, Lending)).

%% The worker gets no new calls, and stops after its running ones.
-spec retire(pos_integer(), lending()) -> lending().
retire(Number, Lending) ->
    case status(Number, Lending) of
        Status when Status =:= starting; Status =:= serving -> settle(set_status(Number, retired, Lending));
        _ -> Lending
    end.

%% A borrowed socket stays open, because its result may still be unread. The shutdown wakes its caller, even if
%% a descendant of the worker has inherited the other end.
-spec ended(pos_integer(), hermod:reason(), lending()) -> lending().
ended(Number, Reason, Lending = #lending{workers = Workers}) when is_map_key(Number, Workers) ->
    atomics:put((route(Number, Lending))#route.shared, ?IS_UNUSABLE, 1),
    _ = [socket:shutdown(Socket, read_write) || {_, #socket{loan = #loan{socket = Socket}}} <- sockets(Number, Lending)],
    settle(set_status(Number, {ended, Reason}, Lending));
ended(_, _, Lending) ->
    Lending.

%% Fails the waiting calls that any worker could run.
-spec refuse_waiting(hermod:reason(), lending()) -> lending().
refuse_waiting(Reason, Lending = #lending{waiting = Waiting}) ->
    settle(Lending#lending{waiting = hermod_waiting:refuse(any, fun(_) -> Reason end, Waiting)}).

%% Cancels the running calls, and fails all calls.
-spec stop(lending()) -> lending().
stop(Lending = #lending{workers = Workers, claims = Claims, waiting = Waiting}) ->
    _ = [hermod_worker:interrupt((route(Number, Lending))#route.worker, Id)
         || #claim{worker = Number, call = #call{id = Id}} <- hermod_claims:all(Claims), is_map_key(Number, Workers)],
    Refuse = fun(Number, W) -> hermod_waiting:refuse(Number, fun(_) -> stopped end, W) end,
    Refused = Lending#lending{waiting = lists:foldl(Refuse, Waiting, [any | maps:keys(Workers)])},
    lists:foldl(fun(Number, L) -> ended(Number, stopped, L) end, Refused, maps:keys(Workers)).

-spec close(lending()) -> ok.
close(#lending{sockets = Sockets}) ->
    maps:foreach(fun(_, #socket{owner = Owner}) -> exit(Owner, shutdown) end, Sockets).

%% `calls' does not count the running call of a worker with one socket.
-spec describe(pos_integer() | undefined, lending()) -> #{calls := non_neg_integer(), ready := boolean(), busy := boolean()}.
describe(Number, Lending = #lending{workers = Workers, options = #{is_concurrent := IsConcurrent}}) ->
    case Workers of
        #{Number := #worker{route = #route{shared = Shared}, status = Status}} ->
            IsBusy = is_busy(Number, Lending),
            Running = if IsBusy, not IsConcurrent -> 1; true -> 0 end,
            #{calls => max(0, atomics:get(Shared, ?CALLS) - Running), busy => IsBusy,
              ready => Status =:= serving orelse Status =:= retired};
        #{} ->
            #{calls => 0, ready => false, busy => false}
    end.

-spec waiting(lending()) -> non_neg_integer().
waiting(#lending{waiting = Waiting}) -> hermod_waiting:count(Waiting).

store(Worker = #worker{route = #route{number = Number}}, Lending = #lending{workers = Workers}) ->
    Lending#lending{workers = Workers#{Number => Worker}}.

route(Number, #lending{workers = Workers}) -> (map_get(Number, Workers))#worker.route.

status(Number, #lending{workers = Workers}) ->
    case Workers of
        #{Number := #worker{status = Status}} -> Status;
        #{} -> {ended, stale_handle}
    end.

set_status(Number, Status, Lending = #lending{workers = Workers, waiting = Waiting}) ->
    Changed = store((map_get(Number, Workers))#worker{status = Status}, Lending),
    Changed#lending{waiting = hermod_waiting:refuse(Number, fun(Call) -> refusal(Call, Changed) end, Waiting)}.

%% Returns why a call can't wait for its worker.
refusal(#call{worker = any}, _) ->
    keep;
refusal(#call{worker = Number, kind = Kind}, Lending) ->
    case {status(Number, Lending), Kind} of
        {serving, _} -> keep;
        {{ended, Reason}, resumed} -> Reason;
        {_, resumed} -> keep;
        _ -> stale_handle
    end.

notify(Event, Number) ->
    self() ! {hermod_slot, {Event, Number}},
    ok.

%% ---- messages

-spec handle(message(), lending()) -> lending().
handle({{wait, Call = #call{worker = Number, class = Class}}, Alias}, Lending = #lending{waiting = Waiting}) ->
    case {refusal(Call, Lending), hermod_waiting:count({Number, Class}, Waiting)} of
        {keep, 0} -> settle(Lending#lending{waiting = hermod_waiting:add(Call, Alias, Waiting)});
        {keep, _} -> Lending#lending{waiting = hermod_waiting:add(Call, Alias, Waiting)};
        {Reason, _} -> Alias ! {Alias, {error, Reason}}, Lending
    end;
handle({released, Claim = #claim{key = Key}}, Lending) ->
    handle({free, Key}, note_duration(Claim, Lending));
handle({free, Key}, Lending = #lending{sockets = Sockets}) when is_map_key(Key, Sockets) ->
    case is_awaited(map_get(Key, Sockets), Lending) andalso lend(Key, Lending) of
        false -> settle(Lending);
        Lent -> case is_awaited(map_get(Key, Sockets), Lent) of true -> Lent; false -> settle(Lent) end
    end;
handle({{yield, Key, Call}, Alias}, Lending = #lending{claims = Claims}) ->
    Queued = handle({{wait, Call}, Alias}, Lending),
    hermod_claims:delete(Key, Claims),
    handle({free, Key}, Queued);
handle({new_caller, Pid}, Lending) ->
    erlang:monitor(process, Pid, [{tag, caller_exited}]),
    Lending;
handle({caller_exited, Pid, Reason}, Lending = #lending{claims = Claims}) ->
    hermod_claims:forget_caller(Pid, Claims),
    Left = leave_queue(Pid, Lending),
    Held = [Claim || Claim = #claim{call = #call{caller = Caller}} <- hermod_claims:all(Claims), Caller =:= Pid],
    Why = case Reason of {hermod_stream, timeout} -> timeout; _ -> caller end,
    lists:foldl(fun(Claim, L) -> abandon(Claim, Why, L) end, Left, Held);
handle({withdraw, Call = #call{caller = Pid}}, Lending = #lending{claims = Claims}) ->
    case [Key || #claim{key = Key, call = C} <- hermod_claims:all(Claims), C =:= Call, is_open(Key, Lending)] of
        [Key] -> % the socket came too late, and is unused
            hermod_claims:delete(Key, Claims),
            drop_steps(Call, Lending),
            settle(Lending);
        [] ->
            leave_queue(Pid, Lending)
    end;
handle({abandon, Key, Why}, Lending = #lending{claims = Claims}) ->
    case lists:keyfind(Key, #claim.key, hermod_claims:all(Claims)) of
        false -> Lending;
        Claim -> abandon(Claim, Why, Lending)
    end;
handle({{lost, Key}, Alias}, Lending = #lending{sockets = Sockets}) ->
    case Sockets of
        #{Key := #socket{status = open, worker = Number}} ->
            #route{worker = Pid, shared = Shared} = route(Number, Lending),
            atomics:put(Shared, ?IS_UNUSABLE, 1),
            hermod_worker:disconnected(Pid),
            settle(set_socket(Key, {lost, Alias}, Lending));
        #{} -> % the socket was taken from its caller
            Alias ! {Alias, {error, disconnected}},
            Lending
    end;
handle({opened, Owner, Loan = #loan{key = Key}}, Lending) ->
    case take_socket(Owner, Lending) of
        {Socket = #socket{worker = Number, status = Before}, Rest = #lending{sockets = Sockets}} ->
            note_opened(Before, Number, Lending),
            settle(Rest#lending{sockets = Sockets#{Key => Socket#socket{status = open, loan = Loan}}});
        error ->
            Lending
    end;
handle({owner_exited, Owner, Reason}, Lending) ->
    case take_socket(Owner, Lending) of
        {_, Rest} when Reason =:= normal ->
            settle(Rest);
        {#socket{worker = Number}, Rest} -> % nobody knows what the socket's thread is doing
            hermod_worker:kill((route(Number, Rest))#route.worker, disconnected),
            settle(Rest);
        error ->
            Lending
    end;
handle({stuck, Key}, Lending = #lending{sockets = Sockets}) when is_map_key(Key, Sockets) ->
    #route{shared = Shared, handles = Handles} = route((map_get(Key, Sockets))#socket.worker, Lending),
    case atomics:get(Shared, ?HAS_PROXIES) + hermod_handles:count(Handles) of
        0 -> settle(set_socket(Key, stuck, Lending));
        _ -> Lending % a worker with state is never replaced early
    end;
handle(check, Lending = #lending{claims = Claims}) ->
    settle(lists:foldl(fun check_claim/2, Lending#lending{is_checking = false}, hermod_claims:all(Claims)));
handle(_, Lending) -> % the message is about a socket that is gone
    Lending.

note_duration(#claim{key = Key, call = Call, since_us = Since}, Lending = #lending{sockets = Sockets, waiting = Waiting})
        when is_map_key(Key, Sockets) ->
    Lending#lending{waiting = hermod_waiting:note_duration(Call, erlang:monotonic_time(microsecond) - Since, Waiting)};
note_duration(_, Lending) ->
    Lending.

note_opened(opening, Number, Lending) ->
    case {status(Number, Lending), [Owner || {Owner, #socket{status = opening}} <- sockets(Number, Lending)]} of
        {starting, [_]} -> notify(ready, Number);
        _ -> ok
    end;
note_opened(_, Number, Lending) ->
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
abandon(Claim = #claim{key = Key, call = #call{id = Id}}, Why, Lending = #lending{sockets = Sockets}) ->
    case Sockets of
        #{Key := #socket{status = open, owner = Owner, worker = Number}} ->
            cancel(Claim, Why, route(Number, Lending), Lending#lending.options),
            hermod_call_socket:replace(Owner, Id),
            settle(set_socket(Key, abandoned, Lending));
        #{Key := _} ->
            Lending;
        #{} ->
            hermod_claims:delete(Key, Lending#lending.claims),
            Lending
    end.

%% As in the VM, a NIF continues if its caller exits. A call that has spent part of its timeout in the queue gets
%% that much extra time, up to a quarter of `grace', before its worker counts as stuck.
cancel(_, caller, _, #{is_concurrent := true}) ->
    ok;
cancel(#claim{key = Key, call = Call, since_us = Since}, Why, #route{number = Number, worker = Pid}, #{grace := Grace}) ->
    WaitedMs = case Call of
        #call{timeout = infinity} -> 0;
        #call{timeout = Timeout, deadline = Deadline} -> max(0, Since div 1000 - (Deadline - Timeout))
    end,
    hermod_worker:cancel(Pid, Call#call.id, Call#call.function, Why),
    erlang:send_after(?STUCK_MS + min(WaitedMs, Grace div 4), self(), {?MODULE, {stuck, Key}}),
    notify(cancelled, Number).

%% A suspended caller keeps neither its timeout nor its worker's replacement from happening.
check_claim(Claim = #claim{key = Key, worker = Number, call = Call}, Lending = #lending{offered = Offered}) ->
    #call{caller = Caller, kind = Kind, deadline = Deadline} = Call,
    IsLate = Kind =/= stream andalso Deadline < erlang:monotonic_time(millisecond) - ?CHECK_MS,
    IsInTheWay = not lists:member(Key, Offered) andalso (IsLate orelse status(Number, Lending) =:= retired),
    case IsInTheWay andalso process_info(Caller, status) of
        {status, suspended} -> abandon(Claim, caller, Lending);
        _ -> Lending
    end.

%% ---- lending

%% Brings offers, loans, sockets and workers up to date. It runs after each change, except while calls just pass
%% through a queue that is not empty.
settle(Lending = #lending{workers = Workers}) ->
    Lent = case awaited(Lending) of
        [] -> Lending;
        Before -> lists:foldl(fun lend/2, update_offers(Before, Lending), by_preference(Before, Lending))
    end,
    Awaited = awaited(Lent),
    Settle = fun(Number, L) -> settle_worker(Number, [Class || {N, Class} <- Awaited, N =:= Number], L) end,
    keep_checking(lists:foldl(Settle, update_offers(Awaited, Lent), maps:keys(Workers))).

%% Returns the workers and classes for whose sockets a call waits.
awaited(Lending = #lending{workers = Workers, capacity = Capacity}) ->
    [{Number, Class} || waiting(Lending) > 0, Number <- maps:keys(Workers), Class <- maps:keys(Capacity),
                        next_call(Number, Class, Lending) =/= none].

%% A stream blocks the calls with its worker's handles, so it gets the worker with the fewest handles.
by_preference(Awaited, Lending = #lending{sockets = Sockets, claims = Claims, waiting = Waiting}) ->
    Open = lists:sort([{Number, Key} || {Key, #socket{worker = Number, class = Class, status = open}} <- maps:to_list(Sockets),
                                        lists:member({Number, Class}, Awaited)]),
    Ordered = case hermod_waiting:oldest([{any, 0}], Waiting) of
        #call{kind = stream} -> lists:sort([{hermod_handles:count((route(N, Lending))#route.handles), Key} || {N, Key} <- Open]);
        _ -> hermod_claims:in_turn(Open, Claims)
    end,
    [Key || {_, Key} <- Ordered].

%% The pool counts the calls for max_calls, so it offers no socket then.
update_offers(Awaited, Lending = #lending{options = #{max_calls := infinity}, sockets = Sockets, claims = Claims}) ->
    Serving = [Number || Number <- maps:keys(Lending#lending.workers), takes_calls(Number, Lending)],
    Listed = [{Number, Class, Key} || {Key, #socket{status = open, worker = Number, class = Class}} <- maps:to_list(Sockets),
                                      lists:member(Number, Serving)],
    case Lending of
        #lending{listed = Listed} -> ok;
        _ -> hermod_claims:list(Listed, Claims)
    end,
    case {Lending#lending.offered, [Key || {Number, Class, Key} <- Listed, not lists:member({Number, Class}, Awaited)]} of
        {Same, Same} ->
            Lending#lending{listed = Listed};
        {Before, Keys} ->
            hermod_claims:offer([(map_get(Key, Sockets))#socket.loan || Key <- Keys -- Before], Before -- Keys, Claims),
            Lending#lending{listed = Listed, offered = Keys}
    end;
update_offers(_, Lending) ->
    Lending.

takes_calls(Number, #lending{workers = Workers}) ->
    #worker{status = Status, route = #route{shared = Shared}} = map_get(Number, Workers),
    Status =:= serving andalso atomics:get(Shared, ?IS_UNUSABLE) =:= 0.

is_awaited(#socket{worker = Number, class = Class}, Lending) -> next_call(Number, Class, Lending) =/= none.

next_call(Number, Class, Lending = #lending{waiting = Waiting}) ->
    case takes_calls(Number, Lending) orelse status(Number, Lending) of
        true -> hermod_waiting:oldest([{any, Class}, {Number, Class}], Waiting);
        retired -> hermod_waiting:oldest([{Number, Class}], Waiting);
        _ -> none
    end.

lend(Key, Lending = #lending{sockets = Sockets, claims = Claims, waiting = Waiting}) ->
    #socket{worker = Number, class = Class, status = Status, loan = Loan} = map_get(Key, Sockets),
    Call = next_call(Number, Class, Lending),
    IsClaimed = Status =:= open andalso Call =/= none andalso hermod_claims:insert({Number, Key}, Call, Claims),
    case IsClaimed andalso hermod_waiting:take(Call, Waiting) of
        false ->
            Lending;
        {{ok, Alias}, Left} ->
            Alias ! {Alias, {ok, Loan}},
            count_call(Number, Lending#lending{waiting = Left});
        {too_late, Left} ->
            hermod_claims:delete(Key, Claims),
            drop_steps(Call, Lending),
            lend(Key, Lending#lending{waiting = Left})
    end.

count_call(Number, Lending = #lending{workers = Workers}) ->
    case map_get(Number, Workers) of
        #worker{calls_left = infinity} -> Lending;
        #worker{calls_left = 1} -> notify(last_call, Number), set_status(Number, retired, Lending);
        Worker = #worker{calls_left = Left} -> store(Worker#worker{calls_left = Left - 1}, Lending)
    end.

settle_worker(Number, Awaited, Lending = #lending{capacity = Capacity, waiting = Waiting}) ->
    case status(Number, Lending) of
        {ended, Reason} ->
            close_worker(Number, Reason, Lending);
        starting -> % each class gets a socket now, because the worker may later run out of threads
            Missing = maps:keys(Capacity) -- [Class || {_, #socket{class = Class}} <- sockets(Number, Lending)],
            lists:foldl(fun(Class, L) -> open_socket(Number, Class, L) end, Lending, Missing);
        Status ->
            Stuck = [Key || hermod_waiting:count({any, 0}, Waiting) > 0, {Key, #socket{status = stuck}} <- sockets(Number, Lending)],
            Reported = lists:foldl(fun(Key, L) -> notify(stuck, Number), set_socket(Key, abandoned, L) end, Lending, Stuck),
            case Status =:= retired andalso Awaited =:= [] andalso not is_busy(Number, Lending) of
                true -> stop_worker(Number, Reported);
                false -> lists:foldl(fun(Class, L) -> open_socket(Number, Class, L) end, Reported, Awaited)
            end
    end.

is_busy(Number, Lending = #lending{claims = Claims}) ->
    lists:any(fun({Key, _}) -> is_integer(Key) andalso hermod_claims:is_claimed(Key, Claims) end, sockets(Number, Lending)).

stop_worker(Number, Lending) ->
    hermod_worker:stop((route(Number, Lending))#route.worker, replaced),
    notify(idle, Number),
    set_status(Number, stopping, Lending).

close_worker(Number, Reason, Lending) ->
    Closed = lists:foldl(fun({Key, Socket}, L) -> close_socket(Key, Socket, Reason, L) end, Lending, sockets(Number, Lending)),
    case sockets(Number, Closed) of
        [] -> Closed#lending{workers = maps:remove(Number, Closed#lending.workers),
                             waiting = hermod_waiting:forget_worker(Number, Closed#lending.waiting)};
        _ -> Closed
    end.

%% A caller may be killed or suspended before it has reported a free socket. So a timer runs while the pool waits for one.
keep_checking(Lending = #lending{is_checking = false, workers = Workers}) ->
    case waiting(Lending) > 0 orelse lists:any(fun(#worker{status = Status}) -> Status =/= serving end, maps:values(Workers)) of
        true -> erlang:send_after(?CHECK_MS, self(), {?MODULE, check}), Lending#lending{is_checking = true};
        false -> Lending
    end;
keep_checking(Lending) ->
    Lending.

%% ---- sockets

sockets(Number, #lending{sockets = Sockets}) ->
    [Entry || Entry = {_, #socket{worker = Worker}} <- maps:to_list(Sockets), Worker =:= Number].

is_open(Key, #lending{sockets = Sockets}) -> is_map_key(Key, Sockets) andalso (map_get(Key, Sockets))#socket.status =:= open.

set_socket(Key, Status, Lending = #lending{sockets = Sockets}) ->
    Lending#lending{sockets = Sockets#{Key := (map_get(Key, Sockets))#socket{status = Status}}}.

%% Opens one socket at a time, up to the worker's capacity.
open_socket(Number, Class, Lending = #lending{workers = Workers, sockets = Sockets, options = Options}) ->
    All = [Socket || {_, Socket} <- sockets(Number, Lending)],
    Statuses = [Status || #socket{class = C, status = Status} <- All, C =:= Class],
    case length(Statuses) < map_get(Class, Lending#lending.capacity) andalso not lists:member(opening, Statuses) of
        true ->
            #worker{route = Route, listener = Listener} = map_get(Number, Workers),
            [Index | _] = lists:seq(0, length(All)) -- [I || #socket{index = I} <- All],
            #{start_timeout := StartMs, max_silence := SilenceMs} = Options,
            try hermod_call_socket:start_link(Route, Listener, Index, if Statuses =:= [] -> max(StartMs, SilenceMs); true -> optional end) of
                Owner -> Lending#lending{sockets = Sockets#{Owner => #socket{owner = Owner, worker = Number, class = Class, index = Index}}}
            catch
                error:system_limit -> Lending % the process table is full; the next check tries again
            end;
        false ->
            Lending
    end.

take_socket(Owner, Lending = #lending{sockets = Sockets, claims = Claims}) ->
    case [Entry || Entry = {_, #socket{owner = Pid}} <- maps:to_list(Sockets), Pid =:= Owner] of
        [{Key, Socket}] ->
            Noted = case lists:keyfind(Key, #claim.key, hermod_claims:all(Claims)) of
                false -> Lending;
                Claim -> hermod_claims:delete(Key, Claims), note_duration(Claim, Lending)
            end,
            {Socket, Noted#lending{sockets = maps:remove(Key, Sockets)}};
        [] ->
            error
    end.

close_socket(Key, #socket{status = Status, owner = Owner}, Reason, Lending = #lending{claims = Claims, sockets = Sockets}) ->
    case Status =:= open andalso hermod_claims:is_claimed(Key, Claims) of
        true ->
            Lending;
        false ->
            case Status of
                {lost, Alias} -> Alias ! {Alias, {error, Reason}}, hermod_claims:delete(Key, Claims);
                opening -> true;
                _ -> hermod_claims:delete(Key, Claims)
            end,
            unlink(Owner),
            exit(Owner, shutdown),
            Lending#lending{sockets = maps:remove(Key, Sockets)}
    end.
