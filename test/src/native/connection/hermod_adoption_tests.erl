%% The test process is both the pool and the connection, so it chooses the order of their steps.
-module(hermod_adoption_tests).
-include_lib("eunit/include/eunit.hrl").

the_pool_is_first_test_() ->
    with_offer(fun(Offer, Relay, Proxies) ->
        Relay ! early,
        ?assert(hermod_adoption:accept(Offer, Relay)),
        ?assertEqual(Relay, hermod_proxies:find(self(), hand_out(Proxies))),
        Relay ! late,
        Reports = [receive {hermod_proxy, Relay, Report} -> Report end || _ <- [1, 2]],
        ?assertEqual([{message, early}, {message, late}], Reports)
    end).

the_connection_is_first_test_() ->
    with_offer(fun(Offer, Relay, Proxies) ->
        Used = hand_out(Proxies),
        ?assertNot(hermod_adoption:accept(Offer, Relay)),
        Proxy = receive {hermod_adoption, Pid, Relay} -> Pid end,
        ?assertEqual(Proxy, hermod_proxies:find(self(), hermod_proxies:adopt(Proxy, Relay, Used)))
    end).

with_offer(Test) ->
    {spawn, fun() ->
        Proxies = hermod_proxies:offer(self(), hand_out(hermod_proxies:new(node(), {self(), 1}))),
        receive {hermod_server_names, {offer, {_, Offer}}} -> Test(Offer, hermod_relay:start(), Proxies) end
    end}.

hand_out(Proxies) ->
    {ok, _, Ensured} = hermod_proxies:ensure([self()], 1, Proxies),
    Ensured.
