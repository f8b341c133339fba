%% @private
%% The callers that wait for a call socket. The pool keeps this state.
%%
%% Each class of calls has a queue for the calls that any worker can run, and one for each worker's handles.
%% hermod_queue decides which calls get `busy', and this module tells their callers.
%% A queue is marked in hermod_claims while it has calls, so that no new call overtakes them.
-module(hermod_waiting).
-export([new/3, count/1, count/2, calls/1, oldest/2, add/3, remove/2, take/2, note_duration/4, refuse/3, forget_worker/2]).
-export_type([waiting/0, target/0]).
-compile({inline, [target/1, queue/2, store/3, forget/2, older/2]}). % each waiting call runs these

-type target() :: hermod_claims:queue().

-record(waiting, {
    size :: pos_integer(),
    capacity :: hermod_roster:capacity(),
    claims :: hermod_claims:claims(),
    queues = #{} :: #{target() => hermod_queue:queue()},
    callers = #{} :: #{pid() => hermod_call_info:call()}
}).
-opaque waiting() :: #waiting{}.

-spec new(Workers :: pos_integer(), hermod_roster:capacity(), hermod_claims:claims()) -> waiting().
new(Size, Capacity, Claims) -> #waiting{size = Size, capacity = Capacity, claims = Claims}.

-spec count(waiting()) -> non_neg_integer().
count(#waiting{callers = Callers}) -> map_size(Callers).

-spec count(target(), waiting()) -> non_neg_integer().
count(Target, #waiting{queues = Queues}) ->
    case Queues of
        #{Target := Queue} -> hermod_queue:size(Queue);
        #{} -> 0
    end.

-spec calls(waiting()) -> [hermod_call_info:call()].
calls(#waiting{callers = Callers}) -> maps:values(Callers).

%% Returns the oldest call in these queues.
-spec oldest([target()], waiting()) -> hermod_call_info:call() | none.
oldest(Targets, #waiting{queues = Queues}) -> oldest(Targets, Queues, none).

oldest([Target | Targets], Queues, Best) when is_map_key(Target, Queues) ->
    oldest(Targets, Queues, older(hermod_queue:oldest(map_get(Target, Queues)), Best));
oldest([_ | Targets], Queues, Best) ->
    oldest(Targets, Queues, Best);
oldest([], _, Best) ->
    Best.

older(Call, none) -> Call;
older(Call = #{position := Own}, #{position := Other}) when Own < Other -> Call;
older(_, Best) -> Best.

-spec add(hermod_call_info:call(), ReplyTo :: reference(), waiting()) -> waiting().
add(Call = #{caller := Caller}, Alias, Waiting = #waiting{callers = Callers}) ->
    Queue = queue(target(Call), Waiting),
    case hermod_queue:has_time(Call, Queue) of
        true -> grown(target(Call), hermod_queue:add({Call, Alias}, Queue), Waiting#waiting{callers = Callers#{Caller => Call}});
        false -> fail({Call, Alias}, busy, Waiting)
    end.

%% Removes the call of a process that waits no longer.
-spec remove(pid(), waiting()) -> {hermod_call_info:call() | none, waiting()}.
remove(Caller, Waiting = #waiting{callers = Callers}) ->
    case Callers of
        #{Caller := Call} ->
            {_, Queue} = hermod_queue:remove(map_get(position, Call), queue(target(Call), Waiting)),
            {Call, shrunk(target(Call), Queue, forget(Call, Waiting))};
        #{} ->
            {none, Waiting}
    end.

%% Takes the call that oldest/2 has returned.
-spec take(hermod_call_info:call(), waiting()) ->
          {{ok, ReplyTo :: reference()} | too_late, waiting()}.
take(Call, Waiting) ->
    {Verdict, Entry = {_, Alias}, Queue} = hermod_queue:take(queue(target(Call), Waiting)),
    case Verdict =:= ok andalso is_process_alive(map_get(caller, Call)) of
        true -> {{ok, Alias}, shrunk(target(Call), Queue, forget(Call, Waiting))};
        false -> {too_late, fail(Entry, busy, shrunk(target(Call), Queue, Waiting))}
    end.

-spec note_duration(target(), Function :: atom(), Us :: integer(), waiting()) -> waiting().
note_duration(Target, Function, Us, Waiting) ->
    case hermod_queue:finished(Function, Us, queue(Target, Waiting)) of
        {[], Queue} ->
            store(Target, Queue, Waiting);
        {TooLate, Queue} ->
            Fail = fun(Entry, Before) -> fail(Entry, busy, Before) end,
            lists:foldl(Fail, shrunk(Target, Queue, Waiting), TooLate)
    end.

%% Fails each call for this worker for which the fun returns a reason.
-spec refuse(Worker :: pos_integer() | any,
             fun((hermod_call_info:call()) -> hermod:reason() | keep), waiting()) -> waiting().
refuse(Worker, Judge, Waiting = #waiting{queues = Queues}) ->
    Entries = [Entry || {{Target, _}, Queue} <- maps:to_list(Queues), Target =:= Worker, Entry <- hermod_queue:to_list(Queue)],
    lists:foldl(fun(Entry = {Call, _}, W) ->
        case Judge(Call) of
            keep -> W;
            Reason -> fail(Entry, Reason, element(2, remove(map_get(caller, Call), W)))
        end
    end, Waiting, Entries).

%% Drops the empty queues of a worker that is gone.
-spec forget_worker(pos_integer(), waiting()) -> waiting().
forget_worker(Worker, Waiting = #waiting{queues = Queues}) ->
    Waiting#waiting{queues = maps:filter(fun({Target, _}, _) -> Target =/= Worker end, Queues)}.

target(#{worker := Worker, class := Class}) -> {Worker, Class}.

queue({Worker, Class}, #waiting{queues = Queues, size = Size, capacity = Capacity}) ->
    case Queues of
        #{{Worker, Class} := Queue} -> Queue;
        #{} when Worker =:= any -> hermod_queue:new(Size * map_get(Class, Capacity));
        #{} -> hermod_queue:new(map_get(Class, Capacity))
    end.

grown(Target, Queue, Waiting = #waiting{claims = Claims}) ->
    _ = hermod_queue:size(Queue) =:= 1 andalso hermod_claims:mark(Target, Claims),
    store(Target, Queue, Waiting).

shrunk(Target, Queue, Waiting = #waiting{claims = Claims}) ->
    _ = hermod_queue:size(Queue) =:= 0 andalso hermod_claims:unmark(Target, Claims),
    store(Target, Queue, Waiting).

store(Target, Queue, Waiting = #waiting{queues = Queues}) ->
    Waiting#waiting{queues = Queues#{Target => Queue}}.

forget(#{caller := Caller}, Waiting = #waiting{callers = Callers}) ->
    Waiting#waiting{callers = maps:remove(Caller, Callers)}.

fail({Call, Alias}, Reason, Waiting) ->
    Alias ! {Alias, {error, Reason}},
    forget(Call, Waiting).
