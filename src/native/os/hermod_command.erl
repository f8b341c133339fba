%% @private
%% Builds a worker's command line.
-module(hermod_command).
-export([of_options/1, needs_address_space/1]).

%% Returns a worker's executable with its arguments, and the variables that it needs.
-spec of_options(hermod_options:options()) -> {[string()], [{string(), string() | false}]}.
of_options(#{nif := #{}, env := Env}) ->
    {[hermod_system:nif_program()], hermod_secret:reveal(Env)};
of_options(Options = #{module := Module, load := Files, env := Hidden, args := Args}) ->
    Env = hermod_secret:reveal(Hidden),
    Load = lists:append([["--load", File ++ ":" ++ atom_to_list(Module)] || File <- Files]),
    %% The node's own info messages are of no interest to an application
    Defaults = ["--child", "--log-level", "warn"] ++ frame_limit(Env) ++ mailbox_limit(Options, Env),
    LeakCheck = [Variable || map_get(sandbox, Options) =:= false, Variable <- hermod_sanitizer:leak_check()],
    {hermod_watchdog:node_command(Defaults ++ Load ++ Args), hermod_sanitizer:env(Files) ++ LeakCheck ++ Env}.

%% A worker's only peer is its own VM, so it accepts the largest frame that the VM can send.
frame_limit(Env) ->
    unless_set("HERMOD_MAX_FRAME", Env, ["--max-frame", "2G"]).

%% By default, a mailbox grows beyond a million messages while half of the memory is free. But a worker
%% cannot measure the memory in a sandbox, and does not know the limits that are enforced from outside.
mailbox_limit(#{sandbox := false, max_memory := infinity, memory_limit := Limit}, _) when not is_integer(Limit) ->
    [];
mailbox_limit(_, Env) ->
    unless_set("HERMOD_MAX_MAILBOX", Env, ["--max-mailbox", "1000000"]).

unless_set(Variable, Env, Arguments) ->
    case proplists:get_value(Variable, Env, os:getenv(Variable)) of
        false -> Arguments;
        _ -> []
    end.

%% Returns true if the worker runs under a sanitizer that reserves terabytes of addresses.
-spec needs_address_space(hermod_options:options()) -> boolean().
needs_address_space(#{nif := Nif, env := Env}) ->
    lists:member(os:getenv("HERMOD_SANITIZE"), ["address", "thread"])
        andalso (Nif =:= undefined orelse hermod_sanitizer:is_in(hermod_secret:reveal(Env))).
