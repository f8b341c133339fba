defmodule Member do
  @moduledoc "Runs `./serving` as a separate node while this process lives."
  use GenServer

  def start_link({name, argument}), do: GenServer.start_link(__MODULE__, {name, argument})

  @doc "Kills the program, to simulate a crash."
  def kill(member), do: GenServer.call(member, :kill)

  @impl true
  def init({name, argument}) do
    Process.flag(:trap_exit, true)

    port =
      Port.open({:spawn_executable, "./serving"}, [
        :binary,
        :exit_status,
        line: 4096,
        args: ["--argument", argument, "#{name}"],
        env: [{~c"HERMOD_COOKIE", ~c"#{Node.get_cookie()}"}]
      ])

    # "a@host is ready"
    receive do
      {^port, {:data, _line}} -> {:ok, port}
      {^port, {:exit_status, status}} -> {:stop, {:exit_status, status}}
    end
  end

  @impl true
  def handle_call(:kill, _from, port), do: {:stop, :normal, signal(port, "KILL"), port}

  @impl true
  def terminate(_reason, port), do: Port.info(port) && signal(port, "TERM")

  defp signal(port, name) do
    {:os_pid, os_pid} = Port.info(port, :os_pid)
    {_, 0} = System.cmd("kill", ["-#{name}", "#{os_pid}"])

    receive do
      {^port, {:exit_status, status}} -> status
    end
  end
end
