%% @private
%% Proxy processes. They are needed because the emulator has no connection to a worker.
%%
%% A proxy represents a process of a worker in the VM. It forwards its messages to the connection. It exits when the worker's process
%% does, with the same reason. So calls, casts, monitors, links and sys work as with a process written in Erlang.
%%
%% It can't be a gen_server, which would answer system messages itself. It hibernates whenever its mailbox is empty, so it holds no code while it
%% waits, and survives a code purge.
-module(hermod_proxy).
-export([start_link/0, link/2, unlink/3, stop/2, flush/2, to_deliver/1, no_reply/2]).
-export([init/1, proxy/1]).
-export_type([report/0]).
-dialyzer(no_improper_lists).

%% The connection receives these as {hermod_proxy, Proxy, Report}.
-type report() :: {message, term()} | {linked, pid()} | {unlinked, pid(), Id :: integer()}.

%% This atom has to match the one in c_src/otp/servers/gen_server.c
-define(NO_REPLY, '$hermod_no_reply').

%% ---- proxies

%% Called by the connection.
-spec start_link() -> pid().
start_link() ->
    proc_lib:spawn_link(?MODULE, init, [self()]).

%% Links the proxy to a process of the VM, because the worker's process has linked to it.
-spec link(pid(), pid()) -> ok.
link(Proxy, Pid) -> send_command(Proxy, {link, Pid}).

%% Removes such a link. Id comes from the UNLINK_ID signal, which has to be acknowledged.
-spec unlink(pid(), pid(), integer()) -> ok.
unlink(Proxy, Pid, Id) -> send_command(Proxy, {unlink, Pid, Id}).

%% Stops the proxy, because the worker's process has exited.
-spec stop(pid(), term()) -> ok.
stop(Proxy, Reason) -> send_command(Proxy, {stop, Reason}).

%% Waits until the proxy has forwarded the caller's earlier messages.
-spec flush(pid(), timeout()) -> ok.
flush(Proxy, Timeout) ->
    Alias = erlang:monitor(process, Proxy, [{alias, reply_demonitor}]),
    send_command(Proxy, {flush, Alias}),
    receive
        {Alias, flushed} -> ok;
        {'DOWN', Alias, _, _, _} -> ok
    after Timeout ->
        erlang:demonitor(Alias, [flush]),
        receive {Alias, flushed} -> ok after 0 -> ok end
    end.

send_command(Proxy, Command) ->
    Proxy ! {?MODULE, Command},
    ok.

-spec init(pid()) -> no_return().
init(Connection) ->
    process_flag(trap_exit, true),
    erlang:hibernate(?MODULE, proxy, [Connection]).

-spec proxy(pid()) -> no_return().
proxy(Connection) ->
    receive
        {?MODULE, {stop, Reason}} ->
            exit_after_replies(Reason);
        {'EXIT', Connection, Reason} ->
            exit_after_replies(Reason);
        {?MODULE, {flush, Alias}} when is_reference(Alias) ->
            Alias ! {Alias, flushed};
        {?MODULE, {link, Pid}} when is_pid(Pid) ->
            report(Connection, {linked, Pid}),
            erlang:link(Pid);
        {?MODULE, {unlink, Pid, Id}} when is_pid(Pid) ->
            erlang:unlink(Pid),
            receive {'EXIT', Pid, _} -> ok after 0 -> ok end,
            report(Connection, {unlinked, Pid, Id});
        Message ->
            report(Connection, {message, Message})
    after 0 ->
        erlang:hibernate(?MODULE, proxy, [Connection])
    end,
    ?MODULE:proxy(Connection).

report(Connection, Report) ->
    Connection ! {?MODULE, self(), Report}.

%% The exit must not overtake a reply that waits for a busy node.
-spec exit_after_replies(term()) -> no_return().
exit_after_replies(Reason) ->
    [{_, Watchers}, {_, Links}] = process_info(self(), [monitored_by, links]),
    Nodes = lists:usort([node(Pid) || Pid <- Watchers ++ Links, node(Pid) =/= node()]),
    lists:foreach(fun hermod_courier:flush_unless_silent/1, Nodes),
    exit(Reason).

%% ---- messages from a worker

%% Returns what the receiver of a worker's message gets. If a server's reply could not be sent, only this one call fails. The caller monitors the
%% proxy, which keeps running, so its 'DOWN' message is created here.
-spec to_deliver(term()) -> term().
to_deliver({Tag, {?NO_REPLY, Server, Reason}} = Message) ->
    case monitor_of(Tag) of
        undefined -> Message;
        Monitor -> {'DOWN', Monitor, process, Server, Reason}
    end;
to_deliver(Message) ->
    Message.

%% Returns the message that fails the call with this tag, if it is the tag of a call.
-spec no_reply(Tag :: term(), Reason :: term()) -> {ok, tuple()} | none.
no_reply(Tag, Reason) ->
    case monitor_of(Tag) of
        undefined -> none;
        Monitor -> {ok, {'DOWN', Monitor, process, self(), Reason}}
    end.

%% Finds the caller's monitor in the tags of gen:call/4 and gen_server:multi_call/4.
monitor_of(Monitor) when is_reference(Monitor) -> Monitor;
monitor_of([alias | Monitor]) when is_reference(Monitor) -> Monitor;
monitor_of([[alias | _] | Monitor]) when is_reference(Monitor) -> Monitor;
monitor_of(_) -> undefined.
