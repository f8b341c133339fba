defmodule MyApp do
  @moduledoc "Evaluates $CHECKS after the boot, and prints the lines that inside/release.sh looks for."
  use Application
  alias MyApp.{Nif, Typed}

  @impl true
  def start(_type, _arguments) do
    children = [{Typed, Application.fetch_env!(:my_app, Nif)}, {Task, &run_checks/0}]
    Supervisor.start_link(children, strategy: :one_for_one)
  end

  @impl true
  def prep_stop(_state) do
    if workers() == :persistent_term.get(:workers, nil), do: say("workers outlived SIGTERM")
  end

  defp run_checks do
    workers()
    say("booted")
    Code.eval_string("import MyApp.Checks; " <> System.fetch_env!("CHECKS"))
    :persistent_term.put(:workers, workers())
    say("checks passed")
  catch
    kind, reason -> say("checks failed: " <> Exception.format(kind, reason, __STACKTRACE__))
  end

  defp workers, do: [Typed.os_pid(), Nif.os_pid()]

  defp say(line) do
    Logger.flush()
    IO.puts(line)
  end
end
