%% @private
%% Reads the settings of this VM's distribution. OTP has no public function for some of them;
%% erlang_test_nodes/README.md lists those.
-module(hermod_vm_dist).
-export([carriers/0, uses_tls/0, tls_options/1, host/0, listener/0, address/0, device/0, reachable/1,
         ticktime/0, uses_epmd/0, has_allowed_nodes/0, flag/1]).

%% Returns the carriers that run. They may differ from -proto_dist, because OTP 25 ignores a repeated flag.
-spec carriers() -> [string()].
carriers() ->
    [lists:flatten(string:replace(atom_to_list(Module), "_dist", "", trailing)) || {_, Module} <- listens()].

%% Returns net_kernel's socket and module for each carrier. A VM that does not listen has the socket `undefined'.
-spec listens() -> [{term(), module()}].
listens() ->
    [{Socket, Module} || is_pid(whereis(net_kernel)), Field <- tuple_to_list(sys:get_state(net_kernel)), is_list(Field),
                         {listen, Socket, _, _, Module} <- Field].

-spec uses_tls() -> boolean().
uses_tls() ->
    lists:all(fun(Carrier) -> lists:suffix("_tls", Carrier) end, carriers()).

%% Returns one side's options of ssl, from -ssl_dist_opt and from -ssl_dist_optfile.
-spec tls_options(server | client) -> [{atom(), term()}].
tls_options(Side) ->
    Words = case init:get_argument(ssl_dist_opt) of
                {ok, Lists} -> lists:append(Lists);
                error -> []
            end,
    FromFile = try ets:lookup_element(ssl_dist_opts, Side, 2) catch error:badarg -> [] end,
    tls_flags(atom_to_list(Side) ++ "_", Words) ++ FromFile.

-spec tls_flags(Prefix :: string(), Words :: [string()]) -> [{atom(), atom() | string()}].
tls_flags(Prefix, [Flag, Value | Rest]) ->
    case string:prefix(Flag, Prefix) of
        nomatch -> tls_flags(Prefix, Rest);
        Key -> [{list_to_atom(Key), tls_value(Value)} | tls_flags(Prefix, Rest)]
    end;
tls_flags(_, _) ->
    [].

-spec tls_value(string()) -> atom() | string().
tls_value("verify_peer") -> verify_peer;
tls_value("verify_none") -> verify_none;
tls_value("false") -> false;
tls_value(Text) -> Text.

-spec host() -> string().
host() ->
    lists:last(string:split(atom_to_list(node()), "@")).

%% Returns where the VM accepts nodes. Only its socket reflects all flags, kernel parameters and
%% options of net_kernel:start/2.
-spec listener() -> {inet:ip_address(), inet:port_number()} | none.
listener() ->
    Names = [Name || Socket <- sockets(),
                     {ok, Name = {_, Port}} <- [inet:sockname(Socket)], is_integer(Port)],
    hd(Names ++ [none]).

%% With `inet_backend socket', the socket of TLS is not a port.
-spec sockets() -> [inet:socket()].
sockets() ->
    [Socket || {Socket, _} <- listens(), is_port(Socket) orelse (is_tuple(Socket) andalso element(1, Socket) =:= '$inet')].

%% Returns the VM's address, if it listens on only one.
-spec address() -> [string()].
address() ->
    [inet:ntoa(Address) || {Address, _} <- [listener()], lists:sum(tuple_to_list(Address)) > 0].

%% Returns the network device of bind_to_device, if the VM listens on all addresses of only that.
-spec device() -> [string()].
device() ->
    [unicode:characters_to_list(Device) || address() =:= [], Socket <- sockets(),
                               {ok, [{_, Device}]} <- [inet:getopts(Socket, [bind_to_device])], iolist_size(Device) > 0].

%% Returns an address at which this machine reaches the listener with this address.
-spec reachable(inet:ip_address()) -> inet:ip_address().
reachable(Listening) ->
    Loopback = maps:get(Listening, #{{0, 0, 0, 0} => {127, 0, 0, 1}, {0, 0, 0, 0, 0, 0, 0, 0} => {0, 0, 0, 0, 0, 0, 0, 1}}, Listening),
    hd([Address || Device <- device(), {ok, Devices} <- [inet:getifaddrs()], {addr, Address} <- proplists:get_value(Device, Devices, []),
                   tuple_size(Address) =:= tuple_size(Listening)] ++ [Loopback]).

-spec ticktime() -> Seconds :: pos_integer() | ignored.
ticktime() ->
    case net_kernel:get_net_ticktime() of
        {ongoing_change_to, Seconds} -> Seconds;
        Seconds -> Seconds
    end.

%% Returns false if the VM has a fixed port for all nodes, or an epmd module of its own.
-spec uses_epmd() -> boolean().
uses_epmd() ->
    net_kernel:epmd_module() =:= erl_epmd
        andalso erl_epmd:listen_port_please(node(), host()) =:= {ok, 0}.

-spec has_allowed_nodes() -> boolean().
has_allowed_nodes() ->
    case net_kernel:allowed() of
        {ok, [_ | _]} -> true;
        _ -> false
    end.

%% Returns the first value of a flag of erl, if it has one.
-spec flag(atom()) -> [string()].
flag(Name) ->
    [Value || {ok, [[Value | _] | _]} <- [init:get_argument(Name)]].
