%% @private
%% One connection of a child to one Hermod node. The session in c_src/otp/typed/ is the other end,
%% and c_src/otp/typed/session.h has their messages.
%%
%% Callers send their own requests (hermod_node_request), and list them in this process's table.
%% A plain result goes straight to its caller. A result with new handles comes here to be imported,
%% so that a result which nobody reads is ordinary garbage. This process also runs `after_start',
%% releases dropped handles, and cancels the calls of callers that have given up or exited.
%%
%% The owner receives {hermod_node_link, Pid, event()}, and the exit reason {shutdown, ending()}.
-module(hermod_node_link).
-behaviour(gen_server).

-export([start_link/2, finish/1, state/1, load/1]).
-export([send/4, enter/2, leave/2, give_up/2, probe/2, mark_ended/1, cast/2]).
-export([init/1, handle_continue/2, handle_call/3, handle_cast/2, handle_info/2, fail_calls/1]).
-export_type([link/0, request/0, turn/0, event/0, ending/0]).

-type link() :: #{node := node(), pid := pid(), session := pid(),
                  courier := pid(), large_courier := pid(),
                  id := pos_integer(), % what its handles have in place of a worker's number
                  handles := hermod_handles:table(), flags := atomics:atomics_ref(),
                  calls := ets:table()}. % {Alias, Caller :: pid() | cancelled}
-type request() :: {Handles :: [non_neg_integer()], module(), atom(), Arguments :: [term()]}.
%% A caller that has waited for room sends even if another one has filled the connection again.
-type turn() :: if_room | has_waited.
-type event() :: {opened, link()} | ready | stopping.
-type ending() :: noconnection | {no_session, HasModule :: boolean()} | stopping | {after_start, Text :: binary()}.

-record(state, {
    owner :: pid(),
    link :: link(),
    sweeps :: hermod_sweeps:sweeps(),
    set_up :: pid() | undefined
}).

%% The indexes of `flags'
-define(STATE, 1).
-define(IS_LOOKING, 2).

-define(STARTING, 0).
-define(READY, 1).
-define(ENDING, 2).

-define(LARGE_BYTES, 1048576). % what the VM buffers for a connection by default
-define(LOOK_MS, 100). % for callers that have exited
-define(LOOKS_PER_MS, 20). % with more callers, the pause grows, so that looking takes little of a core

%% ---- for the owner

-spec start_link(node(), hermod_nodes:plan()) -> {ok, pid()}.
start_link(Node, Plan) ->
    {ok, _} = gen_server:start_link(?MODULE, {self(), Node, maps:with([name, module, after_start], Plan)}, []).

