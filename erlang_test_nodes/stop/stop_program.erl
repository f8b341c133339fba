%% Draws and shrinks the programs of stop_oracle.
%%
%% A program has the servers s1 to s4, of which s1 is the oldest, and the server `vm' in the VM.
%%
%%   place     one of places:all/0
%%   lasts     the step of each terminate
%%   inputs    what the VM sends: {cast | late, Server, Step}. A job answers the call `late',
%%             and the VM collects that answer after the stop.
%%             {typed_call | typed_cast, alone | parallel, Step} goes to a typed function of a node
%%   endless   {tick | spin | flush | poll, Server}: a timer, casts to itself, jobs that a timer
%%             starts, jobs that hm_continue starts. {ball, A, B}: two servers answer each other
%%   finishes  the servers that call hm_finish_at_stop
%%   pause     the milliseconds between the inputs and the stop
%%   extras    takes_sigterm: a library handles that signal
%%             shares: each handler reads what the first terminate frees
%%             {long_handler | backlog | slow_backlog, Server}: the last takes two thirds of the time
%%             {far, reads, Server}: its terminate sends 3 MB to the VM `far', over a slow link
%%             {far, calls, Server}: a job answers that VM's call with 3 MB, during the stop
%%             {far, pauses, Server}: that VM stands still while it gets a small answer
%%             {crowd, relay}: a step passes a job in each of 1000 younger servers without a name
%%             {crowd, room}: the terminate of each publishes to all the others, and to `vm'
%%             {crowd, Target}: the terminate of each casts to Target
%%             names_crowd: those servers have names, and pass on to `vm' what they hear. A room has 5000
%%
%% A step is {Id, Actions}. Whoever plays it writes its Id to a journal. The actions:
%%
%%   {cast | publish | post, Target, Step}  Target plays Step. For `post', a job sends it
%%   {call, Target, Step, Then}             Target plays Step. The caller plays Then after the reply
%%   {job | ordered | continue | timer, self, Step}
%%   {fork, self, Step}                     a job that forks a child, and sends it SIGTERM
%%   {work, Ms}
-module(stop_program).
-export([servers/0, plain/1, draw/0, smaller/1, expand/1, steps/1]).
-import(generated, [pick/1, one_in/1, without_one/1, with_one_smaller/2]).

-define(ALL_KINDS, [cast, cast, call, publish, job, ordered, post, timer, work, continue]).
-define(CROWD, 1000).

servers() -> [s1, s2, s3, s4].

