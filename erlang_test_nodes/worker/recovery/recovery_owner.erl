%% A server that keeps a document of the library `stateful', and uses it all the time. Like most
%% servers, it crashes when a call fails, also in init/1.
-module(recovery_owner).
-behaviour(gen_server).
-export([start_link/1, ask/2]).
-export([init/1, handle_call/3, handle_cast/2, handle_info/2]).

-define(PAUSE_MS, 5).

-spec start_link(atom()) -> gen_server:start_ret().
start_link(Name) -> gen_server:start_link({local, Name}, ?MODULE, [], []).

%% `state' returns the state of the document's worker. `crash' crashes a worker.
%% The result is `down' if the server exits or does not run.
-spec ask(atom(), state | crash) -> [integer()] | down.
ask(Name, Request) ->
    try gen_server:call(Name, Request, infinity) catch exit:_ -> down end.

-spec init([]) -> {ok, reference(), timeout()}.
init([]) -> {ok, stateful:value(open, []), ?PAUSE_MS}.

-spec handle_call(state | crash, gen_server:from(), reference()) ->
    {reply, term(), reference(), timeout()}.
handle_call(state, _, Document) ->
    {reply, stateful:value(state, [[Document]]), Document, ?PAUSE_MS};
handle_call(crash, _, Document) ->
    {reply, stateful:value(quit, [3]), Document, ?PAUSE_MS}.

-spec handle_cast(term(), reference()) -> {noreply, reference(), timeout()}.
handle_cast(_, Document) -> {noreply, Document, ?PAUSE_MS}.

-spec handle_info(timeout, reference()) -> {noreply, reference(), timeout()}.
handle_info(timeout, Document) ->
    ok = stateful:value(touch, [Document]),
    {noreply, Document, ?PAUSE_MS}.
