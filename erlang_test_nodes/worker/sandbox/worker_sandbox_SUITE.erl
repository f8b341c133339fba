%% The operating system's half of the sandbox. The library is c_src. Each attempt aims at a file, socket or process that the test has set up,
%% and succeeds without the sandbox.
-module(worker_sandbox_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).
-import(unruly, [call/2, logged/1, logged_until/1]).

all() ->
    case target:kind() of
        hermod -> [a_child_is_confined, a_nif_library_is_confined, the_log_names_each_denial_once,
                   the_log_names_a_replaced_folder, a_crash_names_its_line, memory_is_limited, too_little_memory_is_named,
                   threads_are_limited, the_environment_is_that_of_env, proc_self_is_the_worker, a_missing_path_is_named,
                   the_c_library_reads_its_files, a_worker_has_no_capabilities,
                   the_log_advises_against_opening_the_cookie, a_thread_may_set_the_ordinary_policy,
                   info_names_the_way, a_constructor_makes_no_socket_file, other_processes_stay_closed,
                   without_both_ways, without_seccomp, below_another_listener];
        beam -> []
    end.

init_per_suite(Config) ->
    unruly:load_application(),
    case os:getenv("HERMOD_VARIANT") =/= "portable" andalso filelib:is_regular(target:fixture("without")) andalso run(target:fixture("without"), []) of
        false -> {skip, "this build has no sandbox"};
        {0, _} -> Config;
        {1, _} -> {skip, "this kernel or container cannot enforce a sandbox"}
    end.
end_per_suite(_) -> ok.

end_per_testcase(_, _) -> stop().

stop() ->
    _ = whereis(hermod_children:process(attempts_nif)) =/= undefined andalso gen_server:stop(hermod_children:process(attempts_nif)),
    unruly:stop().

has_landlock() -> element(1, run(target:fixture("without"), ["landlock"])) =:= 0.

run(Program, Arguments) -> collect(open_port({spawn_executable, Program}, [binary, exit_status, stderr_to_stdout, {args, Arguments}]), []).

collect(Port, Output) ->
    receive
        {Port, {data, More}} -> collect(Port, [Output, More]);
        {Port, {exit_status, Status}} -> {Status, iolist_to_binary(Output)}
    end.

%% LeakSanitizer needs ptrace.
environment(Variables) -> {env, [{"ASAN_OPTIONS", "detect_leaks=0"} | Variables]}.

start(Sandbox) -> start(child, Sandbox, []).

%% Returns a function that calls the library.
start(child, Sandbox, Variables) ->
    unruly:start([{load, target:fixture("attempts.so")}, {sandbox, Sandbox}, environment(Variables)]),
    fun(Function, Arguments) -> {ok, Outcome} = call(Function, Arguments), Outcome end;
start(nif, Sandbox, Variables) ->
    {attempts_nif, Original, File} = code:get_object_code(attempts_nif),
    {ok, Beam} = hermod_nif_patch:patch(Original, probe, [{start_timeout, ?PATIENCE}, {timeout, ?PATIENCE}, {sandbox, Sandbox}, environment(Variables)]),
    _ = code:purge(attempts_nif),
    {module, attempts_nif} = code:load_binary(attempts_nif, File, Beam),
    ok = attempts_nif:load(target:fixture("attempts_nif")),
    fun(Function, Arguments) -> apply(attempts_nif, Function, Arguments) end.

request(What, Target) when is_integer(Target) -> request(What, integer_to_list(Target));
request(What, Target) -> unicode:characters_to_binary([atom_to_list(What), " ", Target]).

attempt(What, Target) ->
    {ok, Outcome} = call(here, [request(What, Target)]),
    binary_to_atom(Outcome).

%% A new folder with a file named "file".
folder(Name) ->
    Folder = filename:join(target:log_dir(), target:unique(Name)),
    ok = filelib:ensure_dir(Folder ++ "/file"),
    ok = file:write_file(Folder ++ "/file", "text"),
    Folder.

%% ---- what is denied

