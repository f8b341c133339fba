%% An Elixir task or agent that runs functions on request. It can stay inside a block of the library
%% `stateful' between two requests, so a test can interleave the steps of several blocks.
-module(recovery_actor).
-include("conformance.hrl").
-export([start/2, run/2, enter/1, leave/2, kill/1]).

%% Starts an actor from the calling process. It exits when the task supervisor does.
-spec start(recovery_plan:starter(), TaskSupervisor :: pid()) -> pid().
start(Starter, Supervisor) ->
    Main = fun() ->
        process_flag(trap_exit, true),
        monitor(process, Supervisor, [{tag, finished}]),
        serve()
    end,
    {ok, Pid} = start(Starter, Supervisor, Main),
    run(Pid, fun erlang:self/0).

start(task, _, Main) ->
    'Elixir.Task':start(Main);
start(linked_task, _, Main) ->
    maps:find(pid, 'Elixir.Task':async(Main));
start(supervised_task, Supervisor, Main) ->
    'Elixir.Task.Supervisor':start_child(Supervisor, Main, [{shutdown, brutal_kill}]);
start(agent, _, Main) ->
    {ok, Pid} = 'Elixir.Agent':start(fun() -> nil end),
    ok = 'Elixir.Agent':cast(Pid, fun(nil) -> Main() end),
    {ok, Pid}.

-spec run(pid(), fun(() -> Value)) -> Value.
run(Actor, Fun) -> request(Actor, {run, Fun}).

-spec enter(pid()) -> ok.
enter(Actor) -> request(Actor, enter).

-spec leave(pid(), return | raise) -> ok.
leave(Actor, How) -> request(Actor, {leave, How}).

-spec kill(pid()) -> ok.
kill(Actor) ->
    Ref = monitor(process, Actor),
    exit(Actor, kill),
    ?EXPECT({'DOWN', Ref, _, _, _}).

request(Actor, Request) ->
    Ref = monitor(process, Actor, [{alias, reply_demonitor}]),
    Actor ! {?MODULE, Ref, Request},
    receive
        {Ref, Reply} -> Reply;
        {'DOWN', Ref, _, _, Reason} -> error({actor_exited, Reason})
    after ?PATIENCE -> error({no_reply, process_info(Actor, current_stacktrace)})
    end.

serve() ->
    receive
        {?MODULE, From, {run, Fun}} ->
            From ! {From, Fun()},
            serve();
        {?MODULE, From, enter} ->
            Leaver = serve_in_block(From),
            Leaver ! {Leaver, ok},
            serve();
        {?MODULE, From, {leave, return}} -> From;
        {?MODULE, From, {leave, raise}} -> error({left, From});
        {finished, _, _, _, _} -> exit(shutdown)
    end.

%% Returns the alias of the request that has ended the block.
serve_in_block(From) ->
    Block = fun() ->
        From ! {From, ok},
        serve()
    end,
    try
        hermod:isolate(stateful:name(), [{timeout, infinity}], Block)
    catch
        error:{left, Leaver} -> Leaver
    end.
