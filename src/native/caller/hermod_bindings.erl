%% @private
%% Chooses the worker for a call without handles. A process can combine objects only if they are in one worker.
%%
%% A process is bound to a worker while handles that it has got from that worker are alive. A process is pinned
%% to a worker while it sets that worker up. Both also apply to the processes that it starts.
-module(hermod_bindings).
-export([new/1, find_pin/1, find_worker/1, is_running/2]).
-export([set_worker/3, pin/3, unpin/2, count/4, forget/2]).
-export_type([bindings/0, pin/0]).

-include("../hermod_call.hrl").

-record(bindings, {
    applies :: never | while_draining | always,
    pins :: ets:table(),    % {pid(), pin()}
    holders :: ets:table(), % {{pid(), Worker}, the number of its live handles}
    workers :: ets:table()  % {Worker, serving | {draining, #route{}}}, and {draining} if any worker is
}).
-opaque bindings() :: #bindings{}.

-type pin() :: {setup, Worker :: pos_integer()}.

-define(MAX_ANCESTORS, 8).
-define(SWEEP_MS, 1000).

%% Called by the pool. Typed functions take turns at creating handles, so they are bound only to a draining worker.
-spec new(hermod_options:options()) -> bindings().
new(Options) ->
    Applies = case Options of
        #{nif := #{}, size := Size} when Size > 1 -> always;
        #{max_memory := infinity, max_calls := infinity} -> never;
        #{} -> while_draining
    end,
    #bindings{applies = Applies, pins = ets:new(hermod_pins, [public]), holders = ets:new(hermod_holders, [public, ordered_set]),
              workers = ets:new(hermod_workers, [protected])}.

%% Returns the pin of the calling process.
-spec find_pin(bindings()) -> pin() | none.
find_pin(#bindings{pins = Pins}) ->
    try ets:info(Pins, size) > 0 andalso first(fun(Pid) -> ets:lookup(Pins, Pid) end) of
        [{_, Pin}] -> Pin;
        _ -> none
    catch
        error:badarg -> none % the pool has exited
    end.

-spec find_worker(bindings()) -> pos_integer() | any.
find_worker(#bindings{applies = never}) ->
    any;
find_worker(Bindings = #bindings{applies = Applies, workers = Workers}) ->
    try (Applies =:= always orelse ets:member(Workers, draining)) andalso first(fun(Pid) -> bound(Pid, last, Bindings) end) of
        [Worker] -> Worker;
        _ -> any
    catch
        error:badarg -> any
    end.

%% Tries the workers of a process, the newest first. A looping process holds the handles that it has dropped until
%% it collects its garbage, so it would never leave a draining worker.
bound(Pid, Before, Bindings = #bindings{applies = Applies, holders = Holders, workers = Workers}) ->
    case ets:prev(Holders, {Pid, Before}) of
        {Pid, Worker} = Key ->
            case ets:lookup(Workers, Worker) of
                [{_, serving}] when Applies =:= always ->
                    [Worker];
                [{_, serving}] ->
                    [any];
                [{_, {draining, Route}}] ->
                    garbage_collect(Pid),
                    _ = hermod_connection:ask(Route, {sweep_holder, Pid}, hermod_exchange:deadline(?SWEEP_MS)),
                    case ets:member(Holders, Key) of true -> [Worker]; false -> bound(Pid, Worker, Bindings) end;
                [] ->
                    bound(Pid, Worker, Bindings)
            end;
        _ ->
            []
    end.

%% Returns the first result that is not empty: for this process, for the callers of its task, or for its ancestors.
first(Find) ->
    case Find(self()) of
        [] -> first(Find, case get('$callers') of Callers when length(Callers) > 0 -> Callers; _ -> [] end, self(), ?MAX_ANCESTORS);
        Found -> Found
    end.

first(Find, [Pid | Others], Child, Left) ->
    case Find(Pid) of
        [] -> first(Find, Others, Child, Left);
        Found -> Found
    end;
first(Find, [], Child, Left) ->
    case Left > 0 andalso process_info(Child, parent) of
        {parent, Parent} when is_pid(Parent), node(Parent) =:= node() -> first(Find, [Parent], Parent, Left - 1);
        _ -> []
    end.

%% Returns whether the handles of this worker can still be used.
-spec is_running(Worker :: pos_integer(), bindings()) -> boolean().
is_running(Worker, #bindings{workers = Workers}) ->
    try ets:member(Workers, Worker) catch error:badarg -> false end.

%% ---- changes

-spec set_worker(pos_integer(), serving | {draining, #route{}} | gone, bindings()) -> true.
set_worker(Worker, Status, #bindings{holders = Holders, workers = Workers}) ->
    case Status of
        gone -> ets:take(Workers, Worker) =:= [] orelse ets:match_delete(Holders, {{'_', Worker}, '_'});
        _ -> ets:insert(Workers, {Worker, Status})
    end,
    case ets:match(Workers, {'_', {draining, '_'}}) of
        [] -> ets:delete(Workers, draining);
        _ -> ets:insert(Workers, {draining})
    end.

-spec pin(pid(), pin(), bindings()) -> true.
pin(Pid, Pin, #bindings{pins = Pins}) -> ets:insert(Pins, {Pid, Pin}).

-spec unpin(pid(), bindings()) -> true.
unpin(Pid, #bindings{pins = Pins}) -> ets:delete(Pins, Pid).

%% A caller adds the handles that it gets, so its next call is bound at once. The connection subtracts dead ones.
-spec count(pid(), Worker :: pos_integer(), Change :: integer(), bindings()) -> true.
count(_, _, _, #bindings{applies = never}) ->
    true;
count(Pid, Worker, Change, #bindings{holders = Holders}) ->
    Key = {Pid, Worker},
    try ets:update_counter(Holders, Key, Change, {Key, 0}) of
        Count -> Count > 0 orelse ets:delete_object(Holders, {Key, Count})
    catch
        error:badarg -> true
    end.

%% Called when a process has exited.
-spec forget(pid(), bindings()) -> true.
forget(_, #bindings{applies = never}) -> true;
forget(Pid, #bindings{holders = Holders}) -> ets:match_delete(Holders, {{Pid, '_'}, '_'}).
