%% @private
%% Runs a worker under hermod-watchdog, and reads the watchdog's reports. c_src/watchdog/main.c says what a watchdog does and why.
%%
%% The owner of the port has to trap exits. When the owner exits, the watchdog stops the worker. The worker's output is forwarded to hermod_output.
-module(hermod_watchdog).
-export([node_command/1, open/5, fork/4, read/2, stop/1, stop/3, limit_follow_up/2, confirm_stop/1, defer_stop/1, abort/1, kill/1, freeze/1, cancel/2]).
-export([demand/2, close/1, os_pid/1, last_lines/1, log_crash/3, log_finding/1]).
-export_type([watchdog/0, status/0, event/0]).

-record(watchdog, {
    port :: port(),                   % for a fork, this is a socket
    is_fork = false :: boolean(),
    output :: hermod_output:output(),
    os_pid = 0 :: non_neg_integer(),  % the worker's OS pid
    frames = [] :: [binary()],        % the lines of a crash's backtrace, newest first
    findings = hermod_findings:new() :: hermod_findings:findings(),
    last_lines = [] :: [binary()]     % the newest first
}).
-opaque watchdog() :: #watchdog{}.

-type status() :: {signal, atom() | pos_integer()} | {exit_status, non_neg_integer()}.
-type event() :: none | {started, OsPid :: pos_integer()} | ready | {ended, status()}
               | {template, hermod_template:template()} | {no_template, Reason :: binary()}
               | not_forked % the only event if the template has failed to fork
               | {stopping, HasFailed :: boolean()} % a full node stops without an order, and waits for confirm_stop/1
               | grown | {out_of_memory, Bytes :: non_neg_integer()}
               | {sandbox, landlock | watchdog}
               | {cannot_enforce | bad_sandbox, Text :: binary()}. % the worker is not run, unless the sandbox is optional and cannot be enforced

-define(REPORT(Letter, Text), {eol, <<1, Letter, Text/binary>>}). % c_src/watchdog/report.h
-define(LINE_BYTES, 8200).
-define(LAST_LINES, 20).
-define(SIGNALS, [sighup, sigint, sigquit, sigill, sigtrap, sigabrt, sigbus, sigfpe, sigkill, sigusr1, sigsegv, sigusr2, sigpipe, sigalrm, sigterm,
                  sigxcpu, sigxfsz, sigprof, sigio, sigsys, sigvtalrm, sigpwr, sigstkflt, sigemt]).

%% Returns the command that starts a node with these options of `hermod start'.
-spec node_command([string()]) -> [string()].
node_command(Options) ->
    [hermod_system:program(), "start", "--watched" | Options].

%% Starts a worker with this command, which may begin with options for the watchdog. With the scope `all', descendants that leave the
%% worker's process group are killed with it, too. Fails if the VM has no free file descriptor or port.
-spec open([string() | binary()], [{string(), string() | false}], all | group | template,
           MaxLines :: pos_integer(), hermod_output:output()) -> {ok, watchdog()} | {error, term()}.
