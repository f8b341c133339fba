%% @private
%% One call of a function, as its caller sees it.
%%
%% The caller keeps its own time, so its timeout holds whatever the pool does. Whether the call has started is decided once, by a compare-and-swap: either
%% the connection starts it, or the caller gives up first. That is why `busy' always means that the function did not run.
-module(hermod_call).
-export([run/5, start/1, is_waiting/1, answer/2, format_error/2]).
-export_type([call/0, answer/0]).

-include("hermod_call.hrl").

-type call() :: #call{}.
-type answer() ::
    {done, ExitReason :: term()}         % of erpc:execute_call/4 in the worker
  | {refused, Reason :: atom()}          % by the worker
  | {too_much, hermod_guard:excess()}    % the result is over a limit of the VM
  | {error, hermod:reason()}.

%% The elements of `progress', and the values of the first
-define(STATUS, 1).
-define(STARTED_AT, 2).
-define(WAITING, 0).
-define(STARTED, 1).
-define(GIVEN_UP, 2).

-define(MAX_WAIT_MS, 16#ffffffff).       % of a receive
-define(MAX_REQUEST_BYTES, 16#7fff0000). % of a frame in a socket of the VM

%% Returns the result, and when a worker started the call, in native units. Raises what the function raises.
-spec run(pid(), module(), atom(), [term()], timeout()) -> {{ok, term()} | {error, hermod:reason()}, integer() | undefined}.
run(_, _, _, _, 0) ->
    {{error, busy}, undefined};
run(Pool, Module, Function, Arguments, Timeout) ->
    Deadline = case Timeout of
        infinity -> infinity;
        _ -> erlang:monotonic_time(millisecond) + Timeout
    end,
    Request = request([0, Module, Function, Arguments]),
    Id = erlang:unique_integer([positive, monotonic]),
    Progress = atomics:new(2, []),
    Alias = erlang:monitor(process, Pool, [{alias, reply_demonitor}]),
    Pool ! {call, #call{id = Id, alias = Alias, progress = Progress, caller = self(), leader = leader(), function = Function, request = Request,
                        timeout = Timeout, deadline = Deadline}},
    Answer = receive
        {Alias, InTime} -> InTime;
        {'DOWN', Alias, _, _, noproc} -> {error, not_started};
        {'DOWN', Alias, _, _, _} -> {error, stopped}
    after time_left(Deadline) ->
        erlang:demonitor(Alias, [flush]),
        receive {Alias, Late} -> Late after 0 -> give_up(Pool, Id, Progress) end
    end,
    {result(Answer, Module, Function, Arguments), started_at(Progress)}.

request(Term) ->
    case hermod_terms:any_pid(fun erlang:is_pid/1, Term) of
        true ->
            check_size(erlang:external_size(Term)),
            {term, Term};
        false ->
            Encoded = erlang:term_to_iovec(Term),
            check_size(iolist_size(Encoded)),
            {encoded, Encoded}
    end.

check_size(Bytes) when Bytes > ?MAX_REQUEST_BYTES -> erlang:error(system_limit);
check_size(_) -> ok.

%% In an rpc the group leader is on another node, which the worker can't reach.
leader() ->
    hd([Pid || Pid <- [group_leader(), whereis(user), self()], is_pid(Pid), node(Pid) =:= node()]).

time_left(infinity) -> infinity;
time_left(Deadline) -> min(?MAX_WAIT_MS, max(0, Deadline - erlang:monotonic_time(millisecond))).

give_up(Pool, Id, Progress) ->
    Reason = case atomics:compare_exchange(Progress, ?STATUS, ?WAITING, ?GIVEN_UP) of
        ok -> busy;
        ?STARTED -> timeout
    end,
    Pool ! {cancel, Id},
    {error, Reason}.

started_at(Progress) ->
    case atomics:get(Progress, ?STATUS) of
        ?STARTED -> atomics:get(Progress, ?STARTED_AT);
        _ -> undefined
    end.

%% ---- for the pool and the connection

%% Marks the call as started. Returns false if its caller has given up.
-spec start(call()) -> boolean().
start(#call{progress = Progress}) ->
    atomics:put(Progress, ?STARTED_AT, erlang:monotonic_time()),
    atomics:compare_exchange(Progress, ?STATUS, ?WAITING, ?STARTED) =:= ok.

%% Whether the call has not started, and its caller has not given up.
-spec is_waiting(call()) -> boolean().
is_waiting(#call{progress = Progress}) ->
    atomics:get(Progress, ?STATUS) =:= ?WAITING.

%% Only the first answer arrives, and none after the timeout.
-spec answer(call(), answer()) -> ok.
answer(#call{alias = Alias}, Answer) ->
    Alias ! {Alias, Answer},
    ok.

%% ---- the result

result({done, {_, return, Value}}, _, _, _) ->
    {ok, Value};
result({done, {_, error, undef, [{Module, Function, _, _} | _]}}, Module, Function, Arguments) ->
    no_function(Module, Function, Arguments);
result({done, {_, error, {bad_result, Problem} = Reason, [_]}}, Module, Function, Arguments) when is_binary(Problem) ->
    blame_result(Reason, hermod_guard:printable(Problem), Module, Function, Arguments);
result({done, {_, error, Reason, Stack}}, _, _, _) when length(Stack) >= 0 ->
    badarg = erlang:raise(error, Reason, Stack ++ callers()), % returns only for a stack that is not valid
    erlang:error(Reason);
result({done, {_, Class, Reason}}, _, _, _) when Class =:= exit; Class =:= throw ->
    erlang:raise(Class, Reason, callers());
result({done, Reason}, _, _, _) ->
    erlang:error(Reason);
result({refused, Reason}, _, _, _) ->
    erlang:error(Reason);
result({too_much, Excess}, Module, Function, Arguments) ->
    blame_result(system_limit, hermod_guard:explain(Excess), Module, Function, Arguments);
result({error, _} = Error, _, _, _) ->
    Error.

%% The caller's stack, without this package's own functions.
callers() ->
    {current_stacktrace, Stack} = process_info(self(), current_stacktrace),
    [Frame || Frame = {Module, _, _, _} <- Stack, not lists:member(Module, [?MODULE, hermod, hermod_telemetry, 'Elixir.Hermod'])].

%% Not undef, which would name a function that the caller has usually just gone through, in a module of that name.
-spec no_function(module(), atom(), [term()]) -> no_return().
no_function(Module, Function, Arguments) ->
    Cause = io_lib:format("the C code of ~ts exports no ~ts/~b: is it in HM_NATIVE?", [hermod_output:label(Module), Function, length(Arguments)]),
    erlang:error(badarg, [Module, Function, Arguments], [{error_info, #{cause => #{2 => Cause}}}]).

-spec blame_result(term(), unicode:chardata(), module(), atom(), [term()]) -> no_return().
blame_result(Reason, Problem, Module, Function, Arguments) ->
    Cause = #{general => unicode:characters_to_binary(["the result of the C function cannot be used: ", Problem])},
    erlang:raise(error, Reason, [{Module, Function, length(Arguments), [{error_info, #{module => ?MODULE, cause => Cause}}]} | callers()]).

%% What shells and Elixir print for an error from here (EEP 54).
-spec format_error(term(), erlang:stacktrace()) -> #{pos_integer() | general | reason => unicode:chardata()}.
format_error(_, [{_, _, _, Info} | _]) ->
    maps:get(cause, proplists:get_value(error_info, Info, #{}), #{}).
