%% The call socket of a worker for functions, byte by byte. Each case plays the VM.
-module(worker_call_socket_SUITE).
-compile([export_all, nowarn_export_all]).
-include_lib("stdlib/include/assert.hrl").

-define(PATIENCE, 30000).
-define(COOKIE, "first-half" "later-half").
-define(FLAGS, 16#d07474fbc).

all() ->
    case target:kind() of
        hermod -> [only_the_vm_gets_a_socket, requests_of_all_sizes, offsets_keep_the_order,
                   an_abandoned_call_ends_first, a_stop_delivers_the_answer, an_unread_answer_blocks_nothing,
                   exports_are_taken_back, only_plain_results_are_marked];
        beam -> []
    end.

init_per_suite(Config) ->
    unruly:load_application(),
    Config.
end_per_suite(_) -> ok.

only_the_vm_gets_a_socket(_) ->
    Worker = #{socket := Socket} = start("unruly"),
    ?assertEqual({error, closed}, recv(greet(Worker, <<0:16, "first-half">>))),
    abandon(Socket),
    _Silent = [connect(Worker) || _ <- lists:seq(1, 3)],
    [?assertEqual({error, closed}, recv(greet(Worker, Wrong)))
     || Wrong <- [<<0:16, "first-halF">>, <<1:16, "first-half">>, <<0:16>>]],
    ?assertEqual(1, call(open(Worker), echo, [1])).

requests_of_all_sizes(_) ->
    #{socket := Socket} = start("unruly"),
    request(Socket, 7, 0, echo, [<<0:5000000/unit:8>>]),
    ?assertEqual({$N, 7, 0, system_limit}, answer(Socket)),
    [?assert(Bytes =:= call(Socket, echo, [Bytes]))
     || Size <- [0, 3000000 | lists:seq(16000, 16400)], Bytes <- [rand:bytes(Size)]].

offsets_keep_the_order(_) ->
    #{socket := Socket, connection := Connection} = start("unruly"),
    Earlier = cast_frame(m, tell_caller, [first]),
    request(Socket, 1, 4 + iolist_size(Earlier), tell_caller, [second]),
    ?assertEqual({error, timeout}, gen_tcp:recv(Socket, 0, 50)),
    ok = gen_tcp:send(Connection, Earlier),
    {$R, 1, After, _} = answer(Socket),
    {ok, First} = recv(Connection),
    {ok, Second} = recv(Connection),
    ?assertEqual([{told, first}, {told, second}], [payload(First), payload(Second)]),
    ?assertEqual(8 + byte_size(First) + byte_size(Second), After),
    ?assertEqual(1, call(Socket, echo, [1])).

an_abandoned_call_ends_first(_) ->
    Worker = #{socket := Half, port := Port} = start("unruly"),
    ok = inet:setopts(Half, [{packet, raw}]),
    ok = gen_tcp:send(Half, <<100000:32, 0:50000/unit:8>>),
    abandon(Half),
    Socket = open(Worker),
    request(Socket, 5, 0, until_cancelled_on_pool, []),
    ok = gen_tcp:shutdown(Socket, write),
    ?assertEqual({error, timeout}, gen_tcp:recv(Socket, 0, 50)),
    port_command(Port, "5c"),
    ?assertMatch({$R, 5, 0, _}, answer(Socket)),
    ?assertEqual({error, closed}, recv(Socket)),
    ?assertEqual(1, call(open(Worker), echo, [1])).

a_stop_delivers_the_answer(_) ->
    #{socket := Socket, port := Port} = start("unruly"),
    Size = begin_long_answer(Socket),
    port_command(Port, "q"),
    ?assertMatch({ok, _}, gen_tcp:recv(Socket, Size, ?PATIENCE)).

an_unread_answer_blocks_nothing(_) ->
    #{socket := Socket, connection := Connection, port := Port} = start("unruly"),
    begin_long_answer(Socket),
    ok = gen_tcp:send(Connection, call_frame(0, echo, [1])),
    {ok, Frame} = recv(Connection),
    ?assertEqual({0, return, 1}, payload(Frame)),
    port_command(Port, "q"),
    ?assertEqual({error, closed}, recv(Connection)).

exports_are_taken_back(_) ->
    #{socket := Socket, connection := Connection, port := Port} = start("typed"),
    request(Socket, 5, 0, 'stream boxes', []),
    port_command(Port, lists:duplicate(10, "5d")),
    [{$I, 5, 0, _} = answer(Socket) || _ <- lists:seq(1, 96)],
    port_command(Port, "5c"),
    {$R, 5, 0, _} = answer(Socket),
    Frames = [cast_frame(hermod_typed, take_back, Arguments) || Arguments <- [[4, 0], [5, 40], [5, 40]]],
    [ok = gen_tcp:send(Connection, Frame) || Frame <- Frames],
    request(Socket, 6, 4 * length(Frames) + iolist_size(Frames), alive, []),
    ?assertEqual({$R, 6, 0, {0, return, 40}}, answer(Socket)).

only_plain_results_are_marked(_) ->
    #{socket := Socket} = start("unruly"),
    Type = fun(Term) ->
        ok = gen_tcp:send(Socket, [<<4, 0:64>>, call_frame(1, echo, [Term])]),
        {Mark, 1, 0, {0, return, Term}} = answer(Socket),
        Mark
    end,
    Places = fun(T) -> [T, [1, T], [1 | T], {<<"X">>, T}, #{T => 1}, #{a => 1.5, b => [{T}]}] end,
    Plain = [1, -1, 1 bsl 3000, 1.5, a, 'λ', [], "text", term_to_binary(self()), <<1:3>>,
             erlang:make_tuple(300, 88)],
    Others = [self(), make_ref(), hd(erlang:ports()), fun lists:sum/1, fun() -> Socket end],
    ?assertEqual([$V], lists:usort(lists:map(Type, lists:flatmap(Places, Plain)))),
    ?assertEqual([$R], lists:usort(lists:map(Type, lists:flatmap(Places, Others)))).

%% ---- the VM's side

%% The worker ends with the case's process, which owns the port.
start(Name) ->
    Address = hermod_system:new_address(),
    Library = target:fixture(Name ++ ".so"),
    Arguments = ["start", "--child", "--watched", "--max-frame", "4M", "--load", Library ++ ":m",
                 "--listen", "unix:" ++ Address],
    Port = open_port({spawn_executable, target:hermod()},
                     [{args, Arguments}, {env, [{"HERMOD_COOKIE", ?COOKIE}]}, stderr_to_stdout]),
    Worker = #{port => Port, address => hermod_system:socket_address(Address)},
    Node = atom_to_binary(node()),
    Connection = greet(Worker, <<$N, ?FLAGS:64, (erlang:system_info(creation)):32, (byte_size(Node)):16, Node/binary>>),
    {ok, <<"sok">>} = recv(Connection),
    {ok, <<$N, _:64, Challenge:32, _/binary>>} = recv(Connection),
    ok = gen_tcp:send(Connection, [$r, <<1:32>>, erlang:md5([?COOKIE, integer_to_list(Challenge)])]),
    {ok, <<$a, _/binary>>} = recv(Connection),
    ok = inet:setopts(Connection, [{packet, 4}]),
    Worker#{connection => Connection, socket => open(Worker)}.

connect(Worker) -> connect(Worker, ?PATIENCE div 10).

connect(Worker = #{address := Address}, Tries) ->
    case gen_tcp:connect(Address, 0, [binary, {active, false}, {packet, 2}]) of
        {ok, Socket} -> Socket;
        {error, _} when Tries > 0 -> timer:sleep(10), connect(Worker, Tries - 1)
    end.

greet(Worker, Greeting) ->
    Socket = connect(Worker),
    ok = gen_tcp:send(Socket, Greeting),
    Socket.

open(Worker) ->
    Socket = greet(Worker, <<0:16, "first-half">>),
    {ok, <<"later-half">>} = recv(Socket),
    ok = inet:setopts(Socket, [{packet, 4}]),
    Socket.

abandon(Socket) ->
    ok = gen_tcp:shutdown(Socket, write),
    {error, closed} = recv(Socket).

recv(Socket) -> gen_tcp:recv(Socket, 0, ?PATIENCE).

call_frame(Id, Function, Arguments) ->
    Ref = binary_to_term(<<131, 90, 3:16, 119, 11, "call@hermod", 1:32, 0:32, Id:64>>),
    spawn_frame(Ref, erpc, execute_call, [0, m, Function, Arguments], [monitor]).

cast_frame(Module, Function, Arguments) -> spawn_frame(make_ref(), Module, Function, Arguments, []).

spawn_frame(Ref, Module, Function, Arguments, Options) ->
    Control = {29, Ref, self(), self(), {Module, Function, length(Arguments)}, [{reply, error_only} | Options]},
    [112, term_to_binary(Control), term_to_binary(Arguments)].

payload(<<112, Terms/binary>>) ->
    {_, Used} = binary_to_term(Terms, [used]),
    binary_to_term(binary_part(Terms, Used, byte_size(Terms) - Used)).

%% The flags allow polling, and ask for any alignment.
request(Socket, Id, After, Function, Arguments) ->
    ok = gen_tcp:send(Socket, [<<(rand:uniform(16)):4, 1:4, After:64>>, call_frame(Id, Function, Arguments)]).

answer(Socket) ->
    {ok, <<Type, Id:64, After:64, Term/binary>>} = recv(Socket),
    {Type, Id, After, binary_to_term(Term)}.

call(Socket, Function, Arguments) ->
    request(Socket, 100, 0, Function, Arguments),
    {$R, 100, 0, {0, return, Value}} = answer(Socket),
    Value.

begin_long_answer(Socket) ->
    request(Socket, 1, 0, bytes, [16000000]),
    ok = inet:setopts(Socket, [{packet, raw}]),
    {ok, <<Size:32>>} = gen_tcp:recv(Socket, 4, ?PATIENCE),
    Size.
