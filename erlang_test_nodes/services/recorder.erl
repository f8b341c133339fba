%% Subscribers that record what they receive. A message is {Topic, Number, Padding}.
%% The exported functions run in the suite's node, and reach a peer without using distribution.
-module(recorder).
-include("conformance.hrl").
-export([start/2, stop_all/1, await/3, delivered/1, totals/1]).
-export_type([event/0]).

-type event() :: {message, Topic :: term(), Number :: pos_integer()}
               | {dropped, Topic :: term(), Count :: pos_integer()}
               | {reply, Tag :: term(), Reply :: term()}.

-spec start(Peer :: map(), pos_integer()) -> [pid()].
start(Peer, Count) ->
    Record = fun() -> put(?MODULE, true), record([]) end,
    ?ON(Peer, [spawn(Record) || _ <- lists:seq(1, Count)]).

-spec stop_all(Peer :: map()) -> ok.
stop_all(Peer) ->
    IsRecorder = fun(Pid) -> process_info(Pid, dictionary) =:= {dictionary, [{?MODULE, true}]} end,
    ?ON(Peer, [exit(Pid, kill) || Pid <- processes(), IsRecorder(Pid)]),
    ok.

%% Returns the events of each recorder, once IsComplete returns true for them.
%% A failure shows what else IsComplete has returned.
-spec await(Peer :: map(), [pid()], fun(([event()]) -> term())) -> [[event()]].
await(Peer, Pids, IsComplete) ->
    ?ON(Peer, [target:wait(fun() -> poll(Pid, IsComplete) end) || Pid <- Pids]).

-spec delivered([event()]) -> [pos_integer()].
delivered(Events) -> [Number || {message, _, Number} <- Events].

%% How many messages of each topic were delivered or reported as dropped.
-spec totals([event()]) -> #{term() => pos_integer()}.
totals(Events) ->
    Add = fun(Topic, Count, Totals) -> Totals#{Topic => maps:get(Topic, Totals, 0) + Count} end,
    lists:foldl(fun({message, Topic, _}, Totals) -> Add(Topic, 1, Totals);
                   ({dropped, Topic, Count}, Totals) -> Add(Topic, Count, Totals);
                   ({reply, _, _}, Totals) -> Totals
                end, #{}, Events).

-spec poll(pid(), fun(([event()]) -> term())) -> {true, [event()]} | {incomplete, pid(), term()}.
poll(Pid, IsComplete) ->
    Events = gen_server:call(Pid, events, ?PATIENCE),
    case IsComplete(Events) of
        true -> {true, Events};
        Other -> {incomplete, Pid, Other}
    end.

-spec record([event()]) -> no_return().
record(Events) ->
    receive
        {'$gen_call', From, events} ->
            gen_server:reply(From, lists:reverse(Events)),
            record(Events);
        Message ->
            record(lists:reverse(events(Message), Events))
    end.

%% Any other message crashes the recorder, and so fails the case.
-spec events(term()) -> [event()].
events({pubsub_dropped, Topic, Count}) when Count > 0 -> [{dropped, Topic, Count}];
events({Topic, Number, <<_/binary>>}) -> [{message, Topic, Number}];
events({Topic, {Topic, _, _} = Tagged}) -> events(Tagged);
events({{reply, Tag}, Reply}) -> [{reply, Tag, Reply}];
events(#{event := <<"presence_diff">>, payload := #{joins := Joins}}) ->
    lists:merge([events(Message) || #{metas := [#{message := Message}]} <- maps:values(Joins)]).
