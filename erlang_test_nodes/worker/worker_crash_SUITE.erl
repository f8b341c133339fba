%% What docs/howto/debug.md promises: the report, saved calls, and hermod_rerun. The library is c_src/stateful.
-module(worker_crash_SUITE).
-include("conformance.hrl").
-include_lib("kernel/include/file.hrl").
-compile([export_all, nowarn_export_all]).
-import(stateful, [call/2, value/2, os_pid/0]).
-import(unruly, [logged/1]).

-define(QUIT, {exit_status, 7}).

all() -> [{group, Name} || target:kind() =:= hermod, {Name, _} <- groups()].

groups() ->
    Both = [the_report_names_the_caller, a_saved_call_is_repeated, a_forked_block_is_saved,
            a_missing_function_is_refused],
    [{nif, Both},
     {typed, Both ++ [the_golden_file_is_repeated, bad_files_are_refused, some_calls_are_not_repeated,
                      the_folder_is_bounded, a_failed_save_is_logged, the_report_has_output_and_findings,
                      the_oom_killer_is_named, frames_keep_their_offsets, the_log_says_what_is_not_repeated]}].

init_per_suite(Config) ->
    unruly:load_application(),
    Config.
end_per_suite(_) -> ok.

init_per_group(Kind, Config) -> [{kind, Kind} | Config].
end_per_group(_, _) -> ok.

end_per_testcase(_, _) ->
    unruly:stop(),
    stateful:stop().

