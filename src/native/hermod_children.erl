%% @private
%% Finds a running child by its name. Each pool publishes in persistent_term what its callers need.
-module(hermod_children).
-export([find/1, where/1, process/1, running/0, publish/1, withdraw/0]).
-export_type([child/0]).

-type child() :: #{pool := pid(), name := hermod:name(), number := pos_integer(), module := atom(), load := [file:filename()], timeout := timeout(),
                   telemetry := boolean(), is_sandboxed := boolean(), guard := hermod_guard:guard(), routes => hermod_direct:routes()}.

-spec find(hermod:child()) -> child() | undefined.
find(Name) ->
    persistent_term:get({?MODULE, where(Name)}, undefined).

%% Returns the pid of the child's pool.
-spec where(hermod:child()) -> pid() | undefined.
where(Name) when is_atom(Name) -> whereis(process(Name));
where({global, Name}) -> global:whereis_name(Name);
where({via, Module, Name}) -> Module:whereis_name(Name);
where(Pid) when is_pid(Pid) -> Pid.

%% Returns the name under which gen_server:call/3 reaches the child's pool.
-spec process(hermod:child()) -> hermod:child().
process(Name) when is_atom(Name) -> hermod_nif:process_name(Name);
process(Name) -> Name.

%% Returns all children of this VM, with the files that they have loaded.
-spec running() -> [{pid(), [file:filename()]}].
running() ->
    [{Pool, Files} || {{?MODULE, Pool}, #{load := Files}} <- persistent_term:get(), is_process_alive(Pool)].

%% Publishes the calling pool's entry. Also removes the entries that killed pools have left behind.
-spec publish(child()) -> ok.
publish(Child) ->
    _ = [persistent_term:erase(Key) || {Key = {?MODULE, Pool}, _} <- persistent_term:get(), not is_process_alive(Pool)],
    persistent_term:put({?MODULE, self()}, Child).

%% Removes the calling pool's entry.
-spec withdraw() -> boolean().
withdraw() ->
    persistent_term:erase({?MODULE, self()}).
