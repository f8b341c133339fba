%% @private
%% Chooses which waiting call gets which socket. It changes nothing; hermod_lending does that.
-module(hermod_dispatch).
-export([awaited/2, next_call/4, by_preference/5]).

-type awaited() :: [{Worker :: pos_integer(), hermod_claims:class()}].

%% Returns the workers and classes for whose sockets a call waits.
-spec awaited(hermod_roster:roster(), hermod_waiting:waiting()) -> awaited().
awaited(Roster, Waiting) ->
    [{Number, Class} || hermod_waiting:count(Waiting) > 0,
                        Number <- hermod_roster:numbers(Roster),
                        Class <- maps:keys(hermod_roster:capacity(Number, Roster)),
                        next_call(Number, Class, Roster, Waiting) =/= none].

%% Returns the call that gets the worker's next free socket of this class.
-spec next_call(Worker :: pos_integer(), hermod_claims:class(), hermod_roster:roster(),
                hermod_waiting:waiting()) -> hermod_call_info:call() | none.
next_call(Number, SocketClass, Roster, Waiting) ->
    Classes = hermod_roster:classes(Number, SocketClass, Roster),
    Own = [{Number, Class} || Class <- Classes],
    case hermod_roster:takes(Number, Roster) of
        all -> hermod_waiting:oldest([{any, Class} || Class <- Classes] ++ Own, Waiting);
        nothing -> none;
        setup -> only_setup(hermod_waiting:oldest(Own, Waiting));
        _ -> hermod_waiting:oldest(Own, Waiting)
    end.

only_setup(Call = #{is_setup := true}) -> Call;
only_setup(_) -> none.

%% Returns the awaited sockets in the order in which they are lent. A stream blocks the calls with
%% its worker's handles, so it gets the worker with the fewest handles.
-spec by_preference(awaited(), hermod_roster:roster(), hermod_waiting:waiting(),
                    hermod_call_sockets:sockets(), hermod_claims:claims()) ->
          [hermod_call_sockets:socket()].
by_preference(Awaited, Roster, Waiting, Sockets, Claims) ->
    All = hermod_call_sockets:of_worker(all, Sockets),
    Open = [{Number, Key} || #{worker := Number, class := Class, loan := #{key := Key}} <- All,
                             lists:member({Number, Class}, Awaited)],
    Ordered = case hermod_waiting:oldest([{any, 0}], Waiting) of
        #{kind := stream} ->
            lists:sort([{hermod_roster:handles(Number, Roster), Key} || {Number, Key} <- Open]);
        _ ->
            hermod_claims:in_turn(lists:sort(Open), Claims)
    end,
    [hermod_call_sockets:find(Key, Sockets) || {_, Key} <- Ordered].
