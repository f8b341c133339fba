defmodule GatewayTest do
  use ExUnit.Case

  alias Scale.Reading

  # Each test gets a gateway whose scale is not plugged in yet.
  setup do
    name = "gateway#{System.pid()}_#{System.unique_integer([:positive])}"
    path = Path.join(System.tmp_dir!(), name)
    options = ~w(--with-parent --hidden --max-posted 8M --argument) ++ [path, name]
    gateway = run("gateway", options)
    [node, "is", "ready"] = String.split(next_line(gateway))
    node = String.to_atom(node)

    :ok = Scale.subscribe()
    await(fn -> self() in :erpc.call(node, :pg, :get_members, [:scales, :readings]) end)
    %{gateway: gateway, node: node, server: {:scale, node}, path: path}
  end

  test "the unit test in C passes" do
    assert {"ok\n", 0} = System.cmd(Path.expand("unit_test"), [])
  end

  test "200 casts reach the scale in order, and no reading is lost meanwhile", context do
    scale = plug_in(context)

    for grams <- 1..200 do
      GenServer.cast(context.server, {:set_alarm, %{grams: grams, beep: false}})
    end

    for grams <- 1..200 do
      assert next_line(scale) == "#{grams} ALARM #{grams} 0"
      Port.command(scale, "W #{grams} M\n")
    end

    for grams <- 1..200 do
      assert_receive %Reading{} = reading
      assert reading == %Reading{grams: grams, stable: false}
    end
  end

  test "subscribers get readings before, during and after a request", context do
    scale = plug_in(context, ["--silent"])
    assert_publishes(scale, -5)
    call = Task.async(Scale, :set_alarm, [context.node, %{grams: 500, beep: true}])
    assert next_line(scale) == "1 ALARM 500 1"
    assert_publishes(scale, 10)
    Port.command(scale, "OK 1\n")
    assert Task.await(call) == :ok
    assert_publishes(scale, 20)
  end

  test "an idle gateway notices an unplugged scale, and keeps its subscribers", context do
    scale = plug_in(context)
    monitor = monitor_server(context)
    Port.close(scale)
    assert_receive {:DOWN, ^monitor, _, _, {:shutdown, :unplugged}}
    await_state(context, %{open: false, pending: 0})
    assert Scale.tare(context.node) == {:error, :unplugged}

    scale = plug_in(context)
    assert Scale.tare(context.node) == :ok
    assert_publishes(scale, 1250)
  end

  test "the queue is bounded, and is dropped when the scale is unplugged", context do
    scale = plug_in(context, ["--silent"])
    running = :gen_server.send_request(context.server, :tare)
    queued = :gen_server.send_request(context.server, :tare)
    for _ <- 3..256, do: GenServer.cast(context.server, :tare)
    assert Scale.tare(context.node) == {:error, :busy}
    assert next_line(scale) == "1 TARE"

    Port.close(scale)
    assert :gen_server.wait_response(running, 30_000) == {:reply, {:error, :unplugged}}
    assert {:error, {{:shutdown, :unplugged}, _}} = :gen_server.wait_response(queued, 30_000)

    scale = plug_in(context)
    assert Scale.set_alarm(context.node, %{grams: 7, beep: false}) == :ok
    assert next_line(scale) == "1 ALARM 7 0"
  end

  test "SIGTERM stops the gateway while the scale does not answer", context do
    %{gateway: gateway} = context
    scale = plug_in(context, ["--silent"])
    for _ <- 1..100, do: GenServer.cast(context.server, :tare)
    assert next_line(scale) == "1 TARE"

    {:os_pid, os_pid} = Port.info(gateway, :os_pid)
    {_, 0} = System.cmd("kill", ["-TERM", "#{os_pid}"])
    assert_receive {^gateway, {:exit_status, status}}
    assert status == 0
  end

  defp run(program, args) do
    env = [{~c"HERMOD_COOKIE", Atom.to_charlist(Node.get_cookie())}]
    options = [:binary, :exit_status, line: 1000, env: env, args: args]
    Port.open({:spawn_executable, Path.expand(program)}, options)
  end

  defp next_line(port) do
    assert_receive {^port, {:data, {:eol, line}}}
    line
  end

  defp plug_in(context, options \\ []) do
    scale = run("simulator", [context.path | options])
    await_state(context, %{open: true, pending: 0})
    scale
  end

  defp assert_publishes(scale, grams) do
    Port.command(scale, "W #{grams} S\n")
    assert_receive %Reading{grams: ^grams, stable: true}
  end

  defp monitor_server(%{server: server}) do
    monitor = Process.monitor(server)
    # The answer shows that the monitor has arrived.
    :sys.get_state(server)
    monitor
  end

  defp await_state(%{node: node, server: server}, state) do
    await(fn -> is_pid(:erpc.call(node, :erlang, :whereis, [:scale])) end)
    await(fn -> :sys.get_state(server) == state end)
  end

  defp await(condition) do
    unless condition.() do
      Process.sleep(10)
      await(condition)
    end
  end
end
