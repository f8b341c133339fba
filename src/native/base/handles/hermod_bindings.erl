%% @private
%% Chooses the worker for a call without handles. A process can combine objects only if they are in one worker.
%%
%% A process is bound to a worker while handles that it has got or used there are alive.
%% That also applies to the processes that it starts. A pin (hermod_pins) overrides a binding.
%%
%% While a worker drains, a process that holds its handles calls it for each function that may make
%% a handle. That is a typed function whose result type has one, and a NIF, an untyped function or a
%% stream that has ever returned one, or that has returned only errors, nil or empty collections so
%% far. Any other call without an old handle goes to the successor.
-module(hermod_bindings).
-export([new/1, find_pin/1, find_worker/2, makers/1, is_draining/1, is_running/2]).
-export([set_worker/3, count/4, note_use/2, heir/2, forget/2]).
-export([pins/1, collects_in_calls/3]).
-export_type([bindings/0]).

-record(bindings, {
    applies :: never | while_draining | always,
    pins :: hermod_pins:pins(),
    makers :: hermod_makers:makers(),
    holders :: ets:table(), % {{pid(), Worker}, the number of its live handles}, {{pid(), latest}, Worker},
                            % and {{{collect_at, pid()}, Worker}, Ms}
    workers :: ets:table()  % {Worker, status()}, and {draining} if any worker is
}).
-opaque bindings() :: #bindings{}.

-type status() :: serving | isolated | {draining, hermod_route:route()}.

-define(SWEEP_MS, 1000).
-define(COLLECT_MS, 1000).
-define(SMALL_WORDS, 20000). % a heap up to this size is collected without a pause
-define(HANDLE_WORDS, 200).  % sweeping a handle costs as much as collecting this many words

%% Called by the pool. Typed functions take turns at creating handles, so they are bound only to a draining worker.
-spec new(hermod_options:options()) -> bindings().
new(Options) ->
    Applies = case Options of
        #{nif := #{}, size := Size} when Size > 1 -> always;
        #{max_memory := infinity, max_calls := infinity} -> never;
        #{} -> while_draining
    end,
    Pins = hermod_pins:new(maps:get(name, Options, undefined)),
    #bindings{applies = Applies, pins = Pins, holders = ets:new(hermod_holders, [public, ordered_set]),
              workers = ets:new(hermod_workers, [protected]), makers = hermod_makers:new(Options)}.

