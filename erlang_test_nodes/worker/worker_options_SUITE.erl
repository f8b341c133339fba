%% A property of random combinations of options, under load, with crashes, restarts and stops:
%%
%% - No call sees a worker that is not set up.
%% - A request fails only if it overlaps an event, and only for a reason that excuses/2 has for that event.
%% - After a stop, no worker is left.
%%
%% A seed determines the options and events of one round. To run other seeds for ten minutes:
%%
%%     TEST_SECONDS=600 TEST_SEED=1000 ./run hermod worker_options
-module(worker_options_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(CLIENTS, 3).
-define(EVENTS, 5).
-define(SET_UP, -1).    % the setting that after_start makes

suite() -> [{timetrap, infinity}].

all() -> [options_combine || target:kind() =:= hermod].

options_combine(_) ->
    unruly:load_application(),
    ok = logger:set_primary_config(level, critical),
    Seed = list_to_integer(os:getenv("TEST_SEED", "1")),
    Deadline = erlang:monotonic_time(second) + list_to_integer(os:getenv("TEST_SECONDS", "10")),
    ct:pal("seeds ~b to ~b", [Seed, rounds(Seed, Deadline)]).

rounds(Seed, Deadline) ->
    _ = rand:seed(exsss, Seed),
    Kind = pick([nif, typed]),
    Options = options(),
    Events = [pick(events(Options)) || _ <- lists:seq(1, ?EVENTS)],
    {_, Ref} = spawn_monitor(fun() -> play(Kind, Options, Events) end),
    Reason = receive {'DOWN', Ref, _, _, Why} -> Why end,
    ?assertEqual(normal, Reason, {{seed, Seed}, Kind, Options, Events}),
    case erlang:monotonic_time(second) < Deadline of
        true -> rounds(Seed + 1, Deadline);
        false -> Seed
    end.

%% ---- what a seed chooses

pick(Choices) -> lists:nth(rand:uniform(length(Choices)), Choices).

options() ->
    Limit = stateful:megabytes_of_limit() bsl 20,
    Choices = [{size, [none, none, 1, 2, 3]},
               {sandbox, [none, none, [{optional, true}]]},
               {max_memory, [none, none, Limit]},
               {max_calls, [none, none, none, 1, 20, 60]},
               {memory_limit, [none, 8 * Limit]},
               {drain, [none, ?PATIENCE]},
               {replay, [none, [{set, all}], [{{set, 1}, all}]]},
               {after_start, [none, {stateful, value, [set, [?SET_UP]]}]},
               {dependents, [none, none, none, none, [stateful_owner], [stateful_app]]}],
    Chosen = [{Key, Value} || {Key, Values} <- Choices, Value <- [pick(Values)], Value =/= none],
    compatible(maps:from_list(Chosen)).

%% A dependent's own call would use up each new worker.
compatible(Options = #{dependents := _, max_calls := 1}) -> maps:remove(max_calls, Options);
compatible(Options) -> Options.

events(Options) ->
    [crash, restart, load] ++ [set || is_map_key(replay, Options)]
        ++ [leak || is_map_key(max_memory, Options), not is_map_key(max_calls, Options)].

%% ---- what may fail

excuses(crash, Options) -> [{exit_status, 3} | excuses(restart, Options)];
excuses(restart, _) -> [stale_handle];
excuses(stop, _) -> [busy, stopped, not_started, stale_handle];
excuses(leak, Options = #{dependents := _}) -> excuses(restart, Options);
excuses(_, Options = #{max_calls := _, dependents := _}) -> excuses(restart, Options);
excuses(_, #{drain := _}) -> [];
excuses(_, #{max_calls := 1}) -> [stale_handle];
excuses(_, #{max_calls := _, sandbox := _}) -> [stale_handle];
excuses(_, _) -> [].

%% ---- a round

play(Kind, Options, Events) ->
    ?MODULE = ets:new(?MODULE, [named_table, public]),
    %% LeakSanitizer needs ptrace, which the sandbox forbids.
    Env = [{env, [{"ASAN_OPTIONS", "detect_leaks=0"}]} || is_map_key(sandbox, Options)],
    ok = stateful:start(Kind, Env ++ maps:to_list(Options)),
    ets:insert(?MODULE, {settings, [?SET_UP || is_map_key(after_start, Options)]}),
    [stateful_owner:supervise(self()) || is_map_key(dependents, Options)],
    [under_load(Event, Options) || Event <- Events],
    stateful_owner:stop(),
    under_load(stop, Options),
    [await_exit(OsPid) || [OsPid] <- ets:match(?MODULE, {{worker, '$1'}})].

%% Before each event and after it, requests run without the event's excuses.
under_load(Event, Options) ->
    Usual = excuses(load, Options),
    with_clients(Usual, fun() -> ok end),
    with_clients(excuses(Event, Options) ++ Usual, fun() -> happen(Event, Options) end).

with_clients(Excuses, Fun) ->
    Clients = [spawn_opt(fun() -> client(Excuses, 1) end, [link, monitor]) || _ <- lists:seq(1, ?CLIENTS)],
    Fun(),
    [Pid ! finish || {Pid, _} <- Clients],
    [?EXPECT({'DOWN', Ref, _, _, normal}) || {_, Ref} <- Clients].

%% Returns when the event has had all its effects.
happen(load, _) ->
    ok;
happen(set, Options) ->
    Value = erlang:unique_integer([positive, monotonic]),
    ok = insist(set, [Value], {ok, ok}, Options),
    ets:insert(?MODULE, {settings, [Value | ets:lookup_element(?MODULE, settings, 2)]});
happen(crash, Options) ->
    replacing(any, Options, fun() -> insist(quit, [3], {error, {exit_status, 3}}, Options) end);
happen(leak, Options) ->
    replacing(any, Options, fun() -> stateful:value(leak, [stateful:megabytes_of_limit()]) end);
happen(restart, Options) ->
    replacing(all, Options, fun stateful:restart/0);
happen(stop, _) ->
    stateful:stop().

insist(Function, Arguments, Expected, Options) ->
    case {stateful:call(Function, Arguments), Options} of
        {{error, restarting}, #{max_calls := _}} -> insist(Function, Arguments, Expected, Options);
        {Result, _} -> ?assertEqual(Expected, Result)
    end.

replacing(AnyOrAll, Options, Fun) ->
    Old = ready_workers(),
    Fun(),
    target:wait(fun() -> lists:AnyOrAll(fun(OsPid) -> not unruly:runs(OsPid) end, Old) end),
    [target:wait(fun owner_works/0) || is_map_key(dependents, Options)].

ready_workers() ->
    target:wait(fun() -> put(workers, os_pids()), not lists:member(undefined, get(workers)) end),
    erase(workers).

os_pids() ->
    case stateful:info() of
        #{programs := []} -> [undefined];
        #{programs := Workers} -> [OsPid || #{os_pid := OsPid} <- Workers]
    end.

owner_works() ->
    case stateful_owner:document() of
        {ok, Document} -> stateful:call(touch, [Document]) =:= {ok, ok};
        {error, _} -> false
    end.

await_exit(OsPid) -> target:wait(fun() -> not unruly:runs(OsPid) end).

%% ---- requests

%% The pause keeps the load light.
client(Excuses, Number) ->
    try
        request(Number rem 2)
    catch
        throw:Reason -> ?assert(lists:member(Reason, Excuses), {failed, Reason, excuses, Excuses})
    end,
    receive finish when Number > 1 -> ok after 2 -> client(Excuses, Number + 1) end.

request(0) ->
    checked_worker([]);
request(1) ->
    Document = succeed(open, []),
    ?assertEqual(checked_worker([Document]), checked_worker([Document])).

checked_worker(Documents) ->
    Expected = ets:lookup_element(?MODULE, settings, 2),
    [OsPid | Settings] = succeed(state, [Documents]),
    ets:insert(?MODULE, {{worker, OsPid}}),
    ?assertEqual([], Expected -- Settings, not_set_up),
    OsPid.

succeed(Function, Arguments) ->
    case stateful:call(Function, Arguments) of
        {ok, Value} -> Value;
        {error, Reason} -> throw(Reason)
    end.
