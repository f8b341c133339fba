%% For sidecar_SUITE: a carrier that a sidecar does not know (-proto_dist own), and an epmd module that has the port of $OWN_PORT for all nodes.
-module(own_dist).
-export([listen/2, accept/1, accept_connection/5, setup/5, close/1, select/1]).
-export([start_link/0, register_node/3, port_please/2, listen_port_please/2, address_please/3]).

listen(Name, Host) -> inet_tcp_dist:listen(Name, Host).
accept(Listener) -> inet_tcp_dist:accept(Listener).
accept_connection(Acceptor, Socket, Own, Allowed, SetupTime) -> inet_tcp_dist:accept_connection(Acceptor, Socket, Own, Allowed, SetupTime).
setup(Node, Type, Own, NameKind, SetupTime) -> inet_tcp_dist:setup(Node, Type, Own, NameKind, SetupTime).
close(Listener) -> inet_tcp_dist:close(Listener).
select(Node) -> inet_tcp_dist:select(Node).

start_link() -> ignore.
register_node(_, _, _) -> {ok, 7}.
port_please(_, _) -> {port, port(), 5}.
listen_port_please(_, _) -> {ok, port()}.
address_please(_, Host, Family) -> inet:getaddr(Host, Family).

port() -> list_to_integer(os:getenv("OWN_PORT")).
