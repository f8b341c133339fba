%% A worker serves only when it has repeated every recorded call. replay_histories.erl plays the histories.
-module(worker_histories_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

all() -> [Case || target:kind() =:= hermod, Case <- cases()].

cases() ->
    [generated_histories_match_the_model, no_list_is_lost_in_an_outage, a_newer_model_replaces_the_old_one,
     a_failed_call_in_an_outage_replaces_nothing, a_failed_call_is_not_repeated, a_missing_list_refutes_a_new_model,
     a_retry_keeps_its_place, a_subscriber_may_leave_and_exit, a_device_goes_to_its_last_owner, a_listener_may_exit].

init_per_suite(Config) ->
    unruly:load_application(),
    Config.
end_per_suite(_) -> ok.

play(Steps) -> ?assertEqual([], replay_histories:findings({[], Steps}, none)).

generated_histories_match_the_model(_) ->
    generated:check(replay_histories, none, #{suite => ?MODULE, seeds => [1, 2, 3, 4]}).

no_list_is_lost_in_an_outage(_) ->
    play([{add_list, 1}, {add_list, 2}, {remove, 1}, restart, crash, {add_list, 3}, restart, {restore, 1},
          {remove, 2}, crash, {forget, add_list}]).

%% The outage's first new model is missing too. The second one ends it.
a_newer_model_replaces_the_old_one(_) ->
    play([{load_model, 1}, {load_model, 2}, {remove, 1}, crash,
          {remove, 2}, crash, {load_model, 1}, {load_model, 3}, {restore, 2}, {load_model, 2}]).

a_failed_call_in_an_outage_replaces_nothing(_) ->
    play([{load_model, 1}, {tune, 9}, {remove, 1}, {remove, 2}, crash, {load_model, 2}, {restore, 1}]).

a_failed_call_is_not_repeated(_) ->
    play([{load_model, 1}, {remove, 2}, {load_model, 2}, {restore, 2}, {set_option, {0, 1}}, {set_option, {1, 2}}, {set_option, {0, 0}},
          {toggle, none}, crash]).

a_missing_list_refutes_a_new_model(_) ->
    play([{add_list, 1}, {load_model, 2}, {remove, 2}, crash, {remove, 1}, {load_model, 3}, {restore, 1}, {restore, 2}]).

a_retry_keeps_its_place(_) -> play([{load_model, 1}, {tune, 9}, {remove, 1}, crash, {load_model, 1}, {restore, 1}]).

a_subscriber_may_leave_and_exit(_) ->
    [play([{subscribe, 1, How}, {subscribe, 2, How}, {subscribe, 3, How}, {unsubscribe, 1, How}, {exit, 1}, {exit, 2}, crash])
     || How <- [caller, argument]].

a_device_goes_to_its_last_owner(_) ->
    [play(lists:append(lists:duplicate(20, [{exit, 1}, {claim, 1, How}])) ++ [crash, restart, {exit, 1}, crash]) || How <- [caller, argument]].

a_listener_may_exit(_) -> [play([{listen, 1, How}, {exit, 1}, crash]) || How <- [caller, argument]].
