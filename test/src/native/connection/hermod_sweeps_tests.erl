-module(hermod_sweeps_tests).
-include_lib("eunit/include/eunit.hrl").
-include("../../../../src/native/hermod_dist.hrl").

sweeps_test_() -> {spawn, {timeout, 300, fun callers_that_exit_together_share_a_sweep/0}}.

%% A sweep for each exit would collect the owner's garbage as many times.
callers_that_exit_together_share_a_sweep() ->
    Numbers = lists:seq(1, 100),
    Handles = hermod_handles:new(1, 1),
    Exit = fun(Number, Sweeps) ->
        Wire = binary_to_term(<<?VERSION, ?HANDLE_REF(1, Number)>>),
        {_, Exports} = hermod_handles:from_wire(Wire, Handles),
        hermod_sweeps:sweep_next([Number], hermod_sweeps:add(Exports, Sweeps))
    end,
    Exited = lists:foldl(Exit, hermod_sweeps:new(Handles), Numbers),
    {messages, Messages} = process_info(self(), messages),
    ?assertEqual([orphans], [Sweep || {hermod_sweeps, Sweep} <- Messages, Sweep =/= newest]),
    {[], Sweeping} = hermod_sweeps:sweep(orphans, Exited),
    receive
        {hermod_sweeps, Young} when is_tuple(Young) ->
            {Dead, _} = hermod_sweeps:sweep(Young, Sweeping),
            ?assertEqual([{Number, 1} || Number <- Numbers], lists:sort(Dead))
    after 0 ->
        error(no_sweep)
    end.
