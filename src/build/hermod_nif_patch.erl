%% @private
%% Changes a compiled module so that its NIF library runs in a worker. It needs neither the source, debug info nor the library.
%%
%% 1. Each call of erlang:load_nif(Path, Info) becomes hermod_nif:load_nif(Path, Info, {Listing, Functions}), through a new local function.
%% 2. Each function that may be a NIF gets a prologue. With -nifs these are the declared functions, otherwise all.
%%
%%        case persistent_term:get('M:F/A', []) of
%%            Place when is_tuple(Place) -> hermod_nif:call(Place, Arguments);
%%            _ -> the original body
%%        end
%%
%% So local calls, private NIFs and fallbacks written in Erlang behave as they do with erlang:load_nif/2.
%% The original file is kept in a chunk of the patched one. Stripping a release removes that chunk.
-module(hermod_nif_patch).
-export([patch/3, original/1, loads_nif/1, is_patched/1]).

-import(hermod_nif_format, [instruction/2]).

-define(ORIGINAL, "Hmod").
-define(PUT_LIST, 69). % the highest opcode that the patch adds

-define(LOCAL_CALLS, #{call_ext => call, call_ext_last => call_last, call_ext_only => call_only}).

-define(LOADER, '-hermod_load_nif/2-').
-define(LOADER_LABELS, 4).
-define(IMPORTS, [{hermod_nif, load_nif, 3}, {hermod_nif, call, 2}, {persistent_term, get, 2},
                  {code, which, 1}, {erl_eval, expr, 2}, {erlang, load_nif, 2}]).

%% The indexes that the new instructions refer to.
-record(refs, {
    atoms :: #{atom() => pos_integer()},
    imports :: #{mfa() => non_neg_integer()},
    loads :: [non_neg_integer()],   % the indexes of the imports that were erlang:load_nif/2
    literal :: non_neg_integer(),   % the index of the first new literal
    label :: pos_integer()          % the first new label, where the loader begins
}).

%% Beam may be compressed, or patched already. The same arguments always give the same bytes.
-spec patch(Beam :: binary(), App :: atom(), Options :: list()) -> {ok, binary()} | {error, unicode:chardata()}.
patch(Beam, App, Options) ->
    try
        {ok, rewrite(original(Beam), App, Options)}
    catch
        throw:Reason -> {error, explain(Reason)};
        error:_ -> {error, explain(unknown_format)}
    end.

%% Returns the file as it was before patch/3. An unpatched file is returned unchanged.
-spec original(Beam :: binary()) -> binary().
original(Beam) ->
    case beam_lib:chunks(Beam, [?ORIGINAL]) of
        {ok, {_, [{_, Original}]}} -> Original;
        {error, beam_lib, _} -> Beam
    end.

%% Returns true if the module calls erlang:load_nif/2, or is patched.
-spec loads_nif(Beam :: binary()) -> boolean().
loads_nif(Beam) -> imports(Beam, {erlang, load_nif, 2}) orelse is_patched(Beam).

-spec is_patched(Beam :: binary()) -> boolean().
is_patched(Beam) -> imports(Beam, {hermod_nif, load_nif, 3}).

imports(Beam, Function) ->
    case binary:match(Beam, <<"load_nif">>) =:= nomatch andalso is_uncompressed(Beam) of
        true -> false; % the common case; it avoids creating the file's atoms
        false ->
            case beam_lib:chunks(Beam, [imports]) of
                {ok, {_, [{imports, Imports}]}} -> lists:member(Function, Imports);
                {error, beam_lib, _} -> false
            end
    end.

is_uncompressed(<<"FOR1", _/binary>>) -> true;
is_uncompressed(_) -> false.

explain(no_nif) -> "it does not call erlang:load_nif/2";
explain(stripped) -> "it was patched and then stripped; compile it again";
explain(load_nif_fun) -> "it uses erlang:load_nif/2 as a fun, and only direct calls can be redirected";
explain(unknown_format) -> "it is not a BEAM file in a format that this version of Hermod knows";
explain({unknown_instruction, Opcode}) ->
    io_lib:format("it has an instruction (opcode ~b) that this version of Erlang/OTP does not know", [Opcode]);
explain(missed_load_nif) -> "it calls erlang:load_nif/2 with an instruction that this version of Hermod does not know";
explain({long_name, Function, Arity}) -> io_lib:format("the name of its function ~tw/~b is too long", [Function, Arity]).

%% ---- the chunks

rewrite(Beam, App, Options) ->
    {ok, Module, Chunks} = beam_lib:all_chunks(Beam),
    Old = #{"AtU8" := AtomChunk, "ImpT" := <<ImportCount:32, ImportRows/binary>>, "Code" := CodeChunk} = maps:from_list(Chunks),
    <<16:32, 0:32, MaxOpcode:32, LabelCount:32, FunctionCount:32, Code/binary>> = CodeChunk,
    Atoms = list_to_tuple(hermod_nif_format:atoms(AtomChunk)),
    Literals = case Old of #{"LitT" := LiteralChunk} -> hermod_nif_format:literals(LiteralChunk); #{} -> [] end,
    Imports = lists:enumerate(0, [{M, F, A} || <<M:32, F:32, A:32>> <= ImportRows]),
    Loads = [Index || {Index, {M, F, 2}} <- Imports, element(M, Atoms) =:= erlang, element(F, Atoms) =:= load_nif],
    is_patched(Beam) andalso throw(stripped),
    lists:any(fun has_load_nif_fun/1, Literals) andalso throw(load_nif_fun),
    Loads =:= [] andalso throw(no_nif),

    Instructions = hermod_nif_format:instructions(Code),
    lists:any(fun(Instruction) -> is_load_nif(Instruction, Loads) end, Instructions)
        orelse throw(missed_load_nif),

    Functions = functions(Instructions),
    Nifs = [{Nif, key(Module, element(F, Atoms), Arity)} || Nif = {F, Arity} <- possible_nifs(Functions, Atoms)],
    Names = lists:usort([?LOADER, non_existing, missed_load_nif, worker, vm] ++ [Name || {M, F, _} <- ?IMPORTS, Name <- [M, F]] ++ [Key || {_, Key} <- Nifs]),
    Refs = #refs{atoms = indexes(Names, tuple_size(Atoms) + 1), imports = indexes(?IMPORTS, ImportCount), loads = Loads, literal = length(Literals),
                 label = LabelCount},
    Prologues = maps:from_list([{Nif, prologue(Arity, Key, Label, Refs)}
                                || {Label, {Nif = {_, Arity}, Key}} <- lists:enumerate(LabelCount + ?LOADER_LABELS, Nifs)]),
    Header = <<16:32, 0:32, (max(MaxOpcode, ?PUT_LIST)):32, (LabelCount + ?LOADER_LABELS + length(Nifs)):32, (FunctionCount + 1):32>>,
    Own = maps:from_list([{{element(F, Atoms), Arity}, is_map_key({F, Arity}, Prologues)} || [{func_info, [_, F, Arity], _} | _] <- Functions]),
    Terms = [{{Module, App, hermod_nif_fallback:unmark(Options)}, Own}, hermod_nif_fallback:without_hermod(Module, App, Options)],
    NewLiterals = [term_to_binary(Term, [deterministic, {minor_version, 2}]) || Term <- Terms],
    build(Chunks, #{"AtU8" => hermod_nif_format:add_atoms(AtomChunk, Names),
                    "ImpT" => import_chunk(Imports, Refs),
                    "Code" => iolist_to_binary([Header | [function(Function, Prologues, Refs) || Function <- Functions]]),
                    "LitT" => hermod_nif_format:literal_chunk(Literals ++ NewLiterals),
                    ?ORIGINAL => Beam}).

