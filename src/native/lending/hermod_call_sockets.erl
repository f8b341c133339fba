%% @private
%% The call sockets of a pool's workers, and which of them are offered to callers. hermod_lending keeps this state.
-module(hermod_call_sockets).
-export([new/2, find/2, of_worker/2, claimed/2, with_status/3, is_busy/2, shut_down/2]).
-export([set_status/3, open/5, take/2, close/3, close_all/1, offer/3]).
-export_type([sockets/0, socket/0, offers/0]).

%% A call socket, as the pool sees it.
-type socket() :: #{
    owner := pid(),
    worker := pos_integer(),
    class := hermod_claims:class(),
    index := non_neg_integer(),
    status := status(),
    loan := hermod_claims:loan() | undefined
}.

%% `stuck' is an abandoned call that is about to cost its worker its slot.
-type status() :: opening | open | {abandoned, SinceMs :: integer()} | stuck
                | {lost, ReplyTo :: reference()}.

%% The calls for which each worker's sockets are offered. `own' stands for the class of the socket.
-type offers() :: #{Worker :: pos_integer() =>
                        {Targets :: [pos_integer() | any], own | [hermod_claims:class()]}}.

-record(sockets, {
    claims :: hermod_claims:claims(),
    patience_ms :: pos_integer(),
    by_key = #{} :: #{hermod_claims:key() | pid() => socket()},  % under its owner while it opens
    listed :: term(),                                            % what the callers' lists were last made from
    offered = [] :: [hermod_claims:key()]
}).
-opaque sockets() :: #sockets{}.

