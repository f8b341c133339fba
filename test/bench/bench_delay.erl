%% Puts distance between nodes of one machine. A node with `-epmd_module bench_delay' makes each of
%% its connections through a relay, which delays all bytes by 25 ms in each direction.
-module(bench_delay).
-export([start_link/0, register_node/3, listen_port_please/2, address_please/3, names/1]).
-export([port_please/2]).

-define(ONE_WAY_MS, 25).
-define(LOOPBACK, {127, 0, 0, 1}).
-define(OPTIONS, [binary, {active, false}, {nodelay, true}, {ip, ?LOOPBACK}]).

-spec start_link() -> term().
start_link() -> erl_epmd:start_link().

-spec register_node(string(), inet:port_number(), atom()) -> term().
register_node(Name, Port, Driver) -> erl_epmd:register_node(Name, Port, Driver).

-spec listen_port_please(string(), string()) -> term().
listen_port_please(Name, Host) -> erl_epmd:listen_port_please(Name, Host).

-spec address_please(string(), string(), inet | inet6) -> term().
address_please(Name, Host, Family) -> erl_epmd:address_please(Name, Host, Family).

-spec names(string()) -> term().
names(Host) -> erl_epmd:names(Host).

-spec port_please(string(), inet:ip_address()) -> {port, inet:port_number(), pos_integer()}.
port_please(Name, Host) ->
    {port, Port, Version} = erl_epmd:port_please(Name, Host),
    {port, proc_lib:start(erlang, apply, [fun relay/1, [Port]]), Version}.

-spec relay(inet:port_number()) -> no_return().
relay(Port) ->
    {ok, Listener} = gen_tcp:listen(0, ?OPTIONS),
    proc_lib:init_ack(element(2, inet:port(Listener))),
    {ok, Near} = gen_tcp:accept(Listener),
    {ok, Far} = gen_tcp:connect(?LOOPBACK, Port, ?OPTIONS),
    spawn_link(fun() -> read(Far, spawn_link(fun() -> write(Near) end)) end),
    read(Near, spawn_link(fun() -> write(Far) end)).

-spec read(gen_tcp:socket(), Writer :: pid()) -> no_return().
read(Socket, Writer) ->
    case gen_tcp:recv(Socket, 0) of
        {ok, Bytes} -> Writer ! {now_ms() + ?ONE_WAY_MS, Bytes};
        {error, _} -> exit(shutdown)
    end,
    read(Socket, Writer).

-spec write(gen_tcp:socket()) -> no_return().
write(Socket) ->
    receive
        {DueMs, Bytes} ->
            timer:sleep(max(0, DueMs - now_ms())),
            _ = gen_tcp:send(Socket, Bytes),
            write(Socket)
    end.

-spec now_ms() -> integer().
now_ms() -> erlang:monotonic_time(millisecond).
