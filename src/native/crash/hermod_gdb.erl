%% @private
%% Runs gdb on a worker. A port has no terminal, so a process passes lines between gdb and the user.
-module(hermod_gdb).
-export([attach/1, await/1]).

-define(READY, "hermod: gdb is ready").

%% Returns when gdb traces the worker. At a crash, gdb prints the stack and asks for commands.
-spec attach(OsPid :: pos_integer()) -> {ok, pid()} | {error, unicode:chardata()}.
attach(OsPid) ->
    case os:find_executable("gdb") of
        false ->
            {error, "gdb is not installed"};
        Program ->
            Caller = self(),
            {Pid, Monitor} = spawn_monitor(fun() -> run(Program, OsPid, Caller) end),
            receive
                {Pid, attached} -> demonitor(Monitor, [flush]), {ok, Pid};
                {'DOWN', Monitor, _, _, _} ->
                    {error, "gdb cannot attach to the worker; use --wait, and run sudo gdb in another terminal"}
            end
    end.

%% Waits until gdb has exited, which it does once the worker is gone.
-spec await(pid()) -> ok.
await(Pid) ->
    Monitor = monitor(process, Pid),
    receive {'DOWN', Monitor, _, _, _} -> ok end.

run(Program, OsPid, Caller) ->
    Commands = ["set confirm off", "set pagination off", "set prompt (gdb) ", "handle SIGPIPE nostop noprint",
                "attach " ++ integer_to_list(OsPid), "break __sanitizer::Die", % where a sanitizer exits
                "echo " ?READY "\\n", "continue", "backtrace 30"],
    Arguments = ["-q", "-nx" | lists:append([["-ex", Command] || Command <- Commands])],
    Port = open_port({spawn_executable, Program}, [binary, exit_status, stderr_to_stdout, {args, Arguments}]),
    [Before | After] = read_start(Port, <<>>),
    case is_traced(OsPid) of
        true -> Caller ! {self(), attached}, relay(Port, OsPid, iolist_to_binary(After));
        false -> print(Before)
    end.

read_start(Port, Text) ->
    case binary:split(Text, <<?READY "\n">>) of
        [_, _] = Parts -> Parts;
        _ ->
            receive
                {Port, {data, More}} -> read_start(Port, <<Text/binary, More/binary>>);
                {Port, {exit_status, _}} -> [Text]
            end
    end.

relay(Port, OsPid, Text) ->
    [Unfinished | Lines] = lists:reverse(binary:split(Text, <<"\n">>, [global])),
    print(iolist_to_binary([[Line, $\n] || Line <- lists:reverse(Lines)])),
    Rest = case re:run(Unfinished, "\\(gdb\\) $|^ *>$", [{capture, none}]) of
        match -> port_command(Port, command(Unfinished, OsPid)), <<>>;
        nomatch -> Unfinished
    end,
    receive
        {Port, {data, More}} -> relay(Port, OsPid, <<Rest/binary, More/binary>>);
        {Port, {exit_status, _}} -> print(Rest)
    end.

command(Prompt, OsPid) ->
    case is_traced(OsPid) andalso io:get_line(hermod_text:printable(Prompt)) of
        Line when is_list(Line); is_binary(Line) -> unicode:characters_to_binary([string:chomp(Line), $\n]);
        _ when binary_part(Prompt, byte_size(Prompt), -1) =:= <<">">> -> <<"end\n">>;
        _ -> <<"quit\n">>
    end.

print(Text) ->
    io:put_chars(lists:join($\n, [hermod_text:printable(Line) || Line <- binary:split(Text, <<"\n">>, [global])])).

is_traced(OsPid) ->
    case file:read_file(lists:concat(["/proc/", OsPid, "/status"])) of
        {ok, Status} -> re:run(Status, "^TracerPid:\\s+[1-9]", [multiline, {capture, none}]) =:= match;
        {error, _} -> false
    end.
