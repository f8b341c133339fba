defmodule Hermod.Compiler.Loader do
  @moduledoc false
  # Asks the dynamic loader what will happen when a worker loads the library. It finds no problems without glibc's ldd, or when cross-compiling.

  alias Hermod.Compiler.Tool

  # The prefixes of the symbols that the worker (scripts/priv.dynlist) and the sanitizers' runtimes export
  @in_worker ~w(hm_ event_ ev_ evbuffer_ bufferevent_ evutil_ EVUTIL_ evthread_ evconnlistener_ evhttp_ libevent_) ++
               ~w(__asan_ __ubsan_ __tsan_ __lsan_ __sanitizer_)

  @doc """
  Finds missing symbols and libraries at build time. A shared library links without them, but the application would
  then fail to start.
  """
  @spec check(Path.t()) :: [{:error | :warning, String.t()}]
  def check(file) do
    text = Tool.inspect_with("ldd", ["-r", Path.expand(file)])

    undefined =
      text |> scan(~r/^undefined symbol: (\w+)/m) |> Enum.reject(&String.starts_with?(&1, @in_worker))

    missing = scan(text, ~r/^\s*(\S+) => not found/m)

    too_old = Regex.run(~r/: (\/.+): version `([^']+)' not found \(required by (.+)\)/, text)

    cond do
      too_old ->
        [_, library, version, user] = too_old

        [
          error:
            "#{Path.basename(user)} needs the version #{version} of #{Path.basename(library)}, which #{library} lacks: " <>
              "put a newer #{Path.basename(library)} into priv/, or use a build of #{Path.basename(user)} for this system"
        ]

      undefined == [] ->
        shadowed(scan(text, ~r/ => (.+) \(0x/))

      missing == [] ->
        hint = "is a library missing in mix.exs, as in hermod: [ldflags: [\"-lvips\"]]?"

        [
          error:
            "the C code uses symbols that no source file or library defines: #{Enum.join(undefined, ", ")}; #{hint}"
        ]

      true ->
        hint =
          "put it into priv/ and link with -Lpriv, install it, or name its folder with -Wl,-rpath,FOLDER in ldflags"

        [error: "a worker would not find the shared library #{Enum.join(missing, ", ")}: #{hint}"]
    end
  end

  @doc "Returns true if the library loads the system's C++ runtime through another library. `inputs` are the files that it was linked from."
  @spec needs_cxx_runtime?(Path.t(), [Path.t()]) :: boolean()
  def needs_cxx_runtime?(file, inputs) do
    shared = Enum.filter(inputs, &(&1 =~ ~r/\.so(\.\d+)*$/ and File.regular?(&1)))

    Tool.inspect_with("ldd", [Path.expand(file)]) =~ "libstdc++.so" or
      Enum.any?(shared, &(File.read!(&1) =~ "libstdc++.so"))
  end

  # The worker loads the C library before the application's shared libraries, so the C library's functions take precedence. None of Hermod's flags changes that.
  defp shadowed(libraries) do
    own = Enum.reject(libraries, &String.starts_with?(&1, ["/lib", "/usr/lib"]))

    with [_ | _] <- own,
         [libc] <-
           scan(Tool.inspect_with("ldd", [to_string(:hermod_system.program())]), ~r/libc\.so\.6 => (.+) \(0x/) do
      taken = MapSet.new(functions(libc))

      for library <- own -- [libc], names = Enum.filter(functions(library), &(&1 in taken)), names != [] do
        advice = "rename the function, or link the library statically"

        {:warning,
         "#{Path.basename(library)} defines #{Enum.join(names, ", ")}, but a worker calls the C library's instead: #{advice}"}
      end
    else
      _ -> []
    end
  end

  # Versioned symbols, such as step@GLIBC_2.2.5, count only for the C library. A call of another library's versioned function always reaches that function.
  defp functions(library) do
    pattern = if Path.basename(library) == "libc.so.6", do: ~r/ [TWi] (\w+)/, else: ~r/ T ([a-z]\w*)$/m
    scan(Tool.inspect_with("nm", ["-D", "--defined-only", library]), pattern)
  end

  defp scan(text, pattern), do: for([_, found] <- Regex.scan(pattern, text), uniq: true, do: found)
end
