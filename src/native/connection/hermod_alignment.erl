%% @private
%% Places the largest binary of each argument at a multiple of 16, so that a typed function gets it without a copy.
%%
%% The list of arguments is sent in pieces, with empty pieces as padding. The arguments themselves get no padding,
%% because native code may read their bytes with other decoders.
-module(hermod_alignment).
-export([pad/3, shift/1]).

-include("../hermod_dist.hrl").

-define(ALIGNMENT, 16).
-define(LARGE_BYTES, 65536).
-define(EMPTY_PIECE, <<?LIST_EXT, 0:32>>).
-define(PIECES_PER_BYTE, 13). % 13 empty pieces have 65 bytes, which is 1 modulo 16

%% Encodes the call again if it has several large binaries.
-spec pad(Call :: term(), Encoded :: [binary()], hermod_home:home() | current) -> [binary()].
pad([Id, Module, Function, Arguments = [_, _ | _]], Encoded = [_, _ | _], Home) ->
    case [Part || Part <- Encoded, byte_size(Part) > ?LARGE_BYTES] of
        [_, _ | _] ->
            {Pieces, _} = lists:mapfoldl(fun piece/2, 0, encode_each(Arguments, Home)),
            Head = [<<?VERSION, ?LIST_EXT, 4:32>> | encode_each([Id, Module, Function], Home)],
            lists:flatten([Head, Pieces, <<?NIL_EXT, ?NIL_EXT>>]);
        _ ->
            Encoded
    end;
pad(_, Encoded, _) ->
    Encoded.

piece(Argument, At) ->
    Parts = [<<?LIST_EXT, 1:32>> | Argument],
    Count = case iolist_size(Parts) > ?LARGE_BYTES of
        true -> ((shift(Parts) - At) * ?PIECES_PER_BYTE) band (?ALIGNMENT - 1);
        false -> 0
    end,
    Padded = [binary:copy(?EMPTY_PIECE, Count) | Parts],
    {Padded, At + iolist_size(Padded)}.

-spec encode_each([term()], hermod_home:home() | current) -> [[binary()]].
encode_each(Terms, current) -> encode_each(Terms, hermod_home:current());
encode_each(Terms, Home) -> [encode(Term, Home) || Term <- Terms].

encode(Term, Home) ->
    [<<?VERSION, First/binary>> | Rest] = hermod_home:encode(Term, Home),
    [First | Rest].

%% Returns the address modulo 16 at which these parts have to begin, so that the largest is aligned.
-spec shift([binary()]) -> 0..15.
shift(Parts) ->
    {Placed, _} = lists:mapfoldl(fun(Part, At) -> {{byte_size(Part), At}, At + byte_size(Part)} end, 0, Parts),
    -element(2, lists:max(Placed)) band (?ALIGNMENT - 1).
