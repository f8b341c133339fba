%% @private
%% Turns the TLS settings of the VM's distribution into options of a sidecar.
-module(hermod_sidecar_tls).
-export([rules/1, limits/0]).

-type ssl_options() :: [{atom(), term()}].

%% These options of ssl hold keys, or decide who may connect. The node has no counterpart for them.
-define(REFUSED, [cacerts, cert, certs_keys, crl_check, key, partial_chain, password, sni_fun,
                  sni_hosts, verify_fun]).
%% These narrow what the VM accepts. The node has OpenSSL's defaults.
-define(LIMITS, [ciphers, crl_check, depth, eccs, signature_algs, signature_algs_cert, sni_fun,
                 sni_hosts, supported_groups, verify_fun]).

%% With a certificate of the user's, all TLS options are the user's.
-spec rules(hermod_sidecar_keeper:dialler()) -> [hermod_sidecar_plan:rule()].
rules(Dialler) ->
    unless(tls_cert, fun() -> rules(Dialler, hermod_vm_dist:tls_options(server), hermod_vm_dist:tls_options(client)) end).

%% Neither these rules nor a refusal that they throw apply if the user has given this option.
-spec unless(atom(), fun(() -> [Rule])) -> [Rule] when Rule :: hermod_sidecar_plan:rule().
unless(Key, Rules) ->
    try [{Keys ++ ([Key] -- Keys), Value} || {Keys, Value} <- Rules()] catch throw:Refusal -> [{[Key], Refusal}] end.

-spec rules(hermod_sidecar_keeper:dialler(), Server :: ssl_options(), Client :: ssl_options()) -> [hermod_sidecar_plan:rule()].
rules(Dialler, Server, Client) ->
    case [Key || {Key, Value} <- Server ++ Client, lists:member(Key, ?REFUSED), Value =/= false] of
        [] -> ok;
        [Refused | _] -> refuse(["has the option ", atom_to_list(Refused)])
    end,
    Certificate = case value(certfile, Server) of
                      [File] -> File;
                      [] -> refuse("has no certfile for its server")
                  end,
    Verify = verify(Server, Client),
    NoCertificate = <<"the VM's TLS verifies its clients, but has no client certificate to show to the node. "
                      "Add a certfile to its client, or give tls_verify the value dialled">>,
    [{[tls_cert], Certificate}, {[tls_verify], Verify}]
        ++ [{[tls_key], File} || File <- value(keyfile, Server)]
        ++ unless(tls_ca, fun() -> [{[tls_ca], File} || File <- value(cacertfile, Server ++ Client)] end)
        ++ unless(tls_client_cert, fun() -> client_files(Client) end)
        ++ [{[tls_peer_name], Name} || Verify =/= none, Name <- value(server_name_indication, Client), Name =/= disable]
        ++ [{[tls_verify], {refuse, NoCertificate}} || Dialler =:= vm, Verify =:= all, not lists:keymember(certfile, 1, Client)].

-spec client_files(ssl_options()) -> [hermod_sidecar_plan:rule()].
client_files(Client) ->
    [{[tls_client_cert], File} || File <- value(certfile, Client)]
        ++ [{[tls_client_key], File} || File <- value(keyfile, Client)].

-spec verify(Server :: ssl_options(), Client :: ssl_options()) -> all | dialled | none.
verify(Server, Client) ->
    case {value(verify, Server), value(verify, Client), value(cacertfile, Client)} of
        {[verify_peer], _, _} -> all;
        {_, [verify_none], _} -> none;
        {_, [], []} -> none;
        _ -> dialled
    end.

%% Returns a list with at most one value.
-spec value(atom(), ssl_options()) -> [term()].
value(Key, Options) ->
    case lists:usort(proplists:get_all_values(Key, Options)) of
        [_, _ | _] -> refuse(["has two values for ", atom_to_list(Key)]);
        Values -> Values
    end.

-spec refuse(iodata()) -> no_return().
refuse(Why) ->
    throw({refuse, list_to_binary(["the VM's TLS ", Why, ", so the node cannot take it over. "
                                   "Give tls_cert, tls_key and tls_ca as PEM files"])}).

%% Returns the VM's options that make it accept less than the node does.
-spec limits() -> [atom()].
limits() ->
    Options = hermod_vm_dist:tls_options(server) ++ hermod_vm_dist:tls_options(client),
    lists:usort([Key || {Key, Value} <- Options, is_limit(Key, Value)]).

%% A file has the versions as atoms, and a flag has them as text.
-spec is_limit(atom(), term()) -> boolean().
is_limit(versions, Versions) -> string:find(io_lib:format("~0p", [Versions]), "tlsv1.2") =:= nomatch;
is_limit(Key, Value) -> Value =/= false andalso lists:member(Key, ?LIMITS).
