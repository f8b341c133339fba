defmodule Hermod.Compiler do
  @moduledoc false
  # Builds one shared library from C and C++ files. This is the part of `Mix.Tasks.Compile.Hermod` that does not read Mix's configuration.
  #
  # The steps are the modules in compiler/. Each step records its inputs in the manifest, and runs again when their content changes.

  alias Hermod.Compiler.{CMake, Database, Inputs, Link, Manifest, Objects, Options, PkgConfig, Sanitizer}
  alias Mix.Task.Compiler.Diagnostic

  @enforce_keys [:options, :include, :output, :directory]
  defstruct @enforce_keys ++ [database: nil, force: false, verbose: false]

  @typedoc "`include` has Hermod's headers, `directory` gets the intermediate files, and `database` is the path of compile_commands.json."
  @type t :: %__MODULE__{
          options: Options.t(),
          include: Path.t(),
          output: Path.t(),
          directory: Path.t(),
          database: Path.t() | nil,
          force: boolean(),
          verbose: boolean()
        }

  @typedoc "What a library of `pkg_config:` or `cmake:` adds to the build. `cxx?` asks for the C++ runtime."
  @type library :: %{cflags: [String.t()], ldflags: [String.t()], cxx?: boolean()}

  @doc "Builds what is out of date. Returns `:ok` when there is a new library, and `:noop` when there was nothing to do."
  @spec run(t()) :: {:ok | :noop | :error, [Diagnostic.t()]}
  def run(%__MODULE__{} = build) do
    Sanitizer.preload()
    packages = PkgConfig.library(build.options.pkg_config, build)

    with {:ok, projects} <- CMake.libraries(build) do
      libraries = projects ++ [packages]
      units = Objects.units(build, libraries)
      if build.database, do: Database.write(build.database, units)

      before = Manifest.read(build.directory, %{files: %{}, objects: %{}, link: nil})
      manifest = %{before | files: Inputs.refresh(before.files)}
      {status, diagnostics, manifest} = compile_and_link(units, libraries, manifest, build)
      if manifest != before, do: Manifest.write(build.directory, manifest)
      {status, diagnostics}
    end
  end

  defp compile_and_link(units, libraries, manifest, build) do
    with {status, warnings, manifest} when status != :error <- Objects.compile(units, manifest, build) do
      {status, diagnostics, manifest} = Link.run(units, libraries, manifest, %{build | force: status == :ok})
      {status, warnings ++ diagnostics, manifest}
    end
  end
end
