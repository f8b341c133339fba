%% Commands, a C client and browsers behind a far or slow link. Each case has a network of its own.
%% Host 1 is the data centre, and host 2 is behind the link. The cases mostly wait, so they run in parallel.
-module(slow_links_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(SLOW, #{delay_ms => 30, kbits => 2000}).
-define(UPLINK, #{delay_ms => 30, kbits => 5000}).
-define(FAR, #{delay_ms => 75, kbits => 10000, loss_percent => 0.1}).
-define(LONG_MS, 90000).
-define(ETIMEOUT, -11).

all() -> [{group, Name} || target:kind() =:= hermod, {Name, _, _} <- groups()].

groups() ->
    [{commands, [parallel], [piped_chat_delivers_all, piped_chat_delivers_before_leave, piped_chat_reports_loss, piped_chat_reports_a_missing_answer,
                             chat_obeys_sigterm, pub_keeps_lines_in_flight, pub_sends_one_line_by_default,
                             pub_notices_a_frozen_node, pub_exits_at_its_timeout, pub_names_a_frozen_node_at_its_timeout]},
     {transfers, [parallel], [browser_gets_last_frame, browser_gets_last_frame_over_tls, stuck_browser_delays_no_stop, upload_explains_timeouts,
                              upload_ends_with_a_long_close, upload_with_small_output, dead_link_is_not_reading]}].

init_per_suite(Config) ->
    case {netns:check_lines(), filelib:is_regular(client_driver())} of
        {ok, true} -> Config;
        {ok, false} -> {skip, "it needs client_driver, which `make beam' builds"};
        {Skip, _} -> Skip
    end.

end_per_suite(_) -> ok.

%% ---- hermod chat

piped_chat_delivers_all(_) -> pipe_into_chat("").
piped_chat_delivers_before_leave(_) -> pipe_into_chat("/users\n/leave\n").

pipe_into_chat(Commands) ->
    with_chat(fun(Net, #{node := Node}, Peer) ->
        Input = [[[Line, $\n] || Line <- log_lines()], Commands],
        ?assertMatch({0, _, <<>>}, run(Net, chat_arguments(Node), Input)),
        [_Joined | Heard] = [Text || {'$gen_cast', {message, _, Text}} <- await_kept(Peer, message_handler, 5001)],
        ?assert(lists:prefix(log_lines(), Heard))
    end).

piped_chat_reports_loss(_) ->
    with_chat(fun(Net, Hub, Peer) ->
        Chat = start_long_chat(Net, Hub, Peer),
        target:kill(Hub),
        ?assertEqual(3, target:await_exit(Chat)),
        target:await_line(Chat, "some may be lost")
    end).

%% The frozen node's kernel acknowledges the lines, as a proxy would.
piped_chat_reports_a_missing_answer(_) ->
    Hub = #{node := Node} = target:start(#{subject => false}),
    Input = filename:join(target:log_dir(), target:unique("input")),
    Script = "{ until [ -e \"$0\" ]; do sleep 0.05; done; echo hello; } | \"$@\"",
    Arguments = ["-c", Script, Input, target:hermod(), "chat", "--nick", target:unique("cron"), "--cookie", target:cookie(), "--timeout", "5000",
                 atom_to_list(Node)],
    Chat = target:start(hermod, #{command => {"/bin/sh", Arguments}, expect => exit}),
    target:await_line(Chat, "Joined"),
    target:sigstop(Hub),
    ok = file:write_file(Input, ""),
    ?assertEqual(6, target:await_exit(Chat)),
    target:await_line(Chat, "has not confirmed all lines"),
    target:stop(Hub).

chat_obeys_sigterm(_) ->
    with_chat(fun(Net, Hub, Peer) ->
        Chat = start_long_chat(Net, Hub, Peer),
        target:sigstop(Hub),
        ?assertEqual(128 + 15, target:shutdown(Chat)),
        target:await_line(Chat, "may be lost")
    end).

with_chat(Test) ->
    with_hub(?SLOW, [], fun(Net, #{node := Node} = Hub, Peer) ->
        start_keeper(Peer, message_handler),
        {ok, _} = ?ON(Peer, given:call({message_server, Node}, {connect, <<"ann">>})),
        Test(Net, Hub, Peer)
    end).

chat_arguments(Node) -> ["chat", "--nick", "cron", "--name", "cron@10.0.0.2", atom_to_list(Node)].

log_lines() -> [iolist_to_binary(io_lib:format("line ~80..0b", [N])) || N <- lists:seq(1, 5000)].

%% Returns when the command has read its input, and most lines are still on their way.
%% A command with unread input would wait for a lost server to return. The pipe holds 65 lines when the source ends.
start_long_chat(Net, #{node := Node}, Peer) ->
    Written = filename:absname(target:unique("written"), filename:absname(target:log_dir())),
    Chat = start_command(Net, "seq -f %01000.0f 10000; : >'" ++ Written ++ "'", chat_arguments(Node)),
    target:wait(fun() -> filelib:is_file(Written) end, ?LONG_MS),
    Arrived = length(await_kept(Peer, message_handler, 0)),
    await_kept(Peer, message_handler, Arrived + 1000),
    Chat.

%% ---- hermod pub

%% One line at a time would take over seven minutes.
pub_keeps_lines_in_flight(_) ->
    with_subscriber(fun(Net, #{node := Node}, Peer) ->
        Numbers = lists:seq(1, 3000),
        Input = ["{\n" | [[integer_to_list(N), $\n] || N <- Numbers]],
        {2, Counts, Errors} = run(Net, ["pub", "--in-flight", "256", atom_to_list(Node), "news"], Input),
        ?assertMatch(<<"hermod: line 1 is skipped", _/binary>>, Errors),
        ?assertEqual(binary:copy(<<"1\n">>, 3000), Counts),
        ?assertEqual(Numbers, await_kept(Peer, subscriber, 3000))
    end).

%% That pace protects slow subscribers.
pub_sends_one_line_by_default(_) ->
    with_subscriber(fun(Net, #{node := Node}, _) ->
        {Ms, {0, _, _}} = target:ms(fun() -> run(Net, ["pub", atom_to_list(Node), "news"], lists:duplicate(40, "1\n")) end),
        ?assert(Ms >= 40 * 150)
    end).

%% The frozen node's kernel would accept these lines for minutes.
pub_notices_a_frozen_node(_) ->
    with_subscriber(fun(Net, #{node := Node} = Hub, Peer) ->
        Pub = start_command(Net, "while echo 1; do sleep 0.3; done", ["pub", "--in-flight", "256", atom_to_list(Node), "news"]),
        await_kept(Peer, subscriber, 1),
        target:sigstop(Hub),
        ?assertEqual(6, target:await_exit(Pub)),
        ?assertMatch([<<"hermod: no answer from pubsub", _/binary>>], [Line || Line <- target:lines(Pub), Line =/= <<"1">>])
    end).

pub_exits_at_its_timeout(_) ->
    with_subscriber(fun(Net, #{node := Node}, _) ->
        Commands = [start_command(Net, Source, ["pub", "--timeout", "8000", atom_to_list(Node), "news"])
                    || Source <- ["echo 1; exec tail --pid $$ -f /dev/null", "yes 1"]],
        ?assertEqual([6, 6], [target:await_exit(Pub) || Pub <- Commands]),
        target:await_line(hd(Commands), "the input was not finished within 8000 ms")
    end).

pub_names_a_frozen_node_at_its_timeout(_) ->
    with_subscriber(fun(Net, #{node := Node} = Hub, Peer) ->
        Pub = start_command(Net, "yes 1", ["pub", "--timeout", "12000", atom_to_list(Node), "news"]),
        await_kept(Peer, subscriber, 2),
        target:sigstop(Hub),
        ?assertEqual(6, target:await_exit(Pub)),
        target:await_line(Pub, "no answer from")
    end).

with_subscriber(Test) ->
    with_hub(?FAR, [], fun(Net, #{node := Node} = Hub, Peer) ->
        Pid = start_keeper(Peer, subscriber),
        ok = ?ON(Peer, given:call({pubsub, Node}, {subscribe, <<"news">>, Pid})),
        Test(Net, Hub, Peer)
    end).

%% ---- a socket that closes after a large frame

browser_gets_last_frame(_) -> read_last_frame("ws", [], #{}).

browser_gets_last_frame_over_tls(_) ->
    [Pem, Ca] = [filename:join(target:log_dir(), File) || File <- ["hub.pem", "hub_ca.pem"]],
    ok = certificates:issue(certificates:authority(target:log_dir(), "hub_ca"), Pem, ["10.0.0.1", {10, 0, 0, 1}]),
    read_last_frame("wss", ["--channels-cert", Pem, "--channels-key", Pem], #{cacertfile => Ca}).

read_last_frame(Scheme, Args, Options) ->
    with_closing_socket(Args, fun(_, Phone) ->
        ?ON(Phone, begin
            Browser = open_browser(Scheme, Options),
            browser:frame(Browser, 1, <<"go">>),
            First = receive {browser, Browser, What, Value} -> {What, Value} after ?LONG_MS -> timeout end,
            ?assertEqual(3000000, case First of {stray, [_, _, _, _, Text]} -> byte_size(Text); Other -> Other end),
            ?assertEqual({closed, 1000}, browser:next(Browser))
        end)
    end).

%% The browser's kernel accepts data in the first five seconds, so the socket is still there at the stop.
stuck_browser_delays_no_stop(_) ->
    with_closing_socket([], fun(Hub, Phone) ->
        ?ON(Phone, spawn(fun() ->
            Browser = open_browser("ws", #{}),
            browser:pause(Browser),
            browser:frame(Browser, 1, <<"go">>),
            timer:sleep(infinity)
        end)),
        target:await_line(Hub, "channels.close"),
        timer:sleep(6500),
        ?assertMatch({Ms, 0} when Ms < 3000, target:ms(fun() -> target:shutdown(Hub) end)),
        target:await_line(Hub, "channels.unsent")
    end).

open_browser(Scheme, Options) ->
    {ok, Browser} = browser:connect(Scheme ++ "://10.0.0.1:4000/socket", Options),
    Browser.

with_closing_socket(Args, Test) ->
    with_peer(?SLOW, fun(Net, #{node := App} = Peer) ->
        ?ON(Peer, register(socket, spawn(fun serve_one_frame/0))),
        Server = lists:flatten(io_lib:format("{socket, ~w}", [App])),
        Hub = start_hub(Net, ["--channels", "10.0.0.1:4000", "--channels-socket", Server, "--log-level", "debug" | Args]),
        Phone = target:start_peer(netns:place(Net, 2)),
        try Test(Hub, Phone) after lists:foreach(fun target:stop/1, [Phone, Hub]) end
    end).

%% Takes the place of Hermod.Socket, and answers the browser's first frame.
serve_one_frame() ->
    receive {'$gen_call', {Hub, _} = From, {connect, #{id := Id}}} -> gen_server:reply(From, {ok, self(), self()}) end,
    receive Frame when element(tuple_size(Frame), Frame) =:= <<"go">> -> ok end,
    Hub ! {socket_push, Id, text, <<"[null,null,\"t\",\"e\",\"", (binary:copy(<<"x">>, 3000000))/binary, "\"]">>},
    Hub ! {socket_close, Id, 1000},
    timer:sleep(infinity).

%% ---- a C client uploads

upload_explains_timeouts(_) ->
    with_client(?SLOW, #{}, fun(Client, Net, _) ->
        assert_timeout("its node is reading.*hm_client_set_send_timeout", upload(Client, 200, 100000)),
        assert_timeout("its node is reading.*output_high", ask(Client, {rpc, 2000, erlang, node, []})),
        netns:drop(Net, [{1, 2}]),
        assert_timeout("did not read them in time", ask(Client, close))
    end).

%% The close needs over five seconds. This case and the next follow the recipes of docs/howto/client.md.
upload_ends_with_a_long_close(_) ->
    with_client(?UPLINK, #{}, fun(Client, _, Peer) ->
        ok = ask(Client, {send_timeout, 120000}),
        ok = upload(Client, 100, 100000),
        ok = ask(Client, close),
        assert_uploaded(Peer, 100)
    end).

upload_with_small_output(_) ->
    with_client(?UPLINK, #{output_high => 256 * 1024, output_low => 128 * 1024}, fun(Client, _, Peer) ->
        ok = upload(Client, 6000, 1000),
        ok = ask(Client, close),
        assert_uploaded(Peer, 6000)
    end).

dead_link_is_not_reading(_) ->
    with_client(?UPLINK, #{}, fun(Client, Net, _) ->
        ok = upload(Client, 50, 100000),
        netns:drop(Net, [{1, 2}]),
        assert_timeout("its node has not read", upload(Client, 100, 100000)),
        assert_timeout("did not read them in time", ask(Client, close))
    end).

with_client(Line, Options, Test) ->
    with_peer(Line, fun(Net, #{node := Node} = Peer) ->
        start_keeper(Peer, sink),
        {Program, Args} = netns:command(Net, 2, client_driver(), []),
        Client = open_port({spawn_executable, Program}, [{args, Args}, {env, environment(Net)}, {packet, 4}, binary, exit_status]),
        ok = ask(Client, {open, Node, Options}),
        Test(Client, Net, Peer),
        port_command(Client, <<>>),
        ?EXPECT({Client, {exit_status, 0}})
    end).

client_driver() -> filename:join(os:getenv("HERMOD_BUILD"), "client_driver").

upload(Client, Count, Size) -> ask(Client, {flood, sink, Count, <<0:Size/unit:8>>}).

%% c_api/c_src/client_driver.c has the commands.
ask(Client, Command) ->
    port_command(Client, term_to_binary({1, Command})),
    case receive {Client, {data, Bytes}} -> binary_to_term(Bytes) after ?LONG_MS -> error(no_answer) end of
        {_, 0, _, _} -> ok;
        {_, Error, _, Why} -> {Error, Why}
    end.

assert_timeout(Pattern, {?ETIMEOUT, Why}) -> ?assertMatch({match, _}, re:run(Why, Pattern), Why).

assert_uploaded(Peer, Count) -> ?assertEqual(lists:seq(1, Count), [N || {N, _} <- await_kept(Peer, sink, Count)]).

%% ---- hosts

with_peer(Line, Test) ->
    Net = netns:start_lines([#{}, Line]),
    try
        Peer = target:start_peer(netns:place(Net, 1)),
        try Test(Net, Peer) after target:stop(Peer) end
    after
        netns:stop(Net)
    end.

with_hub(Line, Args, Test) ->
    with_peer(Line, fun(Net, Peer) ->
        Hub = start_hub(Net, Args),
        try Test(Net, Hub, Peer) after target:stop(Hub) end
    end).

start_hub(Net, Args) -> target:start(hermod, maps:merge(netns:place(Net, 1), #{args => Args, subject => false})).

environment(#{epmd_port := Port}) -> [{"HERMOD_COOKIE", target:cookie()}, {"ERL_EPMD_PORT", integer_to_list(Port)}].

run(Net, Args, Input) ->
    {Program, AllArgs} = netns:command(Net, 2, target:hermod(), Args),
    target:run(Program, AllArgs, #{env => environment(Net), stdin => Input, timeout => ?LONG_MS}).

%% The command reads the output of Source, which is a shell's line.
start_command(Net, Source, Args) ->
    Script = "exec \"$0\" \"$@\" < <(exec 2>/dev/null; " ++ Source ++ ")",
    Command = {os:find_executable("bash"), ["-c", Script, target:hermod() | Args]},
    target:start(hermod, maps:merge(netns:place(Net, 2), #{command => Command, env => environment(Net), expect => exit})).

%% The process leaves all messages in its mailbox.
start_keeper(Peer, Name) ->
    ?ON(Peer, begin register(Name, spawn(timer, sleep, [infinity])), whereis(Name) end).

await_kept(Peer, Name, Count) ->
    ?ON(Peer, begin
        target:wait(fun() ->
            {_, Length} = process_info(whereis(Name), message_queue_len),
            Length >= Count orelse {arrived, Length}
        end),
        element(2, process_info(whereis(Name), messages))
    end).
