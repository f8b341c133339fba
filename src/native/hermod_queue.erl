%% @private
%% The calls that wait for a worker, oldest first, and the decision which of them get `busy'.
%%
%% A call that starts too late runs into its timeout, and its work is lost. Under overload that would be every call. So a call that has waited starts only
%% if it has as much time left as its function has lately needed.
%%
%% A call is refused on arrival if the calls ahead of it will use up its time. That forecast rests only on calls that have finished since the queue was last
%% empty. So one slow call in the past refuses nobody, and a burst that fits into its timeouts is served whole.
-module(hermod_queue).
-export([new/1, size/1, has_time/2, add/2, remove/2, take/1, oldest/1, finished/3, to_list/1]).
-export_type([queue/0, entry/0]).

-include("hermod_call.hrl").

%% With the pool's monitor of the caller.
-type entry() :: {#call{}, reference()}.

-record(queue, {
    workers :: pos_integer(),
    entries = gb_trees:empty() :: gb_trees:tree(pos_integer(), entry()),
    durations = #{} :: #{Function :: atom() => [Us :: integer()]},  % of its last calls, the newest first
    served = 0 :: non_neg_integer(),                                % calls that have finished since the queue was empty
    recent = [] :: [Us :: integer()],                               % the last of their durations
    mean_us = 0 :: non_neg_integer()                                % of those; 0 while they are too few
}).
-opaque queue() :: #queue{}.

-define(SAMPLES, 16).
-define(MIN_SAMPLES, 4).

-spec new(Workers :: pos_integer()) -> queue().
new(Workers) ->
    #queue{workers = Workers}.

-spec size(queue()) -> non_neg_integer().
size(#queue{entries = Entries}) -> gb_trees:size(Entries).

-spec to_list(queue()) -> [entry()].
to_list(#queue{entries = Entries}) -> gb_trees:values(Entries).

%% Whether a call that arrives now can expect to finish in time. A tenth of its timeout is the margin for error.
-spec has_time(#call{}, queue()) -> boolean().
has_time(#call{timeout = Timeout}, #queue{mean_us = Mean}) when Timeout =:= infinity; Mean =:= 0 ->
    true;
has_time(Call = #call{timeout = Timeout}, Queue = #queue{entries = Entries}) ->
    WaitMs = wait_ms(gb_trees:size(Entries) + 1, Queue),
    WaitMs < Timeout / 10 orelse WaitMs + needed_ms(Call, Queue) < left_ms(Call) - Timeout / 10.

%% A call that comes back from a worker gets its old place.
-spec add(entry(), queue()) -> queue().
add(Entry = {#call{id = Id}, _}, Queue = #queue{entries = Entries}) ->
    Queue#queue{entries = gb_trees:insert(Id, Entry, Entries)}.

-spec remove(Id :: term(), queue()) -> {entry(), queue()} | error.
remove(Id, Queue = #queue{entries = Entries}) ->
    case gb_trees:take_any(Id, Entries) of
        {Entry, Entries1} -> {Entry, with_entries(Entries1, Queue)};
        error -> error
    end.

%% The id of the oldest call. `none' is greater than all ids.
-spec oldest(queue()) -> pos_integer() | none.
oldest(#queue{entries = Entries}) ->
    case gb_trees:is_empty(Entries) of
        true -> none;
        false -> element(1, gb_trees:smallest(Entries))
    end.

%% Takes the oldest call. `too_late': it has to get `busy'.
-spec take(queue()) -> {ok | too_late, entry(), queue()} | empty.
take(Queue = #queue{entries = Entries}) ->
    case gb_trees:is_empty(Entries) of
        true ->
            empty;
        false ->
            {_, Entry = {Call, _}, Entries1} = gb_trees:take_smallest(Entries),
            {case may_start(Call, Queue) of true -> ok; false -> too_late end, Entry, with_entries(Entries1, Queue)}
    end.

%% A call that has hardly waited always starts, so the durations can't go stale.
may_start(#call{timeout = infinity}, _) ->
    true;
may_start(Call = #call{timeout = Timeout}, Queue) ->
    LeftMs = left_ms(Call),
    LeftMs >= Timeout * 0.9 orelse LeftMs > needed_ms(Call, Queue) + Timeout / 20.

with_entries(Entries, Queue) ->
    case gb_trees:is_empty(Entries) of
        true -> Queue#queue{entries = Entries, served = 0, recent = [], mean_us = 0};
        false -> Queue#queue{entries = Entries}
    end.

%% Notes how long a call took. Returns the calls that have turned out to have no chance, and have to get `busy'.
-spec finished(Function :: atom(), Us :: integer(), queue()) -> {[entry()], queue()}.
finished(Function, Us, Queue = #queue{entries = Entries, durations = Durations, served = Served, recent = Recent}) ->
    Queue1 = Queue#queue{durations = Durations#{Function => lists:sublist([Us | maps:get(Function, Durations, [])], ?SAMPLES)}},
    case gb_trees:is_empty(Entries) of
        true -> {[], Queue1};
        false -> forecast(Queue1#queue{served = Served + 1, recent = lists:sublist([Us | Recent], ?SAMPLES)})
    end.

%% The mean leaves out the slowest call. The calls that came before there was a forecast are reviewed after 4, 8, 16 ... calls, so that costs little.
forecast(Queue = #queue{served = Served}) when Served < ?MIN_SAMPLES ->
    {[], Queue};
forecast(Queue = #queue{served = Served, recent = Recent}) ->
    Queue1 = Queue#queue{mean_us = max(1, (lists:sum(Recent) - lists:max(Recent)) div (length(Recent) - 1))},
    case Served band (Served - 1) of
        0 -> review(to_list(Queue1), 1, [], Queue1);
        _ -> {[], Queue1}
    end.

%% A call that was accepted goes only if the forecast misses by a factor of two.
review([], _, Hopeless, Queue) ->
    {Hopeless, Queue};
review([Entry = {Call = #call{id = Id, timeout = Timeout}, _} | Entries], Place, Hopeless, Queue) ->
    case Timeout =/= infinity andalso wait_ms(Place - 1, Queue) > 2 * left_ms(Call) of
        true -> review(Entries, Place, [Entry | Hopeless], element(2, remove(Id, Queue)));
        false -> review(Entries, Place + 1, Hopeless, Queue)
    end.

wait_ms(CallsAhead, #queue{mean_us = Mean, workers = Workers}) -> CallsAhead * Mean / Workers / 1000.

left_ms(#call{deadline = Deadline}) -> Deadline - erlang:monotonic_time(millisecond).

%% A fifth more than the median of the function's last calls. When the queue has not been empty for long, a call that runs into its timeout costs others
%% their turn, so the second slowest counts.
needed_ms(#call{kind = stream}, _) -> % its timeout is for the first item
    0;
needed_ms(#call{function = Function}, #queue{durations = Durations, served = Served}) ->
    SlowestFirst = lists:reverse(lists:sort(maps:get(Function, Durations, [0]))),
    Place = if Served < ?SAMPLES -> length(SlowestFirst) div 2 + 1; true -> min(2, length(SlowestFirst)) end,
    1.2 * lists:nth(Place, SlowestFirst) / 1000.
