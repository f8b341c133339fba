%% Stops that run out of time, and stops under load. stop_oracle_SUITE has the work that fits into the time.
%% The server is c_src/finisher.c. finish_at_stop_SUITE has the limits of a stop.
-module(stop_timeout_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(SLOW_MS, 300).
-define(SLOW_CASTS, 200).

all() -> [{group, stops} || target:kind() =:= hermod].

groups() ->
    [{stops, [parallel], [a_long_backlog_after_a_signal, a_long_backlog_under_a_parent, steps_end_with_the_time, a_rolling_restart_loses_nothing,
                          a_signal_starts_the_time, a_sleeping_handler_costs_no_terminate, a_sleeping_handler_costs_no_mail]}].

init_per_suite(Config) -> unruly:load_application(), Config.
end_per_suite(_) -> ok.

%% ---- the time

a_long_backlog_after_a_signal(_) -> places:vm(fun() -> a_long_backlog({daemon, signal}) end).

a_long_backlog_under_a_parent(_) -> places:vm(fun() -> [a_long_backlog(Place) || Place <- [{hm_main, parent_ends}, sidecar, worker]] end).

%% The casts would take a minute. Each is either handled or counted, and terminate runs.
a_long_backlog(Place) ->
    Host = #{server := Server} = start(Place, [short_time]),
    cast_rows(Server, ?SLOW_CASTS, ?SLOW_MS),
    #{journal := Journal, losses := Losses} = stop(Host),
    Dropped = lists:concat(["messages=", ?SLOW_CASTS + 1 - length(Journal), " "]),
    ?assertMatch({[_], _}, {[Line || Line <- Losses, string:find(Line, Dropped) =/= nomatch], Losses}).

%% The loop sees the signal only after four seconds. The server's own time would then last until twelve, and `docker stop' kills at ten.
a_signal_starts_the_time(_) ->
    places:vm(fun() ->
        Host = #{server := Server} = start({daemon, signal}, [{"FINISHER_ASKS", "1"}]),
        gen_server:cast(Server, {row, 0, 0, none}),
        gen_server:cast(Server, {row, 0, 4000, none}),
        cast_rows(Server, ?SLOW_CASTS, ?SLOW_MS),
        target:wait(fun() -> journal(Host) =/= [] end),
        #{journal := Journal} = stop(Host),
        ?assertMatch(Rows when Rows < 6000 div ?SLOW_MS, length(Journal))
    end).

%% A library's handler for SIGURG stays, because Go's runtime needs its own.
a_sleeping_handler_costs_no_terminate(_) ->
    places:vm(fun() ->
        [begin
             Host = #{server := Server} = start(Place, [short_time | Env]),
             gen_server:cast(Server, sleep),
             target:wait(fun() -> journal(Host) =/= [] end),
             ?assertMatch(#{journal := Journal}, stop(Host))
         end || {Place, Env, Journal} <- [{worker, [], ["sleep", "terminate"]}, {sidecar, [{"FINISHER_SIGURG", "1"}], ["sleep", "SIGURG", "terminate"]}]]
    end).

%% The last handler outlasts the time, and gets no signal.
a_sleeping_handler_costs_no_mail(_) ->
    places:vm(fun() ->
        Host = #{server := Server} = start(sidecar, [{work_ms, 6000}, {"FINISHER_SIGURG", "1"}]),
        gen_server:cast(Server, sleep),
        cast_rows(Server, 3, 0),
        gen_server:cast(Server, {row, 4, 2500, none}),
        target:wait(fun() -> journal(Host) =/= [] end),
        ?assertMatch(#{journal := ["sleep", "SIGURG", "1", "2", "3", "4", "terminate"], losses := []}, stop(Host))
    end).

cast_rows(Server, Count, Ms) -> [gen_server:cast(Server, {row, Number, Ms, <<0:800>>}) || Number <- lists:seq(1, Count)].
numbers(Count) -> [integer_to_list(Number) || Number <- lists:seq(1, Count)].

steps_end_with_the_time(_) ->
    places:vm(fun() ->
        Run = fun(Count) ->
            Host = #{server := Server} = start(sidecar, [short_time || Count < 0]),
            gen_server:cast(Server, {steps, Count, 50}),
            target:wait(fun() -> journal(Host) =/= [] end),
            stop(Host)
        end,
        #{journal := Whole, losses := []} = Run(10),
        ?assertEqual(numbers(10) ++ ["terminate"], Whole),
        #{journal := Cut, losses := Losses} = Run(-1),
        ?assertEqual("terminate", lists:last(Cut)),
        ?assertMatch([_], [Line || Line <- Losses, string:find(Line, "messages=1 ") =/= nomatch])
    end).

%% ---- under load

%% Callers choose a member for each request, while each of two sidecars stops and starts.
a_rolling_restart_loses_nothing(_) ->
    places:vm(fun() ->
        {ok, _} = pg:start_link(),
        Start = fun(Name) ->
            Count = length(pg:get_members(models)),
            Host = start({child, [{sidecar, Name}, {pg_join, "pg/models=finisher"}]}, []),
            target:wait(fun() -> length(pg:get_members(models)) > Count end),
            Host
        end,
        First = Start(a),
        Callers = [spawn_monitor(fun() -> call_members(0) end) || _ <- [1, 2, 3, 4]],
        Replace = fun(Name, Old) ->
            New = Start(Name),
            target:wait(fun() -> journal(New) =/= [] end),
            {stop(Old), New}
        end,
        {Stops, Last} = lists:mapfoldl(Replace, First, [b, a, b]),
        Casts = [begin Pid ! stop, ?EXPECT({'DOWN', Monitor, _, _, Result}, Result) end || {Pid, Monitor} <- Callers],
        ?assertEqual([], [Failure || Failure <- Casts, not is_integer(Failure)]),
        ?assertEqual(lists:sum(Casts), lists:sum([length(Journal) - 1 || #{journal := Journal} <- [stop(Last) | Stops]]))
    end).

call_members(Casts) ->
    receive stop -> exit(Casts) after 0 -> ok end,
    Choose = fun() -> Members = pg:get_members(models), lists:nth(rand:uniform(length(Members)), Members) end,
    gen_server:cast(Choose(), {row, Casts, 0, none}),
    done = gen_server:call(Choose(), {work, 5}, ?PATIENCE),
    call_members(Casts + 1).

%% ---- one stop

start(Place, Options) ->
    File = filename:join(target:log_dir(), target:unique("journal")),
    Env = [{"FINISHER_JOURNAL", File} | [Variable || Variable = {[_ | _], _} <- Options]],
    Ms = case lists:member(short_time, Options) of true -> 1000; false -> proplists:get_value(work_ms, Options, ?PATIENCE) end,
    {Node, Stop} = places:start(Place, #{load => target:fixture("finisher.so"), env => Env, servers => [finisher], work_ms => Ms}),
    ok = gen_server:call({finisher, Node}, ping, ?PATIENCE),
    #{server => {finisher, Node}, stop => Stop, journal => File}.

%% It fails unless terminate has run once, and last.
stop(Host = #{stop := Stop}) ->
    Log = Stop(),
    Journal = journal(Host),
    ?assertEqual(["terminate"], lists:dropwhile(fun(Entry) -> Entry =/= "terminate" end, Journal)),
    #{journal => Journal, losses => [Line || Line <- Log, re:run(Line, "unfinished|unsent|node.drain") =/= nomatch]}.

journal(#{journal := File}) ->
    {ok, Text} = file:read_file(File),
    string:lexemes(binary_to_list(Text), "\n").
