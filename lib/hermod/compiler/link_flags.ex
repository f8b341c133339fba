defmodule Hermod.Compiler.LinkFlags do
  @moduledoc false
  # The linker's flags for the target system, and the files that flags name.

  alias Hermod.Compiler.{Flags, Sanitizer}

  @doc "Hermod's own flags, `LDFLAGS`, and the given ones."
  @spec all([String.t()]) :: [String.t()]
  def all(given) do
    given = Enum.flat_map(Flags.variable("LDFLAGS") ++ given, &relocatable/1)
    Sanitizer.flags() ++ binding_flags() ++ search_flags(given) ++ given
  end

  @doc "The flags that put a private copy of the C++ runtime into the library. A Mac always uses the system's."
  @spec static_runtime(boolean(), [String.t()]) :: [String.t()]
  def static_runtime(cxx?, flags) do
    if cxx? and not mac?() and "-lstdc++" not in flags,
      do: ["-static-libstdc++", "-static-libgcc", "-Wl,--exclude-libs,libstdc++.a"],
      else: []
  end

  @doc "The files that the flags name, and where `-l` looks in the folders of `-L`: a library that appears there changes the link, too."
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

  # Of both "-Lfolder" and "-L", "folder"
  defp values([flag, value | rest], flag), do: [value | values(rest, flag)]
  defp values([], _), do: []

  defp values([word | rest], flag),
    do:
      if(String.starts_with?(word, flag),
        do: [String.replace_prefix(word, flag, "") | values(rest, flag)],
        else: values(rest, flag)
      )

  # Without -Bsymbolic, a function of the worker or the C library replaces the application's function of the same name. A Mac binds that way by
  # itself, but has to be told that Hermod's functions come from the worker.
  defp binding_flags, do: if(mac?(), do: ["-undefined", "dynamic_lookup"], else: ["-Wl,-Bsymbolic"])

  # The loader finds shared libraries in priv/, also in a release. With the old kind of tag it finds the libraries that those need there, too.
  defp search_flags(given) do
    folders = for folder <- values(given, "-L"), inside = in_priv(folder), do: inside

    paths =
      for folder <- Enum.uniq(["priv" | folders]),
          flag <- ["-Xlinker", "-rpath", "-Xlinker", "#{origin()}/../#{folder}"],
          do: flag

    if folders == [] or mac?(), do: paths, else: ["-Wl,--disable-new-dtags" | paths]
  end

  # The linker would record a library's path as it is given, which holds only in the project's folder. $ORIGIN in a flag means priv/.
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
