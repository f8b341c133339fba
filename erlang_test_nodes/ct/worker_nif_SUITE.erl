%% An unchanged NIF library (c_src/nif) in a worker. The shared cases also run with the library in the VM, which shows that the cases are right.
-module(worker_nif_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(INFO, 42).

all() ->
    case target:kind() of
        hermod -> [load_errors_say_why, on_load_checks_the_functions, refused_resources_are_given_back, only_the_cookie_opens_the_socket,
                   a_call_follows_the_destructors, blocked_destructors_do_not_block_calls, on_load_gets_no_prologue,
                   {group, worker}, {group, vm}];
        beam -> []
    end.

groups() ->
    Shared = [terms_come_back, the_vm_answers, terms_are_printed, the_external_format, an_unused_resource_is_destroyed, a_kept_resource_lives,
              a_thread_sends, monitors, select, select_errors, scheduled_steps, calls_run_at_the_same_time, time_does_not_go_back, many_thread_keys,
              a_new_resource_is_encoded],
    [{worker, [], Shared ++ [compressed_terms_are_decoded, the_vm_has_not_mapped_it, a_crash_costs_the_handles, the_worker_ends_with_its_pool]},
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

library(Name) -> filename:join(filename:dirname(unruly:library()), Name).

load_module(Where) -> load_with(Where, []).

load_with(Where, Options) ->
    {probe_nif, Original, File} = code:get_object_code(probe_nif),
    {ok, Beam} = case Where of
        worker -> hermod_nif_patch:patch(Original, probe, [unruly:transport(), {start_timeout, ?PATIENCE} | Options]);
        vm -> {ok, Original}
    end,
    _ = code:purge(probe_nif),
    {module, probe_nif} = code:load_binary(probe_nif, File, Beam).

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

%% ---- only in a worker

%% In OTP 25, enif_binary_to_term refuses compressed terms.
compressed_terms_are_decoded(_) -> decodes(lists:duplicate(100, gen_server), [compressed]).

the_vm_has_not_mapped_it(_) ->
    Maps = fun(OsPid) -> string:find(element(2, {ok, _} = file:read_file("/proc/" ++ OsPid ++ "/maps")), "probe_nif.so") end,
    ?assertEqual(nomatch, Maps(os:getpid())),
    ?assertNotEqual(nomatch, Maps(integer_to_list(probe_nif:os_pid()))),
    ?assertNot(probe_nif:has_cookie()).

%% A stack overflow has a backtrace only if the thread has an alternate stack for the signal handler.
a_crash_costs_the_handles(_) ->
    ok = logger:add_handler(unruly, unruly, #{config => self()}),
    {Box, OsPid} = {probe_nif:box(1), probe_nif:os_pid()},
    ?assertNotEqual(no_failure, failure(fun probe_nif:overflow/0)),
    unruly:logged(case unruly:is_sanitized() of true -> "stack-overflow"; false -> "probe_overflow|probe_nif\\.so" end),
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
    exit(whereis(hermod_nif:process_name(probe_nif)), kill),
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
    load_with(worker, [{max_result, 1024}]),
    ok = probe_nif:load(library("probe_nif"), ?INFO),
    Used = probe_nif:box(0),
    [begin
         ?assertError(system_limit, probe_nif:echo([Used | lists:duplicate(Count, probe_nif:box(Count))])),
         await_destroyed(Count),
         ?assertEqual(0, probe_nif:send_from_thread(self(), 1, [Used | lists:duplicate(Count, probe_nif:box(-Count))])),
         await_destroyed(-Count)
     end || Count <- [100, 1000]],
    ?assertEqual(0, probe_nif:number(Used)).

%% Calls through shared memory bypass the process that looks for unused handles.
a_call_follows_the_destructors(_) ->
    load_with(worker, [{transport, socket}]),
    ok = probe_nif:load(library("probe_nif"), ?INFO),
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
    load_with(worker, [{transport, socket}]),
    ok = probe_nif:load(library("probe_nif"), ?INFO),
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
    {ok, Beam} = hermod_nif_patch:patch(Original, probe, [unruly:transport(), {start_timeout, ?PATIENCE}]),
    Beam.

%% Returns what load_nif has returned in on_load.
load_growing_nif(More) ->
    Beam = patch_growing_nif(More),
    _ = code:purge(growing_nif),
    {module, growing_nif} = code:load_binary(growing_nif, "growing_nif.beam", Beam),
    next().

%% Neither a silent peer nor a wrong cookie keeps the VM from connecting. A worker that gets no connection exits.
only_the_cookie_opens_the_socket(_) ->
    Name = "hermod-nif-test-" ++ integer_to_list(rand:uniform(1 bsl 60)),
    Port = open_port({spawn_executable, target:hermod() ++ "-nif"}, [exit_status, {args, ["--listen", "unix:@" ++ Name]}, {env, [{"HERMOD_COOKIE", "right"}]}]),
    [Silent, Wrong, Right] = [connect(Name, ?PATIENCE div 10) || _ <- [1, 2, 3]],
    ok = gen_tcp:send(Wrong, "wrong"),
    ?assertEqual({error, closed}, gen_tcp:recv(Wrong, 0, ?PATIENCE)),
    ok = gen_tcp:send(Right, "right"),
    ?assertEqual({ok, "ok"}, gen_tcp:recv(Right, 0, ?PATIENCE)),
    ?assertEqual({error, closed}, gen_tcp:recv(Silent, 0, ?PATIENCE)),
    ok = gen_tcp:close(Right),
    ?assertEqual({Port, {exit_status, 0}}, next()).

connect(Name, Tries) ->
    case gen_tcp:connect({local, [0 | Name]}, 0, [{packet, 2}, {active, false}]) of
        {ok, Socket} -> Socket;
        {error, econnrefused} when Tries > 0 -> timer:sleep(10), connect(Name, Tries - 1)
    end.
