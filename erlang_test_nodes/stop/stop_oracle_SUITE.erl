%% Generated programs stop as GenServers under a supervisor, and as Hermod's servers in each place.
%% stop_oracle.erl compares their journals, and support/generated.erl has the variables.
-module(stop_oracle_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

all() ->
    case {target:kind(), is_chosen()} of
        {hermod, true} -> [generated];
        {hermod, false} -> [{group, stops}];
        {beam, _} -> []
    end.

is_chosen() ->
    lists:any(fun(Name) -> os:getenv(Name) =/= false end, ["TEST_PROGRAM", "TEST_ROUNDS", "TEST_SEED"]).

groups() ->
    [{stops, [parallel], [generated, a_poller_sends_its_state, a_late_collector_costs_no_output,
                          last_words_cost_no_output, a_far_caller_gets_its_answer, crowds,
                          a_reply_is_awaited, a_slow_backlog_is_finished, a_restart_stops_first]}].

generated(_) ->
    _ = is_chosen() andalso ct:timetrap(infinity),
    places:vm(fun() ->
        generated:check(stop_oracle, stop_run:open(), #{suite => ?MODULE, seeds => lists:seq(1, 40)})
    end).

%% The generator draws the programs below too seldom for a short run.

a_poller_sends_its_state(_) ->
    Poller = #{endless => [{poll, s1}], extras => [{far, reads, s1}],
               lasts => [{s2, {5, [{cast, s1, {6, []}}]}}]},
    check([Poller#{place => {daemon, signal}, finishes => [s1]}, Poller#{place => sidecar}]).

a_late_collector_costs_no_output(_) ->
    check([#{place => {hm_main, signal}, inputs => [{late, s1, {5, []}}],
             extras => [{long_handler, s1}, {far, reads, s1}]}]).

%% An older server's work for a terminate takes nearly all of the sidecar's five seconds.
last_words_cost_no_output(_) ->
    check([#{place => sidecar, lasts => [{s4, {5, [{cast, s2, {6, [{work, 4500}]}}]}}],
             extras => [{far, reads, s1}]}]).

a_far_caller_gets_its_answer(_) ->
    check([#{place => {daemon, signal}, extras => [{far, Kind, s1}]} || Kind <- [calls, pauses]]).

crowds(_) ->
    check([#{place => Place, extras => [{crowd, Kind} | More]}
           || {Place, Kind, More} <- [{{daemon, signal}, relay, []}, {sidecar, room, []}, {worker, s1, []},
                                      {{daemon, signal}, room, [names_crowd]}]]).

a_reply_is_awaited(_) ->
    Orders = [{cast, s1, {Id, [{call, vm, {Id + 1, [{work, 2}]}, {Id + 2, []}}]}} || Id <- lists:seq(5, 302, 3)],
    check([#{place => Place, inputs => Orders} || Place <- [sidecar, worker]]).

a_slow_backlog_is_finished(_) ->
    check([#{place => Place, extras => [{slow_backlog, s1}]} || Place <- [sidecar, worker, restarted_worker]]).

a_restart_stops_first(_) ->
    check([#{place => restarted_worker, endless => [{poll, s3}], lasts => [{s2, {5, [{cast, s1, {6, []}}]}}]}]).

check(Programs) ->
    places:vm(fun() ->
        Context = stop_run:open(),
        [?assertEqual({Program, []},
                      {Program, stop_oracle:findings(stop_program:plain(Program), Context)})
         || Program <- Programs]
    end).
