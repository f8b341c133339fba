%% The term functions of erl_nif.h give the same results in a worker as in the VM, for generated terms.
-module(worker_nif_terms_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(KINDS, 12).
-define(FLAT_KINDS, 9).

all() ->
    case target:kind() of
        hermod -> [a_worker_agrees_with_the_vm];
        beam -> []
    end.

a_worker_agrees_with_the_vm(_) ->
    unruly:load_application(),
    _ = rand:seed(exsss, 1),
    Pairs = [pair(rand:uniform(?KINDS)) || _ <- lists:seq(1, 1000)],
    {terms_nif, Original, _} = code:get_object_code(terms_nif),
    {ok, Patched} = hermod_nif_patch:patch(Original, terms, [{start_timeout, ?PATIENCE}]),
    InWorker = facts(Patched, Pairs),
    InVm = facts(Original, Pairs),
    [?assertEqual(Expected, Found) || {Expected, Found} <- lists:zip(InVm, InWorker)].

facts(Beam, Pairs) ->
    _ = code:purge(terms_nif),
    {module, terms_nif} = code:load_binary(terms_nif, "terms_nif.beam", Beam),
    ok = terms_nif:load(filename:join(filename:dirname(unruly:library()), "terms_nif")),
    [{A, B, terms_nif:facts(A, B)} || {A, B} <- Pairs].

%% Terms are drawn from few values, so that many are equal or nearly so.
pair(Kind) ->
    A = term(Kind, rand:uniform(2)),
    {A, pick([term(Kind, 1), term(1), term(0), binary_to_term(term_to_binary(A))])}.

pick(Choices) -> lists:nth(rand:uniform(length(Choices)), Choices).

word() -> <<(rand:uniform(2)):32>>.

foreign(Head, Words) -> binary_to_term(iolist_to_binary([131, Head, 119, 3, pick("ab"), "@h", [word() || _ <- lists:seq(1, Words)]])).

terms(Depth) -> [term(Depth - 1) || _ <- lists:seq(2, rand:uniform(4))].

term(0) -> term(rand:uniform(?FLAT_KINDS), 0);
term(Depth) -> term(rand:uniform(?KINDS), Depth).

term(1, _) -> pick([1, -1]) * ((1 bsl pick([0, 8, 31, 32, 53, 59, 60, 63, 64, 200])) + pick([-1, 0, 1]));
term(2, _) -> pick([1, -1]) * math:pow(2, pick([-1, 0, 8, 53, 60, 63, 64, 200]));
term(3, _) -> pick(['', a, ab, abcd, zz, ok, 'ä', '€']);
term(4, _) -> pick([<<>>, <<(rand:uniform(3)):(rand:uniform(17))>>, binary:copy(<<(rand:uniform(2))>>, pick([1, 70, 5000]))]);
term(5, _) -> pick([self(), whereis(init), foreign(88, 3)]);
term(6, _) -> pick([hd(erlang:ports()), foreign(89, 2)]);
term(7, _) -> pick([make_ref(), foreign([90, 0, 3], 4)]);
term(8, _) -> Free = term(1, 0), pick([fun lists:sum/1, fun lists:max/1, fun() -> Free end, fun(_) -> Free end]);
term(9, _) -> [pick([$a, $ä, $€, 16#d800]) || _ <- lists:seq(2, rand:uniform(5))];
term(10, Depth) -> list_to_tuple(terms(Depth));
term(11, Depth) -> terms(Depth) ++ pick([[], [], term(Depth - 1)]);
term(12, Depth) -> maps:from_list([{term(Depth - 1), term(0)} || _ <- lists:seq(1, pick([0, 1, 1, 2, 3, 70]))]).
