%% The recipes of docs/howto/serving.md, and the programs that a job starts. c_src/recipes.c includes the page's C blocks.
-module(serving_recipes_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

all() ->
    case target:kind() of
        hermod -> [{group, recipes}];
        beam -> []
    end.

groups() ->
    [{recipes, [parallel], [a_slow_load_is_alive_but_not_ready, a_deadline_ends_an_ordered_job, the_end_follows_the_stream,
                            a_member_is_replaced_without_a_failed_call, the_cookie_changes_node_by_node, programs_of_a_job_get_their_signals]}].

library() -> target:fixture("recipes.so").

start(Argument) -> start(Argument, #{}).
start(Argument, Options) ->
    Args = ["--load", library() ++ ":" ++ Argument | maps:get(args, Options, [])],
    target:start(hermod, Options#{subject => false, args => Args}).

call(#{node := Node}, Request) -> gen_server:call({model, Node}, Request, ?PATIENCE).

stop(Nodes) -> lists:foreach(fun target:stop/1, Nodes).

a_slow_load_is_alive_but_not_ready(_) ->
    Loaded = filename:join(target:log_dir(), "loaded"),
    T = #{node := Node} = start("slow:" ++ Loaded, #{args => ["--pg-join", "pg/models=model"]}),
    Peer = target:start_peer(),
    Ping = fun(Options) -> element(1, target:run(target:hermod(), ["ping", atom_to_list(Node), "--cookie", target:cookie() | Options])) end,
    Members = fun() -> ?ON(Peer, rpc:call(Node, pg, get_members, [models])) end,
    ?assertEqual({0, []}, {Ping([]), Members()}),
    ?assertNotEqual(0, Ping(["--process", "model"])),
    ok = file:write_file(Loaded, ""),
    target:wait(fun() -> length(Members()) =:= 1 end),
    ?assertEqual(0, Ping(["--process", "model"])),
    stop([Peer, T]).

%% The job has no other end, so the next one runs only if the deadline works.
a_deadline_ends_an_ordered_job(_) ->
    T = #{node := Node} = start("plain"),
    Peer = target:start_peer(),
    ?ON(Peer, begin
        ?assertExit({timeout, _}, gen_server:call({model, Node}, {infer, 300}, 100)),
        ok = call(T, ordered)
    end),
    stop([Peer, T]).

the_end_follows_the_stream(_) ->
    T = #{node := Node} = start("plain"),
    Peer = target:start_peer(),
    Frames = ?ON(Peer, begin
        ok = call(T, {stream, self(), 20000}),
        Received = (fun Next() -> case ?EXPECT(Message, Message) of end_of_stream -> []; Frame -> [Frame | Next()] end end)(),
        ok = gen_server:stop({model, Node}),
        Received
    end),
    ?assertEqual(lists:seq(1, 20000), Frames),
    stop([Peer, T]).

%% Quick calls leave the stopping node without work, and slow ones are under way at its end.
a_member_is_replaced_without_a_failed_call(_) ->
    Peer = #{node := Caller} = target:start_peer(#{args => ["-kernel", "start_pg", "true"]}),
    Member = fun() -> start("member", #{hidden => true, connect => [Caller], args => ["--pg-scope", "pg"]}) end,
    Replace = fun(Ms, Old) ->
        New = Member(),
        target:wait(fun() -> length(?ON(Peer, pg:get_members(models))) =:= 2 end),
        Callers = ?ON(Peer, [spawn(fun() -> call_members(Ms, Number, []) end) || Number <- [1, 2, 3]]),
        target:wait(fun() -> ?ON(Peer, lists:all(fun(Pid) -> length(results(Pid, go_on)) >= 2 end, Callers)) end),
        ?assertEqual(0, target:shutdown(Old)),
        ?assertEqual([ok], ?ON(Peer, lists:usort(lists:append([results(Pid, stop) || Pid <- Callers])))),
        New
    end,
    stop([lists:foldl(Replace, Member(), [0, 200]), Peer]).

call_members(Ms, Turn, Results) ->
    receive
        {results, From, Then} ->
            From ! {self(), Results},
            Then =:= stop orelse call_members(Ms, Turn, Results)
    after 0 ->
        Members = lists:sort(pg:get_members(models)),
        Result = catch gen_server:call(lists:nth(1 + Turn rem length(Members), Members), {work, Ms}, ?PATIENCE),
        call_members(Ms, Turn + 1, [Result | Results])
    end.

results(Caller, Then) ->
    Caller ! {results, self(), Then},
    ?EXPECT({Caller, Results}, Results).

the_cookie_changes_node_by_node(_) ->
    Peers = [#{node := First}, #{node := Second}] = given:parallel([fun target:start_peer/0, fun target:start_peer/0]),
    true = ?ON(hd(Peers), net_kernel:connect_node(Second)),
    Start = fun(Options) -> start("plain", Options#{connect => [First, Second]}) end,
    Everywhere = fun(Fun) -> [target:on(Peer, Fun) || Peer <- Peers] end,
    Answers = fun(T) -> target:wait(fun() -> Everywhere(fun() -> catch call(T, {work, 0}) end) =:= [ok, ok] end) end,
    Old = [Start(#{}), Start(#{})],
    lists:foreach(Answers, Old),
    Everywhere(fun() ->
        [erlang:set_cookie(Node, list_to_atom(target:cookie())) || #{node := Node} <- Old],
        erlang:set_cookie(new_cookie)
    end),
    Renew = fun(T = #{node := Node, name := Name}, Running) ->
        target:stop(T),
        target:wait(fun() -> not lists:keymember(Name, 1, target:epmd_names()) end),
        Everywhere(fun() -> erlang:set_cookie(Node, new_cookie) end),
        All = [Start(#{name => Name, cookie => "new_cookie"}) | Running -- [T]],
        lists:foreach(Answers, All),
        All
    end,
    New = [#{node := A}, #{node := B}] = lists:foldl(Renew, Old, Old),
    target:wait(fun() -> lists:sort([First, Second, B]) =:= lists:sort(?ON(hd(Peers), rpc:call(A, erlang, nodes, []))) end),
    stop(New ++ Peers).

%% The shell's `wait' needs SIGCHLD. llama.cpp waits in that way for gdb, after a failed assertion.
programs_of_a_job_get_their_signals(_) ->
    T = start("plain"),
    Peer = target:start_peer(),
    [begin
         ?assertEqual({0, true}, ?ON(Peer, call(T, {How, "sleep 0.1 & wait"}))),
         ?assertEqual({128 + 14, true}, ?ON(Peer, call(T, {How, "kill -ALRM $$; exit 1"})))
     end || How <- [fork, spawn]],
    stop([Peer, T]).
