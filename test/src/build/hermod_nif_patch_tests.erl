%% Patches modules as a later OTP release might compile them: with an instruction that has a new
%% number, which only that release's beam_opcodes knows.
-module(hermod_nif_patch_tests).
-include_lib("eunit/include/eunit.hrl").

-define(NEW_OPCODE, 250).
-define(BADMATCH_X0, <<72, 3>>).
-define(LAST_CALL_OF_FIRST_IMPORT, <<78, 32, 0>>).

%% Each test runs the compiler, which can exceed EUnit's five seconds on a busy machine.
patch_test_() ->
    [{timeout, 300, Test} || Test <- [fun new_instruction_is_copied/0,
                                      fun load_nif_in_new_instruction_fails_the_build/0,
                                      fun missed_load_nif_raises/0]].

new_instruction_is_copied() ->
    Beam = renumbered(["load() -> erlang:load_nif(\"a\", 0).", "f(X) -> ok = X."], ?BADMATCH_X0),
    ?assertMatch({error, _}, hermod_nif_patch:patch(Beam, app, [])),
    {ok, Patched} = patch_with_opcode(Beam, {new_instruction, 1}),
    ?assertMatch({_, _}, binary:match(code(Patched), <<?NEW_OPCODE, 3>>)).

load_nif_in_new_instruction_fails_the_build() ->
    Beam = renumbered(["load() -> erlang:load_nif(\"a\", 0)."], ?LAST_CALL_OF_FIRST_IMPORT),
    {error, Text} = patch_with_opcode(Beam, {new_call, 2}),
    ?assertNotEqual(nomatch, string:find(Text, "load_nif/2 with an instruction")).

%% The patch finds the second call, and misses the first.
missed_load_nif_raises() ->
    Forms = ["missed() -> erlang:load_nif(\"a\", 0).", "found() -> {erlang:load_nif(\"a\", 0)}."],
    {ok, Patched} = patch_with_opcode(renumbered(Forms, ?LAST_CALL_OF_FIRST_IMPORT), {new_call, 2}),
    <<_, Operands/binary>> = Call = ?LAST_CALL_OF_FIRST_IMPORT,
    Runnable = with_code(Patched, binary:replace(code(Patched), <<?NEW_OPCODE, Operands/binary>>, Call)),
    {module, Module} = code:load_binary(later_release, "later_release", Runnable),
    ?assertError({hermod, "this version of Hermod could not redirect" ++ _}, Module:missed()).

renumbered(Functions, Instruction = <<_, Operands/binary>>) ->
    Beam = compiled(["-module(later_release)." | Functions]),
    [Before, After] = binary:split(code(Beam), Instruction),
    with_code(Beam, <<Before/binary, ?NEW_OPCODE, Operands/binary, After/binary>>).

patch_with_opcode(Beam, Name) ->
    Known = [{N, Op} || N <- lists:seq(1, ?NEW_OPCODE - 1), Op <- opname(N)],
    Rows = [{?NEW_OPCODE, Name} | Known],
    Clauses = fun(Format, Values) ->
        lists:flatten([lists:join(";", [io_lib:format(Format, V) || V <- Values]), "."])
    end,
    Table = compiled(["-module(beam_opcodes).",
                      Clauses("opname(~b) -> ~p", [[N, Op] || {N, Op} <- Rows]),
                      Clauses("opcode(~p, ~b) -> ~b", [[Op, A, N] || {N, {Op, A}} <- Rows])]),
    {_, Original, File} = code:get_object_code(beam_opcodes),
    load_opcodes(File, Table),
    try hermod_nif_patch:patch(Beam, app, []) after load_opcodes(File, Original) end.

opname(Opcode) ->
    try [beam_opcodes:opname(Opcode)] catch error:badarg -> [] end.

load_opcodes(File, Beam) ->
    code:unstick_mod(beam_opcodes),
    code:purge(beam_opcodes),
    {module, _} = code:load_binary(beam_opcodes, File, Beam).

compiled(Texts) ->
    Parse = fun(Text) ->
        {ok, Tokens, _} = erl_scan:string(Text),
        {ok, Form} = erl_parse:parse_form(Tokens),
        Form
    end,
    {ok, _, Beam} = compile:forms(lists:map(Parse, Texts), [export_all]),
    Beam.

code(Beam) ->
    {ok, {_, [{_, Code}]}} = beam_lib:chunks(Beam, ["Code"]),
    Code.

with_code(Beam, Code) ->
    {ok, _, Chunks} = beam_lib:all_chunks(Beam),
    {ok, Changed} = beam_lib:build_module(lists:keystore("Code", 1, Chunks, {"Code", Code})),
    Changed.
