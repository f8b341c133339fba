%% The Erlang module for the NIFs in module/bench_nif.c.
-module(bench_nif).
-export([empty/0, echo/1, crash/0, bcrypt/0, photo/0, thumbnail/1, fill/0, query/2]).
-on_load(load/0).
-nifs([empty/0, echo/1, crash/0, bcrypt/0, photo/0, thumbnail/1, fill/0, prepare/1, bind/2, rows/1, release/1]).

-spec load() -> ok | {error, term()}.
load() -> erlang:load_nif(os:getenv("HOME") ++ "/bench_nif", 0).

%% Runs a statement with one integer parameter.
-spec query(binary(), integer()) -> [[term()]].
query(Sql, Parameter) ->
    Statement = prepare(Sql),
    0 = bind(Statement, Parameter),
    Rows = rows(Statement),
    ok = release(Statement),
    Rows.

-spec empty() -> ok.
empty() -> erlang:nif_error(not_loaded).

-spec echo(Term) -> Term.
echo(_) -> erlang:nif_error(not_loaded).

-spec crash() -> ok.
crash() -> erlang:nif_error(not_loaded).

-spec bcrypt() -> binary().
bcrypt() -> erlang:nif_error(not_loaded).

-spec photo() -> binary().
photo() -> erlang:nif_error(not_loaded).

-spec thumbnail(binary()) -> binary().
thumbnail(_) -> erlang:nif_error(not_loaded).

-spec fill() -> ok.
fill() -> erlang:nif_error(not_loaded).

-spec prepare(binary()) -> reference().
prepare(_) -> erlang:nif_error(not_loaded).

-spec bind(reference(), integer()) -> integer().
bind(_, _) -> erlang:nif_error(not_loaded).

-spec rows(reference()) -> [[term()]].
rows(_) -> erlang:nif_error(not_loaded).

-spec release(reference()) -> ok.
release(_) -> erlang:nif_error(not_loaded).
