%% @private
%% Forwards all output for the browsers of one Hermod node. A single process keeps the output in order, and lets a broadcast cross the network only once.
%%
%% Phoenix sends a broadcast to the session of each recipient. It skips the sender, and browsers whose channel intercepts the event. Each session that receives
%% the broadcast reports that to this process. The broadcast is sent once all recipients of the topic's previous broadcast have reported, or after a short
%% pause in the reports. The node stores the set of recipients. So exactly the browsers that Phoenix has chosen receive the broadcast.
%%
%% Reports with the same digest belong to one broadcast. A browser's second report of a digest belongs to a second, equal broadcast.
-module(hermod_socket_link).
-behaviour(gen_server).

-export([start_link/2, connect/3, late/2, sessions/1]).
-export([init/1, handle_call/3, handle_cast/2, handle_info/2]).

-define(TICK_MS, 2).
-define(QUIET, 2).          % ticks without a report to wait if few members are missing: probably the sender, and those that have left
-define(VERY_QUIET, 20).    % the same wait if many are missing: their reports are probably on the way
-define(MAX_WAIT_MS, 50).   % the wait if other messages keep arriving; it grows by 1 ms for every 10 members
-define(UNUSED_MS, 60000).  % a topic without broadcasts for this long is forgotten
-define(RECENT, 32).        % how many sent broadcasts a topic remembers
-define(LATE_MS, 1000).     % for how long it expects late reports of them

-type id() :: non_neg_integer().
-type ids() :: #{id() => []}.

%% The known recipients of a topic's broadcasts.
-record(topic, {
    members = #{} :: ids(),
    number :: pos_integer() | undefined,    % identifies the set on the Hermod node
    fresh = [] :: [id()],                   % members that the node's set lacks so far
    recent = [] :: [{binary(), integer()}], % digests and times of sent broadcasts; a late report of one does not replace the members
    version = 0 :: non_neg_integer(),       % counts the changes of the members
    used = 0 :: integer()
}).

%% A broadcast that has not been sent yet.
-record(broadcast, {
    ref :: reference(), digest :: binary(), topic :: binary(), kind :: text | binary, data :: binary(), since :: integer(),
    recipients = #{} :: ids(),              % the browsers whose sessions have reported it
    served = [] :: [id()],                  % recipients to which it has been sent already
    known = 0 :: non_neg_integer(),         % how many recipients are members, at this version of the members
    version = -1 :: integer()
}).

