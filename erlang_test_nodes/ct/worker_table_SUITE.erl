%% The trees of src/tree_table.erl recover after a crash or a hang. A dozen of them run by default, and all with LONG=1.
-module(worker_table_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

%% An earlier release fails with each of these hangs. The last number is a crash.
-define(QUICK_ROWS, [9, 12, 16, 19, 21, 71, 74, 121, 131, 136, 151, 161]).

all() -> [Case || target:kind() =:= hermod, Case <- [sample_has_each_pair_of_choices, trees_recover]].

sample_has_each_pair_of_choices(_) ->
    ?assertEqual([], pairs(tree_table:all_trees()) -- pairs([Tree || {_, Tree} <- tree_table:sample()])).

pairs(Trees) -> lists:usort([{A, B} || Tree <- Trees, Choices <- [tree_table:choices(Tree)], A <- Choices, B <- Choices]).

%% A tree that would take a lock twice gets the manual's way out.
trees_recover(_) ->
    Rows = [{Number, Tree#{options => [{grace, 0} || takes_a_lock_twice(Tree)]}}
            || {Number, Tree} <- tree_table:sample(), os:getenv("LONG") =:= "1" orelse lists:member(Number, ?QUICK_ROWS)],
    Library = filename:join(filename:dirname(os:getenv("TEST_SUBJECT")), "tree_table.so"),
    Peer = target:start_peer(#{args => ["+P", "16384"]}),
    target:on(Peer, fun shuffle_pids/0),
    target:on(Peer, fun prepare_quick_restarts/0),
    Failed = target:on(Peer, fun() -> tree_table:play_all(Rows, Library) end, 300000),
    target:stop(Peer),
    ?assertEqual([], Failed).

%% A dependent starts twice if its supervisor needs the whole grace period to restart it.
%% On a busy machine, the first crash reports and the loading of code can take that long.
prepare_quick_restarts() ->
    unruly:load_application(),
    ok = logger:add_primary_filter(no_reports, {fun logger_filters:domain/2, {stop, sub, [otp]}}),
    Beams = filelib:wildcard("*.beam", filename:dirname(code:which(hermod))),
    ok = code:ensure_modules_loaded([list_to_atom(filename:rootname(Beam)) || Beam <- Beams]).

%% As in a VM that has run for long, a later process no longer has a higher pid.
shuffle_pids() ->
    [begin
         Sleepers = [{rand:uniform(), spawn_monitor(timer, sleep, [infinity])} || _ <- lists:seq(1, 1000)],
         [begin exit(Pid, kill), ?EXPECT({'DOWN', Monitor, _, _, _}) end || {_, {Pid, Monitor}} <- lists:sort(Sleepers)]
     end || _ <- lists:seq(1, erlang:system_info(process_limit) div 500)],
    ok.

%% "Restarts during a grace period" in docs/native/rules.md says which dependents can start twice.
takes_a_lock_twice(#{fault := crash}) ->
    false;
takes_a_lock_twice(#{listed := Listed, inits := Inits} = Tree) ->
    Parts = restarted_by_supervisor(Tree),
    case {Listed, Parts, [lists:nth(Part, Inits) || Part <- Parts]} of
        {supervisor, _, [First | _]} -> First =:= lock; % the calls of the later ones are refused
        {name, [1 | _], _} -> false;
        {name, _, [First | _]} when First =:= session; First =:= table -> false; % this start fails, so no later one runs
        {name, _, Early} -> lists:member(lock, Early)
    end.

restarted_by_supervisor(#{position := 1, supervisors := 2}) -> [1];
restarted_by_supervisor(#{strategy := one_for_one, position := Position}) -> [Position];
restarted_by_supervisor(#{strategy := rest_for_one, position := Position, inits := Inits}) -> lists:seq(Position, length(Inits));
restarted_by_supervisor(#{strategy := one_for_all, supervisors := Count, inits := Inits}) -> lists:seq(Count, length(Inits)).
