%% @private
%% What a pool does when a call times out or its caller exits. Runs in the pool's process.
%%
%% A waiting call is removed from its queue. A running call is asked to return. If it does not, its worker counts as stuck, and
%% the slot gets a standby worker for the waiting calls. After `grace' the stuck worker is killed.
-module(hermod_cancel).
-export([cancel/3, on_timer/4, recover/3]).

-include("hermod_call.hrl").
-include("hermod_pool.hrl").

-define(STUCK_MS, 50). % how long a cancelled call may take to return before its worker counts as stuck

-spec cancel(Id :: pos_integer(), timeout | caller, #state{}) -> #state{}.
cancel(Id, Why, State = #state{queue = Queue, workers = Workers}) ->
    case hermod_queue:remove(Id, Queue) of
        {{_, Monitor}, Queue1} ->
            erlang:demonitor(Monitor),
            State#state{queue = Queue1};
        error ->
            maps:fold(fun(Pid, Worker, S) -> cancel_at(Id, Why, Pid, Worker, S) end, State, Workers)
    end.

cancel_at(Id, Why, Pid, Worker = #worker{running = {#call{id = Id}, _}, cancelled = undefined}, State) ->
    cancel_running(Pid, Worker#worker{cancelled = Why}, State);
cancel_at(Id, timeout, Pid, Worker = #worker{concurrent = Concurrent}, State) when is_map_key(Id, Concurrent) ->
    {Call = #call{function = Function}, _} = map_get(Id, Concurrent),
    case hermod_call:has_started(Call) of
        true ->
            hermod_worker:cancel(Pid, Id, Function),
            hermod_slots:kill(Pid, timeout, Worker, State);
        false ->
            State
    end;
cancel_at(Id, _, Pid, Worker = #worker{queue = Queue}, State) ->
    case hermod_queue:remove(Id, Queue) of
        {{_, Monitor}, Queue1} ->
            erlang:demonitor(Monitor),
            hermod_slots:store(Pid, Worker#worker{queue = Queue1}, State);
        error ->
            State
    end.

%% A call that spent part of its timeout in the queue gets that much extra time, up to a quarter of `grace', before its worker counts as stuck.
cancel_running(Pid, Worker = #worker{running = {Call = #call{id = Id}, _}, since_us = Since}, State = #state{context = #{options := #{grace := Grace}}}) ->
    WaitedMs = case Call of
        #call{timeout = infinity} -> 0;
        #call{timeout = Timeout, deadline = Deadline} -> max(0, Since div 1000 - (Deadline - Timeout))
    end,
    hermod_worker:cancel(Pid, Id, Call#call.function),
    erlang:send_after(?STUCK_MS + min(WaitedMs, Grace div 4), self(), {timer, Pid, {stuck, Id}}),
    erlang:send_after(Grace, self(), {timer, Pid, {grace_is_over, Id}}),
    hermod_slots:store(Pid, Worker, State).

%% Handles the message {timer, Worker, Timer}.
-spec on_timer({stuck | grace_is_over, Id :: pos_integer()}, pid(), #worker{}, #state{}) -> #state{}.
on_timer({stuck, Id}, Pid, #worker{running = {#call{id = Id}, _}, status = ready, has_state = false, slot = Slot, role = Role},
         State = #state{stuck = Stuck}) ->
    hermod_slots:start_standbys(if Role =:= current -> hermod_dispatch:end_waiting(Slot, State#state{stuck = [Pid | Stuck]}); true -> State end);
on_timer({stuck, Id} = Event, Pid, #worker{running = {#call{id = Id, function = Function}, _}, status = ready}, State) ->
    hermod_worker:cancel(Pid, Id, Function), % a library may have ignored an HM_CANCEL that came before its work began
    erlang:send_after(?STUCK_MS, self(), {timer, Pid, Event}),
    State;
on_timer({grace_is_over, Id}, Pid, Worker = #worker{running = {#call{id = Id}, _}, cancelled = Why}, State) ->
    hermod_slots:kill(Pid, Why, Worker, State);
on_timer(_, _, _, State) -> % the call has finished
    State.

%% Called when a call has returned. If the call was cancelled, its worker is no longer stuck, and the slot's standby is retired.
-spec recover(pid(), #worker{}, #state{}) -> #state{}.
recover(_, #worker{cancelled = undefined}, State) ->
    State;
recover(Pid, #worker{slot = Slot, role = Role}, State = #state{stuck = Stuck}) ->
    State1 = State#state{stuck = lists:delete(Pid, Stuck)},
    case hermod_slots:find_worker(Slot, [standby], State) of
        Standby when is_pid(Standby), Role =:= current -> hermod_dispatch:retire(Standby, State1);
        _ -> State1
    end.
