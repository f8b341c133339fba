%% A supervised node's address, and whom it admits, for each kind of VM, each setting of the user's,
%% and each source of that setting. All sources must give the line of sidecar_config.expected.
%%
%% Only LONG=1 runs the whole table. A VM's name lists its properties.
-module(sidecar_config_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(SOURCES, [option, file, pipe, env, variable, quoted_file]).

all() ->
    case {target:kind(), os:getenv("LONG")} of
        {beam, _} -> [];
        {hermod, false} -> [some_rows];
        {hermod, _} -> [all_rows, an_outer_address]
    end.

%% user.pem is of the VM's authority. both.pem has that authority, and that of foreign.pem.
init_per_suite(Config) ->
    [Own, Other] = [certificates:authority(target:log_dir(), Name) || Name <- ["ca", "other"]],
    [ok = certificates:issue(Authority, file(Name), certificates:own_names())
     || {Authority, Name} <- [{Own, "vm.pem"}, {Own, "user.pem"}, {Other, "foreign.pem"}]],
    Texts = [Text || Name <- ["ca.pem", "other.pem"], {ok, Text} <- [file:read_file(file(Name))]],
    ok = file:write_file(file("both.pem"), Texts),
    ok = file:write_file(file("copy.pem"), hd(Texts)),
    unruly:load_application(),
    Config.

end_per_suite(_) -> ok.

file(Name) -> filename:join(target:log_dir(), Name).

settings() ->
    Certificate = {tls_cert, file("user.pem")},
    Authorities = {tls_ca, file("both.pem")},
    Everywhere = {listen, "0.0.0.0"},
    #{nothing => [{max_depth, "99"}], one_address => [{listen, "127.0.0.2"}], all_addresses => [Everywhere],
      no_address => [{listen, "none"}], own_tls => [Certificate, Authorities],
      own_tls_and_addresses => [Everywhere, Certificate, Authorities], only_certificate => [Certificate],
      only_authorities => [Authorities], only_client_certificate => [{tls_client_cert, file("user.pem")}],
      only_dialled => [{tls_verify, "dialled"}]}.

%% ---- the cases

