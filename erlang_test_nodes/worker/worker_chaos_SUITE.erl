%% The VM survives whatever its workers do. This suite checks the property of worker_chaos.erl in a VM under a memory cap. To run it for an hour:
%%
%%     TEST_SECONDS=3600 TEST_SEED=1000 SUITE_LIMIT=4000 ./run hermod worker_chaos
%%
%% With TEST_PACE=25 it works for a quarter of that time, and leaves the rest to other programs.
-module(worker_chaos_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

suite() -> [{timetrap, infinity}].

all() -> [the_vm_survives || target:kind() =:= hermod].

the_vm_survives(_) ->
    {Status, Output} = unruly:in_own_vm(worker_chaos, main, ["-env", "TEST_CHAOS", target:unique("chaos")]),
    ct:pal("~ts", [Output]),
    ?assertEqual(0, Status).