%% Fills in the keys that a hand-written program leaves out. Its ids begin at 5.
plain(Program) ->
    Lasts = maps:merge(maps:from_list(lists:zip(servers(), [{Id, []} || Id <- [1, 2, 3, 4]])),
                       maps:from_list(maps:get(lasts, Program, []))),
    Defaults = #{inputs => [], endless => [], finishes => [], pause => 0, extras => []},
    maps:merge(Defaults, Program#{lasts => lists:sort(maps:to_list(Lasts))}).

%% ---- drawing

draw() ->
    Program = draw_any(),
    case fits_its_time(Program) of
        true -> Program;
        false -> draw()
    end.

%% A relay takes over 1000 turns, and a busy server blocks each for half a millisecond.
%% That is about the second which the parent's end gives, or a restart after the backlog.
%% A slow backlog leaves no time for other long work.
fits_its_time(#{place := Place, extras := Extras, endless := Endless}) ->
    IsBusy = lists:keymember(spin, 1, Endless) orelse lists:keymember(ball, 1, Endless),
    case {if Place =:= restarted_worker -> 1000; true -> places:work_ms(Place) end, lists:keymember(slow_backlog, 1, Extras)} of
        {1000, false} -> not (IsBusy andalso lists:member({crowd, relay}, Extras));
        {1000, true} when Place =/= restarted_worker -> false;
        {_, true} -> not (IsBusy orelse lists:any(fun(Key) -> lists:keymember(Key, 1, Extras) end, [far, crowd]));
        {_, false} -> true
    end.

draw_any() ->
    put(id, 0),
    Place = pick([sidecar, worker | places:all()]),
    Shape = pick([{3, [0, 1, 1, 2, 2, 3], ?ALL_KINDS}, {3, [0, 0, 1, 2], [fork | ?ALL_KINDS]},
                  {12, [1], ?ALL_KINDS}, {60, [1], [job, ordered, continue, continue]}]),
    Shares = one_in(8),
    LastDepth = case Shares of true -> 0; false -> pick([0, 3, min(12, element(1, Shape))]) end,
    #{place => Place,
      lasts => [{Server, step(Server, setelement(1, Shape, min(LastDepth, element(1, Shape))),
                              [cast, cast, publish])} || Server <- servers()],
      inputs => [{pick([cast, cast, cast, late]), Server, step(Server, Shape)}
                 || _ <- lists:seq(1, rand:uniform(5)), Server <- [server()]]
          ++ typed_inputs(Place),
      endless => [{pick([tick, spin, flush]), server()} || one_in(2)]
          ++ [{ball, server(), server()} || one_in(5)] ++ [{poll, server()} || one_in(30)],
      finishes => pick([[], servers(), [server()]]),
      pause => pick([0, 0, 2, 10, 30]),
      extras => [shares || Shares] ++ extras(Place, Shares)}.

server() -> pick(servers()).

%% A stop that waits for a call has also waited for all earlier casts, so some programs only cast.
typed_inputs(Place) ->
    {Count, Kinds} = pick([{0, []}, {0, []}, {6, [typed_call, typed_cast]}, {100, [typed_cast]}]),
    [{pick(Kinds), Function, step(Function, {1, [0, 0, 1], [work]})}
     || not places:is_worker(Place), _ <- lists:seq(1, Count), Function <- [pick([alone, parallel])]].

extras(Place, Shares) ->
    IsNode = not places:is_worker(Place),
    HasLink = IsNode andalso places:work_ms(Place) > 1000,
    Crowds = [relay, vm] ++ [Kind || not Shares, Kind <- [server() | [room || IsNode]]],
    [takes_sigterm || one_in(4), not places:gets_signal(Place)]
        ++ [{long_handler, server()} || one_in(12)] ++ [{backlog, server()} || one_in(8)]
        ++ [{slow_backlog, server()} || one_in(30)]
        ++ [Extra || one_in(8), Extra <- [{crowd, pick(Crowds)} | [names_crowd || one_in(2)]]]
        ++ [{far, pick([reads, reads, calls, pauses]), server()} || one_in(15), HasLink].

step(Server, {_, _, Kinds} = Shape) -> step(Server, Shape, Kinds).

%% A handler can ask for hm_continue only once.
step(Server, {Depth, Widths, _} = Shape, Kinds) ->
    Id = put(id, get(id) + 1) + 1,
    Chosen = [pick(Kinds) || Server =/= vm, Depth > 0, _ <- lists:seq(1, pick(Widths))],
    {Continues, Others} = lists:partition(fun(Kind) -> Kind =:= continue end, Chosen),
    Below = setelement(1, Shape, Depth - 1),
    {Id, [action(Kind, Server, Below) || Kind <- Others ++ lists:usort(Continues)]}.

action(work, _, _) ->
    {work, rand:uniform(5)};
action(call, Server, {Depth, _, _} = Shape) -> % a call to a younger server could deadlock the twin
    Target = pick([vm | older(Server)]),
    {call, Target, step(Target, setelement(1, Shape, min(Depth, 2))), step(Server, Shape)};
action(post, Server, Shape) ->
    Target = pick([Server | older(Server)]),
    {post, Target, step(Target, Shape)};
action(Kind, Server, Shape) when Kind =:= cast; Kind =:= publish ->
    Target = pick([vm | servers()] ++ older(Server) ++ older(Server)),
    {Kind, Target, step(Target, Shape)};
action(Kind, Server, Shape) ->
    {Kind, self, step(Server, Shape)}.

older(Server) -> [Other || Other <- servers(), Other < Server].

%% ---- shrinking

smaller(#{lasts := Lasts, inputs := Inputs, pause := Pause} = Program) ->
    Silent = [{Server, {Id, []}} || {Server, {Id, _}} <- Lasts],
    [Program#{lasts := Silent} || Silent =/= Lasts]
        ++ [Program#{Key := Shorter}
            || Key <- [extras, inputs, endless, finishes],
               Shorter <- without_one(map_get(Key, Program))]
        ++ [Program#{pause := 0} || Pause > 0]
        ++ [Program#{lasts := Simpler} || Simpler <- with_one_smaller(fun smaller_at_end/1, Lasts)]
        ++ [Program#{inputs := Simpler} || Simpler <- with_one_smaller(fun smaller_at_end/1, Inputs)].

smaller_at_end({work, _}) ->
    [];
smaller_at_end(Tuple) ->
    Size = tuple_size(Tuple),
    {Id, Actions} = element(Size, Tuple),
    [setelement(Size, Tuple, {Id, Simpler})
     || Simpler <- without_one(Actions) ++ with_one_smaller(fun smaller_at_end/1, Actions)].

%% ---- what a program does

%% Turns the extras into steps. `crowd' has the step of each member's terminate, the oldest first.
expand(#{extras := Extras} = Program) -> lists:foldl(fun expand/2, Program#{crowd => []}, Extras).

expand({long_handler, Server}, #{inputs := Inputs} = Program) ->
    Program#{inputs := [{cast, Server, {10000, [{work, 200}]}} | Inputs]};
expand({backlog, Server}, #{place := Place, inputs := Inputs} = Program) ->
    Ids = lists:seq(100001, 100000 + min(6000, 2 * places:work_ms(Place))),
    Program#{inputs := [{backlog, Server, {Id, []}} || Id <- Ids] ++ Inputs};
expand({slow_backlog, Server}, #{inputs := Inputs} = Program) ->
    Program#{inputs := [{cast, Server, {Id, [{work, 200}]}} || Id <- lists:seq(11001, 11017)] ++ Inputs};
expand({far, reads, Server}, #{lasts := Lasts} = Program) ->
    {_, {Id, Actions}} = lists:keyfind(Server, 1, Lasts),
    Step = {Id, Actions ++ [{cast, far, {10001, []}}]},
    Program#{lasts := lists:keyreplace(Server, 1, Lasts, {Server, Step})};
expand({crowd, Kind}, #{place := Place, inputs := Inputs, extras := Extras} = Program) ->
    IsLarge = Kind =:= room andalso lists:member(names_crowd, Extras) andalso places:work_ms(Place) > 1000
        andalso not target:is_sanitized(), % the sanitizers would use up the stop's time
    Size = if IsLarge -> 5 * ?CROWD; true -> ?CROWD end,
    Program#{crowd := [{20000 + Number, last_words(Kind, Number)} || Number <- lists:seq(1, Size)],
             inputs := Inputs ++ [{relay, s4, {10002, []}} || Kind =:= relay]};
expand(_, Program) ->
    Program.

last_words(relay, _) -> [];
last_words(room, Number) -> [{publish, Topic, {Base + Number, []}}
                             || {Topic, Base} <- [{room, 40000}, {vm, 30000}]];
last_words(Target, Number) -> [{cast, Target, {30000 + Number, []}}].

%% Takes an expanded program, and returns #{Id => {Player, Parent, Way}}.
%% Way has the kinds of action that lead to the step, the last one first.
steps(#{lasts := Lasts, inputs := Inputs, crowd := Crowd}) ->
    Ends = Lasts ++ [{z_crowd, Step} || Step <- Crowd], % the name sorts behind s4
    maps:from_list(lists:append([steps(Server, Step, none, [terminate]) || {Server, Step} <- Ends]
                                ++ [steps(Server, Step, none, [Kind])
                                    || {Kind, Server, Step} <- Inputs])).

steps(Player, {Id, Actions}, Parent, Way) ->
    [{Id, {Player, Parent, Way}}
     | lists:append([steps_of(Action, Player, Id, Way) || Action <- Actions])].

steps_of({work, _}, _, _, _) ->
    [];
steps_of({call, Target, {Id, _} = Step, Then}, Player, Parent, Way) ->
    steps_of({call, Target, Step}, Player, Parent, Way)
        ++ steps(Player, Then, Id, [{reply, relation(Player, Target)} | Way]);
steps_of({Kind, self, Step}, Player, Parent, Way) ->
    steps(Player, Step, Parent, [Kind | Way]);
steps_of({Kind, Target, Step}, Player, Parent, Way) ->
    steps(Target, Step, Parent, [{Kind, relation(Player, Target)} | Way]).

relation(_, Target) when Target =:= vm; Target =:= far -> Target;
relation(Player, Target) when Target < Player -> older;
relation(_, _) -> not_older.
