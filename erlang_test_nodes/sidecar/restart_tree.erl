%% The supervision tree of restart_oracle_SUITE, and the twins of c_src/ledger.c.
%%
%% The children of `top' are first, ledger, saver and last. `ledger' is the node or its twin. It writes
%% each request to a journal, and broadcasts it. It also broadcasts in init. In its terminate, `saver'
%% saves a number in `store', which is another server of the node. The twin's store is outside the tree.
%% `last' is idle, calls the ledger in init, or links to it. A start fails once for each file such as last1.
-module(restart_tree).
-export([start/1, stop/0, ids/0, is_dynamic/1, child/1, stop_and_start_ledger/1, child_name/1, node_name/1,
         address/2, call/3, restarts/0]).
-export([start_child/2, init/1, handle_call/3, handle_cast/2, handle_info/2, terminate/2]).

-define(DYNAMIC, 'Elixir.DynamicSupervisor').
-define(PATIENCE, 60000).

-spec ids() -> [atom()].
ids() -> [first, ledger, saver, last].

-spec is_dynamic(atom()) -> boolean().
is_dynamic(Supervisor) -> Supervisor =:= dynamic orelse Supervisor =:= simple_one_for_one.

%% ---- names

-spec child_name(map()) -> atom().
child_name(#{place := sidecar}) -> native;
child_name(Program) -> node_name(Program).

-spec node_name(map()) -> node().
node_name(#{place := twin, vm := Vm}) -> Vm;
node_name(#{place := sidecar, vm := Vm}) -> hermod:sidecar(native, Vm);
node_name(#{place := fixed_name, vm := Vm}) -> list_to_atom("fixed_" ++ atom_to_list(Vm)).

-spec address(atom(), map()) -> {atom(), node()}.
address(Name, Program) -> {Name, node_name(Program)}.

%% Returns the server's pid, and a number that is new after each restart.
-spec call(atom(), term(), map()) -> {pid(), integer()}.
call(Name, Request, Program) -> gen_server:call(address(Name, Program), Request).

%% Returns the last process that the supervisor has got for this child.
-spec child(atom()) -> pid().
child(Id) -> lists:last(restart_play:notes({child, Id})).

%% ---- the supervisor

-spec start(map()) -> ok.
start(Program = #{supervisor := Supervisor}) ->
    {ok, _} = gen_server:start({local, store}, ?MODULE, {store, Program}, []),
    {ok, _} = start_top(Program),
    _ = [{ok, _} = add(Id, Program) || is_dynamic(Supervisor), Id <- ids()],
    ok.

start_top(Program = #{supervisor := dynamic}) ->
    ?DYNAMIC:start_link([{name, top}, {strategy, one_for_one}, {max_restarts, intensity(Program)},
                         {max_seconds, period(Program)}]);
start_top(Program) ->
    supervisor:start_link({local, top}, ?MODULE, {top, Program}).

intensity(#{is_spared := true}) -> 50;
intensity(#{limit := Limit}) -> map_get(Limit, #{roomy => 50, elixir => 3, erlang => 1}).

period(#{limit := roomy}) -> 3600;
period(_) -> 5.

add(Id, Program = #{supervisor := dynamic}) -> ?DYNAMIC:start_child(top, spec(Id, Program));
add(Id, Program) -> supervisor:start_child(top, [Id, Program]).

spec(ledger, Program = #{restart := Restart, significant := IsSignificant}) ->
    Shutdown = maps:with([shutdown], own_spec(ledger, Program)),
    Significant = maps:from_list([{significant, true} || IsSignificant]),
    maps:merge(Shutdown, Significant#{id => ledger, restart => Restart, start => {?MODULE, start_child, [ledger, Program]}});
spec(Id, Program) ->
    #{id => Id, start => {?MODULE, start_child, [Id, Program]}}.

own_spec(ledger, Program = #{place := Place}) when Place =/= twin ->
    Name = case Place of
               sidecar -> {sidecar, native};
               fixed_name -> {sname, atom_to_list(node_name(Program))}
           end,
    hermod:child_spec([Name, {load, target:fixture("ledger.so")}, {phoenix_pubsub, "App.PubSub"}, {listen, "127.0.0.1"}]);
own_spec(Id, Program) ->
    #{start => {gen_server, start_link, [{local, Id}, ?MODULE, {Id, Program}, []]}}.

-spec start_child(atom(), map()) -> {ok, pid()} | {error, term()}.
start_child(Id, Program) ->
    #{start := {Module, Function, Arguments}} = own_spec(Id, Program),
    Result = apply(Module, Function, Arguments),
    _ = [restart_play:note({child, Id}, Pid) || {ok, Pid} <- [Result]],
    Result.

%% As an operator would. A start may fail a few times.
-spec stop_and_start_ledger(map()) -> term().
stop_and_start_ledger(Program = #{supervisor := Supervisor}) ->
    case is_dynamic(Supervisor) of
        true ->
            ok = supervisor:terminate_child(top, child(ledger)),
            lists:any(fun(_) -> element(1, add(ledger, Program)) =:= ok end, lists:seq(1, 9));
        false ->
            ok = supervisor:terminate_child(top, ledger),
            [supervisor:restart_child(top, Id) || _ <- lists:seq(1, 9), Id <- ids()]
    end.

%% Waits until the supervisor repeats no failed start, and returns the number of restarts that it remembers.
-spec restarts() -> non_neg_integer() | gone.
restarts() ->
    try lists:keymember(restarting, 2, supervisor:which_children(top)) orelse sys:get_state(top, ?PATIENCE) of
        true -> restarts();
        #{restarts := Times} -> length(Times);
        Record -> length(element(8, Record))
    catch
        exit:{Reason, _} when Reason =/= timeout -> gone
    end.

-spec stop() -> ok.
stop() ->
    try gen_server:stop(top, shutdown, ?PATIENCE) catch exit:Reason when Reason =/= timeout -> ok end,
    gen_server:stop(store).

%% ---- the callbacks of the supervisor, and of all servers

-spec init({atom(), map()}) -> term().
init({top, Program = #{supervisor := Strategy, significant := IsSignificant}}) ->
    Flags = #{strategy => Strategy, intensity => intensity(Program), period => period(Program),
              auto_shutdown => if IsSignificant -> any_significant; true -> never end},
    case Strategy of
        simple_one_for_one -> {ok, {Flags, [(spec(ledger, Program))#{start := {?MODULE, start_child, []}}]}};
        _ -> {ok, {Flags, [spec(Id, Program) || Id <- ids()]}}
    end;
init({Id, Program}) ->
    case lists:any(fun(N) -> file:delete(lists:concat([Id, N])) =:= ok end, [1, 2]) of
        true ->
            {stop, failed_start};
        false ->
            State = Program#{id => Id, life => erlang:unique_integer([positive])},
            begin_life(State),
            {ok, State}
    end.

begin_life(State = #{id := ledger, life := Life}) ->
    process_flag(trap_exit, restart_rules:twin_traps_exits(State)),
    restart_play:broadcast(-Life);
begin_life(#{id := saver}) -> process_flag(trap_exit, true);
begin_life(State = #{id := last, last := calls}) -> call(ledger, who, State);
begin_life(State = #{id := last, last := links}) -> link(element(1, call(ledger, who, State)));
begin_life(_) -> ok.

-spec handle_call(term(), gen_server:from(), map()) -> term().
handle_call({stop, Reason}, _, State) ->
    {stop, Reason, State};
handle_call({stop_unnoticed, Reason}, _, State) ->
    unlink(whereis(top)),
    {stop, Reason, State};
handle_call(segfault, _, _) ->
    error(segfault);
handle_call(Request, _, State = #{life := Life}) ->
    handle_cast(Request, State),
    {reply, {self(), Life}, State}.

-spec handle_cast(term(), map()) -> {noreply, map()}.
handle_cast(hang, _) ->
    process_flag(trap_exit, false),
    timer:sleep(infinity);
handle_cast({busy, Ms}, State) ->
    timer:sleep(Ms),
    {noreply, State};
handle_cast({Verb, Id}, State) ->
    {ok, Journal} = file:open("journal", [append, raw]),
    ok = file:write(Journal, [integer_to_list(Id), ".\n"]),
    ok = file:close(Journal),
    _ = Verb =:= book andalso restart_play:broadcast(Id),
    {noreply, State};
handle_cast(who, State) ->
    {noreply, State}.

-spec handle_info(term(), map()) -> term().
handle_info({'EXIT', _, Reason}, State) when Reason =/= normal -> {stop, {failed, Reason}, State};
handle_info(_, State) -> {noreply, State}.

%% The pause gives a node time to stop too early.
-spec terminate(term(), map()) -> term().
terminate(_, State = #{id := saver}) ->
    timer:sleep(20),
    try
        call(store, {save, erlang:unique_integer([positive])}, State)
    catch
        exit:_ -> restart_play:note(unsaved, lists:last(restart_play:notes(way)))
    end;
terminate(_, _) ->
    ok.
