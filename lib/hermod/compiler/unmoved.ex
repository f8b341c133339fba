defmodule Hermod.Compiler.Unmoved do
  @moduledoc false
  # Warns of listed modules whose edits would bypass the compiler :hermod.

  @doc "Logs a warning for each such module in the build directory."
  @spec warn() :: :ok
  def warn do
    for {module, folder, _} <- :hermod_nif_build.recorded(Mix.Project.build_path()),
        text <- after_edit(String.to_atom(Path.basename(folder))) do
      :logger.warning("hermod: #{inspect(module)} is listed in nifs:, but #{text}")
    end

    :ok
  end

  # Mix keeps the hooks of `Hermod.Compiler.Nifs` only for the top project, so not in an umbrella.
  defp after_edit(app) do
    apps = Map.keys(Mix.Project.apps_paths() || %{})

    for owner <- apps,
        {endpoint, config} <- Application.get_all_env(owner),
        Keyword.keyword?(config) and config[:code_reloader] == true,
        app in (config[:reloadable_apps] || apps),
        :hermod not in List.wrap(config[:reloadable_compilers]) do
      "Phoenix's reloader will load it into the VM; add :hermod to reloadable_compilers of #{inspect(endpoint)}"
    end
  end
end
