defmodule Hermod.Compiler do
  @moduledoc false
  # C and C++ files to one shared object: what `Mix.Tasks.Compile.Hermod` does, without Mix's configuration.
  #
  # Each file has its object, so a change compiles what depends on it, on all cores. The manifest keeps the diagnostics of files that are not compiled
  # again, and which shared object was made of them: priv/ is shared by all environments of a project, and another one's may lie there.

  alias Hermod.Compiler.Flags
  alias Mix.Task.Compiler.Diagnostic

  @manifest_version 1

  @enforce_keys [:sources, :cflags, :cxxflags, :ldflags, :packages, :include, :output, :directory, :force]
  defstruct @enforce_keys

  @type t :: %__MODULE__{
          sources: [Path.t()],
          cflags: [String.t()],
          cxxflags: [String.t()],
          ldflags: [String.t()],
          packages: [String.t()],
          include: Path.t(),
          output: Path.t(),
          directory: Path.t(),
          force: boolean()
        }

  @doc "The file that programs load: another one for each sanitizer, so that neither takes the other's place."
  @spec output() :: Path.t()
  def output do
    case sanitizer() do
      nil -> "priv/native.so"
      which -> "priv/native.#{which}.so"
    end
  end

  @spec manifest(Path.t()) :: Path.t()
  def manifest(directory), do: Path.join(directory, "manifest")

  @doc "Compiles what is out of date: `:noop` when nothing is, `:ok` when there is a new shared object."
  @spec run(t()) :: {:ok | :noop | :error, [Diagnostic.t()]}
  def run(%__MODULE__{} = build) do
    preload()
    before = read_manifest(build)
    units = Enum.map(build.sources, &unit(&1, build))
    {stale, _} = Enum.flat_map_reduce(units, %{}, &stale(&1, &2, before, build))
    announce(stale, build)

    results = compile_all(stale)

    objects =
      Enum.into(results, before.objects, fn {unit, _, made_of, diagnostics} ->
        {unit.object, {made_of, diagnostics}}
      end)

    diagnostics = Enum.flat_map(units, &elem(Map.fetch!(objects, &1.object), 1))
    failed = for {unit, status, _, _} <- results, status != 0, do: unit.object

    cond do
      failed != [] ->
        write_manifest(build, %{before | objects: Map.drop(objects, failed)})
        {:error, diagnostics}

      units == [] ->
        {:noop, []}

      stale == [] and before.linked[build.output] == linked(units, build) ->
        {:noop, diagnostics}

      true ->
        link(units, build, %{before | objects: objects}, diagnostics)
    end
  end

  # ---- one file

  defp unit(source, build) do
    cxx? = Path.extname(source) != ".c"
    object = Path.join([build.directory, sanitizer() || "plain", source <> ".o"])

    own =
      ["-fPIC", "-O2", "-g", "-Wall", "-Wextra", "-Wno-missing-field-initializers", "-I", build.include] ++
        if(cxx?, do: ["-std=gnu++17"], else: ["-Werror=implicit-function-declaration"]) ++ sanitizer_flags()

    given =
      if cxx?,
        do: variable("CXXFLAGS") ++ build.cflags ++ build.cxxflags,
        else: variable("CFLAGS") ++ build.cflags

    %{
      source: source,
      object: object,
      dependencies: object <> ".d",
      compiler: if(cxx?, do: cxx(), else: cc()),
      flags: Flags.for_language(own ++ build.packages ++ given, if(cxx?, do: :cxx, else: :c)),
      cxx?: cxx?
    }
  end

  # The unit in a list, when it has to be compiled. By what the files hold and not by their times: those of many file systems and tools are whole
  # seconds, and an editor is faster. digests has the files that were looked at already.
  defp stale(unit, digests, before, build) do
    with false <- build.force,
         {made_of, _} <- before.objects[unit.object],
         true <- File.exists?(unit.object) do
      {now, digests} = made_of(unit, digests)
      {if(now == made_of, do: [], else: [unit]), digests}
    else
      _ -> {[unit], digests}
    end
  end

  defp made_of(unit, digests) do
    files = [unit.source | dependencies(unit)]

    digests =
      Enum.reduce(files, digests, fn file, known -> Map.put_new_lazy(known, file, fn -> digest(file) end) end)

    {{unit.compiler, unit.flags, Map.take(digests, files)}, digests}
  end

  defp digest(file) do
    case File.read(file) do
      {:ok, text} -> :erlang.md5(text)
      {:error, reason} -> reason
    end
  end

  # What -MMD wrote: "FILE.o: FILE.c header.h \" and more lines. A header that is gone makes the object stale.
  defp dependencies(unit) do
    with {:ok, text} <- File.read(unit.dependencies),
         [_, names] <- String.split(text, ": ", parts: 2) do
      names
      |> String.replace("\\\n", " ")
      |> String.replace("\\ ", "\0")
      |> String.split()
      |> Enum.map(&String.replace(&1, "\0", " "))
    else
      _ -> []
    end
  end

  defp compile_all(units) do
    units
    |> Task.async_stream(&compile/1, timeout: :infinity, max_concurrency: System.schedulers_online())
    |> Enum.map(fn {:ok, result} -> result end)
  end

  defp compile(unit) do
    File.mkdir_p!(Path.dirname(unit.object))
    before = digest(unit.source)
    arguments = unit.flags ++ ["-MMD", "-MF", unit.dependencies, "-c", unit.source, "-o", unit.object]
    {text, status} = command(unit.compiler, arguments)
    {made_of = {_, _, files}, _} = made_of(unit, %{})
    # Saved while the compiler ran: it may have seen either
    made_of = if files[unit.source] == before, do: made_of, else: :unknown
    {unit, status, made_of, diagnostics(text, status, unit.source)}
  end

  # ---- all of them

  defp link(units, build, manifest, diagnostics) do
    File.mkdir_p!(Path.dirname(build.output))
    new = build.output <> ".new"
    cxx? = Enum.any?(units, & &1.cxx?)
    own = ["-shared" | sanitizer_flags()] ++ system_flags(:os.type(), cxx? and build.ldflags == [])
    arguments = own ++ ["-o", new] ++ Enum.map(units, & &1.object) ++ variable("LDFLAGS") ++ build.ldflags
    {text, status} = command(if(cxx?, do: cxx(), else: cc()), arguments)
    {text, status} = if status == 0, do: check_symbols(new), else: {text, status}

    if status == 0 do
      # Renamed and not written over: a program that has the old one mapped goes on
      File.rename!(new, build.output)
      write_manifest(build, put_in(manifest.linked[build.output], linked(units, build)))
      {:ok, diagnostics}
    else
      File.rm(new)
      write_manifest(build, %{manifest | linked: Map.delete(manifest.linked, build.output)})
      {:error, diagnostics ++ diagnostics(text, status, hd(build.sources))}
    end
  end

  # A shared object links without what it calls, and then the application does not start. hm_ and the names of libevent are in the program that loads it.
  @in_program ~r/^(hm_|_?ev|bufferevent_|__(a|ub|t|l)san_)/
  defp check_symbols(file) do
    with path when path != nil <- System.find_executable("ldd"),
         {text, _} =
           System.cmd(path, ["-r", Path.expand(file)], stderr_to_stdout: true, env: [{"LC_ALL", "C"}]),
         missing =
           for(
             [_, name] <- Regex.scan(~r/^undefined symbol: (\w+)/m, text),
             not (name =~ @in_program),
             do: name
           ),
         true <- missing != [] do
      names = missing |> Enum.uniq() |> Enum.join(", ")
      hint = "is a library missing in mix.exs, as in hermod: [ldflags: [\"-lvips\"]]?"
      text = "the C code uses what no file and no library has: #{names}; #{hint}\n"
      IO.write(:stderr, text)
      {text, 1}
    else
      _ -> {"", 0}
    end
  end

  # The names of Hermod are the program's, which a Mac's linker has to be told. There the C++ library is the system's; elsewhere it goes with the
  # code, so that an image without one runs it.
  defp system_flags({:unix, :darwin}, _), do: ["-undefined", "dynamic_lookup"]
  defp system_flags(_, true), do: ["-static-libstdc++", "-static-libgcc"]
  defp system_flags(_, false), do: []

  # What the shared object was made of, and the object itself
  defp linked(units, build) do
    case File.stat(build.output, time: :posix) do
      {:ok, stat} ->
        {Enum.map(units, & &1.object), variable("LDFLAGS") ++ build.ldflags, stat.size, stat.mtime,
         stat.inode}

      {:error, _} ->
        :missing
    end
  end

  defp announce([], _), do: :ok

  defp announce(stale, build) do
    kinds =
      stale |> Enum.map(&if &1.cxx?, do: "C++", else: "C") |> Enum.uniq() |> Enum.sort() |> Enum.join(" and ")

    files = if length(stale) == 1, do: "file", else: "files"
    Mix.shell().info("Compiling #{length(stale)} #{kinds} #{files} (#{build.output})")
  end

  # ---- the compiler

  defp command(program, arguments) do
    [program | more] = OptionParser.split(program)

    case System.find_executable(program) do
      nil ->
        Mix.raise(
          "hermod: there is no #{program} on this machine: install gcc (or clang), or name another compiler with CC and CXX"
        )

      path ->
        {text, status} =
          System.cmd(path, more ++ arguments, stderr_to_stdout: true, env: [{"LC_ALL", "C.UTF-8"}])

        if text != "", do: IO.write(:stderr, text)
        {text, status}
    end
  end

  defp cc, do: System.get_env("CC", "cc")
  defp cxx, do: System.get_env("CXX", "c++")
  defp variable(name), do: Flags.variable(name)

  @message ~r/^(.+?):(\d+):(?:(\d+):)? (?:(?:fatal )?(error|warning): )?(.*)$/

  # An error that names no place, as some of the linker's, is told of the first file.
  defp diagnostics(text, status, source) do
    found =
      for line <- String.split(text, "\n"),
          [_, file, row, column, severity, message] <- [Regex.run(@message, line)],
          severity != "" or String.contains?(message, "undefined reference") do
        position =
          if column == "",
            do: String.to_integer(row),
            else: {String.to_integer(row), String.to_integer(column)}

        diagnostic(file |> String.split(" ") |> List.last() |> Path.expand(), position, severity, message)
      end

    if status != 0 and not Enum.any?(found, &(&1.severity == :error)),
      do: found ++ [diagnostic(Path.expand(source), 0, "error", String.trim(text))],
      else: found
  end

  defp diagnostic(file, position, severity, message) do
    %Diagnostic{
      file: file,
      position: position,
      severity: if(severity == "warning", do: :warning, else: :error),
      message: message,
      compiler_name: "hermod"
    }
  end

  # ---- sanitizers

  defp sanitizer do
    case System.get_env("HERMOD_SANITIZE", "") do
      "" -> nil
      which -> which
    end
  end

  defp sanitizer_flags do
    case sanitizer() do
      nil -> []
      which -> ["-fsanitize=" <> which, "-fno-omit-frame-pointer", "-O1"]
    end
  end

  # The sanitizer's library has to be in the program before all others. It is started by this VM, or by one that this one starts, so the variable
  # reaches it there.
  defp preload do
    if which = sanitizer() do
      library =
        %{
          "address" => "libasan.so",
          "undefined" => "libubsan.so",
          "thread" => "libtsan.so",
          "leak" => "liblsan.so"
        }[which]

      if library == nil,
        do: Mix.raise("hermod: HERMOD_SANITIZE is address, undefined, thread or leak, not #{which}")

      [program | more] = OptionParser.split(cc())
      {path, 0} = System.cmd(program, more ++ ["-print-file-name=" <> library])
      System.put_env("HERMOD_PRELOAD", String.trim(path))
    end
  end

  # ---- the manifest

  defp read_manifest(build) do
    with {:ok, bytes} <- File.read(manifest(build.directory)),
         {@manifest_version, %{objects: _, linked: _} = content} <- decode(bytes) do
      content
    else
      _ -> %{objects: %{}, linked: %{}}
    end
  end

  defp decode(bytes) do
    :erlang.binary_to_term(bytes)
  rescue
    ArgumentError -> nil
  end

  defp write_manifest(build, content) do
    File.mkdir_p!(build.directory)
    File.write!(manifest(build.directory), :erlang.term_to_binary({@manifest_version, content}))
  end
end
