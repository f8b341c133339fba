-module(hermod_guard_tests).
-include_lib("eunit/include/eunit.hrl").
-include("../../../../src/native/hermod_dist.hrl").

%% $TEST_SEED generates other terms.
frames_test_() ->
    [{timeout, 300, Test} || Test <- [fun terms_are_never_larger_than_measured/0,
                                      fun mutated_frames_are_judged/0,
                                      fun new_funs_are_counted/0,
                                      fun no_byte_grows_more_than_32_times/0,
                                      fun a_mark_lifts_no_limit/0]].

terms_are_never_larger_than_measured() ->
    seed(),
    Guard = guard(measured, []),
    [begin
         Term = term(2),
         Frame = message(term_to_binary(Term, [{minor_version, pick([0, 1, 2])}])),
         #{payload := {ok, Decoded}, size := Size} = hermod_guard:signal(Frame, Guard),
         ?assertEqual(Term, Decoded),
         ?assert(Size >= 8 * erts_debug:flat_size(Decoded), Term)
     end || _ <- lists:seq(1, 1000)].

%% No frame raises an exception, and no frame creates an atom that is not counted.
mutated_frames_are_judged() ->
    seed(),
    Guard = guard(mutated, [{max_atoms, 50}, {max_result, 100000}]),
    Frames = [mutated_frame() || _ <- lists:seq(1, 10100)],
    {First, Rest} = lists:split(100, Frames),
    [verdict(Frame, Guard) || Frame <- First], % loads the modules
    Before = erlang:system_info(atom_count),
    Verdicts = lists:usort([verdict(Frame, Guard) || Frame <- Rest]),
    ?assert(erlang:system_info(atom_count) =< Before + 50),
    ?assertEqual([malformed, ok, refused], Verdicts).

new_funs_are_counted() ->
    Guard = guard(funs, []),
    Functions = lists:usort([atom_to_binary(Name) || {Name, _} <- erlang:module_info(exports)]),
    Frames = [frame_of_funs(Name) || Name <- lists:sublist(Functions, 60)],
    Verdicts = [verdict(Frame, Guard) || Frame <- Frames],
    ?assertEqual(lists:duplicate(50, ok) ++ lists:duplicate(10, refused), Verdicts),
    ?assertEqual(ok, verdict(hd(Frames), Guard)).

%% The smallest form of each tag, in the container that costs most.
no_byte_grows_more_than_32_times() ->
    Leaves = [<<?NIL_EXT>>, <<97, 0>>, <<98, 0:32>>, <<70, 0:64>>, <<119, 0>>, <<115, 0>>,
              <<110, 0, 0>>, <<110, 8, 0, -1:64>>, <<111, 0:32, 0>>, <<109, 0:32>>, <<109, 1:32, 0>>,
              <<77, 1:32, 1, 0>>, <<107, 0:16>>, <<107, 200:16, 0:1600>>, <<104, 0>>, <<104, 1, 106>>,
              <<105, 0:32>>, <<108, 1:32, 106, 106>>, <<116, 0:32>>, <<116, 1:32, 106, 106>>],
    List = fun(Leaf) -> <<108, 100:32, (binary:copy(Leaf, 101))/binary>> end,
    Map = fun(Leaf) -> <<116, 200:32, << <<97, K, Leaf/binary>> || K <- lists:seq(1, 200) >>/binary>> end,
    [?assert(8 * erts_debug:flat_size(binary_to_term(<<?VERSION, Bytes/binary>>)) =< 32 * byte_size(Bytes), Leaf)
     || Leaf <- Leaves, Bytes <- [List(Leaf), Map(Leaf)]].

