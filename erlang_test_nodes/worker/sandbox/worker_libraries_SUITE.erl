%% Real libraries give the same results in a worker and in a sandbox as in the VM.
%% Each run has a VM of its own, whose time zone and character set are not the defaults.
-module(worker_libraries_SUITE).
-include("conformance.hrl").
-include_lib("kernel/include/file.hrl").
-compile([export_all, nowarn_export_all]).

-define(JOBS, [archives, database, files, process]).

all() ->
    [Case || target:kind() =:= hermod,
             Case <- [a_worker, a_fork, sandboxes, sandboxes_without_landlock, an_unreadable_zone_is_logged,
                      a_stalled_mount, a_stalled_mount_without_landlock]].

init_per_suite(Config) ->
    InVm = [{archives, Archives}, {database, Database} | _] = results(["erl"], vm),
    ?assertEqual(<<"0 4 0 0 \"größe.txt\" 100640 1 text; "/utf8>>, Archives),
    ?assertEqual(<<"wal 2023-11-15 07:13:20 0 0">>, Database),
    [{in_vm, InVm} | Config].
end_per_suite(_) -> ok.

a_worker(Config) -> ?assertEqual(?config(in_vm, Config), results(["erl"], [])).

a_fork(Config) -> ?assertEqual(?config(in_vm, Config), results(["erl"], [{fork, true}])).

sandboxes(Config) -> with_sandbox(fun() -> compare_sandboxes(["erl"], Config) end).

sandboxes_without_landlock(Config) -> with_sandbox(fun() -> compare_sandboxes(without_landlock(), Config) end).

compare_sandboxes(Command, Config) ->
    [?assertEqual(?config(in_vm, Config), results(Command, [sandbox, {fork, Forks}]), {fork, Forks}) || Forks <- [false, true]].

with_sandbox(Test) ->
    case worker_sandbox_SUITE:init_per_suite([]) of
        {skip, _} = Skip -> Skip;
        _ -> Test()
    end.

without_landlock() -> [target:fixture("without"), "landlock", "erl"].

results(Command, Options) ->
    Folder = new_folder(),
    ok = file:write_file(Folder ++ "/upload", "upload"),
    ok = file:write_file_info(Folder ++ "/upload", #file_info{mtime = 1700000000, mode = 8#440}, [{time, posix}]),
    Environment = [{"TZ", "Asia/Tokyo"}, {"LANG", "C.UTF-8"}, {"LC_ALL", ""}, {"LC_CTYPE", ""}, {"TMPDIR", new_folder()}],
    in_peer(Command, Environment, fun() ->
        load(libraries_nif, Options, [{write, [Folder]}]),
        [{Job, libraries_nif:Job(unicode:characters_to_binary(Folder))} || Job <- ?JOBS]
    end).

new_folder() ->
    Folder = filename:join(target:log_dir(), target:unique("folder")),
    ok = filelib:ensure_path(Folder),
    Folder.

in_peer([Program | Arguments], Environment, Fun) ->
    {ok, Peer, _} = peer:start_link(#{exec => {os:find_executable(Program), Arguments}, env => Environment,
                                      args => ["+S", "2", "-pa", os:getenv("TEST_EBIN")],
                                      connection => standard_io, wait_boot => ?PATIENCE}),
    try peer:call(Peer, erlang, apply, [Fun, []], 3 * ?PATIENCE) after peer:stop(Peer) end.

load(Module, vm, _) ->
    ok = Module:load(target:fixture(atom_to_list(Module)));
load(Module, Given, Paths) ->
    unruly:load_application(),
    Options = [case Option of sandbox -> {sandbox, Paths}; _ -> Option end || Option <- Given],
    {Module, Original, File} = code:get_object_code(Module),
    {ok, Beam} = hermod_nif_patch:patch(Original, probe, [{start_timeout, ?PATIENCE}, worker_sandbox_SUITE:environment([]) | Options]),
    {module, Module} = code:load_binary(Module, File, Beam),
    load(Module, vm, []).

an_unreadable_zone_is_logged(_) ->
    Zones = new_folder(),
    {ok, _} = file:copy("/usr/share/zoneinfo/Asia/Tokyo", Zones ++ "/Office"),
    with_sandbox(fun() ->
        in_peer(["erl"], [{"TZDIR", Zones}, {"TZ", "Office"}], fun() ->
            ok = logger:add_handler(unruly, unruly, #{config => self()}),
            load(stateful_nif, [sandbox], []),
            unruly:logged("cannot read the time zone .*/Office")
        end)
    end).

%% ---- a file system that never answers

a_stalled_mount(_) -> with_sandbox(fun() -> stall(["erl"]) end).

a_stalled_mount_without_landlock(_) -> with_sandbox(fun() -> stall(without_landlock()) end).

%% Nobody reads the mount's descriptor, which the VM keeps open.
stall(Command) ->
    Folder = new_folder(),
    Script = "exec 9<>/dev/fuse && mount -i -t fuse -o fd=9,rootmode=40000,user_id=0,group_id=0 stalled \"$0\" && exec \"$@\"",
    Mount = ["-Urm", "sh", "-c", Script, Folder],
    case worker_sandbox_SUITE:run(os:find_executable("unshare"), Mount ++ ["true"]) of
        {0, _} -> in_peer(["unshare" | Mount ++ Command], [], fun() -> check_limits(Folder) end);
        _ -> {skip, "this user can't mount a FUSE file system"}
    end.

check_limits(Folder) ->
    Limit = stateful:megabytes_of_limit(),
    persistent_term:put(stateful, nif),
    load(stateful_nif, [sandbox, {memory_limit, Limit bsl 20}, {timeout, 3000}], []),
    Upload = unicode:characters_to_binary(Folder ++ "/upload"),
    Hung = stateful:os_pid(),
    ?assertEqual({error, timeout}, stateful:call(access, [Upload])),
    target:wait(fun() -> not unruly:runs(Hung) end),
    Next = stateful:os_pid(),
    spawn(fun() -> stateful:call(access, [Upload]) end),
    target:wait(fun() -> waits_for_mount(Next) end),
    #{programs := [#{sandbox := Way}]} = stateful:info(),
    [?assertEqual({ok, ok}, stateful:call(journal, [<<"/dev/null">>])) || Way =:= landlock],
    ?assertEqual({error, out_of_memory}, stateful:call(leak, [2 * Limit])).

%% Both ways look the path up in the watchdog, which is the worker's parent.
waits_for_mount(OsPid) ->
    {ok, Status} = file:read_file(lists:concat(["/proc/", OsPid, "/status"])),
    {match, [Parent]} = re:run(Status, "PPid:\\s+(\\d+)", [{capture, all_but_first, list}]),
    [] =/= [File || File <- filelib:wildcard("/proc/" ++ Parent ++ "/task/*/stat"), {ok, Text} <- [file:read_file(File)],
                    binary:match(Text, <<") D ">>) =/= nomatch].
