%% Runs c_src/service.c in daemons, and calls it from VMs that have the child `service'.
-module(service).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

%% ---- in the test

daemon() -> daemon(#{}).

%% Options are those of target:start/2.
daemon(Options) ->
    Load = ["--load", target:fixture("service.so:service")],
    Own = #{hidden => true, subject => false, host => "localhost", args => Load ++ maps:get(args, Options, [])},
    target:start(hermod, maps:merge(Options, Own)).

%% Returns the options and the node name of a daemon that starts later.
future_daemon() ->
    Name = target:unique("service"),
    {#{name => Name}, list_to_atom(Name ++ "@localhost")}.

vm() ->
    Vm = target:start_peer(#{host => "localhost"}),
    ?ON(Vm, unruly:load_application()),
    Vm.

%% Returns a VM whose child is ready on all these daemons.
vm(Daemons, Options) ->
    Vm = vm(),
    Nodes = [Node || #{node := Node} <- Daemons],
    ?ON(Vm, begin start([{node, Nodes} | Options]), await_ready(Nodes) end),
    Vm.

gate() -> list_to_binary(filename:join(target:log_dir(), target:unique("gate"))).

await_gate(Gate) -> target:wait(fun() -> filelib:is_file(Gate) end).

%% ---- in a VM

options(More) ->
    Defaults = [{name, service}, {module, service}, {load, target:fixture("service.so")}, {timeout, ?PATIENCE}],
    lists:ukeysort(1, More ++ Defaults).

start(Options) ->
    {ok, Child} = hermod:start_link(options(Options)),
    unlink(Child),
    persistent_term:put(?MODULE, Child).

stop() -> gen_server:stop(persistent_term:get(?MODULE)).

ready() -> lists:sort([Node || #{node := Node, ready := true} <- map_get(programs, hermod:info(service))]).

await_ready(Nodes) -> target:wait(fun() -> ready() =:= lists:sort(Nodes) end).

%% Returns the result, or {error, Reason}.
call(Function, Arguments) -> call(Function, Arguments, []).

call(Function, Arguments, Options) ->
    try
        hermod_generated:call(service, none, Function, Arguments, Options)
    catch
        error:{hermod, Reason} -> {error, Reason}
    end.

async(Fun) -> element(2, spawn_monitor(fun() -> exit({done, Fun()}) end)).

await(Monitor) -> {done, Result} = ?EXPECT({'DOWN', Monitor, _, _, Reason}, Reason), Result.

together(Funs) -> lists:map(fun await/1, lists:map(fun async/1, Funs)).

%% The fun runs in a process of its own, so the handles that it does not return are dropped.
apart(Fun) -> await(async(Fun)).

await_objects(Count) -> await_objects(Count, []).

await_objects(Count, Options) ->
    target:wait(fun() -> garbage_collect(), call(count, [], Options) =:= Count end).

%% Keeps a handle between two steps of a test.
keep(Handle) -> persistent_term:put({?MODULE, kept}, Handle).
kept() -> persistent_term:get({?MODULE, kept}).
