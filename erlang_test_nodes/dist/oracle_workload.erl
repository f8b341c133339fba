%% Turns a scenario and a seed into numbers and messages. The result is within Hermod's documented
%% bounds on any machine, because all its copies together are smaller than a queue may be.
%%
%% Each sender numbers its messages: {Sender, Number, Data}. Most go to the topic "all". Binaries
%% of 10 MB go to "few", and have small messages around them.
-module(oracle_workload).
-export([new/3, senders/0, topics/2, audience/2, batches/2, expected/2, data/1, is_intact/2]).

-define(MB, 1000000).
-define(ENVELOPE_BYTES, 100). % the control message and the numbers of one copy
-define(FEED_BATCHES, 40).
-define(LIGHT_FEED_COPIES, 20).

senders() -> [1, 2].

%% Fixed overrides what the seed would choose.
new([Path, Data, Receivers, Traffic, Event, Neighbour], Seed, Fixed) ->
    Scenario = [Path, Data, Receivers, Traffic, Event],
    Pick = fun(Key, Min, Max) ->
        maps:get(Key, Fixed, Min + erlang:phash2({Seed, Scenario, Key}, Max - Min + 1))
    end,
    Crowd = case Receivers of one -> 1; _ -> Pick(crowd, 200, 300) end,
    {Megabytes, MaxCopies, Large, Few} = case Event of
        stop when Path =:= calls -> {3, 2000, 1, 1}; % a busy machine has to make these round trips in 3 s
        stop -> {Pick(megabytes, 3, 14), 15000, 1, 1};
        _ when Neighbour =/= alone -> {1, ?LIGHT_FEED_COPIES, 1, 1};
        _ -> {Pick(megabytes, 30, 80), 150000, Pick(large, 2, 4), min(Crowd, 3)}
    end,
    #{max_bytes := MaxBytes} = oracle_paths:describe(Path),
    Size = size_of(Data),
    Count = lists:min([Megabytes * ?MB div (Size * Crowd), MaxCopies div Crowd, MaxBytes div Size]),
    add_totals(#{path => Path, data => Data, traffic => Traffic, event => Event, neighbour => Neighbour,
                 crowd => Crowd, few => Few, makes_calls => Receivers =:= callers,
                 each => case Data of large -> 2 * Large + 1; _ -> max(2, Count div 2) end,
                 pause_ms => Pick(pause_ms, 1000, 10000), gap_ms => Pick(gap_ms, 500, 3000)}).

add_totals(#{data := Data} = Load) ->
    Sizes = #{tuple => size_of(tuple), Data => size_of(Data)},
    Parts = [{audience(Load, Topic), map_get(Kind, Sizes)}
             || Sender <- senders(), {Topic, _, Kind} <- entries(Load, Sender)],
    CopiedBytes = lists:sum([Copies * Size || {Copies, Size} <- Parts]),
    true = CopiedBytes =< 200 * ?MB,
    Load#{copies => lists:sum([Copies || {Copies, _} <- Parts]),
          bytes => lists:sum([Size || {_, Size} <- Parts]),
          copied_bytes => CopiedBytes}.

size_of(Kind) -> erlang:external_size(data(Kind)) + ?ENVELOPE_BYTES.

%% ---- who gets what

%% A topic's subscribers are the first so many receivers.
audience(#{crowd := Crowd}, <<"all">>) -> Crowd;
audience(#{few := Few}, <<"few">>) -> Few.

topics(Load, Index) -> [Topic || Topic <- [<<"all">>, <<"few">>], Index =< audience(Load, Topic)].

entries(#{data := Data, each := Each}, Sender) ->
    [entry(Data, Sender, Number) || Number <- lists:seq(1, Each)].

entry(large, 1, Number) when Number rem 2 =:= 0 -> {<<"few">>, Number, large};
entry(large, _, Number) -> {<<"all">>, Number, tuple};
entry(Data, _, Number) -> {<<"all">>, Number, Data}.

%% Returns #{Sender => Numbers} for one receiver.
expected(Load, Index) ->
    Numbers = fun(S) -> [N || {Topic, N, _} <- entries(Load, S), Index =< audience(Load, Topic)] end,
    maps:from_list([{Sender, Numbers(Sender)} || Sender <- senders()]).

%% Returns [{MsAfterTheStart, [{Topic, Message}]}].
batches(#{data := Data} = Load, Sender) ->
    Terms = #{tuple => data(tuple), Data => data(Data)},
    Time = fun({_, Number, _}) -> due_ms(Load, Number) end,
    Message = fun({Topic, Number, Kind}) -> {Topic, {Sender, Number, map_get(Kind, Terms)}} end,
    lists:keysort(1, maps:to_list(maps:groups_from_list(Time, Message, entries(Load, Sender)))).

due_ms(#{traffic := burst}, _) -> 0;
due_ms(#{traffic := feed, each := Each}, N) -> (N - 1) * ?FEED_BATCHES div Each * 100;
due_ms(#{traffic := two_bursts, each := Each, gap_ms := Gap}, N) -> (N - 1) * 2 div Each * Gap.

%% ---- data

%% A persistent term is not copied into each process that uses it.
data(Kind) ->
    case persistent_term:get({?MODULE, Kind}, none) of
        none -> persistent_term:put({?MODULE, Kind}, make(Kind)), data(Kind);
        Term -> Term
    end.

%% Iodata has to keep its bytes, but not its shape.
is_intact(#{data := iodata}, {_, _, Term}) ->
    (catch iolist_to_binary(Term)) =:= data(json);
is_intact(#{data := Data}, {Sender, Number, Term}) ->
    {_, _, Kind} = entry(Data, Sender, Number),
    Term =:= data(Kind).

make(tuple) ->
    {reading, 17, 21.5};
make(struct) ->
    Time = #{'__struct__' => 'Elixir.NaiveDateTime', calendar => 'Elixir.Calendar.ISO', year => 2024,
             month => 2, day => 29, hour => 12, minute => 30, second => 5, microsecond => {0, 0}},
    #{'__struct__' => 'Elixir.Shop.Order',
      '__meta__' => #{'__struct__' => 'Elixir.Ecto.Schema.Metadata', state => loaded, prefix => nil,
                      source => <<"orders">>, context => nil, schema => 'Elixir.Shop.Order'},
      id => 1 bsl 40, tags => [<<"gift">>, <<"größe"/utf8>>], inserted_at => Time,
      total => #{'__struct__' => 'Elixir.Decimal', sign => 1, coef => 1999, exp => -2},
      note => binary:copy(<<"Leave it at the door. ">>, 20)};
%% The JSON of a CSV text of 3.7 KB. Encoders nest one level for each character that they escape.
make(iodata) ->
    Quote = <<"\\\"">>,
    Row = fun(N) ->
        [{<<>>, Quote}, {integer_to_binary(N), Quote}, {<<",">>, Quote}, {<<"delivered">>, Quote},
         {<<>>, <<"\\r">>}, {<<>>, <<"\\n">>}]
    end,
    Escape = fun({Plain, Escaped}, Acc) -> [Acc, Plain | Escaped] end,
    [$", lists:foldl(Escape, [], lists:flatmap(Row, lists:seq(1, 200))), $"];
make(json) ->
    iolist_to_binary(data(iodata));
%% The period is prime, so fragments differ from each other.
make(large) ->
    Period = list_to_binary(lists:seq(1, 251)),
    binary:copy(Period, 10 * ?MB div byte_size(Period)).
