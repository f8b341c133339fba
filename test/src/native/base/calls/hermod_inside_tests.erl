-module(hermod_inside_tests).
-include_lib("eunit/include/eunit.hrl").

-define(KEY, {1, 0, 1}).

%% The VM has to unfix a table before it reports the exit, to monitors and to links.
a_reported_exit_is_always_found_test_() ->
    {timeout, 120, {spawn, fun() ->
        process_flag(trap_exit, true),
        Inside = hermod_inside:new(),
        Living = enter(false, Inside),
        Deadline = hermod_deadline:new(1000),
        [find_killed(Report, false, Inside)
         || N <- lists:seq(1, 5000), N =< 10 orelse hermod_deadline:time_left(Deadline) > 0,
            Report <- [monitor, link]],
        exit(Living, kill)
    end}}.

a_caller_that_started_alone_is_found_test() ->
    find_killed(monitor, true, hermod_inside:new()).

a_caller_that_has_left_is_not_found_test() ->
    Inside = hermod_inside:new(),
    {_, Monitor} = spawn_monitor(fun() ->
        hermod_inside:enter(?KEY, false, Inside),
        hermod_inside:leave(false, Inside)
    end),
    receive {'DOWN', Monitor, _, _, normal} -> ok end,
    ?assertEqual([], hermod_inside:dead(Inside)).

find_killed(Report, IsAlone, Inside) ->
    Pid = enter(IsAlone, Inside),
    ?assertEqual([], hermod_inside:dead(Inside)),
    case Report of monitor -> monitor(process, Pid); link -> link(Pid) end,
    exit(Pid, kill),
    receive {'DOWN', _, _, Pid, _} -> ok; {'EXIT', Pid, _} -> ok end,
    ?assertEqual([{Pid, ?KEY}], hermod_inside:dead(Inside)),
    hermod_inside:forget(Pid, ?KEY, Inside).

enter(IsAlone, Inside) ->
    Test = self(),
    Pid = spawn(fun() ->
        hermod_inside:enter(?KEY, IsAlone, Inside),
        Test ! {inside, self()},
        timer:sleep(infinity)
    end),
    receive {inside, Pid} -> Pid end.
