%% How Hermod uses /etc/resolv.conf, /etc/hosts and the host name. The test sets its own, in namespaces.
%% That needs root: without it, these cases are skipped.
-module(resolver_SUITE).
-include("conformance.hrl").
-export([all/0, init_per_suite/1, end_per_suite/1]).
-export([name_server/1, hosts/1, own_host/1, domain/1, no_domain/1, failing_domain/1, search_dot/1, ndots/1, slow_server/1, slow_discovery/1]).
-export([accepts_while_looking_up/1, short_service/1, a_full_name_is_never_searched/1, listed_node_returns/1, shared_alias/1]).
-export([a_cold_start_searches_no_full_name/1, a_late_address_is_found/1, a_refused_short_name_gets_advice/1]).

-define(HERE, {a, [{127, 0, 0, 1}]}).

-spec all() -> [atom()].
all() -> [name_server, hosts, own_host, domain, no_domain, failing_domain, search_dot, ndots, slow_server, slow_discovery, accepts_while_looking_up,
          short_service, a_full_name_is_never_searched, listed_node_returns, shared_alias, a_cold_start_searches_no_full_name, a_late_address_is_found,
          a_refused_short_name_gets_advice].

-spec init_per_suite([term()]) -> [term()] | {skip, string()}.
init_per_suite(C) ->
    case target:kind() =:= hermod andalso target:run("/bin/sh", ["-c", "unshare --mount --uts true"]) of
        {0, _, _} -> C;
        {_, _, Why} -> {skip, "namespaces cannot be made here: " ++ binary_to_list(Why)};
        false -> {skip, "a BEAM asks the C library"}
    end.

-spec end_per_suite([term()]) -> ok.
end_per_suite(_) -> ok.

%% A running node sees changes (DHCP, a VPN, cloud-init), as a newly started program does. Nothing listens at the first file's name server.
-spec name_server([term()]) -> ok.
name_server(_) ->
    {Dns, Server} = serve(?HERE),
    ok = found_after(nobody(), "127.0.0.1 localhost\n", fun(Resolv, _) -> file:write_file(Resolv, Server) end),
    Dns ! stop,
    ok.

-spec hosts([term()]) -> ok.
hosts(_) ->
    found_after(nobody(), "127.0.0.1 localhost\n",
                fun(_, Hosts) -> file:write_file(Hosts, "127.0.0.1 localhost\n127.0.0.1\tdb.test stock.test # new\n") end).

-spec failing_domain([term()]) -> ok.
failing_domain(_) ->
    found("stock", "search office.test shop.test\n", fun("stock.office.test") -> servfail; ("stock.shop.test") -> ?HERE; (_) -> nxdomain end).

%% As systemd-resolved writes it.
-spec search_dot([term()]) -> ok.
search_dot(_) -> found("stock", "search .\n", fun("stock") -> ?HERE; (_) -> nxdomain end).

-spec ndots([term()]) -> ok.
ndots(_) -> found("stock.shop", "search svc.test\noptions ndots:5\n", fun("stock.shop.svc.test") -> ?HERE; (_) -> nxdomain end).

-spec slow_server([term()]) -> ok.
slow_server(_) -> found("stock.test", "options timeout:10\n", {slow, 3500, ?HERE}).

