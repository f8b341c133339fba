%% No consumer of a stream holds a worker for ever. The native code is c_src/typed.
-module(worker_consumer_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).
-import(unruly, [call/2, call/3]).
-import(worker_typed_SUITE, [start/0, start/1, value/2, open/2, items/1, elsewhere/1]).

all() ->
    Cases = [a_dropped_stream_frees_its_worker, a_dropped_stream_lets_a_replaced_worker_stop,
             a_slow_consumer_keeps_its_worker, a_consumer_does_not_wait_for_itself,
             a_second_worker_does_not_serve_the_first_ones_handles],
    [Case || target:kind() =:= hermod, Case <- Cases].

init_per_suite(Config) ->
    unruly:load_application(),
    Config.
end_per_suite(_) -> ok.

end_per_testcase(_, _) -> unruly:stop().

drop_stream() -> {ok, 1} = hermod:next(open(count, [100])).

a_dropped_stream_frees_its_worker(_) ->
    start(),
    drop_stream(),
    ?assertMatch({ok, _}, elsewhere(fun() -> call(getpid, []) end)),
    drop_stream(),
    ?assertMatch({ok, _}, call(getpid, [])).

a_dropped_stream_lets_a_replaced_worker_stop(_) ->
    start(),
    OsPid = value(getpid, []),
    drop_stream(),
    hermod:restart(unruly),
    target:wait(fun() -> not unruly:runs(OsPid) end).

a_slow_consumer_keeps_its_worker(_) ->
    start(),
    Stream = open(count, [100]),
    {ok, 1} = hermod:next(Stream),
    ?assertEqual({error, busy}, elsewhere(fun() -> call(getpid, [], 800) end)),
    ?assertEqual(lists:seq(2, 100), items(Stream)).

a_consumer_does_not_wait_for_itself(_) ->
    start(),
    Try = fun(Count, Inner) ->
        Stream = open(count, [Count]),
        {ok, 1} = hermod:next(Stream),
        Result = Inner(),
        ?assertEqual(lists:seq(2, Count), items(Stream)),
        Result
    end,
    Call = fun() -> call(getpid, []) end,
    ?assertMatch({ok, _}, Try(16, Call)),
    ?assertEqual({error, reentrant}, Try(17, Call)),
    ?assertEqual({error, reentrant}, hermod:isolate(unruly, fun() -> Try(17, Call) end)),
    ?assertEqual({error, reentrant}, Try(100, fun() -> hermod:next(open(count, [1])) end)).

a_second_worker_does_not_serve_the_first_ones_handles(_) ->
    start([{size, 2}]),
    Stream = open(boxes, []),
    {ok, Box} = hermod:next(Stream),
    ?assertMatch({ok, _}, call(getpid, [])),
    ?assertEqual({error, reentrant}, call(value, [Box])),
    ok = hermod:close_stream(Stream),
    ?assertEqual({ok, 0}, call(value, [Box])).
