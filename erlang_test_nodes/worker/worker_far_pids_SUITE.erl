%% A worker reaches the processes of other nodes through its VM.
%% Each case has two nodes of its own: the near one runs the workers, the far one the receivers.
-module(worker_far_pids_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(MAX_UNREAD, 1000000).

-spec all() -> [atom()].
all() ->
    case target:kind() of
        hermod -> [functions, sandbox, servers, frozen_node];
        beam -> []
    end.

-spec functions(list()) -> ok.
functions(_) -> on_near_node(try_functions).

-spec try_functions() -> ok.
try_functions() ->
    Far = start([{size, 2}]),
    sends_everywhere(Far),
    Reader = reader(Far),
    Numbers = lists:seq(1, 100),
    [call(count, [Reader, Number, Number, none]) || Number <- Numbers],
    expect_numbers(Reader, 100),
    call(count, [Reader, 1, 300, padding()]), % 30 times max_unread
    expect_numbers(Reader, 300),
    Near = node(),
    erpc:call(Far, fun() -> [progress_comes_first(Near) || _ <- Numbers] end),
    true = disconnect_node(Far),
    await(fun() -> couriers() =:= [] end),
    call(tell_all, [[Reader], connects_again]),
    ?EXPECT({Reader, connects_again}).

-spec sends_everywhere(node()) -> ok.
sends_everywhere(Far) ->
    Readers = [First | _] = [reader(Node) || Node <- [Far, Far, node(), Far]],
    call(tell_all, [Readers, {hello, First}]),
    [?EXPECT({Reader, {hello, First}}) || Reader <- Readers],
    Chosen = reader(Far),
    call(tell_chosen, [hermod_callbacks:callback(fun(_) -> Chosen end), chosen]),
    ?EXPECT({Chosen, chosen}),
    call(post, [First, posted]),
    ?EXPECT({First, posted}).

-spec progress_comes_first(node()) -> ok.
progress_comes_first(Near) ->
    erpc:call(Near, ?MODULE, call, [tell_all, [[self()], progress]]),
    receive progress -> ok after 0 -> error(result_came_first) end.

-spec sandbox(list()) -> ok | {skip, string()}.
sandbox(Config) ->
    case worker_sandbox_SUITE:init_per_suite(Config) of
        {skip, _} = Skip -> Skip;
        _ -> on_near_node(try_sandbox)
    end.

-spec try_sandbox() -> ok.
try_sandbox() ->
    Far = start([{sandbox, true}, worker_sandbox_SUITE:environment([])]),
    sends_everywhere(Far),
    Reader = reader(Far),
    ?assertEqual({error, forbidden}, unruly:call(tell_neighbour, [Reader])),
    unruly:logged("which it was not given"),
    ?assertEqual({error, forbidden}, unruly:call(tell_all, [[Reader], {'$gen_cast', stop}])),
    Given = hermod_given:new(),
    hermod_given:add(hermod_given:keys(Reader), Given),
    hermod_given:add(hermod_given:keys([make_ref() || _ <- lists:seq(1, 100001)]), Given),
    ?assert(hermod_given:has(Reader, Given)).

-spec servers(list()) -> ok.
servers(_) -> on_near_node(try_servers).

-spec try_servers() -> ok.
try_servers() ->
    Far = start([{servers, [far_server]}]),
    act(observe, self()),
    watches(Far),
    calls_back(Far),
    Server = whereis(far_server),
    Linked = reader(Far),
    act(link, Linked),
    await(fun() -> info(Linked, links) =:= [Server] end),
    Large = binary:copy(padding(), 100),
    ?assert(Large =:= erpc:call(Far, gen_server, call, [Server, {stop, Large}, ?PATIENCE])),
    ?EXPECT({Linked, {'EXIT', Server, shutdown}}),
    await(fun() -> is_pid(whereis(far_server)) end),
    act(monitor, Linked),
    await(fun() -> info(Linked, monitored_by) =/= [] end),
    unruly:stop(),
    await(fun() -> info(Linked, monitored_by) =:= [] end).

-spec watches(node()) -> ok.
watches(Far) ->
    Reader = reader(Far),
    Relations = fun() -> info(Reader, links) ++ info(Reader, monitored_by) end,
    lists:foreach(fun({Actions, Count}) ->
        [act(Action, Reader) || Action <- Actions],
        await(fun() -> length(Relations()) =:= Count end)
    end, [{[monitor, link], 2}, {[demonitor, unlink], 0}, {[monitor, link], 2}]),
    act(exit, Reader, kill),
    ?EXPECT({seen, {'DOWN', _, process, Reader, killed}}),
    ?EXPECT({seen, {'EXIT', Reader, killed}}),
    act(monitor, Reader),
    ?EXPECT({seen, {'DOWN', _, process, Reader, noproc}}).

-spec calls_back(node()) -> ok.
calls_back(Far) ->
    Near = node(),
    Reader = reader(Far),
    act(call, Reader, question),
    From = ?EXPECT({Reader, {'$gen_call', Caller, question}}, Caller),
    erpc:call(Far, gen_server, reply, [From, answer]),
    ?EXPECT({seen, answer}),
    register(far_observer, self()),
    erpc:call(Far, fun() ->
        Reply = gen_server:call({far_server, Near}, {name, [self()], by_name}, ?PATIENCE),
        ?assertEqual({0, self()}, Reply)
    end),
    ?EXPECT(by_name),
    act(rpc, Reader),
    ?EXPECT({seen, Near}),
    act(explicit_rpc, Reader),
    ?EXPECT({seen, failed}).

-spec frozen_node(list()) -> ok.
frozen_node(_) -> on_near_node(try_frozen_node).

-spec try_frozen_node() -> ok.
try_frozen_node() ->
    Far = start([{servers, [far_server]}]),
    act(observe, self()),
    Reader = reader(Far),
    OsPid = erpc:call(Far, os, getpid, []),
    Sender = while_frozen(OsPid, fun() ->
        Flooding = flood(Reader),
        hermod_courier:flush_unless_silent(Far), % returns when the node has read nothing for two seconds
        Flooding
    end),
    expect_numbers(Reader, 1000),
    ?EXPECT({'DOWN', Sender, _, _, normal}),
    call(tell_all, [[Reader], thawed]),
    ?EXPECT({Reader, thawed}),
    act(monitor, Reader),
    act(link, Reader),
    await(fun() -> info(Reader, links) =/= [] end),
    while_frozen(OsPid, fun() ->
        Blocked = flood(Reader),
        os:cmd("kill -KILL " ++ OsPid),
        ?EXPECT({'DOWN', Blocked, _, _, normal})
    end),
    ?EXPECT({seen, {'DOWN', _, process, Reader, noconnection}}),
    ?EXPECT({seen, {'EXIT', Reader, noconnection}}),
    await(fun() -> couriers() =:= [] end).

-spec while_frozen(string(), fun(() -> term())) -> term().
while_frozen(OsPid, Fun) ->
    os:cmd("kill -STOP " ++ OsPid),
    try Fun() after os:cmd("kill -CONT " ++ OsPid) end.

%% Begins to send 100 MB, of which the VM takes little. Returns a monitor of the waiting caller.
-spec flood(pid()) -> reference().
flood(Reader) ->
    Before = erlang:memory(total),
    {_, Monitor} = spawn_monitor(fun() -> call(count, [Reader, 1, 1000, padding()]) end),
    await(fun() -> hermod_courier:backlog(node(Reader)) >= ?MAX_UNREAD end),
    await(fun() -> erlang:memory(total) - Before < 20 * ?MAX_UNREAD end),
    Monitor.

%% ---- nodes and receivers

-spec node_flags() -> [string()].
node_flags() ->
    ["-setcookie", "far_pids", "-connect_all", "false",
     "-kernel", "inet_dist_use_interface", "{127,0,0,1}",
     "+sbwt", "none", "+sbwtdcpu", "none", "+sbwtdio", "none"].

-spec on_near_node(atom()) -> ok.
on_near_node(Function) ->
    Flags = ["-sname", target:unique("near") ++ "@localhost" | node_flags()],
    case unruly:in_own_vm(?MODULE, Function, Flags) of
        {0, _} -> ok;
        {Status, Output} -> ct:pal("~ts", [Output]), error({exit_status, Status})
    end.

%% Starts the child and the far node.
-spec start(list()) -> node().
start(Options) ->
    Library = target:fixture("far.so"),
    unruly:start([{load, Library}, {max_unread, ?MAX_UNREAD} | Options]),
    Flags = ["+S", "2", "-pa", os:getenv("TEST_EBIN") | node_flags()],
    {ok, _, Far} = peer:start(#{name => peer:random_name(), host => "localhost", args => Flags,
                                connection => standard_io, wait_boot => ?PATIENCE}),
    Far.

