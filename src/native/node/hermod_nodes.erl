%% @private
%% Keeps a link (hermod_node_link) to each node of a child, and tells callers which links to use.
%% With the option `node', this process is the child. A sidecar starts one for its node.
%%
%% Callers read the links from a table. They ask this process only when no node is ready. Each node is
%%
%%   connecting   until its link has opened a session
%%   open         while its link runs `after_start', and then serves
%%   no_session   if it is the only node, and can only be called with `erpc', as a node of 0.14
%%   paused       until the next attempt
-module(hermod_nodes).
-behaviour(gen_server).

-export([start_link/1, await_set_up/2, find/1, is_running/1, serves/1, is_plain/3, choose/2, await/2, info/1]).
-export([init/1, handle_call/3, handle_cast/2, handle_info/2, terminate/2]).
-export_type([plan/0]).

-type plan() :: #{name := atom(), module := module(), timeout := timeout(), nodes => [node()],
                  after_start := {module(), atom(), [term()]} | undefined,
                  load := [file:filename()], is_sidecar => boolean()}.
-type route() :: hermod_node_call:route().
-type link() :: hermod_node_link:link().
-type ending() :: hermod_node_link:ending().

-record(peer, {
    status :: {connecting, pid()} | {open, link()} | no_session | {paused, Timer :: reference()},
    pause_ms :: pos_integer(), % before the next attempt
    ending :: ending() | undefined, % of the last attempt, until one succeeds
    logged :: ending() | undefined
}).

-record(state, {
    plan :: plan(),
    table :: ets:table(), % {links, [link()] | {no_session, node()}}, {has_module, boolean()}, and {{Function, Arity}} of plain_functions/1
    peers = #{} :: #{node() => #peer{}},
    waiting = #{} :: #{Alias :: reference() => {Wanted :: [node()], Untried :: [node()]}}
}).

-define(FIRST_PAUSE_MS, 200).
-define(MAX_PAUSE_MS, 5000).
-define(MAX_SET_UP_PAUSE_MS, 60000). % a set-up may be slow, and may crash its node

-spec start_link(plan()) -> gen_server:start_ret().
start_link(Plan) -> gen_server:start_link(?MODULE, Plan, []).

%% For a sidecar's start. Returns how its first attempt has ended.
-spec await_set_up(pid(), timeout()) -> ok | {error, ending() | timeout}.
await_set_up(Pid, Timeout) ->
    case ask(Pid, any, hermod_deadline:new(Timeout)) of
        {down, _} -> {error, noconnection};
        timeout -> {error, timeout};
        Result -> Result
    end.

%% ---- in a caller

%% The registry removes a route only some time after its child has exited.
-spec find(hermod:child()) -> route() | undefined.
find(Name) ->
    Route = hermod_registry:find({?MODULE, Name}),
    case Route =/= undefined andalso is_running(Route) of
        true -> Route;
        false -> undefined
    end.

-spec is_running(route()) -> boolean().
is_running(#{owner := Owner}) -> is_process_alive(Owner).

%% Returns false if the call's option `node' names no node of a running child.
-spec serves(route()) -> boolean().
serves(Route = #{node := Node}) -> lists:member(Node, maps:get(nodes, Route, []));
serves(#{}) -> true.

-spec is_plain(route(), Function :: atom(), arity()) -> boolean().
is_plain(#{table := Table}, Function, Arity) ->
    try ets:member(Table, {Function, Arity}) catch error:badarg -> false end.

%% Returns the links that may take a call, the best first. Ids are the links of its handles.
%% `set_up' means that the caller works for this link's `after_start'.
-spec choose(route(), Ids :: [pos_integer()]) ->
          {ok, [link(), ...]} | {set_up, link()} | {no_session, node()} | none
          | {error, stale_handle | different_workers}.
choose(Route, Ids) ->
    case {links(Route), Ids} of
        {{no_session, _} = Fallback, []} -> Fallback;
        {{no_session, _}, _} -> {error, stale_handle};
        {Links, []} -> least_loaded([Link || Link <- Links, is_wanted(Link, Route)], Route);
        {Links, _} -> owner_of_handles(Ids, Links, Route)
    end.

-spec links(route()) -> [link()] | {no_session, node()}.
links(#{table := Table}) ->
    try ets:lookup_element(Table, links, 2) catch error:badarg -> [] end.

-spec is_wanted(link(), route()) -> boolean().
is_wanted(#{node := Node}, Route) -> maps:get(node, Route, Node) =:= Node.

-spec least_loaded([link()], route()) -> {ok, [link(), ...]} | {set_up, link()} | none.
least_loaded(Links, Route = #{turn := Turn}) ->
    case {own_set_up(Links, Route), with_state(ready, Links)} of
        {[Link], _} ->
            {set_up, Link};
        {[], []} ->
            none;
        {[], [Link]} ->
            {ok, [Link]};
        {[], Ready} -> % ties rotate
            {Earlier, Later} = lists:split(atomics:add_get(Turn, 1, 1) rem length(Ready), Ready),
            Loads = [{hermod_node_link:load(Link), Link} || Link <- Later ++ Earlier],
            {ok, [Link || {_, Link} <- lists:keysort(1, Loads)]}
    end.

-spec owner_of_handles([pos_integer()], [link()], route()) ->
          {ok, [link(), ...]} | {set_up, link()} | {error, stale_handle | different_workers}.
owner_of_handles(Ids, Links, Route) ->
    Owners = [Link || Link = #{id := Id} <- Links, lists:member(Id, Ids),
                      hermod_node_link:state(Link) =/= ending],
    case {length(Owners) =:= length(Ids), Owners, own_set_up(Owners, Route)} of
        {false, _, _} -> {error, stale_handle};
        {true, [_, _ | _], _} -> {error, different_workers};
        {true, _, [Link]} -> {set_up, Link};
        {true, [Link], []} ->
            case is_wanted(Link, Route) of
                true -> {ok, Owners};
                false -> {error, different_workers}
            end
    end.

%% The processes that `after_start' starts work for it too.
-spec own_set_up([link()], route()) -> [link()].
own_set_up(_, #{has_set_up := false}) ->
    [];
own_set_up(Links, _) ->
    case with_state(starting, Links) of
        [] -> [];
        Starting -> hermod_lineage:first(fun(Pid) -> [Link || Link = #{pid := Own} <- Starting, Own =:= Pid] end)
    end.

-spec with_state(starting | ready, [link()]) -> [link()].
with_state(State, Links) -> [Link || Link <- Links, hermod_node_link:state(Link) =:= State].

%% Starts or joins an attempt at each node that the call may use. Returns `ok' when one is ready.
-spec await(route(), hermod_deadline:deadline()) -> ok | {error, hermod:reason()}.
await(Route = #{owner := Owner, is_sidecar := IsSidecar}, Deadline) ->
    case ask(Owner, maps:get(node, Route, any), Deadline) of
        ok -> ok;
        timeout -> {error, busy};
        {error, {after_start, _}} -> {error, load_failed};
        {error, _} when not IsSidecar -> {error, disconnected};
        _ -> {error, not_started}
    end.

-spec ask(pid(), node() | any, hermod_deadline:deadline()) -> ok | {error, ending()} | timeout | {down, term()}.
ask(Owner, Wanted, Deadline) ->
    Alias = hermod_children:request(Owner, ?MODULE, {await, Wanted}),
    Result = hermod_children:await(Alias, Deadline),
    _ = Result =:= timeout andalso gen_server:cast(Owner, {forget, Alias}),
    Result.

%% Describes the connected nodes, for hermod:info/1.
-spec info(route()) -> [#{node := node(), ready := boolean()}].
info(Route = #{table := Table}) ->
    case links(Route) of
        {no_session, Node} ->
            [#{node => Node, ready => try ets:lookup_element(Table, has_module, 2) catch error:badarg -> false end}];
        Links ->
            [#{node => Node, ready => hermod_node_link:state(Link) =:= ready} || Link = #{node := Node} <- Links]
    end.

%% ---- the process

-spec init(plan()) -> {ok, #state{}} | {stop, already_started}.
init(Plan = #{name := Name, nodes := Nodes, load := Files, after_start := AfterStart}) ->
    process_flag(trap_exit, true),
    Table = ets:new(?MODULE, [{read_concurrency, true}]),
    ets:insert(Table, [{links, []} | [{Function} || Function <- plain_functions(Files)]]),
    Route = (maps:with([name, module, timeout, nodes], Plan))#{
        owner => self(), table => Table, turn => atomics:new(1, [{signed, false}]),
        number => hermod_children:remember(Name), has_telemetry => hermod_telemetry:is_wanted(),
        is_sidecar => maps:get(is_sidecar, Plan, false), has_set_up => AfterStart =/= undefined},
    case hermod_registry:add({?MODULE, Name}, Route) of
        true ->
            Peers = [{Node, #peer{status = connect(Node, Plan), pause_ms = ?FIRST_PAUSE_MS}} || Node <- Nodes],
            {ok, #state{plan = Plan, table = Table, peers = maps:from_list(Peers)}};
        false ->
            {stop, already_started}
    end.

%% Returns the functions whose callers need not look for handles. A sidecar's library can change between its starts.
-spec plain_functions([file:filename()]) -> [{atom(), arity()}].
plain_functions(Files) ->
    case hermod_signature:read(Files) of
        {ok, Api} -> hermod_signature:without_handles(Api);
        {error, _} -> []
    end.

-spec handle_call(term(), gen_server:from(), #state{}) -> {reply, term(), #state{}}.
handle_call({hermod_node_link, _, {opened, Link = #{node := Node}}}, _, State) ->
    {reply, ok, update(Node, (peer(Node, State))#peer{status = {open, Link}}, State)};
handle_call(_, _, State) ->
    {reply, {error, unknown_call}, State}.

-spec handle_cast(term(), #state{}) -> {noreply, #state{}}.
handle_cast({forget, Alias}, State = #state{waiting = Waiting}) ->
    {noreply, State#state{waiting = maps:remove(Alias, Waiting)}};
handle_cast(_, State) ->
    {noreply, State}.

-spec handle_info(term(), #state{}) -> {noreply, #state{}}.
handle_info({?MODULE, {{await, Wanted}, Alias}}, State = #state{peers = Peers}) ->
    Nodes = [Node || Node <- maps:keys(Peers), Wanted =:= any orelse Wanted =:= Node],
    {noreply, add_waiter(Alias, Nodes, lists:foldl(fun hurry/2, State, Nodes))};
handle_info({hermod_node_link, Pid, ready}, State) ->
    {noreply, lists:foldl(fun serve/2, State, node_of(Pid, State))};
handle_info({hermod_node_link, Pid, stopping}, State) ->
    {noreply, lists:foldl(fun(Node, Acc) -> pause(Node, stopping, Acc) end, State, node_of(Pid, State))};
handle_info({'EXIT', Pid, Reason}, State) ->
    Ending = case Reason of {shutdown, Why} -> Why; _ -> noconnection end,
    {noreply, lists:foldl(fun(Node, Acc) -> on_ending(Node, Ending, Acc) end, State, node_of(Pid, State))};
handle_info({nodedown, Node}, State = #state{peers = Peers}) when (map_get(Node, Peers))#peer.status =:= no_session ->
    {noreply, pause(Node, noconnection, State)};
handle_info({timeout, Timer, Node}, State = #state{peers = Peers}) when (map_get(Node, Peers))#peer.status =:= {paused, Timer} ->
    {noreply, attempt(Node, State)};
handle_info(_, State) ->
    {noreply, State}.

-spec terminate(term(), #state{}) -> ok.
terminate(_, #state{peers = Peers}) ->
    _ = [exit(Pid, shutdown) || #peer{status = {connecting, Pid}} <- maps:values(Peers)],
    _ = [hermod_node_link:finish(Link) || #peer{status = {open, Link}} <- maps:values(Peers)],
    ok.

%% ---- the nodes

-spec peer(node(), #state{}) -> #peer{}.
peer(Node, #state{peers = Peers}) -> map_get(Node, Peers).

%% A link that only finishes its calls has no node any more.
-spec node_of(Link :: pid(), #state{}) -> [node()].
node_of(Pid, #state{peers = Peers}) ->
    [Node || {Node, #peer{status = Status}} <- maps:to_list(Peers),
             case Status of {open, #{pid := Own}} -> Own =:= Pid; _ -> Status =:= {connecting, Pid} end].

-spec update(node(), #peer{}, #state{}) -> #state{}.
update(Node, Peer = #peer{status = Status}, State = #state{table = Table, peers = Before}) ->
    Peers = Before#{Node := Peer},
    Links = [Link || {_, #peer{status = {open, Link}}} <- lists:keysort(1, maps:to_list(Peers))],
    ets:insert(Table, {links, if Status =:= no_session -> {no_session, Node}; true -> Links end}),
    State#state{peers = Peers}.

-spec connect(node(), plan()) -> {connecting, pid()}.
connect(Node, Plan) ->
    {ok, Pid} = hermod_node_link:start_link(Node, Plan),
    {connecting, Pid}.

-spec attempt(node(), #state{}) -> #state{}.
attempt(Node, State = #state{plan = Plan}) ->
    update(Node, (peer(Node, State))#peer{status = connect(Node, Plan)}, State).

%% A call needs this node. It cuts short any pause but that after a failed set-up.
-spec hurry(node(), #state{}) -> #state{}.
hurry(Node, State) ->
    case peer(Node, State) of
        #peer{status = {paused, _}, ending = {after_start, _}} ->
            State;
        #peer{status = {paused, Timer}} ->
            _ = erlang:cancel_timer(Timer),
            attempt(Node, State);
        #peer{status = {open, Link}} ->
            case hermod_node_link:state(Link) of
                ending -> hermod_node_link:finish(Link), attempt(Node, State);
                _ -> State
            end;
        _ ->
            State
    end.

-spec on_ending(node(), ending(), #state{}) -> #state{}.
on_ending(Node, {no_session, HasModule}, State = #state{plan = #{nodes := [_], after_start := undefined}}) ->
    ets:insert(State#state.table, {has_module, HasModule}),
    _ = Node =:= node() orelse monitor_node(Node, true),
    serve(Node, update(Node, (peer(Node, State))#peer{status = no_session}, State));
on_ending(Node, Ending, State) ->
    pause(Node, Ending, State).

-spec serve(node(), #state{}) -> #state{}.
serve(Node, State = #state{waiting = Waiting}) ->
    Peer = peer(Node, State),
    _ = Peer#peer.logged =/= undefined andalso log(info, "uses ~ts again", [Node], State),
    Served = [Alias || {Alias, {Wanted, _}} <- maps:to_list(Waiting), lists:member(Node, Wanted)],
    _ = [Alias ! {Alias, ok} || Alias <- Served],
    update(Node, #peer{status = Peer#peer.status, pause_ms = ?FIRST_PAUSE_MS},
           State#state{waiting = maps:without(Served, Waiting)}).

-spec pause(node(), ending(), #state{}) -> #state{}.
pause(Node, Ending, State) ->
    Peer = #peer{status = Status, pause_ms = Wanted} = peer(Node, State),
    _ = [hermod_node_link:finish(Link) || {open, Link} <- [Status]],
    Ms = min(Wanted, case Ending of {after_start, _} -> ?MAX_SET_UP_PAUSE_MS; _ -> ?MAX_PAUSE_MS end),
    Paused = Peer#peer{status = {paused, erlang:start_timer(Ms, self(), Node)}, pause_ms = 2 * Ms,
                       ending = Ending, logged = report(Node, Ending, Peer#peer.logged, State)},
    fail_waiters(Node, update(Node, Paused, State)).

%% ---- callers that wait for a node

-spec add_waiter(reference(), [node()], #state{}) -> #state{}.
add_waiter(Alias, Nodes, State = #state{waiting = Waiting}) ->
    Statuses = [{Node, (peer(Node, State))#peer.status} || Node <- Nodes],
    Untried = [Node || {Node, Status} <- Statuses, Status =:= no_session orelse element(1, Status) =/= paused],
    case {lists:any(fun({_, Status}) -> is_ready(Status) end, Statuses), Untried} of
        {true, _} -> Alias ! {Alias, ok}, State;
        {false, []} -> Alias ! {Alias, {error, failure(Nodes, State)}}, State;
        {false, _} -> State#state{waiting = Waiting#{Alias => {Nodes, Untried}}}
    end.

-spec is_ready(term()) -> boolean().
is_ready({open, Link}) -> hermod_node_link:state(Link) =:= ready;
is_ready(Status) -> Status =:= no_session.

-spec fail_waiters(node(), #state{}) -> #state{}.
fail_waiters(Node, State = #state{waiting = Waiting}) ->
    Keep = fun(Alias, {Wanted, [Last]}) when Last =:= Node -> Alias ! {Alias, {error, failure(Wanted, State)}}, false;
              (_, {Wanted, Untried}) -> {true, {Wanted, Untried -- [Node]}}
           end,
    State#state{waiting = maps:filtermap(Keep, Waiting)}.

%% A failed set-up says more than a node that is down.
-spec failure([node(), ...], #state{}) -> ending().
failure(Nodes, State) ->
    Endings = [(peer(Node, State))#peer.ending || Node <- Nodes],
    hd([Ending || {after_start, _} = Ending <- Endings] ++ Endings).

%% ---- the log

%% Logs each cause once, and returns the last one logged. A sidecar reports its own stops and crashes.
-spec report(node(), ending(), Logged :: ending() | undefined, #state{}) -> ending() | undefined.
report(_, Same, Same, _) ->
    Same;
report(Node, {after_start, Text} = Ending, _, State) ->
    log(error, "does not use ~ts, because after_start has failed: ~ts", [Node, Text], State),
    Ending;
report(Node, {no_session, _} = Ending, _, State = #state{plan = #{module := Module}}) ->
    log(warning, "does not use ~ts: that node has no typed functions in the module ~ts, forbids their calls, "
                 "or runs a Hermod before 0.15", [Node, Module], State),
    Ending;
report(Node, noconnection, _, State = #state{plan = Plan}) when not is_map_key(is_sidecar, Plan) ->
    log(warning, "cannot reach ~ts, and keeps trying", [Node], State),
    noconnection;
report(_, _, Logged, _) ->
    Logged.

-spec log(info | warning | error, string(), [term()], #state{}) -> ok.
log(Level, Format, Arguments, #state{plan = #{name := Name}}) ->
    logger:log(Level, "~ts " ++ Format, [hermod_text:label(Name) | Arguments], #{hermod => Name}).
