%% Plays the steps of stop_program as a GenServer that traps exits. It does jobs, calls and
%% continuations inside its handlers. It writes each step's id to the table `stop_journal'.
%% The servers `vm' and `far' are twins too, also beside Hermod's servers.
-module(stop_twin).
-export([child_spec/3, open_journal/0, take_journal/0]).
-export([init/1, handle_call/3, handle_cast/2, handle_info/2, terminate/2]).

%% Pace is the milliseconds that each action takes.
child_spec(Name, Pace, State) ->
    Arguments = [?MODULE, State#{name => Name, pace => Pace}, []],
    #{id => Name, start => {gen_server, start_link, [{local, Name} | Arguments]}}.

open_journal() -> ets:new(stop_journal, [named_table, public, ordered_set]).

take_journal() ->
    Ids = [Id || {_, Id} <- ets:tab2list(stop_journal)],
    true = ets:delete_all_objects(stop_journal),
    Ids.

init(State) ->
    process_flag(trap_exit, true),
    {ok, State}.

handle_call({set_up, _, _, Step}, _, State) ->
    {reply, {self(), none}, State#{last => Step}};
handle_call({late, _, _, Step}, From, State) ->
    handle_call(Step, From, State);
handle_call(Step, _, State) ->
    play(Step, State),
    {reply, ok, State}.

handle_cast(Message, State) -> handle_info(Message, State).

handle_info(Message, State) ->
    _ = handle(Message, State),
    {noreply, State}.

%% Jobs that never end would get a GenServer killed. So a timer starts each poll here.
handle(Endless, _) when is_atom(Endless) -> erlang:send_after(1, self(), Endless);
handle({ball, Other}, _) -> timer:sleep(1), Other ! {ball, self()};
handle({relay, _} = Relay, #{older := Older}) -> Older ! Relay;
handle({relay, Step}, State) -> play(Step, State);
handle({bulk, _, Step}, State) -> play(Step, State);
handle({Kind, _}, _) when Kind =:= meet; Kind =:= heard -> ok;
handle(Step, State) -> play(Step, State).

terminate(_, #{last := Step} = State) -> play(Step, State);
terminate(_, _) -> ok.

play({Id, Actions}, #{pace := Pace} = State) ->
    true = ets:insert(stop_journal, {erlang:unique_integer([monotonic]), Id}),
    [begin timer:sleep(Pace), act(Action, State) end || Action <- Actions].

act({work, Ms}, _) -> timer:sleep(min(Ms, 5));
act({call, Target, Step, Then}, State) -> gen_server:call(Target, Step, infinity), play(Then, State);
act({timer, self, Step}, _) -> erlang:send_after(5, self(), Step);
act({_, self, Step}, State) -> play(Step, State);
act({_, far, Step}, _) -> gen_server:cast(vm, Step);
act({_, Target, Step}, _) -> gen_server:cast(Target, Step).
