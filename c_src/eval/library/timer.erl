%% Follows lib/stdlib/src/timer.erl. A timer that does more than send a message to a local process is itself a process, which outlives its creator. Any
%% process can cancel the timer through that process's alias.
-module(timer).
-export([sleep/1, tc/1, tc/2, tc/3, cancel/1, apply_after/2, apply_after/3, apply_after/4, apply_interval/2, apply_interval/3, apply_interval/4,
         send_after/2, send_after/3, send_interval/2, send_interval/3, exit_after/2, exit_after/3, kill_after/1, kill_after/2]).

-define(LONGEST, 16#ffffffff). %% of `after'
-define(IS_TIME(T), (is_integer(T) andalso T >= 0)).
-define(IS_CALL(M, F, A), (is_atom(M) andalso is_atom(F) andalso is_list(A))).

sleep(T) when is_integer(T), T > ?LONGEST -> receive after ?LONGEST -> sleep(T - ?LONGEST) end;
sleep(T) -> receive after T -> ok end.
tc(F) -> tc(F, []).
tc(F, A) ->
    Before = erlang:monotonic_time(microsecond),
    V = erlang:apply(F, A),
    {erlang:monotonic_time(microsecond) - Before, V}.
tc(M, F, A) -> tc(fun() -> apply(M, F, A) end).

cancel({instant, R}) when is_reference(R) -> {ok, cancel};
cancel({send_local, R}) when is_reference(R) -> erlang:cancel_timer(R), {ok, cancel};
cancel({Kind, R}) when is_reference(R), (Kind =:= once orelse Kind =:= interval) ->
    node(R) =:= node() andalso (R ! '$cancel'),
    {ok, cancel};
cancel(_) -> {error, badarg}.

apply_after(T, F) when is_function(F, 0) -> apply_after(T, erlang, apply, [F, []]);
apply_after(_, _) -> {error, badarg}.
apply_after(T, F, A) when is_list(A), is_function(F, length(A)) -> apply_after(T, erlang, apply, [F, A]);
apply_after(_, _, _) -> {error, badarg}.
apply_after(T, M, F, A) when ?IS_CALL(M, F, A) -> once(T, fun() -> spawn(M, F, A) end);
apply_after(_, _, _, _) -> {error, badarg}.
apply_interval(T, F) when is_function(F, 0) -> apply_interval(T, erlang, apply, [F, []]);
apply_interval(_, _) -> {error, badarg}.
apply_interval(T, F, A) when is_list(A), is_function(F, length(A)) -> apply_interval(T, erlang, apply, [F, A]);
apply_interval(_, _, _) -> {error, badarg}.
apply_interval(T, M, F, A) when ?IS_CALL(M, F, A) -> always(T, self(), fun() -> spawn(M, F, A) end);
apply_interval(_, _, _, _) -> {error, badarg}.

send_after(T, Message) -> send_after(T, self(), Message).
send_after(T, To, Message) when is_pid(To), node(To) =:= node(), ?IS_TIME(T), T > 0 -> {ok, {send_local, erlang:send_after(T, To, Message)}};
send_after(0, To, Message) when is_pid(To); is_atom(To); is_tuple(To) -> erlang:send(To, Message), {ok, {instant, make_ref()}};
send_after(T, To, Message) when is_pid(To); is_atom(To); is_tuple(To) -> once(T, fun() -> To ! Message end);
send_after(_, _, _) -> {error, badarg}.
send_interval(T, Message) -> send_interval(T, self(), Message).
send_interval(T, To, Message) when is_pid(To); is_atom(To); is_tuple(To) -> always(T, To, fun() -> To ! Message end);
send_interval(_, _, _) -> {error, badarg}.

exit_after(T, Reason) -> exit_after(T, self(), Reason).
exit_after(T, Who, Reason) -> once(T, fun() -> exit(case is_atom(Who) of true -> whereis(Who); false -> Who end, Reason) end).
kill_after(T) -> exit_after(T, self(), kill).
kill_after(T, Who) -> exit_after(T, Who, kill).

once(0, Do) -> catch Do(), {ok, {instant, make_ref()}};
once(T, Do) when ?IS_TIME(T) -> {ok, {once, start(fun() -> wait(now_us() + T * 1000, none) andalso catch Do() end)}};
once(_, _) -> {error, badarg}.
%% Repeats until the process While has exited. Each deadline is counted from the first start, so the timer does not drift.
always(T, While, Do) when ?IS_TIME(T) -> {ok, {interval, start(fun() -> again(now_us() + T * 1000, T * 1000, monitor(process, While), Do) end)}};
always(_, _, _) -> {error, badarg}.
again(At, Us, Monitor, Do) ->
    case wait(At, Monitor) of
        true -> catch Do(), again(At + Us, Us, Monitor, Do);
        false -> ok
    end.

%% The timer's function has this node's `user' as its group leader, as on a BEAM.
start(F) ->
    Me = self(),
    Tag = make_ref(),
    spawn(fun() -> Me ! {Tag, erlang:alias()}, group_leader(whereis(user), self()), F() end),
    receive {Tag, Timer} -> Timer end.

now_us() -> erlang:monotonic_time(microsecond).
%% Returns true when the time has come. Returns false if the timer was cancelled or the monitored process has exited.
wait(At, Monitor) ->
    Ms = max(At - now_us() + 999, 0) div 1000,
    receive
        '$cancel' -> false;
        {'DOWN', Monitor, _, _, _} -> false
    after min(Ms, ?LONGEST) -> Ms =< ?LONGEST orelse wait(At, Monitor)
    end.
