%% @private
%% The time at which a timeout ends.
-module(hermod_deadline).
-export([new/1, time_left/1]).
-export_type([deadline/0]).

%% A monotonic time in milliseconds.
-type deadline() :: integer() | infinity.

-define(MAX_WAIT_MS, 16#ffffffff). % the longest timeout of a receive

-spec new(timeout()) -> deadline().
new(infinity) -> infinity;
new(Timeout) -> erlang:monotonic_time(millisecond) + Timeout.

-spec time_left(deadline()) -> timeout().
time_left(infinity) -> infinity;
time_left(Deadline) -> min(?MAX_WAIT_MS, max(0, Deadline - erlang:monotonic_time(millisecond))).
