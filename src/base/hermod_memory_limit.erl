%% @private
%% The rules of the option `memory_limit'. A worker's watchdog enforces a number of bytes
%% (c_src/watchdog/memory.h). hermod_memory_watch enforces `container'.
-module(hermod_memory_limit).
-export([watchdog_options/2, explain/2, room/1, victim/2]).
-export_type([limit/0]).

-type limit() :: pos_integer() | container | infinity.

-define(MIB, (1 bsl 20)).

%% `Proc' is the VM's folder in /proc.
-spec watchdog_options(limit(), Proc :: string()) -> {ok, [string()]} | {error, Warning :: binary()}.
watchdog_options(Limit, _) when Limit =:= infinity; Limit =:= container ->
    {ok, []};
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

%% Returns the free bytes beyond the reserve. The container is nearly full if that is negative.
-spec room(hermod_cgroup:usage()) -> integer().
room(#{limit := Limit, free := Free}) ->
    Reserve = max(32 * ?MIB, min(256 * ?MIB, Limit div 10)),
    Free - Reserve.

%% Chooses the worker to kill in a container that is nearly full. Its growth has to restore the
%% reserve, and a small growth counts only when little is free. A worker that is still in its
%% set-up comes last, because its successor would need the same memory.
-spec victim(hermod_cgroup:usage(), [{IsSetUp :: boolean(), Growth :: integer(), Worker}]) ->
          {ok, Worker} | none.
victim(Usage = #{free := Free}, Workers) ->
    Least = max(-room(Usage), ?MIB + Free div 4),
    case [Candidate || Candidate = {_, Growth, _} <- Workers, Growth >= Least] of
        [] ->
            none;
        Candidates ->
            {_, _, Worker} = lists:max(Candidates),
            {ok, Worker}
    end.
