defmodule Tally do
  @moduledoc "The client of the C node. It is the same before and after the port."

  @doc "Adds to the node's total. The request holds no pid, so the node has to know the sender."
  @spec add(node(), integer()) :: {:ok, integer()} | {:error, :badarg | :timeout}
  def add(node, amount) do
    send({:any, node}, {:add, amount})

    receive do
      {:total, total} -> {:ok, total}
      {:error, :badarg} = error -> error
    after
      30_000 -> {:error, :timeout}
    end
  end

  @doc "Asks the node to send `{:report, self(), total}` to `pid`."
  @spec report(node(), pid()) :: :ok
  def report(node, pid) do
    send({:any, node}, {:report, pid})
    :ok
  end
end
