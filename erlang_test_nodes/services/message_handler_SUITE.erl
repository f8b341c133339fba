%% The daemon's own message_handler, which writes chat messages to the log.
-module(message_handler_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

all() ->
    case target:kind() of
        beam -> [];
        hermod -> [logs_nick_and_text, text_stays_text, flood_is_limited, is_supervised,
                   burst_is_shown_whole, dropped_lines_are_reported, stop_reports_dropped_lines,
                   can_be_left_out, loaded_code_has_the_name, loaded_code_takes_the_name_later,
                   returns_after_a_fun, returns_after_unregister, returns_after_a_shell,
                   a_fun_keeps_the_name, stays_down_after_terminate_child,
                   loaded_code_replaces_it_for_good, loaded_code_replaces_it_after_a_fun]
    end.

init_per_suite(C) -> [{peer1, target:start_peer()} | C].
end_per_suite(C) -> given:no_nodes(C).

init_per_testcase(Case, C) -> [{daemon, target:start(options(Case))} | C].
end_per_testcase(_, C) -> target:stop(daemon(C)).

options(can_be_left_out) -> #{args => ["--without", "message_handler"]};
options(loaded_code_has_the_name) ->
    #{subject => false, args => ["--load", target:fixture("subject.so") ++ ":message_handler"]};
options(loaded_code_takes_the_name_later) -> #{};
options(loaded_code_replaces_it_for_good) -> #{};
options(loaded_code_replaces_it_after_a_fun) -> #{};
options(_) -> #{subject => false}.

daemon(C) -> proplists:get_value(daemon, C).
handler(C) -> {message_handler, maps:get(node, daemon(C))}.
where({Name, Node}) -> erpc:call(Node, erlang, whereis, [Name]).

expect_line(C, Nick, Text, Pattern) ->
    ?ON(given:peer(C), gen_server:cast(handler(C), {message, Nick, Text})),
    target:await_line(daemon(C), "info +chat.message +" ++ Pattern ++ "$").

logs_nick_and_text(C) ->
    expect_line(C, <<"jane">>, <<"hello">>, "jane: hello"),
    expect_line(C, joe, "grüß dich", "joe: grüß dich"),
    expect_line(C, 7, {ok, 1}, "7: \\{:ok, 1\\}").

text_stays_text(C) ->
    expect_line(C, <<"a\nb">>, <<"%s%n\e[2J", 0, "\nend">>, "a b: %s%n end"),
    expect_line(C, <<"long">>, binary:copy(<<"€"/utf8>>, 100000), "long: €{266}\\.\\.\\."),
    expect_line(C, binary:copy(<<"n">>, 5000), <<"kept">>, "n{128}\\.\\.\\.: kept").

flood_is_limited(C) ->
    Say = fun() -> gen_server:cast(handler(C), {message, <<"jane">>, <<"hi">>}) end,
    ?assertEqual(#{received => 5000}, ?ON(given:peer(C), begin
        [Say() || _ <- lists:seq(1, 5000)],
        sys:get_state(handler(C), ?PATIENCE)
    end)),
    Lines = fun(Text) -> [L || L <- target:lines(daemon(C)), string:find(L, Text) =/= nomatch] end,
    target:wait(fun() ->
        target:on(given:peer(C), Say),
        Lines("similar lines were dropped") =/= []
    end),
    ?assert(length(Lines("chat.message")) < 2500).

-spec say_all([tuple()], [string()]) -> map().
say_all(C, Texts) ->
    ?ON(given:peer(C), begin
        [gen_server:cast(handler(C), {message, <<"jane">>, Text}) || Text <- Texts],
        sys:get_state(handler(C), ?PATIENCE)
    end).

-spec captures([tuple()], string()) -> [string()].
captures(C, Pattern) ->
    [Text || Line <- target:lines(daemon(C)),
             {match, [Text]} <- [re:run(Line, Pattern, [{capture, all_but_first, list}])]].

%% Waits until the shown and the reported lines add up.
-spec await_total([tuple()], pos_integer()) -> term().
await_total(C, Total) ->
    target:wait(fun() ->
        Reports = captures(C, "log.limit .* chat.message \\((\\d+) similar"),
        Dropped = lists:sum([list_to_integer(Count) || Count <- Reports]),
        Dropped > 0 andalso Dropped + length(captures(C, "jane: (hi)")) =:= Total
    end).

%% The lines are several times what a pipe holds.
-spec burst_is_shown_whole([tuple()]) -> term().
burst_is_shown_whole(C) ->
    Numbers = [integer_to_list(N) || N <- lists:seq(1, 1000)],
    say_all(C, [Number ++ lists:duplicate(300, $x) || Number <- Numbers]),
    target:await_line(daemon(C), "jane: 1000x"),
    ?assertEqual(Numbers, captures(C, "jane: (\\d+)x{300}$")).

-spec dropped_lines_are_reported([tuple()]) -> term().
dropped_lines_are_reported(C) ->
    say_all(C, lists:duplicate(5000, "hi")),
    await_total(C, 5000).

%% The first burst uses up the allowance, so the stop does not depend on the reader's speed.
-spec stop_reports_dropped_lines([tuple()]) -> term().
stop_reports_dropped_lines(C) ->
    dropped_lines_are_reported(C),
    say_all(C, lists:duplicate(5000, "hi")),
    ?assertEqual(0, target:shutdown(daemon(C))),
    await_total(C, 10000).

