%% @private
%% Builds the frames of a worker's connection.
-module(hermod_frames).
-export([frame/2, frame/3, with_length/1, pids/2]).

-include("../hermod_dist.hrl").

-spec frame(tuple(), hermod_home:home()) -> iodata().
frame(Control, Home) ->
    with_length([?PASS_THROUGH, hermod_home:encode(Control, Home)]).

%% Large binaries in the payload are not copied.
-spec frame(tuple(), term(), hermod_home:home()) -> iodata().
frame(Control, Payload, Home) ->
    with_length([?PASS_THROUGH, hermod_home:encode(Control, Home)
                 | hermod_home:encode(Payload, Home)]).

-spec with_length(iodata()) -> iodata().
with_length(Body) ->
    [<<(iolist_size(Body)):32>>, Body].

%% Encodes the pids in the head of a request. They rarely change from one call of a process to the
%% next, so the last result stays in its dictionary. That saves a tenth of a small call's work.
-spec pids([pid()], hermod_home:home()) -> [binary()].
pids(Pids, Home) ->
    case get('$hermod_pids') of
        {Pids, Home, Encoded} ->
            Encoded;
        _ ->
            Encoded = [hermod_home:encode_pid(Pid, Home) || Pid <- Pids],
            put('$hermod_pids', {Pids, Home, Encoded}),
            Encoded
    end.
