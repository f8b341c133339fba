%% @private
%% What the generated Elixir and Erlang modules have in common: their functions, and the names of their types and variables.
-module(hermod_api).
-export([functions/3, result/2, written/1, atoms/1, type_names/2, variables/1, struct_module/1]).
-export_type([form/0]).

%% How a generated function's arguments differ from the native function's. `plain' has the same ones, `short' omits a
%% final keyword list, and `options' adds an argument with call options.
-type form() :: plain | short | options.

%% Built-in types of Elixir and of newer OTP releases.
-define(BUILT_IN, [charlist, char_list, nonempty_charlist, keyword, struct, var, dynamic, record]).
-define(RESERVED, [<<"do">>, <<"end">>, <<"fn">>, <<"nil">>, <<"true">>, <<"false">>, <<"when">>, <<"and">>, <<"or">>, <<"not">>, <<"in">>,
                   <<"catch">>, <<"rescue">>, <<"after">>, <<"else">>]).

%% Returns the functions to generate. If the module defines a native function itself (`Own'), no form of it is generated, since that would bypass the
%% module's definition. The forms `short' and `options' are skipped if they clash with any other function, or with one in `Avoided'.
-spec functions(hermod_signature:api(), Own :: [{atom(), arity()}], Avoided :: [{atom(), arity()}]) ->
    [{{atom(), arity()}, form(), hermod_signature:native_function()}].
functions(#{functions := Functions, types := Types}, Own, Avoided) ->
    Plain = [{Key, plain, F} || F = #{name := Name, parameters := Parameters} <- Functions, Key <- [{Name, length(Parameters)}], not lists:member(Key, Own)],
    Short = [{{Name, Arity - 1}, short, F} || {{Name, Arity}, _, F} <- Plain, ends_with_keywords(F, Types)],
    Options = [{{Name, Arity + 1}, options, F} || {{Name, Arity}, _, F} <- Plain],
    lists:ukeysort(1, Plain ++ [Form || Form = {Key, _, _} <- Short ++ Options, not lists:member(Key, Own ++ Avoided)]).

ends_with_keywords(#{parameters := Parameters}, Types) ->
    case lists:reverse(Parameters) of
        [{_, {named, Name}} | _] when element(1, map_get(Name, Types)) =:= keywords -> true;
        _ -> false
    end.

%% Returns the type of a function's value. A C function can return NULL for a string or a handle, which arrives as nil.
-spec result(hermod_signature:native_function(), hermod_signature:api()) -> hermod_signature:type().
result(#{source := _, result := Type}, _) -> written(Type);
result(#{result := string}, _) -> {optional, string};
result(#{result := Type = {named, Name}}, #{types := Types}) when element(1, map_get(Name, Types)) =:= handle -> {optional, Type};
result(#{result := Type}, _) -> written(Type).

%% Returns the type of the terms that C writes for a type. That can be narrower than what C reads.
-spec written(hermod_signature:type()) -> hermod_signature:type().
written(number) -> float;
written(iodata) -> binary;
written({list_or_binary, Type}) -> {list, Type};
written({Kind, Type}) when Kind =:= list; Kind =:= optional -> {Kind, written(Type)};
written({Kind, Types}) when Kind =:= tuple; Kind =:= variant -> {Kind, lists:map(fun written/1, Types)};
written({map, Key, Value}) -> {map, written(Key), written(Value)};
written(Type) -> Type.

%% Returns the atoms of enums, failures and keys. A generated module has them in its code, because loading a
%% module does not create the atoms of its types. So they never count towards max_atoms.
-spec atoms(hermod_signature:api()) -> [atom()].
atoms(#{types := Types}) -> lists:usort(lists:flatmap(fun atoms_in/1, maps:values(Types))).

atoms_in({enum, Atoms}) -> Atoms;
atoms_in({keywords, Pairs}) -> [binary_to_atom(Key) || {Key, _} <- Pairs];
atoms_in({struct, _, Pairs}) -> atoms_in({keywords, Pairs});
atoms_in(_) -> [].

%% Returns a name in snake case for each named type. A name that is built in or taken gets the suffix _t.
-spec type_names(hermod_signature:api(), IsTaken :: fun((atom()) -> boolean())) -> #{binary() => atom()}.
type_names(#{types := Types}, IsTaken) ->
    Names = lists:sort(maps:keys(Types)),
    IsBad = fun(Word) ->
        Atom = binary_to_atom(Word),
        erl_internal:is_type(Atom, 0) orelse lists:member(Atom, ?BUILT_IN) orelse IsTaken(Atom)
    end,
    maps:from_list(lists:zip(Names, distinct(Names, <<"_t">>, IsBad))).

%% Returns distinct variable names in snake case for these parameters.
-spec variables([binary()]) -> [atom()].
variables(Names) ->
    distinct(Names, <<"_">>, fun(_) -> false end).

distinct(Names, Suffix, IsBad) ->
    Free = fun Free(Word, Used) ->
        case lists:member(Word, Used) orelse IsBad(Word) of
            true -> Free(<<Word/binary, Suffix/binary>>, Used);
            false -> {binary_to_atom(Word), [Word | Used]}
        end
    end,
    element(1, lists:mapfoldl(Free, ?RESERVED, lists:map(fun hermod_parameters:snake_case/1, Names))).

%% Returns the value of __struct__, as hm_put_struct writes it.
-spec struct_module(binary()) -> module().
struct_module(Module = <<"Elixir.", _/binary>>) -> binary_to_atom(Module);
struct_module(Module = <<First, _/binary>>) when First >= $A, First =< $Z -> binary_to_atom(<<"Elixir.", Module/binary>>);
struct_module(Module) -> binary_to_atom(Module).
