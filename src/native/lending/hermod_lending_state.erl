%% @private
%% Reads and changes the workers and sockets in the state of hermod_lending.
-module(hermod_lending_state).
-export([worker/2, workers/1, status/2, route/2, sockets/2, claimed/2, socket/2, handles/2, now_ms/0, store/2,
         set_socket/3, set_status/3, review_queue/2, refusal/2, notify/2, drop_steps/2]).

-include("hermod_call_sockets.hrl").
-include("hermod_lending.hrl").

-spec status(pos_integer(), #lending{}) -> hermod_lending:status().
status(Number, #lending{workers = Workers}) ->
    case Workers of
        #{Number := #worker{status = Status}} -> Status;
        #{} -> {ended, stale_handle}
    end.

-spec workers(#lending{}) -> [pos_integer()].
workers(#lending{workers = Workers}) -> maps:keys(Workers).

-spec worker(pos_integer(), #lending{}) -> #worker{}.
worker(Number, #lending{workers = Workers}) -> map_get(Number, Workers).

-spec route(pos_integer(), #lending{}) -> hermod_route:route().
route(Number, Lending) -> (worker(Number, Lending))#worker.route.

-spec sockets(pos_integer() | all, #lending{}) -> [#socket{}].
sockets(Number, #lending{sockets = Sockets}) -> hermod_call_sockets:of_worker(Number, Sockets).

-spec claimed(pos_integer(), #lending{}) -> [#socket{}].
claimed(Number, #lending{sockets = Sockets}) -> hermod_call_sockets:claimed(Number, Sockets).

-spec socket(hermod_claims:key(), #lending{}) -> #socket{} | undefined.
socket(Key, #lending{sockets = Sockets}) -> hermod_call_sockets:find(Key, Sockets).

-spec handles(pos_integer(), #lending{}) -> non_neg_integer().
handles(Number, Lending) -> hermod_handles:count(map_get(handles, route(Number, Lending))).

-spec now_ms() -> integer().
now_ms() -> erlang:monotonic_time(millisecond).

-spec store(#worker{}, #lending{}) -> #lending{}.
store(Worker = #worker{route = #{number := Number}}, Lending = #lending{workers = Workers}) ->
    Lending#lending{workers = Workers#{Number => Worker}}.

-spec set_socket(#socket{}, socket_status(), #lending{}) -> #lending{}.
set_socket(Socket, Status, Lending = #lending{sockets = Sockets}) ->
    Lending#lending{sockets = hermod_call_sockets:set_status(Socket, Status, Sockets)}.

-spec set_status(pos_integer(), hermod_lending:status(), #lending{}) -> #lending{}.
set_status(Number, Status, Lending = #lending{options = Options, bindings = Bindings}) ->
    Worker = #worker{route = Route} = worker(Number, Lending),
    hermod_bindings:set_worker(Number, maps:get(Status, #{serving => serving, isolated => isolated, draining => {draining, Route}}, gone), Bindings),
    Drain = case Status of draining -> hermod_drain:new(Options, now_ms()); _ -> undefined end,
    review_queue(Number, store(Worker#worker{status = Status, drain = Drain}, Lending)).

-spec review_queue(pos_integer() | any, #lending{}) -> #lending{}.
review_queue(Target, Lending = #lending{waiting = Waiting}) ->
    Lending#lending{waiting = hermod_waiting:refuse(Target, fun(Call) -> refusal(Call, Lending) end, Waiting)}.

%% Returns why a call can't wait for its worker.
-spec refusal(hermod_call_info:call(), #lending{}) -> hermod:reason() | keep.
refusal(#{worker := any}, #lending{refusal = Refusal}) ->
    Refusal;
refusal(#{worker := Number, kind := resumed}, Lending) ->
    case status(Number, Lending) of {ended, Reason} -> Reason; _ -> keep end;
refusal(_, #lending{is_finishing = true}) ->
    busy;
refusal(#{worker := Number}, Lending) ->
    case lists:member(status(Number, Lending), [starting, serving, isolated, draining]) of true -> keep; false -> stale_handle end.

-spec notify(hermod_lending:event(), pos_integer()) -> ok.
notify(Event, Number) ->
    self() ! {hermod_lending, Number, Event},
    ok.

%% Lets the worker forget a NIF that has yielded, and will not be resumed.
-spec drop_steps(hermod_call_info:call(), #lending{}) -> ok.
drop_steps(#{kind := resumed, id := Id, worker := Number}, Lending) ->
    hermod_route:tell(route(Number, Lending), {dropped, Id});
drop_steps(_, _) ->
    ok.
