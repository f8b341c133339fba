-module(hermod_terms_tests).
-include_lib("eunit/include/eunit.hrl").

%% Returns terms that contain the value once, each in another position.
containers(Value) ->
    [Value, [1, Value], [1 | Value], {Value, 1}, #{Value => 1}, #{key => [{1, Value}]}].

replace(Old, Seen) -> {new, [Old | Seen]}.

ids_are_found_in_every_position_test() ->
    [begin
         ?assert(hermod_terms:has_ids(Term)),
         ?assertEqual([Id], hermod_terms:ids(Term))
     end || Id <- [self(), make_ref(), hd(erlang:ports())], Term <- containers(Id)].

plain_data_has_no_ids_test() ->
    ?assertNot(hermod_terms:has_ids(containers(<<"text">>))).

only_a_matching_pid_counts_test() ->
    IsSelf = fun(Pid) -> Pid =:= self() end,
    [?assert(hermod_terms:any_pid(IsSelf, Term)) || Term <- containers(self())],
    ?assertNot(hermod_terms:any_pid(IsSelf, containers(whereis(init)))).

pids_are_replaced_in_every_position_test() ->
    {Replaced, Seen} = hermod_terms:mapfold_pids(fun replace/2, [], containers(self())),
    ?assertEqual(containers(new), Replaced),
    ?assertEqual([self() || _ <- Replaced], Seen).

a_caller_and_its_alias_are_replaced_together_test() ->
    From = {self(), [alias | make_ref()]},
    ?assertEqual({{call, new}, [From]}, hermod_terms:mapfold_pids(fun replace/2, [], {call, From})).

replacing_references_keeps_pids_test() ->
    {Replaced, _} = hermod_terms:mapfold_references(fun replace/2, [], {self(), make_ref()}),
    ?assertEqual({self(), new}, Replaced).