-spec call(atom(), [term()]) -> {ok, ok}.
call(Function, Arguments) -> {ok, ok} = unruly:call(Function, Arguments, ?PATIENCE).

-spec act(atom(), pid()) -> {0, pid()}.
act(Action, Pid) -> act(Action, Pid, []).

-spec act(atom(), pid(), term()) -> {0, pid()}.
act(Action, Pid, Value) -> {0, _} = gen_server:call(far_server, {Action, [Pid], Value}, ?PATIENCE).

%% Starts a process that reports its messages to the caller.
-spec reader(node()) -> pid().
reader(Node) ->
    Test = self(),
    Reader = spawn(Node, fun() ->
        process_flag(trap_exit, true),
        Test ! {self(), ready},
        report_to(Test)
    end),
    ?EXPECT({Reader, ready}, Reader).

-spec report_to(pid()) -> no_return().
report_to(Test) ->
    receive
        {Number, _} when is_integer(Number) -> Test ! {self(), Number};
        Message -> Test ! {self(), Message}
    end,
    report_to(Test).

-spec expect_numbers(pid(), pos_integer()) -> ok.
expect_numbers(Reader, Last) ->
    Numbers = lists:seq(1, Last),
    ?assertEqual(Numbers, [?EXPECT({Reader, Number}, Number) || _ <- Numbers]).

-spec padding() -> binary().
padding() -> binary:copy(<<"x">>, 100000).

-spec info(pid(), atom()) -> term().
info(Pid, Item) ->
    {Item, Value} = erpc:call(node(Pid), erlang, process_info, [Pid, Item]),
    Value.

-spec couriers() -> [pid()].
couriers() ->
    Call = {initial_call, {hermod_courier, init, 2}},
    [Pid || Pid <- processes(), process_info(Pid, initial_call) =:= Call].

-spec await(fun(() -> boolean())) -> ok.
await(Holds) -> await(Holds, ?PATIENCE div 5).

-spec await(fun(() -> boolean()), non_neg_integer()) -> ok.
await(Holds, Tries) ->
    case Holds() of
        true -> ok;
        false when Tries =:= 0 -> error({never_held, Holds});
        false -> timer:sleep(5), await(Holds, Tries - 1)
    end.
