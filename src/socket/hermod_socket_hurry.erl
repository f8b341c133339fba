%% @private
%% Tells Hermod nodes that a stopping hermod_socket is about to drop its backlog. A node then stops compressing pages, and takes the backlog much faster.
%%
%% The message must overtake the backlog, so the link does not send it. A busy connection suspends each sender, so each node gets a process of its own.
%% That process has the link's priority. Otherwise the link could fill the connection again each time before it runs.
-module(hermod_socket_hurry).
-export([before_limit/3, await_large_buffers/2]).

-define(HURRY_MS, 3000). % until then the node compresses, because that is better for slow browsers
-define(LARGE_BUFFER_BYTES, 16 * 1024 * 1024). % a slow node needs about a second to compress this much

%% Hurries the nodes if Wait still runs shortly before its limit.
-spec before_limit(LimitMs :: integer() | infinity, hermod_socket_drainer:links(), fun(() -> Result)) -> Result.
before_limit(infinity, _, Wait) ->
    Wait();
before_limit(Limit, Links, Wait) ->
    Senders = [spawn_opt(fun() -> timer:sleep(max(0, Limit - ?HURRY_MS)), send(Node, Link, ?HURRY_MS) end, [link, {priority, high}])
               || {Node, Link} <- maps:to_list(Links)],
    Result = Wait(),
    lists:foreach(fun cancel/1, Senders),
    Result.

%% With a large `+zdbbl', a backlog waits in the VM's buffer, where nothing overtakes it and a halt loses it.
%% So this hurries the nodes at once, and waits until they have read that. Returns the time that it took.
-spec await_large_buffers(LimitMs :: integer(), hermod_socket_drainer:links()) -> non_neg_integer().
await_large_buffers(Limit, Links) ->
    Start = erlang:monotonic_time(millisecond),
    Senders = [spawn_opt(fun() -> send(Node, Link, Limit + ?HURRY_MS), await_read(node(Node)) end, [link, monitor, {priority, high}])
               || Limit > 0, erlang:system_info(dist_buf_busy_limit) > ?LARGE_BUFFER_BYTES,
                  {Node, Link} <- maps:to_list(Links), hermod_socket_link:has_sent_within(Link, Limit)],
    lists:foreach(fun({Sender, Monitor}) ->
        receive {'DOWN', Monitor, _, _, _} -> ok after max(0, Start + Limit - erlang:monotonic_time(millisecond)) -> cancel(Sender) end
    end, Senders),
    erlang:monotonic_time(millisecond) - Start.

%% No process has this name. The node says so when it has read everything before the monitor.
-spec await_read(node()) -> ok.
await_read(Node) ->
    Monitor = monitor(process, {?MODULE, Node}),
    receive {'DOWN', Monitor, _, _, _} -> ok end.

-spec send(Node :: pid(), Link :: pid(), Ms :: pos_integer()) -> ok.
send(Node, Link, Ms) ->
    _ = erlang:send(Node, {socket_hurry, Link, Ms}, [noconnect]),
    ok.

-spec cancel(Sender :: pid()) -> true.
cancel(Sender) ->
    unlink(Sender),
    exit(Sender, kill).
