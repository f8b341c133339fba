%% Nodes in a mesh, each behind its own wires (wires.erl), and checks that `global' is healthy in it.
%%
%% A node of a mesh has a role, an atom: b1, b2 ... are BEAM nodes, t1, t2 ... targets. Roles sort as node names do. Every
%% node runs the subject and is driven through a hidden BEAM node, which is connected to all and takes no part in global.
%%
%%   start(Roles) -> Mesh               Roles: [Role | {Role, Opts}]; Opts as for target:start/2, and `as' => the first letters of its name
%%   add(Mesh, Role) -> Mesh            adds a node, or restarts one that was killed; stop(Mesh) stops all
%%   node_of, target_of, name_of        of a role
%%   ask(Mesh, Role, Request)           asks the subject of that node (subject.erl); ask(Mesh, Pid, Request) any subject
%%   run(Mesh, Role, M, F, Args)        erpc:call
%%   child(Mesh, Role)                  a fresh subject there
%%   connect(Mesh, A, B)                A connects to B
%%   join(Mesh, Roles)                  the first connects to each of the others, and waits until the mesh is whole
%%   split(Mesh, Roles, Others), heal(Mesh, Roles, Others), silence(Mesh, Roles, Others)
%%   whole(Mesh, Roles)                 waits until they are connected and synced with each other, and with nobody else
%%   healthy(Mesh, Roles)               whole; sync returns at once; no lock is left; names agree, and are returned
%%   with(Mesh, Roles, Fun)             Fun(Mesh) with these nodes added, which are stopped whatever happens
%% To run without wires: start(Roles, Common, fun(Role, Name) -> options that place the node end). The fun also places the control node.
-module(mesh).
-include("conformance.hrl").
-export([start/1, start/2, start/3, add/2, add/3, with/3, stop/1, wires/1, node_of/2, target_of/2, name_of/2, control/1, roles/1, role_of/2, beams_forgot_beams/2,
         lost_between_beams/2, beams_not_in_sync/2]).
-export([ask/3, ask/4, run/5, child/2, connect/3, join/2, split/3, heal/3, silence/3, pairs/3, whole/2, whole/3, looks_whole/3, healthy/2, names/2, names/3, isolate/1,
         agreed/3, agreed/4, lost/3, rejoin/3, gone/2, apart/3, parted/3, kill/2, wait_connected/3]).
-export([probe_lock/1, seen_from/1]). % on a node

