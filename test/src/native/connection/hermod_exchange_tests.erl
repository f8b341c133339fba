-module(hermod_exchange_tests).
-include_lib("eunit/include/eunit.hrl").

%% On a virtual machine, a sleeping worker can take this long to answer.
-define(SLOW_WAKE_US, 180).

an_occasional_call_polls_until_a_sleeping_worker_answers_test() ->
    ?assertEqual([], [Us || Us <- poll_times(2000), Us < ?SLOW_WAKE_US]).

calls_of_150_microseconds_in_a_row_let_their_scheduler_sleep_test() ->
    ?assertEqual([], [Us || Us <- poll_times(170), Us >= 150]).

%% Returns how long each call after the first may poll, if one starts every IntervalUs.
poll_times(IntervalUs) ->
    Route = hermod_route:new(1, self(), 0, undefined, undefined, undefined, undefined),
    FirstUs = erlang:monotonic_time(microsecond),
    tl([hermod_exchange:poll_us(Route, FirstUs + N * IntervalUs) || N <- lists:seq(0, 20)]).
