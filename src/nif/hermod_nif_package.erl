%% @private
%% Finds the listed modules of a package in its BEAM files.
-module(hermod_nif_package).
-export([modules/1, siblings/1, possible_nifs/1]).

-spec modules(App :: atom()) -> [module()].
modules(App) -> lists:flatmap(fun own_modules/1, hermod_packages:parts(App)).

-spec own_modules(App :: atom()) -> [module()].
own_modules(App) ->
    case code:lib_dir(App) of
        {error, _} -> [];
        Folder -> matching(fun hermod_nif_patch:is_patched/1, filename:join(Folder, "ebin"))
    end.

%% Returns the other listed modules of a module's package.
-spec siblings(module()) -> [module()].
siblings(Module) ->
    case code:which(Module) of
        File when is_list(File) -> siblings(Module, filename:dirname(File));
        _ -> []
    end.

%% A module that was moved at run time has no patched file. Any NIF module of its package may then be listed.
siblings(Module, Folder) ->
    Patched = matching(fun hermod_nif_patch:is_patched/1, Folder),
    case lists:member(Module, Patched) of
        true -> Patched -- [Module];
        false -> matching(fun hermod_nif_patch:loads_nif/1, Folder) -- [Module]
    end.

matching(Test, Folder) ->
    [list_to_atom(filename:rootname(Name)) || Name <- filelib:wildcard("*.beam", Folder),
                                              {ok, Beam} <- [file:read_file(filename:join(Folder, Name))],
                                              Test(Beam)].

%% Returns the functions that have a key (hermod_nif:key/3), without loading the module.
-spec possible_nifs(module()) -> [{atom(), arity()}].
possible_nifs(Module) ->
    [{list_to_atom(Function), Arity}
     || {_, Beam, _} <- [code:get_object_code(Module)],
        {ok, {_, [{atoms, Atoms}]}} <- [beam_lib:chunks(patched(Beam), [atoms])], {_, Atom} <- Atoms,
        [$: | Rest] <- [string:prefix(atom_to_list(Atom), atom_to_list(Module))],
        [Function, Digits] <- [string:split(Rest, "/", trailing)], {Arity, ""} <- [string:to_integer(Digits)]].

patched(Beam) ->
    case hermod_nif_patch:is_patched(Beam) orelse hermod_nif_patch:patch(Beam, hermod, []) of
        {ok, Patched} -> Patched;
        _ -> Beam
    end.
