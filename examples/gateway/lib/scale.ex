defmodule Scale do
  @moduledoc """
  The application's side of the gateway. Subscribers need the `:pg` scope `:scales` on their node.

  A call exits, like any `GenServer.call/2`, if the server exits while the call is queued.
  """

  defmodule Reading do
    @moduledoc "The message that subscribers get for each weight."
    defstruct [:grams, :stable]
    @type t :: %__MODULE__{grams: integer(), stable: boolean()}
  end

  @type result :: :ok | {:error, :refused | :timeout | :unplugged | :busy}

  @doc "Subscribes the caller to the readings of connected gateways, until the caller exits."
  @spec subscribe() :: :ok
  def subscribe, do: :pg.join(:scales, :readings, self())

  @doc "Makes the current weight the scale's zero."
  @spec tare(node()) :: result()
  def tare(node), do: GenServer.call({:scale, node}, :tare)

  @doc "Sets the weight at which the scale raises an alarm."
  @spec set_alarm(node(), %{grams: integer(), beep: boolean()}) :: result()
  def set_alarm(node, alarm), do: GenServer.call({:scale, node}, {:set_alarm, alarm})
end
