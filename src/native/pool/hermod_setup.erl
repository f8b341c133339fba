%% @private
%% Brings workers up to date: it takes each through the steps of hermod_history. The pool keeps this
%% state, and gives a worker no other calls meanwhile.
%%
%% Each step runs in a process of its own, which is linked to the pool and pinned to its worker.
-module(hermod_setup).
-export([new/2, history/1, record/5, activate/1]).
-export([announce/4, add/3, progress/2, is_set_up/2, remove/2, workers/1]).
-export([start/2, finished/4, restart/1, exited/3, is_retrying/1]).
-export_type([setup/0, call/0, progress/0]).

-type id() :: pos_integer().
-type call() :: hermod_history:step().
%% How far a template has been set up.
-type progress() :: non_neg_integer() | none.
-type errors() :: [unicode:chardata()].

%% How far one worker has come.
-record(cursor, {
    serial = 0 :: non_neg_integer(), % of the last step that it has got
    step :: hermod_setup_step:step() | undefined,
    is_new = true :: boolean(), % until its first set-up has ended, and again after activate/1
    state = idle :: idle | {pid(), Timer :: reference() | none} | failed | hung
}).

-record(setup, {
    options :: hermod_options:options(),
    pins :: hermod_pins:pins(),
    %% A pool that replaces another is `paused', so that no recorded call can fail its start.
    phase :: loading | paused | active,
    history :: hermod_history:history(),
    workers = #{} :: #{id() => #cursor{}},
    %% A block gets the history as it was at its start.
    blocks = #{} :: #{id() => {HasOwnOptions :: boolean(), hermod_history:history()}},
    template :: id() | undefined,
    not_for_blocks = #{} :: #{call() => FailedUpTo :: non_neg_integer()},
    suspects = #{} :: #{call() => {Serial :: pos_integer(), Since :: pos_integer()}},
    restarted_at = 0 :: non_neg_integer(),
    is_retrying = false :: boolean()
}).
-opaque setup() :: #setup{}.

-define(RETRY_MS, 1000).

%% A NIF library starts during on_load, when neither its module nor the configuration can be used.
-spec new(hermod_options:options(), hermod_pins:pins()) -> setup().
new(Options = #{nif := Nif}, Pins) ->
    History = maps:get(history, Options, hermod_history:new()),
    Setup = #setup{options = Options, pins = Pins, phase = loading, history = History},
    case {Nif, hermod_history:last(History)} of
        {undefined, _} -> activate(Setup);
        {_, 0} -> Setup;
        _ -> Setup#setup{phase = paused}
    end.

-spec activate(setup()) -> setup().
activate(Setup = #setup{phase = active}) ->
    Setup;
activate(Setup = #setup{history = History, workers = Workers}) ->
    {_, Marked} = case hermod_history:is_past_mark(hermod_history:last(History), History) of
        true -> {ok, History};
        false -> hermod_history:add(hermod_history:mark(), self(), History)
    end,
    New = maps:map(fun(_, Cursor) -> Cursor#cursor{is_new = true} end, Workers),
    Setup#setup{phase = active, history = Marked, workers = New}.

%% ---- recorded calls

-spec history(setup()) -> hermod_history:history().
history(#setup{history = History}) -> History.

%% Records a call that this worker has run. The worker repeats it only if another call was recorded
%% meanwhile, so that all workers end with the same order.
-spec record(call(), hermod_history:origin(), id() | undefined, CallId :: pos_integer(), setup()) ->
          {ok | dropped, setup()}.
record(Call, Origin, Id, CallId, Setup = #setup{history = Before, workers = Workers}) ->
    {Result, History} = hermod_history:add(Call, Origin, Before),
    Added = Setup#setup{history = History},
    case hermod_history:last(Before) < CallId andalso is_up_to_date(Id, Setup) of
        true ->
            Cursor = map_get(Id, Workers),
            {Result, store(Id, Cursor#cursor{serial = hermod_history:last(History)}, Added)};
        false ->
            {Result, Added}
    end.

is_up_to_date(Id, Setup = #setup{workers = Workers}) ->
    case Workers of
        #{Id := #cursor{state = idle, serial = Serial}} -> next(Id, Serial, Setup) =:= none;
        #{} -> false
    end.

%% ---- workers

%% Announces a worker that starts, before add/3.
-spec announce(id(), hermod_roster:slot(), hermod_options:options(), setup()) -> setup().
announce(Id, block, Options, Setup = #setup{options = Shared, history = History, blocks = Blocks}) ->
    Keys = [sandbox, memory_limit, setup, env],
    HasOwnOptions = maps:with(Keys, Options) =/= maps:with(Keys, Shared),
    Setup#setup{blocks = Blocks#{Id => {HasOwnOptions, History}}};
announce(Id, template, _, Setup) ->
    Setup#setup{template = Id};
announce(_, _, _, Setup) ->
    Setup.

-spec add(id(), progress(), setup()) -> setup().
add(Id, none, Setup) -> store(Id, #cursor{}, Setup);
add(Id, Serial, Setup) -> store(Id, #cursor{serial = Serial}, Setup).

-spec progress(id(), setup()) -> progress().
progress(Id, #setup{workers = Workers}) -> (map_get(Id, Workers))#cursor.serial.

%% No worker is set up before activate/1, because its after_start has yet to run.
-spec is_set_up(id(), setup()) -> boolean().
is_set_up(Id, #setup{phase = Phase, workers = Workers}) ->
    Phase =:= active andalso not (map_get(Id, Workers))#cursor.is_new.

%% Also ends the worker's set-up.
-spec remove(id(), setup()) -> setup().
remove(Id, Setup = #setup{workers = Workers, blocks = Blocks}) ->
    end_step(maps:get(Id, Workers, #cursor{}), Setup),
    Setup#setup{workers = maps:remove(Id, Workers), blocks = maps:remove(Id, Blocks)}.

-spec workers(setup()) -> [id()].
workers(#setup{workers = Workers}) -> maps:keys(Workers).

store(Id, Cursor, Setup = #setup{workers = Workers}) ->
    Setup#setup{workers = Workers#{Id => Cursor}}.

%% ---- steps

%% Starts the worker's next step. After start_timeout, the pool receives {hermod_setup, Pid,
%% timeout}. A serving worker has no such limit, because a new setting waits for its running call.
%% If the process table is full, the pool later receives {hermod_setup, Id, retry}.
-spec start(id(), setup()) -> {running | done, setup()}.
start(Id, Setup = #setup{workers = Workers}) ->
    Cursor = map_get(Id, Workers),
    case Cursor#cursor.state =:= idle andalso next(Id, Cursor#cursor.serial, Setup) of
        false -> {running, Setup};
        none -> {done, store(Id, Cursor#cursor{is_new = false}, Setup)};
        {Serial, Step} -> {running, run(Id, Cursor#cursor{serial = Serial, step = Step}, Setup)}
    end.

%% A template ends its set-up at the mark, because blocks must not inherit the later calls' callers.
next(_, _, #setup{phase = paused}) ->
    none;
next(Id, After, Setup = #setup{options = #{after_start := Hook}}) ->
    {History, Skipped} = case Setup#setup.blocks of
        #{Id := {false, AtStart}} -> {AtStart, Setup#setup.not_for_blocks};
        #{Id := {true, AtStart}} -> {AtStart, #{}};
        #{} -> {Setup#setup.history, #{}}
    end,
    Mark = hermod_history:mark(),
    IsPastMark = hermod_history:is_past_mark(After, History),
    case hermod_history:next(After, History) of
        none -> none;
        _ when Id =:= Setup#setup.template, IsPastMark -> none;
        {Serial, Mark} when Hook =:= undefined -> next(Id, Serial, Setup);
        {Serial, Mark} -> {Serial, {after_start, Hook}};
        {Serial, Call} when Serial =< map_get(Call, Skipped) -> next(Id, Serial, Setup);
        {Serial, Call} -> {Serial, {replay, Call}}
    end.

run(Id, Cursor = #cursor{step = Step}, Setup = #setup{options = #{start_timeout := Ms}}) ->
    Pool = self(),
    IsShared = not is_map_key(Id, Setup#setup.blocks) andalso Id =/= Setup#setup.template,
    Origin = case IsShared of
        true -> hermod_history:origin(Cursor#cursor.serial, Setup#setup.history);
        false -> none
    end,
    try spawn_link(fun() -> receive pinned -> hermod_setup_step:run(Pool, Step, Origin) end end) of
        Pid ->
            hermod_pins:pin(Pid, {setup, Id}, Setup#setup.pins),
            Pid ! pinned,
            Timer = case Cursor#cursor.is_new of
                true -> erlang:send_after(Ms, Pool, {?MODULE, Pid, timeout});
                false -> none
            end,
            store(Id, Cursor#cursor{state = {Pid, Timer}}, Setup)
    catch
        error:system_limit ->
            erlang:send_after(?RETRY_MS, Pool, {?MODULE, Id, retry}),
            Setup
    end.

end_step(#cursor{state = {Pid, Timer}}, #setup{pins = Pins}) ->
    unlink(Pid),
    exit(Pid, kill),
    hermod_pins:unpin(Pid, Pins),
    _ = [erlang:cancel_timer(Timer) || Timer =/= none],
    ok;
end_step(_, _) ->
    ok.

%% A restart does not stop the old worker for a successor that has failed.
-spec restart(setup()) -> setup().
restart(Setup) -> Setup#setup{restarted_at = erlang:unique_integer([positive, monotonic])}.

%% Handles the exit or the timeout of a process. Returns `unknown' if it runs no step.
%% Replaces returns the serving worker that a given worker will replace, if there is one.
-spec finished(pid(), Reason :: term(), Replaces :: fun((id()) -> [id()]), setup()) ->
          {id(), {ok, errors()} | {error, hermod_worker:why()}, setup()} | unknown.
finished(Pid, Reason, Replaces, Setup = #setup{workers = Workers}) ->
    case [Found || Found = {_, #cursor{state = {P, _}}} <- maps:to_list(Workers), P =:= Pid] of
        [{Id, Cursor}] ->
            end_step(Cursor, Setup),
            Outcome = allow_for_lock(hermod_setup_step:outcome(Reason), Replaces(Id), Setup),
            {State, Result, Changed} = judge(Outcome, Id, Cursor, Setup),
            {Id, Result, store(Id, Cursor#cursor{state = State}, Changed)};
        [] ->
            unknown
    end.

%% The call may need a lock of the old worker. After a failed start, that worker stops first.
allow_for_lock({raised, Text}, [Old], #setup{restarted_at = At}) when Old > At -> {failed, Text};
allow_for_lock(Outcome, _, _) -> Outcome.

judge(ok, _, Cursor, Setup) ->
    {idle, {ok, []}, clear_suspect(Cursor, Setup)};
judge({raised, Text}, Id, Cursor = #cursor{serial = Serial, step = Step}, Setup) ->
    Error = [name(Step), " has raised ", Text],
    Cleared = #setup{history = History} = clear_suspect(Cursor, Setup),
    case is_map_key(Id, Setup#setup.blocks) of
        true ->
            {idle, {ok, [[Error, ", so this block skips the call"]]}, Cleared};
        false ->
            Forgotten = Cleared#setup{history = hermod_history:forget(Serial, History)},
            {idle, {ok, [[Error, ", so the call is forgotten"]]}, Forgotten}
    end;
judge(timeout, _, #cursor{step = Step}, Setup) ->
    {hung, failure(setup, [name(Step), " took longer than start_timeout"]), Setup};
judge({failed, Text}, _, #cursor{step = {after_start, _}}, Setup) ->
    {failed, failure(after_start, Text), Setup};
judge({failed, Text}, _, #cursor{step = Step}, Setup) ->
    {failed, failure(setup, [name(Step), ": ", Text]), Setup}.

failure(Kind, Text) -> {error, {Kind, unicode:characters_to_binary(Text)}}.

%% The name omits the arguments, because settings may be secrets.
name({after_start, _}) ->
    "after_start";
name({replay, {Function, Arguments}}) ->
    io_lib:format("replay of ~tp/~b", [Function, length(Arguments)]).

%% ---- recorded calls that end a new worker

%% Handles the exit of a worker, before remove/2.
-spec exited(id(), ExitReason :: term(), setup()) -> {errors(), setup()}.
exited(_, {shutdown, #{why := Why}}, Setup) when Why =:= stopped; Why =:= replaced ->
    {[], Setup#setup{is_retrying = false}};
exited(Id, _, Setup = #setup{workers = Workers, blocks = Blocks}) ->
    {HasOwnOptions, _} = maps:get(Id, Blocks, {false, none}),
    case Workers of
        #{Id := Cursor = #cursor{is_new = true, step = {replay, _}, state = State}}
                when State =/= idle, not HasOwnOptions ->
            blame(Id, Cursor, Setup#setup{is_retrying = true});
        #{} ->
            {[], Setup#setup{is_retrying = false}}
    end.

%% Returns true if the last worker exited in a recorded call. A later worker will get past that.
-spec is_retrying(setup()) -> boolean().
is_retrying(#setup{is_retrying = IsRetrying}) -> IsRetrying.

%% One exit proves nothing, because somebody may have killed the worker.
blame(Id, Cursor = #cursor{state = hung}, Setup) ->
    give_up(" took longer than start_timeout", Id, Cursor, Setup);
blame(Id, Cursor = #cursor{serial = Serial, step = {_, Call}}, Setup) ->
    case Setup#setup.suspects of
        #{Call := {_, Since}} when Since < Id ->
            give_up(" has ended two new workers", Id, Cursor, Setup);
        #{Call := _} ->
            {[], Setup};
        Suspects ->
            Now = erlang:unique_integer([positive, monotonic]),
            {[], Setup#setup{suspects = Suspects#{Call => {Serial, Now}}}}
    end.

clear_suspect(#cursor{serial = Serial, step = {_, Call}}, Setup = #setup{suspects = Suspects}) ->
    case Suspects of
        #{Call := {Suspect, _}} when Suspect =< Serial ->
            Setup#setup{suspects = maps:remove(Call, Suspects)};
        #{} ->
            Setup
    end.

%% A block takes no setting from the shared workers. Its call may have failed for a lock of theirs.
give_up(Why, Id, #cursor{serial = Serial, step = Step = {_, Call}}, Before) ->
    #setup{history = History, not_for_blocks = Skipped, suspects = Suspects} = Before,
    Setup = Before#setup{suspects = maps:remove(Call, Suspects)},
    case Setup#setup.blocks of
        #{Id := {_, AtStart}} ->
            {[[name(Step), Why, ", so later blocks skip the call"]],
             Setup#setup{not_for_blocks = Skipped#{Call => hermod_history:last(AtStart)}}};
        #{} ->
            {[[name(Step), Why, ", so the call is forgotten"]],
             Setup#setup{history = hermod_history:forget_from({Serial, Call}, History),
                         not_for_blocks = maps:remove(Call, Skipped)}}
    end.
