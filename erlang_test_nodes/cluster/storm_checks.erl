%% What has to hold after a storm. The checks run on the control node, and return their faults.
-module(storm_checks).
-include("conformance.hrl").
-include("storm.hrl").
-export([await_agreement/2, await_counts/1, deliveries/2]).
-export_type([fault/0, counts/0]).

-type cluster() :: storm_cluster:cluster().
-type role() :: storm_cluster:role().
-type fault() :: {Subject :: term(), Difference :: term()}.
-type counts() :: [{role(), term(), term()}].

%% Discovery may pause for 30 s, and global repairs some faults only after a while.
-define(AGREEMENT_MS, 60000).
-define(CHECK_PAUSE_MS, 200).
-define(GAUGES, "^hermod_((?:processes|evaluations_running|evaluation_memory_bytes|traces|"
                "half_open_connections|pg_\\w+s|global_\\w+s|chat_users|user_list_nodes|"
                "pubsub_(?:topics|patterns|subscriptions|nodes|queued_bytes)|"
                "channels_(?:browsers|joined|topics))(?:\\{.*\\})?) (\\S+)$").

%% Waits until all checks pass in one round. Otherwise returns the faults of the first that fails.
-spec await_agreement(cluster(), counts() | unknown) -> [fault()].
await_agreement(Cluster, Counts) -> check_again(Cluster, Counts, erlang:monotonic_time(millisecond)).

-spec check_again(cluster(), counts() | unknown, integer()) -> [fault()].
check_again(Cluster, Counts, Began) ->
    timer:sleep(?CHECK_PAUSE_MS),
    Elapsed = erlang:monotonic_time(millisecond) - Began,
    ProbeMs = 300 + Elapsed div 4, % an early probe may be lost, and a busy machine needs longer
    case first_faults(checks(Cluster, Counts, ProbeMs), Cluster) of
        [_ | _] when Elapsed < ?AGREEMENT_MS -> check_again(Cluster, Counts, Began);
        Faults -> Faults
    end.

