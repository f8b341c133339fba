defmodule Hermod.Compiler.DiagnosticsTest do
  use ExUnit.Case

  defp report(text, status) do
    {found, printed} =
      ExUnit.CaptureIO.with_io(:stderr, fn -> Hermod.Compiler.Diagnostics.report(text, status, "main.c") end)

    {Enum.map(found, &{&1.severity, Path.relative_to_cwd(&1.file), &1.position, &1.message}), printed}
  end

  test "finds warnings and errors, and prints the whole output" do
    text = "a.c:3:7: warning: unused\na.c:1:1: note: here\nb.h:9:2: fatal error: no file\n"
    found = [{:warning, "a.c", {3, 7}, "unused"}, {:error, "b.h", {9, 2}, "no file"}]
    assert report(text, 1) == {found, text}
  end

  test "finds the line of an undefined reference" do
    assert {[{:error, "a.c", 12, _}], _} = report("/usr/bin/ld: a.c:12: undefined reference to `f'\n", 1)
  end

  test "reports a failure without a line for the source file" do
    assert {[{:error, "main.c", 0, "Killed"}], _} = report("Killed\n", 137)
  end

  test "prints source lines that are not UTF-8" do
    assert report(<<"caf", 0xE9>>, 0) == {[], "café"}
  end
end
