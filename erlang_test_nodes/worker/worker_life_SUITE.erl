%% How workers start and exit, and what a pool does under overload. The native code is support/c_src/unruly.
-module(worker_life_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).
-import(unruly, [start/1, call/2, call/3, os_pid/0, runs/1, logged/1]).

-define(NEVER, 1000000). % ms

all() ->
    case target:kind() of
        hermod -> [a_status_is_no_signal, a_crash_names_its_line, a_signal_names_its_sender, a_crash_elsewhere_names_the_library,
                   folders_with_any_name, a_closed_connection_ends_the_worker, a_late_report_keeps_the_reason,
                   descendants_end_with_the_worker, descendants_end_with_the_vm, a_killed_watchdog_ends_the_worker, descendants_have_default_signals,
                   a_cancelled_call_keeps_its_worker, an_exited_callers_call_outlasts_grace, a_worker_with_state_has_its_grace, a_hang_costs_its_worker,
                   a_timeout_holds_while_the_pool_is_suspended, busy_means_never_started, overload_is_refused_and_kills_nobody,
                   a_restart_keeps_the_old_worker_meanwhile, a_failed_restart_keeps_the_old_worker, a_restart_hands_over_the_servers,
                   a_suspended_caller_delays_no_replacement, a_suspended_caller_loses_its_socket, new_callers_pass_nobody,
                   a_resumed_caller_kills_no_worker,
                   a_call_follows_a_message, a_code_purge_ends_nothing, killed_helpers_are_replaced, no_descriptors_for_a_while, a_child_is_no_server, the_connection_is_private,
                   a_socket_file_is_removed, a_node_never_has_the_cookie_nocookie];
        beam -> []
    end.

init_per_suite(Config) ->
    unruly:load_application(),
    Config.
end_per_suite(_) -> ok.

end_per_testcase(_, _) -> unruly:stop().

%% Makes a call from a new process, and returns once the call has started. The result arrives as {Caller, Result}.
%% The process lives as long as the case, so that it can be suspended at any time.
running_call(Ms, Timeout) ->
    Self = self(),
    Ref = make_ref(),
    Caller = spawn(fun() ->
        Self ! {self(), call(tell_and_nap, [Self, Ref, Ms], Timeout)},
        Case = monitor(process, Self),
        receive {'DOWN', Case, _, _, _} -> ok end
    end),
    ?EXPECT(Ref, Caller).

gone(OsPid) -> target:wait(fun() -> not runs(OsPid) end).

new_file() -> filename:join(target:log_dir(), target:unique("file")).

passes_in_own_vm(Function, Flags) ->
    {Status, Output} = unruly:in_own_vm(?MODULE, Function, Flags),
    ?assertEqual(0, Status, Output).

%% ---- how a worker exited

a_status_is_no_signal(_) ->
    start([]),
    [?assertEqual({error, Reason}, call(fail, [How]))
     || {How, Reason} <- [{{exit, -1}, {exit_status, 255}}, {{exit, 139}, {exit_status, 139}}, {{exit, 0}, {exit_status, 0}}, {{raise, 9}, {signal, sigkill}},
                          {{raise, 14}, {signal, sigalrm}}, {{raise, 5}, {signal, sigtrap}}, {{raise, 40}, {signal, 40}}]],
    logged("ended: exit status 139"),
    logged("ended: SIGALRM").

%% AddressSanitizer prints its own report.
a_crash_names_its_line(_) ->
    start([]),
    {ok, ok} = call(print_backtrace, []),
    logged("unruly\\.so\\("),
    [begin
         {error, {signal, _}} = call(fail, [How]),
         target:is_sanitized() orelse logged(["ended: ", Signal, " in ", place()])
     end || {How, Signal} <- [{write, "SIGSEGV"}, {{raise, 5}, "SIGTRAP"}, {{raise, 11}, "SIGSEGV"}, {abort, "SIGABRT"}]].

a_signal_names_its_sender(_) ->
    start([]),
    Shell = string:trim(os:cmd("sh -c 'echo $$; kill -SEGV " ++ integer_to_list(os_pid()) ++ "'")),
    target:is_sanitized() orelse logged(["ended: SIGSEGV in .*\n  the signal was sent by the OS process ", Shell, "$"]).

