defmodule Printed do
  @moduledoc false
  # Compares the output that a page shows with the real output.

  @log ~r/^\d\d:\d\d:\d\d\.\d{3} \[.*$/m
  @prompt ~r/^(?:(?:iex|\.\.\.)(?:\(\S+\))?\d*> ?)+/m

  @varying [
    # Elixir and Erlang quote a node's name if its host has a hyphen.
    {~r/(?|(?<=:)"(\w+@[\w-]+)"|'(\w+@[\w-]+)')/, "\\1"},
    {~r/#PID<[^>]*>/, "#PID<>"},
    {~r/"[\w-]{16}"/, "REF"},
    {~r/#Reference<[^>]*>/, "#Reference<>"},
    {~r/<(\S+@\S+?)\.\d+\.\d+>/, "<\\1>"},
    {~r/(\d{4}-\d\d-\d\dT)?\d\d:\d\d:\d\d\.\d{3}([+-]\d\d:\d\d)?/, "TIME"},
    {~r/\b(port|pid) \d+/, "\\1 N"},
    {~r/cookie from \S+/, "cookie from FILE"},
    {~r/\d+(\.\d+)? (us|ms|s|min|h)( \d+ (min|s))?\b/, "A WHILE"}
  ]

  @doc "A format for Logger that marks both ends of a message, since a crash report has several lines"
  @spec log_format() :: String.t()
  def log_format, do: "\n\x02$time [$level] $message\x03\n"

  @doc "Is it all that was printed? Lines of the log come when they like, and others may be among them."
  @spec all?(String.t(), String.t()) :: boolean()
  def all?(expected, text) do
    text = first_lines(text)
    [expected_log, log] = Enum.map([expected, text], &Regex.scan(@log, &1))
    plain = fn text -> text |> String.replace(@log, "") |> String.replace(@prompt, "") end

    like?(plain.(expected), plain.(text), "^", "$") and
      Enum.all?(expected_log, fn [line] -> Enum.any?(log, &like?(line, hd(&1), "^", "$")) end)
  end

  @doc "Has iex printed a result, and then its prompt? It also repeats the prompt after a line of the log."
  @spec answered?(String.t()) :: boolean()
  def answered?(text) do
    parts = text |> first_lines() |> String.replace(@log, "") |> String.split(@prompt)
    parts |> Enum.drop(-1) |> Enum.any?(&(&1 =~ ~r/\S/))
  end

  # Pages show only the first line of a log message.
  defp first_lines(text), do: String.replace(text, ~r/\x02([^\n\x03]*)[^\x03]*\x03/, "\\1")

  @doc "Is it somewhere in what was printed?"
  @spec among?(String.t(), String.t()) :: boolean()
  def among?(expected, text), do: like?(expected, text, "", "")

  defp like?(expected, text, from, to) do
    pattern = expected |> settle() |> Regex.escape() |> String.replace("\\.\\.\\.", ".*")
    Regex.match?(Regex.compile!(from <> pattern <> to, "s"), settle(text))
  end

  @doc "The host in a BEAM's short name. It is the first name on the machine's line in /etc/hosts, which may be localhost."
  @spec beam_host() :: String.t()
  def beam_host do
    with nil <- :persistent_term.get(__MODULE__, nil) do
      flags = ~w[-noinput -sname host -dist_listen false -start_epmd false -eval]
      {node, 0} = System.cmd("erl", flags ++ ["io:put_chars(atom_to_list(node())), halt()."])
      "host@" <> host = node
      :persistent_term.put(__MODULE__, host)
      host
    end
  end

  # Hermod takes the machine's own name, so one page can show both hosts as `vm`.
  defp settle(text) do
    {:ok, name} = :inet.gethostname()
    hosts = Enum.map_join(["localhost", beam_host()], "|", &Regex.escape/1)
    text = String.replace(text, ~r/@(#{hosts})(?![\w-])/, "@" <> hd(String.split("#{name}", ".")))

    @varying
    |> Enum.reduce(text, fn {pattern, name}, text -> String.replace(text, pattern, name) end)
    |> String.split()
    |> Enum.join(" ")
  end
end
