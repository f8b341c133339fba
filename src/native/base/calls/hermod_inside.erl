%% @private
%% Finds the callers that have exited inside an ordinary NIF. hermod_order waits for their calls.
%%
%% is_process_alive/1 would have to ask each caller, and it waits for those that have signals to
%% handle. Instead, a caller has a row in a table during its call, and fixes that table. The VM
%% unfixes the table before it reports the caller's exit. So a dead caller is a row without a fixer.
%%
%% A caller that starts alone saves the fixing. There is at most one of them, and it is asked.
-module(hermod_inside).
-export([new/0, enter/3, leave/2, dead/1, find/2, forget/3]).
-export_type([inside/0]).

-opaque inside() :: {Rows :: ets:table(), Entries :: atomics:atomics_ref()}.
-type row() :: {pid(), hermod_claims:key()}.

%% An ordered_set frees its deleted rows even while it is fixed.
-spec new() -> inside().
new() -> {ets:new(?MODULE, [public, ordered_set]), atomics:new(1, [])}.

-spec enter(hermod_claims:key(), IsAlone :: boolean(), inside()) -> true.
enter(Key, true, {Rows, _}) ->
    ets:insert(Rows, {self(), Key});
enter(Key, false, {Rows, Entries}) ->
    ets:insert(Rows, {self(), Key}),
    atomics:add(Entries, 1, 1),
    ets:safe_fixtable(Rows, true).

-spec leave(IsAlone :: boolean(), inside()) -> true.
leave(IsAlone, {Rows, _}) ->
    try
        _ = IsAlone orelse ets:safe_fixtable(Rows, false),
        ets:delete(Rows, self())
    catch
        error:badarg -> true % the pool has exited
    end.

%% Unless a caller has entered meanwhile, each fixer's row was counted. Equal numbers then prove
%% that each row has a fixer, and no row has to be read.
-spec dead(inside()) -> [row()].
dead({Rows, Entries}) ->
    Before = atomics:get(Entries, 1),
    Count = ets:info(Rows, size),
    case Count =:= 0 orelse (Count =:= length(fixers(Rows))
                             andalso atomics:get(Entries, 1) =:= Before) of
        true ->
            [];
        false ->
            Expected = ets:select(Rows, [{{'$1', '_'}, [], [{{'$1', 1}}]}]),
            Suspects = Expected -- fixers(Rows),
            [Row || {Pid, _} <- Suspects, Row <- ets:lookup(Rows, Pid), not is_process_alive(Pid)]
    end.

fixers(Rows) ->
    case ets:info(Rows, safe_fixed_monotonic_time) of
        {_, Fixers} -> Fixers;
        _ -> []
    end.

-spec find(pid(), inside()) -> [row()].
find(Pid, {Rows, _}) -> ets:lookup(Rows, Pid).

%% The pool deletes a row when both its process and its claim are gone.
-spec forget(pid(), hermod_claims:key(), inside()) -> true.
forget(Pid, Key, {Rows, _}) -> ets:delete_object(Rows, {Pid, Key}).
