%% Typed functions, handles, set-up and streams, as Erlang sees them. The native code is c_src/typed.
-module(worker_typed_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).
-import(unruly, [call/2, call/3, logged/1]).

all() ->
    case target:kind() of
        hermod -> [values_come_back, integers_have_their_ranges, mismatches_say_where, results, failures, a_crash_names_the_function,
                   packed_numbers, iodata_is_joined, enums_are_atoms, failures_with_atoms, a_generated_module,
                   handles_keep_bytes, kept_bytes_are_freed,
                   setup_runs_in_each_worker, a_failed_setup_fails_the_start, options_come_from_the_configuration, children_have_any_name,
                   handles_reach_their_worker, handles_are_freed_with_their_holders, old_handles_are_freed, parents_outlive_children,
                   close_takes_children_first, close_outlasts_a_busy_worker, an_object_has_one_handle, handles_have_types,
                   lost_results_leak_nothing, long_chains_need_no_stack, disowning_keeps_the_other_parents,
                   stale_handles_mean_nothing, waiting_calls_go_stale, handles_of_two_workers, cancel_keeps_the_worker,
                   streams_end, streams_wait_for_their_consumer, streams_take_constant_memory, streams_in_trouble, streams_of_handles,
                   streams_yield_their_failure, a_large_argument_needs_no_option, typed_functions_of_a_node];
        beam -> []
    end.

init_per_suite(Config) ->
    unruly:load_application(),
    Config.
end_per_suite(_) -> ok.

end_per_testcase(_, _) -> unruly:stop().

library() -> target:fixture("typed.so").

start() -> start([]).
start(Options) -> unruly:start([{load, library()}, {timeout, ?PATIENCE}, {grace, ?PATIENCE} | Options]).

value(Function, Arguments) ->
    {ok, Value} = call(Function, Arguments),
    Value.

same(Type, Value) -> value(list_to_atom("same_" ++ atom_to_list(Type)), [Value]).

%% Returns what the shell prints for the wrong argument.
problem(Fun) ->
    try Fun() of
        Value -> error({accepted, Value})
    catch
        error:badarg:Stack -> maps:to_list(hermod_failure:format_error(badarg, Stack))
    end.

refusal(Type, Value) ->
    [{1, Text}] = problem(fun() -> same(Type, Value) end),
    binary_to_list(Text).

%% Runs Fun in another process, and returns its result after that process has exited.
elsewhere(Fun) ->
    {_, Ref} = spawn_monitor(fun() -> exit({value, Fun()}) end),
    ?EXPECT({'DOWN', Ref, _, _, Reason}, begin {value, Value} = Reason, Value end).

await_alive(Count) -> target:wait(fun() -> garbage_collect(), value(alive, []) =:= Count end).

