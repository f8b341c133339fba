%% Funs that are typed into a shell and run on another node. Their results must be the same as on a BEAM.
-module(eval_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

all() ->
    [elixir_expressions, erlang_expressions, shell_funs, prints_on_the_callers_terminal, inspect_in_lines, spawn_monitor_reasons, spawn_link_and_kill,
     through_rpc, casts, funs_come_back, funs_travel, exit_signals, messages_from_others, timers, servers_of_the_node, errors_are_logged_by_the_caller,
     spawned_by_name, calls_of_other_nodes, applies_in_each_other, large_integers, via_global, memory_counts_values_and_mail, an_unread_result_costs_nothing]
        ++ case target:kind() of hermod -> [{group, hermod_only}]; beam -> [] end.

%% Unlike a BEAM, Hermod has limits, and has only the code that it was given.
groups() ->
    [{hermod_only, [], [fair, slowly_growing_memory, endless_memory, endless_recursion, endless_steps, many_at_once, foreign_funs, forged_forms,
                        loops_read_no_whole_collection, a_long_list_is_subtracted,
                        task_supervisor, forbidden, denied, oversized_operands, large_terms_work, huge_terms_fail_at_once]}].

init_per_suite(C) ->
    C1 = given:nodes(C, #{}),
    [?ON(given:peer(I, C1), {ok, _} = application:ensure_all_started(elixir)) || I <- [1, 2]],
    C1.
end_per_suite(C) -> given:no_nodes(C).

%% ---- expressions ----

elixir_expressions(C) -> compare(C, fun elixir/1, expressions:elixir()).
erlang_expressions(C) -> compare(C, fun erlang/1, expressions:erlang()).

compare(C, Make, Expressions) ->
    N = given:target(C),
    Different = ?ON(given:peer(C), begin
        lists:filtermap(fun(E) ->
                                Fun = Make(E),
                                {Here, There} = {outcome(node(), Fun), outcome(N, Fun)},
                                case same(Here, There) of
                                    true -> false;
                                    false -> {true, {E, {beam, Here}, {target, There}}}
                                end
                        end, Expressions)
    end),
    [ct:pal("~ts~n~0tp~n~0tp", [E, A, B]) || {E, A, B} <- Different],
    ?assertEqual([], [E || {E, _, _} <- Different]).

elixir(Text) ->
    {Fun, _} = 'Elixir.Code':eval_string(<<"fn -> ", Text/binary, "\nend">>),
    Fun.
erlang(Text) -> shell(["fun() -> ", lists:droplast(unicode:characters_to_list(Text)), " end."], []).

%% Makes a fun as the Erlang shell does: bindings are an orddict, and there are handlers.
shell(Text, Bindings) ->
    {ok, Tokens, _} = erl_scan:string(lists:flatten(Text), {1, 1}),
    {ok, Forms} = erl_parse:parse_exprs(Tokens),
    Local = {eval, fun(F, _, _) -> error({no_shell, F}) end},
    {value, Fun, _} = erl_eval:exprs(Forms, Bindings, Local, {value, fun apply_function/2}),
    Fun.
apply_function({M, F}, As) -> apply(M, F, As);
apply_function(F, As) -> apply(F, As).

outcome(N, Fun) ->
    try {value, plain(erpc:call(N, Fun, 20000))}
    catch
        error:{exception, Reason, [Where | _]} -> {error, plain(Reason), Where};
        error:{exception, Reason, []} -> {error, plain(Reason), nowhere};
        Class:Reason -> {Class, plain(Reason)}
    end.

%% Compares funs by what they are, not by where they were made.
plain(F) when is_function(F) -> {a_fun, erlang:fun_info(F, module), erlang:fun_info(F, arity)};
plain(T) when is_tuple(T) -> list_to_tuple(plain(tuple_to_list(T)));
plain([H | T]) -> [plain(H) | plain(T)];
plain(M) when is_map(M) -> maps:map(fun(_, V) -> plain(V) end, M);
plain(X) -> X.

%% The place of an error is compared if it is one of Erlang's own functions. The internals of Elixir's functions may differ.
same({error, Reason, {erlang, F, As, _}}, {error, Reason, {M, G, Bs, _}}) when is_list(As) ->
    {M, G, plain(Bs)} =:= {erlang, F, plain(As)} orelse F =:= map_get;
same({error, undef, {M, F, As, _}}, {error, undef, {M, F, Bs, _}}) -> plain(As) =:= plain(Bs);
%% OTP 26 and later omit erl_eval from the stack trace
same({error, Reason, nowhere}, {error, Reason, {erl_eval, _, _, _}}) -> true;
same({error, Reason, {erl_eval, _, _, _}}, {error, Reason, {M, _, _, _}}) -> M =:= erl_eval;
same({error, Reason, _}, {error, Reason, _}) -> Reason =/= undef;
same(A, B) -> A =:= B.

%% The sizes lie around the ends of bytes, and of libtommath's digits of 15, 28 and 60 bits.
large_integers(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        Powers = [1 bsl Bits || Bits <- [1, 15, 28, 56, 60, 62, 64, 119, 120, 840, 4001]],
        Numbers = [Sign * I || P <- Powers, I <- [P - 1, P, P + 1, P * 5 div 7], Sign <- [1, -1]],
        Compute = shell("fun(A, Bs) -> {[{A + B, A - B, A * B, A div B, A rem B, A band B, A bor B, A bxor B} || B <- Bs],"
                        " [{integer_to_binary(A, I), A bsl I, A bsr I} || I <- [2, 3, 10, 16, 36]], -A, bnot A} end.", []),
        Differs = fun(A) -> Compute(A, Numbers) =/= erpc:call(N, erlang, apply, [Compute, [A, Numbers]]) end,
        ?assertEqual([], lists:filter(Differs, [0, binary_to_integer(<<"1", (binary:copy(<<"0">>, 90))/binary>>) | Numbers])),
        Factorial = elixir(<<"Integer.to_string(Enum.reduce(1..5000, 1, &*/2))">>),
        ?assertEqual(Factorial(), erpc:call(N, Factorial))
    end).

%% A fun can capture a larger integer than it can compute. Too large a result is refused, and so is text beyond 256K.
oversized_operands(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        Bindings = [{'A', binary:decode_unsigned(binary:copy(<<7>>, 200000))}],
        Linear = shell("fun() -> {A rem 1000, A * 0, A bsr 1599000, A bsr (1 bsl 70)} end.", Bindings),
        ?assertEqual(Linear(), erpc:call(N, Linear)),
        _ = rand:seed(exsss, 1),
        Random = fun(Bytes) -> binary:decode_unsigned(rand:bytes(Bytes)) end,
        Large = [{'A', Random(70000)}, {'Bs', [1 bsl 70 | lists:map(Random, [9, 16, 479, 481, 8000])]},
                 {'Minus', -Random(70000)}, {'Near', Random(69000)}],
        Long = shell("fun() -> {[{A rem B, Minus rem B, A rem -B, (A bsr 559000) rem B} || B <- Bs], A div Near, Minus div Near,"
                     " integer_to_binary(A, 32)} end.", Large),
        ?assert(Long() =:= erpc:call(N, Long)),
        Huge = [{'A', Random(300000)}],
        [?assertError({exception, system_limit, _}, erpc:call(N, shell(["fun() -> ", Text, " end."], Huge)))
         || Text <- ["A * A", "A div (1 bsl 70)", "integer_to_binary(A)"]]
    end).

%% Bindings of the shell, and funs with several.
shell_funs(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        F = shell("fun(X) -> {X, A, B} end.", [{'A', 1}, {'B', [two]}]),
        {0, 1, [two]} = erpc:call(N, erlang, apply, [F, [0]]),
        G = shell("fun Loop(0, Acc) -> Acc; Loop(I, Acc) -> Loop(I - 1, [I + K | Acc]) end.", [{'K', 10}]),
        [11, 12, 13] = erpc:call(N, erlang, apply, [G, [3, []]]),
        {H, _} = 'Elixir.Code':eval_string(<<"a = [1]; b = %{x: 2}; fn y -> {a, b.x, y} end">>),
        {[1], 2, 3} = erpc:call(N, erlang, apply, [H, [3]])
    end).

%% ---- output ----

%% A group leader that collects what it is asked to print.
leader() ->
    Me = self(),
    spawn_link(fun Loop() ->
                       receive
                           {io_request, From, As, {put_chars, unicode, Text}} ->
                               Me ! {printed, unicode:characters_to_binary(Text)},
                               From ! {io_reply, As, ok},
                               Loop();
                           {io_request, From, As, {put_chars, unicode, M, F, A}} ->
                               Me ! {printed, unicode:characters_to_binary(apply(M, F, A))},
                               From ! {io_reply, As, ok},
                               Loop();
                           {io_request, From, As, {get_line, unicode, _}} ->
                               From ! {io_reply, As, <<"typed\n">>},
                               Loop()
                       end
               end).

prints_on_the_callers_terminal(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        group_leader(leader(), self()),
        Says = fun(Text) -> spawn(N, elixir(Text)), ?EXPECT({printed, P}, P) end,
        Name = atom_to_binary(N),
        ?assertEqual(<<Name/binary, "\n">>, Says(<<"IO.puts :erlang.node">>)),
        ?assertEqual(<<"ä€\n"/utf8>>, Says(<<"IO.puts \"ä€\""/utf8>>)),
        ?assertEqual(<<"%{a: [1, {:b, \"x\"}]}\n">>, Says(<<"IO.inspect(%{a: [1, {:b, \"x\"}]})">>)),
        ?assertEqual(<<"sum: 6\n">>, Says(<<"IO.inspect(Enum.sum([1, 2, 3]), label: \"sum\")">>)),
        ?assertEqual(<<"no newline">>, Says(<<"IO.write(:\"no newline\")">>)),
        ?assertEqual(<<"{a,\"b\"} 5 str\n">>, Says(<<":io.format(\"~p ~w ~s~n\", [{:a, 'b'}, 5, \"str\"])">>)),
        ?assertEqual(<<"got typed\n">>, Says(<<"line = IO.gets(\"? \"); IO.puts(\"got \" <> String.trim(line))">>)),
        spawn(N, shell("fun() -> io:format(\"hello ~p~n\", [node()]) end.", [])),
        Hello = <<"hello ", Name/binary, "\n">>,
        %% io:format prints atoms with a dot or an @ in quotes when they need them
        ?assertEqual(Hello, ?EXPECT({printed, P1}, binary:replace(P1, <<"'">>, <<>>, [global]))),
        ok = erpc:call(N, elixir(<<"IO.puts \"through erpc\"">>)),
        ?EXPECT({printed, <<"through erpc\n">>}),
        ok = rpc:call(N, erlang, apply, [elixir(<<"IO.puts \"through rpc\"">>), []]),
        ?EXPECT({printed, <<"through rpc\n">>})
    end).

inspect_in_lines(C) ->
    N = given:target(C),
    Terms = [<<"Enum.to_list(1..40)">>, <<"Enum.map(1..60, & &1), limit: 50">>, <<"for i <- 1..12, do: {i, \"item number #{i}\"}">>,
             <<"%{\"name\" => String.duplicate(\"x\", 40), \"list\" => Enum.to_list(1..20), \"nested\" => %{1 => :b, 2 => {1, 2.0, nil}}}">>,
             <<"[a: String.duplicate(\"x\", 50), b: String.duplicate(\"y\", 50)]">>, <<"{:ok, Enum.map(1..30, & &1 * 1000)}">>,
             <<"%{\"k\" => [1, [2, [3, [4]]]], 5 => %{}}">>, <<"Enum.map(1..10, &String.duplicate(\"ab\", &1))">>],
    ?ON(given:peer(C), begin
        group_leader(leader(), self()),
        [begin
             Fun = elixir(<<"IO.inspect(", T/binary, ")">>),
             spawn(node(), Fun),
             Here = ?EXPECT({printed, P0}, P0),
             spawn(N, Fun),
             ?assertEqual(Here, ?EXPECT({printed, P1}, P1))
         end || T <- Terms]
    end).

%% ---- processes ----

spawn_monitor_reasons(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        Reason = fun(Node, Text) -> {P, R} = spawn_opt(Node, elixir(Text), [monitor]), ?EXPECT({'DOWN', R, process, P, W}, W) end,
        normal = Reason(N, <<"1 + 1">>),
        boom = Reason(N, <<"exit(:boom)">>),
        {badarith, [{erlang, '/', [1, 0], _} | _]} = Reason(N, <<"1 / 0">>),
        {undef, [{'Elixir.Nobody', bar, [1], _} | _]} = Reason(N, <<"Nobody.bar(1)">>),
        {{badmatch, 2}, _} = Reason(N, <<"1 = 2">>),
        {{case_clause, 1}, _} = Reason(N, <<"case 1 do 2 -> 3 end">>),
        {{nocatch, ball}, _} = Reason(N, <<"throw :ball">>),
        {#{'__struct__' := 'Elixir.RuntimeError', message := <<"oops">>}, _} = Reason(N, <<"raise \"oops\"">>)
    end).

spawn_link_and_kill(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        process_flag(trap_exit, true),
        P1 = spawn_link(N, elixir(<<"exit(:bye)">>)),
        ?EXPECT({'EXIT', P1, bye}),
        P2 = spawn_link(N, elixir(<<"receive do :never -> 1 end">>)),
        exit(P2, kill),
        ?EXPECT({'EXIT', P2, killed}),
        P3 = spawn_link(N, elixir(<<"Process.flag(:trap_exit, true); receive do {:EXIT, from, r} -> send(from, {:told, r}) end">>)),
        target:wait(fun() -> erpc:call(N, erlang, process_info, [P3, trap_exit]) =:= {trap_exit, true} end),
        exit(P3, hello),
        ?EXPECT({told, hello}),
        ?EXPECT({'EXIT', P3, normal})
    end).

through_rpc(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        F = elixir(<<"1 + 1">>),
        2 = erpc:call(N, F),
        2 = rpc:call(N, erlang, apply, [F, []]),
        2 = rpc:block_call(N, erlang, apply, [F, []]),
        [2] = element(1, rpc:multicall([N], erlang, apply, [F, []])),
        [{ok, 2}] = erpc:multicall([N], F),
        2 = erpc:receive_response(erpc:send_request(N, F)),
        {badrpc, {'EXIT', {badarith, _}}} = rpc:call(N, erlang, apply, [elixir(<<"1 / 0">>), []]),
        thrown = rpc:call(N, erlang, apply, [elixir(<<"throw :thrown">>), []]),
        {badrpc, {'EXIT', left}} = rpc:call(N, erlang, apply, [elixir(<<"exit :left">>), []]),
        ?assertError({erpc, timeout}, erpc:call(N, elixir(<<"Process.sleep(60000)">>), 50)),
        %% rpc with funs among the arguments of a fun
        G = elixir(<<"fn g, x -> g.(g.(x)) end">>),
        12 = erpc:call(N, erlang, apply, [erpc:call(N, G), [erpc:call(N, elixir(<<"fn x -> x * 2 end">>)), 3]])
    end).

casts(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        Me = self(),
        {F, _} = 'Elixir.Code':eval_string(<<"fn -> send(me, {:cast, node()}) end">>, [{me, Me}]),
        ok = erpc:cast(N, F),
        ?EXPECT({cast, N}),
        true = rpc:cast(N, erlang, apply, [F, []]),
        ?EXPECT({cast, N})
    end).

%% A fun made on the target can be called here, with its captured variables. A fun that was sent comes back unchanged.
funs_come_back(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        Add = erpc:call(N, elixir(<<"n = 5; unused = 6; fn x -> x + n end">>)),
        8 = Add(3),
        {env, [{_, Bindings, _, _, _, _}]} = erlang:fun_info(Add, env),
        1 = map_size(maps:from_list(case Bindings of M when is_map(M) -> maps:to_list(M); L -> L end)),
        Twice = erpc:call(N, elixir(<<"f = fn x -> x * 2 end; fn x -> f.(f.(x)) end">>)),
        20 = Twice(5),
        Same = elixir(<<"fn x -> x end">>),
        {Id, _} = 'Elixir.Code':eval_string(<<"fn x -> x end">>),
        ?assert(is_function(Same())),
        ?assertEqual(Id, erpc:call(N, erlang, apply, [element(1, 'Elixir.Code':eval_string(<<"fn x -> x end">>)), [Id]])),
        Fact = erpc:call(N, shell("fun() -> fun F(0) -> 1; F(I) -> I * F(I - 1) end end.", [])),
        120 = Fact(5),
        Three = erpc:call(N, elixir(<<"fn a, b, c -> [a, b, c] end">>)),
        [1, 2, 3] = Three(1, 2, 3),
        Plus = erpc:call(N, elixir(<<"&Kernel.+/2">>)),
        3 = Plus(1, 2)
    end).

%% The target sends funs on to a third node.
funs_travel(C) ->
    N = given:target(C),
    P2 = ?ON(given:peer(2, C), node()),
    Server = ?ON(given:peer(2, C), spawn(fun Loop() -> receive {From, F} -> From ! {done, F(20)}, Loop() end end)),
    ?ON(given:peer(C), begin
        pong = net_adm:ping(P2),
        {F, _} = 'Elixir.Code':eval_string(<<"fn -> k = 2; send(to, {me, fn x -> x + k end}) end">>, [{to, Server}, {me, self()}]),
        spawn(N, F),
        ?EXPECT({done, 22})
    end).

exit_signals(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        Victim = given:idle(),
        Ref = given:watch(Victim),
        {F, _} = 'Elixir.Code':eval_string(<<"fn -> Process.exit(victim, :gone) end">>, [{victim, Victim}]),
        true = erpc:call(N, F),
        ?EXPECT({'DOWN', Ref, process, Victim, gone}),
        Other = given:idle(),
        {G, _} = 'Elixir.Code':eval_string(<<"fn -> ref = Process.monitor(pid); send(me, :watching); receive do {:DOWN, ^ref, _, _, r} -> send(me, {:saw, r}) end end">>,
                                           [{pid, Other}, {me, self()}]),
        spawn(N, G),
        ?EXPECT(watching),
        given:ended(Other, because),
        ?EXPECT({saw, because})
    end).

messages_from_others(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        {F, _} = 'Elixir.Code':eval_string(
                   <<"fn -> loop = fn loop, sum -> receive do {:add, n} -> loop.(loop, sum + n); {:get, pid} -> send(pid, {:sum, sum}); loop.(loop, sum) ; :stop -> :ok end end
                      loop.(loop, 0) end">>, []),
        {P, R} = spawn_opt(N, F, [monitor]),
        [P ! {add, I} || I <- lists:seq(1, 10000)],
        P ! {get, self()},
        ?EXPECT({sum, 50005000}),
        P ! ignored,
        P ! {get, self()},
        ?EXPECT({sum, 50005000}),
        P ! stop,
        ?EXPECT({'DOWN', R, process, P, normal})
    end).

timers(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        timeout = erpc:call(N, elixir(<<"receive do :x -> :x after 20 -> :timeout end">>)),
        {T, ok} = timer:tc(fun() -> erpc:call(N, elixir(<<"Process.sleep(100)">>)) end),
        ?assert(T >= 100000),
        [1, 2, 3] = erpc:call(N, elixir(<<"for i <- [1000, 1, 2000, 2, 3], do: Process.send_after(self(), i, i * 20); for _ <- 1..3, do: (receive do i -> i end)">>)),
        %% the timeout of a finished receive does not fire in the next one
        late = erpc:call(N, elixir(<<"send(self(), :a); receive do :a -> 1 after 30 -> 2 end; receive do :b -> :b after 200 -> :late end">>))
    end).

servers_of_the_node(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        {echo, 1} = {echo, erpc:call(N, elixir(<<"GenServer.call(:subject, {:echo, 1})">>))},
        {F, _} = 'Elixir.Code':eval_string(<<"fn -> GenServer.call({:subject, n}, {:echo, :remote}) end">>, [{n, N}]),
        remote = erpc:call(N, F),
        2 = erpc:call(N, shell("fun() -> gen_server:call(subject, {echo, 2}) end.", [])),
        true = erpc:call(N, elixir(<<"is_pid(Process.whereis(:subject)) and Process.alive?(Process.whereis(:subject))">>)),
        true = erpc:call(N, elixir(<<":subject in Process.registered()">>)),
        ?assert(lists:member(node(), erpc:call(N, elixir(<<"Node.list()">>)))),
        %% back to a server of ours
        Server = given:idle(),
        exit(Server, kill),
        {G, _} = 'Elixir.Code':eval_string(<<"fn -> GenServer.call(pid, :x) end">>, [{pid, Server}]),
        ?assertExit({exception, {noproc, {'Elixir.GenServer', call, _}}}, erpc:call(N, G))
    end).

%% An error in a process whose group leader is on the calling node goes to that node's logger.
errors_are_logged_by_the_caller(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        Me = self(),
        true = register(eval_suite_log, Me),
        ok = logger:add_handler(eval_suite, eval_SUITE, #{}),
        P = spawn(N, elixir(<<"1 / 0">>)),
        Event = ?EXPECT({logged, #{level := error, meta := #{pid := P}} = E}, E),
        ok = logger:remove_handler(eval_suite),
        unregister(eval_suite_log),
        #{msg := {Format, Args}} = Event,
        Text = unicode:characters_to_binary(io_lib:format(Format, Args)),
        ?assertMatch({match, _}, re:run(Text, "Error in process .* on node .* with exit value:\n.*badarith", [dotall]), Text)
    end).
log(Event, _) -> catch eval_suite_log ! {logged, Event}, ok.

%% Functions of the library, called by name.
spawned_by_name(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        group_leader(leader(), self()),
        Me = self(),
        F = elixir(<<"fn m, f, a -> apply(m, f, a) end">>),
        6 = erpc:call(N, erlang, apply, [F(), [lists, sum, [[1, 2, 3]]]]),
        {G, _} = 'Elixir.Code':eval_string(<<"fn -> spawn(Enum, :each, [[1, 2], fn x -> send(me, {:each, x}) end]) end">>, [{me, Me}]),
        erpc:call(N, G),
        ?EXPECT({each, 1}),
        ?EXPECT({each, 2})
    end).

%% The target calls a third node.
calls_of_other_nodes(C) ->
    N = given:target(C),
    P2 = ?ON(given:peer(2, C), node()),
    ?ON(given:peer(C), begin
        pong = net_adm:ping(P2),
        group_leader(leader(), self()),
        There = fun(Text) -> {F, _} = 'Elixir.Code':eval_string(<<"fn -> ", Text/binary, "\nend">>, [{p, P2}, {me, self()}]), erpc:call(N, F, 20000) end,
        P2 = There(<<":rpc.call(p, :erlang, :node, [])">>),
        P2 = There(<<":erpc.call(p, fn -> node() end)">>),
        {badrpc, {'EXIT', {undef, _}}} = There(<<":rpc.call(p, :foo, :bar, [])">>),
        {badrpc, nodedown} = There(<<":rpc.call(:nobody@nowhere_at_all, :erlang, :node, [])">>),
        {caught, {exception, badarith, [_ | _]}} = There(<<"try do :erpc.call(p, fn -> 1 / 0 end) catch :error, e -> {:caught, e} end">>),
        {thrown, 1} = There(<<"try do :erpc.call(p, fn -> throw 1 end) catch x -> {:thrown, x} end">>),
        {erpc, timeout} = There(<<"try do :erpc.call(p, fn -> Process.sleep(10000) end, 30) catch :error, e -> e end">>),
        Pid = There(<<"Node.spawn(p, fn -> send(me, {:from, node(), self()}) end)">>),
        ?EXPECT({from, P2, Pid}),
        There(<<"Node.spawn(p, IO, :puts, [\"far away\"])">>),
        ?EXPECT({printed, <<"far away\n">>}),
        true = is_pid(There(<<"Node.spawn(:nobody@nowhere_at_all, fn -> 1 end)">>)),
        %% messages that arrive meanwhile are kept
        [{a, 1}, P2] = There(<<"send(self(), {:a, 1}); n = :rpc.call(p, :erlang, :node, []); receive do x -> [x, n] end">>)
    end).

%% An apply in the arguments of an apply, nested as deep as memory allows.
applies_in_each_other(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        done = erpc:call(N, elixir(<<"args = Enum.reduce(1..20_000, [fn -> :done end, []], fn _, acc -> [&:erlang.apply/2, acc] end)
                                      apply(&:erlang.apply/2, args)">>), 20000)
    end).

%% ---- limits ----

%% While one process loops endlessly, others are answered.
fair(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        Loop = elixir(<<"f = fn f -> f.(f) end; f.(f)">>),
        Pids = [spawn(N, Loop) || _ <- [1, 2, 3]],
        [?assertEqual(I, given:call(N, {echo, I})) || I <- lists:seq(1, 50)],
        3 = erpc:call(N, elixir(<<"1 + 2">>)),
        [begin exit(P, kill), given:gone(P) end || P <- Pids]
    end).

via_global(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        pong = net_adm:ping(N),
        ok = global:sync(),
        yes = global:register_name(via_global, self()),
        ?assertEqual(self(), erpc:call(N, elixir(<<"GenServer.whereis({:via, :global, :via_global})">>))),
        ok = erpc:call(N, elixir(<<"GenServer.cast({:via, :global, :via_global}, :hello)">>)),
        ?EXPECT({'$gen_cast', hello})
    end).

memory_counts_values_and_mail(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        Keeper = spawn(N, elixir(<<"list = Enum.to_list(1..200_000); receive do :stop -> length(list) end">>)),
        Reader = spawn(N, elixir(<<"receive do :stop -> 1 end">>)),
        [Reader ! lists:seq(1, 20000) || _ <- lists:seq(1, 10)],
        [target:wait(fun() -> element(2, erpc:call(N, erlang, process_info, [Pid, memory])) > 200000 * 16 end) || Pid <- [Keeper, Reader]],
        [Pid ! stop || Pid <- [Keeper, Reader]]
    end).

an_unread_result_costs_nothing(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        {Pid, Monitor} = spawn_opt(N, elixir(<<"Enum.reduce(1..100, [], fn _, acc -> [acc, acc] end)">>), [monitor]),
        ?assertEqual(normal, ?EXPECT({'DOWN', Monitor, process, Pid, Reason}, Reason))
    end).

%% Only a shell's result is limited by --eval-memory.
large_terms_work(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        Run = fun(Text) -> erpc:call(N, elixir(<<"big = List.duplicate(String.duplicate(\"x\", 100_000), 1400); ", Text/binary>>)) end,
        ?assertEqual(ok, Run(<<"send({:nobody, node()}, big); :ok">>)),
        ?assertEqual(140000000, iolist_size(Run(<<"big">>))),
        ?assertEqual(erlang:phash2(lists:duplicate(1400, binary:copy(<<"x">>, 100000))), Run(<<":erlang.phash2(big)">>)),
        ?assertEqual(1400, Run(<<"length(Task.await(Task.async(fn -> [] end)) ++ big)">>)),
        ?assertEqual(4200 * 4200, Run(<<"_ = big; :erlang.iolist_size(List.duplicate(List.duplicate(0, 4200), 4200))">>))
    end).

%% No walk through 2^100 parts would end.
huge_terms_fail_at_once(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        Huge = <<"huge = Enum.reduce(1..100, [], fn _, acc -> [acc, acc] end); ">>,
        [?assertMatch({_, {error, system_limit, _}}, {Use, outcome(N, elixir(<<Huge/binary, Use/binary>>))})
         || Use <- [<<"huge">>, <<"send(self(), huge)">>, <<"inspect(huge)">>, <<":erlang.phash2(huge)">>, <<"spawn(fn -> huge end)">>,
                    <<"Enum.to_list(Stream.map([1], fn _ -> huge end))">>]],
        ended_by(N, <<Huge/binary, "IO.iodata_length(huge)">>)
    end).

%% Small steps need seconds to fill the default limit, so this node has a lower one.
slowly_growing_memory(C) ->
    T = target:start(hermod, #{args => ["--eval-memory", "2M"]}),
    try
        N = maps:get(node, T),
        ?ON(given:peer(C), begin
            ended_by(N, <<"f = fn f, l -> f.(f, [l | [1, 2, 3] ++ [l]]) end; f.(f, [])">>),
            3 = erpc:call(N, elixir(<<"1 + 2">>))
        end),
        target:await_line(T, "eval.limit .*--eval-memory")
    after target:stop(T) end.

endless_memory(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        ended_by(N, <<"f = fn f, s -> f.(f, s <> s) end; f.(f, \"0123456789\")">>),
        ended_by(N, <<"String.duplicate(\"x\", 1_000_000_000_000)">>),
        ended_by(N, <<"Enum.to_list(1..100_000_000)">>),
        {P, R} = spawn_opt(N, elixir(<<"receive do :never -> 1 end">>), [monitor]),
        Big = lists:duplicate(100000, {a, "message"}),
        [P ! Big || _ <- lists:seq(1, 20)],
        ?EXPECT({'DOWN', R, process, P, killed}),
        3 = erpc:call(N, elixir(<<"1 + 2">>))
    end).
ended_by(N, Text) ->
    {P, R} = spawn_opt(N, elixir(Text), [monitor]),
    ?EXPECT({'DOWN', R, process, P, killed}).

endless_recursion(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        ?assertError({exception, system_limit, _}, erpc:call(N, elixir(<<"f = fn f -> 1 + f.(f) end; f.(f)">>))),
        caught = erpc:call(N, elixir(<<"f = fn f -> 1 + f.(f) end; try do f.(f) rescue SystemLimitError -> :caught end">>)),
        %% deep values can be made, but not sent
        ?assertError({exception, system_limit, _}, erpc:call(N, elixir(<<"Enum.reduce(1..10000, nil, fn _, t -> {t} end)">>))),
        ?assertError({exception, system_limit, _}, erpc:call(N, elixir(<<":erlang.bsl(1, 1_000_000)">>))),
        10000 = erpc:call(N, elixir(<<"f = fn f, n -> if n == 0, do: 0, else: 1 + f.(f, n - 1) end; f.(f, 10_000)">>))
    end).

endless_steps(C) ->
    T = target:start(hermod, #{args => ["--eval-steps", "100000"]}),
    try
        N = maps:get(node, T),
        ?ON(given:peer(C), begin
            ended_by(N, <<"f = fn f -> f.(f) end; f.(f)">>),
            3 = erpc:call(N, elixir(<<"1 + 2">>)),
            %% waiting restarts the step count
            ok = erpc:call(N, elixir(<<"Enum.each(1..50, fn _ -> Enum.each(1..500, & &1); Process.sleep(1) end)">>))
        end)
    after target:stop(T) end.

%% Each loop would exceed these steps if every turn read the whole collection.
loops_read_no_whole_collection(C) ->
    T = target:start(hermod, #{args => ["--eval-steps", "8000000"]}),
    try
        N = maps:get(node, T),
        ?ON(given:peer(C), begin
            [] = erpc:call(N, elixir(<<"l = Enum.to_list(1..20_000); Enum.reduce(l, l, fn x, rest -> rest -- [x] end)">>)),
            [true = erpc:call(N, elixir(<<Make/binary, "; Enum.all?(e, &(Enum.member?(e, &1) and Enum.count(e) == 20_000 and not Enum.empty?(e)))">>))
             || Make <- [<<"e = Map.new(1..20_000, &{&1, 1})">>, <<"e = Enum.into(1..20_000, MapSet.new())">>, <<"e = 1..20_000">>]]
        end)
    after target:stop(T) end.

%% The long list takes most of the default memory.
a_long_list_is_subtracted(C) ->
    N = given:target(C),
    ?ON(given:peer(C), [0] = erpc:call(N, elixir(<<"[0, 1, 2, 3] -- Enum.to_list(1..900_000)">>))).

many_at_once(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        Ids = [erpc:send_request(N, elixir(<<"Process.sleep(10); Enum.sum(1..100)">>)) || _ <- lists:seq(1, 500)],
        [5050 = erpc:receive_response(Id, 30000) || Id <- Ids]
    end).

%% Compiled funs, whose code the target does not have.
foreign_funs(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        ?assertError({exception, undef, [{eval_SUITE, _, _, _} | _]}, erpc:call(N, fun() -> ok end)),
        {F, _} = 'Elixir.Code':eval_string(<<"fn -> f.() end">>, [{f, fun() -> ok end}]),
        ?assertError({exception, undef, [{eval_SUITE, _, _, _} | _]}, erpc:call(N, F)),
        %% but they can be passed around
        G = fun(X) -> X end,
        {H, _} = 'Elixir.Code':eval_string(<<"fn -> {:here, f} end">>, [{f, G}]),
        {here, G} = erpc:call(N, H)
    end).

%% Forms that no compiler would write: each is refused, and the node still answers.
forged_forms(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        Good = elixir(<<"x = 1; case {x, [2]} do {1, [y]} when y > 1 -> %{a: <<y::8>>}; _ -> (try do throw(x) catch z -> z end) end">>),
        {env, [{_, _, _, _, _, Clauses}]} = erlang:fun_info(Good, env),
        Bytes = term_to_binary(Good),
        Forms = mutations(Clauses),
        ?assert(length(Forms) > 200),
        [begin
             Fun = with_clauses(Bytes, Clauses, Form),
             case is_function(Fun) of
                 true -> catch erpc:call(N, Fun, 5000);
                 false -> skip
             end
         end || Form <- Forms],
        3 = erpc:call(N, elixir(<<"1 + 2">>))
    end).

%% Returns variants of the term, each with one part replaced.
mutations(Term) -> lists:append([replace(Term, Junk) || Junk <- [foo, 1, [], {}, {var, 1}, [a | b], #{}, <<"b">>, {tuple, 1, x}, {call, 1, 2, 3}]]).
replace(T, Junk) when is_tuple(T) -> [Junk | [list_to_tuple(L) || L <- inside(tuple_to_list(T), Junk)]];
replace([_ | _] = L, Junk) -> [Junk | inside(L, Junk)];
replace(_, Junk) -> [Junk].
inside([H | T], Junk) -> [[New | T] || New <- replace(H, Junk)] ++ [[H | New] || New <- inside(T, Junk)];
inside(_, _) -> [].

%% Replaces the clauses of an encoded fun, and keeps the bytes before them.
with_clauses(<<131, 112, _:32, Rest/binary>>, Clauses, New) ->
    <<131, Old/binary>> = term_to_binary(Clauses),
    <<131, Put/binary>> = term_to_binary(New),
    {At, Size} = lists:last(binary:matches(Rest, Old)),
    <<Front:At/binary, _:Size/binary, Back/binary>> = Rest,
    Body = <<Front/binary, Put/binary, Back/binary>>,
    try binary_to_term(<<131, 112, (byte_size(Body) + 4):32, Body/binary>>) catch error:badarg -> bad end.

task_supervisor(C) ->
    T = target:start(hermod, #{args => ["--task-supervisor", "MyTasks"]}),
    try
        N = maps:get(node, T),
        ?ON(given:peer(C), begin
            {F, _} = 'Elixir.Code':eval_string(<<"fn -> Task.Supervisor.async({MyTasks, n}, fn -> {node(), 6 * 7} end) |> Task.await() end">>, [{n, N}]),
            {N, 42} = F()
        end)
    after target:stop(T) end.

forbidden(C) ->
    T = target:start(hermod, #{args => ["--eval", "false"]}),
    try
        N = maps:get(node, T),
        ?ON(given:peer(C), begin
            ?assertError({exception, undef, [{erl_eval, _, _, _} | _]}, erpc:call(N, elixir(<<"1 + 1">>))),
            N = erpc:call(N, erlang, node, [])
        end)
    after target:stop(T) end.

%% --deny-rpc and --allow-rpc: anonymous functions count as functions of erl_eval. The rules also apply to the table's functions that they call.
denied(C) ->
    T = target:start(hermod, #{args => ["--deny-rpc", "erl_eval"]}),
    U = target:start(hermod, #{args => ["--deny-rpc", "erlang"]}),
    try
        {N, M} = {maps:get(node, T), maps:get(node, U)},
        ?ON(given:peer(C), begin
            ?assertError({exception, undef, _}, erpc:call(N, elixir(<<"1 + 1">>))),
            2 = erpc:call(M, elixir(<<"1 + 1">>)),
            ?assertError({exception, undef, [{erlang, system_info, _, _} | _]}, erpc:call(M, elixir(<<":erlang.system_info(:otp_release)">>)))
        end)
    after target:stop(T), target:stop(U) end.
