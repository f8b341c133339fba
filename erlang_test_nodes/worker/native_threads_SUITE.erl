%% Native code that sends from threads of its own: examples/sensors, and support/c_src/unruly/threads.c and device.c in a daemon and in workers.
-module(native_threads_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

all() ->
    case target:kind() of
        hermod -> [the_example, posts_wait_for_a_connection, a_slow_peer_fills_the_queue, in_a_worker, in_a_sandbox,
                   ordered_jobs_in_a_daemon, ordered_jobs_in_a_worker, ordered_jobs_in_a_fork];
        beam -> []
    end.

init_per_suite(C) ->
    unruly:load_application(),
    C.
end_per_suite(_) -> ok.

end_per_testcase(_, _) -> unruly:stop().

the_example(_) ->
    Program = filename:join(os:getenv("HERMOD_BUILD", "."), "examples/sensors/sensors"),
    case filelib:is_regular(Program) andalso os:getenv("TEST_TLS", "") =:= "" of
        true -> run_example(Program);
        false -> {skip, "it needs the built examples, and a run without TLS"}
    end.

run_example(Program) ->
    Name = target:unique("sensors"),
    Node = list_to_atom(Name ++ "@" ++ target:host()),
    T = target:start(hermod, #{name => Name, command => {Program, [Name]}, expect => exit, env => [{"HERMOD_COOKIE", target:cookie()}]}),
    target:await_line(T, " is ready$"),
    Peer = target:start_peer(),
    ?ON(Peer, begin
        {sensors, Node} ! {measure, 20000},
        Readings = [?EXPECT({reading, Sensor, N}, {Sensor, N}) || _ <- lists:seq(1, 80000)],
        ?assert(lists:keysort(1, Readings) =:= [{Sensor, N} || Sensor <- [1, 2, 3, 4], N <- lists:seq(1, 20000)]),
        {display, Node} ! {show, 42},
        ?EXPECT({shown, 42}),
        rpc:call(Node, erlang, whereis, [sensors]) ! {measure, 1 bsl 60},
        ?EXPECT({reading, _, 1})
    end),
    target:await_line(T, "^display: 42$"),
    0 = target:shutdown(T), % while the threads post
    target:stop(Peer).

%% Small messages must not overtake the large ones between them.
receive_in_order(Count) ->
    lists:foreach(fun(N) -> ?assertEqual(N, ?EXPECT({Got, <<_/binary>>}, Got)) end, lists:seq(1, Count)).

%% The receiver's node is frozen until its queue is full. Meanwhile another node gets its posts.
post_to_frozen_peer(IsConnected, Count, Size) ->
    #{node := Node} = T = target:start(hermod, #{hidden => true, args => ["--load", unruly:library() ++ ":unruly", "--output-high", "2M", "--output-max", "8M"]}),
    [Caller, Frozen] = [target:start_peer() || _ <- [1, 2]],
    Receiver = ?ON(Frozen, begin
        _ = IsConnected andalso net_kernel:connect_node(Node),
        register(posted, spawn(fun() -> receive_in_order(Count), ?EXPECT({report, To}, To ! complete) end)),
        whereis(posted)
    end),
    target:sigstop(Frozen),
    ?ON(Caller, begin
        ok = erpc:call(Node, unruly, post_many, [{posted, Receiver}, Count, Size]),
        target:wait(fun() ->
            #{hermod_limit_hits_total := Hits} = erpc:call(Node, hermod, metrics, []),
            hd([Value || #{limit := <<"post">>, value := Value} <- Hits]) > 100
        end),
        ok = erpc:call(Node, unruly, post_many, [self(), 100, 200000]),
        receive_in_order(100)
    end),
    _ = IsConnected andalso target:await_line(T, "server.post_stalled"),
    target:sigcont(Frozen),
    ?ON(Frozen, begin posted ! {report, self()}, ?EXPECT(complete) end),
    lists:foreach(fun target:stop/1, [T, Caller, Frozen]).

posts_wait_for_a_connection(_) -> post_to_frozen_peer(false, 10, 3000000).

a_slow_peer_fills_the_queue(_) -> post_to_frozen_peer(true, 600, 200000).

post_in_worker(Options) ->
    unruly:start(Options),
    {ok, ok} = unruly:call(post_many, [self(), 5000, 10000]),
    receive_in_order(5000),
    {ok, true} = unruly:call(send_on_thread, [lost]),
    unruly:logged("hm_reply_term was called on a thread .* hm_post"),
    %% The worker stops while a thread posts.
    {Receiver, Monitor} = spawn_monitor(fun() -> receive_in_order(1) end),
    {ok, ok} = unruly:call(post_many, [Receiver, 1 bsl 60, 100000]),
    ?EXPECT({'DOWN', Monitor, _, _, normal}),
    unruly:stop(),
    Messages = given:mailbox(),
    %% A busy VM does not read the flood's end in time.
    Dropped = [Line || {logged, Text} = Line <- Messages, re:run(Text, "last messages|\\(peer.unsent\\)") =/= nomatch],
    ?assertEqual([], Messages -- lists:sublist(Dropped, 2)).

in_a_worker(_) -> post_in_worker([]).

%% LeakSanitizer needs ptrace.
in_a_sandbox(C) ->
    case worker_sandbox_SUITE:init_per_suite(C) of
        {skip, _} = Skip -> Skip;
        _ -> post_in_worker([{sandbox, true}, {env, [{"ASAN_OPTIONS", "detect_leaks=0"}]}])
    end.

%% Call runs a function of the library. Stop makes the server exit with Reason.
run_device(Call, Stop, Reason) ->
    Device = Call(start_device),
    Monitor = monitor(process, Device),
    Values = lists:seq(1, 200),
    [gen_server:cast(Device, {write, self(), N}) || N <- Values],
    ?assertEqual(Values, [?EXPECT({written, Got}, Got) || _ <- Values]),
    gen_server:cast(Device, {signal_child, self(), 15}),
    ?EXPECT({ended_by, 15}),
    [gen_server:cast(Device, {Job, self(), 0}) || Job <- [hold, write]],
    ?EXPECT({held, _}),
    Stop(Device),
    ?EXPECT({unwanted, _}),
    ?assertExit({Reason, _}, gen_server:call(Device, read, ?PATIENCE)),
    receive {'DOWN', Monitor, _, _, _} -> error(exited_beside_its_job) after 0 -> ok end,
    Call(release_device),
    ?EXPECT({'DOWN', Monitor, _, _, Reason}),
    receive {written, _} -> error(job_not_skipped) after 0 -> ok end.

ordered_jobs_in_a_daemon(_) ->
    #{node := Node} = T = target:start(hermod, #{hidden => true, args => ["--load", unruly:library() ++ ":unruly", "--max-posted", "64K"]}),
    Peer = target:start_peer(),
    ?ON(Peer, begin
        Call = fun(Function) -> erpc:call(Node, unruly, Function, []) end,
        run_device(Call, fun(Pid) -> exit(Pid, kill) end, killed),
        Device = Call(start_device),
        ok = sys:suspend(Device),
        ok = erpc:call(Node, unruly, post_many, [Device, 20, 30000]),
        target:wait(fun() ->
            #{hermod_limit_hits_total := Hits} = erpc:call(Node, hermod, metrics, []),
            hd([Value || #{limit := <<"max-posted">>, value := Value} <- Hits]) > 0
        end),
        ok = sys:statistics(Device, true),
        ok = sys:resume(Device),
        target:wait(fun() -> lists:member({messages_in, 20}, element(2, sys:statistics(Device, get))) end),
        [gen_server:cast(Device, {write, self(), N}) || N <- lists:seq(1, 1000)],
        ?EXPECT({written, 1})
    end),
    0 = target:shutdown(T), % while jobs wait
    target:stop(Peer).

run_device_in_worker(Options) ->
    unruly:start(Options),
    Call = fun(Function) -> {ok, Result} = unruly:call(Function, []), Result end,
    run_device(Call, fun(Pid) -> gen_server:cast(Pid, stop) end, {shutdown, unplugged}).

ordered_jobs_in_a_worker(_) -> run_device_in_worker([]).

ordered_jobs_in_a_fork(_) -> run_device_in_worker([{fork, true}]).
