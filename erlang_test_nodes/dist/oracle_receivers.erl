%% The receivers of a scenario. All functions run on their node.
-module(oracle_receivers).
-include("conformance.hrl").
-export([start/2, await/1, records/1]).

%% Each receiver runs Join(Index), which returns the call that it makes if the scenario has calls.
start(#{crowd := Crowd} = Load, Join) ->
    persistent_term:put(?MODULE, counters:new(1, [])),
    oracle_workload:is_intact(Load, {1, 2, []}), % makes the data once, before the crowd needs it
    Start = fun(Index) -> spawn(fun() -> loop(Load, Join(Index), 0, []) end) end,
    Pids = lists:map(Start, lists:seq(1, Crowd)),
    records(Pids),
    Pids.

%% Returns `ok' when all copies have arrived, or `timeout' when none has for a long time.
await(#{copies := Copies} = Load) ->
    Before = arrived(),
    try Before < Copies andalso target:wait(fun() -> arrived() > Before end) of
        true -> await(Load);
        false -> ok
    catch
        error:{never_became_true, _} -> timeout
    end.

arrived() -> counters:get(persistent_term:get(?MODULE), 1).

%% Returns #{Sender => Numbers} for each receiver. Any other message is under the key `unexpected'.
records(Pids) -> [gen_server:call(Pid, record, ?PATIENCE) || Pid <- Pids].

loop(Load, Call, Count, Seen) ->
    receive
        {'$gen_call', From, record} ->
            Key = fun({Sender, _}) -> Sender end,
            Value = fun({_, Number}) -> Number end,
            gen_server:reply(From, maps:groups_from_list(Key, Value, lists:reverse(Seen))),
            loop(Load, Call, Count, Seen);
        Message ->
            [call(Load, Call) || is_time_to_call(Load, Count)],
            counters:add(persistent_term:get(?MODULE), 1, accounts_for(Message)),
            loop(Load, Call, Count + 1, [entry(Load, Message) | Seen])
    end.

%% Nobody needs to wait for messages that are reported as lost.
accounts_for({pubsub_dropped, _, Count}) -> Count;
accounts_for(_) -> 1.

entry(Load, {Sender, Number, _} = Message) when is_integer(Sender) ->
    case oracle_workload:is_intact(Load, Message) of
        true -> {Sender, Number};
        false -> {unexpected, {damaged, Sender, Number}}
    end;
entry(_, Message) ->
    {unexpected, Message}.

%% Once early in the traffic, and once in its second half.
is_time_to_call(#{makes_calls := MakesCalls, each := Each}, Count) ->
    MakesCalls andalso Count rem Each =:= Each div 8.

%% A stopping node need not answer.
call(#{event := stop}, Call) -> catch Call();
call(_, Call) -> Call().
