%% Shows how a server ends a TLS connection. OTP's ssl does not tell a close_notify from a cut, so a relay looks at the records.
%% TLS 1.2 shows the type of each.
-module(tls_end).
-include("conformance.hrl").
-export([is_clean/2]).

-define(ALERT, 21).

%% Fun gets the connected socket. Returns true if the server's last record is an alert.
is_clean(Port, Fun) ->
    {ok, _} = application:ensure_all_started(ssl),
    {ok, Listener} = gen_tcp:listen(0, [binary, {ip, loopback}]),
    {ok, RelayPort} = inet:port(Listener),
    Test = self(),
    spawn_link(fun() ->
        {ok, Client} = gen_tcp:accept(Listener),
        {ok, Server} = gen_tcp:connect({127, 0, 0, 1}, Port, [binary]),
        Test ! {from_server, relay(Client, Server, <<>>)}
    end),
    Options = [binary, {active, false}, {verify, verify_none}, {versions, ['tlsv1.2']}],
    {ok, Socket} = ssl:connect({127, 0, 0, 1}, RelayPort, Options, ?PATIENCE),
    Fun(Socket),
    ok = gen_tcp:close(Listener),
    last_type(?EXPECT({from_server, Bytes}, Bytes)) =:= ?ALERT.

relay(Client, Server, Seen) ->
    receive
        {tcp, Client, Bytes} ->
            _ = gen_tcp:send(Server, Bytes),
            relay(Client, Server, Seen);
        {tcp, Server, Bytes} ->
            _ = gen_tcp:send(Client, Bytes),
            relay(Client, Server, <<Seen/binary, Bytes/binary>>);
        {tcp_closed, Server} ->
            Seen
    end.

last_type(<<Type, _:16, Size:16, _:Size/binary>>) -> Type;
last_type(<<_:24, Size:16, _:Size/binary, Rest/binary>>) -> last_type(Rest).
