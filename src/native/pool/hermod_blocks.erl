%% @private
%% The blocks of hermod:isolate/3, each with a worker of its own. The pool keeps this state, passes each
%% {hermod_blocks, event()} to handle/3.
%%
%% At most `max_isolated' blocks have a worker. In addition, each of them may have one nested block at a time.
%% Otherwise all blocks could wait for their nested ones.
-module(hermod_blocks).
-export([new/2, handle/3, workers/1, waiting/1]).
-export_type([blocks/0, event/0]).

%% A block's id is also the number of its worker.
-type id() :: hermod_roster:id().
-type workers() :: hermod_pool_workers:workers().
-type event() ::
    {{enter, hermod_call_info:call(), hermod_options:options()}
     | {leave | why_ended | has_abandoned_call, id()}, ReplyTo :: reference()}
  | {withdraw | caller_exited | timeout | ready | left, id()}
  | {exited, id(), hermod:reason()}
  | stop.
-type effect() :: {start, id(), hermod_options:options()} | {stop, id()} | {kill, id(), hermod_worker:why(), hermod:reason()}.

-record(block, {
    call :: hermod_call_info:call(),                     % its `worker' is the id of the outer block
    options :: hermod_options:options(),
    monitor :: reference(),
    timer :: reference() | undefined,
    reply_to :: reference() | undefined, % the caller, while it waits for the worker's start or exit
    is_left = false :: boolean(),
    reason :: hermod:reason() | undefined
}).

-record(blocks, {
    max :: non_neg_integer(),
    pins :: hermod_pins:pins(),
    blocks = #{} :: #{id() => #block{}},
    running = #{} :: #{id() => SinceUs :: integer()}, % the blocks that have a worker
    queue :: hermod_queue:queue(),
    nested = [] :: [id()]                             % the nested blocks that wait, oldest first
}).
-opaque blocks() :: #blocks{}.

%% How long other processes' calls, such as a janitor's, may run after their block.
-define(LEAVE_MS, 100).

