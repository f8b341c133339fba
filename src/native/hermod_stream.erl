%% @private
%% The consumer's side of a stream, which is a call of a function that yields items. Only the process that opened a stream can read it.
%%
%% The worker may run ahead by a fixed number of items. The consumer requests more as it takes them. These requests go
%% through the watchdog, because the function blocks the thread that reads the connection.
-module(hermod_stream).
-export([open/4, next/1, close/1]).
-export_type([stream/0]).

-include("hermod_call.hrl").

-record(stream, {
    child :: hermod_children:child(),
    call :: #call{},
    function :: atom(),
    arguments :: [term()],          % kept here so that their handles stay alive
    counts :: atomics:atomics_ref()
}).
-opaque stream() :: #stream{}.

-define(TAKEN, 1).
-define(IS_OVER, 2).

-spec open(hermod_children:child(), atom(), [term()], timeout()) -> {ok, stream()} | {error, hermod:reason()}.
open(Child, Function, Arguments, Timeout) ->
    case hermod_call:submit(Child, exported_name(Function), Arguments, Timeout, stream) of
        {ok, Call} -> {ok, #stream{child = Child, call = Call, function = Function, arguments = Arguments, counts = atomics:new(2, [])}};
        Error -> Error
    end.

%% The name under which c_src/otp/typed/typed.c exports a stream function
exported_name(Function) -> binary_to_atom(<<"stream ", (atom_to_binary(Function))/binary>>).

%% Returns the next item. The timeout applies to each item. Raises any exception of the function. Any outcome other than an item closes the stream.
-spec next(stream()) -> {ok, term()} | done | {error, hermod:reason()}.
next(#stream{call = #call{caller = Caller}} = Stream) when Caller =/= self() ->
    erlang:error(badarg, [Stream], [{error_info, #{module => hermod_failure, cause => #{1 => "another process has opened this stream"}}}]);
next(Stream = #stream{call = Call = #call{timeout = Timeout}, counts = Counts}) ->
    case atomics:get(Counts, ?IS_OVER) of
        0 -> take(hermod_call:await(Call, Timeout), Stream);
        _ -> done
    end.

take({item, Worker, Item}, #stream{call = #call{id = Id}, counts = Counts}) ->
    _ = atomics:add_get(Counts, ?TAKEN, 1) rem ?DEMAND =:= 0 andalso hermod_worker:demand(Worker, Id),
    {ok, Item};
take(Answer, Stream = #stream{child = #{module := Module}, function = Function, arguments = Arguments}) ->
    close(Stream),
    case hermod_call:result(Answer, Module, Function, Arguments) of
        {ok, _} -> done;
        Error -> Error
    end.

%% Cancels the function if it still runs, and drops the items that were not taken.
-spec close(stream()) -> ok.
close(#stream{call = Call = #call{alias = Alias}, counts = Counts}) ->
    _ = atomics:exchange(Counts, ?IS_OVER, 1) =:= 0 andalso hermod_call:give_up(Call),
    erlang:demonitor(Alias, [flush]),
    flush(Alias).

flush(Alias) ->
    receive {Alias, _} -> flush(Alias) after 0 -> ok end.
