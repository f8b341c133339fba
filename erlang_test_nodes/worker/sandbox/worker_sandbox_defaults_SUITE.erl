%% What `sandbox: true' allows without further options. The library is c_src.
-module(worker_sandbox_defaults_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).
-import(worker_sandbox_SUITE, [attempt/2, environment/1, folder/1,
                               outcomes_and_denials/2, request/2]).

all() ->
    case target:kind() of
        hermod -> [fonts_and_libraries_are_readable, a_fork_reads_them_too,
                   only_the_cpu_quota_of_a_cgroup_is_readable,
                   folders_of_applications_stay_closed, a_release_closes_its_folder,
                   a_dependency_reads_its_priv, the_applications_priv_stays_closed,
                   each_worker_has_a_temporary_folder, each_fork_has_a_temporary_folder,
                   a_deep_folder_is_removed, abandoned_folders_are_removed, env_can_set_tmpdir,
                   enif_getenv_names_the_folder, a_relative_path_never_means_the_old_folder,
                   a_worker_starts_without_a_folder, a_denial_at_boot_is_logged_once];
        beam -> []
    end.

init_per_suite(Config) -> worker_sandbox_SUITE:init_per_suite(Config).

end_per_suite(_) -> ok.

end_per_testcase(_, _) ->
    os:unsetenv("RELEASE_ROOT"),
    worker_sandbox_SUITE:stop().

start(Options, Variables) ->
    Common = [{load, target:fixture("attempts.so")}, {sandbox, true}, environment(Variables)],
    unruly:start(Common ++ Options).

%% ---- the working directory

%% Each tenant has a folder with a file of the same name.
a_relative_path_never_means_the_old_folder(_) ->
    {ok, Home} = file:get_cwd(),
    Tenants = [stateful:new_path() || _ <- [1, 2, 3]],
    [begin ok = file:make_dir(Tenant), ok = file:write_file(filename:join(Tenant, "setting"), [$0 + Digit]) end
     || {Digit, Tenant} <- lists:enumerate(Tenants)],
    ok = logger:add_handler(unruly, unruly, #{config => self()}),
    [try
         change_folders(Tenants, Options)
     after
         file:set_cwd(Home),
         stateful:stop()
     end || Options <- [[], [{fork, true}]]].

change_folders(Tenants = [First, Second, Third], Options) ->
    Read = fun(Path) -> stateful:value(read_setting, [Path, error]) end,
    ok = file:set_cwd(First),
    ok = stateful:start(nif, [{sandbox, [{write, Tenants}]} | Options]),
    ok = Read(<<"setting">>),
    true = stateful:value(resolves, [<<"setting">>]),
    ok = file:set_cwd(Second),
    ?assertEqual({false, -1}, {stateful:value(resolves, [<<"setting">>]), stateful:value(enter, [<<".">>])}),
    ?assertEqual({error, -1}, {Read(<<"setting">>), stateful:value(delete, [<<"setting">>])}),
    [unruly:logged("was denied " ++ What) || What <- ["getcwd", "a relative path"]],
    InBlock = hermod:isolate(stateful:name(), fun() -> Read(<<"setting">>), stateful:settings() end),
    ?assertNotEqual([1], InBlock),
    ok = Read(filename:join(Second, "setting")),
    ok = file:set_cwd(First),
    ok = Read(<<"setting">>),
    0 = stateful:value(enter, [Third]),
    ok = Read(<<"setting">>),
    ?assertEqual([1, 2, 1, 3], stateful:settings()).

%% ---- the system's files

libraries() ->
    [Path || Folder <- ["/usr/lib/*-linux-gnu", "/usr/lib64", "/usr/lib"],
             Path <- filelib:wildcard(Folder ++ "/libevent_extra*.so.*")].

public_files() ->
    Patterns = ["/usr/share/fonts/*", "/etc/fonts/conf.d/*", "/var/cache/fontconfig/*",
                "/etc/ImageMagick-?/policy.xml", "/etc/ld.so.cache", "/proc/filesystems"],
    Found = lists:flatmap(fun filelib:wildcard/1, Patterns),
    lists:filter(fun filelib:is_file/1, libraries() ++ Found).

fonts_and_libraries_are_readable(_) ->
    Reads = [{read, Path} || Path <- public_files()],
    Expected = {[ok || _ <- Reads], []},
    ?assertEqual(Expected, outcomes_and_denials(true, Reads)).

a_fork_reads_them_too(_) ->
    start([{fork, true}], []),
    ?assertEqual([], [Path || Path <- public_files(), attempt(read, Path) =/= ok]).

only_the_cpu_quota_of_a_cgroup_is_readable(_) ->
    Quotas = cgroup_files(["cpu.max", "cpu.cfs_quota_us", "cpu.cfs_period_us"]),
    Reads = [{read, Path} || Path <- ["/proc/self/cgroup" | Quotas]],
    ?assertEqual({[ok || _ <- Reads], []}, outcomes_and_denials(true, Reads)),
    start([{fork, true}], []),
    ?assertEqual([], [Path || {read, Path} <- Reads, attempt(read, Path) =/= ok]),
    Others = cgroup_files(["cgroup.procs", "cpu.stat"]),
    ?assertEqual([], [Path || Path <- Others, attempt(read, Path) =:= ok]).

%% Finds these files in the VM's cgroup, its parent and the root, for both versions of cgroups.
cgroup_files(Names) ->
    {ok, Groups} = file:read_file("/proc/self/cgroup"),
    Lines = [{"/sys/fs/cgroup", "^0::(.*)"}, {"/sys/fs/cgroup/cpu", "[:,]cpu\\b[^:]*:(.*)"}],
    Paths = [Mount ++ filename:join(Folder, Name)
             || {Mount, Line} <- Lines,
                {match, [Group]} <- [re:run(Groups, Line, [multiline, {capture, [1], list}])],
                Folder <- [Group, filename:dirname(Group), "/"],
                Name <- Names],
    lists:filter(fun filelib:is_regular/1, lists:usort(Paths)).

folders_of_applications_stay_closed(_) ->
    start([], []),
    Folders = ["/etc", "/usr/lib", "/usr/local/lib", "/usr/share", "/tmp", "/var/tmp", "."],
    ?assertEqual([], [Folder || Folder <- Folders, attempt(read, Folder) =:= ok]).

%% A link makes a folder of libraries the release's folder. Only the libraries stay readable.
a_release_closes_its_folder(_) ->
    case libraries() of
        [] ->
            {skip, "this system has no shared libevent"};
        [Library | _] ->
            Release = folder("release") ++ "/current",
            ok = file:make_symlink(filename:dirname(Library), Release),
            os:putenv("RELEASE_ROOT", Release),
            start([], []),
            ?assertEqual(eacces, attempt(read, Release)),
            ?assertEqual(ok, attempt(read, Library))
    end.

%% ---- the package's files

a_dependency_reads_its_priv(_) ->
    ?assertEqual([<<"ok">>, <<"eacces">>, <<"eacces">>], attempts_in_package("dependency")).

the_applications_priv_stays_closed(_) ->
    ?assertEqual([<<"eacces">>, <<"eacces">>, <<"eacces">>], attempts_in_package("probe")).

%% The application that lists the module is probe.
attempts_in_package(App) ->
    Package = folder("package[1]*"),
    Library = Package ++ "/priv/native/attempts_nif",
    {_, Original, File} = code:get_object_code(attempts_nif),
    {ok, Code} = file:read_file(target:fixture("attempts_nif.so")),
    write(Library ++ ".so", Code),
    write(Package ++ "/priv/data", ""),
    write(Package ++ "/ebin/attempts_nif.beam", Original),
    write(Package ++ "/ebin/" ++ App ++ ".app", ""),
    Options = [{start_timeout, ?PATIENCE}, {sandbox, true}, environment([])],
    {ok, Beam} = hermod_nif_patch:patch(Original, probe, Options),
    _ = code:purge(attempts_nif),
    {module, _} = code:load_binary(attempts_nif, File, Beam),
    ok = attempts_nif:load(Library),
    Attempts = [{read, "/priv/data"}, {write, "/priv/data"}, {read, "/file"}],
    [attempts_nif:here(request(What, Package ++ Name)) || {What, Name} <- Attempts].

write(File, Bytes) ->
    ok = filelib:ensure_dir(File),
    ok = file:write_file(File, Bytes).

%% ---- the temporary folder

workers() ->
    #{programs := Workers} = hermod:info(unruly),
    [integer_to_list(Pid) || #{os_pid := Pid} <- Workers].

%% Returns a worker's TMPDIR, and the same folder as the VM sees it.
temporary_folder(Worker) ->
    {ok, Variables} = file:read_file("/proc/" ++ Worker ++ "/environ"),
    Entries = binary:split(Variables, <<0>>, [global]),
    case [binary_to_list(Name) || <<"TMPDIR=", Name/binary>> <- Entries] of
        [Name = "/proc/self" ++ Rest] ->
            {ok, Real} = file:read_link("/proc/" ++ Worker ++ Rest),
            {Name, Real};
        [Name] ->
            {Name, Name}
    end.

each_worker_has_a_temporary_folder(_) ->
    start([], []),
    check_temporary_folder(temporary_folder(hd(workers()))).

each_fork_has_a_temporary_folder(_) ->
    start([{fork, true}], []),
    Folder = {Name = "/proc/self/" ++ _, Real} = temporary_folder(hd(workers())),
    write(Real ++ "/upload", ""),
    InBlock = fun() -> {attempt(read, Name ++ "/upload"), attempt(create, Name ++ "/new")} end,
    ?assertEqual({enoent, ok}, hermod:isolate(unruly, InBlock)),
    check_temporary_folder(Folder).

check_temporary_folder({Name, Real}) ->
    write(Real ++ "/upload", ""),
    ?assertEqual(ok, attempt(read, Name ++ "/upload")),
    ?assertEqual(ok, attempt(create, Name ++ "/new")),
    ?assertEqual(ok, attempt(mkdir, Name ++ "/new")),
    ?assertEqual(eacces, hermod:isolate(unruly, fun() -> attempt(read, Real ++ "/upload") end)),
    kill_and_await_removal(Real).

kill_and_await_removal(Folder) ->
    "" = os:cmd("kill -KILL " ++ hd(workers())),
    unruly:logged("the worker .* ended"),
    ?assertNot(filelib:is_file(Folder)).

%% The deepest path is longer than PATH_MAX.
a_deep_folder_is_removed(_) ->
    start([], []),
    {_, Folder} = temporary_folder(hd(workers())),
    {Top, Next, Outside} = {Folder ++ "/0", Folder ++ "/next", folder("outside")},
    write(Top ++ "/file", ""),
    ok = file:make_symlink(Outside, Top ++ "/link"),
    Deepen = fun(_) ->
        Below = filename:join(Next, lists:duplicate(200, $a)),
        ok = file:make_dir(Next),
        ok = file:rename(Top, Below),
        ok = file:change_mode(Below, 0),
        ok = file:rename(Next, Top)
    end,
    lists:foreach(Deepen, lists:seq(1, 30)),
    kill_and_await_removal(Folder),
    ?assert(filelib:is_file(Outside ++ "/file")).

%% The folder of a running worker stays, however old it is.
abandoned_folders_are_removed(_) ->
    start([], []),
    {_, Used} = temporary_folder(hd(workers())),
    Pattern = filename:dirname(Used) ++ "/hermod-worker-XXXXXX",
    Abandoned = string:trim(os:cmd("mktemp -d " ++ Pattern)),
    write(Abandoned ++ "/upload", ""),
    [ok = file:change_time(Folder, {{2020, 1, 1}, {0, 0, 0}}) || Folder <- [Used, Abandoned]],
    ok = hermod:isolate(unruly, fun() -> attempt(read, "/dev/zero") end),
    ?assertEqual([Used], lists:filter(fun filelib:is_dir/1, [Used, Abandoned])).

enif_getenv_names_the_folder(_) ->
    _ = attempts_in_package("dependency"),
    File = binary_to_list(attempts_nif:tmpdir()) ++ "/new",
    ?assertEqual(<<"ok">>, attempts_nif:here(request(create, File))).

env_can_set_tmpdir(_) ->
    start([], [{"TMPDIR", "/chosen"}]),
    ?assertMatch({"/chosen", _}, temporary_folder(hd(workers()))).

a_worker_starts_without_a_folder(_) ->
    Arguments = ["10", "all", "--sandbox", "required", "--temporary", folder("parent") ++ "/file",
                 "/bin/sh", "-c", "echo ${TMPDIR-none}"],
    Port = open_port({spawn_executable, hermod_system:watchdog()}, [{line, 80}, {args, Arguments}]),
    receive
        {Port, {data, {eol, [1, $O | Line]}}} -> ?assertEqual("none", Line)
    after ?PATIENCE ->
        error(no_output)
    end.

%% ---- the log

%% Like a release that loads its NIFs, this VM has no default log handler yet.
a_denial_at_boot_is_logged_once(_) ->
    Arguments = ["-noinput", "+S", "1", "-pa", os:getenv("TEST_EBIN"),
                 "-kernel", "logger", "[{handler, default, undefined}]",
                 "-s", ?MODULE_STRING, "warn_at_boot", "-s", "init", "stop"],
    {0, Output} = worker_sandbox_SUITE:run(os:find_executable("erl"), Arguments),
    ?assertMatch({[_], _}, {binary:matches(Output, <<"was denied">>), Output}).

warn_at_boot() ->
    unruly:load_application(),
    {_, Output} = hermod_output:start_link(early, [], 10),
    hermod_output:write(Output, 0, {once, <<"a worker was denied">>}),
    hermod_output:flush(Output),
    ok = logger:add_handler(unruly, unruly, #{config => self()}),
    ok = logger:add_handlers([{handler, default, logger_std_h, #{}}]),
    unruly:logged("was denied"),
    hermod_output:flush(Output),
    logger_std_h:filesync(default).
