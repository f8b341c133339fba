%% @private
%% Asks a template for a fork. c_src/worker/template.h is the other end.
%%
%% Each side checks the other's OS pid, which the kernel supplies. So there is no secret that a fork could inherit.
-module(hermod_template).
-export([new/2, fork/3]).
-export_type([template/0]).

-opaque template() :: {AbstractName :: binary(), OsPid :: non_neg_integer()}.

-define(CONNECT_MS, 1000).
-define(SOL_SOCKET, 1).
-define(SO_PEERCRED, 17).
-define(UCRED_BYTES, 12).

-spec new(binary(), non_neg_integer()) -> template().
new(Name, OsPid) -> {Name, OsPid}.

%% Returns an active socket to the fork's watchdog, which gets these arguments. Sending on it never blocks.
-spec fork(template(), [string() | binary()], LineBytes :: pos_integer()) -> {ok, port()} | {error, term()}.
fork({Name, OsPid}, Arguments, LineBytes) ->
    Options = [{inet_backend, inet}, local, binary, {active, false}, {packet, line}, {buffer, 2 * LineBytes},
               {send_timeout, 0}],
    case gen_tcp:connect({local, <<0, Name/binary>>}, 0, Options, ?CONNECT_MS) of
        {ok, Socket} -> request(Socket, OsPid, << <<(encode(Text))/binary, 0>> || Text <- Arguments >>);
        {error, _} = Error -> Error
    end.

%% Once a template has exited, any process can take its address.
request(Socket, OsPid, Request) ->
    IsSent = peer_os_pid(Socket) =:= OsPid
        andalso lists:member(gen_tcp:send(Socket, [<<(byte_size(Request)):32>>, Request]), [ok, {error, timeout}])
        andalso inet:setopts(Socket, [{active, true}]) =:= ok,
    case IsSent of
        true ->
            {ok, Socket};
        false ->
            gen_tcp:close(Socket),
            {error, closed}
    end.

peer_os_pid(Socket) ->
    case inet:getopts(Socket, [{raw, ?SOL_SOCKET, ?SO_PEERCRED, ?UCRED_BYTES}]) of
        {ok, [{raw, _, _, <<OsPid:32/native, _:64>>}]} -> OsPid;
        _ -> unknown
    end.

%% Encodes as open_port/2 does. A zero byte would start another argument.
encode(Bytes) when is_binary(Bytes) ->
    nomatch = binary:match(Bytes, <<0>>),
    Bytes;
encode(Text) ->
    encode(<<_/binary>> = unicode:characters_to_binary(Text, unicode, file:native_name_encoding())).
