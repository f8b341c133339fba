-module(hermod_flow_tests).
-include_lib("eunit/include/eunit.hrl").

-define(MAX_UNREAD, (1 bsl 20)).

%% The test has its own process, because the flow starts timers.
a_stall_is_reported_after_a_long_lag_test_() -> {spawn, fun stall_after_lag/0}.

stall_after_lag() ->
    {ok, Credit} = hermod_credit:start_link(?MAX_UNREAD),
    Bytes = ?MAX_UNREAD * 3 div 4,
    self() ! <<0:Bytes/unit:8>>,
    {ok, Admitted} = hermod_flow:admit(#{size => Bytes}, {[self()], hold}, hermod_flow:new(Credit, ?MAX_UNREAD)),
    {none, Lagging} = hermod_flow:give_credit(Bytes, Admitted),
    {[], Later} = poll_for_two_seconds(false, Lagging),
    {Reports, _} = poll_for_two_seconds(true, Later),
    gen_server:stop(Credit),
    ?assertEqual([{stalled, self()}], Reports).

poll_for_two_seconds(IsHeld, Flow) ->
    Poll = fun(Ms, Before) -> hermod_flow:end_poll(Ms, IsHeld, false, Before) end,
    {Results, Polled} = lists:mapfoldl(Poll, Flow, lists:duplicate(40, 50)),
    {[Result || Result <- Results, Result =/= ok], Polled}.
