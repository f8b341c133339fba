%% @private
%% Text for the log and for exceptions.
-module(hermod_text).
-export([printable/1, label/1, explain/1]).

%% Converts a worker's output to UTF-8 without control characters, since the log may be read on a terminal.
-spec printable(binary()) -> binary().
printable(Bytes) ->
    printable(Bytes, <<>>).

printable(<<>>, Text) -> Text;
printable(<<C/utf8, Rest/binary>>, Text) when C =:= $\t; C >= 16#20, C < 16#7f; C >= 16#a0 -> printable(Rest, <<Text/binary, C/utf8>>);
printable(<<Latin1, Rest/binary>>, Text) when Latin1 >= 16#a0, Latin1 =/= 16#c2 -> printable(Rest, <<Text/binary, Latin1/utf8>>);
printable(<<Byte, Rest/binary>>, Text) -> printable(Rest, <<Text/binary, "\\x", (binary:encode_hex(<<Byte>>))/binary>>).

%% Returns a child's name as the log shows it, such as MyApp.Text.
-spec label(hermod:name()) -> binary().
label({via, _, Name}) ->
    label({global, Name});
label({global, Name}) ->
    unicode:characters_to_binary(io_lib:format("~0tp", [Name], [{chars_limit, 200}]));
label(Name) ->
    case atom_to_binary(Name) of
        <<"Elixir.", Rest/binary>> -> Rest;
        Whole -> Whole
    end.

%% Explains why a result or a message was refused.
-spec explain(hermod_guard:excess() | monitors | spawned_bytes) -> unicode:chardata().
explain({max_result, Max}) -> io_lib:format("it needs more than the ~b bytes of max_result", [Max]);
explain({max_heap, Max}) -> io_lib:format("it needs more than ~b bytes without its large binaries; the option max_result can allow that", [Max]);
explain({max_atoms, Max}) -> io_lib:format("its new atoms would exceed max_atoms (~b for all workers of this child); send binaries instead", [Max]);
explain(monitors) -> "the worker has too many links and monitors in the VM; max_processes allows ten for each process";
explain(spawned_bytes) -> "the arguments of its running calls have reached max_unread";
explain(fun_in_sandbox) -> "it contains a fun, which a sandboxed worker may not send";
explain(atom_table) -> "it contains new atoms, and three quarters of the VM's atom table are used";
explain({max_funs, Max}) -> io_lib:format("the workers of this child have already sent ~b different funs", [Max]);
explain({max_processes, Max}) ->
    io_lib:format("it needs more processes in the VM than max_processes (~b) allows, or three quarters of the VM's process table are used", [Max]).
