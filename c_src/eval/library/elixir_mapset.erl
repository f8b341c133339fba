%% The representation of a set depends on the release, so the calling node creates new sets.
-module('Elixir.MapSet').
-export([put/2, delete/2, 'member?'/2, size/1, to_list/1]).
put(#{map := M} = S, X) -> S#{map := M#{X => []}}.
delete(#{map := M} = S, X) -> S#{map := maps:remove(X, M)}.
'member?'(#{map := M}, X) -> is_map_key(X, M).
size(#{map := M}) -> map_size(M).
to_list(#{map := M}) -> maps:keys(M).
