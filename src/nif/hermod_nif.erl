%% @private
%% Runs NIF libraries in workers. Patched modules call these functions (hermod_nif_patch).
%%
%% Each library has a pool like that of any child, with hermod-nif as the executable. load_nif/3 starts the pool, because a release runs the on_load functions
%% of its modules before it starts any application. So the pool has no supervisor. If it is killed, the next call starts it again.
-module(hermod_nif).
-export([load_nif/3, call/2, key/3, children/1, reconfigure/0]).
-export_type([place/0, listing/0]).

%% The value under a NIF's key in persistent_term.
-type place() :: {module(), Function :: atom()}.
%% The module, the application that lists it in `nifs', and its options in that list.
-type listing() :: {module(), App :: atom(), [{atom(), term()}]}.
%% All functions of the module, and whether each may be a NIF. The VM cannot list them while on_load runs.
-type own() :: #{{atom(), arity()} => boolean()}.

-record(library, {
    listing :: listing(),
    own :: own(),
    file :: file:filename(),
    info :: term(),
    given :: [{atom(), term()}],        % the options, including those of the configuration
    functions :: [{atom(), arity()}]
}).

%% Returns the persistent_term key that a patched function looks up.
-spec key(module(), atom(), arity()) -> atom().
key(Module, Function, Arity) ->
    binary_to_atom(<<(atom_to_binary(Module))/binary, $:, (atom_to_binary(Function))/binary, $/, (integer_to_binary(Arity))/binary>>).

%% Returns the listed modules of a package, and loads them if necessary.
-spec children(hermod:child()) -> [module()].
children(Name) when is_atom(Name) ->
    [Module || Module <- hermod_nif_package:modules(Name), code:ensure_loaded(Module) =:= {module, Module}];
children(_) ->
    [].

%% ---- loading

%% Replaces erlang:load_nif/2. A module that is loaded again gets a new worker.
-spec load_nif(file:filename_all(), term(), {listing(), own()}) -> ok | {error, {load_failed | bad_lib | load, string()}}.
load_nif(Path, Info, {Listing = {Module, _, _}, Own}) ->
    File = filename:absname(hermod_system:os_text(Path) ++ ".so"),
    unload(Module),
    hermod_nif_config:warn(Listing),
    load(#library{listing = Listing, own = Own, file = File, info = Info, given = hermod_nif_config:options(Listing), functions = []}).

load(Library = #library{listing = {Module, _, _}, own = Own}) ->
    case start(Library) of
        {ok, Module, Functions} ->
            case [Nif || Nif <- Functions, not maps:get(Nif, Own, false)] of
                [] ->
                    persistent_term:put({?MODULE, Module}, Library#library{functions = Functions}),
                    lists:foreach(fun({Function, Arity}) -> persistent_term:put(key(Module, Function, Arity), {Module, Function}) end, Functions);
                [Nif = {Function, Arity} | _] ->
                    stop(Module),
                    Problem = if is_map_key(Nif, Own) -> "not declared as nif"; true -> "not found" end,
                    failure(bad_lib, "Function ~s ~tp:~tp/~b", [Problem, Module, Function, Arity])
            end;
        {ok, Other, _} ->
            stop(Module),
            failure(bad_lib, "Library module name ~tp does not match calling module ~tp", [Other, Module]);
        {error, _} = Error ->
            Error
    end.

start(#library{listing = {Module, App, _}, file = File, info = Info, given = Given}) ->
    Program = hermod_system:nif_program(),
    case {filelib:is_regular(Program), hermod_options:read_nif(Given, App)} of
        {false, _} ->
            own_failure("Hermod has no program for NIF libraries on this system: ~ts is missing", [Program]);
        {_, {error, Problem}} ->
            own_failure("the options of ~ts: ~ts", [hermod_output:label(Module), hermod_options:explain(Problem)]);
        {true, {ok, Options}} ->
            started(hermod_pool:start(hermod_children:name_library(Module), Options#{name := Module, module := Module, load := [File], nif := #{info => Info}}))
    end.

started({ok, Pool}) -> hermod_pool:loaded(Pool);
started({error, {already_started, Pool}}) -> hermod_pool:loaded(Pool);
started({error, {load_nif, Reason, Text}}) -> failure(Reason, "~ts", [Text]);
started({error, {sandbox, Text}}) -> own_failure("~ts", [Text]);
started({error, {program, Why, Lines}}) -> failure(load, "the worker ended while it loaded the library: ~0tp~ts", [Why, [["\n", Line] || Line <- Lines]]);
started({error, Reason}) -> failure(load_failed, "the worker cannot be started: ~0tp", [Reason]).

%% Also logs the failure, because many packages discard the error of load_nif and blame the C compiler.
own_failure(Format, Arguments) ->
    logger:error("hermod: " ++ Format, Arguments),
    failure(load_failed, Format, Arguments).

failure(Reason, Format, Arguments) ->
    {error, {Reason, unicode:characters_to_list(io_lib:format(Format, Arguments))}}.

unload(Module) ->
    _ = [persistent_term:erase(key(Module, Function, Arity))
         || #library{functions = Functions} <- [persistent_term:get({?MODULE, Module}, undefined)], {Function, Arity} <- Functions],
    persistent_term:erase({?MODULE, Module}),
    stop(Module).

stop(Module) ->
    try gen_server:stop(hermod_children:name_library(Module)) catch exit:_ -> ok end.

%% Restarts the libraries whose configuration has changed. A release reads runtime.exs only after it has loaded its modules.
-spec reconfigure() -> ok | {error, term()}.
reconfigure() ->
    Libraries = [Library || {{?MODULE, _}, Library = #library{}} <- persistent_term:get()],
    lists:foreach(fun(#library{listing = Listing}) -> hermod_nif_config:warn(Listing) end, Libraries),
    Changed = [Library#library{given = Given} || Library = #library{listing = Listing, given = Before} <- Libraries,
                                                 Given <- [hermod_nif_config:options(Listing)], Given =/= Before],
    hd([Error || Library = #library{listing = {Module, _, _}} <- Changed, ok <- [stop(Module)], {error, _} = Error <- [load(Library)]] ++ [ok]).

%% ---- calls

%% Returns the NIF's result, or raises its exception.
-spec call(place(), [term()]) -> term().
call({Module, Function}, Arguments) ->
    case hermod:call(Module, Function, Arguments) of
        {ok, Value} -> Value;
        {error, not_started} -> call_after_start(Module, Function, Arguments);
        {error, Reason} -> raise(Reason, Module, Function, Arguments)
    end.

call_after_start(Module, Function, Arguments) ->
    _ = [start(Library) || Library = #library{} <- [persistent_term:get({?MODULE, Module}, undefined)]],
    case hermod:call(Module, Function, Arguments) of
        {ok, Value} -> Value;
        {error, Reason} -> raise(Reason, Module, Function, Arguments)
    end.

%% A library with handles has only one worker. So if handles belong to two workers, one of them is stale.
-spec raise(hermod:reason(), module(), atom(), [term()]) -> no_return().
raise(different_workers, Module, Function, Arguments) ->
    raise(stale_handle, Module, Function, Arguments);
raise(Reason, Module, Function, Arguments) ->
    Arity = length(Arguments),
    Exception = case code:ensure_loaded('Elixir.Hermod.Error') of
        {module, Struct} -> #{'__struct__' => Struct, '__exception__' => true, name => Module, function => Function, arity => Arity, reason => Reason};
        {error, _} -> {hermod, Reason}
    end,
    erlang:raise(error, Exception, [{Module, Function, Arity, []} | hermod_failure:callers()]).
