%% Remote shells in a real terminal. Their entry points are private and differ by release, so each run also types the same lines into a BEAM's shell.
-module(shell_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(STANDARD_ERROR, "terminal.stderr"). % in the suite's log folder

all() ->
    [iex_on_a_beam, erl_on_a_beam] ++ [{group, hermod_only} || target:kind() =:= hermod].

groups() ->
    [{hermod_only, [], [iex, erl, job_control, limits_and_restart, repeated_parts, restarts_a_service, allowed_like_funs, denied_like_funs, own_exports_win, rpc_changes_nothing,
                        dbg_returns]}].

init_per_suite(C) -> [{peer1, target:start_peer(#{hidden => true})} | C].
end_per_suite(C) -> given:no_nodes(C).

%% ---- lines: {Input, a regular expression for the answer}

iex_lines(#{node := Node, ospid := OsPid}) ->
    [{"node()", ["^:\"?", atom_to_list(Node)]},
     {"System.pid()", ["^\"", integer_to_list(OsPid), "\"$"]},
     {"x = 40", "^40$"},
     {"x = 1; raise \"no #{x}\"", "RuntimeError\\) no 1"},
     {"1 +* 2", "SyntaxError"},
     {"unbound + 1", "CompileError"},
     {"throw(:ball)", "throw\\) :ball"},
     {"add = fn a ->", "^$"},
     {"a + x end", "#Function"},
     {"add.(2)", "^42$"},
     {"v() + v(-1)", "^84$"},
     {"|> Integer.to_string()", "^\"84\"$"},
     {"[1,", "^$"},
     {"#iex:break", ""},
     {"|> length()", "^\\*\\* "},
     {"all = [1, 2]", "^\\[1, 2\\]$"},
     {"|> length()", "^\\*\\* .*parenthes"},
     {"binding()[:x]", "^40$"},
     {"alias String, as: S; import Enum, only: [sum: 1]; require Integer", "^Integer$"},
     {"{S.upcase(\"größe\"), sum([1, 2]), Integer.is_odd(3)}", "^{\"GRÖSSE\", 3, true}$"},
     {"{[Process.whereis(:subject)], Process.group_leader()}", "^{\\[#PID<0\\.\\d+\\.\\d+>\\], #PID<[1-9]"},
     {"[a, b, c] = for [n] <- Regex.scan(~r/\\d+/, inspect(self())), do: S.to_integer(n)", "^\\[0,"},
     {"{pid(a, b, c), \"0.#{b}.#{c}\" |> pid()} == {self(), self()}", "^true$"},
     {"i Process.whereis(:subject)", "Alive\\s+true.*:subject"},
     {"i 1.5", "Float"},
     {"h Enum.sum", "sum|docs|documentation"},
     {"send(self(), {:hello, self()}); Process.put(:key, 1)", "^nil$"},
     {"flush()", "^{:hello, #PID<0\\..*:ok$"},
     {"Process.get(:key)", "^1$"},
     {"Task.async(fn -> :sys.suspend(:subject) end) |> Task.await()", "^:ok$"},
     {":subject |> :sys.get_status() |> elem(3) |> Enum.at(1)", "^:suspended$"},
     {"{:sys.resume(:subject), :sys.statistics(:subject, true), :sys.no_debug(:subject)}", "^{:ok, :ok, :ok}$"},
     {":rpc.multicall(:erlang, :node, []) == {[node() | Node.list()], []}", "^true$"},
     {"GenServer.multi_call([node()], :nobody, :hi) == {[], [node()]}", "^true$"},
     {":inet.gethostname()", target:host()},
     {"IEx.configure(inspect: [limit: 2]); [1, 2, 3]", "^\\[1, 2, \\.\\.\\.\\]$"},
     {"runtime_info()", "Uptime"},
     {"Enum.red\t([1, 2], &+/2)", "^3$"}].

erl_lines(#{node := Node, ospid := OsPid}) ->
    [{"node().", ["^'?", atom_to_list(Node)]},
     {"os:getpid().", ["^\"", integer_to_list(OsPid), "\"$"]},
     {"X = 1.", "^1$"},
     {"X = 2.", "no match of right hand side value 2"},
     {"Old = X, f(X), X = Old + 39.", "^40$"},
     {"Unbound + 1.", "'Unbound' is unbound"},
     {"1 +* 2.", "syntax error"},
     {"case X of 40 -> Y = 2; _ -> ok end.", "^2$"},
     {"Add = fun(A) -> A + X end.", "^#Fun"},
     {"Add(Y).", "^42$"},
     {"{whereis(subject), group_leader()}.", "^{<0\\.\\d+\\.\\d+>,<[1-9]"},
     {"{node(<0.3.0>), node(pid(0, 3, 0))} =:= {node(), node()}.", "^true$"},
     {"self() ! hi, flush().", "^Shell got hi\\s+ok$"},
     {"lists:seq(1, 99).", "29\\|\\.\\.\\.\\]$"},
     {"rp(lists:seq(1, 99)).", "99\\]\\s+ok$"},
     {"regs().", "subject +<0\\."},
     {"uptime().", "seconds"},
     {"memory(total) > 0.", "^true$"}].

refused(Inputs) -> [{Input, "^\\*\\* [^\n]*Hermod"} || Input <- Inputs].

%% ---- cases

iex_on_a_beam(_) ->
    with_node(beam, [], fun(T) ->
        ?ON(T, code:add_path(filename:join([code:lib_dir(elixir), "..", "iex", "ebin"]))),
        with_shell(iex, T, fun(Shell) -> play(Shell, iex_lines(T)) end)
    end).

erl_on_a_beam(_) ->
    with_node(beam, [], fun(T) -> with_shell(erl, T, fun(Shell) -> play(Shell, erl_lines(T)) end) end).

iex(C) ->
    with_node(hermod, [], fun(T) ->
        with_shell(iex, T, fun(Shell) ->
            play(Shell, iex_lines(T)),
            await_standard_error("variable \"unbound\""),
            play(Shell, refused(["System.halt()", "System.stop()", ":init.stop()", "System.version()", "apply(System, :build_info, [])",
                                 "[1] |> Stream.map(fn _ -> System.version() end) |> Enum.to_list()", "System.get_env(\"HOME\")", "pwd",
                                 "\".\" |> ls()", "respawn()", "defmodule A do end", ":dbg.tracer()", "Logger.configure(truncate: 1)",
                                 "Process.exit(self(), :kill)"])),
            play(Shell, [{"[File] |> Stream.map(&function_exported?(&1, :cwd, 0)) |> Enum.to_list()", "^\\[false\\]$"},
                         {"x |> Kernel.+(1) |> dbg()", "#=> 40.*#=> 41"},
                         {"Logger.configure(level: :error); Logger.level()", "^:error$"},
                         {":sys.get_state(:message_server)", "^%{"},
                         {"Process.flag(:trap_exit, true)", "^false$"}]),
            terminal:keys(Shell, "IO.gets(\"name\" <> \"? \")\r", "name\\? $"),
            play(Shell, [{"Ann", "Ann\\\\n"}]),
            terminal:keys(Shell, "\^c", "BREAK.*\n.*\n"),
            terminal:keys(Shell, "a\r", ""),
            terminal:await_exit(Shell)
        end),
        await_no_evaluation(C, T)
    end).

erl(C) ->
    with_node(hermod, [], fun(T) ->
        with_shell(erl, T, fun(Shell) ->
            play(Shell, erl_lines(T)),
            play(Shell, refused(["q().", "halt().", "init:stop().", "ls().", "ets:all().", "#person{}."])),
            play(Shell, [{"ab\ts(-1).", "^1$"}]),
            Leader = binary_to_list(terminal:enter(Shell, "group_leader().")),
            play(Shell, [{["group_leader() =:= ", Leader, "."], "^true$"}]),
            start_endless_input(Shell)
        end),
        await_no_evaluation(C, T)
    end).

job_control(C) ->
    with_node(hermod, [], fun(#{node := Node} = T) ->
        with_terminal(["iex", "--sname", terminal_name()], fun(Shell) ->
            terminal:keys(Shell, "", terminal:prompt()),
            switch(Shell, io_lib:format("r '~s'", [Node])),
            play(Shell, [{"X = node().", atom_to_list(Node)}]),
            start_endless_input(Shell),
            terminal:keys(Shell, "\^g", "--> $"),
            terminal:keys(Shell, "i\r", "\n --> $"),
            await_no_evaluation(C, T),
            terminal:keys(Shell, "c\r", "\n"),
            terminal:keys(Shell, "{X}.\r", ["{'?", atom_to_list(Node), ".*", terminal:prompt()]),
            switch(Shell, io_lib:format("r '~s' iex", [Node])),
            play(Shell, [{"{:elixir, node()}", atom_to_list(Node)}]),
            [terminal:keys(Shell, Keys, "\n --> $") || Keys <- ["\^g", "k 2\r", "k 3\r"]],
            await_no_evaluation(C, T)
        end)
    end).

%% This terminal gets its name from Hermod.
limits_and_restart(_) ->
    with_node(hermod, ["--eval-steps", "2000000", "--eval-memory", "4M"], fun(T) ->
        with_terminal(["erl", "-remsh", atom_to_list(map_get(node, T))], fun(Shell) ->
            terminal:keys(Shell, "", terminal:prompt()),
            play(Shell, [{"Nest = fun(N) -> lists:foldl(fun(_, Inner) -> {Inner} end, 0, lists:seq(1, N)) end, X = 1.", "^1$"},
                         {"(fun Loop() -> Loop() end)().", "Hermod.*--eval-steps"},
                         {"lists:seq(1, 1000000).", "Hermod.*--eval-memory"},
                         {"Nest(9000).", "Hermod.*too deep"},
                         {"Deep = Nest(2000), ok.", "^ok$"},
                         {"size(Deep).", "Hermod.*--max-depth"},
                         {"X.", "^1$"}]),
            target:stop(T),
            play(Shell, refused(["X."])),
            Next = target:start(hermod, maps:with([name], T)),
            try play(Shell, [{"rp({X, os:getpid()}).", ["^{1,\"", integer_to_list(maps:get(ospid, Next))]}])
            after target:stop(Next)
            end
        end)
    end).

%% These values are small in the shell's process, and huge in a copy.
repeated_parts(_) ->
    with_node(hermod, [], fun(T) ->
        with_shell(iex, T, fun(Shell) ->
            play(Shell, [{"payload = String.duplicate(\"x\", 100_000); :ok", "^:ok$"}]
                        ++ [{Input, "Hermod.*too large"}
                            || Input <- ["for _ <- 1..10_000, do: send({:nobody, node()}, payload)",
                                         "all = Enum.to_list(1..20_000); Enum.map(all, fn x -> {x, all} end)",
                                         "Enum.reduce(1..100, %{}, fn x, acc -> Map.put(acc, x, acc) end)",
                                         "List.duplicate(List.duplicate(fn -> 1 end, 1000), 2000)",
                                         "many = List.duplicate(payload, 1500); :ok"]]
                        ++ [{"grid = List.duplicate(List.duplicate(0, 2000), 2000); :ok", "^:ok$"},
                            {"byte_size(payload)", "^100000$"}])
        end),
        {ok, Status} = file:read_file(lists:concat(["/proc/", map_get(ospid, T), "/status"])),
        {match, [PeakKb]} = re:run(Status, "VmHWM:\\s+(\\d+)", [{capture, all_but_first, list}]),
        ?assert(target:is_sanitized() orelse list_to_integer(PeakKb) < 100000)
    end).

restarts_a_service(_) ->
    with_node(hermod, [], fun(T) ->
        with_shell(iex, T, fun(Shell) ->
            play(Shell, [{"{Supervisor.terminate_child(:hermod_sup, :pubsub), Process.whereis(:pubsub)}", "^{:ok, nil}$"},
                         {"Supervisor.restart_child(:hermod_sup, :pubsub) == {:ok, Process.whereis(:pubsub)}", "^true$"}])
        end),
        with_shell(erl, T, fun(Shell) ->
            play(Shell, [{"{supervisor:terminate_child(hermod_sup, pubsub), whereis(pubsub)}.", "^{ok,undefined}$"},
                         {"supervisor:restart_child(hermod_sup, pubsub) =:= {ok, whereis(pubsub)}.", "^true$"}])
        end)
    end).

allowed_like_funs(C) ->
    with_node(hermod, ["--allow-rpc", "erl_eval", "--deny-rpc", "erlang"], fun(#{node := Node} = T) ->
        with_shell(iex, T, fun(Shell) ->
            play(Shell, [{"Enum.sum(1..3)", "^6$"} | refused([":pg.which_groups()", "Logger.configure(level: :debug)",
                                                             ":erlang.system_info(:otp_release)"])])
        end),
        [?assertEqual(undef, by_rpc(C, Node, Call))
         || Call <- [{erlang, system_info, [otp_release]}, {code, ensure_loaded, [pg]}, {net_kernel, get_net_ticktime, []}]]
    end).

denied_like_funs(_) ->
    [with_node(hermod, Rule, fun(T) ->
         terminal:with(command(erl, T), fun(Shell) -> terminal:keys(Shell, "", "Hermod forbids erl_eval") end),
         target:await_line(T, "rpc.denied.*erl_eval")
     end) || Rule <- [["--deny-rpc", "erl_eval"], ["--allow-rpc", "hermod"]]].

own_exports_win(C) ->
    Program = target:fixture("own_exports.so"),
    Calls = [{sys, suspend, [subject]}, {'Elixir.Logger', configure, [[]]}, {'Elixir.Logger', level, []}, {erlang, list_to_pid, ["<0.1.0>"]},
             {'Elixir.System', version, []}, {dbg, do_relay, [1, 2]}],
    with_node(hermod, ["--load", Program, "--deny-rpc", "iex"], fun(#{node := Node} = T) ->
        [?assertEqual({Call, own, own}, {Call, by_rpc(C, Node, Call), by_fun(C, Node, Call)}) || Call <- Calls],
        ?assertEqual(undef, by_rpc(C, Node, {iex, start, []})),
        with_shell(erl, T, fun(Shell) ->
            play(Shell, [{io_lib:format("apply(~w, ~w, ~w).", tuple_to_list(Call)), "^own$"} || Call <- Calls]),
            play(Shell, [{"erlang:function_exported(program, function, 0).", "^true$"}])
        end)
    end).

rpc_changes_nothing(C) ->
    Calls = [{'Elixir.Logger', configure, [[{level, debug}]]}, {logger, set_primary_config, [level, debug]}, {sys, suspend, [subject]},
             {sys, trace, [subject, true]}, {gen_server, abcast, [subject, hi]}, {rpc, multicall, [erlang, node, []]}, {init, stop, []},
             {application, get_env, [kernel, key, default]}
             | [{Module, Function, [hermod_sup, pubsub]} || Module <- [supervisor, 'Elixir.Supervisor'], Function <- [terminate_child, restart_child]]],
    with_node(hermod, [], fun(#{node := Node}) ->
        [?assertEqual({Call, undef, undef}, {Call, by_rpc(C, Node, Call), by_fun(C, Node, Call)}) || Call <- Calls],
        ?assert(by_fun(C, Node, {erlang, function_exported, [inet, gethostname, 0]})),
        ?assertNot(by_fun(C, Node, {erlang, function_exported, [sys, suspend, 1]})),
        ?assertEqual(info, by_rpc(C, Node, {'Elixir.Logger', level, []})),
        ?assertEqual(?ON(given:peer(C), 'Elixir.System':version()), by_fun(C, Node, {'Elixir.System', version, []}))
    end),
    with_node(hermod, ["--eval", "false"], fun(#{node := Node}) ->
        ?assertEqual({{error, nofile}, undef}, {by_rpc(C, Node, {code, ensure_loaded, [shell]}), by_rpc(C, Node, {shell, start, []})})
    end).

dbg_returns(C) ->
    with_node(hermod, ["--allow-rpc", "hermod"], fun(#{node := Node}) ->
        ?ON(given:peer(C), begin
            {ok, _} = dbg:tracer(process, {fun(Event, Owner) -> Owner ! Event, Owner end, self()}),
            dbg:n(Node),
            Traced = given:idle(),
            {ok, _} = dbg:p(Traced, r),
            given:ended(Traced),
            ?EXPECT({trace, Traced, 'receive', _}),
            dbg:stop()
        end),
        target:await_line(given:peer(C), "hermod trace")
    end).

%% ---- helpers

with_node(Kind, Arguments, Fun) ->
    T = target:start(Kind, #{args => Arguments}),
    try Fun(T) after target:stop(T) end.

terminal_name() -> target:unique("terminal") ++ "@" ++ target:host().

command(iex, #{node := Node}) -> ["iex", "--sname", terminal_name(), "--remsh", atom_to_list(Node)];
command(erl, #{node := Node}) -> ["erl", "-sname", terminal_name(), "-remsh", atom_to_list(Node)].

%% A BEAM writes standard error from another thread, so a compiler's warning could follow the next prompt and hide it.
with_terminal(Words, Fun) -> terminal:with(Words ++ ["2>" ?STANDARD_ERROR], Fun).

await_standard_error(Pattern) ->
    target:wait(fun() ->
        {ok, Text} = file:read_file(?STANDARD_ERROR),
        re:run(Text, Pattern) =/= nomatch
    end).

with_shell(Language, T, Fun) ->
    with_terminal(command(Language, T), fun(Shell) ->
        terminal:keys(Shell, "", terminal:prompt()),
        Fun(Shell)
    end).

play(Shell, Lines) ->
    Answers = [{lists:flatten(Input), terminal:enter(Shell, Input), unicode:characters_to_binary(Expected)} || {Input, Expected} <- Lines],
    ?assertEqual([], [{Input, Answer} || {Input, Answer, Expected} <- Answers, re:run(Answer, Expected, [dotall]) =:= nomatch]).

switch(Shell, Command) ->
    [terminal:keys(Shell, Keys, "\n --> $") || Keys <- ["\^g", [Command, $\r]]],
    terminal:keys(Shell, "c\r", terminal:prompt()).

start_endless_input(Shell) ->
    terminal:keys(Shell, "process_flag(trap_exit, true), io:format(\"~b~n\", [6 * 7]), timer:sleep(infinity).\r", "\n42\n").

await_no_evaluation(C, #{node := Node}) ->
    target:wait(fun() -> maps:get(hermod_evaluations_running, by_rpc(C, Node, {hermod, metrics, []})) =:= 0 end).

by_rpc(C, Node, {Module, Function, Arguments}) ->
    case ?ON(given:peer(C), rpc:call(Node, Module, Function, Arguments)) of
        {badrpc, {'EXIT', {undef, _}}} -> undef;
        Value -> Value
    end.

by_fun(C, Node, Call) ->
    {ok, Tokens, _} = erl_scan:string("fun(M, F, A) -> apply(M, F, A) end."),
    {ok, Forms} = erl_parse:parse_exprs(Tokens),
    {value, Fun, _} = erl_eval:exprs(Forms, []),
    by_rpc(C, Node, {erlang, apply, [Fun, tuple_to_list(Call)]}).
