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
%% The calling node runs the stream, and calls these funs back in the process that enumerates it. Follows lib/elixir/lib/task/supervised.ex.
async_stream(E, F) -> async_stream(E, F, []).
async_stream(E, F, Options) when is_function(F, 1), is_list(Options) ->
    Defaults = #{max_concurrency => erlang:system_info(schedulers_online), ordered => true, timeout => 5000,
                 on_timeout => exit, zip_input_on_exit => false},
    Settings = stream_settings(maps:merge(Defaults, maps:from_list(lists:reverse(Options)))),
    Inputs = 'Elixir.Stream':concat('Elixir.Stream':with_index(E), 'Elixir.Stream':cycle([none])),
    'Elixir.Stream':transform(Inputs,
                              fun() -> {#{}, #{}, 0} end,
                              fun(Input, State) -> stream_step(Input, State, F, Settings) end,
                              fun({Running, _, _}) -> stream_stop(Running) end).
async_stream(E, M, F, A) -> async_stream(E, M, F, A, []).
async_stream(E, M, F, A, Options) -> async_stream(E, fun(X) -> apply(M, F, [X | A]) end, Options).
stream_settings(#{max_concurrency := Max}) when not is_integer(Max); Max < 1 ->
    error('Elixir.ArgumentError':exception(<<":max_concurrency must be an integer greater than zero">>));
stream_settings(Settings) -> Settings.

%% The state has the running tasks by monitor, the outcomes that wait for earlier ones by index, and the next index.
stream_step(none, {Running, _, _} = State, _, _) when map_size(Running) =:= 0 -> {halt, State};
stream_step(none, State, _, Settings) -> stream_await(State, Settings);
stream_step({X, Index}, {Running, Early, Next}, F, #{max_concurrency := Max} = Settings) ->
    Owner = self(),
    {trap_exit, Traps} = erlang:process_info(Owner, trap_exit),
    {Guard, Ref} = erlang:spawn_monitor(fun() -> exit(stream_guard(Owner, Traps, F, X, Settings)) end),
    State = {Running#{Ref => {Guard, Index}}, Early, Next},
    case map_size(Running) + 1 < Max of
        true -> {[], State};
        false -> stream_await(State, Settings)
    end.
stream_await({Running, Early, Next}, #{ordered := IsOrdered, timeout := Timeout}) ->
    receive
        {'DOWN', Ref, _, _, Outcome} when is_map_key(Ref, Running) ->
            {{_, Index}, Others} = maps:take(Ref, Running),
            case Outcome of
                timeout ->
                    stream_stop(Others),
                    exit({timeout, {'Elixir.Task.Supervised', stream, [Timeout]}});
                {outcome, Result} when IsOrdered -> stream_in_order(Others, Early#{Index => Result}, Next, []);
                {outcome, Result} -> {[Result], {Others, Early, Next}};
                Reason ->
                    stream_stop(Others),
                    exit(Reason)
            end
    end.
stream_in_order(Running, Early, Next, Results) ->
    case maps:take(Next, Early) of
        {Result, Later} -> stream_in_order(Running, Later, Next + 1, [Result | Results]);
        error -> {lists:reverse(Results), {Running, Early, Next}}
    end.
stream_stop(Running) ->
    [begin
         erlang:demonitor(Ref, [flush]),
         Stopped = erlang:monitor(process, Guard),
         Guard ! stop,
         receive {'DOWN', Stopped, _, _, _} -> ok end
     end || {Ref, {Guard, _}} <- maps:to_list(Running)].

%% Each task has a guard, which keeps its timeout while the owner is busy. The owner gets no messages from a link.
stream_guard(Owner, OwnerTraps, F, X, #{timeout := Timeout, on_timeout := OnTimeout} = Settings) ->
    erlang:process_flag(trap_exit, true),
    Ref = erlang:monitor(process, Owner),
    Guard = self(),
    Task = erlang:spawn_link(fun() -> Guard ! {self(), F(X)} end),
    receive
        {Task, Value} -> {outcome, {ok, Value}};
        {'EXIT', Task, Reason} ->
            OwnerTraps orelse Reason =:= normal orelse exit(Owner, Reason),
            stream_exit(Reason, X, Settings);
        {'DOWN', Ref, _, _, _} -> stream_kill(Task);
        stop -> stream_kill(Task)
    after Timeout ->
            stream_kill(Task),
            case OnTimeout of
                kill_task -> stream_exit(timeout, X, Settings);
                exit -> timeout
            end
    end.
stream_exit(Reason, X, #{zip_input_on_exit := true}) -> {outcome, {exit, {X, Reason}}};
stream_exit(Reason, _, _) -> {outcome, {exit, Reason}}.
stream_kill(Task) ->
    exit(Task, kill),
    receive {'EXIT', Task, _} -> normal end.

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
