%% @private
%% Lends call sockets to the callers that can't claim one themselves, and takes sockets back from callers that
%% have exited or timed out. The pool keeps this state, and passes each {hermod_lending, message()} to handle/2.
%% hermod_dispatch chooses the socket of each call, and hermod_overdue handles the calls that do not end.
%%
%% A worker's status says which calls it gets:
%%
%%   starting   those of its set-up
%%   serving    all
%%   isolated   those of its block, and those with its handles
%%   draining   those with its handles, and those of processes that are bound to it
%%   retired    the next steps of NIFs that have yielded; it is stopped when it is idle
%%
%% The pool receives {hermod_lending, Worker, event()}.
-module(hermod_lending).
-export([new/1, add/3, set_updating/3, serve/2, isolate/2, drain/2, retire/2, ended/3, refuse/2, finish/1, cancel_all/1, close/1]).
-export([status/2, workers/1, describe/2, waiting/1, handle/2]).
-export_type([lending/0, capacity/0, status/0, message/0, event/0]).
-import(hermod_dispatch, [settle/1]).
-import(hermod_lending_state, [worker/2, route/2, sockets/2, claimed/2, socket/2, handles/2, store/2,
                               set_socket/3, set_status/3, refusal/2, notify/2, drop_steps/2]).

-include("hermod_call_sockets.hrl").
-include("hermod_lending.hrl").

%% How many calls of each class a worker runs at a time.
-type capacity() :: #{hermod_claims:class() => pos_integer()}.

-type status() :: starting | serving | isolated | draining | retired | stopping | {ended, hermod:reason()}.
-type event() :: opened | last_call | idle | cancelled | stuck | recovered | hung | {drain_is_over, Handles :: pos_integer()}.

-type message() ::
    {new_caller, pid()}
  | {{wait, hermod_call_info:call()}, ReplyTo :: reference()}
  | {{yield, hermod_claims:key(), hermod_call_info:call()}, ReplyTo :: reference()} % give a socket back, and wait for the next
  | {{lost, hermod_claims:key()}, ReplyTo :: reference()}           % the answer says why the worker has ended
  | {withdraw, hermod_call_info:call()}                                             % the caller has timed out while it waited
  | {abandon, hermod_claims:key(), timeout | caller}
  | {broken, hermod_claims:key(), hermod_worker:why()}              % the answer is malformed or forbidden
  | {released, hermod_claims:claim()}
  | {free, hermod_claims:key()}
  | {caller_exited, pid(), Reason :: term()}
  | {opened, Owner :: pid(), hermod_claims:loan()}
  | {owner_exited, pid(), Reason :: term()}
  | {stuck, hermod_claims:key()}
  | check.

-type lending() :: #lending{}.

-spec new(hermod_pool:context()) -> lending().
new(#{options := Options = #{size := Size, nif := Nif, is_concurrent := IsConcurrent}, claims := Claims, bindings := Bindings}) ->
    Capacity = case Nif of
        undefined -> #{0 => 1};
        _ -> maps:from_list(lists:zip([0, 1, 2], hermod_nif_protocol:schedulers()))
    end,
    Waiting = hermod_waiting:new(Size, if IsConcurrent -> Capacity; true -> maps:from_keys(maps:keys(Capacity), 1) end),
    #lending{options = Options, capacity = Capacity, claims = Claims, bindings = Bindings, waiting = Waiting,
             sockets = hermod_call_sockets:new(Options, Claims)}.

%% ---- workers

%% Opens the first sockets of a new worker. The event `opened' follows.
-spec add(hermod_route:route(), hermod_listener:listener(), lending()) -> lending().
add(Route, Listener, Lending = #lending{options = #{max_calls := MaxCalls, is_concurrent := IsConcurrent}}) ->
    settle(store(#worker{route = Route, listener = Listener, calls_left = MaxCalls, is_concurrent = IsConcurrent}, Lending)).

-spec set_updating(pos_integer(), boolean(), lending()) -> lending().
set_updating(Number, IsUpdating, Lending) -> settle(store((worker(Number, Lending))#worker{is_updating = IsUpdating}, Lending)).

-spec serve(pos_integer(), lending()) -> lending().
serve(Number, Lending) -> change(Number, [starting], serving, Lending).

-spec isolate(pos_integer(), lending()) -> lending().
isolate(Number, Lending) ->
    change(Number, [starting], isolated, store((worker(Number, Lending))#worker{calls_left = infinity, why_stop = finished}, Lending)).

-spec drain(pos_integer(), lending()) -> lending().
drain(Number, Lending) -> change(Number, [serving], draining, Lending).

-spec retire(pos_integer(), lending()) -> lending().
retire(Number, Lending) -> change(Number, [starting, serving, isolated, draining], retired, Lending).

change(Number, From, To, Lending) ->
    case lists:member(status(Number, Lending), From) of
        true -> settle(set_status(Number, To, Lending));
        false -> Lending
    end.

%% The shutdown wakes each caller, even if a descendant of the worker has inherited the other end of its socket.
-spec ended(pos_integer(), hermod:reason(), lending()) -> lending().
ended(Number, Reason, Lending) ->
    _ = [socket:shutdown(Socket, read_write) || #socket{loan = #{socket := Socket}} <- sockets(Number, Lending)],
    change(Number, [starting, serving, isolated, draining, retired, stopping], {ended, Reason}, Lending).

%% Fails the calls that wait for any worker, now and from now on. `keep' ends that.
-spec refuse(hermod:reason() | keep, lending()) -> lending().
refuse(Reason, Lending) ->
    Refusing = Lending#lending{refusal = Reason},
    settle(lists:foldl(fun hermod_lending_state:review_queue/2, Refusing, [any | workers(Lending)])).

