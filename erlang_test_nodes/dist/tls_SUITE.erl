%% Nodes that use TLS: which peers they accept, what they log about the others, and what TLS does by itself.
%% The other suites show that everything else works over TLS: TLS=1 ./run.
-module(tls_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

all() ->
    [either_may_dial, large_messages_pass_small_ones, a_foreign_certificate_is_refused, a_certificate_is_for_one_host,
     who_has_no_certificate, with_and_without_tls, a_killed_node_is_gone_and_comes_back] ++ own(target:kind()).

own(hermod) ->
    [keys_are_negotiated_anew, keys_are_updated, the_other_side_is_told_what_is_wrong, changed_certificates_are_read_again, junk_ends_its_own_connection, tools_speak_it_too, options_that_make_no_sense,
     nodes_share_a_certificate, server_and_client_certificates, a_client_closes_at_once, weak_certificates_are_refused];
own(beam) -> [].

init_per_suite(C) ->
    case os:getenv("TEST_TLS") of
        false ->
            Dir = filename:join(target:log_dir(), target:unique("tls")),
            ok = filelib:ensure_dir(filename:join(Dir, "x")),
            Ours = certificates:authority(Dir, "ours"),
            Theirs = certificates:authority(Dir, "theirs"),
            ok = certificates:issue(Ours, file(Dir, "node"), certificates:own_names()),
            ok = certificates:issue(Ours, file(Dir, "elsewhere"), ["elsewhere.example"]),
            ok = certificates:issue(Theirs, file(Dir, "foreign"), certificates:own_names()),
            [ok = certificates:issue(Ours, file(Dir, atom_to_list(Use)), certificates:own_names(), Use) || Use <- [server, client]],
            [{dir, Dir} | C];
        _ -> {skip, "makes certificates of its own"}
    end.
end_per_suite(_) -> ok.

file(Dir, Name) when is_list(Dir), is_integer(hd(Dir)) -> filename:join(Dir, Name ++ ".pem");
file(C, Name) -> file(proplists:get_value(dir, C), Name).

%% Returns the options of a node that has the certificate Own and trusts Ca. More: ssl options, for a BEAM.
tls(C, Kind, Own, Ca) -> tls(C, Kind, Own, Ca, []).
tls(C, beam, Own, Ca, More) ->
    File = filename:join(proplists:get_value(dir, C), target:unique("dist") ++ ".conf"),
    ok = certificates:optfile(File, file(C, Own), file(C, Ca), More),
    #{args => certificates:erl_args(File)};
tls(C, hermod, Own, Ca, _) -> #{args => ["--tls-cert", file(C, Own), "--tls-ca", file(C, Ca)]}.

with(Starts, Fun) ->
    Nodes = given:parallel([fun() -> target:start(Kind, Opts) end || {Kind, Opts} <- Starts]),
    try apply(Fun, Nodes) after [target:stop(N) || N <- Nodes] end.

two(C, Fun) -> with([{target:kind(), tls(C, target:kind(), "node", "ours")}, {beam, tls(C, beam, "node", "ours")}], Fun).

ping(From, #{node := To}) -> ?ON(From, net_adm:ping(To)).
%% Asks the subject on Who, over an existing connection, to connect to Whom.
dials(Asker, #{node := Who}, #{node := Whom}) -> ?ON(Asker, given:call(Who, {connect, Whom})).

%% ---- the same on a BEAM

either_may_dial(C) ->
    two(C, fun(T, B) ->
        with([{beam, tls(C, beam, "node", "ours")}, {target:kind(), tls(C, target:kind(), "node", "ours")}], fun(Other, T2) ->
            pong = ping(B, T),
            true = dials(B, T, Other),
            true = dials(B, T, T2),
            #{node := N} = T,
            [?ON(X, true = lists:member(N, nodes())) || X <- [B, Other]],
            {ok, hello} = ?ON(B, given:call(N, {call, {subject, maps:get(node, T2)}, {echo, hello}, 30000}))
        end)
    end).

%% A TLS record holds 16 KiB, so a large message is written in several pieces.
large_messages_pass_small_ones(C) ->
    two(C, fun(#{node := T}, B) ->
        ?ON(B, begin
            Sizes = [1, 100, 16383, 16384, 16385, 70000, 1000000, 20000000],
            Binaries = [binary:copy(<<N:32>>, N div 4 + 1) || N <- Sizes],
            Many = [spawn_monitor(fun() -> Bin = given:call(T, {echo, Bin}) end) || _ <- lists:seq(1, 4), Bin <- Binaries],
            [I = given:call(T, {echo, I}) || I <- lists:seq(1, 500)],
            [receive {'DOWN', Ref, _, _, Why} -> ?assertEqual(normal, Why) after ?PATIENCE -> error(no_answer) end || {_, Ref} <- Many]
        end)
    end).

%% TLS 1.2 changes keys with a new handshake, which either side may begin. TLS 1.3 uses a message.
%% Two BEAM nodes of OTP 25 lose their connection with the first, and do not support the second.
keys_are_negotiated_anew(C) -> keys_are_negotiated_anew(C, [{versions, ['tlsv1.2']}, {renegotiate_at, 50}]).
keys_are_updated(C) -> keys_are_negotiated_anew(C, [{versions, ['tlsv1.3']}, {key_update_at, 20000}]).
keys_are_negotiated_anew(C, Often) ->
    with([{target:kind(), tls(C, target:kind(), "node", "ours")}, {beam, tls(C, beam, "node", "ours", [{client, Often}])},
          {beam, tls(C, beam, "node", "ours", [{server, Often}])}], fun(T = #{node := N}, Dials, Dialled) ->
        pong = ping(Dials, T),
        true = dials(Dials, T, Dialled),
        Talk = fun() ->
            Large = binary:copy(<<1>>, 100000),
            Others = [spawn_monitor(fun() -> [I = given:call(N, {echo, I}) || I <- lists:seq(1, 500)] end) || _ <- lists:seq(1, 4)],
            [Large = given:call(N, {echo, Large}) || _ <- lists:seq(1, 50)],
            [receive {'DOWN', Ref, _, _, Why} -> ?assertEqual(normal, Why) after ?PATIENCE -> error(no_answer) end || {_, Ref} <- Others],
            nodes()
        end,
        [?assert(lists:member(N, target:on(B, Talk))) || B <- [Dials, Dialled]]
    end).

a_foreign_certificate_is_refused(C) ->
    two(C, fun(T, B) ->
        with([{beam, tls(C, beam, "foreign", "ours")}, {beam, tls(C, beam, "node", "theirs")}], fun(Foreign, Strict) ->
            pang = ping(Foreign, T), % it trusts us
            pang = ping(Strict, T),  % we would trust it
            pong = ping(B, T),
            false = dials(B, T, Foreign),
            pong = ping(B, T)
        end)
    end).

%% The host is checked for the node that accepts the connection. The connecting node's certificate may have any name.
a_certificate_is_for_one_host(C) ->
    two(C, fun(T, B) ->
        with([{beam, tls(C, beam, "elsewhere", "ours")}, {target:kind(), tls(C, target:kind(), "elsewhere", "ours")}], fun(Else, ElseT) ->
            pong = ping(B, T),
            false = dials(B, T, Else),
            pang = ping(B, ElseT),
            pong = ping(Else, T)
        end)
    end).

who_has_no_certificate(C) ->
    None = tls(C, beam, "node", "ours", []),
    File = filename:join(proplists:get_value(dir, C), "none.conf"),
    ok = file:write_file(File, io_lib:format("~p.~n", [[{server, [{certfile, file(C, "node")}, {keyfile, file(C, "node")}]},
                                                         {client, [{verify, verify_none}]}]])),
    two(C, fun(T, B) ->
        with([{beam, None#{args => certificates:erl_args(File)}}], fun(Stranger) ->
            pang = ping(Stranger, T),
            pong = ping(B, T),
            true = dials(B, T, Stranger) % it has a certificate to show when it accepts a connection
        end)
    end).

%% Neither node is harmed by the other.
with_and_without_tls(C) ->
    two(C, fun(T, B) ->
        with([{beam, #{}}, {target:kind(), #{}}], fun(Plain, PlainT) ->
            pang = ping(Plain, T),
            pang = ping(B, PlainT),
            pong = ping(B, T),
            pong = ping(Plain, PlainT),
            false = dials(B, T, Plain),
            false = dials(Plain, PlainT, B)
        end)
    end).

a_killed_node_is_gone_and_comes_back(C) ->
    two(C, fun(T = #{node := N, name := Name}, B) ->
        pong = ping(B, T),
        Watch = fun() -> Ref = monitor(process, {subject, N}), receive {'DOWN', Ref, _, _, Why} -> Why after ?PATIENCE -> still_there end end,
        Me = self(),
        Pid = spawn_link(fun() -> Me ! {self(), target:on(B, Watch)} end),
        target:kill(T),
        noconnection = ?EXPECT({Pid, Why}, Why),
        with([{target:kind(), (tls(C, target:kind(), "node", "ours"))#{name => Name}}], fun(Again) ->
            target:wait(fun() -> pong =:= ping(B, Again) end)
        end)
    end).

%% ---- Hermod only

%% Each log line says what to do, and names the node if its name is known.
the_other_side_is_told_what_is_wrong(C) ->
    two(C, fun(T, B) ->
        with([{beam, tls(C, beam, "foreign", "ours")}, {beam, tls(C, beam, "elsewhere", "ours")}, {beam, #{}}, {hermod, #{}}], fun(Foreign, Else, Plain, PlainT) ->
            pong = ping(B, T),
            Says = fun(Who = #{node := Node}, Text) ->
                false = dials(B, T, Who),
                target:await_line(T, "warn +hs\\.tls +node=" ++ atom_to_list(Node) ++ " " ++ Text)
            end,
            Says(Foreign, "shows a certificate that we do not accept: "),
            Says(Else, "shows a certificate that is not for the host in its name"),
            Says(PlainT, ".*does it speak TLS|.*instead of speaking TLS"),
            pang = ping(Foreign, T),
            target:await_line(T, "warn +hs\\.tls +node=\\(unnamed\\) shows a certificate that we do not accept"),
            pang = ping(Plain, T),
            target:await_line(T, "warn +hs\\.tls +node=\\(unnamed\\) does not speak TLS, and this node does"),
            pang = ping(B, PlainT),
            target:await_line(PlainT, "warn +hs\\.tls +node=\\(unnamed\\) speaks TLS, and this node does not")
        end)
    end).

changed_certificates_are_read_again(C) ->
    Dir = proplists:get_value(dir, C),
    {Own, Ca} = {file(C, "renewed"), file(C, "both")},
    {ok, _} = file:copy(file(C, "node"), Own),
    {ok, _} = file:copy(file(C, "ours"), Ca),
    %% The two peers cannot connect. If both were visible, global would close their other connections.
    Hidden = (tls(C, beam, "foreign", "theirs"))#{hidden => true},
    with([{hermod, tls(C, hermod, "renewed", "both")}, {beam, tls(C, beam, "node", "ours")}, {beam, Hidden}], fun(T, B, Theirs) ->
        pong = ping(B, T),
        pang = ping(Theirs, T),
        %% The authority changes, and existing connections stay.
        replace(Dir, file(C, "foreign"), Own),
        replace(Dir, file(C, "theirs"), Ca),
        pong = ping(Theirs, T),
        target:await_line(T, "info +tls\\.files "),
        ?ON(B, pong = net_adm:ping(maps:get(node, T))),
        %% An unusable file changes nothing.
        ok = file:write_file(file(C, "broken"), "-----BEGIN NOTHING-----\n"),
        replace(Dir, file(C, "broken"), Own),
        ?ON(Theirs, begin true = erlang:disconnect_node(maps:get(node, T)), pong = net_adm:ping(maps:get(node, T)) end),
        target:await_line(T, "error +tls\\.files .*holds no certificate in PEM format")
    end).

%% Replaces a file as certificate renewal does: the file exists at every moment.
replace(Dir, From, To) ->
    New = filename:join(Dir, "new"),
    {ok, _} = file:copy(From, New),
    ok = file:rename(New, To).

junk_ends_its_own_connection(C) ->
    two(C, fun(T = #{port := Port}, B) ->
        pong = ping(B, T),
        Junk = [<<"GET / HTTP/1.1\r\n\r\n">>, <<22, 3, 1, 255, 255>>, <<22, 3, 1, 0, 5, 1, 0, 0, 1, 0>>, <<0:800>>, crypto:strong_rand_bytes(20000), <<>>],
        [begin
            {ok, S} = gen_tcp:connect({127, 0, 0, 1}, Port, [binary, {active, false}]),
            _ = gen_tcp:send(S, Bytes),
            _ = gen_tcp:shutdown(S, write), % it may be closed already
            (fun Read() -> case gen_tcp:recv(S, 0, ?PATIENCE) of {ok, _} -> Read(); {error, Why} -> ?assert(Why =/= timeout) end end)(),
            gen_tcp:close(S)
         end || Bytes <- Junk],
        pong = ping(B, T)
    end).

tools_speak_it_too(C) ->
    two(C, fun(T = #{node := N}, B) ->
        pong = ping(B, T),
        Tool = fun(Args, Env) -> target:run(target:hermod(), Args, #{env => [{"HERMOD_COOKIE", target:cookie()} | Env]}) end,
        Tls = [{"HERMOD_TLS_CERT", file(C, "node")}, {"HERMOD_TLS_CA", file(C, "ours")}],
        [{0, <<"{ok,1}\n">>, <<>>} = Tool(["call", atom_to_list(To), "subject", "{echo,{ok,1}}"], Tls) || #{node := To} <- [T, B]],
        {0, _, _} = Tool(["ping", atom_to_list(N), "--tls-cert", file(C, "node"), "--tls-ca", file(C, "ours")], []),
        [begin
             {Status, <<>>, Text} = Tool(["ping", atom_to_list(N)], Env),
             ?assert(Status =/= 0, Text),
             ?assertNotEqual(nomatch, re:run(Text, Expected), Text)
         end || {Env, Expected} <- [
             {[], "TLS"},
             {[{"HERMOD_TLS_CERT", file(C, "foreign")}, {"HERMOD_TLS_CA", file(C, "ours")}], "accept our certificate"},
             {[{"HERMOD_TLS_CA", file(C, "ours")}], "certificate"},
             {[{"HERMOD_TLS_CERT", file(C, "node")}, {"HERMOD_TLS_CA", file(C, "theirs")}], "that we do not accept"}]],
        %% The connection is encrypted, but no certificate is checked. The daemon decides whether that is enough.
        {0, _, _} = Tool(["ping", atom_to_list(N), "--tls-cert", file(C, "node"), "--tls-verify", "none"], [])
    end).

tool_ping(#{node := Node}, Args) ->
    {Status, _, Text} = target:run(target:hermod(), ["ping", atom_to_list(Node), "--timeout", integer_to_list(?PATIENCE), "--cookie", target:cookie() | Args]),
    {Status, Text}.

tool_is_refused(Node, Args, Expected) ->
    {3, Text} = tool_ping(Node, Args),
    ?assertNotEqual(nomatch, re:run(Text, Expected), Text).

nodes_share_a_certificate(C) ->
    #{args := Args} = tls(C, hermod, "node", "ours"),
    #{args := OtherCa} = tls(C, hermod, "node", "theirs"),
    Name = ["--tls-peer-name", "elsewhere.example"],
    with([{hermod, #{args => Name ++ Args}}, {beam, tls(C, beam, "node", "ours")}, {beam, tls(C, beam, "elsewhere", "ours")}], fun(T, B, Shared) ->
        {0, _} = tool_ping(Shared, Name ++ Args),
        {0, _} = tool_ping(B, ["--tls-peer-name", "127.0.0.1" | Args]),
        tool_is_refused(Shared, Args, "give --tls-peer-name"),
        tool_is_refused(B, Name ++ Args, "not for elsewhere.example"),
        tool_is_refused(Shared, Name ++ OtherCa, "that we do not accept"),
        true = dials(B, T, Shared)
    end).

server_and_client_certificates(C) ->
    #{args := Server} = tls(C, hermod, "server", "ours"),
    Renewed = file(C, "renewed_client"),
    {ok, _} = file:copy(file(C, "foreign"), Renewed),
    Beam = {beam, tls(C, beam, "node", "ours")},
    with([{hermod, #{args => ["--hidden", "--tls-client-cert", Renewed | Server]}}, Beam, Beam], fun(T, B, Other) ->
        pong = ping(B, T),
        false = dials(B, T, Other),
        replace(proplists:get_value(dir, C), file(C, "client"), Renewed),
        true = dials(B, T, Other),
        tool_is_refused(T, Server, "give --tls-client-cert"),
        {0, _} = tool_ping(B, ["--tls-client-cert", file(C, "client"), "--tls-ca", file(C, "ours")]),
        tool_is_refused(B, ["--tls-client-cert", file(C, "client"), "--tls-ca", file(C, "theirs")], "that we do not accept")
    end).

options_that_make_no_sense(C) ->
    Node = file(C, "node"),
    ok = file:write_file(file(C, "empty"), ""),
    [begin
         {Status, _, Text} = target:run(target:hermod(), ["start", "--sname", target:unique("no"), "--cookie", "c" | Args]),
         ?assert(Status =/= 0, Args),
         ?assertNotEqual(nomatch, re:run(Text, Expected), {Args, Text})
     end || {Args, Expected} <- [
         {["--tls-ca", file(C, "ours")], "needs a certificate"},
         {["--tls-cert", Node], "the CA that signs its peers' certificates .--tls-ca."},
         {["--tls-cert", "/no/such/file", "--tls-ca", file(C, "ours")], "/no/such/file cannot be read: No such file"},
         {["--tls-cert", file(C, "ours"), "--tls-ca", file(C, "ours")], "no private key"},
         {["--tls-cert", Node, "--tls-key", file(C, "foreign"), "--tls-ca", file(C, "ours")], "no private key for the certificate"},
         {["--tls-cert", file(C, "empty"), "--tls-ca", file(C, "ours")], "no certificate in PEM format"},
         {["--tls-cert", Node, "--tls-ca", file(C, "empty")], "no certificate of an authority"},
         {["--tls-peer-name", "shop"], "needs a certificate"},
         {["--tls-client-cert", Node], "needs a certificate"},
         {["--tls-cert", Node, "--tls-verify", "none", "--tls-peer-name", "shop"], "cannot be checked"},
         {["--tls-cert", Node, "--tls-ca", Node, "--tls-peer-name", ".example"], "must be one host name"},
         {["--tls-cert", Node, "--tls-ca", Node, "--tls-client-key", Node], "needs --tls-client-cert"},
         {["--tls-cert", Node, "--tls-ca", Node, "--tls-client-cert", Node, "--tls-client-key", file(C, "foreign")], "no private key"},
         {["--tls-verify", "some"], "all, dialled, none|all\\|dialled\\|none"}]].

%% After the handshake, a BEAM waits for its net_kernel before it takes messages from the connection.
a_client_closes_at_once(C) ->
    Peer = client_SUITE:start_peer(tls(C, beam, "node", "ours")),
    Delay = fun(_, Event, _) -> element(1, Event) =:= in andalso timer:sleep(100) end,
    ok = ?ON(Peer, sys:install(net_kernel, {Delay, none})),
    Client = client_SUITE:open(Peer, #{}, [{"HERMOD_TLS_CERT", file(C, "node")}, {"HERMOD_TLS_CA", file(C, "ours")}]),
    {ok, none} = client_SUITE:ask(Client, {send_term, echo, last}),
    client_SUITE:close(Client),
    ?assertEqual([last], client_SUITE:await_kept(Peer, 1)),
    target:stop(Peer).

%% OpenSSL 1.1 accepts these, unless the system's openssl.cnf or Hermod raises its security level.
weak_certificates_are_refused(C) ->
    Dir = proplists:get_value(dir, C),
    Strong = [{digest, sha256}, {key, {rsa, 2048, 65537}}],
    Authority = certificates:authority(Dir, "rsa", Strong),
    Status = fun(Name, Options) ->
        ok = certificates:issue(Authority, file(C, Name), certificates:own_names(), any, Options),
        with([{beam, tls(C, beam, Name, "rsa", [{server, [{versions, ['tlsv1.2']}]}])}], fun(#{node := Node}) ->
            Arguments = ["ping", atom_to_list(Node), "--cookie", target:cookie(), "--tls-ca", file(C, "rsa"), "--tls-cert", file(C, "strong")],
            {Code, _, Errors} = target:run(target:hermod(), Arguments, #{env => [{"OPENSSL_CONF", "/dev/null"}]}),
            {Code, Errors}
        end)
    end,
    ?assertMatch({0, _}, Status("strong", Strong)),
    ?assertMatch({3, _}, Status("short_key", [{digest, sha256}, {key, {rsa, 1024, 65537}}])),
    ?assertMatch({3, _}, Status("sha1", [{digest, sha}, {key, {rsa, 2048, 65537}}])).
