%% Workers on hosts that lose packets. Nobody closes a connection, so only net ticks detect the loss.
%% The hosts are network namespaces: one calls, and two serve.
-module(worker_partition_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).
-import(worker_machines_SUITE, [call/2, call/3, async/1, await/1, until/2, workers/1, journal/0]).

-define(WEB, 'web@10.0.0.1').
-define(A, 'a@10.0.0.2').
-define(B, 'b@10.0.0.3').

all() -> [lost_host || target:kind() =:= hermod].

init_per_suite(Config) ->
    case netns:start(3) of
        {ok, Net} -> [{net, Net} | Config];
        {skip, Why} -> {skip, Why}
    end.

end_per_suite(Config) -> netns:stop(?config(net, Config)).

lost_host(Config) ->
    Net = ?config(net, Config),
    ok = file:write_file(worker_machines_SUITE:journal_file(), ""),
    Peers = [Web, A, _] = [boot(Net, Host, Node) || {Host, Node} <- lists:enumerate([?WEB, ?A, ?B])],
    Links = [{1, 2}, {2, 1}, {2, 3}, {3, 2}],
    on(Web, fun() ->
        join(),
        persistent_term:put(document, call({ocr, ?A}, load, [1])),
        Hang = fun() -> persistent_term:put(hung, hermod:call({ocr, ?A}, work, [1, 600000], infinity)) end,
        spawn(Hang),
        until("the call runs", fun() -> journal() =/= [] end)
    end),
    netns:drop(Net, Links),
    on(Web, fun() ->
        Calls = [async(fun() -> call(work, [Id, 10]) end) || Id <- lists:seq(2, 40)],
        ?assertEqual([?B], lists:usort([await(Call) || Call <- Calls])),
        Hung = fun() -> persistent_term:get(hung, running) end,
        until("the call ends", fun() -> Hung() =/= running end),
        ?assertEqual({error, disconnected}, Hung()),
        ?assertEqual({error, stale_handle}, hermod:call(ocr, count, [persistent_term:get(document)]))
    end),
    on(A, fun() -> until("the object is destroyed", fun() -> call(objects, []) =:= 0 end) end),
    netns:pass(Net, Links),
    ?assertEqual(?A, on(Web, fun() -> join(), call({ocr, ?A}, where, []) end)),
    ?assertEqual(lists:seq(1, 40), lists:sort([Id || {Id, _} <- journal()])),
    lists:foreach(fun peer:stop/1, Peers).

join() ->
    until("both nodes serve", fun() ->
        lists:foreach(fun net_kernel:connect_node/1, [?A, ?B]),
        length([Worker || Worker = #{ready := true} <- workers(ocr)]) =:= 2
    end).

boot(Net, Host, Node) ->
    #{netns := Pid, epmd_port := Port} = netns:place(Net, Host),
    Enter = [lists:concat(["--net=/proc/", Pid, "/ns/net"]), os:find_executable("erl")],
    Flags = ["+S", "1", "-start_epmd", "false", "-setcookie", os:getenv("TEST_COOKIE"),
             "-name", atom_to_list(Node), "-pa", os:getenv("TEST_EBIN"), "-kernel", "net_ticktime", "8"],
    Variables = [{"MACHINE", atom_to_list(Node)}, {"ERL_EPMD_PORT", integer_to_list(Port)}],
    {ok, Peer, _} = peer:start_link(#{exec => {os:find_executable("nsenter"), Enter}, args => Flags,
                                      env => Variables, connection => standard_io,
                                      wait_boot => 2 * ?PATIENCE}),
    on(Peer, fun() ->
        unruly:load_application(),
        worker_machines_SUITE:start_child([{size, min(1, Host - 1)}])
    end),
    Peer.

on(Peer, Fun) -> peer:call(Peer, erlang, apply, [Fun, []], 3 * ?PATIENCE).
