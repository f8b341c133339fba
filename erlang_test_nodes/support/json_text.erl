%% JSON for the browsers' messages, since OTP 25 has none. As in docs/howto/channels.md, an object is a map with binary keys, and null is nil.
%%
%%   read(Text) -> Value      raises an error if the text is not JSON (RFC 8259)
%%   write(Value) -> iodata   atoms become strings, and may be keys
-module(json_text).
-export([read/1, write/1]).

read(Text) ->
    {Value, Rest} = value(blank(Text)),
    <<>> = blank(Rest),
    Value.

blank(<<C, R/binary>>) when C =:= $\s; C =:= $\t; C =:= $\r; C =:= $\n -> blank(R);
blank(R) -> R.

value(<<"null", R/binary>>) -> {nil, R};
value(<<"true", R/binary>>) -> {true, R};
value(<<"false", R/binary>>) -> {false, R};
value(<<$", R/binary>>) -> text(R, []);
value(<<$[, R/binary>>) ->
    case blank(R) of
        <<$], End/binary>> -> {[], End};
        First -> elements(First, [])
    end;
value(<<${, R/binary>>) ->
    case blank(R) of
        <<$}, End/binary>> -> {#{}, End};
        First -> members(First, #{})
    end;
value(R) ->
    {match, [{0, Length} | Parts]} = re:run(R, "^-?(?:0|[1-9]\\d*)(\\.\\d+)?([eE][-+]?\\d+)?"),
    <<Number:Length/binary, End/binary>> = R,
    {case Parts of
         [] -> binary_to_integer(Number);
         [{-1, 0}, {Exponent, _}] -> % Erlang wants a fraction before it
             <<Whole:Exponent/binary, Rest/binary>> = Number,
             binary_to_float(<<Whole/binary, ".0", Rest/binary>>);
         _ -> binary_to_float(Number)
     end, End}.

elements(Text, Acc) ->
    {Value, R} = value(Text),
    case blank(R) of
        <<$,, Next/binary>> -> elements(blank(Next), [Value | Acc]);
        <<$], End/binary>> -> {lists:reverse([Value | Acc]), End}
    end.

members(<<$", Text/binary>>, Acc) ->
    {Key, R} = text(Text, []),
    <<$:, Of/binary>> = blank(R),
    {Value, R1} = value(blank(Of)),
    case blank(R1) of
        <<$,, Next/binary>> -> members(blank(Next), Acc#{Key => Value});
        <<$}, End/binary>> -> {Acc#{Key => Value}, End}
    end.

text(<<$", R/binary>>, Acc) -> {unicode:characters_to_binary(lists:reverse(Acc)), R};
text(<<"\\u", High:4/binary, "\\u", Low:4/binary, R/binary>>, Acc) when High >= <<"D800">>, High < <<"DC00">>; High >= <<"d800">>, High < <<"dc00">> ->
    Pair = <<(binary_to_integer(High, 16)):16, (binary_to_integer(Low, 16)):16>>,
    <<C/utf16>> = Pair,
    text(R, [C | Acc]);
text(<<"\\u", Hex:4/binary, R/binary>>, Acc) -> text(R, [binary_to_integer(Hex, 16) | Acc]);
text(<<$\\, C, R/binary>>, Acc) ->
    {C, Meant} = lists:keyfind(C, 1, [{$", $"}, {$\\, $\\}, {$/, $/}, {$b, $\b}, {$f, $\f}, {$n, $\n}, {$r, $\r}, {$t, $\t}]),
    text(R, [Meant | Acc]);
text(<<C/utf8, R/binary>>, Acc) when C >= 32 -> text(R, [C | Acc]).

write(nil) -> <<"null">>;
write(true) -> <<"true">>;
write(false) -> <<"false">>;
write(Atom) when is_atom(Atom) -> write(atom_to_binary(Atom));
write(N) when is_integer(N) -> integer_to_binary(N);
write(N) when is_float(N) -> float_to_binary(N, [short]);
write(Text) when is_binary(Text) -> [$", unicode:characters_to_binary([escape(C) || C <- unicode:characters_to_list(Text)]), $"];
write(List) when is_list(List) -> [$[, lists:join($,, [write(V) || V <- List]), $]];
write(Map) when is_map(Map) -> [${, lists:join($,, [[write(key(K)), $:, write(V)] || {K, V} <- maps:to_list(Map)]), $}].

key(K) when is_atom(K) -> atom_to_binary(K);
key(K) when is_binary(K) -> K.

escape(C) when C =:= $"; C =:= $\\ -> [$\\, C];
escape(C) when C < 32 -> io_lib:format("\\u~4.16.0b", [C]);
escape(C) -> C.
