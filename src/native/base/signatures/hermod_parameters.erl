%% @private
%% Finds the names of a C++ function's parameters in its source file, because C++ has no reflection for them.
-module(hermod_parameters).
-export([name/4, find/3, snake_case/1]).

-define(TOKEN, <<"//[^\\n]*|/\\*.*?\\*/|^[ \\t]*#(?:\\\\\\n|[^\\n])*+|\\b(?:u8|[uUL])?R\"([^( ]*)\\(.*?\\)\\1\"|\"(?:\\\\.|[^\"\\\\\\n])*+\""
                 "|'(?:\\\\.|[^'\\\\\\n])*+'|[0-9][\\w.']*|[\\w\\x80-\\xff]+|::|->|\\S">>).
-define(QUALIFIERS, [<<"const">>, <<"volatile">>, <<"struct">>, <<"class">>, <<"enum">>, <<"typename">>, <<"__restrict">>, <<"__restrict__">>]).
-define(TYPE_WORDS, [<<"int">>, <<"long">>, <<"short">>, <<"char">>, <<"double">>, <<"signed">>, <<"unsigned">>]).

%% Names each unnamed parameter. The name comes from the source, or else is derived from the parameter's type.
-spec name([{binary(), hermod_signature:type()}], Function :: binary(), File :: binary(), Line :: integer()) -> [{binary(), hermod_signature:type()}].
name(Parameters, Function, File, Line) ->
    Source = case lists:keymember(<<>>, 1, Parameters) andalso file:read_file(File) of
        {ok, Bytes} -> iolist_to_binary(lists:join($\n, lists:sublist(binary:split(Bytes, <<"\n">>, [global]), max(Line, 0))));
        _ -> <<>>
    end,
    InSource = find(Source, Function, length(Parameters)),
    Known = [{case Given of <<>> -> Found; _ -> Given end, Type} || {{Given, Type}, Found} <- lists:zip(Parameters, InSource)],
    All = [case Name of <<>> -> type_word(Type); _ -> Name end || {Name, Type} <- Known],
    [case {Name, lists:member(Word, All -- [Word])} of
         {<<>>, true} -> {<<Word/binary, (integer_to_binary(Position))/binary>>, Type};
         _ -> {Word, Type}
     end || {Position, {{Name, Type}, Word}} <- lists:enumerate(lists:zip(Known, All))].

type_word({named, Name}) -> snake_case(lists:last(binary:split(Name, <<"::">>, [global])));
type_word({optional, Type}) -> type_word(Type);
type_word({list_or_binary, _}) -> <<"bytes">>;
type_word({range, _, _}) -> <<"integer">>;
type_word(non_neg_integer) -> <<"integer">>;
type_word(Type) when is_tuple(Type) -> atom_to_binary(element(1, Type));
type_word(Type) -> atom_to_binary(Type).

%% Returns the parameter names in the last definition of this function, or else in its last declaration. An unknown name is <<>>.
-spec find(Source :: binary(), Function :: binary(), arity()) -> [binary()].
find(Source, Function, Arity) ->
    Heads = [{Kind, Parameters} || {Kind, Inside} <- lists:reverse(heads(tokens(Source), Function)),
                                   Parameters <- [split(Inside, true), split(Inside, false)], length(Parameters) =:= Arity],
    case [P || {definition, P} <- Heads] ++ [P || {declaration, P} <- Heads] of
        [Nearest | _] -> lists:map(fun parameter_name/1, Nearest);
        [] -> lists:duplicate(Arity, <<>>)
    end.

%% Splits the source into tokens, without comments and preprocessor lines.
tokens(Source) ->
    case re:run(Source, ?TOKEN, [global, dotall, multiline, {capture, first, binary}]) of
        {match, Found} -> [Token || [Token] <- Found, re:run(Token, "^(//|/\\*|\\s*#)", [{capture, none}]) =:= nomatch];
        nomatch -> []
    end.

