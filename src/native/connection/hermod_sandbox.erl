%% @private
%% Decides what a sandboxed worker may send. The watchdog restricts the OS process (c_src/watchdog).
%%
%% The rules list what is allowed. So a new kind of signal or question is forbidden until it is added here.
-module(hermod_sandbox).
-export([judge/3]).

-define(QUESTIONS, [alive, existing_atom, make_ref, node, now, unique_integer, phash2, term_to_binary, print, inflate, echo, getenv, monitor, demonitor]).

%% Decides whether the sandbox allows a signal. Module is the native code's module. The returned text completes the sentence "the worker ...".
-spec judge(hermod_guard:signal(), module(), hermod_given:given()) -> ok | {forbidden, binary()}.
judge(Signal, Module, Given) ->
    case judge_signal(Signal, Module, Given) of
        ok -> ok;
        {forbidden, Text} -> {forbidden, hermod_text:printable(unicode:characters_to_binary(Text))}
    end.

judge_signal(#{payload := {refused, fun_in_sandbox, _}}, _, _) ->
    {forbidden, "sent a fun"};
judge_signal(#{control := Control, payload := Payload, ids := Ids}, Module, Given) ->
    case {judge(Control, Payload, Module, Given), [Id || Id <- Ids, not may_use(Id, Given)]} of
        {ok, []} -> ok;
        {ok, [Id | _]} -> {forbidden, io_lib:format("sent ~p, which it was not given", [Id])};
        {Forbidden, _} -> Forbidden
    end.

%% References that the worker creates itself are harmless, because they mean nothing to the VM.
may_use(Reference, _) when is_reference(Reference), node(Reference) =:= 'native@localhost' orelse node(Reference) =:= 'monitor@hermod' -> true;
may_use(Id, Given) -> hermod_given:has(Id, Given).

judge({result, _}, {ok, {_, return, _}}, _, _) -> ok;
judge({result, _}, {ok, Failure}, _, _) -> forbid_if(has_error_info(Failure), "raised an exception that names a function of the VM in error_info");
judge({result, _}, _, _, _) -> ok;
judge(ignored, _, _, _) -> ok;
judge(Answer, _, _, _) when Answer =:= item; Answer =:= callback; Answer =:= refusal; Answer =:= yield -> ok;
judge({send, Pid}, Payload, _, Given) when is_pid(Pid) ->
    case hermod_given:has(Pid, Given) of
        true -> judge_message(case Payload of {ok, Message} -> Message; _ -> refused end);
        false -> {forbidden, io_lib:format("sent a message to ~p, which it was not given", [Pid])}
    end;
judge({send, Name}, _, _, _) when is_atom(Name) -> {forbidden, io_lib:format("sent a message to the name ~tp", [Name])};
judge({send, _}, _, _, _) -> {forbidden, "sent a message to an alias"};
judge({question, _}, {ok, {send, {_, Message}}}, _, _) -> judge_message(Message);
judge({question, _}, {ok, {whereis, Name}}, Module, _) when is_atom(Name) ->
    forbid_if(string:prefix(atom_to_list(Name), atom_to_list(Module) ++ ".") =:= nomatch, io_lib:format("looked up the name ~tp", [Name]));
judge({question, _}, {ok, {What, _}}, _, _) when is_atom(What) -> forbid_if(not lists:member(What, ?QUESTIONS), io_lib:format("used ~tp", [What]));
judge({question, _}, {refused, _, _}, _, _) -> ok;
judge({spawn, _, _, _, Module, Function, _}, Payload, _, _) ->
    {forbidden, case {Module, Payload} of
        {erpc, {ok, [_, M, F, _]}} when is_atom(M), is_atom(F) -> called(M, F);
        {erpc, {ok, [M, F, _]}} when is_atom(M), is_atom(F) -> called(M, F);
        _ -> called(Module, Function)
    end};
judge(Control, _, _, _) -> {forbidden, io_lib:format("sent a signal of the kind ~p", [element(1, Control)])}.

called(Module, Function) -> io_lib:format("called ~tp:~tp in the VM", [Module, Function]).

%% Messages with OTP's own tags are forbidden, because they would make the receiver run functions or exit.
judge_message(Message) when is_atom(element(1, Message)) ->
    Tag = element(1, Message),
    forbid_if(lists:member(Tag, [system, io_request, 'EXIT', 'DOWN']) orelse lists:prefix("$", atom_to_list(Tag)),
              io_lib:format("sent a message with OTP's tag ~tp", [Tag]));
judge_message(_) ->
    ok.

forbid_if(true, Text) -> {forbidden, Text};
forbid_if(false, _) -> ok.

%% Printing an exception calls the function that its error_info names (EEP 54), so a worker must not supply one.
has_error_info({error_info, _}) -> true;
has_error_info([Head | Tail]) -> has_error_info(Head) orelse has_error_info(Tail);
has_error_info(Tuple) when is_tuple(Tuple) -> has_error_info(tuple_to_list(Tuple));
has_error_info(Map) when is_map(Map) -> has_error_info(maps:to_list(Map));
has_error_info(_) -> false.
