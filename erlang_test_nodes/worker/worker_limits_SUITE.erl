%% What a worker can put into the VM has limits: results, atoms, messages, output, processes and malformed bytes. The native code is support/c_src/unruly.
-module(worker_limits_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).
-import(unruly, [start/1, call/2, call/3, os_pid/0, logged/1]).

-define(MB, (1 bsl 20)).
-define(FOR_EVER, (1 bsl 60)).

all() ->
    case target:kind() of
        hermod -> [a_result_counts_as_decoded, the_default_lets_large_binaries_through, a_large_reply_fails_its_call, results_of_every_size_and_echoes,
                   a_bad_result_is_blamed, a_bad_reply_fails_its_call, atoms_are_counted_across_restarts, the_atom_table_keeps_its_last_part,
                   malformed_bytes_end_the_worker, a_large_malformed_result_ends_the_worker,
                   messages_arrive_while_the_function_runs, a_fast_sender_waits, a_sender_to_an_alias_waits, a_blocked_sender_flushes_its_files,
                   a_stuck_receiver_stops_nobody_else, unread_messages_are_counted_across_restarts, a_server_that_asks_gets_no_room,
                   lines_are_dropped_and_counted, long_lines_are_cut, output_is_made_printable, a_blocked_log_delays_nothing, output_says_nothing_of_the_start,
                   otps_default_handler_logs, spawned_processes_are_limited, monitors_are_limited, a_worker_that_never_reads_is_ended,
                   pids_in_results_can_be_called, links_of_servers, processes_of_other_nodes];
        beam -> []
    end.

init_per_suite(Config) ->
    unruly:load_application(),
    Config.
end_per_suite(_) -> ok.

end_per_testcase(_, _) -> unruly:stop().

sleeper() -> spawn(timer, sleep, [infinity]).

queue_length(Pid) -> element(2, process_info(Pid, message_queue_len)).

passes_in_own_vm(Function, Flags) ->
    {Status, Output} = unruly:in_own_vm(?MODULE, Function, Flags),
    ct:log("~ts", [Output]),
    ?assertEqual(0, Status, Output),
    Output.

%% ---- results

a_result_counts_as_decoded(_) ->
    start([{max_result, ?MB}]),
    Worker = os_pid(),
    {ok, <<_:?MB/binary>>} = call(bytes, [?MB]),
    {ok, [7 | _]} = call(integers, [?MB div 16]),
    [?assertError(system_limit, call(Function, [Count]))
     || {Function, Count} <- [{bytes, ?MB + 1000}, {bytes, 50 * ?MB}, {integers, ?MB div 15}, {integers, 10 * ?MB}]],
    logged("the result of bytes was refused: .*1048576 bytes of max_result"),
    ?assertEqual(Worker, os_pid()).

the_default_lets_large_binaries_through(_) ->
    start([]),
    Worker = os_pid(),
    {ok, Binary} = call(bytes, [300 * ?MB]),
    ?assertEqual(300 * ?MB, byte_size(Binary)),
    ?assertError(system_limit, call(integers, [20 * ?MB])),
    ?assertEqual(Worker, os_pid()).

a_large_reply_fails_its_call(_) ->
    start([{servers, [unruly_server]}, {max_result, ?MB}]),
    1 = gen_server:call(unruly_server, count),
    [?assertExit({system_limit, _}, gen_server:call(unruly_server, {bytes, Size}, Timeout)) || Size <- [?MB + 1000, 9 * ?MB], Timeout <- [?PATIENCE, infinity]],
    2 = gen_server:call(unruly_server, count).

