defmodule MyApp.BuildProjectsTest do
  # Checks where and when the library is built, in each kind of project. Runs in the VM of build_test.exs.
  use ExUnit.Case
  import MyApp.Project
  alias Hermod.Compiler.Flags

  @moduletag :build
  @moduletag timeout: 300_000

  setup do
    Mix.shell(Mix.Shell.Process)
    on_exit(fn -> Mix.shell(Mix.Shell.Quiet) end)
  end

  defp make_by_hand(file, number) do
    write("by_hand.c", native("#{number}"))
    sh("mkdir -p priv; cc -shared -fPIC -I'#{Application.app_dir(:hermod, "include")}' -o #{file} by_hand.c")
  end

  # Runs a command whose VM uses the Hermod that this VM compiled
  defp with_hermod(command),
    do: sh("unset MIX_DEPS_PATH; export ERL_FLAGS='-pa #{Application.app_dir(:hermod, "ebin")}'; #{command}")

  test "a change is linked after the file that failed beside it is gone" do
    with_project(fn app ->
      write("c_src/native.c", native("1"))
      assert compiled_value(app) == 1
      write("c_src/native.c", native("2"))
      write("c_src/draft.c", "int draft(void) {")
      assert {:error, _} = compile()
      File.rm!("c_src/draft.c")
      assert compiled_value(app) == 2
    end)
  end

  test "a header counts by its content, also in a system folder" do
    with_project([hermod: [cflags: ["-isystem", "their headers"]]], fn app ->
      write("c_src/native.c", native("#include <number.h>", "NUMBER"))

      for number <- 1..2 do
        write("their headers/number.h", "#define NUMBER #{number}\n")
        File.touch!("their headers/number.h", 1_000_000_000)
        assert compiled_value(app) == number
      end
    end)
  end

  test "without sources there is no library, except one that make has written" do
    with_project(fn app ->
      write("c_src/native.c", native("1"))
      assert compiled_value(app) == 1
      File.rename!("c_src", "native")
      compile()
      assert_received {:mix_shell, :info, ["hermod: no C or C++ file matches c_src/" <> _]}
      assert {:error, {:no_native_code, _, _}} = Hermod.start_link(name: None, otp_app: app)

      make_by_hand("priv/native.so", 7)
      Mix.Project.build_structure()
      assert compiled_value(app) == 7
      assert value(load: "priv/native.so") == 7
    end)
  end

  test "priv/native.so stands for the fresh library, whether an old file is there or not" do
    with_project(fn app ->
      write("c_src/native.c", native("2"))
      assert {:ok, []} = compile()
      refute File.exists?("priv")
      path = Application.app_dir(app, "priv/native.so")
      assert value(load: path) == 2

      # A cluster node does not start if its file is missing
      start_supervised!({:hermod, sname: "#{app}_#{System.pid()}", load: "#{path}:native"})

      make_by_hand("priv/native.so", 1)
      assert compiled_value(app) == 2
      assert value(load: path) == 2
    end)
  end

  test "each environment has its library, Elixir code sees it while it compiles, and a release has it with the libraries of priv/" do
    with_project(
      [
        hermod: [ldflags: ["-Lpriv/lib", "-lgeo"]],
        releases: [shop: [include_erts: false, applications: [hermod: :permanent]]]
      ],
      fn app ->
        write("priv/lib/geo.c", "int area(void) { return 10; }")
        sh("cc -shared -fPIC -o priv/lib/libgeo.so priv/lib/geo.c")
        write("c_src/native.c", native("int area(void);", "area() + NUMBER"))

        write("lib/shop.ex", """
        defmodule Shop do
          true = File.regular?(:hermod_options.library(#{inspect(app)}))

          def show do
            {:ok, _} = Application.ensure_all_started(:hermod)
            {:ok, _} = Hermod.start_link(name: N, otp_app: #{inspect(app)}, start_timeout: 60_000)
            IO.inspect(Hermod.call(N, :value, [], 60_000))
          end
        end
        """)

        with_hermod("CFLAGS=-DNUMBER=1 MIX_ENV=test mix compile")
        with_hermod("CFLAGS=-DNUMBER=2 MIX_ENV=prod mix release --path moved")
        assert value(otp_app: app) == 11
        sh("rm -r priv _build")
        assert sh("moved/bin/shop eval 'Shop.show()'") =~ "{:ok, 12}"
      end
    )
  end

  test "in an umbrella, recompile() and a code reloader replace the workers" do
    with_project(fn _ ->
      write("mix.exs", mix_file(:all, apps_path: "apps"))
      config = [app: :shop, build_path: "../../_build", compilers: [:hermod] ++ Mix.compilers()]
      write("apps/shop/mix.exs", mix_file(:shop, config))
      write("apps/shop/c_src/native.c", native(~s(#include "number.h"), "NUMBER"))
      write("apps/shop/c_src/number.h", "#define NUMBER 1")

      write("session.exs", """
      {:ok, _} = Application.ensure_all_started(:iex)
      {:ok, _} = Hermod.start_link(name: N, otp_app: :shop, start_timeout: 60_000)
      File.write!("apps/shop/c_src/number.h", "#define NUMBER 2")
      IEx.Helpers.recompile()
      {:ok, 2} = Hermod.call(N, :value, [], 60_000)

      # As Phoenix does it
      File.write!("apps/shop/c_src/number.h", "#define NUMBER 3")
      for dep <- Mix.Dep.cached(), do: Mix.Dep.in_dependency(dep, fn _ -> Mix.Task.rerun("compile.hermod", []) end)
      {:ok, 3} = Hermod.call(N, :value, [], 60_000)
      """)

      with_hermod("mix run session.exs")
    end)
  end

  test "--verbose shows the commands, and compile_commands.json has them unless it is another tool's" do
    with_project([hermod: [cflags: ~S(-DTEXT='"a b"')]], fn _ ->
      write("c_src/native.c", native("sizeof TEXT"))
      assert {:ok, []} = compile(["--verbose"])
      {:messages, messages} = Process.info(self(), :messages)
      lines = for {:mix_shell, :info, [line]} <- messages, do: line
      assert Enum.any?(lines, &(&1 =~ ~S('-DTEXT="a b"' -c c_src/native.c)))
      assert Enum.any?(lines, &(&1 =~ " -shared "))

      replay =
        "import json, subprocess; [e] = json.load(open('compile_commands.json')); subprocess.run(e['arguments'], cwd=e['directory'], check=True)"

      assert {_, 0} = System.cmd("python3", ["-c", replay])

      write("compile_commands.json", "[]")
      compile(["--force"])
      assert File.read!("compile_commands.json") == "[]"
    end)
  end

  test "flags are split as a shell splits them" do
    assert Flags.split(" -a\t-b\r\n'c d'\\\n \"e\\\"f\" g\\ h\n") == ["-a", "-b", "c d", "e\"f", "g h"]
    assert Flags.split(["-I", "a b", "-lm -lz\n"]) == ["-I", "a b", "-lm", "-lz"]
    assert_raise Mix.Error, ~r/quote is not closed/, fn -> Flags.split("-D'a") end
  end
end
