%% @private
%% Decodes Rust's v0 symbols ("v0 Symbol Format" in the rustc book). To keep a name short, it
%% drops lifetimes, constants and nested generic arguments.
%%
%% Each parser returns a tree of text and the remaining bytes. Back references are followed only
%% for printing, and that has a limit: they may form a cycle, or double the text at each level.
-module(hermod_rust_v0).
-export([name/1]).

-define(MAX_STEPS, 2000).
-define(BASIC_TYPES,
        #{$a => "i8", $b => "bool", $c => "char", $d => "f64", $e => "str", $f => "f32",
          $h => "u8", $i => "isize", $j => "usize", $l => "i32", $m => "u32", $n => "i128",
          $o => "u128", $p => "_", $s => "i16", $t => "u16", $u => "()", $v => "...",
          $x => "i64", $y => "u64", $z => "!"}).

%% Takes the bytes after "_R". Raises an error if they are malformed.
-spec name(binary()) -> iolist().
name(Symbol) ->
    {Tree, _} = path(Symbol),
    print([{outer, Tree}], Symbol, ?MAX_STEPS).

print([], _, _) ->
    [];
print([{_, Text} | Rest], Symbol, Steps) when is_binary(Text); is_integer(Text) ->
    [Text | print(Rest, Symbol, Steps - iolist_size([Text]))];
print([{Level, Tree} | Rest], Symbol, Steps) when Steps > 0 ->
    print(expand(Level, Tree, Symbol) ++ Rest, Symbol, Steps - 1).

expand(Level, {reference, At}, Symbol) ->
    <<_:At/binary, Target/binary>> = Symbol,
    {Tree, _} = type(Target),
    [{Level, Tree}];
expand(outer, {arguments, Arguments}, _) -> [{inner, ["<", lists:join(", ", Arguments), ">"]}];
expand(inner, {arguments, _}, _) -> [{inner, <<"<..>">>}];
expand(Level, Trees, _) -> [{Level, Tree} || Tree <- Trees].

%% ---- paths

path(<<"C", Bytes/binary>>) ->
    identifier(skip($s, Bytes));
path(<<"N", Namespace, Bytes/binary>>) ->
    {Parent, AfterParent} = path(Bytes),
    {Name, Rest} = identifier(skip($s, AfterParent)),
    {[Parent, segment(Namespace, Name)], Rest};
path(<<"M", Bytes/binary>>) ->
    {_, AfterModule} = path(skip($s, Bytes)),
    enclose("<", type(AfterModule), ">");
path(<<"X", Bytes/binary>>) ->
    {_, AfterModule} = path(skip($s, Bytes)),
    type_as_trait(AfterModule);
path(<<"Y", Bytes/binary>>) ->
    type_as_trait(Bytes);
path(<<"I", Bytes/binary>>) ->
    {Path, AfterPath} = path(Bytes),
    {Arguments, Rest} = list(fun argument/1, AfterPath),
    {[Path, {arguments, Arguments}], Rest};
path(<<"B", Bytes/binary>>) ->
    {At, Rest} = base62(Bytes),
    {{reference, At}, Rest}.

segment($C, _) -> <<"::{{closure}}">>;
segment($S, _) -> <<"::{{shim}}">>;
segment(_, <<>>) -> <<>>;
segment(_, Name) -> ["::", Name].

type_as_trait(Bytes) ->
    {Type, AfterType} = type(Bytes),
    enclose(["<", Type, " as "], path(AfterType), ">").

argument(<<"L", _/binary>> = Bytes) -> {"'_", skip($L, Bytes)};
argument(<<"K", Bytes/binary>>) -> {"_", skip_constant(Bytes)};
argument(Bytes) -> type(Bytes).

%% ---- types

