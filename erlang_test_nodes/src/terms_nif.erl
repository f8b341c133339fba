%% The module of c_src/nif_terms/terms_nif.c.
-module(terms_nif).
-export([load/1, facts/2]).

-spec load(file:filename()) -> ok | {error, {atom(), string()}}.
load(Path) -> erlang:load_nif(Path, 0).

-spec facts(term(), term()) -> map().
facts(_, _) -> erlang:nif_error(not_loaded).
