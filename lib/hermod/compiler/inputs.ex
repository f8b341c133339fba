defmodule Hermod.Compiler.Inputs do
  @moduledoc false
  # Digests of the files that a build reads. Changes are detected by content, not by time: archives and `cp -p` bring
  # old times, and an editor can save twice within a second.
  #
  # A file is read again unless its status is unchanged. The status includes the change time (ctime), which no program can set.

  alias Hermod.Compiler.Tool

  @type digests :: %{Path.t() => binary() | atom()}
  @type t :: %{Path.t() => {status :: tuple() | nil, binary() | atom()}}

  # A file that changed less than this long ago could change again without getting a new status
  @settled_seconds 2

  @doc "Updates the digests of all known files."
  @spec refresh(t()) :: t()
  def refresh(known), do: read(Map.keys(known), known)

  @doc "Returns the digests of these files. A missing file has the error as its digest."
  @spec read([Path.t()], t()) :: t()
  def read(files, known), do: Map.new(files, &{&1, entry(&1, known[&1])})

  @spec digests(t()) :: digests()
  def digests(known), do: Map.new(known, fn {file, {_, digest}} -> {file, digest} end)

  @doc "Returns true if the files still have these digests."
  @spec same?(digests(), t()) :: boolean()
  def same?(digests, known),
    do: Enum.all?(digests, fn {file, digest} -> match?({_, ^digest}, known[file]) end)

  defp entry(file, earlier) do
    status = status(file)
    if status != nil and match?({^status, _}, earlier), do: earlier, else: digest(file, status)
  end

  defp status(file) do
    with {:ok, info} <- :file.read_file_info(file, [:raw, time: :posix]),
         stat = File.Stat.from_record(info),
         true <- stat.ctime < System.os_time(:second) - @settled_seconds do
      {stat.size, stat.mtime, stat.ctime, stat.inode}
    else
      _ -> nil
    end
  end

  defp digest(file, status) do
    case File.read(file) do
      # A thin archive has only the names of its members
      {:ok, "!<thin>\n" <> _} -> {nil, :erlang.md5(Tool.inspect_with("ar", ["p", file]))}
      {:ok, bytes} -> {status, :erlang.md5(bytes)}
      {:error, reason} -> {nil, reason}
    end
  end
end
