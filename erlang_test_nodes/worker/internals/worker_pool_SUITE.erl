%% What a pool does while it starts and while it stops. The native code is support/c_src/unruly.
-module(worker_pool_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

all() ->
    case target:kind() of
        hermod -> [requests_wait_for_the_start, a_failed_start_returns_its_reason,
                   a_parents_exit_ends_the_start, a_parents_exit_lets_calls_finish,
                   a_second_stop_lets_calls_finish, a_stopped_child_leaves_no_term,
                   a_crash_keeps_the_count_of_atoms];
        beam -> []
    end.

init_per_suite(Config) ->
    unruly:load_application(),
    Config.
end_per_suite(_) -> ok.

end_per_testcase(_, _) -> unruly:stop().

start_game(Id) ->
    Library = target:fixture("stateful.so"),
    {ok, Pool} = hermod:start_link([{name, {global, {game, Id}}}, {load, Library},
                                    {start_timeout, ?PATIENCE}, {timeout, ?PATIENCE}]),
    unlink(Pool),
    Pool.

a_stopped_child_leaves_no_term(_) ->
    Play = fun(Id) ->
        Pool = start_game(Id),
        {ok, Document} = hermod:call(Pool, open, []),
        ok = gen_server:stop(Pool),
        Document
    end,
    Play(0),
    Before = [Key || {Key, _} <- persistent_term:get()],
    [Old, Other] = lists:map(Play, [1, 2]),
    ?assertEqual([], [Key || {Key, _} <- persistent_term:get()] -- Before),
    ?assertEqual({error, stale_handle}, hermod:close(Other)),
    Pool = start_game(1),
    ?assertEqual({error, stale_handle}, hermod:call(Pool, touch, [Old])),
    ?assertEqual({error, stale_handle}, hermod:close(Old)),
    ok = gen_server:stop(Pool).

a_crash_keeps_the_count_of_atoms(_) ->
    Count = fun() -> hermod_children:created({global, {game, 3}}) end,
    Killed = start_game(3),
    First = Count(),
    gen_server:stop(Killed, crash, ?PATIENCE),
    ok = gen_server:stop(begin Pool = start_game(3), ?assertEqual(First, Count()), Pool end),
    ?assertNotEqual(First, Count()).

%% Starts a pool under a parent that has a name. Returns while after_start waits for its result.
begin_start() ->
    Case = self(),
    Options = [{name, unruly}, {load, unruly:library()}, {start_timeout, ?PATIENCE},
               {shutdown, ?PATIENCE}, {after_start, {?MODULE, after_start, [Case]}}],
    Parent = spawn(fun() ->
        register(list_to_atom(pid_to_list(self())), self()),
        process_flag(trap_exit, true),
        Monitor = monitor(process, Case),
        Case ! {started, hermod:start_link(Options)},
        receive {'DOWN', Monitor, _, _, _} -> ok end
    end),
    ?EXPECT({after_start, Setup}, {Parent, whereis(unruly), Setup}).

after_start(Case) ->
    Case ! {after_start, self()},
    receive {return, Result} -> Result end.

requests_wait_for_the_start(_) ->
    {_, Pool, Setup} = begin_start(),
    Info = gen_server:send_request(Pool, info),
    Unknown = gen_server:send_request(Pool, unknown),
    ?assertMatch({starting, _}, sys:get_state(Pool, ?PATIENCE)),
    ?assertEqual([], given:mailbox()),
    Setup ! {return, ok},
    ?EXPECT({started, {ok, Pool}}, ok),
    {reply, #{programs := [#{ready := true}]}} = gen_server:receive_response(Info, ?PATIENCE),
    {reply, {error, unknown_call}} = gen_server:receive_response(Unknown, ?PATIENCE),
    ok = gen_server:stop(Pool).

a_failed_start_returns_its_reason(_) ->
    {_, _, Setup} = begin_start(),
    Setup ! {return, {error, no_licence}},
    ?assertMatch({error, {after_start, _}}, ?EXPECT({started, Result}, Result)),
    ?assertEqual(undefined, whereis(unruly)).

a_parents_exit_ends_the_start(_) ->
    {Parent, Pool, _} = begin_start(),
    Monitor = given:watch(Pool),
    exit(Parent, kill),
    ?assertEqual(killed, ?EXPECT({'DOWN', Monitor, _, _, Reason}, Reason)).

a_parents_exit_lets_calls_finish(_) ->
    ?assertEqual(killed, stop_during_call(fun(Parent, _) -> exit(Parent, kill) end)).

a_second_stop_lets_calls_finish(_) ->
    Stop = fun(_, Pool) ->
        ok = sys:terminate(Pool, normal, ?PATIENCE),
        ok = sys:terminate(Pool, shutdown, ?PATIENCE)
    end,
    ?assertEqual(normal, stop_during_call(Stop)).

%% Returns the pool's exit reason. The worker is paused, so that the call lasts into the stop.
stop_during_call(Stop) ->
    {Parent, Pool, Setup} = begin_start(),
    Setup ! {return, ok},
    ?EXPECT({started, {ok, Pool}}, ok),
    Monitor = monitor(process, Pool),
    OsPid = unruly:os_pid(),
    "" = os:cmd("kill -STOP " ++ integer_to_list(OsPid)),
    Case = self(),
    spawn_link(fun() -> Case ! {result, unruly:os_pid()} end),
    target:wait(fun is_busy/0),
    Stop(Parent, Pool),
    target:wait(fun() -> element(1, sys:get_state(Pool, ?PATIENCE)) =:= stopping end),
    "" = os:cmd("kill -CONT " ++ integer_to_list(OsPid)),
    ?assertEqual(OsPid, ?EXPECT({result, Result}, Result)),
    ?EXPECT({'DOWN', Monitor, _, _, Reason}, Reason).

is_busy() ->
    #{programs := [#{busy := IsBusy}]} = hermod:info(unruly),
    IsBusy.
