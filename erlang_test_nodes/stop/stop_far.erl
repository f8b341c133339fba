%% The second VM of a generated stop. It is behind a slow link, and has the server `far'.
%% stop_program describes what it does: reads, calls or pauses.
-module(stop_far).
-include("conformance.hrl").
-export([meet/2, call/1, leave/1]).
-export([start_here/0, call_here/2, result_here/0]).

-define(BYTES_PER_SECOND, 2500000).
-define(ANSWER_MS, 300).

%% Returns when the server's node has connected to the new VM.
meet(Server, Kind) ->
    Test = self(),
    Owner = spawn_link(fun() -> Test ! {link, slow_link:start(65536)}, receive stop -> ok end end),
    Link = ?EXPECT({link, Started}, Started),
    Arguments = ["-hidden", "+S", "1", "-setcookie", target:cookie(), "-start_epmd", "false",
                 "-pa", os:getenv("TEST_EBIN")],
    Env = [{"ERL_EPMD_PORT", integer_to_list(slow_link:epmd_port(Link))} || Kind =/= pauses],
    {ok, Peer, _} = peer:start_link(#{name => target:unique("far"), host => "localhost", env => Env,
                                      connection => standard_io, args => Arguments,
                                      wait_boot => ?PATIENCE}),
    _ = gen_server:call(Server, {meet, on(Peer, ?MODULE, start_here, [])}, ?PATIENCE),
    target:wait(fun() -> on(Peer, erlang, nodes, [connected]) =/= [] end),
    slow_link:set_rate(Link, ?BYTES_PER_SECOND),
    #{peer => Peer, owner => Owner, server => Server, kind => Kind}.

%% Returns when the server has accepted the call. The pause outlasts the time that any peer gets.
call(#{kind := reads}) ->
    ok;
call(#{kind := calls, peer := Peer, server := Server}) ->
    on(Peer, ?MODULE, call_here, [Server, 3000000]);
call(#{kind := pauses, peer := Peer, server := Server}) ->
    OsPid = on(Peer, os, getpid, []),
    on(Peer, ?MODULE, call_here, [Server, 0]),
    _ = os:cmd("kill -STOP " ++ OsPid),
    spawn_link(fun() -> timer:sleep(2000), os:cmd("kill -CONT " ++ OsPid) end).

%% Returns the ids that `far' has played, and the answers to its calls.
leave(#{peer := Peer, owner := Owner}) ->
    target:wait(fun() -> on(Peer, erlang, nodes, [connected]) =:= [] end),
    Result = on(Peer, ?MODULE, result_here, []),
    peer:stop(Peer),
    Owner ! stop,
    Result.

on(Peer, Module, Function, Arguments) -> peer:call(Peer, Module, Function, Arguments, ?PATIENCE).

%% ---- in the second VM

start_here() ->
    Caller = self(),
    spawn(fun() ->
        stop_twin:open_journal(),
        #{start := {Module, Function, Arguments}} = stop_twin:child_spec(far, 0, #{}),
        Caller ! apply(Module, Function, Arguments),
        timer:sleep(infinity)
    end),
    ?EXPECT({ok, Far}, Far).

%% A VM that writes to a closed socket loses what it has not read. So this one keeps writing.
call_here(Server, Bytes) ->
    Starter = self(),
    spawn(fun Write() ->
        _ = erlang:send({nobody, element(2, Server)}, hello, [noconnect]),
        timer:sleep(10),
        Write()
    end),
    register(caller, spawn(fun() ->
        Request = gen_server:send_request(Server, {late, ?ANSWER_MS, Bytes, {0, []}}),
        Starter ! {accepted, gen_server:call(Server, {crowd, []}, ?PATIENCE)},
        Answer = case gen_server:receive_response(Request, ?PATIENCE) of
                     {reply, Binary} -> {reply, byte_size(Binary)};
                     Failure -> Failure
                 end,
        receive {collect, From} -> From ! {answer, Answer} end
    end)),
    ?EXPECT({accepted, _}).

result_here() ->
    _ = sys:get_state(far),
    Answers = [begin Caller ! {collect, self()}, ?EXPECT({answer, Answer}, Answer) end
               || Caller <- [whereis(caller)], is_pid(Caller)],
    {stop_twin:take_journal(), Answers}.
