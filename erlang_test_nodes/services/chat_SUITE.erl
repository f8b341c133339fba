%% `hermod chat' as a user at a terminal sees it. The room is the exercise's own server on a BEAM (target beam),
%% or Hermod's message_server (target hermod).
-module(chat_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

all() -> [{group, pipe}, {group, terminal}] ++ case target:kind() of hermod -> [{group, hermod_only}]; beam -> [] end.
groups() ->
    Cases = [join_and_talk, private_message, users, leave_and_join, quit_leaves, end_of_input, help],
    [{pipe, [], Cases ++ [nick_in_use, nick_not_allowed, no_server, wrong_cookie, comes_back, nothing_more_to_say, elixir_client_hears,
                          is_hidden, paths_are_text, unknown_commands_are_refused, a_regained_connection_is_a_loss,
                          a_notice_is_no_refusal, unread_input_at_a_signal]},
     {terminal, [], Cases ++ [prompt_survives, pasted_tabs_separate_words]},
     %% what the exercise's server lacks
     {hermod_only, [], [killed_client_has_left, long_lines_are_refused, listens_on_the_loopback]}].

init_per_suite(C) ->
    case filelib:is_regular(target:hermod()) of
        true -> [{peer1, target:start_peer()} | C];
        false -> {skip, "there is no hermod program to test"}
    end.
end_per_suite(C) -> given:no_nodes(C).

init_per_group(terminal, C) ->
    [{terminal, true} | C];
init_per_group(_, C) -> C.
end_per_group(_, _) -> ok.

init_per_testcase(_, C) -> [{room, room(target:unique("room"))} | C].
end_per_testcase(_, C) -> target:stop(proplists:get_value(room, C)).

%% A node with an empty room.
room(Name) ->
    T = target:start(#{name => Name, subject => false}),
    case target:kind() of
        beam -> {ok, _} = ?ON(T, 'Elixir.Conformance.Chat.Server':start());
        hermod -> ok
    end,
    T.

room_of(C) -> atom_to_list(maps:get(node, proplists:get_value(room, C))).

%% ---- a user at a terminal: a process that owns the port and collects the output

enter(C, Nick) -> enter(C, Nick, []).
enter(C, Nick, Args) ->
    Name = target:unique("chat"),
    Command = ["chat", "--server", room_of(C), "--nick", Nick, "--sname", Name] ++ Args,
    Env = [{"HERMOD_COOKIE", target:cookie()}, {"TERM", "xterm"}, {"HOME", target:log_dir()}],
    {Program, All} = case proplists:get_value(terminal, C, false) of
        true ->
            %% script runs a shell, which runs the program. The arguments need no quotes.
            {os:find_executable("script"), ["-qfec", lists:append(lists:join(" ", ["exec", "\"$HERMOD\"" | Command])), "/dev/null"]};
        false -> {target:hermod(), Command}
    end,
    Me = self(),
    Pid = spawn(fun() ->
        monitor(process, Me),
        Port = open_port({spawn_executable, Program}, [{args, All}, {env, Env}, exit_status, stderr_to_stdout, binary]),
        OsPid = case erlang:port_info(Port, os_pid) of {os_pid, Found} -> Found; undefined -> exited end,
        Me ! {self(), OsPid},
        terminal(Port, <<>>, undefined)
    end),
    OsPid = ?EXPECT({Pid, P}, P),
    #{pid => Pid, nick => Nick, node => Name ++ "@" ++ target:host(), chat_ospid => OsPid}.

terminal(Port, Seen, Status) ->
    receive
        {Port, {data, D}} -> terminal(Port, <<Seen/binary, D/binary>>, Status);
        {Port, {exit_status, S}} -> terminal(Port, Seen, S);
        {type, Text} -> catch port_command(Port, [Text, $\n]), terminal(Port, Seen, Status);
        {'DOWN', _, process, _, _} -> exit(the_test_is_over); % closes the port, which ends the input
        {raw, Text} -> catch port_command(Port, Text), terminal(Port, Seen, Status);
        {seen, From} -> From ! {seen, self(), Seen, Status}, terminal(Port, Seen, Status)
    end.

types(#{pid := Pid}, Text) -> Pid ! {type, unicode:characters_to_binary(Text)}, ok.

%% Returns the screen without the escape sequences of line editing. Text after a carriage return counts as a new line.
screen(#{pid := Pid}) ->
    Pid ! {seen, self()},
    {Raw, Status} = ?EXPECT({seen, Pid, S, St}, {S, St}),
    Plain = lists:foldl(fun({Regex, With}, Text) -> re:replace(Text, Regex, With, [global, {return, binary}]) end, Raw,
                        [{"\e\\[[0-9;?]*[A-Za-z]|\e[=>]|\x{07}", ""}, {"\r\n", "\n"}, {"\r", "\n"}]),
    {Plain, Status}.

sees(Who, Regex) ->
    try
        target:wait(fun() ->
            {Text, Status} = screen(Who),
            case re:run(Text, Regex, [unicode, multiline]) of
                {match, _} -> true;
                nomatch when Status =:= undefined -> false;
                nomatch -> error({ended_before, Regex, Status, Text})
            end
        end)
    catch error:{never_became_true, _} -> error({never_seen, Regex, screen(Who)})
    end.

sees_not(Who, Regex) ->
    {Text, _} = screen(Who),
    ?assertEqual(nomatch, re:run(Text, Regex, [unicode, multiline]), Text).

gone(Who) ->
    target:wait(fun() ->
        case screen(Who) of
            {_, undefined} -> false;
            {_, Status} -> {true, {ended, Status}}
        end
    end).

joined(C, Nick) ->
    Who = enter(C, Nick),
    sees(Who, "^\\* Joined the chatroom \\*$"),
    sees(Who, "^\\* Users in the room: .*" ++ Nick ++ ".* \\*$"),
    Who.

says(Who, Text) -> types(Who, Text).
quit(Who) -> types(Who, "/quit"), {ended, 0} = gone(Who), ok.
nick(Name) -> target:unique(Name).

%% server@host> nick: text
line(C, Nick, Text) -> "^" ++ room_of(C) ++ "> " ++ Nick ++ ": " ++ Text ++ "$".
star(Nick, What) -> "\\* " ++ Nick ++ " has " ++ What ++ " \\*".

%% ---- the cases

join_and_talk(C) ->
    [A, B, D] = [nick(N) || N <- ["ann", "bob", "cat"]],
    Ann = joined(C, A),
    [sees(Ann, "^" ++ maps:get(node, Ann) ++ "> ") || proplists:get_value(terminal, C, false)],
    Bob = joined(C, B),
    sees(Bob, "^\\* Users in the room: (" ++ A ++ ":" ++ B ++ "|" ++ B ++ ":" ++ A ++ ") \\*$"),
    sees(Ann, line(C, B, star(B, "joined"))),
    Cat = joined(C, D),
    [sees(W, line(C, D, star(D, "joined"))) || W <- [Ann, Bob]],
    says(Ann, "hello all"),
    [sees(W, line(C, A, "hello all")) || W <- [Bob, Cat]],
    says(Bob, "ünïcode 日本"),
    [sees(W, line(C, B, "ünïcode 日本")) || W <- [Ann, Cat]],
    sees_not(Ann, line(C, A, "hello all")),
    [quit(W) || W <- [Cat, Bob, Ann]].

private_message(C) ->
    [A, B, D] = [nick(N) || N <- ["ann", "bob", "cat"]],
    [Ann, Bob, Cat] = [joined(C, N) || N <- [A, B, D]],
    says(Ann, "/pm " ++ B ++ " for you only"),
    sees(Bob, line(C, A, "for you only")),
    says(Ann, "and this for all"),
    [sees(W, line(C, A, "and this for all")) || W <- [Bob, Cat]],
    sees_not(Cat, "for you only"),
    [quit(W) || W <- [Ann, Bob, Cat]].

users(C) ->
    [A, B] = [nick(N) || N <- ["ann", "bob"]],
    [Ann, Bob] = [joined(C, N) || N <- [A, B]],
    says(Ann, "/users"),
    sees(Ann, line(C, "server", "users: (" ++ A ++ ", " ++ B ++ "|" ++ B ++ ", " ++ A ++ ")")),
    [quit(W) || W <- [Ann, Bob]].

leave_and_join(C) ->
    [A, B] = [nick(N) || N <- ["ann", "bob"]],
    [Ann, Bob] = [joined(C, N) || N <- [A, B]],
    says(Ann, "/leave"),
    sees(Bob, line(C, A, star(A, "left"))),
    sees(Ann, "/join"),
    says(Ann, "/join"),
    sees(Bob, line(C, A, star(A, "joined"))),
    sees(Ann, "Joined the chatroom(.|\n)*Joined the chatroom"),
    says(Ann, "again"),
    sees(Bob, line(C, A, "again")),
    [quit(W) || W <- [Ann, Bob]].

%% /quit leaves the room first.
end_of(C, End) ->
    [A, B] = [nick(N) || N <- ["ann", "bob"]],
    [Ann, Bob] = [joined(C, N) || N <- [A, B]],
    End(Ann),
    sees(Bob, line(C, A, star(A, "left"))),
    {ended, 0} = gone(Ann),
    Again = joined(C, A),
    [quit(W) || W <- [Again, Bob]].

end_of_input(C) ->
    case proplists:get_value(terminal, C, false) of
        true -> end_of(C, fun(#{pid := Pid}) -> Pid ! {raw, <<4>>} end);
        false ->
            %% all input is available at once, and the command handles all of it before it exits
            [A, B] = [nick(N) || N <- ["ann", "bob"]],
            Bob = joined(C, B),
            {0, Out, _} = target:run(target:hermod(), ["chat", "--server", room_of(C), "--nick", A, "--sname", target:unique("chat")],
                                     #{stdin => "one\n/users\ntwo\n/users\n", env => [{"HERMOD_COOKIE", target:cookie()}]}),
            {match, _} = re:run(Out, "\\* Joined the chatroom \\*"),
            {match, _} = re:run(Out, line(C, "server", "users: (" ++ A ++ ", " ++ B ++ "|" ++ B ++ ", " ++ A ++ ")"), [multiline]),
            [sees(Bob, line(C, A, Said)) || Said <- ["one", "two", star(A, "left")]],
            %% as with other commands, the node is an argument; the nick defaults to $USER
            {0, _, _} = target:run(target:hermod(), ["chat", room_of(C), "--sname", target:unique("chat")],
                                   #{stdin => "three\n", env => [{"HERMOD_COOKIE", target:cookie()}, {"USER", A}]}),
            sees(Bob, line(C, A, "three")),
            quit(Bob)
    end.

quit_leaves(C) -> end_of(C, fun(Who) -> types(Who, "/quit") end).

help(C) ->
    Ann = joined(C, nick("ann")),
    says(Ann, "/help"),
    [sees(Ann, Command) || Command <- ["/leave", "/join", "/users", "/pm", "/quit|message"]],
    quit(Ann).

%% Libraries give work to the nodes of Node.list().
-spec is_hidden(list()) -> term().
is_hidden(C) ->
    Room = maps:get(node, proplists:get_value(room, C)),
    #{node := Name} = Ann = joined(C, nick("ann")),
    ?ON(given:peer(C), ?assert(lists:member(list_to_atom(Name), erpc:call(Room, erlang, nodes, [hidden])))),
    quit(Ann).

nick_in_use(C) ->
    A = nick("ann"),
    Ann = joined(C, A),
    Other = enter(C, A),
    {ended, Status} = gone(Other),
    ?assertNotEqual(0, Status),
    sees(Other, "in use|taken|nick_in_use"),
    quit(Ann).

nick_not_allowed(C) ->
    Other = enter(C, "server"),
    {ended, Status} = gone(Other),
    ?assertNotEqual(0, Status),
    sees(Other, "not allowed|nick_not_allowed").

no_server(C) ->
    Lost = enter([{room, #{node => list_to_atom("not_there@" ++ target:host())}} | C], nick("ann")),
    {ended, 3} = gone(Lost).

wrong_cookie(C) ->
    Lost = enter(C, nick("ann"), ["--cookie", "wrong"]),
    {ended, 4} = gone(Lost),
    sees(Lost, "cookie").

%% The room stops and restarts. The client joins again by itself.
comes_back(C) ->
    T = #{name := Name} = proplists:get_value(room, C),
    [A, B] = [nick(N) || N <- ["ann", "bob"]],
    [Ann, Bob] = [joined(C, N) || N <- [A, B]],
    target:kill(T),
    target:wait(fun() -> not lists:keymember(Name, 1, target:epmd_names()) end),
    T2 = room(Name),
    P = target:start_peer(),
    ?ON(P, begin
        Room = maps:get(node, T2),
        target:wait(fun() ->
            Nick = list_to_binary(target:unique("look")),
            {ok, Users} = gen_server:call({message_server, Room}, {connect, Nick}),
            ok = gen_server:call({message_server, Room}, {disconnect, Nick}),
            length(binary:split(Users, <<":">>, [global])) =:= 3
        end)
    end),
    [sees(W, "is back") || W <- [Ann, Bob]],
    says(Ann, "here again"),
    sees(Bob, line(C, A, "here again")),
    [quit(W) || W <- [Ann, Bob]],
    [target:stop(X) || X <- [T2, P]].

%% The input ends while the room is down.
nothing_more_to_say(_) ->
    Room = #{node := Node} = room(target:unique("room")),
    End = filename:join(target:log_dir(), target:unique("end")),
    Script = "until [ -e \"$2\" ]; do sleep 0.05; done | \"$0\" chat --sname \"$3\" \"$1\"",
    T = target:start(hermod, #{expect => exit, env => [{"HERMOD_COOKIE", target:cookie()}],
                               command => {"/bin/sh", ["-c", Script, target:hermod(), atom_to_list(Node), End, target:unique("chat")]}}),
    target:await_line(T, "Joined the chatroom"),
    target:kill(Room),
    target:await_line(T, "waiting for it to come back"),
    ok = file:write_file(End, ""),
    3 = target:await_exit(T),
    target:await_line(T, "nothing more to say").

%% ---- a script's exit status

pipe(C, Nick, Input) ->
    {Status, _, _} = target:run(target:hermod(), ["chat", room_of(C), "--nick", Nick, "--sname", target:unique("chat")],
                                #{stdin => Input, env => [{"HERMOD_COOKIE", target:cookie()}]}),
    Status.

paths_are_text(C) ->
    [A, B] = [nick(N) || N <- ["ann", "bob"]],
    Bob = joined(C, B),
    ?assertEqual(0, pipe(C, A, "/dev/sda1 is full\n//etc too\nzero\0byte\n/leave\n")),
    [sees(Bob, line(C, A, Text)) || Text <- ["/dev/sda1 is full", "/etc too", "zero byte"]],
    quit(Bob).

%% A mistyped /pm has a private text.
unknown_commands_are_refused(C) ->
    [A, B] = [nick(N) || N <- ["ann", "bob"]],
    Bob = joined(C, B),
    [?assertEqual(2, pipe(C, A, Input)) || Input <- ["/pm nobody\n", "/leave\nsesame\n", "/msg bob sesame\n/PM bob sesame\n/pm/bob sesame\n/pm,bob/carl sesame\ndone\n"]],
    sees(Bob, line(C, A, "done")),
    sees_not(Bob, "sesame"),
    quit(Bob).

long_lines_are_refused(C) ->
    ?assertEqual([0, 2, 2], [pipe(C, nick("ann"), [binary:copy(<<"a">>, Size), "\n"]) || Size <- [8192, 8193, 20000]]).

%% Ann cannot know whether her first line has arrived. Bob had said nothing, so he has lost nothing.
a_regained_connection_is_a_loss(C) ->
    Room = maps:get(node, proplists:get_value(room, C)),
    [A, B] = [nick(N) || N <- ["ann", "bob"]],
    [Ann, Bob] = [joined(C, N) || N <- [A, B]],
    says(Ann, "before"),
    sees(Bob, line(C, A, "before")),
    [true = ?ON(given:peer(C), erpc:call(Room, erlang, disconnect_node, [list_to_atom(Node)])) || #{node := Node} <- [Ann, Bob]],
    [sees(W, "is back") || W <- [Ann, Bob]],
    says(Bob, "after"),
    sees(Ann, line(C, B, "after")),
    quit(Bob),
    types(Ann, "/quit"),
    ?assertEqual({ended, 3}, gone(Ann)),
    sees(Ann, "some may be lost").

a_notice_is_no_refusal(C) ->
    #{node := Node} = Ann = joined(C, nick("ann")),
    says(Ann, "hello"),
    Notice = [{message_handler, list_to_atom(Node)}, {'$gen_cast', {message, <<"server">>, <<"restart at noon">>}}],
    ?ON(given:peer(C), erpc:call(list_to_atom(room_of(C)), erlang, send, Notice)), % only the room is connected to the client
    sees(Ann, "restart at noon"),
    quit(Ann).

%% The client reads no input while the room is down. The port writes the line before the terminal process answers.
unread_input_at_a_signal(C) ->
    Ann = joined(C, nick("ann")),
    target:kill(proplists:get_value(room, C)),
    sees(Ann, "waiting for it to come back"),
    says(Ann, "unread"),
    sees(Ann, "waiting"),
    os:cmd("kill " ++ integer_to_list(maps:get(chat_ospid, Ann))),
    ?assertEqual({ended, 128 + 15}, gone(Ann)).

%% A listener on all addresses would accept a connection to any address of the loopback network.
listens_on_the_loopback(C) ->
    #{node := Node} = Ann = joined(C, nick("ann")),
    {_, Port} = lists:keyfind(hd(string:split(Node, "@")), 1, target:epmd_names()),
    ?assertMatch({ok, _}, gen_tcp:connect({127, 0, 0, 1}, Port, [], 5000)),
    ?assertMatch({error, _}, gen_tcp:connect({127, 0, 0, 2}, Port, [], 500)),
    quit(Ann).

%% The client registers message_handler, so any process's cast is printed. The client's own messages reach an Elixir client.
elixir_client_hears(C) ->
    Room = maps:get(node, proplists:get_value(room, C)),
    P = given:peer(C),
    [A, E] = [nick(N) || N <- ["ann", "eve"]],
    Ann = joined(C, A),
    Eve = {Room, list_to_binary(E)},
    ?ON(P, begin
        true = net_kernel:connect_node(Room),
        {ok, _} = 'Elixir.Conformance.Chat.Client':restart(Room),
        {ok, _} = 'Elixir.Conformance.Chat.Client':connect(Eve)
    end),
    sees(Ann, line(C, E, star(E, "joined"))),
    ?ON(P, 'Elixir.Conformance.Chat.Client':say(Eve, <<"from Elixir">>)),
    sees(Ann, line(C, E, "from Elixir")),
    says(Ann, "from hermod"),
    Nick = list_to_binary(A),
    ?ON(P, target:wait(fun() -> lists:member({Nick, <<"from hermod">>}, 'Elixir.Conformance.Chat.Client':heard()) end)),
    quit(Ann),
    ?ON(P, begin
        target:wait(fun() ->
            lists:member({Nick, <<"* ", Nick/binary, " has left *">>}, 'Elixir.Conformance.Chat.Client':heard())
        end),
        ok = 'Elixir.Conformance.Chat.Client':disconnect(Eve)
    end).

%% On a terminal, a message that arrives while the user types does not erase the typed text.
prompt_survives(C) ->
    [A, B] = [nick(N) || N <- ["ann", "bob"]],
    [Ann, Bob] = [joined(C, N) || N <- [A, B]],
    #{pid := Pid} = Ann,
    Pid ! {raw, <<"half a ">>},
    says(Bob, "interrupting"),
    sees(Ann, line(C, B, "interrupting")),
    sees(Ann, "^" ++ maps:get(node, Ann) ++ "> half a "),
    says(Ann, "sentence"),
    sees(Bob, line(C, A, "half a sentence")),
    [quit(W) || W <- [Ann, Bob]].

%% A tab still completes when it arrives with other keys, as over a slow ssh.
pasted_tabs_separate_words(C) ->
    [A, B] = [nick(N) || N <- ["ann", "bob"]],
    [Ann, Bob] = [joined(C, N) || N <- [A, B]],
    types(Bob, "nuts\t1\t20"),
    sees(Ann, line(C, B, "nuts 1 20")),
    types(Bob, "one three\e[1;5Dtwo "),
    sees(Ann, line(C, B, "one two three")),
    types(Bob, "/p\tan\tpsst"),
    sees(Ann, line(C, B, "psst")),
    [quit(W) || W <- [Ann, Bob]].

killed_client_has_left(C) ->
    [A, B] = [nick(N) || N <- ["ann", "bob"]],
    [Ann, Bob] = [joined(C, N) || N <- [A, B]],
    os:cmd("kill -KILL " ++ integer_to_list(maps:get(chat_ospid, Ann))),
    sees(Bob, line(C, A, star(A, "left"))),
    Again = joined(C, A),
    [quit(W) || W <- [Again, Bob]].
