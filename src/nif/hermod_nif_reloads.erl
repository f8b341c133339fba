%% @private
%% Notices when a listed module is loaded without its patch, as by a shell's `c', and moves it into a worker again.
%%
%% The VM has no hook for loading code, and erlang:load_nif/2 is an instruction that can't be traced. So this
%% process has a meta trace on the functions that every code loader calls. It learns of a load only afterwards.
%% It does not run in embedded mode, which is the default of a release.
-module(hermod_nif_reloads).
-behaviour(gen_server).
-export([ensure_started/0, add/1, check_all/0, exclusively/1, expect_hook/1, compilation_failed/0]).
-export([init/1, handle_call/3, handle_cast/2, handle_info/2]).

-define(HOOK_MS, 1000). % how long a compiled file may wait for the hook of Hermod's compiler

%% `pending' has unpatched code that is being loaded. `deferred' has loaded code that the hook is
%% expected to unload. A trace session lasts as long as a process holds it.
-type state() :: #{pending := #{module() => Beam :: binary()},
                   deferred := #{module() => {Beam :: binary(), Timer :: reference()}},
                   session := term()}.

%% Starts nothing if no module is listed. A rebar3 project need not start the application hermod, so the
%% supervisor is kernel's.
-spec ensure_started() -> ok.
ensure_started() ->
    Child = #{id => ?MODULE, start => {gen_server, start_link, [{local, ?MODULE}, ?MODULE, [], []]},
              modules => [?MODULE], restart => temporary},
    try supervisor:start_child(kernel_safe_sup, Child) of _ -> ok catch exit:_ -> ok end.

%% Also guards these modules, which no build has listed.
-spec add([hermod_nif:listing()]) -> ok.
add(Listings) ->
    persistent_term:put(?MODULE, lists:ukeysort(1, Listings ++ persistent_term:get(?MODULE, []))),
    ensure_started().

listings() -> lists:ukeysort(1, persistent_term:get(?MODULE, []) ++ hermod_nif_build:listings(code:get_path())).

%% Runs a function that loads or unloads listed modules.
-spec exclusively(fun(() -> Value)) -> Value.
exclusively(Fun) -> global:trans({?MODULE, self()}, Fun, [node()]).

%% Announces that a hook patches and unloads the modules that Mix compiles into this folder. They
%% must not move during the compilation, which may hold resources of their libraries.
-spec expect_hook(Build :: binary()) -> ok.
expect_hook(Build) ->
    persistent_term:put({?MODULE, build}, filename:split(hermod_system:os_text(Build))),
    ensure_started().

%% A failed compilation may leave modules loaded, but writes no files that the hook could patch.
-spec compilation_failed() -> ok.
compilation_failed() -> gen_server:cast(?MODULE, compilation_failed).

%% ---- at the start of the application

%% Fails if a module that requires a sandbox runs in the VM, or is going to.
-spec check_all() -> ok | {error, binary()}.
check_all() ->
    ensure_started(),
    hd([Error || Listing <- listings(), {error, _} = Error <- [check(Listing)]] ++ [ok]).

%% A loaded module is not moved, because its application may already have set the library up.
check(Listing = {Module, _, _}) ->
    case {code:is_loaded(Module), unpatched_file(Module)} of
        {{file, cover_compiled}, _} -> warn_of_cover(Module);
        {_, none} -> ok;
        {false, {File, Beam}} -> check_moved(Listing, move(Listing, File, Beam));
        {_, {_, Beam}} ->
            case is_current(Module, Beam) of
                true -> stays(Listing, "it was compiled without Hermod; compile the whole project again");
                false -> ok
            end
    end.

check_moved({Module, _, _}, ok) -> warn(Module, "was compiled without Hermod; it has been moved into a worker");
check_moved(Listing, {error, Why}) -> stays(Listing, ["it was compiled without Hermod, and ", Why]).

unpatched_file(Module) ->
    hd([{File, Beam} || {_, Beam, File} <- [code:get_object_code(Module)], is_unpatched(Beam)] ++ [none]).

stays(Listing = {Module, _, _}, Why) ->
    case requires_sandbox(Listing) of
        true -> {error, text(Module, ["would run in the VM without its sandbox, because ", Why])};
        false -> warn(Module, ["runs in the VM, because ", Why])
    end.

%% ---- later loads

