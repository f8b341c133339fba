%% With a seed, the numbers are those that the calling node generates from it.
-module(rand).
-export([seed/1, seed/2, export_seed/0, uniform/0, uniform/1, uniform_real/0, normal/0, normal/2, bytes/1]).
seed(Algorithm, Seed) -> State = rand:seed_s(Algorithm, Seed), put(rand_seed, State), State.
seed(Algorithm) -> State = '$here':random(rand, seed, [Algorithm]), put(rand_seed, State), State.
export_seed() -> case get(rand_seed) of {#{type := Algorithm}, State} -> {Algorithm, State}; _ -> undefined end.
uniform() ->
    case get(rand_seed) of
        undefined -> '$eval':random_float();
        State -> next(rand:uniform_s(State))
    end.
uniform_real() -> uniform().
uniform(N) when is_integer(N), N >= 1 ->
    case get(rand_seed) of
        undefined -> trunc('$eval':random_float() * N) + 1;
        State -> next(rand:uniform_s(N, State))
    end.
next({V, State}) -> put(rand_seed, State), V.
normal() -> '$here':random(rand, normal, []).
normal(Mean, Variance) -> '$here':random(rand, normal, [Mean, Variance]).
bytes(N) -> '$here':random(rand, bytes, [N]).
