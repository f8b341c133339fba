-module(hermod_cluster_load_tests).
-include_lib("eunit/include/eunit.hrl").

unanswered_request_test() ->
    Load = after_request(fun(_) -> ok end),
    hermod_cluster_load:note_request(fun() -> ok end, true, Load),
    ?assertMatch({true, _, _}, hermod_cluster_load:rank(Load)),
    hermod_cluster_load:note_message(Load),
    ?assertMatch({false, _, _}, hermod_cluster_load:rank(Load)).

immediate_reply_test() ->
    Load = after_request(fun hermod_cluster_load:note_message/1),
    ?assertMatch({false, _, _}, hermod_cluster_load:rank(Load)).

caller_killed_before_sending_test() ->
    Load = after_request(fun(_) -> exit(killed) end),
    ?assertMatch({false, _, _}, hermod_cluster_load:rank(Load)).

%% Returns when a node without a reply would count as slow.
after_request(Send) ->
    Load = hermod_cluster_load:new(),
    Arguments = [fun() -> Send(Load) end, true, Load],
    {_, Monitor} = spawn_monitor(hermod_cluster_load, note_request, Arguments),
    receive {'DOWN', Monitor, _, _, _} -> timer:sleep(25) end,
    Load.
