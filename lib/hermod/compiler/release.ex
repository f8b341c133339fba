defmodule Hermod.Compiler.Release do
  @moduledoc false
  # Inspects the release that this Mix command has assembled. Mix does not tell a dependency where that is.
  # If its place is uncertain, every application that it could hold counts.

  @typep application :: {name :: String.t(), folder :: Path.t()}

  @doc "Returns the modules that these names of `nifs:` stand for, and that the release holds without a sandbox."
  @spec without_sandbox([atom()]) :: [module()]
  def without_sandbox([]), do: []

  def without_sandbox(names) do
    applications = with [] <- assembled(), do: available()

    for name <- names,
        application <- applications,
        file <- files(name, application),
        not sandbox?(file),
        uniq: true do
      file |> Path.basename(".beam") |> String.to_atom()
    end
  end

  @spec files(atom(), application()) :: [Path.t()]
  defp files(name, {app, folder}) do
    if String.to_atom(app) in :hermod_packages.parts(name),
      do: Enum.filter(find(folder, "ebin/*.beam"), &:hermod_nif_patch.loads_nif(File.read!(&1))),
      else: Enum.filter([Path.join(folder, "ebin/#{name}.beam")], &File.exists?/1)
  end

  defp sandbox?(file),
    do: file |> File.read!() |> :hermod_nif_patch.options() |> :hermod_nif_fallback.names_sandbox()

  # A release's folder can also have the applications of earlier versions, so its .rel file decides.
  @spec assembled() :: [application()]
  defp assembled do
    {uptime_ms, _} = :erlang.statistics(:wall_clock)
    started = div(System.os_time(:millisecond) - uptime_ms, 1000)

    for root <- roots(),
        file <- find(root, "releases/*/*.rel"),
        File.stat!(file, time: :posix).mtime >= started,
        {:ok, [{:release, _, _, entries}]} = :file.consult(file),
        [app, version | _] <- Enum.map(entries, &Tuple.to_list/1),
        folder = Path.join(root, "lib/#{app}-#{version}"),
        application <- if(File.dir?(folder), do: [{"#{app}", folder}], else: available(app)),
        do: application
  end

  @spec available(atom()) :: [application()]
  defp available(app \\ :*) do
    for lib <- [Path.join(Mix.Project.build_path(), "lib"), :code.lib_dir()],
        folder <- find(lib, "#{app}{,-*}"),
        do: {folder |> Path.basename() |> String.split("-") |> hd(), folder}
  end

  # Another task, or a function in an alias, can assemble any number of releases anywhere.
  defp roots do
    config = Mix.Project.config()
    steps = List.wrap(config[:aliases][:release])
    arguments = Enum.map(:init.get_plain_arguments(), &to_string/1)

    if "release" in arguments and Enum.all?(steps, &is_binary/1) do
      configured =
        for {_, options} when is_list(options) <- config[:releases] || [], path = options[:path], do: path

      given = path_options(arguments ++ Enum.flat_map(steps, &OptionParser.split/1))
      Enum.map(given ++ configured, &Path.expand/1) ++ find(Mix.Project.build_path(), "rel/*")
    else
      []
    end
  end

  defp path_options(["--path", path | rest]), do: [path | path_options(rest)]
  defp path_options(["--path=" <> path | rest]), do: [path | path_options(rest)]
  defp path_options([_ | rest]), do: path_options(rest)
  defp path_options([]), do: []

  defp find(folder, pattern) do
    for name <- :filelib.wildcard(to_charlist(pattern), to_charlist(folder)), do: Path.join(folder, name)
  end
end
