%% The module of c_src/attempts_nif.c.
-module(attempts_nif).
-export([load/1, here/1, in_thread/1, of_constructor/0, tmpdir/0]).

-spec load(file:filename()) -> ok | {error, {atom(), string()}}.
load(Path) -> erlang:load_nif(Path, 0).

-spec here(binary()) -> binary().
here(_) -> erlang:nif_error(not_loaded).

-spec in_thread(binary()) -> binary().
in_thread(_) -> erlang:nif_error(not_loaded).

-spec of_constructor() -> binary().
of_constructor() -> erlang:nif_error(not_loaded).

-spec tmpdir() -> binary().
tmpdir() -> erlang:nif_error(not_loaded).
