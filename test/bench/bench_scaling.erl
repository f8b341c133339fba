%% The benchmark `scaling': how a node's instructions grow with the data that a browser chooses.
%% Each row runs at scale 1 and at scale 10, and shows the ratio.
-module(bench_scaling).
-export([run/0]).

-define(WIDER, [{hard_limit, at_most, 20}]).
-define(DEEPER, [{hard_limit, at_most, 2}]).
-define(ELEMENTS, 500).
-define(LEVELS, 90).
-define(URL_LEVELS, 3).
-define(CHOSEN_TOPICS, 300).
-define(TOPICS_PER_BROWSER, 100).
-define(SOCKET, "/socket/websocket?vsn=2.0.0").
-define(PROXIED, "/proxied/websocket?vsn=2.0.0").

-type hermod() :: #{node := node(), os_pid := string(), port := inet:port_number()}.
-type scale() :: 1 | 10.
-type row(Result) :: {string(), [bench_goals:goal()], fun((scale()) -> Result)}.
-type route() :: heartbeat | join | broadcast | presence | fragments | proxied.

-spec run() -> [bench_goals:miss()].
run() ->
    {ok, App} = gen_server:start({local, scaling}, bench_scaling_app, [], []),
    Port = bench_load:free_port(),
    Options = io_lib:format(" --channels ~b --channel 'room:*={:scaling, :\"~s\"}'"
                            " --channels-socket '/proxied={:scaling, :\"~s\"}'"
                            " --phoenix-pubsub Scaling.PubSub --phoenix-presence Scaling.Presence,pubsub=Scaling.PubSub",
                            [Port, node(), node()]),
    Command = bench_instructions:command(os:getenv("BENCH_START_HERMOD") ++ lists:flatten(Options)),
    {_, Node, Program, OsPid} = bench_load:start_command(Command),
    Hermod = #{node => Node, os_pid => OsPid, port => Port},
    Misses = [report(Hermod, Title, Rows) || {Title, Rows} <- subjects(Hermod)],
    bench_load:stop_node(Node, Program, OsPid),
    ok = gen_server:stop(App),
    lists:append(Misses).

-spec subjects(hermod()) -> [{atom(), [row(ok)]}].
subjects(Hermod) ->
    Parsed = [{Route, payloads()} || Route <- [heartbeat, join, broadcast, presence]],
    Unparsed = [{Route, [hd(payloads())]} || Route <- [fragments, proxied]],
    [{Route, [{Name, Goals, fun(Scale) -> visit(Hermod, Route, Json(Scale)) end} || {Name, Goals, Json} <- Rows]}
     || {Route, Rows} <- Parsed ++ Unparsed] ++ [{connection, connections(Hermod)}].

-spec report(hermod(), atom(), [row(ok)]) -> [bench_goals:miss()].
report(Hermod, Title, [{_, _, WarmUp} | _] = Rows) ->
    io:format("~n~s: multiple of the instructions, for ten times the~n", [Title]),
    WarmUp(1),
    lists:append([bench_goals:row([Name, " (", atom_to_list(Title), ")"], ratio(Hermod, Work), Goals)
                  || {Name, Goals, Work} <- Rows]).

-spec ratio(hermod(), fun((scale()) -> ok)) -> float().
ratio(#{os_pid := OsPid}, Work) ->
    [Small, Large] = [bench_instructions:count(OsPid, fun() -> Work(Scale) end) || Scale <- [1, 10]],
    Large / Small.

%% ---- JSON ----

-spec payloads() -> [row(iodata())].
payloads() ->
    Record = "{\"id\":1,\"tags\":[null,true,1.5],\"user\":{\"name\":\"x\",\"age\":2}}",
    Siblings = "{\"a\":1,\"list\":[{},",
    [{"elements of an array", ?WIDER, fun(Scale) -> array(Scale * ?ELEMENTS, "1000") end},
     {"keys of an object", ?WIDER, fun(Scale) -> object(Scale * ?ELEMENTS) end},
     {"keys of small objects", ?WIDER, fun(Scale) -> array(100, object(Scale * 3)) end},
     {"mixed records", ?WIDER, fun(Scale) -> array(Scale * 50, Record) end},
     {"escapes of a key", ?WIDER,
      fun(Scale) -> ["{\"", lists:duplicate(Scale * ?ELEMENTS, "\\n\\u0000\\ud83d"), "\":1}"] end},
     {"digits of integers", ?WIDER, fun(Scale) -> array(50, lists:duplicate(Scale * 100, $7)) end},
     {"digits of a float", ?WIDER, fun(Scale) -> ["0.", lists:duplicate(Scale * 10000, $7)] end},
     {"depth of arrays", ?DEEPER, fun(Scale) -> nested(Scale, ?LEVELS, "[", ",1]") end},
     {"depth of objects", ?DEEPER, fun(Scale) -> nested(Scale, ?LEVELS, "{\"a\":", ",\"z\":1}") end},
     {"depth of both", ?DEEPER, fun(Scale) -> nested(Scale, ?LEVELS div 2, Siblings, "],\"z\":1}") end}].

-spec array(pos_integer(), iodata()) -> iolist().
array(Count, Element) -> ["[", lists:join(",", lists:duplicate(Count, Element)), "]"].

-spec object(pos_integer()) -> iolist().
object(Count) -> ["{", lists:join(",", [["\"", Key, "\":1"] || Key <- names(Count)]), "}"].

%% The names have one length, so that the size is proportional to their number.
-spec names(pos_integer()) -> [string()].
names(Count) -> [[$k | integer_to_list(10000 + I)] || I <- lists:seq(1, Count)].

%% Ten shallow values, or one that is ten times as deep and as large.
-spec nested(scale(), pos_integer(), iodata(), iodata()) -> iolist().
nested(Scale, Levels, Open, Close) ->
    Core = array(Scale * ?ELEMENTS, "1000"),
    array(10 div Scale, [lists:duplicate(Scale * Levels, Open), Core, lists:duplicate(Scale * Levels, Close)]).

%% ---- messages ----

-spec visit(hermod(), route(), iodata()) -> ok.
visit(Hermod, Route, Json) ->
    Socket = open(Hermod, case Route of proxied -> ?PROXIED; _ -> ?SOCKET end, ""),
    ok = exchange(Route, Socket, ["{\"data\":", Json, "}"]),
    close(Hermod, Socket).

-spec exchange(route(), gen_tcp:socket(), iodata()) -> ok.
exchange(heartbeat, Socket, Payload) ->
    bench_websocket:send(Socket, message("phoenix", "heartbeat", Payload)),
    expect(Socket, <<"phx_reply">>, <<"\"ok\"">>);
exchange(fragments, Socket, Payload) ->
    bench_websocket:send_fragments(Socket, message("phoenix", "heartbeat", Payload)),
    expect(Socket, <<"phx_reply">>, <<"\"ok\"">>);
exchange(join, Socket, Payload) ->
    join(Socket, "1", Payload);
exchange(broadcast, Socket, Payload) ->
    join(Socket, "1", "{}"),
    push(Socket, "broadcast", Payload, <<"broadcast">>);
exchange(presence, Socket, Payload) ->
    join(Socket, "1", "{}"),
    push(Socket, "track", Payload, <<"presence_state">>),
    push(Socket, "untrack", "{}", <<"\"joins\":{}">>);
exchange(proxied, Socket, Payload) ->
    push(Socket, "echo", Payload, <<"echo">>).

-spec join(gen_tcp:socket(), string(), iodata()) -> ok.
join(Socket, Room, Payload) ->
    bench_websocket:send(Socket, message("room:" ++ Room, "phx_join", Payload)),
    expect(Socket, <<"phx_reply">>, <<"\"ok\"">>).

-spec push(gen_tcp:socket(), string(), iodata(), binary()) -> ok.
push(Socket, Event, Payload, Answer) ->
    bench_websocket:send(Socket, message("room:1", Event, Payload)),
    expect(Socket, Answer, <<"\"data\"">>).

%% A refusal costs little, and must not pass for a good figure.
-spec expect(gen_tcp:socket(), binary(), binary()) -> ok.
expect(Socket, Answer, Content) ->
    {_, _} = binary:match(bench_websocket:await(Socket, Answer), Content),
    ok.

-spec message(string(), string(), iodata()) -> iolist().
message(Topic, Event, Payload) -> ["[\"1\",\"1\",\"", Topic, "\",\"", Event, "\",", Payload, "]"].

%% ---- connections ----

-spec connections(hermod()) -> [row(ok)].
connections(Hermod) ->
    Connect = fun(Target, Headers) -> close(Hermod, open(Hermod, Target, Headers)) end,
    [{"params", ?WIDER, fun(Scale) -> Connect([?SOCKET, params(Scale * 300, 0)], "") end},
     {"depth of params", ?DEEPER,
      fun(Scale) -> Connect([?SOCKET, params(1000 div Scale, Scale * ?URL_LEVELS - 1)], "") end},
     {"headers", ?WIDER, fun(Scale) -> Connect(?PROXIED, headers(Scale * 250)) end},
     {"packets of a request", ?WIDER, fun(Scale) -> trickle(Hermod, headers(Scale * 250)) end},
     {"topics", ?WIDER, fun(Scale) -> join_all(Hermod, names(Scale * 10)) end},
     {"topics chosen to collide", ?WIDER,
      fun(Scale) -> join_all(Hermod, bench_collisions:term_hash(<<"room:">>, Scale * ?CHOSEN_TOPICS)) end}].

-spec params(pos_integer(), non_neg_integer()) -> iolist().
params(Count, Levels) -> [["&", Name, lists:duplicate(Levels, "[element]"), "=1"] || Name <- names(Count)].

-spec headers(pos_integer()) -> iolist().
headers(Count) -> [[Name, ": 1\r\n"] || Name <- names(Count)].

%% The call after each line lets the node read that line alone.
-spec trickle(hermod(), iodata()) -> ok.
trickle(#{port := Port} = Hermod, Headers) ->
    Lines = binary:split(bench_websocket:request(?SOCKET, Headers), <<"\n">>, [global, trim]),
    Write = fun(Socket) ->
        lists:foreach(fun(Line) -> ok = gen_tcp:send(Socket, [Line, $\n]), ping(Hermod) end, Lines)
    end,
    close(Hermod, bench_websocket:open(Port, Write)).

-spec join_all(hermod(), [string()]) -> ok.
join_all(_, []) ->
    ok;
join_all(Hermod, Rooms) ->
    {Own, Others} = lists:split(min(?TOPICS_PER_BROWSER, length(Rooms)), Rooms),
    Socket = open(Hermod, ?SOCKET, ""),
    lists:foreach(fun(Room) -> join(Socket, Room, "{}") end, Own),
    join_all(Hermod, Others),
    close(Hermod, Socket).

-spec open(hermod(), iodata(), iodata()) -> gen_tcp:socket().
open(#{port := Port}, Target, Headers) ->
    bench_websocket:open(Port, fun(Socket) -> ok = gen_tcp:send(Socket, bench_websocket:request(Target, Headers)) end).

-spec close(hermod(), gen_tcp:socket()) -> ok.
close(Hermod, Socket) ->
    ok = gen_tcp:close(Socket),
    ping(Hermod).

-spec ping(hermod()) -> ok.
ping(#{node := Node}) ->
    pong = gen_server:call({bench, Node}, ping, infinity),
    ok.
