%% @doc Repeats a call that the option `save_crashes' has saved. In Elixir, use `mix hermod.rerun'.
%%
%% ```
%% {ended, {signal, sigsegv}} = hermod_rerun:run("upload.crash", []).
%% '''
%%
%% The call runs in a fresh worker of a child or NIF module of this VM. The library and the sandbox are that
%% child's, and never come from the file. <a href="debug.md">Crashes</a> is the guide.
-module(hermod_rerun).
-export([read/1, run/2]).
-export_type([saved/0, option/0, outcome/0]).

-type saved() :: #{
    child := binary(), module := atom(), kind := call | stream | nif, function := atom(), arguments := [term()],
    setup := [{atom(), term()}], replay := [{atom(), [term()]}], sandbox := boolean(),
    memory_limit := pos_integer() | infinity, reason := term(), os_pid := integer(), time := integer()
}.
%% The contents of a file. An atom such as `$hermod_pid' stands where the call had a pid, a handle or a fun.

-type option() :: {child, hermod:child()} | {gdb | wait | own_setup | sandbox, boolean()} | hermod:isolate_option()
                | {before_call, fun(() -> term())}.
%% These are the <a href="debug.md#repeating-the-call">options of the Mix task</a>.
%% `before_call' runs just before the call, so not for a file that is refused.

-type outcome() ::
    {ended, hermod:reason()} | {returned, term()} | {yielded, Items :: non_neg_integer()}
  | {raised, error | exit | throw, Reason :: term(), erlang:stacktrace()}.
%% `ended' means that the worker has ended again. The log then has its report.

-define(DEFAULTS, #{child => undefined, gdb => false, wait => false, own_setup => false, sandbox => true,
                    before_call => fun() -> ok end}).
-define(OWN_SETUP, "; --own-setup ({own_setup, true} in Erlang) uses this project's set-up instead").

%% @doc Returns the contents of a file, or a message that says what is wrong with it.
-spec read(file:filename_all()) -> {ok, saved()} | {error, Message :: binary()}.
read(File) ->
    with_message(fun() -> {ok, checked(hermod_crash_file:read(File))} end).

%% @doc Repeats the call in a file. Returns its outcome, or a message that says why it was not made.
-spec run(file:filename_all(), [option()]) -> outcome() | {error, Message :: binary()}.
run(File, Options) ->
    {Own, Block} = lists:partition(fun({Key, _}) -> is_map_key(Key, ?DEFAULTS) end, Options),
    Flags = maps:merge(?DEFAULTS, maps:from_list(Own)),
    with_message(fun() -> run(checked(hermod_crash_file:read(File)), Flags, Block) end).

with_message(Fun) ->
    try
        Fun()
    catch
        throw:{?MODULE, Text} -> {error, hermod_text:printable(unicode:characters_to_binary(Text))}
    end.

-spec refuse(io:format(), [term()]) -> no_return().
refuse(Format, Arguments) -> throw({?MODULE, io_lib:format(Format, Arguments)}).

checked({ok, Value}) -> Value;
checked({error, Text}) -> refuse("~ts", [Text]).

