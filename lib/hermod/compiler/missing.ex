defmodule Hermod.Compiler.Missing do
  @moduledoc false
  # Reports a list `nifs:` that has no effect, because the compiler :hermod never reads it.
  # scripts/watch-patches.exs calls this module, since no other code of Hermod runs in such a build.

  @typep problem :: {text :: String.t(), has_sandbox :: boolean()}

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

    if task == :release and List.keymember?(problems, true, 1) do
      IO.puts(:stderr, "error: hermod: the release runs a library in the VM, without its sandbox")
      exit({:shutdown, 1})
    end

    :ok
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
    for text <- causes(config, file), entries != [], do: {text, Enum.any?(entries, &sandbox?/1)}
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

  defp sandbox?({_, options}), do: :hermod_nif_fallback.names_sandbox(options)
  defp sandbox?(_), do: false
end
