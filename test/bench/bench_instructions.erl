%% Counts the instructions that a program executes, with Valgrind's callgrind. Unlike a time, the count hardly
%% depends on the machine's load. It covers all threads of the program, and excludes the kernel.
-module(bench_instructions).
-export([command/1, count/2]).

%% Returns a shell command that runs Command under callgrind, in the same OS process and about 50 times slower.
%% The tunables keep memcpy and memset from using `rep', which callgrind counts once for each byte.
-spec command(string()) -> string().
command(Command) ->
    "env GLIBC_TUNABLES=glibc.cpu.x86_rep_movsb_threshold=0x7fffffff:glibc.cpu.x86_rep_stosb_threshold=0x7fffffff "
    "valgrind --quiet --tool=callgrind --vgdb-prefix=\"$HOME/vgdb\" "
    "--callgrind-out-file=\"$HOME/callgrind.%p\" " ++ Command.

%% Returns the instructions that such a process executes while Work runs.
-spec count(OsPid :: string(), Work :: fun(() -> term())) -> non_neg_integer().
count(OsPid, Work) ->
    _ = since_last_dump(OsPid),
    _ = Work(),
    since_last_dump(OsPid).

-spec since_last_dump(string()) -> non_neg_integer().
since_last_dump(OsPid) ->
    Home = os:getenv("HOME"),
    Output = os:cmd("vgdb --vgdb-prefix=\"$HOME/vgdb\" --max-invoke-ms=10 --pid=" ++ OsPid ++ " dump"),
    case filelib:wildcard("callgrind." ++ OsPid ++ ".*", Home) of
        [Name] -> take_total(filename:join(Home, Name));
        _ -> error({no_callgrind_dump, Output})
    end.

-spec take_total(file:filename_all()) -> non_neg_integer().
take_total(File) ->
    {ok, Dump} = file:read_file(File),
    ok = file:delete(File),
    %% callgrind_annotate takes the cost of a call that began before the dump for the caller's own.
    Profile = binary:replace(Dump, <<"\ncalls=0 ">>, <<"\ncalls=1 ">>, [global]),
    ok = file:write_file(os:getenv("BENCH_PROFILE", "/dev/null"), Profile),
    {match, [Total]} = re:run(Dump, "^totals: ([0-9]+)", [multiline, {capture, all_but_first, binary}]),
    binary_to_integer(Total).
