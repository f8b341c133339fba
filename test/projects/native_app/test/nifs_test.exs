defmodule MyApp.NifsTest do
  # Tests `nifs:` in mix.exs with our own NIF libraries. Each command runs in a new VM, which must not map a listed library.
  use ExUnit.Case
  import MyApp.Project

  @moduletag :build
  @moduletag timeout: 300_000

  # place.(module, library) tells where a library runs
  @helpers """
  mapped? = fn library -> File.read!("/proc/self/maps") =~ "/\#{library}.so" end
  vm = String.to_integer(System.pid())
  place = fn module, library ->
    case {module.os_pid(), mapped?.(library)} do
      {^vm, true} -> :vm
      {pid, false} when pid != vm -> :worker
    end
  end
  """

  setup do
    Mix.shell(Mix.Shell.Process)
    on_exit(fn -> Mix.shell(Mix.Shell.Quiet) end)
  end

  defp library(file, module) do
    write("#{file}.c", """
    #include <erl_nif.h>
    #include <stdlib.h>
    #include <unistd.h>
    static ERL_NIF_TERM os_pid(ErlNifEnv *env, int count, const ERL_NIF_TERM terms[]) { return enif_make_int(env, getpid()); }
    static ERL_NIF_TERM crash(ErlNifEnv *env, int count, const ERL_NIF_TERM terms[]) { abort(); }
    static ErlNifFunc functions[] = {{"os_pid", 0, os_pid}, {"crash", 0, crash}};
    ERL_NIF_INIT(#{module}, functions, NULL, NULL, NULL, NULL)
    """)

    sh("cc -shared -fPIC -I'#{:code.root_dir()}/usr/include' -o #{file}.so #{file}.c")
  end

  # The module calls its own NIF while it is compiled, as vix does
  defp elixir_nif(folder, app, module) do
    library("#{folder}/priv/#{app}", module)

    write("#{folder}/lib/nif.ex", """
    defmodule #{inspect(module)} do
      @on_load :load
      def load, do: :erlang.load_nif(Path.join(:code.priv_dir(#{inspect(app)}), "#{app}") |> to_charlist(), 0)
      def os_pid, do: :erlang.nif_error(:not_loaded)
      def crash, do: :erlang.nif_error(:not_loaded)
    end

    defmodule #{inspect(module)}.Plain do
      true = is_integer(#{inspect(module)}.os_pid())
    end
    """)
  end

  defp mix_dependency(folder) do
    write("#{folder}/mix.exs", mix_file(:tiny, app: :tiny, build_path: "../../_build"))
    elixir_nif(folder, :tiny, Tiny.Nif)
  end

  # Mix links its ebin/ into the build directory
  defp make_dependency do
    library("vendor/made/priv/made", :made)
    write("vendor/made/Makefile", "ebin/made.beam: made.erl\n\terlc -o ebin made.erl\n")
    write("vendor/made/ebin/made.app", ~s({application, made, [{vsn, "1"}, {modules, [made]}]}.))
    write_made(1)
  end

  defp write_made(version) do
    write("vendor/made/made.erl", """
    -module(made).
    -export([os_pid/0, crash/0, version/0]).
    -nifs([os_pid/0, crash/0]).
    -on_load(load/0).
    load() -> erlang:load_nif(filename:join(code:priv_dir(made), "made"), 0).
    os_pid() -> erlang:nif_error(not_loaded).
    crash() -> erlang:nif_error(not_loaded).
    version() -> #{version}.
    """)
  end

  defp project(file \\ "mix.exs", app, nifs, config) do
    config = [app: app, compilers: [:hermod] ++ Mix.compilers(), hermod: [nifs: nifs]] ++ config
    write(file, mix_file(app, config))
  end

  # Runs a command whose VM uses the Hermod that this VM compiled
  defp with_hermod(command),
    do: sh("unset MIX_DEPS_PATH; export ERL_FLAGS='-pa #{Application.app_dir(:hermod, "ebin")}'; #{command}")

  defp run(script, command \\ "mix run") do
    write("script.exs", @helpers <> script)
    with_hermod("#{command} script.exs")
  end

  defp beam(app, module), do: File.read!("_build/test/lib/#{app}/ebin/#{module}.beam")

  test "listed modules run in workers, also after a recompilation, until they leave the list" do
    with_project(fn app ->
      mix_dependency("vendor/tiny")
      make_dependency()
      elixir_nif(".", app, Own.Nif)
      config = [deps: [{:tiny, path: "vendor/tiny"}, {:made, path: "vendor/made"}]]
      project(app, [:tiny, {:made, size: 2}, Own.Nif], config)

      # The VM that compiled the modules has loaded the real libraries
      in_workers = """
      [:worker, :worker, :worker] = [place.(Tiny.Nif, :tiny), place.(:made, :made), place.(Own.Nif, :#{app})]
      """

      output =
        run("""
        #{in_workers}
        %Hermod.Error{name: Tiny.Nif} = try do Tiny.Nif.crash() rescue error -> error end
        :worker = place.(Tiny.Nif, :tiny)
        [_, _] = Hermod.info(:made).programs
        """)

      refute output =~ "no C or C++ file"
      refute :hermod_nif_patch.is_patched(File.read!("vendor/made/ebin/made.beam"))

      for file <- ["vendor/tiny/lib/nif.ex", "lib/nif.ex"], do: File.write!(file, "# new\n", [:append])
      write_made(2)
      File.touch!("vendor/made/made.erl", System.os_time(:second) + 2)
      run(in_workers <> "2 = :made.version()")

      project(app, [Own.Nif], config)

      output =
        run("""
        [:vm, :vm, :worker] = [place.(Tiny.Nif, :tiny), place.(:made, :made), place.(Own.Nif, :#{app})]
        Mix.shell(Mix.Shell.IO)
        Mix.Task.run("hermod.nifs")
        """)

      assert output =~
               ":made\n  :made (in the VM)\n:#{app}\n  Own.Nif (in a worker)\n:tiny\n  Tiny.Nif (in the VM)\n"

      # A dependency that calls a patched module is compiled before Hermod is in the code path
      sh("ln -s '#{Application.app_dir(:hermod)}' _build/test/lib/hermod")
      write("script.exs", @helpers <> ":worker = place.(Own.Nif, :#{app})")
      sh("elixir -pa _build/test/lib/#{app}/ebin script.exs")

      assert beam(:made, :made) == File.read!("vendor/made/ebin/made.beam")
    end)
  end

  test "a module that is compiled without :hermod is patched again, or there is a warning" do
    with_project(fn app ->
      elixir_nif(".", app, Own.Nif)
      project(app, [Own.Nif], [])

      output =
        run("""
        for edit <- 1..2 do
          :worker = place.(Own.Nif, :#{app})
          File.write!("lib/nif.ex", String.replace(File.read!("lib/nif.ex"), "@on_load", "def v\#{edit}, do: 0; @on_load"))
          # This is how Phoenix's reloader compiles
          {:ok, _} = result = Mix.Task.rerun("compile.elixir", ["--force"])
          Enum.each(Mix.ProjectStack.pop_after_compiler(:elixir), & &1.(result))
        end

        {0, :worker} = {Own.Nif.v2(), place.(Own.Nif, :#{app})}
        {:ok, _} = :cover.compile_beam(Own.Nif)
        Application.ensure_all_started(:hermod)
        Application.stop(:hermod)
        file = Path.join(Mix.Project.compile_path(), "Elixir.Own.Nif.beam")
        File.write!(file, :hermod_nif_patch.original(File.read!(file)))
        for step <- [:purge, :delete, :purge], do: apply(:code, step, [Own.Nif])
        Application.start(:hermod)
        :worker = place.(Own.Nif, :#{app})
        Logger.flush()
        """)

      assert output =~
               "Own.Nif is listed in nifs:, but runs in the VM, because it was compiled again to measure"

      assert output =~ "was compiled without Hermod; it has been moved into a worker"
    end)
  end

  # logged.(words) waits for a line of the log
  @logged """
  script = self()
  :logger.add_primary_filter(:forward, {fn event, _ -> send(script, event) end, nil})
  logged = fn words ->
    Enum.find(Stream.repeatedly(fn -> receive do: (%{msg: message} -> inspect(message)) end), & &1 =~ words)
  end
  """

  test "a module that a shell loads is moved again, or is unloaded if it would lose its sandbox" do
    with_project(fn app ->
      make_dependency()
      elixir_nif(".", app, Own.Nif)
      # Without the call at compile time
      write("lib/nif.ex", hd(String.split(File.read!("lib/nif.ex"), "\n\n")))
      project(app, [Own.Nif, :made], deps: [{:made, path: "vendor/made"}])

      run("""
      #{@logged}
      {:ok, _} = Application.ensure_all_started(:hermod)

      for {edit, load} <- [r: fn -> IEx.Helpers.r(Own.Nif) end, c: fn -> IEx.Helpers.c("lib/nif.ex") end] do
        File.write!("lib/nif.ex", String.replace(File.read!("lib/nif.ex"), "@on_load", "def \#{edit}, do: 0; @on_load"))
        load.()
        0 = apply(Own.Nif, edit, [])
        logged.("Own.Nif is listed in nifs:, but was loaded into the VM")
        0 = apply(Own.Nif, edit, [])
        true = Own.Nif.os_pid() != vm
      end

      {:ok, _} = :c.c(~c"vendor/made/made.erl")
      logged.("made is listed in nifs:, but was loaded into the VM")
      :worker = place.(:made, :made)

      Application.put_env(:#{app}, :made, sandbox: [read: ["missing"]])
      {:ok, _} = :c.c(~c"vendor/made/made.erl")
      logged.("made is listed in nifs:, but would run in the VM without its sandbox")
      {false, false} = {:code.is_loaded(:made), mapped?.(:made)}
      """)
    end)
  end

  test "a module stays in the VM while Mix compiles, and moves afterwards even if no hook runs" do
    with_project(fn app ->
      elixir_nif(".", app, Own.Nif)
      project(app, [Own.Nif], [])

      write("lib/user.ex", """
      defmodule Own.User do
        before = Own.Nif.os_pid()
        for _ <- 1..2, watcher = Process.whereis(:hermod_nif_reloads), do: :sys.get_state(watcher, :infinity)
        ^before = Own.Nif.os_pid()
        if System.get_env("BROKEN"), do: raise("broken")
      end
      """)

      run("""
      #{@logged}
      {:ok, _} = Application.ensure_all_started(:hermod)
      {:ok, _} = Mix.Task.rerun("compile.elixir", ["--force"])
      logged.("Own.Nif is listed in nifs:, but was loaded into the VM")
      true = Own.Nif.os_pid() != vm

      System.put_env("BROKEN", "true")
      {:error, _} = result = Mix.Task.rerun("compile.elixir", ["--force"])
      Enum.each(Mix.ProjectStack.pop_after_compiler(:elixir), & &1.(result))
      :sys.get_state(:hermod_nif_reloads, :infinity)
      false = :erlang.module_loaded(Own.Nif) and Own.Nif.os_pid() == vm
      """)
    end)
  end

  test "known packages get their defaults and warnings" do
    with_project(fn app ->
      for module <- [Pythonx.NIF, Explorer.PolarsBackend.Native] do
        write("lib/#{module}.ex", "defmodule #{module} do def load, do: :erlang.load_nif([], 0) end")
      end

      project(app, [{app, size: 2}], [])
      output = with_hermod("env -u MIX_QUIET mix hermod.nifs")
      assert output =~ "warning: hermod: Pythonx.NIF: a size above 1"
      assert output =~ "    default dependents: [:pythonx]\n    default replay: [init: :all]\n"
      assert output =~ "warning: hermod: Pythonx.NIF: the default of replay names init, which this version"
      assert output =~ "    warning: the default of replay names init"
      refute output =~ "from_query"

      write("rebar.config", "{hermod, [{nifs, [#{app}]}]}.")

      assert with_hermod("REBAR_DEPS_DIR=_build/test/lib erl -noinput -s hermod_nif_rebar3 main") =~
               "hermod: warning: Pythonx.NIF: the default of replay names init"
    end)

    on_exit(fn -> Application.delete_env(:pythonx, :uv_init) end)
    Application.put_env(:pythonx, :uv_init, pyproject_toml: "")
    assert :hermod_packages.defaults(Pythonx.NIF) == [dependents: [:pythonx]]
  end

  test "known packages are refused, or pass --warnings-as-errors" do
    with_project(fn app ->
      for module <- [:bitcask_nifs, :fxml_stream] do
        write("src/#{module}.erl", "-module(#{module}). -export([load/0]). load() -> erlang:load_nif([], 0).")
      end

      write("lib/exile.ex", "defmodule Exile.Process.Nif do def load, do: :erlang.load_nif([], 0) end")
      project(app, [app], [])
      output = with_hermod("! mix compile")
      assert output =~ "has to stay in the VM: after a crash, a stale lock file"
      assert output =~ "has to stay in the VM: every command fails"

      project(app, [fxml_stream: [sandbox: true]], [])
      output = with_hermod("env -u MIX_QUIET mix do compile --warnings-as-errors + hermod.nifs")
      assert output =~ ":bitcask_nifs (in the VM)\n    has to stay in the VM: after a crash"
      assert output =~ "fxml_stream: in a sandbox, a stream ends the worker"
    end)
  end

  test ":mdex stands for the package that has its NIF" do
    with_project(fn app ->
      native = [mdex_native: [path: "../mdex_native"]]
      write("vendor/mdex/mix.exs", mix_file(:mdex, app: :mdex, deps: native))
      write("vendor/mdex_native/mix.exs", mix_file(:mdex_native, app: :mdex_native))
      elixir_nif("vendor/mdex_native", :mdex_native, MDExNative.Native)
      project(app, [mdex: [env: [{"FROM", "list"}]]], deps: [mdex: [path: "vendor/mdex"]])

      write("config/config.exs", """
      import Config
      config :#{app}, :mdex, size: 9
      config :mdex, max_lines: 10
      """)

      output =
        run("""
        {:ok, _} = Application.ensure_all_started(:hermod)
        shared = for worker <- Hermod.info(:mdex).programs, do: worker.os_pid
        9 = length(shared)
        :worker = place.(MDExNative.Native, :mdex_native)
        true = File.read!("/proc/\#{MDExNative.Native.os_pid()}/environ") =~ "FROM=list"
        false = Hermod.isolate(:mdex, &MDExNative.Native.os_pid/0) in shared
        :ok = Hermod.restart(:mdex)
        ^shared = shared -- for worker <- Hermod.info(:mdex).programs, do: worker.os_pid
        false = MDExNative.Native.os_pid() in shared

        project = Hermod.Compiler.Nifs.project()
        {[{_, _, [size: 2]}], []} = :hermod_nif_build.resolve([mdex: [], mdex_native: [size: 2]], project)
        names = [MDExNative.Native, :mdex, :mdex_native]
        for name <- names, do: ^names = :hermod_nif_fallback.names([{name, []}], project)
        Logger.flush()
        """)

      assert output =~ ~s(max_lines in "config :mdex" has no effect)
    end)
  end

  test "an mdex with its own NIF gets a worker for each scheduler, from 2 to 8" do
    with_project(fn app ->
      write("vendor/mdex/mix.exs", mix_file(:mdex, app: :mdex))
      elixir_nif("vendor/mdex", :mdex, MDEx.Native)
      project(app, [:mdex], deps: [mdex: [path: "vendor/mdex"]])

      run(
        """
        :worker = place.(MDEx.Native, :mdex)
        [_, _, _] = Hermod.info(:mdex).programs

        for {schedulers, size} <- [{1, 2}, {9, 8}] do
          :erlang.system_flag(:schedulers_online, schedulers)
          [size: ^size] = :hermod_packages.defaults(MDEx.Native)
        end
        """,
        "elixir --erl '+S 9:3' -S mix run"
      )
    end)
  end

  test "adbc gets a warning only in a project with Explorer" do
    assert :hermod_packages.problems(Adbc.Nif, [], [:adbc]) == []
    assert [_] = :hermod_packages.problems(Adbc.Nif, [], [:adbc, :explorer])
  end

  test "the log warns of a harmful option that only the configuration has" do
    on_exit(fn -> Application.delete_env(:shop, Pythonx.NIF) end)
    Application.put_env(:shop, Pythonx.NIF, size: 2)
    log = ExUnit.CaptureLog.capture_log(fn -> :hermod_nif_config.warn({Pythonx.NIF, :shop, []}) end)
    assert log =~ "Pythonx.NIF: a size above 1"
  end

  test "a script moves a package of Mix.install, and leaves its files unchanged" do
    with_project(fn _ ->
      mix_dependency("vendor/tiny")

      run(
        """
        import ExUnit.Assertions
        Mix.install([{:tiny, path: "vendor/tiny"}])
        Code.prepend_path(#{inspect(Application.app_dir(:hermod, "ebin"))})
        :vm = place.(Tiny.Nif, :tiny)
        assert_raise ArgumentError, ~r/:tyni is not a module/, fn -> Hermod.Nifs.move([:tyni]) end
        assert_raise ArgumentError, ~r/size cannot/, fn -> Hermod.Nifs.move(tiny: [size: 0]) end
        Hermod.Nifs.move([:tiny])
        :worker = place.(Tiny.Nif, :tiny)
        worker = Tiny.Nif.os_pid()
        Hermod.Nifs.move([:tiny])
        ^worker = Tiny.Nif.os_pid()
        Hermod.Nifs.move(tiny: [size: 2])
        [_, _] = Hermod.info(:tiny).programs
        assert List.keymember?(Application.started_applications(), :tiny, 0)
        refute :hermod_nif_patch.is_patched(File.read!(:code.which(Tiny.Nif)))
        """,
        ~s(MIX_INSTALL_DIR="$PWD/installs" elixir)
      )
    end)
  end

  test "a script moves a package that has two NIF modules and is not started" do
    with_project(fn _ ->
      mix_dependency("vendor/tiny")
      elixir_nif("vendor/other", :tiny, Tiny.Other)
      sh("sed -i s/crash/setting/g vendor/other/priv/tiny.c vendor/other/lib/nif.ex")
      include = "-I'#{:code.root_dir()}/usr/include'"
      sh("cc -shared -fPIC #{include} -o vendor/tiny/priv/other.so vendor/other/priv/tiny.c")
      sh(~s(sed 's/"tiny"/"other"/' vendor/other/lib/nif.ex >vendor/tiny/lib/other.ex))

      run(
        """
        Mix.install([{:tiny, path: "vendor/tiny"}])
        :ok = Application.stop(:tiny)
        :ok = Application.unload(:tiny)
        Code.prepend_path(#{inspect(Application.app_dir(:hermod, "ebin"))})
        Hermod.Nifs.move(tiny: [replay: [crash: :all, setting: :last]])
        :worker = place.(Tiny.Other, :other)
        [_, _] = Hermod.info(:tiny).programs
        """,
        ~s(MIX_INSTALL_DIR="$PWD/installs" elixir)
      )
    end)
  end

  test "a missing compiler and mistakes in the configuration are refused or logged" do
    with_project(fn app ->
      mix_dependency("vendor/tiny")
      deps = [deps: [{:tiny, path: "vendor/tiny"}]]
      write("mix.exs", mix_file(app, [app: app, hermod: [nifs: [:tiny]]] ++ deps))

      assert run("{:error, _} = IO.inspect(Application.ensure_all_started(:hermod))") =~ "nifs: has no effect"

      project(app, [:tiny], deps)

      output =
        run("""
        Application.ensure_all_started(:logger)
        Application.put_env(#{inspect(app)}, :tiny, size: "2")
        {:error, _} = Code.ensure_loaded(Tiny.Nif)
        Application.put_env(#{inspect(app)}, :tiny, size: 2, timout: 5, own_setting: 1)
        Application.put_env(#{inspect(app)}, Tiny.Nif, pool_size: 3)
        Application.put_env(#{inspect(app)}, Tiny, sandbox: true)
        Application.put_all_env(tiny: [max_calls: 1])
        {:error, _} = Code.ensure_loaded(Tiny.Nif)
        Application.delete_env(#{inspect(app)}, Tiny)
        {:error, _} = Code.ensure_loaded(Tiny.Nif)
        Application.put_env(:logger, Tiny.Nif, size: 3)
        Application.put_all_env(tiny: [max_calls: 1000, timeout: 5])
        [_, _] = Hermod.info(Tiny.Nif).programs
        Logger.flush()
        """)

      assert output =~ ~s(the options of Tiny.Nif: size cannot be "2")
      assert output =~ "did you mean timeout?"
      assert output =~ "the key pool_size, which is ignored; the options are shutdown, size, "

      for {key, place} <- [sandbox: ":#{app}, Tiny", size: ":logger, Tiny.Nif", max_calls: ":tiny"] do
        assert output =~
                 ~s(Tiny.Nif: #{key} in "config #{place}" has no effect on the worker; ) <>
                   ~s(write "config :#{app}, Tiny.Nif, #{key}: ...")
      end

      refute output =~ "own_setting"
      refute output =~ "timeout in"
    end)
  end

  test "a stripped release loads the library in a worker while it boots, or says that it does not" do
    with_project(fn app ->
      mix_dependency("vendor/tiny")

      config = [
        deps: [{:tiny, path: "vendor/tiny"}],
        releases: [shop: [include_erts: false, applications: [hermod: :permanent]]]
      ]

      project(app, [Tiny.Nif], config)
      write("config/runtime.exs", "import Config\nconfig #{inspect(app)}, Tiny.Nif, size: 2")

      write("lib/shop.ex", """
      defmodule Shop do
        def show do
          #{@helpers}
          where = place.(Tiny.Nif, :tiny)
          nil = Process.whereis(:hermod_nif_reloads)
          IO.inspect({:code.get_mode(), where, where == :worker and length(Hermod.info(Tiny.Nif).programs)})
          Logger.flush()
          System.halt()
        end
      end
      """)

      write("rel/vm.args.eex", "-start_epmd false -dist_listen false -s Elixir.Shop show")
      with_hermod("mix release --path moved")
      with_hermod("mix do deps.compile --force + release --no-compile --path unmoved")
      sh("rm -r vendor _build")
      assert sh("RELEASE_NODE=shop@localhost moved/bin/shop start") == "{:embedded, :worker, 2}\n"

      start = "RELEASE_DISTRIBUTION=none ERL_CRASH_DUMP_SECONDS=0 timeout 200 unmoved/bin/shop start"
      assert sh(start) =~ "Tiny.Nif is listed in nifs:, but runs in the VM"
      File.write!("unmoved/releases/0.1.0/runtime.exs", ", sandbox: true", [:append])
      assert sh("! RELEASE_VM_ARGS=/dev/null #{start}") =~ "would run in the VM without its sandbox"
    end)
  end

  test "a patched module that outlives Hermod runs in the VM, unless it had a sandbox" do
    with_project(fn app ->
      mix_dependency("vendor/tiny")
      deps = [deps: [{:tiny, path: "vendor/tiny"}]]
      alone = "elixir -pa _build/test/lib/tiny/ebin"
      refused = "{:error, :on_load_failure} = Code.ensure_loaded(Tiny.Nif); Logger.flush()"

      without_hermod = fn script ->
        write("script.exs", @helpers <> script)
        sh("unset ERL_FLAGS; #{alone} script.exs")
      end

      project(app, [:tiny], deps)
      with_hermod("mix compile")

      assert without_hermod.(":vm = place.(Tiny.Nif, :tiny); Logger.flush()") =~
               "Its library runs inside the VM"

      configured = "Application.put_env(#{inspect(app)}, :tiny, sandbox: true); "
      assert without_hermod.(configured <> refused) =~ "its library does not load. Delete _build"

      write("config/prod.exs", "import Config\nconfig #{inspect(app)}, :tiny, sandbox: [optional: true]")
      with_hermod("mix compile")
      assert without_hermod.(refused) =~ "Delete _build"
      run(":worker = place.(Tiny.Nif, :tiny)")

      File.rm!("config/prod.exs")
      project(app, [tiny: [sandbox: [optional: true]]], deps)
      with_hermod("mix compile")
      assert without_hermod.(refused) =~ "Delete _build"

      # This command restores the original module. Hermod is no dependency here, so the project runs its script.
      script = Path.join(System.fetch_env!("HERMOD_GIT"), "scripts/watch-patches.exs")
      File.write!("mix.exs", "\nCode.eval_file(#{inspect(script)})\n", [:append])
      with_hermod("mix deps.compile tiny --force")
      assert without_hermod.(refused) =~ "Delete _build"
    end)
  end

  test "after a revert, Mix does not use the Hermod that is left in _build" do
    with_project(fn app ->
      mix_dependency("vendor/tiny")
      deps = [deps: [{:tiny, path: "vendor/tiny"}]]
      project(app, [:tiny], deps)
      with_hermod("mix compile")
      File.ln_s!(Application.app_dir(:hermod), "_build/test/lib/hermod")
      write("mix.exs", mix_file(app, [app: app] ++ deps))

      # Mix 1.14 puts every folder of _build into the code path.
      write(
        "script.exs",
        @helpers <> ":code.del_path(:hermod); :vm = place.(Tiny.Nif, :tiny); Logger.flush()"
      )

      assert sh("unset ERL_FLAGS MIX_DEPS_PATH; mix run --no-start script.exs") =~
               "Its library runs inside the VM"
    end)
  end

  test "a dependency of another environment may be listed" do
    with_project(fn app ->
      mix_dependency("vendor/tiny")
      deps = [deps: [{:tiny, path: "vendor/tiny", only: :prod}]]
      project(app, [:tiny], deps)
      with_hermod("mix compile")
      project(app, [:tyni], deps)
      assert with_hermod("! mix compile") =~ "nifs: :tyni is not a module"
    end)
  end

  test "in an umbrella, a module stays patched while any application lists it" do
    with_project(fn _ ->
      write("mix.exs", mix_file(:all, apps_path: "apps"))
      mix_dependency("apps/tiny")
      config = [build_path: "../../_build", deps: [{:tiny, in_umbrella: true}]]

      for {first, second, place} <- [{[], [:tiny], :worker}, {[Tiny.Nif], [], :worker}, {[], [], :vm}] do
        project("apps/first/mix.exs", :first, first, config)
        project("apps/second/mix.exs", :second, second, config)
        run("#{inspect(place)} = place.(Tiny.Nif, :tiny)")
      end

      project("apps/first/mix.exs", :first, [:tiny], config)
      write("config/config.exs", "import Config\nconfig :second, Web.Endpoint, code_reloader: true")
      output = run("Application.ensure_all_started(:hermod); Logger.flush()")
      assert output =~ "add :hermod to reloadable_compilers of Web.Endpoint"

      write("mix.exs", mix_file(:all, apps_path: "apps", compilers: [:hermod], hermod: [nifs: [:tiny]]))
      output = run("{:error, _} = IO.inspect(Application.ensure_all_started(:hermod))")
      assert output =~ "nifs: has no effect in the root of an umbrella"
    end)
  end

  test "a wrong entry fails the compilation, which names the candidates" do
    with_project(fn app ->
      mix_dependency("vendor/tiny")
      project(app, [Tiny.Nfi, Tiny.Nif.Plain, :crypto, :zlib, app], deps: [{:tiny, path: "vendor/tiny"}])
      output = with_hermod("! mix compile")
      assert output =~ "nifs: Tiny.Nfi is not a module or an application of this project or its dependencies"
      assert output =~ "nifs: Tiny.Nif.Plain does not call erlang:load_nif/2"
      assert output =~ "nifs: :crypto is part of Erlang/OTP"
      assert output =~ "nifs: :zlib is part of Erlang/OTP"
      assert output =~ "nifs: :#{app} has no module that loads a NIF"
      assert output =~ "These modules load a NIF: Tiny.Nif (:tiny)\n"
    end)

    for {options, message} <- [
          {[nifs: [{:tiny, sandbx: true}]], ~r/sandbx is not an option.*did you mean sandbox\?/},
          {[nifs: ["Tiny"]], ~r/nifs: expected a module/},
          {[nifs: [:tiny, size: 2]], ~r/a pair like {:vix, timeout: 5000}, got {:size, 2}/},
          {[nifs: [tiny: [size: 0]]], ~r/nifs: :tiny: size cannot/},
          {[:tiny], ~r/expected a keyword list such as \[nifs: /}
        ] do
      with_project([hermod: options], fn _ -> assert_raise Mix.Error, message, &compile/0 end)
    end
  end

  test "a project that wants no sources is not told that it has none" do
    with_project([hermod: [sources: [], nifs: []]], fn _ ->
      assert {:noop, []} = compile()
      refute_received {:mix_shell, :info, ["hermod: no C or C++ file" <> _]}
    end)
  end

  test "a rebar3 dependency with an ebin/ of its own is compiled again when it changes" do
    with_project(fn app ->
      make_dependency()
      sh("cd vendor/made; rm Makefile; touch rebar.config; mkdir src; mv ebin/made.app src/made.app.src")
      project(app, [:made], deps: [{:made, path: "vendor/made"}])

      for version <- 1..2 do
        write_made(version)
        sh("mv vendor/made/made.erl vendor/made/src")

        run(
          ":worker = place.(:made, :made); #{version} = :made.version()",
          "MIX_REBAR3=$(command -v rebar3) mix run"
        )

        # rebar3 compares whole seconds
        for file <- Path.wildcard("vendor/made/ebin/*"),
            do: File.touch!(file, 1_000_000_000)
      end
    end)
  end

  test "rebar3's post hook patches, restores and refuses" do
    with_project(fn _ ->
      make_dependency()
      sh("rm mix.exs; mkdir -p _checkouts/made/src; mv vendor/made/priv _checkouts/made")

      sh(
        "mv vendor/made/made.erl _checkouts/made/src; mv vendor/made/ebin/made.app _checkouts/made/src/made.app.src"
      )

      write("src/shop.app.src", ~s({application, shop, [{vsn, "1"}]}.))

      rebar3 = fn nifs, command ->
        write("rebar.config", """
        {deps, [made]}.
        {hermod, [{nifs, #{nifs}}]}.
        {post_hooks, [{compile, "erl -noinput -pa \\"$REBAR_DEPS_DIR/hermod/ebin\\" -s hermod_nif_rebar3 main"}]}.
        """)

        sh(
          "mkdir -p _build/default/lib; ln -sfn '#{Application.app_dir(:hermod)}' _build/default/lib/hermod; #{command}"
        )
      end

      elixir = "elixir -pa _build/default/checkouts/made/ebin"
      rebar3.("[{made, [{timeout, 60000}]}]", "rebar3 compile")
      run(":worker = place.(:made, :made)", elixir)
      write("config/sys.config.src", "[{shop, [{made, [{sandbox, ${SANDBOX}}]}]}].")
      rebar3.("[made]", "rebar3 compile")
      assert sh("#{elixir} -e '{:error, _} = Code.ensure_loaded(:made); Logger.flush()'") =~ "Delete _build"
      assert rebar3.("[mad]", "! rebar3 compile") =~ "these modules load a NIF: made\n"
      run(":vm = place.(:made, :made)", elixir)
    end)
  end

  # Returns the start of a command whose VM sees another system, and a Hermod without programs
  defp elsewhere do
    write("elsewhere.c", """
    #include <sys/utsname.h>
    int uname(struct utsname *name) { *name = (struct utsname){.sysname = "SunOS"}; return 0; }
    """)

    sh("cc -shared -fPIC -o elsewhere.so elsewhere.c; mkdir hermod")
    sh("cp -RL '#{Application.app_dir(:hermod, "ebin")}' hermod")
    "env -u MIX_DEPS_PATH LD_PRELOAD=./elsewhere.so ERL_FLAGS='-pa hermod/ebin'"
  end

  test "without programs, Mix refuses a required sandbox and otherwise warns" do
    with_project(fn app ->
      project(app, [{Own.Nif, sandbox: [optional: true]}], [])

      write("script.exs", """
      import ExUnit.Assertions
      {:noop, [%{severity: :warning}]} = Mix.Task.run("compile.hermod")
      refuses = &assert_raise(Mix.Error, &1, fn -> Mix.Task.run("compile.hermod") end)

      File.mkdir!("config")
      File.write!("config/runtime.exs", "config :#{app}, Other, sandbox: true")
      {:error, [_]} = Mix.Task.run("compile.hermod", ["--warnings-as-errors"])
      File.write!("config/runtime.exs", "if prod?, do: config(:#{app}, Own.Nif, sandbox: [read: folder])")
      refuses.(~r/runtime.exs asks for a sandbox/)
      Application.put_env(:#{app}, Own.Nif, sandbox: true)
      refuses.(~r/the configuration asks for a sandbox/)
      """)

      mix = "#{elsewhere()} mix"
      assert sh("#{mix} run --no-compile --no-start script.exs") =~ ~r/warning: .* run inside the VM/
      project(app, [{Own.Nif, sandbox: true}], [])
      assert sh("! #{mix} compile") =~ "Own.Nif asks for a sandbox"
    end)
  end

  test "without programs, rebar3's hook refuses a required sandbox and otherwise warns" do
    with_project(fn _ ->
      hook = "#{elsewhere()} REBAR_DEPS_DIR=_build/lib erl -noinput -s hermod_nif_rebar3 main"
      write("rebar.config", "{hermod, [{nifs, [{made, [{sandbox, true}]}]}]}.")
      assert sh("! #{hook}") =~ "made asks for a sandbox"
      write("rebar.config", "{hermod, [{nifs, [made]}]}.")
      assert sh(hook) =~ ~r/warning: .* run inside the VM/

      for sandbox <- ["true", "[{memory, ${MEMORY}}]"] do
        write("config/sys.config.src", "[{shop, [{made, [{sandbox, #{sandbox}}]}]}].")
        assert sh("! #{hook}") =~ "sys.config.src asks for a sandbox"
      end
    end)
  end

  describe "the patch" do
    defp compiled(source, options \\ []) do
      file = Path.join(System.tmp_dir!(), "hermod patch #{System.pid()}/patched.erl")
      write(file, "-module(patched). -compile([export_all, nowarn_export_all]). #{source}")
      {:ok, :patched, beam} = :compile.file(to_charlist(file), [:binary | options])
      File.rm_rf!(Path.dirname(file))
      beam
    end

    defp refusal(beam),
      do: with({:error, text} <- :hermod_nif_patch.patch(beam, :app, []), do: to_string(text))

    test "redirects each kind of call, leaves other code as it is, and can be undone" do
      for load <- [
            "erlang:load_nif(P, 0)",
            "{error, _} = erlang:load_nif(P, 0)",
            "erlang:load_nif(P, length(bytes(<<>>)))"
          ],
          options <- [[], [:compressed, :no_line_info]] do
        beam =
          compiled(
            "load(P) -> #{load}. bytes(<<A, R/binary>>) -> [A * 1.5 | bytes(R)]; bytes(_) -> [].",
            options
          )

        {:ok, patched} = :hermod_nif_patch.patch(beam, :app, size: 0)
        assert :hermod_nif_patch.patch(patched, :app, size: 0) == {:ok, patched}
        assert :hermod_nif_patch.original(patched) == beam

        :code.purge(:patched)
        {:module, module} = :code.load_binary(:patched, ~c"patched", patched)
        assert module.bytes(<<2, 4>>) == [3.0, 6.0]
        assert {:error, {:load_failed, text}} = module.load(~c"nowhere")
        assert to_string(text) =~ "size cannot be 0"
      end
    end

    test "refuses what it does not know" do
      beam = compiled("load() -> erlang:load_nif(\"a\", 0).")
      {:ok, _, chunks} = :beam_lib.all_chunks(beam)
      {_, <<header::binary-size(20), code::binary>>} = List.keyfind(chunks, ~c"Code", 0)
      with_code = &elem(:beam_lib.build_module(List.keystore(chunks, ~c"Code", 0, {~c"Code", &1})), 1)

      assert refusal(with_code.(header <> <<250>> <> code)) =~ "opcode 250"
      assert refusal(with_code.(header <> binary_part(code, 0, 9))) =~ "not a BEAM file in a format"
      assert refusal("text") =~ "not a BEAM file in a format"
      assert refusal(compiled("load() -> [fun erlang:load_nif/2].")) =~ "as a fun"
      assert refusal(compiled("load() -> ok.")) =~ "does not call erlang:load_nif/2"
    end
  end
end
