%% Commands that run with a daemon's variables, as in its container.
-module(command_environment_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

all() ->
    [daemon_keeps_its_name, daemon_without_epmd_keeps_its_name, unmarked_node_keeps_its_name,
     free_name_is_used, chat_runs_beside_daemon, no_epmd_options, epmd_still_counts].

init_per_suite(C) ->
    case target:kind() of
        hermod -> [{app, target:start_peer()} | C];
        beam -> {skip, "not what a BEAM has"}
    end.

end_per_suite(C) -> target:stop(app(C)).

app(C) -> proplists:get_value(app, C).

name(#{node := Node}) -> atom_to_list(Node).

free_port() -> integer_to_list(target:free_port()).

no_epmd(Port) -> [{"HERMOD_NO_EPMD", "true"}, {"HERMOD_PORT", Port}].

hermod(Args, Env) ->
    target:run(target:hermod(), Args, #{env => [{"HERMOD_COOKIE", target:cookie()} | Env]}).

%% Whether the application sees a command under the name that its variable has.
takes_name(C, Name, Env) ->
    Command = ["rpc", name(app(C)), "erlang", "nodes", "[hidden]"],
    {0, Hidden, _} = hermod(Command, [{"HERMOD_SNAME", Name} | Env]),
    string:find(Hidden, Name) =/= nomatch.

daemon_keeps_its_name(C) ->
    Daemon = #{node := Node} = target:start(hermod, #{}),
    pong = ?ON(app(C), net_adm:ping(Node)),
    ?assertNot(takes_name(C, name(Daemon), [])),
    ?assert(?ON(app(C), lists:member(Node, nodes()))),
    target:stop(Daemon).

daemon_without_epmd_keeps_its_name(C) ->
    Port = free_port(),
    Daemon = target:start(hermod, #{args => ["--no-epmd", "--port", Port]}),
    ?assertNot(takes_name(C, name(Daemon), no_epmd(Port))),
    case os:type() of
        {unix, linux} -> ?assertNot(takes_name(C, name(Daemon), []));
        _ -> ok
    end,
    ?assert(takes_name(C, target:unique("script"), no_epmd(Port))),
    0 = target:shutdown(Daemon),
    ?assert(takes_name(C, name(Daemon), no_epmd(Port))).

%% A command finds a BEAM in the same way as an older daemon, or one on another machine.
unmarked_node_keeps_its_name(C) ->
    Other = target:start_peer(),
    ?assertNot(takes_name(C, name(Other), [])),
    target:stop(Other).

free_name_is_used(C) ->
    ?assert(takes_name(C, target:unique("script"), [])).

chat_runs_beside_daemon(_) ->
    Port = free_port(),
    Daemon = target:start(hermod, #{args => ["--no-epmd", "--port", Port]}),
    Env = [{"HERMOD_SNAME", name(Daemon)} | no_epmd(Port)],
    ?assertMatch({0, _, _}, hermod(["chat", "--nick", "jane", name(Daemon)], Env)),
    target:stop(Daemon).

no_epmd_options(_) ->
    Port = free_port(),
    Daemon = target:start(hermod, #{args => ["--no-epmd", "--port", Port]}),
    Ping = ["ping", name(Daemon)],
    EpmdIsDown = [{"ERL_EPMD_PORT", free_port()}],
    ?assertMatch({0, _, _}, hermod(Ping, no_epmd(Port))),
    ?assertMatch({0, _, _}, hermod(Ping, EpmdIsDown ++ no_epmd(Port))),
    ?assertMatch({0, _, _}, hermod(["status", name(Daemon), "--no-epmd", "--port", Port], [])),
    ?assertMatch({0, _, _}, hermod(Ping, [{"HERMOD_DIAL_PORT", Port} | no_epmd(free_port())])),
    ?assertMatch({2, _, _}, hermod(Ping ++ ["--port", Port], [])),
    {3, _, Advice} = hermod(Ping, EpmdIsDown),
    ?assertNotEqual(nomatch, string:find(Advice, "--no-epmd --port")),
    target:stop(Daemon).

epmd_still_counts(C) ->
    Ping = ["ping", name(app(C))],
    Port = free_port(),
    Environments = [no_epmd(Port), no_epmd(""), no_epmd("http"), [{"HERMOD_PORT", Port}]],
    [?assertMatch({0, _, _}, hermod(Ping, Env), Env) || Env <- Environments],
    ?assertMatch({3, _, _}, hermod(Ping ++ ["--no-epmd", "--port", Port], [])).
