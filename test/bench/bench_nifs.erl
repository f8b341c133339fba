%% The benchmark `nifs' runs two NIF libraries, bench_nif and Debian's jiffy, inside a VM, in workers with each transport, and on a peer node.
%%
%% The first VM loads the libraries itself. The second runs them in workers, and the third in workers with shared memory. The second VM also calls the first as
%% its peer. The four setups take turns.
-module(bench_nifs).
-export([run/0, prepare/1, times/3, restart_ms/0]).

-define(MODULES, [bench_nif, jiffy]).
-define(RESTARTS, 15).

-type place() :: inside | {workers, Options :: [{atom(), term()}]}.
-type work() :: {module(), atom(), [term()]}.

%% Returns how many targets are missed.
-spec run() -> non_neg_integer().
run() ->
    {Peers, [Inside, Outside, Shared]} = lists:unzip([start(Place) || Place <- [inside, {workers, []}, {workers, [{transport, shared_memory}]}]]),
    Places = [{Inside, local}, {Outside, local}, {Shared, local}, {Outside, Inside}],
    io:format("~nNIF libraries, us p50~n  ~-46ts ~10ts ~10ts ~10ts ~10ts~n", ["", "in the VM", "worker", "shared mem", "peer node"]),
    [Empty, Bcrypt, Thumbnail, Json, Rows, OneRow] = [measure(Name, Work, Calls, Places) || {Name, Work, Calls} <- works(Inside)],
    RestartMs = erpc:call(Outside, ?MODULE, restart_ms, []),
    lists:foreach(fun peer:stop/1, Peers),
    lists:sum([bench_native:target(Name, Ratio, AtMost) || {Name, Ratio, AtMost} <- [
        {"bcrypt, worker to VM", to_vm(Bcrypt), 1.05},
        {"a thumbnail, worker to VM", to_vm(Thumbnail), 1.05},
        {"JSON, worker to VM", to_vm(Json), 1.2},
        {"10 000 rows, worker to VM", to_vm(Rows), 1.2},
        {"one row, worker with shared memory to VM", lists:nth(3, OneRow) / hd(OneRow), 1.2},
        {"an empty call, worker to peer node", lists:nth(2, Empty) / lists:last(Empty), 1 / 3},
        {"ms from a crash to the next answer", RestartMs, 10.0}
    ]]).

-spec to_vm([float()]) -> float().
to_vm([Vm, Worker | _]) -> Worker / Vm.

-spec start(place()) -> {pid(), node()}.
start(Place) ->
    Arguments = ["-hidden", "-pa", os:getenv("HOME") | string:lexemes(os:getenv("BENCH_CARRIER"), " ")],
    {ok, Peer, Node} = peer:start_link(#{name => peer:random_name(), args => Arguments}),
    ok = erpc:call(Node, ?MODULE, prepare, [Place]),
    {Peer, Node}.

-spec prepare(place()) -> ok.
prepare(inside) ->
    bench_nif:fill();
prepare({workers, Options}) ->
    lists:foreach(fun(Module) ->
        {Module, Original, File} = code:get_object_code(Module),
        {ok, Patched} = hermod_nif_patch:patch(Original, bench, Options),
        {module, Module} = code:load_binary(Module, File, Patched)
    end, ?MODULES),
    bench_nif:fill().

%% The workloads, each with its number of calls per turn.
-spec works(node()) -> [{string(), work(), pos_integer()}].
works(Inside) ->
    Item = fun(N) -> #{<<"id">> => N, <<"name">> => <<"the item with the number ", (integer_to_binary(N))/binary>>, <<"price">> => N / 4,
                       <<"tags">> => [<<"new">>, <<"cheap">>], <<"sold">> => false} end,
    Json = iolist_to_binary(erpc:call(Inside, jiffy, encode, [lists:map(Item, lists:seq(1, 10200))])),
    [{"an empty call", {bench_nif, empty, []}, 500},
     {"bcrypt, cost 10", {bench_nif, bcrypt, []}, 1},
     {"a thumbnail of 6 megapixels", {bench_nif, thumbnail, [erpc:call(Inside, bench_nif, photo, [])]}, 2},
     {"jiffy decodes 1 MB to maps", {jiffy, decode, [Json, [return_maps]]}, 3},
     {"SQLite reads 10 000 rows", {bench_nif, query, [<<"select * from items where id > ?">>, 0]}, 5},
     {"SQLite reads one row, in four calls", {bench_nif, query, [<<"select * from items where id = ?">>, 7]}, 200}].

%% Returns the median for each setup.
-spec measure(string(), work(), pos_integer(), [{node(), node() | local}]) -> [float()].
measure(Name, Work, Calls, Places) ->
    Turns = [[erpc:call(Caller, ?MODULE, times, [Work, Where, Calls]) || {Caller, Where} <- Places]
             || _ <- lists:seq(1, 4 * list_to_integer(os:getenv("BENCH_ROUNDS")))],
    Medians = [median(lists:append([lists:nth(N, Turn) || Turn <- Turns])) / 1000 || N <- lists:seq(1, length(Places))],
    io:format("  ~-46ts~ts~n", [Name, [io_lib:format(" ~10.1f", [Us]) || Us <- Medians]]),
    Medians.

%% Returns the call times in nanoseconds.
-spec times(work(), node() | local, pos_integer()) -> [integer()].
times({Module, Function, Arguments}, Where, Calls) ->
    [begin
        Before = erlang:monotonic_time(nanosecond),
        _ = case Where of local -> apply(Module, Function, Arguments); _ -> erpc:call(Where, Module, Function, Arguments) end,
        erlang:monotonic_time(nanosecond) - Before
    end || _ <- lists:seq(1, Calls)].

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
