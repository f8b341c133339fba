defmodule ShopTest do
  use ExUnit.Case

  # Each test gets a new node, whose till is empty.
  setup do
    Application.stop(:shop)
    :ok = Application.start(:shop)
  end

  test "a call reaches the server as soon as the application has started" do
    assert Shop.total() == 0
  end

  test "a cast changes the server's state" do
    Shop.sell(250)
    Shop.sell(100)
    assert Shop.total() == 350
  end

  test "a typed function takes and returns a struct" do
    price = %Shop.Price{net: 250, percent: 19}
    assert Shop.Native.add_tax(price) == %{price | gross: 298}
    assert Shop.Native.add_tax(price, node: Hermod.sidecar(:native)).gross == 298

    assert_raise ArgumentError, "price.net: expected uint32, got 2.5", fn ->
      Shop.Native.add_tax(%{price | net: 2.5})
    end
  end

  test "a crash of the C code restarts the node" do
    Shop.sell(250)
    [{_, child, _, _}] = Supervisor.which_children(Shop.Supervisor)
    monitor = Process.monitor(child)
    # A monitor is set asynchronously. This makes sure that it is in place before the crash.
    assert Process.alive?(child)

    assert {{:nodedown, _}, _} = catch_exit(GenServer.call(Shop.till(), :crash))
    assert_receive {:DOWN, ^monitor, :process, _, {:shutdown, {:signal, :sigabrt}}}, 30_000

    await_restart(child)
    assert Shop.total() == 0
  end

  test "a stop lets a running call finish" do
    Shop.sell(250)
    request = :gen_server.send_request(Shop.till(), :print_receipt)
    # The server answers in order, so it has begun to print by now.
    assert Shop.total() == 250

    :ok = Application.stop(:shop)
    assert :gen_server.receive_response(request, 30_000) == {:reply, {:ok, 250}}
  end

  # The supervisor answers nothing while it starts the new child.
  defp await_restart(old) do
    with [{_, ^old, _, _}] <- Supervisor.which_children(Shop.Supervisor), do: await_restart(old)
  end
end
