%% Plays a program of restart_oracle_SUITE in this VM, and compares the node with its twin.
%%
%% Callers outside the tree call the ledger all the time. With two VMs, they also run on the other one.
%% On each VM, a process stands in for the adapter of Phoenix.PubSub.
-module(restart_play).
-export([prepare/0, compare/2, note/2, notes/1, broadcast/1]).
-import(restart_tree, [address/2]).

-define(SCOPE, 'Elixir.Phoenix.PubSub').
-define(ADAPTER, 'Elixir.App.PubSub.Adapter').
-define(PATIENCE, 15000).
-define(QUIET_MS, 100).
-define(SLOW_STOP_MS, 2900). % a stop that waits for all of its finish_timeout takes longer

%% ---- each VM

-spec prepare() -> ok.
prepare() ->
    unruly:load_application(),
    ok = file:set_cwd(target:log_dir()),
    {ok, _} = pg:start(?SCOPE),
    Caller = self(),
    Adapter = spawn(fun() -> ets:new(notes, [named_table, public, duplicate_bag]), Caller ! ready, listen() end),
    receive ready -> ok = pg:join(?SCOPE, ?ADAPTER, Adapter) end.

listen() ->
    receive
        {forward_to_local, _, Id, _} -> ets:insert(notes, {{heard, Id}, true});
        _ -> ok
    end,
    listen().

-spec note(term(), term()) -> true.
note(Key, Value) -> ets:insert(notes, {Key, Value}).

-spec notes(term()) -> [term()].
notes(Key) -> [Value || {_, Value} <- ets:lookup(notes, Key)].

-spec broadcast(integer()) -> term().
broadcast(Id) -> [Pid ! {forward_to_local, ledger, Id, ?SCOPE} || Pid <- pg:get_members(?SCOPE, ?ADAPTER)].

%% ---- a program

