%% Debian's prebuilt NIF packages in workers. A peer loads the libraries into its VM, and provides the expected results.
-module(worker_nif_packages_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(DEBIAN, "/usr/lib/erlang/lib").

all() ->
    case target:kind() of
        hermod -> [jiffy, fast_xml, stringprep];
        beam -> []
    end.

init_per_suite(Config) ->
    unruly:load_application(),
    Config.
end_per_suite(_) -> ok.

jiffy(_) -> compare(["jiffy"], [jiffy], json_results).
fast_xml(_) -> compare(["p1_xml", "p1_utils"], [fxml, fxml_stream], xml_results).
stringprep(_) -> compare(["p1_stringprep", "p1_utils"], [stringprep], stringprep_results).

%% The modules belong to the first application. Each module has a library of the same name.
compare(Applications, Modules, Results) ->
    case [Ebin || Name <- Applications, [Ebin | _] <- [filelib:wildcard(filename:join([?DEBIAN, Name ++ "-*", "ebin"]))]] of
        Ebins when length(Ebins) < length(Applications) ->
            {skip, {not_installed, hd(Applications)}};
        [Ebin | Needed] = Ebins ->
            case in_a_vm(Ebins, Modules, Results) of
                {ok, Expected} ->
                    ok = code:add_pathsa(Needed ++ [patched_copy(Ebin, Modules)]),
                    ok = load(Modules),
                    [?assertEqual(InVm, InWorker) || {InVm, InWorker} <- lists:zip(Expected, ?MODULE:Results())],
                    ?assertEqual([], lists:filter(fun is_mapped/1, Modules));
                {error, Why} ->
                    {skip, {does_not_load_on_otp, erlang:system_info(otp_release), Why}}
            end
    end.

in_a_vm(Ebins, Modules, Results) ->
    Arguments = ["+S", "1", "+sbwt", "none", "-pa", filename:dirname(code:which(?MODULE)) | Ebins],
    {ok, Peer, _} = peer:start_link(#{connection => standard_io, args => Arguments, wait_boot => ?PATIENCE}),
    Call = fun(Function, With) -> peer:call(Peer, ?MODULE, Function, With, infinity) end,
    try Call(load, [Modules]) of
        ok ->
            [?assert(Call(is_mapped, [Module])) || Module <- Modules],
            {ok, Call(Results, [])};
        {error, _} = Error ->
            Error
    after
        peer:stop(Peer)
    end.

load(Modules) -> hd([{error, {Module, Why}} || Module <- Modules, {error, Why} <- [load_library(code:ensure_loaded(Module))]] ++ [ok]).

load_library({module, stringprep}) -> stringprep:load_nif(); % it has no on_load
load_library(Result) -> Result.

is_mapped(Module) ->
    {ok, Maps} = file:read_file("/proc/self/maps"),
    string:find(Maps, ["/", atom_to_list(Module), ".so"]) =/= nomatch.

%% Returns the new ebin.
patched_copy(Ebin, Modules) ->
    Original = filename:dirname(Ebin),
    Copy = filename:join([target:log_dir(), "lib", filename:basename(Original)]),
    ok = filelib:ensure_dir(filename:join([Copy, "ebin", "x"])),
    ok = file:make_symlink(filename:join(Original, "priv"), filename:join(Copy, "priv")),
    [{ok, _} = file:copy(filename:join(Original, File), filename:join(Copy, File)) || File <- filelib:wildcard("ebin/*", Original)],
    [patch(filename:join([Copy, "ebin", atom_to_list(Module) ++ ".beam"])) || Module <- Modules],
    filename:join(Copy, "ebin").

patch(File) ->
    {ok, Beam} = file:read_file(File),
    {ok, Patched} = hermod_nif_patch:patch(Beam, packages, [{start_timeout, ?PATIENCE}]),
    ok = file:write_file(File, Patched).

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
        ++ [stream(Text, ChunkBytes, MaxBytes) || {ChunkBytes, MaxBytes} <- [{13, infinity}, {100000, infinity}, {50, 60}]].

%% The parser is a resource, and sends its events before each call returns.
stream(Text, ChunkBytes, MaxBytes) ->
    Chunks = [binary_part(Text, At, min(ChunkBytes, byte_size(Text) - At)) || At <- lists:seq(0, byte_size(Text) - 1, ChunkBytes)],
    Parser = lists:foldl(fun(Chunk, State) -> fxml_stream:parse(State, Chunk) end, fxml_stream:new(self(), MaxBytes), Chunks),
    true = fxml_stream:close(Parser),
    [_ | _] = events().

events() -> receive {Kind, Event} when Kind =:= '$gen_event'; Kind =:= '$gen_all_state_event' -> [Event | events()] after 0 -> [] end.

stringprep_results() ->
    Blocks = [<< <<C/utf8>> || C <- lists:seq(First, First + 7)>> || First <- lists:seq(0, 16#2200, 97)],
    Texts = [<<"Straße@ÉCOLE"/utf8>>, <<"ﬁ Ⅸ"/utf8>>, <<"a", 16#ad/utf8, "e", 16#301/utf8>>, <<16#5d0/utf8, "a">>, ["Io", [<<"List">>]],
             binary:copy(<<"Ä"/utf8>>, 400), <<>>, <<255>>, wrong | Blocks],
    [outcome(stringprep, Function, [Text]) || Function <- [tolower, nameprep, nodeprep, resourceprep], Text <- Texts].
