%% Libraries that spread work over the nodes of a cluster, beside a node that does not run their application (docs/guide/cluster.md).
%% Each library's choice of nodes and its first request are restated here, from the source file that the comment names.
-module(job_libraries_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(TASKS, 'Elixir.MyApp.Scheduler.TaskSupervisor').
-define(CRDT, 'Elixir.MyApp.Sup.Crdt').
-define(TRACKER, 'Elixir.Swarm.Tracker').
-define(SYSTEM_INFO, 'Elixir.Phoenix.LiveDashboard.SystemInfo').

-type config() :: [{atom(), term()}].
-type library() :: quantum | horde | libring | cachex_ring | cachex_jump | swarm | live_dashboard | multicall.
-type setting() :: default | {nodes, [node()]} | {exclude, [string()]}.

-spec all() -> [{group, atom()}].
all() -> [{group, visible}, {group, hidden}] ++ [{group, hermod_only} || target:kind() =:= hermod].

-spec groups() -> [{atom(), [], [atom()]}].
groups() ->
    Choices = [defaults_choose, settings_leave_out, oban_elects_a_leader, groups_hold_only_who_joined],
    [{visible, [], Choices}, {hidden, [], Choices},
     {hermod_only, [], [each_library_is_named_once, hidden_node_warns, message_alone_warns, other_requests_do_not_warn, name_stays_text]}].

-spec init_per_group(atom(), config()) -> config().
init_per_group(hermod_only, C) -> [{peer1, target:start_peer()}, {peer2, target:start_peer()} | C];
init_per_group(Group, C) ->
    [T, App] = given:parallel([fun() -> target:start(#{hidden => Group =:= hidden}) end, fun target:start_peer/0]),
    #{node := N} = T,
    ?ON(App, begin true = net_kernel:connect_node(N), global:sync() end),
    [{target, T}, {peer1, App}, {visibility, Group} | C].

-spec end_per_group(atom(), config()) -> ok.
end_per_group(_, C) -> given:no_nodes(C).

%% ---- the libraries, on the application's node

-spec chosen(library(), setting()) -> [node()].
chosen(_, {nodes, Nodes}) -> Nodes;
%% quantum/run_strategy/random.ex, horde/node_listener.ex, rpc:multicall/3
chosen(Library, default) when Library =:= quantum; Library =:= horde; Library =:= multicall -> [node() | nodes()];
%% cachex/router.ex, phoenix/live_dashboard/helpers.ex
chosen(Library, default) when Library =:= cachex_jump; Library =:= live_dashboard -> [node() | nodes(connected)];
%% libring's worker.ex, cachex/router/ring.ex: a setting replaces the default patterns.
chosen(Library, default) when Library =:= libring; Library =:= cachex_ring -> connected_except(["^remsh.*$", "^rem-.*$"]);
chosen(Library, {exclude, Patterns}) when Library =:= libring; Library =:= cachex_ring -> connected_except(Patterns);
%% swarm/tracker/tracker.ex, when it starts: a setting adds to the default patterns.
chosen(swarm, default) -> chosen(swarm, {exclude, []});
chosen(swarm, {exclude, Patterns}) -> connected_except(["^remsh.*$", "^.+_upgrader_.+$", "^.+_maint_.+$" | Patterns]).

-spec connected_except([string()]) -> [node()].
connected_except(Patterns) ->
    [N || N <- [node() | nodes(connected)], lists:all(fun(Pattern) -> re:run(atom_to_list(N), Pattern) =:= nomatch end, Patterns)].

%% Makes a library's first request to a node that it chose. A node without the application answers.
-spec ask(library(), node()) -> term().
ask(quantum, N) -> undefined = rpc:call(N, erlang, whereis, [?TASKS]);
ask(horde, N) -> noproc = given:death({?CRDT, N});
ask(cachex_ring, N) -> {badrpc, {'EXIT', {undef, _}}} = rpc:call(N, 'Elixir.Cachex', put, [cache, key, 1, []]);
ask(cachex_jump, N) -> {[{badrpc, {'EXIT', {undef, _}}}], []} = rpc:multicall([N], 'Elixir.Cachex.Actions.Size', execute, [cache, []]);
ask(swarm, N) ->
    noproc = given:death({?TRACKER, N}),
    gen_statem:cast({?TRACKER, N}, {sync, self(), {1, 0}});
ask(live_dashboard, N) ->
    false = erpc:call(N, code, is_loaded, [?SYSTEM_INFO]),
    {badrpc, {'EXIT', {undef, _}}} = rpc:call(N, code, load_binary, [?SYSTEM_INFO, "system_info.beam", <<>>]).

%% ---- which nodes they choose

-spec defaults_choose(config()) -> term().
defaults_choose(C) ->
    N = given:target(C),
    OfVisible = [quantum, horde, multicall],
    OfConnected = [libring, cachex_ring, cachex_jump, swarm, live_dashboard],
    Choosing = ?ON(given:peer(C), [Library || Library <- OfVisible ++ OfConnected, lists:member(N, chosen(Library, default))]),
    Answers = ?ON(given:peer(C), rpc:multicall('Elixir.MyApp', work, [])),
    case ?config(visibility, C) of
        visible ->
            ?assertEqual(OfVisible ++ OfConnected, Choosing),
            ?assertMatch({[_, {badrpc, {'EXIT', {undef, _}}}], []}, Answers);
        hidden ->
            ?assertEqual(OfConnected, Choosing),
            ?assertMatch({[_], []}, Answers)
    end.

-spec settings_leave_out(config()) -> term().
settings_leave_out(C) ->
    #{node := App} = given:peer(C),
    #{name := Name} = ?config(target, C),
    Own = "^" ++ Name ++ "@",
    Settings = [{Library, {nodes, [App]}} || Library <- [quantum, horde, cachex_jump, multicall]] ++
        [{Library, {exclude, ["^remsh", "^rem-", Own]}} || Library <- [libring, cachex_ring]] ++ [{swarm, {exclude, [Own]}}],
    [?assertEqual([App], ?ON(given:peer(C), chosen(Library, Setting)), Library) || {Library, Setting} <- Settings].

%% oban/peers/global.ex: the leader holds a lock on all visible nodes, without retries.
-spec oban_elects_a_leader(config()) -> term().
oban_elects_a_leader(C) ->
    ?assertEqual([true, false, true], ?ON(given:peer(C), begin
        Nodes = [node() | nodes()],
        Elect = fun(Candidate) -> global:set_lock({'Elixir.Oban', Candidate}, Nodes, 0) end,
        First = Elect(<<"first">>),
        Second = Elect(<<"second">>),
        global:del_lock({'Elixir.Oban', <<"first">>}, Nodes),
        [First, Second, Elect(<<"second">>)]
    end)).

%% nebulex/cache/cluster.ex, oban/notifiers/pg.ex: the nodes are those of a group's members, in a scope of the library's own.
-spec groups_hold_only_who_joined(config()) -> term().
groups_hold_only_who_joined(C) ->
    N = given:target(C),
    #{node := App} = given:peer(C),
    [?assertEqual([App], ?ON(given:peer(C), begin
         {ok, _} = pg:start(Scope),
         ok = pg:join(Scope, group, self()),
         pong = net_adm:ping(N),
         [node(Pid) || Pid <- pg:get_members(Scope, group)]
     end)) || Scope <- ['Elixir.Nebulex.Cache.Cluster', 'Elixir.Oban.Notifiers.PG']].

%% ---- the warning

%% Returns the warnings of a fresh node, after each peer has run Fun. The node has exited, so its log is complete.
-spec warnings(map(), [map()], fun((node()) -> term())) -> [binary()].
warnings(Opts, Peers, Fun) ->
    T = #{node := N} = target:start(Opts),
    try
        [?ON(Peer, begin Fun(N), pong = net_adm:ping(N) end) || Peer <- Peers]
    after
        target:stop(T)
    end,
    [Line || Line <- target:lines(T), string:find(Line, "peer.library") =/= nomatch].

-spec says([string()], [binary()]) -> term().
says(Patterns, Lines) ->
    ?assertEqual(length(Patterns), length(Lines), Lines),
    [?assertMatch({match, _}, re:run(Line, Pattern), Line) || {Pattern, Line} <- lists:zip(Patterns, Lines)].

-spec each_library_is_named_once(config()) -> term().
each_library_is_named_once(C) ->
    #{node := First} = given:peer(C),
    Libraries = [quantum, horde, cachex_ring, cachex_jump, swarm, live_dashboard],
    Lines = warnings(#{}, [given:peer(1, C), given:peer(2, C)], fun(N) -> [ask(Library, N) || Library <- Libraries ++ Libraries] end),
    says([" warn +peer.library node=" ++ atom_to_list(First) ++ " .*" ++ Rest ||
          Rest <- ["MyApp.Scheduler.TaskSupervisor: Quantum .*--hidden.*run_strategy", "MyApp.Sup.Crdt: Horde .*--hidden.*members",
                   "Elixir.Cachex: Cachex .*monitor_excludes.*nodes", "Swarm.Tracker: Swarm .*node_blacklist", "SystemInfo: LiveDashboard .*hermod top"]],
         Lines).

-spec hidden_node_warns(config()) -> term().
hidden_node_warns(C) ->
    says(["Actions.Size: Cachex "], warnings(#{hidden => true}, [given:peer(C)], fun(N) -> ask(cachex_jump, N) end)).

-spec message_alone_warns(config()) -> term().
message_alone_warns(C) ->
    says([": Swarm "], warnings(#{}, [given:peer(C)], fun(N) -> rpc:abcast([N], ?TRACKER, {event, self(), {1, 0}, {untrack, self()}}) end)).

-spec other_requests_do_not_warn(config()) -> term().
other_requests_do_not_warn(C) ->
    says([], warnings(#{}, [given:peer(C)], fun(N) ->
        %% Names that only resemble those of a library, and a task for a supervisor that this node lacks.
        [noproc = given:death({Name, N}) || Name <- ['', 'Crdt', 'Elixir.My.Crdt.Server', 'Elixir.Swarm.Trackers', 'Elixir.Cachex', ?TASKS]],
        [{badrpc, _} = rpc:call(N, Module, nothing, Args) || Module <- ['Elixir.CachexLike', ?CRDT, code], Args <- [[], [1], "ab", [lists]]],
        %% Names that this node has.
        Tasks = given:child(N, ?TASKS),
        Tasks = rpc:call(N, erlang, whereis, [?TASKS]),
        given:child(N, ?CRDT),
        given:call({?CRDT, N}, events),
        %% A process that has exited has no name.
        exit(Tasks, kill),
        given:gone(Tasks),
        noproc = given:death(Tasks),
        Tasks ! hello
    end)).

-spec name_stays_text(config()) -> term().
name_stays_text(C) ->
    Odd = 'a\nb\e[2J%s%n.Crdt',
    Long = list_to_atom(lists:duplicate(240, 16#1F600) ++ ".TaskSupervisor"),
    Lines = warnings(#{}, [given:peer(C)], fun(N) ->
        noproc = given:death({Odd, N}),
        undefined = rpc:call(N, erlang, whereis, [Long])
    end),
    says(["^[ -~]* a[ -~]+b[ -~]+\\[2J%s%n.Crdt: Horde [ -~]*$", "\\.\\.\\.: Quantum .*run_strategy \\(docs/guide/cluster.md\\)$"], Lines).
