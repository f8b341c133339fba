%% A NIF library whose threads send messages long after the call. The native code is c_src/replies_nif.c.
%% This module is also the callback module of a supervisor that allows no restart, and of its child.
-module(worker_replies_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

-define(NIF, 'Elixir.Wasmex.Native').
-define(LOST, {error, <<"the worker exited before it replied">>}).
-define(REMEMBERED, 50000). % how many references a sandbox remembers; it forgets at twice as many

all() -> [Case || target:kind() =:= hermod, Case <- cases()].

cases() ->
    [a_lost_request_gets_an_error, a_client_of_a_server_gets_the_error,
     finished_requests_get_no_error, a_waiting_dependent_costs_no_restart,
     a_sandbox_allows_a_late_reply, a_sandbox_remembers_a_quiet_subscription,
     a_sandbox_remembers_a_busy_subscription].

init_per_suite(Config) ->
    unruly:load_application(),
    Config.
end_per_suite(_) -> ok.

init_per_testcase(Case, Config) ->
    case atom_to_list(Case) of
        "a_sandbox" ++ _ -> worker_sandbox_SUITE:init_per_suite(Config);
        _ -> Config
    end.

end_per_testcase(_, _) -> gen_server:stop(hermod_children:process(?NIF)).

load(Options) ->
    Lines = ["-module('Elixir.Wasmex.Native').",
             "-export([load/1, request/3, reply/0, ignore/1, objects/1]).",
             "load(Path) -> erlang:load_nif(Path, 0).",
             "request(_, _, _) -> erlang:nif_error(not_loaded).",
             "reply() -> erlang:nif_error(not_loaded).",
             "ignore(_) -> erlang:nif_error(not_loaded).",
             "objects(_) -> erlang:nif_error(not_loaded)."],
    {ok, ?NIF, Original} = compile:forms(lists:map(fun parse/1, Lines)),
    {ok, Beam} = hermod_nif_patch:patch(Original, replies, [{start_timeout, ?PATIENCE} | Options]),
    _ = code:purge(?NIF),
    {module, ?NIF} = code:load_binary(?NIF, "replies", Beam),
    ok = ?NIF:load(target:fixture("replies_nif")).

parse(Line) ->
    {ok, Tokens, _} = erl_scan:string(Line),
    {ok, Form} = erl_parse:parse_form(Tokens),
    Form.

request(Result, Timeout) ->
    Tag = make_ref(),
    Result = ?NIF:request(Result, {self(), Tag}, Timeout),
    Tag.

crash() -> ?assertError(_, request(3, nil)).

await_no_watchers() ->
    IsWatcher = fun(Pid) ->
        case process_info(Pid, current_stacktrace) of
            {_, Stack} -> lists:keymember(hermod_replies, 1, Stack);
            undefined -> false
        end
    end,
    target:wait(fun() -> not lists:any(IsWatcher, processes()) end).

init({supervisor, Child}) ->
    {ok, {#{intensity => 0}, [Child]}};
init({server, Test}) ->
    Test ! started,
    {ok, Test}.

handle_call(request, From, Test) ->
    ok = ?NIF:request(ok, From, nil),
    Test ! requested,
    {noreply, Test}.

handle_cast(request, Test) ->
    Tag = request(ok, nil),
    Test ! requested,
    receive {Tag, Reply} -> {stop, Reply, Test} end.

%% ---- the loss of a worker

a_lost_request_gets_an_error(_) ->
    load([]),
    [begin
         Tags = [request(ok, nil), request(ok, 10 * ?PATIENCE)],
         Lose(),
         [?EXPECT({Tag, ?LOST}) || Tag <- Tags]
     end || Lose <- [fun crash/0, fun() -> hermod:restart(?NIF) end]].

a_client_of_a_server_gets_the_error(_) ->
    load([]),
    {ok, Server} = gen_server:start_link(?MODULE, {server, self()}, []),
    Request = gen_server:send_request(Server, request),
    ?EXPECT(requested),
    crash(),
    ?assertEqual({reply, ?LOST}, gen_server:receive_response(Request, ?PATIENCE)),
    gen_server:stop(Server).

finished_requests_get_no_error(_) ->
    load([]),
    Answered = request(ok, nil),
    ok = ?NIF:reply(),
    ?EXPECT({Answered, done}),
    request(refused, nil),
    request(ok, 1),
    {_, Monitor} = spawn_monitor(fun() -> request(ok, nil) end),
    ?EXPECT({'DOWN', Monitor, _, _, normal}),
    await_no_watchers(),
    Open = request(ok, nil),
    crash(),
    ?EXPECT({Open, ?LOST}),
    await_no_watchers(),
    ?assertEqual([], given:mailbox()).

a_waiting_dependent_costs_no_restart(_) ->
    load([{dependents, [waiter]}]),
    Start = {gen_server, start_link, [{local, waiter}, ?MODULE, {server, self()}, []]},
    Child = #{id => waiter, start => Start},
    {ok, Supervisor} = supervisor:start_link(?MODULE, {supervisor, Child}),
    ?EXPECT(started),
    [begin
         gen_server:cast(waiter, request),
         ?EXPECT(requested),
         crash(),
         ?EXPECT(started)
     end || _ <- lists:seq(1, 4)],
    gen_server:stop(Supervisor).

%% ---- old references in a sandbox

give_references(Count) -> ok = ?NIF:ignore([make_ref() || _ <- lists:seq(1, Count)]).

expect_message(Tag) ->
    ok = ?NIF:reply(),
    ?EXPECT({Tag, done}).

a_sandbox_allows_a_late_reply(_) ->
    load([{sandbox, true}]),
    Tag = request(ok, nil),
    give_references(2 * ?REMEMBERED),
    expect_message(Tag).

a_sandbox_remembers_a_quiet_subscription(_) ->
    load([{sandbox, true}]),
    Tag = request(subscribed, nil),
    ok = ?NIF:ignore(?NIF:objects(2 * ?REMEMBERED)),
    expect_message(Tag).

a_sandbox_remembers_a_busy_subscription(_) ->
    load([{sandbox, true}]),
    Tag = request(subscribed, nil),
    [begin
         give_references(?REMEMBERED * 3 div 4),
         expect_message(Tag)
     end || _ <- lists:seq(1, 3)].
