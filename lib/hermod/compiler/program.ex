defmodule Hermod.Compiler.Program do
  @moduledoc false
  # Decides whether the current project needs priv/hermod, if that has not been built. See `:hermod_program`.

  alias Hermod.Compiler.Options

  @doc "Builds the program now for C sources, or after the last compiler for a module that starts a child."
  @spec provide(Options.t()) :: :ok
  def provide(options) do
    cond do
      not :hermod_program.is_pending() -> :ok
      options.nifs == [] or Options.libraries(options) != [] -> build()
      true -> Mix.Task.Compiler.after_compiler(last_compiler(), &build_for_child/1)
    end
  end

  defp last_compiler, do: List.last(Mix.Project.config()[:compilers] || Mix.compilers())

  defp build_for_child({:error, _} = failure), do: failure

  defp build_for_child(result) do
    folders = Enum.map([Mix.Project.compile_path() | dependents()], &to_charlist/1)
    if Enum.any?(folders, &:hermod_program.starts_child/1) or child_in_config?(), do: build()
    result
  end

  defp dependents do
    for app <- Mix.Project.deps_apps() -- [:hermod],
        ebin = Path.join(Mix.Project.build_path(), "lib/#{app}/ebin"),
        {:ok, text} <- [File.read(Path.join(ebin, "#{app}.app"))],
        text =~ "hermod",
        do: ebin
  end

  defp child_in_config? do
    config = Mix.Project.config()

    files =
      for {_, release} when is_list(release) <- config[:releases] || [], do: release[:runtime_config_path]

    :hermod_program.is_child_in_files(Enum.filter([config[:config_path] | files], &is_binary/1))
  end

  defp build do
    with :error <- :hermod_program.build(Mix.Project.deps_paths()[:hermod] || :linked) do
      Mix.raise("hermod: the program that runs C code and children cannot be built")
    end
  end
end
