%% @private
%% Finds the children and applications for which the entries of `dependents' stand.
-module(hermod_dependents_search).
-export([by_name/2, by_module/3, likely_callers/2, where/1]).
-export_type([result/0]).

-type result() :: {ok, hermod_dependent:target()} | {error, Why :: string()} | missing.

-define(NEEDED, {error, "the workers would stop with it"}).

-spec by_name(hermod:name(), Pool :: pid()) -> result().
by_name(Name, Pool) ->
    Needed = [kernel, stdlib, hermod | [App || {ok, App} <- [application:get_application(Pool)]]],
    IsApplication = lists:keymember(Name, 1, application:loaded_applications()),
    case {IsApplication, lists:member(Name, Needed)} of
        {true, true} -> ?NEEDED;
        {true, false} -> {ok, {application, Name}};
        {false, _} -> by_pid(where(Name), Pool)
    end.

%% The registry of a name may not be running.
-spec where(hermod:dependent()) -> pid() | port() | undefined.
where({module, _}) -> undefined;
where(Name) when is_atom(Name) -> whereis(Name);
where(Name) -> try hermod_children:where(Name) catch _:_ -> undefined end.

by_pid(Pid, _) when not is_pid(Pid) ->
    missing;
by_pid(Pid, _) when node(Pid) =/= node() ->
    {error, "it runs on another node"};
by_pid(Pid, Pool) ->
    case {is_needed(Pid, Pool), supervisor(Pid), is_process_alive(Pid)} of
        {_, _, false} -> missing;
        {true, _, _} -> ?NEEDED;
        {false, [], _} -> {error, "it has no supervisor"};
        {false, [Parent], _} ->
            Children = hermod_dependent:children(Parent),
            child(Parent, lists:keyfind(Pid, 2, Children))
    end.

%% Finds a module's children under each supervisor where one of them has called the library.
%% A start_link function runs in the supervisor, so a call of the supervisor counts too.
-spec by_module(module(), Callers :: [pid()], Pool :: pid()) -> [result()].
by_module(Module, Callers, Pool) ->
    Parents = lists:flatmap(fun supervisor/1, Callers),
    Supervisors = lists:usort(Parents ++ lists:filter(fun is_supervisor/1, Callers)),
    Called = sets:from_list(Callers, [{version, 2}]),
    [child(Supervisor, Child) || Supervisor <- Supervisors,
                                 Child = {_, Pid, _, _} <- users(Module, Supervisor, Called),
                                 not is_needed(Pid, Pool)].

users(Module, Supervisor, Called) ->
    Children = [Child || Child <- hermod_dependent:children(Supervisor), is_of(Module, Child)],
    Pids = [Supervisor | [Pid || {_, Pid, _, _} <- Children]],
    case lists:any(fun(Pid) -> sets:is_element(Pid, Called) end, Pids) of
        true -> Children;
        false -> []
    end.

%% Only the child specification names the module of an Agent. Only the process names the module
%% of a child with a wrapped start function.
is_of(Module, {_, Pid, _, Modules}) ->
    (is_list(Modules) andalso lists:member(Module, Modules)) orelse module(Pid) =:= Module.

%% Keeps the callers that run this callback module, and supervisors. For a known package that is
%% enough, and the search then does not wait for the supervisors of all requests.
-spec likely_callers(module(), [pid()]) -> [pid()].
likely_callers(Module, Callers) ->
    [Pid || Pid <- Callers, lists:member(module(Pid), [Module, supervisor])].

child(_, false) ->
    missing;
child(_, {undefined, _, _, _}) ->
    {error, "its supervisor is dynamic; list that supervisor instead"};
child(Supervisor, {Id, _, _, _}) ->
    try supervisor:get_childspec(Supervisor, Id) of
        {ok, #{restart := temporary}} -> {error, "it is a temporary child"};
        {ok, _} -> {ok, {child, Supervisor, Id}};
        {error, _} -> missing
    catch
        exit:_ -> missing
    end.

%% Returns true for the pool and for the supervisors above it.
is_needed(Pid, Pid) -> true;
is_needed(Pid, Below) -> lists:any(fun(Above) -> is_needed(Pid, Above) end, supervisor(Below)).

supervisor(Pid) ->
    [Parent || {parent, Parent} <- [process_info(Pid, parent)], is_supervisor(Parent)].

is_supervisor(Pid) -> module(Pid) =:= supervisor.

module(Pid) when node(Pid) =:= node() -> element(1, proc_lib:translate_initial_call(Pid));
module(_) -> undefined.
