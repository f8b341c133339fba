%% @private
%% A callback may make its nested call through a task or a server. Only the calling node can see
%% that. So its client reports who waits for whom, and the server keeps that for hermod_deadlock.
-module(hermod_cluster_waits).
-export([find/2, new/0, store/2, reader/2]).
-export_type([waits/0]).

-type waits() :: [{pid(), Awaited :: [pid()]}].

%% Runs on the calling node. Pausing are the owners of calls with callbacks, and of streams.
-spec find(Pausing :: [pid()], Owners :: [pid()]) -> waits().
find(Pausing, Owners) ->
    All = maps:from_list([{Owner, Owner} || Pausing =/= [], Owner <- Owners]),
    [{Pid, Awaited}
     || Pid <- lists:usort(Pausing),
        Awaited = [_ | _] <- [hermod_deadlock:awaited_by(Pid, maps:remove(Pid, All))]].

-spec new() -> ets:table().
new() -> ets:new(?MODULE, []).

-spec store(waits(), ets:table()) -> true.
store(Waits, Table) ->
    ets:delete_all_objects(Table),
    ets:insert(Table, Waits).

-spec reader(Owner :: pid(), ets:table()) -> fun(() -> [pid()]).
reader(Owner, Table) ->
    fun() -> try ets:lookup_element(Table, Owner, 2) catch error:badarg -> [] end end.
