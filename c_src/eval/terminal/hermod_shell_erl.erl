%% Reads and prints for `erl -remsh', on the terminal's node.
-module(hermod_shell_erl).
-export([run/1, print_message/2, print_whole/2]).

-type variables() :: #{atom() => term()}.
-type form() :: erl_parse:abstract_expr().

%% As in OTP's shell.
-define(PRINT_DEPTH, 30).

%% There is no completion. The default calls Hermod, and edlin_expand on this node would wait for OTP's own shell.
-spec run(node()) -> ok.
run(Hermod) ->
    _ = io:setopts([{expand_fun, fun(_) -> {no, [], []} end}]),
    hermod_shell_session:open(Hermod),
    read(Hermod, 1, #{}).

-spec read(node(), pos_integer(), variables()) -> ok.
read(Hermod, Line, Variables) ->
    case io:scan_erl_exprs(standard_io, lists:concat(["(", Hermod, ")", Line, "> "]), 1, [text]) of
        {ok, Tokens, _} ->
            read(Hermod, Line + 1, answer(Hermod, Tokens, Variables));
        {error, {_, Module, Error}, _} ->
            io:format("** ~ts~n", [Module:format_error(Error)]),
            read(Hermod, Line, Variables);
        {error, Reason} when Reason =/= terminated ->
            read(Hermod, Line, Variables);
        _ ->
            ok
    end.

-spec answer(node(), [erl_scan:token()], variables()) -> variables().
answer(Hermod, Tokens, Variables) ->
    Outcome = case erl_parse:parse_exprs(expand_pids(Tokens)) of
                  {ok, Forms} -> evaluate(Forms, Variables);
                  {error, {_, Module, Error}} -> {refused, Module:format_error(Error)}
              end,
    case Outcome of
        {ok, {Value, Next}} ->
            io:format("~tP~n", [hermod_shell_session:as_on(Hermod, Value), ?PRINT_DEPTH]),
            Next;
        Failure ->
            io:format("** ~ts~n", [describe(Failure)]),
            Variables
    end.

-spec evaluate([form()], variables()) -> hermod_shell_session:outcome().
evaluate([], Variables) ->
    {ok, {ok, Variables}};
evaluate([{call, _, {atom, _, f}, []} | Forms], _) ->
    evaluate(Forms, #{});
evaluate([{call, _, {atom, _, f}, [{var, _, Name}]} | Forms], Variables) ->
    evaluate(Forms, maps:remove(Name, Variables));
evaluate([First | Others], Variables) ->
    {Before, FromForget} = lists:splitwith(fun({call, _, {atom, _, f}, _}) -> false; (_) -> true end, Others),
    case run_on_hermod([First | Before], Variables) of
        {ok, {_, Next}} when FromForget =/= [] -> evaluate(FromForget, Next);
        Outcome -> Outcome
    end.

-spec run_on_hermod([form()], variables()) -> hermod_shell_session:outcome().
run_on_hermod(Forms, Variables) ->
    try hermod_shell_session:run(fun() -> make_fun(Forms, Variables) end) of
        {ok, #{'the value' := Value} = New} -> {ok, {Value, maps:merge(Variables, maps:remove('the value', New))}};
        Failure -> Failure
    catch
        error:{undefined_record, _} -> {refused, "Hermod's shell has no records."};
        error:{unbound_var, _} = Reason -> {refused, erl_lint:format_error(Reason)};
        error:Reason -> {error, Reason, []}
    end.

%% The fun returns a map of the variables that the input has bound. No input can name 'the value'.
-spec make_fun([form()], variables()) -> fun(() -> variables()).
make_fun(Forms, Variables) ->
    At = erl_anno:new(1),
    Known = call(erlang, tuple_to_list, [erl_parse:abstract(list_to_tuple(maps:keys(Variables)))]),
    Body = [{match, At, {var, At, 'the value'}, {block, At, expand_commands(Forms)}},
            call(maps, without, [Known, call(maps, from_list, [call('$eval', variables, [])])])],
    {value, Fun, _} = erl_eval:exprs([{'fun', At, {clauses, [{clause, At, [], [], Body}]}}], Variables),
    Fun.

-spec describe(hermod_shell_session:outcome()) -> unicode:chardata().
describe({refused, Sentence}) ->
    Sentence;
describe({undef, erl_eval, Command, Arity}) ->
    io_lib:format("Hermod's shell has no command ~tw/~w. ~ts", [Command, Arity, hermod_shell_session:advice(c, Command)]);
describe({undef, Module, Function, Arity}) ->
    io_lib:format("Hermod has no function ~tw:~tw/~w, or a rule forbids it. ~ts",
                  [Module, Function, Arity, hermod_shell_session:advice(Module, Function)]);
describe({Class, Reason, Stack}) ->
    try erl_error:format_exception(Class, Reason, Stack, #{stack_trim_fun => fun(Module, _, _) -> Module =:= erl_eval end})
    catch error:_ -> io_lib:format("exception ~w: ~tP", [Class, Reason, ?PRINT_DEPTH])
    end.

%% ---- commands

%% OTP's own reader would turn <0.1.0> into a pid of the terminal's node.
-spec expand_pids([erl_scan:token()]) -> [erl_scan:token()].
expand_pids([{'<', _}, {float, _, _} = Float, {'.', _}, {integer, _, Serial}, {'>', _} | Rest]) ->
    Text = io_lib:format("pid(~s, ~b)", [string:replace(erl_scan:text(Float), ".", ", "), Serial]),
    case erl_scan:string(lists:flatten(Text)) of
        {ok, Call, _} -> Call ++ expand_pids(Rest);
        {error, _, _} -> [] % the parser reports it
    end;
expand_pids([Token | Rest]) ->
    [Token | expand_pids(Rest)];
expand_pids([]) ->
    [].

-spec expand_commands(term()) -> term().
expand_commands({call, At, {atom, _, Name}, Arguments}) -> command(Name, expand_commands(Arguments), At);
expand_commands(Form) when is_tuple(Form) -> list_to_tuple(expand_commands(tuple_to_list(Form)));
expand_commands(Forms) when is_list(Forms) -> lists:map(fun expand_commands/1, Forms);
expand_commands(Other) -> Other.

-spec command(atom(), [form()], erl_anno:anno()) -> form().
command(flush, [], _) ->
    call('$shell', flush, [erl_parse:abstract({node(), ?MODULE, print_message})]);
command(pid, [_, _, _] = Numbers, _) ->
    Text = call(lists, flatten, [call(io_lib, format, [erl_parse:abstract("<~b.~b.~b>"), list(Numbers)])]),
    call('$shell', pid, [erl_parse:abstract({node(), hermod_shell_session, read_pid}), Text]);
command(rp, [Term], _) ->
    Print = [erl_parse:abstract(Name) || Name <- [node(), ?MODULE, print_whole]],
    call(erpc, call, Print ++ [list([call(erlang, node, []), Term])]);
command(regs, [], _) -> call('$shell', regs, []);
command(memory, Arguments, _) -> call(erlang, memory, Arguments);
command(uptime, [], _) -> call(c, uptime, []);
command(Name, Arguments, At) -> {call, At, {atom, At, Name}, Arguments}.

-spec call(module(), atom(), [form()]) -> form().
call(Module, Function, Arguments) ->
    At = erl_anno:new(1),
    {call, At, {remote, At, {atom, At, Module}, {atom, At, Function}}, Arguments}.

-spec list([form()]) -> form().
list(Forms) ->
    At = erl_anno:new(1),
    lists:foldr(fun(Form, Tail) -> {cons, At, Form, Tail} end, {nil, At}, Forms).

-spec print_message(node(), term()) -> ok.
print_message(Hermod, Message) -> io:format("Shell got ~tp~n", [hermod_shell_session:as_on(Hermod, Message)]).

-spec print_whole(node(), term()) -> ok.
print_whole(Hermod, Term) -> io:format("~tp~n", [hermod_shell_session:as_on(Hermod, Term)]).
