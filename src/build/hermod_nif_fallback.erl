%% @private
%% Judges a `nifs' list on a system for which Hermod has no programs. The libraries would run inside the VM.
-module(hermod_nif_fallback).
-export([names/2, requires_sandbox/1, judge/2]).

-type entries() :: [{Name :: atom(), Options :: list()}].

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
