%% A short program around hm_main, as a BEAM sees it: examples/counter. test/unit/daemon/main_test.c tests its output and how it exits.
-module(standalone_node_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

all() -> [short_name, long_name, variables_apply, connects_and_discovers, tls_applies,
          exits_with_parent, obeys_parent, missing_epmd_names_the_option, is_operated_as_the_daemon, logs_its_crash].

init_per_suite(C) ->
    Program = filename:join(os:getenv("HERMOD_BUILD", "."), "examples/counter/counter"),
    case {target:kind(), filelib:is_regular(Program), os:getenv("TEST_TLS", "")} of
        {beam, _, _} -> {skip, "not what a BEAM has"};
        {hermod, false, _} -> {skip, "the examples are not built"};
        {hermod, true, [_ | _]} -> {skip, "it speaks no TLS"};
        {hermod, true, ""} -> [{program, Program} | C]
    end.
end_per_suite(_) -> ok.

%% The cookie comes from the environment, epmd's port too.
start(C, Name) -> start(C, [Name], []).
start(C, Args, Env) ->
    T = target:start(hermod, #{name => target:unique("program"), command => {proplists:get_value(program, C), Args}, expect => exit,
                               env => [{"HERMOD_COOKIE", target:cookie()} | Env]}),
    Line = target:await_line(T, " is ready$"),
    {T, list_to_atom(hd(string:split(binary_to_list(Line), " ")))}.

counts(T, Node, Peer) ->
    ?ON(Peer, begin
        {ok, 1} = gen_server:call({counter, Node}, next),
        {ok, 2} = gen_server:call({counter, Node}, next)
    end),
    0 = target:shutdown(T),
    target:stop(Peer).

short_name(C) ->
    Name = target:unique("short"),
    {T, Node} = start(C, Name),
    Node = list_to_atom(Name ++ "@" ++ target:host()),
    counts(T, Node, target:start_peer()).