%% Returns the findings. The twin must have none.
-spec compare(map(), Other :: node()) -> [{term(), term()}].
compare(Program = #{vms := Count}, Other) ->
    process_flag(trap_exit, true),
    Vms = lists:sublist([node(), Other], Count),
    _ = if Count =:= 2 -> net_kernel:connect_node(Other); true -> disconnect_node(Other) end,
    target:wait(fun() -> lists:sort([node(Pid) || Pid <- pg:get_members(?SCOPE, ?ADAPTER)]) =:= lists:sort(Vms) end),
    Placed = Program#{vm => node(), all_vms => Vms},
    case run(Placed#{place := twin, is_spared => restart_rules:spares_its_supervisor(Program)}, []) of
        {Expected, []} -> element(2, run(Placed, Expected));
        {_, Findings} -> [{{twin, Kind}, Detail} || {Kind, Detail} <- Findings]
    end.

%% Returns the outcomes and the findings.
run(Program = #{events := Events, callers := Count, all_vms := Vms}, Expected) ->
    [erpc:call(Vm, ets, delete_all_objects, [notes]) || Vm <- Vms],
    [file:delete(File) || File <- ["journal" | tokens()]],
    restart_tree:start(Program),
    Callers = [spawn_monitor(Vm, fun() -> keep_calling(Program, Index, []) end)
               || {Index, {Vm, _}} <- lists:enumerate([{Vm, N} || Vm <- Vms, N <- lists:seq(1, Count)])],
    {Outcomes, Differences} = play(Program, Events, Expected),
    lists:foreach(fun stop_caller/1, Callers),
    Stop = final_stop(Program),
    {Outcomes, Differences ++ Stop ++ effects(Program)}.

final_stop(Program = #{all_vms := Vms}) ->
    begin_event(final_stop, Program),
    {Ms, ok} = target:ms(fun restart_tree:stop/0),
    IsGone = await(?PATIENCE, fun() -> nodes(connected) -- Vms =:= [] end),
    [{slow_stop, Ms} || Ms > ?SLOW_STOP_MS] ++ [{node_is_left, nodes(connected)} || not IsGone].

%% ---- events

%% The twin's supervisor may have reached its limit. The node's pauses can save its own, so any outcome is right.
play(Program = #{limit := Limit}, [Event | _], [gone | _]) when Limit =/= roomy ->
    {[play_together(Program, [Event], [])], []};
play(_, [], _) ->
    {[], []};
play(Program = #{gap := Gap}, Events, Expected) ->
    {Now, Later} = lists:split(if Gap =:= none -> 1; true -> length(Events) end, Events),
    {Wanted, WantedLater} = lists:split(min(1, length(Expected)), Expected),
    Outcome = play_together(Program, Now, Wanted),
    case {Wanted, Outcome} of
        {[Other], _} when Other =/= Outcome ->
            Kind = case Now of [{Way, _}] -> Way; _ -> race end,
            {[], [{{outcome, Kind}, [{twin, Other}, {node, Outcome}]}]};
        {_, #{ledger := State}} when State =/= down ->
            {Outcomes, Findings} = play(Program, Later, WantedLater),
            {[Outcome | Outcomes], Findings};
        _ ->
            {[Outcome], []}
    end.

play_together(Program, Events, Wanted) ->
    Before = look(Program),
    Ms = ?PATIENCE + restart_rules:pauses_ms(Program, Events),
    [file:delete(File) || File <- tokens()],
    Actors = [{Way, start_actor(Way, Fails, Program)} || {Way, Fails} <- Events],
    [receive {'DOWN', Monitor, _, _, _} -> ok after Ms -> note(hung, Way) end || {Way, Monitor} <- Actors],
    {Last, _} = lists:last(Events),
    settle(fun() -> outcome(Program, Last, Before, look(Program)) end, Wanted, Ms).

start_actor(Way, Fails, Program = #{place := Place, gap := Gap}) ->
    [ok = file:write_file(lists:concat([Id, N]), "")
     || Id <- Fails, N <- lists:seq(1, length([Same || Same <- Fails, Same =:= Id]))],
    Own = if Place =:= twin -> restart_rules:twin_way(Way, Program); true -> Way end,
    {_, Monitor} = spawn_monitor(fun() -> begin_event(Way, Program), catch restart_events:act(Own, Program) end),
    _ = Gap =/= none andalso timer:sleep(Gap),
    Monitor.

%% Some casts are still on their way when the event begins.
begin_event(Way, Program) ->
    note(way, Way),
    IsUp = notes(ledger) =/= [] andalso lists:last(notes(ledger)) =/= undefined,
    [begin
         Id = erlang:unique_integer([positive]),
         gen_server:cast(address(Server, Program), {save, Id}),
         _ = IsUp andalso restart_rules:keeps_casts(Program, Way, Server) andalso note(cast, Id)
     end || _ <- lists:seq(1, 20), Server <- [store, ledger]].

tokens() -> [lists:concat([Id, N]) || Id <- [ledger, last], N <- [1, 2]].

%% ---- outcomes

%% Returns the first outcome that lasts, and is the wanted one if there is one.
settle(Outcome, Wanted, Ms) ->
    await(Ms, fun() ->
        First = Outcome(),
        put(outcome, First),
        lists:prefix(Wanted, [First]) andalso timer:sleep(?QUIET_MS) =:= ok andalso Outcome() =:= First
    end),
    get(outcome).

await(Ms, Holds) ->
    try target:wait(Holds, Ms) catch error:{never_became_true, _} -> false end.

look(Program) ->
    Restarts = restart_tree:restarts(),
    {Ledger, Life} = try restart_tree:call(ledger, who, Program) catch exit:_ -> {undefined, none} end,
    note(ledger, if Restarts =:= gone -> undefined; true -> Ledger end),
    _ = is_integer(Life) andalso note(life, Life),
    Others = maps:from_list([{Id, whereis(Id)} || Id <- restart_tree:ids()]),
    Others#{cost => Restarts, ledger := Ledger}.

outcome(_, _, _, #{cost := gone}) ->
    gone;
outcome(Program = #{gap := Gap}, Way, Before, After) ->
    Change = fun(_, undefined) -> down;
                (_, _) when Gap =/= none -> alive;
                (Same, Same) -> same;
                (_, _) -> restarted
             end,
    Changes = [{Id, Change(map_get(Id, Before), map_get(Id, After))} || Id <- restart_tree:ids()],
    Cost = [{cost, map_get(cost, After) - map_get(cost, Before)} || restart_rules:counts_cost(Program, Way)],
    maps:from_list(Changes ++ Cost).

%% ---- effects

%% A caller's numbers are above all others, and begin with its index.
keep_calling(Program, Index, Answered) ->
    Id = Index bsl 48 + erlang:unique_integer([positive]),
    Answer = try [{Id, element(2, restart_tree:call(ledger, {book, Id}, Program))}] catch exit:_ -> [] end,
    receive
        stop -> exit({answered, Answer ++ Answered})
    after 2 ->
        keep_calling(Program, Index, Answer ++ Answered)
    end.

stop_caller({Pid, Monitor}) ->
    Pid ! stop,
    receive
        {'DOWN', Monitor, _, _, {answered, Answers}} -> [{note(answered, Id), note(life, Life)} || {Id, Life} <- Answers];
        {'DOWN', Monitor, _, _, Reason} -> note(lost_caller, Reason)
    end.

%% Each answered call is in the journal once. Each start and each answered call has its broadcast on
%% each VM. Each terminate has its save.
effects(Program = #{all_vms := Vms}) ->
    Journal = case file:consult("journal") of {ok, Ids} -> Ids; {error, enoent} -> [] end,
    [Ways, Answered] = [notes(way), notes(answered)],
    Unheard = fun(Ids) -> [{Vm, Id} || restart_rules:keeps_broadcasts(Program, Ways), Vm <- Vms,
                                       Id <- erpc:call(Vm, fun() -> unheard(Ids) end)] end,
    Losses = [{call_without_effect, Answered -- Journal},
              {effect_twice, Journal -- lists:usort(Journal)},
              {lost_cast, notes(cast) -- Journal},
              {lost_broadcast_of_init, Unheard([-Life || Life <- lists:usort(notes(life))])},
              {lost_broadcast, Unheard(Answered)},
              {lost_save, [Way || restart_rules:keeps_saves(Program, Ways), Way <- notes(unsaved)]},
              {lost_caller, notes(lost_caller)},
              {hung_request, notes(hung)}],
    [{Kind, {length(Found), hd(Found)}} || {Kind, Found = [_ | _]} <- Losses].

unheard(Ids) ->
    Missing = fun() -> [Id || Id <- Ids, not ets:member(notes, {heard, Id})] end,
    await(3000, fun() -> Missing() =:= [] end),
    Missing().
