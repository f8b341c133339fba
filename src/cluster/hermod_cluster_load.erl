%% @private
%% What this node has seen of a serving node's load. Callers choose by it, without a message.
%% The figures are hints: a wrong one only costs time.
-module(hermod_cluster_load).
-export([new/0, set_workers/2, workers/1, set_calls/2, note_request/2, note_message/1]).
-export([note_free/1, take_free/1, is_silent/1, rank/1]).
-export_type([load/0]).

-opaque load() :: atomics:atomics_ref().

-define(WORKERS, 1).
-define(CALLS, 2).    % of this node, running or waiting
-define(ASKED_AT, 3). % the first request since the serving node's last message
-define(FREE_AT, 4).  % the last result whose worker no call has taken
-define(NEVER, 0).

-define(FREE_MS, 5).
-define(SLOW_MS, 20).
-define(SILENT_MS, 1000).

-spec new() -> load().
new() -> atomics:new(?FREE_AT, []).

-spec set_workers(non_neg_integer(), load()) -> ok.
set_workers(Count, Load) -> atomics:put(Load, ?WORKERS, Count).

-spec workers(load()) -> pos_integer().
workers(Load) -> max(1, atomics:get(Load, ?WORKERS)).

-spec set_calls(non_neg_integer(), load()) -> ok.
set_calls(Count, Load) -> atomics:put(Load, ?CALLS, Count).

%% Has to precede the request, so that its reply ends the silence.
-spec note_request(ExpectsPromptReply :: boolean(), load()) -> ok.
note_request(ExpectsPromptReply, Load) ->
    _ = ExpectsPromptReply andalso atomics:compare_exchange(Load, ?ASKED_AT, ?NEVER, now_ms()),
    atomics:add(Load, ?CALLS, 1).

-spec note_message(load()) -> ok.
note_message(Load) -> atomics:put(Load, ?ASKED_AT, ?NEVER).

%% A fresh result is as good as an offer: the node is alive, and a worker has become free.
-spec note_free(load()) -> ok.
note_free(Load) -> atomics:put(Load, ?FREE_AT, now_ms()).

%% Returns true for at most one call after each note_free/1.
-spec take_free(load()) -> boolean().
take_free(Load) ->
    usage(Load) < 1 andalso is_fresh(atomics:exchange(Load, ?FREE_AT, ?NEVER)).

%% Further requests would only pile up in front of such a node.
-spec is_silent(load()) -> boolean().
is_silent(Load) -> silence_ms(Load) > ?SILENT_MS.

%% The best node has the smallest rank.
-spec rank(load()) -> {IsSlow :: boolean(), Usage :: float(), NeedsOffer :: boolean()}.
rank(Load) ->
    {silence_ms(Load) >= ?SLOW_MS, usage(Load), not is_fresh(atomics:get(Load, ?FREE_AT))}.

-spec usage(load()) -> float().
usage(Load) -> atomics:get(Load, ?CALLS) / workers(Load).

-spec is_fresh(integer()) -> boolean().
is_fresh(AtMs) -> AtMs =/= ?NEVER andalso now_ms() - AtMs =< ?FREE_MS.

-spec silence_ms(load()) -> integer().
silence_ms(Load) ->
    case atomics:get(Load, ?ASKED_AT) of
        ?NEVER -> 0;
        AtMs -> now_ms() - AtMs
    end.

-spec now_ms() -> integer().
now_ms() -> erlang:monotonic_time(millisecond).
