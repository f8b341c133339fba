%% @private
%% Reads how much memory the VM's cgroups have left. See cgroup-v2.rst and cgroup-v1/memory.rst in
%% the documentation of Linux. `Proc' is the VM's folder in /proc.
-module(hermod_cgroup).
-export([find/1, read/1, kernel_kills/1, process_bytes/1, status/2]).
-export_type([cgroup/0, usage/0]).

-record(cgroup, {
    version :: 1 | 2,
    folder :: binary(),
    family :: [binary()],                 % each of these cgroups can limit the VM's swap
    meminfo :: file:filename_all() | none % none: the kernel does not swap for this cgroup
}).
-opaque cgroup() :: #cgroup{}.

%% In bytes. Caches that the kernel can drop are free, and so is swap that the cgroup can still use.
-type usage() :: #{limit := integer(), free := non_neg_integer()}.

-define(UNLIMITED, (1 bsl 62)). % cgroup v1 shows a larger number if there is no limit
%% Pages in the swap cache are also counted as used swap.
-define(DROPPABLE, ["active_file", "inactive_file", "slab_reclaimable", "swapcached"]).

%% Returns the cgroups that have a limit. That may be an ancestor, such as a pod or a slice.
-spec find(Proc :: string()) -> [cgroup()].
find(Proc) ->
    Folders = folders(Proc),
    Family = [Folder || {2, Folder} <- Folders],
    Meminfo = meminfo(filename:dirname(Proc), Folders),
    All = [#cgroup{version = Version, folder = Folder, family = Family, meminfo = Meminfo}
           || {Version, Folder} <- Folders],
    [Cgroup || Cgroup <- All, map_get(limit, read(Cgroup)) < ?UNLIMITED].

%% With a swappiness of 0, a full cgroup does not swap. Only cgroup v1 has a value of its own.
meminfo(Root, Folders) ->
    Own = [number(Folder, "memory.swappiness", none) || {1, Folder} <- Folders],
    System = number(Root, "sys/vm/swappiness", 60),
    [Swappiness | _] = lists:filter(fun is_integer/1, Own ++ [System]),
    File = filename:join(Root, "meminfo"),
    case Swappiness > 0 andalso field("SwapTotal:", text(File), 0) > 0 of
        true -> File;
        false -> none
    end.

%% The limits are read each time, because a container can be resized.
-spec read(cgroup()) -> usage().
read(Cgroup = #cgroup{version = 2, folder = Folder}) ->
    Limit = lowest(Folder, ["memory.max", "memory.high"]),
    Stat = text(Folder, "memory.stat"),
    Droppable = lists:sum([field(Key, Stat, 0) || Key <- ?DROPPABLE]),
    Used = number(Folder, "memory.current", 0) - Droppable,
    #{limit => Limit, free => max(0, Limit - Used + free_swap(Cgroup))};
read(Cgroup = #cgroup{version = 1, folder = Folder}) ->
    Stat = text(Folder, "memory.stat"),
    {Limit, Used} = limit_and_use(Folder, Stat),
    LimitWithSwap = field("hierarchical_memsw_limit", Stat, ?UNLIMITED),
    Most = min(Limit + free_swap(Cgroup), LimitWithSwap - field("total_swap", Stat, 0)),
    #{limit => Limit, free => max(0, Most - Used)}.

%% usage_in_bytes includes the kernel's caches, so it is only for systems without statistics.
limit_and_use(Folder, <<>>) ->
    Limit = number(Folder, "memory.limit_in_bytes", ?UNLIMITED),
    {Limit, number(Folder, "memory.usage_in_bytes", 0)};
limit_and_use(_, Stat) ->
    Limit = field("hierarchical_memory_limit", Stat, ?UNLIMITED),
    %% total_rss would include the pages that an allocator has given back with MADV_FREE.
    Lists = ["total_inactive_anon", "total_active_anon", "total_unevictable"],
    {Limit, lists:sum([field(Key, Stat, 0) || Key <- Lists])}.

free_swap(#cgroup{meminfo = none}) ->
    0;
free_swap(#cgroup{meminfo = Meminfo, family = Family}) ->
    InSystem = 1024 * field("SwapFree:", text(Meminfo), 0),
    lists:min([InSystem | lists:map(fun allowed_swap/1, Family)]).

allowed_swap(Folder) ->
    case lowest(Folder, ["memory.swap.max", "memory.swap.high"]) of
        ?UNLIMITED -> ?UNLIMITED;
        Limit -> max(0, Limit - number(Folder, "memory.swap.current", 0))
    end.

lowest(Folder, Names) -> lists:min([number(Folder, Name, ?UNLIMITED) || Name <- Names]).

%% Returns how many processes the kernel has killed for lack of memory, in the nearest cgroup that
%% counts them.
-spec kernel_kills(Proc :: string()) -> non_neg_integer() | unknown.
kernel_kills(Proc) ->
    Names = #{1 => "memory.oom_control", 2 => "memory.events"},
    Texts = [text(Folder, map_get(Version, Names)) || {Version, Folder} <- folders(Proc)],
    Counts = [field("oom_kill", Text, unknown) || Text <- Texts],
    hd(lists:filter(fun is_integer/1, Counts) ++ [unknown]).

%% Returns the size of an OS process as c_src/watchdog/memory.c counts it, or 0 if it has exited.
-spec process_bytes(OsPid :: non_neg_integer()) -> integer().
process_bytes(OsPid) ->
    [Resident, Files, Swap] = status(OsPid, ["VmRSS:", "RssFile:", "VmSwap:"]),
    Resident - Files + Swap.

%% Returns these sizes of a process in bytes, or zeros if it has exited. proc(5) has them in KiB.
-spec status(OsPid :: non_neg_integer(), Keys :: [string()]) -> [non_neg_integer()].
status(OsPid, Keys) ->
    Status = text("/proc/" ++ integer_to_list(OsPid), "status"),
    [1024 * field(Key, Status, 0) || Key <- Keys].

%% ---- the folders of the VM's cgroup and of its visible ancestors, the nearest first

folders(Proc) ->
    Mounts = split(text(Proc, "mountinfo"), $\n),
    [{Version, Folder} || Line <- split(text(Proc, "cgroup"), $\n),
                          {Version, Path} <- membership(Line),
                          Mount <- Mounts,
                          {Root, Point} <- mount(Version, Mount),
                          lists:prefix(Root, Path),
                          Folder <- descend(Point, lists:nthtail(length(Root), Path))].

%% See cgroups(7). A path may contain colons.
membership(Line) ->
    [_, Rest] = binary:split(Line, <<":">>),
    case binary:split(Rest, <<":">>) of
        [<<>>, Path] -> [{2, split(Path, $/)}];
        [Names, Path] -> [{1, split(Path, $/)} || has_memory(Names)]
    end.

has_memory(Names) -> lists:member(<<"memory">>, split(Names, $,)).

%% See proc_pid_mountinfo(5).
mount(Version, Line) ->
    case lists:splitwith(fun(Field) -> Field =/= <<"-">> end, split(Line, $\s)) of
        {[_, _, _, Root, Point | _], [_ | System]} ->
            [{split(unescape(Root), $/), unescape(Point)} || is_hierarchy(Version, System)];
        _ ->
            []
    end.

is_hierarchy(2, [<<"cgroup2">> | _]) -> true;
is_hierarchy(1, [<<"cgroup">> | Rest]) -> lists:any(fun has_memory/1, Rest);
is_hierarchy(_, _) -> false.

unescape(<<$\\, Octal:3/binary, Rest/binary>>) ->
    <<(binary_to_integer(Octal, 8)), (unescape(Rest))/binary>>;
unescape(<<Byte, Rest/binary>>) ->
    <<Byte, (unescape(Rest))/binary>>;
unescape(<<>>) ->
    <<>>.

descend(Folder, []) -> [Folder];
descend(Folder, [Name | Names]) -> descend(filename:join(Folder, Name), Names) ++ [Folder].

%% ---- files

text(Folder, Name) -> text(filename:join(Folder, Name)).

%% The file server may not run yet while a release boots.
text(File) ->
    case prim_file:read_file(File) of
        {ok, Text} -> Text;
        {error, _} -> <<>>
    end.

number(Folder, Name, Default) -> integer(text(Folder, Name), Default).

field(Key, Text, Default) ->
    Starts = binary:split(<<$\n, Text/binary>>, list_to_binary([$\n, Key]), [global]),
    case [Rest || <<Blank, Rest/binary>> <- tl(Starts), Blank =:= $\s orelse Blank =:= $\t] of
        [Value | _] -> integer(Value, Default);
        [] -> Default
    end.

integer(<<$\s, Rest/binary>>, Default) -> integer(Rest, Default);
integer(<<Digit, _/binary>> = Text, _) when Digit >= $0, Digit =< $9 -> digits(Text, 0);
integer(_, Default) -> Default.

digits(<<Digit, Rest/binary>>, Sum) when Digit >= $0, Digit =< $9 ->
    digits(Rest, 10 * Sum + Digit - $0);
digits(_, Sum) ->
    Sum.

split(Text, Separator) -> binary:split(Text, <<Separator>>, [global, trim_all]).
