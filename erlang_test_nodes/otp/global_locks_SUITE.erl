%% A lock of `global' ends with the connection that asked for it. BEAMs among themselves may keep such a lock.
%% A suspended global_name_server stands for the backlog after a pause of the machine.
-module(global_locks_SUITE).
-include("conformance.hrl").
-export([all/0, groups/0]).
-export([visible_peer/1, hidden_peer/1, hidden_target/1, two_targets_agree_after_a_pause/1,
         a_beam_rejoins_after_a_pause/1, a_beam_forgets_its_lock/1,
         hidden_peer_leaves_quietly/1, hidden_target_is_left_quietly/1]).

-type config() :: [term()].
-type mesh() :: map().
-type role() :: atom() | {atom(), map()}.

-define(HIDDEN, #{hidden => true}).
%% Hermod would dial at once.
-define(QUIET_MS, 1000).

-spec all() -> [{group, atom()}].
all() -> [{group, hermod_only} || target:kind() =:= hermod].

-spec groups() -> [{atom(), [atom()], [atom()]}].
groups() ->
    [{hermod_only, [], [visible_peer, hidden_peer, hidden_target, two_targets_agree_after_a_pause,
                        a_beam_rejoins_after_a_pause, a_beam_forgets_its_lock,
                        hidden_peer_leaves_quietly, hidden_target_is_left_quietly]}].

%% ---- requests that outlive their connection

-spec visible_peer(config()) -> ok.
visible_peer(_) -> only_the_new_lock_stays([t1, b1]).

-spec hidden_peer(config()) -> ok.
hidden_peer(_) -> only_the_new_lock_stays([t1, {b1, ?HIDDEN}]).

-spec hidden_target(config()) -> ok.
hidden_target(_) -> only_the_new_lock_stays([{t1, ?HIDDEN}, b1]).

%% Hermod reads a request of the old connection and one of the new connection, while the new one is up.
-spec only_the_new_lock_stays([role()]) -> ok.
only_the_new_lock_stays(Roles) ->
    Mesh = mesh:start(Roles),
    Target = mesh:node_of(Mesh, t1),
    Peer = mesh:target_of(Mesh, b1),
    ?ON(Peer, begin true = net_kernel:connect_node(Target), given:settled(Target) end),
    suspend_global(Mesh, t1),
    ?ON(Peer, ask_for_lock(old, Target)),
    mesh:split(Mesh, [b1], [t1]),
    ?ON(Peer, given:not_connected(Target)),
    mesh:heal(Mesh, [b1], [t1]),
    ?ON(Peer, target:wait(fun() -> net_kernel:connect_node(Target) end)),
    ?ON(Peer, ask_for_lock(new, Target)),
    resume_global(Mesh, t1),
    ?assertEqual([{old, true}, {new, false}], [{Lock, is_free(Mesh, Lock)} || Lock <- [old, new]]),
    mesh:stop(Mesh).

-spec two_targets_agree_after_a_pause(config()) -> ok.
two_targets_agree_after_a_pause(_) -> agree_after_a_pause(t2).

%% The BEAM grants the old request, so Hermod has to withdraw it.
-spec a_beam_rejoins_after_a_pause(config()) -> ok.
a_beam_rejoins_after_a_pause(_) -> agree_after_a_pause(b1).

%% The stale lock is global's own, so no name could change any more.
-spec agree_after_a_pause(atom()) -> ok.
agree_after_a_pause(Paused) ->
    Mesh = mesh:start([t1, Paused]),
    mesh:join(Mesh, [t1, Paused]),
    target:wait(fun() -> lists:all(fun(Role) -> is_free(Mesh, Role, global) end, [t1, Paused]) end),
    Holder = mesh:child(Mesh, t1),
    suspend_global(Mesh, Paused),
    Trap = wires:trap(mesh:wires(Mesh), fun(_, _, Kind) -> Kind =:= set_lock end),
    ?ON(mesh:control(Mesh), erpc:cast(node(Holder), global, register_name, [leader, Holder])),
    {Held, _, _, _} = wires:trapped(Trap),
    wires:release(Held, pass),
    {ok, read} = mesh:ask(Mesh, t1, {call, {subject, mesh:node_of(Mesh, Paused)}, {echo, read}, ?PATIENCE}),
    true = mesh:run(Mesh, t1, erlang, disconnect_node, [mesh:node_of(Mesh, Paused)]),
    target:wait(fun() -> mesh:connect(Mesh, t1, Paused) end),
    {ok, again} = mesh:ask(Mesh, t1, {call, {subject, mesh:node_of(Mesh, Paused)}, {echo, again}, ?PATIENCE}),
    resume_global(Mesh, Paused),
    mesh:agreed(Mesh, leader, Holder),
    mesh:healthy(Mesh, [t1, Paused]),
    mesh:stop(Mesh).

%% To join b2, b1's locker first locks the greatest member, t1. It then reads that t1 had left, and never unlocks it.
-spec a_beam_forgets_its_lock(config()) -> ok.
a_beam_forgets_its_lock(_) ->
    Mesh = mesh:start([t1, b1, b2]),
    mesh:join(Mesh, [t1, b1]),
    mesh:healthy(Mesh, [t1, b1]),
    Beam = mesh:target_of(Mesh, b1),
    Locker = ?ON(Beam, element(8, global:info())),
    Suspender = ?ON(Beam, suspend(Locker)),
    mesh:connect(Mesh, b2, b1),
    ?ON(Beam, await_mail(Locker, lock_set)),
    mesh:split(Mesh, [b1], [t1]),
    ?ON(Beam, await_mail(Locker, remove_from_known)),
    mesh:heal(Mesh, [b1], [t1]),
    ?ON(Beam, exit(Suspender, kill)),
    mesh:healthy(Mesh, [t1, b1, b2]),
    mesh:stop(Mesh).

%% The process resumes when the returned one exits.
-spec suspend(pid()) -> pid().
suspend(Pid) ->
    Caller = self(),
    Suspender = spawn(fun() -> Caller ! {self(), erlang:suspend_process(Pid)}, timer:sleep(infinity) end),
    ?EXPECT({Suspender, true}),
    Suspender.

-spec await_mail(pid(), atom()) -> true.
await_mail(Pid, Tag) ->
    target:wait(fun() -> lists:keymember(Tag, 1, element(2, process_info(Pid, messages))) end).

%% ---- hidden connections take no other part in global

-spec hidden_peer_leaves_quietly(config()) -> ok.
hidden_peer_leaves_quietly(_) -> leaves_quietly([t1, {b1, ?HIDDEN}, b2]).

-spec hidden_target_is_left_quietly(config()) -> ok.
hidden_target_is_left_quietly(_) -> leaves_quietly([{t1, ?HIDDEN}, b1, b2]).

%% b1 disconnects with a lock. t1 neither dials it, nor tells b2.
-spec leaves_quietly([role()]) -> ok.
leaves_quietly(Roles) ->
    Mesh = mesh:start(Roles),
    [Target, Bystander] = [mesh:node_of(Mesh, Role) || Role <- [t1, b2]],
    Peer = mesh:target_of(Mesh, b1),
    ?ON(mesh:target_of(Mesh, b2), begin true = net_kernel:connect_node(Target), given:settled(Target) end),
    ?ON(Peer, ask_for_lock(printer, Target)),
    ?assertNot(is_free(Mesh, printer)),
    Before = sent_to_beams(Mesh),
    true = ?ON(Peer, disconnect_node(Target)),
    target:wait(fun() -> is_free(Mesh, printer) end),
    timer:sleep(?QUIET_MS),
    ?assertEqual([], [Kind || Kind <- sent_to_beams(Mesh) -- Before, Kind =/= true]),
    Connected = mesh:run(Mesh, t1, erlang, nodes, [connected]),
    ?assertEqual([Bystander], Connected -- [maps:get(node, mesh:control(Mesh))]),
    mesh:stop(Mesh).

-spec sent_to_beams(mesh()) -> [atom()].
sent_to_beams(Mesh) ->
    Pairs = mesh:pairs(Mesh, [t1], [b1, b2]),
    [Kind || {From, To, Kind} <- wires:seen(mesh:wires(Mesh)), lists:member({From, To}, Pairs)].

%% ---- helpers

%% Runs on a peer. Returns when the request has arrived. Its sender stays alive.
-spec ask_for_lock(atom(), node()) -> ok.
ask_for_lock(Lock, Node) ->
    Caller = self(),
    Asker = spawn(fun() ->
        gen_server:send_request({global_name_server, Node}, {set_lock, {Lock, self()}}),
        Caller ! {self(), given:call(Node, {echo, arrived})},
        timer:sleep(infinity)
    end),
    ?EXPECT({Asker, arrived}).

-spec is_free(mesh(), atom()) -> boolean().
is_free(Mesh, Lock) -> is_free(Mesh, t1, Lock).

-spec is_free(mesh(), atom(), atom()) -> boolean().
is_free(Mesh, Role, Lock) ->
    Nodes = [mesh:node_of(Mesh, Role)],
    ?ON(mesh:control(Mesh), global:trans({Lock, self()}, fun() -> free end, Nodes, 0)) =:= free.

-spec suspend_global(mesh(), atom()) -> ok.
suspend_global(Mesh, Role) -> ?ON(mesh:control(Mesh), sys:suspend(server(Mesh, Role), ?PATIENCE)).

-spec resume_global(mesh(), atom()) -> ok.
resume_global(Mesh, Role) -> ?ON(mesh:control(Mesh), sys:resume(server(Mesh, Role), ?PATIENCE)).

-spec server(mesh(), atom()) -> {atom(), node()}.
server(Mesh, Role) -> {global_name_server, mesh:node_of(Mesh, Role)}.
