%% One receiver's browser on the path `browsers' of delivery_oracle_SUITE. Messages travel as binary payloads.
-module(oracle_browser).
-export([encode/1, open/1]).

-define(HEARTBEAT_MS, 30000).

encode(Message) -> {<<"message">>, {binary, term_to_binary(Message)}}.

%% Returns a function that joins a topic. The caller gets that topic's messages.
%% With {twin, Server}, a subscription takes the place of the WebSocket.
open(Where) ->
    Receiver = self(),
    Page = spawn_link(fun() -> loop(connect(Where), Receiver) end),
    fun(Topic) -> {ok, _} = gen_server:call(Page, {join, Topic}, infinity) end.

connect({twin, _} = Twin) ->
    Twin;
connect(Port) ->
    {ok, Browser} = browser:connect(Port, #{buffer => 1 bsl 20}),
    {ok, _} = timer:apply_interval(?HEARTBEAT_MS, browser, heartbeat, [Browser]),
    Browser.

join({twin, Server}, Topic) -> {gen_server:call(Server, {subscribe, Topic}, infinity), #{}};
join(Browser, Topic) -> browser:join(Browser, Topic).

loop(Browser, Receiver) ->
    receive
        {'$gen_call', From, {join, Topic}} -> gen_server:reply(From, join(Browser, Topic));
        {browser, Browser, _, <<"message">>, {binary, Bytes}} -> Receiver ! binary_to_term(Bytes);
        {<<"message">>, {binary, Bytes}} -> Receiver ! binary_to_term(Bytes);
        {browser, Browser, closed, _} -> ok;
        Unexpected -> Receiver ! Unexpected
    end,
    loop(Browser, Receiver).
