%% @private
%% The tables through which callers borrow a child's call sockets without sending a message.
%%
%% The pool offers a socket while no call waits for it. A caller inserts its claim, and then checks that the
%% offer still stands. It checks again after it has deleted its claim. The pool withdraws an offer before it
%% looks at the claims. So either the pool finds the socket free, or the caller reports that it has become free.
%%
%% A claim is one row, so the pool can clean up after a caller that was killed between any two steps.
-module(hermod_claims).
-export([new/0, claim/2, release/2, count/1, all/1, pass_turn/2]).
-export([new_loan/2, find/2, callers/1, note_caller/1]).
-export([list/2, offer/3, insert/3, is_claimed/2, is_offered/2, take/2, forget_caller/2, in_turn/2]).
-export_type([claims/0, claim/0, loan/0, key/0, class/0]).

-record(claims, {
    pool = self() :: pid(),
    offers :: ets:table(),        % {key(), loan()} and {{Worker | any, class()}, [{Worker, key()}]}
    claims :: ets:table(),        % {key(), claim()}
    callers :: ets:table(),       % {pid(), the key of its last socket}, for each process that the pool monitors
    turn :: atomics:atomics_ref() % the last worker that has created a handle in a call without handles
}).
-opaque claims() :: #claims{}.

%% A call socket, as its borrower sees it.
-type loan() :: #{key := key(), socket := socket:socket(), route := hermod_route:route()}.

%% A borrowed socket.
-type claim() :: #{key := key(), worker := pos_integer(), call := hermod_call_info:call(),
                   since_us := integer()}.

-type key() :: pos_integer().
%% The flags of a NIF: ordinary, dirty CPU or dirty I/O. A worker with one socket has only the class 0.
-type class() :: 0..2.

%% Called by the pool.
-spec new() -> claims().
new() ->
    #claims{offers = ets:new(hermod_offers, [protected]),
            claims = ets:new(hermod_claims, [public, ordered_set]),
            callers = ets:new(hermod_callers, [public]), turn = atomics:new(1, [{signed, false}])}.

%% ---- for callers

