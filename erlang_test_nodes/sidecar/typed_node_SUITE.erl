%% Typed functions on a node: in the daemon, and behind a child with the option `sidecar' or `node'.
%% The functions are in c_src/placed.c. test/unit/launch/typed_turns_test.c checks when each call runs.
-module(typed_node_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).
-behaviour(supervisor).
-import(supervised, [has/2]).

-define(MODULE_NAME, 'Elixir.Placed').

-spec all() -> [{group, atom()}].
all() -> [{group, all} || target:kind() =:= hermod].

-spec groups() -> [{atom(), [atom()], [atom()]}].
groups() ->
    [{all, [parallel], [a_bare_peer_calls, the_node_names_its_functions, waiting_calls_block_no_server,
                        a_wrong_start_says_why, one_option_moves_the_functions, a_node_refuses_what_needs_workers,
                        a_setup_needs_no_locale, calls_are_counted_by_outcome, a_function_that_holds_the_thread_is_named]}].

-spec init_per_suite(list()) -> list().
init_per_suite(Config) ->
    unruly:load_application(),
    [{peer1, target:start_peer()} | Config].

-spec end_per_suite(list()) -> ok.
end_per_suite(Config) -> given:no_nodes(Config).

-spec daemon(Module :: string(), Options :: map(), [string()]) -> map().
daemon(Module, Options, Arguments) ->
    Load = ["--load", target:fixture("placed.so:" ++ Module)],
    target:start(hermod, Options#{hidden => true, subject => false, args => Load ++ Arguments}).

-spec daemon([string()]) -> map().
daemon(Arguments) -> daemon("Elixir.Placed", #{}, Arguments).

%% ---- a daemon

-spec a_bare_peer_calls(list()) -> term().
a_bare_peer_calls(Config) ->
    #{node := Node} = Daemon = daemon(["--setup", "[word: \"hello\"]"]),
    ?ON(given:peer(Config), begin
        Call = fun(Function, Arguments) -> erpc:call(Node, ?MODULE_NAME, Function, Arguments) end,
        ?assertEqual(<<"hello">>, Call(greeting, [])),
        ?assertError({exception, {hermod_badarg, 1, <<"span">>, <<".to">>, <<"expected int, got :x">>}, _},
                     Call(width, [#{from => 1, to => x}])),
        ?assertError({exception, {hermod_failed, <<"it is reversed">>}, _}, Call(width, [#{from => 1, to => 0}])),
        ?assertError({exception, {bad_result, <<_/binary>>}, _}, Call(divide, [1, 0])),
        ?assertEqual(0, Call(send_and_post, [])),
        ?EXPECT(sent),
        ?EXPECT(posted),
        ?assert(lists:member({signature, [<<"DEF(int, width, (span, span))">>]}, Call(module_info, [attributes])))
    end),
    Command = ["rpc", "--cookie", target:cookie(), atom_to_list(Node), "Placed.width", "[%{from: 1, to: :x}]"],
    {7, _, Errors} = target:run(target:hermod(), Command),
    has(Errors, "(ArgumentError) span.to: expected int, got :x"),
    target:stop(Daemon).

-spec the_node_names_its_functions(list()) -> term().
the_node_names_its_functions(Config) ->
    #{node := Node} = Daemon = daemon("Placed", #{}, []),
    target:await_line(Daemon, "warn +native.module .* write Elixir.Placed"),
    #{hermod_typed_calls_total := Calls, hermod_typed_seconds_total := Seconds} = ?ON(given:peer(Config), begin
        ok = erpc:call(Node, 'Placed', block, [1000]),
        [1, 1] = [erpc:call(Node, 'Placed', width, [#{from => 1, to => 2}]) || _ <- [1, 2]],
        erpc:call(Node, hermod, metrics, [])
    end),
    target:await_line(Daemon, "warn +server.blocked .*Placed:block/1 .* HM_PARALLEL"),
    ?assertEqual([{<<"block/1">>, 1}, {<<"width/1">>, 2}],
                 lists:sort([{Name, N} || #{module := <<"Placed">>, function := Name, value := N} <- Calls, N > 0])),
    ?assertEqual([<<"block/1">>], [Name || #{function := Name, value := Time} <- Seconds, Time >= 1]),
    target:stop(Daemon).

-spec values(Metrics :: map(), atom(), Key :: atom()) -> map().
values(Metrics, Name, Key) ->
    maps:from_list([{{Function, maps:get(outcome, Sample, none)}, Value}
                    || #{function := Function, Key := Value} = Sample <- maps:get(Name, Metrics), Value > 0]).

-spec calls_are_counted_by_outcome(list()) -> term().
calls_are_counted_by_outcome(Config) ->
    #{node := Node} = Daemon = daemon([]),
    {Held, Ended} = ?ON(given:peer(Config), begin
        [rpc:call(Node, ?MODULE_NAME, width, [#{from => 1, to => To}]) || To <- [2, 2, 0, x]],
        {error, _} = rpc:call(Node, ?MODULE_NAME, refuse, []),
        {badrpc, _} = rpc:call(Node, ?MODULE_NAME, divide, [1, 0]),
        ok = erpc:cast(Node, ?MODULE_NAME, hold, []),
        Request = erpc:send_request(Node, ?MODULE_NAME, mark, []),
        {badrpc, timeout} = rpc:call(Node, ?MODULE_NAME, greeting, [], 100),
        Node = erpc:call(Node, erlang, node, []), % the node has dropped that call
        During = erpc:call(Node, hermod, metrics, []),
        ok = gen_server:call({gate, Node}, open, ?PATIENCE),
        1 = erpc:receive_response(Request),
        {During, erpc:call(Node, hermod, metrics, [])}
    end),
    ?assertEqual(#{{<<"mark/0">>, none} => 1}, values(Held, hermod_typed_waiting_calls, value)),
    ?assertEqual(#{{<<"hold/0">>, none} => 1}, values(Held, hermod_typed_running_calls, value)),
    ?assertEqual([{<<"hold/0">>, none}], maps:keys(values(Held, hermod_typed_running_seconds, value))),
    [?assertEqual(#{}, values(Ended, Gauge, value))
     || Gauge <- [hermod_typed_waiting_calls, hermod_typed_running_calls, hermod_typed_running_seconds]],
    ?assertEqual(#{{<<"width/1">>, <<"ok">>} => 2, {<<"width/1">>, <<"failed">>} => 1, {<<"width/1">>, <<"badarg">>} => 1,
                   {<<"refuse/0">>, <<"error">>} => 1, {<<"divide/2">>, <<"failed">>} => 1, {<<"hold/0">>, <<"ok">>} => 1,
                   {<<"mark/0">>, <<"ok">>} => 1, {<<"greeting/0">>, <<"abandoned">>} => 1},
                 values(Ended, hermod_typed_outcomes_total, value)),
    ?assertNot(is_map_key({<<"greeting/0">>, none}, values(Ended, hermod_typed_calls_total, value))),
    #{{<<"mark/0">>, none} := WithWait} = values(Ended, hermod_typed_call_seconds, sum),
    ?assert(WithWait > 2 * maps:get({<<"mark/0">>, none}, values(Ended, hermod_typed_seconds_total, value), 0)),
    {0, Status, _} = command("status", Node, []),
    has(Status, "thread busy "),
    ?assertMatch({match, _}, re:run(Status, "Placed.width/1 +4 .* 0 +2 +0 +0  parallel")),
    {0, Top, _} = command("top", Node, ["--count", "1"]),
    has(Top, "Placed.width/1"),
    target:stop(Daemon).

-spec command(string(), node(), [string()]) -> {integer(), binary(), binary()}.
command(Name, Node, Options) ->
    target:run(target:hermod(), [Name, "--cookie", target:cookie(), atom_to_list(Node) | Options]).

-spec http_get(inet:port_number(), Path :: string(), Token :: string()) -> binary().
http_get(Port, Path, Token) ->
    {ok, Socket} = gen_tcp:connect({127, 0, 0, 1}, Port, [binary, {active, false}]),
    ok = gen_tcp:send(Socket, ["GET ", Path, " HTTP/1.0\r\nAuthorization: Bearer ", Token, "\r\n\r\n"]),
    http_read(Socket, <<>>).

-spec http_read(gen_tcp:socket(), binary()) -> binary().
http_read(Socket, Before) ->
    case gen_tcp:recv(Socket, 0, ?PATIENCE) of
        {ok, More} -> http_read(Socket, <<Before/binary, More/binary>>);
        {error, closed} -> Before
    end.

-spec await_held(inet:port_number(), Token :: string()) -> ok.
await_held(Port, Token) ->
    case string:find(http_get(Port, "/status.json?partial", Token), "\"held\":true") of
        nomatch -> timer:sleep(100), await_held(Port, Token);
        _ -> ok
    end.

-spec a_function_that_holds_the_thread_is_named(list()) -> term().
a_function_that_holds_the_thread_is_named(Config) ->
    [TokenFile, Release] = [filename:join(proplists:get_value(priv_dir, Config), Name) || Name <- ["token", "release"]],
    Token = "abcdefghijklmnop",
    ok = file:write_file(TokenFile, Token),
    ok = file:change_mode(TokenFile, 8#400),
    Port = target:free_port(),
    #{node := Node} = Daemon = daemon(["--metrics", integer_to_list(Port), "--metrics-token", TokenFile, "--metrics-timeout", "2"]),
    ?ON(given:peer(Config), erpc:cast(Node, ?MODULE_NAME, block_until, [list_to_binary(Release)])),
    try
        await_held(Port, Token),
        ?assertMatch(<<"HTTP/1.0 401", _/binary>>, http_get(Port, "/status.json", "wrong")),
        Health = http_get(Port, "/health", "wrong"),
        ?assertMatch(<<"HTTP/1.0 503", _/binary>>, http_get(Port, "/status.json", Token)),
        ?assertMatch({<<"HTTP/1.0 503", _/binary>>, nomatch}, {Health, string:find(Health, "block_until")}),
        [begin
             {Code, Table, Errors} = command(Name, Node, ["--timeout", "200"]),
             ?assertNotEqual(0, Code),
             has(Table, "Placed.width/1"),
             has(Errors, "the function Placed.block_until/1 has held the node's thread for")
         end || Name <- ["status", "top"], os:type() =:= {unix, linux}]
    after
        file:write_file(Release, "")
    end,
    #{hermod_thread_busy_seconds_total := Busy} = ?ON(given:peer(Config), erpc:call(Node, hermod, metrics, [])),
    ?assert(Busy >= 1),
    ?assertMatch(<<"HTTP/1.0 200", _/binary>>, http_get(Port, "/health", "wrong")),
    target:stop(Daemon).

%% Task.ignore removes the monitor, as a caller does that gives up.
-spec waiting_calls_block_no_server(list()) -> term().
waiting_calls_block_no_server(Config) ->
    #{node := Node} = Daemon = daemon(["--task-supervisor", "tasks"]),
    ?ON(given:peer(Config), begin
        ok = erpc:cast(Node, ?MODULE_NAME, hold, []),
        Request = erpc:send_request(Node, ?MODULE_NAME, mark, []),
        Node = erpc:call(Node, erlang, node, []), % the node has read that request
        ?assertError({erpc, timeout}, erpc:receive_response(Request, 0)),
        Task = 'Elixir.Task.Supervisor':async_nolink({tasks, Node}, ?MODULE_NAME, mark, []),
        nil = 'Elixir.Task':ignore(Task),
        ok = gen_server:call({gate, Node}, open, ?PATIENCE),
        ?assertEqual(2, erpc:call(Node, ?MODULE_NAME, mark, []))
    end),
    target:stop(Daemon).

-spec a_wrong_start_says_why(list()) -> term().
a_wrong_start_says_why(_) ->
    [begin
         Daemon = daemon("Elixir.Placed", #{expect => exit}, ["--setup", Setup]),
         ?assertNotEqual(0, target:await_exit(Daemon)),
         target:await_line(Daemon, Words)
     end || {Setup, Words} <- [{"[word: 1]", "word: expected string, got 1"}, {"[word: ", "--setup: "},
                               {"1", "--setup: expected a keyword list"}]].

%% ---- a child

-spec init([hermod:option()]) -> {ok, {supervisor:sup_flags(), [supervisor:child_spec()]}}.
init(Options) ->
    Own = [{name, ?MODULE_NAME}, {module, ?MODULE_NAME}, {load, target:fixture("placed.so")}, {timeout, ?PATIENCE}],
    {ok, {#{intensity => 20}, [hermod:child_spec(Own ++ Options)]}}.

-spec call(atom(), [term()]) -> {ok, term()} | {error, hermod:reason()}.
call(Function, Arguments) -> hermod:call(?MODULE_NAME, Function, Arguments).

-spec one_option_moves_the_functions(list()) -> term().
one_option_moves_the_functions(_) ->
    #{node := Node} = Daemon = daemon(["--setup", "[word: \"sesame\"]"]),
    Setup = {setup, [{word, <<"sesame">>}]},
    supervised:vm(["-sname", target:unique("app")], fun() ->
        ?assertError(badarg, init([{setup, [{word, binary:copy(<<"x">>, 35000)}]}, {sidecar, native}])),
        [begin
             {ok, Top} = supervisor:start_link(?MODULE, Options),
             same_everywhere(),
             Check(),
             ok = gen_server:stop(Top)
         end || {Options, Check} <- [{[Setup], fun() -> ok end}, {[Setup, {sidecar, native}], fun as_a_sidecar/0},
                                     {[{node, Node}], fun as_a_client/0}]]
    end),
    target:stop(Daemon).

%% The node's refusal shows the atom that has arrived.
-spec a_setup_needs_no_locale(list()) -> term().
a_setup_needs_no_locale(_) ->
    supervised:vm(["-sname", target:unique("app")], #{env => [{"LC_ALL", "C"}]}, fun() ->
        process_flag(trap_exit, true),
        {error, {shutdown, {failed_to_start_child, _, {program, _, Lines}}}} =
            supervisor:start_link(?MODULE, [{setup, [{word, 'caf\x{e9}'}]}, {sidecar, native}]),
        has(iolist_to_binary(Lines), <<"got :\"caf", 16#e9/utf8, $">>),
        ?assertError(badarg, init([{setup, [{word, lists:duplicate(20000, '\x{e9}\x{e9}\x{e9}\x{e9}')}]}, {sidecar, native}]))
    end).

-spec same_everywhere() -> term().
same_everywhere() ->
    Span = #{from => 1, to => 4},
    ?assertEqual({ok, <<"sesame">>}, call(greeting, [])),
    ?assertEqual({ok, false}, call(passes_greeting_on, [])),
    ?assertEqual({ok, 3}, call(width, [Span])),
    ?assertError({failed, <<"it is reversed">>}, call(width, [Span#{to := 0}])),
    ?assertError({bad_result, _}, call(divide, [1, 0])),
    ?assertError(badarg, call(missing, [])),
    {'EXIT', {badarg, Stack}} = catch call(width, [Span#{to := 0.5}]),
    has(erl_error:format_exception(error, badarg, Stack), "span.to: expected int, got 0.5"),
    ?assertEqual({ok, ok}, call(tell, [self(), Span])),
    ?EXPECT(Span).

-spec as_a_sidecar() -> term().
as_a_sidecar() ->
    #{programs := [#{os_pid := OsPid}]} = hermod:info(?MODULE_NAME),
    {ok, Command} = file:read_file("/proc/" ++ integer_to_list(OsPid) ++ "/cmdline"),
    ?assertEqual(nomatch, string:find(Command, "word")),
    ?assertEqual({ok, 1}, call(mark, [])),
    ?assertEqual(ok, hermod:restart(?MODULE_NAME)),
    ?assertEqual({ok, 1}, call(mark, [])),
    ?assertEqual({error, disconnected}, call(crash, [])),
    target:wait(fun() -> call(greeting, []) =:= {ok, <<"sesame">>} end).

-spec as_a_client() -> term().
as_a_client() ->
    ?assertEqual({error, timeout}, hermod:call(?MODULE_NAME, block, [100], 1)),
    ?assertError({hermod, disconnected}, hermod_generated:call(?MODULE_NAME, none, mark, [], [{node, node()}])).

-spec a_node_refuses_what_needs_workers(list()) -> term().
a_node_refuses_what_needs_workers(_) ->
    [try hermod:child_spec([{name, refused}, {load, target:fixture(File)} | Options]) of
         Spec -> error({accepted, Spec})
     catch
         error:badarg:Stack -> has(erl_error:format_exception(error, badarg, Stack), Words)
     end || {File, Options, Words} <- [{"typed.so", [{sidecar, native}], "is a stream"},
                                       {"placed.so", [{node, []}], "a list of such names"},
                                       {"callback.so", [{sidecar, native}], "takes a callback"},
                                       {"placed.so", [{sidecar, native}, {size, 2}], "option of workers"},
                                       {"placed.so", [{node, a@b}, {sandbox, true}], "cannot have sandbox"},
                                       {"placed.so", [{node, "a@b"}], "as an atom"}]],
    [?assertMatch({match, _}, re:run(element(2, hermod_signature:check(Texts)), Words))
     || {Texts, Words} <- [{[<<"DEF(int, add)">>, <<"PARALLEL(ad)">>], "names no typed function"},
                           {[<<"LIST(pids, pid)">>, <<"DEF(void, tell, (pids, to))">>, <<"PARALLEL(tell)">>], "cannot take a pid"}]].
