%% @private
%% Handles the calls that do not end as usual: abandoned calls, hung calls, and calls that a callback keeps from
%% starting.
-module(hermod_overdue).
-export([abandon/3, note_stuck/2, check/1, end_deadlock/1]).
-import(hermod_dispatch, [settle/1, update_concurrency/2, next_call/3]).
-import(hermod_lending_state, [worker/2, workers/1, status/2, claimed/2, socket/2, handles/2, now_ms/0,
                               set_socket/3, set_status/3, notify/2]).

-include("hermod_call_sockets.hrl").
-include("hermod_lending.hrl").

-define(STUCK_MS, 50).  % how long a cancelled call may take to return before its worker counts as stuck
-define(HUNG_MS, 5000). % how long the NIF of an exited caller may run before it counts as hung

%% ---- abandoned calls

%% The claim stays until the call has ended in the worker.
-spec abandon(hermod_claims:claim(), timeout | caller, #lending{}) -> #lending{}.
abandon(Claim = #{key := Key, call := #{id := Id}}, Why, Lending = #lending{options = Options}) ->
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
cancel(#{key := Key, worker := Number, call := Call, since_us := Since}, Why, #worker{route = Route}, #{grace := Grace}) ->
    WaitedMs = case Call of
        #{timeout := infinity} -> 0;
        #{timeout := Timeout, deadline := Deadline} -> max(0, Since div 1000 - (Deadline - Timeout))
    end,
    hermod_worker:cancel(map_get(worker, Route), map_get(id, Call), map_get(function, Call), Why),
    erlang:send_after(?STUCK_MS + min(WaitedMs, Grace div 4), self(), {hermod_lending, {stuck, Key}}),
    notify(cancelled, Number).

-spec note_stuck(hermod_claims:key(), #lending{}) -> #lending{}.
note_stuck(Key, Lending) ->
    case socket(Key, Lending) of
        Socket = #socket{worker = Number, loan = #{route := Route}} ->
            case hermod_route:has_proxies(Route) orelse handles(Number, Lending) > 0 of
                false -> settle(set_socket(Socket, stuck, Lending));
                _ -> Lending % a worker with state is never replaced early
            end;
        undefined ->
            Lending
    end.

%% ---- the periodic check

-spec check(#lending{}) -> #lending{}.
check(Lending = #lending{claims = Claims}) ->
    Checked = lists:foldl(fun check_claim/2, Lending#lending{is_checking = false}, hermod_claims:all(Claims)),
    end_deadlock(settle(lists:foldl(fun check_hung_calls/2, Checked, workers(Checked)))).

%% A suspended caller keeps neither its timeout nor its worker's replacement from happening. Nor does a
%% callback keep its worker beyond the timeout.
check_claim(Claim = #{key := Key, worker := Number, call := Call}, Lending = #lending{claims = Claims}) ->
    #{caller := Caller, kind := Kind, deadline := Deadline} = Call,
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
    #worker{status = Status, is_concurrent = IsConcurrent, route = #{worker := Pid}} = worker(Number, Lending),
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

is_in_callback(#{key := Key, call := #{id := Id}}, Lending) ->
    case socket(Key, Lending) of
        #socket{status = open, loan = #{route := Route}} -> hermod_route:is_in_callback(Route, Id);
        _ -> false
    end.

-spec end_deadlock(#lending{}) -> #lending{}.
end_deadlock(Lending = #lending{workers = Workers, waiting = Waiting, options = #{size := Size}}) ->
    Running = [Claim || Claim <- hermod_claims:all(Lending#lending.claims), #socket{status = open} <- [socket(map_get(key, Claim), Lending)]],
    InCallback = [map_get(worker, Claim) || Claim <- Running, is_in_callback(Claim, Lending)],
    Roles = #{starting => open, serving => open, isolated => isolated, draining => replaced, retired => replaced},
    Described = maps:from_list([{Number, {Role, lists:member(Number, InCallback)}}
                                || {Number, #worker{status = Status}} <- maps:to_list(Workers), #{Status := Role} <- [Roles]]),
    case InCallback =/= [] andalso hermod_deadlock:find(hermod_waiting:calls(Waiting), Running, Described, Size) of
        Call = #{worker := Target} ->
            Judge = fun(Other) when Other =:= Call -> reentrant; (_) -> keep end,
            settle(Lending#lending{waiting = hermod_waiting:refuse(Target, Judge, Waiting)});
        _ ->
            Lending
    end.
