%% The module of c_src/stateful/as_nif.c. c_src/stateful/stateful.h says what the functions do.
-module(stateful_nif).
-export([load/1, set/1, wait/1, leak/1, leak_and_wait/2, journal/1, quit/1, touch/1, open/0, state/1]).
-export([crash/0, access/1, delete/1, enter/1, resolves/1, relay/1, documents/0, listen/0, listener/0]).
-export([set_and_return/2, set_later_if_alive/1, set_and_monitor/2, subscribe/1, publish/0, read_setting/2]).

-spec load(file:filename()) -> ok | {error, {atom(), string()}}.
load(Path) -> erlang:load_nif(Path, 0).

-spec set(integer()) -> ok.
set(_) -> erlang:nif_error(not_loaded).

%% Sets the digit that the file holds. Without the file it raises badarg, returns `error', or crashes.
-spec read_setting(Path :: binary(), Failure :: raise | error | crash) -> ok | error.
read_setting(_, _) -> erlang:nif_error(not_loaded).

-spec set_and_return(integer(), Result) -> Result.
set_and_return(_, _) -> erlang:nif_error(not_loaded).

%% Yields, and then sets the value if its caller is alive.
-spec set_later_if_alive(integer()) -> ok.
set_later_if_alive(_) -> erlang:nif_error(not_loaded).

%% If it can't monitor its caller, it returns Failure, or raises badarg for `raise'.
-spec set_and_monitor(integer(), Failure) -> ok | Failure.
set_and_monitor(_, _) -> erlang:nif_error(not_loaded).

%% Remembers its caller, and sends it `confirmed'.
-spec subscribe(Ignored :: term()) -> ok.
subscribe(_) -> erlang:nif_error(not_loaded).

%% Sends `event' to each subscriber.
-spec publish() -> ok.
publish() -> erlang:nif_error(not_loaded).

-spec wait(Path :: binary()) -> ok.
wait(_) -> erlang:nif_error(not_loaded).

-spec leak(Megabytes :: pos_integer()) -> ok.
leak(_) -> erlang:nif_error(not_loaded).

-spec leak_and_wait(Megabytes :: pos_integer(), Path :: binary()) -> ok.
leak_and_wait(_, _) -> erlang:nif_error(not_loaded).

-spec journal(Path :: binary()) -> ok.
journal(_) -> erlang:nif_error(not_loaded).

-spec quit(ExitStatus :: byte()) -> ok.
quit(_) -> erlang:nif_error(not_loaded).

-spec crash() -> ok.
crash() -> erlang:nif_error(not_loaded).

-spec access(Path :: binary()) -> write | read | none.
access(_) -> erlang:nif_error(not_loaded).

%% Returns the result of unlink(2).
-spec delete(Path :: binary()) -> 0 | -1.
delete(_) -> erlang:nif_error(not_loaded).

%% Returns true if realpath(3) succeeds.
-spec resolves(Path :: binary()) -> boolean().
resolves(_) -> erlang:nif_error(not_loaded).

%% Returns the result of chdir(2).
-spec enter(Path :: binary()) -> 0 | -1.
enter(_) -> erlang:nif_error(not_loaded).

%% Returns a resource whose destructor sends a new one to the janitor, as vix's do.
-spec relay(Janitor :: pid()) -> reference().
relay(_) -> erlang:nif_error(not_loaded).

%% Returns how many documents are alive.
-spec documents() -> non_neg_integer().
documents() -> erlang:nif_error(not_loaded).

%% Remembers the calling process.
-spec listen() -> ok.
listen() -> erlang:nif_error(not_loaded).

%% Returns the text of that process's pid.
-spec listener() -> string().
listener() -> erlang:nif_error(not_loaded).

%% Only checks its argument.
-spec touch(Document :: reference()) -> ok.
touch(_) -> erlang:nif_error(not_loaded).

-spec open() -> Document :: reference().
open() -> erlang:nif_error(not_loaded).

%% Returns the OS pid, followed by the settings. The documents only choose the worker.
-spec state(Documents :: [reference()]) -> [integer(), ...].
state(_) -> erlang:nif_error(not_loaded).
