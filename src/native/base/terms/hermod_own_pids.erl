%% @private
%% Encodes the pids in the head of a request. They rarely change from one call of a process to the
%% next, so the last result stays in its dictionary. That saves a tenth of a small call's work.
-module(hermod_own_pids).
-export([encode/2]).

-define(KEY, '$hermod_pids').

-spec encode([pid()], hermod_home:home()) -> [binary()].
encode(Pids, Home) ->
    case get(?KEY) of
        {Pids, Home, Encoded} ->
            Encoded;
        _ ->
            Encoded = [hermod_home:encode_pid(Pid, Home) || Pid <- Pids],
            put(?KEY, {Pids, Home, Encoded}),
            Encoded
    end.
