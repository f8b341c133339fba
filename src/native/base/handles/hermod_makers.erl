%% @private
%% Knows which functions of a child make handles. Only their calls follow a process to a draining
%% worker. A typed function's signature tells. NIFs, handlers and streams declare no result type,
%% so callers note what each of them returns.
-module(hermod_makers).
-export([new/1, note_handle/2, note_value/3, may_make_handle/2]).
-export_type([makers/0]).

-opaque makers() :: ets:table() | none. % {name(), MakesHandles :: boolean()}
-type name() :: {atom(), arity()}.

%% Called by the pool. The workers of a child without these limits never drain.
-spec new(hermod_options:options()) -> makers().
new(#{max_memory := infinity, max_calls := infinity}) ->
    none;
new(Options) ->
    Makers = ets:new(?MODULE, [public, {read_concurrency, true}]),
    ets:insert(Makers, declared(Options)),
    Makers.

-spec declared(hermod_options:options()) -> [{name(), boolean()}].
declared(#{nif := undefined, load := Files}) ->
    [{{Name, length(Parameters)}, makes_handles(Function, Types)}
     || File <- Files,
        {ok, #{functions := Functions, types := Types}} <- [hermod_signature:read([File])],
        Function = #{name := Name, kind := Kind, parameters := Parameters} <- Functions,
        Kind =/= stream];
declared(#{}) ->
    [].

%% A callback or a source can also pass handles during the call.
makes_handles(#{result := Result, parameters := Parameters}, Types) ->
    Callbacks = [Type || {_, Type} <- Parameters, hermod_signature:wrapper(Type, Types) =/= none],
    lists:any(fun(Type) -> hermod_signature:has_handle(Type, Types) end, [Result | Callbacks]).

-spec note_handle(name(), makers()) -> boolean().
note_handle(_, none) ->
    false;
note_handle(Name, Makers) ->
    ets:lookup(Makers, Name) =:= [{Name, true}] orelse ets:insert(Makers, {Name, true}).

%% Notes a result or an item of a stream. Call note_handle/2 first if it contains a handle.
-spec note_value(name(), term(), makers()) -> boolean().
note_value(_, _, none) ->
    false;
note_value(Name, Value, Makers) ->
    ets:member(Makers, Name) orelse is_empty(Value) orelse ets:insert_new(Makers, {Name, false}).

%% A function may return these values in place of a handle.
is_empty({ok, Value}) -> is_empty(Value);
is_empty(Value) when element(1, Value) =:= error -> true;
is_empty(Value) -> lists:member(Value, [error, nil, undefined, [], #{}]).

-spec may_make_handle(name(), makers()) -> boolean().
may_make_handle(_, none) -> true;
may_make_handle(Name, Makers) -> ets:lookup(Makers, Name) =/= [{Name, false}].
