%% @private
%% Delays the error of a call until its caller can safely act on it, for at most a second.
%% The pool closes the gate for two causes:
%%
%%   dependents   Their supervisors have not yet been asked to stop them. If they crashed on the
%%                error now, they would use up max_restarts.
%%   a worker     Its handles are stale, but it has not exited yet. A caller that opened its
%%                database again would find the file locked.
%%
%% A third cause delays only a start's call that has waited through a loss (hermod_restart):
%%
%%   stops        The requests to stop the dependents are not yet in their supervisors' mailboxes.
-module(hermod_gate).
-export([pass/4, await_stops/1]).
-export([new/0, close/2, open/2, handle/2]).
-export_type([gate/0, event/0]).

-type cause() :: dependents | stops | Worker :: pos_integer().
-type event() :: {{hermod:reason() | killed, Worker :: pos_integer() | any}, ReplyTo :: reference()}
               | {stops, ReplyTo :: reference()}
               | {expired, cause(), reference()}.

-record(gate, {
    causes = #{} :: #{cause() => reference()},
    held = [] :: [{WaitsFor :: [cause() | any], ReplyTo :: reference()}]
}).
-opaque gate() :: #gate{}.

-define(MAX_MS, 1000). % a supervisor or a worker may itself be waiting for the failed caller

%% ---- for callers

%% `killed' is a timeout that kills its worker. That reason and `busy' come when the call's time is
%% over, so they wait beyond it.
-spec pass(hermod:reason() | killed, Worker :: pos_integer() | any, hermod_deadline:deadline(),
           hermod_children:child()) -> ok.
pass(Reason, Worker, Deadline, #{pool := Pool, loss := Loss}) ->
    _ = [await_stop(Waiter) || Reason =:= stale_handle orelse Reason =:= restarting,
                               Waiter <- hermod_loss:take_waiter(self(), Loss)],
    case is_delayed(Reason, Loss) andalso hermod_children:find(Pool) =/= undefined of
        true ->
            Limit = if Reason =:= killed; Reason =:= busy -> infinity; true -> Deadline end,
            Alias = hermod_children:request(Pool, ?MODULE, {Reason, Worker}),
            _ = hermod_children:await(Alias, min(Limit, hermod_deadline:new(?MAX_MS))),
            ok;
        false ->
            ok
    end.

-spec await_stops(hermod_children:child()) -> ok.
await_stops(#{pool := Pool}) ->
    Alias = hermod_children:request(Pool, ?MODULE, stops),
    _ = hermod_children:await(Alias, hermod_deadline:new(?MAX_MS)),
    ok.

%% A dependent that could report its timeout must not go on to fail its queued requests.
-spec await_stop(Waiter :: pid()) -> ok.
await_stop(Waiter) ->
    exit(Waiter, kill),
    timer:sleep(?MAX_MS).

is_delayed(stale_handle, _) -> true;
is_delayed(restarting, _) -> true;
is_delayed(_, none) -> false;
is_delayed(Reason, _) -> not (Reason =:= timeout orelse Reason =:= reentrant orelse is_starter()).

%% A supervisor that calls from a start_link function has to answer before the gate can open.
is_starter() ->
    case get('$initial_call') of
        {supervisor, _, _} -> true;
        _ -> false
    end.

%% ---- for the pool, which passes each {hermod_gate, event()} to handle/2

-spec new() -> gate().
new() -> #gate{}.

-spec close(cause(), gate()) -> gate().
close(Cause, Gate = #gate{causes = Causes}) ->
    Ref = make_ref(),
    erlang:send_after(?MAX_MS, self(), {?MODULE, {expired, Cause, Ref}}),
    Gate#gate{causes = Causes#{Cause => Ref}}.

-spec open(cause(), gate()) -> gate().
open(Cause, #gate{causes = Causes, held = Held}) ->
    lists:foldr(fun admit/2, #gate{causes = maps:remove(Cause, Causes)}, Held).

-spec handle(event(), gate()) -> gate().
handle({{_, Worker}, Alias}, Gate) ->
    admit({[dependents, Worker], Alias}, Gate);
handle({stops, Alias}, Gate) ->
    admit({[stops], Alias}, Gate);
handle({expired, Cause, Ref}, Gate = #gate{causes = Causes}) ->
    case Causes of
        #{Cause := Ref} -> open(Cause, Gate);
        #{} -> Gate
    end.

admit({WaitsFor, Alias} = Caller, Gate = #gate{causes = Causes, held = Held}) ->
    case lists:any(fun(Cause) -> is_map_key(Cause, Causes) end, WaitsFor) of
        true ->
            Gate#gate{held = [Caller | Held]};
        false ->
            Alias ! {Alias, open},
            Gate
    end.
