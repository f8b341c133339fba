%% A supervised process that keeps a document of the library `stateful', as a pool keeps its connections.
%% Its supervisor allows no restart. The observer gets {owner, started | stopped}.
-module(stateful_owner).
-behaviour(gen_server).
-export([supervise/1, stop/0, start_link/1, document/0]).
-export([start/2, stop/1, init/1, handle_call/3, handle_cast/2, terminate/2]).

-type state() :: {Observer :: pid(), {ok, reference()}}.

%% Starts the application `stateful_app' with the process.
-spec supervise(Observer :: pid()) -> ok.
supervise(Observer) ->
    ok = application:load({application, stateful_app, [{mod, {?MODULE, Observer}}]}),
    ok = application:start(stateful_app).

%% Hermod may just be starting the application, and application:stop/1 does not wait for that.
-spec stop() -> true.
stop() ->
    target:wait(fun() ->
        _ = application:stop(stateful_app),
        _ = application:unload(stateful_app),
        not lists:any(fun({_, Apps}) -> lists:keymember(stateful_app, 1, Apps) end, application:info())
    end).

-spec start_link(pid()) -> gen_server:start_ret().
start_link(Observer) -> gen_server:start_link({local, ?MODULE}, ?MODULE, {owner, Observer}, []).

-spec document() -> {ok, reference()} | {error, term()}.
document() ->
    try gen_server:call(?MODULE, document, infinity) catch exit:{Reason, _} -> {error, Reason} end.

%% ---- callbacks of the application, the supervisor and the server

-spec start(normal, pid()) -> supervisor:startlink_ret().
start(normal, Observer) -> supervisor:start_link({local, stateful_supervisor}, ?MODULE, {supervisor, Observer}).

-spec stop([]) -> ok.
stop([]) -> ok.

-spec init({supervisor | owner, pid()}) -> {ok, term()}.
init({supervisor, Observer}) ->
    Child = #{id => owner, start => {?MODULE, start_link, [Observer]}, shutdown => infinity},
    {ok, {#{intensity => 0}, [Child]}};
init({owner, Observer}) ->
    process_flag(trap_exit, true),
    Document = {ok, _} = stateful:call(open, []),
    Observer ! {owner, started},
    {ok, {Observer, Document}}.

-spec handle_call(document, gen_server:from(), state()) -> {reply, term(), state()}.
handle_call(document, _, State = {_, Document}) -> {reply, Document, State}.

%% The function delays the process, and with it its shutdown.
-spec handle_cast(fun(() -> term()), state()) -> {noreply, state()}.
handle_cast(Fun, State) ->
    _ = Fun(),
    {noreply, State}.

%% Calls the library, as a connection does when it closes.
-spec terminate(term(), state()) -> term().
terminate(_, {Observer, _}) ->
    _ = stateful:call(state, [[]]),
    Observer ! {owner, stopped}.
