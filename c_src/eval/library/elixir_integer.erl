-module('Elixir.Integer').
-export([to_string/1, to_string/2, to_charlist/1, parse/1, pow/2, digits/1, digits/2, gcd/2, mod/2, floor_div/2]).
to_string(I) -> integer_to_binary(I).
to_string(I, B) -> integer_to_binary(I, B).
to_charlist(I) -> integer_to_list(I).
%% Parses an integer without a sign. Returns it with the rest of the text.
parse(S) when ascii(S), S =/= <<>> -> parse(S, digits_of(S, 0)).
parse(_, 0) -> error;
parse(S, N) -> <<Digits:N/binary, Rest/binary>> = S, {binary_to_integer(Digits), Rest}.
digits_of(<<C, R/binary>>, N) when C >= $0, C =< $9 -> digits_of(R, N + 1);
digits_of(<<C, D, R/binary>>, 0) when (C =:= $- orelse C =:= $+), D >= $0, D =< $9 -> digits_of(R, 2);
digits_of(_, N) -> N.
pow(B, 0) when is_integer(B) -> 1;
pow(B, E) when is_integer(B), is_integer(E), E > 0 ->
    H = pow(B, E div 2),
    case E rem 2 of 0 -> H * H; 1 -> H * H * B end.
digits(N) -> digits(N, 10).
digits(N, B) when is_integer(N), is_integer(B), N >= 0, B >= 2 -> digits(N, B, []).
digits(N, B, Acc) when N < B -> [N | Acc];
digits(N, B, Acc) -> digits(N div B, B, [N rem B | Acc]).
gcd(A, 0) when is_integer(A) -> abs(A);
gcd(A, B) when is_integer(A), is_integer(B) -> gcd(B, A rem B).
mod(A, B) when is_integer(A), is_integer(B), B =/= 0 -> R = A rem B, case R * B < 0 of true -> R + B; false -> R end.
floor_div(A, B) when is_integer(A), is_integer(B), B =/= 0 -> case (A rem B) * B < 0 of true -> A div B - 1; false -> A div B end.
