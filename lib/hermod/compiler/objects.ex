defmodule Hermod.Compiler.Objects do
  @moduledoc false
  # Compiles each source file into its object, on all cores. The manifest keeps the warnings of files that are not compiled again.

  alias Hermod.Compiler
  alias Hermod.Compiler.{Diagnostics, Flags, Inputs, Options, Sanitizer, Tool}

  @type unit :: %{source: Path.t(), object: Path.t(), language: :c | :cxx, command: [String.t()]}

  @common ~w(-fPIC -O2 -g -Wall -Wextra -Wno-missing-field-initializers)
  @search_variables ~w(CPATH C_INCLUDE_PATH CPLUS_INCLUDE_PATH)

  @doc "Returns a unit for each source file, with the command that compiles it."
  @spec units(Compiler.t(), [Compiler.library()]) :: [unit()]
  def units(build, libraries) do
    shared = @common ++ ["-I", build.include] ++ Sanitizer.flags()
    of_libraries = Enum.flat_map(libraries, & &1.cflags)

    for source <- Options.sources(build.options) do
      language = if Path.extname(source) == ".c", do: :c, else: :cxx
      object = Path.join(build.directory, String.replace(source, "../", "__/") <> ".o")
      {own, given} = flags(language, build.options)
      flags = Flags.for_language(shared ++ own ++ of_libraries ++ given, language)

      %{
        source: source,
        object: object,
        language: language,
        command: Tool.compiler(language) ++ flags ++ ["-c", source, "-o", object]
      }
    end
  end

  defp flags(:c, options),
    do: {["-Werror=implicit-function-declaration"], Flags.variable("CFLAGS") ++ options.cflags}

  defp flags(:cxx, options),
    do: {["-std=gnu++17"], Flags.variable("CXXFLAGS") ++ options.cflags ++ options.cxxflags}

  @spec compile([unit()], map(), Compiler.t()) ::
          {:ok | :noop | :error, [Mix.Task.Compiler.Diagnostic.t()], map()}
  def compile(units, manifest, build) do
    stale = Enum.filter(units, &(build.force or stale?(&1, manifest)))
    announce(stale, build)
    known = Map.merge(manifest.files, Inputs.read(Enum.map(stale, & &1.source), manifest.files))

    manifest =
      stale
      |> Task.async_stream(&compile_one(&1, known, build), timeout: :infinity)
      |> Enum.reduce(manifest, fn {:ok, {object, record, files}}, manifest ->
        %{
          manifest
          | objects: Map.put(manifest.objects, object, record),
            files: Map.merge(manifest.files, files)
        }
      end)

    records = Enum.map(units, &Map.fetch!(manifest.objects, &1.object))

    status =
      cond do
        Enum.any?(records, & &1.failed?) -> :error
        stale == [] -> :noop
        true -> :ok
      end

    {status, Enum.flat_map(records, & &1.diagnostics), manifest}
  end

  defp stale?(unit, manifest) do
    record = manifest.objects[unit.object]

    record == nil or record.failed? or record.recipe != recipe(unit) or
      not Inputs.same?(record.digests, manifest.files)
  end

  defp recipe(unit), do: {unit.command, Enum.map(@search_variables, &System.get_env/1)}

  defp compile_one(unit, known, build) do
    File.mkdir_p!(Path.dirname(unit.object))
    list = unit.object <> ".d"
    {text, status} = Tool.run(unit.command ++ ["-MD", "-MF", list], verbose: build.verbose)
    inputs = [unit.source | headers(list)] ++ for("@" <> file <- unit.command, do: file)
    files = Inputs.read([unit.object | inputs], known)

    # Keep the digests from before the compiler ran, so a file that was saved in the meantime is compiled again
    digests = Inputs.digests(Map.merge(files, Map.take(known, inputs)))
    diagnostics = Diagnostics.report(:hermod_declarations.shorten(text), status, unit.source)

    {unit.object, %{recipe: recipe(unit), digests: digests, failed?: status != 0, diagnostics: diagnostics},
     files}
  end

  # Parses the output of -MD, which is in make's syntax: "FILE.o: FILE.c header.h \" and more lines
  defp headers(list) do
    with {:ok, text} <- File.read(list), [_, names] <- String.split(text, ": ", parts: 2) do
      for [name] <- Regex.scan(~r/(?:\\ |[^ \t\n])+/, String.replace(names, "\\\n", " ")),
          do: String.replace(name, ["\\ ", "\\#", "$$"], &String.last/1)
    else
      _ -> []
    end
  end

  defp announce([], _), do: :ok

  defp announce(stale, build) do
    kinds =
      stale
      |> Enum.map(&if(&1.language == :c, do: "C", else: "C++"))
      |> Enum.uniq()
      |> Enum.sort()
      |> Enum.join(" and ")

    files = if length(stale) == 1, do: "file", else: "files"
    Mix.shell().info("Compiling #{length(stale)} #{kinds} #{files} (#{Path.basename(build.output)})")
  end
end
