%% The application in the benchmark `scaling'. It returns a browser's data in each way that Hermod offers.
%% It is the server of a --channel, and the server, link and session of a --channels-socket.
-module(bench_scaling_app).
-behaviour(gen_server).
-export([init/1, handle_call/3, handle_cast/2, handle_info/2]).

-define(PUBSUB, 'Elixir.Scaling.PubSub').
-define(PRESENCE, 'Elixir.Scaling.Presence').

%% The latest proxied socket.
-type state() :: none | {Channels :: pid(), Id :: integer()}.

-spec init([]) -> {ok, state()}.
init([]) -> {ok, none}.

-spec handle_call(tuple(), gen_server:from(), state()) -> {reply, term(), state()}.
handle_call({join, _, Payload, _}, _, State) ->
    {reply, {ok, Payload}, State};
handle_call({handle_in, Event, Payload, #{channel_pid := Channel, topic := Topic}}, _, State) ->
    ok = handle_event(Event, Payload, Channel, Topic),
    {reply, noreply, State};
handle_call({connect, #{id := Id}}, {Channels, _}, _) ->
    {reply, {ok, self(), self()}, {Channels, Id}}.

-spec handle_cast(term(), state()) -> {noreply, state()}.
handle_cast(_, State) -> {noreply, State}.

-spec handle_info(tuple(), state()) -> {noreply, state()}.
handle_info({browser, Kind, Data}, {Channels, Id} = State) ->
    Channels ! {socket_push, Id, Kind, Data},
    {noreply, State};
handle_info({browser, closed}, State) ->
    {noreply, State}.

-spec handle_event(binary(), map(), pid(), binary()) -> ok.
handle_event(<<"broadcast">> = Event, Payload, Channel, Topic) ->
    Message = #{'__struct__' => 'Elixir.Phoenix.Socket.Broadcast', topic => Topic, event => Event,
                payload => Payload},
    Request = {broadcast, Topic, Message, 'Elixir.Phoenix.Channel.Server'},
    ok = gen_server:call({?PUBSUB, node(Channel)}, Request, infinity);
handle_event(<<"track">>, Meta, Channel, Topic) ->
    {ok, _} = gen_server:call({?PRESENCE, node(Channel)}, {track, Channel, Topic, <<"key">>, Meta}, infinity),
    Channel ! {push_presence, ?PRESENCE},
    ok;
handle_event(<<"untrack">>, _, Channel, Topic) ->
    ok = gen_server:call({?PRESENCE, node(Channel)}, {untrack, Channel, Topic, <<"key">>}, infinity).
