%% @private
%% A lock that needs no server, because a release loads NIF libraries before it starts any application.
-module(hermod_nif_lock).
-export([run/3]).

%% Runs the fun in a new process, whose registered name is the lock. It finishes even if the caller is killed.
-spec run(Purpose :: atom(), module(), fun(() -> Result)) -> Result.
run(Purpose, Module, Fun) ->
    Name = list_to_atom(lists:concat([?MODULE, " ", Purpose, " ", Module])),
    Caller = self(),
    {Pid, Monitor} = spawn_monitor(fun() ->
        group_leader(whereis(init), self()),
        acquire(Name),
        Caller ! {self(), Fun()}
    end),
    receive
        {Pid, Result} -> demonitor(Monitor, [flush]), Result;
        {'DOWN', Monitor, _, _, Reason} -> exit(Reason)
    end.

acquire(Name) ->
    try
        register(Name, self())
    catch
        error:badarg ->
            Monitor = monitor(process, Name),
            receive {'DOWN', Monitor, _, _, _} -> acquire(Name) end
    end.
