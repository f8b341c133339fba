%% Records one connection to a node. The dialler uses the tap's `port', or its `epmd_port' as its epmd.
%% That epmd changes only the port in the answers of the real one. The tap ends with the process that started it.
-module(wire_tap).
-export([start/1, bytes/2, flags/2]).

-define(LOOPBACK, {127, 0, 0, 1}).
-define(OPTIONS, [binary, {active, false}, {nodelay, true}]).

start(NodePort) ->
    Table = ets:new(?MODULE, [public, duplicate_bag]),
    Port = listen(NodePort, fun(Side, Bytes) -> ets:insert(Table, {Side, Bytes}), Bytes end),
    Redirect = fun(acceptor, <<$w, 0, Found:16, Rest/binary>>) when Found =:= NodePort -> <<$w, 0, Port:16, Rest/binary>>;
                  (_, Bytes) -> Bytes
               end,
    #{table => Table, port => Port, epmd_port => listen(target:epmd_port(), Redirect)}.

%% Returns what the `dialler' or the `acceptor' has sent so far.
bytes(#{table := Table}, Side) -> << <<Bytes/binary>> || {_, Bytes} <- ets:lookup(Table, Side) >>.

%% Waits for the flags of that side's handshake.
flags(Tap, Side) -> target:wait(fun() -> find_flags(bytes(Tap, Side)) end).

find_flags(<<_:16, $N, Flags:64, _/binary>>) -> {true, Flags};
find_flags(<<Size:16, _Status:Size/binary, Rest/binary>>) -> find_flags(Rest);
find_flags(_) -> false.

listen(To, Filter) ->
    {ok, Listener} = gen_tcp:listen(0, [{ip, ?LOOPBACK} | ?OPTIONS]),
    spawn(fun() -> accept(Listener, To, Filter) end),
    {ok, Port} = inet:port(Listener),
    Port.

accept(Listener, To, Filter) ->
    case gen_tcp:accept(Listener) of
        {ok, Dialler} ->
            spawn(fun() -> accept(Listener, To, Filter) end),
            {ok, Acceptor} = gen_tcp:connect(?LOOPBACK, To, ?OPTIONS),
            spawn(fun() -> copy(acceptor, Acceptor, Dialler, Filter) end),
            copy(dialler, Dialler, Acceptor, Filter);
        {error, _} ->
            ok
    end.

copy(Side, From, To, Filter) ->
    case gen_tcp:recv(From, 0) of
        {ok, Bytes} ->
            _ = gen_tcp:send(To, Filter(Side, Bytes)),
            copy(Side, From, To, Filter);
        {error, _} ->
            gen_tcp:close(To)
    end.
