%% @private
%% The persistent_term key that a patched function looks up. BEAM files that earlier versions have
%% patched contain these keys, so their form must not change.
-module(hermod_nif_key).
-export([new/3]).

-spec new(module(), atom(), arity()) -> atom().
new(Module, Function, Arity) ->
    list_to_atom(lists:concat([Module, ":", Function, "/", Arity])).
