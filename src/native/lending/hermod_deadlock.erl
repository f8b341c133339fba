%% @private
%% Finds a waiting call that can never start, because all its workers wait for callbacks that wait for such calls.
-module(hermod_deadlock).
-export([find/4]).

%% `open' workers take any call, now or soon. A `replaced' one may keep its successor from starting.
-type workers() :: #{Number :: pos_integer() => {open | replaced | isolated, IsInCallback :: boolean()}}.

-define(MAX_DEPTH, 4). % of a chain of processes that wait for each other

%% Returns the newest such call.
-spec find(Waiting :: [hermod_call_info:call()], [hermod_claims:claim()], workers(),
           Size :: pos_integer()) -> hermod_call_info:call() | none.
find(Waiting, Claims, Workers, Size) ->
    Awaited = maps:from_list([{Owner, Call} || Call = #{owner := Owner, kind := Kind, is_nested := IsNested} <- Waiting,
                                               Kind =/= stream orelse IsNested]),
    Held = [{Number, Calls} || #{worker := Number, call := #{owner := Owner, kind := Kind}} <- Claims, is_pid(Owner),
                               #{Number := {_, IsInCallback}} <- [Workers], IsInCallback orelse Kind =:= stream,
                               [_ | _] = Calls <- [awaited_by(Owner, Awaited, ?MAX_DEPTH)]],
    case [Call || {Number, Calls} <- stuck(Held, Workers, Size), element(2, map_get(Number, Workers)), Call <- Calls] of
        [] -> none;
        Found -> lists:last(hermod_call_info:sort(Found))
    end.

%% Drops the workers that wait for a call that can start, until none is left to drop.
stuck(Held, Workers, Size) ->
    Numbers = [Number || {Number, _} <- Held],
    Slots = [Number || Number <- Numbers, element(1, map_get(Number, Workers)) =/= isolated],
    Open = [Number || {Number, {open, _}} <- maps:to_list(Workers)],
    CannotStart = fun
        (#{worker := any}) -> Open -- Numbers =:= [] andalso length(Slots) >= Size;
        (#{worker := Number}) -> lists:member(Number, Numbers)
    end,
    case [Entry || Entry = {_, Calls} <- Held, lists:all(CannotStart, Calls)] of
        Held -> Held;
        Fewer -> stuck(Fewer, Workers, Size)
    end.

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
