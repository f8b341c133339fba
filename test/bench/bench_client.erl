%% The benchmark `client' compares hm_client_rpc with ei_rpc. client.c makes the calls.
%% cancel.c measures how the cost of a cancel grows with the number of open calls.
-module(bench_client).
-export([run/2]).

-define(ROUND_MS, 500).

-spec run(node(), node()) -> [bench_goals:miss()].
run(Beam, Hermod) ->
    io:format("~na C program calls erlang:abs/1 on a BEAM~n"),
    case os:getenv("BENCH_CARRIER", "") of
        "" ->
            Calls = lists:append([Row(Beam) || Row <- [fun one_thread/1, fun eight_threads/1]]),
            Peers = [{"a BEAM", Beam}, {"Hermod", Hermod}],
            Calls ++ lists:append([cancels(Name, Node) || {Name, Node} <- Peers]);
        _ ->
            io:format("  not measured, because ei has no TLS~n"),
            []
    end.

-spec one_thread(node()) -> [bench_goals:miss()].
one_thread(Beam) ->
    {Hermod, Ei} = median_rates(Beam, 1),
    io:format("  a lone call, us: ~.1f hm_client_rpc, ~.1f ei_rpc~n", [1.0e6 / Hermod, 1.0e6 / Ei]),
    bench_goals:row("a lone call: time to that of ei_rpc", Ei / Hermod, []).

-spec eight_threads(node()) -> [bench_goals:miss()].
eight_threads(Beam) ->
    {Hermod, Ei} = median_rates(Beam, 8),
    io:format("  8 threads, calls/s: ~b hm_client_rpc, ~b ei_rpc~n", [round(Hermod), round(Ei)]),
    bench_goals:row("8 threads: calls to those of ei_rpc", Hermod / Ei, [{target, at_least, 2.0}]).

-spec cancels(string(), node()) -> [bench_goals:miss()].
cancels(Name, Node) ->
    Rounds = list_to_integer(os:getenv("BENCH_ROUNDS")),
    Seconds = fun(Count) -> measure("cancel", [Node, erlang:get_cookie(), Count]) end,
    Ratio = median([Seconds(10000) / Seconds(1000) || _ <- lists:seq(1, Rounds)]),
    Text = "cancel 10 000 rpcs to " ++ Name ++ ": CPU to that of 1000",
    bench_goals:row(Text, Ratio, [{limit, at_most, 15}]).

%% The libraries take turns, so that other load on the machine affects both.
-spec median_rates(node(), pos_integer()) -> {float(), float()}.
median_rates(Beam, Threads) ->
    Rounds = list_to_integer(os:getenv("BENCH_ROUNDS")),
    Pairs = [{rate(hermod, Beam, Threads), rate(ei, Beam, Threads)} || _ <- lists:seq(1, Rounds)],
    {Hermod, Ei} = lists:unzip(Pairs),
    {median(Hermod), median(Ei)}.

-spec rate(hermod | ei, node(), pos_integer()) -> float().
rate(Library, Beam, Threads) ->
    measure("client", [Library, Beam, erlang:get_cookie(), Threads, ?ROUND_MS]).

-spec measure(string(), [atom() | integer()]) -> float().
measure(Name, Arguments) ->
    Program = filename:join(filename:dirname(code:which(?MODULE)), Name),
    Words = [Program | Arguments],
    Output = os:cmd(lists:concat(lists:join(" ", Words))),
    list_to_float(string:trim(Output)).

-spec median([float()]) -> float().
median(Values) -> lists:nth(length(Values) div 2 + 1, lists:sort(Values)).
