%% The VM's half of the sandbox, which every system has, and max_calls. write_raw of support/c_src/unruly simulates a compromised worker.
-module(worker_sandbox_vm_SUITE).
-include("conformance.hrl").
-include("../../src/native/hermod_dist.hrl").
-compile([export_all, nowarn_export_all]).
-import(unruly, [start/1, call/2, call/3, os_pid/0, logged/1]).

-define(SANDBOX, {sandbox, [{optional, true}]}).

all() ->
    case target:kind() of
        hermod -> [what_was_given_comes_back, signals_are_forbidden, made_up_terms_are_forbidden, a_new_worker_was_given_nothing, typed_functions_work,
                   a_nif_library_works, a_nif_library_finds_no_names, old_references_are_forgotten, wrong_options_are_named,
                   each_call_has_a_fresh_worker, the_next_worker_is_started_ahead, max_calls_counts_for_each_worker, a_fresh_worker_follows_each_failure];
        beam -> []
    end.

init_per_suite(Config) ->
    unruly:load_application(),
    Config.
end_per_suite(_) -> ok.

end_per_testcase(_, _) ->
    _ = whereis(hermod_children:process(probe_nif)) =/= undefined andalso gen_server:stop(hermod_children:process(probe_nif)),
    unruly:stop().

library(Name) -> target:fixture(Name).

%% Starts a process that forwards the messages that it receives.
bystander() ->
    Test = self(),
    spawn_link(fun Loop() -> receive Message -> Test ! {bystander, Message}, Loop() end end).

expect(Message) -> receive Message -> ok after ?PATIENCE -> error({missing, Message}) end.

frame(Control) -> iolist_to_binary(hermod_frames:frame(Control, hermod_home:current())).
frame(Control, Payload) ->
    iolist_to_binary(hermod_frames:frame(Control, Payload, hermod_home:current())).

workers_pid() -> binary_to_term(<<?VERSION, ?NEW_PID_EXT, ?SMALL_ATOM_UTF8_EXT, 16, "native@localhost", 99:32, 0:32, 1:32>>).

%% Makes the worker return a term that it was never given: it only receives the term's bytes, as a binary.
made_up(Term) ->
    <<?VERSION, Bytes/binary>> = term_to_binary(Term),
    call(raw_result, [Bytes]).

is_forbidden(Fun, Pattern) ->
    Worker = os_pid(),
    ?assertEqual({error, forbidden}, Fun(), Pattern),
    logged(["was ended: it ", Pattern, ".*no option allows that"]),
    ?assertNotEqual(Worker, os_pid()).

%% ---- what a worker may send

what_was_given_comes_back(_) ->
    start([?SANDBOX]),
    {Bystander, Reference} = {bystander(), make_ref()},
    Term = #{Bystander => [self(), Reference, hd(erlang:ports()) | lists:seq(1, 5000)]},
    ?assertEqual({ok, Term}, call(echo, [Term])),
    {ok, _} = call(write_raw, [frame({?SEND, '', Bystander}, {later, Reference, self()}), 1]),
    expect({bystander, {later, Reference, self()}}).

%% Each signal takes effect without a sandbox. The worker was given the victim's pid and the alias.
signals_are_forbidden(_) ->
    {Victim, Named, Alias, Own} = {bystander(), bystander(), alias(), workers_pid()},
    register(sandbox_bystander, Named),
    Spawn = {?SPAWN_REQUEST, make_ref(), Own, self(), {erlang, send, 2}, []},
    Attempts = [{frame({?SEND, '', Named}, a), {bystander, a}, "sent a message to <.*not given"},
                {frame({?REG_SEND, Own, '', sandbox_bystander}, b), {bystander, b}, "sent a message to the name sandbox_bystander"},
                {frame({?ALIAS_SEND, Own, Alias}, c), c, "sent a message to an alias"},
                {frame(Spawn, [Victim, d]), {bystander, d}, "called erlang:send in the VM"}] ++
        [{frame({?SEND, '', Victim}, {Tag, e, f}), {bystander, {Tag, e, f}}, "sent a message with OTP's tag"} || Tag <- ['$gen_call', system, 'EXIT']],
    start([]),
    [begin {ok, _} = call(write_raw, [Bytes, 1]), expect(Effect) end || {Bytes, Effect, _} <- Attempts],
    unruly:stop(),
    start([?SANDBOX]),
    Others = [{frame({?PAYLOAD_EXIT2, Own, Victim}, kill), none, "sent a signal of the kind exit"},
              {frame({?LINK, Own, Victim}), none, "sent a signal of the kind link"},
              {frame({?MONITOR_P, Own, Victim, make_ref()}), none, "sent a signal of the kind monitor"}],
    [is_forbidden(fun() -> {ok, _} = call(echo, [{Victim, Alias}]), unruly:write_raw(Bytes, 1) end, Pattern) || {Bytes, _, Pattern} <- Attempts ++ Others],
    [begin Pid ! last, expect({bystander, last}) end || Pid <- [Victim, Named]],
    ?assertEqual([], [Message || Message <- given:mailbox(), Message =:= c orelse element(1, Message) =:= bystander]),
    unregister(sandbox_bystander).