is_supervised(C) ->
    ?ON(given:peer(C), begin
        Monitor = monitor(process, handler(C)),
        ?assertMatch({status, _, _, _}, sys:get_status(handler(C))),
        exit(where(handler(C)), kill),
        ?EXPECT({'DOWN', Monitor, process, _, killed}),
        target:wait(fun() -> is_pid(where(handler(C))) end)
    end),
    expect_line(C, <<"jane">>, <<"again">>, "jane: again").

can_be_left_out(C) ->
    ?assertEqual(undefined, ?ON(given:peer(C), where(handler(C)))).

loaded_code_has_the_name(C) ->
    ?assertEqual(hi, ?ON(given:peer(C), gen_server:call(handler(C), {echo, hi}))).

loaded_code_takes_the_name_later(C) ->
    {_, Node} = handler(C),
    ?ON(given:peer(C), begin
        Monitor = monitor(process, handler(C)),
        Subject = where({subject, Node}),
        true = gen_server:call(Subject, {unregister, subject}),
        ?assert(gen_server:call(Subject, {register, message_handler})),
        ?EXPECT({'DOWN', Monitor, process, _, shutdown}),
        target:wait(fun() ->
            not lists:keymember(message_handler, 1, supervisor:which_children({hermod_sup, Node}))
        end),
        ?assertEqual(Subject, where(handler(C)))
    end).

-spec loaded_code_replaces_it_for_good([tuple()]) -> term().
loaded_code_replaces_it_for_good(C) ->
    {_, Node} = handler(C),
    ?ON(given:peer(C), begin
        {ok, Server} = given:call(Node, {spawn, message_handler, false}),
        ok = gen_server:stop(Server)
    end),
    stays_away(C).

-spec loaded_code_replaces_it_after_a_fun([tuple()]) -> term().
loaded_code_replaces_it_after_a_fun(C) ->
    returns_after_a_fun(C),
    loaded_code_replaces_it_for_good(C).

%% ---- funs and shells borrow the name

-spec returns_after_a_fun([tuple()]) -> term().
returns_after_a_fun(C) ->
    true = evaluate(C, "register(message_handler, self())"),
    is_back(C).

-spec returns_after_unregister([tuple()]) -> term().
returns_after_unregister(C) ->
    Borrower = borrow(C),
    ?ON(given:peer(C), Borrower ! unregister),
    target:wait(fun() -> ?ON(given:peer(C), where(handler(C))) =/= Borrower end),
    is_back(C),
    ?assert(?ON(given:peer(C), erpc:call(node(Borrower), erlang, is_process_alive, [Borrower]))).

-spec returns_after_a_shell([tuple()]) -> term().
returns_after_a_shell(C) ->
    {_, Node} = handler(C),
    Name = target:unique("terminal") ++ "@" ++ target:host(),
    Shell = terminal:with(["erl", "-sname", Name, "-remsh", atom_to_list(Node)], fun(Terminal) ->
        terminal:keys(Terminal, "", terminal:prompt()),
        ?assertEqual(<<"true">>, terminal:enter(Terminal, "register(message_handler, self()).")),
        ?ON(given:peer(C), where(handler(C)))
    end),
    ?ON(given:peer(C), given:gone(Shell)),
    is_back(C).

%% The supervisor pauses for a second at most.
-spec a_fun_keeps_the_name([tuple()]) -> term().
a_fun_keeps_the_name(C) ->
    Borrower = borrow(C),
    timer:sleep(1500),
    ?assertEqual(Borrower, ?ON(given:peer(C), where(handler(C)))),
    ?assertEqual([], captures(C, "(supervisor.failed)")).

-spec stays_down_after_terminate_child([tuple()]) -> term().
stays_down_after_terminate_child(C) ->
    {_, Node} = handler(C),
    Supervise = fun(Request) -> ?ON(given:peer(C), supervisor:Request({hermod_sup, Node}, message_handler)) end,
    Borrower = borrow(C),
    ok = Supervise(terminate_child),
    ?ON(given:peer(C), begin exit(Borrower, kill), given:gone(Borrower) end),
    stays_away(C),
    true = evaluate(C, "register(message_handler, self())"),
    stays_away(C),
    {ok, _} = Supervise(restart_child),
    is_back(C).

%% Returns a process that has the name, until it receives `unregister'.
-spec borrow([tuple()]) -> pid().
borrow(C) ->
    {_, Node} = handler(C),
    Fun = given:shell_fun("register(message_handler, self()),"
                          "receive unregister -> unregister(message_handler) end, timer:sleep(infinity)"),
    Borrower = ?ON(given:peer(C), spawn(Node, Fun)),
    target:wait(fun() -> ?ON(given:peer(C), where(handler(C))) =:= Borrower end),
    Borrower.

-spec evaluate([tuple()], string()) -> term().
evaluate(C, Body) ->
    {_, Node} = handler(C),
    ?ON(given:peer(C), erpc:call(Node, given:shell_fun(Body))).

-spec is_back([tuple()]) -> term().
is_back(C) ->
    target:wait(fun() -> is_pid(?ON(given:peer(C), where(handler(C)))) end),
    expect_line(C, <<"jane">>, <<"back">>, "jane: back").

%% The handler would return at once.
-spec stays_away([tuple()]) -> ok.
stays_away(C) ->
    timer:sleep(300),
    ?assertEqual(undefined, ?ON(given:peer(C), where(handler(C)))).
