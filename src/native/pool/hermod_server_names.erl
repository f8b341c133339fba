%% @private
%% Registers the proxy processes of a worker's servers in the VM. Only the pool does that, so that a name passes from one worker to the next without a race.
-module(hermod_server_names).
-compile({no_auto_import, [unregister/1]}).
-export([register/1, unregister/1]).

-type servers() :: #{atom() => Proxy :: pid()}.

%% A proxy that has exited in the meantime gets no name: its server is being restarted.
-spec register(servers()) -> ok | {name_taken, atom()}.
register(Servers) ->
    register_each(maps:to_list(Servers)).

register_each([]) ->
    ok;
register_each([{Name, Proxy} | Servers]) ->
    try erlang:register(Name, Proxy) of
        true -> register_each(Servers)
    catch
        error:badarg ->
            case whereis(Name) of
                undefined -> register_each(Servers);
                _ -> {name_taken, Name}
            end
    end.

%% A name that now belongs to another process stays registered.
-spec unregister(servers()) -> ok.
unregister(Servers) ->
    maps:foreach(fun(Name, Proxy) -> whereis(Name) =:= Proxy andalso try erlang:unregister(Name) catch error:badarg -> true end end, Servers).
