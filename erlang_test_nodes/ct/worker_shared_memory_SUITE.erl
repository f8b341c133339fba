%% What is special about the transport shared_memory. The other worker suites run with it, too: TEST_TRANSPORT=shared_memory.
%%
%% On a loaded machine any direct call may be handed over to the pool, so no case relies on a certain call being quick.
-module(worker_shared_memory_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).
-import(unruly, [call/2, call/3, os_pid/0, logged/1]).

-define(SHARED, {transport, shared_memory}).
-define(SANDBOX, {sandbox, [{optional, true}]}).
-define(SMALL_BYTES, (72 * 1024)).
-define(PAGE_BYTES, ((1 bsl 20) + (64 bsl 10))).
-define(FALLBACK, "calls go through the socket instead of shared memory: ").

all() ->
    case target:kind() of
        hermod -> [calls_bypass_the_pool, nif_calls_bypass_the_pool, only_the_pool_introduces_a_caller_to_sandboxes, the_default_maps_no_library,
                   without_the_library_the_socket_is_used,
                   with_max_calls_the_socket_is_used, with_one_processor_the_socket_is_used, killed_callers_lose_no_worker, killed_callers_leak_no_handle,
                   killed_callers_leak_no_resource, messages_arrive_before_the_result, sizes_around_the_limits, crashes_among_many_callers,
                   timeouts_among_many_callers, restarts_among_many_callers, a_stop_among_many_callers, a_scribbling_worker_ends_only_itself,
                   the_page_cannot_shrink, another_file_is_not_taken_for_the_page, crashes_leak_nothing,
                   a_code_upgrade_keeps_the_channels, a_new_name_replaces_the_worker, info_counts_direct_calls];
        beam -> []
    end.

init_per_suite(Config) ->
    unruly:load_application(),
    case hermod_shm:load() of
        ok -> Config;
        {error, Why} -> {skip, unicode:characters_to_list(Why)}
    end.
end_per_suite(_) -> ok.

end_per_testcase(_, _) ->
    _ = whereis(hermod_nif:process_name(probe_nif)) =/= undefined andalso gen_server:stop(hermod_nif:process_name(probe_nif)),
    unruly:stop().

start(Options) -> unruly:start([?SHARED | Options]).

library(Name) -> filename:join(filename:dirname(unruly:library()), Name).

load_nif(Options) ->
    {probe_nif, Original, File} = code:get_object_code(probe_nif),
    {ok, Beam} = hermod_nif_patch:patch(Original, probe, [?SHARED, {start_timeout, ?PATIENCE} | Options]),
    _ = code:purge(probe_nif),
    {module, probe_nif} = code:load_binary(probe_nif, File, Beam),
    ok = probe_nif:load(library("probe_nif"), 42),
    whereis(hermod_nif:process_name(probe_nif)).

passes_in_own_vm(Function) ->
    {Status, Output} = unruly:in_own_vm(?MODULE, Function, []),
    ?assertEqual(0, Status, Output).

echo(Term) -> ?assertEqual({ok, Term}, call(echo, [Term])).

mappings(Name) ->
    {ok, Maps} = file:read_file("/proc/self/maps"),
    length(binary:matches(Maps, Name)).

%% ---- the path of a call

%% Any direct call gets its answer while the pool is suspended. Sooner or later a caller also takes the answer from the page itself.
is_direct(Pool, Call) ->
    target:wait(fun() ->
        ok = sys:suspend(Pool),
        {_, Ref} = spawn_monitor(fun() -> Call() end),
        Ending = receive {'DOWN', Ref, _, _, Reason} -> Reason after 1000 -> waits end, % an earlier call may still have the worker
        ok = sys:resume(Pool),
        Ending =:= normal
    end),
    Check = {hermod_direct, check, 4},
    1 = erlang:trace_pattern(Check, true, [call_count]),
    target:wait(fun() -> [Call() || _ <- lists:seq(1, 200)], erlang:trace_info(Check, call_count) =/= {call_count, 0} end),
    erlang:trace_pattern(Check, false, [call_count]).

is_direct() -> is_direct(whereis(unruly), fun() -> echo(1) end).

