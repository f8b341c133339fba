%% @private
%% Decides which environment variables a worker inherits.
%%
%% os:putenv/2 changes only Erlang's copy of the environment. Ports inherit that copy, but getenv(3) in a NIF
%% never sees it, and packages rely on that. So these changes are undone for the worker of a NIF library.
-module(hermod_environment).
-export([of_worker/2]).

-type changes() :: [{string(), string() | false}].

%% Returns the `env' option of a worker's port. The given variables take precedence.
-spec of_worker(hermod_options:options(), Given :: changes()) -> changes().
of_worker(#{nif := undefined}, Given) ->
    Given;
of_worker(_, Given) ->
    {Initial, Current} = {initial(), maps:from_list(os:env())},
    Added = [{Name, false} || [_ | _] = Name <- maps:keys(Current), not is_map_key(Name, Initial)],
    Changed = [{Name, Value} || {Name, Value} <- maps:to_list(Initial), maps:get(Name, Current, false) =/= Value],
    maps:to_list(maps:from_list(Added ++ Changed ++ Given)).

initial() ->
    case persistent_term:get(?MODULE, undefined) of
        undefined ->
            Initial = maps:from_list(read_initial()),
            persistent_term:put(?MODULE, Initial),
            Initial;
        Initial ->
            Initial
    end.

%% See proc(5). Without this file, all workers get the environment of the first one.
read_initial() ->
    case file:read_file("/proc/self/environ") of
        {ok, Bytes} ->
            [{decode(Name), decode(Value)} || Entry <- binary:split(Bytes, <<0>>, [global]),
                                              [Name, Value] <- [binary:split(Entry, <<"=">>)], Name =/= <<>>];
        {error, _} ->
            os:env()
    end.

%% Decodes as os:env/0 does.
decode(Bytes) ->
    case unicode:characters_to_list(Bytes, file:native_name_encoding()) of
        Text when is_list(Text) -> Text;
        _ -> binary_to_list(Bytes)
    end.
