%% What a library of src/replayed_nif.erl has to hold after a history of steps. The model is pure.
%%
%% A worker's settings come from all calls that it or its predecessors have run.
%% It can start only if the files of all lists, and that of the newest model, are there.
-module(replay_model).
-export([new/0, files/0, allows/2, step/2, settings/1, roles/1, obstacle/1, can_start/1, has_exited_listener/1]).
-export_type([model/0, step/0]).

-type file() :: 1..3.
-type actor() :: pos_integer().
-type setting() :: {add_list | load_model, file()} | {tune, integer()}.
-type step() :: setting()
              | {subscribe | unsubscribe | claim | listen, actor(), caller | argument} | {exit, actor()}
              | {remove | restore, file()} | crash | restart | {forget, add_list | load_model}.

-record(model, {
    recorded = [] :: [setting()],      % the oldest first
    served = [] :: [setting()] | down, % after `forget' and a failed restart, the old worker has more
    missing = [] :: [file()],
    roles = [] :: [{subscriber | owner | listener, actor()}],
    has_exited_listener = false :: boolean()
}).
-opaque model() :: #model{}.

-spec new() -> model().
new() -> #model{}.

-spec files() -> [file()].
files() -> [1, 2, 3].

%% Returns whether the step makes sense now. A process asks only for what the library would grant.
-spec allows(step(), model()) -> boolean().
allows({_, _, _}, #model{served = down}) -> false;
allows({subscribe, Actor, _}, #model{roles = Roles}) -> not lists:member({subscriber, Actor}, Roles);
allows({unsubscribe, Actor, _}, #model{roles = Roles}) -> lists:member({subscriber, Actor}, Roles);
allows({claim, _, _}, #model{roles = Roles}) -> not lists:keymember(owner, 1, Roles);
allows({listen, Actor, _}, #model{roles = Roles}) -> not lists:member({listener, Actor}, Roles);
allows({remove, File}, #model{missing = Missing}) -> not lists:member(File, Missing);
allows({restore, File}, #model{missing = Missing}) -> lists:member(File, Missing);
allows(crash, #model{served = Served}) -> Served =/= down;
allows({load_model, _}, Model = #model{served = down}) -> % a missing list would leave the new model untried
    obstacle(Model) =/= load_model orelse length(failing(Model)) =:= 1;
allows(_, _) -> true.

-spec step(step(), model()) -> model().
step({subscribe, Actor, _}, Model) -> add_role({subscriber, Actor}, Model);
step({claim, Actor, _}, Model) -> add_role({owner, Actor}, Model);
step({listen, Actor, _}, Model) -> add_role({listener, Actor}, Model);
step({unsubscribe, Actor, _}, Model = #model{roles = Roles}) ->
    Model#model{roles = Roles -- [{subscriber, Actor}]};
step({exit, Actor}, Model = #model{roles = Roles, has_exited_listener = Before}) ->
    Model#model{roles = [Role || Role = {_, Other} <- Roles, Other =/= Actor],
                has_exited_listener = Before orelse lists:member({listener, Actor}, Roles)};
step({remove, File}, Model = #model{missing = Missing}) ->
    Model#model{missing = [File | Missing]};
step({restore, File}, Model = #model{missing = Missing}) ->
    recover(Model#model{missing = Missing -- [File]});
step(crash, Model) ->
    start(Model#model{served = down});
step(restart, Model) ->
    start(Model);
step({forget, Function}, Model = #model{recorded = Recorded}) ->
    start(Model#model{recorded = [Call || Call = {Other, _} <- Recorded, Other =/= Function]});
step(Call, Model = #model{served = down, recorded = Recorded}) ->
    case {Call, obstacle(Model), lacks_file(Call, Model)} of
        {{load_model, _}, load_model, false} -> recover(Model#model{recorded = Recorded ++ [Call]});
        _ -> Model
    end;
step(Call, Model = #model{served = Served, recorded = Recorded}) ->
    case lacks_file(Call, Model) of
        true -> Model;
        false -> Model#model{served = Served ++ [Call], recorded = Recorded ++ [Call]}
    end.

add_role(Role, Model = #model{roles = Roles}) -> Model#model{roles = [Role | Roles]}.

recover(Model = #model{served = down}) -> start(Model);
recover(Model) -> Model.

start(Model = #model{recorded = Recorded}) ->
    case can_start(Model) of
        true -> Model#model{served = Recorded};
        false -> Model
    end.

-spec can_start(model()) -> boolean().
can_start(Model) -> failing(Model) =:= [].

failing(Model = #model{recorded = Recorded}) -> [Call || Call <- needed(Recorded), lacks_file(Call, Model)].

needed([]) ->
    [];
needed([Call = {Function, _} | Later]) ->
    IsReplaced = Function =:= load_model andalso lists:keymember(load_model, 1, Later),
    [Call || not IsReplaced] ++ needed(Later).

lacks_file({tune, _}, _) -> false;
lacks_file({_, File}, #model{missing = Missing}) -> lists:member(File, Missing).

%% Returns the function that keeps the library down.
-spec obstacle(model()) -> atom() | none.
obstacle(Model = #model{served = down}) -> element(1, hd(failing(Model)));
obstacle(_) -> none.

-spec settings(model()) -> {Lists :: [file()], Loaded :: file() | 0, Threshold :: integer()} | down.
settings(#model{served = down}) -> down;
settings(#model{served = Calls}) -> lists:foldl(fun set/2, {[], 0, 50}, Calls).

set({add_list, File}, {Lists, Loaded, Threshold}) -> {Lists ++ [File], Loaded, Threshold};
set({load_model, File}, {Lists, _, _}) -> {Lists, File, 50};
set({tune, Threshold}, {Lists, Loaded, _}) -> {Lists, Loaded, Threshold}.

-spec roles(model()) -> [{atom(), actor()}].
roles(#model{roles = Roles}) -> Roles.

%% Such a listener costs one failed start.
-spec has_exited_listener(model()) -> boolean().
has_exited_listener(#model{has_exited_listener = Has}) -> Has.