open(Arguments, Environment, Scope, MaxLines, Output) ->
    hermod_leaks:watch(),
    Program = hermod_system:watchdog(),
    Command = [integer_to_list(MaxLines), atom_to_list(Scope) | Arguments],
    try open_port({spawn_executable, Program}, [binary, exit_status, stderr_to_stdout, {line, ?LINE_BYTES}, {args, Command}, {env, Environment}]) of
        Port -> {ok, #watchdog{port = Port, output = Output}}
    catch
        error:Reason -> {error, Reason}
    end.

%% Like open/5, for a fork of the template. The arguments end with the fork's address and cookie.
-spec fork(hermod_template:template(), [string() | binary()], MaxLines :: pos_integer(), hermod_output:output()) ->
    {ok, watchdog()} | {error, term()}.
fork(Template, Arguments, MaxLines, Output) ->
    hermod_leaks:watch(),
    case hermod_template:fork(Template, [integer_to_list(MaxLines), "all" | Arguments], ?LINE_BYTES) of
        {ok, Socket} -> {ok, #watchdog{port = Socket, is_fork = true, output = Output}};
        {error, _} = Error -> Error
    end.

%% Interprets a message that the port's owner has received. `ended' is the last event, after which the owner closes the watchdog.
-spec read(term(), watchdog()) -> {event(), watchdog()} | unknown.
read({Port, {data, Report}}, Watchdog = #watchdog{port = Port}) -> report(Report, Watchdog);
read({tcp, Port, Line}, Watchdog = #watchdog{port = Port}) ->
    report({eol, binary:part(Line, 0, byte_size(Line) - 1)}, Watchdog);
read({tcp_closed, Port}, Watchdog = #watchdog{port = Port, os_pid = 0}) -> {not_forked, Watchdog};
%% The watchdog itself has failed or was killed. Its worker notices that and kills itself.
read({Port, {exit_status, Status}}, Watchdog = #watchdog{port = Port}) when Status =< 128 -> {{ended, {exit_status, Status}}, Watchdog};
read({Port, {exit_status, Status}}, Watchdog = #watchdog{port = Port}) ->
    killed(Status - 128, os:type(), Watchdog);
read({tcp_closed, Port}, Watchdog = #watchdog{port = Port}) -> {{ended, {signal, sigkill}}, Watchdog};
read({'EXIT', Port, _}, Watchdog = #watchdog{port = Port}) -> {{ended, {signal, sigkill}}, Watchdog};
read(_, _) -> unknown.

killed(9, _, Watchdog) ->
    {{ended, {signal, sigkill}}, Watchdog};
killed(15, _, Watchdog) ->
    {{ended, {signal, sigterm}}, Watchdog};
killed(31, {unix, linux}, Watchdog) ->
    Line = <<"hermod-watchdog was killed by a system call filter, such as SystemCallFilter=">>,
    {{ended, {signal, sigsys}}, remember(Line, Watchdog)};
killed(Signal, _, Watchdog) ->
    Line = <<"hermod-watchdog was killed by signal ", (integer_to_binary(Signal))/binary>>,
    {{ended, {signal, sigkill}}, remember(Line, Watchdog)}.

report(?REPORT($P, Number), Watchdog) ->
    OsPid = binary_to_integer(Number),
    {{started, OsPid}, Watchdog#watchdog{os_pid = OsPid}};
report(?REPORT($R, _), Watchdog) -> {ready, Watchdog};
report(?REPORT($O, Line), Watchdog) -> write({line, Line}, scan(Line, Watchdog));
report(?REPORT($C, Line), Watchdog) -> write({line, <<Line/binary, " [cut]">>}, Watchdog);
report(?REPORT($D, Count), Watchdog) -> write({dropped, binary_to_integer(Count)}, Watchdog);
report(?REPORT($F, Line), Watchdog = #watchdog{frames = Frames}) -> {none, Watchdog#watchdog{frames = [Line | Frames]}};
report(?REPORT($L, Line), Watchdog) -> {none, remember(Line, Watchdog)};
report({eol, <<1, $B, "landlock">>}, Watchdog) -> {{sandbox, landlock}, Watchdog};
report({eol, <<1, $B, "watchdog">>}, Watchdog) -> {{sandbox, watchdog}, Watchdog};
report(?REPORT($M, Text), Watchdog) -> {{cannot_enforce, hermod_text:printable(Text)}, Watchdog};
report(?REPORT($E, Text), Watchdog) -> {{bad_sandbox, hermod_text:printable(Text)}, Watchdog};
report(?REPORT($N, Text), Watchdog) -> write({once, <<"a worker ", Text/binary>>}, Watchdog);
report(?REPORT($T, Name), Watchdog) -> {{template, hermod_template:new(Name, os_pid(Watchdog))}, Watchdog};
report(?REPORT($U, Text), Watchdog) -> {{no_template, hermod_text:printable(Text)}, Watchdog};
report(?REPORT($G, _), Watchdog) -> {grown, Watchdog};
report(?REPORT($Q, Why), Watchdog) -> {{stopping, Why =:= <<"failed">>}, Watchdog};
report(?REPORT($K, Bytes), Watchdog) -> {{out_of_memory, binary_to_integer(Bytes)}, Watchdog};
report(?REPORT($X, Number), Watchdog) -> {{ended, {exit_status, binary_to_integer(Number)}}, Watchdog};
report(?REPORT($S, Signal), Watchdog) -> {{ended, {signal, signal(Signal)}}, Watchdog};
report({_, Line}, Watchdog) -> write({line, Line}, remember(Line, Watchdog)). % the watchdog says why it cannot start

signal(Text) ->
    case [Name || Name <- ?SIGNALS, atom_to_binary(Name) =:= Text] of
        [Name] -> Name;
        [] -> binary_to_integer(Text)
    end.

write(Item, Watchdog = #watchdog{output = Output, os_pid = OsPid}) ->
    hermod_output:write(Output, OsPid, Item),
    {none, Watchdog}.

scan(Line, Watchdog = #watchdog{findings = Before}) ->
    {Finding, Findings} = hermod_findings:add(Line, Before),
    log_finding(Finding, Watchdog),
    Watchdog#watchdog{findings = Findings}.

remember(Line, Watchdog = #watchdog{last_lines = Lines}) ->
    Watchdog#watchdog{last_lines = lists:sublist([Line | Lines], ?LAST_LINES)}.

%% ---- commands to the watchdog

%% Asks the worker to stop gracefully.
-spec stop(watchdog()) -> ok.
stop(Watchdog) -> send_command("q", Watchdog).

%% The servers first get this time for their work. The worker reads its connection up to the offset.
-spec stop(watchdog(), Offset :: non_neg_integer(), Ms :: non_neg_integer()) -> ok.
stop(Watchdog, Offset, Ms) -> send_command([integer_to_list(Offset), "i", integer_to_list(Ms), "q"], Watchdog).

%% Call it before stop/3. Once the servers have finished their backlog, other work gets at most this time.
-spec limit_follow_up(watchdog(), Ms :: non_neg_integer()) -> ok.
limit_follow_up(Watchdog, Ms) -> send_command([integer_to_list(Ms), "j"], Watchdog).

-spec confirm_stop(watchdog()) -> ok.
confirm_stop(Watchdog) -> send_command("a", Watchdog).

%% Like confirm_stop/1, but the node of a failed server runs until stop/3.
-spec defer_stop(watchdog()) -> ok.
defer_stop(Watchdog) -> send_command("w", Watchdog).

%% Ends the node with a backtrace of its own thread.
-spec abort(watchdog()) -> ok.
abort(Watchdog) -> send_command("x", Watchdog).

-spec kill(watchdog()) -> ok.
kill(Watchdog) -> send_command("k", Watchdog).

%% Turns a worker of the scope `template' into a template.
-spec freeze(watchdog()) -> ok.
freeze(Watchdog) -> send_command([os:getpid(), "f"], Watchdog).

%% Makes hm_work_is_wanted false for this call.
-spec cancel(watchdog(), CallId :: pos_integer()) -> ok.
cancel(Watchdog, Id) -> send_command([integer_to_list(Id), "c"], Watchdog).

%% Lets the stream of this call yield more items.
-spec demand(watchdog(), CallId :: pos_integer()) -> ok.
demand(Watchdog, Id) -> send_command([integer_to_list(Id), "d"], Watchdog).

send_command(Bytes, #watchdog{port = Socket, is_fork = true}) ->
    _ = gen_tcp:send(Socket, Bytes),
    ok;
send_command(Bytes, #watchdog{port = Port}) ->
    try port_command(Port, Bytes, [nosuspend]) of _ -> ok catch error:badarg -> ok end.

-spec close(watchdog()) -> ok.
close(#watchdog{port = Port}) ->
    try port_close(Port) of _ -> ok catch error:badarg -> ok end.

%% ---- information about the worker

%% Returns 0 until the worker has started.
-spec os_pid(watchdog()) -> non_neg_integer().
os_pid(#watchdog{os_pid = OsPid}) -> OsPid.

%% Returns the last output lines of a worker that has exited, oldest first.
-spec last_lines(watchdog()) -> [binary()].
last_lines(#watchdog{last_lines = Lines}) ->
    lists:reverse([hermod_text:printable(Line) || Line <- Lines]).

%% Logs that the worker has exited by itself. For a crash, the log also has the location.
-spec log_crash(watchdog(), status(), #{calls => [hermod_report:call()], sandbox => term(), noun => string()}) -> ok.
log_crash(Watchdog = #watchdog{output = Output, os_pid = OsPid, frames = Frames, findings = Findings}, Status, Known) ->
    Report = Known#{status => Status, backtrace => iolist_to_binary([[Line, $\n] || Line <- lists:reverse(Frames)]),
                    last_lines => last_lines(Watchdog), finding => hermod_findings:kept(Findings),
                    panic => hermod_findings:panic(Findings)},
    hermod_output:write(Output, OsPid, {crash, Report}).

%% Logs a sanitizer's last finding, for a worker that gets no crash report.
-spec log_finding(watchdog()) -> ok.
log_finding(Watchdog = #watchdog{findings = Findings}) -> log_finding(hermod_findings:kept(Findings), Watchdog).

log_finding([], _) ->
    ok;
log_finding(Lines, #watchdog{output = Output, os_pid = OsPid}) ->
    hermod_leaks:note(Lines),
    hermod_output:event(Output, OsPid, error, "in the worker (~b),~ts", [OsPid, hermod_report:output(#{finding => Lines})]).
