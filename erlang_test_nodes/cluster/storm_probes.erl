%% Sends a message along each path of a storm's cluster. Each receiver has to get it exactly once.
-module(storm_probes).
-include("conformance.hrl").
-include("storm.hrl").
-export([send_all/2, broadcast/3]).

-type cluster() :: storm_cluster:cluster().
-type role() :: storm_cluster:role().
-type path() :: {Name :: atom(), Receivers :: [tuple()], Send :: fun((binary()) -> term())}.
-type delivery() :: {Source :: {atom(), role()}, Receiver :: tuple()}.

%% How long to wait for a duplicate, after everything has arrived.
-define(DUPLICATE_MS, 30).

%% Runs on the control node, in a process of its own. Returns the expected and the actual deliveries.
-spec send_all(cluster(), timeout()) -> {[delivery()], [delivery()]}.
send_all(Cluster, TimeoutMs) ->
    Paths = [{{Name, Role}, Receivers, Send}
             || Role <- ?ROLES, {Name, Receivers, Send} <- paths(Role, storm_cluster:node_of(Cluster, Role))],
    [Send(base64:encode(term_to_binary({self(), Source}))) || {Source, _, Send} <- Paths],
    Expected = [{Source, Receiver} || {Source, Receivers, _} <- Paths, Receiver <- Receivers],
    {Expected, collect(Expected, TimeoutMs)}.

-spec collect([delivery()], timeout()) -> [delivery()].
collect(Missing, TimeoutMs) ->
    Wait = case Missing of
        [] -> ?DUPLICATE_MS;
        _ -> TimeoutMs
    end,
    receive
        {received, Source, Receiver} ->
            [{Source, Receiver} | collect(lists:delete({Source, Receiver}, Missing), TimeoutMs)]
    after Wait -> []
    end.

-spec paths(role(), node()) -> [path()].
paths(Role, Node) when Role =:= b1; Role =:= b2 ->
    Run = fun(Module, Function, Args) -> erpc:call(Node, Module, Function, Args, ?PATIENCE) end,
    Phoenix = fun(Dispatcher, Topic, Message) ->
        Run(coordinator, publish, [phoenix, {?PUBSUB, 1, Dispatcher}, Topic, Message])
    end,
    Live = fun(Text) -> Run(?ENDPOINT, broadcast, [?LIVE, <<"probe">>, #{text => Text}]) end,
    [{hermes, subscribers(pubsub), fun(Text) -> Run(coordinator, publish, [hermes, probe, {probe, Text}]) end},
     {phoenix, subscribers(?PUBSUB), fun(Text) -> Phoenix('Elixir.Phoenix.PubSub', <<"probe">>, {probe, Text}) end},
     {room, pages(page), fun(Text) -> Phoenix('Elixir.Phoenix.Channel.Server', ?ROOM, probe_event(?ROOM, Text)) end}
     | [{live, pages(live_page), Live} || Role =:= b1]];
paths(_, Node) ->
    Call = fun(Name, Request) -> given:call({Name, Node}, Request) end,
    Say = fun(Text) -> gen_server:cast({message_server, Node}, {say, <<"probe">>, Text}) end,
    [{pubsub, subscribers(pubsub), fun(Text) -> Call(pubsub, {publish, probe, {probe, Text}}) end},
     {phoenix, subscribers(?PUBSUB), fun(Text) -> Call(?PUBSUB, {broadcast, <<"probe">>, {probe, Text}}) end},
     {room, pages(page), fun(Text) -> Call(pubsub, {publish, ?ROOM, {<<"probe">>, #{text => Text}}}) end},
     {news, pages(page), fun(Text) -> Call(?PUBSUB, {broadcast, ?NEWS, probe_event(?NEWS, Text)}) end},
     {chat, [{chat, Beam} || Beam <- ?BEAMS], Say}].

-spec subscribers(atom()) -> [tuple()].
subscribers(Service) ->
    [{Service, Target, Beam} || Target <- ?TARGETS, Beam <- ?BEAMS] ++ [{coordinator, Beam} || Beam <- ?BEAMS].

-spec pages(page | live_page) -> [tuple()].
pages(Kind) -> [{Kind, Target} || Target <- ?TARGETS].

-spec probe_event(binary(), binary()) -> map().
probe_event(Topic, Text) -> broadcast(Topic, <<"probe">>, #{text => Text}).

-spec broadcast(binary(), binary(), map()) -> map().
broadcast(Topic, Event, Payload) ->
    #{'__struct__' => 'Elixir.Phoenix.Socket.Broadcast', topic => Topic, event => Event, payload => Payload}.
