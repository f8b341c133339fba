%% Library calls that run on the calling node. Code typed into a shell gives the same result on the target as on the shell's BEAM, in any release.
-module(shell_library_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

all() -> [typed_lines, known_differences, by_name, funs_with_effects, timers, logger, node_spawn]
         ++ case target:kind() of hermod -> [{group, hermod_only}]; beam -> [] end.
groups() ->
    [{hermod_only, [], [sent_on, neighbour_goes, ends_with_who_asked, ends_with_the_node, none_to_ask, memory_limit, large_values_within_the_limit,
                        time_limit, time_limit_with_callbacks, callbacks_end_with_the_caller, atom_limit, nearly_full_atom_table, no_files,
                        no_other_effects]}].

init_per_suite(C) ->
    C1 = given:nodes(C, #{}),
    [?ON(given:peer(I, C1), {ok, _} = application:ensure_all_started(elixir)) || I <- [1, 2]],
    [?ON(given:peer(C1), {ok, _} = erpc:call(given:target(C1), application, ensure_all_started, [elixir])) || given:kind_of(C1) =:= beam],
    C1.
end_per_suite(C) -> given:no_nodes(C).

file(Name) -> filename:join([os:getenv("TEST_ROOT"), "erlang_test_nodes", "shell", Name]).

%% EXPRESSIONS_SEED selects other samples.
seed() -> list_to_integer(os:getenv("EXPRESSIONS_SEED", "1")).

typed_lines(C) ->
    N = given:target(C),
    Different = ?ON(given:peer(C), begin
        Lines = 'Elixir.TypedLines':read(file("elixir_expressions"), seed()),
        ?assert(length(Lines) >= 2000),
        'Elixir.TypedLines':differences(N, Lines)
    end),
    [ct:pal("~ts~n~0tp~n~0tp", [E, A, B]) || {E, A, B} <- Different],
    ?assertEqual([], [E || {E, _, _} <- Different]).

%% The table in docs/howto/remote-shell.md lists the expressions that differ. Each of them still differs.
known_differences(C) ->
    N = given:target(C),
    {ok, Page} = file:read_file(filename:join([os:getenv("TEST_ROOT"), "docs", "howto", "remote-shell.md"])),
    [_, Section | _] = string:split(Page, "## What differs"),
    {match, Rows} = re:run(hd(string:split(Section, "\n## ")), "^\\| `([^`]+)` \\|", [global, multiline, {capture, all_but_first, binary}]),
    Lines = lists:append(Rows),
    ?assert(length(Lines) > 3),
    Different = ?ON(given:peer(C), [E || {E, _, _} <- 'Elixir.TypedLines':differences(N, Lines)]),
    ?assertEqual(case given:kind_of(C) of hermod -> Lines; beam -> [] end, Different).

typed(Text) -> typed(Text, []).
typed(Text, Bindings) ->
    {Fun, _} = 'Elixir.Code':eval_string(<<"fn -> ", Text/binary, "\nend">>, Bindings),
    Fun.

by_name(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        <<"ÄB"/utf8>> = rpc:call(N, 'Elixir.String', upcase, [<<"äb"/utf8>>]),
        <<"AB">> = rpc:call(N, 'Elixir.String', upcase, [<<"ab">>]),
        [2, 4] = erpc:call(N, 'Elixir.Enum', map, [[1, 2], (typed(<<"& &1 * 2">>))()]),
        [1, 3] = rpc:call(N, lists, droplast, [[1, 3, 2]]),
        [{N, 1}] = rpc:call(N, 'Elixir.Enum', map_every, [[1], 1, (typed(<<"&{node(), &1}">>))()]),
        {badrpc, {'EXIT', {undef, [{'Elixir.String', nobody, [1], _} | _]}}} = rpc:call(N, 'Elixir.String', nobody, [1]),
        {badrpc, {'EXIT', {#{'__struct__' := 'Elixir.ArgumentError'}, _}}} = rpc:call(N, 'Elixir.Base', 'decode16!', [<<"zz">>]),
        ?assertError({exception, undef, [{'Elixir.Nobody', f, [], _} | _]}, erpc:call(N, 'Elixir.Nobody', f, []))
    end).

%% Funs with side effects run on the target, in their own process, whoever calls them.
funs_with_effects(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        Run = fun(Text) -> erpc:call(N, typed(Text, [{me, self()}])) end,
        ?assertEqual([{N, 1}, {N, 2}], Run(<<"Stream.map([1, 2], &{node(), &1}) |> Enum.to_list()">>)),
        true = Run(<<"Enum.dedup_by([1, 2], fn _ -> self() end) == [1]">>),
        ?assertEqual([3, 2, 1], Run(<<"Stream.each(1..3, &Process.put(:seen, [&1 | Process.get(:seen, [])])) |> Stream.run(); Process.get(:seen)">>)),
        6 = Run(<<"Enum.dedup_by(1..6, fn x -> send(self(), x); div(x, 2) end); receive do 6 -> 6 end">>),
        ok = Run(<<"Stream.each([1, 2], &send(me, {:each, &1})) |> Stream.run()">>),
        ?EXPECT({each, 1}),
        ?EXPECT({each, 2}),
        %% the calling node calls a fun back, and that fun waits and makes another call on the calling node
        [<<"É"/utf8>>] = Run(<<"Stream.map([\"é\"], fn x -> Process.sleep(1); node(); String.upcase(x) end) |> Enum.to_list()"/utf8>>),
        ?assertError({exception, #{message := <<"no 2">>}, _}, Run(<<"Stream.each([1, 2], fn x -> node(); x == 2 && raise \"no 2\" end) |> Stream.run()">>)),
        {thrown, 1} = Run(<<"try do Stream.each([1], fn x -> node(); throw(x) end) |> Stream.run() catch x -> {:thrown, x} end">>),
        %% a stream that was returned runs its fun on the node that enumerates it, as on a BEAM
        Stream = Run(<<"Stream.map([1], &{node(), &1})">>),
        ?assertEqual([{node(), 1}], 'Elixir.Enum':to_list(Stream))
    end).

%% A timer outlives the process that started it, and any process can cancel it. Timers take funs since OTP 27.
timers(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        {ok, Timer} = erpc:call(N, typed(<<":timer.send_interval(1, me, :tick)">>, [{me, self()}])),
        [?EXPECT(tick) || _ <- [1, 2, 3]],
        {ok, cancel} = erpc:call(N, timer, cancel, [Timer]),
        With = <<"me = self(); next = fn -> receive do x -> x end end
                  {:ok, _} = :timer.apply_after(1, fn -> send(me, 1) end); a = next.()
                  {:ok, _} = :timer.apply_after(1, &send(me, &1), [2]); b = next.()
                  {:ok, t} = :timer.apply_interval(1, fn -> send(me, 3) end); c = next.()
                  {a, b, c, :timer.cancel(t)}">>,
        given:kind_of(C) =:= beam andalso list_to_integer(erlang:system_info(otp_release)) < 27 orelse
            ?assertEqual({1, 2, 3, {ok, cancel}}, erpc:call(N, typed(With)))
    end).

%% The code's log events appear on the node where it was typed.
logger(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        ok = logger:add_handler(?MODULE, ?MODULE, #{config => self()}),
        ok = erpc:call(N, typed(<<"require Logger; Logger.metadata(request: 5); Logger.warning(\"hé #{1 + 1}\", user: 7)"/utf8>>)),
        ?EXPECT({logged, #{level := warning, msg := {string, <<"hé 2"/utf8>>}, meta := #{domain := [elixir], user := 7, request := 5}}}),
        ok = erpc:call(N, typed(<<":logger.error(\"~p of ~p\", [1, 2], %{user: 8})">>)),
        ?EXPECT({logged, #{level := error, msg := {<<"~p of ~p">>, [1, 2]}, meta := #{user := 8}}}),
        ok = erpc:call(N, typed(<<":logger.warning(fn x -> {%{what: x}, %{user: 9}} end, 3)">>)),
        ?EXPECT({logged, #{level := warning, msg := {report, #{what := 3}}, meta := #{user := 9}}}),
        ok = logger:remove_handler(?MODULE)
    end).
log(Event, #{config := To}) -> To ! {logged, Event}.

%% Another Hermod node forwarded the code. Library calls go to the BEAM where it was typed, which runs no fun that has side effects.
sent_on(C) ->
    N = given:target(C),
    #{node := OtherName} = Other = target:start(hermod, #{}),
    ?ON(given:peer(C), begin
        On = fun(Text) -> erpc:call(N, typed(<<":erpc.call(other, fn -> ", Text/binary, " end)">>, [{other, OtherName}])) end,
        <<"É"/utf8>> = On(<<"String.upcase(\"é\")"/utf8>>),
        ?assertEqual([{OtherName, 1}], On(<<"Stream.map([1], &{node(), &1}) |> Enum.to_list()">>))
    end),
    target:stop(Other).

%% The node that sent the code is gone. The code gets an error that says so, both during a call and afterwards.
neighbour_goes(C) ->
    N = given:target(C),
    Other = target:start_peer(#{}),
    Me = ?ON(given:peer(C), begin
        Collector = spawn(fun Loop() -> receive {collect, From} -> receive {outcome, _, _} = O -> From ! O end, Loop() end end),
        Collector
    end),
    ?ON(Other, begin
        {ok, _} = application:ensure_all_started(elixir),
        spawn(N, typed(<<"in_the_middle = try do send(here, :asks); Stream.repeatedly(fn -> 1 end) |> Stream.run() rescue e -> e end
                          after_it = try do String.upcase(\"é\") rescue e -> e end
                          send(me, {:outcome, in_the_middle, after_it})"/utf8>>, [{me, Me}, {here, self()}])),
        ?EXPECT(asks)
    end),
    target:stop(Other),
    ?ON(given:peer(C), begin
        Me ! {collect, self()},
        {_, Middle, After} = ?EXPECT({outcome, _, _} = O, O),
        ?assertMatch([#{original := {erpc, noconnection}}, #{original := {erpc, noconnection}}], [Middle, After])
    end).

%% An endless call on the calling node stops when nobody waits for it any more.
ends_with_who_asked(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        Asks = spawn(N, typed(<<"Stream.repeatedly(fn -> 1 end) |> Stream.run()">>)),
        Running = fun() -> [P || P <- processes(), process_info(P, parent) =:= {parent, Asks}] end,
        target:wait(fun() -> Running() =/= [] end),
        exit(Asks, kill),
        target:wait(fun() -> Running() =:= [] end)
    end).

%% A tool is not a BEAM. The node's own functions work by name, and the rest is undefined.
none_to_ask(C) ->
    Tool = fun(F, Args) ->
                   {_, Out, Err} = target:run(target:hermod(), ["rpc", atom_to_list(given:target(C)), "String", F, Args], #{env => [{"HERMOD_COOKIE", target:cookie()}]}),
                   <<Out/binary, Err/binary>>
           end,
    <<"3\n">> = Tool("length", "[\"abc\"]"),
    [?assertMatch({match, _}, re:run(Tool(F, Args), "undef|is undefined")) || {F, Args} <- [{"normalize", "[\"abc\", :nfc]"}, {"length", "[\"\\u00e9\"]"}]].

-spec node_spawn(list()) -> term().
node_spawn(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        [?assertEqual({Call, {node(), bye}},
                      {Call, erpc:call(N, typed(<<"m = Node; {pid, ref} = ", Call/binary, "
                                                   receive do {:DOWN, ^ref, :process, ^pid, why} -> {node(pid), why} end">>, [{there, node()}]), 20000)})
         || Module <- [<<"Node.">>, <<"m.">>],
            Rest <- [<<"spawn_monitor(there, fn -> exit(:bye) end)">>, <<"spawn_monitor(there, :erlang, :exit, [:bye])">>,
                     <<"spawn(there, fn -> exit(:bye) end, [:monitor])">>, <<"spawn(there, :erlang, :exit, [:bye], [:monitor])">>],
            Call <- [<<Module/binary, Rest/binary>>]]
    end).

%% ---- limits and effects on the calling node

-spec ends_as_killed(node(), binary()) -> ok.
ends_as_killed(N, Text) ->
    {Pid, Ref} = spawn_monitor(N, typed(<<"try do ", Text/binary, " catch _, _ -> :caught end">>)),
    ?assertEqual({Text, killed}, {Text, ?EXPECT({'DOWN', Ref, process, Pid, Why}, Why)}),
    target:wait(fun() -> calls_of(Pid) =:= [] end),
    ok.

-spec calls_of(pid()) -> [pid()].
calls_of(Asks) -> [P || P <- processes(), process_info(P, parent) =:= {parent, Asks}].

-spec with_hermod([string()], fun((node(), map()) -> term())) -> term().
with_hermod(Args, Test) ->
    #{node := N} = T = target:start(hermod, #{args => Args}),
    try Test(N, T) after target:stop(T) end.

-spec ends_with_the_node(list()) -> term().
ends_with_the_node(C) ->
    with_hermod(["--eval-steps", "100000000000"], fun(N, T) ->
        Asks = ?ON(given:peer(C), spawn(N, typed(<<"Stream.cycle([1]) |> Stream.run()">>))),
        ?ON(given:peer(C), target:wait(fun() -> calls_of(Asks) =/= [] end)),
        target:kill(T),
        ?ON(given:peer(C), target:wait(fun() -> calls_of(Asks) =:= [] end))
    end).

%% The time limit is out of reach, so only memory can end these.
-spec memory_limit(list()) -> term().
memory_limit(C) ->
    with_hermod(["--eval-memory", "2M", "--eval-steps", "100000000000"], fun(N, T) ->
        ?ON(given:peer(C), begin
            [ends_as_killed(N, Text)
             || Text <- [<<"Stream.iterate(0, &(&1 + 1)) |> Enum.take(2_000_000) |> length()">>,
                         <<"Stream.cycle([1]) |> Stream.take(200) |> Stream.scan([], &[&1, :binary.copy(\"0123456789\", 50_000) | &2])
                            |> Stream.flat_map(fn l -> if length(l) < 400, do: [], else: Stream.cycle([l]) end) |> Stream.run()">>,
                         <<"Stream.iterate([1], &[&1, &1]) |> Enum.at(23)">>,
                         <<"String.pad_leading(\"é\", 500_000_000_000)"/utf8>>,
                         <<"Stream.map([500_000_000_000], &String.duplicate(\"x\", &1)) |> Stream.run()">>]],
            {badrpc, {'EXIT', killed}} = rpc:call(N, 'Elixir.String', pad_trailing, [<<"é"/utf8>>, 500000000000]),
            %% binaries that are garbage do not count
            ok = erpc:call(N, typed(<<"Stream.each(1..500, fn _ -> :binary.copy(\"0123456789\", 10_000) end) |> Stream.run()">>))
        end),
        target:await_line(T, "eval.limit.*memory")
    end).

-spec large_values_within_the_limit(list()) -> term().
large_values_within_the_limit(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        200000 = erpc:call(N, typed(<<"Enum.to_list(1..200_000) |> Enum.dedup_by(&abs/1) |> length()">>)),
        5000001 = erpc:call(N, typed(<<"byte_size(String.pad_leading(\"é\", 5_000_000))"/utf8>>))
    end).

-spec time_limit(list()) -> term().
time_limit(C) ->
    with_hermod(["--eval-steps", "100000"], fun(N, T) ->
        ?ON(given:peer(C), begin
            ends_as_killed(N, <<"Stream.cycle([1]) |> Stream.run()">>),
            %% waiting does not count, on either node
            [0, 1, 2] = erpc:call(N, typed(<<"Stream.interval(500) |> Enum.take(3)">>)),
            ok = erpc:call(N, typed(<<"Stream.each(1..3, fn _ -> Process.sleep(500) end) |> Stream.run()">>))
        end),
        target:await_line(T, "eval.limit.*steps")
    end).

%% self() is an effect, so these functions are called back. The steps of the second one alone would not reach the limit for minutes.
-spec time_limit_with_callbacks(list()) -> term().
time_limit_with_callbacks(C) ->
    with_hermod(["--eval-steps", "1000000"], fun(N, T) ->
        ?ON(given:peer(C), begin
            [ends_as_killed(N, <<"Stream.cycle([1]) |> ", Stage/binary, " |> Stream.run()">>)
             || Stage <- [<<"Stream.map(fn _ -> self() end)">>,
                          <<"Stream.chunk_every(20_000) |> Stream.map(&length/1) |> Stream.map(fn _ -> self() end)">>,
                          <<"Stream.map(fn _ -> self(); Enum.each(1..10_000, & &1) end)">>]],
            %% A callback that waits, for long or often, and a stream that waits between its callbacks
            Waiting = [erpc:send_request(N, typed(<<Stream/binary, " |> Stream.run()">>))
                       || Stream <- [<<"Stream.each([1], fn _ -> Process.sleep(1500) end)">>, <<"Stream.each(1..300, fn _ -> Process.sleep(5) end)">>,
                                     <<"Stream.interval(50) |> Stream.take(30) |> Stream.each(fn _ -> self() end)">>]],
            [ok, ok, ok] = [erpc:receive_response(Request) || Request <- Waiting]
        end),
        target:await_line(T, "eval.limit.*steps")
    end).

-spec callbacks_end_with_the_caller(list()) -> term().
callbacks_end_with_the_caller(C) ->
    with_hermod(["--eval-steps", "100000000000"], fun(N, T) ->
        [Killed, Disconnected] = ?ON(given:peer(C), [begin
            Text = <<"Stream.iterate(0, &(&1 + 1)) |> Stream.each(&(&1 == 9 and send(me, :running))) |> Stream.run()">>,
            Asks = spawn(N, typed(Text, [{me, self()}])),
            ?EXPECT(running),
            [_] = calls_of(Asks),
            Asks
        end || _ <- [1, 2]]),
        ?ON(given:peer(C), begin exit(Killed, kill), target:wait(fun() -> calls_of(Killed) =:= [] end) end),
        target:kill(T),
        ?ON(given:peer(C), target:wait(fun() -> calls_of(Disconnected) =:= [] end))
    end).

-spec atom_limit(list()) -> term().
atom_limit(C) ->
    N = given:target(C),
    Peer = target:start_peer(#{}),
    try
        ?ON(Peer, begin
            {ok, _} = application:ensure_all_started(elixir),
            [begin
                 Before = erlang:system_info(atom_count),
                 ends_as_killed(N, Text),
                 ?assertMatch({_, Made} when Made < 300000, {Text, erlang:system_info(atom_count) - Before})
             end
             || Text <- [<<"Stream.map(1..500_000, &String.to_atom(\"there#{&1}\")) |> Stream.run()">>,
                         <<"Enum.map(1..50_000, &String.to_atom(\"here#{&1}\")) |> Enum.dedup_by(& &1)">>,
                         <<"Stream.each(1..300, fn i -> self(); for j <- 1..1000, do: String.to_atom(\"back#{i}_#{j}\") end) |> Stream.run()">>]],
            [a1, a2] = erpc:call(N, typed(<<"Stream.map(1..2, &String.to_atom(\"a#{&1}\")) |> Enum.to_list()">>))
        end)
    after target:stop(Peer) end.

%% Short calls that each bring a few atoms end before the table is full.
-spec nearly_full_atom_table(list()) -> term().
nearly_full_atom_table(C) ->
    N = given:target(C),
    Peer = target:start_peer(#{args => ["+t", "100000"]}),
    try
        ?ON(Peer, begin
            {ok, _} = application:ensure_all_started(elixir),
            ends_as_killed(N, <<"for i <- 1..200, do: Enum.dedup_by(for(j <- 1..1000, do: String.to_atom(\"a#{i}_#{j}\")), fn _ -> 0 end)">>),
            ?assert(erlang:system_info(atom_count) < 0.8 * erlang:system_info(atom_limit))
        end)
    after target:stop(Peer) end.

-spec no_files(list()) -> term().
no_files(C) ->
    N = given:target(C),
    Path = filename:join(target:log_dir(), target:unique("file")),
    ok = file:write_file(Path, "before\n"),
    ?ON(given:peer(C), begin
        File = 'Elixir.File':'stream!'(list_to_binary(Path)),
        Bindings = [{file, File}, {mapped, 'Elixir.Stream':map(File, fun erlang:byte_size/1)}, {joined, 'Elixir.Stream':concat([File])}],
        [?assertMatch({_, {badrpc, {'EXIT', {undef, [{'Elixir.Enumerable.File.Stream', _, _, _} | _]}}}},
                      {Text, rpc:call(N, erlang, apply, [typed(Text, Bindings), []])})
         || Text <- [<<"Enum.into([\"after\"], file)">>, <<"for x <- [\"after\"], into: file, do: x">>, <<"Enum.to_list(file)">>,
                     <<"Enum.to_list(mapped)">>, <<"Enum.to_list(joined)">>, <<"MapSet.new(file)">>,
                     <<"Stream.flat_map([1], fn _ -> file end) |> Enum.to_list()">>,
                     <<"Stream.flat_map([file.path], &%File.Stream{path: &1}) |> Enum.to_list()">>,
                     <<"Process.put(:f, file); Stream.flat_map([:f], &Process.get/1) |> Enum.to_list()">>]],
        {badrpc, {'EXIT', {undef, _}}} = rpc:call(N, 'Elixir.Enum', to_list, [File]),
        %% other structs are data, and any struct can be printed
        [_] = erpc:call(N, typed(<<"Enum.dedup_by([%File.Stat{}, %File.Stat{}], & &1.size)">>)),
        <<"%File.Stream{", _/binary>> = erpc:call(N, typed(<<"inspect(file)">>, Bindings))
    end),
    ?assertEqual({ok, <<"before\n">>}, file:read_file(Path)).

-spec no_other_effects(list()) -> term().
no_other_effects(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        [?assertError({exception, undef, _}, erpc:call(N, typed(Text)))
         || Text <- [<<"Inspect.Opts.default_inspect_fun(&Inspect.inspect/2)">>, <<"Calendar.put_time_zone_database(Calendar.UTCOnlyTimeZoneDatabase)">>,
                     <<"Macro.compile_apply(:os, :getpid, [], %{})">>]],
        Bindings = [{bytes, term_to_binary(fun erlang:node/0)}],
        [?assertEqual({Text, [N]}, {Text, erpc:call(N, typed(Text, Bindings))})
         || Text <- [<<"Stream.map([bytes], fn b -> :erlang.binary_to_term(b).() end) |> Enum.to_list()">>,
                     <<"Stream.map([bytes], &:erlang.binary_to_term/1) |> Stream.map(fn f -> f.() end) |> Enum.to_list()">>]]
    end).
