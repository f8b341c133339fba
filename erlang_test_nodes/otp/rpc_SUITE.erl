%% rpc, erpc and remote spawn: the functions that tools and operators call.
-module(rpc_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

all() ->
    [node_and_nodes, registered, whereis_, processes_, process_info_list, process_info_items, is_process_alive_, system_info,
     memory, statistics, undef, badarg, erpc_undef, erpc_forms, rpc_forms, multicall, casts, spawn_undef, dead_and_unknown,
     caller_that_dies, many_callers, spawn_by_name, timers_by_name, error_by_name, node_monitors, node_monitor_options,
     bad_node_monitor_options, spawn_on_a_node, output_of_erl_call]
        ++ case target:kind() of hermod -> [rex_comes_back, iex_finds_no_shell]; beam -> [] end.

init_per_suite(C) -> given:nodes(C).
end_per_suite(C) -> given:no_nodes(C).

node_and_nodes(C) ->
    N = given:target(C),
    #{node := P2} = given:peer(2, C),
    ?ON(given:peer(2, C), pong = net_adm:ping(N)),
    ?ON(given:peer(C), begin
        N = rpc:call(N, erlang, node, []),
        N = erpc:call(N, erlang, node, []),
        [?assert(lists:member(X, rpc:call(N, erlang, nodes, A))) || X <- [node(), P2], A <- [[], [visible], [connected]]],
        ?assertEqual([N], rpc:call(N, erlang, nodes, [this])),
        ?assertEqual([], rpc:call(N, erlang, nodes, [hidden]))
    end).

%% IEx.pry makes this call on every visible node, and crashes if it fails.
-spec iex_finds_no_shell([term()]) -> ok.
iex_finds_no_shell(Config) ->
    Call = fun(Node, Function) ->
        ?ON(given:peer(Config), rpc:call(Node, 'Elixir.IEx.Broker', Function, []))
    end,
    ?assertEqual(nil, Call(given:target(Config), shell)),
    #{node := Allowing} = First = target:start(#{hidden => true, args => ["--allow-rpc", "lists"]}),
    ?assertEqual(nil, Call(Allowing, shell)),
    ?assertMatch({badrpc, {'EXIT', {undef, _}}}, Call(Allowing, module_info)),
    target:stop(First),
    #{node := Denying} = Second = target:start(#{hidden => true, args => ["--deny-rpc", "*"]}),
    ?assertMatch({badrpc, {'EXIT', {undef, _}}}, Call(Denying, shell)),
    target:stop(Second).

registered(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        Names = rpc:call(N, erlang, registered, []),
        [?assert(lists:member(X, Names), X) || X <- [subject, net_kernel, rex, global_name_server]]
    end).

whereis_(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        Pid = rpc:call(N, erlang, whereis, [subject]),
        N = node(Pid),
        found = given:call(Pid, {echo, found}),
        undefined = rpc:call(N, erlang, whereis, [nobody])
    end).

processes_(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        Pid = given:child(N),
        Before = rpc:call(N, erlang, processes, []),
        ?assert(lists:all(fun(P) -> is_pid(P) andalso node(P) =:= N end, Before)),
        ?assert(lists:member(Pid, Before)),
        ?assert(lists:member(rpc:call(N, erlang, whereis, [subject]), Before)),
        ok = gen_server:stop(Pid),
        ?assertNot(lists:member(Pid, rpc:call(N, erlang, processes, [])))
    end).

process_info_list(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        Pid = rpc:call(N, erlang, whereis, [subject]),
        Info = rpc:call(N, erlang, process_info, [Pid]),
        ?assertEqual(subject, proplists:get_value(registered_name, Info)),
        ?assertEqual(0, proplists:get_value(message_queue_len, Info)),
        ?assert(is_atom(proplists:get_value(status, Info))),
        ?assertEqual(false, proplists:get_value(trap_exit, Info)),
        ?assert(is_pid(proplists:get_value(group_leader, Info))),
        ?assert(is_list(proplists:get_value(links, Info))),
        [?assert(is_integer(proplists:get_value(K, Info)), K) || K <- [reductions, total_heap_size]]
    end).

process_info_items(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        Pid = rpc:call(N, erlang, whereis, [subject]),
        {registered_name, subject} = rpc:call(N, erlang, process_info, [Pid, registered_name]),
        {message_queue_len, 0} = rpc:call(N, erlang, process_info, [Pid, message_queue_len]),
        [{message_queue_len, 0}, {registered_name, subject}] =
            rpc:call(N, erlang, process_info, [Pid, [message_queue_len, registered_name]]),
        {memory, M} = rpc:call(N, erlang, process_info, [Pid, memory]),
        ?assert(is_integer(M) andalso M > 0),
        Child = given:child(N),
        [] = rpc:call(N, erlang, process_info, [Child, registered_name]),
        link(Child),
        Me = self(),
        {links, [Me]} = rpc:call(N, erlang, process_info, [Child, links]),
        Ref = monitor(process, Child),
        {monitored_by, [Me]} = rpc:call(N, erlang, process_info, [Child, monitored_by]),
        demonitor(Ref),
        given:call(Child, {monitor, Me}),
        {monitors, [{process, Me}]} = rpc:call(N, erlang, process_info, [Child, monitors]),
        unlink(Child),
        ok = gen_server:stop(Child),
        undefined = rpc:call(N, erlang, process_info, [Child]),
        undefined = rpc:call(N, erlang, process_info, [Child, message_queue_len])
    end).

is_process_alive_(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        Pid = given:child(N),
        true = rpc:call(N, erlang, is_process_alive, [Pid]),
        ok = gen_server:stop(Pid),
        false = rpc:call(N, erlang, is_process_alive, [Pid])
    end).

system_info(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        Release = rpc:call(N, erlang, system_info, [otp_release]),
        ?assert(list_to_integer(Release) >= 25),
        [?assert(io_lib:printable_list(rpc:call(N, erlang, system_info, [K])), K) || K <- [version, system_version, system_architecture]],
        [?assert(is_integer(rpc:call(N, erlang, system_info, [K])), K) ||
            K <- [process_count, process_limit, schedulers, schedulers_online, logical_processors, wordsize]],
        {badrpc, {'EXIT', {badarg, _}}} = rpc:call(N, erlang, system_info, [no_such_item])
    end).

memory(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        All = rpc:call(N, erlang, memory, []),
        [?assert(is_integer(proplists:get_value(K, All)), K) ||
            K <- [total, processes, processes_used, system, atom, atom_used, binary, code, ets]],
        ?assert(proplists:get_value(total, All) > 0),
        ?assert(is_integer(rpc:call(N, erlang, memory, [total])))
    end).

statistics(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        [begin
             {Total, Since} = rpc:call(N, erlang, statistics, [K]),
             ?assert(is_integer(Total) andalso is_integer(Since), K)
         end || K <- [runtime, wall_clock, reductions]],
        {{input, I}, {output, O}} = rpc:call(N, erlang, statistics, [io]),
        ?assert(is_integer(I) andalso is_integer(O)),
        ?assert(is_integer(rpc:call(N, erlang, statistics, [run_queue]))),
        {W1, _} = rpc:call(N, erlang, statistics, [wall_clock]),
        {W2, _} = target:wait(fun() -> {W, _} = R = rpc:call(N, erlang, statistics, [wall_clock]), W > W1 andalso {true, R} end),
        ?assert(W2 > W1)
    end).

undef(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        {badrpc, {'EXIT', {undef, [{no_such_module, f, [], _} | _]}}} = rpc:call(N, no_such_module, f, []),
        {badrpc, {'EXIT', {undef, [{no_such_module, f, [1, "x"], _} | _]}}} = rpc:call(N, no_such_module, f, [1, "x"]),
        {badrpc, {'EXIT', {undef, [{erlang, no_such_function, [], _} | _]}}} = rpc:call(N, erlang, no_such_function, []),
        {badrpc, {'EXIT', {undef, [{erlang, node, [1, 2, 3], _} | _]}}} = rpc:call(N, erlang, node, [1, 2, 3])
    end).

badarg(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        {badrpc, {'EXIT', {badarg, _}}} = rpc:call(N, erlang, whereis, ["no atom"]),
        {badrpc, {'EXIT', {badarg, _}}} = rpc:call(N, erlang, process_info, [self()]),
        {badrpc, {'EXIT', {badarg, _}}} = rpc:call(N, erlang, is_process_alive, [x]),
        {badrpc, {'EXIT', {badarg, _}}} = rpc:call(N, erlang, process_info, [rpc:call(N, erlang, whereis, [subject]), no_item]),
        {badrpc, {'EXIT', {badarg, _}}} = rpc:call(N, erlang, nodes, [no_kind]),
        ?assertMatch({badrpc, {'EXIT', {_, _}}}, rpc:call(N, erlang, memory, [no_kind])),
        {badrpc, {'EXIT', {badarg, _}}} = rpc:call(N, erlang, statistics, [no_kind])
    end).

erpc_undef(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        ?assertError({exception, undef, [{no_such_module, f, [a, b], _} | _]}, erpc:call(N, no_such_module, f, [a, b])),
        ?assertError({exception, badarg, [_ | _]}, erpc:call(N, erlang, whereis, ["no atom"]))
    end).

erpc_forms(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        N = erpc:call(N, erlang, node, [], 30000),
        Id = erpc:send_request(N, erlang, node, []),
        {response, N} = erpc:wait_response(Id, 30000),
        Ids = [erpc:send_request(N, erlang, whereis, [X]) || X <- [subject, nobody]],
        [Pid, undefined] = [erpc:receive_response(I, 30000) || I <- Ids],
        N = node(Pid),
        [{ok, N}, {ok, Me}] = erpc:multicall([N, node()], erlang, node, []),
        Me = node(),
        ok = erpc:multicast([N], erlang, node, []),
        ?assertEqual([], given:mailbox())
    end).

rpc_forms(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        Key = rpc:async_call(N, erlang, node, []),
        N = rpc:yield(Key),
        N = rpc:block_call(N, erlang, node, []),
        N = rpc:call(N, erlang, node, [], 30000),
        Nodes = [rpc:call(N, erlang, node, []) || _ <- lists:seq(1, 50)],
        [N] = lists:usort(Nodes)
    end).

multicall(C) ->
    N = given:target(C),
    #{node := P2} = given:peer(2, C),
    ?ON(given:peer(C), begin
        Gone = list_to_atom("gone@" ++ tl(string:find(atom_to_list(node()), "@"))),
        {[N, P2], [Gone]} = rpc:multicall([N, Gone, P2], erlang, node, [], 30000),
        {[{badrpc, {'EXIT', {undef, _}}}], []} = rpc:multicall([N], no_such_module, f, [], 30000)
    end).

casts(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        true = rpc:cast(N, erlang, node, []),
        true = rpc:cast(N, no_such_module, f, []),
        ok = erpc:cast(N, erlang, node, []),
        ok = erpc:cast(N, no_such_module, f, []),
        N = rpc:call(N, erlang, node, []),
        ?assertEqual([], given:mailbox())
    end).

%% The function does not exist, so the process that was to run it exits with undef.
spawn_undef(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        process_flag(trap_exit, true),
        {Pid, Ref} = spawn_monitor(N, no_such_module, f, [x]),
        ?EXPECT({'DOWN', Ref, process, Pid, {undef, [{no_such_module, f, [x], []}]}}),
        Linked = spawn_link(N, no_such_module, f, []),
        ?EXPECT({'EXIT', Linked, {undef, [{no_such_module, f, [], []}]}}),
        N = node(spawn(N, no_such_module, f, [])),
        Req = spawn_request(N, no_such_module, f, [], [monitor, {reply_tag, tag}]),
        ?EXPECT({tag, Req, ok, _}),
        ?EXPECT({'DOWN', Req, process, _, {undef, _}}),
        alive = given:call(N, {echo, alive})
    end).

dead_and_unknown(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        Gone = list_to_atom("gone@" ++ tl(string:find(atom_to_list(N), "@"))),
        {badrpc, nodedown} = rpc:call(Gone, erlang, node, []),
        ?assertError({erpc, noconnection}, erpc:call(Gone, erlang, node, []))
    end).

%% Callers that are killed during a call do not affect the next caller.
caller_that_dies(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        Pids = [spawn(fun Loop() -> rpc:call(N, erlang, processes, []), Loop() end) || _ <- lists:seq(1, 10)],
        [N = rpc:call(N, erlang, node, []) || _ <- lists:seq(1, 20)],
        [exit(P, kill) || P <- Pids],
        N = rpc:call(N, erlang, node, [])
    end).

many_callers(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        Me = self(),
        [spawn_link(fun() -> [N = erpc:call(N, erlang, node, []) || _ <- lists:seq(1, 20)], Me ! {done, I} end)
         || I <- lists:seq(1, 50)],
        [?EXPECT({done, I}) || I <- lists:seq(1, 50)]
    end).

%% Hermod only: a BEAM halts when its rex exits.
rex_comes_back(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        Old = rpc:call(N, erlang, whereis, [rex]),
        exit(Old, kill),
        ok = given:gone(Old),
        target:wait(fun() ->
            New = rpc:call(N, erlang, whereis, [rex]),
            is_pid(New) andalso New =/= Old
        end),
        N = rpc:block_call(N, erlang, node, [])
    end).

-spec spawn_by_name(list()) -> term().
spawn_by_name(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        Send = fun(Tag) -> [erlang, send, [self(), Tag]] end,
        [begin
             Pid = case rpc:call(N, erlang, F, Before ++ Send(F) ++ After) of {P, Ref} when is_reference(Ref) -> P; P -> P end,
             ?assertEqual({F, N}, {F, is_pid(Pid) andalso node(Pid)}),
             ?EXPECT(F)
         end
         || {F, Before, After} <- [{spawn, [], []}, {spawn, [N], []}, {spawn_monitor, [], []}, {spawn_opt, [], [[]]}, {spawn_opt, [], [[monitor]]}]],
        %% A linked process exits with the call.
        [begin
             Linked = rpc:call(N, erlang, spawn_link, Before ++ [timer, sleep, [infinity]]),
             Monitor = monitor(process, Linked),
             ?EXPECT({'DOWN', Monitor, process, Linked, _})
         end || Before <- [[], [N]]],
        {badrpc, {'EXIT', {badarg, _}}} = rpc:call(N, erlang, spawn, [erlang, node, no_list])
    end).

-spec timers_by_name(list()) -> term().
timers_by_name(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        {ok, _} = rpc:call(N, timer, apply_after, [1, erlang, send, [self(), applied]]),
        ?EXPECT(applied),
        {ok, _} = rpc:call(N, timer, send_after, [1, self(), sent]),
        ?EXPECT(sent)
    end).

-spec error_by_name(list()) -> term().
error_by_name(C) ->
    N = given:target(C),
    ?ON(given:peer(C), ?assertMatch({badrpc, {'EXIT', {why, [{erlang, error, [why], _}]}}}, rpc:call(N, erlang, error, [why]))).

-spec typed(string(), list()) -> function().
typed(Text, Bindings) ->
    {ok, Tokens, _} = erl_scan:string("fun() -> " ++ Text ++ " end."),
    {ok, [Form]} = erl_parse:parse_exprs(Tokens),
    {value, Fun, _} = erl_eval:expr(Form, orddict:from_list(Bindings)),
    Fun.

-spec node_monitors(list()) -> term().
node_monitors(C) ->
    N = given:target(C),
    #{node := Other} = Peer = target:start_peer(#{hidden => true}),
    try
        ?ON(given:peer(C), begin
            ok = rpc:call(N, net_kernel, monitor_nodes, [true]),
            true = rpc:call(N, erlang, monitor_node, [node(), true]),
            true = rpc:call(N, erlang, monitor_node, [N, true]),
            {badrpc, {'EXIT', {badarg, _}}} = rpc:call(N, erlang, monitor_node, [node(), perhaps]),
            Run = fun(Text) -> erpc:call(N, typed(Text, [{'Other', Other}, {'Nobody', list_to_atom("nobody@" ++ target:host())}]), 20000) end,
            down = Run("monitor_node(Nobody, true), receive {nodedown, Nobody} -> down end"),
            %% It connects, each monitor fires once, and `false' turns off one.
            [] = Run("[monitor_node(Other, On) || On <- [true, true, true, false]], Other = erpc:call(Other, erlang, node, []),"
                     "disconnect_node(Other), [receive {nodedown, Other} -> ok end || _ <- [1, 2]], self() ! last, receive last -> []; X -> X end")
        end)
    after target:stop(Peer) end,
    Watcher = ?ON(given:peer(C), begin
        Pid = spawn(N, typed("ok = net_kernel:monitor_nodes(true), Me ! watching, receive {nodeup, New} -> ok end,"
                             "receive {nodedown, New} -> ok end, receive {ask, From} -> From ! {came_and_went, New} end", [{'Me', self()}])),
        ?EXPECT(watching),
        Pid
    end),
    #{node := New} = Visitor = target:start_peer(),
    try ?ON(Visitor, pong = net_adm:ping(N)) after target:stop(Visitor) end,
    ?ON(given:peer(C), begin Watcher ! {ask, self()}, ?EXPECT({came_and_went, New}) end).

%% Each watcher has its own calls of monitor_nodes/2. A visible node is disconnected, then a hidden one is killed.
-spec node_monitor_options(list()) -> term().
node_monitor_options(_) ->
    #{node := N} = T = target:start(#{}),
    #{node := V} = Visible = target:start_peer(),
    #{node := H} = Hidden = target:start_peer(#{hidden => true}),
    Plain = [{nodeup, V}, {nodedown, V}],
    Cases = [{[{true, []}], Plain},
             {[{true, []}, {true, []}], [{nodeup, V}, {nodeup, V}, {nodedown, V}, {nodedown, V}]},
             {[{true, []}, {true, []}, {false, []}], []},
             {[{true, []}, {true, [nodedown_reason]}, {false, [nodedown_reason]}, {false, #{}}, {false, [{node_type, visible}]}], Plain},
             {[{true, #{nodedown_reason => false}}], [{nodeup, V, #{}}, {nodedown, V, #{}}]},
             {[{true, [nodedown_reason]}], [{nodeup, V, []}, {nodedown, V, [{nodedown_reason, disconnect}]}]},
             {[{true, [{node_type, visible}]}], [{nodeup, V, [{node_type, visible}]}, {nodedown, V, [{node_type, visible}]}]},
             {[{true, [{node_type, hidden}, nodedown_reason]}],
              [{nodeup, H, [{node_type, hidden}]}, {nodedown, H, [{nodedown_reason, connection_closed}, {node_type, hidden}]}]},
             {[{true, #{node_type => all, nodedown_reason => true}}],
              [{nodeup, V, #{node_type => visible}}, {nodedown, V, #{node_type => visible, nodedown_reason => disconnect}},
               {nodeup, H, #{node_type => hidden}}, {nodedown, H, #{node_type => hidden, nodedown_reason => connection_closed}}]}],
    %% A hidden observer does not make the visible node connect again.
    Observer = target:start_peer(#{hidden => true}),
    Watch = "[ok = net_kernel:monitor_nodes(On, Options) || {On, Options} <- Calls], Me ! watching,"
            "News = [receive M when element(1, M) =/= ask -> M end || _ <- Expected],"
            "receive {ask, From} -> From ! {self(), News ++ receive More -> [More] after 0 -> [] end} end",
    try
        Watchers = ?ON(Observer, [begin
            Pid = spawn(N, typed(Watch, [{'Me', self()}, {'Calls', Calls}, {'Expected', Expected}])),
            ?EXPECT(watching),
            {Pid, Expected}
        end || {Calls, Expected} <- Cases]),
        ?ON(Visible, begin pong = net_adm:ping(N), given:settled(N), application:set_env(kernel, dist_auto_connect, never) end),
        ?ON(Observer, true = erpc:call(N, erlang, disconnect_node, [V])),
        ?ON(Hidden, pong = net_adm:ping(N)),
        target:kill(Hidden),
        ?ON(Observer, begin
            target:wait(fun() -> erpc:call(N, erlang, nodes, [connected]) =:= [node()] end),
            [begin Pid ! {ask, self()}, ?assertEqual(Expected, ?EXPECT({Pid, News}, News)) end || {Pid, Expected} <- Watchers]
        end)
    after [target:stop(X) || X <- [Observer, Visible, Hidden, T]] end.

-spec bad_node_monitor_options(list()) -> term().
bad_node_monitor_options(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        [?assertEqual(net_kernel:monitor_nodes(On, Options), erpc:call(N, net_kernel, monitor_nodes, [On, Options]))
         || {On, Options} <- [{perhaps, []}, {true, other}, {true, [other, nodedown_reason]}, {true, [{node_type, other}]},
                              {true, [{node_type, all}, {node_type, hidden}]}, {true, #{other => 1}}, {true, #{node_type => other}},
                              {true, #{nodedown_reason => 1}}]],
        [{badrpc, {'EXIT', {badarg, _}}} = rpc:call(N, erlang, monitor_node, [node(), true, Options]) || Options <- [other, [other]]],
        Text = "[erlang:monitor_node(Nobody, true, Options) || Options <- [[], [allow_passive_connect]]],"
               "[receive {nodedown, Nobody} -> down end || _ <- [1, 2]]",
        [down, down] = erpc:call(N, typed(Text, [{'Nobody', list_to_atom("nobody@" ++ target:host())}]), 20000)
    end).

-spec spawn_on_a_node(list()) -> term().
spawn_on_a_node(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        Down = ", receive {'DOWN', Ref, process, Pid, Why} -> {node(Pid), Why} end",
        Exit = ", receive {'EXIT', Pid, Why} -> {node(Pid), Why} end",
        [?assertEqual({Text, On, Expected}, {Text, On, erpc:call(N, typed("process_flag(trap_exit, true), " ++ Text, [{'On', On}]), 20000)})
         || {On, Expected} <- [{node(), {node(), bye}}, {N, {N, bye}}, {list_to_atom("nobody@" ++ target:host()), {N, noconnection}},
                               {no_host, {N, noconnection}}],
            Text <- ["{Pid, Ref} = spawn_monitor(On, fun() -> exit(bye) end)" ++ Down,
                     "{Pid, Ref} = spawn_monitor(On, erlang, exit, [bye])" ++ Down,
                     "{Pid, Ref} = spawn_opt(On, erlang, exit, [bye], [link, monitor])" ++ Down ++ Exit,
                     "Pid = spawn_opt(On, fun() -> exit(bye) end, [link, {priority, low}])" ++ Exit,
                     "Pid = spawn_link(On, erlang, exit, [bye])" ++ Exit]],
        {Pid, Ref} = erpc:call(N, erlang, spawn_monitor, [node(), erlang, send, [self(), by_name]]),
        ?assertEqual({node(), N}, {node(Pid), node(Ref)}),
        ?EXPECT(by_name),
        [?assertMatch({badrpc, {'EXIT', {badarg, [{erlang, spawn_opt, Arguments, _} | _]}}}, rpc:call(N, erlang, spawn_opt, Arguments))
         || Arguments <- [[node(), erlang, node, [], [other]], [node(), erlang, node, [], other], [1, erlang, node, [], []], [node(), 1, node, [], []]]]
    end).

%% What erl_call -fetch_stdout sends.
-spec output_of_erl_call(list()) -> term().
output_of_erl_call(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        Call = fun(M, F, A) -> {rex, N} ! {self(), {call, M, F, A, send_stdout_to_caller}} end,
        Call(io, format, ["~p words~n", [2]]),
        ?assertEqual({rex_stdout, <<"2 words\n">>}, ?EXPECT({_, _} = First, First)),
        ?EXPECT({rex, ok}),
        Call(erlang, group_leader, []),
        Leader = ?EXPECT({rex, Pid}, Pid),
        Monitor = monitor(process, Leader),
        ?EXPECT({'DOWN', Monitor, process, Leader, _})
    end).
