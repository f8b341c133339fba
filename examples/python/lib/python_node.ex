defmodule PythonNode do
  @moduledoc """
  Runs a Python program that uses hermod.py as a separate node, for as long as this process lives.

      children = [{PythonNode, "words.py"}]

  Address its servers like `{Words, PythonNode.name("words.py")}`. This node needs a name too (`iex --sname me -S mix`).
  """
  use GenServer

  @spec start_link(Path.t()) :: GenServer.on_start()
  def start_link(script), do: GenServer.start_link(__MODULE__, script)

  @doc "Returns a program's node name. If this node is `me@host`, words.py runs as `words_me@host`."
  @spec name(Path.t()) :: node()
  def name(script), do: :"#{Path.basename(script, ".py")}_#{node()}"

  @impl true
  def init(script) do
    port =
      Port.open({:spawn_executable, System.find_executable("python3")}, [
        :binary,
        :exit_status,
        line: 4096,
        args: [script, "--argument", "child", Atom.to_string(name(script))],
        env: [{~c"HERMOD_COOKIE", Atom.to_charlist(Node.get_cookie())}]
      ])

    # Wait for the line "words_me@host is ready"
    receive do
      {^port, {:data, _line}} -> {:ok, port}
      {^port, {:exit_status, status}} -> {:stop, {:exit_status, status}}
    end
  end

  @impl true
  def handle_info({port, {:data, {_eol, line}}}, port) do
    IO.puts(line)
    {:noreply, port}
  end

  def handle_info({port, {:exit_status, status}}, port),
    do: {:stop, {:shutdown, {:exit_status, status}}, port}
end