-spec slow_discovery([term()]) -> ok.
slow_discovery(_) ->
    P = target:start_peer(#{long => true, host => "127.0.0.1"}),
    [Name, _] = string:split(atom_to_list(maps:get(node, P)), "@"),
    connects(P, "options timeout:10\n", {slow, 3500, ?HERE},
             ["--name", target:unique("t") ++ "@127.0.0.1", "--discover", "dns:app.test,basename=" ++ Name]).

%% Hermod has the greater name, so by OTP's rule the peer would have to wait for a connection that never comes.
-spec accepts_while_looking_up([term()]) -> ok.
accepts_while_looking_up(_) ->
    {Dns, Server} = serve({slow, 3000, nxdomain}),
    P = target:start_peer(#{long => true, host => "stock.test"}),
    Args = ["start", "--name", target:unique("z") ++ "@127.0.0.1", "--cookie", target:cookie(), "--connect", atom_to_list(maps:get(node, P))],
    T = target:start(hermod, #{command => on_machine(files(Server, "127.0.0.1 localhost\n"), Args)}),
    ?assert(?ON(P, net_kernel:connect_node(maps:get(node, T)))),
    [target:stop(X) || X <- [T, P]],
    Dns ! stop,
    ok.

%% "shop" is a top-level domain too, so it exists without addresses.
short_service(_) ->
    Answers = fun("shop") -> {a, []}; (Name) when Name =:= "shop.svc.test"; Name =:= "web.svc.test" -> ?HERE; (_) -> nxdomain end,
    [begin
         #{name := Name} = P = target:start_peer(#{long => true, host => "127.0.0.1"}),
         connects(P, "search office.test svc.test\noptions ndots:5\n", Answers, discover(Service ++ ",basename=" ++ Name))
     end || Service <- ["web", "shop"]].

%% A search would find a stranger under the wildcard domain.
a_refused_short_name_gets_advice(_) ->
    Test = self(),
    {Dns, T} = discover_with(fun(Name) -> Test ! {asked, Name}, servfail end, "search wild.test\n", "web,basename=nobody,interval=0.1"),
    target:await_line(T, "discovery.dns .*give the service's full name"),
    ?assertEqual(["web"], lists:usort([?EXPECT({asked, "web" ++ _ = Name}, Name) || _ <- lists:seq(1, 8)])),
    Dns ! stop,
    target:stop(T).

%% The service is scaled to no pods.
a_full_name_is_never_searched(_) ->
    {Dns, T} = discover_with(fun(_) -> ?HERE end, "search wild.test\n", "app.test,basename=nobody,interval=0.1"),
    target:await_line(T, "dial_failed"),
    Test = self(),
    Dns ! {go, fun(Name) -> Test ! {asked, Name}, nxdomain end},
    ?assertEqual(["app.test"], lists:usort([?EXPECT({asked, Name}, Name) || _ <- lists:seq(1, 8)])),
    Dns ! stop,
    target:stop(T).

a_cold_start_searches_no_full_name(_) ->
    Test = self(),
    {Dns, T} = discover_with(fun(Name) -> Test ! {asked, Name}, nxdomain end, "search wild.test\n", "app.prod.svc.test,basename=nobody,interval=0.1"),
    ?assertEqual(["app.prod.svc.test"], lists:usort([?EXPECT({asked, "app" ++ _ = Name}, Name) || _ <- lists:seq(1, 8)])),
    Dns ! stop,
    target:stop(T).

a_late_address_is_found(_) ->
    #{name := Name} = P = target:start_peer(#{long => true, host => "pod.test"}),
    Answers = fun(Address) -> fun("app.test") -> {srv, ["pod.test"]}; (_) -> Address end end,
    {Dns, T} = discover_with(Answers(nxdomain), "search .\n", "app.test,srv=true,interval=30,basename=" ++ Name),
    target:await_line(T, "dial_failed"),
    Dns ! {go, Answers(?HERE)},
    ?assertMatch({Ms, _} when Ms < 20000, target:ms(fun() -> target:await_line(T, "peer.up") end)),
    Dns ! stop,
    [target:stop(X) || X <- [T, P]].

%% With doubling pauses, seven attempts take over 15 s.
listed_node_returns(_) ->
    {Test, Name} = {self(), target:unique("pod")},
    Answers = fun("app.test") -> {srv, ["pod.test"]}; (_) -> Test ! looked_up, ?HERE end,
    {Dns, T} = discover_with(Answers, "search .\n", "app.test,srv=true,interval=30,basename=" ++ Name),
    target:await_line(T, "dial_failed"),
    FirstLookUp = given:mailbox(),
    target:wait(fun() -> length([Line || Line <- target:lines(T), string:find(Line, "dial_failed") =/= nomatch]) >= 7 end, 15000),
    ?assertEqual(FirstLookUp, given:mailbox()),
    P = target:start_peer(#{name => Name, long => true, host => "pod.test"}),
    target:await_line(T, "peer.up"),
    Dns ! stop,
    [target:stop(X) || X <- [T, P]].

discover(Spec) -> ["--name", target:unique("t") ++ "@127.0.0.1", "--discover", "dns:" ++ Spec].

discover_with(Answers, Settings, Spec) ->
    {Dns, Server} = serve(Answers),
    Args = ["start", "--cookie", target:cookie(), "--log-level", "debug" | discover(Spec)],
    {Dns, target:start(hermod, #{command => on_machine(files(Server ++ Settings, "127.0.0.1 localhost\n"), Args)})}.

%% Both nodes have the same port, so only the address tells them apart. A block list comes first.
shared_alias(_) ->
    Blocked = [["0.0.0.0 ads", integer_to_list(N), ".example\n"] || N <- lists:seq(1, 100000)],
    Files = files(nobody(), [Blocked, "127.0.2.1 web1 web # web2\r\n\n  127.000.002.002\tWEB2 web"]),
    Port = integer_to_list(target:free_port()),
    Start = fun(N) -> ["start", "--sname", "app@web" ++ N, "--listen", "127.0.2." ++ N, "--no-epmd", "--port", Port, "--cookie", target:cookie()] end,
    Ts = [target:start(hermod, #{command => on_machine(Files, Start(N))}) || N <- ["1", "2"]],
    {Program, Args} = on_machine(Files, ["ping", "--dial-port", Port, "--cookie", target:cookie(), "app@web2"]),
    ?assertMatch({0, _, _}, target:run(Program, Args)),
    [target:stop(T) || T <- Ts].

-spec found(string(), string(), term()) -> ok.
found(Host, Settings, Answers) ->
    Long = lists:member($., Host),
    P = target:start_peer(#{long => Long, host => Host}),
    Name = case Long of
               true -> ["--name", target:unique("t") ++ "@127.0.0.1"];
               false -> ["--sname", target:unique("t") ++ "@localhost"]
           end,
    connects(P, Settings, Answers, Name ++ ["--connect", atom_to_list(maps:get(node, P))]).

%% A node with these arguments connects to the peer, if resolv.conf has these settings and its name server gives these answers.
-spec connects(map(), string(), term(), [string()]) -> ok.
connects(P, Settings, Answers, Args) ->
    {Dns, Server} = serve(Answers),
    T = target:start(hermod, #{command => on_machine(files(Server ++ Settings, "127.0.0.1 localhost\n"), ["start", "--cookie", target:cookie() | Args])}),
    target:await_line(T, "peer.up .*" ++ atom_to_list(maps:get(node, P))),
    [target:stop(X) || X <- [T, P]],
    Dns ! stop,
    ok.

%% A name server, and its line for resolv.conf. The C library only knows port 53, so each server gets a loopback address of its own.
-spec serve(term()) -> {pid(), string()}.
serve(Answers) ->
    Ip = {127, 53, rand:uniform(254), rand:uniform(254)},
    {Dns, _} = dns_server:start(Ip, 53),
    Dns ! {go, Answers},
    {Dns, "nameserver " ++ inet:ntoa(Ip) ++ "\n"}.

-spec nobody() -> string().
nobody() -> "nameserver 127.53.0.1\n".

%% A peer's host cannot be resolved until the files are changed.
-spec found_after(string(), string(), fun((string(), string()) -> ok)) -> ok.
found_after(ResolvText, HostsText, Change) ->
    {Resolv, Hosts} = Files = files(ResolvText, HostsText),
    P = target:start_peer(#{long => true, host => "stock.test"}),
    Node = atom_to_list(maps:get(node, P)),
    T = target:start(hermod, #{command => on_machine(Files, ["start", "--name", target:unique("t") ++ "@127.0.0.1", "--cookie", target:cookie(), "--connect", Node])}),
    target:await_line(T, "dial_failed .*" ++ Node),
    ok = Change(Resolv, Hosts),
    target:await_line(T, "peer.up .*" ++ Node),
    [target:stop(X) || X <- [T, P]],
    ok.

%% With long names, a name without a host means this machine, including its domain. That holds for the node, for --connect and for a tool.
-spec domain([term()]) -> ok.
domain(_) ->
    Files = files("", "127.0.0.1 localhost\n127.0.1.1 box.example.net box\n"),
    [A, B] = [target:unique(Name) || Name <- ["billing", "stock"]],
    Start = fun(Name, More) -> target:start(hermod, #{command => on_machine(Files, ["start", "--name", Name, "--cookie", target:cookie() | More])}) end,
    Ts = [Start(A, []), Start(B, ["--connect", A])],
    target:await_line(lists:last(Ts), "peer.up .*" ++ A ++ "@box.example.net"),
    {Program, Args} = on_machine(Files, ["rpc", "--name", "tool", "--cookie", target:cookie(), A, "erlang", "node"]),
    ?assertMatch({0, _, _}, target:run(Program, Args)),
    [target:stop(T) || T <- Ts],
    ok.

%% As on Debian, the machine's name is 127.0.1.1. That is where a BEAM looks for the node.
-spec own_host([term()]) -> ok.
own_host(_) ->
    Files = files(nobody(), "127.0.0.1 localhost\n127.0.1.1 box\n"),
    lists:foreach(fun({Listen, Reachable}) ->
        Name = target:unique("t"),
        T = target:start(hermod, #{command => on_machine(Files, ["start", "--sname", Name, "--cookie", target:cookie(), "--listen", Listen])}),
        {Program, Args} = on_machine(Files, ["ping", Name, "--cookie", target:cookie()]),
        ?assertMatch({0, _, _}, target:run(Program, Args)),
        ?assertEqual(Reachable, element(1, gen_tcp:connect({127, 0, 1, 1}, maps:get(port, T), [])) =:= ok),
        ?assertEqual(Reachable, re:run(target:lines(T), "listen.address .*127.0.1.1") =:= nomatch),
        target:stop(T)
    end, [{"box", true}, {"127.0.1.1", true}, {"0.0.0.0", true}, {"127.0.0.1", false}]).

-spec no_domain([term()]) -> ok.
no_domain(_) ->
    {Program, Args} = on_machine(files(nobody(), "127.0.0.1 localhost\n127.0.1.1 box\n"), ["start", "--name", "orders", "--cookie", target:cookie()]),
    {_, _, Advice} = target:run(Program, Args),
    ?assertNotEqual(nomatch, binary:match(Advice, <<"--name orders@192.168.1.13">>), Advice).

-spec files(string(), string()) -> {string(), string()}.
files(Resolv, Hosts) ->
    [A, B] = [begin
                  Path = filename:join(target:log_dir(), target:unique(Name)),
                  ok = file:write_file(Path, Text),
                  Path
              end || {Name, Text} <- [{"resolv", Resolv}, {"hosts", Hosts}]],
    {A, B}.

%% Runs Hermod on a machine named "box" that has these files.
-spec on_machine({string(), string()}, [string()]) -> {string(), [string()]}.
on_machine({Resolv, Hosts}, Args) ->
    Script = "hostname box && mount --bind \"$0\" /etc/resolv.conf && mount --bind \"$1\" /etc/hosts && shift && exec \"$@\"",
    {os:find_executable("unshare"), ["--mount", "--uts", "/bin/sh", "-c", Script, Resolv, Hosts, target:hermod() | Args]}.