%% Claims an offered socket. In any case, the pool monitors the caller from now on.
-spec claim(hermod_call_info:call(), claims()) -> {ok, loan()} | none.
claim(Call = #{worker := Worker, class := Class, kind := Kind},
      Claims = #claims{offers = Offers}) ->
    try
        Last = last_socket(Claims),
        case ets:lookup(Offers, {Worker, Class}) of
            [{_, [_] = Only}] -> claim_first(Only, Call, Last, Claims);
            [{_, Sockets}] when Kind =:= call -> claim_first(by_preference(Sockets, Last, Claims), Call, Last, Claims);
            _ -> none % the pool chooses the worker of a stream
        end
    catch
        error:badarg -> none % the pool has exited
    end.

%% Lists this process among the callers, although another process makes its call.
-spec note_caller(claims()) -> ok.
note_caller(Claims) ->
    try last_socket(Claims) of
        _ -> ok
    catch
        error:badarg -> ok % the pool has exited
    end.

last_socket(#claims{pool = Pool, callers = Callers}) ->
    case ets:lookup(Callers, self()) of
        [{_, Key}] ->
            Key;
        [] ->
            Pool ! {hermod_lending, {new_caller, self()}},
            ets:insert(Callers, {self(), none}),
            none
    end.

%% A caller prefers its last socket of a worker, so that it keeps its thread.
by_preference(Sockets, Last, Claims) ->
    Ordered = [{Worker, _} | _] = in_turn(Sockets, Claims),
    case lists:member({Worker, Last}, Ordered) of
        true -> [{Worker, Last} | Ordered];
        false -> Ordered
    end.

claim_first([], _, _, _) ->
    none;
claim_first([{_, Key} = Socket | Others], Call, Last, Claims = #claims{offers = Offers, callers = Callers}) ->
    case ets:member(Offers, Key) andalso insert(Socket, Call, Claims) andalso ets:lookup(Offers, Key) of
        false ->
            claim_first(Others, Call, Last, Claims);
        [{Last, Loan}] ->
            {ok, Loan};
        [{_, Loan}] ->
            ets:insert(Callers, {self(), Key}),
            {ok, Loan};
        [] ->
            _ = take(Key, Claims),
            Claims#claims.pool ! {hermod_lending, {free, Key}},
            none
    end.

%% Gives a socket back after a complete call.
-spec release(key(), claims()) -> ok.
release(Key, #claims{pool = Pool, offers = Offers, claims = Table}) ->
    try
        Taken = ets:take(Table, Key),
        case {ets:member(Offers, Key), Taken} of
            {false, [{_, Claim}]} -> Pool ! {hermod_lending, {released, Claim}}, ok;
            _ -> ok
        end
    catch
        error:badarg -> ok % the pool has exited
    end.

-spec count(claims()) -> non_neg_integer() | undefined.
count(#claims{claims = Table}) -> ets:info(Table, size).

-spec all(claims()) -> [claim()].
all(#claims{claims = Table}) -> [Claim || {_, Claim} <- ets:tab2list(Table)].

%% Workers take turns at creating handles, or else all calls with handles would wait for one worker.
-spec pass_turn(Worker :: pos_integer(), claims()) -> ok.
pass_turn(Worker, #claims{turn = Turn}) -> atomics:put(Turn, 1, Worker).

%% Orders sorted sockets. The worker with the fewest running calls comes first, and among equals the one whose turn it is.
-spec in_turn([{Worker :: pos_integer(), key()}], claims()) -> [{pos_integer(), key()}].
in_turn([], _) ->
    [];
in_turn(Sockets = [{First, _} | _], Claims = #claims{turn = Turn}) ->
    case lists:last(Sockets) of
        {First, _} ->
            Sockets;
        _ ->
            Last = atomics:get(Turn, 1),
            Count = fun(#{worker := W}, Counts) -> Counts#{W => maps:get(W, Counts, 0) + 1} end,
            Calls = lists:foldl(Count, #{}, all(Claims)),
            [Socket || {_, _, Socket} <- lists:sort([{maps:get(W, Calls, 0), W =< Last, Socket} || Socket = {W, _} <- Sockets])]
    end.

%% ---- for the pool

%% No key is ever used for a second socket.
-spec new_loan(socket:socket(), hermod_route:route()) -> loan().
new_loan(Socket, Route) ->
    #{key => erlang:unique_integer([positive, monotonic]), socket => Socket, route => Route}.

%% Sets the sockets that callers try.
-spec list([{{Target :: pos_integer() | any, class()}, {Worker :: pos_integer(), key()}}], claims()) -> ok.
list(Listed, #claims{offers = Offers}) ->
    Lists = maps:groups_from_list(fun({List, _}) -> List end, fun({_, Socket}) -> Socket end, lists:sort(Listed)),
    Gone = [{Target, Class} || [Target, Class] <- ets:match(Offers, {{'$1', '$2'}, '_'})] -- maps:keys(Lists),
    ets:insert(Offers, maps:to_list(Lists)),
    lists:foreach(fun(List) -> ets:delete(Offers, List) end, Gone).

-spec offer(Offered :: [loan()], Withdrawn :: [key()], claims()) -> ok.
offer(Loans, Withdrawn, #claims{offers = Offers}) ->
    ets:insert(Offers, [{Key, Loan} || Loan = #{key := Key} <- Loans]),
    lists:foreach(fun(Key) -> ets:delete(Offers, Key) end, Withdrawn).

%% Returns false if the socket is already claimed.
-spec insert({Worker :: pos_integer(), key()}, hermod_call_info:call(), claims()) -> boolean().
insert({Worker, Key}, Call, #claims{claims = Table}) ->
    Now = erlang:monotonic_time(microsecond),
    ets:insert_new(Table, {Key, #{key => Key, worker => Worker, call => Call, since_us => Now}}).

-spec is_claimed(key(), claims()) -> boolean().
is_claimed(Key, #claims{claims = Table}) -> ets:member(Table, Key).

-spec is_offered(key(), claims()) -> boolean().
is_offered(Key, #claims{offers = Offers}) -> ets:member(Offers, Key).

-spec take(key(), claims()) -> [claim()].
take(Key, #claims{claims = Table}) -> [Claim || {_, Claim} <- ets:take(Table, Key)].

-spec find(key(), claims()) -> [claim()].
find(Key, #claims{claims = Table}) -> [Claim || {_, Claim} <- ets:lookup(Table, Key)].

%% Returns the living processes that have made a call.
-spec callers(claims()) -> [pid()].
callers(#claims{callers = Callers}) ->
    try
        ets:select(Callers, [{{'$1', '_'}, [], ['$1']}])
    catch
        error:badarg -> [] % the pool has exited
    end.

-spec forget_caller(pid(), claims()) -> true.
forget_caller(Pid, #claims{callers = Callers}) -> ets:delete(Callers, Pid).