-spec new(hermod_options:options(), hermod_bindings:bindings()) -> blocks().
new(#{max_isolated := Given}, Bindings) ->
    Max = case Given of undefined -> erlang:system_info(schedulers_online); _ -> Given end,
    #blocks{max = Max, pins = hermod_bindings:pins(Bindings), queue = hermod_queue:new(Max)}.

-spec workers(blocks()) -> [id()].
workers(#blocks{running = Running}) -> lists:sort(maps:keys(Running)).

-spec waiting(blocks()) -> non_neg_integer().
waiting(#blocks{queue = Queue, nested = Nested}) -> hermod_queue:size(Queue) + length(Nested).

-spec handle(event(), blocks(), workers()) -> {blocks(), workers()}.
handle({{has_abandoned_call, Id}, Alias}, Blocks, Workers) ->
    Alias ! {Alias, hermod_lending:has_abandoned_call(Id, hermod_pool_workers:lending(Workers))},
    {Blocks, Workers};
handle({left, Id}, Blocks, Workers) ->
    case hermod_roster:status(Id, hermod_pool_workers:roster(Workers)) of
        retired -> {Blocks, hermod_pool_workers:kill(Id, finished, stale_handle, Workers)};
        _ -> {Blocks, Workers}
    end;
handle(Event, Blocks, Workers) ->
    {Changed, Effects} = decide(Event, Blocks),
    lists:foldl(fun carry_out/2, {Changed, Workers}, Effects).

carry_out({start, Id, Options}, {Blocks, Workers}) ->
    case hermod_pool_workers:start(Id, block, Options, Workers) of
        {ok, Started} -> {Blocks, Started};
        error -> handle({exited, Id, busy}, Blocks, Workers)
    end;
carry_out({stop, Id}, {Blocks, Workers}) ->
    erlang:send_after(?LEAVE_MS, self(), {?MODULE, {left, Id}}),
    {Blocks, hermod_pool_workers:advance(Id, retired, Workers)};
carry_out({kill, Id, Why, Reason}, {Blocks, Workers}) ->
    {Blocks, hermod_pool_workers:kill(Id, Why, Reason, Workers)}.

-spec decide(event(), blocks()) -> {blocks(), [effect()]}.
decide({{enter, Call = #{id := Id, caller := Caller, worker := Outer}, Options}, Alias},
       Before = #blocks{queue = Queue}) ->
    Monitor = erlang:monitor(process, Caller, [{tag, {?MODULE, Id}}]),
    Blocks = store(#block{call = Call, options = Options, monitor = Monitor, reply_to = Alias}, Before),
    case Blocks#blocks.max > 0 andalso (Outer =/= any orelse hermod_queue:has_time(Call, Queue)) of
        true when Outer =:= any -> start_next(Blocks#blocks{queue = hermod_queue:add({Call, Alias}, Queue)});
        true -> start_next(Blocks#blocks{nested = Blocks#blocks.nested ++ [Id]});
        false -> {drop(Id, {error, busy}, Blocks), []}
    end;
decide({{why_ended, Id}, Alias}, Blocks = #blocks{blocks = All}) ->
    Alias ! {Alias, {error, case All of #{Id := #block{reason = Reason}} when Reason =/= undefined -> Reason; _ -> stale_handle end}},
    {Blocks, []};
decide({{leave, Id}, Alias}, Blocks = #blocks{blocks = All}) ->
    leave((map_get(Id, All))#block{reply_to = Alias}, {stop, Id}, Blocks);
decide({Event, Id}, Blocks = #blocks{blocks = All}) when is_map_key(Id, All) ->
    on_event(Event, Id, map_get(Id, All), Blocks);
decide({exited, Id, Reason}, Blocks = #blocks{blocks = All, running = Running, queue = Queue}) ->
    {Since, Others} = maps:take(Id, Running),
    {TooLate, Left} = hermod_queue:finished(isolate, erlang:monotonic_time(microsecond) - Since, Queue),
    LateIds = [Late || {#{id := Late}, _} <- TooLate],
    Freed = refuse(LateIds, Blocks#blocks{running = Others, queue = Left}),
    start_next(case map_get(Id, All) of
        #block{is_left = true} -> drop(Id, {exited, Reason}, Freed);
        Block = #block{reply_to = undefined, reason = undefined} -> store(Block#block{reason = Reason}, Freed);
        #block{reply_to = undefined} -> Freed;
        #block{reason = timeout} -> drop(Id, {error, busy}, Freed);
        _ -> drop(Id, {error, Reason}, Freed)
    end);
decide(stop, Blocks = #blocks{queue = Queue, nested = Nested}) ->
    Queued = [Id || {#{id := Id}, _} <- hermod_queue:to_list(Queue)],
    {refuse(Queued ++ Nested, Blocks#blocks{max = 0}), []};
decide(_, Blocks) -> % the block has ended
    {Blocks, []}.

on_event(ready, Id, Block = #block{reason = undefined}, Blocks) ->
    reply({ok, Id}, Block),
    {store(Block#block{reply_to = undefined}, Blocks), []};
on_event(timeout, Id, Block = #block{reason = undefined}, Blocks) ->
    {store(Block#block{reason = timeout}, Blocks), [{kill, Id, block_timeout, timeout}]};
on_event(caller_exited, Id, Block = #block{call = #{caller := Caller}}, Blocks) ->
    hermod_pins:unpin(Caller, Blocks#blocks.pins),
    on_event(withdraw, Id, Block, Blocks);
on_event(withdraw, Id, Block, Blocks) ->
    leave(Block, {kill, Id, finished, stale_handle}, Blocks);
on_event(_, _, _, Blocks) ->
    {Blocks, []}.

leave(Block = #block{call = #{id := Id}}, Effect, Blocks = #blocks{running = Running})
        when is_map_key(Id, Running) ->
    {store(Block#block{is_left = true}, Blocks), [Effect]};
leave(Block = #block{call = #{id := Id}}, _, Blocks) ->
    {drop(Id, ok, store(Block, Blocks)), []}.

start_next(Blocks = #blocks{max = Max, running = Running, queue = Queue, nested = Nested}) ->
    HasRoom = map_size(Running) < Max,
    Taken = [outer(Id, Blocks) || Nested =/= [], Id <- maps:keys(Running)],
    case lists:search(fun(Id) -> HasRoom orelse not lists:member(outer(Id, Blocks), Taken) end, Nested) of
        {value, Id} ->
            start(Id, Blocks#blocks{nested = Nested -- [Id]});
        false ->
            case HasRoom andalso hermod_queue:take(Queue) of
                {ok, {#{id := Id}, _}, Left} -> start(Id, Blocks#blocks{queue = Left});
                {too_late, {#{id := Id}, _}, _} -> start_next(refuse([Id], Blocks));
                _ -> {Blocks, []}
            end
    end.

outer(Id, #blocks{blocks = All}) ->
    #block{call = #{worker := Outer}} = map_get(Id, All),
    Outer.

start(Id, Blocks = #blocks{blocks = All, running = Running}) ->
    Block = #block{call = #{deadline := Deadline}, options = Options} = map_get(Id, All),
    Timer = case hermod_deadline:time_left(Deadline) of
        infinity -> undefined;
        Ms -> erlang:send_after(Ms, self(), {?MODULE, {timeout, Id}})
    end,
    Started = Blocks#blocks{running = Running#{Id => erlang:monotonic_time(microsecond)}},
    {Next, Effects} = start_next(store(Block#block{timer = Timer}, Started)),
    {Next, [{start, Id, Options} | Effects]}.

store(Block = #block{call = #{id := Id}}, Blocks = #blocks{blocks = All}) ->
    Blocks#blocks{blocks = All#{Id => Block}}.

refuse(Ids, Blocks) -> lists:foldl(fun(Id, B) -> drop(Id, {error, busy}, B) end, Blocks, Ids).

%% Forgets a block that has no worker.
drop(Id, Reply, Blocks = #blocks{blocks = All, queue = Queue, nested = Nested}) ->
    {Block = #block{monitor = Monitor, timer = Timer}, Others} = maps:take(Id, All),
    erlang:demonitor(Monitor),
    case Timer of
        undefined -> ok;
        _ -> ok = erlang:cancel_timer(Timer, [{async, true}, {info, false}])
    end,
    reply(Reply, Block),
    Left = case hermod_queue:remove(Id, Queue) of {_, Rest} -> Rest; error -> Queue end,
    Blocks#blocks{blocks = Others, queue = Left, nested = Nested -- [Id]}.

reply(_, #block{reply_to = undefined}) -> ok;
reply(Reply, #block{reply_to = Alias}) -> Alias ! {Alias, Reply}, ok.
