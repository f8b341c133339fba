%% How a worker's memory is limited and freed, and what a stop frees. The native code is c_src/memory_nif.c.
-module(worker_memory_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).
-import(unruly, [logged/1]).

-define(MIB, (1 bsl 20)).

all() ->
    case target:kind() of
        hermod -> [sigterm_ends_no_worker, sigterm_fails_no_start,
                   a_stop_runs_destructors, a_halt_runs_destructors, a_reader_blocks_no_flush,
                   memory_limit_interrupts_a_call, a_tiny_memory_limit_is_named,
                   memory_limit_needs_proc, destructors_take_turns,
                   a_large_worker_collects_without_growth,
                   dropped_handles_do_not_pile_up, an_idle_worker_shrinks, max_memory_spares_a_fresh_worker];
        beam -> []
    end.

init_per_suite(Config) ->
    unruly:load_application(),
    Config.
end_per_suite(_) -> ok.

end_per_testcase(_, _) ->
    try stop() catch _:_ -> ok end,
    unruly:stop().

load(Options) ->
    _ = logger:add_handler(unruly, unruly, #{config => self()}),
    {memory_nif, Original, File} = code:get_object_code(memory_nif),
    {ok, Beam} = hermod_nif_patch:patch(Original, memory, [{start_timeout, 30000} | Options]),
    _ = code:purge(memory_nif),
    {module, memory_nif} = code:load_binary(memory_nif, File, Beam),
    ok = memory_nif:load(target:fixture("memory_nif")).

stop() -> gen_server:stop(hermod_children:process(memory_nif)).

path(Name) -> filename:join(target:log_dir(), Name).

write(Folder, Name, Text) ->
    File = filename:join(Folder, Name),
    ok = filelib:ensure_dir(File),
    ok = file:write_file(File ++ ".new", Text),
    ok = file:rename(File ++ ".new", File).

status(OsPid, Key) ->
    {ok, Status} = file:read_file(["/proc/", integer_to_list(OsPid), "/status"]),
    {match, [Value]} = re:run(Status, ["\n", Key, ":\\s+(\\w+)"], [{capture, all_but_first, list}]),
    Value.

destructors_take_turns(_) ->
    load([]),
    spawn_link(fun() -> put(siblings, [memory_nif:sibling(), memory_nif:sibling()]) end),
    target:wait(fun() -> element(1, memory_nif:destroyed_siblings()) =:= 2 end),
    ?assertEqual({2, 0}, memory_nif:destroyed_siblings()).

%% The dropping process has too large a heap to collect by itself.
a_large_worker_collects_without_growth(_) ->
    load([]),
    put(frames, [memory_nif:frame() || _ <- lists:seq(1, 34)]),
    Drop = fun Drop(0) -> timer:sleep(infinity);
               Drop(Left) -> memory_nif:sibling(), Drop(Left - 1)
           end,
    Heap = [{min_heap_size, ?MIB}, {min_bin_vheap_size, ?MIB}],
    Dropper = spawn_opt(fun() -> Drop(80) end, [link | Heap]),
    target:wait(fun() -> element(1, memory_nif:destroyed_siblings()) > 0 end),
    unlink(Dropper),
    exit(Dropper, kill).

%% ---- stopping

sigterm_ends_no_worker(_) ->
    unruly:start([]),
    load([]),
    Workers = [unruly:os_pid(), memory_nif:os_pid()],
    [begin
         "" = os:cmd("kill -TERM " ++ integer_to_list(OsPid)),
         target:wait(fun() -> {status(OsPid, "ShdPnd"), status(OsPid, "State")} =:= {"0000000000000000", "S"} end)
     end || OsPid <- [list_to_integer(status(Worker, "PPid")) || Worker <- Workers] ++ Workers],
    ?assertEqual(Workers, [unruly:os_pid(), memory_nif:os_pid()]).

sigterm_fails_no_start(_) ->
    unruly:start([{env, [{"TEST_SIGTERM", path("terminate")}]}]),
    ok = file:write_file(path("terminate"), ""),
    ?assertEqual({ok, 1}, hermod:isolate(unruly, [{timeout, ?PATIENCE}], fun() -> unruly:call(echo, [1]) end)),
    ?assertNot(filelib:is_file(path("terminate"))).

a_stop_runs_destructors(_) ->
    load([]),
    put(journal, memory_nif:journal(path("stopped"))),
    stop(),
    ?assertEqual({ok, <<"begin end">>}, file:read_file(path("stopped"))).

a_reader_blocks_no_flush(_) ->
    load([]),
    put(journal, memory_nif:journal(path("beside_a_reader"))),
    ok = memory_nif:lock_input(),
    stop(),
    ?assertEqual({ok, <<"begin end">>}, file:read_file(path("beside_a_reader"))).

a_halt_runs_destructors(_) ->
    _ = file:delete(path("halted")),
    ?assertMatch({0, _}, unruly:in_own_vm(?MODULE, hold_journal, [])),
    target:wait(fun() -> file:read_file(path("halted")) =:= {ok, <<"begin end">>} end).

hold_journal() ->
    load([]),
    put(journal, memory_nif:journal(path("halted"))).

%% ---- memory_limit

memory_limit_interrupts_a_call(_) ->
    load([{memory_limit, 100 * ?MIB}]),
    Reason = try memory_nif:leak_and_hang() catch error:{hermod, Why} -> Why; error:#{reason := Why} -> Why end,
    ?assertEqual(out_of_memory, Reason),
    logged("was ended: it had \\d+ bytes of memory, more than its memory_limit of 104857600"),
    ?assertEqual(0, memory_nif:alive()).

a_tiny_memory_limit_is_named(_) ->
    %% The watchdog may first measure the worker after the library has loaded.
    try load([{memory_limit, 500}]) of
        ok -> logged("more than its memory_limit of 500")
    catch
        error:{badmatch, {error, {_, Text}}} -> ?assertMatch("the options of memory_nif: memory_limit: " ++ _, Text)
    end.

memory_limit_needs_proc(_) ->
    ?assertMatch({error, _}, hermod_memory_limit:watchdog_options(1000, path("no_proc"))).

%% ---- freeing

dropped_handles_do_not_pile_up(_) ->
    unruly:start([{load, target:fixture("typed.so")}]),
    few_stay_alive(fun() -> {ok, _} = unruly:call(large, [4 * ?MIB]), element(2, unruly:call(alive, [])) end),
    load([]),
    few_stay_alive(fun() -> memory_nif:frame(), memory_nif:alive() end).

%% This caller's heap is so large that it never collects by itself.
few_stay_alive(MakeAndCount) ->
    process_flag(min_heap_size, 1000000),
    garbage_collect(),
    Most = lists:max([begin timer:sleep(2), MakeAndCount() end || _ <- lists:seq(1, 100)]),
    ?assert(Most < 60, Most).

%% AddressSanitizer keeps freed memory, and the portable code can't ask malloc to return it.
an_idle_worker_shrinks(_) ->
    case lists:member(os:getenv("HERMOD_VARIANT"), ["gcc", "clang"]) of
        true -> shrink();
        false -> {skip, "it needs glibc's malloc"}
    end.

shrink() ->
    load([]),
    OsPid = memory_nif:os_pid(),
    Bound = hermod_system:resident_bytes(OsPid) + 8 * ?MIB,
    put(frames, [memory_nif:frame() || _ <- lists:seq(1, 5)]),
    ?assert(hermod_system:resident_bytes(OsPid) > Bound),
    erase(frames),
    garbage_collect(),
    target:wait(fun() -> hermod_system:resident_bytes(OsPid) < Bound end),
    ?assertEqual(OsPid, memory_nif:os_pid()).

max_memory_spares_a_fresh_worker(_) ->
    unruly:start([{max_memory, 1}]),
    #{programs := [#{os_pid := OsPid}]} = hermod:info(unruly),
    logged("max_memory is below the size of a fresh worker"),
    ?assertEqual(OsPid, unruly:os_pid()),
    logged("more than max_memory, and is replaced").
