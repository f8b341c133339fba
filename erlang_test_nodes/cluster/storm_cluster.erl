%% Starts and stops the nodes of a storm. They form a mesh, so their links can be cut.
%%
%%   b1, b2   BEAMs with the application (storm_app). b1 serves the browsers' topics
%%   t1       a daemon that names the other visible nodes with --connect
%%   t2       a daemon that finds the other nodes with --discover
%%   t3       a hidden daemon, which does the same
%%
%% The mesh's control node has the browsers (storm_page), and runs the checks.
%% If the target is a BEAM, t1 to t3 only connect and hold their global names.
-module(storm_cluster).
-include("conformance.hrl").
-include("storm.hrl").
-export([reserve_ports/0, start/2, restart/3, stop/1, node_of/2, port_of/3]).
-export_type([cluster/0, role/0, ports/0]).

-type role() :: b1 | b2 | t1 | t2 | t3.
-type ports() :: #{{channels | metrics, role()} => inet:port_number()}.
-type cluster() :: #{mesh := map(), kind := beam | hermod, nodes := #{role() => node()},
                     ports := ports()}.

-define(REPLICA, "pubsub=App.PubSub,broadcast_period=100,max_silent_periods=4,down_period=2500").

%% A daemon keeps its ports when it restarts, so that browsers find it again.
-spec reserve_ports() -> ports().
reserve_ports() ->
    maps:from_list([{{Use, Role}, target:free_port()} || Use <- [channels, metrics], Role <- ?TARGETS]).

-spec start(ports(), TickSeconds :: pos_integer()) -> cluster().
start(Ports, TickSeconds) ->
    Mesh = mesh:start(?BEAMS, #{host => "localhost", ticktime => TickSeconds}),
    "b1" ++ Suffix = atom_to_list(mesh:node_of(Mesh, b1)),
    Nodes = maps:from_list([{Role, list_to_atom(atom_to_list(Role) ++ Suffix)} || Role <- ?ROLES]),
    Beams = #{mesh => Mesh, kind => target:kind(), nodes => Nodes, ports => Ports},
    mesh:join(Mesh, ?BEAMS),
    lists:foreach(fun(Role) -> start_application(Beams, Role) end, ?BEAMS),
    await_members(Mesh),
    Cluster = lists:foldl(fun add_target/2, Beams, ?TARGETS),
    [?ON(mesh:control(Mesh), storm_page:open_all(Cluster)) || target:kind() =:= hermod],
    Cluster.

%% Each target joins before the next one starts. A storm's restarts do not wait for that.
-spec add_target(role(), cluster()) -> cluster().
add_target(Role, Before) ->
    #{mesh := Mesh} = Cluster = add(Role, Before),
    await_members(Mesh),
    Cluster.

%% OTP's global can lose a name that is registered while a node joins.
-spec await_members(map()) -> true.
await_members(Mesh) ->
    Members = mesh:roles(Mesh) -- [t3],
    mesh:whole(Mesh, Members),
    target:wait(fun() -> Members -- proplists:get_keys(mesh:names(Mesh, Members)) =:= [] end).

%% Fails if the node had already exited, or does not stop cleanly.
-spec restart(cluster(), role(), kill | term) -> cluster().
restart(#{mesh := Mesh} = Cluster, Role, Signal) ->
    #{name := Name} = Old = mesh:target_of(Mesh, Role),
    target:sigcont(Old),
    case Signal of
        kill -> target:kill(Old), ?assertEqual({Role, 128 + 9}, {Role, target:await_exit(Old)});
        term -> ?assertEqual({Role, 0}, {Role, target:shutdown(Old)})
    end,
    Epmd = wires:plug(mesh:wires(Mesh), Name),
    target:wait(fun() -> not lists:keymember(Name, 1, target:epmd_names(Epmd)) end),
    add(Role, Cluster).

-spec stop(cluster()) -> ok.
stop(#{mesh := Mesh}) -> mesh:stop(Mesh).

-spec node_of(cluster(), role()) -> node().
node_of(#{nodes := Nodes}, Role) -> maps:get(Role, Nodes).

-spec port_of(cluster(), channels | metrics, role()) -> inet:port_number().
port_of(#{ports := Ports}, Use, Role) -> maps:get({Use, Role}, Ports).

-spec add(role(), cluster()) -> cluster().
add(Role, #{mesh := Mesh, kind := Kind} = Before) ->
    IsDaemon = Kind =:= hermod andalso lists:member(Role, ?TARGETS),
    Args = [Arg || IsDaemon, Arg <- services(Before, Role) ++ membership(Before, Role)],
    Cluster = Before#{mesh := mesh:add(Mesh, Role, #{hidden => Role =:= t3, args => Args})},
    [start_application(Cluster, Role) || not IsDaemon],
    Cluster.

-spec start_application(cluster(), role()) -> ok.
start_application(#{mesh := Mesh} = Cluster, Role) ->
    ?ON(mesh:target_of(Mesh, Role), storm_app:start(Cluster, Role)).

-spec services(cluster(), role()) -> [string()].
services(Cluster, Role) ->
    Address = fun(Use) -> "127.0.0.1:" ++ integer_to_list(port_of(Cluster, Use, Role)) end,
    OnB1 = fun(Name) -> lists:flatten(io_lib:format("{~p, ~p}", [Name, node_of(Cluster, b1)])) end,
    ["--listen", "127.0.0.1", "--metrics", Address(metrics), "--bus", "hermes",
     "--task-supervisor", "Tasks", "--user-list-interval", "1",
     "--pg-join", "pg/chats=message_server", "--phoenix-presence", "Web.Presence," ?REPLICA,
     "--channels", Address(channels), "--channel", "news:*", "--channel", "room:*=" ++ OnB1(rooms),
     "--channels-socket", "/live=" ++ OnB1(?SOCKET)].

-spec membership(cluster(), role()) -> [string()].
membership(Cluster, t1) ->
    Others = [atom_to_list(node_of(Cluster, Role)) || Role <- ?VISIBLE -- [t1]],
    global_names(t1) ++ lists:append([["--connect", Node] || Node <- Others]);
membership(_, t2) ->
    global_names(t2) ++ ["--discover", "local-epmd:interval=0.5"];
membership(_, t3) ->
    ["--pg-scope", "pg", "--discover", "local-epmd:interval=0.5"].

%% One name is the node's own. For `chat', one daemon is the other's standby.
-spec global_names(role()) -> [string()].
global_names(Role) ->
    ["--register-global", "chat=message_server",
     "--register-global", atom_to_list(Role) ++ "=user_list"].
