%% @private
%% Prints a term for %T of enif_snprintf, as erlang:display/1 does. The tests of packages compare this text.
-module(hermod_nif_print).
-export([print/1]).

-spec print(term()) -> iodata().
print(Float) when is_float(Float) -> float_to_list(Float, [{scientific, 6}]);
print(Tuple) when is_tuple(Tuple) -> ["{", print_elements(tuple_to_list(Tuple)), "}"];
print(Map) when is_map(Map) -> ["#{", lists:join(",", [[print(Key), "=>", print(Value)] || {Key, Value} <- maps:to_list(Map)]), "}"];
print([_ | _] = List) ->
    case is_text(List) of
        true -> [$", [escaped(Character, "\"\n") || Character <- List], $"];
        false -> ["[", print_elements(List), "]"]
    end;
print(Atom) when is_atom(Atom) ->
    Name = atom_to_list(Atom),
    unicode:characters_to_binary(case needs_no_quotes(Name) of true -> Name; false -> [$', lists:map(fun in_atom/1, Name), $'] end);
print(Bits) when is_bitstring(Bits) ->
    case is_binary(Bits) andalso Bits =/= <<>> andalso [Byte || <<Byte>> <= Bits, Byte < $\s orelse Byte > $~] =:= [] of
        true -> ["<<\"", [escaped(Byte, "\"") || <<Byte>> <= Bits], "\">>"];
        false -> io_lib:write(Bits)
    end;
print(Term) -> unicode:characters_to_binary(io_lib:format("~0p", [Term])).

%% The character classes are those of OTP's erl_printf_term.c.
is_text([Head | Tail]) when is_integer(Head), Head >= 0, Head =< 255, Head =/= $\d ->
    (not is_control(Head) orelse lists:member(Head, "\t\n\r")) andalso is_text(Tail);
is_text(Rest) -> Rest =:= [].

is_control(C) -> C < $\s orelse (C >= 128 andalso C < 160).
is_lower(C) -> (C >= $a andalso C =< $z) orelse (C >= $ß andalso C =< $ÿ andalso C =/= $÷).
is_in_name(C) -> is_lower(C) orelse (C >= $A andalso C =< $Z) orelse (C >= $À andalso C =< $Þ andalso C =/= $×)
                 orelse (C >= $0 andalso C =< $9) orelse C =:= $_.

needs_no_quotes(Name) -> Name =/= [] andalso is_lower(hd(Name)) andalso lists:all(fun is_in_name/1, Name).

in_atom(Character) ->
    case is_control(Character) andalso not lists:member(Character, "\n\f\t\r\b\v") of
        true -> io_lib:format("\\~3.8.0b", [Character]);
        false -> escaped(Character, "'\\\n\f\t\r\b\v")
    end.

escaped(Character, Special) ->
    case lists:member(Character, Special) of
        true -> [$\\, maps:get(Character, #{$\n => $n, $\f => $f, $\t => $t, $\r => $r, $\b => $b, $\v => $v}, Character)];
        false -> Character
    end.

print_elements([]) -> [];
print_elements([Last]) -> print(Last);
print_elements([Head | Tail]) when is_list(Tail) -> [print(Head), "," | print_elements(Tail)];
print_elements([Head | Tail]) -> [print(Head), "|", print(Tail)].
