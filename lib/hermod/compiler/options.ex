defmodule Hermod.Compiler.Options do
  @moduledoc false
  # Reads `hermod: [...]` from mix.exs. Each option has a key in @defaults and a clause of option/2.

  alias Hermod.Compiler.Flags

  @defaults [
    cflags: [],
    cxxflags: [],
    ldflags: [],
    pkg_config: [],
    cmake: [],
    nifs: [],
    sources: "c_src/**/*.{c,cc,cpp,cxx}"
  ]

  @type t :: %{
          cflags: [String.t()],
          cxxflags: [String.t()],
          ldflags: [String.t()],
          pkg_config: [String.t()],
          cmake: [{folder :: Path.t(), arguments :: [String.t()]}],
          nifs: [{module_or_application :: atom(), keyword()}],
          sources: [pattern :: String.t()]
        }

  @spec read(keyword()) :: t()
  def read(given) do
    known = Keyword.keys(@defaults)

    unless is_map(given) or Keyword.keyword?(given) do
      Mix.raise("hermod: in mix.exs: expected a keyword list such as [nifs: [:vix]], got #{inspect(given)}")
    end

    for {key, _} <- given, key not in known do
      Mix.raise("hermod: in mix.exs: unknown option #{inspect(key)}; the options are #{inspect(known)}")
    end

    Map.new(@defaults, fn {key, default} -> {key, option(key, given[key] || default)} end)
  end

  @doc "Returns the files that `sources:` names."
  @spec sources(t()) :: [Path.t()]
  def sources(options), do: options.sources |> Enum.flat_map(&Path.wildcard/1) |> Enum.uniq() |> Enum.sort()

  defp option(key, text) when key in [:cflags, :cxxflags, :ldflags] and is_binary(text), do: Flags.split(text)
  defp option(key, list) when key in [:cflags, :cxxflags, :ldflags], do: Flags.split(strings(key, list))
  defp option(key, value) when key in [:pkg_config, :sources], do: strings(key, value)
  defp option(:cmake, value), do: Enum.map(List.wrap(value), &cmake_project/1)

  defp option(:nifs, value) do
    case :hermod_nif_build.read(List.wrap(value)) do
      {:ok, entries} ->
        entries

      {:bad_entry, item} ->
        refuse(:nifs, item, "a module, an application, or a pair like {:vix, timeout: 5000}")

      {:bad_options, name, problem} ->
        Mix.raise("hermod: in mix.exs: nifs: #{inspect(name)}: #{problem}")
    end
  end

  defp cmake_project(folder) when is_binary(folder), do: {folder, []}
  defp cmake_project({folder, arguments}) when is_binary(folder), do: {folder, Flags.split(arguments)}
  defp cmake_project(other), do: refuse(:cmake, other, "a folder or {folder, arguments}")

  defp strings(key, value) do
    for item <- List.wrap(value) do
      if is_binary(item) or is_list(item), do: to_string(item), else: refuse(key, item, "a string")
    end
  end

  @spec refuse(atom(), term(), String.t()) :: no_return()
  defp refuse(key, item, expected),
    do: Mix.raise("hermod: in mix.exs: #{key}: expected #{expected}, got #{inspect(item)}")
end
