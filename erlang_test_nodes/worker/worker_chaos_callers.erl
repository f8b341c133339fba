%% The second half of a round of worker_chaos: callers are killed and suspended at random moments.
%% Every answer has to be the caller's own, and a running child must not leak.
%%
%% Each kind of child goes through two phases. In the rough phase its worker is also killed and restarted.
%% In the calm phase the worker has to survive, so that no replacement hides a leak.
-module(worker_chaos_callers).
-export([run/2]).

-import(worker_chaos, [fail/2, pick/1]).

-define(PHASE_MS, 400).
-define(ACTORS, 6).
-define(ACTIONS, 12).          % of a caller that is not killed
-define(PATIENCE, 30000).
-define(MAX_DESCRIPTORS, 200). % of a worker, which may open 512

-type kind() :: functions | handles | streams | nif | nif_with_size.
-type phase() :: rough | calm.

%% The rows of OwnTables don't count as leaks. Returns the fates of the callers.
-spec run(integer(), OwnTables :: [ets:table()]) -> [worker_chaos:counts()].
run(Seed, OwnTables) ->
    lists:append([run(Kind, Seed, OwnTables) || Kind <- [functions, handles, streams, nif_with_size, nif]]).

run(Kind, Seed, OwnTables) ->
    start(Kind),
    Before = usage(Kind, OwnTables),
    Counts = phase(Kind, rough, Seed) ++ calm_phase(Kind, Seed),
    eventually(Kind, "leaks", fun() ->
        Now = usage(Kind, OwnTables),
        Spare = spare(Kind, map_get(sockets, Now) - map_get(sockets, Before)),
        case [What || {What, Count} <- maps:to_list(Now),
                      Count > map_get(What, Before) + maps:get(What, Spare, 0)] of
            [] -> true;
            Leaked -> {Leaked, Before, Now, sockets()}
        end
    end),
    stop(Kind),
    Counts.

