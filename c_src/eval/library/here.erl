%% A fun with effects runs where it is, also when a function next door calls it: there is a stand-in for it (remote.c), with this as its body.
%% As is the list of its arguments, F the fun and N its node. The process there is the child of the one that asked.
-module('$here').
-export([run/1, compile/3, random/3]).
-include("protocols.hrl").
run(As) ->
    '$here',
    case node() =/= N andalso erlang:process_info(self(), parent) of
        {parent, Asks} when node(Asks) =:= N ->
            Ref = erlang:monitor(process, Asks),
            Asks ! {'$here', self(), Ref, F, As},
            receive
                {Ref, HasWaited, Outcome} ->
                    %% For watch/0 of limited.erl.
                    HasWaited andalso put('$waited', Ref),
                    erlang:demonitor(Ref, [flush]),
                    case Outcome of
                        {value, V} -> V;
                        {{structs, Structs}, V} -> ?REFUSE_COLLECTIONS(Structs), V;
                        {Class, Reason, Stack} ->
                            %% Elixir cuts a stack that does not go on with those who called.
                            {current_stacktrace, Callers} = erlang:process_info(self(), current_stacktrace),
                            erlang:raise(Class, Reason, Stack ++ Callers)
                    end;
                {'DOWN', Ref, _, _, Why} -> exit(Why)
            end;
        _ -> apply(F, As)
    end.

%% Since OTP 28 a compiled regular expression lives in a process: that of the call next door. So it is compiled where it is used, by this.
compile(M, F, As) ->
    '$here',
    apply(M, F, [case A of #{'__struct__' := 'Elixir.Regex', source := S, opts := O} -> 'Elixir.Regex':'compile!'(S, O); _ -> A end || A <- As]).

%% What draws random numbers next door: with the seed of this process, which goes on with what is left of it.
random(M, F, As) ->
    Seed = get(rand_seed),
    Draw = fun(M1, F1, As1, Seed1) ->
                   '$here',
                   put(rand_seed, Seed1),
                   V = apply(M1, F1, As1),
                   {V, get(rand_seed)}
           end,
    {Value, Next} = '$eval':next_door(erlang, apply, [Draw, [M, F, As, Seed]]),
    Seed =:= undefined orelse put(rand_seed, Next),
    Value.
