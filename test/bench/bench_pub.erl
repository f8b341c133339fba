%% The benchmark `pub': the CPU time of `hermod pub' for a line of a file, beside a BEAM that makes
%% the same calls. The BEAM has its terms ready, and its start is not measured.
-module(bench_pub).
-export([run/2, publish/3]).

-define(LINES, 100000).
-define(TOPIC, <<"lines">>).

%% Takes the daemon, and a BEAM with its OS pid.
-spec run(node(), {node(), string()}) -> [bench_goals:miss()].
run(Daemon, Beam) ->
    io:format("~n`hermod pub --json' with ~b short lines~n", [?LINES]),
    File = filename:join(os:getenv("HOME"), "lines"),
    Lines = [io_lib:format("{\"id\": ~b, \"t\": 21.5}~n", [Id]) || Id <- lists:seq(1, ?LINES)],
    ok = file:write_file(File, Lines),
    report(Daemon, Beam, File, 256, [{limit, at_most, 0.5}])
        ++ report(Daemon, Beam, File, 1, []).

%% Takes the minimum of the rounds, since other load only adds time.
-spec report(node(), {node(), string()}, file:filename(), pos_integer(), [bench_goals:goal()]) ->
          [bench_goals:miss()].
report(Daemon, Beam, File, InFlight, Goals) ->
    Rounds = lists:seq(1, list_to_integer(os:getenv("BENCH_ROUNDS"))),
    {Ours, Theirs} = lists:unzip([{command_us(Daemon, File, InFlight),
                                   beam_us(Daemon, Beam, InFlight)} || _ <- Rounds]),
    Name = ["--in-flight ", integer_to_list(InFlight)],
    bench_goals:row([Name, ": us CPU for a line"], lists:min(Ours), []) ++
    bench_goals:row([Name, ": multiple of a BEAM's"], lists:min(Ours) / lists:min(Theirs), Goals).

-spec command_us(node(), file:filename(), pos_integer()) -> float().
command_us(Daemon, File, InFlight) ->
    Script = "TIMEFORMAT='%3U %3S'; time \"$BENCH_PROGRAM\" pub --json --in-flight ~b ~s ~s "
             "<\"$0\" >\"$0.counts\"",
    Arguments = ["-c", io_lib:format(Script, [InFlight, Daemon, ?TOPIC]), File],
    Port = open_port({spawn_executable, os:find_executable("bash")},
                     [{args, Arguments}, {line, 200}, stderr_to_stdout, exit_status]),
    Times = receive {Port, {data, {eol, Line}}} -> string:lexemes(Line, " ") end,
    receive {Port, {exit_status, Status}} -> 0 = Status end,
    true = filelib:file_size(File ++ ".counts") =:= 2 * ?LINES,
    lists:sum(lists:map(fun list_to_float/1, Times)) * 1.0e6 / ?LINES.

-spec beam_us(node(), {node(), string()}, pos_integer()) -> float().
beam_us(Daemon, {Beam, OsPid}, InFlight) ->
    pong = erpc:call(Beam, net_adm, ping, [Daemon]),
    Before = bench_load:cpu_ns(OsPid),
    ok = erpc:call(Beam, ?MODULE, publish, [Daemon, ?LINES, InFlight]),
    (bench_load:cpu_ns(OsPid) - Before) / 1000 / ?LINES.

%% Runs on the BEAM.
-spec publish(node(), pos_integer(), pos_integer()) -> ok.
publish(Daemon, Count, InFlight) ->
    Ask = fun(Id) ->
        gen_server:send_request({pubsub, Daemon}, {publish, ?TOPIC, #{<<"id">> => Id, <<"t">> => 21.5}})
    end,
    Next = fun(Id, Requests) ->
        {{value, Oldest}, Others} = queue:out(Requests),
        {reply, 0} = gen_server:receive_response(Oldest, infinity),
        case Id =< Count of true -> queue:in(Ask(Id), Others); false -> Others end
    end,
    First = queue:from_list(lists:map(Ask, lists:seq(1, InFlight))),
    true = queue:is_empty(lists:foldl(Next, First, lists:seq(InFlight + 1, InFlight + Count))),
    ok.
