%% Browsers that are connected to Hermod nodes, as sockets of this application: a child beside its endpoint, which runs the application's own Phoenix.Socket
%% and channels for each of them. See Hermod.Socket.
%%
%%   {hermod_socket, [{socket, 'Elixir.MyAppWeb.UserSocket'}, {endpoint, 'Elixir.MyAppWeb.Endpoint'}]}
%%
%% Channels run here and not on the Hermod node, since the application's code, JSON and PubSub decide who hears what.
%%
%% Nothing here needs Phoenix to compile: what is called are the functions of a Phoenix.Socket.Transport. A Hermod node asks this process about a browser. Each
%% browser has a process (hermod_socket_session), which is to the channels what the process of a WebSocket is on Phoenix; what they all send goes through one
%% process for each Hermod node (hermod_socket_link).
-module(hermod_socket).
-behaviour(gen_server).

-export([child_spec/1, start_link/1]).
-export([init/1, handle_call/3, handle_cast/2, handle_info/2]).
-export_type([option/0, config/0]).

-type option() :: {socket, module()} | {endpoint, module()} | {name, atom()}.
-type config() :: #{socket := module(), endpoint := module(), name := atom()}.

-spec child_spec([option()]) -> supervisor:child_spec().
child_spec(Options) ->
    Config = #{name := Name} = read(Options),
    #{id => {?MODULE, Name}, start => {?MODULE, start_link, [maps:to_list(Config)]}, shutdown => 5000}.

-spec start_link([option()]) -> {ok, pid()} | {error, term()} | ignore.
start_link(Options) ->
    Config = #{name := Name} = read(Options),
    gen_server:start_link({local, Name}, ?MODULE, Config, []).

-spec read([option()]) -> config().
read(Options) ->
    Given = maps:from_list(Options),
    case maps:keys(maps:without([socket, endpoint, name], Given)) of
        [] -> ok;
        [Unknown | _] -> wrong("there is no option ~tp: socket, endpoint and name are", [Unknown])
    end,
    [case Given of
         #{Key := Module} when is_atom(Module) -> ok;
         #{} -> wrong("~ts: is missing, the module of your ~ts", [Key, What])
     end || {Key, What} <- [{socket, "Phoenix.Socket"}, {endpoint, "Phoenix.Endpoint"}]],
    maps:merge(#{name => maps:get(socket, Given)}, Given).

-spec wrong(string(), [term()]) -> no_return().
wrong(Format, Values) ->
    error({badarg, unicode:characters_to_binary(io_lib:format("Hermod.Socket: " ++ Format, Values))}).

%% ---- the process

-record(state, {config :: config(), links = #{} :: #{pid() => pid()}}). % the process `channels' of a Hermod node => its link

-spec init(config()) -> {ok, #state{}}.
init(Config) ->
    process_flag(trap_exit, true),
    {ok, #state{config = Config}}.

%% The caller hears from the link, when the browser's process has decided.
-spec handle_call(term(), gen_server:from(), #state{}) -> {noreply, #state{}} | {reply, {error, unknown_call}, #state{}}.
handle_call({connect, Request}, {Node, _} = From, State) when is_map(Request) ->
    {Link, State1} = link_to(Node, State),
    hermod_socket_link:connect(Link, Request, From),
    {noreply, State1};
handle_call(_, _, State) ->
    {reply, {error, unknown_call}, State}.

link_to(Node, State = #state{links = Links, config = Config}) ->
    case Links of
        #{Node := Link} ->
            {Link, State};
        #{} ->
            {ok, Link} = hermod_socket_link:start_link(Node, Config),
            {Link, State#state{links = Links#{Node => Link}}}
    end.

-spec handle_cast(term(), #state{}) -> {noreply, #state{}}.
handle_cast({late, Node, Id}, State = #state{links = Links}) ->
    case Links of
        #{Node := Link} -> hermod_socket_link:late(Link, Id);
        #{} -> ok
    end,
    {noreply, State};
handle_cast(_, State) ->
    {noreply, State}.

%% The end of one link costs the browsers of that node their connection, and nobody else anything.
-spec handle_info(term(), #state{}) -> {noreply, #state{}}.
handle_info({'EXIT', Link, _}, State = #state{links = Links}) ->
    {noreply, State#state{links = maps:filter(fun(_, Other) -> Other =/= Link end, Links)}};
handle_info(_, State) ->
    {noreply, State}.
