%% The benchmark `blocks' measures hermod:isolate/3 and the memory of forked workers. All workers have a sandbox.
-module(bench_blocks).
-export([run/0, measure/0]).

-define(MODEL_MEGABYTES, 200).

%% Runs in a new VM with an application's usual flags.
-spec run() -> [bench_goals:miss()].
run() ->
    Arguments = ["-pa", built("."), built("lib/hermod/ebin"), "-kernel", "logger_level", "error"],
    {ok, Peer, _} = peer:start_link(#{connection => standard_io, args => Arguments}),
    try peer:call(Peer, ?MODULE, measure, [], infinity) after peer:stop(Peer) end.

-spec measure() -> [bench_goals:miss()].
measure() ->
    io:format("~nblocks, with a sandbox~n"),
    lists:append([Row() || Row <- [fun empty_block/0, fun thumbnail/0, fun memory/0]]).

-spec empty_block() -> [bench_goals:miss()].
empty_block() ->
    [New, Forked] = [
        with_child("bench_blocks.so", [{fork, Fork}, {setup, [{delay_ms, 200}, {megabytes, 0}]}], fun() ->
            median([ms(fun() -> hermod:isolate(?MODULE, fun() -> call(empty, []) end) end) || _ <- turns(Count)])
        end) || {Fork, Count} <- [{false, 3}, {true, 50}]],
    io:format("  one empty call, set-up of 200 ms, ms p50: ~.1f forked, ~.1f in a new worker~n", [Forked, New]),
    bench_goals:row("an empty block: forked to new, percent", 100 * Forked / New,
                    [{limit, at_most, 7.0}, {target, at_most, 5.0}]).

-spec thumbnail() -> [bench_goals:miss()].
thumbnail() ->
    case filelib:is_regular(built("bench_vips.so")) of
        true ->
            Photo = unicode:characters_to_binary(built("photo.jpg")),
            ok = file:write_file(Photo, <<>>),
            Options = [{fork, true}, {setup, [{cache_size, 0}]}, {sandbox, [{write, [Photo]}]}],
            with_child("bench_vips.so", Options, fun() -> thumbnail(Photo) end);
        false ->
            io:format("  a thumbnail: not measured, because libvips-dev is not installed~n"),
            []
    end.

-spec thumbnail(binary()) -> [bench_goals:miss()].
thumbnail(Photo) ->
    ok = call(photo, [Photo]),
    Work = fun() -> true = is_integer(call(thumbnail, [Photo])) end,
    Block = fun() -> hermod:isolate(?MODULE, [{read, [Photo]}], Work) end,
    {Shared, Forked} = lists:unzip([{ms(Work), ms(Block)} || _ <- turns(15)]),
    io:format("  a libvips thumbnail of 2 megapixels, ms p50: ~.1f forked, ~.1f in a shared worker~n",
              [median(Forked), median(Shared)]),
    bench_goals:row("a thumbnail: forked to shared", median(Forked) / median(Shared),
                    [{limit, at_most, 3.0}, {target, at_most, 2.0}]).

-spec memory() -> [bench_goals:miss()].
memory() ->
    Setup = {setup, [{delay_ms, 0}, {megabytes, ?MODEL_MEGABYTES}]},
    [One, Four] = [
        with_child("bench_blocks.so", [{size, Size}, {fork, Size > 1}, Setup], fun() ->
            Callers = [spawn_monitor(fun() -> call(predict, []) end) || _ <- lists:seq(1, 10 * Size)],
            _ = [receive {'DOWN', Monitor, _, _, Why} -> normal = Why end || {_, Monitor} <- Callers],
            megabytes_of_descendants()
        end) || Size <- [1, 4]],
    true = min(One, Four) >= ?MODEL_MEGABYTES, % otherwise a process was not counted
    io:format("  a model of ~b MB, MB of PSS: ~.1f in four forks and their template, ~.1f in one worker~n",
              [?MODEL_MEGABYTES, Four, One]),
    bench_goals:row("memory: four forks to one worker", Four / One,
                    [{limit, at_most, 1.4}, {target, at_most, 1.3}]).

%% Includes the template and the watchdogs.
-spec megabytes_of_descendants() -> float().
megabytes_of_descendants() ->
    Pairs = [string:lexemes(Line, " ") || Line <- string:lexemes(os:cmd("ps -A -o ppid=,pid="), "\n")],
    lists:sum([list_to_integer(Kilobytes)
               || OsPid <- descendants(os:getpid(), Pairs),
                  {ok, Text} <- [file:read_file("/proc/" ++ OsPid ++ "/smaps_rollup")],
                  {match, [Kilobytes]} <- [re:run(Text, "\nPss: *(\\d+)", [{capture, [1], list}])]]) * 1024 / 1.0e6.

-spec descendants(string(), [[string()]]) -> [string()].
descendants(OsPid, Pairs) ->
    lists:append([[Child | descendants(Child, Pairs)] || [Parent, Child] <- Pairs, Parent =:= OsPid]).

-spec with_child(string(), [hermod:option()], fun(() -> Result)) -> Result.
with_child(Library, Options, Fun) ->
    {ok, Child} = hermod:start_link([{name, ?MODULE}, {load, built(Library)}, {sandbox, true} | Options]),
    try Fun() after gen_server:stop(Child) end.

-spec built(string()) -> file:filename().
built(File) -> filename:join(os:getenv("HOME"), File).

-spec call(atom(), [term()]) -> term().
call(Function, Arguments) ->
    {ok, Value} = hermod:call(?MODULE, Function, Arguments),
    Value.

-spec turns(PerRound :: pos_integer()) -> [pos_integer()].
turns(PerRound) -> lists:seq(1, PerRound * list_to_integer(os:getenv("BENCH_ROUNDS"))).

-spec ms(fun(() -> term())) -> float().
ms(Fun) -> element(1, timer:tc(Fun)) / 1000.

-spec median([float()]) -> float().
median(Times) -> lists:nth((length(Times) + 1) div 2, lists:sort(Times)).
