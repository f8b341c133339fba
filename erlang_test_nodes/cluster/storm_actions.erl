%% What a storm does to one process of a daemon. It runs on the control node.
-module(storm_actions).
-include("conformance.hrl").
-export([apply_to/3]).

-define(HOLD_MS, 300).
%% More than the supervisor restarts without a pause.
-define(KILLS, 7).

%% An action misses if an earlier step has removed its process or its connection.
-spec apply_to(storm_plan:action(), node(), atom()) -> ok | {missed, term()}.
apply_to(Action, Node, Process) ->
    try act(Action, Node, Process) of
        _ -> ok
    catch _:Reason -> {missed, Reason}
    end.

-spec act(storm_plan:action(), node(), atom()) -> term().
act(kill, Node, Process) ->
    exit(find(Node, Process), kill);
act(kill_often, Node, Process) ->
    act(kill, Node, Process),
    [begin timer:sleep(10), apply_to(kill, Node, Process) end || _ <- lists:seq(2, ?KILLS)];
act(stop, Node, Process) ->
    gen_server:stop(find(Node, Process), normal, ?PATIENCE);
act(crash_link, Node, Process) ->
    Pid = find(Node, Process),
    Linked = spawn(fun() -> link(Pid), given:arrived(Pid, links, self()), exit(crash) end),
    given:gone(Linked);
act(suspend, Node, Process) ->
    Pid = find(Node, Process),
    hold(fun() -> sys:suspend(Pid, ?PATIENCE) end, fun() -> sys:resume(Pid, ?PATIENCE) end);
act(kill_suspended, Node, Process) ->
    Pid = find(Node, Process),
    hold(fun() -> sys:suspend(Pid, ?PATIENCE) end, fun() -> exit(Pid, kill), given:gone(Pid) end);
act(debug, Node, Process) ->
    Pid = find(Node, Process),
    hold(fun() -> [sys:Option(Pid, true, ?PATIENCE) || Option <- [trace, log, statistics]] end,
         fun() -> sys:get_status(Pid, ?PATIENCE), sys:no_debug(Pid, ?PATIENCE) end);
act(terminate_child, Node, Process) ->
    hold(fun() -> given:call({hermod_sup, Node}, {terminate_child, Process}) end,
         fun() -> restart_child(Node, Process) end);
act(take_name, Node, Process) ->
    Body = io_lib:format("catch unregister(~w), catch register(~w, self())", [Process, Process]),
    erpc:call(Node, given:shell_fun(Body), ?PATIENCE).

%% A request may have had its effect although the call has failed, so it is always undone.
-spec hold(fun(() -> term()), fun(() -> term())) -> term().
hold(Do, Undo) ->
    try Do() after
        timer:sleep(?HOLD_MS),
        target:wait(fun() -> is_undone(Undo) end)
    end.

-spec is_undone(fun(() -> term())) -> boolean().
is_undone(Undo) ->
    try Undo() of
        Result -> Result =/= try_again
    catch
        exit:{{nodedown, _}, _} -> false;
        exit:{noconnection, _} -> false;
        exit:_ -> true % the process has exited
    end.

%% Another step may have killed the supervisor.
-spec restart_child(node(), atom()) -> term().
restart_child(Node, Process) ->
    try given:call({hermod_sup, Node}, {restart_child, Process})
    catch exit:_ -> try_again
    end.

-spec find(node(), atom()) -> pid().
find(Node, Process) ->
    Run = fun(Function, Args) -> erpc:call(Node, erlang, Function, Args, ?PATIENCE) end,
    case Run(whereis, [Process]) of
        undefined ->
            hd([Pid || Pid <- Run(processes, []),
                       {dictionary, Dictionary} <- [Run(process_info, [Pid, dictionary])],
                       {'$initial_call', {Module, _, _}} <- Dictionary, Module =:= Process]);
        Pid ->
            Pid
    end.
