defmodule Terminal do
  @moduledoc false
  # A running program, its output so far, and how much of that was already checked.
  use GenServer

  @spec open(String.t(), Path.t()) :: pid()
  def open(command, folder) do
    {:ok, terminal} = GenServer.start_link(__MODULE__, {command, folder})
    terminal
  end

  @spec type(pid(), String.t()) :: :ok
  def type(terminal, text), do: GenServer.call(terminal, {:type, text})

  @doc "What was printed since `seen/1`, and the exit status of a program that has ended"
  @spec printed(pid()) :: {String.t(), nil | non_neg_integer()}
  def printed(terminal), do: GenServer.call(terminal, :printed)

  @spec seen(pid()) :: :ok
  def seen(terminal), do: GenServer.call(terminal, :seen)

  @spec signal(pid(), String.t()) :: :ok
  def signal(terminal, name), do: GenServer.call(terminal, {:signal, name})

  @impl true
  def init({command, folder}) do
    arguments = [args: ["-c", command], cd: folder]
    port = Port.open({:spawn_executable, "/bin/sh"}, [:binary, :stderr_to_stdout, :exit_status | arguments])
    # This is nil if the command has already ended.
    os_pid = with {:os_pid, os_pid} <- Port.info(port, :os_pid), do: os_pid
    {:ok, %{port: port, os_pid: os_pid, text: "", status: nil}}
  end

  @impl true
  def handle_call({:type, text}, _from, state) do
    Port.command(state.port, text)
    {:reply, :ok, state}
  end

  def handle_call(:printed, _from, state), do: {:reply, {state.text, state.status}, state}
  def handle_call(:seen, _from, state), do: {:reply, :ok, %{state | text: ""}}

  def handle_call({:signal, name}, _from, state) do
    if state.status == nil and state.os_pid != nil,
      do: System.cmd("kill", ["-#{name}", "#{state.os_pid}"], stderr_to_stdout: true)

    {:reply, :ok, state}
  end

  @impl true
  def handle_info({port, {:data, text}}, %{port: port} = state),
    do: {:noreply, %{state | text: state.text <> text}}

  def handle_info({port, {:exit_status, status}}, %{port: port} = state),
    do: {:noreply, %{state | status: status}}
end
