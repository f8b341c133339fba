%% An unchanged NIF library (c_src) in a worker. The shared cases also run with the library in the VM, which shows that the cases are right.
-module(worker_nif_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(INFO, 42).

all() ->
    case target:kind() of
        hermod -> [load_errors_say_why, on_load_checks_the_functions, refused_resources_are_given_back, only_the_cookie_opens_the_socket,
                   a_call_follows_the_destructors, blocked_destructors_do_not_block_calls, on_load_gets_no_prologue,
                   calls_of_dead_callers_do_not_start, no_call_overtakes_a_dead_caller, an_abandoned_result_is_given_back,
                   a_refused_selection_is_given_back, only_online_schedulers_count, stacks_leave_memory_to_the_library,
                   calls_wait_for_existing_threads, a_slow_receiver_delays_only_its_sender, idle_selections_cost_nothing,
                   a_lone_caller_keeps_its_thread,
                   {group, worker}, {group, vm}];
        beam -> []
    end.

groups() ->
    Shared = [terms_come_back, the_vm_answers, terms_are_printed, the_external_format, an_unused_resource_is_destroyed, a_kept_resource_lives,
              a_thread_sends, monitors, select, select_errors, scheduled_steps, calls_run_at_the_same_time, time_does_not_go_back, many_thread_keys,
              a_new_resource_is_encoded, an_atom_fits_into_an_int, messages_precede_the_result, steps_end_with_their_caller],
    [{worker, [], Shared ++ [only_plain_results_are_marked, compressed_terms_are_decoded, the_vm_has_not_mapped_it, a_crash_costs_the_handles, the_worker_ends_with_its_pool]},
     {vm, [], Shared}].

init_per_suite(Config) ->
    unruly:load_application(),
    Config.
end_per_suite(_) -> ok.

init_per_group(Where, Config) ->
    load_module(Where),
    ok = probe_nif:load(library("probe_nif"), ?INFO),
    Config.
end_per_group(_, _) -> ok.

library(Name) -> target:fixture(Name).

load_module(Where) -> load_with(Where, []).

load_with(Where, Options) ->
    {probe_nif, Original, File} = code:get_object_code(probe_nif),
    {ok, Beam} = case Where of
        worker -> hermod_nif_patch:patch(Original, probe, [{start_timeout, ?PATIENCE} | Options]);
        vm -> {ok, Original}
    end,
    _ = code:purge(probe_nif),
    {module, probe_nif} = code:load_binary(probe_nif, File, Beam).

new_worker(Options) ->
    load_with(worker, Options),
    ok = probe_nif:load(library("probe_nif"), ?INFO).

kill(Pid) ->
    Monitor = monitor(process, Pid),
    exit(Pid, kill),
    receive {'DOWN', Monitor, _, _, _} -> ok end.

next() -> receive Message -> Message after ?PATIENCE -> error(no_message) end.

%% Runs the function in a process whose heap holds no handle afterwards.
elsewhere(Function) ->
    {_, Monitor} = spawn_monitor(fun() -> exit({result, Function()}) end),
    receive {'DOWN', Monitor, _, _, Reason} -> {result, Result} = Reason, Result end.

dead_pid() -> elsewhere(fun self/0).

%% Waits for the destructor of a box that this process has made and no longer uses.
await_destroyed(Number) ->
    erlang:garbage_collect(),
    receive {destroyed, Number, HasSize} -> ?assert(HasSize) after ?PATIENCE -> error({not_destroyed, Number}) end.

%% ---- in a worker and in the VM

terms_come_back(_) ->
    Terms = [1 bsl 100, -0.5, 'λ', "text", [a | b], #{{} => <<1:3>>}, make_ref(), self(), fun lists:sort/1, rand:bytes(3 bsl 20),
             [rand:bytes(5000) || _ <- lists:seq(1, 1500)]],
    [?assert(Term =:= probe_nif:echo(Term)) || Term <- Terms].

the_vm_answers(_) ->
    true = os:putenv("PROBE_NIF", "set"),
    {Before, Unique} = {erlang:monotonic_time(millisecond), erlang:unique_integer([positive, monotonic])},
    Facts = #{ref := Ref, unique := Later, monotonic := Time} = probe_nif:facts({a, "b"}, 8.0),
    ?assertEqual(#{info => ?INFO, self => self(), alive => true, init => whereis(init), known_atom => true, unknown_atom => false, getenv => "set",
                   phash2 => erlang:phash2({a, "b"}), rounded => -2, otp => erlang:system_info(otp_release), errno => enoent, root => 2.0},
                 maps:without([ref, unique, monotonic], Facts)),
    ?assertEqual(node(), node(Ref)),
    ?assert(Later > Unique),
    ?assert(abs(Time - Before) < ?PATIENCE).

