%% Typed functions in C++, as Erlang sees them. The native code is c_src/cxx.cpp.
-module(worker_cxx_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).
-import(unruly, [call/2, logged/1]).
-import(worker_typed_SUITE, [value/2, same/2, problem/1, refusal/2, await_alive/1]).

all() ->
    case target:kind() of
        hermod -> [values_come_back, mismatches_say_where, depth_is_bounded, functions, exceptions_keep_the_worker, an_exception_fails_the_setup,
                   classes_are_handles, cancel_keeps_the_worker, streams_yield_values, a_crash_names_the_function, signatures_are_in_the_file,
                   enums_are_atoms, binaries_have_many_forms, handles_keep_bytes, binaries_are_aligned, aligned_binaries_are_not_copied,
                   functions_run_on_a_node, two_libraries_keep_their_types, only_the_last_mismatch_is_printed];
        beam -> []
    end.

init_per_suite(Config) ->
    unruly:load_application(),
    Config.
end_per_suite(_) -> ok.

end_per_testcase(_, _) -> unruly:stop().

library() -> target:fixture("cxx.so").

start() -> unruly:start([{load, library()}, {timeout, ?PATIENCE}, {grace, ?PATIENCE}, {setup, [{bytes, <<"kept">>}, {how, not_at_all}]}]).

place() -> #{'__struct__' => 'Elixir.MyApp.Place', name => <<"Zürich"/utf8>>, at => {1.5, -2.0}, floor => nil}.

tree(0) -> #{is => 0};
tree(Levels) -> #{is => #{trees => [tree(Levels - 1)]}}.

