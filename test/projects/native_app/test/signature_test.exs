defmodule MyApp.SignatureTest do
  # Tests how signatures are found and read, and what `use Hermod` generates for unusual ones
  use ExUnit.Case
  import ExUnit.CaptureIO

  @moduletag :tmp_dir

  defp bytes(signatures), do: Enum.map_join(signatures, &"junk\x7Fhermod1 #{&1}\0")

  defp error(signatures) do
    assert {:error, message} = :hermod_signature.check(signatures)
    message
  end

  defp names(source, arity), do: :hermod_parameters.find(source, "f", arity)

  # Compiles a module for a file with these signatures. It must not warn.
  defp compile(%{tmp_dir: folder}, signatures, body \\ "") do
    file = Path.join(folder, "native.so")
    if signatures, do: File.write!(file, bytes(signatures))
    module = "MyApp.Generated#{System.unique_integer([:positive])}"
    code = "defmodule #{module} do\n use Hermod, load: #{inspect(file)}\n #{body}\n end"
    assert {[{module, _}], ""} = with_io(:stderr, fn -> Code.compile_string(code) end)
    module
  end

  test "signatures are found once each, and pieces of them are not" do
    assert :hermod_signature.find(bytes(["SETUP()", "", "EXPORT(", "DEF(int, f)", "SETUP()"])) ==
             ["DEF(int, f)", "SETUP()"]

    assert :hermod_signature.find("") == []
  end

  test "types nest, and whitespace is free" do
    assert :hermod_signature.parse("DEF_OK( map(atom,list( _Bool )) ,f,(variant(nil, tuple()), x) )") ==
             {:function,
              %{
                name: :f,
                kind: :ok,
                result: {:map, :atom, {:list, :boolean}},
                parameters: [{"x", {:variant, [nil, {:tuple, []}]}}]
              }}

    assert :hermod_signature.parse(~S|HANDLE(geo::Box<int, Pair<a, b>>, "f(\"a\", b)")|) ==
             {:type, "geo::Box<int,Pair<a,b>>", {:handle, ~S|f("a", b)|}}
  end

  test "signatures that do not fit together are errors" do
    assert error(["DEF(int, f, (int, a))", "STREAM(f, (int, b))"]) =~ "the function f/1 is defined twice"
    assert error(["LIST(t, int)", "LIST(t, atom)"]) =~ "the type t has two meanings"
    assert error(["DEF(list(t), f)"]) =~ "the type t is not defined"
    assert error([~S|HANDLE(pid, "Process")|]) =~ "the type pid is built in"

    for text <- ["DEF(int)", "DEF(int, f))", "DEF(int, f, (int))", "NEW(a, b)", ~S|DEF(", f)|],
        do: assert(error([text]) =~ "cannot be read")

    assert {:ok, %{functions: [_, _]}} =
             :hermod_signature.check(["DEF(int, f)", "DEF(int,f)", "DEF(int, f, (int, a))"])
  end

  test "names of parameters are read from C++" do
    assert names("int f(std::map<int, std::pair<a, b>> m, const char *s = \",)\", int n = g(1, 2)) {}", 3) ==
             ["m", "s", "n"]

    assert names("auto f(bool a = 1 < 2, int b = 1'000 /* , int c */) noexcept -> int {", 2) == ["a", "b"]
    assert names("void f(M a = M<int, int>{}, [[maybe_unused]] int b[2]) {", 2) == ["a", "b"]
    assert names("void f(const Point &, unsigned int, std::string, const T) {", 4) == ["", "", "", ""]
    assert names("int f(int old) {} int f(int a) { return f(b * c); } // int f(int no) {\n", 1) == ["a"]
    assert names("int f(int a) {} int f(int a, int b) {} int f(int later);", 1) == ["a"]

    assert names("#define X \\\n int f(int no) {\nint f(int a);\nauto s = R\"(\nint f(int no) {)\";", 1) == [
             "a"
           ]

    assert names("int f(int a", 1) == [""]
  end

  test "names come from before the export, or else from the types", %{tmp_dir: folder} do
    file = Path.join(folder, "a.cpp")
    File.write!(file, "int f(int a, int, Point p) {}\nHM_EXPORT(f)\nint f(int x, int y, int z) {}")

    labels = fn file ->
      export = ~s|EXPORT("#{file}", 2, int, f, (int), (int), (geo::Point))|
      {:ok, %{functions: [f]}} = :hermod_signature.check([export, ~S|HANDLE(geo::Point, "P")|])
      Enum.map(f.parameters, &elem(&1, 0))
    end

    assert labels.(file) == ["a", "integer", "p"]
    assert labels.(file <> ".missing") == ["integer1", "integer2", "point"]
  end

  test "objects of other systems have the same signatures", %{tmp_dir: folder} do
    include = Path.join(Mix.Project.deps_paths()[:hermod], "include")
    source = Path.join(folder, "a.c")
    File.write!(source, "#include <hermod/define.h>\nHM_DEF(int, f, (int, n)) { return n; }")
    # The C libraries of those systems are not installed here
    File.write!(Path.join(folder, "string.h"), "unsigned long strlen(const char *);")

    for target <- ["aarch64-linux-gnu", "arm64-apple-macos11"] do
      object = Path.join(folder, target)
      flags = ["--target=#{target}", "-ffreestanding", "-O2", "-g", "-I", include, "-I", folder]
      assert {_, 0} = System.cmd("clang", flags ++ ["-c", source, "-o", object], stderr_to_stdout: true)

      assert {:ok, %{functions: [%{name: :f, parameters: [{"n", :integer}]}]}} =
               :hermod_signature.read([object])
    end
  end

  test "a missing file generates nothing, until it is there", context do
    module = compile(context, nil)
    assert module.__info__(:functions) == [__mix_recompile__?: 0, child_spec: 1, start_link: 0, start_link: 1]
    refute module.__mix_recompile__?()
    File.write!(Path.join(context.tmp_dir, "native.so"), bytes(["DEF(int, f)"]))
    assert module.__mix_recompile__?()
  end

  test "an export that only moves needs no compilation", context do
    module = compile(context, [~S|EXPORT("a.cpp", 1, int, f)|])
    File.write!(Path.join(context.tmp_dir, "native.so"), bytes([~S|EXPORT("b.cpp", 9, int, f)|]))
    refute module.__mix_recompile__?()
  end

  test "real functions and the module's own ones win", context do
    signatures = ["DEF(int, f)", "DEF(int, f, (int, n))", "DEF(int, g)", "DEF(int, h)", "DEF(int, m)"]
    module = compile(context, signatures, "def g(_), do: h()\n defp h, do: :own\n defmacro m, do: 1")
    assert Keyword.take(module.__info__(:functions), [:f, :g, :h, :m]) == [f: 0, f: 1, f: 2, g: 0, g: 1]
    assert module.g([]) == :own
    assert assert_raise(Hermod.Error, fn -> module.f(1) end).arity == 1
  end

  test "unusual names and recursive types compile", context do
    words = ~w(def if case fn quote import alias receive super do nil not in send __MODULE__ _ call Big é)
    functions = for word <- words, do: "DEF(#{word}_, #{word}, (int, #{word}))"
    types = for word <- words -- ["nil"], do: "LIST(#{word}, int)"
    handles = for word <- words, do: ~s|HANDLE(#{word}_, "T")|
    tree = ~S|STRUCT(geo::Tree, "", (list(geo::Tree), children), (variant(nil, optional(double)), value))|
    module = compile(context, [tree | functions ++ types ++ handles], "@type geo_tree :: :own")
    for word <- words, do: assert(function_exported?(module, String.to_atom(word), 1))
  end

  test "a name that the module needs is an error", context do
    for signature <- [
          "DEF(int, start_link)",
          "DEF(int, call, (int, a), (int, b))",
          "DEF(int, unquote, (int, a))"
        ] do
      assert_raise CompileError, ~r"a native function cannot be named \w+/\d.*rename it", fn ->
        compile(context, [signature])
      end
    end
  end
end
