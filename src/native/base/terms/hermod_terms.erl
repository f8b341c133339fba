%% @private
%% Finds and replaces pids and references in tuples, lists and maps of any depth. Encodes terms for a worker.
-module(hermod_terms).
-export([encode/1, any_pid/2, has_ids/1, ids/1, mapfold_pids/3, mapfold_references/3]).
-export([any_id/2, map_ids/2]).
-dialyzer(no_improper_lists).

-include("../../hermod_dist.hrl").

-type id() :: pid() | port() | reference().

-spec any_pid(fun((pid()) -> boolean()), term()) -> boolean().
any_pid(Test, Pid) when is_pid(Pid) -> Test(Pid);
any_pid(Test, [Head | Tail]) -> any_pid(Test, Head) orelse any_pid(Test, Tail);
any_pid(Test, Tuple) when is_tuple(Tuple) -> any_element(Test, Tuple, tuple_size(Tuple));
any_pid(Test, Map) when is_map(Map) -> any_pid(Test, maps:values(Map)) orelse any_pid(Test, maps:keys(Map));
any_pid(_, _) -> false.

any_element(_, _, 0) -> false;
any_element(Test, Tuple, N) -> any_pid(Test, element(N, Tuple)) orelse any_element(Test, Tuple, N - 1).

%% Returns true if the term contains a pid, a port or a reference, even in a fun.
-spec has_ids(term()) -> boolean().
has_ids(Id) when is_pid(Id); is_port(Id); is_reference(Id) -> true;
has_ids([Head | Tail]) -> has_ids(Head) orelse has_ids(Tail);
has_ids(Tuple) when is_tuple(Tuple) -> has_ids_up_to(Tuple, tuple_size(Tuple));
has_ids(Map) when is_map(Map) -> has_ids(maps:values(Map)) orelse has_ids(maps:keys(Map));
has_ids(Fun) when is_function(Fun) -> has_ids(captured(Fun));
has_ids(_) -> false.

has_ids_up_to(_, 0) -> false;
has_ids_up_to(Tuple, N) -> has_ids(element(N, Tuple)) orelse has_ids_up_to(Tuple, N - 1).

%% Also tests the ids that funs have captured.
-spec any_id(fun((id()) -> boolean()), term()) -> boolean().
any_id(Test, Id) when is_pid(Id); is_port(Id); is_reference(Id) -> Test(Id);
any_id(Test, [Head | Tail]) -> any_id(Test, Head) orelse any_id(Test, Tail);
any_id(Test, Tuple) when is_tuple(Tuple) -> any_id(Test, tuple_to_list(Tuple));
any_id(Test, Map) when is_map(Map) -> any_id(Test, [maps:values(Map) | maps:keys(Map)]);
any_id(Test, Fun) when is_function(Fun) -> any_id(Test, captured(Fun));
any_id(_, _) -> false.

%% Also replaces the ids that funs have captured.
-spec map_ids(fun((id()) -> id()), term()) -> term().
map_ids(Replace, Id) when is_pid(Id); is_port(Id); is_reference(Id) ->
    Replace(Id);
map_ids(Replace, [Head | Tail]) ->
    [map_ids(Replace, Head) | map_ids(Replace, Tail)];
map_ids(Replace, Tuple) when is_tuple(Tuple) ->
    list_to_tuple(map_ids(Replace, tuple_to_list(Tuple)));
map_ids(Replace, Map) when is_map(Map) ->
    maps:from_list(map_ids(Replace, maps:to_list(Map)));
map_ids(Replace, Fun) when is_function(Fun) ->
    Old = captured(Fun),
    with_captured(Fun, Old, map_ids(Replace, Old));
map_ids(_, Term) ->
    Term.

-spec captured(function()) -> [term()].
captured(Fun) ->
    {env, Values} = erlang:fun_info(Fun, env),
    Values.

%% The captured values are the last bytes of an encoded fun.
-spec with_captured(function(), Old :: [term()], New :: [term()]) -> function().
with_captured(Fun, Same, Same) ->
    Fun;
