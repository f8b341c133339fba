%% The benchmark `bytes': the throughput of messages of several sizes, the receiver's CPU time, and how these messages and small calls slow each other down.
%%
%% A caller that calls back to back makes few calls while they are slow and many while they are fast, so its median hides the long waits. A caller that pauses
%% between calls sees them all. Its calls to an idle node show how the load affects the callers' own VM.
%%
%% Throughput during small calls has no limit, because Hermod gives those calls priority on purpose.
-module(bench_bytes).
-export([run/3, calls_beside/2]).

-define(PATIENCE, 120000).
-define(CALLERS, 4). % concurrent callers for answers, results and calls
-define(ALONE, 1000). % number of small calls without other traffic
-define(NOW_AND_THEN_MS, 2).
%% The length of each measurement and of the warm-up. After that time, the pacer has forgotten the previous round's small calls (dist/flow/pacer.h).
-define(SPAN_MS, 300).

-type target() :: {node(), string()}.
-type way() :: messages_out | answers | results | messages_in | calls_in.

-spec run(bench_native:scope(), target(), target()) -> [bench_goals:miss()].
run(Scope, Hermod, Beam) ->
    lists:append([bench_load:rows(io_lib:format("~ts, ~ts", [Size, title(Way)]),
                                  fun(T) -> once(Way, T, Bytes, Count) end, Hermod, Beam, rows(Way, Bytes))
                  || {Size, Bytes, Messages, Calls} <- sizes(Scope), {Way, Count} <- ways(Scope, Messages, Calls)]).

-spec sizes(bench_native:scope()) ->
    [{string(), Bytes :: pos_integer(), Messages :: pos_integer(), Calls :: pos_integer()}].
sizes(main) -> [{"100 bytes", 100, 40000, 4000}, {"16 KiB", 16 bsl 10, 2000, 2000}, {"16 MiB", 16 bsl 20, 8, 8}];
sizes(all) -> lists:keymerge(2, sizes(main), [{"64 KiB", 64 bsl 10, 1000, 1000}, {"1 MiB", 1 bsl 20, 100, 100}]).

-spec ways(bench_native:scope(), pos_integer(), pos_integer()) -> [{way(), pos_integer()}].
ways(main, Messages, _) -> [{messages_out, Messages}, {messages_in, Messages}];
ways(all, Messages, Calls) -> ways(main, Messages, Calls) ++ [{Way, Calls} || Way <- [answers, results, calls_in]].

%% Beside inward traffic, a small call waits inside the sending BEAM. No peer can change that, so it has no limit.
-spec rows(way(), pos_integer()) -> [{atom(), string(), [bench_goals:goal()]}].
rows(Way, Bytes) ->
    LeastRate = case {Way, Bytes} of {messages_in, 16 bsl 20} -> 0.3; _ -> 0.5 end,
    Beside = case Way of
                 messages_out when Bytes =< 16 bsl 10 -> [{limit, at_most, 2.5}]; % a BEAM's figure varies more than tenfold
                 messages_out -> [{limit, at_most, 0.25}];
                 _ when Way =:= answers; Way =:= results -> [{limit, at_most, 1.6}];
                 _ -> []
             end,
    [{rate, "MB/s", [{limit, at_least, LeastRate}]},
     {cpu_us, "us CPU of the receiver for each", []},
     {beside_us, "us p50 of small calls beside them", Beside},
     {beside, "that to alone", []},
     {rate_beside, "MB/s beside those", []},
     {rare_us, "us p50 of a small call now and then", [{limit, at_most, 0.25} || Way =:= messages_out]},
     {elsewhere_us, "and of one to an idle node", []}].

-spec title(way()) -> string().
title(messages_out) -> "messages to a BEAM";
title(answers) -> "answers to a BEAM";
title(results) -> "results of functions to a BEAM";
title(messages_in) -> "messages from a BEAM";
title(calls_in) -> "calls from a BEAM".

%% Inward traffic goes to the measured node.
-spec is_inward(way()) -> boolean().
is_inward(Way) -> Way =:= messages_in orelse Way =:= calls_in.

-spec once(way(), target(), pos_integer(), pos_integer()) -> #{atom() => number()}.
once(Way, {Node, Pid}, Size, Count) ->
    Bytes = binary:copy(<<"b">>, Size),
    ok = gen_server:call({bench, Node}, reset, ?PATIENCE),
    Send = fun() -> send(Way, Node, Bytes, Count) end,
    Times = repeat(Send),
    Receiver = case is_inward(Way) of true -> Pid; false -> os:getpid() end,
    Result = #{rate := Rate} = bench_load:measure(Receiver, Times * Count, fun() -> _ = [Send() || _ <- lists:seq(1, Times)], #{} end),
    {Idle, _} = bench_load:target("BENCH_FLOODER"),
    Alone = median([small_call(Node) || _ <- lists:seq(1, ?ALONE)]),
    {Elsewhere, _} = beside(Send, Idle, ?NOW_AND_THEN_MS),
    {Beside, SendsPerUs} = beside(Send, Node, 0),
    {Rare, _} = beside(Send, Node, ?NOW_AND_THEN_MS),
    Result#{rate := Rate * Size / 1.0e6, beside_us => Beside, beside => Beside / Alone, rate_beside => SendsPerUs * Count * Size,
            rare_us => Rare, elsewhere_us => Elsewhere}.

%% Returns how many times Send ran.
-spec repeat(fun(() -> ok)) -> pos_integer().
repeat(Send) -> repeat(Send, erlang:monotonic_time(millisecond) + ?SPAN_MS).

-spec repeat(fun(() -> ok), integer()) -> pos_integer().
repeat(Send, End) ->
    Send(),
    case erlang:monotonic_time(millisecond) < End of true -> 1 + repeat(Send, End); false -> 1 end.

%% Returns the median latency of small calls that are Pause ms apart, and how many times Send ran per µs.
-spec beside(fun(() -> ok), node(), non_neg_integer()) -> {float(), float()}.
beside(Send, Node, Pause) ->
    Self = self(),
    Pid = spawn_link(fun() -> Self ! {self(), median(small_calls(Node, Pause, []))} end),
    {Us, Times} = timer:tc(fun() -> repeat(Send) end),
    Pid ! stop,
    receive {Pid, P50} -> {P50, Times / Us} end.

%% Makes occasional small calls while Load runs once. Each is weighted by its duration, which gives the latency of a call at a random moment.
-spec calls_beside(fun(() -> map()), node()) -> map().
calls_beside(Load, Node) ->
    Self = self(),
    Pid = spawn_link(fun() -> Self ! {self(), small_calls(Node, ?NOW_AND_THEN_MS, [])} end),
    Result = Load(),
    Pid ! stop,
    Ms = receive {Pid, Times} -> [erlang:convert_time_unit(Time, native, microsecond) / 1000 || Time <- Times] end,
    Result#{mean_ms => lists:sum([M * (M + ?NOW_AND_THEN_MS) || M <- Ms]) / lists:sum([M + ?NOW_AND_THEN_MS || M <- Ms]), longest_ms => lists:max(Ms)}.

-spec small_calls(node(), non_neg_integer(), [integer()]) -> [integer()].
small_calls(Node, Pause, Before) ->
    Times = [small_call(Node) | Before],
    receive stop -> Times after Pause -> small_calls(Node, Pause, Times) end.

-spec small_call(node()) -> integer().
small_call(Node) ->
    Before = erlang:monotonic_time(),
    pong = gen_server:call({beside, Node}, ping, ?PATIENCE),
    erlang:monotonic_time() - Before.

-spec median([integer()]) -> float().
median(Times) -> bench_load:percentile(50, lists:sort(Times)).

-spec send(way(), node(), binary(), pos_integer()) -> ok.
send(messages_out, Node, Bytes, Count) ->
    ok = gen_server:call({bench, Node}, reset, ?PATIENCE),
    Self = self(),
    Pid = spawn_link(fun() -> hear(Count, byte_size(Bytes)), Self ! {heard, self()} end),
    ok = gen_server:call({bench, Node}, {subscribe, Pid}, ?PATIENCE),
    ok = gen_server:call({bench, Node}, {publish, Count, Bytes}, ?PATIENCE),
    receive {heard, Pid} -> ok after ?PATIENCE -> exit(lost) end;
send(messages_in, Node, Bytes, Count) ->
    ok = gen_server:call({bench, Node}, reset, ?PATIENCE),
    _ = [gen_server:cast({bench, Node}, Bytes) || _ <- lists:seq(1, Count)],
    Count = gen_server:call({bench, Node}, count, ?PATIENCE),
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
