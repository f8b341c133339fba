%% The nodes for tests of bursts: a Hermod node, and three BEAM peers that connect only to it.
%% `publisher' sends all requests, so the service gets them in a known order. `healthy' and `slow'
%% run the subscribers, and a case may freeze `slow'.
-module(burst_cluster).
-include("conformance.hrl").
-export([start_peers/0, start/2, stop/1, freeze/1, thaw/1]).
-export([calls/3, casts/3, call_for/4, publish/4, messages/3, metric/2, slow_metric/2]).
-export_type([t/0]).

-define(BALLAST_MIB, 24). % more than --output-high and the kernel's buffers

-type t() :: #{publisher := map(), healthy := map(), slow := map(), hermod := map(), node := node()}.

%% Returns entries for a suite's configuration.
-spec start_peers() -> [{atom(), map()}].
start_peers() ->
    Starts = [fun() -> target:start_peer(#{args => ["-connect_all", "false" | Args]}) end || Args <- [[], [], target:fixed_buffer_args()]],
    lists:zip([publisher, healthy, slow], given:parallel(Starts)).

-spec start([{atom(), term()}], Args :: [string()]) -> t().
start(Config, Args) ->
    #{node := Node} = Hermod = target:start(#{args => Args}),
    Peers = maps:from_list([{Role, ?config(Role, Config)} || Role <- [publisher, healthy, slow]]),
    [true = ?ON(Peer, net_kernel:connect_node(Node)) || Peer <- maps:values(Peers)],
    Peers#{hermod => Hermod, node => Node}.

%% The peers keep running.
-spec stop(t()) -> ok.
stop(#{hermod := Hermod, healthy := Healthy, slow := Slow} = Cluster) ->
    thaw(Cluster),
    lists:foreach(fun recorder:stop_all/1, [Healthy, Slow]),
    target:stop(Hermod).

%% Suspends the slow peer, and fills its connection. The ballast has a policy, so it is never queued.
-spec freeze(t()) -> ok.
freeze(#{slow := Slow} = Cluster) ->
    Topic = {ballast, erlang:unique_integer()},
    Pids = recorder:start(Slow, ?BALLAST_MIB),
    casts(Cluster, pubsub, [{subscribe, Topic, Pid, #{policy => drop_newest}} || Pid <- Pids]),
    target:sigstop(Slow),
    target:wait(fun() ->
        publish(Cluster, Topic, [1], 1 bsl 20),
        slow_metric(Cluster, hermod_peer_busy) =:= 1
    end),
    ok.

-spec thaw(t()) -> ok.
thaw(#{slow := Slow}) -> target:sigcont(Slow).

-spec calls(t(), atom(), [term()]) -> [term()].
calls(#{publisher := Publisher, node := Node}, Name, Requests) ->
    ?ON(Publisher, [given:call({Name, Node}, Request) || Request <- Requests]).

-spec casts(t(), atom(), [term()]) -> ok.
casts(#{publisher := Publisher, node := Node}, Name, Requests) ->
    ?ON(Publisher, [gen_server:cast({Name, Node}, Request) || Request <- Requests]),
    ok.

%% Calls pubsub on behalf of recorders, whose node may be frozen. Each records its reply with Tag.
-spec call_for(t(), [pid()], Tag :: term(), term()) -> ok.
call_for(#{publisher := Publisher, node := Node}, Pids, Tag, Request) ->
    ?ON(Publisher, [{pubsub, Node} ! {'$gen_call', {Pid, {reply, Tag}}, Request} || Pid <- Pids]),
    ok.

%% Returns when pubsub has handled the messages. It handles none before all have arrived,
%% because a burst that takes seconds on a busy machine would count as overload.
-spec publish(t(), term(), [pos_integer()], non_neg_integer()) -> ok.
publish(#{publisher := Publisher, node := Node}, Topic, Numbers, Size) ->
    Service = {pubsub, Node},
    ?ON(Publisher, begin
        ok = sys:suspend(Service, ?PATIENCE),
        [gen_server:cast(Service, {publish, Topic, M}) || M <- messages(Topic, Numbers, Size)],
        ok = sys:resume(Service, ?PATIENCE),
        given:call(Service, {subscriber_count, Topic})
    end),
    ok.

-spec messages(Topic, [pos_integer()], non_neg_integer()) -> [{Topic, pos_integer(), binary()}].
messages(Topic, Numbers, Size) ->
    Padding = <<0:Size/unit:8>>,
    [{Topic, Number, Padding} || Number <- Numbers].

%% A metric of the service pubsub.
-spec metric(t(), atom()) -> number().
metric(Cluster, Name) -> sample(Cluster, Name, service, <<"pubsub">>).

%% A metric of the connection to the slow peer.
-spec slow_metric(t(), atom()) -> number().
slow_metric(#{slow := #{node := Slow}} = Cluster, Name) ->
    sample(Cluster, Name, peer, atom_to_binary(Slow)).

-spec sample(t(), atom(), atom(), binary()) -> number().
sample(#{publisher := Publisher, node := Node}, Name, Label, Wanted) ->
    Samples = ?ON(Publisher, maps:get(Name, erpc:call(Node, hermod, metrics, []))),
    [Value] = [Value || #{Label := Found, value := Value} <- Samples, Found =:= Wanted],
    Value.
