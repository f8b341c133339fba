%% @private
%% A process that sends to a session for its link. The VM suspends each sender while a connection
%% is full, and neither the link nor a caller may be suspended.
%%
%% A link has a second courier for large requests, so that small messages pass between their fragments.
%% Large requests take turns, because a node's --max-message also limits the sum of unfinished messages.
%%
%% A healthy connection is full too whenever a megabyte is queued. So a caller that cannot send
%% waits until this process has got a small message through.
-module(hermod_node_courier).
-export([start_link/1, send/2, send_request/4, withdraw/1, ask_for_room/2]).
-export([loop/1]).
-export_type([ticket/0]).

-type ticket() :: atomics:atomics_ref(). % the first to set it decides whether the request leaves

-spec start_link(Session :: pid()) -> pid().
start_link(Session) -> spawn_link(?MODULE, loop, [Session]).

-spec send(term(), Courier :: pid()) -> ok.
send(Message, Courier) ->
    Courier ! {send, Message},
    ok.

%% Sends the caller's request, unless it is withdrawn or its row in the link's table is cancelled first.
-spec send_request(Alias :: reference(), Message :: tuple(), Calls :: ets:table(), Courier :: pid()) -> ticket().
send_request(Alias, Message, Calls, Courier) ->
    Ticket = atomics:new(1, []),
    Courier ! {request, {Alias, self()}, Message, Calls, Ticket},
    Ticket.

%% Returns true if the request has not left, and never will.
-spec withdraw(ticket()) -> boolean().
withdraw(Ticket) -> claim(Ticket).

-spec claim(ticket()) -> boolean().
claim(Ticket) -> atomics:exchange(Ticket, 1, 1) =:= 0.

%% The caller receives {Alias, Courier}, or the monitor's message with the alias in place of 'DOWN'.
-spec ask_for_room(Alias :: reference(), Courier :: pid()) -> Monitor :: reference().
ask_for_room(Alias, Courier) ->
    Courier ! {room, Alias},
    monitor(process, Courier, [{tag, Alias}]).

%% A hibernating process runs no code, so it survives a purge of this module.
-spec loop(Session :: pid()) -> no_return().
loop(Session) ->
    receive
        {send, Message} ->
            erlang:send(Session, Message, [noconnect]);
        {request, Row, Message, Calls, Ticket} ->
            is_awaited(Row, Calls) andalso claim(Ticket) andalso deliver(Row, Message, Calls, Session);
        {room, Alias} ->
            _ = erlang:send(Session, room, [noconnect]),
            Alias ! {Alias, self()},
            erlang:yield() % so that this caller can fill the room before all others wake up
    after 1000 ->
        erlang:hibernate(?MODULE, loop, [Session])
    end,
    ?MODULE:loop(Session).

%% A refusal would name this process instead of the caller, so it probes. The other courier's cancel
%% may have overtaken the request, so it cancels again.
-spec deliver({reference(), pid()}, tuple(), ets:table(), Session :: pid()) -> ok | noconnect.
deliver(Row = {Alias, _}, Message, Calls, Session) ->
    _ = erlang:send(Session, Message, [noconnect]),
    Order = case is_awaited(Row, Calls) of true -> probe; false -> cancel end,
    erlang:send(Session, {Order, Alias}, [noconnect]).

-spec is_awaited({reference(), pid()}, ets:table()) -> boolean().
is_awaited(Row = {Alias, _}, Calls) ->
    try ets:lookup(Calls, Alias) =:= [Row] catch error:badarg -> false end.
