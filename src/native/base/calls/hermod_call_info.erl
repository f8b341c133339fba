%% @private
%% What the pool knows of a call. The arguments stay with the caller.
-module(hermod_call_info).
-export([new/4, resumed/3, sort/1]).
-export_type([call/0]).

-type call() :: #{
    position := integer(),           % its place in the order of arrival
    id := pos_integer(),
    caller := pid(),
    owner := pid() | undefined,      % the process that waits for the result, or reads the stream
    is_nested := boolean(),          % a callback makes this call
    function := atom(),
    kind := call | stream | resumed, % `resumed' is a NIF that has yielded
    worker := pos_integer() | any,   % the number of the worker that owns the call's handles
    is_setup := boolean(),           % calls of a set-up come first, and count towards no limit
    is_tentative => true,            % its caller may decline the worker that it gets
    watch => hermod_stream_watch:watch(), % only of a stream
    other_workers => non_neg_integer(),   % of other nodes, which also serve the waiting calls
    origin => #{name => atom(), request_id => term()}, % describes an owner on another node
    awaits => fun(() -> [pid()]),         % the callers for which such an owner waits
    class := hermod_claims:class(),
    timeout := timeout(),
    deadline := hermod_deadline:deadline()
}.

%% Returns an ordinary call of the calling process, for any worker.
-spec new(atom(), timeout(), hermod_deadline:deadline(), IsSetup :: boolean()) -> call().
new(Function, Timeout, Deadline, IsSetup) ->
    Id = erlang:unique_integer([positive, monotonic]),
    #{position => position(IsSetup, Id), id => Id, caller => self(), owner => self(),
      is_nested => false, function => Function, kind => call, worker => any, is_setup => IsSetup,
      class => 0, timeout => Timeout, deadline => Deadline}.

%% Returns the next step of a NIF that has yielded. It goes to the end of the queue, where an
%% infinite timeout keeps it from getting `busy'. Its deadline still applies.
-spec resumed(call(), Worker :: pos_integer(), hermod_claims:class()) -> call().
resumed(Call = #{is_setup := IsSetup}, Worker, Class) ->
    Position = position(IsSetup, erlang:unique_integer([positive, monotonic])),
    Call#{kind := resumed, worker := Worker, class := Class, timeout := infinity,
          position := Position}.

%% Sorts calls by position, the oldest first.
-spec sort([call()]) -> [call()].
sort(Calls) -> lists:sort(fun(#{position := A}, #{position := B}) -> A =< B end, Calls).

position(_IsSetup = true, Serial) -> Serial - (1 bsl 58);
position(false, Serial) -> Serial.
