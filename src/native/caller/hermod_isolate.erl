%% @private
%% The caller's side of a block: a function whose calls all go to one fresh worker. hermod_blocks is the pool's side.
-module(hermod_isolate).
-export([enter/3, block/1, why_ended/2]).

%% Returns the fun's value, or an error if the block got no worker.
-spec enter(hermod_children:child(), hermod_options:options(), fun(() -> Value)) -> Value | {error, hermod:reason()}.
enter(#{pool := Pool, bindings := Bindings}, Options = #{timeout := Timeout}, Fun) ->
    Deadline = hermod_deadline:new(Timeout),
    Outer = case hermod_bindings:find_pin(Bindings) of {block, Number} -> Number; _ -> any end,
    Ordinary = #{id := Id} = hermod_call_info:new(isolate, Timeout, Deadline, false),
    Call = Ordinary#{worker := Outer},
    case ask(Pool, {enter, Call, Options}, Deadline, {error, busy}) of
        {ok, Worker} ->
            hermod_bindings:pin(self(), {block, Worker}, Bindings),
            try
                Fun()
            after
                hermod_bindings:unpin(self(), Bindings),
                ask(Pool, {leave, Id}, Deadline, ok) % so the worker has closed its files, and can change none later
            end;
        Error ->
            Pool ! {hermod_blocks, {withdraw, Id}},
            Error
    end.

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
    Alias = erlang:monitor(process, Pool, [{alias, reply_demonitor}]),
    Pool ! {hermod_blocks, {Request, Alias}},
    receive
        {Alias, Reply} -> Reply;
        {'DOWN', Alias, _, _, _} -> {error, stopped}
    after hermod_deadline:time_left(Deadline) ->
        erlang:demonitor(Alias, [flush]),
        receive {Alias, _} -> Late after 0 -> Late end
    end.
