%% Types into iex or erl in a real terminal, which script(1) provides. The terminal belongs to the calling process.
-module(terminal).
-export([with/2, keys/3, enter/2, prompt/0, await_exit/1, hang_up/1]).

-define(PATIENCE, 60000).
-define(PROMPT, "([a-z.]*\\(\\w+@[^)]+\\)\\d+>| +\\.\\.) +").

%% Runs Fun(Terminal), and then closes the terminal.
with(Words, Fun) ->
    Command = lists:flatten(["stty rows 50 cols 400; exec ", lists:join(" ", Words)]),
    Env = [{"TERM", "xterm"}, {"SHELL", "/bin/sh"}, {"LC_ALL", "C.UTF-8"}, {"ERL_AFLAGS", false},
           {"ERL_FLAGS", "+S 1 +sbwt none +sbwtdcpu none +sbwtdio none -start_epmd false -setcookie " ++ target:cookie()}],
    Port = open_port({spawn_executable, os:find_executable("script")},
                     [{args, ["-qfc", Command, "/dev/null"]}, {env, Env}, exit_status, stderr_to_stdout, binary]),
    try Fun(Port) after hang_up(Port) end.

hang_up(Port) ->
    [os:cmd("kill -KILL " ++ integer_to_list(OsPid)) || {os_pid, OsPid} <- [erlang:port_info(Port, os_pid)]],
    ok.

%% A terminal may draw its prompt twice.
prompt() -> "\n(" ?PROMPT ")+$".

%% Returns what the terminal prints until the regular expression matches, without escape sequences.
keys(Port, Keys, Until) ->
    port_command(Port, unicode:characters_to_binary(Keys)),
    read(Port, Until, <<>>).

%% Since OTP 26, the cursor goes up after Enter, and the line is drawn again. That newline does not count.
read(Port, Until, Raw) ->
    Text = re:replace(Raw, "\n(?=[^\n]*\e\\[\\d*A)|\e\\[[\\d;?]*[A-Za-z]|[\r\b\\a]", "", [global, {return, binary}]),
    case re:run(Text, Until, [dollar_endonly]) of
        {match, _} -> Text;
        nomatch ->
            receive
                {Port, {data, More}} -> read(Port, Until, <<Raw/binary, More/binary>>);
                {Port, {exit_status, _}} -> error({terminal_exited, Text})
            after ?PATIENCE -> error({expected, Until, got, Text})
            end
    end.

%% Returns the answer to one line, without its echo and the next prompt.
enter(Port, Line) ->
    [_Echo | Rest] = string:split(keys(Port, [Line, $\r], prompt()), "\n", all),
    string:trim(iolist_to_binary(lists:join($\n, [Row || Row <- Rest, re:run(Row, ?PROMPT) =:= nomatch]))).

await_exit(Port) ->
    receive {Port, {exit_status, _}} -> ok after ?PATIENCE -> error(terminal_still_open) end.
