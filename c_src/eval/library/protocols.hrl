%% Raises undef if one of these structs (survey.h) is an Enumerable or a Collectable on the calling node. Such code is the application's, or works with files.
%% Elixir cuts a stack trace that does not continue with the callers.
-define(REFUSE_COLLECTIONS(Structs),
        [erlang:raise(error, undef, [{Impl, Function, Arity, []} | element(2, erlang:process_info(self(), current_stacktrace))])
         || Struct <- Structs,
            {Protocol, Function, Arity} <- [{'Elixir.Enumerable', reduce, 3}, {'Elixir.Collectable', into, 1}],
            Impl <- [try Protocol:impl_for(#{'__struct__' => Struct}) catch error:_ -> nil end],
            Impl =/= nil]).