%% How long `at once' may be on a machine that is busy with other things.
-define(AT_ONCE, 2000).

start(Roles) -> start(Roles, #{}).
start(Roles, Common) ->
    W = wires:start(),
    Mesh = start(Roles, Common, fun(_, Name) -> #{epmd_port => wires:plug(W, Name)} end),
    Mesh#{wires => W}.

start(Roles, Common, Place) ->
    Mesh = #{place => Place, id => target:unique(""), common => Common, nodes => #{}},
    Start = fun(Role) -> fun() -> {role(Role), start_node(Mesh, role(Role), opts(Role))} end end,
    [{control, Control} | Nodes] = given:parallel([Start({control, #{hidden => true, subject => false,
                                                                     args => ["-connect_all", "false"]}})
                                                   | [Start(R) || R <- Roles]]),
    Mesh#{control => Control, nodes => maps:from_list(Nodes),
          opts => maps:from_list([{role(R), opts(R)} || R <- Roles])}.

role({Role, _}) -> Role;
role(Role) -> Role.
opts({_, Opts}) -> Opts;
opts(_) -> #{}.

start_node(#{place := Place, id := Id, common := Common}, Role, Opts0) ->
    Opts = maps:merge(Common, Opts0),
    Name = maps:get(as, Opts, atom_to_list(Role)) ++ Id,
    Start = (Place(Role, Name))#{name => Name},
    case atom_to_list(Role) of
        "t" ++ _ -> target:start(maps:merge(maps:remove(as, Opts), Start));
        _ -> target:start(beam, maps:merge(maps:remove(as, Opts), Start))
    end.

add(Mesh = #{opts := Opts}, Role) -> add(Mesh, Role, maps:get(Role, Opts, #{})).
add(Mesh = #{nodes := Nodes, opts := Opts}, Role, NodeOpts) ->
    Mesh#{nodes := Nodes#{Role => start_node(Mesh, Role, NodeOpts)}, opts := Opts#{Role => NodeOpts}}.

with(Mesh, Roles, Fun) ->
    Added = given:parallel([fun() -> {role(R), start_node(Mesh, role(R), opts(R))} end || R <- Roles]),
    More = #{nodes := Nodes, opts := Opts} = Mesh,
    try Fun(More#{nodes := maps:merge(Nodes, maps:from_list(Added)),
                  opts := maps:merge(Opts, maps:from_list([{role(R), opts(R)} || R <- Roles]))})
    after given:parallel([fun() -> target:stop(T) end || {_, T} <- Added])
    end.

stop(Mesh = #{nodes := Nodes, control := Control}) ->
    Stopped = given:parallel([fun() -> catch target:stop(T) end || T <- [Control | maps:values(Nodes)]]),
    [wires:stop(W) || #{wires := W} <- [Mesh]],
    [error(Why) || {'EXIT', Why} <- Stopped],
    ok.

wires(#{wires := W}) -> W.
control(#{control := C}) -> C.
roles(#{nodes := Nodes}) -> lists:sort(maps:keys(Nodes)).
target_of(#{nodes := Nodes}, Role) -> maps:get(Role, Nodes).
node_of(Mesh, Role) -> maps:get(node, target_of(Mesh, Role)).
name_of(Mesh, Role) -> maps:get(name, target_of(Mesh, Role)).
role_of(#{nodes := Nodes}, Node) -> hd([R || {R, #{node := N}} <- maps:to_list(Nodes), N =:= Node]).

ask(Mesh, Who, Request) -> ask(Mesh, Who, Request, ?PATIENCE).
ask(Mesh, Role, Request, Timeout) when is_atom(Role) -> ask(Mesh, {subject, node_of(Mesh, Role)}, Request, Timeout);
ask(Mesh, To, Request, Timeout) -> ?ON(control(Mesh), gen_server:call(To, Request, Timeout)).

run(Mesh, Role, M, F, Args) ->
    Node = node_of(Mesh, Role),
    ?ON(control(Mesh), erpc:call(Node, M, F, Args, ?PATIENCE)).

child(Mesh, Role) -> {ok, Pid} = ask(Mesh, Role, {spawn, undefined, false}), Pid.

connect(Mesh, A, B) -> ask(Mesh, A, {connect, node_of(Mesh, B)}).

join(Mesh, [First | Others] = Roles) ->
    [true = connect(Mesh, First, R) || R <- Others],
    whole(Mesh, Roles).

split(Mesh = #{wires := W}, As, Bs) -> wires:cut(W, pairs(Mesh, As, Bs)).
silence(Mesh = #{wires := W}, As, Bs) -> wires:silence(W, pairs(Mesh, As, Bs)).
heal(Mesh = #{wires := W}, As, Bs) -> wires:heal(W, pairs(Mesh, As, Bs)).
pairs(Mesh, As, Bs) -> [{name_of(Mesh, A), name_of(Mesh, B)} || A <- As, B <- Bs, A =/= B].

kill(Mesh, Role) -> target:kill(target_of(Mesh, Role)).

%% Disconnects all nodes from each other, and leaves the wires intact.
isolate(Mesh) ->
    All = roles(Mesh),
    split(Mesh, All, All),
    [whole(Mesh, [R]) || R <- All],
    heal(Mesh, All, All).

%% Waits until each of these nodes sees exactly the others, and its global is in sync with all of them.
whole(Mesh, Roles) ->
    Nodes = lists:sort([node_of(Mesh, R) || R <- Roles]),
    ?ON(control(Mesh), [settled(N, lists:delete(N, Nodes)) || N <- Nodes]),
    ok.

%% Waits until the node Role sees exactly the other nodes of Roles.
whole(Mesh, Role, Roles) ->
    Node = node_of(Mesh, Role),
    Others = lists:sort([node_of(Mesh, R) || R <- Roles, R =/= Role]),
    ?ON(control(Mesh), settled(Node, Others)),
    ok.

%% Waits until A and B are in different partitions, and each partition is whole and connected to no other. Returns the partitions.
%% When two nodes lose their link, the others disconnect from both, or only from the one whose loss was reported first.
%% That node then has no connection over which it could report the other.
parted(Mesh, Roles, {A, B}) ->
    Nodes = [node_of(Mesh, R) || R <- Roles],
    {NodeA, NodeB} = {node_of(Mesh, A), node_of(Mesh, B)},
    Parts = ?ON(control(Mesh), target:wait(fun() ->
        Seen = [{N, seen_from(N)} || N <- Nodes],
        Parts = lists:usort([lists:sort([N | Others]) || {N, {Others, _}} <- Seen]),
        Whole = lists:sort(lists:append(Parts)) =:= lists:sort(Nodes)
            andalso lists:all(fun({_, {Others, Synced}}) -> Others =:= Synced end, Seen),
        Together = [P || P <- Parts, lists:member(NodeA, P), lists:member(NodeB, P)],
        case Whole andalso Together =:= [] of
            true -> {true, Parts};
            false -> Seen
        end
    end)),
    [[role_of(Mesh, N) || N <- P] || P <- Parts].

%% Returns true if the nodes are whole within this time. Otherwise returns what they see: {Node, {nodes(), synced}}.
looks_whole(Mesh, Roles, Timeout) ->
    Nodes = lists:sort([node_of(Mesh, R) || R <- Roles]),
    try ?ON(control(Mesh), target:wait(fun() ->
        case [{N, Seen} || N <- Nodes, Seen <- [seen_from(N)], Seen =/= {lists:delete(N, Nodes), lists:delete(N, Nodes)}] of
            [] -> true;
            Else -> Else
        end
    end, Timeout))
    catch error:{never_became_true, Else} -> Else end.

settled(Node, Others) ->
    try
        target:wait(fun() ->
            case seen_from(Node) of
                {Others, Others} -> true;
                Else -> Else
            end
        end)
    catch error:{never_became_true, Else} -> error({not_whole, Node, expected, Others, nodes_and_synced, Else})
    end.

seen_from(Node) ->
    {lists:sort(erpc:call(Node, erlang, nodes, [], ?PATIENCE)),
     lists:sort(gen_server:call({global_name_server, Node}, get_synced, ?PATIENCE))}.

%% Neither side is connected to the other.
apart(Mesh, As, Bs) ->
    Pairs = [{node_of(Mesh, X), node_of(Mesh, Y)} || A <- As, B <- Bs, {X, Y} <- [{A, B}, {B, A}]],
    ?ON(control(Mesh), [target:wait(fun() ->
        {Nodes, Synced} = seen_from(X),
        not lists:member(Y, Nodes ++ Synced)
    end) || {X, Y} <- Pairs]),
    ok.

healthy(Mesh, Roles) ->
    whole(Mesh, Roles),
    Nodes = [node_of(Mesh, R) || R <- Roles],
    Beams = [N || R <- Roles, #{kind := beam, node := N} <- [target_of(Mesh, R)]],
    ?ON(control(Mesh), begin
        [begin
             {Ms, ok} = target:ms(fun() -> gen_server:call({subject, N}, global_sync, ?PATIENCE) end),
             ?assert(Ms < ?AT_ONCE, {sync, N, Ms})
         end || N <- Nodes],
        %% in the moment after an exchange its lock may not be deleted everywhere
        [target:wait(fun() -> erpc:call(B, ?MODULE, probe_lock, [Nodes], ?PATIENCE) end) || B <- Beams]
    end),
    names(Mesh, Roles).

%% Whether the lock of global can be had on all of these nodes at the first try.
probe_lock(Nodes) ->
    Id = {global, self()},
    global:set_lock(Id, Nodes, 0) andalso global:del_lock(Id, Nodes).

%% Waits until all nodes have the same registered names, and returns them.
names(Mesh, Roles) -> names(Mesh, Roles, ?PATIENCE).
names(Mesh, Roles, Timeout) ->
    Nodes = [node_of(Mesh, R) || R <- Roles],
    ?ON(control(Mesh), target:wait(fun() ->
        Tables = [{N, table(N)} || N <- Nodes],
        case lists:usort([T || {_, T} <- Tables]) of
            [Table] -> {true, Table};
            _ -> {names_differ, Tables}
        end
    end, Timeout)).

%% Seen on OTP 25 and 27: two BEAM nodes connect to each other at once, as after a lost link. One attempt fails, and one node forgets
%% the names that the other holds. Returns whether that explains every difference that names/2 found.
beams_forgot_beams(Mesh, Tables) ->
    All = lists:usort(lists:append([T || {_, T} <- Tables])),
    Beams = [N || R <- roles(Mesh), #{kind := beam, node := N} <- [target_of(Mesh, R)]],
    lists:all(fun({N, T}) ->
        lists:all(fun({_, P}) -> lists:member(N, Beams) andalso lists:member(node(P), Beams -- [N]) end, All -- T)
    end, Tables).

%% BEAM nodes have faults of their own when a third node joins through one of two, and the link that carries its new_nodes breaks, or the
%% sender is killed. These are runs of global_steps_SUITE with BEAM nodes in all roles:
%%
%%                                                    OTP 25     OTP 27     OTP 29
%%   cut: two never get in sync, one may hold a lock   8 of 40   10 of 30    9 of 30
%%   cut: in sync, and a node lacks a name             5 of 40    3 of 30    0 of 30
%%   killed: a node lacks a name                       0 of 40    0 of 30    4 of 40
%%
%% A suite tolerates these faults, and requires that closing all connections fixes them.

%% Returns whether looks_whole/3 found two BEAM nodes that are not in sync, in at least one direction. While they wait for each other,
%% one of them may hold the lock of global, and then no node can join.
beams_not_in_sync(Mesh, Seen) ->
    Beams = [N || R <- roles(Mesh), #{kind := beam, node := N} <- [target_of(Mesh, R)]],
    lists:any(fun({N, {_, Synced}}) -> lists:member(N, Beams) andalso (Beams -- [N]) -- Synced =/= [] end, Seen).

%% Returns whether every name that names/2 found missing was lost in a way that BEAM nodes also lose names among themselves:
%%
%%   - A BEAM that is told that a session is out of step (restart_connect/3, since OTP 27.3) deletes the other node's names. It starts a new
%%     session only with a node that it does not know.
%%   - A BEAM lacks the name of another BEAM, as above. Also, from OTP 28 on, a BEAM takes the nodes but not the names from the remaining
%%     messages of a node that has gone.
%%   - The node that lacks the name learnt of its owner from a BEAM. That BEAM already had the name when it joined another node, so it did not send it.
%%   - The node that lacks the name learnt of its owner from a node that lacks it too, for one of these reasons.
lost_between_beams(Mesh, Tables) ->
    All = lists:usort(lists:append([T || {_, T} <- Tables])),
    Told = lists:reverse(wires:told(wires(Mesh))),
    Missing = [{N, Name, node(P)} || {N, T} <- Tables, {Name, P} <- All -- T],
    lists:all(fun({N, Name, Owner}) -> is_lost_between_beams(Mesh, N, Name, Owner, Missing, Told) end, Missing).

is_lost_between_beams(Mesh, N, Name, Owner, Missing, Told) ->
    Beams = [Node || R <- roles(Mesh), #{kind := beam, node := Node} <- [target_of(Mesh, R)]],
    IsBeam = fun(Node) -> lists:member(Node, Beams) end,
    ByOne = fun(Node) ->
        lists:member({Node, Name, Owner}, Missing)
            andalso is_lost_between_beams(Mesh, Node, Name, Owner, lists:delete({N, Name, Owner}, Missing), Told)
    end,
    (IsBeam(N) andalso IsBeam(Owner)) orelse
        case first_told(Mesh, N, Owner, Told) of
            {resolved, Teller} -> ByOne(Teller);
            {new_nodes, Teller, Peer, Names} ->
                case lists:member(Name, Names) of
                    true -> false;
                    false -> (IsBeam(Teller) andalso IsBeam(Peer)) orelse ByOne(Teller) orelse ByOne(Peer)
                end;
            nobody -> false
        end.

%% Returns the first of these messages by which the node learnt of the other one.
first_told(_, _, _, []) -> nobody;
first_told(Mesh, N, Owner, [Said | Rest]) ->
    Name = fun(Node) -> hd(string:split(atom_to_list(Node), "@")) end,
    To = Name(N),
    Node = fun(From) -> hd([A || R <- roles(Mesh), A <- [node_of(Mesh, R)], Name(A) =:= From]) end,
    case Said of
        {From, To, resolved, Nodes} ->
            case lists:member(Owner, Nodes) of
                true -> {resolved, Node(From)};
                false -> first_told(Mesh, N, Owner, Rest)
            end;
        {From, To, new_nodes, Peer, Names, Nodes} ->
            case lists:member(Owner, Nodes) of
                true -> {new_nodes, Node(From), Peer, Names};
                false -> first_told(Mesh, N, Owner, Rest)
            end;
        _ -> first_told(Mesh, N, Owner, Rest)
    end.

table(Node) ->
    lists:sort([{Name, gen_server:call({subject, Node}, {global_whereis, Name})}
                || Name <- gen_server:call({subject, Node}, global_names)]).

wait_connected(Mesh, Role, Node) ->
    N = node_of(Mesh, Role),
    ?ON(control(Mesh), target:wait(fun() -> lists:member(Node, erpc:call(N, erlang, nodes, [])) end)).

%% Waits until none of them sees that node, which may not answer, and the control node does not either.
lost(Mesh, Roles, Role) ->
    Gone = node_of(Mesh, Role),
    Nodes = [node_of(Mesh, R) || R <- Roles],
    ?ON(control(Mesh), [target:wait(fun() ->
        {Seen, Synced} = seen_from(N),
        not lists:member(Gone, Seen ++ Synced)
    end) || N <- Nodes]),
    ?ON(control(Mesh), given:not_connected(Gone)).

%% Restores the mesh as an operator would. A connects to B. Then unconnected nodes keep connecting, until the mesh is whole or time runs out.
rejoin(Mesh, Roles, {A, B}) ->
    _ = connect(Mesh, A, B),
    redial(Mesh, Roles, 1500, 3).

redial(Mesh, Roles, Patience, Times) ->
    case looks_whole(Mesh, Roles, Patience) of
        true -> true;
        Not when Times =:= 0 -> Not;
        _ ->
            [connect(Mesh, X, Y) || X <- Roles, Y <- Roles, X < Y],
            redial(Mesh, Roles, 3000, Times - 1)
    end.

%% Waits until each node resolves the name to this pid (or undefined).
agreed(Mesh, Name, Pid) -> agreed(Mesh, roles(Mesh), Name, Pid).
agreed(Mesh, Roles, Name, Pid) ->
    Nodes = [node_of(Mesh, R) || R <- Roles],
    ?ON(control(Mesh), [target:wait(fun() ->
        case gen_server:call({subject, N}, {global_whereis, Name}) of
            Pid -> true;
            Other -> {N, Name, Other}
        end
    end) || N <- Nodes]),
    ok.

%% Waits until the process is gone.
gone(Mesh, Pid) -> ?ON(control(Mesh), given:gone(Pid)).
