%% A replaced worker keeps its limits while it drains, and its calls get their time. The library is worker/c_src/stateful.
-module(worker_drain_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).
-import(stateful, [call/2, value/2, os_pid/0, os_pid/1]).
-import(worker_recovery_SUITE, [hold/1, wear_out/1, await_exit/1, max_memory/0, leak/0, block/0, finish/1, await/1]).

all() -> [{group, Kind} || target:kind() =:= hermod, Kind <- [nif, typed]].

groups() ->
    Cases = [max_calls_holds_for_a_holder, growth_ends_a_drain, calls_do_not_collect_a_large_heap],
    Nifs = [a_running_nif_gets_its_time, a_hung_nif_loses_its_worker, a_hung_nif_of_a_package_loses_its_worker],
    [{nif, Cases ++ Nifs}, {typed, [signatures_choose_the_worker | Cases]}].

init_per_suite(Config) ->
    unruly:load_application(),
    Config.
end_per_suite(_) -> ok.

init_per_group(Kind, Config) -> [{kind, Kind} | Config].
end_per_group(_, _) -> ok.

end_per_testcase(_, _) ->
    _ = logger:remove_handler(unruly),
    stateful_owner:stop(),
    stateful:stop().

start(Config, Limit) ->
    ok = stateful:start(?config(kind, Config), [Limit, {drain, 10 * ?PATIENCE}]).

max_calls_holds_for_a_holder(Config) ->
    start(Config, {max_calls, 5}),
    Old = hold(document), % two calls
    ?assertMatch([Old, Old, Old, New, New] when New =/= Old, [os_pid() || _ <- lists:seq(1, 5)]),
    ?assertEqual([Old], value(state, [[get(document), value(open, [])]])).

signatures_choose_the_worker(Config) ->
    start(Config, {max_calls, 5}),
    Old = hold(document),
    {nil, 0} = value(find, [0]),
    wear_out(Old),
    ok = value(set, [7]), % its first call
    ?assertEqual([Old], value(state, [[get(document)]])),
    {Found, 1} = value(find, [1]),
    ?assertEqual([Old], value(state, [[get(document), Found]])).

%% Both of these calls may return a handle, so they follow their caller. A NIF's first call does.
grow(nif, Megabytes) -> value(leak, [Megabytes]);
grow(typed, Megabytes) -> value(find, [Megabytes]).

growth_ends_a_drain(Config) ->
    _ = logger:add_handler(unruly, unruly, #{config => self()}),
    Options = [max_memory(), {max_calls, 5}, {drain, 10 * ?PATIENCE}],
    ok = stateful:start(?config(kind, Config), Options),
    Old = hold(document),
    wear_out(Old),
    grow(?config(kind, Config), 2 * stateful:megabytes_of_limit()),
    unruly:logged("become stale; it has kept growing beyond max_memory"),
    await_exit(Old),
    ?assertEqual({error, stale_handle}, call(touch, [get(document)])).

calls_do_not_collect_a_large_heap(Config) ->
    start(Config, max_memory()),
    Old = hold(document),
    leak(),
    wear_out(Old),
    put(state, lists:seq(1, 1000000)),
    BeganMs = erlang:monotonic_time(millisecond),
    garbage_collect(),
    Tracer = spawn_link(fun() -> receive stop -> ok end end),
    erlang:trace(self(), true, [garbage_collection, {tracer, Tracer}]),
    [?assertMatch({Old, New} when New =/= Old, {os_pid(value(open, [])), os_pid()})
     || _ <- lists:seq(1, 200)],
    erlang:trace(self(), false, [garbage_collection]),
    {messages, Events} = process_info(Tracer, messages),
    Tracer ! stop,
    Seconds = (erlang:monotonic_time(millisecond) - BeganMs) div 1000,
    ?assert(length([Event || Event = {trace, _, gc_major_start, _} <- Events]) =< Seconds + 3).

%% ---- a NIF that runs during a restart

start_with_owner(Options) ->
    ok = stateful:start(nif, Options),
    ok = stateful_owner:supervise(self()),
    ?EXPECT({owner, started}).

%% Each call outlasts the shorter of `drain' and `shutdown'. Without dependents it outlasts both.
a_running_nif_gets_its_time(_) ->
    Owner = {dependents, [stateful_owner]},
    [begin
         start_with_owner(Options),
         Call = block(),
         {_, Monitor} = spawn_monitor(fun() -> ok = stateful:restart() end),
         case lists:member(Owner, Options) of
             true -> ?EXPECT({owner, stopped});
             false -> target:wait(fun() -> map_get(draining, stateful:info()) =/= [] end)
         end,
         timer:sleep(200),
         ?assertEqual({ok, ok}, finish(Call)),
         ?EXPECT({'DOWN', Monitor, _, _, normal}),
         [?EXPECT({owner, started}) || lists:member(Owner, Options)],
         stateful_owner:stop(),
         ?EXPECT({owner, stopped}),
         stateful:stop()
     end || Options <- [[Owner, {shutdown, 50}], [Owner, {drain, 0}, {shutdown, ?PATIENCE}], [{drain, 0}, {shutdown, 50}]]].

a_hung_nif_loses_its_worker(_) -> restart_during_hang([{dependents, [stateful_owner]}]).

a_hung_nif_of_a_package_loses_its_worker(_) ->
    ok = stateful:make_known([stateful_owner]),
    restart_during_hang([]).

%% The worker would keep its locks. It stops gracefully, so the document's destructor runs.
restart_during_hang(Options) ->
    start_with_owner([{drain, 100}, {shutdown, 1500} | Options]),
    stateful:search_dependents(),
    Journal = stateful:new_path(),
    ok = value(journal, [Journal]),
    Old = hold(document),
    {Caller, _} = block(),
    ok = stateful:restart(),
    ?assertEqual({error, stale_handle}, await(Caller)),
    ?EXPECT({owner, started}),
    await_exit(Old),
    ?assertEqual({ok, <<"closed\n">>}, file:read_file(Journal)).
