defmodule WordsTest do
  use ExUnit.Case

  setup do
    program = start_supervised!({PythonNode, "words.py"}, restart: :temporary)
    node = PythonNode.name("words.py")

    # The next test needs the node's name.
    on_exit(fn ->
      Node.monitor(node, true)
      assert_receive {:nodedown, ^node}
    end)

    %{program: program, node: node, words: {Words, node}}
  end

  test "learns by casts and suggests by calls", %{words: words} do
    GenServer.cast(words, {:learn, ["apple", "apply", "orange"]})
    assert GenServer.call(words, {:suggest, "aple", 1}) == ["apple"]
    assert GenServer.call(words, {:suggest, "größe", 1}) == []
    assert :sys.get_state(words) == ["apple", "apply", "orange"]
    assert GenServer.call(words, :forget) == {:error, :unknown_call}
  end

  test "answers later", %{words: words} do
    task = Task.async(fn -> GenServer.call(words, {:wait_for, "pear"}) end)
    GenServer.cast(words, {:learn, ["plum"]})
    GenServer.cast(words, {:learn, ["pear"]})
    assert Task.await(task) == :ok
  end

  test "tells readers, until they end", %{words: words} do
    send(words, {:read, self()})
    assert_receive {:readers, 1}
    reader = spawn(fn -> receive do: (:end -> :ok) end)
    send(words, {:read, reader})
    assert_receive {:readers, 2}
    GenServer.cast(words, {:learn, ["fig"]})
    assert_receive {:learned, ["fig"]}
    send(reader, :end)
    assert_receive {:readers, 1}
  end

  test "an exception is the caller's exit, with the traceback, and the server comes back", %{
    node: node,
    words: words
  } do
    GenServer.cast(words, {:learn, ["apple"]})
    pid = :erpc.call(node, :erlang, :whereis, [Words])

    {{%RuntimeError{message: message}, [{Words, :handle_call, 2, []}]}, {GenServer, :call, _}} =
      catch_exit(GenServer.call(words, {:suggest, "aple", 0}))

    assert message =~ ~r/\AValueError: n must be > 0: 0\nTraceback/
    assert message =~ ~r/words.py", line \d+, in handle_call\n +return difflib.get_close_matches/

    assert back(node, pid) != pid
    assert :sys.get_state(words) == []
  end

  test "functions of Python are called as any other", %{node: node} do
    assert :erpc.call(node, Stats, :mean, [[1, 2, 3]]) == 2
    assert :erpc.call(node, Stats, :stdev, [[1.5, 2.5, 4.0]]) |> Float.round(3) == 1.258

    error = assert_raise ErlangError, fn -> :erpc.call(node, Stats, :mean, [[]]) end
    assert {:exception, %RuntimeError{message: message}, [{Stats, :mean, 1, []}]} = error.original
    assert message =~ "StatisticsError: mean requires at least one data point\nTraceback"
    assert message =~ ~r/statistics.py", line \d+, in mean/
    assert Exception.message(error) =~ "mean requires at least one data point"
  end

  test "the program ends with the process that runs it", %{node: node} do
    true = Node.monitor(node, true)
    :ok = stop_supervised(PythonNode)
    assert_receive {:nodedown, ^node}
  end

  test "SIGTERM ends the program in order", %{program: program} do
    {:os_pid, os_pid} = Port.info(:sys.get_state(program), :os_pid)
    monitor = Process.monitor(program)
    {_, 0} = System.cmd("kill", ["-TERM", "#{os_pid}"])
    assert_receive {:DOWN, ^monitor, :process, _, {:shutdown, {:exit_status, 0}}}
  end

  # Waits for the restarted process that takes over the name.
  defp back(node, old) do
    case :erpc.call(node, :erlang, :whereis, [Words]) do
      new when is_pid(new) and new != old -> new
      _ -> back(node, old)
    end
  end
end
