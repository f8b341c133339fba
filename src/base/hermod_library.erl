%% @private
%% Finds the libraries of an application. The Mix compiler writes them to ebin/, which is separate for each
%% environment. native.mk writes them to priv/.
-module(hermod_library).
-export([of_application/2, built/1, resolve/1, name/1, parse/1]).
-export_type([library/0]).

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

%% Returns the path of the library in an application's directory. If there is none yet, returns the path where the build tool will write it.
-spec of_application(Directory :: file:filename(), library()) -> file:filename().
of_application(Directory, Library) ->
    [Built, Made] = [filename:join([Directory, Folder, name(Library)]) || Folder <- ["ebin", "priv"]],
    IsMix = filelib:is_dir(filename:join(Directory, ".mix")),
    case filelib:is_regular(Built) orelse (IsMix andalso not filelib:is_regular(Made)) of
        true -> Built;
        false -> Made
    end.

%% Returns the file to load for this path. An application's priv/native.so means the library that Mix or native.mk has built, with the current sanitizer.
-spec resolve(file:filename()) -> file:filename().
resolve(File) ->
    Folder = filename:dirname(filename:absname(File)),
    Name = filename:basename(File),
    case [Found || filename:basename(Folder) =:= "priv", {ok, Found} <- [parse(Name)],
                   lists:member(Name, [stem(Found) ++ ".so", name(Found)])] of
        [Library] ->
            Built = [filename:join([filename:dirname(Folder), "ebin", name(Library)]),
                     filename:join(filename:dirname(File), name(Library))],
            hd(lists:filter(fun filelib:is_regular/1, Built) ++ [File]);
        [] ->
            File
    end.
