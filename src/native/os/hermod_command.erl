%% @private
%% Builds a worker's command line.
-module(hermod_command).
-export([of_options/1, needs_address_space/1]).

%% Returns a worker's executable with its arguments, and the variables that it needs.
-spec of_options(hermod_options:options()) -> {[string()], [{string(), string() | false}]}.
of_options(#{nif := #{}, env := Env}) ->
    {[hermod_system:nif_program()], hermod_secret:reveal(Env)};
of_options(#{module := Module, load := Files, env := Hidden, args := Args}) ->
    Env = hermod_secret:reveal(Hidden),
    Load = lists:append([["--load", File ++ ":" ++ atom_to_list(Module)] || File <- Files]),
    %% The node's own info messages are of no interest to an application
    Defaults = ["--child", "--log-level", "warn" | frame_limit(Env)],
    {hermod_watchdog:node_command(Defaults ++ Load ++ Args), hermod_sanitizer:env(Files) ++ Env}.

%% A worker's only peer is its own VM, so it accepts the largest frame that the VM can send.
frame_limit(Env) ->
    case proplists:get_value("HERMOD_MAX_FRAME", Env, os:getenv("HERMOD_MAX_FRAME")) of
        false -> ["--max-frame", "2G"];
        _ -> []
    end.

%% Returns true if the worker runs under a sanitizer that reserves terabytes of addresses.
-spec needs_address_space(hermod_options:options()) -> boolean().
needs_address_space(#{nif := Nif, env := Env}) ->
    lists:member(os:getenv("HERMOD_SANITIZE"), ["address", "thread"])
        andalso (Nif =:= undefined orelse hermod_sanitizer:is_in(hermod_secret:reveal(Env))).
