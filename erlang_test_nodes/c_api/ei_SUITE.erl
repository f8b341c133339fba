%% Hermod accepts what ei's encoders write as a BEAM does, and ei's decoders read what Hermod hands
%% out. The oracle is binary_to_term/1. The native code is c_src/ei.
%%
%% TEST_SEED is the first seed, TEST_ROUNDS the number of seeded terms, and TEST_PIECES the length
%% of the long lists.
-module(ei_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(VERSION, 131).
-define(SMALL_TUPLE_EXT, 104).
-define(NIL_EXT, 106).
-define(LIST_EXT, 108).
-define(MAP_EXT, 116).
-define(TOPIC_BYTES, 200).

-type place() :: node() | worker.
-type bytes() :: binary(). % an encoded term without the version byte

-spec all() -> [atom()].
all() ->
    case target:kind() of
        hermod ->
            [seeded_terms, long_lists, pieces_need_no_stack, in_a_worker, in_a_nif_worker,
             from_an_ei_node, anonymous_functions_encode_lists_as_a_beam];
        beam ->
            []
    end.

-spec init_per_suite(list()) -> list().
init_per_suite(Config) ->
    unruly:load_application(),
    Arguments = ["--load", target:fixture("ei.so:ei"), "--eval-memory", "500M"],
    Daemon = target:start(hermod, #{hidden => true, args => Arguments}),
    Options = [{name, ei}, {load, target:fixture("ei.so")}, {size, 1}, {start_timeout, ?PATIENCE}],
    {ok, Pool} = hermod:start_link(Options),
    unlink(Pool),
    [{daemon, Daemon}, {peer1, target:start_peer()} | Config].

-spec end_per_suite(list()) -> ok.
end_per_suite(Config) ->
    gen_server:stop(ei),
    ?assertEqual(0, target:shutdown(?config(daemon, Config))),
    given:no_nodes(Config).

%% ---- the cases

-spec seeded_terms(list()) -> ok.
seeded_terms(Config) -> check_daemon(Config, seeded()).

-spec long_lists(list()) -> ok.
long_lists(Config) -> check_daemon(Config, long()).

%% Recursion would overflow the stack, and quadratic work would time out.
-spec pieces_need_no_stack(list()) -> ok.
pieces_need_no_stack(Config) -> check_daemon(Config, [pieces(300000, $a, [])]).

-spec in_a_worker(list()) -> ok.
in_a_worker(_) ->
    Paths = [result, message, ei_reads_a_beam],
    lists:foreach(fun(Bytes) -> check(worker, Paths, Bytes) end, seeded() ++ long()).

%% A NIF passes ei's buffer to enif_binary_to_term.
-spec in_a_nif_worker(list()) -> ok.
in_a_nif_worker(_) ->
    {terms_nif, Original, File} = code:get_object_code(terms_nif),
    {ok, Beam} = hermod_nif_patch:patch(Original, terms, [{start_timeout, ?PATIENCE}]),
    {module, terms_nif} = code:load_binary(terms_nif, File, Beam),
    ok = terms_nif:load(target:fixture("terms_nif"), ""),
    lists:foreach(fun(Bytes) ->
        Facts = terms_nif:facts(binaries, <<?VERSION, Bytes/binary>>, []),
        Decoded = [Term || {decoded, Term} <- Facts],
        ?assert(lists:member(element(2, decode(Bytes)), Decoded), Bytes)
    end, [Bytes || Bytes <- seeded() ++ long(), decode(Bytes) =/= refused]).

%% The daemon has the lowest possible limit for nesting.
-spec from_an_ei_node(list()) -> term().
from_an_ei_node(Config) ->
    #{node := Node} = Daemon = target:start(hermod, #{hidden => true, args => ["--max-depth", "16"]}),
    Peer = given:peer(Config),
    Rows = pieces({row, 1}, []),
    Receiver = ?ON(Peer, spawn(fun() ->
        Reply = ?EXPECT({rows, Term}, Term),
        ?EXPECT({report, To}, To ! {received, Reply})
    end)),
    pong = ?ON(Peer, net_adm:ping(Node)),
    Request = encode({'$gen_call', {Receiver, rows}, {call, erlang, hd, [[{raw, Rows}]], user}}),
    Arguments = [target:listen_port(Daemon), target:cookie(), <<?VERSION, Request/binary>>],
    ok = call(worker, send_to_rex, Arguments),
    ?assert(?ON(Peer, begin
        Receiver ! {report, self()},
        ?EXPECT({received, Received}, {ok, Received} =:= decode(Rows))
    end)),
    target:stop(Daemon).

%% The pattern ~c and ei_get_type tell STRING_EXT from LIST_EXT.
-spec anonymous_functions_encode_lists_as_a_beam(list()) -> term().
anonymous_functions_encode_lists_as_a_beam(Config) ->
    #{node := Node} = ?config(daemon, Config),
    Lists = ["abc", [], [0, 255], [256], [-1], [1 | 2], [1, "a"], [1.0],
             lists:duplicate(65535, $a), lists:duplicate(65536, $a)],
    ?ON(given:peer(Config),
        [?assertEqual(term_to_binary(List), evaluate(Node, "ei:to_binary(Term)", List))
         || List <- Lists]).

%% ---- the terms

-spec setting(string(), integer()) -> integer().
setting(Name, Default) -> list_to_integer(os:getenv(Name, integer_to_list(Default))).

-spec seeded() -> [bytes()].
seeded() ->
    First = setting("TEST_SEED", 0),
    Seeds = lists:seq(First, First + setting("TEST_ROUNDS", 200) - 1),
    [call(worker, generate, [Seed]) || Seed <- Seeds].

-spec long() -> [bytes()].
long() ->
    [pieces($a, []), pieces(row, tail), pieces({k, 1}, []), pieces(<<"x">>, "end"),
     map_with_keys(pieces(1, a), pieces(1, b))].

%% A list with one header before each element, as in ei's manual.
-spec pieces(term(), term()) -> bytes().
pieces(Element, Tail) -> pieces(setting("TEST_PIECES", 5000), Element, Tail).

-spec pieces(pos_integer(), term(), term()) -> bytes().
pieces(Count, Element, Tail) ->
    Piece = <<?LIST_EXT, 1:32, (encode(Element))/binary>>,
    iolist_to_binary([binary:copy(Piece, Count), encode(Tail)]).

-spec map_with_keys(bytes(), bytes()) -> bytes().
map_with_keys(A, B) -> <<?MAP_EXT, 2:32, A/binary, ?NIL_EXT, B/binary, ?NIL_EXT>>.

%% Inserts the bytes of each {raw, Bytes} unchanged.
-spec encode(term()) -> bytes().
encode({raw, Bytes}) ->
    Bytes;
encode(Tuple) when is_tuple(Tuple) ->
    Elements = lists:map(fun encode/1, tuple_to_list(Tuple)),
    iolist_to_binary([?SMALL_TUPLE_EXT, tuple_size(Tuple), Elements]);
encode([First | _] = List) when not is_integer(First) ->
    iolist_to_binary([<<?LIST_EXT, (length(List)):32>>, lists:map(fun encode/1, List), ?NIL_EXT]);
encode(Term) ->
    beam_bytes(Term).

-spec beam_bytes(term()) -> bytes().
beam_bytes(Term) ->
    <<?VERSION, Bytes/binary>> = term_to_binary(Term, [{minor_version, 2}]),
    Bytes.

-spec decode(bytes()) -> {ok, term()} | refused.
decode(Bytes) ->
    try {ok, binary_to_term(<<?VERSION, Bytes/binary>>)} catch error:badarg -> refused end.

%% ---- the paths

-spec check_daemon(list(), [bytes()]) -> ok.
check_daemon(Config, Terms) ->
    #{node := Node} = ?config(daemon, Config),
    Peer = given:peer(Config),
    Paths = [readers, result, message, atom_cache, duplicate_key, topic, evaluator, io_format, log,
             ei_reads_a_beam, ei_reads_the_evaluator],
    lists:foreach(fun(Bytes) -> ?ON(Peer, check(Node, Paths, Bytes)) end, Terms).

-spec check(place(), [atom()], bytes()) -> ok.
check(Place, Paths, Bytes) ->
    case decode(Bytes) of
        {ok, Term} ->
            lists:foreach(fun(Path) ->
                {Expected, Actual} = path(Path, Place, Bytes, Term),
                Expected =:= Actual orelse
                    ct:fail("~p gives ~0P instead of ~0P for ~W",
                            [Path, Actual, 30, Expected, 30, Bytes, 100])
            end, Paths);
        refused ->
            ?assertEqual(refused, call(Place, to_term, [Bytes]))
    end.

-spec path(atom(), place(), bytes(), term()) -> {Expected :: term(), Actual :: term()}.
path(readers, Place, Bytes, Term) ->
    {same, call(Place, compare, [Bytes, Term])};
path(result, Place, Bytes, Term) ->
    {{ok, Term}, call(Place, to_term, [<<?VERSION, Bytes/binary>>])};
path(message, Place, Bytes, Term) ->
    ok = call(Place, relay, [self(), encode({relayed, {raw, Bytes}})]),
    {Term, ?EXPECT({relayed, Relayed}, Relayed)};
path(atom_cache, Node, Bytes, Term) ->
    Rows = lists:duplicate(20, #{'__struct__' => 'Elixir.Row', inserted_at => nil}),
    {{ok, {Rows, Term, Rows}}, call(Node, to_term, [encode({Rows, {raw, Bytes}, Rows})])};
path(duplicate_key, Node, Bytes, Term) ->
    {refused, call(Node, to_term, [map_with_keys(Bytes, beam_bytes(Term))])};
path(topic, Node, Bytes, Term) ->
    Reply = ask(Node, pubsub, {subscribe, {{raw, Bytes}}}),
    Count = gen_server:call({pubsub, Node}, {subscriber_count, {Term}}, ?PATIENCE),
    ask(Node, pubsub, {unsubscribe, {{raw, Bytes}}}),
    case byte_size(Bytes) =< ?TOPIC_BYTES of
        true -> {{ok, 1}, {Reply, Count}};
        false -> {answered, answered} % pubsub may refuse a large topic
    end;
path(evaluator, Node, Bytes, Term) ->
    {Term, ask(Node, rex, {call, erlang, hd, [[{raw, Bytes}]], user})};
path(io_format, Node, Bytes, Term) ->
    lists:unzip([{format(Node, Format, beam_bytes(Term)), format(Node, Format, Bytes)}
                 || Format <- ["~p", "~w", "~ts"]]);
path(log, Node, Bytes, _) ->
    {{error, unknown_call}, ask(Node, message_server, {unknown, {raw, Bytes}})};
path(ei_reads_a_beam, Place, _, Term) ->
    {{ok, Term}, decode(call(Place, recode, [Term]))};
path(ei_reads_the_evaluator, Node, _, Term) ->
    {{ok, Term}, decode(evaluate(Node, "ei:recode(Term)", Term))}.

-spec call(place(), atom(), list()) -> term().
call(worker, Function, Arguments) ->
    {ok, Result} = hermod:call(ei, Function, Arguments, ?PATIENCE),
    Result;
call(Node, Function, Arguments) ->
    erpc:call(Node, ei, Function, Arguments, ?PATIENCE).

%% The server gets ei's bytes in its message.
-spec send(node(), atom(), term()) -> ok.
send(Node, Name, Message) ->
    ok = call(Node, relay, [erpc:call(Node, erlang, whereis, [Name]), encode(Message)]).

-spec ask(node(), atom(), term()) -> term().
ask(Node, Name, Request) ->
    Tag = make_ref(),
    send(Node, Name, {'$gen_call', {self(), Tag}, Request}),
    ?EXPECT({Tag, Reply}, Reply).

%% With send_stdout_to_caller, Hermod formats the text itself.
-spec format(node(), string(), bytes()) -> binary() | failed.
format(Node, Format, Bytes) ->
    Request = {call, io, format, [Format ++ "<end>", [{raw, Bytes}]], send_stdout_to_caller},
    send(Node, rex, {self(), Request}),
    case ?EXPECT({rex, Reply}, Reply) of
        ok -> without_map_order(printed(<<>>));
        {badrpc, _} when Format =:= "~ts" -> failed
    end.

%% The reply can overtake a large text.
-spec printed(binary()) -> binary().
printed(Text) when binary_part(Text, byte_size(Text), -5) =:= <<"<end>">> -> Text;
printed(Text) -> ?EXPECT({rex_stdout, More}, printed(<<Text/binary, More/binary>>)).

%% Hermod prints a map in the order of its encoding, which also moves the line breaks.
-spec without_map_order(binary()) -> binary().
without_map_order(Text) ->
    case binary:match(Text, <<"#{">>) of
        nomatch -> Text;
        _ -> list_to_binary(lists:sort([Byte || <<Byte>> <= Text, Byte > $\s]))
    end.

%% Runs the expression in an anonymous function on the node.
-spec evaluate(node(), string(), term()) -> term().
evaluate(Node, Expression, Term) ->
    {ok, Tokens, _} = erl_scan:string("fun() -> " ++ Expression ++ " end."),
    {ok, Forms} = erl_parse:parse_exprs(Tokens),
    {value, Fun, _} = erl_eval:exprs(Forms, [{'Term', Term}]),
    erpc:call(Node, Fun, ?PATIENCE).
