%% Runs one expanded program of stop_program, as GenServers or as Hermod's servers, and stops it.
-module(stop_run).
-include("conformance.hrl").
-export([open/0, twin/2, hermod/3]).

%% Returns what all runs of this VM share.
open() ->
    ok = logger:set_handler_config(default, level, none),
    stop_twin:open_journal(),
    #{journal => filename:join(target:log_dir(), target:unique("journal"))}.

%% Returns the ids that were played.
twin(#{crowd := Crowd} = Program, Pace) ->
    Names = [s4 | [list_to_atom(lists:concat([s, 4 + N])) || N <- lists:seq(1, length(Crowd))]],
    Members = [stop_twin:child_spec(Name, 0, #{older => Older, last => Last})
               || {Name, Older, Last} <- lists:zip3(tl(Names), lists:droplast(Names), Crowd)],
    Stop = places:supervise([stop_twin:child_spec(Name, Pace, #{})
                             || Name <- [vm | stop_program:servers()]] ++ Members),
    _ = send(Program, node(), set_up(Program, node()), lists:last(Names)),
    _ = Stop(),
    _ = given:mailbox(),
    stop_twin:take_journal().

%% Returns the node's journal, the ids that were played outside the node, the answers to the
%% calls, the log, and the milliseconds until the last terminate. Options go to places:start/2.
hermod(#{place := Place, extras := Extras} = Program, #{journal := File}, Options) ->
    ok = file:write_file(File, ""),
    StopVm = places:supervise([stop_twin:child_spec(vm, 0, #{})]),
    {Node, Stop} = places:start(Place, Options#{load => target:fixture("players.so"),
                                                env => [{"PLAYERS_JOURNAL", File},
                                                        {"HERMOD_ARGUMENT", "players"}],
                                                servers => stop_program:servers()}),
    Pids = set_up(Program, Node),
    Far = [stop_far:meet({Server, Node}, Kind) || {far, Kind, Server} <- Extras],
    Calls = send(Program, Node, Pids, set_up_node(Program, Node)),
    [stop_far:call(Peer) || Peer <- Far],
    Began = os:system_time(millisecond),
    Log = Stop(),
    _ = Node =:= node() orelse ?EXPECT({nodedown, Node}),
    Answers = lists:map(fun collect/1, Calls),
    _ = StopVm(),
    _ = given:mailbox(),
    {ok, Journal} = file:consult(File),
    {FarIds, FarAnswers} = lists:unzip([stop_far:leave(Peer) || Peer <- Far]),
    #{journal => Journal, answers => lists:append([Answers | FarAnswers]), log => Log,
      outside => lists:append([stop_twin:take_journal() | FarIds]),
      ms => hd([Ms - Began || {ended, Ms} <- Journal] ++ [0])}.

collect({typed, Call}) ->
    try {reply, erpc:receive_response(Call, ?PATIENCE)} catch _:Reason -> {error, Reason} end;
collect({late, Call}) ->
    gen_server:receive_response(Call, ?PATIENCE).

call(Server, Node, Request) -> gen_server:call({Server, Node}, Request, ?PATIENCE).

set_up(#{lasts := Lasts, finishes := Finishing}, Node) ->
    [{Server, element(1, call(Server, Node, {set_up, whereis(vm), Finishes, Step}))}
     || {Server, Step} <- Lasts, Finishes <- [lists:member(Server, Finishing)]].

%% Returns the youngest server. The subscription also shows that `pubsub' knows all earlier ones.
set_up_node(#{crowd := Crowd, extras := Extras}, Node) ->
    [call(s1, Node, Extra) || Extra <- Extras, is_atom(Extra)],
    {_, Youngest} = call(s4, Node, {crowd, Crowd}),
    [call(pubsub, Node, {subscribe, vm, whereis(vm)}) || Node =/= node()],
    [monitor_node(Node, true) || Node =/= node()],
    Youngest.

%% Returns the calls that have not been collected.
send(#{inputs := Inputs, endless := Endless, pause := Pause}, Node, Pids, Youngest) ->
    [gen_server:cast({Server, Node}, Kind) || {Kind, Server} <- Endless],
    [gen_server:cast({A, Node}, {ball, proplists:get_value(B, Pids)}) || {ball, A, B} <- Endless],
    Calls = lists:append([send_input(Input, Node, Youngest) || Input <- Inputs]),
    timer:sleep(Pause),
    Calls.

send_input({late, Server, Step}, Node, _) ->
    [{late, gen_server:send_request({Server, Node}, {late, 3, 0, Step})}];
send_input({Kind, _, Step}, Node, _)
  when Node =:= node(), Kind =:= typed_call orelse Kind =:= typed_cast ->
    gen_server:cast(vm, Step), % the twin has no functions
    [];
send_input({typed_call, Function, Step}, Node, _) ->
    [{typed, erpc:send_request(Node, players, Function, [Step])}];
send_input({typed_cast, Function, Step}, Node, _) ->
    erpc:cast(Node, players, Function, [Step]),
    [];
send_input({relay, _, Step}, _, Youngest) ->
    gen_server:cast(Youngest, {relay, Step}),
    [];
send_input({_, Server, Step}, Node, _) ->
    gen_server:cast({Server, Node}, {bulk, <<0:800>>, Step}),
    [].
