%% @private
%% Stops and starts a pool's `dependents'. It is a process of its own, because they may call the pool meanwhile.
-module(hermod_dependents).
-behaviour(gen_server).
-export([start_link/2, stop_all/1, start_all/1]).
-export([init/1, handle_call/3, handle_cast/2, handle_info/2, terminate/2]).

-type target() :: {child, Supervisor :: pid(), Id :: term()} | {application, atom()}.

-record(state, {
    pool :: pid(),
    names :: [hermod:name()],
    output :: hermod_output:output(),
    found = [] :: [{hermod:name(), target()}],
    stopped = [] :: [{hermod:name(), target()}],
    retry :: reference() | undefined
}).

-define(CHECK_MS, 1000).
-define(FIRST_RETRY_MS, 100).
-define(MAX_RETRY_MS, 5000).

-spec start_link([hermod:name()], hermod_output:output()) -> pid().
start_link(Names, Output) ->
    {ok, Pid} = gen_server:start_link(?MODULE, #state{pool = self(), names = Names, output = Output}, []),
    Pid.

%% Stops the dependents in reverse order. Then the pool gets {hermod_dependents, stopped}.
-spec stop_all(pid()) -> ok.
stop_all(Pid) -> gen_server:cast(Pid, stop_all).

%% Starts the dependents that stop_all/1 has stopped.
-spec start_all(pid()) -> ok.
start_all(Pid) -> gen_server:cast(Pid, start_all).

%% ---- the process

-spec init(#state{}) -> {ok, #state{}}.
init(State = #state{names = []}) ->
    process_flag(trap_exit, true),
    {ok, State};
init(State) ->
    process_flag(trap_exit, true),
    {ok, check_later(State)}.

-spec handle_call(term(), gen_server:from(), #state{}) -> {reply, {error, unknown_call}, #state{}}.
handle_call(_, _, State) -> {reply, {error, unknown_call}, State}.

-spec handle_cast(stop_all | start_all, #state{}) -> {noreply, #state{}}.
handle_cast(stop_all, State = #state{pool = Pool}) ->
    Stopped = case is_vm_stopping() of
        true -> State;
        false -> stop_found(find_all(State))
    end,
    Pool ! {?MODULE, stopped},
    {noreply, Stopped#state{retry = undefined}};
handle_cast(start_all, State) ->
    {noreply, start_stopped(?FIRST_RETRY_MS, State)}.

-spec handle_info(term(), #state{}) -> {noreply, #state{}}.
handle_info({timeout, Timer, Delay}, State = #state{retry = Timer}) ->
    {noreply, start_stopped(min(2 * Delay, ?MAX_RETRY_MS), State)};
handle_info(check, State) ->
    {noreply, case is_vm_up() of true -> find_all(State); false -> check_later(State) end};
handle_info(_, State) ->
    {noreply, State}.

%% No other process would start the stopped dependents, so this one outlives its pool until they run.
-spec terminate(term(), #state{}) -> ok.
terminate(Reason, State) ->
    case start_stopped(?MAX_RETRY_MS, State) of
        #state{stopped = []} -> ok;
        Left = #state{retry = Timer} -> receive {timeout, Timer, _} -> terminate(Reason, Left) end
    end.

check_later(State) ->
    erlang:send_after(?CHECK_MS, self(), check),
    State.

is_vm_stopping() -> element(1, init:get_status()) =:= stopping.

%% Dependents usually start after their pool. Mix may load a library long before it starts any application.
is_vm_up() ->
    not is_vm_stopping() andalso element(2, init:get_status()) =:= started
        andalso applications(starting) =:= []
        andalso (whereis('Elixir.Mix.ProjectStack') =:= undefined
                 orelse lists:keymember(hermod, 1, applications(started))).

applications(Kind) ->
    try proplists:get_value(Kind, application:info()) catch exit:_ -> [] end.

log(Name, Format, Arguments, #state{output = Output}) ->
    hermod_output:event(Output, 0, error, "dependents: ~ts " ++ Format, [hermod_text:label(Name) | Arguments]).

%% ---- finding

find_all(State = #state{names = Names}) ->
    State#state{found = lists:flatmap(fun(Name) -> find_or_log(Name, State) end, Names)}.

%% A process that has just crashed, or is still stopped, has no name. Its supervisor is known from before.
find_or_log(Name, State = #state{pool = Pool, found = Found}) ->
    case {try find(Name, Pool) catch _:_ -> missing end, lists:keyfind(Name, 1, Found)} of
        {{ok, Target}, _} -> [{Name, Target}];
        {{error, Why}, _} -> log(Name, "cannot be restarted, because ~s", [Why], State), [];
        {missing, false} -> log_missing(Name, State), [];
        {missing, Known} -> [Known]
    end.

%% The pool and its dependents may have stopped together during the search.
log_missing(Name, State = #state{pool = Pool}) ->
    case is_process_alive(Pool) of
        true -> log(Name, "is neither a running process nor an application", [], State);
        false -> ok
    end.

find(Name, Pool) ->
    Needed = [kernel, stdlib, hermod | [App || {ok, App} <- [application:get_application(Pool)]]],
    case {lists:keymember(Name, 1, application:loaded_applications()), lists:member(Name, Needed)} of
        {true, true} -> {error, "the workers would stop with it"};
        {true, false} -> {ok, {application, Name}};
        {false, _} when is_atom(Name) -> find_child(whereis(Name), Pool);
        {false, _} -> find_child(hermod_children:where(Name), Pool)
    end.

find_child(undefined, _) ->
    missing;
find_child(Pid, _) when node(Pid) =/= node() ->
    {error, "it runs on another node"};
find_child(Pid, Pool) ->
    case {lists:member(Pid, [Pool | supervisors(Pool)]), supervisors(Pid), is_process_alive(Pid)} of
        {_, _, false} -> missing;
        {true, _, _} -> {error, "the workers would stop with it"};
        {false, [], _} -> {error, "it has no supervisor"};
        {false, [Parent | _], _} -> child(Parent, lists:keyfind(Pid, 2, supervisor:which_children(Parent)))
    end.

child(_, false) ->
    missing;
child(_, {undefined, _, _, _}) ->
    {error, "its supervisor is dynamic; list that supervisor instead"};
child(Supervisor, {Id, _, _, _}) ->
    case supervisor:get_childspec(Supervisor, Id) of
        {ok, #{restart := temporary}} -> {error, "it is a temporary child"};
        {ok, _} -> {ok, {child, Supervisor, Id}}
    end.

%% Returns the supervisors above a process, the nearest first.
supervisors(Pid) ->
    [Supervisor || {parent, Parent} <- [process_info(Pid, parent)], is_pid(Parent), node(Parent) =:= node(),
                   {supervisor, _, _} <- [proc_lib:translate_initial_call(Parent)],
                   Supervisor <- [Parent | supervisors(Parent)]].

%% ---- stopping and starting

stop_found(State = #state{found = Found, stopped = Before}) ->
    Stopped = [Entry || Entry = {_, Target} <- lists:reverse(Found),
                        attempt(fun stop/1, Target) =:= ok orelse lists:member(Entry, Before)],
    State#state{stopped = lists:reverse(Stopped)}.

start_stopped(_, State = #state{stopped = []}) ->
    State;
start_stopped(Delay, State = #state{stopped = [{Name, Target} | Rest]}) ->
    case attempt(fun start/1, Target) of
        {error, Reason} ->
            log(Name, "failed to start, next attempt in ~b ms: ~0tP", [Delay, Reason, 30], State),
            State#state{retry = erlang:start_timer(Delay, self(), Delay)};
        _ ->
            start_stopped(Delay, State#state{stopped = Rest})
    end.

%% If a supervisor has exited, its successor starts all its children.
attempt(Action, Target) ->
    case is_vm_stopping() of
        true -> skipped;
        false -> try Action(Target) catch exit:_ -> skipped end
    end.

stop({child, Supervisor, Id}) ->
    supervisor:terminate_child(Supervisor, Id);
stop({application, App}) ->
    case proplists:get_value(App, applications(started), temporary) of
        temporary -> ok;
        _ -> persistent_term:put({?MODULE, App}, permanent)
    end,
    application:stop(App).

start({child, Supervisor, Id}) ->
    case supervisor:restart_child(Supervisor, Id) of
        {error, Reason} when Reason =/= running, Reason =/= restarting, Reason =/= not_found -> {error, Reason};
        _ -> ok
    end;
start({application, App}) ->
    case {application:start(App, temporary), persistent_term:get({?MODULE, App}, temporary)} of
        {ok, permanent} -> keep_permanent(App, proplists:get_value(App, applications(running)));
        {{error, {already_started, _}}, _} -> ok;
        {Result, _} -> Result
    end.

%% OTP halts the VM if a permanent application fails to start, which a second crash of the worker can cause.
%% So the application starts as a temporary one, and this process stops the VM if it crashes later.
keep_permanent(_, undefined) ->
    ok;
keep_permanent(App, Master) ->
    proc_lib:start(erlang, apply, [fun() ->
        group_leader(whereis(init), self()),
        Monitor = monitor(process, Master),
        proc_lib:init_ack(ok),
        receive {'DOWN', Monitor, _, _, Reason} -> permanent_exited(App, Reason) end
    end, []]).

permanent_exited(App, Reason) ->
    case Reason =:= normal orelse is_vm_stopping() of
        true ->
            ok;
        false ->
            logger:error("hermod: stopping the VM, because the permanent application ~tp has exited", [App]),
            init:stop(1)
    end.
