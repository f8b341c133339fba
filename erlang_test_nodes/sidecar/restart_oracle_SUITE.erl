%% Compares the restarts of a supervised node with those of a supervised gen_server, its twin.
%% support/generated.erl says how to choose the programs. SHOW=1 prints each one.
%%
%% A program is a tree (restart_tree.erl) and some events (restart_events.erl).
%% restart_play.erl plays it, first with the twin and then with Hermod. After each event, both
%% trees must agree on who has restarted, who is down, and how many restarts that has cost. With a
%% `gap' in milliseconds, the events race with each other, and only the end counts.
%% restart_rules.erl has the permitted differences.
-module(restart_oracle_SUITE).
-behaviour(generated).
-include("conformance.hrl").
-export([all/0, restarts/1, draw/0, findings/2, smaller/1]).
-import(generated, [pick/1, one_in/1]).

%% Each choice that is not the first one has a simpler program.
-define(SIMPLEST, #{place => sidecar, supervisor => one_for_one, restart => permanent, limit => roomy,
                    significant => false, last => idle, callers => 0, vms => 1}).

all() -> [restarts || target:kind() =:= hermod].

restarts(_) ->
    ct:timetrap(infinity),
    Vms = [target:start_peer(#{host => "localhost"}) || _ <- [own, other]],
    [?ON(Vm, restart_play:prepare()) || Vm <- Vms],
    Seeds = case os:getenv("ALL_ROWS", "") of
                "" -> [2, 26, 81, 97];
                _ -> lists:seq(1, 120)
            end,
    generated:check(?MODULE, Vms, #{suite => restart_oracle, seeds => Seeds}),
    lists:foreach(fun target:stop/1, Vms).

findings(Program, [Own, #{node := Other}]) ->
    _ = os:getenv("SHOW") =/= false andalso io:format(user, "~0p~n", [Program]),
    target:on(Own, fun() -> restart_play:compare(Program, Other) end, 600000).

draw() ->
    Program = draw_events(draw_tree()),
    case restart_rules:is_comparable(Program) of
        true -> Program;
        false -> draw()
    end.

draw_tree() ->
    #{place => pick([sidecar, sidecar, sidecar, fixed_name]),
      supervisor => pick([one_for_one, rest_for_one, rest_for_one, rest_for_one, one_for_all,
                          simple_one_for_one, dynamic]),
      restart => pick([permanent, permanent, permanent, transient, transient, temporary]),
      limit => pick([roomy, roomy, roomy, elixir, erlang]),
      significant => one_in(8),
      last => pick([idle, calls, links]),
      callers => pick([0, 1, 3]),
      vms => pick([1, 2]),
      gap => pick([none, pick([0, 1, 3, 10, 30, 60])])}.

draw_events(Tree = #{limit := Limit, gap := Gap}) ->
    Events = case Limit =:= elixir andalso one_in(3) of
                 true -> [{pick(restart_events:failures()), []} || _ <- lists:seq(1, 4)];
                 false -> [draw_event() || _ <- lists:seq(1, rand:uniform(3) + length([Gap] -- [none]))]
             end,
    Tree#{events => Events ++ [{pick(restart_events:wanted_ends()), []} || one_in(8)]}.

%% The list names the children whose next starts fail. A hang is rare, because it takes long.
draw_event() ->
    Ways = case rand:uniform(60) of
               1 -> restart_events:hangs();
               N when N =< 10 -> restart_events:harmless();
               N when N =< 20 -> [planned];
               N when N =< 32 -> restart_events:of_the_tree();
               _ -> restart_events:failures() ++ restart_events:clean_ends()
           end,
    {pick(Ways), pick([[], [], [], [ledger], [last], [ledger, ledger], [ledger, last]])}.

smaller(Program = #{events := Events}) ->
    FewerFails = fun({Way, Fails}) -> [{Way, Fewer} || Fewer <- generated:without_one(Fails)] end,
    Shorter = generated:without_one(Events) ++ generated:with_one_smaller(FewerFails, Events),
    Simpler = [Program#{events := Each} || Each = [_ | _] <- Shorter]
        ++ [Program#{Key := Value} || {Key, Value} <- maps:to_list(?SIMPLEST)],
    [Each || Each <- Simpler, Each =/= Program, restart_rules:is_comparable(Each)].
