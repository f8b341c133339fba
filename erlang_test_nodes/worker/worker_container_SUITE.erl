%% What happens when the container is nearly full. The cgroups are folders of plain files.
-module(worker_container_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).
-import(unruly, [logged/1]).
-import(worker_memory_SUITE, [load/1, write/3]).

-define(MIB, (1 bsl 20)).
-define(WATCH, hermod_memory_watch).

all() ->
    case {target:kind(), os:type()} of
        {hermod, {unix, linux}} ->
            [version_1_is_read, version_2_is_read, the_victim_restores_the_reserve,
             by_default_the_log_names_the_worker, an_old_leak_dies_and_a_request_lives,
             the_set_up_is_no_growth, a_leak_dies_before_a_worker_in_after_start,
             a_missing_limit_is_logged, telemetry_outlives_a_crash];
        _ ->
            []
    end.

init_per_suite(Config) ->
    unruly:load_application(),
    Config.
end_per_suite(_) -> ok.

end_per_testcase(Case, Config) -> worker_memory_SUITE:end_per_testcase(Case, Config).

mib(Count) -> [integer_to_list(Count * ?MIB), $\n].

stat(Fields) -> [[atom_to_list(Key), " ", mib(Count)] || {Key, Count} <- Fields].

new_system() ->
    Root = filename:join(target:log_dir(), target:unique("proc")),
    write(Root, "self/cgroup", "4:memory:/docker/a\n1:cpu:/\n0::/pod/a:b\n"),
    write(Root, "self/mountinfo",
          ["1 0 0:1 /docker/a ", Root, "/v\\0401 rw - cgroup cgroup rw,memory\n",
           "2 0 0:2 / ", Root, "/v2 rw shared:4 - cgroup2 cgroup2 rw\n"]),
    Root.

