%% What an Erlang developer would write in Hermod's place: a gen_server without queues or limits.
%% It plays pubsub, Phoenix.PubSub, the chat, and these servers of c_src/oracle.c:
%%
%%   call {start, Role}               starts an unnamed server, and returns {ok, Pid}
%%   call call_back                   calls the caller's node
%%   cast {pg_send, Group, Message}   sends to the group's members
%%   cast {fetch, Pid, Size}          sends a binary of that size
%%   cast {stream, Pid, Size}         keeps sending such binaries. In C, it asks for room
%%
%%   {forwarder, Pid, WorkUs}   cast {forward, Message} goes to Pid. In C, it takes WorkUs
%%   {sender, AsksForRoom}      call {send, [{Pids, Message}]} returns when all is sent
%%   {client, Node, IsLazy}     the same. In C, a thread sends through an hm_client.
%%                              call {pass_on, Count} returns {ok, Pid}. That pid receives Count
%%                              such lists, and sends their messages
%%   {exporter, MakesCalls}     cast {export, [{Pids, Message}]} sends these. It calls the receivers' node
%%                              before every hundredth copy, or else asks for room
%%   {finishing, Role}          that role, which traps exits. In C, it calls hm_finish_at_stop
-module(oracle_twin).
-behaviour(gen_server).
-export([start/0, stop/0, ping/1]).
-export([init/1, handle_call/3, handle_cast/2, handle_info/2, terminate/2]).

-define(PHOENIX, 'Elixir.Phoenix.PubSub').
-define(ADAPTER, 'Elixir.My.PubSub.Adapter').
-define(COPIES_PER_CALL, 100).

start() ->
    [{ok, _} = pg:start(Scope) || Scope <- [pg, ?PHOENIX]],
    Names = [oracle, pubsub, message_server, 'Elixir.My.PubSub'],
    [{ok, _} = gen_server:start({local, Name}, ?MODULE, Name, []) || Name <- Names],
    ok.

%% Each server handles the messages that it has, as under a supervisor.
%% Those that trap exits get their parent's exit signal.
stop() ->
    Servers = [P || P <- processes(), proc_lib:translate_initial_call(P) =:= {?MODULE, init, 1}],
    Children = [P || P <- Servers, process_info(P, trap_exit) =:= {trap_exit, true}],
    Monitors = [monitor(process, Child) || Child <- Children],
    [gen_server:stop(Server, shutdown, infinity) || Server <- Servers -- Children],
    [receive {'DOWN', Monitor, _, _, _} -> ok end || Monitor <- Monitors],
    ok.

%% Returns when the node has read what this process has sent to it.
ping(Node) -> yes = gen_server:call({net_kernel, Node}, {is_auth, node()}, infinity).

init({finishing, Role}) ->
    process_flag(trap_exit, true),
    init(Role);
init(Role) ->
    case Role of
        pubsub -> pg:join(pubsub, self());
        'Elixir.My.PubSub' -> pg:join(?PHOENIX, ?ADAPTER, self());
        {client, Node, false} -> ping(Node);
        _ -> ok
    end,
    {ok, #{role => Role, topics => #{}, users => #{}}}.

handle_call({start, {finishing, _} = Role}, _, State) ->
    {reply, gen_server:start_link(?MODULE, Role, []), State};
handle_call({start, Role}, _, State) ->
    {reply, gen_server:start(?MODULE, Role, []), State};
handle_call(call_back, {Pid, _}, State) ->
    gen_server:send_request({net_kernel, node(Pid)}, {is_auth, node()}),
    {reply, ok, State};
handle_call({send, Batch}, _, State) ->
    [send(Pids, Message) || {Pids, Message} <- Batch],
    {reply, ok, State};
handle_call({pass_on, _}, _, State) ->
    {reply, {ok, self()}, State};
handle_call({subscribe, Topic}, {Pid, _}, #{topics := Topics} = State) ->
    {reply, ok, State#{topics := Topics#{Topic => [Pid | subscribers(Topic, State)]}}};
handle_call({subscribers, Topic}, _, State) ->
    {reply, subscribers(Topic, State), State};
handle_call({subscriber_count, Topic}, _, State) ->
    Remote = [gen_server:call(P, {subscribers, Topic}, infinity) || P <- others(pg, pubsub)],
    {reply, length(lists:append([subscribers(Topic, State) | Remote])), State};
handle_call({connect, Nick}, _, #{users := Users} = State) when is_map_key(Nick, Users) ->
    {reply, nick_in_use, State};
handle_call({connect, Nick}, {Pid, _}, #{users := Users} = State) ->
    {reply, {ok, Nick}, State#{users := Users#{Nick => node(Pid)}}}.

handle_cast({forward, Message}, #{role := {forwarder, Pid, _}} = State) ->
    Pid ! Message,
    {noreply, State};
handle_cast({export, Batch}, #{role := {exporter, MakesCalls}} = State) ->
    Send = fun({Number, {Pid, Message}}) ->
        [ping(node(Pid)) || MakesCalls, Number rem ?COPIES_PER_CALL =:= 1],
        Pid ! Message
    end,
    lists:foreach(Send, lists:enumerate([{Pid, Message} || {Pids, Message} <- Batch, Pid <- Pids])),
    {noreply, State};
handle_cast({fetch, Pid, Size}, State) ->
    Pid ! <<0:Size/unit:8>>,
    {noreply, State};
handle_cast({stream, Pid, Size} = Request, State) ->
    gen_server:cast(self(), Request),
    handle_cast({fetch, Pid, Size}, State);
handle_cast({pg_send, Group, Message}, State) ->
    send(pg:get_members(Group), Message),
    {noreply, State};
handle_cast({publish, Topic, Message}, State) ->
    broadcast(others(pg, pubsub), Topic, Message, State);
handle_cast({broadcast, Topic, Message}, State) ->
    broadcast(others(?PHOENIX, ?ADAPTER), Topic, Message, State);
handle_cast({say, Nick, Text}, #{users := Users} = State) ->
    Message = {message, Nick, iolist_to_binary(Text)},
    [gen_server:cast({message_handler, Node}, Message) || Node <- maps:values(Users)],
    {noreply, State}.

handle_info({forward_to_local, Topic, Message, _}, State) ->
    broadcast([], Topic, Message, State);
handle_info(Batch, State) when is_list(Batch) ->
    [send(Pids, Message) || {Pids, Message} <- Batch],
    {noreply, State};
handle_info(_Reply, State) ->
    {noreply, State}.

%% Without this, the twin's result would depend on how long a release of OTP takes to halt.
terminate(_, _) -> lists:foreach(fun ping/1, nodes()).

broadcast(Servers, Topic, Message, State) ->
    send(Servers, {forward_to_local, Topic, Message, ?PHOENIX}),
    send(subscribers(Topic, State), Message),
    {noreply, State}.

subscribers(Topic, #{topics := Topics}) -> maps:get(Topic, Topics, []).

others(Scope, Group) -> pg:get_members(Scope, Group) -- [self()].

send(Pids, Message) -> lists:foreach(fun(Pid) -> Pid ! Message end, Pids).
