%% What a call of native code costs, beside the other ways to call something: a port with {packet, 4} behind a gen_server, a gen_server of this VM, a
%% function on a second BEAM. All from one VM, in turns of a hundred calls, so that what else the machine does hits all of them.
-module(bench_native).
-behaviour(gen_server).
-export([run/1, measure/1, target/3, init/1, handle_call/3, handle_cast/2, handle_info/2]).

-define(TURNS, 100).
-define(CALLS, 100).
-define(BUSY_TURNS, 4).
-define(LARGE, 1 bsl 20).
-define(LARGE_TURNS, 10).
-define(LARGE_CALLS, 20).
-define(CALLERS, 16).
-define(CALLS_EACH, 500).
-define(PATIENCE, 60000).

%% Returns how many targets are missed. In a new VM with the flags that an application has: the load generator's schedulers don't spin.
-spec run(node()) -> non_neg_integer().
run(Beam) ->
    Arguments = ["-hidden", "-pa", os:getenv("HOME") | string:lexemes(os:getenv("BENCH_CARRIER"), " ")],
    {ok, Peer, Node} = peer:start_link(#{name => peer:random_name(), args => Arguments}),
    try erpc:call(Node, ?MODULE, measure, [Beam]) after peer:stop(Peer) end.

-spec measure(node()) -> non_neg_integer().
measure(Beam) ->
    File = os:getenv("HOME") ++ "/bench_native.so",
    Rounds = list_to_integer(os:getenv("BENCH_ROUNDS")),
    Start = fun() -> {ok, Pid} = hermod:start_link([{name, bench_functions}, {load, File}]), Pid end,
    [FirstUs | Later] = [begin {Us, Pid} = timer:tc(Start), gen_server:stop(Pid), Us end || _ <- lists:seq(0, 5)],
    Functions = Start(),
    #{programs := [#{os_pid := OsPid}]} = hermod:info(bench_functions),
    Kb = resident_kb(OsPid),
    {ok, Servers} = hermod:start_link([{name, bench_servers}, {load, File}, {servers, [bench_echo]}]),
    {ok, Port} = gen_server:start_link(?MODULE, port, []),
    {ok, Local} = gen_server:start_link(?MODULE, local, []),
    Ways = [
        {"a port with {packet, 4} behind a gen_server", fun(M) -> gen_server:call(Port, M, ?PATIENCE) end},
        {"hermod:call, a C function", fun(M) -> {ok, Back} = hermod:call(bench_functions, echo, [M], ?PATIENCE), Back end},
        {"gen_server:call, a server in C", fun(M) -> gen_server:call(bench_echo, M, ?PATIENCE) end},
        {"gen_server:call, in this VM", fun(M) -> gen_server:call(Local, M, ?PATIENCE) end},
        {"erpc:call, a function of a second BEAM", fun(M) -> erpc:call(Beam, lists, last, [[M]], ?PATIENCE) end}
    ],
    [call_times(Way, {item, 1}, ?CALLS) || {_, Way} <- Ways],
    Small = in_turns(Ways, {item, 1}, Rounds * ?TURNS, ?CALLS),
    Large = in_turns(Ways, binary:copy(<<"x">>, ?LARGE), Rounds * ?LARGE_TURNS, ?LARGE_CALLS),
    Busy = bench_load:while_busy(fun() -> in_turns(Ways, {item, 1}, Rounds * ?BUSY_TURNS, ?CALLS) end),
    io:format("~nnative code, one caller~n  ~-46ts ~10ts ~10ts ~12ts ~14ts ~18ts~n", ["", "us p50", "us p99", "1 MiB, us", "calls/s, 16", "VM busy, us mean"]),
    [io:format("  ~-46ts ~10.1f ~10.1f ~12b ~14b ~18b~n", [Name, percentile(50, S), percentile(99, S), round(percentile(50, L)), rate(Way), mean(B)])
     || {{Name, Way}, {S, L, B}} <- lists:zip(Ways, lists:zip3(Small, Large, Busy))],
    io:format("  a program is ready after ~.1f ms (the VM's first, which loads crypto: ~b) and has ~b KB resident~n",
              [lists:nth(3, lists:sort(Later)) / 1000, FirstUs div 1000, Kb]),
    [PortSmall, CallSmall, ServerSmall | _] = [percentile(50, S) || S <- Small],
    [PortLarge, CallLarge | _] = [percentile(50, L) || L <- Large],
    [gen_server:stop(P) || P <- [Functions, Servers, Port, Local]],
    target("hermod:call to the port", CallSmall / PortSmall, 1.5) + target("a server in C to the port", ServerSmall / PortSmall, 1.1) +
        target("1 MiB there and back to the port", CallLarge / PortLarge, 1 / 3).

target(Name, Ratio, AtMost) ->
    io:format("  ~-46ts ~10.2f  ~ts~n", [Name, Ratio, case Ratio =< AtMost of
        true -> io_lib:format("(at most ~.2f)", [AtMost]);
        false -> io_lib:format("MISSED: at most ~.2f", [AtMost])
    end]),
    case Ratio =< AtMost of true -> 0; false -> 1 end.

%% For each way its times, sorted.
in_turns(Ways, Message, Turns, Calls) ->
    Rounds = [[call_times(Way, Message, Calls) || {_, Way} <- Ways] || _ <- lists:seq(1, Turns)],
    [lists:sort(lists:append([lists:nth(N, Round) || Round <- Rounds])) || N <- lists:seq(1, length(Ways))].

call_times(Way, Message, Calls) ->
    [begin
        Before = erlang:monotonic_time(),
        Message = Way(Message),
        erlang:monotonic_time() - Before
    end || _ <- lists:seq(1, Calls)].

rate(Way) ->
    Before = erlang:monotonic_time(),
    Pids = [spawn_monitor(fun() -> call_times(Way, {item, 1}, ?CALLS_EACH) end) || _ <- lists:seq(1, ?CALLERS)],
    [receive {'DOWN', Monitor, _, _, normal} -> ok end || {_, Monitor} <- Pids],
    ?CALLERS * ?CALLS_EACH * erlang:convert_time_unit(1, second, native) div (erlang:monotonic_time() - Before).

percentile(Percent, Sorted) ->
    erlang:convert_time_unit(lists:nth(max(1, length(Sorted) * Percent div 100), Sorted), native, nanosecond) / 1000.

-spec mean([integer()]) -> integer().
mean(Times) -> erlang:convert_time_unit(lists:sum(Times) div length(Times), native, microsecond).

resident_kb(OsPid) ->
    {ok, Text} = file:read_file(["/proc/", integer_to_list(OsPid), "/status"]),
    {match, [Kb]} = re:run(Text, "VmRSS:\\s+(\\d+) kB", [{capture, all_but_first, binary}]),
    binary_to_integer(Kb).

%% ---- the two gen_servers that are compared

init(local) -> {ok, local};
init(port) -> {ok, {open_port({spawn_executable, os:getenv("HOME") ++ "/port_echo"}, [{packet, 4}, binary, exit_status]), queue:new()}}.

handle_call(Message, _, local) -> {reply, Message, local};
handle_call(Message, From, {Port, Waiting}) ->
    port_command(Port, term_to_binary(Message)),
    {noreply, {Port, queue:in(From, Waiting)}}.

handle_info({Port, {data, Data}}, {Port, Waiting}) ->
    {{value, From}, Left} = queue:out(Waiting),
    gen_server:reply(From, binary_to_term(Data)),
    {noreply, {Port, Left}}.

handle_cast(_, State) -> {noreply, State}.
