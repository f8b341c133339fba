%% @private
%% Cancels a socket's select after a timeout, so that the caller gets no stray message.
%%
%% socket:cancel/2 removes only a message that has arrived. The VM's poll thread may be about to send one.
-module(hermod_select).
-export([cancel/3]).

-define(MESSAGE_WAIT_MS, 1000). % The wait usually takes microseconds. This limit is for a later OTP that sends nothing.

%% The caller must not have received the select's message.
-spec cancel(socket:socket(), recv | send, socket:select_info()) -> ok.
cancel(Socket, Operation, {select_info, _, Ref} = Info) ->
    Wait = case try_cancel(Socket, Operation, Info) of
        select_sent -> ?MESSAGE_WAIT_MS;
        {error, select_sent} -> ?MESSAGE_WAIT_MS; % OTP 26
        {error, closed} -> ?MESSAGE_WAIT_MS;
        _ -> 0
    end,
    receive
        {'$socket', _, select, Ref} -> ok;
        {'$socket', _, abort, {Ref, _}} -> ok
    after Wait -> ok
    end.

%% Only the private function tells whether a message is due. The public one serves if a later OTP has changed it.
-spec try_cancel(socket:socket(), recv | send, socket:select_info()) -> term().
try_cancel(Socket, Operation, {select_info, _, Ref} = Info) ->
    try
        {'$socket', Handle} = Socket,
        prim_socket:cancel(Handle, Operation, Ref)
    catch
        error:_ ->
            _ = socket:cancel(Socket, Info),
            unknown
    end.
