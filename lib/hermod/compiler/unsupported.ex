defmodule Hermod.Compiler.Unsupported do
  @moduledoc false
  # What `nifs:` means on a system for which Hermod has no programs.

  alias Hermod.Compiler.Nifs
  alias Mix.Task.Compiler.Diagnostic

  @doc "Raises if a library needs a sandbox. Otherwise warns that the libraries run inside the VM."
  @spec check([Nifs.entry()]) :: [Diagnostic.t()]
  def check([]), do: []

  def check(entries) do
    project = Nifs.project()
    names = :hermod_nif_fallback.names(entries, project)
    configured? = Enum.any?(names, &required?(Application.get_env(project.app, &1)))
    files = Enum.filter(runtime_files(), &asks?(Code.string_to_quoted!(File.read!(&1)), names))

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

  defp runtime_files do
    config = Mix.Project.config()
    default = Path.join(Path.dirname(config[:config_path] || "config/config.exs"), "runtime.exs")

    others =
      for {_, release} when is_list(release) <- config[:releases] || [], do: release[:runtime_config_path]

    Enum.filter([default | others], &(is_binary(&1) and File.regular?(&1)))
  end

  # Such a file can't be run during a build. Each `sandbox:` in it counts, unless it plainly belongs to another key.
  defp asks?({:config, _, [_app, key, options]}, names), do: may_name?(key, names) and asks?(options, names)

  defp asks?({:config, _, [_app, pairs]}, names) when is_list(pairs),
    do: Enum.any?(for {key, options} <- pairs, do: may_name?(key, names) and asks?(options, names))

  defp asks?({:sandbox, value}, _), do: required?(sandbox: value)
  defp asks?(code, names) when is_tuple(code), do: asks?(Tuple.to_list(code), names)
  defp asks?(code, names) when is_list(code), do: Enum.any?(code, &asks?(&1, names))
  defp asks?(_, _), do: false

  defp may_name?({:__aliases__, _, parts}, names),
    do: Enum.any?(names, &String.ends_with?("#{&1}", "." <> Enum.join(parts, ".")))

  defp may_name?(key, names), do: not is_atom(key) or key in names

  defp required?(options), do: :hermod_nif_fallback.requires_sandbox(options)
end
