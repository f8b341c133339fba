%% Makes the random steps of worker_property_SUITE from a seed. Each call in a plan says where the
%% manual sends it, and which settings were made there. This module starts no process.
-module(recovery_plan).
-export([new/2]).
-export_type([actor/0, scope/0, starter/0, step/0]).

-define(MAX_OPEN_BLOCKS, 3).
-define(MAX_ACTORS, 10).

%% An actor is a process. Actor 0 exists from the start. Other actors, and blocks, have the number
%% of the step that has started them.
-type actor() :: non_neg_integer().
-type block() :: pos_integer().
-type scope() :: shared | block().
-type starter() :: task | linked_task | supervised_task | agent.
-type action() ::
    {start, starter(), actor()} | {set, integer()} | {refused, atom(), [term()]}
    | {read | read_in_spawn | enter, scope(), History :: [integer()]} | {leave, return | raise}
    | {kill, [block()]} | crash | restart | {crash_in_owner | ask_owners, History :: [integer()]}.
-type step() :: {actor(), action()}.

%% `own' has the blocks that the actor runs, and `inherited' those in which it was started. The
%% innermost block comes first.
-record(actor, {own = [] :: [block()], inherited = [] :: [block()], parent :: actor() | undefined}).
-record(model, {actors = #{0 => #actor{}} :: #{actor() => #actor{}},
                scopes = #{shared => []} :: #{scope() => [integer()] | lost | ended}}).

-spec new(Seed :: integer(), Length :: pos_integer()) -> [step()].
new(Seed, Length) ->
    _ = rand:seed(exsss, Seed),
    {Steps, Model} = lists:mapfoldl(fun step/2, #model{}, lists:seq(1, Length)),
    Reads = [{Id, read(Id, Model)} || Id <- actors(Model)],
    Steps ++ Reads ++ [{0, {ask_owners, history(shared, Model)}}].

step(Number, Model) ->
    Id = pick(actors(Model)),
    Choices = choices(Number, Id, Model),
    Action = pick([Choice || {Weight, true, Choice} <- Choices, _ <- lists:seq(1, Weight)]),
    {{Id, Action}, next(Action, Id, Model)}.

pick(List) -> lists:nth(rand:uniform(length(List)), List).

actors(#model{actors = Actors}) -> lists:sort(maps:keys(Actors)).

history(Scope, #model{scopes = Scopes}) -> maps:get(Scope, Scopes).

scope(Id, Model = #model{actors = Actors}) ->
    #actor{own = Own, inherited = Inherited} = maps:get(Id, Actors),
    hd([Scope || Scope <- Own ++ Inherited ++ [shared], history(Scope, Model) =/= ended]).

read(Id, Model) ->
    Scope = scope(Id, Model),
    case history(Scope, Model) of
        lost -> {refused, state, [[]]};
        History -> {read, Scope, History}
    end.

%% Returns {Weight, IsPossible, Action}. There are few values, so that settings repeat.
choices(Number, Id, Model = #model{actors = Actors}) ->
    Scope = scope(Id, Model),
    History = history(Scope, Model),
    Shared = history(shared, Model),
    HasWorker = History =/= lost,
    #actor{own = Blocks} = maps:get(Id, Actors),
    RunsBlock = Blocks =/= [],
    Open = [Block || #actor{own = Own} <- maps:values(Actors), Block <- Own],
    Start = {start, pick([task, linked_task, supervised_task, agent]), Number},
    HasRoom = map_size(Actors) < ?MAX_ACTORS,
    [{10, true, read(Id, Model)},
     {6, HasWorker, {set, rand:uniform(3)}},
     {2, not HasWorker, {refused, set, [9]}},
     {2, HasRoom, Start},
     {6, HasRoom andalso Scope =/= shared, Start},
     {4, HasWorker andalso length(Open) < ?MAX_OPEN_BLOCKS, {enter, Number, Shared}},
     {2, HasWorker andalso RunsBlock, {read_in_spawn, Scope, History}},
     {8, RunsBlock, {leave, pick([return, raise])}},
     {2, Id =/= 0 andalso can_be_killed(Id, Actors), {kill, Blocks}},
     {2, HasWorker, crash},
     {1, Scope =:= shared, {crash_in_owner, Shared}},
     {1, Scope =:= shared, restart},
     {1, true, {ask_owners, Shared}}].

%% A chain of tasks and servers needs its starters alive. The direct children of a block don't.
can_be_killed(Id, Actors) ->
    #actor{own = Own} = maps:get(Id, Actors),
    Children = [Child || Child = #actor{parent = Parent} <- maps:values(Actors),
                         Parent =:= Id],
    lists:all(fun(#actor{inherited = Blocks}) -> Blocks -- Own =/= Blocks end, Children).

next({start, _, New}, Id, Model = #model{actors = Actors}) ->
    #actor{own = Own, inherited = Inherited} = maps:get(Id, Actors),
    put_actor(New, #actor{inherited = Own ++ Inherited, parent = Id}, Model);
next({set, Value}, Id, Model) ->
    Scope = scope(Id, Model),
    put_scope(Scope, history(Scope, Model) ++ [Value], Model);
next({enter, Block, History}, Id, Model = #model{actors = Actors}) ->
    Actor = #actor{own = Own} = maps:get(Id, Actors),
    Entered = put_actor(Id, Actor#actor{own = [Block | Own]}, Model),
    put_scope(Block, History, Entered);
next({leave, _}, Id, Model = #model{actors = Actors}) ->
    Actor = #actor{own = [Block | Outer]} = maps:get(Id, Actors),
    Left = put_actor(Id, Actor#actor{own = Outer}, Model),
    case history(Block, Model) of
        lost -> Left;
        _ -> put_scope(Block, ended, Left)
    end;
next({kill, Blocks}, Id, Model = #model{actors = Actors}) ->
    lists:foldl(fun lose/2, Model#model{actors = maps:remove(Id, Actors)}, Blocks);
next(crash, Id, Model) ->
    lose(scope(Id, Model), Model);
next(_, _, Model) ->
    Model.

%% The crash of a shared worker changes nothing that a later call can see.
lose(shared, Model) -> Model;
lose(Block, Model) -> put_scope(Block, lost, Model).

put_actor(Id, Actor, Model = #model{actors = Actors}) -> Model#model{actors = Actors#{Id => Actor}}.

put_scope(Scope, State, Model = #model{scopes = Scopes}) ->
    Model#model{scopes = Scopes#{Scope => State}}.
