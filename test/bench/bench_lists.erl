%% The benchmark `lists' passes lists to typed functions in C and C++, and to the same functions on a second BEAM.
%% The C code is module/bench_lists.c, and the C++ code is module/bench_lists.cpp.
-module(bench_lists).
-export([run/0]).
%% for the second BEAM
-export([count/1, echo/1]).

-define(PATIENCE, 120000).
-define(CALLS, 10).
-define(TURNS_IN_ROUND, 3).

%% A function's call, and the OS processes whose CPU time counts.
-type side() :: {fun((term()) -> term()), [OsPid :: string()]}.

-spec run() -> [bench_goals:miss()].
run() ->
    Loads = " --load \"$HOME/bench_lists.so:c\" --load \"$HOME/bench_lists_cxx.so:cxx\"",
    Commands = [os:getenv("BENCH_START_HERMOD") ++ " --hidden" ++ Loads,
                os:getenv("BENCH_START_BEAM") ++ " -hidden +sbwt none"],
    Started = lists:map(fun bench_load:start_command/1, Commands),
    [Hermod, Beam] = [{Node, OsPid} || {_, Node, _, OsPid} <- Started],
    io:format("~nA function takes a list: CPU time of its node, as a multiple of a BEAM's~n"),
    Inward = [compare(Title, remote(Hermod, Module, Function), remote(Beam, ?MODULE, count), List, length(List), Goals)
              || {Title, Module, Function, List, Goals} <- inward_rows()],
    [] = compare("only making and freeing 10 000 std::string", allocations(Hermod), remote(Beam, ?MODULE, count),
                 strings(), length(strings()), []),
    io:format("~nA function returns its list: CPU time of both sides, as a multiple of that with a BEAM~n"),
    Echoes = [through_worker(Language, Library, remote(Beam, ?MODULE, echo))
              || {Language, Library} <- [{"C", "bench_lists.so"}, {"C++", "bench_lists_cxx.so"}]],
    _ = [bench_load:stop_node(Node, Port, OsPid) || {_, Node, Port, OsPid} <- Started],
    lists:append(Inward ++ Echoes).

-spec inward_rows() -> [{string(), module(), atom(), list(), [bench_goals:goal()]}].
inward_rows() ->
    Strings = strings(),
    Usual = [{limit, at_most, 1.2}, {target, at_most, 0.5}],
    Shapes = [{"10 000 integers", count_integers, lists:seq(1000, 10999)},
              {"10 000 floats", count_floats, [N / 3 || N <- lists:seq(1, 10000)]},
              {"300 nested structs", count_orders, orders()}],
    [{"10 000 strings, C", c, count_strings, Strings, Usual},
     {"10 000 strings, C++ with std::string_view", cxx, count_views, Strings, Usual},
     {"10 000 strings, C++ with std::string", cxx, count_strings, Strings, [{limit, at_most, 2.1}]}
     | [{Shape ++ ", " ++ Language, Module, Function, List, Usual}
        || {Shape, Function, List} <- Shapes, {Language, Module} <- [{"C", c}, {"C++", cxx}]]].

-spec through_worker(string(), file:filename(), side()) -> [bench_goals:miss()].
through_worker(Language, Library, {CallBeam, BeamPids}) ->
    Path = filename:join(os:getenv("HOME"), Library),
    {ok, Child} = hermod:start_link([{name, ?MODULE}, {module, ?MODULE}, {load, Path}, {timeout, ?PATIENCE}]),
    #{programs := [#{os_pid := OsPid}]} = hermod:info(?MODULE),
    CallWorker = fun(List) -> hermod_generated:call(?MODULE, none, echo_orders, [List], []) end,
    Missed = compare("300 nested structs through a worker, " ++ Language,
                     {CallWorker, [os:getpid(), integer_to_list(OsPid)]}, {CallBeam, [os:getpid() | BeamPids]},
                     orders(), orders(), [{limit, at_most, 1.8}, {target, at_most, 0.7}]),
    ok = gen_server:stop(Child),
    Missed.

-spec remote({node(), string()}, module(), atom()) -> side().
remote({Node, OsPid}, Module, Function) ->
    {fun(List) -> erpc:call(Node, Module, Function, [List], ?PATIENCE) end, [OsPid]}.

-spec allocations({node(), string()}) -> side().
allocations({Node, OsPid}) ->
    {fun(Strings) -> erpc:call(Node, cxx, make_strings, [length(Strings), lists:nth(1000, Strings)], ?PATIENCE) end, [OsPid]}.

%% Judges the median of the ratios. The first pair is a warm-up.
-spec compare(string(), side(), side(), list(), Answer :: term(), [bench_goals:goal()]) -> [bench_goals:miss()].
compare(Title, Ours, Theirs, List, Answer, Goals) ->
    Turns = ?TURNS_IN_ROUND * list_to_integer(os:getenv("BENCH_ROUNDS")),
    ok = bench_goals:pass_turn(),
    [_ | Ratios] = [cpu_us(Ours, List, Answer) / cpu_us(Theirs, List, Answer) || _ <- lists:seq(0, Turns)],
    Median = lists:nth(Turns div 2 + 1, lists:sort(Ratios)),
    bench_goals:row(Title, Median, Goals).

%% Uses a new process, so that each turn starts with the same heap.
-spec cpu_us(side(), list(), term()) -> float().
cpu_us({Call, OsPids}, List, Answer) ->
    Work = fun() ->
        lists:foreach(fun(_) -> Answer = Call(List) end, lists:seq(1, ?CALLS)),
        #{}
    end,
    {_, Monitor} = spawn_monitor(fun() -> exit({measured, bench_load:measure(OsPids, ?CALLS, Work)}) end),
    receive
        {'DOWN', Monitor, _, _, {measured, #{cpu_us := Us}}} -> Us;
        {'DOWN', Monitor, _, _, Reason} -> exit(lists:flatten(io_lib:format("~0P", [Reason, 12])))
    end.

-spec strings() -> [binary()].
strings() -> [<<"word number ", (integer_to_binary(N))/binary>> || N <- lists:seq(1, 10000)].

-spec orders() -> [map()].
orders() ->
    Address = #{'__struct__' => 'Elixir.Shop.Address', city => <<"Bergen">>, street => <<"Storgata 12">>, zip => 5003},
    Lines = [#{'__struct__' => 'Elixir.Shop.Line', id => Id, name => <<"an article">>, price => 9.5, count => 2}
             || Id <- lists:seq(1, 5)],
    [#{'__struct__' => 'Elixir.Shop.Order', id => Id, paid => true, address => Address, lines => Lines}
     || Id <- lists:seq(1, 300)].

%% ---- on the second BEAM ----

-spec count(list()) -> non_neg_integer().
count(List) -> length(List).

-spec echo(list()) -> list().
echo(List) -> List.