a_mark_lifts_no_limit() ->
    Limits = [{max_atoms, 5}, {max_result, 100000}],
    Answer = fun(Bytes, Guard) ->
        case hermod_guard:answer({value, 1}, Bytes, Guard) of
            #{control := {result, 1}, payload := Payload} -> Payload;
            malformed -> malformed
        end
    end,
    Result = fun(Value) -> term_to_binary({0, return, Value}) end,
    Deep = fun(Depth) -> lists:foldl(fun(_, Inner) -> {Inner} end, [], lists:seq(1, Depth)) end,
    Atoms = << <<119, 12, "never seen ", Letter>> || Letter <- "abcdefghij" >>,
    Boxed = guard(marked_boxed, [{sandbox, true} | Limits]),
    [begin
         ?assertEqual({ok, {0, return, Deep(1000)}}, Answer(Result(Deep(1000)), Guard)),
         ?assertMatch({refused, {max_result, _}, _}, Answer(Result(Deep(20000)), Guard)),
         ?assertMatch({refused, {max_result, _}, _}, Answer(Result(lists:duplicate(9000, [])), Guard)),
         ?assertMatch({refused, {max_atoms, 5}, _}, Answer(<<?VERSION, 104, 10, Atoms/binary>>, Guard)),
         ?assertEqual(malformed, Answer(term_to_binary({0, return, <<0:8000000>>}, [compressed]), Guard)),
         ?assertEqual(malformed, Answer(<<(Result(1))/binary, 0>>, Guard)),
         ?assertNotMatch({ok, _}, Answer(<<?VERSION, 104, 1, 105, -1:32>>, Guard))
     end || Guard <- [guard(marked, Limits), Boxed]],
    ?assertMatch({refused, fun_in_sandbox, _}, Answer(Result(fun lists:sum/1), Boxed)),
    ?assertMatch(#{ids := [_]}, hermod_guard:answer({value, 1}, Result(make_ref()), Boxed)).

guard(Name, Options) ->
    {ok, Read} = hermod_options:read([{name, Name}, {load, "none"} | Options]),
    {ok, Guard} = hermod_guard:connected(<<"native@localhost">>, hermod_guard:new(Read)),
    Guard.

verdict(Frame, Guard) ->
    case hermod_guard:signal(Frame, Guard) of
        #{payload := {refused, _, _}} -> refused;
        #{} -> ok;
        malformed -> malformed
    end.

message(Payload) -> <<?PASS_THROUGH, (term_to_binary({?SEND, '', self()}))/binary, Payload/binary>>.

frame_of_funs(Name) ->
    Funs = << <<?EXPORT_EXT, 119, 2, "ok", 119, (byte_size(Name)), Name/binary, 97, Arity>>
              || Arity <- lists:seq(1, 200) >>,
    message(<<?VERSION, ?SMALL_TUPLE_EXT, 200, Funs/binary>>).

mutated_frame() ->
    Valid = message(term_to_binary(term(1))),
    Mutate = fun(_, Bytes) -> mutate(<<Bytes/binary, 0>>) end,
    Frame = lists:foldl(Mutate, Valid, lists:seq(1, rand:uniform(2))),
    binary_part(Frame, 0, max(0, byte_size(Frame) - 1)).

mutate(Bytes) ->
    At = rand:uniform(byte_size(Bytes)) - 1,
    <<Before:At/binary, _, After/binary>> = Bytes,
    New = pick([<<>>, rand:bytes(1), rand:bytes(1), rand:bytes(2), <<255>>]),
    iolist_to_binary([Before, New, pick([After, After, After, <<>>]), pick([<<>>, <<>>, <<0>>])]).

term(0) ->
    Bytes = rand:bytes(rand:uniform(100)),
    pick([rand:uniform(300), -rand:uniform(1 bsl 31), rand:uniform(1 bsl 70), 1 bsl 3000,
          rand:normal(), ok, 'é', 'λ', [], binary_to_list(Bytes), Bytes, <<Bytes/binary, 1:3>>,
          self(), make_ref(), list_to_port("#Port<0.1>"), fun lists:sum/1,
          fun() -> Bytes end]);
term(Depth) ->
    Terms = [term(rand:uniform(Depth) - 1) || _ <- lists:seq(1, pick([0, 1, 2, 5, 5, 40]))],
    Map = maps:from_list([{Term, term(0)} || Term <- Terms]),
    pick([Terms, Terms ++ term(0), list_to_tuple(Terms), Map]).

seed() -> rand:seed(exsss, list_to_integer(os:getenv("TEST_SEED", "1"))).

pick(List) -> lists:nth(rand:uniform(length(List)), List).
