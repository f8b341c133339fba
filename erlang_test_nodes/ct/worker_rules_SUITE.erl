%% The parts of the VM's side that need no worker: how terms are measured, and which calls get `busy'. $TEST_SEED generates other terms.
-module(worker_rules_SUITE).
-include("conformance.hrl").
-include("../../src/native/hermod_dist.hrl").
-compile([export_all, nowarn_export_all]).

all() ->
    case target:kind() of
        hermod -> [terms_are_never_larger_than_measured, mutated_frames_are_judged, new_funs_are_counted, a_call_without_time_left_does_not_start,
                   rare_slow_calls_count_only_under_overload, a_call_behind_too_many_is_refused, the_past_refuses_nobody, a_hopeless_burst_is_refused_early,
                   callers_that_exit_together_share_a_sweep, callers_get_the_same_handle, a_slot_survives_any_order];
        beam -> []
    end.

init_per_suite(Config) ->
    unruly:load_application(),
    Config.
end_per_suite(_) -> ok.

init_per_testcase(_, Config) ->
    rand:seed(exsss, list_to_integer(os:getenv("TEST_SEED", "1"))),
    Config.

%% ---- terms

term(0) ->
    Bytes = rand:bytes(rand:uniform(100)),
    pick([rand:uniform(300), -rand:uniform(1 bsl 31), rand:uniform(1 bsl 70), 1 bsl 3000, rand:normal(), ok, 'é', 'λ', [], binary_to_list(Bytes), Bytes,
          <<Bytes/binary, 1:3>>, self(), make_ref(), hd(erlang:ports()), fun lists:sum/1, fun() -> Bytes end]);
term(Depth) ->
    Terms = [term(rand:uniform(Depth) - 1) || _ <- lists:seq(1, pick([0, 1, 2, 5, 5, 40]))],
    pick([Terms, Terms ++ term(0), list_to_tuple(Terms), maps:from_list([{Term, term(0)} || Term <- Terms])]).

pick(List) -> lists:nth(rand:uniform(length(List)), List).

guard(Name, Options) ->
    {ok, Read} = hermod_options:read([{name, Name}, {load, "none"} | Options]),
    {ok, Guard} = hermod_guard:connected(<<"native@localhost">>, hermod_guard:new(Read)),
    Guard.

message(Payload) -> <<?PASS_THROUGH, (term_to_binary({?SEND, '', self()}))/binary, Payload/binary>>.

terms_are_never_larger_than_measured(_) ->
    Guard = guard(measured, []),
    [begin
         Term = term(2),
         Encoded = term_to_binary(Term, [{minor_version, rand:uniform(3) - 1}]),
         #{payload := {ok, Decoded}, size := Size} = hermod_guard:signal(message(Encoded), Guard),
         ?assertEqual(Term, Decoded),
         ?assert(Size >= 8 * erts_debug:flat_size(Decoded), Term)
     end || _ <- lists:seq(1, 1000)].

%% No frame raises an exception, and no frame creates an atom that is not counted.
mutated_frames_are_judged(_) ->
    Guard = guard(mutated, [{max_atoms, 50}, {max_result, 100000}]),
    Judge = fun() ->
        Frame = lists:foldl(fun(_, Bytes) -> worker_chaos:mutate(<<Bytes/binary, 0>>) end, message(term_to_binary(term(1))), lists:seq(1, rand:uniform(2))),
        case hermod_guard:signal(binary_part(Frame, 0, max(0, byte_size(Frame) - 1)), Guard) of
            #{payload := {refused, _, _}} -> refused;
            #{} -> ok;
            malformed -> malformed
        end
    end,
    [Judge() || _ <- lists:seq(1, 100)], % loads the modules
    Before = erlang:system_info(atom_count),
    Verdicts = lists:usort([Judge() || _ <- lists:seq(1, 10000)]),
    ?assert(erlang:system_info(atom_count) =< Before + 50),
    ?assertEqual([malformed, ok, refused], Verdicts).

