%% @private
%% Replies with an error to the requests that a NIF library had not answered when its worker exited.
%%
%% This is for packages with the fact `replies_later' (hermod_packages). Such a NIF takes an
%% argument {Pid, Tag} and returns `ok'. A thread of the library sends {Tag, Reply} later.
%% An integer after that argument is a timeout in milliseconds. No reply is owed after it.
%%
%% A process watches each request, so the error arrives even if the connection is killed.
-module(hermod_replies).
-export([new/1, expect/3, end_call/2, allow/2, note_signal/2]).
-export_type([watcher/0]).

-type watcher() :: pid() | none.

-define(ERROR, {error, <<"the worker exited before it replied">>}).
-define(IS_TAG(Tag), (is_reference(Tag) orelse is_reference(tl(Tag)))). % or [alias | Reference]

%% ---- for the connection

%% Returns the table of the open requests, with the rows {{Pid, Tag}, Watcher}.
-spec new(module()) -> ets:table() | none.
new(Module) ->
    case hermod_packages:replies_later(Module) of
        true -> ets:new(?MODULE, [public, duplicate_bag]);
        false -> none
    end.

%% Gives a reply's tag to a sandboxed worker again. Newer references may have displaced it.
-spec allow(hermod_guard:signal() | malformed, hermod_route:route()) -> ok.
allow(_, #{given := undefined}) ->
    ok;
allow(Signal, Route = #{given := Given}) ->
    case requests(Signal, Route) of
        [{From, _} | _] -> hermod_given:add(hermod_given:keys(From), Given);
        [] -> ok
    end.

%% Notes a signal that the connection delivers.
-spec note_signal(hermod_guard:signal(), hermod_route:route()) -> ok.
note_signal(Signal, Route = #{replies := Table}) ->
    case requests(Signal, Route) of
        [Row = {_, Watcher} | _] ->
            ets:delete_object(Table, Row),
            Watcher ! replied,
            ok;
        [] ->
            ok
    end.

requests(#{payload := {ok, {send, {Pid, {Tag, _}}}}}, #{replies := Table}) when Table =/= none ->
    ets:lookup(Table, {Pid, Tag});
requests(_, _) ->
    [].

%% ---- for callers

%% Precedes the call, because the reply can overtake the call's result.
-spec expect(Arguments :: [term()], hermod_route:route(), hermod_children:child()) -> watcher().
expect([{Pid, Tag} = From | Rest], Route = #{replies := Table}, Child)
        when is_pid(Pid), ?IS_TAG(Tag) ->
    Caller = self(),
    Deadline = hermod_deadline:new(timeout(Rest)),
    Watcher = spawn(fun() -> watch(Caller, From, Deadline, Route, Child) end),
    unless_closed(fun() -> ets:insert(Table, {From, Watcher}) end),
    Watcher;
expect([_ | Rest], Route, Child) ->
    expect(Rest, Route, Child);
expect([], _, _) ->
    none.

timeout([Ms | _]) when is_integer(Ms), Ms >= 0 -> Ms;
timeout(_) -> infinity.

%% The library owes no reply for a call that has failed.
-spec end_call(watcher(), accepted | failed) -> ok.
end_call(none, _) ->
    ok;
end_call(Watcher, Outcome) ->
    Watcher ! Outcome,
    ok.

%% ---- the watcher

watch(Caller, From, Deadline, Route = #{replies := Table}, Child) ->
    case is_accepted(Caller) andalso is_lost(From, Deadline, Route) of
        true -> reply_error(From, Deadline, Route, Child);
        false -> unless_closed(fun() -> ets:delete_object(Table, {From, self()}) end)
    end.

%% If the caller exits during the call, another process may still wait for the reply.
is_accepted(Caller) ->
    Monitor = monitor(process, Caller),
    receive
        accepted -> true;
        failed -> false;
        {'DOWN', Monitor, _, _, _} -> true
    end.

is_lost({Pid, _}, Deadline, #{connection := Connection}) ->
    ReceiverMonitor = monitor(process, Pid),
    ConnectionMonitor = monitor(process, Connection),
    receive
        replied -> false;
        {'DOWN', ReceiverMonitor, _, _, _} -> false;
        {'DOWN', ConnectionMonitor, _, _, _} -> true
    after hermod_deadline:time_left(Deadline) ->
        false
    end.

%% The receiver may be a dependent, so the error waits at the gate. The pool has been told of the
%% loss when the worker's process exits.
reply_error(From, Deadline, #{worker_pid := Pid, number := Number}, Child) ->
    Monitor = monitor(process, Pid),
    receive {'DOWN', Monitor, _, _, _} -> ok end,
    hermod_gate:pass(stale_handle, Number, Deadline, Child),
    gen_server:reply(From, ?ERROR).

%% The table ends with the connection.
unless_closed(Change) ->
    try Change() catch error:badarg -> true end.
