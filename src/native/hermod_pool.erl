%% @private
%% The process that is registered under the child's name. It handles the events of calls and workers, and replaces
%% workers that exit. It never waits for another process, and never handles bytes from a worker.
%%
%% hermod_dispatch gives calls to workers, hermod_cancel cancels calls, and hermod_slots starts and stops workers.
-module(hermod_pool).
-behaviour(gen_server).

-export([start_link/1, start/2, loaded/1, info/1, restart/2]).
-export([init/1, handle_call/3, handle_cast/2, handle_info/2, terminate/2]).
-export_type([context/0]).

-include("hermod_call.hrl").
-include("hermod_pool.hrl").

%% What the processes of a child share.
-type context() :: #{pool := pid(), options := hermod_options:options(), guard := hermod_guard:guard(), credit := pid(),
                     output := hermod_output:output(), is_first_start := boolean(), child_number := pos_integer(), worker_number => pos_integer(),
                     channel => hermod_shm:channel() | undefined}.

-define(HEAP_WORDS, 4000). % with less, every few calls would cost a garbage collection

-spec start_link(hermod_options:options()) -> {ok, pid()} | {error, term()}.
start_link(Options = #{name := Name}) ->
    gen_server:start_link(if is_atom(Name) -> {local, Name}; true -> Name end, ?MODULE, Options, [{spawn_opt, [{min_heap_size, ?HEAP_WORDS}]}]).

%% Starts the pool of a NIF library without a link, because that pool belongs to no application.
-spec start(Registered :: atom(), hermod_options:options()) -> {ok, pid()} | {error, term()}.
start(Registered, Options) ->
    gen_server:start({local, Registered}, ?MODULE, Options, [{spawn_opt, [{min_heap_size, ?HEAP_WORDS}]}]).

%% Returns the module and the functions of the NIF library.
-spec loaded(pid()) -> {ok, module(), [{atom(), arity()}]}.
loaded(Pool) ->
    gen_server:call(Pool, loaded, infinity).

-spec info(hermod:child()) -> hermod:info().
info(Name) ->
    _ = is_atom(Name) andalso hermod_children:where(Name) =:= undefined andalso code:ensure_loaded(Name), % a NIF module starts its child when it is loaded
    gen_server:call(hermod_children:process(Name), info).

%% Replaces all workers. Waits at most Timeout for the new ones.
-spec restart(hermod:child(), timeout()) -> ok.
restart(Name, Timeout) ->
    try gen_server:call(hermod_children:process(Name), restart, Timeout) catch exit:_ -> ok end.

%% ---- the process

-spec init(hermod_options:options()) -> {ok, #state{}} | {stop, term()}.
init(Options = #{name := Name, size := Size, load := Files, max_lines := MaxLines, max_unread := MaxUnread}) ->
    process_flag(trap_exit, true),
    _ = map_get(nif, Options) =/= undefined andalso group_leader(whereis(init), self()), % or it would die with the application that loaded the module
    hermod_system:load_modules(),
    HasTelemetry = hermod_telemetry:is_wanted(),
    {OutputPid, Output} = hermod_output:start_link(Name, Files, MaxLines),
    {ok, Credit} = hermod_credit:start_link(MaxUnread),
    Number = hermod_handles:child_number(Name),
    Routes = routes(Options, Output),
    Context = #{pool => self(), options => if Routes =:= undefined -> Options#{transport := socket}; true -> Options end,
                guard => hermod_guard:new(Options), credit => Credit, output => Output, is_first_start => true, child_number => Number},
    Empty = #state{context = Context, output_pid = OutputPid, queue = hermod_queue:new(Size), routes = Routes},
    case await_workers(lists:foldl(fun(Slot, State) -> hermod_slots:start_worker(Slot, current, State) end, Empty, lists:seq(1, Size))) of
        {ok, State} ->
            Child = #{pool => self(), number => Number, telemetry => HasTelemetry, is_sandboxed => map_get(sandbox, Options) =/= false,
                      guard => map_get(guard, Context)},
            hermod_children:publish(maps:from_list([{routes, Routes} || Routes =/= undefined] ++ maps:to_list(Child) ++
                                                   maps:to_list(maps:with([name, module, load, timeout], Options)))),
            {ok, State#state{context = Context#{is_first_start := false}}};
        {failed, Reason, State} ->
            terminate(Reason, State),
            {stop, Reason}
    end.

routes(#{transport := socket}, _) ->
    undefined;
routes(#{max_calls := MaxCalls}, Output) ->
    case if MaxCalls =:= infinity -> hermod_shm:load(); true -> {error, "the option max_calls needs the socket"} end of
        ok -> hermod_direct:new();
        {error, Why} -> hermod_output:without_shared_memory(Output, Why), undefined
    end.

await_workers(State = #state{idle = Idle, context = #{options := #{size := Size}}}) when length(Idle) =:= Size ->
    {ok, State};
await_workers(State = #state{workers = Workers}) ->
    receive
        {Source, Pid, Event} when Source =:= hermod_worker, Event =/= outdated;
                                  Source =:= hermod_connection, element(1, Event) =:= loaded orelse element(1, Event) =:= shared ->
            await_workers(on_worker(Event, Pid, map_get(Pid, Workers), State));
        {'EXIT', Pid, {shutdown, #{why := Why}}} when element(1, Why) =:= setup; element(1, Why) =:= load_nif; element(1, Why) =:= sandbox ->
            {failed, Why, State#state{workers = maps:remove(Pid, Workers)}};
        {'EXIT', Pid, {shutdown, #{why := Why, status := Status, last_lines := Lines}}} ->
            {failed, {program, if Why =:= undefined -> Status; true -> Why end, Lines}, State#state{workers = maps:remove(Pid, Workers)}};
        {'EXIT', Pid, Reason} ->
            {failed, Reason, State#state{workers = maps:remove(Pid, Workers)}}
    end.

-spec handle_call(term(), gen_server:from(), #state{}) -> {reply, term(), #state{}} | {noreply, #state{}}.
handle_call(info, _, State) ->
    Waiting = lists:sum([hermod_queue:size(Queue) || Queue <- hermod_slots:queues(State)]),
    {reply, #{waiting => Waiting, programs => [hermod_slots:describe(Slot, State) || Slot <- hermod_slots:numbers(State)]}, State};
handle_call(loaded, _, State = #state{loaded = Loaded}) ->
    {reply, Loaded, State};
handle_call(restart, From, State = #state{restarting = Restarting}) ->
    {noreply, restart_all(State#state{restarting = [From | Restarting]})};
handle_call(_, _, State) -> % users easily mistake the child for one of its servers
    {reply, {error, unknown_call}, State}.

-spec handle_cast(term(), #state{}) -> {noreply, #state{}}.
handle_cast(_, State) ->
    {noreply, State}.

-spec handle_info(term(), #state{}) -> {noreply, #state{}}.
handle_info({call, Call = #call{}}, State) ->
    {noreply, hermod_dispatch:accept(Call, State)};
handle_info({hermod_shm, Pid, Call}, State) ->
    {noreply, hermod_dispatch:adopt(Call, Pid, State)};
handle_info({cancel, Id}, State) ->
    {noreply, hermod_cancel:cancel(Id, timeout, State)};
handle_info({{caller_exited, Id}, _, process, _, _}, State) ->
    {noreply, hermod_cancel:cancel(Id, caller, State)};
handle_info({Source, Pid, Event}, State = #state{workers = Workers}) when Source =:= hermod_connection orelse Source =:= hermod_worker,
                                                                          is_map_key(Pid, Workers) ->
    {noreply, on_worker(Event, Pid, map_get(Pid, Workers), State)};
handle_info({timer, Pid, Timer}, State = #state{workers = Workers}) when is_map_key(Pid, Workers) ->
    {noreply, hermod_cancel:on_timer(Timer, Pid, map_get(Pid, Workers), State)};
handle_info({start_again, Slot}, State) when is_integer(Slot) ->
    {noreply, case hermod_slots:find_worker(Slot, [current], State) of undefined -> hermod_slots:start_worker(Slot, current, State); _ -> State end};
handle_info({'EXIT', Pid, Reason}, State = #state{workers = Workers}) when is_map_key(Pid, Workers) ->
    {noreply, answer_restarts(on_exit(Pid, Reason, hermod_dispatch:reclaim(Pid, State)))};
handle_info({'EXIT', Pid, _}, State = #state{output_pid = Pid, context = Context = #{options := #{name := Name, load := Files, max_lines := Max}}}) ->
    {OutputPid, Output} = hermod_output:start_link(Name, Files, Max),
    {noreply, restart_all(State#state{output_pid = OutputPid, context = Context#{output := Output}})};
handle_info({'EXIT', Pid, _}, State = #state{context = Context = #{credit := Pid, options := #{max_unread := Max}}}) ->
    {ok, Credit} = hermod_credit:start_link(Max),
    {noreply, restart_all(State#state{context = Context#{credit := Credit}})};
handle_info(_, State) ->
    {noreply, State}.

%% Stops all workers at the same time.
-spec terminate(term(), #state{}) -> ok.
terminate(_, Lending = #state{context = #{output := Output, credit := Credit}}) ->
    _ = hermod_children:withdraw(),
    State = #state{workers = Workers} = lists:foldl(fun hermod_dispatch:reclaim/2, Lending, Lending#state.idle),
    Entries = lists:flatmap(fun hermod_queue:to_list/1, hermod_slots:queues(State)) ++ lists:flatmap(fun hermod_slots:running/1, maps:values(Workers)),
    lists:foreach(fun({Call, _}) -> hermod_call:answer(Call, {error, stopped}) end, Entries),
    maps:foreach(fun shut_down/2, Workers),
    maps:foreach(fun(Pid, Worker) -> receive {'EXIT', Pid, _} -> hermod_server_names:unregister(Worker#worker.servers) end end, Workers),
    exit(Credit, shutdown),
    hermod_output:stop(Output).

%% A worker in a cancelled call has already had its chance to return, so it is killed at once.
shut_down(Pid, #worker{cancelled = Why}) when Why =/= undefined ->
    hermod_worker:kill(Pid, stopped);
shut_down(Pid, #worker{running = Running}) ->
    _ = [hermod_worker:cancel(Pid, Id, Function) || {#call{id = Id, function = Function}, _} <- [Running]],
    hermod_worker:stop(Pid, stopped).

%% ---- events of a worker and its connection

on_worker({finished, Id, _, _}, Pid, Worker = #worker{concurrent = Concurrent}, State) when is_map_key(Id, Concurrent) ->
    hermod_dispatch:end_concurrent(Id, Pid, Worker, State);
on_worker({declined, Id}, Pid, Worker = #worker{concurrent = Concurrent}, State) when is_map_key(Id, Concurrent) ->
    hermod_dispatch:take_back(Worker#worker{running = map_get(Id, Concurrent)}, hermod_dispatch:end_concurrent(Id, Pid, Worker, State));
on_worker({shared, Channel, Route}, Pid, Worker, State) ->
    hermod_slots:store(Pid, Worker#worker{channel = Channel, route = Route}, State);
on_worker(socket_next, Pid, Worker, State) ->
    hermod_slots:store(Pid, Worker#worker{loan = withheld}, State);
on_worker({loaded, Module, Functions}, _, _, State) ->
    State#state{loaded = {ok, Module, Functions}};
on_worker({finished, _, HasProxies, {Handles, Made}}, Pid, Worker = #worker{running = {_, Monitor}, calls = Calls}, State) ->
    erlang:demonitor(Monitor),
    {Worker1, State1} = hermod_dispatch:note_duration(note_made(Made, Worker), State),
    Freed = Worker1#worker{running = undefined, cancelled = undefined, calls = Calls + 1, has_state = HasProxies orelse Handles > 0, handles = Handles},
    State2 = hermod_cancel:recover(Pid, Worker, State1),
    case Freed#worker.last_made_by =:= Worker#worker.last_made_by of
        true -> hermod_dispatch:free(Pid, Freed, State2);
        false -> hermod_dispatch:free(Pid, Freed, hermod_slots:publish_routes(hermod_slots:store(Pid, Freed, State2)))
    end;
on_worker({declined, _}, Pid, Worker = #worker{running = {_, _}}, State) ->
    State1 = hermod_dispatch:take_back(Worker, hermod_cancel:recover(Pid, Worker, State)),
    hermod_dispatch:free(Pid, Worker#worker{running = undefined, cancelled = undefined}, State1);
on_worker({started, OsPid}, Pid, Worker, State) ->
    hermod_slots:store(Pid, Worker#worker{os_pid = OsPid}, State);
on_worker({ready, Connection, Servers}, Pid, Worker = #worker{status = starting}, State) ->
    Ready = Worker#worker{connection = Connection, servers = Servers, has_state = map_size(Servers) > 0},
    Current = maps:get(hermod_slots:find_worker(Worker#worker.slot, [current], State), State#state.workers, Worker),
    answer_restarts(case hermod_slots:is_in_last_call(Current, State) andalso Current#worker.cancelled =:= undefined of
        true -> hermod_slots:store(Pid, Ready#worker{status = waiting}, State);
        false -> hermod_dispatch:take_over(Pid, Ready, State)
    end);
on_worker({server, Name, Proxy}, Pid, Worker = #worker{role = current, status = ready, servers = Servers}, State) ->
    hermod_server_names:unregister(maps:with([Name], Servers)),
    case hermod_server_names:register(#{Name => Proxy}) of
        ok -> hermod_slots:store(Pid, Worker#worker{servers = Servers#{Name => Proxy}}, State);
        Taken -> hermod_slots:kill(Pid, Taken, Worker, State)
    end;
on_worker(outdated, Pid, #worker{loan = lent}, State) ->
    State1 = #state{workers = Workers} = hermod_dispatch:reclaim(Pid, State),
    on_worker(outdated, Pid, map_get(Pid, Workers), State1);
on_worker(outdated, Pid, Worker = #worker{status = ready, running = undefined}, State) ->
    hermod_slots:stop(Pid, Worker, State);
on_worker(outdated, Pid, Worker, State) ->
    hermod_slots:store(Pid, Worker#worker{is_outdated = true}, State);
on_worker(_, _, _, State) -> % the event is about a call that has finished
    State.

note_made(Made, Worker = #worker{made = Before, running = {#call{id = Id, worker = any}, _}}) when Made > Before ->
    Worker#worker{made = Made, last_made_by = Id};
note_made(Made, Worker) ->
    Worker#worker{made = Made}.

%% ---- the exit of a worker

on_exit(Pid, Reason, State = #state{workers = Workers, idle = Idle, stuck = Stuck}) ->
    {Worker, Workers1} = maps:take(Pid, Workers),
    {Why, Status} = case Reason of
        {shutdown, #{why := W, status := S}} -> {W, S};
        _ -> {disconnected, undefined} % the hermod_worker process has crashed or was killed
    end,
    _ = hermod_slots:lose_handles(Worker),
    hermod_server_names:unregister(Worker#worker.servers),
    State1 = State#state{workers = Workers1, idle = lists:delete(Pid, Idle), stuck = lists:delete(Pid, Stuck)},
    Error = error_reason(Why, Status),
    State2 = lists:foldl(fun(Entry, S) -> end_call(Worker#worker{running = Entry}, Error, S) end, State1, hermod_slots:running(Worker)),
    replace(Worker, Why, after_failed_start(Worker, State2)).

%% Fails the waiting calls of a NIF library whose worker cannot start. They have no timeout by default, so they would wait forever.
after_failed_start(#worker{role = current, status = starting}, State = #state{context = #{options := #{nif := #{}, size := Size}}, queue = Queue}) ->
    lists:foreach(fun(Entry) -> hermod_slots:fail(Entry, load_failed) end, hermod_queue:to_list(Queue)),
    State#state{queue = hermod_queue:new(Size)};
after_failed_start(_, State) ->
    State.

error_reason(Why, _) when Why =:= disconnected; Why =:= protocol_error -> Why;
error_reason(not_reading, _) -> protocol_error;
error_reason({forbidden, _}, _) -> forbidden;
error_reason(_, Status) -> Status.

end_call(Worker = #worker{running = Entry = {Call, _}}, Reason, State) ->
    case hermod_call:is_waiting(Call) of
        true -> hermod_dispatch:take_back(Worker, State);
        false -> hermod_slots:fail(Entry, Reason), State
    end.

replace(Worker = #worker{role = current, slot = Slot}, Why, State = #state{workers = Workers}) ->
    case hermod_slots:find_worker(Slot, [successor, standby], State) of
        undefined -> hermod_slots:start_next(Worker, Why, State);
        Next -> hermod_dispatch:end_waiting(Slot, hermod_slots:store(Next, (map_get(Next, Workers))#worker{role = current}, State))
    end;
replace(#worker{role = successor, os_pid = OsPid}, _, State = #state{context = #{output := Output}}) ->
    hermod_output:event(Output, if is_integer(OsPid) -> OsPid; true -> 0 end, error, "the restart has failed, so the old worker stays", []),
    State;
replace(_, _, State) ->
    State.

%% ---- restarts

restart_all(State) ->
    lists:foldl(fun restart_slot/2, State, hermod_slots:numbers(State)).

%% A worker that is starting or waiting is retired, because it may already have loaded the old file.
restart_slot(Slot, State = #state{workers = Workers}) ->
    Starting = [Pid || {Pid, #worker{slot = S, status = Status}} <- maps:to_list(Workers), S =:= Slot, Status =:= starting orelse Status =:= waiting],
    State1 = lists:foldl(fun hermod_dispatch:retire/2, State, Starting),
    hermod_slots:start_worker(Slot, case hermod_slots:find_worker(Slot, [current], State1) of undefined -> current; _ -> successor end, State1).

answer_restarts(State = #state{restarting = []}) ->
    State;
answer_restarts(State = #state{restarting = Restarting, workers = Workers}) ->
    case lists:keymember(starting, #worker.status, maps:values(Workers)) of
        true ->
            State;
        false ->
            lists:foreach(fun(From) -> gen_server:reply(From, ok) end, Restarting),
            State#state{restarting = []}
    end.
