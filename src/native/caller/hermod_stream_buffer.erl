%% @private
%% Runs the call of a stream.
%%
%% The function runs while the consumer does other things. So a reader process makes the call, and this server
%% keeps the items that the worker is ahead. Stopping the server cancels the call, like the exit of any caller.
%% Requests for more items go through the watchdog, because the function blocks the worker's event loop.
-module(hermod_stream_buffer).
-behaviour(gen_server).

-export([start/2, next/2, stop/1]).
-export([init/1, handle_call/3, handle_cast/2, handle_info/2, terminate/2]).

-type entry() :: {item, term()} | {callback, hermod_callbacks:question(), gen_server:from()} | hermod_result:answer().

-record(state, {
    reader :: pid(),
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

-type reply() :: {noreply, #state{}, timeout()} | {stop, normal, #state{}}.

%% Called by the consumer.
-spec start(hermod_call:request(), MaxBytes :: pos_integer()) -> pid().
start(Request, MaxBytes) ->
    {ok, Buffer} = gen_server:start(?MODULE, {self(), Request, MaxBytes}, [{spawn_opt, [{fullsweep_after, 0}]}]),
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
-spec init({pid(), hermod_call:request(), pos_integer()}) -> {ok, #state{}}.
init({Consumer, Request, MaxBytes}) ->
    process_flag(trap_exit, true),
    erlang:monitor(process, Consumer),
    Server = self(),
    Observer = fun(Event) -> gen_server:call(Server, Event, infinity) end,
    Reader = spawn_link(fun() -> exit({answer, hermod_call:perform(Request, Observer)}) end),
    receive First -> self() ! First end,
    {ok, #state{reader = Reader, max_bytes = MaxBytes}}.

-spec handle_call(hermod_call:event() | {next, hermod_deadline:deadline()}, gen_server:from(), #state{}) -> reply().
handle_call({next, Deadline}, From, State) -> pass_on(State#state{consumer = {From, Deadline}});
handle_call({item, Item, Bytes}, From, State) -> pass_on(add({item, Item}, Bytes, State#state{paused = From}));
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
handle_info({'DOWN', _, process, _, _}, State = #state{reader = Reader}) -> exit(Reader, kill), {stop, normal, State};
handle_info(_, State) -> pass_on(State).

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

demand(State = #state{taken = Taken, call = {Worker, Id}}) when Taken rem ?DEMAND =:= 0 ->
    hermod_worker:demand(Worker, Id),
    State;
demand(State) ->
    State.

%% A worker that ignores the window finds its socket full.
resume_reader(State = #state{paused = From, answers = Answers, bytes = Bytes, max_bytes = Max}) ->
    case From =/= undefined andalso Bytes < Max andalso queue:len(Answers) =< ?WINDOW of
        true -> gen_server:reply(From, ok), State#state{paused = undefined};
        false -> State
    end.
