%% A dependent whose start the test can watch.
%% This module is also the callback module of its supervisor, and of its application.
-module(grace_server).
-export([child_spec/2, supervise/2, start_link/2]).
-export([start/2, stop/1, init/1, handle_call/3]).

%% Where the document is opened. An Agent's process does not show the module of its child.
-type place() :: init | start_link | agent.
-type open() :: fun(() -> Document :: reference()).

-spec child_spec(place(), open()) -> supervisor:child_spec().
child_spec(Place, Open) ->
    Module = if Place =:= agent -> tree_server; true -> ?MODULE end,
    #{id => ?MODULE, start => {?MODULE, start_link, [Place, Open]}, modules => [Module]}.

-spec supervise(supervisor:strategy(), [supervisor:child_spec()]) -> supervisor:startlink_ret().
supervise(Strategy, Children) ->
    supervisor:start_link({local, grace_supervisor}, ?MODULE, {Strategy, Children}).

-spec start_link(place(), open()) -> gen_server:start_ret().
start_link(start_link, Open) ->
    Document = Open(),
    start_link(init, fun() -> Document end);
start_link(_, Open) ->
    gen_server:start_link({local, ?MODULE}, ?MODULE, Open, []).

-spec start(normal, [supervisor:child_spec()]) -> supervisor:startlink_ret().
start(normal, Children) -> supervise(one_for_one, Children).

-spec stop([]) -> ok.
stop([]) -> ok.

-spec init({supervisor:strategy(), [supervisor:child_spec()]} | open()) -> {ok, term()}.
init({Strategy, Children}) -> {ok, {#{strategy => Strategy, intensity => 3, period => 5}, Children}};
init(Open) -> {ok, Open()}.

-spec handle_call({touch, timeout()} | {run, fun(() -> term())}, gen_server:from(), reference()) -> {reply, term(), reference()}.
handle_call({run, Fun}, _, Document) ->
    {reply, Fun(), Document};
handle_call({touch, Timeout}, _, Document) ->
    {ok, _} = hermod:call(stateful, touch, [Document], Timeout),
    {reply, ok, Document}.
