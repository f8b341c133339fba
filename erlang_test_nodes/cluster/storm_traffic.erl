%% The traffic during a storm. Each visitor makes one random request, and is killed at a random time.
%% A request may fail. What matters is that a visitor leaves nothing behind.
-module(storm_traffic).
-include("conformance.hrl").
-include("storm.hrl").
-export([start/1, start/2, stop/1]).

-type cluster() :: storm_cluster:cluster().
-type role() :: storm_cluster:role().
-type visit() :: fun((cluster(), role(), Key :: binary()) -> term()).

-define(CLIENT_PAUSE_MS, 40).
-define(BROWSER_PAUSE_MS, 150).

-spec start(cluster()) -> ok.
start(#{mesh := Mesh, kind := Kind} = Cluster) ->
    [start_on(mesh:control(Mesh), Cluster, fun browse/3, ?BROWSER_PAUSE_MS) || Kind =:= hermod],
    lists:foreach(fun(Role) -> start(Cluster, Role) end, ?BEAMS).

-spec start(cluster(), role()) -> ok.
start(#{mesh := Mesh} = Cluster, Role) ->
    start_on(mesh:target_of(Mesh, Role), Cluster, fun visit/3, ?CLIENT_PAUSE_MS).

-spec stop(cluster()) -> ok.
stop(#{mesh := Mesh}) ->
    Stop = fun() -> [given:ended(Pid) || Pid <- [whereis(?MODULE)], is_pid(Pid)] end,
    Nodes = [mesh:control(Mesh) | [mesh:target_of(Mesh, Role) || Role <- ?BEAMS]],
    lists:foreach(fun(Node) -> target:on(Node, Stop) end, Nodes).

-spec start_on(map(), cluster(), visit(), pos_integer()) -> ok.
start_on(Node, Cluster, Visit, PauseMs) ->
    Seed = rand:uniform(1 bsl 30),
    Run = fun() -> rand:seed(exsss, Seed), send_visitors(Cluster, Visit, PauseMs) end,
    true = ?ON(Node, register(?MODULE, spawn(Run))),
    ok.

-spec send_visitors(cluster(), visit(), pos_integer()) -> ok.
send_visitors(Cluster, Visit, PauseMs) ->
    Seed = rand:uniform(1 bsl 30),
    Visitor = spawn(fun() ->
        rand:seed(exsss, Seed),
        catch Visit(Cluster, pick(?TARGETS), integer_to_binary(Seed)),
        timer:sleep(infinity)
    end),
    timer:kill_after(pick([2, 20, 100, 300]), Visitor),
    receive {'end', _} -> ok after PauseMs -> send_visitors(Cluster, Visit, PauseMs) end.

-spec visit(cluster(), role(), binary()) -> term().
visit(Cluster, Target, Key) ->
    Node = storm_cluster:node_of(Cluster, Target),
    true = lists:member(Node, nodes(connected)),
    Call = fun(Name, Request) -> given:call({Name, Node}, Request) end,
    Topic = pick([?ROOM, ?NEWS, <<"news:2">>]),
    Payload = #{text => binary:copy(<<"x">>, pick([1, 100, 3000]))},
    Options = pick([[], [{tagged, true}], [{policy, drop_oldest}]]),
    Traced = pick([pubsub, channels, processes, {peer, node()}]),
    Request = pick([
        fun() -> Call(pick([pubsub, ?PUBSUB]), {subscribe, pick([Topic, Key, <<"news:*">>]), Options}) end,
        fun() -> Call(pubsub, {publish, Topic, {<<"noise">>, Payload}}) end,
        fun() -> Call(?PUBSUB, {broadcast, Topic, storm_probes:broadcast(Topic, <<"noise">>, Payload)}) end,
        fun() -> coordinator:publish(hermes, noise, Payload) end,
        fun() -> [Call(?TRACKER, {Change, self(), Topic, Key, #{}}) || Change <- [track, update]] end,
        fun() -> Call(?TRACKER, {watch, pick([all, Topic])}) end,
        fun() -> tracker_replica:track(?SHARD, self(), Topic, Key, #{phx_ref => Key}) end,
        fun() -> pg:join(pick([all, Key]), self()), Call(pg, {monitor, Key}) end,
        fun() -> rand:uniform(3) =:= 1 andalso global:register_name(Key, self()) end,
        fun() -> gen_server:cast({message_server, Node}, {say, Key, Key}) end,
        fun() -> gen_server:cast({message_handler, Node}, {message, Key, Key}) end,
        fun() -> spawn(fun() -> come_and_go(#{id => Key}) end) end,
        fun() -> Call(tracer, {trace, Traced, 50, [{handler, self()}, {return, true}]}) end,
        fun() -> 'Elixir.Task.Supervisor':async({'Elixir.Tasks', Node}, timer, sleep, [100]) end,
        fun() -> spawn_link(Node, given:shell_fun(pick(expressions()) ++ ", timer:sleep(300)")) end
    ]),
    Request().

-spec come_and_go(map()) -> ok.
come_and_go(User) ->
    gen_server:cast(user_list, {add_user, User}),
    timer:sleep(90),
    gen_server:cast(user_list, {remove_user, User}).

-spec expressions() -> [string()].
expressions() ->
    ["pg:join(all, self())",
     "global:register_name(make_ref(), self())",
     "gen_server:call(pubsub, {subscribe, noise})",
     "gen_server:call('Elixir.Web.Presence', {track, self(), <<\"room:1\">>, <<\"fun\">>, #{}})",
     "net_kernel:monitor_nodes(true), timer:send_interval(20, tick)",
     "[process_info(P) || P <- processes()]",
     "hermod:status()"].

-spec browse(cluster(), role(), binary()) -> term().
browse(Cluster, Target, Key) ->
    Browser = storm_page:connect(Cluster, {pick([page, page, live_page]), Target}, Key),
    Topic = pick([?ROOM, ?NEWS, <<"news:2">>, <<"room:2">>]),
    browser:join(Browser, Topic, #{name => Key}),
    case pick([pause, leave, push]) of
        pause -> browser:pause(Browser);
        leave -> browser:leave(Browser, Topic);
        push -> browser:push(Browser, Topic, <<"echo">>, #{})
    end.

-spec pick([Element, ...]) -> Element.
pick(List) -> lists:nth(rand:uniform(length(List)), List).
