%% A child outlives a full process table, and works again when processes have exited.
-module(worker_process_table_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

all() ->
    case target:kind() of
        hermod -> [a_setting_reaches_the_other_worker_later];
        beam -> []
    end.

a_setting_reaches_the_other_worker_later(_) ->
    {Status, Output} = unruly:in_own_vm(?MODULE, set_while_full, ["+P", "1024"]),
    ?assertEqual(0, Status, Output).

set_while_full() ->
    Child = unruly:start([{size, 2}, {replay, [{tell_and_nap, all}]}]),
    Set = fun(Value) -> {ok, _} = unruly:call(tell_and_nap, [self(), Value, 0]), ?EXPECT(Value) end,
    Before = processes(),
    Set(first), % loads the code
    ?EXPECT(first),
    target:wait(fun() -> processes() -- Before =:= [] end),
    [ForTheCall | Sleepers] = fill(),
    try
        exit(ForTheCall, kill),
        target:wait(fun() -> erlang:system_info(process_count) < erlang:system_info(process_limit) end),
        Set(second)
    after
        [exit(Pid, kill) || Pid <- Sleepers]
    end,
    ?EXPECT(second),
    ?assertEqual(Child, whereis(unruly)),
    unruly:stop().

fill() -> try spawn(timer, sleep, [infinity]) of Pid -> [Pid | fill()] catch error:system_limit -> [] end.
