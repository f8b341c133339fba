%% Two VMs play generated histories of calls, handles and failures against two daemons, or against
%% workers. service_history.erl has the rules, and support/generated.erl the variables.
-module(node_histories_SUITE).
-include("conformance.hrl").
-export([all/0, histories/1]).

all() -> [histories || target:kind() =:= hermod].

histories(_) ->
    ct:timetrap(infinity),
    Vms = [service:vm() || _ <- [1, 2]],
    generated:check(service_history, Vms, #{suite => node_histories, seeds => lists:seq(1, 8)}),
    lists:foreach(fun target:stop/1, Vms).
