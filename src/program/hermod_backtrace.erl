%% @private
%% Describes where a worker crashed: the innermost function of the application's own code, and its callers.
%%
%% Line numbers come from binutils' addr2line, which reads the debug information. If the tool or that information is
%% missing, the description has the symbols and offsets that the worker reported, which addr2line takes later.
%% Rust exports hardly any symbols, so its names come from the library's symbol table.
-module(hermod_backtrace).
-export([frames/1, sender/1, overflow/1, describe/2]).
-export_type([frame/0]).

-type frame() :: {File :: binary(), Symbol :: binary(), Offset :: binary()}.

-define(MAX_LOCATIONS, 8).
-define(MAX_ADDRESSES, 32). % without names, the frames of a runtime can't be skipped
%% Matches source files that end up in an application's library but are not the application's own code.
-define(NOT_OWN, "^/usr/(local/)?(include|lib)/|/include/(c\\+\\+|hermod)/|/lib(stdc|supc)\\+\\+|/libgcc/"
                 "|^/rustc/|^/rust/deps/|(^|/)library/(std|core|alloc|panic_\\w+)/src/"
                 "|/rustler-[0-9.]+/src/").

%% Parses the output of glibc's backtrace_symbols_fd. Each frame is FILE(SYMBOL+OFFSET)[ADDRESS] and a newline, innermost
%% frame first. FILE may contain any character. A frame outside any file has only its address.
-spec frames(binary()) -> [frame()].
frames(Backtrace) ->
    Frame = "\\G(?:\\[0x[0-9a-f]+\\]\\n)*(.*?)\\(([^()\\s]*)[+-](0x[0-9a-f]+|0)\\) ?\\[0x[0-9a-f]+\\]\\n",
    case re:run(Backtrace, Frame, [global, dotall, {capture, all_but_first, binary}]) of
        {match, Found} -> [list_to_tuple(Parts) || Parts <- Found];
        nomatch -> []
    end.

%% Returns a line about the OS process that has sent the signal. The text is empty if the worker has caused the signal itself.
-spec sender(binary()) -> unicode:chardata().
sender(Backtrace) ->
    case re:run(Backtrace, "^sent by process (\\d{1,10})\\n\\z", [multiline, {capture, all_but_first, binary}]) of
        {match, [OsPid]} -> ["\n  the signal was sent by the OS process ", OsPid];
        nomatch -> ""
    end.

%% Returns a line if the crashed thread has used up its stack.
-spec overflow(binary()) -> string().
overflow(Backtrace) ->
    case re:run(Backtrace, "^stack overflow\\n\\z", [multiline, {capture, none}]) of
        match -> "\n  stack overflow: the thread has used up its stack";
        nomatch -> ""
    end.

%% Returns a text such as " in parse at native.c:14", plus a line for each caller. The text is empty if there are no
%% frames. Loaded lists the application's libraries.
-spec describe([frame()], Loaded :: [file:filename()]) -> unicode:chardata().
describe([], _) ->
    "";
