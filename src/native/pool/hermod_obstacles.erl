%% @private
%% Keeps track of the recorded calls that fail in new shared workers. hermod_setup has this state.
%%
%% The obstacle is the call in which the last such worker has ended. No worker serves without it.
%% An outage ends in one of three ways:
%%
%%   - The call works again.
%%   - A proposal works. That is a call of the same function with other arguments. No worker could
%%     run it for its caller, so it is recorded first. A proposal that fails is forgotten.
%%   - A restart drops the call.
%%
%% A call is no obstacle if a later call of its function has succeeded, and so may have replaced its
%% setting. A worker skips it after a refusal. If it has ended two workers, later ones avoid it.
-module(hermod_obstacles).
-export([new/0, obstacle/1, is_proposal/2, is_skipped/2, is_avoided/3]).
-export([passed/2, skipped/2, cleared/1, ended/5, propose/3, drop/2]).
-export_type([obstacles/0]).

-type serial() :: pos_integer().
-type entry() :: {serial(), hermod_history:step()}.
-type history() :: hermod_history:history().

-record(obstacles, {
    obstacle :: {entry(), Since :: pos_integer()} | undefined, % workers have numbers of the same counter
    failures = #{} :: #{serial() => skipped | fatal},
    proposals = [] :: [serial()]
}).
-opaque obstacles() :: #obstacles{}.

-spec new() -> obstacles().
new() -> #obstacles{}.

-spec obstacle(obstacles()) -> hermod_history:step() | none.
obstacle(#obstacles{obstacle = {{_, Call}, _}}) -> Call;
obstacle(#obstacles{}) -> none.

-spec is_proposal(serial(), obstacles()) -> boolean().
is_proposal(Serial, #obstacles{proposals = Proposals}) -> lists:member(Serial, Proposals).

-spec is_skipped(serial(), obstacles()) -> boolean().
is_skipped(Serial, #obstacles{failures = Failures}) -> is_map_key(Serial, Failures).

-spec is_avoided(entry(), history(), obstacles()) -> boolean().
is_avoided(Entry = {Serial, _}, History, #obstacles{failures = Failures}) ->
    maps:get(Serial, Failures, none) =:= fatal andalso hermod_history:is_superseded(Entry, History).

%% A worker has run the call.
-spec passed(serial(), obstacles()) -> obstacles().
passed(Serial, #obstacles{obstacle = Obstacle, failures = Failures, proposals = Proposals}) ->
    #obstacles{obstacle = case Obstacle of {{Serial, _}, _} -> undefined; _ -> Obstacle end,
               failures = maps:remove(Serial, Failures),
               proposals = lists:delete(Serial, Proposals)}.

-spec skipped(serial(), obstacles()) -> obstacles().
skipped(Serial, Obstacles = #obstacles{failures = Failures}) ->
    Obstacles#obstacles{failures = Failures#{Serial => skipped}}.

%% A new worker has got past all calls.
-spec cleared(obstacles()) -> obstacles().
cleared(Obstacles) -> Obstacles#obstacles{obstacle = undefined}.

%% A worker has ended in this call. It is `fatal' if the call has crashed or hung.
%% One such exit proves nothing, because somebody may have killed the worker.
-spec ended(entry(), refused | fatal, Worker :: pos_integer(), history(), obstacles()) ->
          {new_obstacle | avoided | no_news, history(), obstacles()}.
ended(Entry = {Serial, _}, How, Worker, History, Obstacles = #obstacles{failures = Failures}) ->
    case {is_proposal(Serial, Obstacles), Obstacles#obstacles.obstacle} of
        {true, _} ->
            {no_news, hermod_history:forget(Serial, History), Obstacles};
        {false, {Entry, Since}} when How =:= fatal, Since < Worker ->
            Marked = Obstacles#obstacles{failures = Failures#{Serial => fatal}},
            {case is_avoided(Entry, History, Marked) of true -> avoided; false -> no_news end, History, Marked};
        {false, {Entry, _}} ->
            {no_news, History, Obstacles};
        {false, _} ->
            Now = erlang:unique_integer([positive, monotonic]),
            {new_obstacle, History, Obstacles#obstacles{obstacle = {Entry, Now}}}
    end.

%% Records a call in advance, if it may replace the obstacle.
-spec propose(hermod_history:step(), history(), obstacles()) -> {history(), obstacles()}.
propose(Call = {Function, New}, History, Obstacles = #obstacles{obstacle = {{_, {Function, Old}}, _}})
        when New =/= Old ->
    {_, Added} = hermod_history:add(Call, self(), History),
    Pending = [Serial || Serial <- Obstacles#obstacles.proposals, hermod_history:has(Serial, Added)],
    {Added, Obstacles#obstacles{proposals = [hermod_history:last(Added) | Pending]}};
propose(_, History, Obstacles) ->
    {History, Obstacles}.

%% Forgets the obstacle. The calls that have failed before it go too, or they would be the next ones.
-spec drop(history(), obstacles()) -> {history(), obstacles()}.
drop(History, #obstacles{obstacle = {{Serial, _}, _}, failures = Failures, proposals = Proposals}) ->
    Left = lists:foldl(fun hermod_history:forget/2, History, [Serial | maps:keys(Failures)]),
    {Left, #obstacles{proposals = Proposals}}.
