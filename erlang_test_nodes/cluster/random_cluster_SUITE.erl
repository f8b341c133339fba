%% Everyday events in random clusters of one to three targets and up to three BEAMs. Each event
%% begins when the cluster has settled. Two nodes that keep running keep their connection, and
%% a feed between them loses no message. Add only events that pass with a BEAM as the target.
%%
%%     TEST_SEED=1000 TEST_ROUNDS=30 ./run all random_cluster
-module(random_cluster_SUITE).
-include("conformance.hrl").
-export([all/0, groups/0]).
-export([without_beams/1, with_beams/1, visitor_exits_before_it_meets_all/1]).

-type config() :: [term()].
-type handle() :: map().
-type event() :: {visit, plain | sync | hidden, halt | stop} | {restart, term | kill}.
-type feeds() :: #{{From :: node(), To :: node()} => pid()}.
%% The observer is a hidden BEAM, through which the test reaches the members.
-type cluster() :: #{observer := handle(), members := [handle()], feeds := feeds()}.

-define(FEED_PAUSE_MS, 50).

-spec all() -> [{group, atom()}].
all() -> [{group, clusters}].

-spec groups() -> [{atom(), [atom()], [atom()]}].
groups() ->
    [{clusters, [parallel], [without_beams, with_beams, visitor_exits_before_it_meets_all]}].

-spec without_beams(config()) -> ok.
without_beams(_) -> play_seeds([2, 3], [0]).

-spec with_beams(config()) -> ok.
with_beams(_) -> play_seeds([1, 2, 3], [1, 2, 3]).

