%% @private
%% Asks a full node's supervisor about itself and its children.
%%
%% A supervisor answers nothing while it starts a child. So a child asks from another process.
-module(hermod_member_supervisor).
-export([parent/0, is_supervisor/1, limits/1, child/2]).

%% Returns the caller's parent, if that is a supervisor.
-spec parent() -> pid() | undefined.
parent() ->
    {parent, Parent} = process_info(self(), parent),
    case is_pid(Parent) andalso is_supervisor(Parent) of
        true -> Parent;
        false -> undefined
    end.

-spec is_supervisor(pid()) -> boolean().
is_supervisor(Pid) ->
    element(1, proc_lib:translate_initial_call(Pid)) =:= supervisor.

%% OTP has no function for this. The map is the state of Elixir's DynamicSupervisor.
-spec limits(pid()) -> #{strategy := atom(), max_restarts := non_neg_integer()}.
limits(Supervisor) ->
    case sys:get_state(Supervisor, infinity) of
        #{max_restarts := Count} -> #{strategy => simple_one_for_one, max_restarts => Count};
        State -> #{strategy => element(3, State), max_restarts => element(6, State)}
    end.

%% A dynamic supervisor has no ids, and cannot be asked.
-spec child(Supervisor :: pid(), Child :: pid()) -> supervisor:child_spec() | undefined.
child(Supervisor, Child) ->
    Specs = [Spec || {Id, Pid, _, _} <- supervisor:which_children(Supervisor),
                     Pid =:= Child, Id =/= undefined,
                     {ok, Spec} <- [supervisor:get_childspec(Supervisor, Id)]],
    hd(Specs ++ [undefined]).
