%% Functions and sources as arguments. The native code is c_src/callback.c and callback.cpp.
-module(worker_callback_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).
-import(hermod, [callback/1, source/1]).
-import(unruly, [call/2, call/3, os_pid/0]).
-import(worker_typed_SUITE, [value/2, problem/1, open/2, items/1, await_alive/1, elsewhere/1]).

all() ->
    case target:kind() of
        hermod -> [values_go_both_ways, exceptions_reach_the_caller, mismatches_name_the_callback,
                   a_void_result_stays_in_the_vm, a_callback_may_wait_for_a_busy_port,
                   misuse_is_an_error, sources_are_closed, streams_pull_and_call_back, memory_is_constant,
                   messages_come_first, handles_go_both_ways, nested_calls, nested_calls_never_deadlock,
                   abandoned_calls_keep_the_worker, the_worker_ends_in_a_callback, limits_keep_the_worker, deep_iodata,
                   wrong_questions_end_the_worker, isolated_workers_call_back, a_node_has_no_callbacks, cxx];
        beam -> []
    end.

init_per_suite(Config) ->
    unruly:load_application(),
    Config.
end_per_suite(_) -> ok.

end_per_testcase(_, _) -> unruly:stop().

library(Name) -> target:fixture(Name ++ ".so").

start(Options) -> start("callback", Options).
start(Name, Options) ->
    unruly:start([{load, library(Name)}, {timeout, ?PATIENCE}, {grace, ?PATIENCE} | Options]).

%% A worker without handles is replaced if a cancelled call is slow to return, as on a busy machine.
start_with_handle(Options) ->
    start(Options),
    put(handle, value(new, [0])).

identity() -> callback(fun(Value) -> Value end).

%% Runs Fun inside a callback, and returns the call's result.
inside(Fun) -> call(apply, [callback(fun(_) -> Fun() end), nil]).

%% A callback that leaves a trace for has_got/1.
traced() -> callback(fun() -> self() ! called end).

has_got(Message) -> receive Message -> true after 0 -> false end.

%% An endless source of Make(1), Make(2) ...
endless(Make) -> source(step(Make, 1)).

step(Make, N) -> fun(next) -> {Make(N), step(Make, N + 1)}; (close) -> self() ! closed end.

digits() -> endless(fun integer_to_binary/1).

closed_once() -> ?assertEqual([true, false], [has_got(closed) || _ <- [1, 2]]).

