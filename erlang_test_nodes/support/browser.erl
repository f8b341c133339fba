%% A browser with phoenix.js, as far as a server can tell: a WebSocket (RFC 6455) that speaks Phoenix Channels 2.0.0. Like phoenix.js it numbers
%% its requests. It belongs to the process that opened it. Unlike phoenix.js it does not reconnect, rejoin or send heartbeats by itself.
%%
%%   connect(Where, Options) -> {ok, Browser} | {error, {Status, Body}} | {error, Reason}
%%                                         Where: a port of this machine, or what is given to `new Socket', "ws://host:port/socket", wss with cacertfile.
%%                                         Options: params (#{Name => Text}), auth_token, vsn; origin, of the page; buffer, bytes that it reads ahead;
%%                                         transport, instead of "/websocket"; cookie; headers, further lines of the request
%%   join(Browser, Topic, Payload) -> {ok, Response} | {error, Response}
%%                                         joining again opens a second channel, as after a join that timed out
%%   push(Browser, Topic, Event, Payload)  the same
%%   cast(Browser, Topic, Event, Payload)  ok, and no answer is expected
%%   leave(Browser, Topic), heartbeat(Browser)    the same as push
%%   close(Browser), close(Browser, Code)  ok, when the connection has ended
%%   pause(Browser)                        stops reading
%%   next(Browser)                         the owner's next message: {Topic, Event, Payload}, {closed, Code}, {stray, Message}, {pong, Data}
%%
%% The owner is the process that connected. It receives:
%%   {browser, B, Topic, Event, Payload}   phx_close and phx_error, too; then the channel has ended
%%   {browser, B, closed, Code}            the last message; 1006: no close frame. Pending requests get {error, closed}
%%   {browser, B, stray, [JoinRef, Ref, Topic, Event, Payload]}    what phoenix.js would drop: no such channel, or nobody asked
%%   {browser, B, pong, Data}
%%
%% To send what phoenix.js never sends:
%%   message(Browser, [JoinRef, Ref, Topic, Event, Payload]), frame(Browser, Opcode, Data), bytes(Browser, Bytes)     ok
%%   mask(Frame) -> Bytes                  Frame: {Fin, Reserved, Opcode, Data}
%%
%% Payloads are maps, or {binary, Data} for an ArrayBuffer. json_text.erl converts them to and from JSON.
-module(browser).
-behaviour(gen_server).
-export([connect/1, connect/2, join/2, join/3, push/4, cast/4, leave/2, heartbeat/1, close/1, close/2, pause/1, next/1, message/2, frame/3, bytes/2, mask/1]).
-export([init/1, handle_call/3, handle_cast/2, handle_info/2]).

-define(PATIENCE, 30000).
-define(TEXT, 1).
-define(BINARY, 2).
-define(CLOSE, 8).
-define(PING, 9).
-define(PONG, 10).

connect(Where) -> connect(Where, #{}).
connect(Port, Options) when is_integer(Port) -> connect("ws://127.0.0.1:" ++ integer_to_list(Port) ++ "/socket", Options);
connect(Url, Options) ->
    case gen_server:start(?MODULE, {self(), uri_string:parse(Url), Options}, []) of
        {ok, Browser} -> {ok, Browser};
        {error, {shutdown, Why}} -> {error, Why}
    end.

join(B, Topic) -> join(B, Topic, #{}).
join(B, Topic, Payload) -> ask(B, {push, Topic, <<"phx_join">>, Payload}).
push(B, Topic, Event, Payload) -> ask(B, {push, Topic, Event, Payload}).
cast(B, Topic, Event, Payload) -> gen_server:cast(B, {push, Topic, Event, Payload}).
leave(B, Topic) -> push(B, Topic, <<"phx_leave">>, #{}).
heartbeat(B) -> push(B, <<"phoenix">>, <<"heartbeat">>, #{}).
close(B) -> close(B, 1000).
close(B, Code) -> {error, closed} = ask(B, {close, Code}), ok.
pause(B) -> ask(B, pause).
message(B, Message) -> frame(B, ?TEXT, iolist_to_binary(json_text:write(Message))).
frame(B, Opcode, Data) -> bytes(B, mask({1, 0, Opcode, Data})).
bytes(B, Bytes) -> ask(B, {bytes, Bytes}).

next(B) ->
    receive
        {browser, B, Topic, Event, Payload} -> {Topic, Event, Payload};
        {browser, B, What, Value} -> {What, Value}
    after ?PATIENCE -> error({nothing_from, B, erlang:process_info(self(), messages)})
    end.

ask(B, What) ->
    try gen_server:call(B, What, ?PATIENCE)
    catch exit:{Gone, _} when Gone =:= noproc; Gone =:= normal -> {error, closed}
    end.

%% ---- the request (RFC 6455, section 4.1)

init({Owner, Url, Options}) ->
    monitor(process, Owner),
    case dial(Url, Options) of
        {ok, Socket} ->
            Key = base64:encode(rand:bytes(16)),
            ok = send(Socket, request(Url, Key, Options)),
            case response(Socket) of
                {101, Headers} ->
                    ok = agreed(Headers, Key, Options),
                    setopts(Socket, [{packet, raw}, {active, once}]),
                    {ok, #{owner => Owner, socket => Socket, ref => 0, channels => [], asked => #{}, rest => <<>>, parts => none, code => 1006,
                           closing => none, paused => false}};
                {Status, Headers} ->
                    setopts(Socket, [{packet, raw}]),
                    {stop, {shutdown, {Status, body(Socket, Headers)}}};
                Why -> {stop, {shutdown, Why}}
            end;
        {error, Why} -> {stop, {shutdown, Why}}
    end.

dial(#{scheme := Scheme, host := Host, port := Port}, Options) ->
    {ok, Address} = inet:getaddr(Host, inet),
    Common = [binary, {active, false}, {packet, http_bin}, {nodelay, true}] ++ [{recbuf, Bytes} || {buffer, Bytes} <- maps:to_list(Options)],
    {Transport, More} = case Scheme of
        "ws" -> {gen_tcp, []};
        "wss" ->
            {ok, _} = application:ensure_all_started(ssl),
            {ssl, [{cacertfile, maps:get(cacertfile, Options)}, {verify, verify_peer}, {server_name_indication, Host}, {log_level, none}]}
    end,
    case Transport:connect(Address, Port, Common ++ More, ?PATIENCE) of
        {ok, Socket} -> {ok, {Transport, Socket}};
        {error, Why} -> {error, Why}
    end.

request(#{host := Host, port := Port, path := Path}, Key, Options) ->
    Params = [[uri_string:quote(Name), $=, uri_string:quote(Text), $&] || {Name, Text} <- maps:to_list(maps:get(params, Options, #{}))],
    ["GET ", Path, maps:get(transport, Options, "/websocket"), "?", Params, "vsn=", maps:get(vsn, Options, "2.0.0"), " HTTP/1.1\r\nHost: ", Host, $:, integer_to_list(Port),
     "\r\nConnection: keep-alive, Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: ", Key, "\r\n",
     [["Cookie: ", Cookie, "\r\n"] || {cookie, Cookie} <- maps:to_list(Options)],
     [[Line, "\r\n"] || Line <- maps:get(headers, Options, [])],
     [["Origin: ", Page, "\r\n"] || {origin, Page} <- maps:to_list(Options)],
     [["Sec-WebSocket-Protocol: phoenix, base64url.bearer.phx.", base64url(Token), "\r\n"] || {auth_token, Token} <- maps:to_list(Options)], "\r\n"].

base64url(Text) -> [case C of $+ -> $-; $/ -> $_; _ -> C end || C <- base64:encode_to_string(Text), C =/= $=].

response(Socket) ->
    case recv(Socket) of
        {ok, {http_response, _, Status, _}} -> {Status, headers(Socket, #{})};
        {ok, {http_error, _}} -> no_http;
        {error, Why} -> Why
    end.
headers(Socket, Acc) ->
    case recv(Socket) of
        {ok, {http_header, _, _, Name, Text}} -> headers(Socket, Acc#{string:lowercase(Name) => Text});
        {ok, http_eoh} -> Acc
    end.

%% Checks the handshake as a browser does. The server may choose no extension, and no protocol except "phoenix": never the one that holds the token.
agreed(#{<<"upgrade">> := Upgrade, <<"sec-websocket-accept">> := Accept} = Headers, Key, Options) ->
    <<"websocket">> = string:lowercase(Upgrade),
    Accept = base64:encode(crypto:hash(sha, [Key, "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"])),
    Expected = case Options of #{auth_token := _} -> <<"phoenix">>; #{} -> none end,
    {Expected, none} = {maps:get(<<"sec-websocket-protocol">>, Headers, none), maps:get(<<"sec-websocket-extensions">>, Headers, none)},
    ok.

body(Socket, #{<<"content-length">> := <<"0">>}) -> _ = closed(Socket), <<>>;
body(Socket, #{<<"content-length">> := Length}) ->
    {ok, Body} = recv(Socket, binary_to_integer(Length)),
    _ = closed(Socket),
    Body;
body(Socket, _) -> rest(Socket, <<>>).
rest(Socket, Acc) ->
    case recv(Socket) of
        {ok, Bytes} -> rest(Socket, <<Acc/binary, Bytes/binary>>);
        {error, _} -> Acc
    end.

%% ---- what the owner asks for

handle_call({push, _, _, _} = Push, From, S) -> {noreply, say(Push, From, S)};
handle_call({close, Code}, From, S) ->
    write(mask({1, 0, ?CLOSE, <<Code:16>>}), S),
    {noreply, read_on(S#{closing := From, paused := false})};
handle_call({bytes, Bytes}, _, S) -> write(Bytes, S), {reply, ok, S};
handle_call(pause, _, S) -> {reply, ok, S#{paused := true}}.

handle_cast({push, _, _, _} = Push, S) -> {noreply, say(Push, nobody, S)}.

say({push, Topic, Event, Payload}, From, #{ref := Last, channels := Channels, asked := Asked} = S) ->
    Ref = integer_to_binary(Last + 1),
    {JoinRef, Now} = case {Event, lists:keyfind(Topic, 2, Channels)} of
        {<<"phx_join">>, _} -> {Ref, [{Ref, Topic} | Channels]};
        {_, {Joined, _}} -> {Joined, Channels};
        {_, false} -> {nil, Channels}
    end,
    write(mask(written(JoinRef, Ref, Topic, Event, Payload)), S),
    S#{ref := Last + 1, channels := Now, asked := case From of nobody -> Asked; _ -> Asked#{Ref => {From, JoinRef}} end}.

written(JoinRef, Ref, Topic, Event, {binary, Data}) ->
    Names = [case Name of nil -> <<>>; _ -> Name end || Name <- [JoinRef, Ref, Topic, Event]],
    {1, 0, ?BINARY, iolist_to_binary([0, [byte_size(Name) || Name <- Names], Names, Data])};
written(JoinRef, Ref, Topic, Event, Payload) -> {1, 0, ?TEXT, iolist_to_binary(json_text:write([JoinRef, Ref, Topic, Event, Payload]))}.

%% ---- what the server sends

handle_info({Transport, _, Bytes}, #{rest := Rest} = S) when Transport =:= tcp; Transport =:= ssl ->
    {noreply, read_on(frames(S#{rest := <<Rest/binary, Bytes/binary>>}))};
handle_info({'DOWN', _, process, _, _}, S) -> {stop, normal, S};
handle_info(_, S) -> ended(S). % ended, tcp_closed, tcp_error, and those of ssl

ended(#{owner := Owner, code := Code, asked := Asked, closing := Closing} = S) ->
    [gen_server:reply(From, {error, closed}) || From <- [Closing || Closing =/= none] ++ [From || {From, _} <- maps:values(Asked)]],
    Owner ! {browser, self(), closed, Code},
    {stop, normal, S}.

read_on(#{paused := true} = S) -> S;
read_on(#{socket := Socket} = S) ->
    case setopts(Socket, [{active, once}]) of
        ok -> S;
        {error, _} -> self() ! ended, S % closed during a write
    end.

%% A server sends no masks and no reserved bits, and lengths as short as they can be.
frames(#{rest := <<_:1, Reserved:3, _:4, Mask:1, _/bitstring>>}) when Reserved =/= 0; Mask =/= 0 -> error(not_from_a_server);
frames(#{rest := <<Fin:1, _:3, Opcode:4, 0:1, 126:7, N:16, Data:N/binary, Rest/binary>>} = S) when N > 125 ->
    frames(frame({Fin, Opcode, Data}, S#{rest := Rest}));
frames(#{rest := <<Fin:1, _:3, Opcode:4, 0:1, 127:7, N:64, Data:N/binary, Rest/binary>>} = S) when N > 65535 ->
    frames(frame({Fin, Opcode, Data}, S#{rest := Rest}));
frames(#{rest := <<Fin:1, _:3, Opcode:4, 0:1, N:7, Data:N/binary, Rest/binary>>} = S) when N < 126 ->
    frames(frame({Fin, Opcode, Data}, S#{rest := Rest}));
frames(S) -> S.

frame({1, ?PING, Data}, S) -> write(mask({1, 0, ?PONG, Data}), S), S;
frame({1, ?PONG, Data}, #{owner := Owner} = S) -> Owner ! {browser, self(), pong, Data}, S;
frame({1, ?CLOSE, Data}, #{closing := Closing} = S) ->
    Closing =/= none orelse write(mask({1, 0, ?CLOSE, Data}), S),
    S#{code := case Data of <<Code:16, _/binary>> -> Code; <<>> -> 1005 end};
frame({0, 0, Data}, #{parts := {Opcode, Before}} = S) -> S#{parts := {Opcode, [Before, Data]}};
frame({1, 0, Data}, #{parts := {Opcode, Before}} = S) -> heard(read(Opcode, iolist_to_binary([Before, Data])), S#{parts := none});
frame({0, Opcode, Data}, #{parts := none} = S) -> S#{parts := {Opcode, Data}};
frame({1, Opcode, Data}, #{parts := none} = S) -> heard(read(Opcode, Data), S).

read(?TEXT, Text) ->
    [_, _, _, _, _] = json_text:read(Text);
read(?BINARY, <<0, J, T, E, JoinRef:J/binary, Topic:T/binary, Event:E/binary, Data/binary>>) -> [JoinRef, nil, Topic, Event, {binary, Data}];
read(?BINARY, <<1, J, R, T, S, JoinRef:J/binary, Ref:R/binary, Topic:T/binary, Status:S/binary, Data/binary>>) ->
    [JoinRef, Ref, Topic, <<"phx_reply">>, #{<<"status">> => Status, <<"response">> => {binary, Data}}];
read(?BINARY, <<2, T, E, Topic:T/binary, Event:E/binary, Data/binary>>) -> [nil, nil, Topic, Event, {binary, Data}].

heard([JoinRef, Ref, Topic, <<"phx_reply">>, #{<<"status">> := Status, <<"response">> := Response}] = Message, #{asked := Asked, channels := Channels} = S) ->
    case maps:take(Ref, Asked) of
        {{From, Mine}, Others} when JoinRef =:= Mine; JoinRef =:= nil ->
            Answer = {case Status of <<"ok">> -> ok; <<"error">> -> error end, Response},
            gen_server:reply(From, Answer),
            Refused = [{Ref, Topic} || element(1, Answer) =:= error], % of a join
            S#{asked := Others, channels := Channels -- Refused};
        _ -> stray(Message, S)
    end;
heard([JoinRef, _, Topic, Event, Payload] = Message, #{owner := Owner, channels := Channels} = S) ->
    case lists:member({JoinRef, Topic}, Channels) orelse JoinRef =:= nil andalso lists:keymember(Topic, 2, Channels) of
        true ->
            Owner ! {browser, self(), Topic, Event, Payload},
            Ended = [{JoinRef, Topic} || Event =:= <<"phx_close">> orelse Event =:= <<"phx_error">>],
            S#{channels := Channels -- Ended};
        false -> stray(Message, S)
    end.

stray(Message, #{owner := Owner} = S) -> Owner ! {browser, self(), stray, Message}, S.

%% ---- bytes

mask({Fin, Reserved, Opcode, Data}) ->
    Key = rand:bytes(4),
    N = byte_size(Data),
    Length = if N < 126 -> <<N:7>>; N < 65536 -> <<126:7, N:16>>; true -> <<127:7, N:64>> end,
    Masked = crypto:exor(Data, binary:part(binary:copy(Key, N div 4 + 1), 0, N)),
    <<Fin:1, Reserved:3, Opcode:4, 1:1, Length/bitstring, Key/binary, Masked/binary>>.

%% Ignores errors, because the end of the connection arrives as a message.
write(Bytes, #{socket := Socket}) -> _ = send(Socket, Bytes), ok.

send({Transport, Socket}, Bytes) -> Transport:send(Socket, Bytes).
recv(Socket) -> recv(Socket, 0).
recv({Transport, Socket}, Length) -> Transport:recv(Socket, Length, ?PATIENCE).
closed({Transport, Socket}) -> Transport:close(Socket).
setopts({gen_tcp, Socket}, Options) -> inet:setopts(Socket, Options);
setopts({ssl, Socket}, Options) -> ssl:setopts(Socket, Options).
