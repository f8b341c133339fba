%% @private
%% Which process has got which live handles of a worker. The connection keeps this state, and passes the counts on
%% to hermod_bindings. When a holder exits, the connection receives {hermod_holders, _, process, Pid, _}.
-module(hermod_holders).
-export([new/2, add/3, add_receiver/3, release/2, exited/2, numbers/2, collect/1]).
-export_type([holders/0, holder/0]).

-type holder() :: {pid(), Heir :: pid() | none}.

-record(holders, {
    worker :: pos_integer(),
    bindings :: hermod_bindings:bindings(),
    by_pid :: ets:table(),            % {{pid(), Number}, how often hermod_bindings has counted it}
    by_number :: ets:table(),         % {{Number, pid()}}
    monitored = #{} :: #{pid() => Heir :: pid() | none}
}).
-opaque holders() :: #holders{}.

-spec new(Worker :: pos_integer(), hermod_bindings:bindings()) -> holders().
new(Worker, Bindings) ->
    #holders{worker = Worker, bindings = Bindings, by_pid = ets:new(?MODULE, [ordered_set, private]),
             by_number = ets:new(?MODULE, [ordered_set, private])}.

%% Notes the handles in the arguments or the result of a call. Its caller has counted them.
-spec add(holder(), hermod_handles:exports(), holders()) -> holders().
add({Pid, Heir}, Exports, Holders) when Heir =:= none; Heir =:= Pid ->
    add(Pid, Exports, 1, Holders);
add({Pid, Heir}, Exports, Holders) ->
    Added = #holders{monitored = Monitored} = add(Pid, Exports, 1, Holders),
    Added#holders{monitored = Monitored#{Pid := Heir}}.

%% Notes the handles in a message. They don't bind their receiver.
-spec add_receiver(pid(), hermod_handles:exports(), holders()) -> holders().
add_receiver(Pid, Exports, Holders) -> add(Pid, Exports, 0, Holders).

add(Pid, Exports, Count, Holders = #holders{by_pid = ByPid, by_number = ByNumber, monitored = Monitored}) ->
    lists:foreach(fun({Number, _}) ->
        _ = ets:update_counter(ByPid, {Pid, Number}, Count, {{Pid, Number}, 0}),
        ets:insert(ByNumber, {{Number, Pid}})
    end, Exports),
    case Monitored of
        #{Pid := _} -> Holders;
        #{} -> erlang:monitor(process, Pid, [{tag, ?MODULE}]), Holders#holders{monitored = Monitored#{Pid => none}}
    end.

%% Forgets dead handles.
-spec release(hermod_handles:exports(), holders()) -> ok.
release(Dead, Holders = #holders{by_number = ByNumber}) ->
    lists:foreach(fun({Number, _}) -> [remove(Pid, Number, Holders) || Pid <- related(Number, ByNumber)] end, Dead).

%% Returns the handles that the process had got.
-spec exited(pid(), holders()) -> {[non_neg_integer()], holders()}.
exited(Pid, Holders = #holders{monitored = Monitored}) ->
    Numbers = numbers(Pid, Holders),
    lists:foreach(fun(Number) -> remove(Pid, Number, Holders) end, Numbers),
    case maps:take(Pid, Monitored) of
        {none, Others} ->
            {Numbers, Holders#holders{monitored = Others}};
        {Heir, Others} ->
            hermod_bindings:count(Heir, Holders#holders.worker, length(Numbers), Holders#holders.bindings),
            {Numbers, add(Heir, [{Number, 0} || Number <- Numbers], 1, Holders#holders{monitored = Others})}
    end.

-spec numbers(pid(), holders()) -> [non_neg_integer()].
numbers(Pid, #holders{by_pid = ByPid}) -> related(Pid, ByPid).

%% Makes each holder collect its garbage. The connection then receives {garbage_collect, {hermod_holders, Pid}, _}.
-spec collect(holders()) -> ok.
collect(Holders = #holders{by_pid = ByPid}) -> collect(ets:first(ByPid), Holders).

collect({Pid, _}, Holders = #holders{worker = Worker, bindings = Bindings, by_pid = ByPid}) ->
    _ = hermod_bindings:collects_in_calls(Pid, Worker, Bindings)
        orelse garbage_collect(Pid, [{async, {?MODULE, Pid}}]),
    collect(ets:next(ByPid, {Pid, last}), Holders);
collect('$end_of_table', _) ->
    ok.

remove(Pid, Number, #holders{worker = Worker, bindings = Bindings, by_pid = ByPid, by_number = ByNumber}) ->
    [{_, Count}] = ets:take(ByPid, {Pid, Number}),
    ets:delete(ByNumber, {Number, Pid}),
    hermod_bindings:count(Pid, Worker, -Count, Bindings).

%% Returns the second elements of the keys that begin with First.
related(First, Table) -> related(First, ets:next(Table, {First, -1}), Table).

related(First, {First, Second} = Key, Table) -> [Second | related(First, ets:next(Table, Key), Table)];
related(_, _, _) -> [].
