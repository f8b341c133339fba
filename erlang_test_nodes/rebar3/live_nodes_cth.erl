%% The Common Test hook of `rebar3 ct'. It gives rebar3's VM the environment in which ../run starts a suite.
%% `../run environment' compiles the suites and starts an epmd. It ends all nodes when its input closes, so also if rebar3 is killed.
-module(live_nodes_cth).
-export([init/2, on_tc_fail/4, terminate/1]).

-record(state, {runner :: pid(),
                saved_environment :: [string()],
                failed_cleanups = [] :: [{module(), term()}]}).

-spec init(term(), list()) -> {ok, #state{}}.
init(_Id, _Options) ->
    Root = root(),
    Suites = suites(Root),
    Hook = self(),
    Runner = spawn_link(fun() -> run(Root, Suites, Hook) end),
    Saved = os:getenv(),
    receive {Runner, Environment} -> set_environment(Environment) end,
    {ok, Logs} = file:get_cwd(),
    true = os:putenv("TEST_LOGS", Logs),
    true = code:add_patha(os:getenv("TEST_EBIN")),
    %% Common Test finds a loaded suite by its name. The peers load the same file, so they can run its funs.
    ok = code:ensure_modules_loaded(Suites),
    {ok, #state{runner = Runner, saved_environment = Saved}}.

%% A node that has crashed or does not stop cleanly fails end_per_suite. Common Test does not count that as a failure.
-spec on_tc_fail(module(), atom() | {atom(), atom()}, term(), #state{}) -> #state{}.
on_tc_fail(Suite, end_per_suite, Reason, #state{failed_cleanups = Failed} = State) ->
    State#state{failed_cleanups = [{Suite, Reason} | Failed]};
on_tc_fail(_Suite, _Case, _Reason, State) ->
    State.

-spec terminate(#state{}) -> ok.
terminate(#state{runner = Runner, saved_environment = Saved, failed_cleanups = Failed}) ->
    true = unlink(Runner),
    Monitor = monitor(process, Runner),
    Runner ! stop,
    receive {'DOWN', Monitor, process, _, _} -> ok end,
    set_environment(Saved),
    case Failed of
        [] -> ok;
        _ -> abort("end_per_suite failed: ~tp", [Failed])
    end.

%% Common Test has changed the working directory, and rebar3 has linked src/ into its build.
-spec root() -> file:filename().
root() ->
    Application = filename:join(filename:dirname(code:which(?MODULE)), "../.."),
    {ok, Sources} = file:read_link(filename:join(Application, "src")),
    filename:dirname(filename:absname(Sources, Application)).

-spec suites(file:filename()) -> [module()].
suites(Root) ->
    {ok, Config} = file:consult(filename:join(Root, "rebar.config")),
    lists:foldl(fun proplists:get_value/2, Config, [profiles, test, ct_opts, suite]).

-spec run(file:filename(), [module()], pid()) -> ok.
run(Root, Suites, Hook) ->
    Program = os:getenv("HERMOD", filename:join(Root, "priv/hermod")),
    Port = open_port({spawn_executable, filename:join(Root, "erlang_test_nodes/run")},
                     [{args, ["environment" | lists:map(fun atom_to_list/1, Suites)]},
                      {env, [{"HERMOD", Program}]}, {cd, Root}, nouse_stdio, binary, exit_status]),
    Hook ! {self(), read_environment(Port, <<>>)},
    receive stop -> Port ! {self(), {command, "\n"}} end,
    receive {Port, {exit_status, _}} -> ok end.

-spec read_environment(port(), binary()) -> [string()].
read_environment(_Port, Bytes) when binary_part(Bytes, byte_size(Bytes), -2) =:= <<0, 0>> ->
    Entries = [unicode:characters_to_list(Entry, file:native_name_encoding())
               || Entry <- binary:split(Bytes, <<0>>, [global, trim_all])],
    lists:filter(fun is_list/1, Entries);
read_environment(Port, Bytes) ->
    receive
        {Port, {data, More}} -> read_environment(Port, <<Bytes/binary, More/binary>>);
        {Port, {exit_status, _}} -> abort("The suites cannot start. `scripts/bootstrap test' installs what they need.", [])
    end.

-spec set_environment([string()]) -> ok.
set_environment(Entries) ->
    _ = [os:unsetenv(Name) || {Name, _} <- os:env()],
    _ = [os:putenv(Name, Value) || Entry <- Entries, [Name, Value] <- [string:split(Entry, "=")]],
    ok.

-spec abort(io:format(), [term()]) -> no_return().
abort(Format, Arguments) ->
    io:format(standard_error, "~n" ++ Format ++ "~n", Arguments),
    halt(1).
