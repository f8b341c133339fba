%% A function that walks a whole list uses a comprehension or an accumulator. With body recursion, --eval-depth would limit the length of the list.
-module(lists).
-export([all/2, any/2, append/2, delete/2, dropwhile/2, duplicate/2, filter/2, filtermap/2, flatmap/2, flatten/1, foldl/3, foldr/3,
         foreach/2, join/2, last/1, map/2, mapfoldl/3, max/1, min/1, nth/2, partition/2, seq/2,
         seq/3, sort/2, split/2, splitwith/2, sublist/2, sum/1, takewhile/2, uniq/1, zip/2, zipwith/3]).

all(P, L) when is_function(P, 1), is_list(L) -> all_of(P, L).
all_of(P, [H | T]) -> case P(H) of true -> all_of(P, T); false -> false end;
all_of(_, []) -> true.

any(P, L) when is_function(P, 1), is_list(L) -> any_of(P, L).
any_of(P, [H | T]) -> case P(H) of true -> true; false -> any_of(P, T) end;
any_of(_, []) -> false.

append(A, B) -> A ++ B.

delete(X, L) when is_list(L) -> delete(X, L, []).
delete(X, [X | T], Acc) -> lists:reverse(Acc, T);
delete(X, [H | T], Acc) -> delete(X, T, [H | Acc]);
delete(_, [], Acc) -> lists:reverse(Acc).

dropwhile(P, L) when is_function(P, 1), is_list(L) -> dropped(P, L).
dropped(P, [H | T] = L) -> case P(H) of true -> dropped(P, T); false -> L end;
dropped(_, []) -> [].

duplicate(N, X) when is_integer(N), N >= 0 -> duplicate(N, X, []).
duplicate(0, _, Acc) -> Acc;
duplicate(N, X, Acc) -> duplicate(N - 1, X, [X | Acc]).

filter(P, L) when is_function(P, 1), is_list(L) -> [X || X <- L, P(X)].

filtermap(F, L) when is_function(F, 1), is_list(L) -> filtermap(F, L, []).
filtermap(F, [H | T], Acc) ->
    case F(H) of
        true -> filtermap(F, T, [H | Acc]);
        {true, V} -> filtermap(F, T, [V | Acc]);
        false -> filtermap(F, T, Acc)
    end;
filtermap(_, [], Acc) -> lists:reverse(Acc).

flatmap(F, L) when is_function(F, 1), is_list(L) -> [Y || X <- L, Y <- F(X)].

flatten(L) when is_list(L) -> lists:reverse(flat_onto(L, [])).
flat_onto([H | T], Acc) when is_list(H) -> flat_onto(T, flat_onto(H, Acc));
flat_onto([H | T], Acc) -> flat_onto(T, [H | Acc]);
flat_onto([], Acc) -> Acc.

foldl(F, Acc, L) when is_function(F, 2), is_list(L) -> fold(F, Acc, L).
fold(F, Acc, [H | T]) -> fold(F, F(H, Acc), T);
fold(_, Acc, []) -> Acc.

foldr(F, Acc, L) when is_function(F, 2), is_list(L) -> fold(F, Acc, lists:reverse(L)).

foreach(F, L) when is_function(F, 1), is_list(L) -> each(F, L).
each(F, [H | T]) -> F(H), each(F, T);
each(_, []) -> ok.

join(_, []) -> [];
join(Sep, [H | T]) -> [H | [Y || X <- T, Y <- [Sep, X]]].

last([X]) -> X;
last([_ | T]) -> last(T).

map(F, L) when is_function(F, 1), is_list(L) -> [F(X) || X <- L].

mapfoldl(F, Acc, L) when is_function(F, 2), is_list(L) -> map_and_fold(F, Acc, L, []).
map_and_fold(F, Acc, [H | T], Vs) -> {V, Next} = F(H, Acc), map_and_fold(F, Next, T, [V | Vs]);
map_and_fold(_, Acc, [], Vs) -> {lists:reverse(Vs), Acc}.

