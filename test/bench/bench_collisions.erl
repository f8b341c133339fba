%% Topics that collide in a hash without a secret, for the benchmark `scaling'.
%% term_hash/2 takes the topics' prefix, and returns their endings as the contents of JSON strings.
-module(bench_collisions).
-export([term_hash/2]).

-define(HM_TYPE_BINARY, 10).
-define(CHOICES, 64).

-type word() :: non_neg_integer().

%% The topics have the same hm_term_hash. It reads their size, a word with the prefix, two blocks and a last byte.
-spec term_hash(<<_:40>>, pos_integer()) -> [string()].
term_hash(Prefix, Count) when Count =< ?CHOICES * ?CHOICES ->
    <<Head:64>> = <<Prefix/binary, "one">>,
    Start = lists:foldl(fun mix/2, 0, [?HM_TYPE_BINARY, 8 + 2 * 16, Head]),
    [Firsts, Seconds] = [search(fun(Digits) -> block(State, Digits) end, ?CHOICES) || State <- [Start, 0]],
    lists:sublist(["one" ++ First ++ Second ++ "z" || First <- Firsts, Second <- Seconds], Count).

%% A block has 16 bytes, after which the hash's state is 0.
-spec block(word(), binary()) -> string() | false.
block(State, <<Word:64>> = Digits) ->
    Bytes = binary_to_list(<<Digits/binary, (mix(Word, State)):64>>),
    lists:all(fun(Byte) -> Byte > $* andalso Byte =< $~ andalso Byte =/= $\\ end, Bytes) andalso Bytes.

%% As in c_src/etf/equal.c.
-spec mix(word(), word()) -> word().
mix(Word, State) ->
    Product = (State bxor Word) * 16#9E3779B97F4A7C15 band 16#FFFFFFFFFFFFFFFF,
    Product bxor (Product bsr 29).

%% Tries numbers of eight digits until Count of them have given a text.
-spec search(fun((binary()) -> string() | false), pos_integer()) -> [string()].
search(Try, Count) -> search(Try, Count, 10000000).

-spec search(fun((binary()) -> string() | false), non_neg_integer(), pos_integer()) -> [string()].
search(_, 0, _) ->
    [];
search(Try, Count, Number) ->
    case Try(integer_to_binary(Number)) of
        false -> search(Try, Count, Number + 1);
        Text -> [Text | search(Try, Count - 1, Number + 1)]
    end.
