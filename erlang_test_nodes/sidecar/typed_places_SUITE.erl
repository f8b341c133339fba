%% One library of typed functions in a worker, a sidecar, the daemon and a standalone node. Its callers get the
%% same results, exceptions and messages in each place. The functions are in c_src/alike.
-module(typed_places_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).
-import(supervised, [has/2]).

-type place() :: worker | sidecar | daemon | hm_main.
-type outcome() :: {ok, term()} | {ok, term(), Messages :: [term()]} | {raised, Reason :: term(), Text :: string()}.

-define(SETUP, [{text, <<"sesame">>}]).
%% Makes glibc overwrite what is freed
-define(ENV, [{"MALLOC_PERTURB_", "165"}]).

-spec all() -> [{group, atom()}].
all() -> [{group, all} || target:kind() =:= hermod].

-spec groups() -> [{atom(), [atom()], [atom()]}].
groups() ->
    [{all, [parallel], [a_worker, a_sidecar, the_daemon, a_standalone_node,
                        each_library_has_its_setup_and_destructors, a_call_with_a_node_keeps_the_modules_timeout]}].

%% ---- what each place has to do

%% A text is a part of the formatted exception.
-spec calls() -> [{Function :: atom(), Arguments :: [term()], outcome()}].
calls() ->
    Shape = #{'__struct__' => 'Elixir.Alike.Shape', name => 'caf\x{e9}', data => binary:copy(<<0, 255>>, 50000),
              points => [{1.0, -2.5}], counts => #{<<"most">> => 1 bsl 64 - 1},
              style => [{shade, dark}, {bold, true}], tag => {self(), make_ref(), 1 bsl 100, [a | b]}},
    Deep = lists:foldl(fun(_, Inner) -> {Inner} end, leaf, lists:seq(1, 1500)),
    Steps = [{step, Step} || Step <- lists:seq(1, 1000)],
    NaN = <<"it has a float that is not finite (NaN or infinity)">>,
    [{word, [], {ok, <<"sesame">>}},
     {same, [Shape], {ok, Shape}},
     {same, [Shape#{points := [{1, x}]}], {raised, badarg, "shape.points[0].y: expected double, got x"}},
     {rows, [#{}], {ok, 1000}},
     {rows, [#{limit => 5, <<"limit">> => 6, other => 7, <<"other">> => 8, 9 => 9}], {ok, 5}},
     {rows, [#{<<"limit">> => 5}], {raised, badarg, "page: expected an atom as the key, got <<\"limit\">>"}},
     {rows, [#{"limit" => 5}], {raised, badarg, "page: expected an atom as the key, got \"limit\""}},
     {length, ["shop.db"], {raised, badarg, "path: expected a binary, got \"shop.db\""}},
     {try_to, [0], {ok, {ok, 0}}},
     {try_to, [1], {ok, {error, <<"it has failed">>}}},
     {try_to, [2], {ok, {error, locked}}},
     {try_to, [3], {raised, badarg, "it is wrong"}},
     {no_shade, [], {raised, {bad_result, <<"the enum shade has no atom for 7">>}, "cannot be used"}},
     {bad_pattern, [], {raised, bad_pattern, ""}},
     {no_memory, [], {raised, system_limit, ""}},
     {store, [Deep], {raised, system_limit, "has refused the arguments"}},
     {missing, [], {raised, badarg, "export"}}]
    ++ [{list_to_atom(Mark ++ Name), Arguments, Outcome}
        || Mark <- ["", "parallel_"],
           {Name, Arguments, Outcome} <- [{"fail", [0], {ok, ok}},
                                          {"fail", [1], {raised, {failed, <<"it has failed">>}, ""}},
                                          {"fail", [2], {raised, {failed, <<"locked">>}, ""}},
                                          {"fail", [3], {raised, badarg, "it is wrong"}},
                                          {"divide", [0, 0], {raised, {bad_result, NaN}, "cannot be used"}},
                                          {"report", [1000], {ok, 1000, Steps}}]].

-spec check(place()) -> term().
check(Place) ->
    places:vm(fun() ->
        Stop = start(Place),
        [check_call(Function, Arguments, Outcome) || {Function, Arguments, Outcome} <- calls()],
        ?assertEqual({ok, <<"sesame">>}, hermod:call(alike, word, [], 1 bsl 40)),
        ?assertMatch(#{programs := [#{ready := true}]}, hermod:info(alike)),
        {ok, ok} = hermod:call(alike, print, [<<"a printed line">>]),
        await_output(Place, "a printed line"),
        {ok, ok} = hermod:call(alike, subscribe, [self()]),
        ?EXPECT(reading),
        Log = [Line || Line <- Stop(), string:find(Line, "alike.late") =:= nomatch],
        has(lists:join($\n, Log), "the result of alike:divide/2 cannot be sent"),
        ?assertEqual([], [Line || Line <- Log, re:run(Line, "SIGSEGV|SIGABRT|Sanitizer|exit status [^0]") =/= nomatch])
    end).

-spec check_call(atom(), [term()], outcome()) -> term().
check_call(Function, Arguments, {raised, Reason, Text}) ->
    try hermod:call(alike, Function, Arguments) of
        Result -> error({not_raised, Function, Result})
    catch
        error:Raised:Stack ->
            ?assertEqual({Function, Reason}, {Function, Raised}),
            has(erl_error:format_exception(error, Raised, Stack), Text)
    end;
check_call(Function, Arguments, {ok, Value}) ->
    check_call(Function, Arguments, {ok, Value, []});
check_call(Function, Arguments, {ok, Value, Messages}) ->
    ?assertEqual({Function, {ok, Value}}, {Function, hermod:call(alike, Function, Arguments)}),
    ?assertEqual(Messages, steps()).

-spec steps() -> [{step, integer()}].
steps() -> receive {step, _} = Step -> [Step | steps()] after 0 -> [] end.

%% A standalone node is the user's program, which decides how its output is buffered.
-spec await_output(place(), string()) -> term().
await_output(hm_main, _) -> ok;
await_output(daemon, Line) -> ?EXPECT({_, {data, {eol, Line}}});
await_output(_, Line) -> has(?EXPECT({logged, notice, Text}, Text), Line).

%% Returns a function that stops the place, and returns its log.
-spec start(place()) -> fun(() -> [string()]).
start(worker) ->
    supervise([{setup, ?SETUP}, {env, ?ENV}, {size, 1}]);
start(sidecar) ->
    supervise([{setup, ?SETUP}, {env, ?ENV}, {sidecar, native}]);
start(Program) ->
    Env = [{"HERMOD_ARGUMENT", "alike"}, {"HERMOD_SETUP", "[text: \"sesame\"]"} | ?ENV],
    {Node, Stop} = places:start({Program, signal}, #{load => target:fixture("alike.so"), env => Env}),
    StopChild = supervise([{node, Node}]),
    fun() -> StopChild() ++ Stop() end.

-spec supervise([hermod:option()]) -> fun(() -> [string()]).
supervise(Options) ->
    Own = [{name, alike}, {load, target:fixture("alike.so")}, {timeout, ?PATIENCE}],
    places:supervise([hermod:child_spec(Own ++ Options)]).

-spec a_worker(list()) -> term().
a_worker(_) -> check(worker).

-spec a_sidecar(list()) -> term().
a_sidecar(_) -> check(sidecar).

-spec the_daemon(list()) -> term().
the_daemon(_) -> check(daemon).

-spec a_standalone_node(list()) -> term().
a_standalone_node(_) -> check(hm_main).

%% ---- several libraries, and several places at once

%% A sidecar loads its libraries as the daemon does.
-spec each_library_has_its_setup_and_destructors(list()) -> term().
each_library_has_its_setup_and_destructors(_) ->
    places:vm(fun() ->
        Setup = [{path, <<"eur.csv">>} | ?SETUP],
        Own = [{name, alike}, {load, [target:fixture("alike.so"), target:fixture("second.so")]}, {env, ?ENV},
               {timeout, ?PATIENCE}, {start_timeout, ?PATIENCE}],
        [begin
             {error, Reason} = hermod:start_link([{setup, [{pth, 1} | Setup]} | Own ++ Place]),
             has(io_lib:format("~0p", [Reason]), "expected one of the keys text, path, got pth"),
             {ok, Child} = hermod:start_link([{setup, Setup} | Own ++ Place]),
             ?assertEqual([{ok, <<"sesame">>}, {ok, <<"eur.csv">>}], [hermod:call(alike, Name, []) || Name <- [word, rates]]),
             [ok = hermod:close(element(2, hermod:call(alike, Name, []))) || Name <- [open_first, open_second, open_second]],
             ?assertEqual([{ok, 1}, {ok, 2}], [hermod:call(alike, Name, []) || Name <- [closed_first, closed_second]]),
             ok = gen_server:stop(Child)
         end || Place <- [[], [{sidecar, native}]]]
    end).

%% The function `sleep' of a BEAM stands in for a slow one. It returns before the default timeout.
-spec a_call_with_a_node_keeps_the_modules_timeout(list()) -> term().
a_call_with_a_node_keeps_the_modules_timeout(_) ->
    places:vm(fun() ->
        {ok, _, Node} = peer:start_link(#{name => target:unique("slow"), host => "localhost", connection => standard_io,
                                          args => ["+S", "1", "-setcookie", target:cookie()]}),
        Call = fun() -> hermod_generated:call(timer, shop, sleep, [4000], [{node, Node}]) end,
        application:set_env(shop, timer, [{timeout, 10}]),
        ?assertError({hermod, timeout}, Call()),
        application:unset_env(shop, timer),
        {ok, _} = hermod:start_link([{name, timer}, {load, target:fixture("second.so")}, {setup, [{path, <<>>}]},
                                     {timeout, 10}, {start_timeout, ?PATIENCE}]),
        ?assertError({hermod, timeout}, Call())
    end).
