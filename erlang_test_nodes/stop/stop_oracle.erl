%% Compares Hermod's stop with a supervisor's, for the programs of stop_program.
%% Hermod has to play each step that the GenServers play at two paces, unless a race decides.
-module(stop_oracle).
-behaviour(generated).
-export([draw/0, findings/2, smaller/1]).

-define(ATTEMPTS, 4).
-define(PATIENT_MS, 10000).

draw() -> stop_program:draw().
smaller(Program) -> stop_program:smaller(Program).

findings(Drawn, Context) ->
    Program = stop_program:expand(Drawn),
    Steps = stop_program:steps(Program),
    [Quick, Slow] = [ordsets:from_list(stop_run:twin(Program, Pace)) || Pace <- [0, 1]],
    Sure = [Id || Id <- ordsets:intersection(Quick, Slow), not is_race(map_get(Id, Steps))],
    attempt(Program#{steps => Steps, sure => Sure}, Context, #{}, ?ATTEMPTS).

%% A timer, or a message to a server that is not older, races with the supervisor's signal.
is_race({_, _, Way}) ->
    lists:any(fun(timer) -> true; ({_, not_older}) -> true; (_) -> false end, Way).

%% The first attempt has default options. A busy machine can use up their time. After its
%% backlog, a restart has only a second.
attempt(#{place := Place} = Program, Context, Options, Left) ->
    #{ms := Ms} = Result = stop_run:hermod(Program, Context, Options),
    IsLate = Ms >= maps:get(work_ms, Options, places:work_ms(Place))
        orelse Place =:= restarted_worker andalso Ms >= 1000 andalso not is_map_key(work_ms, Options),
    case compare(Program, Result#{is_late => IsLate}) of
        [_ | _] when IsLate, Left > 1 ->
            attempt(Program, Context, maps:from_list([{work_ms, ?PATIENT_MS} || is_atom(Place)]),
                    Left - 1);
        Findings ->
            Findings
    end.

%% ---- the permitted differences
%%
%% 1. After the first terminate, hm_post fails and no reply arrives. Both need the event loop, whose
%%    callbacks could use what that terminate has freed.
%% 2. Without hm_finish_at_stop, a stop need not wait for a call that another call's callback has
%%    made. An idle consumer asks for its next task there, and its queue may never answer. Nothing
%%    tells that call from the second step of an order.
%%
%% The generator draws no program for the other differences:
%%
%% 3. All servers share one time, because they share one OS process, which its parent kills. So the
%%    work of all has to fit into that time, and only one server polls without end.
%% 4. A server without a name may miss what a terminate publishes, and so may one of a crowd with
%%    names. Each of n servers would handle up to n publications, which cannot fit into any time.
%% 5. A stop does not wait for a call without a timeout, or for the calls and jobs of init.
%%    These are how a server waits for an event that may never come.
%% 6. After its backlog, a restart leaves a second for calls and for jobs that start each other.
%%    A poller looks the same, and would keep all callers waiting for five seconds.

%% Returns `no', or how the program learns of the loss.
permitted({_, _, Way} = Step, Program) ->
    case {Way, lists:last(Way), follows_unawaited_reply(Step, Program)} of
        {[{post, _} | _], Cause, Follows} when Cause =:= terminate; Follows -> error_code; % 1
        {_, _, true} -> log;
        _ -> no
    end.

follows_unawaited_reply({_, Parent, _} = Step, #{steps := Steps} = Program) ->
    is_unawaited_reply(Step, Program)
        orelse Parent =/= none andalso follows_unawaited_reply(map_get(Parent, Steps), Program).

is_unawaited_reply({Player, _, [{reply, _} | Before]}, #{finishes := Finishing}) ->
    case {lists:last(Before), lists:dropwhile(fun(Kind) -> Kind =:= continue end, Before)} of
        {terminate, _} -> true; % 1
        {_, [{reply, _} | _]} -> not lists:member(Player, Finishing); % 2
        _ -> false
    end;
is_unawaited_reply(_, _) ->
    false.

%% A poller takes all of the time for the work.
polls(#{endless := Endless}) -> lists:keymember(poll, 1, Endless).

%% ---- the comparison

compare(#{steps := Steps} = Program, #{journal := Journal, outside := Outside} = Result) ->
    Inside = [Id || Id <- Journal, is_integer(Id)],
    Played = Inside ++ Outside,
    InOrder = [{Id, Step} || Id <- Inside, #{Id := Step} <- [Steps]],
    losses(Program, Played, Result)
        ++ [{played_twice, Id} || Id <- Played -- lists:usort(Played)]
        ++ wrong_order(InOrder) ++ overlap(Journal) ++ faults(Program, Result) ++ wrong_log(Program, Result).

%% Reports only the first lost step of each way, and each kind of loss once.
losses(#{steps := Steps, sure := Sure} = Program, Played, #{log := Log}) ->
    Lost = maps:without(Played, maps:with(Sure, Steps)),
    IsLogged = has(Log, "node.unfinished|node.drain"),
    lists:ukeysort(1, [{{Kind, lists:last(Way), hd(Way)}, Id}
                       || {Id, {_, Parent, Way} = Step} <- maps:to_list(Lost),
                          not is_map_key(Parent, Lost),
                          Kind <- case permitted(Step, Program) of
                                      no -> [lost];
                                      log -> [lost_silently || not IsLogged];
                                      error_code -> []
                                  end]).

wrong_order(InOrder) ->
    Ends = [Player || {_, {Player, _, [terminate]}} <- InOrder],
    Backlog = [Id || {Id, {_, _, [backlog]}} <- InOrder],
    [{terminates, lists:sublist(Ends, 8)}
     || Ends =/= lists:reverse(lists:sort(Ends)) orelse stop_program:servers() -- Ends =/= []]
        ++ [{backlog_out_of_order, none} || Backlog =/= lists:sort(Backlog)]
        ++ [{played_after_terminate, Id} || Id <- after_terminate(InOrder, [])].

%% After a restart, a server's init may load what its terminate has saved.
overlap([started | Later]) ->
    Old = lists:takewhile(fun(Entry) -> Entry =/= started end, Later),
    [{init_before_terminate, none} || not lists:keymember(ended, 1, Old)].

after_terminate([], _) ->
    [];
after_terminate([{_, {Player, _, [terminate]}} | Later], Ended) ->
    after_terminate(Later, lists:usort([Player | Ended]) -- [z_crowd]);
after_terminate([{Id, {Player, _, _}} | Later], Ended) ->
    [Id || lists:member(Player, Ended)] ++ after_terminate(Later, Ended).

%% A real signal interrupts a system call, as in any C program.
faults(#{place := Place} = Program, #{journal := Journal, answers := Answers} = Result) ->
    [{Fault, none} || {fault, Fault} <- lists:usort(Journal),
                      not (Fault =:= interrupted andalso places:gets_signal(Place))]
        ++ [{unanswered, Answer} || Answer <- Answers, not is_reply(Answer)]
        ++ [{takes_all_its_time, Ms} || #{is_late := true, ms := Ms} <- [Result], not polls(Program)].

is_reply({reply, _}) -> true;
is_reply(_) -> false.

wrong_log(#{place := Place}, #{log := Log}) ->
    Cause = case places:gets_signal(Place) of true -> "on SIGTERM"; false -> "parent has ended" end,
    [{crash, Line} || Line <- Log, has([Line], "Sanitizer|SIG(?!TERM)|killed|exit status [1-9]")]
        ++ [{wrong_cause, Log} || is_tuple(Place), not has(Log, "node.stop .*" ++ Cause)].

has(Lines, Pattern) ->
    lists:any(fun(Line) -> re:run(Line, Pattern, [unicode]) =/= nomatch end, Lines).
