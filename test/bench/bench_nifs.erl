%% The benchmark `nifs' runs two NIF libraries, bench_nif and Debian's jiffy, inside a VM, in workers, and on a peer node.
%%
%% The first VM loads the libraries itself. The second runs them in workers, and also calls the first as its
%% peer. The three setups take turns.
%%
%% The rows "bare" make the NIF calls of an Ecto operation without Ecto's own work. Their ratios are therefore
%% higher than an application's, which ecto/run.exs measures.
-module(bench_nifs).
-export([run/1, prepare/1, times/3, restart_ms/0, decoding_ratio/0, dirty_wait_ms/0]).

-define(MODULES, [bench_nif, jiffy]).
-define(RESTARTS, 15).

-type place() :: inside | workers.
-type work() :: {module(), atom(), [term()]}.
-type setup() :: {Caller :: node(), Where :: node() | local, OsPids :: [integer()]}.
%% The goals apply to the worker's time, as a multiple of the time in the VM or on the peer.
-type row() :: {Name :: string(), work(), CallsPerTurn :: pos_integer(), {vm | peer, [bench_goals:goal()]}}.

-spec run(bench_native:scope()) -> [bench_goals:miss()].
run(Scope) ->
    io:format("~n~-48ts ~20ts ~20ts ~20ts~n",
              ["NIF libraries, us p50 (us of CPU)", "in the VM", "worker", "peer node"]),
    OnAllCores = with_vms(#{}, fun(Setups = [{Inside, _, _}, {Outside, _, _}, _]) ->
        Ratios = [measure(Row, Setups) || Row <- rows(Scope, Inside)],
        Ratios ++ [Figure || Scope =:= all, Figure <- other_figures(Inside, Outside)]
    end),
    OnOneCore = with_vms(one_core(), fun(Setups) ->
        measure({"a bare select on one core", {bench_nif, get_item, []}, 100, {vm, [{limit, at_most, 6}]}},
                Setups)
    end),
    lists:append([bench_goals:row(Name, Figure, Goals) || {Name, Figure, Goals} <- OnAllCores ++ [OnOneCore]]).

-spec other_figures(node(), node()) -> [{string(), float(), [bench_goals:goal()]}].
other_figures(Inside, Outside) ->
    On = fun(Node, Function) -> erpc:call(Node, ?MODULE, Function, []) end,
    %% A scheduler that spins while the worker computes would count as the result's cost.
    {Peer, Calm, _} = start(workers, #{args => ["+sbwt", "none", "+sbwtdcpu", "none", "+sbwtdio", "none"]}),
    Decoding = On(Calm, decoding_ratio),
    peer:stop(Peer),
    [{"the VM's CPU for 10 000 rows / binary_to_term", Decoding,
      [{limit, at_most, 4}, {target, at_most, 2.5}]},
     {"ms for a dirty BIF beside bcrypt in the VM", On(Inside, dirty_wait_ms), []},
     {"ms for a dirty BIF beside bcrypt in a worker", On(Outside, dirty_wait_ms), [{limit, at_most, 20}]},
     {"ms from a crash to the next answer", On(Outside, restart_ms), [{limit, at_most, 20}]}].

-spec one_core() -> peer:start_options().
one_core() ->
    {ok, Status} = file:read_file("/proc/self/status"),
    {match, [Core]} = re:run(Status, "Cpus_allowed_list:\\s*(\\d+)", [{capture, all_but_first, list}]),
    #{exec => {os:find_executable("taskset"), ["-c", Core, os:find_executable("erl")]}}.

-spec with_vms(peer:start_options(), fun(([setup()]) -> Result)) -> Result.
with_vms(Options, Fun) ->
    {First, Inside, OfInside} = start(inside, Options),
    {Second, Outside, OfOutside} = start(workers, Options),
    try
        Fun([{Inside, local, OfInside}, {Outside, local, OfOutside}, {Outside, Inside, OfInside ++ OfOutside}])
    after
        lists:foreach(fun peer:stop/1, [First, Second])
    end.

-spec start(place(), peer:start_options()) -> {pid(), node(), OsPids :: [integer()]}.
start(Place, Options) ->
    Arguments = ["-hidden", "-pa", os:getenv("HOME") | string:lexemes(os:getenv("BENCH_CARRIER"), " ")],
    {ok, Peer, Node} = peer:start_link(Options#{name => peer:random_name(), args => maps:get(args, Options, []) ++ Arguments}),
    {Peer, Node, erpc:call(Node, ?MODULE, prepare, [Place])}.

%% Returns the OS pids of the VM and its workers.
-spec prepare(place()) -> [integer()].
prepare(Place) ->
    Workers = [move_to_worker(Module) || Place =:= workers, Module <- ?MODULES],
    ok = bench_nif:fill(),
    [list_to_integer(os:getpid()) | Workers].

-spec move_to_worker(module()) -> integer().
move_to_worker(Module) ->
    {Module, Original, File} = code:get_object_code(Module),
    {ok, Patched} = hermod_nif_patch:patch(Original, bench, []),
    {module, Module} = code:load_binary(Module, File, Patched),
    #{programs := [#{os_pid := OsPid}]} = hermod:info(Module),
    OsPid.

-spec rows(bench_native:scope(), node()) -> [row()].
rows(main, Inside) ->
    Item = fun(N) -> #{<<"id">> => N, <<"name">> => <<"the item with the number ", (integer_to_binary(N))/binary>>, <<"price">> => N / 4,
                       <<"tags">> => [<<"new">>, <<"cheap">>], <<"sold">> => false} end,
    Json = iolist_to_binary(erpc:call(Inside, jiffy, encode, [lists:map(Item, lists:seq(1, 10200))])),
    [{"a bare select: 6 NIF calls, no Ecto", {bench_nif, get_item, []}, 100, {vm, [{limit, at_most, 6.5}]}},
     {"a bare insert: 11 NIF calls, no Ecto", {bench_nif, insert_order, []}, 100, {vm, [{limit, at_most, 7.5}]}},
     {"ten processes, 50 bare selects each", {bench_nif, get_items, [10, 50]}, 1, {vm, [{limit, at_most, 16}]}},
     {"jiffy decodes 1 MB to maps", {jiffy, decode, [Json, [return_maps]]}, 3,
      {vm, [{limit, at_most, 1.9}, {target, at_most, 1.55}]}},
     {"SQLite reads 10 000 rows", {bench_nif, all_items, []}, 5,
      {peer, [{limit, at_most, 2.2}, {target, at_most, 1}]}}];
rows(all, Inside) ->
    Photo = erpc:call(Inside, bench_nif, photo, []),
    [{"an empty call", {bench_nif, empty, []}, 500, {peer, [{limit, at_most, 0.8}]}},
     {"bcrypt, cost 10", {bench_nif, bcrypt, []}, 1, {vm, [{limit, at_most, 1.3}]}},
     {"a thumbnail of 6 megapixels", {bench_nif, thumbnail, [Photo]}, 2, {vm, [{limit, at_most, 1.3}]}}
     | rows(main, Inside)].

%% Prints the row, and returns its ratio with its goals.
-spec measure(row(), [setup()]) -> {unicode:chardata(), float(), [bench_goals:goal()]}.
measure({Name, Work, Calls, {Other, Goals}}, Setups) ->
    Turns = [[bench_native:with_cpu(OsPids, fun() -> erpc:call(Caller, ?MODULE, times, [Work, Where, Calls]) end)
              || {Caller, Where, OsPids} <- Setups]
             || _ <- lists:seq(1, 4 * list_to_integer(os:getenv("BENCH_ROUNDS")))],
    Cells = [{Vm, _}, {Worker, _}, {Peer, _}] = [begin
        {Times, CpuUs} = lists:unzip([lists:nth(N, Turn) || Turn <- Turns]),
        {median(lists:append(Times)) / 1000, lists:sum(CpuUs) / length(Turns) / Calls}
    end || N <- lists:seq(1, length(Setups))],
    io:format("  ~-46ts~ts~n", [Name, [bench_native:cell(Us, CpuUs) || {Us, CpuUs} <- Cells]]),
    case Other of
        vm -> {[Name, ": worker to VM"], Worker / Vm, Goals};
        peer -> {[Name, ": worker to peer"], Worker / Peer, Goals}
    end.

%% Returns the call times in nanoseconds.
-spec times(work(), node() | local, pos_integer()) -> [integer()].
times({Module, Function, Arguments}, Where, Calls) ->
    [begin
        Before = erlang:monotonic_time(nanosecond),
        _ = case Where of local -> apply(Module, Function, Arguments); _ -> erpc:call(Where, Module, Function, Arguments) end,
        erlang:monotonic_time(nanosecond) - Before
    end || _ <- lists:seq(1, Calls)].

-spec decoding_ratio() -> float().
decoding_ratio() ->
    Bytes = term_to_binary(bench_nif:all_items()),
    Vm = [list_to_integer(os:getpid())],
    CpuUs = fun(Fun) ->
        Repeat = fun() -> lists:foreach(fun(_) -> Fun() end, lists:seq(1, 20)) end,
        round(element(2, bench_native:with_cpu(Vm, Repeat)))
    end,
    Turns = [{CpuUs(fun bench_nif:all_items/0), CpuUs(fun() -> binary_to_term(Bytes) end)} || _ <- lists:seq(1, 15)],
    {OfCalls, OfDecoding} = lists:unzip(Turns),
    median(OfCalls) / median(OfDecoding).

%% Four callers for each dirty CPU scheduler hash passwords. Meanwhile a process runs a dirty job
%% that takes no time. The garbage collection of a large heap is such a job, and so is much of crypto.
-spec dirty_wait_ms() -> float().
dirty_wait_ms() ->
    Hash = fun Hash() -> _ = bench_nif:bcrypt(), Hash() end,
    Callers = [spawn(Hash) || _ <- lists:seq(1, 4 * erlang:system_info(dirty_cpu_schedulers_online))],
    Wait = fun(_) -> timer:sleep(30), element(1, timer:tc(erts_debug, dirty_cpu, [scheduler, type])) end,
    Us = median(lists:map(Wait, lists:seq(1, 15))),
    lists:foreach(fun(Pid) -> exit(Pid, kill) end, Callers),
    _ = bench_nif:bcrypt(),
    Us / 1000.

%% Measures from the exception of a crashed call to the answer to the next call.
-spec restart_ms() -> float().
restart_ms() ->
    logger:set_primary_config(level, none),
    median([begin
        try bench_nif:crash() of _ -> exit(no_crash) catch error:_ -> ok end,
        {Us, ok} = timer:tc(fun bench_nif:empty/0),
        timer:sleep(200), % give the logger time to look up the line of the crash
        Us
    end || _ <- lists:seq(1, ?RESTARTS)]) / 1000.

-spec median([integer()]) -> integer().
median(Times) -> lists:nth((length(Times) + 1) div 2, lists:sort(Times)).