-spec two_libraries_keep_their_types(list()) -> term().
two_libraries_keep_their_types(_) ->
    unruly:start([{load, [target:fixture(File) || File <- ["twin_image.so", "twin_text.so"]]}, {timeout, ?PATIENCE}]),
    ?assertEqual(#{area => 100}, value(area, [[{width, 2}]])),
    ?assertEqual(#{text => <<"hi?">>}, value(shout, [[{suffix, <<"?">>}]])).

values_come_back(_) ->
    start(),
    Binaries = [<<>>, <<0, 255>>, rand:bytes(1 bsl 20)],
    [?assertEqual(Value, same(Type, Value))
     || {Type, Values} <- [{char, [-128, 127]}, {short, [0, 65535]}, {int, [-(1 bsl 31)]}, {long, [-(1 bsl 63)]}, {size, [1 bsl 64 - 1]}, {float, [0.5]},
                           {string, Binaries}, {view, Binaries}, {text, [<<"é"/utf8>>]}, {scalars, [{true, 1.0e300, self(), [a | b], nil, {}}]},
                           {matrix, [[], [[], [true, false]]]}, {array, [[1, 2]]}, {map, [#{}, #{<<"a">> => 1, <<"b">> => 2}]}, {hash, [#{'é' => 1, 'λ' => 2}]},
                           {variant, [nil, 1, [1], ok]}, {place, [place(), (place())#{floor := 3}]}, {span, [#{from => 1, to => 2}]}, {tree, [tree(3)]}],
        Value <- Values],
    ?assertEqual(place(), same(place, maps:remove(floor, place()))),
    ?assertEqual([{caseless, true}, {levels, [1, 2]}], same(options, [])),
    ?assertEqual([{caseless, true}, {levels, [3]}], same(options, [{levels, [3]}])),
    ?assertEqual(#{from => 0, to => 5}, value(in_c, [[{step, 5}]])).

-spec functions_run_on_a_node(list()) -> term().
functions_run_on_a_node(_) ->
    Arguments = ["--load", library() ++ ":cxx", "--setup", "[{bytes, <<>>}, {how, not_at_all}]"],
    #{node := Node} = Daemon = target:start(hermod, #{hidden => true, subject => false, args => Arguments}),
    Place = place(),
    Peer = target:start_peer(),
    ?ON(Peer, begin
        ?assertEqual(tree(3), erpc:call(Node, cxx, same_tree, [tree(3)])),
        ?assertEqual(ok, erpc:call(Node, cxx, tell, [self(), Place])),
        ?EXPECT(Place)
    end),
    lists:foreach(fun target:stop/1, [Peer, Daemon]).

enums_are_atoms(_) ->
    start(),
    ?assertEqual([left, right, up], [same(side, Side) || Side <- [left, right, up]]),
    ?assertEqual("value: expected one of the atoms left, right, up, got 0", refusal(side, 0)),
    ?assertEqual(slow, value(speed_of, [low])).

binaries_have_many_forms(_) ->
    start(),
    ?assertEqual(<<1:64>>, same(packed, <<1:64>>)),
    ?assertMatch("value: expected a binary of packed float, whose size is a multiple of 4" ++ _, refusal(packed, <<1>>)),
    [?assertEqual({ok, << <<N:32/native>> || <<N/signed>> <= Bytes >>}, value(widened, [Bytes]))
     || Bytes <- [<<1, -1>>, rand:bytes(100000)]],
    ?assertEqual({error, no_numbers}, value(widened, [<<>>])),
    ?assertEqual(<<"abc">>, same(iodata, [$a, "b" | <<"c">>])),
    ?assertEqual([[1, 2], [1, 2], []], [same(bytes, Bytes) || Bytes <- [[1, 2], <<1, 2>>, <<>>]]),
    ?assertEqual([[1], <<1>>], [same(bytes_or_text, Bytes) || Bytes <- [[1], <<1>>]]).

handles_keep_bytes(_) ->
    start(),
    Texts = [<<"first">>, <<"other">>, <<>>],
    Excerpts = [value(excerpt, [Text]) || Text <- Texts],
    ?assertEqual(Texts, [value(excerpt_text, [Excerpt]) || Excerpt <- Excerpts]).

mismatches_say_where(_) ->
    start(),
    [?assertEqual(Expected, lists:sublist(refusal(Type, Value), length(Expected)))
     || {Type, Value, Expected} <- [{char, 128, "value: expected int8 (-128..127), got 128"},
                                    {short, -1, "value: expected uint16 (0..65535), got -1"},
                                    {long, 1 bsl 63, "value: expected int64 ("},
                                    {float, 1.0e300, "value: expected float, got 1.0e300"},
                                    {string, 1, "value: expected binary, got 1"},
                                    {text, <<0>>, "value: expected string without a zero byte"},
                                    {scalars, {}, "value: expected a tuple of 6 elements, got {}"},
                                    {scalars, {true, 1, self(), 1, 1, {}}, "value[4]: expected nil, got 1"},
                                    {matrix, [[], [true, 1]], "value[1][1]: expected boolean, got 1"},
                                    {matrix, [[] | 1], "value: expected a proper list"},
                                    {array, [1, 2, 3], "value: expected a list of 2 elements"},
                                    {map, #{1 => 1}, "value (a key): expected binary, got 1"},
                                    {hash, #{1 => 1}, "value (a key): expected atom, got 1"},
                                    {variant, [0.5], "value: expected nil or int or list(int) or atom, got [0.5]"},
                                    {place, #{}, "value: expected %MyApp.Place{}"},
                                    {place, (place())#{at := {1, []}}, "value.at[1]: expected double, got []"},
                                    {span, #{from => 1}, "value.to: expected int, got nothing"},
                                    {options, [{1, 1}], "value: expected one of the keys caseless, levels, got 1"}]],
    ?assertEqual([{2, <<"expected int, got 0.5">>}], problem(fun() -> call(step, [1, 0.5]) end)).

%% A variant forgets the mismatch of each alternative that it rejects, and the term of the one that remains is printed after the whole read.
-spec only_the_last_mismatch_is_printed(list()) -> term().
only_the_last_mismatch_is_printed(_) ->
    start(),
    Wide = #{is => #{trees => [#{is => Number} || Number <- lists:seq(1, 10000)]}},
    Deep = lists:foldl(fun(_, Tree) -> #{is => #{trees => [Tree]}} end, Wide, lists:seq(1, 100)),
    ?assertEqual(Deep, same(tree, Deep)),
    ?assertEqual([1000, 2000], same(variant, [1000, 2000])),
    ?assertEqual("value: expected int, got [{[1000]}]", refusal(int, [{[1000]}])),
    ?assertEqual("value.is: expected Branch or int, got [1000]", refusal(tree, #{is => [1000]})).

%% Each level of a tree is two structs.
depth_is_bounded(_) ->
    start(),
    ?assertEqual([tree(127), tree(127)], [same(tree, tree(127)), value(grow, [127])]),
    [?assertMatch({match, _}, re:run(refusal(tree, tree(Levels)), "expected at most 256 nested structs")) || Levels <- [128, 300]],
    ?assertError({failed, <<"the result has more than 256 nested structs">>}, call(make_with_tree, [128])),
    ?assertEqual(0, value(alive, [])).

functions(_) ->
    start(),
    ?assertEqual([3, ok], [value(step, [1, 2]), value(nothing, [])]),
    [?assertEqual(binary:copy(<<"k">>, 1 bsl 17), value(kept, [])) || _ <- [first, again]].

binaries_are_aligned(_) ->
    start(),
    Small = [rand:bytes(Size) || Size <- lists:seq(0, 32)],
    Views = #{1 => Small, 2 => [rand:bytes(100000) || _ <- [1, 2, 3]]},
    ?assertEqual({0, Views, Views}, value(aligned, [Views])),
    [?assertEqual(0, value(aligned_in_c, [Bytes, Bytes])) || Bytes <- Small],
    ?assertEqual(<<"kept">>, value(setup_bytes, [])).

aligned_binaries_are_not_copied(_) ->
    start(),
    Placements = [value(placement, [<<0:Size/unit:8>>, <<"text">>]) || Size <- lists:seq(0, 63)],
    ?assertEqual([{false, false}, {true, true}], lists:usort(Placements)),
    Larger = [<<1:Size/unit:8>> || Size <- lists:seq(200000, 200016)],
    [?assertEqual({true, true}, value(placement, [First, <<2:100000/unit:8>>])) || Bytes <- Larger, First <- [Bytes, {a, Bytes, b}]],
    [?assertEqual(0, value(aligned_in_c, [Bytes, Bytes])) || Bytes <- Larger],
    ?assertError(badarg, call(aligned_in_c, [hd(Larger), {hd(Larger)}])).

exceptions_keep_the_worker(_) ->
    start(),
    OsPid = value(getpid, []),
    [?assertEqual([{general, <<"no such argument">>}], problem(fun() -> call(Function, [argument]) end)) || Function <- [fail, fail_ok, fail_in_c]],
    [?assertError({failed, <<"100% too far">>}, call(Function, [range])) || Function <- [fail, fail_in_c]],
    ?assertError({failed, <<"the function threw an exception that is not a std::exception">>}, call(fail, [other])),
    ?assertEqual([{error, <<"100% too far">>}, {ok, 0}], [value(fail_ok, [How]) || How <- [range, not_at_all]]),
    ?assertError({failed, <<"cannot be made">>}, call(fail_to_read, [[[]]])),
    ?assertEqual(OsPid, value(getpid, [])).

an_exception_fails_the_setup(_) ->
    process_flag(trap_exit, true),
    ?assertEqual({error, {setup, <<"100% too far">>}},
                 hermod:start_link([{name, unruly}, {load, library()}, {setup, [{bytes, <<"kept">>}, {how, range}]}, {start_timeout, ?PATIENCE}])).

classes_are_handles(_) ->
    start(),
    ?assertEqual(nil, value(make, [0])),
    ?assertError({failed, <<"negative">>}, call(make, [-1])),
    Handles = [One, Two, Ticket] = [value(make, [1]), value(make, [2]), value(make_ticket, [])],
    ?assertEqual([102, 4], [value(alive, []), value(sum, [One, [Two, nil, One]])]),
    ?assertEqual([{2, <<"others[0]: expected box, got a handle of type ticket">>}], problem(fun() -> call(sum, [One, [Ticket]]) end)),
    lists:foreach(fun hermod:close/1, Handles),
    await_alive(0).

cancel_keeps_the_worker(_) ->
    start(),
    Self = self(),
    Box = value(make, [1]),
    Caller = spawn(fun() -> call(await_cancel, [Box, Self]) end),
    ?EXPECT(waiting),
    exit(Caller, kill),
    ?assertEqual(1, value(sum, [Box, []])).

streams_yield_values(_) ->
    start(),
    Large = binary:copy(<<"x">>, 1 bsl 16),
    Box = value(make, [1]),
    Items = fun(How) -> worker_typed_SUITE:items(worker_typed_SUITE:open(items, [Box, How])) end,
    [<<"text">>, #{from := 1, to := 2}, Large, Large, Yielded] = Items(not_at_all),
    ?assertError({failed, <<"100% too far">>}, Items(range)),
    ?assertEqual(3, value(sum, [Yielded, []])).

a_crash_names_the_function(_) ->
    start(),
    {error, _} = call(crash, [8]),
    _ = target:is_sanitized()
        orelse logged("SIGSEGV in crash\\(unsigned long\\) at cxx.cpp:\\d+\n  during crash, called by <[0-9.]+>$"),
    3 = value(step, [1, 2]).

signatures_are_in_the_file(_) ->
    {ok, Bytes} = file:read_file(library()),
    {match, Found} = re:run(Bytes, "\\x7fhermod1 ([^\\0]*)\\0", [global, {capture, all_but_first, binary}]),
    Signatures = [re:replace(Text, "\"[^\"]*cxx.cpp\", \\d+", "PLACE", [{return, list}]) || [Text] <- Found],
    ?assertEqual([], ["EXPORT(PLACE, int, step, (int), (int))",
                      "EXPORT_OK(PLACE, void, nothing)",
                      "EXPORT(PLACE, int, sum, (box, first), (list(optional(box)), others))",
                      "EXPORT(PLACE, map(atom, int), same_hash, (map(atom, int), value))",
                      "EXPORT_OK(PLACE, packed(int), widened, (packed(int8)))",
                      "ENUM(side, \"left\", \"right\", \"up\")",
                      "FAIL(\"no_numbers\")",
                      "HANDLE(ticket, \"Ticket\")",
                      "STRUCT(geo::Place, \"MyApp.Place\", (binary, name), (tuple(double, double), at), (optional(int), floor))",
                      "STRUCT(Tree, \"\", (variant(Branch, int), is))",
                      "STRUCT(c_span, \"\", (int, from), (int, to))",
                      "KEYWORDS(Options, (boolean, caseless), (list(int), levels))"] -- Signatures).
