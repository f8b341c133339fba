%% @private
%% Shortens a compiler's errors about a declaration such as HM_DEF or HM_EXPORT.
%%
%% The macros use each type several times, so one mistake gives hundreds of lines about names that the
%% user has never written. Only the first error tells anything. Mix and priv/native.mk print that one
%% at the user's line, with the valid types.
-module(hermod_declarations).
-export([main/1, shorten/1]).

-define(PLACE, "^(.+?:\\d+(?::\\d+)?): ").
-define(ERROR, ?PLACE "(?:fatal )?error: (.*)").
%% The names and the files of the macros' internals
-define(INTERNAL, "hm_(ctype|codec|defined)_|HM_(PARAMETER|MEMBER|FIELD)|hermod/(codec|export)\\.h").
-define(HEADER, "hermod/\\w+\\.h(pp)?:").

%% The entry point for `erl -run'. The file has the output of a compilation that has failed.
-spec main([string()]) -> no_return().
main([File]) ->
    {ok, Output} = file:read_file(File),
    _ = io:setopts(standard_error, [{encoding, latin1}]), % passes the bytes on as they are
    ok = file:write(standard_error, shorten(Output)),
    halt(0).

%% Returns the output unchanged unless its first error is in a declaration.
-spec shorten(binary()) -> binary().
shorten(Output) ->
    Lines = [Line || Line <- binary:split(Output, <<"\n">>, [global]),
                     not matches(Line, "^(In file included| +) from ")],
    case lists:splitwith(fun(Line) -> not matches(Line, ?ERROR) end, Lines) of
        {Before, [Error | After]} ->
            IsOwn = fun(Line) -> not matches(Line, ": (error|warning|In instantiation)\\b") end,
            Notes = lists:takewhile(IsOwn, After),
            case matches(lists:join("\n", [Error | Notes]), ?INTERNAL) of
                true -> iolist_to_binary(explain(Before, Error, Notes));
                false -> Output
            end;
        {_, []} ->
            Output
    end.

-spec explain(Before :: [binary()], Error :: binary(), Notes :: [binary()]) -> iolist().
explain(Before, Error, Notes) ->
    [_, Message] = groups(Error, ?ERROR),
    [Line | Following] = from_users_line(Before, Error, Notes),
    [Place] = groups(Line, ?PLACE),
    Source = lists:takewhile(fun(Next) -> Next =/= <<>> andalso not matches(Next, "^\\S+: ") end, Following),
    [Place, ": error: ", problem(Message, Notes), "\n",
     [[Quoted, "\n"] || Quoted <- lists:sublist(Source, 2)],
     advice(matches(Error, "hermod/\\w+\\.hpp:"))].

%% g++ names the origin of a template before the error. Other origins follow it, the outermost last.
-spec from_users_line(Before :: [binary()], Error :: binary(), Notes :: [binary()]) -> [binary(), ...].
from_users_line(Before, Error, Notes) ->
    Lines = Before ++ [Error | Notes],
    Origins = [Line || matches(Error, ?HEADER), Line <- Lines, not matches(Line, ?HEADER),
                       matches(Line, ?PLACE ".*(required from here|requested here|in expansion of macro)")],
    Wanted = lists:last([Error | Origins]),
    lists:dropwhile(fun(Line) -> Line =/= Wanted end, Lines).

-spec problem(Message :: binary(), Notes :: [binary()]) -> iodata().
problem(Message, Notes) ->
    case {groups(Message, "redefinition of .*hm_defined_(\\w+)_(\\d+)"), matches(Message, "^pasting .*\\].*_")} of
        {[Name, Arity], _} -> ["the function ", Name, "/", Arity, " is defined twice"];
        {[], true} -> "a parameter or member cannot be an array; use HM_LIST or HM_PACKED";
        {[], false} -> type_problem(Message, Notes)
    end.

-spec type_problem(Message :: binary(), Notes :: [binary()]) -> iodata().
type_problem(Message, Notes) ->
    Assertion = groups(Message, "^static.assert(?:ion)? failed(?: due to requirement '.*?')?:? \"?(.*?)\"?$"),
    case {groups(Message, "hm_(?:ctype|codec)_([A-Za-z0-9_]+)"), Assertion} of
        {[Type], _} ->
            ["Hermod has no type named ", Type];
        {[], [Text]} ->
            Types = groups(lists:join("\n", [Message | Notes]), "never<(.+?)>(?:'|\\S* evaluates)"),
            [Text | [[". The type is ", Type] || Type <- Types]];
        {[], []} ->
            ["Hermod cannot read this declaration: ", Message]
    end.

-spec advice(IsTemplate :: boolean()) -> iodata().
advice(false) ->
    ["hermod: Write each parameter or member as (TYPE, NAME), with one of Hermod's types:\n"
     "    HM_DEF(int, count, (string, word), (binary, text)) { ... }\n"
     "  numbers: int int8 int16 int32 int64 unsigned uint8 uint16 uint32 uint64 size float double\n"
     "  text:    string (const char *), binary and hm_iodata (struct hm_text), atom\n"
     "  others:  boolean pid term, and void as a result\n"
     "  Your own types have to come before their use: HM_STRUCT, HM_TUPLE, HM_KEYWORDS, HM_LIST, HM_MAP,\n"
     "  HM_OPTIONAL, HM_PACKED, HM_ENUM, HM_HANDLE, HM_CALLBACK and HM_SOURCE.\n"];
advice(true) ->
    ["hermod: HM_EXPORT and HM_STRUCT take these types:\n"
     "  numbers:    bool, the integer types, float, double, hermod::packed, std::span\n"
     "  text:       std::string, std::string_view, const char *, hermod::atom, hermod::iodata\n"
     "  containers: std::vector, array, map, unordered_map, tuple, pair, optional, variant\n"
     "  others:     hm_pid, hm_term, std::function, hermod::source\n"
     "  your own:   HM_STRUCT, HM_KEYWORDS, HM_ENUM and HM_CLASS\n"].

-spec matches(iodata(), Pattern :: string()) -> boolean().
matches(Text, Pattern) -> re:run(Text, Pattern, [{capture, none}]) =:= match.

-spec groups(iodata(), Pattern :: string()) -> [binary()].
groups(Text, Pattern) ->
    case re:run(Text, Pattern, [{capture, all_but_first, binary}]) of
        {match, Groups} -> Groups;
        nomatch -> []
    end.
