%% @private
%% The process that is registered under the child's name. It starts workers, and replaces those that exit. It never
%% handles bytes from a worker, and a call that finds a free socket does not involve it.
%%
%% hermod_slot decides about replacements, and hermod_lending about call sockets.
-module(hermod_pool).
-behaviour(gen_server).

-export([start_link/1, start/2, loaded/1, info/1, restart/2]).
-export([init/1, handle_call/3, handle_cast/2, handle_info/2, terminate/2]).
-export_type([context/0]).

%% What the processes of a child share.
-type context() :: #{pool := pid(), options := hermod_options:options(), guard := hermod_guard:guard(), credit := pid(),
                     output := hermod_output:output(), claims := hermod_claims:claims(), is_first_start := boolean(),
                     child_number := pos_integer(), worker_number => pos_integer()}.

-record(worker, {
    pid :: pid(),
    slot :: pos_integer(),
    os_pid :: pos_integer() | undefined,
    status = starting :: starting | connected | serving | retired,
    servers = #{} :: #{atom() => pid()}
}).

-record(state, {
    context :: context(),
    output_pid :: pid(),
    slots :: #{pos_integer() => hermod_slot:slot()},
    workers = #{} :: #{pos_integer() => #worker{}},
    lending :: hermod_lending:lending(),
    loaded = none :: hermod_protocol:loaded(),
    is_collecting = false :: boolean(),
    restarting = [] :: [gen_server:from()]
}).

-define(HEAP_WORDS, 4000). % with less, every few waiting calls would cost a garbage collection
-define(SPAWN, [{spawn_opt, [{min_heap_size, ?HEAP_WORDS}]}]).
-define(PAUSE_MS, 1000).
-define(WAITING_PER_MS, 50).

