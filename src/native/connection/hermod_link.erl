%% @private
%% The socket of a worker's connection: reading and writing frames. An Erlang process speaks the distribution
%% protocol here instead of the emulator, so the VM needs no node name, epmd or cookie of its own.
%%
%% The handshake offers neither the atom cache nor fragments, so a frame is a control message and at most one payload. The socket is read in
%% chunks, and only while its owner asks for the next signal. A worker that sends faster finds its socket full.
-module(hermod_link).
-export([connect/4, received/1, add/2, next/2, send/2, unsent/1]).
-export_type([link/0]).

-record(link, {
    socket :: port(),
    mode = chunks :: mode(),
    buffer = <<>> :: binary(),
    deferred = [] :: iodata(),           % frames to send after the mode `large', in which the socket would add a length prefix
    chunks_asked = 0 :: integer(),       % how many chunks the socket may still deliver
    received = 0 :: non_neg_integer()    % bytes of all frames that next/2 has returned
}).
-opaque link() :: #link{}.

-type mode() ::
    chunks
  | large                                % the socket collects one frame in its own memory, which avoids a copy
  | {large, Frame :: binary()}
  | {skipping, hermod_guard:signal(), Left :: non_neg_integer()}. % an oversized frame

-define(HANDSHAKE_MS, 5000).
-define(CHUNK_BYTES, 65536).
-define(CHUNKS, 16).          % how many chunks are requested at a time
-define(LARGE_BYTES, 131072).
-define(HEAD_BYTES, 8192).    % the start of an oversized frame, which names its receiver
-define(UNSENT_BYTES, 16#7fffffff).

%% Connects to the worker at this address (hermod_system:new_address/0).
-spec connect(Protocol :: module(), string(), binary(), hermod_guard:guard()) -> {ok, link(), hermod_guard:guard()} | {error, term()}.
connect(Protocol, Address, Cookie, Guard) ->
    %% With linger, closing does not wait for a worker that no longer reads
    Options = [{inet_backend, inet}, binary, {active, false}, {packet, 2}, {linger, {true, 0}}, {high_watermark, ?UNSENT_BYTES}],
    case gen_tcp:connect(hermod_system:socket_address(Address), 0, Options, ?HANDSHAKE_MS) of
        {ok, Socket} ->
            try
                Peer = Protocol:handshake(Socket, Cookie, hermod_guard:home(Guard), ?HANDSHAKE_MS),
                {ok, Guard1} = hermod_guard:connected(Peer, Guard),
                ok = inet:setopts(Socket, [{packet, raw}, {buffer, ?CHUNK_BYTES}]),
                {ok, #link{socket = Socket}, Guard1}
            catch
                error:_ ->
                    gen_tcp:close(Socket),
                    {error, handshake}
            end;
        Error ->
            Error
    end.

%% ---- reading

-spec received(link()) -> non_neg_integer().
received(#link{received = Received}) -> Received.

%% Adds the data of a message {tcp, Socket, Data}.
-spec add(binary(), link()) -> link().
add(Frame, Link = #link{mode = large}) -> Link#link{mode = {large, Frame}};
add(Chunk, Link = #link{buffer = <<>>, chunks_asked = Asked}) -> Link#link{buffer = Chunk, chunks_asked = Asked - 1};
add(Chunk, Link = #link{buffer = Buffer, chunks_asked = Asked}) -> Link#link{buffer = iolist_to_binary([Buffer, Chunk]), chunks_asked = Asked - 1}.

%% Returns the next signal, or `more' if it has not arrived yet. The socket then sends a message when there is more data.
-spec next(link(), hermod_guard:guard()) -> {hermod_guard:signal() | more | malformed, link()}.
next(Link = #link{mode = chunks, buffer = Buffer, received = Received}, Guard) ->
    case hermod_guard:frame_size(Buffer, Guard) of
        {ok, Size} when byte_size(Buffer) >= 4 + Size ->
            <<_:32, Frame:Size/binary, Rest/binary>> = Buffer,
            {hermod_guard:signal(Frame, Guard), Link#link{buffer = Rest, received = Received + 4 + Size}};
        {ok, Size} when Size > ?LARGE_BYTES ->
            begin_large(Size, Link, Guard);
        {oversized, Size} when byte_size(Buffer) >= 4 + ?HEAD_BYTES ->
            case hermod_guard:oversized(binary_part(Buffer, 4, ?HEAD_BYTES), Guard) of
                malformed -> {malformed, Link};
                Signal -> next(Link#link{mode = {skipping, Signal, 4 + Size}, received = Received + 4 + Size}, Guard)
            end;
        malformed ->
            {malformed, Link};
        _ ->
            {more, ask_for_chunks(Link)}
    end;
next(Link = #link{mode = large}, _) ->
    {more, Link};
next(Link = #link{mode = {large, Frame}, socket = Socket, deferred = Deferred, received = Received}, Guard) ->
    set_options(Socket, [{packet, raw}, {packet_size, 0}]),
    Link1 = send(Link#link{mode = chunks, deferred = [], received = Received + 4 + byte_size(Frame)}, Deferred),
    {hermod_guard:signal(Frame, Guard), Link1};
next(Link = #link{mode = {skipping, Signal, Left}, buffer = Buffer}, _) ->
    case Buffer of
        <<_:Left/binary, Rest/binary>> -> {Signal, Link#link{mode = chunks, buffer = Rest}};
        _ -> {more, ask_for_chunks(Link#link{mode = {skipping, Signal, Left - byte_size(Buffer)}, buffer = <<>>})}
    end.

%% Requests more chunks early: a socket that stays active is polled by the schedulers themselves, which is faster.
ask_for_chunks(Link = #link{chunks_asked = Asked}) when Asked > ?CHUNKS div 2 ->
    Link;
ask_for_chunks(Link = #link{socket = Socket, chunks_asked = Asked}) ->
    set_options(Socket, [{active, ?CHUNKS}]),
    Link#link{chunks_asked = Asked + ?CHUNKS}.

%% Gives the start of the frame back to the socket, which collects the rest. If there is no memory for the frame, the
%% socket closes. Failing to allocate a binary here would crash the VM instead.
begin_large(Size, Link = #link{socket = Socket, buffer = Buffer}, Guard) ->
    set_options(Socket, [{active, false}]),
    Chunks = [Buffer | delivered_chunks(Socket)],
    case iolist_size(Chunks) >= 4 + Size of
        true ->
            next(Link#link{buffer = iolist_to_binary(Chunks), chunks_asked = 0}, Guard);
        false ->
            _ = gen_tcp:unrecv(Socket, Chunks),
            set_options(Socket, [{packet, 4}, {packet_size, Size}, {active, once}]),
            {more, Link#link{mode = large, buffer = <<>>, chunks_asked = 0}}
    end.

delivered_chunks(Socket) ->
    receive {tcp, Socket, Chunk} -> [Chunk | delivered_chunks(Socket)] after 0 -> [] end.

%% setopts fails only if the socket has closed. The owner gets a message about that.
set_options(Socket, Options) ->
    _ = inet:setopts(Socket, Options),
    ok.

%% ---- writing

%% Queues frames. Blocks only when 2 GiB are unsent. If the socket has closed, the owner gets a message about that.
-spec send(link(), iodata()) -> link().
send(Link, []) ->
    Link;
send(Link = #link{mode = Mode, deferred = Deferred}, Frames) when Mode =:= large; element(1, Mode) =:= large ->
    Link#link{deferred = [Deferred, Frames]};
send(Link = #link{socket = Socket}, Frames) ->
    write(Socket, Frames),
    Link.

-if(?OTP_RELEASE >= 26).
write(Socket, Frames) ->
    _ = gen_tcp:send(Socket, Frames),
    ok.
-else.
%% gen_tcp:send/2 would search the whole mailbox for the socket's reply. With port_command/2, {inet_reply, Socket, Status} arrives as an ordinary message.
write(Socket, Frames) ->
    try port_command(Socket, Frames) of true -> ok catch error:badarg -> ok end.
-endif.

%% Returns how many bytes are queued because the worker has not read them.
-spec unsent(link()) -> non_neg_integer().
unsent(#link{socket = Socket}) ->
    case erlang:port_info(Socket, queue_size) of
        {queue_size, Bytes} -> Bytes;
        undefined -> 0
    end.
