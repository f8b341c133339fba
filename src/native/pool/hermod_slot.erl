%% @private
%% Decides when the worker of one slot is replaced. handle/2 is a pure function, and the pool carries out its effects.
%%
%% A pool has `size' slots. A slot has at most one current worker, which takes calls, and one next worker. Workers
%% that the slot has retired finish their calls.
-module(hermod_slot).
-export([new/0, handle/2, worker/1, is_starting/1]).
-export_type([slot/0, event/0, effect/0, role/0]).

-type worker() :: pos_integer().
%% A standby is needed only while the current worker is stuck.
-type role() :: successor | standby.

-type event() ::
    fill                          % the slot is new, or its pause is over
  | restart
  | {started, role(), worker()}   % the answer to the effect `start'
  | {ready, worker()}
  | {outdated, worker()}          % it has to stop before the next one starts
  | {last_call, worker()}         % it runs the last call that max_calls allows
  | {idle, worker()}              % it takes no more calls, and has finished its last one
  | {cancelled, worker()}         % its call was cancelled
  | {stuck, worker()}             % that call does not return, and other calls are waiting
  | {recovered, worker()}         % that call has returned
  | {exited, worker(), IsBadStart :: boolean(), NowMs :: integer()}.

-type effect() ::
    {start, role()}
  | {serve, worker()}             % give it calls, and the names of its servers
  | {retire, worker()}            % give it no more calls, and stop it when it is idle
  | {end_grace, worker()}
  | pause                         % send `fill' in a second
  | start_failed                  % the slot is left without a worker
  | {restart_failed, worker()}.

-record(slot, {
    current :: worker() | undefined,
    is_in_last_call = false :: boolean(),
    next :: {worker(), role() | waiting} | undefined,
    cancelled = [] :: [worker()],
    bad_starts = [] :: [Ms :: integer()]
}).
-opaque slot() :: #slot{}.

%% If BAD_STARTS workers exit within BAD_STARTS_MS before they get a call, the slot pauses.
-define(BAD_STARTS, 5).
-define(BAD_STARTS_MS, 10000).

-spec new() -> slot().
new() -> #slot{}.

%% Returns the current worker, or else the one that is starting.
-spec worker(slot()) -> worker() | undefined.
worker(#slot{current = undefined, next = {Next, _}}) -> Next;
worker(#slot{current = Current}) -> Current.

-spec is_starting(slot()) -> boolean().
is_starting(#slot{next = {_, Role}}) -> Role =/= waiting;
is_starting(_) -> false.

-spec handle(event(), slot()) -> {slot(), [effect()]}.
handle(fill, Slot = #slot{current = undefined, next = undefined}) ->
    {Slot, [{start, successor}]};
handle(restart, Slot = #slot{next = {Next, _}}) -> % it may already have loaded the old file
    {Slot#slot{next = undefined}, [{retire, Next}, {start, successor}]};
handle(restart, Slot) ->
    {Slot, [{start, successor}]};
handle({started, Role, Worker}, Slot) ->
    {Slot#slot{next = {Worker, Role}}, []};
handle({ready, Next}, Slot = #slot{next = {Next, _}, current = Current, cancelled = Cancelled}) ->
    case Slot#slot.is_in_last_call andalso not lists:member(Current, Cancelled) of
        true -> {Slot#slot{next = {Next, waiting}}, []}; % a slot runs one call at a time
        false -> take_over(Slot)
    end;
handle({outdated, Current}, Slot = #slot{current = Current}) ->
    {Slot, [{retire, Current}]};
handle({outdated, Next}, Slot = #slot{next = {Next, _}}) ->
    handle(restart, Slot);
handle({last_call, Current}, Slot = #slot{current = Current, next = Next}) ->
    {Slot#slot{is_in_last_call = true}, [{start, successor} || Next =:= undefined]};
handle({Event, Current}, Slot = #slot{current = Current, next = {_, waiting}}) when Event =:= idle; Event =:= stuck ->
    take_over(Slot);
handle({idle, Current}, Slot = #slot{current = Current}) ->
    {Slot#slot{is_in_last_call = false}, []};
handle({cancelled, Worker}, Slot = #slot{cancelled = Cancelled}) ->
    {Slot#slot{cancelled = [Worker | Cancelled]}, []};
handle({stuck, Current}, Slot = #slot{current = Current, next = undefined}) ->
    {Slot, [{start, standby}]};
handle({recovered, Current}, Slot = #slot{current = Current, next = {Next, standby}, cancelled = Cancelled}) ->
    {Slot#slot{next = undefined, cancelled = Cancelled -- [Current]}, [{retire, Next}]};
handle({recovered, Worker}, Slot = #slot{cancelled = Cancelled}) ->
    {Slot#slot{cancelled = Cancelled -- [Worker]}, []};
handle({exited, Worker, IsBadStart, NowMs}, Slot = #slot{cancelled = Cancelled}) ->
    exited(Worker, IsBadStart, NowMs, Slot#slot{cancelled = Cancelled -- [Worker]});
handle(_, Slot) -> % the event is about a retired worker
    {Slot, []}.

%% A slot keeps at most one retired worker with a cancelled call. Otherwise a series of hanging calls would
%% fill the machine with workers.
take_over(Slot = #slot{current = Old, next = {Next, _}, cancelled = Cancelled}) ->
    Effects = case {Old, lists:member(Old, Cancelled)} of
        {undefined, _} -> [];
        {_, false} -> [{retire, Old}];
        {_, true} -> [{retire, Old} | [{end_grace, Worker} || Worker <- Cancelled -- [Old]]]
    end,
    {Slot#slot{current = Next, next = undefined, is_in_last_call = false}, Effects ++ [{serve, Next}]}.

exited(Current, IsBadStart, NowMs, Slot = #slot{current = Current, next = Next}) ->
    Empty = Slot#slot{current = undefined, is_in_last_call = false},
    case Next of
        undefined -> start_again(IsBadStart, NowMs, Empty);
        {_, waiting} -> take_over(Empty);
        _ -> {Empty, []}
    end;
exited(Next, IsBadStart, NowMs, Slot = #slot{next = {Next, _}, current = undefined}) ->
    {Slot1, Effects} = start_again(IsBadStart, NowMs, Slot#slot{next = undefined}),
    {Slot1, [start_failed | Effects]};
exited(Next, _, _, Slot = #slot{next = {Next, Role}}) ->
    {Slot#slot{next = undefined}, [{restart_failed, Next} || Role =:= successor]};
exited(_, _, _, Slot) ->
    {Slot, []}.

start_again(false, _, Slot) ->
    {Slot, [{start, successor}]};
start_again(true, NowMs, Slot = #slot{bad_starts = Before}) ->
    Times = [NowMs | [At || At <- Before, At > NowMs - ?BAD_STARTS_MS]],
    {Slot#slot{bad_starts = Times}, [if length(Times) >= ?BAD_STARTS -> pause; true -> {start, successor} end]}.
