%% @private
%% The times that a VM gives its sidecars and workers at a stop. docs/reference/stops.md has them as a
%% table. c_src/node/stop_order.h has the times that a node keeps by itself.
%%
%% A stop first gives the servers time to finish their messages and jobs. What is left until the
%% kill is for a handler or job that is still running, and for terminate.
-module(hermod_stop_times).
-export([node_shutdown_ms/1, of_node/2, after_failure/1, without_work/0]).
-export([worker_stop_ms/1, worker_finish_ms/1, follow_up_ms/2]).
-export_type([times/0, finish/0]).

%% The first two count from the order to stop. The kill begins with SIGABRT, whose report names the
%% function that hangs, and SIGKILL follows after `abort_ms'.
-type times() :: #{finish_ms := non_neg_integer(), kill_ms := timeout(),
                   abort_ms := non_neg_integer()}.
%% The option `finish_timeout'.
-type finish() :: non_neg_integer() | default.

-define(FINISH_MS, 5000). % what a supervisor gives a GenServer by default
-define(TERMINATE_MS, 5000).
-define(SPARE_MS, 2000). % of a node's `shutdown', for the kill and the log
-define(LEAST_SPARE_MS, 200).
-define(ABORT_MS, 500).
-define(FLUSH_MS, 20). % enough for a worker to pass on its servers' messages

%% ---- supervised nodes

%% Returns the `shutdown' of a node's child specification.
-spec node_shutdown_ms(finish()) -> pos_integer().
node_shutdown_ms(default) -> node_shutdown_ms(?FINISH_MS);
node_shutdown_ms(FinishMs) -> FinishMs + ?TERMINATE_MS + ?SPARE_MS.

%% The application may have changed `shutdown'. The node has to be gone when that time has passed,
%% and a short one leaves terminate as much of it as possible.
-spec of_node(finish(), Shutdown :: timeout()) -> times().
of_node(default, infinity) ->
    of_node(?FINISH_MS, infinity);
of_node(FinishMs, infinity) ->
    #{finish_ms => FinishMs, kill_ms => infinity, abort_ms => ?ABORT_MS};
of_node(Finish, ShutdownMs) ->
    LatestMs = ShutdownMs - min(?LEAST_SPARE_MS, ShutdownMs div 5),
    HasRoom = ShutdownMs >= node_shutdown_ms(default),
    FinishMs = case is_integer(Finish) andalso Finish < LatestMs of
        true -> Finish;
        false when Finish =:= default, HasRoom -> ?FINISH_MS;
        false -> ShutdownMs div 3
    end,
    KillMs = min(LatestMs, max(FinishMs + ?TERMINATE_MS, ShutdownMs - ?SPARE_MS)),
    #{finish_ms => FinishMs, kill_ms => KillMs,
      abort_ms => min(?ABORT_MS, (ShutdownMs - KillMs) div 2)}.

%% A job may hang, and a long `shutdown' must not delay the restart after a failure.
-spec after_failure(times()) -> times().
after_failure(Times = #{finish_ms := FinishMs, kill_ms := KillMs}) ->
    Times#{kill_ms := min(KillMs, FinishMs + ?TERMINATE_MS)}.

%% For a node whose start has failed.
-spec without_work() -> times().
without_work() -> of_node(0, node_shutdown_ms(0)).

%% ---- workers

%% Returns how long a child's workers may take to stop. A restart that is under way gets `shutdown'
%% first, because its servers' messages wait for the successor.
-spec worker_stop_ms(Options :: map()) -> non_neg_integer().
worker_stop_ms(#{servers := [], shutdown := ShutdownMs}) -> ShutdownMs;
worker_stop_ms(Options = #{shutdown := ShutdownMs}) -> worker_finish_ms(Options) + 2 * ShutdownMs.

%% Returns the time in which a worker's servers finish their work. It is added to `shutdown', so
%% that terminate loses none.
-spec worker_finish_ms(Options :: map()) -> non_neg_integer().
worker_finish_ms(#{servers := []}) -> 0;
worker_finish_ms(#{shutdown := ShutdownMs}) -> max(ShutdownMs div 5, min(ShutdownMs, ?FINISH_MS)).

%% Returns how much of that time a replaced worker keeps once its backlog is done. A server that
%% polls with jobs uses all of it, and meanwhile calls wait for the successor.
-spec follow_up_ms(replaced | restarted, Options :: map()) -> pos_integer().
follow_up_ms(replaced, #{shutdown := ShutdownMs}) ->
    max(?FLUSH_MS, ShutdownMs div 5);
follow_up_ms(restarted, Options = #{successor_timeout := MaxMs}) ->
    min(follow_up_ms(replaced, Options), max(?FLUSH_MS, MaxMs)).