%% A frame is read in chunks or whole, depending on its size, while other frames are written.
results_of_every_size_and_echoes(_) ->
    start([{servers, [unruly_server]}]),
    Sizes = [0, 1000, 65400, 65536, 131000, 131072, 200000, 2 * ?MB],
    Callers = [spawn_monitor(fun() ->
        [begin
             Bytes = rand:bytes(Size),
             {ok, Bytes} = call(echo, [Bytes]),
             Bytes = gen_server:call(unruly_server, {echo, Bytes}, ?PATIENCE)
         end || _ <- lists:seq(1, 4), Size <- Sizes]
    end) || _ <- lists:seq(1, 4)],
    [normal = receive {'DOWN', Monitor, _, _, Reason} -> Reason end || {_, Monitor} <- Callers]. % each call has a timeout

a_bad_result_is_blamed(_) ->
    start([]),
    Worker = os_pid(),
    [try call(Function, [Kind]) of
         Result -> error({no_exception, Function, Kind, Result})
     catch
         error:{bad_result, Problem} -> ?assertMatch({_, _}, binary:match(Problem, Words))
     end || Function <- [bad_result, bad_result_on_pool, bad_result_later],
            {Kind, Words} <- [{nan, <<"not finite">>}, {unfinished, <<"fewer terms">>}, {key_twice, <<"key twice">>}, {atom, <<"not UTF-8">>}]],
    logged("the result of unruly:bad_result/1 cannot be sent: it has a float"),
    ?assertEqual(Worker, os_pid()).

a_bad_reply_fails_its_call(_) ->
    start([{servers, [unruly_server]}]),
    1 = gen_server:call(unruly_server, count),
    [?assertExit({badarg, _}, gen_server:call(unruly_server, infinity, Timeout)) || Timeout <- [?PATIENCE, infinity]],
    2 = gen_server:call(unruly_server, count).

%% ---- atoms

atoms_are_counted_across_restarts(_) ->
    start([{max_atoms, 1000}]),
    ?assertError(system_limit, call(new_atoms, [1001])),
    {ok, Atoms} = call(new_atoms, [600]),
    {error, _} = call(fail, [abort]),
    ?assertError(system_limit, call(new_atoms, [600])),
    logged("new atoms would exceed max_atoms \\(1000"),
    unruly:stop(),
    start([{max_atoms, 1000}]),
    Worker = os_pid(),
    ?assertError(system_limit, call(new_atoms, [600])),
    ?assertEqual({ok, Atoms}, call(echo, [Atoms])),
    {ok, [_]} = call(new_atoms, [1]),
    ?assertEqual(Worker, os_pid()).

the_atom_table_keeps_its_last_part(_) -> passes_in_own_vm(fill_atom_table, ["+t", "40000"]).

fill_atom_table() ->
    start([{max_atoms, 1000000}]),
    Results = [try call(new_atoms, [1000]) of {ok, _} -> ok catch error:Reason -> Reason end || _ <- lists:seq(1, 60)],
    ?assertEqual([ok, system_limit], lists:usort(Results)),
    ?assert(erlang:system_info(atom_count) < 32000),
    {ok, ok} = call(echo, [ok]).

%% ---- malformed bytes

malformed_bytes_end_the_worker(_) ->
    Child = start([]),
    Send = fun(Payload) ->
        Body = <<112, (term_to_binary({2, '', self()}))/binary, Payload/binary>>,
        <<(byte_size(Body)):32, Body/binary>>
    end,
    Forged = <<112, (term_to_binary({26, self(), self()}))/binary, (term_to_binary(kill))/binary>>,
    [begin
         Worker = os_pid(),
         ?assertEqual({error, protocol_error}, unruly:write_raw(Bytes, Times), Bytes),
         logged("was ended: it sent malformed data"),
         ?assertNotEqual(Worker, os_pid())
     end || {Bytes, Times} <- [{<<0, 0, 0, 4, "abcd">>, 1}, {<<"a line for a log file\n">>, 1}, {<<0:8000>>, ?FOR_EVER}, {<<(768 * ?MB):32, "data">>, 1},
                               {Send(term_to_binary(lists:duplicate(100000, 0), [compressed])), 1}, {Send(<<131, 108, 1000:32, 106>>), 1},
                               {Send(<<131, 70, 255, 248, 0:48>>), 1}, {Send(<<131, 119, 1, 255>>), 1}, {<<(byte_size(Forged)):32, Forged/binary>>, 1}]],
    {ok, ok} = unruly:write_raw(Send(term_to_binary(well_formed)), 1),
    ?assertEqual([well_formed], [Message || Message <- given:mailbox(), not is_tuple(Message) orelse element(1, Message) =/= logged]),
    ?assertEqual(Child, whereis(unruly)).

