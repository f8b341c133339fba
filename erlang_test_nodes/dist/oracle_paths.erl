%% The paths of delivery_oracle_SUITE. Messages start on the BEAM `source', pass the node `middle', and end
%% on the BEAM `sink'. The middle is Hermod or its twin, and a path treats both alike.
%%
%% To add a path, give it a row in table/0 and a function, and teach oracle_twin its requests.
%% The function gets the nodes and the workload. It starts the receivers, and returns
%% {Receivers, Send}. Each sender then runs Send(Sender, [{Topic, Message}]) on the source.
-module(oracle_paths).
-include("conformance.hrl").
-export([names/0, finishing/0, describe/1]).

-define(PHOENIX, 'Elixir.Phoenix.PubSub').
-define(MY_PUBSUB, 'Elixir.My.PubSub').
-define(ADAPTER, 'Elixir.My.PubSub.Adapter').
-define(WORK_AT_A_STOP_US, 200000).

defaults() ->
    #{middles => [middle],
      program => daemon,        % or hm_main, or worker
      args => [],               % only to turn a service on
      excludes => [],           % choices that make no sense on this path
      max_bytes => 200000000,   % a documented bound on the messages, each counted once
      crossing => copied_bytes, % `bytes' if a message crosses the slow link once for all receivers
      %% The node that each event hits. A stop ends the middle, while the named node reads slowly.
      pause => sink, slow_link => sink, stop => sink, unconnected => source}.

