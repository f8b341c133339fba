%% Counts the node's instructions for small messages, and compares them with the recorded counts. ./run starts it.
-module(small_messages).
-export([main/1, start_user/2]).

-define(HERMOD, hermod@localhost).
-define(TEXT, <<"hello, is anybody there? I have a question">>).
-define(DATA, {data, <<0:800>>}).
-define(PATIENCE, 120000).
-define(BURST, 1000).
-define(MAX_ROUNDS, 8).

%% {Name, RecordedCount, Operations, Prepare}. Prepare takes the number of operations, and returns the work.
rows() ->
    [{"a cast of a burst", 1370, 10000, fun casts/1},
     {"five kinds of cast from 64 senders", 1900, 9600, fun mixed_casts/1},
     {"one of 64 callers", 6410, 1920, fun calls/1},
     {"a cast to message_handler", 3690, 3000, fun lines/1},
     {"say to three nodes", 7820, 2000, fun chat/1},
     {"publish to one subscriber", 3740, 4000, fun publications/1}].

%% {Name, Limit, the argument of json.c}
json_rows() ->
    [{"a float as JSON", 2000, "floats"},
     {"a price as JSON", 2000, "prices"},
     {"a Russian sentence as JSON", 5500, "russian"}].

main([Program]) ->
    Start = "'" ++ Program ++ "' start --sname hermod@localhost --with-parent --load ./server.so 2>log",
    Port = open_port({spawn, "env LD_PRELOAD=./clock.so " ++ bench_instructions:command(Start)}, [exit_status]),
    {os_pid, OsPid} = erlang:port_info(Port, os_pid),
    {data, _ReadyLine} = receive {Port, Event} -> Event after ?PATIENCE -> timeout end,
    Misses = lists:flatmap(fun(Row) -> judge(Row, integer_to_list(OsPid)) end, rows()),
    port_command(Port, "k"),
    halt(bench_goals:summary(Misses ++ lists:flatmap(fun judge_json/1, json_rows()) ++ judge_terms())).

judge_terms() ->
    io:format("Instructions for a term, as a multiple of ei's~n"),
    "" = os:cmd("mkdir terms.counts && HOME=terms.counts; " ++ bench_instructions:command("./terms") ++ " || echo failed"),
    Files = lists:sort([{length(File), File} || File <- filelib:wildcard("terms.counts/callgrind.*.*")]),
    judge_pairs([read_dump(File) || {_, File} <- Files]).

read_dump(File) ->
    {ok, Dump} = file:read_file(File),
    Pattern = "^desc: Trigger: Client Request: ([^\\n]*).*^totals: ([0-9]+)",
    {match, [Label, Total]} = re:run(Dump, Pattern, [multiline, dotall, {capture, all_but_first, list}]),
    {Label, list_to_integer(Total)}.

judge_pairs([{Label, Ours}, {"ei", Theirs} | Rest]) ->
    {Limit, [$\s | Name]} = string:to_float(Label),
    bench_goals:row(Name, Ours / Theirs, [{limit, at_most, Limit}]) ++ judge_pairs(Rest);
judge_pairs([]) ->
    [].

judge_json({Name, Limit, Kind}) ->
    "" = os:cmd("valgrind --quiet --tool=callgrind --toggle-collect='json_measured*' --callgrind-out-file=json.counts ./json " ++ Kind ++ " || echo failed"),
    {ok, Counts} = file:read_file("json.counts"),
    {match, [Total]} = re:run(Counts, "^totals: ([1-9][0-9]*)", [multiline, {capture, all_but_first, binary}]),
    bench_goals:row(Name, binary_to_integer(Total) div 10000, [{limit, at_most, Limit}]).

judge({Name, Recorded, Operations, Prepare}, OsPid) ->
    Work = Prepare(Operations),
    Work(),
    Count = fun() -> bench_instructions:count(OsPid, Work) div Operations end,
    Limit = Recorded * 1.1,
    bench_goals:row(Name, lowest(Count, Count(), Limit, 2), [{limit, at_most, Limit}]).

%% A busy machine makes the batches smaller. So a count over the limit gets further rounds.
lowest(Count, Before, Limit, Round) ->
    case min(Before, Count()) of
        Lowest when Lowest =< Limit; Round =:= ?MAX_ROUNDS -> Lowest;
        Lowest -> lowest(Count, Lowest, Limit, Round + 1)
    end.

%% ---- the work

casts(Count) -> all_arrive(Count, fun() -> times(Count, fun() -> cast(bench, ?DATA) end) end).

mixed_casts(Count) ->
    Kinds = {?DATA, {move, 3, 4.5}, tick, {put, #{id => 7, name => ?TEXT, active => true}}, {watch, self()}},
    all_arrive(Count, crowd(Count, fun() -> cast(bench, element(rand:uniform(5), Kinds)), erlang:yield() end)).

calls(Count) -> crowd(Count, fun() -> ok = call(bench, {ignore, []}) end).

lines(Count) ->
    fun() ->
        times(Count, fun() -> cast(message_handler, {message, <<"jane">>, ?TEXT}) end),
        sys:get_state({message_handler, ?HERMOD}, ?PATIENCE)
    end.

chat(Count) ->
    [begin
         Options = #{name => Name, host => "localhost", wait_boot => ?PATIENCE, args => ["-hidden", "-start_epmd", "false"]},
         {ok, _, Node} = peer:start(Options),
         {ok, _} = erpc:call(Node, ?MODULE, start_user, [atom_to_binary(Name), self()])
     end || Name <- [ann, bob, eve]],
    bursts(Count, fun() -> cast(message_server, {say, <<"jane">>, ?TEXT}) end, 3).

start_user(Nick, Owner) ->
    register(message_handler, listener({'$gen_cast', {message, <<"jane">>, ?TEXT}}, Owner)),
    call(message_server, {connect, Nick}).

publications(Count) ->
    ok = call(pubsub, {subscribe, <<"room:1:1000">>, listener(?DATA, self())}),
    bursts(Count, fun() -> cast(pubsub, {publish, <<"room:1:1000">>, ?DATA}) end, 1).

%% ---- helpers

call(Server, Request) -> gen_server:call({Server, ?HERMOD}, Request, ?PATIENCE).
cast(Server, Request) -> gen_server:cast({Server, ?HERMOD}, Request).

times(0, _) -> ok;
times(Count, Fun) -> Fun(), times(Count - 1, Fun).

all_arrive(Count, Send) ->
    fun() ->
        Total = call(bench, {casts, []}) + Count,
        Send(),
        Total = call(bench, {casts, []})
    end.

crowd(Count, Fun) ->
    fun() ->
        Started = [spawn_monitor(fun() -> rand:seed(exsss, Seed), times(Count div 64, Fun) end) || Seed <- lists:seq(1, 64)],
        [receive {'DOWN', Monitor, _, _, Reason} -> normal = Reason end || {_, Monitor} <- Started]
    end.

bursts(Count, Send, Listeners) ->
    Await = fun() -> receive heard -> ok after ?PATIENCE -> error(messages_are_missing) end end,
    fun() -> times(Count div ?BURST, fun() -> times(?BURST, Send), times(Listeners, Await) end) end.

listener(Message, Owner) ->
    spawn(fun Listen() ->
        times(?BURST, fun() -> receive Message -> ok end end),
        Owner ! heard,
        Listen()
    end).
