%% The cases of sidecar_SUITE in which a sidecar has siblings that call it. Each runs in a VM of supervised.erl.
%% The supervisor `top' allows Elixir's default of three restarts, unless a case says otherwise.
-module(supervised_tree).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).
-import(supervised, [call/1, await_log/1]).

%% ---- the tree

sidecar(Options) -> hermod:child_spec([{sidecar, native} | Options] ++ [{load, target:fixture("probe.so")} || not lists:keymember(load, 1, Options)]).

%% This server calls the sidecar in init, and with each cast that it gets.
caller(Name) -> #{id => Name, start => {gen_server, start_link, [{local, Name}, ?MODULE, caller, []]}}.

%% This process calls the sidecar all the time.
busy() ->
    Start = fun() -> call(pid), {ok, proc_lib:spawn_link(fun Loop() -> call(pid), timer:sleep(1), Loop() end)} end,
    #{id => busy, start => {erlang, apply, [Start, []]}}.

start(Children) -> start(#{}, Children).

start(Flags, Children) ->
    All = maps:merge(#{strategy => rest_for_one, intensity => 3, period => 5}, Flags),
    {ok, Top} = supervisor:start_link({local, top}, ?MODULE, {All, Children}),
    Top.

init({Flags = #{}, Children}) -> {ok, {Flags, Children}};
init(manager) -> process_flag(trap_exit, true), {ok, manager};
init({client, Manager}) -> ok = gen_server:call(Manager, setting, infinity), init(caller);
init(caller) -> process_flag(trap_exit, true), {ok, call(pid)}.

handle_call(restart, _, State) -> {reply, hermod:restart(native), State};
handle_call(setting, _, State) -> {reply, ok, State};
handle_call({ask, Server}, _, State) -> {reply, gen_server:call(Server, restart, infinity), State}.
handle_cast(Request, _) -> {noreply, call(Request)}.

%% Waits for another node than Old, and until the supervisor has started all children.
await_successor(Old) ->
    target:wait(fun() ->
        ?assert(is_pid(whereis(top))),
        IsNew = try call(pid) =/= Old catch exit:_ -> false end,
        IsNew andalso lists:all(fun({_, Pid, _, _}) -> is_pid(Pid) end, supervisor:which_children(top))
    end).

%% ---- exits

%% The supervisor allows a single restart.
costs_one_restart(Strategy, Request) ->
    start(#{strategy => Strategy, intensity => 1, period => 3600}, [sidecar([]), caller(a), caller(b), caller(c), busy()]),
    Old = call(pid),
    [gen_server:cast(Name, Request) || Name <- [c, b, a]],
    await_successor(Old),
    ?assertEqual(call(pid), sys:get_state(c)),
    ok = gen_server:stop(top).

%% The requests reach each new node before its start has returned. Without pauses, the fourth crash would end the supervisor.
crashes_during_the_start() ->
    Test = self(),
    #{start := {Module, Function, Arguments}} = Spec = sidecar([]),
    Start = fun() -> Test ! starts, apply(Module, Function, Arguments) end,
    start([Spec#{start := {erlang, apply, [Start, []]}}]),
    Old = call(pid),
    Poison = spawn(fun Loop() -> supervised:send(crash), timer:sleep(2), Loop() end),
    [?EXPECT(starts) || _ <- lists:seq(1, 6)],
    exit(Poison, kill),
    await_successor(Old).

%% ---- planned restarts. The supervisor allows no restart at all

restarts(Strategy) ->
    start(#{strategy => Strategy, intensity => 0}, [#{id => first, start => {pg, start_link, []}}, sidecar([]), caller(a)
                                                    | [busy() || Strategy =/= one_for_one]]),
    [begin
         Before = [call(pid), whereis(pg), whereis(a)],
         ok = hermod:restart(native),
         Changed = lists:zipwith(fun erlang:'=/='/2, Before, [call(pid), whereis(pg), whereis(a)]),
         ?assertEqual([true, Strategy =:= one_for_all, Strategy =/= one_for_one], Changed)
     end || _ <- [1, 2]],
    Old = call(pid),
    ok = gen_server:call(a, restart, ?PATIENCE),
    await_successor(Old),
    ok = gen_server:stop(top).

%% The manager restarts the sidecar, as Phoenix's code reloader does. The client asks it in init, and would never stop during its call.
restarts_beside_clients() ->
    {ok, Manager} = gen_server:start_link(?MODULE, manager, []),
    Client = #{id => client, shutdown => infinity, start => {gen_server, start_link, [{local, client}, ?MODULE, {client, Manager}, []]}},
    [begin
         start(#{strategy => Strategy, intensity => 0}, [sidecar([]), Client]),
         Old = call(pid),
         ok = gen_server:call(Server, Request, ?PATIENCE),
         _ = Strategy =:= one_for_one andalso ?assertNotEqual(Old, call(pid)),
         await_successor(Old),
         ok = gen_server:stop(top)
     end || Strategy <- [rest_for_one, one_for_one], {Server, Request} <- [{Manager, restart}, {client, {ask, Manager}}]].

%% The supervisor gets its stop while it waits for the slow child. It then waits for the manager, which has asked for the restart.
stops_during_a_restart() ->
    Test = self(),
    Linger = fun() -> process_flag(trap_exit, true), Test ! ready, ?EXPECT({'EXIT', _, shutdown}), Test ! {stopping, self()}, ?EXPECT(go) end,
    Manager = #{id => manager, shutdown => infinity, start => {gen_server, start_link, [{local, manager}, ?MODULE, manager, []]}},
    Slow = #{id => slow, shutdown => infinity, start => {erlang, apply, [fun() -> {ok, spawn_link(Linger)} end, []]}},
    Top = start(#{strategy => rest_for_one}, [Manager, sidecar([]), Slow]),
    ?EXPECT(ready),
    Request = gen_server:send_request(manager, restart),
    Child = ?EXPECT({stopping, Pid}, Pid),
    {_, Stop} = spawn_monitor(fun() -> ok = gen_server:stop(Top) end),
    target:wait(fun() -> lists:keymember(system, 1, element(2, process_info(Top, messages))) end),
    Child ! go,
    ?assertEqual({reply, ok}, gen_server:wait_response(Request, ?PATIENCE)),
    ?EXPECT({'DOWN', Stop, _, _, normal}).

%% Mix calls hermod:reload/1 after it has replaced the file.
recompiles(File) ->
    {ok, Good} = file:read_file(target:fixture("probe.so")),
    Compile = fun(Bytes) -> ok = file:write_file(File ++ ".new", Bytes), ok = file:rename(File ++ ".new", File), hermod:reload(File) end,
    Compile(Good),
    Top = start(#{intensity => 0}, [sidecar([{load, File}]), caller(a), busy()]),
    Old = call(pid),
    [begin Compile(<<"no library">>), await_log("did not start again") end || _ <- [1, 2]],
    ?assertEqual({error, load_failed}, hermod:restart(native)),
    ?assertEqual({Top, undefined}, {whereis(top), whereis(a)}),
    ?assertMatch(#{programs := []}, hermod:info(native)),
    Compile(Good),
    ?assertNotEqual(Old, call(pid)),
    ?assertEqual(call(pid), sys:get_state(a)).

%% The new code loads, but crashes at the call in a sibling's init.
a_failed_sibling_stops_the_node() ->
    persistent_term:put(request, pid),
    Start = fun() -> call(persistent_term:get(request)), pg:start_link() end,
    start([sidecar([]), #{id => sibling, start => {erlang, apply, [Start, []]}}]),
    persistent_term:put(request, crash),
    ?assertEqual({error, load_failed}, hermod:restart(native)),
    ?assertEqual([undefined, undefined], [Pid || {_, Pid, _, _} <- supervisor:which_children(top)]),
    persistent_term:put(request, pid),
    ?assertEqual({ok, true}, {hermod:restart(native), is_pid(whereis(pg))}).

%% This child's start fails while the term `is_broken' is true.
fragile() ->
    persistent_term:put(is_broken, false),
    Start = fun() -> case persistent_term:get(is_broken) of true -> {error, broken}; false -> pg:start_link() end end,
    #{id => fragile, start => {erlang, apply, [Start, []]}}.

