%% @private
%% Emits :telemetry events if the application has that library. Hermod does not depend on it.
%%
%% The events are [hermod, call | stream, start | stop | exception] and [hermod, program, start | stop | memory].
%% Times are in native units.
-module(hermod_telemetry).
-export([is_wanted/0, call/4, start/4, finish/5, worker_started/2, worker_stopped/3, report_memory/1]).
-export_type([span/0]).

-type span() :: {call | stream, Start :: integer(), Metadata :: map()}.

-define(HANDLERS_MS, 100).

-spec is_wanted() -> boolean().
is_wanted() ->
    case code:ensure_loaded(telemetry) of
        {module, _} -> _ = code:ensure_loaded(telemetry_handler_table), erlang:function_exported(telemetry, execute, 3);
        _ -> false
    end.

%% Runs a call and reports it. Run returns the result, and the time at which a worker started the call.
-spec call(hermod:name(), atom(), arity(), fun(() -> {Result, StartedAt :: integer() | undefined})) -> Result.
call(Name, Function, Arity, Run) ->
    Span = start(call, Name, Function, Arity),
    try Run() of
        {Result, StartedAt} ->
            finish(Span, stop, StartedAt, #{}, #{result => kind(Result), returned_error => is_error_value(Result)}),
            Result
    catch
        Class:Reason:Stack ->
            finish(Span, exception, undefined, #{}, #{kind => Class, reason => Reason, stacktrace => Stack}),
            erlang:raise(Class, Reason, Stack)
    end.

kind({ok, _}) -> ok;
kind(Error) -> Error.

is_error_value({ok, {error, _}}) -> true;
is_error_value(_) -> false.

-spec start(call | stream, hermod:name(), atom(), arity()) -> span().
start(Kind, Name, Function, Arity) ->
    Metadata = #{name => Name, function => Function, arity => Arity, telemetry_span_context => make_ref()},
    Start = erlang:monotonic_time(),
    execute([hermod, Kind, start], #{monotonic_time => Start, system_time => erlang:system_time()}, Metadata),
    {Kind, Start, Metadata}.

-spec finish(span(), stop | exception, StartedAt :: integer() | undefined, Measurements :: map(), Metadata :: map()) -> ok.
finish({Kind, Start, Metadata}, Event, StartedAt, Measurements, More) ->
    Now = erlang:monotonic_time(),
    Queued = case StartedAt of undefined -> 0; _ -> max(0, StartedAt - Start) end,
    Times = Measurements#{monotonic_time => Now, duration => Now - Start, queue_time => Queued},
    execute([hermod, Kind, Event], Times, maps:merge(Metadata, More)).

execute(Event, Measurements, Metadata) ->
    _ = is_started() andalso telemetry:execute(Event, Measurements, Metadata),
    ok.

-spec worker_started(hermod:name(), OsPid :: non_neg_integer()) -> ok.
worker_started(Name, OsPid) ->
    emit(start, Name, #{os_pid => OsPid}).

-spec worker_stopped(hermod:name(), OsPid :: non_neg_integer(), Reason :: term()) -> ok.
worker_stopped(Name, OsPid, Reason) ->
    emit(stop, Name, #{os_pid => OsPid, reason => Reason}).

%% Returns the process that measures the workers and runs the handlers, if there is one.
-spec report_memory([#{name := hermod:name(), os_pid := non_neg_integer()}]) -> pid() | undefined.
report_memory(Workers) ->
    try
        case is_started() of
            true -> spawn(fun() -> lists:foreach(fun emit_memory/1, Workers) end);
            false -> undefined
        end
    catch
        error:system_limit -> undefined % the process table is full
    end.

%% Releases and Mix tasks call libraries before telemetry runs. It would log a warning for each event.
%% is_wanted/0 has loaded both modules, so this need not ask the code server, which might block.
is_started() ->
    whereis(telemetry_handler_table) =/= undefined
        orelse not erlang:module_loaded(telemetry_handler_table) andalso erlang:function_exported(telemetry, execute, 3).

emit_memory(Worker = #{os_pid := OsPid}) ->
    Bytes = hermod_system:resident_bytes(OsPid),
    Measurements = #{monotonic_time => erlang:monotonic_time(), memory => Bytes},
    Bytes > 0 andalso execute([hermod, program, memory], Measurements, Worker).

emit(What, Name, Metadata) ->
    case is_started() of
        true -> run_handlers([hermod, program, What], Metadata#{name => Name});
        false -> ok
    end.

%% A handler may call the library, so it must not block the process that notices the worker's exit. The short
%% wait keeps the events in order.
run_handlers(Event, Metadata) ->
    Times = #{monotonic_time => erlang:monotonic_time(), system_time => erlang:system_time()},
    try spawn_monitor(telemetry, execute, [Event, Times, Metadata]) of
        {_, Monitor} ->
            receive {'DOWN', Monitor, _, _, _} -> ok after ?HANDLERS_MS -> demonitor(Monitor, [flush]), ok end
    catch
        error:system_limit -> ok % the process table is full
    end.
