%% @private
%% A call of a typed function on a Hermod node, which runs in its caller. It chooses a node, and
%% turns the answer into a result or an exception.
%%
%% A child's calls go through its links (hermod_nodes). A call whose option `node' names no node of
%% a running child is a plain `erpc' request, and so is a call to a node that offers no session.
-module(hermod_node_call).
-export([route/4, call/4, close/3]).
-export_type([route/0]).

-include("../hermod_dist.hrl").

%% `node' is the call's own option.
-type route() :: #{name := hermod:child(), module := module(), timeout := timeout(),
                   has_telemetry := boolean(), node => node(), atom() => term()}.
-type result() :: {ok, term()} | {error, hermod:reason()}.
-type link() :: hermod_node_link:link().

-record(call, {
    route :: route(),
    function :: atom(),
    arguments :: [term()],
    is_plain = true :: boolean(), % neither its arguments nor its result can hold a handle
    handles = [] :: [term()],
    wire :: [term()], % the arguments as they are sent, with each handle in the form that the node reads
    has_own_timeout :: boolean(),
    deadline :: hermod_deadline:deadline()
}).

%% Returns the route for a call that names its node. That needs no child. Without one, the timeout
%% comes from the options that the module would give its child.
-spec route(hermod:child(), module(), node(), [hermod:option()]) -> route().
route(Name, Module, Node, Options) ->
    case hermod_nodes:find(Name) of
        undefined ->
            Timeout = case hermod_children:find(Name) of
                #{timeout := OfWorkers} -> OfWorkers;
                undefined -> proplists:get_value(timeout, Options, hermod_options:default(timeout))
            end,
            #{name => Name, module => Module, node => Node, timeout => Timeout,
              has_telemetry => erlang:module_loaded(telemetry)};
        Route ->
            Route#{node => Node}
    end.