table() ->
    Phoenix = #{args => ["--phoenix-pubsub", "My.PubSub"]},
    [{cast, #{open => fun cast/2, pause => middle, slow_link => middle}},
     {send, #{open => fun send/2, unconnected => sink}},
     {pg, #{open => fun pg/2}},
     {chat, #{open => fun chat/2, excludes => [struct, large], max_bytes => 16000000}},
     {pubsub, #{open => fun pubsub/2}},
     %% Phoenix broadcasts only to connected nodes.
     {from_phoenix, Phoenix#{open => fun from_phoenix/2, excludes => [unconnected]}},
     {to_phoenix, Phoenix#{open => fun to_phoenix/2, crossing => bytes}},
     {two_nodes, #{open => fun two_nodes/2, middles => [middle, second], crossing => bytes,
                   pause => second, slow_link => second, stop => second}},
     {browsers, #{open => fun browsers/2, args => ["--channels", "0", "--channel", "*"], crossing => bytes,
                  max_bytes => 60000000}},
     {from_client, #{open => fun from_client/2, unconnected => sink}},
     %% Nobody can connect to a client, and closing it discards its mailbox.
     {to_client, #{open => fun to_client/2, excludes => [unconnected, stop], pause => middle}}
     | finishing_table()].

%% These servers call hm_finish_at_stop, and still have work when the stop begins.
finishing_table() ->
    Stop = #{excludes => [none, pause, slow_link, unconnected]},
    [{export, Stop#{open => fun export/2}},
     {calls, Stop#{open => fun calls/2}},
     {hm_main, Stop#{open => fun export/2, program => hm_main}},
     {worker, Stop#{open => fun worker/2, program => worker}}].

finishing() -> [Name || {Name, _} <- finishing_table()].

names() -> [Name || {Name, _} <- table()].

describe(Name) -> maps:merge(defaults(), proplists:get_value(Name, table())).

%% ---- C servers

cast(Nodes, Load) -> forward(Nodes, Load, fun(Role) -> Role end).

worker(Nodes, Load) -> forward(Nodes, Load, fun(Role) -> {finishing, Role} end).

%% Each receiver has a C server, which passes on what it gets.
forward(#{middle := #{node := Middle}, sink := Sink}, #{event := Event, copies := Copies} = Load, Wrap) ->
    WorkUs = case Event of stop -> ?WORK_AT_A_STOP_US div Copies; _ -> 0 end,
    Receivers = receivers(Sink, Load, fun(_) ->
        put(server, start_server(Middle, Wrap({forwarder, self(), WorkUs}))),
        fun() -> ok = call(get(server), call_back) end
    end),
    Servers = ?ON(Sink, [Server || Pid <- Receivers,
                                   {server, Server} <- element(2, process_info(Pid, dictionary))]),
    {Receivers, each(fun(Topic, Message) ->
        [gen_server:cast(Server, {forward, Message}) || Server <- audience(Load, Topic, Servers)]
    end)}.

%% Before a stop the senders don't ask for room, so that their messages wait in the node.
send(Nodes, #{event := Event} = Load) ->
    send_batches(Nodes, Load, {sender, Event =/= stop}, call_back(Nodes)).

export(Nodes, Load) -> send_batches(Nodes, Load, {finishing, {exporter, false}}, call_back(Nodes)).

calls(Nodes, Load) -> send_batches(Nodes, Load, {finishing, {exporter, true}}, call_back(Nodes)).

call_back(#{middle := #{node := Middle}}) -> fun() -> ok = call({oracle, Middle}, call_back) end.

%% Each client is a node of its own inside the middle's OS process. A stop closes it.
from_client(#{sink := #{node := Sink}} = Nodes, #{event := Event} = Load) ->
    send_batches(Nodes, Load, {client, Sink, Event =:= unconnected}, fun call_all_nodes/0).

%% A client receives the messages, and passes them on.
to_client(#{source := Source, middle := #{node := Middle}, sink := Sink}, #{each := Each} = Load) ->
    Receivers = receivers(Sink, Load, fun(_) -> fun call_all_nodes/0 end),
    Count = Each * length(oracle_workload:senders()),
    {ok, Client} = ?ON(Source, call(start_server(Middle, {client, node(), false}), {pass_on, Count})),
    {Receivers, each(fun(Topic, Message) -> Client ! [{audience(Load, Topic, Receivers), Message}] end)}.

call_all_nodes() -> lists:foreach(fun oracle_twin:ping/1, nodes(connected)).

send_batches(#{source := Source, middle := #{node := Middle}, sink := Sink}, Load, Role, Call) ->
    Receivers = receivers(Sink, Load, fun(_) -> Call end),
    Servers = ?ON(Source, [start_server(Middle, Role) || _ <- oracle_workload:senders()]),
    {Receivers, fun(Sender, Batch) ->
        Addressed = [{audience(Load, Topic, Receivers), Message} || {Topic, Message} <- Batch],
        Server = lists:nth(Sender, Servers),
        case Role of
            {finishing, _} -> gen_server:cast(Server, {export, Addressed});
            _ -> ok = call(Server, {send, Addressed})
        end
    end}.

pg(#{middle := #{node := Middle}, sink := Sink}, Load) ->
    {ok, _} = ?ON(Sink, pg:start(pg)),
    Receivers = receivers(Sink, Load, fun(Index) ->
        [ok = pg:join(Topic, self()) || Topic <- oracle_workload:topics(Load, Index)],
        fun() -> ok = call({oracle, Middle}, call_back) end
    end),
    await_audiences(Sink, Load, fun(Topic) -> length(erpc:call(Middle, pg, get_members, [Topic])) end),
    {Receivers, casts({oracle, Middle}, pg_send)}.

start_server(Node, Role) ->
    {ok, Pid} = call({oracle, Node}, {start, Role}),
    Pid.

%% ---- the chat

chat(#{middle := #{node := Middle}, sink := Sink}, Load) ->
    Chat = {message_server, Middle},
    Receivers = receivers(Sink, Load, fun(Index) ->
        Connect = {connect, <<"user", (integer_to_binary(Index))/binary>>},
        {ok, _} = call(Chat, Connect),
        fun() -> nick_in_use = call(Chat, Connect) end
    end),
    ?ON(Sink, skip_join_notices(Chat, length(Receivers))),
    ?ON(Sink, register(message_handler, spawn(fun() -> deal(list_to_tuple(Receivers), #{}) end))),
    {Receivers, each(fun(_, Message) -> gen_server:cast(Chat, {say, <<"feed">>, to_text(Message)}) end)}.

%% The notices of 300 joins are megabytes, for which a slow link's rate does not allow.
%% They have arrived when every user has a later line.
skip_join_notices(Chat, Users) ->
    register(message_handler, self()),
    gen_server:cast(Chat, {say, <<"host">>, <<"welcome">>}),
    await_welcomes(Users),
    unregister(message_handler).

await_welcomes(0) ->
    ok;
await_welcomes(Count) ->
    receive
        {'$gen_cast', {message, <<"host">>, <<"welcome">>}} -> await_welcomes(Count - 1);
        {'$gen_cast', {message, _, <<"* ", _HasJoined/binary>>}} -> await_welcomes(Count)
    after ?PATIENCE -> error({missing_welcomes, Count})
    end.

%% A copy does not name its user. So the first copy of a message goes to the first receiver, and so on.
deal(Receivers, Dealt) ->
    receive
        {'$gen_cast', {message, <<"feed">>, Text}} ->
            {Sender, Number, _} = Message = from_text(Text),
            Count = maps:get({Sender, Number}, Dealt, 0),
            element(1 + Count rem tuple_size(Receivers), Receivers) ! Message,
            deal(Receivers, Dealt#{{Sender, Number} => Count + 1})
    end.

to_text({_, _, Data} = Message) when is_tuple(Data) -> binary:encode_hex(term_to_binary(Message));
to_text({Sender, Number, Json}) -> [integer_to_binary(Sender), $;, integer_to_binary(Number), $;, Json].

from_text(Text) ->
    case binary:split(Text, <<";">>, [global]) of
        [Hex] -> binary_to_term(binary:decode_hex(Hex));
        [Sender, Number, Json] -> {binary_to_integer(Sender), binary_to_integer(Number), Json}
    end.

%% ---- publish and subscribe

pubsub(#{middle := #{node := Middle}, sink := Sink}, Load) ->
    {subscribers(Sink, Load, {pubsub, Middle}), casts({pubsub, Middle}, publish)}.

two_nodes(#{middle := #{node := Middle}, second := #{node := Second}, sink := Sink}, Load) ->
    true = ?ON(Sink, erpc:call(Middle, net_kernel, connect_node, [Second])),
    Receivers = subscribers(Sink, Load, {pubsub, Second}),
    await_audiences(Sink, Load, fun(Topic) -> call({pubsub, Middle}, {subscriber_count, Topic}) end),
    {Receivers, casts({pubsub, Middle}, publish)}.

%% An application broadcasts to processes that have subscribed through the middle.
from_phoenix(#{source := Source, middle := #{node := Middle}, sink := Sink}, Load) ->
    start_phoenix(Source, Middle),
    {subscribers(Sink, Load, {?MY_PUBSUB, Middle}), each(fun(Topic, Message) ->
        coordinator:publish(phoenix, {?MY_PUBSUB, 1, ?PHOENIX}, Topic, Message)
    end)}.

%% The middle broadcasts to an application's own subscribers.
to_phoenix(#{middle := #{node := Middle}, sink := Sink}, Load) ->
    start_phoenix(Sink, Middle),
    Receivers = receivers(Sink, Load, fun(Index) ->
        lists:foreach(fun coordinator:subscribe/1, oracle_workload:topics(Load, Index)),
        fun() -> join_another_topic({?MY_PUBSUB, Middle}) end
    end),
    {Receivers, casts({?MY_PUBSUB, Middle}, broadcast)}.

start_phoenix(#{node := Node} = Peer, Middle) ->
    KnowsBoth = fun(N) -> length(erpc:call(N, pg, get_members, [?PHOENIX, ?ADAPTER])) =:= 2 end,
    ?ON(Peer, coordinator:phoenix(?MY_PUBSUB, 1)),
    ?ON(Peer, target:wait(fun() -> lists:all(KnowsBoth, [Middle, Node]) end)).

subscribers(Sink, Load, Service) ->
    receivers(Sink, Load, fun(Index) ->
        [ok = call(Service, {subscribe, Topic}) || Topic <- oracle_workload:topics(Load, Index)],
        fun() -> join_another_topic(Service) end
    end).

join_another_topic(Service) ->
    ok = call(Service, {subscribe, integer_to_binary(erlang:unique_integer([positive]))}).

%% ---- browsers

browsers(#{middle := #{node := Middle}, sink := Sink} = Nodes, Load) ->
    Where = endpoint(Nodes, Load),
    Receivers = receivers(Sink, Load, fun(Index) ->
        Join = oracle_browser:open(Where),
        lists:foreach(Join, oracle_workload:topics(Load, Index)),
        fun() -> Join(integer_to_binary(erlang:unique_integer([positive]))) end
    end),
    {Receivers, each(fun(Topic, Message) ->
        gen_server:cast({pubsub, Middle}, {publish, Topic, oracle_browser:encode(Message)})
    end)}.

%% OTP has no WebSocket server. A second twin on the sink makes the copies, so a link carries each message once.
endpoint(#{middle := #{kind := beam} = Middle, sink := Sink}, _) ->
    ?ON(Sink, oracle_twin:start()),
    ?ON(Middle, target:wait(fun() -> length(pg:get_members(pubsub)) =:= 2 end)),
    {twin, pubsub};
endpoint(#{middle := Middle, link := Link}, #{event := Event}) ->
    Line = target:await_line(Middle, "channels.listen ws://127"),
    {match, [Port]} = re:run(Line, ":(\\d+)/socket", [{capture, all_but_first, list}]),
    case lists:member(Event, [slow_link, stop]) of
        true -> slow_link:relay(Link, list_to_integer(Port));
        false -> list_to_integer(Port)
    end.

%% ---- what the paths share

receivers(Sink, Load, Join) -> ?ON(Sink, oracle_receivers:start(Load, Join)).

audience(Load, Topic, Pids) -> lists:sublist(Pids, oracle_workload:audience(Load, Topic)).

await_audiences(Peer, Load, Count) ->
    IsComplete = fun(Topic) -> Count(Topic) =:= oracle_workload:audience(Load, Topic) end,
    ?ON(Peer, target:wait(fun() -> lists:all(IsComplete, oracle_workload:topics(Load, 1)) end)).

casts(Server, Tag) -> each(fun(Topic, Message) -> gen_server:cast(Server, {Tag, Topic, Message}) end).

each(Send) -> fun(_Sender, Batch) -> [Send(Topic, Message) || {Topic, Message} <- Batch] end.

call(Server, Request) -> gen_server:call(Server, Request, infinity).