made_up_terms_are_forbidden(_) ->
    Ids = [whereis(init), group_leader(), hd(erlang:ports()), make_ref()],
    Terms = [{Id, "sent .*not given"} || Id <- Ids] ++
        [{[#{key => {whereis(init)}} | lists:seq(1, 5000)], "sent <0.0.0>"}, {fun erlang:halt/0, "sent a fun"}, {[fun() -> Ids end], "sent a fun"}],
    start([]),
    [?assertEqual({ok, Term}, made_up(Term)) || {Term, _} <- Terms],
    unruly:stop(),
    start([?SANDBOX]),
    [is_forbidden(fun() -> made_up(Term) end, Pattern) || {Term, Pattern} <- [{workers_pid(), "sent .*not given"} | Terms]],
    Failure = {0, error, "text", [{m, f, 0, [{error_info, #{module => os, function => cmd}}]}]},
    is_forbidden(fun() -> unruly:write_raw(frame({?NIF_RESULT, 1}, Failure), 1) end, "raised an exception that names a function").

a_new_worker_was_given_nothing(_) ->
    start([?SANDBOX, {max_calls, 1}]),
    Bystander = bystander(),
    {ok, Bystander} = call(echo, [Bystander]),
    ?assertEqual({error, forbidden}, made_up(Bystander)).

typed_functions_work(_) ->
    start([?SANDBOX, {load, library("typed.so")}, {timeout, ?PATIENCE}, {setup, [{greeting_text, <<"hello">>}]}]),
    ?assertEqual({ok, {<<"hello">>, 1}}, call(greeting, [])),
    {ok, Box} = call(new, [7]),
    ?assertEqual({ok, 7}, call(value, [Box])),
    ?assertError(badarg, call(value, [self()])),
    ok = hermod:close(Box),
    {ok, Stream} = hermod:stream(unruly, count, [2]),
    ?assertEqual([{ok, 1}, {ok, 2}, done], [hermod:next(Stream) || _ <- [1, 2, 3]]).

load_nif(Options) ->
    ok = logger:add_handler(unruly, unruly, #{config => self()}),
    {probe_nif, Original, File} = code:get_object_code(probe_nif),
    {ok, Beam} = hermod_nif_patch:patch(Original, probe, [?SANDBOX, {start_timeout, ?PATIENCE} | Options]),
    _ = code:purge(probe_nif),
    {module, probe_nif} = code:load_binary(probe_nif, File, Beam),
    ok = probe_nif:load(library("probe_nif"), 42).

a_nif_library_works(_) ->
    load_nif([]),
    Box = probe_nif:box(1),
    ?assertMatch({{Box}, _}, probe_nif:decode_safely(probe_nif:encode({Box}))),
    ?assertEqual(1, probe_nif:number(Box)),
    garbage_collect(),
    receive {destroyed, 1, _} -> ok after ?PATIENCE -> error(not_destroyed) end,
    Questions = hermod_nif_questions:new(element(2, hermod_options:read_nif([?SANDBOX, {env, [{"GIVEN", "yes"}]}], undefined))),
    ?assertEqual([<<"yes">>, false], [element(1, hermod_nif_questions:answer({getenv, Name}, 0, Questions)) || Name <- [<<"GIVEN">>, <<"PATH">>]]).

a_nif_library_finds_no_names(_) ->
    load_nif([]),
    ?assertMatch({'EXIT', _}, try probe_nif:facts(a, 8.0) catch error:Reason -> {'EXIT', Reason} end),
    logged("looked up the name init"),
    Lookup = fun(Name) ->
        Signal = #{control => {question, 1}, payload => {ok, {whereis, Name}}, ids => []},
        hermod_sandbox:judge(Signal, 'Elixir.Vix.Nif', hermod_given:new())
    end,
    ?assertMatch([ok, {forbidden, _}], lists:map(Lookup, ['Elixir.Vix.Nif.Janitor', 'Elixir.Vix.Nifty'])).

old_references_are_forgotten(_) ->
    {Given, Living, Old} = {hermod_given:new(), bystander(), make_ref()},
    {Exited, Monitor} = spawn_monitor(fun() -> ok end),
    expect({'DOWN', Monitor, process, Exited, normal}),
    ?assertNot(hermod_given:has(Exited, Given)),
    hermod_given:add(hermod_given:keys([Living, Exited, Old]), Given),
    Later = [make_ref() || _ <- lists:seq(1, 120000)],
    [hermod_given:add(hermod_given:keys(Reference), Given) || Reference <- Later],
    ?assertEqual([true, true, false, false], [hermod_given:has(Id, Given) || Id <- [Living, Exited, Old, self()]]),
    ?assert(lists:all(fun(Id) -> hermod_given:has(Id, Given) end, lists:nthtail(70000, Later))).

wrong_options_are_named(_) ->
    Read = fun(Options) -> hermod_options:read([{name, a}, {load, "a.so"} | Options]) end,
    [begin
         {error, Problem} = Read(Options),
         ?assertNotEqual(nomatch, string:find(hermod_options:explain(Problem), Text), Options)
     end || {Options, Text} <- [{[{sandbox, yes}], "true, false or a keyword list"}, {[{sandbox, [{raed, []}]}], "raed is not an option"},
                                {[{sandbox, [{write, [fonts]}]}], "fonts is not a path"}, {[{sandbox, [{memory, "1G"}]}], "a number of bytes"},
                                {[{sandbox, true}, {servers, [a]}], "with servers"}, {[{max_calls, 0}], "a number of calls"}]],
    {ok, #{sandbox := #{read := Paths}}} = Read([{otp_app, hermod}, {sandbox, [{read, <<"priv/a b">>}, {read, ["c"]}]}]),
    ?assertEqual([filename:absname(Path) || Path <- [filename:join(code:priv_dir(hermod), "a b"), "c"]], Paths).

%% ---- max_calls

in_parallel(Count, Fun) ->
    [receive {'DOWN', Monitor, _, _, Result} -> Result end || {_, Monitor} <- [spawn_monitor(fun() -> exit(Fun()) end) || _ <- lists:seq(1, Count)]].

each_call_has_a_fresh_worker(_) ->
    start([{max_calls, 1}, {size, 2}]),
    Workers = in_parallel(20, fun unruly:os_pid/0),
    ?assertEqual(20, length(lists:usort([OsPid || OsPid <- Workers, is_integer(OsPid)]))),
    ?assertEqual([], given:mailbox()).

%% The next worker is ready while the call runs, and takes no call meanwhile.
the_next_worker_is_started_ahead(_) ->
    Child = start([{max_calls, 1}]),
    erlang:trace(Child, true, ['receive']),
    Test = self(),
    Caller = spawn(fun() -> call(tell_and_nap, [Test, inside, 10 * ?PATIENCE]) end),
    expect(inside),
    receive {trace, Child, 'receive', {hermod_lending, _, opened}} -> ok after ?PATIENCE -> error(no_successor) end,
    ?assertEqual({error, busy}, call(os_pid, [], 100)),
    exit(Caller, kill),
    _ = os_pid().

max_calls_counts_for_each_worker(_) ->
    start([{max_calls, 3}]),
    ?assertMatch([A, A, A, B, B, B, C] when A =/= B andalso B =/= C, [os_pid() || _ <- lists:seq(1, 7)]).

a_fresh_worker_follows_each_failure(_) ->
    start([{max_calls, 1}, {grace, 0}]),
    Workers = [begin _ = Trouble(), os_pid() end || Trouble <- [fun() -> {error, _} = call(fail, [abort]) end,
                                                                fun() -> {error, _} = call(nap, [?PATIENCE, ok], 200) end,
                                                                fun() -> hermod:restart(unruly) end], _ <- [1, 2]],
    ?assertEqual(6, length(lists:usort(Workers))).
