%% A mistake in an option that protects the application stops the start. A crash report gives no secret away.
-module(worker_mistakes_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(SECRET, "hunter2").
-define(SECRET_NUMBER, 918273645).

all() ->
    [Case || target:kind() =:= hermod,
             Case <- [a_misspelt_protection_stops_a_child, a_misplaced_protection_stops_a_child,
                      own_keys_are_no_mistake, replay_names_functions, an_entry_needs_a_lifetime,
                      a_misspelt_protection_stops_a_package, a_misplaced_protection_needs_the_right_place_too,
                      crash_reports_hide_secrets, a_packages_crash_reports_hide_secrets, a_refusal_hides_secrets]].

init_per_suite(Config) ->
    unruly:load_application(),
    Config.
end_per_suite(_) -> ok.

init_per_testcase(_, Config) ->
    process_flag(trap_exit, true),
    [ok = application:load({application, App, []}) || App <- [probe, probe_web]],
    Config.

end_per_testcase(_, _) ->
    _ = logger:remove_handler(?MODULE),
    stateful:stop(),
    [ok = application:unload(App) || App <- [probe, probe_web]].

start_configured(Keys, Options) ->
    ok = application:set_env(probe, stateful, Keys),
    stateful:start(typed, [{otp_app, probe} | Options]).

a_misspelt_protection_stops_a_child(_) ->
    Mistakes = [{sandbx, true}, {repaly, [set]}, {dependants, [store]}, {after_strat, {m, f, []}}, {max_call, 1}],
    [?assertError(badarg, start_configured([Mistake], [])) || Mistake <- Mistakes].

a_misplaced_protection_stops_a_child(_) ->
    ok = application:set_env(probe_web, stateful, [{replay, [{set, all}]}, {timeout, 1}]),
    ?assertError(badarg, start_configured([], [])),
    ?assertError(badarg, stateful:start(typed, [])),
    ?assertEqual(ok, start_configured([{replay, [{set, all}]}], [])).

own_keys_are_no_mistake(_) ->
    Near = [{delay, 100}, {relay, "mail.example"}, {reply, true}, {deploy, blue}, {max_cols, 80}, {max_fails, 3},
            {dependency, core}, {sizes, [1, 2]}, {timeouts, 3}, {model, "a.bin"}],
    ?assertEqual(ok, start_configured(Near, [])).

%% The check is no call of the application, so it does not use up max_calls.
an_entry_needs_a_lifetime(_) ->
    [begin
         {error, Problem} = hermod_options:read([{name, stateful}, {load, "unused.so"}, {replay, [{quit, all}, Entry]}]),
         [?assertNotEqual(nomatch, string:find(hermod_options:explain(Problem), io_lib:format(Form, [Word])))
          || Word <- [":last", "{:last, 1}", ":all", ":while_alive"]]
     end || {Entry, Form} <- [{set, "  set: ~s if "}, {{set, 1}, "  {{:set, 1}, ~s} if "}]].

replay_names_functions(_) ->
    [?assertEqual({error, {setup, <<"replay: the library has no function ", Text/binary>>}},
                  stateful:start(typed, [{replay, [{set, all}, {Name, all}]}, {fork, IsForked}]))
     || {Name, Text} <- [{sett, <<"sett">>}, {{set, 2}, <<"{set,2}">>}], IsForked <- [false, true]],
    ok = stateful:start(typed, [{replay, [{announce, all}, {{set, 1}, last}]}, {max_calls, 1}, {max_atoms, 0}]),
    #{programs := [#{calls := 0, os_pid := OsPid}]} = stateful:info(),
    ?assertEqual(OsPid, stateful:os_pid()).

a_misspelt_protection_stops_a_package(_) ->
    ok = application:set_env(probe, stateful_nif, [{sandbx, true}]),
    assert_refused("did you mean sandbox").

%% In an umbrella, two applications may both configure a package.
a_misplaced_protection_needs_the_right_place_too(_) ->
    ok = application:set_env(probe_web, stateful_nif, [{replay, [{set, all}]}]),
    assert_refused("replay in .* has no effect"),
    ok = application:set_env(probe, stateful_nif, [{replay, [{set, all}]}]),
    ?assertEqual(ok, stateful:start(nif, [])).

assert_refused(Pattern) ->
    {error, {load_failed, Text}} = stateful:start(nif, []),
    ?assertMatch({match, _}, re:run(Text, Pattern)).

%% ---- secrets

crash_reports_hide_secrets(_) ->
    Library = target:fixture("stateful.so"),
    Child = hermod:child_spec([{name, stateful}, {load, Library}, {setup, [{setting, ?SECRET_NUMBER}]} | options()]),
    {ok, Supervisor} = supervisor:start_link(?MODULE, Child),
    persistent_term:put(stateful, typed),
    ?assertEqual([?SECRET_NUMBER], stateful:settings()),
    check_reports(),
    ?assertMatch({match, _}, re:run(await_report("child_terminated"), "start_link")),
    ok = gen_server:stop(Supervisor).

a_packages_crash_reports_hide_secrets(_) ->
    ok = stateful:start(nif, options()),
    check_reports().

a_refusal_hides_secrets(_) ->
    Env = {env, [{"PASSWORD", ?SECRET}, {"LEVEL", 5}]},
    [try hermod:child_spec(Options) of
         _ -> ct:fail(accepted)
     catch
         error:badarg:Stack ->
             Text = erl_error:format_exception(error, badarg, Stack),
             {_, _, _, Info} = hd(Stack),
             #{cause := #{1 := Cause}} = proplists:get_value(error_info, Info),
             assert_no_secret([Text, Cause]),
             ?assertMatch({match, _}, re:run(Cause, "LEVEL|pair|did you mean"))
     end || Options <- [[{name, stateful}, {load, "a.so"}, Env], [{sidecar, native}, Env],
                        [sandbox, {name, stateful}, Env], [hidden, {sidecar, native}, Env], [{name, stateful}, [Env]],
                        [{sidecar, native}, {envv, [{"PASSWORD", ?SECRET}]}]]].

options() ->
    [{env, [{"PASSWORD", ?SECRET}]}, {replay, [{set, all}]}, {dependents, [{module, ?MODULE}]}, {start_timeout, ?PATIENCE}].

init(Child) -> {ok, {#{}, [Child]}}.

%% No process below the pool shows a secret in its state. The pool crashes with its state among the arguments.
check_reports() ->
    ok = logger:add_handler(?MODULE, ?MODULE, #{config => self()}),
    ok = stateful:value(set, [?SECRET_NUMBER]),
    Pool = hermod_children:where(stateful:name()),
    Servers = [{Module, Pid} || Pid <- processes(), hermod_lineage:is_local(Pid), is_below(Pid, Pool),
                                {Module, init, 1} <- [proc_lib:translate_initial_call(Pid)]],
    ?assertEqual([], [hermod_pool, hermod_worker, hermod_connection, hermod_dependents] -- proplists:get_keys(Servers)),
    [assert_no_secret(io_lib:format("~0p", [sys:get_status(Pid)])) || {_, Pid} <- Servers],
    Pool ! {hermod_lending, unknown},
    ?assertMatch({match, _}, re:run(await_report("gen_statem,terminate"), "function_clause")),
    await_report("proc_lib,crash").

is_below(Pool, Pool) -> true;
is_below(Pid, Pool) ->
    case process_info(Pid, parent) of
        {parent, Parent} when is_pid(Parent) -> is_below(Parent, Pool);
        _ -> false
    end.

log(#{msg := Message}, #{config := Test}) -> Test ! {report, io_lib:format("~0p", [Message])}.

await_report(Pattern) ->
    Text = ?EXPECT({report, Report}, Report),
    assert_no_secret(Text),
    case re:run(Text, Pattern) of
        nomatch -> await_report(Pattern);
        _ -> Text
    end.

assert_no_secret(Text) -> ?assertEqual(nomatch, re:run(Text, [?SECRET, $|, integer_to_list(?SECRET_NUMBER)]), lists:flatten(Text)).
