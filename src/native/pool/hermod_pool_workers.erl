%% @private
%% The table of a pool's workers. Each change of a worker's status also reaches its process, its
%% call sockets, its set-up and the names of its servers. Other modules decide about the changes.
-module(hermod_pool_workers).
-export([new/1, context/1, update_context/2, options/1, loaded/1, log/5, log_once/2]).
-export([lending/1, tell_lending/2, refuse/2, setup/1, set_setup/2, origin/1, set_origin/2]).
-export([find/2, exists/2, is_empty/1, with_status/2, pid/2, slot/2, status/2, describe/2]).
-export([progress/2, set_progress/3, set_os_pid/3, set_sandbox/3, set_server/4, set_updating/3]).
-export([add/4, connected/3, opened/2, ready/2, serve/2, drain/2, retire/2, retire_sockets/2]).
-export([kill/4, exited/3, forget/2, finish/1, cancel_calls/1, kill_all/1]).
-export_type([workers/0, id/0, slot/0]).

-type id() :: pos_integer().
-type slot() :: pos_integer() | block | template.
-type status() :: starting | connected | setting_up | ready | serving | retired | killed.

-record(worker, {
    pid :: pid(),
    slot :: slot(),
    progress = none :: hermod_setup:progress(), % what it has inherited from the template
    os_pid :: pos_integer() | undefined,
    sandbox :: hermod:sandbox_kind() | undefined,
    status = starting :: status(),
    servers = #{} :: #{atom() => pid()}
}).

-record(workers, {
    context :: hermod_pool:context(),
    table = #{} :: #{id() => #worker{}},
    lending :: hermod_lending:lending(),
    setup :: hermod_setup:setup(),
    origin :: hermod_origin:origin(),
    loaded = none :: hermod_protocol:loaded()
}).
-opaque workers() :: #workers{}.

-spec new(hermod_pool:context()) -> workers().
new(Context = #{options := Options, bindings := Bindings}) ->
    #workers{context = Context,
             lending = hermod_lending:new(Context),
             setup = hermod_setup:new(Options, Bindings),
             origin = hermod_origin:new(Options)}.

%% ---- what all workers share

