%% The server of ei/hermod_server.c on a BEAM, for the rows of bench_ei_rows that name `beam'.
-module(bench_ei_beam).
-behaviour(gen_server).
-export([start/0, init/1, handle_call/3, handle_cast/2]).

-type state() :: #{casts := non_neg_integer(), large := binary()}.

-spec start() -> gen_server:start_ret().
start() ->
    {ok, _} = gen_server:start({local, beside}, ?MODULE, [], []),
    gen_server:start({local, bench}, ?MODULE, [], []).

-spec init([]) -> {ok, state()}.
init([]) -> {ok, #{casts => 0, large => bench_ei_rows:large()}}.

-spec handle_call({atom(), term()}, gen_server:from(), state()) -> {reply, term(), state()}.
handle_call({ignore, _}, _, State) -> {reply, ok, State};
handle_call({casts, _}, _, #{casts := Casts} = State) -> {reply, Casts, State};
handle_call({large, _}, _, #{large := Large} = State) -> {reply, Large, State};
handle_call({read_structs, Users}, _, State) -> {reply, bench_ei_rows:sum(Users), State}.

-spec handle_cast(term(), state()) -> {noreply, state()}.
handle_cast(_, #{casts := Casts} = State) -> {noreply, State#{casts := Casts + 1}}.
