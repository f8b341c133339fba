%% @private
%% Runs the call of a stream.
%%
%% The function runs while the consumer does other things. So a reader process makes the call, and this server
%% keeps the items that the worker is ahead. Stopping the server cancels the call, like the exit of any caller.
%% Requests for more items go through the watchdog, because the function blocks the worker's event loop.
%% When the pool needs the worker, the server stops if no process holds the stream any more.
-module(hermod_stream_buffer).
-behaviour(gen_server).

-export([start/3, next/2, stop/1]).
-export([init/1, handle_call/3, handle_cast/2, handle_info/2, terminate/2]).
-export_type([perform/0]).

%% Makes the call, and passes its events to the observer.
-type perform() :: fun((hermod_stream_watch:watch(), fun((hermod_call:event()) -> term())) ->
                       hermod_result:answer()).
-type entry() :: {item, term()} | {callback, hermod_callbacks:question(), gen_server:from()} | hermod_result:answer().

-record(state, {
    reader :: pid(),
    owner :: pid(),
    token :: hermod_weak:weak(),
    watch :: hermod_stream_watch:watch(),
    collect_at_ms :: integer(), % the earliest time to look whether the stream was dropped
    has_demanded_early = false :: boolean(),
    received = 0 :: non_neg_integer(),
    max_bytes :: pos_integer(),
    call :: {Worker :: pid(), Id :: pos_integer()} | undefined, % set once the function may have started
    started_at :: integer() | undefined,
    answers = queue:new() :: queue:queue({entry(), Bytes :: non_neg_integer()}),
    bytes = 0 :: non_neg_integer(),
    taken = 0 :: non_neg_integer(),
    consumer :: {gen_server:from(), hermod_deadline:deadline()} | undefined, % the consumer, while it waits
    paused :: gen_server:from() | undefined                                  % the reader, while it waits
}).

%% A worker may be WINDOW items ahead, and is asked for DEMAND at a time (c_src/node/worker.h).
-define(WINDOW, 16).
-define(DEMAND, 8).

-define(IDLE_MS, 250).      % a consumer that has not read for this long may have dropped the stream
-define(COLLECT_PAUSE, 30). % the pause after a garbage collection, as a multiple of its duration
-define(MAX_PAUSE_MS, 3000).

