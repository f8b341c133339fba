%% Chooses the steps of a storm. storm_steps says what each step does.
-module(storm_plan).
-include("storm.hrl").
-export([of_seed/1, table/0, process_names/0, is_harmless/1, keeps_connections/1, tick_seconds/1]).
-export_type([step/0, action/0]).

-type role() :: storm_cluster:role().
-type ms() :: pos_integer().
-type action() :: kill | kill_often | stop | crash_link | suspend | kill_suspended | terminate_child
                | take_name | debug.
-type step() :: {action(), role(), Process :: atom()}
              | {disconnect, role(), role()} | {cut | silence, role(), role(), ms()}
              | {freeze, role(), ms()} | {restart, role(), kill | term} | restart_epmd
              | {hangup | trace | burst, role()} | {pause, ms()}.

-define(STEPS, 8).
-define(LONGEST_MS, 11000).
-define(GLOBAL, [global_name_server, global_locker, global_registrar]).
-define(ACTIONS, [kill, kill_often, stop, crash_link, suspend, kill_suspended, terminate_child,
                  take_name, debug]).

%% The seed's remainder by 4 chooses the kind of storm.
-spec of_seed(non_neg_integer()) -> [step()].
of_seed(Seed) ->
    rand:seed(exsss, Seed),
    Kind = element(1 + Seed rem 4, {processes, nodes, both, harmless}),
    [step(Kind) || _ <- lists:seq(1, ?STEPS)].

-spec table() -> [step()].
table() -> [{Action, t1, Process} || Action <- ?ACTIONS, Process <- process_names()].

%% The daemon's processes. One without a registered name is known by its module.
-spec process_names() -> [atom()].
process_names() ->
    [hermod_sup, user, logger_proxy, net_kernel, rex, global_name_server, global_locker,
     global_registrar, global_names, pg, pg_joins, message_server, message_handler, pubsub,
     'Elixir.Hermes.PGServer', 'Elixir.Phoenix.PubSub', 'Elixir.App.PubSub.Adapter', ?PUBSUB,
     ?TRACKER, presence, 'Elixir.DistributedHelloWorld.Greeter', user_list, user_list_delta, tracer,
     'Elixir.Tasks', metrics_http, channels, channel].

%% No message may be lost or duplicated during a harmless step.
-spec is_harmless(step()) -> boolean().
is_harmless({freeze, _, Ms}) -> Ms < 1000;
is_harmless({silence, _, _, Ms}) -> Ms < 1000;
is_harmless(restart_epmd) -> true;
is_harmless(Step) -> lists:member(element(1, Step), [suspend, debug, hangup, trace, burst, pause]).

%% A daemon whose global has exited closes its connections, and joins again.
-spec keeps_connections(step()) -> boolean().
keeps_connections({Action, _, Process} = Step) when Action =/= disconnect, Action =/= restart ->
    is_harmless(Step) orelse is_atom(Process) andalso not lists:member(Process, ?GLOBAL);
keeps_connections(Step) ->
    is_harmless(Step).

%% A short tick time lets a long freeze end connections. On a busy machine it could end others too.
-spec tick_seconds([step()]) -> pos_integer().
tick_seconds(Steps) ->
    Durations = [Ms || {freeze, _, Ms} <- Steps] ++ [Ms || {silence, _, _, Ms} <- Steps],
    case lists:max([0 | Durations]) >= ?LONGEST_MS of
        true -> 8;
        false -> 60
    end.

-spec step(processes | nodes | both | harmless) -> step().
step(processes) ->
    {pick(?ACTIONS), pick(?TARGETS), pick(process_names())};
step(nodes) ->
    Target = pick(?TARGETS),
    Other = pick(?ROLES -- [Target]),
    Any = pick(?ROLES),
    Ms = pick([300, 300, 1000, 1000, 3500, ?LONGEST_MS]),
    pick([{disconnect, Target, Other}, {disconnect, Other, Target}, {freeze, Any, Ms},
          {cut, Target, Other, min(Ms, 3500)}, {silence, Target, Other, Ms},
          {restart, Any, kill}, {restart, Target, term}, restart_epmd,
          {hangup, Target}, {trace, Target}, {burst, Target}, {pause, 500}]);
step(both) ->
    step(pick([processes, nodes]));
step(harmless) ->
    Step = step(both),
    case is_harmless(Step) of
        true -> Step;
        false -> step(harmless)
    end.

-spec pick([Element, ...]) -> Element.
pick(List) -> lists:nth(rand:uniform(length(List)), List).
