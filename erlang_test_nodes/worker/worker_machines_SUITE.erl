%% Workers on other machines: two calling nodes and three serving ones, all on loopback.
%% The suite controls them through their standard input, so it is no part of their cluster.
%% If $PREVIOUS_RELEASE names the application hermod of that release, some nodes run it.
-module(worker_machines_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(WEB, 'web@127.0.0.1').
-define(JOBS, 'jobs@127.0.0.1').
-define(A, 'a@127.0.0.1').
-define(B, 'b@127.0.0.1').
-define(C, 'c@127.0.0.1').
-define(CALLING, [?WEB, ?JOBS]).
-define(SERVING, [?A, ?B, ?C]).
-define(AT(Node, Body), on(Node, fun() -> Body end)).
-define(UNTIL(Condition), until(??Condition, fun() -> Condition end)).
-define(LONG, 600000).

all() ->
    Previous = [Group || os:getenv("PREVIOUS_RELEASE") =/= false,
                         Group <- [{group, new_calls_old}, {group, old_calls_new}]],
    case {target:kind(), Previous} of
        {hermod, []} -> [{group, defaults}, {group, single_links}];
        {hermod, _} -> Previous;
        {beam, _} -> []
    end.

groups() ->
    Common = [any_free_worker, local_worker_first, handles, killed_callers, streams, callbacks,
              nested_calls, cancelling, named_children, overload, mixed_load, frozen_server,
              frozen_caller, stopping_node, useless_handles, rolling_replacement],
    [{defaults, [], Common ++ [refusals, crash_report, changed_signature, crossed_stop,
                               crossed_restart, killed_child, other_options, declined_offers,
                               backlog, nested_behind_backlog, dropped_objects, slow_stream,
                               busy_stream, unknown_messages, other_version, frozen_neighbour,
                               stale_handle_advice, remote_owner, killed_node]},
     {single_links, [], [cut_off, killed_node]},
     {new_calls_old, [], [dropped_objects | Common]},
     {old_calls_new, [], [dropped_objects | Common]}].

init_per_suite(Config) -> Config.
end_per_suite(_) -> ok.

init_per_group(Group, Config) ->
    persistent_term:put({?MODULE, group}, Group),
    boot_all(),
    Config.

end_per_group(_, _) -> stop_all().

boot_all() -> lists:foreach(fun boot/1, ?CALLING ++ ?SERVING).

stop_all() -> [catch peer:stop(peer(Node)) || Node <- ?CALLING ++ ?SERVING].

init_per_testcase(_, Config) ->
    ok = file:write_file(journal_file(), ""),
    await_cluster(),
    Config.

%% In every case, no call runs twice, and no call or object is left behind.
%% A failed case may leave workers occupied, so the next one gets new nodes.
end_per_testcase(_, Config) ->
    try
        ok = ?config(tc_status, Config),
        Ids = [Id || {Id, _} <- journal()],
        ?assertEqual([], Ids -- lists:usort(Ids)),
        [?AT(Node, ?UNTIL(is_clean())) || Node <- ?SERVING]
    catch
        _:Reason ->
            stop_all(),
            boot_all(),
            case ?config(tc_status, Config) of ok -> {fail, Reason}; _ -> ok end
    end.

is_clean() ->
    Runner = {initial_call, {hermod_cluster_runner, run, 3}},
    Runners = [Pid || Pid <- processes(), process_info(Pid, initial_call) =:= Runner],
    Runners =:= [] andalso hermod_caller:call(ocr, objects, [], default) =:= {ok, 0}.

%% ---- calls

refusals(_) ->
    on(?WEB, fun() ->
        Refused = fun(Options) -> explained(fun() -> hermod:child_spec(options(Options)) end) end,
        contains("cluster: true", Refused([{cluster, false}, {size, 0}])),
        contains("replay", Refused([{replay, [{set, all}]}])),
        contains("servers", Refused([{servers, [one]}])),
        contains("dependents", Refused([{dependents, [one]}])),
        contains("global", Refused([{name, {global, ocr}}])),
        [contains("FLAME", explained(fun() -> hermod:isolate(Name, fun() -> ok end) end))
         || Name <- [ocr, {ocr, ?A}]]
    end),
    ?assertEqual(?A, ?AT(?A, hermod:isolate(ocr, fun() -> call(where, []) end))).

%% A generated Erlang module makes this call. Its error must not advise a refused option.
stale_handle_advice(_) ->
    on(?WEB, fun() ->
        Stale = call({ocr, ?A}, load, [1]),
        signal("KILL", hd(os_pids({ocr, ?A}))),
        ?UNTIL(hermod:call(ocr, count, [Stale]) =:= {error, stale_handle}),
        {'EXIT', {{hermod, stale_handle} = Reason, Stack}} = (catch hermod_generated:call(ocr, app, count, [Stale], [])),
        ?assertEqual(nomatch, string:find(erl_error:format_exception(error, Reason, Stack), "dependents"))
    end).

any_free_worker(_) ->
    Holders = [?AT(Node, occupy(ocr)) || Node <- [?WEB, ?JOBS, ?WEB]],
    ?assertEqual(?SERVING, lists:sort([Node || {Node, _} <- Holders])),
    on(?JOBS, fun() ->
        ?assertEqual({error, busy}, hermod:call(ocr, work, [1, 0], 100)),
        Waiting = async(fun() -> call(where, []) end),
        ?UNTIL(map_get(waiting, hermod:info(ocr)) =:= 1),
        release(lists:keyfind(?B, 1, Holders)),
        ?assertEqual(?B, await(Waiting)),
        lists:foreach(fun release/1, Holders),
        Large = {self(), make_ref(), binary:copy(<<"x">>, 3000000)},
        ?assert(Large =:= call(echo, [Large])),
        ?assertError(badarg, call(load, [text])),
        ok = call(report, [self()]),
        ?assertEqual({messages, [progress, done]}, process_info(self(), messages))
    end),
    ?assertNot(lists:keymember(1, 1, journal())).

local_worker_first(_) ->
    on(?A, fun() ->
        ?assertEqual([?A], lists:usort([call(where, []) || _ <- lists:seq(1, 20)])),
        Here = call(load, [1]),
        Holder = {?A, _} = occupy(ocr),
        There = call(load, [2]),
        ?assertNotEqual(?A, call(home, [There])),
        ?assertEqual({error, different_workers}, hermod:call(ocr, both, [Here, There])),
        Others = [occupy(ocr), occupy(ocr)],
        Waiting = async(fun() -> call(load, [3]) end),
        ?UNTIL(map_get(waiting, hermod:info(ocr)) =:= 1),
        release(Holder),
        ?assertEqual(4, call(both, [Here, await(Waiting)])),
        lists:foreach(fun release/1, Others)
    end).

handles(_) ->
    on(?WEB, fun() ->
        [OnA, Second, OnB] = [call({ocr, Node}, load, [3]) || Node <- [?A, ?A, ?B]],
        await(async(fun() -> call({ocr, ?A}, load, [1]), ok end)),
        ?UNTIL(call({ocr, ?A}, objects, []) =:= 2),
        ?assertEqual([?A, ?B], [call(home, [Handle]) || Handle <- [OnA, OnB]]),
        ?assertEqual(#{key => [OnA]}, call(echo, [#{key => [OnA]}])),
        ?assertEqual(6, call(both, [OnA, Second])),
        ?assertEqual({error, different_workers}, hermod:call(ocr, both, [OnA, OnB])),
        ?assertEqual({error, different_workers}, hermod:call({ocr, ?B}, count, [OnA])),
        Use = fun() -> explained(fun() -> call(count, [OnA]) end) end,
        contains("only on the node that got it", erpc:call(?JOBS, Use)),
        Holder = occupy({ocr, ?A}),
        ?assertEqual({error, busy}, hermod:close(OnA, 0)),
        release(Holder),
        ?assertEqual({error, closed}, hermod:call(ocr, count, [OnA])),
        ?assertEqual([ok, ok], [hermod:close(Handle) || Handle <- [Second, OnB]]),
        ?assertEqual(0, call({ocr, ?A}, objects, [])),
        Holders = [occupy({ocr, Node}) || Node <- [?A, ?B]],
        ?assertEqual(3, call(both, [call(load, [1]), call({ocr, ?C}, load, [2])])),
        lists:foreach(fun release/1, Holders)
    end).

killed_callers(_) ->
    on(?WEB, fun() ->
        Kept = [call({ocr, Node}, load, [1]) || Node <- ?SERVING],
        Loop = fun Loop() -> call(count, [call(load, [1])]), Loop() end,
        lists:foreach(fun(Round) ->
            Callers = [spawn(Loop) || _ <- lists:seq(1, 5)],
            timer:sleep(Round rem 7),
            [exit(Caller, kill) || Caller <- Callers]
        end, lists:seq(1, 30)),
        [?UNTIL(call({ocr, Node}, objects, []) =:= 1) || Node <- ?SERVING],
        ?assertEqual(?SERVING, [call(home, [Document]) || Document <- Kept])
    end).

streams(_) ->
    on(?WEB, fun() ->
        ?assertEqual(lists:seq(1, 1100), items(stream(ocr, pages, [call(load, [1100])]))),
        Endless = stream({ocr, ?A}, up_to, [1 bsl 30]),
        ?assertEqual({ok, 1}, hermod:next(Endless)),
        ?assertEqual({error, reentrant}, hermod:call({ocr, ?A}, where, [])),
        ?assertEqual({error, reentrant}, hermod:next(stream({ocr, ?A}, up_to, [1]))),
        ok = hermod:close_stream(Endless),
        ?assertEqual({ok, 1}, hermod:next(stream({ocr, ?A}, up_to, [1 bsl 30]))), % and dropped
        ?assertEqual(?A, erpc:call(?JOBS, fun() -> call({ocr, ?A}, where, []) end))
    end),
    ?assertEqual([1, 2], ?AT(?A, items(stream(ocr, up_to, [2])))).

callbacks(_) ->
    on(?WEB, fun() ->
        ?assertEqual(self(), inside(ocr, fun erlang:self/0)),
        ?assertThrow(thrown, inside(ocr, fun() -> throw(thrown) end)),
        ?assertEqual(55, call(sum, [hermod:source(lists:seq(1, 10))])),
        Document = call({ocr, ?A}, load, [7]),
        Find = hermod:callback(fun() -> Document end),
        ?assertEqual(7, call({ocr, ?A}, count_found, [Find])),
        ?assertEqual({error, different_workers}, hermod:call({ocr, ?B}, count_found, [Find])),
        ?assertEqual({error, busy}, inside({ocr, ?A}, fun() -> hermod:close(Document) end)),
        ?assertEqual({error, closed}, hermod:call(ocr, count, [Document]))
    end).

nested_calls(_) ->
    on(?WEB, fun() ->
        Where = fun() -> hermod:call(ocr, where, []) end,
        Nest = fun(Fun) -> fun() -> inside(ocr, Fun) end end,
        ?assertMatch({ok, _}, inside(ocr, Nest(Where))),
        ?assertEqual({error, reentrant}, inside(ocr, Nest(Nest(Where)))),
        Server = spawn(fun() -> ?EXPECT({_, From, where}, gen_server:reply(From, Where())) end),
        Indirect = fun() -> gen_server:call(Server, where, ?PATIENCE) end,
        ?assertEqual({error, reentrant}, inside(ocr, Nest(Nest(Indirect)))),
        Test = self(),
        Together = fun() -> Test ! {inside, self()}, ?EXPECT(go), Where() end,
        Callers = [async(Nest(Together)) || _ <- ?SERVING],
        [Pid ! go || Pid <- [?EXPECT({inside, Caller}, Caller) || _ <- Callers]],
        Errors = [Reason || {error, Reason} <- lists:map(fun await/1, Callers)],
        ?assertEqual([reentrant], lists:usort(Errors))
    end).

cancelling(_) ->
    on(?WEB, fun() ->
        Document = call({ocr, ?A}, load, [1]),
        ?UNTIL(hermod:call({ocr, ?A}, work, [new_id(), ?LONG], 200) =:= {error, timeout}),
        release(occupy({ocr, ?A})),
        ?assertEqual(1, call(count, [Document])),
        hermod:close(Document)
    end).

crash_report(_) ->
    on(?A, fun() ->
        ok = logger:add_handler(unruly, unruly, #{config => self()}),
        erpc:call(?WEB, fun() ->
            register(uploader, self()),
            logger:set_process_metadata(#{request_id => <<"r42">>}),
            Document = call({ocr, ?A}, load, [1]),
            [OsPid] = os_pids({ocr, ?A}),
            ?assertEqual({error, {signal, sigabrt}}, hermod:call({ocr, ?A}, crash, [])),
            ?assertEqual({OsPid, ?A}, hermod_crash:take({signal, sigabrt})),
            ?assertEqual({error, stale_handle}, hermod:call(ocr, count, [Document]))
        end),
        unruly:logged("called by <[0-9.]+> \\(uploader\\) on web@127.0.0.1 with request_id r42"),
        logger:remove_handler(unruly)
    end).

%% The process that runs the call on the child's node exits at once, so it must not be the owner.
remote_owner(_) ->
    ?AT(?A, start_child([{name, owned}, {cluster, false}, {replay, [{set, while_alive}]}])),
    on(?WEB, fun() ->
        Test = self(),
        Owner = spawn_link(fun() -> Test ! {set, call({owned, ?A}, set, [5])}, receive stop -> ok end end),
        ?EXPECT({set, ok}),
        AfterRestart = fun() -> ok = hermod:restart({owned, ?A}), call({owned, ?A}, get, []) end,
        ?assertEqual(5, AfterRestart()),
        Owner ! stop,
        ?UNTIL(AfterRestart() =:= 0),
        ok = gen_server:stop({owned, ?A})
    end).

named_children(_) ->
    Lifetime = case lists:member(?A, old_nodes(group())) of true -> last; false -> all end, % 0.14 knows only `last'
    Start = fun(Name) -> start_child([{name, Name}, {cluster, false}, {replay, [{set, Lifetime}]}]) end,
    [?AT(Node, global:sync()) || Node <- [?WEB, ?A]],
    [Pool, _] = [?AT(?A, Start(Name)) || Name <- [{global, named}, named]],
    on(?WEB, fun() ->
        Documents = [call(Name, load, [2])
                     || Name <- [{global, named}, {via, global, named}, Pool]],
        [?assertEqual([1, 2], items(stream(Pool, pages, [Each]))) || Each <- Documents],
        ?assertMatch(#{programs := [#{node := ?A, handles := 3}]}, hermod:info({global, named})),
        ok = hermod:close(hd(Documents)),
        ok = call({named, ?A}, set, [5]),
        [Old] = os_pids({named, ?A}),
        ok = hermod:restart({named, ?A}),
        ?UNTIL(not unruly:runs(Old)),
        ?assertEqual(5, call({named, ?A}, get, [])),
        ?assertEqual(5, erpc:call(?A, fun() -> call({named, ?A}, get, []) end)),
        Stale = call({named, ?A}, load, [1]),
        ok = gen_server:stop({named, ?A}),
        Missing = [{named, ?A}, {init, ?A}, {named, 'none@127.0.0.1'}],
        [?UNTIL(hermod:call(Name, get, []) =:= {error, not_started}) || Name <- Missing],
        [?assertExit({noproc, _}, hermod:info(Name)) || Name <- Missing],
        erpc:call(?A, fun() -> Start(named) end),
        ?assertEqual(0, call({named, ?A}, get, [])),
        ?assertEqual({error, stale_handle}, hermod:call({named, ?A}, count, [Stale])),
        ?assertEqual([{error, stale_handle}, ok, ok, ok], lists:map(fun hermod:close/1, [Stale | Documents])),
        lists:foreach(fun gen_server:stop/1, [Pool, {named, ?A}]),
        Before = os_pids(ocr),
        ok = hermod:restart(ocr),
        ?assertEqual(Before, Before -- os_pids(ocr)),
        ?UNTIL(not lists:any(fun unruly:runs/1, Before))
    end).

overload(_) ->
    Burst = fun(Ids, Ms, Timeout) ->
        Start = fun(Id) -> async(fun() -> {Id, hermod:call(ocr, work, [Id, Ms], Timeout)} end) end,
        ?AT(?WEB, lists:map(fun await/1, lists:map(Start, Ids)))
    end,
    ?assertEqual([], [Id || {Id, {error, _}} <- Burst(lists:seq(1, 60), 10, ?PATIENCE)]),
    Results = Burst(lists:seq(101, 200), 100, 1000),
    Refused = [Id || {Id, {error, busy}} <- Results],
    ?assert(length(Refused) >= 60),
    ?assertEqual([], [Id || {Id, _} <- journal(), lists:member(Id, Refused)]).

%% Callers that name a node do not wait in their own node's queue.
%% Each call waits for about 60 others, which take a tenth of its timeout.
mixed_load(_) ->
    Load = fun(Names) ->
        Work = fun(Name) -> [hermod:call(Name, work, [new_id(), 10], 5000) || _ <- "12345"] end,
        Results = lists:map(fun await/1, [async(fun() -> Work(Name) end) || Name <- Names]),
        [Error || {error, _} = Error <- lists:append(Results)]
    end,
    Named = [{ocr, Node} || Node <- ?SERVING, _ <- lists:seq(1, 4)],
    Loads = [async(fun() -> ?AT(Node, Load(Names)) end)
             || {Node, Names} <- [{?WEB, lists:duplicate(24, ocr)}, {?JOBS, lists:duplicate(24, ocr)},
                                  {?JOBS, Named}]],
    ?assertEqual([[], [], []], lists:map(fun await/1, Loads)).

%% Every node sees the whole backlog, a serving node has only its share, and the callers sleep.
backlog(_) ->
    Holders = [?AT(?WEB, occupy({ocr, Node})) || Node <- ?SERVING],
    Wait = fun() -> [spawn(fun() -> call(work, [new_id(), 0]) end) || _ <- lists:seq(1, 100)] end,
    [Callers, _] = [on(Node, Wait) || Node <- ?CALLING],
    [?AT(Node, ?UNTIL(map_get(waiting, hermod:info(ocr)) =:= 200)) || Node <- [?A | ?CALLING]],
    on(?WEB, fun() ->
        ?assert(map_get(waiting, hermod:info({ocr, ?A})) =< 12),
        Work = fun() -> [process_info(Pid, reductions) || Pid <- Callers] end,
        Before = Work(),
        timer:sleep(350),
        ?assert(length(Work() -- Before) =< 6),
        lists:foreach(fun release/1, Holders)
    end),
    ?UNTIL(length(journal()) =:= 203).

nested_behind_backlog(_) ->
    on(?WEB, fun() ->
        Test = self(),
        Nest = fun() -> Test ! inside, ?EXPECT(go), hermod:call(ocr, where, []) end,
        Outer = [async(fun() -> inside(ocr, Nest) end) || _ <- ?SERVING],
        [?EXPECT(inside) || _ <- Outer],
        Backlog = async(fun() -> burst(200) end),
        ?UNTIL(map_get(waiting, hermod:info(ocr)) =:= 200),
        [Pid ! go || {Pid, _} <- Outer],
        Errors = [Reason || {error, Reason} <- lists:map(fun await/1, Outer)],
        ?assertEqual([reentrant], lists:usort(Errors)),
        ?assertMatch([_ | _], await(Backlog))
    end).

%% The holder has a large heap, so it would not collect its garbage by itself.
dropped_objects(_) ->
    Most = fun(Make) ->
        Holder = async(fun() ->
            put(own_data, lists:seq(1, 200000)),
            garbage_collect(),
            lists:max([begin Make(), timer:sleep(15), call({ocr, ?A}, objects, []) end
                       || _ <- lists:seq(1, 60)])
        end),
        Count = await(Holder),
        ?UNTIL(call({ocr, ?A}, objects, []) =:= 0),
        Count
    end,
    Others = [?AT(?JOBS, occupy({ocr, Node})) || Node <- [?B, ?C]],
    Local = ?AT(?A, Most(fun() -> call(picture, []) end)),
    Ways = [fun() -> call(picture, []) end, fun() -> call({ocr, ?A}, picture, []) end,
            fun() -> items(stream({ocr, ?A}, pictures, [])) end],
    [?assertMatch(Count when Count =< 4 * Local andalso Count < 50, ?AT(?WEB, Most(Way)))
     || Way <- Ways],
    ?AT(?JOBS, lists:foreach(fun release/1, Others)),
    ?AT(?A, start_child([{name, replaced}, {max_calls, 1}])),
    on(?WEB, fun() ->
        [Old] = os_pids({replaced, ?A}),
        {Idle, _} = async(fun() -> call({replaced, ?A}, load, [1]), timer:sleep(infinity) end),
        ?UNTIL(not unruly:runs(Old)),
        exit(Idle, kill)
    end),
    ok = ?AT(?A, gen_server:stop(replaced)).

%% A full connection suspends the process that sends the items, while their worker is replaced.
slow_stream(_) ->
    OsPid = ?AT(?WEB, os:getpid()),
    Runner = {initial_call, {hermod_cluster_runner, run, 3}},
    IsHeld = fun(Pid) -> process_info(Pid, [initial_call, status]) =:= [Runner, {status, suspended}] end,
    Read = fun() ->
        Count = (catch length(items(stream({ocr, ?A}, large, [list_to_integer(OsPid)])))),
        receive Test -> Test ! {count, Count} end
    end,
    peer:cast(peer(?WEB), erlang, apply, [fun() -> register(reader, spawn(Read)) end, []]),
    try
        on(?A, fun() ->
            ?UNTIL(lists:any(IsHeld, processes())),
            #{programs := [#{os_pid := Old}]} = hermod_pool:info(ocr),
            ok = hermod_pool:restart(ocr, ?LONG),
            ?UNTIL(lists:any(fun(#{os_pid := New, ready := IsReady}) -> IsReady andalso New =/= Old end,
                             map_get(programs, hermod_pool:info(ocr)))),
            timer:sleep(500) % the pool looks for suspended callers meanwhile
        end)
    after
        signal("CONT", OsPid)
    end,
    ?assertEqual(4, ?AT(?WEB, begin reader ! self(), ?EXPECT({count, Count}, Count) end)).

%% A worker becomes free after the stream's timeout, but before its consumer has the answer.
%% The case injects that timeout, because a real one would also end the wait on the serving node.
busy_stream(_) ->
    Id = new_id(),
    on(?WEB, fun() ->
        Holder = occupy({ocr, ?A}),
        {ok, Stream} = hermod:stream({ocr, ?A}, work_in_stream, [Id], ?LONG),
        {monitored_by, Pids} = process_info(self(), monitored_by),
        [Buffer] = [Pid || Pid <- Pids, {hermod_stream_buffer, _, _} <- [proc_lib:initial_call(Pid)]],
        Free = fun() -> release(Holder), call({ocr, ?A}, where, []) end,
        Delay = fun(_, {in, {_, _, {next, _}}}, _) -> self() ! timeout;
                   (_, Event, _) -> Event =:= {in, timeout} andalso await(async(Free))
                end,
        ok = sys:install(Buffer, {Delay, none}),
        ?assertEqual({error, busy}, hermod:next(Stream))
    end),
    ?assertNot(lists:keymember(Id, 1, journal())).

%% A later version may send these.
unknown_messages(_) ->
    on(?WEB, fun() ->
        Document = call({ocr, ?A}, load, [3]),
        Pool = erpc:call(?A, erlang, whereis, [ocr]),
        #{pid := Client} = hermod_cluster_client:connect(Pool),
        Servers = erpc:call(?A, hermod_registry, match, [{server, Pool, '_'}]),
        Disturb = fun() ->
            Waiting = async(fun() -> call({ocr, ?A}, where, []) end),
            ?UNTIL(map_get(waiting, hermod:info({ocr, ?A})) =:= 1),
            Ids = [Id || Calls <- tuple_to_list(sys:get_state(Client)), is_map(Calls),
                         Id <- maps:keys(Calls), is_integer(Id)],
            ?assertMatch([_, _], Ids),
            [Server ! {client, Message} || Server <- Servers,
                                           Message <- [later | [{call, Id, later} || Id <- Ids]]],
            [Client ! Message || Message <- [later | [{event, Id, {later, 1}} || Id <- Ids]]],
            Waiting
        end,
        ?assertEqual(?A, await(inside({ocr, ?A}, Disturb))),
        ?assertEqual(3, call(count, [Document])),
        hermod:close(Document)
    end).

other_version(_) ->
    on(?WEB, fun() ->
        ok = logger:add_handler(unruly, unruly, #{config => self()}),
        erpc:call(?B, fun() -> pg:join(scope(), {pools, 2}, self()), timer:sleep(100) end),
        unruly:logged("the node 'b@127.0.0.1' has a version of Hermod that cannot take calls"),
        logger:remove_handler(unruly)
    end).

changed_signature(_) ->
    Deploy = fun(Node, Library) ->
        ?AT(Node, begin gen_server:stop(ocr), start_child([{load, library(Library)}]) end),
        await_cluster()
    end,
    Deploy(?JOBS, "machines_next.so"),
    on(?JOBS, fun() ->
        ok = logger:add_handler(unruly, unruly, #{config => self()}),
        ?assertEqual(same, call(echo, [same])),
        register(waiter, spawn(fun() ->
            Version = call(version, []),
            receive From -> From ! {version, Version} end
        end)),
        unruly:logged("lacks version/0 or has another signature"),
        logger:remove_handler(unruly)
    end),
    Deploy(?A, "machines_next.so"),
    ?AT(?JOBS, begin waiter ! self(), ?EXPECT({version, <<"two">>}) end),
    Versions = fun() -> lists:usort([call(version, []) || _ <- lists:seq(1, 20)]) end,
    ?assertEqual([[1], [<<"two">>]], [on(Node, Versions) || Node <- ?CALLING]),
    [Deploy(Node, "machines.so") || Node <- [?JOBS, ?A]].

%% A node without workers needs no library, although it shares the options of the others.
%% A suspended caller lets its offer expire. Only the calls that run count towards max_calls.
declined_offers(_) ->
    ?AT(?A, start_child([{name, counted}, {max_calls, 2}])),
    on(?WEB, fun() ->
        Name = {counted, ?A},
        [First] = os_pids(Name),
        Caller = {Pid, _} = inside(Name, fun() ->
            Waiting = async(fun() -> call(Name, get, []) end),
            ?UNTIL(map_get(waiting, hermod:info(Name)) =:= 1),
            erlang:suspend_process(element(1, Waiting)),
            Waiting
        end),
        IsExpiry = fun(Message) -> element(3, Message) =:= {answer, {error, expired}} end,
        ?UNTIL(lists:any(IsExpiry, element(2, process_info(Pid, messages)))),
        ?assertMatch([#{os_pid := First, calls := 1, ready := true}], workers(Name)),
        call(Name, set, [7]),
        erlang:resume_process(Pid),
        ?assertEqual(0, await(Caller)),
        ?UNTIL(not lists:member(First, os_pids(Name)))
    end),
    ok = ?AT(?A, gen_server:stop(counted)).

other_options(_) ->
    Shared = [{name, other}, {max_calls, 1}, {fork, true}, {ignore_stale, [count]},
              {after_start, {?MODULE, call, [other, set, [9]]}}],
    ?AT(?WEB, start_child([{load, "missing.so"} | Shared])),
    [?AT(Node, start_child([{drain, 0} | Shared])) || Node <- [?A, ?B]],
    [?assertEqual(9, ?AT(Node, call(other, get, []))) || Node <- [?WEB, ?WEB, ?WEB, ?A]],
    ?assertEqual(ok, ?AT(?WEB, call(other, count, [call(other, load, [1])]))),
    ?assertMatch(#{programs := []}, ?AT(?JOBS, hermod:info({other, ?WEB}))),
    [ok = ?AT(Node, gen_server:stop(other)) || Node <- [?WEB, ?A, ?B]].

%% ---- failures

%% A child that has lost its pg scope exits, so its supervisor can start it again.
killed_child(_) ->
    lists:foreach(fun(Victim) ->
        on(?A, fun() ->
            Monitor = given:watch(whereis(ocr)),
            exit(whereis(Victim()), kill),
            ?EXPECT({'DOWN', Monitor, _, _, killed}),
            start_child([])
        end),
        await_cluster(),
        ?AT(?WEB, ?UNTIL(lists:member(?A, burst(6))))
    end, [fun() -> ocr end, fun scope/0]).

scope() -> hd([Name || Name <- registered(), lists:prefix("hermod_cluster ocr", atom_to_list(Name))]).

%% The callback freezes the node, and its large reply then fills the connection.
frozen_server(_) ->
    OsPid = ?AT(?A, os:getpid()),
    Freeze = fun(_) -> signal("STOP", OsPid), put(frozen, true), <<0:30000000/unit:8>> end,
    Try = fun() -> hermod:call({ocr, ?A}, apply, [hermod:callback(Freeze), 0], 500) end,
    try
        on(?WEB, fun() ->
            Document = call({ocr, ?A}, load, [1]),
            ?UNTIL(Try() =:= {error, timeout} andalso get(frozen) =:= true),
            ?assertEqual({error, busy}, hermod:call(ocr, count, [Document], 100)),
            ?assertEqual({error, busy}, hermod:close(Document, 100)),
            {ok, Stream} = hermod:stream({ocr, ?A}, up_to, [1], 100),
            ?assertEqual({error, busy}, hermod:next(Stream)),
            ?assert(lists:member(?A, nodes()))
        end),
        [?assertEqual([], ?AT(Node, burst(20)) -- [?B, ?C]) || Node <- ?CALLING]
    after
        signal("CONT", OsPid)
    end,
    ?assertEqual(?A, ?AT(?WEB, call({ocr, ?A}, where, []))).

%% With 250 ms for each of its calls, the frozen node would keep the worker beyond the timeout.
frozen_caller(_) ->
    Holder = ?AT(?WEB, occupy({ocr, ?A})),
    OsPid = ?AT(?JOBS, os:getpid()),
    ?AT(?JOBS, [spawn(hermod, call, [{ocr, ?A}, work, [Id, 0], ?LONG]) || Id <- lists:seq(1, 150)]),
    ?AT(?WEB, ?UNTIL(map_get(waiting, hermod:info({ocr, ?A})) =:= 150)),
    signal("STOP", OsPid),
    try
        ?assertEqual(?A, ?AT(?WEB, begin release(Holder), call({ocr, ?A}, where, []) end))
    after
        signal("CONT", OsPid)
    end,
    ?UNTIL(length(journal()) =:= 151).

frozen_neighbour(_) ->
    OsPid = ?AT(?JOBS, os:getpid()),
    ?AT(?A, begin gen_server:stop(ocr), start_child([{drain, 100}]) end),
    await_cluster(),
    signal("STOP", OsPid),
    try
        on(?A, fun() ->
            Flood = spawn(fun Flood() -> {nobody, ?JOBS} ! <<0:8000000>>, Flood() end),
            ?UNTIL(process_info(Flood, status) =:= {status, suspended}),
            ok = gen_server:stop(ocr, normal, ?PATIENCE),
            exit(Flood, kill)
        end)
    after
        signal("CONT", OsPid)
    end,
    ?AT(?A, start_child([])).

cut_off(_) ->
    on(?JOBS, fun() ->
        Cut = hermod:callback(fun(_) -> disconnect_node(?A), self() ! called end),
        ?assertEqual({error, disconnected}, hermod:call({ocr, ?A}, apply, [Cut, 0])),
        ?assertEqual({messages, [called]}, process_info(self(), messages)),
        ?UNTIL(net_kernel:connect_node(?A))
    end),
    lose(?A, fun() -> disconnect_node(?A) end),
    ?AT(?JOBS, ?UNTIL(call({ocr, ?A}, objects, []) =:= 0)),
    ?AT(?WEB, ?UNTIL(net_kernel:connect_node(?A))).

killed_node(_) ->
    OsPid = ?AT(?C, os:getpid()),
    lose(?C, fun() -> signal("KILL", OsPid) end),
    boot(?C).

%% Only the call that runs on the node fails. Those in its queue run elsewhere.
lose(Node, Lose) ->
    on(?WEB, fun() ->
        Document = call({ocr, Node}, load, [1]),
        Others = [occupy({ocr, Other}) || Other <- ?SERVING -- [Node]],
        {Node, Running} = occupy(ocr),
        Waiting = async(fun() -> burst(5) end),
        ?UNTIL(map_get(waiting, hermod:info(ocr)) =:= 5),
        ?UNTIL(map_get(waiting, hermod:info({ocr, Node})) > 0),
        Lose(),
        ?assertEqual({error, disconnected}, await(Running)),
        ?assertEqual({error, stale_handle}, hermod:call(ocr, count, [Document])),
        ?assert(lists:all(fun({_, {Pid, _}}) -> is_process_alive(Pid) end, Others)),
        lists:foreach(fun release/1, Others),
        ?assertNot(lists:member(Node, await(Waiting))),
        ?assertEqual({error, stale_handle}, hermod:close(Document))
    end).

stopping_node(_) ->
    on(?WEB, fun() ->
        Document = call({ocr, ?A}, load, [4]),
        Stop = async(fun() -> gen_server:stop({ocr, ?A}) end),
        ?UNTIL(hermod:call({ocr, ?A}, where, []) =:= {error, not_started}),
        ?assertEqual([], burst(10) -- [?B, ?C]),
        ?assertEqual(4, call(count, [Document])),
        ok = await(Stop), % the handle is garbage now
        erpc:call(?A, fun() -> start_child([{drain, 50}]) end),
        Kept = call({ocr, ?A}, load, [4]),
        ok = gen_server:stop({ocr, ?A}),
        ?assertEqual({error, stale_handle}, hermod:call(ocr, count, [Kept]))
    end),
    ?AT(?A, start_child([])).

%% Stale and closed handles don't delay a stop, although their holder keeps them.
useless_handles(_) ->
    on(?WEB, fun() ->
        Stale = call({ocr, ?A}, load, [1]),
        signal("KILL", hd(os_pids({ocr, ?A}))),
        ?UNTIL(hermod:call(ocr, count, [Stale]) =:= {error, stale_handle}),
        Closed = call({ocr, ?A}, load, [1]),
        ok = hermod:close(Closed),
        ok = gen_server:stop({ocr, ?A}, normal, ?PATIENCE),
        [{error, stale_handle} = hermod:call(ocr, count, [Handle]) || Handle <- [Stale, Closed]]
    end),
    ?AT(?A, start_child([])).

%% The calling node has not yet noticed that the child is gone. None of these calls has started.
crossed_stop(_) ->
    on(?WEB, fun() ->
        Document = call({ocr, ?A}, load, [1]),
        Pool = erpc:call(?A, erlang, whereis, [ocr]),
        #{pid := Client, load := Load} = hermod_cluster_client:connect(Pool),
        ok = sys:suspend(Client),
        Begin = fun(Function, Arguments) ->
            async(fun() ->
                hermod_cluster_load:note_free(Load), % the request carries the arguments
                hermod:call({ocr, ?A}, Function, Arguments)
            end)
        end,
        Requests = fun() ->
            {messages, Messages} = process_info(Client, messages),
            length([Id || {_, {request, Id, _, _}} <- Messages])
        end,
        Early = Begin(count, [Document]),
        ?UNTIL(Requests() =:= 1),
        exit(Pool, kill),
        ?UNTIL(not erpc:call(?A, erlang, is_process_alive, [Pool])),
        Late = Begin(where, []),
        ?UNTIL(Requests() =:= 2),
        ok = sys:resume(Client),
        ?assertEqual([{error, stale_handle}, {error, not_started}], [await(Early), await(Late)]),
        ?UNTIL(not is_process_alive(Client))
    end),
    ?AT(?A, start_child([])).

%% The calling node still takes the name for that of the old child.
crossed_restart(_) ->
    on(?WEB, fun() ->
        Old = call({ocr, ?A}, load, [1]),
        Pool = erpc:call(?A, erlang, whereis, [ocr]),
        #{pid := Client} = hermod_cluster_client:connect(Pool),
        unlink_from_registry(Client),
        exit(Pool, kill),
        ?UNTIL(not is_process_alive(Client)),
        erpc:call(?A, fun() -> start_child([]) end),
        ?assertEqual([1], items(stream({ocr, ?A}, up_to, [1]))),
        New = call({ocr, ?A}, load, [2]),
        ?assertEqual({ok, 2}, hermod:call({ocr, ?A}, count, [New])),
        ?assertEqual({error, stale_handle}, hermod:call({ocr, ?A}, count, [Old])),
        hermod_registry ! {'EXIT', Client, shutdown},
        ok
    end).

unlink_from_registry(Client) ->
    sys:replace_state(hermod_registry, fun(State) -> unlink(Client), State end).

rolling_replacement(_) ->
    Users = [{Node, ?AT(Node, spawn(fun() -> use([]) end))} || Node <- ?CALLING ++ ?CALLING],
    lists:foreach(fun(Node) ->
        Monitor = monitor(process, peer(Node)),
        peer:cast(peer(Node), erlang, apply, [fun() -> gen_server:stop(ocr), halt() end, []]),
        ?EXPECT({'DOWN', Monitor, _, _, _}),
        Before = length(journal()),
        boot(Node),
        ?UNTIL(lists:keymember(Node, 2, lists:nthtail(Before, journal())))
    end, ?SERVING),
    [?assertEqual([ok], ?AT(Node, begin User ! self(), ?EXPECT({results, Results}, Results) end))
     || {Node, User} <- Users].

use(Results) ->
    Result = await(async(fun() ->
        Document = call(load, [2]),
        call(work, [new_id(), 60]),
        [1, 2] = items(stream(ocr, pages, [Document])),
        ok
    end)),
    All = ordsets:add_element(Result, Results),
    receive Test -> Test ! {results, All} after 0 -> use(All) end.

%% ---- the nodes

%% Two nodes get their name only after their child has started and has had a call.
boot(Node) ->
    IsLate = lists:member(Node, [?JOBS, ?B]),
    Kernel = ["-kernel", "inet_dist_use_interface", "{127,0,0,1}", "dist_auto_connect", "never",
              "net_ticktime", "600", "net_setuptime", "60"]
        ++ [Word || group() =:= single_links, Word <- ["prevent_overlapping_partitions", "false"]],
    Flags = ["+S", "1", "-start_epmd", "false", "-setcookie", os:getenv("TEST_COOKIE"),
             "-pa", os:getenv("TEST_EBIN") | Kernel],
    Name = atom_to_list(Node),
    ?UNTIL(erl_epmd:port_please(hd(string:split(Name, "@")), {127, 0, 0, 1}) =:= noport),
    Naming = if IsLate -> []; true -> ["-name", Name] end,
    {ok, Peer, _} = peer:start(#{connection => standard_io, args => Flags ++ Naming,
                                 env => [{"MACHINE", Name}], wait_boot => 2 * ?PATIENCE}),
    persistent_term:put({?MODULE, Node}, Peer),
    IsOld = lists:member(Node, old_nodes(group())),
    on(Node, fun() ->
        case IsOld of
            true -> true = code:add_patha(os:getenv("PREVIOUS_RELEASE") ++ "/ebin");
            false -> unruly:load_application()
        end,
        start_child([]),
        [[1] = items(stream(ocr, up_to, [1])) || Node =:= ?B],
        [{ok, _} = net_kernel:start([Node, longnames]) || IsLate],
        lists:foreach(fun net_kernel:connect_node/1, ?CALLING ++ ?SERVING)
    end).

group() -> persistent_term:get({?MODULE, group}).

%% Most cases call from WEB to A.
old_nodes(new_calls_old) -> [?JOBS, ?A];
old_nodes(old_calls_new) -> [?WEB, ?B];
old_nodes(_) -> [].

peer(Node) -> persistent_term:get({?MODULE, Node}).

on(Node, Fun) -> peer:call(peer(Node), erlang, apply, [Fun, []], 3 * ?PATIENCE).

await_cluster() ->
    Ready = fun() -> [Node || #{node := Node, ready := true} <- workers(ocr)] end,
    [?AT(Node, ?UNTIL(lists:sort(Ready()) =:= ?SERVING)) || Node <- [?A | ?CALLING]].

options(Own) ->
    Machine = os:getenv("MACHINE"),
    Size = length([Node || Node <- ?SERVING, atom_to_list(Node) =:= Machine]),
    [{name, ocr}, {load, library("machines.so")}, {cluster, true}, {size, Size}, {busy_wait, false},
     {env, [{"MACHINE", Machine}, {"JOURNAL", journal_file()}]}, {drain, ?LONG},
     {timeout, ?PATIENCE}, {start_timeout, ?PATIENCE}, {grace, ?PATIENCE} | Own].

start_child(Options) ->
    group_leader(whereis(user), self()),
    {ok, Pool} = hermod:start_link(options(Options)),
    unlink(Pool),
    Pool.

library(Name) -> target:fixture(Name).

signal(Name, OsPid) -> "" = os:cmd(lists:concat(["kill -", Name, " ", OsPid])).

journal_file() -> filename:join(target:log_dir(), "journal").

journal() ->
    case file:consult(journal_file()) of
        {ok, Entries} -> Entries;
        {error, {_, _, _}} -> journal() % a line is being written
    end.

%% ---- on a node

call(Function, Arguments) -> call(ocr, Function, Arguments).

call(Name, Function, Arguments) ->
    {ok, Value} = hermod:call(Name, Function, Arguments, ?PATIENCE),
    Value.

inside(Name, Fun) -> call(Name, apply, [hermod:callback(fun(_) -> Fun() end), 0]).

stream(Name, Function, Arguments) ->
    {ok, Stream} = hermod:stream(Name, Function, Arguments),
    Stream.

items(Stream) ->
    case hermod:next(Stream) of
        {ok, Item} -> [Item | items(Stream)];
        done -> []
    end.

workers(Name) -> map_get(programs, hermod:info(Name)).

os_pids(Name) -> [OsPid || #{os_pid := OsPid} <- workers(Name)].

new_id() ->
    Index = string:str(?CALLING ++ ?SERVING, [node()]),
    1000 + 10 * erlang:unique_integer([positive, monotonic]) + Index.

%% Returns the nodes that have run the calls.
burst(Count) ->
    Callers = [async(fun() -> call(work, [new_id(), 0]) end) || _ <- lists:seq(1, Count)],
    Nodes = lists:usort(lists:map(fun await/1, Callers)),
    ?assertEqual([], Nodes -- ?SERVING),
    Nodes.

%% Keeps a worker busy until release/1.
occupy(Name) ->
    Id = new_id(),
    Caller = async(fun() -> hermod:call(Name, work, [Id, ?LONG], infinity) end),
    ?UNTIL(lists:keymember(Id, 1, journal())),
    {proplists:get_value(Id, journal()), Caller}.

release({_, {Pid, _}}) -> exit(Pid, kill).

async(Fun) -> spawn_monitor(fun() -> exit(catch Fun()) end).

await({_, Monitor}) -> ?EXPECT({'DOWN', Monitor, _, _, Result}, Result).

until(Text, Test) -> until(Text, Test, erlang:monotonic_time(millisecond) + ?PATIENCE).

until(Text, Test, Deadline) ->
    case {Test(), erlang:monotonic_time(millisecond) < Deadline} of
        {true, _} -> ok;
        {false, true} -> timer:sleep(20), until(Text, Test, Deadline);
        {false, false} -> error({never, node(), Text})
    end.

explained(Fun) ->
    try Fun() of
        Value -> error({not_refused, Value})
    catch
        error:badarg:Stack -> maps:values(hermod:format_error(badarg, Stack))
    end.

contains(Part, Text) -> ?assertNotEqual({nomatch, Text}, {string:find(Text, Part), Text}).
