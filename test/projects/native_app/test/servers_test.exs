defmodule MyApp.ServersTest do
  use ExUnit.Case
  import MyApp.Facts
  alias MyApp.{Counter, Ticks}

  # Wait until the worker has recovered from the previous test.
  setup do
    back()
    :ok
  end

  defp back do
    eventually(fn -> Process.whereis(Counter) && Process.whereis(Ticks) end)
    Counter
  end

  test "a server is a GenServer" do
    before = :sys.get_state(Counter).value
    assert GenServer.call(Counter, {:add, 3}) == {:ok, before + 3}
    assert :sys.get_state(Counter) == %{value: before + 3}
    assert GenServer.call(Counter, :what) == {:error, :unknown_call}

    many = for _ <- 1..50, do: Task.async(fn -> GenServer.call(Counter, {:add, 1}) end)
    values = for task <- many, {:ok, value} <- [Task.await(task)], do: value
    assert Enum.sort(values) == Enum.to_list((before + 4)..(before + 53))
  end

  test "its functions are there as well" do
    assert Hermod.call(MyApp.Native, :add, [1, 2]) == {:ok, 3}
  end

  test "when the program falls, calls exit, monitors fire, and it comes back with a fresh state" do
    GenServer.call(Counter, {:add, 3})
    monitor = Process.monitor(Counter)
    assert Hermod.call(MyApp.Native, :parse, ["x"]) == {:error, {:signal, :sigsegv}}
    assert_receive {:DOWN, ^monitor, :process, _, {:shutdown, {:signal, :sigsegv}}}
    assert GenServer.call(back(), {:add, 1}) == {:ok, 1}
  end

  test "a handler that never returns ends the program" do
    assert {{:shutdown, {:signal, :sigkill}}, _} = catch_exit(GenServer.call(Counter, :hang, 30_000))
    assert {:ok, 1} = GenServer.call(back(), {:add, 1})
  end

  test "a server that ends has its reason, and is started again in the same program" do
    [os_pid] = os_pids(MyApp.Native)
    monitor = Process.monitor(Counter)
    catch_exit(GenServer.call(Counter, :stop))
    assert_receive {:DOWN, ^monitor, :process, _, :enough}
    assert GenServer.call(back(), {:add, 1}) == {:ok, 1}

    assert :ok = GenServer.stop(Counter)
    assert GenServer.call(back(), {:add, 1}) == {:ok, 1}

    GenServer.call(back(), {:add, 5})
    monitor = Process.monitor(Counter)
    Process.exit(Process.whereis(Counter), :kill)
    assert_receive {:DOWN, ^monitor, :process, _, :killed}
    eventually(fn -> :sys.get_state(back()) == %{value: 0} end)
    assert os_pids(MyApp.Native) == [os_pid]
  end

  test "it hears of the end of processes here" do
    subscriber = fn ->
      :ok = GenServer.call(Counter, :subscribe)
      {:ok, value} = GenServer.call(Counter, {:add, 1})
      assert_receive {:counter, ^value}
    end

    logged(~r/the subscriber is gone/, fn -> subscriber |> Task.async() |> Task.await(:infinity) end)
  end

  test "C calls Elixir" do
    start_supervised!(%{
      id: Cache,
      start: {Agent, :start_link, [fn -> %{answer: 42} end, [name: MyApp.Cache]]}
    })

    assert GenServer.call(Counter, {:ask, {:get, & &1.answer}}) == 42
  end

  # Small and large messages take different paths to the worker and back. Nothing is read until everything is sent.
  test "messages keep their order, whatever their sizes" do
    sizes = [10, 40_000, 20, 400_000, 32_768, 30, 40, 1_000_000, 32_600, 50]

    senders =
      for sender <- 1..4 do
        Task.async(fn ->
          sent = for n <- 1..10, size <- sizes, do: {sender, n, :binary.copy(<<n>>, div(size, n))}
          for message <- sent, do: GenServer.cast(Counter, {:back, self(), message})
          for message <- sent, do: assert(message == receive(do: ({^sender, _, _} = next -> next)))
          :all
        end)
      end

    assert Task.await_many(senders, 60_000) == [:all, :all, :all, :all]
  end

  test "a consumer of GenStage takes a million events in order, and may cancel" do
    assert MyApp.Consumer.take(Ticks, 1_000_000) == 1_000_000
    assert MyApp.Consumer.take(Ticks, 10) == 1000
  end
end
