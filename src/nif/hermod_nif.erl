%% @private
%% Runs NIF libraries in workers. Patched modules call these functions (hermod_nif_patch).
%%
%% A library is unsettled while on_load runs, and while its configuration may still change. Calls then take a
%% slow path. Afterwards, a call only looks up its pool.
-module(hermod_nif).
-export([load_nif/3, missed_load_nif/2, call/2, children/1, children_of/1, find_ready/1]).
-export_type([place/0, listing/0, own/0]).

%% The value under a NIF's key in persistent_term. The pool of a settled library is stored under its name.
-type place() :: {module(), Function :: atom(), PoolName :: atom()}.
%% The module, the application that lists it in `nifs', and its options in that list.
-type listing() :: {module(), App :: atom(), [{atom(), term()}]}.
%% All functions of the module, and whether each may be a NIF. The VM cannot list them while on_load runs.
-type own() :: #{{atom(), arity()} => boolean()}.

%% Returns the listed modules of a package, and loads them if necessary.
-spec children(hermod:child()) -> [module()].
children(Name) when is_atom(Name) ->
    Loaded = [Module || {Module, _, _} <- hermod_nif_libraries:listings(),
                        lists:member(Name, hermod_nif_config:package_names(Module))],
    [Module || Module <- lists:usort(Loaded ++ hermod_nif_package:modules(Name)),
               code:ensure_loaded(Module) =:= {module, Module}];
children(_) ->
    [].

%% Returns the children that a name stands for. A package's modules are looked up once, because that reads files.
-spec children_of(hermod:child()) -> [hermod:child(), ...].
children_of(Name) when is_atom(Name) ->
    _ = hermod_nif_on_load:status(Name), % waits for the pool of a module that was just reloaded
    case hermod_children:find(Name) =:= undefined andalso persistent_term:get({?MODULE, package, Name}, unknown) of
        false -> [Name];
        unknown -> with_library(remember(Name, children(Name)));
        Modules -> with_library(Modules)
    end;
children_of(Name) ->
    [Name].

%% A module may load its library later, or only on another system. If no module has a library, the
%% caller gets the error of a child that has not started.
-spec with_library([module(), ...]) -> [module(), ...].
with_library(Modules) ->
    case [Module || Module <- Modules, hermod_nif_libraries:find(Module) =/= undefined] of
        [] -> Modules;
        Loaded -> Loaded
    end.

remember(Name, []) -> [Name];
remember(Name, Modules) -> persistent_term:put({?MODULE, package, Name}, Modules), Modules.

%% Finds a child. A NIF module is loaded and configured first.
-spec find_ready(hermod:child()) -> {ok, hermod_children:child()} | {error, hermod:reason()}.
find_ready(Name) ->
    _ = [code:ensure_loaded(Name) || is_atom(Name), hermod_children:find(Name) =:= undefined],
    _ = hermod_nif_on_load:status(Name),
    PoolName = hermod_children:process(Name),
    IsSettled = PoolName =:= Name orelse persistent_term:get(PoolName, unsettled) =:= whereis(PoolName),
    Activated = IsSettled orelse hermod_nif_libraries:activate(Name),
    case {Activated, hermod_children:find(Name)} of
        {{error, _}, _} -> {error, load_failed};
        {_, undefined} -> {error, hermod_children:why_missing()};
        {_, Child} -> {ok, Child}
    end.

%% ---- loading

%% Replaces erlang:load_nif/2. A module that is loaded again gets a new worker.
-spec load_nif(file:filename_all(), term(), {listing(), own()}) -> ok | hermod_nif_start:failure().
load_nif(Path, Info, {Listing = {Module, _, _}, Own}) ->
    File = filename:absname(hermod_system:os_text(Path) ++ ".so"),
    hermod_nif_config:warn(Listing),
    _ = hermod_nif_on_load:status(Module), % waits for the outcome of an earlier on_load
    Result = hermod_nif_start:start(#{listing => Listing, own => Own, file => File, info => Info}),
    case {hermod_nif_on_load:is_caller(), Result} of
        {true, {ok, Library}} -> hermod_nif_on_load:stage(Module, Library);
        {true, Error} -> hermod_nif_on_load:stage(Module, undefined), Error;
        {false, {ok, Library}} -> hermod_nif_libraries:replace(Module, Library);
        {false, Error} -> hermod_nif_libraries:remove_unless(Listing), Error
    end.

%% A call of erlang:load_nif/2 gets here if a later OTP release makes it with a new instruction.
-spec missed_load_nif(file:filename_all(), term()) -> no_return().
missed_load_nif(Path, _Info) ->
    Text = "this version of Hermod could not redirect a call of erlang:load_nif/2",
    logger:error("~ts is not loaded: ~ts", [Path, Text]),
    error({hermod, Text}).

%% ---- calls

%% Returns the NIF's result, or raises its exception.
-spec call(place(), [term()]) -> term().
call(Place = {Module, Function, PoolName}, Arguments) ->
    Pool = whereis(PoolName),
    Result = case persistent_term:get(PoolName, unsettled) of
        Pool -> call_pool(Pool, Place, Arguments);
        _ -> call_unsettled(Place, Arguments)
    end,
    case hermod_packages:adapt(Module, Function, Result) of
        {ok, Value} -> Value;
        {error, Reason} -> raise(Reason, Module, Function, Arguments)
    end.

%% A call that never started is repeated if its pool was killed or replaced.
call_pool(Pool, Place = {Module, Function, _}, Arguments) ->
    case hermod_caller:call(Pool, Function, Arguments, default) of
        {error, Reason} = Error when Reason =:= not_started; Reason =:= busy ->
            case hermod_children:where(Module) =/= Pool of
                true -> call_unsettled(Place, Arguments);
                false -> Error
            end;
        {error, stale_handle} = Error ->
            case hermod_nif_libraries:previous(Module) -- [Pool] of
                [Previous] -> call_pool(Previous, Place, Arguments);
                [] -> Error
            end;
        Result ->
            Result
    end.

call_unsettled(Place = {Module, Function, _}, Arguments) ->
    case hermod_nif_on_load:status(Module) of
        {caller, Pool} -> hermod_nif_on_load:call(Module, Pool, Function, Arguments);
        running -> call_found(hermod_nif_libraries:pool(Module), Place, Arguments);
        done -> call_loaded(Place, Arguments)
    end.

call_loaded(Place = {Module, Function, _}, Arguments) ->
    case hermod_nif_libraries:activate(Module) of
        {error, unloaded} -> call_fallback(Module, Function, Arguments);
        Found -> call_found(Found, Place, Arguments)
    end.

call_found({ok, Pool}, Place, Arguments) -> call_pool(Pool, Place, Arguments);
call_found({error, stopped}, _, _) -> {error, stopped};
call_found({error, _}, _, _) -> {error, load_failed}.

%% The module was loaded again without its library, after the caller had looked up the key.
call_fallback(Module, Function, Arguments) ->
    case erlang:function_exported(Module, Function, length(Arguments)) of
        true -> {ok, apply(Module, Function, Arguments)};
        false -> {error, load_failed}
    end.

-spec raise(hermod:reason(), module(), atom(), [term()]) -> no_return().
raise(Reason, Module, Function, Arguments) ->
    Arity = length(Arguments),
    Exception = case code:ensure_loaded('Elixir.Hermod.Error') of
        {module, Struct} ->
            #{'__struct__' => Struct, '__exception__' => true, name => Module, function => Function, arity => Arity,
              reason => Reason, os_pid => hermod_crash:take_os_pid(Reason), node => nil};
        {error, _} -> {hermod, Reason}
    end,
    Frame = {Module, Function, Arity, hermod_failure:advice(Exception)},
    erlang:raise(error, Exception, [Frame | hermod_failure:callers()]).
