%% @private
%% The process that is registered under the child's name. It starts workers, and replaces those
%% that exit. It never handles bytes from a worker, and a call that finds a free socket does not
%% involve it.
%%
%%   starting   until each slot has a worker that serves; then start_link/1 returns
%%   running    until the pool is told to stop
%%   leaving    serves like `running', until the companion has exited
%%   stopping   until all workers have exited
%%
%% The option `companion' starts a linked process once the pool runs. It receives
%% {hermod_pool, restart | stop}. The pool stops only after it, and never runs without it.
%%
%% This module decides which messages each state takes. hermod_pool_router handles them.
-module(hermod_pool).
-behaviour(gen_statem).

-export([start_link/1, start/2, loaded/1, activate/1, info/1, os_pid/2, restart/2]).
-export([callback_mode/0, init/1, starting/3, running/3, leaving/3, stopping/3, terminate/3]).
-export_type([context/0]).

%% What the processes of a child share.
-type context() :: #{
    pool := pid(), options := hermod_options:options(), guard := hermod_guard:guard(),
    credit := pid(), output := hermod_output:output(), claims := hermod_claims:claims(),
    is_first_start := boolean(), bindings := hermod_bindings:bindings(),
    child_number := pos_integer(), worker_number => pos_integer(),
    loss := hermod_loss:loss(), start_as => process | fork | template
}.

-type state() :: starting | running | leaving | stopping.
-type result() :: gen_statem:event_handler_result(state()).
-type pool() :: hermod_pool_router:pool().

-record(stopping, {
    pool :: pool(),
    kill_after_ms :: non_neg_integer(),
    has_cancelled = false :: boolean()
}).

-define(INFO_MS, 5000).
-define(HEAP_WORDS, 4000). % with less, every few waiting calls would cost a garbage collection
-define(SPAWN, [{spawn_opt, [{min_heap_size, ?HEAP_WORDS}]}]).
-define(RETURN(Result), {shutdown, {?MODULE, Result}}). % the exit reason that ends run_state/2

