-module(hermod_registry_tests).
-include_lib("eunit/include/eunit.hrl").

-spec a_constant_lasts_as_long_as_its_owner_test() -> ok.
a_constant_lasts_as_long_as_its_owner_test() ->
    Key = {?MODULE, make_ref()},
    {First, true} = start_owner(Key, first),
    {Refused, false} = start_owner(Key, refused),
    kill(Refused),
    ?assertEqual(first, hermod_registry:find_constant(Key)),
    kill(First),
    {Second, true} = start_owner(Key, second),
    ?assertEqual(second, hermod_registry:find_constant(Key)),
    kill(Second),
    await_removal(Key).

-spec start_owner(Key :: term(), Value :: term()) -> {pid(), IsAdded :: boolean()}.
start_owner(Key, Value) ->
    Test = self(),
    Owner = spawn(fun() -> Test ! {self(), hermod_registry:add_constant(Key, Value)}, timer:sleep(infinity) end),
    receive {Owner, _} = Result -> Result end.

-spec kill(pid()) -> ok.
kill(Pid) ->
    Monitor = monitor(process, Pid),
    exit(Pid, kill),
    receive {'DOWN', Monitor, _, _, _} -> ok end.

-spec await_removal(Key :: term()) -> ok.
await_removal(Key) ->
    case hermod_registry:find_constant(Key) of
        undefined -> ok;
        _ -> timer:sleep(1), await_removal(Key)
    end.
