%% @private
%% The process that writes a child's events to the application's log: what its workers print, and why they exited.
%%
%% A log handler may block, and locating a crash takes time, so no other process waits for this one. Its mailbox and the rate of events both
%% have limits. Anything over a limit is dropped, and the dropped items are counted in a warning once a second.
%%
%% Events have the metadata `hermod' (the child's name) and `os_pid'. A line of the node's own log also has `log_id'.
%% They have no domain, because OTP's default handler drops events of other domains than its own.
-module(hermod_output).
-behaviour(gen_server).

-export([start_link/3, stop/1, release/1, flush/1, flush/2, write/3, event/5]).
-export([init/1, handle_call/3, handle_cast/2, handle_info/2, terminate/2]).
-export_type([output/0, item/0]).

-record(output, {
    pid :: pid(),
    counts :: atomics:atomics_ref(),
    max_waiting :: pos_integer()
}).
-opaque output() :: #output{}.

-type item() ::
    {line, binary()}
  | {dropped, pos_integer()}                % the number of lines that a watchdog has dropped
  | {once, binary()}                        % a warning that each new worker would repeat
  | {event, logger:level(), io:format(), [term()]}
  | {event, logger:level(), io:format(), [term()], [hermod_report:call()]}
  | {crash, hermod_report:report()}.

-record(state, {
    name :: hermod:name(),
    loaded :: [file:filename()],
    max_lines :: pos_integer(),
    counts :: atomics:atomics_ref(),
    os_pid = 0 :: non_neg_integer(),                     % the OS pid of the last item's worker
    logged :: #{line | event | crash => pos_integer()} | undefined, % the counts of this second; undefined while there is nothing to log
    kernel_kills = unknown :: non_neg_integer() | unknown, % see hermod_report:memory/3
    warned = #{} :: #{binary() => true},
    held = [] :: [{OsPid :: non_neg_integer(), binary()}], % see release_held/2; the newest first
    locations = #{} :: #{term() => unicode:chardata()}      % caches the locations of this second's crashes
}).

%% The indexes of the `counts' array
-define(WAITING, 1).
-define(DROPPED_LINES, 2).
-define(DROPPED_EVENTS, 3).

