%% Runs seeded, generated programs, and shrinks one that fails. The generators of stops and of restarts share it.
%%
%% A generator is a module with the callbacks below. These variables choose the programs:
%%
%%   TEST_SEED     the first seed
%%   TEST_ROUNDS   the number of seeds. With TEST_PROGRAM, how often that program runs
%%   TEST_PROGRAM  one program, as a failure prints it
%%   TEST_SHRINK   the seconds that shrinking may take. With 0, all seeds run, and the findings are counted
-module(generated).
-export([check/3, pick/1, one_in/1, without_one/1, with_one_smaller/2]).

%% Returns a program. It takes all its choices from `rand'. A program has no pid and no fun.
-callback draw() -> term().
%% Runs the program, and returns its differences from OTP.
-callback findings(Program :: term(), Context :: term()) -> [{Kind :: term(), Detail :: term()}].
%% Returns the programs that are one step simpler, the simplest first.
-callback smaller(Program :: term()) -> [term()].

-define(SHRINK_SECONDS, 60).

%% Fails if a program has a finding. `seeds' are those that run by default.
check(Generator, Context, #{suite := Suite, seeds := Seeds}) ->
    Run = #{generator => Generator, context => Context, suite => Suite,
            shrink_seconds => setting("TEST_SHRINK", ?SHRINK_SECONDS)},
    Programs = programs(Generator, Seeds),
    Found = lists:append([run_one(Run, Seed, Program) || {Seed, Program} <- Programs]),
    Failed = lists:usort([Seed || {_, Seed} <- Found]),
    io:format(user, "~s: ~b of ~b programs differ~n", [Generator, length(Failed), length(Programs)]),
    Kinds = maps:groups_from_list(fun({Kind, _}) -> Kind end, fun({_, Seed}) -> Seed end, Found),
    [io:format(user, "~6b  ~0p, as in seed ~p~n", [length(Its), Kind, hd(Its)])
     || {Kind, Its} <- lists:sort(maps:to_list(Kinds))],
    [] = Failed,
    ok.

programs(Generator, Seeds) ->
    case {os:getenv("TEST_PROGRAM"), os:getenv("TEST_SEED"), os:getenv("TEST_ROUNDS")} of
        {false, false, false} ->
            [drawn(Generator, Seed) || Seed <- Seeds];
        {false, _, _} ->
            First = setting("TEST_SEED", 1),
            Last = First + setting("TEST_ROUNDS", 1) - 1,
            [drawn(Generator, Seed) || Seed <- lists:seq(First, Last)];
        {Text, _, _} ->
            {ok, Tokens, _} = erl_scan:string(Text ++ "."),
            {ok, Program} = erl_parse:parse_term(Tokens),
            [{{round, Round}, Program} || Round <- lists:seq(1, setting("TEST_ROUNDS", 1))]
    end.

drawn(Generator, Seed) ->
    rand:seed(exsss, Seed),
    {Seed, Generator:draw()}.

setting(Name, Default) ->
    list_to_integer(os:getenv(Name, integer_to_list(Default))).

run_one(#{generator := Generator, context := Context} = Run, Seed, Program) ->
    case {Generator:findings(Program, Context), Run} of
        {[], _} ->
            [];
        {Findings, #{shrink_seconds := 0}} ->
            io:format(user, "seed ~p: ~0P~n", [Seed, Findings, 30]),
            lists:usort([{Kind, Seed} || {Kind, _} <- Findings]);
        {[{Kind, _} | _] = Findings, #{shrink_seconds := Seconds}} ->
            io:format(user, "seed ~p: ~0P~n", [Seed, Findings, 30]),
            End = erlang:monotonic_time(second) + Seconds,
            fail(Run, Seed, shrink(Run, Kind, End, {Program, Findings}))
    end.

fail(#{suite := Suite}, Seed, {Program, Findings}) ->
    io:format(user, "The shrunk program of seed ~p has these findings: ~0P~nRepeat it with:~n"
                    "TEST_PROGRAM='~w' TEST_ROUNDS=10 make beam BEAM_PEER=hermod S=~s~n",
              [Seed, Findings, 30, Program, Suite]),
    error({differs_from_otp, Seed, Findings}).

%% Takes each simpler program that still has a finding of this kind.
shrink(#{generator := Generator} = Run, Kind, End, {Program, _} = Failure) ->
    shrink(Run, Kind, End, Failure, Generator:smaller(Program)).

shrink(_, _, _, Failure, []) ->
    Failure;
shrink(#{generator := Generator, context := Context} = Run, Kind, End, Failure, [Next | Others]) ->
    case erlang:monotonic_time(second) < End andalso Generator:findings(Next, Context) of
        false ->
            Failure;
        Findings ->
            case lists:keymember(Kind, 1, Findings) of
                true -> shrink(Run, Kind, End, {Next, Findings});
                false -> shrink(Run, Kind, End, Failure, Others)
            end
    end.

%% ---- for generators

pick(Choices) -> lists:nth(rand:uniform(length(Choices)), Choices).

one_in(Count) -> rand:uniform(Count) =:= 1.

%% Returns each list that lacks one element.
without_one([]) -> [];
without_one([First | Rest]) -> [Rest | [[First | Shorter] || Shorter <- without_one(Rest)]].

%% Returns each list in which one element is replaced by a result of Smaller.
with_one_smaller(_, []) ->
    [];
with_one_smaller(Smaller, [First | Rest]) ->
    [[Simpler | Rest] || Simpler <- Smaller(First)]
        ++ [[First | Simpler] || Simpler <- with_one_smaller(Smaller, Rest)].
