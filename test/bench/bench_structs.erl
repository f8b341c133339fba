%% The benchmark `structs' sends Ecto-like structs to this BEAM, from Hermod and from a gen_server on a
%% second BEAM. The receivers compare each struct with the original.
-module(bench_structs).
-export([run/0]).

-define(PATIENCE, 120000).
-define(DELIVERIES, 5000).
-define(REPLIES, 100).
-define(TURNS_IN_ROUND, 3).

-type side() :: {node(), OsPid :: string()}.
-type figures() :: #{atom() => number()}.

-spec run() -> [bench_goals:miss()].
run() ->
    Commands = [os:getenv("BENCH_START_HERMOD") ++ " --hidden --load \"$HOME/bench_structs.so\"",
                os:getenv("BENCH_START_BEAM") ++ " -hidden"],
    Started = lists:map(fun bench_load:start_command/1, Commands),
    [Hermod, {BeamNode, _} = Beam] = [{Node, OsPid} || {_, Node, _, OsPid} <- Started],
    [{ok, _} = erpc:call(BeamNode, gen_server, start, [{local, Name}, bench_structs_server, [], []])
     || Name <- [pubsub, ?MODULE]],
    Turns = ?TURNS_IN_ROUND * list_to_integer(os:getenv("BENCH_ROUNDS")),
    Missed = [bench_load:rows(Turns, Title, fun(Side) -> turn(Work, Side) end, Hermod, Beam, rows(Target))
              || {Title, Work, Target} <- jobs()],
    [bench_load:stop_node(Node, Port, OsPid) || {_, Node, Port, OsPid} <- Started],
    lists:append(Missed).

-spec jobs() -> [{string(), fun((side()) -> figures()), TimeTarget :: number()}].
jobs() ->
    [{"a struct to 100 subscribers, for each delivery", fun(Side) -> publish(Side, 100) end, 0.8},
     {"a struct to 1000 subscribers, for each delivery", fun(Side) -> publish(Side, 1000) end, 0.9},
     {"a stream of structs from a server, for each struct", fun stream/1, 1},
     {"a reply with 100 structs", fun replies/1, 0.75}].

%% Hermod sends the node names of a control message as text, so a long host name adds bytes.
-spec rows(number()) -> [{atom(), string(), [bench_goals:goal()]}].
rows(TimeTarget) ->
    [{us, "us", [{target, at_most, TimeTarget}]}, {cpu_us, "us CPU", []},
     {bytes, "bytes", [{limit, at_most, 1.3}, {target, at_most, 1.05}]}].

%% Uses a new process, so that each turn starts with the same heap. Its subscribers exit with it.
-spec turn(fun((side()) -> figures()), side()) -> figures().
turn(Work, Side) ->
    {_, Monitor} = spawn_monitor(fun() -> exit({measured, Work(Side)}) end),
    receive
        {'DOWN', Monitor, _, _, {measured, Figures}} -> Figures;
        {'DOWN', Monitor, _, _, Reason} -> exit(Reason)
    end.

%% ---- the jobs ----

%% The next publication follows when all subscribers have the last one.
-spec publish(side(), pos_integer()) -> figures().
publish({Node, _} = Side, Subscribers) ->
    Topic = integer_to_binary(erlang:unique_integer([positive])),
    Message = #{'__struct__' => 'Elixir.Phoenix.Socket.Broadcast', topic => <<"orders:42">>,
                event => <<"updated">>, payload => order(1)},
    Publisher = self(),
    repeat(Subscribers, fun() ->
        Pid = spawn_link(fun() -> subscriber(Publisher, Message) end),
        ok = gen_server:call({pubsub, Node}, {subscribe, Topic, Pid}, ?PATIENCE)
    end),
    measure(Side, ?DELIVERIES div Subscribers, Subscribers, fun() ->
        gen_server:cast({pubsub, Node}, {publish, Topic, Message}),
        repeat(Subscribers, fun() -> received = next_message() end)
    end).

-spec subscriber(pid(), map()) -> no_return().
subscriber(Publisher, Message) ->
    receive Got -> Message = Got end,
    Publisher ! received,
    subscriber(Publisher, Message).

-spec stream(side()) -> figures().
stream({Node, _} = Side) ->
    Order = order(1),
    ok = gen_server:call({?MODULE, Node}, {keep, Order}, ?PATIENCE),
    measure(Side, 1, ?DELIVERIES, fun() ->
        Request = gen_server:send_request({?MODULE, Node}, {stream, ?DELIVERIES}),
        repeat(?DELIVERIES, fun() -> {_, Order} = next_message() end),
        {reply, ok} = gen_server:receive_response(Request, ?PATIENCE)
    end).

-spec replies(side()) -> figures().
replies({Node, _} = Side) ->
    Orders = lists:map(fun order/1, lists:seq(1, 100)),
    ok = gen_server:call({?MODULE, Node}, {keep, Orders}, ?PATIENCE),
    measure(Side, ?REPLIES, 1, fun() -> Orders = gen_server:call({?MODULE, Node}, get, ?PATIENCE) end).

%% ---- measuring ----

%% One further step comes first, as a warm-up.
-spec measure(side(), pos_integer(), pos_integer(), fun(() -> term())) -> figures().
measure({Node, OsPid}, Steps, MessagesInStep, Step) ->
    Step(),
    Count = Steps * MessagesInStep,
    Before = received_bytes(Node),
    #{rate := Rate} = Figures = bench_load:measure(OsPid, Count, fun() -> repeat(Steps, Step), #{} end),
    Figures#{us => 1.0e6 / Rate, bytes => (received_bytes(Node) - Before) / Count}.

%% A TLS connection has no port of its own in dist_ctrl, so it is counted with all input of the VM.
-spec received_bytes(node()) -> non_neg_integer().
received_bytes(Node) ->
    case lists:keyfind(Node, 1, erlang:system_info(dist_ctrl)) of
        {_, Port} when is_port(Port) -> {ok, [{recv_oct, Bytes}]} = inet:getstat(Port, [recv_oct]);
        {_, _} -> {{input, Bytes}, _} = erlang:statistics(io)
    end,
    Bytes.

-spec next_message() -> term().
next_message() -> receive Message -> Message after ?PATIENCE -> exit(lost) end.

-spec repeat(non_neg_integer(), fun(() -> term())) -> ok.
repeat(0, _) -> ok;
repeat(Count, Fun) -> Fun(), repeat(Count - 1, Fun).

%% ---- the data ----

-spec order(pos_integer()) -> map().
order(Id) ->
    Schema = 'Elixir.Shop.Sales.Order',
    #{'__struct__' => Schema,
      '__meta__' => #{'__struct__' => 'Elixir.Ecto.Schema.Metadata', state => loaded, prefix => nil,
                      source => <<"orders">>, context => nil, schema => Schema},
      id => Id, number => integer_to_binary(2024000000 + Id), email => <<"jane.doe@example.com">>,
      status => element(1 + Id rem 3, {open, shipped, cancelled}), paid => Id rem 2 =:= 0,
      total => #{'__struct__' => 'Elixir.Decimal', sign => 1, coef => 499 * Id, exp => -2},
      currency => <<"EUR">>, discount => nil, note => <<"Please leave it at the door.">>,
      street => <<"Lindenstrasse 112 b">>, city => <<"Frankfurt">>, country => <<"DE">>,
      quantity => 1 + Id rem 9, weight => Id / 4, customer_id => 977 * Id,
      customer => #{'__struct__' => 'Elixir.Ecto.Association.NotLoaded', '__field__' => customer,
                    '__owner__' => Schema, '__cardinality__' => one},
      inserted_at => date_time(Id), updated_at => date_time(Id + 1)}.

-spec date_time(pos_integer()) -> map().
date_time(Number) ->
    #{'__struct__' => 'Elixir.DateTime', calendar => 'Elixir.Calendar.ISO', year => 2024, month => 5,
      day => 1 + Number rem 28, hour => 12, minute => 30, second => Number rem 60,
      microsecond => {9001 * Number, 6}, std_offset => 0, utc_offset => 0,
      time_zone => <<"Etc/UTC">>, zone_abbr => <<"UTC">>}.
