%% @private
%% The frames that differ between the two kinds of worker: a Hermod node with the application's functions, and hermod-nif with a NIF library.
-module(hermod_protocol).
-export([of_options/1, setup_frame/1, setup_result/2, call_frame/3, release_frame/2]).
-export_type([protocol/0]).

-include("hermod_call.hrl").

-type protocol() :: node | nif.

-spec of_options(hermod_options:options()) -> protocol().
of_options(#{nif := undefined}) -> node;
of_options(_) -> nif.

%% Builds the first frame, which runs HM_SETUP or loads the NIF library. Also returns the terms that the frame gives to the worker.
-spec setup_frame(hermod_options:options()) -> {iodata(), Given :: term()}.
setup_frame(#{nif := #{info := Info}, load := [File]}) ->
    {hermod_nif_frames:load(File, Info), [self(), Info]};
setup_frame(#{setup := Options}) ->
    Syntax = case code:is_loaded('Elixir.Kernel') of false -> erlang; _ -> elixir end,
    {hermod_link:call_frame(?SETUP_ID, self(), group_leader(), term_to_binary([0, hermod_typed, setup, [Options, Syntax]])), Options}.

%% Reads the worker's answer to the set-up frame.
-spec setup_result(protocol(), hermod_guard:payload()) -> ok | {loaded, module(), [{atom(), arity()}]} | {error, hermod_worker:why()}.
setup_result(node, {ok, {_, return, ok}}) ->
    ok;
setup_result(_, {ok, {_, return, {ok, Module, Functions}}}) when is_atom(Module), length(Functions) >= 0 ->
    {loaded, Module, [Function || Function = {Name, Arity} <- Functions, is_atom(Name), is_integer(Arity)]};
setup_result(_, {ok, {_, return, {error, {Reason, Text}}}}) when Reason =:= load; Reason =:= load_failed; Reason =:= bad_lib ->
    {error, {load_nif, Reason, hermod_guard:printable(try list_to_binary(Text) catch error:_ -> iolist_to_binary(io_lib:write(Text, 100)) end)}};
setup_result(_, {ok, {_, return, {error, Text}}}) when is_binary(Text) ->
    {error, {setup, hermod_guard:printable(Text)}};
setup_result(_, _) ->
    {error, protocol_error}.

-spec call_frame(protocol(), hermod_call:call(), Arguments :: iodata()) -> iodata().
call_frame(node, #call{id = Id, caller = Caller, leader = Leader}, Arguments) -> hermod_link:call_frame(Id, Caller, Leader, Arguments);
call_frame(nif, #call{id = Id, caller = Caller}, Arguments) -> hermod_nif_frames:call(Id, Caller, Arguments).

%% Tells the worker that no process holds these handles any more.
-spec release_frame(protocol(), [{Number :: non_neg_integer(), Exports :: non_neg_integer()}]) -> iodata().
release_frame(Protocol, Dead) ->
    Numbers = << <<Number:64, Exports:64>> || {Number, Exports} <- Dead >>,
    case Protocol of
        node -> hermod_link:cast_frame(hermod_typed, release, [Numbers]);
        nif -> hermod_nif_frames:release(Numbers)
    end.
