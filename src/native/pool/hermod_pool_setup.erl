%% @private
%% Applies hermod_setup to a pool's workers, and answers the requests of hermod_replay.
-module(hermod_pool_setup).
-export([opened/2, handle/3, finished/3, replay/2, activate/1]).

-type id() :: hermod_pool_workers:id().
-type workers() :: hermod_pool_workers:workers().
%% Ready lists the workers whose first set-up has just ended.
-type result() :: {Ready :: [id()], workers()}.

%% Starts the set-up of a worker whose call sockets are open.
-spec opened(id(), workers()) -> result().
opened(Id, Workers) ->
    case hermod_pool_workers:status(Id, Workers) of
        connected -> set_up([Id], hermod_pool_workers:opened(Id, Workers));
        _ -> {[], Workers}
    end.

%% Handles the message {hermod_setup, Subject, Event}.
-spec handle(pid() | id(), timeout | retry, workers()) -> result().
handle(Pid, timeout, Workers) ->
    finished(Pid, timeout, Workers);
handle(Id, retry, Workers) ->
    Known = hermod_setup:workers(hermod_pool_workers:setup(Workers)),
    set_up([Id || lists:member(Id, Known)], Workers).

%% Handles the end of a process, which may be a set-up.
-spec finished(pid(), Reason :: term(), workers()) -> result().
finished(Pid, Reason, Workers) ->
    Replaces = fun(New) -> replaces(New, Workers) end,
    case hermod_setup:finished(Pid, Reason, Replaces, hermod_pool_workers:setup(Workers)) of
        {Id, {ok, Errors}, Setup} ->
            _ = [hermod_pool_workers:log(error, "~ts", [Error], Id, Workers) || Error <- Errors],
            set_up([Id], hermod_pool_workers:set_setup(Setup, Workers));
        {Id, {error, Why}, Setup} ->
            {[], hermod_pool_workers:set_setup(fail(Id, Why, Setup, Workers), Workers)};
        unknown ->
            {[], Workers}
    end.

replaces(New, Workers) ->
    Slot = hermod_pool_workers:slot(New, Workers),
    Serving = hermod_pool_workers:with_status(serving, Workers),
    [Old || Old <- Serving, Old < New, hermod_pool_workers:slot(Old, Workers) =:= Slot].

%% A retired worker refuses the calls of its set-up, and may still finish its own.
fail(Id, Why, Setup, Workers) ->
    case hermod_lending:status(Id, hermod_pool_workers:lending(Workers)) of
        Status when Status =:= retired; Status =:= stopping ->
            hermod_setup:remove(Id, Setup);
        _ ->
            hermod_worker:kill(hermod_pool_workers:pid(Id, Workers), Why),
            Setup
    end.

-spec replay(Request :: term(), workers()) -> {Reply :: term(), result()}.
replay({may_record, Call}, Workers) ->
    Reply = hermod_setup:may_record(Call, hermod_pool_workers:setup(Workers)),
    {Reply, {[], Workers}};
replay({record, Call, {Pid, CallId}}, Workers) ->
    Id = hermod_pool_workers:find(Pid, Workers),
    {Result, Setup} = hermod_setup:record(Call, Id, CallId, hermod_pool_workers:setup(Workers)),
    Text = "replay has too many repeats of equal calls, and drops the oldest; "
           "a new worker may get another state if their order matters",
    _ = [hermod_pool_workers:log_once(Text, Workers) || Result =:= dropped],
    {ok, set_up_all(hermod_pool_workers:set_setup(Setup, Workers))};
replay({cannot_record, Function, Arity}, Workers) ->
    Text = io_lib:format("a call of ~tp/~b has a resource or a callback in its arguments, "
                         "so replay cannot repeat it in other workers", [Function, Arity]),
    {hermod_pool_workers:log_once(Text, Workers), {[], Workers}};
replay(_, Workers) ->
    {{error, unknown_call}, {[], Workers}}.

%% Lets a NIF library's after_start run. Its template was made before that. `replace' asks the
%% caller to fork all workers again, so that they share what after_start loads.
-spec activate(workers()) -> result() | {replace, workers()}.
activate(Workers) ->
    Setup = hermod_pool_workers:setup(Workers),
    case hermod_setup:activate(Setup) of
        Setup -> {[], Workers};
        Active -> activated(hermod_pool_workers:set_setup(Active, Workers))
    end.

activated(Workers) ->
    Recorded = hermod_history:calls(hermod_setup:recorded(hermod_pool_workers:setup(Workers))),
    case hermod_pool_workers:options(Workers) of
        #{fork := true, after_start := {_, _, _}, dependents := []} ->
            {replace, hermod_pool_origin:handle(activated, Workers)};
        #{after_start := undefined} when Recorded =:= [] ->
            set_up_all(Workers);
        #{} ->
            set_up_all(hermod_pool_origin:handle(activated, Workers))
    end.

set_up_all(Workers) ->
    Setup = hermod_pool_workers:setup(Workers),
    set_up(hermod_setup:workers(Setup), Workers).

set_up(Ids, Workers) -> lists:foldl(fun set_up_one/2, {[], Workers}, Ids).

set_up_one(Id, {Ready, Workers}) ->
    Before = hermod_pool_workers:setup(Workers),
    {Progress, Setup} = hermod_setup:start(Id, Before),
    HasEnded = hermod_setup:is_set_up(Id, Setup) andalso not hermod_setup:is_set_up(Id, Before),
    _ = [hermod_worker:set_up(hermod_pool_workers:pid(Id, Workers)) || HasEnded],
    Started = hermod_pool_workers:set_setup(Setup, Workers),
    Updated = hermod_pool_workers:set_updating(Id, Progress =:= running, Started),
    case {hermod_pool_workers:status(Id, Updated), Progress} of
        {setting_up, done} -> {Ready ++ [Id], hermod_pool_workers:ready(Id, Updated)};
        _ -> {Ready, Updated}
    end.
