%% @private
%% Finds a waiting call that can never start, because all its workers wait for processes that wait
%% for such calls. A worker is paused while it waits for a callback, or for a stream's consumer.
-module(hermod_deadlock).
-export([find/4, awaited_by/2]).

%% `open' workers take any call, now or soon. A `replaced' one may keep its successor from starting.
-type roles() :: #{Worker :: pos_integer() => open | replaced | isolated | gone}.

-define(MAX_DEPTH, 4). % of a chain of processes that wait for each other

%% Returns the newest such call.
-spec find(Waiting :: [hermod_call_info:call()], Paused :: [hermod_claims:claim()], roles(),
           Size :: pos_integer()) -> hermod_call_info:call() | none.
find(Waiting, Paused, Roles, Size) ->
    Blocking = lists:filter(fun blocks_its_owner/1, Waiting),
    Awaited = maps:from_list([{Owner, Call} || Call = #{owner := Owner} <- Blocking]),
    Waits = [{Number, awaited_by_owner(Call, Awaited)}
             || #{worker := Number, call := Call = #{owner := Owner}} <- Paused,
                is_pid(Owner), maps:get(Number, Roles, gone) =/= gone],
    Held = [{Number, Calls} || {Number, Calls} <- Waits, Calls =/= []],
    case lists:append([Calls || {_, Calls} <- stuck(Held, Roles, Size)]) of
        [] -> none;
        Found -> lists:last(hermod_call_info:sort(Found))
    end.

blocks_its_owner(#{watch := Watch, owner := Owner, is_nested := false}) ->
    hermod_stream_watch:is_awaited_by(Owner, Watch);
blocks_its_owner(#{}) ->
    true.

%% Drops the workers that wait for a call that can start, until none is left to drop.
stuck(Held, Roles, Size) ->
    Numbers = [Number || {Number, _} <- Held],
    Slots = [Number || Number <- Numbers, map_get(Number, Roles) =/= isolated],
    Open = [Number || {Number, open} <- maps:to_list(Roles)],
    CannotStart = fun
        (#{worker := any}) -> Open -- Numbers =:= [] andalso length(Slots) >= Size;
        (#{worker := Number}) -> lists:member(Number, Numbers)
    end,
    case [Entry || Entry = {_, Calls} <- Held, lists:all(CannotStart, Calls)] of
        Held -> Held;
        Fewer -> stuck(Fewer, Roles, Size)
    end.

awaited_by_owner(#{owner := Owner, awaits := Awaits}, Awaited)
        when node(Owner) =/= node(), not is_map_key(Owner, Awaited) ->
    Pids = Awaits(),
    Calls = [Call || Pid <- Pids, #{Pid := Call} <- [Awaited]],
    if length(Calls) =:= length(Pids) -> Calls; true -> [] end;
awaited_by_owner(#{owner := Owner}, Awaited) ->
    awaited_by(Owner, Awaited).

-spec awaited_by(pid(), #{pid() => Call}) -> [Call].
awaited_by(Pid, Awaited) -> awaited_by(Pid, Awaited, ?MAX_DEPTH).

%% Returns the calls for which a process waits, by itself or through a server or a task. The VM does not tell
%% which monitor belongs to the current request, so all monitors have to lead to a waiting call.
awaited_by(Pid, Awaited, _) when is_map_key(Pid, Awaited) ->
    [map_get(Pid, Awaited)];
awaited_by(Pid, Awaited, Depth) when is_pid(Pid), node(Pid) =:= node(), Depth > 0 ->
    case process_info(Pid, [current_function, monitors]) of
        [{_, {Module, _, _}}, {_, Monitors}] when Module =:= gen; Module =:= 'Elixir.Task' ->
            Found = [awaited_by(Other, Awaited, Depth - 1) || {_, Other} <- Monitors],
            case lists:member([], Found) of true -> []; false -> lists:append(Found) end;
        _ ->
            []
    end;
awaited_by(_, _, _) ->
    [].
