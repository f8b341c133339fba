%% @private
%% Holds the parts of a pool, and passes each request and message to the part that it concerns.
%% All parts run in the pool's process. Each calls only parts that come later in this list:
%%
%%   hermod_pool_slots        the shared workers, and their replacement
%%   hermod_pool_dependents   when `dependents' stop and start
%%   hermod_blocks            the workers of hermod:isolate/3
%%   hermod_pool_workers      the life of each worker
%%   hermod_lending           the calls that wait, and the table of all workers (hermod_roster)
-module(hermod_pool_router).
-export([new/1, workers/1, is_serving/1, is_in_slot/2, end_first_start/1, request/3, handle/2]).
-export([companion/1, tell_companion/2]).
-export([remove_worker/3, finish/1, cancel_calls/1, close/1]).
-export_type([pool/0]).

-record(pool, {
    workers :: hermod_pool_workers:workers(),
    slots :: hermod_pool_slots:slots(),
    blocks :: hermod_blocks:blocks(),
    output_pid :: pid(),
    companion :: pid() | undefined,
    is_collecting = false :: boolean()
}).
-opaque pool() :: #pool{}.

-define(WAITING_PER_MS, 50).

%% ---- the start

%% Starts the pool's own processes, and a worker for each slot.
-spec new(hermod_options:options()) -> pool().
new(Options = #{name := Name}) ->
    {OutputPid, Output} = start_output(Options),
    Credit = start_credit(Options),
    Bindings = hermod_bindings:new(Options),
    Context = #{pool => self(), options => Options, guard => hermod_guard:new(Options),
                credit => Credit, output => Output, claims => hermod_claims:new(),
                bindings => Bindings, is_first_start => true, loss => hermod_loss:new(Options),
                child_number => hermod_children:remember(Name)},
    case Options of % otherwise the first worker publishes the child
        #{size := 0} -> hermod_children:publish(Context, hermod_protocol:of_options(Options), none);
        #{} -> ok
    end,
    Pool = #pool{workers = hermod_pool_workers:new(Context),
                 slots = hermod_pool_slots:new(Context),
                 blocks = hermod_blocks:new(Options, Bindings),
                 output_pid = OutputPid},
    tell_slots({all, fill}, Pool).

start_output(#{name := Name, load := Files, max_lines := MaxLines}) ->
    hermod_output:start_link(Name, Files, MaxLines).

start_credit(#{max_unread := MaxUnread}) ->
    {ok, Credit} = hermod_credit:start_link(MaxUnread),
    Credit.

-spec workers(pool()) -> hermod_pool_workers:workers().
workers(#pool{workers = Workers}) -> Workers.

%% Returns true if each slot has a worker that serves, or has served.
-spec is_serving(pool()) -> boolean().
is_serving(Pool = #pool{workers = Workers}) ->
    #{size := Size} = hermod_pool_workers:options(Workers),
    length(hermod_roster:with_status([serving, draining, retired, stopping], roster(Pool))) >= Size.

-spec is_in_slot(pid(), pool()) -> boolean().
is_in_slot(Pid, Pool) ->
    Id = hermod_roster:find(Pid, roster(Pool)),
    Id =/= undefined andalso is_integer(slot(Id, Pool)).

-spec end_first_start(pool()) -> pool().
end_first_start(Pool = #pool{workers = Workers}) ->
    {ok, Companion} = case hermod_pool_workers:options(Workers) of
        Options = #{companion := Start} -> Start(Options);
        #{} -> {ok, undefined}
    end,
    update_context(#{is_first_start => false}, Pool#pool{companion = Companion}).

-spec companion(pool()) -> pid() | undefined.
companion(#pool{companion = Companion}) -> Companion.

%% Returns false if the pool has no live companion.
-spec tell_companion(restart | stop, pool()) -> boolean().
tell_companion(_, #pool{companion = undefined}) ->
    false;
tell_companion(Event, #pool{companion = Companion}) ->
    Companion ! {hermod_pool, Event},
    is_process_alive(Companion).

%% ---- requests

-spec request(term(), gen_statem:from(), pool()) -> {reply, term(), pool()} | {noreply, pool()}.
request(info, _, Pool) ->
    {reply, info(Pool), Pool};
request({os_pid, Id}, _, Pool = #pool{workers = Workers}) ->
    #{os_pid := OsPid} = hermod_pool_workers:describe(Id, Workers),
    {reply, OsPid, Pool};
request(loaded, _, Pool = #pool{workers = Workers}) ->
    {reply, hermod_pool_workers:loaded(Workers), Pool};
request(history, _, Pool = #pool{workers = Workers}) ->
    {reply, hermod_pool_workers:history(Workers), Pool};
request(activate, _, Pool = #pool{workers = Workers}) ->
    {reply, ok, after_setup(hermod_pool_workers:activate(Workers), Pool)};
request({hermod_replay, Request}, _, Pool = #pool{workers = Workers}) ->
    {Reply, Result} = hermod_pool_workers:replay(Request, Workers),
    {reply, Reply, after_setup(Result, Pool)};
request(restart, From, Pool) ->
    _ = tell_companion(restart, Pool),
    {noreply, tell_slots({restart, From}, Pool)};
request(_, _, Pool) -> % users easily mistake the child for one of its servers
    {reply, {error, unknown_call}, Pool}.

info(Pool = #pool{workers = Workers, slots = Slots, blocks = Blocks}) ->
    Describe = fun(Id) -> hermod_pool_workers:describe(Id, Workers) end,
    Current = hermod_pool_slots:current(Slots),
    Replaced = hermod_roster:with_status([draining, retired, stopping], roster(Pool)) -- Current,
    #{programs => lists:map(Describe, Current),
      draining => lists:map(Describe, Replaced),
      isolated => lists:map(Describe, hermod_blocks:workers(Blocks)),
      waiting => waiting_calls(Workers) + hermod_blocks:waiting(Blocks)}.

waiting_calls(Workers) -> hermod_lending:waiting(hermod_pool_workers:lending(Workers)).

%% ---- messages

-spec handle(Message :: term(), pool()) -> pool().
handle(Message, Pool) ->
    Changed = #pool{slots = Slots} = route(Message, Pool),
    Changed#pool{slots = hermod_pool_slots:answer_restarts(Slots)}.

route({hermod_lending, Message}, Pool) ->
    tell_lending(Message, Pool);
route({caller_exited, _, process, Pid, Reason}, Pool) ->
    tell_lending({caller_exited, Pid, Reason}, collect_soon(Reason, Pool));
route({?MODULE, collect}, Pool) ->
    garbage_collect(),
    Pool#pool{is_collecting = false};
route({Source, Id, Event}, Pool) when Source =:= hermod_worker; Source =:= hermod_lending ->
    case hermod_roster:exists(Id, roster(Pool)) of
        true -> on_worker(Event, Id, Pool);
        false -> Pool
    end;
route({hermod_blocks, Event}, Pool) ->
    tell_blocks(Event, Pool);
route({{hermod_blocks, Id}, _, process, _, Reason}, Pool) ->
    tell_blocks({caller_exited, Id}, collect_soon(Reason, Pool));
route({hermod_setup, Pid, timeout}, Pool) ->
    end_step(Pid, timeout, Pool);
route({hermod_setup, Id, retry}, Pool = #pool{workers = Workers}) ->
    after_setup(hermod_pool_workers:retry_setup(Id, Workers), Pool);
route({hermod_dependents, Event}, Pool) ->
    tell_slots({dependents, Event}, Pool);
route({hermod_gate, Event}, Pool) ->
    tell_slots({dependents, {gate, Event}}, Pool);
route({hermod_slot, Index, fill}, Pool) ->
    tell_slots({slot, Index, fill}, Pool);
route({'EXIT', Companion, Reason}, #pool{companion = Companion}) ->
    exit(Reason);
route({'EXIT', Pid, Reason}, Pool) ->
    case hermod_roster:find(Pid, roster(Pool)) of
        undefined -> on_other_exit(Pid, Reason, Pool);
        Id -> update(Id, #{pid => exited}, on_worker_exit(Id, Reason, Pool))
    end;
route(_, Pool) ->
    Pool.

%% A caller's exit reason may hold handles, which this process would keep alive. A collection takes
%% longer with more waiting calls, so it is then done less often.
collect_soon(Reason, Pool = #pool{is_collecting = false}) when not is_atom(Reason) ->
    Ms = waiting_calls(Pool#pool.workers) div ?WAITING_PER_MS,
    erlang:send_after(Ms, self(), {?MODULE, collect}),
    Pool#pool{is_collecting = true};
collect_soon(_, Pool) ->
    Pool.

on_worker({started, OsPid}, Id, Pool) ->
    update(Id, #{os_pid => OsPid}, Pool);
on_worker({sandbox, Kind}, Id, Pool) ->
    update(Id, #{sandbox => Kind}, Pool);
on_worker(not_forked, Id, Pool) ->
    update(Id, #{progress => none}, Pool);
on_worker({connected, _, _, _, _} = Event, Id, Pool = #pool{workers = Workers}) ->
    Pool#pool{workers = hermod_pool_workers:connected(Id, Event, Workers)};
on_worker(opened, Id, Pool = #pool{workers = Workers}) ->
    after_setup(hermod_pool_workers:opened(Id, Workers), Pool);
on_worker({template, Template}, Id, Pool) ->
    tell_template({template, Id, Template}, Pool);
on_worker({no_template, Why}, Id, Pool = #pool{workers = Workers}) ->
    Text = ["workers start as new processes, and not as forks, because ", Why],
    hermod_pool_workers:log_once(Text, Workers),
    tell_template({no_template, Id}, Pool);
on_worker({server, Name, Proxy}, Id, Pool = #pool{workers = Workers}) ->
    Pool#pool{workers = hermod_pool_workers:set_server(Id, Name, Proxy, Workers)};
on_worker(hung, Id, Pool = #pool{workers = Workers}) ->
    Text = "a worker is replaced, because calls of exited processes hold all its threads "
           "of one kind",
    hermod_pool_workers:log(warning, Text, [], Id, Workers),
    tell_slot(unfit, Id, tell_slots({dependents, {hung, Id}}, Pool));
on_worker(last_call, Id, Pool) ->
    tell_slot(last_call, Id, tell_slots({dependents, {last_call, Id}}, Pool));
on_worker({drain_is_over, Limit, Handles}, Id, Pool = #pool{workers = Workers}) ->
    Format = "a replaced worker can drain no longer, so its ~b handles become stale; ~s",
    Cause = case Limit of
        drain -> "see the option drain";
        max_memory -> "it has kept growing beyond max_memory"
    end,
    hermod_pool_workers:log(warning, Format, [Handles, Cause], Id, Workers),
    tell_slots({dependents, {drain_is_over, Id}}, Pool);
on_worker(Event, Id, Pool) when Event =:= outdated; Event =:= idle; Event =:= cancelled;
                                Event =:= stuck; Event =:= recovered ->
    tell_slot(Event, Id, Pool);
on_worker(_, _, Pool) ->
    Pool.

on_worker_exit(Id, Reason, Pool) ->
    case hermod_roster:worker(Id, roster(Pool)) of
        #{slot := block, status := Status} ->
            Error = case hermod_roster:is_before(Status, isolated) of
                true -> hermod_ending:block_error(Reason);
                false -> hermod_ending:call_error(Reason)
            end,
            tell_blocks({exited, Id, Error}, exited(Id, Reason, Pool));
        #{slot := template} ->
            tell_template({exited, Id}, exited(Id, Reason, Pool));
        #{} ->
            tell_slots({exited, Id, Reason}, Pool)
    end.

on_other_exit(Pid, Reason, Pool = #pool{workers = Workers, slots = Slots, output_pid = Writer}) ->
    #{options := Options, credit := Credit} = hermod_pool_workers:context(Workers),
    Dependents = hermod_pool_dependents:pid(hermod_pool_slots:dependents(Slots)),
    case Pid of
        Writer ->
            {OutputPid, Output} = start_output(Options),
            Changed = update_context(#{output => Output}, Pool#pool{output_pid = OutputPid}),
            tell_slots({all, restart}, Changed);
        Credit ->
            Changed = update_context(#{credit => start_credit(Options)}, Pool),
            tell_slots({all, restart}, Changed);
        Dependents ->
            tell_slots({dependents, process_exited}, Pool);
        _ -> % a set-up, or the owner of a call socket
            tell_lending({owner_exited, Pid, Reason}, end_step(Pid, Reason, Pool))
    end.

%% ---- the stop

%% Handles an exit without starting another worker.
-spec remove_worker(pid(), Reason :: term(), pool()) -> pool().
remove_worker(Pid, Reason, Pool) ->
    case hermod_roster:find(Pid, roster(Pool)) of
        undefined -> Pool;
        Id -> update(Id, #{pid => exited}, exited(Id, Reason, Pool))
    end.

%% Refuses new calls and blocks, and lets the running calls finish.
-spec finish(pool()) -> pool().
finish(Pool = #pool{slots = Slots}) ->
    _ = hermod_children:withdraw(),
    Refusing = tell_blocks(stop, Pool#pool{slots = hermod_pool_slots:finish(Slots)}),
    Refusing#pool{workers = hermod_pool_workers:finish(Refusing#pool.workers)}.

-spec cancel_calls(pool()) -> pool().
cancel_calls(Pool = #pool{workers = Workers}) ->
    Pool#pool{workers = hermod_pool_workers:cancel_calls(Workers)}.

%% Closes the call sockets, and stops the pool's own processes.
-spec close(pool()) -> ok.
close(#pool{workers = Workers}) ->
    #{credit := Credit, output := Output} = hermod_pool_workers:context(Workers),
    hermod_lending:close(hermod_pool_workers:lending(Workers)),
    exit(Credit, shutdown),
    hermod_output:stop(Output).

%% ---- the parts

after_setup({replace, Workers}, Pool) ->
    tell_slots(replace, Pool#pool{workers = Workers});
after_setup({Ready, Workers}, Pool) ->
    lists:foldl(fun on_ready/2, Pool#pool{workers = Workers}, Ready).

on_ready(Id, Pool) ->
    case slot(Id, Pool) of
        block -> tell_blocks({ready, Id}, Pool);
        _ -> tell_slot(ready, Id, Pool)
    end.

end_step(Pid, Reason, Pool = #pool{workers = Workers, slots = Slots}) ->
    Current = hermod_pool_slots:current(Slots),
    after_setup(hermod_pool_workers:finished(Pid, Reason, Current, Workers), Pool).

tell_slot(Event, Id, Pool) -> tell_slots({slot, slot(Id, Pool), {Event, Id}}, Pool).

tell_slots(Event, Pool) ->
    {Slots, Workers} = hermod_pool_slots:handle(Event, Pool#pool.slots, Pool#pool.workers),
    Pool#pool{slots = Slots, workers = Workers}.

tell_blocks(Event, Pool) ->
    {Blocks, Workers} = hermod_blocks:handle(Event, Pool#pool.blocks, Pool#pool.workers),
    Pool#pool{blocks = Blocks, workers = Workers}.

tell_template(Event, Pool = #pool{workers = Workers}) ->
    Pool#pool{workers = hermod_pool_workers:tell_template(Event, Workers)}.

tell_lending(Message, Pool = #pool{workers = Workers}) ->
    Pool#pool{workers = hermod_pool_workers:tell_lending(Message, Workers)}.

update_context(Changes, Pool = #pool{workers = Workers}) ->
    Pool#pool{workers = hermod_pool_workers:update_context(Changes, Workers)}.

update(Id, Changes, Pool = #pool{workers = Workers}) ->
    Pool#pool{workers = hermod_pool_workers:update(Id, Changes, Workers)}.

exited(Id, Reason, Pool = #pool{workers = Workers}) ->
    Pool#pool{workers = hermod_pool_workers:exited(Id, Reason, Workers)}.

roster(#pool{workers = Workers}) -> hermod_pool_workers:roster(Workers).

slot(Id, Pool) -> map_get(slot, hermod_roster:worker(Id, roster(Pool))).
