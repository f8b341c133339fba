%% Long work on Hermod's threads learns when nobody waits for it any more (hm_work_is_wanted), however it was requested and however its caller
%% went away. A BEAM has no equivalent. The work is in support/c_src/subject/toil.c.
-module(thread_pool_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

all() -> [callers_killed, callers_out_of_time, node_killed, node_disconnects, nobody_waits_for_a_cast, others_go_on].

init_per_suite(C) ->
    case target:kind() of
        hermod ->
            All = given:nodes(C),
            N = given:target(All),
            ?ON(given:peer(All), ok = given:call(N, {tasks, tasks})),
            All;
        beam -> {skip, "not what a BEAM has"}
    end.
end_per_suite(C) -> given:no_nodes(C).

%% ---- on a peer

toils(N) -> erpc:call(N, callable, toils, []).

%% The ways to ask for work and to wait for it.
ways() ->
    [fun(N, T) -> erpc:call(N, callable, toil, [], T) end,
     fun(N, T) -> {badrpc, timeout} = rpc:call(N, callable, toil, [], T) end,
     fun(N, T) -> {badrpc, timeout} = rpc:block_call(N, callable, toil, [], T) end,
     fun(N, T) -> 'Elixir.Task':await('Elixir.Task.Supervisor':async({tasks, N}, callable, toil, []), T) end,
     fun(N, T) -> 'Elixir.Task':await('Elixir.Task.Supervisor':async_nolink({tasks, N}, callable, toil, []), T) end,
     fun(N, T) -> gen_server:call({subject, N}, toil, T) end,
     fun(N, T) -> timeout = gen_server:receive_response(gen_server:send_request({subject, N}, toil), T) end,
     fun(N, T) -> {[], [N]} = gen_server:multi_call([N], subject, toil, T) end].

%% Starts the work, removes the process that waits for it, and checks that the work stops.
each_way(N, Leave) ->
    [begin
        {Begun, Unwanted, Rested} = toils(N),
        Pid = spawn(fun() -> Ask(N, infinity) end),
        target:wait(fun() -> {Begun + 1, Unwanted, Rested} =:= toils(N) end),
        Leave(Pid),
        target:wait(fun() -> {Begun + 1, Unwanted + 1, Rested} =:= toils(N) end)
     end || Ask <- ways()],
    ok.

%% ---- cases

callers_killed(C) ->
    N = given:target(C),
    ?ON(given:peer(C), each_way(N, fun(Pid) -> exit(Pid, kill) end)).

%% The caller goes on, and has no late answer in its mailbox.
callers_out_of_time(C) ->
    N = given:target(C),
    ?ON(given:peer(C), [begin
        {Begun, Unwanted, Rested} = toils(N),
        Callers = [spawn_monitor(fun() ->
            catch Ask(N, 2000), % the work has to begin within this time
            target:wait(fun() -> {Begun + 4, Unwanted + 4, Rested} =:= toils(N) end),
            exit({still_here, given:mailbox()})
        end) || Ask <- Ways],
        [?EXPECT({'DOWN', Ref, _, _, {still_here, []}}) || {_, Ref} <- Callers]
     end || Ways <- tuple_to_list(lists:split(4, ways()))]). % no more at once than there are threads

node_killed(C) -> lost_with(C, fun target:kill/1).

node_disconnects(C) ->
    N = given:target(C),
    lost_with(C, fun(Peer) -> ?ON(Peer, true = erlang:disconnect_node(N)) end).

lost_with(C, Lose) ->
    N = given:target(C),
    Witness = given:peer(C),
    %% A member of global would report the loss, and the other peer would drop the target too.
    Other = target:start_peer(#{args => ["-connect_all", "false"]}),
    {Begun, Unwanted, Rested} = ?ON(Witness, toils(N)),
    %% No more than there are threads.
    Ways = [lists:nth(I, ways()) || I <- [1, 5, 6, 8]],
    ?ON(Other, [spawn(fun() -> Ask(N, infinity) end) || Ask <- Ways]),
    ?ON(Witness, target:wait(fun() -> {Begun + 4, Unwanted, Rested} =:= toils(N) end)),
    Lose(Other),
    ?ON(Witness, target:wait(fun() -> {Begun + 4, Unwanted + 4, Rested} =:= toils(N) end)),
    target:stop(Other).

%% Nobody waits for a cast, so its work is never cancelled.
nobody_waits_for_a_cast(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        {Begun, Unwanted, Rested} = toils(N),
        {_, Ref} = spawn_monitor(fun() -> ok = erpc:cast(N, callable, toil, []), {_, _} = spawn_monitor(N, callable, toil, []) end),
        ?EXPECT({'DOWN', Ref, _, _, normal}),
        target:wait(fun() -> {Begun + 2, Unwanted, Rested} =:= toils(N) end),
        ok = erpc:call(N, callable, rest, []),
        target:wait(fun() -> {Begun + 2, Unwanted, Rested + 2} =:= toils(N) end),
        Pid = spawn(N, callable, toil, []),
        target:wait(fun() -> {Begun + 3, Unwanted, Rested + 2} =:= toils(N) end),
        exit(Pid, kill),
        target:wait(fun() -> {Begun + 3, Unwanted + 1, Rested + 2} =:= toils(N) end)
    end).

%% A caller that still waits gets its answer, even when other callers on its node and of its server have gone.
others_go_on(C) ->
    N = given:target(C),
    ?ON(given:peer(C), begin
        {Begun, Unwanted, Rested} = toils(N),
        Goes = [spawn(fun() -> gen_server:call({subject, N}, toil, infinity) end), spawn(fun() -> erpc:call(N, callable, toil, []) end)],
        Me = self(),
        spawn_link(fun() -> Me ! {server, gen_server:call({subject, N}, toil, infinity)} end),
        spawn_link(fun() -> Me ! {function, erpc:call(N, callable, toil, [])} end),
        target:wait(fun() -> {Begun + 4, Unwanted, Rested} =:= toils(N) end),
        [exit(P, kill) || P <- Goes],
        target:wait(fun() -> {Begun + 4, Unwanted + 2, Rested} =:= toils(N) end),
        ok = erpc:call(N, callable, rest, []),
        ?EXPECT({server, tired}),
        ?EXPECT({function, tired})
    end).
