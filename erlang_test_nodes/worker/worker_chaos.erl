%% The property of worker_chaos_SUITE, which runs in a VM of its own. Whatever workers do, the application stays alive and its memory is bounded.
%% Every call returns in time with its own answer or an error, and nothing is left behind.
%%
%% A round starts a permanent application with two children, lets eight callers and one troublemaker draw actions from a seed, and stops the application.
%% It then runs worker_chaos_callers.
%%
%% $TEST_SEED is the seed of the first round, and $TEST_SECONDS says how long to go on. The seed fixes the actions, but not how they interleave.
%% $TEST_PACE is the percentage of that time in which rounds run. The test sleeps for the rest.
-module(worker_chaos).
-behaviour(application).
-behaviour(supervisor).
-export([main/0, hermod_modules/0]).
-export([start/2, stop/1, init/1, log/2]).
%% for worker_chaos_callers
-export([act/4, fail/2, pick/1, signal/2]).
-export_type([counts/0]).

-type counts() :: #{Outcome :: term() => pos_integer()}.

-define(ROUND_MS, 4000).
-define(CALLERS, 8).
-define(LATE_MS, 3000).        % what a busy machine may add to a timeout
-define(MAX_MEMORY, (400 bsl 20)).
-define(MAX_ATOMS, 3000).
-define(FOR_EVER, (1 bsl 60)).

