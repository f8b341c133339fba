%% @private
%% The output that a link holds back while sessions report a broadcast.
%%
%% Each report gets a position: the broadcast's stamp, or the position after the browser's previous output if that
%% is later. Reports with the same position and digest form a group, which is sent as one message.
%% Sending by position keeps each browser's order, and keeps equal broadcasts apart.
%%
%% A batch may be sent at any time. Sending it early costs another copy on the network, but changes no recipient.
-module(hermod_socket_batch).
-export([new/0, report/5, append/3, is_complete/1, is_full/1, tick/3, messages/2]).
-export_type([batch/0]).

-define(MAX_WAIT_MS, 50).
-define(REPORTS_PER_MS, 100). % this many reports extend the wait by 1 ms
-define(MAX_REPORTS, 100000).

-type id() :: hermod_socket_recipients:id().
-type recipients() :: hermod_socket_recipients:table().
-type position() :: integer().

-record(group, {
    broadcast :: hermod_socket_serializer:broadcast(),
    kind :: text | binary,
    ids = [] :: [id()],
    missing :: integer(),           % compared with the topic's last broadcast; negative if this one has more recipients
    tick = 0 :: non_neg_integer()   % of the last report
}).

-record(batch, {
    since :: integer(),
    groups = #{} :: #{{position(), Digest :: binary()} => #group{}},
    others = [] :: [{position(), tuple()}],
    stamps = #{} :: #{Digest :: binary() => integer()}, % each PubSub partition has its own stamp; the first one counts
    positions = #{} :: #{id() => position()},           % of each browser's last output
    complete = 0 :: non_neg_integer(),                  % groups with exactly the expected number of reports
    reports = 0 :: non_neg_integer(),
    tick = 0 :: non_neg_integer()
}).

-opaque batch() :: #batch{}.

-spec new() -> batch().
new() -> #batch{since = erlang:monotonic_time(millisecond)}.

%% Adds a browser to the recipients of a broadcast.
-spec report(id(), hermod_socket_serializer:broadcast(), text | binary, recipients(), batch()) -> batch().
report(Id, Broadcast = {hermod_broadcast, _, OwnStamp, Digest, Topic, _}, Kind, Recipients, Batch) ->
    #batch{groups = Groups, stamps = Stamps, positions = Positions, complete = Complete} = Batch,
    {Stamp, Stamps1} = case Stamps of
        #{Digest := First} -> {First, Stamps};
        #{} -> {OwnStamp, Stamps#{Digest => OwnStamp}}
    end,
    Position = max(Stamp, maps:get(Id, Positions, Stamp - 1) + 1),
    Key = {Position, Digest},
    Group = #group{ids = Ids, missing = Missing} = case Groups of
        #{Key := Found} -> Found;
        #{} -> #group{broadcast = Broadcast, kind = Kind, missing = hermod_socket_recipients:count(Topic, Recipients)}
    end,
    Complete1 = case Missing of
        1 -> Complete + 1;
        0 when Ids =/= [] -> Complete - 1;
        _ -> Complete
    end,
    Batch#batch{groups = Groups#{Key => Group#group{ids = [Id | Ids], missing = Missing - 1, tick = Batch#batch.tick}},
                stamps = Stamps1, positions = Positions#{Id => Position}, complete = Complete1,
                reports = Batch#batch.reports + 1}.

%% Queues a message behind the browser's broadcasts. Returns false if it has none, so the message need not wait.
-spec append(id(), tuple(), batch()) -> {ok, batch()} | false.
append(Id, Message, Batch = #batch{others = Others, positions = Positions}) ->
    case Positions of
        #{Id := Last} -> {ok, Batch#batch{others = [{Last + 1, Message} | Others], positions = Positions#{Id := Last + 1}}};
        #{} -> false
    end.

%% Compares numbers and not browsers, because each broadcast_from skips another browser.
-spec is_complete(batch()) -> boolean().
is_complete(#batch{groups = Groups, complete = Complete}) -> Complete =:= map_size(Groups).

-spec is_full(batch()) -> boolean().
is_full(#batch{reports = Reports}) -> Reports >= ?MAX_REPORTS.

%% An incomplete batch waits only while more reports can be on their way. So a browser that has left delays nobody.
-spec tick(recipients(), Sessions :: #{id() => pid()}, batch()) -> {wait, batch()} | send.
tick(Recipients, Sessions, Batch = #batch{groups = Groups, since = Since, reports = Reports, tick = Tick}) ->
    InTime = erlang:monotonic_time(millisecond) - Since < ?MAX_WAIT_MS + Reports div ?REPORTS_PER_MS,
    Incomplete = [Group || Group <- maps:values(Groups), Group#group.missing =/= 0],
    case InTime andalso (lists:any(fun(Group) -> is_spreading(Group, Tick) end, Incomplete) orelse
                         lists:any(fun(Group) -> awaits_session(Group, Recipients, Sessions) end, Incomplete)) of
        true -> {wait, Batch#batch{tick = Tick + 1}};
        false -> send
    end.

%% A difference of one or two recipients is ordinary: a join, a leave, or the sender of a broadcast_from.
-spec is_spreading(#group{}, non_neg_integer()) -> boolean().
is_spreading(#group{broadcast = {hermod_broadcast, Sender, _, _, _, _}, missing = Missing, tick = Last}, Tick) ->
    abs(Missing) > 2 andalso (Last =:= Tick orelse is_busy(Sender)).

-spec awaits_session(#group{}, recipients(), #{id() => pid()}) -> boolean().
awaits_session(#group{broadcast = {hermod_broadcast, _, _, _, Topic, _}, ids = Ids}, Recipients, Sessions) ->
    lists:any(fun(Id) -> is_map_key(Id, Sessions) andalso is_busy(map_get(Id, Sessions)) end,
              hermod_socket_recipients:members(Topic, Recipients) -- Ids).

-spec is_busy(pid()) -> boolean().
is_busy(Pid) ->
    case node(Pid) =:= node() andalso process_info(Pid, status) of
        {status, Status} -> lists:member(Status, [running, runnable, garbage_collecting]);
        _ -> false
    end.

%% Returns the messages for the Hermod node, in order.
-spec messages(batch(), recipients()) -> {[tuple()], recipients()}.
messages(#batch{groups = Groups, others = Others}, Recipients) ->
    Output = [{Position, Group} || {{Position, _}, Group} <- maps:to_list(Groups)] ++ Others,
    lists:mapfoldl(fun message/2, Recipients, lists:keysort(1, Output)).

-spec message({position(), tuple()}, recipients()) -> {tuple(), recipients()}.
message({_, #group{broadcast = Broadcast, kind = Kind, ids = Ids}}, Recipients) ->
    hermod_socket_recipients:address(Broadcast, Kind, Ids, Recipients);
message({_, Message}, Recipients) ->
    {Message, Recipients}.
