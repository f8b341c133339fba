%% Generates histories of settings, subscribers, missing files, crashes and restarts, and plays them on replayed_nif.erl.
%% After each step, each worker has the state of replay_model.erl, or it names the call that keeps it down.
-module(replay_histories).
-behaviour(generated).
-export([draw/0, findings/2, smaller/1]).
-import(generated, [pick/1]).

%% With two workers, one is busy during the steps of `behind', and has to catch up afterwards.
-type program() :: {Options :: [{fork, true} | {size, 2}], [replay_model:step() | {behind, [replay_model:step()]}]}.

-define(LIBRARY, replayed_nif).
-define(REPLAY, [{add_list, all}, {toggle, all}, {load_model, last}, {tune, last}, {set_option, {last, 1}}
                 | [{Function, while_alive} || Function <- [subscribe, unsubscribe, claim, set_listener, start_listener, retain, release]]]).
-define(PATIENCE, 30000).
-define(STEPS, 40).
-define(OUTAGE_MS, 20). % the timeout of a call that no worker should take

-spec draw() -> program().
draw() -> {pick([[], [], [{fork, true}]]) ++ pick([[], [{size, 2}]]), [draw_step() || _ <- lists:seq(1, ?STEPS)] ++ [crash]}.

draw_step() ->
    File = pick(replay_model:files()),
    Behind = {behind, [pick(draw_calls()) || _ <- lists:seq(1, rand:uniform(6))]},
    Files = [{remove, File}, {restore, File}, {restore, File}],
    Ends = [crash, crash, pick([restart, restart, {forget, add_list}, {forget, load_model}])],
    pick(draw_calls() ++ [Behind, Behind, Behind] ++ Files ++ Ends).

draw_calls() ->
    {File, Actor, How} = {pick(replay_model:files()), rand:uniform(3), pick([caller, argument])},
    Settings = [{add_list, File}, {load_model, File}, {tune, rand:uniform(9)},
                {set_option, {pick([0, 1]), pick([0, 1, 2])}}, {toggle, none}],
    Processes = [{Verb, Actor, How} || Verb <- [subscribe, unsubscribe, claim, listen]] ++ [{exit, Actor}, {exit, Actor}],
    Settings ++ Processes ++ [borrow, borrow].

-spec smaller(program()) -> [program()].
smaller({Options, Steps}) ->
    Shorter = fun({behind, Inner}) -> [{behind, Fewer} || Fewer <- generated:without_one(Inner)]; (_) -> [] end,
    [{Fewer, Steps} || Fewer <- generated:without_one(Options)]
        ++ [{Options, Fewer} || Fewer <- generated:without_one(Steps) ++ generated:with_one_smaller(Shorter, Steps)].

-spec findings(program(), term()) -> [{atom(), term()}].
findings({Options, Steps}, _) ->
    Folder = binary_to_list(stateful:new_path()),
    ok = file:make_dir(Folder),
    put(folder, Folder),
    put(size, proplists:get_value(size, Options, 1)),
    lists:foreach(fun restore/1, replay_model:files()),
    Common = [{replay, ?REPLAY}, {start_timeout, ?PATIENCE}, {busy_wait, false}],
    ok = stateful:start_nif(?LIBRARY, "replayed_nif", Common ++ Options),
    _ = ?LIBRARY:state(), % later calls don't count as those of on_load
    try lists:foldl(fun play/2, replay_model:new(), Steps) of
        _ -> []
    catch
        throw:Finding -> [Finding]
    after
        hermod_nif_libraries:stop_all(),
        [end_actor(Actor) || {{actor, Actor}, _} <- get()]
    end.

play(Step, Before) ->
    After = take(Step, Before),
    check(Step, After, erlang:monotonic_time(millisecond) + ?PATIENCE),
    After.

take({behind, Steps}, Before) ->
    case replay_model:obstacle(Before) of
        none -> element(1, while_held(get(size) - 1, Before, fun() -> lists:foldl(fun take/2, Before, Steps) end));
        _ -> Before
    end;
take(Step, Before) ->
    case replay_model:allows(Step, Before) of
        true ->
            After = replay_model:step(Step, Before),
            perform(Step, After),
            After;
        false ->
            Before
    end.

%% Runs Fun while this many workers are busy. Also returns the answer of each. With `size', a worker runs one call at a time.
while_held(Count, Model, Fun) ->
    {Gate, Test} = {filename:join(get(folder), "gate"), self()},
    ok = file:write_file(Gate, ""),
    Hold = fun(Tag) ->
        Answer = call(hold, [Gate, Test, Tag], Model),
        _ = [Test ! {held, Tag} || element(1, Answer) =:= error],
        Test ! {answer, Tag, Answer}
    end,
    Tags = [make_ref() || _ <- lists:seq(1, Count)],
    _ = [spawn_link(fun() -> Hold(Tag) end) || Tag <- Tags],
    _ = [receive {held, Tag} -> ok end || Tag <- Tags],
    Result = try Fun() after ok = file:delete(Gate) end,
    {Result, [receive {answer, Tag, Answer} -> Answer end || Tag <- Tags]}.

