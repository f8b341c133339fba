defmodule Hermod.Compiler.Database do
  @moduledoc false
  # Writes compile_commands.json, from which clangd and other editors' tools learn the flags of each file.

  alias Hermod.Compiler.Objects

  @doc "Writes the file, unless another tool has written it. A read-only folder is not an error."
  @spec write(Path.t(), [Objects.unit()]) :: :ok
  def write(path, units) do
    text = "[\n" <> Enum.map_join(units, ",\n", &entry/1) <> "\n]\n"

    case File.read(path) do
      {:ok, old} -> if old != text and old =~ "/.mix/hermod/", do: File.write(path, text)
      {:error, _} -> File.write(path, text)
    end

    :ok
  end

  defp entry(unit) do
    arguments = Enum.map_join(unit.command, ", ", &string/1)

    ~s(  {"directory": #{string(File.cwd!())}, "file": #{string(Path.expand(unit.source))}, "arguments": [#{arguments}]})
  end

  defp string(text), do: ~s("#{for <<byte <- text>>, into: "", do: escape(byte)}")

  defp escape(byte) when byte in [?", ?\\], do: <<?\\, byte>>
  defp escape(byte) when byte < 0x20, do: "\\u00" <> Base.encode16(<<byte>>)
  defp escape(byte), do: <<byte>>
end
