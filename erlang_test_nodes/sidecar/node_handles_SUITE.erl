%% Handles of objects on a node. The library is c_src/service.c, which aborts if a rule is broken.
%% test/unit/launch has the order in which calls and destructors get their turns.
-module(node_handles_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).
-import(service, [call/2, call/3, async/1, await/1, apart/1, await_objects/1]).

all() -> [{group, handles} || target:kind() =:= hermod].

groups() ->
    [{handles, [parallel], [in_a_daemon, in_a_sidecar, in_a_worker, two_vms_share_an_object,
                            handles_end_with_their_connection, handles_choose_their_node]}].

init_per_suite(Config) -> Config.
end_per_suite(Config) -> given:no_nodes(Config).

%% ---- one meaning in each place

in_a_daemon(_) ->
    Daemon = service:daemon(),
    Vm = service:vm([Daemon], []),
    ?ON(Vm, begin anywhere(), on_a_node() end),
    lists:foreach(fun target:stop/1, [Vm, Daemon]).

in_a_sidecar(_) ->
    places:vm(fun() -> service:start([{sidecar, native}]), anywhere(), on_a_node(), ok = service:stop() end).

in_a_worker(_) ->
    places:vm(fun() -> service:start([{size, 1}]), anywhere(), ok = service:stop() end).

anywhere() ->
    [begin apart(Case), await_objects(0) end
     || Case <- [fun a_handle_outlives_its_maker/0, fun a_close_ends_the_descendants/0,
                 fun an_echo_is_the_same_handle/0, fun dropped_handles_leave/0]].

on_a_node() ->
    [begin apart(Case), await_objects(0) end
     || Case <- [fun unread_results_leave/0, fun statements_take_turns/0, fun calls_share_rules/0,
                 fun a_close_waits_only_for_its_calls/0]].

open() -> call(open, [0, 0]).

a_handle_outlives_its_maker() ->
    Table = ets:new(handles, [public]),
    apart(fun() -> ets:insert(Table, {db, open()}) end),
    apart(fun() -> open(), ok end),
    await_objects(1),
    ?assertEqual(ok, call(step, [call(prepare, [ets:lookup_element(Table, db, 2), 0, 0]), 0, 0])).

a_close_ends_the_descendants() ->
    Db = open(),
    Statement = call(prepare, [Db, 0, 0]),
    ?assertEqual([ok, ok], [hermod:close(Db) || _ <- [1, 2]]),
    ?assertEqual({0, {error, closed}}, {call(count, []), call(step, [Statement, 0, 0])}),
    ?assertError(badarg, call(step, [open(), 0, 0])).

an_echo_is_the_same_handle() ->
    Term = #{db => [open()]},
    ?assertEqual(Term, call(echo, [Term])).

dropped_handles_leave() -> lists:foreach(fun(_) -> open() end, lists:seq(1, 2000)).

unread_results_leave() ->
    [begin
         Gate = service:gate(),
         {Caller, Monitor} = spawn_monitor(fun() -> call(open_after, [Gate], [{timeout, Ms}]) end),
         service:await_gate(Gate),
         _ = Ms =:= infinity andalso exit(Caller, kill),
         ?EXPECT({'DOWN', Monitor, _, _, _}),
         ok = file:delete(Gate),
         ok = call(block, [<<"/no/gate">>]) % an unmarked call waits for all parallel ones
     end || Ms <- [1000, infinity]].

statements_take_turns() ->
    Db = open(),
    Steps = [fun() -> call(step, [call(prepare, [Db, 0, 0]), 0, 10]) end || _ <- lists:seq(1, 8)],
    ?assertEqual([ok], lists:usort(service:together(Steps))).

calls_share_rules() ->
    {Rules, Gate} = {call(common, [0, 0]), service:gate()},
    First = async(fun() -> call(match_until, [Rules, Gate]) end),
    service:await_gate(Gate),
    ?assertEqual(2, call(match, [Rules, 0, 0])),
    ok = file:delete(Gate),
    1 = await(First).

a_close_waits_only_for_its_calls() ->
    {Db, Gate} = {open(), service:gate()},
    Statement = call(prepare, [Db, 0, 0]),
    Step = async(fun() -> call(step_until, [Statement, Gate]) end),
    service:await_gate(Gate),
    ?assertEqual({error, busy}, hermod:close(Db, 200)),
    ?assertEqual({{error, closed}, 2}, {call(step, [Statement, 0, 0]), call(count, [])}),
    ok = file:delete(Gate),
    ok = await(Step),
    await_objects(0),
    ?assertEqual(ok, hermod:close(Db)).

%% ---- several VMs and nodes

two_vms_share_an_object(_) ->
    #{node := Node} = Daemon = service:daemon(),
    [One, Other] = [service:vm([Daemon], []) || _ <- [1, 2]],
    Keep = fun() -> service:keep(call(common, [0, 0])) end,
    Use = fun() -> call(match, [service:kept(), 0, 0]) end,
    [target:on(Vm, Keep) || Vm <- [One, Other]],
    ?assertEqual(ok, ?ON(One, hermod:close(service:kept()))),
    ?assertEqual({error, closed}, target:on(Other, Use)),
    [target:on(Vm, Keep) || Vm <- [One, Other]],
    ?ON(One, service:keep([service:kept(), open()])),
    target:kill(One),
    ?ON(Other, await_objects(1)),
    ?assertEqual(1, target:on(Other, Use)),
    ?ON(Other, begin
        ?assertError({exception, {bad_result, _}, _}, erpc:call(Node, service, open, [0, 0])),
        ?assertEqual(1, call(count, []))
    end),
    lists:foreach(fun target:stop/1, [Other, Daemon]).

handles_end_with_their_connection(_) ->
    {Options, Node} = service:future_daemon(),
    Daemon = service:daemon(Options),
    Vm = service:vm([Daemon], []),
    IsStale = fun() -> ?ON(Vm, call(prepare, [service:kept(), 0, 0])) =:= {error, stale_handle} end,
    ?ON(Vm, begin service:keep(open()), disconnect_node(Node), await_objects(0) end),
    ?assert(IsStale()),
    ?assertEqual({error, stale_handle}, ?ON(Vm, hermod:close(service:kept()))),
    %% A running call holds the stop, and still gets its result.
    Gate = service:gate(),
    ?ON(Vm, service:keep(open())),
    Running = async(fun() -> ?ON(Vm, call(hold, [Gate])) end),
    service:await_gate(Gate),
    target:term(Daemon),
    target:wait(IsStale),
    ok = file:delete(Gate),
    ?assertEqual({ok, 0}, {await(Running), target:await_exit(Daemon)}),
    Next = service:daemon(Options),
    ?ON(Vm, [open() || _ <- lists:seq(1, 5)]),
    ?assert(IsStale()),
    lists:foreach(fun target:stop/1, [Vm, Next]).

handles_choose_their_node(_) ->
    [#{node := Left}, #{node := Right}] = Daemons = [service:daemon() || _ <- [1, 2]],
    Vm = service:vm(Daemons, []),
    ?ON(Vm, begin
        [A, B, C] = [call(open, [0, 0], [{node, Node}]) || Node <- [Left, Left, Right]],
        [?assertEqual(ok, call(copy, [A, B, 0, 0])) || _ <- lists:seq(1, 4)],
        ?assertEqual({error, different_workers}, call(copy, [A, C, 0, 0])),
        ?assertEqual({error, different_workers}, call(copy, [A, B, 0, 0], [{node, Right}]))
    end),
    lists:foreach(fun target:stop/1, [Vm | Daemons]).
