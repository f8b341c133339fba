%% Peers that are no BEAM. Fake nodes imitate ergo, AtomVM and erl_dist. `make check-peers' adds the real programs in the folder $TEST_PEERS.
%%
%% Such a program takes NAME COOKIE HUB dials|accepts, and is the node NAME@localhost. If it dials, it sends `hello' to the hub's `collector'.
%% Its process `echo' sends each tuple to the tuple's first element, which is a pid or a name on the hub.
-module(non_beam_peers_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

all() ->
    [any_term_in_the_unused_field] ++ [only_a_beam_gets_cached_atoms || target:kind() =:= hermod]
        ++ [real_peers_echo_structs || os:getenv("TEST_PEERS") =/= false].

init_per_suite(C) ->
    [{target, target:start(#{host => "localhost", hidden => true})}, {peer1, target:start_peer(#{host => "localhost"})} | C].
end_per_suite(C) -> given:no_nodes(C).

%% AtomVM sends [], and erl_dist sends {}.
any_term_in_the_unused_field(C) ->
    {Name, Node} = {fakenode:name(), given:target(C)},
    {Self, Subject} = {fakenode:pid(Name, 1), ?ON(given:peer(C), erpc:call(Node, erlang, whereis, [subject]))},
    {ok, Socket} = fakenode:connect(?config(target, C), #{name => Name}),
    Token = {0, 0, 0, Self, 0},
    [begin
         ok = fakenode:send(Socket, fakenode:frame(Control, {'$gen_call', {Self, tag}, {echo, Control}})),
         ?assertMatch({_, {tag, Control}}, fakenode:message(Socket))
     end || Unused <- [[], {}, #{a => "b"}],
            Control <- [{6, Self, Unused, subject}, {2, Unused, Subject}, {16, Self, Unused, subject, Token}, {12, Unused, Subject, Token}]].

%% ergo offers the cache, but decodes frames in parallel. A kind has the flags of its handshake, and its extra bytes in epmd.
only_a_beam_gets_cached_atoms(C) ->
    Kinds = [{ergo2, 16#D01877FFF, <<16#11, 16#3b, 1, 0>>, plain}, {ergo3, 16#D03877FBD, <<>>, plain}, {beam, 16#D07DF7FBD, <<>>, cached}],
    [begin
         Name = target:unique("fake") ++ "@localhost",
         {ok, Socket} = case Direction of
             dials -> fakenode:connect(?config(target, C), #{name => Name, flags => Flags});
             accepts -> accept(C, Name, Flags, Extra)
         end,
         ?assertEqual({Kind, Direction, Form}, {Kind, Direction, form_of_atoms(Socket, fakenode:pid(Name, 1))})
     end || {Kind, Flags, Extra, Form} <- Kinds, Direction <- [dials, accepts]].

accept(C, Name, Flags, Extra) ->
    Options = [binary, {active, false}, {packet, 2}],
    {ok, Listener} = gen_tcp:listen(0, [{ip, loopback} | Options]),
    {ok, Port} = inet:port(Listener),
    [Alive, _] = string:split(Name, "@"),
    {ok, Epmd} = gen_tcp:connect({127, 0, 0, 1}, target:epmd_port(), Options),
    ok = gen_tcp:send(Epmd, [<<$x, Port:16, 72, 0, 6:16, 5:16, (length(Alive)):16>>, Alive, <<(byte_size(Extra)):16>>, Extra]),
    target:wait(fun() -> lists:keymember(Alive, 1, target:epmd_names()) end),
    Node = given:target(C),
    ?ON(given:peer(C), erpc:cast(Node, net_kernel, connect_node, [list_to_atom(Name)])),
    {ok, Socket} = gen_tcp:accept(Listener, ?PATIENCE),
    {ok, <<$N, Offer:64, _/binary>>} = gen_tcp:recv(Socket, 0, ?PATIENCE),
    ?assertEqual(Extra =:= <<>>, Offer band 16#2000 =/= 0, "ergo 2 would send cached atoms itself"),
    [ok = gen_tcp:send(Socket, Packet) || Packet <- ["sok", [<<$N, Flags:64, 1:32, 77:32, (length(Name)):16>>, Name]]],
    {ok, <<$r, Challenge:32, _/binary>>} = gen_tcp:recv(Socket, 0, ?PATIENCE),
    ok = gen_tcp:send(Socket, [$a, fakenode:digest(target:cookie(), Challenge)]),
    {ok, Socket}.

form_of_atoms(Socket, Self) ->
    Terms = [{6, Self, '', subject}, {'$gen_call', {Self, tag}, {echo, {atom_terms:atoms(sample, 40), <<"MARK">>}}}],
    ok = inet:setopts(Socket, [{packet, 4}]),
    ok = gen_tcp:send(Socket, [131, $D, 0 | [Bytes || Term <- Terms, <<131, Bytes/binary>> <- [term_to_binary(Term, [{minor_version, 2}])]]]),
    Reply = target:wait(fun() ->
        {ok, Frame} = gen_tcp:recv(Socket, 0, ?PATIENCE),
        binary:match(Frame, <<"MARK">>) =/= nomatch andalso {true, Frame}
    end),
    case Reply of
        <<131, $D, 0, _/binary>> -> plain;
        <<131, $D, _, _/binary>> -> cached
    end.

%% ---- real peers

real_peers_echo_structs(C) ->
    [_ | _] = Programs = filelib:wildcard(filename:join(os:getenv("TEST_PEERS"), "*")),
    Results = [{filename:basename(Program), Direction, count_wrong_echoes(C, Program, Direction)}
               || Program <- Programs, Direction <- [dials, accepts]],
    ?assertEqual([], [Result || {_, _, Wrong} = Result <- Results, Wrong =/= 0]).

%% The 300 structs have 6000 different atoms, and the cache has 2048 slots.
count_wrong_echoes(C, Program, Direction) ->
    {Hub, Name} = {given:target(C), target:unique("foreign")},
    Struct = fun(N) -> maps:from_list([{list_to_atom(lists:concat([key_, N, '_', K])), K} || K <- lists:seq(1, 20)]) end,
    Structs = [{N, (Struct(N))#{'__struct__' => 'Elixir.Order'}} || N <- lists:seq(1, 300)],
    Collector = ?ON(given:peer(C), begin
        spawn(Hub, collector(#{'Test' => self(), 'Direction' => Direction, 'Echo' => {echo, list_to_atom(Name ++ "@localhost")}})),
        ?EXPECT({collector, Pid}, Pid)
    end),
    Peer = target:start(hermod, #{command => {Program, [Name, target:cookie(), atom_to_list(Hub), atom_to_list(Direction)]}, expect => exit}),
    try ?ON(given:peer(C), length(Structs -- gen_server:call(Collector, Structs, ?PATIENCE)))
    catch exit:{Reason, _} -> {Reason, target:lines(Peer)}
    after
        target:kill(Peer),
        ?ON(given:peer(C), begin exit(Collector, kill), given:gone(Collector) end)
    end.

%% The hub evaluates this function.
collector(Bindings) ->
    {ok, Tokens, _} = erl_scan:string("
        fun() ->
            register(collector, self()),
            Test ! {collector, self()},
            [receive hello -> ok end || Direction =:= dials],
            (fun Await() -> Echo ! {self(), ready}, receive {_, ready} -> ok after 200 -> Await() end end)(),
            receive {'$gen_call', From, Structs} -> ok end,
            [Echo ! {element(1 + N rem 2, {collector, self()}), N, Struct} || {N, Struct} <- Structs],
            gen_server:reply(From, [receive {_, N, Struct} -> {N, Struct} end || _ <- Structs])
        end."),
    {ok, Forms} = erl_parse:parse_exprs(Tokens),
    element(2, erl_eval:exprs(Forms, Bindings)).
