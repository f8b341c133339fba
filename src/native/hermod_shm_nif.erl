%% @private
%% The functions of the NIF library c_src/vm, which hermod_shm describes.
-module(hermod_shm_nif).
-export([load/0, open/1, confirm/2, set_open/2, status/1, close/1, call/3, exchange_small/2, exchange_large/2]).
-on_load(on_load/0).
-nifs([open/1, confirm/2, set_open/2, status/1, close/1, call/3, exchange_small/2, exchange_large/2]).

-spec load() -> ok | {error, string()}.
load() ->
    case load_library() of
        {error, {Reason, Text}} when Reason =/= reload -> {error, Text};
        _ -> persistent_term:put(?MODULE, loaded)
    end.

%% A new version of this module loads the library at once, to take over the channels. Otherwise a purge of the old version would invalidate them.
on_load() ->
    case persistent_term:get(?MODULE, unused) of
        loaded -> load_library();
        unused -> ok
    end.

load_library() -> erlang:load_nif(filename:join(code:priv_dir(hermod), "hermod-shm"), 0).

-spec open(pid()) -> {ok, hermod_shm:channel(), string()} | {error, integer()}.
open(_) -> erlang:nif_error(not_loaded).

-spec confirm(hermod_shm:channel(), binary()) -> boolean().
confirm(_, _) -> erlang:nif_error(not_loaded).

-spec set_open(hermod_shm:channel(), boolean()) -> ok.
set_open(_, _) -> erlang:nif_error(not_loaded).

-spec status(hermod_shm:channel()) -> {boolean(), non_neg_integer(), non_neg_integer()}.
status(_) -> erlang:nif_error(not_loaded).

-spec close(hermod_shm:channel()) -> ok.
close(_) -> erlang:nif_error(not_loaded).

-spec call(hermod_shm:channel(), [iodata()], term()) -> hermod_shm:outcome() | busy.
call(_, _, _) -> erlang:nif_error(not_loaded).

-spec exchange_small(hermod_shm:channel(), [iodata()]) -> hermod_shm:outcome() | busy.
exchange_small(_, _) -> erlang:nif_error(not_loaded).

-spec exchange_large(hermod_shm:channel(), [iodata()]) -> hermod_shm:outcome() | busy.
exchange_large(_, _) -> erlang:nif_error(not_loaded).
