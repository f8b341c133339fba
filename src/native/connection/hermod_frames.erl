%% @private
%% Builds the frames of a worker's connection.
-module(hermod_frames).
-export([frame/1, frame/2, with_length/1]).

-include("../hermod_dist.hrl").

-spec frame(tuple()) -> iodata().
frame(Control) ->
    with_length([?PASS_THROUGH, term_to_binary(Control)]).

%% Large binaries in the payload are not copied.
-spec frame(tuple(), term()) -> iodata().
frame(Control, Payload) ->
    with_length([?PASS_THROUGH, term_to_binary(Control) | erlang:term_to_iovec(Payload)]).

-spec with_length(iodata()) -> iodata().
with_length(Body) ->
    [<<(iolist_size(Body)):32>>, Body].
