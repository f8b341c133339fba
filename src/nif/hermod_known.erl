%% @private
%% Looks up the default options and the problems of the NIF packages in hermod_packages.
-module(hermod_known).
-export([defaults/1, problems/3]).

%% Needs no process and no file, so it works in on_load while a release boots.
-spec defaults(module()) -> [{atom(), term()}].
defaults(Module) -> lists:flatmap(fun default/1, facts(Module)).

default({default, Option}) -> [Option];
default({default_unless, Settings, Option}) -> [Option || not lists:any(fun exists/1, Settings)];
default(_) -> [].

exists({config, App, Key}) -> application:get_env(App, Key) =/= undefined;
exists({env, Name}) -> os:getenv(Name) =/= false.

%% Returns what fails if the module runs in a worker with these options, in a project with these applications.
-spec problems(module(), Options :: list(), Apps :: [atom()]) -> [string()].
problems(Module, Options, Apps) -> [Text || Fact <- facts(Module), Text <- problem(Fact, Options, Apps)].

problem({problem, Text}, _, _) ->
    [Text];
problem({problem_with, App, Text}, _, Apps) ->
    [Text || lists:member(App, Apps)];
problem({one_worker, Reason}, Options, _) ->
    ["a size above 1 crashes its workers, because " ++ Reason || proplists:get_value(size, Options, 1) > 1];
problem(_, _, _) ->
    [].

facts(Module) -> maps:get(Module, hermod_packages:all(), []).
