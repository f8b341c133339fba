%% @private
%% Waits for bytes on a call socket. Use it instead of socket:recv with a timeout, which has two faults:
%%
%% - It can time out and stay the socket's reader. The caller then gets a stray message when the socket closes.
%% - Since OTP 28, it can stall the VM's other connections. docs/internals/decisions.md describes that fault.
-module(hermod_recv).
-export([bytes/3]).

-define(SHORT_MAILBOX, 64). % messages

%% A Length of 0 returns whatever has arrived.
-spec bytes(socket:socket(), Length :: non_neg_integer(), hermod_deadline:deadline()) ->
          {ok, iodata()} | timeout | closed.
bytes(Socket, Length, Deadline) -> bytes(Socket, Length, [], Deadline).

-spec bytes(socket:socket(), non_neg_integer(), iodata(), hermod_deadline:deadline()) ->
          {ok, iodata()} | timeout | closed.
bytes(Socket, Length, Before, Deadline) ->
    Ref = make_ref(),
    case socket:recv(Socket, Length, [], Ref) of
        {ok, Bytes} ->
            {ok, append(Before, Bytes)};
        {select, Selected} ->
            {Info, Bytes} = case Selected of {_, _} -> Selected; _ -> {Selected, []} end,
            receive
                {'$socket', _, select, Ref} ->
                    %% Modules that OTP 27 has compiled also run on OTP 28.
                    _ = erlang:system_info(otp_release) >= "28" andalso end_select(Socket, Ref, Info),
                    bytes(Socket, max(0, Length - iolist_size(Bytes)), append(Before, Bytes), Deadline);
                {'$socket', _, abort, {Ref, _}} ->
                    closed
            after hermod_deadline:time_left(Deadline) ->
                hermod_select:cancel(Socket, recv, Info),
                timeout
            end;
        {error, _} ->
            closed
    end.

-spec append(iodata(), iodata()) -> iodata().
append([], Bytes) -> Bytes;
append(Before, Bytes) -> [Before, Bytes].

%% The public function searches the caller's whole mailbox. So it serves only if a later OTP has changed the private one.
-spec end_select(socket:socket(), reference(), socket:select_info()) -> term().
end_select(Socket, Ref, Info) ->
    try
        {'$socket', Handle} = Socket,
        prim_socket:cancel(Handle, recv, Ref)
    catch
        error:_ ->
            {message_queue_len, Waiting} = process_info(self(), message_queue_len),
            Waiting =< ?SHORT_MAILBOX andalso socket:cancel(Socket, Info)
    end.