%% A destructor such as xmlFreeDoc leaves no frame of the application's library.
a_crash_elsewhere_names_the_library(_) ->
    Frames = hermod_backtrace:frames(<<"/lib/libc.so.6(+0x8aeec)[0x1]\n/lib/libc.so.6(abort+0xd3)[0x2]\n/lib/libxml2.so.2(+0x10)[0x3]\n"
                                       "/lib/libxml2.so.2(xmlFreeDoc+0x20)[0x4]\n/priv/hermod(hm_node_run+0x30)[0x5]\n">>),
    ?assertEqual(<<" in libc.so.6+0x8aeec\n    called from xmlFreeDoc">>, iolist_to_binary(hermod_backtrace:describe(Frames, ["/ebin/native.so"]))).

place() ->
    case os:find_executable("addr2line") of
        false -> "\\S*unruly\\.so\\+0x";
        _ -> "fail at ends\\.c:\\d+($|\n  during )"
    end.

folders_with_any_name(_) ->
    [begin
         Library = filename:join([target:log_dir(), Folder, <<"unruly.so">>]),
         ok = filelib:ensure_dir(Library),
         {ok, _} = file:copy(unruly:library(), Library),
         start([{load, Library}]),
         {error, {signal, sigabrt}} = call(fail, [abort]),
         target:is_sanitized() orelse logged(["ended: SIGABRT in ", place()]),
         unruly:stop()
     end || Folder <- [<<"έργα"/utf8>>, <<"café"/utf8>>, <<"My Projects (old) at work">>, <<"a.so:b">>, <<"two\nlines">>]].

a_closed_connection_ends_the_worker(_) ->
    start([]),
    Worker = os_pid(),
    {error, Reason} = call(fail, [close]),
    ?assert(lists:member(Reason, [disconnected, {signal, sigkill}])),
    gone(Worker),
    {ok, 1} = call(echo, [1]).

%% After a second without a report, the VM takes the worker for disconnected.
a_late_report_keeps_the_reason(_) ->
    start([]),
    {ok, Status} = file:read_file("/proc/" ++ integer_to_list(os_pid()) ++ "/status"),
    {match, [Watchdog]} = re:run(Status, "PPid:\\s*(\\d+)", [{capture, [1], list}]),
    "" = os:cmd("kill -STOP " ++ Watchdog),
    {ok, _} = timer:apply_after(1500, os, cmd, ["kill -CONT " ++ Watchdog]),
    ?assertEqual({error, {exit_status, 3}}, call(fail, [{exit, 3}])),
    logged("the worker \\(\\d+\\) ended").

%% ---- processes that a worker has started

descendants() -> [OsPid || How <- [fork, popen, background, daemon], {ok, OsPid} <- [call(start_process, [How])], runs(OsPid)].

descendants_end_with_the_worker(_) ->
    start([{grace, 0}]),
    [begin
         Descendants = [_, _, _, _] = descendants(),
         End(),
         lists:foreach(fun gone/1, Descendants)
     end || End <- [fun() -> {error, {signal, sigabrt}} = call(fail, [abort]) end, fun() -> {error, {exit_status, 0}} = call(fail, [{exit, 0}]) end,
                    fun() -> exit(running_call(?NEVER, infinity), kill) end, fun() -> hermod:restart(unruly) end, fun unruly:stop/0]].

descendants_end_with_the_vm(_) ->
    {_, Output} = unruly:in_own_vm(?MODULE, start_processes_and_die, []),
    OsPids = [_, _, _, _, _] = [binary_to_integer(Word) || Word <- string:lexemes(Output, "\n")],
    lists:foreach(fun gone/1, OsPids).

start_processes_and_die() ->
    start([]),
    ok = file:write_file("/dev/stdout", [[integer_to_list(OsPid), "\n"] || OsPid <- [os_pid() | descendants()]]),
    running_call(?NEVER, infinity),
    os:cmd("kill -KILL " ++ os:getpid()).

