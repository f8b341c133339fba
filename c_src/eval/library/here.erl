%% A fun with side effects runs on its own node, even when a function on the calling node calls it. That function gets a proxy fun (travel.c), whose body
%% is run/1. As is the list of arguments, F is the original fun, and N is its node. The process that runs the proxy is a child of the process that made the
%% request.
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
                    %% watch/0 of limited.erl reads this.
                    HasWaited andalso put('$waited', Ref),
                    erlang:demonitor(Ref, [flush]),
                    case Outcome of
                        {value, V} -> V;
                        {{structs, Structs}, V} -> ?REFUSE_COLLECTIONS(Structs), V;
                        {Class, Reason, Stack} ->
                            %% Elixir cuts a stack trace that does not continue with the callers.
                            {current_stacktrace, Callers} = erlang:process_info(self(), current_stacktrace),
                            erlang:raise(Class, Reason, Stack ++ Callers)
                    end;
                {'DOWN', Ref, _, _, Why} -> exit(Why)
            end;
        _ -> apply(F, As)
    end.

%% Since OTP 28, a compiled regular expression belongs to a process: here, that of one call on the calling node. So this function compiles it again where
%% it is used.
compile(M, F, As) ->
    '$here',
    apply(M, F, [case A of #{'__struct__' := 'Elixir.Regex', source := S, opts := O} -> 'Elixir.Regex':'compile!'(S, O); _ -> A end || A <- As]).

%% Runs a function that draws random numbers on the calling node. It uses this process's seed, and this process continues with the updated seed.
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
