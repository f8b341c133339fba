defmodule PricesTest do
  use ExUnit.Case

  test "calls, and follows prices across restarts of the server and of the BEAM" do
    name = ~c"shop#{System.pid()}"
    shop = start_shop(name)
    python = start_python(name)
    assert next_line(python) == "STRASSE"
    assert next_line(python) == "['ok', 250]"
    assert_subscribed(python, shop, 275)

    server = :peer.call(shop, Process, :whereis, [Shop.Prices])
    :peer.call(shop, Process, :exit, [server, :kill])
    assert next_line(python) == "down: killed"
    assert_subscribed(python, shop, 300)

    :peer.stop(shop)
    assert "down: " <> _ = next_line(python)
    assert_subscribed(python, start_shop(name), 325)
  end

  test "Python's values arrive as Elixir's" do
    name = "values#{System.pid()}"
    start_shop(to_charlist(name))

    script = """
    from prices import Atom, Client
    values = [True, False, None, 1, 2.5, "tea", b"\\0\\xff", [], (), {Atom("a"): [{"b": 0}]}]
    print(Client("#{name}").rpc("Elixir.Kernel", "inspect", values))
    """

    values = [true, false, nil, 1, 2.5, "tea", <<0, 255>>, [], {}, %{a: [%{"b" => 0}]}]

    assert System.cmd("python3", ["-B", "-c", script], stderr_to_stdout: true) ==
             {"#{inspect(values)}\n", 0}
  end

  test "binaries, errors, threads, asyncio and Ctrl-C" do
    name = "clients#{System.pid()}"
    start_shop(to_charlist(name))
    options = [stderr_to_stdout: true, env: [{"PYTHONPATH", "."}, {"SHOP", name}]]
    {output, status} = System.cmd("python3", ["-B", "test/clients.py"], options)
    assert status == 0, output
  end

  defp assert_subscribed(python, shop, cents) do
    lines = Stream.repeatedly(fn -> next_line(python) end)
    assert Enum.find(lines, &(not String.starts_with?(&1, "down: "))) == "subscribed"
    :ok = :peer.call(shop, Shop.Prices, :set, ["Käse", cents])
    assert next_line(python) == "Käse costs #{cents}"
  end

  defp start_shop(name) do
    {:ok, shop, _} = :peer.start_link(%{name: name, connection: :standard_io, wait_boot: 60_000})
    :ok = :peer.call(shop, :code, :add_pathsa, [:code.get_path()], :infinity)
    {:ok, _} = :peer.call(shop, :application, :ensure_all_started, [:shop], :infinity)
    shop
  end

  defp start_python(name) do
    options = [:binary, :stderr_to_stdout, line: 1000, args: ["-u", "prices.py", name]]
    python = Port.open({:spawn_executable, System.find_executable("python3")}, options)
    {:os_pid, pid} = Port.info(python, :os_pid)
    on_exit(fn -> System.cmd("kill", ["#{pid}"]) end)
    python
  end

  defp next_line(python) do
    assert_receive {^python, {:data, {:eol, line}}}
    line
  end
end