-spec init([]) -> {ok, state()} | ignore.
init([]) ->
    OnReturn = [{'_', [], [{message, false}, {return_trace}]}],
    Patterns = [{{erlang, prepare_loading, 2}, true},
                {{erlang, finish_loading, 1}, OnReturn},
                {{erlang, finish_after_on_load, 2}, OnReturn}],
    case code:get_mode() =:= interactive andalso listings() =/= [] of
        true -> {ok, #{pending => #{}, deferred => #{}, session => trace(Patterns)}};
        false -> ignore
    end.

%% Since OTP 27, a session keeps the patterns apart from those of debugging tools.
-if(?OTP_RELEASE >= 27).
trace(Patterns) ->
    Session = trace:session_create(?MODULE, self(), []),
    lists:foreach(fun({Function, Match}) -> trace:function(Session, Function, Match, [meta]) end, Patterns),
    Session.
-else.
trace(Patterns) ->
    lists:foreach(fun({Function, Match}) -> erlang:trace_pattern(Function, Match, [meta]) end, Patterns).
-endif.

-spec handle_call(term(), gen_server:from(), state()) -> {reply, {error, unknown_call}, state()}.
handle_call(_, _, State) -> {reply, {error, unknown_call}, State}.

-spec handle_cast(term(), state()) -> {noreply, state()}.
handle_cast(compilation_failed, State = #{deferred := Deferred}) ->
    maps:foreach(fun(Module, {Beam, _}) -> move_back(Module, Beam) end, Deferred),
    {noreply, State#{deferred := #{}}};
handle_cast(_, State) ->
    {noreply, State}.

-spec handle_info(term(), state()) -> {noreply, state()}.
handle_info({trace_ts, _, call, {erlang, prepare_loading, [Module, Beam]}, _}, State = #{pending := Pending})
  when is_binary(Beam) ->
    case is_unpatched(Beam) andalso lists:keymember(Module, 1, listings()) of
        true -> review(State#{pending := Pending#{Module => Beam}});
        false -> review(State)
    end;
handle_info({timeout, Timer, {Module, WasWritten}}, State = #{deferred := Deferred}) ->
    case maps:take(Module, Deferred) of
        {{Beam, Timer}, Others} when WasWritten ->
            move_back(Module, Beam),
            {noreply, State#{deferred := Others}};
        {{Beam, Timer}, Others} ->
            {noreply, move_or_defer(Module, Beam, State#{deferred := Others})};
        _ ->
            {noreply, State}
    end;
handle_info(_, State) ->
    review(State).

review(State = #{pending := Pending}) ->
    Loaded = maps:filter(fun is_current/2, Pending),
    Loading = maps:without(maps:keys(Loaded), Pending),
    {noreply, maps:fold(fun move_or_defer/3, State#{pending := Loading}, Loaded)}.

%% Mix writes a module's file at the end of the compilation. The timer is for tools that then run
%% no hook.
move_or_defer(Module, Beam, State = #{deferred := Deferred}) ->
    File = loaded_file(Module),
    case is_current(Module, Beam) andalso has_hook(File) of
        true ->
            Timer = erlang:start_timer(?HOOK_MS, self(), {Module, filelib:is_regular(File)}),
            State#{deferred := Deferred#{Module => {Beam, Timer}}};
        false ->
            move_back(Module, Beam),
            State
    end.

has_hook(File) ->
    Build = persistent_term:get({?MODULE, build}, none),
    is_list(Build) andalso is_list(File) andalso lists:prefix(Build, filename:split(File)).

loaded_file(Module) ->
    _ = code:get_path(), % waits until the code server has noted the file
    code:which(Module).

move_back(Module, Beam) ->
    exclusively(fun() ->
        Listing = is_current(Module, Beam) andalso lists:keyfind(Module, 1, listings()),
        case {Listing, loaded_file(Module)} of
            {false, _} -> ok;
            {_, cover_compiled} -> warn_of_cover(Module);
            {_, File} -> report(Listing, move(Listing, File, Beam))
        end
    end).

report({Module, _, _}, ok) ->
    warn(Module, "was loaded into the VM without Hermod; it has been moved into a worker");
report(Listing = {Module, _, _}, {error, Why}) ->
    case stays(Listing, ["it was loaded without Hermod, and ", Why]) of
        ok ->
            ok;
        {error, Text} ->
            _ = [code:Step(Module) || Step <- [purge, delete, purge]],
            logger:error("~ts; it has been unloaded", [Text])
    end.

%% ---- both

%% Purging the original code unloads its library.
move({Module, App, Options}, File, Beam) ->
    case hermod_nif_patch:patch(Beam, App, Options) of
        {ok, Patched} ->
            case code:load_binary(Module, File, Patched) of
                {module, _} -> _ = code:soft_purge(Module), ok;
                {error, Reason} -> {error, io_lib:format("it does not load in a worker (~tw)", [Reason])}
            end;
        Error ->
            Error
    end.

%% A loader may be given any bytes.
is_unpatched(Beam) ->
    try hermod_nif_patch:loads_nif(Beam) andalso not hermod_nif_patch:is_patched(Beam) catch error:_ -> false end.

is_current(Module, Beam) ->
    try
        erlang:module_loaded(Module) andalso beam_lib:md5(Beam) =:= {ok, {Module, erlang:get_module_info(Module, md5)}}
    catch
        error:badarg -> false % it has just been unloaded
    end.

requires_sandbox(Listing) -> hermod_nif_fallback:requires_sandbox(hermod_nif_config:options(Listing)).

warn_of_cover(Module) -> warn(Module, "runs in the VM, because it was compiled again to measure coverage").

warn(Module, Problem) -> logger:warning("~ts", [text(Module, Problem)]).

text(Module, Problem) ->
    unicode:characters_to_binary(["hermod: ", hermod_text:label(Module), " is listed in nifs:, but ", Problem]).