%% The child is stopping. Each worker stops as soon as no caller waits for it.
-spec finish(lending()) -> lending().
finish(Lending) ->
    lists:foldl(fun retire/2, refuse(busy, Lending#lending{is_finishing = true}), workers(Lending)).

%% Fails the running calls, and then asks their functions to return.
-spec cancel_all(lending()) -> lending().
cancel_all(Lending = #lending{workers = Workers, claims = Claims}) ->
    Running = [{route(Number, Lending), Id} || #{worker := Number, call := #{id := Id}} <- hermod_claims:all(Claims),
                                               is_map_key(Number, Workers)],
    Ended = lists:foldl(fun(Number, L) -> ended(Number, stopped, L) end, Lending, workers(Lending)),
    lists:foreach(fun({#{worker := Pid}, Id}) -> hermod_worker:interrupt(Pid, Id) end, Running),
    Ended.

-spec close(lending()) -> ok.
close(#lending{sockets = Sockets}) -> hermod_call_sockets:close_all(Sockets).

-spec status(pos_integer(), lending()) -> status().
status(Number, Lending) -> hermod_lending_state:status(Number, Lending).

%% A worker that has ended is among these until its callers have given their sockets back.
-spec workers(lending()) -> [pos_integer()].
workers(Lending) -> hermod_lending_state:workers(Lending).

%% `calls' does not count the running call of a worker with one socket.
-spec describe(pos_integer() | undefined, lending()) ->
          #{calls := non_neg_integer(), handles := non_neg_integer(), ready := boolean(), busy := boolean()}.
describe(Number, Lending = #lending{workers = Workers}) ->
    case Workers of
        #{Number := #worker{route = Route, status = Status, is_concurrent = IsConcurrent}} when Status =/= starting ->
            IsBusy = claimed(Number, Lending) =/= [],
            Running = if IsBusy, not IsConcurrent -> 1; true -> 0 end,
            #{calls => max(0, hermod_route:calls(Route) - Running), busy => IsBusy, handles => handles(Number, Lending),
              ready => lists:member(Status, [serving, isolated, draining, retired])};
        #{} ->
            #{calls => 0, handles => 0, ready => false, busy => false}
    end.

-spec waiting(lending()) -> non_neg_integer().
waiting(#lending{waiting = Waiting}) -> hermod_waiting:count(Waiting).

%% ---- messages

-spec handle(message(), lending()) -> lending().
handle({{wait, Call = #{worker := Number, class := Class}}, Alias}, Lending = #lending{waiting = Waiting}) ->
    case {refusal(Call, Lending), map_get(is_setup, Call) orelse hermod_waiting:count({Number, Class}, Waiting) =:= 0} of
        {keep, _} when map_get(is_nested, Call) ->
            hermod_overdue:end_deadlock(settle(Lending#lending{waiting = hermod_waiting:add(Call, Alias, Waiting)}));
        {keep, true} -> settle(Lending#lending{waiting = hermod_waiting:add(Call, Alias, Waiting)});
        {keep, false} -> Lending#lending{waiting = hermod_waiting:add(Call, Alias, Waiting)};
        {Reason, _} -> Alias ! {Alias, {error, Reason}}, Lending
    end;
handle({released, Claim = #{key := Key}}, Lending) ->
    handle({free, Key}, note_duration(Claim, Lending));
handle({free, Key}, Lending) ->
    hermod_dispatch:reuse(Key, Lending);
handle({{yield, Key, Call}, Alias}, Lending = #lending{claims = Claims}) ->
    Queued = handle({{wait, Call}, Alias}, Lending),
    _ = hermod_claims:take(Key, Claims),
    handle({free, Key}, Queued);
handle({new_caller, Pid}, Lending) ->
    erlang:monitor(process, Pid, [{tag, caller_exited}]),
    Lending;
handle({caller_exited, Pid, Reason}, Lending = #lending{claims = Claims, bindings = Bindings}) ->
    hermod_claims:forget_caller(Pid, Claims),
    hermod_bindings:forget(Pid, Bindings),
    Left = leave_queue(Pid, Lending),
    Held = [Claim || Claim = #{call := #{caller := Caller}} <- hermod_claims:all(Claims), Caller =:= Pid],
    Why = case Reason of {hermod_stream, timeout} -> timeout; _ -> caller end,
    lists:foldl(fun(Claim, L) -> hermod_overdue:abandon(Claim, Why, L) end, Left, Held);
handle({withdraw, Call = #{caller := Pid}}, Lending = #lending{claims = Claims}) ->
    case [socket(Key, Lending) || #{key := Key, call := C} <- hermod_claims:all(Claims), C =:= Call] of
        [#socket{status = open, loan = #{key := Key}}] -> % the socket came too late, and is unused
            _ = hermod_claims:take(Key, Claims),
            drop_steps(Call, Lending),
            settle(Lending);
        _ ->
            leave_queue(Pid, Lending)
    end;
handle({abandon, Key, Why}, Lending = #lending{claims = Claims}) ->
    case hermod_claims:find(Key, Claims) of
        [] -> Lending;
        [Claim] -> hermod_overdue:abandon(Claim, Why, Lending)
    end;
handle({broken, Key, Why}, Lending) ->
    case socket(Key, Lending) of
        #socket{status = open, loan = #{route := #{worker := Pid}}} -> hermod_worker:kill(Pid, Why);
        _ -> ok % the socket was taken from a suspended caller, which has then read only a part of the answer
    end,
    Lending;
handle({{lost, Key}, Alias}, Lending) ->
    case socket(Key, Lending) of
        Socket = #socket{status = open, loan = #{route := Route = #{worker := Pid}}} ->
            hermod_route:set_unusable(Route),
            hermod_worker:disconnected(Pid),
            settle(set_socket(Socket, {lost, Alias}, Lending));
        _ -> % the socket was taken from its caller
            Alias ! {Alias, {error, disconnected}},
            Lending
    end;
handle({opened, Owner, Loan}, Lending = #lending{sockets = Sockets}) ->
    case hermod_call_sockets:take(Owner, Sockets) of
        {Socket, Ended, Rest} ->
            Opened = set_socket(Socket#socket{loan = Loan}, open, Lending#lending{sockets = Rest}),
            note_opened(Socket, Opened),
            settle(lists:foldl(fun note_duration/2, Opened, Ended));
        error ->
            Lending
    end;
handle({owner_exited, Owner, Reason}, Lending = #lending{sockets = Sockets}) ->
    case hermod_call_sockets:take(Owner, Sockets) of
        {_, _, Rest} when Reason =:= normal ->
            settle(Lending#lending{sockets = Rest});
        {#socket{worker = Number}, _, Rest} -> % nobody knows what the socket's thread is doing
            hermod_worker:kill(map_get(worker, route(Number, Lending)), disconnected),
            settle(Lending#lending{sockets = Rest});
        error ->
            Lending
    end;
handle({stuck, Key}, Lending) ->
    hermod_overdue:note_stuck(Key, Lending);
handle(check, Lending) ->
    hermod_overdue:check(Lending).

note_duration(#{worker := Number, call := Call, since_us := Since}, Lending = #lending{workers = Workers, waiting = Waiting})
        when is_map_key(Number, Workers) ->
    Lending#lending{waiting = hermod_waiting:note_duration(Call, erlang:monotonic_time(microsecond) - Since, Waiting)};
note_duration(_, Lending) ->
    Lending.

note_opened(#socket{status = opening, worker = Number}, Lending) ->
    case {status(Number, Lending), lists:keymember(opening, #socket.status, sockets(Number, Lending))} of
        {starting, false} -> notify(opened, Number);
        _ -> ok
    end;
note_opened(#socket{worker = Number}, Lending) ->
    hermod_worker:recovered(map_get(worker, route(Number, Lending))),
    notify(recovered, Number).

leave_queue(Pid, Lending = #lending{waiting = Waiting}) ->
    case hermod_waiting:remove(Pid, Waiting) of
        {none, _} ->
            Lending;
        {Call = #{worker := Number, class := Class}, Left} ->
            drop_steps(Call, Lending),
            case hermod_waiting:count({Number, Class}, Left) of
                0 -> settle(Lending#lending{waiting = Left});
                _ -> Lending#lending{waiting = Left}
            end
    end.
