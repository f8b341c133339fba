defmodule MyApp.BuildLibrariesTest do
  # Checks that the running code matches the source files, for each kind of library. Runs in the VM of build_test.exs.
  use ExUnit.Case
  import MyApp.Project

  @moduletag :build
  @moduletag timeout: 300_000

  setup do
    Mix.shell(Mix.Shell.Process)
    on_exit(fn -> Mix.shell(Mix.Shell.Quiet) end)
  end

  defp object(name, code) do
    write("#{name}.c", code)
    sh("cc -fPIC -c -o #{name}.o #{name}.c")
  end

  defp shared(file, code, flags \\ "") do
    write("#{file}.c", code)
    sh("cc -shared -fPIC -o #{file} #{file}.c #{flags}")
  end

  defp put_env(name, value) do
    System.put_env(name, value)
    on_exit(fn -> System.delete_env(name) end)
  end

  test "the application's functions and variables win over those of the C library and the worker" do
    with_project(fn app ->
      write(
        "c_src/own.c",
        "int step(int n) { return n + 1; } int event_add(void) { return 100; } int optind = 1000;"
      )

      write(
        "c_src/native.c",
        native("int step(int), event_add(void); extern int optind;", "step(41) + event_add() + optind")
      )

      assert compiled_value(app) == 1142
    end)
  end

  test "every input of the link counts by its content" do
    with_project(
      [hermod: [ldflags: "-Lfirst -L vendor\n-ltax vendor/script.ld vendor/libthin.a\n"]],
      fn app ->
        archive = fn file, name, number, flags ->
          object("vendor/#{name}", "int #{name}(void) { return #{number}; }")

          sh(
            "mkdir -p first; rm -f #{file}; ar rcs#{flags} #{file} vendor/#{name}.o; touch -t 200101010000 #{file}"
          )
        end

        write("c_src/native.c", native("int tax(void), fee(void), tip(void);", "tax() + fee() + tip()"))
        archive.("vendor/libtax.a", "tax", 1, "")
        archive.("vendor/libfee.a", "fee", 10, "")
        archive.("vendor/libthin.a", "tip", 100, "T")
        write("vendor/script.ld", "INPUT(vendor/libfee.a)")
        assert compiled_value(app) == 111
        assert compile() == {:noop, []}

        archive.("vendor/libtax.a", "tax", 2, "")
        assert compiled_value(app) == 112
        archive.("first/libtax.a", "tax", 3, "")
        assert compiled_value(app) == 113
        archive.("vendor/libfee.a", "fee", 20, "")
        assert compiled_value(app) == 123
        object("vendor/tip", "int tip(void) { return 200; }")
        assert compiled_value(app) == 223
        archive.("vendor/libother.a", "fee", 30, "")
        write("vendor/script.ld", "INPUT(vendor/libother.a)")
        assert compiled_value(app) == 233
      end
    )
  end

  test "a shared library in priv/ is found, and so are its own library and its plugin" do
    with_project([hermod: [ldflags: ["priv/libgeo.so", "-ldl"]]], fn app ->
      shared("priv/libunit.so", "int unit(void) { return 4; }")
      shared("priv/libgeo.so", "int unit(void); int area(void) { return 3 * unit(); }", "-Lpriv -lunit")
      shared("priv/plugin.so", "int area(void); int run(void) { return 2 * area(); }")
      plugin = ~s|((int (*)(void))dlsym(dlopen("#{Path.expand("priv/plugin.so")}", RTLD_NOW), "run"))()|
      write("c_src/native.c", native("#include <dlfcn.h>\nint area(void);", "area() + #{plugin}"))
      assert {:ok, []} = compile()
      assert File.cd!("/", fn -> value(otp_app: app) end) == 36

      shared("last.so", ~s|int hermod_load(void) { return 0; }|)
      assert value(load: [:hermod_options.library(app), "last.so"]) == 36
    end)
  end

  test "of two loaded files, each calls its own function" do
    with_project(fn _ ->
      shared("first.so", "int own(void) { return 1; } int hermod_load(void) { return 0; }")

      shared(
        "second.so",
        native("int own(void) { return 2; }", "own()"),
        "-I'#{Application.app_dir(:hermod, "include")}'"
      )

      assert value(load: ["first.so", "second.so"]) == 2
    end)
  end

  test "a shared library that a worker would not find, or not call, is named" do
    with_project([hermod: [ldflags: ["-Lpriv", "-Lvendor", "-lgeo"]]], fn _ ->
      shared("vendor/libgeo.so", "int step(void) { return 1; } int evaluate(void) { return 2; }")
      write("c_src/native.c", native("int step(void), evaluate(void);", "step() + evaluate()"))
      assert {:error, [%{message: message}]} = compile()
      assert message =~ "would not find the shared library libgeo.so"

      File.rename!("vendor", "priv")
      assert {:ok, [%{severity: :warning, message: "libgeo.so defines step, but" <> _}]} = compile()
    end)
  end

  test "a version that a shared library lacks is named" do
    with_project([hermod: [ldflags: ["-Lpriv", "-lgeo", "-Wl,--allow-shlib-undefined"]]], fn _ ->
      for version <- ["OLD", "NEW"] do
        write("#{version}.map", "RUNTIME_#{version} { global: base; };")
        flags = "-Wl,-soname,libruntime.so,--version-script=#{version}.map"
        shared("#{version}/libruntime.so", "int base(void) { return 1; }", flags)
      end

      geo = "int base(void); int evaluate(void) { return base(); }"
      shared("priv/libgeo.so", geo, "-Wl,--no-as-needed,-rpath,'$ORIGIN' -LNEW -lruntime")
      File.cp!("OLD/libruntime.so", "priv/libruntime.so")
      write("c_src/native.c", native("int evaluate(void);", "evaluate()"))
      assert {:error, [%{message: message}]} = compile()
      assert message =~ "libgeo.so needs the version RUNTIME_NEW of libruntime.so"
    end)
  end

  test "pkg_config: a C++ library that asks for C++11 serves C and C++17, and its exceptions are caught" do
    with_project([hermod: [pkg_config: ["thrower"], cxxflags: ["-DONLY_CXX=2"]]], fn app ->
      put_env("PKG_CONFIG_PATH", File.cwd!())
      write("c_src/plain.c", "#ifndef ONLY_CXX\nint plain(void) { return OF_PACKAGE; }\n#endif\n")

      catches = """
      #include <stdexcept>
      static_assert(__cplusplus >= 201703L);
      extern "C" int plain(void);
      void thrower();
      static int caught() { try { thrower(); } catch (const std::range_error &) { return std::uncaught_exceptions() ? 0 : ONLY_CXX; } return 0; }
      """

      write("c_src/native.cpp", native(catches, "plain() + caught()"))
      assert_raise Mix.Error, ~r/pkg-config cannot find thrower/, &compile/0

      write(
        "thrower.pc",
        "Name: t\nDescription: t\nVersion: 1\nCflags: -std=c++11 -DOF_PACKAGE=40\nLibs: -Lpriv -lthrower\n"
      )

      write("priv/thrower.cpp", ~s|#include <stdexcept>\nvoid thrower() { throw std::range_error("far"); }|)
      sh("c++ -shared -fPIC -o priv/libthrower.so priv/thrower.cpp")
      assert compiled_value(app) == 42
      assert sh("ldd '#{:hermod_options.library(app)}'") =~ "libstdc++"
    end)
  end

  test "C++ without a shared C++ library needs no C++ runtime on the machine" do
    refute sh("ldd '#{:hermod_options.library(:my_app)}'") =~ "libstdc++"
  end

  test "cmake: static libraries come with their headers, definitions and dependencies, and are rebuilt" do
    with_project([hermod: [cmake: [{"vendor/geo", ["-DSIDE=3"]}]]], fn app ->
      write("c_src/native.c", native("#include <geo.h>", "area() + BONUS"))
      assert_raise Mix.Error, ~r"there is no vendor/geo/CMakeLists.txt", &compile/0

      write("vendor/geo/CMakeLists.txt", """
      cmake_minimum_required(VERSION 3.10)
      project(geo C CXX)
      add_subdirectory(unit)
      add_library(geo geo.c)
      target_include_directories(geo PUBLIC ${CMAKE_SOURCE_DIR}/api)
      target_compile_definitions(geo PUBLIC BONUS=100 PRIVATE SIDE=${SIDE})
      target_link_libraries(geo PRIVATE unit m)
      add_executable(broken broken.c)
      """)

      write("vendor/geo/broken.c", "not C")
      write("vendor/geo/api/geo.h", "int area(void);")

      write(
        "vendor/geo/geo.c",
        "#include <math.h>\nint unit(void); int area(void) { return (int)pow(SIDE, unit()); }"
      )

      write("vendor/geo/unit/CMakeLists.txt", "add_library(unit STATIC unit.cpp)")

      unit =
        &write(
          "vendor/geo/unit/unit.cpp",
          ~s|extern "C" int unit() { static int *n = new int(#{&1}); return *n; }|
        )

      unit.(2)
      assert compiled_value(app) == 109
      assert compile() == {:noop, []}

      unit.(3)
      File.touch!("vendor/geo/unit/unit.cpp", 1_000_000_000)
      assert compiled_value(app) == 127

      unit.("nothing")
      assert {:error, [%{file: file, position: {1, _}} | _]} = compile()
      assert Path.basename(file) == "unit.cpp"

      put_env("CMAKE", "no-cmake")
      assert_raise Mix.Error, ~r/no-cmake was not found/, &compile/0
    end)
  end
end
