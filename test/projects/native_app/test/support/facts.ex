defmodule MyApp.Facts do
  @moduledoc "What the tests of this application wait for."

  @patience_ms 30_000

  @doc "Runs the function until it gives something true, and returns that."
  @spec eventually((() -> as_boolean(term()))) :: term()
  def eventually(fun, until \\ nil) do
    until = until || System.monotonic_time(:millisecond) + @patience_ms

    cond do
      result = fun.() ->
        result

      System.monotonic_time(:millisecond) > until ->
        raise "this did not come true: #{inspect(fun)}"

      true ->
        Process.sleep(5)
        eventually(fun, until)
    end
  end

  @doc "Runs the function, waits until the log has a line like this, and returns the line and the event's metadata."
  @spec logged(Regex.t(), (() -> term())) :: {String.t(), map()}
  def logged(like, fun) do
    id = :"#{__MODULE__}#{System.unique_integer([:positive])}"
    :ok = :logger.add_handler(id, __MODULE__, %{config: %{to: self(), id: id}})

    try do
      fun.()
      wait_for_line(id, like)
    after
      :logger.remove_handler(id)
    end
  end

  defp wait_for_line(id, like) do
    receive do
      {^id, line, meta} -> if line =~ like, do: {line, meta}, else: wait_for_line(id, like)
    after
      @patience_ms -> raise "nothing like #{inspect(like)} was logged"
    end
  end

  @doc false
  @spec log(:logger.log_event(), :logger.handler_config()) :: term()
  def log(%{msg: message, meta: meta}, %{config: %{to: to, id: id}}) do
    text =
      case message do
        {:string, text} -> text
        {:report, report} -> inspect(report)
        {format, arguments} -> :io_lib.format(format, arguments)
      end

    send(to, {id, IO.chardata_to_string(text), meta})
  end

  @doc "Whether this process of the operating system is there, and not only waited for by its parent."
  @spec runs?(pos_integer()) :: boolean()
  def runs?(os_pid) do
    case File.read("/proc/#{os_pid}/stat") do
      {:ok, stat} -> stat |> String.split(") ") |> List.last() |> String.first() != "Z"
      {:error, _} -> false
    end
  end

  @doc "The programs of a child that take calls."
  @spec os_pids(atom()) :: [pos_integer()]
  def os_pids(name),
    do: for(%{os_pid: os_pid} when is_integer(os_pid) <- Hermod.info(name).programs, do: os_pid)
end
