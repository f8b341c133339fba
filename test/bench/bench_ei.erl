%% The benchmark `ei' runs the same server and client on Hermod and on erl_interface.
%% Some rows also run on a sidecar, on a BEAM, and on a node that does no work.
%% The programs are in ei/, and the rows are in bench_ei_rows. BENCH_ROWS selects rows by name.
-module(bench_ei).
-export([run/0]).
-import(bench_goals, [number/1]).

-define(ROLES, [server, typed, own_main, client, cluster]).
-define(SENDERS, 4).
-define(TURNS_IN_ROUND, 3).
%% A warm-up, and a count of instructions, do this fraction of a turn's operations.
-define(SHORT(Count), (Count div 10)).
-define(START_TRIES, 1200).

-type role() :: bench_ei_rows:role().
-type library() :: hermod | sidecar | ei | beam | floor.
-type program() :: #{address := bench_ei_rows:address(), owner := port() | pid(), os_pid := string()}.
-type programs() :: #{library() => program()}.
-type comparison() :: fun((bench_ei_rows:row(), programs()) -> [bench_goals:miss()]).
-type figures() :: #{us := number(), cpu_us := float()}.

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
    print("", ["Hermod", "ei", "H/ei", "CPU Hermod", "CPU ei", "CPU H/ei", "sidecar", "S/ei", "BEAM", "floor", "H/floor"], ""),
    Senders = [start_sender() || lists:keymember(cluster, 1, Rows), _ <- lists:seq(1, ?SENDERS)],
    persistent_term:put(bench_senders, [Node || {_, Node} <- Senders]),
    Missed = compare(Rows, fun(Command) -> Command end, fun compare_times/2),
    _ = [peer:stop(Peer) || {Peer, _} <- Senders],
    io:format("~nHermod and ei: instructions for each operation~n"),
    print("", ["Hermod", "ei", "H/ei"], ""),
    Limited = [{Role, {Name, Count, Work, maps:with([Key], Goals)}}
               || {Role, {Name, Count, Work, Goals}} <- Rows, Key <- [instructions, server_instructions], is_map_key(Key, Goals)],
    Missed ++ compare(Limited, fun bench_instructions:command/1, fun compare_instructions/2).

-spec is_selected(bench_ei_rows:row()) -> boolean().
is_selected({Name, _, _, _}) -> re:run(atom_to_list(Name), os:getenv("BENCH_ROWS", "")) =/= nomatch.

%% ---- measuring ----

-spec compare([{role(), bench_ei_rows:row()}], fun((string()) -> string()), comparison()) -> [bench_goals:miss()].
compare(Rows, Wrap, Comparison) ->
    CompareRole = fun(Role) ->
        Own = proplists:get_all_values(Role, Rows),
        Libraries = lists:usort(lists:flatmap(fun libraries/1, Own)),
        Programs = maps:from_list([{Library, start(Role, Library, Wrap)} || Library <- Libraries]),
        Missed = [Comparison(Row, Programs) || Row <- Own],
        lists:foreach(fun stop/1, maps:values(Programs)),
        lists:append(Missed)
    end,
    lists:flatmap(CompareRole, [Role || Role <- ?ROLES, lists:keymember(Role, 1, Rows)]).

-spec libraries(bench_ei_rows:row()) -> [library()].
libraries({_, _, _, Goals}) -> [hermod, ei | [Library || Library <- [sidecar, beam, floor], is_map_key(Library, Goals)]].

-spec compare_times(bench_ei_rows:row(), programs()) -> [bench_goals:miss()].
compare_times({Name, Count, _, Goals} = Row, Programs) ->
    Turns = fun(Operations) ->
        [{Library, turn(Row, maps:get(Library, Programs), Operations)} || Library <- libraries(Row)]
    end,
    _ = Turns(?SHORT(Count)),
    Rounds = list_to_integer(os:getenv("BENCH_ROUNDS")),
    Results = lists:append([Turns(Count) || _ <- lists:seq(1, ?TURNS_IN_ROUND * Rounds)]),
    Median = fun(Library, Key) -> median([maps:get(Key, Turn) || Turn <- proplists:get_all_values(Library, Results)]) end,
    Versus = fun(Library, Key) -> with_ratio(Median(hermod, Key), Median(Library, Key)) end,
    Optional = fun(Library, Cells) -> [case Goals of #{Library := _} -> Cell(); #{} -> none end || Cell <- Cells] end,
    Ratio = fun(Ours, Theirs) -> Median(Ours, us) / Median(Theirs, us) end,
    Others = Optional(sidecar, [fun() -> Median(sidecar, us) end, fun() -> Ratio(sidecar, ei) end])
        ++ Optional(beam, [fun() -> Median(beam, us) end])
        ++ Optional(floor, [fun() -> Median(floor, us) end, fun() -> Ratio(hermod, floor) end]),
    Targets = [{["time, H/", atom_to_list(Library)], Ratio(hermod, Library), Goal}
               || {Library, Key} <- [{ei, time}, {floor, floor}], #{Key := Given} <- [Goals], Goal <- goals(target, Given)],
    Bounds = [{"time, S/ei", Ratio(sidecar, ei), Goal} || Goal <- maps:get(sidecar, Goals, [])],
    report(Name, Versus(ei, us) ++ Versus(ei, cpu_us) ++ Others, Targets ++ Bounds).

%% Hermod is counted last, so that --profile keeps its profile.
-spec compare_instructions(bench_ei_rows:row(), programs()) -> [bench_goals:miss()].
compare_instructions({_, _, _, #{instructions := Given}} = Row, #{hermod := Hermod, ei := Ei}) ->
    compare_counts(Row, "instructions, H/ei", Hermod, Ei, Given);
compare_instructions({_, _, _, #{server_instructions := Given}} = Row, #{hermod := #{address := {functions, Server}} = Hermod}) ->
    io:format("  The next row compares with a server on the same Hermod node.~n"),
    compare_counts(Row, "instructions, typed/server", Hermod, Hermod#{address := Server}, Given).

-spec compare_counts(bench_ei_rows:row(), string(), program(), program(), number() | [bench_goals:goal()]) -> [bench_goals:miss()].
compare_counts({Name, _, _, _} = Row, Quantity, Hermod, Other, Given) ->
    Theirs = instructions(Row, Other),
    Ours = instructions(Row, Hermod),
    report(Name, with_ratio(Ours, Theirs), [{Quantity, Ours / Theirs, harden(Goal)} || Goal <- goals(limit, Given)]).

-spec goals(limit | target, number() | [bench_goals:goal()]) -> [bench_goals:goal()].
goals(Kind, Bound) when is_number(Bound) -> [{Kind, at_most, Bound}];
goals(_, Goals) -> Goals.

%% A count of instructions does not depend on the machine.
-spec harden(bench_goals:goal()) -> bench_goals:goal().
harden({limit, Direction, Bound}) -> {hard_limit, Direction, Bound};
harden(Target) -> Target.

-spec instructions(bench_ei_rows:row(), program()) -> float().
instructions({_, Count, _, _} = Row, #{os_pid := OsPid} = Program) ->
    Turn = fun() -> turn(Row, Program, ?SHORT(Count)) end,
    _ = Turn(),
    bench_instructions:count(OsPid, Turn) / ?SHORT(Count).

%% Uses a new process, so that each turn starts with the same heap.
-spec turn(bench_ei_rows:row(), program(), pos_integer()) -> figures().
turn({Name, _, Work, _}, #{address := Address, os_pid := OsPid}, Count) ->
    Run = fun() -> maps:from_list([Time || {us, _} = Time <- [Work(Address, Count)]]) end,
    {_, Monitor} = spawn_monitor(fun() -> exit({measured, bench_load:measure(OsPid, Count, Run)}) end),
    receive
        {'DOWN', Monitor, _, _, {measured, #{rate := Rate} = Figures}} -> maps:merge(#{us => 1.0e6 / Rate}, Figures);
        {'DOWN', Monitor, _, _, Reason} -> exit({Name, Address, lists:flatten(io_lib:format("~0P", [Reason, 12]))})
    end.

-spec median([number(), ...]) -> number().
median(Figures) -> lists:nth(length(Figures) div 2 + 1, lists:sort(Figures)).

-spec with_ratio(number(), number()) -> [number(), ...].
with_ratio(Ours, Theirs) -> [Ours, Theirs, Ours / max(Theirs, 1.0e-9)].

-spec report(atom(), [number() | none], [{unicode:chardata(), number(), bench_goals:goal()}]) -> [bench_goals:miss()].
report(Name, Figures, Goals) ->
    {Verdicts, Missed} = lists:unzip([bench_goals:judge([atom_to_list(Name), ": ", Quantity], Ratio, [Goal])
                                      || {Quantity, Ratio, Goal} <- Goals]),
    print(atom_to_list(Name), [case Figure of none -> ""; _ -> number(Figure) end || Figure <- Figures], lists:join("; ", Verdicts)),
    lists:append(Missed).

-spec print(string(), [unicode:chardata()], unicode:chardata()) -> ok.
print(Name, Cells, Verdict) ->
    io:format("  ~-20ts~ts  ~ts~n", [Name, [string:pad(Cell, 12, leading) || Cell <- Cells], Verdict]).

%% ---- the programs ----

-spec start(role(), library(), fun((string()) -> string())) -> program().
start(_, sidecar, _) ->
    Library = filename:join(os:getenv("HOME"), "hermod_server.so"),
    {ok, Child} = hermod:start_link([{sidecar, bench}, {load, Library}, {log_level, error}]),
    #{programs := [#{os_pid := Number}]} = hermod:info(bench),
    #{address => {bench, hermod:sidecar(bench)}, owner => Child, os_pid => integer_to_list(Number)};
start(Role, Library, Wrap) ->
    Name = peer:random_name(Library),
    [_, Host] = string:split(atom_to_list(node()), "@"),
    Options = [{args, ["-c", "exec " ++ Wrap(command(Role, Library))]},
               {env, [{"NODE", Name}, {"PEER", atom_to_list(node())}, {"COOKIE", atom_to_list(erlang:get_cookie())}]},
               {line, 80}, exit_status],
    Port = open_port({spawn_executable, "/bin/sh"}, Options),
    {os_pid, Number} = erlang:port_info(Port, os_pid),
    OsPid = integer_to_list(Number),
    Await = fun() -> await_server(listens(Role, Library), list_to_atom(Name ++ "@" ++ Host), Port, ?START_TRIES) end,
    Address = case {Role, Library} of
                  {client, _} -> Port;
                  {typed, hermod} -> {functions, Await()};
                  _ -> Await()
              end,
    #{address => Address, owner => Port, os_pid => OsPid}.

-spec command(role(), library()) -> string().
command(client, Library) -> "\"$HOME/struct_client\" " ++ atom_to_list(Library) ++ " $NODE $PEER";
command(own_main, hermod) -> "\"$HOME/own_main\" $NODE 2>\"$HOME/own_main.log\"";
command(typed, hermod) -> command(server, hermod) ++ " --load \"$HOME/typed_server.so:bench\"";
command(_, hermod) -> "\"$BENCH_PROGRAM\" start --sname $NODE --log-level error --load \"$HOME/hermod_server.so\"";
command(cluster, ei) -> "\"$HOME/ei_poll\" $NODE";
command(_, ei) -> "\"$HOME/ei_server\" $NODE $PEER";
command(_, beam) -> "erl -noinput -hidden -sname $NODE -pa \"$HOME\" -run bench_ei_beam start";
command(_, floor) ->
    [Name, Host] = string:split(atom_to_list(node()), "@"),
    {port, Port, _} = erl_epmd:port_please(Name, Host),
    "\"$HOME/floor_node\" $NODE@" ++ Host ++ " $PEER " ++ integer_to_list(Port).

%% The other programs connect by themselves.
-spec listens(role(), library()) -> boolean().
listens(Role, Library) -> Role =:= cluster orelse Library =:= hermod orelse Library =:= beam.

-spec await_server(boolean(), node(), port(), non_neg_integer()) -> bench_ei_rows:address().
await_server(_, Node, _, 0) ->
    exit({not_started, Node});
await_server(Listens, Node, Port, Tries) ->
    receive {Port, {exit_status, Status}} -> exit({exited, Node, Status}) after 50 -> ok end,
    _ = Listens andalso net_kernel:connect_node(Node),
    case lists:member(Node, nodes(connected)) andalso (catch gen_server:call({bench, Node}, {ignore, []}, infinity)) of
        ok -> {bench, Node};
        _ -> await_server(Listens, Node, Port, Tries - 1)
    end.

-spec start_sender() -> {pid(), node()}.
start_sender() ->
    Args = ["-hidden", "+sbwt", "none", "-pa", os:getenv("HOME")],
    {ok, Peer, Node} = peer:start_link(#{name => peer:random_name(sender), args => Args}),
    {Peer, Node}.

-spec stop(program()) -> ok.
stop(#{owner := Child}) when is_pid(Child) ->
    gen_server:stop(Child);
stop(#{owner := Port, os_pid := OsPid}) ->
    _ = os:cmd("kill -KILL " ++ OsPid),
    receive {Port, {exit_status, _}} -> ok end.