values_go_both_ways(_) ->
    start([]),
    [?assertEqual({self(), Value}, value(apply, [callback(fun(Got) -> {self(), Got} end), Value]))
     || Value <- [done, error, 7, 'é', make_ref(), #{a => [1.5]}, rand:bytes(3 bsl 20)]],
    Join = callback(fun(Item, SoFar) -> <<SoFar/binary, Item/binary>> end),
    ?assertEqual(<<"abc">>, value(fold, [source([<<"a">>, <<"b">>, <<"c">>]), Join])),
    ?assertEqual(<<>>, value(fold, [source([]), Join])),
    Chunks = [rand:bytes(Size) || Size <- [0, 1 | lists:seq(16350, 16390)] ++ [1 bsl 20]],
    ?assertEqual(lists:last(Chunks), value(last, [source(Chunks), 100])),
    ?assertEqual(0, value(failures, [])).

%% apply returns what the worker has got.
a_void_result_stays_in_the_vm(_) ->
    start([]),
    ?assertEqual(ok, value(apply, [hermod_callbacks:void_callback(fun(N) -> self() ! {secret, N} end), 1])),
    ?assert(has_got({secret, 1})),
    ?assertThrow(1, call(apply, [hermod_callbacks:void_callback(fun throw/1), 1])).

%% The VM suspends the writer. With max_calls, its worker is being replaced meanwhile.
a_callback_may_wait_for_a_busy_port(_) ->
    start([{max_calls, 1}]),
    SlowReader = "read line; sleep 0.5; exec cat >/dev/null",
    Port = open_port({spawn_executable, "/bin/sh"}, [out, {args, ["-c", SlowReader]}]),
    Write = fun(_) -> port_command(Port, binary:copy(<<"\n">>, 1 bsl 20)) end,
    ?assertEqual({ok, ok}, inside(fun() -> lists:foreach(Write, lists:seq(1, 4)) end)),
    port_close(Port).

exceptions_reach_the_caller(_) ->
    start([]),
    [?assertException(Class, oops, inside(fun() -> erlang:Class(oops) end)) || Class <- [error, exit, throw]],
    ?assertError(oops, call(fold, [endless(fun(_) -> error(oops) end), callback(fun max/2)])),
    ?assertError(oops, call(repeat, [3, callback(fun() -> self() ! called, error(oops) end)])),
    ?assertEqual([true, false], [has_got(called) || _ <- [1, 2]]),
    ?assertEqual(3 + 1 + 3, value(failures, [])).

mismatches_name_the_callback(_) ->
    start([]),
    [?assertEqual([{Where, list_to_binary(Text)}], problem(fun() -> call(Function, Arguments) end))
     || {Function, Arguments, Where, Text} <- [
        {list, [callback(fun() -> [1, 2.5] end)], general,
         "the result of the callback make, at [1]: expected int, got 2.5"},
        {last, [source([<<>>, 1]), 9], general, "an item of the source input: expected binary, got 1"},
        {list, [identity()], 1, "make: expected a function of arity 0, got a function of arity 1"},
        {list, [callback(1)], 1, "make: expected a function of arity 0, got 1"},
        {list, [fun() -> [] end], 1, "make: a function has to be a whole argument, wrapped by hermod:callback/1"}]],
    ?assertMatch([{1, <<"input: expected a", _/binary>>}], problem(fun() -> call(last, [source(1), 1]) end)),
    ?assertError({bad_result, _}, call(test_nan, [identity()])).

misuse_is_an_error(_) ->
    start([]),
    ?assertError({failed, <<"an empty callback", _/binary>>}, call(use_kept, [])),
    ok = value(keep, [traced()]),
    Late = <<"the callback act was used outside of the call that got it">>,
    ?assertError({failed, Late}, call(use_kept, [])),
    ?assertError({failed, Late}, call(use_kept_first, [traced()])),
    ?assertError({failed, <<"a callback or source was used on another thread">>}, call(on_thread, [traced()])),
    ?assertNot(has_got(called)),
    ?assertEqual(ok, value(repeat, [1, traced()])),
    ?assertEqual(1, value(failures, [])).

sources_are_closed(_) ->
    start([]),
    ?assertEqual(<<"3">>, value(last, [digits(), 3])),
    closed_once(),
    ?assertError(badarg, call(last, [digits(), wrong])),
    closed_once(),
    ?assertThrow(oops, call(fold, [digits(), callback(fun(_, _) -> throw(oops) end)])),
    closed_once().

streams_pull_and_call_back(_) ->
    start_with_handle([]),
    OsPid = os_pid(),
    Tag = callback(fun(N) -> {self(), N} end),
    ?assertEqual([{self(), N} || N <- lists:seq(1, 100)], items(open(map, [source(lists:seq(1, 100)), Tag]))),
    Stopped = open(map, [digits(), identity()]),
    ?assertEqual({ok, <<"1">>}, hermod:next(Stopped)),
    hermod:close_stream(Stopped),
    closed_once(),
    Failing = open(map, [digits(), callback(fun(<<"1">>) -> one; (_) -> throw(oops) end)]),
    ?assertEqual({ok, one}, hermod:next(Failing)),
    ?assertThrow(oops, hermod:next(Failing)),
    closed_once(),
    {ok, _} = elsewhere(fun() -> hermod:next(open(map, [digits(), identity()])) end),
    ?assertEqual(OsPid, os_pid()).

%% If values lived as long as their call, the worker would grow by 100 MB.
memory_is_constant(_) ->
    start([]),
    OsPid = os_pid(),
    Before = hermod_system:resident_bytes(OsPid),
    Text = binary:copy(<<"x">>, 100000),
    Items = endless(fun(250) -> throw(hermod_system:resident_bytes(OsPid) - Before); (_) -> Text end),
    Growth = try call(fold, [Items, callback(fun max/2)]) catch throw:Bytes -> Bytes end,
    ?assert(target:is_sanitized() orelse Growth < 16 bsl 20, Growth).

%% The large message does not fit into the connection's socket.
messages_come_first(_) ->
    start([]),
    [ok = value(send_first, [self(), Message, callback(fun() -> true = has_got(Message) end)])
     || Message <- [small, binary:copy(<<"12345678">>, 1 bsl 20), small]].

handles_go_both_ways(_) ->
    start([]),
    ?assertEqual(5050, elsewhere(fun() -> value(get, [value(trade, [100, identity()])]) end)),
    await_alive(0),
    elsewhere(fun() -> ?assertThrow(oops, call(trade, [3, callback(fun(_) -> throw(oops) end)])) end),
    await_alive(0),
    Boxes = [value(new, [N]) || N <- [10, 20, 30]],
    put(boxes, Boxes ++ Boxes),
    Sum = value(trade, [6, callback(fun(_) -> hd(put(boxes, tl(get(boxes)))) end)]),
    ?assertEqual(120, value(get, [Sum])),
    ok = hermod:close(lists:last(Boxes)),
    ?assertEqual({error, closed}, call(get, [Sum])),
    ?assertEqual({error, closed}, call(trade, [1, callback(fun(_) -> Sum end)])),
    Closing = callback(fun(Box) -> {error, busy} = hermod:close(Box), hd(Boxes) end),
    ?assertEqual(10, value(get, [value(trade, [1, Closing])])).

nested_calls(_) ->
    start([]),
    ?assertEqual({ok, {error, reentrant}}, inside(fun() -> call(os_pid, []) end)),
    ?assertEqual({ok, {error, reentrant}}, inside(fun() -> hermod:next(open(map, [digits(), identity()])) end)),
    {ok, Server} = gen_server:start_link(?MODULE, nil, []),
    ?assertEqual({ok, {error, reentrant}}, inside(fun() -> gen_server:call(Server, os_pid, infinity) end)),
    gen_server:stop(Server),
    Nested = callback(fun(_) -> call(os_pid, []) end),
    ?assertEqual([{error, reentrant}], items(open(map, [source([1]), Nested]))).

%% A server that calls the child
init(State) -> {ok, State}.
handle_call(Function, _, State) -> {reply, call(Function, []), State}.

nested_calls_never_deadlock(_) ->
    start([{size, 2}]),
    ?assertEqual({ok, {ok, 1}}, inside(fun() -> inside(fun() -> 1 end) end)),
    ?assertEqual({ok, {ok, {error, reentrant}}}, inside(fun() -> inside(fun() -> call(alive, []) end) end)),
    value(trade, [1, callback(fun(Box) -> {error, reentrant} = call(get, [Box]), Box end)]),
    Inner = open(map, [source(lists:seq(1, 40)), identity()]),
    Pull = fun Next(next) -> case hermod:next(Inner) of {ok, Item} -> {Item, Next}; done -> done end end,
    ?assertEqual(lists:seq(1, 40), items(open(map, [source(Pull), identity()]))),
    Callers = [pause_in_callback(fun() -> call(failures, []) end) || _ <- [1, 2]],
    [Caller ! continue || Caller <- Callers],
    Results = [?EXPECT({Caller, {ok, Result}}, Result) || Caller <- Callers],
    ?assertMatch([{error, reentrant}, {ok, _}], lists:sort(Results)),
    ?assertEqual({error, different_workers}, call(trade, [1, callback(fun(_) -> value(new, [1]) end)])).

%% Returns a process that waits in a callback. It runs Fun at `continue', and sends the call's result.
pause_in_callback(Fun) ->
    Test = self(),
    Pause = fun() -> Test ! {paused, self()}, receive continue -> Fun() end end,
    Caller = spawn(fun() -> Test ! {self(), inside(Pause)} end),
    ?EXPECT({paused, Caller}, Caller).

abandoned_calls_keep_the_worker(_) ->
    start_with_handle([]),
    exit(pause_in_callback(fun() -> ok end), kill),
    ?assertEqual(1, value(failures, [])),
    OsPid = os_pid(),
    %% On a slow machine the call may time out before it starts.
    target:wait(fun() -> call(fold, [digits(), callback(fun max/2)], 50) =:= {error, timeout} end),
    ?assert(has_got(closed)),
    ?assertEqual(OsPid, os_pid()).

the_worker_ends_in_a_callback(_) ->
    start([{shutdown, 50}]),
    Killed = os_pid(),
    Kill = callback(fun(Item, _) -> os:cmd("kill -KILL " ++ integer_to_list(Killed)), Item end),
    ?assertEqual({error, {signal, sigkill}}, call(fold, [digits(), Kill])),
    closed_once(),
    Stopped = os_pid(),
    Caller = pause_in_callback(fun() -> ok end),
    unruly:stop(),
    target:wait(fun() -> not unruly:runs(Stopped) end),
    Caller ! continue,
    ?assertEqual({error, stopped}, ?EXPECT({Caller, Result}, Result)).

limits_keep_the_worker(_) ->
    start_with_handle([{max_result, 10000}]),
    ?assertError(system_limit, call(apply, [identity(), lists:seq(1, 10000)])),
    Deep = lists:foldl(fun(_, Inner) -> {Inner, 1} end, 1, lists:seq(1, 100000)),
    ?assertError(system_limit, inside(fun() -> Deep end)),
    ?assertEqual(2, value(failures, [])).

deep_iodata(_) ->
    start([]),
    [begin
         Data = worker_typed_SUITE:deep_text(Levels, Last),
         Bytes = iolist_to_binary(Data),
         ?assertEqual(Bytes, iolist_to_binary(value(apply, [identity(), Data]))),
         ?assertEqual(Bytes, iolist_to_binary(value(apply, [callback(fun(_) -> Data end), nil])))
     end || Levels <- [1100, 50000], Last <- [<<>>, rand:bytes(1 bsl 17)]].

wrong_questions_end_the_worker(_) ->
    start([]),
    Forge = fun(Position, HasArgument) -> call(forge, [traced(), digits(), Position, HasArgument]) end,
    [begin
         ?assertEqual({error, protocol_error}, Forge(Position, HasArgument)),
         closed_once()
     end || {Position, HasArgument} <- [{0, false}, {3, false}, {1, true}, {2, true}]],
    ?assertNot(has_got(called)),
    ?assertEqual({ok, true}, Forge(1, false)),
    [?assertNot(hermod_callbacks:is_offered(Question, [{'$hermod_callback', 1, 1}]))
     || Question <- [nil, {1, a}, {1, [a | b]}, {1.0, [a]}, {1, [a], b}]].

isolated_workers_call_back(_) ->
    Sandbox = case os:getenv("HERMOD_VARIANT") of
        "portable" -> [];
        _ -> lists:append(worker_fork_SUITE:sandboxes())
    end,
    start([{fork, true} | Sandbox]),
    Check = fun() ->
        ?assertEqual({ok, self()}, inside(fun erlang:self/0)),
        ?assertEqual([1, 2], items(open(map, [source([1, 2]), identity()]))),
        ?assertEqual({ok, {error, reentrant}}, inside(fun() -> call(alive, []) end))
    end,
    Check(),
    hermod:isolate(unruly, Check),
    [?assertEqual({error, forbidden}, call(pass_decoded, [callback(fun error/1), term_to_binary(Forged)]))
     || Sandbox =/= [], Forged <- [fun lists:sum/1]].

a_node_has_no_callbacks(_) ->
    Target = #{node := Node} = target:start(#{args => ["--load", library("callback") ++ ":back"]}),
    Peer = target:start_peer(),
    ?ON(Peer, [?assertError({exception, {hermod_badarg, 1, _, _, <<"callbacks and sources work only", _/binary>>}, _},
                            erpc:call(Node, back, list, [Argument]))
               || Argument <- [fun erlang:nodes/0, {'$hermod_callback', 1, 0}]]),
    target:stop(Peer),
    target:stop(Target).

cxx(_) ->
    start("callback_cxx", []),
    ?assertEqual(5, value(total, [source([<<"ab">>, <<"cde">>]), callback(fun byte_size/1)])),
    ?assertThrow(<<"1">>, call(total, [digits(), callback(fun throw/1)])),
    ?assertEqual(0, value(alive, [])),
    ?assertEqual(7, value(trade, [identity()])),
    ?assertEqual([{general, <<"the result of the callback in argument 1: expected box, got 1">>}],
                 problem(fun() -> call(trade, [callback(fun(_) -> 1 end)]) end)),
    ok = value(use_first, [traced()]),
    ?assertThrow(oops, call(again_in_destructor, [callback(fun() -> throw(oops) end)])),
    ?assertError({failed, <<"a callback or source was used on another thread">>}, call(on_thread, [traced()])),
    ?assertError({failed, <<"the callback in argument 1 was used outside", _/binary>>}, call(use_first, [traced()])),
    ?assertEqual([2, 4], items(open(doubled, [source([1, 2])]))).
