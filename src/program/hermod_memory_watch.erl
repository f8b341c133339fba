%% @private
%% The one process that compares the memory of all workers. It reports their sizes to telemetry,
%% warns when the container is nearly full, and enforces `memory_limit: container'.
%%
%% NIF libraries may load before any application starts, so this process has no supervisor. The
%% first worker starts it, and it exits with the last one. Workers join again if it exits earlier.
%%
%% A container's limit is the lower of the cgroup's memory.max and memory.high, or the limit of
%% cgroup v1. With memory_limit set to container, the checks get more frequent near the limit, up to
%% every 5 ms, but wait while all dirty I/O schedulers are busy. We prefer to kill workers that have
%% finished their set-up, and never kill a template.
-module(hermod_memory_watch).
-behaviour(gen_server).

-export([start/1, join/1, set_up/1]).
-export([init/1, handle_call/3, handle_cast/2, handle_info/2]).
-export_type([worker/0]).

-type worker() :: #{name := hermod:name(),
                    os_pid := non_neg_integer(),
                    output := hermod_output:output(),
                    may_kill := boolean(),
                    is_set_up := boolean(),
                    base_bytes => integer()}. % its size after its set-up, or else at its start

-record(state, {
    proc :: string(),
    cgroups = [] :: [hermod_cgroup:cgroup()],
    workers = #{} :: #{pid() => worker()},
    timer :: reference() | undefined,
    victim :: pid() | undefined,
    next_kill_ms :: integer(),
    next_warning_ms :: integer(),
    reporter :: pid() | undefined % runs the handlers of telemetry
}).

-define(REPORT_MS, 5000).
-define(WARNING_MS, 60000).
-define(MIN_PAUSE_MS, 5).
-define(MAX_PAUSE_MS, 1000).
-define(GROWTH_PER_MS, (4 bsl 20)). % about as fast as a process can touch new pages
-define(EXIT_MS, 1000).  % how long a killed worker may take to exit
-define(SETTLE_MS, 100). % how long the cgroup's statistics may take to show that
-define(NO_LIMIT, <<"memory_limit: :container has no effect, "
                    "because no cgroup with a memory limit was found">>).

%% `Proc' is the VM's folder in /proc.
-spec start(Proc :: string()) -> ok.
start(Proc) ->
    try gen_server:start({local, ?MODULE}, ?MODULE, Proc, [{spawn_opt, [{priority, high}]}]) of
        _ -> ok
    catch
        error:system_limit -> ok % the process table is full
    end.

