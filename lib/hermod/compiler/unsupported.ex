defmodule Hermod.Compiler.Unsupported do
  @moduledoc false
  # What `nifs:` means on a system for which Hermod has no programs.

  alias Hermod.Compiler.{ConfigFiles, Nifs}
  alias Mix.Task.Compiler.Diagnostic

  @doc "Raises if a library needs a sandbox. Otherwise warns that the libraries run inside the VM."
  @spec check([Nifs.entry()]) :: [Diagnostic.t()]
  def check([]), do: []

  def check(entries) do
    project = Nifs.project()
    names = :hermod_nif_fallback.names(entries, project)
    required? = &:hermod_nif_fallback.requires_sandbox/1
    configured? = Enum.any?(names, &required?.(Application.get_env(project.app, &1)))
    files = Enum.filter(ConfigFiles.runtime(), &ConfigFiles.asks?(&1, names, required?))

    case :hermod_nif_fallback.judge(entries, if(configured?, do: ["the configuration"], else: files)) do
      {:error, text} -> Mix.raise("hermod: #{text}")
      {:warning, text} -> [warn("hermod: #{text}")]
    end
  end

  defp warn(text) do
    IO.puts(:stderr, "warning: #{text}")
    file = Path.expand("mix.exs")
    %Diagnostic{compiler_name: "hermod", file: file, position: 0, severity: :warning, message: text}
  end
end
