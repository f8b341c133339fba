defmodule Hermod.Compiler.Unpatched do
  @moduledoc false
  # Reports listed modules whose files have lost their patch, as after `mix deps.compile`.
  # scripts/watch-patches.exs calls this module, and may find the build of an earlier version.

  @doc "Takes the action if the build directory has such modules."
  @spec check(Path.t(), :warn | :refuse | :fail_at_exit) :: :ok
  def check(build, action),
    do: report(for({module, _, :original} <- :hermod_nif_build.recorded(build), do: module), action)

  defp report([], _), do: :ok
  defp report(modules, :refuse), do: Mix.raise(text(modules, "the release would run it in the VM"))

  defp report(modules, :warn),
    do: IO.puts(:stderr, "warning: " <> text(modules, "it runs in the VM unless :hermod starts first"))

  defp report(modules, :fail_at_exit) do
    IO.puts(:stderr, "error: " <> text(modules, "the release runs it in the VM"))
    exit({:shutdown, 1})
  end

  defp text(modules, effect) do
    lines =
      for module <- modules,
          do: "hermod: #{inspect(module)} is listed in nifs:, but was compiled without Hermod, so #{effect}\n"

    "#{lines}Run mix compile after mix deps.compile. If that does not help, delete _build"
  end
end