time_does_not_go_back(_) ->
    Pairs = [begin Before = erlang:monotonic_time(nanosecond), {Before, probe_nif:time_ns()} end || _ <- lists:seq(1, 200)],
    ?assertEqual([], [Pair || Pair = {Before, Inside} <- Pairs, Inside < Before]),
    {_, Times} = lists:unzip(Pairs),
    ?assertEqual(lists:sort(Times), Times).

terms_are_printed(_) ->
    ?assertEqual("{a,[1.000000e+01],\"b\"}| -7|a|0.50|2147483648|%", probe_nif:print({a, [10.0], "b"})),
    ?assertEqual([$" | lists:duplicate(62, $x)], probe_nif:print(lists:duplicate(100, $x))).

the_external_format(_) ->
    Box = probe_nif:box(1),
    Term = {Box, lists:duplicate(100, gen_server), self()},
    ?assertEqual(Term, binary_to_term(probe_nif:encode(Term))),
    decodes(Term, []),
    [?assertEqual(false, probe_nif:decode_safely(Bytes)) || Bytes <- [<<>>, <<131, 104, 2>>, <<131, 80, 9:32, "garbage">>, <<131, 119, 9, "not known">>]],
    ?assertEqual(1, probe_nif:number(Box)).

%% The second box is destroyed, which shows that the VM has looked for unused handles during the call.
a_new_resource_is_encoded(_) ->
    Test = self(),
    Caller = spawn_link(fun() ->
        {Box, Bytes} = probe_nif:encode_new_box(1, Test),
        Test ! {Box =:= binary_to_term(Bytes), {Box, byte_size(Bytes)} =:= probe_nif:decode_safely(Bytes)},
        receive done -> probe_nif:number(Box) end
    end),
    ?assertEqual({encoded, 1, true}, next()),
    _ = probe_nif:box(2),
    await_destroyed(2),
    ok = probe_nif:return_box(),
    ?assertEqual({true, true}, next()),
    Caller ! done,
    await_destroyed(1).

decodes(Term, Options) ->
    Bytes = term_to_binary(Term, Options),
    ?assertEqual({Term, byte_size(Bytes)}, probe_nif:decode_safely(<<Bytes/binary, "more">>)).

an_unused_resource_is_destroyed(_) ->
    Used = probe_nif:box(1),
    ?assert(is_reference(Used)),
    ?assertEqual([Used, Used], probe_nif:echo([Used, Used])),
    ?assertEqual(2, probe_nif:number(probe_nif:echo(probe_nif:box(2)))),
    await_destroyed(2),
    ?assertEqual(1, probe_nif:number(Used)),
    ?assertError(badarg, probe_nif:number(make_ref())).

%% The second box shows that the VM has released the first one.
a_kept_resource_lives(_) ->
    ok = probe_nif:keep(probe_nif:box(1)),
    2 = probe_nif:number(probe_nif:box(2)),
    await_destroyed(2),
    ?assertEqual(1, elsewhere(fun() -> probe_nif:number(probe_nif:kept()) end)),
    receive {destroyed, 1, _} -> error(destroyed_while_kept) after 0 -> ok end,
    ok = probe_nif:release(),
    await_destroyed(1).

a_thread_sends(_) ->
    Content = {probe_nif:box(1), rand:bytes(300000)},
    ?assertEqual(20, probe_nif:send_from_thread(self(), 20, Content)),
    [?assert({I, Content} =:= next()) || I <- lists:seq(1, 20)],
    ?assertEqual(0, probe_nif:send_from_thread(dead_pid(), 2, hello)).

many_thread_keys(_) -> ?assertEqual([2000, 2000], [probe_nif:many_keys(), probe_nif:many_keys()]).

monitors(_) ->
    Box = probe_nif:box(1),
    [First, Second] = [spawn(fun() -> receive stop -> ok end end) || _ <- [1, 2]],
    ?assertNot(probe_nif:watch(Box, dead_pid())),
    ?assert(probe_nif:watch(Box, First)),
    ?assert(probe_nif:unwatch(Box)),
    ?assertNot(probe_nif:unwatch(Box)),
    Monitor = monitor(process, First),
    First ! stop,
    ?assertMatch({'DOWN', Monitor, _, _, _}, next()),
    ?assert(probe_nif:watch(Box, Second)),
    Second ! stop,
    ?assertEqual({down, 1, {Second, true}}, next()),
    ?assertNot(probe_nif:unwatch(Box)),
    ?assert(probe_nif:watch(probe_nif:box(2), self())),
    await_destroyed(2).

select(_) ->
    select_with(probe_nif:box(1)),
    await_destroyed(1).

%% Polling a pipe that has no reader reports an error.
select_errors(_) ->
    {Box, Ref} = {probe_nif:box(1), make_ref()},
    false = probe_nif:select(Box, write, Ref),
    ?assertEqual({select, Box, Ref, ready_output}, next()),
    false = probe_nif:select(Box, error, broken),
    false = probe_nif:select(Box, close_reader, undefined),
    ?assertEqual(broken, next()).

select_with(Box) ->
    false = probe_nif:select(Box, read, make_ref()),
    ?assert(probe_nif:select(Box, cancel, undefined)),
    Ref = make_ref(),
    false = probe_nif:select(Box, read, Ref),
    true = probe_nif:write(Box),
    ?assertEqual({select, Box, Ref, ready_input}, next()),
    ?assertNot(probe_nif:select(Box, cancel, undefined)),
    false = probe_nif:select(Box, custom, {own, "message"}),
    ?assertEqual({own, "message"}, next()),
    false = probe_nif:select(Box, stop, undefined),
    ?assertEqual({stopped, 1, true}, next()).

scheduled_steps(_) ->
    ?assertEqual([3, 1, 3, 2, 1], probe_nif:steps([1, 2, 0, 2], [])),
    ?assertEqual(10001, length(probe_nif:steps(lists:duplicate(10000, 0), []))),
    ?assertError({own, reason}, probe_nif:steps([1, {own, reason}], [])).

%% More callers than dirty I/O schedulers: the others wait for their turn, and a normal call overtakes them.
calls_run_at_the_same_time(_) ->
    {Test, Limit} = {self(), erlang:system_info(dirty_io_schedulers)},
    Callers = [spawn_link(fun() -> Test ! {self(), probe_nif:wait_at_gate(Test)} end) || _ <- lists:seq(1, Limit + 5)],
    [?assertEqual(inside, next()) || _ <- lists:seq(1, Limit)],
    ok = probe_nif:open_gate(),
    [receive {Caller, Most} -> ?assertEqual(Limit, Most) after ?PATIENCE -> error(no_result) end || Caller <- Callers].

%% The VM decodes a marked result without a scan.
only_plain_results_are_marked(_) ->
    Mark = fun(Term) ->
        Caller = spawn(fun() -> receive go -> probe_nif:echo(Term) end end),
        erlang:trace(Caller, true, [call]),
        Caller ! go,
        ?EXPECT({trace, Caller, call, {hermod_guard, answer, [{Kind, _}, _, _]}}, Kind)
    end,
    erlang:trace_pattern({hermod_guard, answer, 3}, true, []),
    Places = fun(T) -> [T, [1 | T], {<<"X">>, T}, #{T => 1}, #{a => [{T}]}] end,
    Marks = fun(Terms) -> lists:usort(lists:map(Mark, lists:flatmap(Places, Terms))) end,
    ?assertEqual([value], Marks([1 bsl 100, 1.5, a, "text", term_to_binary(self()), <<1:3>>])),
    ?assertEqual([result], Marks([self(), make_ref(), hd(erlang:ports()), fun lists:sum/1, Places, probe_nif:box(1)])),
    erlang:trace_pattern({hermod_guard, answer, 3}, false, []).

an_atom_fits_into_an_int(_) -> ?assertEqual(?FUNCTION_NAME, probe_nif:echo_through_int(?FUNCTION_NAME)).

%% A worker's thread does not wait for most of these messages.
messages_precede_the_result(_) ->
    [begin
         ?assertEqual(Count, probe_nif:send_from_thread(self(), Count, small)),
         Numbers = lists:seq(1, Count),
         ?assertEqual(Numbers, [receive {I, small} -> I after 0 -> missing end || _ <- Numbers])
     end || Count <- lists:seq(1, 70)].

%% The call holds the box until it is dropped.
steps_end_with_their_caller(_) ->
    Caller = spawn_with_box(fun probe_nif:endless/1),
    ?assertEqual({started, 1, true}, next()),
    kill(Caller),
    await_destroyed(1).

spawn_with_box(Function) -> spawn(erlang, apply, [Function, [probe_nif:box(1)]]).

%% ---- only in a worker

%% Returns when each of the processes is inside its call or waits for its turn.
callers(Count, Function) ->
    Test = self(),
    Callers = [spawn(fun() -> Test ! {self(), Function(Test)} end) || _ <- lists:seq(1, Count)],
    [target:wait(fun() -> process_info(Caller, status) =:= {status, waiting} end) || Caller <- Callers],
    Callers.

results(Callers) ->
    [receive {Caller, Result} -> Result after ?PATIENCE -> error(no_result) end || Caller <- Callers].

fill_gate(Count, Function) ->
    Callers = callers(Count, Function),
    [?assertEqual(inside, next()) || _ <- Callers],
    Callers.

calls_of_dead_callers_do_not_start(_) ->
    new_worker([]),
    Running = fill_gate(erlang:system_info(dirty_io_schedulers), fun probe_nif:wait_at_gate/1),
    lists:foreach(fun kill/1, callers(50, fun probe_nif:wait_at_gate/1)),
    Last = callers(1, fun probe_nif:wait_at_gate/1),
    ok = probe_nif:open_gate(),
    results(Running ++ Last),
    ?assertEqual({messages, [inside]}, process_info(self(), messages)).

%% In the VM, a process can't exit inside an ordinary NIF. Calls wait for such a NIF until it has run for a second.
no_call_overtakes_a_dead_caller(_) ->
    new_worker([]),
    Began = erlang:monotonic_time(millisecond),
    Caller = spawn(probe_nif, store, [self(), 1, 200]),
    ?assertEqual(inside, next()),
    kill(Caller),
    Previous = probe_nif:store(self(), 2, 0),
    ?assert(Previous =:= 1 orelse erlang:monotonic_time(millisecond) - Began >= 1000).

an_abandoned_result_is_given_back(_) ->
    new_worker([]),
    {Test, Used} = {self(), probe_nif:box(0)},
    Caller = spawn_with_box(fun(Box) -> probe_nif:echo_at_gate(Test, [Used, Box, Box]) end),
    ?assertEqual(inside, next()),
    kill(Caller),
    ok = probe_nif:open_gate(),
    await_destroyed(1),
    ?assertEqual(0, probe_nif:number(Used)).

a_refused_selection_is_given_back(_) ->
    new_worker([{max_result, 1024}]),
    Box = probe_nif:box(0),
    false = probe_nif:select(Box, custom, lists:duplicate(1000, probe_nif:box(1))),
    true = probe_nif:write(Box),
    await_destroyed(1).

in_own_vm(Function, Flags) -> ?assertMatch({0, _}, unruly:in_own_vm(?MODULE, Function, Flags)).

only_online_schedulers_count(_) -> in_own_vm(two_calls_at_a_time, ["+S", "8:2", "+SDcpu", "8:2"]).

two_calls_at_a_time() ->
    new_worker([]),
    Running = fill_gate(2, fun probe_nif:wait_on_cpu/1),
    Waiting = callers(6, fun probe_nif:wait_on_cpu/1),
    ok = probe_nif:open_gate(),
    ?assertEqual([2], lists:usort(results(Running ++ Waiting))).

with_memory_limit(Function) ->
    case target:is_sanitized() orelse os:getenv("HERMOD_VARIANT") =:= "portable" of
        true -> {skip, "this build can't limit the address space"};
        false -> in_own_vm(Function, ["+SDio", "64"])
    end.

stacks_leave_memory_to_the_library(_) -> with_memory_limit(allocate_beside_64_calls).

allocate_beside_64_calls() ->
    new_worker([{sandbox, [{optional, true}, {memory, 512000000}]}]),
    Callers = fill_gate(64, fun probe_nif:wait_at_gate/1),
    ?assertEqual([true, false], [probe_nif:can_allocate(Bytes) || Bytes <- [380000000, 512000000]]),
    ok = probe_nif:open_gate(),
    ?assertEqual([64], lists:usort(results(Callers))).

calls_wait_for_existing_threads(_) -> with_memory_limit(call_without_memory_for_64_threads).

%% The last calls are of other kinds than those for which the threads were started.
call_without_memory_for_64_threads() ->
    new_worker([{sandbox, [{optional, true}, {memory, 50000000}]}]),
    Test = self(),
    Callers = [spawn(fun() -> Test ! {self(), probe_nif:sleep(20)} end) || _ <- lists:seq(1, 64)],
    ?assertEqual([ok], lists:usort(results(Callers))),
    ?assertEqual(1, probe_nif:calls_of_thread()),
    ?assert(probe_nif:can_allocate(10000000)).

a_slow_receiver_delays_only_its_sender(_) ->
    new_worker([{max_unread, 1000000}]),
    Content = rand:bytes(400000),
    Sender = callers(1, fun(Test) -> probe_nif:send_from_thread(Test, 50, Content) end),
    Unread = fun() -> element(2, process_info(self(), message_queue_len)) end,
    target:wait(fun() -> Unread() >= 2 end),
    [?assertEqual(1, elsewhere(fun() -> probe_nif:send_from_thread(self(), 1, small) end)) || _ <- lists:seq(1, 100)],
    ?assert(Unread() < 50),
    [?assert({probe_nif:echo(I), Content} =:= next()) || I <- lists:seq(1, 50)],
    ?assertEqual([50], results(Sender)).

idle_selections_cost_nothing(_) ->
    case os:getenv("HERMOD_VARIANT") of
        "portable" -> {skip, "poll visits every descriptor"};
        _ -> check_idle_selections()
    end.

%% The cost of an event does not depend on the descriptors that epoll keeps.
check_idle_selections() ->
    new_worker([]),
    Before = descriptors_in_epoll(),
    Idle = [probe_nif:box(Number) || Number <- lists:seq(1, 450)],
    [false = probe_nif:select(Box, How, undefined) || Box <- Idle, How <- [read, error]],
    Busy = probe_nif:box(0),
    true = probe_nif:write(Busy),
    [begin false = probe_nif:select(Busy, custom, ready), ready = next() end || _ <- lists:seq(1, 50)],
    ?assert(descriptors_in_epoll() - Before >= length(Idle)).

descriptors_in_epoll() ->
    Files = filelib:wildcard(lists:concat(["/proc/", probe_nif:os_pid(), "/fdinfo/*"])),
    length([Match || File <- Files, {ok, Text} <- [file:read_file(File)], Match <- binary:matches(Text, <<"tfd:">>)]).

a_lone_caller_keeps_its_thread(_) ->
    Numbers = lists:seq(1, 100),
    new_worker([]),
    ?assertEqual(Numbers, [probe_nif:calls_of_thread() || _ <- Numbers]),
    new_worker([{size, 1}]),
    ?assertEqual(Numbers, [elsewhere(fun probe_nif:calls_of_thread/0) || _ <- Numbers]).

%% In OTP 25, enif_binary_to_term refuses compressed terms.
compressed_terms_are_decoded(_) -> decodes(lists:duplicate(100, gen_server), [compressed]).

on_linux(Case) ->
    case os:type() of
        {unix, linux} -> Case();
        _ -> {skip, "needs Linux"}
    end.

the_vm_has_not_mapped_it(_) -> on_linux(fun check_maps/0).

check_maps() ->
    Maps = fun(OsPid) -> string:find(element(2, {ok, _} = file:read_file("/proc/" ++ OsPid ++ "/maps")), "probe_nif.so") end,
    ?assertEqual(nomatch, Maps(os:getpid())),
    ?assertNotEqual(nomatch, Maps(integer_to_list(probe_nif:os_pid()))),
    ?assertNot(probe_nif:has_cookie()).

%% A stack overflow has a backtrace only if the thread has an alternate stack for the signal handler.
a_crash_costs_the_handles(_) ->
    ok = logger:add_handler(unruly, unruly, #{config => self()}),
    {Box, OsPid} = {probe_nif:box(1), probe_nif:os_pid()},
    ?assertNotEqual(no_failure, failure(fun probe_nif:overflow/0)),
    unruly:logged(case target:is_sanitized() of true -> "stack-overflow"; false -> "probe_overflow|probe_nif\\.so" end),
    ok = logger:remove_handler(unruly),
    ?assertNotEqual(OsPid, probe_nif:os_pid()),
    ?assertEqual(2, probe_nif:number(probe_nif:box(2))),
    ?assertEqual(stale_handle, failure(fun() -> probe_nif:number(Box) end)).

failure(Function) ->
    try Function() of
        _ -> no_failure
    catch
        error:{hermod, Reason} -> Reason;
        error:#{reason := Reason} -> Reason
    end.

the_worker_ends_with_its_pool(_) ->
    OsPid = probe_nif:os_pid(),
    exit(whereis(hermod_children:process(probe_nif)), kill),
    await_end(OsPid, ?PATIENCE div 10).

await_end(OsPid, 0) -> error({still_runs, OsPid});
await_end(OsPid, Tries) -> unruly:runs(OsPid) andalso timer:sleep(10) =:= ok andalso await_end(OsPid, Tries - 1).

load_errors_say_why(_) ->
    load_module(worker),
    [begin
         {error, {Reason, Text}} = probe_nif:load(library(Name), Info),
         ?assertEqual({Expected, true}, {Reason, string:find(Text, Part) =/= nomatch orelse Text})
     end || {Name, Info, Expected, Part} <- [{"absent", ?INFO, load_failed, "absent.so"},
                                             {"refused_symbol", ?INFO, load_failed, "enif_of_the_future"},
                                             {"refused_version", ?INFO, bad_lib, "2.99"},
                                             {"refused_duplicate", ?INFO, bad_lib, "Duplicate NIF entry for probe_nif:echo/1"},
                                             {"probe_nif", wrong, load, "(3)"},
                                             {"probe_nif", crash, load, "ended"}]],
    ?assertError(not_loaded, probe_nif:echo(1)).

%% The VM finds 100 occurrences too large when it measures them, and 1000 by the frame's length.
refused_resources_are_given_back(_) ->
    new_worker([{max_result, 1024}]),
    Used = probe_nif:box(0),
    [begin
         ?assertError(system_limit, probe_nif:echo([Used | lists:duplicate(Count, probe_nif:box(Count))])),
         await_destroyed(Count),
         ?assertEqual(0, probe_nif:send_from_thread(self(), 1, [Used | lists:duplicate(Count, probe_nif:box(-Count))])),
         await_destroyed(-Count)
     end || Count <- [100, 1000]],
    ?assertEqual(0, probe_nif:number(Used)).

a_call_follows_the_destructors(_) ->
    new_worker([]),
    Old = probe_nif:box(0),
    [begin
         Number = probe_nif:number(probe_nif:box(Number)),
         erlang:garbage_collect(),
         ?assertEqual(Number, probe_nif:last_destroyed()),
         ok = probe_nif:keep(probe_nif:box(-Number)),
         erlang:garbage_collect(),
         ok = probe_nif:release(),
         ?assertEqual(-Number, probe_nif:last_destroyed())
     end || Number <- lists:seq(1, 100)],
    ?assertEqual(0, probe_nif:number(Old)).

blocked_destructors_do_not_block_calls(_) ->
    new_worker([]),
    ok = probe_nif:block_destructors(true),
    Numbers = lists:seq(1, erlang:system_info(schedulers) + 1),
    elsewhere(fun() -> length([probe_nif:box(Number) || Number <- Numbers]) end),
    [?assertEqual(0, probe_nif:last_destroyed()) || _ <- lists:seq(1, 1000)],
    ok = probe_nif:block_destructors(false),
    target:wait(fun() -> probe_nif:last_destroyed() > 0 end).

%% The library has echo/1 and added/1. Each version of the module is loaded while the previous one is current.
on_load_checks_the_functions(_) ->
    register(?FUNCTION_NAME, self()),
    ?assertEqual({error, {bad_lib, "Function not found growing_nif:added/1"}}, load_growing_nif([])),
    ?assertEqual(in_erlang, growing_nif:echo(1)),
    ?assertEqual(ok, load_growing_nif(["added(_) -> in_erlang."])),
    ?assertEqual(1, growing_nif:added(1)),
    ?assertEqual({error, {bad_lib, "Function not declared as nif growing_nif:added/1"}}, load_growing_nif(["-nifs([echo/1]).", "added(_) -> in_erlang."])),
    ?assertEqual({error, {bad_lib, "Function not found growing_nif:added/1"}}, load_growing_nif([])).

%% Without -nifs, newer compilers mark the on_load function as a possible NIF. With a prologue, it fails in a VM that keeps frame pointers (+JPperf).
on_load_gets_no_prologue(_) ->
    {beam_file, _, _, _, _, Functions} = beam_disasm:file(patch_growing_nif(["-nifs([echo/1, init/0])."])),
    [Code] = [Body || {function, init, 0, _, Body} <- Functions],
    BeforeOnLoad = lists:takewhile(fun(Instruction) -> Instruction =/= on_load end, Code),
    ?assertMatch([{func_info, _, _, _}, {label, _}], lists:dropwhile(fun(Instruction) -> element(1, Instruction) =/= func_info end, BeforeOnLoad)).

patch_growing_nif(More) ->
    Init = io_lib:format("init() -> on_load_checks_the_functions ! erlang:load_nif(~tp, 0), ok.", [library("refused_function")]),
    Texts = ["-module(growing_nif).", "-on_load(init/0)."] ++ More ++ [lists:flatten(Init), "echo(_) -> in_erlang."],
    Forms = [element(2, {ok, _} = erl_parse:parse_form(element(2, erl_scan:string(Text)))) || Text <- Texts],
    {ok, growing_nif, Original} = compile:forms(Forms, [export_all]),
    {ok, Beam} = hermod_nif_patch:patch(Original, probe, [{start_timeout, ?PATIENCE}]),
    Beam.

%% Returns what load_nif has returned in on_load.
load_growing_nif(More) ->
    Beam = patch_growing_nif(More),
    _ = code:purge(growing_nif),
    {module, growing_nif} = code:load_binary(growing_nif, "growing_nif.beam", Beam),
    next().

%% Neither a silent peer nor a wrong cookie keeps the VM from connecting. A worker that gets no connection exits.
only_the_cookie_opens_the_socket(_) -> on_linux(fun check_cookies/0).

check_cookies() ->
    Name = "hermod-nif-test-" ++ integer_to_list(rand:uniform(1 bsl 60)),
    Port = open_port({spawn_executable, target:hermod() ++ "-nif"}, [exit_status, {args, ["--listen", "unix:@" ++ Name]}, {env, [{"HERMOD_COOKIE", "right"}]}]),
    [Silent, Wrong, Right] = [connect(Name, ?PATIENCE div 10) || _ <- [1, 2, 3]],
    ok = gen_tcp:send(Wrong, "wrong"),
    ?assertEqual({error, closed}, gen_tcp:recv(Wrong, 0, ?PATIENCE)),
    ok = gen_tcp:send(Right, "right"),
    ?assertEqual({ok, "ok"}, gen_tcp:recv(Right, 0, ?PATIENCE)),
    ?assertEqual({error, closed}, gen_tcp:recv(Silent, 0, ?PATIENCE)),
    _StillSilent = connect(Name, 0),
    [?assertMatch({_, {error, closed}}, greet(Name, Bytes)) || Bytes <- ["right", <<0:16, "rx">>, <<0:16>>]],
    [begin
         {Socket, {ok, "ght"}} = greet(Name, <<7:16, "ri">>),
         ok = gen_tcp:send(Socket, <<>>), % half of a request's length
         ok = gen_tcp:shutdown(Socket, write),
         ?assertEqual({error, closed}, gen_tcp:recv(Socket, 0, ?PATIENCE))
     end || _ <- [first, again]],
    ok = gen_tcp:close(Right),
    ?assertEqual({Port, {exit_status, 0}}, next()).

greet(Name, Bytes) ->
    Socket = connect(Name, 0),
    ok = gen_tcp:send(Socket, Bytes),
    {Socket, gen_tcp:recv(Socket, 0, ?PATIENCE)}.

connect(Name, Tries) ->
    case gen_tcp:connect({local, [0 | Name]}, 0, [{packet, 2}, {active, false}]) of
        {ok, Socket} -> Socket;
        {error, econnrefused} when Tries > 0 -> timer:sleep(10), connect(Name, Tries - 1)
    end.
