%% Runs c_src/stateful as a NIF library or as typed functions, behind one interface.
-module(stateful).
-export([start/2, stop/0, info/0, restart/0, call/2, value/2, os_pid/0, os_pid/1, settings/0]).
-export([start_nif/3, start_link/2, make_known/1, reload/0, restarter/0, search_dependents/0]).
-export([name/0, megabytes_of_limit/0, new_path/0]).
-export_type([kind/0]).

-define(PATIENCE, 30000).
-define(NAME, stateful_nif).

-type kind() :: nif | typed.

-spec start(kind(), [{atom(), term()}]) -> ok | {error, term()}.
start(Kind, Options) ->
    persistent_term:put(?MODULE, Kind),
    Defaults = #{start_timeout => ?PATIENCE, timeout => ?PATIENCE, busy_wait => false},
    start_kind(Kind, maps:to_list(maps:merge(Defaults, maps:from_list(Options)))).

start_kind(nif, Options) ->
    start_nif(?NAME, "stateful_nif", Options);
start_kind(typed, Options) ->
    case hermod:start_link([{name, ?MODULE}, {load, target:fixture("stateful.so")} | Options]) of
        {ok, Pool} -> unlink(Pool), ok;
        Error -> Error
    end.

%% Moves a module that has load/1 into a worker.
-spec start_nif(module(), Library :: string(), [{atom(), term()}]) -> ok | {error, term()}.
start_nif(Module, Library, Options) ->
    persistent_term:erase({hermod_nif_libraries, Module}),   % or this would count as a reload
    ok = hermod_nif_libraries:activate_all(),
    {Module, Original, File} = code:get_object_code(Module),
    {ok, Beam} = hermod_nif_patch:patch(Original, probe, Options),
    _ = code:purge(Module),
    {module, Module} = code:load_binary(Module, File, Beam),
    Module:load(target:fixture(Library)).

%% Starts the typed functions under a supervisor, with these modules as a package's defaults.
-spec start_link([{atom(), term()}], [module()]) -> {ok, pid()}.
start_link(Given, Defaults) ->
    persistent_term:put(?MODULE, typed),
    Common = [{name, ?MODULE}, {timeout, ?PATIENCE}, {start_timeout, ?PATIENCE}, {load, target:fixture("stateful.so")}],
    {ok, Options} = hermod_options:read(Common ++ Given),
    hermod_pool:start_link(Options#{package_dependents := Defaults}).

%% Adds the NIF library to the table of known packages, with these modules as its dependents.
-spec make_known([module()]) -> ok.
make_known(Modules) ->
    {_, Beam, File} = code:get_object_code(hermod_packages),
    {ok, {_, [{abstract_code, {_, Forms}}]}} = beam_lib:chunks(Beam, [abstract_code]),
    Facts = [{default, {dependents, [{module, Module}]}} || Module <- Modules],
    Add = fun({function, At, all, 0, [{clause, _, [], [], [Table]}]}) ->
                  Entry = {map_field_assoc, At, {atom, At, ?NAME}, erl_parse:abstract(Facts)},
                  {function, At, all, 0, [{clause, At, [], [], [{map, At, Table, [Entry]}]}]};
             (Form) ->
                  Form
          end,
    {ok, _, Changed} = compile:forms(lists:map(Add, Forms)),
    _ = code:purge(hermod_packages),
    {module, _} = code:load_binary(hermod_packages, File, Changed),
    ok.

-spec reload() -> ok.
reload() -> stateful_nif:load(target:fixture("stateful_nif")).

%% Returns the process that stops and starts the dependents.
-spec restarter() -> pid().
restarter() ->
    {links, Links} = process_info(hermod_children:where(name()), links),
    [Pid] = [Pid || Pid <- Links, is_pid(Pid), {hermod_dependents, _, _} <- [proc_lib:initial_call(Pid)]],
    Pid.

%% Runs the search that follows a second after boot.
-spec search_dependents() -> ok.
search_dependents() ->
    restarter() ! check,
    _ = sys:get_state(restarter(), ?PATIENCE),
    #{loss := Loss} = hermod_children:find(name()),
    [_ | _] = hermod_loss:found(Loss),
    ok.

-spec name() -> atom().
name() ->
    case persistent_term:get(?MODULE, typed) of
        nif -> ?NAME;
        typed -> ?MODULE
    end.

%% A NIF library is stopped as at the end of the VM. Otherwise the next call would start it again.
-spec stop() -> ok.
stop() ->
    case name() of
        ?NAME -> hermod_nif_libraries:stop_all();
        Name -> try gen_server:stop(Name) catch exit:noproc -> ok end
    end.

-spec info() -> hermod:info().
info() -> hermod:info(name()).

-spec restart() -> ok | {error, atom()}.
restart() -> hermod:restart(name()).

-spec call(atom(), [term()]) -> {ok, term()} | {error, hermod:reason()}.
call(Function, Arguments) -> call(persistent_term:get(?MODULE), Function, Arguments).

call(typed, Function, Arguments) ->
    hermod:call(?MODULE, Function, Arguments);
call(nif, Function, Arguments) ->
    try
        {ok, apply(?NAME, Function, Arguments)}
    catch
        error:{hermod, Reason} -> {error, Reason};
        error:#{reason := Reason} -> {error, Reason}
    end.

-spec value(atom(), [term()]) -> term().
value(Function, Arguments) ->
    {ok, Value} = call(Function, Arguments),
    Value.

%% Returns the OS pid of the worker that takes a call without handles.
-spec os_pid() -> pos_integer().
os_pid() -> hd(value(state, [[]])).

-spec os_pid(Document :: reference()) -> pos_integer().
os_pid(Document) -> hd(value(state, [[Document]])).

-spec settings() -> [integer()].
settings() -> tl(value(state, [[]])).

%% Returns a limit for memory that a worker exceeds only by leak/1.
-spec megabytes_of_limit() -> pos_integer().
megabytes_of_limit() ->
    case target:is_sanitized() of
        true -> 160;
        false -> 32
    end.

-spec new_path() -> binary().
new_path() -> unicode:characters_to_binary(filename:join(target:log_dir(), target:unique("file"))).
