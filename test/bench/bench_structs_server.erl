%% What a user would run on a second BEAM, instead of module/bench_structs.c and Hermod's pubsub.
-module(bench_structs_server).
-behaviour(gen_server).
-export([init/1, handle_call/3, handle_cast/2]).

-type state() :: #{kept => term(), Topic :: binary() => [pid()]}.

-spec init([]) -> {ok, state()}.
init([]) -> {ok, #{}}.

-spec handle_call(term(), gen_server:from(), state()) -> {reply, term(), state()}.
handle_call({subscribe, Topic, Pid}, _, State) ->
    {reply, ok, State#{Topic => [Pid | maps:get(Topic, State, [])]}};
handle_call({keep, Term}, _, State) ->
    {reply, ok, State#{kept => Term}};
handle_call(get, _, #{kept := Term} = State) ->
    {reply, Term, State};
handle_call({stream, Count}, {Pid, _}, #{kept := Term} = State) ->
    lists:foreach(fun(Number) -> Pid ! {Number, Term} end, lists:seq(Count, 1, -1)),
    {reply, ok, State}.

-spec handle_cast({publish, binary(), term()}, state()) -> {noreply, state()}.
handle_cast({publish, Topic, Message}, State) ->
    lists:foreach(fun(Pid) -> Pid ! Message end, map_get(Topic, State)),
    {noreply, State}.
