%% @private
%% Decides whether listed libraries may run inside the VM: on a system for which Hermod has no programs, or
%% because a patched file has outlived Hermod.
-module(hermod_nif_fallback).
-export([names/2, requires_sandbox/1, names_sandbox/1, judge/2]).
-export([mark/3, unmark/1, without_hermod/3]).

-type entries() :: [{Name :: atom(), Options :: list()}].

-define(MARK, {sandbox_in_configuration, true}).

%% Returns the keys under which the configuration can have options for these entries.
-spec names(entries(), hermod_nif_build:project()) -> [atom()].
names(Entries, Project) ->
    Listed = proplists:get_keys(Entries),
    IsListed = fun(Name) -> lists:member(Name, Listed) end,
    lists:usort(Listed ++ [Name || {App, Modules} <- hermod_nif_build:candidates(Project), Module <- Modules,
                                   Names <- [[App, Module | hermod_packages:wrappers(App)]],
                                   lists:any(IsListed, Names),
                                   Name <- Names]).

%% Any value of `sandbox' that is not plainly false or optional counts as required.
-spec requires_sandbox(Options :: term()) -> boolean().
requires_sandbox(Options) ->
    lists:any(fun(Sandbox) -> Sandbox =/= false andalso values(optional, Sandbox) =/= [true] end,
              values(sandbox, Options)).

-spec names_sandbox(Options :: term()) -> boolean().
names_sandbox(Options) -> lists:any(fun(Sandbox) -> Sandbox =/= false end, values(sandbox, Options)).

values(Key, Options) when is_map(Options) -> values(Key, maps:to_list(Options));
values(Key, Options) when is_list(Options) -> proplists:get_all_values(Key, Options);
values(_, _) -> [].

%% `Places' are the files of the configuration that ask for a sandbox.
-spec judge(entries(), Places :: [unicode:chardata()]) -> ok | {warning | error, unicode:chardata()}.
judge([], _) ->
    ok;
judge(Entries, Places) ->
    Cause = "there is no executable for this system, so the libraries of nifs ",
    case [["the entry ", atom_to_list(Name)] || {Name, Options} <- Entries, requires_sandbox(Options)] ++ Places of
        [] ->
            {warning, [Cause, "run inside the VM"]};
        [Place | _] ->
            {error, [Cause, "would run inside the VM, but ", Place, " asks for a sandbox. ",
                     "To allow that, set the sandbox's option optional to a literal true"]}
    end.

%% ---- without Hermod

%% Notes in their options for which modules a configuration file names a sandbox. The fun gets a module's keys.
-spec mark([hermod_nif_build:listed()], fun(([atom()]) -> boolean()), hermod_nif_build:project()) ->
          [hermod_nif_build:listed()].
mark(Listed, HasSandbox, #{apps := Apps}) ->
    [{Module, Folder, [?MARK || HasSandbox(keys(Module, [App || {App, Own} <- Apps, Own =:= Folder]))] ++ Options}
     || {Module, Folder, Options} <- Listed].

-spec unmark(Options :: list()) -> list().
unmark(Options) -> Options -- [?MARK].

keys(Module, Packages) -> [Module | Packages ++ lists:flatmap(fun hermod_packages:wrappers/1, Packages)].

%% Returns the expression that a patched module evaluates if Hermod is not in the code path. It gives `worker', `vm' or
%% an error of erlang:load_nif/2. When Mix compiles a dependency, Hermod is in the build directory but not yet in the path.
%% If a build tool has put App into the path without Hermod, App no longer depends on Hermod, and that directory is a leftover.
-spec without_hermod(module(), App :: atom(), Options :: list()) -> erl_parse:abstract_expr().
without_hermod(Module, App, Options) ->
    Label = unicode:characters_to_list(hermod_text:label(Module)),
    Cause = "hermod: " ++ Label ++ " was compiled to run in a worker, but Hermod is missing. ",
    Remedy = " Delete _build, and build again.",
    Values = [{"Module", Module}, {"App", App}, {"HasSandbox", names_sandbox(Options) orelse unmark(Options) =/= Options},
              {"Wrappers", hermod_packages:wrappers()},
              {"Warning", Cause ++ "Its library runs inside the VM." ++ Remedy},
              {"Refusal", Cause ++ "It has a sandbox, so its library does not load." ++ Remedy}],
    Source = "begin " ++ lists:append([io_lib:format("~s = ~w, ", [Name, Value]) || {Name, Value} <- Values]) ++
        "IsLeftover = lists:any(fun erlang:module_loaded/1, ['Elixir.Mix.Project', rebar3]) andalso is_list(code:lib_dir(App)),"
        "is_list(code:which(Module)) andalso not IsLeftover andalso"
        "    code:add_pathz(filename:join(filename:dirname(code:which(Module)), \"../../hermod/ebin\")),"
        "Packages = [Package || {ok, Package} <- [application:get_application(Module)]]"
        "    ++ [list_to_atom(hd(string:split(filename:basename(filename:dirname(filename:dirname(File))), \"-\")))"
        "        || File = [_ | _] <- [code:which(Module)]],"
        "Keys = [Module | Packages] ++ [Wrapper || {Wrapper, Part} <- Wrappers, lists:member(Part, Packages)],"
        "Configured = [if is_map(Env) -> maps:to_list(Env); true -> Env end"
        "              || Key <- Keys, Env <- [application:get_env(App, Key, [])], is_map(Env) orelse is_list(Env)],"
        "Sandboxes = [Sandbox || Given <- Configured, {sandbox, Sandbox} <- Given, Sandbox =/= false],"
        "case code:which(hermod_nif) of"
        "    non_existing when HasSandbox; Sandboxes =/= [] -> logger:error(\"~ts\", [Refusal]), {error, {load_failed, Refusal}};"
        "    non_existing -> logger:warning(\"~ts\", [Warning]), vm;"
        "    _ -> worker"
        " end end.",
    {ok, Tokens, _} = erl_scan:string(lists:flatten(Source)),
    {ok, [Expression]} = erl_parse:parse_exprs(Tokens),
    Expression.
