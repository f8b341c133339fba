%% The functions that programs call in loops, for the cases that can work on bytes: ASCII text, and substring searches. Everything else runs on the calling
%% node.
-module('Elixir.String').
-export([upcase/1, downcase/1, capitalize/1, length/1, reverse/1, graphemes/1, codepoints/1, at/2, first/1, last/1, slice/2, slice/3,
         trim/1, trim_leading/1, trim_trailing/1, split/1, split/2, split/3, splitter/2, splitter/3, 'contains?'/2, 'starts_with?'/2, 'ends_with?'/2, replace/3,
         duplicate/2, pad_leading/2, pad_leading/3, pad_trailing/2, pad_trailing/3, to_integer/1, to_integer/2, to_float/1, to_atom/1, 'valid?'/1]).
upcase(S) when ascii(S) -> '$eval':upcase(S).
downcase(S) when ascii(S) -> '$eval':downcase(S).
capitalize(<<C, R/binary>> = S) when ascii(S) -> <<('$eval':upcase(<<C>>))/binary, ('$eval':downcase(R))/binary>>.
length(S) when ascii(S) -> byte_size(S).
reverse(S) when ascii(S) -> list_to_binary(lists:reverse(binary_to_list(S))).
graphemes(S) when ascii(S) -> [<<C>> || <<C>> <= S].
codepoints(S) when ascii(S) -> graphemes(S).
at(S, I) when ascii(S), is_integer(I), I >= 0 -> case S of <<_:I/binary, C, _/binary>> -> <<C>>; _ -> nil end;
at(S, I) when ascii(S), is_integer(I), I >= -byte_size(S) -> at(S, byte_size(S) + I).
first(S) when ascii(S) -> at(S, 0).
last(S) when ascii(S), S =/= <<>> -> binary_part(S, byte_size(S), -1).
slice(S, #{'__struct__' := 'Elixir.Range', first := A, last := B, step := 1}) when ascii(S), A >= 0, B >= A -> slice(S, A, B - A + 1).
slice(S, A, N) when ascii(S), is_integer(A), is_integer(N), A >= 0, N >= 0 ->
    case byte_size(S) - A of
        Left when Left =< 0 -> <<>>;
        Left -> binary_part(S, A, min(N, Left))
    end.
trim(S) when ascii(S) -> trim_trailing(trim_leading(S)).
trim_leading(<<C, R/binary>> = S) when ascii(S), (C =:= 32 orelse C >= 9 andalso C =< 13) -> trim_leading(R);
trim_leading(S) when ascii(S) -> S.
trim_trailing(S) when ascii(S) -> trim_end(S, byte_size(S) - 1).
trim_end(S, At) when At >= 0 ->
    case binary:at(S, At) of
        C when C =:= 32 orelse C >= 9 andalso C =< 13 -> trim_end(S, At - 1);
        _ -> binary_part(S, 0, At + 1)
    end;
trim_end(_, _) -> <<>>.
split(S) when ascii(S) -> binary:split(S, [<<" ">>, <<"\t">>, <<"\n">>, <<"\v">>, <<"\f">>], [global, trim_all]).
split(S, P) when is_binary(S), is_binary(P), P =/= <<>> -> binary:split(S, P, [global]).
split(S, P, []) -> split(S, P);
split(S, P, [{trim, true}]) when is_binary(S), is_binary(P), P =/= <<>> -> binary:split(S, P, [global, trim_all]).
%% On the calling node, the stream would hold a compiled pattern, which is lost when the process there exits.
splitter(S, P) when is_binary(S), (is_binary(P) orelse is_list(P)) -> 'Elixir.String':split(S, P).
splitter(S, P, O) when is_binary(S), (is_binary(P) orelse is_list(P)), is_list(O) -> 'Elixir.String':split(S, P, O).
'contains?'(S, P) when is_binary(S), is_binary(P), P =/= <<>> -> '$eval':find_bytes(S, P, 0) >= 0.
'starts_with?'(S, P) when is_binary(S), is_binary(P) -> N = byte_size(P), case S of <<P1:N/binary, _/binary>> -> P1 =:= P; _ -> false end.
'ends_with?'(S, P) when is_binary(S), is_binary(P) -> N = byte_size(P), K = byte_size(S) - N, K >= 0 andalso binary_part(S, K, N) =:= P.
replace(S, P, R) when is_binary(S), is_binary(P), P =/= <<>>, is_binary(R) -> binary:replace(S, P, R, [global]).
duplicate(S, N) when is_binary(S), is_integer(N), N >= 0 -> binary:copy(S, N).
pad_leading(S, N) -> pad_leading(S, N, <<" ">>).
pad_leading(S, N, <<_>> = P) when ascii(S), ascii(P), is_integer(N), N >= 0 -> <<(binary:copy(P, max(0, N - byte_size(S))))/binary, S/binary>>.
pad_trailing(S, N) -> pad_trailing(S, N, <<" ">>).
pad_trailing(S, N, <<_>> = P) when ascii(S), ascii(P), is_integer(N), N >= 0 -> <<S/binary, (binary:copy(P, max(0, N - byte_size(S))))/binary>>.
to_integer(S) -> binary_to_integer(S).
to_integer(S, B) -> binary_to_integer(S, B).
to_float(S) -> binary_to_float(S).
to_atom(S) -> binary_to_atom(S).
'valid?'(S) when is_binary(S) -> '$eval':is_valid_utf8(S).
