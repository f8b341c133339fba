%% Only a BEAM is offered the atom cache.
%% $PREVIOUS_RELEASE names the application hermod of the old release. Without it, the old node is a new one too.
-module(atom_cache_offer_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(DIST_HDR_ATOM_CACHE, 16#2000).
-define(HIDDEN_ATOM_CACHE, 16#40).
-define(OFFER, (?DIST_HDR_ATOM_CACHE bor ?HIDDEN_ATOM_CACHE)).

all() ->
    case target:kind() of
        hermod -> [dials_beam, dials_beam_without_epmd, dials_beam_with_option_off, dials_old, dials_old_without_epmd,
                   old_dials, old_dials_without_epmd, client_dials_beam, peer_without_cache];
        beam -> []
    end.

init_per_suite(C) -> [{peer1, target:start_peer(#{host => "localhost"})} | C].
end_per_suite(C) -> given:no_nodes(C).

%% ---- a BEAM

dials_beam(C) -> ?assertEqual({?OFFER, cached}, dial_beam(C, epmd, [])).

dials_beam_without_epmd(C) -> ?assertEqual({0, plain}, dial_beam(C, no_epmd, [])).

dials_beam_with_option_off(C) -> ?assertEqual({0, plain}, dial_beam(C, epmd, ["--atom-cache", "false"])).

dial_beam(C, Lookup, Args) ->
    #{node := Beam} = Peer = given:peer(C),
    Tap = wire_tap:start(target:listen_port(Peer)),
    #{node := Node} = New = start(new, dialling(Lookup, Tap, Beam, Args)),
    ?ON(Peer, target:wait(fun() -> lists:member(Node, nodes(hidden)) end)),
    ?assertEqual(sample(), ?ON(Peer, given:call(Node, {echo, sample()}))),
    target:stop(New),
    sent_by(Tap, dialler).

client_dials_beam(C) ->
    #{node := Beam} = Peer = given:peer(C),
    #{epmd_port := Epmd} = Tap = wire_tap:start(target:listen_port(Peer)),
    Env = [{"HERMOD_COOKIE", target:cookie()}, {"ERL_EPMD_PORT", integer_to_list(Epmd)}],
    Driver = filename:join(os:getenv("HERMOD_BUILD", "."), "client_driver"),
    case filelib:is_regular(Driver) of
        true ->
            Client = open_port({spawn_executable, Driver}, [{packet, 4}, binary, exit_status, {env, Env}]),
            Commands = [{open, Beam, #{}}, {rpc, -1, erlang, hd, [[sample()]]}, close],
            ?assertEqual([none, sample(), none], [ask_client(Client, Command) || Command <- Commands]),
            port_command(Client, <<>>),
            ?EXPECT({Client, {exit_status, 0}}),
            ?assertEqual({0, plain}, sent_by(Tap, dialler));
        false ->
            {skip, "it needs client_driver, which `make beam' builds"}
    end.

ask_client(Client, Command) ->
    port_command(Client, term_to_binary({1, Command}, [{minor_version, 2}])),
    {1, _Error, Answer, _Why} = ?EXPECT({Client, {data, Bytes}}, binary_to_term(Bytes)),
    Answer.

%% ---- other nodes

dials_old(_) -> assert_plain_pair(new, old, epmd).

dials_old_without_epmd(_) -> assert_plain_pair(new, old, no_epmd).

old_dials(_) -> assert_plain_pair(old, new, epmd).

old_dials_without_epmd(_) -> assert_plain_pair(old, new, no_epmd).

assert_plain_pair(Dials, Accepts, Lookup) ->
    #{node := Node, port := Port} = Acceptor = start(Accepts, #{args => ["--no-epmd" || Lookup =:= no_epmd]}),
    Tap = wire_tap:start(Port),
    Dialler = start(Dials, dialling(Lookup, Tap, Node, [])),
    #{new := New, old := #{node := Old}} = #{Dials => Dialler, Accepts => Acceptor},
    target:await_line(Dialler, "peer.up"),
    ?assertEqual({ok, [sample()]}, call_subject(New, {rpc, Old, erlang, tl, [[first, sample()]], ?PATIENCE})),
    lists:foreach(fun target:stop/1, [Dialler, Acceptor]),
    ?assertEqual([{0, plain}, {0, plain}], [sent_by(Tap, Side) || Side <- [dialler, acceptor]]).

%% Like this peer, a node on ei and a worker's VM offer neither the cache nor fragments.
peer_without_cache(_) ->
    #{port := Port} = New = start(new, #{}),
    Tap = wire_tap:start(Port),
    ?assertEqual(sample(), call_subject(Tap, {echo, sample()})),
    target:stop(New),
    ?assertEqual({0, plain}, sent_by(Tap, acceptor)).

%% ---- helpers

start(new, Options) ->
    target:start(Options#{host => "localhost", hidden => true});
start(old, Options) ->
    Program = case os:getenv("PREVIOUS_RELEASE") of
        false -> target:hermod();
        Application -> filename:join(Application, "priv/hermod")
    end,
    start(new, Options#{program => Program, subject => false}).

dialling(epmd, #{epmd_port := Port}, Node, Args) ->
    #{connect => [Node], epmd_port => Port, args => Args};
dialling(no_epmd, #{port := Port}, Node, Args) ->
    #{connect => [Node], args => ["--no-epmd", "--dial-port", integer_to_list(Port) | Args]}.

%% A fake node needs no epmd.
call_subject(Target, Request) ->
    Name = fakenode:name(),
    Pid = fakenode:pid(Name, 1),
    {ok, Socket} = fakenode:connect(Target, #{name => Name}),
    Call = term_to_binary({'$gen_call', {Pid, tag}, Request}, [{minor_version, 2}]),
    ok = fakenode:send(Socket, [fakenode:frame({6, Pid, '', subject}, none), Call]),
    {_, {tag, Reply}} = fakenode:message(Socket),
    Reply.

sample() -> atom_terms:atoms(sample, 40).

%% Returns what one side has offered, and the form in which it has sent the sample.
sent_by(Tap, Side) ->
    <<131, Plain/binary>> = term_to_binary(sample(), [{minor_version, 2}]),
    Form = case binary:match(wire_tap:bytes(Tap, Side), Plain) of
        nomatch -> cached;
        _ -> plain
    end,
    {wire_tap:flags(Tap, Side) band ?OFFER, Form}.
