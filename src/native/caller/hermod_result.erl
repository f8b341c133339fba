%% @private
%% Turns a worker's answer into the result of a call, or raises the function's exception.
-module(hermod_result).
-export([of_answer/4]).
-export_type([answer/0, result/0]).

-type answer() ::
    {done, ExitReason :: term()}         % the exit reason of erpc:execute_call/4 in the worker
  | {refused, Reason :: atom()}          % the worker has refused the call
  | {too_much, hermod_guard:excess()}    % the result is over a limit of the VM
  | {lost, hermod:reason(), OsPid :: non_neg_integer()} % the worker has ended during the call
  | {remote, node(), answer()}           % the call has reached another node
  | {raised, error | exit | throw, Reason :: term(), erlang:stacktrace()} % in that node's VM
  | {error, hermod:reason()}.
-type result() :: {ok, term()} | {error, hermod:reason()}.

-spec of_answer(answer(), module(), atom(), [term()]) -> result().
of_answer({done, {_, return, Value}}, _, _, _) ->
    {ok, Value};
of_answer({done, {_, raise, Reason}}, Module, Function, Arguments) -> % an exception of a NIF
    erlang:raise(error, Reason, [{Module, Function, Arguments, []} | hermod_failure:callers()]);
of_answer({done, {_, error, hermod_closed, _}}, _, _, _) ->
    _ = hermod_crash:take(closed),
    {error, closed};
of_answer({done, {_, error, Reason, Stack}}, Module, Function, Arguments) ->
    hermod_failure:raise(Reason, Stack, Module, Function, Arguments);
of_answer({done, {_, Class, Reason}}, _, _, _) when Class =:= exit; Class =:= throw ->
    erlang:raise(Class, Reason, hermod_failure:callers());
of_answer({done, Reason}, _, _, _) ->
    erlang:error(Reason);
of_answer({refused, system_limit}, Module, Function, Arguments) ->
    hermod_failure:blame_arguments(Module, Function, Arguments);
of_answer({refused, Reason}, _, _, _) ->
    erlang:error(Reason);
of_answer({too_much, Excess}, Module, Function, Arguments) ->
    hermod_failure:blame_result(system_limit, hermod_text:explain(Excess), Module, Function, Arguments);
of_answer({remote, Node, Answer}, Module, Function, Arguments) ->
    Result = of_answer(Answer, Module, Function, Arguments),
    _ = [hermod_crash:note_node(Reason, Node) || {error, Reason} <- [Result]],
    Result;
of_answer({raised, Class, Reason, Stack}, _, _, _) ->
    erlang:raise(Class, Reason, Stack ++ hermod_failure:callers());
of_answer({lost, Reason, OsPid}, _, _, _) ->
    hermod_crash:note(Reason, OsPid),
    {error, Reason};
of_answer({error, Reason} = Error, _, _, _) ->
    _ = hermod_crash:take_os_pid(Reason), % forgets an earlier call's worker
    Error.
