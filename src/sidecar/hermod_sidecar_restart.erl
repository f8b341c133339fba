%% @private
%% The process that restarts a supervised node on request, with the siblings that its supervisor would restart.
%%
%% It stops and starts them by their ids. That uses up none of the supervisor's restarts, and a failed
%% start does not end the supervisor. The process then stays, and tries again until they run.
%% It is a process of its own, because the caller may be one of those siblings.
%%
%% The pause between the attempts begins with a second, and doubles up to 30 seconds. If a sibling
%% fails meanwhile and takes the node down, the request waits until both are back.
-module(hermod_sidecar_restart).
-export([restart/1, sidecars/0]).

-type result() :: ok | {error, load_failed | not_started}.
-type caller() :: {Alias :: reference(), Ancestry :: [pid()]}.

-define(LOOK_MS, 100).
-define(FIRST_PAUSE_MS, 1000).
-define(MAX_PAUSE_MS, 30000).

%% A caller that the restart stops gets `ok' at once. Otherwise it could not run its terminate.
%% So does a caller for which the restart has to wait, as for Phoenix's code reloader, and one that the supervisor is stopping.
-spec restart(hermod_sidecars:sidecar()) -> result().
restart(#{supervisor := undefined}) ->
    {error, not_started};
restart(Sidecar = #{name := Name}) ->
    Pid = case hermod_registry:find({?MODULE, Name}) of
              {Known, _} -> Known;
              undefined -> proc_lib:spawn(fun() -> init(Sidecar) end)
          end,
    Alias = monitor(process, Pid, [{alias, reply_demonitor}]),
    Pid ! {restart, {Alias, ancestry(self())}},
    await(Alias, Sidecar).

-spec await(Alias :: reference(), hermod_sidecars:sidecar()) -> result().
await(Alias, Sidecar = #{supervisor := Supervisor}) ->
    receive
        {Alias, Result} -> Result;
        {'DOWN', Alias, _, _, Reason} when Reason =:= normal; Reason =:= noproc -> restart(Sidecar);
        {'DOWN', Alias, _, _, _} -> {error, not_started}
    after ?LOOK_MS ->
        case lists:any(fun(Client) -> waits_for(Supervisor, Client) end, [self() | hermod_supervisor:callers(self())]) of
            true ->
                demonitor(Alias, [flush]),
                receive {Alias, Result} -> Result after 0 -> ok end;
            false ->
                await(Alias, Sidecar)
        end
    end.

-spec waits_for(Supervisor :: pid(), Client :: pid()) -> boolean().
waits_for(Supervisor, Client) ->
    Client =:= Supervisor orelse hermod_supervisor:waits_for(Supervisor, ancestry(Client)).

%% Returns the nodes that are being restarted, or have failed to start.
-spec sidecars() -> [hermod_sidecars:sidecar()].
sidecars() ->
    [Sidecar || {_, Sidecar} <- hermod_registry:match({?MODULE, '_'})].

-spec ancestry(pid()) -> [pid()].
ancestry(Pid) ->
    Others = lists:append([Pids || {dictionary, Entries} <- [process_info(Pid, dictionary)], {Key, Pids} <- Entries,
                                   Key =:= '$ancestors' orelse Key =:= '$callers', is_list(Pids)]),
    [Pid | [case is_atom(Other) of true -> whereis(Other); false -> Other end || Other <- Others]].

%% If another request has come first, this process exits, and its caller finds the other one.
-spec init(hermod_sidecars:sidecar()) -> ok.
init(Sidecar = #{name := Name, supervisor := Supervisor}) ->
    hermod_registry:detach(),
    monitor(process, Supervisor),
    case hermod_registry:add({?MODULE, Name}, {self(), Sidecar}) of
        true -> serve(Sidecar, [], infinity);
        false -> ok
    end.

%% Stopped has the ids that the last request could not start again, in the order of their starts.
-spec serve(hermod_sidecars:sidecar(), Stopped :: [term()], PauseMs :: timeout()) -> ok.
serve(_, [], PauseMs) when PauseMs =/= infinity ->
    ok;
serve(Sidecar = #{name := Name}, Stopped, PauseMs) ->
    receive
        {restart, Caller = {Alias, _}} ->
            {Result, Left} = run(hermod_sidecars:running(Name), Sidecar, Stopped, Caller),
            Alias ! {Alias, Result},
            serve(Sidecar, Left, ?FIRST_PAUSE_MS);
        {'DOWN', _, process, _, _} ->
            exit(shutdown)
    after PauseMs ->
        case hermod_sidecars:running(Name) of
            undefined -> serve(Sidecar, element(2, cycle(Sidecar, [], Stopped)), min(2 * PauseMs, ?MAX_PAUSE_MS));
            _ -> serve(Sidecar, Stopped, infinity) % somebody else has started the node, and a failed attempt would stop it
        end
    end.

-spec run(Running :: hermod_sidecars:sidecar() | undefined, hermod_sidecars:sidecar(), Stopped :: [term()], caller()) ->
    {result(), Stopped :: [term()]}.
run(undefined, Sidecar, Stopped = [_ | _], _) ->
    cycle(Sidecar, [], Stopped);
run(undefined, _, [], _) ->
    {{error, not_started}, []};
run(Sidecar = #{pid := Pid, supervisor := Supervisor}, _, Stopped, {Alias, Ancestry}) ->
    case hermod_supervisor:child(Supervisor, Pid) of
        #{restart := temporary} ->
            {{error, not_started}, []};
        #{id := Id} ->
            Children = wanted(hermod_supervisor:restarted_with(Supervisor, [Id]), Stopped),
            _ = [Alias ! {Alias, ok} || {_, Child} <- Children, lists:member(Child, Ancestry)],
            Ids = [Each || {Each, _} <- Children],
            cycle(Sidecar, lists:reverse(Ids), Ids);
        #{} ->
            {replace_dynamic(Sidecar), []};
        undefined ->
            {await_successor(Sidecar), Stopped} % the node has failed meanwhile
    end.

%% A child without a process stays down, unless a restart has stopped it, or it waits behind a start that the supervisor repeats.
-spec wanted([hermod_supervisor:child()], Stopped :: [term()]) -> [{Id :: term(), pid() | restarting | undefined}].
wanted(Children, Stopped) ->
    States = [{Id, State} || {Id, State, _, _} <- Children],
    {Settled, Waiting} = lists:splitwith(fun({_, State}) -> State =/= restarting end, States),
    [Child || Child = {Id, State} <- Settled, State =/= undefined orelse lists:member(Id, Stopped)] ++ Waiting.

%% The first start is in the supervisor's mailbox before the first stop has ended. So under
%% one_for_one, a caller that has crashed meanwhile restarts only when the node is back.
-spec cycle(hermod_sidecars:sidecar(), Stop :: [term()], Start :: [term(), ...]) -> {result(), Stopped :: [term()]}.
cycle(Sidecar = #{name := Name, supervisor := Supervisor}, Stop, Start) ->
    case start_each(Sidecar, ask_to_stop(Supervisor, Stop), Start) of
        ok ->
            {ok, []};
        {Id, Reason} ->
            %% That child may have crashed the node. The supervisor would then repeat both starts until it gives up.
            lists:foreach(fun reply/1, ask_to_stop(Supervisor, lists:reverse(Start))),
            logger:error("hermod: ~ts did not start again: ~ts~nThese children stay stopped until a later attempt, recompile or restart of ~0tp: ~ts",
                         [one_line(Id), explain(Reason), Name, one_line(Start)], #{hermod => Name}),
            {{error, load_failed}, Start}
    end.

-spec ask_to_stop(pid(), Ids :: [term()]) -> [gen_server:request_id()].
ask_to_stop(Supervisor, Ids) ->
    [hermod_supervisor:request_stop(Supervisor, Id) || Id <- Ids].

-spec start_each(hermod_sidecars:sidecar(), Stops :: [gen_server:request_id()], Ids :: [term()]) -> ok | {Id :: term(), Reason :: term()}.
start_each(_, _, []) ->
    ok;
start_each(Sidecar = #{supervisor := Supervisor}, Stops, [Id | Later]) ->
    Request = hermod_supervisor:request_start(Supervisor, Id),
    lists:foreach(fun reply/1, Stops),
    case hermod_supervisor:start_result(reply(Request)) of
        {error, Reason} ->
            {Id, Reason};
        ok ->
            %% If the node has failed meanwhile, the next child must not start between two of the supervisor's own attempts.
            hermod_supervisor:await_retries(Supervisor, fun() -> Later =:= [] andalso has_successor(Sidecar) end),
            start_each(Sidecar, [], Later)
    end.

-spec reply(gen_server:request_id()) -> term().
reply(Request) ->
    case gen_server:receive_response(Request, infinity) of
        {reply, Reply} -> Reply;
        {error, _} -> exit(shutdown)
    end.

%% Elixir's Logger would wrap the term.
-spec one_line(term()) -> unicode:chardata().
one_line(Term) -> io_lib:format("~0tp", [Term]).

-spec explain(term()) -> unicode:chardata().
explain({program, Status, LastLines}) -> lists:join($\n, [io_lib:format("~0tp", [Status]) | LastLines]);
explain(Reason) -> io_lib:format("~0tP", [Reason, 30]).

%% A dynamic supervisor restarts a child only after its exit.
-spec replace_dynamic(hermod_sidecars:sidecar()) -> result().
replace_dynamic(Sidecar = #{pid := Pid}) ->
    try gen_server:call(Pid, replace, infinity) catch exit:_ -> ok end,
    await_successor(Sidecar).

-spec await_successor(hermod_sidecars:sidecar()) -> result().
await_successor(Sidecar = #{supervisor := Supervisor}) ->
    hermod_supervisor:await_retries(Supervisor, fun() -> has_successor(Sidecar) end),
    case has_successor(Sidecar) of
        true -> ok;
        false -> {error, load_failed}
    end.

-spec has_successor(hermod_sidecars:sidecar()) -> boolean().
has_successor(#{name := Name, pid := Pid}) ->
    case hermod_sidecars:running(Name) of
        #{pid := New} -> New =/= Pid;
        undefined -> false
    end.
