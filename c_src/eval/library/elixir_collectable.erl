%% `for ... into:' expands to these calls if the compiler does not know the type of the collection.
-module('Elixir.Collectable').
-export([into/1]).
into([]) -> {[], fun(Acc, {cont, X}) -> [X | Acc]; (Acc, done) -> lists:reverse(Acc); (_, halt) -> ok end};
into(B) when is_binary(B) ->
    {[], fun(Acc, {cont, X}) when is_binary(X) -> [X | Acc]; (Acc, done) -> iolist_to_binary([B | lists:reverse(Acc)]); (_, halt) -> ok end};
into(#{'__struct__' := 'Elixir.MapSet'} = S) ->
    {S, fun(Acc, {cont, X}) -> 'Elixir.MapSet':put(Acc, X); (Acc, done) -> Acc; (_, halt) -> ok end};
into(M) when is_map(M), not is_map_key('__struct__', M) ->
    {M, fun(Acc, {cont, {K, V}}) -> Acc#{K => V}; (Acc, done) -> Acc; (_, halt) -> ok end}.
