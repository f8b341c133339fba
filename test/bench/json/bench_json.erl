%% Compares the CPU time of parsing JSON with that of OTP's `json'. ./run starts it.
-module(bench_json).
-export([main/0]).

-define(ROUNDS, 5).
-define(BYTES_IN_ROUND, 20000000).

-spec main() -> no_return().
main() ->
    io:format("Parsing JSON: CPU time, as a multiple of OTP's json~n"),
    halt(bench_goals:summary(lists:flatmap(fun judge/1, documents()))).

-spec documents() -> [{string(), term()}].
documents() ->
    Row = fun(N) -> #{id => N, name => <<"Jane Doe ", (integer_to_binary(N))/binary>>, active => true, note => null} end,
    [{"a click", [<<"1">>, <<"7">>, <<"room:lobby">>, click, #{id => 7}]},
     {"200 rows", lists:map(Row, lists:seq(1, 200))},
     {"an object with 1000 keys", maps:from_list([{integer_to_binary(N), N} || N <- lists:seq(1, 1000)])},
     {"1000 integers", lists:seq(100000, 100999)},
     {"1000 prices", [N / 100 || N <- lists:seq(640000, 640999)]},
     {"1000 floats", [math:sqrt(N) || N <- lists:seq(1001, 2000)]},
     {"a Russian text", binary:copy(<<"Сборка снова зелёная, всем спасибо. "/utf8>>, 200)},
     {"HTML with escapes", binary:copy(<<"<a href=\"/products/7\">Edit</a>\n">>, 300)},
     {"100 KB of Base64", binary:copy(<<"SGVybW9k">>, 12500)}].

-spec judge({string(), term()}) -> [bench_goals:miss()].
judge({Name, Term}) ->
    Text = iolist_to_binary(json:encode(Term)),
    ok = file:write_file("text", Text),
    Count = ?BYTES_IN_ROUND div byte_size(Text),
    Ours = fun() -> list_to_float(os:cmd("./parse text " ++ integer_to_list(Count))) end,
    Ratios = lists:sort([Ours() / decode_us(Text, Count) || _ <- lists:seq(1, ?ROUNDS)]),
    bench_goals:row(Name, lists:nth(?ROUNDS div 2 + 1, Ratios), [{limit, at_most, 1}, {target, at_most, 0.5}]).

-spec decode_us(binary(), pos_integer()) -> float().
decode_us(Text, Count) ->
    {Before, _} = statistics(runtime),
    decode(Text, Count),
    {After, _} = statistics(runtime),
    1000 * (After - Before) / Count.

-spec decode(binary(), non_neg_integer()) -> ok.
decode(_, 0) -> ok;
decode(Text, Count) -> _ = json:decode(Text), decode(Text, Count - 1).
