%% @private
%% Keeps a supervised node that crashes again and again from using up its supervisor's restarts.
%%
%% A restart waits only if one more exit would end the supervisor. It then waits until the first of
%% those exits is six seconds old. That outlasts the default period of five seconds, which a
%% supervisor counts in whole seconds.
-module(hermod_sidecar_pace).
-export([await_turn/1, note_exit/1, forget_exit/1]).
-export_type([pace/0]).

-opaque pace() :: atomics:atomics_ref().

%% The indexes of that array
-define(HAS_EXITED, 1).
-define(LIMIT, 2). % the supervisor's max_restarts, or 0 without a supervisor

-define(PERIOD_MS, 6100).
-define(MIN_LIMIT, 3). % Elixir's default. Under a lower limit, single crashes would have to wait
-define(MAX_LIMIT, 1 bsl 32).

%% Runs in the supervisor. A pause before the child's exit would hold up the callers.
-spec await_turn(Name :: atom()) -> pace().
await_turn(Name) ->
    {Pace, Earlier} = case get({?MODULE, Name}) of
                          undefined -> {new(self()), []};
                          Known -> Known
                      end,
    Limit = atomics:get(Pace, ?LIMIT),
    Counts = atomics:exchange(Pace, ?HAS_EXITED, 0) =:= 1 andalso Limit > 0,
    Recent = [End || End <- Earlier, hermod_deadline:time_left(End) > 0],
    Ends = Recent ++ [hermod_deadline:new(?PERIOD_MS) || Counts],
    put({?MODULE, Name}, {Pace, Ends}),
    _ = Counts andalso length(Ends) >= Limit andalso timer:sleep(hermod_deadline:time_left(hd(Ends))),
    Pace.

%% The child calls this when it costs its supervisor a restart.
-spec note_exit(pace()) -> ok.
note_exit(Pace) -> atomics:put(Pace, ?HAS_EXITED, 1).

-spec forget_exit(pace()) -> ok.
forget_exit(Pace) -> atomics:put(Pace, ?HAS_EXITED, 0).

-spec new(Starter :: pid()) -> pace().
new(Starter) ->
    Pace = atomics:new(2, []),
    _ = hermod_supervisor:is_supervisor(Starter) andalso spawn(fun() -> read_limit(Starter, Pace) end),
    Pace.

-spec read_limit(pid(), pace()) -> ok.
read_limit(Supervisor, Pace) ->
    case hermod_supervisor:limits(Supervisor) of
        #{max_restarts := Count} -> atomics:put(Pace, ?LIMIT, max(?MIN_LIMIT, min(Count, ?MAX_LIMIT)));
        unknown -> ok % its start has failed
    end.