%% A short visitor exits before it connects to the second node, or reports it as lost.
%% Here its settings decide that race.
-spec visitor_exits_before_it_meets_all(config()) -> ok.
visitor_exits_before_it_meets_all(_) ->
    #{members := [One, Two]} = Cluster = start_cluster([target:kind(), target:kind()]),
    Visitor = target:start_peer(#{args => ["-kernel", "prevent_overlapping_partitions", "false"]}),
    true = ?ON(Visitor, erlang:set_cookie(name(Two), another)),
    true = ?ON(Visitor, net_kernel:connect_node(name(One))),
    target:await_line(Two, "global.unreachable|failed to connect"),
    target:kill(Visitor),
    stop_cluster(settle(Cluster)).

%% ---- events

-spec play_seeds([pos_integer()], [non_neg_integer()]) -> ok.
play_seeds(TargetCounts, BeamCounts) ->
    First = list_to_integer(os:getenv("TEST_SEED", "1")),
    Rounds = list_to_integer(os:getenv("TEST_ROUNDS", "2")),
    Seeds = lists:seq(First, First + Rounds - 1),
    lists:foreach(fun(Seed) -> play_seed(Seed, TargetCounts, BeamCounts) end, Seeds).

-spec play_seed(integer(), [pos_integer()], [non_neg_integer()]) -> ok.
play_seed(Seed, TargetCounts, BeamCounts) ->
    ct:timetrap({minutes, 5}),
    rand:seed(exsss, Seed),
    Targets = lists:duplicate(pick(TargetCounts), target:kind()),
    Kinds = shuffle(Targets ++ lists:duplicate(pick(BeamCounts), beam)),
    Visits = [{visit, Manner, pick([halt, halt, stop])} || Manner <- [plain, sync, hidden]],
    Events = shuffle([{restart, term}, {restart, kill} | Visits]),
    try
        Play = fun(Event, Cluster) -> settle(play(Event, Cluster)) end,
        stop_cluster(lists:foldl(Play, start_cluster(Kinds), Events))
    catch Class:Reason:Stack ->
        erlang:raise(Class, {{seed, Seed}, Kinds, Events, Reason}, Stack)
    end.

-spec play(event(), cluster()) -> cluster().
play({visit, Manner, Exit}, #{members := Members} = Cluster) ->
    Host = name(pick(Members)),
    Visitor = target:start_peer(#{name => random_name(), hidden => Manner =:= hidden}),
    ?assertExit({node_exited, 0}, ?ON(Visitor, visit(Host, Manner, Exit))),
    Cluster;
play({restart, Signal}, #{observer := Observer, members := Members, feeds := Feeds} = Cluster) ->
    #{kind := Kind, name := Name, node := Node} = Old = pick(Members),
    Ending = maps:filter(fun({From, To}, _) -> From =:= Node orelse To =:= Node end, Feeds),
    finish_feeds(Observer, Ending),
    case Signal of
        term -> ?assertEqual(0, target:shutdown(Old));
        kill -> target:kill(Old)
    end,
    target:wait(fun() -> not lists:keymember(Name, 1, target:epmd_names()) end),
    Rest = Cluster#{members := Members -- [Old], feeds := maps:without(maps:keys(Ending), Feeds)},
    add_member(Kind, Name, Rest).

-spec visit(node(), plain | sync | hidden, halt | stop) -> no_return().
visit(Host, Manner, Exit) ->
    pong = net_adm:ping(Host),
    [ok = global:sync() || Manner =:= sync],
    case Exit of
        halt -> halt();
        stop -> init:stop(), receive after infinity -> ok end % no module can be loaded now
    end.

%% ---- the cluster

-spec start_cluster([beam | hermod]) -> cluster().
start_cluster(Kinds) ->
    Empty = #{observer => target:start_peer(#{hidden => true}), members => [], feeds => #{}},
    Add = fun(Kind, Cluster) -> settle(add_member(Kind, random_name(), Cluster)) end,
    lists:foldl(Add, Empty, Kinds).

-spec add_member(beam | hermod, string(), cluster()) -> cluster().
add_member(Kind, Name, #{members := Members} = Cluster) ->
    Contacts = [name(pick(Members)) || Members =/= []],
    Cluster#{members := Members ++ [target:start(Kind, #{name => Name, connect => Contacts})]}.

-spec stop_cluster(cluster()) -> ok.
stop_cluster(#{observer := Observer, members := Members, feeds := Feeds}) ->
    finish_feeds(Observer, Feeds),
    lists:foreach(fun target:stop/1, [Observer | Members]).

%% Waits until each member knows exactly the others. Then it starts the feeds that are missing.
-spec settle(cluster()) -> cluster().
settle(#{observer := Observer, members := Members, feeds := Feeds} = Cluster) ->
    Nodes = lists:sort([name(Member) || Member <- Members]),
    target:wait(fun() ->
        Wrong = ?ON(Observer, wrong_views(Nodes)),
        Wrong =:= [] orelse {unsettled, Nodes, Wrong}
    end),
    Missing = [{From, To} || From <- Nodes, To <- Nodes, From =/= To] -- maps:keys(Feeds),
    Started = ?ON(Observer, [{Pair, start_feed(Pair)} || Pair <- Missing]),
    Cluster#{feeds := maps:merge(Feeds, maps:from_list(Started))}.

-spec wrong_views([node()]) -> [{node(), atom(), [node()]}].
wrong_views(Nodes) ->
    [{Node, Request, View} || Request <- [get_synced, get_known], Node <- Nodes,
                              View <- [call({global_name_server, Node}, Request)],
                              lists:usort([Node | View]) =/= Nodes].

%% ---- feeds

%% The receiver monitors the sender, so a lost connection shows among its messages.
-spec start_feed({node(), node()}) -> pid().
start_feed({From, To}) ->
    {ok, Receiver} = call({subject, To}, {spawn, undefined, false}),
    call(Receiver, {monitor, {subject, From}}),
    spawn(fun() -> feed({subject, From}, Receiver, 1) end).

-spec feed({subject, node()}, pid(), pos_integer()) -> no_return().
feed(Sender, Receiver, Number) ->
    ok = call(Sender, {send, Receiver, Number}),
    receive
        finish ->
            Sent = [{info, Each} || Each <- lists:seq(1, Number)],
            target:wait(fun() -> lists:member({info, Number}, call(Receiver, events)) end),
            Received = call(Receiver, events),
            exit(#{lost => Sent -- Received, unexpected => Received -- Sent})
    after ?FEED_PAUSE_MS ->
        feed(Sender, Receiver, Number + 1)
    end.

-spec finish_feeds(handle(), feeds()) -> ok.
finish_feeds(Observer, Feeds) -> ?ON(Observer, maps:foreach(fun finish_feed/2, Feeds)).

-spec finish_feed({node(), node()}, pid()) -> ok.
finish_feed(Pair, Feed) ->
    Monitor = monitor(process, Feed),
    Feed ! finish,
    receive
        {'DOWN', Monitor, process, Feed, Result} ->
            ?assertEqual({Pair, #{lost => [], unexpected => []}}, {Pair, Result})
    end.

%% ---- helpers

-spec call(pid() | {atom(), node()}, term()) -> term().
call(Server, Request) -> gen_server:call(Server, Request, ?PATIENCE).

%% The order of names decides which node global locks first, so the seed chooses it.
-spec random_name() -> string().
random_name() -> target:unique("n" ++ integer_to_list(rand:uniform(9999))).

-spec pick([Element, ...]) -> Element.
pick(List) -> lists:nth(rand:uniform(length(List)), List).

-spec shuffle([Element]) -> [Element].
shuffle(List) -> [Element || {_, Element} <- lists:sort([{rand:uniform(), Each} || Each <- List])].

-spec name(handle()) -> node().
name(#{node := Node}) -> Node.
