%% @private
%% Tells callers which recorded call keeps a child's workers down. The pool writes the table.
%% Callers read it, because they keep their own timeouts.
-module(hermod_outage).
-export([new/1, set/2, explain/2]).
-export_type([outage/0]).

-opaque outage() :: ets:tid() | none.

%% The calls of a NIF module's on_load are recorded without the option `replay'.
-spec new(hermod_options:options()) -> outage().
new(#{replay := [], nif := undefined}) -> none;
new(_) -> ets:new(?MODULE, [protected]).

-spec set(Cause :: binary() | none, outage()) -> true.
set(_, none) -> true;
set(none, Table) -> ets:delete(Table, cause);
set(Text, Table) -> ets:insert(Table, {cause, Text}).

%% Replaces the reason of a call that has got no worker, if there is an outage.
-spec explain(hermod:reason(), outage()) -> hermod:reason().
explain(Reason, Table) when Table =/= none, Reason =:= busy orelse Reason =:= load_failed ->
    try ets:lookup(Table, cause) of
        [{_, Text}] -> {replay, Text};
        [] -> Reason
    catch
        error:badarg -> Reason % the pool has exited
    end;
explain(Reason, _) ->
    Reason.
