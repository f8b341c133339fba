%% The module of c_src/libraries_nif.cpp.
-module(libraries_nif).
-export([load/1, archives/1, database/1, files/1, process/1]).

-spec load(file:filename()) -> ok | {error, {atom(), string()}}.
load(Path) -> erlang:load_nif(Path, 0).

-spec archives(Folder :: binary()) -> binary().
archives(_) -> erlang:nif_error(not_loaded).

-spec database(Folder :: binary()) -> binary().
database(_) -> erlang:nif_error(not_loaded).

-spec files(Folder :: binary()) -> binary().
files(_) -> erlang:nif_error(not_loaded).

-spec process(Folder :: binary()) -> binary().
process(_) -> erlang:nif_error(not_loaded).
