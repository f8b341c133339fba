defmodule Hermod.Compiler.LinkFlags do
  @moduledoc false
  # Builds the linker's flags for the target system, and finds the files that flags name.

  alias Hermod.Compiler.{Flags, Sanitizer}

  @doc "Returns Hermod's own flags, `LDFLAGS`, and the given flags."
  @spec all([String.t()]) :: [String.t()]
  def all(given) do
    given = Enum.flat_map(Flags.variable("LDFLAGS") ++ given, &relocatable/1)
    Sanitizer.flags() ++ binding_flags() ++ search_flags(given) ++ given
  end

  @doc "Returns the flags that link a private copy of the C++ runtime into the library. A Mac always uses the system's."
  @spec static_runtime(boolean(), [String.t()]) :: [String.t()]
  def static_runtime(cxx?, flags) do
    if cxx? and not mac?() and "-lstdc++" not in flags,
      do: ["-static-libstdc++", "-static-libgcc", "-Wl,--exclude-libs,libstdc++.a"],
      else: []
  end

  @doc """
  Returns the files that the flags name, and the paths that `-l` tries in the folders of `-L`. A library that
  appears at such a path also changes the link.
  """
  @spec possible_inputs([String.t()]) :: [Path.t()]
  def possible_inputs(flags) do
    words =
      Enum.flat_map(flags, &if(String.starts_with?(&1, "-Wl,"), do: String.split(&1, [",", "="]), else: [&1]))

    named = words |> Enum.map(&String.replace(&1, ~r/^(@|-T)/, "")) |> Enum.filter(&File.regular?/1)

    named ++
      for folder <- values(words, "-L"),
          library <- values(words, "-l"),
          name <- file_names(library),
          do: Path.join(folder, name)
  end

  defp file_names(":" <> name), do: [name]
  defp file_names(library), do: for(extension <- ~w(so dylib a), do: "lib#{library}.#{extension}")

  # Returns the values of a flag, in both forms: "-Lfolder" and "-L", "folder"
  defp values([flag, value | rest], flag), do: [value | values(rest, flag)]
  defp values([], _), do: []

  defp values([word | rest], flag),
    do:
      if(String.starts_with?(word, flag),
        do: [String.replace_prefix(word, flag, "") | values(rest, flag)],
        else: values(rest, flag)
      )

  # Without -Bsymbolic, a function of the worker or the C library would replace the application's function of the same name. A Mac
  # prefers the application's function by default, but has to be told that Hermod's functions come from the worker.
  defp binding_flags, do: if(mac?(), do: ["-undefined", "dynamic_lookup"], else: ["-Wl,-Bsymbolic"])

  # Lets the loader find shared libraries in priv/, also in a release. With --disable-new-dtags, it also finds their own dependencies there.
  defp search_flags(given) do
    folders = for folder <- values(given, "-L"), inside = in_priv(folder), do: inside

    paths =
      for folder <- Enum.uniq(["priv" | folders]),
          flag <- ["-Xlinker", "-rpath", "-Xlinker", "#{origin()}/../#{folder}"],
          do: flag

    if folders == [] or mac?(), do: paths, else: ["-Wl,--disable-new-dtags" | paths]
  end

  # The linker would record a library's path as it is given, which works only from the project's folder. $ORIGIN in a flag means priv/.
  defp relocatable(flag) do
    if not mac?() and flag =~ ~r/^[^-].*\.so(\.\d+)*$/ and in_priv(flag),
      do: ["-L" <> Path.dirname(flag), "-l:" <> Path.basename(flag)],
      else: [String.replace(flag, ["$ORIGIN", "${ORIGIN}", "@loader_path"], &(&1 <> "/../priv"))]
  end

  defp in_priv(path) do
    relative =
      path |> Path.expand() |> Path.relative_to(Mix.Project.app_path()) |> Path.relative_to(File.cwd!())

    if match?(["priv" | _], Path.split(relative)), do: relative
  end

  defp origin, do: if(mac?(), do: "@loader_path", else: "$ORIGIN")

  defp mac? do
    case System.get_env("TARGET_OS", "") do
      "" -> :os.type() == {:unix, :darwin}
      system -> String.starts_with?(system, ["darwin", "macos"])
    end
  end
end
