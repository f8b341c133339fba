%% What the worker suites share: the application hermod, a child with the native code of c_src/unruly, and its log.
-module(unruly).
-export([load_application/0, library/0, start/1, stop/0, call/2, call/3, os_pid/0, runs/1, logged/1, logged_until/1, in_own_vm/3]).
-export([write_raw/2, log/2]).

-define(PATIENCE, 30000).

%% Puts the application into the code path, with the program under test. Suites share the compiled folder, so each gets a link to it.
-spec load_application() -> ok.
load_application() ->
    Built = filename:join([filename:dirname(filename:dirname(code:which(?MODULE))), "lib", "hermod", "ebin"]),
    Own = filename:join([target:log_dir(), "lib", "hermod"]),
    ok = filelib:ensure_dir(filename:join([Own, "priv", "x"])),
    _ = file:make_symlink(Built, filename:join(Own, "ebin")),
    _ = file:make_symlink(target:hermod(), filename:join([Own, "priv", "hermod"])),
    _ = file:make_symlink(target:hermod() ++ "-nif", filename:join([Own, "priv", "hermod-nif"])),
    _ = file:make_symlink(target:hermod() ++ "-watchdog", filename:join([Own, "priv", "hermod-watchdog"])),
    true = code:add_patha(filename:join(Own, "ebin")),
    ok.

-spec library() -> file:filename().
library() -> target:fixture("unruly.so").

%% Starts the child `unruly'. The caller gets its log events as messages.
-spec start([hermod:option()]) -> pid().
start(Options) ->
    ok = logger:add_handler(?MODULE, ?MODULE, #{config => self()}),
    {ok, Child} = hermod:start_link([{name, unruly}, {load, library()}, {start_timeout, ?PATIENCE} | Options]),
    unlink(Child),
    Child.

-spec stop() -> ok.
stop() ->
    _ = whereis(unruly) =/= undefined andalso gen_server:stop(unruly),
    _ = logger:remove_handler(?MODULE),
    ok.

-spec call(atom(), [term()]) -> {ok, term()} | {error, term()}.
call(Function, Arguments) -> call(Function, Arguments, 4 * ?PATIENCE).

-spec call(atom(), [term()], timeout()) -> {ok, term()} | {error, term()}.
call(Function, Arguments, Timeout) -> hermod:call(unruly, Function, Arguments, Timeout).

%% The worker sends the message `written' after the bytes, so the VM handles them before the result.
%% The worker does not count raw bytes in the result's offset, so the result can overtake that message.
-spec write_raw(binary(), Times :: pos_integer()) -> {ok, term()} | {error, term()}.
write_raw(Bytes, Times) ->
    Result = call(write_raw, [Bytes, Times, self()]),
    case Result of
        {ok, _} -> receive written -> Result after ?PATIENCE -> error({missing, written}) end;
        {error, _} -> receive written -> Result after 0 -> Result end
    end.

%% Returns the OS pid of the worker that takes the next call.
-spec os_pid() -> pos_integer().
os_pid() ->
    {ok, OsPid} = call(os_pid, []),
    OsPid.

%% Returns whether the OS process exists and is not a zombie.
-spec runs(pos_integer()) -> boolean().
runs(OsPid) ->
    case file:read_file("/proc/" ++ integer_to_list(OsPid) ++ "/stat") of
        {ok, Stat} -> re:run(Stat, "\\) [ZX] ") =:= nomatch;
        {error, _} -> false
    end.

%% ---- the log

-spec log(logger:log_event(), logger:handler_config()) -> term().
log(#{msg := {Format, Arguments}, meta := #{hermod := _}}, #{config := Test}) ->
    Test ! {logged, unicode:characters_to_binary(io_lib:format(Format, Arguments))};
log(_, _) ->
    ok.

%% Waits for an event that matches, and returns it.
-spec logged(iodata()) -> binary().
logged(Pattern) -> lists:last(logged_until(Pattern)).

%% Returns all events up to the one that matches.
-spec logged_until(iodata()) -> [binary()].
logged_until(Pattern) -> logged_until(Pattern, []).

logged_until(Pattern, Before) ->
    receive
        {logged, Text} ->
            case re:run(Text, Pattern, [dotall]) of
                nomatch -> logged_until(Pattern, [Text | Before]);
                _ -> lists:reverse([Text | Before])
            end
    after ?PATIENCE ->
        error({not_logged, Pattern, lists:sublist(Before, 10)})
    end.

%% ---- a VM for one test

%% Runs Module:Function() in a new VM with few file descriptors and capped memory. Returns the VM's exit status and its output.
%% AddressSanitizer reserves terabytes of addresses, so its workers could not start under the cap.
-spec in_own_vm(module(), atom(), Flags :: [string()]) -> {non_neg_integer(), binary()}.
in_own_vm(Module, Function, Flags) ->
    Limits = "ulimit -n 512; " ++ case target:is_sanitized() of true -> ""; false -> "ulimit -v 4000000; " end,
    Code = io_lib:format("try unruly:load_application(), ~p:~p() of _ -> halt(0) catch C:R:S -> io:format(\"~~P~~n\", [{C, R, S}, 80]), halt(1) end.",
                         [Module, Function]),
    Arguments = ["-c", Limits ++ "exec erl \"$@\"", "sh", "-noinput", "+S", "2", "-pa", os:getenv("TEST_EBIN") | Flags] ++ ["-eval", lists:flatten(Code)],
    collect(open_port({spawn_executable, "/bin/sh"}, [binary, exit_status, stderr_to_stdout, {args, Arguments}, {env, [{"MALLOC_ARENA_MAX", "2"}]}]), []).

collect(Port, Output) ->
    receive
        {Port, {data, More}} -> collect(Port, [Output, More]);
        {Port, {exit_status, Status}} -> {Status, iolist_to_binary(Output)}
    end.
