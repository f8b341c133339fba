%% The module of c_src/memory_nif.c.
-module(memory_nif).
-export([load/1, frame/0, alive/0, leak_and_hang/0, journal/1, lock_input/0, os_pid/0]).
-export([sibling/0, destroyed_siblings/0]).

-spec load(file:filename()) -> ok | {error, {atom(), string()}}.
load(Path) -> erlang:load_nif(Path, 0).

-spec frame() -> reference().
frame() -> erlang:nif_error(not_loaded).

-spec alive() -> integer().
alive() -> erlang:nif_error(not_loaded).

-spec leak_and_hang() -> integer().
leak_and_hang() -> erlang:nif_error(not_loaded).

-spec journal(string()) -> reference().
journal(_) -> erlang:nif_error(not_loaded).

-spec sibling() -> reference().
sibling() -> erlang:nif_error(not_loaded).

-spec destroyed_siblings() -> {Destroyed :: integer(), Overlapped :: integer()}.
destroyed_siblings() -> erlang:nif_error(not_loaded).

-spec lock_input() -> ok.
lock_input() -> erlang:nif_error(not_loaded).

-spec os_pid() -> pos_integer().
os_pid() -> erlang:nif_error(not_loaded).
