defmodule Hermod.Compiler.ConfigFiles do
  @moduledoc false
  # Looks for sandboxes in the project's configuration files, which can't be run during a build.

  @doc "Returns the files that a release reads when it boots."
  @spec runtime() :: [Path.t()]
  def runtime do
    releases = Mix.Project.config()[:releases] || []
    others = for {_, release} when is_list(release) <- releases, do: release[:runtime_config_path]
    Enum.filter([Path.join(folder(), "runtime.exs") | others], &(is_binary(&1) and File.regular?(&1)))
  end

  @doc "Returns the files of all environments."
  @spec all() :: [Path.t()]
  def all do
    names = :filelib.wildcard(~c"**/*.exs", to_charlist(folder()))
    files = names |> Enum.map(&Path.join(folder(), &1)) |> Enum.filter(&File.regular?/1)
    Enum.uniq(runtime() ++ files)
  end

  defp folder, do: Path.dirname(Mix.Project.config()[:config_path] || "config/config.exs")

  @doc """
  Returns true if the file has a `sandbox:` for which the function returns true. Each one counts, unless it
  plainly belongs to a key that is not among the names. A file that can't be read or parsed counts too.
  """
  @spec asks?(Path.t(), [atom()], (keyword() -> boolean())) :: boolean()
  def asks?(file, names, counts?) do
    with {:ok, text} <- File.read(file),
         true <- String.contains?(text, "sandbox"),
         {:ok, code} <- if(String.valid?(text), do: Code.string_to_quoted(text), else: {:error, :encoding}) do
      Enum.any?(sandboxes(code, names), &counts?.(sandbox: &1))
    else
      false -> false
      {:error, _} -> true
    end
  end

  defp sandboxes({:config, _, [_app, key, options]}, names),
    do: if(may_name?(key, names), do: sandboxes(options, names), else: [])

  defp sandboxes({:config, meta, [app, pairs]}, names) when is_list(pairs),
    do:
      for({key, options} <- pairs, found <- sandboxes({:config, meta, [app, key, options]}, names), do: found)

  defp sandboxes({:sandbox, value}, _), do: [value]
  defp sandboxes(code, names) when is_tuple(code), do: sandboxes(Tuple.to_list(code), names)
  defp sandboxes(code, names) when is_list(code), do: Enum.flat_map(code, &sandboxes(&1, names))
  defp sandboxes(_, _), do: []

  defp may_name?({:__aliases__, _, parts}, names),
    do: Enum.any?(names, &String.ends_with?("#{&1}", "." <> Enum.join(parts, ".")))

  defp may_name?(key, names), do: not is_atom(key) or key in names
end
