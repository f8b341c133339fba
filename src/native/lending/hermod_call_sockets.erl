%% @private
%% The call sockets of a pool's workers, and which of them are offered to callers. hermod_lending keeps this state.
-module(hermod_call_sockets).
-export([new/2, find/2, of_worker/2, claimed/2, set_status/3, open/5, take/2, close/3, close_all/1, offer/3]).
-export_type([sockets/0]).

-include("hermod_call_sockets.hrl").

-record(sockets, {
    claims :: hermod_claims:claims(),
    patience_ms :: pos_integer(),
    by_key = #{} :: #{hermod_claims:key() | pid() => #socket{}}, % a socket that is opening is under its owner
    listed :: term(),                                            % what the callers' lists were last made from
    offered = [] :: [hermod_claims:key()]
}).
-opaque sockets() :: #sockets{}.

-spec new(hermod_options:options(), hermod_claims:claims()) -> sockets().
new(#{start_timeout := StartMs, max_silence := SilenceMs}, Claims) ->
    #sockets{claims = Claims, patience_ms = max(StartMs, SilenceMs)}.

-spec find(hermod_claims:key(), sockets()) -> #socket{} | undefined.
find(Key, #sockets{by_key = ByKey}) -> maps:get(Key, ByKey, undefined).

-spec of_worker(pos_integer() | all, sockets()) -> [#socket{}].
of_worker(all, #sockets{by_key = ByKey}) -> maps:values(ByKey);
of_worker(Number, #sockets{by_key = ByKey}) -> [Socket || Socket <- maps:values(ByKey), Socket#socket.worker =:= Number].

%% Returns the worker's sockets with a running call.
-spec claimed(pos_integer(), sockets()) -> [#socket{}].
claimed(Number, Sockets = #sockets{claims = Claims}) ->
    [Socket || Socket = #socket{loan = #{key := Key}} <- of_worker(Number, Sockets), hermod_claims:is_claimed(Key, Claims)].

-spec set_status(#socket{}, socket_status(), sockets()) -> sockets().
set_status(Socket = #socket{loan = #{key := Key}}, Status, Sockets = #sockets{by_key = ByKey}) ->
    Sockets#sockets{by_key = ByKey#{Key => Socket#socket{status = Status}}}.

%% Opens one socket of a class at a time, up to Max.
-spec open(hermod_route:route(), hermod_listener:listener(), hermod_claims:class(),
           Max :: pos_integer(), sockets()) -> sockets().
open(Route = #{number := Number}, Listener, Class, Max, Sockets = #sockets{by_key = ByKey, patience_ms = PatienceMs}) ->
    All = of_worker(Number, Sockets),
    Statuses = [Status || #socket{class = C, status = Status} <- All, C =:= Class],
    case length(Statuses) < Max andalso not lists:member(opening, Statuses) of
        true ->
            [Index | _] = lists:seq(0, length(All)) -- [I || #socket{index = I} <- All],
            try hermod_call_socket:start_link(Route, Listener, Index, if Statuses =:= [] -> PatienceMs; true -> optional end) of
                Owner -> Sockets#sockets{by_key = ByKey#{Owner => #socket{owner = Owner, worker = Number, class = Class, index = Index}}}
            catch
                error:system_limit -> Sockets % the process table is full; the next check tries again
            end;
        false ->
            Sockets
    end.

%% Removes the socket of this owner, and any claim of it.
-spec take(Owner :: pid(), sockets()) -> {#socket{}, [hermod_claims:claim()], sockets()} | error.
take(Owner, Sockets = #sockets{by_key = ByKey, claims = Claims}) ->
    case lists:keyfind(Owner, #socket.owner, maps:values(ByKey)) of
        Socket = #socket{loan = #{key := Key}} -> {Socket, hermod_claims:take(Key, Claims), Sockets#sockets{by_key = maps:remove(Key, ByKey)}};
        Socket = #socket{} -> {Socket, [], Sockets#sockets{by_key = maps:remove(Owner, ByKey)}};
        false -> error
    end.

%% Closes the sockets of a worker that has ended, and tells their callers why. A borrowed socket stays open,
%% because its result may still be unread.
-spec close(pos_integer(), hermod:reason(), sockets()) -> sockets().
close(Number, Reason, Sockets) ->
    Borrowed = [Socket || Socket = #socket{status = open} <- claimed(Number, Sockets)],
    lists:foldl(fun(#socket{owner = Owner, status = Status}, Before) ->
        {_, _, Left} = take(Owner, Before),
        unlink(Owner),
        exit(Owner, shutdown),
        case Status of
            {lost, Alias} -> Alias ! {Alias, {error, Reason}}, Left;
            _ -> Left
        end
    end, Sockets, of_worker(Number, Sockets) -- Borrowed).

-spec close_all(sockets()) -> ok.
close_all(#sockets{by_key = ByKey}) -> maps:foreach(fun(_, #socket{owner = Owner}) -> exit(Owner, shutdown) end, ByKey).

%% Offers the open sockets of these workers, except those of the awaited classes. The only socket of a worker
%% that is not concurrent serves all its classes.
-spec offer(#{Worker :: pos_integer() => {TakesAny :: boolean(), own | [hermod_claims:class()]}},
            Awaited :: [{pos_integer(), hermod_claims:class()}], sockets()) -> sockets().
offer(Workers, Awaited, Sockets = #sockets{by_key = ByKey, claims = Claims, offered = Before}) ->
    Open = [{Number, Class, Key} || {Key, #socket{status = open, worker = Number, class = Class}} <- maps:to_list(ByKey),
                                    is_map_key(Number, Workers)],
    case Sockets of
        #sockets{listed = {Workers, Open}} -> ok;
        _ -> hermod_claims:list(lists:flatmap(fun(Socket) -> listings(Socket, Workers) end, Open), Claims)
    end,
    Keys = [Key || {Number, Class, Key} <- Open, not lists:member({Number, Class}, Awaited)],
    hermod_claims:offer([(map_get(Key, ByKey))#socket.loan || Key <- Keys -- Before], Before -- Keys, Claims),
    Sockets#sockets{listed = {Workers, Open}, offered = Keys}.

listings({Number, Own, Key}, Workers) ->
    {TakesAny, Classes} = map_get(Number, Workers),
    [{{Target, Class}, {Number, Key}} || Target <- [Number | [any || TakesAny]], Class <- if Classes =:= own -> [Own]; true -> Classes end].
