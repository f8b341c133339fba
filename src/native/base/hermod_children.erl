%% @private
%% Finds a running child by its name. Each pool publishes in persistent_term what its callers need.
-module(hermod_children).
-export([find/1, where/1, process/1, running/0, name_library/1, publish/3, withdraw/0]).
-export([why_missing/0, recorded/1]).
-export_type([child/0]).

-type child() :: #{
    pool := pid(), name := hermod:name(), number := pos_integer(), module := atom(), load := [file:filename()],
    timeout := timeout(), grace := non_neg_integer(), max_unread := pos_integer(), servers := [atom()],
    telemetry := boolean(), protocol := module(), claims := hermod_claims:claims(), max_pollers := non_neg_integer(),
    is_concurrent := boolean(), is_nif := boolean(), bindings := hermod_bindings:bindings(),
    replay := [atom() | {atom(), arity()}], ignore_stale := [atom() | {atom(), arity()}],
    cluster := boolean(), output := hermod_output:output(), loss := hermod_loss:loss(),
    options := hermod_options:options(), classes := #{{atom(), arity()} => hermod_claims:class()}
}.

-spec find(hermod:child()) -> child() | undefined.
find(Name) ->
    persistent_term:get({?MODULE, where(Name)}, undefined).

%% Returns the error for a call of a child that find/1 does not know.
-spec why_missing() -> not_started | unsupported.
why_missing() ->
    case hermod_system:is_supported() of
        true -> not_started;
        false -> unsupported
    end.

%% Returns the calls that the child's pool repeats in each new worker.
-spec recorded(Pool :: pid()) -> [hermod_setup:call()].
recorded(Pool) -> gen_server:call(Pool, recorded, infinity).

%% Returns the pid of the child's pool. It asks no other node.
-spec where(hermod:child()) -> pid() | undefined.
where(Name) when is_atom(Name) -> whereis(process(Name));
where({global, Name}) -> global:whereis_name(Name);
where({via, Module, Name}) -> Module:whereis_name(Name);
where({Name, Node}) when is_atom(Name), Node =:= node() -> where(Name);
where({Name, Node}) when is_atom(Name), is_atom(Node) -> undefined;
where(Pid) when is_pid(Pid) -> Pid.

%% Returns the name under which gen_server:call/3 reaches the child's pool.
-spec process(hermod:child()) -> hermod:child().
process(Name) when is_atom(Name) -> persistent_term:get({?MODULE, name, Name}, Name);
process(Name) -> Name.

%% Returns the registered name for a NIF module's pool. The package may use the module's own name for a process.
-spec name_library(module()) -> atom().
name_library(Module) ->
    Name = binary_to_atom(<<"hermod_nif ", (atom_to_binary(Module))/binary>>),
    persistent_term:put({?MODULE, name, Module}, Name),
    Name.

%% Returns all children of this VM, with the files that they have loaded.
-spec running() -> [{pid(), [file:filename()]}].
running() ->
    [{Pool, Files} || {{?MODULE, Pool}, #{load := Files}} <- persistent_term:get(), is_process_alive(Pool)].

%% Publishes the calling pool's entry. Also removes the entries that killed pools have left behind.
-spec publish(hermod_pool:context(), Protocol :: module(), hermod_protocol:loaded()) -> ok.
publish(Context = #{options := Options, child_number := Number}, Protocol, Loaded) ->
    #{claims := Claims, bindings := Bindings, output := Output, loss := Loss} = Context,
    Child = (maps:with([name, module, load, timeout, grace, max_unread, servers, is_concurrent, replay, ignore_stale, cluster], Options))#{
        pool => self(), options => Options, number => Number, claims => Claims, telemetry => hermod_telemetry:is_wanted(),
        protocol => Protocol, is_nif => Loaded =/= none, bindings => Bindings, output => Output,
        loss => Loss,
        max_pollers => case Options of #{busy_wait := true} -> hermod_system:max_pollers(); _ -> 0 end,
        classes => case Loaded of {_, Classes} -> Classes; none -> #{} end
    },
    _ = [persistent_term:erase(Key) || {Key = {?MODULE, Pool}, _} <- persistent_term:get(), not is_process_alive(Pool)],
    persistent_term:put({?MODULE, self()}, Child).

%% Removes the calling pool's entry.
-spec withdraw() -> boolean().
withdraw() ->
    persistent_term:erase({?MODULE, self()}).