%% In a declaration or definition, the function's name follows its result type. In a call it does not.
heads([Before, Function, <<"(">> | Tokens], Function) ->
    {Inside, After} = group(Tokens, 0, []),
    IsType = lists:member(Before, [<<"*">>, <<"&">>, <<">">>, <<"::">>]) orelse is_word(Before) andalso Before =/= <<"return">>,
    [{Kind, Inside} || IsType, Kind <- [kind(After)], Kind =/= call] ++ heads(After, Function);
heads([_ | Tokens], Function) -> heads(Tokens, Function);
heads([], _) -> [].

kind([<<"{">> | _]) -> definition;
kind([<<";">> | _]) -> declaration;
kind([Word | Tokens]) when Word =:= <<"noexcept">>; Word =:= <<"->">>; Word =:= <<"try">> ->
    kind(lists:dropwhile(fun(Token) -> Token =/= <<"{">> andalso Token =/= <<";">> end, Tokens));
kind(_) -> call.

%% Returns the tokens up to the closing bracket, and the tokens after it.
group([], _, Inside) -> {lists:reverse(Inside), []};
group([Token | Tokens], Depth, Inside) ->
    case Depth + nesting(Token) of
        -1 -> {lists:reverse(Inside), Tokens};
        Next -> group(Tokens, Next, [Token | Inside])
    end.

nesting(<<C>>) when C =:= $(; C =:= $[; C =:= ${ -> 1;
nesting(<<C>>) when C =:= $); C =:= $]; C =:= $} -> -1;
nesting(_) -> 0.

%% Splits a parameter list. Each parameter is a reversed list of tokens, without its default value and without anything in
%% brackets. In a default value, `<' can open template arguments or be a comparison, so the caller tries both.
split([], _) -> [];
split(Tokens, HasTemplates) ->
    {Parameter, Rest} = declarator(Tokens, HasTemplates, []),
    [Parameter | split(Rest, HasTemplates)].

declarator([], _, Seen) -> {Seen, []};
declarator([<<",">> | Rest], _, Seen) -> {Seen, Rest};
declarator([<<"=">> | Tokens], HasTemplates, Seen) -> {Seen, after_default(Tokens, HasTemplates)};
declarator([<<"__attribute__">> | Tokens], HasTemplates, Seen) -> declarator(Tokens, HasTemplates, Seen);
declarator(Tokens = [Token | _], HasTemplates, Seen) ->
    IsSkipped = Token =:= <<"<">> orelse nesting(Token) =:= 1 orelse lists:member(Token, ?QUALIFIERS),
    declarator(skip(Tokens, true), HasTemplates, [Token || not IsSkipped] ++ Seen).

after_default([], _) -> [];
after_default([<<",">> | Rest], _) -> Rest;
after_default(Tokens, HasTemplates) -> after_default(skip(Tokens, HasTemplates), HasTemplates).

%% Drops one token, or a pair of brackets with their contents.
skip([<<"<">> | Tokens], true) -> after_template(Tokens);
skip([Token | Tokens], _) ->
    case nesting(Token) of
        1 -> element(2, group(Tokens, 0, []));
        _ -> Tokens
    end.

after_template([]) -> [];
after_template([<<">">> | Rest]) -> Rest;
after_template(Tokens) -> after_template(skip(Tokens, true)).

parameter_name([Last, Before | _]) when Before =/= <<"::">> ->
    case is_word(Last) andalso not lists:member(Last, ?TYPE_WORDS) of
        true -> Last;
        false -> <<>>
    end;
parameter_name(_) ->
    <<>>.

is_word(Token) -> re:run(Token, "^[A-Za-z_]\\w*$", [{capture, none}]) =:= match andalso is_binary(unicode:characters_to_binary(Token)).

%% Converts geo::HTTPPoint to geo_http_point. The result always begins with a letter.
-spec snake_case(binary()) -> binary().
snake_case(Name) ->
    Parted = re:replace(Name, "(?<=[a-z0-9])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])", "_", [global, {return, binary}]),
    case string:lowercase(string:trim(re:replace(Parted, "[^A-Za-z0-9]+", "_", [global, {return, binary}]), both, "_")) of
        Word = <<First, _/binary>> when First >= $a -> iolist_to_binary(Word);
        Other -> iolist_to_binary(["value", Other])
    end.
