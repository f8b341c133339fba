%% The neighbour of a scenario: a server of the middle that keeps the connection to the sink full.
%% It runs until it is stopped, so a feed that waits for its end never arrives.
%% All functions run on the sink.
-module(oracle_neighbour).
-include("conformance.hrl").
-export([start/2, stop/1]).

-define(DOWNLOADS, 3).
-define(FILE_BYTES, 6000000).
-define(STREAMED_BYTES, 2000).

%% Returns when the server has begun to send.
start(Kind, Middle) ->
    {ok, Server} = gen_server:call({oracle, Middle}, {start, {sender, true}}, ?PATIENCE),
    Count = counters:new(1, []),
    Reader = spawn(fun() -> read(Kind, Server, Count) end),
    case Kind of
        downloads -> [fetch(Server, Reader) || _ <- lists:seq(1, ?DOWNLOADS)];
        stream -> gen_server:cast(Server, {stream, Reader, ?STREAMED_BYTES})
    end,
    oracle_twin:ping(Middle),
    #{server => Server, reader => Reader, count => Count}.

%% Fails unless the neighbour is still running.
stop(#{server := Server, reader := Reader, count := Count}) ->
    Before = counters:get(Count, 1),
    target:wait(fun() -> counters:get(Count, 1) > Before end),
    exit(Reader, kill),
    gen_server:stop(Server, normal, ?PATIENCE).

read(Kind, Server, Count) ->
    receive Bytes when is_binary(Bytes) -> counters:add(Count, 1, 1) end,
    [fetch(Server, self()) || Kind =:= downloads],
    read(Kind, Server, Count).

fetch(Server, Reader) -> gen_server:cast(Server, {fetch, Reader, ?FILE_BYTES}).
