%% @private
%% Finds and replaces pids in tuples, lists and maps of any depth.
-module(hermod_terms).
-export([any_pid/2, mapfold_pids/3]).
-dialyzer(no_improper_lists).

-spec any_pid(fun((pid()) -> boolean()), term()) -> boolean().
any_pid(Test, Pid) when is_pid(Pid) -> Test(Pid);
any_pid(Test, [Head | Tail]) -> any_pid(Test, Head) orelse any_pid(Test, Tail);
any_pid(Test, Tuple) when is_tuple(Tuple) -> any_element(Test, Tuple, tuple_size(Tuple));
any_pid(Test, Map) when is_map(Map) -> any_pid(Test, maps:values(Map)) orelse any_pid(Test, maps:keys(Map));
any_pid(_, _) -> false.

any_element(_, _, 0) -> false;
any_element(Test, Tuple, N) -> any_pid(Test, element(N, Tuple)) orelse any_element(Test, Tuple, N - 1).

%% Replaces each pid. The `From' of a call, {Pid, [Kind | Reference]}, goes to the fun as a whole, since its alias belongs to the pid.
-spec mapfold_pids(fun((pid() | {pid(), term()}, Acc) -> {term(), Acc}), Acc, term()) -> {term(), Acc}.
mapfold_pids(Fun, Acc, Pid) when is_pid(Pid) ->
    Fun(Pid, Acc);
mapfold_pids(Fun, Acc, {Pid, [Kind | Reference]} = From) when is_pid(Pid), is_atom(Kind), is_reference(Reference) ->
    Fun(From, Acc);
mapfold_pids(Fun, Acc, [_ | _] = List) ->
    mapfold_list(Fun, Acc, List, []);
mapfold_pids(Fun, Acc, Tuple) when is_tuple(Tuple) ->
    {Elements, Acc1} = mapfold_list(Fun, Acc, tuple_to_list(Tuple), []),
    {list_to_tuple(Elements), Acc1};
mapfold_pids(Fun, Acc, Map) when is_map(Map) ->
    {Keys, Values} = lists:unzip(maps:to_list(Map)),
    {[Keys1, Values1], Acc1} = mapfold_list(Fun, Acc, [Keys, Values], []),
    {maps:from_list(lists:zip(Keys1, Values1)), Acc1};
mapfold_pids(_, Acc, Term) ->
    {Term, Acc}.

mapfold_list(Fun, Acc, [Head | Tail], Done) ->
    {Head1, Acc1} = mapfold_pids(Fun, Acc, Head),
    mapfold_list(Fun, Acc1, Tail, [Head1 | Done]);
mapfold_list(Fun, Acc, Tail, Done) ->
    {Tail1, Acc1} = mapfold_pids(Fun, Acc, Tail),
    {lists:reverse(Done, Tail1), Acc1}.
