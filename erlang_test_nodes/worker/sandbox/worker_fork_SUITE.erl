%% Workers that are forks of a template. Each case runs for a NIF library and for typed functions, most of them
%% with and without a sandbox. The native code is c_src/forked.c.
-module(worker_fork_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).
-import(unruly, [logged/1]).

-define(EACCES, 13).

all() ->
    case {target:kind(), os:type() =:= {unix, linux} andalso os:getenv("HERMOD_VARIANT") =/= "portable"} of
        {hermod, true} -> [forks_share_only_the_set_up, a_fork_is_watched, a_fork_has_its_own_sandbox,
                           forks_outlive_their_template, forks_end_with_the_vm, only_the_vm_gets_a_fork,
                           threads_and_processes_prevent_forks, no_socket_enters_a_sandbox];
        {hermod, false} -> [this_build_starts_workers_anew];
        {beam, _} -> []
    end.

init_per_suite(Config) ->
    unruly:load_application(),
    Config.
end_per_suite(_) -> ok.

%% AddressSanitizer needs more addresses than a sandbox's `memory', and its leak check needs ptrace.
sandboxes() ->
    [[{sandbox, true}] || not target:is_sanitized(), os:cmd("'" ++ target:fixture("without") ++ "'; echo $?") =:= "0\n"].

each(Test) -> each([[] | sandboxes()], Test).

each(Variants, Test) ->
    [try
         start(Child, Options),
         Test(Child)
     after
         stop(Child)
     end || Child <- [forked_nif, unruly], Options <- Variants].

start(unruly, Options) ->
    unruly:start([{load, target:fixture("forked.so")}, {fork, true}, {timeout, ?PATIENCE} | Options]);