-define(MAX_EVENTS, 20).   % per second
-define(MAX_WARNED, 1000). % the most `once' warnings that this process ever logs
-define(MAX_CRASHES, 200).
-define(STOP_MS, 500).
-define(HOLD_MS, 50).
-define(MAX_HOLDS, 100).

%% Starts the process, linked to the caller. Returns its pid, and the value that the other functions take.
-spec start_link(hermod:name(), Loaded :: [file:filename()], MaxLines :: pos_integer()) -> {pid(), output()}.
start_link(Name, Loaded, MaxLines) ->
    Counts = atomics:new(3, []),
    {ok, Pid} = gen_server:start_link(?MODULE, #state{name = Name, loaded = Loaded, max_lines = MaxLines, counts = Counts}, []),
    {Pid, #output{pid = Pid, counts = Counts, max_waiting = 1000 + MaxLines}}.

%% Stops the process, after giving it a moment to log the waiting items.
-spec stop(output()) -> ok.
stop(#output{pid = Pid}) ->
    unlink(Pid),
    try gen_server:stop(Pid, normal, ?STOP_MS) catch exit:_ -> exit(Pid, kill), ok end.

%% Lets the process log the waiting items, however long that takes, and then exit.
-spec release(output()) -> ok.
release(#output{pid = Pid}) ->
    unlink(Pid),
    gen_server:cast(Pid, stop).

%% Waits until the queued items are logged.
-spec flush(output()) -> ok.
flush(Output) -> flush(Output, infinity).

-spec flush(output(), timeout()) -> ok.
flush(#output{pid = Pid}, Ms) ->
    try gen_server:call(Pid, flush, Ms) catch exit:_ -> ok end.

%% Queues an item, and never blocks. Crashes have a higher limit, so they are still queued when lines have filled the mailbox.
-spec write(output(), OsPid :: non_neg_integer(), item()) -> ok.
write(#output{pid = Pid, counts = Counts, max_waiting = Max}, OsPid, Item) ->
    case atomics:get(Counts, ?WAITING) < Max + if element(1, Item) =:= crash -> ?MAX_CRASHES; true -> 0 end of
        true ->
            atomics:add(Counts, ?WAITING, 1),
            gen_server:cast(Pid, {OsPid, Item});
        false ->
            drop(Item, Counts)
    end.

%% Logs a message about a worker, prefixed with the child's name.
-spec event(output(), OsPid :: non_neg_integer(), logger:level(), io:format(), [term()]) -> ok.
event(Output, OsPid, Level, Format, Arguments) ->
    write(Output, OsPid, {event, Level, Format, Arguments}).

drop({line, _}, Counts) -> atomics:add(Counts, ?DROPPED_LINES, 1);
drop({dropped, Count}, Counts) -> atomics:add(Counts, ?DROPPED_LINES, Count);
drop(_, Counts) -> atomics:add(Counts, ?DROPPED_EVENTS, 1).

%% ---- the process

-spec init(#state{}) -> {ok, #state{}}.
init(State) ->
    {ok, State#state{kernel_kills = hermod_cgroup:kernel_kills("/proc/self")}}.

-spec handle_call(term(), gen_server:from(), #state{}) -> {reply, ok | {error, unknown_call}, #state{}}.
handle_call(flush, _, State) ->
    {reply, ok, State};
handle_call(_, _, State) ->
    {reply, {error, unknown_call}, State}.

-spec handle_cast({non_neg_integer(), item()}, #state{}) -> {noreply, #state{}};
                 (stop, #state{}) -> {stop, normal, #state{}}.
handle_cast(stop, State) ->
    {stop, normal, State};
handle_cast({OsPid, {once, Text}}, State = #state{warned = Warned, counts = Counts}) ->
    atomics:sub(Counts, ?WAITING, 1),
    case is_map_key(Text, Warned) orelse map_size(Warned) >= ?MAX_WARNED of
        true ->
            {noreply, State};
        false ->
            {noreply, warn({OsPid, Text}, State#state{warned = Warned#{Text => true}})}
    end;
handle_cast(Message, State = #state{logged = undefined}) ->
    erlang:send_after(1000, self(), second_is_over),
    handle_cast(Message, State#state{logged = #{}});
handle_cast({OsPid, Item}, State = #state{counts = Counts, logged = Logged}) ->
    atomics:sub(Counts, ?WAITING, 1),
    Kind = element(1, Item),
    Count = maps:get(Kind, Logged, 0),
    case Count < limit(Kind, State) of
        true ->
            {noreply, log(Item, State#state{os_pid = OsPid, logged = Logged#{Kind => Count + 1}})};
        false ->
            drop(Item, Counts),
            {noreply, State#state{os_pid = OsPid}}
    end.

-spec handle_info(term(), #state{}) -> {noreply, #state{}}.
handle_info(second_is_over, State) ->
    log_dropped(State),
    {noreply, State#state{logged = undefined, locations = #{}}};
handle_info({release_held, HoldsLeft}, State) ->
    {noreply, release_held(HoldsLeft, State)};
handle_info(_, State) ->
    {noreply, State}.

-spec terminate(term(), #state{}) -> ok.
terminate(_, State) ->
    log_dropped(release_held(0, State)).

warn(Warning, State = #state{held = []}) -> release_held(?MAX_HOLDS, State#state{held = [Warning]});
warn(Warning, State = #state{held = Held}) -> State#state{held = [Warning | Held]}.

%% A release loads NIFs while OTP's handler `simple' is in place. That handler prints each event,
%% and later passes it to the default handler, which prints it again. So `once' warnings wait.
release_held(HoldsLeft, State = #state{held = Held}) ->
    case HoldsLeft > 0 andalso lists:member(simple, logger:get_handler_ids()) of
        true ->
            erlang:send_after(?HOLD_MS, self(), {release_held, HoldsLeft - 1}),
            State;
        false ->
            Log = fun({OsPid, Text}) ->
                log(warning, "~ts", [hermod_text:printable(Text)], State#state{os_pid = OsPid})
            end,
            lists:foreach(Log, lists:reverse(Held)),
            State#state{held = []}
    end.

limit(line, #state{max_lines = Max}) -> Max;
limit(event, _) -> ?MAX_EVENTS;
limit(crash, _) -> ?MAX_CRASHES;
limit(dropped, _) -> 0.

log({line, Line}, State) ->
    log_line(hermod_text:printable(Line), State),
    State;
log({event, Level, Format, Arguments}, State) ->
    log(Level, Format, Arguments, State),
    State;
log({event, Level, Format, Arguments, Calls}, State) ->
    log(Level, Format ++ "~ts", Arguments ++ [hermod_report:describe_calls(Calls)], hermod_report:metadata(Calls), State),
    State;
log({crash, Report}, State = #state{os_pid = OsPid, locations = Locations, loaded = Loaded}) ->
    #{status := Status, backtrace := Backtrace} = Report,
    Frames = hermod_backtrace:frames(Backtrace),
    Location = case Locations of
        #{Frames := Known} -> Known;
        #{} -> hermod_backtrace:describe(Frames, Loaded)
    end,
    Calls = maps:get(calls, Report, []),
    {Memory, Kills} = hermod_report:memory(Report, State#state.kernel_kills, "/proc/self"),
    Text = [hermod_report:cause(Status), Location, hermod_backtrace:sender(Backtrace), Memory,
            hermod_backtrace:overflow(Backtrace),
            hermod_report:describe_calls(Calls), hermod_report:output(Report)],
    log(error, "the ~s (~b) ended: ~ts", [maps:get(noun, Report, "worker"), OsPid, Text], hermod_report:metadata(Calls), State),
    State#state{locations = Locations#{Frames => Location}, kernel_kills = Kills}.

%% The lines of the node's log keep their level.
log_line(Line, State) ->
    case re:run(Line, "^\\d\\S+T\\S+ (error|warn|info|debug) +(\\S+) +(.*)", [{capture, all_but_first, binary}]) of
        {match, [Level, Id, Text]} -> log(level(Level), "~ts (~ts)", [Text, Id], #{log_id => Id}, State);
        nomatch -> log(notice, "~ts", [Line], State)
    end.

level(<<"error">>) -> error;
level(<<"warn">>) -> warning;
level(<<"info">>) -> info;
level(_) -> debug.

log_dropped(State = #state{counts = Counts, max_lines = Max}) ->
    Lines = atomics:exchange(Counts, ?DROPPED_LINES, 0),
    Events = atomics:exchange(Counts, ?DROPPED_EVENTS, 0),
    _ = Lines > 0 andalso log(warning, "~b lines of output were dropped; max_lines allows ~b a second", [Lines, Max], State),
    _ = Events > 0 andalso log(warning, "~b further log events were dropped", [Events], State),
    ok.

log(Level, Format, Arguments, State) -> log(Level, Format, Arguments, #{}, State).

log(Level, Format, Arguments, Metadata, #state{name = Name, os_pid = OsPid}) ->
    logger:log(Level, "~ts: " ++ Format, [hermod_text:label(Name) | Arguments], Metadata#{hermod => Name, os_pid => OsPid}).
