%% @private
%% Decides which of the VM's settings a supervised node gets. A setting that the user has given always wins.
%% Only the node reads its variables and its configuration file. So the plan consists of rules, which the node applies.
%%
%% Without the option `listen', a node accepts no more than the VM. If it cannot take over one of the
%% VM's restrictions, a sidecar does not listen, and a node with a fixed name does not start.
-module(hermod_sidecar_plan).
-export([make/1, refusals/2, sidecar_name/2]).
-export_type([plan/0, rule/0]).

%% `options' go before the user's own. Only a sidecar has a `connection'.
-type plan() :: #{options := hermod_sidecar_options:options(), rules := [rule()],
                  connection => hermod_sidecar_keeper:connection()}.
%% Unless the user has given one of these options, the first gets this value, or the node does not start.
-type rule() :: {[atom(), ...], {refuse, binary()} | term()}.
-type listener() :: {inet:ip_address(), inet:port_number()} | none.

-define(TICKTIME, 60).        % the default of `hermod start', in seconds
-define(MAX_TICKTIME, 86400). % it refuses more
-define(CONNECT_MS, 15000).   % at least, because a node answers no handshake while a handler runs

%% When two nodes dial each other, the greater name wins, and "_" is greater than "@". Without epmd,
%% the node has to win, because the VM's attempts reach its own port.
-spec sidecar_name(atom(), node()) -> node().
sidecar_name(Name, Vm) ->
    [Prefix, Host] = string:split(atom_to_list(Vm), "@"),
    list_to_atom(Prefix ++ "_" ++ atom_to_list(Name) ++ "@" ++ Host).

-spec make(hermod_sidecar_options:options()) -> {ok, plan()} | {error, {sidecar, binary()}}.
make(Options) ->
    try
        case lists:keyfind(sidecar, 1, Options) of
            {_, Name} -> {ok, sidecar(Name, Options)};
            false -> {ok, #{options => parent(none), rules => ticktime() ++ fixed(Options)}}
        end
    catch
        throw:Text -> {error, {sidecar, unicode:characters_to_binary(Text)}}
    end.

%% Returns the refusals of this plan that the node has printed before its exit.
-spec refusals(plan(), LastLines :: [binary()]) -> [binary()].
refusals(#{rules := Rules}, LastLines) ->
    [Text || {_, {refuse, Text}} <- Rules, Line <- LastLines, binary:match(Line, Text) =/= nomatch].

%% With a shorter time than the VM's, the node would drop its idle connection to the VM.
-spec ticktime() -> [rule()].
ticktime() ->
    Seconds = hermod_vm_dist:ticktime(),
    [{[net_ticktime], min(Seconds, ?MAX_TICKTIME)} || is_integer(Seconds), Seconds > ?TICKTIME].

%% Returns the VM's restrictions that the node cannot take over. `listen' opens the node in spite of them.
-spec restrictions(listener()) -> [string()].
restrictions(none) ->
    ["dist_listen false" || not is_on_loopback()];
restrictions(_) ->
    [atom_to_list(Key) || hermod_vm_dist:uses_tls(), Key <- hermod_sidecar_tls:limits()]
        ++ ["net_kernel:allow/1" || hermod_vm_dist:has_allowed_nodes()]
        ++ ["bind_to_device" || hermod_vm_dist:device() =/= []]
        ++ ["-proto_dist" || carrier() =:= other].

%% A VM that does not listen still has to dial the node, at the address of its host name. A node that the VM dials needs a listener.
-spec listen(hermod_sidecar_keeper:dialler(), listener()) -> [rule()].
listen(Dialler, Listener) ->
    case restrictions(Listener) of
        [] when Listener =:= none -> [{[listen], hermod_vm_dist:host()}];
        [] -> [{[listen], Address} || Address <- hermod_vm_dist:address()];
        _ when Dialler =/= vm -> [{[listen], none}];
        Restrictions ->
            Text = ["the node would accept the VM's cookie from more nodes than the VM, which has ",
                    lists:join(", ", Restrictions), ". To accept that, give listen"],
            [{[listen], {refuse, list_to_binary(Text)}}]
    end.

%% ---- a fixed name

-spec fixed(hermod_sidecar_options:options()) -> [rule()].
fixed(Options) ->
    HasVmCookie = lists:all(fun(Cookie) -> Cookie =:= atom_to_list(erlang:get_cookie()) end, hermod_sidecar_options:cookie(Options)),
    [Rule || is_alive(), HasVmCookie, Rule <- listen(vm, hermod_vm_dist:listener()) ++ carrier(vm)].

%% ---- a sidecar

%% Throws a text if the VM cannot have a sidecar.
-spec sidecar(atom(), hermod_sidecar_options:options()) -> plan().
sidecar(_, _) when node() =:= nonode@nohost ->
    throw("the VM has no node name. Start it with one, as in iex --sname dev -S mix, or erl -sname dev. "
          "Or call net_kernel:start/2 first, as in docs/guide/sidecar.md");
sidecar(Name, Options) ->
    Node = sidecar_name(Name, node()),
    Listener = hermod_vm_dist:listener(),
    _ = carrier() =:= other andalso
        throw(["the node cannot take over -proto_dist ", lists:join(" ", hermod_vm_dist:carriers()),
               ". Give sname or name in place of sidecar"]),
    Dialler = dialler(Listener),
    %% Without epmd, two visible sidecars cannot reach each other, and would split the cluster.
    #{rules => [{[hidden], true} | ticktime()] ++ listen(Dialler, Listener) ++ carrier(Dialler) ++ ports(Listener),
      options => [{name_key(), Node}, {kept, true} | parent(Listener)],
      connection => #{vm => node(), node => Node, dialler => Dialler,
                      limit_ms => max(?CONNECT_MS, hermod_sidecar_options:start_ms(Options))}}.

