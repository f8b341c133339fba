%% @private
%% Decides whether a relay becomes the proxy of a restarted server, so that the server has one pid.
%%
%% That is possible only while the application does not know the server's first proxy. The connection
%% may hand that proxy out at any time, and the pool must not wait for a connection. So they share an
%% atomic variable, and the first to set it decides.
-module(hermod_adoption).
-export([offer/2, accept/2, confirm/2, withdraw/1]).
-export_type([offer/0]).

-record(offer, {
    proxy :: pid(),
    connection :: pid(),
    owner :: hermod_proxy:owner(),
    verdict :: atomics:atomics_ref()
}).
-opaque offer() :: #offer{}.

-define(OPEN, 0).
-define(ACCEPTED, 1).
-define(WITHDRAWN, 2).

%% ---- in the pool

%% Returns whether the relay replaces the proxy. The connection receives {hermod_adoption, Proxy, Relay}.
%% That message precedes the verdict, so withdraw/1 never waits for the pool.
-spec accept(offer(), Relay :: pid()) -> boolean().
accept(Offer = #offer{proxy = Proxy, connection = Connection}, Relay) ->
    Connection ! {?MODULE, Proxy, Relay},
    IsAccepted = is_process_alive(Connection) andalso decide(?ACCEPTED, Offer) =:= ?ACCEPTED,
    _ = IsAccepted andalso promote(Relay, Offer),
    IsAccepted.

%% ---- in the connection

%% Offers the place of a proxy that nobody knows yet.
-spec offer(Proxy :: pid(), hermod_proxy:owner()) -> offer().
offer(Proxy, Owner = {Pool, _}) ->
    Offer = #offer{proxy = Proxy, connection = self(), owner = Owner, verdict = atomics:new(1, [])},
    Pool ! {hermod_server_names, {offer, {Proxy, Offer}}},
    Offer.

%% Replaces the proxy of an offer that has not been withdrawn.
-spec confirm(offer(), Relay :: pid()) -> ok.
confirm(Offer = #offer{proxy = Proxy}, Relay) ->
    unlink(Proxy),
    exit(Proxy, kill),
    link(Relay),
    promote(Relay, Offer).

%% Call this before the proxy is used. If the pool was first, call confirm/2 and use the relay.
-spec withdraw(offer()) -> ok | {accepted, Relay :: pid()}.
withdraw(Offer = #offer{proxy = Proxy}) ->
    case decide(?WITHDRAWN, Offer) of
        ?WITHDRAWN -> ok;
        ?ACCEPTED -> receive {?MODULE, Proxy, Relay} -> {accepted, Relay} end
    end.

%% ---- in both

decide(Wanted, #offer{verdict = Verdict}) ->
    case atomics:compare_exchange(Verdict, 1, ?OPEN, Wanted) of
        ok -> Wanted;
        Earlier -> Earlier
    end.

%% Both sides send this. It has to precede the connection's commands, and the calls that the pool admits.
promote(Relay, #offer{connection = Connection, owner = Owner}) ->
    hermod_relay:promote(Relay, Connection, Owner).
