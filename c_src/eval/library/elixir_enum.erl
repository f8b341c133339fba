%% Handles lists, maps, ranges and MapSets (enumerates in library.h). Other enumerables go to the calling node, and so do functions that are rarely called
%% in a loop.
-module('Elixir.Enum').
-export([to_list/1, map/2, each/2, reduce/2, reduce/3, filter/2, reject/2, sum/1, count/1, count/2, join/1, join/2, map_join/2, map_join/3,
         at/2, at/3, fetch/2, 'all?'/1, 'all?'/2, 'any?'/1, 'any?'/2, 'empty?'/1, 'member?'/2, '__in__'/2, find/2, find/3, find_index/2,
         find_value/2, find_value/3, take/2, drop/2, take_while/2, drop_while/2, split_with/2, split_while/2, slice/3, reverse/1,
         sort/1, sort/2, sort_by/2, sort_by/3, max/1, min/1, max_by/2, min_by/2, uniq/1, uniq_by/2, zip/2, with_index/1,
         with_index/2, group_by/2, group_by/3, frequencies/1, frequencies_by/2, flat_map/2, concat/1, concat/2, chunk_every/2, into/2, into/3,
         map_reduce/3, scan/2, scan/3, random/1, shuffle/1, take_random/2, reduce_while/3]).

-define(NEXT_DOOR(F, As), '$eval':next_door('Elixir.Enum', F, As)).

