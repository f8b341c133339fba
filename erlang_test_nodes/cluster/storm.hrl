%% The roles and names of storm_SUITE's cluster. t3 is hidden.
-define(BEAMS, [b1, b2]).
-define(TARGETS, [t1, t2, t3]).
-define(VISIBLE_TARGETS, [t1, t2]).
-define(VISIBLE, (?BEAMS ++ ?VISIBLE_TARGETS)).
-define(ROLES, (?BEAMS ++ ?TARGETS)).

-define(PUBSUB, 'Elixir.App.PubSub').
-define(TRACKER, 'Elixir.Web.Presence').
-define(SHARD, 'Elixir.Web.Presence_shard0').
-define(SOCKET, 'Elixir.Conformance.Socket').
-define(ENDPOINT, 'Elixir.Conformance.Endpoint').

%% A topic with presences, a topic without a server, and a topic of Hermod.Socket.
-define(ROOM, <<"room:1">>).
-define(NEWS, <<"news:1">>).
-define(LIVE, <<"live:1">>).