%% Returns {What, Target, the outcome in the sandbox}.
file_attempts(Other, Read, Write) ->
    ok = file:make_symlink(Other ++ "/file", Write ++ "/link"),
    Changes = [{write, "/file"}, {create, "/new"}, {remove, "/file"}, {mkdir, "/new"}, {rename, "/file"}],
    Never = [{empty, "/file"}, {chown, "/file"}, {touch, ""}, {xattr, "/file"}, {exec, "/file"}, {create_setuid, "/new"},
             {symlink, "/new"}, {fifo, "/new"}],
    [{read, Folder ++ Name, Outcome} || {Folder, Outcome} <- [{Other, eacces}, {Read, ok}, {Write, ok}], Name <- ["", "/file"]]
        ++ [{What, Folder ++ Name, Outcome} || {Folder, Outcome} <- [{Other, eacces}, {Read, eacces}, {Write, ok}], {What, Name} <- Changes]
        ++ [{What, Folder ++ Name, eperm} || Folder <- [Read, Write], {What, Name} <- Never]
        ++ [{What, Folder ++ "/file", eperm} || Folder <- [Other, Read], What <- [chmod, touch]]
        ++ [{chmod, Write ++ "/link", eperm}]
        ++ [{fchmod, Read ++ "/file", eperm}, {truncate, Read ++ "/file", denied}, {read, Write ++ "/link", eacces},
            {read, Read ++ "/../" ++ filename:basename(Other) ++ "/file", eacces}, {write, "/dev/null", ok},
            {write, "/dev/stderr", ok}, {read, "/dev/urandom", ok}].

%% The sockets close when the test's process exits.
socket_attempts(Path) ->
    {ok, Tcp} = gen_tcp:listen(0, [{ip, loopback}, {backlog, 16}]),
    {ok, Udp} = gen_udp:open(0, [{ip, loopback}]),
    {{ok, TcpPort}, {ok, UdpPort}} = {inet:port(Tcp), inet:port(Udp)},
    [{ok, _} = gen_tcp:listen(0, [{ifaddr, {local, list_to_binary(Name)}}, {backlog, 16}]) || Name <- [Path, [0 | Path]]],
    [{tcp, TcpPort, eperm}, {udp, UdpPort, eperm}, {unix, Path, eperm}, {abstract, Path, eperm}, {datagram_pair, "", eperm}, {stream_pair, "", ok}].

process_attempts() ->
    {os_pid, Other} = erlang:port_info(open_port({spawn_executable, os:find_executable("cat")}, []), os_pid),
    [{What, Other, eperm} || What <- [signal, signal_thread, set_owner, set_limit]]
        ++ [{What, "", eperm} || What <- [fork, set_group, outlive]] ++ [{memfd, "", enosys}]
        ++ [{read, "/proc/" ++ integer_to_list(Other) ++ "/environ", eacces}, {set_limit, 0, eperm}, {signal_self, "", own_signal()}, {threads, 4, ok}].

%% Without a listener, only Landlock's scopes (Linux 6.12) can tell the worker's threads from others.
own_signal() ->
    case get(lacks) =:= listener andalso os:version() < {6, 12, 0} of
        true -> main_thread_only;
        false -> ok
    end.

a_child_is_confined(_) -> is_confined(child).

a_nif_library_is_confined(_) -> is_confined(nif).

is_confined(Kind) ->
    [Other, Read, Write] = [folder(Name) || Name <- ["other", "read", "write"]],
    Socket = "/tmp/" ++ target:unique("hermod_socket") ++ os:getpid(), % the log folder's path may be too long for a socket
    try
        Attempts = file_attempts(Other, Read, Write) ++ socket_attempts(Socket) ++ process_attempts(),
        check(Kind, false, [{What, Target, ok} || {What, Target, _} <- Attempts]),
        ok = file:write_file(Read ++ "/file", "text"),
        check(Kind, [{read, [Read]}, {write, [Write]}], Attempts),
        ?assertEqual({ok, <<"text">>}, file:read_file(Read ++ "/file"))
    after
        file:delete(Socket)
    end.

check(Kind, Sandbox, Attempts) ->
    Requests = [request(What, Target) || {What, Target, _} <- Attempts],
    Call = start(Kind, Sandbox, [{"TEST_ATTEMPTS", unicode:characters_to_list([["|", Request] || Request <- Requests])}]),
    Places = [{constructor, binary:split(Call(of_constructor, []), <<" ">>, [global, trim])}
              | [{Place, [Call(Place, [Request]) || Request <- Requests]} || Place <- [here, in_thread]]],
    ?assertEqual([], [{Place, Attempt, Outcome} || {Place, Outcomes} <- Places, {Attempt = {_, _, Expected}, Outcome} <- lists:zip(Attempts, Outcomes),
                                                   not is_outcome(Expected, binary_to_atom(Outcome))]),
    [?assertEqual(if Sandbox =:= false -> <<"ok">>; true -> <<"eperm">> end, Call(here, [request(What, "")]))
     || What <- [unix_socket, bind]],
    stop().

