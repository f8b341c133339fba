%% @private
%% What this node has seen of a serving node's load. Callers choose by it, without a message.
%% The figures are hints: a wrong one only costs time.
-module(hermod_cluster_load).
-export([new/0, set_workers/2, workers/1, set_calls/2, note_request/3, note_message/1]).
-export([note_free/1, take_free/1, is_silent/1, rank/1]).
-export_type([load/0]).

-opaque load() :: atomics:atomics_ref().

-define(WORKERS, 1).
-define(CALLS, 2).    % of this node, running or waiting
-define(ASKED_AT, 3). % the first request after a message of the serving node
-define(HEARD_AT, 4). % the serving node's last message
-define(FREE_AT, 5).  % the last result whose worker no call has taken
-define(NEVER, (-1 bsl 58)). % earlier than any monotonic time

-define(FREE_US, 5_000).
-define(SLOW_US, 20_000).
-define(SILENT_US, 1_000_000).

-spec new() -> load().
new() ->
    Load = atomics:new(?FREE_AT, []),
    _ = [atomics:put(Load, Index, ?NEVER) || Index <- [?ASKED_AT, ?HEARD_AT, ?FREE_AT]],
    Load.

-spec set_workers(non_neg_integer(), load()) -> ok.
set_workers(Count, Load) -> atomics:put(Load, ?WORKERS, Count).

-spec workers(load()) -> pos_integer().
workers(Load) -> max(1, atomics:get(Load, ?WORKERS)).

-spec set_calls(non_neg_integer(), load()) -> ok.
set_calls(Count, Load) -> atomics:put(Load, ?CALLS, Count).

%% Only a reply ends a silence, and the caller may be killed at any point. So the time is stored
%% after Send has sent the request. It is read before, because the reply may come at once.
-spec note_request(Send :: fun(() -> ok), ExpectsPromptReply :: boolean(), load()) -> ok.
note_request(Send, ExpectsPromptReply, Load) ->
    AskedAt = now_us(),
    atomics:add(Load, ?CALLS, 1),
    Send(),
    case ExpectsPromptReply andalso silence_us(Load) =:= 0 of
        true -> atomics:put(Load, ?ASKED_AT, AskedAt);
        false -> ok
    end.

-spec note_message(load()) -> ok.
note_message(Load) -> atomics:put(Load, ?HEARD_AT, now_us()).

%% A fresh result is as good as an offer: the node is alive, and a worker has become free.
-spec note_free(load()) -> ok.
note_free(Load) -> atomics:put(Load, ?FREE_AT, now_us()).

%% Returns true for at most one call after each note_free/1.
-spec take_free(load()) -> boolean().
take_free(Load) ->
    usage(Load) < 1 andalso is_fresh(atomics:exchange(Load, ?FREE_AT, ?NEVER)).

%% Further requests would only pile up in front of such a node.
-spec is_silent(load()) -> boolean().
is_silent(Load) -> silence_us(Load) > ?SILENT_US.

%% The best node has the smallest rank.
-spec rank(load()) -> {IsSlow :: boolean(), Usage :: float(), NeedsOffer :: boolean()}.
rank(Load) ->
    {silence_us(Load) >= ?SLOW_US, usage(Load), not is_fresh(atomics:get(Load, ?FREE_AT))}.

-spec usage(load()) -> float().
usage(Load) -> atomics:get(Load, ?CALLS) / workers(Load).

-spec is_fresh(integer()) -> boolean().
is_fresh(AtUs) -> now_us() - AtUs =< ?FREE_US.

-spec silence_us(load()) -> integer().
silence_us(Load) ->
    AskedAt = atomics:get(Load, ?ASKED_AT),
    case AskedAt > atomics:get(Load, ?HEARD_AT) of
        true -> now_us() - AskedAt;
        false -> 0
    end.

-spec now_us() -> integer().
now_us() -> erlang:monotonic_time(microsecond).
