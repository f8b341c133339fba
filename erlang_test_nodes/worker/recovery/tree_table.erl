%% A fixed sample of small trees with `dependents'. In each, one dependent's call crashes the worker or hangs.
%% Options have their defaults. The module uses only public functions, so it also runs with earlier releases.
-module(tree_table).
-export([all_trees/0, sample/0, choices/1, play_all/2]).
-export([start/2, stop/1, init/1, handle_call/3]).

-define(SAMPLE_SIZE, 200).
-define(BATCH_SIZE, 50).    % the trees mostly wait, so many run at once
-define(FAULT_GAP_MS, 200).
-define(SEARCH_MS, 3000).   % Hermod searches for the dependents within a second after the boot
-define(STABLE_MS, 2000).   % a second start would have come by then
-define(RECOVERY_MS, 30000).

%% `inits' names a function of c_src/tree_table.c for each dependent. A session and a table need the earlier dependent's state.
%% With two supervisors, the first dependent has one of its own.
all_trees() ->
    Later = [repeatable, lock, session, table],
    [#{strategy => Strategy, listed => Listed, supervisors => Supervisors, inits => Inits, fault => Fault, position => Position}
     || Strategy <- [one_for_one, rest_for_one, one_for_all], Listed <- [name, supervisor], Supervisors <- [1, 2],
        First <- [repeatable, lock], Second <- Later, Rest <- [[] | [[Third] || Third <- Later]],
        Inits <- [[First, Second | Rest]], Fault <- [crash, hang], Position <- lists:seq(1, length(Inits))].

%% Returns numbered trees. Most of them hang, because a crash is the easy case.
sample() ->
    Shuffled = [Tree || {_, Tree} <- lists:sort([{erlang:phash2(choices(Tree)), Tree} || Tree <- all_trees()])],
    {Crashes, Hangs} = lists:partition(fun(#{fault := Fault}) -> Fault =:= crash end, Shuffled),
    lists:enumerate(lists:sublist(Hangs, ?SAMPLE_SIZE * 4 div 5) ++ lists:sublist(Crashes, ?SAMPLE_SIZE div 5)).

choices(#{inits := Inits} = Tree) ->
    lists:sort([{count, length(Inits)} | lists:enumerate(Inits)] ++ maps:to_list(maps:remove(inits, Tree))).

%% Returns the numbered trees that do not recover. The VM has to have finished its boot.
play_all([], _) ->
    [];
play_all(Rows, Library) ->
    {Batch, Later} = lists:split(min(?BATCH_SIZE, length(Rows)), Rows),
    Caller = self(),
    Started = while_an_application_starts(fun() ->
        [begin
             {Pid, Monitor} = spawn_monitor(fun() -> exit({recovers, play(Row, Library, Caller)}) end),
             receive {started, Pid} -> {Row, Pid, Monitor}; {'DOWN', Monitor, _, _, Reason} -> error(Reason) end
         end || Row <- Batch]
    end),
    timer:sleep(?SEARCH_MS),
    [begin Pid ! fail, timer:sleep(?FAULT_GAP_MS) end || {_, Pid, _} <- Started],
    [Row || {Row, _, Monitor} <- Started, not await_verdict(Monitor)] ++ play_all(Later, Library).

%% As at a real boot, Hermod then does not search for dependents that have not started yet.
while_an_application_starts(Fun) ->
    ok = application:load({application, ?MODULE, [{mod, {?MODULE, self()}}]}),
    {_, Monitor} = spawn_monitor(application, start, [?MODULE]),
    Starter = receive {starting, Pid} -> Pid end,
    Result = Fun(),
    Starter ! continue,
    receive {'DOWN', Monitor, _, _, _} -> ok end,
    ok = application:stop(?MODULE),
    ok = application:unload(?MODULE),
    Result.

start(normal, Caller) ->
    Caller ! {starting, self()},
    receive continue -> supervisor:start_link(?MODULE, {one_for_one, []}) end.

stop(_) -> ok.

await_verdict(Monitor) ->
    receive {'DOWN', Monitor, _, _, Reason} -> {recovers, Verdict} = Reason, Verdict end.

play({Number, #{inits := Inits, fault := Fault, position := Position} = Tree}, Library, Caller) ->
    process_flag(trap_exit, true),
    Pool = name(pool, Number),
    Names = [name(Pool, Part) || Part <- lists:seq(1, length(Inits))],
    {ok, Top} = supervisor:start_link(?MODULE, {one_for_one, children(Pool, Tree, Library)}),
    Caller ! {started, self()},
    receive fail -> ok end,
    [{_, LostWorker} | _] = states(Names),
    {'EXIT', _} = (catch gen_server:call(lists:nth(Position, Names), Fault, infinity)),
    Verdict = recovers(Pool, Names, LostWorker, erlang:monotonic_time(millisecond) + ?RECOVERY_MS),
    exit(Top, shutdown),
    receive {'EXIT', Top, _} -> Verdict end.

name(Prefix, Suffix) -> list_to_atom(lists:concat([Prefix, "_", Suffix])).

children(Pool, #{strategy := Strategy, listed := Listed, supervisors := Count, inits := Inits}, Library) ->
    Servers = [child(gen_server, name(Pool, Part), [{Pool, Init, Part}, []]) || {Part, Init} <- lists:enumerate(Inits)],
    Groups = case Count of
        1 -> [{only, Servers}];
        2 -> [{first, [hd(Servers)]}, {second, tl(Servers)}]
    end,
    Supervisors = [maps:put(type, supervisor, child(supervisor, name(Pool, Name), [{Strategy, Group}])) || {Name, Group} <- Groups],
    Dependents = [Id || #{id := Id} <- case Listed of name -> Servers; supervisor -> Supervisors end],
    [hermod:child_spec([{name, Pool}, {load, Library}, {dependents, Dependents}]) | Supervisors].

child(Behaviour, Name, Arguments) -> #{id => Name, start => {Behaviour, start_link, [{local, Name}, ?MODULE | Arguments]}}.

%% The library is asked last, because a call during the recovery would change its course.
recovers(Pool, Names, LostWorker, Deadline) ->
    Before = states(Names),
    timer:sleep(?STABLE_MS),
    IsNew = fun(State) -> State =/= down andalso element(2, State) =/= LostWorker end,
    IsUsable = fun(Part) -> hermod:call(Pool, is_usable, [Part]) =:= {ok, true} end,
    (lists:all(IsNew, Before) andalso states(Names) =:= Before andalso lists:all(IsUsable, lists:seq(1, length(Names))))
        orelse (erlang:monotonic_time(millisecond) < Deadline andalso recovers(Pool, Names, LostWorker, Deadline)).

states(Names) -> [try gen_server:call(Name, state) catch exit:_ -> down end || Name <- Names].

%% ---- the supervisors, with Elixir's default limits, and the dependents

init({Strategy, Children}) ->
    {ok, {#{strategy => Strategy, intensity => 3, period => 5}, Children}};
init({Pool, Init, Part}) ->
    {ok, Worker} = hermod:call(Pool, Init, [Part]),
    true = Worker > 0,
    {ok, {Pool, Worker}}.

handle_call(state, _, {_, Worker} = State) -> {reply, {self(), Worker}, State};
handle_call(Fault, _, {Pool, _} = State) -> {reply, {ok, _} = hermod:call(Pool, Fault, []), State}.