max([H | T]) -> foldl(fun(X, M) when X > M -> X; (_, M) -> M end, H, T).
min([H | T]) -> foldl(fun(X, M) when X < M -> X; (_, M) -> M end, H, T).

nth(1, [H | _]) -> H;
nth(N, [_ | T]) when N > 1 -> nth(N - 1, T).

partition(P, L) when is_function(P, 1), is_list(L) -> partition(P, L, [], []).
partition(P, [H | T], A, B) ->
    case P(H) of
        true -> partition(P, T, [H | A], B);
        false -> partition(P, T, A, [H | B])
    end;
partition(_, [], A, B) -> {lists:reverse(A), lists:reverse(B)}.

seq(A, B) when is_integer(A), is_integer(B), A - 1 =< B -> '$eval':seq(A, B, 1).
seq(A, B, S) when is_integer(A), is_integer(B), is_integer(S), (S > 0 andalso A - S =< B orelse S < 0 andalso A - S >= B) -> '$eval':seq(A, B, S).

%% If the fun can be sent, the calling node sorts the list. Elements that the fun treats as equal then come in OTP's order.
sort(F, L) when is_function(F, 2), is_list(L) ->
    case '$eval':travels(F) of
        true -> '$eval':next_door(lists, sort, [F, L]);
        false -> merge_all(F, [[X] || X <- L])
    end.
merge_all(_, []) -> [];
merge_all(_, [L]) -> L;
merge_all(F, Ls) -> merge_all(F, merge_pairs(F, Ls, [])).
merge_pairs(F, [A, B | T], Acc) -> merge_pairs(F, T, [merge(F, A, B, []) | Acc]);
merge_pairs(_, L, Acc) -> lists:reverse(Acc, L).
merge(F, [A | As] = L, [B | Bs] = R, Acc) ->
    case F(A, B) of
        true -> merge(F, As, R, [A | Acc]);
        false -> merge(F, L, Bs, [B | Acc])
    end;
merge(_, [], R, Acc) -> lists:reverse(Acc, R);
merge(_, L, [], Acc) -> lists:reverse(Acc, L).

split(N, L) when is_integer(N), N >= 0, is_list(L) -> split(N, L, [], L).
split(0, L, Acc, _) -> {lists:reverse(Acc), L};
split(N, [H | T], Acc, All) -> split(N - 1, T, [H | Acc], All);
split(N, [], Acc, All) -> '$eval':next_door(lists, split, [N + length(Acc), All]).

splitwith(P, L) when is_function(P, 1), is_list(L) -> splitwith(P, L, []).
splitwith(P, [H | T] = L, Acc) ->
    case P(H) of
        true -> splitwith(P, T, [H | Acc]);
        false -> {lists:reverse(Acc), L}
    end;
splitwith(_, [], Acc) -> {lists:reverse(Acc), []}.

sublist(L, N) when is_integer(N), N >= 0, is_list(L) -> sub(L, N, []).
sub([H | T], N, Acc) when N > 0 -> sub(T, N - 1, [H | Acc]);
sub(_, _, Acc) -> lists:reverse(Acc).

sum(L) when is_list(L) -> foldl(fun(X, S) -> S + X end, 0, L).

takewhile(P, L) when is_function(P, 1), is_list(L) -> element(1, splitwith(P, L)).

uniq(L) when is_list(L) -> uniq(L, #{}, []).
uniq([H | T], Seen, Acc) when is_map_key(H, Seen) -> uniq(T, Seen, Acc);
uniq([H | T], Seen, Acc) -> uniq(T, Seen#{H => true}, [H | Acc]);
uniq([], _, Acc) -> lists:reverse(Acc).

zip(A, B) when length(A) =:= length(B) -> zip_on(A, B, []).
zip_on([A | As], [B | Bs], Acc) -> zip_on(As, Bs, [{A, B} | Acc]);
zip_on([], [], Acc) -> lists:reverse(Acc).
zipwith(F, A, B) when is_function(F, 2), length(A) =:= length(B) -> [F(X, Y) || {X, Y} <- zip(A, B)].
