%% @private
%% The caller's side of a block: a function whose calls all go to one fresh worker. hermod_blocks is the pool's side.
-module(hermod_isolate).
-export([enter/3, block/1, why_ended/2]).

%% Returns the fun's value, or an error if the block got no worker.
-spec enter(hermod_children:child(), hermod_options:options(), fun(() -> Value)) -> Value | {error, hermod:reason()}.
enter(Child = #{pool := Pool, bindings := Bindings}, Options = #{timeout := Timeout}, Fun) ->
    Deadline = hermod_deadline:new(Timeout),
    Ordinary = #{id := Id} = hermod_call_info:new(isolate, Timeout, Deadline, false),
    Call = Ordinary#{worker := outer_block(Bindings)},
    case ask(Pool, {enter, Call, Options}, Deadline, {error, busy}) of
        {ok, Worker} ->
            run(Worker, Fun, Deadline, Child);
        Error ->
            Pool ! {hermod_blocks, {withdraw, Id}},
            Error
    end.

%% A failed block has given up its place, so it can't take a nested block beyond max_isolated.
outer_block(Bindings) ->
    Workers = hermod_pins:blocks(hermod_bindings:pins(Bindings)),
    case [Worker || Worker <- Workers, hermod_bindings:is_running(Worker, Bindings)] of
        [] -> any;
        Running -> lists:max(Running)
    end.

run(Worker, Fun, Deadline, Child = #{pool := Pool, bindings := Bindings}) ->
    Pins = hermod_bindings:pins(Bindings),
    Scope = hermod_pins:scope(Pins),
    case hermod_marker:start(Scope, Worker) of
        {ok, Marker} ->
            try
                hermod_pins:run_block({Scope, Worker, Marker}, Fun, Pins)
            after
                finish(Worker, Marker, Deadline, Child)
            end;
        error -> % the process table is full
            _ = leave(Pool, Worker, Deadline),
            {error, busy}
    end.

%% The members of a healthy block move on before its worker stops. A worker in an abandoned call,
%% such as one that has timed out, is healthy only if it need not be killed.
finish(Worker, Marker, Deadline, #{pool := Pool, bindings := Bindings}) ->
    HasAbandoned = ask(Pool, {has_abandoned_call, Worker}, Deadline, true),
    case {hermod_bindings:is_running(Worker, Bindings), HasAbandoned} of
        {true, false} ->
            hermod_marker:finish(Marker, ended),
            leave(Pool, Worker, Deadline);
        {IsRunning, _} ->
            case leave(Pool, Worker, Deadline) of
                {exited, {exit_status, 0}} when IsRunning -> hermod_marker:finish(Marker, ended);
                _ -> hermod_marker:finish(Marker, failed)
            end
    end.

%% Waits for the worker's exit, so that it has closed its files, and can change none later.
leave(Pool, Worker, Deadline) -> ask(Pool, {leave, Worker}, Deadline, ok).

%% Returns the block of this child to which the calling process belongs.
-spec block(hermod:child()) -> pos_integer() | none.
block(Name) ->
    case [hermod_bindings:find_pin(Bindings) || #{bindings := Bindings} <- [hermod_children:find(Name)]] of
        [{block, Worker}] -> Worker;
        _ -> none
    end.

%% Returns why the worker of a block takes no more calls.
-spec why_ended(pid(), Worker :: pos_integer()) -> {error, hermod:reason()}.
why_ended(Pool, Worker) -> ask(Pool, {why_ended, Worker}, hermod_deadline:new(1000), {error, stale_handle}).

ask(Pool, Request, Deadline, Late) ->
    case hermod_children:await(hermod_children:request(Pool, hermod_blocks, Request), Deadline) of
        {down, _} -> {error, stopped};
        timeout -> Late;
        Reply -> Reply
    end.
