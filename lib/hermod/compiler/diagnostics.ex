defmodule Hermod.Compiler.Diagnostics do
  @moduledoc false
  # Turns the output of compilers and linkers into Mix diagnostics.

  alias Mix.Task.Compiler.Diagnostic

  @doc "Prints a tool's output and returns its diagnostics. A failure that names no line is reported for `source`."
  @spec report(String.t(), non_neg_integer(), Path.t()) :: [Diagnostic.t()]
  def report(text, status, source) do
    print(text)
    located = ~r/^(.+?):(\d+):(?:(\d+):)? (?:(?:fatal )?(error|warning): )?(.*)$/

    found =
      for line <- String.split(text, "\n"),
          [_, file, row, column, severity, message] <- [Regex.run(located, line)],
          severity != "" or String.contains?(message, "undefined reference") do
        position =
          if column == "",
            do: String.to_integer(row),
            else: {String.to_integer(row), String.to_integer(column)}

        new(
          file |> String.split(" ") |> List.last(),
          position,
          if(severity == "warning", do: :warning, else: :error),
          message
        )
      end

    if status != 0 and not Enum.any?(found, &(&1.severity == :error)),
      do: found ++ [new(source, 0, :error, String.trim(text))],
      else: found
  end

  @doc "Prints a message of Hermod's own and returns it as a diagnostic."
  @spec report_own(:warning | :error, String.t(), Path.t()) :: Diagnostic.t()
  def report_own(severity, message, source) do
    print(if severity == :warning, do: "warning: #{message}\n", else: message <> "\n")
    new(source, 0, severity, message)
  end

  # A compiler quotes source lines, which may be in any encoding
  defp print(""), do: :ok

  defp print(text),
    do:
      IO.write(:stderr, if(String.valid?(text), do: text, else: :unicode.characters_to_binary(text, :latin1)))

  defp new(file, position, severity, message),
    do: %Diagnostic{
      file: Path.expand(file),
      position: position,
      severity: severity,
      message: message,
      compiler_name: "hermod"
    }
end
