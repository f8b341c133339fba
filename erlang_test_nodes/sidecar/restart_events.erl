%% The events of restart_oracle_SUITE. They run in the VM of the tree, each in a process of its own.
-module(restart_events).
-export([failures/0, clean_ends/0, wanted_ends/0, harmless/0, of_the_tree/0, hangs/0, act/2]).
-import(restart_tree, [address/2, call/3]).

%% The ledger or its node fails.
-spec failures() -> [term()].
failures() ->
    [segfault, sigkill, exit_1, {stop, broken}, {signal, kill}, {signal, shutdown}, {rpc, kill},
     {link, killed}, {link, {shutdown, closed}}, {visitor, {shutdown, closed}}].

%% The node ends itself with status 0.
-spec clean_ends() -> [term()].
clean_ends() -> [exit_0, quit].

%% The ledger stops on purpose.
-spec wanted_ends() -> [term()].
wanted_ends() -> [{gen_server_stop, normal}, {gen_server_stop, shutdown}, {stop, normal}, {stop, {shutdown, done}}].

%% Nothing restarts. `own' stands for what only a node has.
-spec harmless() -> [term()].
harmless() ->
    [{signal, normal}, {link, normal}, busy, disconnect
     | [{own, What} || What <- [kill_lasting, stop_lasting, kill_later, replace_spare, stop_visitor]]].

-spec of_the_tree() -> [term()].
of_the_tree() -> [terminate_child | [{kill, Id} || Id <- restart_tree:ids()]].

%% A handler never returns. With `hung', another event follows.
-spec hangs() -> [term()].
hangs() -> [hang | [{hung, Way} || Way <- [sigkill, planned, terminate_child, {kill, first}, {kill, ledger}]]].

%% It may fail, because in a race the server may be down already.
-spec act(Way :: term(), Program :: map()) -> term().
act(nothing, _) ->
    ok;
act({hung, Way}, Program) ->
    put(ledger, call(ledger, who, Program)),
    gen_server:cast(address(ledger, Program), hang),
    {'EXIT', {timeout, _}} = (catch gen_server:call(address(ledger, Program), who, 100)),
    act(Way, Program);
act(hang, Program) ->
    act({hung, disconnect}, Program); % as the tick time would, a minute later
act(disconnect, Program) ->
    disconnect_node(restart_tree:node_name(Program));
act(busy, Program) ->
    call(ledger, {busy, 200}, Program);
act(sigkill, Program) ->
    {_, OsPid} = ledger(Program),
    os:cmd("kill -KILL " ++ integer_to_list(OsPid));
act({signal, Reason}, Program) ->
    exit(element(1, ledger(Program)), Reason);
act({rpc, Reason}, Program) ->
    {Pid, _} = ledger(Program),
    erpc:call(node(Pid), erlang, exit, [Pid, Reason]);
act({link, Reason}, Program) ->
    exit_linked(ledger(Program), Reason);
act({visitor, Reason}, Program) ->
    exit_linked(call(ledger, visitor, Program), Reason);
act({gen_server_stop, Reason}, Program) ->
    gen_server:stop(address(ledger, Program), Reason, infinity);
act(planned, Program) ->
    hermod:restart(restart_tree:child_name(Program));
act(terminate_child, Program) ->
    restart_tree:stop_and_start_ledger(Program);
act({kill, Id}, _) ->
    exit(restart_tree:child(Id), kill);
act({own, What}, Program) ->
    own(What, Program);
act(Request, Program) ->
    call(ledger, Request, Program).

own(kill_lasting, Program) ->
    exit(element(1, call(lasting, who, Program)), kill);
own(stop_lasting, Program) ->
    supervisor:terminate_child(address(hermod_sup, Program), lasting);
own(kill_later, Program) ->
    exit(element(1, call(store, {start, later}, Program)), kill);
own(replace_spare, Program) ->
    call(store, {kill, spare}, Program),
    call(store, {start, spare}, Program);
own(stop_visitor, Program) ->
    gen_server:call(element(1, call(spare, visitor, Program)), {stop, {shutdown, done}}).

ledger(Program) ->
    case get(ledger) of
        undefined -> call(ledger, who, Program);
        Hung -> Hung
    end.

exit_linked({Pid, _}, Reason) ->
    link(Pid),
    gen_server:call(Pid, who),
    exit(self(), Reason).
