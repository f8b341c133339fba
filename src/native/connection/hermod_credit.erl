%% @private
%% Limits the unread messages from a child's workers to `max_unread' bytes.
%%
%% Receivers send no acknowledgements, so this server inspects their mailboxes. It keeps an upper bound of the unread bytes of each receiver. A child has one
%% server, so the bounds outlive its workers. Each connection has an account, which asks the server only when its allowance is spent.
%%
%% Once half of the limit is used, a connection with lagging receivers gives its worker no credit. At the limit, a message
%% for a lagging receiver has to wait. A receiver with at most an eighth of the limit still gets messages, until the total
%% reaches twice the limit. So one stuck process does not block the others.
-module(hermod_credit).
-behaviour(gen_server).

-export([start_link/1, open/1, spend/3, refresh/1, lagging/1, close/1]).
-export([init/1, handle_call/3, handle_cast/2, handle_info/2]).
-export_type([account/0, receiver/0]).

%% The VM does not tell who owns an alias. Messages to aliases count against the longest mailbox.
%% Messages to another node count while they wait in this VM (hermod_courier).
-type receiver() :: pid() | aliases | {node, node()}.
-type spending() :: #{receiver() => {Bytes :: non_neg_integer(), Largest :: non_neg_integer()}}.

-record(account, {
    server :: pid(),
    allowance = 0 :: non_neg_integer(),
    spent = #{} :: spending(),        % what was sent since the server was last asked
    lagging = [] :: [receiver()]
}).
-opaque account() :: #account{}.

-record(unread, {
    bytes = 0 :: non_neg_integer(),
    largest = 0 :: non_neg_integer(),
    measure_at :: integer() | undefined
}).

-record(state, {
    max :: pos_integer(),
    receivers = #{} :: #{receiver() => #unread{}},
    total = 0 :: non_neg_integer(),
    survey_at :: integer(),                  % the earliest time for the next check of all mailboxes
    survey_size = 0 :: non_neg_integer()     % how many receivers remained after the last such check
}).

-define(MESSAGE_BYTES, 96).        % the overhead of a message, in addition to its term
-define(ALLOWANCE_BYTES, (1 bsl 20)).
-define(SMALL_BYTES, 65536).       % a receiver with fewer unread bytes is not lagging
-define(RECEIVERS_PER_MS, 100).    % limits the time spent on checking all mailboxes
-define(COPIED_BYTES_PER_MS, 10000). % limits the time spent on copying one mailbox
-define(MEASURE_MS, 20).

-spec start_link(MaxUnread :: pos_integer()) -> {ok, pid()}.
start_link(Max) ->
    {ok, _} = gen_server:start_link(?MODULE, Max, []).

%% ---- accounts

-spec open(pid()) -> account().
open(Server) ->
    #account{server = Server}.

