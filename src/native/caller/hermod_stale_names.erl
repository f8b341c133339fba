%% @private
%% Frees the names of a lost worker's proxies for `after_start'. Those proxies exit only after the
%% set-up (hermod_server_names), but the set-up may give their names to the pids that it gets.
%%
%% A send to a free name raises. So only the names that the last set-up has registered are freed,
%% and only when this set-up gets its first pid.
-module(hermod_stale_names).
-export([begin_set_up/1, free/0, end_set_up/1]).
-export_type([registration/0]).

-type registration() :: {local, atom(), pid()} | {global, term(), pid()}.

%% Marks the calling process as the one that runs `after_start'.
-spec begin_set_up(Pool :: pid()) -> ok.
begin_set_up(Pool) ->
    put(?MODULE, {pool, Pool}),
    ok.

%% Called for each result that has a pid of the worker.
-spec free() -> ok.
free() ->
    case get(?MODULE) of
        {pool, Pool} ->
            Before = registrations(),
            put(?MODULE, {before, Before}),
            lists:foreach(fun free/1, [Stale || {_, _, Proxy} = Stale <- stale(Pool), lists:member(Stale, Before), is_unlinked(Proxy)]);
        _ ->
            ok
    end.

%% Tells the pool which names this set-up has registered.
-spec end_set_up(Pool :: pid()) -> ok.
end_set_up(Pool) ->
    _ = [Pool ! {hermod_server_names, {registered, registrations() -- Before}} || {before, Before} <- [erase(?MODULE)]],
    ok.

-spec registrations() -> [registration()].
registrations() ->
    Local = [{local, Name, whereis(Name)} || Name <- registered()],
    Global = [{global, Name, global:whereis_name(Name)} || is_pid(whereis(global_name_server)), Name <- global:registered_names()],
    [Registration || {_, _, Pid} = Registration <- Local ++ Global, is_pid(Pid)].

-spec free(registration()) -> term().
free({local, Name, _}) -> try unregister(Name) catch error:badarg -> false end;
free({global, Name, _}) -> global:unregister_name(Name).

-spec stale(Pool :: pid()) -> [registration()].
stale(Pool) ->
    Alias = monitor(process, Pool, [{alias, reply_demonitor}]),
    Pool ! {hermod_server_names, {list_stale, Alias}},
    receive
        {Alias, Registrations} -> Registrations;
        {'DOWN', Alias, _, _, _} -> []
    end.

%% A linked proxy has an owner, such as a supervisor, which names the next one. A relay is no owner.
-spec is_unlinked(pid()) -> boolean().
is_unlinked(Proxy) ->
    case process_info(Proxy, links) of
        {links, Links} -> lists:all(fun hermod_relay:is_relay/1, Links);
        undefined -> false
    end.
