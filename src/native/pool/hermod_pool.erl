%% @private
%% The process that is registered under the child's name. It starts workers, and replaces those that exit. It never
%% handles bytes from a worker, and a call that finds a free socket does not involve it.
%%
%% hermod_slot decides about replacements, hermod_lending about call sockets, and hermod_setup about set-ups.
%% hermod_blocks decides about the workers of hermod:isolate/3, and hermod_origin about forks.
-module(hermod_pool).
-behaviour(gen_server).

-export([start_link/1, start/2, loaded/1, activate/1, info/1, os_pid/2, restart/2]).
-export([init/1, handle_call/3, handle_cast/2, handle_info/2, terminate/2]).
-export_type([context/0]).

%% What the processes of a child share.
-type context() :: #{pool := pid(), options := hermod_options:options(), guard := hermod_guard:guard(), credit := pid(),
                     output := hermod_output:output(), claims := hermod_claims:claims(), is_first_start := boolean(),
                     bindings := hermod_bindings:bindings(), child_number := pos_integer(), worker_number => pos_integer(),
                     origin => new | pending | template}.

-record(worker, {
    pid :: pid(),
    slot :: pos_integer() | block | template,
    progress = none :: hermod_setup:progress(), % what it has inherited from the template
    os_pid :: pos_integer() | undefined,
    status = starting :: starting | connected | setting_up | ready | serving | retired | killed,
    servers = #{} :: #{atom() => pid()}
}).

-record(state, {
    context :: context(),
    output_pid :: pid(),
    slots :: #{pos_integer() => hermod_slot:slot()},
    workers = #{} :: #{pos_integer() => #worker{}},
    lending :: hermod_lending:lending(),
    setup :: hermod_setup:setup(),
    blocks :: hermod_blocks:blocks(),
    origin :: hermod_origin:origin(),
    dependents_pid :: pid() | undefined,
    dependents = running :: running | {stopping, Deferred :: [{hermod_slot:effect(), Slot :: pos_integer()}]} | stopped,
    loaded = none :: hermod_protocol:loaded(),
    is_collecting = false :: boolean(),
    restarting = [] :: [gen_server:from()]
}).

-define(HEAP_WORDS, 4000). % with less, every few waiting calls would cost a garbage collection
-define(SPAWN, [{spawn_opt, [{min_heap_size, ?HEAP_WORDS}]}]).
-define(PAUSE_MS, 1000).
-define(LEAVE_MS, 100).    % how long other processes' calls, such as a janitor's, may run after their block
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

%% Lets a NIF library's after_start run. From now on, other calls wait until it has.
-spec activate(pid()) -> ok.
activate(Pool) -> gen_server:call(Pool, activate, infinity).

-spec info(hermod:child()) -> hermod:info().
info(Name) ->
    %% A NIF module starts its child when it is loaded.
    _ = [code:ensure_loaded(Name) || is_atom(Name), hermod_children:find(Name) =:= undefined],
    Info = call_by_name(Name, info, 5000),
    maps:map(fun(waiting, Count) -> Count; (_, Workers) -> lists:map(fun with_memory/1, Workers) end, Info).

