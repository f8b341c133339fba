%% The application hermod (src/), with this OTP release's way to call, monitor and reply. Its native code is c_src/native.c.
%% Tests that need Mix or a C compiler are in test/projects/native_app.
-module(worker_calls_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(COUNTER, 'Elixir.Native.Counter').

all() ->
    case target:kind() of
        hermod -> [functions, crashes, timeouts, callers_that_die, answers_are_the_callers_own, servers, every_way_to_call, sys_messages];
        beam -> []
    end.

init_per_suite(Config) ->
    unruly:load_application(),
    Config.
end_per_suite(_) -> ok.

init_per_testcase(_, Config) ->
    process_flag(trap_exit, true),
    Load = {load, target:fixture("native.so")},
    {ok, Functions} = hermod:start_link([{name, functions}, {size, 2}, Load]),
    {ok, Servers} = hermod:start_link([{name, servers}, {servers, [?COUNTER]}, Load]),
    [{children, [Functions, Servers]} | Config].
end_per_testcase(_, Config) ->
    [gen_server:stop(Child) || Child <- ?config(children, Config)],
    undefined = whereis(?COUNTER),
    ok.

functions(_) ->
    {ok, yes} = hermod:call(functions, 'valid?', []),
    ?assertError(badarg, hermod:call(functions, fall, [nowhere])),
    ?assertError(badarg, hermod:call(functions, nothing, [])).

crashes(_) ->
    [begin
        ?assertEqual(fallen(), hermod:call(functions, fall, [write])),
        {ok, yes} = hermod:call(functions, 'valid?', [])
    end || _ <- lists:seq(1, 20)],
    {error, {signal, sigabrt}} = hermod:call(functions, fall, [abort]).

%% AddressSanitizer reports a bad address and aborts.
fallen() -> {error, {signal, case target:is_sanitized() of true -> sigabrt; false -> sigsegv end}}.

timeouts(_) ->
    {error, timeout} = hermod:call(functions, hang, [], 1000),
    {ok, yes} = hermod:call(functions, 'valid?', []).

callers_that_die(_) ->
    Programs = os_pids(),
    Callers = [spawn(fun() -> hermod:call(functions, hang, [], infinity) end) || _ <- Programs],
    target:wait(fun() -> [] =:= [P || P = #{busy := false} <- maps:get(programs, hermod:info(functions))] end),
    [exit(Caller, kill) || Caller <- Callers],
    target:wait(fun() -> length(os_pids() -- Programs) =:= 2 end),
    {ok, yes} = hermod:call(functions, 'valid?', []).

os_pids() -> [P || #{os_pid := P, ready := true} <- maps:get(programs, hermod:info(functions))].

answers_are_the_callers_own(_) ->
    Self = self(),
    [spawn_link(fun() ->
        Expected = case N rem 10 of 0 -> fallen(); _ -> {ok, yes} end,
        Expected = case N rem 10 of
            0 -> hermod:call(functions, fall, [write], infinity);
            _ -> hermod:call(functions, 'valid?', [], infinity)
        end,
        Self ! {right, N}
    end) || N <- lists:seq(1, 200)],
    [?EXPECT({right, N}, ok) || N <- lists:seq(1, 200)].

servers(_) ->
    {ok, 2} = gen_server:call(?COUNTER, {add, 2}),
    Monitor = monitor(process, ?COUNTER),
    ?assertExit({enough, _}, gen_server:call(?COUNTER, stop)),
    enough = ?EXPECT({'DOWN', Monitor, process, _, Why}, Why),
    target:wait(fun() -> whereis(?COUNTER) =/= undefined end),
    {ok, 1} = gen_server:call(?COUNTER, {add, 1}),
    ok = gen_server:stop(?COUNTER).

every_way_to_call(_) ->
    {ok, 1} = gen_server:call(?COUNTER, {add, 1}),
    {ok, 2} = gen_server:call(whereis(?COUNTER), {add, 1}, infinity),
    {reply, {ok, 3}} = gen_server:wait_response(gen_server:send_request(?COUNTER, {add, 1}), 5000),
    {[{_, {ok, 4}}], []} = gen_server:multi_call([node()], ?COUNTER, {add, 1}),
    ok = sys:suspend(?COUNTER), % or the reply could be there before the caller looks
    ?assertExit({timeout, _}, gen_server:call(?COUNTER, {add, 1}, 0)),
    ok = sys:resume(?COUNTER),
    {ok, 6} = gen_server:call(?COUNTER, {add, 1}),
    {error, unknown_call} = gen_server:call(?COUNTER, what).

sys_messages(_) ->
    ok = sys:suspend(?COUNTER),
    Request = gen_server:send_request(?COUNTER, {add, 1}),
    ok = sys:resume(?COUNTER),
    {reply, {ok, 1}} = gen_server:wait_response(Request, 5000),
    {status, _, {module, gen_server}, _} = sys:get_status(?COUNTER).
