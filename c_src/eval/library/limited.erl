%% The limits of a call on the calling node. That node's erl_eval evaluates the bodies of these functions; limited.c binds their variables.
%% A process that is over a limit exits by a signal, which the function cannot catch: {'$limit', Which}, or killed for its heap.
%% Every call pays for each form and each variable of call/0 and wait/0, so they have few.
%% No receive here has a timeout, because that can crash the VM under erl_eval (scripts/make-library).
-module('$limited').
-export([call/0, check_structs/0, wait/0, watch/0]).
-include("protocols.hrl").

%% Call is [outcome, M, F, As]. Bytes limits its heap and its result. Watcher is {Wait, Bindings}.
-spec call() -> term().
call() ->
    erlang:system_info(atom_count) / erlang:system_info(atom_limit) < 0.75 orelse exit(self(), {'$limit', atoms}),
    process_flag(max_heap_size, #{size => Bytes div 8, kill => true, error_logger => false}),
    spawn(erl_eval, expr, [element(1, Watcher), [{'Pid', self()} | element(2, Watcher)], none, none, value]),
    %% execute_call cuts the frames of erl_eval from a stack trace.
    try apply(erpc, execute_call, Call)
    catch exit:Outcome ->
        %% A term with shared parts is far larger on the wire than on the heap.
        erlang:external_size(Outcome) =< Bytes orelse exit(self(), {'$limit', memory}),
        case Outcome of
            {_, return, Value} -> Value;
            {_, Class, Reason} -> erlang:raise(Class, Reason, []);
            {_, Class, Reason, Stack} -> erlang:raise(Class, Reason, Stack)
        end
    end.

%% Comes before call/0 if the arguments have structs.
-spec check_structs() -> term().
check_structs() -> ?REFUSE_COLLECTIONS(Structs).

%% Most calls end within 10 ms, and their watchers never decode Watch: {Body, Bindings} of watch/0 as a binary.
-spec wait() -> term().
wait() ->
    Ref = monitor(process, Pid),
    erlang:send_after(10, self(), check),
    receive
        {'DOWN', _, _, _, _} ->
            ok;
        check ->
            {Body, Bindings} = binary_to_term(Watch),
            erl_eval:expr(Body, Bindings ++ [{'Pid', Pid}, {'Ref', Ref}], none, none, value)
    end.

%% Checks Pid every 10 ms for what max_heap_size does not cover: Bytes of large binaries, more than Atoms new atoms, Ms without waiting,
%% and a caller that has disconnected. Base is the atom count that growth is measured from. It rises with what others add while Pid is idle.
%% Busy is the time since Pid last waited. Pid monitors its caller while it calls a fun back (here.erl), and that is not waiting.
%% The clock stands still during a long callback, which the caller limits. It restarts after a callback that waited for a message.
-spec watch() -> term().
watch() ->
    process_flag(priority, high),
    Before = erlang:system_info(atom_count),
    (fun Check(LastBusy, Base, {LastTime, LastCount, LastWork, LastWait}, Collected) ->
         Count = erlang:system_info(atom_count),
         case process_info(Pid, [status, reductions, monitored_by, monitors, dictionary, garbage_collection_info]) of
             undefined -> ok;
             [{_, Status}, {_, Work}, {_, Monitors}, {_, Callbacks}, {_, Dictionary}, {_, Heap}] ->
                 Now = erlang:monotonic_time(millisecond),
                 Wait = proplists:get_value('$waited', Dictionary),
                 Binaries = 8 * (proplists:get_value(bin_vheap_size, Heap) + proplists:get_value(bin_old_vheap_size, Heap)),
                 %% Answering process_info costs a few reductions.
                 IsIdle = Status =:= waiting andalso Work - LastWork < 20,
                 NewBase = if IsIdle -> Base + Count - LastCount; true -> Base end,
                 Busy = if Wait =/= LastWait; Status =:= waiting, Callbacks =:= [] -> none;
                           IsIdle -> LastBusy;
                           LastBusy =:= none -> 0;
                           Callbacks =:= [] -> LastBusy + Now - LastTime;
                           true -> LastBusy + min(Now - LastTime, 100) % a late check may have missed the start of a long callback
                        end,
                 if Monitors =:= [self()] -> exit(Pid, kill);
                    Binaries > Bytes, Collected -> exit(Pid, {'$limit', memory});
                    Binaries > Bytes -> garbage_collect(Pid), Check(Busy, NewBase, {Now, Count, Work, Wait}, true);
                    Count - NewBase > Atoms -> exit(Pid, {'$limit', atoms});
                    Busy =/= none, Busy > Ms -> exit(Pid, {'$limit', steps});
                    true ->
                        erlang:send_after(10, self(), check),
                        receive
                            {'DOWN', Ref, _, _, _} -> ok;
                            check -> Check(Busy, NewBase, {Now, Count, Work, Wait}, false)
                        end
                 end
         end
     end)(none, Before, {0, Before, 0, undefined}, false).
