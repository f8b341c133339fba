%% @private
%% Reads the options of a child whose typed functions run on Hermod nodes: one with the option
%% `sidecar' or `node'.
-module(hermod_node_options).
-export([read/1]).

-type options() :: [{atom(), term()}].
-type child() :: {sidecar, Name :: atom(), options()} | {node, hermod_nodes:plan()}
               | {error, Problem :: term()}.

-define(SETUP_BYTES, 130000). % Linux limits a variable to 128 KiB

%% These mean the same as for workers.
-define(OWN_KEYS, [name, module, otp_app, library, load, timeout, setup, after_start]).
-define(PLAN_KEYS, [name, module, timeout, after_start, load]).

%% Returns `none' for the options of any other child. Those of a sidecar become those of a full node.
-spec read(term()) -> child() | none.
read(Given) when is_list(Given) ->
    HasNode = lists:keymember(sidecar, 1, Given) orelse lists:keymember(node, 1, Given),
    case lists:keyfind(name, 1, Given) of
        {_, Name} when HasNode, is_atom(Name) -> read(Name, Given);
        _ -> none
    end;
read(_) ->
    none.

-spec read(Name :: atom(), options()) -> child().
read(Name, Given) ->
    Configured = hermod_options:configured(proplists:get_value(otp_app, Given), Name),
    All = Given ++ [Option || Option = {Key, _} <- Configured, not lists:keymember(Key, 1, Given)],
    {Own, Others} = proplists:split(All, ?OWN_KEYS),
    case hermod_options:read(lists:append(Own)) of
        {ok, Read = #{load := Files}} ->
            case check_functions(Files) of
                ok -> place(Read, lists:keytake(node, 1, Others), Others);
                {error, Text} -> {error, {needs_workers, Text}}
            end;
        Error ->
            Error
    end.

%% The compiler has refused invalid signatures already. A release may lack the library of a daemon.
-spec check_functions([file:filename()]) -> ok | {error, binary()}.
check_functions(Files) ->
    case hermod_signature:read(Files) of
        {ok, Api} -> hermod_signature:check_for_node(Api);
        {error, _} -> ok
    end.

-spec place(Read :: map(), Node :: {value, tuple(), options()} | false, options()) -> child().
place(Read = #{name := Name, module := Module, load := Files, setup := Setup}, false, Others) ->
    Load = [File ++ ":" ++ atom_to_list(Module) || File <- Files],
    Plan = maps:with(?PLAN_KEYS, Read),
    Values = hermod_secret:reveal(Setup),
    case byte_size(setup_text(Values)) =< ?SETUP_BYTES of
        true -> {sidecar, Name, [{load, Load}, {'$route', Plan} | with_setup(Values, Others)]};
        false -> {error, {large_setup, ?SETUP_BYTES}}
    end;
place(Read = #{setup := Setup}, {value, {_, Given}, Others}, _) ->
    Nodes = if is_atom(Given) -> [Given]; true -> Given end,
    case {proplists:get_keys(Others) ++ [setup || hermod_secret:reveal(Setup) =/= []], are_nodes(Nodes)} of
        {[Key | _], _} -> {error, {not_for_node, Key}};
        {[], true} -> {node, (maps:with(?PLAN_KEYS, Read))#{nodes => lists:usort(Nodes)}};
        {[], false} -> {error, {wrong, node, Given, "the name of a node as an atom, or a list of such names"}}
    end.

-spec are_nodes(term()) -> boolean().
are_nodes(Nodes) when length(Nodes) > 0 ->
    lists:all(fun(Node) -> is_atom(Node) andalso Node =/= nil andalso Node =/= undefined end, Nodes);
are_nodes(_) ->
    false.

%% The node reads UTF-8. Only a binary reaches it in that encoding under every locale.
-spec setup_text(Setup :: options()) -> binary().
setup_text(Setup) ->
    <<_/binary>> = unicode:characters_to_binary(io_lib:write(Setup)).

%% The values may be secrets. hermod_sidecar_options passes this key in a variable that the node removes.
-spec with_setup(Setup :: options(), options()) -> options().
with_setup([], Options) -> Options;
with_setup(Setup, Options) -> [{'$setup', setup_text(Setup)} | Options].
