%% Publishes 200 MB while a subscriber's node is paused. It prints `accounted' if each message arrives or is reported as lost.
-module(paused_subscriber).
-export([main/1, subscribe/2]).

-define(COUNT, 20000).
-define(BATCH, 100).
-define(PATIENCE_MS, 300000).

main([Hermod]) ->
    Pubsub = {pubsub, Hermod},
    Flags = ["-hidden", "-setcookie", atom_to_list(erlang:get_cookie())],
    {ok, _, Far} = peer:start_link(#{name => peer:random_name(), host => "127.0.0.1", args => Flags, wait_boot => ?PATIENCE_MS}),
    OsPid = erpc:call(Far, os, getpid, []),
    spawn_link(Far, ?MODULE, subscribe, [Pubsub, self()]),
    receive subscribed -> os:cmd("kill -STOP " ++ OsPid) end,
    Data = binary:copy(<<1>>, 10000),
    try [publish(Pubsub, First, Data) || First <- lists:seq(1, ?COUNT, ?BATCH)] after os:cmd("kill -CONT " ++ OsPid) end,
    receive
        {Arrived, Reported} when Arrived + Reported =:= ?COUNT, Arrived > 0, Reported > 0 ->
            io:format("accounted: ~b arrived, ~b reported~n", [Arrived, Reported]);
        Other ->
            io:format("wrong: ~p~n", [Other])
    end,
    halt().

%% On an emulated processor, casts can arrive faster than `pubsub' handles them. The call keeps its mailbox short, as limits.md advises.
publish(Pubsub, First, Data) ->
    [gen_server:cast(Pubsub, {publish, news, {Number, Data}}) || Number <- lists:seq(First, First + ?BATCH - 1)],
    gen_server:call(Pubsub, topics, ?PATIENCE_MS).

subscribe(Pubsub, Publisher) ->
    ok = gen_server:call(Pubsub, {subscribe, news}, ?PATIENCE_MS),
    Publisher ! subscribed,
    Publisher ! count(0, 0).

count(Arrived, Reported) when Arrived + Reported >= ?COUNT ->
    {Arrived, Reported};
count(Arrived, Reported) ->
    receive
        {pubsub_dropped, news, Lost} -> count(Arrived, Reported + Lost);
        {_, _} -> count(Arrived + 1, Reported)
    after ?PATIENCE_MS -> {Arrived, Reported}
    end.