-spec checks(cluster(), counts() | unknown, pos_integer()) -> [fun((cluster()) -> list())].
checks(#{kind := beam}, _, _) ->
    [fun connections/1, fun names/1];
checks(#{kind := hermod}, Counts, ProbeMs) ->
    [fun connections/1, fun names/1, fun groups/1, fun users/1, fun presences/1, fun answers/1,
     fun(Cluster) -> deliveries(Cluster, ProbeMs) end
     | [fun(Cluster) -> compare(counts, Counts, counts(Cluster)) end || Counts =/= unknown]].

%% Each check has its own process, so that it gets no late message of an earlier one.
-spec first_faults([fun((cluster()) -> list())], cluster()) -> [fault()].
first_faults([], _) ->
    [];
first_faults([Check | Others], Cluster) ->
    {_, Monitor} = spawn_monitor(fun() -> exit({shutdown, catch lists:flatten(Check(Cluster))}) end),
    receive
        {'DOWN', Monitor, process, _, {shutdown, []}} -> first_faults(Others, Cluster);
        {'DOWN', Monitor, process, _, {shutdown, [_ | _] = Faults}} -> Faults;
        {'DOWN', Monitor, process, _, Reason} -> [{Check, Reason}]
    end.

%% Returns the counts of a healthy cluster, once two rounds of checks have seen the same.
-spec await_counts(cluster()) -> counts().
await_counts(#{kind := beam} = Cluster) ->
    ?assertEqual([], await_agreement(Cluster, unknown)),
    [];
await_counts(Cluster) ->
    Read = fun() -> ?assertEqual([], await_agreement(Cluster, unknown)), counts(Cluster) end,
    target:wait(fun() ->
        Counts = Read(),
        Read() =:= Counts andalso {true, Counts}
    end, ?AGREEMENT_MS).

%% ---- agreement

-spec connections(cluster()) -> list().
connections(Cluster) ->
    Nodes = fun(Roles) -> [storm_cluster:node_of(Cluster, Role) || Role <- Roles] end,
    Hidden = run(Cluster, t3, erlang, nodes, [connected]) -- [node()],
    [compare({connected, t3}, Nodes(?VISIBLE), Hidden)
     | [[compare({connected, Role}, Nodes(?VISIBLE -- [Role]), Connected),
         compare({synced, Role}, Nodes(?VISIBLE -- [Role]), Synced)]
        || Role <- ?VISIBLE, {Connected, Synced} <- [mesh:seen_from(storm_cluster:node_of(Cluster, Role))]]].

%% Each name belongs to a living process, on the node that has registered it.
-spec names(cluster()) -> list().
names(Cluster) ->
    Table = fun(Role) ->
        [{Name, run(Cluster, Role, global, whereis_name, [Name])}
         || Name <- run(Cluster, Role, global, registered_names, [])]
    end,
    Nodes = [storm_cluster:node_of(Cluster, Role) || Role <- ?VISIBLE],
    Names = Table(b1),
    Living = [{Name, node(Pid)} || {Name, Pid} <- Names, is_pid(Pid),
                                   erpc:call(node(Pid), erlang, is_process_alive, [Pid], ?PATIENCE)],
    [compare({names, b1}, [chat | ?VISIBLE], [Name || {Name, _} <- Names]),
     compare(holders, lists:zip(?VISIBLE, Nodes), lists:keydelete(chat, 1, Living)),
     compare(chat_is_alive, true, lists:keymember(chat, 1, Living)),
     [compare({names, Role}, Names, Table(Role)) || Role <- ?VISIBLE -- [b1]],
     compare({names, t3}, [], Table(t3)),
     compare(lock_is_free, true, run(Cluster, b1, mesh, probe_lock, [Nodes]))].

-spec groups(cluster()) -> list().
groups(Cluster) ->
    Members = fun(Role, Scope, Group) -> run(Cluster, Role, pg, get_members, [Scope, Group]) end,
    [[group(Cluster, Scope, Group, Homes)
      || {Scope, Group, Homes} <- [{pg, all, ?BEAMS}, {pg, chats, ?TARGETS},
                                   {pg, {hermes, 'Elixir.Hermes.PubSub'}, ?ROLES},
                                   {'Elixir.Phoenix.PubSub', 'Elixir.App.PubSub.Adapter', ?ROLES}]],
     [views(Cluster, pg, Target, Members(Target, pg, all)) || Target <- ?TARGETS]].

%% The group has one member on each of its homes.
-spec group(cluster(), atom(), term(), [role()]) -> list().
group(Cluster, Scope, Group, Homes) ->
    Local = [{Role, Pid} || Role <- ?ROLES, Pid <- run(Cluster, Role, pg, get_local_members, [Scope, Group])],
    {Roles, Pids} = lists:unzip(Local),
    [compare({homes, Group}, Homes, Roles)
     | [compare({members, Group, Role}, Pids, run(Cluster, Role, pg, get_members, [Scope, Group]))
        || Role <- ?ROLES]].

%% A hidden node has a list of its own.
-spec users(cluster()) -> list().
users(Cluster) ->
    Ids = fun(Role) -> [Id || #{id := Id} <- call(Cluster, Role, user_list, get_users)] end,
    Shared = [storm_app:key([Beam]) || Beam <- ?BEAMS] ++ clients(?VISIBLE_TARGETS),
    [compare({users, t3}, clients([t3]), Ids(t3))
     | [compare({users, Role}, Shared, Ids(Role)) || Role <- ?VISIBLE]].

-spec presences(cluster()) -> list().
presences(Cluster) ->
    Refs = fun(Presences) -> [{Key, Ref} || {Key, #{phx_ref := Ref}} <- Presences] end,
    Lists = [{Role, Refs(call(Cluster, Role, ?TRACKER, {list, ?ROOM}))} || Role <- ?TARGETS]
        ++ [{Role, Refs(run(Cluster, Role, tracker_replica, list, [?SHARD, ?ROOM]))} || Role <- ?BEAMS],
    {t1, Present} = hd(Lists),
    Keys = [storm_app:key([Beam]) || Beam <- ?BEAMS] ++ [storm_app:key([page, Role]) || Role <- ?TARGETS],
    [compare({presences, t1}, Keys ++ clients(?TARGETS), [Key || {Key, _} <- Present]),
     [compare({presences, Role}, Present, List) || {Role, List} <- Lists],
     [compare({page, Role}, Present, storm_page:shown(Role)) || Role <- ?TARGETS],
     [views(Cluster, ?TRACKER, Role, Present) || Role <- ?TARGETS]].

-spec clients([role()]) -> [binary()].
clients(Targets) -> [storm_app:key([Beam, Target]) || Beam <- ?BEAMS, Target <- Targets].

%% What the clients of a service have derived from its notifications.
-spec views(cluster(), atom(), role(), list()) -> list().
views(Cluster, Service, Target, Expected) ->
    [compare({view, Client}, Expected, run(Cluster, Beam, storm_app, view, [Client]))
     || Beam <- ?BEAMS, Client <- [{Service, Target, Beam}]].

%% ---- services

-spec answers(cluster()) -> list().
answers(Cluster) -> [answers(Cluster, Role) || Role <- ?TARGETS].

-spec answers(cluster(), role()) -> list().
answers(Cluster, Role) ->
    Node = storm_cluster:node_of(Cluster, Role),
    Name = hd(string:split(atom_to_list(Node), "@")),
    Registered = target:epmd_names(),
    Children = call(Cluster, Role, hermod_sup, which_children),
    Task = fun() -> 'Elixir.Task':await('Elixir.Task.Supervisor':async({'Elixir.Tasks', Node}, erlang, node, [])) end,
    [compare({What, Role}, Expected, Actual) || {What, Expected, Actual} <- [
        {ping, pong, net_adm:ping(Node)},
        {epmd, true, lists:keymember(Name, 1, Registered)},
        {stopped_children, [], [Id || {Id, Pid, _, _} <- Children, not is_pid(Pid)]},
        {rex, Node, call(Cluster, Role, rex, {call, erlang, node, [], user})},
        {user, ok, erpc:call(Node, given:shell_fun("io:put_chars(user, \"\")"), ?PATIENCE)},
        {task, Node, erpc:call(storm_cluster:node_of(Cluster, b1), Task, ?PATIENCE)},
        {traces, [], call(Cluster, Role, tracer, list)},
        {message_handler, true, is_map(sys:get_state({message_handler, Node}, ?PATIENCE))},
        {ready, <<"200">>, binary:part(http_get(Cluster, Role, "/ready"), 9, 3)}]].

-spec deliveries(cluster(), timeout()) -> [fault()].
deliveries(Cluster, TimeoutMs) ->
    {Expected, Actual} = storm_probes:send_all(Cluster, TimeoutMs),
    compare(deliveries, Expected, Actual).

%% ---- counts

-spec counts(cluster()) -> counts().
counts(Cluster) ->
    Sessions = run(Cluster, b1, 'Elixir.Registry', count, ['Elixir.Conformance.PubSub']),
    [{b1, socket_subscriptions, Sessions}
     | [{Role, What, Count} || Role <- ?TARGETS, {What, Count} <- counts(Cluster, Role)]].

-spec counts(cluster(), role()) -> [{term(), term()}].
counts(#{mesh := Mesh} = Cluster, Role) ->
    #{ospid := OsPid, node := Node} = mesh:target_of(Mesh, Role),
    {ok, Descriptors} = file:list_dir(lists:concat(["/proc/", OsPid, "/fd"])),
    Metrics = http_get(Cluster, Role, "/metrics"),
    {match, Gauges} = re:run(Metrics, ?GAUGES, [global, multiline, {capture, all_but_first, binary}]),
    CountTies = given:shell_fun(
        "[{{Name, Kind}, length(Ties)} || Name <- registered(),"
        "                                 {Kind, Ties} <- process_info(whereis(Name), [links, monitors])]"),
    [{descriptors, length(Descriptors)} | [{Name, Value} || [Name, Value] <- Gauges]]
        ++ lists:sort(lists:map(fun allow_range/1, erpc:call(Node, CountTies, ?PATIENCE))).

%% user_list has up to two monitors for each peer, depending on which of the two began their exchange.
-spec allow_range({term(), non_neg_integer()}) -> {term(), non_neg_integer() | boolean()}.
allow_range({{user_list, monitors} = What, Count}) -> {What, Count =< 2 * length(?ROLES)};
allow_range(Exact) -> Exact.

%% ---- helpers

%% The order of a list does not matter.
-spec compare(term(), term(), term()) -> [fault()].
compare(Subject, Expected, Actual) when is_list(Expected), is_list(Actual) ->
    [{Subject, #{missing => Expected -- Actual, unexpected => Actual -- Expected}}
     || lists:sort(Expected) =/= lists:sort(Actual)];
compare(Subject, Expected, Actual) ->
    [{Subject, #{expected => Expected, actual => Actual}} || Expected =/= Actual].

-spec run(cluster(), role(), module(), atom(), list()) -> term().
run(Cluster, Role, Module, Function, Args) ->
    erpc:call(storm_cluster:node_of(Cluster, Role), Module, Function, Args, ?PATIENCE).

-spec call(cluster(), role(), atom(), term()) -> term().
call(Cluster, Role, Name, Request) -> given:call({Name, storm_cluster:node_of(Cluster, Role)}, Request).

-spec http_get(cluster(), role(), string()) -> binary().
http_get(Cluster, Role, Path) ->
    Port = storm_cluster:port_of(Cluster, metrics, Role),
    {ok, Socket} = gen_tcp:connect({127, 0, 0, 1}, Port, [binary, {active, false}], ?PATIENCE),
    ok = gen_tcp:send(Socket, ["GET ", Path, " HTTP/1.0\r\nHost: localhost\r\n\r\n"]),
    read_to_end(Socket, <<>>).

-spec read_to_end(gen_tcp:socket(), binary()) -> binary().
read_to_end(Socket, Read) ->
    case gen_tcp:recv(Socket, 0, ?PATIENCE) of
        {ok, Bytes} -> read_to_end(Socket, <<Read/binary, Bytes/binary>>);
        {error, closed} -> gen_tcp:close(Socket), Read
    end.
