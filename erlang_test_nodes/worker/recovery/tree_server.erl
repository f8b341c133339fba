%% A server that keeps a document of `stateful', and crashes on any failed call.
-module(tree_server).
-behaviour(gen_server).
-export([init/1, handle_call/3, handle_cast/2, code_change/3]).

-spec init(TrapsExits :: boolean()) -> {ok, reference()}.
init(TrapsExits) ->
    process_flag(trap_exit, TrapsExits),
    {ok, stateful:value(open, [])}.

%% The caller of `keep' waits until this server exits.
-spec handle_call(os_pid | {keep, pid()}, gen_server:from(), reference()) -> tuple().
handle_call(os_pid, _, Document) ->
    {reply, stateful:os_pid(Document), Document};
handle_call({keep, Test}, _, Document) ->
    Test ! is_kept,
    {noreply, Document}.

-spec handle_cast({hang, Path :: binary()} | {hang, binary(), timeout()} | spin, reference()) ->
          {noreply, reference()}.
handle_cast({hang, Path}, Document) ->
    stateful:value(wait, [Path]),
    {noreply, Document};
handle_cast({hang, Path, Timeout}, Document) ->
    {ok, _} = hermod:call(stateful, wait, [Path], Timeout),
    {noreply, Document};
handle_cast(spin, Document) ->
    stateful:os_pid(Document),
    gen_server:cast(self(), spin),
    {noreply, Document}.

-spec code_change(term(), reference(), term()) -> {ok, reference()}.
code_change(_, Document, _) ->
    stateful:os_pid(Document),
    {ok, Document}.
