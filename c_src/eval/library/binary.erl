-module(binary).
-export([compile_pattern/1, match/2, replace/3, replace/4, split/2, split/3]).

%% A pattern that is compiled on the calling node is lost when the process there exits, so a valid pattern stays uncompiled.
compile_pattern(P) -> case can(<<>>, P) of true -> P; false -> '$eval':next_door(binary, compile_pattern, [P]) end.

%% Finds the first match of any pattern. Of several that begin at the same position, the longest wins.
find(B, P, From) when is_binary(P) ->
    case '$eval':find_bytes(B, P, From) of -1 -> nomatch; At -> {At, byte_size(P)} end;
find(B, Ps, From) ->
    lists:foldl(fun(P, Best) ->
                        case {find(B, P, From), Best} of
                            {nomatch, _} -> Best;
                            {Found, nomatch} -> Found;
                            {{At, Size}, {At0, Size0}} when At < At0; At =:= At0, Size > Size0 -> {At, Size};
                            _ -> Best
                        end
                end, nomatch, Ps).
%% Whether the arguments can be handled here. The calling node handles the others, and raises the errors.
can(B, P) -> Is = fun(X) -> is_binary(X) andalso X =/= <<>> end, is_binary(B) andalso (Is(P) orelse is_list(P) andalso P =/= [] andalso lists:all(Is, P)).
match(B, P) -> case can(B, P) of true -> find(B, P, 0); false -> '$eval':next_door(binary, match, [B, P]) end.
split(B, P) -> split(B, P, []).
split(B, P, Options) ->
    case can(B, P) andalso Options -- [global, trim_all] =:= [] of
        true ->
            Parts = parts(B, P, find(B, P, 0), 0, lists:member(global, Options), []),
            case lists:member(trim_all, Options) of true -> [X || X <- Parts, X =/= <<>>]; false -> Parts end;
        false -> '$eval':next_door(binary, split, [B, P, Options])
    end.
parts(B, _, nomatch, From, _, Acc) -> lists:reverse(Acc, [rest(B, From)]);
parts(B, P, {At, Size}, From, All, Acc) ->
    Part = binary_part(B, From, At - From),
    case All of
        true -> parts(B, P, find(B, P, At + Size), At + Size, All, [Part | Acc]);
        false -> [Part, rest(B, At + Size)]
    end.
rest(B, From) -> binary_part(B, From, byte_size(B) - From).
replace(B, P, New) -> replace(B, P, New, []).
replace(B, P, New, Options) ->
    case can(B, P) andalso is_binary(New) andalso Options -- [global] =:= [] of
        true -> iolist_to_binary(lists:join(New, split(B, P, Options)));
        false -> '$eval':next_door(binary, replace, [B, P, New, Options])
    end.
