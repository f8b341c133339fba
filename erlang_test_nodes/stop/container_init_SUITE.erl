%% The daemon as process 1 of a container. The namespaces need root: without it, the suite is skipped.
-module(container_init_SUITE).
-include("conformance.hrl").
-export([all/0, init_per_suite/1, end_per_suite/1]).
-export([leaves_no_zombie/1, a_second_signal_ends_a_hang/1]).

-spec all() -> [atom()].
all() -> [Case || target:kind() =:= hermod, Case <- [leaves_no_zombie, a_second_signal_ends_a_hang]].

-spec init_per_suite([term()]) -> [term()] | {skip, string()}.
init_per_suite(C) ->
    case target:run("/bin/sh", ["-c", "unshare --pid --net --fork --mount-proc ip link set lo up && command -v ps"]) of
        {0, _, _} -> C;
        {_, _, Why} -> {skip, "needs namespaces, ip and ps: " ++ binary_to_list(Why)}
    end.

-spec end_per_suite([term()]) -> ok.
end_per_suite(_) -> ok.

%% The node starts epmd, which forks twice. A second process of the container waits until only the last of the three is left, and stops the node.
-spec leaves_no_zombie([term()]) -> ok.
leaves_no_zombie(_) ->
    Script = "ip link set lo up\n"
             "(for try in $(seq 200); do\n"
             "    if epmd -names 2>&1 | grep -q first && [ $(ps -e -o comm= | grep -c epmd) = 1 ]; then echo reaped; break; fi\n"
             "    sleep 0.1\n"
             "done; kill 1) &\n"
             "exec \"$0\" start --name first@127.0.0.1 --cookie c",
    {_, Out, Err} = target:run(os:find_executable("unshare"), ["--pid", "--net", "--kill-child", "--mount-proc", "/bin/sh", "-c", Script, target:hermod()]),
    ?assertNotEqual(nomatch, binary:match(Out, <<"reaped">>), {Out, Err}).

-spec a_second_signal_ends_a_hang([term()]) -> ok.
a_second_signal_ends_a_hang(_) ->
    Library = target:fixture("store.so"),
    Log = filename:join(target:log_dir(), target:unique("hang")),
    Script = "ip link set lo up\n"
             "(until grep -qs 'is ready' \"$2\"; do sleep 0.1; done\n"
             " \"$0\" cast --cookie c --timeout 30000 first@127.0.0.1 store '{block, 60000}' &\n"
             " until grep -q store.block \"$2\"; do sleep 0.1; done\n"
             " while kill -INT 1; do sleep 0.3; done) &\n"
             "exec \"$0\" start --name first@127.0.0.1 --cookie c --load \"$1\" >\"$2\" 2>&1",
    Unshare = ["--pid", "--net", "--kill-child", "--mount-proc", "/bin/sh", "-c", Script, target:hermod(), Library, Log],
    ?assertMatch({130, _, _}, target:run(os:find_executable("unshare"), Unshare)).
