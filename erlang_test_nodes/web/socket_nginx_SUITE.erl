%% Runs the section "Behind nginx" of docs/howto/channels.md: its command, and its configuration in a real nginx.
%% Only ports, files and the node's name are replaced. In Phoenix's place, a server answers "phoenix" and the Upgrade header.
-module(socket_nginx_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(ENDPOINT, 'Elixir.Conformance.Endpoint').
-define(LIVE, 'Elixir.Phoenix.LiveView.Socket').
-define(USER, 'Elixir.MyAppWeb.UserSocket').
-define(PHOENIX, {error, {200, <<"phoenix websocket">>}}).

all() -> [Case || Case <- [only_websockets_reach_hermod, phoenix_is_the_backup], target:kind() =:= hermod].

init_per_suite(C) ->
    Peer = target:start_peer(),
    ?ON(Peer, begin
        unruly:load_application(),
        {ok, _} = application:ensure_all_started(elixir),
        persistent_term:put(force_ssl, [{rewrite_on, [x_forwarded_proto]}]),
        spawn(fun() ->
            {ok, _} = ?ENDPOINT:start_link(),
            Options = [{socket, 'Elixir.Conformance.Socket'}, {endpoint, ?ENDPOINT}],
            [{ok, _} = hermod_socket:start_link([{name, Name} | Options]) || Name <- [?LIVE, ?USER]],
            timer:sleep(infinity)
        end),
        target:wait(fun() -> is_pid(whereis(?USER)) end)
    end),
    Ports = [{Name, integer_to_list(target:free_port())} || Name <- [nginx, phoenix, hermod]],
    start_nginx(Ports),
    [{peer1, Peer} | Ports ++ C].

end_per_suite(C) ->
    {0, _, _} = nginx(["-s", "stop"]),
    target:stop(?config(peer1, C)).

%% The socket at /live has `check_origin: :conn', so it needs the forwarded host and scheme.
only_websockets_reach_hermod(C) ->
    T = start_hermod(C),
    ?assertEqual(list_to_binary(url("https", C)), maps:get(<<"uri">>, ask(C, "/live/websocket", <<"team">>))),
    %% The port is 0 if the address comes from X-Forwarded-For.
    {match, _} = re:run(maps:get(<<"info">>, ask(C, "/socket/websocket", <<"info">>)), "port: 0"),
    [?assertEqual(?PHOENIX, connect(C, Path)) || Path <- ["/", "/live/longpoll", "/phoenix/live_reload/socket/websocket"]],
    target:stop(T).

phoenix_is_the_backup(C) ->
    ?assertEqual(?PHOENIX, connect(C, "/live/websocket")),
    T = start_hermod(C),
    {ok, B} = connect(C, "/live/websocket"),
    ?ON(?config(peer1, C), gen_server:stop(?USER)), % Hermod now answers 503
    ?assertEqual(?PHOENIX, connect(C, "/socket/websocket")),
    target:stop(T),
    {closed, 1001} = browser:next(B),
    ?assertEqual(?PHOENIX, connect(C, "/live/websocket")).

%% ----

url(Scheme, C) -> Scheme ++ "://localhost:" ++ ?config(nginx, C).
file(Name) -> filename:join(target:log_dir(), Name).

connect(C, Path) ->
    browser:connect(url("wss", C), #{transport => Path, origin => url("https", C), cacertfile => file("ca.pem")}).

ask(C, Path, Event) ->
    {ok, B} = connect(C, Path),
    {ok, _} = browser:join(B, <<"t">>),
    {ok, Reply} = browser:push(B, <<"t">>, Event, #{}),
    Reply.

%% Returns the section's code block in this language. Each replaced text must occur in it.
block(Language, Replacements) ->
    {ok, Page} = file:read_file(filename:join(os:getenv("TEST_ROOT"), "docs/howto/channels.md")),
    {match, [Block]} = re:run(Page, ["## Behind nginx\n.*?```", Language, "\n(.*?)```"], [dotall, {capture, all_but_first, list}]),
    lists:foldl(fun({Old, New}, Text) -> lists:flatten([_, _ | _] = string:replace(Text, Old, New, all)) end, Block, Replacements).

start_hermod(C) ->
    #{node := Node} = ?config(peer1, C),
    Print = block("console", [{"$ hermod start", "printf '%s\\n'"}, {"4001", ?config(hermod, C)}, {"web@host", atom_to_list(Node)}]),
    T = target:start(#{subject => false, args => string:lexemes(os:cmd(Print), "\n")}),
    target:await_line(T, "peer.up"),
    T.

nginx(Args) ->
    Nginx = os:find_executable("nginx", os:getenv("PATH") ++ ":/usr/sbin"),
    is_list(Nginx) orelse error("nginx is missing; scripts/bootstrap test-all installs it"),
    target:run(Nginx, ["-p", file(""), "-c", file("nginx.conf") | Args]).

start_nginx(Ports) ->
    ok = certificates:issue(certificates:authority(target:log_dir(), "ca"), file("site.pem"), ["localhost"]),
    Phoenix = ?config(phoenix, Ports),
    Site = block("nginx", [{"listen 443", "listen 127.0.0.1:" ++ ?config(nginx, Ports)},
                           {":4001 ", [$:, ?config(hermod, Ports), " "]},
                           {":4000 ", [$:, Phoenix, " "]}, {":4000;", [$:, Phoenix, ";"]},
                           {"/etc/ssl/my_app/cert.pem", "site.pem"}, {"/etc/ssl/my_app/key.pem", "site.pem"}]),
    ok = file:write_file(file("nginx.conf"), [
        "master_process off; pid nginx.pid; error_log nginx.log; events {}\n",
        "http { access_log off; keepalive_timeout 0;\n",
        [[Kind, "_temp_path temp;\n"] || Kind <- ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]],
        "server { listen 127.0.0.1:", Phoenix, "; return 200 'phoenix $http_upgrade'; }\n",
        Site, "}\n"]),
    {0, _, _} = nginx([]).
