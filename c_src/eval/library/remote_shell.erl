%% Hermod's side of a remote shell. Hermod has no parser, so the shell's process runs on the terminal's node (../terminal).
%% That process keeps the variables. It sends each input as an anonymous function to its evaluator, a process on Hermod.
-module('$shell').
-export([start_erl/0, start_iex/2, evaluator/2, refuse/1, flush/1, pid/2, regs/0]).

%% A function on the terminal's node.
-type callback() :: {node(), module(), atom()}.

-spec start_erl() -> pid().
start_erl() -> start(terminal_module("hermod_shell_erl.erl"), []).

-spec start_iex(list(), {module(), atom(), list()} | nil) -> pid().
start_iex(Options, AfterStart) -> start(terminal_module("hermod_shell_iex.ex"), [Options, AfterStart]).

%% The terminal serves no IO until it has the shell's pid. So a refusal needs a process too.
-spec start(binary(), list()) -> pid().
start(Language, Arguments) ->
    Bindings = #{'Modules' => [terminal_module("hermod_shell_session.erl"), Language], 'Arguments' => [node() | Arguments]},
    Body = case '$eval':may_evaluate() of
               true -> load_and_run();
               false -> quote(io:format("** Hermod forbids erl_eval, which a shell needs: see --allow-rpc and --deny-rpc.~n"))
           end,
    spawn(node(group_leader()), erl_eval, expr, [Body, Bindings, none]).

%% The lock keeps two new shells from loading the same module.
-spec load_and_run() -> erl_parse:abstract_expr().
load_and_run() ->
    quote(begin
        Load = fun({Module, Forms}) when is_list(Forms) ->
                       {ok, Module, Beam} = compile:noenv_forms(Forms, []),
                       {module, Module} = code:load_binary(Module, "Hermod", Beam);
                  ({_, Text}) ->
                       {ok, _} = application:ensure_all_started(elixir), % this puts iex on the code path
                       {ok, _} = application:ensure_all_started(iex),
                       'Elixir.Code':compile_string(Text)
               end,
        [_, {Shell, _}] = Sources = lists:map(fun erlang:binary_to_term/1, Modules),
        LoadAll = fun() -> [Load(Source) || {Name, _} = Source <- Sources, not erlang:module_loaded(Name)] end,
        try global:trans({hermod_shell, self()}, LoadAll, [node()]) of
            _ -> apply(Shell, run, Arguments)
        catch _:Reason ->
            io:format("** A shell on Hermod needs its language's compiler on the terminal's node: ~0tP~n", [Reason, 20])
        end
    end).

%% ---- the evaluator

%% A second process kills the evaluator when the shell exits. A link would not do, because an input can trap exits.
-spec evaluator(pid(), reference()) -> no_return().
evaluator(Shell, Tag) ->
    '$eval':enter_shell(),
    Evaluator = self(),
    spawn(fun() ->
              monitor(process, Shell),
              monitor(process, Evaluator),
              receive {'DOWN', _, process, _, _} -> exit(Evaluator, kill) end
          end),
    serve(Shell, Tag).

%% A node drops a message that is over a limit. So a small message follows each input and outcome, and the receiver waits for that one.
-spec serve(pid(), reference()) -> no_return().
serve(Shell, Tag) ->
    receive {Tag, sent} -> ok end,
    receive
        {Tag, input, Input} -> send_outcome(Shell, Tag, outcome(Input))
    after 0 ->
        Shell ! {Tag, outcome, {refused, <<"This input and its variables exceed Hermod's --max-message or --max-depth.">>}}
    end,
    Shell ! {Tag, sent},
    serve(Shell, Tag).

%% The shell says that the result is too large if it gets no outcome.
-spec send_outcome(pid(), reference(), tuple()) -> term().
send_outcome(Shell, Tag, Outcome) -> '$eval':can_send(Outcome) andalso (catch Shell ! {Tag, outcome, Outcome}).

-spec outcome(fun(() -> term())) -> tuple().
outcome(Input) ->
    try {ok, Input()}
    catch
        error:{not_on_hermod, Sentence} when is_binary(Sentence) -> {refused, Sentence};
        Class:Reason:Stack -> {Class, Reason, Stack}
    end.

-spec refuse(binary()) -> no_return().
refuse(Sentence) -> error({not_on_hermod, Sentence}).

%% ---- the shells' commands

-spec flush(callback()) -> ok.
flush({Terminal, Module, Print} = Callback) ->
    receive
        Message ->
            erpc:call(Terminal, Module, Print, [node(), Message]),
            flush(Callback)
    after 0 ->
        ok
    end.

%% Any first number except 0 comes from the terminal's node.
-spec pid(callback(), string()) -> pid().
pid(_, "<0." ++ _ = Text) ->
    erlang:list_to_pid(Text);
pid({Terminal, Module, Read}, Text) ->
    try erpc:call(Terminal, Module, Read, [Text])
    catch error:{exception, _, _} -> error(badarg)
    end.

-spec regs() -> ok.
regs() ->
    lists:foreach(fun(Name) -> io:format("~ts ~ts~n", [string:pad(atom_to_list(Name), 32), pid_to_list(whereis(Name))]) end,
                  lists:sort(registered())).
