%% Data as applications have it, for the benchmark `ei'. ei/records.h lists the fields that the servers read.
-module(bench_ei_data).
-export([make/1]).

-define(DECIMAL_KEYS, [sign, coef, exp]).
-define(TIME_KEYS, [year, month, day, hour, minute, second]).
-define(ORDER_KEYS, [id, number, email, currency, total, tax, discount, note, paid, paid_at,
                     customer_id, inserted_at, updated_at]).
-define(EVENT_KEYS, [id, type, actor, login, avatar_url, timestamp, title, body, labels, public,
                     score, retries]).
-define(NOW_MS, 1790000000000).

-type kind() :: orders | samples | events | table | stamps.

%% Returns the same data on each call, and the sum that a server has to answer.
-spec make(kind()) -> {term(), float()}.
make(Kind) ->
    _ = rand:seed(exsss, 1),
    {Data, Sum} = generate(Kind),
    {Data, float(Sum)}.

-spec generate(kind()) -> {term(), number()}.
generate(orders) ->
    Orders = [order(N) || N <- lists:seq(1, 1000)],
    {Orders, sum(Orders, ?ORDER_KEYS ++ ?DECIMAL_KEYS ++ ?TIME_KEYS)};
generate(samples) ->
    Samples = [sample() || _ <- lists:seq(1, 1000)],
    {Samples, sum(Samples, maps:keys(hd(Samples)))};
generate(events) ->
    Events = [event(N) || N <- lists:seq(1, 1000)],
    {Events, sum(Events, [atom_to_binary(Key) || Key <- ?EVENT_KEYS])};
generate(table) ->
    Table = maps:from_list([{7 * N, up_to(1000)} || N <- lists:seq(1, 20000)]),
    {Table, lists:sum(maps:keys(Table) ++ maps:values(Table))};
generate(stamps) ->
    Stamps = [?NOW_MS + up_to(1000000) || _ <- lists:seq(1, 5000)],
    {Stamps, lists:sum(Stamps)}.

-spec sum(term(), [atom() | binary()]) -> number().
sum(List, Keys) when is_list(List) -> lists:sum([sum(Element, Keys) || Element <- List]);
sum(#{} = Map, Keys) -> sum(maps:values(maps:with(Keys, Map)), Keys);
sum(true, _) -> 1;
sum(Atom, _) when is_atom(Atom) -> 0;
sum(Text, _) when is_binary(Text) -> byte_size(Text);
sum(Number, _) -> Number.

%% ---- a struct as Ecto loads it ----

-spec order(pos_integer()) -> map().
order(Id) ->
    Meta = #{'__struct__' => 'Elixir.Ecto.Schema.Metadata', state => loaded, source => <<"orders">>,
             prefix => nil, context => nil, schema => 'Elixir.Shop.Sales.Order'},
    #{'__struct__' => 'Elixir.Shop.Sales.Order', '__meta__' => Meta, id => Id,
      number => text(10, 10), email => text(12, 30), currency => <<"EUR">>,
      status => one_of([open, shipped, cancelled]), total => decimal(), tax => decimal(),
      discount => one_of([nil, decimal()]), note => one_of([nil, text(5, 120)]),
      paid => one_of([true, false]), paid_at => one_of([nil, date_time()]),
      customer_id => up_to(100000), customer => not_loaded(customer, one),
      items => not_loaded(items, many), inserted_at => date_time(), updated_at => date_time()}.

-spec decimal() -> map().
decimal() -> #{'__struct__' => 'Elixir.Decimal', sign => 1, coef => up_to(up_to(50000)), exp => -2}.

-spec date_time() -> map().
date_time() ->
    #{'__struct__' => 'Elixir.DateTime', calendar => 'Elixir.Calendar.ISO', year => 2020 + up_to(6),
      month => up_to(12), day => up_to(28), hour => up_to(23), minute => up_to(59),
      second => up_to(59), microsecond => {up_to(999999), 6}, std_offset => 0, utc_offset => 0,
      time_zone => <<"Etc/UTC">>, zone_abbr => <<"UTC">>}.

-spec not_loaded(atom(), one | many) -> map().
not_loaded(Field, Cardinality) ->
    #{'__struct__' => 'Elixir.Ecto.Association.NotLoaded', '__field__' => Field,
      '__owner__' => 'Elixir.Shop.Sales.Order', '__cardinality__' => Cardinality}.

%% ---- a map of 50 keys ----

-spec sample() -> map().
sample() ->
    maps:from_list([{list_to_atom(lists:concat([Gauge, "_", Key])), Value}
                    || Gauge <- [cpu, memory, disk, network, temperature], {Key, Value} <- gauge()]).

-spec gauge() -> [{atom(), term()}].
gauge() ->
    [{count, up_to(999)}, {errors, up_to(9)}, {limit, 5000}, {unit, text(1, 6)}, {alarm, up_to(9) =:= 1}
     | [{Key, up_to(999) / 4} || Key <- [min, max, mean, p50, p99]]].

%% ---- decoded JSON ----

-spec event(pos_integer()) -> map().
event(Number) ->
    Actor = object([{id, up_to(999999)}, {login, text(4, 12)}, {avatar_url, text(40, 50)},
                    {url, text(30, 40)}, {site_admin, false}]),
    Repo = object([{id, up_to(999999)}, {name, text(8, 30)}, {url, text(30, 60)}]),
    Context = object([{ip, text(9, 15)}, {locale, <<"en">>}, {user_agent, text(30, 60)}]),
    Optional = [{title, text(10, 60)}, {body, one_of([nil, text(20, 200)])},
                {labels, [text(3, 9) || _ <- lists:seq(1, up_to(4))]}, {score, up_to(99) / 2},
                {retries, up_to(5)}, {context, Context}],
    object([{id, text(36, 36)}, {type, text(4, 16)}, {timestamp, ?NOW_MS + Number},
            {public, one_of([true, false])}, {created_at, text(20, 20)}, {actor, Actor}, {repo, Repo}
            | [Pair || Pair <- Optional, up_to(3) > 1]]).

-spec object([{atom(), term()}]) -> map().
object(Pairs) -> maps:from_list([{atom_to_binary(Key), Value} || {Key, Value} <- Pairs]).

%% ---- random values ----

-spec up_to(pos_integer()) -> pos_integer().
up_to(Most) -> rand:uniform(Most).

-spec one_of([Value, ...]) -> Value.
one_of(Values) -> lists:nth(up_to(length(Values)), Values).

-spec text(pos_integer(), pos_integer()) -> binary().
text(Shortest, Longest) ->
    << <<($a - 1 + up_to(26))>> || _ <- lists:seq(1, one_of(lists:seq(Shortest, Longest))) >>.
