%% @private
%% Starts a pool's workers and its template, as hermod_origin decides.
-module(hermod_pool_origin).
-export([start_worker/4, handle/2]).

-type workers() :: hermod_pool_workers:workers().

%% Returns `error' if the process table is full.
-spec start_worker(hermod_pool_workers:id(), hermod_pool_workers:slot(), hermod_options:options(),
                   workers()) -> {ok, workers()} | error.
start_worker(Id, Slot, Options, Workers) ->
    Origin = origin(Slot, Options),
    Shared = hermod_pool_workers:context(Workers),
    Context = Shared#{worker_number => Id, options := Options, origin => Origin},
    try hermod_worker:start_link(Context) of
        {ok, Pid} ->
            Added = hermod_pool_workers:add(Id, Pid, Slot, announce(Id, Slot, Options, Workers)),
            case Origin of
                pending -> {ok, handle({wanted, Id}, Added)};
                _ -> {ok, Added}
            end
    catch
        error:system_limit -> error
    end.

announce(Id, block, Options, Workers) ->
    Setup = hermod_setup:add_block(Id, Options, hermod_pool_workers:setup(Workers)),
    hermod_pool_workers:set_setup(Setup, Workers);
announce(_, _, _, Workers) ->
    Workers.

origin(template, _) -> template;
origin(_, #{fork := true}) -> pending;
origin(_, _) -> new.

%% Both `activated' and `outdated' end the template. A restart of all workers follows `outdated'.
-spec handle(hermod_origin:event() | activated, workers()) -> workers().
handle(activated, Workers) ->
    tell(outdated, Workers);
handle(outdated, Workers) ->
    Setup = hermod_setup:restart(hermod_pool_workers:setup(Workers)),
    tell(outdated, hermod_pool_workers:set_setup(Setup, Workers));
handle(Event, Workers) ->
    tell(Event, Workers).

tell(Event, Workers) ->
    {Origin, Effects} = hermod_origin:handle(Event, hermod_pool_workers:origin(Workers)),
    lists:foldl(fun carry_out/2, hermod_pool_workers:set_origin(Origin, Workers), Effects).

carry_out(start_template, Workers) ->
    Id = erlang:unique_integer([positive, monotonic]),
    Options = hermod_pool_workers:options(Workers),
    Starting = handle({started, Id}, Workers),
    case start_worker(Id, template, Options#{max_memory := infinity}, Starting) of
        {ok, Started} -> Started;
        error -> handle({exited, Id}, Starting)
    end;
carry_out({kill, Id}, Workers) ->
    hermod_pool_workers:kill(Id, replaced, stale_handle, Workers);
carry_out({launch, Id, From}, Workers) ->
    case hermod_pool_workers:exists(Id, Workers) of
        true -> launch(Id, From, Workers);
        false -> Workers
    end.

launch(Id, new, Workers) ->
    hermod_worker:launch(hermod_pool_workers:pid(Id, Workers), new),
    Workers;
launch(Id, {Template, Progress}, Workers) ->
    hermod_worker:launch(hermod_pool_workers:pid(Id, Workers), Template),
    hermod_pool_workers:set_progress(Id, Progress, Workers).
