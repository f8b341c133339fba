-module(hermod_makers_tests).
-include_lib("eunit/include/eunit.hrl").

-define(OPEN, {open, 1}).

new() -> hermod_makers:new(#{max_memory => infinity, max_calls => 5}).

only_a_value_rules_out_handles_test() ->
    Makers = new(),
    [hermod_makers:note_value(?OPEN, Value, Makers) || Value <- [{error, enoent}, nil, {ok, []}]],
    ?assert(hermod_makers:may_make_handle(?OPEN, Makers)),
    hermod_makers:note_value(?OPEN, {ok, 1}, Makers),
    ?assertNot(hermod_makers:may_make_handle(?OPEN, Makers)).

one_handle_outweighs_all_values_test() ->
    Makers = new(),
    hermod_makers:note_value(?OPEN, 1, Makers),
    hermod_makers:note_handle(?OPEN, Makers),
    hermod_makers:note_value(?OPEN, 1, Makers),
    ?assert(hermod_makers:may_make_handle(?OPEN, Makers)).
