%% Plays the steps of a storm under traffic. A step that lasts, such as a freeze, overlaps the next ones.
-module(storm_steps).
-include("conformance.hrl").
-include("storm.hrl").
-export([play/2]).

-type cluster() :: storm_cluster:cluster().
-type step() :: storm_plan:step().
%% The steps that are still under way, with the monitors of the processes that finish them.
-type pending() :: [{step() | probes, reference()}].

-define(LONGEST_PAUSE_MS, 150).

%% Returns when all steps are over. A lost probe is a fault if all steps are harmless.
%% An action that misses its process is a fault if no other step can be the cause.
-spec play(cluster(), [step()]) -> {cluster(), [storm_checks:fault()]}.
play(#{kind := Kind} = Before, Steps) ->
    SendsProbes = Kind =:= hermod andalso lists:all(fun storm_plan:is_harmless/1, Steps),
    storm_traffic:start(Before),
    Play = fun(Step, {Cluster, Pending}) ->
        timer:sleep(rand:uniform(?LONGEST_PAUSE_MS)),
        {Next, Started} = step(Step, Cluster, Pending),
        {Next, Pending ++ Started ++ [probe(Next) || SendsProbes]}
    end,
    {After, Unfinished} = lists:foldl(Play, {Before, []}, Steps),
    Faults = lists:flatmap(fun await/1, Unfinished),
    storm_traffic:stop(After),
    {After, [Fault || {Subject, _} = Fault <- Faults, Subject =/= missed orelse length(Steps) =:= 1]}.

-spec step(step(), cluster(), pending()) -> {cluster(), pending()}.
step({restart, Role, Signal}, Before, _) ->
    Cluster = storm_cluster:restart(Before, Role, Signal),
    [storm_traffic:start(Cluster, Role) || lists:member(Role, ?BEAMS)],
    {Cluster, []};
step(Step, Cluster, Pending) ->
    case overlaps_freeze(Step, Pending) of
        true -> {Cluster, []};
        false -> {Cluster, [later(Step, Finish) || Finish <- [begin_step(Step, Cluster)], Finish =/= done]}
    end.

%% The end of the first freeze would interfere with the start of the second.
-spec overlaps_freeze(step(), pending()) -> boolean().
overlaps_freeze({freeze, Role, _}, Pending) ->
    {messages, Messages} = process_info(self(), messages),
    [] =/= [Monitor || {{freeze, Frozen, _}, Monitor} <- Pending, Frozen =:= Role,
                       not lists:keymember(Monitor, 2, Messages)];
overlaps_freeze(_, _) ->
    false.

%% Returns the rest of the step, if it has one.
-spec begin_step(step(), cluster()) -> done | fun(() -> term()).
begin_step({pause, Ms}, _) ->
    timer:sleep(Ms),
    done;
begin_step(restart_epmd, #{mesh := Mesh}) ->
    wires:restart_epmd(mesh:wires(Mesh)),
    done;
begin_step({freeze, Role, Ms}, #{mesh := Mesh}) ->
    Target = mesh:target_of(Mesh, Role),
    target:sigstop(Target),
    fun() -> timer:sleep(Ms), target:sigcont(Target) end;
begin_step({cut, A, B, Ms}, #{mesh := Mesh}) ->
    mesh:split(Mesh, [A], [B]),
    fun() -> timer:sleep(Ms), mesh:heal(Mesh, [A], [B]) end;
begin_step({silence, A, B, Ms}, #{mesh := Mesh}) ->
    mesh:silence(Mesh, [A], [B]),
    fun() -> timer:sleep(Ms), mesh:heal(Mesh, [A], [B]) end;
begin_step({disconnect, A, B}, #{mesh := Mesh}) ->
    [From, To] = [mesh:node_of(Mesh, Role) || Role <- [A, B]],
    ?ON(mesh:control(Mesh), erpc:cast(From, erlang, disconnect_node, [To])),
    done;
begin_step(_, #{kind := beam}) ->
    done; % the other steps need a daemon
begin_step({hangup, Role}, #{mesh := Mesh}) ->
    target:hangup(mesh:target_of(Mesh, Role)),
    done;
begin_step({trace, Role}, #{mesh := Mesh}) ->
    Epmd = integer_to_list(wires:plug(mesh:wires(Mesh), "command")),
    Args = ["trace", "--cookie", target:cookie(), "--return", atom_to_list(mesh:node_of(Mesh, Role)), "pubsub"],
    fun() -> target:run(target:hermod(), Args, #{env => [{"ERL_EPMD_PORT", Epmd}], timeout => 1000}) end;
begin_step({burst, Role}, #{mesh := Mesh}) ->
    PubSub = {pubsub, mesh:node_of(Mesh, Role)},
    Publish = fun(_) -> gen_server:cast(PubSub, {publish, noise, binary:copy(<<0>>, 20000)}) end,
    fun() -> ?ON(mesh:control(Mesh), lists:foreach(Publish, lists:seq(1, 30))) end;
begin_step({Action, Role, Process}, #{mesh := Mesh}) ->
    Node = mesh:node_of(Mesh, Role),
    fun() -> ?ON(mesh:control(Mesh), storm_actions:apply_to(Action, Node, Process)) end.

-spec probe(cluster()) -> {probes, reference()}.
probe(#{mesh := Mesh} = Cluster) ->
    later(probes, fun() -> {faults, ?ON(mesh:control(Mesh), storm_checks:deliveries(Cluster, ?PATIENCE))} end).

-spec later(What, fun(() -> term())) -> {What, reference()}.
later(What, Fun) ->
    {_, Monitor} = spawn_monitor(fun() -> exit({shutdown, Fun()}) end),
    {What, Monitor}.

-spec await({step() | probes, reference()}) -> [storm_checks:fault()].
await({What, Monitor}) ->
    receive
        {'DOWN', Monitor, process, _, {shutdown, {faults, Faults}}} -> Faults;
        {'DOWN', Monitor, process, _, {shutdown, {missed, Why}}} -> [{missed, {What, Why}}];
        {'DOWN', Monitor, process, _, {shutdown, _}} -> [];
        {'DOWN', Monitor, process, _, Reason} -> [{What, Reason}]
    end.
