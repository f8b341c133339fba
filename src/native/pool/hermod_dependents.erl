%% @private
%% Stops and starts a pool's `dependents'. It is a process of its own, because they may call the
%% pool meanwhile.
-module(hermod_dependents).
-behaviour(gen_server).
-export([start_link/2, stop_in_order/2, stop_at_once/2, start_all/1]).
-export([init/1, handle_call/3, handle_cast/2, handle_info/2, terminate/2]).
-export_type([request/0]).

-type request() :: pos_integer(). % a later request has a higher number
%% The tables of a pool, unless it has exited.
-type tables() :: hermod_pool:context() | hermod_children:child() | undefined.
-type entry() :: {hermod:name(), hermod_dependent:target()}.

-record(state, {
    pool :: pid(),
    listed :: [hermod:dependent() | {package_module, module()}],
    output :: hermod_output:output(),
    request = 0 :: request() | 0,
    found = [] :: [entry()],
    taken = [] :: [entry()],   % what the last request has stopped, or is stopping
    stopped = [] :: [entry()], % those of them that have not been started yet
    retry :: reference() | undefined
}).

-define(CHECK_MS, 1000).
-define(SEARCH_MS, 200). % well below the time for which hermod_gate delays errors
-define(FIRST_RETRY_MS, 100).
-define(MAX_RETRY_MS, 5000).

-spec start_link(#{dependents := [hermod:dependent()], package_dependents := [module()], _ => _},
                 hermod_output:output()) -> pid().
