%% A small blocking WebSocket client for a Hermod on this machine.
-module(bench_websocket).
-export([request/2, open/2, send/2, send_fragments/2, await/2]).

-define(TIMEOUT_MS, 120000).
-define(CONTINUATION, 0).
-define(TEXT, 1).

-spec request(Target :: iodata(), Headers :: iodata()) -> binary().
request(Target, Headers) ->
    iolist_to_binary(["GET ", Target, " HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\n"
                      "Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
                      "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n", Headers, "\r\n"]).

%% Connects, lets Write send the request, and waits for the upgrade.
-spec open(inet:port_number(), Write :: fun((gen_tcp:socket()) -> ok)) -> gen_tcp:socket().
open(Port, Write) ->
    Options = [binary, {active, false}, {nodelay, true}, {packet, line}],
    {ok, Socket} = gen_tcp:connect({127, 0, 0, 1}, Port, Options),
    ok = Write(Socket),
    <<"HTTP/1.1 101", _/binary>> = read(Socket, 0),
    ok = skip_headers(Socket),
    Socket.

-spec send(gen_tcp:socket(), iodata()) -> ok.
send(Socket, Text) -> ok = gen_tcp:send(Socket, frame(1, ?TEXT, Text)).

%% Sends one message, with a frame for each byte.
-spec send_fragments(gen_tcp:socket(), iodata()) -> ok.
send_fragments(Socket, Text) ->
    Frames = [frame(0, ?CONTINUATION, [Byte]) || <<Byte>> <= iolist_to_binary(Text)],
    ok = gen_tcp:send(Socket, [frame(0, ?TEXT, ""), Frames, frame(1, ?CONTINUATION, "")]).

%% Returns the next message that contains Word, and drops those before it.
-spec await(gen_tcp:socket(), binary()) -> binary().
await(Socket, Word) ->
    Size = case read(Socket, 2) of
               <<_:4, ?TEXT:4, 127>> -> binary:decode_unsigned(read(Socket, 8));
               <<_:4, ?TEXT:4, 126>> -> binary:decode_unsigned(read(Socket, 2));
               <<_:4, ?TEXT:4, Small>> -> Small
           end,
    Message = read(Socket, Size),
    case binary:match(Message, Word) of
        nomatch -> await(Socket, Word);
        _ -> Message
    end.

-spec skip_headers(gen_tcp:socket()) -> ok.
skip_headers(Socket) ->
    case read(Socket, 0) of
        <<"\r\n">> -> ok = inet:setopts(Socket, [{packet, raw}]);
        _ -> skip_headers(Socket)
    end.

-spec read(gen_tcp:socket(), non_neg_integer()) -> binary().
read(Socket, Size) ->
    {ok, Bytes} = gen_tcp:recv(Socket, Size, ?TIMEOUT_MS),
    Bytes.

%% The mask is zero, which leaves the payload as it is.
-spec frame(0 | 1, ?CONTINUATION | ?TEXT, iodata()) -> iolist().
frame(Final, Opcode, Payload) ->
    Length = case iolist_size(Payload) of
                 Size when Size < 126 -> <<1:1, Size:7>>;
                 Size when Size < 65536 -> <<1:1, 126:7, Size:16>>;
                 Size -> <<1:1, 127:7, Size:64>>
             end,
    [<<Final:1, 0:3, Opcode:4>>, Length, <<0:32>>, Payload].