%% Only the caller finds out that the result's map has a duplicate key.
a_large_malformed_result_ends_the_worker(_) ->
    start([]),
    Worker = os_pid(),
    ?assertEqual({error, protocol_error}, call(raw_result, [<<104, 2, 107, 5000:16, 0:40000, 116, 2:32, 106, 106, 106, 106>>])),
    ?assertNotEqual(Worker, os_pid()),
    logged("was ended: it sent malformed data").

%% ---- messages

messages_arrive_while_the_function_runs(_) ->
    start([{shutdown, 0}]),
    Self = self(),
    Large = binary:copy(<<"x">>, 3 * ?MB),
    [begin
         Caller = spawn(fun() -> call(tell_and_nap, [Self, Message, 1000000]) end),
         ?EXPECT(Message),
         exit(Caller, kill)
     end || Message <- [progress, Large]].

%% Receives 2 GB in a VM under a memory cap. The receiver leaves the small messages between the pieces in its mailbox.
a_fast_sender_waits(_) -> passes_in_own_vm(receive_2_gb, []).

receive_2_gb() ->
    start([{max_unread, 32 * ?MB}]),
    Worker = os_pid(),
    Self = self(),
    spawn_link(fun() -> Self ! {result, call(send_many, [Self, 2048, ?MB], infinity)} end),
    Peaks = [receive {piece, N, <<_:?MB/binary>>} -> timer:sleep(1), {erlang:memory(total), hermod_system:resident_bytes(Worker)} end || N <- lists:seq(1, 2048)],
    ?EXPECT({result, {ok, ok}}),
    {InVm, InWorker} = lists:unzip(Peaks),
    ?assert(lists:max(InVm) < 200 * ?MB, lists:max(InVm)),
    ?assert(target:is_sanitized() orelse lists:max(InWorker) < 50 * ?MB, lists:max(InWorker)).

