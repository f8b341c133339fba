%% Measures how a pool behaves when it gets more calls than it can run. It is compared with the same number of ports behind a gen_server with a plain queue.
%%
%% Calls arrive at a fixed rate, whatever happens to earlier ones. Each sleeps 10 ms in C and has a timeout of 500 ms. The capacity is the rate that the same
%% workers reach when callers wait for each answer, and a call is always queued.
-module(bench_overload).
-behaviour(gen_server).
-export([run/0, init/1, handle_call/3, handle_cast/2, handle_info/2]).

-define(WORKERS, 2).
-define(WORK_MS, 10).
-define(TIMEOUT_MS, 500).
-define(SECONDS, 4).
-define(BURST, 4000).
-define(LOADS, [1, 1.3, 2, 5, 10]).

-spec run() -> [bench_goals:miss()].
run() ->
    {ok, Pool} = hermod:start_link([{name, bench_overload}, {load, os:getenv("HOME") ++ "/bench_native.so"}, {size, ?WORKERS}]),
    Call = fun() -> hermod:call(bench_overload, nap, [?WORK_MS], ?TIMEOUT_MS) end,
    Capacity = capacity(Call),
    io:format("~noverload: ~b workers, calls of ~b ms with a timeout of ~b ms, capacity ~b calls/s~n", [?WORKERS, ?WORK_MS, ?TIMEOUT_MS, round(Capacity)]),
    io:format("  ~6ts ~12ts ~8ts ~14ts ~9ts ~9ts ~18ts~n", ["load", "answered, %", "busy/s", "busy, ms p50", "timeouts", "replaced", "ports answered, %"]),
    Missed = lists:append([row(Load, Capacity, Call) || Load <- ?LOADS]),
    gen_server:stop(Pool),
    Missed ++ burst().

%% Eight workers need about 1.2 s for these calls of 2 ms, and the timeout is 5 s.
burst() ->
    {ok, Pool} = hermod:start_link([{name, bench_overload}, {load, os:getenv("HOME") ++ "/bench_native.so"}, {size, 8}]),
    Round = fun(_) ->
        Callers = [spawn_monitor(fun() -> exit(hermod:call(bench_overload, nap, [2], 5000)) end) || _ <- lists:seq(1, ?BURST)],
        length([x || _ <- Callers, {error, _} <- [receive {'DOWN', _, _, _, Result} -> Result end]])
    end,
    Refused = lists:max(lists:map(Round, [1, 2, 3])),
    gen_server:stop(Pool),
    bench_goals:row("calls refused, of a burst of 4000 that fits its timeout", Refused, [{limit, at_most, 0}]).

row(Load, Capacity, Call) ->
    Before = os_pids(),
    Outcomes = offer(Load * Capacity, Call),
    Replaced = length(os_pids() -- Before),
    Busy = lists:sort([Us || {{error, busy}, Us} <- Outcomes]),
    Answered = answered(Outcomes) / Capacity,
    Name = io_lib:format("overload of ~w: ", [Load]),
    {OfAnswered, TooFew} = bench_goals:judge([Name, "answered, %"], 100 * Answered, [{limit, at_least, 85}]),
    {OfReplaced, TooMany} = bench_goals:judge([Name, "workers replaced"], Replaced, [{limit, at_most, 0}]),
    io:format("  ~6.1f ~12b ~8b ~14.2f ~9b ~9b ~18b  ~ts  ~ts~n",
              [float(Load), round(100 * Answered), length(Busy) div (?SECONDS - 1), median(Busy) / 1000, length([x || {{error, timeout}, _} <- Outcomes]),
               Replaced, round(100 * answered(offer_to_ports(Load * Capacity)) / Capacity),
               OfAnswered, OfReplaced]),
    TooFew ++ TooMany.

os_pids() -> [OsPid || #{os_pid := OsPid} <- maps:get(programs, hermod:info(bench_overload))].

answered(Outcomes) -> length([x || {{ok, _}, _} <- Outcomes]) / (?SECONDS - 1).

median([]) -> 0;
median(Sorted) -> lists:nth(length(Sorted) div 2 + 1, Sorted).

capacity(Call) ->
    {Count, Each} = {2 * ?WORKERS, 1000 div ?WORK_MS},
    {Us, _} = timer:tc(fun() ->
        Callers = [spawn_monitor(fun() -> [{ok, _} = Call() || _ <- lists:seq(1, Each)] end) || _ <- lists:seq(1, Count)],
        [receive {'DOWN', Monitor, _, _, normal} -> ok end || {_, Monitor} <- Callers]
    end),
    Count * Each * 1.0e6 / Us.

%% The result and the time of each call after the first second, in which the queue fills.
offer(PerSecond, Call) ->
    Self = self(),
    Start = erlang:monotonic_time(millisecond),
    Count = round(PerSecond * ?SECONDS),
    [begin
         timer:sleep(max(0, Start + round(N * 1000 / PerSecond) - erlang:monotonic_time(millisecond))),
         spawn_link(fun() -> {Us, Result} = timer:tc(Call), Self ! {outcome, N, {Result, Us}} end)
     end || N <- lists:seq(1, Count)],
    [Outcome || _ <- lists:seq(1, Count), {N, Outcome} <- [receive {outcome, I, O} -> {I, O} end], N > PerSecond].

%% ---- ports that get every call in turn

offer_to_ports(PerSecond) ->
    {ok, Server} = gen_server:start_link(?MODULE, [], []),
    Outcomes = offer(PerSecond, fun() -> try {ok, gen_server:call(Server, nap, ?TIMEOUT_MS)} catch exit:_ -> {error, timeout} end end),
    gen_server:stop(Server),
    Outcomes.

-type state() :: {Idle :: [port()], Running :: #{port() => gen_server:from()}, Waiting :: queue:queue(gen_server:from())}.

-spec init([]) -> {ok, state()}.
init([]) ->
    Command = {spawn_executable, os:getenv("HOME") ++ "/port_echo"},
    {ok, {[open_port(Command, [{packet, 4}, binary, {args, [integer_to_list(?WORK_MS)]}]) || _ <- lists:seq(1, ?WORKERS)], #{}, queue:new()}}.

-spec handle_call(nap, gen_server:from(), state()) -> {noreply, state()}.
handle_call(nap, From, {Idle, Running, Waiting}) ->
    {noreply, dispatch({Idle, Running, queue:in(From, Waiting)})}.

-spec handle_info({port(), {data, binary()}}, state()) -> {noreply, state()}.
handle_info({Port, {data, _}}, {Idle, Running, Waiting}) ->
    gen_server:reply(map_get(Port, Running), ok),
    {noreply, dispatch({[Port | Idle], Running, Waiting})}.

-spec handle_cast(term(), state()) -> {noreply, state()}.
handle_cast(_, State) -> {noreply, State}.

dispatch(State = {Idle, Running, Waiting}) ->
    case {Idle, queue:out(Waiting)} of
        {[Port | Others], {{value, From}, Left}} ->
            port_command(Port, <<0>>),
            {Others, Running#{Port => From}, Left};
        _ ->
            State
    end.
