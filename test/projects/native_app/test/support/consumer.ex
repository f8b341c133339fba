defmodule MyApp.Consumer do
  @moduledoc "What GenStage.stream/1 says to a producer, and what it expects (gen_stage.ex, \"Message protocol\")."

  @demand 1000

  @doc "Takes events, which have to follow each other, and cancels. Returns how many they were."
  @spec take(atom(), pos_integer()) :: pos_integer()
  def take(producer, count) do
    pid = Process.whereis(producer)
    tag = {Process.monitor(pid), make_ref()}
    GenServer.cast(pid, {:"$demand", :forward})
    send(pid, {:"$gen_producer", {self(), tag}, {:subscribe, nil, []}})
    ask(pid, tag, @demand)
    taken = receive_events(pid, tag, count, nil)
    send(pid, {:"$gen_producer", {self(), tag}, {:cancel, :normal}})
    wait_for_cancel(pid, tag)
    taken
  end

  defp ask(pid, tag, count), do: send(pid, {:"$gen_producer", {self(), tag}, {:ask, count}})

  defp receive_events(pid, tag, count, last) do
    receive do
      {:"$gen_consumer", {^pid, ^tag}, [first | _] = events} ->
        true = last == nil or first == last + 1
        ^events = Enum.to_list(first..(first + length(events) - 1))
        left = count - length(events)
        ask(pid, tag, length(events))

        if left > 0,
          do: length(events) + receive_events(pid, tag, left, List.last(events)),
          else: length(events)

      {:DOWN, _, :process, ^pid, reason} ->
        exit(reason)
    end
  end

  defp wait_for_cancel(pid, tag) do
    receive do
      {:"$gen_consumer", {^pid, ^tag}, {:cancel, :normal}} -> :ok
      {:"$gen_consumer", {^pid, ^tag}, _} -> wait_for_cancel(pid, tag)
    end
  end
end
