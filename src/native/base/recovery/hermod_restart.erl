%% @private
%% Recognizes a dependent that its supervisor restarts while a cancelled call has its grace period.
%% That happens when the dependent crashes on a timeout. Its worker can't answer yet, and each failed
%% start would cost another restart. So three rules apply to a call of such a start that has to wait:
%%
%%   1. The worker's loss does not refuse it, if it is the first call of its process.
%%   2. If the start has already failed, the call waits beyond a short timeout. The first attempt
%%      keeps its timeout, because init/1 may rescue `busy'.
%%   3. After the loss, the call runs only when Hermod's stops are queued, and when earlier dependents
%%      that restart in the same way have started.
%%
%% OTP does not say why a process starts, so this module reads private function names in backtraces.
%% If those change, no rule applies, and worker_trees_SUITE fails.
-module(hermod_restart).
-export([role/1, attempt/4, extend/2, earlier_starts/2, await_starts/1, hold/2, restore/2]).
-export_type([role/0, attempt/0, question/0]).

%% A supervisor makes the calls of a start_link function.
-type role() :: new_caller | supervisor | other.
-type attempt() :: first | repeated.
%% Asks the pool whether a call has its grace period, and this process may be starting a dependent.
%% Or it asks for the dependents of earlier entries that have used no lost worker.
-type question() :: {{starts_in_grace | earlier_fresh, pid()}, ReplyTo :: reference()}.

-define(WAIT_MS, 4000). % below the default timeout of the processes that call the dependent
-define(POLL_MS, 5).

%% Classifies the calling process, before it claims a socket. Every call runs this.
-spec role(hermod_children:child()) -> role().
role(#{loss := Loss, grace := Grace, claims := Claims}) when Loss =/= none, Grace > 0 ->
    case {get('$initial_call'), hermod_claims:has_called(Claims)} of
        {{supervisor, _, _}, _} -> supervisor;
        {_, false} -> new_caller;
        {_, true} -> other
    end;
role(_) ->
    other.

%% Returns `none' unless the rules apply. Backtraces are read last, because they print whole states.
-spec attempt(role(), Owner :: pid(), hermod_call_info:call(), hermod_children:child()) ->
          attempt() | none.
attempt(Role, Owner, #{worker := any, deadline := Deadline}, #{pool := Pool}) when Role =/= other ->
    MayBeStarting = Role =:= supervisor orelse starter(Owner) =/= undefined,
    case MayBeStarting andalso starts_in_grace(Owner, Pool, Deadline) of
        true -> read_attempt(Owner);
        false -> none
    end;
attempt(_, _, _, _) ->
    none.

%% The pool answers the gate's messages even while it starts or stops.
-spec starts_in_grace(pid(), Pool :: pid(), hermod_deadline:deadline()) -> boolean().
starts_in_grace(Pid, Pool, Deadline) ->
    Alias = hermod_children:request(Pool, hermod_gate, {starts_in_grace, Pid}),
    hermod_children:await(Alias, Deadline) =:= true.

%% Returns the parent, if that is waiting for a process to start.
-spec starter(pid()) -> pid() | undefined.
starter(Pid) ->
    Parent = hermod_lineage:parent(Pid),
    case is_pid(Parent) andalso process_info(Parent, current_function) of
        {current_function, {proc_lib, _, _}} -> Parent;
        _ -> undefined
    end.

%% supervisor.erl restarts a child in restart/2. After a failure, it casts itself try_again_restart.
%% Each behaviour calls init/1 from a function init_it. current_stacktrace has too few frames.
-spec read_attempt(pid() | undefined) -> attempt() | none.
read_attempt(undefined) ->
    none;
read_attempt(Pid) ->
    Backtrace = << Text || {backtrace, Text} <- [process_info(Pid, backtrace)] >>,
    Has = fun(Frame) -> binary:match(Backtrace, Frame) =/= nomatch end,
    IsRepeating = Has(<<"(supervisor:handle_cast/">>),
    IsRestarting = Has(<<"(supervisor:restart/">>),
    IsInInit = Has(<<":init_it/">>),
    if
        IsRepeating -> repeated;
        IsRestarting -> first;
        IsInInit -> read_attempt(starter(Pid));
        true -> none
    end.

%% Returns the call as it waits for a worker. The consumer of a stream keeps its own timeout.
-spec extend(attempt(), hermod_call_info:call()) -> hermod_call_info:call().
extend(repeated, Call = #{kind := call, timeout := Timeout}) when Timeout < ?WAIT_MS ->
    Call#{timeout := ?WAIT_MS, deadline := hermod_deadline:new(?WAIT_MS)};
extend(_, Call) ->
    Call.

%% Returns the dependents of earlier entries that are still in such a start.
-spec earlier_starts(Owner :: pid(), hermod_children:child()) -> [pid()].
earlier_starts(Owner, #{pool := Pool}) ->
    Alias = hermod_children:request(Pool, hermod_gate, {earlier_fresh, Owner}),
    case hermod_children:await(Alias, hermod_deadline:new(?WAIT_MS)) of
        Pids when is_list(Pids) -> [Pid || Pid <- Pids, read_attempt(Pid) =/= none];
        _ -> []
    end.

-spec await_starts([pid()]) -> ok.
await_starts(Pids) -> await_starts(Pids, hermod_deadline:new(?WAIT_MS)).

-spec await_starts([pid()], hermod_deadline:deadline()) -> ok.
await_starts(Pids, Deadline) ->
    IsStarting = lists:any(fun(Pid) -> starter(Pid) =/= undefined end, Pids),
    case IsStarting andalso hermod_deadline:time_left(Deadline) > 0 of
        true -> timer:sleep(?POLL_MS), await_starts(Pids, Deadline);
        false -> ok
    end.

%% Runs Wait without using up the call's time.
-spec hold(Wait :: fun(() -> ok), hermod_call_info:call()) -> hermod_call_info:call().
hold(Wait, Call = #{deadline := Deadline}) ->
    LeftMs = hermod_deadline:time_left(Deadline),
    ok = Wait(),
    Call#{deadline := hermod_deadline:new(LeftMs)}.

%% Returns the call as it runs. The function gets no more than the call's own timeout.
-spec restore(timeout(), hermod_call_info:call()) -> hermod_call_info:call().
restore(Timeout, Call = #{deadline := Deadline}) ->
    Call#{timeout := Timeout, deadline := min(Deadline, hermod_deadline:new(Timeout))}.