%% One function floods its caller, whose messages the VM discards from the stop on. The other floods a bystander.
%% A flush before the stop could damage the file of a library's thread. So the third call is cancelled without one.
a_blocked_sender_flushes_its_files(_) ->
    ok = logger:add_handler(unruly, unruly, #{config => self()}),
    Bystander = sleeper(),
    Floods = [{flooded_caller, fun erlang:self/0}, {flooded_bystander, fun() -> Bystander end}, {flood_cancelled, fun erlang:self/0}],
    [{_, First}, {_, Second}, {Cancelled, Third}] = lists:map(fun start_flood/1, Floods),
    [logged("the worker waits because") || _ <- Floods],
    #{programs := [#{os_pid := OsPid}]} = hermod:info(flood_cancelled),
    exit(Cancelled, kill),
    Stops = [spawn_monitor(gen_server, stop, [Name]) || Name <- [flooded_caller, flooded_bystander]],
    [?EXPECT({'DOWN', Monitor, _, _, normal}) || {_, Monitor} <- Stops],
    logged("is killed"),
    target:wait(fun() -> not unruly:runs(OsPid) end),
    ok = gen_server:stop(flood_cancelled),
    exit(Bystander, kill),
    ?assertEqual([{ok, <<"noted">>}, {ok, <<"noted">>}, {ok, <<>>}], lists:map(fun file:read_file/1, [First, Second, Third])).

start_flood({Name, Receiver}) ->
    Library = target:fixture("stateful.so"),
    {ok, _} = hermod:start_link([{name, Name}, {load, Library}, {start_timeout, ?PATIENCE},
                                 {max_unread, ?MB}, {shutdown, 3000}, {grace, 200}]),
    Path = stateful:new_path(),
    {spawn(fun() -> hermod:call(Name, note_and_flood, [Path, Receiver()], infinity) end), Path}.

a_sender_to_an_alias_waits(_) ->
    start([{max_unread, 8 * ?MB}]),
    Self = self(),
    Receiver = spawn_link(fun() ->
        Self ! {alias, alias()},
        receive read -> [receive {piece, N, _} -> ok end || N <- lists:seq(1, 1000)], Self ! all_read end
    end),
    Alias = ?EXPECT({alias, A}, A),
    spawn_link(fun() -> Self ! {result, call(send_many, [Alias, 1000, 100000])} end),
    logged("the worker waits because"),
    ?assert(queue_length(Receiver) < 100),
    Receiver ! read,
    ?EXPECT(all_read),
    ?EXPECT({result, {ok, ok}}).

a_stuck_receiver_stops_nobody_else(_) ->
    start([{max_unread, 8 * ?MB}, {size, 2}]),
    Self = self(),
    Stuck = sleeper(),
    spawn_link(fun() -> Self ! {result, call(send_many, [Stuck, 1000, 100000])} end),
    logged(["the worker waits because ", pid_to_list(Stuck), " has not read"]),
    spawn_link(fun() -> {ok, ok} = call(send_many, [Self, 200, 100000]) end),
    [?EXPECT({piece, N, _}) || N <- lists:seq(1, 200)],
    ?assertEqual({ok, ok}, call(send_many, [Self, 2000, 10])), % a caller reads them only afterwards
    [?EXPECT({piece, N, _}) || N <- lists:seq(1, 2000)],
    exit(Stuck, kill),
    ?EXPECT({result, {ok, ok}}).

unread_messages_are_counted_across_restarts(_) ->
    start([{max_unread, 8 * ?MB}, {grace, 0}]),
    Stuck = sleeper(),
    Flood = fun(Timeout) -> call(send_many, [Stuck, ?FOR_EVER, ?MB], Timeout) end,
    Caller = spawn(fun() -> Flood(infinity) end),
    logged("the worker waits because"),
    exit(Caller, kill),
    [begin os_pid(), {error, _} = Flood(100) end || _ <- lists:seq(1, 10)],
    ?assert(queue_length(Stuck) =< 2 * 9),
    exit(Stuck, kill).

%% The server pauses its stream by itself, so it still answers calls and does not count as blocked.
a_server_that_asks_gets_no_room(_) ->
    start([{servers, [unruly_server]}, {max_unread, 16 * ?MB}]),
    Self = self(),
    Reader = spawn_link(fun() -> receive read -> [receive {reading, _} -> ok end || _ <- lists:seq(1, 10000)], Self ! all_read end end),
    ok = gen_server:call(unruly_server, {stream, Reader}),
    target:wait(fun() -> queue_length(Reader) * 8000 > 7 * ?MB end),
    [N = gen_server:call(unruly_server, count, ?PATIENCE) || N <- lists:seq(1, 1000)],
    ?assert(queue_length(Reader) * 8000 < 12 * ?MB),
    Reader ! read,
    ?EXPECT(all_read).

%% ---- output

lines_are_dropped_and_counted(_) ->
    start([{max_lines, 50}]),
    {ok, ok} = call(print, [<<"line\n">>, 100000]),
    {ok, ok} = call(print, [<<"last words\n">>, 1]),
    {error, _} = call(fail, [{exit, 1}]),
    Events = unruly:logged_until("ended: exit status 1"),
    unruly:stop(),
    All = Events ++ [Text || {logged, Text} <- given:mailbox()],
    Lines = length([x || Text <- All, Text =:= <<"unruly: line">> orelse Text =:= <<"unruly: last words">>]),
    Dropped = [binary_to_integer(N) || Text <- All, {match, [N]} <- [re:run(Text, "(\\d+) lines of output were dropped", [{capture, [1], binary}])]],
    ?assertEqual(100001, Lines + lists:sum(Dropped)),
    ?assert(Lines >= 50 andalso Lines =< 50 * (length(Dropped) + 1)),
    ?assertMatch([_ | _], [Text || Text <- All, binary:match(Text, <<"last words">>) =/= nomatch]).

long_lines_are_cut(_) ->
    start([]),
    {ok, ok} = call(print, [binary:copy(<<"x">>, ?MB), 100]),
    {ok, ok} = call(print, [<<"\nthe next line\nand one without an end">>, 1]),
    [Cut | _] = unruly:logged_until("the next line"),
    ?assertEqual(<<"unruly: ", (binary:copy(<<"x">>, 8192))/binary, " [cut]">>, Cut),
    {error, _} = call(fail, [abort]),
    logged("and one without an end").

output_is_made_printable(_) ->
    start([]),
    {ok, ok} = call(print, [<<1, "Sabc \e[2J \r~p ", 16#9b/utf8, " ", 233, " ", 955/utf8, "\n">>, 1]),
    ?assertEqual(<<"unruly: \\x01Sabc \\x1B[2J \\x0D~p \\xC2\\x9B ", 233/utf8, " ", 955/utf8>>, logged("abc")).

a_blocked_log_delays_nothing(_) ->
    start([{grace, 0}, {max_lines, 5000}]),
    Self = self(),
    Block = fun(Event, _) ->
        maps:is_key(hermod, maps:get(meta, Event)) andalso begin Self ! {blocked, self()}, receive go_on -> ok end end,
        stop
    end,
    ok = logger:add_handler_filter(unruly, block, {Block, []}),
    {ok, ok} = call(print, [<<"line\n">>, 1]),
    Logger = ?EXPECT({blocked, Pid}, Pid),
    [begin os_pid(), {error, timeout} = call(print, [<<"line\n">>, ?FOR_EVER], 300) end || _ <- lists:seq(1, 4)],
    {error, {signal, sigabrt}} = call(fail, [abort]),
    {ok, 1} = call(echo, [1]),
    ?assert(queue_length(Logger) < 6300).

output_says_nothing_of_the_start(_) ->
    [begin
         start([{env, [{"TEST_PRINT", Text}]}]),
         {ok, 1} = call(echo, [1]),
         unruly:stop()
     end || Text <- ["loading the model ...", "native@localhost is ready: port 0\n", "\nhermod: ready\n\1R\n\1X0\n"]].

otps_default_handler_logs(_) ->
    Output = passes_in_own_vm(print_and_crash, []),
    [?assertMatch({match, _}, re:run(Output, Text)) || Text <- ["unruly: last words", "unruly: the worker \\(\\d+\\) ended: SIGABRT"]].

print_and_crash() ->
    start([]),
    {ok, ok} = call(print, [<<"last words\n">>, 1]),
    {error, _} = call(fail, [abort]),
    logged("SIGABRT"),
    unruly:stop(),
    logger_std_h:filesync(default).

%% ---- processes of the VM

sleeping() -> [Pid || Pid <- processes(), process_info(Pid, initial_call) =:= {initial_call, {hermod_signals, run_spawned, 4}}].

spawned_processes_are_limited(_) ->
    start([{max_processes, 100}, {servers, [unruly_server]}]),
    {ok, 6} = gen_server:call(unruly_server, {sum, [[1, 2, 3]]}),
    target:wait(fun() -> sleeping() =:= [] end),
    {ok, ok} = call(cast_many, [<<"timer", 0>>, <<"sleep", 0>>, [infinity], 5000]),
    ?assertEqual(99, length(sleeping())), % plus the proxy process of the server's group leader
    logged("a call of a function of the VM was refused: .*max_processes \\(100\\)"),
    {error, system_limit} = gen_server:call(unruly_server, {sum, [[1, 2, 3]]}),
    ?assertError(system_limit, call(start_servers, [1])),
    {error, _} = call(fail, [abort]),
    target:wait(fun() -> sleeping() =:= [] end).

monitors_are_limited(_) ->
    start([{max_processes, 200}, {grace, 0}]),
    Self = self(),
    Count = fun() -> length(element(2, process_info(Self, monitored_by))) end,
    Before = Count(),
    Caller = spawn(fun() -> call(monitor_many, [Self, 10000]) end),
    ?EXPECT(monitored),
    ?assertEqual(2000, Count() - Before),
    exit(Caller, kill),
    target:wait(fun() -> Count() =:= Before end).

a_worker_that_never_reads_is_ended(_) ->
    start([{max_unread, 8 * ?MB}, {max_processes, 10}]),
    ?assertEqual({error, protocol_error}, call(cast_many, [<<"erlang", 0>>, <<"node", 0>>, [], ?FOR_EVER])),
    Echo = spawn_link(fun() -> receive {server, Server} -> (fun Pass() -> receive Message -> Server ! Message, Pass() end end)() end end),
    {ok, #{pids := [Server]}} = call(start_servers, [1]),
    Echo ! {server, Server},
    ?assertEqual({error, protocol_error}, call(send_many, [Echo, ?FOR_EVER, ?MB])),
    unlink(Echo),
    exit(Echo, kill).

pids_in_results_can_be_called(_) ->
    start([]),
    {ok, #{pids := [First, Second]}} = call(start_servers, [2]),
    1 = gen_server:call(First, count),
    {ok, true} = call(is_own, [[Second]]),
    #{Second := [First]} = gen_server:call(Second, {echo, #{Second => [First]}}),
    ok = gen_server:stop(First),
    Monitor = monitor(process, Second),
    alive = gen_server:call(Second, {echo, alive}), % a monitor is asynchronous, and this call follows it
    {error, _} = call(fail, [abort]),
    ?EXPECT({'DOWN', Monitor, _, _, {shutdown, {signal, sigabrt}}}).

links_of_servers(_) ->
    start([]),
    {ok, #{pids := [Server]}} = call(start_servers, [1]),
    Monitor = monitor(process, Server),
    [Unlinked, Linked] = [sleeper(), sleeper()],
    [0 = gen_server:call(Server, Request) || Request <- [{link, Unlinked}, {unlink, Unlinked}, {link, Linked}]],
    1 = gen_server:call(Server, count),
    exit(Unlinked, first),
    2 = gen_server:call(Server, count),
    exit(Linked, second),
    second = ?EXPECT({'DOWN', Monitor, _, _, Reason}, Reason).

processes_of_other_nodes(_) -> passes_in_own_vm(use_from_another_node, ["-sname", target:unique("near") ++ "@localhost", "-setcookie", "unruly"]).

use_from_another_node() ->
    start([{servers, [unruly_server]}]),
    Worker = os_pid(),
    {ok, _, Far} = peer:start_link(#{name => peer:random_name(), host => "localhost", args => ["-setcookie", "unruly"], wait_boot => ?PATIENCE}),
    Call = fun(Request) -> erpc:call(Far, gen_server, call, [{unruly_server, node()}, Request, ?PATIENCE]) end,
    LinkAndExit = fun(Reason) ->
        {ok, Tokens, _} = erl_scan:string("link(Server), exit(Reason)."),
        {ok, Expressions} = erl_parse:parse_exprs(Tokens),
        {_, Monitor} = spawn_monitor(Far, erl_eval, exprs, [Expressions, [{'Reason', Reason}, {'Server', whereis(unruly_server)}]]),
        ?EXPECT({'DOWN', Monitor, _, _, Reason})
    end,
    1 = Call(count),
    LinkAndExit(normal),
    2 = Call(count),
    ?assertExit({exception, {badarg, _}}, Call(infinity)),
    Server = monitor(process, unruly_server),
    LinkAndExit(enough),
    ?EXPECT({'DOWN', Server, _, _, enough}),
    ?assertEqual(Worker, os_pid()).