long_name(C) ->
    Name = target:unique("long") ++ "@127.0.0.1",
    {T, Node} = start(C, Name),
    Node = list_to_atom(Name),
    counts(T, Node, target:start_peer(#{long => true, host => "127.0.0.1"})).

variables_apply(C) ->
    {Name, Port} = {target:unique("variables"), target:free_port()},
    {T, Node} = start(C, [], [{"HERMOD_SNAME", Name}, {"HERMOD_HIDDEN", "true"}, {"HERMOD_PORT", integer_to_list(Port)}, {"HERMOD_DENY_RPC", "erlang"}]),
    Peer = target:start_peer(),
    ?ON(Peer, begin
        pong = net_adm:ping(Node),
        true = lists:member(Node, nodes(hidden)),
        {port, Port, _} = erl_epmd:port_please(Name, {127, 0, 0, 1}),
        {badrpc, {'EXIT', {undef, _}}} = rpc:call(Node, erlang, node, [])
    end),
    counts(T, Node, Peer).

connects_and_discovers(C) ->
    [Named = #{node := A}, Found = #{node := B}] = given:parallel([fun target:start_peer/0, fun target:start_peer/0]),
    {T, Node} = start(C, ["--hidden", target:unique("dials"), "--connect", atom_to_list(A), "--discover", "static:" ++ atom_to_list(B)], []),
    [target:wait(fun() -> ?ON(Peer, lists:member(Node, nodes(hidden))) end) || Peer <- [Named, Found]],
    target:stop(Found),
    counts(T, Node, Named).

tls_applies(C) ->
    Dir = filename:join(target:log_dir(), target:unique("tls")),
    [Own, Ca, Conf] = [filename:join(Dir, File) || File <- ["node.pem", "ca.pem", "dist.conf"]],
    ok = filelib:ensure_dir(Own),
    ok = certificates:issue(certificates:authority(Dir, "ca"), Own, certificates:own_names()),
    ok = certificates:optfile(Conf, Own, Ca, []),
    {T, Node} = start(C, [target:unique("tls")], [{"HERMOD_TLS_CERT", Own}, {"HERMOD_TLS_CA", Ca}]),
    {3, _, _} = target:run(target:hermod(), ["ping", atom_to_list(Node), "--cookie", target:cookie()]),
    target:await_line(T, "does not speak TLS, and this node does"),
    counts(T, Node, target:start_peer(#{args => certificates:erl_args(Conf)})).

%% Returns the port and the OS pid of a program that is ready.
open_with_parent(C) ->
    Options = [{args, ["--with-parent", target:unique("owned")]},
               {env, [{"HERMOD_COOKIE", target:cookie()}]},
               {line, 500},
               exit_status],
    Port = open_port({spawn_executable, proplists:get_value(program, C)}, Options),
    {data, {eol, Line}} = from_port(Port),
    [_Node, "is ready"] = string:split(Line, " "),
    {os_pid, OsPid} = erlang:port_info(Port, os_pid),
    {Port, integer_to_list(OsPid)}.

from_port(Port) ->
    receive {Port, Message} -> Message
    after 30000 -> error(the_program_is_silent)
    end.

exits_with_parent(C) ->
    {Port, OsPid} = open_with_parent(C),
    port_close(Port),
    target:wait(fun() -> os:cmd("kill -0 " ++ OsPid) =/= "" end).

obeys_parent(C) ->
    {Stopped, _} = open_with_parent(C),
    port_command(Stopped, "q"),
    ?assertEqual({exit_status, 0}, from_port(Stopped)),
    {Killed, _} = open_with_parent(C),
    port_command(Killed, "k"),
    ?assertEqual({exit_status, 128 + 9}, from_port(Killed)),
    {Signalled, OsPid} = open_with_parent(C),
    os:cmd("kill " ++ OsPid),
    ?assertEqual({exit_status, 0}, from_port(Signalled)).

missing_epmd_names_the_option(C) ->
    Args = ["--start-epmd", "false", "--epmd-port", integer_to_list(target:free_port()),
            target:unique("board"), target:cookie()],
    {1, _, Errors} = target:run(proplists:get_value(program, C), Args),
    ?assertMatch({match, _}, re:run(Errors, "cannot start: no epmd .*--no-epmd")).

%% ---- the program is the daemon

hermod(Args) -> target:run(target:hermod(), Args, #{env => [{"HERMOD_COOKIE", target:cookie()}]}).

start_named(Program, Args, Env) ->
    Name = target:unique("program"),
    T = target:start(hermod, #{name => Name, command => {Program, [Name | Args]}, expect => exit,
                               env => [{"HERMOD_COOKIE", target:cookie()} | Env]}),
    target:await_line(T, " is ready"),
    {T, Name ++ "@" ++ target:host()}.

is_operated_as_the_daemon(C) ->
    Path = filename:join(target:log_dir(), target:unique("notify")),
    {ok, Manager} = gen_udp:open(0, [binary, {ifaddr, {local, Path}}, {active, true}]),
    {T, Name} = start_named(proplists:get_value(program, C), ["--metrics", "0", "--log-format", "json"], [{"NOTIFY_SOCKET", Path}]),
    ?EXPECT({udp, Manager, _, _, <<"READY=1", _/binary>>}),
    target:hangup(T),
    target:await_line(T, "node.hangup"),
    ?assertMatch({match, _}, re:run(scrape(T), "^hermod_process_mailbox_messages{.*counter", [multiline])),
    ?assertMatch({0, <<"0\n">>, _}, hermod(["pub", Name, "news", "hello"])),
    ?assertMatch({5, _, _}, hermod(["call", Name, "message_server", "{connect, ann}"])),
    Tracer = target:start(hermod, #{command => {target:hermod(), ["trace", "--cookie", target:cookie(), "--limit", "1", Name, "counter"]},
                                    expect => exit}),
    target:await_line(Tracer, "tracing counter"),
    {0, _, _} = hermod(["call", Name, "counter", "next"]),
    target:await_line(Tracer, ":next"),
    ?assertEqual(0, target:await_exit(Tracer)),
    ?assertEqual(0, target:shutdown(T)),
    ?EXPECT({udp, Manager, _, _, <<"STOPPING=1", _/binary>>}),
    ?assertEqual([], [Line || Line <- target:lines(T), re:run(Line, "^{.*}$") =:= nomatch]).

scrape(T) ->
    {match, [Port]} = re:run(target:await_line(T, "http://127"), "127.0.0.1:(\\d+)", [{capture, all_but_first, list}]),
    {ok, Socket} = gen_tcp:connect({127, 0, 0, 1}, list_to_integer(Port), [binary, {active, false}]),
    ok = gen_tcp:send(Socket, "GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n"),
    read_to_end(Socket).

read_to_end(Socket) ->
    case gen_tcp:recv(Socket, 0, 30000) of
        {ok, Bytes} -> [Bytes | read_to_end(Socket)];
        {error, closed} -> []
    end.

logs_its_crash(_) ->
    case target:is_sanitized() of
        true ->
            {skip, "the sanitizer reports crashes"};
        false ->
            Program = filename:join(os:getenv("HERMOD_BUILD"), "module_main"),
            {T, Name} = start_named(Program, ["--argument", "unruly"], [{"TEST_MODULE", unruly:library()}]),
            {3, _, _} = hermod(["rpc", Name, "unruly", "fail", "[write]"]),
            ?assertEqual(128 + 11, target:await_exit(T)),
            target:await_line(T, "error node.crash .* SIGSEGV"),
            target:await_line(T, "#0 .*unruly.so")
    end.
