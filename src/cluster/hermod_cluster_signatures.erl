%% @private
%% A digest of each typed function's signature. During a rolling deploy, a call runs only on a node
%% that has the same digest. The names of parameters and of types don't count.
-module(hermod_cluster_signatures).
-export([publish/1, find/3]).
-export_type([digest/0]).

-type digest() :: non_neg_integer() | unknown.

-spec publish(hermod_options:options()) -> ok.
publish(#{name := Name, load := Files}) ->
    Entries = [entry(Function, Types)
               || {ok, #{functions := All, types := Types}} <- [hermod_signature:read(Files)],
                  Function <- All],
    persistent_term:put({?MODULE, Name}, maps:from_list(Entries)).

%% Takes the name under which the worker exports the function.
-spec find(hermod:name(), Exported :: atom(), arity()) -> digest().
find(Name, Exported, Arity) ->
    maps:get({Exported, Arity}, persistent_term:get({?MODULE, Name}, #{}), unknown).

%% phash2 is the same in all OTP releases.
-spec entry(hermod_signature:native_function(), map()) -> {{atom(), arity()}, digest()}.
entry(#{name := Name, kind := Kind, result := Result, parameters := Parameters}, Types) ->
    Exported = case Kind of stream -> hermod_stream:exported_name(Name); _ -> Name end,
    Shape = expand([Result | [Type || {_, Type} <- Parameters]], Types),
    {{Exported, length(Parameters)}, erlang:phash2({Kind, Shape}, 1 bsl 32)}.

-spec expand(term(), Types :: map()) -> term().
expand({named, Name}, Types) ->
    case maps:take(Name, Types) of
        {{handle, _}, _} -> handle;
        {Meaning, Others} -> expand(Meaning, Others);
        error -> recursive
    end;
expand(Tuple, Types) when is_tuple(Tuple) -> expand(tuple_to_list(Tuple), Types);
expand(List, Types) when is_list(List) -> [expand(Element, Types) || Element <- List];
expand(Leaf, _) -> Leaf.
