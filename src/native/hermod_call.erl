%% @private
%% The caller's side of one function call.
%%
%% The caller runs its own timer, so its timeout holds whatever the pool does. A compare-and-swap decides once whether the call has started: either
%% the connection starts it, or the caller gives up first. That is why `busy' always means that the function did not run.
-module(hermod_call).
-export([run/4, run_uncancelled/4, submit/5, await/2, give_up/1, result/4]).
-export([start/1, is_waiting/1, has_started/1, without_request/1, answer/2]).
-export_type([call/0, answer/0]).

-include("hermod_call.hrl").

-type call() :: #call{}.
-type answer() ::
    {done, ExitReason :: term()}         % the exit reason of erpc:execute_call/4 in the worker
  | {measured, Connection :: pid(), hermod_guard:measured()} % like `done', but the caller has to decode it
  | {item, Worker :: pid(), term()}      % a stream's item; the final answer comes later
  | {refused, Reason :: atom()}          % the worker has refused the call
  | {too_much, hermod_guard:excess()}    % the result is over a limit of the VM
  | {error, hermod:reason()}.

%% The indexes of the `progress' array, followed by the values of its STATUS element
-define(STATUS, 1).
-define(STARTED_AT, 2).
-define(WAITING, 0).
-define(STARTED, 1).
-define(GIVEN_UP, 2).

-define(MAX_WAIT_MS, 16#ffffffff).       % the longest timeout of a receive
-define(MAX_REQUEST_BYTES, 16#7fff0000). % the largest frame that a socket of the VM takes

%% Returns the result, and the time at which a worker started the call, in native units. Raises any exception of the function.
-spec run(hermod_children:child(), atom(), [term()], timeout()) -> {{ok, term()} | {error, hermod:reason()}, integer() | undefined}.
run(Child = #{module := Module}, Function, Arguments, Timeout) ->
    case prepare(Child, Function, Arguments, Timeout, call) of
        {ok, Call} ->
            {Answer, StartedAt} = case Child of #{routes := _} -> run_directly(Child, Call); _ -> run_in_pool(Call) end,
            {result(Answer, Module, Function, Arguments), StartedAt}; % keeps the arguments' handles alive until now
        Error ->
            {Error, undefined}
    end.

%% This does not use submit/5 and await/2: the receive skips older messages only if the monitor is created in the same function.
run_in_pool(Prepared = #call{pool = Pool, deadline = Deadline}) ->
    Alias = erlang:monitor(process, Pool, [{alias, reply_demonitor}]),
    Call = #call{progress = Progress} = send_to_pool(Prepared, Alias),
    Answer = receive
        {Alias, InTime} -> InTime;
        {'DOWN', Alias, _, _, Reason} -> pool_down(Reason)
    after time_left(Deadline) ->
        erlang:demonitor(Alias, [flush]),
        receive {Alias, Late} -> Late after 0 -> give_up(Call) end
    end,
    {Answer, started_at(Progress)}.

%% A monitor would wake the pool, so the caller monitors the pool only after the call has been handed over.
run_directly(Child, Prepared = #call{pool = Pool, deadline = Deadline, progress = StartedAt}) ->
    Alias = alias([reply]),
    Call = Prepared#call{alias = Alias},
    case hermod_direct:call(Child, Call) of
        pending ->
            Monitor = erlang:monitor(process, Pool, [{tag, Alias}]),
            Answer = receive
                {Alias, InTime} -> InTime;
                {Alias, Monitor, _, _, _} -> unalias(Alias), {error, stopped}
            after time_left(Deadline) ->
                unalias(Alias),
                receive {Alias, Late} -> Late after 0 -> give_up(Call) end
            end,
            erlang:demonitor(Monitor, [flush]),
            {Answer, StartedAt};
        busy ->
            unalias(Alias),
            run_in_pool(Prepared);
        Answer ->
            unalias(Alias),
            {Answer, StartedAt}
    end.

send_to_pool(Prepared = #call{pool = Pool}, Alias) ->
    Call = Prepared#call{alias = Alias, progress = atomics:new(2, [])},
    Pool ! {call, Call},
    Call.

%% Makes a call that is never cancelled, even if its caller times out or exits. Returns `later' if the answer does not arrive within the timeout.
-spec run_uncancelled(hermod_children:child(), atom(), [term()], timeout()) -> {ok, term()} | {error, hermod:reason()} | later.
run_uncancelled(Child = #{module := Module, pool := Pool}, Function, Arguments, Timeout) ->
    {ok, Call} = prepare(Child, Function, Arguments, infinity, call),
    Alias = erlang:monitor(process, Pool, [{alias, reply_demonitor}]),
    _ = send_to_pool(Call#call{caller = Pool}, Alias),
    receive
        {Alias, Answer} -> result(Answer, Module, Function, Arguments);
        {'DOWN', Alias, _, _, Reason} -> pool_down(Reason)
    after time_left(deadline(Timeout)) ->
        erlang:demonitor(Alias, [flush]),
        receive {Alias, _} -> later after 0 -> later end
    end.

%% Gives a call to the pool, and returns without waiting. The call's alias is a monitor of the pool, and receives answers until the caller removes it.
-spec submit(hermod_children:child(), atom(), [term()], timeout(), call | stream) -> {ok, call()} | {error, hermod:reason()}.
submit(Child, Function, Arguments, Timeout, Kind) ->
    case prepare(Child, Function, Arguments, Timeout, Kind) of
        {ok, Prepared = #call{pool = Pool}} ->
            {ok, without_request(send_to_pool(Prepared, erlang:monitor(process, Pool, [{alias, demonitor}])))};
        Error ->
            Error
    end.

%% Waits for the next answer to a call that submit/5 has made.
-spec await(call(), timeout()) -> answer().
await(Call = #call{alias = Alias}, Timeout) ->
    receive
        {Alias, Answer} -> Answer;
        {'DOWN', Alias, _, _, Reason} -> pool_down(Reason)
    after time_left(deadline(Timeout)) ->
        give_up(Call)
    end.

pool_down(noproc) -> {error, not_started};
pool_down(_) -> {error, stopped}.

prepare(_, _, _, 0, _) ->
    {error, busy};
prepare(#{pool := Pool, module := Module, number := Number, is_sandboxed := IsSandboxed}, Function, Arguments, Timeout, Kind) ->
    Now = erlang:monotonic_time(),
    Deadline = if Timeout =:= infinity -> infinity; true -> erlang:convert_time_unit(Now, native, millisecond) + Timeout end,
    case request([0, Module, Function, Arguments], Number) of
        {_, [_, _ | _]} ->
            {error, different_workers};
        {Request, Workers} ->
            {ok, #call{id = erlang:unique_integer([positive, monotonic]), progress = Now, pool = Pool,
                       worker = hd(Workers ++ [any]), kind = Kind, caller = self(), leader = leader(), function = Function, request = Request,
                       timeout = Timeout, deadline = Deadline, gives = if IsSandboxed -> hermod_given:keys([self() | Arguments]); true -> [] end}}
    end.

deadline(infinity) -> infinity;
deadline(Timeout) -> erlang:monotonic_time(millisecond) + Timeout.

%% Builds the request. Also returns the workers that own the handles in it.
request(Term, Child) ->
    case hermod_terms:has_ids(Term) of
        false ->
            {encoded(Term), []};
        true ->
            {Wire, Workers} = hermod_handles:to_wire(Term, Child),
            case hermod_terms:any_pid(fun erlang:is_pid/1, Wire) of
                true -> check_size(erlang:external_size(Wire)), {{term, Wire}, Workers};
                false -> {encoded(Wire), Workers}
            end
    end.

encoded(Term) ->
    Encoded = erlang:term_to_iovec(Term),
    check_size(iolist_size(Encoded)),
    {encoded, Encoded}.

check_size(Bytes) when Bytes > ?MAX_REQUEST_BYTES -> erlang:error(system_limit);
check_size(_) -> ok.

%% In an rpc the group leader is on another node, which the worker can't reach.
leader() ->
    case group_leader() of
        Leader when node(Leader) =:= node() -> Leader;
        _ -> hd([Pid || Pid <- [whereis(user), self()], is_pid(Pid)])
    end.

time_left(infinity) -> infinity;
time_left(Deadline) -> min(?MAX_WAIT_MS, max(0, Deadline - erlang:monotonic_time(millisecond))).

%% Cancels the call.
-spec give_up(call()) -> {error, busy | timeout}.
give_up(#call{pool = Pool, id = Id, progress = Progress}) ->
    Reason = case is_integer(Progress) orelse atomics:compare_exchange(Progress, ?STATUS, ?WAITING, ?GIVEN_UP) =:= ?STARTED of
        true -> timeout;
        false -> busy
    end,
    Pool ! {cancel, Id},
    {error, Reason}.

started_at(Progress) ->
    case atomics:get(Progress, ?STATUS) of
        ?STARTED -> atomics:get(Progress, ?STARTED_AT);
        _ -> undefined
    end.

%% ---- called by the pool and the connection

%% Marks the call as started. Returns false if its caller has given up.
-spec start(call()) -> boolean().
start(#call{progress = Progress}) ->
    atomics:put(Progress, ?STARTED_AT, erlang:monotonic_time()),
    atomics:compare_exchange(Progress, ?STATUS, ?WAITING, ?STARTED) =:= ok.

%% Returns true if the call has not started and its caller has not given up.
-spec is_waiting(call()) -> boolean().
is_waiting(#call{progress = Progress}) ->
    status(Progress) =:= ?WAITING.

-spec has_started(call()) -> boolean().
has_started(#call{progress = Progress}) ->
    status(Progress) =:= ?STARTED.

status(StartedAt) when is_integer(StartedAt) -> ?STARTED;
status(Progress) -> atomics:get(Progress, ?STATUS).

%% Drops the request, which is not needed once the call has started.
-spec without_request(call()) -> call().
without_request(Call) ->
    Call#call{request = {encoded, []}, gives = []}.

%% Sends the answer to the caller. Only the first answer arrives, and none arrives after the timeout.
-spec answer(call(), answer()) -> ok.
answer(#call{alias = Alias}, Answer) ->
    Alias ! {Alias, Answer},
    ok.

%% ---- the result

%% Turns an answer into the call's result. Raises any exception of the function.
-spec result(answer(), module(), atom(), [term()]) -> {ok, term()} | {error, hermod:reason()}.
result({done, {_, return, Value}}, _, _, _) ->
    {ok, Value};
result({measured, Connection, Measured}, Module, Function, Arguments) ->
    result(hermod_connection:decode(Connection, Function, Measured), Module, Function, Arguments);
result({done, {_, raise, Reason}}, Module, Function, Arguments) -> % an exception of a NIF
    erlang:raise(error, Reason, [{Module, Function, Arguments, []} | hermod_failure:callers()]);
result({done, {_, error, hermod_closed, _}}, _, _, _) ->
    {error, closed};
result({done, {_, error, Reason, Stack}}, Module, Function, Arguments) ->
    hermod_failure:raise(Reason, Stack, Module, Function, Arguments);
result({done, {_, Class, Reason}}, _, _, _) when Class =:= exit; Class =:= throw ->
    erlang:raise(Class, Reason, hermod_failure:callers());
result({done, Reason}, _, _, _) ->
    erlang:error(Reason);
result({refused, system_limit}, Module, Function, Arguments) ->
    hermod_failure:blame_arguments(Module, Function, Arguments);
result({refused, Reason}, _, _, _) ->
    erlang:error(Reason);
result({too_much, Excess}, Module, Function, Arguments) ->
    hermod_failure:blame_result(system_limit, hermod_guard:explain(Excess), Module, Function, Arguments);
result({error, _} = Error, _, _, _) ->
    Error.