%% Watches the caller's worker until the caller exits. The caller gets {hermod_memory_watch, kill,
%% Bytes} if it has to kill the worker. It also gets a monitor with the tag hermod_memory_watch.
-spec join(worker()) -> worker().
join(Worker = #{base_bytes := _}) ->
    start("/proc/self"),
    _ = monitor(process, ?MODULE, [{tag, ?MODULE}]),
    gen_server:cast(?MODULE, {join, self(), Worker}),
    Worker;
join(Worker) ->
    join(with_base(Worker)).

%% The worker's growth counts from now on.
-spec set_up(worker()) -> worker().
set_up(Worker) ->
    SetUp = with_base(Worker#{is_set_up := true}),
    gen_server:cast(?MODULE, {set_up, self(), SetUp}),
    SetUp.

with_base(Worker = #{may_kill := true}) -> Worker#{base_bytes => bytes(Worker)};
with_base(Worker) -> Worker#{base_bytes => 0}.

bytes(#{os_pid := OsPid}) -> hermod_cgroup:process_bytes(OsPid).

now_ms() -> erlang:monotonic_time(millisecond).

%% ---- the process

-spec init(Proc :: string()) -> {ok, #state{}}.
init(Proc) ->
    group_leader(whereis(init), self()), % or it would die with the first worker's application
    erlang:send_after(?REPORT_MS, self(), report),
    {ok, #state{proc = Proc, cgroups = hermod_cgroup:find(Proc),
                next_kill_ms = now_ms(), next_warning_ms = now_ms()}}.

-spec handle_call(term(), gen_server:from(), #state{}) -> {reply, {error, unknown_call}, #state{}}.
handle_call(_, _, State) -> {reply, {error, unknown_call}, State}.

-spec handle_cast(term(), #state{}) -> {noreply, #state{}}.
handle_cast({join, Pid, Worker}, State = #state{workers = Workers, cgroups = Cgroups}) ->
    _ = monitor(process, Pid),
    #{may_kill := MayKill, output := Output} = Worker,
    _ = [hermod_output:write(Output, 0, {once, ?NO_LIMIT}) || MayKill, Cgroups =:= []],
    Joined = State#state{workers = Workers#{Pid => Worker}},
    case map_size(Workers) =:= 0 orelse (MayKill andalso killable(State) =:= []) of
        true -> {noreply, check(Joined)};
        false -> {noreply, Joined}
    end;
handle_cast({set_up, Pid, Worker}, State = #state{workers = All}) when is_map_key(Pid, All) ->
    {noreply, State#state{workers = All#{Pid := Worker}}};
handle_cast(_, State) ->
    {noreply, State}.

-spec handle_info(term(), #state{}) -> {noreply, #state{}} | {stop, normal, #state{}}.
handle_info({timeout, Timer, check}, State = #state{timer = Timer}) ->
    {noreply, check(State)};
handle_info({nearly_full, Usage, ReadAt}, State) when ReadAt >= State#state.next_kill_ms ->
    {noreply, kill_or_warn(Usage, now_ms(), State)};
handle_info(report, State) ->
    erlang:send_after(?REPORT_MS, self(), report),
    {noreply, report(find_new_limits(State))};
handle_info({'DOWN', _, process, Pid, _}, State = #state{workers = Workers, victim = Victim}) ->
    case maps:remove(Pid, Workers) of
        Rest when map_size(Rest) =:= 0 ->
            {stop, normal, State};
        Rest when Pid =:= Victim ->
            {noreply, State#state{workers = Rest, next_kill_ms = now_ms() + ?SETTLE_MS}};
        Rest ->
            {noreply, State#state{workers = Rest}}
    end;
handle_info(_, State) ->
    {noreply, State}.

%% A VM without a free file descriptor finds nothing.
find_new_limits(State = #state{proc = Proc}) ->
    case hermod_cgroup:find(Proc) of
        [] -> State;
        Cgroups -> State#state{cgroups = Cgroups}
    end.

report(State = #state{reporter = Reporter, workers = Workers}) ->
    case is_pid(Reporter) andalso is_process_alive(Reporter) of
        true ->
            State;
        false ->
            Named = [maps:with([name, os_pid], Worker) || Worker <- maps:values(Workers)],
            State#state{reporter = hermod_telemetry:report_memory(Named)}
    end.

%% ---- the container

%% A set-up may end while the cgroups are read. The message `nearly_full' queues behind that report,
%% so the memory of the set-up does not count as growth.
check(State = #state{cgroups = []}) ->
    check_after(?REPORT_MS, State);
check(State = #state{cgroups = Cgroups}) ->
    Now = now_ms(),
    Usages = lists:map(fun hermod_cgroup:read/1, Cgroups),
    {Room, Fullest} = lists:min([{hermod_memory_limit:room(Usage), Usage} || Usage <- Usages]),
    Checked = case Room >= 0 of
        true ->
            State#state{victim = undefined, next_kill_ms = Now};
        false ->
            self() ! {nearly_full, Fullest, Now},
            State
    end,
    check_after(pause_ms(Room, length(killable(State))), Checked).

check_after(Ms, State) -> State#state{timer = erlang:start_timer(Ms, self(), check)}.

pause_ms(_, 0) -> ?MAX_PAUSE_MS;
pause_ms(Room, Killable) when Room < 0 -> ?MIN_PAUSE_MS + Killable; % each of them is measured
pause_ms(Room, _) -> max(?MIN_PAUSE_MS, min(?MAX_PAUSE_MS, Room div ?GROWTH_PER_MS)).

killable(#state{workers = Workers}) ->
    [Entry || Entry = {_, #{may_kill := true}} <- maps:to_list(Workers)].

kill_or_warn(Usage, Now, State) ->
    Candidates = lists:map(fun candidate/1, killable(State)),
    case hermod_memory_limit:victim(Usage, Candidates) of
        {ok, {Pid, Bytes}} ->
            Pid ! {?MODULE, kill, Bytes},
            State#state{victim = Pid, next_kill_ms = Now + ?EXIT_MS};
        none when Now >= State#state.next_warning_ms ->
            warn(Usage, maps:values(State#state.workers)),
            State#state{next_warning_ms = Now + ?WARNING_MS};
        none ->
            State
    end.

candidate({Pid, Worker = #{is_set_up := IsSetUp, base_bytes := Base}}) ->
    Bytes = bytes(Worker),
    {IsSetUp, Bytes - Base, {Pid, Bytes}}.

warn(#{free := Free, limit := Limit}, Workers) ->
    {Bytes, Largest} = lists:max([{bytes(Worker), Worker} || Worker <- Workers]),
    #{os_pid := OsPid, output := Output, may_kill := MayKill} = Largest,
    Advice = case MayKill of
        true -> "it has grown too little since its set-up for memory_limit to kill it";
        false -> "memory_limit: :container kills a leaking worker before the system ends the VM"
    end,
    Format = "the container is nearly full: ~b of ~b bytes are free, "
             "and the largest worker (~b) has ~b bytes; ~s",
    hermod_output:event(Output, OsPid, warning, Format, [Free, Limit, OsPid, Bytes, Advice]).
