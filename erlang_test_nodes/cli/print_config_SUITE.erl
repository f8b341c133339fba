%% The option --print-config of the daemon and of hm_main. test/unit/launch/print_config_test.c reads its output back for every option.
-module(print_config_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

all() ->
    case target:kind() of
        hermod -> [it_names_each_source, it_starts_nothing, it_refuses_what_a_start_refuses, only_the_command_line_has_it, hm_main_has_it];
        beam -> []
    end.

file(Name) -> filename:join(target:log_dir(), Name).

write(Text) ->
    File = file(target:unique("conf")),
    ok = file:write_file(File, Text),
    File.

run(Program, Arguments, Env) ->
    target:run(Program, Arguments, #{env => [{Name, false} || Name <- ["HERMOD_TLS_CERT", "HERMOD_TLS_CA"]] ++ Env}).

print(Arguments, Env) -> run(target:hermod(), ["start", "--print-config" | Arguments], [{"ERL_EPMD_PORT", false} | Env]).

it_names_each_source(_) ->
    File = write("net-ticktime = 30\nport = 9100\nmax-depth = 1024\n"),
    Expected = ["hidden = true  # from the command line\n",
                "# config = ", File, "  # from the command line; a file cannot set it\n",
                "port = 9200  # from the variable HERMOD_PORT\n",
                "net-ticktime = 30  # from the file ", File, "\n"],
    ?assertEqual({0, iolist_to_binary(Expected), <<>>}, print(["--hidden", "--config", File], [{"HERMOD_PORT", "9200"}])),
    ?assertEqual({0, <<>>, <<>>}, print([], [])).

%% Each of these options would make a start fail, or leave a trace.
it_starts_nothing(_) ->
    Home = file("empty"),
    ok = file:make_dir(Home),
    Port = target:free_port(),
    {ok, Taken} = gen_tcp:listen(Port, [{active, false}]),
    {ok, Manager} = gen_udp:open(0, [{ifaddr, {local, file("notify")}}, {active, false}]),
    Ports = [[Option, integer_to_list(Port)] || Option <- ["--port", "--metrics", "--trace-port", "--epmd-port"]],
    Env = [{"HOME", Home}, {"NOTIFY_SOCKET", file("notify")}],
    ?assertMatch({0, _, <<>>}, print(["--load", "./missing.so", "--with-parent", "--phoenix-presence", "Presence,pubsub=PubSub" | lists:append(Ports)], Env)),
    ?assertEqual({ok, []}, file:list_dir(Home)),
    ?assertEqual([{error, timeout}, {error, timeout}], [gen_tcp:accept(Taken, 0), gen_udp:recv(Manager, 0, 0)]).

it_refuses_what_a_start_refuses(_) ->
    Wrong = [["--port", "0"], ["--without", "chats"], ["--discover", "gossip:x=1"], ["--metrics", "0.0.0.0:4380"], ["--channel", "a"],
             ["--sname", "a b"], ["--connect", "a@10.0.0.1"], ["--pg-join", "nothing"], ["--pg-scope", "pubsub"], ["--bus", "x"],
             ["--log-level", "nothing=debug"], ["--trace-port", "x"], ["--tls-cert", "missing.pem"], ["--config", write("hiden = true")],
             ["--cookie", lists:duplicate(3000, $c)], ["--output-low", "1G"], ["--phoenix-pubsub", "A:0"]],
    [begin
         Start = {Status, <<>>, _} = run(target:hermod(), ["start" | Arguments], []),
         ?assert(is_integer(Status) andalso Status > 0, Arguments),
         ?assertEqual(Start, print(Arguments, []))
     end || Arguments <- Wrong].

only_the_command_line_has_it(_) ->
    ?assertMatch({2, <<>>, _}, run(target:hermod(), ["start", "--config", write("print-config = true")], [])),
    target:stop(target:start(hermod, #{subject => false, env => [{"HERMOD_PRINT_CONFIG", "true"}]})).

hm_main_has_it(_) ->
    Program = filename:join(os:getenv("HERMOD_BUILD"), "examples/counter/counter"),
    Expected = <<"sname = shop  # from the command line\n# cookie = ...  # from the command line; it is not shown\n">>,
    ?assertEqual({0, Expected, <<>>}, run(Program, ["--print-config", "shop", "hush"], [{"ERL_EPMD_PORT", false}])),
    Start = {1, <<>>, _} = run(Program, ["--connect", "a@10.0.0.1"], []),
    ?assertEqual(Start, run(Program, ["--connect", "a@10.0.0.1", "--print-config"], [])).
