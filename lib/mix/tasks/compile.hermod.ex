defmodule Mix.Tasks.Compile.Hermod do
  @shortdoc "Compiles the C and C++ files of c_src/"

  @moduledoc """
  Compiles the C and C++ files of `c_src/` into `priv/native.so`, which `use Hermod` loads.

      def project do
        [
          compilers: [:hermod] ++ Mix.compilers(),
          hermod: [cflags: ["-O3"], ldflags: ["-lvips"]],
          ...
        ]
      end

  Errors and warnings of the compiler are diagnostics of Mix, with file and line. Workers that run, as in
  `iex -S mix`, finish their call and start again with the new code; after an error the old code goes on.

  ## Options of `:hermod` in the project

    * `:cflags` - for C and C++, after Hermod's own (`-O2 -g -Wall -Wextra`): a list, or a string as in a shell
    * `:ldflags` - for the linker, libraries above all
    * `:sources` - patterns for the files. `["c_src/**/*.{c,cc,cpp,cxx}"]`

  ## Environment

    * `CC`, `CXX`, `CFLAGS`, `CXXFLAGS`, `LDFLAGS` - as make has them
    * `HERMOD_SANITIZE=address` - compiles with AddressSanitizer, into a file of its own that workers load
      while the variable is set. What it finds is in the log: `HERMOD_SANITIZE=address mix test`
  """
  use Mix.Task.Compiler

  alias Hermod.Compiler
  alias Hermod.Compiler.{Flags, PkgConfig}

  @recursive true
  @options [:cflags, :cxxflags, :ldflags, :pkg_config, :sources]

  @impl true
  def run(arguments) do
    if :hermod_system.is_supported() do
      arguments |> compile() |> strict("--warnings-as-errors" in arguments)
    else
      Mix.shell().info(
        "hermod: there is no program for this system, so C code is not compiled; calls answer {:error, :unsupported}"
      )

      :noop
    end
  end

  defp compile(arguments) do
    config = Mix.Project.config()
    options = read_options(Keyword.get(config, :hermod, []))
    output = Compiler.output()
    packages = PkgConfig.flags(options[:pkg_config])

    build = %Compiler{
      sources: Enum.flat_map(options[:sources], &Path.wildcard/1) |> Enum.uniq() |> Enum.sort(),
      cflags: options[:cflags],
      cxxflags: options[:cxxflags],
      packages: packages.cflags,
      ldflags: options[:ldflags] ++ packages.ldflags,
      include: Path.join(Mix.Project.deps_paths()[:hermod] || File.cwd!(), "include"),
      output: output,
      directory: Path.join(Mix.Project.manifest_path(config), "hermod"),
      force: "--force" in arguments
    }

    with {:ok, diagnostics} <- Compiler.run(build) do
      # Mix has linked priv into _build before there was one
      Mix.Project.build_structure()
      reload(Path.join(Mix.Project.app_path(config), output))
      {:ok, diagnostics}
    end
  end

  defp strict({status, [_ | _] = diagnostics}, true) when status in [:ok, :noop], do: {:error, diagnostics}
  defp strict(result, _), do: result

  # In a shell or a test of this VM, workers may run that have loaded the file.
  defp reload(file) do
    if Code.ensure_loaded?(:hermod_pool), do: :hermod.reload(file)
  end

  defp read_options(given) do
    case Keyword.keys(given) -- @options do
      [] ->
        :ok

      [unknown | _] ->
        Mix.raise("hermod: in mix.exs: unknown option #{inspect(unknown)}; there are #{inspect(@options)}")
    end

    [
      cflags: flags(given[:cflags]),
      cxxflags: flags(given[:cxxflags]),
      ldflags: flags(given[:ldflags]),
      pkg_config: List.wrap(given[:pkg_config]),
      sources: List.wrap(given[:sources] || "c_src/**/*.{c,cc,cpp,cxx}")
    ]
  end

  defp flags(given), do: Flags.split(given)

  @impl true
  def manifests, do: [Compiler.manifest(Path.join(Mix.Project.manifest_path(), "hermod"))]

  @impl true
  def clean do
    File.rm_rf!(Path.join(Mix.Project.manifest_path(), "hermod"))
    Enum.each(Path.wildcard("priv/native{,.*}.so"), &File.rm!/1)
  end
end
