%% Whole daemons under traffic, while their processes, nodes and links fail. A storm is a list of
%% such steps. After each storm, every service has to work, all nodes have to agree, and the counts
%% of processes, monitors and descriptors have to return. ../README.md has the commands.
-module(storm_SUITE).
-include("conformance.hrl").
-include("storm.hrl").
-export([all/0, init_per_suite/1, end_per_suite/1]).
-export([fixed_seeds/1, table/1, given_seeds/1, given_steps/1]).

-type config() :: [term()].
-type cluster() :: storm_cluster:cluster().
-type storm() :: {Seed :: non_neg_integer(), [storm_plan:step()]}.

%% Three harmless storms, and ten that together end each process except those of global.
%% They leave the nodes connected, so they cannot meet the faults of OTP that mesh.erl lists.
-define(FIXED_SEEDS, [7, 11, 55, 96, 100, 116, 124, 172, 256, 300, 316, 384, 448]).

-spec all() -> [atom()].
all() ->
    case [os:getenv(Name, "") =/= "" || Name <- ["TEST_STEPS", "TEST_SEED", "LONG"]] of
        [true, _, _] -> [given_steps];
        [_, true, _] -> [given_seeds];
        [_, _, true] -> [table || target:kind() =:= hermod];
        _ -> [fixed_seeds || target:kind() =:= hermod]
    end.

-spec init_per_suite(config()) -> config().
init_per_suite(Config) -> [{ports, storm_cluster:reserve_ports()} | Config].

-spec end_per_suite(config()) -> ok.
end_per_suite(_) -> ok.

-spec fixed_seeds(config()) -> ok.
fixed_seeds(Config) ->
    Storms = [{Seed, storm_plan:of_seed(Seed)} || Seed <- ?FIXED_SEEDS],
    ?assertEqual([], [Step || Step <- steps_of(Storms), not storm_plan:keeps_connections(Step)]),
    play_all([Storms], Config).

-spec table(config()) -> ok.
table(Config) -> play_all([lists:enumerate([[Step] || Step <- storm_plan:table()])], Config).

-spec given_seeds(config()) -> ok.
given_seeds(Config) -> play_all([[{Seed, storm_plan:of_seed(Seed)} || Seed <- seeds()]], Config).

%% The seed then chooses only the traffic and the pauses. Each round gets a new cluster, because a daemon
%% that is dropped right after each return to global doubles its pause, and soon outlasts the checks.
-spec given_steps(config()) -> ok.
given_steps(Config) ->
    Steps = (given:shell_fun(os:getenv("TEST_STEPS")))(),
    play_all([[{Seed, Steps}] || Seed <- seeds()], Config).

-spec seeds() -> [non_neg_integer()].
seeds() ->
    First = list_to_integer(os:getenv("TEST_SEED", "1")),
    lists:seq(First, First + list_to_integer(os:getenv("TEST_ROUNDS", "1")) - 1).

-spec steps_of([storm()]) -> [storm_plan:step()].
steps_of(Storms) -> lists:append([Steps || {_, Steps} <- Storms]).

%% The storms of one series share a cluster.
-spec play_all(Series :: [[storm()]], config()) -> ok.
play_all(Series, Config) ->
    TickSeconds = storm_plan:tick_seconds(steps_of(lists:append(Series))),
    Start = fun() -> storm_cluster:start(?config(ports, Config), TickSeconds) end,
    ?assertEqual([], lists:flatmap(fun(Storms) -> play_on_new_cluster(Storms, Start) end, Series)).

%% Returns the storms that have failed. A cluster is used until one fails.
-spec play_on_new_cluster([storm()], fun(() -> cluster())) -> [{seed, integer(), list()}].
play_on_new_cluster([], _) ->
    [];
play_on_new_cluster(Storms, Start) ->
    ct:timetrap({minutes, 5}),
    #{mesh := Mesh} = Cluster = Start(),
    Counts = ?ON(mesh:control(Mesh), storm_checks:await_counts(Cluster)),
    [assert_plan_has_each_process(Mesh) || target:kind() =:= hermod],
    case play_until_failure(Storms, Cluster, Counts) of
        [] -> [];
        [{Seed, Steps} | Rest] -> [{seed, Seed, Steps} | play_on_new_cluster(Rest, Start)]
    end.

-spec play_until_failure([storm()], cluster(), storm_checks:counts()) -> [storm()].
play_until_failure([], Cluster, _) ->
    storm_cluster:stop(Cluster),
    [];
play_until_failure([{Seed, Steps} = Storm | Rest] = Storms, Before, Counts) ->
    ct:timetrap({minutes, 10}),
    case target:ms(fun() -> play(Storm, Before, Counts) end) of
        {Ms, {Cluster, []}} ->
            io:format(user, "seed ~b passed in ~b ms~n", [Seed, Ms]),
            play_until_failure(Rest, Cluster, Counts);
        {_, {#{mesh := Mesh}, Faults}} ->
            io:format(user, "seed ~b failed on ~s~n  TEST_SEED=~b TEST_STEPS=\"~w\"~n  ~P~n",
                      [Seed, mesh:name_of(Mesh, t1), Seed, Steps, Faults, 60]),
            [print_global(Mesh, Role) || Role <- ?VISIBLE],
            lists:foreach(fun target:kill/1, target:started()),
            wires:stop(mesh:wires(Mesh)),
            Storms
    end.

-spec play(storm(), cluster(), storm_checks:counts()) -> {cluster(), [storm_checks:fault()]}.
play({Seed, Steps}, #{mesh := Mesh} = Before, Counts) ->
    rand:seed(exsss, Seed),
    try
        Connections = connections(Before),
        {Cluster, During} = storm_steps:play(Before, Steps),
        After = target:on(mesh:control(Mesh), fun() -> storm_checks:await_agreement(Cluster, Counts) end, infinity),
        Lost = [{lost_connection, Connection} || lists:all(fun storm_plan:keeps_connections/1, Steps),
                                                 Connection <- Connections -- connections(Cluster)],
        {Cluster, During ++ After ++ Lost}
    catch Class:Reason:Stack ->
        {Before, [{Class, {Reason, Stack}}]}
    end.

%% Shows who waits for whom. Only a BEAM lists its locks.
-spec print_global(map(), storm_cluster:role()) -> ok.
print_global(Mesh, Role) ->
    State = (catch mesh:run(Mesh, Role, global, info, [])),
    Locks = (catch ?ON(mesh:control(Mesh), [{Id, [node(Pid) || {Pid, _} <- Holders]}
        || #{kind := beam, node := Node} <- [mesh:target_of(Mesh, Role)],
           {Id, _, Holders} <- erpc:call(Node, ets, tab2list, [global_locks], ?PATIENCE)])),
    io:format(user, "  global on ~s: ~W~n    locks: ~W~n", [Role, State, 40, Locks, 20]).

-spec connections(cluster()) -> [{storm_cluster:role(), {node(), port()}}].
connections(#{mesh := Mesh}) ->
    [{Role, Connection} || Role <- ?BEAMS, Connection <- mesh:run(Mesh, Role, erlang, system_info, [dist_ctrl])].

%% A new service has to be added to the plan.
-spec assert_plan_has_each_process(map()) -> ok.
assert_plan_has_each_process(Mesh) ->
    Children = mesh:ask(Mesh, {hermod_sup, mesh:node_of(Mesh, t1)}, which_children),
    Names = lists:usort([Id || {Id, _, _, _} <- Children] ++ mesh:run(Mesh, t1, erlang, registered, [])),
    ?assertEqual([], Names -- [subject, device | storm_plan:process_names()]).
