defmodule Hermod.Compiler.Unpatched do
  @moduledoc false
  # Reports listed modules whose files have lost their patch, as after `mix deps.compile`.
  # Hermod's mix.exs calls this module, and may find the build of an earlier version.

  @type t :: [{app :: atom(), module()}]

  @doc "Returns all such modules of the build directory."
  @spec all() :: t()
  def all do
    for {module, folder, :original} <- :hermod_nif_build.recorded(Mix.Project.build_path()),
        do: {String.to_atom(Path.basename(folder)), module}
  end

  @doc "Fails the Mix task unless the list is empty."
  @spec refuse(t()) :: :ok
  def refuse([]), do: :ok
  def refuse(modules), do: Mix.raise(text(modules, "the release would run it in the VM"))

  @doc "Prints a warning unless the list is empty."
  @spec warn(t()) :: :ok
  def warn([]), do: :ok

  def warn(modules),
    do: IO.puts(:stderr, "warning: " <> text(modules, "it runs in the VM unless :hermod starts first"))

  defp text(modules, effect) do
    lines =
      for {_, module} <- modules,
          do: "hermod: #{inspect(module)} is listed in nifs:, but was compiled without Hermod, so #{effect}\n"

    "#{lines}Run mix compile after mix deps.compile. If that does not help, delete _build"
  end
end
