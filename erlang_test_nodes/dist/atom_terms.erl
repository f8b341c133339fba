%% Generates terms for the tests of the atom cache. The calling process seeds `rand'.
-module(atom_terms).
-export([message/1, struct/1, atoms/2, longest_atom/1, leaves/0, closure/1, filler/1]).

-define(ATOM_CACHE_REF, 82). % as data, this byte must stay as it is
-define(RARE_ATOMS, 20000).  % the cache has 2048 slots

%% Two messages in 50 are large enough for fragments.
message(Number) when Number rem 50 =:= 0 ->
    closure({atom(), closure(times(100, fun() -> term(3) end)), filler(65536 + pick(200000)), atom()});
message(Number) when Number rem 25 =:= 0 ->
    Structs = [struct(pick(100)), struct(pick(100))],
    times(400 + pick(200), fun() -> {one_of(Structs), term(0)} end);
message(Number) when Number rem 2 =:= 0 ->
    {times(pick(60), fun atom/0), term(3)};
message(_) ->
    term(4).

%% Structs with different names share no atom, except the key of the name.
struct(Name) ->
    [Module | Keys] = atoms(Name, 40),
    maps:from_list([{'__struct__', Module} | lists:zip(Keys, lists:reverse(Keys))]).

atoms(Name, Count) -> [list_to_atom(lists:concat([Name, "_field_", N])) || N <- lists:seq(1, Count)].

longest_atom(Number) -> list_to_atom(lists:flatten(string:pad(integer_to_list(Number), 255, trailing, 16#1F600))).

leaves() ->
    [self(), make_ref(), hd(erlang:ports()), fun lists:map/2, [], '', 1.5, -1, ?ATOM_CACHE_REF,
     1 bsl 70, 1 bsl 2100, "RRR", <<?ATOM_CACHE_REF:13>> | native_records()].

closure(Term) -> fun() -> Term end.

filler(Size) -> binary:copy(<<?ATOM_CACHE_REF>>, Size).

%% OTP 29 has them.
native_records() ->
    try [binary_to_term(<<131, 67, 1:32, 0, 119, 1, "m", 119, 1, "r", 119, 1, "f", 119, 1, "v">>)]
    catch error:badarg -> []
    end.

atom() ->
    case pick(40) of
        1 -> list_to_atom(lists:duplicate(pick(255), one_of([$R, 229, 16#3b1, 16#1F600])));
        2 -> list_to_atom(lists:concat(['Elixir.Same.', pick(9), '.AtBothEnds']));
        N when N < 15 -> list_to_atom(integer_to_list(pick(?RARE_ATOMS), 36));
        _ -> list_to_atom("field_" ++ integer_to_list(pick(60)))
    end.

term(0) ->
    case pick(5) of
        1 -> rand:bytes(pick(100) - 1);
        2 -> one_of(kept_leaves());
        _ -> atom()
    end;
term(Depth) ->
    Some = fun() -> times(pick(6) - 1, fun() -> term(Depth - 1) end) end,
    case pick(61) div 10 of
        0 -> list_to_tuple(Some());
        1 -> Some();
        2 -> Some() ++ atom();
        3 -> maps:from_list([{term(0), Value} || Value <- Some()]);
        4 -> closure(Some());
        5 -> term(0);
        6 -> wide(pick(5))
    end.

%% A header has room for 255 atoms.
wide(1) -> list_to_tuple(times(800, fun atom/0));
wide(_) -> maps:from_list([{atom(), N} || N <- lists:seq(1, 50)]).

%% erlang:ports/0 is slow.
kept_leaves() ->
    get(?MODULE) =:= undefined andalso put(?MODULE, leaves()),
    get(?MODULE).

pick(Most) -> rand:uniform(Most).
one_of(List) -> lists:nth(pick(length(List)), List).
times(Count, Make) -> [Make() || _ <- lists:seq(1, Count)].
