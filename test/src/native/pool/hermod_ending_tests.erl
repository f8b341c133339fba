-module(hermod_ending_tests).
-include_lib("eunit/include/eunit.hrl").

block_error(Why, Lines) ->
    Ending = #{why => Why, status => {exit_status, 1}, last_lines => Lines},
    hermod_ending:block_error({shutdown, Ending}).

a_limit_of_the_system_means_busy_test() ->
    Reasons = [eagain, emfile, enfile, system_limit],
    [?assertEqual(busy, block_error({cannot_start, Reason}, [])) || Reason <- Reasons],
    ?assertEqual(busy, block_error({no_connection, closed}, [])),
    Lines = [<<"hermod: cannot start a worker: Resource temporarily unavailable">>,
             <<"hermod-nif: cannot start a thread: Resource temporarily unavailable">>],
    [?assertEqual(busy, block_error(undefined, [Line])) || Line <- Lines].

other_failures_do_not_invite_a_retry_test() ->
    ?assertEqual(load_failed, block_error({cannot_start, enoent}, [])),
    Lines = [<<"hermod: cannot run hermod-nif: Permission denied">>,
             <<"library: read: Resource temporarily unavailable">>],
    ?assertEqual(load_failed, block_error(undefined, Lines)).
