-module(hermod_handles_tests).
-include_lib("eunit/include/eunit.hrl").
-include("../../../../../src/native/hermod_dist.hrl").

handles_test_() -> {spawn, {timeout, 300, fun callers_get_the_same_handle/0}}.

%% In the second round, the table has the dead handles of the first.
callers_get_the_same_handle() ->
    Handles = hermod_handles:new(1, 1),
    Wire = [binary_to_term(<<?VERSION, ?HANDLE_REF(1, Number)>>) || Number <- lists:seq(1, 5000)],
    Caller = fun() -> exit(hermod_handles:from_wire(Wire, Handles)) end,
    [begin
         garbage_collect(),
         Callers = [spawn_monitor(Caller) || _ <- lists:seq(1, 4)],
         Results = [handles_of(Monitor) || {_, Monitor} <- Callers],
         ?assertEqual(1, length(lists:usort(Results)))
     end || _ <- [1, 2]].

handles_of(Monitor) ->
    {[_ | _] = Handles, _} = receive {'DOWN', Monitor, _, _, Result} -> Result end,
    Handles.
