%% @private
%% Frees the names of a lost worker's proxies for `after_start'. Those proxies exit only after the
%% set-up (hermod_server_names), but the set-up may give their names to the pids that it gets.
%%
%% Clients get `noproc' from a free name. So the names stay until the set-up gets its first pid.
-module(hermod_stale_names).
-export([begin_set_up/1, free/0]).

%% Marks the calling process as the one that runs `after_start'.
-spec begin_set_up(Pool :: pid()) -> ok.
begin_set_up(Pool) ->
    put(?MODULE, Pool),
    ok.

%% Called for each result that has a pid of the worker.
-spec free() -> ok.
free() ->
    case erase(?MODULE) of
        undefined -> ok;
        Pool -> free(lists:filter(fun is_unlinked/1, held_proxies(Pool)))
    end.

-spec free([pid()]) -> ok.
free([]) ->
    ok;
free(Proxies) ->
    lists:foreach(fun free_local_name/1, Proxies),
    Stale = maps:from_keys(Proxies, true),
    Global = [Name || is_pid(whereis(global_name_server)), Name <- global:registered_names(),
                      is_map_key(global:whereis_name(Name), Stale)],
    lists:foreach(fun global:unregister_name/1, Global).

-spec free_local_name(pid()) -> boolean().
free_local_name(Proxy) ->
    case process_info(Proxy, registered_name) of
        {registered_name, Name} -> try unregister(Name) catch error:badarg -> false end;
        _ -> false
    end.

-spec held_proxies(Pool :: pid()) -> [pid()].
held_proxies(Pool) ->
    Alias = monitor(process, Pool, [{alias, reply_demonitor}]),
    Pool ! {hermod_server_names, {list_held, Alias}},
    receive
        {Alias, Proxies} -> Proxies;
        {'DOWN', Alias, _, _, _} -> []
    end.

%% A linked proxy has an owner, such as a supervisor, which names the next one. A relay is no owner.
-spec is_unlinked(pid()) -> boolean().
is_unlinked(Proxy) ->
    case process_info(Proxy, links) of
        {links, Links} -> lists:all(fun hermod_relay:is_relay/1, Links);
        undefined -> false
    end.