calls_bypass_the_pool(_) ->
    [begin start(Options), is_direct(), unruly:stop() end || Options <- [[], [{size, 2}], [?SANDBOX]]].

nif_calls_bypass_the_pool(_) ->
    [begin
         Pool = load_nif(Options),
         is_direct(Pool, fun() -> 1 = probe_nif:echo(1) end),
         gen_server:stop(Pool)
     end || Options <- [[], [{size, 1}], [?SANDBOX]]].

%% If a caller tried each worker itself, all of them would learn its pid.
only_the_pool_introduces_a_caller_to_sandboxes(_) ->
    Pool = start([?SANDBOX, {size, 2}]),
    ok = sys:suspend(Pool),
    ?assertEqual({error, busy}, call(echo, [1], 50)),
    ok = sys:resume(Pool),
    echo(2),
    ok = sys:suspend(Pool),
    echo(3),
    ok = sys:resume(Pool).

the_default_maps_no_library(_) -> passes_in_own_vm(map_on_request).

map_on_request() ->
    {ok, Default} = hermod:start_link([{name, default}, {load, unruly:library()}, {start_timeout, ?PATIENCE}]),
    {ok, 1} = hermod:call(Default, echo, [1], ?PATIENCE),
    ?assertEqual(0, mappings([<<"hermod-shm">>, <<"-shm.so">>, <<"memfd:hermod">>])),
    start([]),
    ?assertNotEqual(0, mappings(<<"-shm.so">>)),
    ?assertEqual(1, mappings(<<"memfd:hermod">>)).

%% The fallback is logged once for all workers, including later ones.
falls_back(Options, Why) ->
    start([{size, 2} | Options]),
    echo(1),
    logged([?FALLBACK, ".*", Why]),
    {error, {exit_status, 7}} = call(fail, [{exit, 7}]),
    hermod:restart(unruly),
    {error, {exit_status, 8}} = call(fail, [{exit, 8}]),
    ?assertEqual([], [Line || Line <- unruly:logged_until("exit status 8"), string:find(Line, ?FALLBACK) =/= nomatch]),
    ?assertEqual(0, mappings(<<"memfd:hermod">>)).

without_the_library_the_socket_is_used(_) ->
    try passes_in_own_vm(lose_the_library) after unruly:load_application() end.

lose_the_library() ->
    ok = file:delete(filename:join(code:priv_dir(hermod), "hermod-shm.so")),
    falls_back([], "hermod-shm").

with_max_calls_the_socket_is_used(_) -> falls_back([{max_calls, 5}], "max_calls").

with_one_processor_the_socket_is_used(_) ->
    {ok, Status} = file:read_file("/proc/self/status"),
    {match, [First]} = re:run(Status, "Cpus_allowed_list:\\s+(\\d+)", [{capture, [1], list}]),
    Code = "unruly:load_application(), worker_shared_memory_SUITE:falls_back([], \"one processor\"), io:put_chars(\"has passed\"), halt().",
    Output = os:cmd(["taskset -c ", First, " erl -noinput -pa \"$TEST_EBIN\" -eval '", Code, "'"]),
    ?assertNotEqual(nomatch, string:find(Output, "has passed"), Output).

%% ---- callers that are killed

%% A request of more than ?SMALL_BYTES goes through the connection, on a dirty scheduler.
kill_callers(Call) ->
    Test = self(),
    [begin
         Bytes = binary:copy(<<0>>, lists:nth(1 + Round rem 2, [0, 2 * ?SMALL_BYTES])),
         {Caller, Ref} = spawn_monitor(fun() -> Test ! calling, (fun Loop() -> Call(Bytes), Loop() end)() end),
         ?EXPECT(calling),
         pause_until(erlang:monotonic_time(microsecond) + rand:uniform(500)),
         exit(Caller, kill),
         ?EXPECT({'DOWN', Ref, _, _, Reason}, ?assertEqual(killed, Reason))
     end || Round <- lists:seq(1, 200)].

pause_until(Us) -> erlang:monotonic_time(microsecond) >= Us orelse (erlang:yield() andalso pause_until(Us)).

