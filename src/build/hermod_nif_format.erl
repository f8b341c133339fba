%% @private
%% Decodes and encodes the chunks of a BEAM file that hermod_nif_patch changes. OTP's beam_asm.erl and beam_file.c define the format.
%% Malformed bytes raise an error. An instruction that the running release does not know throws {unknown_instruction, Opcode}.
-module(hermod_nif_format).
-export([instructions/1, instruction/2, atoms/1, add_atoms/2, literals/1, literal_chunk/1]).
-export_type([instruction/0, operand/0]).

-define(INT_CODE_END, 3).

%% An operand that is a list, a literal or a typed register is decoded as `extended'.
-type instruction() :: {Name :: atom(), Operands :: [non_neg_integer() | extended], Encoded :: iodata()}.
-type operand() :: {u | atom | x | y | label | literal, non_neg_integer()} | nil.

%% ---- code

-spec instructions(binary()) -> [instruction()].
instructions(<<?INT_CODE_END, _/binary>>) ->
    [{int_code_end, [], <<?INT_CODE_END>>}];
instructions(Code = <<Opcode, Bytes/binary>>) ->
    {Name, Count} = opname(Opcode),
    {Operands, Rest} = operands(Count, Bytes),
    [{Name, Operands, binary_part(Code, 0, byte_size(Code) - byte_size(Rest))} | instructions(Rest)].

opname(Opcode) ->
    try
        beam_opcodes:opname(Opcode)
    catch
        error:badarg -> throw({unknown_instruction, Opcode})
    end.

operands(0, Bytes) ->
    {[], Bytes};
operands(Count, Bytes) ->
    {First, More} = operand(Bytes),
    {Others, Rest} = operands(Count - 1, More),
    {[First | Others], Rest}.

operand(<<Kind:4, 0:1, 7:3, Bytes/binary>>) ->
    {Number, More} = number(Bytes),
    {_, Rest} = operands(following(Kind, Number), More),
    {extended, Rest};
operand(Bytes = <<_:5, Tag:3, _/binary>>) when Tag < 7 ->
    number(Bytes).

%% Returns how many operands follow the first number of an extended operand.
following(1, Length) -> Length;     % a list
following(2, _) -> 0;               % a float register
following(3, Length) -> 2 * Length; % an allocation list
following(4, _) -> 0;               % a literal
following(5, _) -> 1.               % a register, followed by its type

number(<<Number:4, 0:1, _:3, Rest/binary>>) ->
    {Number, Rest};
number(<<High:3, 1:2, _:3, Low, Rest/binary>>) ->
    {High bsl 8 + Low, Rest};
number(<<7:3, 3:2, _:3, Bytes/binary>>) ->
    {Size, More} = number(Bytes),
    <<Number:(Size + 9)/unit:8, Rest/binary>> = More,
    {Number, Rest};
number(<<Size:3, 3:2, _:3, Number:(Size + 2)/unit:8, Rest/binary>>) ->
    {Number, Rest}.

-spec instruction(atom(), [operand()]) -> iodata().
instruction(Name, Operands) ->
    [beam_opcodes:opcode(Name, length(Operands)) | lists:map(fun encode/1, Operands)].

encode(nil) -> encode({atom, 0});
encode({u, Number}) -> tagged(0, Number);
encode({atom, Index}) -> tagged(2, Index);
encode({x, Register}) -> tagged(3, Register);
encode({y, Register}) -> tagged(4, Register);
encode({label, Label}) -> tagged(5, Label);
encode({literal, Index}) -> [tagged(7, 4), tagged(0, Index)].

tagged(Tag, Number) when Number < 16 -> <<Number:4, 0:1, Tag:3>>;
tagged(Tag, Number) when Number < 16#800 -> <<(Number bsr 8):3, 1:2, Tag:3, Number:8>>;
tagged(Tag, Number) when Number < 16#8000 -> <<0:3, 3:2, Tag:3, Number:16>>;
tagged(Tag, Number) when Number < 16#800000 -> <<1:3, 3:2, Tag:3, Number:24>>.

%% ---- atoms

%% Since OTP 28 the count is negative, and each length is encoded like an operand.
-spec atoms(Chunk :: binary()) -> [atom()].
atoms(<<Count:32/signed, Bytes/binary>>) when Count < 0 -> read_atoms(Bytes, fun number/1);
atoms(<<_:32, Bytes/binary>>) -> read_atoms(Bytes, fun(<<Length, Rest/binary>>) -> {Length, Rest} end).

read_atoms(<<>>, _) ->
    [];
read_atoms(Bytes, ReadLength) ->
    {Length, More} = ReadLength(Bytes),
    <<Text:Length/binary, Rest/binary>> = More,
    [binary_to_atom(Text) | read_atoms(Rest, ReadLength)].

-spec add_atoms(Chunk :: binary(), [atom()]) -> binary().
add_atoms(<<Count:32/signed, Bytes/binary>>, Atoms) when Count < 0 ->
    iolist_to_binary([<<(Count - length(Atoms)):32>>, Bytes | [[encode({u, byte_size(Text)}), Text] || Text <- texts(Atoms)]]);
add_atoms(<<Count:32, Bytes/binary>>, Atoms) ->
    iolist_to_binary([<<(Count + length(Atoms)):32>>, Bytes | [[byte_size(Text), Text] || Text <- texts(Atoms)]]).

texts(Atoms) -> lists:map(fun erlang:atom_to_binary/1, Atoms).

%% ---- literals, each in the external term format

%% Since OTP 28 the table may be uncompressed. Its size is 0 then.
-spec literals(Chunk :: binary()) -> [binary()].
literals(<<0:32, Table/binary>>) -> read_literals(Table);
literals(<<_:32, Compressed/binary>>) -> read_literals(zlib:uncompress(Compressed)).

read_literals(<<Count:32, Rows/binary>>) ->
    Literals = [Literal || <<Size:32, Literal:Size/binary>> <= Rows],
    Count = length(Literals),
    Literals.

%% Builds a compressed chunk, which every OTP release can load.
-spec literal_chunk([binary()]) -> binary().
literal_chunk(Literals) ->
    Table = [<<(length(Literals)):32>> | [[<<(byte_size(Literal)):32>>, Literal] || Literal <- Literals]],
    <<(iolist_size(Table)):32, (zlib:compress(Table))/binary>>.
