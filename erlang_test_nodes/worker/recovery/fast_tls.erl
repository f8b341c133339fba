%% A mock of the package fast_tls, which gets that package's defaults. Its library is c_src/replayed/certificates_nif.c.
-module(fast_tls).
-export([load/1, add_certfile_nif/1, delete_certfile_nif/1]).

-spec load(file:filename()) -> ok | {error, {atom(), string()}}.
load(Path) -> erlang:load_nif(Path, 0).

-spec add_certfile_nif(Domain :: term()) -> ok.
add_certfile_nif(_) -> erlang:nif_error(not_loaded).

%% Returns whether the domain was there.
-spec delete_certfile_nif(Domain :: term()) -> boolean().
delete_certfile_nif(_) -> erlang:nif_error(not_loaded).