%% A VM starts with -name app@localhost too, although it cannot dial that host.
-spec name_key() -> name | sname.
name_key() ->
    case string:take(hermod_vm_dist:host(), ".:", true) of
        {_, ""} -> sname;
        _ -> name
    end.

%% The node dials a VM that listens, and that VM applies its own restrictions. The VM can find the node only through epmd.
-spec dialler(listener()) -> hermod_sidecar_keeper:dialler().
dialler(Listener) ->
    case {Listener, hermod_vm_dist:uses_epmd()} of
        {none, true} -> vm;
        {none, false} -> throw("the VM neither listens nor uses epmd, so it cannot be connected to the node. "
                               "Remove dist_listen false from its flags, or from its call of net_kernel:start/2");
        {_, true} -> both;
        {_, false} -> node
    end.

-spec carrier() -> {inet | inet6, tcp | tls} | other.
carrier() ->
    case hermod_vm_dist:carriers() of
        ["inet_tcp"] -> {inet, tcp};
        ["inet6_tcp"] -> {inet6, tcp};
        ["inet_tls"] -> {inet, tls};
        ["inet6_tls"] -> {inet6, tls};
        _ -> other
    end.

-spec carrier(hermod_sidecar_keeper:dialler()) -> [rule()].
carrier(Dialler) ->
    case carrier() of
        {Family, tcp} -> [{[family], Family}];
        {Family, tls} -> [{[family], Family} | hermod_sidecar_tls:rules(Dialler)];
        other -> []
    end.

-spec ports(listener()) -> [rule()].
ports(Listener) ->
    case hermod_vm_dist:uses_epmd() of
        true -> [{[epmd_port], Port} || Port <- hermod_vm_dist:flag(epmd_port)]
                    ++ [{[start_epmd], false} || "false" <- hermod_vm_dist:flag(start_epmd)];
        false -> [{[no_epmd], true}, {[dial_port], element(2, Listener)}]
    end.

%% The node dials the VM's socket, because the VM's host name may lead elsewhere, or nowhere yet.
-spec parent(listener()) -> hermod_sidecar_options:options().
parent(none) -> [{parent, node()} || is_alive()];
parent({Address, Port}) -> [{parent, lists:concat([node(), "/", inet:ntoa(hermod_vm_dist:reachable(Address)), "/", Port])}].

-spec is_on_loopback() -> boolean().
is_on_loopback() ->
    case inet:getaddr(hermod_vm_dist:host(), case carrier() of {Family, _} -> Family; other -> inet end) of
        {ok, {127, _, _, _}} -> true;
        Other -> Other =:= {ok, {0, 0, 0, 0, 0, 0, 0, 1}}
    end.
