%% @private
%% Stops the pools of NIF libraries when the VM stops.
%%
%% Packages don't depend on the application hermod, so they may stop after it. This process therefore runs
%% under a supervisor of kernel, which is the last application to stop.
-module(hermod_nif_shutdown).
-behaviour(gen_server).
-export([ensure_started/0]).
-export([init/1, handle_call/3, handle_cast/2, terminate/2]).

-spec ensure_started() -> ok.
ensure_started() ->
    Child = #{id => ?MODULE, start => {gen_server, start_link, [{local, ?MODULE}, ?MODULE, [], []]},
              modules => [?MODULE], restart => temporary, shutdown => infinity}, % each pool has its own limit
    case whereis(?MODULE) of
        undefined -> try supervisor:start_child(kernel_safe_sup, Child) of _ -> ok catch exit:_ -> ok end;
        _ -> ok
    end.

-spec init([]) -> {ok, []}.
init([]) ->
    process_flag(trap_exit, true),
    {ok, []}.

-spec handle_call(term(), gen_server:from(), []) -> {reply, {error, unknown_call}, []}.
handle_call(_, _, State) -> {reply, {error, unknown_call}, State}.

-spec handle_cast(term(), []) -> {noreply, []}.
handle_cast(_, State) -> {noreply, State}.

-spec terminate(term(), []) -> ok.
terminate(_, _) ->
    case init:get_status() of
        {stopping, _} -> hermod_nif_libraries:stop_all();
        _ -> ok
    end.
