%% @private
%% Finds the library of an application. The Mix compiler writes it to ebin/, which is separate for each environment. native.mk writes it to priv/.
-module(hermod_library).
-export([of_application/1, resolve/1, name/0, origin_name/0]).

-include_lib("kernel/include/file.hrl").

%% Returns the library's file name. Each sanitizer has a file of its own.
-spec name() -> string().
name() ->
    case os:getenv("HERMOD_SANITIZE", "") of
        "" -> "native.so";
        Which -> "native." ++ Which ++ ".so"
    end.

%% Returns the name of the file, next to the library, that holds the path of its Mix project.
-spec origin_name() -> string().
origin_name() -> "native.origin".

%% Returns the path of the library in an application's directory. If there is none yet, returns the path where the build tool will write it.
-spec of_application(Directory :: file:filename()) -> file:filename().
of_application(Directory) ->
    [Built, Made] = [filename:join([Directory, Folder, name()]) || Folder <- ["ebin", "priv"]],
    IsMix = filelib:is_dir(filename:join(Directory, ".mix")),
    case filelib:is_regular(Built) orelse (IsMix andalso not filelib:is_regular(Made)) of
        true -> Built;
        false -> Made
    end.

%% Returns the file to load for this path. A Mix project's priv/native.so means the library that Mix has built. That
%% holds for the priv/ in the sources, and for the one in the application's directory.
-spec resolve(file:filename()) -> file:filename().
resolve(File) ->
    Folder = filename:dirname(filename:absname(File)),
    case filename:basename(Folder) =:= "priv" andalso lists:member(filename:basename(File), ["native.so", name()]) of
        true ->
            Root = filename:dirname(Folder),
            Candidates = [filename:join(Ebin, name()) || Ebin <- code:get_path() ++ [filename:join(Root, "ebin")]],
            hd([Built || Built <- Candidates, filelib:is_regular(Built), belongs_to(filename:dirname(Built), Root)] ++ [File]);
        false ->
            File
    end.

belongs_to(Ebin, Root) ->
    case file:read_file(filename:join(Ebin, origin_name())) of
        {ok, Project} -> is_same(Project, Root) orelse is_same(filename:dirname(Ebin), Root);
        {error, _} -> false
    end.

is_same(A, B) ->
    case {file:read_file_info(A), file:read_file_info(B)} of
        {{ok, #file_info{major_device = Device, inode = Inode}}, {ok, #file_info{major_device = Device, inode = Inode}}} -> true;
        _ -> false
    end.
