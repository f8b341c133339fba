%% @private
%% The process that owns the socket to one worker. It starts calls there, answers their callers, and carries out the worker's signals.
%%
%% All work that grows with the amount of data from a worker happens here, so it delays neither the pool nor the worker's life cycle. If a signal's
%% receiver has too many unread messages, the connection holds the signal and stops reading the socket. That makes the worker wait.
%%
%% The pool receives {hermod_connection, Worker, pool_event()}. The hermod_worker process receives {hermod_connection, worker_event()}.
-module(hermod_connection).
-behaviour(gen_server).

-export([start_link/4, call/2, decode/3, refuse/3, abandon/2, ping/1, finish/2]).
-export([init/1, handle_continue/2, handle_call/3, handle_cast/2, handle_info/2, terminate/2]).
-export_type([pool_event/0, worker_event/0]).

-include("hermod_call.hrl").
-include("hermod_dist.hrl").

-type pool_event() ::
    {finished, Id :: pos_integer(), HasProxies :: boolean(), {Handles :: non_neg_integer(), Made :: non_neg_integer()}} % the call was answered
  | {shared, hermod_shm:channel(), hermod_direct:route()} % callers can reach the worker directly
  | socket_next                          % the next call must use the socket, or it could overtake a frame
  | {loaded, module(), [{atom(), arity()}]} % the NIFs of the library
  | {declined, Id :: pos_integer()}      % the call was not started
  | outdated.                            % the VM's node name has changed, so the worker has to be replaced
-type worker_event() :: connected | {server, atom(), pid()} | alive | closed | {broken, Why :: term()}.

-record(state, {
    context :: hermod_pool:context(),
    worker :: pid(),
    os_pid :: non_neg_integer(),
    protocol :: hermod_protocol:protocol(),
    home = node() :: node(),
    status = open :: open | closed | broken,
    finish :: {Reason :: term()} | undefined,   % set once the OS process has exited
    guard :: hermod_guard:guard(),
    link :: hermod_link:link() | undefined,
    signals :: hermod_signals:signals() | undefined,
    handles :: hermod_handles:table(),
    questions :: hermod_nif_questions:questions() | undefined, % only for a worker with a NIF library
    given :: hermod_given:given() | undefined,  % the ids that a sandboxed worker was given
    channel :: hermod_shm:channel() | undefined,
    adopted = 0 :: non_neg_integer(),           % the number of direct calls that callers have handed over
    is_socket_next = false :: boolean(),
    is_set_up = false :: boolean(),
    calls = #{} :: #{pos_integer() => #call{}}, % the running calls; only a NIF library can have several
    is_pinged = false :: boolean(),
    flow :: hermod_flow:flow(),
    held :: #signal{} | undefined,
    was_held = false :: boolean()               % whether a signal was held since the last ping
}).

-define(HEAP_WORDS, 8000).        % with a smaller heap, every few calls would cost a garbage collection
-define(COLLECT_BYTES, (1 bsl 20)). % after a larger payload, garbage is collected at once
-define(ABANDON_MS, 100).
-define(LAST_FRAMES_MS, 100).
-define(MERGED_BYTES, 65536).
-define(ITEM, {send, ?ITEM_RECEIVER}).

%% Called by the hermod_worker process.
-spec start_link(hermod_pool:context(), non_neg_integer(), Address :: string(), Cookie :: string()) -> {ok, pid()}.
start_link(Context, OsPid, Address, Cookie) ->
    {ok, _} = gen_server:start_link(?MODULE, {Context, self(), OsPid, Address, Cookie}, [{spawn_opt, [{min_heap_size, ?HEAP_WORDS}]}]).

%% Starts a call. The pool then receives `finished' or `declined', unless the worker exits.
-spec call(pid(), hermod_call:call()) -> ok.
call(Connection, Call) -> gen_server:cast(Connection, {call, Call}).

