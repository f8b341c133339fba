%% The module of the library in c_src/nif_terms.
-module(terms_nif).
-export([load/2, facts/3, raise/2, copy/1]).

%% The library's halt callback writes HaltFile, unless that is "".
-spec load(file:filename(), HaltFile :: string()) -> ok | {error, {atom(), string()}}.
load(Path, HaltFile) -> erlang:load_nif(Path, HaltFile).

-spec facts(Subject :: atom(), term(), term()) -> [{Expression :: atom(), term()}].
facts(_, _, _) -> erlang:nif_error(not_loaded).

-spec raise(Way :: term(), Flags :: 0..2) -> no_return().
raise(_, _) -> erlang:nif_error(not_loaded).

-spec copy(term()) -> {term(), 0 | 1}.
copy(_) -> erlang:nif_error(not_loaded).
