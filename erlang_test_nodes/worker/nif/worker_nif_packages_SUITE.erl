%% Debian's prebuilt NIF packages must give the VM's results in a worker and in a sandbox, also
%% after a kill of the worker. Each of these places has a peer of its own.
%% TEST_PACKAGES names the folder of the packages, if that is not Debian's.
-module(worker_nif_packages_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(DEBIAN, "/usr/lib/erlang/lib").

all() ->
    case target:kind() of
        hermod -> [jiffy, fast_xml, stringprep, cache_tab, fast_yaml, iconv];
        beam -> []
    end.

init_per_suite(Config) ->
    unruly:load_application(),
    Config.
end_per_suite(_) -> ok.

jiffy(_) -> compare(["jiffy"], [jiffy], [json_results], []).
fast_xml(_) -> compare(["p1_xml", "p1_utils"], [fxml, fxml_stream], [xml_results], [xml_event_results]).
stringprep(_) -> compare(["p1_stringprep", "p1_utils"], [stringprep], [stringprep_results], []).
cache_tab(_) -> compare(["p1_cache_tab", "p1_utils"], [ets_cache], [cache_results], []).
fast_yaml(_) -> compare(["p1_yaml", "p1_utils"], [fast_yaml], [yaml_results], []).
iconv(_) -> compare(["p1_iconv", "p1_utils"], [iconv], [iconv_results], []).

%% The modules belong to the first application. Each module has a library of the same name.
%% Everywhere and Unconfined name functions of this module. The latter don't run in a sandbox.
compare(Applications, Modules, Everywhere, Unconfined) ->
    Folder = os:getenv("TEST_PACKAGES", ?DEBIAN),
    case [Ebin || Name <- Applications, [Ebin | _] <- [filelib:wildcard(filename:join([Folder, Name ++ "-*", "ebin"]))]] of
        Ebins when length(Ebins) < length(Applications) ->
            {skip, {not_installed, hd(Applications)}};
        Ebins ->
            case in_peer(Ebins, run_in_vm, [Modules, Everywhere ++ Unconfined]) of
                {ok, Expected} ->
                    compare_in(worker, Ebins, Modules, Expected),
                    [compare_in(sandbox, Ebins, Modules, maps:with(Everywhere, Expected)) || has_sandbox()],
                    ok;
                {error, badfile} ->
                    {skip, {too_old_for_otp, erlang:system_info(otp_release)}}
            end
    end.

compare_in(Place, [Ebin | Needed], Modules, Expected) ->
    Ebins = [patched_copy(Place, Ebin, Modules), filename:join(code:lib_dir(hermod), "ebin") | Needed],
    Rounds = in_peer(Ebins, run_in_workers, [Modules, maps:keys(Expected)]),
    [?assertEqual({Place, Round, InVm}, {Place, Round, InWorker})
     || {Round, Results} <- Rounds, Function <- maps:keys(Expected),
        {InVm, InWorker} <- lists:zip(map_get(Function, Expected), map_get(Function, Results))].

has_sandbox() -> is_list(worker_sandbox_SUITE:init_per_suite([])).

in_peer(Ebins, Function, Arguments) ->
    Flags = ["+S", "1", "+sbwt", "none", "-pa", filename:dirname(code:which(?MODULE)) | Ebins],
    {ok, Peer, _} = peer:start_link(#{connection => standard_io, args => Flags, wait_boot => ?PATIENCE}),
    try
        peer:call(Peer, ?MODULE, Function, Arguments, infinity)
    after
        peer:stop(Peer)
    end.

%% Returns the new ebin.
patched_copy(Place, Ebin, Modules) ->
    Original = filename:dirname(Ebin),
    Copy = filename:join([target:log_dir(), Place, filename:basename(Original)]),
    ok = filelib:ensure_dir(filename:join([Copy, "ebin", "x"])),
    ok = file:make_symlink(filename:join(Original, "priv"), filename:join(Copy, "priv")),
    [{ok, _} = file:copy(filename:join(Original, File), filename:join(Copy, File)) || File <- filelib:wildcard("ebin/*", Original)],
    [patch(Place, filename:join([Copy, "ebin", atom_to_list(Module) ++ ".beam"])) || Module <- Modules],
    filename:join(Copy, "ebin").

patch(Place, File) ->
    {ok, Beam} = file:read_file(File),
    {ok, Patched} = hermod_nif_patch:patch(Beam, packages, [{start_timeout, ?PATIENCE} | options(Place)]),
    ok = file:write_file(File, Patched).

options(worker) -> [];
options(sandbox) -> [{sandbox, true}, worker_sandbox_SUITE:environment([])].

%% ---- in a peer

run_in_vm(Modules, Functions) ->
    case code:ensure_loaded(hd(Modules)) of
        {module, _} ->
            lists:foreach(fun set_up/1, Modules),
            ?assertEqual(Modules, lists:filter(fun is_mapped/1, Modules)),
            {ok, results(Functions)};
        {error, _} = Error ->
            Error
    end.

run_in_workers(Modules, Functions) ->
    ok = hermod_nif_libraries:activate_all(),
    lists:foreach(fun set_up/1, Modules),
    Before = results(Functions),
    lists:foreach(fun kill_worker/1, Modules),
    After = results(Functions),
    ?assertEqual([], lists:filter(fun is_mapped/1, Modules)),
    ok = hermod_nif_libraries:stop_all(),
    [{before_kill, Before}, {after_kill, After}].

set_up(Module) when Module =:= stringprep; Module =:= iconv -> % they have no on_load
    ok = Module:load_nif();
set_up(ets_cache) ->
    {ok, _} = application:ensure_all_started(cache_tab),
    [ok = ets_cache:new(Cache) || Cache <- [users, deleted, rosters]],
    ok = ets_cache:delete(deleted);
set_up(Module) ->
    {module, Module} = code:ensure_loaded(Module).

results(Functions) -> maps:from_list([{Function, ?MODULE:Function()} || Function <- Functions]).

kill_worker(Module) ->
    [OsPid] = os_pids(Module),
    "" = os:cmd("kill -KILL " ++ integer_to_list(OsPid)),
    true = target:wait(fun() -> not lists:member(OsPid, os_pids(Module)) end).

os_pids(Module) -> [OsPid || #{os_pid := OsPid} <- map_get(programs, hermod:info(Module))].

is_mapped(Module) ->
    {ok, Maps} = file:read_file("/proc/self/maps"),
    string:find(Maps, ["/", atom_to_list(Module), ".so"]) =/= nomatch.

outcome(Module, Function, Arguments) ->
    {Function, try apply(Module, Function, Arguments) catch Class:Reason -> {Class, Reason} end}.

%% ---- the inputs

%% With a small bytes_per_red, jiffy yields, and keeps its state in a resource between the calls.
json_results() ->
    Rows = [{[{<<"id">>, N}, {<<"share">>, N / 7}, {<<"name">>, <<"größe "/utf8, (integer_to_binary(N))/binary>>}, {<<"tags">>, [true, null, []]}]}
            || N <- lists:seq(1, 2000)],
    Terms = [Rows, 1 bsl 80, -1.5e300, #{key => [#{}]}, <<0, "\"/", 16#1f600/utf8>>, lists:foldl(fun(_, Inner) -> [Inner] end, [], lists:seq(1, 500)),
             <<255>>, {no, json}, {[{1, 2}]}, [a | b]],
    Texts = [jiffy:encode(Rows), <<"123456789012345678901234567890">>, <<"1e-7">>, <<"{\"a\":1,\"a\":[null]}">>, <<"\"\\ud83d\\ude00\"">>,
             ["[1,", <<"2">>, $]], <<>>, <<"[1,">>, <<"{} 7">>, <<"\"", 255, "\"">>, <<"1e999">>],
    Decodings = [[], [return_maps, use_nil], [dedupe_keys, return_trailer, {bytes_per_red, 1}]],
    [outcome(?MODULE, encode_json, [Term, Options]) || Term <- Terms, Options <- [[], [pretty, uescape], [force_utf8, {bytes_per_red, 1}]]]
        ++ [outcome(jiffy, decode, [Text, Options]) || Text <- Texts, Options <- Decodings].

encode_json(Term, Options) -> iolist_to_binary(jiffy:encode(Term, Options)).

xml_results() ->
    Item = fun(N) -> {xmlel, <<"item">>, [{<<"n">>, integer_to_binary(N)}, {<<"q">>, <<"'<&>\"">>}], [{xmlcdata, <<"süß & <sauer>"/utf8>>}]} end,
    List = {xmlel, <<"list">>, [{<<"xmlns">>, <<"urn:test">>}], lists:map(Item, lists:seq(1, 40))},
    Text = fxml:element_to_binary(List),
    [outcome(fxml, Function, [Element]) || Function <- [element_to_binary, element_to_header], Element <- [List, Item(1), {xmlel, wrong, [], []}]]
        ++ [outcome(fxml_stream, parse_element, [Xml])
            || Xml <- [Text, <<"<a:b xmlns:a='urn:a'><![CDATA[<]]>&#955;</a:b>">>, <<"<a><b></a>">>, <<"<a>">>, <<>>, wrong]]
        ++ [stream(Text, ChunkBytes, MaxBytes, [no_gen_server]) || {ChunkBytes, MaxBytes} <- [{13, infinity}, {100000, infinity}, {50, 60}]].

%% A sandbox forbids the tags of these events.
xml_event_results() -> [stream(<<"<a><b c='d'>text</b> <e/></a>">>, 5, infinity, [])].

%% The parser is a resource, and sends its events before each call returns.
stream(Text, ChunkBytes, MaxBytes, Options) ->
    Chunks = [binary_part(Text, At, min(ChunkBytes, byte_size(Text) - At)) || At <- lists:seq(0, byte_size(Text) - 1, ChunkBytes)],
    Parser = lists:foldl(fun(Chunk, State) -> fxml_stream:parse(State, Chunk) end, fxml_stream:new(self(), MaxBytes, Options), Chunks),
    true = fxml_stream:close(Parser),
    [_ | _] = events().

events() -> receive Event -> [Event | events()] after 0 -> [] end.

stringprep_results() ->
    Blocks = [<< <<C/utf8>> || C <- lists:seq(First, First + 7)>> || First <- lists:seq(0, 16#2200, 97)],
    Texts = [<<"Straße@ÉCOLE"/utf8>>, <<"ﬁ Ⅸ"/utf8>>, <<"a", 16#ad/utf8, "e", 16#301/utf8>>, <<16#5d0/utf8, "a">>, ["Io", [<<"List">>]],
             binary:copy(<<"Ä"/utf8>>, 400), <<>>, <<255>>, wrong | Blocks],
    [outcome(stringprep, Function, [Text]) || Function <- [tolower, nameprep, nodeprep, resourceprep], Text <- Texts].

%% Each cache has a counter in C. A deletion increases it, so that a lookup which overlaps the
%% deletion does not store its outdated value.
cache_results() ->
    Lookup = fun(Cache, Read) -> outcome(ets_cache, lookup, [Cache, jane, Read]) end,
    [[Lookup(Cache, fun() -> ets_cache:delete(Cache, jane), {ok, outdated} end),
      Lookup(Cache, fun() -> {ok, stored} end),
      Lookup(Cache, fun() -> {ok, unused} end),
      outcome(ets_cache, delete, [Cache, jane])]
     || Cache <- [users, deleted, rosters]].

yaml_results() ->
    Texts = [<<"a: [1, 2.5, true, ~, 'x']\nb:\n  c: |\n    größe\n"/utf8>>, <<"--- 1\n--- two\n">>,
             binary:copy(<<"- {id: 1, name: \"x\"}\n">>, 500), <<"a: [">>, <<255>>, <<>>, wrong],
    [outcome(fast_yaml, decode, [Text, Options])
     || Text <- Texts, Options <- [[], [plain_as_atom], [sane_scalars, maps]]].

%% The C library loads a plugin for each of these encodings.
iconv_results() ->
    Texts = [<<"größe €"/utf8>>, binary:copy(<<"привет"/utf8>>, 500), <<255>>, <<>>, wrong],
    Encodings = [<<"iso-8859-15">>, <<"koi8-r">>, <<"utf-16be">>, <<"euc-jp">>],
    [outcome(iconv, convert, [<<"utf-8">>, To, Text]) || To <- Encodings, Text <- Texts].
