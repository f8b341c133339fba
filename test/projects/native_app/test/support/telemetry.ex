defmodule :telemetry do
  @moduledoc "What Hermod calls of the library of this name, which this application does without: events go to whoever wants them."

  @spec execute([atom()], map(), map()) :: :ok
  def execute(event, measurements, metadata) do
    if listener = Process.whereis(:telemetry_listener), do: send(listener, {event, measurements, metadata})
    :ok
  end
end
