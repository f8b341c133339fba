%% @private
%% Calls that go from their caller straight to an idle worker, through shared memory (hermod_shm).
%%
%% The pool lists its workers in a table, and opens the channel of each idle one. If the answer is quick and has no handle
%% or pid of the worker, the caller checks it itself, and no other process learns of the call. Every other call is handed
%% over to the pool and the connection, and continues as if they had started it.
-module(hermod_direct).
-export([new/0, route/3, publish/2, call/2]).
-export_type([routes/0, route/0]).

-include("hermod_call.hrl").
-include("hermod_dist.hrl").

-record(route, {
    channel :: hermod_shm:channel(),
    connection = self() :: pid(),
    home = node() :: node(),              % the VM's name, as the worker knows it
    protocol :: hermod_protocol:protocol(),
    given :: hermod_given:given() | undefined
}).
-opaque route() :: #route{}.
-opaque routes() :: ets:table().          % {WorkerNumber | any, [route()]}

%% Creates the table of routes. Called by the pool.
-spec new() -> routes().
new() -> ets:new(?MODULE, [protected]).

%% Returns the route to a worker. Called by that worker's connection.
-spec route(hermod_shm:channel(), hermod_protocol:protocol(), hermod_given:given() | undefined) -> route().
route(Channel, Protocol, Given) ->
    #route{channel = Channel, protocol = Protocol, given = Given}.

%% Replaces the routes in the table. Callers try the workers in this order.
-spec publish([{WorkerNumber :: pos_integer(), route()}], routes()) -> ok.
publish(Workers, Routes) ->
    Entries = [{any, [Route || {_, Route} <- Workers]} | [{Number, [Route]} || {Number, Route} <- Workers]],
    ets:insert(Routes, Entries),
    _ = [ets:delete(Routes, Key) || {Key, _} <- ets:tab2list(Routes), not lists:keymember(Key, 1, Entries)],
    ok.

%% Tries to call a worker directly. After `pending', the answer arrives at the call's alias. After `busy', the call has not
%% started. A request with pids always gets `busy', because only the connection can encode it.
-spec call(hermod_children:child(), hermod_call:call()) -> hermod_call:answer() | pending | busy.
call(Child = #{routes := Routes}, Call = #call{worker = Number, request = {encoded, _}, gives = Keys}) ->
    call(try candidates(ets:lookup_element(Routes, Number, 2), Keys) catch error:badarg -> [] end, Child, Call);
call(_, _) ->
    busy.

call([Route = #route{channel = Channel, home = Home, protocol = Protocol} | Others], Child, Call = #call{request = {_, Request}}) when Home =:= node() ->
    case give(Call, Route) andalso hermod_shm:call(Channel, hermod_protocol:call_frame(Protocol, Call, Request), hermod_call:without_request(Call)) of
        {Payload, _} -> check(Payload, Child, Call, Route);
        pending -> pending;
        _ -> call(Others, Child, Call)
    end;
call(_, _, _) ->
    busy.

%% With several sandboxed workers, only the one that runs the call may be given the call's ids. So only workers that
%% already have these ids are candidates. Otherwise the pool chooses.
candidates(Routes = [_, _ | _], Keys = [_ | _]) -> [Route || Route = #route{given = Given} <- Routes, hermod_given:has_keys(Keys, Given)];
candidates(Routes, _) -> Routes.

%% Records the ids before the request is sent, because a thread of the worker may send to the caller as soon as it has the request.
give(_, #route{given = undefined}) ->
    true;
give(#call{gives = Keys}, #route{given = Given}) ->
    try hermod_given:add(Keys, Given) of ok -> true catch error:badarg -> false end. % the connection has exited

%% Checks a direct answer. It has no handle and no pid of the worker, because the NIF hands such answers over.
check(Payload, #{module := Module, guard := Guard}, #call{id = Id, function = Function, pool = Pool}, Route = #route{connection = Connection, given = Given}) ->
    try
        case hermod_guard:result(Id, Payload, Guard) of
            Signal = #signal{has_handles = false} -> {Given =:= undefined orelse hermod_sandbox:judge(Signal, Module, Given), Signal};
            _ -> malformed
        end
    of
        {{forbidden, _} = Why, _} -> break(Why, forbidden, Route);
        {_, #signal{payload = {ok, Outcome}}} -> {done, Outcome};
        {_, #signal{payload = {measured, Measured}}} -> {measured, Connection, Measured};
        {_, #signal{payload = {refused, Excess, _}}} -> hermod_connection:refuse(Connection, Function, Excess);
        malformed -> break(protocol_error, protocol_error, Route)
    catch
        error:badarg -> {error, case is_process_alive(Pool) of true -> disconnected; false -> stopped end} % the guard's or the sandbox's table is gone
    end.

break(Why, Reason, #route{connection = Connection}) ->
    hermod_connection:abandon(Connection, Why),
    {error, Reason}.
