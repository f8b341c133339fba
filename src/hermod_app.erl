%% @private
%% The application has no processes of its own. It only checks NIF libraries and applies their configuration,
%% because a release has read runtime.exs by the time it starts.
-module(hermod_app).
-behaviour(application).
-behaviour(supervisor).
-export([start/2, stop/1, init/1]).

-spec start(application:start_type(), term()) -> {ok, pid()} | {error, term()}.
start(_, _) ->
    check_mix_project(),
    case {hermod_nif_reloads:check_all(), hermod_nif_libraries:activate_all()} of
        {ok, ok} -> {ok, _} = supervisor:start_link(?MODULE, []);
        {ok, Error} -> Error;
        {Error, _} -> Error
    end.

check_mix_project() ->
    case whereis('Elixir.Mix.ProjectStack') =/= undefined andalso code:ensure_loaded('Elixir.Hermod.Compiler.Nifs') of
        {module, Compiler} -> Compiler:check_compiler();
        _ -> ok
    end.

-spec stop(term()) -> ok.
stop(_) -> ok.

-spec init([]) -> {ok, {supervisor:sup_flags(), []}}.
init([]) -> {ok, {#{}, []}}.
