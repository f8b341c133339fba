%% Puts one node behind a slow link, without root. The node uses epmd_port/1 as its epmd. All its
%% connections then pass TCP relays on loopback, which change no byte. A link is fast at first, and
%% accepts connections until the process that started it exits.
-module(slow_link).
-export([start/1, epmd_port/1, relay/2, set_rate/2, delay_connections/2]).

-define(LOOPBACK, {127, 0, 0, 1}).
-define(RATE, 1).
-define(DELAY, 2).
-define(CATCH_UP_US, 100000). % how much lost time a relay makes up for

%% With loopback's segments of 64 KB, the sender's kernel would buffer megabytes, and hide a loss.
-define(ETHERNET_SEGMENTS, {raw, 6, 2, <<1400:32/native>>}). % IPPROTO_TCP, TCP_MAXSEG

%% The sender's kernel buffers a few times Window bytes. A small window limits the speed.
start(Window) ->
    Options = [binary, {active, false}, {nodelay, true}, {exit_on_close, false},
               {recbuf, Window}, {buffer, Window}, ?ETHERNET_SEGMENTS],
    Link = #{settings => atomics:new(2, []), owner => self(), options => Options},
    Link#{epmd_port => listen(Link, fun(Socket) -> serve_epmd(Link, Socket) end)}.

epmd_port(#{epmd_port := Port}) -> Port.

%% Limits what the node receives on each connection.
set_rate(#{settings := Settings}, BytesPerSecond) -> atomics:put(Settings, ?RATE, BytesPerSecond).

%% From now on, a new connection passes nothing for this long.
delay_connections(#{settings := Settings}, Ms) -> atomics:put(Settings, ?DELAY, Ms).

%% Returns a port through which the node reaches a local server.
relay(Link, Port) ->
    listen(Link, fun(Near) -> join(Link, Near, connect_late(Link, Port)) end).

%% ---- epmd

serve_epmd(Link, Node) ->
    Epmd = connect(Link, target:epmd_port()),
    case gen_tcp:recv(Node, 2) of
        {ok, <<Size:16>>} ->
            {ok, Request} = gen_tcp:recv(Node, Size),
            ok = gen_tcp:send(Epmd, [<<Size:16>>, redirect_registration(Link, Request)]),
            [redirect_look_up(Link, Epmd, Node) || binary:first(Request) =:= $z],
            join(Link, Node, Epmd);
        {error, _} ->
            ok
    end.

redirect_registration(Link, <<$x, Port:16, Rest/binary>>) ->
    Relay = listen(Link, fun(Far) -> join(Link, connect_late(Link, Port), Far) end),
    <<$x, Relay:16, Rest/binary>>;
redirect_registration(_, Request) ->
    Request.

redirect_look_up(Link, Epmd, Node) ->
    case gen_tcp:recv(Epmd, 0) of
        {ok, <<$w, 0, Port:16, Rest/binary>>} ->
            gen_tcp:send(Node, <<$w, 0, (relay(Link, Port)):16, Rest/binary>>);
        {ok, Unknown} ->
            gen_tcp:send(Node, Unknown)
    end.

%% ---- connections

listen(#{owner := Owner, options := Options}, Serve) ->
    {ok, Listener} = gen_tcp:listen(0, [{ip, ?LOOPBACK}, {backlog, 512} | Options]),
    {ok, Port} = inet:port(Listener),
    ok = gen_tcp:controlling_process(Listener, Owner),
    spawn(fun() -> accept(Listener, Serve) end),
    Port.

accept(Listener, Serve) ->
    case gen_tcp:accept(Listener) of
        {ok, Socket} ->
            spawn(fun() -> accept(Listener, Serve) end),
            Serve(Socket);
        {error, _} ->
            ok
    end.

connect_late(#{settings := Settings} = Link, Port) ->
    timer:sleep(atomics:get(Settings, ?DELAY)),
    connect(Link, Port).

connect(#{options := Options}, Port) ->
    case gen_tcp:connect(?LOOPBACK, Port, Options) of
        {ok, Socket} -> Socket;
        {error, Reason} -> exit(Reason)
    end.

join(#{settings := Settings}, Near, Far) ->
    {_, Ref} = spawn_monitor(fun() -> copy(Near, Far, fun() -> 0 end, now_us()) end),
    copy(Far, Near, fun() -> atomics:get(Settings, ?RATE) end, now_us()),
    receive {'DOWN', Ref, _, _, _} -> ok end.

copy(From, To, GetRate, FreeAt) ->
    case gen_tcp:recv(From, 0) of
        {ok, Bytes} ->
            _ = gen_tcp:send(To, Bytes),
            copy(From, To, GetRate, occupy(byte_size(Bytes), GetRate(), FreeAt));
        {error, _} ->
            gen_tcp:shutdown(To, write)
    end.

occupy(_, 0, FreeAt) ->
    FreeAt;
occupy(Size, Rate, FreeAt) ->
    Now = now_us(),
    Until = max(FreeAt, Now - ?CATCH_UP_US) + Size * 1000000 div Rate,
    timer:sleep(max(0, Until - Now) div 1000),
    Until.

now_us() -> erlang:monotonic_time(microsecond).
