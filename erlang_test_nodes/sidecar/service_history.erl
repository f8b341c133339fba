%% Generates and plays the histories of node_histories_SUITE. The library is c_src/service.c.
%%
%% Two VMs call two daemons, or each calls a worker of its own. A history is a list of steps:
%%
%%   {Vm, {call, Function, Slots, Ms, Patience}}  starts a caller, whose function takes Ms. The VM keeps
%%                                                handles in three slots of each type, and Slots choose
%%                                                those of the arguments and of the result.
%%                                                Patience is `patient', {timeout, Ms} or {exit, Ms}
%%   {Vm, {close | drop, Type, Slot}}, {Vm, collect}
%%   {Vm, disconnect, Daemon}
%%   {pause, vm | daemon, Index, Ms}, {kill | stop, Daemon}, {sleep, Ms}
%%
%% No call may run twice, or run although its error says that it has not. A patient call may fail
%% only for a reason that the history explains. At the end, no object may be left. The library
%% itself aborts if an object is used after its destructor, or destroyed twice.
-module(service_history).
-behaviour(generated).
-include("conformance.hrl").
-export([draw/0, findings/2, smaller/1, journal/1]).
-import(generated, [pick/1]).

-define(NOT_RUN, [busy, stale_handle, closed, different_workers, not_started]).

%% ---- drawing

draw() ->
    Place = pick([daemons, daemons, daemons, workers]),
    Events = pick([[], [stop], [stop, kill, pause, disconnect]]),
    #{place => Place, steps => [draw_step([Event || Event <- Events, Place =:= daemons orelse Event =:= kill])
                                || _ <- lists:seq(1, 150)]}.

draw_step(Events) ->
    case rand:uniform(100) of
        N when N =< 3, Events =/= [] -> draw_event(pick(Events));
        N when N =< 20 -> {sleep, pick([1, 1, 3, 20])};
        N when N =< 35 -> {pick([1, 2]), pick([collect | [{Verb, pick([db, statement, rules]), slot()} || Verb <- [close, drop]]])};
        _ -> {pick([1, 2]), draw_call()}
    end.

draw_event(pause) -> {pause, pick([vm, daemon]), pick([1, 2]), pick([20, 150])};
draw_event(disconnect) -> {pick([1, 2]), disconnect, pick([1, 2])};
draw_event(End) -> {End, pick([1, 2])}.

draw_call() ->
    Patience = pick([patient, patient, patient, {timeout, pick([1, 3, 10])}, {exit, pick([0, 1, 5])}]),
    {call, pick([open, open, prepare, prepare, step, step, copy, common, match, work]),
     [slot(), slot()], pick([0, 0, 1, 4, 15]), Patience}.

slot() -> rand:uniform(3).

smaller(History = #{steps := Steps}) ->
    {First, Second} = lists:split(length(Steps) div 2, Steps),
    [History#{steps := Fewer} || Fewer <- [First, Second | generated:without_one(Steps)], Fewer =/= Steps].

%% ---- playing

findings(#{place := Place, steps := Steps}, Vms) ->
    Journal = binary_to_list(service:gate()),
    ok = file:write_file(Journal, ""),
    Env = [{"SERVICE_JOURNAL", Journal}],
    {Options, Nodes} = lists:unzip([service:future_daemon() || Place =:= daemons, _ <- [1, 2]]),
    Starts = [Own#{env => Env} || Own <- Options],
    World = #{vms => Vms, nodes => Nodes, starts => Starts, daemons => lists:map(fun service:daemon/1, Starts)},
    Child = case Place of daemons -> [{node, Nodes}]; workers -> [{size, 1}, {env, Env}, {grace, ?PATIENCE}] end,
    [?ON(Vm, begin_history(Child, Nodes)) || Vm <- Vms],
    #{daemons := Daemons} = lists:foldl(fun play/2, World, lists:enumerate(Steps)),
    Outcomes = lists:append([?ON(Vm, end_history()) || Vm <- Vms]),
    Leaks = [{object_is_left, Node} || Vm <- Vms, Node <- ?ON(Vm, nodes_with_objects(Nodes))],
    [?ON(Vm, service:stop()) || Vm <- Vms],
    Crashes = [{crash, Why} || Daemon <- Daemons, {'EXIT', Why} <- [catch target:stop(Daemon)]],
    Leaks ++ Crashes ++ judge(Outcomes, journal(Journal), Steps).

play({_, {sleep, Ms}}, World) ->
    timer:sleep(Ms),
    World;
play({_, {pause, Kind, Index, Ms}}, World = #{vms := Vms, daemons := Daemons}) ->
    Target = lists:nth(Index, case Kind of vm -> Vms; daemon -> Daemons end),
    target:sigstop(Target),
    spawn_link(fun() -> timer:sleep(Ms), target:sigcont(Target) end),
    World;
play({_, {kill, Index}}, World = #{vms := Vms, daemons := []}) ->
    ?ON(lists:nth(Index, Vms), [os:cmd(lists:concat(["kill -KILL ", OsPid]))
                                || #{os_pid := OsPid} <- map_get(programs, hermod:info(service)), is_integer(OsPid)]),
    World;
play({_, {End, Index}}, World = #{vms := Vms, daemons := Daemons, starts := Starts}) when End =:= kill; End =:= stop ->
    Old = lists:nth(Index, Daemons),
    [?ON(Vm, service:await_ready(map_get(nodes, World))) || End =:= stop, Vm <- Vms], % as an operator would
    case End of kill -> target:kill(Old), 128 + 9 = target:await_exit(Old); stop -> target:stop(Old) end,
    New = service:daemon(lists:nth(Index, Starts)),
    World#{daemons := [if Daemon =:= Old -> New; true -> Daemon end || Daemon <- Daemons]};
play({_, {Index, disconnect, Daemon}}, World = #{vms := Vms, nodes := Nodes}) ->
    ?ON(lists:nth(Index, Vms), disconnect_node(lists:nth(Daemon, Nodes))),
    World;
play({Id, {Index, Step}}, World = #{vms := Vms}) ->
    ?ON(lists:nth(Index, Vms), act(Id, Step)),
    World.

journal(File) ->
    {ok, Text} = file:read_file(File),
    lists:map(fun binary_to_integer/1, string:lexemes(Text, "\n")).

%% ---- in a VM

begin_history(Child, Nodes) ->
    logger:set_primary_config(level, none),
    Starter = self(),
    spawn(fun() ->
        register(tables, self()),
        [ets:new(Name, [named_table, public]) || Name <- [slots, callers, outcomes]],
        Starter ! ready,
        receive stop -> ok end
    end),
    ?EXPECT(ready),
    service:start(Child),
    _ = Nodes =:= [] orelse service:await_ready(Nodes).

act(_, collect) ->
    [garbage_collect(Pid) || {Pid} <- ets:tab2list(callers)];
act(_, {drop, Type, Slot}) ->
    ets:delete(slots, {Type, Slot});
act(Id, {close, Type, Slot}) ->
    [start_caller(Id, fun() -> {close, hermod:close(Handle)} end) || Handle <- handle(Type, Slot)];
act(Id, {call, Function, [First, Second], Ms, Patience}) ->
    {Handles, Result} = case Function of
        open -> {[[]], db};
        common -> {[[]], rules};
        work -> {[[<<>>]], none};
        prepare -> {[[Db] || Db <- handle(db, First)], statement};
        step -> {[[Statement] || Statement <- handle(statement, First)], none};
        match -> {[[Rules] || Rules <- handle(rules, First)], none};
        copy -> {[[From, To] || From <- handle(db, First), To <- handle(db, Second)], none}
    end,
    Call = fun(Given) ->
        case service:call(Function, Given ++ [Id, Ms], [Option || {timeout, _} = Option <- [Patience]]) of
            Handle when is_reference(Handle) -> ets:insert(slots, {{Result, Second}, Handle}), {Patience, ok};
            {error, _} = Error -> {Patience, Error};
            _ -> {Patience, ok}
        end
    end,
    Callers = [start_caller(Id, fun() -> Call(Given) end) || Given <- Handles],
    [timer:kill_after(After, Caller) || {exit, After} <- [Patience], Caller <- Callers],
    ok.

handle(Type, Slot) -> [Handle || {_, Handle} <- ets:lookup(slots, {Type, Slot})].

start_caller(Id, Fun) ->
    Pid = spawn(fun() -> ets:insert(outcomes, {Id, try Fun() catch Class:Why -> {patient, {Class, raised, Why}} end}) end),
    ets:insert(callers, {Pid}),
    Pid.

%% Waits for all callers, and drops all handles.
end_history() ->
    [given:gone(Pid) || {Pid} <- ets:tab2list(callers)],
    Outcomes = ets:tab2list(outcomes),
    given:gone(begin Tables = whereis(tables), Tables ! stop, Tables end),
    Outcomes.

nodes_with_objects(Nodes) ->
    [Options || Options <- [[{node, Node}] || Node <- Nodes] ++ [[] || Nodes =:= []],
                (catch service:await_objects(0, Options)) =/= true].

%% ---- judging

judge(Outcomes, Journal, Steps) ->
    Sudden = [Step || Step <- Steps, element(1, Step) =:= kill orelse element(2, Step) =:= disconnect],
    HasEnds = Sudden =/= [] orelse lists:keymember(stop, 1, Steps),
    Explained = [closed, different_workers] ++ [stale_handle || HasEnds]
        ++ [Reason || Sudden =/= [], Reason <- [disconnected, {signal, sigkill}]],
    [{ran_twice, Id} || Id <- Journal -- lists:usort(Journal)]
        ++ [Finding || {Id, Outcome} <- Outcomes,
                       Finding <- judge_one(Outcome, lists:member(Id, Journal), Explained, Id)].

judge_one({close, ok}, _, _, _) -> [];
judge_one({_, ok}, HasRun, _, Id) -> [{result_without_a_run, Id} || not HasRun];
judge_one({Patience, {error, Reason}}, HasRun, Explained, Id) ->
    IsLate = is_tuple(Patience) andalso element(1, Patience) =:= timeout andalso lists:member(Reason, [timeout, busy]),
    [{{ran_although, Reason}, Id} || HasRun, lists:member(Reason, ?NOT_RUN)]
        ++ [{{failed, Reason}, Id} || not IsLate, not lists:member(Reason, Explained)];
judge_one({_, Raised}, _, _, Id) -> [{raised, {Id, Raised}}].