%% Lets the running calls finish, and then ends the link. It outlives its owner for that.
-spec finish(link()) -> ok.
finish(Link = #{pid := Pid}) ->
    unlink(Pid),
    mark_ended(Link),
    gen_server:cast(Pid, check).

-spec state(link()) -> starting | ready | ending.
state(#{flags := Flags}) -> element(atomics:get(Flags, ?STATE) + 1, {starting, ready, ending}).

%% A call counts until the node has ended it, even after its timeout. So a frozen node never looks idle.
-spec load(link()) -> non_neg_integer() | undefined.
load(#{calls := Calls}) -> ets:info(Calls, size).

%% ---- for callers

%% With `nosuspend', the VM queues all fragments of a message at once, and nothing overtakes them.
%% So a large request only tests for room that way.
-spec send(reference(), request(), link(), turn()) ->
          ok | {queued, hermod_node_courier:ticket()} | nosuspend | noconnect.
send(Alias, Request, Link = #{session := Session}, Turn) ->
    IsLarge = erlang:external_size(Request) > ?LARGE_BYTES,
    {Message, Courier} = case IsLarge of
        true -> {room, large_courier};
        false -> {message(Alias, group_leader(), Request), courier}
    end,
    case erlang:send(Session, Message, [nosuspend, noconnect]) of
        ok when IsLarge -> send_apart(Alias, Request, Courier, Link);
        nosuspend when Turn =:= has_waited -> send_apart(Alias, Request, Courier, Link);
        Sent -> Sent
    end.

-spec message(Alias :: reference(), Leader :: pid() | {Leader :: pid(), Caller :: pid()}, request()) -> tuple().
message(Alias, Leader, {Handles, Module, Function, Arguments}) ->
    {Alias, Leader, Handles, [Alias, Module, Function, Arguments]}.

%% Hands the request to one of the link's couriers, which the VM may suspend.
-spec send_apart(reference(), request(), courier | large_courier, link()) -> {queued, hermod_node_courier:ticket()}.
send_apart(Alias, Request, Courier, Link = #{calls := Calls}) ->
    Message = message(Alias, {group_leader(), self()}, Request),
    {queued, hermod_node_courier:send_request(Alias, Message, Calls, map_get(Courier, Link))}.

%% Lists a call, and returns whether it may be sent. The row comes before the look at the state, so
%% a link that ends sees this call, or this call sees that end.
-spec enter(reference(), link()) -> boolean().
enter(Alias, Link = #{calls := Calls}) ->
    try ets:insert(Calls, {Alias, self()}) of
        true -> look_soon(Link), state(Link) =/= ending
    catch
        error:badarg -> false
    end.

-spec leave(reference(), link()) -> ok.
leave(Alias, Link = #{calls := Calls, pid := Pid}) ->
    try ets:delete(Calls, Alias) catch error:badarg -> true end,
    case state(Link) of
        ending -> gen_server:cast(Pid, check);
        _ -> ok
    end.

-spec give_up(reference(), link()) -> ok.
give_up(Alias, #{pid := Pid}) -> gen_server:cast(Pid, {cancel, Alias}).

%% The node has dropped a request of this caller, and its alias with it. That may have been an
%% earlier call which has timed out, so the session has to say whether it has this one.
-spec probe(reference(), link()) -> ok.
probe(Alias, #{courier := Courier}) -> hermod_node_courier:send({probe, Alias}, Courier).

%% A caller may find the connection lost before the link does.
-spec mark_ended(link()) -> ok.
mark_ended(#{flags := Flags}) -> atomics:put(Flags, ?STATE, ?ENDING).

%% Sends a request whose answer nobody waits for, as soon as the connection has room.
-spec cast(request(), link()) -> ok.
cast(Request, #{courier := Courier}) -> hermod_node_courier:send(message(make_ref(), group_leader(), Request), Courier).

%% No timer runs while there are no calls.
-spec look_soon(link()) -> ok.
look_soon(#{flags := Flags, pid := Pid}) ->
    IsFirst = atomics:get(Flags, ?IS_LOOKING) =:= 0 andalso atomics:exchange(Flags, ?IS_LOOKING, 1) =:= 0,
    _ = IsFirst andalso erlang:send_after(?LOOK_MS, Pid, look),
    ok.

%% ---- the process

-spec init(Arguments) -> {ok, undefined, {continue, Arguments}} when Arguments :: {pid(), node(), map()}.
init(Arguments) -> {ok, undefined, {continue, Arguments}}.

-spec handle_continue({pid(), node(), map()}, undefined) -> {noreply, #state{}} | {stop, term(), undefined}.
handle_continue({Owner, Node, Plan = #{module := Module}}, undefined) ->
    try erpc:call(Node, Module, '$open', [self()]) of
        Session -> {noreply, open(Owner, Session, Plan)}
    catch
        error:{exception, undef, _} -> {stop, {shutdown, {no_session, has_module(Node, Module)}}, undefined};
        error:{exception, stopping, _} -> {stop, {shutdown, stopping}, undefined};
        _:_ -> {stop, {shutdown, noconnection}, undefined}
    end.

%% A module that the node forbids looks like one that it lacks.
-spec has_module(node(), module()) -> boolean().
has_module(Node, Module) ->
    try erpc:call(Node, Module, module_info, [module]) of _ -> true catch error:_ -> false end.

-spec open(pid(), Session :: pid(), map()) -> #state{}.
open(Owner, Session, #{name := Name, after_start := AfterStart}) ->
    Leader = group_leader(),
    hermod_registry:detach(), % calls finish even if the child's application stops
    monitor(process, Session),
    Id = erlang:unique_integer([positive, monotonic]),
    Handles = hermod_handles:new(hermod_children:number(Name), Id),
    Flags = atomics:new(2, []),
    Heir = spawn(erlang, hibernate, [?MODULE, fail_calls, [Flags]]),
    Link = #{node => node(Session), pid => self(), session => Session, id => Id, handles => Handles,
             flags => Flags, courier => hermod_node_courier:start_link(Session),
             large_courier => hermod_node_courier:start_link(Session),
             calls => ets:new(?MODULE, [public, {write_concurrency, true}, {heir, Heir, none}])},
    State = #state{owner = Owner, link = Link, sweeps = hermod_sweeps:new(Handles)},
    ok = gen_server:call(Owner, {?MODULE, self(), {opened, Link}}, infinity), % the set-up's calls need that
    process_flag(trap_exit, true),
    case AfterStart of
        undefined -> become_ready(State);
        _ -> State#state{set_up = spawn_link(fun() -> set_up(AfterStart, Leader) end)}
    end.

-spec set_up({module(), atom(), [term()]}, Leader :: pid()) -> ok.
set_up(AfterStart, Leader) ->
    group_leader(Leader, self()),
    hermod_setup_step:after_start(AfterStart).

-spec become_ready(#state{}) -> #state{}.
become_ready(State = #state{link = #{flags := Flags}}) ->
    _ = atomics:compare_exchange(Flags, ?STATE, ?STARTING, ?READY),
    tell_owner(ready, State#state{set_up = undefined}).

-spec tell_owner(event(), #state{}) -> #state{}.
tell_owner(Event, State = #state{owner = Owner}) ->
    Owner ! {?MODULE, self(), Event},
    State.

%% However the link ends, its table of calls comes here.
-spec fail_calls(atomics:atomics_ref()) -> ok.
fail_calls(Flags) ->
    Calls = receive {'ETS-TRANSFER', Table, _, _} -> Table end,
    atomics:put(Flags, ?STATE, ?ENDING),
    lists:foreach(fun({Alias, _}) -> Alias ! {Alias, signal, noconnection} end, ets:tab2list(Calls)).

-spec handle_call(term(), gen_server:from(), #state{}) -> {reply, {error, unknown_call}, #state{}}.
handle_call(_, _, State) -> {reply, {error, unknown_call}, State}.

-type next() :: {noreply, #state{}} | {stop, {shutdown, ending()}, #state{}}.

-spec handle_cast(term(), #state{}) -> next().
handle_cast({cancel, Alias}, State = #state{link = Link}) ->
    cancel(Alias, Link),
    next(State);
handle_cast(check, State) ->
    next(State).

-spec handle_info(term(), #state{}) -> next().
handle_info({Alias, return, Wire}, State = #state{link = #{handles := Handles}, sweeps = Sweeps}) ->
    {Value, Exports} = hermod_handles:from_wire(Wire, Handles),
    Alias ! {Alias, return, Value},
    {noreply, State#state{sweeps = hermod_sweeps:add(Exports, Sweeps)}};
handle_info({Alias, signal, _} = Answer, State) ->
    Alias ! Answer,
    {noreply, State};
handle_info({hermod_sweeps, Sweep}, State = #state{link = #{courier := Courier}}) ->
    {Dead, Sweeps} = hermod_sweeps:sweep(Sweep, State#state.sweeps),
    _ = Dead =/= [] andalso hermod_node_courier:send({release, Dead}, Courier),
    {noreply, State#state{sweeps = Sweeps}};
handle_info({ended, Alias}, State = #state{link = #{calls := Calls}}) ->
    ets:delete(Calls, Alias),
    {noreply, State};
handle_info({refused, Caller}, State = #state{link = #{calls := Calls}}) ->
    _ = [Alias ! {Alias, refused} || is_pid(Caller), [Alias] <- ets:match(Calls, {'$1', Caller})],
    {noreply, State};
handle_info(look, State = #state{link = Link}) ->
    look(Link),
    next(State);
handle_info(stopping, State = #state{set_up = SetUp}) when is_pid(SetUp) -> % its further calls would go to another node
    exit(SetUp, kill),
    receive {'EXIT', SetUp, _} -> handle_info(stopping, State#state{set_up = undefined}) end;
handle_info(stopping, State = #state{link = Link = #{courier := Courier}}) ->
    mark_ended(Link),
    hermod_node_courier:send(finishing, Courier), % the session cannot know of a request that is still on its way
    next(tell_owner(stopping, State));
handle_info({'EXIT', SetUp, Reason}, State = #state{set_up = SetUp, link = Link}) ->
    case {hermod_setup_step:outcome(Reason), state(Link)} of
        {ok, _} -> next(become_ready(State));
        {_, ending} -> next(State);
        {{_, Text}, _} -> {stop, {shutdown, {after_start, unicode:characters_to_binary(Text)}}, State};
        {timeout, _} -> {stop, {shutdown, {after_start, <<"exit: timeout">>}}, State}
    end;
handle_info({'DOWN', _, process, _, _}, State = #state{set_up = SetUp}) when is_pid(SetUp) ->
    {stop, {shutdown, {after_start, <<"the connection was lost during the set-up">>}}, State};
handle_info({'DOWN', _, process, _, _}, State) ->
    {stop, {shutdown, noconnection}, State};
handle_info({'EXIT', _, _}, State) -> % of a courier
    {stop, {shutdown, noconnection}, State};
handle_info(_, State) ->
    {noreply, State}.

%% An ending link exits when no caller waits. That ends the session, for which a stopping node waits.
-spec next(#state{}) -> next().
next(State = #state{link = Link = #{calls := Calls}}) ->
    case state(Link) =:= ending andalso ets:select(Calls, waiting_calls(), 1) =:= '$end_of_table' of
        true -> {stop, {shutdown, stopping}, State};
        false -> {noreply, State}
    end.

-spec waiting_calls() -> ets:match_spec().
waiting_calls() -> [{{'_', '$1'}, [{is_pid, '$1'}], ['$_']}].

-spec cancel(reference(), link()) -> ok.
cancel(Alias, #{calls := Calls, courier := Courier}) ->
    case ets:update_element(Calls, Alias, {2, cancelled}) of
        true -> hermod_node_courier:send({cancel, Alias}, Courier);
        false -> ok
    end.

-spec look(link()) -> ok.
look(Link = #{calls := Calls, flags := Flags}) ->
    atomics:put(Flags, ?IS_LOOKING, 0),
    Waiting = ets:select(Calls, waiting_calls()),
    Ms = max(?LOOK_MS, length(Waiting) div ?LOOKS_PER_MS),
    _ = Waiting =/= [] andalso atomics:exchange(Flags, ?IS_LOOKING, 1) =:= 0
        andalso erlang:send_after(Ms, self(), look),
    _ = [cancel(Alias, Link) || {Alias, Caller} <- Waiting, not is_process_alive(Caller)],
    ok.
