%% @private
%% Emits :telemetry events if the application has that library. Hermod does not depend on it.
%%
%% The events are [hermod, call, start | stop | exception], with duration and queue_time, and [hermod, program, start | stop]. Times are in native units.
-module(hermod_telemetry).
-export([is_wanted/0, call/4, worker_started/2, worker_stopped/3]).

-define(HANDLERS_MS, 100).

-spec is_wanted() -> boolean().
is_wanted() ->
    case code:ensure_loaded(telemetry) of
        {module, _} -> erlang:function_exported(telemetry, execute, 3);
        _ -> false
    end.

%% Runs a call and reports it. Run returns the result, and the time at which a worker started the call.
-spec call(hermod:name(), atom(), arity(), fun(() -> {Result, StartedAt :: integer() | undefined})) -> Result.
call(Name, Function, Arity, Run) ->
    Metadata = #{name => Name, function => Function, arity => Arity},
    Start = erlang:monotonic_time(),
    telemetry:execute([hermod, call, start], #{monotonic_time => Start, system_time => erlang:system_time()}, Metadata),
    try Run() of
        {Result, StartedAt} ->
            telemetry:execute([hermod, call, stop], times(Start, StartedAt), Metadata#{result => kind(Result)}),
            Result
    catch
        Class:Reason:Stack ->
            telemetry:execute([hermod, call, exception], times(Start, undefined), Metadata#{kind => Class, reason => Reason, stacktrace => Stack}),
            erlang:raise(Class, Reason, Stack)
    end.

times(Start, StartedAt) ->
    Now = erlang:monotonic_time(),
    #{monotonic_time => Now, duration => Now - Start, queue_time => case StartedAt of undefined -> 0; _ -> max(0, StartedAt - Start) end}.

kind({ok, _}) -> ok;
kind(Error) -> Error.

-spec worker_started(hermod:name(), OsPid :: non_neg_integer()) -> ok.
worker_started(Name, OsPid) ->
    emit(start, Name, #{os_pid => OsPid}).

-spec worker_stopped(hermod:name(), OsPid :: non_neg_integer(), Reason :: term()) -> ok.
worker_stopped(Name, OsPid, Reason) ->
    emit(stop, Name, #{os_pid => OsPid, reason => Reason}).

emit(What, Name, Metadata) ->
    case erlang:function_exported(telemetry, execute, 3) of % it is loaded if a handler is attached; asking the code server might block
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