some_rows(_) ->
    check("loopback+tls", #{}, [{sidecar, own_tls_and_addresses, ?SOURCES}, {sidecar, nothing, [option]}, {fixed, nothing, [option]}]),
    check("tls+callback", #{}, [{sidecar, nothing, [option]}, {sidecar, own_tls, [pipe]}, {fixed, own_tls, [option]}]).

all_rows(_) ->
    ct:timetrap({hours, 1}),
    Vms = [Host ++ Tls ++ Allow || Host <- ["open", "loopback"], Tls <- ["", "+tls"], Allow <- ["", "+allow"]]
        ++ ["tls+1.3", "tls+callback", "tls+two_authorities", "deaf+localhost", "deaf+localhost+tls+no_client_certificate",
            "no_epmd", "no_epmd+tls+allow"],
    Lanes = [spawn_monitor(fun() -> [check(Vm, #{}, rows()) || {Index, Vm} <- lists:enumerate(Vms), Index rem 3 =:= Lane] end)
             || Lane <- [0, 1, 2]],
    ?assertEqual([normal, normal, normal], [receive {'DOWN', Monitor, _, _, Reason} -> Reason end || {_, Monitor} <- Lanes]).

%% This VM does not listen, and its host is no loopback address.
an_outer_address(_) ->
    case netns:start(1) of
        {ok, Net} -> try check("deaf", #{netns => Net, env => [{"ERL_EPMD_PORT", "4369"}]}, rows()) after netns:stop(Net) end;
        Skip -> Skip
    end.

rows() -> [{Kind, Setting, ?SOURCES} || Kind <- [sidecar, fixed], Setting <- maps:keys(settings())].

%% ---- a VM

check(Vm, Options, Rows) ->
    Properties = string:lexemes(Vm, "+"),
    supervised:vm(flags(Properties), Options#{timeout => 1200000}, fun() ->
        logger:set_primary_config(level, none),
        {ok, _} = application:ensure_all_started(ssl),
        Named = [{Kind, Setting, [{Source, list_to_atom(target:unique("n"))} || Source <- Sources]} || {Kind, Setting, Sources} <- Rows],
        Sidecars = [hermod:sidecar(Name) || {_, _, Sources} <- Named, {_, Name} <- Sources],
        _ = lists:member("allow", Properties) andalso net_kernel:allow(Sidecars),
        Got = [{{vm, '-', none}, observe(list_to_integer(os:getpid()))} | lists:flatmap(fun play/1, Named)],
        Wrong = [{Vm, Row, {expected, Right}, {got, Line}} || {Row = {Kind, Setting, _}, Outcome} <- Got,
                 Line <- [unicode:characters_to_list(Outcome)], Right <- [expected(Vm, Kind, Setting)], Line =/= Right],
        ?assertEqual([], Wrong)
    end).

expected(Vm, Kind, Setting) ->
    {ok, Text} = file:read_file(os:getenv("TEST_ROOT") ++ "/erlang_test_nodes/sidecar/sidecar_config.expected"),
    Key = lists:concat([Vm, " ", Kind, " ", Setting, " "]),
    [Right] = [Rest || Line <- string:lexemes(binary_to_list(Text), "\n"), Rest <- [string:prefix(Line, Key)], Rest =/= nomatch],
    Right.

flags(["deaf"]) ->
    ["-name", "app@10.0.0.1", "-dist_listen", "false"];
flags(Properties) ->
    ["-sname", target:unique("app") ++ "@localhost" | lists:append([flags(Each, Properties) || Each <- Properties])].

flags("loopback", _) -> ["-kernel", "inet_dist_use_interface", "{127,0,0,1}"];
flags("deaf", _) -> ["-dist_listen", "false"];
flags("no_epmd", _) -> ["-start_epmd", "false", "-erl_epmd_port", integer_to_list(target:free_port())];
flags("tls", Properties) -> certificates:erl_args(optfile(fun(Property) -> lists:member(Property, Properties) end));
flags(_, _) -> [].

optfile(Has) ->
    Own = [{certfile, file("vm.pem")}, {keyfile, file("vm.pem")}],
    Server = Own ++ [{cacertfile, file("ca.pem")}, {verify, verify_peer}, {fail_if_no_peer_cert, true}]
        ++ [{versions, ['tlsv1.3']} || Has("1.3")]
        ++ [{verify_fun, {fun inet_tls_dist:verify_client/3, []}} || Has("callback")],
    Authority = case Has("two_authorities") of true -> "copy.pem"; false -> "ca.pem" end,
    Client = [Option || not Has("no_client_certificate"), Option <- Own] ++ [{cacertfile, file(Authority)}, {verify, verify_peer}],
    write(io_lib:format("~p.", [[{server, Server}, {client, Client}]])).

write(Text) ->
    File = file(target:unique("file")),
    ok = file:write_file(File, Text),
    File.

%% ---- a row

%% A sidecar that cannot connect takes 15 seconds to fail, so the sources run side by side. But the VM's variables reach all children.
play({Kind, Setting, Sources}) ->
    Pairs = map_get(Setting, settings()),
    Play = fun(Some) ->
        Players = [{Source, spawn_monitor(fun() -> exit(outcome(Kind, Name, given(Source, Pairs))) end)} || {Source, Name} <- Some],
        [receive {'DOWN', Monitor, _, _, Outcome} -> {{Kind, Setting, Source}, Outcome} end || {Source, {_, Monitor}} <- Players]
    end,
    {OfTheVm, Others} = lists:partition(fun({Source, _}) -> Source =:= variable end, Sources),
    Outcomes = Play(Others),
    [os:putenv(Variable, Value) || {Variable, Value} <- variables(Pairs)],
    try Outcomes ++ Play(OfTheVm) after [os:unsetenv(Variable) || {Variable, _} <- variables(Pairs)] end.

variables(Pairs) -> [{"HERMOD_" ++ string:uppercase(atom_to_list(Key)), Value} || {Key, Value} <- Pairs].

given(option, Pairs) -> Pairs;
given(file, Pairs) -> [{config, config_file(Pairs)}];
given(pipe, Pairs) -> [{config, feed(config_file(Pairs))}];
given(env, Pairs) -> [{env, variables(Pairs)}];
given(variable, _) -> [];
given(quoted_file, Pairs) -> [{env, [{"HERMOD_CONFIG", [$" | config_file(Pairs)] ++ [$"]}]}]. % as from Docker's --env-file

config_file(Pairs) -> write([[string:replace(atom_to_list(Key), "_", "-", all), " = ", Value, "\n"] || {Key, Value} <- Pairs]).

%% Returns a named pipe that gives this file's text once.
feed(File) ->
    Pipe = File ++ ".pipe",
    "" = os:cmd(["mkfifo '", Pipe, "'; (cat '", File, "' >'", Pipe, "') </dev/null >/dev/null 2>&1 &"]),
    Pipe.

outcome(Kind, Name, Options) ->
    process_flag(trap_exit, true),
    Host = lists:last(string:split(atom_to_list(node()), "@")),
    {Own, Label} = case {Kind, lists:concat([Name, "@", Host])} of
                       {sidecar, _} -> {{sidecar, Name}, Name};
                       {fixed, Text} -> {{if Host =:= "localhost" -> sname; true -> name end, Text}, list_to_atom(Text)}
                   end,
    case hermod:start_link([Own | Options]) of
        {ok, Child} ->
            #{programs := [#{os_pid := OsPid}]} = hermod:info(Label),
            try observe(OsPid) after gen_server:stop(Child) end;
        {error, {sidecar, Why}} ->
            ["refused: ", string:slice(Why, 0, 32), "...", string:slice(Why, string:length(Why) - 20)];
        {error, {program, Why, _}} ->
            io_lib:format("fails: ~0p", [Why])
    end.

%% ---- what a process shows to others

%% Returns its addresses, and the peers that it admits. All of those have the cookie.
observe(OsPid) ->
    Lines = os:cmd(lists:concat(["ss -Hltnp | grep 'pid=", OsPid, ",' | awk '{print $4}' | sort -u"])),
    case [list_to_tuple(string:split(Line, ":", trailing)) || Line <- string:lexemes(Lines, "\n")] of
        [] ->
            "closed";
        All = [{Address, Port} | _] ->
            {ok, Ip} = inet:parse_address(if Address =:= "0.0.0.0" -> "127.0.0.1"; true -> Address end),
            Admits = fun(Who) -> admits(Who, Ip, list_to_integer(Port)) end,
            Admitted = case Admits("plain") of
                           true -> ["plain"];
                           false -> lists:filter(Admits, ["anonymous", "user.pem", "foreign.pem"])
                       end,
            [lists:join("+", [Each || {Each, _} <- All]), " admits ", lists:join(",", Admitted ++ ["nobody" || Admitted =:= []])]
    end.

admits("plain", Ip, Port) ->
    admits(gen_tcp, Ip, Port, [{packet, 2}]);
admits(Who, Ip, Port) ->
    admits(ssl, Ip, Port, [{packet, 4}, {verify, verify_none}, {log_level, none} | [{certfile, file(Who)} || Who =/= "anonymous"]]).

admits(Module, Ip, Port, Options) ->
    case Module:connect(Ip, Port, [binary, {active, false} | Options], ?PATIENCE) of
        {ok, Socket} -> try handshake(Module, Socket) catch error:{badmatch, _} -> false after Module:close(Socket) end;
        {error, _} -> false
    end.

%% The flags are those that OTP 25 to 29 demand of a hidden node.
handshake(Module, Socket) ->
    Name = list_to_binary([target:unique("peer"), "@", lists:last(string:split(atom_to_list(node()), "@"))]),
    ok = Module:send(Socket, <<$N, 16#403070f94:64, 7:32, (byte_size(Name)):16, Name/binary>>),
    {ok, <<"sok">>} = Module:recv(Socket, 0, ?PATIENCE),
    {ok, <<$N, _:64, Challenge:32, _/binary>>} = Module:recv(Socket, 0, ?PATIENCE),
    ok = Module:send(Socket, <<$r, 1:32, (erlang:md5([target:cookie(), integer_to_list(Challenge)]))/binary>>),
    {ok, <<$a, _/binary>>} = Module:recv(Socket, 0, ?PATIENCE),
    true.
