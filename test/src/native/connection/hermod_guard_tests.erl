-module(hermod_guard_tests).
-include_lib("eunit/include/eunit.hrl").
-include("../../../../src/native/hermod_dist.hrl").

%% $TEST_SEED generates other terms.
frames_test_() ->
    [{timeout, 300, Test} || Test <- [fun terms_are_never_larger_than_measured/0,
                                      fun mutated_frames_are_judged/0,
                                      fun new_funs_are_counted/0]].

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
