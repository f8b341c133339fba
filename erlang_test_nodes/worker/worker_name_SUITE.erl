%% A worker depends neither on the VM's name nor on the name of its application's folder.
%% Each case runs in a VM of its own, which starts without a name.
-module(worker_name_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-type kind() :: typed | nif.

-spec all() -> [atom()].
all() ->
    case target:kind() of
        hermod -> [stored_terms, stored_terms_in_a_sandbox, forks, servers, calls_in_flight,
                   current_name, packages];
        beam -> []
    end.

-spec stored_terms(list()) -> ok.
stored_terms(_) -> in_own_vm(try_stored_terms).

-spec try_stored_terms() -> ok.
try_stored_terms() ->
    Ids = ids(),
    keeps_terms([], {Ids, binary:copy(<<"x">>, 100000)}),
    Closure = fun() -> Ids end,
    remember([typed, nif], Closure),
    under_each_name(fun() ->
        [begin
             call(Kind, recall, [self(), other]),
             ?EXPECT(Closure)
         end || Kind <- [typed, nif]]
    end).

-spec stored_terms_in_a_sandbox(list()) -> ok | {skip, string()}.
stored_terms_in_a_sandbox(Config) ->
    case worker_sandbox_SUITE:init_per_suite(Config) of
        {skip, _} = Skip -> Skip;
        _ -> in_own_vm(try_stored_terms_in_a_sandbox)
    end.

-spec try_stored_terms_in_a_sandbox() -> ok.
try_stored_terms_in_a_sandbox() ->
    keeps_terms([{sandbox, true}, worker_sandbox_SUITE:environment([])], ids()),
    rename(first),
    NotGiven = term_to_binary(whereis(init)),
    ?assertError(_, probe_nif:decode_safely(NotGiven)),
    unruly:logged("which it was not given"),
    ok.

-spec keeps_terms(list(), term()) -> ok.
keeps_terms(Options, Term) ->
    start(Options),
    Handle = call(typed, new, [1]),
    Resource = probe_nif:box(2),
    remember([typed, nif], Term),
    under_each_name(fun() ->
        recall(typed, Term),
        recall(nif, Term),
        ?assertEqual(1, call(typed, value, [Handle])),
        ?assertEqual(2, probe_nif:number(Resource)),
        ?assertEqual(term_to_binary(self()), probe_nif:encode(self())),
        ?assertEqual(true, probe_nif:recall(self(), Term, encoded)),
        ?EXPECT(Term),
        worker_typed_SUITE:elsewhere(fun() -> length(call(typed, many, [3])) end),
        worker_typed_SUITE:await_alive(1)
    end).

-spec forks(list()) -> ok.
forks(_) -> in_own_vm(try_forks).

%% Here the pool starts under a name.
-spec try_forks() -> ok.
try_forks() ->
    rename(first),
    Ids = ids(),
    SetUp = {?MODULE, call, [typed, remember, [self(), Ids]]},
    start_typed(built(), [{fork, true}, {after_start, SetUp}]),
    under_each_name(fun() -> hermod:isolate(unruly, fun() -> recall(typed, Ids) end) end).

-spec servers(list()) -> ok.
servers(_) -> in_own_vm(try_servers).

-spec try_servers() -> ok.
try_servers() ->
    unruly:start([]),
    #{pids := [Server]} = call(typed, start_servers, [1]),
    Ask = fun(Request) -> gen_server:call(Server, Request, ?PATIENCE) end,
    Linked = spawn(timer, sleep, [infinity]),
    0 = Ask({link, Linked}),
    Ids = ids(),
    under_each_name(fun() ->
        ?assertEqual(Ids, Ask({echo, Ids})),
        ?assertEqual({ok, 3}, Ask({sum, [[1, 2]]})),
        ?assert(call(typed, is_own, [[Server]]))
    end),
    rename(first),
    Monitor = given:watch(Server),
    exit(Linked, enough),
    ?EXPECT({'DOWN', Monitor, _, _, enough}),
    ok.

-spec calls_in_flight(list()) -> ok.
calls_in_flight(_) -> in_own_vm(try_calls_in_flight).

-spec try_calls_in_flight() -> ok.
try_calls_in_flight() ->
    start([]),
    Test = self(),
    Callers = [spawn_monitor(fun() -> keep_calling(Kind, Test) end) || Kind <- [typed, nif]],
    Await = fun() -> [begin Pid ! report, ?EXPECT({called, Pid}) end || {Pid, _} <- Callers] end,
    lists:foreach(fun(_) -> under_each_name(Await) end, lists:seq(1, 5)).

-spec keep_calling(kind(), pid()) -> no_return().
keep_calling(Kind, Test) ->
    Ids = ids(),
    remember([Kind], Ids),
    recall(Kind, Ids),
    receive report -> Test ! {called, self()} after 0 -> ok end,
    keep_calling(Kind, Test).

-spec current_name(list()) -> ok.
current_name(_) -> in_own_vm(try_current_name).

%% C code gets the VM's name as text.
-spec try_current_name() -> ok.
try_current_name() ->
    register(far_observer, self()),
    unruly:start([{load, filename:join(built(), "far.so")}, {size, 1}, {fork, true}]),
    call(typed, tell_kept_node, [<<"second@localhost">>, too_early]),
    Tell = fun(Function) ->
        Message = make_ref(),
        call(typed, Function, [atom_to_binary(node()), Message]),
        ?EXPECT(Message)
    end,
    under_each_name(fun() ->
        Tell(tell_node),
        hermod:isolate(unruly, fun() -> Tell(tell_node) end)
    end),
    rename(second),
    Tell(tell_kept_node),
    ?assertNot(lists:member(too_early, given:mailbox())).

-spec packages(list()) -> ok.
packages(_) -> in_own_vm(try_packages).

%% The package's second module loads no library. An upgrade then moves the package.
-spec try_packages() -> ok.
try_packages() ->
    [Old, New] = [filename:join(target:log_dir(), Name) || Name <- ["pkg-1.0", "pkg-1.1-rc"]],
    ok = filelib:ensure_path(Old ++ "/ebin"),
    [ok = file:write_file(lists:concat([Old, "/ebin/", Module, ".beam"]), patched(Module, []))
     || Module <- [probe_nif, memory_nif]],
    [{ok, _} = file:copy(filename:join(built(), File), filename:join(Old, File))
     || File <- ["probe_nif.so", "typed.so"]],
    true = code:add_patha(Old ++ "/ebin"),
    ok = probe_nif:load(Old ++ "/probe_nif", 42),
    start_typed(Old, []),
    ?assertMatch(#{programs := [_]}, hermod:info(pkg)),
    OsPid = probe_nif:os_pid(),
    ?assertNotEqual(OsPid, hermod:isolate(pkg, fun probe_nif:os_pid/0)),
    ok = file:rename(Old, New),
    true = code:replace_path(pkg, New ++ "/ebin"),
    ok = hermod:restart(pkg),
    target:wait(fun() -> not unruly:runs(OsPid) end),
    ?assertNotEqual(OsPid, probe_nif:os_pid()),
    ?assertEqual(0, hermod:isolate(unruly, fun() -> call(typed, alive, []) end)).

%% ---- helpers

-spec in_own_vm(atom()) -> ok.
in_own_vm(Function) ->
    case unruly:in_own_vm(?MODULE, Function, ["-start_epmd", "false", "-setcookie", "unused"]) of
        {0, _} -> ok;
        {Status, Output} -> ct:pal("~ts", [Output]), error({exit_status, Status})
    end.

%% A name that is taken again has another creation.
-spec under_each_name(fun(() -> term())) -> ok.
under_each_name(Check) ->
    lists:foreach(fun(Name) -> rename(Name), Check() end, [first, first, second, none]).

-spec rename(atom()) -> ok.
rename(none) ->
    _ = net_kernel:stop(),
    await_no_name();
rename(Name) ->
    rename(none),
    Node = list_to_atom(lists:concat([Name, "@localhost"])),
    {ok, _} = net_kernel:start(Node, #{name_domain => shortnames, dist_listen => false}),
    ok.

-spec await_no_name() -> ok.
await_no_name() when node() =:= nonode@nohost -> ok;
await_no_name() -> timer:sleep(1), await_no_name().

-spec ids() -> map().
ids() ->
    Remote = binary_to_term(<<131, 88, 119, 3, "a@b", 1:32, 0:32, 7:32>>),
    #{self() => [make_ref(), alias(), atomics:new(1, []), hd(erlang:ports()), Remote]}.

-spec built() -> file:filename().
built() -> filename:dirname(unruly:library()).

-spec start(list()) -> ok.
start(Options) ->
    start_typed(built(), Options),
    {module, _} = code:load_binary(probe_nif, code:which(probe_nif), patched(probe_nif, Options)),
    ok = probe_nif:load(filename:join(built(), "probe_nif"), 42).

-spec start_typed(file:filename(), list()) -> pid().
start_typed(Folder, Options) ->
    unruly:start([{load, filename:join(Folder, "typed.so")}, {size, 1} | Options]).

-spec patched(module(), list()) -> binary().
patched(Module, Options) ->
    {Module, Original, _} = code:get_object_code(Module),
    {ok, Beam} = hermod_nif_patch:patch(Original, probe, [{start_timeout, ?PATIENCE} | Options]),
    Beam.

-spec call(kind(), atom(), [term()]) -> term().
call(nif, Function, Arguments) ->
    apply(probe_nif, Function, Arguments);
call(typed, Function, Arguments) ->
    {ok, Value} = unruly:call(Function, Arguments),
    Value.

-spec remember([kind()], term()) -> ok.
remember(Kinds, Term) ->
    lists:foreach(fun(Kind) -> call(Kind, remember, [self(), Term]) end, Kinds).

-spec recall(kind(), term()) -> term().
recall(Kind, Term) ->
    ?assertEqual({Kind, true}, {Kind, call(Kind, recall, [self(), Term])}),
    ?EXPECT(Term).
