%% The rows of the benchmark `ei': the work, the right answers, and the goals.
-module(bench_ei_rows).
-export([rows/1, large/0, sum/1]).
-export_type([row/0, address/0, role/0]).

-define(PATIENCE_MS, 120000).
-define(CALLERS, 64).
-define(RECEIVERS, 1000).
-define(PROBE_PAUSE_MS, 8).

%% A server's name, a module of typed functions, or a client's port.
-type address() :: {atom(), node()} | {functions, {module(), node()}} | port().
%% Does a number of operations, and fails on a wrong answer. It may return {us, Time} as the time of one.
-type work() :: fun((address(), pos_integer()) -> term()).
%% `time' and `instructions' are multiples of ei's figure. A lone number is a target for the time, and a limit for the instructions.
%% `server_instructions' are multiples of what a server on the same Hermod node takes.
%% `floor' is a target, as a multiple of the time of ei/floor_node.c. With `beam', a BEAM is measured too.
%% With `sidecar', so is a sidecar of the calling VM. Its goals are multiples of ei's time.
-type goals() :: #{time => number() | [bench_goals:goal()], instructions => number() | [bench_goals:goal()],
                   server_instructions => [bench_goals:goal()], floor => number(), beam => true, sidecar => [bench_goals:goal()]}.
%% The rows of a cluster use other nodes, which bench_ei names in the persistent term bench_senders.
-type role() :: server | typed | own_main | client | cluster.
-type row() :: {Name :: atom(), OperationsInTurn :: pos_integer(), work(), goals()}.

-spec rows(role()) -> [row()].
rows(server) ->
    message_rows() ++ term_rows() ++ application_rows();
rows(typed) ->
    Users = users(),
    Megabyte = binary:copy(<<0>>, 1 bsl 20),
    [{typed_structs_in, 10, ask(read_structs, Users, sum(Users)), #{time => bounds(1.35, 1), instructions => bounds(1.5, 1)}},
     {typed_structs_out, 10, ask(put_structs, length(Users), Users), #{time => 1.2, instructions => 1.2}},
     {typed_megabyte_in, 30, ask(ignore, Megabyte, ok), #{floor => 1.1, server_instructions => bounds(1.15, 1)}},
     {typed_megabyte_out, 30, ask(megabyte, [], Megabyte), #{time => 1.2}}];
rows(own_main) ->
    [{megabyte_own_main, 30, ask(megabyte, [], binary:copy(<<0>>, 1 bsl 20)), #{time => 1.2}}];
rows(client) ->
    persistent_term:put(bench_structs, users()),
    [{client_structs, 10, fun fetch/2, #{time => 1.2, instructions => 0.5}}];
rows(cluster) ->
    [{beside_requests, 50, fun beside_requests/2, #{beam => true}},
     {beside_replies, 50, fun beside_replies/2, #{beam => true, sidecar => []}},
     {casts_four_nodes, 40000, fun casts_of_senders/2, #{beam => true}}].

-spec message_rows() -> [row()].
message_rows() ->
    Megabyte = binary:copy(<<0>>, 1 bsl 20),
    Call = ask(ignore, [], ok),
    [{casts_in, 10000, fun casts/2, #{time => 0.75, instructions => 1.25, sidecar => bounds(0.6, 0.35)}},
     {messages_out, 10000, fun stream/2, #{time => 0.75, instructions => 1.8}},
     {fan_out, 20 * ?RECEIVERS, fun fan_out/2, #{instructions => 0.45, sidecar => []}},
     {call, 500, Call, #{floor => 1.1, beam => true, instructions => 2.3, sidecar => []}},
     {call_no_monitor, 500, fun unmonitored_calls/2, #{}},
     {four_callers, 1000, concurrently(4, Call), #{beam => true, sidecar => bounds(1.5, 1)}},
     {callers, 30 * ?CALLERS, concurrently(?CALLERS, Call), #{floor => 1.1, beam => true, sidecar => [{limit, at_most, 1}]}},
     {callers_no_monitor, 30 * ?CALLERS, concurrently(?CALLERS, fun unmonitored_calls/2), #{}},
     {megabyte_in, 30, ask(ignore, Megabyte, ok), #{floor => 1.1, beam => true, sidecar => []}},
     {megabyte_out, 30, ask(megabyte, [], Megabyte), #{}}].

-spec bounds(Limit :: number(), Target :: number()) -> [bench_goals:goal()].
bounds(Limit, Target) -> [{limit, at_most, Limit}, {target, at_most, Target}].

-spec term_rows() -> [row()].
term_rows() ->
    Users = users(),
    Sum = sum(Users),
    Nested = (user(0))#{values => Users},
    TextKeys = [with_text_keys(User) || User <- Users],
    Integers = lists:seq(1, 100000),
    Floats = [float(N) || N <- Integers],
    Tuples = [{row, N, 0.5} || N <- lists:seq(1, 10000)],
    TupleSum = lists:sum([Integer + Float || {row, Integer, Float} <- Tuples]),
    Row = fun(Name, Argument, Answer, Goals) -> {Name, 10, ask(Name, Argument, Answer), Goals} end,
    [{receive_structs, 10, ask(ignore, Users, ok), #{}},
     Row(read_structs, Users, Sum, #{time => 1.05, beam => true, instructions => 1.3, sidecar => []}),
     Row(match_structs, Users, Sum, #{time => 1.3, instructions => 1.95}),
     Row(read_nested, Nested, Sum, #{time => 1.05, instructions => 1.3}),
     Row(read_text_keys, TextKeys, Sum, #{time => 1.2, instructions => 1.7}),
     Row(read_integers, Integers, lists:sum(Floats), #{instructions => 1.5}),
     Row(read_floats, Floats, lists:sum(Floats), #{instructions => 1.85}),
     Row(match_tuples, Tuples, TupleSum, #{instructions => 3.0}),
     Row(put_structs, length(Users), Users, #{time => 1.2, instructions => 0.9}),
     Row(format_structs, length(Users), Users, #{time => 1.2, instructions => 1.8}),
     Row(format_tuples, length(Tuples), Tuples, #{instructions => 0.7}),
     Row(put_floats, length(Floats), Floats, #{instructions => 1.0})].

-spec application_rows() -> [row()].
application_rows() ->
    Read = fun(Request, Kind) ->
        {Data, Sum} = bench_ei_data:make(Kind),
        ask(Request, Data, Sum)
    end,
    [{read_ecto, 10, Read(read_ecto, orders), #{time => 0.95, instructions => 1.15}},
     {match_ecto, 10, Read(match_ecto, orders), #{instructions => 1.35}},
     {read_wide, 10, Read(read_wide, samples), #{time => 0.95, instructions => 1.2}},
     {read_json, 10, Read(read_json, events), #{time => 1.2, instructions => 1.8}},
     {read_table, 10, Read(read_table, table), #{instructions => 2.45}},
     {read_stamps, 50, Read(read_integers, stamps), #{instructions => 0.95}}].

%% ---- the data ----

-spec users() -> [map()].
users() -> [user(N) || N <- lists:seq(1, 1000)].

%% The struct of ei/user.h.
-spec user(non_neg_integer()) -> map().
user(Number) ->
    Text = <<"twelve bytes">>,
    Integer = 1000 + Number,
    #{'__struct__' => 'Elixir.Shop.User', active => true, admin => true, age => Integer,
      balance => 0.5, city => Text, company_id => Integer, country => Text, email => Text,
      id => Integer, inserted_at => Integer, latitude => 0.5, locale => Text, logins => Integer,
      longitude => 0.5, name => Text, phone => Text, score => 0.5, street => Text,
      updated_at => Integer}.

-spec with_text_keys(map()) -> map().
with_text_keys(Map) ->
    maps:from_list([{atom_to_binary(Key), Value} || {Key, Value} <- maps:to_list(Map)]).

-spec large() -> binary().
large() -> binary:copy(<<0:8192>>, 16 * 1024).

-spec sum([map()]) -> number().
sum(Users) -> lists:sum([weight(Value) || User <- Users, Value <- maps:values(User)]).

%% What a field adds to the sum that a server returns.
-spec weight(atom() | binary() | number()) -> number().
weight(true) -> 1;
weight(Atom) when is_atom(Atom) -> 0;
weight(Text) when is_binary(Text) -> byte_size(Text);
weight(Number) -> Number.

%% ---- the work ----

-spec call(address(), {atom(), term()}) -> term().
call({functions, {Module, Node}}, {Function, Argument}) -> erpc:call(Node, Module, Function, [Argument], ?PATIENCE_MS);
call(Server, Request) -> gen_server:call(Server, Request, ?PATIENCE_MS).

-spec ask(atom(), term(), term()) -> work().
ask(Name, Argument, Answer) ->
    fun(Server, Count) ->
        repeat(Count, fun() -> call(Server, {Name, Argument}) =:= Answer orelse exit(wrong_answer) end)
    end.

%% A BEAM never sends a monitor to ei, so only these calls put the same bytes on both connections.
-spec unmonitored_calls(address(), pos_integer()) -> ok.
unmonitored_calls(Server, Count) ->
    repeat(Count, fun() ->
        Tag = make_ref(),
        Server ! {'$gen_call', {self(), Tag}, {ignore, []}},
        receive {Tag, ok} -> ok after ?PATIENCE_MS -> exit(no_answer) end
    end).

-spec concurrently(Callers :: pos_integer(), work()) -> work().
concurrently(Callers, Work) ->
    fun(Server, Count) -> join(start(Callers, fun() -> Work(Server, Count div Callers) end)) end.

-spec casts(address(), pos_integer()) -> pos_integer().
casts(Server, Count) ->
    Before = call(Server, {casts, []}),
    repeat(Count, fun() -> gen_server:cast(Server, {add, 1}) end),
    Count = call(Server, {casts, []}) - Before.

-spec casts_of_senders(address(), pos_integer()) -> pos_integer().
casts_of_senders(Server, Count) ->
    Senders = persistent_term:get(bench_senders),
    Send = fun() ->
        repeat(Count div length(Senders), fun() -> gen_server:cast(Server, {add, 1}) end),
        call(Server, {ignore, []})
    end,
    Before = call(Server, {casts, []}),
    join([spawn_monitor(Sender, Send) || Sender <- Senders]),
    Count = call(Server, {casts, []}) - Before.

%% Another node sends the requests.
-spec beside_requests(address(), pos_integer()) -> {us, pos_integer()}.
beside_requests(Server, Count) ->
    Load = fun(Large) -> ok = call(Server, {ignore, Large}) end,
    beside(hd(persistent_term:get(bench_senders)), Load, Server, Count).

%% The caller's own node gets the replies. A second server sends them, because one server's messages keep their order.
-spec beside_replies(address(), pos_integer()) -> {us, pos_integer()}.
beside_replies({_, Node} = Server, Count) ->
    Load = fun(Large) -> true = byte_size(call({beside, Node}, {large, []})) =:= byte_size(Large) end,
    beside(node(), Load, Server, Count).

%% Returns the median time of small calls, while a process on Node repeats Load.
%% The calls start at random moments, even if earlier ones are still waiting.
-spec beside(node(), fun((binary()) -> term()), address(), pos_integer()) -> {us, pos_integer()}.
beside(Node, Load, Server, Count) ->
    Self = self(),
    Loop = fun Loop(Large) -> Load(Large), receive stop -> ok after 0 -> Loop(Large) end end,
    {Loader, _} = Started = spawn_monitor(Node, fun() -> Large = large(), Load(Large), Self ! loaded, Loop(Large) end),
    receive loaded -> ok after ?PATIENCE_MS -> exit(no_load) end,
    Probe = fun() -> Self ! {probe, timer:tc(fun() -> call(Server, {ignore, []}) end)} end,
    repeat(Count, fun() -> timer:sleep(rand:uniform(?PROBE_PAUSE_MS)), spawn_link(Probe) end),
    Times = [receive {probe, {Us, ok}} -> Us after ?PATIENCE_MS -> exit(no_answer) end || _ <- lists:seq(1, Count)],
    Loader ! stop,
    join([Started]),
    {us, lists:nth(Count div 2 + 1, lists:sort(Times))}.

-spec stream(address(), pos_integer()) -> ok.
stream(Server, Count) ->
    ok = call(Server, {stream, Count}),
    receive_data(Count).

-spec fan_out(address(), pos_integer()) -> ok.
fan_out(Server, Count) ->
    Each = Count div ?RECEIVERS,
    Receivers = start(?RECEIVERS, fun() -> receive_data(Each) end),
    ok = call(Server, {fan_out, {Each, [Pid || {Pid, _} <- Receivers]}}),
    join(Receivers).

-spec receive_data(pos_integer()) -> ok.
receive_data(Count) ->
    repeat(Count, fun() -> receive {data, <<_:100/binary>>} -> ok after ?PATIENCE_MS -> exit(lost) end end).

%% Borrows the client's port, because only a port's owner gets its output.
-spec fetch(address(), pos_integer()) -> true.
fetch(Port, Count) ->
    {connected, Owner} = erlang:port_info(Port, connected),
    Structs = integer_to_list(Count * length(persistent_term:get(bench_structs))),
    port_connect(Port, self()),
    port_command(Port, [integer_to_list(Count), $\n]),
    {data, {eol, Structs}} = receive {Port, Event} -> Event after ?PATIENCE_MS -> no_answer end,
    port_connect(Port, Owner),
    unlink(Port).

-spec start(pos_integer(), fun(() -> term())) -> [{pid(), reference()}].
start(Count, Fun) -> [spawn_monitor(Fun) || _ <- lists:seq(1, Count)].

-spec join([{pid(), reference()}]) -> ok.
join(Processes) ->
    repeat(length(Processes), fun() -> receive {'DOWN', _, _, _, Reason} -> normal = Reason end end).

-spec repeat(non_neg_integer(), fun(() -> term())) -> ok.
repeat(0, _) ->
    ok;
repeat(Count, Fun) ->
    Fun(),
    repeat(Count - 1, Fun).