-spec start_link(hermod_options:options()) -> {ok, pid()} | {error, term()}.
start_link(Options = #{name := Name}) ->
    gen_server:start_link(if is_atom(Name) -> {local, Name}; true -> Name end, ?MODULE, Options, ?SPAWN).

%% Starts the pool of a NIF library without a link, because that pool belongs to no application.
-spec start(Registered :: atom(), hermod_options:options()) -> {ok, pid()} | {error, term()}.
start(Registered, Options) ->
    gen_server:start({local, Registered}, ?MODULE, Options, ?SPAWN).

%% Returns the module and the functions of the NIF library.
-spec loaded(pid()) -> {ok, module(), [{atom(), arity()}]}.
loaded(Pool) ->
    {Module, Functions} = gen_server:call(Pool, loaded, infinity),
    {ok, Module, maps:keys(Functions)}.

-spec info(hermod:child()) -> hermod:info().
info(Name) ->
    _ = case hermod_children:where(Name) of
        undefined when is_atom(Name) -> code:ensure_loaded(Name); % a NIF module starts its child when it is loaded
        _ -> ok
    end,
    gen_server:call(hermod_children:process(Name), info).

%% Replaces all workers. Waits at most Timeout for the new ones.
-spec restart(hermod:child(), timeout()) -> ok.
restart(Name, Timeout) ->
    try gen_server:call(hermod_children:process(Name), restart, Timeout) catch exit:_ -> ok end.

%% ---- the process

-spec init(hermod_options:options()) -> {ok, #state{}} | {stop, term()}.
init(Options = #{name := Name, size := Size, load := Files, max_lines := MaxLines, max_unread := MaxUnread}) ->
    process_flag(trap_exit, true),
    case Options of
        #{nif := undefined} -> true;
        _ -> group_leader(whereis(init), self()) % or it would die with the application that loaded the module
    end,
    hermod_system:load_modules(),
    {OutputPid, Output} = hermod_output:start_link(Name, Files, MaxLines),
    {ok, Credit} = hermod_credit:start_link(MaxUnread),
    Claims = hermod_claims:new(),
    Context = #{pool => self(), options => Options, guard => hermod_guard:new(Options), credit => Credit, output => Output,
                claims => Claims, is_first_start => true, child_number => hermod_handles:child_number(Name)},
    Empty = #state{context = Context, output_pid = OutputPid, lending = hermod_lending:new(Options, Claims),
                   slots = maps:from_keys(lists:seq(1, Size), hermod_slot:new())},
    case await_workers(tell_slots(fill, Empty)) of
        {ok, State = #state{loaded = Loaded}} ->
            hermod_children:publish(Context, Loaded),
            {ok, State#state{context = Context#{is_first_start := false}}};
        {failed, Reason, State} ->
            terminate(Reason, State),
            {stop, Reason}
    end.

await_workers(State = #state{workers = Workers, slots = Slots}) ->
    case length([x || #worker{status = serving} <- maps:values(Workers)]) < map_size(Slots) of
        true ->
            receive
                {'EXIT', Pid, Reason} ->
                    {failed, start_error(Reason), State#state{workers = maps:remove(number_of(Pid, State), Workers)}};
                Message when element(1, Message) =:= hermod_worker, element(3, Message) =/= outdated;
                             element(1, Message) =:= hermod_slot; element(1, Message) =:= hermod_lending ->
                    await_workers(handle(Message, State))
            end;
        false ->
            {ok, State}
    end.

start_error({shutdown, #{why := Why}}) when element(1, Why) =:= setup; element(1, Why) =:= load_nif; element(1, Why) =:= sandbox -> Why;
start_error({shutdown, #{why := undefined, status := Status, last_lines := Lines}}) -> {program, Status, Lines};
start_error({shutdown, #{why := Why, last_lines := Lines}}) -> {program, Why, Lines};
start_error(Reason) -> Reason.

-spec handle_call(term(), gen_server:from(), #state{}) -> {reply, term(), #state{}} | {noreply, #state{}}.
handle_call(info, _, State = #state{slots = Slots, lending = Lending}) ->
    Programs = [describe(hermod_slot:worker(Slot), State) || {_, Slot} <- lists:keysort(1, maps:to_list(Slots))],
    {reply, #{waiting => hermod_lending:waiting(Lending), programs => Programs}, State};
handle_call(loaded, _, State = #state{loaded = Loaded}) ->
    {reply, Loaded, State};
handle_call(restart, From, State = #state{restarting = Restarting}) ->
    {noreply, tell_slots(restart, State#state{restarting = [From | Restarting]})};
handle_call(_, _, State) -> % users easily mistake the child for one of its servers
    {reply, {error, unknown_call}, State}.

describe(Number, #state{workers = Workers, lending = Lending}) ->
    OsPid = case Workers of #{Number := Worker} -> Worker#worker.os_pid; #{} -> undefined end,
    (hermod_lending:describe(Number, Lending))#{os_pid => OsPid}.

-spec handle_cast(term(), #state{}) -> {noreply, #state{}}.
handle_cast(_, State) ->
    {noreply, State}.

-spec handle_info(term(), #state{}) -> {noreply, #state{}}.
handle_info(Message, State) ->
    {noreply, answer_restarts(handle(Message, State))}.

handle({hermod_lending, Message}, State = #state{lending = Lending}) ->
    State#state{lending = hermod_lending:handle(Message, Lending)};
handle({caller_exited, _, process, Pid, Reason}, State) ->
    handle({hermod_lending, {caller_exited, Pid, Reason}}, collect_soon(Reason, State));
handle({?MODULE, collect}, State) ->
    garbage_collect(),
    State#state{is_collecting = false};
handle({hermod_worker, Number, Event}, State = #state{workers = Workers}) when is_map_key(Number, Workers) ->
    on_worker(Event, Number, map_get(Number, Workers), State);
handle({hermod_slot, {_, Number} = Event}, State = #state{workers = Workers}) when is_map_key(Number, Workers) ->
    tell_slot((map_get(Number, Workers))#worker.slot, Event, State);
handle({hermod_slot, Slot, fill}, State) ->
    tell_slot(Slot, fill, State);
handle({'EXIT', Pid, _}, State = #state{output_pid = Pid, context = Context}) ->
    #{options := #{name := Name, load := Files, max_lines := Max}} = Context,
    {OutputPid, Output} = hermod_output:start_link(Name, Files, Max),
    tell_slots(restart, State#state{output_pid = OutputPid, context = Context#{output := Output}});
handle({'EXIT', Pid, _}, State = #state{context = Context = #{credit := Pid, options := #{max_unread := Max}}}) ->
    {ok, Credit} = hermod_credit:start_link(Max),
    tell_slots(restart, State#state{context = Context#{credit := Credit}});
handle({'EXIT', Pid, Reason}, State) ->
    case number_of(Pid, State) of
        undefined -> handle({hermod_lending, {owner_exited, Pid, Reason}}, State);
        Number -> on_exit(Number, Reason, State)
    end;
handle(_, State) ->
    State.

%% A caller's exit reason may hold handles, which this process would keep alive. A collection takes longer with
%% more waiting calls, so it is then done less often.
collect_soon(Reason, State = #state{is_collecting = false, lending = Lending}) when not is_atom(Reason) ->
    erlang:send_after(hermod_lending:waiting(Lending) div ?WAITING_PER_MS, self(), {?MODULE, collect}),
    State#state{is_collecting = true};
collect_soon(_, State) ->
    State.

number_of(Pid, #state{workers = Workers}) ->
    hd([Number || {Number, Worker} <- maps:to_list(Workers), Worker#worker.pid =:= Pid] ++ [undefined]).

%% Stops all workers at the same time.
-spec terminate(term(), #state{}) -> ok.
terminate(_, State = #state{context = #{output := Output, credit := Credit}, workers = Workers, lending = Lending}) ->
    _ = hermod_children:withdraw(),
    Stopped = hermod_lending:stop(Lending),
    maps:foreach(fun(_, #worker{pid = Pid}) -> hermod_worker:stop(Pid, stopped) end, Workers),
    await_exits(State#state{lending = Stopped}),
    exit(Credit, shutdown),
    hermod_output:stop(Output).

await_exits(#state{workers = Workers, lending = Lending}) when map_size(Workers) =:= 0 ->
    hermod_lending:close(Lending);
await_exits(State = #state{workers = Workers}) ->
    receive
        {'EXIT', Pid, _} ->
            case maps:take(number_of(Pid, State), Workers) of
                {#worker{servers = Servers}, Left} ->
                    hermod_server_names:unregister(Servers),
                    await_exits(State#state{workers = Left});
                error ->
                    await_exits(State)
            end;
        {hermod_lending, {_, Alias}} when is_reference(Alias) ->
            Alias ! {Alias, {error, stopped}},
            await_exits(State);
        _ ->
            await_exits(State)
    end.

%% ---- events of a worker

store(Number, Worker, State = #state{workers = Workers}) -> State#state{workers = Workers#{Number => Worker}}.

on_worker({started, OsPid}, Number, Worker, State) ->
    store(Number, Worker#worker{os_pid = OsPid}, State);
on_worker({connected, Route, Listener, Servers, Loaded}, Number, Worker = #worker{status = starting}, State) ->
    Lending = hermod_lending:add(Route, Listener, State#state.lending),
    store(Number, Worker#worker{status = connected, servers = Servers}, State#state{lending = Lending, loaded = Loaded});
on_worker({server, Name, Proxy}, Number, Worker = #worker{status = Status, servers = Servers}, State) ->
    hermod_server_names:unregister(maps:with([Name], Servers)),
    _ = register_servers(if Status =:= serving -> #{Name => Proxy}; true -> #{} end, Worker),
    store(Number, Worker#worker{servers = Servers#{Name => Proxy}}, State);
on_worker(outdated, Number, #worker{slot = Slot}, State) ->
    tell_slot(Slot, {outdated, Number}, State);
on_worker(_, _, _, State) ->
    State.

register_servers(Servers, #worker{pid = Pid}) ->
    case hermod_server_names:register(Servers) of
        ok -> ok;
        Taken -> hermod_worker:kill(Pid, Taken), error
    end.

%% Only a worker that never got a call counts as a bad start. A call that crashes its worker does not delay the next one.
on_exit(Number, Reason, State = #state{workers = Workers, lending = Lending}) ->
    #worker{slot = Slot, servers = Servers} = map_get(Number, Workers),
    {Why, Status} = case Reason of
        {shutdown, #{why := W, status := S}} -> {W, S};
        _ -> {disconnected, undefined} % the hermod_worker process has crashed or was killed
    end,
    hermod_server_names:unregister(Servers),
    #{calls := Calls, busy := IsBusy} = hermod_lending:describe(Number, Lending),
    IsBadStart = Calls =:= 0 andalso not IsBusy andalso Why =/= replaced andalso Why =/= silence,
    Ended = State#state{lending = hermod_lending:ended(Number, error_reason(Why, Status), Lending)},
    Told = tell_slot(Slot, {exited, Number, IsBadStart, erlang:monotonic_time(millisecond)}, Ended),
    Told#state{workers = maps:remove(Number, Told#state.workers)}.

error_reason(Why, _) when Why =:= disconnected; Why =:= protocol_error -> Why;
error_reason(not_reading, _) -> protocol_error;
error_reason({forbidden, _}, _) -> forbidden;
error_reason(_, Status) -> Status.

%% ---- slots

tell_slots(Event, State = #state{slots = Slots}) ->
    lists:foldl(fun(Slot, S) -> tell_slot(Slot, Event, S) end, State, maps:keys(Slots)).

tell_slot(Slot, Event, State = #state{slots = Slots}) ->
    {Changed, Effects} = hermod_slot:handle(Event, map_get(Slot, Slots)),
    lists:foldl(fun(Effect, S) -> carry_out(Effect, Slot, S) end, State#state{slots = Slots#{Slot := Changed}}, Effects).

carry_out({start, Role}, Slot, State = #state{context = Context}) ->
    Number = erlang:unique_integer([positive, monotonic]),
    try hermod_worker:start_link(Context#{worker_number => Number}) of
        {ok, Pid} -> tell_slot(Slot, {started, Role, Number}, store(Number, #worker{pid = Pid, slot = Slot}, State))
    catch
        error:system_limit -> carry_out(pause, Slot, State) % the process table is full
    end;
carry_out(pause, Slot, State) ->
    erlang:send_after(?PAUSE_MS, self(), {hermod_slot, Slot, fill}),
    State;
carry_out({serve, Number}, _, State = #state{workers = Workers, lending = Lending}) ->
    Worker = #worker{servers = Servers} = map_get(Number, Workers),
    case register_servers(Servers, Worker) of
        ok -> store(Number, Worker#worker{status = serving}, State#state{lending = hermod_lending:serve(Number, Lending)});
        error -> State
    end;
carry_out({retire, Number}, _, State = #state{workers = Workers, lending = Lending}) ->
    Worker = map_get(Number, Workers),
    case Worker of
        #worker{status = starting, pid = Pid} -> hermod_worker:stop(Pid, replaced);
        #worker{servers = Servers} -> hermod_server_names:unregister(Servers)
    end,
    store(Number, Worker#worker{status = retired}, State#state{lending = hermod_lending:retire(Number, Lending)});
carry_out({end_grace, Number}, _, State = #state{workers = Workers}) ->
    hermod_worker:end_grace((map_get(Number, Workers))#worker.pid),
    State;
carry_out(start_failed, _, State = #state{context = #{options := #{nif := undefined}}}) ->
    State;
carry_out(start_failed, _, State = #state{lending = Lending}) -> % calls of NIFs have no timeout by default
    State#state{lending = hermod_lending:refuse_waiting(load_failed, Lending)};
carry_out({restart_failed, Number}, _, State = #state{context = #{output := Output}, workers = Workers}) ->
    OsPid = case (map_get(Number, Workers))#worker.os_pid of undefined -> 0; Known -> Known end,
    hermod_output:event(Output, OsPid, error, "the restart has failed, so the old worker stays", []),
    State.

answer_restarts(State = #state{restarting = []}) ->
    State;
answer_restarts(State = #state{restarting = Restarting, slots = Slots}) ->
    case lists:any(fun hermod_slot:is_starting/1, maps:values(Slots)) of
        true ->
            State;
        false ->
            lists:foreach(fun(From) -> gen_server:reply(From, ok) end, Restarting),
            State#state{restarting = []}
    end.
