defmodule MyApp.BuildTest do
  # Runs in a separate VM (mix test --only build), because it changes the C code of this copy of the application.
  use ExUnit.Case
  import MyApp.Facts
  alias Mix.Task.Compiler.Diagnostic

  @moduletag :build
  @source "c_src/native.c"

  setup do
    Mix.shell(Mix.Shell.Quiet)
    before = File.read!(@source)

    on_exit(fn ->
      File.write!(@source, before)
      compile()
    end)
  end

  # Recompiles through Mix, as iex does.
  defp compile do
    Mix.Task.reenable("compile.hermod")
    ExUnit.CaptureIO.with_io(:stderr, fn -> Mix.Task.run("compile.hermod", []) end)
  end

  defp edit(from, to) do
    text = File.read!(@source)
    assert text =~ from
    File.write!(@source, String.replace(text, from, to))
    1 + (text |> String.split(from) |> hd() |> String.graphemes() |> Enum.count(&(&1 == "\n")))
  end

  test "new code is there after a compilation, and calls that run finish with the old" do
    before = os_pids(MyApp.Text)
    runs = Task.async(fn -> Hermod.call(MyApp.Text, :nap, [700]) end)
    eventually(fn -> Enum.any?(Hermod.info(MyApp.Text).programs, & &1.busy) end)

    edit("a + b", "a + b + 1000")
    assert {{:ok, _}, _} = compile()
    eventually(fn -> Hermod.call(MyApp.Text, :add, [1, 2]) == {:ok, 1003} end)

    assert Task.await(runs) == {:ok, :ok}

    eventually(fn ->
      os_pids(MyApp.Text) |> length() == 2 and os_pids(MyApp.Text) -- before == os_pids(MyApp.Text)
    end)
  end

  test "an error is a diagnostic with its place, and the old code goes on" do
    line = edit("hm_put_int64(call->result, a + b);", "hm_put_int64(call->result, a + nothing);")
    assert {{:error, [_ | _] = diagnostics}, text} = compile()

    assert %Diagnostic{severity: :error, position: {^line, _}, file: file} =
             Enum.find(diagnostics, &(&1.message =~ "nothing"))

    assert file == Path.expand(@source)
    assert text =~ "nothing"
    assert Hermod.call(MyApp.Text, :add, [1, 2]) == {:ok, 3}
  end

  test "a function that no library has is an error when compiling, and not when the application starts" do
    edit(
      "hm_put_int64(call->result, a + b);",
      "extern int64_t of_no_library(int64_t); hm_put_int64(call->result, of_no_library(a) + b);"
    )

    assert {{:error, diagnostics}, _} = compile()
    assert Enum.any?(diagnostics, &(&1.message =~ "of_no_library" and &1.message =~ "ldflags"))
    assert Hermod.call(MyApp.Text, :add, [1, 2]) == {:ok, 3}
  end

  test "a warning stays a diagnostic as long as its file is not compiled again" do
    edit("int64_t a, b;", "int64_t a, b, unused;")
    assert {{:ok, warnings}, _} = compile()
    assert Enum.any?(warnings, &(&1.severity == :warning and &1.message =~ "unused"))
    Mix.Task.reenable("compile.hermod")
    assert {:noop, ^warnings} = Mix.Task.run("compile.hermod", [])
    Mix.Task.reenable("compile.hermod")
    assert {:error, ^warnings} = Mix.Task.run("compile.hermod", ["--warnings-as-errors"])
  end
end
