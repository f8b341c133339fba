%% The permitted differences between a supervised node and its twin, for restart_oracle_SUITE.
%% Each follows from one child standing for a whole OS process. The functions cite them by number.
%%
%% 1. A server that stops with normal, shutdown or {shutdown, _} stays down, and the supervisor does not
%%    notice. The supervisor could only restart the whole node, which would take the other servers' state.
%% 2. The exit signal `shutdown' restarts a transient child too. If the child stayed down, one linked
%%    caller's exit would end all servers of the node for good.
%% 3. hermod:restart/1 refuses a temporary child, costs a restart only under a dynamic supervisor, and
%%    repeats a failed start after a pause. OTP has no planned restart: a supervisor forgets a stopped
%%    temporary or dynamic child, and does not repeat a failed restart_child.
%% 4. After repeated failures, a restart waits. One bad request can crash the node again at once, and
%%    would otherwise end the application, from which the node is meant to isolate it.
%% 5. A handler that hangs restarts the node. It blocks the ticks too, so the VM drops the connection.
%% 6. A crash or exit ends all servers, and loses unsent output, which is in the memory of that process.
%%    A node with a fixed name holds no broadcasts at its start, because it cannot know who will connect.
%% 7. The other servers restart with a failed one, and are away while the child is stopped, because a
%%    supervisor restarts whole children.
-module(restart_rules).
-export([is_comparable/1, twin_way/2, twin_traps_exits/1, spares_its_supervisor/1, counts_cost/2, pauses_ms/2,
         keeps_broadcasts/2, keeps_saves/2, keeps_casts/3]).

-type program() :: map().
-type way() :: term().

-spec is_comparable(program()) -> boolean().
is_comparable(Program = #{events := Events}) ->
    is_valid(Program) andalso lists:all(fun({Way, _}) -> suits(Way, Program) end, Events)
        andalso (map_get(gap, Program) =:= none orelse may_race(Program))
        andalso not needs_the_node_in_a_pause(Program).

is_valid(Program = #{significant := true, restart := Restart, supervisor := Supervisor}) ->
    Restart =:= transient andalso not restart_tree:is_dynamic(Supervisor)
        andalso is_valid(Program#{significant := false});
%% In OTP too, a supervisor learns of the exits of two linked children in either order. That decides their cost.
is_valid(#{last := links, limit := Limit}) when Limit =/= roomy ->
    false;
%% Its children share one restart type, so the reason of a link's signal would matter.
is_valid(#{supervisor := simple_one_for_one, restart := Restart, last := links}) ->
    Restart =:= permanent;
is_valid(_) ->
    true.

%% In OTP too, a race decides how many restarts it costs, and which end comes first.
%% A dynamic supervisor would get a second ledger if the first has restarted before terminate_child.
may_race(#{supervisor := Supervisor, restart := Restart, limit := Limit, events := Events}) ->
    Serial = restart_events:wanted_ends() ++ restart_events:hangs()
        ++ [terminate_child || restart_tree:is_dynamic(Supervisor)],
    Restart =:= permanent andalso Limit =:= roomy
        andalso not lists:any(fun({Way, _}) -> lists:member(Way, Serial) end, Events).

%% A lost connection breaks links, and restarts no node with a fixed name.
suits(Way, #{place := Place, last := Last}) when Way =:= disconnect; Way =:= hang ->
    Place =:= sidecar andalso Last =/= links;
suits({hung, {kill, first}}, #{supervisor := Supervisor}) ->
    Supervisor =:= rest_for_one orelse Supervisor =:= one_for_all;
suits({hung, planned}, #{restart := Restart}) ->
    Restart =/= temporary;
suits(_, _) ->
    true.

%% 3. Under one_for_one, such a child uses up the supervisor's restarts.
needs_the_node_in_a_pause(#{supervisor := Supervisor, last := Last, events := Events}) ->
    Supervisor =:= one_for_one andalso Last =/= idle andalso retry_pauses_ms(Events) > 0.

%% Returns what the twin gets instead.
-spec twin_way(way(), program()) -> way().
twin_way({gen_server_stop, Reason}, _) -> {stop_unnoticed, Reason}; % 1
twin_way({stop, Reason}, _) when Reason =/= broken -> {stop_unnoticed, Reason}; % 1
twin_way(planned, #{restart := temporary}) -> nothing; % 3
twin_way(planned, _) -> {stop, broken}; % 3
twin_way({hung, planned}, _) -> {hung, {signal, kill}}; % 3
twin_way({hung, Way}, Program) -> {hung, twin_way(Way, Program)};
twin_way(hang, _) -> {signal, kill}; % 5
twin_way(Way, _) when Way =:= exit_0; Way =:= quit -> {stop, shutdown}; % the node's end breaks links
twin_way(exit_1, _) -> segfault;
twin_way(sigkill, _) -> {signal, kill};
twin_way({rpc, Reason}, _) -> {signal, Reason};
twin_way({visitor, Reason}, _) -> {link, Reason};
twin_way({own, _}, _) -> nothing;
twin_way(disconnect, _) -> nothing;
twin_way(Way, _) -> Way.

%% 2. So the twin turns each exit signal into a failure.
-spec twin_traps_exits(program()) -> boolean().
twin_traps_exits(#{restart := Restart}) -> Restart =:= transient.

%% 4. Failures of the node alone never end a supervisor that allows three restarts. So the twin's allows more.
-spec spares_its_supervisor(program()) -> boolean().
spares_its_supervisor(#{limit := Limit, events := Events}) ->
    IsPaced = fun({Way, Fails}) -> Fails =:= [] andalso lists:member(Way, restart_events:failures()) end,
    Limit =:= elixir andalso lists:all(IsPaced, Events).

%% 3. The cost also varies in OTP if events race, or if a child links to the ledger.
%% Under a default limit, the supervisor forgets its restarts after five seconds.
-spec counts_cost(program(), way()) -> boolean().
counts_cost(Program, {hung, Way}) ->
    counts_cost(Program, Way);
counts_cost(#{supervisor := Supervisor, last := Last, gap := Gap, limit := Limit}, Way) ->
    Gap =:= none andalso Limit =:= roomy andalso Last =/= links
        andalso (Way =/= planned orelse restart_tree:is_dynamic(Supervisor)).

%% Returns how much longer than its twin the node may take.
-spec pauses_ms(program(), Events :: [{way(), list()}]) -> non_neg_integer().
pauses_ms(#{limit := Limit}, Events) ->
    Hangs = [Way || {Way, _} <- Events, lists:member(Way, restart_events:hangs())],
    retry_pauses_ms(Events) + 35000 * length(Hangs) + if Limit =:= roomy -> 0; true -> 6100 end.

%% 3. The first pause is a second, and each further one is twice as long.
retry_pauses_ms(Events) ->
    Fails = lists:append([Children || {_, Children} <- Events]),
    case lists:keymember(planned, 1, Events) orelse lists:keymember({hung, planned}, 1, Events) of
        true -> 1000 bsl min(5, length(Fails)) - 1000;
        false -> 0
    end.

%% 6
is_sudden(Way) ->
    lists:member(Way, [segfault, sigkill, exit_0, exit_1, {kill, ledger}, disconnect | restart_events:hangs()]).

%% 6. A node with a fixed name holds no broadcasts at its start.
-spec keeps_broadcasts(program(), [way()]) -> boolean().
keeps_broadcasts(#{place := Place}, Ways) -> Place =/= fixed_name andalso not lists:any(fun is_sudden/1, Ways).

%% 7. `store' is away whenever its node is. That includes a supervisor's end after a failed start.
-spec keeps_saves(program(), [way()]) -> boolean().
keeps_saves(#{restart := Restart, supervisor := Supervisor, limit := Limit, events := Events}, Ways) ->
    Restart =/= temporary andalso not restart_tree:is_dynamic(Supervisor)
        andalso (Limit =:= roomy orelse lists:all(fun({_, Fails}) -> Fails =:= [] end, Events))
        andalso not lists:any(fun(Way) -> is_sudden(Way) orelse Way =:= terminate_child orelse Way =:= quit end, Ways).

%% Returns whether this server handles the casts that were sent to it right before the event.
%% An exit signal overtakes a mailbox, as in OTP. The twin has to trap exits to finish its own.
-spec keeps_casts(program(), way(), ledger | store) -> boolean().
keeps_casts(#{gap := Gap, place := Place, last := Last}, Way, Server) ->
    IsOrderly = lists:member(Way, [planned, terminate_child, quit, {stop, broken}, {kill, first}, final_stop]),
    Gap =:= none andalso not is_sudden(Way)
        andalso (Server =:= store orelse IsOrderly andalso Place =/= twin andalso Last =/= links).
