%% Runs the tests of `rebar3 eunit', so that ./interop covers them with each OTP release.
-module(eunit_SUITE).
-include("conformance.hrl").
-export([all/0, unit_tests_pass/1]).

-spec all() -> [atom()].
all() -> [unit_tests_pass || target:kind() =:= hermod].

-spec unit_tests_pass([tuple()]) -> ok.
unit_tests_pass(_) ->
    unruly:load_application(),
    [_ | _] = Files = filelib:wildcard(os:getenv("TEST_ROOT") ++ "/test/src/**/*.erl"),
    %% The report goes to the terminal instead of Common Test's log.
    {_, Monitor} = spawn_monitor(fun() ->
        group_leader(whereis(user), self()),
        exit(eunit:test(lists:map(fun load/1, Files)))
    end),
    receive {'DOWN', Monitor, _, _, Result} -> ?assertEqual(ok, Result) end.

load(File) ->
    {ok, Module, Beam} = compile:file(File, [binary, report | [warnings_as_errors || os:getenv("WERROR") =:= "1"]]),
    {module, Module} = code:load_binary(Module, File, Beam),
    Module.
