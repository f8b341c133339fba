%% Random supervision trees with Elixir's default limits survive each way in which a worker ends.
%% No supervisor exits, every child serves again, and a package's defaults follow the strategy.
%% docs/howto/recover.md lists the trees that are left out. To run more seeds:
%%
%%     TEST_SEED=1000 TEST_ROUNDS=200 ./run hermod worker_trees
-module(worker_trees_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(WAYS, [crash, timeout, typed_hang, memory_limit, max_memory, restart, reload, stop_child, kill_child]).
-define(SERVER, tree_server).
-define(SHORT_MS, 100).

suite() -> [{timetrap, {minutes, rounds()}}].

all() -> [Case || target:kind() =:= hermod, Case <- ?WAYS ++ grace_cases() ++ state_cases()].

grace_cases() ->
    [an_error_waits_for_the_kill, an_error_waits_for_the_return, a_dependents_timeout_waits,
     a_setting_waits, a_stream_waits, a_streams_timeout_waits, listed_by_module, listed_as_an_agent,
     opened_in_start_link, under_a_listed_supervisor, in_an_application, an_unlisted_sibling_waits,
     another_workers_return_ends_no_wait, other_callers_do_not_wait, a_polite_function_restarts_nothing,
     a_dependent_that_rescues_still_replies, a_dependent_restarts_its_workers].

state_cases() ->
    [each_strategy_starts_each_part_once, two_supervisors_keep_their_order, a_second_hang_keeps_the_order,
     linked_sessions_recover, a_nested_table_restarts_with_its_database, a_failed_start_is_repeated,
     a_part_sees_the_next_set_up].

init_per_suite(Config) ->
    unruly:load_application(),
    Config.
end_per_suite(_) -> ok.

end_per_testcase(_, _) ->
    _ = application:stop(grace_app),
    _ = [catch gen_server:stop(Pid) || Pid <- [get(top)], is_pid(Pid)],
    stateful:stop().

crash(_) -> check_seeds(crash).
timeout(_) -> check_seeds(timeout).
typed_hang(_) -> check_seeds(typed_hang).
memory_limit(_) -> check_seeds(memory_limit).
max_memory(_) -> check_seeds(max_memory).
restart(_) -> check_seeds(restart).
reload(_) -> check_seeds(reload).
stop_child(_) -> check_seeds(stop_child).
kill_child(_) -> check_seeds(kill_child).

rounds() -> list_to_integer(os:getenv("TEST_ROUNDS", "9")).

check_seeds(Way) ->
    process_flag(trap_exit, true),
    First = list_to_integer(os:getenv("TEST_SEED", "1")),
    Count = case Way of
        timeout -> max(3, rounds() div 3); % each takes seconds
        typed_hang -> max(2, rounds() div 4);
        _ -> rounds()
    end,
    ?assertEqual([], lists:append([check(Way, Seed) || Seed <- lists:seq(First, First + Count - 1)])).

check(Way, Seed) ->
    _ = rand:seed(exsss, {Seed, erlang:phash2(Way), 0}),
    Plan = plan(Way, element(1 + Seed rem 3, {default, module, names})),
    Top = start(Plan),
    try
        Before = processes_of(Top),
        prepare(Plan),
        end_worker(Plan, Top),
        verify(Plan, Top, Before),
        []
    catch
        Class:Why:Stack -> [{seed, Seed, Plan, Class, Why, Stack}]
    after
        exit(Top, shutdown),
        target:wait(fun() -> not is_process_alive(Top) end),
        stateful:stop()
    end.

%% ---- a random tree

pick(List) -> lists:nth(rand:uniform(length(List)), List).

strategy() -> pick([one_for_one, rest_for_one, one_for_all]).

plan(typed_hang, default) -> % only NIF packages have defaults
    plan(typed_hang, names);
plan(Way, Dependents) ->
    Kind = if
        Way =:= reload; Way =:= timeout -> nif;
        Way =:= stop_child; Way =:= typed_hang -> typed;
        true -> pick([nif, typed])
    end,
    Counts = pick([[1], [4], [5], [1, 4]]),
    IsOneGroup = length(Counts) =:= 1 andalso (Dependents =/= names orelse Counts =:= [1]),
    Groups = [group(Index, Count, Way, IsOneGroup) || {Index, Count} <- lists:enumerate(Counts)],
    #{way => Way, kind => Kind, dependents => Dependents, strategy => strategy(), groups => Groups}.

group(Index, Count, Way, IsOneGroup) ->
    Name = fun(Text) -> list_to_atom(lists:concat([tree_, Index, "_", Text])) end,
    Traps = pick([true, false]),
    IsPlanned = Way =:= restart orelse Way =:= max_memory,
    Restarts = [permanent | [transient || not Traps, not IsPlanned]],
    Client = pick([none, waits] ++ [calls_in_init || IsOneGroup, _ <- [1, 2]]),
    #{name => Name(supervisor), strategy => strategy(), traps => Traps,
      servers => [{Name(Number), pick([permanent, transient])} || Number <- lists:seq(1, Count)],
      clients => [{Name(client), Client, pick(Restarts)} || Client =/= none],
      bystander => {Name(bystander), pick([first, last])}}.

