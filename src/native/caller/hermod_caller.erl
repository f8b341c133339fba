%% @private
%% Calls a function of a child. It adds telemetry, `replay' and `ignore_stale' to hermod_call.
-module(hermod_caller).
-export([call/4]).

-spec call(hermod:child(), atom(), [term()], timeout() | default) -> hermod_result:result().
call(Name, Function, Arguments, Timeout) ->
    case hermod_children:find(Name) of
        Child = #{telemetry := false} ->
            {Result, _StartedAt} = run(Child, Function, Arguments, Timeout),
            Result;
        Child = #{name := Registered} ->
            Run = fun() -> run(Child, Function, Arguments, Timeout) end,
            hermod_telemetry:call(Registered, Function, length(Arguments), Run);
        undefined ->
            {error, hermod_children:why_missing()}
    end.

run(Child = #{replay := Replay}, Function, Arguments, Timeout) ->
    case hermod_replay:is_listed(Function, Arguments, Replay) of
        true ->
            {hermod_replay:call(Child, Function, Arguments, Timeout), undefined};
        false ->
            Outcome = hermod_call:run(Child, Function, Arguments, Timeout),
            ignore_stale(Outcome, Child, Function, Arguments)
    end.

ignore_stale({{error, Reason}, StartedAt} = Failed, Child, Function, Arguments) ->
    #{ignore_stale := Listed} = Child,
    case hermod_replay:is_listed(Function, Arguments, Listed) andalso is_gone(Reason, Child) of
        true -> {{ok, ok}, StartedAt}; % the object has gone with its worker
        false -> Failed
    end;
ignore_stale(Outcome, _, _, _) ->
    Outcome.

is_gone(busy, #{pool := Pool}) -> hermod_children:find(Pool) =:= undefined; % the child is stopping
is_gone(Reason, _) -> not lists:member(Reason, [timeout, different_workers, reentrant]).
