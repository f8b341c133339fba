%% @private
%% Runs a tool of the system that inspects a library, such as addr2line or ldd.
-module(hermod_tool).
-export([run/2]).

-define(TOOL_MS, 10000).

%% Returns the lines that a tool prints, or [] if the tool is not installed or fails.
-spec run(Name :: string(), Arguments :: [string() | binary()]) -> [binary()].
run(Name, Arguments) ->
    try
        Port = open_port({spawn_executable, os:find_executable(Name)}, [binary, exit_status, stderr_to_stdout, {args, Arguments}]),
        [Line || Line <- binary:split(collect(Port, []), <<"\n">>, [global, trim]), not is_complaint(Name, Line)]
    catch
        error:_ -> []
    end.

-spec is_complaint(Name :: string(), binary()) -> boolean().
is_complaint(Name, Line) -> lists:prefix(Name ++ ": ", binary_to_list(Line)).

-spec collect(port(), iodata()) -> binary().
collect(Port, Text) ->
    receive
        {Port, {data, More}} -> collect(Port, [Text, More]);
        {Port, {exit_status, 0}} -> iolist_to_binary(Text);
        {Port, {exit_status, _}} -> <<>>
    after ?TOOL_MS ->
        port_close(Port),
        <<>>
    end.
