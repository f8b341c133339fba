%% Plays the same workload against Hermod with default options, and against a plain twin on a BEAM.
%% Whatever the twin delivers, Hermod has to deliver, once and in each sender's order.
%% ../README.md lists the choices of a scenario, and says how to select scenarios.
-module(delivery_oracle_SUITE).
-compile([export_all, nowarn_export_all]).

-define(AT_ONCE, 3). % scenarios, which mostly wait

all() ->
    case {target:kind(), os:getenv("TEST_SCENARIOS", ""), os:getenv("LONG", "")} of
        {beam, _, _} -> [];
        {hermod, "", ""} -> [{group, everyday}, {group, further}];
        {hermod, "", _} -> [{group, everyday}, every_pair];
        {hermod, _, _} -> [selected]
    end.

groups() ->
    [{everyday, [parallel],
      [feed_during_a_pause, crowd_joins_during_a_burst, json_as_iodata, readings_after_a_restart,
       stop_on_a_slow_link, feed_beside_a_neighbour]},
     {further, [parallel], [finishing_servers, other_paths]}].

feed_during_a_pause(_) ->
    check([[pubsub, struct, hundreds, feed, pause, alone]], #{pause_ms => 3500, megabytes => 100}).

crowd_joins_during_a_burst(_) ->
    check([[pubsub, struct, callers, burst, slow_link, alone]], #{megabytes => 40}).

json_as_iodata(_) -> check([[cast, iodata, one, burst, none, alone]], #{megabytes => 1}).

readings_after_a_restart(_) -> check([[send, struct, one, burst, unconnected, alone]], #{megabytes => 25}).

stop_on_a_slow_link(_) -> check([[send, struct, one, burst, stop, alone]], #{megabytes => 3}).

%% One at a time, because other_paths runs beside them.
feed_beside_a_neighbour(_) ->
    Scenarios = [[pubsub, tuple, one, feed, slow_link, downloads],
                 [send, tuple, one, feed, slow_link, stream]],
    case netns:check_limit() of
        ok -> check(Scenarios, #{});
        Skip -> Skip
    end.

finishing_servers(_) ->
    [check([[Path, struct, one, burst, stop, alone]], #{megabytes => 3}) || Path <- oracle_paths:finishing()],
    ok.

%% One scenario for each path that the cases above leave out.
other_paths(_) ->
    Paths = oracle_paths:names() -- oracle_paths:finishing(),
    Eventful = [S || S <- covering_alone(Paths), not lists:member(none, S)],
    First = fun(Path) -> hd([Scenario || Scenario <- Eventful, hd(Scenario) =:= Path]) end,
    check(lists:map(First, Paths -- [pubsub, cast, send]), #{pause_ms => 3000}).

every_pair(_) ->
    case netns:check_limit() of
        ok -> check(oracle_scenario:covering(oracle_paths:names(), [], seed()), #{});
        {skip, Why} -> check(covering_alone(oracle_paths:names()), #{}), {comment, Why}
    end.

covering_alone(Paths) -> oracle_scenario:covering(Paths, [downloads, stream], seed()).

selected(_) ->
    Texts = string:lexemes(os:getenv("TEST_SCENARIOS"), " "),
    check(lists:flatmap(fun oracle_scenario:parse/1, Texts), #{}).

%% ---- playing and comparing

seed() -> list_to_integer(os:getenv("TEST_SEED", "1")).

check(Scenarios, Fixed) ->
    ct:timetrap({minutes, 5 * length(Scenarios)}),
    Player = fun(Share) ->
        Own = [Scenario || {N, Scenario} <- lists:enumerate(Scenarios), N rem ?AT_ONCE =:= Share],
        fun() -> lists:flatmap(fun(Scenario) -> play(Scenario, Fixed) end, Own) end
    end,
    case lists:append(given:parallel(lists:map(Player, lists:seq(0, ?AT_ONCE - 1)))) of
        [] -> ok;
        Failures -> ct:fail({{seed, seed()}, Failures})
    end.

play(Scenario, Fixed) ->
    #{crowd := Crowd} = Load = oracle_workload:new(Scenario, seed(), Fixed),
    Run = fun(Kinds) -> given:parallel([fun() -> oracle_play:run(Kind, Load) end || Kind <- Kinds]) end,
    IsLong = os:getenv("LONG", "") =/= "",
    {Ms, [{Hermod, Warnings} | Others]} = target:ms(fun() -> Run([hermod | [beam || IsLong]]) end),
    Sent = [oracle_workload:expected(Load, Index) || Index <- lists:seq(1, Crowd)],
    [{Twin, _}] = if
        IsLong -> Others;
        Hermod =:= Sent -> [{Sent, []}]; % the twin cannot deliver more than everything
        true -> Run([beam])
    end,
    Verdict = if
        Twin =/= Sent -> {twin, difference(Sent, Twin)}; % the scenario is wrong, and proves nothing
        Hermod =/= Twin -> {hermod, difference(Twin, Hermod)};
        true -> same
    end,
    Name = oracle_scenario:format(Scenario),
    Log = [["    ", Line, $\n] || Line <- lists:sublist(Warnings, 5)],
    io:format(user, "~s, ~b ms: ~0P~n~s", [Name, Ms, Verdict, 40, Log]),
    [{Name, Verdict} || Verdict =/= same].

difference(_, {failed, _, _} = Failure) ->
    Failure;
difference(Wanted, Got) ->
    [{Index, {Right, Wrong}} | _] = [Pair || {_, {A, B}} = Pair <- lists:enumerate(lists:zip(Wanted, Got)), A =/= B],
    [{arrived, count(Got), out_of, count(Wanted)}, {receiver, Index},
     {wanted, outline(Right)}, {got, outline(Wrong)}].

count(Records) ->
    lists:sum([length(maps:get(Sender, R, [])) || R <- Records, Sender <- oracle_workload:senders()]).

%% Writes consecutive numbers as {First, Last}.
outline(Record) ->
    Add = fun(N, [{First, Last} | Runs]) when N + 1 =:= First -> [{N, Last} | Runs];
             (N, Runs) when is_integer(N) -> [{N, N} | Runs];
             (Other, Runs) -> [Other | Runs]
          end,
    maps:map(fun(_, Numbers) -> lists:sublist(lists:foldr(Add, [], Numbers), 4) end, Record).
