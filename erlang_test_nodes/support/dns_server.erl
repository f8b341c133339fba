%% A scripted DNS server on a port of its own. Its answer is {a, [Address]}, {aaaa, [Address]}, {srv, [Host]}, servfail or nxdomain.
%% A fun chooses one of these for each name; {slow, Ms, What} delays the answers.
%%
%%   start() -> {Pid, "127.0.0.1:PORT"}      silent until it is given an answer
%%   start(Ip, Port)                         the same on that address
%%   Pid ! {go, What}, Pid ! stop
-module(dns_server).
-export([start/0, start/2]).

-type records() :: {a | aaaa, [inet:ip_address()]} | {srv, [string()]} | servfail | nxdomain.
-type script() :: records() | fun((string()) -> records()) | {slow, pos_integer(), script()}.

-spec start() -> {pid(), string()}.
start() -> start({127, 0, 0, 1}, 0).

-spec start(inet:ip4_address(), inet:port_number()) -> {pid(), string()}.
start(Ip, Wanted) ->
    {ok, Socket} = gen_udp:open(Wanted, [binary, {ip, Ip}, {active, true}]),
    {ok, Port} = inet:port(Socket),
    Pid = spawn_link(fun() -> receive {go, What} -> serve(Socket, What) end end),
    ok = gen_udp:controlling_process(Socket, Pid),
    {Pid, inet:ntoa(Ip) ++ ":" ++ integer_to_list(Port)}.

-spec serve(gen_udp:socket(), script()) -> ok.
serve(Socket, Script) ->
    receive
        {go, Next} -> serve(Socket, Next);
        stop -> ok;
        {udp, Socket, Ip, Port, Packet} ->
            {ok, Query} = inet_dns:decode(Packet),
            [Question] = inet_dns:msg(Query, qdlist),
            Type = inet_dns:dns_query(Question, type),
            Domain = inet_dns:dns_query(Question, domain),
            {Delay, What} = answer(Script, Domain),
            Record = fun(Data) -> inet_dns:make_rr([{domain, Domain}, {type, Type}, {class, in}, {ttl, 5}, {data, Data}]) end,
            Answers = case What of
                          {srv, Hosts} when Type =:= srv -> [Record({10, 50, 4369, Host}) || Host <- Hosts];
                          {Type, List} -> [Record(Address) || Address <- List];
                          _ -> []
                      end,
            Header = inet_dns:make_header([{id, inet_dns:header(inet_dns:msg(Query, header), id)}, {qr, true},
                                           {opcode, 'query'}, {rd, true}, {ra, true},
                                           {rcode, case What of servfail -> 2; nxdomain -> 3; _ -> 0 end}]),
            Reply = inet_dns:make_msg([{header, Header}, {qdlist, [Question]}, {anlist, Answers}, {nslist, []}, {arlist, []}]),
            erlang:send_after(Delay, self(), {reply, Ip, Port, inet_dns:encode(Reply)}),
            serve(Socket, Script);
        {reply, Ip, Port, Packet} ->
            ok = gen_udp:send(Socket, Ip, Port, Packet),
            serve(Socket, Script)
    end.

-spec answer(script(), string()) -> {non_neg_integer(), records()}.
answer({slow, Ms, Script}, Domain) -> {Ms, element(2, answer(Script, Domain))};
answer(Choose, Domain) when is_function(Choose) -> {0, Choose(Domain)};
answer(Records, _) -> {0, Records}.
