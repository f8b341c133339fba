%% Plays one workload on fresh nodes, with Hermod or with its twin in the middle.
-module(oracle_play).
-include("conformance.hrl").
-export([run/2]).

-define(CONNECT_MS, 1000).
-define(SLOW_LINK_SECONDS, 5). % what the whole workload takes on a slow link; a feed takes 4
-define(MIN_RATE, 500000).
-define(MIN_WINDOW, 32768).
-define(MIDDLE_HOST, 1).
-define(SINK_HOST, 2).

%% Returns the receivers' records, and the warnings in Hermod's log.
%% With a neighbour, the sink is on another host, because Hermod paces its writes to a local peer.
run(Kind, #{neighbour := alone} = Load) ->
    run(Kind, Load, none);
run(Kind, Load) ->
    {ok, Net} = netns:start(2),
    try run(Kind, Load, Net) after netns:stop(Net) end.

run(Kind, #{path := Name, event := Event} = Load, Net) ->
    #{open := Open, middles := Middles, crossing := Crossing} = Path = oracle_paths:describe(Name),
    Bytes = map_get(Crossing, Load),
    Link = slow_link:start(max(?MIN_WINDOW, Bytes div 100)),
    Hit = maps:get(Event, Path, none),
    Start = fun(Role) ->
        Epmd = [{epmd_port, slow_link:epmd_port(Link)} || Role =:= Hit, Event =/= pause],
        Options = maps:merge(maps:from_list(Epmd), place(Net, Role)),
        fun() -> {Role, start_node(Role, Kind, Path, Options)} end
    end,
    Nodes = maps:from_list(given:parallel(lists:map(Start, [source, sink | Middles]))),
    #{source := Source, middle := #{node := Middle}, sink := Sink} = Nodes,
    try
        Ends = [source, sink] -- [Hit || Event =:= unconnected],
        [?ON(map_get(End, Nodes), oracle_twin:ping(Middle)) || End <- Ends],
        {Receivers, Send} = Open(Nodes#{link => Link}, Load),
        Stage = Nodes#{link => Link, net => Net, hit => maps:get(Hit, Nodes, none), bytes => Bytes},
        during(Load, Stage, fun() -> ?ON(Source, send_all(Load, Send, Middle)) end),
        ?ON(Sink, oracle_receivers:await(Load)),
        %% Once the connections have ended, no duplicate can follow.
        [target:stop(map_get(Role, Nodes)) || Role <- Middles],
        ?ON(Sink, given:not_connected(Middle)),
        {?ON(Sink, oracle_receivers:records(Receivers)), warnings(Nodes)}
    catch
        _:Reason:Stack -> {{failed, Reason, Stack}, warnings(Nodes)}
    after
        lists:foreach(fun target:kill/1, maps:values(Nodes))
    end.

%% ---- nodes

place(none, _) -> #{host => "localhost"};
place(Net, sink) -> netns:place(Net, ?SINK_HOST);
place(Net, _) -> netns:place(Net, ?MIDDLE_HOST).

start_node(Role, _, _, Options) when Role =:= source; Role =:= sink ->
    start_beam(Options);
start_node(_, beam, _, Options) ->
    Twin = start_beam(Options),
    ?ON(Twin, oracle_twin:start()),
    Twin;
start_node(_, hermod, #{program := daemon, args := Args}, Options) ->
    target:start(hermod, Options#{subject => false, args => ["--load", library() | Args],
                                  env => [{"HERMOD_COOKIE", target:cookie()}]});
start_node(_, hermod, #{program := hm_main}, Options) ->
    Program = filename:join(os:getenv("HERMOD_BUILD", filename:dirname(target:hermod())), "module_main"),
    Name = target:unique("main"),
    Node = Name ++ "@localhost",
    Args = ["--sname", Node, "--cookie", target:cookie(), "--start-epmd", "false"],
    Main = target:start(hermod, Options#{name => Name, command => {Program, Args}, expect => exit,
                                         env => [{"TEST_MODULE", library()}]}),
    target:await_line(Main, " is ready"),
    Main#{node => list_to_atom(Node)};
%% The default `shutdown' leaves the servers one second, which a busy machine can use up.
start_node(_, hermod, #{program := worker}, Options) ->
    Host = start_beam(Options),
    Child = [{name, native}, {load, library()}, {servers, [oracle]}, {start_timeout, ?PATIENCE},
             {shutdown, 5 * ?PATIENCE}],
    ?ON(Host, unruly:load_application()),
    {ok, _} = ?ON(Host, supervisor:start_child(kernel_safe_sup, hermod:child_spec(Child))),
    Host#{child => native}.

library() -> target:fixture("oracle.so").

stop_middle(#{child := Child} = Host) ->
    ok = ?ON(Host, supervisor:terminate_child(kernel_safe_sup, Child));
stop_middle(#{kind := Kind} = Middle) ->
    [?ON(Middle, oracle_twin:stop()) || Kind =:= beam],
    0 = target:shutdown(Middle).

start_beam(Options) -> target:start_peer(Options#{args => ["-connect_all", "false"]}).

warnings(Nodes) ->
    [Line || #{kind := hermod} = Node <- maps:values(Nodes), Line <- target:lines(Node),
             re:run(Line, "(^| )(warn|error) ") =/= nomatch].

%% ---- events

during(#{neighbour := Kind} = Load, Stage, Traffic) when Kind =/= alone ->
    #{net := Net, middle := #{node := Middle}, sink := Sink} = Stage,
    netns:limit(Net, ?MIDDLE_HOST, "100mbit"),
    Neighbour = ?ON(Sink, oracle_neighbour:start(Kind, Middle)),
    Sender = spawn(Traffic), % a starved sender never returns
    IsWhole = ?ON(Sink, oracle_receivers:await(Load)) =:= ok,
    exit(Sender, kill),
    IsWhole orelse error({starved_by, Kind}),
    netns:limit(Net, ?MIDDLE_HOST, "1gbit"),
    ?ON(Sink, oracle_neighbour:stop(Neighbour));
during(#{event := none}, _, Traffic) ->
    Traffic();
during(#{event := pause, pause_ms := Ms}, #{hit := Node}, Traffic) ->
    target:sigstop(Node),
    given:parallel([fun() -> timer:sleep(Ms), target:sigcont(Node) end, Traffic]);
during(#{event := slow_link}, Stage, Traffic) ->
    carry_all_in(?SLOW_LINK_SECONDS, Stage),
    Traffic();
during(#{event := unconnected}, #{link := Link, hit := Node}, Traffic) ->
    [] = ?ON(Node, nodes(connected)),
    slow_link:delay_connections(Link, ?CONNECT_MS),
    Traffic();
during(#{event := stop}, #{middle := Middle} = Stage, Traffic) ->
    carry_all_in(2 * ?SLOW_LINK_SECONDS, Stage),
    Traffic(),
    carry_all_in(1, Stage),
    stop_middle(Middle).

carry_all_in(Seconds, #{link := Link, bytes := Bytes}) ->
    slow_link:set_rate(Link, max(?MIN_RATE, Bytes div Seconds)).

%% ---- senders, on the source

%% Returns when the middle has accepted all messages.
send_all(Load, Send, Middle) ->
    Run = fun(Sender) ->
        Batches = oracle_workload:batches(Load, Sender),
        Start = erlang:monotonic_time(millisecond),
        [begin sleep_until(Start + Ms), Send(Sender, Batch) end || {Ms, Batch} <- Batches],
        oracle_twin:ping(Middle)
    end,
    given:parallel([fun() -> Run(Sender) end || Sender <- oracle_workload:senders()]).

sleep_until(Ms) -> timer:sleep(max(0, Ms - erlang:monotonic_time(millisecond))).
