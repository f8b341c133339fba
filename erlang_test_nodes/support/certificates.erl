%% Certificates for TLS nodes, issued by authorities that are made for the run.
%%
%%   authority(Dir, Name) -> Authority     Dir/Name.pem is its certificate
%%   issue(Authority, File, Names)         a key and a certificate for these hosts, in one file; Names: host names, or addresses as tuples
%%   issue(Authority, File, Names, Use)    the same for one use: server, client or any
%%   authority/3, issue/5                  the same with another digest and key, as public_key:pkix_test_data/1 takes them
%%   own_names() -> Names                  the host names that nodes of this machine use
%%   optfile(File, Pem, Ca, More)          the -ssl_dist_optfile of a node that has Pem and trusts Ca; More: [{server | client, Options}]
%%   erl_args(OptFile) -> [string()]
-module(certificates).
-export([authority/2, authority/3, issue/3, issue/4, issue/5, own_names/0, optfile/4, erl_args/1, main/1]).

-include_lib("public_key/include/public_key.hrl").

-define(OWN, [{digest, sha256}, {key, {namedCurve, secp256r1}}]).

authority(Dir, Name) -> authority(Dir, Name, ?OWN).
authority(Dir, Name, Kind) ->
    Root = #{cert := Der} = public_key:pkix_test_root_cert(Name, Kind),
    ok = write(filename:join(Dir, Name ++ ".pem"), [{'Certificate', Der, not_encrypted}]),
    Root.

issue(Authority, File, Names) -> issue(Authority, File, Names, any).
issue(Authority, File, Names, Use) -> issue(Authority, File, Names, Use, ?OWN).
issue(Authority, File, Names, Use, Kind) ->
    Alternatives = #'Extension'{extnID = ?'id-ce-subjectAltName', critical = false, extnValue = [general(N) || N <- Names]},
    Made = public_key:pkix_test_data(#{root => Authority, intermediates => [], peer => [{extensions, [Alternatives | usage(Use)]} | Kind]}),
    {Type, Key} = proplists:get_value(key, Made),
    write(File, [{'Certificate', proplists:get_value(cert, Made), not_encrypted}, {Type, Key, not_encrypted}]).

usage(any) -> [];
usage(Use) ->
    Purpose = maps:get(Use, #{server => ?'id-kp-serverAuth', client => ?'id-kp-clientAuth'}),
    [#'Extension'{extnID = ?'id-ce-extKeyUsage', critical = false, extnValue = [Purpose]}].

general(Address) when is_tuple(Address), tuple_size(Address) =:= 4 -> {iPAddress, list_to_binary(tuple_to_list(Address))};
general(Address) when is_tuple(Address) -> {iPAddress, << <<W:16>> || W <- tuple_to_list(Address) >>};
general(Name) -> {dNSName, Name}.

own_names() -> lists:usort([target:host(), "localhost"]) ++ [{127, 0, 0, 1}, {0, 0, 0, 0, 0, 0, 0, 1}].

optfile(File, Pem, Ca, More) ->
    Both = [{certfile, Pem}, {keyfile, Pem}, {cacertfile, Ca}, {verify, verify_peer}],
    Of = fun(Side) -> proplists:get_value(Side, More, []) end,
    ok = file:write_file(File, io_lib:format("~p.~n", [[{server, Of(server) ++ [{fail_if_no_peer_cert, true} | Both]}, {client, Of(client) ++ Both}]])).

erl_args(OptFile) -> ["-proto_dist", "inet_tls", "-ssl_dist_optfile", OptFile].

write(File, Entries) -> file:write_file(File, public_key:pem_encode(Entries)).

%% ./run calls this to write ca.pem, node.pem and dist.conf into this folder.
main([Dir]) ->
    File = fun(Name) -> filename:join(Dir, Name) end,
    ok = filelib:ensure_dir(File("x")),
    ok = issue(authority(Dir, "ca"), File("node.pem"), own_names()),
    optfile(File("dist.conf"), File("node.pem"), File("ca.pem"), []),
    halt(0).
