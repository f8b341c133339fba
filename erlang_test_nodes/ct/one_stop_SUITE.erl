%% Every planned stop runs the same steps. Each case takes the same server through the same rows, in another place.
%% The server is c_src/stop/finisher.c. Its oracle is a GenServer that traps exits. finish_SUITE has the limits of a stop.
-module(one_stop_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(QUICK_MS, 3000). % a stop that waits for endless work takes at least this long, wherever that row runs
-define(SLOW_MS, 300).
-define(SLOW_CASTS, 200).

all() ->
    case target:kind() of
        beam -> [gen_server];
        hermod -> [{group, places}, steps_end_with_the_time, a_rolling_restart_loses_nothing]
    end.

groups() ->
    [{places, [parallel], [gen_server, daemon, daemon_with_a_parent, hm_main, hm_main_with_a_parent, sidecar, fixed_name, worker]}].

init_per_suite(Config) -> unruly:load_application(), Config.
end_per_suite(_) -> ok.

%% ---- the table

gen_server(_) -> run([gen_server], [accepted_work, a_burst]).
daemon(_) -> run([{daemon, signal}], rows()).
daemon_with_a_parent(_) -> run([{daemon, parent_and_signal}, {daemon, parent_ends}], rows()).
hm_main(_) -> run([{hm_main, signal}], rows()).
hm_main_with_a_parent(_) -> run([{hm_main, parent_and_signal}, {hm_main, parent_ends}], rows()).
sidecar(_) -> run([sidecar], rows()).
fixed_name(_) -> run([fixed_name], rows()).
worker(_) -> run([worker], rows()).

rows() -> [accepted_work, a_burst, endless_work, a_long_backlog].

run(Places, Rows) ->
    case is_tuple(hd(Places)) andalso not filelib:is_regular(hd(command(element(1, hd(Places))))) of
        true -> {skip, "it needs module_main, which `make beam' builds"};
        false -> supervised:vm(named(), fun() -> [row(Row, Place) || Place <- Places, Row <- Rows] end)
    end.

named() -> ["-sname", target:unique("app") ++ "@localhost"].

row(Row, Place) ->
    io:format("~p in ~p~n", [Row, Place]),
    ?MODULE:Row(Place).

%% ---- the rows

accepted_work(Place) ->
    Host = #{server := Server} = start(Place, []),
    Call = gen_server:send_request(Server, {work, 100}),
    gen_server:cast(Server, {jobs, 8, 10}),
    cast_rows(Server, 100, 1),
    #{journal := Journal, losses := Losses} = stop(Host),
    ?assertEqual({reply, done}, gen_server:receive_response(Call, ?PATIENCE)),
    ?assertEqual({numbers(100) ++ ["terminate"], []}, {Journal -- lists:duplicate(8, "job"), Losses}),
    ?assertEqual(109, length(Journal)).

%% The end of the burst is still in the VM's queue. A parent's end leaves only a second.
a_burst(Place) ->
    Host = #{server := Server} = start(Place, []),
    Count = case Place of {_, parent_ends} -> 1000; _ -> 10000 end,
    cast_rows(Server, Count, 0),
    #{journal := Journal, losses := Losses} = stop(Host),
    ?assertEqual({Count + 1, []}, {length(Journal), Losses}).

endless_work(Place) ->
    Host = #{server := Server} = start(Place, [{"FINISHER_WATCHES", "1"}]),
    gen_server:cast(Server, {stream, spawn(fun Read() -> receive _ -> Read() end end), -1}),
    ok = gen_server:call(Server, ping, ?PATIENCE),
    ?assertMatch(#{ms := Ms} when Ms < ?QUICK_MS, stop(Host)).

%% The casts would take a minute. Each is either handled or counted, and terminate runs.
a_long_backlog(Place) ->
    Host = #{server := Server} = start(Place, [short_time]),
    cast_rows(Server, ?SLOW_CASTS, ?SLOW_MS),
    #{journal := Journal, losses := Losses} = stop(Host),
    Dropped = lists:concat(["messages=", ?SLOW_CASTS + 1 - length(Journal), " "]),
    ?assertMatch({[_], _}, {[Line || Line <- Losses, string:find(Line, Dropped) =/= nomatch], Losses}).

cast_rows(Server, Count, Ms) -> [gen_server:cast(Server, {row, Number, Ms, <<0:800>>}) || Number <- lists:seq(1, Count)].
numbers(Count) -> [integer_to_list(Number) || Number <- lists:seq(1, Count)].

steps_end_with_the_time(_) ->
    supervised:vm(named(), fun() ->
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

%% Callers choose a member for each request, while each of two sidecars stops and starts.
a_rolling_restart_loses_nothing(_) ->
    supervised:vm(named(), fun() ->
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

%% ---- the places

library() -> supervised:fixture("finisher.so").

command(daemon) -> [target:hermod(), "start", "--load", library()];
command(hm_main) -> [filename:join(os:getenv("HERMOD_BUILD", "."), "module_main")].

start(Place, Options) ->
    File = filename:join(target:log_dir(), target:unique("journal")),
    Env = [{"FINISHER_JOURNAL", File} | [Variable || Variable = {_, _} <- Options]],
    Ms = case lists:member(short_time, Options) of true -> 1000; false -> ?PATIENCE end,
    Host = #{server := Server} = place(Place, Env, Ms),
    ok = gen_server:call(Server, ping, ?PATIENCE),
    Host#{journal => File}.

place(gen_server, [{_, File} | _], _) ->
    supervise(twin, #{id => twin, start => {gen_server, start_link, [{local, twin}, ?MODULE, {twin, File}, []]}, shutdown => ?PATIENCE});
place(sidecar, Env, Ms) ->
    place({child, [{sidecar, native}]}, Env, Ms);
place(fixed_name, Env, Ms) ->
    place({child, [{sname, target:unique("fixed") ++ "@localhost"}]}, Env, Ms);
place({child, Options = [Name | _]}, Env, Ms) ->
    Node = case Name of {sidecar, Own} -> hermod:sidecar(Own); {sname, Text} -> list_to_atom(Text) end,
    supervise({finisher, Node}, hermod:child_spec([{load, library()}, {env, Env}, {finish_timeout, Ms} | Options]));
place(worker, Env, Ms) ->
    Options = [{name, native}, {load, library()}, {servers, [finisher]}, {env, Env}, {shutdown, 5 * Ms}, {start_timeout, ?PATIENCE}],
    supervise(finisher, hermod:child_spec(Options));
place({Program, How}, Env, _) ->
    Name = target:unique("finisher") ++ "@localhost",
    [Path | Words] = command(Program) ++ ["--sname", Name, "--cookie", target:cookie() | ["--with-parent" || How =/= signal]],
    Log = filename:join(target:log_dir(), target:unique("log")),
    Port = open_port({spawn_executable, "/bin/sh"}, [{args, ["-c", "exec \"$@\" 2>\"$0\"", Log, Path | Words]},
                                                    {env, [{"TEST_MODULE", library()} | Env]}, {line, 1000}]),
    {os_pid, OsPid} = erlang:port_info(Port, os_pid),
    ?EXPECT({Port, {data, _}}),
    Shell = open_port({spawn, lists:concat(["sh -c 'read go && kill -TERM ", OsPid, "'"])}, []), % it is quicker than a new one
    Stop = fun() ->
        case How of parent_ends -> port_close(Port), port_close(Shell); _ -> port_command(Shell, "\n") end,
        target:wait(fun() -> not unruly:runs(OsPid) end),
        lines(Log)
    end,
    #{server => {finisher, list_to_atom(Name)}, stop => Stop}.

supervise(Server, Child) ->
    {ok, Top} = supervisor:start_link(?MODULE, {supervisor, Child}),
    #{server => Server, stop => fun() -> ok = gen_server:stop(Top), supervised:warnings() end}.

%% It fails unless terminate has run once, and last.
stop(Host = #{stop := Stop}) ->
    {Ms, Log} = target:ms(Stop),
    Journal = journal(Host),
    ?assertEqual(["terminate"], lists:dropwhile(fun(Entry) -> Entry =/= "terminate" end, Journal)),
    #{journal => Journal, ms => Ms, losses => [Line || Line <- Log, re:run(Line, "unfinished|unsent|node.drain") =/= nomatch]}.

journal(#{journal := File}) -> lines(File).

lines(File) ->
    {ok, Text} = file:read_file(File),
    string:lexemes(binary_to_list(Text), "\n").

%% ---- the supervisor, and the oracle

init({supervisor, Child}) ->
    {ok, {#{}, [Child]}};
init({twin, File}) ->
    process_flag(trap_exit, true),
    file:open(File, [append, raw]).

handle_call({work, Ms}, _, Journal) -> timer:sleep(Ms), {reply, done, Journal};
handle_call(ping, _, Journal) -> {reply, ok, Journal}.

handle_cast({row, Number, Ms, _}, Journal) ->
    timer:sleep(Ms),
    ok = file:write(Journal, [integer_to_list(Number), $\n]),
    {noreply, Journal};
handle_cast({jobs, Count, Ms}, Journal) ->
    [begin timer:sleep(Ms), ok = file:write(Journal, "job\n") end || _ <- lists:seq(1, Count)],
    {noreply, Journal}.

terminate(_, Journal) -> file:write(Journal, "terminate\n").