killed_callers_lose_no_worker(_) ->
    start([{grace, ?PATIENCE}]),
    {ok, _} = call(start_servers, [1]), % gives the worker state, so that no standby replaces it
    Worker = os_pid(),
    kill_callers(fun(Bytes) -> echo(Bytes), {ok, _} = call(nap, [1, Bytes]) end),
    ?assertEqual({ok, Worker}, call(os_pid, [], ?PATIENCE)),
    is_direct().

killed_callers_leak_no_handle(_) ->
    start([{load, library("typed.so")}, {grace, ?PATIENCE}]),
    {ok, Box} = call(new, [1]),
    kill_callers(fun(Bytes) -> {ok, _} = call(weighed, [1 + byte_size(Bytes)]), {ok, _} = call(clone, [Box]) end),
    target:wait(fun() -> call(alive, []) =:= {ok, 1} end),
    ?assertEqual({ok, 1}, call(value, [Box])).

killed_callers_leak_no_resource(_) ->
    Pool = load_nif([]),
    Worker = probe_nif:os_pid(),
    Descriptors = fun() -> {ok, Names} = file:list_dir("/proc/" ++ integer_to_list(Worker) ++ "/fd"), length(Names) end, % each box has a pipe
    Before = Descriptors(),
    kill_callers(fun(Bytes) -> Box = probe_nif:box(1), {Box, Bytes} = probe_nif:echo({Box, Bytes}) end),
    target:wait(fun() -> Descriptors() =< Before end),
    ?assertEqual(Worker, probe_nif:os_pid()),
    is_direct(Pool, fun() -> 1 = probe_nif:echo(1) end).

%% ---- what calls can carry

messages_arrive_before_the_result(_) ->
    start([]),
    [begin
         echo(N),
         {ok, _} = call(tell_caller, [N]),
         receive {told, N} -> ok after 0 -> error({late, N}) end
     end || N <- lists:seq(1, 1000)].

%% The frame around a term has less than 200 bytes.
sizes_around_the_limits(_) ->
    start([]),
    load_nif([]),
    Random = rand:bytes(?PAGE_BYTES + 8),
    [begin
         Bytes = binary:part(Random, 0, Size),
         ?assert({ok, Bytes} =:= call(echo, [Bytes]), Size),
         ?assert(Bytes =:= probe_nif:echo(Bytes), Size),
         ?assertMatch({ok, <<_:Size/binary>>}, call(bytes, [Size]))
     end || Limit <- [?SMALL_BYTES, ?PAGE_BYTES], Size <- lists:seq(Limit - 200, Limit + 8)].

%% ---- events among many callers

