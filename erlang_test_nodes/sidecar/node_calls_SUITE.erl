%% Calls of typed functions through a child with the option `node' or `sidecar': timeouts, the choice
%% among several nodes, `after_start', and the stop of a node. The library is c_src/service.c.
-module(node_calls_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).
-import(service, [call/2, call/3, async/1, await/1, together/1]).

all() -> [{group, Group} || Group <- [requests, nodes], target:kind() =:= hermod].

groups() ->
    [{requests, [parallel], [timeouts_hold_while_a_node_is_blocked, limits_and_mistakes_raise,
                             a_timeout_and_an_exit_cancel, messages_precede_the_result, small_calls_pass_a_large_one,
                             large_arguments_take_turns, a_long_mailbox_costs_nothing,
                             calls_finish_when_the_child_stops, a_named_node_needs_no_child,
                             a_node_without_sessions_is_called]},
     {nodes, [parallel], [a_call_connects_or_fails_at_once, a_rolling_restart_fails_no_call,
                          a_frozen_node_attracts_no_calls, a_set_up_precedes_all_calls,
                          a_failed_set_up_is_repeated, a_set_up_ends_with_its_node,
                          a_paused_vm_holds_no_stop, a_stop_awaits_an_upload,
                          a_sidecar_starts_with_its_set_up, a_sidecar_leaves_no_route,
                          a_reloaded_function_takes_a_handle]}].

init_per_suite(Config) -> Config.
end_per_suite(Config) -> given:no_nodes(Config).

finish(Targets) -> lists:foreach(fun target:stop/1, Targets).

%% ---- one request

%% The node reads nothing, so the connection fills up. A call that has never left says so.
timeouts_hold_while_a_node_is_blocked(_) ->
    Journal = binary_to_list(service:gate()),
    Daemon = service:daemon(#{env => [{"SERVICE_JOURNAL", Journal}]}),
    Vm = service:vm([Daemon], []),
    ?ON(Vm, begin
        Gate = service:gate(),
        Ballast = binary:copy(<<0>>, 5000000),
        Blocker = async(fun() -> call(block, [Gate]) end),
        service:await_gate(Gate),
        Results = together([fun() -> {call(work, [Ballast, Id, 0], [{timeout, 500}]), Id} end
                            || Id <- lists:seq(1, 20)]),
        ?assertEqual([{error, busy}, {error, timeout}], lists:usort([Result || {Result, _} <- Results])),
        Patient = [async(fun() -> call(work, [Ballast, 0, 0]) end) || _ <- lists:seq(1, 20)],
        ok = file:delete(Gate),
        ?assertEqual([ok | lists:duplicate(20, 0)], lists:map(fun service:await/1, [Blocker | Patient])),
        0 = call(work, [<<>>, 100, 0]),
        Busy = [Id || {{error, busy}, Id} <- Results],
        ?assertEqual(Busy, Busy -- service_history:journal(Journal))
    end),
    finish([Vm, Daemon]).

limits_and_mistakes_raise(_) ->
    #{node := Node} = Daemon = service:daemon(#{args => ["--max-message", "1M"]}),
    Vm = service:vm([Daemon], []),
    ?ON(Vm, begin
        Deep = lists:foldl(fun(_, Inner) -> {Inner} end, leaf, lists:seq(1, 2000)),
        [begin
             ?assertError(system_limit, call(echo, [Deep], Options)),
             ?assertError(system_limit, call(echo, [binary:copy(<<0>>, 2000000)], Options)),
             ?assertError(bad_pattern, call(misspelt, [], Options)),
             ?assertError(badarg, call(missing, [], Options)),
             ?assertEqual(fine, call(echo, [fine], Options))
         end || Options <- [[], [{node, Node}, {name, no_child}]]],
        {error, timeout} = call(echo, [Deep], [{timeout, 0}]), % its refusal arrives during the next call
        ?assertEqual(0, call(work, [<<>>, 0, 100]))
    end),
    finish([Vm, Daemon]).

a_timeout_and_an_exit_cancel(_) ->
    Daemon = service:daemon(),
    Vm = service:vm([Daemon], []),
    ?ON(Vm, begin
        target:wait(fun() -> {error, timeout} = call(hang, [], [{timeout, 100}]), call(cancelled, []) > 0 end),
        Before = call(cancelled, []),
        target:wait(fun() ->
            {Caller, Monitor} = spawn_monitor(fun() -> call(hang, []) end),
            timer:kill_after(100, Caller),
            ?EXPECT({'DOWN', Monitor, _, _, killed}),
            call(cancelled, []) > Before
        end),
        ?assertEqual([], given:mailbox())
    end),
    finish([Vm, Daemon]).

%% This result has a handle, so it takes another way than the messages.
messages_precede_the_result(_) ->
    Daemon = service:daemon(),
    Vm = service:vm([Daemon], []),
    ?ON(Vm, begin
        ?assert(is_reference(call(report, [5000]))),
        ?assertEqual({messages, [{page, Page} || Page <- lists:seq(1, 5000)]}, process_info(self(), messages))
    end),
    finish([Vm, Daemon]).

%% Each small call begins after a tenth of the large message has passed, and must end before the rest has.
small_calls_pass_a_large_one(_) ->
    #{node := Node} = Daemon = service:daemon(),
    Vm = service:vm([Daemon], []),
    ?ON(Vm, begin
        Size = 50000000,
        Large = binary:copy(<<1>>, Size),
        {_, Port} = lists:keyfind(Node, 1, erlang:system_info(dist_ctrl)),
        Passes = fun(Counter) ->
            Count = fun() -> {ok, [{_, Bytes}]} = inet:getstat(Port, [Counter]), Bytes end,
            Before = Count(),
            Echo = async(fun() -> call(echo, [Large]) =:= Large end),
            Spin = fun Spin() -> Count() - Before > Size div 10 orelse Spin() end,
            true = Spin(),
            0 = call(cancelled, []),
            Passed = Count() - Before,
            await(Echo) andalso Passed < Size
        end,
        [target:wait(fun() -> Passes(Counter) end) || Counter <- [send_oct, recv_oct]],
        Self = self(),
        ?assertEqual(Self, call(caller, [Large]))
    end),
    finish([Vm, Daemon]).

%% The limit also holds for the sum of the messages that a node has received in part.
large_arguments_take_turns(_) ->
    Daemon = service:daemon(#{args => ["--max-message", "16M"]}),
    Vm = service:vm([Daemon], []),
    ?ON(Vm, begin
        Large = binary:copy(<<1>>, 15000000),
        ?assertEqual([0], lists:usort(together([fun() -> call(work, [Large, 0, 0]) end || _ <- lists:seq(1, 6)])))
    end),
    finish([Vm, Daemon]).

%% A server that is behind must not search its backlog in each call. A search costs a reduction for each message.
a_long_mailbox_costs_nothing(_) ->
    Daemon = service:daemon(),
    Vm = service:vm([Daemon], []),
    Waiting = 50000,
    Cost = fun(Bytes, Timeout) ->
        Ballast = binary:copy(<<0>>, Bytes),
        call(work, [Ballast, 0, 0], [{timeout, Timeout}]), % loading a module searches the mailbox too
        service:apart(fun() ->
            process_flag(message_queue_data, off_heap),
            [self() ! Number || Number <- lists:seq(1, Waiting)],
            garbage_collect(),
            {reductions, Before} = process_info(self(), reductions),
            Result = call(work, [Ballast, 0, 0], [{timeout, Timeout}]),
            {Result, element(2, process_info(self(), reductions)) - Before}
        end)
    end,
    [?assertMatch({0, Reductions} when Reductions < Waiting, ?ON(Vm, Cost(Bytes, ?PATIENCE))) || Bytes <- [0, 2000000]],
    target:sigstop(Daemon),
    ?ON(Vm, begin
        target:wait(fun() -> call(work, [binary:copy(<<0>>, 20000000), 0, 0], [{timeout, 200}]) =:= {error, busy} end),
        ?assertMatch({{error, busy}, Reductions} when Reductions < Waiting, Cost(0, 50))
    end),
    finish([Vm, Daemon]).

calls_finish_when_the_child_stops(_) ->
    Daemon = service:daemon(),
    Vm = service:vm([Daemon], []),
    ?ON(Vm, begin
        Gate = service:gate(),
        Running = async(fun() -> call(hold, [Gate]) end),
        service:await_gate(Gate),
        ok = service:stop(),
        ?assertEqual({error, not_started}, call(count, [])),
        ok = file:delete(Gate),
        ?assertEqual(ok, await(Running))
    end),
    finish([Vm, Daemon]).

%% The suspended registry still has the route of the child that has exited.
a_named_node_needs_no_child(_) ->
    #{node := Node} = Daemon = service:daemon(),
    Vm = service:vm(),
    ?ON(Vm, begin
        [begin
             service:start([{node, Node}]),
             Count = call(count, []),
             Earlier = #{owner := Child} = hermod_node_call:route(service, service, Node, []),
             ok = sys:suspend(hermod_registry),
             Stop(Child),
             ?assertEqual(undefined, hermod_nodes:find(service)),
             ?assertEqual(Count, call(count, [], [{node, Node}])),
             ?assertEqual({ok, Count}, hermod_node_call:call(Earlier, count, [], default)),
             ok = sys:resume(hermod_registry)
         end || Stop <- [fun(_) -> ok = service:stop() end, fun(Pid) -> exit(Pid, kill) end]]
    end),
    finish([Vm, Daemon]).

%% A BEAM offers no session, and neither does a daemon of 0.14.
a_node_without_sessions_is_called(_) ->
    #{node := Plain} = Peer = target:start_peer(#{host => "localhost"}),
    #{node := Strict} = Daemon = service:daemon(#{args => ["--deny-rpc", "service"]}),
    Vm = service:vm(),
    ?ON(Vm, begin
        service:start([{node, Plain}, {module, erlang}]),
        ?assertEqual({ok, 7}, hermod:call(service, abs, [-7])),
        ?assertEqual([Plain], service:ready()),
        ok = service:stop(),
        service:start([{node, Strict}]),
        ?assertError(badarg, call(count, [])),
        ?assertMatch(#{programs := [#{node := Strict, ready := false}]}, hermod:info(service))
    end),
    finish([Vm, Peer, Daemon]).

%% ---- several nodes

a_call_connects_or_fails_at_once(_) ->
    [{Options, Node}, {_, Absent}] = [service:future_daemon() || _ <- [1, 2]],
    Vm = service:vm(),
    Count = fun() -> ?ON(Vm, call(count, [], [{timeout, infinity}])) end,
    ?ON(Vm, service:start([{node, [Node, Absent]}])),
    [begin
         ?assertEqual({error, disconnected}, Count()),
         Daemon = service:daemon(Options),
         ?assertEqual(0, Count()),
         ?assertEqual({error, disconnected}, ?ON(Vm, call(count, [], [{node, Absent}]))),
         ?ON(Vm, disconnect_node(Node)),
         ?assertEqual(0, Count()),
         target:stop(Daemon)
     end || _ <- [1, 2]],
    finish([Vm]).

a_rolling_restart_fails_no_call(_) ->
    {Options, Nodes} = lists:unzip([service:future_daemon() || _ <- [1, 2]]),
    Daemons = lists:map(fun service:daemon/1, Options),
    Vm = service:vm(Daemons, [{after_start, {service, call, [load, [50]]}}]),
    Callers = ?ON(Vm, [spawn(fun() -> keep_calling(#{}) end) || _ <- lists:seq(1, 8)]),
    Restart = fun(Old, Own) -> target:stop(Old), New = service:daemon(Own), ?ON(Vm, service:await_ready(Nodes)), New end,
    Restarted = lists:zipwith(Restart, Daemons, Options),
    Results = ?ON(Vm, [begin Caller ! {stop, self()}, ?EXPECT({results, Seen}, maps:keys(Seen)) end || Caller <- Callers]),
    ?assertEqual([[1]], lists:usort(Results)), % each call has met a daemon with one set-up
    finish([Vm | Restarted]).

keep_calling(Seen) ->
    More = Seen#{call(work, [<<>>, 0, 2]) => []},
    receive {stop, Pid} -> Pid ! {results, More} after 0 -> keep_calling(More) end.

a_frozen_node_attracts_no_calls(_) ->
    [#{node := Cold} = Frozen, #{ospid := Warm}] = Daemons = [service:daemon() || _ <- [1, 2]],
    Vm = service:vm(Daemons, []),
    Reached = fun(Count) -> ?ON(Vm, lists:usort([call(os_pid, []) || _ <- lists:seq(1, Count)])) end,
    ?assertMatch([_, _], Reached(2)),
    target:sigstop(Frozen),
    ?assertEqual({error, timeout}, ?ON(Vm, call(os_pid, [], [{node, Cold}, {timeout, 50}]))),
    ?assertEqual([Warm], Reached(50)),
    %% The frozen node now has fewer calls than the other, but its connection is full.
    ?ON(Vm, begin
        Fill = fun() -> call(work, [binary:copy(<<0>>, 20000000), 0, 0], [{node, Cold}, {timeout, 200}]) end,
        target:wait(fun() -> Fill() =:= {error, busy} end),
        ?assertEqual([0], lists:usort(together([fun() -> call(work, [<<>>, 0, 50]) end || _ <- lists:seq(1, 20)])))
    end),
    target:sigcont(Frozen),
    target:wait(fun() -> length(Reached(2)) =:= 2 end),
    finish([Vm | Daemons]).

%% The set-up's own call outlasts the child's timeout, and comes from a process that it has started.
a_set_up_precedes_all_calls(_) ->
    #{node := Node} = Daemon = service:daemon(),
    Vm = service:vm(),
    ?ON(Vm, begin
        Gate = service:gate(),
        SetUp = fun() -> service:apart(fun() -> ok = call(hold, [Gate]), call(load, [0]) end) end,
        service:start([{node, Node}, {timeout, 100}, {after_start, {erlang, apply, [SetUp, []]}}]),
        service:await_gate(Gate),
        Early = async(fun() -> call(work, [<<>>, 0, 0], [{timeout, ?PATIENCE}]) end),
        [?assertEqual({error, busy}, call(count, [])) || _ <- [1, 2]],
        ?assertMatch(#{programs := [#{node := Node, ready := false}]}, hermod:info(service)),
        ok = file:delete(Gate),
        ?assertEqual(1, await(Early)),
        disconnect_node(Node),
        service:await_gate(Gate),
        ok = file:delete(Gate),
        ?assertEqual(2, call(work, [<<>>, 0, 0], [{timeout, ?PATIENCE}]))
    end),
    finish([Vm, Daemon]).

a_failed_set_up_is_repeated(_) ->
    #{node := Node} = Daemon = service:daemon(),
    Vm = service:vm(),
    ?ON(Vm, begin
        Test = self(),
        ok = logger:add_handler(?MODULE, unruly, #{config => Test}),
        SetUp = fun() -> Test ! {attempt, self()}, ?EXPECT({result, Result}, Result) end,
        service:start([{node, Node}, {after_start, {erlang, apply, [SetUp, []]}}]),
        Began = erlang:monotonic_time(millisecond),
        Callers = [async(fun Call() -> case call(count, []) of {error, load_failed} -> timer:sleep(5), Call(); Other -> Other end end)],
        [receive {attempt, Pid} -> Pid ! {result, Result} end || Result <- [{error, no_rules}, {error, no_rules}, ok]],
        ?assertEqual([0], lists:map(fun service:await/1, Callers)),
        ?assert(erlang:monotonic_time(millisecond) - Began >= 200 + 400), % the calls have cut no pause short
        ?assertMatch([_], [Text || {logged, Text} <- given:mailbox(), string:find(Text, "no_rules") =/= nomatch])
    end),
    finish([Vm, Daemon]).

%% The running call delays the stop. Meanwhile, the set-up's next call must not go to the other daemon.
a_set_up_ends_with_its_node(_) ->
    [#{ospid := Leaving} = First, #{node := Staying} = Second] = [service:daemon() || _ <- [1, 2]],
    Vm = service:vm(),
    Gate = service:gate(),
    ?ON(Vm, begin
        Load = fun() ->
            register(set_up, self()),
            async(fun() -> call(hold, [Gate]) end),
            receive load -> call(load, [0]) end
        end,
        SetUp = fun() -> call(os_pid, []) =:= Leaving andalso Load() end,
        service:start([{node, [map_get(node, First), Staying]}, {after_start, {erlang, apply, [SetUp, []]}}]),
        service:await_ready([Staying])
    end),
    service:await_gate(Gate),
    target:term(First),
    ?ON(Vm, begin
        target:wait(fun() -> length(map_get(programs, hermod:info(service))) =:= 1 end),
        Monitor = monitor(process, set_up),
        {set_up, node()} ! load,
        ?EXPECT({'DOWN', Monitor, _, _, _}),
        ?assertEqual(0, call(work, [<<>>, 0, 0]))
    end),
    ok = file:delete(Gate),
    ?assertEqual(0, target:await_exit(First)),
    finish([Vm, Second]).

a_paused_vm_holds_no_stop(_) ->
    Daemon = service:daemon(),
    Vm = service:vm([Daemon], []),
    target:sigstop(Vm),
    ?assertEqual(0, target:shutdown(Daemon)),
    ?assertEqual([], [Line || Line <- target:lines(Daemon), re:run(Line, "node.unfinished|node.drain") =/= nomatch]),
    finish([Vm]).

%% A suspended courier stands for a slow network. The delay exceeds the second that a silent VM gets.
a_stop_awaits_an_upload(_) ->
    Daemon = service:daemon(),
    Vm = service:vm([Daemon], []),
    Caller = ?ON(Vm, begin
        {ok, [#{large_courier := Courier} = Link]} = hermod_nodes:choose(hermod_nodes:find(service), []),
        Slow = fun() ->
            erlang:suspend_process(Courier),
            Upload = async(fun() -> call(work, [binary:copy(<<1>>, 2000000), 0, 0]) end),
            target:wait(fun() -> hermod_node_link:state(Link) =:= ending end),
            timer:sleep(1300),
            erlang:resume_process(Courier),
            Result = await(Upload),
            ?EXPECT({result, Pid}, Pid ! {result, Result})
        end,
        Started = spawn(Slow),
        target:wait(fun() -> process_info(Courier, message_queue_len) =:= {message_queue_len, 1} end),
        Started
    end),
    ?assertEqual(0, target:shutdown(Daemon)),
    ?assertEqual(0, ?ON(Vm, begin Caller ! {result, self()}, ?EXPECT({result, Answer}, Answer) end)),
    finish([Vm]).

%% ---- a sidecar

sidecar(Options) -> hermod:child_spec(service:options([{sidecar, native} | Options])).

a_sidecar_starts_with_its_set_up(_) ->
    places:vm(fun() ->
        {ok, Top} = supervisor:start_link(places, [sidecar([{after_start, {service, call, [load, [100]]}}])]),
        Node = hermod:sidecar(native),
        [begin
             ?assertMatch(#{programs := [#{node := Node, ready := true}]}, hermod:info(service)),
             ?assertEqual(1, call(work, [<<>>, 0, 0])),
             ok = hermod:restart(service)
         end || _ <- [1, 2]],
        ok = gen_server:stop(Top),
        [?assertMatch({error, {shutdown, {failed_to_start_child, _, {after_start, _}}}},
                      supervisor:start_link(places, [sidecar([{after_start, SetUp} | More])]))
         || {SetUp, More} <- [{{erlang, error, [no_rules]}, []}, {{service, call, [crash, []]}, []},
                              {{timer, sleep, [infinity]}, [{start_timeout, 2000}]}]]
    end).

a_sidecar_leaves_no_route(_) ->
    places:vm(fun() ->
        {ok, First} = supervisor:start_link(places, [sidecar([{timeout, 1}])]),
        ok = gen_server:stop(First),
        ?assertEqual({error, not_started}, call(count, [])),
        {ok, Second} = supervisor:start_link(places, [(sidecar([]))#{restart => temporary}]),
        ?assertEqual(0, call(work, [<<>>, 0, 50])),
        ?assertEqual({error, disconnected}, call(crash, [])),
        ?assertEqual({error, not_started}, call(count, [], [{timeout, infinity}])),
        ok = gen_server:stop(Second),
        ServersOnly = [{name, bare}, {sidecar, bare}, {load, target:fixture("finisher.so")}],
        [ok = gen_server:stop(element(2, {ok, _} = supervisor:start_link(places, [Child])))
         || Child <- [hermod:child_spec(ServersOnly), sidecar([{deny_rpc, "service"}])]]
    end).

%% The first file declares that the function takes no handle.
a_reloaded_function_takes_a_handle(_) ->
    File = binary_to_list(service:gate()) ++ ".so",
    {ok, New} = file:read_file(target:fixture("service.so")),
    Old = binary:replace(New, <<"DEF(int, match, (rules,">>, <<"DEF(int, match, (int64,">>, [global]),
    ?assertNotEqual(New, Old),
    ok = file:write_file(File, Old),
    places:vm(fun() ->
        {ok, Top} = supervisor:start_link(places, [sidecar([{load, File}])]),
        ok = file:delete(File),
        {ok, _} = file:copy(target:fixture("service.so"), File),
        ok = hermod:reload(File),
        ?assertEqual(1, call(match, [call(common, [0, 0]), 0, 0])),
        ok = gen_server:stop(Top)
    end).
