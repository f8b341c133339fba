%% Runs Common Test suites in one BEAM that is not distributed itself, prints Common
%% Test's own report, and exits with status 0 only if every case passed.
%% As a Common Test hook, it names each failed case again at the end, and stops the nodes that the case left behind.
%% Otherwise a node that discovers others would take part in all later cases.
-module(driver).
-export([main/1]).
-export([id/1, init/2, pre_init_per_testcase/4, post_end_per_testcase/5, on_tc_fail/4, on_tc_skip/4, terminate/1]).

main(Suites) ->
    is_list(code:which(ct)) orelse add_unpacked_common_test(),
    Logs = filename:join(target:log_dir(), "ct"),
    ok = filelib:ensure_dir(filename:join(Logs, "x")),
    Only = [{Option, [list_to_atom(Name) || Name <- string:lexemes(Names, ",")]}
            || {Option, Variable} <- [{testcase, "TEST_CASE"}, {group, "TEST_GROUP"}],
               Names <- [os:getenv(Variable, "")], Names =/= ""],
    Result = ct:run_test([{dir, os:getenv("TEST_EBIN")}, {suite, Suites}, {logdir, Logs}, {auto_compile, false},
                          {ct_hooks, [?MODULE | results:hooks()]}, {verbosity, 50}, {logopts, [no_src]} | Only]),
    case Result of
        {Ok, Failed, {Skipped, AutoSkipped}} ->
            io:format("~nCommon Test, ~p: ~p passed, ~p failed, ~p skipped, ~p because something else failed~n",
                      [target:kind(), Ok, Failed, Skipped + AutoSkipped, AutoSkipped]),
            %% the hook also sees failures of end_per_suite, which the counts above lack
            Clean = persistent_term:get(?MODULE, false),
            %% a suite may have nothing for this target: ./run checks that something ran at all
            halt(case Failed + AutoSkipped of 0 when Clean -> 0; _ -> 1 end);
        Other ->
            io:format("~nCommon Test did not run: ~p~n", [Other]),
            halt(1)
    end.

%% See scripts/get-common-test.
add_unpacked_common_test() ->
    Folder = filename:join([os:getenv("TEST_ROOT"), "build/common_test", erlang:system_info(otp_release)]),
    case filelib:wildcard("usr/lib/erlang/lib/*/ebin", Folder) of
        [] ->
            io:format("This Erlang lacks Common Test. Run `make test' or scripts/get-common-test first.~n"),
            halt(1);
        Ebins ->
            code:add_pathsa([filename:join(Folder, Ebin) || Ebin <- Ebins])
    end.

id(_) -> ?MODULE.
init(_, _) -> {ok, []}.

pre_init_per_testcase(_Suite, _Case, Config, Failures) -> {[{?MODULE, target:started()} | Config], Failures}.
post_end_per_testcase(_Suite, _Case, Config, Result, Failures) ->
    case proplists:get_value(tc_status, Config) of
        {failed, _} -> [target:kill(T) || T <- target:started() -- proplists:get_value(?MODULE, Config, []), is_of_this_case(T)];
        _ -> ok
    end,
    {Result, Failures}.

%% Cases that run side by side have group leaders of their own.
is_of_this_case(#{owner := Owner}) -> process_info(Owner, group_leader) =:= {group_leader, group_leader()}.

on_tc_fail(Suite, Case, Reason, Failures) -> [{Suite, Case, Reason} | Failures].
on_tc_skip(Suite, Case, {tc_auto_skip, Reason}, Failures) -> [{Suite, Case, {skipped, Reason}} | Failures];
on_tc_skip(_, _, _, Failures) -> Failures.

terminate([]) ->
    persistent_term:put(?MODULE, true);
terminate(Failures) ->
    io:format("~n==== what failed (target ~p)~n", [target:kind()]),
    [io:format("~n~p: ~p~n    ~P~n", [Suite, Case, Reason, 60]) || {Suite, Case, Reason} <- lists:reverse(Failures)],
    ok.
