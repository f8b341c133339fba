%% @private
%% The functions and sources among a call's arguments. They stay in the calling process, and the worker gets only
%% their positions.
%%
%% Their state is in the process dictionary, because hermod:next/1 returns no new stream.
-module(hermod_callbacks).
-export([callback/1, void_callback/1, source/1]).
-export([are_among/1, open/1, is_offered/2, run/2, is_source/2, has_failed/1, is_running/0, close/1]).
-export_type([callbacks/0, wrapped/0, question/0, reply/0]).

-define(CALLBACK, '$hermod_callback').
-define(VOID, '$hermod_void_callback').
-define(SOURCE, '$hermod_source').

-type callbacks() :: {?MODULE, reference()} | none.
-type wrapped() :: {?CALLBACK | ?VOID | ?SOURCE, function()}.
-type question() :: {Position :: pos_integer(), Arguments :: [term()]}.
-type reply() :: {ok, term()} | done | error.

%% A wrong value is returned unchanged, so that the worker reports it like any other bad argument.
-spec callback(term()) -> wrapped() | term().
callback(Fun) when is_function(Fun) -> {?CALLBACK, Fun};
callback(Other) -> Other.

%% Its result stays in the VM. Nobody means to return it, so it may be large or have secrets.
-spec void_callback(term()) -> wrapped() | term().
void_callback(Fun) when is_function(Fun) -> {?VOID, Fun};
void_callback(Other) -> Other.

-spec source(term()) -> wrapped() | term().
source(List) when length(List) >= 0 -> {?SOURCE, list_step(List)};
source(Step) when is_function(Step, 1) -> {?SOURCE, Step};
source(Other) -> Other.

list_step([]) -> fun(_) -> done end;
list_step([Item | Rest]) -> fun(_) -> {Item, list_step(Rest)} end.

-spec are_among([term()]) -> boolean().
are_among([Argument | Rest]) -> is_wrapped(Argument) orelse are_among(Rest);
are_among(_) -> false.

is_wrapped({Tag, Fun}) -> is_function(Fun) andalso lists:member(Tag, [?CALLBACK, ?VOID, ?SOURCE]);
is_wrapped(_) -> false.

%% Returns the arguments that the worker gets. close/1 has to follow.
-spec open([term()]) -> {[term()], callbacks()}.
open(Arguments) ->
    case are_among(Arguments) of
        true ->
            Key = {?MODULE, make_ref()},
            Numbered = lists:enumerate(Arguments),
            put(Key, maps:from_list([Entry || Entry = {_, Argument} <- Numbered, is_wrapped(Argument)])),
            {lists:map(fun placeholder/1, Numbered), Key};
        false ->
            {Arguments, none}
    end.

placeholder({Position, {Tag, Fun}}) when is_function(Fun), Tag =:= ?CALLBACK orelse Tag =:= ?VOID ->
    {?CALLBACK, Position, element(2, erlang:fun_info(Fun, arity))};
placeholder({Position, {?SOURCE, Step}}) when is_function(Step) -> {?SOURCE, Position};
placeholder({_, Argument}) -> Argument.

%% Returns whether a worker that has got these arguments may ask this.
-spec is_offered(term(), Sent :: [term()]) -> boolean().
is_offered({Position, Arguments}, Sent) when is_integer(Position), length(Arguments) >= 0 ->
    lists:member({?CALLBACK, Position, length(Arguments)}, Sent)
        orelse (Arguments =:= [] andalso lists:member({?SOURCE, Position}, Sent));
is_offered(_, _) ->
    false.

%% Runs a function, or takes the next item of a source. An exception is kept for close/1.
-spec run(question(), callbacks()) -> reply().
run({Position, Arguments}, Key) ->
    case Key =/= none andalso get(Key) of
        State = #{Position := Entry} when not is_map_key(exception, State) ->
            Outer = put(?MODULE, running),
            try step(Entry, Arguments) of
                {Reply, Next} -> put(Key, State#{Position := Next}), Reply
            catch
                Class:Reason:Stack -> % a source that raises has cleaned up by itself
                    put(Key, State#{Position := ended, exception => {Class, Reason, Stack}}),
                    error
            after
                case Outer of undefined -> erase(?MODULE); running -> ok end
            end;
        _ ->
            error
    end.

step({?CALLBACK, Fun} = Entry, Arguments) ->
    {{ok, apply(Fun, Arguments)}, Entry};
step({?VOID, Fun} = Entry, Arguments) ->
    _ = apply(Fun, Arguments),
    {{ok, ok}, Entry};
step({?SOURCE, Step}, _) ->
    case Step(next) of
        {Item, Next} when is_function(Next, 1) -> {{ok, Item}, {?SOURCE, Next}};
        done -> {done, ended};
        Other -> erlang:error({bad_return_value, Other})
    end;
step(ended, _) ->
    {done, ended}.

%% Returns whether the question is for a source that has not ended.
-spec is_source(question(), callbacks()) -> boolean().
is_source({Position, _}, Key) ->
    case get(Key) of #{Position := {?SOURCE, _}} -> true; _ -> false end.

-spec has_failed(callbacks()) -> boolean().
has_failed(none) -> false;
has_failed(Key) -> case get(Key) of #{exception := _} -> true; _ -> false end.

%% Returns whether the calling process is inside a callback.
-spec is_running() -> boolean().
is_running() -> get(?MODULE) =:= running.

%% Closes the sources that have not ended. Then raises the exception of a callback, if there was one.
-spec close(callbacks()) -> ok.
close(Key) ->
    case Key =/= none andalso erase(Key) of
        State = #{exception := {Class, Reason, Stack}} ->
            try close_sources(maps:values(State)) catch _:_ -> ok end, % the first exception is the cause
            erlang:raise(Class, Reason, Stack);
        State = #{} ->
            close_sources(maps:values(State));
        _ ->
            ok
    end.

close_sources([{?SOURCE, Step} | Rest]) -> try Step(close), ok after close_sources(Rest) end;
close_sources([_ | Rest]) -> close_sources(Rest);
close_sources([]) -> ok.
