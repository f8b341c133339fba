%% @private
%% The frames that the VM sends to hermod-nif. c_src/nif/README.md has the protocol.
-module(hermod_nif_frames).
-export([load/2, call/3, answer/2, release/1, down/1]).

-spec load(File :: string(), Info :: term()) -> iodata().
load(File, Info) ->
    Threads = list_to_tuple([erlang:system_info(Kind) || Kind <- [schedulers, dirty_cpu_schedulers, dirty_io_schedulers]]),
    [Release, Version] = [list_to_binary(erlang:system_info(Item)) || Item <- [otp_release, version]],
    Load = {hermod_system:file_bytes(File), Info, self(), Threads, erlang:monotonic_time(nanosecond), erlang:time_offset(nanosecond), Release, Version},
    hermod_link:with_length([$L | erlang:term_to_iovec(Load)]).

-spec call(Id :: pos_integer(), Caller :: pid(), Request :: iodata()) -> iodata().
call(Id, Caller, Request) ->
    hermod_link:with_length([<<$C, Id:64, (erlang:monotonic_time(nanosecond)):64, (erlang:time_offset(nanosecond)):64>>, term_to_binary(Caller), Request]).

-spec answer(Question :: non_neg_integer(), term()) -> iodata().
answer(0, _) -> [];
answer(Question, Term) -> hermod_link:with_length([<<$A, Question:64>> | erlang:term_to_iovec(Term)]).

%% Numbers holds each handle's number, followed by its count of exports.
-spec release(Numbers :: binary()) -> iodata().
release(Numbers) ->
    hermod_link:with_length([$F, Numbers]).

-spec down(Monitor :: non_neg_integer()) -> iodata().
down(Monitor) ->
    hermod_link:with_length(<<$D, Monitor:64>>).
