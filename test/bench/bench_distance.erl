%% Hermod and a BEAM behind a link of 2 Mbit/s and 150 ms, with CUBIC and long node names. It needs root.
%% Host 1 has both servers, host 2 the far node, and host 3 a near one.
-module(bench_distance).
-export([run/0]).

-define(SLOW_LINE, #{delay_ms => 75, kbits => 2000}).
-define(NAME_LENGTH, 50).
-define(REPLY_BYTES, 1000000).
-define(SMALL, {reading, 4711, 21.5}).
-define(SMALL_COUNT, 15000).
-define(BURST_COUNT, 200).
-define(BURST_BYTES, 10000).
-define(PATIENCE, 120000).

-spec run() -> [bench_goals:miss()].
run() ->
    case {os:getenv("BENCH_OTHER_OPTIONS", ""), netns:check_lines()} of
        {"", ok} -> compare();
        {"", {skip, Why}} -> io:format("distance is not measured: ~ts~n", [Why]), [];
        _ -> io:format("distance is measured only with the default options~n"), []
    end.

-spec compare() -> [bench_goals:miss()].
compare() ->
    Rounds = min(3, list_to_integer(os:getenv("BENCH_ROUNDS"))),
    bench_load:rows(Rounds, "over 2 Mbit/s and 150 ms", fun measure/1, hermod, beam,
                    [{reply_s, "s for a reply of 1 MB", [{limit, at_most, 1.25}]},
                     {beside_s, "s for the longest call beside it", [{limit, at_most, 1.5}]},
                     {rate, "small publications/s", [{target, at_least, 0.87}, {limit, at_least, 0.8}]},
                     {near_ms, "ms for 2 MB to a near subscriber beside it", [{limit, at_most, 1.0}]}]).

-spec measure(hermod | beam) -> #{atom() => number()}.
measure(Kind) ->
    Net = netns:start_lines([#{}, ?SLOW_LINE, #{}]),
    #{node := Node} = Server = start(Kind, Net, 1),
    [Far, Near] = [start(beam, Net, Host) || Host <- [2, 3]],
    Pubsub = {case Kind of hermod -> pubsub; beam -> bench_pubsub end, Node},
    try
        Replies = target:on(Far, fun() -> large_reply(Node) end),
        subscribe(Far, Pubsub),
        SmallSeconds = publish(Near, Pubsub, ?SMALL_COUNT, ?SMALL, Far),
        subscribe(Near, Pubsub),
        Message = <<0:?BURST_BYTES/unit:8>>,
        NearSeconds = publish(Near, Pubsub, ?BURST_COUNT, Message, Near),
        await_messages(Far, ?BURST_COUNT, Message),
        Replies#{rate => ?SMALL_COUNT / SmallSeconds, near_ms => NearSeconds * 1000}
    after
        lists:foreach(fun target:kill/1, [Server, Far, Near]),
        netns:stop(Net)
    end.

-spec start(hermod | beam, map(), pos_integer()) -> map().
start(Kind, Net, Host) ->
    #{host := Address} = Place = netns:place(Net, Host),
    Name = lists:flatten(string:pad(target:unique("distance"), ?NAME_LENGTH - length(Address) - 1, trailing, $_)),
    Args = case Kind of
        hermod -> ["--load", target:fixture("bench_server.so")];
        beam -> ["-run", "bench_server", "start", "-run", "bench_pubsub", "start"]
    end,
    target:start(Kind, Place#{name => Name, args => Args, subject => false, hidden => Host > 1, program => os:getenv("BENCH_PROGRAM")}).

-spec large_reply(node()) -> #{atom() => float()}.
large_reply(Node) ->
    Call = fun(Server, Request) -> seconds(fun() -> gen_server:call({Server, Node}, Request, ?PATIENCE) end) end,
    _ = Call(beside, ping),
    Parent = self(),
    spawn_link(fun() -> Parent ! {replied, Call(bench, {bytes, ?REPLY_BYTES})} end),
    call_until_reply(fun() -> Call(beside, ping) end, 0.0).

-spec call_until_reply(fun(() -> float()), float()) -> #{atom() => float()}.
call_until_reply(Call, Longest) ->
    receive
        {replied, Seconds} -> #{reply_s => Seconds, beside_s => Longest}
    after 0 -> call_until_reply(Call, max(Longest, Call()))
    end.

-spec subscribe(map(), {atom(), node()}) -> term().
subscribe(Peer, Pubsub) ->
    target:on(Peer, fun() ->
        register(subscriber, spawn(fun subscriber/0)),
        gen_server:cast(Pubsub, {subscribe, <<"remote">>, whereis(subscriber)}),
        gen_server:call(Pubsub, {subscriber_count, <<"remote">>}, ?PATIENCE)
    end).

-spec subscriber() -> no_return().
subscriber() ->
    receive
        {'$gen_call', From, {Count, Message}} ->
            _ = [receive Message -> ok end || _ <- lists:seq(1, Count)],
            gen_server:reply(From, ok)
    end,
    subscriber().

%% Returns the seconds until the receiver has all messages.
-spec publish(map(), {atom(), node()}, pos_integer(), term(), map()) -> float().
publish(Sender, Pubsub, Count, Message, Receiver) ->
    Publish = fun(_) -> gen_server:cast(Pubsub, {publish, <<"remote">>, Message}) end,
    seconds(fun() ->
        target:on(Sender, fun() -> lists:foreach(Publish, lists:seq(1, Count)) end),
        await_messages(Receiver, Count, Message)
    end).

-spec await_messages(map(), pos_integer(), term()) -> ok.
await_messages(Peer, Count, Message) ->
    ok = target:on(Peer, fun() -> gen_server:call(subscriber, {Count, Message}, ?PATIENCE) end).

-spec seconds(fun(() -> term())) -> float().
seconds(Work) -> element(1, timer:tc(Work)) / 1.0e6.
