%% The benchmark `ei' runs the same server and client on Hermod and on erl_interface.
%% The programs are in ei/, and the rows are in bench_ei_rows. BENCH_ROWS selects rows by name.
-module(bench_ei).
-export([run/0]).
-import(bench_goals, [number/1]).

-define(ROLES, [server, own_main, client]).
-define(TURNS_IN_ROUND, 3).
%% A warm-up, and a count of instructions, do this fraction of a turn's operations.
-define(SHORT(Count), (Count div 10)).
-define(START_TRIES, 1200).

-type role() :: server | own_main | client.
-type program() :: #{address := bench_ei_rows:address(), port := port(), os_pid := string()}.
-type comparison() :: fun((bench_ei_rows:row(), program(), program()) -> [bench_goals:miss()]).

-spec run() -> [bench_goals:miss()].
run() ->
    case os:getenv("BENCH_CARRIER", "") of
        "" ->
            run([{Role, Row} || Role <- ?ROLES, Row <- bench_ei_rows:rows(Role), is_selected(Row)]);
        _ ->
            io:format("~nei is not measured, because it has no TLS~n"),
            []
    end.

-spec run([{role(), bench_ei_rows:row()}]) -> [bench_goals:miss()].
run([]) ->
    exit({no_such_rows, os:getenv("BENCH_ROWS")});
run(Rows) ->
    io:format("~nHermod and ei: us for each operation~n"),
    print("", ["Hermod", "ei", "H/ei", "CPU Hermod", "CPU ei", "CPU H/ei"], ""),
    Missed = compare(Rows, fun(Command) -> Command end, fun compare_times/3),
    io:format("~nHermod and ei: instructions for each operation~n"),
    print("", ["Hermod", "ei", "H/ei"], ""),
    Limited = [Row || {_, {_, _, _, #{instructions := _}}} = Row <- Rows],
    Missed ++ compare(Limited, fun bench_instructions:command/1, fun compare_instructions/3).

-spec is_selected(bench_ei_rows:row()) -> boolean().
is_selected({Name, _, _, _}) -> re:run(atom_to_list(Name), os:getenv("BENCH_ROWS", "")) =/= nomatch.

%% ---- measuring ----

-spec compare([{role(), bench_ei_rows:row()}], fun((string()) -> string()), comparison()) -> [bench_goals:miss()].
compare(Rows, Wrap, Comparison) ->
    CompareRole = fun(Role) ->
        [Hermod, Ei] = Programs = [start(Role, Library, Wrap) || Library <- [hermod, ei]],
        Missed = [Comparison(Row, Hermod, Ei) || Row <- proplists:get_all_values(Role, Rows)],
        lists:foreach(fun stop/1, Programs),
        lists:append(Missed)
    end,
    lists:flatmap(CompareRole, [Role || Role <- ?ROLES, lists:keymember(Role, 1, Rows)]).

-spec compare_times(bench_ei_rows:row(), program(), program()) -> [bench_goals:miss()].
compare_times({Name, Count, _, Goals} = Row, Hermod, Ei) ->
    _ = [turn(Row, Program, ?SHORT(Count)) || Program <- [Hermod, Ei]],
    Turns = lists:seq(1, ?TURNS_IN_ROUND * list_to_integer(os:getenv("BENCH_ROUNDS"))),
    Pairs = [{turn(Row, Hermod, Count), turn(Row, Ei, Count)} || _ <- Turns],
    Time = medians([{1.0e6 / Ours, 1.0e6 / Theirs} || {#{rate := Ours}, #{rate := Theirs}} <- Pairs]),
    Cpu = medians([{Ours, Theirs} || {#{cpu_us := Ours}, #{cpu_us := Theirs}} <- Pairs]),
    report(Name, "time", Time ++ Cpu, [{target, at_most, Target} || #{time := Target} <- [Goals]]).

%% Hermod is counted last, so that --profile keeps its profile.
-spec compare_instructions(bench_ei_rows:row(), program(), program()) -> [bench_goals:miss()].
compare_instructions({Name, _, _, #{instructions := Limit}} = Row, Hermod, Ei) ->
    Theirs = instructions(Row, Ei),
    Ours = instructions(Row, Hermod),
    report(Name, "instructions", [Ours, Theirs, Ours / Theirs], [{limit, at_most, Limit}]).

-spec instructions(bench_ei_rows:row(), program()) -> float().
instructions({_, Count, _, _} = Row, #{os_pid := OsPid} = Program) ->
    Turn = fun() -> turn(Row, Program, ?SHORT(Count)) end,
    _ = Turn(),
    bench_instructions:count(OsPid, Turn) / ?SHORT(Count).

%% Uses a new process, so that each turn starts with the same heap.
-spec turn(bench_ei_rows:row(), program(), pos_integer()) -> #{rate := float(), cpu_us := float()}.
turn({Name, _, Work, _}, #{address := Address, os_pid := OsPid}, Count) ->
    Run = fun() -> Work(Address, Count), #{} end,
    {_, Monitor} = spawn_monitor(fun() -> exit({measured, bench_load:measure(OsPid, Count, Run)}) end),
    receive
        {'DOWN', Monitor, _, _, {measured, Figures}} -> Figures;
        {'DOWN', Monitor, _, _, Reason} -> exit({Name, Address, lists:flatten(io_lib:format("~0P", [Reason, 12]))})
    end.

%% Returns the median of each side, and the ratio of these.
-spec medians([{float(), float()}]) -> [float()].
medians(Pairs) ->
    Middle = length(Pairs) div 2 + 1,
    [Ours, Theirs] = [lists:nth(Middle, lists:sort(Side)) || Side <- tuple_to_list(lists:unzip(Pairs))],
    [Ours, Theirs, Ours / max(Theirs, 1.0e-9)].

-spec report(atom(), string(), [float()], [bench_goals:goal()]) -> [bench_goals:miss()].
report(Name, Quantity, [_, _, Ratio | _] = Figures, Goals) ->
    {Verdict, Missed} = bench_goals:judge([atom_to_list(Name), ": ", Quantity, ", H/ei"], Ratio, Goals),
    print(atom_to_list(Name), [number(Figure) || Figure <- Figures], Verdict),
    Missed.

-spec print(string(), [unicode:chardata()], unicode:chardata()) -> ok.
print(Name, Cells, Verdict) ->
    io:format("  ~-20ts~ts  ~ts~n", [Name, [string:pad(Cell, 12, leading) || Cell <- Cells], Verdict]).

%% ---- the programs ----

-spec start(role(), hermod | ei, fun((string()) -> string())) -> program().
start(Role, Library, Wrap) ->
    Name = peer:random_name(Library),
    [_, Host] = string:split(atom_to_list(node()), "@"),
    Options = [{args, ["-c", "exec " ++ Wrap(command(Role, Library))]},
               {env, [{"NODE", Name}, {"PEER", atom_to_list(node())}, {"COOKIE", atom_to_list(erlang:get_cookie())}]},
               {line, 80}, exit_status],
    Port = open_port({spawn_executable, "/bin/sh"}, Options),
    {os_pid, Number} = erlang:port_info(Port, os_pid),
    OsPid = integer_to_list(Number),
    ok = file:write_file(os:getenv("HOME") ++ "/started", [OsPid, $\n], [append]),
    Address = case Role of
                  client -> Port;
                  _ -> await_server(Library, list_to_atom(Name ++ "@" ++ Host), Port, ?START_TRIES)
              end,
    #{address => Address, port => Port, os_pid => OsPid}.

-spec command(role(), hermod | ei) -> string().
command(server, hermod) -> "\"$BENCH_PROGRAM\" start --sname $NODE --log-level error --load \"$HOME/hermod_server.so\"";
command(server, ei) -> "\"$HOME/ei_server\" $NODE $PEER";
command(own_main, hermod) -> "\"$HOME/own_main\" $NODE 2>\"$HOME/own_main.log\"";
command(own_main, ei) -> command(server, ei);
command(client, Library) -> "\"$HOME/struct_client\" " ++ atom_to_list(Library) ++ " $NODE $PEER".

%% Hermod listens. The node on ei connects by itself.
-spec await_server(hermod | ei, node(), port(), non_neg_integer()) -> bench_ei_rows:address().
await_server(_, Node, _, 0) ->
    exit({not_started, Node});
await_server(Library, Node, Port, Tries) ->
    receive {Port, {exit_status, Status}} -> exit({exited, Node, Status}) after 50 -> ok end,
    _ = Library =:= hermod andalso net_kernel:connect_node(Node),
    case lists:member(Node, nodes(connected)) of
        true -> {bench, Node};
        false -> await_server(Library, Node, Port, Tries - 1)
    end.

-spec stop(program()) -> ok.
stop(#{port := Port, os_pid := OsPid}) ->
    _ = os:cmd("kill -KILL " ++ OsPid),
    receive {Port, {exit_status, _}} -> ok end.
