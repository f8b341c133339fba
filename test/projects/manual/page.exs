defmodule Page do
  @moduledoc false
  # Splits a page into blocks, and a block into steps.

  @type block :: {language :: String.t(), line :: pos_integer(), text :: [String.t()]}

  @doc "The blocks to play. A marker above a block is appended to its language."
  @spec blocks(String.t()) :: [block()]
  def blocks(text) do
    text
    |> String.replace(~r/^<!-- (not played|exits with \d+).*-->(\n+```\w*)/m, "\\2 \\1")
    |> String.split("\n")
    |> Enum.with_index(1)
    |> Enum.reduce({[], nil}, &block/2)
    |> elem(0)
    |> Enum.reject(fn {language, _, _} -> language =~ "not played" end)
    |> Enum.reverse()
  end

  defp block({"```" <> language, number}, {blocks, nil}), do: {blocks, {language, number + 1, []}}

  defp block({"```", _}, {blocks, {language, number, lines}}),
    do: {[{language, number, Enum.reverse(lines)} | blocks], nil}

  defp block({line, _}, {blocks, {language, number, lines}}), do: {blocks, {language, number, [line | lines]}}
  defp block(_, {blocks, nil}), do: {blocks, nil}

  @doc "What is typed behind a prompt, and what is printed then; the first is `nil` for what comes before any prompt"
  @spec steps([String.t()], String.t(), String.t()) :: [{nil | String.t(), String.t()}]
  def steps(lines, prompt, more) do
    lines
    |> Enum.reduce([{nil, []}], fn line, [{typed, printed} | rest] = steps ->
      cond do
        String.starts_with?(line, prompt) ->
          [{String.replace_prefix(line, prompt, ""), []} | steps]

        String.starts_with?(line, more) ->
          [{typed <> "\n" <> String.replace_prefix(line, more, ""), printed} | rest]

        true ->
          [{typed, [line | printed]} | rest]
      end
    end)
    |> Enum.reverse()
    |> Enum.map(fn {typed, printed} -> {typed, printed |> Enum.reverse() |> Enum.join("\n")} end)
    |> Enum.reject(&(&1 == {nil, ""}))
  end

  @doc "The path that a file's first line names"
  @spec file([String.t()]) :: nil | String.t()
  def file([first | _]) do
    case Regex.run(~r{^(?:/\*|#|//) ([\w./]+\.\w+)(?: \*/)?$}, first) do
      [_, path] -> path
      nil -> nil
    end
  end

  def file([]), do: nil
end
