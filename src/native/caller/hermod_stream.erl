%% @private
%% A stream is a call of a function that yields items. Only the process that opened it, its consumer, can read it.
%% This module runs in the consumer, and so do the stream's callbacks and telemetry handlers.
-module(hermod_stream).
-export([open/4, open_with/4, exported_name/1, next/1, close/1]).
-export_type([stream/0, prepare/0]).

-record(stream, {
    buffer :: pid() | undefined,
    pool :: pid() | undefined, % of a child on this node
    consumer = self() :: pid(),
    key = {?MODULE, make_ref()} :: {?MODULE, reference()}, % of {Span, Items, StartedAt} in the process dictionary
    token = atomics:new(1, []) :: atomics:atomics_ref(), % lives while a process holds the stream
    module :: module(),
    function :: atom(),
    arguments :: [term()],
    callbacks :: hermod_callbacks:callbacks(),
    timeout = infinity :: timeout()
}).
-opaque stream() :: #stream{}.

-type prepare() :: fun((Exported :: atom(), Sent :: [term()]) ->
                       {ok, hermod_stream_buffer:perform(), timeout()} | {error, hermod:reason()}).

-spec open(hermod_children:child(), atom(), [term()], timeout() | default) -> {ok, stream()} | {error, hermod:reason()}.
open(Child, Function, Arguments, Timeout) ->
    Prepare = fun(Exported, Sent) -> prepare(Child, Exported, Sent, Timeout) end,
    case open_with(Prepare, Child, Function, Arguments) of
        {ok, Stream} -> {ok, Stream#stream{pool = map_get(pool, Child)}};
        Error -> Error
    end.

prepare(Child = #{claims := Claims}, Exported, Sent, Timeout) ->
    case hermod_call:prepare(Child, Exported, Sent, Timeout, stream) of
        {ok, Request} ->
            hermod_claims:note_caller(Claims),
            Perform = fun(Watch, Observer) ->
                hermod_call:perform(hermod_call:set_watch(Watch, Request), Observer)
            end,
            {ok, Perform, hermod_call:timeout(Request)};
        Error ->
            Error
    end.

%% Opens a stream whose call the fun prepares.
-spec open_with(prepare(), Child :: map(), atom(), [term()]) ->
          {ok, stream()} | {error, hermod:reason()}.
open_with(Prepare, Child = #{module := Module, max_unread := MaxBytes}, Function, Arguments) ->
    {Sent, Callbacks} = hermod_callbacks:open(Arguments),
    Stream = #stream{module = Module, function = Function, arguments = Sent, callbacks = Callbacks},
    start_span(Child, Stream),
    try Prepare(exported_name(Function), Sent) of
        {ok, Perform, Timeout} ->
            Token = hermod_weak:new(Stream#stream.token),
            Buffer = hermod_stream_buffer:start(Perform, MaxBytes, Token),
            {ok, Stream#stream{buffer = Buffer, timeout = Timeout}};
        Error ->
            finish(fun() -> Error end, Stream)
    catch
        Class:Reason:Stack -> finish(fun() -> erlang:raise(Class, Reason, Stack) end, Stream)
    end.

%% The name under which c_src/otp/typed/typed.c exports a stream function
-spec exported_name(atom()) -> atom().
exported_name(Function) -> binary_to_atom(<<"stream ", (atom_to_binary(Function))/binary>>).

%% Returns the next item. Raises any exception of the function. Any outcome other than an item closes the stream.
-spec next(stream()) -> {ok, term()} | done | {error, hermod:reason()}.
next(#stream{consumer = Consumer} = Stream) when Consumer =/= self() ->
    Cause = #{1 => "another process has opened this stream"},
    erlang:error(badarg, [Stream], [{error_info, #{module => hermod_failure, cause => Cause}}]);
next(Stream = #stream{timeout = Timeout}) ->
    next(hermod_deadline:new(Timeout), Stream).

next(Deadline, Stream = #stream{buffer = Buffer}) ->
    case hermod_stream_buffer:next(Buffer, Deadline) of
        {Entry, StartedAt} -> update_span(Entry, StartedAt, Stream), take(Entry, Deadline, Stream);
        closed -> done
    end.

take({item, Item}, _, Stream = #stream{callbacks = Callbacks}) ->
    case hermod_callbacks:has_failed(Callbacks) of
        true -> cancel(done, Stream); % raises the callback's exception
        false -> {ok, Item}
    end;
take({callback, Question, From}, Deadline, Stream = #stream{callbacks = Callbacks}) ->
    IsSource = hermod_callbacks:is_source(Question, Callbacks),
    gen_server:reply(From, hermod_callbacks:run(Question, Callbacks)),
    case hermod_deadline:time_left(Deadline) of
        _ when IsSource -> next(Stream); % reading input is progress, so the timeout starts again
        0 -> give_up(timeout, Stream);
        _ -> next(Deadline, Stream)
    end;
take({error, Reason}, _, Stream = #stream{pool = Pool}) when is_pid(Pool), Reason =:= timeout orelse Reason =:= busy ->
    give_up(Reason, Stream);
take(Answer, _, Stream = #stream{module = Module, function = Function, arguments = Arguments}) ->
    case finish(fun() -> hermod_result:of_answer(Answer, Module, Function, Arguments) end, Stream) of
        {ok, _} -> done;
        Error -> Error
    end.

%% The consumer keeps its own timeout, so it passes the gate like the caller of a function.
-spec give_up(timeout | busy, stream()) -> {error, hermod:reason()}.
give_up(Reason, Stream = #stream{pool = Pool, buffer = Buffer}) ->
    hermod_stream_buffer:stop(Buffer),
    _ = hermod_crash:take_os_pid(Reason), % forgets an earlier call's worker
    Explained = case is_pid(Pool) andalso hermod_children:find(Pool) of
        Child = #{loss := Loss, outage := Outage} ->
            hermod_loss:mark({timed_out, self()}, Reason =:= timeout, Loss),
            hermod_gate:pass(if Reason =:= timeout -> cancelled; true -> busy end, any, infinity, Child),
            hermod_loss:mark({timed_out, self()}, false, Loss),
            hermod_outage:explain(Reason, Outage);
        _ ->
            Reason
    end,
    finish(fun() -> {error, Explained} end, Stream).

-spec close(stream()) -> ok.
close(Stream) -> cancel(ok, Stream).

cancel(Result, Stream = #stream{buffer = Buffer}) ->
    hermod_stream_buffer:stop(Buffer),
    finish(fun() -> Result end, Stream).

%% Closes the sources, ends the span, and returns what the fun returns.
finish(Outcome, Stream = #stream{callbacks = Callbacks}) ->
    try hermod_callbacks:close(Callbacks), Outcome() of
        Result ->
            end_span(stop, #{result => case Result of {error, _} -> Result; _ -> ok end}, Stream),
            Result
    catch
        Class:Reason:Stack ->
            end_span(exception, #{kind => Class, reason => Reason, stacktrace => Stack}, Stream),
            erlang:raise(Class, Reason, Stack)
    end.

%% ---- telemetry

start_span(#{telemetry := true, name := Name}, #stream{key = Key, function = Function, arguments = Arguments}) ->
    put(Key, {hermod_telemetry:start(stream, Name, Function, length(Arguments)), 0, undefined});
start_span(_, _) ->
    ok.

update_span(Entry, StartedAt, #stream{key = Key}) ->
    case {get(Key), Entry} of
        {{Span, Items, _}, {item, _}} -> put(Key, {Span, Items + 1, StartedAt});
        {{Span, Items, _}, _} -> put(Key, {Span, Items, StartedAt});
        {undefined, _} -> ok
    end.

end_span(Event, Metadata, #stream{key = Key}) ->
    case erase(Key) of
        {Span, Items, StartedAt} -> hermod_telemetry:finish(Span, Event, StartedAt, #{items => Items}, Metadata);
        undefined -> ok
    end.
