defmodule Hermod.Compiler.Missing do
  @moduledoc false
  # Reports a list `nifs:` that has no effect, because the compiler :hermod never reads it.
  # scripts/watch-patches.exs calls this module, since no other code of Hermod runs in such a build.

  @typep problem :: {text :: String.t(), sandboxed :: [atom()]}

  @doc "Logs a warning for the current project."
  @spec warn() :: :ok
  def warn do
    for {text, _} <- problems("mix.exs") do
      :persistent_term.put({__MODULE__, text}, :logged)
      :logger.warning("hermod: #{text}")
    end

    :ok
  end

  @doc "Checks the project and its umbrella's applications. A release fails if it would lack a listed sandbox."
  @spec check_at_exit(:compile | :release) :: :ok
  def check_at_exit(task) do
    problems = if Process.whereis(Mix.ProjectStack), do: all_problems(), else: []

    for {text, _} <- problems,
        :persistent_term.get({__MODULE__, text}, nil) != :logged,
        do: IO.puts(:stderr, "warning: hermod: #{text}")

    if task == :release, do: check_release(Enum.flat_map(problems, &elem(&1, 1))), else: :ok
  end

  defp check_release(names) do
    case Hermod.Compiler.Release.without_sandbox(names) do
      [] ->
        :ok

      modules ->
        IO.puts(:stderr, "error: hermod: the release runs a library in the VM, without its sandbox")

        IO.puts(
          :stderr,
          "No list that has an effect names a sandbox for #{Enum.map_join(modules, ", ", &inspect/1)}"
        )

        exit({:shutdown, 1})
    end
  end

  # A script may have left the umbrella's folder.
  defp all_problems do
    problems("mix.exs") ++
      for {app, path} <- Mix.Project.apps_paths() || %{},
          File.dir?(path),
          problem <- Mix.Project.in_project(app, path, fn _ -> problems(Path.join(path, "mix.exs")) end),
          do: problem
  end

  @spec problems(Path.t()) :: [problem()]
  defp problems(file) do
    config = Mix.Project.config()
    entries = if Keyword.keyword?(config[:hermod]), do: List.wrap(config[:hermod][:nifs]), else: []
    sandboxed = for {name, options} <- entries, :hermod_nif_fallback.names_sandbox(options), do: name
    for text <- causes(config, file), entries != [], do: {text, sandboxed}
  end

  defp causes(config, file) do
    cond do
      Mix.Project.umbrella?(config) ->
        [
          "nifs: has no effect in the root of an umbrella; " <>
            "move it to the mix.exs of an application that depends on the package"
        ]

      :hermod in List.wrap(config[:compilers]) ->
        []

      true ->
        ["nifs: has no effect, because #{file} lacks compilers: [:hermod] ++ Mix.compilers()"]
    end
  end
end
