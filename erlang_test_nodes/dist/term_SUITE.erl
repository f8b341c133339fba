%% The target accepts the same bytes as binary_to_term/1 of the running release, both for normal terms and for terms that are broken in each
%% known way. A BEAM that received bytes which it refuses would close the connection.
-module(term_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(TERMS, 400).

all() -> [good_terms, known_breaks, random_breaks].

init_per_suite(C) -> given:nodes(C).
init_per_testcase(_, C) ->
    Seed = rand:seed(exsss, list_to_integer(os:getenv("TEST_SEED", "16"))),
    ct:log("TEST_SEED: ~p", [rand:export_seed_s(Seed)]),
    C.
end_per_suite(C) -> given:no_nodes(C).

good_terms(C) ->
    compare(C, [term_to_binary(term(5)) || _ <- lists:seq(1, ?TERMS)]).

%% Each broken term is tried on its own, and inside other terms.
known_breaks(C) ->
    Key = <<100, 0, 1, $k>>,
    Breaks =
        [<<116, 2:32, 97, 1, 106, 97, 1, 106>>,                                    % a key twice
         <<116, 2:32, 97, 1, 106, 98, 1:32, 106>>,                                 % in another encoding
         <<116, 2:32, 119, 1, $k, 106, Key/binary, 106>>,                          % an atom in an old one
         <<116, 2:32, 107, 1:16, 5, 106, 108, 1:32, 97, 5, 106, 106>>,             % a string and a list
         <<116, 2:32, 97, 1, 106, 70, 1.0/float, 106>>,                            % 1 and 1.0 differ
         <<116, 2:32, 97, 1, 106>>,                                                % fewer pairs than announced
         <<116, 40:32, << <<97, (I rem 39), 106>> || I <- lists:seq(0, 39) >>/binary>>,
         <<70, 16#7FF0000000000000:64>>, <<70, 16#7FF8000000000000:64>>, <<70, 16#8000000000000000:64>>,
         <<119, 2, 195, 40>>, <<119, 2, 192, 128>>, <<119, 3, 237, 160, 128>>, <<119, 0>>, <<118, 256:16, (binary:copy(<<"a">>, 256))/binary>>,
         <<118, 255:16, (binary:copy(<<"a">>, 255))/binary>>,
         <<77, 1:32, 9, 1>>, <<77, 1:32, 0, 1>>, <<77, 1:32, 3, 160>>, <<77, 1:32, 8, 1>>,
         <<110, 0, 0>>, <<110, 1, 0, 5>>, <<110, 9, 0, 1, 0:64>>, <<110, 1, 2, 5>>, <<111, 2:32, 1, 5, 0>>,
         <<108, 0:32, 106>>, <<108, 0:32, 97, 1>>, <<108, 1:32, 97, 1>>, <<108, 1:32, 97, 1, 97, 2>>, <<107, 0:16>>, <<107, 3:16, 1, 2>>,
         <<104, 2, 97, 1>>, <<105, 1:32, 97, 1>>, <<105, 2000000000:32, 97, 1>>, <<109, 5:32, 1>>,
         <<88, 119, 3, "a@b", 1:32, 2:32, 3:32>>, <<88, 97, 1, 1:32, 2:32, 3:32>>, <<88, 119, 3, "a@b", 1:32, 2:32>>,
         <<90, 0:16, 119, 3, "a@b", 1:32>>, <<90, 3:16, 119, 3, "a@b", 1:32, 1:32, 2:32, 3:32>>, <<90, 6:16, 119, 3, "a@b", 1:32, 0:192>>,
         <<102, 119, 3, "a@b", 1:32, 3>>, <<102, 119, 3, "a@b", 1:32, 4>>, <<103, 119, 3, "a@b", 1:32, 2:32, 4>>, <<101, 119, 3, "a@b", 1:32, 4>>,
         <<114, 1:16, 119, 3, "a@b", 3, 1:32>>, <<114, 1:16, 119, 3, "a@b", 4, 1:32>>, % creations of old encodings have two bits
         <<113, 119, 1, $m, 119, 1, $f, 97, 2>>, <<113, 119, 1, $m, 97, 1, 97, 2>>, <<99, "1.50000000000000000000e+00", 0:40>>, <<0>>, <<255>>, <<>>],
    compare(C, [<<131, Around/binary>> || B <- Breaks, Around <- [B, <<104, 1, B/binary>>, <<108, 1:32, B/binary, 106>>, <<116, 1:32, 97, 1, B/binary>>,
                                                                  <<116, 1:32, B/binary, 97, 1>>]]).

%% Terms with randomly corrupted bytes.
random_breaks(C) ->
    compare(C, [begin
        Whole = term_to_binary(term(4)),
        At = 1 + rand:uniform(byte_size(Whole) - 1) - 1,
        <<Before:At/binary, Byte, Rest/binary>> = Whole,
        case rand:uniform(3) of
            1 when At > 0 -> <<Before/binary, (Byte bxor (1 bsl (rand:uniform(8) - 1))), Rest/binary>>;
            2 when At > 0 -> <<Before/binary, (rand:uniform(256) - 1), Rest/binary>>;
            _ -> binary:part(Whole, 0, max(1, At))
        end
    end || _ <- lists:seq(1, 4 * ?TERMS)]).

%% ---- terms

term(0) -> leaf(rand:uniform(12));
term(Depth) ->
    Few = lists:seq(1, rand:uniform(5) - 1),
    case rand:uniform(8) of
        1 -> [term(Depth - 1) || _ <- Few];
        2 -> list_to_tuple([term(Depth - 1) || _ <- Few]);
        3 -> maps:from_list([{term(Depth - 1), term(Depth - 1)} || _ <- Few]);
        4 -> [term(Depth - 1) | leaf(1)];
        5 -> maps:from_list([{I, leaf(2)} || I <- lists:seq(1, rand:uniform(60))]);
        _ -> leaf(rand:uniform(12))
    end.

leaf(1) -> rand:uniform(1 bsl 30) - (1 bsl 29);
leaf(2) -> list_to_atom("a" ++ integer_to_list(rand:uniform(20)));
leaf(3) -> rand:normal() * math:pow(10, rand:uniform(200) - 100);
leaf(4) -> (1 bsl rand:uniform(600)) - rand:uniform(1000);
leaf(5) -> rand:bytes(rand:uniform(20) - 1);
leaf(6) -> <<(rand:uniform(1000)):11>>;
leaf(7) -> lists:seq(1, rand:uniform(20));
leaf(8) -> self();
leaf(9) -> make_ref();
leaf(10) -> fun lists:seq/2;
leaf(11) -> <<"\x{e9}t\x{e9}"/utf8>>;
leaf(12) -> '\x{e9}t\x{e9}'.

%% ---- verdicts

compare(C, Binaries) ->
    N = given:target(C),
    Differ = ?ON(given:peer(C), [{Binary, Own, There} || Binary <- Binaries, is_sent(Binary),
                                                         Own <- [is_term(fun() -> binary_to_term(Binary) end)],
                                                         There <- [is_term(fun() -> erpc:call(N, erlang, binary_to_term, [Binary]) end)],
                                                         Own =/= There]),
    ?assertEqual([], Differ).

is_term(Read) ->
    try Read() of _ -> true catch error:badarg -> false; error:{exception, badarg, _} -> false; error:{erpc, Lost} -> Lost end.

%% The target may refuse what no node sends:
%%   - compressed terms, and references into an atom cache that this term lacks
%%   - terms that only their maker can read (tags 73 to 76 are addresses in the BEAM's memory)
%%   - references without a word, and lists with a tail but no element
%%   - bitstrings without bits, which OTP 29 refuses
is_sent(Binary) ->
    binary:match(Binary, [<<80>>, <<82>>, <<121>>, <<73>>, <<74>>, <<75>>, <<76>>, <<90, 0:16>>, <<114, 0:16>>, <<108, 0:32>>, <<77, 0:32>>]) =:= nomatch.
