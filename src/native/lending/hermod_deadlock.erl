%% @private
%% Finds a waiting call that can never start, because all its workers wait for callbacks that wait for such calls.
-module(hermod_deadlock).
-export([find/5]).

%% `open' workers take any call, now or soon. A `replaced' one may keep its successor from starting.
-type roles() :: #{Worker :: pos_integer() => open | replaced | isolated | gone}.

-define(MAX_DEPTH, 4). % of a chain of processes that wait for each other

%% Returns the newest such call.
-spec find(Waiting :: [hermod_call_info:call()], [hermod_claims:claim()],
           InCallback :: [Worker :: pos_integer()], roles(), Size :: pos_integer()) ->
          hermod_call_info:call() | none.
find(Waiting, Claims, InCallback, Roles, Size) ->
    Blocking = lists:filter(fun blocks_its_owner/1, Waiting),
    Awaited = maps:from_list([{Owner, Call} || Call = #{owner := Owner} <- Blocking]),
    Paused = [Claim || Claim <- Claims, needs_its_owner(Claim, InCallback, Roles)],
    Waits = [{Number, awaited_by(Owner, Awaited, ?MAX_DEPTH)}
             || #{worker := Number, call := #{owner := Owner}} <- Paused],
    Held = [{Number, Calls} || {Number, Calls} <- Waits, Calls =/= []],
    Stuck = stuck(Held, Roles, Size),
    case lists:append([Calls || {Number, Calls} <- Stuck, lists:member(Number, InCallback)]) of
        [] -> none;
        Found -> lists:last(hermod_call_info:sort(Found))
    end.

blocks_its_owner(#{kind := Kind, is_nested := IsNested}) -> Kind =/= stream orelse IsNested.

%% A worker waits for the process that runs its callback, or reads its stream.
needs_its_owner(#{worker := Number, call := #{owner := Owner, kind := Kind}}, InCallback, Roles) ->
    IsRunning = maps:get(Number, Roles, gone) =/= gone,
    IsPaused = Kind =:= stream orelse lists:member(Number, InCallback),
    is_pid(Owner) andalso IsRunning andalso IsPaused.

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