describe(Frames = [Innermost | _], Loaded) ->
    Files = maps:from_list([{hermod_system:file_bytes(File), File} || File <- Loaded]),
    Own = [Frame || Frame = {File, _, _} <- Frames, is_map_key(File, Files)],
    Locations = maps:fold(fun(Bytes, File, Found) -> maps:merge(Found, locate(File, [F || F = {B, _, _} <- Own, B =:= Bytes])) end, #{}, Files),
    [First | Callers] = case {[Location || Frame <- Own, Location <- maps:get(Frame, Locations, [])], Own} of
        {[], []} -> [address(Innermost) | [name(Symbol) || {_, Symbol, _} <- lists:sublist(named_callers(Frames), ?MAX_LOCATIONS - 1)]];
        {[], _} -> lists:map(fun address/1, lists:sublist(without_runtime(Own), ?MAX_ADDRESSES));
        {Lines, _} -> lists:sublist(Lines, ?MAX_LOCATIONS)
    end,
    [" in ", printable(First), [["\n    called from ", printable(Caller)] || Caller <- Callers]].

%% Returns the callers in other shared libraries that have a name. They show which library has called abort, for example.
named_callers([{Innermost, _, _} | Callers]) ->
    [Frame || Frame = {File, Symbol, _} <- Callers, File =/= Innermost, Symbol =/= <<>>, re:run(File, "\\.so[.0-9]*$", [{capture, none}]) =:= match].

printable(Text) -> hermod_text:printable(iolist_to_binary(Text)).

%% Drops the frames of the C++ runtime. The runtime is linked into the library, and an uncaught exception aborts inside it.
without_runtime(Frames) ->
    IsRuntime = fun({_, Symbol, _}) -> re:run(Symbol, "^(__cxa_|_Unwind|_Z(N?K?St|N9__gnu_cxx|N10__cxxabi))", [{capture, none}]) =:= match end,
    case lists:splitwith(fun(Frame) -> not IsRuntime(Frame) end, lists:reverse(Frames)) of
        {[], _} -> Frames;
        {Outer, _} -> lists:reverse(Outer)
    end.

address({File, <<>>, Offset}) -> [lists:last(binary:split(File, <<"/">>, [global])), "+", Offset];
address({_, Symbol, Offset}) -> [name(Symbol), "+", Offset].

name(Symbol) ->
    case {hermod_rust_names:demangle(Symbol), Symbol} of
        {{ok, Name}, _} -> Name;
        {error, <<"_Z", _/binary>>} -> hd(hermod_tool:run("c++filt", [Symbol]) ++ [Symbol]);
        {error, _} -> Symbol
    end.

%% Returns the locations of each frame of one library.
locate(File, Frames) ->
    Symbols = symbols(File, Frames),
    IsRust = fun(Symbol) -> hermod_rust_names:demangle(Symbol) =/= error end,
    case lists:any(IsRust, maps:values(Symbols)) of
        true -> locate_rust(File, Frames, Symbols);
        false -> look_up(File, Frames, ["-C"])
    end.

symbols(File, Frames) ->
    Unnamed = [{Frame, binary_to_integer(Hex, 16)}
               || Frame = {_, <<>>, <<"0x", Hex/binary>>} <- Frames, byte_size(Hex) =< 16],
    Functions = hermod_symbols:functions(File, [Address || {_, Address} <- Unnamed]),
    Found = [{Frame, Symbol} || {Frame, Address} <- Unnamed, #{Address := Symbol} <- [Functions]],
    Exported = [{Frame, Symbol} || Frame = {_, Symbol, _} <- Frames, Symbol =/= <<>>],
    maps:from_list(Found ++ Exported).

%% ---- Rust

%% addr2line does not demangle here, because its result depends on its version. The runtime's
%% frames are shown only if there are no others, as in the drop of a deeply nested value.
locate_rust(File, Frames, Symbols) ->
    Lines = maps:filter(fun(_, Found) -> Found =/= [] end, look_up(File, Frames, [])),
    Names = maps:map(fun(_, Symbol) -> name(Symbol) end, Symbols),
    OwnNames = maps:filter(fun(_, Name) -> is_own(Name) end, Names),
    case maps:merge(with_addresses(OwnNames), Lines) of
        Own when map_size(Own) > 0 -> Own;
        _ -> with_addresses(Names)
    end.

is_own(<<"hm_run_", _/binary>>) -> false;
is_own(Name) -> not hermod_rust_names:is_runtime(Name).

with_addresses(Names) -> maps:map(fun(Frame, Name) -> [with_address(Frame, Name)] end, Names).

with_address(Frame = {_, <<>>, _}, Name) -> [Name, " at ", address(Frame)];
with_address({_, _, Offset}, Name) -> [Name, "+", Offset].

%% ---- addr2line

%% Finds each frame's locations in the application's code: its function, and the functions into which the compiler inlined it. If a frame
%% has a symbol, its offset is relative to that symbol. addr2line understands that form since binutils 2.35.
look_up(_, [], _) ->
    #{};
look_up(File, Frames, Options) ->
    Addresses = [case Symbol of <<>> -> Offset; _ -> <<Symbol/binary, "+", Offset/binary>> end || {_, Symbol, Offset} <- Frames],
    case by_address(hermod_tool:run("addr2line", Options ++ ["-afpie", File, "--" | Addresses])) of
        Groups when length(Groups) =:= length(Frames) -> maps:from_list(lists:zip(Frames, [lists:flatmap(fun own_location/1, Group) || Group <- Groups]));
        _ -> #{}
    end.

by_address([]) ->
    [];
by_address([First | Lines]) ->
    {Inlined, Others} = lists:splitwith(fun(Line) -> binary:longest_common_prefix([Line, <<"0x">>]) < 2 end, Lines),
    [[First | Inlined] | by_address(Others)].

%% A location without a line number is skipped: in a stripped library, addr2line just names the last exported symbol before the address.
own_location(Line) ->
    Location = "^(?:0x[0-9a-f]+:| \\(inlined by\\)) (.*?) at (.*/)?([^/]*:[1-9]\\d*)(?: \\(discriminator \\d+\\))?$",
    case re:run(Line, Location, [{capture, all_but_first, binary}]) of
        {match, [<<"hm_run_", _/binary>>, _, _]} -> []; % the wrapper that HM_DEF generates
        {match, [<<"hm_def_", Body/binary>>, _, FileAndLine]} -> [[Body, " at ", FileAndLine]];
        {match, [Function, Folder, FileAndLine]} -> [[name(Function), " at ", FileAndLine] || re:run(Folder, ?NOT_OWN, [{capture, none}]) =:= nomatch];
        nomatch -> []
    end.
