%% @private
%% Brings workers up to date: it repeats the recorded calls of `replay', and runs `after_start'. The pool keeps
%% this state, and gives a worker no other calls meanwhile.
%%
%% Each set-up runs in a process of its own, which is linked to the pool and pinned to its worker.
-module(hermod_setup).
-export([new/2, recorded/1, may_record/2, record/4, activate/1, add/3, progress/2, remove/2, workers/1, start/2, finished/3]).
-export_type([setup/0, call/0, progress/0]).

-type call() :: {Function :: atom(), Arguments :: [term()]}.
%% How far a template has been set up.
-type progress() :: {Replayed :: non_neg_integer(), HasRunAfterStart :: boolean()} | none.

-record(worker, {
    replayed = 0 :: non_neg_integer(), % the serial of the last recorded call that it has got
    is_new = true :: boolean(),
    has_run_after_start = false :: boolean(),
    running :: {pid(), Timer :: reference() | none} | undefined
}).

-record(setup, {
    options :: hermod_options:options(),
    bindings :: hermod_bindings:bindings(),
    is_active :: boolean(),                     % whether after_start may run yet
    recorded = #{} :: #{call() => Serial :: pos_integer()},
    bytes = 0 :: non_neg_integer(),
    last = 0 :: non_neg_integer(),
    workers = #{} :: #{pos_integer() => #worker{}}
}).
-opaque setup() :: #setup{}.

-define(MAX_CALLS, 10000).
-define(MAX_BYTES, (64 bsl 20)).
-define(RETRY_MS, 1000).