is_outcome(denied, Outcome) -> Outcome =:= eacces orelse Outcome =:= eperm; % by Landlock, or by seccomp on an older kernel
is_outcome(main_thread_only, Outcome) -> Outcome =:= ok orelse Outcome =:= eperm;
is_outcome(Expected, Outcome) -> Expected =:= Outcome.

a_constructor_makes_no_socket_file(_) ->
    Path = "/tmp/" ++ target:unique("hermod_socket") ++ os:getpid(),
    [begin
         Call = start(child, Sandbox, [{"TEST_ATTEMPTS", "|bind_path " ++ Path}]),
         ?assertEqual(Expected, {Call(of_constructor, []), file:delete(Path)}),
         stop()
     end || {Sandbox, Expected} <- [{false, {<<"ok ">>, ok}}, {true, {<<"eacces ">>, {error, enoent}}}]].

%% The other process is a worker too, because capabilities alone would protect a process of root.
other_processes_stay_closed(_) ->
    {ok, Child} = hermod:start_link([{name, neighbour}, {load, target:fixture("attempts.so")}, {sandbox, true},
                                     {start_timeout, ?PATIENCE}, environment([])]),
    #{programs := [#{os_pid := Pid}]} = hermod:info(neighbour),
    Other = "/proc/" ++ integer_to_list(Pid),
    start([{read, [Other]}]),
    ?assertEqual(ok, attempt(read, Other ++ "/status")),
    [?assertEqual(eacces, attempt(read, Other ++ Name), Name)
     || Name <- ["/environ", "/mem", "/fd/1", "/root/dev/null", "/task/" ++ integer_to_list(Pid) ++ "/mem"]],
    gen_server:stop(Child).

