%% @private
%% The protocol of a worker that is a Hermod node: Erlang's distribution protocol. hermod_signals carries out its signals.
-module(hermod_node_protocol).
-behaviour(hermod_protocol).

-export([handshake/4, init/3, setup_result/1, close/1, before_call/3, request/4, encode/2, localize/2]).
-export([receivers/2, signal/3, info/2, release_frame/2, take_back_frame/3, credit_frame/1]).

-include("../hermod_dist.hrl").

-type signals() :: hermod_signals:signals().
-type result() :: {[hermod_protocol:command()], signals()}.

%% The first byte of Hermod's own frame that gives a worker the VM's new name
-define(VM_NAME, $N).
%% The distribution flags, in the order of erts/emulator/beam/dist.h
-define(FLAGS,
    (16#4 bor         % EXTENDED_REFERENCES
     16#8 bor         % DIST_MONITOR
     16#10 bor        % FUN_TAGS
     16#20 bor        % DIST_MONITOR_NAME
     16#80 bor        % NEW_FUN_TAGS
     16#100 bor       % EXTENDED_PIDS_PORTS
     16#200 bor       % EXPORT_PTR_TAG
     16#400 bor       % BIT_BINARIES
     16#800 bor       % NEW_FLOATS
     16#4000 bor      % SMALL_ATOM_TAGS
     16#10000 bor     % UTF8_ATOMS
     16#20000 bor     % MAP_TAG
     16#40000 bor     % BIG_CREATION
     16#400000 bor    % EXIT_PAYLOAD
     16#1000000 bor   % HANDSHAKE_23
     16#2000000 bor   % UNLINK_ID
     16#4000000 bor   % MANDATORY_25_DIGEST
     16#100000000 bor % SPAWN
     16#400000000 bor % V4_NC
     16#800000000)).  % ALIAS
%% {erpc, execute_call, 4}, [monitor, {reply, error_only}]
-define(ATOM(Size, Name), ?SMALL_ATOM_UTF8_EXT, Size, Name).
-define(EXECUTE_CALL, <<?SMALL_TUPLE_EXT, 3, ?ATOM(4, "erpc"), ?ATOM(12, "execute_call"), ?SMALL_INTEGER_EXT, 4,
                        ?LIST_EXT, 2:32, ?ATOM(7, "monitor"), ?SMALL_TUPLE_EXT, 2, ?ATOM(5, "reply"), ?ATOM(10, "error_only"), ?NIL_EXT>>).

%% See erl_dist_protocol, "Distribution Handshake".
-spec handshake(gen_tcp:socket(), binary(), hermod_home:home(), timeout()) -> binary().
handshake(Socket, Cookie, {_, Node, Creation}, Timeout) ->
    Name = atom_to_binary(Node, latin1),
    ok = gen_tcp:send(Socket, <<$N, ?FLAGS:64, Creation:32, (byte_size(Name)):16, Name/binary>>),
    {ok, <<"sok">>} = gen_tcp:recv(Socket, 0, Timeout),
    {ok, <<$N, _Flags:64, Theirs:32, _Creation:32, Size:16, Peer:Size/binary, _/binary>>} = gen_tcp:recv(Socket, 0, Timeout),
    Mine = rand:uniform(16#7fffffff),
    ok = gen_tcp:send(Socket, [$r, <<Mine:32>>, digest(Cookie, Theirs)]),
    Expected = digest(Cookie, Mine),
    {ok, <<$a, Expected:16/binary>>} = gen_tcp:recv(Socket, 0, Timeout),
    Peer.

digest(Cookie, Challenge) ->
    erlang:md5([Cookie, integer_to_list(Challenge)]).

-spec init(node(), hermod_home:home(), hermod_pool:context()) -> result().
init(Peer, Home, Context = #{options := #{setup := Hidden}}) ->
    Setup = hermod_secret:reveal(Hidden),
    Syntax = case code:is_loaded('Elixir.Kernel') of false -> erlang; _ -> elixir end,
    Encoded = hermod_home:encode([0, hermod_typed, setup, [Setup, Syntax]], Home),
    Request = request(?SETUP_ID, self(), Encoded, Home),
    {Commands, Signals} = hermod_signals:take_commands(hermod_signals:new(Peer, Home, Context)),
    ok = net_kernel:monitor_nodes(true, [{node_type, all}]), % also reports the VM's own name
    Renaming = [{frame, name_frame()} || not hermod_home:is_current(Home)],
    {Renaming ++ [{give, Setup}, {frame, hermod_frames:with_length(Request)} | Commands], Signals}.

-spec setup_result(hermod_guard:payload()) -> {ok, none} | {error, hermod_worker:why()}.
setup_result({ok, {_, return, ok}}) -> {ok, none};
setup_result({ok, {_, return, {error, Text}}}) when is_binary(Text) -> {error, {setup, hermod_text:printable(Text)}};
setup_result(_) -> {error, protocol_error}.

-spec close(signals()) -> ok.
close(Signals) -> hermod_signals:close(Signals).

%% ---- calls

-spec before_call(hermod_children:child(), hermod_claims:loan(), hermod_deadline:deadline()) -> ok.
before_call(#{servers := Servers}, #{route := Route}, Deadline) ->
    hermod_order:await_messages(Servers, Route, Deadline).

%% Builds a spawn request for erpc:execute_call/4 from the encoded list of its arguments.
-spec request(non_neg_integer(), pid(), iodata(), hermod_home:home()) -> iodata().
request(Id, Caller, Encoded, Home) ->
    Pids = hermod_frames:pids([Caller, leader(Caller)], Home),
    [<<?PASS_THROUGH, ?VERSION, ?SMALL_TUPLE_EXT, 6, ?SMALL_INTEGER_EXT, ?SPAWN_REQUEST, ?CALL_REF(Id)>>, Pids, ?EXECUTE_CALL, Encoded].

%% In an rpc the group leader is on another node. The worker's output stays on this one.
leader(Caller) ->
    case group_leader() of
        Leader when node(Leader) =:= node() -> Leader;
        _ -> hd([Pid || Pid <- [whereis(user), Caller], is_pid(Pid)])
    end.

-spec encode(term(), signals()) -> iodata().
encode(Term, Signals) -> hermod_signals:encode(Term, Signals).

-spec localize(hermod_guard:signal(), signals()) -> {hermod_guard:payload(), result()}.
localize(Signal, Signals) ->
    {Payload, Signals1} = hermod_signals:localize(Signal, Signals),
    {Payload, hermod_signals:take_commands(Signals1)}.

%% ---- signals

%% The worker has one thread that sends, and its signals have to stay in order.
-spec receivers(hermod_guard:signal(), signals()) -> {[hermod_credit:receiver()], hold}.
receivers(Signal, Signals) -> {hermod_signals:receivers(Signal, Signals), hold}.

-spec signal(hermod_guard:signal(), boolean(), signals()) -> result().
signal(#{control := {send, Self}, payload := {ok, {ping, _}}}, _, Signals) when Self =:= self() ->
    {[alive], Signals};
signal(#{control := {Kind, _}}, _, Signals) when Kind =:= result; Kind =:= question ->
    {[protocol_error], Signals};
signal(Signal, _, Signals) ->
    hermod_signals:take_commands(hermod_signals:handle(Signal, Signals)).

-spec info(term(), signals()) -> result().
info(ping, Signals) ->
    {_, Node, _} = Home = hermod_signals:home(Signals),
    Question = {'$gen_call', {self(), ping}, {is_auth, Node}},
    {[{frame, hermod_frames:frame({?REG_SEND, self(), '', net_kernel}, Question, Home)}], Signals};
info({nodeup, Node, _}, Signals) when Node =:= node() ->
    {[{frame, name_frame()}], Signals};
info({nodedown, _, _}, Signals) when node() =:= nonode@nohost ->
    {[{frame, name_frame()}], Signals};
info(Message, Signals) ->
    hermod_signals:take_commands(hermod_signals:info(Message, Signals)).

%% ---- frames

-spec release_frame(binary(), hermod_home:home()) -> iodata().
release_frame(Numbers, Home) -> cast_frame(release, [Numbers], Home).

-spec take_back_frame(pos_integer(), non_neg_integer(), hermod_home:home()) -> iodata().
take_back_frame(Id, Kept, Home) -> cast_frame(take_back, [Id, Kept], Home).

%% Builds a spawn request that is answered only if it fails.
cast_frame(Function, Arguments, Home) ->
    Control = {?SPAWN_REQUEST, make_ref(), self(), self(), {hermod_typed, Function, length(Arguments)}, [{reply, error_only}]},
    hermod_frames:frame(Control, Arguments, Home).

%% C code may address the VM by its current name, with hm_node_find.
-spec name_frame() -> iodata().
name_frame() -> hermod_frames:with_length([?VM_NAME, atom_to_binary(node())]).

-spec credit_frame(non_neg_integer()) -> iodata().
credit_frame(Offset) -> hermod_frames:with_length(<<?CREDIT, Offset:64>>).
