%% Starts one daemon for each fault of inject.c. It plays a scenario with the fault, and then again without it.
-module(fault_sweep).
-export([main/0]).

-define(FAULT_MS, 2500). % a fault may leave a caller waiting
-define(PATIENCE_MS, 20000).

main() ->
    logger:set_primary_config(level, none),
    fault_scenarios:start_application(),
    Scenarios = case init:get_plain_arguments() of
        [] -> fault_scenarios:all();
        Names -> lists:map(fun list_to_atom/1, Names)
    end,
    Results = lists:flatmap(fun sweep/1, Scenarios),
    Failed = length([failed || failed <- Results]),
    io:format("faults of ~s: ~b passed, ~b failed~n", [os:getenv("FAULT_KIND"), length(Results) - Failed, Failed]),
    halt(if Failed =:= 0, Results =/= [] -> 0; true -> 1 end).

%% Repeats a scenario until it meets no new fault.
sweep(Scenario) ->
    {#{name := Name} = Daemon, Problems} = trial(Scenario),
    case {[Text || <<"FAULT ", Text/binary>> <- target:lines(Daemon)], Problems} of
        {[], []} ->
            [];
        {[], _} ->
            io:format("~s fails without a fault: ~0p; see ~s.log~n", [Scenario, Problems, Name]),
            [failed];
        {_, _} when Problems =:= []; Problems =:= [refuses_to_start] ->
            [passed | sweep(Scenario)];
        {[Fault | _], _} ->
            io:format("~s: ~s~n    ~0P; see ~s.log~n", [Scenario, describe(Fault), Problems, 20, Name]),
            [failed | sweep(Scenario)]
    end.

describe(Fault) ->
    [Key, Function, Error | Offsets] = string:lexemes(binary_to_list(Fault), " "),
    {0, Frames, _} = target:run("addr2line", ["-fps", "-e", target:hermod() | Offsets]),
    ["FAULT_ONLY=", Key, ", ", Error, " from ", Function, [["\n    ", Frame] || Frame <- string:lexemes(Frames, "\n")]].

trial(Scenario) ->
    Tracker = fault_scenarios:start_tracker(),
    arm(Scenario =:= start),
    #{name := Name} = Daemon = target:start(hermod, #{host => "localhost", subject => false, expect => exit,
                                                      args => fault_scenarios:options(),
                                                      env => [{"LD_PRELOAD", "./inject.so"}]}),
    Node = list_to_atom(Name ++ "@localhost"),
    Problems = case await_start(Daemon, 300) of
        running -> play_with_fault(Scenario, Node) ++ stop(Daemon, Scenario);
        Status when Status > 0, Status < 128 -> [refuses_to_start];
        Status -> [{exit_status, Status}]
    end,
    target:kill(Daemon),
    coordinator:stop(Tracker),
    {Daemon, Problems}.

%% A fault can cost the ready line.
await_start(_, 0) ->
    running;
await_start(Daemon, Tries) ->
    case {target:await_exit(Daemon, 20), re:run(target:lines(Daemon), " is ready: ")} of
        {timeout, nomatch} -> await_start(Daemon, Tries - 1);
        {timeout, _} -> running;
        {Status, _} -> Status
    end.

play_with_fault(start, Node) ->
    arm(false),
    first_problem([connect | fault_scenarios:services()], Node);
play_with_fault(stop, Node) ->
    first_problem([connect], Node);
play_with_fault(Scenario, Node) ->
    Before = first_problem([connect || Scenario =/= connect], Node),
    arm(true),
    Others = case play(Scenario, Node, ?FAULT_MS) of
        ok -> [];
        _ -> fault_scenarios:services() -- [Scenario]
    end,
    arm(false),
    Before ++ first_problem([connect, Scenario | Others], Node).

stop(#{ospid := OsPid} = Daemon, Scenario) ->
    IsIdle = fun(Ms) -> timer:sleep(Ms), not is_running(OsPid) end,
    Spinning = [spins || not lists:any(IsIdle, [0, 30, 100, 300, 1000])],
    arm(Scenario =:= stop),
    Spinning ++ [{exit_status, Status} || Status <- [target:shutdown(Daemon)], Status =/= 0].

is_running(OsPid) ->
    case file:read_file(lists:concat(["/proc/", OsPid, "/stat"])) of
        {ok, Stat} -> binary:match(Stat, <<") R ">>) =/= nomatch;
        {error, _} -> false
    end.

arm(IsArmed) -> ok = file:write_file("state", if IsArmed -> <<1>>; true -> <<0>> end, [read]).

first_problem([], _) ->
    [];
first_problem([Scenario | Rest], Node) ->
    case play(Scenario, Node, ?PATIENCE_MS) of
        ok -> first_problem(Rest, Node);
        Problem -> [{Scenario, Problem}]
    end.

%% The player never exits normally, so its linked processes end with it.
play(Scenario, Node, Ms) ->
    Id = integer_to_binary(erlang:unique_integer([positive])),
    {Player, Monitor} = spawn_monitor(fun() -> fault_scenarios:play(Scenario, Node, Id), exit(ok) end),
    receive
        {'DOWN', Monitor, _, _, Reason} -> Reason
    after Ms ->
        Lines = [Line || {_, Stack} <- [process_info(Player, current_stacktrace)],
                         {fault_scenarios, play, _, Place} <- Stack, {line, Line} <- Place],
        coordinator:stop(Player),
        demonitor(Monitor, [flush]),
        {waits_in_line, list_to_tuple(Lines)}
    end.