start_link(#{dependents := Given, package_dependents := Modules}, Output) ->
    Listed = [{package_module, Module} || Module <- Modules] ++ Given,
    State = #state{pool = self(), listed = Listed, output = Output},
    {ok, Pid} = gen_server:start_link(?MODULE, State, []),
    Pid.

%% Stops the dependents one by one, the last first.
%% Then the pool gets {hermod_dependents, {stopped, Request}}.
-spec stop_in_order(pid(), tables()) -> request().
stop_in_order(Pid, Tables) ->
    Request = erlang:unique_integer([positive, monotonic]),
    gen_server:cast(Pid, {stop_in_order, Request, Tables}),
    Request.

%% Like stop_in_order/2, for a lost worker. As soon as all supervisors have been asked, the pool
%% gets {hermod_dependents, {asked, Request}}.
-spec stop_at_once(pid(), hermod_pool:context()) -> request().
stop_at_once(Pid, Tables) ->
    Request = erlang:unique_integer([positive, monotonic]),
    Pid ! {lost, Request, Tables},
    Request.

%% Starts the dependents that this process has stopped.
-spec start_all(pid()) -> ok.
start_all(Pid) -> gen_server:cast(Pid, start_all).

%% ---- the process

-spec init(#state{}) -> {ok, #state{}}.
init(State) ->
    process_flag(trap_exit, true),
    {ok, check_later(State)}.

-spec handle_call(term(), gen_server:from(), #state{}) -> {reply, {error, unknown_call}, #state{}}.
handle_call(_, _, State) -> {reply, {error, unknown_call}, State}.

-spec handle_cast({stop_in_order, request(), tables()} | start_all, #state{}) ->
          {noreply, #state{}}.
handle_cast({stop_in_order, Request, _}, State) when Request < State#state.request ->
    {noreply, State}; % a loss has overtaken it
handle_cast({stop_in_order, Request, Tables}, State) ->
    {_, Taken} = take(Request, Tables, State),
    {noreply, stop_each(last_first(Taken), Taken)};
handle_cast(start_all, State) ->
    {noreply, start_stopped(?FIRST_RETRY_MS, State)}.

-spec handle_info(term(), #state{}) -> {noreply, #state{}}.
handle_info({lost, _, _} = Lost, State) ->
    {noreply, lose(Lost, State)};
handle_info({timeout, Timer, Delay}, State = #state{retry = Timer}) ->
    {noreply, start_stopped(min(2 * Delay, ?MAX_RETRY_MS), State)};
handle_info(check, State = #state{pool = Pool}) ->
    case is_vm_up() of
        true -> {noreply, State#state{found = find_all(hermod_children:find(Pool), State)}};
        false -> {noreply, check_later(State)}
    end;
handle_info(_, State) ->
    {noreply, State}.

%% No other process would start the stopped dependents, so this one outlives its pool until
%% they run.
-spec terminate(term(), #state{}) -> ok.
terminate(Reason, State) ->
    case start_stopped(?MAX_RETRY_MS, State) of
        #state{stopped = []} ->
            ok;
        Left ->
            timer:sleep(?MAX_RETRY_MS),
            terminate(Reason, Left)
    end.

check_later(State) ->
    erlang:send_after(?CHECK_MS, self(), check),
    State.

%% Dependents usually start after their pool. Mix may load a library long before it starts any
%% application.
is_vm_up() ->
    not hermod_dependent:is_vm_stopping()
        andalso element(2, init:get_status()) =:= started
        andalso hermod_dependent:applications(starting) =:= []
        andalso (whereis('Elixir.Mix.ProjectStack') =:= undefined
                 orelse lists:keymember(hermod, 1, hermod_dependent:applications(started))).

log(Name, Format, Arguments, #state{output = Output}) ->
    Label = hermod_text:label(Name),
    hermod_output:event(Output, 0, error, "dependents: ~ts " ++ Format, [Label | Arguments]).

report(Event, #state{pool = Pool, request = Request}) ->
    Pool ! {?MODULE, {Event, Request}},
    ok.

%% ---- finding

find_all(Tables, State = #state{listed = Listed}) ->
    case hermod_dependent:is_vm_stopping() of
        true -> [];
        false -> lists:flatmap(fun(Dependent) -> find(Dependent, Tables, State) end, Listed)
    end.

find({package_module, Module}, Tables, #state{pool = Pool}) ->
    Likely = hermod_dependents_search:likely_callers(Module, callers(Tables)),
    Shared = outside_blocks(Likely, Tables),
    [{Module, Target} || {ok, Target} <- hermod_dependents_search:by_module(Module, Shared, Pool)];
find({module, Module}, Tables, State = #state{pool = Pool}) ->
    case hermod_options:check_dependents([{module, Module}]) of
        ok -> ok;
        {error, _} -> log(Module, "is not a module", [], State) % the library was loaded after boot
    end,
    Shared = outside_blocks(callers(Tables), Tables),
    Results = lists:uniq(hermod_dependents_search:by_module(Module, Shared, Pool)),
    lists:append([accept(Module, Result, State) || Result <- Results, Result =/= missing]);
find(Name, _, State = #state{pool = Pool, found = Found}) ->
    case {hermod_dependents_search:by_name(Name, Pool), lists:keyfind(Name, 1, Found)} of
        {missing, {_, _} = Known} -> [Known]; % a process that has just crashed has no name
        {Result, _} -> accept(Name, Result, State)
    end.

callers(#{claims := Claims}) -> hermod_claims:callers(Claims);
callers(undefined) -> [].

outside_blocks(Pids, Tables) ->
    [Pid || Pid <- Pids, not hermod_bindings:is_in_block(Pid, map_get(bindings, Tables))].

accept(Name, {ok, Target}, _) ->
    [{Name, Target}];
accept(Name, {error, Why}, State) ->
    log(Name, "cannot be restarted, because ~s", [Why], State),
    [];
accept(Name, missing, State = #state{pool = Pool}) ->
    case is_process_alive(Pool) of
        true -> log(Name, "is neither a running process nor an application", [], State);
        false -> ok % the pool and its dependents have stopped together
    end,
    [].

%% ---- stopping and starting

%% Decides what to stop, and later to start. What somebody else has stopped stays stopped.
take(Request, Tables, State = #state{stopped = Stopped}) ->
    Found = find_all(Tables, State),
    Known = unique(Found ++ Stopped),
    Running = hermod_dependent:running([Target || {_, Target} <- Known]),
    lists:foreach(fun hermod_dependent:prepare_stop/1, maps:keys(Running)),
    Taken = [Entry || Entry = {_, Target} <- Known,
                      is_map_key(Target, Running) orelse lists:keymember(Target, 2, Stopped)],
    Changed = State#state{request = Request, found = Found, taken = Taken, stopped = Taken,
                          retry = undefined},
    {lists:append(maps:values(Running)), Changed}.

last_first(#state{taken = Taken}) -> [Target || {_, Target} <- lists:reverse(Taken)].

lose({lost, Request, Tables = #{loss := Loss}}, State) ->
    {Members, Taken} = take_lost(Request, Tables, State),
    hermod_loss:add(Members, Loss),
    stop_taken(Taken),
    report(stopped, Taken),
    Taken.

%% Like take/3. A supervisor that is starting a slow child delays the search, and the dependents
%% would crash meanwhile. So another process then stops those that earlier searches have found.
take_lost(Request, Tables = #{loss := Loss}, State) ->
    Known = unique(State#state.taken ++ State#state.found),
    Self = self(),
    Backup = spawn_link(fun() -> Self ! {self(), stop_unless_searched(Known, Loss)} end),
    {Members, Searched = #state{taken = Taken}} = take(Request, Tables, State),
    Backup ! searched,
    All = receive
        {Backup, []} -> Taken;
        {Backup, Stopped} -> in_order_of(Known, Stopped ++ Taken);
        {'EXIT', Backup, _} -> Taken
    end,
    {Members, Searched#state{taken = All, stopped = All}}.

stop_unless_searched(Known, Loss) ->
    receive
        searched -> []
    after ?SEARCH_MS ->
        Targets = [Target || not hermod_dependent:is_vm_stopping(), {_, Target} <- Known],
        Running = hermod_dependent:stop_children(lists:reverse(Targets)),
        hermod_loss:add(lists:append(maps:values(Running)), Loss),
        [Entry || Entry = {_, Target} <- Known, is_map_key(Target, Running)]
    end.

in_order_of(Known, Entries) ->
    unique([Entry || Entry <- Known, lists:member(Entry, Entries)] ++ Entries).

unique(Entries) -> lists:uniq(fun({_, Target}) -> Target end, Entries).

stop_taken(State) ->
    Requests = [hermod_dependent:request_stop(Target) || Target <- last_first(State)],
    report(asked, State),
    lists:foreach(fun hermod_dependent:await_stop/1, Requests).

stop_each([], State) ->
    report(stopped, State),
    State;
stop_each([Target | Rest], State) ->
    Stop = fun() -> hermod_dependent:await_stop(hermod_dependent:request_stop(Target)) end,
    case step(Stop, State) of
        {lost, Stopped} -> Stopped;
        _ -> stop_each(Rest, State)
    end.

start_stopped(_, State = #state{stopped = []}) ->
    State;
start_stopped(Delay, State = #state{stopped = [{Name, Target} | Rest]}) ->
    case step(fun() -> hermod_dependent:start(Target) end, State) of
        {lost, Stopped} ->
            Stopped;
        {error, Reason} ->
            log(Name, "failed to start, next attempt in ~b ms: ~0tP", [Delay, Reason, 30], State),
            State#state{retry = erlang:start_timer(Delay, self(), Delay)};
        _ ->
            start_stopped(Delay, State#state{stopped = Rest})
    end.

%% Stops or starts one dependent. If the worker is lost meanwhile, that dependent may wait at the
%% gate, and block its supervisor. So the known dependents are then stopped before any search.
step(Action, State = #state{taken = Taken}) ->
    {_, Monitor} = spawn_monitor(erlang, apply, [fun run_step/1, [Action]]),
    receive
        {'DOWN', Monitor, _, _, Result} ->
            Result;
        {lost, Request, _} = Lost ->
            stop_taken(State#state{request = Request}),
            receive {'DOWN', Monitor, _, _, _} -> ok end,
            {lost, lose(Lost, State#state{stopped = Taken})}
    end.

-spec run_step(fun(() -> ok | {error, term()})) -> no_return().
run_step(Action) ->
    case hermod_dependent:is_vm_stopping() of
        true -> exit(skipped);
        false -> exit(Action())
    end.
