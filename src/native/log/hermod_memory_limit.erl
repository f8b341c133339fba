%% @private
%% Turns the option `memory_limit' into options for the watchdog, which enforces it (c_src/watchdog/memory.h).
%% Also reads what the kernel has done about its own limits.
-module(hermod_memory_limit).
-export([watchdog_options/2, explain/2, kernel_kills/1]).

-type limit() :: pos_integer() | container | infinity.

-define(MAX_CGROUPS, 8).
-define(UNLIMITED, (1 bsl 62)). % cgroup v1 shows a larger number if there is no limit

%% `Proc' is the VM's folder in /proc.
-spec watchdog_options(limit(), Proc :: string()) -> {ok, [string() | binary()]} | {error, Warning :: binary()}.
watchdog_options(infinity, _) ->
    {ok, []};
watchdog_options(container, Proc) ->
    case lists:sublist(lists:filter(fun has_limit/1, cgroups(Proc)), ?MAX_CGROUPS) of
        [] -> {error, <<"memory_limit: :container has no effect, because no cgroup with a memory limit was found">>};
        Folders -> {ok, lists:append([["--cgroup", Folder] || Folder <- Folders])}
    end;
watchdog_options(Bytes, Proc) ->
    case file:read_file_info(Proc ++ "/status", [raw]) of
        {ok, _} -> {ok, ["--memory-limit", integer_to_list(Bytes)]};
        {error, _} -> {error, <<"memory_limit has no effect, because it needs the /proc of Linux">>}
    end.

%% Says why a worker of this size was killed.
-spec explain(limit(), Bytes :: non_neg_integer()) -> io_lib:chars().
explain(container, Bytes) ->
    io_lib:format("it had grown to ~b bytes of memory, and its container was nearly full (memory_limit)", [Bytes]);
explain(Limit, Bytes) ->
    io_lib:format("it had ~b bytes of memory, more than its memory_limit of ~p", [Bytes, Limit]).

%% Returns how many processes the kernel has killed for lack of memory, in the nearest cgroup that counts them.
-spec kernel_kills(Proc :: string()) -> non_neg_integer() | unknown.
kernel_kills(Proc) ->
    Files = [filename:join(Folder, Name) || Folder <- cgroups(Proc), Name <- ["memory.events", "memory.oom_control"]],
    first_count(Files).

first_count([]) ->
    unknown;
first_count([File | Files]) ->
    case [Count || <<"oom_kill ", Count/binary>> <- lines(File)] of
        [Count] -> binary_to_integer(Count);
        _ -> first_count(Files)
    end.

%% Returns the folders of the VM's cgroup and of its visible ancestors. A pod or a slice may have the limit.
cgroups(Proc) ->
    Mounts = lines(Proc ++ "/mountinfo"),
    [Folder || Line <- lines(Proc ++ "/cgroup"), {Type, Path} <- membership(Line),
               Mount <- Mounts, {Root, Point} <- mount(Type, Mount), lists:prefix(Root, Path),
               Folder <- folders(Point, lists:nthtail(length(Root), Path))].

%% See cgroups(7). A path may contain colons.
membership(Line) ->
    [_, Rest] = binary:split(Line, <<":">>),
    case binary:split(Rest, <<":">>) of
        [<<>>, Path] -> [{<<"cgroup2">>, split(Path, $/)}];
        [Names, Path] -> [{<<"cgroup">>, split(Path, $/)} || lists:member(<<"memory">>, split(Names, $,))]
    end.

%% See proc_pid_mountinfo(5).
mount(Type, Line) ->
    case lists:splitwith(fun(Field) -> Field =/= <<"-">> end, split(Line, $\s)) of
        {[_, _, _, Root, Point | _], [_, Type | _]} -> [{split(unescape(Root), $/), unescape(Point)}];
        _ -> []
    end.

unescape(<<$\\, Octal:3/binary, Rest/binary>>) -> <<(binary_to_integer(Octal, 8)), (unescape(Rest))/binary>>;
unescape(<<Byte, Rest/binary>>) -> <<Byte, (unescape(Rest))/binary>>;
unescape(<<>>) -> <<>>.

folders(Folder, []) -> [Folder];
folders(Folder, [Name | Names]) -> folders(filename:join(Folder, Name), Names) ++ [Folder].

has_limit(Folder) ->
    Limits = lines(filename:join(Folder, "memory.max")) ++ lines(filename:join(Folder, "memory.limit_in_bytes")),
    lists:any(fun(Limit) -> Limit =/= <<"max">> andalso binary_to_integer(Limit) < ?UNLIMITED end, Limits).

%% The file server may not run yet while a release boots.
lines(File) ->
    case prim_file:read_file(File) of
        {ok, Text} -> split(Text, $\n);
        {error, _} -> []
    end.

split(Text, Separator) -> binary:split(Text, <<Separator>>, [global, trim_all]).