-spec new(hermod_options:options(), hermod_claims:claims()) -> sockets().
new(#{start_timeout := StartMs, max_silence := SilenceMs}, Claims) ->
    #sockets{claims = Claims, patience_ms = max(StartMs, SilenceMs)}.

-spec find(hermod_claims:key(), sockets()) -> socket() | undefined.
find(Key, #sockets{by_key = ByKey}) -> maps:get(Key, ByKey, undefined).

-spec of_worker(pos_integer() | all, sockets()) -> [socket()].
of_worker(all, #sockets{by_key = ByKey}) -> maps:values(ByKey);
of_worker(Number, #sockets{by_key = ByKey}) ->
    [Socket || Socket = #{worker := Worker} <- maps:values(ByKey), Worker =:= Number].

-spec with_status(status(), pos_integer(), sockets()) -> [socket()].
with_status(Wanted, Number, Sockets) ->
    [Socket || Socket = #{status := Status} <- of_worker(Number, Sockets), Status =:= Wanted].

-spec is_busy(pos_integer(), sockets()) -> boolean().
is_busy(Number, Sockets) -> claimed(Number, Sockets) =/= [].

%% Returns the worker's sockets with a running call.
-spec claimed(pos_integer(), sockets()) -> [socket()].
claimed(Number, Sockets = #sockets{claims = Claims}) ->
    [Socket || Socket = #{loan := #{key := Key}} <- of_worker(Number, Sockets),
               hermod_claims:is_claimed(Key, Claims)].

-spec set_status(socket(), status(), sockets()) -> sockets().
set_status(Socket = #{loan := #{key := Key}}, Status, Sockets = #sockets{by_key = ByKey}) ->
    Sockets#sockets{by_key = ByKey#{Key => Socket#{status := Status}}}.

%% Opens one socket of a class at a time, up to Max.
-spec open(hermod_route:route(), hermod_listener:listener(), hermod_claims:class(),
           Max :: pos_integer(), sockets()) -> sockets().
open(Route = #{number := Number}, Listener, Class, Max, Sockets) ->
    #sockets{by_key = ByKey, patience_ms = PatienceMs} = Sockets,
    All = of_worker(Number, Sockets),
    Statuses = [Status || #{class := C, status := Status} <- All, C =:= Class],
    case length(Statuses) < Max andalso not lists:member(opening, Statuses) of
        true ->
            [Index | _] = lists:seq(0, length(All)) -- [I || #{index := I} <- All],
            Patience = if Statuses =:= [] -> PatienceMs; true -> optional end,
            try hermod_call_socket:start_link(Route, Listener, Index, Patience) of
                Owner ->
                    Socket = #{owner => Owner, worker => Number, class => Class, index => Index,
                               status => opening, loan => undefined},
                    Sockets#sockets{by_key = ByKey#{Owner => Socket}}
            catch
                error:system_limit -> Sockets % the process table is full; the next check tries again
            end;
        false ->
            Sockets
    end.

%% Removes the socket of this owner, and any claim of it.
-spec take(Owner :: pid(), sockets()) -> {socket(), [hermod_claims:claim()], sockets()} | error.
take(Owner, Sockets = #sockets{by_key = ByKey, claims = Claims}) ->
    case [Socket || Socket = #{owner := Pid} <- maps:values(ByKey), Pid =:= Owner] of
        [Socket = #{loan := #{key := Key}}] ->
            Taken = hermod_claims:take(Key, Claims),
            {Socket, Taken, Sockets#sockets{by_key = maps:remove(Key, ByKey)}};
        [Socket] ->
            {Socket, [], Sockets#sockets{by_key = maps:remove(Owner, ByKey)}};
        [] ->
            error
    end.

%% Wakes each caller, even if a descendant of the worker has inherited the other end of its socket.
-spec shut_down(pos_integer(), sockets()) -> ok.
shut_down(Number, Sockets) ->
    Opened = [Socket || #{loan := #{socket := Socket}} <- of_worker(Number, Sockets)],
    lists:foreach(fun(Socket) -> socket:shutdown(Socket, read_write) end, Opened).

%% Closes the sockets of a worker that has ended, and tells their callers why. A borrowed socket stays open,
%% because its result may still be unread.
-spec close(pos_integer(), hermod:reason(), sockets()) -> sockets().
close(Number, Reason, Sockets) ->
    Borrowed = [Socket || Socket = #{status := open} <- claimed(Number, Sockets)],
    lists:foldl(fun(#{owner := Owner, status := Status}, Before) ->
        {_, _, Left} = take(Owner, Before),
        unlink(Owner),
        exit(Owner, shutdown),
        case Status of
            {lost, Alias} -> Alias ! {Alias, {error, Reason}}, Left;
            _ -> Left
        end
    end, Sockets, of_worker(Number, Sockets) -- Borrowed).

-spec close_all(sockets()) -> ok.
close_all(#sockets{by_key = ByKey}) ->
    maps:foreach(fun(_, #{owner := Owner}) -> exit(Owner, shutdown) end, ByKey).

%% Offers the open sockets of these workers, except those of the awaited classes. The only socket of a worker
%% that is not concurrent serves all its classes.
-spec offer(offers(),
            Awaited :: [{pos_integer(), hermod_claims:class()}], sockets()) -> sockets().
offer(Workers, Awaited, Sockets = #sockets{by_key = ByKey, claims = Claims, offered = Before}) ->
    Open = [{Number, Class, Key}
            || {Key, #{status := open, worker := Number, class := Class}} <- maps:to_list(ByKey),
               is_map_key(Number, Workers)],
    case Sockets of
        #sockets{listed = {Workers, Open}} -> ok;
        _ -> hermod_claims:list(lists:flatmap(fun(Socket) -> listings(Socket, Workers) end, Open), Claims)
    end,
    Keys = [Key || {Number, Class, Key} <- Open, not lists:member({Number, Class}, Awaited)],
    Loans = [map_get(loan, map_get(Key, ByKey)) || Key <- Keys -- Before],
    hermod_claims:offer(Loans, Before -- Keys, Claims),
    Sockets#sockets{listed = {Workers, Open}, offered = Keys}.

listings({Number, Own, Key}, Workers) ->
    {Targets, Served} = map_get(Number, Workers),
    Classes = case Served of own -> [Own]; _ -> Served end,
    Socket = {Number, Key},
    [{{Target, Class}, Socket} || Target <- Targets, Class <- Classes].
