defmodule Hermod.Compiler.Flags do
  @moduledoc false
  # Splits text into command-line flags, and filters flags by language.

  @doc "Splits text as a shell does. A list is already split, except for items with a newline, such as a program's output."
  @spec split(String.t() | [String.t()] | nil) :: [String.t()]
  def split(text) when is_binary(text) do
    quoted = ~S/\\.|'[^']*'|"(?:[^"\\]|\\.)*"/
    words = ~r/(?:[^\s'"\\]|#{quoted})+|\S/s

    for [word] <- Regex.scan(words, String.replace(text, "\\\n", "")) do
      if word in ["'", "\""], do: Mix.raise("hermod: a quote is not closed in the flags #{inspect(text)}")
      Regex.replace(~r/#{quoted}/s, word, &unquote_part/1)
    end
  end

  def split(list) do
    list |> List.wrap() |> Enum.flat_map(&if(&1 =~ "\n", do: split(&1), else: [&1]))
  end

  defp unquote_part("\\" <> character), do: character
  defp unquote_part("'" <> rest), do: binary_part(rest, 0, byte_size(rest) - 1)

  defp unquote_part("\"" <> rest),
    do: rest |> binary_part(0, byte_size(rest) - 1) |> String.replace(~r/\\(["\\$`])/, "\\1")

  @doc "Returns the flags in an environment variable."
  @spec variable(String.t()) :: [String.t()]
  def variable(name), do: split(System.get_env(name, ""))

  @doc "Returns the command line that a shell would split into these words."
  @spec join([String.t()]) :: String.t()
  def join(words) do
    Enum.map_join(words, " ", fn word ->
      if word =~ ~r"\A[\w@%+=:,./-]+\z", do: word, else: "'" <> String.replace(word, "'", "'\\''") <> "'"
    end)
  end

  @doc "Drops the `-std=` of the other language."
  @spec for_language([String.t()], :c | :cxx) :: [String.t()]
  def for_language(flags, language) do
    Enum.reject(flags, &(String.starts_with?(&1, "-std=") and &1 =~ "++" != (language == :cxx)))
  end

  @doc "Drops a library's `-std=` if it is older than Hermod's headers need. That flag only states the library's minimum."
  @spec without_old_standards([String.t()]) :: [String.t()]
  def without_old_standards(flags),
    do: Enum.reject(flags, &(&1 =~ ~r/^-std=(c|gnu)(\+\+(98|03|0x|11|1y|14)|89|90|99|9x)$/))
end
