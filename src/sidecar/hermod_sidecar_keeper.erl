%% @private
%% The process that keeps a sidecar connected to its VM, and tells it of the cluster. c_src/cli/daemon/sidecar.c is the other end.
%%
%% It does not exit at the first `nodedown'. `global' closes connections when a cluster splits,
%% and that would use up the supervisor's restarts.
-module(hermod_sidecar_keeper).
-export([await_predecessor/1, start_link/1]).
-export_type([connection/0, dialler/0]).

%% Each connection may take `limit_ms'. With `both', the VM dials if the node has not succeeded,
%% as when the node's certificate is good only for a server.
-type dialler() :: vm | node | both.
-type connection() :: #{vm := node(), node := node(), dialler := dialler(), limit_ms := timeout()}.

%% A node that shares groups has a port, which is 0 without a listener.
-type groups() :: {shared, inet:port_number()} | none.

-define(PREDECESSOR_MS, 5000).
-define(POLL_MS, 50).
-define(RETRY_MS, 500).
-define(MEMBERS_MS, 2000). % only a frozen or unreachable member takes that long
-define(PHOENIX, 'Elixir.Phoenix.PubSub').

%% The node of a killed child may still be stopping. Its connection must not pass for the new one.
-spec await_predecessor(node()) -> ok | {error, {sidecar, binary()}}.
await_predecessor(Node) ->
    await_gone(Node, hermod_deadline:new(?PREDECESSOR_MS)).

-spec await_gone(node(), hermod_deadline:deadline()) -> ok | {error, {sidecar, binary()}}.
await_gone(Node, Deadline) ->
    case {is_connected(Node), hermod_deadline:time_left(Deadline)} of
        {false, _} ->
            ok;
        {true, 0} ->
            Name = atom_to_binary(Node),
            {error, {sidecar, <<Name/binary, " is running already. Give sidecar another name">>}};
        {true, _} ->
            timer:sleep(?POLL_MS),
            _ = net_kernel:node_info(Node), % ends a connection whose socket is closed. ssl can keep that for five seconds
            await_gone(Node, Deadline)
    end.

%% The process sends {Pid, connected} to the caller for each connection. It exits with
%% {shutdown, noconnection} if the connection stays down.
-spec start_link(connection()) -> pid().
start_link(Connection) ->
    Owner = self(),
    proc_lib:spawn_link(fun() -> run(Owner, Connection) end).

