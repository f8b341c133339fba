%% --channels-socket {Name, '*'}: browsers reach the connected nodes on which the name is registered.
%% The nodes are hidden, so that only the test connects them. Each case has a name of its own.
-module(socket_deploy_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(SOCKET, 'Elixir.Conformance.Socket').
-define(ENDPOINT, 'Elixir.Conformance.Endpoint').

all() ->
    [a_deploy_renames_the_node, a_missing_name_is_reported, only_nodes_with_the_name_share_browsers,
     a_frozen_node_is_skipped, an_unregistered_server_keeps_its_browsers,
     a_late_session_is_closed_on_its_node, a_restarted_process_finds_the_nodes_again].

init_per_suite(C) ->
    case target:kind() of
        hermod -> [{peers, [application_node(), application_node()]} | C];
        beam -> {skip, "on a BEAM this is Phoenix itself"}
    end.

end_per_suite(C) -> lists:foreach(fun target:stop/1, ?config(peers, C)).

init_per_testcase(Case, C) ->
    Timeout = [["--channels-timeout", "2"] || Case =:= a_late_session_is_closed_on_its_node],
    Args = ["--channels", "0", "--channels-socket", lists:concat(["{:", Case, ", :*}"])],
    T = target:start(#{subject => false, args => Args ++ lists:append(Timeout)}),
    [{target, T}, {name, Case}, {port, socket_SUITE:listens(T)} | C].

end_per_testcase(_, C) ->
    lists:foreach(fun target:sigcont/1, ?config(peers, C)),
    target:stop(?config(target, C)).

application_node() ->
    P = target:start_peer(#{hidden => true}),
    socket_SUITE:serve(P),
    P.

connect_node(C, P) ->
    #{node := Node} = ?config(target, C),
    pong = ?ON(P, net_adm:ping(Node)).

deploy(C, P) ->
    Options = [{socket, ?SOCKET}, {endpoint, ?ENDPOINT}, {name, ?config(name, C)}],
    connect_node(C, P),
    ?ON(P, begin {ok, Pid} = hermod_socket:start_link(Options), unlink(Pid) end).

connect(C) -> socket_SUITE:connect(C, #{<<"user">> => <<"ann">>}).

%% Connects until a browser reaches this node, and returns that browser.
browser_on(C, P) ->
    User = list_to_binary(target:unique("user")),
    target:wait(fun() ->
        {_, B} = socket_SUITE:connect(C, #{<<"user">> => User}),
        socket_SUITE:sessions(P, User) > 0 andalso {true, B}
    end).

%% Connects six browsers, which must all get in. Returns how many each node has got.
shares(C, Peers) ->
    User = list_to_binary(target:unique("user")),
    [socket_SUITE:browser(C, User) || _ <- lists:seq(1, 6)],
    [socket_SUITE:sessions(P, User) || P <- Peers].

assert_unregistered(C) ->
    {error, {503, Body}} = connect(C),
    ?assertMatch({match, _}, re:run(Body, "No connected node has registered the name")).

%% ----

a_deploy_renames_the_node(C) ->
    Old = application_node(),
    [New, _] = ?config(peers, C),
    deploy(C, Old),
    First = browser_on(C, Old),
    deploy(C, New),
    Second = browser_on(C, New),
    {ok, _} = browser:join(First, <<"room:deploy">>),
    target:kill(Old),
    {closed, 1012} = browser:next(First),
    ?assertEqual([6], shares(C, [New])),
    {ok, _} = browser:join(Second, <<"room:deploy">>).

a_missing_name_is_reported(C) ->
    [P, Frozen] = ?config(peers, C),
    assert_unregistered(C),
    target:await_line(?config(target, C), "no connected node has registered the name a_missing_name"),
    [connect_node(C, Peer) || Peer <- [P, Frozen]],
    target:sigstop(Frozen),
    assert_unregistered(C),
    deploy(C, P),
    browser_on(C, P),
    ?assertEqual([6], shares(C, [P])),
    {error, {404, _}} = socket_SUITE:at(?config(port, C), "/other/websocket"),
    {error, {403, _}} = socket_SUITE:connect(C, #{<<"token">> => <<"bad">>}),
    ok = ?ON(P, gen_server:stop(?FUNCTION_NAME)),
    assert_unregistered(C).

only_nodes_with_the_name_share_browsers(C) ->
    Peers = ?config(peers, C),
    #{node := Node} = ?config(target, C),
    Other = target:start(#{subject => false, connect => [Node]}),
    target:await_line(Other, "peer.up"),
    [deploy(C, P) || P <- Peers],
    [browser_on(C, P) || P <- Peers],
    target:wait(fun() -> shares(C, Peers) =:= [3, 3] end), % a slow node loses its turn
    target:stop(Other).

%% A browser that was handed to the frozen node would time out.
a_frozen_node_is_skipped(C) ->
    [P, Frozen] = Peers = ?config(peers, C),
    [deploy(C, Peer) || Peer <- Peers],
    [browser_on(C, Peer) || Peer <- Peers],
    target:sigstop(Frozen),
    ?assertEqual([6], shares(C, [P])),
    target:sigcont(Frozen),
    browser_on(C, Frozen).

%% A draining Hermod.Socket unregisters its name.
an_unregistered_server_keeps_its_browsers(C) ->
    [Old, New] = ?config(peers, C),
    deploy(C, Old),
    B = browser_on(C, Old),
    true = ?ON(Old, unregister(?FUNCTION_NAME)),
    target:wait(fun() -> (catch assert_unregistered(C)) =:= ok end),
    deploy(C, New),
    browser_on(C, New),
    ?assertEqual([0, 6], shares(C, [Old, New])),
    {ok, _} = browser:join(B, <<"room:drain">>).

%% The set of nodes changes while the first node decides.
a_late_session_is_closed_on_its_node(C) ->
    [Slow, New] = ?config(peers, C),
    deploy(C, Slow),
    browser_on(C, Slow),
    Test = self(),
    Params = #{<<"token">> => <<"slow">>, <<"user">> => <<"late">>},
    normal = socket_SUITE:why_it_ends([{peer1, Slow}], <<"late">>, fun() ->
        spawn_link(fun() -> Test ! {answer, socket_SUITE:connect(C, Params)} end),
        target:wait(fun() -> ?ON(Slow, is_pid(whereis(slow_connect))) end),
        deploy(C, New),
        ?EXPECT({answer, {error, {503, _}}}),
        ?ON(Slow, slow_connect ! go_on)
    end).

a_restarted_process_finds_the_nodes_again(C) ->
    [P, _] = ?config(peers, C),
    #{node := Node} = ?config(target, C),
    deploy(C, P),
    B = browser_on(C, P),
    socket_SUITE:browser(C, <<"orphan">>),
    ?ON(P, exit(erpc:call(Node, erlang, whereis, [channels]), kill)),
    target:wait(fun() -> socket_SUITE:sessions(P, <<"orphan">>) =:= 0 end),
    {closed, 1012} = browser:next(B),
    browser_on(C, P).
