%% The Erlang module for the NIFs in module/bench_nif.c.
-module(bench_nif).
-export([empty/0, echo/1, crash/0, bcrypt/0, photo/0, thumbnail/1, fill/0, cpu_ns/1]).
-export([all_items/0, get_item/0, get_items/2, insert_order/0]).
-on_load(load/0).
-nifs([empty/0, echo/1, crash/0, bcrypt/0, photo/0, thumbnail/1, fill/0, cpu_ns/1, prepare/1,
       parameter_count/1, bind/3, columns/1, rows/1, in_transaction/0, changes/0]).

-spec load() -> ok | {error, term()}.
load() -> erlang:load_nif(os:getenv("HOME") ++ "/bench_nif", 0).

-spec all_items() -> [[term()]].
all_items() -> query(<<"select * from items where id > ?">>, [0]).

-spec get_item() -> [[term()]].
get_item() -> [[7, _, _]] = query(<<"select * from items where id = ?">>, [7]).

-spec get_items(pos_integer(), pos_integer()) -> ok.
get_items(Processes, Each) ->
    Get = fun() -> lists:foreach(fun(_) -> get_item() end, lists:seq(1, Each)) end,
    lists:foreach(fun({_, Monitor}) -> receive {'DOWN', Monitor, _, _, Why} -> normal = Why end end,
                  [spawn_monitor(Get) || _ <- lists:seq(1, Processes)]).

-spec insert_order() -> 1.
insert_order() ->
    [[_]] = query(<<"insert into orders values (null, ?, ?, ?, ?, ?) returning id">>, [1, 2, 3, 4, 5]),
    1 = changes().

%% Makes the calls that Ecto makes through exqlite. Like Ecto, it leaves the statement to the garbage collector.
-spec query(binary(), [integer()]) -> [[term()]].
query(Sql, Parameters) ->
    Statement = prepare(Sql),
    Positions = lists:seq(1, parameter_count(Statement)),
    lists:foreach(fun({At, Value}) -> 0 = bind(Statement, At, Value) end, lists:zip(Positions, Parameters)),
    [_ | _] = columns(Statement),
    Rows = rows(Statement),
    false = in_transaction(),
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

-spec bind(reference(), pos_integer(), integer()) -> integer().
bind(_, _, _) -> erlang:nif_error(not_loaded).

-spec rows(reference()) -> [[term()]].
rows(_) -> erlang:nif_error(not_loaded).

-spec parameter_count(reference()) -> integer().
parameter_count(_) -> erlang:nif_error(not_loaded).

-spec columns(reference()) -> [binary()].
columns(_) -> erlang:nif_error(not_loaded).

-spec in_transaction() -> boolean().
in_transaction() -> erlang:nif_error(not_loaded).

-spec changes() -> integer().
changes() -> erlang:nif_error(not_loaded).

-spec cpu_ns(OsPid :: integer()) -> integer().
cpu_ns(_) -> erlang:nif_error(not_loaded).
