%% The server on a BEAM node that browsers reach through Hermod (docs/howto/channels.md). A test gives it a function that answers the requests of a topic.
%% In a topic without one, every browser may join, and its messages are echoed.
%%
%%   start(Name)                  ok; Name: {local, Name} or {global, Name}. The others take what gen_server:call does
%%   serve(Rooms, Topic, Fun)     ok; Fun(Request) -> Answer, or `later': see answer
%%   asked(Rooms, Topic)          the requests so far, oldest first
%%   answer(Rooms, Topic, Answer) ok; to the first request that was to be answered later
%%   channel(Rooms, Topic)        the proxy process of the last browser that asked to join
%%   fate(Rooms, Pid)             the state of such a process: here, or {gone, Reason}
-module(rooms).
-behaviour(gen_server).
-export([start/1, serve/3, asked/2, answer/3, channel/2, fate/2]).
-export([init/1, handle_call/3, handle_cast/2, handle_info/2]).

start(Name) ->
    {ok, _} = gen_server:start(Name, ?MODULE, [], []),
    ok.
serve(Rooms, Topic, Fun) -> gen_server:call(Rooms, {serve, Topic, Fun}).
asked(Rooms, Topic) -> gen_server:call(Rooms, {asked, Topic}).
answer(Rooms, Topic, Answer) -> gen_server:call(Rooms, {answer, Topic, Answer}).
channel(Rooms, Topic) -> lists:last([Pid || {join, _, _, #{channel_pid := Pid}} <- asked(Rooms, Topic)]).
fate(Rooms, Pid) -> gen_server:call(Rooms, {fate, Pid}).

init(_) -> {ok, #{funs => #{}, asked => [], later => [], gone => #{}}}.

handle_call({join, Topic, _, #{topic := Topic, channel_pid := Pid}} = Request, From, S) ->
    monitor(process, Pid),
    request(Topic, Request, From, S);
handle_call({handle_in, _, _, #{topic := Topic}} = Request, From, S) -> request(Topic, Request, From, S);
handle_call({serve, Topic, Fun}, _, #{funs := Funs} = S) -> {reply, ok, S#{funs := Funs#{Topic => Fun}}};
handle_call({asked, Topic}, _, #{asked := Asked} = S) -> {reply, lists:reverse([Request || {T, Request} <- Asked, T =:= Topic]), S};
handle_call({answer, Topic, Answer}, _, #{later := Later} = S) ->
    {value, {_, From}, Others} = lists:keytake(Topic, 1, Later),
    gen_server:reply(From, Answer),
    {reply, ok, S#{later := Others}};
handle_call({fate, Pid}, _, #{gone := Gone} = S) -> {reply, case Gone of #{Pid := Reason} -> {gone, Reason}; #{} -> here end, S}.

request(Topic, Request, From, #{funs := Funs, asked := Asked, later := Later} = S) ->
    Now = S#{asked := [{Topic, Request} | Asked]},
    case (maps:get(Topic, Funs, fun usual/1))(Request) of
        later -> {noreply, Now#{later := Later ++ [{Topic, From}]}};
        Answer -> {reply, Answer, Now}
    end.

usual({join, _, _, _}) -> ok;
usual({handle_in, _, Payload, _}) -> {reply, {ok, Payload}}.

handle_cast(_, S) -> {noreply, S}.

handle_info({'DOWN', _, process, Pid, Reason}, #{gone := Gone} = S) -> {noreply, S#{gone := Gone#{Pid => Reason}}}.
