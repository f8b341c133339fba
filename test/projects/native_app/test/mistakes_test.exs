defmodule MyApp.MistakesTest do
  # Checks what a user learns of ordinary mistakes in typed functions. Runs in the VM of build_test.exs.
  use ExUnit.Case
  import ExUnit.CaptureIO
  import MyApp.Project

  @moduletag :build
  @moduletag timeout: 300_000

  setup do
    Mix.shell(Mix.Shell.Quiet)
  end

  test "Mix and native.mk name a wrong type at its line" do
    with_project(fn _ ->
      write("c_src/a.c", "#include <hermod/native.h>\nHM_DEF(int, f, (char *, name)) { return *name; }\n")
      assert {:error, [%{position: {2, _}, message: "Hermod has no type named char"}]} = compile()

      sh("mkdir -p hermod/priv; cp '#{Application.app_dir(:hermod, "priv/native.mk")}' hermod/priv")
      for folder <- ~w(ebin include), do: File.ln_s!(Application.app_dir(:hermod, folder), "hermod/#{folder}")
      write("c_src/Makefile", "include ../hermod/priv/native.mk\n")
      assert sh("! make -s -C c_src") =~ ~r/^a.c:2:\d+: error: Hermod has no type named char\n(.*\n){5,29}\z/m
    end)
  end

  test "results, items and a callback's arguments are whole structs, and a misspelt member is named" do
    with_project(fn app ->
      write("c_src/scan.c", """
      #include <hermod/native.h>
      HM_STRUCT(match, "Guard.Match", (int, id), (int, severty))
      HM_CALLBACK(visitor, void, (match, match))
      HM_DEF_OK(match, scan) { return (struct match){1, 0}; }
      HM_DEF(term, made) { return HM_MAKE(match, {2, 0}); }
      HM_STREAM(matches) { HM_YIELD(match, {3, 0}); }
      HM_DEF(void, visit, (visitor, visitor)) { visitor_call(visitor, (struct match){4, 0}); }
      """)

      assert {:ok, []} = compile()

      source = """
      defmodule Guard.Match, do: defstruct([:id, severity: :low])
      defmodule Guard.Native, do: use(Hermod, otp_app: #{inspect(app)})
      """

      {[_, {native, _}], warning} = with_io(:stderr, fn -> Code.compile_string(source) end)
      assert warning =~ "the member severty, but %Guard.Match{} has no such field"
      start_supervised!({native, start_timeout: 60_000})
      match = &struct!(Guard.Match, id: &1)
      test = self()

      assert native.scan() == {:ok, match.(1)}
      assert native.made() == match.(2)
      assert Enum.to_list(native.matches()) == [match.(3)]
      assert native.visit(&send(test, {:visited, &1})) == :ok
      assert_received {:visited, visited}
      assert visited == match.(4)
      assert_raise ArgumentError, fn -> native.visit(fn -> :ok end) end
    end)
  end

  test "a leak fails mix test under the sanitizer, and nothing else does" do
    with_project(fn app ->
      write("c_src/scan.c", """
      #include <hermod/native.h>
      #include <stdlib.h>
      static void *volatile last;
      HM_HANDLE(block, void, free)
      HM_DEF(void, forget) { last = malloc(128); last = NULL; }
      HM_DEF(void, remember) { last = malloc(64); }
      HM_DEF(block, open) { return malloc(32); }
      HM_DEF(int, run) { return system("bash -c 'echo a | sort'"); }
      """)

      write("lib/native.ex", "defmodule Native, do: use(Hermod, otp_app: #{inspect(app)})")

      write("test/test_helper.exs", """
      {:ok, _} = Native.start_link(size: 1, start_timeout: 60_000)
      ExUnit.start()
      """)

      write("test/native_test.exs", """
      defmodule NativeTest do
        use ExUnit.Case
        test "leaks", do: Native.forget()

        test "is correct" do
          :persistent_term.put(:open, Native.open())
          assert {:ok, 0} == {Native.remember(), Native.run()}
          start_supervised!({Native, name: Boxed, size: 1, sandbox: [optional: true], start_timeout: 60_000})
          Native.remember(name: Boxed)
        end
      end
      """)

      mix =
        "env -u MIX_DEPS_PATH ERL_FLAGS='-pa #{Application.app_dir(:hermod, "ebin")}' HERMOD_SANITIZE=address mix"

      correct = sh("#{mix} test test/native_test.exs:5")
      assert correct =~ ~r/0 failures|1 passed/
      refute correct =~ "Sanitizer"
      assert sh("! #{mix} test test/native_test.exs:3") =~ ~r/has leaked memory.*128 byte.*c_src\/scan.c:5/s
    end)
  end
end
