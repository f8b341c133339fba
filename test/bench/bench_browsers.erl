%% The BEAM's side of the benchmark `browsers': it does what Phoenix Channels does for a broadcast, without Phoenix.
%% Each socket has a process, and so does its channel. The channel process is in the Registry, with the socket process as its fastlane
%% (Phoenix.Channel.Server.dispatch/3). The Phoenix.PubSub worker encodes a broadcast once and sends the frame to the socket processes. Each of them calls
%% gen_tcp:send. All other work and state that Phoenix, Plug and the web server have for a socket is omitted.
-module(bench_browsers).
-behaviour(gen_server).
-export([start/0, init/1, handle_call/3, handle_cast/2]).

-define(REGISTRY, 'Elixir.Bench.PubSub').
-define(WORKER, 'Elixir.Bench.PubSub.Adapter').

%% Starts the server and returns its TCP port.
start() ->
    Us = self(),
    spawn(fun() ->
        {ok, _} = application:ensure_all_started(elixir),
        {ok, _} = 'Elixir.Registry':start_link([{keys, duplicate}, {name, ?REGISTRY}]),
        {ok, Listener} = gen_tcp:listen(0, [binary, {ip, {127, 0, 0, 1}}, {active, false}, {nodelay, true}, {backlog, 1024}]),
        spawn_link(fun() -> accept(Listener) end),
        register(?WORKER, self()),
        {ok, Port} = inet:port(Listener),
        Us ! {port, Port},
        worker()
    end),
    receive {port, Port} -> Port end.

worker() ->
    receive
        {forward_to_local, Topic, #{topic := Topic, event := Event, payload := #{text := Text}}, _} ->
            Frame = frame(["[null,null,\"", Topic, "\",\"", Event, "\",{\"text\":\"", Text, "\"}]"]),
            'Elixir.Registry':dispatch(?REGISTRY, Topic, fun(Entries) -> [Socket ! {push, Frame} || {_, {fastlane, Socket}} <- Entries], ok end),
            worker()
    end.

frame(Text) ->
    case iolist_size(Text) of
        Size when Size < 126 -> iolist_to_binary([<<1:1, 0:3, 1:4, 0:1, Size:7>>, Text]);
        Size when Size < 65536 -> iolist_to_binary([<<1:1, 0:3, 1:4, 0:1, 126:7, Size:16>>, Text])
    end.

accept(Listener) ->
    {ok, Socket} = gen_tcp:accept(Listener),
    Pid = spawn(fun() -> receive go -> upgrade(Socket, <<>>) end end),
    ok = gen_tcp:controlling_process(Socket, Pid),
    Pid ! go,
    accept(Listener).

%% browsers.c always sends the same key.
upgrade(Socket, Request) ->
    case binary:match(Request, <<"\r\n\r\n">>) of
        nomatch ->
            {ok, More} = gen_tcp:recv(Socket, 0),
            upgrade(Socket, <<Request/binary, More/binary>>);
        _ ->
            ok = gen_tcp:send(Socket, <<"HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
                                        "Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n">>),
            ok = inet:setopts(Socket, [{active, true}]),
            socket(Socket)
    end.

socket(Socket) ->
    receive
        {push, Frame} ->
            ok = gen_tcp:send(Socket, Frame),
            socket(Socket);
        {tcp, Socket, <<1:1, 0:3, 1:4, 1:1, Size:7, 0:32, Join:Size/binary>>} ->
            <<"[\"1\",\"1\",\"bench:room\",\"phx_join\",{}]">> = Join,
            {ok, _} = gen_server:start_link(?MODULE, {<<"bench:room">>, self()}, []),
            ok = gen_tcp:send(Socket, frame(<<"[\"1\",\"1\",\"bench:room\",\"phx_reply\",{\"status\":\"ok\",\"response\":{}}]">>)),
            socket(Socket);
        {tcp_closed, Socket} -> exit(shutdown)
    end.

%% The process of a channel.
init({Topic, Socket}) ->
    {ok, _} = 'Elixir.Registry':register(?REGISTRY, Topic, {fastlane, Socket}),
    {ok, #{topic => Topic, socket => Socket}}.

handle_call(_, _, S) -> {reply, ok, S}.
handle_cast(_, S) -> {noreply, S}.