%% Mix reloads the C code before it compiles the Elixir files. So a later child first starts with its old code.
a_reload_heals() ->
    start(#{intensity => 0}, [sidecar([]), fragile()]),
    Old = call(pid),
    persistent_term:put(is_broken, true),
    hermod:reload(target:fixture("probe.so")),
    await_log("did not start again"),
    persistent_term:put(is_broken, false),
    await_successor(Old).

%% No attempt follows a start by hand, a good restart, or the supervisor's end.
no_late_attempt() ->
    start(#{intensity => 0}, [sidecar([]), fragile()]),
    Fail = fun() -> persistent_term:put(is_broken, true), {error, load_failed} = hermod:restart(native) end,
    IsOver = fun() -> hermod_sidecar_restart:sidecars() =:= [] end,
    Fail(),
    {ok, _} = supervisor:restart_child(top, {hermod, native}),
    OsPid = call(pid),
    timer:sleep(2000), % longer than the first pause
    ?assertEqual(OsPid, call(pid)),
    persistent_term:put(is_broken, false),
    ok = hermod:restart(native),
    target:wait(IsOver),
    Fail(),
    ok = gen_server:stop(top),
    target:wait(IsOver).

%% The stop of the linked child makes the server fail. That costs no restart, so the next start must not pause for six seconds.
a_linked_child_delays_no_restart() ->
    Link = fun() -> link(erpc:call(hermod:sidecar(native), erlang, whereis, [probe])), proc_lib:init_ack({ok, self()}), timer:sleep(infinity) end,
    Save = fun() -> process_flag(trap_exit, true), proc_lib:init_ack({ok, self()}), ?EXPECT({'EXIT', _, _}), timer:sleep(100) end,
    start([sidecar([]) | [#{id => Fun, start => {proc_lib, start_link, [erlang, apply, [Fun, []]]}} || Fun <- [Save, Link]]]),
    [?assertMatch({Ms, ok} when Ms < 4000, target:ms(fun() -> hermod:restart(native) end)) || _ <- lists:seq(1, 5)].

%% While hermod:restart/1 starts the second child, a server fails, and so does the supervisor's first attempt to restart the node.
a_failure_during_a_restart() ->
    Ledger = {ledger, hermod:sidecar(native)},
    Test = self(),
    Fail = fun() ->
        ok = file:write_file("ledger1", ""),
        ?assertExit(_, gen_server:call(Ledger, {stop, broken})),
        target:wait(fun() -> lists:keymember('EXIT', 1, element(2, process_info(self(), messages))) end)
    end,
    Second = fun() -> _ = put(has_started, true) =:= true andalso put(has_failed, true) =:= undefined andalso Fail(), pg:start_link(a) end,
    Third = fun() -> Test ! {started, catch gen_server:call(Ledger, who)}, pg:start_link(b) end,
    start([sidecar([{load, target:fixture("ledger.so")}]) | [#{id => Fun, start => {erlang, apply, [Fun, []]}} || Fun <- [Second, Third]]]),
    ?assertEqual(ok, hermod:restart(native)),
    [?assertMatch({_, OsPid} when is_integer(OsPid), ?EXPECT({started, Answer}, Answer)) || _ <- [first, second]].