-spec call(route(), atom(), [term()], timeout() | default) -> result().
call(Route = #{has_telemetry := true, name := Name}, Function, Arguments, Timeout) ->
    Run = fun() -> {run(new(Route, Function, Arguments, Timeout)), undefined} end,
    hermod_telemetry:call(Name, Function, length(Arguments), Run);
call(Route, Function, Arguments, Timeout) ->
    run(new(Route, Function, Arguments, Timeout)).

%% Returns `later' if the node destroys the object after the timeout.
-spec close(route(), Handle :: term(), timeout() | default) -> result() | later.
close(Route, Handle, Timeout) ->
    Call = find_handles(new(Route, '$close', [Handle], Timeout)),
    case run(Call) of
        {error, timeout} ->
            later;
        {error, busy} ->
            _ = [hermod_node_link:cast(request(Call, Link), Link)
                 || {ok, [Link]} <- [hermod_nodes:choose(Route, [hermod_handles:worker(Handle)])]],
            later;
        {error, disconnected} -> % the objects end with their connection
            {error, stale_handle};
        Result ->
            Result
    end.

-spec new(route(), atom(), [term()], timeout() | default) -> #call{}.
new(Route = #{timeout := Default}, Function, Arguments, Timeout) ->
    #call{route = Route, function = Function, arguments = Arguments, wire = Arguments,
          has_own_timeout = Timeout =/= default,
          deadline = hermod_deadline:new(if Timeout =:= default -> Default; true -> Timeout end)}.

-spec run(#call{}) -> result().
run(Call = #call{route = Route}) ->
    case hermod_nodes:serves(Route) of
        true -> choose(find_handles(Call));
        false -> by_erpc(Call, map_get(node, Route))
    end.

%% Searching a large argument takes as long as sending it, so most functions skip that.
-spec find_handles(#call{}) -> #call{}.
find_handles(Call = #call{route = Route = #{number := Number}, arguments = Arguments}) ->
    case hermod_nodes:is_plain(Route, Call#call.function, length(Arguments)) of
        true ->
            Call;
        false ->
            {Wire, Handles} = lists:unzip([to_wire(Argument, Number) || Argument <- Arguments]),
            Call#call{is_plain = false, handles = lists:append(Handles), wire = Wire}
    end.

%% An argument without handles is not rebuilt.
-spec to_wire(term(), Child :: pos_integer()) -> {term(), Handles :: [term()]}.
to_wire(Argument, Number) ->
    case hermod_handles:among(Argument, Number) of
        [] -> {Argument, []};
        Handles -> {element(1, hermod_handles:to_wire(Argument, Number)), Handles}
    end.

%% ---- through a link

-spec choose(#call{}) -> result().
choose(Call = #call{route = Route, handles = Handles, deadline = Deadline}) ->
    case hermod_nodes:choose(Route, lists:usort(lists:map(fun hermod_handles:worker/1, Handles))) of
        {ok, Links} ->
            send(Call, Links, []);
        {set_up, Link} when Call#call.has_own_timeout ->
            send(Call, [Link], []);
        {set_up, Link} -> % a node cannot kill a function, so a timeout would only repeat the set-up
            send(Call#call{deadline = infinity}, [Link], []);
        {no_session, Node} ->
            by_erpc(Call, Node);
        none ->
            case hermod_nodes:await(Route, Deadline) of
                ok -> choose(Call);
                {error, Reason} -> without_link(Reason, Call)
            end;
        {error, Reason} ->
            fail(Reason, Route)
    end.

%% A call that names its node needs no child, so it goes on if the child exits before the call is sent.
-spec without_link(hermod:reason(), #call{}) -> result().
without_link(Reason, Call = #call{route = Route}) ->
    case Reason =:= not_started andalso is_map_key(node, Route) andalso not hermod_nodes:is_running(Route) of
        true -> by_erpc(Call, map_get(node, Route));
        false -> fail(Reason, Route)
    end.

%% A full connection may belong to a frozen node, so the call takes any other that has room.
-spec send(#call{}, Untried :: [link()], Full :: [link()]) -> result().
send(Call, [Link | Untried], Full) ->
    send(Call, Link, if_room, Untried, Full);
send(Call = #call{route = Route, deadline = Deadline}, [], Full) ->
    case hermod_node_request:await_room(Full, Deadline) of
        {ok, Link} -> send(Call, Link, has_waited, [], []);
        busy -> fail(busy, Route)
    end.

-spec send(#call{}, link(), hermod_node_link:turn(), Untried :: [link()], Full :: [link()]) -> result().
send(Call = #call{deadline = Deadline}, Link, Turn, Untried, Full) ->
    case hermod_node_request:run(request(Call, Link), Link, Turn, Deadline) of
        {unsent, full} -> send(Call, Untried, [Link | Full]);
        {unsent, ended} -> choose(Call);
        Answer -> result(Answer, Call, Link)
    end.

-spec request(#call{}, link()) -> hermod_node_link:request().
request(#call{route = #{module := Module}, function = Function, handles = Handles, wire = Wire}, #{handles := Table}) ->
    {hermod_handles:numbers(Handles, Table), Module, Function, Wire}.

%% The call's record is in use until here, which keeps the handles of its arguments alive.
-spec result(hermod_node_request:answer(), #call{}, link()) -> result().
result({return, Value}, #call{is_plain = true}, _) -> {ok, Value};
result({return, Value}, _, #{handles := Table}) -> {ok, import_echoes(Value, Table)};
result(Failure, Call, #{node := Node}) -> failure(Failure, Call, Node).

%% The link has imported new handles. A function may also return a `term' that it was given.
-spec import_echoes(term(), hermod_handles:table()) -> term().
import_echoes(Value, Table) ->
    case hermod_terms:any_id(fun(Id) -> node(Id) =:= ?HANDLE_NODE end, Value) of
        true -> try element(1, hermod_handles:from_wire(Value, Table)) catch error:badarg -> Value end;
        false -> Value
    end.

%% ---- without a link

-spec by_erpc(#call{}, node()) -> result().
by_erpc(Call, Node) when Node =:= node() -> % the VM's own generated function would answer
    failure({signal, noconnection}, Call, Node);
by_erpc(Call = #call{route = #{module := Module}, deadline = Deadline}, Node) ->
    Timeout = hermod_deadline:time_left(Deadline),
    try
        {ok, erpc:call(Node, Module, Call#call.function, Call#call.arguments, Timeout)}
    catch
        error:{erpc, timeout} -> failure(timeout, Call, Node);
        error:{erpc, Reason} -> failure({signal, Reason}, Call, Node);
        exit:{signal, Reason} -> failure({signal, Reason}, Call, Node);
        exit:{exception, Reason} -> exit(Reason);
        error:{exception, Reason, Stack} -> failure({error, Reason, Stack}, Call, Node)
    end.

%% ---- failures

-spec failure(hermod_node_request:answer(), #call{}, node()) -> {error, hermod:reason()}.
failure(timeout, _, Node) -> fail_on(timeout, Node);
failure({signal, noconnection}, _, Node) -> fail_on(disconnected, Node);
failure({signal, shutdown}, _, Node) -> fail_on(stopped, Node);
failure({signal, busy}, _, Node) -> fail_on(busy, Node);
failure({error, hermod_closed, _}, _, Node) -> fail_on(closed, Node);
failure({exit, Reason}, _, _) -> exit(Reason);
failure({throw, Value}, _, _) -> throw(Value);
failure({signal, system_limit}, #call{route = #{module := Module}} = Call, Node) ->
    Text = io_lib:format("~ts has refused the arguments: they exceed its --max-message or --max-depth, "
                         "or it has reached its --max-processes or has no memory", [Node]),
    hermod_failure:blame_limit(Text, Module, Call#call.function, Call#call.arguments);
failure({signal, Reason}, Call, _) ->
    raise(Reason, [], Call);
failure({error, undef, _}, Call = #call{route = #{module := Module}}, Node) ->
    Text = io_lib:format("~ts does not export this function in the module ~ts: it has other code, "
                         "or its --allow-rpc or --deny-rpc forbids the call", [Node, Module]),
    raise({hermod_badarg, unicode:characters_to_binary(Text)}, [], Call);
failure({error, Reason, Stack}, Call, _) ->
    raise(Reason, Stack, Call).

-spec raise(Reason :: term(), Stack :: term(), #call{}) -> no_return().
raise(Reason, Stack, #call{route = #{module := Module}, function = Function, arguments = Arguments}) ->
    hermod_failure:raise(Reason, Stack, Module, Function, Arguments).

%% The call has not left. The exception still names the node, if only one was possible.
-spec fail(hermod:reason(), route()) -> {error, hermod:reason()}.
fail(Reason, #{node := Node}) -> fail_on(Reason, Node);
fail(Reason, #{nodes := [Node]}) when Reason =/= not_started -> fail_on(Reason, Node);
fail(Reason, _) -> _ = hermod_crash:take(Reason), {error, Reason}.

-spec fail_on(hermod:reason(), node()) -> {error, hermod:reason()}.
fail_on(Reason, Node) ->
    hermod_crash:note_node(Reason, Node),
    {error, Reason}.
