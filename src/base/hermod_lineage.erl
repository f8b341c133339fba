%% @private
%% Reads who has started a process, and for whom it works.
-module(hermod_lineage).
-export([first/1, parent/1, read/2, list/1, is_local/1]).

-define(MAX_PARENTS, 15).

%% Returns the first result that is not empty: for the calling process, for the callers of its
%% task, or for its parents.
-spec first(fun((pid()) -> [Result])) -> [Result].
first(Find) -> first(Find, [self() | list(get('$callers'))], self(), ?MAX_PARENTS).

first(Find, [Pid | Others], Child, Left) ->
    case Find(Pid) of
        [] -> first(Find, Others, Child, Left);
        Found -> Found
    end;
first(_, [], _, 0) ->
    [];
first(Find, [], Child, Left) ->
    case parent(Child) of
        undefined -> [];
        Parent -> first(Find, [Parent], Parent, Left - 1)
    end.

%% Returns `undefined' unless both processes are of this node, and the child is alive.
-spec parent(term()) -> pid() | undefined.
parent(Pid) ->
    case is_local(Pid) andalso process_info(Pid, parent) of
        {parent, Parent} when is_pid(Parent), node(Parent) =:= node() -> Parent;
        _ -> undefined
    end.

%% Returns these keys of a process dictionary. Anything but a live local process has none.
-spec read(term(), [atom()]) -> #{atom() => term()}.
read(Pid, Keys) ->
    maps:from_list([Entry || is_local(Pid), Entry = {_, Value} <- entries(Pid, Keys),
                             Value =/= undefined]).

entries(Pid, Keys) when Pid =:= self() ->
    [{Key, get(Key)} || Key <- Keys];
entries(Pid, Keys) ->
    Items = lists:map(fun(Key) -> {dictionary, Key} end, Keys),
    try process_info(Pid, Items) of
        undefined -> [];
        Found -> lists:zip(Keys, [Value || {_, Value} <- Found])
    catch
        error:badarg -> % before OTP 26.2, only a whole dictionary can be read
            [Entry || {dictionary, All} <- [process_info(Pid, dictionary)],
                      Key <- Keys,
                      Entry = {_, _} <- [lists:keyfind(Key, 1, All)]]
    end.

%% Any code can put any term into `$callers' and `$ancestors'.
-spec list(term()) -> list().
list(List) when length(List) >= 0 -> List;
list(_) -> [].

-spec is_local(term()) -> boolean().
is_local(Pid) -> is_pid(Pid) andalso node(Pid) =:= node().
