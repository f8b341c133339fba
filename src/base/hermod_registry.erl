%% @private
%% A table in which Hermod's processes of this node find each other. A row lasts as long as the process that added it.
%%
%% The registry starts when it is first needed. It belongs to no supervisor, because a NIF library
%% loads before any application starts.
-module(hermod_registry).
-behaviour(gen_server).

-export([add/2, find/1, match/1, detach/0]).
-export([init/1, handle_call/3, handle_cast/2, handle_info/2]).

%% Links the calling process to the registry. Returns false if a live process has this key.
-spec add(Key :: term(), Value :: term()) -> boolean().
add(Key, Value) ->
    _ = gen_server:start({local, ?MODULE}, ?MODULE, [], []),
    gen_server:call(?MODULE, {add, Key, Value}, infinity).

-spec find(Key :: term()) -> term() | undefined.
find(Key) ->
    try ets:lookup_element(?MODULE, Key, 2) catch error:badarg -> undefined end.

-spec match(KeyPattern :: tuple()) -> [term()].
match(Pattern) ->
    try ets:select(?MODULE, [{{Pattern, '$1', '_'}, [], ['$1']}]) catch error:badarg -> [] end.

%% Keeps the calling process from ending with the application that happened to start it.
-spec detach() -> true.
detach() -> group_leader(whereis(init), self()).

-spec init([]) -> {ok, ets:table()}.
init([]) ->
    process_flag(trap_exit, true),
    detach(),
    {ok, ets:new(?MODULE, [named_table, {read_concurrency, true}])}.

-spec handle_call(term(), gen_server:from(), ets:table()) -> {reply, term(), ets:table()}.
handle_call({add, Key, Value}, {Pid, _}, Table) ->
    Owners = [Owner || {_, _, Owner} <- ets:lookup(Table, Key), is_process_alive(Owner)],
    link(Pid),
    {reply, Owners =:= [] andalso ets:insert(Table, {Key, Value, Pid}), Table}.

-spec handle_cast(term(), ets:table()) -> {noreply, ets:table()}.
handle_cast(_, Table) -> {noreply, Table}.

-spec handle_info(term(), ets:table()) -> {noreply, ets:table()}.
handle_info({'EXIT', Pid, _}, Table) ->
    ets:match_delete(Table, {'_', '_', Pid}),
    {noreply, Table};
handle_info(_, Table) ->
    {noreply, Table}.