%% With `size', the exit of a caller kills its worker.
calm_phase(nif_with_size, _) ->
    [];
calm_phase(Kind, Seed) ->
    _ = os_pid(Kind), % waits for a worker that answers
    Release = give_state(Kind),
    OsPid = os_pid(Kind),
    Counts = phase(Kind, calm, Seed),
    case os_pid(Kind) of
        OsPid -> elsewhere(Release), Counts;
        _ -> fail("~p: the worker was replaced without a reason", [Kind])
    end.

%% A worker without state is replaced if a cancelled call is slow to return, as on a busy machine.
%% Returns a function that releases the state. The callers of the NIF library also use its box.
give_state(nif) ->
    ok = elsewhere(fun() -> probe_nif:keep(probe_nif:box(0)) end),
    fun probe_nif:release/0;
give_state(functions) ->
    #{pids := [Server]} = elsewhere(fun() -> call(start_servers, [1], infinity) end),
    fun() -> gen_server:stop(Server) end;
give_state(_) ->
    Table = ets:new(?MODULE, [public]),
    elsewhere(fun() -> ets:insert(Table, {box, call(new, [0], infinity)}) end),
    fun() -> ets:delete(Table) end.

eventually(Kind, Problem, Condition) ->
    try target:wait(Condition, ?PATIENCE)
    catch error:{never_became_true, Last} -> fail("~p ~s: ~P", [Kind, Problem, Last, 40])
    end.

%% Runs the function in a process that holds no handle and no socket afterwards.
elsewhere(Function) ->
    {_, Monitor} = spawn_monitor(fun() -> exit({result, Function()}) end),
    receive
        {'DOWN', Monitor, _, _, Reason} -> {result, Result} = Reason, Result
    after ?PATIENCE ->
        fail("~p gets no answer", [Function])
    end.

%% ---- the children

-spec start(kind()) -> ok.
start(functions) -> start_child("unruly.so");
start(nif) -> load_nif([]);
start(nif_with_size) -> load_nif([{size, 1}]);
start(_) -> start_child("typed.so").

start_child(File) ->
    {ok, _} = hermod:start_link([{name, ?MODULE}, {load, library(File)}, {grace, ?PATIENCE},
                                 {start_timeout, ?PATIENCE}]),
    ok.

load_nif(Options) ->
    {probe_nif, Original, File} = code:get_object_code(probe_nif),
    {ok, Patched} = hermod_nif_patch:patch(Original, probe, [{start_timeout, ?PATIENCE} | Options]),
    code:purge(probe_nif),
    {module, probe_nif} = code:load_binary(probe_nif, File, Patched),
    ok = probe_nif:load(library("probe_nif"), 0).

library(File) -> target:fixture(File).

%% Loading a NIF library again would stop its old pool in the background, while the next counts are taken.
stop(Kind) -> gen_server:stop(hermod_children:process(child(Kind))).

child(Kind) when Kind =:= nif; Kind =:= nif_with_size -> probe_nif;
child(_) -> ?MODULE.

os_pid(Kind) ->
    Function = if Kind =:= handles; Kind =:= streams -> getpid; true -> os_pid end,
    eventually(Kind, "does not answer", fun() ->
        case elsewhere(fun() -> hermod:call(child(Kind), Function, [], ?PATIENCE div 2) end) of
            {ok, OsPid} -> {true, OsPid};
            Error -> {Error, hermod:info(child(Kind)), sockets()}
        end
    end).

ready_workers(Kind) ->
    [OsPid || #{os_pid := OsPid, ready := true} <- map_get(programs, hermod:info(child(Kind)))].

%% ---- leaks

-spec usage(kind(), [ets:table()]) -> #{atom() => non_neg_integer()}.
usage(Kind, OwnTables) ->
    OsPid = os_pid(Kind),
    eventually(Kind, "stays busy", fun() ->
        case hermod:info(child(Kind)) of
            #{waiting := 0, programs := [#{busy := false}]} -> true;
            Info -> {Info, sockets()}
        end
    end),
    Descriptors = [file:read_link(File) || File <- entries(OsPid, "fd")],
    Tables = ets:all() -- OwnTables,
    #{processes => erlang:system_info(process_count),
      ports => erlang:system_info(port_count),
      sockets => socket:number_of(),
      tables => length(Tables),
      rows => lists:sum([Size || Table <- Tables, Size <- [ets:info(Table, size)], is_integer(Size)]),
      threads => length(entries(OsPid, "task")),
      descriptors => length(Descriptors),
      pipes => length([pipe || {ok, "pipe:" ++ _} <- Descriptors]), % each resource of probe_nif has one
      objects => objects(Kind)}.

objects(Kind) when Kind =:= handles; Kind =:= streams -> elsewhere(fun() -> call(alive, [], infinity) end);
objects(_) -> 0.

entries(OsPid, Folder) -> filelib:wildcard(lists:concat(["/proc/", OsPid, "/", Folder, "/*"])).

%% A NIF library opens call sockets when it needs them, up to one for each scheduler. Each socket has a process
%% and two rows.
spare(nif, Opened) ->
    Most = lists:sum([erlang:system_info(Item)
                      || Item <- [schedulers_online, dirty_cpu_schedulers_online, dirty_io_schedulers]]),
    #{sockets => Most - 1, threads => Most, descriptors => Opened, processes => Opened, rows => 2 * Opened};
spare(_, _) ->
    #{}.

%% For the report of a failure: the state of each socket, and what its owner does.
sockets() ->
    [{maps:with([rstates, wstates, num_readers, num_writers], Info),
      is_pid(Owner) andalso process_info(Owner, current_stacktrace)}
     || Socket <- socket:which_sockets(), Info = #{owner := Owner} <- [socket:info(Socket)]].

%% ---- what happens to callers

-spec phase(kind(), phase(), integer()) -> [worker_chaos:counts()].
phase(Kind, Phase, Seed) ->
    worker_chaos:act(erlang:phash2({Seed, Kind, Phase}), ?ACTORS, ?PHASE_MS, fun
        (0) when Phase =:= rough ->
            timer:sleep(rand:uniform(?PHASE_MS div 2)),
            with_caller(Kind, Phase, pick([worker_killed, worker_restarted]));
        (_) ->
            with_caller(Kind, Phase, pick([spared, killed, killed, killed, resumed, killed_while_suspended]))
    end).

with_caller(Kind, Phase, Fate) ->
    await_destructors(Kind),
    Seed = rand:uniform(1 bsl 50),
    {Caller, Monitor} = spawn_monitor(fun() -> caller(Kind, Phase, Seed) end),
    pause(),
    inflict(Fate, Caller, Kind),
    receive
        {'DOWN', Monitor, _, _, normal} -> {Kind, finished};
        {'DOWN', Monitor, _, _, killed} when Fate =:= killed; Fate =:= killed_while_suspended -> {Kind, killed};
        %% The call of a suspended caller is cancelled when its worker is replaced.
        {'DOWN', Monitor, _, _, {unexpected, disconnected, _}}
                when Phase =:= rough, Fate =:= resumed orelse Fate =:= worker_killed ->
            {Kind, cancelled};
        {'DOWN', Monitor, _, _, Reason} -> fail("~p: a caller has failed: ~P", [{Kind, Phase, Fate}, Reason, 40])
    after ?PATIENCE ->
        fail("~p: a caller hangs: ~P~n~p", [{Kind, Phase, Fate}, process_info(Caller, current_stacktrace), 40,
                                            {hermod:info(child(Kind)), sockets()}])
    end.

await_destructors(nif) ->
    eventually(nif, "keeps its resources", fun() ->
        lists:all(fun(OsPid) -> length(entries(OsPid, "fd")) < ?MAX_DESCRIPTORS end, ready_workers(nif))
    end);
await_destructors(_) ->
    true.

%% A timer is too coarse to hit the first steps of a call.
pause() ->
    case rand:uniform(2) of
        1 -> timer:sleep(rand:uniform(5));
        2 -> lists:foreach(fun(_) -> erlang:yield() end, lists:seq(1, rand:uniform(100)))
    end.

inflict(spared, _, _) ->
    ok;
inflict(killed, Caller, _) ->
    exit(Caller, kill);
inflict(resumed, Caller, _) ->
    while_suspended(Caller, fun pause/0);
inflict(killed_while_suspended, Caller, _) ->
    while_suspended(Caller, fun() -> pause(), exit(Caller, kill) end);
inflict(worker_restarted, _, Kind) ->
    ok = hermod_pool:restart(child(Kind), ?PATIENCE); % hermod:restart/1 could take effect in the calm phase
inflict(worker_killed, Caller, Kind) ->
    while_suspended(Caller, fun() ->
        Old = ready_workers(Kind),
        lists:foreach(fun(OsPid) -> worker_chaos:signal(kill, OsPid) end, Old),
        eventually(Kind, "gets no new worker", fun() -> ready_workers(Kind) -- Old =/= [] end)
    end).

%% The caller may have exited before either step.
while_suspended(Caller, Function) ->
    try erlang:suspend_process(Caller) catch error:_ -> false end,
    Function(),
    try erlang:resume_process(Caller) catch error:badarg -> false end.

%% ---- what callers do

caller(Kind, Phase, Seed) ->
    rand:seed(exsss, Seed),
    lists:foreach(fun(_) ->
        try use(Kind, Phase, rand:uniform(1 bsl 30))
        catch error:{hermod, Reason}:Stack -> expect_error(Reason, Phase, Stack)
        end,
        expect_no_message()
    end, lists:seq(1, ?ACTIONS)).

expect_error(impatient, _, _) -> ok;
expect_error({signal, sigkill}, rough, _) -> ok;
expect_error(stale_handle, rough, _) -> ok;
expect_error(Reason, _, Stack) -> exit({unexpected, Reason, Stack}).

expect_no_message() ->
    receive
        {destroyed, _, true} -> expect_no_message();
        Stray -> exit({stray_message, Stray})
    after 0 ->
        ok
    end.

%% Each answer has to match Number, which no other caller has.
-spec use(kind(), phase(), pos_integer()) -> term().
use(functions, _, Number) ->
    Token = token(Number),
    Token = case rand:uniform(10) of
        1 -> call(nap, [1, Token]);
        _ -> call(echo, [Token])
    end;
use(handles, _, Number) ->
    Box = call(new, [Number]),
    case rand:uniform(4) of
        1 -> Box = call(parent, [call(child, [Box, 0])]);
        2 -> Number = call(value, [Box]), hermod:close(Box);
        3 -> 20 = length(call(many, [20]));
        4 -> {_, _, <<_:300000/binary>>} = call(weighed, [300000])
    end;
use(streams, _, Number) ->
    Size = Number rem pick([1000, 200000]),
    case rand:uniform(3) of
        1 -> [<<0:Size/unit:8>>, <<_:Size/binary>>] = take(chunks, [2, Size], 3);
        2 -> Count = rand:uniform(40), Items = lists:seq(1, Count), Items = take(count, [1 bsl 60], Count);
        3 -> Last = rand:uniform(20), Last = call(value, [lists:last(take(boxes, [], Last + 1))])
    end;
use(nif_with_size, _, Number) ->
    use_nif(pick([echo, steps]), Number);
use(nif, rough, Number) ->
    use_nif(pick([echo, steps, box, steps_with_box]), Number);
use(nif, calm, Number) ->
    use_nif(pick([echo, steps, box, steps_with_box, shared_box, message]), Number).

use_nif(echo, Number) ->
    Token = token(Number),
    Token = nif(echo, [Token]);
use_nif(steps, Term) ->
    Flags = [pick([0, 1, 2]) || _ <- lists:seq(1, rand:uniform(4))],
    Seen = lists:reverse([Term | [Flag + 1 || Flag <- [0 | Flags]]]),
    Seen = nif(steps, [Flags, [Term]]);
use_nif(box, Number) ->
    Number = nif(number, [nif(box, [Number])]);
use_nif(steps_with_box, Number) ->
    use_nif(steps, nif(box, [Number]));
use_nif(shared_box, _) ->
    Box = nif(kept, []),
    {Box, 0} = {nif(kept, []), nif(number, [Box])};
use_nif(message, Number) ->
    1 = nif(send_from_thread, [self(), 1, Number]),
    receive {1, Number} -> ok after 0 -> exit(result_before_message) end.

%% The large size does not fit into a socket's buffer, so a killed caller leaves half a frame.
token(Number) -> {Number, binary:copy(<<Number:800>>, pick([0, 0, 1, 1, 100, 6000]))}.

nif(Function, Arguments) ->
    shorten_time_slice(),
    apply(probe_nif, Function, Arguments).

call(Function, Arguments) -> call(Function, Arguments, timeout()).

call(Function, Arguments, Timeout) ->
    shorten_time_slice(),
    value(hermod:call(?MODULE, Function, Arguments, Timeout), Timeout).

take(Function, Arguments, Count) ->
    Timeout = timeout(),
    shorten_time_slice(),
    items(value(hermod:stream(?MODULE, Function, Arguments, Timeout), Timeout), Count, Timeout).

items(Stream, Count, Timeout) ->
    shorten_time_slice(),
    case Count > 0 andalso hermod:next(Stream) of
        false -> ok = hermod:close_stream(Stream), [];
        done -> [];
        Result -> Item = value(Result, Timeout), [Item | items(Stream, Count - 1, Timeout)]
    end.

timeout() -> pick([0, 1, 3 | lists:duplicate(12, infinity)]).

value({ok, Value}, _) -> Value;
value({error, Reason}, Ms) when is_integer(Ms), Reason =:= busy orelse Reason =:= timeout ->
    error({hermod, impatient});
value({error, Reason}, _) -> error({hermod, Reason}).

%% A process is killed or suspended only between two time slices. This moves the end of the slice, which
%% has 4000 reductions, to a random step of the next call.
shorten_time_slice() ->
    erlang:yield(),
    erlang:bump_reductions(4000 - rand:uniform(pick([100, 500, 3000]))).
