%% @private
%% The requests that reach a pool by a name that the user gives. They run in the caller.
-module(hermod_pool_client).
-export([info/1, restart/2]).

-define(INFO_MS, 5000).

-spec info(hermod:child()) -> hermod:info().
info(Name) ->
    %% A NIF module starts its child when it is loaded.
    _ = [code:ensure_loaded(Name) || is_atom(Name), hermod_children:find(Name) =:= undefined],
    maps:map(fun add_memory/2, call(Name, info, ?INFO_MS)).

add_memory(waiting, Count) -> Count;
add_memory(_, Workers) -> [Worker#{memory => memory(Worker)} || Worker <- Workers].

memory(#{os_pid := undefined}) -> 0;
memory(#{os_pid := OsPid}) -> hermod_system:resident_bytes(OsPid).

-spec restart(hermod:child(), timeout()) -> ok | not_started.
restart(Name, Timeout) ->
    try
        call(Name, restart, Timeout)
    catch
        exit:{noproc, _} -> not_started;
        exit:_ -> ok
    end.

%% A wrong name may belong to any process, which an unknown request could crash.
call(Name, Request, Timeout) ->
    case is_other_process(Name) of
        true -> exit({noproc, {gen_server, call, [Name, Request, Timeout]}});
        false -> gen_server:call(hermod_children:process(Name), Request, Timeout)
    end.

is_other_process(Name) ->
    Pid = hermod_children:where(Name),
    IsLocal = is_pid(Pid) andalso node(Pid) =:= node(),
    IsLocal andalso proc_lib:translate_initial_call(Pid) =/= {hermod_pool, init, 1}.
