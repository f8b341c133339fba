defmodule Project do
  @moduledoc false
  # The Mix project in which how-to and reference pages are played. Its dependencies are compiled only once.
  #
  # It has the mix.exs of the guide, and the files of the pages. A block that begins with
  # `# in project/0 of mix.exs` adds its keys. Each module with `use Hermod` is a child. Pages without their own
  # MyApp.Native get the guide's, with its C code. The tests download nothing, so `image` and `vix` come from mocks/.

  @guide ~w(docs/guide/where-code-runs.md docs/guide/workers.md)

  @spec folder() :: Path.t()
  def folder, do: Path.expand("my_app")

  @doc "Replaces the project's files with those of these blocks"
  @spec create(Path.t(), [Page.block()]) :: :ok
  def create(tree, blocks) do
    clear()
    guide = @guide |> Enum.flat_map(&(tree |> Path.join(&1) |> File.read!() |> Page.blocks())) |> files()
    files = guide |> Map.take(~w(mix.exs lib/my_app/native.ex c_src/native.c)) |> Map.merge(files(blocks))

    files
    |> Map.update!("mix.exs", &mix_file(&1, blocks))
    |> Map.put("lib/my_app/application.ex", application(children(files)))
    |> Map.put("config/config.exs", config(files))
    |> Map.put("photo.jpg", <<255, 216, 255, 224>>)
    |> Enum.each(&write/1)
  end

  @doc "Gives a project that has no configuration the log format that `Printed` needs"
  @spec mark_log(Path.t()) :: :ok
  def mark_log(project) do
    if File.exists?(Path.join(project, "config")), do: :ok, else: write({"config/config.exs", config(%{})})
  end

  defp clear do
    old = Path.wildcard("my_app/*") -- ["my_app/_build"]
    Enum.each(["my_app/_build/dev/lib/my_app" | old], &File.rm_rf!/1)
  end

  # Blocks with the same path are joined.
  defp files(blocks) do
    for {_, _, lines} <- blocks, path = Page.file(lines), reduce: %{} do
      files -> Map.put(files, path, Map.get(files, path, "") <> Enum.join(lines, "\n") <> "\n")
    end
  end

  defp children(files) do
    for {"lib/" <> _, text} <- files,
        [_, name] <- Regex.scan(~r/defmodule ([\w.]+)(?:(?!defmodule).)*use Hermod\b/s, text),
        do: name
  end

  defp mix_file(text, blocks) do
    keys = for {_, _, ["# in project/0 of mix.exs" | lines]} <- blocks, do: Enum.join(lines, "\n")
    keys = Enum.join(keys ++ ["consolidate_protocols: false", "deps: "], ",\n")

    text
    |> String.replace(~r/, \{:image, "[^"]+"\}/, "")
    |> String.replace("deps: [", keys <> ~s([{:image, path: "../mocks/image"}, ))
  end

  defp application(children) do
    """
    defmodule MyApp.Application do
      use Application
      def start(_, _), do: Supervisor.start_link([#{Enum.join(children, ", ")}], strategy: :one_for_one)
    end
    """
  end

  defp config(files) do
    """
    config :logger, :console, format: #{inspect(Printed.log_format(), binaries: :as_strings)}
    #{files["config/config.exs"]}
    #{files["config/dev.exs"]}
    """
  end

  defp write({path, text}) do
    file = Path.join(folder(), path)
    File.mkdir_p!(Path.dirname(file))
    File.write!(file, if(Path.dirname(path) == "config", do: ["import Config\n", text], else: text))
  end
end
