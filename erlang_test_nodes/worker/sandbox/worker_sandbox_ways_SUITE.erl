%% Compares the two ways that guard a sandbox's files. This VM has Landlock, and a peer has none.
%%
%%     TEST_SEED=1000 TEST_ROUNDS=200 ./run hermod worker_sandbox_ways
-module(worker_sandbox_ways_SUITE).
-include("conformance.hrl").
-include_lib("kernel/include/file.hrl").
-export([all/0, init_per_suite/1, end_per_suite/1]).
-export([random_trees/1, special_files/1, a_changing_path/1]).

-define(STEPS, 800).
-define(NAMES, ["a", "b", "c"]).
-define(KEPT, "/proc/self/fd/100"). % the step `keep' opens it
-define(EACCES, -13).
-define(EISDIR, -21).
-define(ENXIO, -6).

-spec all() -> [atom()].
all() ->
    [Case || target:kind() =:= hermod, Case <- [random_trees, special_files, a_changing_path]].

-spec init_per_suite(list()) -> list() | {skip, string()}.
init_per_suite(Config) ->
    HasBoth = is_list(worker_sandbox_SUITE:init_per_suite(Config))
        andalso worker_sandbox_SUITE:has_landlock() andalso os:version() >= {5, 19, 0},
    case HasBoth of
        true -> [{peer, start_peer()} | Config];
        false -> {skip, "the comparison needs the Landlock of Linux 5.19"}
    end.

start_peer() ->
    {ok, Peer, _} = peer:start(#{exec => {target:fixture("without"), ["landlock", "erl"]},
                                 args => ["+S", "1", "-pa", os:getenv("TEST_EBIN")],
                                 connection => standard_io, wait_boot => ?PATIENCE}),
    peer:call(Peer, unruly, load_application, [], ?PATIENCE),
    Peer.

-spec end_per_suite(list()) -> ok.
end_per_suite(Config) -> peer:stop(proplists:get_value(peer, Config)).

both_ways(Test, Config) ->
    Peer = proplists:get_value(peer, Config),
    {Test(landlock, new_root()),
     peer:call(Peer, erlang, apply, [Test, [watchdog, new_root()]], infinity)}.

new_root() ->
    Root = filename:join(target:log_dir(), target:unique("tree")),
    ok = filelib:ensure_path(Root),
    Root.

in_worker(Way, Root, Sandbox, Test) ->
    ok = logger:set_primary_config(level, error),
    {ok, Child} = hermod:start_link([{name, ways}, {load, target:fixture("file_calls.so")},
                                     {sandbox, Sandbox}, {start_timeout, ?PATIENCE},
                                     worker_sandbox_SUITE:environment([])]),
    try
        ?assertMatch(#{programs := [#{sandbox := Way}]}, hermod:info(ways)),
        0 = perform({chdir, Root, ""}),
        Test()
    after
        gen_server:stop(Child)
    end.

perform({rename_outside, From, To}) ->
    file:rename(From, To);
perform({What, Path, Other}) ->
    Texts = [unicode:characters_to_binary(Text) || Text <- [atom_to_list(What), Path, Other]],
    {ok, Result} = hermod:call(ways, perform, Texts, ?PATIENCE),
    Result.

%% ---- random trees

-spec random_trees(list()) -> ok.
random_trees(Config) ->
    First = list_to_integer(os:getenv("TEST_SEED", "1")),
    Rounds = list_to_integer(os:getenv("TEST_ROUNDS", "4")),
    Seeds = lists:seq(First, First + Rounds - 1),
    Outcomes = lists:append([compare(Seed, Config) || Seed <- Seeds]),
    Calls = [open, mkdir, unlink, rename],
    ?assertEqual([], (Calls ++ [chmod, creat]) -- [What || {{What, _, _}, Result} <- Outcomes, Result >= 0]),
    ?assertEqual([], Calls -- [What || {{What, _, _}, ?EACCES} <- Outcomes]).

compare(Seed, Config) ->
    Play = fun(Way, Root) -> play(Seed, Way, Root) end,
    {{Expected, ExpectedTree}, {Outcomes, Tree}} = both_ways(Play, Config),
    Differences = [{Step, {landlock, A}, {watchdog, B}}
                   || {{Step, A}, {_, B}} <- lists:zip(Expected, Outcomes), not agree(Step, A, B)],
    ?assertEqual([], lists:sublist(Differences, 3), {seed, Seed}),
    ?assertEqual(ExpectedTree, Tree, {seed, Seed}),
    Outcomes.

%% A removal or renaming that fails for two reasons may name either. So may creating "name/".
agree(_, Same, Same) -> true;
agree(_, ?EISDIR, Other) -> Other < 0;
agree({What, _, _}, _, _) when What =:= open; What =:= openat; What =:= old_open; What =:= creat;
                               What =:= full; What =:= mkdir ->
    false;
agree(_, A, B) -> A < 0 andalso B < 0.

play(Seed, Way, Root) ->
    rand:seed(exsss, Seed),
    Paths = lists:append([make(folder, Root ++ "/" ++ Name, 2, Root) || Name <- ?NAMES]),
    [file:make_link(pick(Paths), pick(Paths) ++ "/" ++ pick(?NAMES)) || _ <- lists:seq(1, 20)],
    Sandbox = [{read, [pick(Paths), pick(Paths)]}, {write, [Root ++ "/a", pick(Paths)]}],
    Steps = [step(Root) || _ <- lists:seq(1, ?STEPS)],
    Results = in_worker(Way, Root, Sandbox, fun() -> lists:map(fun perform/1, Steps) end),
    {lists:zip(Steps, Results), snapshot(Root)}.

%% Returns the files and folders that it has made.
make(folder, Path, Depth, Root) ->
    ok = file:make_dir(Path),
    Kinds = [folder, folder, folder, file, file, link, link, none],
    Below = [make(pick(Kinds), Path ++ "/" ++ Name, Depth - 1, Root) || Depth > 0, Name <- ?NAMES],
    [Path | lists:append(Below)];
make(file, Path, _, _) ->
    ok = file:write_file(Path, rand:bytes(rand:uniform(200))),
    ok = file:change_mode(Path, pick([8#644, 8#644, 8#400, 8#200])),
    [Path];
make(link, Path, _, Root) ->
    ok = file:make_symlink(pick(["", "../", Root ++ "/"]) ++ names(), Path),
    [];
make(none, _, _, _) ->
    [].

step(Root) ->
    Flags = pick(["", "e", "n", "d", "N", "c", "w", "+a", "wt", "wc", "wca", "+cx", "wcn", "+T"]),
    Top = Root ++ "/" ++ pick(?NAMES),
    case rand:uniform(100) of
        1 -> {rename_outside, Top ++ "/" ++ pick(?NAMES), Root ++ "/b/" ++ pick(?NAMES)};
        N when N < 5 -> {chdir, pick([Root, Top]), ""};
        N when N < 10 -> {keep, pick([Root, Top]), pick(["", "P"])};
        N when N < 12 -> {full, path(Root), Flags};
        N when N < 22 -> {pick([chmod, fchmod, fchmodat]), path(Root), pick(["755", "700", "4755", "2755"])};
        N when N < 26 -> {pick([utimensat, futimens]), path(Root), pick(["", "nofollow"])};
        N when N < 60 -> {pick([open, openat, open, openat, old_open, creat]), path(Root), Flags};
        N when N < 78 -> {pick([mkdir, mkdirat, rmdir, unlink, unlinkat]), path(Root), ""};
        _ -> {pick([rename, renameat, noreplace, exchange]), path(Root), path(Root)}
    end.

%% Each link leads below the root, so one ".." cannot leave the tree.
path(Root) ->
    Start = pick(["", "./", Root ++ "/", Root ++ "//a/", ?KEPT "/", "/proc/thread-self/cwd/"]),
    Start ++ names() ++ pick(["/", "/.", "/..", "/../a" | lists:duplicate(12, "")]).

names() ->
    filename:join([pick(?NAMES) || _ <- lists:seq(1, rand:uniform(3))]).

pick(List) -> lists:nth(rand:uniform(length(List)), List).

snapshot(Path) ->
    case file:read_link_info(Path, [{time, posix}]) of
        {ok, #file_info{type = directory, mode = Mode}} ->
            {ok, Names} = file:list_dir(Path),
            {Mode, [{Name, snapshot(Path ++ "/" ++ Name)} || Name <- lists:sort(Names)]};
        {ok, #file_info{type = regular, mode = Mode, mtime = Time}} ->
            ?assertEqual(0, Mode band 8#6000),
            {Mode, Time =:= 1000000000, file:read_file(Path)};
        {ok, #file_info{type = Type}} ->
            Type
    end.

%% ---- chosen cases

-spec special_files(list()) -> ok.
special_files(Config) ->
    {ok, ok} = both_ways(fun open_special_files/2, Config),
    ok.

open_special_files(Way, Root) ->
    ok = file:make_dir(Root ++ "/write"),
    [ok = file:write_file(Root ++ Name, "text") || Name <- ["/read", "/other"]],
    {0, _} = worker_sandbox_SUITE:run(os:find_executable("mkfifo"), [Root ++ "/write/fifo"]),
    Reopen = fun() -> [min(0, perform({open, ?KEPT, Flags})) || Flags <- ["", "w"]] end,
    in_worker(Way, Root, [{read, [Root ++ "/read"]}, {write, [Root ++ "/write"]}], fun() ->
        [begin
             0 = perform({keep, Path, Flags}),
             ?assertEqual(Expected, Reopen(), Path),
             _ = file:delete(filename:join(Root, Path)),
             ?assertEqual(Expected, Reopen(), {removed, Path})
         end || {Path, Flags, Expected} <- [{"other", "P", [?EACCES, ?EACCES]},
                                            {"read", "", [0, ?EACCES]},
                                            {"write/new", "+c", [0, 0]},
                                            {"write", "+T", [0, 0]}]],
        [?assertEqual(?ENXIO, perform({open, "write/fifo", "w"})) || Way =:= watchdog],
        ?assertEqual(?EACCES, perform({rename, "write/fifo", "write/moved"}))
    end).

-spec a_changing_path(list()) -> ok.
a_changing_path(Config) ->
    ?assertEqual({{ok, 0}, {ok, 0}}, both_ways(fun open_changing_path/2, Config)).

open_changing_path(Way, Root) ->
    ok = file:write_file(Root ++ "/a", ""),
    ok = file:write_file(Root ++ "/b", "text"),
    Open = fun() -> hermod:call(ways, open_changing, [200], ?PATIENCE) end,
    in_worker(Way, Root, [{read, [Root ++ "/a"]}], Open).