-spec makers(bindings()) -> hermod_makers:makers().
makers(#bindings{makers = Makers}) -> Makers.

%% Returns the pin of the calling process.
-spec find_pin(bindings()) -> hermod_pins:pin() | none.
find_pin(#bindings{pins = Pins}) -> hermod_pins:find(Pins).

-spec pins(bindings()) -> hermod_pins:pins().
pins(#bindings{pins = Pins}) -> Pins.

-spec find_worker({atom(), arity()}, bindings()) -> pos_integer() | any.
find_worker(_, #bindings{applies = never}) ->
    any;
find_worker(Function, Bindings = #bindings{applies = Applies}) ->
    Find = fun(Pid) -> bound(Pid, Function, Bindings) end,
    try (Applies =:= always orelse is_draining(Bindings)) andalso hermod_lineage:first(Find) of
        [Worker] -> Worker;
        _ -> any
    catch
        error:badarg -> any
    end.

%% A process with handles of several workers stays with the one whose handle it has used last.
bound(Pid, Function, Bindings = #bindings{holders = Holders}) ->
    Preferred = [Worker || {_, Latest} <- ets:lookup(Holders, {Pid, latest}),
                           ets:member(Holders, {Pid, Latest}),
                           Worker <- bound(Pid, Latest + 1, Function, Bindings)],
    case Preferred of
        [] -> bound(Pid, last, Function, Bindings);
        _ -> Preferred
    end.

%% Tries the workers of a process, the newest first.
bound(Pid, Before, Function, Bindings) ->
    #bindings{applies = Applies, holders = Holders, workers = Workers, makers = Makers} = Bindings,
    case ets:prev(Holders, {Pid, Before}) of
        {Pid, Worker} ->
            case ets:lookup(Workers, Worker) of
                [{_, serving}] when Applies =:= always ->
                    [Worker];
                [{_, serving}] ->
                    [any];
                [{_, {draining, Route}}] ->
                    MayMakeHandle = hermod_makers:may_make_handle(Function, Makers),
                    case MayMakeHandle andalso still_holds(Pid, Route, Holders) of
                        true -> [Worker];
                        false -> bound(Pid, Worker, Function, Bindings)
                    end;
                _ ->
                    bound(Pid, Worker, Function, Bindings)
            end;
        _ ->
            []
    end.

%% A loop that makes and drops handles holds none only just before it makes the next one. Without a
%% collection at that moment, it would never leave a draining worker. So the drain's collection,
%% which is due once a second, takes place here. Calls add further ones only for a small heap.
still_holds(Pid, Route = #{number := Worker}, Holders) ->
    Key = {{collect_at, Pid}, Worker},
    NowMs = erlang:monotonic_time(millisecond),
    case ets:lookup(Holders, Key) of
        [{_, AtMs}] when NowMs < AtMs ->
            true;
        _ ->
            garbage_collect(Pid),
            _ = hermod_route:ask(Route, {sweep_holder, Pid}, hermod_deadline:new(?SWEEP_MS)),
            case {ets:lookup(Holders, {Pid, Worker}), process_info(Pid, total_heap_size)} of
                {[{_, Handles}], {_, HeapWords}} ->
                    Words = HeapWords + Handles * ?HANDLE_WORDS,
                    PauseMs = if Words > ?SMALL_WORDS -> ?COLLECT_MS; true -> 0 end,
                    ets:insert(Holders, {Key, erlang:monotonic_time(millisecond) + PauseMs});
                _ ->
                    false
            end
    end.

%% Returns whether the calls of a holder take care of the drain's collections. See still_holds/3.
-spec collects_in_calls(pid(), Worker :: pos_integer(), bindings()) -> boolean().
collects_in_calls(Pid, Worker, #bindings{holders = Holders}) ->
    try ets:lookup_element(Holders, {{collect_at, Pid}, Worker}, 2) of
        DueMs -> erlang:monotonic_time(millisecond) < DueMs + ?COLLECT_MS
    catch
        error:badarg -> false
    end.

%% Returns whether any worker drains.
-spec is_draining(bindings()) -> boolean().
is_draining(#bindings{applies = never}) -> false;
is_draining(#bindings{workers = Workers}) -> try ets:member(Workers, draining) catch error:badarg -> false end.

%% Returns whether the handles of this worker can still be used.
-spec is_running(Worker :: pos_integer(), bindings()) -> boolean().
is_running(Worker, #bindings{workers = Workers}) ->
    try ets:member(Workers, Worker) catch error:badarg -> false end.

%% ---- changes

-spec set_worker(pos_integer(), status() | gone, bindings()) -> true.
set_worker(Worker, Status, #bindings{holders = Holders, workers = Workers}) ->
    case Status of
        gone -> ets:take(Workers, Worker) =:= [] orelse ets:match_delete(Holders, {{'_', Worker}, '_'});
        _ -> ets:insert(Workers, {Worker, Status})
    end,
    case ets:match(Workers, {'_', {draining, '_'}}) of
        [] -> ets:delete(Workers, draining);
        _ -> ets:insert(Workers, {draining})
    end.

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

%% Notes that the calling process passes handles to this worker. Returns true if they have to be counted to bind it.
-spec note_use(Worker :: pos_integer(), bindings()) -> boolean().
note_use(_, #bindings{applies = never}) ->
    false;
note_use(Worker, #bindings{holders = Holders}) ->
    ets:insert(Holders, {{self(), latest}, Worker}),
    not ets:member(Holders, {self(), Worker}).

%% Returns the process that counts as the holder of the calling process's handles after its exit.
%% That is its parent, if the parent already holds handles of this worker. For example, vix creates
%% an image in a short-lived server, and gives it to the process that has started that server.
%% A parent without such handles only hands out work, so its calls may still go to any worker.
-spec heir(Worker :: pos_integer(), bindings()) -> pid() | none.
heir(_, #bindings{applies = never}) ->
    none;
heir(Worker, #bindings{holders = Holders}) ->
    {parent, Parent} = process_info(self(), parent),
    case ets:member(Holders, {Parent, Worker}) of
        true -> Parent;
        false -> none
    end.

%% Called when a process has exited.
-spec forget(pid(), bindings()) -> true.
forget(_, #bindings{applies = never}) -> true;
forget(Pid, #bindings{holders = Holders}) -> ets:match_delete(Holders, {{Pid, '_'}, '_'}).
