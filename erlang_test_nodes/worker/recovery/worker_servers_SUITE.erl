%% A C server fails as a gen_server does. Each supervision tree gets the same event twice: with the
%% server `feed' in Erlang, and in C. This module is the callback module of all processes in the tree.
-module(worker_servers_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(CRASH, {shutdown, {exit_status, 3}}).
-define(CLIENTS, [monitoring, linking, polling, device]).

all() -> [Case || target:kind() =:= hermod, Case <- cases()].

cases() ->
    [trees_survive_a_crash, trees_survive_a_stop, trees_survive_a_restart, a_tree_survives_max_memory,
     the_gap_keeps_messages_in_order, the_wait_is_bounded, a_stop_ends_the_wait,
     a_killed_child_ends_the_wait, failed_starts_end_the_wait, a_supervisor_stops_a_waiting_proxy,
     the_server_has_one_pid, a_function_follows_the_casts_of_the_gap, the_pid_of_the_set_up_stays,
     a_subscriber_restarts_after_the_set_up, a_set_up_reuses_names, other_names_stay_until_the_exit,
     a_longer_timeout_covers_a_slow_set_up, a_timeout_of_zero_waits_for_nothing, the_timeout_is_finite,
     a_proxy_of_an_older_release_works, a_link_precedes_the_reply, a_suspended_proxy_delays_nobody,
     a_replacement_loses_no_cast, a_busy_worker_holds_up_no_restart, a_failed_restart_is_repeated,
     a_restart_waits_for_terminate, a_slow_set_up_loses_no_cast, a_stop_finishes_a_restart,
     a_large_last_message_arrives, files_are_flushed_before_that_wait].

init_per_suite(Config) ->
    unruly:load_application(),
    Config.
end_per_suite(_) -> ok.

init_per_testcase(_, Config) ->
    process_flag(trap_exit, true),
    Config.

end_per_testcase(_, _) ->
    logger:remove_handler(?MODULE),
    [gen_server:stop(Name) || Name <- [tree, native], whereis(Name) =/= undefined].

%% ---- the tree

options(More) -> with_default_wait([{successor_timeout, 10 * ?PATIENCE} | More]).

with_default_wait(More) ->
    Library = target:fixture("feed.so"),
    [{name, native}, {load, Library}, {servers, [feed]}, {start_timeout, 10 * ?PATIENCE} | More].

server(erlang) -> #{id => feed, start => {gen_server, start_link, [{local, feed}, ?MODULE, feed, []]}};
server({c, Options}) -> #{id => feed, start => {hermod, start_link, [options(Options)]}}.

client(device) -> #{id => device, start => {gen_server, call, [feed, start_link, infinity]}};
client(Kind) -> #{id => Kind, start => {gen_server, start_link, [{local, Kind}, ?MODULE, Kind, []]}}.

init({tree, Flags, Children}) -> {ok, {Flags, Children}};
init({device, Owner}) -> {ok, link(Owner)};
init(feed) -> {ok, none};
init(Client) ->
    0 = gen_server:call(feed, digits, infinity),
    case Client of
        monitoring -> monitor(process, feed);
        linking -> link(whereis(feed));
        polling -> self() ! poll
    end,
    {ok, whereis(feed)}.

handle_call(start_link, {Owner, _}, State) -> {reply, gen_server:start(?MODULE, {device, Owner}, []), State};
handle_call(digits, _, State) -> {reply, 0, State}.

handle_cast(Event, State) -> {stop, {shutdown, Event}, State}.

handle_info({'DOWN', _, _, _, Reason}, State) ->
    {stop, Reason, State};
handle_info(poll, State) ->
    gen_server:call(feed, digits, infinity),
    erlang:send_after(1, self(), poll),
    {noreply, State}.

%% ---- the comparison

trees_survive_a_crash(_) -> compare(crash).
trees_survive_a_stop(_) -> compare(stop).
trees_survive_a_restart(_) -> compare(restart).

a_tree_survives_max_memory(_) ->
    [survive(Server, one_for_one, grow) || Server <- [erlang, {c, [{max_memory, 150 bsl 20}]}]].

compare(Event) ->
    [survive(Server, Strategy, Event) || Strategy <- [one_for_one, rest_for_one, one_for_all],
                                         Server <- [erlang, {c, []}]],
    survive({c, [{dependents, [monitoring]}]}, one_for_one, Event).

%% A client's exit can overtake that of a gen_server. So each child may need two restarts, and on a
%% busy machine the oracle itself can lose a tree. The C server gets no second attempt.
survive(erlang, Strategy, Event) ->
    try run_tree(erlang, Strategy, Event) catch exit:_ -> run_tree(erlang, Strategy, Event) end;
survive(Server, Strategy, Event) ->
    run_tree(Server, Strategy, Event).

run_tree(Server, Strategy, Event) ->
    ct:log("~p", [{Server, Strategy, Event}]),
    Children = [server(Server) | lists:map(fun client/1, ?CLIENTS)],
    Flags = #{strategy => Strategy, intensity => 2 * length(Children), period => 3600},
    {ok, Tree} = supervisor:start_link({local, tree}, ?MODULE, {tree, Flags, Children}),
    Old = whereis(feed),
    case {Server, Event} of
        {{c, _}, restart} -> hermod:restart(native);
        _ -> gen_server:cast(feed, Event)
    end,
    until(fun() -> has_recovered(Tree, Old) end),
    ok = gen_server:stop(Tree).

has_recovered(Tree, Old) ->
    Children = supervisor:which_children(Tree),
    try
        [_ | _] = [sys:get_state(Pid) || {Id, Pid, _, _} <- Children, Id =/= feed],
        New = whereis(feed),
        New =/= Old andalso [sys:get_state(monitoring), sys:get_state(linking)] =:= [New, New]
    catch
        exit:_ -> false
    end.

until(Fact) -> until(Fact, ?PATIENCE div 5).

until(Fact, Tries) when Tries > 0 -> Fact() orelse begin timer:sleep(5), until(Fact, Tries - 1) end.

%% ---- the gap

%% The set-up of each worker after the first runs the test's steps, until it gets a verdict.
set_up(Test, Starts) ->
    case atomics:add_get(Starts, 1, 1) of
        1 -> ok;
        _ -> Test ! {setting_up, self()}, run_steps()
    end.

run_steps() ->
    receive
        {'$gen_call', From, Step} -> gen_server:reply(From, Step()), run_steps();
        {verdict, Verdict} -> ok = Verdict
    end.

in_set_up(SetUp, Step) -> gen_server:call(SetUp, Step, ?PATIENCE).

after_start() -> {after_start, {?MODULE, set_up, [self(), atomics:new(1, [])]}}.

call(Function) ->
    {ok, Result} = hermod:call(native, Function, [], ?PATIENCE),
    Result.

%% Returns the process that sets the successor up.
crash() ->
    gen_server:cast(feed, crash),
    ?EXPECT({setting_up, Pid}, Pid).

open_gap() -> open_gap(options([])).

%% Crashes the worker in a call, and returns while its successor is in the set-up.
open_gap(Options) ->
    {ok, _} = hermod:start_link([after_start() | Options]),
    {ok, Device} = gen_server:call(feed, start_link, infinity),
    Pending = gen_server:send_request(feed, crash),
    #{pending => Pending, device => Device, set_up => ?EXPECT({setting_up, Pid}, Pid)}.

response(Request) ->
    case gen_server:receive_response(Request, ?PATIENCE) of
        {error, {Reason, _}} -> Reason;
        Other -> Other
    end.

the_gap_keeps_messages_in_order(_) ->
    #{pending := Pending, set_up := SetUp} = open_gap(),
    [gen_server:cast(feed, {append, Digit}) || Digit <- [1, 2, 3]],
    Call = gen_server:send_request(feed, digits),
    Monitor = monitor(process, feed),
    ?assertEqual(timeout, gen_server:wait_response(Pending, 0)),
    SetUp ! {verdict, ok},
    ?assertEqual({?CRASH, {reply, 123}}, {response(Pending), response(Call)}),
    gen_server:cast(feed, stop),
    ?EXPECT({'DOWN', Monitor, _, _, {shutdown, unplugged}}).

expect_no_successor(Event) -> expect_no_successor(open_gap(), Event).

expect_no_successor(Gap = #{pending := Pending, device := Device}, Event) ->
    Call = gen_server:send_request(feed, digits),
    Event(Gap),
    ?assertEqual({?CRASH, noproc}, {response(Pending), response(Call)}),
    ?EXPECT({'EXIT', Device, ?CRASH}),
    ?assertEqual(undefined, whereis(feed)).

the_wait_is_bounded(_) ->
    ok = logger:add_handler(?MODULE, ?MODULE, #{config => self()}),
    Gap = #{set_up := SetUp} = open_gap(with_default_wait([])),
    expect_no_successor(Gap, fun(_) -> gen_server:cast(feed, {append, 1}) end),
    await_log("feed has not restarted within successor_timeout (2000 ms)"),
    SetUp ! {verdict, ok},
    until(fun() -> is_pid(whereis(feed)) end),
    ?assertEqual(0, gen_server:call(feed, digits, infinity)).

log(Event, #{config := Test}) -> Test ! {log, logger_formatter:format(Event, #{})}.

await_log(Text) -> string:find(?EXPECT({log, Line}, Line), Text) =/= nomatch orelse await_log(Text).

a_longer_timeout_covers_a_slow_set_up(_) ->
    #{pending := Pending, set_up := SetUp} = open_gap(),
    Call = gen_server:send_request(feed, digits),
    ?assertEqual(timeout, gen_server:wait_response(Pending, 2100)),
    SetUp ! {verdict, ok},
    ?assertEqual({?CRASH, {reply, 0}}, {response(Pending), response(Call)}).

a_timeout_of_zero_waits_for_nothing(_) ->
    #{set_up := SetUp, device := Device} = open_gap(with_default_wait([{successor_timeout, 0}])),
    ?assertEqual(undefined, whereis(feed)),
    ?EXPECT({'EXIT', Device, ?CRASH}),
    SetUp ! {verdict, ok},
    until(fun() -> is_pid(whereis(feed)) end).

the_timeout_is_finite(_) ->
    ?assertError(badarg, hermod:start_link(with_default_wait([{successor_timeout, infinity}]))).

a_stop_ends_the_wait(_) -> expect_no_successor(fun(_) -> gen_server:stop(native) end).

a_killed_child_ends_the_wait(_) ->
    expect_no_successor(fun(_) -> exit(whereis(native), kill) end),
    {ok, _} = hermod:start_link(options([])),
    ?assertEqual(0, gen_server:call(feed, digits, infinity)).

failed_starts_end_the_wait(_) ->
    expect_no_successor(fun(#{set_up := SetUp}) -> fail_starts(SetUp, monitor(process, feed)) end).

fail_starts(SetUp, Monitor) ->
    SetUp ! {verdict, error},
    receive
        {'DOWN', Monitor, _, _, _} -> ok;
        {setting_up, Next} -> fail_starts(Next, Monitor)
    end.

a_supervisor_stops_a_waiting_proxy(_) ->
    #{device := Device} = open_gap(),
    exit(Device, shutdown),
    ?EXPECT({'EXIT', Device, ?CRASH}).

%% ---- planned replacements

%% Casts keep coming until the successor has answered some.
a_replacement_loses_no_cast(_) ->
    [begin
         {ok, _} = hermod:start_link(options([{shutdown, 5 * ?PATIENCE} | Options])),
         Old = whereis(feed),
         Replace(),
         echo_until_replaced(Old, 1),
         ok = gen_server:stop(native)
     end || {Options, Replace} <- [{[], fun() -> spawn_link(hermod, restart, [native]) end},
                                   {[{max_memory, 150 bsl 20}], fun() -> gen_server:cast(feed, grow) end}]].

echo_until_replaced(Old, First) ->
    IsReplaced = not is_process_alive(Old),
    Numbers = lists:seq(First, First + 99),
    [gen_server:cast(feed, {echo, self(), Number}) || Number <- Numbers],
    ?assertEqual(Numbers, [?EXPECT({echo, Number}, Number) || _ <- Numbers]),
    IsReplaced orelse echo_until_replaced(Old, First + 100).

%% A function outlasts the restart, and still returns its result. A handler that hangs is killed.
a_busy_worker_holds_up_no_restart(_) ->
    Test = self(),
    ok = logger:add_handler(?MODULE, unruly, #{config => Test}),
    InFunction = fun(Gate) -> spawn_link(fun() -> Test ! {waited, hermod:call(native, wait, [Gate], infinity)} end) end,
    restart_beside(InFunction, [{shutdown, 500}]),
    ?EXPECT({waited, {ok, ok}}),
    ?assertMatch([_], [Text || {logged, Text} <- given:mailbox(), string:find(Text, "terminate runs after") =/= nomatch]),
    restart_beside(fun(Gate) -> gen_server:cast(feed, {wait, Gate}) end, [{shutdown, 500}]),
    target:wait(fun() -> [Text || {logged, Text} <- given:mailbox(), string:find(Text, "terminate may not have run") =/= nomatch] =/= [] end).

restart_beside(Occupy, Options) ->
    {ok, _} = hermod:start_link(with_default_wait(Options)),
    Gate = stateful:new_path(),
    gen_server:cast(feed, {append, 1}),
    1 = gen_server:call(feed, digits, ?PATIENCE),
    Occupy(Gate),
    target:wait(fun() -> filelib:is_file(Gate) end),
    ok = hermod:restart(native),
    gen_server:cast(feed, {append, 2}),
    ?assertEqual({2, 2}, {gen_server:call(feed, digits, ?PATIENCE), call(get_digits)}),
    ok = file:delete(Gate),
    ok = gen_server:stop(native).

%% The successor's init may load what terminate saves.
a_restart_waits_for_terminate(_) ->
    {ok, _} = hermod:start_link(with_default_wait([{successor_timeout, 50}, {shutdown, 5 * ?PATIENCE}])),
    Gate = stateful:new_path(),
    #{programs := [#{os_pid := Old}]} = hermod:info(native),
    gen_server:cast(feed, {wait_in_terminate, Gate}),
    {_, Monitor} = spawn_monitor(fun() -> exit(hermod:restart(native)) end),
    target:wait(fun() -> filelib:is_file(Gate) end),
    gen_server:cast(feed, {append, 2}),
    timer:sleep(200), % beyond successor_timeout
    ?assertMatch(#{programs := [#{os_pid := Old}], draining := []}, hermod:info(native)),
    ok = file:delete(Gate),
    ?EXPECT({'DOWN', Monitor, _, _, ok}),
    ?assertEqual(2, gen_server:call(feed, digits, ?PATIENCE)).

a_slow_set_up_loses_no_cast(_) ->
    [begin
         {ok, _} = hermod:start_link(with_default_wait([{successor_timeout, 50}, after_start() | Options])),
         Replace(),
         SetUp = ?EXPECT({setting_up, Pid}, Pid),
         gen_server:cast(feed, {append, 1}),
         timer:sleep(200), % beyond successor_timeout
         gen_server:cast(feed, {append, 2}),
         SetUp ! {verdict, ok},
         ?assertEqual(12, gen_server:call(feed, digits, ?PATIENCE)),
         ok = gen_server:stop(native)
     end || {Options, Replace} <- [{[], fun() -> spawn(hermod, restart, [native]) end},
                                   {[{max_memory, 150 bsl 20}], fun() -> gen_server:cast(feed, grow) end}]].

a_stop_finishes_a_restart(_) ->
    ok = logger:add_handler(?MODULE, unruly, #{config => self()}),
    [begin
         {ok, Pool} = hermod:start_link(with_default_wait([{shutdown, Ms}, after_start()])),
         spawn(hermod, restart, [native]),
         SetUp = ?EXPECT({setting_up, Pid}, Pid),
         gen_server:cast(feed, {echo, self(), 1}),
         spawn(gen_server, stop, [Pool]),
         _ = [SetUp ! {verdict, ok} || IsInTime, target:wait(fun() -> element(1, sys:get_state(Pool)) =:= replacing end)],
         given:gone(Pool),
         case IsInTime of
             true -> ?EXPECT({echo, 1});
             false -> ?EXPECT({logged, <<"native: 1 casts to the server feed are dropped", _/binary>>})
         end
     end || {Ms, IsInTime} <- [{?PATIENCE, true}, {300, false}]].

%% After the failure, messages wait only for successor_timeout.
a_failed_restart_is_repeated(_) ->
    [begin
         {ok, _} = hermod:start_link(with_default_wait([{successor_timeout, Ms}, after_start()])),
         {_, Monitor} = spawn_monitor(fun() -> exit(hermod:restart(native)) end),
         First = ?EXPECT({setting_up, Pid}, Pid),
         gen_server:cast(feed, {append, 1}),
         First ! {verdict, error},
         ?EXPECT({'DOWN', Monitor, _, _, {error, load_failed}}),
         Second = ?EXPECT({setting_up, Next}, Next),
         target:wait(fun() -> is_pid(whereis(feed)) =:= (Digits =:= 1) end),
         Second ! {verdict, ok},
         target:wait(fun() -> is_pid(whereis(feed)) end),
         ?assertEqual(Digits, gen_server:call(feed, digits, ?PATIENCE)),
         ok = gen_server:stop(native)
     end || {Ms, Digits} <- [{10 * ?PATIENCE, 1}, {50, 0}]].

%% ---- pids and names

%% In the second round, the proxy that exits is a former relay.
the_server_has_one_pid(_) ->
    {ok, _} = hermod:start_link(options([after_start()])),
    [begin
         Monitor = monitor(process, feed),
         SetUp = crash(),
         Pid = whereis(feed),
         gen_server:cast(Pid, {append, 1}),
         SetUp ! {verdict, ok},
         ?EXPECT({'DOWN', Monitor, _, _, ?CRASH}),
         [gen_server:cast(To, {append, Digit}) || {To, Digit} <- [{Pid, 2}, {feed, 3}]],
         ?assertEqual({Pid, Pid}, {gen_server:call(feed, self, infinity), whereis(feed)}),
         ?assertEqual(123, gen_server:call(feed, digits, infinity))
     end || _ <- [1, 2]].

%% The function may run when the server's time slice ends, with or without a restart. So the casts after the first leave the number as it is.
a_function_follows_the_casts_of_the_gap(_) ->
    {ok, _} = hermod:start_link(options([after_start()])),
    [begin
         SetUp = crash(),
         [gen_server:cast(feed, {append, Digit}) || Digit <- [1 | lists:duplicate(2000, -9)]],
         SetUp ! {verdict, ok},
         ?assertEqual(1, call(get_digits))
     end || _ <- [1, 2, 3]].

the_pid_of_the_set_up_stays(_) ->
    #{pending := Pending, set_up := SetUp} = open_gap(),
    Relay = whereis(feed),
    gen_server:cast(feed, {append, 1}),
    Pid = in_set_up(SetUp, fun() -> call(get_server) end),
    SetUp ! {verdict, ok},
    ?CRASH = response(Pending),
    ?assertEqual({Pid, Pid}, {whereis(feed), gen_server:call(feed, self, infinity)}),
    ?assertEqual(1, gen_server:call(Relay, digits, infinity)).

%% So the set-up can ask the supervisor, and the subscriber's first call needs no long timeout.
a_subscriber_restarts_after_the_set_up(_) ->
    Children = [server({c, [after_start()]}), client(monitoring), client(linking), client(device)],
    {ok, Tree} = supervisor:start_link({local, tree}, ?MODULE, {tree, #{intensity => 3}, Children}),
    Old = whereis(feed),
    Before = supervisor:which_children(Tree),
    SetUp = crash(),
    ?assertEqual(Before, in_set_up(SetUp, fun() -> call(open_device), supervisor:which_children(Tree) end)),
    SetUp ! {verdict, ok},
    until(fun() -> has_recovered(Tree, Old) end).

%% In the second round, a relay is linked to the server's old proxy.
a_set_up_reuses_names(_) ->
    {ok, _} = hermod:start_link(options([after_start()])),
    restart_with(fun register_names/0),
    [begin
         Old = whereis(device),
         Monitor = monitor(process, Old),
         SetUp = crash(),
         ?assertEqual(Old, in_set_up(SetUp, fun() -> call(get_digits), whereis(device) end)),
         New = in_set_up(SetUp, fun register_names/0),
         ?assert(is_process_alive(Old)),
         SetUp ! {verdict, ok},
         ?EXPECT({'DOWN', Monitor, _, _, ?CRASH}),
         ?assertEqual(New, {whereis(device), global:whereis_name(feed)})
     end || _ <- [1, 2]].

restart_with(Fun) ->
    Monitor = monitor(process, feed),
    SetUp = crash(),
    in_set_up(SetUp, Fun),
    SetUp ! {verdict, ok},
    ?EXPECT({'DOWN', Monitor, _, _, ?CRASH}).

register_names() ->
    {Device, Server} = {call(open_device), call(get_server)},
    register(device, Device),
    yes = global:register_name(feed, Server),
    {Device, Server}.

%% Their owners may send to these names until the exits arrive.
other_names_stay_until_the_exit(_) ->
    {ok, _} = hermod:start_link(options([after_start()])),
    restart_with(fun() -> register(linked_device, call(open_device)) end),
    link(whereis(linked_device)),
    register(own_device, call(open_device)),
    yes = global:register_name(own_feed, whereis(feed)),
    Holders = fun() -> {whereis(linked_device), whereis(own_device), global:whereis_name(own_feed)} end,
    Before = Holders(),
    in_set_up(crash(), fun() -> call(open_device) end),
    ?assertEqual(Before, Holders()).

%% ---- proxies

a_proxy_of_an_older_release_works(_) ->
    Proxy = spawn_link(erlang, hibernate, [hermod_proxy, proxy, [self()]]),
    Proxy ! hello,
    ?EXPECT({hermod_proxy, Proxy, {message, hello}}),
    hermod_proxy:stop(Proxy, shutdown),
    ?EXPECT({'EXIT', Proxy, shutdown}).

a_link_precedes_the_reply(_) ->
    {ok, _} = hermod:start_link(options([])),
    [begin
         {ok, Device} = gen_server:call(feed, start_link, infinity),
         exit(Device, kill),
         ?EXPECT({'EXIT', Device, killed})
     end || _ <- lists:seq(1, 200)].

a_suspended_proxy_delays_nobody(_) ->
    Proxy = hermod_proxy:start_link(undefined),
    erlang:suspend_process(Proxy),
    ok = hermod_proxy:link(Proxy, self()),
    erlang:resume_process(Proxy),
    ?EXPECT({hermod_proxy, Proxy, {linked, _}}).

%% ---- the message of `terminate'

