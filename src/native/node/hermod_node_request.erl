%% @private
%% Sends one request to a node's session, and waits for the answer. It runs in the caller, which is
%% never suspended, so every timeout holds while the node reads nothing.
%%
%% Each `receive' here matches only a new alias, so that the VM skips the caller's earlier messages.
%% The compiler gives that up if a local function passes the alias to another module in a tail call.
-module(hermod_node_request).
-export([run/4, await_room/2]).
-export_type([answer/0]).

-type answer() :: {return | exit | throw | signal, term()} | {error, term(), Stack :: term()} | timeout.
-type link() :: hermod_node_link:link().

%% After `unsent', the caller may choose again. A request that has left is never sent twice.
-spec run(hermod_node_link:request(), link(), hermod_node_link:turn(), hermod_deadline:deadline()) ->
          answer() | {unsent, full | ended}.
run(Request, Link, Turn, Deadline) ->
    Alias = alias(), % a monitor would wake the link twice for each call
    Sent = hermod_node_link:enter(Alias, Link) andalso hermod_node_link:send(Alias, Request, Link, Turn),
    Answer = case Sent of
        ok -> await(Alias, Link, Deadline);
        {queued, Ticket} -> await_queued(Alias, Ticket, Link, Deadline);
        nosuspend -> {unsent, full};
        _ -> hermod_node_link:mark_ended(Link), {unsent, ended}
    end,
    unalias(Alias),
    flush(Alias),
    case Answer of
        timeout -> hermod_node_link:give_up(Alias, Link);
        _ -> hermod_node_link:leave(Alias, Link)
    end,
    Answer.

-spec await_queued(reference(), hermod_node_courier:ticket(), link(), hermod_deadline:deadline()) ->
          answer() | {unsent, ended}.
await_queued(Alias, Ticket, Link, Deadline) ->
    Answer = await(Alias, Link, Deadline),
    case {Answer, hermod_node_courier:withdraw(Ticket)} of
        {timeout, true} -> {signal, busy};
        {{signal, noconnection}, true} -> {unsent, ended};
        _ -> Answer
    end.

-spec await(reference(), link(), hermod_deadline:deadline()) -> answer().
await(Alias, Link, Deadline) ->
    receive
        {Alias, Kind, Value} -> {Kind, Value};
        {Alias, error, Reason, Stack} -> {error, Reason, Stack};
        {Alias, refused} -> hermod_node_link:probe(Alias, Link), await(Alias, Link, Deadline)
    after hermod_deadline:time_left(Deadline) ->
        timeout
    end.

-spec flush(reference()) -> ok.
flush(Alias) ->
    receive
        {Alias, _} -> flush(Alias);
        {Alias, _, _} -> flush(Alias);
        {Alias, _, _, _} -> flush(Alias);
        {Alias, _, _, _, _} -> flush(Alias)
    after 0 ->
        ok
    end.

%% Returns the first of these links that has room, or has ended.
-spec await_room([link()], hermod_deadline:deadline()) -> {ok, link()} | busy.
await_room(Links, Deadline) ->
    Alias = alias(),
    Couriers = maps:from_list([{Courier, Link} || Link = #{courier := Courier} <- Links]),
    Monitors = [hermod_node_courier:ask_for_room(Alias, Courier) || Courier <- maps:keys(Couriers)],
    First = receive
        {Alias, WithRoom} -> {ok, map_get(WithRoom, Couriers)};
        {Alias, _, process, Ended, _} -> {ok, map_get(Ended, Couriers)}
    after hermod_deadline:time_left(Deadline) ->
        busy
    end,
    lists:foreach(fun erlang:demonitor/1, Monitors),
    unalias(Alias),
    flush(Alias),
    case hermod_deadline:time_left(Deadline) of
        0 -> busy;
        _ -> First
    end.
