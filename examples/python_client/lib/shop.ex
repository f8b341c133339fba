defmodule Shop do
  @moduledoc "An ordinary application, which knows nothing of Python or Hermod."
  use Application

  @impl true
  def start(_type, _args), do: Supervisor.start_link([Shop.Prices], strategy: :one_for_one)
end

defmodule Shop.Prices do
  @moduledoc "Keeps prices in cents, and sends each change to its subscribers."
  use GenServer

  @spec start_link(term()) :: GenServer.on_start()
  def start_link(_), do: GenServer.start_link(__MODULE__, %{"tea" => 250}, name: __MODULE__)

  @spec set(String.t(), non_neg_integer()) :: :ok
  def set(item, cents), do: GenServer.call(__MODULE__, {:set, item, cents})

  @impl true
  def init(prices), do: {:ok, %{prices: prices, subscribers: MapSet.new()}}

  @impl true
  def handle_call({:get, item}, _from, state), do: {:reply, Map.fetch(state.prices, item), state}

  def handle_call({:set, item, cents}, _from, state) do
    Enum.each(state.subscribers, &send(&1, {:price, item, cents}))
    {:reply, :ok, put_in(state.prices[item], cents)}
  end

  def handle_call({:subscribe, pid}, _from, state) do
    Process.monitor(pid)
    {:reply, :ok, update_in(state.subscribers, &MapSet.put(&1, pid))}
  end

  @impl true
  def handle_info({:DOWN, _, :process, pid, _}, state),
    do: {:noreply, update_in(state.subscribers, &MapSet.delete(&1, pid))}
end
