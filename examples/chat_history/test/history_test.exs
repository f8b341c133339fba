defmodule HistoryTest do
  use ExUnit.Case

  @moduletag :tmp_dir

  setup %{tmp_dir: folder}, do: start_daemon(folder)

  test "keeps the lines across a restart", %{node: node, port: port, tmp_dir: folder} do
    lines = for number <- 1..2000, do: {"ann", "line #{number}"}
    say(node, lines)
    assert last(node, 2) == Enum.take(lines, -2)
    stop_daemon(port)

    %{node: node} = start_daemon(folder)
    assert last(node, 5000) == lines
  end

  test "returns each kind of nick as a string", %{node: node} do
    say(node, [{:ann, "a"}, {~c"Женя", "b"}, {"jörg", "größe"}])
    assert last(node, 3) == [{"ann", "a"}, {"Женя", "b"}, {"jörg", "größe"}]
  end

  test "joins a restarted room", %{node: node} do
    :ok = Supervisor.terminate_child({:hermod_sup, node}, :message_server)
    {:ok, _} = Supervisor.restart_child({:hermod_sup, node}, :message_server)
    await_history(node)
    say(node, [{"ann", "back again"}])
    assert last(node, 1) == [{"ann", "back again"}]
  end

  test "waits while another program has locked the database", %{node: node, tmp_dir: folder} do
    other = open_database(folder, "begin immediate")
    say(node, [{"ann", "during the lock"}])
    waiting = Task.async(fn -> last(node, 1) end)
    assert Task.yield(waiting, 300) == nil
    Port.close(other)
    assert Task.await(waiting, 30_000) == [{"ann", "during the lock"}]
  end

  test "names SQLite's error", %{node: node, port: port, tmp_dir: folder} do
    open_database(folder, "drop table lines")
    say(node, [{"ann", "lost"}])
    assert_receive {^port, {:data, {:eol, warning}}}
    assert warning =~ ~r/history.lost .*no such table: lines/
  end

  test "refuses wrong requests", %{node: node} do
    GenServer.cast({:message_handler, node}, {:message, "ann", 42})
    for count <- [-1, 10_001, :all], do: assert(last(node, count) == {:error, :unknown_call})
    assert last(node, 1) == []
  end

  # Another program runs the statement, and keeps its connection until the port closes.
  defp open_database(folder, statement) do
    script =
      "import sqlite3, sys; db = sqlite3.connect(sys.argv[1], 60); db.execute(sys.argv[2]); print(flush=True); sys.stdin.read()"

    arguments = ["-c", script, "#{folder}/chat.db", statement]
    other = Port.open({:spawn_executable, System.find_executable("python3")}, args: arguments)
    assert_receive {^other, {:data, _}}
    other
  end

  defp last(node, count), do: GenServer.call({:message_handler, node}, {:last, count}, 30_000)

  # Returns when the room has passed the lines on.
  defp say(node, lines) do
    for {nick, text} <- lines, do: GenServer.cast({:message_server, node}, {:say, nick, text})
    :sys.get_state({:message_server, node})
  end

  defp await_history(node) do
    Map.has_key?(:sys.get_state({:message_server, node}), "history") or await_history(node)
  end

  # With --with-parent, the daemon exits when the test's process does.
  defp start_daemon(folder) do
    hermod = Path.join(System.get_env("HERMOD_BUILD", Path.expand("../../build/gcc")), "hermod")
    name = "chat#{System.pid()}_#{System.unique_integer([:positive])}"
    load = ["--load", "./history.so:#{folder}/chat.db"]
    args = ~w(start --with-parent --hidden --log-level warn --sname #{name}) ++ load
    env = [{~c"HERMOD_COOKIE", Atom.to_charlist(Node.get_cookie())}]
    options = [:binary, :exit_status, :stderr_to_stdout, line: 1000, env: env, args: args]
    port = Port.open({:spawn_executable, hermod}, options)

    assert_receive {^port, {:data, {:eol, line}}}
    [node, _] = String.split(line, " is ready")
    node = String.to_atom(node)
    await_history(node)
    %{node: node, port: port}
  end

  defp stop_daemon(port) do
    {:os_pid, os_pid} = Port.info(port, :os_pid)
    {_, 0} = System.shell("kill #{os_pid}")
    assert_receive {^port, {:exit_status, 0}}
  end
end
