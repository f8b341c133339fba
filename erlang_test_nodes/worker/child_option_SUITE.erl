%% `hermod start --child': an OS process that belongs to this test and exits with it, whatever it is doing. Its native code is c_src/native.c.
-module(child_option_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(NODE, "native@localhost").

all() ->
    case target:kind() of
        hermod -> [ready_line, takes_nothing_meant_for_a_daemon, needs_a_cookie, refuses_other_cookies, stops_when_told, is_killed_when_told, is_killed_when_it_was_told_to_stop_and_hangs,
                   ends_with_its_input, ends_with_its_parent, ends_while_it_starts, functions,
                   servers_come_back, says_which_name_is_taken,
                   says_where_it_fell];
        beam -> []
    end.

%% ---- a child of this process

start() -> start(#{}).
start(Opts) ->
    Port = open(Opts),
    {os_pid, OsPid} = erlang:port_info(Port, os_pid),
    Line = await(Port, " is ready: "),
    {match, [Number]} = re:run(Line, "port (\\d+),", [{capture, [1], list}]),
    #{port => Port, os_pid => OsPid, listens => Number, line => Line}.

%% Also run on a peer, which has neither this module nor the environment of the run.
open(Opts) ->
    #{program := Program, native := Native} = maps:merge(places(), Opts),
    open_port({spawn_executable, Program},
              [{args, ["start", "--child", "--load", Native ++ ":native" | maps:get(args, Opts, [])]},
               {env, [{"HERMOD_COOKIE", "secret"} | maps:get(env, Opts, [])]}, exit_status, stderr_to_stdout, {line, 8192}, binary]).

places() -> #{program => target:hermod(), native => target:fixture("native.so")}.

%% Waits for the next line that contains Text.
await(Port, Text) ->
    Line = ?EXPECT({Port, {data, {eol, L}}}, L),
    ct:log("~ts", [Line]),
    case string:find(Line, Text) of
        nomatch -> await(Port, Text);
        _ -> Line
    end.

%% Returns the child's exit status and its remaining lines.
the_end(Port) -> the_end(Port, []).
the_end(Port, Lines) ->
    receive
        {Port, {data, {_, Line}}} -> the_end(Port, [Line | Lines]);
        {Port, {exit_status, Status}} -> ct:log("~b~n~ts", [Status, lists:join("\n", lists:reverse(Lines))]), {Status, lists:reverse(Lines)}
    after ?PATIENCE -> error({does_not_end, lists:reverse(Lines)}) end.

%% A child whose parent was killed may stay a zombie, if no process collects its exit status.
gone(OsPid) ->
    target:wait(fun() ->
        case file:read_file("/proc/" ++ integer_to_list(OsPid) ++ "/stat") of
            {ok, Stat} -> re:run(Stat, "\\) [ZX] ") =/= nomatch;
            _ -> true
        end
    end).

hermod(Child, [Command | Args]) -> hermod(Child, [Command | Args], "secret").
hermod(#{listens := Number}, [Command | Args], Cookie) ->
    {Status, Out, Err} = target:run(target:hermod(), [Command, "--dial-port", Number, ?NODE | Args],
                                    #{env => [{"HERMOD_COOKIE", Cookie}, {"HERMOD_TLS_CERT", false}, {"HERMOD_TLS_CA", false}]}),
    ct:log("~p -> ~p~n~ts~n~ts", [Args, Status, Out, Err]),
    {Status, Out, Err}.

%% Runs a command that gets no answer, in another process.
hermod_aside(Child, Args) -> spawn(fun() -> hermod(Child, Args) end).

occupy(_, idle) -> ok;
occupy(#{port := Port} = C, busy) -> hermod_aside(C, ["send", "busy", "go"]), await(Port, "busy");
occupy(#{port := Port} = C, hung) -> hermod_aside(C, ["rpc", "native", "hang"]), await(Port, "hanging").


%% ---- what it is

ready_line(_) ->
    #{port := Port, os_pid := OsPid, listens := Number, line := Line} = start(#{args => ["--log-level", "error"]}),
    ?assertEqual(?NODE ++ " is ready: port " ++ Number ++ ", pid " ++ integer_to_list(OsPid) ++ ", cookie from $HERMOD_COOKIE", binary_to_list(Line)),
    {error, econnrefused} = gen_tcp:connect({127, 0, 0, 2}, list_to_integer(Number), []),
    {ok, Score} = file:read_file("/proc/" ++ integer_to_list(OsPid) ++ "/oom_score_adj"),
    ?assertEqual(<<"1000">>, string:trim(Score)),
    os:cmd("kill -INT " ++ integer_to_list(OsPid)), % Ctrl-C, if it came
    port_command(Port, "q"),
    ?assertEqual({0, []}, the_end(Port)).

%% The child also creates no files in its home directory.
takes_nothing_meant_for_a_daemon(_) ->
    Home = filename:join(target:log_dir(), target:unique("home")),
    ok = file:make_dir(Home),
    C = start(#{env => [{"HOME", Home}, {"HERMOD_SNAME", "daemon"}, {"HERMOD_CONFIG", "/no/such/file"}, {"HERMOD_LISTEN", "192.0.2.1"},
                        {"HERMOD_CONNECT", "a@b"}, {"HERMOD_WHAT", "x"}, {"NOTIFY_SOCKET", "/no/such/socket"}, {"ERL_EPMD_PORT", "1"}]}),
    {0, Names, _} = hermod(C, ["rpc", "erlang", "registered"]),
    ?assertEqual([], [S || S <- ["message_server", "pubsub", "tracer", "user_list"], string:find(Names, S) =/= nomatch]),
    port_command(maps:get(port, C), "q"),
    {0, Lines} = the_end(maps:get(port, C)),
    ?assertEqual([], [L || L <- Lines, re:run(L, " (warn|error) ") =/= nomatch]),
    ?assertEqual({ok, []}, file:list_dir(Home)),
    ok = file:del_dir(Home).

needs_a_cookie(_) ->
    {2, [Line | _]} = the_end(open(#{env => [{"HERMOD_COOKIE", false}]})),
    {match, _} = re:run(Line, "\\$HERMOD_COOKIE").

refuses_other_cookies(_) ->
    C = start(),
    {4, _, _} = hermod(C, ["ping"], "other"),
    {0, _, _} = hermod(C, ["ping"]),
    port_close(maps:get(port, C)),
    gone(maps:get(os_pid, C)).

%% ---- how it exits

stops_when_told(_) ->
    [begin
         C = #{port := Port} = start(),
         occupy(C, Doing),
         port_command(Port, "q"),
         {0, _} = the_end(Port)
     end || Doing <- [idle, busy]].

is_killed_when_it_was_told_to_stop_and_hangs(_) ->
    C = #{port := Port} = start(),
    occupy(C, hung),
    port_command(Port, "q"),
    port_command(Port, "k"),
    {128 + 9, _} = the_end(Port).

is_killed_when_told(_) ->
    [begin
         C = #{port := Port} = start(),
         occupy(C, Doing),
         port_command(Port, "k"),
         {128 + 9, _} = the_end(Port)
     end || Doing <- [idle, busy, hung]].

ends_with_its_input(_) ->
    [begin
         C = start(),
         occupy(C, Doing),
         port_close(maps:get(port, C)),
         gone(maps:get(os_pid, C))
     end || Doing <- [idle, busy, hung]].

%% The peer is killed, so it cannot tell the child to stop.
ends_with_its_parent(_) ->
    Places = places(),
    [begin
         P = target:start_peer(),
         C = ?ON(P, begin
             Me = self(),
             spawn(fun() -> Me ! {child, start(Places)}, receive after infinity -> ok end end),
             receive {child, Child} -> Child end
         end),
         Doing =:= hung andalso hermod_aside(C, ["rpc", "native", "hang"]),
         Doing =:= hung andalso target:wait(fun() -> is_hung(C) end),
         target:kill(P),
         gone(maps:get(os_pid, C))
     end || Doing <- [idle, hung]].

%% Returns whether the child has stopped answering.
is_hung(C) ->
    {Status, _, _} = hermod(C, ["ping", "--timeout", "100"]),
    Status =/= 0.

ends_while_it_starts(_) ->
    Port = open(#{env => [{"TEST_HANG_AT_LOAD", "1"}]}),
    {os_pid, OsPid} = erlang:port_info(Port, os_pid),
    await(Port, "loading"),
    port_close(Port),
    gone(OsPid).

%% ---- its native code

functions(_) ->
    C = start(),
    {0, <<"yes\n">>, _} = hermod(C, ["rpc", "native", "valid?"]),
    {7, _, Err} = hermod(C, ["rpc", "native", "fall", "[nowhere]"]),
    {match, _} = re:run(Err, "bad argument"),
    port_close(maps:get(port, C)).

servers_come_back(_) ->
    C = start(),
    Call = fun(Request) -> {Status, Out, _} = hermod(C, ["call", "Native.Counter", Request]), {Status, Out} end,
    {0, <<"{ok,2}\n">>} = Call("{add, 2}"),
    {0, <<"{ok,5}\n">>} = Call("{add, 3}"),
    {1, _} = Call("stop"),
    await(maps:get(port, C), "counter was started again; it had exited with enough"),
    {0, <<"{ok,1}\n">>} = Call("{add, 1}"),
    port_close(maps:get(port, C)).

says_which_name_is_taken(_) ->
    #{native := Native} = places(),
    {1, Lines} = the_end(open(#{args => ["--load", Native ++ ":other"]})),
    ?assertMatch([_], [L || L <- Lines, re:run(L, "native\\.start .*Elixir\\.Native\\.Counter.*taken") =/= nomatch]).

%% The exit status gives the signal, and the first line that names native.so gives the function.
%% AddressSanitizer reports nothing for an abort, and cannot name the caller of an invalid address.
says_where_it_fell(_) ->
    Pattern = case target:is_sanitized() of true -> "^ *#0 .* in ~s "; false -> "^/.*/native\\.so\\(~s\\+0x[0-9a-f]+\\) ?\\[0x[0-9a-f]+\\]$" end,
    [begin
         C = #{port := Port} = start(),
         hermod_aside(C, ["rpc", "native", Function, "[" ++ How ++ "]"]),
         {Status, Lines} = the_end(Port),
         ?assertEqual(case target:is_sanitized() of true -> 128 + 6; false -> 128 + Signal end, Status, {Function, How}),
         [First | _] = [L || L <- Lines, re:run(L, "/native\\.(so\\(|c:)") =/= nomatch],
         ?assertMatch({match, _}, re:run(First, io_lib:format(Pattern, [Place])), First)
     end || Function <- ["fall", "fall_on_pool"],
            {How, Signal, Place} <- [{"write", 11, "write_nowhere"}, {"deep", 11, "go_deeper"}]
                ++ [Fall || Fall <- [{"call", 11, "call_nowhere"}, {"abort", 6, "give_up_here"}], not target:is_sanitized()]].
