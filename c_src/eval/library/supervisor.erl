-module(supervisor).
-shell_only([terminate_child/2, restart_child/2]).

-spec terminate_child(term(), term()) -> ok | {error, term()}.
terminate_child(Supervisor, Id) -> gen_server:call(Supervisor, {terminate_child, Id}, infinity).

-spec restart_child(term(), term()) -> {ok, pid()} | {error, term()}.
restart_child(Supervisor, Id) -> gen_server:call(Supervisor, {restart_child, Id}, infinity).