-type reply() :: {noreply, #state{}, timeout()} | {stop, normal, #state{}}.

%% Called by the consumer.
-spec start(perform(), MaxBytes :: pos_integer(), hermod_weak:weak()) -> pid().
start(Perform, MaxBytes, Token) ->
    Arguments = {self(), Perform, MaxBytes, Token},
    {ok, Buffer} = gen_server:start(?MODULE, Arguments, [{spawn_opt, [{fullsweep_after, 0}]}]),
    Buffer.

%% The buffer stops after an entry that ends the call. StartedAt is the time at which the call got its worker.
-spec next(pid(), hermod_deadline:deadline()) -> {entry(), StartedAt :: integer() | undefined} | closed.
next(Buffer, Deadline) ->
    try
        gen_server:call(Buffer, {next, Deadline}, infinity)
    catch
        exit:{Reason, _} when Reason =:= noproc; Reason =:= normal -> closed
    end.

%% Cancels the function if it still runs, and drops the items that were not taken.
-spec stop(pid()) -> ok.
stop(Buffer) ->
    try gen_server:stop(Buffer) catch exit:_ -> ok end.

%% Returns when the call has its place, so that the consumer's later calls don't overtake it.
-spec init({pid(), perform(), pos_integer(), hermod_weak:weak()}) -> {ok, #state{}}.
init({Consumer, Perform, MaxBytes, Token}) ->
    process_flag(trap_exit, true),
    erlang:monitor(process, Consumer),
    Watch = hermod_stream_watch:new(),
    Server = self(),
    Observer = fun(Event) -> gen_server:call(Server, Event, infinity) end,
    Reader = spawn_link(fun() -> exit({answer, Perform(Watch, Observer)}) end),
    receive First -> self() ! First end,
    {ok, #state{reader = Reader, max_bytes = MaxBytes, owner = Consumer, token = Token,
                watch = Watch, collect_at_ms = now_ms() + ?IDLE_MS}}.

-spec handle_call(hermod_call:event() | {next, hermod_deadline:deadline()}, gen_server:from(), #state{}) -> reply().
handle_call({next, Deadline}, From, State = #state{watch = Watch}) ->
    hermod_stream_watch:clear(Watch),
    pass_on(postpone_collection(?IDLE_MS, State#state{consumer = {From, Deadline}}));
handle_call({item, Item, Bytes}, From, State = #state{received = Received}) ->
    pass_on(add({item, Item}, Bytes, State#state{paused = From, received = Received + 1}));
handle_call({started, Worker, Id}, From, State) ->
    pass_on(State#state{call = {Worker, Id}, started_at = erlang:monotonic_time(), paused = From});
handle_call({callback, Question}, From, State) -> pass_on(add({callback, Question, From}, 0, State));
handle_call(queued, From, State) -> pass_on(State#state{paused = From}).

-spec handle_cast(term(), #state{}) -> reply().
handle_cast(_, State) -> pass_on(State).

-spec handle_info(term(), #state{}) -> reply().
handle_info({'EXIT', _, {answer, Answer}}, State) -> pass_on(add(Answer, 0, State));
handle_info({'EXIT', _, _}, State) -> pass_on(add({error, disconnected}, 0, State));
handle_info(timeout, State = #state{call = undefined}) -> pass_on(add({error, busy}, 0, State));
handle_info(timeout, State) -> pass_on(add({error, timeout}, 0, State));
handle_info({'DOWN', _, process, _, _}, State) -> abandon(State);
handle_info({hermod_stream_watch, Question}, State = #state{consumer = undefined}) ->
    answer(Question, State);
handle_info(_, State) -> pass_on(State).

abandon(State = #state{reader = Reader}) ->
    exit(Reader, kill),
    {stop, normal, State}.

answer(is_dropped, State = #state{collect_at_ms = AtMs}) ->
    BeganMs = now_ms(),
    case BeganMs >= AtMs andalso is_dropped(State) of
        true ->
            abandon(State);
        false when BeganMs < AtMs ->
            pass_on(State);
        false ->
            PauseMs = min(?MAX_PAUSE_MS, ?IDLE_MS + ?COLLECT_PAUSE * (now_ms() - BeganMs)),
            pass_on(postpone_collection(PauseMs, State))
    end;
answer({blocks, _, _IsInCallback = false}, State = #state{paused = undefined}) ->
    pass_on(demand_early(State));
answer({blocks, CallId, _}, State = #state{watch = Watch}) ->
    case is_dropped(State) of
        true ->
            abandon(State);
        false ->
            hermod_stream_watch:confirm(CallId, Watch),
            pass_on(State)
    end.

%% An idle consumer holds a dropped stream until it collects its garbage. So does this server
%% after it has looked.
is_dropped(#state{owner = Owner, token = Token}) ->
    garbage_collect(Owner),
    garbage_collect(),
    hermod_weak:strong(Token) =:= dead.

postpone_collection(Ms, State = #state{collect_at_ms = AtMs}) ->
    State#state{collect_at_ms = max(AtMs, now_ms() + Ms)}.

now_ms() -> erlang:monotonic_time(millisecond).

%% The reason tells the pool that the consumer has not exited, but has given up.
-spec terminate(term(), #state{}) -> true.
terminate(_, #state{reader = Reader}) -> exit(Reader, {hermod_stream, timeout}).

add(Answer, Bytes, State = #state{answers = Answers, bytes = Before}) ->
    State#state{answers = queue:in({Answer, Bytes}, Answers), bytes = Before + Bytes}.

pass_on(State = #state{consumer = undefined}) ->
    {noreply, resume_reader(State), infinity};
pass_on(State = #state{consumer = {From, Deadline}, answers = Answers, bytes = Before, taken = Taken}) ->
    case queue:out(Answers) of
        {{value, {{item, _} = Item, Bytes}}, Left} ->
            gen_server:reply(From, {Item, State#state.started_at}),
            pass_on(demand(State#state{consumer = undefined, answers = Left, bytes = Before - Bytes, taken = Taken + 1}));
        {{value, {{callback, _, _} = Callback, _}}, Left} ->
            gen_server:reply(From, {Callback, State#state.started_at}),
            pass_on(State#state{consumer = undefined, answers = Left});
        {{value, {Last, _}}, _} ->
            gen_server:reply(From, {Last, State#state.started_at}),
            {stop, normal, State};
        {empty, _} ->
            {noreply, resume_reader(State), hermod_deadline:time_left(Deadline)}
    end.

demand(State = #state{taken = Taken, has_demanded_early = true}) when Taken rem ?DEMAND =:= 0 ->
    State#state{has_demanded_early = false};
demand(State = #state{taken = Taken, call = {Worker, Id}}) when Taken rem ?DEMAND =:= 0 ->
    hermod_worker:demand(Worker, Id),
    State;
demand(State) ->
    State.

%% A function that has filled the window either waits to yield, or is about to return. Sending the
%% next demand early shows which: one more item pauses the reader.
demand_early(State = #state{has_demanded_early = false, call = {Worker, Id}}) ->
    hermod_worker:demand(Worker, Id),
    State#state{has_demanded_early = true};
demand_early(State) ->
    State.

is_within_window(#state{received = Received, taken = Taken}) ->
    Received =< ?WINDOW + Taken - Taken rem ?DEMAND.

%% A worker that ignores the window finds its socket full.
resume_reader(State = #state{paused = From, bytes = Bytes, max_bytes = Max}) ->
    case From =/= undefined andalso Bytes < Max andalso is_within_window(State) of
        true -> gen_server:reply(From, ok), State#state{paused = undefined};
        false -> State
    end.