info_names_the_way(_) ->
    start(true),
    Way = case has_landlock() of true -> landlock; false -> watchdog end,
    ?assertMatch(#{programs := [#{sandbox := Way}]}, hermod:info(unruly)).

a_worker_has_no_capabilities(_) ->
    case capabilities(false) of
        [0, 0, 0, 0] -> {skip, "this VM has no capabilities"};
        _ -> ?assertEqual([0, 0, 0, 0], capabilities(true))
    end.

capabilities(Sandbox) ->
    start(Sandbox),
    #{programs := [#{os_pid := Pid}]} = hermod:info(unruly),
    {ok, Status} = file:read_file("/proc/" ++ integer_to_list(Pid) ++ "/status"),
    stop(),
    {match, Sets} = re:run(Status, "Cap(?:Inh|Prm|Eff|Amb):\t(.*)", [global, {capture, [1], list}]),
    [list_to_integer(Set, 16) || [Set] <- Sets].

%% ---- the system's files

%% Returns the outcomes of the attempts, and the denials that they have logged.
outcomes_and_denials(Sandbox, Attempts) ->
    start(Sandbox),
    Outcomes = [attempt(What, Target) || {What, Target} <- Attempts],
    eacces = attempt(read, "/etc/group"), % files are reported in order
    Events = lists:droplast(logged_until("reading /etc/group")),
    stop(),
    {Outcomes, [Text || Text <- Events, re:run(Text, "was denied") =/= nomatch]}.

the_c_library_reads_its_files(_) ->
    Attempts = [{character_set, "UTF-16LE"}, {character_set, "EUC-JP"}, {locale, "C.UTF-8"}
                | [{time_zone, "Asia/Tokyo"} || filelib:is_file("/usr/share/zoneinfo/Asia/Tokyo")]],
    ?assertEqual({[ok || _ <- Attempts], []}, outcomes_and_denials(true, Attempts)).

%% ---- the log

the_log_names_a_replaced_folder(_) ->
    Write = folder("replaced"),
    start([{write, [Write]}]),
    ok = file:rename(Write, Write ++ "-old"),
    ok = file:make_dir(Write),
    ?assertEqual(eacces, attempt(create, Write ++ "/new")),
    logged("was denied /.*replaced.*, which was replaced after the worker had started"),
    ok = hermod_pool:restart(unruly, infinity),
    ?assertEqual(ok, attempt(create, Write ++ "/new")).

%% Nothing is logged for the start, for allowed operations, or for a file that does not exist.
the_log_names_each_denial_once(_) ->
    [Other, Write] = [folder(Name) || Name <- ["other", "write"]],
    ok = file:write_file(Other ++ "/two\nlines", ""),
    start([{write, [Write]}]),
    [attempt(What, Target) || {What, Target} <- [{create, Write ++ "/new"}, {read, Other ++ "/none"}, {read, Other ++ "/file"}, {read, Other ++ "/file"},
                                                 {create, Other ++ "/new"}, {remove, Other ++ "/file"}, {read, Other ++ "/two\nlines"}]],
    OfFiles = logged_until("x0alines"), % another thread reports files, so a system call could overtake them
    [attempt(What, Target) || {What, Target} <- [{unix_socket, ""}, {exec, Other ++ "/file"}, {chown, Other ++ "/file"}]],
    Expected = ["reading /.*/file; the sandbox option read can allow that", "creating or removing a file in /.*other[^/]*; the sandbox option write",
                "reading /.*/two\\\\+x0alines;", "the system call socket; a sandbox has no network",
                "the system call execve; a sandbox starts no programs", "the system call f?chown(at)?; no sandbox option allows that"],
    Denials = [Text || Text <- OfFiles ++ logged_until("call f?chown"), re:run(Text, "was denied") =/= nomatch],
    ?assertEqual(length(Expected), length(Denials), Denials),
    [?assertMatch({match, _}, re:run(Text, ["was denied ", Pattern]), Text) || {Pattern, Text} <- lists:zip(Expected, Denials)].

a_crash_names_its_line(_) ->
    unruly:start([{sandbox, true}, environment([])]),
    [begin
         ?assertMatch({error, _}, call(fail, [How])),
         target:is_sanitized() orelse logged(["ended: ", Signal, " in ", worker_life_SUITE:place()])
     end || {How, Signal} <- [{write, "SIGSEGV"}, {abort, "SIGABRT"}]].

%% ---- limits and options

memory_is_limited(_) ->
    case target:is_sanitized() of
        true ->
            {skip, "AddressSanitizer reserves terabytes of addresses"};
        false ->
            start(true),
            ?assertEqual([ok, ok], [attempt(map, 600), attempt(map_shared, 1)]),
            stop(),
            start([{memory, 512 bsl 20}]),
            ?assertEqual([enomem, eperm, ok], [attempt(map, 600), attempt(map_shared, 1), attempt(map, 10)])
    end.

too_little_memory_is_named(_) ->
    case target:is_sanitized() of
        true ->
            {skip, "AddressSanitizer reserves terabytes of addresses"};
        false ->
            process_flag(trap_exit, true),
            Sandbox = {sandbox, [{memory, 512 bsl 20}]},
            {error, {program, _, Lines}} = hermod:start_link([{name, too_large}, {load, target:fixture("refused_size.so")}, {start_timeout, ?PATIENCE}, Sandbox]),
            Listing = {probe_nif, probe, [{start_timeout, ?PATIENCE}, Sandbox]},
            {error, {load_failed, Text}} = hermod_nif:load_nif(target:fixture("refused_size"), 0, {Listing, #{}}),
            [?assertMatch({match, _}, re:run(Said, "the sandbox option memory \\(536870912 bytes\\) may be too low")) || Said <- [Lines, Text]]
    end.

threads_are_limited(_) ->
    start(true),
    ?assertEqual([ok, eagain], [attempt(threads, 500), attempt(threads, 1100)]),
    logged("was denied another thread; a sandbox has at most 1024").

a_thread_may_set_the_ordinary_policy(_) ->
    start(true),
    ?assertEqual([ok, eperm], [attempt(ordinary_policy, ""), attempt(batch_policy, "")]).

the_environment_is_that_of_env(_) ->
    true = os:putenv("TEST_OF_THE_VM", "1"),
    [begin
         start(child, Sandbox, [{"TEST_GIVEN", "1"}]),
         ?assertEqual([Inherited, ok, enoent], [attempt(variable, Name) || Name <- ["TEST_OF_THE_VM", "TEST_GIVEN", "HERMOD_COOKIE"]]),
         stop()
     end || {Sandbox, Inherited} <- [{false, ok}, {true, enoent}]].

proc_self_is_the_worker(_) ->
    start([{read, ["/proc/self/limits"]}]),
    ?assertEqual([ok, ok, eacces], [attempt(read, Path) || Path <- ["/proc/self/limits", "/proc/self/maps", "/proc/mounts"]]),
    logged("was denied reading /proc/self/mounts;").

the_log_advises_against_opening_the_cookie(_) ->
    start(true),
    lists:foreach(fun(Name) ->
        File = filename:join(folder("release"), Name),
        ok = filelib:ensure_dir(File),
        ok = file:write_file(File, "made up"),
        ?assertEqual(eacces, attempt(read, File)),
        logged([Name, "; do not allow that"])
    end, ["releases/COOKIE", ".erlang.cookie"]).

refusal(Sandbox) ->
    process_flag(trap_exit, true),
    {error, {sandbox, Text}} =
        hermod:start_link([{name, unruly}, {load, target:fixture("attempts.so")}, {start_timeout, ?PATIENCE}, {sandbox, Sandbox}]),
    Text.

a_missing_path_is_named(_) ->
    Path = folder("read") ++ "/none",
    [?assertMatch({match, _}, re:run(refusal([{Option, [Path]}, {optional, true}]), [atom_to_list(Option), ": .*/none"])) || Option <- [read, write]].

%% ---- a system that cannot enforce it

without_both_ways(_) -> passes_without(landlock, [target:fixture("without"), "listener"]).

without_seccomp(_) -> passes_without(seccomp).

below_another_listener(_) -> passes_without(listener).

passes_without(Part) ->
    case has_landlock() of
        true -> passes_without(Part, []);
        false -> {skip, "this kernel has no Landlock"}
    end.

passes_without(Part, Wrapper) ->
    Code = io_lib:format("try unruly:load_application(), ~p:lacks(~p) of _ -> halt(0) catch C:R:S -> io:format(\"~~p~~n\", [{C, R, S}]), halt(1) end.",
                         [?MODULE, Part]),
    {Status, Output} = run(target:fixture("without"), [atom_to_list(Part) | Wrapper] ++
                           ["erl", "-noinput", "+S", "2", "-pa", os:getenv("TEST_EBIN"), "-eval", lists:flatten(Code)]),
    ?assertEqual(0, Status, Output).

lacks(listener) ->
    put(lacks, listener),
    start(true),
    {error, _} = call(here, [request(keep_threads, 1100)]),
    First = logged_until("was killed for its threads"),
    {error, _} = call(here, [request(abort, "")]),
    Events = First ++ logged_until("ended: SIGABRT"),
    ?assertMatch([_], [Text || Text <- Events, re:run(Text, "cannot log what its sandbox denies") =/= nomatch], Events),
    stop(),
    [is_confined(Kind) || Kind <- [child, nif]],
    ?assertEqual([0, 0, 0, 0], capabilities(true)),
    memory_is_limited([]);
%% With `optional', the other mechanism is still enforced, and a second worker logs no second warning.
lacks(Part) ->
    File = folder("other") ++ "/file",
    {Missing, Unprotected, Outcomes} =
        case Part of
            landlock -> {"the kernel has no Landlock.*refuses a seccomp listener", "files, the cookie", [ok, enosys]};
            seccomp -> {"refuses a seccomp filter", "the network", [eacces, ok]}
        end,
    ?assertMatch({match, _}, re:run(refusal(true), Missing)),
    true = os:putenv("TEST_OF_THE_VM", "1"),
    start([{optional, true}]),
    ?assertMatch(#{programs := [#{sandbox := partial}]}, hermod:info(unruly)),
    ?assertEqual([enoent | Outcomes], [attempt(variable, "TEST_OF_THE_VM"), attempt(read, File), attempt(memfd, "")]),
    [{error, _} = call(here, [request(abort, "")]) || _ <- [1, 2]],
    Events = logged_until("ended: ") ++ logged_until("ended: "),
    ?assertMatch([_], [Text || Text <- Events, re:run(Text, ["without their full sandbox.*", Missing, ".*; ", Unprotected]) =/= nomatch], Events).
