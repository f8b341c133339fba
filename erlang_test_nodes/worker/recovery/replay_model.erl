%% What a library of replayed_nif.erl has to hold after a history of steps. The model is pure.
%%
%% Each serving worker has the settings of the calls that it has started with, and of those that it has run since.
%% A new worker starts with the calls that still count, and only if their files are there. A role lasts while its process is alive.
-module(replay_model).
-export([new/0, files/0, allows/2, step/2, settings/1, roles/1, obstacle/1, can_start/1]).
-export_type([model/0, step/0]).

-type file() :: 1..3.
-type actor() :: pos_integer().
-type setting() :: {add_list | load_model, file()} | {tune, integer()} | {set_option, {0 | 1, integer()}} | {toggle, none}.
-type step() :: setting()
              | {subscribe | unsubscribe | claim | listen, actor(), caller | argument} | {exit, actor()}
              | borrow % a task retains the library, releases it, and exits
              | {remove | restore, file()} | crash | restart | {forget, add_list | load_model}.

-record(model, {
    recorded = [] :: [setting()],      % those that count, the oldest first
    served = [] :: [setting()] | down, % after `forget' and a failed restart, the old worker has more
    missing = [] :: [file()],
    roles = [] :: [{subscriber | owner | listener, actor()}]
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
allows(Step, #model{served = Served}) when Step =:= crash; Step =:= borrow -> Served =/= down;
allows(_, _) -> true.

-spec step(step(), model()) -> model().
step({subscribe, Actor, _}, Model) -> add_role({subscriber, Actor}, Model);
step({claim, Actor, _}, Model) -> add_role({owner, Actor}, Model);
step({listen, Actor, _}, Model) -> add_role({listener, Actor}, Model);
step({unsubscribe, Actor, _}, Model = #model{roles = Roles}) ->
    Model#model{roles = Roles -- [{subscriber, Actor}]};
step({exit, Actor}, Model = #model{roles = Roles}) ->
    Model#model{roles = [Role || Role = {_, Other} <- Roles, Other =/= Actor]};
step({remove, File}, Model = #model{missing = Missing}) ->
    Model#model{missing = [File | Missing]};
step({restore, File}, Model = #model{missing = Missing}) ->
    recover(Model#model{missing = Missing -- [File]});
step(borrow, Model) ->
    Model;
step(crash, Model) ->
    start(Model#model{served = down});
step(restart, Model) ->
    start(Model);
step({forget, Function}, Model = #model{recorded = Recorded}) ->
    start(Model#model{recorded = [Call || Call = {Other, _} <- Recorded, Other =/= Function]});
step(Call, Model = #model{served = down, recorded = Recorded}) -> % a call can take the place of the one that fails
    Replaced = Model#model{recorded = record(Call, Recorded)},
    case key(Call) =:= load_model andalso can_start(Replaced) of
        true -> start(Replaced);
        false -> Model
    end;
step(Call, Model = #model{served = Served, recorded = Recorded}) ->
    case fails(Call, Model) of
        true -> Model;
        false -> Model#model{served = Served ++ [Call], recorded = record(Call, Recorded)}
    end.

record(Call, Recorded) -> [Other || Other <- Recorded, key(Call) =:= none orelse key(Other) =/= key(Call)] ++ [Call].

key({Function, _}) when Function =:= load_model; Function =:= tune -> Function;
key({set_option, {Key, _}}) -> {set_option, Key};
key(_) -> none.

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

failing(Model = #model{recorded = Recorded}) -> [Call || Call <- Recorded, fails(Call, Model)].

fails({set_option, {_, Value}}, _) -> Value =:= 0;
fails({Function, File}, #model{missing = Missing}) when Function =:= add_list; Function =:= load_model -> lists:member(File, Missing);
fails(_, _) -> false.

%% Returns the function that keeps the library down.
-spec obstacle(model()) -> atom() | none.
obstacle(Model = #model{served = down}) -> element(1, hd(failing(Model)));
obstacle(_) -> none.

-spec settings(model()) -> {Lists :: [file()], Loaded :: file() | 0, Threshold :: integer(), Options :: [integer()], Flag :: boolean()} | down.
settings(#model{served = down}) -> down;
settings(#model{served = Calls}) -> lists:foldl(fun set/2, {[], 0, 50, [0, 0], false}, Calls).

set({add_list, File}, Settings = {Lists, _, _, _, _}) -> setelement(1, Settings, Lists ++ [File]);
set({load_model, File}, {Lists, _, _, Options, Flag}) -> {Lists, File, 50, Options, Flag};
set({tune, Threshold}, Settings) -> setelement(3, Settings, Threshold);
set({set_option, {0, Value}}, Settings = {_, _, _, [_, Second], _}) -> setelement(4, Settings, [Value, Second]);
set({set_option, {1, Value}}, Settings = {_, _, _, [First, _], _}) -> setelement(4, Settings, [First, Value]);
set({toggle, none}, Settings = {_, _, _, _, Flag}) -> setelement(5, Settings, not Flag).

-spec roles(model()) -> [{atom(), actor()}].
roles(#model{roles = Roles}) -> Roles.