indexes(Items, First) -> maps:from_list([{Item, Index} || {Index, Item} <- lists:enumerate(First, Items)]).

build(Chunks, New) ->
    Added = maps:without([Id || {Id, _} <- Chunks], New),
    {ok, Beam} = beam_lib:build_module([{Id, maps:get(Id, New, Chunk)} || {Id, Chunk} <- Chunks] ++ lists:sort(maps:to_list(Added))),
    Beam.

%% No instruction refers to the old imports of erlang:load_nif/2, unless redirect/2 has missed it.
import_chunk(Imports, #refs{atoms = Atoms, loads = Loads}) ->
    Row = fun({M, F, A}) -> {map_get(M, Atoms), map_get(F, Atoms), A} end,
    Rows = [case lists:member(Index, Loads) of true -> Row({hermod_nif, missed_load_nif, 2}); false -> Import end || {Index, Import} <- Imports]
        ++ lists:map(Row, ?IMPORTS),
    <<(length(Rows)):32, <<<<M:32, F:32, A:32>> || {M, F, A} <- Rows>>/binary>>.

%% The fun can be anywhere inside a literal. Encoding the literal again gives its atoms the same encoding as in the pattern.
has_load_nif_fun(Literal) ->
    <<131, Pattern/binary>> = term_to_binary(fun erlang:load_nif/2),
    binary:match(Literal, <<"load_nif">>) =/= nomatch andalso binary:match(term_to_binary(binary_to_term(Literal)), Pattern) =/= nomatch.

key(Module, Function, Arity) ->
    Length = iolist_size([atom_to_binary(Module), $:, atom_to_binary(Function), $/, integer_to_binary(Arity)]),
    Length > 255 andalso throw({long_name, Function, Arity}),
    hermod_nif_key:new(Module, Function, Arity).

%% ---- the code

%% Splits the code at each func_info. The first part is only the label and the line before the first function.
functions([First | Instructions]) ->
    {Body, Rest} = lists:splitwith(fun({Name, _, _}) -> Name =/= func_info end, Instructions),
    [[First | Body] | functions(Rest)];
functions([]) ->
    [].

%% Returns {AtomIndex, Arity} for each function that may be a NIF. nif_start marks a function listed in -nifs, and need not be its first instruction.
%% The on_load function gets no prologue. The VM enters it at the last label before the instruction on_load, which would skip the setup of its stack frame.
possible_nifs(Functions, Atoms) ->
    Others = [{{F, Arity}, Body} || [{func_info, [_, F, Arity], _} | Body] <- Functions, not lists:keymember(on_load, 1, Body)],
    case [Function || {Function, Body} <- Others, lists:keymember(nif_start, 1, Body)] of
        [] -> [Function || {Function = {F, _}, _} <- Others, not is_generated(element(F, Atoms))];
        Declared -> Declared
    end.

%% The compiler names funs and comprehensions like '-f/1-fun-0-'.
is_generated(module_info) -> true;
is_generated(Name) -> re:run(atom_to_binary(Name), "^-.*/[0-9]+-.*-$") =/= nomatch.

function([{func_info, [_, F, Arity], Info} | Instructions], Prologues, Refs) ->
    [{label, _, Entry} | Body] = Instructions,
    [Info, Entry, maps:get({F, Arity}, Prologues, []) | body(Body, Refs)];
function(Start, _, Refs) ->
    body(Start, Refs).

body(Instructions, Refs) -> [redirect(Instruction, Refs) || Instruction = {Name, _, _} <- Instructions, Name =/= nif_start].

is_load_nif({Name, [2, Import | _], _}, Loads) when is_map_key(Name, ?LOCAL_CALLS) ->
    lists:member(Import, Loads);
is_load_nif(_, _) ->
    false.

%% The third operand of call_ext_last is the size of the stack frame.
redirect({int_code_end, _, Bytes}, Refs) ->
    [loader(Refs), Bytes];
redirect(Instruction = {Name, Operands, Bytes}, #refs{loads = Loads, label = Loader}) ->
    case is_load_nif(Instruction, Loads) of
        true ->
            Frame = [{u, Size} || Size <- lists:nthtail(2, Operands)],
            instruction(map_get(Name, ?LOCAL_CALLS), [{u, 2}, {label, Loader + 1} | Frame]);
        false ->
            Bytes
    end.

%% The file may outlive Hermod, so it carries the expression that decides what happens then.
%%
%%     Loader(Path, Info) ->
%%         case code:which(hermod_nif) =:= non_existing andalso element(2, erl_eval:expr(Fallback, [])) of
%%             Found when Found =:= false; Found =:= worker -> hermod_nif:load_nif(Path, Info, {{Module, App, Options}, Functions});
%%             vm -> erlang:load_nif(Path, Info);
%%             Error -> Error
%%         end.
loader(Refs = #refs{imports = Imports, literal = Listing, label = First}) ->
    {InWorker, Refused} = {First + 2, First + 3},
    Arguments = [instruction(move, [{y, N}, {x, N}]) || N <- [0, 1]],
    [instruction(label, [{u, First}]),
     instruction(func_info, [{atom, 1}, atom(?LOADER, Refs), {u, 2}]),
     instruction(label, [{u, First + 1}]),
     instruction(allocate, [{u, 2}, {u, 2}]),
     [instruction(move, [{x, N}, {y, N}]) || N <- [0, 1]],
     instruction(move, [atom(hermod_nif, Refs), {x, 0}]),
     call({code, which, 1}, Refs),
     instruction(is_eq_exact, [{label, InWorker}, {x, 0}, atom(non_existing, Refs)]),
     instruction(move, [{literal, Listing + 1}, {x, 0}]),
     instruction(move, [nil, {x, 1}]),
     call({erl_eval, expr, 2}, Refs),
     instruction(get_tuple_element, [{x, 0}, {u, 1}, {x, 0}]),
     instruction(is_ne_exact, [{label, InWorker}, {x, 0}, atom(worker, Refs)]),
     instruction(is_eq_exact, [{label, Refused}, {x, 0}, atom(vm, Refs)]),
     Arguments,
     call({erlang, load_nif, 2}, Refs),
     instruction(label, [{u, Refused}]),
     instruction(deallocate, [{u, 2}]),
     instruction(return, []),
     instruction(label, [{u, InWorker}]),
     Arguments,
     instruction(move, [{literal, Listing}, {x, 2}]),
     instruction(call_ext_last, [{u, 3}, {u, map_get({hermod_nif, load_nif, 3}, Imports)}, {u, 2}])].

prologue(Arity, Key, Original, Refs = #refs{imports = #{{hermod_nif, call, 2} := Call}}) ->
    Arguments = lists:seq(0, Arity - 1),
    [instruction(allocate, [{u, Arity}, {u, Arity}]),
     [instruction(move, [{x, N}, {y, N}]) || N <- Arguments],
     instruction(move, [atom(Key, Refs), {x, 0}]),
     instruction(move, [nil, {x, 1}]),
     call({persistent_term, get, 2}, Refs),
     instruction(is_tuple, [{label, Original}, {x, 0}]),
     instruction(test_heap, [{u, 2 * Arity}, {u, 1}]),
     instruction(move, [nil, {x, 1}]),
     [instruction(put_list, [{y, N}, {x, 1}, {x, 1}]) || N <- lists:reverse(Arguments)],
     instruction(call_ext_last, [{u, 2}, {u, Call}, {u, Arity}]),
     instruction(label, [{u, Original}]),
     [instruction(move, [{y, N}, {x, N}]) || N <- Arguments],
     instruction(deallocate, [{u, Arity}])].

atom(Name, #refs{atoms = Atoms}) -> {atom, map_get(Name, Atoms)}.

call(Function = {_, _, Arity}, #refs{imports = Imports}) -> instruction(call_ext, [{u, Arity}, {u, map_get(Function, Imports)}]).