%% A worker without handles is replaced if a cancelled call keeps another call waiting.
await_idle() ->
    target:wait(fun() -> [] =:= [busy || #{busy := true} <- map_get(programs, hermod:info(unruly))] end).

%% ---- types

values_come_back(_) ->
    start(),
    Place = #{'__struct__' => 'Elixir.MyApp.Place', name => <<"Zürich"/utf8>>, at => {1.5, -2.0}, floor => nil},
    [?assertEqual(Value, same(Type, Value))
     || {Type, Values} <- [{boolean, [true, false]}, {float, [0.5]}, {double, [1.0e300]}, {string, [<<>>, <<"é"/utf8>>, <<255>>]}, {atom, [ok, 'é', 'λ']},
                           {binary, [<<>>, <<0>>, rand:bytes(1 bsl 20)]}, {pid, [self()]}, {term, [{make_ref(), [a | b], #{}, fun lists:sum/1}]},
                           {ints, [[], "abc", [1, -1, 1000]]}, {matrix, [[[], [1], [2, 3]]]}, {counts, [#{}, #{<<"a">> => 1, <<"b">> => 2}]},
                           {maybe_int, [nil, 0]}, {point, [{1.0, 2.0}]}, {place, [Place, Place#{floor := 3}]}, {span, [#{from => 1, to => 2}]}],
        Value <- Values],
    ?assertEqual(2.0, same(double, 2)),
    ?assertEqual(Place, same(place, maps:remove(floor, Place#{other => 1}))),
    ?assertEqual([{caseless, false}, {level, 0}, {locale, nil}], same(options, [])),
    ?assertEqual([{caseless, true}, {level, 1}, {locale, <<"de">>}], same(options, [{level, 1}, {locale, <<"de">>}, {caseless, true}, {level, 2}])).

integers_have_their_ranges(_) ->
    start(),
    Signed = [{Type, -(1 bsl (Bits - 1)), 1 bsl (Bits - 1) - 1} || {Type, Bits} <- [{int8, 8}, {int16, 16}, {int32, 32}, {int, 32}, {int64, 64}]],
    Unsigned = [{Type, 0, 1 bsl Bits - 1} || {Type, Bits} <- [{uint8, 8}, {uint16, 16}, {uint32, 32}, {uint64, 64}, {size, 64}]],
    [begin
         ?assertEqual([Least, 0, Most], [same(Type, N) || N <- [Least, 0, Most]]),
         [?assertEqual(lists:flatten(io_lib:format("value: expected ~s (~b..~b), got ~b", [Type, Least, Most, N])), refusal(Type, N))
          || N <- [Least - 1, Most + 1]]
     end || {Type, Least, Most} <- Signed ++ Unsigned].

mismatches_say_where(_) ->
    start(),
    Place = #{'__struct__' => 'Elixir.MyApp.Place', name => <<>>, at => {1, 2}},
    [?assertEqual(Expected, lists:sublist(refusal(Type, Value), length(Expected)))
     || {Type, Value, Expected} <- [{int, 1.5, "value: expected int, got 1.5"},
                                    {float, 1.0e300, "value: expected float, got 1.0e300"},
                                    {string, <<0>>, "value: expected string without a zero byte, got <<0>>"},
                                    {binary, <<1:1>>, "value: expected binary, got <<1"},
                                    {boolean, 1, "value: expected boolean, got 1"},
                                    {matrix, [[], [1, 2.5]], "value[1][1]: expected int, got 2.5"},
                                    {ints, [1 | 2], "value: expected a proper list, got [1"},
                                    {counts, #{1 => 1}, "value (a key): expected string, got 1"},
                                    {point, {1}, "value: expected a tuple of 2 elements, got {1}"},
                                    {place, #{}, "value: expected %MyApp.Place{}, got "},
                                    {place, Place#{at := {1, []}}, "value.at.y: expected double, got []"},
                                    {span, #{from => 1}, "value.to: expected int, got nothing"},
                                    {options, [{level, 300}], "value.level: expected int8 (-128..127), got 300"},
                                    {options, [{1, 1}], "value: expected one of the keys caseless, level, locale, got 1"},
                                    {options, [1], "value: expected a keyword list, got [1]"}]],
    ?assert(lists:suffix("timeout; the options of the call go into a second list", refusal(options, [{timeout, 1}]))),
    ?assert(length(refusal(int, lists:seq(1, 100000))) < 300),
    ?assertEqual([{2, <<"b: expected int, got 0.5">>}], problem(fun() -> call(step, [1, 0.5]) end)).

results(_) ->
    start(),
    ?assertEqual(3, value(step, [1, 2])),
    ?assertEqual([ok, ok, nil, mixed], [value(Function, []) || Function <- [nothing, nothing_ok, null, by_hand]]),
    ?assertEqual({1, <<"a">>}, value(pair, [1, <<"a">>])),
    ?assertEqual(<<"text">>, value(copy, [<<"text">>])),
    [?assertEqual(binary:copy(<<7>>, Size), value(filled, [Size, 7])) || Size <- [0, 100, 1 bsl 16, 1 bsl 23]].

failures(_) ->
    start(),
    OsPid = value(getpid, []),
    ?assertEqual([1, {ok, 1}, {error, <<"3 is odd">>}], [value(half, [2]), value(half_ok, [2]), value(half_ok, [3])]),
    ?assertError({failed, <<"3 is odd">>}, call(half, [3])),
    [?assertEqual([{general, <<"-1 is negative">>}], problem(fun() -> call(Function, [-1]) end)) || Function <- [half, half_ok]],
    ?assertError({bad_result, _}, call(not_a_number, [])),
    ?assertError(system_limit, call(filled, [1 bsl 63, 0])),
    ?assertEqual(OsPid, value(getpid, [])).

packed_numbers(_) ->
    start(),
    [begin
         Binaries = [<<>>, Bytes, binary:copy(Bytes, 70000)],
         ?assertEqual(Binaries, [same(list_to_atom("packed_" ++ Type), Binary) || Binary <- Binaries]),
         ?assertEqual(Number, value(list_to_atom("last_" ++ Type), [<<0:64, Bytes/binary>>]))
     end || {Type, Number, Bytes} <- [{"double", 1.5, <<1.5:64/native-float>>}, {"float", 1.5, <<1.5:32/native-float>>},
                                      {"int8", -2, <<-2>>}, {"uint16", 258, <<258:16/native>>},
                                      {"int32", -2, <<-2:32/native>>}, {"uint64", 1 bsl 63, <<(1 bsl 63):64/native>>}]],
    ?assert(value(is_in_request, [rand:bytes(1 bsl 17)])),
    ?assertEqual("value: expected a binary of packed double, whose size is a multiple of 8, got the size 12",
                 refusal(packed_double, <<0:96>>)),
    ?assertEqual("value: expected a binary of packed float, got [1.5]", refusal(packed_float, [1.5])),
    ?assertError({bad_result, _}, call(miscounted, [1])),
    ?assertError(system_limit, call(miscounted, [1 bsl 61])).

deep_iolist(Levels) -> lists:foldl(fun(N, Before) -> [Before, N rem 256] end, [], lists:seq(1, Levels)).
deep_text(Levels, Last) -> [lists:foldl(fun(N, Before) -> [Before, N rem 256 | <<"&lt;">>] end, [], lists:seq(1, Levels)), Last].

iodata_is_joined(_) ->
    start(),
    [?assertEqual(iolist_to_binary(Data), same(iodata, Data))
     || Data <- [<<>>, [], <<"a">>, "abc", [[], [[]]], [0, 255, [<<"a">>, "bc" | <<"d">>], 7 | <<"e">>],
                 [rand:bytes(1 bsl 17), $,, rand:bytes(1 bsl 18)], lists:duplicate(70000, 1), deep_iolist(100),
                 deep_text(1100, <<>>), deep_text(50000, rand:bytes(1 bsl 17))]],
    [?assertMatch("value: expected iodata, got " ++ _, refusal(iodata, Data))
     || Data <- [1, a, [256], [-1], [1 | 2], [[<<>> | 2], 3], [<<1:1>>], <<1:1>>, [[a]], [{}]]].

enums_are_atoms(_) ->
    start(),
    ?assertEqual([0, -7, -7, 1 bsl 20], [value(number_of, [Shade]) || Shade <- [light, dark, dim, unix]]),
    ?assertEqual([light, dark, dark, unix], same(shades, [light, dark, dim, unix])),
    ?assertEqual([sheet_is_damaged, sheet_is_locked], [same(code, sheet_is_damaged), value(code_of, [$,])]),
    ?assertEqual("value[1]: expected one of the atoms light, dark, dim, unix, got 0", refusal(shades, [dim, 0])),
    ?assertError({bad_result, <<"the enum code has no atom for -2">>}, call(code_of, [-2])).

failures_with_atoms(_) ->
    start(),
    ?assertEqual({error, sheet_is_encrypted}, value(sheet, [<<7>>, <<1>>])),
    ?assertEqual(7, value(last_freed, [])),
    ?assertEqual({error, sheet_is_damaged}, value(fail_with_code, [-1])),
    ?assertEqual({error, <<"the enum code has no atom for 5">>}, value(fail_with_code, [5])),
    ?assertError({failed, <<"sheet_is_encrypted">>}, call(raise_atom, [])).

a_generated_module(_) ->
    File = filename:join([target:log_dir(), target:unique("generated"), "typed_native.erl"]),
    ok = hermod_erlang_module:write(library(), typed, File),
    {ok, Text} = file:read_file(File),
    [?assertNotEqual(nomatch, string:find(Text, Line), Line)
     || Line <- ["-type error_reason() :: sheet_is_damaged | sheet_is_encrypted | sheet_is_locked.",
                 "-type shade() :: light | dark | dim | unix.",
                 "-type packed_double() :: binary().",
                 "-spec same_iodata(Value :: iodata()) -> binary().",
                 "-spec fail_with_code(Number :: -128..127) -> ok | {error, error_reason() | binary()}."]],
    {ok, Module, Beam} = compile:file(File, [binary, report | [warnings_as_errors || os:getenv("WERROR") =:= "1"]]),
    {module, Module} = code:load_binary(Module, File, Beam),
    ?assertEqual([], [dim, caseless, sheet_is_encrypted] -- Module:'$atoms'()),
    start(),
    Deep = deep_iolist(100000),
    ?assertEqual(iolist_to_binary(Deep), Module:same_iodata(Deep, [{name, unruly}])),
    ?assertMatch([{1, <<"value: expected iodata", _/binary>>}], problem(fun() -> Module:same_iodata([a], [{name, unruly}]) end)).

a_crash_names_the_function(_) ->
    start(),
    {error, _} = call(crash, [8]),
    _ = target:is_sanitized() orelse os:find_executable("addr2line") =:= false
        orelse logged("SIGSEGV in crash at types.c:\\d+\n  during crash, called by <[0-9.]+>$"),
    3 = value(step, [1, 2]).

%% ---- set-up and options

setup_runs_in_each_worker(_) ->
    start([{setup, [{greeting_text, <<"hello">>}]}]),
    ?assertEqual({<<"hello">>, 1}, value(greeting, [])),
    {error, _} = call(crash, [8]),
    ?assertEqual({<<"hello">>, 1}, value(greeting, [])).

a_failed_setup_fails_the_start(_) ->
    process_flag(trap_exit, true),
    Start = fun(File, Setup) ->
        hermod:start_link([{name, unruly}, {load, File}, {setup, Setup}, {size, 2}, {start_timeout, ?PATIENCE}])
    end,
    ?assertEqual({error, {setup, <<"/ exists">>}}, Start(library(), [{unless_exists, <<"/">>}])),
    ?assertEqual({error, {setup, <<"greeting_text: expected string, got 1">>}}, Start(library(), #{greeting_text => 1})),
    ?assertMatch({error, {setup, <<"setup: expected one of the keys greeting_text, unless_exists, got ", _/binary>>}}, Start(library(), [{other, 1}])),
    ?assertEqual({error, {setup, <<"the native code has no HM_SETUP">>}}, Start(unruly:library(), [{a, 1}])),
    File = filename:join(target:log_dir(), target:unique("file")),
    start([{setup, [{unless_exists, list_to_binary(File)}]}]),
    OsPid = value(getpid, []),
    ok = file:write_file(File, ""),
    hermod:restart(unruly),
    logged("its set-up has failed: .* exists"),
    ?assertEqual(OsPid, value(getpid, [])).

options_come_from_the_configuration(_) ->
    application:set_env(typed_app, unruly, [{size, 3}, {setup, [{greeting_text, <<"configured">>}]}, {a_key_of_the_application, 1}]),
    start([{otp_app, typed_app}, {size, 2}]),
    ?assertEqual({<<"configured">>, 1}, value(greeting, [])),
    ?assertMatch(#{programs := [_, _]}, hermod:info(unruly)).

children_have_any_name(_) ->
    [begin
         {ok, Pid} = hermod:start_link([{name, Name}, {load, library()}, {start_timeout, ?PATIENCE}, {timeout, ?PATIENCE}]),
         {ok, Box} = hermod:call(Name, new, [5]),
         ?assertEqual({ok, 5}, hermod:call(Pid, value, [Box])),
         ok = hermod:close(Box),
         ?assertEqual({error, closed}, hermod:call(Name, value, [Box])),
         ok = gen_server:stop(Pid),
         ?assertEqual([{error, not_started}, {error, not_started}], [hermod:call(Child, alive, []) || Child <- [Name, Pid]])
     end || Name <- [{global, {typed, 1}}, {via, global, "typed"}]].

%% ---- handles

handles_reach_their_worker(_) ->
    start([{size, 4}]),
    Boxes = [{N, value(new, [N])} || N <- lists:seq(1, 8)],
    ?assertEqual(4, length(lists:usort([value(worker, [Box]) || {_, Box} <- Boxes]))),
    Callers = [spawn_monitor(fun() -> [N = value(value, [value(child, [Box, N])]) || _ <- lists:seq(1, 50)] end) || {N, Box} <- Boxes, _ <- [1, 2]],
    [?EXPECT({'DOWN', Ref, _, _, Reason}, ?assertEqual(normal, Reason)) || {_, Ref} <- Callers],
    {error, _} = call(crash, [8]),
    target:wait(fun() -> lists:all(fun(#{ready := IsReady}) -> IsReady end, map_get(programs, hermod:info(unruly))) end),
    ?assertEqual(4, length(lists:usort([value(worker, [value(new, [N])]) || N <- lists:seq(1, 4)]))).

handles_are_freed_with_their_holders(_) ->
    start(),
    Table = ets:new(boxes, [public]),
    elsewhere(fun() -> ets:insert(Table, {kept, value(new, [1])}), length(value(many, [5000])) end),
    await_alive(1),
    ?assertEqual(1, elsewhere(fun() -> value(value, [ets:lookup_element(Table, kept, 2)]) end)),
    ets:delete(Table),
    await_alive(0).

old_handles_are_freed(_) ->
    start(),
    elsewhere(fun() -> Boxes = value(many, [1200]), timer:sleep(600), 1200 = value(alive, []), length(Boxes) end),
    await_alive(0).

handles_keep_bytes(_) ->
    start(),
    Sides = [{rand:bytes(Size), rand:bytes(Size)} || Size <- [100, 100, 0, 1 bsl 20, 1 bsl 20]],
    Sheets = [element(2, value(sheet, [Front, [Back]])) || {Front, Back} <- Sides],
    ?assertEqual(Sides, [value(sides, [Sheet]) || Sheet <- Sheets]),
    Reprinted = [value(reprint, [Sheet, <<"new">>]) || Sheet <- Sheets],
    ?assertEqual([{Front, <<"new">>} || {Front, _} <- Sides], [value(sides, [Sheet]) || Sheet <- Reprinted]).

%% A leak on either path would take 100 MiB.
kept_bytes_are_freed(_) ->
    start(),
    Front = binary:copy(<<9>>, 1 bsl 20),
    [begin
         {error, _} = value(sheet, [Front, <<1>>]),
         {ok, Sheet} = value(sheet, [Front, <<>>]),
         ok = hermod:close(Sheet),
         9 = value(last_freed, [])
     end || _ <- lists:seq(1, 100)],
    ?assert(target:is_sanitized() orelse hermod_system:resident_bytes(value(getpid, [])) < 70 bsl 20).

parents_outlive_children(_) ->
    start(),
    elsewhere(fun() ->
        [Sum, Clone] = elsewhere(fun() -> [value(sum, [[value(new, [1]), value(child, [value(new, [10]), 2])]]), value(clone, [value(new, [20])])] end),
        await_alive(5),
        ?assertEqual([20], value(freed, [])),
        ?assertEqual([3, 20], [value(value, [Box]) || Box <- [Sum, Clone]]),
        hermod:close(Clone)
    end),
    await_alive(0),
    ?assertMatch([20, 20, 3, A, B, C] when [A, B, C] =:= [1, 2, 10]; [A, B, C] =:= [2, 10, 1]; [A, B, C] =:= [2, 1, 10], value(freed, [])).

disowning_keeps_the_other_parents(_) ->
    start(),
    [begin
         Parents = [Root, Other] = [value(new, [N]) || N <- [1, 2]],
         Old = value(child, [Root, 10]),
         New = value(replace, [value(replace, [Old, [Other, value(child, [Old, 3])]]), []]),
         ?assertEqual({{error, closed}, 12}, {call(value, [Old]), value(value, [New])}),
         ok = hermod:close(lists:nth(Closed, Parents)),
         ?assertEqual({error, closed}, call(value, [New]))
     end || Closed <- [1, 2]].

close_takes_children_first(_) ->
    start(),
    Root = value(new, [1]),
    Child = value(child, [Root, 2]),
    Grandchild = value(child, [Child, 3]),
    [ok = hermod:close(Root) || _ <- [1, 2]],
    ?assertEqual([3, 2, 1], value(freed, [])),
    [?assertEqual({error, closed}, call(value, [Box])) || Box <- [Root, Child, Grandchild]],
    Consumed = value(new, [4]),
    ok = value(consume, [Consumed]),
    ?assertEqual({error, closed}, call(value, [Consumed])),
    ?assertEqual([3, 2, 1, 4], value(freed, [])),
    ?assertError(badarg, hermod:close(make_ref())),
    ?assertError(badarg, hermod:close(atomics:new(4, []))).

close_outlasts_a_busy_worker(_) ->
    start(),
    Self = self(),
    Box = value(new, [1]),
    Caller = spawn(fun() -> call(wait, [Box, Self]) end),
    ?EXPECT(waiting),
    {error, busy} = elsewhere(fun() -> hermod:close(Box, 10) end),
    exit(Caller, kill),
    ?assertEqual({{error, closed}, [1]}, {call(value, [Box]), value(freed, [])}).

an_object_has_one_handle(_) ->
    start(),
    elsewhere(fun() ->
        Child = elsewhere(fun() -> Root = value(new, [1]), Made = value(child, [Root, 2]), Root = value(parent, [Made]), Made end),
        ?assertEqual(#{Child => [Child]}, same(term, #{Child => [Child]})),
        ?assertEqual(nil, value(parent, [value(parent, [Child])])),
        %% Each round drops the parent's handle, so releases race with exports
        [1 = elsewhere(fun() -> timer:sleep(N rem 3), value(value, [value(parent, [Child])]) end) || N <- lists:seq(1, 200)],
        ?assertEqual([], value(freed, [])),
        value(value, [Child])
    end),
    await_alive(0).

handles_have_types(_) ->
    start(),
    {ok, Other} = hermod:start_link([{name, other}, {load, library()}, {start_timeout, ?PATIENCE}]),
    [{1, Text}] = problem(fun() -> hermod:call(other, value, [value(new, [1])], ?PATIENCE) end),
    ?assertMatch({match, _}, re:run(Text, ", which is a handle of the child unruly$")),
    ok = gen_server:stop(Other),
    Label = value(label, [value(new, [1])]),
    ?assertEqual([{1, <<"box: expected box, got a handle of type label">>}], problem(fun() -> call(value, [Label]) end)),
    [?assertMatch([{1, <<"box: expected box, got ", _/binary>>}], problem(fun() -> call(value, [Wrong]) end)) || Wrong <- [1, make_ref(), atomics:new(4, [])]].

lost_results_leak_nothing(_) ->
    start([{max_result, 10000}]),
    ?assertEqual({error, <<"it is broken">>}, value(broken, [])),
    ?assertError({bad_result, _}, call(weighed, [0])),
    ?assertError(system_limit, call(weighed, [20000])),
    ?assertError(system_limit, call(many, [100])),
    ?assertEqual(0, value(alive, [])).

long_chains_need_no_stack(_) ->
    start(),
    Root = value(new, [0]),
    Last = lists:foldl(fun(N, Parent) -> value(child, [Parent, N]) end, Root, lists:seq(1, 3000)),
    ok = hermod:close(Root),
    ?assertEqual({0, {error, closed}}, {value(alive, []), call(value, [Last])}).

stale_handles_mean_nothing(_) ->
    start(),
    Old = value(new, [1]),
    {error, _} = call(crash, [8]),
    New = value(new, [2]),
    ?assertEqual({error, stale_handle}, call(value, [Old])),
    ?assertEqual({error, stale_handle}, hermod:close(Old)),
    ?assertEqual(2, value(value, [New])),
    unruly:stop(),
    ?assertEqual({error, stale_handle}, hermod:close(New)),
    start(),
    _ = value(new, [3]),
    ?assertEqual({error, stale_handle}, call(value, [New])).

waiting_calls_go_stale(_) ->
    start([{size, 2}]),
    Self = self(),
    Box = value(new, [1]),
    OsPid = value(worker, [Box]),
    spawn(fun() -> Self ! {running, call(wait, [Box, Self])} end),
    ?EXPECT(waiting),
    ?assertEqual({error, busy}, call(value, [Box], 20)),
    ?assertNotEqual(OsPid, value(getpid, [])),
    spawn(fun() -> Self ! {queued, call(value, [Box])} end),
    target:wait(fun() -> map_get(waiting, hermod:info(unruly)) =:= 1 end),
    os:cmd("kill -9 " ++ integer_to_list(OsPid)),
    ?EXPECT({running, {error, {signal, sigkill}}}),
    ?EXPECT({queued, {error, stale_handle}}).

handles_of_two_workers(_) ->
    start([{size, 2}]),
    [A, B] = [value(new, [N]) || N <- [1, 2]],
    ?assertEqual({error, different_workers}, call(sum, [[A, B]])),
    ?assertEqual(6, value(value, [value(sum, [[A, value(child, [A, 5])]])])).

cancel_keeps_the_worker(_) ->
    start(),
    Self = self(),
    Root = value(new, [1]),
    [begin
         Caller = spawn(fun() -> call(wait, [Box, Self]) end),
         ?EXPECT(waiting),
         exit(Caller, kill),
         ?assertEqual(1, value(value, [Root]))
     end || Box <- [Root, value(child, [Root, 2])]],
    ?assertMatch({error, Reason} when Reason =:= timeout; Reason =:= busy, call(wait, [Root, Self], 50)),
    ?assertEqual(1, value(value, [Root])).

%% ---- streams

open(Function, Arguments) ->
    {ok, Stream} = hermod:stream(unruly, Function, Arguments),
    Stream.

items(Stream) ->
    case hermod:next(Stream) of
        {ok, Item} -> [Item | items(Stream)];
        done -> []
    end.

streams_end(_) ->
    start(),
    [?assertEqual(lists:seq(1, Last), items(open(count, [Last]))) || Last <- [0, 1, 16, 17, 5000]],
    Stream = open(count, [0]),
    ?assertEqual([done, done], [hermod:next(Stream), hermod:next(Stream)]),
    ?assertMatch([{1, <<"last: expected uint64, got 0.5">>}], problem(fun() -> items(open(count, [0.5])) end)),
    ?assertMatch([{general, <<"the function is a stream", _/binary>>}], problem(fun() -> call(count, [1]) end)),
    ?assertMatch([{2, _}], problem(fun() -> items(open(alive, [])) end)),
    ?assertError({failed, <<"hm_yield works only in HM_STREAM">>}, call(yield_in_function, [])),
    ?assertEqual([], given:mailbox()).

streams_wait_for_their_consumer(_) ->
    start(),
    OsPid = value(getpid, []),
    Stream = open(count, [1 bsl 60]),
    [{ok, N} = hermod:next(Stream) || N <- lists:seq(1, 8)],
    target:wait(fun() -> [queue:len(Items) || Items <- tuple_to_list(sys:get_state(element(2, Stream))), queue:is_queue(Items)] =:= [16] end),
    ?assertEqual({error, busy}, elsewhere(fun() -> call(yielded, [], 20) end)),
    ok = hermod:close_stream(Stream),
    await_idle(),
    ?assertEqual({24, []}, {value(yielded, []), given:mailbox()}),
    {ok, 1} = elsewhere(fun() -> hermod:next(open(count, [1 bsl 60])) end),
    await_idle(),
    ?assertEqual(OsPid, value(getpid, [])).

streams_take_constant_memory(_) ->
    start(),
    OsPid = value(getpid, []),
    Stream = open(chunks, [2048, 1 bsl 20]),
    Before = erlang:memory(binary),
    Peak = lists:foldl(fun(N, Most) ->
        {ok, <<First, _/binary>> = Chunk} = hermod:next(Stream),
        {First, 1 bsl 20} = {N rem 256, byte_size(Chunk)},
        max(Most, if N rem 64 =:= 0 -> erlang:memory(binary); true -> 0 end)
    end, 0, lists:seq(0, 2047)),
    done = hermod:next(Stream),
    ?assert(Peak - Before < 200 bsl 20, Peak - Before),
    ?assert(target:is_sanitized() orelse hermod_system:resident_bytes(OsPid) < 50 bsl 20).

streams_in_trouble(_) ->
    start([{max_result, 10000}]),
    OsPid = value(getpid, []),
    Second = fun(Kind) -> Stream = open(trouble, [Kind]), {ok, first} = hermod:next(Stream), hermod:next(Stream) end,
    ?assertError({failed, <<"it has failed">>}, Second(fail)),
    ?assertError({bad_result, _}, Second(nan)),
    ?assertError(system_limit, hermod:next(open(chunks, [100, 20000]))),
    await_idle(),
    {ok, Stalled} = hermod:stream(unruly, trouble, [stall], 100),
    ?assertMatch({error, _}, case hermod:next(Stalled) of {ok, first} -> hermod:next(Stalled); Late -> Late end),
    await_idle(),
    ?assertEqual(OsPid, value(getpid, [])),
    ?assertEqual({error, {exit_status, 3}}, Second(exit)).

streams_yield_their_failure(_) ->
    start(),
    Items = [{ok, Number} || Number <- lists:seq(1, 40)],
    ?assertEqual(Items, results_of([40, done])),
    ?assertEqual(Items ++ [{error, sheet_is_encrypted}], results_of([40, atom])),
    ?assertEqual([{error, <<"it has failed">>}], results_of([0, text])),
    ?assertError(badarg, results_of([1, other])),
    {ok, Halted} = hermod:stream(unruly, results, [1000, atom]),
    {ok, {ok, 1}} = hermod:next(Halted),
    ok = hermod:close_stream(Halted),
    await_idle(),
    ?assertEqual([{ok, 1}], results_of([1, done])).

results_of(Arguments) ->
    {ok, Stream} = hermod:stream(unruly, results, Arguments),
    remaining_items(Stream).

remaining_items(Stream) ->
    case hermod:next(Stream) of
        {ok, Item} -> [Item | remaining_items(Stream)];
        done -> []
    end.

a_large_argument_needs_no_option(_) ->
    start([{timeout, infinity}]),
    Large = binary:copy(rand:bytes(1 bsl 20), 129),
    ?assert(Large =:= same(binary, Large)),
    unruly:stop(),
    start([{args, ["--max-frame", "1M"]}]),
    ?assertError(system_limit, same(binary, binary:part(Large, 0, 2 bsl 20))).

streams_of_handles(_) ->
    start(),
    elsewhere(fun() ->
        Stream = open(boxes, []),
        Boxes = [element(2, hermod:next(Stream)) || _ <- lists:seq(1, 40)],
        ok = hermod:close_stream(Stream),
        ?assertEqual(lists:seq(0, 39), [value(value, [Box]) || Box <- Boxes])
    end),
    await_alive(0).

%% ---- without an application

typed_functions_of_a_node(_) ->
    Target = target:start(#{args => ["--load", library() ++ ":typed"]}),
    Peer = target:start_peer(),
    Node = maps:get(node, Target),
    ?ON(Peer, begin
        ?assertEqual([3, {nil, 1}], [erpc:call(Node, typed, step, [1, 2]), erpc:call(Node, typed, greeting, [])]),
        ?assertError({exception, {bad_result, <<"a node returns handles only", _/binary>>}, _}, erpc:call(Node, typed, new, [1])),
        ?assertEqual(0, erpc:call(Node, typed, alive, []))
    end),
    target:stop(Peer),
    target:stop(Target).
