%% @private
%% Finds the listed modules of a package in its BEAM files.
-module(hermod_nif_package).
-export([modules/1, siblings/1, possible_nifs/1]).

-spec modules(App :: atom()) -> [module()].
modules(App) ->
    case code:lib_dir(App) of
        {error, _} -> [];
        Folder -> listed(filename:join(Folder, "ebin"))
    end.

%% Returns the other listed modules of a module's package.
-spec siblings(module()) -> [module()].
siblings(Module) ->
    case code:which(Module) of
        File when is_list(File) -> listed(filename:dirname(File)) -- [Module];
        _ -> []
    end.

listed(Folder) ->
    [list_to_atom(filename:rootname(Name)) || Name <- filelib:wildcard("*.beam", Folder),
                                              {ok, Beam} <- [file:read_file(filename:join(Folder, Name))],
                                              hermod_nif_patch:is_patched(Beam)].

%% Returns the functions that have a key (hermod_nif:key/3), without loading the module.
-spec possible_nifs(module()) -> [{atom(), arity()}].
possible_nifs(Module) ->
    [{list_to_atom(Function), Arity}
     || {_, Beam, _} <- [code:get_object_code(Module)],
        {ok, {_, [{atoms, Atoms}]}} <- [beam_lib:chunks(Beam, [atoms])], {_, Atom} <- Atoms,
        [$: | Rest] <- [string:prefix(atom_to_list(Atom), atom_to_list(Module))],
        [Function, Digits] <- [string:split(Rest, "/", trailing)], {Arity, ""} <- [string:to_integer(Digits)]].
