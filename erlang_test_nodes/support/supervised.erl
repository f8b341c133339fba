%% Runs a case of sidecar_SUITE in a VM of its own, and has the steps of those cases. The node's server is sidecar/c_src/probe.c.
%%
%%   vm(Flags, Fun), vm(Flags, Options, Fun)   fails if Fun raises in a new VM with these flags. Options: env, netns, timeout
%%
%% The other functions run in that VM. Its supervisor `top' has the child {sidecar, native}, and the caller gets its log.
-module(supervised).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

%% ---- the VM

vm(Flags, Fun) -> vm(Flags, #{}, Fun).

vm(Flags, Options, Fun) ->
    File = filename:join(target:log_dir(), target:unique("case")),
    ok = file:write_file(File, term_to_binary(Fun)),
    Erl = os:find_executable("erl"),
    Arguments = ["-noinput", "+S", "2", "-pa", os:getenv("TEST_EBIN"), "-setcookie", target:cookie() | Flags] ++ ["-run", "supervised", "main", File],
    {Program, All} = case Options of
                         #{netns := Net} -> netns:command(Net, 1, Erl, Arguments);
                         _ -> {Erl, Arguments}
                     end,
    {Status, Output, Errors} = target:run(Program, All, #{env => maps:get(env, Options, []), timeout => maps:get(timeout, Options, 200000)}),
    Status =:= 0 orelse ct:pal("~ts~ts", [Output, Errors]),
    ?assertEqual(0, Status).

main([File]) ->
    unruly:load_application(),
    code:add_pathsz(string:lexemes(os:getenv("TEST_PATHS"), ":")),
    process_flag(trap_exit, true),
    ok = logger:set_primary_config(level, info),
    ok = logger:set_handler_config(default, level, notice),
    ok = logger:add_handler(?MODULE, ?MODULE, #{config => self()}),
    {ok, Bytes} = file:read_file(File),
    try (binary_to_term(Bytes))() of
        _ -> halt(0)
    catch
        Class:Reason:Stack ->
            logger_std_h:filesync(default),
            io:format("~P~n", [{Class, Reason, Stack}, 200]),
            halt(1)
    end.

%% ---- the log

log(Event = #{level := Level, meta := #{hermod := _}}, #{config := Pid}) ->
    Pid ! {logged, Level, unicode:characters_to_list(logger_formatter:format(Event, #{template => [msg]}))};
log(_, _) ->
    ok.

%% Returns the warnings and errors so far. They are complete once the child has stopped. The certificates of the tests last a week.
warnings() ->
    receive
        {logged, Level, Text} when Level =:= warning; Level =:= error -> [Text || not lists:suffix("(tls.expiry)", Text)] ++ warnings()
    after 0 ->
        []
    end.

await_log(Words) ->
    Text = ?EXPECT({logged, _, Line}, Line),
    string:find(Text, Words) =/= nomatch orelse await_log(Words).

%% A release halts as soon as its application has stopped, so the line has to be there already.
has_logged(Words) -> has(lists:join($\n, warnings()), Words).

has(Text, Words) -> ?assertNotEqual(nomatch, string:find(Text, Words), Text).

%% ---- a sidecar

init(Options) -> {ok, {#{intensity => 20}, [hermod:child_spec(Options)]}}.

try_start(Options) -> supervisor:start_link({local, top}, ?MODULE, [{sidecar, native}, {load, target:fixture("probe.so")} | Options]).

start(Options) ->
    {ok, Top} = try_start(Options),
    unlink(Top),
    ?assert(is_connected()).

child() ->
    [{_, Pid, _, _}] = supervisor:which_children(top),
    Pid.

call(Request) -> gen_server:call({probe, hermod:sidecar(native)}, Request, ?PATIENCE).
send(Request) -> gen_server:send_request({probe, hermod:sidecar(native)}, Request).
is_connected() -> lists:member(hermod:sidecar(native), nodes(connected)).

%% A sidecar asks its supervisor for `shutdown' after its start.
await_shutdown(Child, Ms) ->
    target:wait(fun() -> lists:member(hermod_stop_times:of_node(default, Ms), tuple_to_list(sys:get_state(Child))) end).

await_restart(Old) -> target:wait(fun() -> New = child(), is_pid(New) andalso New =/= Old end).

%% Returns the OS pid of the new node, from its first call.
crash() ->
    Old = child(),
    ?assertExit(_, call(crash)),
    await_restart(Old),
    ?assert(is_connected()),
    call(pid).

stop() ->
    OsPid = call(pid),
    ok = gen_server:stop(top),
    target:wait(fun() -> not is_connected() andalso not unruly:runs(OsPid) end).

%% A first call, a crash with its restart, and a stop. Only the crash is logged. Check runs after the first call.
life() -> life([], fun() -> ok end).

life(Options, Check) ->
    start(Options),
    First = call(pid),
    Check(),
    ?assertNotEqual(First, crash()),
    stop(),
    ?assertEqual([], [Text || Text <- warnings(), re:run(Text, "SIGABRT|Sanitizer", [unicode]) =:= nomatch]).

%% The address is as ss prints it.
listens(Address) -> listens([], Address).

listens(Options, Address) ->
    life(Options, fun() -> has(os:cmd(lists:concat(["ss -Hltnp | grep pid=", call(pid), ","])), [" ", Address, ":"]) end).

ticktime(Node) -> erpc:call(Node, net_kernel, get_net_ticktime, []).

stays_connected(Ms) ->
    monitor_node(hermod:sidecar(native), true),
    receive {nodedown, _} -> error(dropped) after Ms -> ok end.

refused(Options, Words) ->
    {error, {shutdown, {failed_to_start_child, _, Reason}}} = try_start(Options),
    has(io_lib:format("~0tp", [Reason]), Words).

%% ---- a child with a fixed name

start_fixed(Options) ->
    Name = target:unique("fixed") ++ "@localhost",
    {ok, Child} = hermod:start_link([{sname, Name} | Options]),
    {Child, list_to_atom(Name)}.

fixed_warnings(Options) ->
    {Child, _} = start_fixed(Options),
    ok = gen_server:stop(Child),
    warnings().
