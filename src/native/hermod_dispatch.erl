%% @private
%% Decides which worker of a pool runs which call. Runs in the pool's process.
%%
%% A call with handles goes to the worker that owns them, and waits in that worker's own queue. Other calls go to any worker.
%%
%% The worker of a NIF library without `size' is concurrent: it gets every call at once, and counts as idle meanwhile.
%%
%% With shared memory, the pool lends an idle worker to the callers (hermod_direct). It reclaims the worker before it treats it as idle.
-module(hermod_dispatch).
-export([accept/2, take_back/2, free/3, end_concurrent/4, note_duration/2, take_over/3, end_waiting/2, retire/2, reclaim/2, adopt/3]).

-include("hermod_call.hrl").
-include("hermod_pool.hrl").

%% ---- new calls

-spec accept(hermod_call:call(), #state{}) -> #state{}.
accept(Call = #call{worker = Number}, State = #state{workers = Workers}) when is_integer(Number) ->
    case [Found || Found = {_, #worker{number = N, status = ready, role = current, is_outdated = false}} <- maps:to_list(Workers), N =:= Number] of
        [{Pid, #worker{loan = lent}}] -> accept(Call, reclaim(Pid, State));
        [{Pid, Worker}] -> accept_at(Call, Pid, Worker, State);
        [] -> refuse(Call, stale_handle, State)
    end;
accept(Call, State = #state{idle = [_ | _]}) ->
    run_anywhere(watch(Call), State);
accept(Call, State = #state{queue = Queue}) ->
    case hermod_queue:has_time(Call, Queue) of
        true -> hermod_slots:start_standbys(State#state{queue = hermod_queue:add(watch(Call), Queue)});
        false -> refuse(Call, busy, State)
    end.

accept_at(Call, Pid, Worker = #worker{running = undefined}, State = #state{idle = Idle}) ->
    run(watch(Call), Pid, Worker, State#state{idle = lists:delete(Pid, Idle)});
accept_at(Call, Pid, Worker = #worker{queue = Queue}, State) ->
    case hermod_queue:has_time(Call, Queue) of
        true -> hermod_slots:store(Pid, Worker#worker{queue = hermod_queue:add(watch(Call), Queue)}, State);
        false -> refuse(Call, busy, State)
    end.

refuse(Call, Reason, State) ->
    hermod_call:answer(Call, {error, Reason}),
    State.

%% The worker that ran last is preferred, because its caches are warm. But workers take turns at creating handles, or else all calls with handles would
%% wait for one worker. A stream blocks the calls with its worker's handles, so it gets the worker with the fewest handles.
run_anywhere(Entry, State = #state{idle = [], queue = Queue}) ->
    hermod_slots:start_standbys(State#state{queue = hermod_queue:add(Entry, Queue)});
run_anywhere(Entry = {#call{kind = Kind}, _}, State = #state{idle = Idle = [Last | _], workers = Workers}) ->
    Field = case Kind of stream -> #worker.handles; call -> #worker.last_made_by end,
    Pid = case element(Field, map_get(Last, Workers)) of
        0 -> Last;
        _ -> element(2, lists:min([{element(Field, map_get(P, Workers)), P} || P <- Idle]))
    end,
    case map_get(Pid, Workers) of
        #worker{loan = lent} -> run_anywhere(Entry, reclaim(Pid, State));
        Worker -> run(Entry, Pid, Worker, State#state{idle = lists:delete(Pid, Idle)})
    end.

watch(Call = #call{id = Id, caller = Caller}) ->
    {Call, erlang:monitor(process, Caller, [{tag, {caller_exited, Id}}])}.

run(Entry = {Call, _}, Pid, Worker = #worker{connection = Connection}, State) ->
    hermod_connection:call(Connection, Call),
    note_running(Entry, Pid, Worker#worker{loan = none}, State).

note_running(Entry = {#call{id = Id}, Monitor}, Pid, Worker = #worker{concurrent = Concurrent, calls = Calls},
             State = #state{context = #{options := #{is_concurrent := true}}}) ->
    erlang:demonitor(Monitor), % as with a dirty NIF, the call continues if its caller exits
    free(Pid, Worker#worker{concurrent = Concurrent#{Id => Entry}, calls = Calls + 1}, State);
note_running(Entry, Pid, Worker, State) ->
    note_call(Pid, Worker#worker{running = Entry, since_us = erlang:monotonic_time(microsecond)}, State).

note_call(Pid, Worker = #worker{slot = Slot}, State) ->
    case hermod_slots:is_in_last_call(Worker, State) of
        true -> hermod_slots:ensure_successor(Slot, hermod_slots:store(Pid, Worker#worker{is_outdated = true}, State));
        false -> hermod_slots:store(Pid, Worker, State)
    end.

%% Takes back a call that its worker has not started. The call goes to the next free worker, unless its caller has given up or it has handles.
-spec take_back(#worker{}, #state{}) -> #state{}.
take_back(#worker{running = Entry = {Call, Monitor}, cancelled = Cancelled}, State) ->
    case Cancelled =:= undefined andalso hermod_call:is_waiting(Call) of
        false ->
            erlang:demonitor(Monitor),
            State;
        true when Call#call.worker =/= any ->
            hermod_slots:fail(Entry, stale_handle),
            State;
        true ->
            run_anywhere(Entry, State)
    end.

%% ---- free workers

%% Handles a worker without a call: stops it, gives it the oldest waiting call, or marks it as idle.
-spec free(pid(), #worker{}, #state{}) -> #state{}.
free(Pid, Worker = #worker{status = stopping}, State) ->
    hermod_slots:store(Pid, Worker, State);
free(Pid, Worker = #worker{role = retired}, State) ->
    hermod_slots:stop(Pid, Worker, State);
free(Pid, Worker = #worker{is_outdated = true, slot = Slot}, State) ->
    end_waiting(Slot, hermod_slots:stop(Pid, Worker, State));
free(Pid, Worker, State = #state{idle = Idle}) ->
    case take_oldest(Worker, State) of
        {ok, Entry, Worker1, State1} ->
            run(Entry, Pid, Worker1, State1);
        {too_late, Entry, Worker1, State1} ->
            hermod_slots:fail(Entry, busy),
            free(Pid, Worker1, State1);
        empty ->
            hermod_slots:store(Pid, lend(Worker), State#state{idle = [Pid | Idle]})
    end.

take_oldest(Worker = #worker{queue = Own}, State = #state{queue = Shared}) ->
    case {hermod_queue:oldest(Own), hermod_queue:oldest(Shared)} of
        {none, none} ->
            empty;
        {OwnId, SharedId} when OwnId < SharedId ->
            {Verdict, Entry, Own1} = hermod_queue:take(Own),
            {Verdict, Entry, Worker#worker{queue = Own1}, State};
        _ ->
            {Verdict, Entry, Shared1} = hermod_queue:take(Shared),
            {Verdict, Entry, Worker, State#state{queue = Shared1}}
    end.

-spec end_concurrent(Id :: pos_integer(), pid(), #worker{}, #state{}) -> #state{}.
end_concurrent(Id, Pid, Worker = #worker{concurrent = Concurrent}, State) ->
    case Worker#worker{concurrent = maps:remove(Id, Concurrent)} of
        Left = #worker{is_outdated = true} -> free(Pid, Left, State);
        Left -> hermod_slots:store(Pid, lend(Left), State)
    end.

%% Reports the duration of the worker's call to the queue that the call belongs to.
-spec note_duration(#worker{}, #state{}) -> {#worker{}, #state{}}.
note_duration(Worker = #worker{running = {#call{worker = any}, _}}, State = #state{queue = Shared}) ->
    {Worker, State#state{queue = note_duration_in(Shared, Worker)}};
note_duration(Worker = #worker{queue = Own}, State) ->
    {Worker#worker{queue = note_duration_in(Own, Worker)}, State}.

note_duration_in(Queue, #worker{running = {#call{function = Function}, _}, since_us = Since}) ->
    {TooLate, Queue1} = hermod_queue:finished(Function, erlang:monotonic_time(microsecond) - Since, Queue),
    lists:foreach(fun(Entry) -> hermod_slots:fail(Entry, busy) end, TooLate),
    Queue1.

%% ---- replacing a worker

%% Makes a ready worker the current one of its slot.
-spec take_over(pid(), #worker{}, #state{}) -> #state{}.
take_over(Pid, Worker = #worker{slot = Slot, servers = Servers}, State) ->
    State1 = case hermod_slots:find_worker(Slot, [current], State) of
        Pid -> State;
        Old -> retire(Old, hermod_slots:kill_stuck(Slot, Old, State))
    end,
    case hermod_server_names:register(Servers) of
        ok -> hermod_slots:publish_routes(free(Pid, Worker#worker{role = current, status = ready}, State1));
        Taken -> hermod_slots:kill(Pid, Taken, Worker#worker{role = current}, State1)
    end.

-spec end_waiting(Slot :: pos_integer(), #state{}) -> #state{}.
end_waiting(Slot, State = #state{workers = Workers}) ->
    case [Found || Found = {_, #worker{slot = S, status = waiting}} <- maps:to_list(Workers), S =:= Slot] of
        [{Pid, Worker}] -> take_over(Pid, Worker, State);
        [] -> State
    end.

-spec retire(pid(), #state{}) -> #state{}.
retire(Pid, Lending) ->
    State = #state{workers = Workers} = reclaim(Pid, Lending),
    Worker = map_get(Pid, Workers),
    hermod_server_names:unregister(Worker#worker.servers),
    case Worker#worker{role = retired} of
        Retired = #worker{running = undefined} -> hermod_slots:stop(Pid, Retired, State);
        Retired -> hermod_slots:store(Pid, Retired, State)
    end.

%% ---- shared memory

lend(Worker = #worker{channel = Channel, loan = none, status = ready, concurrent = Concurrent}) when Channel =/= undefined, map_size(Concurrent) =:= 0 ->
    hermod_shm:set_open(Channel, true),
    Worker#worker{loan = lent};
lend(Worker) ->
    Worker.

%% Takes a lent worker back from the callers. It may then turn out to be running a direct call.
-spec reclaim(pid(), #state{}) -> #state{}.
reclaim(Pid, State = #state{workers = Workers}) ->
    case map_get(Pid, Workers) of
        Worker = #worker{loan = lent, channel = Channel, adopted = Adopted} ->
            hermod_shm:set_open(Channel, false),
            case hermod_shm:settle(Channel) of
                Adopted -> hermod_slots:store(Pid, Worker#worker{loan = none}, State);
                _ -> receive {hermod_shm, Pid, Call} -> adopt(Call, Pid, State) end
            end;
        _ ->
            State
    end.

-spec adopt(hermod_call:call(), pid(), #state{}) -> #state{}.
adopt(Call, Pid, State = #state{workers = Workers, idle = Idle}) ->
    Worker = #worker{adopted = Adopted} = map_get(Pid, Workers),
    note_running(watch(Call), Pid, Worker#worker{loan = none, adopted = Adopted + 1}, State#state{idle = lists:delete(Pid, Idle)}).