type(<<Tag, Rest/binary>>) when Tag >= $a, Tag =< $z -> {maps:get(Tag, ?BASIC_TYPES), Rest};
type(<<"R", Bytes/binary>>) -> enclose("&", type(skip($L, Bytes)), "");
type(<<"Q", Bytes/binary>>) -> enclose("&mut ", type(skip($L, Bytes)), "");
type(<<"P", Bytes/binary>>) -> enclose("*const ", type(Bytes), "");
type(<<"O", Bytes/binary>>) -> enclose("*mut ", type(Bytes), "");
type(<<"S", Bytes/binary>>) -> enclose("[", type(Bytes), "]");
type(<<"T", Bytes/binary>>) -> tuple(Bytes);
type(<<"A", Bytes/binary>>) ->
    {Element, Rest} = type(Bytes),
    {["[", Element, "; _]"], skip_constant(Rest)};
type(<<"F", Bytes/binary>>) ->
    {Parameters, Rest} = tuple(skip_qualifiers(skip($G, Bytes))),
    enclose(["fn", Parameters, " -> "], type(Rest), "");
type(<<"D", Bytes/binary>>) ->
    {Traits, Rest} = list(fun dyn_trait/1, skip($G, Bytes)),
    {["dyn ", lists:join(" + ", Traits)], skip($L, Rest)};
type(Bytes) ->
    path(Bytes).

tuple(Bytes) ->
    {Types, Rest} = list(fun type/1, Bytes),
    {["(", lists:join(", ", Types), ")"], Rest}.

dyn_trait(Bytes) ->
    {Trait, Rest} = path(Bytes),
    {Trait, skip_bindings(Rest)}.

skip_bindings(<<"p", Bytes/binary>>) ->
    {_, AfterName} = identifier(Bytes),
    {_, Rest} = argument(AfterName),
    skip_bindings(Rest);
skip_bindings(Rest) ->
    Rest.

%% Skips `unsafe' and `extern'.
skip_qualifiers(<<"U", Rest/binary>>) -> skip_qualifiers(Rest);
skip_qualifiers(<<"KC", Rest/binary>>) -> Rest;
skip_qualifiers(<<"K", Abi/binary>>) -> element(2, identifier(Abi));
skip_qualifiers(Rest) -> Rest.

skip_constant(<<"p", Rest/binary>>) -> Rest;
skip_constant(Bytes) -> skip_number(Bytes).

%% ---- tokens

enclose(Before, {Tree, Rest}, After) -> {[Before, Tree, After], Rest}.

list(_, <<"E", Rest/binary>>) ->
    {[], Rest};
list(Parse, Bytes) ->
    {First, AfterFirst} = Parse(Bytes),
    {Others, Rest} = list(Parse, AfterFirst),
    {[First | Others], Rest}.

identifier(<<"u", Bytes/binary>>) ->
    enclose("punycode{", identifier(Bytes), "}");
identifier(<<"0", Rest/binary>>) ->
    {<<>>, Rest};
identifier(Bytes) ->
    identifier(Bytes, 0).

identifier(<<Digit, Rest/binary>>, Length) when Digit >= $0, Digit =< $9, Length < 10000 ->
    identifier(Rest, Length * 10 + Digit - $0);
identifier(<<"_", Rest/binary>>, Length) when Length > 0 ->
    split_binary(Rest, Length);
identifier(Rest, Length) when Length > 0 ->
    split_binary(Rest, Length).

%% Skips an optional number with this tag: a disambiguator, a lifetime or a binder.
skip(Tag, <<Tag, Bytes/binary>>) -> skip_number(Bytes);
skip(_, Rest) -> Rest.

skip_number(Bytes) ->
    [_, Rest] = binary:split(Bytes, <<"_">>),
    Rest.

base62(<<"_", Rest/binary>>) -> {0, Rest};
base62(Bytes) -> base62(Bytes, 0).

base62(<<"_", Rest/binary>>, Value) -> {Value + 1, Rest};
base62(<<Digit, Rest/binary>>, Value) when Value < 10000 -> base62(Rest, Value * 62 + digit(Digit)).

digit(Digit) when Digit >= $0, Digit =< $9 -> Digit - $0;
digit(Digit) when Digit >= $a, Digit =< $z -> Digit - $a + 10;
digit(Digit) when Digit >= $A, Digit =< $Z -> Digit - $A + 36.
