%% @private
%% A shared memory channel to one worker. This module wraps the NIF library c_src/vm, which only `transport: shared_memory' loads.
%%
%% A channel carries one call at a time. While the pool keeps it open, any process may claim it with call/3 (hermod_direct). Otherwise it belongs to the
%% connection. The user of the channel waits only briefly for the answer. After that, the worker sends the result over its socket.
-module(hermod_shm).
-export([load/0, open/1, confirm/2, set_open/2, settle/1, status/1, close/1, call/3, exchange/2]).
-export_type([channel/0, outcome/0]).

-type channel() :: reference().
%% Exports has the numbers of a NIF library's resources in the payload.
-type outcome() :: {Payload :: binary(), Exports :: binary()} | pending.

-define(SMALL_BYTES, (72 * 1024)).                % c_src/vm/nif.c
-define(PAGE_BYTES, ((1 bsl 20) + (64 bsl 10))). % c_src/base/shared_page.h

%% Loads the NIF library. The error text says why the transport cannot be used.
-spec load() -> ok | {error, unicode:chardata()}.
load() ->
    case {os:type(), erlang:system_info(logical_processors_available), erlang:system_info(cpu_quota)} of
        {{unix, linux}, 1, _} -> {error, "the VM has only one processor"};
        {{unix, linux}, Processors, Quota} when Quota =:= unknown; Quota >= Processors -> hermod_shm_nif:load(); % OTP 29 may report all CPUs as a quota
        {{unix, linux}, _, _} -> {error, "the VM has a CPU quota, which busy-waiting would use up"};
        _ -> {error, "shared memory needs Linux"}
    end.

%% Creates a channel. It is closed when the calling hermod_worker process exits. The string is the value for $HERMOD_SHARED_MEMORY.
-spec open(Pool :: pid()) -> {ok, channel(), string()} | {error, Errno :: integer()}.
open(Pool) -> hermod_shm_nif:open(Pool).

%% Returns whether the worker has mapped the memory. The connection calls this once it is up.
-spec confirm(channel(), WorkersNode :: binary()) -> boolean().
confirm(Channel, WorkersNode) -> hermod_shm_nif:confirm(Channel, WorkersNode).

-spec set_open(channel(), boolean()) -> ok.
set_open(Channel, IsOpen) -> hermod_shm_nif:set_open(Channel, IsOpen).

%% Returns whether the channel is claimed, how many calls of call/3 were handed over, and how many were answered at once.
-spec status(channel()) -> {IsClaimed :: boolean(), HandedOver :: non_neg_integer(), Answered :: non_neg_integer()}.
status(Channel) -> hermod_shm_nif:status(Channel).

%% Waits for the end of the current claim, which lasts one NIF call. Returns how many calls have been handed over. Their messages have been sent by then.
-spec settle(channel()) -> non_neg_integer().
settle(Channel) -> settle(Channel, status(Channel)).

settle(_, {false, HandedOver, _}) ->
    HandedOver;
settle(Channel, Before) ->
    erlang:yield(),
    case status(Channel) of
        Before -> settle(Channel, Before);
        {_, HandedOver, _} -> HandedOver
    end.

%% Closes the channel permanently.
-spec close(channel() | undefined) -> ok.
close(undefined) -> ok;
close(Channel) -> hermod_shm_nif:close(Channel).

%% Runs a call if the channel is open and free. `pending' means that the call was handed over, and the channel is no longer open. The
%% pool has then been sent {hermod_shm, Worker, Call}, and the connection {hermod_shm, Call, outcome()}.
-spec call(channel(), Frame :: iodata(), Call :: term()) -> outcome() | busy.
call(Channel, Frame, Call) ->
    case iolist_size(Frame) =< ?SMALL_BYTES of
        true -> hermod_shm_nif:call(Channel, [Frame], Call);
        false -> busy % a larger frame needs a dirty scheduler, and waiting for one could exceed the caller's timeout
    end.

%% Runs a call like call/3. The connection uses it while the channel is not open to callers.
-spec exchange(channel(), Frame :: iodata()) -> outcome() | busy.
exchange(Channel, Frame) ->
    case iolist_size(Frame) of
        Size when Size =< ?SMALL_BYTES -> hermod_shm_nif:exchange_small(Channel, [Frame]);
        Size when Size =< ?PAGE_BYTES -> hermod_shm_nif:exchange_large(Channel, erlang:iolist_to_iovec(Frame));
        _ -> busy
    end.
