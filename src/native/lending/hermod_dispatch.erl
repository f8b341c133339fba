%% @private
%% Gives free sockets to waiting calls, and offers the rest to new callers. Opens sockets where calls wait, and
%% stops the workers that have no work left.
-module(hermod_dispatch).
-export([settle/1, reuse/2, update_concurrency/2, next_call/3]).
-import(hermod_lending_state, [worker/2, workers/1, status/2, sockets/2, claimed/2, socket/2, handles/2,
                               now_ms/0, store/2, set_socket/3, set_status/3, notify/2, drop_steps/2]).

-include("hermod_call_sockets.hrl").
-include("hermod_lending.hrl").

-define(MAX_DRAINING, 4). % for each slot

%% Brings offers, loans, sockets and workers up to date. It runs after each change, except while calls just pass
%% through a queue that is not empty.
-spec settle(#lending{}) -> #lending{}.
settle(Unsettled) ->
    Lending = lists:foldl(fun(Number, L) -> check_drain(Number, update_concurrency(Number, L)) end, Unsettled, workers(Unsettled)),
    Lent = case awaited(Lending) of
        [] -> Lending;
        Before -> lists:foldl(fun lend/2, update_offers(Before, Lending), by_preference(Before, Lending))
    end,
    Awaited = awaited(Lent),
    Settle = fun(Number, L) -> settle_worker(worker(Number, L), [Class || {N, Class} <- Awaited, N =:= Number], L) end,
    keep_checking(lists:foldl(Settle, update_offers(Awaited, Lent), workers(Lent))).

%% Lends a socket that has become free.
-spec reuse(hermod_claims:key(), #lending{}) -> #lending{}.
reuse(Key, Lending) ->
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
    end.

%% With `size', the worker of a NIF library runs one call at a time until it has sent a resource.
has_become_concurrent(#worker{is_concurrent = IsConcurrent, route = Route}, #lending{options = #{nif := Nif}}) ->
    not IsConcurrent andalso Nif =/= undefined andalso hermod_route:had_handles(Route).

-spec update_concurrency(pos_integer(), #lending{}) -> #lending{}.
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
    [{Number, Class} || has_waiting(Lending), {Number, Worker} <- maps:to_list(Workers),
                        Class <- maps:keys(capacity(Worker, Lending)), next_call(Number, Class, Lending) =/= none].

has_waiting(#lending{waiting = Waiting}) -> hermod_waiting:count(Waiting) > 0.

-spec next_call(pos_integer(), hermod_claims:class(), #lending{}) -> hermod_call_info:call() | none.
next_call(Number, Class, Lending = #lending{waiting = Waiting, capacity = Capacity}) ->
    Worker = worker(Number, Lending),
    Classes = if Worker#worker.is_concurrent -> [Class]; true -> maps:keys(Capacity) end,
    Own = [{Number, C} || C <- Classes],
    case takes(Worker) of
        all -> hermod_waiting:oldest([{any, C} || C <- Classes] ++ Own, Waiting);
        nothing -> none;
        setup -> case hermod_waiting:oldest(Own, Waiting) of Call = #{is_setup := true} -> Call; _ -> none end;
        _ -> hermod_waiting:oldest(Own, Waiting)
    end.

takes(#worker{status = Status, is_updating = IsUpdating, route = Route}) ->
    case hermod_route:is_usable(Route) of
        _ when Status =:= retired -> resumed;
        false -> nothing;
        true when IsUpdating -> setup;
        true when Status =:= serving -> all;
        true when Status =:= draining; Status =:= isolated -> own;
        true -> nothing
    end.

%% A stream blocks the calls with its worker's handles, so it gets the worker with the fewest handles.
by_preference(Awaited, Lending = #lending{claims = Claims, waiting = Waiting}) ->
    Open = lists:sort([{Number, Key} || #socket{worker = Number, class = Class, loan = #{key := Key}} <- sockets(all, Lending),
                                        lists:member({Number, Class}, Awaited)]),
    Ordered = case hermod_waiting:oldest([{any, 0}], Waiting) of
        #{kind := stream} -> lists:sort([{handles(Number, Lending), Key} || {Number, Key} <- Open]);
        _ -> hermod_claims:in_turn(Open, Claims)
    end,
    [socket(Key, Lending) || {_, Key} <- Ordered].

%% The pool counts the calls for max_calls, so it offers no socket then.
update_offers(Awaited, Lending = #lending{workers = Workers, capacity = Capacity, sockets = Sockets}) ->
    Offering = [{Number, {Takes =:= all, if Worker#worker.is_concurrent -> own; true -> maps:keys(Capacity) end}}
                || {Number, Worker = #worker{calls_left = infinity}} <- maps:to_list(Workers),
                   Takes <- [takes(Worker)], Takes =:= all orelse Takes =:= own],
    Lending#lending{sockets = hermod_call_sockets:offer(maps:from_list(Offering), Awaited, Sockets)}.

lend(Socket = #socket{worker = Number, class = Class, loan = Loan = #{key := Key}}, Lending = #lending{claims = Claims}) ->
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

count_call(#{is_setup := IsSetup, kind := Kind}, #worker{calls_left = Left}, Lending)
        when IsSetup; Kind =:= resumed; Left =:= infinity; Left =:= 0 ->
    Lending;
count_call(_, Worker = #worker{calls_left = 1, route = #{number := Number}}, Lending = #lending{options = Options}) ->
    notify(last_call, Number),
    Status = case hermod_drain:follows_max_calls(Options) of true -> draining; false -> retired end,
    set_status(Number, Status, store(Worker#worker{calls_left = 0}, Lending));
count_call(_, Worker = #worker{calls_left = Left}, Lending) ->
    store(Worker#worker{calls_left = Left - 1}, Lending).

settle_worker(#worker{status = {ended, Reason}, route = #{number := Number}}, _, Lending = #lending{sockets = Sockets}) ->
    Closed = Lending#lending{sockets = hermod_call_sockets:close(Number, Reason, Sockets)},
    case sockets(Number, Closed) of
        [] -> Closed#lending{workers = maps:remove(Number, Closed#lending.workers),
                             waiting = hermod_waiting:forget_worker(Number, Closed#lending.waiting)};
        _ -> Closed
    end;
settle_worker(Worker = #worker{status = Status, route = Route = #{number := Number}}, Awaited, Lending) ->
    Capacity = capacity(Worker, Lending),
    Open = fun({Class, Max}, Sockets) -> hermod_call_sockets:open(Route, Worker#worker.listener, Class, Max, Sockets) end,
    First = [{Class, 1} || Status =:= starting, Class <- maps:keys(Capacity)], % later the worker may have run out of threads
    case Status =:= retired andalso Awaited =:= [] andalso is_idle(Number, Lending) of
        true ->
            hermod_worker:stop(map_get(worker, Route), if Lending#lending.is_finishing -> stopped; true -> Worker#worker.why_stop end),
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
end_last_call(Worker = #worker{calls_left = 0, route = #{number := Number}}, true) ->
    notify(idle, Number),
    Worker#worker{calls_left = infinity};
end_last_call(Worker, _) ->
    Worker.

%% A caller may be killed or suspended before it has reported a free socket. So a timer runs while the pool waits for one.
keep_checking(Lending = #lending{is_checking = false, workers = Workers}) ->
    case has_waiting(Lending) orelse lists:any(fun(#worker{status = Status}) -> Status =/= serving end, maps:values(Workers)) of
        true -> erlang:send_after(?CHECK_MS, self(), {hermod_lending, check}), Lending#lending{is_checking = true};
        false -> Lending
    end;
keep_checking(Lending) ->
    Lending.
