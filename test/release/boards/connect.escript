#!/usr/bin/env escript
%%! -setcookie unused -epmd_module connect
%% Starts two armhf nodes in qemu, and calls them from this BEAM: connect.escript DAEMON COUNTER
%% The nodes run without epmd, as on a board. This module tells the BEAM their ports.
-module(connect).
-mode(compile).
-export([main/1, start_link/0, port_please/2]).

-include_lib("stdlib/include/assert.hrl").

-define(TIMEOUT, 60000).

-spec main([string()]) -> ok.
main([Daemon, Counter]) ->
    {ok, _} = net_kernel:start('beam@127.0.0.1', #{name_domain => longnames, dist_listen => false}),
    erlang:set_cookie(binary_to_atom(binary:encode_hex(rand:bytes(16)))),
    with_node("daemon", [Daemon, "start"], fun echoes_terms/1),
    with_node("counter", [Counter], fun counts/1),
    io:format("armhf: 2 passed, 0 failed, with OTP ~s~n", [erlang:system_info(otp_release)]).

-spec echoes_terms(node()) -> ok.
echoes_terms(Node) ->
    Integers = [Sign * (1 bsl Bits) + Offset || Sign <- [1, -1], Bits <- [31, 32, 63, 64], Offset <- [-1, 0]],
    Terms = [Integers, 1.5e300, self(), make_ref(), #{a => <<1:3>>, "b" => {}}, rand:bytes(3000000)],
    lists:foreach(fun(Term) -> ?assertEqual(Term, erpc:call(Node, erlang, hd, [[Term]], ?TIMEOUT)) end, Terms),
    ?assert(abs(erpc:call(Node, os, system_time, [millisecond], ?TIMEOUT) - os:system_time(millisecond)) < ?TIMEOUT).

-spec counts(node()) -> ok.
counts(Node) ->
    gen_server:cast({counter, Node}, {set, 1 bsl 40}),
    ?assertEqual({ok, 1 bsl 40 + 1}, gen_server:call({counter, Node}, next, ?TIMEOUT)).

-spec with_node(string(), [string()], fun((node()) -> ok)) -> ok.
with_node(Name, Command, Test) ->
    Node = list_to_atom(Name ++ "@127.0.0.1"),
    {ok, Socket} = gen_tcp:listen(0, [{ip, loopback}]),
    {ok, Port} = inet:port(Socket),
    ok = gen_tcp:close(Socket),
    persistent_term:put({?MODULE, Name}, Port),
    Options = ["--name", atom_to_list(Node), "--no-epmd", "--listen", "127.0.0.1", "--port", integer_to_list(Port)],
    Environment = [{"HERMOD_COOKIE", atom_to_list(erlang:get_cookie())}],
    Program = open_port({spawn_executable, os:find_executable("qemu-arm")},
                        [{args, Command ++ Options}, {env, Environment}, exit_status]),
    {os_pid, OsPid} = erlang:port_info(Program, os_pid),
    try
        await_node(Node, ?TIMEOUT div 100),
        Test(Node)
    after
        os:cmd("kill " ++ integer_to_list(OsPid))
    end,
    receive
        {Program, {exit_status, Status}} -> ?assertEqual(0, Status)
    after ?TIMEOUT -> error({still_running, Node})
    end.

-spec await_node(node(), non_neg_integer()) -> ok.
await_node(Node, 0) ->
    error({no_connection, Node});
await_node(Node, Attempts) ->
    case net_adm:ping(Node) of
        pong -> ok;
        pang ->
            receive
                {_, {exit_status, Status}} -> error({exited, Node, Status})
            after 100 -> await_node(Node, Attempts - 1)
            end
    end.

-spec start_link() -> ignore.
start_link() -> ignore.

-spec port_please(string(), inet:ip_address()) -> {port, inet:port_number(), 6}.
port_please(Name, _Address) -> {port, persistent_term:get({?MODULE, Name}), 6}.
