%% What the daemon does for loaded code: it logs a crash, and lets running calls finish at SIGTERM.
-module(loaded_code_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-spec all() -> [atom()].
all() ->
    case target:kind() of
        hermod ->
            [a_crash_has_its_line, a_json_log_stays_json,
             running_calls_finish, endless_calls_end_with_shutdown, a_second_signal_exits,
             a_failed_init_names_its_server, a_failed_load_names_its_file,
             no_event_runs_after_the_stop];
        beam ->
            []
    end.

-spec init_per_suite(list()) -> list().
init_per_suite(Config) -> [{peer1, target:start_peer()} | Config].

-spec end_per_suite(list()) -> ok.
end_per_suite(Config) -> given:no_nodes(Config).

-spec load(string(), [string()]) -> map().
load(Name, Arguments) ->
    Folder = filename:dirname(unruly:library()),
    Library = filename:join(Folder, Name ++ ".so:" ++ Name),
    target:start(hermod, #{hidden => true, args => ["--load", Library | Arguments]}).

-spec crash(list(), atom(), [string()], fun((map()) -> term())) -> term().
crash(Config, How, Arguments, Check) ->
    case target:is_sanitized() of
        true ->
            {skip, "the sanitizer reports crashes"};
        false ->
            #{node := Node} = Daemon = load("unruly", Arguments),
            {badrpc, nodedown} = ?ON(given:peer(Config), rpc:call(Node, unruly, fail, [How])),
            Check(Daemon)
    end.

%% Without addr2line, a frame has only its library and offset.
-spec frame(string()) -> string().
frame(WithLine) ->
    case os:find_executable("addr2line") of
        false -> ".*unruly.so.*0x";
        _ -> WithLine
    end.

-spec a_crash_has_its_line(list()) -> term().
a_crash_has_its_line(Config) ->
    crash(Config, write, [], fun(Daemon) ->
        ?assertEqual(128 + 11, target:await_exit(Daemon)),
        target:await_line(Daemon, "error node.crash .* SIGSEGV"),
        target:await_line(Daemon, "#0 " ++ frame("fail at .*ends.c:17 "))
    end).

-spec a_json_log_stays_json(list()) -> term().
a_json_log_stays_json(Config) ->
    crash(Config, abort, ["--log-format", "json"], fun(Daemon) ->
        ?assertEqual(128 + 6, target:await_exit(Daemon)),
        target:await_line(Daemon, "node.crash" ++ frame(".* at .*ends.c:19 ")),
        Lines = target:lines(Daemon),
        ?assertEqual([], [Line || Line <- Lines, re:run(Line, "^{.*}$") =:= nomatch])
    end).

-spec fail_to_load(string()) -> map().
fail_to_load(Argument) ->
    Library = target:fixture("failing.so:" ++ Argument),
    Daemon = target:start(hermod, #{expect => exit, args => ["--load", Library]}),
    ?assertEqual(1, target:await_exit(Daemon)),
    ?assertEqual(nomatch, re:run(target:lines(Daemon), ": out of memory")),
    Daemon.

-spec a_failed_init_names_its_server(list()) -> term().
a_failed_init_names_its_server(_) ->
    target:await_line(fail_to_load("init"), "error server.init orders.* store .*[(]-1[)]").

-spec a_failed_load_names_its_file(list()) -> term().
a_failed_load_names_its_file(_) ->
    [target:await_line(fail_to_load(Number), "failing.so .*[(]" ++ Number ++ "[)]")
     || Number <- ["-1", "-4", "7"]].

-spec no_event_runs_after_the_stop(list()) -> term().
no_event_runs_after_the_stop(_) ->
    ?assertEqual(0, target:shutdown(load("leftover", []))).

%% Sends SIGTERM while the call runs. Its outcome goes to the caller of outcome/2.
-spec stop_during(map(), fun((node()) -> term())) -> {map(), pid()}.
stop_during(Peer, Call) ->
    #{node := Node} = Daemon = target:start(hermod, #{hidden => true}),
    Caller = ?ON(Peer, spawn(fun() ->
        Outcome = (catch Call(Node)),
        ?EXPECT({report, To}, To ! {outcome, Outcome})
    end)),
    ?ON(Peer, target:wait(fun() -> erpc:call(Node, callable, toils, []) =:= {1, 0, 0} end)),
    target:term(Daemon),
    target:await_line(Daemon, "stopping on SIGTERM"),
    {Daemon, Caller}.

-spec outcome(map(), pid()) -> term().
outcome(Peer, Caller) ->
    ?ON(Peer, begin
        Caller ! {report, self()},
        ?EXPECT({outcome, Outcome}, Outcome)
    end).

-spec toil(node()) -> term().
toil(Node) -> erpc:call(Node, callable, toil, []).

-spec running_calls_finish(list()) -> term().
running_calls_finish(Config) ->
    Peer = given:peer(Config),
    Calls = [fun toil/1,
             fun(Node) -> given:call(Node, toil) end,
             fun(Node) -> erpc:call(Node, callable, await_rest, []) end,
             fun(Node) -> gen_server:call({rex, Node}, {call, callable, await_rest, [], user}) end],
    lists:foreach(fun(Call) ->
        {#{node := Node} = Daemon, Caller} = stop_during(Peer, Call),
        ?ON(Peer, erpc:cast(Node, callable, rest, [])),
        ?assertEqual(tired, outcome(Peer, Caller)),
        ?assertEqual(0, target:await_exit(Daemon)),
        ?assertEqual(nomatch, re:run(target:lines(Daemon), "node.drain"))
    end, Calls).

-spec endless_calls_end_with_shutdown(list()) -> term().
endless_calls_end_with_shutdown(Config) ->
    Peer = given:peer(Config),
    {Daemon, Caller} = stop_during(Peer, fun toil/1),
    ?assertEqual({'EXIT', {signal, shutdown}}, outcome(Peer, Caller)),
    ?assertEqual(0, target:await_exit(Daemon)),
    target:await_line(Daemon, "node.drain .* still running").

-spec a_second_signal_exits(list()) -> term().
a_second_signal_exits(Config) ->
    {Daemon, _} = stop_during(given:peer(Config), fun toil/1),
    timer:sleep(300), % signals within 200 ms count as one
    ?assertEqual(128 + 15, target:shutdown(Daemon)).
