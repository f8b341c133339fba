defmodule Hermod.Compiler.Options do
  @moduledoc false
  # Reads `hermod: [...]` from mix.exs. Each option has a key in @defaults and a clause of option/2.

  alias Hermod.Compiler.Flags

  @files "**/*.{c,cc,cpp,cxx}"
  @shared [cflags: [], cxxflags: [], ldflags: [], pkg_config: [], cmake: []]
  @defaults @shared ++ [nifs: [], sources: "c_src/" <> @files, libraries: []]

  @type t :: %{
          cflags: [String.t()],
          cxxflags: [String.t()],
          ldflags: [String.t()],
          pkg_config: [String.t()],
          cmake: [{folder :: Path.t(), arguments :: [String.t()]}],
          nifs: [{module_or_application :: atom(), keyword()}],
          sources: [pattern :: String.t()],
          excluded: [pattern :: String.t()],
          libraries: [{atom(), own_options :: map()}]
        }

  @spec read(keyword()) :: t()
  def read(given) do
    unless is_map(given) or Keyword.keyword?(given) do
      Mix.raise("hermod: in mix.exs: expected a keyword list such as [nifs: [:vix]], got #{inspect(given)}")
    end

    options = read_keys(given, @defaults, "")
    taken = Enum.flat_map(options.libraries, fn {_, own} -> own.sources end)
    Map.put(options, :excluded, if(given[:sources], do: [], else: taken))
  end

  defp read_keys(given, defaults, place) do
    known = Keyword.keys(defaults)

    for {key, _} <- given, key not in known do
      Mix.raise(
        "hermod: in mix.exs: #{place}unknown option #{inspect(key)}; the options are #{inspect(known)}"
      )
    end

    Map.new(defaults, fn {key, default} -> {key, option(key, given[key] || default)} end)
  end

  @doc "Returns the libraries to build, each with all its options. The unnamed one exists only if it has sources."
  @spec libraries(t()) :: [{:hermod_library.library(), t()}]
  def libraries(options) do
    named = for {name, own} <- options.libraries, do: {name, inherit(own, options)}

    for {name, library} <- named, pattern <- library.sources, Path.wildcard(pattern) == [] do
      Mix.raise("hermod: in mix.exs: libraries: #{name}: no file matches #{pattern}")
    end

    if sources(options) == [], do: named, else: [{:undefined, options} | named]
  end

  defp inherit(own, options) do
    Map.merge(%{options | excluded: [], libraries: []}, own, fn
      :sources, _, own -> own
      # A later flag overrides an earlier one, but a linker needs a library before those that it uses
      key, shared, own when key in [:cflags, :cxxflags] -> shared ++ own
      _, shared, own -> own ++ shared
    end)
  end

  @doc "Returns the source files of a library."
  @spec sources(t()) :: [Path.t()]
  def sources(options) do
    excluded = MapSet.new(files(options.excluded), &Path.expand/1)
    Enum.reject(files(options.sources), &(Path.expand(&1) in excluded))
  end

  defp files(patterns), do: patterns |> Enum.flat_map(&Path.wildcard/1) |> Enum.uniq() |> Enum.sort()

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

  defp option(:libraries, value) do
    libraries = Enum.map(List.wrap(value), &library/1)
    names = Keyword.keys(libraries)

    with [name | _] <- names -- Enum.uniq(names),
         do: Mix.raise("hermod: in mix.exs: libraries: #{name} is listed twice")

    libraries
  end

  defp library(name) when is_atom(name), do: library({name, []})

  defp library({name, given}) when is_atom(name) do
    if name == :undefined or not ("#{name}" =~ ~r/\A[a-z][a-z0-9_]*\z/),
      do: refuse(:libraries, name, "a name of small letters, digits and underscores")

    unless Keyword.keyword?(given), do: refuse(:libraries, given, "a keyword list for #{name}")
    if given[:sources] == [], do: refuse(:libraries, [], "sources for #{name}")
    {name, read_keys(given, @shared ++ [sources: "c_src/#{name}/#{@files}"], "libraries: #{name}: ")}
  end

  defp library(other), do: refuse(:libraries, other, "a name, or a name with options")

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
