%% @private
%% Decides which dependents need no second start after a hang.
%%
%% hermod_dependents spares the first entries if their supervisor is just starting them. Their
%% followers are the later children that are down. These may start on the new worker too, and a
%% second start would meet the effects of the first.
%% Either all followers keep running or none, because one's second start can reset what the next has done.
-module(hermod_followers).
-export([find/3, keep/4]).
-export_type([followers/0]).

-type entry() :: hermod_dependents:entry().
-type spared() :: #{entry() => [pid()]}.

-record(followers, {
    spared :: spared(),
    entries :: [entry()],
    have_exited :: boolean() % by themselves, so they restart in the unknown order of their exits
}).
-opaque followers() :: #followers{}.

%% Call it while the supervisor is busy. Named has the result of `whereis' for each target.
-spec find(spared(), Known :: [entry()], Named :: #{hermod_dependent:target() => [term()]}) ->
          followers().
find(Spared, Known, Named) ->
    Supervisors = hermod_dependent:supervisors([Target || {_, Target} <- maps:keys(Spared)]),
    Later = lists:nthtail(map_size(Spared), Known),
    Down = [Entry || Entry = {_, {child, _, _} = Target} <- Later, map_get(Target, Named) =:= [undefined]],
    #followers{spared = Spared,
               entries = [Entry || Supervisors =/= [], lists:prefix(Down, Later), Entry <- Down],
               have_exited = lists:any(fun has_unread_restart/1, Supervisors)}.

-spec has_unread_restart(Supervisor :: pid()) -> boolean().
has_unread_restart(Supervisor) ->
    case process_info(Supervisor, messages) of
        {messages, Messages} -> lists:any(fun causes_restart/1, Messages);
        undefined -> false
    end.

%% A supervisor's only cast is its own retry of a failed start. Its form depends on the OTP release.
-spec causes_restart(Message :: term()) -> boolean().
causes_restart({'EXIT', Pid, _}) -> is_pid(Pid);
causes_restart({'$gen_cast', _}) -> true;
causes_restart(_) -> false.

%% Call it once the supervisor is free. Returns the spared entries and the followers that keep
%% running. It exempts those followers from the loss.
-spec keep(followers(), hermod_dependent:running(), InStartOrder :: [pid()], hermod_loss:loss()) ->
          {Spared :: [entry()], Followers :: [entry()]}.
keep(Followers = #followers{spared = Spared, entries = Entries}, Running, Order, Loss) ->
    Started = [Entry || {Entry = {_, Target}, Pids} <- maps:to_list(Spared),
                        maps:find(Target, Running) =:= {ok, Pids}],
    New = [hermod_dependents_search:where(Name) || {Name, _} <- Entries],
    case length(Started) =:= map_size(Spared) andalso have_started_in_order(New, Order, Followers) of
        true ->
            _ = [hermod_loss:exempt(Pid, Loss) || Pid <- New],
            {Started, Entries};
        false ->
            {[Entry || not would_end_by_link(maps:with(Started, Spared), Running), Entry <- Started], []}
    end.

-spec have_started_in_order([term()], Order :: [pid()], followers()) -> boolean().
have_started_in_order(Pids, Order, #followers{have_exited = HaveExited}) ->
    Pids =/= [] andalso [Pid || Pid <- Order, lists:member(Pid, Pids)] =:= Pids
        andalso (not HaveExited orelse length(Pids) =:= 1).

%% Such an exit would use up restarts, unlike a stop together with the others.
%% A process that traps exits may unlink itself in terminate/2.
-spec would_end_by_link(spared(), hermod_dependent:running()) -> boolean().
would_end_by_link(Spared, Running) ->
    Pids = lists:append(maps:values(Spared)),
    Stopping = lists:append(maps:values(Running)) -- Pids,
    [Link || Pid <- Pids, [{_, false}, {_, Links}] <- [process_info(Pid, [trap_exit, links])],
             Link <- Links, lists:member(Link, Stopping), node(Link) =:= node(),
             process_info(Link, trap_exit) =:= {trap_exit, false}] =/= [].
