%% The module of c_src/replayed/replayed_nif.c: a library with the kinds of setting that `replay' has to restore.
%% A function that takes a pid concerns that process. Without the argument, it concerns its caller.
-module(replayed_nif).
-export([load/1, add_list/1, load_model/1, tune/1, set_option/2, toggle/0, state/0]).
-export([subscribe/0, subscribe/1, unsubscribe/0, unsubscribe/1, claim/0, claim/1]).
-export([set_listener/0, set_listener/1, start_listener/0, start_listener/1]).
-export([import/2, import_more/2, imports/0, check_import/0, retain/0, release/0, hold/3]).

-spec load(file:filename()) -> ok | {error, {atom(), string()}}.
load(Path) -> erlang:load_nif(Path, 0).

%% Appends the digit that the file holds. Raises badarg without the file.
-spec add_list(Path :: string()) -> ok.
add_list(_) -> erlang:nif_error(not_loaded).

%% Makes the file's digit the model, and sets the threshold to 50. Fails without the file.
-spec load_model(Path :: string()) -> ok | error.
load_model(_) -> erlang:nif_error(not_loaded).

-spec tune(Threshold :: integer()) -> ok.
tune(_) -> erlang:nif_error(not_loaded).

%% Refuses the value 0.
-spec set_option(Key :: 0 | 1, Value :: integer()) -> boolean().
set_option(_, _) -> erlang:nif_error(not_loaded).

%% Inverts a flag, and returns its previous value.
-spec toggle() -> boolean().
toggle() -> erlang:nif_error(not_loaded).

%% The library monitors each process that has a role. The role ends when that process exits.
-spec state() -> {{Lists :: [1..9], Model :: 0..9, Threshold :: integer(), Options :: [integer()], Flag :: boolean()},
                  [{subscriber | owner | listener, pid()}]}.
state() -> erlang:nif_error(not_loaded).

%% Sends {held, Tag}, and keeps its worker busy while the file exists. Then returns state/0, and the count of retain/0.
-spec hold(Path :: string(), pid(), Tag :: term()) -> {State :: tuple(), Retained :: integer()}.
hold(_, _, _) -> erlang:nif_error(not_loaded).

%% Only release/0 undoes it, because the library does not monitor the caller.
-spec retain() -> ok | error.
retain() -> erlang:nif_error(not_loaded).

-spec release() -> ok | error.
release() -> erlang:nif_error(not_loaded).

-spec subscribe() -> ok | error.
subscribe() -> erlang:nif_error(not_loaded).

-spec subscribe(pid()) -> ok | error.
subscribe(_) -> erlang:nif_error(not_loaded).

%% Fails for a process that has not subscribed.
-spec unsubscribe() -> ok | error.
unsubscribe() -> erlang:nif_error(not_loaded).

-spec unsubscribe(pid()) -> ok | error.
unsubscribe(_) -> erlang:nif_error(not_loaded).

%% Fails while there is an owner.
-spec claim() -> ok | error.
claim() -> erlang:nif_error(not_loaded).

-spec claim(pid()) -> ok | error.
claim(_) -> erlang:nif_error(not_loaded).

%% Counts itself, and then fails unless the file exists.
-spec import(file:filename_all(), Ignored :: term()) -> ok | error.
import(_, _) -> erlang:nif_error(not_loaded).

-spec import_more(file:filename_all(), none) -> ok | error.
import_more(_, _) -> erlang:nif_error(not_loaded).

-spec imports() -> non_neg_integer().
imports() -> erlang:nif_error(not_loaded).

%% Fails before the first import.
-spec check_import() -> ok | error.
check_import() -> erlang:nif_error(not_loaded).

%% Only stores the pid.
-spec set_listener() -> ok | error.
set_listener() -> erlang:nif_error(not_loaded).

-spec set_listener(pid()) -> ok | error.
set_listener(_) -> erlang:nif_error(not_loaded).

%% Fails unless this is the stored pid.
-spec start_listener() -> ok | error.
start_listener() -> erlang:nif_error(not_loaded).

-spec start_listener(pid()) -> ok | error.
start_listener(_) -> erlang:nif_error(not_loaded).
