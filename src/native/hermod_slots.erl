%% @private
%% The slots of a pool: which workers a slot has, and how the pool starts and stops them. Runs in the pool's process.
%%
%% The pool has `size' slots, and each has one current worker (hermod_worker). A slot may also have
%%   - a successor that is starting, after a restart;
%%   - a successor that starts and then waits, while the current worker runs the last call that max_calls allows;
%%   - a standby that is starting, because the current worker is stuck in a cancelled call while other calls wait;
%%   - retired workers that finish their call, because a successor or standby has taken over.
-module(hermod_slots).
-export([numbers/1, find_worker/3, store/3, running/1, queues/1, is_in_last_call/2, describe/2, publish_routes/1, start_worker/3, ensure_successor/2]).
-export([start_standbys/1, start_next/3, stop/3, kill/4, kill_stuck/3, lose_handles/1, fail/2]).

-include("hermod_call.hrl").
-include("hermod_pool.hrl").

%% If BAD_STARTS workers of a slot exit within BAD_STARTS_MS before they get a call, the next one starts after PAUSE_MS.
-define(BAD_STARTS, 5).
-define(BAD_STARTS_MS, 10000).
-define(PAUSE_MS, 1000).

-spec numbers(#state{}) -> [Slot :: pos_integer()].
numbers(#state{context = #{options := #{size := Size}}}) -> lists:seq(1, Size).

%% Returns the slot's worker that has one of these roles.
-spec find_worker(Slot :: pos_integer(), [role()], #state{}) -> pid() | undefined.
find_worker(Slot, Roles, #state{workers = Workers}) ->
    case [Pid || {Pid, #worker{slot = S, role = Role}} <- maps:to_list(Workers), S =:= Slot, lists:member(Role, Roles)] of
        [Pid] -> Pid;
        [] -> undefined
    end.

-spec store(pid(), #worker{}, #state{}) -> #state{}.
store(Pid, Worker, State = #state{workers = Workers}) -> State#state{workers = Workers#{Pid => Worker}}.

-spec running(#worker{}) -> [hermod_queue:entry()].
running(#worker{running = undefined, concurrent = Concurrent}) -> maps:values(Concurrent);
running(#worker{running = Entry}) -> [Entry].

-spec queues(#state{}) -> [hermod_queue:queue()].
queues(#state{queue = Queue, workers = Workers}) -> [Queue | [Own || #worker{queue = Own} <- maps:values(Workers)]].

-spec is_in_last_call(#worker{}, #state{}) -> boolean().
is_in_last_call(#worker{running = Running, calls = Calls}, #state{context = #{options := #{max_calls := Max}}}) ->
    Running =/= undefined andalso Calls + 1 >= Max.

-spec describe(Slot :: pos_integer(), #state{}) -> map().
describe(Slot, State = #state{workers = Workers}) ->
    Worker = #worker{os_pid = OsPid, calls = Calls, status = Status} =
        maps:get(find_worker(Slot, [current], State), Workers, #worker{slot = Slot, role = current}),
    #{os_pid => OsPid, calls => Calls + direct_calls(Worker), ready => Status =:= ready, busy => running(Worker) =/= []}.

direct_calls(#worker{channel = undefined}) -> 0;
direct_calls(#worker{channel = Channel}) -> element(3, hermod_shm:status(Channel)).

%% Lists the ready workers for direct calls. Their order lets them take turns at creating handles, as in run_anywhere/2 of hermod_dispatch.
-spec publish_routes(#state{}) -> #state{}.
publish_routes(State = #state{routes = undefined}) ->
    State;
publish_routes(State = #state{routes = Routes, workers = Workers}) ->
    Ready = [Worker || Worker = #worker{role = current, status = ready, route = Route} <- maps:values(Workers), Route =/= undefined],
    hermod_direct:publish([{Number, Route} || #worker{number = Number, route = Route} <- lists:keysort(#worker.last_made_by, Ready)], Routes),
    State.

%% ---- starting workers

-spec start_worker(Slot :: pos_integer(), role(), #state{}) -> #state{}.
start_worker(Slot, Role, State = #state{context = Context}) ->
    Number = erlang:unique_integer([positive]),
    try hermod_worker:start_link(Context#{worker_number => Number}) of
        {ok, Pid} -> store(Pid, #worker{slot = Slot, number = Number, role = Role}, State)
    catch
        error:system_limit -> start_later(Slot, State) % the process table is full
    end.

start_later(Slot, State) ->
    erlang:send_after(?PAUSE_MS, self(), {start_again, Slot}),
    State.

-spec ensure_successor(Slot :: pos_integer(), #state{}) -> #state{}.
ensure_successor(Slot, State) ->
    case find_worker(Slot, [successor, standby], State) of
        undefined -> start_worker(Slot, successor, State);
        _ -> State
    end.

-spec start_standbys(#state{}) -> #state{}.
start_standbys(State = #state{stuck = []}) ->
    State;
start_standbys(State = #state{stuck = Stuck, queue = Queue, workers = Workers}) ->
    case hermod_queue:size(Queue) of
        0 ->
            State;
        _ ->
            Slots = [Slot || Pid <- Stuck, #worker{slot = Slot, role = current} <- [map_get(Pid, Workers)],
                             find_worker(Slot, [successor, standby], State) =:= undefined],
            lists:foldl(fun(Slot, S) -> start_worker(Slot, standby, S) end, State#state{stuck = []}, Slots)
    end.

%% Starts the next worker of the slot, after this one has exited.
-spec start_next(#worker{}, hermod_worker:why(), #state{}) -> #state{}.
start_next(Worker = #worker{slot = Slot}, Why, State = #state{bad_starts = BadStarts}) ->
    IsBad = is_bad_start(Worker, Why),
    Now = erlang:monotonic_time(millisecond),
    Times = [Now || IsBad] ++ [At || At <- maps:get(Slot, BadStarts, []), At > Now - ?BAD_STARTS_MS],
    State1 = State#state{bad_starts = BadStarts#{Slot => Times}},
    case IsBad andalso length(Times) >= ?BAD_STARTS of
        true -> start_later(Slot, State1);
        false -> start_worker(Slot, current, State1)
    end.

%% Only a worker that never got a call counts as a bad start. A call that crashes its worker does not delay the next one.
is_bad_start(Worker = #worker{calls = 0, running = undefined}, Why) -> direct_calls(Worker) =:= 0 andalso Why =/= replaced andalso Why =/= silence;
is_bad_start(_, _) -> false.

%% ---- stopping workers

-spec stop(pid(), #worker{}, #state{}) -> #state{}.
stop(Pid, Worker = #worker{concurrent = Concurrent}, State = #state{idle = Idle}) when map_size(Concurrent) > 0 ->
    store(Pid, Worker#worker{is_outdated = true}, State#state{idle = lists:delete(Pid, Idle)});
stop(Pid, Worker, State) ->
    hermod_worker:stop(Pid, replaced),
    stopping(Pid, Worker, State).

-spec kill(pid(), hermod_worker:why(), #worker{}, #state{}) -> #state{}.
kill(Pid, Why, Worker, State) ->
    hermod_worker:kill(Pid, Why),
    stopping(Pid, Worker, State).

%% A slot keeps at most one retired worker with a cancelled call. Otherwise a series of hanging calls would fill the machine with workers.
-spec kill_stuck(Slot :: pos_integer(), Retiring :: pid(), #state{}) -> #state{}.
kill_stuck(Slot, Retiring, State = #state{workers = Workers}) when (map_get(Retiring, Workers))#worker.cancelled =/= undefined ->
    maps:fold(fun
        (Pid, Worker = #worker{slot = S, role = retired, status = ready, cancelled = Why}, Acc) when S =:= Slot, Why =/= undefined ->
            kill(Pid, Why, Worker, Acc);
        (_, _, Acc) ->
            Acc
    end, State, Workers);
kill_stuck(_, _, State) ->
    State.

stopping(Pid, Worker, State = #state{idle = Idle, stuck = Stuck}) ->
    store(Pid, lose_handles(Worker#worker{status = stopping}), State#state{idle = lists:delete(Pid, Idle), stuck = lists:delete(Pid, Stuck)}).

%% Fails the waiting calls that use this worker's handles, because the worker takes no more calls.
-spec lose_handles(#worker{}) -> #worker{}.
lose_handles(Worker = #worker{queue = Queue}) ->
    lists:foreach(fun(Entry) -> fail(Entry, stale_handle) end, hermod_queue:to_list(Queue)),
    Worker#worker{queue = hermod_queue:new(1)}.

-spec fail(hermod_queue:entry(), hermod:reason()) -> ok.
fail({Call, Monitor}, Reason) ->
    erlang:demonitor(Monitor),
    hermod_call:answer(Call, {error, Reason}).
