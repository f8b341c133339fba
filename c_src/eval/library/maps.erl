-module(maps).
-export([filter/2, fold/3, foreach/2, map/2, merge_with/3, take/2, update_with/3, update_with/4, with/2, without/2]).

filter(P, M) when is_function(P, 2), is_map(M) -> maps:from_list([{K, V} || {K, V} <- maps:to_list(M), case P(K, V) of true -> true; false -> false end]).
fold(F, Acc, M) when is_function(F, 3), is_map(M) -> lists:foldl(fun({K, V}, A) -> F(K, V, A) end, Acc, maps:to_list(M)).
foreach(F, M) when is_function(F, 2), is_map(M) -> lists:foreach(fun({K, V}) -> F(K, V) end, maps:to_list(M)).
map(F, M) when is_function(F, 2), is_map(M) -> maps:from_list([{K, F(K, V)} || {K, V} <- maps:to_list(M)]).
merge_with(F, A, B) when is_function(F, 3), map_size(A) < map_size(B) -> merge_with(fun(K, InB, InA) -> F(K, InA, InB) end, B, A);
merge_with(F, A, B) when is_function(F, 3), is_map(A), is_map(B) ->
    fold(fun(K, V, Acc) ->
                 case Acc of
                     #{K := Old} -> Acc#{K := F(K, Old, V)};
                     #{} -> Acc#{K => V}
                 end
         end, A, B).
take(K, M) when is_map(M) ->
    case maps:find(K, M) of
        {ok, V} -> {V, maps:remove(K, M)};
        error -> error
    end.
update_with(K, F, M) when is_function(F, 1), is_map_key(K, M) -> M#{K := F(maps:get(K, M))}.
update_with(K, F, Init, M) when is_function(F, 1), is_map(M) ->
    case maps:find(K, M) of
        {ok, V} -> M#{K := F(V)};
        error -> M#{K => Init}
    end.
with(Keys, M) when is_list(Keys), is_map(M) -> maps:from_list([{K, maps:get(K, M)} || K <- Keys, is_map_key(K, M)]).
without(Keys, M) when is_list(Keys), is_map(M) -> lists:foldl(fun maps:remove/2, M, Keys).