%% Returns the path of a file that the server has not flushed.
start_parting(Bytes, Options) ->
    Library = target:fixture("parting.so"),
    Journal = stateful:new_path(),
    {ok, _} = hermod:start_link([{name, native}, {load, Library}, {servers, [parting]}, {env, [{"TEST_JOURNAL", Journal}]},
                                 {start_timeout, ?PATIENCE} | Options]),
    ok = gen_server:call(parting, Bytes, ?PATIENCE),
    Journal.

%% The message does not fit into the socket's buffer.
a_large_last_message_arrives(_) ->
    [begin
         start_parting(1000000, []),
         ok = End(native),
         ?EXPECT({state, <<_:1000000/binary>>}),
         catch gen_server:stop(native)
     end || End <- [fun gen_server:stop/1, fun hermod:restart/1]].

%% The VM reads nothing, so the worker waits. A short `shutdown' would end that wait with a kill.
files_are_flushed_before_that_wait(_) ->
    Journal = start_parting(4000000, [{shutdown, 10 * ?PATIENCE}]),
    Connections = [Pid || Pid <- processes(), proc_lib:translate_initial_call(Pid) =:= {hermod_connection, init, 1}],
    [Socket] = [Link || Pid <- Connections, {links, Links} <- [process_info(Pid, links)], Link <- Links, is_port(Link)],
    _ = sys:get_state(hd(Connections)), % it has handled the reply
    ok = inet:setopts(Socket, [{active, false}]),
    #{programs := [#{os_pid := OsPid}]} = hermod:info(native),
    {_, Monitor} = spawn_monitor(gen_server, stop, [native]),
    target:wait(fun() -> file:read_file(Journal) =:= {ok, <<"recorded">>} end),
    ?assert(unruly:runs(OsPid)),
    ok = inet:setopts(Socket, [{active, true}]),
    ?EXPECT({state, _}),
    ?EXPECT({'DOWN', Monitor, _, _, normal}).