with_memory(Worker = #{os_pid := undefined}) -> Worker#{memory => 0};
with_memory(Worker = #{os_pid := OsPid}) -> Worker#{memory => hermod_system:resident_bytes(OsPid)}.

-spec os_pid(pid(), Worker :: pos_integer()) -> pos_integer() | undefined.
os_pid(Pool, Worker) -> gen_server:call(Pool, {os_pid, Worker}, infinity).

%% Replaces all workers. Waits at most Timeout for the new ones.
-spec restart(hermod:child(), timeout()) -> ok | not_started.
restart(Name, Timeout) ->
    try call_by_name(Name, restart, Timeout) catch exit:{noproc, _} -> not_started; exit:_ -> ok end.

%% A wrong name may belong to any process, which an unknown request could crash.
call_by_name(Name, Request, Timeout) ->
    case is_other_process(Name) of
        true -> exit({noproc, {gen_server, call, [Name, Request, Timeout]}});
        false -> gen_server:call(hermod_children:process(Name), Request, Timeout)
    end.

is_other_process({Name, Node}) when Name =/= global, is_atom(Node) ->
    false;
is_other_process(Name) ->
    Pid = hermod_children:where(Name),
    is_pid(Pid) andalso node(Pid) =:= node() andalso proc_lib:translate_initial_call(Pid) =/= {?MODULE, init, 1}.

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
    Bindings = hermod_bindings:new(Options),
    Context = #{pool => self(), options => Options, guard => hermod_guard:new(Options), credit => Credit, output => Output,
                claims => hermod_claims:new(), bindings => Bindings, is_first_start => true,
                child_number => hermod_handles:child_number(Name)},
    {Overlap, Dependents} = case Options of
        #{dependents := [_ | _] = Names} -> {never, hermod_dependents:start_link(Names, Output)};
        #{servers := [_ | _]} -> {on_restart, undefined};
        #{} -> {always, undefined}
    end,
    Empty = #state{context = Context, output_pid = OutputPid, lending = hermod_lending:new(Context),
                   setup = hermod_setup:new(Options, Bindings), dependents_pid = Dependents,
                   blocks = hermod_blocks:new(Options, Bindings), origin = hermod_origin:new(Options),
                   slots = maps:from_keys(lists:seq(1, Size), hermod_slot:new(Overlap))},
    case await_workers(tell_slots(fill, Empty)) of
        {ok, State} ->
            {ok, State#state{context = Context#{is_first_start := false}}};
        {failed, Reason, State} ->
            terminate(Reason, State),
            {stop, Reason}
    end.

await_workers(State = #state{workers = Workers, slots = Slots}) ->
    case length([x || #worker{status = serving} <- maps:values(Workers)]) < map_size(Slots) of
        true ->
            receive
                {'EXIT', Pid, Reason} = Message ->
                    case {number_of(Pid, State), process_info(self(), parent)} of
                        {undefined, {parent, Pid}} -> {failed, Reason, State};
                        {undefined, _} -> await_workers(handle(Message, State));
                        {Number, _} when not is_integer((map_get(Number, Workers))#worker.slot) -> await_workers(handle(Message, State));
                        {Number, _} -> {failed, hermod_ending:start_error(Reason), forget(Number, note_exit(Number, Reason, State))}
                    end;
                Message when element(1, Message) =:= hermod_worker, element(3, Message) =/= outdated, element(3, Message) =/= renamed;
                             element(1, Message) =:= hermod_slot; element(1, Message) =:= hermod_setup;
                             element(1, Message) =:= hermod_lending, tuple_size(Message) =:= 2 orelse element(3, Message) =:= opened ->
                    await_workers(handle(Message, State))
            end;
        false ->
            {ok, State}
    end.

-spec handle_call(term(), gen_server:from(), #state{}) -> {reply, term(), #state{}} | {noreply, #state{}}.
handle_call(info, _, State = #state{slots = Slots, workers = Workers, lending = Lending}) ->
    Current = [hermod_slot:worker(Slot) || {_, Slot} <- lists:keysort(1, maps:to_list(Slots))],
    Replaced = lists:sort([Number || {Number, #worker{status = retired}} <- maps:to_list(Workers)]) -- Current,
    Lists = #{programs => Current, draining => Replaced, isolated => hermod_blocks:workers(State#state.blocks)},
    Info = maps:map(fun(_, Numbers) -> [describe(Number, State) || Number <- Numbers] end, Lists),
    {reply, Info#{waiting => hermod_lending:waiting(Lending) + hermod_blocks:waiting(State#state.blocks)}, State};
handle_call({os_pid, Number}, _, State) ->
    {reply, map_get(os_pid, describe(Number, State)), State};
handle_call(activate, _, State = #state{setup = Setup}) ->
    case hermod_setup:activate(Setup) of
        Setup -> {reply, ok, State};
        Active -> {reply, ok, activated(State#state{setup = Active})}
    end;
handle_call(recorded, _, State = #state{setup = Setup}) ->
    {reply, hermod_setup:recorded(Setup), State};
handle_call({hermod_replay, {may_record, Call}}, _, State = #state{setup = Setup}) ->
    {reply, hermod_setup:may_record(Call, Setup), State};
handle_call({hermod_replay, {record, Call, {Pid, Id}}}, _, State = #state{setup = Setup}) ->
    {reply, ok, set_up_all(hermod_setup:record(Call, number_of(Pid, State), Id, Setup), State)};
handle_call({hermod_replay, {cannot_record, Function, Arity}}, _, State = #state{context = #{output := Output}}) ->
    Text = io_lib:format("a call of ~tp/~b has a resource or a callback in its arguments, so replay cannot repeat it in other workers",
                         [Function, Arity]),
    {reply, hermod_output:write(Output, 0, {once, unicode:characters_to_binary(Text)}), State};
handle_call(loaded, _, State = #state{loaded = Loaded}) ->
    {reply, Loaded, State};
handle_call(restart, From, State = #state{restarting = Restarting, workers = Workers, lending = Lending}) ->
    Draining = [Number || {Number, #worker{status = retired}} <- maps:to_list(Workers)],
    Retired = lists:foldl(fun hermod_lending:retire/2, Lending, Draining),
    {noreply, tell_slots(restart, tell_origin(outdated, State#state{restarting = [From | Restarting], lending = Retired}))};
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
handle({Source, Number, Event}, State = #state{workers = Workers})
        when Source =:= hermod_worker orelse Source =:= hermod_lending, is_map_key(Number, Workers) ->
    on_worker(Event, Number, map_get(Number, Workers), State);
handle({hermod_blocks, Event}, State) ->
    tell_blocks(Event, State);
handle({{hermod_blocks, Id}, _, process, _, Reason}, State) ->
    tell_blocks({caller_exited, Id}, collect_soon(Reason, State));
handle({hermod_setup, Pid, timeout}, State) ->
    end_setup(Pid, timeout, State);
handle({hermod_setup, Number, retry}, State = #state{setup = Setup}) ->
    case lists:member(Number, hermod_setup:workers(Setup)) of
        true -> set_up(Number, State);
        false -> State
    end;
handle({hermod_dependents, stopped}, State = #state{dependents = {stopping, Deferred}, workers = Workers}) ->
    Stopped = lending(fun(L) -> hermod_lending:refuse(keep, L) end, State#state{dependents = stopped}),
    Effects = [Entry || Entry = {{_, Number}, _} <- Deferred, is_map_key(Number, Workers)],
    lists:foldr(fun({Effect, Slot}, S) -> carry_out(Effect, Slot, S) end, Stopped, Effects);
handle({hermod_slot, Slot, fill}, State) ->
    tell_slot(Slot, fill, State);
handle({'EXIT', Pid, _}, State = #state{output_pid = Pid, context = Context}) ->
    #{options := #{name := Name, load := Files, max_lines := Max}} = Context,
    {OutputPid, Output} = hermod_output:start_link(Name, Files, Max),
    tell_slots(restart, State#state{output_pid = OutputPid, context = Context#{output := Output}});
handle({'EXIT', Pid, _}, State = #state{context = Context = #{credit := Pid, options := #{max_unread := Max}}}) ->
    {ok, Credit} = hermod_credit:start_link(Max),
    tell_slots(restart, State#state{context = Context#{credit := Credit}});
handle({'EXIT', Pid, _}, State = #state{dependents_pid = Pid, context = #{options := #{dependents := Names}, output := Output}}) ->
    handle({hermod_dependents, stopped}, State#state{dependents_pid = hermod_dependents:start_link(Names, Output)});
handle({'EXIT', Pid, Reason}, State) ->
    case number_of(Pid, State) of
        undefined -> handle({hermod_lending, {owner_exited, Pid, Reason}}, end_setup(Pid, Reason, State));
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

%% Running calls may finish during four fifths of `shutdown'. The rest is for destructors.
-spec terminate(term(), #state{}) -> ok.
terminate(_, State = #state{context = #{output := Output, credit := Credit, options := #{shutdown := Ms}}, setup = Setup}) ->
    _ = hermod_children:withdraw(),
    _ = lists:foldl(fun hermod_setup:remove/2, Setup, hermod_setup:workers(Setup)),
    _ = [exit(Pid, shutdown) || Pid <- [State#state.dependents_pid], is_pid(Pid)],
    erlang:send_after(Ms * 4 div 5, self(), {?MODULE, cancel_calls}),
    _ = [hermod_worker:stop(Pid, stopped) || #worker{status = starting, pid = Pid} <- maps:values(State#state.workers)],
    _ = [hermod_worker:kill(Pid, stopped) || #worker{slot = template, pid = Pid} <- maps:values(State#state.workers)],
    await_exits(lending(fun hermod_lending:finish/1, tell_blocks(stop, State)), Ms div 5),
    exit(Credit, shutdown),
    hermod_output:stop(Output).

await_exits(State = #state{workers = Workers, lending = Lending}, LastMs) ->
    case map_size(Workers) =:= 0 andalso (LastMs =:= over orelse hermod_lending:workers(Lending) =:= []) of
        true -> hermod_lending:close(Lending);
        false -> receive Message -> while_stopping(Message, State, LastMs) end
    end.

while_stopping({?MODULE, cancel_calls}, State = #state{workers = Workers}, LastMs) ->
    Cancelled = lending(fun hermod_lending:cancel_all/1, State),
    maps:foreach(fun(_, #worker{pid = Pid}) -> hermod_worker:stop(Pid, stopped) end, Workers),
    erlang:send_after(LastMs, self(), {?MODULE, kill}),
    await_exits(Cancelled, over);
while_stopping({?MODULE, kill}, State = #state{workers = Workers}, LastMs) ->
    maps:foreach(fun(_, #worker{pid = Pid}) -> hermod_worker:kill(Pid, stopped) end, Workers),
    await_exits(State, LastMs);
while_stopping({'EXIT', Pid, Reason}, State, LastMs) ->
    await_exits(case number_of(Pid, State) of undefined -> State; Number -> forget(Number, note_exit(Number, Reason, State)) end, LastMs);
while_stopping({Source, _} = Message, State, LastMs) when Source =:= hermod_lending; Source =:= hermod_blocks ->
    await_exits(handle(Message, State), LastMs);
while_stopping({caller_exited, _, _, _, _} = Message, State, LastMs) ->
    await_exits(handle(Message, State), LastMs);
while_stopping(_, State, LastMs) ->
    await_exits(State, LastMs).

%% ---- events of a worker

store(Number, Worker, State = #state{workers = Workers}) -> State#state{workers = Workers#{Number => Worker}}.

lending(Change, State = #state{lending = Lending}) -> State#state{lending = Change(Lending)}.

log(Level, Format, Arguments, #worker{os_pid = OsPid}, #state{context = #{output := Output}}) ->
    hermod_output:event(Output, if OsPid =:= undefined -> 0; true -> OsPid end, Level, Format, Arguments).

on_worker({started, OsPid}, Number, Worker, State) ->
    store(Number, Worker#worker{os_pid = OsPid}, State);
on_worker({connected, Route, Listener, Servers, Loaded}, Number, Worker = #worker{status = starting}, State) ->
    case hermod_children:find(self()) of
        undefined -> hermod_children:publish(State#state.context, hermod_protocol:of_options(map_get(options, State#state.context)), Loaded); % the set-up makes calls
        _ -> ok
    end,
    Added = lending(fun(L) -> hermod_lending:add(Route, Listener, L) end, State#state{loaded = Loaded}),
    store(Number, Worker#worker{status = connected, servers = Servers}, Added);
on_worker(opened, Number, Worker = #worker{status = connected}, State = #state{setup = Setup}) ->
    set_up(Number, store(Number, Worker#worker{status = setting_up}, State#state{setup = hermod_setup:add(Number, Worker#worker.progress, Setup)}));
on_worker(left, Number, _, State = #state{lending = Lending}) ->
    case hermod_lending:status(Number, Lending) of
        retired -> kill(Number, finished, stale_handle, State);
        _ -> State
    end;
on_worker(not_forked, Number, Worker, State) ->
    store(Number, Worker#worker{progress = none}, State);
on_worker({template, Template}, Number, #worker{progress = Progress}, State) ->
    tell_origin({frozen, Number, Template, Progress}, State);
on_worker({no_template, Text}, Number, _, State = #state{context = #{output := Output}}) ->
    hermod_output:write(Output, 0, {once, unicode:characters_to_binary(["workers start as new processes, and not as forks, because ", Text])}),
    tell_origin({cannot_fork, Number}, State);
on_worker({server, Name, Proxy}, Number, Worker = #worker{status = Status, servers = Servers}, State) ->
    hermod_server_names:unregister(maps:with([Name], Servers)),
    _ = register_servers(if Status =:= serving -> #{Name => Proxy}; true -> #{} end, Worker),
    store(Number, Worker#worker{servers = Servers#{Name => Proxy}}, State);
on_worker(hung, Number, Worker = #worker{slot = Slot}, State) ->
    log(warning, "a worker is replaced, because calls of exited processes hold all its threads of one kind", [], Worker, State),
    tell_slot(Slot, {unfit, Number}, lose(Worker, State));
on_worker(renamed, Number, Worker = #worker{slot = Slot}, State) ->
    Retired = lending(fun(L) -> hermod_lending:retire(Number, L) end, lose(Worker, State)),
    tell_slot(Slot, {unfit, Number}, tell_origin(outdated, Retired));
on_worker(last_call, Number, Worker = #worker{slot = Slot}, State) ->
    tell_slot(Slot, {last_call, Number}, lose(Worker, State));
on_worker({drain_is_over, Handles}, _, Worker, State) ->
    log(warning, "a replaced worker can drain no longer, so its ~b handles become stale; see the option drain", [Handles], Worker, State),
    State;
on_worker(Event, Number, #worker{slot = Slot}, State)
        when Event =:= outdated; Event =:= idle; Event =:= cancelled; Event =:= stuck; Event =:= recovered ->
    tell_slot(Slot, {Event, Number}, State);
on_worker(_, _, _, State) ->
    State.

register_servers(Servers, #worker{pid = Pid}) ->
    case hermod_server_names:register(Servers) of
        ok -> ok;
        Taken -> hermod_worker:kill(Pid, Taken), error
    end.

%% Only a worker that never got a call counts as a bad start. A call that crashes its worker does not delay the next one.
on_exit(Number, Reason, State = #state{workers = Workers, lending = Lending}) ->
    Worker = #worker{slot = Slot} = map_get(Number, Workers),
    #{calls := Calls, busy := IsBusy} = hermod_lending:describe(Number, Lending),
    IsBadStart = Calls =:= 0 andalso not IsBusy andalso not hermod_ending:is_excused(Reason),
    Ended = note_exit(Number, Reason, lose(Worker, State)),
    forget(Number, case Slot of
        block when Worker#worker.status =:= ready -> tell_blocks({exited, Number, hermod_ending:call_error(Reason)}, Ended);
        block -> tell_blocks({exited, Number, hermod_ending:block_error(Reason)}, Ended);
        template -> tell_origin({exited, Number}, Ended);
        _ -> tell_slot(Slot, {exited, Number, IsBadStart, erlang:monotonic_time(millisecond)}, Ended)
    end).

note_exit(Number, Reason, State = #state{workers = Workers}) ->
    hermod_server_names:unregister((map_get(Number, Workers))#worker.servers),
    end_calls(Number, hermod_ending:call_error(Reason), State).

forget(Number, State = #state{workers = Workers}) -> State#state{workers = maps:remove(Number, Workers)}.

%% ---- the set-up

%% The template of a NIF library was made before its after_start could run. All workers are forked again, so that they
%% share what after_start loads.
activated(State = #state{context = #{options := Options}, setup = Setup, slots = Slots}) ->
    case {Options, hermod_setup:recorded(Setup)} of
        {#{fork := true, after_start := {_, _, _}, dependents := []}, _} ->
            Unfit = fun(Index, Slot, S) -> tell_slot(Index, {unfit, hermod_slot:worker(Slot)}, S) end,
            maps:fold(Unfit, tell_origin(outdated, State), maps:filter(fun(_, Slot) -> hermod_slot:worker(Slot) =/= undefined end, Slots));
        {#{after_start := undefined}, []} ->
            State;
        _ ->
            set_up_all(Setup, tell_origin(outdated, State))
    end.

set_up_all(Setup, State) -> lists:foldl(fun set_up/2, State#state{setup = Setup}, hermod_setup:workers(Setup)).

set_up(Number, State = #state{setup = Setup, workers = Workers}) ->
    {Progress, Started} = hermod_setup:start(Number, Setup),
    Updated = lending(fun(L) -> hermod_lending:set_updating(Number, Progress =:= running, L) end, State#state{setup = Started}),
    case map_get(Number, Workers) of
        Worker = #worker{status = setting_up, slot = Slot} when Progress =:= done ->
            tell_slot(Slot, {ready, Number}, store(Number, Worker#worker{status = ready}, Updated));
        _ ->
            Updated
    end.

%% A retired worker refuses the calls of its set-up, and may still finish its own.
end_setup(Pid, Reason, State = #state{setup = Setup, workers = Workers, lending = Lending}) ->
    case hermod_setup:finished(Pid, Reason, Setup) of
        {Number, ok, Left} ->
            set_up(Number, State#state{setup = Left});
        {Number, Why, Left} ->
            case lists:member(hermod_lending:status(Number, Lending), [retired, stopping]) of
                true -> ok;
                false -> hermod_worker:kill((map_get(Number, Workers))#worker.pid, Why)
            end,
            State#state{setup = Left};
        unknown ->
            State
    end.

%% ---- dependents

%% Dependents may call the library while they stop. Without a worker these calls have to fail, or they would wait
%% for the next one, which waits for the dependents.
lose(#worker{status = serving}, State = #state{dependents_pid = Pid, dependents = Dependents}) when is_pid(Pid), Dependents =/= stopped ->
    lending(fun(L) -> hermod_lending:refuse(restarting, L) end, stop_dependents(State));
lose(_, State) ->
    State.

stop_dependents(State = #state{dependents = running, dependents_pid = Pid}) ->
    hermod_dependents:stop_all(Pid),
    State#state{dependents = {stopping, []}};
stop_dependents(State) ->
    State.

start_dependents(State = #state{dependents = stopped, dependents_pid = Pid}) ->
    hermod_dependents:start_all(Pid),
    State#state{dependents = running};
start_dependents(State) ->
    State.

%% ---- new workers, and the template

start_worker(Number, Slot, Options, State = #state{context = Context}) ->
    Origin = case Options of _ when Slot =:= template -> template; #{fork := true} -> pending; _ -> new end,
    try hermod_worker:start_link(Context#{worker_number => Number, options := Options, origin => Origin}) of
        {ok, Pid} when Origin =:= pending -> {ok, tell_origin({wanted, Number}, store(Number, #worker{pid = Pid, slot = Slot}, State))};
        {ok, Pid} -> {ok, store(Number, #worker{pid = Pid, slot = Slot}, State)}
    catch
        error:system_limit -> error % the process table is full
    end.

tell_origin(Event, State = #state{origin = Origin}) ->
    {Changed, Effects} = hermod_origin:handle(Event, Origin),
    lists:foldl(fun for_origin/2, State#state{origin = Changed}, Effects).

for_origin(start_template, State = #state{context = #{options := Options}}) ->
    Number = erlang:unique_integer([positive, monotonic]),
    Told = tell_origin({started, Number}, State),
    case start_worker(Number, template, Options#{max_memory := infinity}, Told) of
        {ok, Started} -> Started;
        error -> tell_origin({exited, Number}, Told)
    end;
for_origin({kill, Number}, State) ->
    kill(Number, replaced, stale_handle, State);
for_origin({launch, Number, From}, State = #state{workers = Workers}) ->
    case {Workers, From} of
        {#{Number := #worker{pid = Pid}}, new} ->
            hermod_worker:launch(Pid, new),
            State;
        {#{Number := Worker = #worker{pid = Pid}}, {Template, Progress}} ->
            hermod_worker:launch(Pid, Template),
            store(Number, Worker#worker{progress = Progress}, State);
        _ ->
            State
    end.

%% The worker's calls fail with Reason at once.
kill(Number, Why, Reason, State = #state{workers = Workers}) when is_map_key(Number, Workers) ->
    Worker = #worker{pid = Pid} = map_get(Number, Workers),
    hermod_worker:kill(Pid, Why),
    end_calls(Number, Reason, store(Number, Worker#worker{status = killed}, State));
kill(_, _, _, State) ->
    State.

end_calls(Number, Reason, State = #state{setup = Setup}) ->
    lending(fun(L) -> hermod_lending:ended(Number, Reason, L) end, State#state{setup = hermod_setup:remove(Number, Setup)}).

%% ---- blocks

tell_blocks(Event, State = #state{blocks = Blocks}) ->
    {Changed, Effects} = hermod_blocks:handle(Event, Blocks),
    lists:foldl(fun for_block/2, State#state{blocks = Changed}, Effects).

for_block({start, Number, Options}, State) ->
    case start_worker(Number, block, Options, State) of
        {ok, Started} -> Started;
        error -> tell_blocks({exited, Number, busy}, State)
    end;
for_block({stop, Number}, State) ->
    erlang:send_after(?LEAVE_MS, self(), {hermod_worker, Number, left}),
    lending(fun(L) -> hermod_lending:retire(Number, L) end, State);
for_block({kill, Number, Why, Reason}, State) ->
    kill(Number, Why, Reason, State).

%% ---- slots

tell_slots(Event, State = #state{slots = Slots}) ->
    lists:foldl(fun(Slot, S) -> tell_slot(Slot, Event, S) end, State, maps:keys(Slots)).

tell_slot(block, {ready, Number}, State) ->
    tell_blocks({ready, Number}, lending(fun(L) -> hermod_lending:isolate(Number, L) end, State));
tell_slot(template, {ready, Number}, State = #state{workers = Workers, setup = Setup}) ->
    Worker = map_get(Number, Workers),
    Closed = end_calls(Number, stale_handle, store(Number, Worker#worker{progress = hermod_setup:progress(Number, Setup)}, State)),
    hermod_worker:freeze(Worker#worker.pid),
    Closed;
tell_slot(Other, _, State) when is_atom(Other) ->
    State;
tell_slot(Slot, Event, State = #state{slots = Slots}) ->
    {Changed, Effects} = hermod_slot:handle(Event, map_get(Slot, Slots)),
    lists:foldl(fun(Effect, S) -> carry_out(Effect, Slot, S) end, State#state{slots = Slots#{Slot := Changed}}, Effects).

%% Dependents stop while the old worker still serves them, and before the next one does.
carry_out({retire, Number} = Effect, Slot, State = #state{dependents = running, dependents_pid = Pid, workers = Workers})
        when is_pid(Pid), (map_get(Number, Workers))#worker.status =:= serving ->
    carry_out(Effect, Slot, stop_dependents(State));
carry_out({Change, _} = Effect, Slot, State = #state{dependents = {stopping, Deferred}}) when Change =:= retire; Change =:= serve ->
    State#state{dependents = {stopping, [{Effect, Slot} | Deferred]}};
carry_out({drain, Number}, _, State = #state{workers = Workers}) ->
    store(Number, (map_get(Number, Workers))#worker{status = retired}, lending(fun(L) -> hermod_lending:drain(Number, L) end, State));
carry_out({start, Role}, Slot, State = #state{context = #{options := Options}}) ->
    Number = erlang:unique_integer([positive, monotonic]),
    case start_worker(Number, Slot, Options, State) of
        {ok, Started} -> tell_slot(Slot, {started, Role, Number}, Started);
        error -> carry_out(pause, Slot, State)
    end;
carry_out(pause, Slot, State) ->
    erlang:send_after(?PAUSE_MS, self(), {hermod_slot, Slot, fill}),
    State;
carry_out({serve, Number}, _, State = #state{workers = Workers, lending = Lending}) ->
    Worker = #worker{servers = Servers} = map_get(Number, Workers),
    case register_servers(Servers, Worker) of
        ok -> store(Number, Worker#worker{status = serving}, start_dependents(State#state{lending = hermod_lending:serve(Number, Lending)}));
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
carry_out(start_failed, _, State = #state{dependents = {stopping, _}}) ->
    State;
carry_out(start_failed, _, State = #state{lending = Lending, workers = Workers}) -> % calls of NIFs have no timeout by default
    case lists:keymember(serving, #worker.status, maps:values(Workers)) of
        true -> State;
        false -> State#state{lending = hermod_lending:refuse(keep, hermod_lending:refuse(load_failed, Lending))}
    end;
carry_out({restart_failed, Number}, _, State = #state{workers = Workers}) ->
    log(error, "the restart has failed, so the old worker stays", [], map_get(Number, Workers), State),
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