servers(#{groups := Groups}) -> [Name || #{servers := Servers} <- Groups, {Name, _} <- Servers].

start(Plan = #{kind := Kind, dependents := Dependents, groups := Groups}) ->
    Options = limits(Plan) ++ case Dependents of
        default -> [];
        module -> [{dependents, [{module, ?SERVER}]}];
        names -> [{dependents, servers(Plan)}]
    end,
    Defaults = [?SERVER || Dependents =:= default],
    Child = case Kind of
        nif -> stateful:make_known(Defaults), ok = stateful:start(nif, Options), [];
        typed -> [#{id => child, start => {stateful, start_link, [Options, Defaults]}}]
    end,
    Supervisors = [#{id => Name, start => {?MODULE, supervise, [Strategy, children(Group)]}, type => supervisor}
                   || Group = #{name := Name, strategy := Strategy} <- Groups],
    {ok, Top} = supervise(map_get(strategy, Plan), Child ++ Supervisors),
    Top.

limits(#{way := timeout}) -> [{timeout, 2000}];
limits(#{way := typed_hang}) -> [{grace, 500}];
limits(#{way := memory_limit}) -> [{memory_limit, stateful:megabytes_of_limit() bsl 20}];
limits(#{way := max_memory}) -> [{max_memory, stateful:megabytes_of_limit() bsl 20}, {drain, 50}];
limits(#{}) -> [].

children(#{servers := Servers = [{First, _} | _], traps := Traps, clients := Clients, bystander := {Other, Place}}) ->
    Spec = fun(Name, Module, Argument, Restart) ->
        #{id => Name, start => {gen_server, start_link, [{local, Name}, Module, Argument, []]}, restart => Restart}
    end,
    Bystander = Spec(Other, ?MODULE, waits, permanent),
    [Bystander || Place =:= first]
        ++ [Spec(Name, ?SERVER, Traps, Restart) || {Name, Restart} <- Servers]
        ++ [Spec(Name, ?MODULE, if How =:= waits -> waits; true -> {calls, First} end, Restart)
            || {Name, How, Restart} <- Clients]
        ++ [Bystander || Place =:= last].

supervise(Strategy, Children) -> supervisor:start_link(?MODULE, {supervisor, Strategy, Children}).

%% The supervisors, and the clients
init({supervisor, Strategy, Children}) -> {ok, {#{strategy => Strategy, intensity => 3, period => 5}, Children}};
init({patient, Children}) -> {ok, {#{intensity => 10}, Children}};
init({strict, Child}) -> {ok, {#{intensity => 0}, [Child]}};
init({calls, Server}) -> {ok, gen_server:call(Server, os_pid, infinity)};
init({part, Start}) -> {ok, Start()};
init(waits) -> {ok, none}.

handle_call(ping, _, State) -> {reply, pong, State};
handle_call({run, Fun}, _, State) -> {reply, Fun(), State}.

handle_cast({wait_for, Server, Test}, State) -> {noreply, gen_server:call(Server, {keep, Test}, infinity), State}.

terminate(_, {report_to, Test}) -> Test ! terminated;
terminate(_, _) -> ok.

%% ---- the end of the worker

prepare(#{groups := Groups}) ->
    [begin
         gen_server:cast(Client, {wait_for, Server, self()}),
         ?EXPECT(is_kept)
     end || #{clients := [{Client, _, _}], servers := [{Server, _} | _]} <- Groups].

hang_servers(Plan) ->
    Paths = [{Server, stateful:new_path()} || Server <- servers(Plan)],
    [gen_server:cast(Server, {hang, Path}) || {Server, Path} <- Paths],
    target:wait(fun() -> lists:any(fun({_, Path}) -> filelib:is_file(Path) end, Paths) end).

end_worker(Plan = #{way := crash}, _) ->
    OsPid = stateful:os_pid(),
    hang_servers(Plan),
    os:cmd("kill -9 " ++ integer_to_list(OsPid));
end_worker(Plan = #{way := timeout}, _) ->
    hang_servers(Plan);
end_worker(Plan = #{way := typed_hang}, _) ->
    OsPid = stateful:os_pid(),
    Path = stateful:new_path(),
    gen_server:cast(hd(servers(Plan)), {hang, Path, 2000}),
    target:wait(fun() -> filelib:is_file(Path) end),
    target:wait(fun() ->
        [spawn(fun() -> answers(Server, os_pid) end) || Server <- servers(Plan)],
        not unruly:runs(OsPid)
    end);
end_worker(#{way := Way}, _) when Way =:= memory_limit; Way =:= max_memory ->
    stateful:call(leak, [2 * stateful:megabytes_of_limit()]);
end_worker(#{way := restart}, _) ->
    stateful:restart();
end_worker(#{way := reload}, _) ->
    ok = stateful:reload();
end_worker(#{way := stop_child}, Top) ->
    ok = supervisor:terminate_child(Top, child),
    {ok, _} = supervisor:restart_child(Top, child);
end_worker(#{way := kill_child, kind := Kind}, _) ->
    Monitor = monitor(process, hermod_children:where(stateful:name())),
    exit(hermod_children:where(stateful:name()), kill),
    ?EXPECT({'DOWN', Monitor, _, _, _}),
    Kind =:= nif andalso stateful:os_pid(). % the next call starts a NIF library's pool again

%% ---- what has to hold afterwards

processes_of(Supervisor) ->
    Children = supervisor:which_children(Supervisor),
    maps:from_list([{Id, Pid} || {Id, Pid, _, _} <- Children]
                   ++ [Entry || {_, Pid, supervisor, _} <- Children, Entry <- maps:to_list(processes_of(Pid))]).

verify(Plan = #{groups := Groups, dependents := Dependents}, Top, Before) ->
    IsNew = fun(Name) -> not lists:member(whereis(Name), [undefined, map_get(Name, Before)]) end,
    await(Top, fun() -> lists:all(IsNew, servers(Plan)) end),
    await(Top, fun() -> lists:all(fun(Name) -> answers(Name, os_pid) end, servers(Plan)) end),
    Others = [Name || #{clients := Clients, bystander := Bystander} <- Groups,
                      Child <- [Bystander | Clients], Name <- [element(1, Child)]],
    await(Top, fun() -> lists:all(fun(Name) -> answers(Name, ping) end, Others) end),
    case Plan of
        #{way := kill_child, kind := typed, strategy := Strategy} when Strategy =/= one_for_one ->
            ok; % OTP itself restarts the whole tree
        #{} ->
            Supervisors = [Name || #{name := Name} <- Groups],
            ?assertEqual(maps:with(Supervisors, Before), maps:with(Supervisors, processes_of(Top))),
            [?assertEqual({Name, Own =:= one_for_all orelse {Own, Place} =:= {rest_for_one, last}}, {Name, IsNew(Name)})
             || Dependents =:= default, #{strategy := Own, bystander := {Name, Place}} <- Groups]
    end.

await(Top, Fact) -> target:wait(fun() -> ?assert(is_process_alive(Top)), Fact() end).

answers(Name, Request) ->
    try gen_server:call(Name, Request, ?PATIENCE) of _ -> true catch exit:_ -> false end.

%% ---- a dependent gets no error while a cancelled call has its grace period
%%
%% Here that period lasts until the test kills the worker, or lets the function return.

%% The wait is longer than the second for which the gate holds other errors.
an_error_waits_for_the_kill(_) ->
    Hang = start_server(grace_server, init),
    hang(Hang),
    hold(grace_server, fun touch/0),
    receive {answered, Early} -> ct:fail({did_not_wait, Early}) after 1500 -> ok end,
    recover_server(Hang).

an_error_waits_for_the_return(_) ->
    Hang = #{path := Path, document := Document, os_pid := OsPid} = start_server(grace_server, init),
    Server = whereis(grace_server),
    hang(Hang),
    hold(grace_server, fun() -> hermod:call(stateful, starts, [], ?SHORT_MS) end),
    ok = file:delete(Path),
    ?EXPECT({answered, {error, busy}}),
    ?assertEqual({OsPid, Server}, {stateful:os_pid(Document), whereis(grace_server)}).

a_dependents_timeout_waits(_) ->
    Hang = #{path := Path} = start_server(grace_server, init),
    hold(grace_server, fun() -> {ok, _} = once_started(fun() -> hermod:call(stateful, wait, [Path], ?SHORT_MS) end) end),
    target:wait(fun() -> filelib:is_file(Path) end),
    recover_server(Hang).

a_streams_timeout_waits(_) ->
    Hang = #{path := Path} = start_server(grace_server, init),
    hold(grace_server, fun() -> {ok, _} = once_started(fun() -> read_stream(Path) end) end),
    target:wait(fun() -> filelib:is_file(Path) end),
    recover_server(Hang).

a_setting_waits(_) -> crash_in_hang(grace_server, init, fun() -> {ok, _} = hermod:call(stateful, set, [1], ?SHORT_MS) end).
a_stream_waits(_) -> crash_in_hang(grace_server, init, fun() -> {ok, _} = read_stream(stateful:new_path()) end).
listed_by_module(_) -> crash_in_hang({module, grace_server}, init, fun touch/0).
listed_as_an_agent(_) -> crash_in_hang({module, ?SERVER}, agent, fun touch/0).
opened_in_start_link(_) -> crash_in_hang(grace_server, start_link, fun touch/0).
under_a_listed_supervisor(_) -> crash_in_hang(grace_supervisor, init, fun touch/0).

crash_in_hang(Dependent, Place, Request) ->
    Hang = start_server(Dependent, Place),
    hang(Hang),
    hold(grace_server, Request),
    recover_server(Hang).

in_an_application(_) ->
    Hang = start_library([grace_app]),
    ok = application:load({application, grace_app, [{mod, {grace_server, [grace_server:child_spec(init, opener())]}}]}),
    ok = application:start(grace_app),
    {ok, _} = next_opening(),
    hang(Hang),
    hold(grace_server, fun touch/0),
    kill_worker(Hang),
    %% The application's supervisor may restart the server before it stops. Those starts are refused.
    ?assertMatch({ok, _}, ?EXPECT({opened, Result} when Result =/= {error, restarting}, Result)),
    target:wait(fun serves/0),
    %% The server answers before the application counts as started. Until then, application:stop/1 does nothing.
    target:wait(fun() -> lists:keymember(grace_app, 1, application:which_applications()) end).

%% Its crash would restart the dependent.
an_unlisted_sibling_waits(_) ->
    Hang = start_library([grace_server]),
    Sibling = #{id => sibling, start => {gen_server, start_link, [{local, sibling}, ?MODULE, waits, []]}},
    start_tree(one_for_all, [grace_server:child_spec(init, opener()), Sibling]),
    hang(Hang),
    hold(sibling, fun() -> hermod:call(stateful, starts, [], ?SHORT_MS) end),
    recover_server(Hang).

another_workers_return_ends_no_wait(_) ->
    Hang = start_library([grace_server], [{size, 2}]),
    start_tree(one_for_one, [grace_server:child_spec(init, opener())]),
    Other = #{path => stateful:new_path()},
    lists:foreach(fun hang/1, [Hang, Other]),
    hold(grace_server, fun() -> hermod:call(stateful, starts, [], ?SHORT_MS) end),
    ok = file:delete(map_get(path, Other)),
    _ = stateful:os_pid(),
    receive {answered, Early} -> ct:fail({did_not_wait, Early}) after ?SHORT_MS -> ok end,
    ok = file:delete(map_get(path, Hang)),
    ?EXPECT({answered, {error, busy}}).

other_callers_do_not_wait(_) ->
    Hang = #{path := Path} = start_server(grace_server, init),
    Test = self(),
    spawn_link(fun() ->
        Timeout = once_started(fun() -> hermod:call(stateful, wait, [Path], ?SHORT_MS) end),
        Test ! {errors, [Timeout, hermod:call(stateful, starts, [], ?SHORT_MS)]}
    end),
    ?EXPECT({errors, [{error, timeout}, {error, busy}]}),
    target:wait(fun() -> filelib:is_file(Path) end),
    recover_server(Hang).

a_polite_function_restarts_nothing(_) ->
    #{document := Document, os_pid := OsPid} = start_server(grace_server, init),
    Server = whereis(grace_server),
    Request = fun() -> once_started(fun() -> hermod:call(stateful, until_cancelled, [], ?SHORT_MS) end) end,
    ?assertEqual({error, timeout}, gen_server:call(grace_server, {run, Request}, ?PATIENCE)),
    ?assertEqual({OsPid, Server}, {stateful:os_pid(Document), whereis(grace_server)}).

%% Here the grace period ends by itself.
a_dependent_that_rescues_still_replies(_) ->
    #{path := Path} = start_library([grace_server], [{grace, ?SHORT_MS}]),
    start_tree(one_for_one, [grace_server:child_spec(init, opener())]),
    [begin
         ?assertEqual({error, timeout}, gen_server:call(grace_server, {run, fun() -> once_started(Request) end}, ?PATIENCE)),
         ?assertMatch({ok, _}, next_opening()),
         await(get(top), fun serves/0)
     end || Request <- [fun() -> hermod:call(stateful, wait, [Path], ?SHORT_MS) end, fun() -> read_stream(Path) end]].

%% If it waited for the new workers, its supervisor would kill it.
a_dependent_restarts_its_workers(_) ->
    #{os_pid := OsPid} = start_library([engine]),
    Test = self(),
    Start = fun() -> process_flag(trap_exit, true), stateful:os_pid(), {report_to, Test} end,
    start_parts([[#{id => engine, start => {gen_server, start_link, [{local, engine}, ?MODULE, {part, Start}, []]}}]]),
    ?assertEqual(ok, gen_server:call(engine, {run, fun stateful:restart/0}, ?PATIENCE)),
    ?EXPECT(terminated),
    target:wait(fun() -> stateful:os_pid() =/= OsPid end).

start_library(Dependents) -> start_library(Dependents, []).

start_library(Dependents, Options) ->
    process_flag(trap_exit, true),
    ok = stateful:start(typed, [{dependents, Dependents}, {grace, 2 * ?PATIENCE}, {replay, [{set, all}]} | Options]),
    Document = stateful:value(open, []),
    #{path => stateful:new_path(), os_pid => stateful:os_pid(Document), document => Document}.

start_server(Dependent, Place) ->
    Hang = start_library([Dependent]),
    start_tree(one_for_one, [grace_server:child_spec(Place, opener())]),
    Hang.

%% The top supervisor allows no restart.
start_tree(Strategy, Children) ->
    Inner = #{id => inner, start => {grace_server, supervise, [Strategy, Children]}, type => supervisor},
    {ok, Top} = supervisor:start_link(?MODULE, {strict, Inner}),
    put(top, Top),
    {ok, _} = next_opening(),
    stateful:search_dependents().

opener() ->
    Test = self(),
    fun() ->
        Result = stateful:call(open, []),
        Test ! {opened, Result},
        {ok, Document} = Result,
        Document
    end.

next_opening() -> ?EXPECT({opened, Result}, Result).

%% A stranger's call hangs, and is cancelled.
hang(#{path := Path}) ->
    {Caller, Monitor} = spawn_monitor(stateful, call, [wait, [Path]]),
    target:wait(fun() -> filelib:is_file(Path) end),
    exit(Caller, kill),
    ?EXPECT({'DOWN', Monitor, _, _, _}),
    stateful:info().

%% Lets the server run a request, and returns when the gate holds its error. The reply arrives as {answered, Reply}.
hold(Server, Request) ->
    Test = self(),
    Before = held(),
    spawn(fun() -> Test ! {answered, catch gen_server:call(Server, {run, Request}, infinity)} end),
    target:wait(fun() -> held() > Before end).

held() ->
    length([Pid || Pid <- processes(), {_, Stack} <- [process_info(Pid, current_stacktrace)], lists:keymember(hermod_gate, 1, Stack)]).

touch() -> {ok, _} = hermod:call(stateful, starts, [], ?SHORT_MS).

read_stream(Path) ->
    {ok, Stream} = hermod:stream(stateful, wait_in_stream, [Path], ?SHORT_MS),
    hermod:next(Stream).

%% On a busy machine, a short timeout can be over before the call starts.
once_started(Call) ->
    case Call() of
        {error, busy} -> once_started(Call);
        Result -> Result
    end.

%% The server starts once, on the next worker.
recover_server(Hang) ->
    kill_worker(Hang),
    ?assertMatch({ok, _}, next_opening()),
    target:wait(fun serves/0),
    ?assertEqual([], [Result || {opened, Result} <- given:mailbox()]).

%% Returns when Hermod has stopped the dependents.
kill_worker(#{os_pid := OsPid, path := Path}) ->
    os:cmd("kill -9 " ++ integer_to_list(OsPid)),
    ok = file:delete(Path),
    target:wait(fun() -> stateful:os_pid() =/= OsPid end),
    #{loss := Loss} = hermod_children:find(stateful),
    target:wait(fun() -> not ets:member(Loss, lost) end).

serves() -> answers(grace_server, {touch, ?PATIENCE}).

%% ---- the same with a library that has state
%%
%% The library counts the starts of each part in each worker. A part's init/1 may take a file lock,
%% which a second start would find taken.

each_strategy_starts_each_part_once(_) ->
    [begin
         Hang = start_library([engine, session, last]),
         start_parts(Strategy, [[engine(), needy_session(), part(last, 2, fun(_) -> ok end)]]),
         ?assertEqual({Strategy, Crashing, [1, 1, 1, 0]}, {Strategy, Crashing, recover(Hang, Crashing)}),
         ?assertEqual([1, 1, 1, 0], sys:get_state(last)),
         ok = gen_server:stop(get(top)),
         stateful:stop()
     end || Strategy <- [one_for_one, rest_for_one, one_for_all], Crashing <- [[engine], [session], [last, session, engine]]].

two_supervisors_keep_their_order(_) ->
    Hang = start_library([engine, session]),
    start_parts([[engine()], [needy_session()]]),
    ?assertEqual([1, 1, 0, 0], recover(Hang, [session, engine])).

a_second_hang_keeps_the_order(_) ->
    Hang = start_library([engine, session]),
    start_parts([[engine(), needy_session()]]),
    ?assertEqual([1, 1, 0, 0], recover(Hang, [engine])),
    ?assertEqual([1, 1, 0, 0], recover(Hang#{os_pid := stateful:os_pid()}, [session])).

linked_sessions_recover(_) ->
    Hang = start_library([engine, session, last]),
    LinkTo = fun(Name) -> fun(_) -> link(whereis(Name)) end end,
    start_parts([[engine(), part(session, 1, LinkTo(engine)), part(last, 2, LinkTo(session))]]),
    ?assertEqual([1, 1, 1, 0], recover(Hang, [engine])).

%% The table can be created once for each start of its database.
a_nested_table_restarts_with_its_database(_) ->
    Hang = start_library([engine, session, last]),
    Table = part(last, 2, fun([_, Databases, Tables | _]) -> true = Tables =< Databases end),
    start_parts(rest_for_one, [[engine(), session(), #{id => {nested}, start => {?MODULE, supervise, [one_for_one, [Table]]}, type => supervisor}]]),
    ?assertEqual([1, 1, 1, 0], recover(Hang, [engine])).

%% The supervisor alone would give up after three attempts.
a_failed_start_is_repeated(_) ->
    Hang = #{os_pid := First} = start_library([engine]),
    start_parts([[part(engine, 0, fun([Attempt | _]) -> true = Attempt > 4 orelse stateful:os_pid() =:= First end)]]),
    ?assertEqual([5, 0, 0, 0], recover(Hang, [engine])).

%% Before its first call, init/1 reads what the worker's set-up has stored.
a_part_sees_the_next_set_up(_) ->
    Hang = start_library([engine], [{after_start, {?MODULE, store_document, []}}]),
    Start = fun() -> Document = persistent_term:get(?MODULE), stateful:value(start_part, [0]), Document end,
    start_parts([[#{id => engine, start => {gen_server, start_link, [{local, engine}, ?MODULE, {part, Start}, []]}}]]),
    ?assertEqual([1, 0, 0, 0], recover(Hang, [engine])),
    ?assertEqual({ok, ok}, stateful:call(touch, [sys:get_state(engine)])).

store_document() -> persistent_term:put(?MODULE, stateful:value(open, [])).

engine() -> part(engine, 0, fun(_) -> ok end).
session() -> part(session, 1, fun(_) -> ok end).
needy_session() -> part(session, 1, fun([Engines | _]) -> true = Engines > 0 end).

%% The server keeps the counts that it saw at its start.
part(Name, Index, Check) ->
    Start = fun() -> Starts = stateful:value(start_part, [Index]), Check(Starts), Starts end,
    #{id => Name, start => {gen_server, start_link, [{local, Name}, ?MODULE, {part, Start}, []]}}.

%% Each group has a supervisor of its own, which must not exit.
start_parts(Groups) -> start_parts(one_for_one, Groups).

start_parts(Strategy, Groups) ->
    Supervisors = [#{id => Index, start => {?MODULE, supervise, [Strategy, Group]}, type => supervisor, restart => temporary}
                   || {Index, Group} <- lists:enumerate(Groups)],
    {ok, Top} = supervise(one_for_one, Supervisors),
    put(top, Top),
    stateful:search_dependents().

%% These parts have a request during a hang, and crash on its error. Returns the counts of the next worker, when Hermod has restarted all.
recover(Hang, Parts) ->
    Before = processes_of(get(top)),
    hang(Hang),
    [hold(Part, fun touch/0) || Part <- Parts],
    kill_worker(Hang),
    Supervisors = maps:filter(fun(Id, _) -> is_integer(Id) end, Before),
    target:wait(fun() ->
        ?assertEqual(Supervisors, maps:filter(fun(_, Pid) -> is_process_alive(Pid) end, Supervisors)),
        lists:all(fun(Name) -> answers(Name, ping) end, [Name || Name <- maps:keys(Before), is_atom(Name)])
    end),
    stateful:value(starts, []).
