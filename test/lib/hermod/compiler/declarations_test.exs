defmodule Hermod.Compiler.DeclarationsTest do
  # Tests hermod_declarations with the output of the real compilers.
  use ExUnit.Case, async: true

  setup do
    folder = Path.join(System.tmp_dir!(), "hermod_#{System.pid()}_#{System.unique_integer([:positive])}")
    File.mkdir_p!(folder)
    on_exit(fn -> File.rm_rf!(folder) end)
    %{folder: folder}
  end

  defp compile(compiler, file, line, folder) do
    header = if Path.extname(file) == ".c", do: "native.h", else: "native.hpp"
    standard = if Path.extname(file) == ".c", do: "-std=gnu11", else: "-std=gnu++17"
    File.write!(Path.join(folder, file), "#include <hermod/#{header}>\n#{line}\n")
    flags = [standard, "-Wall", "-Wextra", "-fsyntax-only", "-I", Path.expand("include"), file]
    {text, _} = System.cmd(compiler, flags, cd: folder, stderr_to_stdout: true, env: [{"LC_ALL", "C.UTF-8"}])
    text
  end

  for compiler <- ~w(gcc clang), System.find_executable(compiler) do
    test "#{compiler}: a mistake gives a few lines, at the user's line", %{folder: folder} do
      for {file, line, problem, valid} <- [
            {"a.c", "HM_DEF(int, f, (char *, name)) { return *name; }", "no type named char$", "uint64"},
            {"a.c", "HM_DEF(long, f) { return 1; }", "no type named long", "uint64"},
            {"a.c", "HM_DEF(int, f, (int a)) { return a; }", "cannot read", "(TYPE, NAME)"},
            {"a.c", "HM_DEF(int, f, int a, int b) { return a + b; }", "cannot read", "(TYPE, NAME)"},
            {"a.c", "HM_DEF(f, (int, a)) { return a; }", "", "(TYPE, NAME)"},
            {"a.c", ~s|HM_STRUCT(point, "", (size_t, x))|, "no type named size_t", "uint64"},
            {"a.c", ~s|HM_STRUCT(color, "", (int, rgb[3]))|, "cannot be an array", "HM_LIST"},
            {"a.c", "HM_DEF(int, f) { return 1; } HM_DEF(int, f) { return 2; }", "f/0 is defined twice", ""},
            {"a.cpp", "struct P {}; int f(P) { return 1; } HM_EXPORT(f)", "The type is P", "std::string"}
          ] do
        text = unquote(compiler) |> compile(file, line, folder) |> :hermod_declarations.shorten()
        lines = String.split(text, "\n", trim: true)
        assert hd(lines) =~ ~r/^#{file}:2:\d+: error: .*#{problem}/, text
        assert length(lines) <= 30 and text =~ valid, text
      end
    end

    test "#{compiler}: an error in a body stays as it is", %{folder: folder} do
      error = compile(unquote(compiler), "a.c", "HM_DEF(int, f) { return nothing; }", folder)
      assert :hermod_declarations.shorten(error) == error
      assert error =~ ~r/error: .*nothing/
    end
  end
end
