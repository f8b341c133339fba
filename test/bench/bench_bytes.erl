%% The figure bytes: how fast messages of some size come and go, what that costs who receives them, and what it does to small calls beside them: to the same
%% node, and to one that does nothing else, which shows what the callers' own load does.
-module(bench_bytes).
-export([run/2]).

-define(PATIENCE, 120000).
-define(CALLERS, 4). % of answers, results and calls
-define(SMALL, 200). % calls beside the others
-define(WARM_MS, 300). % then the connection has its buffers, and the small calls of the round before are forgotten (dist/sharing.h)

-type target() :: {node(), string()}.
-type way() :: messages_out | answers | results | messages_in | calls_in.

%% How many targets are missed.
-spec run(target(), target()) -> non_neg_integer().
run(Hermod, Beam) ->
    lists:sum([bench_load:rows(io_lib:format("~ts, ~ts", [Size, title(Way)]), fun(T) -> once(Way, T, Bytes, Count) end, Hermod, Beam,
                               [{rate, "MB/s", target(Way)}, {cpu_us, "us CPU of the receiver for each", none},
                                {beside_us, "us p50 of small calls beside them", none}, {beside, "that to alone", beside_target(Way)},
                                {elsewhere, "and those to an idle node, to alone", none}])
               || {Size, Bytes, Messages, Calls} <- [{"100 bytes", 100, 40000, 4000}, {"64 KiB", 64 bsl 10, 1000, 1000}, {"1 MiB", 1 bsl 20, 100, 100},
                                                     {"16 MiB", 16 bsl 20, 8, 8}],
                  {Way, Count} <- [{messages_out, Messages}, {answers, Calls}, {results, Calls}, {messages_in, Messages}, {calls_in, Calls}]]).

-spec title(way()) -> string().
title(messages_out) -> "messages to a BEAM";
title(answers) -> "answers to a BEAM";
title(results) -> "results of functions to a BEAM";
title(messages_in) -> "messages of a BEAM";
title(calls_in) -> "calls of a BEAM".

%% What leaves the node that is measured, and what is sent to it.
-spec target(way()) -> {ratio_at_least, float()}.
target(Way) when Way =:= messages_in; Way =:= calls_in -> {ratio_at_least, 1.0};
target(_) -> {ratio_at_least, 1.3}.

%% Behind what a BEAM sends its own small calls wait in its own queue.
-spec beside_target(way()) -> none | {at_most, float()}.
beside_target(Way) ->
    case target(Way) of {_, 1.0} -> none; _ -> {at_most, 2.0} end.

-spec once(way(), target(), pos_integer(), pos_integer()) -> #{atom() => number()}.
once(Way, {Node, Pid}, Size, Count) ->
    Bytes = binary:copy(<<"b">>, Size),
    ok = gen_server:call({bench, Node}, reset, ?PATIENCE),
    Send = fun() -> send(Way, Node, Bytes, Count) end,
    Times = warm_up(Send, erlang:monotonic_time(millisecond) + ?WARM_MS),
    Receiver = case beside_target(Way) of none -> Pid; _ -> os:getpid() end,
    Result = #{rate := Rate} = bench_load:measure(Receiver, Times * Count, fun() -> _ = [Send() || _ <- lists:seq(1, Times)], #{} end),
    {Idle, _} = bench_load:target("BENCH_FLOODER"),
    [Alone, Beside, Elsewhere] = [small_calls(Node), beside(Node, Send), beside(Idle, Send)],
    Result#{rate := Rate * Size / 1.0e6, beside_us => Beside, beside => Beside / Alone, elsewhere => Elsewhere / Alone}.

%% How often it went.
-spec warm_up(fun(() -> ok), integer()) -> pos_integer().
warm_up(Send, End) ->
    Send(),
    case erlang:monotonic_time(millisecond) < End of true -> 1 + warm_up(Send, End); false -> 1 end.

%% The others go on until all small calls to this node are answered.
-spec beside(node(), fun(() -> ok)) -> float().
beside(Node, Send) ->
    Self = self(),
    Pid = spawn_link(fun() -> Self ! {small_calls(Node), self()} end),
    until(Pid, Send).

-spec until(pid(), fun(() -> ok)) -> float().
until(Pid, Send) ->
    Send(),
    receive {P50, Pid} -> P50 after 0 -> until(Pid, Send) end.

-spec small_calls(node()) -> float().
small_calls(Node) ->
    Times = [begin
        Before = erlang:monotonic_time(),
        pong = gen_server:call({beside, Node}, ping, ?PATIENCE),
        erlang:monotonic_time() - Before
    end || _ <- lists:seq(1, ?SMALL)],
    bench_load:percentile(50, lists:sort(Times)).

-spec send(way(), node(), binary(), pos_integer()) -> ok.
send(messages_out, Node, Bytes, Count) ->
    ok = gen_server:call({bench, Node}, reset, ?PATIENCE),
    Self = self(),
    Pid = spawn_link(fun() -> hear(Count, byte_size(Bytes)), Self ! {heard, self()} end),
    ok = gen_server:call({bench, Node}, {subscribe, Pid}, ?PATIENCE),
    ok = gen_server:call({bench, Node}, {publish, Count, Bytes}, ?PATIENCE),
    receive {heard, Pid} -> ok after ?PATIENCE -> exit(lost) end;
send(messages_in, Node, Bytes, Count) ->
    _ = [gen_server:cast({bench, Node}, Bytes) || _ <- lists:seq(1, Count)],
    _ = gen_server:call({bench, Node}, count, ?PATIENCE),
    ok;
send(Way, Node, Bytes, Count) ->
    Each = Count div ?CALLERS,
    Callers = [spawn_monitor(fun() -> calls(Way, Node, Bytes, Each) end) || _ <- lists:seq(1, ?CALLERS)],
    _ = [receive {'DOWN', Ref, process, Pid, Why} -> normal = Why after ?PATIENCE -> exit(lost) end || {Pid, Ref} <- Callers],
    ok.

-spec hear(non_neg_integer(), pos_integer()) -> ok.
hear(0, _) -> ok;
hear(Count, Size) -> receive M when byte_size(M) =:= Size -> hear(Count - 1, Size) end.

-spec calls(way(), node(), binary(), non_neg_integer()) -> ok.
calls(_, _, _, 0) -> ok;
calls(Way, Node, Bytes, Count) ->
    Size = byte_size(Bytes),
    case Way of
        answers -> Size = byte_size(gen_server:call({bench, Node}, {bytes, Size}, ?PATIENCE));
        results -> Size = byte_size(erpc:call(Node, bench_server, bytes, [Size], ?PATIENCE));
        calls_in -> Size = gen_server:call({bench, Node}, {size, Bytes}, ?PATIENCE)
    end,
    calls(Way, Node, Bytes, Count - 1).
