%% @private
%% Runs a block for all children that a name stands for. A package with several NIF modules gets
%% a worker for each.
-module(hermod_package_block).
-export([run/3]).

%% Returns an error if the block got no worker.
-spec run(hermod:child(), [hermod:isolate_option()], fun(() -> Value)) ->
          {ok, Value} | {error, hermod:reason()} | {bad_option, binary()}.
run(Name, Given, Fun) ->
    run_with(hermod_nif:children_of(Name), Given, Fun).

run_with([], _, Fun) ->
    {ok, Fun()};
run_with([Name | Others], Given, Fun) ->
    case hermod_nif:find_ready(Name) of
        {ok, Child} -> enter(Child, Given, fun() -> run_with(Others, Given, Fun) end);
        Error -> Error
    end.

enter(Child = #{options := Options}, Given, Fun) ->
    case hermod_options:read_block(Given, Options) of
        {ok, Own} ->
            hermod_isolate:enter(Child, Own, Fun);
        {error, Problem} ->
            {bad_option, unicode:characters_to_binary(hermod_options:explain(Problem))}
    end.
