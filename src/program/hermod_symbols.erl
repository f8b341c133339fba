%% @private
%% Finds functions in the symbol table of a library. It reads 64-bit little-endian ELF files.
-module(hermod_symbols).
-export([functions/2]).

-define(SHT_SYMTAB, 2).
-define(STT_FUNC, 2).
-define(SECTION_BYTES, 64).
-define(MAX_TABLE_BYTES, (64 bsl 20)).
-define(MAX_NAME_BYTES, 8192).

%% Returns the mangled name for each address that lies in a function. A file that is stripped,
%% unreadable or in another format has no names.
-spec functions(file:filename_all(), [Address]) -> #{Address => binary()}
    when Address :: non_neg_integer().
functions(_, []) ->
    #{};
functions(Path, Addresses) ->
    case file:open(Path, [read, raw, binary]) of
        {ok, File} ->
            try
                search(File, lists:usort(Addresses))
            catch
                error:_ -> #{}
            after
                file:close(File)
            end;
        {error, _} ->
            #{}
    end.

search(File, Addresses) ->
    Sections = sections(File),
    {_, TableAt, TableBytes, Link} = lists:keyfind(?SHT_SYMTAB, 1, Sections),
    {_, NamesAt, _, _} = lists:nth(Link + 1, Sections),
    {ok, Table} = file:pread(File, TableAt, min(TableBytes, ?MAX_TABLE_BYTES)),
    Found = [{Address, NamesAt + Name}
             || <<Name:32/little, _:4, Type:4, _:24, Start:64/little, Size:64/little>> <= Table,
                Type =:= ?STT_FUNC,
                Address <- Addresses,
                Address >= Start,
                Address < Start + Size],
    maps:map(fun(_, At) -> name(File, At) end, maps:from_list(Found)).

sections(File) ->
    {ok, <<"\dELF", 2, 1, _:34/binary, At:64/little, _:12/binary, Count:16/little>>} =
        file:pread(File, 0, 62),
    {ok, Headers} = file:pread(File, At, Count * ?SECTION_BYTES),
    [{Type, Offset, Size, Link}
     || <<_:32, Type:32/little, _:16/binary, Offset:64/little, Size:64/little, Link:32/little,
          _:20/binary>> <= Headers].

name(File, At) ->
    {ok, Bytes} = file:pread(File, At, ?MAX_NAME_BYTES),
    hd(binary:split(Bytes, <<0>>)).
