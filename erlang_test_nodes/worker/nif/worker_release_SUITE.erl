%% A NIF package in a Mix release with a node name and runtime.exs. The package `dep' starts before hermod, and
%% stops after it. This module is also its application, and runs the scenarios inside the release.
-module(worker_release_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

all() ->
    case target:kind() of
        hermod -> [boot_and_stop_lose_nothing, runtime_exs_applies_to_the_first_call, the_sandbox_of_runtime_exs,
                   a_wrong_name_fails_the_boot, a_reload_keeps_the_library, dependents_restart];
        beam -> []
    end.

init_per_suite(Config) ->
    unruly:load_application(),
    Hermod = code:lib_dir(hermod),
    Modules = [list_to_atom(filename:basename(F, ".beam")) || F <- filelib:wildcard("ebin/*.beam", Hermod)],
    [copy(filename:join(Hermod, F), "libs/hermod/" ++ F) || F <- filelib:wildcard("{ebin,priv}/hermod*", Hermod)],
    write_app(hermod, hermod_app, Modules, [crypto]),
    write_app(dep, ?MODULE, [?MODULE, unruly, probe_nif], []),
    [copy(code:which(M), lists:concat(["libs/dep/ebin/", M, ".beam"])) || M <- [?MODULE, unruly]],
    copy(target:fixture("probe_nif.so"), "libs/dep/priv/probe_nif.so"),
    write("libs/dep/ebin/probe_nif.beam", with_on_load()),
    write("mix.exs",
          "defmodule Shop.MixProject do\n use Mix.Project\n"
          " def project, do: [app: :shop, version: \"1.0.0\", prune_code_paths: false,\n"
          "   releases: [shop: [include_erts: false, strip_beams: false]]]\n"
          " def application, do: [extra_applications: [:dep, :hermod]]\nend\n"),
    write("config/runtime.exs",
          "import Config\n{:ok, [options]} = :file.consult(\"options\")\nconfig :shop, :dep, options\n"),
    write("rel/vm.args.eex", "-start_epmd false -dist_listen false +sbwt none -s " ?MODULE_STRING " main\n"),
    ?assertMatch({0, _}, shell("ERL_LIBS=$PWD/libs mix release --path out")),
    Config.
end_per_suite(_) -> ok.

with_on_load() ->
    {ok, {_, [{_, {_, [File, Module | Forms]}}]}} = beam_lib:chunks(code:which(probe_nif), [abstract_code]),
    Texts = ["-on_load(init/0).", "init() -> " ?MODULE_STRING ":set_up(fun load/2, fun append_digit/1, fun box/1)."],
    [OnLoad, Init] = [element(2, erl_parse:parse_form(element(2, erl_scan:string(Text)))) || Text <- Texts],
    {ok, _, Beam} = compile:forms([File, Module, OnLoad | Forms] ++ [Init]),
    Options = [{start_timeout, ?PATIENCE}, {env, [{"ASAN_OPTIONS", "detect_leaks=0"}]}], % a sandbox has no ptrace
    {ok, Patched} = hermod_nif_patch:patch(Beam, shop, Options),
    Patched.

path(Name) -> filename:join([target:log_dir(), "shop", Name]).

write(Name, Content) ->
    ok = filelib:ensure_dir(path(Name)),
    ok = file:write_file(path(Name), Content).

write_term(Name, Term) -> write(Name, io_lib:format("~p.~n", [Term])).

write_app(App, Callback, Modules, Needed) ->
    write_term(lists:concat(["libs/", App, "/ebin/", App, ".app"]),
               {application, App, [{description, ""}, {vsn, "1"}, {registered, []}, {modules, Modules},
                                   {mod, {Callback, []}}, {applications, [kernel, stdlib | Needed]}]}).

copy(From, Name) ->
    {ok, Content} = file:read_file(From),
    write(Name, Content),
    ok = file:change_mode(path(Name), 8#755).

shell(Command) -> worker_sandbox_SUITE:run("/bin/sh", ["-c", "cd \"$0\" && " ++ Command ++ " </dev/null", path("")]).

%% Runs a scenario in the release. Checks the exit status, and that the output has each of the texts.
boot(Scenario, Options, Status, Texts) ->
    write_term("options", Options),
    write("journal", ""),
    {Seen, Output} = shell("SCENARIO=" ++ atom_to_list(Scenario) ++ " ERL_CRASH_DUMP_SECONDS=0 "
                           "RELEASE_NODE=shop@localhost timeout -s KILL 120 out/bin/shop start"),
    case {Seen, [Text || Text <- Texts, string:find(Output, Text) =:= nomatch]} of
        {Status, []} -> ok;
        Wrong -> ct:pal("~ts", [Output]), error({status_and_missing_texts, Wrong})
    end.

%% ---- the cases

boot_and_stop_lose_nothing(_) ->
    boot(survive, [], 0, ["start: digits 1, writes true", "after a crash: digits 1.", "stop: writes true",
                          "from on_load: 0."]),
    ?assertEqual({ok, <<"line\n">>}, file:read_file(path("journal"))).

runtime_exs_applies_to_the_first_call(_) ->
    boot(survive, [{after_start, {probe_nif, append_digit, [2]}}], 0,
         ["start: digits 12,", "after a crash: digits 12.", "the resources from on_load are stale"]).

the_sandbox_of_runtime_exs(Config) ->
    case worker_sandbox_SUITE:init_per_suite(Config) of
        {skip, _} = Skip -> Skip;
        _ -> boot(survive, [{sandbox, true}], 0, ["start: digits 1, writes false"])
    end.

a_wrong_name_fails_the_boot(_) ->
    boot(survive, [{replay, [{append_digit, all}, {{digits, 3}, last}]}], 1, ["replay: the library has no NIF {digits,3}"]),
    boot(unused, [{after_start, {probe_nif, append_digit, []}}], 1, ["after_start: probe_nif has no function append_digit/0"]).

a_reload_keeps_the_library(_) ->
    boot(reload, [], 0, ["ignore_stale: the library has no NIF load"]).

dependents_restart(_) ->
    boot(dependents, [{dependents, [dep, first, second, nobody, loner]}], 1,
         ["dependents: nobody is neither", "loner cannot be restarted, because it has no supervisor",
          "dependents: dep failed to start", "the permanent application dep has exited"]).

%% ---- the package

set_up(Load, AppendDigit, Box) ->
    ok = Load(filename:join(code:priv_dir(dep), persistent_term:get(library, "probe_nif")), 42),
    ok = AppendDigit(1),
    persistent_term:put(box_of_on_load, Box(0)),
    persistent_term:get(result_of_on_load, ok).

start(_, _) ->
    false = persistent_term:erase(fail_once),
    _ = [use_library() || os:getenv("SCENARIO") =/= "unused"],
    supervisor:start_link({local, dep_supervisor}, ?MODULE, []).

use_library() ->
    io:format("start: digits ~b, writes ~s~n", [probe_nif:digits(), probe_nif:buffer_line("journal")]),
    persistent_term:put(box, probe_nif:box(7)).

stop(_) -> io:format("stop: writes ~s~n", [try probe_nif:buffer_line("journal") catch error:_ -> false end]).

init(Names) -> {ok, {#{intensity => 0}, [#{id => N, start => {?MODULE, start_child, [N]}} || N <- Names]}}.

start_child(Name) -> proc_lib:start_link(erlang, apply, [fun child/1, [Name]]).

%% Reports before it exits, because the 'DOWN' messages of two processes have no order.
child(Name) ->
    process_flag(trap_exit, true),
    register(Name, self()),
    Scenario = whereis(scenario),
    Scenario ! {started, Name},
    proc_lib:init_ack({ok, self()}),
    receive {'EXIT', _, Why} -> Scenario ! {stopped, Name, Why}, exit(Why) end.

%% ---- inside the release

main() ->
    spawn(fun() ->
        try
            register(scenario, self()),
            ?assertEqual({embedded, shop@localhost}, {code:get_mode(), node()}),
            ?assertEqual([hermod, dep], [A || {A, _, _} <- application:which_applications(), A =:= dep orelse A =:= hermod]),
            ?assertEqual(7, number()),
            scenario(list_to_atom(os:getenv("SCENARIO")))
        catch
            _:Reason:Stack -> io:format("~p~n", [{Reason, Stack}]), init:stop(2)
        end
    end).

scenario(survive) ->
    ?assertEqual([probe_nif], hermod_nif:children(dep)),
    Early = try probe_nif:number(persistent_term:get(box_of_on_load)) catch error:_ -> stale end,
    io:format("from on_load: ~p.~n", [Early]),
    crash(),
    io:format("after a crash: digits ~b.~n", [probe_nif:digits()]),
    os:cmd("kill -TERM " ++ os:getpid());
scenario(reload) ->
    {User, Monitor} = spawn_monitor(fun Use() -> 1 = probe_nif:digits(), receive stop -> ok after 1 -> Use() end end),
    OsPid = probe_nif:os_pid(),
    [begin
         persistent_term:put(Key, Value),
         ?assertEqual({error, on_load_failure}, reload()),
         persistent_term:erase(Key),
         ?assertEqual(7, number())
     end || {Key, Value} <- [{library, "absent"}, {result_of_on_load, error}]],
    ?assertEqual({module, probe_nif}, reload()),
    ?assertNotEqual(OsPid, probe_nif:os_pid()),
    User ! stop,
    ?assertEqual({'DOWN', Monitor, process, User, normal}, receive {'DOWN', _, _, _, _} = Down -> Down end),
    application:set_env(shop, dep, [{ignore_stale, [load]}]),
    ?assertEqual({error, on_load_failure}, reload()),
    ?assertEqual(1, probe_nif:digits()),
    ok = logger:add_handler(unruly, unruly, #{config => self()}),
    application:set_env(shop, dep, [{dependents, [nobody]}]),
    ?assertEqual({module, probe_nif}, reload()),
    unruly:logged("dependents: nobody is neither"), % no worker has crashed
    init:stop();
scenario(dependents) ->
    register(loner, spawn(timer, sleep, [infinity])),
    {ok, _} = supervisor:start_link(?MODULE, [first, second]),
    ?assertEqual([{started, first}, {started, second}], [next(), next()]),
    persistent_term:put(fail_once, true),
    [begin
         Replace(),
         ?assertEqual([{stopped, second}, {stopped, first}, {started, first}, {started, second}],
                      [next() || _ <- lists:seq(1, 4)]),
         ?assertEqual(7, number())
     end || Replace <- [fun crash/0, fun crash/0, fun reload/0]],
    exit(whereis(dep_supervisor), kill).

number() -> probe_nif:number(persistent_term:get(box)).

crash() -> ?assertError({hermod, _}, probe_nif:overflow()).

reload() ->
    code:purge(probe_nif),
    code:load_file(probe_nif).

next() ->
    receive
        {started, _} = Started -> Started;
        {stopped, Name, shutdown} -> {stopped, Name}
    after ?PATIENCE -> error(no_message)
    end.