with_captured(Fun, Old, New) ->
    %% One encoding for both, because the VM's name may change between two
    <<?VERSION, ?SMALL_TUPLE_EXT, 2, ?NEW_FUN_EXT, Size:32, Body:(Size - 4)/binary,
      ?SMALL_TUPLE_EXT, Count, OldBytes/binary>> = term_to_binary({Fun, list_to_tuple(Old)}),
    <<?VERSION, ?SMALL_TUPLE_EXT, Count, NewBytes/binary>> = term_to_binary(list_to_tuple(New)),
    Head = binary_part(Body, 0, byte_size(Body) - byte_size(OldBytes)),
    NewSize = 4 + byte_size(Head) + byte_size(NewBytes),
    binary_to_term(<<?VERSION, ?NEW_FUN_EXT, NewSize:32, Head/binary, NewBytes/binary>>).

-spec ids(term()) -> [pid() | port() | reference()].
ids(Term) -> ids(Term, []).

ids(Id, Found) when is_pid(Id); is_port(Id); is_reference(Id) -> [Id | Found];
ids([Head | Tail], Found) -> ids(Tail, ids(Head, Found));
ids(Tuple, Found) when is_tuple(Tuple) -> ids(tuple_to_list(Tuple), Found);
ids(Map, Found) when is_map(Map) -> ids(maps:to_list(Map), Found);
ids(_, Found) -> Found.

%% Replaces each pid. The `From' of a call, {Pid, [Kind | Reference]}, goes to the fun as a whole, since its alias belongs to the pid.
-spec mapfold_pids(fun((pid() | {pid(), term()}, Acc) -> {term(), Acc}), Acc, term()) -> {term(), Acc}.
mapfold_pids(Fun, Acc, Term) -> mapfold(pids, Fun, Acc, Term).

-spec mapfold_references(fun((reference(), Acc) -> {term(), Acc}), Acc, term()) -> {term(), Acc}.
mapfold_references(Fun, Acc, Term) -> mapfold(references, Fun, Acc, Term).

mapfold(references, Fun, Acc, Reference) when is_reference(Reference) ->
    Fun(Reference, Acc);
mapfold(pids, Fun, Acc, Pid) when is_pid(Pid) ->
    Fun(Pid, Acc);
mapfold(pids, Fun, Acc, {Pid, [Kind | Reference]} = From) when is_pid(Pid), is_atom(Kind), is_reference(Reference) ->
    Fun(From, Acc);
mapfold(What, Fun, Acc, [_ | _] = List) ->
    mapfold_list(What, Fun, Acc, List, []);
mapfold(What, Fun, Acc, Tuple) when is_tuple(Tuple) ->
    {Elements, Acc1} = mapfold_list(What, Fun, Acc, tuple_to_list(Tuple), []),
    {list_to_tuple(Elements), Acc1};
mapfold(What, Fun, Acc, Map) when is_map(Map) ->
    {Keys, Values} = lists:unzip(maps:to_list(Map)),
    {[Keys1, Values1], Acc1} = mapfold_list(What, Fun, Acc, [Keys, Values], []),
    {maps:from_list(lists:zip(Keys1, Values1)), Acc1};
mapfold(_, _, Acc, Term) ->
    {Term, Acc}.

mapfold_list(What, Fun, Acc, [Head | Tail], Done) ->
    {Head1, Acc1} = mapfold(What, Fun, Acc, Head),
    mapfold_list(What, Fun, Acc1, Tail, [Head1 | Done]);
mapfold_list(What, Fun, Acc, Tail, Done) ->
    {Tail1, Acc1} = mapfold(What, Fun, Acc, Tail),
    {lists:reverse(Done, Tail1), Acc1}.

%% OTP 25 would write atoms in Latin-1, which a worker has to convert for each comparison.
-spec encode(term()) -> [binary()].
encode(Term) ->
    erlang:term_to_iovec(Term, [{minor_version, 2}]).