%% Asks whether a message of this size may go to each of these receivers now. If so, its bytes are counted as unread.
-spec spend([receiver()], non_neg_integer(), account()) -> {ok | wait, account()}.
spend(Receivers, TermBytes, Account = #account{allowance = Allowance, spent = Spent}) ->
    Bytes = TermBytes + ?MESSAGE_BYTES,
    case Allowance - Bytes * length(Receivers) of
        Left when Left >= 0 -> {ok, Account#account{allowance = Left, spent = add_message(Receivers, Bytes, Spent)}};
        _ -> ask(Receivers, Bytes, Account)
    end.

%% Checks whether the lagging receivers have caught up.
-spec refresh(account()) -> account().
refresh(Account) ->
    {ok, Account1} = ask([], 0, Account),
    Account1.

%% Returns the lagging receivers. The worker gets no credit while there are any.
-spec lagging(account()) -> [receiver()].
lagging(#account{lagging = Lagging}) -> Lagging.

-spec close(account()) -> ok.
close(#account{server = Server, spent = Spent}) ->
    gen_server:cast(Server, {spent, Spent}).

ask(Receivers, Bytes, Account = #account{server = Server, spent = Spent, lagging = Lagging}) ->
    {Verdict, Allowance, Lagging1} = gen_server:call(Server, {spend, Receivers, Bytes, Spent, Lagging}, infinity),
    {Verdict, Account#account{allowance = Allowance, spent = #{}, lagging = Lagging1}}.

add_message([], _, Spent) ->
    Spent;
add_message([Receiver | Others], Bytes, Spent) ->
    {Sum, Largest} = maps:get(Receiver, Spent, {0, 0}),
    add_message(Others, Bytes, Spent#{Receiver => {Sum + Bytes, max(Largest, Bytes)}}).

%% ---- the server

-spec init(pos_integer()) -> {ok, #state{}}.
init(Max) ->
    {ok, #state{max = Max, survey_at = now_ms()}}.

-spec handle_call(term(), gen_server:from(), #state{}) -> {reply, {ok | wait, non_neg_integer(), [receiver()]}, #state{}}.
handle_call({spend, Receivers, Bytes, Spent, WereLagging}, _, State) ->
    State1 = check_mailboxes(Receivers, add_unread(Spent, State)),
    {Verdict, State2 = #state{max = Max, total = Total}} = case lists:all(fun(R) -> may_receive(R, Bytes, State1) end, Receivers) of
        true -> {ok, add_unread(add_message(Receivers, Bytes, #{}), State1)};
        false -> {wait, State1}
    end,
    Allowance = max(0, lists:min([?ALLOWANCE_BYTES, Max div 8, Max - Total])),
    {reply, {Verdict, Allowance, lagging(lists:usort(Receivers ++ maps:keys(Spent) ++ WereLagging), State2)}, State2}.

-spec handle_cast({spent, spending()}, #state{}) -> {noreply, #state{}}.
handle_cast({spent, Spent}, State) ->
    {noreply, add_unread(Spent, State)}.

-spec handle_info(term(), #state{}) -> {noreply, #state{}}.
handle_info(_, State) ->
    {noreply, State}.

may_receive(Receiver, Bytes, State = #state{max = Max, total = Total}) ->
    Unread = unread_bytes(Receiver, State),
    Total < Max orelse Unread + Bytes =< small_bytes(State) orelse (Unread =< Max div 8 andalso Total < 2 * Max).

lagging(Receivers, State = #state{max = Max, total = Total}) ->
    case Total >= Max div 2 andalso lists:sum([unread_bytes(Receiver, State) || Receiver <- Receivers]) > small_bytes(State) of
        true -> [Receiver || Receiver <- Receivers, unread_bytes(Receiver, State) > 0];
        false -> []
    end.

small_bytes(#state{max = Max}) -> min(?SMALL_BYTES, Max div 8).

unread_bytes(Receiver, #state{receivers = Receivers}) ->
    (maps:get(Receiver, Receivers, #unread{}))#unread.bytes.

add_unread(Spent, State) ->
    maps:fold(fun(Receiver, {Bytes, Largest}, S) ->
        update(Receiver, fun(U) -> U#unread{bytes = U#unread.bytes + Bytes, largest = max(U#unread.largest, Largest)} end, S)
    end, State, Spent).

update(Receiver, Change, State = #state{receivers = Receivers, total = Total}) ->
    Before = maps:get(Receiver, Receivers, #unread{}),
    After = #unread{bytes = Bytes} = Change(Before),
    State#state{receivers = if Bytes =:= 0 -> maps:remove(Receiver, Receivers); true -> Receivers#{Receiver => After} end,
                total = Total - Before#unread.bytes + Bytes}.

%% ---- mailboxes

%% Checks mailboxes to lower the bounds, once half of the limit is used or there are many receivers. The receivers in Asking are then always checked.
check_mailboxes(Asking, State = #state{max = Max, total = Total, receivers = Receivers, survey_at = SurveyAt, survey_size = SurveySize}) ->
    case {Total >= Max div 2 orelse map_size(Receivers) > 2 * SurveySize + 1000, now_ms() >= SurveyAt} of
        {false, _} ->
            State;
        {true, false} ->
            lists:foldl(fun check_mailbox/2, State, Asking);
        {true, true} ->
            State1 = #state{receivers = Left} = lists:foldl(fun check_mailbox/2, State, maps:keys(Receivers)),
            State1#state{survey_at = now_ms() + map_size(Left) div ?RECEIVERS_PER_MS, survey_size = map_size(Left)}
    end.

check_mailbox(aliases, State = #state{max = Max}) ->
    case unread_bytes(aliases, State) > Max div 16 of
        true ->
            {_, Pid} = lists:max([{queue_length(Pid), Pid} || Pid <- processes()]),
            update(aliases, fun(Unread) -> reduce_bound(Pid, Unread) end, State);
        false ->
            State
    end;
check_mailbox({node, Node} = Receiver, State) ->
    Bytes = min(unread_bytes(Receiver, State), hermod_courier:backlog(Node)),
    update(Receiver, fun(Unread) -> Unread#unread{bytes = Bytes} end, State);
check_mailbox(Pid, State) ->
    update(Pid, fun(Unread) -> reduce_bound(Pid, Unread) end, State).

%% The length of a mailbox is cheap to get, but not enough: a receiver that takes large messages and leaves others would seem to lag forever.
%% So the bytes of a mailbox that stays long are measured too. The more that costs, the less often it is done.
reduce_bound(Pid, Unread = #unread{bytes = Before, largest = Largest, measure_at = MeasureAt}) ->
    Bytes = min(Before, queue_length(Pid) * Largest),
    Now = now_ms(),
    if
        Bytes =:= 0 -> #unread{};
        MeasureAt =:= undefined -> Unread#unread{bytes = Bytes, measure_at = Now + ?MEASURE_MS + info(Pid, memory) div ?COPIED_BYTES_PER_MS};
        Now < MeasureAt -> Unread#unread{bytes = Bytes};
        true -> Unread#unread{bytes = min(Bytes, mailbox_bytes(Pid)), measure_at = undefined}
    end.

queue_length(Pid) -> info(Pid, message_queue_len).

info(Pid, Item) ->
    case process_info(Pid, Item) of
        {Item, Number} -> Number;
        undefined -> 0
    end.

%% Adds the heap size of the messages and their external size, which covers large binaries.
mailbox_bytes(Pid) ->
    Bytes = case process_info(Pid, messages) of
        {messages, Messages} ->
            erts_debug:flat_size(Messages) * erlang:system_info(wordsize) + erlang:external_size(Messages) + length(Messages) * ?MESSAGE_BYTES;
        undefined ->
            0
    end,
    garbage_collect(), % the copy would keep the binaries alive
    Bytes.

now_ms() -> erlang:monotonic_time(millisecond).
