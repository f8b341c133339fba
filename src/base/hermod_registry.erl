%% @private
%% A table in which Hermod's processes of this node find each other. A row lasts as long as the process that added it.
%%
%% The registry starts when it is first needed. It belongs to no supervisor, because a NIF library
%% loads before any application starts.
-module(hermod_registry).
-behaviour(gen_server).

-export([add/2, find/1, match/1, add_constant/2, find_constant/1, detach/0]).
-export([init/1, handle_call/3, handle_cast/2, handle_info/2]).

%% Links the calling process to the registry. Returns false if a live process has this key.
-spec add(Key :: term(), Value :: term()) -> boolean().
add(Key, Value) -> request({add, Key, Value}).

%% Like add/2, for a value that each call reads. Reading it takes no lock and makes no copy, but its
%% removal makes the VM look at every process.
-spec add_constant(Key :: term(), Value :: term()) -> boolean().
add_constant(Key, Value) -> request({add_constant, Key, Value}).

-spec request(tuple()) -> boolean().
request(Request) ->
    _ = gen_server:start({local, ?MODULE}, ?MODULE, [], []),
    gen_server:call(?MODULE, Request, infinity).

-spec find_constant(Key :: term()) -> term() | undefined.
find_constant(Key) -> persistent_term:get({?MODULE, Key}, undefined).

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
    {reply, insert(Key, Value, Pid, Table), Table};
handle_call({add_constant, Key, Value}, {Pid, _}, Table) ->
    {reply, insert(Key, '$constant', Pid, Table) andalso persistent_term:put({?MODULE, Key}, Value) =:= ok, Table}.

-spec insert(Key :: term(), Value :: term(), pid(), ets:table()) -> boolean().
insert(Key, Value, Pid, Table) ->
    Owners = [Owner || {_, _, Owner} <- ets:lookup(Table, Key), is_process_alive(Owner)],
    link(Pid),
    Owners =:= [] andalso ets:insert(Table, {Key, Value, Pid}).

-spec handle_cast(term(), ets:table()) -> {noreply, ets:table()}.
handle_cast(_, Table) -> {noreply, Table}.

-spec handle_info(term(), ets:table()) -> {noreply, ets:table()}.
handle_info({'EXIT', Pid, _}, Table) ->
    _ = [persistent_term:erase({?MODULE, Key}) || [Key] <- ets:match(Table, {'$1', '$constant', Pid})],
    ets:match_delete(Table, {'_', '_', Pid}),
    {noreply, Table};
handle_info(_, Table) ->
    {noreply, Table}.