-record(state, {
    node :: pid(),                          % the process `channels' on the Hermod node
    config :: hermod_socket:config(),
    sessions = #{} :: #{pid() => {id(), gen_server:from() | in}},
    pids = #{} :: #{id() => pid()},         % each browser's session
    memberships = #{} :: #{id() => [binary()]},  % the topics of which each browser is a member
    topics = #{} :: #{binary() => #topic{}},
    pending = [] :: [#broadcast{}],         % the oldest first
    quiet = 0 :: non_neg_integer(),         % ticks since the last message
    numbers = 0 :: non_neg_integer()
}).

%% At normal priority this process could never keep up with the thousands of sessions that send to it. It only does work for them.
-spec start_link(pid(), hermod_socket:config()) -> {ok, pid()}.
start_link(Node, Config) ->
    {ok, _} = gen_server:start_link(?MODULE, {Node, Config}, [{spawn_opt, [{priority, high}, {message_queue_data, off_heap}]}]).

%% Answers From: {ok, Link, Session}, refused or unmounted.
-spec connect(pid(), map(), gen_server:from()) -> ok.
connect(Link, Request, From) ->
    gen_server:cast(Link, {connect, Request, From}).

%% The caller no longer waits for an answer, so a new session would have no owner.
-spec late(pid(), id()) -> ok.
late(Link, Id) ->
    gen_server:cast(Link, {late, Id}).

%% Includes the sessions that have not accepted their browser yet. A link has none if it has exited, or if a frozen node blocks it for five seconds.
-spec sessions(pid()) -> [pid()].
sessions(Link) ->
    try gen_server:call(Link, sessions) catch exit:_ -> [] end.

-spec init({pid(), hermod_socket:config()}) -> {ok, #state{}}.
init({Node, Config}) ->
    process_flag(trap_exit, true),
    monitor(process, Node),
    erlang:send_after(?UNUSED_MS, self(), sweep),
    {ok, #state{node = Node, config = Config}}.

-spec handle_call(term(), gen_server:from(), #state{}) -> {reply, [pid()] | {error, unknown_call}, #state{}}.
handle_call(sessions, _, S = #state{sessions = Sessions}) -> {reply, maps:keys(Sessions), send_all(S)};
handle_call(_, _, S) -> {reply, {error, unknown_call}, S}.

-spec handle_cast(term(), #state{}) -> {noreply, #state{}} | {noreply, #state{}, timeout()}.
handle_cast({connect, Request = #{id := Id}, From}, S = #state{config = Config, sessions = Sessions, pids = Pids}) ->
    Session = hermod_socket_session:start_link(self(), Request, Config),
    go_on(S#state{sessions = Sessions#{Session => {Id, From}}, pids = Pids#{Id => Session}});
handle_cast({late, Id}, S = #state{pids = Pids}) ->
    case Pids of
        #{Id := Session} -> Session ! {browser, closed};
        #{} -> ok
    end,
    go_on(S);
handle_cast(_, S) ->
    go_on(S).

-spec handle_info(term(), #state{}) -> {noreply, #state{}} | {noreply, #state{}, timeout()} | {stop, term(), #state{}}.
handle_info({broadcast, Id, Digest, Topic, Kind, Data}, S) ->
    go_on(on_report(Id, Digest, Topic, Kind, Data, S));
handle_info({push, Id, Kind, Data}, S) ->
    S1 = serve(Id, S),
    to_node({socket_push, Id, Kind, Data}, S1),
    go_on(S1);
handle_info({taken, Id, Count}, S) ->
    to_node({socket_taken, Id, Count}, S),
    go_on(S);
handle_info({controls, Id}, S) ->
    to_node({socket_controls, Id}, S),
    go_on(S);
handle_info({close, Id, Code}, S) ->
    S1 = serve(Id, S),
    to_node({socket_close, Id, Code}, S1),
    go_on(S1);
handle_info({accepted, Session}, S = #state{sessions = Sessions}) ->
    #{Session := {Id, From}} = Sessions,
    gen_server:reply(From, {ok, self(), Session}),
    go_on(S#state{sessions = Sessions#{Session := {Id, in}}});
handle_info({Refusal, Session}, S) when Refusal =:= refused; Refusal =:= unmounted ->
    {{_, From}, S1} = take_session(Session, S),
    gen_server:reply(From, Refusal),
    go_on(S1);
handle_info({'EXIT', Pid, Reason}, S) ->
    case take_session(Pid, S) of
        {{Id, in}, S1} ->
            to_node({socket_close, Id, 1011}, S), % has no effect if the socket is already closed
            go_on(leave(Id, S1));
        {{_, From}, S1} ->
            gen_server:reply(From, {error, crashed}),
            go_on(S1);
        error when Reason =:= normal ->
            go_on(S);
        error ->
            {stop, Reason, S} % our parent
    end;
handle_info({'DOWN', _, process, Node, _}, S = #state{node = Node, sessions = Sessions}) ->
    [Session ! {browser, closed} || Session <- maps:keys(Sessions)], % their channels stop as after any disconnect
    {stop, normal, S};
handle_info(timeout, S = #state{quiet = Quiet}) ->
    case has_messages_after_yield() of
        true -> {noreply, S, ?TICK_MS};
        false -> wait(S#state{quiet = Quiet + 1})
    end;
handle_info(sweep, S) ->
    erlang:send_after(?UNUSED_MS, self(), sweep),
    go_on(sweep(S));
handle_info(_, S) ->
    go_on(S).

take_session(Pid, S = #state{sessions = Sessions, pids = Pids}) ->
    case maps:take(Pid, Sessions) of
        {{Id, _} = Session, Left} -> {Session, S#state{sessions = Left, pids = maps:remove(Id, Pids)}};
        error -> error
    end.

to_node(Message, #state{node = Node}) ->
    Node ! Message,
    ok.

go_on(S = #state{pending = []}) -> {noreply, S};
go_on(S) -> wait(S#state{quiet = 0}).

%% A pause counts only if the sessions have been scheduled in the meantime.
-spec has_messages_after_yield() -> boolean().
has_messages_after_yield() ->
    Own = process_flag(priority, normal),
    erlang:yield(),
    process_flag(priority, Own),
    process_info(self(), message_queue_len) =/= {message_queue_len, 0}.

wait(S = #state{pending = [B = #broadcast{since = Since} | _], quiet = Quiet}) ->
    {Missing, All} = missing(B, S),
    Enough = if Missing * 50 < All; Missing < 3 -> ?QUIET; true -> ?VERY_QUIET end,
    case Quiet >= Enough orelse now_ms() - Since > ?MAX_WAIT_MS + All div 10 of
        true -> {noreply, send_all(S)};
        false -> {noreply, S, ?TICK_MS}
    end.

missing(#broadcast{topic = Name, known = Known, version = V}, #state{topics = Topics}) ->
    case Topics of
        #{Name := #topic{members = Members, version = V}} -> {map_size(Members) - Known, map_size(Members)};
        #{} -> {0, 0}
    end.

now_ms() -> erlang:monotonic_time(millisecond).

%% ---- the recipients of a broadcast

on_report(Id, Digest, Topic, Kind, Data, S = #state{pending = Pending}) ->
    case from_unreported(Id, Digest, Pending) of
        [] ->
            add_report(Id, new_broadcast(Digest, Topic, Kind, Data), S);
        [Broadcast | After] ->
            case last_reported(Id, After) of
                false -> add_report(Id, Broadcast, S);
                Last -> on_report(Id, Digest, Topic, Kind, Data, send_until(Last, S))
            end
    end.

-spec new_broadcast(binary(), binary(), text | binary, binary()) -> #broadcast{}.
new_broadcast(Digest, Topic, Kind, Data) ->
    #broadcast{ref = make_ref(), digest = Digest, topic = Topic, kind = Kind, data = Data, since = now_ms()}.

%% Skips to the first broadcast with this digest that the browser has not reported.
-spec from_unreported(id(), binary(), [#broadcast{}]) -> [#broadcast{}].
from_unreported(Id, Digest, [#broadcast{digest = Digest, recipients = Recipients} | _] = Found) when not is_map_key(Id, Recipients) -> Found;
from_unreported(Id, Digest, [_ | After]) -> from_unreported(Id, Digest, After);
from_unreported(_, _, []) -> [].

%% A slow session may report a broadcast while a later one is already pending. Its earlier broadcasts must be sent first. Returns the last of those.
-spec last_reported(id(), [#broadcast{}]) -> reference() | false.
last_reported(Id, After) ->
    lists:foldl(fun(#broadcast{ref = Later, recipients = Recipients}, Acc) -> case Recipients of #{Id := _} -> Later; #{} -> Acc end end, false, After).

add_report(Id, Broadcast = #broadcast{ref = Ref, topic = Topic}, S = #state{pending = Pending, topics = Topics}) ->
    Of = maps:get(Topic, Topics, #topic{}),
    New = count(Id, Broadcast, Of),
    S1 = S#state{pending = lists:keystore(Ref, #broadcast.ref, Pending, New)},
    case New#broadcast.known =:= map_size(Of#topic.members) andalso New#broadcast.known > 0 of
        true -> send_until(Ref, S1);
        false -> S1
    end.

count(Id, B = #broadcast{recipients = Recipients, known = Known, version = V}, #topic{version = V, members = Members}) ->
    B#broadcast{recipients = Recipients#{Id => []}, known = Known + case Members of #{Id := _} -> 1; #{} -> 0 end};
count(Id, B = #broadcast{recipients = Recipients}, #topic{version = V, members = Members}) ->
    Now = Recipients#{Id => []},
    B#broadcast{recipients = Now, version = V, known = length([Each || Each <- maps:keys(Now), is_map_key(Each, Members)])}.

%% Other output has arrived for this browser. Its pending broadcasts are sent first.
serve(_, S = #state{pending = []}) -> S;
serve(Id, S = #state{pending = Pending}) ->
    S#state{pending = [serve_one(Id, Broadcast, S) || Broadcast <- Pending]}.

serve_one(Id, B = #broadcast{recipients = Recipients, served = Served, kind = Kind, data = Data}, S) ->
    case is_map_key(Id, Recipients) andalso not lists:member(Id, Served) of
        true ->
            to_node({socket_push, Id, Kind, Data}, S),
            B#broadcast{served = [Id | Served]};
        false ->
            B
    end.

%% ---- sending a broadcast

send_all(S = #state{pending = []}) -> S;
send_all(S = #state{pending = [B | Left]}) -> send_all(send(B, S#state{pending = Left})).

%% Earlier broadcasts are sent first.
send_until(Ref, S = #state{pending = [B = #broadcast{ref = Ref} | Left]}) -> send(B, S#state{pending = Left});
send_until(Ref, S = #state{pending = [B | Left]}) -> send_until(Ref, send(B, S#state{pending = Left})).

send(B = #broadcast{topic = Name, digest = Digest}, S = #state{topics = Topics}) ->
    Topic = #topic{recent = Recent} = maps:get(Name, Topics, #topic{}),
    Now = now_ms(),
    {Topic1, S1} = case is_late(B, Topic) of
        true -> send_late(B, Topic, S);
        false -> send_to_members(B, Topic#topic{recent = lists:sublist([{Digest, Now} | Recent], ?RECENT)}, S)
    end,
    S1#state{topics = (S1#state.topics)#{Name => Topic1#topic{used = Now}}}.

%% Tells late reports of a sent broadcast from an equal broadcast, which most members report. A wrong guess costs bytes, but changes no recipient.
-spec is_late(#broadcast{}, #topic{}) -> boolean().
is_late(B = #broadcast{digest = Digest, since = Since}, Topic = #topic{recent = Recent, members = Members}) ->
    case lists:keyfind(Digest, 1, Recent) of
        {_, Sent} when Since - Sent < ?LATE_MS ->
            {Missing, _} = compare(B, Topic),
            2 * length(Missing) >= map_size(Members);
        _ ->
            false
    end.

%% The other members have received the broadcast, and stay members.
send_late(B = #broadcast{recipients = Recipients}, Topic = #topic{members = Members, fresh = Fresh}, S) ->
    send_to_some(B, S),
    New = [Id || Id <- maps:keys(Recipients), not is_map_key(Id, Members)],
    {changed(Topic, maps:merge(Members, Recipients), New ++ Fresh), add_memberships(New, B#broadcast.topic, S)}.

send_to_some(#broadcast{recipients = Recipients, served = Served, kind = Kind, data = Data}, S) ->
    case maps:keys(maps:without(Served, Recipients)) of
        [] -> ok;
        [Id] -> to_node({socket_push, Id, Kind, Data}, S);
        Ids -> to_node({socket_some, list(Ids), Kind, Data}, S)
    end.

%% The recipients of this broadcast become the members.
send_to_members(B = #broadcast{recipients = Recipients}, Topic = #topic{number = undefined}, S) when map_size(Recipients) =:= 1 ->
    send_to_some(B, S),
    {Gone, New} = compare(B, Topic),
    {changed(Topic, Recipients, maps:keys(Recipients)), add_memberships(New, B#broadcast.topic, remove_memberships(Gone, B#broadcast.topic, S))};
send_to_members(B = #broadcast{recipients = Recipients, served = Served, kind = Kind, data = Data, topic = Name}, Topic, S) ->
    {Gone, New} = compare(B, Topic),
    {Number, Add, S1} = case Topic of
        #topic{number = undefined} -> {S#state.numbers + 1, maps:keys(Recipients), S#state{numbers = S#state.numbers + 1}};
        #topic{number = Old, fresh = Fresh} -> {Old, New ++ [Id || Id <- Fresh, is_map_key(Id, Recipients)], S}
    end,
    to_node({socket_tell, self(), {Number, list(Add), list(Gone), list(Served)}, Kind, Data}, S1),
    Topic1 = case {Gone, New} of
        {[], []} -> Topic#topic{fresh = []};
        _ -> changed(Topic, Recipients, [])
    end,
    {Topic1#topic{number = Number}, add_memberships(New, Name, remove_memberships(Gone, Name, S1))}.

%% The members that are not recipients, and the recipients that are not members yet.
compare(#broadcast{recipients = Recipients, known = Known, version = V}, #topic{members = Members, version = V})
  when Known =:= map_size(Members), Known =:= map_size(Recipients) ->
    {[], []};
compare(#broadcast{recipients = Recipients}, #topic{members = Members}) ->
    {[Id || Id <- maps:keys(Members), not is_map_key(Id, Recipients)], [Id || Id <- maps:keys(Recipients), not is_map_key(Id, Members)]}.

changed(Topic = #topic{version = V}, Members, Fresh) ->
    Topic#topic{members = Members, fresh = Fresh, version = V + 1}.

list(Ids) -> << <<Id:64>> || Id <- Ids >>.

%% ---- memberships

add_memberships(Ids, Name, S = #state{memberships = Memberships}) ->
    S#state{memberships = lists:foldl(fun(Id, Acc) -> Acc#{Id => [Name | maps:get(Id, Acc, [])]} end, Memberships, Ids)}.

remove_memberships(Ids, Name, S = #state{memberships = Memberships}) ->
    S#state{memberships = lists:foldl(fun(Id, Acc) ->
        case lists:delete(Name, maps:get(Id, Acc, [])) of
            [] -> maps:remove(Id, Acc); % the browser may have disconnected before it was made a member
            Left -> Acc#{Id := Left}
        end
    end, Memberships, Ids)}.

%% The Hermod node needs no message about a browser that has disconnected.
leave(Id, S = #state{memberships = Memberships, topics = Topics}) ->
    Left = lists:foldl(fun(Name, Acc) ->
        #{Name := Topic = #topic{members = Members, fresh = Fresh}} = Acc,
        Acc#{Name := changed(Topic, maps:remove(Id, Members), lists:delete(Id, Fresh))}
    end, Topics, maps:get(Id, Memberships, [])),
    S#state{memberships = maps:remove(Id, Memberships), topics = Left}.

sweep(S = #state{topics = Topics}) ->
    Before = now_ms() - ?UNUSED_MS,
    maps:fold(fun
        (Name, #topic{used = Used, number = Number, members = Members}, Acc) when Used < Before ->
            Number =:= undefined orelse to_node({socket_forget, self(), Number}, Acc),
            remove_memberships(maps:keys(Members), Name, Acc#state{topics = maps:remove(Name, Acc#state.topics)});
        (_, _, Acc) -> Acc
    end, S, Topics).