new_funs_are_counted(_) ->
    Guard = guard(funs, []),
    Export = fun(Function, Arity) -> <<?EXPORT_EXT, 119, 2, "ok", 119, (byte_size(Function)), Function/binary, 97, Arity>> end,
    Names = [atom_to_binary(Name) || Name <- lists:sublist(lists:usort([F || {F, _} <- erlang:module_info(exports)]), 60)],
    Verdict = fun(Name) ->
        Funs = << <<(Export(Name, Arity))/binary>> || Arity <- lists:seq(1, 200) >>,
        Frame = message(<<?VERSION, ?SMALL_TUPLE_EXT, 200, Funs/binary>>),
        #{payload := Payload} = hermod_guard:signal(Frame, Guard),
        element(1, Payload)
    end,
    ?assertEqual(lists:duplicate(50, ok) ++ lists:duplicate(10, refused), lists:map(Verdict, Names)),
    ?assertEqual(ok, Verdict(hd(Names))).

%% ---- the queue. Its times are in minutes, so that the speed of the machine does not matter.

call(Function, TimeoutMinutes, WaitedMinutes) ->
    Timeout = TimeoutMinutes * 60000,
    Deadline = erlang:monotonic_time(millisecond) + Timeout - WaitedMinutes * 60000,
    hermod_call_info:new(Function, Timeout, Deadline, false).

add(Calls, Queue) -> lists:foldl(fun(Call, Q) -> hermod_queue:add({Call, make_ref()}, Q) end, Queue, Calls).

finished(Function, Minutes, Times, Queue) ->
    lists:foldl(fun(_, {Refused, Q}) ->
        {More, Q1} = hermod_queue:finished(Function, Minutes * 60000000, Q),
        {Refused ++ More, Q1}
    end, {[], Queue}, lists:seq(1, Times)).

a_call_without_time_left_does_not_start(_) ->
    {[], Queue} = finished(slow, 30, 3, hermod_queue:new(1)),
    Verdict = fun(Call) -> element(1, hermod_queue:take(add([Call], Queue))) end,
    ?assertEqual([ok, too_late, ok, too_late, ok],
                 lists:map(Verdict, [call(slow, 100, 50), call(slow, 100, 70), call(other, 100, 90), call(other, 100, 99), call(slow, 20, 1)])).

