%% @private
%% The pids, ports and references that the VM has given to one sandboxed worker. The worker may use no others.
%%
%% The table has a size limit. Above it, the older half is forgotten, except for the pids of live processes. From then
%% on, the pid of any exited process counts as given, since the worker can do nothing with it.
%% Pids of other nodes are counted apart, so that references don't displace them.
-module(hermod_given).
-export([new/0, keys/1, add/2, has/2]).
-export_type([given/0, id/0, key/0]).

-opaque given() :: ets:table(). % {key(), When :: integer()}
-type id() :: pid() | port() | reference().
%% A reference is stored in encoded form, because the reference itself would keep its resource alive.
-opaque key() :: pid() | binary().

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
    lists:map(fun key/1, hermod_terms:ids(Term)).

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
    ets:member(Given, key(Id)) orelse (is_local_pid(Id) andalso ets:member(Given, has_forgotten) andalso not is_process_alive(Id)).

key(Pid) when is_pid(Pid) -> Pid;
key(Id) -> hermod_home:key(Id).

is_local_pid(Id) -> is_pid(Id) andalso node(Id) =:= node().

forget(Given) ->
    ets:insert(Given, {has_forgotten, true}),
    Oldest = lists:keysort(2, [Entry || Entry = {Key, _} <- ets:tab2list(Given), not is_atom(Key)]),
    IsRemote = fun({Key, _}) -> is_pid(Key) andalso not is_local_pid(Key) end,
    {Remote, Others} = lists:partition(IsRemote, Oldest),
    _ = [ets:delete_object(Given, Entry) || Entry = {Key, _} <- surplus(Remote) ++ surplus(Others),
                                            not (is_local_pid(Key) andalso is_process_alive(Key))],
    ets:insert(Given, {limit, ets:info(Given, size) + ?KEPT}).

surplus(Oldest) -> lists:sublist(Oldest, max(0, length(Oldest) - ?KEPT)).
