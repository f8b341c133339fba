%% What a sidecar's stop keeps when it reaches a limit: the copies of last publications, the time
%% for the work, and the child's `shutdown'.
-module(sidecar_stop_limits_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

all() -> [{group, limits} || target:kind() =:= hermod].

groups() ->
    [{limits, [parallel], [a_stop_with_time_delivers_every_copy,
                           a_small_class_gets_a_large_batch, the_work_gets_its_whole_time,
                           a_short_shutdown_ends_the_node, a_short_shutdown_is_for_terminate]
                          ++ [a_crowd_publishes_all_its_last_words || not target:is_sanitized()]}].

%% ---- publications of terminate

%% The devices get more than STOP_COPIES.
a_stop_with_time_delivers_every_copy(_) ->
    places:vm(fun() ->
        ?assertEqual({#{{log, left} => 20, {room, left} => 20, {room, closing} => 20,
                        {log, offline} => 460, offline => 460, {device, offline} => 105570}, []},
                     stop_rooms(460, 1))
    end).

%% The devices would get twelve million copies. With the sanitizers, so many would use up the stop's time.
a_crowd_publishes_all_its_last_words(_) ->
    places:vm(fun() ->
        Crowd = 5000,
        {Counts, Warnings} = stop_rooms(Crowd, 1),
        ?assertMatch(#{offline := Crowd, {log, offline} := Crowd, {log, left} := 20, {room, left} := 20},
                     Counts),
        ?assert(map_get({device, offline}, Counts) < 110000),
        supervised:has(hd(Warnings), "only the first server of a class such as device gets the rest")
    end).

%% That is more than STOP_COPIES.
a_small_class_gets_a_large_batch(_) ->
    places:vm(fun() -> ?assertMatch({#{{room, closing} := 110000}, []}, stop_rooms(0, 5500)) end).

%% Returns how often each message has arrived, and the log.
stop_rooms(Devices, Closings) ->
    Env = [{"DEVICES", integer_to_list(Devices)}, {"CLOSINGS", integer_to_list(Closings)}],
    {Node, Stop} = places:start(sidecar, #{load => target:fixture("rooms.so"), env => Env}),
    Test = self(),
    spawn_link(fun() ->
        ok = gen_server:call({log_0, Node}, watch, ?PATIENCE),
        ok = gen_server:call({pubsub, Node}, {subscribe, devices}, ?PATIENCE),
        monitor_node(Node, true),
        Test ! subscribed,
        Test ! {counts, count(#{})}
    end),
    ?EXPECT(subscribed),
    Warnings = Stop(),
    {?EXPECT({counts, Counts}, Counts), Warnings}.

count(Counts) ->
    receive
        {nodedown, _} -> Counts;
        Message -> count(maps:update_with(Message, fun(Count) -> Count + 1 end, 1, Counts))
    end.

%% ---- the times. A busy machine can use them up, so a trial may be repeated.

%% The second row starts in the last half second, which must not be kept for what terminate sends.
the_work_gets_its_whole_time(_) ->
    places:vm(fun() ->
        Rows = [{row, 1, 1600, none}, {row, 2, 0, none}],
        target:wait(fun() -> stop([{finish_timeout, 2000}], #{}, Rows) =:= <<"1\n2\nterminate\n">> end)
    end).

a_short_shutdown_ends_the_node(_) ->
    places:vm(fun() ->
        target:wait(fun() -> stop([], #{shutdown => 1500}, [{terminate, 600000}]) =:= <<>> end),
        supervised:await_log("the node is killed, because it has not stopped within 1300 ms")
    end).

a_short_shutdown_is_for_terminate(_) ->
    places:vm(fun() ->
        target:wait(fun() -> stop([], #{shutdown => 2000}, [{terminate, 1200}]) =:= <<"terminate\n">> end)
    end).

%% Returns the journal, or `outlived' if the node still runs when its supervisor has stopped.
stop(Options, Changes, Casts) ->
    Journal = filename:join(target:log_dir(), target:unique("journal")),
    Spec = hermod:child_spec([{sidecar, native}, {load, target:fixture("finisher.so")},
                              {env, [{"FINISHER_JOURNAL", Journal}]} | Options]),
    {ok, Top} = supervisor:start_link(places, [maps:merge(Spec, Changes)]),
    [{_, Child, _, _}] = supervisor:which_children(Top),
    [supervised:await_shutdown(Child, Ms) || #{shutdown := Ms} <- [Changes]],
    #{programs := [#{os_pid := OsPid}]} = hermod:info(native),
    [gen_server:cast({finisher, hermod:sidecar(native)}, Cast) || Cast <- Casts],
    ok = gen_server:stop(Top),
    case unruly:runs(OsPid) of
        true -> outlived;
        false -> element(2, file:read_file(Journal))
    end.