%% A NIF library starts during on_load, when neither its module nor the configuration can be used.
-spec new(hermod_options:options(), hermod_bindings:bindings()) -> setup().
new(Options = #{nif := Nif}, Bindings) ->
    Empty = #setup{options = Options, bindings = Bindings, is_active = Nif =:= undefined},
    lists:foldl(fun append/2, Empty, maps:get(recorded, Options, [])).

-spec activate(setup()) -> setup().
activate(Setup) -> Setup#setup{is_active = true}.

%% ---- recorded calls

-spec recorded(setup()) -> [call()].
recorded(Setup) -> recorded_after(0, Setup).

recorded_after(Last, #setup{last = Last}) ->
    [];
recorded_after(Serial, #setup{recorded = Recorded}) ->
    [Call || {Call, _} <- lists:keysort(2, [Entry || Entry = {_, S} <- maps:to_list(Recorded), S > Serial])].

-spec may_record(call(), setup()) -> ok | {full, unicode:chardata()}.
may_record(Call, #setup{recorded = Recorded, bytes = Bytes}) ->
    case is_map_key(Call, Recorded) orelse (map_size(Recorded) < ?MAX_CALLS andalso Bytes + erlang:external_size(Call) =< ?MAX_BYTES) of
        true -> ok;
        false -> {full, io_lib:format("the option replay keeps at most ~b different calls and ~b bytes, so this call was not made; "
                                      "use after_start instead", [?MAX_CALLS, ?MAX_BYTES])}
    end.

%% Records a call that this worker has run. The worker repeats it only if another call was recorded meanwhile,
%% so that all workers end with the same order. Serials and the ids of calls come from one counter.
-spec record(call(), Worker :: pos_integer() | undefined, CallId :: pos_integer(), setup()) -> setup().
record(Call, Number, Id, Setup = #setup{last = Last, workers = Workers}) ->
    Appended = append(Call, Setup),
    case Workers of
        #{Number := Worker = #worker{replayed = Last, running = undefined}} when Last < Id ->
            store(Number, Worker#worker{replayed = Appended#setup.last}, Appended);
        #{} ->
            Appended
    end.

append(Call, Setup = #setup{recorded = Recorded, bytes = Bytes}) ->
    Serial = erlang:unique_integer([positive, monotonic]),
    Added = if is_map_key(Call, Recorded) -> 0; true -> erlang:external_size(Call) end,
    Setup#setup{recorded = Recorded#{Call => Serial}, bytes = Bytes + Added, last = Serial}.

%% ---- workers

-spec add(pos_integer(), progress(), setup()) -> setup().
add(Number, none, Setup) -> store(Number, #worker{}, Setup);
add(Number, {Replayed, HasRun}, Setup) -> store(Number, #worker{replayed = Replayed, has_run_after_start = HasRun}, Setup).

-spec progress(pos_integer(), setup()) -> progress().
progress(Number, #setup{workers = Workers}) ->
    #worker{replayed = Replayed, has_run_after_start = HasRun} = map_get(Number, Workers),
    {Replayed, HasRun}.

%% Also ends the worker's set-up.
-spec remove(pos_integer(), setup()) -> setup().
remove(Number, Setup = #setup{workers = Workers}) ->
    case Workers of
        #{Number := #worker{running = {Pid, _} = Running}} -> unlink(Pid), exit(Pid, kill), clean_up(Running, Setup);
        #{} -> ok
    end,
    Setup#setup{workers = maps:remove(Number, Workers)}.

-spec workers(setup()) -> [pos_integer()].
workers(#setup{workers = Workers}) -> maps:keys(Workers).

store(Number, Worker, Setup = #setup{workers = Workers}) -> Setup#setup{workers = Workers#{Number => Worker}}.

%% Starts what the worker still needs. After start_timeout, the pool receives {hermod_setup, Pid, timeout}. A serving
%% worker has no such limit for a new setting, which has to wait for the worker's running call.
%% If the process table is full, the pool later receives {hermod_setup, Worker, retry}.
-spec start(pos_integer(), setup()) -> {running | done, setup()}.
start(Number, Setup = #setup{options = #{after_start := AfterStart}, workers = Workers}) ->
    Worker = #worker{replayed = Replayed, has_run_after_start = HasRun} = map_get(Number, Workers),
    Hooks = [AfterStart || AfterStart =/= undefined, Setup#setup.is_active, not HasRun],
    case {Worker#worker.running, recorded_after(Replayed, Setup), Hooks} of
        {{_, _}, _, _} ->
            {running, Setup};
        {_, [], []} ->
            {done, store(Number, Worker#worker{is_new = false}, Setup)};
        {_, Calls, _} ->
            Pool = self(),
            try spawn_link(fun() -> run(Pool, Calls, Hooks) end) of
                Pid -> {running, begin_run(Pid, Number, Hooks =/= [], Setup)}
            catch
                error:system_limit ->
                    erlang:send_after(?RETRY_MS, Pool, {?MODULE, Number, retry}),
                    {running, Setup}
            end
    end.

begin_run(Pid, Number, RunsAfterStart, Setup = #setup{options = #{start_timeout := Ms}, workers = Workers}) ->
    Worker = #worker{is_new = IsNew, has_run_after_start = HasRun} = map_get(Number, Workers),
    hermod_bindings:pin(Pid, {setup, Number}, Setup#setup.bindings),
    Pid ! pinned,
    Timer = if IsNew; RunsAfterStart -> erlang:send_after(Ms, self(), {?MODULE, Pid, timeout}); true -> none end,
    store(Number, Worker#worker{running = {Pid, Timer}, replayed = Setup#setup.last,
                                has_run_after_start = HasRun orelse RunsAfterStart}, Setup).

%% Handles the exit or the timeout of a process. Returns `unknown' if it is not a running set-up.
-spec finished(pid(), Reason :: term(), setup()) -> {pos_integer(), ok | hermod_worker:why(), setup()} | unknown.
finished(Pid, Reason, Setup = #setup{workers = Workers}) ->
    case [Found || Found = {_, #worker{running = {P, _}}} <- maps:to_list(Workers), P =:= Pid] of
        [{Number, Worker}] when Reason =:= normal ->
            clean_up(Worker#worker.running, Setup),
            {Number, ok, store(Number, Worker#worker{running = undefined}, Setup)};
        [{Number, _}] ->
            {Number, why(Reason), remove(Number, Setup)};
        [] ->
            unknown
    end.

clean_up({Pid, Timer}, #setup{bindings = Bindings}) ->
    hermod_bindings:unpin(Pid, Bindings),
    case Timer of
        none -> ok;
        _ -> erlang:cancel_timer(Timer, [{info, false}])
    end.

why({?MODULE, Why}) -> Why;
why(timeout) -> {setup, <<"replay and after_start took longer than start_timeout">>};
why(Reason) -> {after_start, text("exit: ~0tp", [Reason])}.

%% ---- the process of a set-up

run(Pool, Calls, Hooks) ->
    receive pinned -> ok end,
    lists:foreach(fun(Call) -> replay(hermod_children:find(Pool), Call) end, Calls),
    lists:foreach(fun after_start/1, Hooks).

%% The text leaves the arguments out, because settings may be secrets.
replay(Child, {Function, Arguments}) ->
    case try element(1, hermod_call:run(Child, Function, Arguments, infinity)) catch _:Reason -> {error, Reason} end of
        {ok, _} -> ok;
        {error, Why} -> exit({?MODULE, {setup, text("replay of ~tp/~b: ~0tp", [Function, length(Arguments), Why])}})
    end.

after_start(Hook = {Module, Function, Arguments}) ->
    try apply(Module, Function, Arguments) of
        {error, Why} -> fail_after_start(Hook, describe(Why));
        _ -> ok
    catch
        _:Reason:Stack -> fail_after_start(Hook, [describe(Reason), place(Stack)])
    end.

-spec fail_after_start({module(), atom(), list()}, unicode:chardata()) -> no_return().
fail_after_start({Module, Function, Arguments}, Text) ->
    exit({?MODULE, {after_start, text("~tp:~tp/~b: ~ts", [Module, Function, length(Arguments), Text])}}).

describe(Exception = #{'__exception__' := true, '__struct__' := Type}) ->
    [$(, hermod_text:label(Type), ") ", hermod_text:printable(Type:message(Exception))];
describe(Reason) ->
    text("~0tp", [Reason]).

place([{Module, _, _, [{file, File}, {line, Line} | _]} | _]) when Module =/= ?MODULE -> text(" (~ts:~b)", [File, Line]);
place([_ | Callers]) -> place(Callers);
place([]) -> "".

text(Format, Arguments) -> hermod_text:printable(unicode:characters_to_binary(io_lib:format(Format, Arguments, [{chars_limit, 2000}]))).
