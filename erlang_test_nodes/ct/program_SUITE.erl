%% A short program around hm_main, as a BEAM sees it: examples/counter. test/unit/api/main_test.c tests its output and how it exits.
-module(program_SUITE).
-include("conformance.hrl").
-compile([export_all, nowarn_export_all]).

all() -> [short_name, long_name].

init_per_suite(C) ->
    Program = filename:join(os:getenv("HERMOD_BUILD", "."), "examples/counter/counter"),
    case {target:kind(), filelib:is_regular(Program), os:getenv("TEST_TLS", "")} of
        {beam, _, _} -> {skip, "not what a BEAM has"};
        {hermod, false, _} -> {skip, "the examples are not built"};
        {hermod, true, [_ | _]} -> {skip, "it speaks no TLS"};
        {hermod, true, ""} -> [{program, Program} | C]
    end.
end_per_suite(_) -> ok.

%% The cookie comes from the environment, epmd's port too.
start(C, Name) ->
    T = target:start(hermod, #{name => target:unique("program"), command => {proplists:get_value(program, C), [Name]}, expect => exit,
                               env => [{"HERMOD_COOKIE", target:cookie()}]}),
    Line = target:await_line(T, " is ready$"),
    {T, list_to_atom(hd(string:split(binary_to_list(Line), " ")))}.

counts(T, Node, Peer) ->
    ?ON(Peer, begin
        {ok, 1} = gen_server:call({counter, Node}, next),
        {ok, 2} = gen_server:call({counter, Node}, next)
    end),
    0 = target:shutdown(T),
    target:stop(Peer).

short_name(C) ->
    Name = target:unique("short"),
    {T, Node} = start(C, Name),
    Node = list_to_atom(Name ++ "@" ++ target:host()),
    counts(T, Node, target:start_peer()).

long_name(C) ->
    Name = target:unique("long") ++ "@127.0.0.1",
    {T, Node} = start(C, Name),
    Node = list_to_atom(Name),
    counts(T, Node, target:start_peer(#{long => true, host => "127.0.0.1"})).