start(forked_nif, Options) ->
    _ = logger:add_handler(unruly, unruly, #{config => self()}),
    {forked_nif, Original, File} = code:get_object_code(forked_nif),
    {ok, Beam} = hermod_nif_patch:patch(Original, forked, [{start_timeout, 30000}, {fork, true} | Options]),
    _ = code:purge(forked_nif),
    {module, forked_nif} = code:load_binary(forked_nif, File, Beam),
    ok = forked_nif:load(target:fixture("forked_nif")).

stop(Child) ->
    try gen_server:stop(hermod_children:process(Child)) catch _:_ -> ok end,
    unruly:stop().

act(Child, What) when is_atom(What) ->
    act(Child, atom_to_binary(What));
act(Child, What) ->
    case hermod:call(Child, act, [What], 30000) of
        {ok, Value} -> Value;
        Error -> Error
    end.

isolated(Child, Options, What) -> hermod:isolate(Child, Options, fun() -> act(Child, What) end).

proc(OsPid, Name) -> lists:concat(["/proc/", OsPid, "/", Name]).

number(OsPid, File, Key) ->
    {ok, Text} = file:read_file(proc(OsPid, File)),
    {match, [Value]} = re:run(Text, ["\n", Key, ":\\s+(\\d+)"], [{capture, all_but_first, list}]),
    list_to_integer(Value).

parent(OsPid) -> number(OsPid, "status", "PPid").

sockets_and_pipes(OsPid) ->
    lists:usort([Name || Link <- filelib:wildcard(proc(OsPid, "fd/*")), {ok, Name} <- [file:read_link(Link)],
                         lists:prefix("socket:", Name) orelse lists:prefix("pipe:", Name)]).

await_exits(OsPids) -> target:wait(fun() -> not lists:any(fun unruly:runs/1, OsPids) end).

forks_share_only_the_set_up(_) ->
    each(fun(Child) ->
        {Template, First} = {act(Child, set_up_by), act(Child, os_pid)},
        ?assertEqual([1, 1, 1], [act(Child, count), isolated(Child, [], count), isolated(Child, [], count)]),
        hermod:isolate(Child, fun() ->
            Second = act(Child, os_pid),
            ?assertEqual(Template, act(Child, set_up_by)),
            ?assertEqual(1, number(Template, "status", "Threads")),
            ?assertEqual(Second, number(Second, "status", "NSpgid")),
            ?assert(number(Second, "smaps_rollup", "Shared_Dirty") > 12000),
            target:wait(fun() ->
                Open = lists:flatmap(fun sockets_and_pipes/1, [Template, First, Second]),
                lists:usort(Open) =:= lists:sort(Open)
            end)
        end)
    end).

a_fork_is_watched(_) ->
    each(fun(Child) ->
        Worker = act(Child, os_pid),
        hermod:isolate(Child, fun() ->
            act(Child, print),
            logged(["printed by ", integer_to_list(act(Child, os_pid))]),
            ?assertMatch({error, _}, act(Child, abort))
        end),
        logged(["SIGABRT" | [".*forked" || not target:is_sanitized()]]),
        ?assertEqual({error, out_of_memory}, isolated(Child, [{memory_limit, 150 bsl 20}], grow)),
        ?assertEqual(Worker, act(Child, os_pid))
    end).

a_fork_has_its_own_sandbox(_) ->
    File = unicode:characters_to_binary(filename:join(target:log_dir(), "an upload")),
    ok = file:write_file(File, ""),
    each(sandboxes() ++ [[{sandbox, [{memory, 200 bsl 20}]}] || _ <- sandboxes()], fun(Child) ->
        ?assertEqual(0, isolated(Child, [{read, [File]}], File)),
        ?assertEqual(?EACCES, isolated(Child, [], File)),
        logged("was denied reading .*an upload"),
        ?assertEqual(?EACCES, act(Child, File)),
        ?assertEqual(0, act(Child, has_path)),
        ?assertNotEqual(act(Child, set_up_by), act(Child, os_pid))
    end).

forks_outlive_their_template(_) ->
    each(fun(Child) ->
        {Template, Worker} = {act(Child, set_up_by), act(Child, os_pid)},
        Others = [Worker, parent(Worker), parent(Template)],
        "" = os:cmd("kill -KILL " ++ integer_to_list(Template)),
        ?assertNotEqual(Template, isolated(Child, [], set_up_by)),
        logged("SIGKILL"),
        target:wait(fun() -> isolated(Child, [], set_up_by) =:= isolated(Child, [], set_up_by) end),
        ?assertEqual(Worker, act(Child, os_pid)),
        stop(Child),
        await_exits(Others)
    end).

forks_end_with_the_vm(_) ->
    {0, Output} = unruly:in_own_vm(?MODULE, print_os_pids, []),
    OsPids = [binary_to_integer(Word) || Word <- string:lexemes(Output, " ")],
    ?assertEqual(8, length(lists:usort(OsPids))),
    await_exits(OsPids).

print_os_pids() ->
    [start(Child, []) || Child <- [unruly, forked_nif]],
    OsPids = [act(Child, What) || Child <- [unruly, forked_nif], What <- [os_pid, set_up_by]],
    [io:format("~b ~b ", [OsPid, parent(OsPid)]) || OsPid <- OsPids].

%% A watchdog answers an empty request with its usage.
only_the_vm_gets_a_fork(_) ->
    try
        start(unruly, []),
        Template = act(unruly, set_up_by),
        {ok, Table} = file:read_file("/proc/net/unix"),
        [Name | _] = [Found || "socket:" ++ Inode <- sockets_and_pipes(Template),
                               {match, [Found]} <- [re:run(Table, [" ", Inode -- "[]", " @(\\w+)"], [{capture, [1], list}])]],
        ?assertMatch({ok, <<"hermod-watchdog", _/binary>>}, ask(Name)),
        ?assertMatch({0, _}, unruly:in_own_vm(?MODULE, ask_in_vain, ["-template", Name])),
        ?assertEqual({error, closed}, hermod_template:fork(hermod_template:new(list_to_binary(Name), 1), [], 100))
    after
        stop(unruly)
    end.

ask(Name) ->
    {ok, Socket} = gen_tcp:connect({local, list_to_binary([0 | Name])}, 0, [local, binary, {active, false}]),
    _ = gen_tcp:send(Socket, <<1:32, 0>>),
    gen_tcp:recv(Socket, 0).

ask_in_vain() ->
    {ok, [[Name]]} = init:get_argument(template),
    {error, _} = ask(Name).

threads_and_processes_prevent_forks(_) ->
    starts_anew([{env, [{"WITH_THREAD", "1"}]}], "has started threads"),
    starts_anew([{env, [{"WITH_PROCESS", "1"}]}], "has started a process").

no_socket_enters_a_sandbox(_) ->
    WithSocket = {env, [{"WITH_SOCKET", "1"}]},
    each([[WithSocket]], fun(Child) ->
        ?assertEqual(1, act(Child, has_socket)),
        ?assertNotEqual(act(Child, set_up_by), act(Child, os_pid))
    end),
    each([[WithSocket | Sandbox] || Sandbox <- sandboxes()], fun(Child) ->
        logged("has left a socket open"),
        ?assertEqual(0, act(Child, has_socket))
    end),
    process_flag(trap_exit, true),
    [try
         ?assertError(_, start(unruly, [{env, [{"WITH_SOCKET_IN_FORK", "1"}]} | Sandbox])),
         logged("opens a socket in each fork")
     after
         stop(unruly)
     end || Sandbox <- sandboxes()].

this_build_starts_workers_anew(_) -> starts_anew([], "build for Linux").

starts_anew(Options, Reason) ->
    each([Options], fun(Child) ->
        logged(Reason),
        hermod:isolate(Child, fun() -> ?assertEqual(act(Child, os_pid), act(Child, set_up_by)) end)
    end).