-spec context(workers()) -> hermod_pool:context().
context(#workers{context = Context}) -> Context.

%% Only new workers get the changes.
-spec update_context(map(), workers()) -> workers().
update_context(Changes, Workers = #workers{context = Context}) ->
    Workers#workers{context = maps:merge(Context, Changes)}.

-spec options(workers()) -> hermod_options:options().
options(#workers{context = #{options := Options}}) -> Options.

-spec loaded(workers()) -> hermod_protocol:loaded().
loaded(#workers{loaded = Loaded}) -> Loaded.

-spec lending(workers()) -> hermod_lending:lending().
lending(#workers{lending = Lending}) -> Lending.

-spec tell_lending(hermod_lending:message(), workers()) -> workers().
tell_lending(Message, Workers = #workers{lending = Lending}) ->
    Workers#workers{lending = hermod_lending:handle(Message, Lending)}.

%% Fails the calls that wait for any worker, now and from now on. `keep' ends that.
%% A start that has failed in a recorded call is no reason to stop waiting.
-spec refuse(hermod:reason() | keep, workers()) -> workers().
refuse(Reason, Workers = #workers{lending = Lending}) ->
    case Reason =:= load_failed andalso hermod_setup:is_retrying(Workers#workers.setup) of
        true -> Workers;
        false -> Workers#workers{lending = hermod_lending:refuse(Reason, Lending)}
    end.

-spec setup(workers()) -> hermod_setup:setup().
setup(#workers{setup = Setup}) -> Setup.

-spec set_setup(hermod_setup:setup(), workers()) -> workers().
set_setup(Setup, Workers) -> Workers#workers{setup = Setup}.

-spec origin(workers()) -> hermod_origin:origin().
origin(#workers{origin = Origin}) -> Origin.

-spec set_origin(hermod_origin:origin(), workers()) -> workers().
set_origin(Origin, Workers) -> Workers#workers{origin = Origin}.

-spec log(warning | error, string(), [term()], id(), workers()) -> ok.
log(Level, Format, Arguments, Id, Workers = #workers{context = #{output := Output}}) ->
    case os_pid(Id, Workers) of
        undefined -> hermod_output:event(Output, 0, Level, Format, Arguments);
        OsPid -> hermod_output:event(Output, OsPid, Level, Format, Arguments)
    end.

-spec log_once(unicode:chardata(), workers()) -> ok.
log_once(Text, #workers{context = #{output := Output}}) ->
    hermod_output:write(Output, 0, {once, unicode:characters_to_binary(Text)}).

%% ---- the table

-spec find(pid() | port(), workers()) -> id() | undefined.
find(Pid, #workers{table = Table}) ->
    case [Id || {Id, Worker} <- maps:to_list(Table), Worker#worker.pid =:= Pid] of
        [Id] -> Id;
        [] -> undefined
    end.

-spec exists(id(), workers()) -> boolean().
exists(Id, #workers{table = Table}) -> is_map_key(Id, Table).

-spec is_empty(workers()) -> boolean().
is_empty(#workers{table = Table}) -> map_size(Table) =:= 0.

-spec with_status(status(), workers()) -> [id()].
with_status(Status, #workers{table = Table}) ->
    lists:sort([Id || {Id, Worker} <- maps:to_list(Table), Worker#worker.status =:= Status]).

-spec pid(id(), workers()) -> pid().
pid(Id, Workers) -> (worker(Id, Workers))#worker.pid.

-spec slot(id(), workers()) -> slot().
slot(Id, Workers) -> (worker(Id, Workers))#worker.slot.

-spec status(id(), workers()) -> status().
status(Id, Workers) -> (worker(Id, Workers))#worker.status.

-spec progress(id(), workers()) -> hermod_setup:progress().
progress(Id, Workers) -> (worker(Id, Workers))#worker.progress.

%% Returns the worker's entry for hermod:info/1, without its memory.
-spec describe(id() | undefined, workers()) -> map().
describe(Id, Workers = #workers{lending = Lending}) ->
    Description = hermod_lending:describe(Id, Lending),
    add_sandbox(Id, Description#{os_pid => os_pid(Id, Workers)}, Workers).

add_sandbox(Id, Description, #workers{table = Table}) ->
    case Table of
        #{Id := #worker{sandbox = Kind}} when Kind =/= undefined -> Description#{sandbox => Kind};
        #{} -> Description
    end.

os_pid(Id, #workers{table = Table}) ->
    case Table of
        #{Id := #worker{os_pid = OsPid}} -> OsPid;
        #{} -> undefined
    end.

-spec set_progress(id(), hermod_setup:progress(), workers()) -> workers().
set_progress(Id, Progress, Workers) ->
    Worker = worker(Id, Workers),
    store(Id, Worker#worker{progress = Progress}, Workers).

-spec set_os_pid(id(), pos_integer(), workers()) -> workers().
set_os_pid(Id, OsPid, Workers) ->
    Worker = worker(Id, Workers),
    store(Id, Worker#worker{os_pid = OsPid}, Workers).

-spec set_sandbox(id(), hermod:sandbox_kind(), workers()) -> workers().
set_sandbox(Id, Kind, Workers) ->
    Worker = worker(Id, Workers),
    store(Id, Worker#worker{sandbox = Kind}, Workers).

-spec set_server(id(), atom(), Proxy :: pid(), workers()) -> workers().
set_server(Id, Name, Proxy, Workers) ->
    Worker = #worker{pid = Pid, status = Status, servers = Servers} = worker(Id, Workers),
    hermod_server_names:unregister(maps:with([Name], Servers)),
    _ = [register_servers(#{Name => Proxy}, Pid) || Status =:= serving],
    store(Id, Worker#worker{servers = Servers#{Name => Proxy}}, Workers).

register_servers(Servers, Pid) ->
    case hermod_server_names:register(Servers) of
        ok ->
            ok;
        Taken ->
            hermod_worker:kill(Pid, Taken),
            error
    end.

set_status(Id, Status, Workers) ->
    Worker = worker(Id, Workers),
    store(Id, Worker#worker{status = Status}, Workers).

worker(Id, #workers{table = Table}) -> map_get(Id, Table).

store(Id, Worker, Workers = #workers{table = Table}) ->
    Workers#workers{table = Table#{Id => Worker}}.

%% ---- the life of a worker

-spec add(id(), pid(), slot(), workers()) -> workers().
add(Id, Pid, Slot, Workers) -> store(Id, #worker{pid = Pid, slot = Slot}, Workers).

-spec connected(id(), Event :: tuple(), workers()) -> workers().
connected(Id, {connected, Route, Listener, Servers, Loaded}, Workers) ->
    case worker(Id, Workers) of
        Worker = #worker{status = starting} ->
            publish(Loaded, Workers),
            Lending = hermod_lending:add(Route, Listener, Workers#workers.lending),
            Connected = Worker#worker{status = connected, servers = Servers},
            store(Id, Connected, Workers#workers{lending = Lending, loaded = Loaded});
        #worker{} ->
            Workers
    end.

%% The child is published before it serves, because the set-up makes calls.
publish(Loaded, #workers{context = Context = #{options := Options}}) ->
    case hermod_children:find(self()) of
        undefined -> hermod_children:publish(Context, hermod_protocol:of_options(Options), Loaded);
        _ -> ok
    end.

%% The worker's call sockets are open.
-spec opened(id(), workers()) -> workers().
opened(Id, Workers = #workers{setup = Setup}) ->
    Added = hermod_setup:add(Id, progress(Id, Workers), Setup),
    set_status(Id, setting_up, Workers#workers{setup = Added}).

-spec set_updating(id(), boolean(), workers()) -> workers().
set_updating(Id, IsUpdating, Workers = #workers{lending = Lending}) ->
    Workers#workers{lending = hermod_lending:set_updating(Id, IsUpdating, Lending)}.

%% The worker's first set-up is over. The worker of a slot gets no calls before serve/2.
-spec ready(id(), workers()) -> workers().
ready(Id, Workers = #workers{lending = Lending, setup = Setup}) ->
    Ready = set_status(Id, ready, Workers),
    case worker(Id, Workers) of
        #worker{slot = block} ->
            Ready#workers{lending = hermod_lending:isolate(Id, Lending)};
        #worker{slot = template, pid = Pid} ->
            Closed = end_calls(Id, stale_handle, Ready),
            hermod_worker:freeze(Pid),
            set_progress(Id, hermod_setup:progress(Id, Setup), Closed);
        #worker{} ->
            Ready
    end.

%% Kills the worker instead, if the name of one of its servers is taken.
-spec serve(id(), workers()) -> {ok, workers()} | error.
serve(Id, Workers = #workers{lending = Lending}) ->
    #worker{pid = Pid, servers = Servers} = worker(Id, Workers),
    case register_servers(Servers, Pid) of
        ok ->
            Serving = hermod_lending:serve(Id, Lending),
            {ok, set_status(Id, serving, Workers#workers{lending = Serving})};
        error ->
            error
    end.

-spec drain(id(), workers()) -> workers().
drain(Id, Workers = #workers{lending = Lending}) ->
    set_status(Id, retired, Workers#workers{lending = hermod_lending:drain(Id, Lending)}).

-spec retire(id(), workers()) -> workers().
retire(Id, Workers) ->
    case worker(Id, Workers) of
        #worker{status = starting, pid = Pid} -> hermod_worker:stop(Pid, replaced);
        #worker{servers = Servers} -> hermod_server_names:unregister(Servers)
    end,
    set_status(Id, retired, retire_sockets(Id, Workers)).

%% The worker gets no more calls, but keeps its status and the names of its servers.
-spec retire_sockets(id(), workers()) -> workers().
retire_sockets(Id, Workers = #workers{lending = Lending}) ->
    Workers#workers{lending = hermod_lending:retire(Id, Lending)}.

%% The worker's calls fail with Reason at once.
-spec kill(id(), hermod_worker:why(), hermod:reason(), workers()) -> workers().
kill(Id, Why, Reason, Workers = #workers{table = Table}) when is_map_key(Id, Table) ->
    hermod_worker:kill(pid(Id, Workers), Why),
    end_calls(Id, Reason, set_status(Id, killed, Workers));
kill(_, _, _, Workers) ->
    Workers.

%% The worker stays in the table until forget/2.
-spec exited(id(), ExitReason :: term(), workers()) -> workers().
exited(Id, Reason, Workers) ->
    #worker{servers = Servers} = worker(Id, Workers),
    hermod_server_names:unregister(Servers),
    {Errors, Setup} = hermod_setup:exited(Id, Reason, Workers#workers.setup),
    _ = [log(error, "~ts", [Error], Id, Workers) || Error <- Errors],
    end_calls(Id, hermod_ending:call_error(Reason), Workers#workers{setup = Setup}).

-spec forget(id(), workers()) -> workers().
forget(Id, Workers = #workers{table = Table}) -> Workers#workers{table = maps:remove(Id, Table)}.

end_calls(Id, Reason, Workers = #workers{lending = Lending, setup = Setup}) ->
    Removed = hermod_setup:remove(Id, Setup),
    Workers#workers{setup = Removed, lending = hermod_lending:ended(Id, Reason, Lending)}.

%% ---- the three steps of a pool's stop

%% Each worker stops as soon as no caller waits for it.
-spec finish(workers()) -> workers().
finish(Workers = #workers{table = Table, lending = Lending, setup = Setup}) ->
    Removed = lists:foldl(fun hermod_setup:remove/2, Setup, hermod_setup:workers(Setup)),
    All = maps:values(Table),
    _ = [hermod_worker:stop(Pid, stopped) || #worker{status = starting, pid = Pid} <- All],
    _ = [hermod_worker:kill(Pid, stopped) || #worker{slot = template, pid = Pid} <- All],
    Workers#workers{setup = Removed, lending = hermod_lending:finish(Lending)}.

-spec cancel_calls(workers()) -> workers().
cancel_calls(Workers = #workers{table = Table, lending = Lending}) ->
    Cancelled = hermod_lending:cancel_all(Lending),
    maps:foreach(fun(_, #worker{pid = Pid}) -> hermod_worker:stop(Pid, stopped) end, Table),
    Workers#workers{lending = Cancelled}.

-spec kill_all(workers()) -> ok.
kill_all(#workers{table = Table}) ->
    maps:foreach(fun(_, #worker{pid = Pid}) -> hermod_worker:kill(Pid, stopped) end, Table).
