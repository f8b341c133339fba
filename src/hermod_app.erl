%% @private
%% The application has no processes of its own. It only applies the configuration of NIF libraries, because a release
%% has read runtime.exs by the time it starts.
-module(hermod_app).
-behaviour(application).
-behaviour(supervisor).
-export([start/2, stop/1, init/1]).

-spec start(application:start_type(), term()) -> {ok, pid()} | {error, term()}.
start(_, _) ->
    Compiler = 'Elixir.Hermod.Compiler.Nifs',
    _ = whereis('Elixir.Mix.ProjectStack') =/= undefined andalso code:ensure_loaded(Compiler) =:= {module, Compiler} andalso
        apply(Compiler, warn_without_compiler, []),
    case hermod_nif_libraries:activate_all() of
        ok -> {ok, _} = supervisor:start_link(?MODULE, []);
        Error -> Error
    end.

-spec stop(term()) -> ok.
stop(_) -> ok.

-spec init([]) -> {ok, {supervisor:sup_flags(), []}}.
init([]) -> {ok, {#{}, []}}.