run(Saved = #{kind := Kind, function := Function}, Flags = #{before_call := BeforeCall}, Block) ->
    Arguments = restore(map_get(arguments, Saved), "the call cannot be repeated, because its arguments have ~s"),
    Found = #{options := Options, output := Output} = find_child(Saved, Flags),
    Child = Found#{options := Options#{save_crashes := false}},
    {Setup, Replay} = setup(Saved, Child, Flags),
    Result = hermod_isolate:enter(Child, worker_options(Saved, Options#{setup := hermod_secret:hide(Setup)}, Flags, Block), fun() ->
        lists:foreach(fun(Call) -> replay(Child, Call) end, Replay),
        debug(Child, Flags, fun() -> BeforeCall(), call(Kind, Child, Function, Arguments) end)
    end),
    hermod_output:flush(Output),
    case Result of
        {error, {sandbox, Text}} -> refuse("~ts", [Text]);
        {error, {replay, Text}} -> refuse("~ts", [Text]);
        {error, load_failed} -> refuse("the worker's set-up has failed, and the log says why" ?OWN_SETUP, []);
        {error, Reason} -> refuse("the call got no worker: ~0tp", [Reason]);
        {debugged, Gdb, Outcome} -> hermod_gdb:await(Gdb), check_defined(Outcome, Saved);
        Outcome -> check_defined(Outcome, Saved)
    end.

check_defined({raised, error, Reason, Stack} = Outcome, Saved) ->
    #{function := Function, arguments := Arguments} = Saved,
    case hermod_failure:is_undefined(Reason, Stack) of
        true -> refuse("this project's library has no ~ts/~b", [Function, length(Arguments)]);
        false -> Outcome
    end;
check_defined(Outcome, _) ->
    Outcome.

restore(Term, Format) ->
    case hermod_crash_file:restore(Term) of
        {ok, Restored} -> Restored;
        {error, What} -> refuse(Format, [What])
    end.

%% ---- the worker

%% Loading a module runs code, so a file can only name one that is listed under `nifs'.
find_child(#{kind := nif, module := Module}, #{child := undefined}) ->
    case hermod_nif_libraries:find(Module) =/= undefined orelse is_listed(Module) of
        true -> ready(Module);
        false -> refuse("~ts is not listed under nifs in this project", [hermod_text:label(Module)])
    end;
find_child(#{child := Label, module := Module}, #{child := undefined}) ->
    Alike = [Child || {Pool, _} <- hermod_children:running(),
                      Child = #{is_nif := false, module := Own} <- [hermod_children:find(Pool)], Own =:= Module],
    case {[Child || Child = #{name := Name} <- Alike, hermod_text:label(Name) =:= Label], Alike} of
        {[Child], _} -> Child;
        {_, [Child]} when Module =/= native -> Child; % any child without a module has that one
        _ -> refuse("the child ~ts is not running; start it, or name another with the option child", [Label])
    end;
find_child(_, #{child := Name}) ->
    ready(Name).

is_listed(Module) ->
    case not lists:member($/, atom_to_list(Module)) andalso code:get_object_code(Module) of
        {_, Beam, _} -> hermod_nif_patch:is_patched(Beam);
        _ -> false
    end.

ready(Name) ->
    case hermod_nif:find_ready(Name) of
        {ok, Child} -> Child;
        {error, Reason} -> refuse("~0tp is not ready for calls: ~0tp", [Name, Reason])
    end.

setup(_, #{options := #{setup := Setup}}, #{own_setup := true}) ->
    {hermod_secret:reveal(Setup), []};
setup(#{setup := Setup, replay := Replay}, #{pool := Pool}, _) ->
    Recorded = hermod_children:recorded(Pool),
    restore({Setup, without_prefix(Recorded, Replay)}, "the saved set-up has ~s" ?OWN_SETUP).

%% The worker gets this VM's recorded calls anyway, such as those of on_load.
without_prefix([Call | Recorded], [Call | Saved]) -> without_prefix(Recorded, Saved);
without_prefix(_, Saved) -> Saved.

worker_options(Saved, Options = #{env := Env}, Flags, Block) ->
    Own = Options#{sandbox := sandbox(Saved, Options, Flags), memory_limit := memory_limit(Saved, Options),
                   env := hermod_secret:hide(hermod_secret:reveal(Env) ++ sanitizer(Options)),
                   timeout := infinity, fork := false},
    case hermod_options:read_block(Block, Own) of
        {ok, Read} -> Read;
        {error, Problem} -> refuse("~ts", [hermod_options:explain(Problem)])
    end.

sandbox(_, _, #{sandbox := false}) ->
    false;
sandbox(#{sandbox := true}, #{sandbox := false, name := Name}, _) ->
    refuse("the call ran in a sandbox, but here ~ts has none; give it the option sandbox, "
           "or pass --no-sandbox ({sandbox, false} in Erlang) if you trust the input", [hermod_text:label(Name)]);
sandbox(_, #{sandbox := Sandbox}, _) ->
    Sandbox.

memory_limit(#{reason := out_of_memory, memory_limit := Saved}, #{memory_limit := Own}) -> min(Saved, Own);
memory_limit(_, #{memory_limit := Own}) -> Own.

%% Other workers get the sanitizer's runtime from hermod_command.
sanitizer(#{nif := undefined}) -> [];
sanitizer(#{load := Files}) -> hermod_sanitizer:env(Files).

%% ---- the call

replay(Child = #{output := Output}, {Function, Arguments}) ->
    case call(call, Child, Function, Arguments) of
        {returned, _} ->
            ok;
        Failure ->
            hermod_output:flush(Output),
            Reason = case Failure of {ended, Why} -> Why; {raised, _, Why, _} -> Why end,
            refuse("the replay of ~ts/~b has failed: ~0tP" ?OWN_SETUP, [Function, length(Arguments), Reason, 20])
    end.

debug(Child, #{gdb := true}, Call) ->
    Gdb = checked(hermod_gdb:attach(os_pid(Child))),
    {debugged, Gdb, Call()};
debug(Child, #{wait := true}, Call) ->
    _ = io:get_line(lists:concat(["Attach a debugger to the OS process ", os_pid(Child), ", then press Enter: "])),
    Call();
debug(_, _, Call) ->
    Call().

os_pid(#{pool := Pool}) ->
    case hermod_pool:os_pid(Pool, hermod_isolate:block(Pool)) of
        undefined -> refuse("the worker has ended before the call", []);
        OsPid -> OsPid
    end.

call(Kind, Child, Function, Arguments) ->
    try
        case Kind of
            stream -> count_items(hermod_stream:open(Child, Function, Arguments, default), 0);
            _ -> outcome(element(1, hermod_call:run(Child, Function, Arguments, default)))
        end
    catch
        Class:Reason:Stack -> {raised, Class, Reason, Stack}
    end.

count_items({ok, Stream} = Opened, Count) ->
    case hermod_stream:next(Stream) of
        {ok, _} -> count_items(Opened, Count + 1);
        done -> {yielded, Count};
        Error -> outcome(Error)
    end;
count_items(Error, _) ->
    outcome(Error).

outcome({ok, Value}) -> {returned, Value};
outcome({error, Reason}) -> {ended, Reason}.
