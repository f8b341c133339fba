%% packaging/kubernetes.yaml, with the mock API server: a node with the variables that the file gives to a pod finds the node of another pod.
-module(kubernetes_manifest_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

all() -> [Case || Case <- [pods_find_each_other, pods_are_restricted], target:kind() =:= hermod].

%% Reads YAML, and prints Erlang.
-define(READER, "
import sys, yaml
def term(x):
    if isinstance(x, dict): return '#{' + ','.join(term(k) + '=>' + term(v) for k, v in x.items()) + '}'
    if isinstance(x, list): return '[' + ','.join(map(term, x)) + ']'
    if isinstance(x, str): return '\"' + x.replace('\\\\', '\\\\\\\\').replace('\"', '\\\\\"') + '\"'
    return str(x).lower()
print(term(list(yaml.safe_load_all(open(sys.argv[1])))) + '.')
").

init_per_suite(C) ->
    File = filename:join([os:getenv("TEST_ROOT", ".."), "packaging", "kubernetes.yaml"]),
    case target:run("python3", ["-c", ?READER, File], #{}) of
        {0, Text, _} ->
            {ok, Tokens, _} = erl_scan:string(binary_to_list(Text)),
            {ok, Objects} = erl_parse:parse_term(Tokens),
            [{objects, Objects} | C];
        _ -> {skip, "needs python3-yaml"}
    end.
end_per_suite(_) -> ok.

object(Kind, C) ->
    [Object] = [O || O = #{"kind" := K} <- ?config(objects, C), K =:= Kind],
    Object.

deep(Keys, Map) -> lists:foldl(fun maps:get/2, Map, Keys).

%% What the "restricted" Pod Security Standard requires.
-spec pods_are_restricted([term()]) -> ok.
pods_are_restricted(C) ->
    #{"securityContext" := Pod, "containers" := [#{"securityContext" := Container}]} = deep(["spec", "template", "spec"], object("Deployment", C)),
    ?assertMatch(#{"runAsNonRoot" := true, "runAsUser" := User, "seccompProfile" := #{"type" := "RuntimeDefault"}} when User > 0, Pod),
    ?assertEqual(#{"allowPrivilegeEscalation" => false, "capabilities" => #{"drop" => ["ALL"]}}, Container).

pods_find_each_other(C) ->
    Service = object("Service", C),
    Pods = deep(["spec", "template"], object("Deployment", C)),
    #{"containers" := [#{"env" := Variables}], "serviceAccountName" := Account} = maps:get("spec", Pods),
    Labels = deep(["metadata", "labels"], Pods),
    ?assertEqual(Labels, deep(["spec", "selector", "matchLabels"], object("Deployment", C))),
    ?assertEqual(Labels, deep(["spec", "selector"], Service)),
    %% The pods' service account may make the requests that discovery makes.
    ?assertMatch([#{"name" := Account}], maps:get("subjects", object("RoleBinding", C))),
    ?assertEqual([#{"apiGroups" => ["discovery.k8s.io"], "resources" => ["endpointslices"], "verbs" => ["list"]}], maps:get("rules", object("Role", C))),

    Peer = target:start_peer(#{name => "hermod", long => true, host => "127.0.0.1"}),
    Kube = kube_api:start(filename:join(target:log_dir(), target:unique("account")), [#{ip => "127.0.0.1", labels => deep(["metadata", "labels"], Service)}]),
    %% The test overrides the account's folder and the server, which Kubernetes would provide.
    %% Two pods on one machine cannot both register with its epmd as hermod.
    {port, Port, _} = ?ON(Peer, erl_epmd:port_please("hermod", {127, 0, 0, 1})),
    Env = [{"KUBERNETES_SERVICE_HOST", "127.0.0.1"}, {"KUBERNETES_SERVICE_PORT", integer_to_list(maps:get(port, Kube))}
           | [{Name, value(Variable, Kube)} || Variable = #{"name" := Name} <- Variables]],
    Pod = target:start(#{name => target:unique("pod"), name_args => [], no_cookie => true, env => Env, args => ["--no-epmd", "--dial-port", integer_to_list(Port)]}),
    ?assertEqual('hermod@127.0.0.2', maps:get(node, Pod)),
    target:wait(fun() -> ?ON(Peer, lists:member('hermod@127.0.0.2', nodes())) end),
    kube_api:stop(Kube),
    [target:stop(T) || T <- [Pod, Peer]].

%% Returns a variable's value as Kubernetes would set it for the pod with the address 127.0.0.2.
value(#{"name" := "HERMOD_DISCOVER", "value" := Value}, Kube) -> Value ++ ",account=" ++ maps:get(folder, Kube);
value(#{"value" := Value}, _) -> lists:flatten(string:replace(Value, "$(POD_IP)", "127.0.0.2"));
value(#{"valueFrom" := #{"secretKeyRef" := _}}, _) -> target:cookie();
value(#{"valueFrom" := #{"fieldRef" := #{"fieldPath" := "status.podIP"}}}, _) -> "127.0.0.2".