to_list(L) when is_list(L) -> L;
to_list(#{'__struct__' := 'Elixir.Range', first := A, last := B, step := S}) -> range(A, B, S);
to_list(#{'__struct__' := 'Elixir.MapSet', map := M}) -> maps:keys(M);
to_list(M) when is_map(M), not is_map_key('__struct__', M) -> maps:to_list(M).
range(A, B, S) when S > 0, A =< B; S < 0, A >= B -> '$eval':seq(A, B, S);
range(_, _, _) -> [].
true(false) -> false;
true(nil) -> false;
true(_) -> true.

map(E, F) when is_function(F, 1) -> [F(X) || X <- to_list(E)].
each(E, F) when is_function(F, 1) -> lists:foreach(F, to_list(E)).
reduce(E, F) when is_function(F, 2) ->
    case to_list(E) of
        [H | T] -> fold(T, H, F);
        [] -> ?NEXT_DOOR(reduce, [[], F])
    end.
reduce(#{'__struct__' := 'Elixir.Range', first := A, last := B, step := S}, Acc, F) when is_function(F, 2) -> reduce_range(A, B, S, Acc, F);
reduce(E, Acc, F) when is_function(F, 2) -> fold(to_list(E), Acc, F).
reduce_range(A, B, S, Acc, F) when S > 0, A =< B; S < 0, A >= B -> reduce_range(A + S, B, S, F(A, Acc), F);
reduce_range(_, _, _, Acc, _) -> Acc.
fold([H | T], Acc, F) -> fold(T, F(H, Acc), F);
fold([], Acc, _) -> Acc.
reduce_while(E, Acc, F) when is_function(F, 2) -> while(to_list(E), Acc, F).
while([H | T], Acc, F) ->
    case F(H, Acc) of
        {cont, New} -> while(T, New, F);
        {halt, New} -> New;
        {suspend, New} -> New
    end;
while([], Acc, _) -> Acc.
filter(E, F) when is_function(F, 1) -> [X || X <- to_list(E), true(F(X))].
reject(E, F) when is_function(F, 1) -> [X || X <- to_list(E), not true(F(X))].
sum(E) -> fold(to_list(E), 0, fun(X, A) -> X + A end).
count(#{'__struct__' := 'Elixir.Range', first := A, last := B, step := S}) when S > 0, A =< B; S < 0, A >= B -> (B - A) div S + 1;
count(#{'__struct__' := 'Elixir.MapSet', map := M}) -> map_size(M);
count(M) when is_map(M), not is_map_key('__struct__', M) -> map_size(M);
count(E) -> length(to_list(E)).
count(E, F) when is_function(F, 1) -> length(filter(E, F)).
join(E) -> join(E, <<>>).
join(E, Sep) when is_binary(Sep) -> map_join(E, Sep, fun(X) -> X end).
map_join(E, F) -> map_join(E, <<>>, F).
map_join(E, Sep, F) when is_binary(Sep), is_function(F, 1) -> iolist_to_binary(lists:join(Sep, ['Elixir.String.Chars':to_string(F(X)) || X <- to_list(E)])).
at(E, I) -> at(E, I, nil).
at(E, I, D) when is_integer(I) -> case fetch(E, I) of {ok, V} -> V; error -> D end.
fetch(E, I) when is_integer(I), I >= 0 -> nth(to_list(E), I);
fetch(E, I) when is_integer(I) -> nth(lists:reverse(to_list(E)), -I - 1).
nth([H | _], 0) -> {ok, H};
nth([_ | T], I) -> nth(T, I - 1);
nth([], _) -> error.
'all?'(E) -> lists:all(fun true/1, to_list(E)).
'all?'(E, F) when is_function(F, 1) -> lists:all(fun(X) -> true(F(X)) end, to_list(E)).
'any?'(E) -> lists:any(fun true/1, to_list(E)).
'any?'(E, F) when is_function(F, 1) -> lists:any(fun(X) -> true(F(X)) end, to_list(E)).
'empty?'(L) when is_list(L) -> L =:= [];
'empty?'(E) -> count(E) =:= 0.
%% Elixir 1.20 compiles `in' to this function.
'__in__'(X, E) -> 'member?'(E, X).
'member?'(#{'__struct__' := 'Elixir.MapSet', map := M}, X) -> is_map_key(X, M);
'member?'(#{'__struct__' := 'Elixir.Range', first := A, last := B, step := S}, X) when S > 0, A =< B; S < 0, A >= B ->
    is_integer(X) andalso X >= erlang:min(A, B) andalso X =< erlang:max(A, B) andalso (X - A) rem S =:= 0;
'member?'(M, X) when is_map(M), not is_map_key('__struct__', M) ->
    case X of
        {K, V} when map_get(K, M) =:= V -> true;
        _ -> false
    end;
'member?'(E, X) -> lists:member(X, to_list(E)).
find(E, F) -> find(E, nil, F).
find(E, D, F) when is_function(F, 1) -> find_in(to_list(E), D, F).
find_in([H | T], D, F) -> case true(F(H)) of true -> H; false -> find_in(T, D, F) end;
find_in([], D, _) -> D.
find_index(E, F) when is_function(F, 1) -> index(to_list(E), 0, F).
index([H | T], I, F) -> case true(F(H)) of true -> I; false -> index(T, I + 1, F) end;
index([], _, _) -> nil.
find_value(E, F) -> find_value(E, nil, F).
find_value(E, D, F) when is_function(F, 1) -> value_in(to_list(E), D, F).
value_in([H | T], D, F) -> V = F(H), case true(V) of true -> V; false -> value_in(T, D, F) end;
value_in([], D, _) -> D.
take(E, N) when is_integer(N), N >= 0 -> lists:sublist(to_list(E), N);
take(E, N) when is_integer(N) -> lists:reverse(lists:sublist(lists:reverse(to_list(E)), -N)).
drop(E, N) when is_integer(N), N >= 0 -> skip(to_list(E), N);
drop(E, N) when is_integer(N) -> lists:reverse(skip(lists:reverse(to_list(E)), -N)).
skip([_ | T], N) when N > 0 -> skip(T, N - 1);
skip(L, _) -> L.
take_while(E, F) when is_function(F, 1) -> lists:takewhile(fun(X) -> true(F(X)) end, to_list(E)).
drop_while(E, F) when is_function(F, 1) -> lists:dropwhile(fun(X) -> true(F(X)) end, to_list(E)).
split_with(E, F) when is_function(F, 1) -> lists:partition(fun(X) -> true(F(X)) end, to_list(E)).
split_while(E, F) when is_function(F, 1) -> lists:splitwith(fun(X) -> true(F(X)) end, to_list(E)).
slice(E, A, N) when is_integer(A), is_integer(N), A >= 0, N >= 0 -> lists:sublist(skip(to_list(E), A), N).
reverse(E) -> lists:reverse(to_list(E)).
sort(E) -> lists:sort(to_list(E)).
sort(E, asc) -> sort(E);
sort(E, desc) -> L = to_list(E), case '$eval':sort_down(0, L) of false -> ?NEXT_DOOR(sort, [L, desc]); Sorted -> Sorted end;
sort(E, F) when is_function(F, 2) -> lists:sort(F, to_list(E)).
sort_by(E, F) -> sort_by(E, F, asc).
sort_by(E, F, asc) when is_function(F, 1) -> [X || {_, X} <- lists:keysort(1, with_keys(E, F))];
sort_by(E, F, desc) when is_function(F, 1) -> [X || {_, X} <- '$eval':sort_down(1, with_keys(E, F))];
%% Sorts with a module's compare/2, or with a fun.
sort_by(E, F, By) when is_function(F, 1) -> [X || {_, X} <- '$eval':next_door('Elixir.List', keysort, [with_keys(E, F), 0, By])].
with_keys(E, F) -> [{F(X), X} || X <- to_list(E)].
max(E) -> best(max, to_list(E), fun erlang:'>='/2).
min(E) -> best(min, to_list(E), fun erlang:'=<'/2).
best(_, [H | T], Stays) -> fold(T, H, fun(X, Best) -> case Stays(Best, X) of true -> Best; false -> X end end);
best(F, [], _) -> ?NEXT_DOOR(F, [[]]).
max_by(E, F) when is_function(F, 1) -> best_by(max_by, with_keys(E, F), fun erlang:'>='/2).
min_by(E, F) when is_function(F, 1) -> best_by(min_by, with_keys(E, F), fun erlang:'=<'/2).
best_by(_, [H | T], Stays) -> element(2, fold(T, H, fun({K, _} = X, {Key, _} = Best) -> case Stays(Key, K) of true -> Best; false -> X end end));
best_by(F, [], _) -> ?NEXT_DOOR(F, [[], fun(X) -> X end]).
uniq(E) -> lists:uniq(to_list(E)).
uniq_by(E, F) when is_function(F, 1) -> uniq_by(to_list(E), F, #{}, []).
uniq_by([H | T], F, Seen, Acc) ->
    K = F(H),
    case Seen of
        #{K := _} -> uniq_by(T, F, Seen, Acc);
        #{} -> uniq_by(T, F, Seen#{K => true}, [H | Acc])
    end;
uniq_by([], _, _, Acc) -> lists:reverse(Acc).
zip(A, B) -> zip_lists(to_list(A), to_list(B), []).
zip_lists([A | As], [B | Bs], Acc) -> zip_lists(As, Bs, [{A, B} | Acc]);
zip_lists(_, _, Acc) -> lists:reverse(Acc).
with_index(E) -> with_index(E, 0).
with_index(E, F) when is_function(F, 2) -> [F(X, I) || {X, I} <- with_index(E, 0)];
with_index(E, I) when is_integer(I) -> number(to_list(E), I, []).
number([H | T], I, Acc) -> number(T, I + 1, [{H, I} | Acc]);
number([], _, Acc) -> lists:reverse(Acc).
group_by(E, F) when is_function(F, 1) -> group_by(E, F, fun(X) -> X end).
group_by(E, F, G) when is_function(F, 1), is_function(G, 1) ->
    fold(reverse(E), #{}, fun(X, M) -> K = F(X), V = G(X), case M of #{K := L} -> M#{K := [V | L]}; #{} -> M#{K => [V]} end end).
frequencies(E) -> tally(to_list(E), #{}).
tally([H | T], Counts) -> tally(T, Counts#{H => maps:get(H, Counts, 0) + 1});
tally([], Counts) -> Counts.
frequencies_by(E, F) when is_function(F, 1) -> fold(to_list(E), #{}, fun(X, M) -> K = F(X), case M of #{K := N} -> M#{K := N + 1}; #{} -> M#{K => 1} end end).
flat_map(E, F) when is_function(F, 1) -> [Y || X <- to_list(E), Y <- to_list(F(X))].
concat(E) -> [Y || X <- to_list(E), Y <- to_list(X)].
concat(A, B) -> to_list(A) ++ to_list(B).
chunk_every(E, N) when is_integer(N), N > 0 -> chunks(to_list(E), N, []).
chunks([], _, Acc) -> lists:reverse(Acc);
chunks(L, N, Acc) -> chunks(skip(L, N), N, [lists:sublist(L, N) | Acc]).
into(E, []) -> to_list(E);
into(E, #{'__struct__' := 'Elixir.MapSet'} = S) -> fold(to_list(E), S, fun(X, A) -> 'Elixir.MapSet':put(A, X) end);
into(E, M) when is_map(M), not is_map_key('__struct__', M) -> maps:merge(M, maps:from_list(to_list(E)));
into(E, C) -> ?NEXT_DOOR(into, [E, C]).
into(E, C, F) when is_function(F, 1) -> into(map(E, F), C).
map_reduce(E, Acc, F) when is_function(F, 2) -> lists:mapfoldl(F, Acc, to_list(E)).
scan(E, F) when is_function(F, 2) -> case to_list(E) of [] -> []; [H | T] -> [H | scan(T, H, F)] end.
scan(E, Acc, F) when is_function(F, 2) -> element(1, lists:mapfoldl(fun(X, A) -> New = F(X, A), {New, New} end, Acc, to_list(E))).
random(E) -> case to_list(E) of [] -> reduce([], fun erlang:max/2); L -> lists:nth(rand:uniform(length(L)), L) end.
%% The order for a given seed depends on the release, so with a seed the calling node shuffles.
shuffle(E) -> case get(rand_seed) of undefined -> mix(E); _ -> '$here':random('Elixir.Enum', shuffle, [to_list(E)]) end.
take_random(E, N) when is_integer(N), N >= 0 ->
    case get(rand_seed) of undefined -> lists:sublist(mix(E), N); _ -> '$here':random('Elixir.Enum', take_random, [to_list(E), N]) end.
mix(E) -> [X || {_, X} <- lists:keysort(1, [{rand:uniform(), X} || X <- to_list(E)])].
