%% @private
%% Finds a worker's files after a hot upgrade.
%%
%% An upgrade gives an application a new folder, lib/APP-VERSION. The old files belong to the code
%% that has loaded them, so workers use them until the old folder is removed.
-module(hermod_upgrade).
-export([follow/1]).

%% Returns the options for a worker that starts now.
-spec follow(hermod_options:options()) -> hermod_options:options().
follow(Options = #{load := Files, sandbox := Sandbox}) ->
    Options#{load := lists:map(fun path/1, Files), sandbox := sandbox(Sandbox)}.

-spec sandbox(hermod_sandbox_options:sandbox() | false) -> hermod_sandbox_options:sandbox() | false.
sandbox(false) ->
    false;
sandbox(Sandbox = #{read := Read, write := Write}) ->
    Sandbox#{read := lists:map(fun path/1, Read), write := lists:map(fun path/1, Write)}.

-spec path(file:filename()) -> file:filename().
path(Path) ->
    case is_missing(Path) of
        true -> search(filename:split(Path), Path);
        false -> Path
    end.

%% Only the first missing folder of the path can be that of the old version.
-spec search([file:filename()], file:filename()) -> file:filename().
search([Parent, Name | Rest], Path) ->
    Folder = filename:join(Parent, Name),
    case is_missing(Folder) andalso current_folder(Parent, Name) of
        false -> search([Folder | Rest], Path);
        {ok, Current} -> filename:join([Current | Rest]);
        error -> Path
    end;
search(_, Path) ->
    Path.

%% The new folder has to be beside the old one, so that a sandbox gets no unrelated folder.
-spec current_folder(file:filename(), file:filename()) -> {ok, file:filename()} | error.
current_folder(Parent, Name) ->
    Found = [filename:absname(Folder) || [App, _Version] <- [string:split(Name, "-")],
                                         Folder <- [code:lib_dir(list_to_atom(App))],
                                         is_list(Folder)],
    case [Folder || Folder <- Found, filename:dirname(Folder) =:= Parent] of
        [Current] -> {ok, Current};
        [] -> error
    end.

-spec is_missing(file:filename()) -> boolean().
is_missing(Path) ->
    file:read_file_info(Path, [raw, {time, posix}]) =:= {error, enoent}.
