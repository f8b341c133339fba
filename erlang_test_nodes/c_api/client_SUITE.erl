%% <hermod/client.h> against a BEAM, through c_src/client_driver.c.
%% test/unit/launch/client_test.c has the cases on threads, signals, fork and attached clients.
-module(client_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

all() ->
    case target:kind() of
        hermod ->
            [defaults, cookies, long_names_without_epmd, exceptions, addresses, bad_arguments,
             late_answers, output_stays_on_the_peer, mailbox, idle_and_restart, closing,
             too_deep, deep_iodata, a_frozen_peer, close_waits_for_reader, close_reports_unread, close_after_exit,
             malformed_terms, lazy_open, pauses_between_attempts, first_receive, monitors, demonitor,
             one_name_for_two, commands_await_reader, stop_reports_unread, the_example,
             started_outcomes, started_while_connecting, cancel, descriptor, pauses_while_down,
             send_without_waiting, large_answers_use_memory_again];
        beam ->
            []
    end.

init_per_suite(Config) ->
    case filelib:is_regular(built("client_driver")) of
        true -> [{peer, start_peer(#{})} | Config];
        false -> {skip, "it needs client_driver, which `make beam' builds"}
    end.

end_per_suite(Config) -> target:stop(?config(peer, Config)).

%% ---- the peer

start_peer(Options) ->
    Peer = target:start_peer(Options),
    ?ON(Peer, register(echo, spawn(fun() -> echo([]) end))),
    Peer.

%% Keeps what it does not answer, until somebody asks for `kept'.
echo(Kept) ->
    receive
        {'$gen_call', From, {echo, Term}} ->
            gen_server:reply(From, Term),
            echo(Kept);
        {'$gen_call', From, kept} ->
            gen_server:reply(From, lists:reverse(Kept)),
            echo([]);
        {Number, <<_/binary>>} ->
            echo([Number | Kept]);
        Other ->
            echo([Other | Kept])
    end.

await_kept(_, 0) ->
    [];
await_kept(Peer, Count) when Count > 0 ->
    Some = target:wait(fun() ->
        Kept = ?ON(Peer, gen_server:call(echo, kept, infinity)),
        Kept =/= [] andalso {true, Kept}
    end),
    Some ++ await_kept(Peer, Count - length(Some)).

%% ---- the driver

built(File) -> filename:join(os:getenv("HERMOD_BUILD", "."), File).

driver(Env) ->
    Options = [{packet, 4}, binary, exit_status, {env, Env}],
    open_port({spawn_executable, built("client_driver")}, Options).

open(Peer) -> open(Peer, #{}, []).

open(#{node := Node}, Options, Env) ->
    Client = driver([{"HERMOD_COOKIE", target:cookie()} | Env]),
    {ok, none} = ask(Client, {open, Node, Options}),
    Client.

close(Client) ->
    {ok, none} = ask(Client, close),
    quit(Client).

quit(Client) ->
    port_command(Client, <<>>),
    ?assertEqual(0, ?EXPECT({Client, {exit_status, Status}}, Status)).

ask(Client, Command) -> await(Client, start(Client, Command)).

rpc(Client, Module, Function, Arguments) -> ask(Client, {rpc, -1, Module, Function, Arguments}).

start(Client, Command) ->
    Id = erlang:unique_integer(),
    port_command(Client, term_to_binary({Id, Command})),
    Id.

await(Client, Id) ->
    receive
        {Id, 0, Answer, _} ->
            {ok, Answer};
        {Id, Error, Answer, Why} ->
            {error_name(-Error), Answer, Why};
        {Client, {data, Bytes}} ->
            self() ! binary_to_term(Bytes),
            await(Client, Id)
    after ?PATIENCE -> error({no_answer, given:mailbox()})
    end.

error_name(Number) ->
    Names = #{2 => inval, 3 => name, 4 => taken, 6 => limit, 9 => noconnection, 10 => noproc,
              11 => timeout, 12 => cookie, 16 => exit, 17 => state},
    maps:get(Number, Names, Number).

%% ---- cases

defaults(Config) ->
    #{node := Node} = Peer = ?config(peer, Config),
    Env = [{"HERMOD_SNAME", atom_to_list(Node)}, {"HERMOD_EVAL", "true"}, {"HERMOD_PORT", "1"}],
    Clients = [open(Peer, #{}, Env) || _ <- [1, 2]],
    [First, Second] = [node(Pid) || Client <- Clients, {ok, Pid} <- [ask(Client, self)]],
    ?assertNotEqual(First, Second),
    ?assertMatch("remsh-hermod-client-" ++ _, atom_to_list(First)),
    ?assertEqual([], [Name || {"remsh" ++ _ = Name, _} <- target:epmd_names()]),
    {ok, Hidden} = rpc(hd(Clients), erlang, nodes, [hidden]),
    ?assert(lists:member(First, Hidden)),
    ?ON(Peer, begin
        Form = {'fun', 1, {clauses, [{clause, 1, [], [], [{nil, 1}]}]}},
        {value, Fun, _} = erl_eval:expr(Form, []),
        ?assertError({exception, undef, _}, erpc:call(First, Fun))
    end),
    lists:foreach(fun close/1, Clients).

cookies(Config) ->
    #{node := Node} = ?config(peer, Config),
    Home = ?config(priv_dir, Config),
    Client = driver([{"HOME", Home}, {"HERMOD_COOKIE", false}, {"XDG_CONFIG_HOME", false}]),
    {cookie, none, "no cookie" ++ _} = ask(Client, {open, Node, #{}}),
    File = filename:join(Home, ".erlang.cookie"),
    ok = file:write_file(File, target:cookie(), [exclusive]),
    ok = file:change_mode(File, 8#400),
    {cookie, none, Why} = ask(Client, {open, Node, #{cookie => wrong}}),
    ?assertNotEqual(nomatch, string:find(Why, "cookies differ")),
    {noconnection, none, "no connection to absent@" ++ _} = ask(Client, {open, absent, #{}}),
    {name, none, _} = ask(Client, {open, 'a@b@c', #{}}),
    {name, none, _} = ask(Client, {open, Node, #{name => Node}}),
    {inval, none, "the client is NULL"} = rpc(Client, erlang, node, []),
    {ok, none} = ask(Client, {open, Node, #{}}),
    close(Client).

long_names_without_epmd(_) ->
    #{node := Node} = Peer = start_peer(#{long => true, host => "127.0.0.1"}),
    Env = [{"HERMOD_DIAL_PORT", integer_to_list(target:listen_port(Peer))},
           {"ERL_EPMD_PORT", integer_to_list(target:free_port())}],
    Client = open(Peer, #{}, Env),
    {ok, Node} = rpc(Client, erlang, node, []),
    close(Client),
    target:stop(Peer).

exceptions(Config) ->
    Peer = ?config(peer, Config),
    Client = open(Peer),
    {ok, {return, 3}} = ask(Client, {rpc_term, erlang, '+', [1, 2]}),
    {exit, {throw, ball}, _} = ask(Client, {rpc_term, erlang, throw, [ball]}),
    {exit, {exit, bye}, _} = ask(Client, {rpc_term, erlang, exit, [bye]}),
    {exit, {error, undef, [{no, such, [1], _} | _]}, _} = ask(Client, {rpc_term, no, such, [1]}),
    {exit, 'a\e', "erlang:error/1 on " ++ Why} = rpc(Client, erlang, error, ['a\e']),
    ?assertNot(lists:member($\e, Why)),
    {ok, {return, {badrpc, x}}} = ask(Client, {rpc_term, erlang, hd, [[{badrpc, x}]]}),
    Kill = fun() -> exit(self(), kill) end,
    {exit, {signal, killed}, _} = ask(Client, {rpc_term, erlang, apply, [Kill, []]}),
    {exit, undef, Hint} = rpc(Client, 'String', upcase, [<<"a">>]),
    ?assertNotEqual(nomatch, string:find(Hint, "Elixir.")),
    Fragile = ?ON(Peer, spawn(fun() -> receive _ -> exit(broken) end end)),
    {exit, broken, _} = ask(Client, {call_term, Fragile, hello}),
    {noproc, none, "no process nobody on " ++ _} = ask(Client, {call, -1, nobody, hello}),
    close(Client).

addresses(Config) ->
    #{node := Node} = Peer = ?config(peer, Config),
    #{node := OtherNode} = Other = start_peer(#{}),
    Client = open(Peer),
    {ok, Pid} = rpc(Client, erlang, whereis, [echo]),
    {ok, yes} = rpc(Client, global, register_name, [{any, "term"}, Pid]),
    lists:foreach(fun(To) ->
        {ok, none} = ask(Client, {cast_term, To, 1}),
        {ok, none} = ask(Client, {send_term, To, 2}),
        ?assertEqual({ok, [{'$gen_cast', 1}, 2]}, ask(Client, {call_term, To, kept}))
    end, [echo, Pid, {echo, Node}, {global, {any, "term"}}, {echo, OtherNode}]),
    {noproc, none, _} = ask(Client, {call_term, {global, nobody}, hello}),
    {noconnection, none, _} = ask(Client, {cast_term, {echo, absent}, hello}),
    Large = binary:copy(<<"x">>, 10000000),
    ?assert({ok, Large} =:= ask(Client, {call, -1, echo, {echo, Large}})),
    close(Client),
    target:stop(Other).

bad_arguments(Config) ->
    Client = open(?config(peer, Config)),
    TooLong = lists:duplicate(256, $a),
    Commands = [{rpc, -1, erlang, abs, Arguments} || Arguments <- [1, [1 | 2], TooLong]] ++
               [{rpc, -1, Module, abs, [1]} || Module <- [1, TooLong]] ++
               [{cast, Name, hello} || Name <- [1, '', TooLong]] ++
               [{send_term, To, hello} || To <- [1, "echo", {echo, 1}, {via, a, b}, 'echo\0']],
    [?assertMatch({_, {inval, none, [_ | _]}}, {Bad, ask(Client, Bad)}) || Bad <- Commands],
    {ok, []} = ask(Client, {call, -1, echo, kept}),
    close(Client).

late_answers(Config) ->
    Peer = ?config(peer, Config),
    Client = open(Peer),
    target:wait(fun() ->
        {timeout, none, Why} = ask(Client, {call, 50, echo, slow}),
        lists:prefix("no answer from echo on ", Why)
    end),
    {timeout, none, _} = ask(Client, {rpc, 20, timer, sleep, [infinity]}),
    [{'$gen_call', {Pid, Tag} = From, slow}] = await_kept(Peer, 1),
    ?ON(Peer, begin
        gen_server:reply(From, late),
        Pid ! {Tag, late},
        Pid ! last
    end),
    {ok, last} = ask(Client, {take, -1}),
    {ok, fresh} = ask(Client, {call, -1, echo, {echo, fresh}}),
    close(Client).

output_stays_on_the_peer(Config) ->
    Peer = ?config(peer, Config),
    Client = open(Peer),
    {ok, ok} = rpc(Client, io, format, ["printed for a client~n"]),
    {ok, ok} = rpc(Client, logger, error, ["logged for a client"]),
    target:await_line(Peer, "printed for a client"),
    target:await_line(Peer, "logged for a client"),
    close(Client).

mailbox(Config) ->
    Client = open(?config(peer, Config), #{max_mailbox => 3, max_message => 5000}, []),
    {ok, Pid} = ask(Client, self),
    {taken, none, _} = ask(Client, {register, rex}),
    {ok, none} = ask(Client, {register, inbox}),
    Send = fun(Message) -> {ok, _} = rpc(Client, erlang, send, [{inbox, node(Pid)}, Message]) end,
    Take = fun() -> ask(Client, {take, 0}) end,
    lists:foreach(Send, [1, 2, 3, 4, 5]),
    {ok, 1} = Take(),
    Send({nodedown, forwarded}),
    {ok, 2} = Take(),
    {ok, 3} = Take(),
    {limit, none, "2 messages were dropped" ++ _} = Take(),
    {ok, {nodedown, forwarded}} = Take(),
    lists:foreach(Send, [<<1:24000>>, <<2:24000>>]),
    {ok, <<1:24000>>} = Take(),
    {limit, none, _} = Take(),
    {timeout, none, _} = Take(),
    {ok, true} = rpc(Client, erlang, exit, [Pid, crash]),
    {ok, {'EXIT', _, crash}} = Take(),
    {state, none, "the client's process was killed"} = rpc(Client, erlang, exit, [Pid, kill]),
    close(Client).

deep_iodata(Config) ->
    Client = open(?config(peer, Config)),
    Rows = lists:foldl(fun(N, Before) -> [Before, integer_to_binary(N)] end, [], lists:seq(1, 2000)),
    {ok, Answer} = rpc(Client, erlang, binary_to_term, [term_to_binary(Rows)]),
    ?assertEqual(iolist_to_binary(Rows), iolist_to_binary(Answer)),
    close(Client).

too_deep(Config) ->
    Peer = ?config(peer, Config),
    Client = open(Peer),
    {ok, Pid} = ask(Client, self),
    Deep = lists:foldl(fun(_, Inner) -> {Inner} end, leaf, lists:seq(1, 2000)),
    ?ON(Peer, [Pid ! Message || Message <- [first, Deep, {make_ref(), Deep}, last]]),
    Encoded = term_to_binary(Deep),
    {limit, none, "the answer of " ++ _} = rpc(Client, erlang, binary_to_term, [Encoded]),
    {ok, first} = ask(Client, {take, -1}),
    {limit, none, "2 messages were dropped" ++ _} = ask(Client, {take, -1}),
    {ok, last} = ask(Client, {take, -1}),
    close(Client).

idle_and_restart(_) ->
    #{name := Name} = Peer = start_peer(#{ticktime => 4}),
    Client = open(Peer),
    {ok, _} = rpc(Client, erlang, node, []),
    {timeout, none, _} = ask(Client, {take, 5500}), % the peer drops a silent node within 5 s
    Call = start(Client, {call, -1, echo, once}),
    Rpc = start(Client, {rpc, -1, gen_server, call, [echo, once, infinity]}),
    [_, _] = await_kept(Peer, 2),
    target:kill(Peer),
    {noconnection, none, "the connection was lost" ++ _} = await(Client, Call),
    {noconnection, none, _} = await(Client, Rpc),
    {noconnection, none, "no connection to " ++ _} = ask(Client, {cast, echo, lost}),
    Again = start_peer(#{name => Name}),
    {ok, Pid} = ask(Client, self),
    {ok, new} = rpc(Client, erlang, send, [Pid, new]),
    {noconnection, none, _} = ask(Client, {take, -1}),
    {ok, new} = ask(Client, {take, -1}),
    {ok, []} = ask(Client, {call, -1, echo, kept}),
    {noconnection, none, _} = rpc(Client, erlang, halt, []),
    {noconnection, none, _} = ask(Client, {take, -1}),
    close(Client),
    target:stop(Again).

closing(Config) ->
    Peer = ?config(peer, Config),
    Client = open(Peer),
    Calls = [start(Client, {call, -1, echo, never}) || _ <- [1, 2, 3]],
    await_kept(Peer, 3),
    {ok, 20000} = ask(Client, {flood, echo, 20000, <<0:8000>>}),
    close(Client),
    [{state, none, "the client was closed"} = await(Client, Call) || Call <- Calls],
    ?assert(lists:seq(1, 20000) =:= await_kept(Peer, 20000)).

%% What was accepted arrives, and what timed out before it was sent never does.
a_frozen_peer(Config) ->
    Peer = ?config(peer, Config),
    [Patient, Hasty] = [open(Peer) || _ <- [1, 2]],
    target:sigstop(Peer),
    Sent = try
        {ok, 1} = ask(Hasty, {flood, nobody, 1, binary:copy(<<0:8000>>, 50000)}),
        Close = start(Hasty, close),
        {timeout, Count, _} = ask(Patient, {flood, echo, 10000, <<0:800000>>}),
        {timeout, none, "nothing was sent" ++ _} = ask(Patient, {call, 10, echo, withdrawn}),
        {timeout, none, "some messages were not delivered" ++ _} = await(Hasty, Close),
        Count
    after
        target:sigcont(Peer)
    end,
    ?assertEqual({ok, lists:seq(1, Sent)}, ask(Patient, {call, -1, echo, kept})),
    close(Patient),
    quit(Hasty).

%% The peer answers each message. Such a write to a closed socket made it drop what it had not read.
close_waits_for_reader(_) ->
    Peer = start_peer(#{}),
    Client = open(Peer),
    {ok, Pid} = ask(Client, self),
    ?ON(Peer, register(till, spawn(fun Thank() ->
        receive Sale -> Pid ! thanks, echo ! Sale, Thank() end
    end))),
    target:sigstop(Peer),
    {ok, 2000} = ask(Client, {flood, till, 2000, <<0:1600>>}),
    Close = start(Client, close),
    receive {Client, _} -> error(closed_early) after 1000 -> ok end,
    target:sigcont(Peer),
    {ok, none} = await(Client, Close),
    ?assert(lists:seq(1, 2000) =:= await_kept(Peer, 2000)),
    quit(Client),
    target:stop(Peer).

close_reports_unread(_) ->
    Peer = start_peer(#{}),
    Daemon = target:start(hermod, #{}),
    [Frozen, Killed, Answered] = [open(Peer) || _ <- [1, 2, 3]],
    OfDaemon = open(Daemon),
    {ok, none} = ask(Answered, {cast, echo, read}),
    {ok, _} = rpc(Answered, erlang, node, []),
    lists:foreach(fun target:sigstop/1, [Peer, Daemon]),
    {timeout, none, _} = ask(Answered, {call, 10, echo, unread}),
    close(Answered),
    [{ok, none} = ask(Client, {cast, echo, unread}) || Client <- [Frozen, Killed, OfDaemon]],
    Closes = [{Client, start(Client, close)} || Client <- [Frozen, OfDaemon]],
    [{timeout, none, "some messages were not" ++ _} = await(C, Close) || {C, Close} <- Closes],
    lists:foreach(fun target:kill/1, [Peer, Daemon]),
    {noconnection, none, _} = ask(Killed, {take, -1}),
    {timeout, none, "some messages may be lost" ++ _} = ask(Killed, close),
    lists:foreach(fun quit/1, [Frozen, Killed, OfDaemon]).

close_after_exit(_) ->
    Peer = start_peer(#{}),
    Client = open(Peer),
    {ok, none} = ask(Client, {send_term, echo, read}),
    [read] = await_kept(Peer, 1),
    target:kill(Peer),
    {noconnection, none, _} = ask(Client, {take, -1}),
    close(Client).

malformed_terms(Config) ->
    Peer = ?config(peer, Config),
    Client = open(Peer),
    <<131, List/binary>> = Whole = term_to_binary([a, b]),
    KeyTwice = <<116, 2:32, 97, 1, 97, 1, 97, 1, 97, 2>>,
    Bad = [Whole, binary_part(List, 0, 6), <<List/binary, 106>>, <<109, 1000000:32>>, KeyTwice],
    [?assertMatch({_, {inval, none, _}}, {{Place, Bytes}, ask(Client, {raw, Place, Bytes})})
     || Place <- [message, address, arguments, pattern], Bytes <- Bad],
    Deep = lists:foldl(fun(_, Inner) -> {Inner} end, fun() -> Peer end, lists:seq(1, 10000)),
    <<131, DeepBytes/binary>> = term_to_binary(Deep),
    {ok, none} = ask(Client, {raw, message, DeepBytes}),
    [Deep] = await_kept(Peer, 1),
    {timeout, none, _} = ask(Client, {take, 0}),
    close(Client).

lazy_open(_) ->
    Name = target:unique("late"),
    Client = open(#{node => list_to_atom(Name)}, #{lazy => true}, []),
    {noconnection, none, "no connection to " ++ _} = rpc(Client, erlang, node, []),
    #{node := Node} = Peer = start_peer(#{name => Name}),
    {ok, Node} = rpc(Client, erlang, node, []),
    {timeout, none, _} = ask(Client, {take, 0}),
    close(Client),
    target:stop(Peer).

%% Each call gets an attempt of its own, and these are 100 ms apart.
pauses_between_attempts(_) ->
    {ok, Listener} = gen_tcp:listen(0, [{ip, loopback}, {active, false}]),
    {ok, Port} = inet:port(Listener),
    Env = [{"HERMOD_DIAL_PORT", integer_to_list(Port)}],
    Client = open(#{node => 'refusing@127.0.0.1'}, #{lazy => true}, Env),
    Fail = fun(_) ->
        Call = start(Client, {rpc, -1, erlang, node, []}),
        {ok, Socket} = gen_tcp:accept(Listener, ?PATIENCE),
        gen_tcp:close(Socket),
        {noconnection, none, _} = await(Client, Call)
    end,
    {Micros, ok} = timer:tc(lists, foreach, [Fail, lists:seq(1, 6)]),
    ?assert(Micros >= 500000),
    close(Client).

%% A call of 90 ms would time out in the long pause. A busy machine may make some of them late.
pauses_while_down(_) ->
    Client = open(#{node => list_to_atom(target:unique("down"))}, #{lazy => true}, []),
    Fail = fun(Timeout) -> element(1, ask(Client, {call, Timeout, echo, hello})) end,
    target:wait(fun() -> lists:usort([Fail(90) || _ <- lists:seq(1, 10)]) =:= [noconnection] end),
    {Micros, _} = timer:tc(lists, map, [Fail, [1000, 1000, -1]]),
    ?assert(Micros >= 200000),
    Ref = started(Client, {call_start, -1, echo, hello}),
    {noconnection, none, _} = ask(Client, {cast, echo, hello}),
    {error, -9, <<"no connection to ", _/binary>>} = outcome(Client, Ref),
    close(Client).

send_without_waiting(_) ->
    #{node := Node} = Peer = start_peer(#{}),
    Client = open(Peer, #{lazy => true}, []),
    {ok, Self} = ask(Client, self),
    {ok, none} = ask(Client, {send_timeout, 0}),
    target:sigstop(Peer),
    {timeout, none, Why} = ask(Client, {cast, echo, unsent}),
    ?assert(lists:suffix("within 0 ms: the client was still connecting", Why)),
    target:sigcont(Peer),
    target:wait(fun() -> lists:member(node(Self), ?ON(Peer, nodes(hidden))) end),
    {ok, []} = ask(Client, {call, -1, echo, kept}),
    {ok, none} = ask(Client, {send_term, {echo, Node}, 0}),
    target:sigstop(Peer),
    {timeout, Sent, _} = ask(Client, {flood, echo, 10000, <<0:8000000>>}),
    ?assert(Sent >= 8),
    Ref = started(Client, {call_start, -1, echo, kept}),
    target:sigcont(Peer),
    ?assertEqual({ok, lists:seq(0, Sent)}, outcome(Client, Ref)),
    close(Client),
    target:stop(Peer).

started(Client, Command) ->
    {ok, Ref} = ask(Client, Command),
    Ref.

outcome(Client, Ref) ->
    {ok, none} = ask(Client, {poll, -1}),
    {ok, {Ref, Outcome}} = ask(Client, {take, 0}),
    Outcome.

started_outcomes(Config) ->
    Peer = ?config(peer, Config),
    Client = open(Peer, #{max_mailbox => 1}, []),
    Run = fun(Command) -> outcome(Client, started(Client, Command)) end,
    {ok, 3} = Run({rpc_start, -1, erlang, '+', [1, 2]}),
    {error, -16, bye} = Run({rpc_start, -1, erlang, exit, [bye]}),
    {error, -11, <<_/binary>>} = Run({rpc_start, 20, timer, sleep, [infinity]}),
    {error, -10, <<"no process nobody", _/binary>>} = Run({call_start, -1, nobody, hello}),
    {error, -10, _} = Run({call_start, -1, {global, nobody}, hello}),
    Fragile = ?ON(Peer, spawn(fun() -> receive _ -> exit(broken) end end)),
    {error, -16, broken} = Run({call_start, -1, Fragile, hello}),
    {inval, none, _} = ask(Client, {call_start, -1, 1, hello}),
    Refs = [started(Client, {call_start, -1, echo, {echo, N}}) || N <- [1, 2, 3]],
    {ok, full} = ask(Client, {call, -1, echo, {echo, full}}),
    [{ok, 1}, {ok, 2}, {ok, 3}] = [outcome(Client, Ref) || Ref <- Refs],
    {timeout, none, _} = ask(Client, {take, 0}),
    started(Client, {rpc_start, -1, timer, sleep, [infinity]}),
    close(Client).

started_while_connecting(_) ->
    Peer = start_peer(#{}),
    target:sigstop(Peer),
    [Client, Closed] = [open(Peer, #{lazy => true}, []) || _ <- [1, 2]],
    started(Closed, {call_start, -1, echo, closed}),
    close(Closed),
    [First, Second, Third] = [started(Client, {call_start, -1, echo, N}) || N <- [1, 2, 3]],
    Late = started(Client, {call_start, 20, echo, late}),
    {error, -11, <<"nothing was sent", _/binary>>} = outcome(Client, Late),
    {ok, none} = ask(Client, {cancel, Second}),
    target:sigcont(Peer),
    {ok, none} = ask(Client, {send_term, echo, 4}),
    {ok, [{_, _, 1}, {_, _, 3}, 4]} = ask(Client, {call, -1, echo, kept}),
    {ok, none} = ask(Client, {cancel, First}),
    target:kill(Peer),
    {error, -9, _} = outcome(Client, Third),
    close(Client).

cancel(Config) ->
    Peer = ?config(peer, Config),
    Client = open(Peer),
    Running = started(Client, {call_start, -1, echo, slow}),
    [{'$gen_call', {Self, _} = From, slow}] = await_kept(Peer, 1),
    Answered = started(Client, {call_start, -1, echo, {echo, 1}}),
    {ok, none} = ask(Client, {poll, -1}),
    [{ok, none} = ask(Client, {cancel, Ref}) || Ref <- [Running, Answered, Running, make_ref()]],
    {inval, none, _} = ask(Client, {cancel, 1}),
    target:wait(fun() ->
        {monitored_by, Pids} = ?ON(Peer, process_info(whereis(echo), monitored_by)),
        not lists:member(Self, Pids)
    end),
    {ok, ok} = rpc(Client, gen_server, reply, [From, late]),
    {timeout, none, _} = ask(Client, {poll, 0}),
    {timeout, none, _} = ask(Client, {take, 0}),
    close(Client).

descriptor(Config) ->
    Client = open(?config(peer, Config), #{max_mailbox => 1}, []),
    {ok, Self} = ask(Client, self),
    Take = fun() -> {ok, none} = ask(Client, {poll, -1}), ask(Client, {take, 0}) end,
    [{ok, N} = rpc(Client, erlang, send, [Self, N]) || N <- [1, 2]],
    {ok, 1} = Take(),
    {limit, none, _} = Take(),
    {timeout, none, _} = ask(Client, {poll, 0}),
    rpc(Client, erlang, disconnect_node, [node(Self)]),
    {noconnection, none, _} = Take(),
    {ok, Monitor} = ask(Client, {monitor, nobody}),
    {ok, none} = ask(Client, {poll, -1}),
    {ok, none} = ask(Client, {demonitor, Monitor}),
    {timeout, none, _} = ask(Client, {poll, 0}),
    started(Client, {rpc_start, -1, erlang, exit, [Self, kill]}),
    [{state, none, _} = Take() || _ <- [1, 2]],
    close(Client).

first_receive(Config) ->
    Client = open(?config(peer, Config)),
    {ok, Pid} = ask(Client, self),
    {noconnection, none, _} = rpc(Client, erlang, disconnect_node, [node(Pid)]),
    {ok, _} = rpc(Client, erlang, node, []),
    {noconnection, none, _} = ask(Client, {take, 0}),
    {timeout, none, _} = ask(Client, {take, 0}),
    close(Client).

monitors(_) ->
    #{node := Node} = Peer = start_peer(#{}),
    Client = open(Peer, #{max_mailbox => 1}, []),
    Monitor = fun(Process) -> {ok, Ref} = ask(Client, {monitor, Process}), Ref end,
    Take = fun() -> {ok, Message} = ask(Client, {take, -1}), Message end,
    Absent = Monitor(nobody),
    ?assertEqual({'DOWN', Absent, process, {nobody, Node}, noproc}, Take()),
    {ok, Self} = ask(Client, self),
    {ok, Echo} = rpc(Client, erlang, whereis, [echo]),
    {ok, yes} = rpc(Client, global, register_name, [echo, Echo]),
    Expected = [{'DOWN', Monitor(Process), process, Shown, boom}
                || {Process, Shown} <- [{echo, {echo, Node}}, {Echo, Echo}, {{global, echo}, Echo}]],
    {ok, _} = rpc(Client, erlang, send, [Self, fills_the_mailbox]),
    {ok, true} = rpc(Client, erlang, exit, [Echo, boom]),
    fills_the_mailbox = Take(),
    ?assertEqual(lists:sort(Expected), lists:sort([Take() || _ <- Expected])),
    Cut = Monitor(rex),
    target:kill(Peer),
    ?assertEqual({'DOWN', Cut, process, {rex, Node}, noconnection}, Take()),
    {noconnection, none, _} = ask(Client, {monitor, rex}),
    {inval, none, _} = ask(Client, {monitor, 1}),
    close(Client).

demonitor(Config) ->
    Peer = ?config(peer, Config),
    Client = open(Peer),
    {ok, Self} = ask(Client, self),
    Watched = ?ON(Peer, spawn(timer, sleep, [infinity])),
    {ok, Live} = ask(Client, {monitor, Watched}),
    {ok, none} = ask(Client, {demonitor, Live}),
    {ok, {monitored_by, []}} = rpc(Client, erlang, process_info, [Watched, monitored_by]),
    {ok, _} = rpc(Client, erlang, send, [Self, first]),
    {ok, Fired} = ask(Client, {monitor, nobody}),
    {noproc, none, _} = ask(Client, {call, -1, nobody, fires_later}),
    [{ok, none} = ask(Client, {demonitor, Ref}) || Ref <- [Fired, Fired, make_ref()]],
    {inval, none, _} = ask(Client, {demonitor, 1}),
    {ok, _} = rpc(Client, erlang, send, [Self, last]),
    [{ok, Message} = ask(Client, {take, -1}) || Message <- [first, last]],
    close(Client).

one_name_for_two(_) ->
    Peer = start_peer(#{}),
    [First, Second] = [open(Peer, #{name => twin}, []) || _ <- [1, 2]],
    {noconnection, none, _} = ask(First, {take, -1}),
    Call = start(Second, {call, -1, echo, never}),
    [_] = await_kept(Peer, 1),
    {ok, _} = rpc(First, erlang, node, []),
    {noconnection, none, Why} = await(Second, Call),
    ?assertNotEqual(nomatch, string:find(Why, "two clients with one name")),
    lists:foreach(fun close/1, [First, Second]),
    target:stop(Peer).

%% The peer's net_kernel holds back the answer that would confirm the command's message.
commands_await_reader(_) ->
    #{name := Name} = Peer = start_peer(#{}),
    ?ON(Peer, begin
        {ok, _} = pg:start('Elixir.Phoenix.PubSub'),
        Forward = spawn(fun() -> receive after infinity -> ok end end),
        ok = pg:join('Elixir.Phoenix.PubSub', 'Elixir.Bus.Adapter', Forward),
        ok = sys:install(net_kernel, {fun hold_confirmation/3, none})
    end),
    Run = fun(Arguments) ->
        Options = #{env => [{"HERMOD_COOKIE", target:cookie()}]},
        {Status, _, Error} = target:run(target:hermod(), Arguments ++ ["--timeout", "3000"], Options),
        ?assertMatch({true, {_, _}, _}, {Status =/= 0, binary:match(Error, <<"no confirmation">>), Error}),
        ?ON(Peer, net_kernel ! continue)
    end,
    Run(["cast", Name, "echo", "a"]),
    Run(["send", Name, "echo", "a"]),
    Run(["pub", "--phoenix", "Bus", Name, "topic", "a"]),
    target:kill(Peer).

hold_confirmation(State, {in, {'$gen_call', _, {is_auth, _}}}, _) -> receive continue -> State end;
hold_confirmation(State, _, _) -> State.

stop_reports_unread(_) ->
    Peer = start_peer(#{}),
    #{node := Node} = Daemon = target:start(hermod, #{}),
    ?ON(Peer, begin
        pong = net_adm:ping(Node),
        spawn(fun() -> monitor(process, {message_server, Node}), timer:sleep(infinity) end)
    end),
    target:sigstop(Peer),
    target:term(Daemon),
    target:await_line(Daemon, "peer.unsent .* may be lost"),
    0 = target:await_exit(Daemon),
    target:kill(Peer).

the_example(Config) ->
    Program = built("examples/client/client"),
    case filelib:is_regular(Program) of
        true -> run_example(Program, ?config(peer, Config));
        false -> {skip, "it needs the built examples"}
    end.

run_example(Program, #{name := Name} = Peer) ->
    Options = #{env => [{"HERMOD_COOKIE", target:cookie()}]},
    {0, <<"HELLO\nWORLD\n">>, <<>>} = target:run(Program, [Name, "hello", "world"], Options),
    Arguments = ["--load", Program ++ ".so:" ++ Name],
    #{node := Node} = Daemon = target:start(hermod, #{args => Arguments}),
    {ok, <<"HELLO">>} = ?ON(Peer, gen_server:call({upper, Node}, <<"hello">>, ?PATIENCE)),
    target:stop(Daemon).

%% Only glibc's own malloc maps fresh pages in this way.
large_answers_use_memory_again(Config) ->
    case os:getenv("HERMOD_VARIANT", "gcc") of
        "gcc" ->
            Client = open(?config(peer, Config)),
            {os_pid, OsPid} = erlang:port_info(Client, os_pid),
            Bytes = 135000,
            [First, Second] = [begin
                [{ok, <<_:Bytes/binary>>} = rpc(Client, binary, copy, [<<"x">>, Bytes]) || _ <- lists:seq(1, 20)],
                {ok, Stat} = file:read_file(lists:concat(["/proc/", OsPid, "/stat"])),
                binary_to_integer(lists:nth(10, string:lexemes(Stat, " ")))
            end || _ <- [1, 2]],
            close(Client),
            ?assertMatch(Fresh when Fresh < 10 * Bytes, (Second - First) * 4096);
        _ ->
            {skip, "it needs glibc's malloc"}
    end.
