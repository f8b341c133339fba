%% Runs a library's servers in each place where Hermod can run them, and stops them as a user would.
%% Call it in a VM of supervised:vm/2 that has a name at localhost.
-module(places).
-include("conformance.hrl").
-export([all/0, vm/1, is_built/0, work_ms/1, is_worker/1, gets_signal/1, start/2, supervise/1]).
-export([init/1]).

all() ->
    [sidecar, fixed_name, worker, restarted_worker
     | [{Program, How} || Program <- [daemon, hm_main],
                          How <- [signal, parent_and_signal, parent_ends]]].

vm(Fun) ->
    Flags = ["-sname", target:unique("app") ++ "@localhost"],
    case is_built() of
        true -> supervised:vm(Flags, #{timeout => infinity}, Fun);
        false -> {skip, "it needs module_main, which `make beam' builds"}
    end.

is_built() -> filelib:is_regular(module_main()).

%% Returns the time that a stop has for its work by default.
work_ms({_, parent_ends}) -> 1000;
work_ms(_) -> 5000.

is_worker(Place) -> Place =:= worker orelse Place =:= restarted_worker.

gets_signal({_, How}) -> How =/= parent_ends;
gets_signal(_) -> false.

%% Options: load, env, servers, and work_ms, which only a supervisor's child obeys.
%% Returns the servers' node, and a function that stops them. That function returns the log.
start(sidecar, Options) ->
    start({child, [{sidecar, native}]}, Options);
start(fixed_name, Options) ->
    start({child, [{sname, target:unique("fixed") ++ "@localhost"}]}, Options);
start({child, [Name | _] = Own}, #{load := Library, env := Env} = Options) ->
    Node = case Name of {sidecar, Id} -> hermod:sidecar(Id); {sname, Text} -> list_to_atom(Text) end,
    Time = [{finish_timeout, Ms} || #{work_ms := Ms} <- [Options]],
    Stop = supervise([hermod:child_spec(Own ++ [{load, Library}, {env, Env} | Time])]),
    {Node, Stop};
start(worker, #{load := Library, env := Env, servers := Servers} = Options) ->
    Time = [Option || #{work_ms := Ms} <- [Options], Option <- [{shutdown, 5 * Ms}, {successor_timeout, Ms}]],
    Child = hermod:child_spec([{name, native}, {load, Library}, {servers, Servers}, {env, Env},
                               {start_timeout, ?PATIENCE} | Time]),
    {node(), supervise([Child])};
start(restarted_worker, Options) ->
    {Node, Stop} = start(worker, Options),
    {Node, fun() -> ok = hermod:restart(native), Stop() end};
start({Program, How}, #{load := Library, env := Env}) ->
    Name = target:unique("place") ++ "@localhost",
    Log = filename:join(target:log_dir(), target:unique("log")),
    Command = command(Program, Library) ++ ["--sname", Name, "--cookie", target:cookie()]
        ++ ["--with-parent" || How =/= signal],
    Port = open_program(Command, Log, [{"TEST_MODULE", Library} | Env]),
    OsPid = ?EXPECT({Port, {data, {eol, Line}}}, Line),
    ?EXPECT({Port, {data, _}}),
    Shell = open_port({spawn, "sh -c 'read go && kill -TERM " ++ OsPid ++ "'"}, []), % it is prompt
    Stop = fun() ->
        _ = case How of parent_ends -> port_close(Port); _ -> port_command(Shell, "\n") end,
        Lines = target:wait(fun() -> finished_log(Log) end),
        [catch port_close(Open) || Open <- [Port, Shell]],
        ok = file:delete(Log),
        Lines
    end,
    {list_to_atom(Name), Stop}.

module_main() -> filename:join(os:getenv("HERMOD_BUILD", "."), "module_main").

command(daemon, Library) -> [target:hermod(), "start", "--load", Library];
command(hm_main, _) -> [module_main()].

%% The first line is the program's pid. A closed port reports no exit status, so the log ends with it.
open_program(Command, Log, Env) ->
    Script = "sh -c 'echo $$; exec \"$@\"' sh \"$@\" 2>>\"$0\"; echo \"exit status $?\" >>\"$0\"",
    open_port({spawn_executable, "/bin/sh"},
              [{args, ["-c", Script, Log | Command]}, {env, Env}, {line, 1000}]).

finished_log(File) ->
    {ok, Text} = file:read_file(File),
    re:run(Text, "exit status \\d+\n$") =/= nomatch
        andalso {true, string:lexemes(binary_to_list(Text), "\n")}.

%% Returns a function that stops the supervisor, and returns Hermod's warnings.
supervise(Children) ->
    {ok, Top} = supervisor:start_link(?MODULE, Children),
    fun() -> ok = gen_server:stop(Top), supervised:warnings() end.

init(Children) -> {ok, {#{}, Children}}.
