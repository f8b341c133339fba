defmodule Hermod.LeakCheck do
  @moduledoc false
  # Fails a Mix task whose native code has leaked memory under `HERMOD_SANITIZE=address`.
  #
  # A worker or node looks for leaks when it stops, but Mix halts the VM without stopping anything.

  @wait_ms 60_000

  @doc "Makes the check the last thing that Mix does. Other hooks may still need the children, as ExUnit's autorun does."
  @spec run_at_exit() :: :ok
  def run_at_exit, do: System.at_exit(fn _ -> System.at_exit(&run/1) end)

  @spec run(non_neg_integer()) :: :ok
  defp run(status) do
    stop_children()

    case :hermod_leaks.reports() do
      [] ->
        :ok

      reports ->
        text = Enum.map_join(reports, "\n\n", &Enum.join(&1, "\n"))
        IO.puts(:stderr, "\nhermod: the native code has leaked memory\n\n" <> text)
        exit({:shutdown, max(status, 1)})
    end
  end

  # The applications go first, so that no supervisor restarts a child. The log would only repeat the reports.
  @spec stop_children() :: :ok
  defp stop_children do
    :logger.set_primary_config(:level, :none)
    monitors = Enum.map(:hermod_leaks.owners(), &Process.monitor/1)

    for {app, _, _} <- Application.started_applications(),
        :hermod in Application.spec(app, :applications),
        do: Application.stop(app)

    for {pool, _} <- :hermod_children.running(), do: stop(pool)
    for %{pid: sidecar} <- :hermod_sidecars.all(), do: stop(sidecar)
    deadline = :hermod_deadline.new(@wait_ms)
    Enum.each(monitors, &:hermod_children.await(&1, deadline))
  end

  @spec stop(pid()) :: :ok
  defp stop(child) do
    GenServer.stop(child, :normal, @wait_ms)
  catch
    :exit, _ -> :ok
  end
end
