%% @private
%% The format of a saved call. A file may come from anywhere, so it is
%% checked before it is decoded.
%%
%%     13 bytes   "hermod crash" and a newline
%%     2 bytes    the version, 1, big-endian
%%     4 bytes    the CRC-32 of the rest, big-endian
%%     the rest   a map in the external term format, not compressed
%%
%% The map has these keys:
%%
%%     child, module          the child's name as text, and its module
%%     kind                   call, stream or nif
%%     function, arguments    an atom and a list
%%     setup, replay          a keyword list, and a list of {Function, Arguments}
%%     sandbox                whether the child had one
%%     memory_limit           the child's limit in bytes, or infinity
%%     reason, os_pid, time   the call's error, its worker, and the Unix time in seconds
%%
%% The map has no funs, pids, ports or references. These atoms mark their places: $hermod_callback,
%% $hermod_source, $hermod_pid, $hermod_port, $hermod_handle and $hermod_reference. We ignore
%% unknown keys. We refuse a newer version, and a file with more than 10 000 new atoms.
-module(hermod_crash_file).
-export([encode/1, read/1, restore/1, check_repeatable/1]).
-dialyzer(no_improper_lists).

-define(MAGIC, "hermod crash\n").
-define(VERSION, 1).
-define(HEADER_BYTES, 19).
-define(MAX_BYTES, (64 bsl 20)).
-define(MAX_HEAP, (2 bsl 30)).
-define(MAX_ATOMS, 10000).

-spec encode(hermod_rerun:saved()) -> {ok, iodata()} | {error, unicode:chardata()}.
encode(Saved) ->
    Body = fits(Saved) andalso erlang:term_to_iovec(map_leaves(fun placeholder/1, Saved), [{minor_version, 2}]),
    case Body =/= false andalso ?HEADER_BYTES + iolist_size(Body) =< ?MAX_BYTES of
        true -> {ok, [<<?MAGIC, ?VERSION:16, (erlang:crc32(Body)):32>> | Body]};
        false -> {error, "it is larger than 64 MiB"}
    end.

fits(Term) -> erlang:external_size(Term) =< ?MAX_BYTES.

placeholder(Pid) when is_pid(Pid) -> '$hermod_pid';
placeholder(Port) when is_port(Port) -> '$hermod_port';
placeholder(Fun) when is_function(Fun) -> '$hermod_callback';
placeholder(Reference) when is_reference(Reference) ->
    case hermod_handles:is_handle(Reference) of
        true -> '$hermod_handle';
        false -> '$hermod_reference'
    end;
placeholder(Other) -> Other.

%% Replaces the placeholders in a term, or names the first one that has no replacement.
-spec restore(term()) -> {ok, term()} | {error, string()}.
restore(Term) ->
    try {ok, map_leaves(fun replacement/1, Term)} catch throw:What -> {error, What} end.

%% Names the first part of these arguments that a file can't bring back.
-spec check_repeatable([term()]) -> ok | {error, string()}.
check_repeatable(Arguments) ->
    case restore(map_leaves(fun placeholder/1, Arguments)) of
        {ok, _} -> ok;
        Error -> Error
    end.

replacement('$hermod_pid') -> self();
replacement('$hermod_reference') -> make_ref();
replacement('$hermod_handle') -> throw("a handle or a resource, whose object was lost with the worker");
replacement('$hermod_callback') -> throw("a callback, which is not saved");
replacement('$hermod_source') -> throw("a source, whose items are not saved");
replacement('$hermod_port') -> throw("a port");
replacement(Other) -> Other.

map_leaves(Fun, [Head | Tail]) -> [map_leaves(Fun, Head) | map_leaves(Fun, Tail)];
map_leaves(Fun, Tuple) when is_tuple(Tuple) -> list_to_tuple(map_leaves(Fun, tuple_to_list(Tuple)));
map_leaves(Fun, Map) when is_map(Map) -> maps:from_list(map_leaves(Fun, maps:to_list(Map)));
map_leaves(Fun, Leaf) -> Fun(Leaf).

-spec read(file:filename_all()) -> {ok, hermod_rerun:saved()} | {error, unicode:chardata()}.
read(Path) ->
    Read = case file:open(Path, [read, raw, binary]) of
        {ok, File} -> try file:read(File, ?MAX_BYTES + 1) after file:close(File) end;
        Error -> Error
    end,
    case Read of
        {ok, Bytes} -> decode(Bytes);
        eof -> decode(<<>>);
        {error, Reason} -> {error, ["the file cannot be read: ", file:format_error(Reason)]}
    end.

decode(<<?MAGIC, Version:16, _/binary>>) when Version > ?VERSION ->
    {error, io_lib:format("the file has format version ~b, but this Hermod reads only version ~b; upgrade Hermod",
                          [Version, ?VERSION])};
decode(<<?MAGIC, ?VERSION:16, Checksum:32, Body/binary>>) ->
    case erlang:crc32(Body) of
        Checksum -> decode_body(Body);
        _ -> {error, "the file is damaged or incomplete: its checksum is wrong"}
    end;
decode(<<?MAGIC, _/binary>>) ->
    {error, "the file is damaged or incomplete: its header is wrong"};
decode(_) ->
    {error, "the file is not a call that save_crashes has saved"}.

decode_body(Body) ->
    try
        <<131, Term/binary>> = Body,
        #{rest := <<>>, has_handles := false, ids := Ids, funs := Funs} =
            hermod_scan:measure(Term, ?MAX_HEAP, <<>>, true),
        0 = map_size(Ids) + map_size(Funs),
        true = is_list(hermod_scan:new_atoms(Term, ?MAX_ATOMS)),
        {ok, checked(binary_to_term(Body))}
    catch
        error:_ -> {error, "the file is damaged: it holds something other than the data of a call"}
    end.

checked(Saved = #{child := Child, module := Module, kind := Kind, function := Function, arguments := Arguments,
                  setup := Setup, replay := Replay, sandbox := Sandbox, memory_limit := Limit, reason := _,
                  os_pid := OsPid, time := Time})
        when is_binary(Child), is_atom(Module), (Kind =:= call orelse Kind =:= stream orelse Kind =:= nif),
             is_atom(Function), length(Arguments) >= 0, is_boolean(Sandbox), is_integer(OsPid), is_integer(Time),
             (Limit =:= infinity orelse is_integer(Limit) andalso Limit > 0) ->
    Setup = [Entry || Entry = {Key, _} <- Setup, is_atom(Key)],
    Replay = [Call || Call = {Name, List} <- Replay, is_atom(Name), length(List) >= 0],
    Saved.
