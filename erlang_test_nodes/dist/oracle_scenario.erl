%% The scenarios of delivery_oracle_SUITE. A scenario is a list with one choice from each row of rows/0.
-module(oracle_scenario).
-export([all/0, covering/3, format/1, parse/1]).

rows() ->
    [oracle_paths:names(),
     [tuple, struct, iodata, large],
     [one, hundreds, callers],
     [burst, feed, two_bursts],
     [none, pause, slow_link, unconnected, stop],
     [alone, downloads, stream]].

all() ->
    Extend = fun(Row, Tails) -> [[Choice | Tail] || Choice <- Row, Tail <- Tails] end,
    lists:filter(fun is_allowed/1, lists:foldr(Extend, [[]], rows())).

is_allowed([Path | Choices]) ->
    #{excludes := Excluded} = oracle_paths:describe(Path),
    Choices -- Excluded =:= Choices andalso suits_neighbour(Path, Choices).

%% A neighbour runs beside a light feed that uses the middle's own connection to the sink.
suits_neighbour(_, [_, _, _, _, alone]) ->
    true;
suits_neighbour(Path, [Data, one, feed, slow_link, _]) when Data =/= large ->
    lists:member(Path, [cast, send, pg, chat, pubsub, from_phoenix, to_phoenix]);
suits_neighbour(_, _) ->
    false.

%% Returns a few scenarios that together have every pair of choices that these paths allow.
covering(Paths, Excluded, Seed) ->
    Allowed = [Scenario || [Path | _] = Scenario <- all(), lists:member(Path, Paths),
                           Scenario -- Excluded =:= Scenario],
    Shuffled = lists:sort([{erlang:phash2({Seed, Scenario -- [alone]}), Scenario} || Scenario <- Allowed]),
    cover([{Scenario, pairs(Scenario -- [alone])} || {_, Scenario} <- Shuffled]).

%% Each candidate comes with its pairs that are still missing.
cover(Candidates) ->
    case lists:sort(fun({_, A}, {_, B}) -> length(A) >= length(B) end, Candidates) of
        [{_, []} | _] -> [];
        [{Best, Covered} | _] -> [Best | cover([{S, Pairs -- Covered} || {S, Pairs} <- Candidates])]
    end.

pairs([]) -> [];
pairs([Choice | Others]) -> [{Choice, Other} || Other <- Others] ++ pairs(Others).

format(Scenario) -> lists:concat(lists:join(",", Scenario)).

%% Returns all scenarios that have the given choices, as in "chat,stop".
parse(Text) ->
    Wanted = [list_to_atom(Word) || Word <- string:lexemes(Text, ",")],
    case [Scenario || Scenario <- all(), Wanted -- Scenario =:= []] of
        [] -> error({no_scenario, Text, rows()});
        Found -> Found
    end.
