%% A loaded library sets a locale with a decimal comma. Each number that Hermod prints or parses keeps its point.
-module(locale_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

all() -> [every_format_keeps_its_point || target:kind() =:= hermod].

every_format_keeps_its_point(_) ->
    case places:is_built() andalso os:find_executable("localedef") of
        false -> {skip, "it needs localedef, and module_main, which `make beam' builds"};
        Localedef ->
            Env = [{"LOCPATH", build_locale(Localedef)},
                   {"ASAN_OPTIONS", "detect_leaks=0"}, % glibc's setlocale leaks its copy of LOCPATH
                   {"TEST_MODULE", target:fixture("comma.so")}],
            options_keep_it(Env),
            a_node_keeps_it(Env)
    end.

%% localedef warns of the missing categories, and still writes the locale.
build_locale(Localedef) ->
    Folder = filename:join(target:log_dir(), target:unique("locales")),
    [Source, Characters, Locale] = [filename:join(Folder, Name) || Name <- [source, map, comma]],
    ok = file:make_dir(Folder),
    ok = file:write_file(Source, "LC_NUMERIC\ndecimal_point \"<U002C>\"\nthousands_sep \"\"\n"
                                 "grouping -1\nEND LC_NUMERIC\n"),
    ok = file:write_file(Characters, "<code_set_name> ASCII\n<escape_char> /\nCHARMAP\n"
                                     "<U0000>..<U007F> /x00\nEND CHARMAP\n"),
    _ = target:run(Localedef, ["-c", "-i", Source, "-f", Characters, Locale]),
    Folder.

program() -> filename:join(os:getenv("HERMOD_BUILD"), "module_main").

options_keep_it(Env) ->
    Run = fun(Arguments) ->
        {_, Output, Errors} = target:run(program(), ["--cookie", "c" | Arguments], #{env => Env}),
        <<Output/binary, Errors/binary>>
    end,
    supervised:has(Run(["--print-config", "--net-ticktime", "7.5"]), "net-ticktime = 7.5"),
    [has_points(Run(Arguments))
     || Arguments <- [["--setup-time", "0"], ["--discover", "dns:app,interval=0"]]].

a_node_keeps_it(Env) ->
    Name = target:unique("comma"),
    Arguments = ["--sname", Name, "--cookie", target:cookie(), "--metrics", "0", "--channels", "0",
                 "--channel", "news:*"],
    Target = target:start(hermod, #{name => Name, command => {program(), Arguments}, env => Env,
                                    expect => exit}),
    target:await_line(Target, " is ready"),
    Node = list_to_atom(Name ++ "@" ++ target:host()),
    Peer = target:start_peer(),
    Call = fun(Server, Request) -> ?ON(Peer, gen_server:call({Server, Node}, Request, ?PATIENCE)) end,
    Rpc = fun(Module, Function, Args) -> ?ON(Peer, erpc:call(Node, Module, Function, Args)) end,
    ?assertEqual(<<"1,5">>, Call(comma, {printf, 1.5})),
    _ = Call(comma, {block, 1150}),
    ?assertMatch({match, _}, re:run(target:await_line(Target, "server.blocked"), "for [\\d.]+ s")),
    Format = ["~p ~w ~f ~e ~g", lists:duplicate(5, 1.0e-310)],
    ?assertEqual(lists:flatten(apply(io_lib, format, Format)),
                 lists:flatten(Rpc(io_lib, format, Format))),
    [?assertEqual(apply(erlang, Function, Args), Rpc(erlang, Function, Args))
     || {Function, Args} <- [{float_to_binary, [1.5]}, {float_to_list, [1.5, [{decimals, 2}]]},
                             {binary_to_float, [<<"1.2345678901234567e-300">>]}]],
    pages_keep_it(http_SUITE:listens(Target)),
    {ok, Browser} = browser:connect(channels_SUITE:listens(Target, "ws")),
    {ok, _} = browser:join(Browser, <<"news:1">>),
    Prices = #{<<"all">> => [1.5, 1.0e-310]},
    1 = Call(pubsub, {publish, <<"news:1">>, {<<"price">>, Prices}}),
    ?assertEqual({<<"news:1">>, <<"price">>, Prices}, browser:next(Browser)),
    target:stop(Peer),
    ?assertEqual(0, target:shutdown(Target)).

pages_keep_it(Port) ->
    {200, _, Metrics} = http_SUITE:request(Port, "GET /metrics"),
    has_points(Metrics),
    {200, _, Status} = http_SUITE:request(Port, "GET /status.json"),
    ?assertMatch(#{}, json_text:read(Status)),
    ?assertMatch({match, _}, re:run(Status, "\\[\\[\\],\\d+\\.\\d")).

has_points(Text) ->
    ?assertMatch({{match, _}, nomatch, _}, {re:run(Text, "\\d\\.\\d"), re:run(Text, "\\d,\\d"), Text}).