-spec start_link(hermod_options:options()) -> {ok, pid()} | {error, term()}.
start_link(Options = #{name := Name}) when is_atom(Name) ->
    start_workers(gen_statem:start_link({local, Name}, ?MODULE, Options, ?SPAWN));
start_link(Options = #{name := Name}) ->
    start_workers(gen_statem:start_link(Name, ?MODULE, Options, ?SPAWN)).

%% Starts the pool of a NIF library without a link, because that pool belongs to no application.
-spec start(Registered :: atom(), hermod_options:options()) -> {ok, pid()} | {error, term()}.
start(Registered, Options) ->
    start_workers(gen_statem:start({local, Registered}, ?MODULE, Options, ?SPAWN)).

%% This is no part of init/1, because the pool serves the calls of the set-up meanwhile.
start_workers({ok, Pool}) ->
    try
        gen_server:call(Pool, {?MODULE, start}, infinity)
    catch
        exit:{Reason, _} ->
            unlink(Pool),
            receive {'EXIT', Pool, _} -> {error, Reason} after 0 -> {error, Reason} end
    end;
start_workers(Error) ->
    Error.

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
    maps:map(fun add_memory/2, call(Name, info, ?INFO_MS)).

add_memory(waiting, Count) -> Count;
add_memory(_, Workers) -> [Worker#{memory => memory(Worker)} || Worker <- Workers].

memory(#{os_pid := undefined}) -> 0;
memory(#{os_pid := OsPid}) -> hermod_system:resident_bytes(OsPid).

-spec os_pid(pid(), Worker :: pos_integer()) -> pos_integer() | undefined.
os_pid(Pool, Worker) -> gen_server:call(Pool, {os_pid, Worker}, infinity).

%% Replaces all workers. Waits at most Timeout for the new ones.
-spec restart(hermod:child(), timeout()) -> ok | not_started.
restart(Name, Timeout) ->
    try
        call(Name, restart, Timeout)
    catch
        exit:{noproc, _} -> not_started;
        exit:_ -> ok
    end.

%% A wrong name may belong to any process, which an unknown request could crash.
call(Name, Request, Timeout) ->
    Pid = hermod_children:where(Name),
    IsLocal = is_pid(Pid) andalso node(Pid) =:= node(),
    case IsLocal andalso proc_lib:translate_initial_call(Pid) =/= {?MODULE, init, 1} of
        true -> exit({noproc, {gen_server, call, [Name, Request, Timeout]}});
        false -> gen_server:call(hermod_children:process(Name), Request, Timeout)
    end.

%% ---- the process

-spec callback_mode() -> state_functions.
callback_mode() -> state_functions.

-spec init(hermod_options:options()) -> gen_statem:init_result(state()).
init(Options = #{nif := Nif}) ->
    process_flag(trap_exit, true),
    case Nif of
        undefined -> true;
        _ -> group_leader(whereis(init), self()) % or it would die with the loading application
    end,
    hermod_system:load_modules(),
    {ok, starting, Options}.

-spec terminate(term(), state(), term()) -> ok.
terminate(?RETURN(_), _, _) -> ok;
terminate(_, leaving, Pool) -> stop(Pool);
terminate(_, stopping, Data) -> await_workers(Data); % a second request does not shorten the first
terminate(Reason, running, Pool) -> leave(Pool), forget(Reason, Pool);
terminate(Reason, starting, {Pool, _}) -> stop(Pool), forget(Reason, Pool);
terminate(_, starting, #{}) -> ok.

forget(Reason, Pool) ->
    #{name := Name} = hermod_pool_workers:options(hermod_pool_router:workers(Pool)),
    hermod_children:forget(Name, Reason).

%% Runs gen_statem's loop in one state, and returns that state's result. OTP ends a stop when
%% terminate/3 returns, but the pool serves calls until then.
%%
%% enter_loop/6 takes the first ancestor for the parent, and fails if that is the name of a process
%% that has exited. So the pool poses as its own parent.
%% The state must not hibernate, because that would discard the stack.
run_state(State, Data) ->
    put('$ancestors', [self() | get('$ancestors')]),
    try
        gen_statem:enter_loop(?MODULE, [], State, Data, self(), [{next_event, internal, entered}])
    catch
        exit:?RETURN(Result) -> Result;
        exit:Reason -> {terminated, Reason}
    after
        put('$ancestors', tl(get('$ancestors')))
    end.

%% ---- starting

-spec starting(gen_statem:event_type(), term(), hermod_options:options() | {pool(), gen_statem:from()}) ->
          result().
starting({call, From}, {?MODULE, start}, Options = #{}) ->
    check_started(hermod_pool_router:new(Options), From);
starting(info, {'EXIT', Pid, Reason} = Message, {Pool, From}) ->
    case hermod_pool_router:is_in_slot(Pid, Pool) of
        true -> fail(Reason, hermod_pool_router:remove_worker(Pid, Reason, Pool));
        false -> check_started(hermod_pool_router:handle(Message, Pool), From)
    end;
starting(Type, Event, Data) ->
    case {Type =:= info andalso is_part_of_start(Event), Data} of
        {true, {Pool, From}} -> check_started(hermod_pool_router:handle(Event, Pool), From);
        _ -> {keep_state_and_data, postpone}
    end.

%% Blocks, and the events that would replace a worker, wait until the pool runs.
is_part_of_start({hermod_worker, _, Event}) -> Event =/= outdated;
is_part_of_start({hermod_lending, _, Event}) -> Event =:= opened;
is_part_of_start({hermod_lending, _}) -> true;
is_part_of_start({hermod_gate, _}) -> true;
is_part_of_start({hermod_slot, _, _}) -> true;
is_part_of_start({hermod_setup, _, _}) -> true;
is_part_of_start(_) -> false.

check_started(Pool, From) ->
    case hermod_pool_router:is_serving(Pool) of
        true -> {next_state, running, hermod_pool_router:end_first_start(Pool), {reply, From, {ok, self()}}};
        false -> {keep_state, {Pool, From}}
    end.

%% The starter gets the error, so gen_statem must not log it.
fail(Reason, Pool) ->
    stop(Pool),
    forget(failed_to_start, Pool),
    process_flag(trap_exit, false),
    exit(self(), hermod_ending:start_error(Reason)),
    keep_state_and_data.

%% ---- running

-spec running(gen_statem:event_type(), term(), pool()) -> result().
running(info, Message, Pool) ->
    {keep_state, hermod_pool_router:handle(Message, Pool)};
running({call, From}, Request, Pool) ->
    case hermod_pool_router:request(Request, From, Pool) of
        {reply, Reply, Changed} -> {keep_state, Changed, [{reply, From, Reply}]};
        {noreply, Changed} -> {keep_state, Changed}
    end;
running(cast, _, _) ->
    keep_state_and_data.

%% ---- leaving

leave(Pool) ->
    case hermod_pool_router:tell_companion(stop, Pool) andalso run_state(leaving, Pool) of
        false -> stop(Pool);
        {left, Left} -> stop(Left);
        {terminated, _} -> ok
    end.

-spec leaving(gen_statem:event_type(), term(), pool()) -> result().
leaving(internal, entered, _) ->
    keep_state_and_data;
leaving(Type, Event, Pool) ->
    Companion = hermod_pool_router:companion(Pool),
    case Event of
        {'EXIT', Companion, _} -> {stop, ?RETURN({left, Pool})};
        _ -> running(Type, Event, Pool)
    end.

%% ---- stopping

%% Running calls may finish during four fifths of `shutdown'. The rest is for destructors.
%% A timeout of gen_statem would not survive a second request to stop.
stop(Pool) ->
    Workers = hermod_pool_router:workers(Pool),
    #{shutdown := Ms} = hermod_pool_workers:options(Workers),
    erlang:send_after(Ms * 4 div 5, self(), {?MODULE, cancel_calls}),
    await_workers(#stopping{pool = hermod_pool_router:finish(Pool), kill_after_ms = Ms div 5}).

await_workers(Data) ->
    case run_state(stopping, Data) of
        {crashed, Class, Reason, Stack} -> erlang:raise(Class, Reason, Stack);
        _ -> ok
    end.

%% After a crash, terminate/3 must not resume the wait, because the lost event may be the last.
-spec stopping(gen_statem:event_type(), term(), #stopping{}) -> result().
stopping(Type, Event, Data) ->
    try
        while_stopping(Type, Event, Data)
    catch
        Class:Reason:Stack -> {stop, ?RETURN({crashed, Class, Reason, Stack})}
    end.

while_stopping(internal, entered, Data = #stopping{pool = Pool}) ->
    check_stopped(Pool, Data);
while_stopping(info, {?MODULE, cancel_calls}, Data = #stopping{pool = Pool, kill_after_ms = Ms}) ->
    Cancelled = hermod_pool_router:cancel_calls(Pool),
    erlang:send_after(Ms, self(), {?MODULE, kill}),
    check_stopped(Cancelled, Data#stopping{has_cancelled = true});
while_stopping(info, {?MODULE, kill}, #stopping{pool = Pool}) ->
    _ = hermod_pool_workers:kill_all(hermod_pool_router:workers(Pool)),
    keep_state_and_data;
while_stopping(info, {'EXIT', Pid, Reason}, Data = #stopping{pool = Pool}) ->
    check_stopped(hermod_pool_router:remove_worker(Pid, Reason, Pool), Data);
while_stopping(Type, Event, Data = #stopping{pool = Pool}) ->
    case Type =:= info andalso is_part_of_stop(Event) of
        true -> check_stopped(hermod_pool_router:handle(Event, Pool), Data);
        false -> keep_state_and_data % a request fails when the pool exits
    end.

is_part_of_stop({hermod_lending, _}) -> true;
is_part_of_stop({hermod_gate, _}) -> true;
is_part_of_stop({hermod_blocks, _}) -> true;
is_part_of_stop({caller_exited, _, _, _, _}) -> true;
is_part_of_stop(_) -> false.

check_stopped(Pool, Before) ->
    Data = Before#stopping{pool = Pool},
    case is_stopped(Data) of
        true ->
            hermod_pool_router:close(Pool),
            {stop, ?RETURN(stopped)};
        false ->
            {keep_state, Data}
    end.

is_stopped(#stopping{pool = Pool, has_cancelled = HasCancelled}) ->
    Roster = hermod_pool_workers:roster(hermod_pool_router:workers(Pool)),
    AreCallsOver = HasCancelled orelse hermod_roster:numbers(Roster) =:= [],
    AreCallsOver andalso hermod_roster:all(Roster) =:= [].