a_killed_watchdog_ends_the_worker(_) ->
    start([]),
    Worker = os_pid(),
    {ok, Descendant} = call(start_process, [background]),
    Caller = running_call(?NEVER, infinity),
    {ok, Status} = file:read_file("/proc/" ++ integer_to_list(Worker) ++ "/status"),
    {match, [Watchdog]} = re:run(Status, "PPid:\\s+(\\d+)", [{capture, [1], list}]),
    "" = os:cmd("kill -KILL " ++ Watchdog),
    ?EXPECT({Caller, {error, {signal, sigkill}}}),
    gone(Worker),
    gone(Descendant),
    {ok, 1} = call(echo, [1]).

descendants_have_default_signals(_) ->
    start([]),
    Worker = os_pid(),
    [?assertEqual({ok, {Signal, default}}, call(Function, [Signal])) || Function <- [signals_of_child, signals_of_child_on_pool], Signal <- [1, 2, 13, 15]],
    ?assertEqual(Worker, os_pid()).

%% ---- cancelled calls

a_cancelled_call_keeps_its_worker(_) ->
    start([{grace, ?NEVER}]),
    Worker = os_pid(),
    [begin
         {error, _} = call(Function, [], 100),
         {ok, true} = call(is_wanted, []),
         Caller = spawn(fun() -> call(Function, [], infinity) end),
         target:wait(fun() -> lists:all(fun(#{busy := Busy}) -> Busy end, maps:get(programs, hermod:info(unruly))) end),
         exit(Caller, kill),
         ?assertEqual(Worker, os_pid())
     end || Function <- [until_cancelled, until_cancelled_on_pool]].

%% The function ignores its cancellation, and another call waits for it.
an_exited_callers_call_outlasts_grace(_) ->
    start([]),
    Worker = os_pid(),
    exit(running_call(1500, default), kill),
    ?assertEqual(Worker, os_pid()).

a_worker_with_state_has_its_grace(_) ->
    start([{servers, [unruly_server]}, {grace, ?PATIENCE}]),
    Worker = os_pid(),
    1 = gen_server:call(unruly_server, count),
    exit(running_call(300, infinity), kill),
    ?assertEqual(Worker, os_pid()),
    2 = gen_server:call(unruly_server, count),
    unruly:stop(),
    start([{servers, [unruly_server]}, {grace, 300}]),
    Hanging = os_pid(),
    1 = gen_server:call(unruly_server, count),
    exit(running_call(?NEVER, infinity), kill),
    ?assertNotEqual(Hanging, os_pid()),
    logged("was ended: the caller of its call had exited"),
    1 = gen_server:call(unruly_server, count).

%% The next call does not wait for the timeout of an exited caller. With the defaults, its own timeout is long enough.
a_hang_costs_its_worker(_) ->
    ?assert(hermod_gate:max_grace_ms(hermod_options:default(grace)) < hermod_options:default(timeout)),
    start([{grace, 100}]),
    [begin
         Worker = os_pid(),
         Hang(),
         ?assertMatch({ok, Next} when Next =/= Worker, call(os_pid, [], ?PATIENCE)),
         gone(Worker)
     end || Hang <- [fun() -> target:wait(fun() -> call(nap, [?NEVER, 0], 100) =:= {error, timeout} end) end,
                     fun() -> exit(running_call(?NEVER, ?NEVER), kill) end,
                     fun() -> exit(running_call(?NEVER, infinity), kill) end]].

%% ---- timeouts and overload

a_timeout_holds_while_the_pool_is_suspended(_) ->
    Child = start([{servers, [unruly_server]}, {grace, ?NEVER}]),
    Worker = os_pid(),
    ok = sys:suspend(Child),
    {error, timeout} = call(until_cancelled, [], 1000),
    {error, busy} = call(tell_and_nap, [self(), ran, 0], 10),
    ok = sys:resume(Child),
    {error, busy} = call(tell_and_nap, [self(), ran, 0], 0),
    ?assertEqual(Worker, os_pid()),
    ?assertEqual([], given:mailbox()).

%% A few calls have no timeout, so that some succeed on a slow machine too.
busy_means_never_started(_) ->
    start([{size, 2}, {grace, ?NEVER}]),
    Self = self(),
    Numbers = lists:seq(1, 2000),
    [begin
         N rem 20 =:= 0 andalso timer:sleep(2),
         Timeout = if N rem 500 =:= 0 -> infinity; true -> 1 + N rem 20 end,
         spawn_link(fun() -> Self ! {result, N, call(tell_and_nap, [Self, {ran, N}, N rem 2], Timeout)} end)
     end || N <- Numbers],
    Results = maps:from_list([?EXPECT({result, N, Result}, {N, Result}) || _ <- Numbers]),
    unruly:stop(),
    Ran = [maps:get(N, Results) || {ran, N} <- given:mailbox()],
    ?assert(lists:member({error, busy}, maps:values(Results))),
    ?assertEqual([{ok, ok}], lists:usort(Ran) -- [{error, timeout}]).

%% The load is ten times the capacity, and lasts three times the timeout. `make bench' measures the rates.
overload_is_refused_and_kills_nobody(_) ->
    start([{grace, ?NEVER}]),
    Worker = os_pid(),
    Self = self(),
    Numbers = lists:seq(1, 600),
    [begin timer:sleep(9), spawn_link(fun() -> Self ! {result, N, call(nap, [100, N], 2000)} end) end || N <- Numbers],
    Results = [?EXPECT({result, N, Result}, {N, Result}) || N <- Numbers],
    ?assertMatch([_, _, _ | _], [N || {N, {ok, N}} <- Results, N > 400]),
    ?assert(length([x || {_, {error, busy}} <- Results]) > 5 * length([x || {_, {error, timeout}} <- Results])),
    ?assertEqual(Worker, os_pid()).

%% ---- restarts

a_restart_keeps_the_old_worker_meanwhile(_) ->
    Gate = new_file(),
    start([{env, [{"TEST_GATE", Gate}]}]),
    Old = os_pid(),
    ok = file:write_file(Gate, ""),
    {Restarter, Monitor} = spawn_monitor(fun() -> exit({hermod:restart(unruly), os_pid()}) end),
    Caller = running_call(1000, infinity),
    ?assertEqual(Old, os_pid()),
    ?assert(is_process_alive(Restarter)),
    ok = file:delete(Gate),
    ?assertNotEqual(Old, ?EXPECT({'DOWN', Monitor, _, _, {ok, New}}, New)),
    ?EXPECT({Caller, {ok, ok}}),
    gone(Old).

a_failed_restart_keeps_the_old_worker(_) ->
    Broken = new_file(),
    start([{env, [{"TEST_BROKEN", Broken}]}]),
    Old = os_pid(),
    ok = file:write_file(Broken, ""),
    ?assertEqual({error, load_failed}, hermod:restart(unruly)),
    ok = hermod:reload(unruly:library()),
    logged("ended: exit status 3"),
    logged("the restart has failed"),
    ?assertEqual(Old, os_pid()),
    ok = file:delete(Broken),
    ok = hermod:reload(unruly:library()),
    ?assertNotEqual(Old, os_pid()).

a_restart_hands_over_the_servers(_) ->
    start([{servers, [unruly_server]}]),
    [begin
         1 = gen_server:call(unruly_server, count),
         Monitor = monitor(process, unruly_server),
         ok = hermod:reload(unruly:library()),
         ?EXPECT({'DOWN', Monitor, _, _, _})
     end || _ <- lists:seq(1, 10)].

%% ---- borrowed sockets

a_suspended_caller_delays_no_replacement(_) ->
    start([]),
    Old = os_pid(),
    erlang:suspend_process(running_call(200, infinity)),
    ok = hermod:restart(unruly),
    gone(Old).

a_suspended_caller_loses_its_socket(_) ->
    start([{grace, ?NEVER}, {servers, [unruly_server]}]),
    Worker = os_pid(),
    Caller = running_call(200, 1000),
    target:wait(fun() -> process_info(Caller, status) =:= {status, waiting} end),
    erlang:suspend_process(Caller),
    ?assertEqual(Worker, os_pid()),
    erlang:resume_process(Caller),
    ?EXPECT({Caller, _}).

%% The case takes the place of the socket's owner, and discards the first byte of the answer.
a_resumed_caller_kills_no_worker(_) ->
    Pool = start([{grace, ?NEVER}]),
    [Worker, Owner] = [linked(Pool, Module) || Module <- [hermod_worker, hermod_call_socket]],
    Monitor = monitor(process, Worker),
    {ok, Fd} = socket:getopt(hd(socket:which_sockets(Owner)), {otp, fd}),
    {ok, Copy} = socket:open(Fd, #{domain => local, type => stream, protocol => default, dup => true}),
    ok = sys:suspend(Owner, infinity),
    {Caller, _} = spawn_monitor(fun() -> exit(call(until_cancelled, [], infinity)) end),
    Reading = [{current_function, {hermod_recv, bytes, 4}}, {status, waiting}],
    target:wait(fun() -> process_info(Caller, [current_function, status]) =:= Reading end),
    erlang:suspend_process(Caller),
    ok = hermod:restart(unruly),
    {ok, _} = socket:recv(Copy, 1, ?PATIENCE),
    erlang:resume_process(Caller),
    ?assertEqual({error, disconnected}, ?EXPECT({'DOWN', _, _, Caller, Result}, Result)),
    ok = sys:resume(Owner, infinity),
    ?assertEqual(replaced, ?EXPECT({'DOWN', Monitor, _, _, {shutdown, #{why := Why}}}, Why)).

linked(Pool, Module) ->
    {links, Links} = process_info(Pool, links),
    hd([Pid || Pid <- Links, proc_lib:translate_initial_call(Pid) =:= {Module, init, 1}]).

%% Each caller calls again at once, when the socket has just become free.
new_callers_pass_nobody(_) ->
    start([{grace, ?NEVER}, {servers, [unruly_server]}]),
    Self = self(),
    Blocker = spawn(fun() -> call(until_cancelled, []) end),
    target:wait(fun() -> map_get(busy, hd(map_get(programs, hermod:info(unruly)))) end),
    [begin
         spawn(fun() -> [call(tell_and_nap, [Self, {ran, N}, 0]) || _ <- [1, 2]] end),
         target:wait(fun() -> map_get(waiting, hermod:info(unruly)) =:= N end)
     end || N <- lists:seq(1, 5)],
    exit(Blocker, kill),
    ?assertEqual([1, 2, 3, 4, 5], [?EXPECT({ran, N}, N) || _ <- lists:seq(1, 5)]).

a_call_follows_a_message(_) ->
    start([{servers, [unruly_server]}]),
    [begin
         Request = gen_server:send_request(unruly_server, count),
         {ok, ok} = call(tell_and_nap, [self(), ran, 0]),
         ?assertEqual({reply, N}, gen_server:check_response(?EXPECT(First, First), Request)),
         ?EXPECT(ran)
     end || N <- lists:seq(1, 200)].

%% ---- the VM's side

a_code_purge_ends_nothing(_) ->
    start([{servers, [unruly_server]}]),
    Worker = os_pid(),
    1 = gen_server:call(unruly_server, count),
    [begin
         {module, Module} = code:load_file(Module),
         target:wait(fun() -> code:soft_purge(Module) end)
     end || Module <- worker_chaos:hermod_modules()],
    {ok, <<0:8000000>>} = call(echo, [<<0:8000000>>]),
    2 = gen_server:call(unruly_server, count),
    ?assertEqual(Worker, os_pid()).

killed_helpers_are_replaced(_) ->
    Child = start([{servers, [unruly_server]}]),
    [begin
         Worker = os_pid(),
         [Pid] = target:wait(fun() -> case [P || P <- processes(), {M, _, _} <- [proc_lib:initial_call(P)], M =:= Module] of [_] = One -> {true, One}; Other -> Other end end),
         exit(Pid, kill),
         gone(Worker),
         {ok, ok} = call(tell_and_nap, [self(), Module, 0]),
         ?EXPECT(Module),
         1 = gen_server:call(unruly_server, count)
     end || Module <- [hermod_connection, hermod_worker, hermod_credit, hermod_output, hermod_call_socket]],
    ?assertEqual(Child, whereis(unruly)).

no_descriptors_for_a_while(_) -> passes_in_own_vm(crash_without_descriptors, []).

crash_without_descriptors() ->
    [ok = code:ensure_modules_loaded(element(2, application:get_key(App, modules))) || App <- [kernel, stdlib]], % as in a release
    Child = start([]),
    Take = fun Take() ->
        _ = [put(File, File) || {ok, File} <- [file:open("/dev/null", [read, raw])]],
        Take()
    end,
    Takers = [spawn(Take) || _ <- lists:seq(1, 4)],
    Self = self(),
    Crasher = spawn(fun Crash() -> Self ! {result, call(fail, [abort], 200)}, Crash() end),
    logged("(a worker cannot be started|a socket to the worker cannot be opened): emfile"),
    ?EXPECT({result, {error, busy}}),
    [exit(Pid, kill) || Pid <- [Crasher | Takers]],
    target:wait(fun() -> call(echo, [1]) =:= {ok, 1} end),
    ?assertEqual(Child, whereis(unruly)).

a_child_is_no_server(_) ->
    Child = start([]),
    {error, unknown_call} = gen_server:call(unruly, anything),
    ok = gen_server:cast(unruly, anything),
    [Child ! Message || Message <- [anything, {call, anything}, {cancel, anything}, {'EXIT', whereis(init), anything}]],
    {ok, 1} = call(echo, [1]),
    ?assertEqual(Child, whereis(unruly)).

%% ---- cookies and addresses

the_connection_is_private(_) ->
    start([]),
    {ok, <<"unset">>} = call(cookie, []),
    {ok, Command} = file:read_file("/proc/" ++ integer_to_list(os_pid()) ++ "/cmdline"),
    {match, [Address]} = re:run(Command, "unix:(@[^\\0]+)", [{capture, [1], list}]),
    [begin
         {ok, Socket} = gen_tcp:connect(hermod_system:socket_address(Address), 0, [{packet, 2}, {active, false}]),
         ok = gen_tcp:send(Socket, Hello),
         ?assertEqual({error, closed}, gen_tcp:recv(Socket, 0, ?PATIENCE))
     end || Hello <- [<<0:16, (binary:copy(<<"0">>, 32))/binary>>, <<0:16>>, <<$N, -1:64, 1:32, 3:16, "a@b">>]],
    {ok, 1} = call(echo, [1]).

%% Workers use socket files on systems without abstract socket names.
a_socket_file_is_removed(_) ->
    File = new_file(),
    Port = open_port({spawn_executable, target:hermod()}, [{args, ["start", "--child", "--listen", "unix:" ++ File]}, {env, [{"HERMOD_COOKIE", "secret"}]}, {line, 999}]),
    ?EXPECT({Port, {data, {eol, "native@localhost is ready" ++ _}}}),
    {ok, Options} = hermod_options:read([{name, unruly}, {load, unruly:library()}]),
    {ok, _, Guard} = hermod_link:connect(hermod_node_protocol, File, <<"secret">>, hermod_guard:new(Options)),
    'native@localhost' = hermod_guard:peer(Guard),
    {ok, _} = file:read_file_info(File),
    ok = hermod_system:forget_address(File),
    {error, enoent} = file:read_file_info(File),
    port_close(Port).

a_node_never_has_the_cookie_nocookie(_) ->
    nocookie = erlang:get_cookie(),
    process_flag(trap_exit, true),
    Name = target:unique("member") ++ "@localhost",
    Start = fun(Options) ->
        #{start := {M, F, A}} = hermod:child_spec([{sname, Name}, {listen, "127.0.0.1"} | Options]),
        apply(M, F, A)
    end,
    {error, {program, {exit_status, 2}, [Line]}} = Start([{cookie, nocookie}]),
    ?assertMatch({_, _}, binary:match(Line, <<"refuses the cookie">>)),
    {ok, Member} = Start([]),
    Ping = fun(Arguments) -> element(1, target:run(target:hermod(), ["ping", Name | Arguments], #{env => [{"HERMOD_COOKIE", false}]})) end,
    ?assertEqual({4, 0}, {Ping(["--cookie", "nocookie"]), Ping([])}),
    ok = gen_server:stop(Member).
