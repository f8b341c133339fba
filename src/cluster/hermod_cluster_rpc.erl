%% @private
%% erpc with a timeout that always holds. A full connection suspends the process that calls erpc,
%% so each request gets a process of its own.
-module(hermod_cluster_rpc).
-export([call_all/2, run/1]).
-export_type([result/0]).

-type request() :: {node(), module(), atom(), [term()]}.
-type result() :: {ok, term()} | noproc | timeout. % `noproc' stands for any failure

-spec call_all([request()], hermod_deadline:deadline()) -> [result()].
call_all(Requests, Deadline) ->
    Processes = [spawn_monitor(?MODULE, run, [Request]) || Request <- Requests],
    [await(Process, Deadline) || Process <- Processes].

-spec run(request()) -> no_return().
run({Node, Module, Function, Arguments}) ->
    exit(try {ok, erpc:call(Node, Module, Function, Arguments)} catch _:_ -> noproc end).

-spec await({pid(), reference()}, hermod_deadline:deadline()) -> result().
await({Pid, Monitor}, Deadline) ->
    receive
        {'DOWN', Monitor, _, _, Result} -> Result
    after hermod_deadline:time_left(Deadline) ->
        demonitor(Monitor, [flush]),
        exit(Pid, kill),
        timeout
    end.
