%% Services take the options of a request as a map or as a keyword list.
-module(request_options_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-spec all() -> [atom()].
all() ->
    case target:kind() of
        beam -> [];
        hermod -> [both_forms_work, options_combine, invalid_lists_are_refused]
    end.

-spec init_per_suite([tuple()]) -> [tuple()].
init_per_suite(C) ->
    Target = target:start(#{subject => false, args => ["--phoenix-pubsub", "My.PubSub"]}),
    [{target, Target}, {peer1, target:start_peer()} | C].

-spec end_per_suite([tuple()]) -> term().
end_per_suite(C) -> given:no_nodes(C).

%% Returns each service's name, and its request to publish.
-spec services() -> [{atom(), atom()}].
services() -> [{pubsub, publish}, {'Elixir.My.PubSub', broadcast}].

-spec call([tuple()], atom(), tuple()) -> term().
call(C, Name, Request) -> gen_server:call({Name, given:target(C)}, Request, ?PATIENCE).

-spec both_forms_work([tuple()]) -> term().
both_forms_work(C) ->
    Topic = <<"forms">>,
    Cases = [{#{tagged => true}, {Topic, news}},
             {[], news},
             {[{policy, drop_oldest}], news},
             {[{tagged, true}], {Topic, news}},
             {[{tagged, false}, {tagged, true}], news},
             {[{tagged, true}, {tagged, ignored}], {Topic, news}}],
    ?ON(given:peer(C), [begin
        ok = call(C, Name, Request),
        call(C, Name, {Publish, Topic, news}),
        ?assertEqual({Request, Expected}, {Request, ?EXPECT(Message, Message)}),
        ok = call(C, Name, {unsubscribe, Topic})
    end || {Name, Publish} <- services(),
           {Options, Expected} <- Cases,
           Request <- [{subscribe, Topic, Options}, {subscribe, Topic, self(), Options}]]).

-spec options_combine([tuple()]) -> term().
options_combine(C) ->
    ?ON(given:peer(C), begin
        Options = [{self, false}, {policy, drop_oldest}, {tagged, true}],
        ok = call(C, pubsub, {subscribe, combined, Options}),
        ?assertEqual(0, call(C, pubsub, {publish, combined, own})),
        spawn_link(fun() -> call(C, pubsub, {publish, combined, other}) end),
        ?EXPECT({combined, other})
    end).

-spec invalid_lists_are_refused([tuple()]) -> term().
invalid_lists_are_refused(C) ->
    Invalid = [[tagged], "text", [{tagged, 1}], [{tagged, true, true}], [{<<"tagged">>, true}],
               [{tagged, true}, {unknown, true}], [{tagged, true} | tail], [{policy, unknown}]],
    ?ON(given:peer(C), [begin
        Reply = call(C, Name, {subscribe, <<"invalid">>, Options}),
        ?assertEqual({Options, {error, invalid_option}}, {Options, Reply})
    end || {Name, _} <- services(), Options <- Invalid]).
