%% @private
%% Knows until which refused call each process of a history has lived.
%%
%% A library may refuse a call because another process holds something. A replay has to refuse it
%% too, so that process's stand-in has to live as long. A call that succeeds costs no look at the others.
-module(hermod_lifetimes).
-export([new/0, add/2, note_refusal/2, prolong/2, last_refusal/2, prune/2]).
-export_type([lifetimes/0]).

-define(MIN_PRUNED, 1000).

-type serial() :: non_neg_integer().

-record(lifetimes, {
    living = #{} :: #{pid() => []},        % these were alive at the last refusal, or are newer
    ended = #{} :: #{pid() => serial()},
    last_refusal = 0 :: serial(),
    max_size = ?MIN_PRUNED :: pos_integer()
}).
-opaque lifetimes() :: #lifetimes{}.

-spec new() -> lifetimes().
new() -> #lifetimes{}.

-spec add([pid()], lifetimes()) -> lifetimes().
add(Pids, Lifetimes = #lifetimes{living = Living, ended = Ended}) ->
    New = [Pid || Pid <- Pids, node(Pid) =:= node(), not is_map_key(Pid, Ended)],
    Lifetimes#lifetimes{living = maps:merge(Living, maps:from_keys(New, []))}.

-spec note_refusal(serial(), lifetimes()) -> lifetimes().
note_refusal(Serial, Lifetimes = #lifetimes{living = Living, ended = Ended, last_refusal = Last}) ->
    Gone = [Pid || Pid <- maps:keys(Living), not is_process_alive(Pid)],
    Lifetimes#lifetimes{living = maps:without(Gone, Living), last_refusal = Serial,
                        ended = maps:merge(Ended, maps:from_keys(Gone, Last))}.

%% For a refusal that repeats the previous call. Its worker may not have learnt of an exit yet.
-spec prolong(serial(), lifetimes()) -> lifetimes().
prolong(Serial, Lifetimes) -> Lifetimes#lifetimes{last_refusal = Serial}.

-spec last_refusal(pid(), lifetimes()) -> serial().
last_refusal(Pid, #lifetimes{living = Living, last_refusal = Last}) when is_map_key(Pid, Living) -> Last;
last_refusal(Pid, #lifetimes{ended = Ended}) -> maps:get(Pid, Ended, 0).

%% Forgets the processes whose calls have left the history. It asks for the others only when it has doubled.
-spec prune(fun(() -> [pid()]), lifetimes()) -> lifetimes().
prune(_, Lifetimes = #lifetimes{living = Living, ended = Ended, max_size = Max})
        when map_size(Living) + map_size(Ended) =< Max ->
    Lifetimes;
prune(GetPids, Lifetimes = #lifetimes{living = Living, ended = Ended}) ->
    Pids = GetPids(),
    Lifetimes#lifetimes{living = maps:with(Pids, Living), ended = maps:with(Pids, Ended),
                        max_size = ?MIN_PRUNED + 2 * length(Pids)}.
