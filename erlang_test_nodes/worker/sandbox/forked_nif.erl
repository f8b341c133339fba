%% The module of c_src/forked.c.
-module(forked_nif).
-export([load/1, act/1]).

-spec load(file:filename()) -> ok | {error, {atom(), string()}}.
load(Path) -> erlang:load_nif(Path, 0).

-spec act(binary()) -> integer().
act(_) -> erlang:nif_error(not_loaded).
