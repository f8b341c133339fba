%% Large messages both ways, fragments, and small calls that do not wait for them.
-module(large_messages_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(BIG, (64 bsl 20)).
-define(STREAM, 600000). % several times what sockets can buffer
-define(WIDE, (272 * 1024)).

all() -> [around_fragment_sizes, fragments_interleaved, big_echo, big_in, big_out, small_calls_meanwhile, other_peer_meanwhile,
          big_from_two_peers, many_small, large_in_a_row] ++ [idle_memory || target:kind() =:= hermod] ++
         [Case || target:kind() =:= hermod, Case <- [calls_beside_a_stream, a_call_passes_publications, last_words_reach_who_sends]] ++
         [a_burst_to_many_arrives_whole || target:kind() =:= hermod] ++
         [Case || target:kind() =:= hermod, os:getenv("TEST_TLS", "") =:= "",
                  Case <- [who_gets_much_reads_more_at_once, a_chosen_buffer_stays, the_buffer_suits_the_messages, a_buffer_chosen_later_stays,
                           no_socket_is_changed_unasked]].

%% A sanitizer's malloc keeps freed memory, and with PORTABLE=1 Hermod does not ask malloc to return it.
-spec gives_memory_back() -> boolean().
gives_memory_back() -> not target:is_sanitized() andalso os:getenv("HERMOD_VARIANT") =/= "portable".

init_per_suite(C) -> given:nodes(C).
end_per_suite(C) -> given:no_nodes(C).

%% A binary in which no part looks like another, so that a fragment in the wrong place shows.
pattern(Size) ->
    Words = Size div 4 + 1,
    Bin = << <<(I * 2654435761):32>> || I <- lists:seq(1, Words) >>,
    binary:part(Bin, 0, Size).

around_fragment_sizes(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        [begin
             Bin = pattern(Size),
             ?assert(Bin =:= given:call(N, {echo, Bin}), Size)
         end || Base <- [64 bsl 10, 128 bsl 10, 1 bsl 20], Size <- [Base - 200, Base - 1, Base, Base + 1, Base + 200]],
        %% large, but not one large binary
        Terms = [{I, pattern(100), "text", #{I => [I]}} || I <- lists:seq(1, 5000)],
        ?assert(Terms =:= given:call(N, {echo, Terms}))
    end).

%% Several large messages at once from several processes: their fragments mix.
fragments_interleaved(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        Me = self(),
        Pids = [spawn_link(fun() ->
                    Bin = pattern(300000 + I * 1000),
                    [true = Bin =:= given:call(N, {echo, Bin}) || _ <- lists:seq(1, 3)],
                    Me ! {done, self()}
                end) || I <- lists:seq(1, 10)],
        [?EXPECT({done, Pid}) || Pid <- Pids]
    end).

big_echo(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        Bin = binary:copy(pattern(1 bsl 20), ?BIG div (1 bsl 20)),
        ?assert(Bin =:= given:call(N, {echo, Bin}, infinity))
    end).

big_in(C) ->
    N = given:target(C),
    ?ON(given:peer(C), ?assertEqual(?BIG, given:call(N, {size, binary:copy(<<"y">>, ?BIG)}, infinity))).

big_out(C) ->
    N = given:target(C),
    ?ON(given:peer(C), ?assert(binary:copy(<<"x">>, ?BIG) =:= given:call(N, {binary, ?BIG}, infinity))).

%% From the same node, over the same connection.
small_calls_meanwhile(C) ->
    small_calls(C, given:peer(1, C)).

%% From another node.
other_peer_meanwhile(C) ->
    small_calls(C, given:peer(2, C)).

%% One process after another requests 64 MiB, so a large answer is always in transit. Small calls are answered in between.
%% If each waited for the large message ahead of it, as many large answers as small ones would have arrived.
small_calls(C, Small) ->
    N = given:target(C),
    Large = given:peer(1, C),
    Loops = ?ON(Large, begin
        true = counter_new(large),
        [spawn(fun() -> large_calls(given:child(N)) end) || _ <- [1, 2]]
    end),
    ?ON(Large, target:wait(fun() -> counted(large) >= 1 end)),
    Before = ?ON(Large, counted(large)),
    {Ms, _} = ?ON(Small, begin
        Sub = given:child(N),
        target:ms(fun() -> [I = given:call(Sub, {echo, I}, infinity) || I <- lists:seq(1, 20)] end)
    end),
    After = ?ON(Large, counted(large)),
    ?ON(Large, begin
        [exit(L, kill) || L <- Loops],
        gone = counter_gone(large)
    end),
    ct:pal("20 small calls took ~p ms, ~p large ones were answered meanwhile", [Ms, After - Before]),
    ?assert(After - Before < 15, After - Before).

large_calls(Sub) ->
    ?BIG = byte_size(given:call(Sub, {binary, ?BIG}, infinity)),
    erlang:garbage_collect(),
    counters:add(persistent_term:get(large), 1, 1),
    large_calls(Sub).

counter_new(Name) -> persistent_term:put(Name, counters:new(1, [])), true.
counter_gone(Name) -> persistent_term:erase(Name), gone.
counted(Name) -> counters:get(persistent_term:get(Name), 1).

big_from_two_peers(C) ->
    N = given:target(C),
    Driver = self(),
    Pids = [spawn_link(fun() ->
                Bin = ?ON(P, begin B = pattern(8 bsl 20), B =:= given:call(N, {echo, B}, infinity) end),
                Driver ! {done, self(), Bin}
            end) || P <- [given:peer(1, C), given:peer(2, C)]],
    [?EXPECT({done, Pid, true}) || Pid <- Pids].

many_small(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        Sub = given:child(N),
        [gen_server:cast(Sub, I) || I <- lists:seq(1, 50000)],
        ?assertEqual([{cast, I} || I <- lists:seq(1, 50000)], given:call(Sub, events, infinity))
    end).

%% Large messages are sent at once on an idle connection, and in batches beside small ones. Nothing is lost when the mode changes.
-spec large_in_a_row([tuple()]) -> ok.
large_in_a_row(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        [Large, Small] = [given:child(N) || _ <- [1, 2]],
        Bin = pattern(3 bsl 20),
        [begin
             Asked = [{I, gen_server:send_request(Large, {echo, {I, Bin}})} || I <- lists:seq(1, 16)],
             [begin
                  ?assert({reply, {I, Bin}} =:= gen_server:receive_response(Request, infinity), I),
                  [I = given:call(Small, {echo, I}, infinity) || IsShared]
              end || {I, Request} <- Asked]
         end || IsShared <- [false, false, true, false]],
        ok
    end).

%% The calls make Hermod pace the stream, which still arrives whole and in order. channel_pace_test.c checks how many messages
%% can be ahead of a reply. Here that depends on the machine's load, because a BEAM reads ahead into the mailbox.
-spec calls_beside_a_stream([tuple()]) -> ok.
calls_beside_a_stream(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        [Streamer, Other] = [given:child(N) || _ <- [1, 2]],
        ok = given:call(Streamer, {stream, self(), ?STREAM}),
        Call = fun(I, Last) -> hear_stream(gen_server:send_request(Other, {echo, I}), Last) end,
        Received = lists:foldl(Call, 0, lists:seq(1, 200)),
        _ = [?assertEqual(I, receive {stream, Next} -> Next end) || I <- lists:seq(Received + 1, ?STREAM)],
        ok
    end).

-spec hear_stream(term(), non_neg_integer()) -> non_neg_integer().
hear_stream(Request, Last) ->
    receive
        {stream, Next} -> ?assertEqual(Last + 1, Next), hear_stream(Request, Next);
        Answer -> {reply, _} = gen_server:check_response(Answer, Request), Last
    end.

%% Counts messages instead of timing them. The publisher's own answer does not overtake its publications, and each subscriber gets its messages in order.
-spec a_call_passes_publications([tuple()]) -> ok.
a_call_passes_publications(_) ->
    T = #{node := N} = target:start(#{args => ["--output-high", "1G"]}),
    P = target:start_peer(#{args => target:fixed_buffer_args()}),
    {Subscribers, Times} = {1000, ?STREAM div 1000},
    Passed = ?ON(P, begin
        Heard = counters:new(1, []),
        Hear = fun() -> [receive Next -> I = Next, counters:add(Heard, 1, 1) end || I <- lists:seq(1, Times)] end,
        Hearers = [spawn_monitor(Hear) || _ <- lists:seq(1, Subscribers)],
        [ok = gen_server:call({pubsub, N}, {subscribe, flood, Pid}) || {Pid, _} <- Hearers],
        [gen_server:cast({pubsub, N}, {publish, flood, I}) || I <- lists:seq(1, Times)],
        Behind = gen_server:send_request({pubsub, N}, {subscriber_count, flood}),
        target:wait(fun() -> erpc:call(N, erlang, process_info, [erpc:call(N, erlang, whereis, [pubsub]), message_queue_len]) =:= {message_queue_len, 0} end),
        here = given:call(N, {echo, here}),
        Left = ?STREAM - counters:get(Heard, 1),
        ?assertEqual(timeout, gen_server:wait_response(Behind, 0)),
        {reply, _} = gen_server:receive_response(Behind, infinity),
        [receive {'DOWN', Ref, _, _, Why} -> normal = Why end || {_, Ref} <- Hearers],
        Left
    end),
    ct:pal("messages that the call has passed: ~b", [Passed]),
    ?assert(Passed > ?STREAM div 10),
    [target:stop(X) || X <- [T, P]],
    ok.

%% hm_pg_send calls hm_send_many. The copies of the small messages alone exceed --output-max.
%% The peer is frozen during the burst, so the result does not depend on its speed.
-spec a_burst_to_many_arrives_whole([tuple()]) -> ok.
a_burst_to_many_arrives_whole(_) ->
    Limits = ["--output-low", "64K", "--output-high", "1M", "--output-max", "2M"],
    Target = #{node := Node} = target:start(#{args => Limits}),
    [Caller, Peer] = [target:start_peer() || _ <- [1, 2]],
    Sizes = lists:append(lists:duplicate(50, [10, 900, 1100])) ++ [300000, 10],
    Burst = lists:enumerate([pattern(Size) || Size <- Sizes]),
    Readers = ?ON(Peer, begin
        {ok, _} = pg:start(burst),
        ok = given:call(Node, {pg, burst, start}),
        Pids = [spawn(fun() -> read_burst(Burst) end) || _ <- lists:seq(1, 200)],
        ok = pg:join(burst, readers, Pids),
        target:wait(fun() -> given:call(Node, {pg, burst, {members, readers}}) =/= [] end),
        Pids
    end),
    Sender = ?ON(Caller, given:child(Node)),
    target:sigstop(Peer),
    ?ON(Caller, begin
        [ok = given:call(Sender, {pg, burst, {send, readers, Message}}) || Message <- Burst],
        gen_server:stop(Sender)
    end),
    target:sigcont(Peer),
    ?ON(Peer, [begin Pid ! {report, self()}, ?EXPECT({complete, Pid}) end || Pid <- Readers]),
    lists:foreach(fun target:stop/1, [Target, Caller, Peer]).

-spec read_burst([{pos_integer(), binary()}]) -> term().
read_burst([]) ->
    receive {report, To} -> To ! {complete, self()} end;
read_burst([Expected | Rest]) ->
    receive {_, <<_/binary>>} = Message -> Expected = Message end,
    read_burst(Rest).

-spec who_gets_much_reads_more_at_once([tuple()]) -> ok.
who_gets_much_reads_more_at_once(_) ->
    ?assertEqual([{buffer, 9216}, {delay_send, false}, {mode, binary}], socket_after_much([], "has set its buffer")).

-spec a_chosen_buffer_stays([tuple()]) -> ok.
a_chosen_buffer_stays(_) ->
    ?assertMatch([{buffer, 4000} | _], socket_after_much(["-kernel", "inet_dist_connect_options", "[{buffer,4000}]"], "keeps its buffer")).

-spec the_buffer_suits_the_messages([tuple()]) -> ok.
the_buffer_suits_the_messages(_) ->
    T = #{node := N} = target:start(#{args => ["--tune-peers"]}),
    P = target:start_peer(),
    ?ON(P, begin
        Echo = fun(Size) -> Bin = pattern(Size), fun() -> echo_together(N, Bin) end end,
        [until_buffer(N, Buffer, Meanwhile)
         || {Buffer, Meanwhile} <- [{?WIDE, Echo(20000)}, {9216, Echo(100)}, {?WIDE, Echo(70000)}, {9216, Echo(300000)}, {?WIDE, Echo(5000)},
                                    {9216, fun() -> ok end}]]
    end),
    [target:stop(X) || X <- [T, P]],
    ok.

-spec a_buffer_chosen_later_stays([tuple()]) -> ok.
a_buffer_chosen_later_stays(_) ->
    T = #{node := N} = target:start(#{args => ["--tune-peers"]}),
    P = target:start_peer(),
    Bin = pattern(20000),
    Sender = ?ON(P, spawn(fun Send() -> echo_together(N, Bin), Send() end)),
    target:await_line(T, "peer\\.buffer .*has changed its buffer"),
    ?ON(P, begin ok = net_kernel:setopts(N, [{buffer, 4000}]), exit(Sender, kill) end),
    target:await_line(T, "peer\\.buffer .*keeps its buffer"),
    ?assertEqual({ok, [{buffer, 4000}]}, ?ON(P, net_kernel:getopts(N, [buffer]))),
    [target:stop(X) || X <- [T, P]],
    ok.

-spec echo_together(node(), binary()) -> ok.
echo_together(N, Bin) ->
    Asked = [gen_server:send_request({subject, N}, {echo, {I, Bin}}) || I <- lists:seq(1, 200)],
    ?assert([{reply, {I, Bin}} || I <- lists:seq(1, 200)] =:= [gen_server:receive_response(Request, infinity) || Request <- Asked]).

-spec until_buffer(node(), pos_integer(), fun(() -> ok)) -> term().
until_buffer(N, Buffer, Meanwhile) ->
    target:wait(fun() -> Meanwhile(), net_kernel:getopts(N, [buffer]) =:= {ok, [{buffer, Buffer}]} end, 60000).

%% With --tune-peers the first of these rounds changes the buffer.
-spec no_socket_is_changed_unasked([tuple()]) -> ok.
no_socket_is_changed_unasked(_) ->
    T = #{node := N} = target:start(#{}),
    P = target:start_peer(),
    ?ON(P, begin
        Options = fun() -> net_kernel:getopts(N, [buffer, nodelay, delay_send, mode]) end,
        pong = net_adm:ping(N),
        Before = Options(),
        [begin echo_together(N, pattern(20000)), ?assertEqual(Before, Options()) end || _ <- lists:seq(1, 10)]
    end),
    [target:stop(X) || X <- [T, P]],
    ok.

%% Returns the options of a BEAM's socket after it has received 2 MiB, and the log contains these words.
-spec socket_after_much([string()], string()) -> [tuple()].
socket_after_much(Args, Words) ->
    T = #{node := N} = target:start(#{args => ["--tune-peers"]}),
    P = target:start_peer(#{args => Args}),
    ?ON(P, byte_size(given:call(N, {binary, 2 bsl 20}))),
    target:await_line(T, "peer\\.buffer .*" ++ Words),
    {ok, Options} = ?ON(P, net_kernel:getopts(N, [buffer, delay_send, mode])),
    ?ON(P, [?assert(Bin =:= given:call(N, {echo, Bin})) || Size <- [1, 7000, 9216, 300000], Bin <- [pattern(Size)]]),
    [target:stop(X) || X <- [T, P]],
    lists:sort(Options).

%% Memory that large messages used is kept for the next ones, and is released when the node is idle.
idle_memory(_) ->
    case gives_memory_back() of
        true -> shrinks_when_idle();
        false -> {skip, "this build's malloc keeps freed memory"}
    end.

shrinks_when_idle() ->
    T = #{node := N, ospid := OsPid} = target:start(#{ticktime => 4}),
    P = target:start_peer(),
    Bin = binary:copy(<<"m">>, 16 bsl 20),
    ?ON(P, warm = given:call(N, {echo, warm})),
    Before = resident(OsPid),
    ?ON(P, [true = Bin =:= given:call(N, {echo, Bin}) || _ <- lists:seq(1, 5)]),
    Busy = resident(OsPid),
    target:wait(fun() -> resident(OsPid) < Before + 2048 end, 30000),
    ct:pal("~p KiB before, ~p when busy, ~p when idle", [Before, Busy, resident(OsPid)]),
    [target:stop(X) || X <- [T, P]],
    ok.

resident(OsPid) ->
    {ok, Status} = file:read_file("/proc/" ++ integer_to_list(OsPid) ++ "/status"),
    {match, [KiB]} = re:run(Status, "VmRSS:\\s+(\\d+) kB", [{capture, all_but_first, list}]),
    list_to_integer(KiB).

%% Simply closing the socket loses the last messages 99 times in 100. The node's wait is limited and a starved peer may miss it, so three of five suffice.
-spec last_words_reach_who_sends([tuple()]) -> ok.
last_words_reach_who_sends(_) ->
    P = target:start_peer(),
    Reasons = [reason_of_stop(P) || _ <- lists:seq(1, 5)],
    target:stop(P),
    ?assertMatch([shutdown, shutdown, shutdown | _], lists:reverse(lists:sort(Reasons))).

-spec reason_of_stop(map()) -> term().
reason_of_stop(P) ->
    T = #{node := N, ospid := OsPid} = target:start(#{}),
    Reason = ?ON(P, begin
        Ref = given:watch(given:child(N)),
        Sender = spawn(fun Send() -> erlang:send({nobody, N}, x, [noconnect]), Send() end),
        os:cmd("kill -TERM " ++ integer_to_list(OsPid)),
        Why = ?EXPECT({'DOWN', Ref, process, _, R}, R),
        exit(Sender, kill),
        Why
    end),
    0 = target:await_exit(T),
    Reason.
