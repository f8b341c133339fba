-module(hermod_deadline_tests).
-include_lib("eunit/include/eunit.hrl").

time_left(Timeout) -> hermod_deadline:time_left(hermod_deadline:new(Timeout)).

infinity_never_ends_test() ->
    ?assertEqual(infinity, time_left(infinity)).

a_new_deadline_has_its_timeout_left_test() ->
    Left = time_left(timer:hours(2)),
    ?assert(Left > timer:hours(1)),
    ?assert(Left =< timer:hours(2)).

a_past_deadline_has_no_time_left_test() ->
    Past = hermod_deadline:new(0) - 1000,
    ?assertEqual(0, hermod_deadline:time_left(Past)).

the_time_left_fits_a_receive_test() ->
    ?assertEqual(16#ffffffff, time_left(1 bsl 40)).
