defmodule Hermod.Compiler.Unmoved do
  @moduledoc false
  # Warns of listed modules that run in the VM, or will after an edit, because a tool bypasses the compiler :hermod.

  @doc "Logs a warning for each such module in the build directory."
  @spec warn() :: :ok
  def warn do
    for {module, folder, state} <- :hermod_nif_build.recorded(Mix.Project.build_path()),
        text <- now(module, state) ++ after_edit(String.to_atom(Path.basename(folder))) do
      :logger.warning("hermod: #{inspect(module)} is listed in nifs:, but #{text}")
    end

    :ok
  end

  defp now(_, :original), do: ["runs in the VM, because it was compiled without Hermod; run mix compile"]

  defp now(module, _) do
    if :code.is_loaded(module) == {:file, :cover_compiled},
      do: ["runs in the VM, because it was compiled again to measure coverage"],
      else: []
  end

  # Mix keeps the hooks of `Hermod.Compiler.Nifs` only for the top project, so not in an umbrella.
  defp after_edit(app) do
    apps = Map.keys(Mix.Project.apps_paths() || %{})

    for owner <- apps,
        {endpoint, config} <- Application.get_all_env(owner),
        Keyword.keyword?(config) and config[:code_reloader] == true,
        app in (config[:reloadable_apps] || apps),
        :hermod not in List.wrap(config[:reloadable_compilers]) do
      "Phoenix's reloader will move it into the VM; add :hermod to reloadable_compilers of #{inspect(endpoint)}"
    end
  end
end
