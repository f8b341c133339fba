%% Every function of erl_nif.h gives the same results in a worker as in the VM, for generated arguments. The library is c_src/nif_terms.
-module(worker_nif_terms_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(KINDS, 12).
-define(FLAT_KINDS, 9).

all() ->
    case target:kind() of
        hermod -> [the_library_imports_every_function, terms, maps, zeros, binaries, queues, text, formats, printed_terms, exceptions, processes, ports,
                   resources, threads, system, errno_names, load, the_halt_callback_runs, dynamic_resource_calls_get_a_warning,
                   terms_nest_a_million_deep];
        beam -> []
    end.

init_per_suite(Config) ->
    unruly:load_application(),
    Config.
end_per_suite(_) -> ok.

init_per_testcase(_, Config) ->
    _ = rand:seed(exsss, 1),
    Config.
end_per_testcase(_, _) -> ok.

%% The library imports newer functions as weak symbols, so it also imports those that this VM lacks.
the_library_imports_every_function(_) ->
    {ok, Symbols} = file:read_file(filename:join([os:getenv("TEST_ROOT"), "test", "nif-symbols"])),
    {ok, Library} = file:read_file(library() ++ ".so"),
    Names = string:lexemes(Symbols, "\n") -- [<<"pthread_create">>],
    ?assertEqual([], [Name || Name <- Names, binary:match(Library, <<Name/binary, 0>>) =:= nomatch]).

terms(_) -> agree(terms, pairs(1000)).

maps(_) -> agree(maps, pairs(300) ++ [{Map, pick([term(0) | maps:keys(Map)])} || _ <- lists:seq(1, 200), Map <- [term(12, 1)]]).

%% +0.0 and -0.0 are different terms since OTP 27.
zeros(_) ->
    Zeros = [0, 0.0, binary_to_term(<<131, 70, 128, 0:56>>)],
    Terms = Zeros ++ [{Zero} || Zero <- Zeros] ++ [#{Zero => Zero} || Zero <- Zeros],
    [agree(Subject, [{A, B} || A <- Terms, B <- Terms]) || Subject <- [terms, maps]].

binaries(_) -> agree(binaries, pairs(300) ++ [{term_to_binary(term(2), pick([[], [{minor_version, 0}]])), term(4, 0)} || _ <- lists:seq(1, 200)]).

queues(_) ->
    Vector = fun() -> [binary:copy(word(), pick([0, 1, 20, 2000])) || _ <- lists:seq(1, pick([0, 1, 2, 3, 20]))] ++ pick([[], [], [], [a], b]) end,
    agree(queues, [{Vector(), pick([0, 1, 2, 4, 5, 100, 9000])} || _ <- lists:seq(1, 300)]).

text(_) ->
    Names = [<<>>, <<"ok">>, <<"a", 0, "b">>, <<"ä">>, <<"ä€"/utf8>>, <<16#ed, 16#a0, 16#80>>, <<16#c0, 16#80>>]
        ++ [binary:copy(Character, Count) || Character <- [<<"x">>, <<"ä"/utf8>>], Count <- [255, 256]],
    _ = [try binary_to_atom(Name, Encoding) catch error:_ -> invalid end || Name <- Names, Encoding <- [latin1, utf8]],
    agree(text, [{term(pick([3, 9, 9, 11]), 1), pick(Names)} || _ <- lists:seq(1, 300)]).

%% %g is skipped, because the VM prints different digits for it.
formats(_) ->
    Integers = [{Length ++ [Letter], {Type, Value}} || {Length, Type} <- [{"", int}, {"h", int}, {"hh", int}, {"l", long}, {"ll", long}, {"b64", long},
                                                                       {"bp", long}, {"be", long}, {"b32", int}],
                                                       Letter <- "diuxXo", Value <- [0, 7, -300, 1 bsl 40]],
    Others = [{[Letter], Value} || Letter <- "ef", Value <- [0.0, -1.5, 1.0e20]] ++ [{"s", "text"}, {".2s", "text"}, {"c", {int, $x}}, {".2f", 0.125}],
    agree(formats, [{"<%" ++ Width ++ Conversion ++ ">", Value} || {Conversion, Value} <- Integers ++ Others, Width <- ["", "6", "-6"]]
                   ++ [{Format, {long, Value}} || Format <- ["%p", "%08lx", "%+ld", "100%%", "%y", "%"], Value <- [0, 255]]).

%% The VM prints a large map in its internal order.
printed_terms(_) ->
    Generated = [Term || _ <- lists:seq(1, 300), Term <- [term(rand:uniform(3) - 1)], not has_large_map(Term)],
    Texts = [Text || Character <- lists:seq(0, 255), Text <- [[Character], [$a, Character]]],
    agree(printed, [{Term, []} || Term <- ['end' | Generated] ++ Texts ++ lists:map(fun list_to_atom/1, Texts) ++ lists:map(fun list_to_binary/1, Texts)]).

has_large_map(Map) when is_map(Map) -> map_size(Map) > 32 orelse has_large_map(maps:to_list(Map));
has_large_map(Tuple) when is_tuple(Tuple) -> has_large_map(tuple_to_list(Tuple));
has_large_map([Head | Tail]) -> has_large_map(Head) orelse has_large_map(Tail);
has_large_map(_) -> false.

exceptions(_) ->
    Raise = fun({Way, Flags}) -> try terms_nif:raise(Way, Flags) catch Class:Reason -> [{Class, Reason}] end end,
    agree(Raise, [{Way, Flags} || Way <- [1, 2, 3, 4, {term(2)}], Flags <- [0, 1, 2]]).

processes(_) ->
    register(?MODULE, self()),
    Send = fun({To, Message}) -> terms_nif:facts(processes, To, Message) ++ [{received, flush()}] end,
    agree(Send, [{To, term(2)} || To <- [self(), ?MODULE, dead_pid(), foreign(88, 3), foreign(89, 2), nobody, undefined, "name"], _ <- lists:seq(1, 5)]).

%% cat returns what the port was sent.
ports(_) ->
    [Port, Closed] = [open_port({spawn, "cat"}, [binary, {packet, 4}]) || _ <- [open, closed]],
    port_close(Closed),
    register(terms_nif_port, Port),
    Command = fun({To, Data}) ->
        Facts = terms_nif:facts(processes, To, Data),
        port_command(Port, "end"),
        [{echoed, echoed(Port)} | Facts]
    end,
    agree(Command, [{To, Data} || To <- [Port, terms_nif_port, Closed], Data <- [<<"a">>, ["b", <<"c">> | <<"d">>], rand:bytes(5000)]]),
    port_close(Port).

echoed(Port) ->
    case ?EXPECT({Port, {data, Data}}, Data) of
        <<"end">> -> [];
        Bytes -> [Bytes | echoed(Port)]
    end.

resources(_) -> agree(resources, [{Pid, term(1)} || Pid <- [self(), whereis(init), dead_pid(), undefined], _ <- lists:seq(1, 5)]).

threads(_) -> agree(threads, [{Name, Kilowords} || Name <- ["name", "", "a name that is too long for Linux"], Kilowords <- [none, -1, 64, 500]]).

system(_) ->
    true = os:putenv("TERMS_NIF", "set"),
    Names = ["TERMS_NIF", "TERMS_NIF_UNSET", library(), library() ++ ".so"],
    agree(system, [{Number, pick(Names)} || Number <- lists:seq(-20, 20) ++ [Sign * (1 bsl Bits) || Sign <- [1, -1], Bits <- [10, 20, 31, 33]]]).

%% A worker also has the names that only newer releases know. Above 133 the names depend on the kernel headers with which each side was built.
errno_names(_) ->
    load_in(vm, ""),
    agree(errno, [{Error, []} || Error <- lists:seq(1, 133), [{_, "e" ++ Rest}] <- [terms_nif:facts(errno, Error, [])], not lists:prefix("rrno_", Rest)]).

load(_) -> agree(load, [{[], []}]).

the_halt_callback_runs(_) ->
    Release = erlang:system_info(otp_release),
    [?assertEqual({Where, list_to_binary(Release)}, {Where, written_at_halt(Where)}) || list_to_integer(Release) >= 26, Where <- [vm, worker]].

written_at_halt(Where) ->
    File = filename:join(target:log_dir(), "halted_" ++ atom_to_list(Where)),
    Halt = io_lib:format("unruly:load_application(), ~p:load_in(~p, ~p), halt().", [?MODULE, Where, File]),
    Port = open_port({spawn_executable, os:find_executable("erl")},
                     [exit_status, {args, ["-noinput", "-pa", filename:dirname(code:which(?MODULE)), "-eval", lists:flatten(Halt)]}]),
    ?assertEqual(0, ?EXPECT({Port, {exit_status, Status}}, Status)),
    await_text(File, ?PATIENCE div 10).

await_text(File, Tries) ->
    case file:read_file(File) of
        {ok, Text} when Text =/= <<>> -> Text;
        _ when Tries > 0 -> timer:sleep(10), await_text(File, Tries - 1);
        Other -> Other
    end.

dynamic_resource_calls_get_a_warning(_) ->
    ok = logger:add_handler(unruly, unruly, #{config => self()}),
    load_in(worker, ""),
    unruly:logged("terms_nif.so uses enif_dynamic_resource_call"),
    ok = logger:remove_handler(unruly).

terms_nest_a_million_deep(_) ->
    load_in(worker, ""),
    [begin
         Term = lists:foldl(fun(_, Inner) -> Wrap(Inner) end, leaf, lists:seq(1, 1000000)),
         ?assert({Term, 1} =:= terms_nif:copy(Term))
     end || Wrap <- [fun(Inner) -> [Inner] end, fun(Inner) -> {Inner, 1} end, fun(Inner) -> #{key => Inner} end]].

%% ---- the comparison

library() -> target:fixture("terms_nif").

load_in(Where, HaltFile) ->
    {terms_nif, Original, File} = code:get_object_code(terms_nif),
    {ok, Beam} = case Where of
        worker -> hermod_nif_patch:patch(Original, terms, [{start_timeout, ?PATIENCE}]);
        vm -> {ok, Original}
    end,
    _ = [code:purge(terms_nif), code:delete(terms_nif), code:purge(terms_nif)],
    {module, terms_nif} = code:load_binary(terms_nif, File, Beam),
    ok = terms_nif:load(library(), HaltFile).

%% Fails with the first few inputs for which the reports differ, each with the facts that only one side has.
agree(Subject, Inputs) when is_atom(Subject) ->
    agree(fun({A, B}) -> terms_nif:facts(Subject, A, B) end, Inputs);
agree(Report, Inputs) ->
    [InVm, InWorker] = [begin load_in(Where, ""), lists:map(Report, Inputs) end || Where <- [vm, worker]],
    ?assert(InVm =/= [] andalso not lists:member([], InVm)),
    Differences = [{Input, {vm, Vm -- Worker}, {worker, Worker -- Vm}} || {Input, Vm, Worker} <- lists:zip3(Inputs, InVm, InWorker), Vm =/= Worker],
    ?assertEqual([], lists:sublist(Differences, 5)).

dead_pid() ->
    {Pid, Monitor} = spawn_monitor(fun() -> ok end),
    ?EXPECT({'DOWN', Monitor, _, _, _}, Pid).

flush() -> receive Message -> [Message | flush()] after 0 -> [] end.

%% ---- generated terms

pairs(Count) -> [pair(rand:uniform(?KINDS)) || _ <- lists:seq(1, Count)].

%% Terms are drawn from few values, so that many are equal or nearly so.
pair(Kind) ->
    A = term(Kind, rand:uniform(2)),
    {A, pick([term(Kind, 1), term(1), term(0), binary_to_term(term_to_binary(A))])}.

pick(Choices) -> lists:nth(rand:uniform(length(Choices)), Choices).

word() -> <<(rand:uniform(2)):32>>.

foreign(Head, Words) -> binary_to_term(iolist_to_binary([131, Head, 119, 3, pick("ab"), "@h", [word() || _ <- lists:seq(1, Words)]])).

elements(Depth) -> [term(Depth - 1) || _ <- lists:seq(2, rand:uniform(4))].

term(0) -> term(rand:uniform(?FLAT_KINDS), 0);
term(Depth) -> term(rand:uniform(?KINDS), Depth).

term(1, _) -> pick([1, -1]) * ((1 bsl pick([0, 8, 31, 32, 53, 59, 60, 63, 64, 200])) + pick([-1, 0, 1]));
term(2, _) -> pick([1, -1]) * pick([0.0 | [math:pow(2, Exponent) || Exponent <- [-1, 0, 8, 53, 60, 63, 64, 200]]]);
term(3, _) -> pick(['', a, ab, abcd, zz, ok, 'ä', '€']);
term(4, _) -> pick([<<>>, <<(rand:uniform(3)):(rand:uniform(17))>>, binary:copy(<<(rand:uniform(2))>>, pick([1, 70, 5000]))]);
term(5, _) -> pick([self(), whereis(init), foreign(88, 3)]);
term(6, _) -> pick([hd(erlang:ports()), foreign(89, 2)]);
term(7, _) -> pick([make_ref(), foreign([90, 0, 3], 4)]);
term(8, _) -> Free = term(1, 0), pick([fun lists:sum/1, fun lists:max/1, fun() -> Free end, fun(_) -> Free end]);
term(9, _) -> [pick([$a, $ä, $€, 16#d800]) || _ <- lists:seq(2, rand:uniform(5))];
term(10, Depth) -> list_to_tuple(elements(Depth));
term(11, Depth) -> elements(Depth) ++ pick([[], [], term(Depth - 1)]);
term(12, Depth) -> maps:from_list([{term(Depth - 1), term(0)} || _ <- lists:seq(1, pick([0, 1, 1, 2, 3, 70]))]).
