%% The trees of tree_table.erl recover after a crash or a hang. A dozen of them run by default, and all with LONG=1.
-module(worker_table_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

%% The last number is a crash. The others are hangs, in trees that do not survive a second start.
-define(QUICK_ROWS, [9, 12, 16, 19, 21, 71, 74, 121, 131, 136, 151, 161]).

all() -> [Case || target:kind() =:= hermod, Case <- [sample_has_each_pair_of_choices, trees_recover]].

sample_has_each_pair_of_choices(_) ->
    ?assertEqual([], pairs(tree_table:all_trees()) -- pairs([Tree || {_, Tree} <- tree_table:sample()])).

pairs(Trees) -> lists:usort([{A, B} || Tree <- Trees, Choices <- [tree_table:choices(Tree)], A <- Choices, B <- Choices]).

trees_recover(_) ->
    Rows = [Row || Row = {Number, _} <- tree_table:sample(), os:getenv("LONG") =:= "1" orelse lists:member(Number, ?QUICK_ROWS)],
    Library = target:fixture("tree_table.so"),
    Peer = target:start_peer(#{args => ["+P", "16384"]}),
    target:on(Peer, fun shuffle_pids/0),
    target:on(Peer, fun unruly:load_application/0),
    Failed = target:on(Peer, fun() -> tree_table:play_all(Rows, Library) end, 300000),
    target:stop(Peer),
    ?assertEqual([], Failed).

%% As in a VM that has run for long, a later process no longer has a higher pid.
shuffle_pids() ->
    [begin
         Sleepers = [{rand:uniform(), spawn_monitor(timer, sleep, [infinity])} || _ <- lists:seq(1, 1000)],
         [begin exit(Pid, kill), ?EXPECT({'DOWN', Monitor, _, _, _}) end || {_, {Pid, Monitor}} <- lists:sort(Sleepers)]
     end || _ <- lists:seq(1, erlang:system_info(process_limit) div 500)],
    ok.
