-module('Elixir.Exception').
-export([normalize/3]).
normalize(error, #{'__struct__' := _, '__exception__' := true} = E, _) -> E;
%% After an erpc error, the calling node cannot be asked to normalize it.
normalize(error, {erpc, _} = R, _) -> #{'__struct__' => 'Elixir.ErlangError', '__exception__' => true, original => R, reason => nil};
normalize(Kind, Payload, _) when Kind =/= error -> Payload.
