-module('Elixir.Kernel').
-export([inspect/1, inspect/2, get_in/2, put_in/3, update_in/3, get_and_update_in/3, max/2, min/2, '**'/2,
         apply/2, apply/3, exit/1, 'function_exported?'/3, make_ref/0, node/0, node/1, self/0, send/2, spawn/1, spawn/3, spawn_link/1, spawn_link/3,
         spawn_monitor/1, spawn_monitor/3]).
inspect(X) -> inspect(X, []).
%% Local pids and references are printed with this node's numbers.
inspect(X, []) when is_integer(X) -> integer_to_binary(X);
inspect(X, _) when is_pid(X), erlang:node(X) =:= erlang:node() -> <<"#PID", ('$eval':pid_text(X))/binary>>;
inspect(X, _) when is_reference(X), erlang:node(X) =:= erlang:node() -> <<"#Reference", (binary_part('$eval':ref_text(X), 4, byte_size('$eval':ref_text(X)) - 4))/binary>>.
%% A key that is a fun comes from Access. The calling node handles such paths.
plain([K | Ks]) -> not is_function(K) andalso plain(Ks);
plain(Ks) -> Ks =:= [].
get_in(D, [_ | _] = Ks) ->
    case plain(Ks) of
        true -> lists:foldl(fun(K, Acc) -> 'Elixir.Access':get(Acc, K) end, D, Ks);
        false -> '$eval':next_door('Elixir.Kernel', get_in, [D, Ks])
    end.
put_in(D, [_ | _] = Ks, V) -> update_in(D, Ks, fun(_) -> V end).
update_in(D, [_ | _] = Ks, F) when is_function(F, 1) -> element(2, get_and_update_in(D, Ks, fun(X) -> {nil, F(X)} end)).
get_and_update_in(D, [_ | _] = Ks, F) when is_function(F, 1) ->
    case plain(Ks) of
        true -> in(D, Ks, F);
        false -> '$eval':next_door('Elixir.Kernel', get_and_update_in, [D, Ks, F])
    end.
in(D, [K], F) -> 'Elixir.Access':get_and_update(D, K, F);
in(D, [K | Ks], F) -> 'Elixir.Access':get_and_update(D, K, fun(X) -> in(X, Ks, F) end).
'**'(B, E) when is_integer(B), is_integer(E), E >= 0 -> 'Elixir.Integer':pow(B, E).
max(A, B) -> erlang:max(A, B).
min(A, B) -> erlang:min(A, B).
%% These are only called by name, for example by timers. Elsewhere the compiler replaces them with the functions of erlang.
apply(F, As) -> erlang:apply(F, As).
apply(M, F, As) -> erlang:apply(M, F, As).
exit(R) -> erlang:exit(R).
'function_exported?'(M, F, A) -> erlang:function_exported(M, F, A).
make_ref() -> erlang:make_ref().
node() -> erlang:node().
node(X) -> erlang:node(X).
self() -> erlang:self().
send(To, Message) -> erlang:send(To, Message).
spawn(F) -> erlang:spawn(F).
spawn(M, F, As) -> erlang:spawn(M, F, As).
spawn_link(F) -> erlang:spawn_link(F).
spawn_link(M, F, As) -> erlang:spawn_link(M, F, As).
spawn_monitor(F) -> erlang:spawn_monitor(F).
spawn_monitor(M, F, As) -> erlang:spawn_monitor(M, F, As).
