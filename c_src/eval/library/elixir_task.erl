-module('Elixir.Task').
-export([async/1, async/3, async_stream/2, async_stream/3, async_stream/4, async_stream/5, await/1, await/2, await_many/1,
         await_many/2, completed/1, ignore/1, shutdown/1, shutdown/2, start/1, start/3, start_link/1, start_link/3, yield/1, yield/2, yield_many/1, yield_many/2]).
%% The reply is sent to the monitor's alias, so it is dropped once the owner has removed the monitor.
async(F) ->
    {Pid, Ref} = erlang:spawn_monitor(fun() -> receive {go, R} -> R ! {R, F()} end end),
    '$eval':alias_of(Ref),
    erlang:link(Pid),
    Pid ! {go, Ref},
    #{'__struct__' => 'Elixir.Task', pid => Pid, ref => Ref, owner => self(), mfa => {erlang, apply, 2}}.
async(M, F, A) -> async(fun() -> apply(M, F, A) end).
await(T) -> await(T, 5000).
await(#{ref := Ref} = T, Timeout) ->
    receive
        {Ref, V} -> erlang:demonitor(Ref, [flush]), V;
        {'DOWN', Ref, _, _, Why} -> erlang:unalias(Ref), exit({Why, {'Elixir.Task', await, [T, Timeout]}})
    after Timeout ->
            erlang:demonitor(Ref, [flush]),
            exit({timeout, {'Elixir.Task', await, [T, Timeout]}})
    end.
await_many(Ts) -> await_many(Ts, 5000).
await_many(Ts, Timeout) -> [await(T, Timeout) || T <- Ts].
completed(V) ->
    Ref = make_ref(),
    self() ! {Ref, V},
    #{'__struct__' => 'Elixir.Task', pid => nil, ref => Ref, owner => self(), mfa => {'Elixir.Task', completed, 1}}.
ignore(#{pid := Pid, ref := Ref} = T) ->
    Outcome = yield(T, 0),
    Pid =:= nil orelse erlang:unlink(Pid),
    erlang:demonitor(Ref, [flush]),
    Outcome.
%% Returns a list in place of a stream. The tasks run in batches of max_concurrency.
async_stream(E, F) -> async_stream(E, F, []).
async_stream(E, F, Options) when is_function(F, 1), is_list(Options) ->
    Run = fun(Xs) -> [outcome(T, X, Options) || {T, X} <- [{async(fun() -> F(X) end), X} || X <- Xs]] end,
    lists:flatmap(Run, 'Elixir.Enum':chunk_every(E, 'Elixir.Keyword':get(Options, max_concurrency, 16))).
async_stream(E, M, F, A) -> async_stream(E, M, F, A, []).
async_stream(E, M, F, A, Options) -> async_stream(E, fun(X) -> apply(M, F, [X | A]) end, Options).
outcome(T, X, Options) ->
    Timeout = 'Elixir.Keyword':get(Options, timeout, 5000),
    Outcome = case {yield(T, Timeout), 'Elixir.Keyword':get(Options, on_timeout, exit)} of
                  {nil, kill_task} -> shutdown(T, brutal_kill), {exit, timeout};
                  {nil, _} -> exit({timeout, {'Elixir.Task.Supervised', stream, [Timeout]}});
                  {Ended, _} -> Ended
              end,
    case {Outcome, 'Elixir.Keyword':get(Options, zip_input_on_exit, false)} of
        {{exit, Reason}, true} -> {exit, {X, Reason}};
        _ -> Outcome
    end.
shutdown(T) -> shutdown(T, 5000).
shutdown(#{pid := nil} = T, _) -> ignore(T);
shutdown(#{pid := Pid} = T, Timeout) ->
    erlang:unlink(Pid),
    exit(Pid, case Timeout of brutal_kill -> kill; _ -> shutdown end),
    case yield(T, infinity) of
        {exit, Why} when Why =:= shutdown; Why =:= killed -> nil;
        Other -> Other
    end.
yield(T) -> yield(T, 5000).
yield(#{ref := Ref}, Timeout) ->
    receive
        {Ref, V} -> erlang:demonitor(Ref, [flush]), {ok, V};
        {'DOWN', Ref, _, _, Why} -> erlang:unalias(Ref), {exit, Why}
    after Timeout -> nil
    end.
yield_many(Ts) -> yield_many(Ts, 5000).
yield_many(Ts, Timeout) when not is_list(Timeout) -> [{T, yield(T, Timeout)} || T <- Ts].
start(F) -> {ok, erlang:spawn(F)}.
start(M, F, A) -> {ok, erlang:spawn(M, F, A)}.
start_link(F) -> {ok, erlang:spawn_link(F)}.
start_link(M, F, A) -> {ok, erlang:spawn_link(M, F, A)}.
