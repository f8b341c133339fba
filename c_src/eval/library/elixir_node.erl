-module('Elixir.Node').
-export([self/0, list/0, list/1, 'alive?'/0, spawn/2, spawn/3, spawn/4, spawn/5, spawn_link/2, spawn_link/4, spawn_monitor/2, spawn_monitor/4,
         monitor/2, monitor/3]).
self() -> node().
list() -> erlang:nodes().
list(W) -> erlang:nodes(W).
'alive?'() -> true.
spawn(N, F) -> erlang:spawn(N, F).
spawn(N, M, F, A) -> erlang:spawn(N, M, F, A).
-spec spawn(node(), function(), list()) -> pid() | {pid(), reference()}.
spawn(N, F, Options) -> erlang:spawn_opt(N, F, Options).
-spec spawn(node(), module(), atom(), list(), list()) -> pid() | {pid(), reference()}.
spawn(N, M, F, A, Options) -> erlang:spawn_opt(N, M, F, A, Options).
-spec spawn_monitor(node(), function()) -> {pid(), reference()}.
spawn_monitor(N, F) -> erlang:spawn_monitor(N, F).
-spec spawn_monitor(node(), module(), atom(), list()) -> {pid(), reference()}.
spawn_monitor(N, M, F, A) -> erlang:spawn_monitor(N, M, F, A).
spawn_link(N, F) -> erlang:spawn_link(N, F).
spawn_link(N, M, F, A) -> erlang:spawn_link(N, M, F, A).
monitor(N, On) -> erlang:monitor_node(N, On).
-spec monitor(node(), boolean(), list()) -> true.
monitor(N, On, Options) -> erlang:monitor_node(N, On, Options).
