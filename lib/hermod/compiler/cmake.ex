defmodule Hermod.Compiler.CMake do
  @moduledoc false
  # Implements the option `cmake:`, which builds the static libraries of CMake projects. probe.cmake makes a project report the flags that its libraries need.

  alias Hermod.Compiler
  alias Hermod.Compiler.{Diagnostics, Flags, Inputs, Manifest, Sanitizer, Tool}

  @external_resource Path.join(__DIR__, "probe.cmake")
  @probe File.read!(Path.join(__DIR__, "probe.cmake"))
  @defaults ~w(-DCMAKE_BUILD_TYPE=RelWithDebInfo -DCMAKE_POSITION_INDEPENDENT_CODE=ON -DBUILD_SHARED_LIBS=OFF -DBUILD_TESTING=OFF --no-warn-unused-cli)
  # CMake reads these variables only when it first configures a folder
  @variables ~w(CC CXX CFLAGS CXXFLAGS LDFLAGS CMAKE_TOOLCHAIN_FILE CMAKE_GENERATOR CMAKE_PREFIX_PATH)

  @spec libraries(Compiler.t()) :: {:ok, [Compiler.library()]} | {:error, [Mix.Task.Compiler.Diagnostic.t()]}
  def libraries(build) do
    Enum.reduce_while(build.options.cmake, {:ok, []}, fn {folder, arguments}, {:ok, libraries} ->
      directory = Path.join([build.directory, "cmake", Base.encode16(:erlang.md5(folder), case: :lower)])

      case make(folder, arguments, directory, build) do
        {_, 0} ->
          {:cont, {:ok, libraries ++ [library(folder, directory)]}}

        {text, status} ->
          {:halt,
           {:error,
            Diagnostics.report(text <> "hermod: cmake could not build #{folder}\n", status, list_file(folder))}}
      end
    end)
  end

  defp list_file(folder), do: Path.join(folder, "CMakeLists.txt")

  # CMake's own build runs every time, since it knows of inputs outside the folder. It only compares file times, so this
  # function also compares the folder's content.
  defp make(folder, arguments, directory, build) do
    File.regular?(list_file(folder)) ||
      Mix.raise("hermod: in mix.exs: cmake: there is no #{list_file(folder)}")

    cmake = Tool.find("CMAKE", "cmake", "install it, since mix.exs has cmake:")

    recipe =
      {cmake, Path.expand(folder), directory, arguments, @probe, Enum.map(@variables, &System.get_env/1)}

    last = Manifest.read(directory, %{recipe: nil, files: %{}, time: 0})
    files = Inputs.read(files(folder), last.files)

    changed =
      for {file, _} <- Map.merge(last.files, files), digest(files, file) != digest(last.files, file), do: file

    from_scratch? = build.force or last.recipe != recipe
    configure? = from_scratch? or changed != []

    if from_scratch?, do: File.rm_rf!(directory)
    if configure?, do: Mix.shell().info("Building #{folder} with CMake")

    clean =
      if not from_scratch? and Enum.any?(changed, &looks_old?(&1, last.time)), do: ["--clean-first"], else: []

    options =
      ["--target", "hermod_probe", "--parallel", "#{System.schedulers_online()}"] ++
        clean ++ if(build.verbose, do: ["--verbose"], else: [])

    with {_, 0} <- if(configure?, do: configure(cmake, folder, arguments, directory, build), else: {"", 0}),
         {_, 0} = result <- run(cmake ++ ["--build", directory | options], build) do
      Manifest.write(directory, %{recipe: recipe, files: files, time: System.os_time(:second)})
      result
    end
  end

  defp files(folder) do
    builds = Path.dirname(Mix.Project.build_path()) <> "/"
    folder |> Path.join("**") |> Path.wildcard() |> Enum.reject(&String.starts_with?(Path.expand(&1), builds))
  end

  defp digest(files, file), do: with({_, digest} <- files[file], do: digest)

  defp looks_old?(file, built),
    do: match?({:ok, %{type: :regular, mtime: time}} when time <= built, File.stat(file, time: :posix))

  defp configure(cmake, folder, arguments, directory, build) do
    probe = Path.join(directory, "hermod/probe.cmake")
    File.mkdir_p!(Path.dirname(probe))
    File.write!(probe, @probe)

    run(
      cmake ++ ["-S", folder, "-B", directory, "-DCMAKE_PROJECT_INCLUDE=" <> probe] ++ @defaults ++ arguments,
      build
    )
  end

  defp run(command, build) do
    env =
      for name <- ~w(CFLAGS CXXFLAGS),
          do: {name, Flags.join(["-fPIC" | Sanitizer.flags()] ++ Flags.variable(name))}

    {text, status} = Tool.run(command, verbose: build.verbose, env: env)
    if build.verbose and status == 0, do: Mix.shell().info(text)
    {text, status}
  end

  defp library(folder, directory) do
    report = fn name ->
      [directory, "hermod", name] |> Path.join() |> File.read!() |> String.split("\n", trim: true)
    end

    # A project that declares no include folders has its headers in one of the two usual places
    includes =
      with [] <- Enum.uniq(report.("includes")) -- ["/usr/include"],
           do: Enum.map(["include", "."], &Path.expand(&1, folder))

    %{
      cflags: Enum.flat_map(includes, &["-isystem", &1]) ++ Enum.map(report.("definitions"), &("-D" <> &1)),
      ldflags:
        Enum.map(
          report.("libraries"),
          &if(File.regular?(Path.expand(&1, directory)), do: Path.expand(&1, directory), else: &1)
        ),
      cxx?: report.("language") == ["CXX"]
    }
  end
end
