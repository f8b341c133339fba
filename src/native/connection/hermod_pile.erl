%% @private
%% Decides when dropped handles may have piled up in a worker that no longer grows.
%%
%% A worker's growth makes the holders of its handles collect their garbage. But an allocator may
%% keep freed memory, so each further collection would need a worker that is larger by a quarter.
%% So the holders of a large worker also collect when it has as many handles as at its last growth.
-module(hermod_pile).
-export([new/1, check/2]).
-export_type([pile/0]).

-record(pile, {
    at_growth :: non_neg_integer(), % how many handles the worker had then
    fewest :: non_neg_integer(),    % the lowest count since the last collection
    pause :: hermod_deadline:deadline()
}).
-opaque pile() :: #pile{}.

-define(LARGE_BYTES, (128 bsl 20)).
-define(PAUSE_MS, 1000).

%% Called when the worker has grown.
-spec new(hermod_route:route()) -> pile().
new(#{handles := Handles}) ->
    Count = hermod_handles:count(Handles),
    #pile{at_growth = Count, fewest = Count, pause = hermod_deadline:new(0)}.

%% Called for new handles. Returns whether the holders should collect now. The count has to double
%% in between, so handles that are in use cause few collections.
-spec check(hermod_route:route(), pile()) -> {boolean(), pile()}.
check(#{handles := Handles, os_pid := OsPid}, Pile = #pile{fewest = Fewest, pause = Pause}) ->
    Count = hermod_handles:count(Handles),
    IsHigh = Count >= max(Pile#pile.at_growth, 2 * Fewest),
    case IsHigh andalso hermod_deadline:time_left(Pause) =:= 0 of
        true ->
            IsLarge = hermod_cgroup:process_bytes(OsPid) >= ?LARGE_BYTES,
            {IsLarge, Pile#pile{fewest = Count, pause = hermod_deadline:new(?PAUSE_MS)}};
        false ->
            {false, Pile#pile{fewest = min(Fewest, Count)}}
    end.
