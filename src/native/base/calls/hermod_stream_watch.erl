%% @private
%% Lets the pool ask the buffer of a stream why it keeps its worker. The pool never waits for the
%% answer: it looks again at its next check. The buffer receives {hermod_stream_watch, question()}.
%%
%% If the buffer is on another node, a relay receives {hermod_stream_watch, Tag, Question}. It gets
%% answer/3 from that node, and passes it to note_answer/2.
-module(hermod_stream_watch).
-export([new/0, ask/2, confirm/2, clear/1, blocks/2, is_awaited_by/2]).
-export([new_relay/1, answer/3, note_answer/2]).
-export_type([watch/0, question/0]).

-opaque watch() :: {Buffer :: pid() | {Relay :: pid(), Tag :: term()}, atomics:atomics_ref()}.
-type answer() :: {blocks, CallId :: pos_integer()} | {is_awaited, boolean()}.

-define(BLOCKED_CALL, 1).
-define(IS_AWAITED, 2). % only of a relay

-type question() ::
    is_dropped % the pool needs the worker
  | {blocks, CallId :: pos_integer(), IsInCallback :: boolean()}. % that call may be in a deadlock

%% Called by the buffer.
-spec new() -> watch().
new() -> {self(), atomics:new(1, [])}.

%% Called by the relay.
-spec new_relay(Tag :: term()) -> watch().
new_relay(Tag) -> {{self(), Tag}, atomics:new(2, [])}.

-spec ask(question() | is_awaited, watch()) -> ok.
ask(Question, {{Relay, Tag}, _}) ->
    Relay ! {?MODULE, Tag, Question},
    ok;
ask(Question, {Buffer, _}) ->
    Buffer ! {?MODULE, Question},
    ok.

%% Answers that the stream can't end before its consumer reads on.
-spec confirm(CallId :: pos_integer(), watch()) -> ok.
confirm(CallId, {_, Blocked}) -> atomics:put(Blocked, ?BLOCKED_CALL, CallId).

-spec clear(watch()) -> ok.
clear({_, Blocked}) -> atomics:put(Blocked, ?BLOCKED_CALL, 0).

-spec blocks(CallId :: pos_integer(), watch()) -> boolean().
blocks(CallId, {_, Blocked}) -> atomics:get(Blocked, ?BLOCKED_CALL) =:= CallId.

%% Returns whether the consumer waits for the next item.
-spec is_awaited_by(pid(), watch()) -> boolean().
is_awaited_by(_, Watch = {{_, _}, Answers}) ->
    ask(is_awaited, Watch),
    atomics:get(Answers, ?IS_AWAITED) =:= 1;
is_awaited_by(Consumer, {Buffer, _}) ->
    case process_info(Consumer, [current_function, monitors]) of
        [{_, {gen, _, _}}, {_, Monitors}] -> lists:member({process, Buffer}, Monitors);
        _ -> false
    end.

-spec answer(question() | is_awaited, Consumer :: pid(), watch()) -> answer() | none.
answer(is_awaited, Consumer, Watch) ->
    {is_awaited, is_awaited_by(Consumer, Watch)};
answer(Question, _, Watch) ->
    ask(Question, Watch),
    hd([{blocks, Id} || {blocks, Id, _} <- [Question], blocks(Id, Watch)] ++ [none]).

-spec note_answer(answer(), watch()) -> ok.
note_answer({blocks, CallId}, Watch) ->
    confirm(CallId, Watch);
note_answer({is_awaited, IsAwaited}, {_, Answers}) ->
    atomics:put(Answers, ?IS_AWAITED, if IsAwaited -> 1; true -> 0 end).