-spec run(pid(), connection()) -> no_return().
run(Owner, Connection = #{limit_ms := LimitMs}) ->
    ok = net_kernel:monitor_nodes(true, [{node_type, all}]),
    monitor(process, net_kernel), % on OTP 28, its stop does not always bring a nodedown
    keep(Owner, Connection, hermod_deadline:new(LimitMs)).

-spec keep(pid(), connection(), hermod_deadline:deadline()) -> no_return().
keep(_, #{vm := Vm}, Deadline) when Vm =/= node() ->
    exit_when_named(Deadline);
keep(Owner, Connection = #{node := Node, dialler := Dialler, limit_ms := LimitMs}, Deadline) ->
    case is_connected(Node) orelse connect(Dialler, Node) of
        true ->
            _ = hermod_vm_dist:uses_tls() orelse gather_writes(Node),
            Groups = exchange_groups(Node),
            introduce(Node, Groups, nodes([this, connected])),
            _ = release_broadcasts(Node),
            Owner ! {self(), connected},
            case await_down(Node, Groups) of
                node -> keep(Owner, Connection, hermod_deadline:new(LimitMs));
                net_kernel -> exit_when_named(hermod_deadline:new(LimitMs))
            end;
        _ ->
            _ = hermod_deadline:time_left(Deadline) =:= 0 andalso exit({shutdown, noconnection}),
            keep(Owner, Connection, Deadline)
    end.

%% The VM has lost or changed its name, so the node's is wrong too. No start can succeed before the VM has a name again.
-spec exit_when_named(hermod_deadline:deadline()) -> no_return().
exit_when_named(Deadline) ->
    timer:sleep(?POLL_MS),
    _ = (is_alive() orelse hermod_deadline:time_left(Deadline) =:= 0) andalso exit({shutdown, noconnection}),
    exit_when_named(Deadline).

-spec connect(dialler(), node()) -> boolean() | ignored.
connect(vm, Node) -> net_kernel:connect_node(Node) =:= true orelse connect(node, Node);
connect(both, Node) -> connect(node, Node) orelse net_kernel:connect_node(Node);
connect(node, Node) -> receive {nodeup, Node, _} -> is_connected(Node) after ?RETRY_MS -> false end.

%% A call is three signals, and the VM would write each by itself. With `delay_send', it writes all
%% that it has in one system call. Over TLS it does so anyway.
%% net_kernel counts a connection as up a moment after nodes/1 does.
-spec gather_writes(node()) -> ok.
gather_writes(Node) ->
    case net_kernel:setopts(Node, [{delay_send, true}]) =:= {error, noconnection} andalso is_connected(Node) of
        true -> timer:sleep(1), gather_writes(Node);
        false -> ok
    end.

-spec await_down(node(), groups()) -> node | net_kernel.
await_down(Node, Groups) ->
    receive
        {nodedown, Node, _} -> node;
        {'DOWN', _, process, {net_kernel, _}, _} -> net_kernel;
        {nodedown, Other, _} -> tell(Node, {forget, Other}), await_down(Node, Groups);
        {nodeup, Other, _} -> introduce(Node, Groups, [Other]), await_down(Node, Groups)
    end.

%% A hidden node exchanges broadcasts and groups only with the nodes that it is connected to. So the node is told of each new VM.
%% Other sidecars connect to this VM in the same way. They are told the node's port, because there may be no epmd.
-spec introduce(node(), groups(), New :: [node()]) -> ok.
introduce(Node, Groups, New) ->
    _ = [tell(Node, {vm, Vm}) || Vm <- nodes(), lists:member(Vm, New)],
    Sidecars = [Other || Other <- nodes(hidden) -- [Node], Vm <- nodes([this, visible]), is_sidecar(Other, Vm),
                         lists:member(Other, New) orelse lists:member(Vm, New)],
    _ = [tell(Other, {sidecar, Node, Port}) || {shared, Port} <- [Groups], Other <- Sidecars],
    ok.

-spec is_sidecar(node(), Vm :: node()) -> boolean().
is_sidecar(Node, Vm) ->
    [Prefix, Host] = string:split(atom_to_list(Vm), "@"),
    lists:prefix(Prefix ++ "_", atom_to_list(Node)) andalso lists:suffix([$@ | Host], atom_to_list(Node)).

-spec tell(node(), term()) -> ok.
tell(Node, Request) ->
    _ = erlang:send({hermod_sidecar, Node}, {'$gen_cast', Request}, [noconnect]),
    ok.

%% Returns when the scopes of `pg' know each other's members, so that a later child's first broadcast
%% arrives. The node's scope asks, the VM's answers and asks, and the node's answers.
%% The first call has no timeout, because a node that is busy now still shares its groups. It ends with the connection.
-spec exchange_groups(node()) -> groups().
exchange_groups(Node) ->
    try gen_server:call({hermod_sidecar, Node}, scopes, infinity) of
        {Scopes = [_ | _], Port} ->
            Shared = [Scope || Scope <- Scopes, is_pid(whereis(Scope))],
            lists:foreach(fun await_server/1, [Server || Scope <- Shared, Server <- [{Scope, Node}, Scope, {Scope, Node}, Scope]]),
            {shared, Port};
        _ ->
            none
    catch
        exit:_ -> none
    end.

%% The node holds its broadcasts until it knows the members of Phoenix.PubSub that this VM knows. Its pool grows only after that.
-spec release_broadcasts(node()) -> groups().
release_broadcasts(Node) ->
    {Pid, Monitor} = spawn_monitor(fun() -> try await_members(Node) catch _:_ -> ok end end),
    receive {'DOWN', Monitor, _, _, _} -> ok after ?MEMBERS_MS -> demonitor(Monitor, [flush]), exit(Pid, kill) end,
    try gen_server:call({hermod_sidecar, Node}, release, infinity) catch exit:_ -> ok end,
    exchange_groups(Node).

%% It fails at once if either side has no such scope. The node never meets hidden nodes other than sidecars.
-spec await_members(node()) -> ok.
await_members(Node) ->
    Vms = nodes([this, visible]),
    Meets = fun(Other) -> Other =/= Node andalso lists:any(fun(Vm) -> Other =:= Vm orelse is_sidecar(Other, Vm) end, Vms) end,
    Members = [Pid || Group <- pg:which_groups(?PHOENIX), Pid <- pg:get_members(?PHOENIX, Group), Meets(node(Pid))],
    {Ref, Known} = gen_server:call({?PHOENIX, Node}, monitor, infinity),
    await_joins(Ref, Members -- lists:append(maps:values(Known))).

-spec await_joins(reference(), Missing :: [pid()]) -> ok.
await_joins(_, []) -> ok;
await_joins(Ref, Missing) -> receive {Ref, join, _, Pids} -> await_joins(Ref, Missing -- Pids) end.

-spec await_server(atom() | {atom(), node()}) -> ok.
await_server(Server) ->
    try sys:statistics(Server, get) of _ -> ok catch exit:_ -> ok end.

-spec is_connected(node()) -> boolean().
is_connected(Node) ->
    lists:member(Node, nodes(connected)).
