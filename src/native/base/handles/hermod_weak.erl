%% @private
%% Weak references to atomics arrays. A weak reference is the id bytes of the array's reference.
%% Decoding them gives a working array while any process holds it, and a dead one afterwards.
-module(hermod_weak).
-export([new/1, strong/1]).
-export_type([weak/0]).

-include("../../hermod_dist.hrl").

-type weak() :: binary().

-define(ID_BYTES, 12).

%% The weak form omits the node, which changes with Node.start/2.
-spec new(reference() | atomics:atomics_ref()) -> weak().
new(Reference) ->
    Bytes = term_to_binary(Reference),
    binary_part(Bytes, byte_size(Bytes), -?ID_BYTES).

%% The caller holds the array too, until its next garbage collection.
-spec strong(weak()) -> term() | dead.
strong(Weak) ->
    {Node, Creation} = Identity = identity(),
    Name = atom_to_binary(Node),
    Reference = binary_to_term(<<?VERSION, ?NEWER_REFERENCE_EXT, 3:16, ?ATOM_UTF8_EXT,
                                 (byte_size(Name)):16, Name/binary, Creation:32, Weak/binary>>),
    try atomics:get(Reference, 1) of
        _ -> Reference
    catch
        error:badarg -> case identity() of Identity -> dead; _ -> strong(Weak) end
    end.

identity() -> {node(), erlang:system_info(creation)}.
