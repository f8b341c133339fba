%% @private
%% Finds the libraries of an application. The Mix compiler writes them to ebin/, which is separate for each
%% environment. native.mk writes them to priv/.
-module(hermod_library).
-export([of_application/2, built/1, resolve/1, name/1, parse/1, project_file/0]).
-export_type([library/0]).

-include_lib("kernel/include/file.hrl").

%% `undefined' is the unnamed library, which is the only one of most applications.
-type library() :: atom().

%% Returns a library's file name. Each sanitizer has a file of its own.
-spec name(library()) -> string().
name(Library) ->
    case os:getenv("HERMOD_SANITIZE", "") of
        "" -> stem(Library) ++ ".so";
        Which -> stem(Library) ++ "." ++ Which ++ ".so"
    end.

stem(undefined) -> "native";
stem(Library) -> "native-" ++ atom_to_list(Library).

%% Returns the library of a file name, with any sanitizer.
-spec parse(unicode:chardata()) -> {ok, library()} | error.
parse(Name) ->
    case re:run(Name, "^native(?:-(\\w{1,200}))?(?:\\.\\w+)?\\.so$", [unicode, {capture, [1], list}]) of
        {match, [""]} -> {ok, undefined};
        {match, [Library]} -> {ok, list_to_atom(Library)};
        nomatch -> error
    end.

%% Returns the libraries in an application's directory.
-spec built(Directory :: file:filename()) -> [library()].
built(Directory) ->
    lists:usort([Library || File <- filelib:wildcard("{ebin,priv}/native*.so", Directory),
                            {ok, Library} <- [parse(filename:basename(File))]]).

%% Returns the name of the file, next to the library, that holds the path of its Mix project.
-spec project_file() -> string().
project_file() -> "native.origin".

%% Returns the path of the library in an application's directory. If there is none yet, returns the path where the build tool will write it.
-spec of_application(Directory :: file:filename(), library()) -> file:filename().
of_application(Directory, Library) ->
    [Built, Made] = [filename:join([Directory, Folder, name(Library)]) || Folder <- ["ebin", "priv"]],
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
    Name = filename:basename(File),
    case [Found || filename:basename(Folder) =:= "priv", {ok, Found} <- [parse(Name)],
                   lists:member(Name, [stem(Found) ++ ".so", name(Found)])] of
        [Library] ->
            Root = filename:dirname(Folder),
            Candidates = [filename:join(Ebin, name(Library)) || Ebin <- code:get_path() ++ [filename:join(Root, "ebin")]],
            hd([Built || Built <- Candidates, filelib:is_regular(Built), belongs_to(filename:dirname(Built), Root)] ++ [File]);
        [] ->
            File
    end.

belongs_to(Ebin, Root) ->
    case file:read_file(filename:join(Ebin, project_file())) of
        {ok, Project} -> is_same(Project, Root) orelse is_same(filename:dirname(Ebin), Root);
        {error, _} -> false
    end.

is_same(A, B) ->
    case {file:read_file_info(A), file:read_file_info(B)} of
        {{ok, #file_info{major_device = Device, inode = Inode}}, {ok, #file_info{major_device = Device, inode = Inode}}} -> true;
        _ -> false
    end.
