-module(hermod_socket_batch_tests).
-include_lib("eunit/include/eunit.hrl").

%% The sender has exited, so it is never busy.
broadcast(Stamp, Data) ->
    {Sender, Monitor} = spawn_monitor(fun() -> ok end),
    receive {'DOWN', Monitor, _, _, _} -> {hermod_broadcast, Sender, Stamp, Data, <<"t">>, Data} end.

batch(Reports, Table) ->
    lists:foldl(fun({Id, Broadcast}, Batch) -> hermod_socket_batch:report(Id, Broadcast, text, Table, Batch) end,
                hermod_socket_batch:new(), Reports).

reports(Ids, Stamp) -> [{Id, broadcast(Stamp, <<Stamp>>)} || Id <- Ids].
send(Reports, Table) -> hermod_socket_batch:messages(batch(Reports, Table), Table).
room(Ids) -> element(2, send(reports(Ids, 10), hermod_socket_recipients:new())).
is_complete(Ids, Table) -> hermod_socket_batch:is_complete(batch(reports(Ids, 99), Table)).

equal_broadcasts_cross_once_each_in_any_partition_test() ->
    Burst = [<<"a">>, <<"a">>, <<"b">>, <<"a">>],
    Reports = [{Id, broadcast(100 * N + Id, Data)} || Id <- [2, 1, 3], {N, Data} <- lists:enumerate(Burst)],
    {Messages, _} = send(Reports, room([1, 2, 3])),
    ?assertEqual(Burst, lists:map(fun({socket_tell, _, {_, <<>>, <<>>, <<>>}, text, Data}) -> Data end, Messages)).

broadcast_from_does_not_wait_for_its_sender_test() ->
    Table = room([2, 3, 4]),
    ?assertEqual([false, true, false], [is_complete(Ids, Table) || Ids <- [[1, 3], [1, 3, 4], [1, 2, 3, 4]]]).

a_room_that_shrinks_is_not_delayed_test() ->
    Table = room(lists:seq(1, 100)),
    Tick = fun({wait, Batch}) -> hermod_socket_batch:tick(Table, #{}, Batch); (send) -> send end,
    ?assertEqual(send, Tick(Tick({wait, batch(reports([1, 2], 20), Table)}))),
    [?assert(is_complete([1, 2], element(2, send(reports([1, 2], Stamp), Table)))) || Stamp <- [10, 20]].

a_busy_session_is_awaited_for_a_limited_time_test() ->
    Table = room([1, 2]),
    Tick = fun(Batch) -> hermod_socket_batch:tick(Table, #{2 => self()}, Batch) end,
    Start = erlang:monotonic_time(millisecond),
    Wait = fun Wait({wait, Batch}) -> Wait(Tick(Batch)); Wait(send) -> ok end,
    Wait({wait, batch(reports([1], 20), Table)}),
    ?assert(erlang:monotonic_time(millisecond) - Start >= 50).

late_reports_do_not_shrink_a_room_test() ->
    {_, Table} = send(reports([3], 5) ++ reports([3], 10), room([1, 2])),
    ?assert(is_complete([1, 2, 3], Table)).

an_unused_topic_is_forgotten_test() ->
    {[], Table} = hermod_socket_recipients:sweep(room([1, 2])),
    ?assertMatch({[], _}, hermod_socket_recipients:sweep(element(2, send(reports([1, 2], 20), Table)))),
    {[{socket_forget, _, _}], Empty} = hermod_socket_recipients:sweep(Table),
    ?assertEqual(hermod_socket_recipients:new(), Empty).

%% Random output passes through a link, which is stopped right afterwards.
each_browser_gets_exactly_its_output_in_order_test_() ->
    {timeout, 60, fun() ->
        rand:seed(exsss, 1),
        {ok, Link} = hermod_socket_link:start_link(self(), #{}),
        Sent = [output(Link, rand:uniform(6), N) || N <- lists:seq(1, 5000)],
        ok = gen_server:stop(Link),
        ?assertEqual(lists:keysort(1, Sent), lists:keysort(1, delivered(#{})))
    end}.

output(Link, Id, N) ->
    Data = <<(rand:uniform(3))>>,
    case rand:uniform(100) of
        1 -> hermod_socket_link:sessions(Link);
        2 -> Link ! sweep;
        _ -> ok
    end,
    Link ! case rand:uniform(8) of
        1 -> {push, Id, text, Data};
        _ -> {broadcast, Id, text, broadcast(N + rand:uniform(50), Data)}
    end,
    {Id, Data}.

%% Does what the Hermod node does with the messages.
delivered(Sets) ->
    Ids = fun(Packed) -> [Id || <<Id:64>> <= Packed] end,
    receive
        {socket_push, Id, text, Data} -> [{Id, Data} | delivered(Sets)];
        {socket_some, Some, text, Data} -> [{Id, Data} || Id <- Ids(Some)] ++ delivered(Sets);
        {socket_forget, _, Set} -> delivered(maps:remove(Set, Sets));
        {socket_tell, _, {Set, Add, Drop, <<>>}, text, Data} ->
            Members = (maps:get(Set, Sets, []) -- Ids(Drop)) ++ Ids(Add),
            [{Id, Data} || Id <- Members] ++ delivered(Sets#{Set => Members})
    after 0 -> []
    end.