%% Writes a file, and returns the limit and the free MiB of each limited cgroup.
change(Root, Name, Text) ->
    write(Root, Name, Text),
    Usages = lists:map(fun hermod_cgroup:read/1, hermod_cgroup:find(Root ++ "/self")),
    [{Limit div ?MIB, Free div ?MIB} || #{limit := Limit, free := Free} <- Usages].

add_swap(Root) -> change(Root, "meminfo", "SwapTotal:  999999 kB\nSwapFree:  512000 kB\n").

version_1_is_read(_) ->
    Root = new_system(),
    ?assertEqual([], change(Root, "v 1/memory.limit_in_bytes", "9223372036854771712\n")),
    write(Root, "v 1/memory.usage_in_bytes", mib(127)),
    Stat = [{hierarchical_memory_limit, 128}, {total_rss, 100}, {total_inactive_file, 80}, % freed pages
            {total_inactive_anon, 12}, {total_active_anon, 8}, {total_unevictable, 8}],
    ?assertEqual([{128, 100}], change(Root, "v 1/memory.stat", stat(Stat))),
    ?assertEqual([{128, 600}], add_swap(Root)),
    Swap = [{hierarchical_memsw_limit, 256}, {total_swapcached, 1}, {total_swap, 28}],
    ?assertEqual([{128, 200}], change(Root, "v 1/memory.stat", stat(Stat ++ Swap))),
    ?assertEqual([{128, 100}], change(Root, "v 1/memory.swappiness", "0\n")).

version_2_is_read(_) ->
    Root = new_system(),
    ?assertEqual([], change(Root, "v2/pod/a:b/memory.max", "max\n")),
    write(Root, "v2/pod/memory.current", mib(100)),
    write(Root, "v2/pod/memory.stat", stat([{inactive_file, 30}, {active_file, 10}])),
    ?assertEqual([{160, 100}], change(Root, "v2/pod/memory.high", mib(160))),
    ?assertEqual([{160, 100}], change(Root, "v2/pod/memory.max", mib(256))),
    ?assertEqual([{160, 600}], add_swap(Root)),
    ?assertEqual([{160, 150}], change(Root, "v2/pod/a:b/memory.swap.max", mib(50))),
    ?assertEqual([{160, 100}], change(Root, "v2/pod/a:b/memory.swap.current", mib(50))).

the_victim_restores_the_reserve(_) ->
    Victim = fun(Free, Workers) ->
        hermod_memory_limit:victim(#{limit => 256 * ?MIB, free => Free * ?MIB}, Workers)
    end,
    Loading = {false, 90 * ?MIB, loading},
    ?assertEqual(none, Victim(2, [{true, 20 * ?MIB, too_small}])),
    ?assertEqual(none, Victim(31, [{true, 2 * ?MIB, ordinary}])),
    ?assertEqual({ok, leak}, Victim(2, [{true, 30 * ?MIB, leak}, Loading])),
    ?assertEqual({ok, loading}, Victim(2, [Loading])).

%% ---- with workers

start(Limit, Options) ->
    Root = new_system(),
    write(Root, "v2/memory.max", Limit),
    target:wait(fun() -> whereis(?WATCH) =:= undefined end),
    ?WATCH:start(Root ++ "/self"),
    load(Options),
    Root.

%% Returns when the worker's size after its set-up has been measured.
await_set_up() ->
    OsPid = memory_nif:os_pid(),
    {monitors, Workers} = process_info(whereis(?WATCH), monitors),
    [sys:get_state(Worker) || {process, Worker} <- Workers],
    OsPid.

leave_free(Root, Count) -> write(Root, "v2/memory.current", mib(256 - Count)).

grow(Count) ->
    OsPid = memory_nif:os_pid(),
    grow_to(OsPid, hermod_cgroup:process_bytes(OsPid) + Count * ?MIB).

grow_to(OsPid, Bytes) ->
    put(make_ref(), memory_nif:frame()),
    case hermod_cgroup:process_bytes(OsPid) < Bytes of
        true -> grow_to(OsPid, Bytes);
        false -> OsPid
    end.

by_default_the_log_names_the_worker(_) ->
    Root = start(mib(256), []),
    OsPid = grow(40),
    hermod:isolate(memory_nif, fun() ->
        leave_free(Root, 30),
        logged(["nearly full.* worker \\(", integer_to_list(OsPid), "\\).*memory_limit"])
    end),
    ?assertEqual(OsPid, memory_nif:os_pid()).

%% The cgroup shows the freed memory when the watch learns of a worker's exit.
free_at_next_exit(Root) ->
    Free = fun(_, {in, {'DOWN', _, _, _, _}}, _) -> leave_free(Root, 90), done;
              (Unused, _, _) -> Unused
           end,
    ok = sys:install(?WATCH, {Free, unused}).

an_old_leak_dies_and_a_request_lives(_) ->
    Root = start(mib(256), [{memory_limit, container}]),
    await_set_up(),
    Leaking = grow(60),
    free_at_next_exit(Root),
    hermod:isolate(memory_nif, fun() ->
        Request = grow(20),
        leave_free(Root, 30),
        logged([integer_to_list(Leaking), "\\) was ended: .* its container was nearly full"]),
        ?assertEqual(Request, memory_nif:os_pid())
    end).

%% The watch checks the container before it learns that the set-up has ended.
the_set_up_is_no_growth(_) ->
    Root = start(mib(256), [{memory_limit, container}, {after_start, {?MODULE, load_model, []}}]),
    ok = sys:suspend(?WATCH),
    try
        target:wait(fun is_check_due/0),
        OsPid = await_set_up(),
        ?assert(hermod_cgroup:process_bytes(OsPid) > 40 * ?MIB),
        leave_free(Root, 30),
        ok = sys:resume(?WATCH),
        logged("nearly full.* has grown too little"),
        ?assertEqual(OsPid, memory_nif:os_pid())
    after
        persistent_term:erase(?MODULE)
    end.

is_check_due() ->
    {messages, Messages} = process_info(whereis(?WATCH), messages),
    lists:keymember(check, 3, Messages).

load_model() ->
    grow(40),
    persistent_term:put(?MODULE, get()).

a_leak_dies_before_a_worker_in_after_start(_) ->
    Hook = {?MODULE, load_for_ever_in_one, []},
    ets:new(?MODULE, [named_table, public]),
    register(?MODULE, self()),
    Root = start(mib(256), [{memory_limit, container}, {size, 2}, {after_start, Hook}]),
    await_set_up(),
    ?EXPECT(loading, ok),
    Leaking = grow(20),
    free_at_next_exit(Root),
    leave_free(Root, 30),
    logged([integer_to_list(Leaking), "\\) was ended"]).

load_for_ever_in_one() ->
    case ets:insert_new(?MODULE, {first}) of
        true -> grow(60), ?MODULE ! loading, timer:sleep(infinity);
        false -> ok
    end.

a_missing_limit_is_logged(_) ->
    start("max\n", [{memory_limit, container}]),
    logged("no cgroup with a memory limit").

telemetry_outlives_a_crash(_) ->
    Root = start("max\n", []),
    OsPid = grow(20),
    exit(whereis(?WATCH), kill),
    register(?MODULE, self()),
    write(Root, "telemetry.erl",
          ["-module(telemetry). -export([execute/3]). "
           "execute(Event, Values, Metadata) -> ", ?MODULE_STRING, " ! {Event, Values, Metadata}."]),
    {ok, telemetry, Beam} = compile:file(filename:join(Root, "telemetry.erl"), [binary]),
    {module, _} = code:load_binary(telemetry, "telemetry.erl", Beam),
    try
        ?EXPECT({[hermod, program, memory], #{memory := Bytes}, #{os_pid := OsPid, name := Name}},
                ?assertEqual({memory_nif, true}, {Name, Bytes > 20 * ?MIB}))
    after
        code:delete(telemetry),
        code:purge(telemetry)
    end.
