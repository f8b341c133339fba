%% @private
%% The pids, ports and references that the VM has given to one sandboxed worker. The worker may use no others.
%%
%% The table has a size limit. Above it, the older half is forgotten, except for the pids of live processes. From then
%% on, the pid of any exited process counts as given, since the worker can do nothing with it.
%% Pids of other nodes are counted apart, so that references don't displace them. So are handles, of which a
%% library may get a new one in each call. An id that the worker uses counts as new again.
-module(hermod_given).
-export([new/0, keys/1, add/2, has/2]).
-export_type([given/0, id/0, key/0]).

-opaque given() :: ets:table(). % {key(), When :: integer()}
-type id() :: pid() | port() | reference().
%% A reference is stored in encoded form, because the reference itself would keep its resource alive.
-opaque key() :: pid() | binary() | {handle, binary()}.

-define(KEPT, 50000).

%% Creates the table. Any process may use it while the calling process lives.
-spec new() -> given().
new() ->
    Given = ets:new(?MODULE, [public]),
    ets:insert(Given, {limit, 2 * ?KEPT}),
    Given.

%% Returns the keys of all pids, ports and references in the term.
-spec keys(term()) -> [key()].
keys(Term) ->
    %% This is a fold, because each exception inside lists:map/2 would walk its whole stack.
    Keys = lists:foldl(fun(Id, Found) -> [given_key(Id) | Found] end, [], hermod_terms:ids(Term)),
    lists:reverse(Keys).

given_key(Id) ->
    case is_reference(Id) andalso hermod_handles:is_handle(Id) of
        true -> {handle, key(Id)};
        false -> key(Id)
    end.

-spec add([key()], given()) -> ok.
add([Pid], Given) when is_pid(Pid), node(Pid) =:= node() -> % usually just the caller; a live pid is never forgotten, so its age does not matter
    _ = ets:member(Given, Pid) orelse insert([Pid], Given),
    ok;
add(Keys, Given) ->
    insert(Keys, Given).

insert(Keys, Given) ->
    ets:insert(Given, [{Key, erlang:unique_integer([monotonic])} || Key <- Keys]),
    _ = ets:info(Given, size) > ets:lookup_element(Given, limit, 2) andalso forget(Given),
    ok.

-spec has(id(), given()) -> boolean().
has(Id, Given) ->
    Key = key(Id),
    renew(Key, Given) orelse renew({handle, Key}, Given) orelse may_be_forgotten(Id, Given).

renew(Key, Given) -> ets:update_element(Given, Key, {2, erlang:unique_integer([monotonic])}).

may_be_forgotten(Id, Given) ->
    is_local_pid(Id) andalso ets:member(Given, has_forgotten) andalso not is_process_alive(Id).

key(Pid) when is_pid(Pid) -> Pid;
key(Id) -> hermod_home:key(Id).

is_local_pid(Id) -> is_pid(Id) andalso node(Id) =:= node().

forget(Given) ->
    ets:insert(Given, {has_forgotten, true}),
    Oldest = lists:keysort(2, [Entry || Entry = {Key, _} <- ets:tab2list(Given), not is_atom(Key)]),
    Groups = maps:values(maps:groups_from_list(fun group/1, Oldest)),
    _ = [ets:delete_object(Given, Entry) || Entry = {Key, _} <- lists:flatmap(fun surplus/1, Groups),
                                            not (is_local_pid(Key) andalso is_process_alive(Key))],
    ets:insert(Given, {limit, ets:info(Given, size) + ?KEPT}).

group({{handle, _}, _}) -> handles;
group({Pid, _}) when is_pid(Pid), node(Pid) =/= node() -> remote_pids;
group(_) -> others.

surplus(Oldest) -> lists:sublist(Oldest, max(0, length(Oldest) - ?KEPT)).
