%% Nodes that find each other. Broadcast and multicast cross links between network namespaces that the suite creates, and BEAM nodes run the
%% original protocols (announcer.erl). Other cases cover Hermod's own strategies. Namespaces need root: without it, those cases are skipped.
-module(discovery_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

all() -> [{group, links}, {group, article}] ++ [{group, hermod_only} || target:kind() =:= hermod].

groups() ->
    [{links, [], [broadcast, gossip, gossip_secret, gossip_broadcast_only, nodefinder] ++ [Case || Case <- [secrets_differ, two_networks], target:kind() =:= hermod]},
     {article, [], [hello_world]},
     {hermod_only, [], [static, static_mandatory, static_timeout, hosts, local_epmd, local_stranger, dns, dns_changes, dns_no_room, dns_ipv6, dns_srv, kubernetes, kubernetes_names, kubernetes_troubles, tool, tool_lists, tool_fails, mistakes, config_file,
                        unready_pod_stays, unready_pod_of_hidden_node, unready_hidden_pod, unready_pod_without_prevention, unready_pod_without_mesh,
                        kubernetes_does_not_block, short_and_long, junk, elsewhere, flood]}].

init_per_group(links, C) ->
    Net = target:unique("hm"),
    case make_network(Net) of
        ok -> [{net, Net} | C];
        {error, Why} -> remove_network(Net), {skip, "needs root and network namespaces: " ++ Why}
    end;
init_per_group(_, C) -> C.
end_per_group(links, C) -> remove_network(?config(net, C));
end_per_group(_, _) -> ok.

end_per_testcase(_, C) ->
    case ?config(net, C) of
        undefined -> ok;
        Net -> [end_processes(Net, I) || I <- [1, 2, 3]]
    end.

%% ---- a network: three namespaces on one bridge, which is in a fourth

ns(Net, I) -> Net ++ "-" ++ integer_to_list(I).
address(I) -> "10.99.7." ++ integer_to_list(I).

make_network(Net) ->
    Hub = ns(Net, 0),
    sh([["ip netns add ", Hub], ["ip -n ", Hub, " link add bridge type bridge mcast_snooping 0"],
        ["ip -n ", Hub, " link set bridge up"]] ++
       lists:append([
           begin
               Ns = ns(Net, I), Leg = "leg" ++ integer_to_list(I),
               [["ip netns add ", Ns], ["ip -n ", Ns, " link set lo up"],
                ["ip -n ", Hub, " link add ", Leg, " type veth peer name eth0 netns ", Ns],
                ["ip -n ", Hub, " link set ", Leg, " master bridge up"],
                ["ip -n ", Ns, " address add ", address(I), "/24 brd + dev eth0"], ["ip -n ", Ns, " link set eth0 up"],
                %% the original protocols send along the default route
                ["ip -n ", Ns, " route add default dev eth0"]]
           end || I <- [1, 2, 3]])).

remove_network(Net) ->
    [begin end_processes(Net, I), os:cmd("ip netns del " ++ ns(Net, I) ++ " 2>&1") end || I <- [1, 2, 3, 0]],
    ok.

%% Kills the processes in the namespace, including an epmd, by their ids.
end_processes(Net, I) ->
    Pids = string:lexemes(os:cmd("ip netns pids " ++ ns(Net, I) ++ " 2>/dev/null"), "\n"),
    [os:cmd("kill -KILL " ++ Pid) || Pid <- Pids],
    Pids =:= [] orelse target:wait(fun() -> os:cmd("ip netns pids " ++ ns(Net, I)) =:= "" end).

sh([]) -> ok;
sh([Command | More]) ->
    case os:cmd(lists:flatten([Command, " 2>&1 && echo fine"])) of
        "fine\n" -> sh(More);
        Text -> {error, lists:flatten([Command, ": ", Text])}
    end.

%% ---- nodes in it

inside(Net, I, Program, Args) ->
    {"/bin/sh", ["-c", "exec ip netns exec \"$0\" \"$@\"", ns(Net, I), Program | Args]}.

start_inside(Net, I, {beam, Name}, Kind, Args) ->
    run_inside(Net, I, "erl", ["-noshell", "-noinput", "-name", Name, "-setcookie", target:cookie(), "-connect_all", "false",
                               "-pa", os:getenv("TEST_EBIN"), "-run", "announcer", "main", Kind | Args]);
start_inside(Net, I, {hermod, Name}, Kind, Args) ->
    run_inside(Net, I, target:hermod(), ["start", "--name", Name, "--cookie", target:cookie(), "--connect-all", "false",
                                         "--discover", lists:flatten([Kind, [":" || Args =/= []], lists:join(",", Args),
                                                                      [",group=255.255.255.255" || lists:member("broadcast-only", Args)]])]).

run_inside(Net, I, Program, Args) ->
    {Sh, All} = inside(Net, I, Program, Args),
    open_port({spawn_executable, Sh}, [{args, All}, stderr_to_stdout, {line, 1000}, exit_status, binary]).

%% Returns the nodes that this node is connected to, or no_answer while it is not running.
nodes_of(Net, I, Name) ->
    {Sh, All} = inside(Net, I, target:hermod(), ["rpc", "--timeout", "2000", "--cookie", target:cookie(), "--name",
                                                 target:unique("ask") ++ "@" ++ address(I), Name, "erlang", "nodes"]),
    case target:run(Sh, All) of
        {0, Out, _} -> lists:sort([string:trim(N, both, "'") || N <- string:lexemes(binary_to_list(Out), "[],\n")]);
        {_, _, _} -> no_answer
    end.

%% Each namespace has a target, and a BEAM that runs the original protocol.
names() ->
    [{I, Kind, atom_to_list(Role) ++ "@" ++ address(I)} || I <- [1, 2, 3], {Role, Kind} <- [{b, beam}, {t, target:kind()}]].

find_each_other(C, Kind, Args) ->
    Net = ?config(net, C),
    Names = names(),
    [start_inside(Net, I, {K, Name}, Kind, Args) || {I, K, Name} <- Names],
    [target:wait(fun() -> nodes_of(Net, I, Name) =/= no_answer end) || {I, _, Name} <- Names],
    All = lists:sort([Name || {_, _, Name} <- Names]),
    {Ms, _} = target:ms(fun() ->
        given:parallel([fun() -> await_nodes(Net, I, Name, All -- [Name]) end || {I, _, Name} <- Names])
    end),
    ct:log("~s: ~b ms after the last of six was up", [Kind, Ms]),
    Ms.

-spec await_nodes(string(), pos_integer(), string(), [string()]) -> true.
await_nodes(Net, I, Name, Want) ->
    target:wait(fun() -> Got = nodes_of(Net, I, Name), Got =:= Want orelse {Name, Got} end).

broadcast(C) -> ?assert(find_each_other(C, "broadcast", []) < 5000).
gossip(C) -> ?assert(find_each_other(C, "gossip", []) < 5000).
gossip_secret(C) -> ?assert(find_each_other(C, "gossip", ["secret=s3cret"]) < 5000).
gossip_broadcast_only(C) -> ?assert(find_each_other(C, "gossip", ["secret=s3cret", "broadcast-only"]) < 5000).
nodefinder(C) -> ?assert(find_each_other(C, "nodefinder", []) < 5000).

%% Two clusters share one network. The third node proves that the others' announcements arrived.
secrets_differ(C) ->
    Net = ?config(net, C),
    [A, B, X] = [atom_to_list(R) ++ "@" ++ address(I) || {R, I} <- [{t, 1}, {b, 2}, {t, 3}]],
    start_inside(Net, 1, {hermod, A}, "gossip", ["secret=one"]),
    start_inside(Net, 2, {beam, B}, "gossip", ["secret=one"]),
    Port = start_inside(Net, 3, {hermod, X}, "gossip", ["secret=two"]),
    target:wait(fun() -> nodes_of(Net, 1, A) =:= [B] end),
    await_port(Port, "discovery.foreign"),
    ?assertEqual([], nodes_of(Net, 3, X)).

%% The middle node is on two networks. It finds and is found on both, whatever its default route, unless it is restricted to one interface.
two_networks(C) ->
    Net = ?config(net, C),
    [Hub, Middle, Far] = [ns(Net, I) || I <- [0, 2, 3]],
    ok = sh([["ip -n ", Hub, " link add other type bridge mcast_snooping 0"], ["ip -n ", Hub, " link set other up"],
             ["ip -n ", Far, " link set eth0 down"]] ++
            lists:append([[["ip -n ", Hub, " link add far", I, " type veth peer name eth1 netns ", Ns],
                           ["ip -n ", Hub, " link set far", I, " master other up"],
                           ["ip -n ", Ns, " address add 10.99.8.", I, "/24 brd + dev eth1"], ["ip -n ", Ns, " link set eth1 up"]]
                          || {Ns, I} <- [{Middle, "2"}, {Far, "3"}]]) ++
            [["ip -n ", Far, " route add default dev eth1"]]),
    try
        [both_are_found(Net, Kind) || Kind <- ["gossip", "broadcast", "nodefinder"]]
    after
        sh([["ip -n ", Far, " link del eth1"], ["ip -n ", Middle, " link del eth1"], ["ip -n ", Hub, " link del other"],
            ["ip -n ", Far, " link set eth0 up"], ["ip -n ", Far, " route add default dev eth0"]])
    end.

both_are_found(Net, Kind) ->
    ct:log("~s", [Kind]),
    [Near, Middle, Far] = ["b@10.99.7.1", "t@10.99.7.2", "b@10.99.8.3"],
    start_inside(Net, 1, {beam, Near}, Kind, []),
    start_inside(Net, 3, {beam, Far}, Kind, []),
    start_inside(Net, 2, {hermod, Middle}, Kind, []),
    target:wait(fun() -> nodes_of(Net, 2, Middle) =:= [Near, Far] end),
    end_processes(Net, 2),
    %% Broadcast announces most often, so by the time the far node is found, the near node has announced itself too.
    Kind =:= "broadcast" andalso begin
        Port = run_inside(Net, 2, target:hermod(), ["start", "--name", Middle, "--cookie", target:cookie(), "--connect-all", "false",
                                                    "--discover", Kind ++ ":if=eth1,interval=0.2"]),
        await_port(Port, "discovery.found +node=" ++ Far),
        target:wait(fun() -> nodes_of(Net, 2, Middle) =:= [Far] end),
        receive after 2500 -> ok end, % longer than the interval of the near one
        ?assertEqual([Far], nodes_of(Net, 2, Middle))
    end,
    [end_processes(Net, I) || I <- [1, 2, 3]].

%% ---- the article "Overengineered #001: Hello World": alice, bob and a third node on separate networks, with only the article's two servers

-define(GREETER, 'Elixir.Conformance.Greeter').

hello_world(_) ->
    case netns:start(3) of
        {skip, Why} -> {skip, Why};
        {ok, Net} ->
            try
                netns:default_routes(Net),
                all_greet(Net)
            after
                netns:stop(Net)
            end
    end.

all_greet(Net) ->
    [Alice, Bob, Third] = All = [hello(Net, I) || I <- [1, 2, 3]],
    [greeted(T, From, 1) || T <- All, From <- All, T =/= From],
    %% A node that is killed and restarted greets the other two, and they greet it again.
    target:kill(Third),
    ThirdAgain = hello(Net, 3),
    [begin greeted(T, Third, 2), greeted(ThirdAgain, T, 1) end || T <- [Alice, Bob]],
    target:kill(Alice),
    target:sigstop(ThirdAgain), % Hermod keeps dialling, and could connect before the new node has its greeter
    AliceAgain = hello(Net, 1),
    target:sigcont(ThirdAgain),
    [begin greeted(T, Alice, N), greeted(AliceAgain, T, 1) end || {T, N} <- [{Bob, 2}, {ThirdAgain, 2}]],
    ?assertEqual(1, greetings(Bob, Bob) + 1),
    [target:stop(T) || T <- [AliceAgain, Bob, ThirdAgain]].

hello(Net, 3) ->
    case target:kind() of
        beam -> hello(Net, 3, "charlie");
        hermod -> target:start(hermod, (netns:place(Net, 3))#{name => "hermod", subject => false, args => ["--discover", "broadcast"]})
    end;
hello(Net, I) -> hello(Net, I, lists:nth(I, ["alice", "bob"])).

hello(Net, I, Name) ->
    P = target:start(beam, (netns:place(Net, I))#{name => Name, subject => false}),
    {ok, _} = ?ON(P, ?GREETER:start()),
    ?ON(P, announcer:start(broadcast)),
    P.

greeted(T, From, Times) -> target:wait(fun() -> greetings(T, From) >= Times orelse {T, From, Times} end).

greetings(#{kind := beam} = T, #{node := From}) -> length([N || N <- ?ON(T, ?GREETER:heard()), N =:= From]);
greetings(T, #{node := From}) ->
    Line = "greeter.hello +Hello world from :\"" ++ lists:append(string:replace(atom_to_list(From), ".", "\\.", all)) ++ "\"$",
    length([L || L <- target:lines(T), re:run(L, Line) =/= nomatch]).

await_port(Port, Regex) ->
    receive
        {Port, {data, {_, Line}}} ->
            case re:run(Line, Regex) of nomatch -> await_port(Port, Regex); _ -> ok end
    after ?PATIENCE -> error({never_said, Regex})
    end.

%% ---- Hermod's own

hermod(Args) -> hermod(Args, #{}).
hermod(Args, Opts) ->
    Env = [{"HERMOD_COOKIE", target:cookie()}] ++ maps:get(env, Opts, []),
    {Status, Out, Err} = target:run(target:hermod(), Args, Opts#{env => Env}),
    {Status, unicode:characters_to_list(Out), unicode:characters_to_list(Err)}.

name(T) -> atom_to_list(maps:get(node, T)).
discover(Text) -> #{args => ["--discover", Text]}.
%% Also waits until global has synced and released its locks. A later release would undo a disconnect.
joined(P, T = #{node := Node}) ->
    connected(P, T),
    ok = ?ON(P, global:sync()),
    ?ON(P, target:wait(fun() -> mesh:probe_lock([node(), Node]) end)).
connected(P, T) -> target:wait(fun() -> ?ON(P, lists:member(maps:get(node, T), nodes())) end).
says(Text, Regex) -> ?assertMatch({match, _}, re:run(Text, Regex, [unicode]), Text).

%% The node is found although it starts later, and again after it was killed.
static(_) ->
    Name = target:unique("peer"),
    T = target:start(discover("static:" ++ Name)), % on this host
    P = target:start_peer(#{name => Name}),
    connected(P, T),
    target:kill(P),
    Again = target:start_peer(#{name => Name}),
    connected(Again, T),
    [target:stop(X) || X <- [T, Again]].

%% The node reports ready only when it is connected, so the test does not wait.
static_mandatory(_) ->
    P = target:start_peer(),
    T = target:start(discover("static:mandatory=" ++ name(P) ++ ",timeout=20")),
    ?ON(P, ?assert(lists:member(maps:get(node, T), nodes()))),
    {3, _, Err} = hermod(["start", "--sname", target:unique("x"), "--discover",
                          "static:" ++ name(P) ++ ",mandatory=nobody@" ++ target:host() ++ ",timeout=0.5"]),
    says(Err, "nobody@.* is not connected in time"),
    [target:stop(X) || X <- [T, P]].

static_timeout(_) ->
    {Ms, T} = target:ms(fun() -> target:start(discover("static:nobody,timeout=0.7")) end),
    ?assert(Ms >= 700, Ms),
    target:await_line(T, "discovery.sync .*nobody is not connected"),
    target:stop(T).

hosts(_) ->
    P = target:start_peer(),
    File = filename:join(target:log_dir(), target:unique("hosts")),
    ok = file:write_file(File, ["% hosts\n'", target:host(), "'.\n"]),
    T = target:start(discover("hosts:" ++ File ++ ",interval=0.2")),
    connected(P, T),
    Later = target:start_peer(),
    connected(Later, T),
    [target:stop(X) || X <- [T, P, Later]].

local_epmd(_) ->
    P = target:start_peer(),
    T = target:start(discover("local-epmd:interval=0.2")),
    connected(P, T),
    Later = target:start_peer(),
    connected(Later, T),
    target:kill(Later),
    target:await_line(T, "discovery.lost .*" ++ name(Later)),
    [target:stop(X) || X <- [T, P]].

%% A node with another cookie on this machine is left alone, and is tried again after it restarts.
local_stranger(_) ->
    Name = target:unique("stranger"),
    Stranger = target:start(hermod, #{name => Name, cookie => "another"}),
    T = target:start(discover("local-epmd:interval=0.2")),
    target:await_line(T, "peer.dial_failed .*" ++ Name ++ ".*cookies differ"),
    target:kill(Stranger),
    Again = target:start(hermod, #{name => Name}),
    target:await_line(T, "peer.up .*" ++ Name, 12000),
    [target:stop(X) || X <- [T, Again]].

%% ---- DNS, with a scripted server (dns_server.erl)

%% The other listed addresses must not lead to this BEAM too. It would take the two handshakes for a
%% simultaneous connect, and close the first connection, even one that it has just acknowledged.
peer_on_one_address(Name) ->
    target:start_peer(#{name => Name, long => true, host => "127.0.0.1",
                        args => ["-kernel", "inet_dist_use_interface", "{127,0,0,1}"]}).

%% As with libcluster's DNSPoll, the listed nodes are found. A failing server disconnects no node.
%% A node that is no longer listed stays connected, because DNS may return only some of many addresses at a time.
dns(_) ->
    {Dns, Server} = dns_server:start(),
    Name = target:unique("app"),
    P = peer_on_one_address(Name),
    T = target:start(#{long => true, host => "127.0.0.2",
                       args => ["--discover", "dns:app.example,basename=" ++ Name ++ ",interval=0.1,server=" ++ Server]}),
    Dns ! {go, {a, [{127, 0, 0, 1}, {127, 0, 0, 9}]}},
    joined(P, T),
    Dns ! {go, servfail},
    target:await_line(T, "discovery.dns .*no DNS server"),
    ?ON(P, ?assert(lists:member(maps:get(node, T), nodes()))),
    Dns ! {go, {a, []}},
    target:await_line(T, "discovery.lost .*" ++ Name ++ "@127.0.0.1"),
    Dns ! {go, {a, [{127, 0, 0, 1}]}},
    Found = fun(L) -> re:run(L, "discovery.found .*" ++ Name ++ "@127.0.0.1") =/= nomatch end,
    target:wait(fun() -> length(lists:filter(Found, target:lines(T))) > 1 end),
    ?ON(P, ?assert(lists:member(maps:get(node, T), nodes()))),
    ?assertEqual([], [L || L <- target:lines(T), re:run(L, "peer.down") =/= nomatch]),
    Dns ! stop,
    [target:stop(X) || X <- [T, P]].

%% Addresses to which no connection was ever made leave no state behind.
dns_changes(_) ->
    {Dns, Server} = dns_server:start(),
    {P, Nobody} = {target:start_peer(#{long => true, host => "127.0.0.1"}), target:unique("nobody")},
    T = target:start(#{long => true, host => "127.0.0.2",
                       args => ["--discover", "dns:app.example,basename=" ++ Nobody ++ ",interval=0.1,server=" ++ Server]}),
    Names = fun() -> ?ON(P, begin #{hermod_node_names := N} = rpc:call(maps:get(node, T), hermod, metrics, []), N end) end,
    Before = Names(),
    [begin
         Dns ! {go, {a, [{127, 1, I, J} || J <- [1, 2, 3, 4, 5]]}},
         target:await_line(T, lists:flatten(io_lib:format("discovery.found .*~s@127.1.~b.5", [Nobody, I])))
     end || I <- lists:seq(1, 8)],
    Dns ! {go, {a, []}},
    target:await_line(T, "discovery.lost .*" ++ Nobody ++ "@127.1.8.5"),
    target:wait(fun() -> Now = Names(), Now =< Before orelse {Before, Now} end),
    Dns ! stop,
    [target:stop(X) || X <- [T, P]].

%% A node is found while the name table is full, and is connected once the table has space.
dns_no_room(_) ->
    {Dns, Server} = dns_server:start(),
    Name = target:unique("app"),
    T = target:start(#{long => true, host => "127.0.0.2",
                       args => ["--max-names", "16", "--discover", "dns:app.example,basename=" ++ Name ++ ",interval=0.1,server=" ++ Server]}),
    Nobody = [{127, 1, 1, J} || J <- lists:seq(1, 20)],
    Dns ! {go, {a, Nobody}},
    target:await_line(T, "discovery.dial .*" ++ Name ++ ".* cannot be connected to"),
    P = peer_on_one_address(Name),
    Dns ! {go, {a, [{127, 0, 0, 1} | Nobody]}},
    target:await_line(T, "discovery.dial .*" ++ Name ++ "@127.0.0.1 cannot be connected to"),
    Dns ! {go, {a, [{127, 0, 0, 1}]}},
    connected(P, T),
    Dns ! stop,
    [target:stop(X) || X <- [T, P]].

dns_ipv6(_) ->
    case gen_tcp:listen(0, [inet6, {ip, {0, 0, 0, 0, 0, 0, 0, 1}}]) of
        {ok, Listener} -> gen_tcp:close(Listener), dns_finds_ipv6_peer();
        {error, _} -> {skip, "no IPv6 here"}
    end.

dns_finds_ipv6_peer() ->
    {Dns, Server} = dns_server:start(),
    Name = target:unique("app"),
    P = target:start_peer(#{name => Name, long => true, host => "::1", family => inet6}),
    T = target:start(#{long => true, host => "::1", family => inet6,
                       args => ["--discover", "dns:app.example,basename=" ++ Name ++ ",interval=0.1,server=" ++ Server]}),
    Dns ! {go, {aaaa, [{0, 0, 0, 0, 0, 0, 0, 1}]}},
    connected(P, T),
    Dns ! stop,
    [target:stop(X) || X <- [T, P]].

dns_srv(_) ->
    {Dns, Server} = dns_server:start(),
    Name = target:unique("app"),
    P = target:start_peer(#{name => Name}),
    T = target:start(discover("dns:_epmd._tcp.app.example,srv,basename=" ++ Name ++ ",interval=0.1,server=" ++ Server)),
    Dns ! {go, {srv, [target:host()]}},
    connected(P, T),
    Dns ! stop,
    [target:stop(X) || X <- [T, P]].

%% ---- Kubernetes, with a mock API server (kube_api.erl)

kube(Pods) -> kube_api:start(filename:join(target:log_dir(), target:unique("account")), Pods).

kube_spec(#{port := Port, folder := Folder}, Options) ->
    lists:flatten(["kubernetes:selector=app=myapp,server=127.0.0.1:", integer_to_list(Port), ",account=", Folder, [[",", O] || O <- Options]]).

myapp(Ip) -> #{ip => Ip, labels => #{"app" => "myapp"}}.

%% A node runs in a ready pod. It is found by its endpoint, and disconnected when the endpoint is no longer ready.
kubernetes(_) ->
    Name = target:unique("app"),
    P = peer_on_one_address(Name),
    Kube = kube([]),
    T = target:start(#{long => true, host => "127.0.0.2", env => [{"KUBERNETES_SERVICE_HOST", "127.0.0.1"},
                                                                  {"KUBERNETES_SERVICE_PORT", integer_to_list(maps:get(port, Kube))}],
                       args => ["--discover", "kubernetes:selector=app=myapp,interval=0.1,basename=" ++ Name ++ ",account=" ++ maps:get(folder, Kube)]}),
    kube_api:pods(Kube, [myapp("127.0.0.1"), myapp("127.0.0.9"), #{ip => "127.0.0.8", labels => #{"app" => "other"}}]),
    joined(P, T),
    ?assertEqual([], [L || L <- target:lines(T), string:find(L, "127.0.0.8") =/= nomatch]),
    %% Tokens are rotated, and the server refuses any other token.
    kube_api:token(Kube, "another"),
    ok = file:write_file(filename:join(maps:get(folder, Kube), "token"), "old"),
    target:await_line(T, "discovery.kubernetes .*401.*Unauthorized"),
    ?ON(P, ?assert(lists:member(maps:get(node, T), nodes()))),
    kube_api:token(Kube, "third"),
    target:await_line(T, "discovery.kubernetes .*works again"),
    kube_api:pods(Kube, [(myapp("127.0.0.1"))#{ready => false}]),
    target:await_line(T, "discovery.lost .*" ++ Name ++ "@127.0.0.1"),
    target:wait(fun() -> ?ON(P, not lists:member(maps:get(node, T), nodes())) end),
    kube_api:pods(Kube, [myapp("127.0.0.1")]),
    connected(P, T),
    kube_api:stop(Kube),
    [target:stop(X) || X <- [T, P]].

%% A disconnect would make global drop Hermod on the healthy pods too.
-spec unready_pod_stays([term()]) -> ok.
unready_pod_stays(_) -> lose_one_of_three_pods(stays, #{}).

-spec unready_pod_of_hidden_node([term()]) -> ok.
unready_pod_of_hidden_node(_) -> lose_one_of_three_pods(disconnected, #{hermod => ["--hidden"]}).

-spec unready_hidden_pod([term()]) -> ok.
unready_hidden_pod(_) -> lose_one_of_three_pods(disconnected, #{unready => ["-hidden"]}).

-spec unready_pod_without_prevention([term()]) -> ok.
unready_pod_without_prevention(_) ->
    Flags = ["-kernel", "prevent_overlapping_partitions", "false"],
    Options = ["--no-prevent-overlapping-partitions"],
    lose_one_of_three_pods(disconnected, #{hermod => Options, healthy => Flags, unready => Flags}).

-spec unready_pod_without_mesh([term()]) -> ok.
unready_pod_without_mesh(_) ->
    Flags = ["-connect_all", "false"],
    Options = ["--connect-all", "false"],
    lose_one_of_three_pods(disconnected, #{hermod => Options, healthy => Flags, unready => Flags}).

-spec lose_one_of_three_pods(stays | disconnected, #{hermod | healthy | unready => [string()]}) -> ok.
lose_one_of_three_pods(Expected, Args) ->
    Name = target:unique("app"),
    Port = integer_to_list(target:free_port()),
    HealthyIps = ["127.0.0.2", "127.0.0.3"],
    Healthy = [start_pod(Name, Ip, Port, maps:get(healthy, Args, [])) || Ip <- HealthyIps],
    Unready = start_pod(Name, "127.0.0.4", Port, maps:get(unready, Args, [])),
    Pods = [Unready | Healthy],
    Kube = kube([myapp(Ip) || Ip <- ["127.0.0.4" | HealthyIps]]),
    Spec = kube_spec(Kube, ["interval=0.1,basename=" ++ Name]),
    Options = ["--no-epmd", "--listen", "127.0.0.1", "--port", Port, "--discover", Spec],
    #{node := Node} = Hermod =
        target:start(#{long => true, host => "127.0.0.1", args => Options ++ maps:get(hermod, Args, [])}),
    [target:wait(fun() -> connection_to(Node, Pod) =/= false end) || Pod <- Pods],
    [await_full_mesh(Pod) || Expected =:= stays, Pod <- Pods],
    [UnreadyBefore | HealthyBefore] = [connection_to(Node, Pod) || Pod <- Pods],

    kube_api:pods(Kube, [myapp(Ip) || Ip <- HealthyIps]),
    target:await_line(Hermod, "discovery.lost .*@127.0.0.4"),
    case Expected of
        stays ->
            pong = ?ON(Unready, net_adm:ping(Node)),
            ?assertEqual(UnreadyBefore, connection_to(Node, Unready)),
            target:kill(Unready);
        disconnected ->
            target:wait(fun() -> connection_to(Node, Unready) =/= UnreadyBefore end)
    end,
    target:await_line(Hermod, "peer.down .*@127.0.0.4"),
    [pong = ?ON(Pod, net_adm:ping(Node)) || Pod <- Healthy],
    ?assertEqual(HealthyBefore, [connection_to(Node, Pod) || Pod <- Healthy]),
    target:stop(Hermod),
    kube_api:stop(Kube),
    lists:foreach(fun target:stop/1, Pods).

-spec await_full_mesh(map()) -> ok.
await_full_mesh(Pod) ->
    target:wait(fun() -> length(?ON(Pod, nodes())) =:= 3 end),
    ok = ?ON(Pod, global:sync()).

%% Pods share a name and a port, so each has its own address and none uses epmd.
-spec start_pod(string(), string(), string(), [string()]) -> map().
start_pod(Name, Ip, Port, Flags) ->
    {ok, Address} = inet:parse_address(Ip),
    Interface = ["-kernel", "inet_dist_use_interface", lists:flatten(io_lib:write(Address))],
    Args = ["-erl_epmd_port", Port] ++ Interface ++ Flags,
    target:start_peer(#{name => Name, long => true, host => Ip, epmd_port => target:free_port(), args => Args}).

%% The result differs after a reconnect.
-spec connection_to(node(), map()) -> {node(), port() | pid()} | false.
connection_to(Node, Pod) -> ?ON(Pod, lists:keyfind(Node, 1, erlang:system_info(dist_ctrl))).

%% How node names are formed, with more objects than fit on one page.
kubernetes_names(_) ->
    Kube = kube([(myapp("10.1.0.4"))#{hostname => "app-0"}, (myapp("10.1.0.5"))#{hostname => "app-1", ready => false},
                 (myapp("10.1.0.6"))#{phase => "Succeeded", ready => false}]),
    Shown = fun(Count, Options) ->
        {0, Out, ""} = hermod(["discover", "--timeout", "20000", "--quiet", "--count", integer_to_list(Count),
                               kube_spec(Kube, ["basename=app" | Options])]),
        lists:sort(string:lexemes(Out, "\n"))
    end,
    ?assertEqual(["app@10.1.0.4"], Shown(1, [])),
    ?assertEqual(["app@10.1.0.4"], Shown(1, ["lookup=endpointslices"])),
    ?assertEqual(["app@10.1.0.4", "app@10.1.0.5"], Shown(2, ["lookup=pods"])),
    ?assertEqual(["app@10.1.0.4", "app@10.1.0.5", "app@10.1.0.6"], Shown(3, ["not-ready"])),
    ?assertEqual(["app@10-1-0-4.shop.pod.cluster.local"], Shown(1, ["mode=dns"])),
    ?assertEqual(["app@app-0.web.shop.svc.k8s.example"], Shown(1, ["mode=hostname", "service=web", "domain=k8s.example"])),
    kube_api:pods(Kube, [myapp(lists:flatten(io_lib:format("10.2.~b.~b", [I div 250, I rem 250]))) || I <- lists:seq(1, 330)]),
    ?assertEqual(330, length(Shown(330, ["lookup=pods"]))),
    ?assertEqual(330, length(Shown(330, ["cached"]))),
    kube_api:stop(Kube).

%% No answer of the server disconnects a node or blocks this one. Each problem is logged.
kubernetes_troubles(_) ->
    Name = target:unique("app"),
    P = peer_on_one_address(Name),
    Kube = kube([myapp("127.0.0.1")]),
    T = target:start(#{long => true, host => "127.0.0.2",
                       args => ["--discover", kube_spec(Kube, ["lookup=pods,interval=0.1,patience=1,max-bytes=100000,basename=" ++ Name])]}),
    connected(P, T),
    Many = [myapp(lists:flatten(io_lib:format("127.8.0.~b", [I]))) || I <- lists:seq(1, 60)],
    Troubles = [{{status, S, "no"}, "answers " ++ integer_to_list(S)} || S <- [302, 400, 401, 403, 404, 410, 429, 500, 503]] ++
        [{cut, "before the answer was whole"}, {silent, "in time"}, {{endless, binary:copy(<<" ">>, 1000)}, "larger than max-bytes"},
         {{endless, "[]"}, "larger than max-bytes|in time"}, {{raw, "SSH-2.0-OpenSSH_9.2\r\n"}, "no answer from"},
         {{raw, "HTTP/1.1 200 OK\r\nContent-Length: 99999999999\r\n\r\n"}, "no answer from"},
         {{raw, ["HTTP/1.1 200 OK\r\n", [["X: ", binary:copy(<<"y">>, 1000), "\r\n"] || _ <- lists:seq(1, 200)], "\r\n"]}, "no answer from"},
         {{raw, "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\n{}}"}, "gives an invalid answer"}],
    [begin
         ct:log("~p", [How]),
         Before = length(target:lines(T)),
         kube_api:behave(Kube, How),
         said_after(T, Before, "discovery.kubernetes .*(" ++ Says ++ ")"),
         pong = ?ON(P, net_adm:ping(maps:get(node, T))),
         Between = length(target:lines(T)),
         kube_api:behave(Kube, well),
         said_after(T, Between, "discovery.kubernetes .*works again")
     end || {How, Says} <- Troubles],
    Before = length(target:lines(T)),
    kube_api:certify(Kube, foreign),
    said_after(T, Before, "its certificate is not accepted"),
    kube_api:certify(Kube, trusted),
    said_after(T, Before, "works again"),
    %% The server always refuses the second page of the list. The node stays connected, although the first page lacks it.
    kube_api:pods(Kube, Many ++ [myapp("127.0.0.1")]),
    kube_api:behave(Kube, old),
    said_after(T, Before, "answers 410.*too old"),
    Between = length(target:lines(T)),
    kube_api:behave(Kube, well),
    said_after(T, Between, "works again"),
    ?assertEqual([], [L || L <- target:lines(T), string:find(L, "discovery.lost") =/= nomatch]),
    ?ON(P, ?assert(lists:member(maps:get(node, T), nodes()))),
    kube_api:stop(Kube),
    [target:stop(X) || X <- [T, P]].

%% The node answers while it waits for the server, which stays silent for 30 s.
-spec kubernetes_does_not_block([term()]) -> ok.
kubernetes_does_not_block(_) ->
    Kube = kube([]),
    kube_api:behave(Kube, silent),
    {Ms, T} = target:ms(fun() ->
        Spec = kube_spec(Kube, ["patience=60"]),
        Started = target:start((discover(Spec))#{long => true, host => "127.0.0.1"}),
        target:wait(fun() -> kube_api:questions(Kube) > 0 end),
        {0, _, ""} = hermod(["ping", "--timeout", "20000", name(Started)]),
        Started
    end),
    ?assert(Ms < 20000, Ms),
    ?assertEqual(1, kube_api:questions(Kube)),
    kube_api:stop(Kube),
    target:stop(T).

said_after(T, Before, Regex) ->
    target:wait(fun() ->
        New = lists:nthtail(Before, target:lines(T)),
        lists:any(fun(L) -> re:run(L, Regex) =/= nomatch end, New) orelse {Regex, New}
    end, 60000).

tool(_) ->
    P = target:start_peer(),
    {0, Out, ""} = hermod(["discover", "--count", "1", "local-epmd"]),
    says(Out, "(?m)^found " ++ name(P) ++ "$"),
    {0, "found a@b\n", ""} = hermod(["discover", "--timeout", "1000", "static:a@b"]),
    {0, Quiet, ""} = hermod(["discover", "--count", "2", "--quiet", "static:a@b,c@d"]),
    ?assertEqual("a@b\nc@d\n", Quiet),
    {0, Json, ""} = hermod(["discover", "--count", "1", "--json", "static:a@b"]),
    ?assertEqual("{\"event\":\"found\",\"node\":\"a@b\",\"by\":\"static\"}\n", Json),
    target:stop(P).

%% Lists every strategy with its options, without using the network.
tool_lists(_) ->
    {0, Out, ""} = hermod(["discover"]),
    [says(Out, "(?m)^" ++ Kind ++ "(:.*)?$") || Kind <- ["static", "hosts", "local-epmd", "broadcast", "gossip", "nodefinder", "dns", "kubernetes"]],
    says(Out, "port=N .*\\[45892\\]").

tool_fails(_) ->
    Gossip = "gossip:group=127.255.255.255,broadcast-only,interval=0.1,port=" ++ integer_to_list(target:free_port()) ++ ",secret=",
    T = target:start(discover(Gossip ++ "spring")),
    {6, "", Another} = hermod(["discover", "--timeout", "2000", Gossip ++ "summer"]),
    says(Another, "another cluster .* another secret"),
    target:stop(T),
    {6, "", Err} = hermod(["discover", "--timeout", "300", "broadcast:port=" ++ integer_to_list(target:free_port())]),
    says(Err, "0 nodes were found within 300 ms"),
    NoEpmd = target:start(#{command => {target:hermod(), ["discover", "local-epmd"]}, expect => exit,
                            epmd_port => target:free_port(), env => [{"HERMOD_COOKIE", target:cookie()}]}),
    target:await_line(NoEpmd, "^hermod: .*none answers"),
    target:kill(NoEpmd),
    ?assertMatch([_], target:lines(NoEpmd)).

mistakes(_) ->
    [begin
         {2, "", Err} = hermod(["start", "--sname", target:unique("x"), "--discover", Text]),
         says(Err, Regex),
         {2, "", Same} = hermod(["discover", Text]),
         says(Same, Regex)
     end || {Text, Regex} <- [{"gosip", "there are: .*gossip"}, {"gossip:secrte=x", "it takes: .*secret"},
                              {"broadcast:port=0", "from 1 to 65535"}, {"static:@host", "NAME@HOST"},
                              {"hosts:/not/there", "cannot read /not/there"}, {"gossip:group=10.0.0.1", "not a multicast group"},
                              {"broadcast:if=no_such0", "no interface"}, {"kubernetes", "it needs the labels"}, {"static:mandatory=a@b", "needs a timeout"}]].

config_file(_) ->
    P = target:start_peer(),
    File = filename:join(target:log_dir(), target:unique("config")),
    ok = file:write_file(File, ["discover = static:", name(P), "\ndiscover = local-epmd:interval=1\n"]),
    T = target:start(#{args => ["--config", File]}),
    connected(P, T),
    [target:stop(X) || X <- [T, P]].

short_and_long(_) ->
    T = target:start(discover("static:a@10.0.0.1")),
    target:await_line(T, "discovery.name .*a@10.0.0.1"),
    target:stop(T).

%% ---- untrusted peers

loopback(Port) -> "broadcast:if=lo,address=127.255.255.255,silence=2,port=" ++ integer_to_list(Port).

junk(_) ->
    Port = target:free_port(),
    P = target:start_peer(),
    T = target:start(discover(loopback(Port))),
    {ok, S} = gen_udp:open(0),
    [ok = gen_udp:send(S, {127, 0, 0, 1}, Port, B) ||
        B <- ["Test\n", "", "node::", ["node::", term_to_binary("string")], ["node::", 131, 119, 255],
              ["node::", term_to_binary('no_host')], ["node::", term_to_binary('a b@c')], binary:copy(<<"x">>, 60000),
              ["node::", 131, 80, 255, 255, 255, 255, 0]]],
    target:await_line(T, "discovery.junk"),
    ok = gen_udp:send(S, {127, 0, 0, 1}, Port, ["node::", term_to_binary(maps:get(node, P))]),
    connected(P, T),
    [target:stop(X) || X <- [T, P]].

rss(#{ospid := Pid}) ->
    {ok, Text} = file:read_file("/proc/" ++ integer_to_list(Pid) ++ "/status"),
    {match, [Kb]} = re:run(Text, "VmRSS:\\s+(\\d+) kB", [{capture, all_but_first, list}]),
    list_to_integer(Kb).

%% epmd maps the name to a different node. The handshake reveals that, no connection is made, and that node is not affected.
elsewhere(_) ->
    Port = target:free_port(),
    P = target:start_peer(),
    T = target:start(discover(loopback(Port))),
    Ghost = target:unique("ghost"),
    Held = register_with_epmd(Ghost, target:listen_port(P)),
    {ok, S} = gen_udp:open(0),
    Say = fun(Name) -> ok = gen_udp:send(S, {127, 0, 0, 1}, Port, ["node::", term_to_binary(list_to_atom(Name))]) end,
    Say(Ghost ++ "@" ++ target:host()),
    target:await_line(T, "hs.name .*" ++ Ghost),
    ?assertEqual([], ?ON(P, nodes())),
    Say(name(P)),
    connected(P, T),
    ?ON(P, ?assertEqual([maps:get(node, T)], nodes())),
    gen_tcp:close(Held),
    [target:stop(X) || X <- [T, P]].

%% Registers as a node does. The name stays registered while this connection is open.
register_with_epmd(Name, Port) ->
    {ok, Socket} = gen_tcp:connect({127, 0, 0, 1}, target:epmd_port(), [binary, {active, false}]),
    Request = <<120, Port:16, 77, 0, 6:16, 5:16, (length(Name)):16, (list_to_binary(Name))/binary, 0:16>>,
    ok = gen_tcp:send(Socket, [<<(byte_size(Request)):16>>, Request]),
    {ok, <<_, 0, _/binary>>} = gen_tcp:recv(Socket, 0, ?PATIENCE),
    Socket.

cpu_ms(#{ospid := Pid}) ->
    {ok, Text} = file:read_file("/proc/" ++ integer_to_list(Pid) ++ "/stat"),
    [_, Rest] = string:split(Text, ") ", trailing),
    Fields = string:lexemes(Rest, " "),
    lists:sum([binary_to_integer(lists:nth(I, Fields)) || I <- [12, 13]]) * 10.

%% The log has at most 50 attempts per second, and says how many more there were.
dials(T) ->
    lists:sum([case re:run(L, "\\((\\d+) similar lines were dropped\\)", [{capture, all_but_first, list}]) of
                   {match, [N]} -> list_to_integer(N);
                   nomatch -> 1
               end || L <- target:lines(T), re:run(L, "peer.dial_failed") =/= nomatch]).

%% The forged names are of nonexistent nodes on this host, where connection attempts are cheap for the forger.
flood(_) ->
    Port = target:free_port(),
    Host = target:host(),
    T = target:start(#{args => ["--discover", loopback(Port), "--max-discovered", "50", "--max-names", "2000"]}),
    P = target:start_peer(),
    ?ON(P, pong = net_adm:ping(maps:get(node, T))),
    {ok, S} = gen_udp:open(0, [{sndbuf, 1 bsl 20}]),
    Send = fun(From, To) ->
        [gen_udp:send(S, {127, 0, 0, 1}, Port, ["node::", term_to_binary(list_to_atom("f" ++ integer_to_list(I) ++ "@" ++ Host))])
         || I <- lists:seq(From, To)]
    end,
    Send(1, 5000),
    target:await_line(T, "discovery.limit"),
    Before = rss(T),
    {Cpu, Dials} = {cpu_ms(T), dials(T)},
    N = maps:get(node, T),
    Connection = fun() -> ?ON(P, {N, _} = lists:keyfind(N, 1, erlang:system_info(dist_ctrl))) end,
    First = Connection(),
    {FloodMs, _} = target:ms(fun() -> [begin
         Send(I * 5000, I * 5000 + 5000),
         pong = ?ON(P, net_adm:ping(N))
     end || I <- lists:seq(1, 20)] end),
    ?assertEqual(First, Connection()),
    CpuMs = cpu_ms(T) - Cpu,
    Dialled = dials(T) - Dials,
    ct:log("~b ms of CPU, ~b dials in ~b ms", [CpuMs, Dialled, FloodMs]),
    %% Each name may cost 50 us. Every 2 s, 50 other names get a connection attempt at once, and a few retries.
    ?assert(CpuMs < 5000 orelse target:is_sanitized(), CpuMs),
    ?assert(Dialled =< 200 + 50 * 4 * (FloodMs div 2000 + 1), {Dialled, FloodMs}),
    Grown = rss(T) - Before,
    ct:log("~b KiB more after 100000 forged names", [Grown]),
    ?assert(Grown < 8192 orelse target:is_sanitized(), Grown),
    Lines = [L || L <- target:lines(T), re:run(L, "discovery\\.(junk|limit)") =/= nomatch],
    ?assert(length(Lines) < 20, Lines),
    %% After the burst, other nodes are found again.
    Q = target:start_peer(),
    target:wait(fun() ->
        ok = gen_udp:send(S, {127, 0, 0, 1}, Port, ["node::", term_to_binary(maps:get(node, Q))]),
        ?ON(Q, lists:member(N, nodes()))
    end),
    [target:stop(X) || X <- [T, P, Q]].
