%% @private
%% Runs a full Hermod node, a member of the cluster, as the child of a supervisor: {hermod, [{sname, "native"}, {load, "./dice.so"}]}.
%%
%% The options are those of `hermod start', as a keyword list. The node has this VM's cookie, exits with the VM, and is restarted by the
%% supervisor. It is not a worker: the emulator connects to it as to any other node, so hermod_guard is not involved.
-module(hermod_member).
-behaviour(gen_server).

-export([is_member/1, child_spec/1, start_link/1]).
-export([init/1, handle_call/3, handle_cast/2, handle_info/2, terminate/2]).

-define(START_MS, 15000).
-define(SHUTDOWN_MS, 5000).
-define(KILL_MS, 1000).

-record(state, {watchdog :: hermod_watchdog:watchdog() | undefined, output :: hermod_output:output()}).

%% Returns true if these options describe a full node. Workers have no `sname', and their `name' is never a string.
-spec is_member(term()) -> boolean().
is_member(Options) when is_list(Options) ->
    lists:keymember(sname, 1, Options) orelse is_text(proplists:get_value(name, Options));
is_member(_) -> false.

is_text(Name) -> is_binary(Name) orelse (is_list(Name) andalso Name =/= []).

-spec child_spec([{atom(), term()}]) -> supervisor:child_spec().
child_spec(Options) ->
    #{id => {hermod, name(Options)}, start => {?MODULE, start_link, [Options]}, type => worker, shutdown => ?SHUTDOWN_MS + 2000}.

name(Options) -> proplists:get_value(sname, Options, proplists:get_value(name, Options)).

%% Returns when the node can be reached.
-spec start_link([{atom(), term()}]) -> {ok, pid()} | {error, term()}.
start_link(Options) ->
    case hermod_system:check_program() of
        ok -> gen_server:start_link(?MODULE, Options, []);
        Error -> Error
    end.

%% Descendants that leave the node's process group are not killed, since one of them may be epmd.
-spec init([{atom(), term()}]) -> {ok, #state{}} | {stop, term()}.
init(Options) ->
    process_flag(trap_exit, true),
    MaxLines = hermod_options:default(max_lines),
    {_, Output} = hermod_output:start_link(binary_to_atom(text(name(Options))), loaded(Options), MaxLines),
    Arguments = lists:append([argument(Option) || Option <- Options]),
    case hermod_watchdog:open(hermod_watchdog:node_command(Arguments), cookie(), group, MaxLines, Output) of
        {ok, Watchdog} -> await_start(Watchdog, Output);
        {error, Reason} -> fail({cannot_start, Reason}, [], Output)
    end.

%% A VM without a node name has no cookie. The node then reads ~/.erlang.cookie, as the VM will when it gets a name.
cookie() ->
    case erlang:get_cookie() of
        nocookie -> [];
        Cookie -> [{"HERMOD_COOKIE", atom_to_list(Cookie)}]
    end.

%% Returns the files of --load FILE.so:ARGUMENT, as a backtrace names them.
loaded(Options) ->
    Given = [Value || "--load=" ++ Value <- lists:append([argument(Option) || Option = {load, _} <- Options])],
    Files = [re:replace(Value, "\\.so:.*", ".so", [unicode, {return, list}]) || Value <- Given],
    [case lists:member($/, File) of true -> File; false -> "./" ++ File end || File <- Files].

await_start(Watchdog, Output) ->
    case await(Watchdog, ?START_MS) of
        {ready, Watchdog1} -> {ok, #state{watchdog = Watchdog1, output = Output}};
        {{ended, Status}, Watchdog1} -> fail(Status, hermod_watchdog:last_lines(Watchdog1), Output);
        {timeout, Watchdog1} -> fail(start_timeout, hermod_watchdog:last_lines(stop(Watchdog1)), Output)
    end.

fail(Why, LastLines, Output) ->
    hermod_output:stop(Output),
    {stop, {program, Why, LastLines}}.

%% Waits until the node is ready or has exited.
await(Watchdog, Ms) ->
    await_until(Watchdog, erlang:monotonic_time(millisecond) + Ms).

await_until(Watchdog, Deadline) ->
    receive
        Message when is_port(element(1, Message)); is_port(element(2, Message)) ->
            case hermod_watchdog:read(Message, Watchdog) of
                {ready, _} = Ready -> Ready;
                {{ended, _}, _} = Ended -> Ended;
                {_, Watchdog1} -> await_until(Watchdog1, Deadline);
                unknown -> await_until(Watchdog, Deadline)
            end
    after max(0, Deadline - erlang:monotonic_time(millisecond)) ->
        {timeout, Watchdog}
    end.

stop(Watchdog) ->
    hermod_watchdog:stop(Watchdog),
    case await(Watchdog, ?SHUTDOWN_MS) of
        {{ended, _}, Watchdog1} ->
            Watchdog1;
        {_, Watchdog1} ->
            hermod_watchdog:kill(Watchdog1),
            element(2, await(Watchdog1, ?KILL_MS))
    end.

%% Converts an option to arguments: [{load, ["a.so", "b.so"]}, {hidden, true}] becomes --load=a.so --load=b.so --hidden=true.
argument({Key, [First | _] = Values}) when not is_integer(First) -> lists:append([argument({Key, Value}) || Value <- Values]);
argument({load, Value}) when not is_atom(Value) ->
    [File | Argument] = re:split(hermod_system:os_text(Value), "(?<=\\.so)(?=:)", [unicode, {parts, 2}, {return, list}]),
    ["--load=" ++ hermod_library:resolve(File) ++ lists:append(Argument)];
argument({Key, Value}) ->
    Name = [if C =:= $_ -> $-; true -> C end || C <- atom_to_list(Key)],
    ["--" ++ Name ++ "=" ++ hermod_system:os_text(if is_list(Value) -> Value; true -> text(Value) end)].

text(Value) when is_atom(Value) -> atom_to_binary(Value);
text(Value) when is_integer(Value) -> integer_to_binary(Value);
text(Value) -> unicode:characters_to_binary(Value).

-spec handle_call(term(), gen_server:from(), #state{}) -> {reply, {error, unknown_call}, #state{}}.
handle_call(_, _, State) -> {reply, {error, unknown_call}, State}.

-spec handle_cast(term(), #state{}) -> {noreply, #state{}}.
handle_cast(_, State) -> {noreply, State}.

-spec handle_info(term(), #state{}) -> {noreply, #state{}} | {stop, term(), #state{}}.
handle_info(Message, State = #state{watchdog = Watchdog}) ->
    case hermod_watchdog:read(Message, Watchdog) of
        {{ended, Status}, Watchdog1} ->
            hermod_watchdog:log_crash(Watchdog1, Status, #{}),
            {stop, {shutdown, Status}, State#state{watchdog = undefined}};
        {_, Watchdog1} ->
            {noreply, State#state{watchdog = Watchdog1}};
        unknown ->
            {noreply, State}
    end.

-spec terminate(term(), #state{}) -> ok.
terminate(_, #state{watchdog = Watchdog, output = Output}) ->
    _ = Watchdog =/= undefined andalso stop(Watchdog),
    hermod_output:stop(Output).
