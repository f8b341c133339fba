%% @private
%% Starts and ends the workers of a pool's blocks, as hermod_blocks decides.
-module(hermod_pool_blocks).
-export([handle/3, exited/4, left/2]).

-type blocks() :: hermod_blocks:blocks().
-type workers() :: hermod_pool_workers:workers().

%% How long other processes' calls, such as a janitor's, may run after their block.
-define(LEAVE_MS, 100).

-spec handle(hermod_blocks:event() | {{has_abandoned_call, pos_integer()}, reference()},
             blocks(), workers()) -> {blocks(), workers()}.
handle({{has_abandoned_call, Id}, Alias}, Blocks, Workers) ->
    Lending = hermod_pool_workers:lending(Workers),
    Alias ! {Alias, hermod_lending:has_abandoned_call(Id, Lending)},
    {Blocks, Workers};
handle(Event, Blocks, Workers) ->
    {Changed, Effects} = hermod_blocks:handle(Event, Blocks),
    lists:foldl(fun carry_out/2, {Changed, Workers}, Effects).

carry_out({start, Id, Options}, {Blocks, Workers}) ->
    case hermod_pool_origin:start_worker(Id, block, Options, Workers) of
        {ok, Started} -> {Blocks, Started};
        error -> handle({exited, Id, busy}, Blocks, Workers)
    end;
carry_out({stop, Id}, {Blocks, Workers}) ->
    erlang:send_after(?LEAVE_MS, self(), {hermod_worker, Id, left}),
    {Blocks, hermod_pool_workers:retire_sockets(Id, Workers)};
carry_out({kill, Id, Why, Reason}, {Blocks, Workers}) ->
    {Blocks, hermod_pool_workers:kill(Id, Why, Reason, Workers)}.

-spec exited(hermod_pool_workers:id(), Reason :: term(), blocks(), workers()) ->
          {blocks(), workers()}.
exited(Id, Reason, Blocks, Workers) ->
    Error = case hermod_pool_workers:status(Id, Workers) of
        ready -> hermod_ending:call_error(Reason);
        _ -> hermod_ending:block_error(Reason)
    end,
    handle({exited, Id, Error}, Blocks, hermod_pool_workers:exited(Id, Reason, Workers)).

%% Kills a worker that still runs calls LEAVE_MS after its block.
-spec left(hermod_pool_workers:id(), workers()) -> workers().
left(Id, Workers) ->
    case hermod_lending:status(Id, hermod_pool_workers:lending(Workers)) of
        retired -> hermod_pool_workers:kill(Id, finished, stale_handle, Workers);
        _ -> Workers
    end.
