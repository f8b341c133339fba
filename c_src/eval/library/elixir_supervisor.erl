-module('Elixir.Supervisor').
-export([which_children/1, count_children/1]).
-shell_only([terminate_child/2, restart_child/2]).
which_children(S) -> 'Elixir.GenServer':call(S, which_children, infinity).
count_children(S) -> maps:from_list('Elixir.GenServer':call(S, count_children, infinity)).

-spec terminate_child(term(), term()) -> ok | {error, term()}.
terminate_child(Supervisor, Id) -> 'Elixir.GenServer':call(Supervisor, {terminate_child, Id}, infinity).
-spec restart_child(term(), term()) -> {ok, pid()} | {error, term()}.
restart_child(Supervisor, Id) -> 'Elixir.GenServer':call(Supervisor, {restart_child, Id}, infinity).
