%% The benchmark `shell': each function of the evaluator's library that builds a map or compares two lists, at two sizes.
%% A row is the body of a fun, as a remote shell sends it.
-module(bench_shell).
-export([run/1]).

-define(SMALL, 2000).
-define(LARGE, 20000).
-define(PATIENCE, 600000).
-define(TURNS, 5).

-type row() :: {Name :: string(), Erlang :: string()}.

-spec run(Beam :: {node(), OsPid :: string()}) -> [bench_goals:miss()].
run(Beam) ->
    Command = os:getenv("BENCH_START_HERMOD"),
    io:format("~nA remote shell: multiple of the instructions, for ten times the elements~n"),
    Growth = with_node(bench_instructions:command(Command), fun growth/2, main_rows() ++ other_rows()),
    io:format("~nA remote shell: CPU time for ~b elements, as a multiple of a BEAM's~n", [?LARGE]),
    Growth ++ with_node(Command, fun(Hermod, Row) -> compare(Hermod, Beam, Row) end, main_rows()).

-spec main_rows() -> [row()].
main_rows() ->
    [{"Enum.frequencies", "'Elixir.Enum':frequencies(Keys)"},
     {"--", "Keys -- lists:reverse(Keys)"},
     {"Map.put in a loop", "lists:foldl(fun(K, M) -> M#{K => 1} end, #{}, Keys)"}].

-spec other_rows() -> [row()].
other_rows() ->
    [{"Enum.frequencies_by", "'Elixir.Enum':frequencies_by(Keys, fun erlang:abs/1)"},
     {"Enum.group_by", "'Elixir.Enum':group_by(Keys, fun erlang:abs/1)"},
     {"Enum.uniq", "'Elixir.Enum':uniq(Keys)"},
     {"Enum.uniq_by", "'Elixir.Enum':uniq_by(Keys, fun erlang:abs/1)"},
     {"Enum.into a map", "'Elixir.Enum':into(Pairs, Map)"},
     {"Enum.into a set", "'Elixir.Enum':into(Keys, Set#{map := #{}})"},
     {"for with into", "{Empty, Add} = 'Elixir.Collectable':into(#{}), lists:foldl(fun(P, M) -> Add(M, {cont, P}) end, Empty, Pairs)"},
     {"`in' a set, in a loop", "[K || K <- Keys, 'Elixir.Enum':'member?'(Set, K)]"},
     {"Enum.count of a map, in a loop", "['Elixir.Enum':count(Map) || _ <- Keys]"},
     {"-- of the head, in a loop", "lists:foldl(fun(K, Rest) -> Rest -- [K] end, Keys, Keys)"},
     {"-- of a longer list", "tl(Keys) -- Keys"},
     {"Map.new", "'Elixir.Map':new(Pairs)"},
     {"Map.take", "'Elixir.Map':take(Map, Keys)"},
     {"Map.drop", "'Elixir.Map':drop(Map, Keys)"},
     {"Map.merge with a fun", "'Elixir.Map':merge(Map, Map, fun(_, A, B) -> A + B end)"},
     {"Map.merge in a loop", "lists:foldl(fun(K, M) -> maps:merge(#{K => 1}, M) end, #{}, Keys)"},
     {"Map.merge with a fun, in a loop", "lists:foldl(fun(K, M) -> maps:merge_with(fun(_, A, _) -> A end, #{K => 1}, M) end, #{}, Keys)"},
     {"Map.update in a loop", "lists:foldl(fun(K, M) -> 'Elixir.Map':update(M, K, 0, fun erlang:abs/1) end, Map, Keys)"},
     {"Map.pop in a loop", "lists:foldl(fun(K, M) -> element(2, 'Elixir.Map':pop(M, K)) end, Map, Keys)"},
     {"maps:map and maps:filter", "maps:filter(fun erlang:'<'/2, maps:map(fun erlang:'+'/2, Map))"},
     {"Process.put in a loop", "[put(K, 1) || K <- Keys]"}].

-spec with_node(Command :: string(), fun(({node(), string()}, row()) -> [bench_goals:miss()]), [row()]) -> [bench_goals:miss()].
with_node(Command, Measure, Rows) ->
    {_, Node, Port, OsPid} = bench_load:start_command(Command),
    ok = erpc:call(Node, shell_fun("Keys", 1), ?PATIENCE), % loads the library
    Misses = [Measure({Node, OsPid}, Row) || Row <- Rows],
    bench_load:stop_node(Node, Port, OsPid),
    lists:append(Misses).

-spec growth({node(), string()}, row()) -> [bench_goals:miss()].
growth({Node, OsPid}, {Name, Text}) ->
    [Small, Large] = [bench_instructions:count(OsPid, fun() -> ok = erpc:call(Node, Fun, ?PATIENCE) end)
                      || Size <- [?SMALL, ?LARGE], Fun <- [shell_fun(Text, Size)]],
    bench_goals:row(Name, Large / Small, [{hard_limit, at_most, 15}]).

%% Takes the minimum of the turns, since other load only adds time.
-spec compare({node(), string()}, {node(), string()}, row()) -> [bench_goals:miss()].
compare(Hermod, Beam, {Name, Text}) ->
    Fun = shell_fun(Text, ?LARGE),
    CpuUs = fun({Node, OsPid}) -> map_get(cpu_us, bench_load:measure(OsPid, 1, fun() -> #{result => erpc:call(Node, Fun, ?PATIENCE)} end)) end,
    {Ours, Theirs} = lists:unzip([{CpuUs(Hermod), CpuUs(Beam)} || _ <- lists:seq(1, ?TURNS)]),
    io:format("  ~ts, ms: ~.1f on Hermod, ~.1f on a BEAM~n", [Name, lists:min(Ours) / 1000, lists:min(Theirs) / 1000]),
    bench_goals:row([Name, ", to a BEAM's"], lists:min(Ours) / lists:min(Theirs), [{target, at_most, 1}]).

%% The fun captures only the variables that its text uses.
-spec shell_fun(Erlang :: string(), Size :: pos_integer()) -> fun(() -> ok).
shell_fun(Text, Size) ->
    Keys = [N * 7919 rem 1000003 || N <- lists:seq(1, Size)],
    Bindings = #{'Keys' => Keys, 'Pairs' => [{Key, 1} || Key <- Keys], 'Map' => maps:from_keys(Keys, 1),
                 'Set' => #{'__struct__' => 'Elixir.MapSet', map => maps:from_keys(Keys, [])}},
    {ok, Tokens, _} = erl_scan:string("fun() -> " ++ Text ++ ", ok end."),
    {ok, [Form]} = erl_parse:parse_exprs(Tokens),
    {value, Fun, _} = erl_eval:expr(Form, Bindings),
    Fun.
