%% @private
%% The folder of the option `save_crashes'. Several children and VMs may share it, and it may hold other files.
-module(hermod_crash_folder).
-export([add/3]).

-define(MAX_FILES, 100).
-define(MAX_BYTES, (256 bsl 20)).
-define(OWN_NAME, "^\\d{8}T\\d{6}\\.\\d{6}Z-\\d+-\\d+\\.crash(\\.part)?\\z").

%% Writes a new file, and deletes the oldest ones that are over the limits.
-spec add(file:filename(), OsPid :: non_neg_integer(), iodata()) ->
          {ok, file:filename()} | {error, unicode:chardata()}.
add(Folder, OsPid, Bytes) ->
    Path = filename:join(Folder, name(OsPid)),
    try
        make_folder(Folder),
        write(Path, Bytes),
        prune([Path | newest_first(Folder) -- [Path]], ?MAX_FILES, ?MAX_BYTES),
        {ok, Path}
    catch
        throw:Reason -> {error, [Folder, ": ", file:format_error(Reason)]}
    end.

name(OsPid) ->
    Time = calendar:system_time_to_rfc3339(os:system_time(microsecond), [{unit, microsecond}, {offset, "Z"}]),
    lists:concat([Time -- "--::", "-", OsPid, "-", erlang:unique_integer([positive]), ".crash"]).

make_folder(Folder) ->
    check(filelib:ensure_dir(Folder)),
    case file:make_dir(Folder) of
        {error, eexist} -> ok;
        Result -> check(Result), check(file:change_mode(Folder, 8#700))
    end.

%% Erlang can't create a file with a mode. Inside a private folder, nobody can open it before it has one.
write(Path, Bytes) ->
    Part = Path ++ ".part",
    check(file:make_dir(Part)),
    try
        check(file:change_mode(Part, 8#700)),
        check(file:write_file(inside(Part), Bytes, [raw, exclusive])),
        check(file:change_mode(inside(Part), 8#600)),
        check(file:rename(inside(Part), Path))
    after
        file:del_dir_r(Part)
    end.

inside(Part) -> filename:join(Part, "call").

check(ok) -> ok;
check({error, Reason}) -> throw(Reason).

%% This includes what a killed VM has left unfinished.
newest_first(Folder) ->
    Own = [filename:join(Folder, Name) || {ok, Names} <- [file:list_dir(Folder)], Name <- Names,
                                          re:run(Name, ?OWN_NAME, [unicode, {capture, none}]) =:= match],
    lists:reverse(lists:sort(Own)).

prune([], _, _) ->
    ok;
prune([Path | Older] = Paths, Files, Bytes) ->
    case Bytes - filelib:file_size(Path) - filelib:file_size(inside(Path)) of
        Left when Left >= 0, Files > 0 -> prune(Older, Files - 1, Left);
        _ -> lists:foreach(fun file:del_dir_r/1, Paths)
    end.