start(Config, Options) ->
    _ = logger:add_handler(unruly, unruly, #{config => self()}),
    ok = stateful:start(?config(kind, Config), Options).

new_path() -> unicode:characters_to_list(stateful:new_path()).

saved_file() -> lists:last(binary:split(logged(" is saved in "), <<" is saved in ">>)).

mode(Path) ->
    {ok, #file_info{mode = Mode}} = file:read_file_info(Path),
    Mode band 8#777.

golden() -> filename:join(os:getenv("TEST_ROOT"), "test/golden/saved_call_1.crash").

file_of(Bytes) ->
    Path = new_path(),
    ok = file:write_file(Path, Bytes),
    Path.

changed(File, Changes) ->
    {ok, Saved} = hermod_rerun:read(File),
    {ok, Bytes} = hermod_crash_file:encode(maps:merge(Saved, Changes)),
    file_of(Bytes).

assert_refused(Pattern, File) ->
    {error, Message} = hermod_rerun:run(File, []),
    ?assertMatch({match, _}, re:run(Message, Pattern), Message).

%% ---- the report

the_report_names_the_caller(Config) ->
    start(Config, []),
    Worker = integer_to_list(os_pid()),
    logger:update_process_metadata(#{request_id => <<"F1\e">>}),
    ?assertEqual({error, ?QUIT}, call(quit, [7])),
    logged(["\\(", Worker, "\\) ended: exit status 7\n  during quit, called by ", pid_to_list(self()),
            " with request_id F1\\\\x1B"]).

the_report_has_output_and_findings(_) ->
    unruly:start([]),
    Print = fun(Text) -> {ok, ok} = unruly:call(print, [list_to_binary(Text), 1]) end,
    Print("a.c:3:14: runtime error: shift\n"),
    logged("the sanitizer has found:\n    a.c:3:14: runtime error: shift$"),
    Print("WARNING: ThreadSanitizer: data race\n #0 f\nSUMMARY: race\n"),
    logged("the sanitizer has found:.*data race.*#0 f.*SUMMARY: race$"),
    Print("what(): std::bad_alloc\n"),
    {error, _} = unruly:call(fail, [{exit, 1}]),
    logged("ended: exit status 1\n  out of memory.*its last output:.*bad_alloc"),
    Print(["thread 'a' panicked at a.rs:1:2:\nwhy\nthread 'a' panicked at core/src/panicking.rs:1:1:\n",
           lists:duplicate(30, "frame\n")]),
    {error, _} = unruly:call(fail, [{exit, 1}]),
    logged("its last panic:\n    thread 'a' panicked at a.rs:1:2:\n    why\n"),
    Print(["==1==ERROR: SomeSanitizer: overflow\nSUMMARY: in f\n", lists:duplicate(30, "map\n")]),
    {error, _} = unruly:call(fail, [{exit, 1}]),
    logged("ended: exit status 1\n  during.*has found:.*overflow\n    SUMMARY: in f$").

the_oom_killer_is_named(_) ->
    Proc = new_path(),
    ok = file:make_dir(Proc),
    Explain = fun(Before) -> hermod_report:memory(#{status => {signal, sigkill}}, Before, Proc) end,
    ?assertMatch({"\n  the system may have run out of memory" ++ _, unknown}, Explain(unknown)),
    [ok = file:write_file(filename:join(Proc, Name), Text)
     || {Name, Text} <- [{"cgroup", "0::/\n"}, {"mountinfo", ["1 1 0:1 / ", Proc, " rw - cgroup2 none rw\n"]},
                         {"memory.events", "oom 9\noom_kill 3\n"}]],
    ?assertMatch({"\n  probably out of memory" ++ _, 2}, Explain(1)),
    ?assertEqual({"", 3}, Explain(3)).

frames_keep_their_offsets(_) ->
    Frames = hermod_backtrace:frames(<<"/gone/native.so(parse+0x1c)[0x1]\n/gone/native.so(+0x1200)[0x2]\n">>),
    ?assertEqual(<<" in parse+0x1c\n    called from native.so+0x1200">>,
                 iolist_to_binary(hermod_backtrace:describe(Frames, ["/gone/native.so"]))).

%% ---- saved calls

a_saved_call_is_repeated(Config) ->
    Folder = new_path(),
    start(Config, [{save_crashes, Folder}, {replay, [{set, all}]}]),
    ok = value(set, [2]),
    {error, ?QUIT} = call(quit, [7]),
    File = saved_file(),
    ?assertEqual({8#700, 8#600}, {mode(Folder), mode(File)}),
    ?assertMatch({ok, #{replay := [{set, [2]}], reason := ?QUIT}}, hermod_rerun:read(File)),
    Shared = os_pid(),
    ?assertEqual({ended, ?QUIT}, hermod_rerun:run(File, [])),
    ?assertEqual(Shared, os_pid()),
    ?assertMatch({ok, [_]}, file:list_dir(Folder)),
    State = changed(File, #{function => state, arguments => [[]], replay => [{set, [2]}, {set, [3]}]}),
    ?assertMatch({returned, [_, 2, 3]}, hermod_rerun:run(State, [])),
    ?assertEqual([2], stateful:settings()).

a_missing_function_is_refused(Config) ->
    start(Config, [{save_crashes, new_path()}]),
    {error, ?QUIT} = call(quit, [7]),
    File = saved_file(),
    assert_refused("has no gone/1", changed(File, #{function => gone})),
    assert_refused("has no quit/0", changed(File, #{arguments => []})),
    Rejected = changed(File, #{arguments => [wrong]}),
    ?assertMatch({raised, error, badarg, _}, hermod_rerun:run(Rejected, [])).

the_log_says_what_is_not_repeated(_) ->
    Library = target:fixture("typed.so"),
    unruly:start([{load, Library}, {save_crashes, new_path()},
                  {timeout, ?PATIENCE}, {grace, ?PATIENCE}]),
    {ok, Boxes} = hermod:stream(unruly, boxes, []),
    {ok, Box} = hermod:next(Boxes),
    ok = hermod:close_stream(Boxes),
    {error, ?QUIT} = unruly:call(quit_with, [Box]),
    logged("cannot be repeated: it has a handle.* is saved in "),
    {error, ?QUIT} = unruly:call(quit_with, [hermod:callback(fun() -> ok end)]),
    logged("cannot be repeated: it has a callback.* is saved in "),
    {error, ?QUIT} = unruly:call(quit_with, [self()]),
    logged("\\d\\) is saved in ").

a_forked_block_is_saved(Config) ->
    start(Config, [{save_crashes, new_path()}, {fork, true}]),
    Worker = hermod:isolate(stateful:name(), fun() -> Own = os_pid(), {error, ?QUIT} = call(quit, [7]), Own end),
    logged(["\\(", integer_to_list(Worker), "\\) ended: .*during quit"]),
    File = saved_file(),
    ?assertMatch({ok, #{os_pid := Worker}}, hermod_rerun:read(File)),
    ?assertEqual({ended, ?QUIT}, hermod_rerun:run(File, [])).

the_golden_file_is_repeated(Config) ->
    start(Config, [{setup, [{setting, 9}]}]),
    ?assertEqual({ended, ?QUIT}, hermod_rerun:run(golden(), [])),
    State = changed(golden(), #{function => state, arguments => [[]]}),
    ?assertMatch({returned, [_, 1, 2]}, hermod_rerun:run(State, [])),
    ?assertMatch({returned, [_, 9]}, hermod_rerun:run(State, [{own_setup, true}])),
    assert_refused("set-up has failed.*--own-setup", changed(golden(), #{setup => [{setting, wrong}]})),
    assert_refused("replay of set/1.*--own-setup", changed(golden(), #{replay => [{set, [wrong]}]})).

bad_files_are_refused(_) ->
    {ok, <<"hermod crash\n", 1:16, _:32, Body/binary>> = Whole} = file:read_file(golden()),
    assert_refused("no such file", new_path()),
    assert_refused("not a call", file_of("")),
    assert_refused("version 2.*upgrade", file_of(<<"hermod crash\n", 2:16>>)),
    [assert_refused("damaged", file_of(binary:part(Whole, 0, Size))) || Size <- [14, 19, byte_size(Whole) - 1]],
    Saved = binary_to_term(Body),
    Wrong = [Saved#{arguments := [fun erlang:self/0]}, Saved#{arguments := [self()]}, Saved#{replay := [x]},
             Saved#{child := {via, global, x}}, maps:remove(sandbox, Saved)],
    Compressed = term_to_binary(Saved#{arguments := [<<0:80000>>]}, [compressed]),
    [assert_refused("other than the data", file_of([<<"hermod crash\n", 1:16, (erlang:crc32(Bytes)):32>>, Bytes]))
     || Bytes <- [Compressed | lists:map(fun erlang:term_to_binary/1, Wrong)]].

some_calls_are_not_repeated(Config) ->
    start(Config, []),
    [assert_refused(Pattern, changed(golden(), Changes))
     || {Pattern, Changes} <- [{"a handle", #{arguments => [[value(open, [])]]}},
                               {"a callback", #{arguments => [{'$hermod_callback', 1, 0}]}},
                               {"a source", #{arguments => [{'$hermod_source', 1}]}},
                               {"not running", #{child => <<"other">>, module => other}},
                               {"not listed", #{kind => nif, module => lists}},
                               {"--no-sandbox", #{sandbox => true}}]],
    ?assertEqual({ended, ?QUIT}, hermod_rerun:run(changed(golden(), #{sandbox => true}), [{sandbox, false}])).

the_folder_is_bounded(_) ->
    Folder = new_path(),
    Add = fun() -> {ok, Path} = hermod_crash_folder:add(Folder, 1, "x"), Path end,
    List = fun() -> [filename:join(Folder, Name) || Name <- filelib:wildcard("*", Folder)] end,
    First = Add(),
    Old = [lists:concat([Folder, "/20000101T000000.000000Z-1-", N, ".crash"]) || N <- lists:seq(101, 199)],
    Foreign = Folder ++ "/1.crash",
    [ok = file:write_file(Path, "x") || Path <- [Foreign | Old]],
    Second = Add(),
    ?assertEqual([Foreign | tl(Old)] ++ [First, Second], List()),
    {ok, Sparse} = file:open(First, [write, raw]),
    ok = file:pwrite(Sparse, 256 bsl 20, "x"),
    ok = file:close(Sparse),
    Third = Add(),
    ?assertEqual([Foreign, Second, Third], List()),
    ?assertMatch({error, _}, hermod_crash_file:encode(#{arguments => lists:duplicate(65, <<0:(8 bsl 20)>>)})).

a_failed_save_is_logged(Config) ->
    start(Config, [{save_crashes, file_of("")}]),
    ?assertEqual({error, ?QUIT}, call(quit, [7])),
    logged("quit/1 .* is not saved: .*not a directory").
