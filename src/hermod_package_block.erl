%% @private
%% Runs a block for all children that a name stands for. A package with several NIF modules gets
%% a worker for each.
-module(hermod_package_block).
-export([run/3]).

%% Returns an error if the block got no worker.
-spec run(hermod:child(), [hermod:isolate_option()], fun(() -> Value)) ->
          {ok, Value} | {error, hermod:reason()} | {bad_option, binary()}.
run(Name, Given, Fun) ->
    case hermod_cluster_route:address(Name) of
        local -> run_with(hermod_nif:children_of(Name), Given, Fun);
        _ -> stays_local(<<"the child is on another node">>)
    end.

stays_local(Why) ->
    {bad_option, <<"isolate needs a worker on this node, but ", Why/binary,
                   "; run the whole block there, with erpc or FLAME">>}.

run_with([], _, Fun) ->
    {ok, Fun()};
run_with([Name | Others], Given, Fun) ->
    case hermod_nif:find_ready(Name) of
        {ok, Child} -> enter(Child, Given, fun() -> run_with(Others, Given, Fun) end);
        Error -> Error
    end.

enter(#{options := #{size := 0}}, _, _) ->
    stays_local(<<"the child has workers only on other nodes (size: 0)">>);
enter(Child = #{options := Options}, Given, Fun) ->
    case hermod_options:read_block(Given, Options) of
        {ok, Own} ->
            hermod_isolate:enter(Child, Own, Fun);
        {error, Problem} ->
            {bad_option, unicode:characters_to_binary(hermod_options:explain(Problem))}
    end.