%% Each caller checks that a result is its own. Returns the errors that the callers got.
among_callers(Event) ->
    Test = self(),
    Callers = [spawn_link(fun() -> echo(N), Test ! calling, keep_calling(Test, N, #{}) end) || N <- lists:seq(1, 4)],
    [?EXPECT(calling) || _ <- Callers],
    Event(),
    lists:usort(lists:append([begin Caller ! stop, ?EXPECT({Caller, Errors}, Errors) end || Caller <- Callers])).

keep_calling(Test, N, Errors) ->
    Own = {N, erlang:unique_integer()},
    Errors1 = case call(echo, [Own], ?PATIENCE) of {ok, Own} -> Errors; {error, Reason} -> Errors#{Reason => []} end,
    receive stop -> Test ! {self(), maps:keys(Errors1)} after rand:uniform(2) - 1 -> keep_calling(Test, N, Errors1) end.

crashes_among_many_callers(_) ->
    start([{size, 2}]),
    ?assertEqual([], among_callers(fun() -> [{error, {exit_status, N}} = call(fail, [{exit, N}]) || N <- lists:seq(1, 20)] end)).

timeouts_among_many_callers(_) ->
    start([{size, 2}, {grace, 10}]),
    TimeOut = fun() -> target:wait(fun() -> case call(fail, [hang], 50) of {error, timeout} -> true; {error, busy} -> false end end) end,
    ?assertEqual([], among_callers(fun() -> [TimeOut() || _ <- lists:seq(1, 5)] end)),
    echo(1).

restarts_among_many_callers(_) ->
    start([{size, 2}]),
    ?assertEqual([], among_callers(fun() -> [hermod:restart(unruly) || _ <- lists:seq(1, 10)] end)).

a_stop_among_many_callers(_) ->
    [begin start([{size, 2}]), ?assertEqual([], among_callers(fun unruly:stop/0) -- [stopped, not_started]) end || _ <- lists:seq(1, 5)].

%% ---- damage

%% The words include each state of the page.
a_scribbling_worker_ends_only_itself(_) ->
    Pool = start([]),
    [begin
         target:wait(fun() -> element(1, call(scribble, [nothing])) =:= ok end),
         _ = call(scribble, [Word]),
         target:wait(fun() -> call(echo, [Word], 1000) =:= {ok, Word} end)
     end || Word <- [0, 1, 2, 3, 4, 8, 11, 16#7fffffff, 16#ffffffff]],
    ?assertEqual(Pool, whereis(unruly)).

the_page_cannot_shrink(_) ->
    start([]),
    ?assertEqual({ok, false}, call(truncate_page, [])),
    echo(binary:copy(<<1>>, 1 bsl 20)).

%% A path in /proc may name any file, once the VM has closed that descriptor.
another_file_is_not_taken_for_the_page(_) ->
    File = filename:join(target:log_dir(), target:unique("file")),
    ok = file:write_file(File, "precious"),
    Command = ["100", "group", "/bin/sh", "-c", "echo \"page: ${HERMOD_SHARED_MEMORY:-none}\""],
    Port = open_port({spawn_executable, hermod_system:watchdog()}, [{args, Command}, {line, 1000}, {cd, target:log_dir()},
                                                           {env, [{"HERMOD_SHARED_MEMORY", filename:basename(File) ++ " /dev/null"}]}]),
    Line = fun Next() -> ?EXPECT({Port, {data, {_, Text}}}, case string:find(Text, "page: ") of nomatch -> Next(); Found -> Found end) end(),
    port_close(Port),
    ?assertEqual("page: none", Line).

crashes_leak_nothing(_) ->
    start([]),
    Use = fun() -> echo(1), {ok, Descriptors} = file:list_dir("/proc/self/fd"), {length(Descriptors), mappings(<<"memfd:hermod">>)} end,
    {Before, _} = Use(),
    ok = logger:set_handler_config(default, level, none),
    [{error, {exit_status, 1}} = call(fail, [{exit, 1}]) || _ <- lists:seq(1, 200)],
    ok = logger:set_handler_config(default, level, all),
    target:wait(fun() -> case Use() of {After, 1} when After =< Before -> true; Other -> Other end end).

%% ---- changes in the VM

a_code_upgrade_keeps_the_channels(_) ->
    start([]),
    Worker = os_pid(),
    Upgrade = fun() -> {module, _} = code:load_file(hermod_shm_nif), target:wait(fun() -> code:soft_purge(hermod_shm_nif) end) end,
    Upgrade(), % with no call between the load and the purge
    ?assertEqual([], among_callers(fun() -> [Upgrade() || _ <- lists:seq(1, 3)] end)),
    ?assertEqual(Worker, os_pid()),
    is_direct(),
    hermod:restart(unruly),
    is_direct().

a_new_name_replaces_the_worker(_) -> passes_in_own_vm(get_a_name).

get_a_name() ->
    start([]),
    Worker = os_pid(),
    {ok, _} = net_kernel:start(list_to_atom(target:unique("late") ++ "@localhost"), #{name_domain => shortnames, dist_listen => false}),
    ?assertNotEqual(Worker, os_pid()),
    {ok, _} = call(tell_caller, [1]),
    ?EXPECT({told, 1}),
    echo({self(), make_ref()}),
    is_direct().

info_counts_direct_calls(_) ->
    start([]),
    [echo(N) || N <- lists:seq(1, 1000)],
    {ok, _} = call(nap, [5, slow]),
    ?assertMatch(#{waiting := 0, programs := [#{calls := 1001, busy := false, ready := true}]}, hermod:info(unruly)).