%% ---- steps

perform({tune, Threshold}, Model) ->
    call(tune, [Threshold], Model);
perform({set_option, {Key, Value}}, Model) ->
    call(set_option, [Key, Value], Model);
perform({toggle, none}, Model) ->
    call(toggle, [], Model);
perform({Function, File}, Model) when Function =:= add_list; Function =:= load_model ->
    _ = try call(Function, [path(File)], Model) catch error:badarg -> no_file end,
    %% In an outage, the step lasts until a worker has tried the new model.
    Pool = hermod_children:where(?LIBRARY),
    target:wait(fun() -> hermod_history:proposals(gen_server:call(Pool, history)) =:= [] end);
perform({listen, Actor, How}, Model) ->
    [perform({Function, Actor, How}, Model) || Function <- [set_listener, start_listener]];
perform(Step = {Function, Actor, argument}, Model) ->
    expect(Step, {ok, ok}, call(Function, [actor(Actor)], Model));
perform(Step = {Function, Actor, caller}, Model) ->
    Test = self(),
    actor(Actor) ! fun() -> Test ! {called, call(Function, [], Model)} end,
    expect(Step, {ok, ok}, receive {called, Result} -> Result end);
perform(borrow, Model) ->
    {_, Monitor} = spawn_monitor(fun() -> exit([call(Function, [], Model) || Function <- [retain, release]]) end),
    expect(borrow, [{ok, ok}, {ok, ok}], receive {'DOWN', Monitor, _, _, Results} -> Results end);
perform({exit, Actor}, _) ->
    end_actor(Actor);
perform({remove, File}, _) ->
    ok = file:delete(path(File));
perform({restore, File}, _) ->
    restore(File);
perform(crash, _) ->
    OsPids = os_pids(),
    _ = os:cmd(lists:append(["kill -KILL" | [" " ++ integer_to_list(OsPid) || OsPid <- OsPids]])),
    target:wait(fun() -> OsPids -- os_pids() =:= OsPids end);
perform(restart, Model) ->
    restart([], Model);
perform({forget, Function}, Model) ->
    restart([{forget, [Function]}], Model).

os_pids() -> [OsPid || #{os_pid := OsPid} <- map_get(programs, hermod:info(?LIBRARY))].

restart(Options, Model) ->
    Expected = case replay_model:can_start(Model) of true -> ok; false -> {error, load_failed} end,
    expect(restart, Expected, hermod:restart(?LIBRARY, Options)).

expect(_, Same, Same) -> ok;
expect(Step, _, Result) -> throw({result, {Step, Result}}).

call(Function, Arguments, Model) ->
    Timeout = case replay_model:obstacle(Model) of none -> ?PATIENCE; _ -> ?OUTAGE_MS end,
    hermod:call(?LIBRARY, Function, Arguments, Timeout).

path(File) -> filename:join(get(folder), integer_to_list(File)).

%% A starting worker must not find a file that is still empty.
restore(File) ->
    New = path(File) ++ ".new",
    ok = file:write_file(New, integer_to_list(File)),
    ok = file:rename(New, path(File)).

actor(Actor) ->
    _ = [put({actor, Actor}, spawn(fun Act() -> receive Fun -> Fun(), Act() end end)) || get({actor, Actor}) =:= undefined],
    get({actor, Actor}).

end_actor(Actor) ->
    Monitor = monitor(process, actor(Actor)),
    exit(erase({actor, Actor}), kill),
    receive {'DOWN', Monitor, _, _, _} -> ok end.

%% ---- the comparison

%% Wrong settings are a finding at once. The library may need time to start, and to learn of an exit.
check(Step, Model, EndMs) ->
    {ok, Answers} = while_held(get(size), Model, fun() -> ok end),
    Kinds = lists:usort([compare(Answer, Model) || Answer <- Answers]) -- [same],
    case Kinds =/= [] andalso (lists:member(settings, Kinds) orelse erlang:monotonic_time(millisecond) >= EndMs) of
        true -> throw({lists:last(Kinds), {Step, Answers, replay_model:settings(Model), replay_model:roles(Model)}});
        false when Kinds =:= [] -> ok;
        false -> timer:sleep(2), check(Step, Model, EndMs)
    end.

compare({ok, {{Settings, Roles}, Retained}}, Model) ->
    Expected = [{Role, actor(Actor)} || {Role, Actor} <- replay_model:roles(Model)],
    case {Settings =:= replay_model:settings(Model) andalso Retained =:= 0, lists:sort(Roles) =:= lists:sort(Expected)} of
        {false, _} -> settings;
        {true, false} -> roles;
        {true, true} -> same
    end;
compare({error, {replay, Text}}, Model) ->
    case string:prefix(Text, ["replay of ", atom_to_list(replay_model:obstacle(Model)), "/1 fails"]) of
        nomatch -> outage;
        _ -> same
    end;
compare({error, _}, _) ->
    outage.
