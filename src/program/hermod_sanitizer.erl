%% @private
%% Gives a worker or a full node the variables that HERMOD_SANITIZE needs.
-module(hermod_sanitizer).
-export([env/1, leak_check/0, is_in/1]).

%% The legend would fill the last lines of a report. A leak check at exit would also run in a sandbox, which forbids it, and
%% in each program that native code starts, whose exit status it changes. So a node checks by itself, at the end of its stop.
-define(OPTIONS, "print_legend=0:leak_check_at_exit=0").

%% Returns the variables for a program that loads these libraries.
%%
%% The sanitizer's runtime has to be the program's first library. It reports crashes, so the program leaves the signals to it.
%% AddressSanitizer looks for __cxa_throw only at the start, so a shared C++ runtime has to be there too.
-spec env(Libraries :: [file:filename()]) -> [{string(), string()}].
env(Libraries) ->
    case os:getenv("HERMOD_SANITIZE", "") of
        "" ->
            [];
        _ ->
            Needed = lists:flatmap(fun needed/1, Libraries),
            Runtime = case os:getenv("HERMOD_PRELOAD", "") of % Mix asks the compiler for it
                          "" -> named("^lib[at]san\\.so", Needed);
                          Path -> [Path]
                      end,
            Cxx = [Path || Runtime =/= [], Path <- named("^lib(std)?c\\+\\+\\.so", Needed)],
            [options() | preload(Runtime ++ Cxx)]
    end.

%% Returns the variables that make a worker or node look for leaks when it has stopped.
-spec leak_check() -> [{string(), string()}].
leak_check() -> [{"HERMOD_CHECK_LEAKS", "1"} || os:getenv("HERMOD_SANITIZE") =:= "address"].

%% Returns true if these variables include those of env/1.
-spec is_in([{string(), string() | false}]) -> boolean().
is_in(Env) -> lists:member(options(), Env).

%% The user's options come last, so they win.
-spec options() -> {string(), string()}.
options() -> {"ASAN_OPTIONS", ?OPTIONS ++ ":" ++ os:getenv("ASAN_OPTIONS", "")}.

-spec needed(file:filename()) -> [string()].
needed(Library) ->
    [hermod_system:os_text(Path) || Line <- hermod_tool:run("ldd", [Library]),
                                    {match, [Path]} <- [re:run(Line, " => (.+) \\(0x", [{capture, [1], binary}])]].

-spec named(Pattern :: string(), Paths :: [string()]) -> [string()].
named(Pattern, Paths) ->
    lists:sublist([Path || Path <- Paths, re:run(filename:basename(Path), Pattern, [unicode]) =/= nomatch], 1).

%% The loader splits LD_PRELOAD at spaces, but not LD_LIBRARY_PATH.
-spec preload(Paths :: [string()]) -> [{string(), string()}].
preload(Paths) ->
    HasSpace = fun(Path) -> lists:member($\s, Path) end,
    Names = [case HasSpace(Path) of true -> filename:basename(Path); false -> Path end || Path <- Paths],
    Folders = [filename:dirname(Path) || Path <- Paths, HasSpace(Path)],
    prepend("LD_PRELOAD", Names) ++ prepend("LD_LIBRARY_PATH", Folders).

-spec prepend(Variable :: string(), [string()]) -> [{string(), string()}].
prepend(_, []) -> [];
prepend(Variable, Items) ->
    Own = [Value || Value <- [os:getenv(Variable, "")], Value =/= ""],
    [{Variable, lists:append(lists:join(":", Items ++ Own))}].
