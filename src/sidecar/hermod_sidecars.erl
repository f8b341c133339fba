%% @private
%% Finds the supervised nodes of this VM, for hermod:info/1, restart/1 and reload/1.
-module(hermod_sidecars).
-export([add/4, running/1, find/1, all/0, loading/1, info/1]).
-export_type([sidecar/0]).

-type sidecar() :: #{name := atom(), aliases := [atom()], pid := pid(), supervisor := pid() | undefined,
                    os_pid := non_neg_integer(), load := [file:filename()]}.

%% Adds the calling process, until it exits. The module of its typed functions is an alias.
-spec add(atom(), Aliases :: [atom()], OsPid :: non_neg_integer(), Loaded :: [file:filename()]) -> boolean().
add(Name, Aliases, OsPid, Loaded) ->
    Sidecar = #{name => Name, aliases => Aliases, pid => self(),
               supervisor => hd(hermod_supervisor:parent(self()) ++ [undefined]),
               os_pid => OsPid, load => [filename:absname(File) || File <- Loaded]},
    hermod_registry:add({?MODULE, Name}, Sidecar).

-spec running(atom()) -> sidecar() | undefined.
running(Name) ->
    hermod_registry:find({?MODULE, Name}).

%% It also finds a node whose planned restart is under way or has failed. Workers of the same name come first.
-spec find(hermod:child()) -> sidecar() | undefined.
find(Name) ->
    case is_atom(Name) andalso hermod_children:find(Name) of
        undefined -> hd([Sidecar || Sidecar = #{name := Own, aliases := Aliases} <- all(),
                                    lists:member(Name, [Own | Aliases])] ++ [undefined]);
        _ -> undefined
    end.

-spec loading(file:filename()) -> [sidecar()].
loading(File) ->
    [Sidecar || Sidecar = #{load := Files} <- all(), lists:member(File, Files)].

-spec all() -> [sidecar()].
all() ->
    Sidecars = hermod_registry:match({?MODULE, '_'}) ++ hermod_sidecar_restart:sidecars(),
    lists:uniq(fun(#{name := Name}) -> Name end, Sidecars).

%% Calls go straight to the node, so nobody counts them.
-spec info(sidecar()) -> hermod:info().
info(#{pid := Pid, os_pid := OsPid, aliases := Aliases}) ->
    Own = #{os_pid => OsPid, memory => hermod_system:resident_bytes(OsPid), ready => true},
    Typed = [typed_info(Route) || Alias <- Aliases, Route = #{} <- [hermod_nodes:find(Alias)]],
    Nodes = [lists:foldl(fun(More, Info) -> maps:merge(Info, More) end, Own, Typed) || is_process_alive(Pid)],
    #{waiting => 0, programs => Nodes, draining => [], isolated => []}.

%% Without `after_start', a call only has to wait for its link.
-spec typed_info(hermod_node_call:route()) -> #{node := node(), ready := boolean()}.
typed_info(Route = #{nodes := [Node], has_set_up := HasSetUp}) ->
    #{node => Node, ready => not HasSetUp orelse hermod_nodes:info(Route) =:= [#{node => Node, ready => true}]}.
