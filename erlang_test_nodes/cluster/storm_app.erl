%% The application on the BEAMs of a storm. Its clients use each service of each daemon as the
%% manual asks: they monitor the service, and register again after it has exited.
%% A client reports each probe that it receives, and publishes its view of a group or a topic.
-module(storm_app).
-include("storm.hrl").
-export([start/2, view/1, keep_running/1, key/1, refs/1, apply_diff/3, report_probe/2]).
-export_type([presence/0]).

-type cluster() :: storm_cluster:cluster().
-type role() :: storm_cluster:role().
-type presence() :: {Key :: binary(), Ref :: binary()}.

-define(RETRY_MS, 200).
-define(REPLICA, #{period => 100, silent => 4, down => 2500, permdown => 1200000}).

-spec start(cluster(), role()) -> ok.
start(Cluster, Role) -> proc_lib:start(erlang, apply, [fun run/2, [Cluster, Role]]).

-spec run(cluster(), role()) -> no_return().
run(#{kind := Kind} = Cluster, Role) ->
    ets:new(?MODULE, [named_table, public]),
    IsApplication = lists:member(Role, ?BEAMS),
    Peers = case IsApplication of
        true -> ?BEAMS;
        false -> ?ROLES
    end,
    [keep_running(fun() -> net_kernel:connect_node(storm_cluster:node_of(Cluster, Peer)) end)
     || Peer <- Peers -- [Role]],
    [keep_running(fun() -> hold_name(Role) end) || lists:member(Role, ?VISIBLE)],
    [keep_running(fun() -> hold_name(chat) end) || lists:member(Role, ?VISIBLE_TARGETS)],
    [start_services(Cluster, Role) || IsApplication, Kind =:= hermod],
    proc_lib:init_ack(ok),
    timer:sleep(infinity).

%% Runs the function in a new process whenever the previous one has exited.
-spec keep_running(fun(() -> term())) -> pid().
keep_running(Fun) -> spawn(fun() -> run_again(Fun) end).

-spec run_again(fun(() -> term())) -> no_return().
run_again(Fun) ->
    {_, Monitor} = spawn_monitor(fun() -> catch Fun() end),
    receive {'DOWN', Monitor, process, _, _} -> timer:sleep(?RETRY_MS) end,
    run_again(Fun).

%% The holder registers only once, so a name that the cluster loses stays lost.
-spec hold_name(atom()) -> no_return().
hold_name(Name) ->
    undefined = global:whereis_name(Name),
    yes = global:register_name(Name, self()),
    timer:sleep(infinity).

%% ---- the BEAM's own services

-spec start_services(cluster(), role()) -> ok.
start_services(Cluster, Role) ->
    {ok, _} = application:ensure_all_started(elixir),
    coordinator:hermes(),
    coordinator:phoenix(?PUBSUB, 1),
    ok = pg:join(all, self()),
    tracker_replica:start(?PUBSUB, ?SHARD, ?REPLICA),
    ok = tracker_replica:track(?SHARD, self(), ?ROOM, key([Role]), #{phx_ref => unique_ref()}),
    {ok, _} = 'Elixir.Presence.UserList':start_link([{interval, 500}]),
    gen_server:cast(user_list, {add_user, #{id => key([Role])}}),
    register(message_handler, spawn_link(fun() -> listen({chat, Role}, none) end)),
    spawn_link(fun() ->
        [ok = coordinator:subscribe(Topic) || Topic <- [probe, <<"probe">>]],
        listen({coordinator, Role}, none)
    end),
    [serve_browsers() || Role =:= b1],
    [keep_running(fun() -> use(Service, Target, Cluster, Role) end)
     || Target <- ?TARGETS, Service <- [pubsub, ?PUBSUB, ?TRACKER, message_server, user_list, pg]],
    ok.

-spec serve_browsers() -> ok.
serve_browsers() ->
    Suites = filename:dirname(filename:dirname(code:which(?MODULE))),
    true = code:add_patha(filename:join(Suites, "lib/hermod/ebin")),
    {ok, _} = ?ENDPOINT:start_link(),
    {ok, _} = hermod_socket:start_link([{socket, ?SOCKET}, {endpoint, ?ENDPOINT}]),
    ok = rooms:start({local, rooms}),
    rooms:serve(rooms, ?ROOM, fun answer_browser/1).

%% As in "Presence" of docs/howto/channels.md.
-spec answer_browser(tuple()) -> ok | {reply, ok}.
answer_browser({join, Topic, #{<<"name">> := Name}, #{channel_pid := Channel}}) ->
    gen_server:cast({?TRACKER, node(Channel)}, {track, Channel, Topic, Name, #{}}),
    Channel ! {push_presence, ?TRACKER},
    ok;
answer_browser({handle_in, _, _, _}) ->
    {reply, ok}.

-spec unique_ref() -> binary().
unique_ref() -> list_to_binary(target:unique("ref")).

%% ---- clients of the daemons

%% A client waits for a connection, so that only the daemon's own options restore one.
-spec use(atom(), role(), cluster(), role()) -> true.
use(Service, Target, Cluster, Role) ->
    Node = storm_cluster:node_of(Cluster, Target),
    true = lists:member(Node, nodes(connected)),
    monitor(process, {Service, Node}),
    listen({Service, Target, Role}, register_with({Service, Node}, key([Role, Target]))).

%% Returns the client's first view.
-spec register_with({atom(), node()}, binary()) -> none | [pid()] | [presence()].
register_with({pubsub, _} = Server, _) ->
    [ok = given:call(Server, {subscribe, Topic}) || Topic <- [probe, noise]],
    none;
register_with({?PUBSUB, _} = Server, _) ->
    ok = given:call(Server, {subscribe, <<"probe">>}),
    none;
register_with({message_server, _} = Server, Key) ->
    given:call(Server, {disconnect, Key}),
    {ok, _} = given:call(Server, {connect, Key}),
    none;
register_with({user_list, _} = Server, Key) ->
    given:call(Server, get_users),
    [gen_server:cast(Server, {Change, #{id => Key}}) || Change <- [remove_user, add_user]],
    none;
register_with({pg, _} = Server, _) ->
    {_, Members} = given:call(Server, {monitor, all}),
    Members;
register_with({?TRACKER, _} = Server, Key) ->
    {ok, _} = given:call(Server, {track, self(), ?ROOM, Key, #{}}),
    {ok, Presences} = given:call(Server, {watch, ?ROOM}),
    [{Each, Ref} || {Each, #{phx_ref := Ref}} <- Presences].

-spec listen(tuple(), none | list()) -> true.
listen(Client, View) ->
    ets:insert(?MODULE, {Client, View}),
    receive
        {'DOWN', _, process, _, _} ->
            ets:insert(?MODULE, {Client, down});
        {probe, Text} ->
            report_probe(Text, Client),
            listen(Client, View);
        {'$gen_cast', {message, <<"probe">>, Text}} ->
            report_probe(Text, Client),
            listen(Client, View);
        {_, join, all, Pids} ->
            listen(Client, View ++ Pids);
        {_, leave, all, Pids} ->
            listen(Client, View -- Pids);
        #{payload := #{joins := Joins, leaves := Leaves}} ->
            listen(Client, apply_diff(View, Joins, Leaves));
        _ ->
            listen(Client, View)
    end.

-spec view({Service :: atom(), Target :: role(), role()}) -> term().
view(Client) -> ets:lookup_element(?MODULE, Client, 2).

%% ---- shared with the browsers and the checks

%% The name of a client in the chat, the user list and the tracker.
-spec key([atom()]) -> binary().
key(Parts) -> iolist_to_binary(lists:join("-", [atom_to_list(Part) || Part <- Parts])).

%% Takes presences in Phoenix's format, with atoms or strings as keys.
-spec refs(map()) -> [presence()].
refs(Presences) ->
    [{Key, Ref} || {Key, Entry} <- maps:to_list(Presences), Metas <- maps:values(Entry),
                   Meta <- Metas, Ref <- maps:values(maps:with([phx_ref, <<"phx_ref">>], Meta))].

-spec apply_diff([presence()], map(), map()) -> [presence()].
apply_diff(View, Joins, Leaves) -> lists:usort(View ++ refs(Joins)) -- refs(Leaves).

%% A probe is text, so that it fits the chat and JSON. storm_probes makes it.
-spec report_probe(binary(), tuple()) -> term().
report_probe(Text, Receiver) ->
    {Collector, Source} = binary_to_term(base64:decode(Text)),
    Collector ! {received, Source, Receiver}.
