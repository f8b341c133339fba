defmodule MyApp.SeveralLibrariesTest do
  # Tests `libraries:` in mix.exs, and HERMOD_LIBRARIES of native.mk.
  use ExUnit.Case
  import MyApp.Project

  @moduletag :build
  @moduletag timeout: 300_000
  @patient [start_timeout: 60_000, timeout: 60_000]

  # Each library has a set-up, a function value/0, and a function that no other library has
  defp source(name) do
    write("c_src/#{name}/main.c", """
    #include <hermod/native.h>
    int common(void);
    static int base;
    HM_SETUP((int, #{name})) { base = #{name}; }
    HM_DEF(int, value) { return base + common(); }
    HM_DEF(int, only_#{name}) { return 0; }
    """)
  end

  defp sources do
    Enum.each([:pdf, :ocr], &source/1)
    write("c_src/common.c", "int common(void) { return SHARED + OWN; }")
  end

  defp configure(libraries) do
    libraries =
      for {name, own} <- libraries,
          do: {name, sources: ["c_src/#{name}/*.c", "c_src/common.c"], cflags: "-DOWN=#{own}"}

    Mix.ProjectStack.merge_config(hermod: [cflags: "-DSHARED=10", libraries: libraries])
  end

  defp define(app, options) do
    module = Module.concat(__MODULE__, "M#{System.unique_integer([:positive])}")
    Module.create(module, quote(do: use(Hermod, unquote([otp_app: app] ++ options ++ @patient))), __ENV__)
    module
  end

  defp built(folder), do: folder |> File.ls!() |> Enum.filter(&(&1 =~ ~r/\.(so|erl)$/)) |> Enum.sort()
  defp worker(module), do: hd(Hermod.info(module).programs).os_pid

  test "each library has its own sources, flags, set-up and workers" do
    with_project(fn app ->
      sources()
      configure(pdf: 1, ocr: 2)
      assert {:ok, []} = compile()
      assert {:noop, []} = compile()
      assert File.read!("compile_commands.json") =~ ~r"pdf/main.c.*ocr/main.c"s

      pdf = define(app, library: :pdf, setup: [pdf: 100], sandbox: [optional: true])
      ocr = define(app, library: :ocr, setup: [ocr: 200])
      Application.put_env(app, ocr, library: "a setting of the application")
      Enum.each([pdf, ocr], &start_supervised!/1)
      assert {pdf.value(), ocr.value(), pdf.only_pdf()} == {111, 212, 0}
      refute function_exported?(ocr, :only_pdf, 0)
      assert value(load: Application.app_dir(app, "priv/native-pdf.so"), setup: [pdf: 0]) == 11

      assert_raise ArgumentError, ~r/library is missing; .* are ocr, pdf/, fn -> define(app, []) end
      assert_raise ArgumentError, ~r/no library pfd; .* are ocr, pdf/, fn -> define(app, library: :pfd) end
      assert_raise ArgumentError, ~r/must be an atom/, fn -> define(app, library: "pdf") end

      unchanged = worker(pdf)
      configure(pdf: 1, ocr: 3)
      write("c_src/rest.c", native("SHARED"))
      assert compiled_value(app) == 10
      assert {ocr.value(), worker(pdf)} == {213, unchanged}

      File.rm_rf!("c_src/ocr")
      assert_raise Mix.Error, ~r/libraries: ocr: no file matches/, &compile/0
      configure(pdf: 1)
      assert {:ok, []} = compile()
      assert built(Mix.Project.compile_path()) == ["native-pdf.so", "native.so"]
      assert {ocr.__mix_recompile__?(), pdf.__mix_recompile__?()} == {true, false}
    end)
  end

  test "a second HM_SETUP points to libraries" do
    with_project([hermod: [cflags: "-DSHARED=0 -DOWN=0"]], fn _ ->
      sources()
      assert {:error, diagnostics} = compile()
      assert List.last(diagnostics).message =~ ~r/only one HM_SETUP.*libraries:/
    end)
  end

  test "wrong entries are refused" do
    for {libraries, message} <- [
          {["pdf"], ~r/expected a name, or/},
          {[:"../pdf"], ~r/small letters/},
          {[:pdf, :pdf], ~r/pdf is listed twice/},
          {[pdf: ["a.c"]], ~r/a keyword list for pdf/},
          {[pdf: [sources: []]], ~r/expected sources for pdf/},
          {[pdf: [sandbox: true]], ~r/libraries: pdf: unknown option :sandbox/}
        ] do
      assert_raise Mix.Error, message, fn -> Hermod.Compiler.Options.read(libraries: libraries) end
    end
  end

  test "mix hermod.gen writes a library" do
    with_project([hermod: [libraries: [:sums]]], fn app ->
      Mix.Tasks.Hermod.Gen.run(["Sums", "--library"])
      assert {:ok, []} = compile()
      [{module, _}] = Code.compile_file("lib/#{app}/sums.ex")
      start_supervised!({module, @patient})
      assert module.add(1, 2) == 3
    end)
  end

  test "native.mk builds and removes libraries and their modules" do
    with_project(fn app ->
      sources()
      sh("mkdir -p hermod/priv; cp '#{Application.app_dir(:hermod, "priv/native.mk")}' hermod/priv")
      for folder <- ~w(ebin include), do: File.ln_s!(Application.app_dir(:hermod, folder), "hermod/#{folder}")

      write("c_src/Makefile", """
      HERMOD_APP = #{app}
      HERMOD_LIBRARIES = pdf ocr
      CFLAGS = -DSHARED=10
      pdf_SOURCES = pdf/*.c common.c
      pdf_CFLAGS = -DOWN=1
      ocr_SOURCES = ocr/*.c ../c_src/common.c
      ocr_CFLAGS = -DOWN=2
      ocr_MODULE = reader
      include ../hermod/priv/native.mk
      """)

      sh("make -j2 -C c_src")
      Mix.Project.build_structure()

      for {module, setup, value} <- [{:"#{app}_pdf", [pdf: 100], 111}, {:reader, [ocr: 200], 212}] do
        {:ok, ^module} = :c.c(~c"src/#{module}.erl")
        start_supervised!(module.child_spec([setup: setup] ++ @patient))
        assert module.value() == value
      end

      refute sh("make -C c_src HERMOD_LIBRARIES=pdf") =~ ".so.new"
      assert built("priv") ++ built("src") == ["native-pdf.so", "#{app}_pdf.erl"]
      assert sh("! make -C c_src 'pdf_SOURCES=*/*.c common.c'") =~ "only one HM_SETUP"
      assert sh("! make -C c_src 'HERMOD_LIBRARIES=orc pdf'") =~ "the library orc has no sources"
      sh("make -C c_src clean")
      assert built("priv") ++ built("src") == []
    end)
  end

  test "native.mk reads the flags for C++ only after a vendored library is built" do
    with_project(fn _ ->
      sh("mkdir -p hermod/priv; cp '#{Application.app_dir(:hermod, "priv/native.mk")}' hermod/priv")
      write("c_src/vendor/one.c", "int vendored(void) { return 1; }")
      write("c_src/main.cc", ~s|#include <one.h>\nint value() { return vendored(); }|)

      write("c_src/Makefile", """
      CXXFLAGS = $(addprefix -I,$(wildcard vendor/inc*))
      LDFLAGS = $(wildcard vendor/*.o) -Wl,-Map=native.map
      include ../hermod/priv/native.mk
      .objects/compile.flags .objects/link.flags: vendor/one.o
      vendor/one.o:
      \tmkdir vendor/include; echo 'extern "C" int vendored();' >vendor/include/one.h
      \tcc -fPIC -c -o $@ vendor/one.c
      """)

      sh("make -C c_src && make -C c_src")
      assert sh("nm priv/native.so") =~ " T vendored"
      assert File.read!("c_src/native.map") =~ "main.cc.o"
    end)
  end

  test "native.mk works in a Makefile that exports all variables" do
    with_project(fn _ ->
      sh("mkdir -p hermod/priv; cp '#{Application.app_dir(:hermod, "priv/native.mk")}' hermod/priv")
      write("c_src/main.cc", "int value() { return 1; }")
      write("c_src/pdf/pages.c", "int pages(void) { return 1; }")

      write("c_src/Makefile", """
      export
      $(if $(filter 9,$(MAKELEVEL)),$(error make calls itself without end))
      HERMOD_LIBRARIES = pdf
      LDFLAGS = -Wl,-Map=native$(HERMOD_PART).map
      include ../hermod/priv/native.mk
      """)

      refute sh("make -C c_src -n 2>&1; make -C c_src 2>&1 && make -C c_src") =~ "trial.log"
      assert built("priv") == ["native-pdf.so", "native.so"]
      assert File.read!("c_src/native.map") =~ "main.cc.o"
    end)
  end
end
