%% When a mailbox is full. A call that it drops fails at once, with the reason of a timeout.
-module(full_mailbox_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

all() ->
    case target:kind() of
        hermod -> [caller_on_a_beam, caller_on_the_same_node, caller_in_c, the_log_names_the_server,
                   the_default_limit_follows_the_memory];
        beam -> []
    end.

init_per_suite(Config) ->
    Peer = target:start_peer(),
    #{node := Node} = Daemon = target:start(hermod, #{args => ["--max-mailbox", "100"]}),
    ?ON(Peer, begin
        ok = sys:suspend({subject, Node}),
        [{subject, Node} ! N || N <- lists:seq(1, 101)],
        pong = net_adm:ping(Node)
    end),
    [{target, Daemon}, {peer1, Peer} | Config].

end_per_suite(Config) -> given:no_nodes(Config).

caller_on_a_beam(Config) ->
    Server = {subject, given:target(Config)},
    ?assertEqual({'EXIT', {timeout, {gen_server, call, [Server, hello, infinity]}}},
                 ?ON(given:peer(Config), catch gen_server:call(Server, hello, infinity))).

caller_on_the_same_node(Config) ->
    {ok, Tokens, _} = erl_scan:string("fun() -> catch gen_server:call(subject, hello, infinity) end."),
    {ok, [Expression]} = erl_parse:parse_exprs(Tokens),
    {value, Fun, _} = erl_eval:expr(Expression, []),
    Node = given:target(Config),
    ?assertMatch({'EXIT', {timeout, _}}, ?ON(given:peer(Config), erpc:call(Node, Fun))).

%% The status 6 stands for HM_ETIMEOUT.
caller_in_c(Config) ->
    Node = atom_to_list(given:target(Config)),
    Arguments = ["call", "--cookie", target:cookie(), "--timeout", "3600000", Node, "subject", "hello"],
    ?assertMatch({6, _, _}, target:run(target:hermod(), Arguments)).

the_log_names_the_server(Config) ->
    target:await_line(?config(target, Config), "process.mailbox_full .* subject ").

%% A million small rows take about 120 MiB of the node's 512. The large rows would take more than the rest.
the_default_limit_follows_the_memory(Config) ->
    case target:is_sanitized() of
        true -> {skip, "AddressSanitizer does not run under ulimit -v"};
        false -> import_and_overload(given:peer(Config))
    end.

import_and_overload(Peer) ->
    Start = [target:hermod(), "start", "--sname", target:unique("small"), "--cookie", target:cookie(),
             "--load", target:fixture("subject.so")],
    Command = {"/bin/sh", ["-c", "ulimit -v 524288; exec \"$0\" \"$@\"" | Start]},
    #{node := Node} = Daemon = target:start(hermod, #{command => Command}),
    ?ON(Peer, begin
        ok = sys:suspend({subject, Node}),
        ?assertEqual(0, drops_after(Node, row, 1020000)),
        ?assert(drops_after(Node, <<0:100000/unit:8>>, 4500) > 0),
        ?assert(erpc:call(Node, erlang, memory, [total]) < 300 * 1024 * 1024)
    end),
    target:await_line(Daemon, "process.mailbox_full .* half of the memory is in use"),
    ?assertEqual(nomatch, re:run(target:lines(Daemon), "peer.down|peer.memory|peer.too_large")),
    target:kill(Daemon).

drops_after(Node, Row, Count) ->
    lists:foreach(fun(_) -> {subject, Node} ! Row end, lists:seq(1, Count)),
    #{limit_hits := Hits} = erpc:call(Node, hermod, status, []),
    proplists:get_value(<<"max-mailbox">>, Hits, 0).
