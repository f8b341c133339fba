defmodule Shop do
  @moduledoc "The till of a shop. Its server is `c_src/till.c`."

  @doc "Adds a sale, without waiting for the server."
  @spec sell(integer()) :: :ok
  def sell(cents), do: GenServer.cast(till(), {:sell, cents})

  @doc "Returns the sum of all sales."
  @spec total() :: integer()
  def total, do: GenServer.call(till(), :total)

  @doc "Prints a receipt, which takes half a second. Returns the total on it."
  @spec print_receipt() :: {:ok, integer()} | {:error, :no_memory}
  def print_receipt, do: GenServer.call(till(), :print_receipt)

  @doc "Returns the address of the server."
  @spec till() :: {:till, node()}
  def till, do: {:till, Hermod.sidecar(:native)}
end
