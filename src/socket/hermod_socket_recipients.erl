%% @private
%% Remembers the recipients of each topic's last broadcast, and builds the messages that address them.
%% The Hermod node stores a topic's recipients as a set, so a message names only the changes.
-module(hermod_socket_recipients).
-export([new/0, count/2, members/2, address/4, sweep/1]).
-export_type([table/0, id/0]).

-type id() :: non_neg_integer(). % a browser

-record(topic, {
    stamp :: integer(),                 % of the last broadcast
    digest = <<>> :: binary(),
    members = [] :: ordsets:ordset(id()),
    count = 0 :: non_neg_integer(),     % of the members
    set :: pos_integer() | undefined,   % identifies the set on the Hermod node
    stored = [] :: ordsets:ordset(id()), % the browsers in that set
    used = true :: boolean()            % since the last sweep
}).

-opaque table() :: #{binary() => #topic{}}.

-spec new() -> table().
new() -> #{}.

%% The expected number of recipients of the topic's next broadcast. It is 0 for an unknown topic.
-spec count(binary(), table()) -> non_neg_integer().
count(Name, Table) ->
    case Table of
        #{Name := #topic{count = Count}} -> Count;
        #{} -> 0
    end.

-spec members(binary(), table()) -> [id()].
members(Name, Table) ->
    case Table of
        #{Name := #topic{members = Members}} -> Members;
        #{} -> []
    end.

%% Returns the message that sends a broadcast to exactly these browsers.
%% Late recipients of a broadcast that has been sent do not replace the members.
-spec address(hermod_socket_serializer:broadcast(), text | binary, [id()], table()) -> {tuple(), table()}.
address({hermod_broadcast, _, Stamp, Digest, Name, Data}, Kind, Unsorted, Table) ->
    Ids = lists:sort(Unsorted),
    Topic = #topic{members = Members} = maps:get(Name, Table, #topic{stamp = Stamp}),
    case Digest =:= Topic#topic.digest andalso ordsets:is_disjoint(Ids, Members) of
        true ->
            {to_list(Ids, Kind, Data), Table#{Name := with_members(ordsets:union(Ids, Members), Topic)}};
        false when Stamp < Topic#topic.stamp ->
            {to_list(Ids, Kind, Data), Table};
        false ->
            {Message, Topic1} = to_members(with_members(Ids, Topic#topic{stamp = Stamp, digest = Digest}), Kind, Data),
            {Message, Table#{Name => Topic1}}
    end.

-spec with_members([id()], #topic{}) -> #topic{}.
with_members(Ids, Topic) -> Topic#topic{members = Ids, count = length(Ids), used = true}.

-spec to_list([id()], text | binary, binary()) -> tuple().
to_list([Id], Kind, Data) -> {socket_push, Id, Kind, Data};
to_list(Ids, Kind, Data) -> {socket_some, pack(Ids), Kind, Data}.

-spec to_members(#topic{}, text | binary, binary()) -> {tuple(), #topic{}}.
to_members(Topic = #topic{set = undefined, members = [Id]}, Kind, Data) ->
    {to_list([Id], Kind, Data), Topic};
to_members(Topic = #topic{set = undefined}, Kind, Data) ->
    to_members(Topic#topic{set = erlang:unique_integer([positive, monotonic])}, Kind, Data);
to_members(Topic = #topic{set = Set, members = New, stored = Old}, Kind, Data) ->
    Change = {Set, pack(ordsets:subtract(New, Old)), pack(ordsets:subtract(Old, New)), <<>>},
    {{socket_tell, self(), Change, Kind, Data}, Topic#topic{stored = New}}.

-spec pack([id()]) -> binary().
pack(Ids) -> << <<Id:64>> || Id <- Ids >>.

%% Forgets the topics without a broadcast since the last sweep. Returns the messages that free their sets.
-spec sweep(table()) -> {[tuple()], table()}.
sweep(Table) ->
    {[{socket_forget, self(), Set} || #topic{used = false, set = Set} <- maps:values(Table), Set =/= undefined],
     maps:filtermap(fun(_, Topic) -> Topic#topic.used andalso {true, Topic#topic{used = false}} end, Table)}.
