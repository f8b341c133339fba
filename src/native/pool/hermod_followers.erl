%% @private
%% Decides which dependents need no second start after a hang.
%%
%% hermod_dependents spares the first entries if their supervisor is just starting them. Their
%% followers are the next entries, as long as those are down and have the same supervisor. That
%% supervisor starts them on the new worker too. A second start would meet the effects of the first.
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
    Follows = fun({_, Target}) ->
        [element(2, Target)] =:= Supervisors andalso map_get(Target, Named) =:= [undefined]
    end,
    #followers{spared = Spared,
               entries = lists:takewhile(Follows, lists:nthtail(map_size(Spared), Known)),
               have_exited = lists:any(fun has_unread_exit/1, Supervisors)}.

-spec has_unread_exit(Supervisor :: pid()) -> boolean().
has_unread_exit(Supervisor) ->
    case process_info(Supervisor, messages) of
        {messages, Messages} -> lists:keymember('EXIT', 1, Messages);
        undefined -> false
    end.

%% Call it once the supervisor is free. Returns the spared entries that have started. If all have,
%% it also returns the followers that may keep running, and exempts them from the loss.
-spec keep(followers(), hermod_dependent:running(), InStartOrder :: [pid()], hermod_loss:loss()) ->
          {Spared :: [entry()], Followers :: [entry()]}.
keep(Followers = #followers{spared = Spared}, Running, Order, Loss) ->
    Started = [Entry || {Entry = {_, Target}, Pids} <- maps:to_list(Spared),
                        maps:find(Target, Running) =:= {ok, Pids}],
    case length(Started) =:= map_size(Spared) of
        true -> {Started, exempt_in_order(candidates(Followers), Order, Loss)};
        false -> {Started, []}
    end.

-spec candidates(followers()) -> [entry()].
candidates(#followers{have_exited = true, spared = Spared, entries = [First | Rest]}) ->
    [First | take_linked(Rest, [First | maps:keys(Spared)])];
candidates(#followers{entries = Entries}) ->
    Entries.

%% Returns the first entries, as long as their stop would end a kept process through a link.
-spec take_linked([entry()], Kept :: [entry()]) -> [entry()].
take_linked([Entry | Rest], Kept) ->
    Links = [Link || Pid <- lists:map(fun where/1, Kept), is_pid(Pid), node(Pid) =:= node(),
                     [{_, false}, {_, Own}] <- [process_info(Pid, [trap_exit, links])], Link <- Own],
    case lists:member(where(Entry), Links) of
        true -> [Entry | take_linked(Rest, [Entry | Kept])];
        false -> []
    end;
take_linked([], _) ->
    [].

%% Returns the first entries, as long as they run and the supervisor has them in the same order.
-spec exempt_in_order([entry()], Order :: [pid()], hermod_loss:loss()) -> [entry()].
exempt_in_order([Entry | Rest], Order, Loss) ->
    Pid = where(Entry),
    case lists:dropwhile(fun(Other) -> Other =/= Pid end, Order) of
        [Started | Later] ->
            _ = hermod_loss:exempt(Started, Loss),
            [Entry | exempt_in_order(Rest, Later, Loss)];
        [] ->
            []
    end;
exempt_in_order([], _, _) ->
    [].

-spec where(entry()) -> term().
where({Name, _}) -> hermod_dependents_search:where(Name).
