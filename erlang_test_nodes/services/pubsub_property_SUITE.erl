%% Random bursts, patterns, policies, arrivals, departures and calls, while one of two nodes stops and
%% resumes reading. One node sends all requests, so a model knows what each subscriber should get.
%%
%% - Messages arrive in order, and only at their subscribers.
%% - For each subscriber and topic, the delivered and the reported messages add up to the published ones.
%% - Each call gets its reply. Without a policy, no message that the call outdates follows that reply.
%% - Within the queue's bounds, a subscriber without a policy loses only what its calls outdate.
%%
%% The seed fixes the steps, but not their timing.
%%
%%     TEST_SEED=1000 TEST_ROUNDS=50 ./run hermod pubsub_property
-module(pubsub_property_SUITE).
-include("conformance.hrl").
-export([all/0, init_per_suite/1, end_per_suite/1, default_limits/1, small_limits/1, long_freeze/1]).

-define(STEPS, 120).
-define(SUBSCRIBERS, 12). % on each node
-define(OVERLOAD_MS, 30000). % a younger queue grows freely
-define(FREEZE_MS, 2000). % longer than any reply waits
-define(TOPICS, [<<"a.x">>, <<"a.y">>, <<"a.x.z">>, <<"b">>]).
-define(PATTERNS, #{<<"a.*">> => [<<"a.x">>, <<"a.y">>], <<"a.>">> => [<<"a.x">>, <<"a.y">>, <<"a.x.z">>]}).

-record(subscriber, {
    pid :: pid(),
    peer :: map(),
    policies :: [default | drop_newest | drop_oldest], % each subscription takes one of them
    topics = [] :: [binary()],
    options = #{} :: #{binary() => map()},
    may_lose = [] :: [binary()], % the topics of which a call may have dropped messages
    expected = [] :: [recorder:event()], % the newest first
    has_left = false :: boolean() % it has ended its last subscription at least once
}).
-record(model, {
    cluster :: burst_cluster:t(),
    subscribers :: [#subscriber{}],
    published = 0 :: non_neg_integer(),
    is_frozen = false :: boolean()
}).

-type step() :: burst | subscribe | unsubscribe | call | exit | freeze | thaw | {pause, pos_integer()}.

all() -> [default_limits, small_limits, long_freeze].

init_per_suite(C) ->
    case target:kind() of
        hermod -> burst_cluster:start_peers() ++ C;
        beam -> {skip, "the topic service is Hermod's own"}
    end.
end_per_suite(C) -> given:no_nodes(C).

default_limits(C) ->
    rounds(C, 2, [], fun() -> steps([freeze, thaw]) end).

%% The pause lets replies pass the queue.
small_limits(C) ->
    Args = ["--output-high", "256K", "--output-low", "32K", "--pubsub-kept", "5", "--pubsub-kept-memory", "2M"],
    rounds(C, 2, Args, fun() -> steps([freeze, thaw]) ++ [freeze, burst, call, {pause, 400}] ++ steps([freeze, thaw]) end).

long_freeze(C) ->
    rounds(C, 1, [], fun() -> [freeze] ++ steps([]) ++ [{pause, ?FREEZE_MS}] ++ steps([]) ++ steps([freeze, thaw]) end).

-spec rounds([{atom(), term()}], pos_integer(), [string()], fun(() -> [step()])) -> ok.
rounds(C, DefaultRounds, Args, Plan) ->
    First = list_to_integer(os:getenv("TEST_SEED", "1")),
    Rounds = list_to_integer(os:getenv("TEST_ROUNDS", integer_to_list(DefaultRounds))),
    lists:foreach(fun(Seed) ->
        rand:seed(exsss, Seed),
        Cluster = burst_cluster:start(C, Args),
        try
            run(Cluster, Plan(), Args =:= [])
        catch
            Class:Why:Stack -> erlang:raise(Class, {{seed, Seed}, Why}, Stack)
        after
            burst_cluster:stop(Cluster)
        end
    end, lists:seq(First, First + Rounds - 1)).

-spec run(burst_cluster:t(), [step()], boolean()) -> ok.
run(#{healthy := Healthy, slow := Slow} = Cluster, Steps, HasDefaultLimits) ->
    Kinds = [[default], [default], [default], [drop_newest], [drop_oldest], [default, drop_newest, drop_oldest]],
    Subscribers = [#subscriber{pid = Pid, peer = Peer, policies = pick(Kinds)}
                   || Peer <- [Healthy, Slow], Pid <- recorder:start(Peer, ?SUBSCRIBERS)],
    Arrivals = [subscribe || _ <- Subscribers],
    {Ms, Model} = target:ms(fun() ->
        Last = lists:foldl(fun step/2, #model{cluster = Cluster, subscribers = Subscribers}, Arrivals ++ Steps),
        burst_cluster:calls(Cluster, pubsub, [topics]),
        Last
    end),
    burst_cluster:thaw(Cluster),
    target:wait(fun() -> burst_cluster:metric(Cluster, hermod_pubsub_queued_bytes) =:= 0 end),
    IsWithinBounds = HasDefaultLimits andalso Ms < ?OVERLOAD_MS,
    lists:foreach(fun(Subscriber) -> check(Subscriber, IsWithinBounds) end, Model#model.subscribers).

%% ---- steps

-spec steps([step()]) -> [step()].
steps(Rare) ->
    Weights = [{burst, 20}, {subscribe, 12}, {unsubscribe, 10}, {call, 3}, {exit, 1} | [{Step, 2} || Step <- Rare]],
    Choices = lists:append([lists:duplicate(Weight, Step) || {Step, Weight} <- Weights]),
    [pick(Choices) || _ <- lists:seq(1, ?STEPS)].

-spec pick([Choice, ...]) -> Choice.
pick(Choices) -> lists:nth(rand:uniform(length(Choices)), Choices).

-spec step(step(), #model{}) -> #model{}.
step(freeze, #model{is_frozen = true} = Model) ->
    Model;
step(freeze, #model{cluster = Cluster} = Model) ->
    burst_cluster:freeze(Cluster),
    Model#model{is_frozen = true};
step(thaw, #model{cluster = Cluster} = Model) ->
    burst_cluster:thaw(Cluster),
    Model#model{is_frozen = false};
step({pause, Ms}, Model) ->
    timer:sleep(Ms),
    Model;
step(burst, #model{cluster = Cluster, subscribers = Subscribers, published = Published} = Model) ->
    Topic = pick(?TOPICS),
    {Count, Size} = pick([{1, 0}, {30, 10}, {30, 900}, {10, 5000}, {4, 100000}]),
    Numbers = lists:seq(Published + 1, Published + Count),
    Sender = pick([none, (pick(Subscribers))#subscriber.pid]),
    Requests = [publication(Sender, Topic, M) || M <- burst_cluster:messages(Topic, Numbers, Size)],
    burst_cluster:casts(Cluster, pubsub, Requests),
    Model#model{subscribers = [expect(S, Sender, Topic, Numbers) || S <- Subscribers], published = Published + Count};
step(exit, #model{cluster = #{slow := Slow}, subscribers = Subscribers, is_frozen = IsFrozen} = Model) ->
    #subscriber{pid = Pid, peer = Peer, policies = Policies} =
        pick([S || S <- Subscribers, not IsFrozen orelse S#subscriber.peer =/= Slow]),
    ?ON(Peer, exit(Pid, kill)),
    [Successor] = recorder:start(Peer, 1),
    replace(Pid, #subscriber{pid = Successor, peer = Peer, policies = Policies}, Model);
step(Step, #model{subscribers = Subscribers} = Model) ->
    Subscriber = pick(Subscribers),
    replace(Subscriber#subscriber.pid, request(Step, Subscriber, Model), Model).

-spec replace(pid(), #subscriber{}, #model{}) -> #model{}.
replace(Pid, New, #model{subscribers = Subscribers} = Model) ->
    Model#model{subscribers = lists:keyreplace(Pid, #subscriber.pid, Subscribers, New)}.

-spec publication(pid() | none, binary(), term()) -> tuple().
publication(none, Topic, Message) -> {publish, Topic, Message};
publication(Sender, Topic, Message) -> {publish_from, Sender, Topic, Message}.

%% A subscriber gets a copy for each subscription that matches.
-spec expect(#subscriber{}, pid() | none, binary(), [pos_integer()]) -> #subscriber{}.
expect(#subscriber{pid = Sender} = Subscriber, Sender, _, _) ->
    Subscriber;
expect(#subscriber{topics = Topics, expected = Expected} = Subscriber, _, Topic, Numbers) ->
    Matching = [T || T <- Topics, lists:member(Topic, maps:get(T, ?PATTERNS, [T]))],
    Subscriber#subscriber{expected = lists:reverse([{message, Topic, N} || N <- Numbers, _ <- Matching], Expected)}.

-spec request(subscribe | unsubscribe | call, #subscriber{}, #model{}) -> #subscriber{}.
request(subscribe, #subscriber{pid = Pid, policies = Policies, topics = Topics} = Subscriber, Model) ->
    Topic = pick(?TOPICS ++ lists:sort(maps:keys(?PATTERNS))),
    Policy = pick(Policies),
    Options = maps:from_list([{tagged, pick([true, false])} | [{policy, Policy} || Policy =/= default]]),
    Before = Subscriber#subscriber.options,
    Changed = Subscriber#subscriber{topics = lists:usort([Topic | Topics]), options = Before#{Topic => Options}},
    Outdated = [T || lists:member(Topic, Topics), maps:get(Topic, Before) =/= Options, T <- ?TOPICS],
    send(pick([cast, cast, cast, {call, Outdated}]), {subscribe, Topic, Pid, Options}, ok, Changed, Model);
request(unsubscribe, #subscriber{topics = []} = Subscriber, _) ->
    Subscriber;
request(unsubscribe, #subscriber{pid = Pid, topics = Topics, has_left = HasLeft} = Subscriber, Model) ->
    Topic = pick(Topics),
    Changed = Subscriber#subscriber{topics = Topics -- [Topic], has_left = HasLeft orelse Topics =:= [Topic]},
    Outdated = ?TOPICS -- lists:append([maps:get(T, ?PATTERNS, [T]) || T <- Topics -- [Topic]]),
    send(pick([cast, {call, Outdated}]), {unsubscribe, Topic, Pid}, ok, Changed, Model);
request(call, Subscriber, Model) ->
    send({call, []}, {subscriber_count, unused}, 0, Subscriber, Model).

%% A reply's tag has the number of the last message before the call, and the topics that it outdates.
-spec send(cast | {call, [binary()]}, tuple(), term(), #subscriber{}, #model{}) -> #subscriber{}.
send(cast, Request, _, Subscriber, #model{cluster = Cluster}) ->
    burst_cluster:casts(Cluster, pubsub, [Request]),
    Subscriber;
send({call, Outdated}, Request, Reply, #subscriber{pid = Pid, expected = Expected} = Subscriber, Model) ->
    #model{cluster = Cluster, published = Published} = Model,
    burst_cluster:call_for(Cluster, [Pid], {Published, Outdated}, Request),
    #subscriber{options = Options, topics = Topics, may_lose = MayLose} = Subscriber,
    %% The copies for a pattern that the subscriber has left are dropped together.
    OfPatterns = [T || element(1, Request) =:= unsubscribe, Left <- maps:keys(Options) -- Topics,
                       T <- maps:get(Left, ?PATTERNS, [])],
    Subscriber#subscriber{expected = [{reply, {Published, Outdated}, Reply} | Expected],
                          may_lose = Outdated ++ OfPatterns ++ MayLose}.

%% ---- properties

-spec check(#subscriber{}, boolean()) -> ok.
check(#subscriber{pid = Pid, peer = Peer, policies = Policies, has_left = HasLeft} = Subscriber, IsWithinBounds) ->
    Expected = lists:reverse(Subscriber#subscriber.expected),
    HasPolicy = Policies =/= [default],
    About = #{policies => Policies, has_left => HasLeft},
    %% A policy's kept messages and counts end with the last subscription.
    MustAddUp = not (HasPolicy andalso HasLeft),
    [Events] = recorder:await(Peer, [Pid], fun(SoFar) ->
        Missing = [Lack || MustAddUp, Lack <- surplus(Expected, SoFar)] ++ (only(reply, Expected) -- SoFar),
        Missing =:= [] orelse {missing, Missing, About}
    end),
    ?assertEqual([], surplus(Events, Expected), About),
    ?assertEqual([], out_of_order(only(message, Events), Expected), About),
    ?assertEqual([], only(reply, Events) -- Expected, About),
    ?assertEqual([], [Late || not HasPolicy, Late <- overtaken(Events)], About),
    Whole = [Topic || IsWithinBounds, not HasPolicy, Topic <- ?TOPICS -- Subscriber#subscriber.may_lose],
    ?assertEqual([], [Loss || {dropped, Topic, _} = Loss <- Events, lists:member(Topic, Whole)], About).

-spec only(message | dropped | reply, [recorder:event()]) -> [recorder:event()].
only(Kind, Events) -> [Event || Event <- Events, element(1, Event) =:= Kind].

%% The topics of which the first list accounts for more messages than the second.
-spec surplus([recorder:event()], [recorder:event()]) -> [{binary(), pos_integer()}].
surplus(Events, Others) ->
    Totals = recorder:totals(Others),
    [{Topic, More} || {Topic, Count} <- maps:to_list(recorder:totals(Events)),
                      More <- [Count - maps:get(Topic, Totals, 0)], More > 0].

%% The first message that keeps the list from being a subsequence of the expected events.
-spec out_of_order([recorder:event()], [recorder:event()]) -> [recorder:event()].
out_of_order([Same | Messages], [Same | Expected]) -> out_of_order(Messages, Expected);
out_of_order(Messages, [_ | Expected]) -> out_of_order(Messages, Expected);
out_of_order(Messages, []) -> lists:sublist(Messages, 1).

%% The messages that follow the reply to a later call that outdates them.
-spec overtaken([recorder:event()]) -> [pos_integer()].
overtaken([{reply, {Last, Outdated}, _} | Events]) ->
    [N || {message, Topic, N} <- Events, N =< Last, lists:member(Topic, Outdated)] ++ overtaken(Events);
overtaken([_ | Events]) -> overtaken(Events);
overtaken([]) -> [].