-spec main() -> ok.
main() ->
    ok = logger:remove_handler(default),
    ok = logger:add_handler(default, logger_std_h, #{config => #{file => "/dev/null", filesync_repeat_interval => no_repeat}}),
    ok = logger:add_handler(?MODULE, ?MODULE, #{}),
    [ok = code:ensure_modules_loaded(element(2, application:get_key(App, modules))) || App <- [kernel, stdlib]], % as in a release
    spawn_opt(fun watch_memory/0, [link, {priority, max}]),
    Seed = list_to_integer(os:getenv("TEST_SEED", "1")),
    rounds(Seed, now_ms() + 1000 * list_to_integer(os:getenv("TEST_SECONDS", "12")), ets:all(), #{}).

rounds(Seed, End, OwnTables, Counts) ->
    persistent_term:put(?MODULE, Seed),
    Began = now_ms(),
    Counts1 = lists:foldl(fun(Of, Sum) -> maps:merge_with(fun(_, A, B) -> A + B end, Of, Sum) end, Counts,
                          round_with(Seed) ++ worker_chaos_callers:run(Seed, OwnTables)),
    Pace = list_to_integer(os:getenv("TEST_PACE", "100")),
    Rest = (now_ms() - Began) * (100 - Pace) div Pace,
    case now_ms() + Rest < End of
        true -> timer:sleep(Rest), rounds(Seed + 1, End, OwnTables, Counts1);
        false -> io:format("last seed ~b, ~b atoms, outcomes ~p~n", [Seed, erlang:system_info(atom_count), Counts1])
    end.

-spec fail(io:format(), [term()]) -> no_return().
fail(Format, Arguments) ->
    io:format(user, "seed ~b: " ++ Format ++ "~n", [persistent_term:get(?MODULE) | Arguments]),
    halt(1).

now_ms() -> erlang:monotonic_time(millisecond).

watch_memory() ->
    erlang:memory(total) > ?MAX_MEMORY andalso fail("the VM has ~p", [erlang:memory()]),
    timer:sleep(20),
    watch_memory().

%% No process of Hermod may crash.
-spec log(logger:log_event(), logger:handler_config()) -> ok.
log(#{msg := {report, #{label := {Behaviour, terminate}} = Report}}, _) when Behaviour =:= gen_server; Behaviour =:= gen_statem ->
    fail("a process has crashed: ~P", [Report, 60]);
log(_, _) ->
    ok.

%% ---- the application

-spec start(term(), [atom()]) -> {ok, pid()}.
start(_, Names) -> supervisor:start_link(?MODULE, Names).

-spec stop(term()) -> ok.
stop(_) -> ok.

%% The supervisor restarts nothing, so the VM stops when a child exits.
-spec init([atom()]) -> {ok, {supervisor:sup_flags(), [supervisor:child_spec()]}}.
init([Functions, Servers]) ->
    Options = [{load, unruly:library()}, {grace, 100}, {shutdown, 500}, {start_timeout, 30000}, {max_silence, 1000},
               {max_result, 16 bsl 20}, {max_unread, 16 bsl 20}, {max_atoms, ?MAX_ATOMS}, {max_processes, 500}, {max_memory, 200 bsl 20}],
    {ok, {#{intensity => 0}, [hermod:child_spec([{name, Functions}, {size, 3} | Options]), hermod:child_spec([{name, Servers}, {servers, [unruly_server]} | Options])]}}.

round_with(Seed) ->
    Names = [list_to_atom(Kind ++ integer_to_list(Seed)) || Kind <- ["functions", "servers"]],
    Before = leftovers(),
    ok = application:load({application, ?MODULE, [{mod, {?MODULE, Names}}]}),
    ok = application:start(?MODULE, permanent),
    Counts = act(Seed, ?CALLERS, ?ROUND_MS, fun(0) -> trouble(Names); (_) -> use(pick(Names)) end),
    [target:wait(fun() -> hermod:call(Name, echo, [still_there], 1000) =:= {ok, still_there} end) || Name <- Names],
    ok = application:stop(?MODULE),
    ok = application:unload(?MODULE),
    try target:wait(fun() -> case leftovers() -- Before of [] -> true; Left -> [{L, is_pid(L) andalso process_info(L)} || L <- Left] end end)
    catch error:{never_became_true, Left} -> fail("left behind: ~P", [Left, 60])
    end,
    Counts.

%% The OS processes that this VM has started inherit its $TEST_CHAOS.
leftovers() ->
    {ok, Descriptors} = file:list_dir("/proc/self/fd"),
    processes() ++ erlang:ports() ++ ets:all() ++ lists:duplicate(socket:number_of(), socket) ++
        [descriptor || _ <- Descriptors] ++ [{os_pid, OsPid} || OsPid <- os_processes()].

os_processes() ->
    {ok, Entries} = file:list_dir("/proc"),
    Mark = list_to_binary(["TEST_CHAOS=", os:getenv("TEST_CHAOS"), 0]),
    [Entry || Entry = [C | _] <- Entries, C >= $1, C =< $9, {ok, Environment} <- [file:read_file("/proc/" ++ Entry ++ "/environ")],
              binary:match(Environment, Mark) =/= nomatch].

%% ---- actions

%% Processes with the numbers 0 to Last repeat the action for Ms. Returns the outcomes of each.
-spec act(integer(), pos_integer(), pos_integer(), fun((non_neg_integer()) -> term())) -> [counts()].
act(Seed, Last, Ms, Action) ->
    End = now_ms() + Ms,
    Actors = [spawn_monitor(fun() ->
        rand:seed(exsss, {Seed, N, 0}),
        exit({counts, repeat(fun() -> Action(N) end, End, #{})})
    end) || N <- lists:seq(0, Last)],
    [receive
        {'DOWN', Monitor, _, _, {counts, Of}} -> Of;
        {'DOWN', Monitor, _, _, Reason} -> fail("a caller has failed: ~P", [Reason, 40])
    end || {_, Monitor} <- Actors].

repeat(Action, End, Counts) ->
    Counts1 = maps:update_with(Action(), fun(Count) -> Count + 1 end, 1, Counts),
    case now_ms() < End of
        true -> repeat(Action, End, Counts1);
        false -> Counts1
    end.

-spec pick([Item, ...]) -> Item.
pick(List) -> lists:nth(rand:uniform(length(List)), List).

trouble(Names) ->
    timer:sleep(rand:uniform(400)),
    case pick([purge, no_descriptors, restart, kill, stop]) of
        purge -> [purge(pick(hermod_modules())) || _ <- lists:seq(1, 5)];
        no_descriptors -> without_descriptors(rand:uniform(200));
        restart -> hermod:restart(pick(Names));
        Signal -> [signal(Signal, OsPid)
                   || #{os_pid := OsPid} <- [pick(maps:get(programs, hermod:info(pick(Names))))], is_integer(OsPid)]
    end,
    trouble.

%% Does nothing if another program has got the worker's pid meanwhile.
-spec signal(kill | stop, pos_integer()) -> string().
signal(Signal, OsPid) ->
    os:cmd(io_lib:format("grep -qz ^TEST_CHAOS=$TEST_CHAOS /proc/~b/environ && kill -s ~s ~b",
                         [OsPid, Signal, OsPid])).

-spec hermod_modules() -> [module()].
hermod_modules() ->
    [list_to_atom(filename:basename(File, ".beam")) || File <- filelib:wildcard(filename:join(code:lib_dir(hermod), "ebin/*.beam"))].

%% In any application, a purge kills the processes that are running old code. So there must be moments when no process runs it.
purge(Module) ->
    {module, Module} = code:load_file(Module),
    target:wait(fun() -> code:soft_purge(Module) end).

without_descriptors(Ms) ->
    End = now_ms() + Ms,
    Take = fun Take(Files) ->
        case {now_ms() < End, file:open("/dev/null", [read, raw])} of
            {true, {ok, File}} -> Take([File | Files]);
            {true, _} -> timer:sleep(1), Take(Files);
            {false, Last} -> [file:close(File) || File <- [F || {ok, F} <- [Last]] ++ Files]
        end
    end,
    Take([]).

use(Name) ->
    Token = {rand:uniform(1 bsl 60), rand:bytes(pick([0, 10, 1000, 100000, 300000]))},
    Sink = spawn(fun() -> process_flag(trap_exit, true), sink(rand:uniform(3)) end),
    Outcome = case rand:uniform(20) of
        1 -> killed_caller(Name, misdeed(Sink));
        2 -> server(Token, Sink);
        N when N =< 8 -> call(Name, misdeed(Sink), any);
        N when N =< 10 -> call(Name, {nap, [rand:uniform(30), Token]}, Token);
        _ -> call(Name, {echo, [Token]}, Token)
    end,
    exit(Sink, kill),
    Outcome.

%% Reads at once, slowly, or never.
sink(1) -> receive _ -> sink(1) end;
sink(2) -> receive _ -> timer:sleep(1), sink(2) end;
sink(3) -> timer:sleep(infinity).

misdeed(Sink) ->
    case rand:uniform(19) of
        1 -> {fail, [pick([write, abort, hang, close, {exit, rand:uniform(255)}, {raise, pick([5, 9, 15, 19])}])]};
        2 -> {print, [pick([<<"line\n">>, <<"no line end">>, rand:bytes(5000)]), pick([100, ?FOR_EVER])]};
        3 -> {new_atoms, [pick([10, 1000, 100000])]};
        4 -> {pick([integers, bytes]), [pick([1000, 500000, 20000000])]};
        5 -> {send_many, [Sink, pick([100, ?FOR_EVER]), pick([0, 5000, 1000000])]};
        6 -> {cast_many, [<<"timer", 0>>, <<"sleep", 0>>, [pick([1, infinity])], pick([10, ?FOR_EVER])]};
        7 -> {monitor_many, [Sink, 20000]};
        8 -> {start_servers, [pick([1, 1000])]};
        9 -> {start_process, [pick([fork, popen, background])]};
        10 -> {bad_result, [pick([nan, unfinished, key_twice])]};
        11 -> {until_cancelled, []};
        12 -> {write_raw, [pick([rand:bytes(rand:uniform(40)), <<0:32000>>, <<(rand:uniform(1 bsl 32) - 1):32, 112, 131, 104>>]), pick([1, ?FOR_EVER])]};
        13 -> {raw_result, [mutate(without_version(payload()))]};
        N when N =< 16 -> {write_call_socket, [answer(), pick([1, 1, 2, ?FOR_EVER])]};
        _ -> {write_raw, [frame(Sink), pick([1, 1, 1000, ?FOR_EVER])]}
    end.

call(Name, {Function, Arguments}, Expected) ->
    Timeout = pick([0, 5, 50, 200, 200, 500]),
    Began = now_ms(),
    Result = try hermod:call(Name, Function, Arguments, Timeout) catch error:Raised -> {raised, Raised} end,
    now_ms() - Began > Timeout + ?LATE_MS andalso fail("~p with a timeout of ~b ms took ~b ms", [Function, Timeout, now_ms() - Began]),
    receive Stray -> fail("the caller of ~p got ~P", [Function, Stray, 20]) after 0 -> ok end,
    case Result of
        {ok, Value} when Expected =:= any, Value =/= forged; Value =:= Expected -> ok;
        {error, Reason} when Reason =:= busy; Reason =:= timeout; Reason =:= disconnected; Reason =:= protocol_error -> Reason;
        {error, {Kind, _}} when Kind =:= signal; Kind =:= exit_status -> Kind;
        {raised, system_limit} when Expected =:= any -> system_limit;
        {raised, {bad_result, _}} when Function =:= bad_result; Function =:= raw_result -> bad_result;
        {raised, shutdown} -> shutdown; % SIGTERM has stopped the worker gracefully
        _ -> fail("~p gave ~P", [Function, Result, 20])
    end.

killed_caller(Name, {Function, Arguments}) ->
    Caller = spawn(fun() -> catch hermod:call(Name, Function, Arguments, infinity) end),
    timer:sleep(rand:uniform(25)),
    case pick([running, suspended]) of
        running -> ok;
        suspended -> catch erlang:suspend_process(Caller)
    end,
    timer:sleep(rand:uniform(25)),
    exit(Caller, kill),
    killed_caller.

%% Stray bytes that a function writes into the middle of a server's long reply become part of it. So only the number identifies the reply.
server(Token = {Number, _}, Sink) ->
    try gen_server:call(unruly_server, pick([{echo, Token}, {stream, Sink}]), 200) of
        {Number, _} -> server_ok;
        ok -> server_ok;
        Other -> fail("the server answered ~P", [Other, 20])
    catch
        exit:_ -> server_exit
    end.

%% ---- mutated frames

%% The sink's pid is not mutated. A well-formed link to another process would be a request that a worker may make.
frame(Sink) ->
    Own = {raw, <<88, 119, 16, "native@localhost", (rand:uniform(1000)):32, 0:32, 77:32>>},
    Ref = make_ref(),
    {Control, Payload} = pick([{[2, '', Sink], [payload()]}, {[6, Own, '', nobody], [payload()]}, {[33, Own, Ref], [payload()]}, {[1, Own, Sink], []},
                               {[35, 1, Own, Sink], []}, {[19, Own, Sink, Ref], []}, {[20, Own, Sink, Ref], []}, {[26, Own, Sink], [payload()]},
                               {[28, Own, Sink, Ref], [payload()]}, {[29, Ref, Own, Own, {timer, sleep, 1}, [monitor]], [term_to_binary([1])]}]),
    Pieces = [<<112, 131, 104, (length(Control))>> | [case E of {raw, Raw} -> Raw; _ -> without_version(term_to_binary(E)) end || E <- Control]] ++ Payload,
    Whole = without_version(term_to_binary(Sink)),
    Victim = pick([none | Pieces -- [Whole]]),
    Body = iolist_to_binary([case Piece of Victim -> mutate(Piece); _ -> Piece end || Piece <- Pieces]),
    <<(pick([0, 0, 0, 0, 0, 1, -1]) + byte_size(Body)):32, Body/binary>>.

%% Bytes for a call socket. The id is that of no call, so no caller may get the value `forged'.
answer() ->
    Term = pick([term_to_binary({0, return, forged}), term_to_binary(system_limit), payload()]),
    Body = <<(pick("RVNIY?")), (?FOR_EVER + rand:uniform(1000)):64, (pick([0, 0, ?FOR_EVER])):64, Term/binary>>,
    Frame = <<(byte_size(Body)):32, Body/binary>>,
    pick([Frame, Frame, mutate(Frame), binary:part(Frame, 0, rand:uniform(byte_size(Frame))),
          <<0:32>>, <<-1:32, Body/binary>>, rand:bytes(rand:uniform(40))]).

payload() ->
    Term = pick([{ok, [1, 2.5, "text", <<"bytes">>, 1 bsl 80]}, #{a => <<1:3>>, b => make_ref()}, fun lists:sum/1, lists:duplicate(3000, x)]),
    term_to_binary(Term, pick([[], [], [compressed]])).

without_version(<<131, Term/binary>>) -> Term.

-spec mutate(binary()) -> binary().
mutate(Bytes) ->
    At = rand:uniform(byte_size(Bytes)) - 1,
    <<Before:At/binary, _, After/binary>> = Bytes,
    iolist_to_binary([Before, pick([<<>>, rand:bytes(1), rand:bytes(1), rand:bytes(2), <<255>>]), pick([After, After, After, <<>>]), pick([<<>>, <<>>, <<0>>])]).
