%% @private
%% Lets the pool ask the buffer of a stream why it keeps its worker. The pool never waits for the
%% answer: it looks again at its next check. The buffer receives {hermod_stream_watch, question()}.
-module(hermod_stream_watch).
-export([new/0, ask/2, confirm/2, clear/1, blocks/2, is_awaited_by/2]).
-export_type([watch/0, question/0]).

-opaque watch() :: {Buffer :: pid(), BlockedCall :: atomics:atomics_ref()}.

-type question() ::
    is_dropped % the pool needs the worker
  | {blocks, CallId :: pos_integer(), IsInCallback :: boolean()}. % that call may be in a deadlock

%% Called by the buffer.
-spec new() -> watch().
new() -> {self(), atomics:new(1, [])}.

-spec ask(question(), watch()) -> ok.
ask(Question, {Buffer, _}) ->
    Buffer ! {?MODULE, Question},
    ok.

%% Answers that the stream can't end before its consumer reads on.
-spec confirm(CallId :: pos_integer(), watch()) -> ok.
confirm(CallId, {_, Blocked}) -> atomics:put(Blocked, 1, CallId).

-spec clear(watch()) -> ok.
clear({_, Blocked}) -> atomics:put(Blocked, 1, 0).

-spec blocks(CallId :: pos_integer(), watch()) -> boolean().
blocks(CallId, {_, Blocked}) -> atomics:get(Blocked, 1) =:= CallId.

%% Returns whether the consumer waits for the next item.
-spec is_awaited_by(pid(), watch()) -> boolean().
is_awaited_by(Consumer, {Buffer, _}) ->
    case process_info(Consumer, [current_function, monitors]) of
        [{_, {gen, _, _}}, {_, Monitors}] -> lists:member({process, Buffer}, Monitors);
        _ -> false
    end.