%% Decodes a large result in the caller's process. Reports a refused or malformed result to the connection.
-spec decode(pid(), Function :: atom(), hermod_guard:measured()) -> hermod_call:answer().
decode(Connection, Function, Measured) ->
    case hermod_guard:decode(Measured) of
        {ok, Outcome} -> {done, Outcome};
        {refused, Excess} -> refuse(Connection, Function, Excess);
        malformed -> abandon(Connection, protocol_error), {error, protocol_error}
    end.

%% Called by a caller whose result is over a limit. The connection logs a warning.
-spec refuse(pid(), Function :: atom(), hermod_guard:excess()) -> hermod_call:answer().
refuse(Connection, Function, Excess) ->
    gen_server:cast(Connection, {refused, Function, Excess}),
    {too_much, Excess}.

%% Called by a caller that finds that the worker has to be killed. The caller's next call does not reach that worker.
-spec abandon(pid(), hermod_worker:why()) -> ok.
abandon(Connection, Why) ->
    try gen_server:call(Connection, {abandon, Why}, ?ABANDON_MS) catch exit:_ -> ok end.

%% The hermod_worker process receives `alive' as soon as the worker's event loop runs. It also does if the worker has had to wait for the VM.
-spec ping(pid()) -> ok.
ping(Connection) -> gen_server:cast(Connection, ping).

%% Reports that the OS process has exited. The connection handles the remaining frames, and then exits with this reason. So do the proxies.
-spec finish(pid(), term()) -> ok.
finish(Connection, Reason) -> gen_server:cast(Connection, {finish, Reason}).

%% ---- the process

-spec init({hermod_pool:context(), pid(), non_neg_integer(), string(), string()}) -> {ok, #state{}, {continue, term()}}.
init({Context = #{options := Options, guard := Guard, credit := Credit, child_number := Child, worker_number := Number}, Worker, OsPid, Address, Cookie}) ->
    process_flag(trap_exit, true),
    Protocol = hermod_protocol:of_options(Options),
    {ok, #state{context = Context, worker = Worker, os_pid = OsPid, protocol = Protocol, guard = Guard, handles = hermod_handles:new(Child, Number),
                flow = hermod_flow:new(Credit, map_get(max_unread, Options)), questions = questions(Protocol, Options), given = given(Context)},
     {continue, {connect, Address, Cookie}}}.

questions(node, _) -> undefined;
questions(nif, Options) -> hermod_nif_questions:new(Options).

given(#{options := #{sandbox := false}}) -> undefined;
given(_) -> hermod_given:new().

-spec handle_continue({connect, string(), string()}, #state{}) -> {noreply, #state{}}.
handle_continue({connect, Address, Cookie}, State = #state{context = #{options := Options = #{servers := Servers}}, guard = Guard}) ->
    Connected = hermod_link:connect(State#state.protocol, Address, Cookie, Guard),
    hermod_system:forget_address(Address),
    case Connected of
        {ok, Link, Guard1} ->
            Signals = hermod_signals:new(hermod_guard:peer(Guard1), Servers, Options),
            {noreply, read(start_setup(Options, confirm_channel(State#state{link = Link, guard = Guard1, signals = Signals})))};
        {error, Reason} ->
            {noreply, break({no_connection, Reason}, State)}
    end.

-spec handle_call(term(), gen_server:from(), #state{}) -> {reply, ok | {error, unknown_call}, #state{}}.
handle_call({abandon, Why}, _, State) ->
    {reply, ok, break(Why, State)};
handle_call(_, _, State) ->
    {reply, {error, unknown_call}, State}.

-spec handle_cast(term(), #state{}) -> {noreply, #state{}} | {stop, term(), #state{}}.
handle_cast({finish, Reason}, State) ->
    erlang:send_after(?LAST_FRAMES_MS, self(), last_frames), % the socket stays open if an escaped process has inherited it
    next(State#state{finish = {Reason}});
handle_cast({call, Call}, State = #state{status = open, finish = undefined}) ->
    next(start_call(Call, adopt_all(State)));
handle_cast({refused, Function, Excess}, State) ->
    warn_of_result(Function, Excess, State),
    {noreply, State};
handle_cast(ping, State = #state{held = Held, was_held = true}) ->
    notify_worker(alive, State),
    {noreply, State#state{was_held = Held =/= undefined}};
handle_cast(ping, State = #state{status = open, is_pinged = false}) ->
    Question = {'$gen_call', {self(), ping}, {is_auth, node()}},
    {noreply, send(hermod_link:frame({?REG_SEND, self(), '', net_kernel}, Question), State#state{is_pinged = true})};
handle_cast(_, State) -> % the pool gives a call that was not started to the next worker
    {noreply, State}.

-spec handle_info(term(), #state{}) -> {noreply, #state{}} | {stop, term(), #state{}}.
handle_info({inet_reply, _, _}, State) ->
    {noreply, State};
handle_info(last_frames, State = #state{finish = {Reason}}) ->
    {stop, Reason, State};
handle_info(_, State = #state{status = broken}) ->
    {noreply, State};
handle_info({tcp, _, Data}, State = #state{link = Link}) ->
    State1 = read(adopt_all(State#state{link = hermod_link:add(Data, Link)})),
    _ = byte_size(Data) > ?COLLECT_BYTES andalso garbage_collect(),
    next(State1);
handle_info({hermod_shm, Call, Outcome}, State) ->
    next(adopt(Call, Outcome, State));
handle_info({tcp_closed, _}, State) ->
    hermod_shm:close(State#state.channel),
    notify_worker(closed, State),
    next(State#state{status = closed});
handle_info({hermod_flow, Ms}, State) ->
    next(poll_receivers(Ms, State));
handle_info({hermod_handles, Sweep}, State = #state{handles = Handles}) ->
    {Dead, Handles1} = hermod_handles:sweep(Sweep, Handles),
    {noreply, release(Dead, State#state{handles = Handles1})};
handle_info({hermod_handles, _, process, Holder, _}, State = #state{handles = Handles}) ->
    {noreply, State#state{handles = hermod_handles:holder_exited(Holder, Handles)}};
handle_info({{hermod_nif_questions, Monitor}, _, process, _, _}, State = #state{questions = Questions}) when Questions =/= undefined ->
    {IsAwaited, Questions1} = hermod_nif_questions:went_down(Monitor, Questions),
    {noreply, send([hermod_nif_frames:down(Monitor) || IsAwaited], State#state{questions = Questions1})};
handle_info(Message, State = #state{signals = Signals}) ->
    {noreply, apply_effects(State#state{signals = hermod_signals:info(Message, Signals)})}.

-spec terminate(term(), #state{}) -> ok.
terminate(_, #state{signals = undefined}) ->
    ok;
terminate(_, #state{signals = Signals, flow = Flow}) ->
    hermod_signals:close(Signals),
    hermod_flow:close(Flow).

next(State = #state{finish = {Reason}, status = Status, held = Held}) when Status =:= broken; Status =:= closed, Held =:= undefined ->
    {stop, Reason, State};
next(State) ->
    {noreply, State}.

%% Marks the connection as broken. Nothing more from the worker reaches the VM.
break(Why, State) ->
    hermod_shm:close(State#state.channel),
    notify_worker({broken, Why}, State),
    State#state{status = broken}.

notify_worker(Event, #state{worker = Worker}) -> Worker ! {?MODULE, Event}.
notify_pool(Event, #state{context = #{pool := Pool}, worker = Worker}) -> Pool ! {?MODULE, Worker, Event}.

warn(Format, Arguments, #state{context = #{output := Output}, os_pid = OsPid}) ->
    hermod_output:event(Output, OsPid, warning, Format, Arguments).

warn_of_result(Function, Excess, State) ->
    warn("the result of ~ts was refused: ~ts", [Function, hermod_guard:explain(Excess)], State).

%% ---- the sandbox

give(_, #state{given = undefined}) -> ok;
give(Term, #state{given = Given}) -> hermod_given:add(hermod_given:keys(Term), Given).

judge(malformed, _) -> protocol_error;
judge(_, #state{given = undefined}) -> ok;
judge(Signal, #state{given = Given, context = #{options := #{module := Module}}}) -> hermod_sandbox:judge(Signal, Module, Given).

%% ---- shared memory

confirm_channel(State = #state{context = #{channel := undefined}}) ->
    State;
confirm_channel(State = #state{context = #{channel := Channel, output := Output}, guard = Guard, given = Given}) ->
    case hermod_shm:confirm(Channel, atom_to_binary(hermod_guard:peer(Guard))) of
        true ->
            notify_pool({shared, Channel, hermod_direct:route(Channel, State#state.protocol, Given)}, State),
            State#state{channel = Channel};
        false ->
            hermod_output:without_shared_memory(Output, "the worker cannot open the VM's memory in /proc"),
            hermod_shm:close(Channel),
            State
    end.

%% Takes over all direct calls that are being handed over. A frame on the socket may belong to one of them.
adopt_all(State = #state{channel = undefined}) -> State;
adopt_all(State = #state{channel = Channel}) -> adopt_up_to(hermod_shm:settle(Channel), State).

adopt_up_to(Count, State = #state{adopted = Adopted}) when Adopted >= Count -> State;
adopt_up_to(Count, State) -> receive {hermod_shm, Call, Outcome} -> adopt_up_to(Count, adopt(Call, Outcome, State)) end.

adopt(Call = #call{id = Id}, Outcome, State = #state{calls = Calls, adopted = Adopted}) ->
    take_outcome(Outcome, Id, State#state{calls = Calls#{Id => Call}, adopted = Adopted + 1}).

take_outcome({Payload, Exports}, Id, State = #state{status = Status, guard = Guard}) when Status =/= broken ->
    Signal = hermod_guard:result(Id, Payload, Guard),
    case judge(Signal, State) of
        ok ->
            {Local, State1} = with_handles(Signal, State),
            apply_effects(handle(Local, release([{Number, 1} || {refused, _, _} <- [Signal#signal.payload], <<Number:64>> <= Exports], State1)));
        Why ->
            break(Why, State)
    end;
take_outcome(_, _, State) ->
    State.

%% ---- the set-up, and handles

start_setup(Options, State) ->
    {Frame, Given} = hermod_protocol:setup_frame(Options),
    give(Given, State),
    send(Frame, State).

end_setup(Payload, State = #state{protocol = Protocol}) ->
    case hermod_protocol:setup_result(Protocol, Payload) of
        ok -> set_up(State);
        {loaded, _, _} = Loaded -> notify_pool(Loaded, State), set_up(State);
        {error, Why} -> break(Why, State)
    end.

set_up(State) ->
    notify_worker(connected, State),
    State#state{is_set_up = true}.

with_handles(Signal = #signal{has_handles = true, payload = {ok, Term}}, State = #state{handles = Handles}) ->
    {Local, Handles1} = hermod_handles:from_wire(Term, Handles),
    {Signal#signal{payload = {ok, Local}}, State#state{handles = Handles1}};
with_handles(Signal, State) ->
    {Signal, State}.

watch_caller(#signal{has_handles = true}, #call{caller = Caller}, State = #state{handles = Handles}) ->
    State#state{handles = hermod_handles:watch(Caller, Handles)};
watch_caller(_, _, State) ->
    State.

release([], State) ->
    State;
release(Dead, State = #state{protocol = Protocol}) ->
    send(hermod_protocol:release_frame(Protocol, Dead), State).

%% Asks the pool to replace the worker. After Node.start/2, the worker still has the VM's pids and references in their old form.
outdate(State = #state{handles = Handles}) ->
    hermod_shm:close(State#state.channel),
    Count = hermod_handles:count(Handles),
    _ = Count > 0 andalso warn("the VM has a new name, so the worker is replaced and its ~b handles become stale", [Count], State),
    notify_pool(outdated, State).

%% ---- questions of a NIF library

answer_question(0, {ok, {exports, Numbers}}, _, State = #state{questions = Questions}) when is_binary(Numbers) ->
    release(hermod_nif_questions:refused_exports(Numbers, Questions), State);
answer_question(Id, _, _, State = #state{home = Home}) when Home =/= node() ->
    outdate(State),
    send(hermod_nif_frames:answer(Id, false), State);
answer_question(Id, {ok, Question}, Size, State = #state{questions = Questions, context = #{child_number := Child}}) ->
    {Answer, Questions1} = hermod_nif_questions:answer(Question, Size, Questions),
    give(case Question of {term_to_binary, Term} -> Term; _ -> Answer end, State), % the library may send encoded handles back
    Wire = case Question of {echo, _} -> element(1, hermod_handles:to_wire(Answer, Child)); _ -> Answer end,
    send(hermod_nif_frames:answer(Id, Wire), State#state{questions = Questions1});
answer_question(Id, {refused, Excess, _}, _, State) ->
    warn("a message or question of the library was refused: ~ts", [hermod_guard:explain(Excess)], State),
    send(hermod_nif_frames:answer(Id, false), State).

note_for_questions(_, State = #state{protocol = node}) ->
    State;
note_for_questions(#signal{control = Control, payload = Payload}, State = #state{questions = Questions}) ->
    State#state{questions = hermod_nif_questions:note_frame(Control, Payload, Questions)}.

hold_encoded(#signal{has_handles = true, payload = {ok, {term_to_binary, Term}}}, State = #state{calls = Calls, questions = Questions}) ->
    State#state{questions = hermod_nif_questions:hold_encoded(Term, maps:keys(Calls), Questions)};
hold_encoded(_, State) ->
    State.

drop_encoded(_, State = #state{protocol = node}) ->
    State;
drop_encoded(Id, State = #state{questions = Questions, handles = Handles}) ->
    case hermod_nif_questions:take_encoded(Id, Questions) of
        {Held, Questions1} -> State#state{questions = Questions1, handles = hermod_handles:sweep_soon(Held, Handles)};
        error -> State
    end.

%% ---- calls

start_call(_, State = #state{status = broken}) ->
    State;
start_call(#call{id = Id}, State = #state{home = Home}) when Home =/= node() ->
    outdate(State),
    notify_pool({declined, Id}, State),
    State;
start_call(Call = #call{id = Id, request = Request, gives = Keys}, State = #state{signals = Signals}) ->
    Arguments = case Request of
        {encoded, Encoded} -> Encoded;
        {term, Term} -> hermod_signals:encode(Term, Signals)
    end,
    case hermod_call:start(Call) of
        true ->
            _ = Keys =/= [] andalso hermod_given:add(Keys, State#state.given),
            Frame = hermod_protocol:call_frame(State#state.protocol, Call, Arguments),
            send_call(Frame, hermod_call:without_request(Call), release_latest(State));
        false ->
            notify_pool({declined, Id}, State),
            State
    end.

%% Code that was written for the VM expects the destructor of a collected resource to run before its next call.
%% With shared memory most calls bypass this process, so the sweep would only cost time.
release_latest(State = #state{protocol = nif, channel = undefined, calls = Calls, handles = Handles}) when map_size(Calls) =:= 0 ->
    release(hermod_handles:sweep_latest(Handles), State);
release_latest(State) ->
    State.

send_call(Frame, Call = #call{id = Id, kind = Kind}, State = #state{calls = Calls, channel = Channel, is_socket_next = IsSocketNext}) ->
    State1 = State#state{calls = Calls#{Id => Call}, is_socket_next = false},
    case Channel =/= undefined andalso Kind =:= call andalso map_size(Calls) =:= 0 andalso not IsSocketNext andalso hermod_shm:exchange(Channel, Frame) of
        Unused when Unused =:= false; Unused =:= busy -> send(Frame, State1);
        Outcome -> take_outcome(Outcome, Id, State1)
    end.

%% Tells the worker to destroy the objects of the last result that it has sent. No call may overtake this frame.
take_back_result(State) ->
    notify_pool(socket_next, State),
    send(hermod_link:cast_frame(hermod_typed, refused, []), State#state{is_socket_next = true}).

%% The pool is told first, so that the worker is free when the caller calls again.
answer(Id, Answer, State = #state{calls = Calls, signals = Signals, handles = Handles}) ->
    notify_pool({finished, Id, hermod_signals:has_proxies(Signals), {hermod_handles:count(Handles), hermod_handles:made(Handles)}}, State),
    hermod_call:answer(map_get(Id, Calls), Answer),
    drop_encoded(Id, State#state{calls = maps:remove(Id, Calls)}).

stream(#state{calls = Calls}) ->
    [Call || Call = #call{kind = stream} <- maps:values(Calls)].

%% ---- reading

read(State = #state{status = broken}) ->
    State;
read(State = #state{held = undefined, link = Link, guard = Guard}) ->
    case hermod_link:next(Link, Guard) of
        {more, Link1} ->
            give_credit(apply_effects(State#state{link = Link1}));
        {Signal, Link1} ->
            case judge(Signal, State) of
                ok -> read(admit(Signal, State#state{link = Link1}));
                Why -> break(Why, State)
            end
    end;
read(State) ->
    apply_effects(State).

admit(Signal = #signal{size = Size}, State = #state{flow = Flow}) ->
    case hermod_flow:admit(receivers(Signal, State), Size, Flow) of
        {ok, Flow1} ->
            {Local, State1} = with_handles(Signal, State#state{flow = Flow1, held = undefined}),
            handle(Local, note_for_questions(Signal, State1));
        {wait, Flow1} ->
            State#state{flow = Flow1, held = Signal, was_held = true}
    end.

receivers(#signal{control = ?ITEM}, State) -> [Caller || #call{caller = Caller} <- stream(State)];
receivers(#signal{control = {question, _}, payload = Payload}, _) -> hermod_nif_questions:receivers(Payload);
receivers(Signal, #state{signals = Signals}) -> hermod_signals:receivers(Signal, Signals).

handle(#signal{control = {result, ?SETUP_ID}, payload = Payload}, State = #state{is_set_up = false}) ->
    end_setup(Payload, State);
handle(#signal{control = {result, Id}, has_handles = true}, State = #state{calls = Calls, context = #{options := #{nif := #{}, is_concurrent := false}}})
        when is_map_key(Id, Calls) ->
    answer(Id, {error, handle_with_size}, State);
handle(Signal = #signal{control = {result, Id}}, State = #state{calls = Calls, signals = Signals, protocol = Protocol}) when is_map_key(Id, Calls) ->
    case hermod_signals:localize(Signal, Signals) of
        {{ok, Outcome}, Signals1} ->
            answer(Id, {done, Outcome}, watch_caller(Signal, map_get(Id, Calls), State#state{signals = Signals1}));
        {{measured, Measured}, _} ->
            answer(Id, {measured, self(), Measured}, State);
        {{refused, Excess, _}, _} ->
            warn_of_result((map_get(Id, Calls))#call.function, Excess, State),
            WasRead = element(1, Signal#signal.payload) =:= ok,
            answer(Id, {too_much, Excess}, if WasRead; Protocol =:= nif -> State; true -> take_back_result(State) end)
    end;
handle(#signal{control = {call_refused, Id, Reason}}, State = #state{calls = Calls}) when is_map_key(Id, Calls) ->
    answer(Id, {refused, Reason}, State);
handle(Signal = #signal{control = Control}, State = #state{adopted = Adopted}) when element(1, Control) =:= result; element(1, Control) =:= call_refused ->
    case adopt_all(State) of % during a large frame, the link reads ahead in the mailbox
        #state{adopted = Adopted} -> break(protocol_error, State);
        Broken = #state{status = broken} -> Broken;
        State1 -> handle(Signal, State1)
    end;
handle(Signal = #signal{control = {question, Id}, payload = Payload, size = Size}, State = #state{protocol = nif}) ->
    check_reading(Size, answer_question(Id, Payload, Size, hold_encoded(Signal, State)));
handle(_, State = #state{protocol = nif}) -> % hermod-nif sends nothing else
    break(protocol_error, State);
handle(Signal = #signal{control = ?ITEM}, State = #state{worker = Worker, signals = Signals}) ->
    {Payload, Signals1} = hermod_signals:localize(Signal, Signals),
    Answer = case Payload of {ok, Item} -> {item, Worker, Item}; {refused, Excess, _} -> {too_much, Excess} end,
    lists:foreach(fun(Call) -> hermod_call:answer(Call, Answer) end, stream(State)),
    State#state{signals = Signals1};
handle(#signal{control = Control}, State) when element(1, Control) =:= question ->
    break(protocol_error, State);
handle(#signal{control = {send, Self}, payload = {ok, {ping, _}}}, State) when Self =:= self() ->
    notify_worker(alive, State),
    State#state{is_pinged = false};
handle(Signal = #signal{size = Size}, State = #state{signals = Signals}) ->
    check_reading(Size, State#state{signals = hermod_signals:handle(Signal, Signals)}).

%% ---- backpressure

check_reading(Size, State = #state{link = Link, flow = Flow}) ->
    case hermod_flow:note_signal(Size, Link, Flow) of
        {ok, Flow1} -> State#state{flow = Flow1};
        not_reading -> break(not_reading, State)
    end.

give_credit(State = #state{protocol = nif}) -> % hermod-nif's threads wait for the answer to each send instead
    State;
give_credit(State = #state{link = Link, flow = Flow}) ->
    {Frames, Flow1} = hermod_flow:give_credit(hermod_link:received(Link), Flow),
    send(Frames, State#state{flow = Flow1}).

poll_receivers(Ms, State = #state{context = #{options := #{max_unread := Max}}, held = Held, flow = Flow}) ->
    State1 = case Held of
        undefined -> read(State#state{flow = hermod_flow:refresh(Flow)});
        _ -> read(admit(Held, State))
    end,
    {Verdict, Flow1} = hermod_flow:end_poll(Ms, State1#state.held =/= undefined, progress(State1) > progress(State), State1#state.flow),
    _ = [warn("the worker waits because ~p has not read its messages, which have reached max_unread (~b bytes)", [Receiver, Max], State1)
         || {stalled, Receiver} <- [Verdict]],
    State1#state{flow = Flow1}.

progress(#state{link = Link, flow = Flow}) -> hermod_link:received(Link) + hermod_flow:credit(Flow).

%% ---- writing

apply_effects(State = #state{signals = Signals}) ->
    case hermod_signals:take_effects(Signals) of
        {[], _} ->
            State;
        {Effects, Signals1} ->
            lists:foreach(fun(Effect) -> report(Effect, State) end, Effects),
            send([Frame || {frame, Frame} <- Effects], State#state{signals = Signals1})
    end.

report({frame, _}, _) -> ok;
report({server, _, _} = Event, State) -> notify_worker(Event, State);
report(renamed, State) -> notify_pool(outdated, State);
report({refused, What, Excess}, State) -> warn("~ts was refused: ~ts", [What, explain(Excess)], State).

explain(monitors) -> "the worker has too many links and monitors in the VM; max_processes allows ten for each process";
explain(spawned_bytes) -> "the arguments of its running calls have reached max_unread";
explain(Excess) -> hermod_guard:explain(Excess).

%% Small frames are merged into one binary. Many small pieces would take several times their size while they wait in the socket.
send([], State) ->
    State;
send(Frames, State = #state{link = Link, flow = Flow}) ->
    Size = iolist_size(Frames),
    Data = if Size =< ?MERGED_BYTES -> iolist_to_binary(Frames); true -> Frames end,
    State#state{link = hermod_link:send(Link, Data), flow = hermod_flow:note_sent(Size, Flow)}.