rare_slow_calls_count_only_under_overload(_) ->
    Verdict = fun(Queue) ->
        {[], Queue1} = finished(f, 1, 14, element(2, finished(f, 60, 2, Queue))),
        element(1, hermod_queue:take(add([(call(f, 100, 50))#{position := 0}], Queue1)))
    end,
    ?assertEqual([ok, too_late], [Verdict(add(Waiting, hermod_queue:new(1))) || Waiting <- [[], [call(f, 1000, 0)]]]).

a_call_behind_too_many_is_refused(_) ->
    {[], Queue} = finished(f, 10, 4, add([call(f, 1000, 0) || _ <- lists:seq(1, 19)], hermod_queue:new(2))),
    ?assertEqual([false, true], [hermod_queue:has_time(call(f, Timeout, 0), Queue) || Timeout <- [110, 130]]).

the_past_refuses_nobody(_) ->
    {[], Queue} = finished(f, 1000, 20, hermod_queue:new(1)),
    ?assert(hermod_queue:has_time(call(f, 1, 0), add([call(f, 1, 0) || _ <- lists:seq(1, 100)], Queue))).

a_hopeless_burst_is_refused_early(_) ->
    Calls = [call(f, 105, 0) || _ <- lists:seq(1, 100)],
    {Refused, Queue} = finished(f, 20, 4, add(Calls, hermod_queue:new(1))),
    ?assertEqual(lists:sublist(Calls, 11), [Call || {Call, _} <- hermod_queue:to_list(Queue)]),
    ?assertEqual(89, length(Refused)).

%% ---- handles

%% A sweep for each exit would collect the owner's garbage as many times.
callers_that_exit_together_share_a_sweep(_) ->
    Numbers = lists:seq(1, 100),
    Handles = hermod_handles:new(1, 1),
    Exited = lists:foldl(fun(Number, Sweeps) ->
        {_, Exports} = hermod_handles:from_wire(wire_handle(Number), Handles),
        hermod_sweeps:sweep_next([Number], hermod_sweeps:add(Exports, Sweeps))
    end, hermod_sweeps:new(Handles), Numbers),
    {messages, Messages} = process_info(self(), messages),
    ?assertEqual([orphans], [Sweep || {hermod_sweeps, Sweep} <- Messages, Sweep =/= newest]),
    {[], Sweeping} = hermod_sweeps:sweep(orphans, Exited),
    {Dead, _} = receive {hermod_sweeps, Young} when is_tuple(Young) -> hermod_sweeps:sweep(Young, Sweeping) after 0 -> error(no_sweep) end,
    ?assertEqual([{Number, 1} || Number <- Numbers], lists:sort(Dead)).

wire_handle(Number) -> binary_to_term(<<?VERSION, ?HANDLE_REF(1, Number)>>).

%% In the second round, the table has the dead handles of the first.
callers_get_the_same_handle(_) ->
    {Handles, Wire} = {hermod_handles:new(1, 1), lists:map(fun wire_handle/1, lists:seq(1, 5000))},
    [begin
         garbage_collect(),
         Callers = [spawn_monitor(fun() -> exit(hermod_handles:from_wire(Wire, Handles)) end) || _ <- lists:seq(1, 4)],
         ?assertEqual(1, length(lists:usort([?EXPECT({'DOWN', Ref, _, _, {[_ | _] = Got, _}}, Got) || {_, Ref} <- Callers])))
     end || _ <- [1, 2]].

%% ---- slots

%% Whatever the order of events, one worker serves at a time, and no worker is forgotten.
a_slot_survives_any_order(_) ->
    [begin
         Start = slot_event(fill, {hermod_slot:new(pick([always, on_restart, never])), #{}}),
         {Slot, Workers} = lists:foldl(fun(_, World) -> slot_event(any_event(World), World) end, Start, lists:seq(1, 40)),
         Calm = fun(_, World = {_, Now}) ->
             Events = [{exited, W, false, 0} || {W, retired} <- maps:to_list(Now)] ++ [{ready, W} || {W, starting} <- maps:to_list(Now)],
             slot_event(hd(Events ++ [fill]), World)
         end,
         {Last, Left} = lists:foldl(Calm, {Slot, Workers}, lists:seq(1, 50)),
         ?assertEqual(#{hermod_slot:worker(Last) => serving}, Left)
     end || _ <- lists:seq(1, 500)].

any_event({_, Workers}) ->
    Names = #{starting => [ready, ready, outdated, unfit], ready => [outdated], retired => [idle, cancelled, stuck, recovered],
              serving => [outdated, unfit, last_call, cancelled, stuck, recovered]},
    pick([restart, fill] ++ [{exited, W, pick([true, false]), 0} || W <- maps:keys(Workers)] ++
         [{Name, W} || {W, Status} <- maps:to_list(Workers), Name <- map_get(Status, Names)]).

slot_event(Event, {Slot, Workers}) ->
    {Changed, Effects} = hermod_slot:handle(Event, Slot),
    lists:foldl(fun slot_effect/2, {Changed, case Event of
        {exited, W, _, _} -> maps:remove(W, Workers);
        {ready, W} -> Workers#{W := ready};
        {last_call, W} -> Workers#{W := retired};
        _ -> Workers
    end}, Effects).

slot_effect({start, Role}, {Slot, Workers}) ->
    ?assertEqual([], [Status || Status <- maps:values(Workers), Status =:= starting orelse Status =:= ready]),
    New = erlang:unique_integer([positive]),
    slot_event({started, Role, New}, {Slot, Workers#{New => starting}});
slot_effect({serve, W}, {Slot, Workers}) ->
    ?assertEqual({ready, false}, {map_get(W, Workers), lists:member(serving, maps:values(Workers))}),
    {Slot, Workers#{W := serving}};
slot_effect({Leave, W}, {Slot, Workers}) when Leave =:= retire; Leave =:= drain ->
    {Slot, Workers#{W := retired}};
slot_effect(_, World) ->
    World.
