%% What a stop drops and logs, and what hm_finish_at_stop adds. stop_oracle_SUITE has the usual work.
%% c_src/finisher.c lists the pieces of work.
%% A stop is quick if terminate has run before the shortest deadline that the stop could have waited for.
-module(finish_at_stop_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(QUICK_MS, 3000).
-define(MUCH_MAIL, {rows, 6000, 10}).
-define(LONG_SHUTDOWN, {shutdown, 100000}).

all() -> [{group, Group} || Group <- [daemon, hm_main, worker], target:kind() =:= hermod].

groups() ->
    Everywhere = [asking_finishes_the_work, others_are_cut_and_logged, nothing_dropped_is_not_logged,
                  the_calls_of_a_handler_are_finished, an_idle_consumer_stops_at_once, steady_traffic_holds_no_stop],
    Nodes = Everywhere ++ [an_order_ends_the_wait, terminate_waits_for_its_jobs, a_repeated_signal_counts_once,
                           a_second_ctrl_c_exits, unread_input_is_logged, an_ignored_sigint_stays_ignored, only_a_service_tells_systemd],
    [{daemon, [], Nodes ++ [an_order_ends_the_wait_for_output, a_cancelled_job_is_logged]},
     {hm_main, [], Nodes ++ [an_endless_stream_ends]},
     {worker, [], Everywhere ++ [mail_on_its_way_is_finished, output_waits_for_a_busy_vm, a_cancelled_function_costs_no_mail, a_kill_is_logged,
                                 little_output_waits_too, terminate_keeps_its_time, a_restart_finishes_the_backlog, a_killed_pool_ends_the_wait,
                                 mail_left_in_the_vm_is_logged, output_over_max_unread_is_logged, output_for_a_stalled_vm_is_logged,
                                 last_output_arrives_or_is_logged, an_endless_job_holds_no_restart, a_camera_holds_no_restart]}].

init_per_suite(C) ->
    Peer = target:start_peer(#{hidden => true}),
    ?ON(Peer, unruly:load_application()),
    [{peer1, Peer} | C].
end_per_suite(C) -> given:no_nodes(C).

init_per_group(Kind, C) ->
    case Kind =/= hm_main orelse filelib:is_regular(hd(program_command(hm_main))) of
        true -> [{kind, Kind} | C];
        false -> {skip, "it needs module_main, which `make beam' builds"}
    end.
end_per_group(_, _) -> ok.

%% ---- every kind

asking_finishes_the_work(C) ->
    Works = [{{rows, 20, 3}, numbers(20)}, {{stream, 60}, numbers(60)}, {{calls, 5, 5, 60000}, numbers(5)}, {{rpc, 60}, numbers(1)}],
    [?assertMatch({_, #{journal := Journal, warnings := []}}, {Work, stop(C, [asks | Options], [Work], [stop])})
     || Options <- [[] | [[parent] || ?config(kind, C) =/= worker]], {Work, Done} <- Works, Journal <- [Done ++ ["terminate"]]].

others_are_cut_and_logged(C) ->
    Works = [[{stream, -1}], [{finish, true}, {finish, false}, {stream, -1}], [neighbour, {stream, -1}]],
    [assert_cut(stop(C, [], [trap_exit | Work], [stop])) || Work <- Works].

%% The first reply comes during the stop, so the stop also waits for the call of its callback.
the_calls_of_a_handler_are_finished(C) ->
    [target:wait(fun() -> maps:with([journal, warnings], stop(C, [], [Work], [stop])) =:= #{journal => Done ++ ["terminate"], warnings => []} end)
     || {Work, Done} <- [{{calls, 200, 2, 60000}, numbers(2)}, {{rpc, 200}, numbers(1)}]].

%% Each message causes a call, and those calls overlap.
steady_traffic_holds_no_stop(C) ->
    ?assertMatch(#{is_quick := true}, stop(C, [], [traffic], [stop])).

%% A queue holds the consumer's call until it has a task. That call comes from a timer, or from the callback of the call before it.
an_idle_consumer_stops_at_once(C) ->
    [assert_cut(stop(C, [], [Work], [stop])) || Work <- [{held_call, timer}, {held_call, callback}]].

nothing_dropped_is_not_logged(C) ->
    LongPoll = {calls, 60000, 1, -1},
    [?assertMatch(#{journal := ["terminate"], warnings := [], is_quick := true}, stop(C, Options, Work, [stop]))
     || {Options, Work} <- [{[], []}, {[asks], []}, {[asks], [LongPoll]}]].

%% ---- the daemon and hm_main

%% The rows are slow, so that the node cannot overtake the sender. What waits in a BEAM is unknown to the node.
unread_input_is_logged(C) ->
    Rows = [{cast, {row, Number, 20, <<0:10000/unit:8>>}} || Number <- lists:seq(1, 50)],
    Steps = [{run, "kill -STOP $pid"} | Rows] ++ [order, {run, "kill -CONT $pid"}],
    #{journal := Journal, warnings := Warnings} = stop(C, [parent], [], Steps),
    ?assert(length(Journal) > 50 orelse re:run(Warnings, "before it has read") =/= nomatch).

%% A shell starts its background jobs like this.
an_ignored_sigint_stays_ignored(C) ->
    Interrupts = {run, "for n in 1 2 3; do sleep 0.25; kill -INT $pid; done"},
    ?assertMatch(#{journal := ["terminate"]}, stop(C, [parent, ignores_sigint], [{terminate, 1000}], [order, Interrupts])).

%% A child inherits its parent's socket. Its STOPPING=1 would start the stop of the parent's unit.
only_a_service_tells_systemd(C) ->
    Path = filename:join(target:log_dir(), target:unique("notify")),
    {ok, Manager} = gen_udp:open(0, [binary, {ifaddr, {local, Path}}, {active, false}]),
    Told = fun Read() -> case gen_udp:recv(Manager, 0, 0) of {ok, {_, _, Text}} -> [hd(string:split(Text, "\n")) | Read()]; _ -> [] end end,
    [begin
         stop(C, [{env, {"NOTIFY_SOCKET", Path}} | Options], [], [stop]),
         ?assertEqual(Expected, Told())
     end || {Options, Expected} <- [{[], [<<"READY=1">>, <<"STOPPING=1">>]}, {[parent], []}]].

an_order_ends_the_wait(C) ->
    [assert_cut(stop(C, [parent, asks], [?MUCH_MAIL], Steps), "jobs=0$") || Steps <- [[order], [stop, more_work, order]]].

an_order_ends_the_wait_for_output(C) ->
    #{ospid := OsPid} = Frozen = target:start_peer(#{hidden => true}),
    Heir = ?ON(Frozen, given:idle()),
    Steps = [{connect, node(Heir)}, {run, ["kill -STOP ", integer_to_list(OsPid)]}, stop, terminated, order, exited],
    try ?assertMatch(#{ms := Ms, warnings := [_ | _]} when Ms < 5000, stop(C, [parent, asks], [{last_words, Heir, 2000}], Steps))
    after target:kill(Frozen)
    end.

a_cancelled_job_is_logged(C) ->
    #{warnings := Warnings, ms := Ms} = stop(C, [asks], [endless_job], [stop]),
    ?assertMatch({{match, _}, true}, {re:run(Warnings, "finisher.* still running"), Ms >= 3000}).

an_endless_stream_ends(C) ->
    ?assertMatch(#{is_quick := false, warnings := [_ | _]}, stop(C, [asks], [{stream, -1}], [stop])).

terminate_waits_for_its_jobs(C) ->
    Journal = numbers(20) ++ lists:duplicate(48, "job") ++ ["terminate"],
    ?assertMatch(#{journal := Journal, warnings := []}, stop(C, [], [{rows, 20, 3}, {jobs, 48, 5}], [stop])).

%% The shell's loop sends its signals within a few milliseconds, unless the machine stalls. Then the trial is repeated.
a_repeated_signal_counts_once(C) ->
    Repeat = {run, "for n in 1 2 3; do kill -TERM $pid; sleep 0.005; done"},
    [target:wait(fun() -> is_map(catch stop(C, Options, [{terminate, 300}], [Repeat])) end) || Options <- [[], [parent]]].

a_second_ctrl_c_exits(C) ->
    {Node, Command} = node_command(?config(kind, C), []),
    terminal:with(["env", "TEST_MODULE=" ++ library() | [[$', Word, $'] || Word <- Command]], fun(Terminal) ->
        terminal:keys(Terminal, "", "is ready"),
        ?ON(given:peer(C), give_work({finisher, Node}, [{terminate, 600000}])),
        terminal:keys(Terminal, "\^c", "\\^C"),
        target:wait(fun() -> is_refusing(Node) end),
        terminal:keys(Terminal, "\^c", ""),
        terminal:await_exit(Terminal)
    end).

is_refusing(Node) ->
    case gen_tcp:connect({127, 0, 0, 1}, target:listen_port(#{node => Node}), []) of
        {ok, Socket} -> gen_tcp:close(Socket), false;
        {error, _} -> true
    end.

%% ---- workers

mail_on_its_way_is_finished(C) ->
    [?assertEqual(numbers(Count) ++ ["terminate"], map_get(journal, stop(C, [], [], [{burst, Count, Bytes}, stop])))
     || {Count, Bytes} <- [{5000, 0}, {40, 1000000}]].

%% A supervisor stops the callers before the child, which cancels their functions.
a_cancelled_function_costs_no_mail(C) ->
    ?assertEqual(numbers(20) ++ ["terminate"], map_get(journal, stop(C, [], [], [cancel_function, {burst, 20, 0}, stop]))).

a_kill_is_logged(C) ->
    ?ON(given:peer(C), begin
        Host = start(worker, [asks, {shutdown, 300}]),
        give_work(finisher, [{terminate, 600000}]),
        step(stop, Host),
        ?assertMatch({match, _}, re:run(await_log(Host), "is killed.* unfinished work \\(node.unfinished\\)"))
    end).

%% The worker has handled all that it got, so only the VM knows of this loss.
mail_left_in_the_vm_is_logged(C) ->
    Steps = [suspend_proxy, {burst, 5, 0}, stop],
    assert_loss_is_logged(C, [{shutdown, 500}], Steps, "before its servers have got all their messages").

%% The receiver reads nothing. The worker may send a quarter of max_unread more than the VM delivers, so its last message waits in the VM.
output_over_max_unread_is_logged(C) ->
    Heir = ?ON(given:peer(C), given:idle()),
    Steps = [{cast, {last_words, Heir, 105}}, stop],
    assert_loss_is_logged(C, [{shutdown, 1500}, {max_unread, 1000000}], Steps, "last messages"),
    ?assertMatch({_, Count} when Count < 105, ?ON(given:peer(C), process_info(Heir, message_queue_len))).

output_for_a_stalled_vm_is_logged(C) ->
    Heir = ?ON(given:peer(C), given:idle()),
    Steps = [{cast, {last_words, Heir, 90}}, {active, false}, stop, terminated],
    assert_loss_is_logged(C, [{shutdown, 3000}], Steps, "last messages").

%% The output exceeds the socket's buffer, or only max_unread.
last_output_arrives_or_is_logged(C) ->
    [begin
         Heir = ?ON(given:peer(C), given:idle()),
         #{warnings := Warnings} = stop(C, Options, [{last_words, Heir, Count}], Steps),
         {_, Arrived} = ?ON(given:peer(C), process_info(Heir, message_queue_len)),
         IsLogged = re:run(Warnings, "last messages[^(]*\\(node.unfinished\\)") =/= nomatch,
         ?assertEqual({Options, Count, Arrived < Count}, {Options, Count, IsLogged})
     end || {Options, Count, Steps} <- [{[], 5, [stop]}, {[], 2000, [stop]}, {[asks], 2000, [restart, terminated, stop]},
                                        {[{max_unread, 100000}], 12, [stop]}]].

assert_loss_is_logged(C, Options, Steps, Text) ->
    #{warnings := Warnings} = stop(C, [asks | Options], [], Steps),
    ?assertMatch({{match, _}, _}, {re:run(Warnings, Text ++ "[^(]*\\(node.unfinished\\)"), Warnings}).

%% The pause is longer than the 500 ms that a BEAM gets at any stop.
output_waits_for_a_busy_vm(C) ->
    Heir = ?ON(given:peer(C), given:idle()),
    ?assertMatch(#{warnings := []}, stop(C, [asks], [{last_words, Heir, 2000}], [stop, {output_at, Heir}, {pause_connection, 1000}])),
    ?assertEqual({message_queue_len, 2000}, ?ON(given:peer(C), process_info(Heir, message_queue_len))).

%% This output fits into the socket. A VM that writes to an exited worker discards what it has not read.
little_output_waits_too(C) ->
    Heir = ?ON(given:peer(C), given:idle()),
    Steps = [{active, false}, {cast, {stream, Heir, 5}}, stop, terminated, {write_after, 1000}, {active, true}],
    ?assertMatch(#{warnings := []}, stop(C, [asks], [], Steps)),
    ?assertEqual({message_queue_len, 5}, ?ON(given:peer(C), process_info(Heir, message_queue_len))).

%% The mail takes as long as `shutdown'. Together with terminate, that is more than all of it.
terminate_keeps_its_time(C) ->
    target:wait(fun() -> is_map(catch stop(C, [asks, {shutdown, 1500}], [{terminate, 950}, ?MUCH_MAIL], [stop])) end).

%% Each backlog outlasts the time that a poller would get.
a_restart_finishes_the_backlog(C) ->
    [?assertMatch(#{journal := Journal, warnings := []}, stop(C, [{successor_timeout, 50}], [Work], [restart, terminated, stop]))
     || {Work, Done} <- [{{rows, 30, 10}, numbers(30)}, {{jobs, 12, 100}, lists:duplicate(12, "job")}], Journal <- [Done ++ ["terminate"]]].

%% The backlog would have 20 seconds.
an_endless_job_holds_no_restart(C) ->
    ?assertMatch(#{ms := Ms} when Ms < 15000, stop(C, [{successor_timeout, 50}], [endless_job], [restart, terminated, stop])).

a_camera_holds_no_restart(C) ->
    ?assertMatch(#{ms := Ms} when Ms < 15000, stop(C, [{successor_timeout, 50}], [camera], [restart, terminated, stop])).

a_killed_pool_ends_the_wait(C) ->
    ?assertMatch(#{journal := Journal} when length(Journal) < 1500, stop(C, [asks], [?MUCH_MAIL], [stop, more_work, kill, terminated])).

%% ---- one stop, on the peer

numbers(Count) -> [integer_to_list(Number) || Number <- lists:seq(1, Count)].

assert_cut(Result) -> assert_cut(Result, "hm_finish_at_stop").

assert_cut(#{warnings := Warnings} = Result, Ending) ->
    ?assertMatch(#{is_quick := true}, maps:remove(journal, Result)),
    ?assertMatch({[_ | _], _}, {[Line || Line <- Warnings, re:run(Line, "finisher .* stops .*" ++ Ending) =/= nomatch], Warnings}).

%% Starts the server, gives it work, and takes the steps. It fails unless terminate has run once, and last.
stop(C, Options, Work, Steps) ->
    Kind = ?config(kind, C),
    ?ON(given:peer(C), begin
        File = filename:join(target:log_dir(), target:unique("journal")),
        #{server := Server} = Host = (start(Kind, Options))#{journal => File},
        ok = gen_server:call(Server, {journal, list_to_binary(File)}, ?PATIENCE),
        give_work(Server, Work),
        [step(more_work, Host) || lists:member(?MUCH_MAIL, Work)],
        {Ms, _} = target:ms(fun() -> [step(Step, Host) || Step <- Steps ++ [terminated]] end),
        Warnings = [Line || Line <- await_log(Host), re:run(Line, "unfinished|unsent|node.drain| stops ") =/= nomatch],
        Journal = journal(Host),
        ?assertEqual(["terminate"], lists:dropwhile(fun(Entry) -> Entry =/= "terminate" end, Journal)),
        #{journal => Journal, warnings => Warnings, ms => Ms, is_quick => Ms < ?QUICK_MS}
    end).

library() -> target:fixture("finisher.so").

program_command(daemon) -> [target:hermod(), "start", "--load", library()];
program_command(hm_main) -> [filename:join(os:getenv("HERMOD_BUILD", "."), "module_main")].

node_command(Kind, Options) ->
    Name = target:unique("finisher") ++ "@" ++ target:host(),
    {list_to_atom(Name), program_command(Kind) ++ ["--sname", Name, "--cookie", target:cookie() | ["--with-parent" || parent <- Options]]}.

start(worker, Options) ->
    _ = logger:remove_handler(unruly),
    ok = logger:add_handler(unruly, unruly, #{config => self()}),
    {ok, Pool} = hermod:start_link([{name, finishing}, {load, [library(), unruly:library()]}, {servers, [finisher]},
                                    {grace, ?PATIENCE}, {start_timeout, ?PATIENCE},
                                    {env, [{"FINISHER_ASKS", "1"} || asks <- Options]},
                                    hd([Option || {shutdown, _} = Option <- Options ++ [?LONG_SHUTDOWN]])
                                    | [Option || {Key, _} = Option <- Options, Key =:= max_unread orelse Key =:= successor_timeout]]),
    unlink(Pool),
    {links, [Connection]} = process_info(whereis(finisher), links),
    #{server => finisher, pool => Pool, connection => Connection};
start(Kind, Options) ->
    {Node, Command} = node_command(Kind, Options),
    [Program | Arguments] = [Word || ignores_sigint <- Options, Word <- ["/bin/sh", "-c", "trap '' INT; exec \"$@\"", "sh"]] ++ Command,
    Env = [{"TEST_MODULE", library()} | [{"FINISHER_ASKS", "1"} || asks <- Options]] ++ [Variable || {env, Variable} <- Options],
    Port = open_port({spawn_executable, Program}, [{args, Arguments}, {env, Env}, {line, 1000}, exit_status, stderr_to_stdout]),
    {os_pid, OsPid} = erlang:port_info(Port, os_pid),
    target:wait(fun() -> receive {Port, {data, {_, Line}}} -> string:find(Line, "is ready") =/= nomatch after 100 -> false end end),
    #{server => {finisher, Node}, port => Port, os_pid => OsPid}.

%% Returns when the work has begun. Mail has then only reached the node, or the worker's proxy.
give_work(Server, Work) ->
    [give(Server, Piece) || Piece <- Work],
    case {lists:keymember(rows, 1, Work), Server} of
        {false, _} -> ok = gen_server:call(Server, ping, ?PATIENCE);
        {true, {_, Node}} -> oracle_twin:ping(Node);
        {true, _} -> ok
    end.

give(Server, {rows, Count, Ms}) -> [gen_server:cast(Server, {row, Number, Ms, none}) || Number <- lists:seq(1, Count)];
give(Server, {stream, Count}) -> gen_server:cast(Server, {stream, partner(0), Count});
give(Server, {calls, ReplyMs, Count, Timeout}) -> gen_server:cast(Server, {calls, partner(ReplyMs), Count, Timeout});
give(Server, traffic) ->
    Slow = spawn(fun Serve() -> receive {'$gen_call', From, _} -> timer:apply_after(100, gen_server, reply, [From, ok]), Serve() end end),
    Send = fun Send(Monitor) ->
        gen_server:cast(Server, {calls, Slow, 1, 60000}),
        receive {'DOWN', Monitor, _, _, _} -> exit(Slow, kill) after 10 -> Send(Monitor) end
    end,
    gen_server:cast(Server, {calls, Slow, 1, 60000}),
    spawn(fun() -> Send(monitor(process, Server)) end);
give(Server, {held_call, timer}) ->
    gen_server:cast(Server, {timer, {calls, self(), 1, 60000}}),
    ?EXPECT({'$gen_call', _, next});
give(Server, {held_call, callback}) ->
    gen_server:cast(Server, {calls, self(), -1, 60000}),
    gen_server:reply(?EXPECT({'$gen_call', From, next}, From), task),
    ?EXPECT({'$gen_call', _, next});
give(Server, {rpc, Ms}) -> gen_server:cast(Server, {rpc, self(), [Ms]});
give(Server, park) -> gen_server:send_request(Server, park);
give(Server, Cast) -> gen_server:cast(Server, Cast).

partner(ReplyMs) ->
    spawn(fun Serve() ->
        receive
            {'$gen_call', From, _} -> timer:sleep(ReplyMs), gen_server:reply(From, ok);
            _ -> ok
        end,
        Serve()
    end).

step(stop, #{pool := Pool}) -> spawn(fun() -> catch gen_server:stop(Pool, shutdown, infinity) end);
step(stop, Host) -> step({run, "kill -TERM $pid"}, Host);
step({run, Command}, #{os_pid := OsPid}) -> os:cmd(lists:flatten(["pid=", integer_to_list(OsPid), "; ", Command]));
step(order, #{port := Port}) -> port_command(Port, "q");
step({pause_connection, Ms}, #{connection := Pid}) -> spawn(fun() -> catch erlang:suspend_process(Pid), timer:sleep(Ms) end);
step({active, _} = Option, #{connection := Pid}) ->
    [inet:setopts(Socket, [Option]) || {links, Links} <- [process_info(Pid, links)], Socket <- Links, is_port(Socket)];
step({write_after, Ms}, #{connection := Pid}) -> timer:sleep(Ms), hermod_connection:ping(Pid), catch sys:get_state(Pid);
step(suspend_proxy, #{server := Name} = Host) ->
    Test = self(),
    spawn(fun() -> Proxy = whereis(Name), erlang:suspend_process(Proxy), Test ! suspended, step(terminated, Host) end),
    ?EXPECT(suspended);
step({cast, Cast}, #{server := Server}) -> gen_server:cast(Server, Cast);
step({output_at, Pid}, _) -> target:wait(fun() -> process_info(Pid, message_queue_len) =/= {message_queue_len, 0} end);
step(cancel_function, _) -> {error, timeout} = hermod:call(finishing, nap, [400, done], 100);
step(restart, _) -> hermod:restart(finishing);
step(kill, #{pool := Pool}) -> exit(Pool, kill);
step({connect, Other}, #{server := {_, Node}}) -> pong = erpc:call(Node, net_adm, ping, [Other]);
step({burst, Count, Bytes}, #{server := Server}) -> [gen_server:cast(Server, {row, N, 0, <<0:Bytes/unit:8>>}) || N <- lists:seq(1, Count)];
step(more_work, Host) ->
    Before = length(journal(Host)),
    target:wait(fun() -> length(journal(Host)) > Before + 5 end);
step(terminated, Host) ->
    target:wait(fun() -> lists:member("terminate", journal(Host)) end, ?PATIENCE div 3);
step(exited, #{os_pid := OsPid}) ->
    target:wait(fun() -> not unruly:runs(OsPid) end).

journal(#{journal := File}) ->
    {ok, Text} = file:read_file(File),
    string:lexemes(binary_to_list(Text), "\n").

await_log(#{pool := Pool}) ->
    given:gone(Pool),
    target:wait(fun() -> whereis(finisher) =:= undefined end),
    [Text || {logged, Text} <- given:mailbox()];
await_log(#{port := Port}) ->
    ?assertEqual(0, ?EXPECT({Port, {exit_status, Status}}, Status)),
    [Line || {From, {data, {_, Line}}} <- given:mailbox(), From =:= Port].
