%% hermod check: what it finds in clusters of several kinds, and that the command which it prints joins them.
-module(check_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

all() ->
    [options_that_fit, settings_are_corrected, a_cluster_without_epmd, a_port_that_leads_to_a_member, members_out_of_reach,
     one_certificate_for_all, libraries_are_named, names_that_change, no_socket_file_is_left,
     a_member_has_the_port, members_without_client_certificates, a_shell_is_connected,
     a_member_does_not_answer, a_sidecar_on_each_host].

init_per_suite(C) ->
    case {target:kind(), os:getenv("TEST_TLS")} of
        {hermod, false} -> C;
        _ -> {skip, "a command of Hermod, with certificates of its own"}
    end.
end_per_suite(_) -> ok.

%% Runs Fun with connected BEAM nodes. None of them may lose another one meanwhile.
cluster(Options, Fun) ->
    Peers = given:parallel([fun() -> target:start_peer(O) end || O <- Options]),
    Nodes = [N || #{node := N} <- Peers],
    try
        [?ON(P, begin [pong = net_adm:ping(N) || N <- Nodes], watch_nodes() end) || P <- Peers],
        apply(Fun, Peers),
        ?assertEqual([], [N || P <- Peers, {nodedown, N} <- node_events(P), lists:member(N, Nodes)])
    after [target:stop(P) || P <- Peers]
    end.

watch_nodes() ->
    Caller = self(),
    register(node_events, spawn(fun() -> net_kernel:monitor_nodes(true), Caller ! watching, timer:sleep(infinity) end)),
    receive watching -> ok end.

node_events(Peer) -> ?ON(Peer, element(2, process_info(whereis(node_events), messages))).

name(#{node := Node}) -> atom_to_list(Node).
env() -> [{"HERMOD_COOKIE", target:cookie()}].
own() -> ["--sname", target:unique("checked")].
own(Host) -> ["--name", target:unique("checked") ++ "@" ++ Host].

run_beside(#{place := #{netns := Pid, epmd_port := Port}}, Program, Args) ->
    Namespace = lists:concat(["--net=/proc/", Pid, "/ns/net"]),
    Env = [{"ERL_EPMD_PORT", integer_to_list(Port)} | env()],
    target:run(os:find_executable("nsenter"), [Namespace, Program | Args], #{env => Env});
run_beside(_, Program, Args) ->
    target:run(Program, Args, #{env => env()}).

run(Peer, Args) ->
    {Status, Out, Err} = run_beside(Peer, target:hermod(), ["check", name(Peer) | Args]),
    io:format("~ts~ts", [Out, Err]),
    ?assertEqual(nomatch, string:find([Out, Err], target:cookie())),
    {Status, Out}.

%% Returns the exit code, the ids of the problems, and the report.
check(Peer, Args) ->
    {Status, Out} = run(Peer, ["--json" | Args]),
    Report = #{<<"ok">> := Ok} = json_text:read(Out),
    ?assertEqual(Status =:= 0, Ok),
    {Status, lists:usort([binary_to_atom(Id) || Id <- column(problems, id, Report)]), Report}.

column(List, Key, Report) -> [maps:get(atom_to_binary(Key), Item) || Item <- maps:get(atom_to_binary(List), Report)].

has(#{<<"command">> := Command}, Part) -> ?assertNotEqual(nomatch, string:find(Command, Part)).

lacks(#{<<"command">> := Command}, Part) -> ?assertEqual(nomatch, string:find(Command, Part)).

%% The problems whose text contains all parts.
problems_with(Report, Parts) ->
    [Text || Text <- column(problems, text, Report),
             lists:all(fun(Part) -> string:find(Text, Part) =/= nomatch end, Parts)].

passes(#{<<"command">> := <<"hermod start", Options/binary>>}, Peer) ->
    Script = <<"exec \"$0\" check \"$1\"", Options/binary>>,
    Outcome = run_beside(Peer, "/bin/sh", ["-c", Script, target:hermod(), name(Peer)]),
    ?assertMatch({0, _, _}, Outcome).

%% Checks the printed command, gives it to a shell, and waits until the peers have the node.
joins(Report, Kind, Peers) -> joins(Report, Kind, Peers, fun(_) -> ok end).
joins(#{<<"command">> := <<"hermod ", Rest/binary>>} = Report, Kind, Peers, Fun) ->
    passes(Report, hd(Peers)),
    T = #{node := Node} = target:start(hermod, #{command => {"/bin/sh", ["-c", <<"exec \"$0\" ", Rest/binary>>, target:hermod()]}, env => env()}),
    try
        [target:wait(fun() -> ?ON(P, lists:member(Node, nodes(Kind))) end) || P <- Peers],
        Fun(T)
    after target:stop(T)
    end.

options_that_fit(_) ->
    cluster([#{ticktime => 20}, #{ticktime => 20}], fun(A, B) ->
        Args = own() ++ ["--cookie", target:cookie(), "--pg-scope", "it's $(a scope)"],
        {0, [], Report = #{<<"command">> := Command}} = check(A, Args),
        [true, true] = column(members, connects_back, Report),
        [20, 20] = column(members, ticktime, Report),
        [<<"ticktime">>] = column(notes, id, Report),
        {0, Text} = run(A, Args),
        Command = lists:last(string:lexemes(Text, "\n")),
        {4, [dial], #{<<"command">> := nil}} = check(A, ["--cookie", "another"]),
        {2, <<>>} = run(A, ["--discover", "nonsense"]),
        {2, <<>>} = run(A, ["--trace-port", "nonsense"]),
        {2, [start], #{<<"command">> := nil}} = check(A, ["--allow-rpc", "erlang,lists"]),
        {0, [], Secret} = check(A, own() ++ ["--load", "a.so:\e,secret=" ++ target:cookie()]),
        has(Secret, "'$'\\033'',secret='\"$HERMOD_COOKIE\""),
        {1, [unconnected], Hidden} = check(A, own() ++ ["--hidden", "--connect", name(A), "--pg-scope", "shop"]),
        joins(Hidden, hidden, [A, B]),
        [] = node_events(A) ++ node_events(B),
        joins(Report, visible, [A, B], fun(#{node := Node}) ->
            true = ?ON(A, is_pid(rpc:call(Node, erlang, whereis, ['it\'s $(a scope)']))),
            {1, [name_taken], Second} = check(A, Args),
            [true, true, true] = column(members, connects_back, Second),
            [{nodeup, Node}] = node_events(A)
        end)
    end).

no_socket_file_is_left(_) ->
    Path = "/tmp/" ++ target:unique("hermod_check" ++ os:getpid()), % a socket's path must be short
    Args = own() ++ ["--hidden", "--listen", "unix:" ++ Path],
    cluster([#{}], fun(A) ->
        {0, [], _} = check(A, Args),
        ok = file:write_file(Path, "not the check's", [exclusive]),
        {1, [listen], _} = check(A, Args),
        ok = file:delete(Path)
    end).

settings_are_corrected(_) ->
    Peer = #{long => true, host => "127.0.0.1", ticktime => 300, args => ["-connect_all", "false"]},
    cluster([Peer, Peer], fun(A, B) ->
        {1, [connect_all, epmd, name_kind, ticktime], Report} = check(A, own() ++ ["--no-epmd"]),
        has(Report, "--net-ticktime 300"),
        {1, _, Unnamed} = check(A, []),
        ?assertNotEqual(nomatch, string:find(column(problems, text, Unnamed), "default name is short")),
        joins(Report, visible, [A, B])
    end).

without_epmd(Port) ->
    [#{long => true, host => "127.0.0." ++ N, epmd_port => target:free_port(),
       args => ["-erl_epmd_port", Port, "-kernel", "inet_dist_use_interface", "{127,0,0," ++ N ++ "}"]} || N <- ["2", "3"]].

a_cluster_without_epmd(_) ->
    Port = integer_to_list(target:free_port()),
    cluster(without_epmd(Port), fun(A, B) ->
        {3, [dial], #{<<"command">> := nil}} = check(A, own("127.0.0.9")),
        {0, [], _} = check(A, own("127.0.0.9") ++ ["--listen", "127.0.0.9", "--no-epmd", "--port", Port]),
        Epmd = target:free_port(),
        {0, [], _} = check(A, own("127.0.0.9") ++ ["--hidden", "--dial-port", Port, "--epmd-port", integer_to_list(Epmd)]),
        {error, econnrefused} = gen_tcp:connect({127, 0, 0, 1}, Epmd, []),
        {1, [listen, port], Report} = check(A, own("127.0.0.9") ++ ["--dial-port", Port]),
        joins(Report, visible, [A, B])
    end).

%% If A began a handshake there, B would close its connection to A.
a_port_that_leads_to_a_member(_) ->
    Port = integer_to_list(target:free_port()),
    cluster(without_epmd(Port), fun(A, B) ->
        {1, [dial_back, visible], Report} = check(A, own("127.0.0.3") ++ ["--listen", "127.0.0.9", "--no-epmd", "--port", Port]),
        joins(Report, hidden, [A, B])
    end).

members_out_of_reach(_) ->
    Peer = #{long => true, host => "127.0.0.1"},
    cluster([Peer, Peer], fun(A = #{node := Allowed}, B) ->
        {1, [dial_back, visible], Deaf} = check(A, own("127.0.0.8") ++ ["--listen", "127.0.0.9"]),
        [false, false] = column(members, connects_back, Deaf),
        ok = ?ON(B, net_kernel:allow([Allowed])),
        {1, [dial, visible], Report} = check(A, own("127.0.0.1")),
        [true, false] = column(members, reached, Report),
        lacks(Report, name(B)),
        joins(Report, hidden, [A])
    end).

one_certificate_for_all(_) ->
    Dir = filename:join(target:log_dir(), target:unique("check")),
    [Shared, Other, Ca, Conf] = [filename:join(Dir, F) || F <- ["shared.pem", "other.pem", "ca.pem", "dist.conf"]],
    ok = filelib:ensure_dir(Ca),
    Authority = certificates:authority(Dir, "ca"),
    ok = certificates:issue(Authority, Shared, ["shop.internal"]),
    ok = certificates:issue(Authority, Other, ["other.internal"]),
    Files = io_lib:format("{certfile, ~p}, {cacertfile, ~p}, {verify, verify_peer}", [Shared, Ca]),
    Match = "{customize_hostname_check, [{match_fun, fun(_, Name) -> Name == {dNSName, \"shop.internal\"} end}]}",
    ok = file:write_file(Conf, ["[{server, [", Files, "]}, {client, [", Files, ", ", Match, "]}].\n"]),
    cluster([#{args => certificates:erl_args(Conf)}], fun(A) ->
        {3, [dial], _} = check(A, own() ++ ["--tls-cert", Other, "--tls-ca", Ca]),
        {1, [dial_back, visible], Refused} = check(A, own() ++ ["--tls-cert", Other, "--tls-ca", Ca, "--tls-peer-name", "shop.internal"]),
        [_] = problems_with(Refused, ["accept our certificate"]),
        {4, [dial, tls_name], _} = check(A, own() ++ ["--tls-cert", Shared, "--tls-ca", Ca, "--cookie", "another"]),
        {1, [tls_name], _} = check(A, own() ++ ["--tls-cert", Shared, "--tls-ca", Ca, "--tls-peer-name", "shop"]),
        {1, [epmd, tls_name], _} = check(A, own() ++ ["--tls-cert", Shared, "--tls-ca", Ca, "--no-epmd"]),
        {1, [tls_name], Report} = check(A, own() ++ ["--tls-cert", Shared, "--tls-ca", Ca]),
        joins(Report, visible, [A])
    end).

libraries_are_named(_) ->
    cluster([#{}, #{}], fun(A, B) ->
        Start = fun(App) -> ok = ?ON(B, begin application:load({application, App, []}), application:start(App) end) end,
        Set = fun(App, Key, Value) -> ok = ?ON(B, application:set_env(App, Key, Value)) end,
        lists:foreach(Start, [quantum, libring, oban]),
        {1, [library], Report} = check(A, own()),
        [<<"Quantum">>, <<"libring">>, <<"Oban">>] = column(libraries, name, Report),
        joins(Report, hidden, [A, B]),
        Start(swarm),
        {1, [library], _} = check(A, ["--hidden" | own()]),
        Set(swarm, node_blacklist, [<<"^other">>, #{source => <<"^checked_\\w+@">>}]),
        {0, [], _} = check(A, ["--hidden" | own()]),
        Set(libring, rings, [{ring, [{monitor_nodes, true}]}]),
        {1, [library], _} = check(A, ["--hidden" | own()])
    end).

names_that_change(_) ->
    Base = target:unique("shop"),
    {Dns, Server} = dns_server:start(),
    Dns ! {go, {a, [{127, 0, 0, 1}]}},
    Outdated = "dns:shop.internal,basename=" ++ Base ++ "-01GAA7,server=" ++ Server,
    cluster([#{name => Base ++ "-01HEK2", long => true, host => "127.0.0.1"}], fun(A) ->
        {0, [], Fixed} = check(A, own("127.0.0.1")),
        [<<"changing_names">>] = column(notes, id, Fixed),
        {1, [changing_names], Report} = check(A, own("127.0.0.1") ++ ["--discover", Outdated]),
        has(Report, Base ++ "-*"),
        joins(Report, visible, [A])
    end),
    Dns ! stop.

a_member_has_the_port(_) ->
    Port = integer_to_list(target:free_port()),
    Peer = #{long => true, host => "127.0.0.1", epmd_port => target:free_port(),
             args => ["-erl_epmd_port", Port]},
    Config = filename:join(target:log_dir(), target:unique("port")),
    ok = file:write_file(Config, ["port = ", Port, "\n"]),
    cluster([Peer], fun(A) ->
        {1, [listen], Report} = check(A, own("127.0.0.1") ++ ["--no-epmd", "--port", Port]),
        lacks(Report, "--listen"),
        [] = problems_with(Report, ["--listen"]),
        joins(Report, hidden, [A]),
        {1, [listen], FromFile} = check(A, own("127.0.0.1") ++ ["--no-epmd", "--config", Config]),
        joins(FromFile, hidden, [A]),
        Visible = ["--no-epmd", "--port", Port, "--register-global", "chat=message_server"],
        {1, [listen], #{<<"command">> := nil}} = check(A, own("127.0.0.1") ++ Visible)
    end).

%% A shows no client certificate, and B shows one of another authority. Each gets its own reason.
members_without_client_certificates(_) ->
    Dir = filename:join(target:log_dir(), target:unique("check")),
    [Own, Foreign, Ca] = [filename:join(Dir, F) || F <- ["own.pem", "foreign.pem", "ca.pem"]],
    ok = filelib:ensure_dir(Ca),
    ok = certificates:issue(certificates:authority(Dir, "ca"), Own, [target:host()]),
    ok = certificates:issue(certificates:authority(Dir, "other"), Foreign, [target:host()]),
    Peer = fun(Client) ->
        Path = filename:join(Dir, target:unique("dist")),
        Sides = [{server, [{verify, verify_none}, {certfile, Own}]},
                 {client, [{verify, verify_none} | Client]}],
        ok = file:write_file(Path, io_lib:format("~p.~n", [Sides])),
        #{args => certificates:erl_args(Path)}
    end,
    cluster([Peer([]), Peer([{certfile, Foreign}])], fun(A, B) ->
        Args = own() ++ ["--tls-cert", Own, "--tls-ca", Ca],
        {1, [dial_back, visible], Report} = check(A, Args ++ ["--log-level", "error"]),
        [_] = problems_with(Report, [name(A), "no client certificate", "--tls-verify dialled"]),
        [_] = problems_with(Report, [name(B), "a certificate that we do not accept"]),
        lacks(Report, "--tls-verify"),
        passes(Report, A),
        {0, [], Relaxed} = check(A, Args ++ ["--tls-verify", "dialled"]),
        joins(Relaxed, visible, [A, B])
    end).

a_shell_is_connected(_) ->
    cluster([#{}, #{}], fun(A, Shell) ->
        true = ?ON(Shell, erlang:set_cookie(its_own)),
        {1, [dial, visible], Report} = check(A, own()),
        lacks(Report, name(Shell)),
        joins(Report, hidden, [A]),
        {1, [connect, dial], Named} = check(A, own() ++ ["--hidden", "--connect", name(A),
                                                         "--connect", name(Shell)]),
        passes(Named, A),
        Groups = own() ++ ["--pg-scope", "shop"],
        {1, [dial, visible], Sharing} = check(A, Groups),
        passes(Sharing, A),
        {ok, _} = ?ON(Shell, pg:start(shop)),
        {1, [unconnected], #{<<"command">> := nil}} = check(A, ["--hidden" | Groups])
    end).

a_member_does_not_answer(_) ->
    cluster([#{}], fun(A = #{node := Member}) ->
        Options = #{connect => [Member], args => ["--deny-rpc", "erlang"]},
        Closed = #{node := Node} = target:start(hermod, Options),
        try
            target:wait(fun() -> ?ON(A, lists:member(Node, nodes())) end),
            {1, [unanswered, visible], Report} = check(A, own()),
            passes(Report, A),
            {1, [unanswered], #{<<"command">> := nil}} = check(Closed, own())
        after target:stop(Closed)
        end
    end).

a_sidecar_on_each_host(_) ->
    case netns:start(2) of
        {ok, Net} ->
            try sidecars(netns:place(Net, 1), netns:place(Net, 2))
            after netns:stop(Net)
            end;
        Skip -> Skip
    end.

sidecars(Here, There) ->
    cluster([Here, There], fun(First, Second = #{node := Member}) ->
        A = First#{place => Here},
        B = Second#{place => There},
        Options = There#{name => "side", host => "127.0.0.1", hidden => true, connect => [Member]},
        Sidecar = #{node := Node} = target:start(hermod, Options),
        Args = ["--name", "side@127.0.0.1", "--hidden"],
        try
            target:wait(fun() -> ?ON(B, lists:member(Node, nodes(hidden))) end),
            {0, [], Report} = check(A, Args ++ ["--connect", name(A)]),
            [<<"unconnected">>] = column(notes, id, Report),
            has(Report, "side@127.0.0.1"),
            lacks(Report, name(B)),
            {0, [], Report} = check(A, Args),
            {1, [name_taken], _} = check(B, Args),
            {1, [name_taken], _} = check(A, Args ++ ["--connect", name(B)]),
            Sharing = Args ++ ["--connect", name(A), "--phoenix-pubsub", "Shop.PubSub"],
            {1, [name_taken, unconnected], Corrected} = check(A, Sharing),
            has(Corrected, name(B)),
            passes(Corrected, A)
        after target:stop(Sidecar)
        end
    end).
