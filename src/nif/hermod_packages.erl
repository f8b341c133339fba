%% @private
%% The data about particular NIF packages, which hermod_known reads. docs/native/nif-packages.md describes each entry.
%% It is a module because a booting release needs it before it can read files.
-module(hermod_packages).
-export([all/0]).
-export_type([fact/0, setting/0]).

-type setting() :: {config, App :: atom(), Key :: atom()} | {env, string()}.
-type fact() :: {default, {atom(), term()}}
              | {default_unless, [setting()], {atom(), term()}}     % applies if none of the settings exists
              | {problem, string()}
              | {problem_with, App :: atom(), string()}             % applies if the project has that application
              | {one_worker, Reason :: string()}.

%% The keys are the modules that load the libraries.
-spec all() -> #{module() => [fact()]}.
all() ->
    #{'Elixir.Vix.Nif' =>
          [{default, {replay, [nif_vips_cache_set_max, nif_vips_cache_set_max_files, nif_vips_cache_set_max_mem,
                               nif_vips_concurrency_set, nif_vips_leak_set]}},
           {default, {ignore_stale, [nif_g_object_unref, nif_g_boxed_unref]}}],
      'Elixir.Exqlite.Sqlite3NIF' =>
          [{default, {replay, [set_log_hook]}}],
      'Elixir.Pythonx.NIF' =>
          [{default, {dependents, [pythonx]}},
           %% With these settings the application calls init whenever it starts, and a second call would raise.
           {default_unless, [{config, pythonx, uv_init}, {env, "PYTHONX_INIT_STATE"}], {replay, [init]}},
           {one_worker, "pythonx frees its objects by their addresses"}],
      fast_tls =>
          [{default, {replay, [add_certfile_nif, delete_certfile_nif, clear_cache_nif, set_fips_mode_nif]}}],
      'Elixir.Xav.Reader.NIF' =>
          [{default, {replay, [set_log_level]}}],
      'Elixir.Exile.Process.Nif' =>
          [{problem, "every command fails in a worker, because exile passes file descriptors as integers"}],
      'Elixir.Adbc.Nif' =>
          [{problem, "in a worker, query_pointer returns an address that is invalid in the VM, "
                     "so Explorer.DataFrame.from_query can crash the VM"}],
      'Elixir.Explorer.PolarsBackend.Native' =>
          [{problem_with, adbc, "from_query fails in a worker, because it takes an address from adbc's library"}],
      'Elixir.EXLA.NIF' =>
          [{problem, "EXLA keeps its client for good, so it fails once its worker has been replaced"}]}.
