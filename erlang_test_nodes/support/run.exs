# Runs the ExUnit files given as arguments on this node; the exit status says whether all passed.

# Adds a line for each test to the file that $RESULTS names, as results.erl does for Common Test.
defmodule Results do
  use GenServer

  def init(_), do: {:ok, nil}

  def handle_cast({:test_finished, %ExUnit.Test{name: name, state: state, tags: %{file: file}}}, nil) do
    line = Enum.join([:target.kind(), Path.basename(file, ".exs"), name, result(state)], "\t")
    File.write!(System.fetch_env!("RESULTS"), line <> "\n", [:append])
    {:noreply, nil}
  end

  def handle_cast(_, nil), do: {:noreply, nil}

  defp result(nil), do: if(:results.is_suite_partial(), do: :partial, else: :passed)
  defp result({skipped, _}) when skipped in [:skipped, :excluded], do: :skipped
  defp result(_), do: :failed
end

formatters = [ExUnit.CLIFormatter | if(System.get_env("RESULTS"), do: [Results], else: [])]
ExUnit.start(autorun: false, max_cases: 1, timeout: 120_000, colors: [enabled: false], formatters: formatters)
Code.require_file("../../test/support/select_case.exs", __DIR__)
Logger.configure(level: :none)

# Polls until a condition holds, instead of sleeping for a fixed time.
defmodule Until do
  def true?(fun, what \\ "it"), do: wait(fun, what, System.monotonic_time(:millisecond) + 30_000)

  defp wait(fun, what, deadline) do
    cond do
      value = fun.() ->
        value

      System.monotonic_time(:millisecond) > deadline ->
        raise "#{what} never became true"

      true ->
        receive do
        after
          5 -> wait(fun, what, deadline)
        end
    end
  end
end

for file <- System.argv(), do: Code.require_file(file)
%{failures: failures, total: total} = ExUnit.run()
System.halt(if failures == 0 and total > 0, do: 0, else: 1)
